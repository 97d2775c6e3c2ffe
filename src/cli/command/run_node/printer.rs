//! Prints a running node's events on stdout.

use std::thread::{self, JoinHandle};
use std::time::Duration;

use crossbeam_channel::Receiver;
use gossip_node::runtime::{Events, Notification};
use gossip_protocol::{Event, NodeId};

use super::CANNOT_RUN;
use crate::cli::render::event_line::{Form, Line};
use crate::cli::render::time::TimeZone;
use crate::cli::{Error, output};

/// The approximate maximum size of a write.
const WRITE_BYTES_MAX: usize = 128 << 10;

/// Prints events on a separate thread, so that a slow reader cannot block the node. After a broken
/// pipe or on a full disk, lines are dropped and counted.
pub(super) fn print(
    json: bool,
    mut node: NodeId,
    redrawn: Receiver<NodeId>,
    events: Events,
) -> Result<JoinHandle<()>, Error> {
    let write = move || {
        let form = Form { json, zone: TimeZone::system(), style: output::style(), digits: 1 };
        let mut out = output::Lossy::default();
        let mut lines = |told: Notification| {
            let lost = (told.lost > 0).then(|| Line::lost(told.at, node, Some(told.lost)));
            let event = told.event.as_ref().map(|event| Line::of(told.at, node, event));
            let gap = told.gap.map(|gap| Line::gap(told.at, node, &gap));
            if told.lost > 0 || matches!(told.event, Some(Event::NumberTaken { .. })) {
                node = redrawn.try_iter().last().unwrap_or(node);
            }
            lost.into_iter().chain(event).chain(gap).map(|line| form.text(line)).collect::<String>()
        };

        while let Ok(first) = events.wait(Duration::MAX) {
            // Batch pending events: one system call per event would be too slow.
            let mut text = lines(first);
            while text.len() < WRITE_BYTES_MAX
                && let Ok(next) = events.wait(Duration::ZERO)
            {
                text.push_str(&lines(next));
            }
            out.write(&text);
        }
    };

    let thread = thread::Builder::new().name("print".into()).spawn(write);
    thread.map_err(|error| Error::no_thread(CANNOT_RUN, &error))
}

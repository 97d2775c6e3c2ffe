//! Subscribes to one node's events on a dedicated thread.
//!
//! All followers send to one channel, so a single thread writes whole lines in order of arrival.
//! Nodes never wait for a follower: excess events are dropped and counted at either end.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender, after, never};
use gossip_node::control::Excerpt;
use gossip_node::control::Response;
use gossip_node::control::client::Events;
use gossip_node::runtime::clock;
use gossip_protocol::{Event, Gap, NodeId, Wall};

use crate::cli::follow::{RECONNECT_MAX, RECONNECT_MIN};
use crate::cli::{Error, output};
use crate::network::{NodeRecord, ProcessId, Record, StateDir};

/// A small stack, so that a thousand followers are cheap.
const STACK_BYTES: usize = 128 << 10;
/// How long a node that has never accepted a subscription is retried, before it counts as gone.
const FIRST_SUBSCRIPTION_TIMEOUT: Duration = Duration::from_secs(5);

/// An update from one node's follower.
#[derive(Debug)]
pub(crate) enum Update {
    /// The subscription started at this time.
    Followed(Wall),
    Event {
        at: Wall,
        /// It may have only the start of a payload.
        event: Event,
        payload_bytes: u64,
    },
    /// The node found a gap at this time.
    Gap(Wall, Gap),
    /// This many events were dropped; `None` if unknown because the subscription was interrupted.
    Lost(Option<u64>),
    /// The node disconnected or never responded. The process identifies its incarnation.
    Gone(ProcessId, Wall),
}

/// Follows a node on a dedicated thread until the node disconnects.
pub(crate) fn start(
    record: &Arc<Record>,
    node: &NodeRecord,
    sender: &Sender<(NodeId, Update)>,
) -> Result<(), Error> {
    let record = Arc::clone(record);
    let sender = sender.clone();
    let node = node.clone();

    let named = thread::Builder::new().name(format!("node-{}", node.node)).stack_size(STACK_BYTES);
    let followed = named.spawn(move || {
        follow(&record, &node, &sender);
        let _ = sender.send((node.node, Update::Gone(node.process, clock::now().wall)));
    });
    followed.map(drop).map_err(|error| {
        Error::failed(
            "cannot follow every node",
            format!("the system allows no more threads: {error}"),
            "raise `ulimit -u`, or query single nodes with `gossip get-messages N`",
        )
    })
}

/// Forwards a node's events until it exits.
fn follow(record: &Record, node: &NodeRecord, sender: &Sender<(NodeId, Update)>) -> Option<()> {
    let mut forwarder = Forwarder { node: node.node, sender, lost: 0 };
    let mut events = subscribe(record, node.node)
        .or_else(|| subscribe_again(record, node, &after(FIRST_SUBSCRIPTION_TIMEOUT)))?;
    sender.send((node.node, Update::Followed(clock::now().wall))).ok()?;
    yield_to_nodes();

    loop {
        let next = events.wait();
        if let Ok(Excerpt { gap: Some((at, gap)), .. }) = next {
            forwarder.forward(Update::Gap(at, gap));
        }
        match next {
            Ok(Excerpt {
                response: Response::Event { at, event, lost }, payload_bytes, ..
            }) => {
                forwarder.lost += lost;
                let payload_bytes = payload_bytes.first().copied().unwrap_or(0);
                forwarder.forward(Update::Event { at: Wall(at), event, payload_bytes });
            }
            Ok(Excerpt { response: Response::Lost(lost), .. }) => forwarder.lost += lost,
            Ok(Excerpt { response: Response::Done, .. }) => {}
            Ok(_) => return None,
            // The node exited, or disconnected us because this process was suspended for too long, or
            // because the key has changed.
            Err(_) => {
                // The limit on open files allows for one connection per node.
                drop(events);
                events = subscribe_again(record, node, &never())?;
                sender.send((node.node, Update::Lost(None))).ok()?;
            }
        }

        forwarder.send_lost();
    }
}

fn subscribe(record: &Record, node: NodeId) -> Option<Events> {
    let events = record
        .client(node)
        .map_err(Error::from)
        .and_then(|client| client.subscribe().map_err(|error| Error::no_answer(node, &error)));
    events.inspect_err(|error| output::detail(|| error.on_one_line())).ok()
}

/// Tries to subscribe for as long as the node's process runs, or until the deadline. Each attempt
/// reads the record again, because a node can drop a key before the record has the new one.
fn subscribe_again(
    record: &Record,
    node: &NodeRecord,
    deadline: &Receiver<Instant>,
) -> Option<Events> {
    let mut delay = RECONNECT_MIN;
    while record.is_running(node) {
        match StateDir::from_env().and_then(|state| state.peek(&record.name)) {
            Ok(current) => {
                let is_same = |now: &NodeRecord| now.process == node.process && !now.removed;
                let current = current.filter(|it| it.find(node.node).is_ok_and(is_same))?;
                if let Some(events) = subscribe(&current, node.node) {
                    return Some(events);
                }
            }
            Err(error) => output::detail(|| Error::from(error).on_one_line()),
        }

        if deadline.recv_timeout(delay).is_ok() {
            break;
        }
        // A node that is exiting refuses too, so a short wait is not worth a note.
        let longer = (delay * 2).min(RECONNECT_MAX);
        if delay < longer && longer == RECONNECT_MAX {
            output::note(&format!("node {} does not accept a subscription; retrying", node.node));
        }
        delay = longer;
    }
    None
}

/// Forwards updates without blocking.
struct Forwarder<'a> {
    node: NodeId,
    sender: &'a Sender<(NodeId, Update)>,
    /// The number of events dropped since the last one was forwarded.
    lost: u64,
}

impl Forwarder<'_> {
    fn forward(&mut self, update: Update) {
        self.send_lost();
        if self.lost > 0 || self.sender.try_send((self.node, update)).is_err() {
            self.lost += 1;
        }
    }

    fn send_lost(&mut self) {
        if self.lost > 0 && self.sender.try_send((self.node, Update::Lost(Some(self.lost)))).is_ok()
        {
            self.lost = 0;
        }
    }
}

/// Lowers the scheduling priority so that nodes run first. On Linux this affects the calling thread
/// and the threads it spawns afterwards.
pub(crate) fn yield_to_nodes() {
    #[cfg(target_os = "linux")]
    let _ = rustix::process::setpriority_process(None, 19);
}

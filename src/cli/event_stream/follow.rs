//! Subscribes to one node's events on a dedicated thread.
//!
//! All followers send to one channel, so a single thread writes whole lines in order of arrival.
//! Nodes never wait for a follower: excess events are dropped and counted at either end.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Sender, after};
use gossip_node::control::Excerpt;
use gossip_node::control::Response;
use gossip_node::runtime::clock;
use gossip_protocol::{Event, Gap, NodeId, Wall};

use crate::cli::Error;
use crate::cli::follow::RECONNECT_MIN;
use crate::network::{NodeRecord, ProcessId, Record, StateDir};

/// A small stack, so that a thousand followers are cheap.
const STACK_BYTES: usize = 128 << 10;
/// How long a running node may refuse a subscription before it counts as gone.
const SUBSCRIBE_TIMEOUT: Duration = Duration::from_secs(5);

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
    /// This many events were dropped; `None` if unknown because the watcher was suspended.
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
    let number = node.node;
    let process = node.process;

    let named = thread::Builder::new().name(format!("node-{number}")).stack_size(STACK_BYTES);
    let followed = named.spawn(move || {
        follow(&record, number, &sender);
        let _ = sender.send((number, Update::Gone(process, clock::now().wall)));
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
fn follow(record: &Record, node: NodeId, sender: &Sender<(NodeId, Update)>) -> Option<()> {
    let mut forwarder = Forwarder { node, sender, lost: 0 };
    let subscribe = |record: &Record| record.client(node).ok()?.subscribe().ok();
    let mut events = subscribe(record).or_else(|| retry(record, node, subscribe))?;
    sender.send((node, Update::Followed(clock::now().wall))).ok()?;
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
                events = retry(record, node, subscribe)?;
                sender.send((node, Update::Lost(None))).ok()?;
            }
        }

        forwarder.send_lost();
    }
}

/// Repeats an attempt on the current record while the node runs. After a change of keys, a node can
/// close its connections before the record has the new key.
fn retry<T>(record: &Record, node: NodeId, attempt: impl Fn(&Record) -> Option<T>) -> Option<T> {
    let deadline = after(SUBSCRIBE_TIMEOUT);
    while record.is_running(record.find(node).ok()?) {
        let current = StateDir::from_env().ok()?.load(&record.name).ok()?;
        let result = attempt(&current);
        if result.is_some() || deadline.recv_timeout(RECONNECT_MIN).is_ok() {
            return result;
        }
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

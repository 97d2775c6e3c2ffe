//! Graceful shutdown: hand over the stored messages, then leave.
//!
//! During the *handover*, the node refuses new messages and passes its stored ones to the peers
//! that lack them. A message is *unshared* if, by the end, no other node has confirmed it, or a
//! peer may lack it and no neighbour has taken it over. It may be lost unless it is saved in the
//! data directory.

use std::net::SocketAddr;
use std::time::Duration;
use std::{fmt, io};

use gossip_protocol::{MessageId, Node, NodeId, Now};

use super::{Error, Runtime, State};

/// The default time for the handover. Container runtimes allow 10 s for the whole shutdown.
pub const HANDOVER_TIMEOUT: Duration = Duration::from_secs(8);
/// The most ranges of ids, and the most peers, that an error message lists.
const SHOWN_MAX: usize = 20;

/// Why a node did not stop cleanly.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ShutdownError {
    /// These messages may be lost, because this node may have been the last to hold them: no node
    /// that keeps running confirmed them in time, and they are not on disk. The list includes
    /// messages from other origins that a peer still lacked.
    #[error("no running neighbour has taken over {}", format_ids(.0))]
    Undelivered(Vec<MessageId>),
    /// The last write to the data directory failed. The node's peers, if it has any, have the
    /// messages that it lacks.
    #[error("{0}")]
    Storage(String),
    /// The node stopped by itself, because an older node at this address has the same number.
    #[error("the node at {0} already has the same number")]
    NumberTaken(SocketAddr),
    /// The node stopped by itself for another reason.
    #[error("{0}")]
    Failed(String),
}

/// The messages that a handover has left unshared, and why. [`ShutdownError::Undelivered`] has room
/// only for the ids.
#[derive(Debug, Default, thiserror::Error)]
pub(super) struct Unshared {
    /// Sorted.
    ids: Vec<MessageId>,
    /// The peers that may lack some of them.
    peers: Vec<NodeId>,
}

impl Unshared {
    fn of(node: &Node) -> Self {
        let mut ids: Vec<_> = node.unshared().collect();
        ids.sort_unstable();
        Self { ids, peers: node.unserved_peers() }
    }
}

impl fmt::Display for Unshared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let messages = format_ids(&self.ids);
        let shown: Vec<_> = self.peers.iter().take(SHOWN_MAX).map(NodeId::to_string).collect();
        let peers = match self.peers.len() {
            0 => return write!(f, "no other node has confirmed {messages}"),
            1 => format!("node {}", shown[0]),
            2..=SHOWN_MAX => format!("nodes {}", shown.join(", ")),
            _ => format!("nodes {} and more", shown.join(", ")),
        };
        write!(f, "{peers} may still lack {messages}, which no running neighbour has taken over")
    }
}

/// Lists sorted ids, with consecutive ones as a range.
pub(crate) fn format_ids(ids: &[MessageId]) -> String {
    let runs = ids.chunk_by(|a, b| a.origin == b.origin && a.sequence + 1 == b.sequence);
    let mut ranges: Vec<String> = runs
        .take(SHOWN_MAX + 1)
        .map(|run| match run {
            [first, .., last] => format!("{first} to {last}"),
            _ => run[0].to_string(),
        })
        .collect();
    if let Some(last) = ranges.get_mut(SHOWN_MAX) {
        "and more".clone_into(last);
    }
    match ids.len() {
        1 => format!("message {}", ranges[0]),
        count => format!("{count} messages: {}", ranges.join(", ")),
    }
}

impl From<Error> for ShutdownError {
    fn from(error: Error) -> Self {
        match error {
            Error::NumberTaken(addr) => Self::NumberTaken(addr),
            // `Runtime::run` wraps the reason in an I/O error, so unwrap it.
            Error::Io(_, error) if error.get_ref().is_some_and(|it| it.is::<Self>()) => {
                error.downcast().unwrap_or_else(|error| Self::Failed(error.to_string()))
            }
            Error::Io(_, error) if error.get_ref().is_some_and(|it| it.is::<Unshared>()) => {
                Self::Undelivered(error.downcast::<Unshared>().unwrap_or_default().ids)
            }
            error => Self::Failed(error.to_string()),
        }
    }
}

impl Runtime {
    pub(crate) fn set_handover_timeout(&mut self, timeout: Duration) {
        self.handover_timeout = timeout;
    }

    pub(crate) fn begin_shutdown(&mut self) {
        if self.state == State::Running {
            let now = self.clock.now();
            tracing::info!("leaving the network");
            self.admission.is_leaving = true;
            self.queue.sends().close(now, &mut self.node);
            self.stop_consumers(now);
            #[cfg(feature = "storage")]
            if let Some(journal) = &mut self.journal {
                journal.on_shutdown(&self.node);
            }
            self.node.hand_over(now);
            self.state = State::HandingOver { until: now.monotonic + self.handover_timeout };
            self.check_handover(now);
        }
    }

    /// Leaves once the handover has succeeded or timed out.
    pub(super) fn check_handover(&mut self, now: Now) {
        let State::HandingOver { until } = self.state else { return };
        if until <= now.monotonic || self.node.is_handed_over(now) {
            self.unshared = Unshared::of(&self.node);
            self.node.leave(now);
            self.state = State::Leaving;
        }
    }

    /// Saves what is left, and reports the messages that may be lost.
    pub(super) fn finish(&mut self) -> io::Result<()> {
        // Messages are still queued only if there was no handover.
        let now = self.clock.now();
        if self.queue.sends().close(now, &mut self.node) {
            self.node.hand_over(now);
            self.unshared = Unshared::of(&self.node);
        }

        // This is `None` if the node has no data directory.
        let saved = self.close_storage();
        let unshared = std::mem::take(&mut self.unshared);
        match saved {
            Some(Ok(())) if !unshared.ids.is_empty() => {
                tracing::warn!("{unshared}; kept for the next start");
                Ok(())
            }
            _ if !unshared.ids.is_empty() => Err(io::Error::other(unshared)),
            Some(Err(why)) => Err(io::Error::other(ShutdownError::Storage(why))),
            _ => Ok(()),
        }
    }
}

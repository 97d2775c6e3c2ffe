//! Graceful shutdown: hand over the stored messages, then leave.
//!
//! During the *handover*, the node refuses new messages and passes its stored ones to the peers
//! that lack them. A message that no other node has confirmed by the end is *unshared*. It may be
//! lost unless it is saved in the data directory.

use std::net::SocketAddr;
use std::time::Duration;

use gossip_protocol::{MessageId, Now};

use super::{Error, Runtime, State};

/// The default time for the handover. Container runtimes allow 10 s for the whole shutdown.
pub const HANDOVER_TIMEOUT: Duration = Duration::from_secs(8);
/// The most ranges of ids that an error message lists.
const RANGES_SHOWN_MAX: usize = 20;

/// Why a node did not stop cleanly.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ShutdownError {
    /// These messages may be lost, because this node may have been the last to hold them: no node
    /// that keeps running confirmed them in time, and they are not on disk. The list includes
    /// messages from other origins that a peer still lacked.
    #[error("no other node has confirmed {}", format_ids(.0))]
    Undelivered(Vec<MessageId>),
    /// The last write to the data directory failed. Other nodes have the messages that it lacks.
    #[error("{0}")]
    Storage(String),
    /// The node stopped by itself, because an older node at this address has the same number.
    #[error("the node at {0} already has the same number")]
    NumberTaken(SocketAddr),
    /// The node stopped by itself for another reason.
    #[error("{0}")]
    Failed(String),
}

/// Lists sorted ids, with consecutive ones as a range.
pub(crate) fn format_ids(ids: &[MessageId]) -> String {
    let runs = ids.chunk_by(|a, b| a.origin == b.origin && a.sequence + 1 == b.sequence);
    let mut ranges: Vec<String> = runs
        .take(RANGES_SHOWN_MAX + 1)
        .map(|run| match run {
            [first, .., last] => format!("{first} to {last}"),
            _ => run[0].to_string(),
        })
        .collect();
    if let Some(last) = ranges.get_mut(RANGES_SHOWN_MAX) {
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
            // `Runtime::run` wraps a `ShutdownError` in an I/O error, so unwrap it.
            Error::Io(_, error) if error.get_ref().is_some_and(|it| it.is::<Self>()) => {
                error.downcast().unwrap_or_else(|error| Self::Failed(error.to_string()))
            }
            error => Self::Failed(error.to_string()),
        }
    }
}

impl Runtime {
    /// Sets how long a stopping node serves its neighbours and hands over its messages. The
    /// default is [`HANDOVER_TIMEOUT`].
    pub fn set_handover_timeout(&mut self, timeout: Duration) {
        self.handover_timeout = timeout;
    }

    pub(super) fn begin_shutdown(&mut self) {
        if self.state == State::Running {
            let now = self.clock.now();
            tracing::info!("leaving the network");
            self.admission.is_leaving = true;
            #[cfg(feature = "storage")]
            if let Some(journal) = &mut self.journal {
                journal.update_identity(&self.node);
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
            self.unshared = self.node.unshared().collect();
            self.node.leave(now);
            self.state = State::Leaving;
        }
    }

    /// Saves what is left, and reports the messages that may be lost.
    pub(super) fn finish(&mut self) -> Result<(), ShutdownError> {
        // This is `None` if the node has no data directory.
        let saved = self.close_storage();
        let mut unshared = std::mem::take(&mut self.unshared);
        unshared.sort_unstable();
        match saved {
            Some(Ok(())) if !unshared.is_empty() => {
                let messages = format_ids(&unshared);
                tracing::warn!("no other node has confirmed {messages}; kept for the next start");
                Ok(())
            }
            _ if !unshared.is_empty() => Err(ShutdownError::Undelivered(unshared)),
            saved => saved.unwrap_or(Ok(())).map_err(ShutdownError::Storage),
        }
    }
}

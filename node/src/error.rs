//! The errors of a handle's operations.

use gossip_protocol::{MessageId, ParseTopicError, Refused, RetainError, members};
use serde::{Deserialize, Serialize};

use crate::consumers::ConsumerError;
use crate::runtime::command_queue::Unanswered;
use crate::runtime::shutdown::format_ids;

/// Why a call on a [`Handle`](crate::Handle) failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The topic is invalid. Nothing was sent.
    #[error(transparent)]
    Topic(#[from] ParseTopicError),
    /// The message was not sent. [`Refused::Full`] means that the send window stayed closed.
    #[error(transparent)]
    Refused(#[from] Refused),
    /// The node cannot write to its data directory. [`StorageFailure::ids`] has the messages that
    /// it had already relayed.
    #[error(transparent)]
    Storage(#[from] StorageFailure),
    /// The message was sent and keeps spreading, but too few nodes confirmed it in time.
    #[error("only {replicas} of {wanted} other nodes confirmed message {id} in time")]
    Unconfirmed {
        /// The message.
        id: MessageId,
        /// The other nodes that are known to hold it.
        replicas: usize,
        /// The number that was asked for.
        wanted: usize,
    },
    /// The node did not answer within ten seconds. A message may have been sent.
    #[error("the node is overloaded")]
    Busy,
    /// The node has stopped. [`Handle::wait`](crate::Handle::wait) says why.
    #[error("the node has stopped")]
    Stopped,
    /// The thread of a subscription could not be started.
    #[error("cannot start a thread: {0}")]
    Thread(#[source] std::io::Error),
    /// The retained message was not sent, because it has no topic or exceeds a limit.
    #[error(transparent)]
    Retain(#[from] RetainError),
    /// An operation on the member table failed. Nothing has changed.
    #[error(transparent)]
    Members(#[from] members::Error),
    /// The node has a data directory, and the new keys include none of its current keys. They stay
    /// in force.
    #[error("{}", crate::runtime::UnrelatedKeysError)]
    UnrelatedKeys,
    /// The node was still cut off or catching up at the timeout. Nothing was sent.
    #[error("the node has not caught up with its cluster")]
    NotCaughtUp,
    /// Too few members were alive for the replicas until the timeout. Nothing was sent.
    #[error("only {alive} of the {wanted} other nodes that must confirm are alive")]
    TooFewMembers {
        /// The other nodes that are alive.
        alive: usize,
        /// The replicas that were asked for.
        wanted: usize,
    },
    /// A reader cannot have this end, for the given reason.
    #[error("{0}")]
    InvalidEnd(&'static str),
    /// A named consumer, a worker or a change was refused.
    #[error(transparent)]
    Consumer(#[from] ConsumerError),
    /// The client of a server hung up while its send waited.
    #[doc(hidden)]
    #[error("the client has hung up")]
    ClientLeft,
}

impl From<Unanswered> for Error {
    fn from(unanswered: Unanswered) -> Self {
        match unanswered {
            Unanswered::Busy => Self::Busy,
            Unanswered::Closed => Self::Stopped,
        }
    }
}

/// A node could not write to its data directory, for example because the disk is full or hangs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{reason}{}", relayed_text(.ids))]
#[non_exhaustive]
pub struct StorageFailure {
    /// The cause, which names the directory.
    pub reason: String,
    /// Whether the message was relayed before the write failed. It is then delivered unless the
    /// nodes that have it crash. If this is false, the message was refused.
    pub was_relayed: bool,
    /// The messages that were relayed, which are a prefix of the request. Sending them again makes
    /// duplicates.
    // The wire format cannot gain a field, so a client fetches these in a separate request.
    #[serde(skip)]
    pub ids: Vec<MessageId>,
}

impl StorageFailure {
    pub(crate) fn new(reason: String, ids: Vec<MessageId>) -> Self {
        Self { reason, was_relayed: !ids.is_empty(), ids }
    }
}

/// The end of a storage failure's error message, which lists the relayed messages, if any.
fn relayed_text(ids: &[MessageId]) -> String {
    if ids.is_empty() {
        return String::new();
    }
    format!("; the node has already relayed {}", format_ids(ids))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn storage_failure_names_the_relayed_messages() {
        let ids = [1, 2].map(|sequence| MessageId::new(1, 1, sequence));
        let failure = StorageFailure::new("full".into(), ids.into());
        assert!(failure.was_relayed && failure.to_string().contains("1.1 to 1.2"), "{failure}");
        assert!(!StorageFailure::new("full".into(), Vec::new()).was_relayed);
    }
}

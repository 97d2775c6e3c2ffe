//! [`HistoryWait`]: for whom a node waits while its history lacks messages.

use std::fmt;
use std::time::Duration;

use super::partition_wait::list;
use crate::ids::NodeId;

/// A wait for messages that the node's history lacks. Followers that need them wait too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryWait {
    pub(crate) cause: HistoryWaitCause,
    pub(crate) messages: u64,
    pub(crate) members: Vec<NodeId>,
    /// The time after which the absent members no longer count.
    pub(crate) time_left: Duration,
    /// The names that the member table has for the members.
    pub(crate) names: Vec<(NodeId, String)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HistoryWaitCause {
    CatchingUp,
    Fetching,
    Absent,
    Disk,
}

impl HistoryWait {
    /// Whether the wait is part of any long fetch, so that an operator need not act.
    #[must_use]
    pub fn is_routine(&self) -> bool {
        matches!(self.cause, HistoryWaitCause::CatchingUp | HistoryWaitCause::Fetching)
    }
}

/// A sentence without its subject, which is the waiting node.
impl fmt::Display for HistoryWait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let members = list(&self.members, &self.names);
        match self.messages {
            0 => f.write_str("does not know whether its history is whole, and waits ")?,
            messages => write!(f, "looks for {messages} messages of its history, and waits ")?,
        }

        match self.cause {
            HistoryWaitCause::CatchingUp => f.write_str("until it has caught up"),
            HistoryWaitCause::Fetching => write!(f, "for the histories of {members}"),
            HistoryWaitCause::Disk => f.write_str("until its data directory is writable again"),
            HistoryWaitCause::Absent => write!(
                f,
                "for up to {:.0} s more for members that have stopped or do not answer: {members}; \
                 if they are gone for good, run `gossip forget-member` for each",
                self.time_left.as_secs_f64()
            ),
        }
    }
}

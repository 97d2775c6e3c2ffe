//! What the fetch depends on besides the ledger: the members, the node's state and its options.

use std::net::SocketAddr;
use std::time::Duration;

use crate::broadcast::coordinator::{Presence, Reachability};
use crate::broadcast::links::Links;
use crate::ids::NodeId;

/// A download fails after a gap timeout without a chunk, but no sooner than this.
const SILENCE_MIN: Duration = Duration::from_secs(5);

pub(super) struct Conditions<'a> {
    pub(super) is_caught_up: bool,
    /// Whether the node is catching up from a neighbour's memory. Pages of history wait behind that.
    pub(super) is_fetching_memory: bool,
    pub(super) can_write: bool,
    pub(super) gap_timeout: Duration,
    pub(super) partition_wait: Duration,
    pub(super) age_max: Option<Duration>,
    pub(super) links: &'a Links,
    pub(super) members: Option<&'a dyn Reachability>,
}

impl Conditions<'_> {
    pub(super) fn presence(&self, node: NodeId) -> Presence {
        match self.members {
            Some(members) => members.presence(node),
            None if self.links.to(node).is_some() => Presence::Linked,
            None => Presence::Ended,
        }
    }

    /// Returns the address of a member that is no neighbour. A node may have forgotten it as a contact.
    pub(super) fn address(&self, node: NodeId) -> Option<SocketAddr> {
        Some(self.members.filter(|_| self.links.to(node).is_none())?.address(node)?.addr)
    }

    /// The time in which a member saves what it has received.
    pub(super) fn saving_time(&self) -> Duration {
        self.gap_timeout / 5
    }

    /// The time in which a member that can answer does so.
    pub(super) fn answer_time(&self) -> Duration {
        self.gap_timeout.max(SILENCE_MIN)
    }

    /// How long an absent source counts.
    pub(super) fn absence_max(&self) -> Duration {
        absence_max(self.gap_timeout, self.partition_wait)
    }
}

pub(super) fn absence_max(gap_timeout: Duration, partition_wait: Duration) -> Duration {
    partition_wait.max(gap_timeout).max(SILENCE_MIN)
}

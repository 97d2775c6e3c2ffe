//! The node's interface to its missing members: those that have failed or not been heard of since a
//! restart, and have neither left nor been forgotten.

use super::Node;
use crate::broadcast::Absent;
use crate::datagram::codec;
use crate::ids::NodeId;
use crate::members::{Cursor, Missing};
use crate::time::Monotonic;

/// The most missing members that are listed.
const LISTED_MAX: usize = 1_024;
/// A member has stopped getting messages at most this many times `suspect_after` before its verdict.
const VERDICT_DELAY_FACTOR: u32 = 10;

impl Node {
    /// Returns up to 1,024 members that are missing. While the node has no neighbour, it holds its senders
    /// for them. There are none if the member table is off. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn missing_members(&self) -> Vec<Missing> {
        let Some(table) = &self.member_table else { return Vec::new() };
        let missing = self.missing().take(LISTED_MAX);
        missing.map(|(node, _)| table.describe_missing(node)).collect()
    }

    /// Encodes the other members that are alive or missing, for [`Node::restore_members`]. There are no
    /// bytes if the node has never had a neighbour, or keeps no member table.
    #[must_use]
    pub fn save_members(&self) -> Vec<u8> {
        let table = self.member_table.as_ref().filter(|_| self.has_joined);
        table.map(|table| codec::encode(&table.save())).unwrap_or_default()
    }

    /// Returns a value that changes whenever [`Node::save_members`] may have. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn members_revision(&self) -> Option<Cursor> {
        Some(self.member_table.as_ref().filter(|_| self.has_joined)?.cursor())
    }

    /// Makes the members of an earlier start count as missing, until the node hears of them. Invalid
    /// bytes count as none.
    pub fn restore_members(&mut self, bytes: &[u8]) {
        if let Some(table) = &mut self.member_table
            && let Ok((members, _)) = codec::decode_prefix(bytes)
        {
            table.restore(members);
            self.has_joined = true;
        }
    }

    /// Returns the missing members as the handover sees them.
    pub(super) fn absent_members(&self) -> Vec<Absent> {
        let verdict_delay = self.fx.config.timing.suspect_after * VERDICT_DELAY_FACTOR;
        let absent = |(node, failed_at): (_, Option<Monotonic>)| {
            // The clock cannot tell how long before its start a verdict was.
            let failed_at = failed_at.filter(|at| *at > Monotonic(0));
            Absent { node, absent_for: failed_at.map(|at| self.fx.now.since(at) + verdict_delay) }
        };
        self.missing().map(absent).collect()
    }

    /// Iterates over the missing members, each with the time of its verdict. A live neighbour is not
    /// missing, although its record may not have arrived yet.
    pub(super) fn missing(&self) -> impl Iterator<Item = (NodeId, Option<Monotonic>)> {
        let missing = self.member_table.iter().flat_map(|table| table.missing(self.fx.now));
        missing.filter(|(node, _)| self.broadcast.links.alive().all(|link| link.node != *node))
    }
}

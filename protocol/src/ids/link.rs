//! Link identifiers, and the link changes that membership reports to broadcast.

use super::NodeId;

/// A link of this node to one incarnation of a peer.
///
/// Ids increase and are never reused. State recorded for one link therefore never applies to the
/// next link to the same peer, after a restart or a reconnection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId(pub(crate) u32);

impl LinkId {
    /// Sorts before all links, whose ids start at 1.
    pub(crate) const NONE: Self = Self(0);

    /// Returns the *virtual link* to a node, over which a strategy can send to it although it is
    /// not a neighbour. Each node in `Config::directory` has one. A virtual link always exists, and
    /// has no failure detection.
    pub(crate) fn virtual_to(node: NodeId) -> Self {
        Self(u32::MAX - node.0)
    }

    /// The node at the other end, if this is a virtual link from [`LinkId::virtual_to`]. These use
    /// the upper half of the id space, which the ids of real links never reach.
    pub(crate) fn virtual_peer(self) -> Option<NodeId> {
        (self.0 > u32::MAX / 2).then_some(NodeId(u32::MAX - self.0))
    }
}

/// The index of `link` in a list sorted by link id, or the index at which to insert it.
#[inline]
pub(crate) fn search_by_link<T>(
    list: &[T],
    link: LinkId,
    id_of: impl Fn(&T) -> LinkId,
) -> Result<usize, usize> {
    let id_of = |entry| {
        #[cfg(test)]
        COMPARISONS.set(COMPARISONS.get() + 1);
        id_of(entry)
    };
    // Ids are consecutive until a link is replaced, so the index is usually the distance from the
    // first id. If that guess is wrong, fall back to a binary search.
    let (Some(first), Some(last)) = (list.first(), list.last()) else { return Err(0) };
    let index = link.0.wrapping_sub(id_of(first).0) as usize;
    match list.get(index) {
        Some(entry) if id_of(entry) == link => Ok(index),
        _ if id_of(last) < link => Err(list.len()),
        _ => list.binary_search_by_key(&link, id_of),
    }
}

/// Records that a table with this many `entries` was scanned, so that tests can bound the work per
/// neighbour. Does nothing outside tests.
pub(crate) fn count_scan(entries: usize) {
    #[cfg(test)]
    SCANNED.set(SCANNED.get() + entries);
    let _ = entries;
}

/// The state of the peer at the other end of a link, according to membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkState {
    /// Not heard from yet.
    Joining,
    /// Heard from recently.
    Alive,
    /// Suspected, or not known to hear this node. It still gets copies, but flow control does not
    /// wait for its acknowledgements.
    Suspected,
}

/// A link that messages are pushed over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Link {
    pub(crate) id: LinkId,
    /// The node at its other end.
    pub(crate) node: NodeId,
    pub(crate) state: LinkState,
}

/// A change that membership reports to broadcast.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkChange {
    /// The link is up, in this state.
    Up(Link),
    /// The link to this node was dropped. The node is alive, and may still be asked for messages.
    Down(NodeId),
    /// This incarnation of the node has ended, is unreachable, or was removed from the peer table.
    Gone(NodeId),
}

/// The peer that a frame came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sender {
    pub(crate) node: NodeId,
    /// The link to which the peer's copies and acknowledgements are attributed. A peer has one even
    /// if it is not a neighbour.
    pub(crate) link: LinkId,
}

#[cfg(test)]
pub(crate) use tests::{COMPARISONS, SCANNED};

#[cfg(test)]
mod tests {
    thread_local! {
        /// The number of entries compared in searches for a link.
        pub(crate) static COMPARISONS: std::cell::Cell<u64> = const { std::cell::Cell::new(0) };
        /// The number of entries in the tables of peers and links that were scanned.
        pub(crate) static SCANNED: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
    }
}

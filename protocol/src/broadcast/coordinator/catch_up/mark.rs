//! What a node that is catching up still lacks.

use crate::broadcast::anti_entropy::heads::Heads;
use crate::broadcast::catch_up::{Holdings, Items};
use crate::broadcast::store::Store;
use crate::datagram::extension::Lacked;
use crate::ids::NodeId;
use crate::ids::set::{IdRange, IdSet};
use crate::time::Monotonic;

/// What catching up needs to know about the member table.
pub(crate) trait Members {
    /// Whether it has equalled that of a neighbour at `since` or later.
    fn has_matched(&self, node: NodeId, since: Monotonic) -> bool;
    /// Whether it has no record of a node.
    fn lacks(&self, node: NodeId) -> bool;
    /// Whether a neighbour is known to keep a table.
    fn is_kept_by(&self, node: NodeId) -> bool;
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Mark {
    pub(super) ids: IdSet,
    /// Neighbours that keep a member table. In hearsay, the owner's record stands for a table.
    pub(super) owners: Vec<NodeId>,
    /// A neighbour's retained values, up to this version of its heads.
    pub(super) values: Option<(NodeId, u64)>,
    /// A neighbour's member table, as it was at this time or later.
    pub(super) table: Option<(NodeId, Monotonic)>,
}

impl Items for Mark {
    type Item = Lacked;

    fn is_empty(&self) -> bool {
        self.ids.is_empty() && self.values.is_none() && self.table.is_none()
    }

    fn intersect(&mut self, other: &Self) {
        self.ids = self.ids.ids().iter().flat_map(|ids| other.ids.ids().common_with(ids)).collect();
    }

    fn iter(&self) -> impl Iterator<Item = Lacked> {
        let members = self.owners.iter().copied().map(Lacked::Member);
        members.chain(self.ids.ids().iter().map(Lacked::Messages))
    }
}

pub(super) struct Held<'a> {
    pub(super) store: &'a Store,
    pub(super) heads: &'a Heads,
    pub(super) members: &'a dyn Members,
}

impl Holdings<Mark> for Held<'_> {
    fn lacks(&self, item: Lacked) -> bool {
        match item {
            Lacked::Messages(ids) => self.store.known().missing_in(ids).next().is_some(),
            Lacked::Member(node) => self.members.lacks(node),
        }
    }

    /// This runs in every flush, so it stops at the first missing id.
    fn trim(&self, mark: &mut Mark) {
        mark.ids.remove_while(|ids| !self.lacks(Lacked::Messages(ids)));
        mark.values.take_if(|(node, version)| self.heads.has_reached(*node, *version));
        mark.table.take_if(|(node, since)| self.members.has_matched(*node, *since));
        mark.owners.clear();
        mark.owners
            .extend(mark.table.map(|(node, _)| node).filter(|node| self.members.is_kept_by(*node)));
    }
}

impl Mark {
    pub(super) fn missing(&self, store: &Store) -> impl Iterator<Item = IdRange> {
        self.ids.ids().iter().flat_map(|ids| store.known().missing_in(ids))
    }

    /// Names the first part that is left.
    pub(super) fn describe(&self, store: &Store) -> String {
        let add = |sum: u64, ids: IdRange| sum.saturating_add(ids.more).saturating_add(1);
        match self.missing(store).fold(0, add) {
            0 if self.values.is_some() => "retained values".into(),
            0 => "the member table".into(),
            1 => "1 message".into(),
            count => format!("{count} messages"),
        }
    }
}

//! Finds the link to a node in a list that is sorted by link id.

use std::collections::BTreeMap;

use super::LinkRecord;
use crate::ids::NodeId;
use crate::ids::link::{Link, LinkId, count_scan, search_by_link};

/// A list of up to this many links is scanned, which needs no memory.
const SCANNED_MAX: usize = 32;

/// An index of all links, or empty if there are few.
#[derive(Debug, Default)]
pub(super) struct ByNode(BTreeMap<NodeId, LinkId>);

impl ByNode {
    /// Returns the position of the link to `node` in `list`.
    pub(super) fn find(&self, list: &[LinkRecord], node: NodeId) -> Option<usize> {
        if self.0.is_empty() {
            count_scan(list.len());
            return list.iter().position(|record| record.link.node == node);
        }
        search_by_link(list, *self.0.get(&node)?, |record| record.link.id).ok()
    }

    /// Records a link that has just been inserted into `list`.
    pub(super) fn on_added(&mut self, list: &[LinkRecord], link: Link) {
        if !self.0.is_empty() {
            self.0.insert(link.node, link.id);
        } else if list.len() > SCANNED_MAX {
            self.0 = list.iter().map(|record| (record.link.node, record.link.id)).collect();
        }
    }

    pub(super) fn on_removed(&mut self, node: NodeId) {
        self.0.remove(&node);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::broadcast::links::Links;
    use crate::ids::link::LinkState;

    proptest! {
        /// Adds, replaces and removes links at random. With 59 nodes, the list can grow beyond
        /// `SCANNED_MAX`, so both the scan and the index are used.
        #[test]
        fn finds_latest_link(changes in prop::collection::vec((1..60u32, 0..4), 0..300)) {
            let (mut links, mut expected) = (Links::default(), BTreeMap::new());
            for (id, (node, kind)) in (1..).map(LinkId).zip(changes) {
                let node = NodeId(node);
                // One change in four takes the link down.
                if kind == 0 {
                    links.down(node);
                    expected.remove(&node);
                } else {
                    links.up(Link { id, node, state: LinkState::Alive });
                    expected.insert(node, id);
                }
            }
            for node in (1..60).map(NodeId) {
                prop_assert_eq!(links.to(node).map(|it| it.link.id), expected.get(&node).copied());
            }
        }
    }
}

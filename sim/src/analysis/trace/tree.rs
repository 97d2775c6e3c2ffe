//! The infection tree: which node delivered the first copy to which.
//!
//! The tree is built from *paths*, which list the nodes that a copy passed through. A long path is
//! *truncated*: `None` replaces nodes in its middle.

use std::collections::BTreeMap;

use gossip_protocol::{NodeId, PathInfo};

use super::{PassedOn, Receipt, TraceNode};

/// The index of the origin among the branches.
const ROOT: usize = 0;

/// One node in the tree.
#[derive(Clone, Debug, PartialEq)]
pub struct Branch {
    /// The node number.
    pub node: NodeId,
    /// The hop count from the origin.
    pub hops: u32,
    /// The arrival time in microseconds after sending; `None` if the node is known only from other
    /// nodes' paths.
    pub after_us: Option<f64>,
    /// Whether this node or an ancestor received the message by repair.
    pub repaired: bool,
    /// The indices of its children in [`Tree::branches`], in order of arrival.
    pub children: Vec<usize>,
}

/// The tree formed by the first copy that each node received.
#[derive(Clone, Debug, PartialEq)]
pub struct Tree {
    /// The origin first; parents before their children.
    pub branches: Vec<Branch>,
}

impl Branch {
    /// A node that is known from the paths of others.
    fn inferred(node: NodeId, hops: u32) -> Self {
        Self { node, hops, after_us: None, repaired: false, children: Vec::new() }
    }
}

impl Tree {
    /// Builds the tree from the paths of first copies.
    ///
    /// A node reports only the copy that it holds now. A node that has exited reports none, and a
    /// node that has restarted may report a later copy. Its children's paths still name it, so it
    /// is inserted where those paths place it, as an *inferred* node. A parent never has a later
    /// arrival than its child.
    pub(super) fn of(origin: NodeId, nodes: &[TraceNode]) -> Self {
        let mut receipts: Vec<(NodeId, &Receipt)> =
            nodes.iter().filter_map(|node| Some((node.node, node.receipt.as_ref()?))).collect();
        receipts
            .sort_by(|(_, a), (_, b)| a.after_us.total_cmp(&b.after_us).then(a.hops.cmp(&b.hops)));
        let mut builder = TreeBuilder::new(origin);
        for (node, receipt) in receipts {
            builder.add(node, receipt);
        }
        Self { branches: builder.branches }
    }

    /// The inferred deliveries: nodes that relayed a first copy but do not report having received
    /// it. Such a node had the message no later than the earliest arrival among its descendants.
    pub(super) fn passed_on(&self) -> BTreeMap<NodeId, PassedOn> {
        let mut parents = vec![None; self.branches.len()];
        // For each branch, the time by which it had the message. The origin had it at once.
        let mut by_us: Vec<f64> =
            self.branches.iter().map(|branch| branch.after_us.unwrap_or(f64::INFINITY)).collect();
        by_us[ROOT] = 0.0;
        let mut passed_on = BTreeMap::new();

        // Reverse order visits children before their parents, so times propagate upwards.
        for (index, branch) in self.branches.iter().enumerate().rev() {
            for child in &branch.children {
                // After a truncated path, the real parent may be another node.
                if self.branches[*child].hops == branch.hops + 1 {
                    parents[*child] = Some(branch.node);
                }
                if branch.after_us.is_none() {
                    by_us[index] = by_us[index].min(by_us[*child]);
                }
            }
        }

        for (index, branch) in self.branches.iter().enumerate().rev() {
            if branch.after_us.is_none() {
                let by_us = Some(by_us[index]);
                let passed = PassedOn { by_us, from: parents[index], hops: branch.hops };
                passed_on.insert(branch.node, passed);
            }
        }
        passed_on
    }
}

/// The intermediate nodes of all stored paths. Each had the message, even if it delivered no first
/// copy. The shortest path to each is used.
pub(super) fn intermediate_nodes<'a>(
    paths: impl Iterator<Item = &'a PathInfo>,
) -> BTreeMap<NodeId, PassedOn> {
    let mut nodes: BTreeMap<NodeId, PassedOn> = BTreeMap::new();
    for PathInfo { hops, path } in paths {
        let prefix_len = path.iter().take_while(|node| node.is_some()).count();
        for (index, node) in path.iter().enumerate().take(path.len().saturating_sub(1)) {
            let Some(node) = node else { continue };

            // Before the truncated part, the index is the hop count. After that part, the hop count
            // must be counted back from the end of the path.
            let to_end = u32::try_from(path.len() - 1 - index).unwrap_or(u32::MAX);
            let hops = match u32::try_from(index) {
                Ok(hops_from_start) if index < prefix_len => hops_from_start,
                _ => hops.saturating_sub(to_end),
            };

            let from = index.checked_sub(1).and_then(|before| path[before]);
            let passed = PassedOn { by_us: None, from, hops };
            let known = nodes.entry(*node).or_insert(passed);
            if hops < known.hops {
                *known = passed;
            }
        }
    }
    nodes
}

/// A tree under construction, indexed by node.
struct TreeBuilder {
    branches: Vec<Branch>,
    /// The index in `branches` of each node that reports the message itself.
    reported: BTreeMap<NodeId, usize>,
    /// The index of each inferred node, keyed also by hop count since it may be on several paths.
    inferred: BTreeMap<(NodeId, u32), usize>,
}

impl TreeBuilder {
    fn new(origin: NodeId) -> Self {
        let root = Branch::inferred(origin, 0);
        let inferred = BTreeMap::from([((origin, 0), ROOT)]);
        Self { branches: vec![root], reported: BTreeMap::new(), inferred }
    }

    /// Adds a child to `parent` and returns its index.
    fn attach(&mut self, branch: Branch, parent: usize) -> usize {
        let index = self.branches.len();
        self.branches.push(branch);
        self.branches[parent].children.push(index);
        index
    }

    /// Adds a node and any missing ancestors. Must be called in order of arrival.
    fn add(&mut self, node: NodeId, receipt: &Receipt) {
        if receipt.hops == 0 {
            self.branches[ROOT].after_us = Some(receipt.after_us);
            self.reported.insert(node, ROOT);
            return;
        }
        let ancestors = receipt.path.split_last().map_or(&[][..], |(_, ancestors)| ancestors);
        let parent = self.parent(ancestors, receipt.hops);
        let after_us = Some(receipt.after_us);
        let repaired = receipt.repaired;
        let branch = Branch { after_us, repaired, ..Branch::inferred(node, receipt.hops) };
        let index = self.attach(branch, parent);
        self.reported.insert(node, index);
    }

    /// Returns the index of the parent of a node at depth `hops`, adding inferred ancestors as
    /// needed. `ancestors` is the node's path without the node itself. If the path is truncated,
    /// the part after the gap is attached to the origin.
    fn parent(&mut self, ancestors: &[Option<NodeId>], hops: u32) -> usize {
        let Some((Some(node), rest)) = ancestors.split_last() else { return ROOT };
        let parent_hops = hops.saturating_sub(1);

        // A parent's own report counts only if it is nearer to the origin than the child. Otherwise
        // the parent is reporting a later copy.
        let reported = self.reported.get(node).filter(|index| self.branches[**index].hops < hops);
        if let Some(index) = reported.or_else(|| self.inferred.get(&(*node, parent_hops))) {
            return *index;
        }
        if parent_hops == 0 {
            return ROOT;
        }

        let parent = self.parent(rest, parent_hops);
        let index = self.attach(Branch::inferred(*node, parent_hops), parent);
        self.inferred.insert((*node, parent_hops), index);
        index
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{held, ring, said as reply, state};
    use super::super::{Faults, NodeState, Said as NodeReply, Trace};
    use super::*;

    fn tree(replies: Vec<NodeReply>) -> Tree {
        Trace::of("default", "1.1".parse().unwrap(), replies, &Faults::default()).unwrap().tree()
    }

    /// Renders a subtree as `1(2 3(4))`, with `?` after inferred nodes.
    fn render(tree: &Tree, index: usize) -> String {
        let branch = &tree.branches[index];
        let mark = if branch.after_us.is_none() { "?" } else { "" };
        let children: Vec<String> =
            branch.children.iter().map(|index| render(tree, *index)).collect();
        match children.as_slice() {
            [] => format!("{}{mark}", branch.node),
            children => format!("{}{mark}({})", branch.node, children.join(" ")),
        }
    }

    #[test]
    fn ring_gives_two_branches() {
        let tree = tree(ring(6, 1));
        assert_eq!(render(&tree, 0), "1(2(3(4)) 6(5))");
        assert_eq!(tree.branches.len(), 6);
    }

    #[test]
    fn crashed_relay_node_is_inferred() {
        let mut nodes = ring(6, 1);
        nodes[1] = state(reply(2, None, &[]), NodeState::Down);
        assert_eq!(render(&tree(nodes), 0), "1(6(5) 2?(3(4)))");
    }

    #[test]
    fn restarted_node_appears_twice() {
        // Node 2 relayed the message to node 3, restarted, and got it back from node 3.
        let mut nodes = ring(6, 1);
        nodes[1] = held(2, &[1, 2, 3, 4, 3, 2], 0, &[1, 3]);
        assert_eq!(render(&tree(nodes), 0), "1(6(5) 2?(3(4 2)))");

        // The origin restarted, and got its own message back from node 2.
        let mut nodes = ring(4, 1);
        nodes[0] = held(1, &[1, 2, 3, 2, 1], 0, &[2, 4]);
        assert_eq!(render(&tree(nodes), 0), "1?(2(3 1) 4)");
    }
}

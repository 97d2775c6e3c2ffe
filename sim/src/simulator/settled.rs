//! Starts a network as if it had long been idle, without simulating that time.
//!
//! The state is computed by the same rule at every size, and includes up to `sample_max` spare
//! addresses per node. Faults without a time come after it. Replacing a neighbour, or restarting,
//! takes real handshakes unless partners come from all nodes.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::settled::{Incarnations, Profile, root_rank};
use gossip_protocol::{Node, NodeId};

use super::Simulation;

/// Gives the table to a node that is in it. The next flush takes it back, so that a restart can
/// change it without a copy.
pub(super) fn lend(table: Option<&Incarnations>, index: usize, node: &mut Node) {
    node.set_incarnations(table.filter(|it| index < it.len()).cloned());
}

impl Simulation {
    /// Makes the initial nodes start settled. Call it before the first one starts.
    pub(super) fn plan_settled_start(&mut self) {
        let Self { members, addresses, config, rng, .. } = self;
        let neighbours = |node: u32| members[node as usize - 1].neighbours.iter().copied();
        // Unlike the members, this fits into the processor's cache.
        let degrees: Vec<u32> = members.iter().map(|it| it.neighbours.len() as u32).collect();
        let with_degree = |node: u32| (degrees[node as usize - 1] as usize, addresses.peer(node));
        let nodes = 1..=self.initial_nodes;
        let profile = |node| Profile::new(neighbours(node).map(with_degree), &config.timing, rng);
        self.profiles = nodes.clone().map(profile).collect();

        // The root's beats travel hop by hop, so a node that is further away has an older one.
        let Some(root) = nodes.min_by_key(|node| root_rank(NodeId(*node))) else { return };
        let mut hops = vec![None; members.len()];
        let mut hops_max = 0;
        let mut queue = VecDeque::from([(root, 0)]);
        while let Some((node, distance)) = queue.pop_front() {
            if hops[node as usize - 1].is_none() {
                hops[node as usize - 1] = Some(distance);
                hops_max = distance;
                queue.extend(neighbours(node).map(|next| (next, distance + 1)));
            }
        }

        for (profile, hops) in self.profiles.iter_mut().zip(hops) {
            profile.root = hops.map(|hops| (NodeId(root), hops_max - hops));
        }
    }

    /// Applies the plan, if there is one, to a node that starts on the member at `index`.
    pub(super) fn settle(&mut self, index: usize, node: &mut Node) {
        if let Some(table) = self.incarnations.as_mut().filter(|it| index < it.len()) {
            Arc::make_mut(table)[index] = node.incarnation();
        }
        if !self.profiles.is_empty() {
            self.prefetch_profiles(index);
            let profile_of = |node: NodeId| &self.profiles[node.0 as usize - 1];
            node.settle(profile_of, |from, to| self.latency_range(from, to));
        }
    }

    /// The highest latency of any link.
    pub(super) fn slowest_link(&self) -> Duration {
        let links = self.members.iter().flat_map(|it| it.neighbours.iter().map(|to| (it.id, *to)));
        links.map(|(from, to)| self.latency_range(from, NodeId(to)).1).max().unwrap_or_default()
    }

    /// The lowest and highest latency of a datagram that meets no queue.
    fn latency_range(&self, from: NodeId, to: NodeId) -> (Duration, Duration) {
        let on_hosts = self.paths.as_ref().map(|paths| paths.delay(from) + paths.delay(to));
        let (latency, jitter) = self.network.latency_and_jitter(from, to);
        let lowest = latency + on_hosts.unwrap_or_default();
        (lowest, lowest + jitter)
    }
}

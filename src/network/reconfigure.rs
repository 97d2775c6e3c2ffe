//! Changes the links or the broadcast strategy of a running network.
//!
//! A ring is ordered by node number, and overlay repair preserves that order. So the position of a
//! new or restarted node is known, and the two nodes on either side drop their direct link.

use std::collections::BTreeMap;

use gossip_node::control::{Request, Response};
use gossip_node::runtime::clock;
use gossip_protocol::{NodeId, PeerAddr, PeerState, Spreading, StrategyChoice, Wall};
use gossip_sim::topology::{self, Bounds, Kind};
use petgraph::graph::NodeIndex;

use super::{CONTROL_TIMEOUT, Error, NodeRecord, Record, Rewiring, StateDir};

/// The outcome of a rewiring.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Rewired {
    /// The bounds and seed that were used.
    pub(crate) rewiring: Rewiring,
    /// The number of running nodes that were rewired.
    pub(crate) nodes: u32,
    /// How many links they have.
    pub(crate) links: u64,
    /// The nodes that did not acknowledge the change.
    pub(crate) deaf: Vec<NodeId>,
}

impl StateDir {
    /// Assigns random new neighbours to the running nodes. Each node keeps its old links until the
    /// new ones are established, so no message is lost. Nodes that are paused or down keep their
    /// old neighbours, and look for others when they find those links gone.
    ///
    /// # Errors
    ///
    /// Fails if the network is not running or no connected graph satisfies the bounds.
    pub(crate) fn rewire(
        &self,
        name: &str,
        (min, max): (Option<u32>, Option<u32>),
        seed: u64,
    ) -> Result<Rewired, Error> {
        let (dir, _lock, mut record) = self.lock_running(name)?;
        let running = record.nodes.iter().filter(|node| record.is_running(node));
        let running: Vec<PeerAddr> = running.map(NodeRecord::peer_addr).collect();
        if running.len() < 2 {
            return Err(Error::NoPeers(record.name));
        }
        let nodes = u32::try_from(running.len()).unwrap_or(u32::MAX);
        let bounds = Bounds::given(min, max, nodes);
        let graph = topology::build_within(nodes, bounds, seed)?;

        let rewiring = Rewiring { min_peers: bounds.min, max_peers: bounds.max, seed };
        record.rewired = Some(rewiring);
        let mut requests = Vec::with_capacity(running.len());
        for (at, node) in running.iter().enumerate() {
            let neighbours = graph.neighbors(NodeIndex::new(at));
            let mut peers: Vec<PeerAddr> = neighbours.map(|at| running[at.index()]).collect();
            peers.sort_unstable();
            record.set_peers(node.node, &peers);
            requests.push((node.node, node.addr, Request::Rewire(peers)));
        }
        // Write the record first, so that nodes started from now on get the change.
        dir.write(&record)?;
        let deaf = record.send_each(requests);
        Ok(Rewired { rewiring, nodes, links: graph.edge_count() as u64, deaf })
    }
}

impl StateDir {
    /// Returns the running nodes whose programs lack a strategy, each with
    /// its reason. Nodes that do not answer are left out.
    pub(crate) fn strategy_refusals(
        &self,
        name: &str,
        strategy: StrategyChoice,
    ) -> Result<BTreeMap<NodeId, String>, Error> {
        if strategy.is_built_in() {
            return Ok(BTreeMap::new());
        }
        let record = self.load(name)?;
        let running = record.nodes.iter().filter(|node| record.is_running(node));
        Ok(record.query_each(running, move |client| client.strategy_refusal(strategy)))
    }

    /// Sets the broadcast strategy of all nodes, including those started later. Returns the nodes
    /// that did not acknowledge the change, which includes those that lack the strategy.
    ///
    /// # Errors
    ///
    /// Fails if the network is not running.
    pub(crate) fn set_strategy(
        &self,
        name: &str,
        strategy: StrategyChoice,
    ) -> Result<Vec<NodeId>, Error> {
        let (dir, _lock, mut record) = self.lock_running(name)?;
        let before = std::mem::replace(&mut record.settings.spreading.strategy, strategy);
        record.history.strategies.push((clock::now().wall, before));
        // Write the record first, so that nodes started from now on get the change.
        dir.write(&record)?;
        let running = record.nodes.iter().filter(|node| record.is_up(node));
        let request = |node: &NodeRecord| (node.node, node.addr, Request::SetStrategy(strategy));
        Ok(record.send_each(running.map(request).collect()))
    }
}

impl Record {
    /// Returns the strategy in use at `at`, and the time it was replaced, if it was.
    #[must_use]
    pub(crate) fn spreading_at(&self, at: Wall) -> (Spreading, Option<Wall>) {
        let mut former = self.history.strategies.iter();
        let Some(&(until, strategy)) = former.find(|(until, _)| at < *until) else {
            return (self.settings.spreading, None);
        };
        (Spreading { strategy, ..self.settings.spreading }, Some(until))
    }

    /// Records a node's neighbours.
    pub(super) fn set_peers(&mut self, node: NodeId, peers: &[PeerAddr]) {
        for record in self.nodes.iter_mut().filter(|record| record.node == node) {
            record.peers = peers.iter().map(|peer| peer.node).collect();
        }
    }
}

/// Two adjacent ring nodes between which a node is inserted, and whether to drop their link. A ring
/// of three keeps it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Gap {
    pub(super) ends: [PeerAddr; 2],
    drops_link: bool,
}

impl Record {
    /// The position of this node number on the ring; `None` if the network is not a ring, or has
    /// fewer than two other running nodes.
    pub(super) fn gap(&self, node: NodeId) -> Option<Gap> {
        if self.kind != Some(Kind::Circular) || self.rewired.is_some() {
            return None;
        }
        let others = self.nodes.iter().filter(|other| other.node != node && self.is_running(other));
        let others: Vec<&NodeRecord> = others.collect();
        let [first, .., last] = others.as_slice() else { return None };
        let before = others.iter().rev().find(|other| other.node < node).unwrap_or(last);
        let after = others.iter().find(|other| other.node > node).unwrap_or(first);
        Some(Gap { ends: [before.peer_addr(), after.peer_addr()], drops_link: others.len() > 2 })
    }

    /// Asks the two ends of a gap to link to the node and drop their direct link.
    ///
    /// The node connects to both on its own. An unreachable end keeps its old links, and overlay
    /// repair removes the excess.
    pub(super) fn insert(&mut self, node: PeerAddr, gap: &Gap) {
        let [one, other] = gap.ends;
        for (end, other) in [(one, other), (other, one)] {
            let Some(peers) = self.links_of(end) else { continue };
            let is_not_new_node = |peer: &PeerAddr| peer.node != node.node;
            let is_dropped = |peer: &PeerAddr| gap.drops_link && peer.node == other.node;
            let mut peers: Vec<PeerAddr> = peers
                .into_iter()
                .filter(|peer| is_not_new_node(peer) && !is_dropped(peer))
                .collect();
            peers.push(node);
            peers.sort_unstable();

            if self.ask(end.addr, &Request::Rewire(peers.clone()), CONTROL_TIMEOUT).is_ok() {
                self.set_peers(end.node, &peers);
            }
        }
    }

    /// The links that a node has, or is making.
    fn links_of(&self, node: PeerAddr) -> Option<Vec<PeerAddr>> {
        let answer = self.ask(node.addr, &Request::Peers, CONTROL_TIMEOUT);
        let Ok(Response::Peers(peers)) = answer else { return None };
        let linked = peers.into_iter().filter(|peer| {
            matches!(peer.state, PeerState::Joining | PeerState::Alive | PeerState::Suspected)
        });
        Some(linked.map(|peer| PeerAddr { node: peer.node, addr: peer.addr }).collect())
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::super::ProcessId;
    use super::super::test_support::{Helper, TempDir, record, write_record};
    use super::*;

    #[test]
    fn rewiring_needs_two_running_nodes() {
        let temp = TempDir::new();
        let state = temp.state();
        let (one, two) = (Helper::idle(), Helper::idle());
        write_record(&state, &record("default", &[one.process(), two.process()]));
        state.pause_node("default", NodeId(2)).unwrap();
        let rewired = state.rewire("default", (None, None), 1);
        assert_matches!(rewired, Err(Error::NoPeers(_)), "{rewired:?}");
        assert_eq!(state.load("default").unwrap().rewired, None);
    }

    #[test]
    fn rewiring_is_recorded_and_lists_unresponsive_nodes() {
        let temp = TempDir::new();
        let state = temp.state();
        let (one, two) = (Helper::idle(), Helper::idle());
        write_record(&state, &record("default", &[one.process(), two.process()]));
        let rewired = state.rewire("default", (None, Some(1)), 7).unwrap();
        assert_eq!(rewired.rewiring, Rewiring { min_peers: 1, max_peers: 1, seed: 7 });
        assert_eq!((rewired.nodes, rewired.links), (2, 1));
        assert_eq!(rewired.deaf, [NodeId(1), NodeId(2)]);
        let record = state.load("default").unwrap();
        assert_eq!(record.rewired, Some(rewired.rewiring));
        assert_eq!(record.nodes[0].peers, [NodeId(2)]);
    }

    fn gap(record: &Record, node: u32) -> Option<(u32, u32, bool)> {
        let Gap { ends: [before, after], drops_link } = record.gap(NodeId(node))?;
        Some((before.node.0, after.node.0, drops_link))
    }

    #[test]
    fn gap_is_between_the_nearest_running_nodes() {
        let up = ProcessId::current().unwrap();
        let mut ring = record("ring", &[up; 5]);
        assert_eq!(gap(&ring, 6), Some((5, 1, true)));
        assert_eq!(gap(&ring, 3), Some((2, 4, true)));
        assert_eq!(gap(&ring, 1), Some((5, 2, true)));
        ring.nodes[3].removed = true;
        assert_eq!(gap(&ring, 3), Some((2, 5, true)));
        let stopped = Helper::idle();
        ring.nodes[1].process = stopped.process();
        assert_eq!(gap(&ring, 3), Some((2, 5, true)));
        drop(stopped);
        assert_eq!(gap(&ring, 3), Some((1, 5, false)));
        ring.nodes.truncate(1);
        assert_eq!(gap(&ring, 3), None);
    }

    #[test]
    fn only_a_ring_has_gaps() {
        let up = ProcessId::current().unwrap();
        let mut other = record("other", &[up; 5]);
        other.rewired = Some(Rewiring { min_peers: 2, max_peers: 4, seed: 1 });
        assert_eq!(gap(&other, 6), None);
        other.rewired = None;
        other.kind = Some(Kind::POWERLAW);
        assert_eq!(gap(&other, 6), None);
    }
}

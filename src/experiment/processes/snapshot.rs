//! The counters of all node processes at one moment.

use std::collections::BTreeMap;

use gossip_protocol::{Counters, Incarnation, NodeId, PeerInfo, PeerState, TrafficCounters};
use gossip_sim::analysis::metrics::Cost;
use gossip_sim::analysis::trace::NodeState;

use crate::network::query::{self, Reply};
use crate::network::{Client, Record};

/// What one incarnation of a node reported.
#[derive(Clone, Debug)]
pub(super) struct NodeSnapshot {
    pub(super) counters: Counters,
    /// The number of messages that it holds.
    pub(super) messages: u64,
    traffic: TrafficCounters,
    announced: u64,
    repair_payloads: u64,
    /// Whether it has a copy to send or awaits an acknowledgement.
    is_busy: bool,
}

impl NodeSnapshot {
    pub(super) fn cost(&self) -> Cost {
        Cost::of(&Cost::correct(self.counters.clone(), self.repair_payloads))
    }
}

/// What the nodes of a network reported.
#[derive(Clone, Debug, Default)]
pub(super) struct Snapshot {
    pub(super) nodes: BTreeMap<(NodeId, Incarnation), NodeSnapshot>,
    /// Whether every running node responded.
    pub(super) is_complete: bool,
}

impl Snapshot {
    /// Queries all running nodes.
    pub(super) fn of(record: &Record) -> Self {
        let answers = query::all(record, ask);
        Self {
            is_complete: answers.iter().all(|node| node.state != NodeState::Silent),
            nodes: answers.into_iter().filter_map(|node| node.answer).collect(),
        }
    }

    /// Subtracts the counters of an earlier snapshot.
    pub(super) fn since(mut self, earlier: &Self) -> Self {
        for (key, node) in &mut self.nodes {
            let Some(earlier) = earlier.nodes.get(key) else { continue };
            node.counters.subtract(&earlier.counters);
            node.traffic = node.traffic - earlier.traffic;
            node.announced = node.announced.saturating_sub(earlier.announced);
            node.repair_payloads = node.repair_payloads.saturating_sub(earlier.repair_payloads);
        }
        self
    }

    /// The sum of all nodes' counters, corrected for [`Cost::of`].
    pub(super) fn counters(&self) -> Counters {
        let mut sum = Counters::default();
        self.nodes.values().for_each(|node| sum.add(&node.counters));
        Cost::correct(sum, self.nodes.values().map(|node| node.repair_payloads).sum())
    }

    /// The sum of all nodes' traffic.
    pub(super) fn traffic(&self) -> TrafficCounters {
        self.nodes.values().fold(TrafficCounters::default(), |sum, node| sum + node.traffic)
    }

    /// The copies that all nodes have announced on full paths.
    pub(super) fn copies_announced(&self) -> u64 {
        self.nodes.values().map(|node| node.announced).sum()
    }

    /// Whether any node has a copy to send or awaits an acknowledgement.
    pub(super) fn is_busy(&self) -> bool {
        self.nodes.values().any(|node| node.is_busy)
    }
}

fn ask(client: &mut Client) -> Reply<((NodeId, Incarnation), NodeSnapshot)> {
    let Some(status) = query::status(client)? else { return Ok(None) };
    let traffic = client.traffic()?;
    let statistics = client.statistics()?;
    let Some(announced) = statistics.get("copies_announced") else { return Ok(None) };
    let Some(repair_payloads) = statistics.get("repair_payloads_sent") else { return Ok(None) };
    let is_awaited = |peer: &PeerInfo| peer.state == PeerState::Alive && peer.in_flight > 0;
    let is_busy = status.owes_copies || status.peers.iter().any(is_awaited);
    let node = NodeSnapshot {
        counters: status.counters,
        messages: status.messages,
        traffic,
        announced,
        repair_payloads,
        is_busy,
    };
    Ok(Some(((status.node, status.incarnation), node)))
}

//! The result of each message at each node: when it arrived, or why it did not.
//!
//! Times of type `u64` are virtual nanoseconds since the start of the simulation.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use gossip_protocol::{MessageId, NodeId, NodeRanges};

use super::{Chosen, Incident};
use crate::analysis::metrics::Delivery;
use crate::analysis::misses::{Cause, Misses};
use crate::simulator::invariants::Sent;
use crate::simulator::virtual_network::separates;
use crate::simulator::{Simulation, nanos};

/// The end of a period that has not ended.
const ONGOING: u64 = u64::MAX;

/// The measured messages of a run, with the outages that can explain a miss.
pub(super) struct DeliveryReport<'a> {
    simulation: &'a Simulation,
    sent: Vec<(&'a MessageId, &'a Sent)>,
    /// When nodes were not running, by node number.
    outages: BTreeMap<u32, Vec<Range<u64>>>,
    /// The nodes that each partition cut off from all others, and when it did.
    partitions: Vec<(&'a NodeRanges, Range<u64>)>,
    /// Whether all messages had finished spreading when the run ended.
    is_quiet: bool,
    /// Whether repair had delivered all that it could, so that the other nodes are cut off.
    is_repaired: bool,
}

impl<'a> DeliveryReport<'a> {
    /// The times of `incidents` are relative to `warm_up_end`, and their random choices of nodes
    /// must have been resolved.
    pub(super) fn new(
        simulation: &'a Simulation,
        warm_up_end: u64,
        incidents: &'a [(Duration, Incident)],
    ) -> Self {
        let mut outages: BTreeMap<u32, Vec<Range<u64>>> = BTreeMap::new();
        let mut partitions = Vec::new();
        let mut last_node = simulation.initial_nodes;
        for (after, incident) in incidents {
            let at = warm_up_end + nanos(*after);
            let end_now = |period: &mut Range<u64>| period.end = period.end.min(at);
            match incident {
                Incident::Kill(nodes) | Incident::Pause(nodes) | Incident::Remove(nodes) => {
                    numbers(nodes).for_each(|it| outages.entry(it).or_default().push(at..ONGOING));
                }
                Incident::Start(nodes) | Incident::Resume(nodes) => {
                    for node in numbers(nodes) {
                        outages.entry(node).or_default().iter_mut().for_each(end_now);
                    }
                }
                Incident::Add(count) => {
                    // An added node counts as down until it is added.
                    for node in last_node + 1..=last_node + count {
                        outages.entry(node).or_default().push(0..at);
                    }
                    last_node += count;
                }
                Incident::Partition(Chosen::Nodes(nodes)) => partitions.push((nodes, at..ONGOING)),
                Incident::Heal => partitions.iter_mut().for_each(|(_, period)| end_now(period)),
                Incident::Partition(Chosen::Share(_))
                | Incident::Links { .. }
                | Incident::Rewire(_)
                | Incident::SetStrategy(_) => {}
            }
        }

        let sent = simulation.sent_since(warm_up_end);
        let is_quiet = simulation.is_quiet();
        let is_repaired = is_quiet
            && simulation.config.spreading.repair
            && (simulation.is_fully_delivered() || simulation.are_others_cut_off());
        Self { simulation, sent, outages, partitions, is_quiet, is_repaired }
    }

    /// The first delivery of each message to a node, or the cause of the miss, in the order sent.
    pub(super) fn for_node(&self, node: u32) -> impl Iterator<Item = Result<Delivery, Cause>> {
        self.sent.iter().map(move |(id, sent)| self.delivery(node, **id, sent))
    }

    /// Counts the misses of the nodes that count towards coverage.
    pub(super) fn misses(&self) -> Misses {
        let mut misses = Misses::default();
        for (id, sent) in &self.sent {
            for (member, receipt) in self.simulation.members.iter().zip(&sent.receipts) {
                if !receipt.has_arrived() && self.simulation.counts_if_missed(member) {
                    misses.add(self.cause(member.id.0, **id, sent));
                }
            }
        }
        misses
    }

    fn delivery(&self, node: u32, id: MessageId, sent: &Sent) -> Result<Delivery, Cause> {
        let receipt = sent.receipts[node as usize - 1];
        if !receipt.has_arrived() {
            return Err(self.cause(node, id, sent));
        }
        Ok(Delivery { after: Duration::from_nanos(receipt.at - sent.at), hops: receipt.hops })
    }

    /// Determines why a node missed a message.
    ///
    /// If a datagram about the message was dropped, the latest such drop gives the cause. Otherwise
    /// the cause may be an outage or a partition while the message spread: nodes send nothing to
    /// peers that they consider dead, so no drop is recorded.
    fn cause(&self, node: u32, id: MessageId, sent: &Sent) -> Cause {
        let Simulation { network, at, .. } = self.simulation;
        // The message stopped spreading at most one network delay after its last delivery: by then,
        // any copies that the last receiver relayed had arrived.
        let spread_until = (sent.last_at + nanos(network.longest_delay)).min(*at);
        let overlaps = |period: &Range<u64>| period.start <= spread_until && sent.at < period.end;
        let cuts_off = |(nodes, period): &(&NodeRanges, Range<u64>)| {
            overlaps(period) && separates(nodes, id.origin.node, NodeId(node))
        };
        sent.failure(node as usize - 1).unwrap_or_else(|| match () {
            () if self.outages.get(&node).is_some_and(|it| it.iter().any(overlaps)) => Cause::Down,
            () if self.is_repaired || self.partitions.iter().any(cuts_off) => Cause::CutOff,
            () if self.is_quiet => Cause::NeverSent,
            () => Cause::Pending,
        })
    }
}

/// The node numbers in a selection. Planning has already resolved every fraction into numbers.
fn numbers(nodes: &Chosen) -> impl Iterator<Item = u32> {
    let ranges = if let Chosen::Nodes(ranges) = nodes { ranges.as_slice() } else { &[] };
    ranges.iter().flat_map(|(first, last)| *first..=*last)
}

//! The trace of one message: which nodes received it, from whom, when, and at what cost.
//!
//! Each node, real or simulated, is asked about the message, and [`Trace::of`] combines their
//! replies ([`Said`]). The [`Trace`] includes the [`Overlay`]'s links, the metrics ([`Figures`])
//! and the infection [`Tree`]. These types also define the JSON format of a trace.
//!
//! A *holder* is a node that reports having the message. A *path* lists the nodes that one copy
//! passed through; a long path is *truncated* by omitting nodes from its middle.

use std::collections::BTreeMap;

use gossip_protocol::{
    Holding, MessageId, MessageInfo, NodeId, PartnerChoice, Path, Spreading, StrategyChoice, Wall,
    What,
};
use schemars::JsonSchema;
use serde::{Serialize, Serializer};

mod faults;
mod metrics;
mod node;
mod observation;
mod overlay;
#[cfg(any(test, feature = "testing"))]
#[doc(hidden)]
pub mod testing;
mod tree;

pub use faults::{Away, Faults, Past, Period, Span};
pub use metrics::{Coverage, Figure, Figures, Point, Times};
use node::why_lacking;
pub use node::{Has, Lacks, PassedOn, Receipt, TraceNode};
pub use observation::{NodeState, Said};
pub use overlay::{Link, LinkState, Overlay};
pub use tree::{Branch, Tree};

/// How one message spread, according to the nodes that replied.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
pub struct Trace {
    /// The network's name.
    pub network: String,
    /// The message ID.
    #[serde(serialize_with = "as_text")]
    #[schemars(with = "String")]
    pub id: MessageId,
    /// The message text.
    pub text: String,
    /// The node that sent the message.
    pub origin: NodeId,
    /// The send time by the origin's wall clock, in nanoseconds since the Unix epoch.
    #[serde(skip)] // formatted by the CLI, which has a date library
    pub sent_at: Wall,
    /// The maximum number of copies that a node may send on each link.
    pub relays: u8,
    /// The broadcast strategy, if known.
    #[schemars(with = "Option<String>")]
    pub strategy: Option<StrategyChoice>,
    /// Whether repair was enabled, if known. Repair resends lost copies and lets nodes fetch
    /// messages they missed.
    pub repair: Option<bool>,
    /// The measured metrics, with lower bounds and theoretical values.
    pub figures: Figures,
    /// All nodes of the network, sorted by number.
    pub nodes: Vec<TraceNode>,
    /// The links between these nodes, each listed once.
    pub links: Vec<TraceLink>,
    /// What each node sent to each other node, as reported by the sender.
    pub sent: Vec<TraceSent>,
    /// Whether `sent` is complete.
    pub sent_known: bool,
    /// Whether the history of injected faults (cut links; paused, killed or removed nodes) is
    /// complete since the message was sent.
    pub past_known: bool,
}

/// A link between two nodes.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[serde(into = "LinkJson")]
pub struct TraceLink {
    /// The end with the lower number.
    pub u: NodeId,
    /// The end with the higher number.
    pub v: NodeId,
    /// The current state of the link.
    pub state: LinkState,
    /// The periods since the message was sent during which faults blocked the link.
    pub cut: Vec<Span>,
}

/// A link between two nodes.
#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct LinkJson {
    /// The two ends, lower number first.
    nodes: [NodeId; 2],
    /// The current state of the link.
    state: LinkState,
    /// The periods since the message was sent during which faults blocked the link.
    cuts: Vec<Span>,
}

impl From<TraceLink> for LinkJson {
    fn from(TraceLink { u, v, state, cut }: TraceLink) -> Self {
        Self { nodes: [u, v], state, cuts: cut }
    }
}

/// The frames of one kind that one node sent to another for this message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct TraceSent {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The kind of frame.
    pub what: What,
    /// The number of frames.
    pub count: u32,
}

impl Trace {
    /// Builds a trace from the nodes' replies. Returns `None` if no node holds the message.
    ///
    /// `faults` describes the active faults and their history.
    #[must_use]
    pub fn of(network: &str, id: MessageId, replies: Vec<Said>, faults: &Faults) -> Option<Self> {
        Self::with_histories(network, id, replies, faults, &BTreeMap::new())
    }

    /// Like [`Trace::of`], where the nodes in `saved` have the message only on disk, and say when it
    /// was sent. They count as reached. Without a holder, only the coverage has a meaning.
    #[must_use]
    pub fn with_histories(
        network: &str,
        id: MessageId,
        mut replies: Vec<Said>,
        faults: &Faults,
        saved: &BTreeMap<NodeId, Wall>,
    ) -> Option<Self> {
        replies.sort_by_key(|reply| reply.node);
        let message = replies.iter().find_map(held_message);
        let sent_at = message.map(|it| it.sent_at).or_else(|| saved.values().min().copied())?;
        let text = message.map(|it| it.text().into_owned()).unwrap_or_default();
        let relays = message.map_or(0, |it| it.relays);
        let copy_bytes_min = message.map_or(0, MessageInfo::copy_bytes_min);

        let overlay = Overlay::of(&replies, &[], faults);
        let origin = id.origin.node;
        let distances = overlay.distances(&[origin]);
        let holders: Vec<NodeId> = replies
            .iter()
            .filter(|reply| held_message(reply).is_some() || saved.contains_key(&reply.node))
            .map(|reply| reply.node)
            .collect();
        let holder_distances = overlay.distances(&holders);
        let reachable_without_cuts = overlay.reachable_without_cuts(&holders);

        let node = |(index, reply): (usize, &Said)| {
            let receipt = held_message(reply).map(|info| Receipt::of(info, sent_at));
            let is_cut = |holder: &NodeId| faults.cut(reply.node.0, holder.0);
            let lacks = receipt.is_none().then(|| {
                let is_reachable = holder_distances[index].is_some();
                // A fault between this node and a holder counts even if they have no link now.
                let is_reachable_without_faults =
                    reachable_without_cuts[index] || holders.iter().any(is_cut);
                why_lacking(reply, is_reachable, is_reachable_without_faults)
            });

            let node = reply.node;
            let state = reply.state;
            let distance = distances[index];
            let away = faults.past.away(node, state, sent_at);
            // `infer_delivery` fills these in below.
            let has = Has::Unknown;
            let passed_on = None;
            TraceNode { node, state, away, distance, has, receipt, passed_on, lacks }
        };
        let mut nodes: Vec<TraceNode> = replies.iter().enumerate().map(node).collect();

        // The paths of all copies that any holder has stored.
        let paths = || replies.iter().filter_map(held_message).flat_map(|info| &info.paths);
        // A node that appears on another node's path had the message, whatever it reports now.
        let mut passed_on = tree::intermediate_nodes(paths());
        // Deliveries inferred from the tree of first copies have an arrival time, so they replace
        // those inferred from other paths.
        passed_on.extend(Tree::of(origin, &nodes).passed_on());
        for (node, reply) in nodes.iter_mut().zip(&replies) {
            let never_seen = reply.holding == Some(Holding::Unknown);
            node.infer_delivery(passed_on.remove(&node.node), never_seen);
            if saved.contains_key(&node.node) {
                node.has = Has::Yes;
            }
        }

        let paths: Vec<&Path> = paths().map(|kept| &kept.path).collect();
        let figures = metrics::compute(id, relays, copy_bytes_min, &nodes, &paths, &overlay);

        // Links to nodes that were not observed are omitted.
        let is_observed =
            |node| nodes.binary_search_by_key(&node, |node: &TraceNode| node.node).is_ok();
        let links = overlay.links.iter().filter(|link| is_observed(link.u) && is_observed(link.v));
        let link = |&Link { u, v, state, .. }: &Link| TraceLink {
            u,
            v,
            state,
            cut: faults.past.cuts(u, v, sent_at),
        };
        let links = links.map(link).collect();

        let (sent, sent_known) = sent_frames(&replies);
        Some(Self {
            network: network.to_owned(),
            id,
            text,
            origin,
            sent_at,
            relays,
            // The defaults, until `spread_by` records the actual settings.
            strategy: Some(StrategyChoice::default()),
            repair: Some(true),
            sent_known: sent_known && figures.all_told,
            figures,
            nodes,
            links,
            sent,
            past_known: faults.past.forgotten <= sent_at,
        })
    }

    /// Records that the strategy changed while the message spread, and removes the theoretical
    /// values, which assume a single strategy.
    #[must_use]
    pub fn spread_in_several_ways(mut self) -> Self {
        self.figures.forget_theory();
        self
    }

    /// Records that the network may have further nodes, so that the coverage, the times to reach it
    /// and the total cost are unknown.
    #[must_use]
    pub fn of_partial_view(mut self) -> Self {
        let figures = &mut self.figures;
        figures.coverage.all_known = false;
        figures.coverage.value = None;
        figures.time_to_us = Times { p50: None, p90: None, p99: None, p100: None };
        figures.all_told = false;
        figures.relative_message_redundancy = None;
        figures.forget_theory();
        self.sent_known = false;
        self
    }

    /// Records the broadcast settings, if known. Theoretical values and estimates are kept only for
    /// the flood.
    #[must_use]
    pub fn spread_by(mut self, spreading: Option<Spreading>) -> Self {
        self.strategy = spreading.map(|spreading| spreading.strategy);
        self.repair = spreading.map(|spreading| spreading.repair);
        if spreading.is_some_and(|spreading| spreading.partners == PartnerChoice::Everybody) {
            self.figures.forget_distances();
        } else if self.strategy != Some(StrategyChoice::default()) {
            self.figures.forget_theory();
        }
        if self.repair == Some(false) {
            let lacks = self.nodes.iter_mut().filter_map(|node| node.lacks.as_mut());
            lacks.filter(|lacks| **lacks == Lacks::NotYet).for_each(|lacks| *lacks = Lacks::Missed);
        }
        self
    }

    /// The infection tree.
    #[must_use]
    pub fn tree(&self) -> Tree {
        Tree::of(self.origin, &self.nodes)
    }

    /// Looks up a node by number.
    #[must_use]
    pub fn node(&self, node: NodeId) -> Option<&TraceNode> {
        let index = self.nodes.binary_search_by_key(&node, |other| other.node).ok()?;
        Some(&self.nodes[index])
    }

    /// Groups the nodes that do not report holding the message by whether they received it and by
    /// reason.
    #[must_use]
    pub fn lacking(&self) -> BTreeMap<(Has, Lacks), Vec<NodeId>> {
        let mut lacking: BTreeMap<(Has, Lacks), Vec<NodeId>> = BTreeMap::new();
        for node in &self.nodes {
            if let Some(lacks) = node.lacks {
                lacking.entry((node.has, lacks)).or_default().push(node.node);
            }
        }
        lacking
    }

    /// Whether a node is gone and never received the message, which excludes it from coverage.
    pub fn is_out(&self, node: NodeId) -> bool {
        self.node(node).is_some_and(|node| node.has == Has::No && !node.state.lives())
    }

    /// The number of nodes for which delivery is unknown.
    pub fn unknown(&self) -> usize {
        self.nodes.iter().filter(|node| node.has == Has::Unknown).count()
    }

    /// Whether a link is known to have been in use while the message spread. Either it is still in
    /// use, or a fault has been recorded since the message was sent that explains why it is not.
    pub fn is_link_then(&self, link: &TraceLink) -> bool {
        let had_outage = |node| self.node(node).is_some_and(|node| !node.away.is_empty());
        link.state.is_in_use() || !link.cut.is_empty() || had_outage(link.u) || had_outage(link.v)
    }

    /// The latest known arrival time, in microseconds after sending.
    pub fn last_us(&self) -> f64 {
        let arrivals = self.nodes.iter().filter_map(TraceNode::arrival);
        arrivals.filter_map(|(after_us, _)| after_us).fold(0.0, f64::max)
    }
}

/// The node's record of the message, if the node is a holder.
fn held_message(reply: &Said) -> Option<&MessageInfo> {
    match &reply.holding {
        Some(Holding::Held(info, _)) => Some(info),
        _ => None,
    }
}

/// Lists what the nodes report having sent, and whether every report is complete.
fn sent_frames(replies: &[Said]) -> (Vec<TraceSent>, bool) {
    let known = |node| replies.binary_search_by_key(&node, |reply| reply.node).is_ok();
    let mut list = Vec::new();
    let mut is_complete = true;
    for (from, holding) in replies.iter().map(|reply| (reply.node, &reply.holding)) {
        let Some(Holding::Held(_, sent)) = holding else { continue };
        let to_known = sent.list.iter().filter(|(to, ..)| known(*to));
        list.extend(to_known.map(|&(to, what, count)| TraceSent { from, to, what, count }));
        is_complete &= sent.is_all;
    }
    (list, is_complete)
}

/// Serialises a message ID in its display form.
fn as_text<S: Serializer>(value: &MessageId, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(value)
}

#[cfg(test)]
mod tests {
    use gossip_protocol::NodeRanges;

    use super::testing::{held, keep, ring, said as reply, state};
    use super::*;

    const ID: &str = "1.1";

    fn trace(replies: Vec<Said>, partitions: &[Vec<NodeRanges>]) -> Trace {
        let faults = Faults { partitions: partitions.to_vec(), ..Faults::default() };
        Trace::of("default", ID.parse().unwrap(), replies, &faults).unwrap()
    }

    #[test]
    fn builds_trace_of_ring() {
        let trace = trace(ring(8, 1), &[]);
        assert_eq!((trace.nodes.len(), trace.links.len()), (8, 8));
        let five = trace.node(NodeId(5)).unwrap().receipt.as_ref().unwrap();
        assert_eq!((five.hops, five.after_us, five.from), (4, 400.5, Some(NodeId(4))));
        assert_eq!(trace.node(NodeId(5)).unwrap().distance, Some(4));
        assert!(trace.lacking().is_empty());
        let text = serde_json::to_string_pretty(&trace).unwrap();
        assert!(text.contains("\"id\": \"1.1\""), "{text}");
    }

    #[test]
    fn omits_links_to_unobserved_nodes() {
        let mut nodes = ring(8, 1);
        nodes[0].peers.extend(reply(1, None, &[99]).peers);
        assert_eq!(trace(nodes, &[]).links.len(), 8);
    }

    #[test]
    fn no_trace_without_holder() {
        let replies =
            vec![reply(1, Some(Holding::Unknown), &[]), reply(2, Some(Holding::Gone), &[])];
        assert_eq!(Trace::of("default", ID.parse().unwrap(), replies, &Faults::default()), None);
    }

    /// The failed node's neighbours sent it copies before detecting the failure, so the cost
    /// exceeds that of a flood among the surviving nodes.
    #[test]
    fn no_theory_after_neighbour_failure() {
        let theory = |nodes: Vec<Said>| trace(nodes, &[]).figures.copies.theory;
        let mut nodes = ring(8, 1);
        assert!(theory(nodes.clone()).is_some());
        nodes[4] = state(reply(5, None, &[]), NodeState::Down);
        assert_eq!(theory(nodes), None);
    }

    /// A ring of eight in which nodes 3 and 5 are now down. Node 5 was the last to get the message.
    fn two_nodes_down(past: Past) -> Trace {
        let mut nodes = ring(8, 1);
        for node in [3, 5] {
            nodes[node - 1] = state(reply(node as u32, None, &[]), NodeState::Down);
        }
        let faults = Faults { past, ..Faults::default() };
        Trace::of("default", ID.parse().unwrap(), nodes, &faults).unwrap()
    }

    #[test]
    fn infers_delivery_from_first_copies() {
        let trace = two_nodes_down(Past::default());
        let three = trace.node(NodeId(3)).unwrap();
        // Node 3 must have had the message by the time that node 4 got it, after three hops.
        let passed_on = PassedOn { by_us: Some(300.5), from: Some(NodeId(2)), hops: 2 };
        assert_eq!((three.has, three.passed_on), (Has::Yes, Some(passed_on)));
        let five = trace.node(NodeId(5)).unwrap();
        assert_eq!((five.has, five.passed_on, five.lacks), (Has::Unknown, None, Some(Lacks::Down)));
        assert_eq!((trace.figures.coverage.have, trace.figures.coverage.nodes), (7, 7));
        assert_eq!((trace.unknown(), trace.last_us()), (1, 300.5));
    }

    #[test]
    fn infers_delivery_from_duplicates() {
        // Node 5 delivered no first copy, but its duplicate reached node 4.
        let mut nodes = ring(8, 1);
        keep(&mut nodes[3], &[Some(1), Some(8), Some(7), Some(6), Some(5), Some(4)]);
        nodes[4] = state(reply(5, None, &[]), NodeState::Down);
        let trace = trace(nodes, &[]);
        let five = trace.node(NodeId(5)).unwrap();
        let passed_on = PassedOn { by_us: None, from: Some(NodeId(6)), hops: 4 };
        assert_eq!((five.has, five.passed_on), (Has::Yes, Some(passed_on)));
        let coverage = trace.figures.coverage;
        assert_eq!((coverage.have, coverage.value, trace.unknown()), (8, Some(1.0), 0));
        assert_eq!(trace.figures.time_to_us.p100, None, "the arrival time at node 5 is unknown");
        assert_eq!(trace.figures.time_to_us.p90, None);
        assert_eq!(trace.figures.coverage_over_time.last().unwrap().coverage, 1.0);
    }

    #[test]
    fn infers_delivery_before_restart() {
        let mut nodes = ring(8, 1);
        // Node 3 relayed the message to node 4, restarted, and got it back from node 4.
        nodes[2] = held(3, &[1, 2, 3, 4, 3], 0, &[2, 4]);
        let restarted = trace(nodes.clone(), &[]);
        let three = restarted.node(NodeId(3)).unwrap();
        assert_eq!((three.arrival(), three.from()), (Some((Some(300.5), 2)), Some(NodeId(2))));
        assert_eq!(three.receipt.as_ref().unwrap().hops, 4, "the later copy is also reported");
        nodes[2] = reply(3, Some(Holding::Unknown), &[2, 4]);
        let without = trace(nodes, &[]);
        assert_eq!(without.lacking()[&(Has::Yes, Lacks::Restarted)], [NodeId(3)]);
        assert_eq!(without.figures.coverage.have, 8);
    }

    #[test]
    fn message_is_missed_without_repair() {
        let mut nodes = ring(8, 1);
        nodes[4] = reply(5, Some(Holding::Unknown), &[4, 6]);
        let trace = trace(nodes, &[]);
        let lacks = |spreading| {
            let trace = trace.clone().spread_by(spreading);
            trace.node(NodeId(5)).unwrap().lacks.unwrap()
        };
        assert_eq!(lacks(Some(Spreading::default())), Lacks::NotYet);
        assert_eq!(lacks(Some(Spreading { repair: false, ..Spreading::default() })), Lacks::Missed);
    }

    /// In a ring of eight, a partition separates the origin from its neighbours, nodes 2 and 8.
    /// Nodes 3 to 7 are in neither group, but count as cut off too.
    #[test]
    fn nodes_behind_partition_are_cut_off() {
        let lacking_node =
            |node: u32| reply(node, Some(Holding::Unknown), &[(node + 6) % 8 + 1, node % 8 + 1]);
        let nodes: Vec<Said> =
            std::iter::once(held(1, &[1], 0, &[2, 8])).chain((2..=8).map(lacking_node)).collect();
        let lacking = trace(nodes, &[vec![vec![(1, 1)], vec![(2, 2), (8, 8)]]]).lacking();
        let others: Vec<NodeId> = (2..=8).map(NodeId).collect();
        assert_eq!(lacking, BTreeMap::from([((Has::No, Lacks::CutOff), others)]));
    }

    #[test]
    fn reports_fault_periods() {
        let sent_at = two_nodes_down(Past::default()).sent_at.0;
        // `period` takes nanoseconds on a clock that reads 1,000,000 when the message is sent.
        let period = |from: u64, until: Option<u64>| Period {
            from: Wall(sent_at - 1_000_000 + from),
            until: until.map(|until| Wall(sent_at - 1_000_000 + until)),
        };
        let partition =
            Faults { partitions: vec![vec![vec![(1, 4)], vec![(5, 8)]]], ..Faults::default() };
        let away = |period, node| (period, NodeId(node), NodeState::Down);
        let trace = two_nodes_down(Past {
            faults: vec![
                (period(0, Some(900_000)), partition.clone()),
                (period(0, Some(1_200_000)), partition.clone()),
                (period(5_000_000, None), partition),
            ],
            away: vec![away(period(7_000_000, None), 3), away(period(400_000, None), 5)],
            forgotten: Wall(sent_at + 1),
        });
        let cut =
            |u| &trace.links.iter().find(|link| link.u.0 == u && link.v.0 == u + 1).unwrap().cut;
        let span = |from_us, until_us| Span { from_us, until_us };
        assert_eq!(
            *cut(4),
            [span(-1_000.0, Some(200.0)), span(4_000.0, None)],
            "the first fault ended before the message was sent"
        );
        assert!(cut(1).is_empty() && !trace.past_known);
        let down = |from_us| vec![Away { state: NodeState::Down, span: span(from_us, None) }];
        assert_eq!(trace.node(NodeId(3)).unwrap().away, down(6_000.0));
        let five = trace.node(NodeId(5)).unwrap();
        assert_eq!((&five.away, five.has), (&down(-600.0), Has::No), "down since before sending");
        assert_eq!(trace.figures.coverage.nodes, 7, "node 5 is excluded from coverage");
    }

    #[test]
    fn groups_missing_nodes_by_reason() {
        let mut nodes = vec![
            held(1, &[1], 0, &[2, 3, 7]),
            reply(2, Some(Holding::Unknown), &[1]),
            reply(3, Some(Holding::Gone), &[1]),
            state(reply(4, None, &[]), NodeState::Paused),
            state(reply(5, None, &[]), NodeState::Down),
            state(reply(6, None, &[]), NodeState::Removed),
            reply(7, Some(Holding::Unknown), &[1]),
            reply(8, Some(Holding::Unknown), &[]),
            state(reply(9, None, &[]), NodeState::Silent),
        ];
        nodes.reverse();
        let lacking = trace(nodes, &[vec![vec![(1, 6)], vec![(7, 7)]]]).lacking();
        let lacking: Vec<_> = lacking.into_iter().map(|(why, nodes)| (why, nodes[0].0)).collect();
        let expected = [
            ((Has::No, Lacks::CutOff), 7),
            ((Has::No, Lacks::Unlinked), 8),
            ((Has::No, Lacks::NotYet), 2),
            ((Has::Unknown, Lacks::Evicted), 3),
            ((Has::Unknown, Lacks::Paused), 4),
            ((Has::Unknown, Lacks::Silent), 9),
            ((Has::Unknown, Lacks::Down), 5),
            ((Has::Unknown, Lacks::Removed), 6),
        ];
        assert_eq!(lacking, expected);
    }
}

//! The metrics of one traced message, with lower bounds (`floor`), values for a lossless flood
//! (`theory`) and rough estimates.
//!
//! These reference values describe the current overlay. They are omitted if the message took other
//! paths, or if copies were lost or cannot be counted.
//!
//! A [`Figure`] is one measured value with its reference values. `all_told` means that every node
//! that may have sent copies has reported how many.
//!
//! A *holder* is a node that reports having the message. A *path* lists the nodes that one copy
//! passed through; a long path is *truncated* by omitting nodes from its middle.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_protocol::{MessageId, NodeId, Path};
use schemars::JsonSchema;
use serde::{Serialize, Serializer};

use super::{Away, Has, Lacks, LinkState, NodeState, Overlay, Receipt, Trace, TraceNode};
use crate::analysis::metrics::{self, CURVE_POINTS_MAX, Cost, Delivery, Spread, micros};
use crate::analysis::statistics::{nearest_rank, rank};
use crate::analysis::theory::flood_copies;

/// A measured value and its reference values.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, JsonSchema)]
pub struct Figure {
    /// The measured value.
    #[serde(serialize_with = "serialise_number")]
    pub value: f64,
    /// The lower bound for any protocol.
    #[serde(serialize_with = "serialise_optional_number")]
    pub floor: Option<f64>,
    /// The value for a flood without loss.
    #[serde(serialize_with = "serialise_optional_number")]
    pub theory: Option<f64>,
    /// A rough estimate; the measured value may be higher or lower.
    #[serde(serialize_with = "serialise_optional_number")]
    pub estimate: Option<f64>,
    /// `value` divided by `floor`.
    pub to_floor: Option<f64>,
    /// `value` divided by `theory`.
    pub to_theory: Option<f64>,
}

/// How many of the locally recorded nodes received the message. A node counts once even if it
/// restarted.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, JsonSchema)]
pub struct Coverage {
    /// The number of nodes known to have received it, including the origin.
    pub have: u64,
    /// `have` plus the number of live nodes known not to have received it.
    #[serde(rename = "node_count")]
    pub nodes: u64,
    /// The number of nodes for which delivery is unknown because they cannot be queried.
    pub unknown: u64,
    /// Whether the trace covers the whole network. False if there may be further nodes.
    pub all_known: bool,
    /// `have` divided by `node_count`; `None` unless delivery is known for every node.
    pub value: Option<f64>,
}

/// The time to each coverage level in microseconds, assuming that no unknown node was reached.
/// `None` if the level was not reached or its time is unknown. `floor` multiplies the distance to
/// the farthest node needed by the shortest hop latency; `estimate` uses the median hop latency.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, JsonSchema)]
pub struct Times {
    /// The time to 50 % coverage.
    pub p50: Option<Figure>,
    /// The time to 90 % coverage.
    pub p90: Option<Figure>,
    /// The time to 99 % coverage.
    pub p99: Option<Figure>,
    /// The time to 100 % coverage.
    pub p100: Option<Figure>,
}

/// One point of a coverage curve.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, JsonSchema)]
pub struct Point {
    /// The time in microseconds after sending.
    pub after_us: f64,
    /// The fraction of nodes that had the message.
    pub coverage: f64,
}

/// The metrics of one message.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
pub struct Figures {
    /// How many nodes received the message.
    pub coverage: Coverage,
    /// Whether every node that may have relayed the message reported what it sent. If false,
    /// `copies` and `bytes` are partial and have no reference values.
    pub all_told: bool,
    /// The time to reach 50, 90, 99 and 100 % of the nodes.
    pub time_to_us: Times,
    /// The median latency of one hop in the infection tree, in microseconds.
    pub hop_latency_us: Option<Figure>,
    /// The depth of the infection tree. `floor` is the largest distance from the origin to a node
    /// that has the message.
    pub last_delivery_hop: Figure,
    /// The hop count of the longest path stored by any node, including those of duplicates.
    pub deepest_path: Figure,
    /// The number of copies sent, including repairs. `floor` is one per node other than the origin.
    /// `theory` is the cost of a lossless flood: 2·E·R for E links and R relays if every node has
    /// at least two links.
    pub copies: Figure,
    /// The number of copies sent by repair.
    pub repairs: u64,
    /// The number of copies that carried the payload, including repairs. The rest went to nodes
    /// that had already sent it.
    pub with_text: u64,
    /// Relative message redundancy: `with_text` / (n − 1) − 1 for n nodes reached. A spanning tree
    /// scores 0.
    pub relative_message_redundancy: Option<Figure>,
    /// The total size of the copies in bytes, as frames without datagram overhead. `floor` is one
    /// frame with a one-hop path per node other than the origin.
    pub bytes: Figure,
    /// The number of links in use in the origin's connected component.
    #[serde(rename = "link_count")]
    pub links: u64,
    /// The coverage after each change, downsampled if there are many. Deliveries with an unknown
    /// time are placed last.
    pub coverage_over_time: Vec<Point>,
}

impl Figures {
    /// Removes the reference values that assume copies travel only along links.
    pub(super) fn forget_distances(&mut self) {
        self.forget_theory();
        let times = &mut self.time_to_us;
        let times = [&mut times.p50, &mut times.p90, &mut times.p99, &mut times.p100];
        for metric in times.into_iter().flatten().chain([&mut self.last_delivery_hop]) {
            metric.floor = None;
            metric.to_floor = None;
        }
    }

    /// Removes the reference values that apply only to the flood.
    pub(super) fn forget_theory(&mut self) {
        let times = &mut self.time_to_us;
        let times = [&mut times.p50, &mut times.p90, &mut times.p99, &mut times.p100];
        let all = times.into_iter().flatten().chain([&mut self.copies]);
        for metric in all {
            metric.theory = None;
            metric.to_theory = None;
            metric.estimate = None;
        }
    }
}

impl Figure {
    fn of(value: f64) -> Self {
        Self { value, floor: None, theory: None, estimate: None, to_floor: None, to_theory: None }
    }

    /// Sets the lower bound, unless it exceeds the measured value, which means that the overlay has
    /// changed.
    fn floor(self, floor: Option<f64>) -> Self {
        let floor = floor.filter(|floor| *floor <= self.value);
        let to_floor = floor.filter(|floor| *floor > 0.0).map(|floor| self.value / floor);
        Self { floor, to_floor, ..self }
    }

    /// Sets the theoretical value, unless it exceeds the measured value, which means that copies
    /// are still in flight or links were added.
    fn theory(self, theory: Option<f64>) -> Self {
        let theory = theory.filter(|theory| *theory <= self.value);
        let to_theory = theory.filter(|theory| *theory > 0.0).map(|theory| self.value / theory);
        Self { theory, to_theory, ..self }
    }
}

/// Computes the metrics of a message from its relay limit, the minimum size of a copy, and the
/// stored paths.
pub(super) fn compute(
    id: MessageId,
    relays: u8,
    copy_bytes_min: u64,
    nodes: &[TraceNode],
    paths: &[&Path],
    overlay: &Overlay,
) -> Figures {
    let origin = id.origin.node;
    let receipts: BTreeMap<NodeId, &Receipt> =
        nodes.iter().filter_map(|node| Some((node.node, node.receipt.as_ref()?))).collect();
    let all_receipts = || receipts.values();
    // A restarted origin receives its own message like any other node, after at least one hop. Its
    // record of what it sent at first is then lost.
    let origin_has_original = receipts.get(&origin).is_some_and(|receipt| receipt.hops == 0);

    let coverage = coverage(nodes, origin, overlay);
    let (spread, timed_spread) = spreads(nodes, coverage);
    // The origin has the message without a delivery.
    let delivery_count = coverage.have - 1;
    let all_told =
        origin_has_original && coverage.all_known && have_all_reported(nodes, &receipts, paths);

    let sum = |field: fn(&Receipt) -> u64| all_receipts().map(|receipt| field(receipt)).sum();
    let Cost { copies, repairs, payloads: with_text, bytes } = Cost::new(
        sum(|receipt| receipt.copies_sent.into()),
        sum(|receipt| receipt.texts_sent.into()),
        sum(|receipt| receipt.repairs_sent.into()),
        sum(|receipt| receipt.bytes_sent),
    );
    let hop_latencies = hop_latencies_us(&receipts);

    // Whether the message travelled only over links that are still in use.
    let still_linked =
        origin_has_original && paths.iter().all(|path| overlay.is_last_step_in_use(path));
    // Whether the reference values of a lossless flood on the current overlay can apply.
    let is_plain_flood =
        still_linked && all_told && repairs == 0 && !all_receipts().any(|receipt| receipt.repaired);
    let flood_cost_from = |index| flood_copies(&overlay.adjacent, index, relays) as f64;
    let matches_theory = is_plain_flood && !has_wasted_link(overlay, &receipts);
    let flood_cost = overlay.place(origin).filter(|_| matches_theory).map(flood_cost_from);
    let copies_min = all_told.then_some(delivery_count as f64);

    // The holders' distances from the origin, or none at all if any holder is now unreachable.
    let distances = nodes.iter().filter(|node| node.receipt.is_some()).map(|node| node.distance);
    let mut distances: Vec<u32> = distances.collect::<Option<_>>().unwrap_or_default();
    distances.sort_unstable();
    let farthest = distances.last().filter(|_| still_linked).map(|hops| f64::from(*hops));
    let deepest = all_receipts().map(|receipt| receipt.hops_max).max().unwrap_or(0);

    Figures {
        coverage,
        all_told,
        time_to_us: match coverage.all_known {
            true => {
                times(&timed_spread, if is_plain_flood { &distances } else { &[] }, &hop_latencies)
            }
            false => Times { p50: None, p90: None, p99: None, p100: None },
        },
        hop_latency_us: nearest_rank(&hop_latencies, 0.5).copied().map(Figure::of),
        last_delivery_hop: Figure::of(timed_spread.last_delivery_hop().into()).floor(farthest),
        deepest_path: Figure::of(deepest.into()),
        copies: Figure::of(copies as f64).floor(copies_min).theory(flood_cost),
        repairs,
        with_text,
        relative_message_redundancy: spread
            .relative_message_redundancy(with_text)
            .filter(|_| all_told)
            .map(|value| Figure::of(value).floor(Some(0.0))),
        bytes: Figure::of(bytes as f64)
            .floor(copies_min.map(|copies_min| copies_min * copy_bytes_min as f64)),
        links: component_links(overlay, origin),
        coverage_over_time: curve(&spread),
    }
}

/// Collects the deliveries in two ways, because an inferred delivery may have no time.
///
/// - The first result has all deliveries. Those without a time get the latest known time.
/// - The second has only the deliveries with a time, and counts nodes whose delivery is unknown as
///   not reached. Its times to each coverage level are therefore upper bounds, whether or not those
///   nodes received the message.
fn spreads(nodes: &[TraceNode], coverage: Coverage) -> (Spread, Spread) {
    let arrivals = nodes.iter().filter_map(TraceNode::arrival).filter(|(_, hops)| *hops > 0);
    let duration = |us: f64| Duration::from_nanos((us * 1e3).round() as u64);

    let mut timed = Vec::new();
    let mut untimed = Vec::new();
    for (after_us, hops) in arrivals {
        match after_us {
            Some(us) => timed.push(Delivery { after: duration(us), hops }),
            None => untimed.push(hops),
        }
    }

    let after = timed.iter().map(|delivery| delivery.after).max().unwrap_or_default();
    let last = untimed.into_iter().map(|hops| Delivery { after, hops });
    let all = timed.iter().copied().chain(last).collect();
    let nodes_with_unknown = coverage.nodes + coverage.unknown;
    (Spread::new(1, coverage.nodes, all), Spread::new(1, nodes_with_unknown, timed))
}

/// Counts the nodes that received a message from `origin`.
fn coverage(nodes: &[TraceNode], origin: NodeId, overlay: &Overlay) -> Coverage {
    let count = |is: fn(&&TraceNode) -> bool| nodes.iter().filter(is).count() as u64;
    let unknown = count(|node| node.has == Has::Unknown);
    let missed = count(|node| node.has == Has::No && node.state.lives());
    let is_known = |node| overlay.place(node).is_some();
    // A link to a node that was not queried shows that the network has further nodes.
    let all_known = overlay.links.iter().all(|link| is_known(link.u) && is_known(link.v));
    // The origin had the message even if it is not in the local record.
    let is_origin_remote = nodes.iter().all(|node| node.node != origin);
    let have = count(|node| node.has == Has::Yes) + u64::from(is_origin_remote);
    let nodes = have + missed;
    let value = (unknown == 0 && all_known).then(|| metrics::coverage(have, nodes));
    Coverage { have, nodes, unknown, all_known, value }
}

/// Whether every node that may have sent copies reported how many.
fn have_all_reported(
    nodes: &[TraceNode],
    receipts: &BTreeMap<NodeId, &Receipt>,
    paths: &[&Path],
) -> bool {
    // These nodes may have received and relayed the message, but cannot report it.
    let unreported = |lacks| matches!(lacks, Lacks::Paused | Lacks::Silent | Lacks::Evicted);
    let possible_holders = nodes.iter().filter(|node| node.has != Has::No);
    if possible_holders.filter_map(|node| node.lacks).any(unreported) {
        return false;
    }

    // A restarted node reports only what it sent since the restart.
    let ended_process = |away: &Away| away.state != NodeState::Paused && away.span.from_us > 0.0;
    if nodes.iter().any(|node| node.state.lives() && node.away.iter().any(ended_process)) {
        return false;
    }

    // A node that has exited matters only if it relayed the message, and it is then on some
    // receiver's path. A `None` in a path is a node omitted by truncation, which could be any of
    // the exited nodes.
    let any_exited = nodes.iter().any(|node| !node.state.lives());
    let has_reported = |node: &Option<NodeId>| match node {
        Some(node) => receipts.contains_key(node),
        None => !any_exited,
    };
    paths.iter().flat_map(|path| path.iter()).all(has_reported)
}

/// Whether a holder has a link that is cut or leads to a node without the message. The theoretical
/// cost does not include copies sent on such a link before the failure was detected.
fn has_wasted_link(overlay: &Overlay, receipts: &BTreeMap<NodeId, &Receipt>) -> bool {
    overlay.links.iter().any(|link| {
        let ends = [link.u, link.v].map(|end| receipts.contains_key(&end));
        ends.contains(&true) && (ends.contains(&false) || link.state == LinkState::Cut)
    })
}

impl Trace {
    /// The known hop latencies of first copies, in microseconds and ascending order. Repaired
    /// copies are excluded because they waited for a timer.
    #[must_use]
    pub fn hop_times_us(&self) -> Vec<f64> {
        let receipts =
            self.nodes.iter().filter_map(|node| Some((node.node, node.receipt.as_ref()?)));
        hop_latencies_us(&receipts.filter(|(_, receipt)| !receipt.repaired).collect())
    }
}

/// The known hop latencies of first copies, in ascending order.
fn hop_latencies_us(receipts: &BTreeMap<NodeId, &Receipt>) -> Vec<f64> {
    let hop = |receipt: &&Receipt| {
        let from = receipts.get(&receipt.from?)?;
        // A sender without a lower hop count is reporting a later copy, such as one received after
        // a restart, so its arrival time does not apply.
        (from.hops < receipt.hops).then(|| (receipt.after_us - from.after_us).max(0.0))
    };
    let mut hops: Vec<f64> = receipts.values().filter_map(hop).collect();
    hops.sort_by(f64::total_cmp);
    hops
}

/// Computes the time to each coverage level, with its lower bound and estimate.
///
/// `distances` are the sorted distances of the nodes reached, or empty if time does not depend on
/// distance. `hop_latencies` are sorted and in microseconds.
fn times(spread: &Spread, distances: &[u32], hop_latencies: &[f64]) -> Times {
    let time_to = |fraction: f64| {
        let value = micros(spread.time_to(fraction)?);
        let index = (rank(spread.nodes, fraction) as usize).saturating_sub(1);
        let distance = distances.get(index).copied().map(f64::from);
        let time_at_latency =
            |hop: Option<f64>| distance.zip(hop).map(|(distance, hop)| distance * hop);

        // The shortest latency gives a lower bound only if the latency of every hop is known: there
        // must be one for each node reached, except the origin.
        let shortest =
            hop_latencies.first().filter(|_| hop_latencies.len() + 1 == distances.len()).copied();
        // Rounding must not push the bound above the measured value.
        let floor = time_at_latency(shortest).map(|floor| floor.min(value));
        Some(Figure {
            estimate: time_at_latency(nearest_rank(hop_latencies, 0.5).copied()),
            ..Figure::of(value).floor(floor)
        })
    };

    Times { p50: time_to(0.5), p90: time_to(0.9), p99: time_to(0.99), p100: time_to(1.0) }
}

/// The number of links in use in the origin's connected component.
fn component_links(overlay: &Overlay, origin: NodeId) -> u64 {
    let distances = overlay.distances(&[origin]);
    let reached =
        overlay.adjacent.iter().zip(&distances).filter(|(_, distance)| distance.is_some());
    reached.map(|(links, _)| links.len() as u64).sum::<u64>() / 2
}

fn curve(spread: &Spread) -> Vec<Point> {
    let point = |(after, coverage)| Point { after_us: micros(after), coverage };
    spread.coverage_over_time(CURVE_POINTS_MAX).into_iter().map(point).collect()
}

/// Serialises whole numbers as integers.
fn serialise_number<S: Serializer>(value: &f64, to: S) -> Result<S::Ok, S::Error> {
    // Below 10¹⁵, an `f64` represents every integer exactly.
    if value.fract() == 0.0 && value.abs() < 1e15 {
        to.serialize_i64(*value as i64)
    } else {
        to.serialize_f64(*value)
    }
}

fn serialise_optional_number<S: Serializer>(value: &Option<f64>, to: S) -> Result<S::Ok, S::Error> {
    match value {
        Some(value) => serialise_number(value, to),
        None => to.serialize_none(),
    }
}

#[cfg(test)]
mod tests {
    use gossip_protocol::{Holding, Wall};

    use super::super::testing::{SENT, held, keep, ring, said as reply, state};
    use super::super::{Faults, Past, Period, Said as NodeReply, Trace};
    use super::*;

    fn metrics_of(replies: Vec<NodeReply>) -> Figures {
        metrics_with(replies, &Faults::default())
    }

    fn metrics_with(replies: Vec<NodeReply>, faults: &Faults) -> Figures {
        Trace::of("default", "1.1".parse().unwrap(), replies, faults).unwrap().figures
    }

    /// A history in which a node was in `state` for a period, given in microseconds after sending.
    fn outage(node: u32, state: NodeState, from_us: i64, until_us: Option<i64>) -> Faults {
        let at = |us: i64| Wall(SENT.checked_add_signed(us * 1_000).unwrap());
        let period = Period { from: at(from_us), until: until_us.map(at) };
        let past = Past { away: vec![(period, NodeId(node), state)], ..Past::default() };
        Faults { past, ..Faults::default() }
    }

    /// Node 5 restarted after the message was sent, so its two earlier copies of the ring's 16 are
    /// no longer counted.
    #[test]
    fn restart_makes_counts_partial() {
        let restarted = outage(5, NodeState::Down, 3_000_000, Some(4_000_000));
        let mut nodes = ring(8, 1);
        nodes[4] = held(5, &[1, 2, 3, 4, 5], 0, &[4, 6]);
        let metrics = metrics_with(nodes, &restarted);
        assert_eq!((metrics.all_told, metrics.copies), (false, Figure::of(14.0)));
        assert_eq!(metrics.relative_message_redundancy, None);
        // A node that went down before the message was sent reports all its copies after
        // restarting.
        let before = outage(5, NodeState::Down, -3_000_000, Some(10));
        assert!(metrics_with(ring(8, 1), &before).all_told);
    }

    #[test]
    fn unreached_node_keeps_counts_complete() {
        let mut nodes = ring(8, 1);
        nodes[4] = state(reply(5, None, &[]), NodeState::Paused);
        let metrics = metrics_with(nodes, &outage(5, NodeState::Paused, -9, None));
        assert_eq!((metrics.coverage.have, metrics.coverage.nodes), (7, 8));
        assert!(metrics.all_told && metrics.relative_message_redundancy.is_some());
    }

    #[test]
    fn no_theory_across_partition() {
        // Two copies were sent into the partition before it was detected.
        let mut nodes = ring(8, 1);
        for node in &mut nodes[4..] {
            node.holding = Some(Holding::Unknown);
        }
        for (index, copies) in [(0, 2), (1, 2), (2, 2), (3, 1)] {
            let Some(Holding::Held(info, _)) = &mut nodes[index].holding else { unreachable!() };
            (info.copies_sent, info.texts_sent) = (copies, copies);
        }
        let cut = vec![vec![vec![(1, 4)], vec![(5, 8)]]];
        let metrics = metrics_with(nodes, &Faults { partitions: cut, ..Faults::default() });
        assert!(metrics.all_told);
        assert_eq!((metrics.copies.value, metrics.copies.theory), (7.0, None));
    }

    #[test]
    fn ring_matches_known_values() {
        for relays in [1u8, 2, 3] {
            let metrics = metrics_of(ring(32, relays));
            assert!(metrics.all_told);
            let expected = 64.0 * f64::from(relays);
            let copies = metrics.copies;
            assert_eq!((copies.value, copies.floor), (expected, Some(31.0)));
            assert_eq!((copies.theory, copies.to_theory), (Some(expected), Some(1.0)));
            let rmr = metrics.relative_message_redundancy.unwrap();
            assert_eq!((rmr.value, rmr.floor), (expected / 31.0 - 1.0, Some(0.0)));
            let last = metrics.last_delivery_hop;
            assert_eq!((last.value, last.floor, last.to_floor), (16.0, Some(16.0), Some(1.0)));
            // Each copy in the fixture has 40 bytes, and the smallest possible copy has 25.
            assert_eq!(
                (metrics.bytes.value, metrics.bytes.floor),
                (expected * 40.0, Some(31.0 * 25.0))
            );
            assert_eq!(metrics.links, 32);
            assert_eq!(metrics.hop_latency_us.unwrap().value, 100.0);
            let times = metrics.time_to_us;
            // Hops take 100 µs, and arrival adds 0.5 µs.
            // 16 of 32 nodes: the origin, seven on either side, and one more.
            let half = times.p50.unwrap();
            assert_eq!((half.value, half.floor, half.theory), (800.5, Some(800.0), None));
            assert_eq!(half.estimate, Some(800.0));
            assert_eq!(times.p100.unwrap().value, 1_600.5);
            assert_eq!(metrics.coverage.value, Some(1.0));
            assert_eq!(metrics.coverage_over_time.last().unwrap().coverage, 1.0);
        }
    }

    #[test]
    fn partial_counts_have_no_bounds() {
        let mut nodes = ring(8, 1);
        nodes[1] = state(reply(2, None, &[]), NodeState::Down);
        let metrics = metrics_of(nodes);
        assert!(!metrics.all_told);
        assert_eq!(metrics.copies, Figure::of(14.0));
        assert_eq!(metrics.relative_message_redundancy, None);
        assert_eq!(
            (metrics.coverage.have, metrics.coverage.nodes),
            (8, 8),
            "node 2 is on node 3's path"
        );
    }

    #[test]
    fn failed_origin_counts_once() {
        let mut nodes = ring(8, 1);
        nodes[0] = state(reply(1, None, &[]), NodeState::Down);
        let gone = metrics_of(nodes);
        assert_eq!((gone.coverage.have, gone.coverage.nodes), (8, 8));
        assert_eq!(gone.last_delivery_hop.floor, None);

        // The origin restarted and got its own message back from a neighbour.
        let mut nodes = ring(8, 1);
        nodes[0] = held(1, &[1, 2, 1], 0, &[2, 8]);
        let after_restart = metrics_of(nodes);
        assert_eq!(
            (after_restart.coverage.have, after_restart.coverage.nodes),
            (8, 8),
            "a restarted node counts once"
        );
        assert!(!after_restart.all_told);
    }

    #[test]
    fn unresponsive_origin_counts_once() {
        let unreported = [
            state(reply(1, None, &[]), NodeState::Paused),
            state(reply(1, None, &[]), NodeState::Silent),
            reply(1, Some(Holding::Gone), &[2, 8]),
        ];
        for origin in unreported {
            let mut nodes = ring(8, 1);
            nodes[0] = origin;
            let metrics = metrics_of(nodes);
            assert_eq!((metrics.coverage.have, metrics.coverage.nodes), (8, 8));
            assert!(!metrics.all_told);
        }
        // The origin restarted and has not yet got its own message back.
        let mut nodes = ring(8, 1);
        nodes[0] = reply(1, Some(Holding::Unknown), &[2, 8]);
        let after_restart = metrics_of(nodes);
        assert_eq!((after_restart.coverage.have, after_restart.coverage.nodes), (8, 8));
    }

    #[test]
    fn unreported_leaf_may_have_sent_copies() {
        // Node 5 got the message from node 4 and sent it to node 6, which had it already.
        let unreported = [
            state(reply(5, None, &[]), NodeState::Paused),
            state(reply(5, None, &[]), NodeState::Silent),
            reply(5, Some(Holding::Gone), &[4, 6]),
        ];
        for leaf in unreported {
            let mut nodes = ring(8, 1);
            nodes[4] = leaf;
            let metrics = metrics_of(nodes);
            assert_eq!((metrics.all_told, metrics.copies), (false, Figure::of(14.0)));
        }
        for ended in [NodeState::Down, NodeState::Removed] {
            let mut nodes = ring(8, 1);
            nodes[4] = state(reply(5, None, &[]), ended);
            assert!(metrics_of(nodes.clone()).all_told, "node 5 is on no path");
            keep(&mut nodes[5], &[Some(1), Some(2), Some(3), Some(4), Some(5), Some(6)]);
            assert_eq!(metrics_of(nodes).copies, Figure::of(14.0));
            let mut nodes = ring(8, 1);
            nodes[4] = state(reply(5, None, &[]), ended);
            keep(&mut nodes[5], &[Some(1), None, None, None, None, Some(6)]);
            assert!(!metrics_of(nodes).all_told, "node 5 may be in the truncated part");
        }
        let mut nodes = ring(8, 1);
        keep(&mut nodes[5], &[Some(1), None, None, None, None, Some(6)]);
        assert!(metrics_of(nodes).all_told, "all nodes in the truncated part reported");
    }

    #[test]
    fn unqueried_nodes_are_unknown() {
        let mut nodes = ring(8, 1);
        nodes[4] = state(reply(5, None, &[]), NodeState::Paused);
        let Figures { coverage, time_to_us: times, .. } = metrics_of(nodes);
        let Coverage { have, nodes, unknown, all_known, value } = coverage;
        assert_eq!((have, nodes, unknown, all_known, value), (7, 7, 1, true, None));
        assert_eq!(times.p100, None, "node 5 may have been the last to get it");
        assert_eq!(times.p50.unwrap().value, 200.5);
        // A neighbour of node 1 that runs on another machine.
        let mut nodes = ring(8, 1);
        nodes[0].peers.extend(reply(1, None, &[99]).peers);
        let metrics = metrics_of(nodes);
        let Coverage { have, nodes, unknown, all_known, value } = metrics.coverage;
        assert_eq!((have, nodes, unknown, all_known, value), (8, 8, 0, false, None));
        assert_eq!((metrics.all_told, metrics.copies), (false, Figure::of(16.0)));
        assert_eq!(metrics.time_to_us.p50, None, "the number of nodes is unknown");
    }

    #[test]
    fn no_lower_bound_after_overlay_change() {
        // The link that the message took from node 1 to node 5 is gone.
        let mut nodes = ring(8, 1);
        nodes[4] = held(5, &[1, 5], 2, &[4, 6]);
        nodes[3] = held(4, &[1, 5, 4], 2, &[3, 5]);
        nodes[5] = held(6, &[1, 5, 6], 2, &[5, 7]);
        let last = metrics_of(nodes).last_delivery_hop;
        assert_eq!((last.value, last.floor, last.to_floor), (2.0, None, None));
    }

    #[test]
    fn unreached_coverage_has_no_time() {
        let mut nodes = ring(4, 1);
        nodes[2] = reply(3, Some(Holding::Unknown), &[2, 4]);
        let metrics = metrics_of(nodes);
        assert_eq!(metrics.coverage.value, Some(0.75));
        assert_eq!(metrics.time_to_us.p50.unwrap().value, 100.5);
        assert_eq!(metrics.time_to_us.p90, None);
    }

    #[test]
    fn single_node_metrics() {
        let metrics = metrics_of(vec![held(1, &[1], 0, &[])]);
        assert_eq!(metrics.relative_message_redundancy, None);
        assert_eq!(metrics.hop_latency_us, None);
        assert_eq!(metrics.time_to_us.p100.unwrap().value, 0.0);
        assert_eq!(metrics.coverage.value, Some(1.0));
    }

    #[test]
    fn serialises_whole_numbers_as_integers() {
        let json = serde_json::to_value(Figure::of(64.0).floor(Some(31.0))).unwrap();
        assert_eq!((json["value"].as_u64(), json["floor"].as_u64()), (Some(64), Some(31)));
        assert!(json["theory"].is_null());
    }
}

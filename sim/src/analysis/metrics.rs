//! Broadcast metrics, computed from a list of deliveries.
//!
//! Coverage, last delivery hop and relative message redundancy follow Plumtree (Leitão, Pereira,
//! Rodrigues 2007). The origin always counts as a node that has the message.

use std::time::Duration;

use gossip_protocol::{Counters, MessageId};

use super::statistics::{nearest_rank, rank};

/// The coverage levels at which the timing of each message is recorded.
pub const STEPS: [f64; 22] = [
    0.01, 0.05, 0.1, 0.15, 0.2, 0.25, 0.3, 0.35, 0.4, 0.45, 0.5, 0.55, 0.6, 0.65, 0.7, 0.75, 0.8,
    0.85, 0.9, 0.95, 0.99, 1.0,
];

/// The maximum number of points in the coverage curve of one message.
pub(crate) const CURVE_POINTS_MAX: u32 = 101;

/// The arrival of the first copy of a message at a node other than its origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// The time since the message was sent.
    pub after: Duration,
    /// The number of links that the copy crossed.
    pub hops: u32,
}

/// The deliveries of one or more messages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Spread {
    /// The number of origins that have their message: 1 per message, unless the origin restarted.
    pub origins: u64,
    /// The number of nodes that received the message or are still alive, including the origin.
    /// Summed over messages. If a simulation ends with no node alive, all nodes count.
    pub nodes: u64,
    /// Sorted by time.
    deliveries: Vec<Delivery>,
}

impl Spread {
    /// Collects deliveries, which may be in any order.
    #[must_use]
    pub fn new(origins: u64, nodes: u64, mut deliveries: Vec<Delivery>) -> Self {
        deliveries.sort_unstable_by_key(|delivery| (delivery.after, delivery.hops));
        Self { origins, nodes, deliveries }
    }

    /// The number of nodes that have the message, including the origin.
    #[must_use]
    pub fn reached(&self) -> u64 {
        self.reached_with(self.deliveries.len())
    }

    /// The fraction of nodes that have the message, including the origin. With several messages,
    /// the mean.
    #[must_use]
    pub fn coverage(&self) -> f64 {
        coverage(self.reached(), self.nodes)
    }

    /// The coverage at `time` after the message was sent.
    #[must_use]
    pub(crate) fn coverage_after(&self, time: Duration) -> f64 {
        let delivered = self.deliveries.partition_point(|delivery| delivery.after <= time);
        coverage(self.reached_with(delivered), self.nodes)
    }

    /// The coverage at time zero and after each change. More than `points_max` points are
    /// downsampled evenly in time, keeping the last.
    #[must_use]
    pub fn coverage_over_time(&self, points_max: u32) -> Vec<(Duration, f64)> {
        let changes = self.deliveries.iter().map(|delivery| delivery.after);
        let mut times: Vec<Duration> = std::iter::once(Duration::ZERO).chain(changes).collect();
        times.dedup();
        if times.len() > points_max as usize {
            let last = times[times.len() - 1];
            let steps = points_max.saturating_sub(1).max(1);
            let latest = |by: Duration| times[times.partition_point(|time| *time <= by) - 1];
            times = (0..=steps).map(|step| latest(last * step / steps)).collect();
            times.dedup();
        }
        times.into_iter().map(|time| (time, self.coverage_after(time))).collect()
    }

    /// The depth of the infection tree: the largest hop count of any delivery.
    #[must_use]
    pub fn last_delivery_hop(&self) -> u32 {
        self.deliveries.iter().map(|delivery| delivery.hops).max().unwrap_or(0)
    }

    /// The mean hop count of all deliveries, or `None` if there are none.
    #[must_use]
    pub(crate) fn mean_delivery_hop(&self) -> Option<f64> {
        let hops: u64 = self.deliveries.iter().map(|delivery| u64::from(delivery.hops)).sum();
        (!self.deliveries.is_empty()).then(|| ratio(hops, self.deliveries.len() as u64))
    }

    /// Relative message redundancy, `m / (n − 1) − 1`, for `m` payload copies sent (including lost
    /// ones) and `n` nodes reached. A spanning tree scores 0. `None` if there are no deliveries.
    #[must_use]
    pub fn relative_message_redundancy(&self, copies: u64) -> Option<f64> {
        let delivered = self.deliveries.len() as u64;
        (delivered > 0).then(|| ratio(copies, delivered) - 1.0)
    }

    /// The nearest-rank quantile of delivery latency (0.5 is the median), or `None` if there are no
    /// deliveries.
    #[must_use]
    pub fn latency(&self, share: f64) -> Option<Duration> {
        nearest_rank(&self.deliveries, share).map(|delivery| delivery.after)
    }

    /// The time until coverage reached `share` (1.0 is all nodes), or `None` if it never did.
    #[must_use]
    pub fn time_to(&self, share: f64) -> Option<Duration> {
        let wanted = rank(self.nodes, share);
        // The origins have the message from the start; each delivery adds one more node.
        let Some(index) = wanted.checked_sub(self.origins + 1) else {
            return Some(Duration::ZERO);
        };
        self.deliveries.get(usize::try_from(index).ok()?).map(|delivery| delivery.after)
    }

    /// The number of nodes reached after this many deliveries, including origins.
    fn reached_with(&self, deliveries: usize) -> u64 {
        self.origins + deliveries as u64
    }
}

/// The metrics of one message, without its individual deliveries.
#[derive(Clone, Debug, PartialEq)]
pub struct Message {
    /// The message ID.
    pub id: MessageId,
    /// When it was sent, relative to the start of the run.
    pub sent_after: Duration,
    /// The number of nodes that received it, including the origin.
    pub reached: u64,
    /// The number of nodes that should have received it: see [`Spread::nodes`].
    pub nodes: u64,
    /// The largest hop count of any delivery.
    pub last_delivery_hop: u32,
    /// The time to each coverage level in [`STEPS`]; `None` for a level that was not reached.
    pub reached_after: [Option<Duration>; STEPS.len()],
}

impl Message {
    /// The placeholder for `reached` or `nodes` if stored results do not include that count.
    #[doc(hidden)]
    pub const UNKNOWN_COUNT: u64 = u64::MAX;

    /// Whether `reached` and `nodes` are both known.
    #[doc(hidden)]
    #[must_use]
    pub fn has_counts(&self) -> bool {
        self.reached != Self::UNKNOWN_COUNT && self.nodes != Self::UNKNOWN_COUNT
    }

    /// Summarises the deliveries of one message.
    #[must_use]
    pub fn of(id: MessageId, sent_after: Duration, spread: &Spread) -> Self {
        Self {
            id,
            sent_after,
            reached: spread.reached(),
            nodes: spread.nodes,
            last_delivery_hop: spread.last_delivery_hop(),
            reached_after: STEPS.map(|fraction| spread.time_to(fraction)),
        }
    }
}

/// The copies sent to spread one or more messages. Control traffic is not included.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
#[doc(hidden)]
pub struct Cost {
    /// All copies, including repairs.
    pub copies: u64,
    /// The copies sent by repair.
    pub repairs: u64,
    /// The copies that carried the payload, including repairs.
    pub payloads: u64,
    /// The size of all copies as frames, without datagram overhead.
    pub bytes: u64,
}

impl Cost {
    /// Reads the cost from the counters of a node, or from their sum over a network.
    ///
    /// Each repair counts as a payload, although that of a large message only announces it. The
    /// counters of an experiment's outcome are corrected for this; those of a node are not.
    #[must_use]
    pub fn of(counters: &Counters) -> Self {
        let bytes = counters.rumor_bytes_sent + counters.repair_bytes_sent;
        Self::new(counters.rumors_sent, counters.rumor_payloads_sent, counters.repairs_sent, bytes)
    }

    /// Corrects `counters` for [`Cost::of`], given how many of the repairs sent their payload. The
    /// others are deducted from the strategy's payloads, or else become copies without a payload.
    /// Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn correct(mut counters: Counters, repair_payloads: u64) -> Counters {
        let payloads = counters.rumor_payloads_sent + repair_payloads;
        let repairs = counters.repairs_sent.min(payloads);

        counters.rumors_sent += counters.repairs_sent - repairs;
        counters.rumor_payloads_sent = payloads - repairs;
        counters.repairs_sent = repairs;
        counters
    }

    /// Combines the copies that the strategy sent (`rumors`, of which `rumor_payloads` carried the
    /// payload) with the repairs, which count as one payload each.
    pub(super) fn new(rumors: u64, rumor_payloads: u64, repairs: u64, bytes: u64) -> Self {
        // `rumors` omits a payload that a peer fetched after an announcement, but such a payload is
        // a copy too. There are therefore at least as many copies as payloads.
        let rumors = rumors.max(rumor_payloads);
        Self { copies: rumors + repairs, repairs, payloads: rumor_payloads + repairs, bytes }
    }
}

/// The fraction of `nodes` that a message reached; 0 if there are no nodes.
pub(super) fn coverage(reached: u64, nodes: u64) -> f64 {
    ratio(reached, nodes)
}

/// A duration in microseconds, the unit of all reported times.
pub(super) fn micros(duration: Duration) -> f64 {
    duration.as_nanos() as f64 / 1e3
}

fn ratio(a: u64, b: u64) -> f64 {
    if b == 0 { 0.0 } else { a as f64 / b as f64 }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOP: Duration = Duration::from_millis(1);

    /// One message in a network of `nodes` nodes, with one delivery for each hop count in `hops`.
    fn spread(nodes: u64, hops: impl IntoIterator<Item = u32>) -> Spread {
        let delivery = |hops| Delivery { after: HOP * hops, hops };
        Spread::new(1, nodes, hops.into_iter().map(delivery).collect())
    }

    #[test]
    fn announced_repairs_are_copies_but_no_payloads() {
        let cost = |repairs_sent, repair_payloads| {
            let counters = Counters {
                rumors_sent: 9,
                rumor_payloads_sent: 4,
                repairs_sent,
                ..Counters::default()
            };
            let cost = Cost::of(&Cost::correct(counters, repair_payloads));
            (cost.copies, cost.repairs, cost.payloads)
        };

        assert_eq!(cost(3, 3), (12, 3, 7));
        assert_eq!(cost(3, 1), (12, 3, 5));
        assert_eq!(cost(6, 1), (15, 5, 5));
    }

    #[test]
    fn spanning_tree_has_no_redundancy() {
        // A binary tree of 15 nodes: each but the root gets exactly one copy.
        let tree = spread(15, [1; 2].into_iter().chain([2; 4]).chain([3; 8]));
        assert_eq!(tree.relative_message_redundancy(14), Some(0.0));
        assert_eq!(tree.last_delivery_hop(), 3);
        assert_eq!(tree.mean_delivery_hop(), Some(34.0 / 14.0));
        assert_eq!(tree.coverage(), 1.0);
        assert_eq!(tree.coverage_after(Duration::ZERO), 1.0 / 15.0);
        assert_eq!(tree.coverage_after(HOP * 2), 7.0 / 15.0);
        assert_eq!(tree.latency(0.5), Some(HOP * 3));
        assert_eq!(tree.latency(0.1), Some(HOP));
        assert_eq!(tree.latency(1.0), Some(HOP * 3));
        // 8 of 15 nodes: the root counts, so it is the seventh delivery.
        assert_eq!(tree.time_to(0.5), Some(HOP * 3));
        assert_eq!(tree.time_to(7.0 / 15.0), Some(HOP * 2));
        assert_eq!(tree.time_to(0.0), Some(Duration::ZERO));
        assert_eq!(tree.time_to(1.0), Some(HOP * 3));
    }

    #[test]
    fn flooded_ring_metrics() {
        // 32 nodes, 32 links, `relays` copies each way. The two directions meet opposite the
        // origin.
        let hops = || (1..16).chain(1..=16);
        let ring = spread(32, hops());
        assert_eq!(ring.last_delivery_hop(), 16);
        for relays in 1..=16 {
            let expected = 64.0 * relays as f64 / 31.0 - 1.0;
            assert_eq!(ring.relative_message_redundancy(64 * relays), Some(expected));
        }
        let over_time = ring.coverage_over_time(17);
        assert_eq!(over_time.len(), 17);
        assert_eq!(over_time[1], (HOP, 3.0 / 32.0));
        assert_eq!(over_time[16], (HOP * 16, 1.0));
        assert_eq!(ring.coverage_over_time(1_000), over_time, "one point for each change");
        let few = ring.coverage_over_time(5);
        assert_eq!(few, [0, 4, 8, 12, 16].map(|index| over_time[index]));
    }

    #[test]
    fn star_has_no_redundancy() {
        // If the origin is the centre, each leaf gets one copy and sends none back. If it is a
        // leaf, it sends one copy to the centre and gets none back.
        let centre = spread(9, [1; 8]);
        assert_eq!(centre.relative_message_redundancy(8), Some(0.0));
        assert_eq!(centre.last_delivery_hop(), 1);
        let leaf = spread(9, [1].into_iter().chain([2; 7]));
        assert_eq!(leaf.relative_message_redundancy(8), Some(0.0));
        assert_eq!(leaf.last_delivery_hop(), 2);
    }

    #[test]
    fn single_node_metrics() {
        let alone = spread(1, []);
        assert_eq!(alone.coverage(), 1.0);
        assert_eq!(alone.relative_message_redundancy(0), None);
        assert_eq!((alone.last_delivery_hop(), alone.latency(0.5)), (0, None));
        assert_eq!(alone.coverage_over_time(3), [(Duration::ZERO, 1.0)]);
    }

    #[test]
    fn coverage_counts_missed_nodes() {
        let half = spread(10, [1, 1, 2, 2]);
        assert_eq!(half.coverage(), 0.5);
        assert_eq!((half.time_to(0.5), half.time_to(0.6)), (Some(HOP * 2), None));
        assert_eq!(half.relative_message_redundancy(9), Some(9.0 / 4.0 - 1.0));
    }
}

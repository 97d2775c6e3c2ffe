//! What the literature measures of a broadcast, from a list of deliveries.
//!
//! Coverage, last delivery hop and relative message redundancy are those of Plumtree (Leitão,
//! Pereira, Rodrigues 2007), with the origin counted as everywhere in this project: it has the
//! message, so it belongs to the nodes that do. Plain arithmetic; nothing is printed here.

use std::time::Duration;

pub mod convergence;

/// The first copy of a message at one node other than its origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// The time since the message was sent.
    pub after: Duration,
    /// The links its first copy crossed.
    pub hops: u32,
}

/// How one message, or several, spread.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Spread {
    /// The origins that have their message: 1 for each, unless that node was started anew.
    pub origins: u64,
    /// The nodes alive throughout, the origin included. Of several messages, the sum.
    pub nodes: u64,
    /// The deliveries, by time.
    deliveries: Vec<Delivery>,
}

impl Spread {
    /// How messages spread among these nodes.
    #[must_use]
    pub fn new(origins: u64, nodes: u64, mut deliveries: Vec<Delivery>) -> Self {
        deliveries.sort_unstable_by_key(|delivery| (delivery.after, delivery.hops));
        Self { origins, nodes, deliveries }
    }

    /// How many nodes have the message, the origin included.
    #[must_use]
    pub fn reached(&self) -> u64 {
        self.have(self.deliveries.len())
    }

    /// The share of nodes that have the message, origins included: 1.0 is everyone. The mean,
    /// where there are several messages.
    #[must_use]
    pub fn coverage(&self) -> f64 {
        ratio(self.reached(), self.nodes)
    }

    /// The share of nodes that had the message so long after it was sent.
    #[must_use]
    pub fn coverage_after(&self, time: Duration) -> f64 {
        let by_then = self.deliveries.partition_point(|delivery| delivery.after <= time);
        ratio(self.have(by_then), self.nodes)
    }

    /// The share of nodes that had it at the sending and after each change. Where it changed at more
    /// than `points_max` times, they are thinned out evenly in time; the last one stays.
    #[must_use]
    pub fn coverage_over_time(&self, points_max: u32) -> Vec<(Duration, f64)> {
        let changes = self.deliveries.iter().map(|delivery| delivery.after);
        let mut times: Vec<Duration> = std::iter::once(Duration::ZERO).chain(changes).collect();
        times.dedup();
        if times.len() > points_max as usize {
            let (last, steps) = (times[times.len() - 1], points_max.saturating_sub(1).max(1));
            let latest = |by: Duration| times[times.partition_point(|time| *time <= by) - 1];
            times = (0..=steps).map(|step| latest(last * step / steps)).collect();
            times.dedup();
        }
        times.into_iter().map(|time| (time, self.coverage_after(time))).collect()
    }

    /// The depth of the infection tree: the most hops that any delivery took.
    #[must_use]
    pub fn last_delivery_hop(&self) -> u32 {
        self.deliveries.iter().map(|delivery| delivery.hops).max().unwrap_or(0)
    }

    /// The mean of the hops that deliveries took; `None` without deliveries.
    #[must_use]
    pub fn mean_delivery_hop(&self) -> Option<f64> {
        let hops: u64 = self.deliveries.iter().map(|delivery| u64::from(delivery.hops)).sum();
        (!self.deliveries.is_empty()).then(|| ratio(hops, self.deliveries.len() as u64))
    }

    /// Relative message redundancy, `m / (n − 1) − 1` for `m` copies with the text sent, whether they arrived or
    /// not: a perfect tree scores 0. `None` where nobody but the origin has the message.
    #[must_use]
    pub fn relative_message_redundancy(&self, copies: u64) -> Option<f64> {
        let delivered = self.deliveries.len() as u64;
        (delivered > 0).then(|| ratio(copies, delivered) - 1.0)
    }

    /// The time within which this share of all deliveries happened (0.5: the median); `None`
    /// without deliveries.
    #[must_use]
    pub fn latency(&self, share: f64) -> Option<Duration> {
        let last = self.deliveries.len().checked_sub(1)?;
        let rank = self.deliveries.len() as f64 * share.clamp(0.0, 1.0);
        // The nearest rank: the least delivery that has the share at or before it.
        let at = (rank.ceil() as usize).saturating_sub(1).min(last);
        Some(self.deliveries[at].after)
    }

    /// The time until this share of all nodes had the message, origins included (1.0: everyone);
    /// `None` if they never did.
    #[must_use]
    pub fn time_to(&self, share: f64) -> Option<Duration> {
        let wanted = (self.nodes as f64 * share.clamp(0.0, 1.0)).ceil() as u64;
        let Some(after) = wanted.checked_sub(self.origins + 1) else {
            return Some(Duration::ZERO);
        };
        self.deliveries.get(usize::try_from(after).ok()?).map(|delivery| delivery.after)
    }

    /// How many nodes have the messages after this many deliveries: origins count too.
    fn have(&self, deliveries: usize) -> u64 {
        self.origins + deliveries as u64
    }
}

/// A figure measured in several runs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Estimate {
    /// In how many runs there was one.
    pub runs: usize,
    /// Their mean.
    pub mean: f64,
    /// How far the true mean may lie from it: half of the 95 % confidence interval (Student's t). `None` for a single
    /// run, which tells nothing of that.
    pub margin: Option<f64>,
    /// The standard error of the mean; 0 for a single run.
    pub error: f64,
}

/// The 0.975 quantiles of Student's t distribution, from one degree of freedom on.
const STUDENT: [f64; 30] = [
    12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262, 2.228, 2.201, 2.179, 2.160,
    2.145, 2.131, 2.120, 2.110, 2.101, 2.093, 2.086, 2.080, 2.074, 2.069, 2.064, 2.060, 2.056,
    2.052, 2.048, 2.045, 2.042,
];

impl Estimate {
    /// The estimate from these values, one of each run; `None` where there are none.
    #[must_use]
    pub fn of(values: &[f64]) -> Option<Self> {
        let free = values.len().checked_sub(1)?;
        let runs = values.len() as f64;
        let mean = values.iter().sum::<f64>() / runs;
        let squares: f64 = values.iter().map(|value| (value - mean).powi(2)).sum();
        // Beyond the table it nears the normal distribution's 1.96, by about 2.4 / n.
        let quantile = |free: usize| *STUDENT.get(free - 1).unwrap_or(&(1.96 + 2.4 / free as f64));
        let error = (squares / free.max(1) as f64 / runs).sqrt();
        let margin = (free > 0).then(|| quantile(free) * error);
        Some(Self { runs: values.len(), mean, margin, error })
    }
}

/// How many standard errors a mean of so many runs may lie off where `errors` of them are as probable for very many runs. Few runs
/// tell little of how much they vary: that is Student's t distribution, by the expansion of Cornish and Fisher.
#[must_use]
pub fn student_errors(errors: f64, runs: usize) -> f64 {
    let (z, free) = (errors, runs.saturating_sub(1).max(1) as f64);
    let first = (z.powi(3) + z) / 4.0;
    let second = (5.0 * z.powi(5) + 16.0 * z.powi(3) + 3.0 * z) / 96.0;
    let third = (3.0 * z.powi(7) + 19.0 * z.powi(5) + 17.0 * z.powi(3) - 15.0 * z) / 384.0;
    z + first / free + second / free.powi(2) + third / free.powi(3)
}

fn ratio(a: u64, b: u64) -> f64 {
    if b == 0 { 0.0 } else { a as f64 / b as f64 }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOP: Duration = Duration::from_millis(1);

    fn spread(nodes: u64, hops: impl IntoIterator<Item = u32>) -> Spread {
        let delivery = |hops| Delivery { after: HOP * hops, hops };
        Spread::new(1, nodes, hops.into_iter().map(delivery).collect())
    }

    #[test]
    fn a_perfect_tree_has_no_redundancy() {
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
    fn a_flooded_ring_carries_each_message_over_each_link_each_way() {
        // 32 nodes, 32 links, R copies each way; both ways round meet opposite the origin.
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
        assert_eq!(few, [0, 4, 8, 12, 16].map(|at| over_time[at]));
    }

    #[test]
    fn a_star_sends_what_its_centre_sends() {
        // From the centre: a copy to each leaf, and none back. From a leaf: one more to the
        // centre, and none back to that leaf.
        let centre = spread(9, [1; 8]);
        assert_eq!(centre.relative_message_redundancy(8), Some(0.0));
        assert_eq!(centre.last_delivery_hop(), 1);
        let leaf = spread(9, [1].into_iter().chain([2; 7]));
        assert_eq!(leaf.relative_message_redundancy(8), Some(0.0));
        assert_eq!(leaf.last_delivery_hop(), 2);
    }

    #[test]
    fn one_node_alone_has_its_message_and_no_redundancy() {
        let alone = spread(1, []);
        assert_eq!(alone.coverage(), 1.0);
        assert_eq!(alone.relative_message_redundancy(0), None);
        assert_eq!((alone.last_delivery_hop(), alone.latency(0.5)), (0, None));
        assert_eq!(alone.coverage_over_time(3), [(Duration::ZERO, 1.0)]);
    }

    #[test]
    fn coverage_counts_nodes_that_were_missed() {
        let half = spread(10, [1, 1, 2, 2]);
        assert_eq!(half.coverage(), 0.5);
        assert_eq!((half.time_to(0.5), half.time_to(0.6)), (Some(HOP * 2), None));
        assert_eq!(half.relative_message_redundancy(9), Some(9.0 / 4.0 - 1.0));
    }

    #[test]
    fn few_runs_may_lie_farther_off() {
        // The quantiles of Student's t for a probability of 0.27 % on both sides.
        for (runs, expected) in [(10, 4.09), (30, 3.28), (500, 3.02)] {
            assert!((student_errors(3.0, runs) - expected).abs() < 0.01, "{runs}");
        }
        assert!((student_errors(1.96, 30) - 2.045).abs() < 0.01);
    }

    #[test]
    fn an_estimate_says_how_sure_it_is() {
        assert_eq!(Estimate::of(&[]), None);
        assert_eq!(
            Estimate::of(&[7.0]),
            Some(Estimate { runs: 1, mean: 7.0, margin: None, error: 0.0 })
        );
        // s = 1, so the margin is t / √n.
        let three = Estimate::of(&[4.0, 5.0, 6.0]).unwrap();
        assert_eq!((three.runs, three.mean), (3, 5.0));
        assert!((three.margin.unwrap() - 4.303 / 3f64.sqrt()).abs() < 1e-9);
        assert_eq!(Estimate::of(&[2.0; 40]).unwrap().margin, Some(0.0));
        // Of 121 values, half 0 and half 2 but for the middle one: s² = 1, and t = 1.980.
        let many: Vec<f64> =
            (0..121).map(|at| f64::from((at > 60) as u8 + (at >= 60) as u8)).collect();
        assert!((Estimate::of(&many).unwrap().margin.unwrap() - 1.980 / 11.0).abs() < 1e-4);
    }
}

//! How the estimates of nodes come together in an aggregation, beside the published laws.
//!
//! A node holds a value and a weight, and its estimate is value / weight. How far it is off is measured by what it holds, not
//! by its estimate, since the laws are about that: with the right estimate, value − estimate · weight is 0.

/// The share of the variance that push-pull leaves after a round, 1/(2√e), where many nodes choose partners among all (Jelasity,
/// Montresor, Babaoglu 2005). With 32 nodes it is 6 % less, and the fewer there are, the less.
pub const PUSH_PULL: f64 = 0.303_265_329_856_316_7;

/// The same for push-sum among so many nodes (Kempe, Dobra, Gehrke 2003).
#[must_use]
pub fn push_sum(nodes: usize) -> f64 {
    0.5 - 0.5 / nodes.max(1) as f64
}

/// The value and the weight that a node holds.
pub type Held = (f64, f64);

/// All estimates at one time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Estimates {
    /// The least; `None` where no node has one yet.
    pub lowest: Option<f64>,
    /// The largest; `None` while some node has none.
    pub highest: Option<f64>,
    /// The sum of squares by which nodes are off.
    pub variance: f64,
}

impl Estimates {
    /// The estimates of nodes that hold this, where `exact` is right.
    #[must_use]
    pub fn of(held: &[Held], exact: f64) -> Self {
        let estimates = || held.iter().filter(|(_, weight)| *weight != 0.0).map(|(v, w)| v / w);
        let all_have_one = estimates().count() == held.len();
        Self {
            lowest: estimates().reduce(f64::min),
            highest: estimates().reduce(f64::max).filter(|_| all_have_one),
            variance: held.iter().map(|(value, weight)| (value - exact * weight).powi(2)).sum(),
        }
    }

    /// Whether all nodes have an estimate, and these lie so close together.
    #[must_use]
    pub fn agree(&self, within: f64) -> bool {
        let (Some(lowest), Some(highest)) = (self.lowest, self.highest) else { return false };
        highest - lowest <= within
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_without_weight_have_no_estimate() {
        // A count of three: all weight is at the starter.
        let start = Estimates::of(&[(1.0, 1.0), (1.0, 0.0), (1.0, 0.0)], 3.0);
        assert_eq!(start, Estimates { lowest: Some(1.0), highest: None, variance: 6.0 });
        assert!(!start.agree(100.0));
        let end = Estimates::of(&[(1.0, 1.0 / 3.0); 3], 3.0);
        assert_eq!((end.variance, end.agree(0.0)), (0.0, true));
        assert_eq!(Estimates::of(&[], 1.0).lowest, None);
    }

    #[test]
    fn estimates_agree_as_far_as_they_lie_together() {
        let estimates = Estimates::of(&[(4.0, 2.0), (3.0, 1.0)], 2.5);
        assert_eq!((estimates.lowest, estimates.highest), (Some(2.0), Some(3.0)));
        assert_eq!((estimates.agree(1.0), estimates.agree(0.9)), (true, false));
        assert_eq!(estimates.variance, 1.25);
    }

    #[test]
    fn a_decimal_digit_takes_push_sum_some_seven_rounds() {
        // Errors are the root of the variance.
        let rounds = 2.0 / -push_sum(1_000_000).log10();
        assert!((rounds - 6.64).abs() < 0.01, "{rounds}");
        assert!((PUSH_PULL - 0.5 * (-0.5f64).exp()).abs() < 1e-15);
    }
}

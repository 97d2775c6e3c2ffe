//! Convergence of the nodes' estimates during aggregation.
//!
//! A node holds a value and a weight, and its estimate is value / weight. The node's error is
//! `value − exact · weight` rather than `estimate − exact`, because the convergence rates in
//! [`theory`](super::theory) use that definition.

/// The value and the weight that a node holds. A node with weight 0 has no estimate yet.
pub type Held = (f64, f64);

/// A snapshot of all nodes' estimates.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Estimates {
    /// The lowest estimate; `None` if no node has one yet.
    pub lowest: Option<f64>,
    /// The highest estimate; `None` until every node has one.
    pub highest: Option<f64>,
    /// The sum of the nodes' squared errors.
    pub variance: f64,
}

impl Estimates {
    /// Summarises the nodes' state, given the `exact` result.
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

    /// Whether every node has an estimate and they differ by at most `within`.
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
        // Counting three nodes: initially, the initiator has all the weight.
        let start = Estimates::of(&[(1.0, 1.0), (1.0, 0.0), (1.0, 0.0)], 3.0);
        assert_eq!(start, Estimates { lowest: Some(1.0), highest: None, variance: 6.0 });
        assert!(!start.agree(100.0));
        let end = Estimates::of(&[(1.0, 1.0 / 3.0); 3], 3.0);
        assert_eq!((end.variance, end.agree(0.0)), (0.0, true));
        assert_eq!(Estimates::of(&[], 1.0).lowest, None);
    }

    #[test]
    fn estimates_agree_within_tolerance() {
        let estimates = Estimates::of(&[(4.0, 2.0), (3.0, 1.0)], 2.5);
        assert_eq!((estimates.lowest, estimates.highest), (Some(2.0), Some(3.0)));
        assert_eq!((estimates.agree(1.0), estimates.agree(0.9)), (true, false));
        assert_eq!(estimates.variance, 1.25);
    }
}

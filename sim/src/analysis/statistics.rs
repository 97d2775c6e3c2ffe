//! Quantiles, means and confidence intervals.

use std::ops::RangeInclusive;

use statrs::distribution::{ContinuousCDF, Normal, StudentsT};

/// How [`quantile`] chooses a value that falls between two samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[doc(hidden)]
pub enum Method {
    /// The smallest sample with at least the given fraction of all samples at or below it. The
    /// result is always an observed value.
    NearestRank,
    /// Linear interpolation between the two closest samples.
    Linear,
}

/// Returns the quantile of `values` at `fraction` (0.5 is the median), or `None` if there are no
/// values. The values may be in any order. `fraction` is clamped to the range 0 to 1.
#[doc(hidden)]
#[must_use]
pub fn quantile(values: &[f64], fraction: f64, method: Method) -> Option<f64> {
    let last = values.len().checked_sub(1)?;
    let mut sorted = values.to_vec();
    sorted.sort_unstable_by(f64::total_cmp);
    Some(match method {
        Method::NearestRank => *nearest_rank(&sorted, fraction)?,
        Method::Linear => {
            let position = fraction.clamp(0.0, 1.0) * last as f64;
            let low = sorted[position.floor() as usize];
            let high = sorted[position.ceil() as usize];
            low + (high - low) * position.fract()
        }
    })
}

/// [`Method::NearestRank`] for samples of any type that are already in ascending order.
pub(super) fn nearest_rank<T>(sorted: &[T], fraction: f64) -> Option<&T> {
    sorted.get((rank(sorted.len() as u64, fraction) as usize).saturating_sub(1))
}

/// The smallest number of items that makes up at least `fraction` of `count`.
pub(super) fn rank(count: u64, fraction: f64) -> u64 {
    (count as f64 * fraction.clamp(0.0, 1.0)).ceil() as u64
}

/// The mean of a metric over several runs, with its uncertainty.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Estimate {
    /// The number of runs that produced a value.
    pub runs: usize,
    /// The sample mean.
    pub mean: f64,
    /// Half the width of the 95 % confidence interval (Student's t). `None` for a single run.
    pub margin: Option<f64>,
    /// The standard error of the mean; 0 for a single run.
    pub error: f64,
}

impl Estimate {
    /// Estimates the mean from one value per run. Returns `None` if there are no values.
    #[must_use]
    pub fn of(values: &[f64]) -> Option<Self> {
        let degrees_of_freedom = values.len().checked_sub(1)?;
        let runs = values.len() as f64;
        let mean = values.iter().sum::<f64>() / runs;
        let squares: f64 = values.iter().map(|value| (value - mean).powi(2)).sum();
        let error = (squares / degrees_of_freedom.max(1) as f64 / runs).sqrt();
        // A two-sided 95 % interval leaves 2.5 % in each tail.
        let margin =
            (degrees_of_freedom > 0).then(|| critical_t(0.025, degrees_of_freedom) * error);
        Some(Self { runs: values.len(), mean, margin, error })
    }

    /// Returns the 95 % confidence interval, clamped to `possible`. `None` for a single run.
    #[must_use]
    pub fn interval(&self, possible: RangeInclusive<f64>) -> Option<Interval> {
        let clamp = |value: f64| value.clamp(*possible.start(), *possible.end());
        let margin = self.margin?;
        Some(Interval { low: clamp(self.mean - margin), high: clamp(self.mean + margin) })
    }
}

/// A 95 % confidence interval.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct Interval {
    /// The lower end.
    pub low: f64,
    /// The upper end.
    pub high: f64,
}

/// The number of successes in some trials.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Proportion {
    /// The number of trials that succeeded.
    pub successes: u64,
    /// The number of trials, at least 1.
    pub trials: u64,
}

impl Proportion {
    /// Counts the outcomes of trials. Returns `None` if there are none.
    #[must_use]
    pub fn of(outcomes: impl IntoIterator<Item = bool>) -> Option<Self> {
        let count = |(successes, trials), outcome| (successes + u64::from(outcome), trials + 1);
        let (successes, trials) = outcomes.into_iter().fold((0, 0), count);
        (trials > 0).then_some(Self { successes, trials })
    }

    /// Returns the fraction of trials that succeeded.
    #[must_use]
    pub fn fraction(&self) -> f64 {
        self.successes as f64 / self.trials as f64
    }

    /// Returns the Wilson score interval, which assumes independent trials.
    #[must_use]
    pub fn interval(&self) -> Interval {
        // A two-sided 95 % interval leaves 2.5 % in each tail.
        let z = Normal::standard().inverse_cdf(0.975);
        let trials = self.trials as f64;
        let low = |successes: f64| {
            let spread = z * (successes * (trials - successes) / trials + z * z / 4.0).sqrt();
            // The clamp makes the bound exactly 0 if there are no successes, despite rounding.
            ((successes + z * z / 2.0 - spread) / (trials + z * z)).clamp(0.0, successes / trials)
        };
        let successes = self.successes as f64;
        // By symmetry, the upper bound follows from the lower bound for the failures.
        Interval { low: low(successes), high: 1.0 - low(trials - successes) }
    }
}

/// Converts a tolerance of `errors` standard errors under the normal distribution to the equally
/// probable tolerance under Student's t distribution for a mean of `runs` runs.
///
/// A small sample gives a poor estimate of the variance, so the tolerance widens: 3 standard errors
/// become 4.09 for 10 runs and 19.2 for 3 runs. Fewer than 2 runs are treated as 2.
#[doc(hidden)]
#[must_use]
pub fn student_errors(errors: f64, runs: usize) -> f64 {
    if !errors.is_finite() {
        return errors;
    }
    let tail = Normal::standard().sf(errors.abs());
    critical_t(tail, runs.saturating_sub(1).max(1)).copysign(errors)
}

/// The value that Student's t exceeds with probability `tail`, which must be from 0 to 0.5.
fn critical_t(tail: f64, degrees_of_freedom: usize) -> f64 {
    let t = StudentsT::new(0.0, 1.0, degrees_of_freedom as f64)
        .expect("at least one degree of freedom");
    if tail == 0.0 {
        return f64::INFINITY;
    }

    // Bisects, because `inverse_cdf` stops at an absolute tolerance that is too coarse for the far
    // tails, and experiment files may ask for any number of standard errors.
    let mut low = 0.0;
    let mut high = 1.0;
    while t.sf(high) > tail {
        low = high;
        high *= 2.0;
    }

    for _ in 0..f64::MANTISSA_DIGITS {
        let middle = (low + high) / 2.0;
        (low, high) = if t.sf(middle) > tail { (middle, high) } else { (low, middle) };
    }
    low
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantile_methods_differ_between_samples() {
        let values = [40.0, 10.0, 30.0, 20.0];
        for (fraction, nearest, linear) in
            [(0.0, 10.0, 10.0), (0.5, 20.0, 25.0), (0.75, 30.0, 32.5), (2.0, 40.0, 40.0)]
        {
            assert_eq!(quantile(&values, fraction, Method::NearestRank), Some(nearest));
            assert_eq!(quantile(&values, fraction, Method::Linear), Some(linear));
        }
        assert_eq!(quantile(&[], 0.5, Method::Linear), None);
    }

    #[test]
    fn student_errors_match_t_distribution() {
        // Three standard errors correspond to a two-sided tail probability of 0.27 %.
        for (runs, expected) in
            [(2, 235.80), (3, 19.21), (10, 4.09), (30, 3.28), (500, 3.02), (100_000, 3.0)]
        {
            let errors = student_errors(3.0, runs);
            assert!((errors - expected).abs() < 0.01, "{runs} runs: {errors}");
        }
        assert!((student_errors(1.96, 30) - 2.045).abs() < 0.001);
    }

    #[test]
    fn student_errors_accept_any_tolerance() {
        assert_eq!(student_errors(0.0, 5), 0.0);
        assert!(student_errors(f64::NAN, 5).is_nan());
        for runs in [0, 3, 10, 500] {
            for errors in [0.1, 1.0, 5.0, 10.0, 30.0, 100.0] {
                let widened = student_errors(errors, runs);
                assert!(widened >= errors, "{errors} for {runs} runs: {widened}");
            }
        }
    }

    #[test]
    fn proportion_has_wilson_interval() {
        assert_eq!(Proportion::of([]), None);
        let interval = |successes, trials| Proportion { successes, trials }.interval();
        for (successes, trials, low, high) in [
            (5, 5, 0.5655, 1.0),
            (4, 5, 0.3755, 0.9638),
            (0, 20, 0.0, 0.1611),
            (81, 263, 0.2553, 0.3662),
        ] {
            let found = interval(successes, trials);
            assert!(
                (found.low - low).abs() < 1e-4 && (found.high - high).abs() < 1e-4,
                "{found:?}"
            );
        }
        assert_eq!((interval(0, 7).low, interval(7, 7).high), (0.0, 1.0));
    }

    #[test]
    fn interval_is_clamped() {
        let interval = |values: &[f64]| Estimate::of(values).unwrap().interval(0.0..=1.0);
        assert_eq!(interval(&[0.1, 0.9]), Some(Interval { low: 0.0, high: 1.0 }));
        assert_eq!(interval(&[0.5]), None);
    }

    #[test]
    fn estimate_has_t_interval() {
        assert_eq!(Estimate::of(&[]), None);
        assert_eq!(
            Estimate::of(&[7.0]),
            Some(Estimate { runs: 1, mean: 7.0, margin: None, error: 0.0 })
        );
        // s = 1, so the margin is t / √n.
        let three = Estimate::of(&[4.0, 5.0, 6.0]).unwrap();
        assert_eq!((three.runs, three.mean), (3, 5.0));
        assert!((three.margin.unwrap() - 4.302_652_73 / 3f64.sqrt()).abs() < 1e-7);
        assert_eq!(Estimate::of(&[2.0; 40]).unwrap().margin, Some(0.0));
        // 60 zeros, a one and 60 twos: s² = 1, and t = 1.980.
        let many: Vec<f64> = [vec![0.0; 60], vec![1.0], vec![2.0; 60]].concat();
        assert!((Estimate::of(&many).unwrap().margin.unwrap() - 1.980 / 11.0).abs() < 1e-4);
    }
}

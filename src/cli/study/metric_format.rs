//! The values of figures, as people read them.

use gossip_sim::analysis::measurement::Unit;
use gossip_sim::analysis::metrics::Estimate;

use crate::cli::render::time_text::span_of_us;

/// A value in its unit: `97.08 %`, `6.9 ms`, `3.004`.
pub(crate) fn value(unit: Unit, value: f64) -> String {
    match unit {
        // Two decimals, as intervals are small, or two digits; 100 % only for all, and 0 % only for none.
        Unit::Share if value == 0.0 || value == 1.0 => format!("{} %", value * 100.0),
        Unit::Share => format!("{:.*} %", share_decimals(value), (value * 100.0).min(99.99)),
        Unit::Time => span_of_us(value),
        Unit::Number(decimals) => format!("{value:.*}", usize::from(decimals)),
    }
}

/// The decimals of a percentage, so that a small one has two digits left.
fn share_decimals(share: f64) -> usize {
    match share.abs() {
        share if share > 0.0 && share < 0.01 => (-(share * 100.0).log10().floor()) as usize + 1,
        _ => 2,
    }
}

/// How sure a mean is: `± 0.29 %`; `-` where there was one run.
pub(crate) fn margin(unit: Unit, estimate: &Estimate) -> String {
    match (unit, estimate.margin) {
        (_, None) => "-".into(),
        (Unit::Share, Some(margin)) => {
            format!("± {:.*} %", share_decimals(estimate.mean), margin * 100.0)
        }
        (_, Some(margin)) => format!("± {}", value(unit, margin)),
    }
}

/// How an axis writes the values of this unit: no longer than they need to be.
pub(crate) fn axis(unit: Unit) -> fn(f64) -> String {
    match unit {
        Unit::Share => |share| format!("{:.0} %", share * 100.0),
        Unit::Time => |us| span_of_us(us).replace(".0 ", " "),
        Unit::Number(_) => plain,
    }
}

/// A number with no more decimals than it needs.
pub(crate) fn plain(value: f64) -> String {
    ((value * 100.0).round() / 100.0).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_and_nothing_are_said_only_where_they_are_true() {
        let share = |share| value(Unit::Share, share);
        let shares = [0.0, 4e-6, 0.00058, 0.97082, 0.999999, 1.0];
        assert_eq!(
            shares.map(share),
            ["0 %", "0.00040 %", "0.058 %", "97.08 %", "99.99 %", "100 %"]
        );
        assert_eq!(value(Unit::Number(3), 2.00349), "2.003");
        let even = Estimate { runs: 2, mean: 1.0, margin: Some(0.0), error: 0.0 };
        assert_eq!(margin(Unit::Share, &even), "± 0.00 %");
        assert_eq!(margin(Unit::Time, &Estimate { margin: None, ..even }), "-");
    }
}

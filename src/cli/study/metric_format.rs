//! Formats metric values for display.

use gossip_sim::analysis::statistics::Estimate;
use gossip_sim::analysis::summary::Unit;

use crate::cli::render::time::span_of_us;

/// A value with its unit: `97.08 %`, `6.9 ms`, `3.004`.
pub(crate) fn value(unit: Unit, value: f64) -> String {
    match unit {
        // Only exact values show as 0 % or 100 %. Others get two decimals, because intervals are
        // small, or two significant digits.
        Unit::Share if value == 0.0 || value == 1.0 => format!("{} %", value * 100.0),
        Unit::Share => format!("{:.*} %", percent_decimals(value), (value * 100.0).min(99.99)),
        Unit::Time => span_of_us(value),
        Unit::Number(decimals) => format!("{value:.*}", usize::from(decimals)),
    }
}

/// The number of decimals that leaves a small percentage two significant digits.
fn percent_decimals(fraction: f64) -> usize {
    match fraction.abs() {
        fraction if fraction > 0.0 && fraction < 0.01 => {
            (-(fraction * 100.0).log10().floor()) as usize + 1
        }
        _ => 2,
    }
}

/// The half-width of a confidence interval, such as `± 0.29 %`, or `-` for a single run.
pub(crate) fn margin(unit: Unit, estimate: &Estimate) -> String {
    match (unit, estimate.margin) {
        (_, None) => "-".into(),
        (Unit::Share, Some(margin)) => {
            format!("± {:.*} %", percent_decimals(estimate.mean), margin * 100.0)
        }
        (_, Some(margin)) => format!("± {}", value(unit, margin)),
    }
}

/// A compact formatter for the labels of a chart's axis.
pub(crate) fn axis(unit: Unit) -> fn(f64) -> String {
    match unit {
        Unit::Share => |fraction| format!("{:.0} %", fraction * 100.0),
        Unit::Time => |us| span_of_us(us).replace(".0 ", " "),
        Unit::Number(_) => plain,
    }
}

/// A number with at most two decimals, and no trailing zeros.
pub(crate) fn plain(value: f64) -> String {
    ((value * 100.0).round() / 100.0).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_exact_values_show_as_0_or_100_percent() {
        let fraction = |fraction| value(Unit::Share, fraction);
        let fractions = [0.0, 4e-6, 0.00058, 0.97082, 0.999999, 1.0];
        assert_eq!(
            fractions.map(fraction),
            ["0 %", "0.00040 %", "0.058 %", "97.08 %", "99.99 %", "100 %"]
        );
        assert_eq!(value(Unit::Number(3), 2.00349), "2.003");
        let even = Estimate { runs: 2, mean: 1.0, margin: Some(0.0), error: 0.0 };
        assert_eq!(margin(Unit::Share, &even), "± 0.00 %");
        assert_eq!(margin(Unit::Time, &Estimate { margin: None, ..even }), "-");
    }
}

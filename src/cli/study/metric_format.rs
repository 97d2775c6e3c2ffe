//! Formats metric values for display.

use gossip_sim::analysis::run_metrics::{Summary, Unit};
use gossip_sim::analysis::statistics::Interval;

use crate::cli::render::time::span_of_us;
use crate::picture::results_page::Cell;

/// The most decimals of a percentage in an interval.
const DECIMALS_MAX: usize = 12;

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

/// The two lines of a table cell: the mean, and its interval. If some runs lack the metric, the
/// second line says how many have it instead.
pub(crate) fn cell(summary: &Summary) -> [String; 2] {
    let Summary { estimate, missing, .. } = summary;
    let aside = match missing {
        0 => interval(summary),
        _ => format!("{} of {} runs", estimate.runs, estimate.runs + missing),
    };
    [mean(summary), aside]
}

/// Like [`cell`], for a report, where an interval is marked as one.
pub(crate) fn labelled(summary: &Summary) -> Cell {
    let [text, aside] = cell(summary);
    let is_interval = summary.missing == 0 && !aside.is_empty();
    Cell { text, aside: if is_interval { format!("CI {aside}") } else { aside } }
}

/// A mean with its unit, or a proportion with its counts: `6.9 ms`, `80.00 % (4/5)`.
pub(crate) fn mean(summary: &Summary) -> String {
    let mean = value(summary.figure.unit, summary.estimate.mean);
    match summary.proportion {
        Some(counts) => format!("{mean} ({}/{})", counts.successes, counts.trials),
        None => mean,
    }
}

/// A confidence interval: `± 0.6`, or its ends for a fraction and if it was cut at zero. Empty for
/// a single run, and if all runs have the same value, which gives no estimate of the variance.
pub(crate) fn interval(summary: &Summary) -> String {
    let unit = summary.figure.unit;
    let mean = summary.estimate.mean;
    // Summing equal values leaves rounding errors.
    let has_width = |interval: &Interval| interval.high - interval.low > mean * 1e-9;
    match summary.interval.filter(has_width) {
        None => String::new(),
        Some(Interval { low, high, .. }) if unit == Unit::Share => percent_range(low, high),
        Some(Interval { low: 0.0, high, .. }) => format!("0–{}", value(unit, high)),
        Some(Interval { high, .. }) => format!("± {}", value(unit, high - mean)),
    }
}

/// Two fractions as percentages, precise enough for two digits of their distance: `57–100 %`.
fn percent_range(low: f64, high: f64) -> String {
    let decimals = (-(high - low).log10().floor() - 1.0).max(0.0) as usize;
    let end = |fraction: f64| {
        if fraction == 0.0 || fraction == 1.0 {
            return (fraction * 100.0).to_string();
        }
        // Only exact values show as 0 or 100.
        let texts = (decimals..=DECIMALS_MAX).map(|n| format!("{:.n$}", fraction * 100.0));
        let mut inexact = texts.filter(|text| text.parse().is_ok_and(|it: f64| it % 100.0 != 0.0));
        inexact.next().unwrap_or_else(|| (fraction * 100.0).to_string())
    };
    format!("{}–{} %", end(low), end(high))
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
    }

    #[test]
    fn a_range_of_percentages_resolves_its_width() {
        for (low, high, expected) in [
            (0.5655, 1.0, "57–100 %"),
            (0.9679, 0.9737, "96.79–97.37 %"),
            (0.0, 0.1611, "0–16 %"),
            (0.002, 0.998, "0.2–99.8 %"),
        ] {
            assert_eq!(percent_range(low, high), expected);
        }
    }
}

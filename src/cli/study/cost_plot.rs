//! The plots of cost against latency: one labelled point per case.

use gossip_sim::analysis::run_metrics::{Summary, metric};

use super::metric_format;
use crate::cli::render::listing;
use crate::experiment::Comparison;
use crate::picture::results_page::{Axis, Plot, Point, Series, Style, Value};

const COSTS: [&str; 2] = ["datagrams_per_message", "bytes_per_message"];
/// The measures of latency, best first. Without repair, many cases never reach 95 %.
const LATENCIES: [&str; 2] = ["time_to_95_us", "time_to_50_us"];
/// The most points that can be labelled legibly.
const CASES_MAX: usize = 16;
/// Latencies that differ by more than this factor get a logarithmic axis.
const LINEAR_RATIO_MAX: f64 = 20.0;

/// One plot per measure of cost, if at least two cases can be compared.
pub(super) fn plots(comparison: &Comparison, colours: &[usize]) -> Vec<Plot> {
    let cases = 0..comparison.cases.len();
    if cases.len() > CASES_MAX {
        return Vec::new();
    }
    let lacking = |name: &&str| {
        cases.clone().filter(|case| comparison.summary_of_all(*case, name).is_none()).count()
    };
    let latency = LATENCIES.into_iter().min_by_key(lacking).unwrap_or(LATENCIES[0]);
    COSTS.into_iter().filter_map(|cost| plot(comparison, colours, cost, latency)).collect()
}

fn plot(comparison: &Comparison, colours: &[usize], cost: &str, latency: &str) -> Option<Plot> {
    let cost = metric(cost)?;
    let latency = metric(latency)?;

    let mut series = Vec::new();
    let mut omitted = Vec::new();
    for (index, case) in comparison.cases.iter().enumerate() {
        let name = case.labels.join(", ");
        match [latency, cost].map(|figure| comparison.summary_of_all(index, figure.name)) {
            [Some(x), Some(y)] => {
                let points = vec![Point::new(value(&x), value(&y))];
                series.push(Series {
                    name,
                    style: Style::Labelled,
                    colour: colours[index],
                    points,
                });
            }
            _ => omitted.push(format!("'{name}'")),
        }
    }

    let times = || series.iter().map(|it| it.points[0].x.mean);
    let fastest = times().reduce(f64::min)?;
    let slowest = times().reduce(f64::max)?;
    let is_log = fastest > 0.0 && slowest > fastest * LINEAR_RATIO_MAX;

    let mut note = "Lower left is cheaper and faster. Bars are 95 % confidence intervals. Idle \
                    traffic is not included."
        .to_owned();
    if !omitted.is_empty() {
        note += &format!(" Not shown, because some runs lack a value: {}.", listing(&omitted));
    }

    let x_name = format!("{}{}", latency.title, if is_log { " (logarithmic)" } else { "" });
    (series.len() > 1).then(|| Plot {
        title: format!("Cost against latency: {}", cost.title),
        note,
        x: Axis { name: x_name, write: metric_format::axis(latency.unit), is_log },
        y: Axis { name: cost.title.into(), write: metric_format::axis(cost.unit), is_log: false },
        series,
    })
}

/// A metric's mean and confidence interval, as a plot takes them.
pub(super) fn value(summary: &Summary) -> Value {
    let mean = summary.estimate.mean;
    summary.interval.map_or(mean.into(), |it| Value { mean, low: it.low, high: it.high })
}

//! The plot of coverage over time.

use std::time::Duration;

use gossip_sim::analysis::curve::{Scale, curve};
use gossip_sim::analysis::metrics::Message;
use gossip_sim::analysis::run_metrics::{RunMetrics, Unit};

use super::metric_format;
use crate::picture::results_page::{Axis, Plot, Point, Series, Style, Value};

const NOTE: &str = "Bands are 95 % confidence intervals over runs. Times are recorded at every 5 % \
    of coverage, so a step may be up to 5 points too low.";
const BOUND_NOTE: &str = "The upper bound counts the nodes that can be within k hops if each has d \
    links: 1 + d + d(d − 1) + … (the Moore bound).";
const THEORY_NOTE: &str = "Squares mark the final coverage that theory predicts.";

/// The runs of one curve.
#[derive(Debug)]
pub(crate) struct Group<'a> {
    pub(crate) name: String,
    pub(crate) colour: usize,
    pub(crate) runs: Vec<&'a RunMetrics>,
    /// The final coverage that a model predicts.
    pub(crate) theory: Option<f64>,
}

/// Plots each group's coverage. `bound` is the highest coverage possible from each time on, if
/// known.
pub(crate) fn plot(mut groups: Vec<Group>, bound: &[(Duration, f64)]) -> Plot {
    for group in &mut groups {
        group.runs.retain(|run| has_curve(run));
    }

    let runs: Vec<_> = groups.iter().map(|group| group.runs.clone()).collect();
    let scale = Scale::of(&runs);
    let start = scale.moments.first().copied().unwrap_or_default();
    let end = scale.moments.last().copied().unwrap_or_default();

    let mut series: Vec<_> = groups.iter().map(|group| measured_series(group, &scale)).collect();
    let mut notes = vec![NOTE];
    if groups.iter().any(|group| group.theory.is_some()) {
        series.extend(groups.iter().filter_map(|group| theory_series(group, end)));
        notes.push(THEORY_NOTE);
    }
    if !bound.is_empty() {
        series.push(bound_series(bound, start, end));
        notes.push(BOUND_NOTE);
    }

    let time = metric_format::axis(Unit::Time);
    let fraction = metric_format::axis(Unit::Share);
    let name = if scale.is_log { "time (logarithmic)" } else { "time" };
    Plot {
        title: "Coverage over time since sending".into(),
        note: notes.join(" "),
        x: Axis { name: name.into(), write: time, is_log: scale.is_log },
        y: Axis { name: "coverage".into(), write: fraction, is_log: false },
        series,
    }
}

fn has_curve(run: &RunMetrics) -> bool {
    !run.messages.is_empty() && run.messages.iter().all(Message::has_counts)
}

/// The mean coverage at each moment of the scale, with its confidence interval.
fn measured_series(group: &Group, scale: &Scale) -> Series {
    let mut points = Vec::new();
    for (time, estimate) in curve(&group.runs, &scale.moments) {
        let mean = estimate.mean;
        let coverage = match estimate.interval(0.0..=1.0) {
            Some(interval) => Value { mean, low: interval.low, high: interval.high },
            None => mean.into(),
        };
        points.push(Point::new(micros(time), coverage));
    }

    Series { name: group.name.clone(), style: Style::Steps, colour: group.colour, points }
}

/// The predicted final coverage, as one point at the end of the time axis.
fn theory_series(group: &Group, end: Duration) -> Option<Series> {
    let points = vec![Point::new(micros(end), group.theory?)];
    Some(Series { name: "theory".into(), style: Style::Theory, colour: group.colour, points })
}

/// The bound at both ends of the time axis, and at each of its steps between them.
fn bound_series(bound: &[(Duration, f64)], start: Duration, end: Duration) -> Series {
    let point_at = |time| {
        let steps_begun = bound.partition_point(|(from, _)| *from <= time);
        let (_, coverage) = bound[steps_begun.saturating_sub(1)];
        Point::new(micros(time), coverage)
    };
    let steps = bound.iter().map(|(from, _)| *from).filter(|from| (start..end).contains(from));

    let mut points = vec![point_at(start)];
    points.extend(steps.map(point_at));
    points.push(point_at(end));

    Series { name: "upper bound".into(), style: Style::Bound, colour: 0, points }
}

fn micros(time: Duration) -> f64 {
    time.as_nanos() as f64 / 1e3
}

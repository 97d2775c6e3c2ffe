//! The plot of coverage over time.

use std::time::Duration;

use gossip_sim::analysis::curve::{Scale, curve};
use gossip_sim::analysis::metrics::Message;
use gossip_sim::analysis::summary::{Measured, Unit};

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
    pub(crate) runs: Vec<&'a Measured>,
    /// The final coverage that a model predicts.
    pub(crate) theory: Option<f64>,
}

/// Plots each group's coverage. `bound` is the highest coverage possible from each time on, if
/// known.
pub(crate) fn plot(mut groups: Vec<Group>, bound: &[(Duration, f64)]) -> Plot {
    for Group { runs, .. } in &mut groups {
        runs.retain(|run| !run.messages.is_empty() && run.messages.iter().all(Message::has_counts));
    }
    let scale = Scale::of(&groups.iter().map(|group| group.runs.clone()).collect::<Vec<_>>());
    let micros = |time: Duration| time.as_nanos() as f64 / 1e3;
    let first = scale.moments.first().copied().unwrap_or_default();
    let last = scale.moments.last().copied().unwrap_or_default();
    let mut series = Vec::new();
    let mut notes = vec![NOTE];
    for Group { name, colour, runs, .. } in &groups {
        let points = curve(runs, &scale.moments).into_iter().map(|(time, estimate)| {
            let mean = estimate.mean;
            let interval = estimate.interval(0.0..=1.0);
            let value =
                interval.map_or(mean.into(), |it| Value { mean, low: it.low, high: it.high });
            Point::new(micros(time), value)
        });
        series.push(Series {
            name: name.clone(),
            style: Style::Steps,
            colour: *colour,
            points: points.collect(),
        });
    }
    for group in &groups {
        let points = group.theory.map(|coverage| vec![Point::new(micros(last), coverage)]);
        series.extend(points.map(|points| Series {
            name: "theory".into(),
            style: Style::Theory,
            colour: group.colour,
            points,
        }));
    }
    notes.extend(groups.iter().any(|group| group.theory.is_some()).then_some(THEORY_NOTE));
    if !bound.is_empty() {
        let at = |time| bound[bound.partition_point(|(from, _)| *from <= time).saturating_sub(1)].1;
        let changes = bound.iter().map(|(time, _)| *time).filter(|it| (first..last).contains(it));
        let times = [first].into_iter().chain(changes).chain([last]);
        let points = times.map(|time| Point::new(micros(time), at(time))).collect();
        series.push(Series { name: "upper bound".into(), style: Style::Bound, colour: 0, points });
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

//! The output of `simulate --seeds K`: the mean of each metric over all runs.

use gossip_sim::analysis::statistics::Estimate;
use gossip_sim::analysis::summary::{FIGURES, Figure, estimate, place};
use serde_json::Number;

use super::incidents;
use crate::api::{self, Mean};
use crate::cli::render::columns::table;
use crate::cli::render::count;
use crate::cli::study::metric_format;
use crate::cli::study::setup::Setup;
use crate::experiment::Run;

/// The metrics that are reported.
const SHOWN: [&str; 13] = [
    "coverage",
    "time_to_50_us",
    "time_to_90_us",
    "time_to_99_us",
    "time_to_100_us",
    "last_delivery_hop",
    "relative_message_redundancy",
    "copies",
    "repairs",
    "with_text",
    "bytes",
    "control_datagrams",
    "control_bytes",
];

fn shown() -> impl Iterator<Item = &'static Figure> {
    SHOWN.iter().filter_map(|name| Some(&FIGURES[place(name)?]))
}

fn estimated(runs: &[Run], figure: &Figure) -> Option<Estimate> {
    estimate(runs.iter().map(|run| &run.measured), figure.name)
}

/// A table of the means with their confidence intervals.
pub(super) fn text(setup: &Setup, runs: &[Run]) -> String {
    let row = |figure: &Figure| {
        let estimate = estimated(runs, figure)?;
        let value = metric_format::value(figure.unit, estimate.mean);
        let margin = metric_format::margin(figure.unit, &estimate);
        Some([figure.title.into(), value, margin, estimate.runs.to_string()])
    };
    let everywhere = runs.iter().filter(|run| run.shortfall.is_none()).count();
    format!(
        "{}\n{}\n{}\nevery node had every message in {everywhere} of {}\n",
        setup.headline(),
        incidents::text(&setup.experiment.incidents),
        table(["", ">mean", ">95 % interval", ">runs"], shown().filter_map(row).collect()),
        count(runs.len() as u64, "run"),
    )
}

/// Writes whole numbers as JSON integers, as other documents do.
fn number(value: f64) -> Option<Number> {
    if value.fract() == 0.0 { Some((value as u64).into()) } else { Number::from_f64(value) }
}

/// The setup, each metric over all runs, and each run.
pub(super) fn json(setup: &Setup, runs: &[Run]) -> api::Simulations {
    let run = |run: &Run| {
        let value =
            |figure: &Figure| (figure.name, run.measured.value(figure.name).and_then(number));
        api::Run { seed: run.planned.seed, values: shown().map(value).collect() }
    };
    api::Simulations {
        conditions: setup.json(),
        incidents: incidents::json(&setup.experiment.incidents),
        everywhere: runs.iter().filter(|run| run.shortfall.is_none()).count(),
        figures: shown()
            .map(|figure| (figure.name, estimated(runs, figure).map(Mean::of)))
            .collect(),
        runs: runs.iter().map(run).collect(),
    }
}

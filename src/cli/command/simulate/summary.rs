//! The output of `simulate --seeds K`: the mean of each metric over all runs.

use gossip_sim::analysis::run_metrics::{Figure, Summary, metrics};
use gossip_sim::simulator::experiment::Until;
use serde_json::Number;

use crate::api::{self, Mean};
use crate::cli::render::columns::table;
use crate::cli::render::count;
use crate::cli::study::comparison_columns::{DETECTION, MISSES};
use crate::cli::study::setup::Setup;
use crate::cli::study::{description, incidents, metric_format};
use crate::experiment::Run;

/// The metrics in the text, each with whether it is part of a preceding total. JSON has all.
const SHOWN: [(&str, bool); 21] = [
    ("coverage", false),
    ("atomic_share", false),
    ("repaired_share", false),
    ("time_to_50_us", false),
    ("time_to_90_us", false),
    ("time_to_99_us", false),
    ("time_to_100_us", false),
    ("rounds", false),
    ("last_delivery_hop", false),
    ("relative_message_redundancy", false),
    ("payloads_per_node", false),
    ("datagrams_per_message", false),
    ("payload_datagrams_per_message", true),
    ("signal_datagrams_per_message", true),
    ("repair_datagrams_per_message", true),
    ("bytes_per_message", false),
    ("payload_bytes_per_message", true),
    ("signal_bytes_per_message", true),
    ("repair_bytes_per_message", true),
    ("idle_datagrams_per_node_second", false),
    ("idle_bytes_per_node_second", false),
];

fn summary(runs: &[Run], name: &str) -> Option<Summary> {
    Summary::of(runs.iter().map(|run| &run.metrics), name)
}

/// A table of the means with their confidence intervals.
pub(super) fn text(setup: &Setup, runs: &[Run]) -> String {
    let row = |(name, is_part)| {
        let summary = summary(runs, name)?;
        let title =
            if name == "with_text" { "payloads until the end" } else { summary.figure.title };
        Some([
            format!("{}{title}", if is_part { "  " } else { "" }),
            metric_format::mean(&summary),
            metric_format::interval(&summary),
            summary.estimate.runs.to_string(),
        ])
    };

    let occurs = |name: &&str| summary(runs, name).is_some_and(|it| it.estimate.mean > 0.0);
    let misses = MISSES.columns.iter().map(|column| column.metric).filter(occurs);
    let [coverage, rest @ ..] = SHOWN;
    let shown = [coverage].into_iter().chain(misses.map(|name| (name, false))).chain(rest);
    let ends_early = setup.experiment.until == Until::Covered;
    let shown = shown.chain(ends_early.then_some(("with_text", false)));
    let detection = DETECTION.columns.iter().map(|column| (column.metric, false));
    let has_detection = detection.clone().any(|(name, _)| occurs(&name));
    let shown = shown.chain(detection.filter(|_| has_detection));

    let mean = |metric| summary(runs, metric).map(|it| it.estimate.mean);
    let remarks = [
        description::off_topology(mean("off_topology_share")),
        description::announced(mean("copies_announced")),
    ];
    let remark: String = remarks.into_iter().flatten().map(|line| line + "\n").collect();

    let everywhere = runs.iter().filter(|run| run.shortfall.is_none()).count();
    format!(
        "{}\n\n{}\n{remark}every node had every message in {everywhere} of {}\n",
        setup.text(),
        table(["", ">mean", ">95 % interval", ">runs"], shown.filter_map(row).collect()),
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
        let value = |figure: Figure| (figure.name, run.metrics.value(figure.name).and_then(number));
        api::Run { seed: run.planned.seed, values: metrics().map(value).collect() }
    };
    api::Simulations {
        conditions: setup.json(),
        incidents: incidents::json(&setup.experiment.incidents),
        everywhere: runs.iter().filter(|run| run.shortfall.is_none()).count(),
        figures: metrics()
            .map(|figure| (figure.name, summary(runs, figure.name).map(Mean::of)))
            .collect(),
        runs: runs.iter().map(run).collect(),
    }
}

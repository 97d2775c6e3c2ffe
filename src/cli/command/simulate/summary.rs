//! `simulate --seeds K`: the same experiment from several seeds, and the means of their figures.

use gossip_sim::analysis::measurement::{FIGURES, Figure, estimate, place};
use gossip_sim::analysis::metrics::Estimate;
use serde_json::Number;

use super::Args;
use super::incident_text;
use super::outcome_text::Setting;
use crate::api::{self, Mean};
use crate::cli::interrupt::Interrupt;
use crate::cli::render::columns::table;
use crate::cli::render::count;
use crate::cli::study::case::{Case, Planned, Run, World, interrupted, not_everywhere};
use crate::cli::study::figure_text;
use crate::cli::study::many_runs::on_all_cores;
use crate::cli::{Error, Global, output};

/// The figures that are shown.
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

/// Simulates from several seeds, beginning with this one, and shows what the runs say together.
pub(crate) fn run(
    global: &Global,
    args: &Args,
    case: Case,
    first: u64,
    interrupt: &Interrupt,
) -> Result<(), Error> {
    let planned = |number| Planned { number, case: 0, seed: first + number };
    let planned: Vec<Planned> = (0..u64::from(args.seeds)).map(planned).collect();
    let mut runs = Vec::new();
    let cases = [case];
    on_all_cores(&cases, &planned, interrupt, |run| {
        runs.push(run);
        Ok(())
    })?;
    runs.sort_by_key(|run| run.planned.number);
    let [Case { conditions, strategy, chosen, .. }] = &cases;
    let last = first + (u64::from(args.seeds) - 1);
    let setting = Setting {
        world: World::Simulated,
        chosen,
        seeds: conditions.seeds_text(&format!("seeds {first} to {last}")),
        experiment: conditions.experiment(*strategy, chosen, first)?,
    };
    output::answer(global, &json(&setting, &runs), &text(&setting, &runs))?;
    verdict(args, &setting, &runs)
}

fn estimated(runs: &[Run], figure: &Figure) -> Option<Estimate> {
    estimate(runs.iter().map(|run| &run.measured), figure.name)
}

/// For people.
fn text(setting: &Setting, runs: &[Run]) -> String {
    let row = |figure: &Figure| {
        let estimate = estimated(runs, figure)?;
        let value = figure_text::value(figure.unit, estimate.mean);
        let margin = figure_text::margin(figure.unit, &estimate);
        Some([figure.title.into(), value, margin, estimate.runs.to_string()])
    };
    let everywhere = runs.iter().filter(|run| run.lacking.is_none()).count();
    format!(
        "{}\n{}\n{}\nevery node had every message in {everywhere} of {}\n",
        setting.headline(),
        incident_text::text(&setting.experiment.incidents),
        table(["", ">mean", ">95 % interval", ">runs"], shown().filter_map(row).collect()),
        count(runs.len() as u64, "run"),
    )
}

/// Counts are whole numbers, as everywhere.
fn number(value: f64) -> Option<Number> {
    if value.fract() == 0.0 { Some((value as u64).into()) } else { Number::from_f64(value) }
}

/// For programs: the conditions, each figure over all runs, and each run.
fn json(setting: &Setting, runs: &[Run]) -> api::Simulations {
    let run = |run: &Run| {
        let value =
            |figure: &Figure| (figure.name, run.measured.value(figure.name).and_then(number));
        api::Run { seed: run.planned.seed, values: shown().map(value).collect() }
    };
    api::Simulations {
        conditions: setting.json(),
        incidents: incident_text::json(&setting.experiment.incidents),
        everywhere: runs.iter().filter(|run| run.lacking.is_none()).count(),
        figures: shown()
            .map(|figure| (figure.name, estimated(runs, figure).map(Mean::of)))
            .collect(),
        runs: runs.iter().map(run).collect(),
    }
}

/// Fails where runs are missing, or where a promise was made and some node lacks a message.
fn verdict(args: &Args, setting: &Setting, runs: &[Run]) -> Result<(), Error> {
    if runs.len() < args.seeds as usize {
        return Err(interrupted(&format!("{} of {} runs were done", runs.len(), args.seeds)));
    }
    let lacking = runs.iter().find_map(|run| Some((run.planned.seed, run.lacking.as_ref()?)));
    match lacking.filter(|_| setting.experiment.spreading.repair) {
        Some((seed, lacking)) => Err(not_everywhere(&format!("with seed {seed}, {lacking}"))),
        None => Ok(()),
    }
}

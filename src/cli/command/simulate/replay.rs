//! The output of `simulate --replay`: a real message beside its simulated runs.

use gossip_sim::analysis::run_metrics::Summary;

use crate::api;
use crate::cli::args::strategy_options;
use crate::cli::render::columns::table;
use crate::cli::render::{count, percent};
use crate::cli::study::coverage_plot::{self, Group};
use crate::cli::study::metric_format;
use crate::experiment::replay::Replay;
use crate::picture::results_page::{Block, Page};

/// The metrics that are compared.
const COMPARED: [&str; 6] =
    ["coverage", "time_to_50_us", "time_to_95_us", "time_to_100_us", "last_delivery_hop", "copies"];

fn headline(replay: &Replay, seed: u64) -> String {
    let runs = replay.simulated.len() as u64;
    format!(
        "message {}: {}, {}, {} of its copies lost; simulated {runs} times, seeds {seed} to {}",
        replay.id,
        count(replay.nodes as u64, "node"),
        count(replay.links as u64, "link"),
        percent(replay.loss),
        seed.wrapping_add(runs - 1)
    )
}

/// A metric over the simulated runs, if all of them have it.
fn simulated(replay: &Replay, name: &str) -> Option<Summary> {
    Summary::of(&replay.simulated, name).filter(|summary| summary.missing == 0)
}

pub(super) fn text(replay: &Replay, seed: u64) -> String {
    let row = |name: &&str| {
        let simulated = simulated(replay, name)?;
        let figure = simulated.figure;
        let text = |value| metric_format::value(figure.unit, value);
        Some([
            figure.title.to_owned(),
            replay.real.value(name).map_or("-".into(), text),
            metric_format::mean(&simulated),
            metric_format::interval(&simulated),
        ])
    };

    let rows = COMPARED.iter().filter_map(row).collect();
    format!(
        "{}\n\n{}",
        headline(replay, seed),
        table(["", ">measured", ">simulated", ">95 % interval"], rows)
    )
}

pub(super) fn json(replay: &Replay, seed: u64) -> api::Replay {
    let figure = |name: &'static str| {
        let simulated = simulated(replay, name).map(api::Mean::of);
        (name, api::Replayed { measured: replay.real.value(name), simulated })
    };
    api::Replay {
        id: replay.id.clone(),
        seed,
        run_count: replay.simulated.len() as u64,
        loss: replay.loss,
        figures: COMPARED.map(figure).into(),
    }
}

/// A page with both coverage curves.
pub(super) fn page(replay: &Replay, seed: u64) -> Page {
    let simulated = replay.simulated.iter().collect();
    let groups = [("measured", 0, vec![&replay.real]), ("simulated", 1, simulated)];
    let groups =
        groups.map(|(name, colour, runs)| Group { name: name.into(), colour, runs, theory: None });
    let plot = coverage_plot::plot(groups.into(), &[]);

    let spreading = strategy_options::text(&replay.spreading);
    let conditions = format!("strategy {spreading}; links, delays and loss from the trace");
    Page {
        title: "Measured and simulated".into(),
        blocks: vec![
            Block::Text(headline(replay, seed)),
            Block::Text(conditions),
            Block::Plot(plot),
        ],
    }
}

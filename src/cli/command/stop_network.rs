//! `gossip stop-network`.

use crate::api;
use crate::cli::render::{count, nodes_text};
use crate::cli::{Error, Global, output, stop};
use crate::network::Outcome;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip stop-network
  gossip stop-network --network ring

Nodes on other hosts keep running. If there are any, the nodes on this machine first pass their
stored messages on. If that fails for a node without a data directory, the command exits with 1.";

/// Stops the network and reports any nodes that could not be stopped.
pub(crate) fn run(global: &Global) -> Result<(), Error> {
    let outcome = stop::with_progress(&global.network)?;
    let report = &outcome.report;
    let document = api::NetworkStopped {
        network: global.network.clone(),
        asked: report.asked.clone(),
        signalled: report.signalled.clone(),
        gone: report.gone.clone(),
        left: report.left.clone(),
    };
    output::answer(global, &document, &stopped_text(&global.network, &outcome))?;
    stop::check_complete(&global.network, report).and(stop::check_clean(&outcome))
}

fn stopped_text(network: &str, Outcome { report, detached, .. }: &Outcome) -> String {
    let ended = report.asked.len() + report.signalled.len();
    let mut text = format!("network {network} stopped: {}", count(ended as u64, "node"));
    if !report.signalled.is_empty() {
        text.push_str(&format!("; {} had to be killed", nodes_text(&report.signalled)));
    }
    if !detached.is_empty() {
        text.push_str(&format!("; only detached {}, of another program", nodes_text(detached)));
    }
    if !report.gone.is_empty() {
        text.push_str(&format!("; {} had already exited", count(report.gone.len() as u64, "node")));
    }
    text + "\n"
}

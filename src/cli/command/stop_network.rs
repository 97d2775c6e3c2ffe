//! `gossip stop-network`.

use crate::api;
use crate::cli::render::{count, nodes_text};
use crate::cli::{Error, Global, output, stop};
use crate::network::StopReport;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip stop-network
  gossip stop-network --network ring";

/// Stops the network and reports any nodes that could not be stopped.
pub(crate) fn run(global: &Global) -> Result<(), Error> {
    let report = stop::with_progress(&global.network)?;
    let document = api::NetworkStopped {
        network: global.network.clone(),
        asked: report.asked.clone(),
        signalled: report.signalled.clone(),
        gone: report.gone.clone(),
        left: report.left.clone(),
    };
    output::answer(global, &document, &stopped_text(&global.network, &report))?;
    stop::check_complete(&global.network, &report)
}

fn stopped_text(network: &str, report: &StopReport) -> String {
    let ended = report.asked.len() + report.signalled.len();
    let mut text = format!("network {network} stopped: {}", count(ended as u64, "node"));
    if !report.signalled.is_empty() {
        text.push_str(&format!("; {} had to be killed", nodes_text(&report.signalled)));
    }
    if !report.gone.is_empty() {
        text.push_str(&format!("; {} had already exited", count(report.gone.len() as u64, "node")));
    }
    text + "\n"
}

//! `wait-message`: until a message is where it should be.

use std::time::Duration;

use gossip_sim::analysis::spread::Trace;

use super::trace_message::wanted;
use crate::api;
use crate::cli::args::{self, patience};
use crate::cli::render::percent;
use crate::cli::render::spread_text::{covered, lacking_line};
use crate::cli::{Error, Global, output};
use crate::network::StateDir;
use crate::network::trace::{self, Selector};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip wait-message last
  gossip wait-message 8.1 --coverage 95% --timeout 30s
  gossip wait-message $(gossip send-message 8 banana)

The exit code is 0 once so many nodes have the message, and 1 where they still do not when the time is up:
then it says which nodes lack it, and why. A node that cannot be asked counts as one without it.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The message: its id as send-message prints it, or `last` for the newest
    #[arg(value_name = "ID", value_parser = wanted)]
    id: Selector,
    /// The share of nodes that should have it
    #[arg(long, value_name = "SHARE", default_value = "100%", value_parser = args::share)]
    coverage: f64,
    /// How long to wait
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = patience::time)]
    timeout: Duration,
}

/// Waits, and says how many nodes have the message.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let state = StateDir::from_env()?;
    let mut id = args.id;
    let trace = patience::until(args.timeout, || {
        let record = state.load(&global.network)?;
        // The first one that was the last is meant, whatever is sent meanwhile.
        let trace = trace::select(&record, &[id])?.remove(0);
        id = Selector::Id(trace.id);
        check(&trace, args.coverage).map(|()| trace)
    })?;
    let coverage = trace.figures.coverage;
    let document =
        api::MessageAwaited { network: global.network.clone(), reach: api::Reach::of(&trace) };
    output::answer(global, &document, &format!("{}  {}\n", trace.id, covered(coverage)))
}

/// Fails where fewer nodes have the message than should, and says which do not.
pub(crate) fn check(trace: &Trace, expected: f64) -> Result<(), Error> {
    let coverage = trace.figures.coverage;
    // One that may have it or not is no proof.
    let least = coverage.have as f64 / (coverage.nodes + coverage.unknown) as f64;
    if least >= expected {
        return Ok(());
    }
    let id = trace.id;
    Err(Error::failed(
        format!("message {id} has not reached {} of the nodes", percent(expected)),
        format!("{} have it; {}", covered(coverage), lacking_line(trace)),
        format!(
            "`gossip trace-message {id}` shows how it spread; `gossip list-faults` shows what may hold it up"
        ),
    ))
}

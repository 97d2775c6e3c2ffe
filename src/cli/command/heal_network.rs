//! `gossip heal-network`.

use std::num::NonZeroUsize;

use crate::api;
use crate::cli::render::{count, fault_text};
use crate::cli::{Error, Global, output};
use crate::network::StateDir;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip heal-network
  gossip heal-network 2

Takes all faults away, or only the one that has this number in `gossip list-faults`. Those after it
move up by one.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The number of a fault, as in `gossip list-faults` [default: all]
    #[arg(value_name = "FAULT")]
    fault: Option<NonZeroUsize>,
}

/// Takes faults away.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let (healed, deaf) = StateDir::from_env()?.heal(&global.network, args.fault)?;
    let faults = count(healed.len() as u64, "fault");
    let text = format!("network {} healed: {faults} taken away\n", global.network);
    let healed = fault_text::json(&healed);
    let document =
        api::NetworkHealed { network: global.network.clone(), healed, unreached: deaf.clone() };
    output::answer(global, &document, &text)?;
    Error::unless_all_heard(&deaf)
}

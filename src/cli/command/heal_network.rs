//! `gossip heal-network`.

use std::num::NonZeroUsize;

use crate::api;
use crate::cli::render::{count, faults};
use crate::cli::{Error, Global, output};
use crate::network::StateDir;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip heal-network
  gossip heal-network 2

Removes all faults, or only the one with this number in `gossip list-faults`. The remaining
faults are renumbered.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Fault number from `gossip list-faults` [default: all]
    #[arg(value_name = "FAULT")]
    fault: Option<NonZeroUsize>,
}

/// Removes one or all faults.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let (healed, unreached) = StateDir::from_env()?.heal(&global.network, args.fault)?;
    let faults = count(healed.len() as u64, "fault");
    let text = format!("network {} healed: {faults} removed\n", global.network);
    let healed = faults::json(&healed);
    let document = api::NetworkHealed {
        network: global.network.clone(),
        healed,
        unreached: unreached.clone(),
    };
    output::answer(global, &document, &text)?;
    Error::unless_all_acknowledged(&unreached)
}

//! `gossip set-strategy`.

use gossip_protocol::StrategyChoice;

use crate::api;
use crate::cli::args::strategy_options;
use crate::cli::{Error, Global, output};
use crate::network::StateDir;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip set-strategy tree
  gossip set-strategy push:fanout=4

Messages in flight may reach some nodes later, through repair. With repair off, they may not
reach every node.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// flood, push, mongering, push-pull, tree or mesh, with optional parameters as in
    /// push:fanout=4
    #[arg(value_name = "NAME", value_parser = strategy_options::strategy)]
    strategy: StrategyChoice,
}

/// Switches every node to the new strategy.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let unreached = StateDir::from_env()?.set_strategy(&global.network, args.strategy)?;
    let document = api::StrategySet {
        network: global.network.clone(),
        strategy: args.strategy.to_string(),
        unreached: unreached.clone(),
    };
    let text = format!("network {} spreads messages by {}\n", global.network, args.strategy);
    output::answer(global, &document, &text)?;
    Error::unless_all_acknowledged(&unreached)
}

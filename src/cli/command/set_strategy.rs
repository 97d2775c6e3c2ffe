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

Messages that are under way may reach some nodes later, by repair. Where repair is off, they may not reach all.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// How copies of a message find their way: flood, push, mongering, push-pull, tree or mesh, with parameters as in
    /// push:fanout=4
    #[arg(value_name = "NAME", value_parser = strategy_options::strategy)]
    strategy: StrategyChoice,
}

/// Has every node spread messages in another way.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let deaf = StateDir::from_env()?.set_strategy(&global.network, args.strategy)?;
    let document = api::StrategySet {
        network: global.network.clone(),
        strategy: args.strategy.to_string(),
        unreached: deaf.clone(),
    };
    let text = format!("network {} spreads messages by {}\n", global.network, args.strategy);
    output::answer(global, &document, &text)?;
    Error::unless_all_heard(&deaf)
}

//! `gossip set-strategy`.

use gossip_protocol::{NodeId, StrategyChoice};

use crate::api;
use crate::cli::args::strategy_options;
use crate::cli::{Error, Global, output, render};
use crate::network::StateDir;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip set-strategy tree
  gossip set-strategy push:fanout=4

Messages in flight may reach some nodes later, through repair. With repair off, they may not reach
every node. If a running node lacks the strategy, the command names it and changes nothing.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Broadcast strategy, such as push:fanout=4 (see `gossip help strategies`)
    #[arg(value_name = "NAME", value_parser = strategy_options::strategy)]
    strategy: StrategyChoice,
}

/// Switches every node to the new strategy.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let state = StateDir::from_env()?;
    let refusals = state.strategy_refusals(&global.network, args.strategy)?;
    if let Some((first, reason)) = refusals.first_key_value() {
        let nodes: Vec<NodeId> = refusals.keys().copied().collect();
        return Err(Error::failed(
            format!("{} cannot use {}", render::nodes_text(&nodes), args.strategy),
            format!("node {first} runs another program: {reason}"),
            "nothing was changed; stop the network, then start it with this program",
        ));
    }

    let unreached = state.set_strategy(&global.network, args.strategy)?;
    let document = api::StrategySet {
        network: global.network.clone(),
        strategy: args.strategy.to_string(),
        unreached: unreached.clone(),
    };
    let text = format!("network {} spreads messages by {}\n", global.network, args.strategy);
    output::answer(global, &document, &text)?;
    Error::unless_all_acknowledged(&unreached)
}

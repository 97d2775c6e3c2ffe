//! Commands that change how a whole network works: `rewire-network` and `set-strategy`.

use gossip_protocol::StrategyChoice;

use crate::api;
use crate::cli::args::strategy_options;
use crate::cli::render::count;
use crate::cli::{Error, Global, args, output};
use crate::network::{Rewiring, StateDir};

pub(crate) const REWIRE_EXAMPLES: &str = "\
Examples:
  gossip rewire-network
  gossip rewire-network --min-peers 3 --max-peers 5 --seed 7

Links the nodes anew, at random, so that all of them are connected. Each keeps its old links
until the new ones stand: no message is lost. A ring is a ring no more after this. Nodes that are
paused or down are left out, and find their way back when they go on.";

#[derive(Debug, clap::Args)]
pub(crate) struct RewireArgs {
    /// The fewest peers of a node [default: 2]
    #[arg(long, value_name = "A")]
    min_peers: Option<u32>,
    /// The most peers of a node [default: 2 more than the fewest]
    #[arg(long, value_name = "B")]
    max_peers: Option<u32>,
    /// Reproduce a choice; drawn and shown when not given
    #[arg(long, value_name = "S")]
    seed: Option<u64>,
}

pub(crate) const STRATEGY_EXAMPLES: &str = "\
Examples:
  gossip set-strategy tree
  gossip set-strategy push:fanout=4

Messages that are under way may reach some nodes later, by repair. Where repair is off, they may not reach all.";

#[derive(Debug, clap::Args)]
pub(crate) struct StrategyArgs {
    /// How copies of a message find their way: flood, push, mongering, push-pull, tree or mesh, with parameters as in
    /// push:fanout=4
    #[arg(value_name = "NAME", value_parser = strategy_options::strategy)]
    strategy: StrategyChoice,
}

/// Has every node take new neighbours.
pub(crate) fn rewire(global: &Global, args: &RewireArgs) -> Result<(), Error> {
    let seed = args::seed(args.seed)?;
    let bounds = (args.min_peers, args.max_peers);
    let rewired = StateDir::from_env()?.rewire(&global.network, bounds, seed)?;
    let document = api::NetworkRewired {
        network: global.network.clone(),
        node_count: rewired.nodes,
        link_count: rewired.links,
        rewiring: rewired.rewiring,
        unreached: rewired.deaf.clone(),
    };
    let (nodes, links) = (count(rewired.nodes, "node"), count(rewired.links, "link"));
    let how = rewiring_text(&rewired.rewiring);
    let text = format!("network {} rewired: {nodes}, {links}, {how}\n", global.network);
    output::answer(global, &document, &text)?;
    Error::unless_all_heard(&rewired.deaf)
}

/// Has every node spread messages in another way.
pub(crate) fn set_strategy(global: &Global, args: &StrategyArgs) -> Result<(), Error> {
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

/// `2 to 4 peers given to each, seed 7`: what they have changes, and old links go a moment later.
pub(super) fn rewiring_text(rewiring: &Rewiring) -> String {
    let Rewiring { min_peers, max_peers, seed } = rewiring;
    let range = if min_peers == max_peers {
        count(*min_peers, "peer")
    } else {
        format!("{min_peers} to {max_peers} peers")
    };
    format!("{range} given to each, seed {seed}")
}

//! `gossip rewire-network`.

use crate::api;
use crate::cli::network_text::rewiring_text;
use crate::cli::render::count;
use crate::cli::{Error, Global, args, output};
use crate::network::StateDir;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip rewire-network
  gossip rewire-network --min-peers 3 --max-peers 5 --seed 7

Replaces the topology with a random connected graph, even if it was a ring. Each node keeps its
old links until the new ones are established, so no message is lost. Nodes that are paused or
down are skipped, and reconnect when they return.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Minimum neighbours per node [default: 2]
    #[arg(long, value_name = "A")]
    min_peers: Option<u32>,
    /// Maximum neighbours per node [default: the minimum plus 2]
    #[arg(long, value_name = "B")]
    max_peers: Option<u32>,
    /// Random seed for the new links [default: random, and printed]
    #[arg(long, value_name = "S")]
    seed: Option<u64>,
}

/// Assigns new neighbours to every running node.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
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
    let nodes = count(rewired.nodes, "node");
    let links = count(rewired.links, "link");
    let how = rewiring_text(&rewired.rewiring);
    let text = format!("network {} rewired: {nodes}, {links}, {how}\n", global.network);

    output::answer(global, &document, &text)?;
    Error::unless_all_acknowledged(&rewired.deaf)
}

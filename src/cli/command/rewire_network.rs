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

Links the nodes anew, at random, so that all of them are connected. Each keeps its old links
until the new ones stand: no message is lost. A ring is a ring no more after this. Nodes that are
paused or down are left out, and find their way back when they go on.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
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

/// Has every node take new neighbours.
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
    let (nodes, links) = (count(rewired.nodes, "node"), count(rewired.links, "link"));
    let how = rewiring_text(&rewired.rewiring);
    let text = format!("network {} rewired: {nodes}, {links}, {how}\n", global.network);
    output::answer(global, &document, &text)?;
    Error::unless_all_heard(&rewired.deaf)
}

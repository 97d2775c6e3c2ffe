//! `gossip set-value`.

use crate::api::Change;
use crate::cli::args::node_choice::{self, NodeChoice};
use crate::cli::node_changes::changed;
use crate::cli::{Error, Global, node_value, output};
use crate::network::StateDir;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip set-value 3 17.5
  gossip set-value 4 -2e3

`gossip aggregate-network` computes aggregates over the values of all nodes. A node's value is 0
when it starts or restarts. It has nothing to do with the retained values of `send-message
--retain`.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Node number, name, or `local`
    #[arg(value_name = "N", value_parser = node_choice::one)]
    node: NodeChoice,
    /// The value, a number
    #[arg(value_name = "X", value_parser = node_value::parse, allow_negative_numbers = true)]
    value: f64,
}

/// Sets a node's input value for aggregation.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let node = args.node.local(global)?;
    let value = args.value;
    let record = StateDir::from_env()?.load(&global.network)?;
    node_value::set(&record, node, value)?;
    let document = changed(global, node, Change::Valued { value });
    output::answer(global, &document, &format!("node {node} has the value {value}\n"))
}

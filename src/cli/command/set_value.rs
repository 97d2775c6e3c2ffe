//! `gossip set-value`.

use gossip_protocol::NodeId;

use crate::api::Change;
use crate::cli::node_changes::changed;
use crate::cli::{Error, Global, args, node_value, output};
use crate::network::StateDir;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip set-value 3 17.5
  gossip set-value 4 -2e3

`gossip aggregate-network` computes aggregates over the values of all nodes. A node's value is 0
when it starts or restarts.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Node number
    #[arg(value_name = "N", value_parser = args::node)]
    node: NodeId,
    /// The value, a number
    #[arg(value_name = "X", value_parser = node_value::parse, allow_negative_numbers = true)]
    value: f64,
}

/// Sets a node's input value for aggregation.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let Args { node, value } = args;
    let record = StateDir::from_env()?.load(&global.network)?;
    node_value::set(&record, *node, *value)?;
    let document = changed(global, *node, Change::Valued { value: *value });
    output::answer(global, &document, &format!("node {node} has the value {value}\n"))
}

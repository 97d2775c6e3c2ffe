//! `gossip set-value`.

use gossip_protocol::NodeId;

use super::aggregate_network::{self, node_values};
use crate::api::Change;
use crate::cli::node_changes::changed;
use crate::cli::{Error, Global, args, output};
use crate::network::StateDir;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip set-value 3 17.5
  gossip set-value 4 -2e3

`gossip aggregate-network` has all nodes compute figures over their values. At first each is 0, and
a node that is started again forgets its own.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The number of the node
    #[arg(value_name = "N", value_parser = args::node)]
    node: NodeId,
    /// Its value: a number
    #[arg(value_name = "X", value_parser = aggregate_network::value, allow_negative_numbers = true)]
    value: f64,
}

/// Sets what a node brings into aggregations.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let Args { node, value } = args;
    let record = StateDir::from_env()?.load(&global.network)?;
    node_values::set(&record, *node, *value)?;
    let document = changed(global, *node, Change::Valued { value: *value });
    output::answer(global, &document, &format!("node {node} has the value {value}\n"))
}

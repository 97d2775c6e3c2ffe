//! `--slow-peers` and `--batch`, for the commands that start nodes.

use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use gossip_protocol::SlowPeers;

use super::with_variable;
use crate::experiment::workload::syntax::batch;

/// `mut_args` also sees the other options of the command.
const IDS: [&str; 2] = ["slow_peers", "batch"];

#[derive(Debug, clap::Args)]
#[command(mut_args(|arg| if IDS.contains(&arg.get_id().as_str()) { with_variable(arg) } else { arg }))]
pub(crate) struct SendingChoice {
    /// If a neighbour is about to fall out of retention: wait (hold senders until it catches up) or
    /// skip (let it miss messages). Also set by GOSSIP_SLOW_PEERS
    #[arg(long, value_name = "POLICY", value_parser = policy(), default_value = "wait")]
    #[arg(hide_possible_values = true)]
    pub(crate) slow_peers: SlowPeers,
    /// Hold short messages this long on each link, so that they share datagrams; at most 1s. Also
    /// set by GOSSIP_BATCH [default: off]
    #[arg(long, value_name = "TIME", value_parser = batch)]
    pub(crate) batch: Option<Duration>,
}

fn policy() -> impl TypedValueParser<Value = SlowPeers> {
    PossibleValuesParser::new(["wait", "skip"])
        .map(|word| if word == "skip" { SlowPeers::Skip } else { SlowPeers::Wait })
}

//! `--slow-peers`, for the commands that start nodes.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use gossip_protocol::SlowPeers;

#[derive(Debug, clap::Args)]
#[command(mut_arg("slow_peers", super::with_variable))]
pub(crate) struct SlowPeersChoice {
    /// If a neighbour is about to fall out of retention: wait (hold senders until it catches up) or
    /// skip (let it miss messages). Also set by GOSSIP_SLOW_PEERS
    #[arg(long, value_name = "POLICY", value_parser = policy(), default_value = "wait")]
    #[arg(hide_possible_values = true)]
    pub(crate) slow_peers: SlowPeers,
}

fn policy() -> impl TypedValueParser<Value = SlowPeers> {
    PossibleValuesParser::new(["wait", "skip"])
        .map(|word| if word == "skip" { SlowPeers::Skip } else { SlowPeers::Wait })
}

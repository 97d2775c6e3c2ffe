//! `gossip inject-faults`.

use std::time::Duration;

use gossip_protocol::{Effect, FaultRule};

use crate::cli::args::node_choice::{self, NodeSet};
use crate::cli::{Error, Global, args, faults, output};
use crate::network::Fault;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip inject-faults --loss 20%
  gossip inject-faults --from 1-8 --to 9-16,20 --delay 50ms --jitter 20ms
  gossip inject-faults --to 4 --duplicate 5% --reorder 10% --corrupt 1%

Nodes apply faults to the datagrams they send, so this takes effect immediately and needs no root
privileges. A fault affects one direction only and adds to the active faults. It also applies to
nodes started later. `gossip heal-network` removes all faults.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Senders affected [default: all]
    #[arg(long, value_name = "NODES", value_parser = node_choice::set)]
    from: Option<NodeSet>,
    /// Receivers affected [default: all]
    #[arg(long, value_name = "NODES", value_parser = node_choice::set)]
    to: Option<NodeSet>,
    /// Fraction of datagrams to drop
    #[arg(long, value_name = "SHARE", value_parser = args::fraction)]
    loss: Option<f64>,
    /// Delay to add to each datagram
    #[arg(long, value_name = "TIME", value_parser = args::delay)]
    delay: Option<Duration>,
    /// Maximum random delay to add on top of --delay
    #[arg(long, value_name = "TIME", value_parser = args::delay)]
    jitter: Option<Duration>,
    /// Fraction of datagrams to send twice
    #[arg(long, value_name = "SHARE", value_parser = args::fraction)]
    duplicate: Option<f64>,
    /// Fraction of datagrams to delay by 10 ms, so that others overtake them
    #[arg(long, value_name = "SHARE", value_parser = args::fraction)]
    reorder: Option<f64>,
    /// Fraction of datagrams in which to flip a bit
    #[arg(long, value_name = "SHARE", value_parser = args::fraction)]
    corrupt: Option<f64>,
}

/// Adds a fault.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let ranges = |set: &Option<NodeSet>| set.as_ref().map_or(Ok(vec![]), |set| set.local(global));
    let effect = Effect {
        loss: args.loss.unwrap_or_default(),
        delay: args.delay.unwrap_or_default(),
        jitter: args.jitter.unwrap_or_default(),
        duplicate: args.duplicate.unwrap_or_default(),
        reorder: args.reorder.unwrap_or_default(),
        corrupt: args.corrupt.unwrap_or_default(),
        bandwidth: None,
    };
    if effect == Effect::default() {
        return Err(Error::usage(
            "this fault would do nothing",
            "no fraction or duration is greater than zero",
            "give at least one of --loss, --delay, --jitter, --duplicate, --reorder and --corrupt",
        ));
    }

    let from = ranges(&args.from)?;
    let to = ranges(&args.to)?;
    if matches!(*from, [(first, last)] if first == last && from == to) {
        output::warn("this fault has no effect: a node sends nothing to itself");
    }

    faults::add(global, Fault::Effect(FaultRule { from, to, effect }))
}

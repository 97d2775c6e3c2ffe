//! `gossip remove-consumer`.

use gossip_node::Reset;
use gossip_node::consumers::Change;

use crate::cli::consumers::{self, Via, waiting_text};
use crate::cli::{Error, Global};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip remove-consumer billing

Deletes the consumer's position on all hosts, and its lag from the metrics. The messages stay. The
command is refused while the consumer has workers. A later worker creates a new consumer, which
begins at its --from.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The consumer's name
    #[arg(value_name = "NAME", value_parser = consumers::name)]
    consumer: String,
    #[command(flatten)]
    via: Via,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let describe = |name: &str, reset: Reset| match reset.before.filter(|lag| lag.oldest.is_some())
    {
        Some(lag) => format!("{name} is removed; it had {} waiting", waiting_text(lag)),
        None => format!("{name} is removed"),
    };
    args.via.change(global, &args.consumer, ("remove", Change::Remove), describe)
}

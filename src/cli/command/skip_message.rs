//! `gossip skip-message`.

use gossip_node::Reset;
use gossip_node::consumers::Change;
use gossip_protocol::MessageId;

use crate::cli::consumers::{self, Via, waiting_text};
use crate::cli::{Error, Global};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip skip-message 8.17 --consumer billing

Makes the consumer leave out a message on which its handler keeps failing. `list-consumers` shows
the id of the oldest message that waits, and so does the worker's warning. The id of a message in a
gap skips that whole gap.

The workers may keep running. The active one goes on within a second, or once the current run of
its handler has ended. The message stays in the history, and other consumers still get it.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The message's id
    #[arg(value_name = "ID")]
    id: MessageId,
    /// The consumer that leaves it out
    #[arg(long, value_name = "NAME", value_parser = consumers::name)]
    consumer: String,
    #[command(flatten)]
    via: Via,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let describe = |name: &str, reset: Reset| {
        let rest = reset.after.map(|lag| format!(", and has {} waiting", waiting_text(lag)));
        format!("{name} leaves out {}{}", args.id, rest.unwrap_or_default())
    };
    let change = ("skip a message of", Change::Skip(args.id));
    args.via.change(global, &args.consumer, change, describe)
}

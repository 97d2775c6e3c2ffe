//! `gossip reset-consumer`.

use std::cmp::Ordering;

use gossip_node::Reset;
use gossip_node::consumers::{Change, Start};

use crate::cli::args::beginning::Beginning;
use crate::cli::consumers::{self, Via, waiting_text};
use crate::cli::render::count;
use crate::cli::{Error, Global};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip reset-consumer billing --to 2h
  gossip reset-consumer billing --to '2027-01-08 14:30'
  gossip reset-consumer billing --to now

Moves the consumer, and says how many messages it will replay or leave out. `start` is the oldest
message in the history, `now` leaves out all that waits, and TIME has the forms of
`follow-messages --from`. The consumer gets a gap for messages that no history has any longer.

The workers may keep running. The active one finishes its current message, and goes on from the
new position. A reset also undoes all earlier uses of `skip-message`.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The consumer's name
    #[arg(value_name = "NAME", value_parser = consumers::name)]
    consumer: String,
    /// The new position
    #[arg(long, value_name = "start|now|TIME", value_parser = start, allow_hyphen_values = true)]
    to: Start,
    #[command(flatten)]
    via: Via,
}

/// Parses the position of a consumer.
pub(crate) fn start(text: &str) -> Result<Start, String> {
    let beginning =
        Beginning::parse(text).map_err(|why| why.to_string().replace("retained, ", ""))?;
    Start::try_from(beginning.start_at()).map_err(|_| "expected start, now or a time".into())
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let change = ("reset", Change::Reset(args.to.clone()));
    args.via.change(global, &args.consumer, change, describe)
}

fn describe(name: &str, Reset { before, after, .. }: Reset) -> String {
    let Some(after) = after else {
        return format!("{name} is reset; `gossip list-consumers` will show what waits");
    };
    let waiting = format!("{name} is reset, and has {} waiting", waiting_text(after));

    let Some(before) = before else { return waiting };
    let difference = count(after.messages.abs_diff(before.messages), "message");
    let bound = |is_lower_bound| if is_lower_bound { "at least " } else { "" };
    match after.messages.cmp(&before.messages) {
        Ordering::Greater if !before.is_lower_bound => {
            format!("{waiting}; it will replay {}{difference}", bound(after.is_lower_bound))
        }
        Ordering::Less if !after.is_lower_bound => {
            format!("{waiting}; it will leave out {}{difference}", bound(before.is_lower_bound))
        }
        _ => format!("{waiting}; it had {}", waiting_text(before)),
    }
}

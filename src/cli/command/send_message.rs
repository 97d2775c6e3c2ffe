//! `gossip send-message`.

use std::ffi::OsString;

mod stdin_lines;

use gossip_node::control::{Request, Response};
use gossip_protocol::{NodeId, Refused};

use crate::api;
use crate::cli::args::node_choice::{self, NodeChoice};
use crate::cli::{Error, Global, args, output};
use crate::network::StateDir;
use crate::network::query;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip send-message 4 apple
  gossip send-message 8 \"ripe bananas\" --relays=3
  seq 1000 | gossip send-message 4 -
  gossip send-message 8 -- \"-5 degrees\"

Prints the message id: 8.1 is the first message of node 8. The command returns once the node has
accepted the message, which then spreads to every live node. Put -- before a text that starts
with a dash.

If TEXT is -, each non-empty line of stdin is sent as a message as soon as it is read. The
command prints each id, then the count and rate on stderr. With --json, it prints one summary
document at the end instead of the ids. Sending slows down if the network cannot keep up. An
invalid line (not UTF-8, or too long) stops the command with an error that gives the line number;
all earlier lines have been sent.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Node that sends the message: its number, its name, or `local`
    #[arg(value_name = "N", value_parser = node_choice::one)]
    node: NodeChoice,
    /// Message text (UTF-8, up to 60,000 bytes), or - to send each line of stdin
    #[arg(value_name = "TEXT")]
    text: OsString,
    /// Maximum copies that a node sends on each link, 1 to 16
    #[arg(short, long, value_name = "R", default_value_t = 1, value_parser = args::relays())]
    relays: u8,
}

/// Sends the message and prints its id.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let text = args.text.to_str().ok_or_else(|| {
        Error::usage(
            "cannot send this message",
            "the text is not valid UTF-8",
            "convert it (`iconv -t utf-8`), or encode it, for example with `base64`",
        )
    })?;
    let node = sender(global, &args.node, text)?;
    if text == "-" {
        return stdin_lines::run(global, node, args.relays);
    }
    if text.is_empty() {
        return Err(Error::refused(node, &Refused::Empty));
    }
    let record = StateDir::from_env()?.load(&global.network)?;
    let request = Request::Send { texts: vec![text.into()], relays: args.relays };
    let sent = query::one(&record, node, |client| match client.ask(&request)? {
        Response::Sent { ids, refused } => Ok(ids.first().map(|id| Ok(*id)).or(refused.map(Err))),
        _ => Ok(None),
    })?;
    let id = sent.map_err(|refused| Error::refused(node, &refused))?;
    output::answer(global, &api::MessageSent { id: id.to_string() }, &format!("{id}\n"))
}

/// Resolves the sending node. An unknown name followed by a number is probably a swapped pair.
fn sender(global: &Global, node: &NodeChoice, text: &str) -> Result<NodeId, Error> {
    node.local(global).map_err(|error| match node {
        NodeChoice::Name(name) if text.parse::<u32>().is_ok() => error.with_usage_advice(format!(
            "the node comes first: `gossip send-message {text} {name}`"
        )),
        _ => error,
    })
}

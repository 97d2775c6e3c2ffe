//! `gossip send-message`.

use std::ffi::OsString;
use std::path::PathBuf;

mod file;
mod limit;
mod stdin_lines;
mod wait_note;

use gossip_node::control::payloads::{PayloadClient, SendError};
use gossip_protocol::{MessageId, NodeId, Refused};

use crate::api;
use crate::cli::args::node_choice::{self, NodeChoice};
use crate::cli::{Error, Global, args, output};
use crate::network::{Record, StateDir};
use limit::Limit;
use wait_note::WaitNote;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip send-message 4 apple
  gossip send-message 8 \"ripe bananas\" --relays=3
  seq 1000 | gossip send-message 4 -
  gossip send-message 4 --file a.png
  gossip send-message 8 -- \"-5 degrees\"

Prints the message id: 8.1 is the first message of node 8. The command returns once the node has
accepted the message, which then spreads to every live node. Put -- before a text that starts
with a dash.

If TEXT is -, each non-empty line of stdin is sent as a message as soon as it is read. The
command prints each id, then the count and rate on stderr. With --json, it prints one summary
document at the end instead of the ids. Sending slows down if the network cannot keep up. An
invalid line (not UTF-8, or too long) stops the command with an error that gives the line number;
all earlier lines have been sent.

With --file, any bytes are sent as one message, and `get-messages --output` writes them back. A
message holds up to 4 MiB, or up to 16 MiB with the limit text-bytes-max.

While senders are held for a slow peer, the command says so on stderr and waits until that peer
has caught up or is declared dead.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Node that sends the message: its number, its name, or `local`
    #[arg(value_name = "N", value_parser = node_choice::one)]
    node: NodeChoice,
    /// Message text (UTF-8), or - to send each line of stdin
    #[arg(value_name = "TEXT", required_unless_present = "file")]
    text: Option<OsString>,
    /// Send this file's bytes as one message; - is all of stdin
    #[arg(short, long, value_name = "PATH", conflicts_with = "text")]
    file: Option<PathBuf>,
    /// Maximum copies that a node sends on each link, 1 to 16
    #[arg(short, long, value_name = "R", default_value_t = 1, value_parser = args::relays())]
    relays: u8,
}

/// Sends the message and prints its id.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let id = match &args.file {
        Some(path) => file::send(global, &args.node, path, args.relays)?,
        None => {
            let text = text(args)?;
            let node = sender(global, &args.node, text)?;
            if text == "-" {
                return stdin_lines::run(global, node, args.relays);
            }
            if text.is_empty() {
                return Err(Error::refused(node, &Refused::Empty));
            }
            let record = StateDir::from_env()?.load(&global.network)?;
            send(&record, node, text.as_bytes(), args.relays)?
        }
    };
    output::answer(global, &api::MessageSent { id: id.to_string() }, &format!("{id}\n"))
}

fn text(args: &Args) -> Result<&str, Error> {
    args.text.as_deref().unwrap_or_default().to_str().ok_or_else(|| {
        Error::usage(
            "cannot send this message",
            "the text is not valid UTF-8",
            "convert it (`iconv -t utf-8`), or send its bytes with --file",
        )
    })
}

/// Sends one message, and waits until the node has accepted it.
fn send(record: &Record, node: NodeId, payload: &[u8], relays: u8) -> Result<MessageId, Error> {
    let mut client = record.connect_with(node, PayloadClient::connect)?;
    let mut note = WaitNote::default();
    let sent = client.send(payload, relays, &mut || {
        note.show(record, node);
        true
    });
    match sent {
        Ok(id) => Ok(id),
        Err(SendError::Control(error)) => Err(crate::network::Error::Control(node, error).into()),
        Err(SendError::Refused(refused)) if !matches!(refused, Refused::TooLong { .. }) => {
            Err(Error::refused(node, &refused))
        }
        Err(_) => Err(Limit::of(&mut client, node)?.refusal("the message", payload.len() as u64)),
    }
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

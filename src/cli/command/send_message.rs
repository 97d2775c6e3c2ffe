//! `gossip send-message`.

use std::ffi::OsString;
use std::path::PathBuf;

mod backlog;
mod error;
mod file;
mod limit;
mod options;
mod replicas;
mod restart;
mod stdin_lines;
mod unconfirmed;
mod wait_note;

use gossip_node::control::client::SendError;
use gossip_node::runtime::clock;
use gossip_protocol::{MessageId, Monotonic, NodeId, Refused};

use crate::api;
use crate::cli::args::node_choice::{self, NodeChoice};
use crate::cli::render::shell;
use crate::cli::{Error, Global, interrupt, output};
use crate::network::{Client, Record, StateDir};
use limit::Limit;
use options::Options;
use wait_note::WaitNote;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip send-message 4 apple
  gossip send-message 8 \"ripe bananas\" --relays=3
  seq 1000 | gossip send-message 4 -
  gossip send-message 4 --file a.png
  gossip send-message local --topic orders --replicas 2 order:17
  gossip send-message local - --replicas 2 < events.txt
  gossip send-message local --topic config/colour --retain blue
  gossip send-message local --topic config/colour --retain --clear
  gossip send-message 8 -- \"-5 degrees\"

Prints the message id: 8.1 is the first message of node 8. The command returns once the node has
accepted the message, which then spreads to every live node. Put -- before a text that starts with
a dash. With --file, any bytes are sent as one message, and `get-messages --output` writes them
back. A message holds up to 4 MiB by default.

With --replicas K, the id is printed only once K other nodes hold the message, so you may then
delete your copy. While the node knows that fewer are alive, it sends nothing, and the command
exits with 1 at --timeout. If the message was sent but too few confirm it, the error names its id
and how many nodes have confirmed. That message may still spread, so sending it again can make a
duplicate.

With --retain, the message becomes the retained value of its topic: every node keeps it until it
is replaced or cleared, and `get-retained` lists it. A node that has just started first waits to
hear from its cluster, so that an older value cannot override the new one. If it hears nothing
within the discovery time (7.5 s) or --timeout, it sends the value with a warning. With
--replicas, it sends nothing instead, and the command fails.

Sending waits while a slow node would otherwise miss messages. The command says so on stderr, and
waits until that node has caught up or is declared dead. --timeout limits that wait, to within two
seconds.

If TEXT is -, each non-empty line of stdin is sent as a message as soon as it is read. The command
prints each id, then the count and rate on stderr. With --json, it prints one summary at the end
instead. A line that is too long or not UTF-8 stops the command with an error that gives the line
number; all earlier lines have been sent. To retain stdin as one value, use --file -.

If the node restarts meanwhile, the command waits for it, up to --timeout or 5min, and goes on. A
clean restart loses nothing, unless a line ends a pause just as the node exits. In that case, or
after a crash, the lines that the node had not answered may or may not have been sent. They are
not sent again: each gets an empty line in place of its id, a warning names them, and the exit
code is 1.

With --replicas, the timeout starts again with each confirmed line. The first line that has too
few replicas stops the command, even during a restart, and so does a line that a crashed node had
not answered. The error names that line: send again from there, and expect duplicates.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Node that sends the message: its number, its name, or `local`
    #[arg(value_name = "N", value_parser = node_choice::one)]
    node: NodeChoice,
    /// Message text (UTF-8), or - to send each line of stdin
    #[arg(value_name = "TEXT", required_unless_present_any = ["file", "clear"])]
    text: Option<OsString>,
    /// Send this file's bytes as one message; - is all of stdin
    #[arg(short, long, value_name = "PATH", conflicts_with = "text")]
    file: Option<PathBuf>,
    /// With --retain: leave the topic without a value; earlier values stay in the history
    #[arg(long, requires = "retain", conflicts_with_all = ["text", "file"])]
    clear: bool,
    #[command(flatten)]
    options: Options,
}

/// Sends the message and prints its id.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    args.options.check()?;
    if let Some(path) = &args.file {
        let (record, node, payload) = file::read(global, &args.node, path, &args.options)?;
        return send(global, &record, node, &payload, &args.options);
    }

    let text = text(args)?;
    if text == "-" && args.options.retain {
        return Err(Error::usage(
            "cannot retain the lines of stdin",
            "each line would replace the one before, and only the last would be the value",
            "use `--file -` in place of `-`, which makes all of stdin the value",
        ));
    }
    let node = sender(global, &args.node, text)?;
    if text == "-" {
        return stdin_lines::run(global, &args.node, node, &args.options);
    }
    if text.is_empty() && !args.clear {
        return Err(Error::refused(node, &Refused::Empty));
    }

    let record = StateDir::from_env()?.load(&global.network)?;
    send(global, &record, node, text.as_bytes(), &args.options)
}

/// Sends one message, and waits until the node has accepted it and enough others hold it.
fn send(
    global: &Global,
    record: &Record,
    node: NodeId,
    payload: &[u8],
    options: &Options,
) -> Result<(), Error> {
    let mut client = options.connect(record, node)?;
    let began = clock::monotonic();
    let id = submit(&mut client, record, node, payload, options, began)?;
    let warning = options.warn_if_unordered(&mut client);

    let confirm = |wanted| {
        // The error names the id even after Ctrl-C.
        let wait = replicas::Wait { node, options, interrupt: &interrupt::watch()? };
        wait.confirm(&mut client, id, wanted, began)
    };
    let replicas = options.replicas.map(confirm).transpose()?;

    let document = api::MessageSent { id: id.to_string(), replicas, warning };
    let printed = output::answer(global, &document, &format!("{id}\n"));
    printed.map_err(|error| error.after_sending(&[id]))
}

/// Hands the payload to the node, and waits until it is accepted. The timeout counts from `began`.
fn submit(
    client: &mut Client,
    record: &Record,
    node: NodeId,
    payload: &[u8],
    options: &Options,
    began: Monotonic,
) -> Result<MessageId, Error> {
    const WHAT: &str = "the message";

    let mut note = WaitNote::default();
    let mut keep_waiting = || note.keep_waiting(record, node, options, began);

    match client.send(payload, options.relays, &mut keep_waiting) {
        Ok(id) => Ok(id),
        Err(SendError::Control(error)) => {
            Err(Error::from(crate::network::Error::Control(node, error)).maybe_sent(WHAT))
        }
        Err(SendError::Storage(failure)) => Err(error::unsaved(node, WHAT, &failure)),
        Err(SendError::Retain(why)) => Err(error::not_retained(node, WHAT, &why)),
        Err(SendError::Refused(Refused::Full)) => Err(note.error(node, WHAT)),
        Err(SendError::Refused(Refused::TooLong { .. })) => {
            Err(Limit::of(client, node)?.refusal(WHAT, payload.len() as u64))
        }
        Err(SendError::Refused(refused)) => Err(Error::refused(node, &refused)),
    }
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

/// Resolves the sending node. An unknown name followed by a number is probably a swapped pair.
fn sender(global: &Global, node: &NodeChoice, text: &str) -> Result<NodeId, Error> {
    node.local(global).map_err(|error| match node {
        NodeChoice::Name(name) if text.parse::<u32>().is_ok() => error.with_usage_advice(format!(
            "the node comes first: `gossip send-message {text} {}`",
            shell::word(name)
        )),
        _ => error,
    })
}

//! `gossip get-retained`.

use std::time::Duration;

use gossip_protocol::{Connectivity, Message, Topic};

use crate::api;
use crate::cli::args::node_choice::{self, NodeChoice};
use crate::cli::args::timeout;
use crate::cli::args::topics::Topics;
use crate::cli::render::columns::table;
use crate::cli::render::payload::Payload;
use crate::cli::render::{escape, item, time};
use crate::cli::{Error, Global, output};
use crate::network::StateDir;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip get-retained 4
  gossip get-retained local --topic-prefix config/ --json

Lists the values that `send-message --retain` has set, ordered by topic. Cleared ones are left out.
`follow-messages --from retained` also shows their changes.

The command first waits until the node has caught up with its neighbours. If that takes longer than
--timeout, it lists what the node has and exits with 1.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Node to ask: its number, its name, or `local`
    #[arg(value_name = "NODE", value_parser = node_choice::one)]
    node: NodeChoice,
    #[command(flatten)]
    topics: Topics,
    /// How long to wait for the node to catch up
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = timeout::parse)]
    timeout: Duration,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let node = args.node.local(global)?;
    let mut client = StateDir::from_env()?.load(&global.network)?.client(node)?;
    let no_answer = |error| Error::no_answer(node, &error);
    // A failed connection ends the wait at once.
    let waited = timeout::retry(args.timeout, || match client.connectivity() {
        Ok(Some(Connectivity::CutOff)) => Err(Error::failed(
            format!("the values of node {node} may be out of date"),
            format!("it was cut off or catching up for {}", time::exact(args.timeout)),
            "check its neighbours with `gossip status`, or allow more time with --timeout",
        )),
        answer => Ok(answer.map(drop)),
    });
    let caught_up = match waited {
        Ok(answer) => answer.map(Ok).map_err(no_answer)?,
        Err(error) => Err(error),
    };
    let values = client.retained(args.topics.start().map_or("", Topic::as_str));
    let mut values = values.map_err(no_answer)?.ok_or_else(|| {
        let what = format!("cannot list the retained values of node {node}");
        Error::failed(what, "its older release has none", "restart it with this release")
    })?;
    values.retain(|value| args.topics.topic.as_ref().is_none_or(|topic| *topic == value.topic));
    if global.json {
        let retained_values = values.iter().map(document).collect();
        output::json(&api::RetainedList { node, caught_up: caught_up.is_ok(), retained_values })?;
    } else if values.is_empty() {
        output::note(&format!("node {node} has no retained value on {}", args.topics));
    } else {
        output::result(&table(["topic", "id", "value"], values.iter().map(row).collect()))?;
    }
    caught_up
}

fn row(value: &Message) -> [String; 3] {
    let text = match std::str::from_utf8(&value.payload) {
        Ok(text) => escape::excerpt(text),
        Err(_) => Payload::whole(&value.payload).label().into_owned(),
    };
    [escape::text(value.topic.as_str()), value.id.to_string(), text]
}

fn document(value: &Message) -> api::RetainedValue {
    let (text, payload_base64) = item::payload_json(&value.payload);
    api::RetainedValue {
        topic: value.topic.to_string(),
        text,
        payload_base64,
        id: value.id.to_string(),
        origin: value.id.origin.node,
        stamp: value.stamp.to_string(),
        sent_at: time::rfc3339(value.sent_at),
    }
}

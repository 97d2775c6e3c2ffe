//! `gossip get-retained`.

use std::time::Duration;

use gossip_protocol::{Connectivity, Message, Topic};

use crate::api;
use crate::cli::args::node_choice::{self, NodeChoice};
use crate::cli::args::timeout;
use crate::cli::args::topics::Topics;
use crate::cli::render::columns::table;
use crate::cli::render::payload::Payload;
use crate::cli::render::{escape, item};
use crate::cli::values::{Lacking, Unknown};
use crate::cli::{Error, Global, output};
use crate::network::StateDir;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip get-retained 4
  gossip get-retained local --topic-prefix config/ --json

Lists the values that `send-message --retain` has set, ordered by topic. Cleared ones are left
out. `follow-messages --from retained` also shows their changes. The table shortens long values,
and --json has all their bytes.

The command first waits until the node has caught up and has the current value of each topic. If that
takes longer than --timeout, it lists what the node has, names the topics that it lacks, and exits
with 1.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Node to ask: its number, its name, or `local`
    #[arg(value_name = "NODE", value_parser = node_choice::one)]
    node: NodeChoice,
    #[command(flatten)]
    topics: Topics,
    /// How long to wait for the node to catch up
    #[arg(long, value_name = "TIME", default_value = "40s", value_parser = timeout::parse)]
    timeout: Duration,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let node = args.node.local(global)?;
    let mut client = StateDir::from_env()?.load(&global.network)?.client(node)?;
    let no_answer = |error| Error::no_answer(node, &error);
    let topic = args.topics.start();
    let is_prefix = args.topics.topic.is_none();

    let waited = Lacking::wait(args.timeout, || {
        let is_caught_up = client.connectivity()? == Connectivity::CaughtUp;
        Ok(Lacking::new(is_caught_up, client.unknown_retained(topic, is_prefix)?))
    });
    // A timeout is reported after the values.
    let mut lacking = waited.map_err(no_answer)?;

    let mut values = client.retained(topic.map_or("", Topic::as_str)).map_err(no_answer)?;
    values.retain(|value| args.topics.topic.as_ref().is_none_or(|topic| *topic == value.topic));

    // A value may have arrived or become unknown during the listing.
    lacking
        .unknown
        .topics
        .retain(|topic| values.binary_search_by(|value| value.topic.cmp(topic)).is_err());
    let since = client.unknown_retained(topic, is_prefix).map_err(no_answer)?;
    lacking.unknown.topics.extend(since.topics);
    lacking.unknown.arriving.extend(since.arriving);
    let unknown = &lacking.unknown.topics;
    values.retain(|value| !unknown.contains(&value.topic));
    let caught_up = lacking.check(node, args.timeout);

    if global.json {
        let unknown_topics = unknown.iter().map(Topic::to_string).collect();
        let retained_values = values.iter().map(item::value_json).collect();
        output::json(&api::RetainedList {
            node,
            caught_up: caught_up.is_ok(),
            unknown_topics,
            retained_values,
        })?;
    } else if !values.is_empty() {
        output::result(&table(["topic", "id", "value"], values.iter().map(row).collect()))?;
    } else if unknown.is_empty() {
        output::note(&format!("node {node} has no retained value on {}", args.topics));
    }

    // The error names the first one.
    for topic in unknown.iter().skip(1) {
        output::warn(&format!(
            "node {node} lacks {}",
            Unknown::explain(&lacking.unknown, topic).what
        ));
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

//! `gossip list-consumers`.

use gossip_node::{ConsumerInfo, Topics, WorkerInfo, WorkerState};

use crate::api;
use crate::cli::consumers::{Via, answered, waiting_text};
use crate::cli::member_table::has_caught_up;
use crate::cli::render::columns::table;
use crate::cli::render::{escape, time};
use crate::cli::{Error, Global, output};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip list-consumers
  gossip list-consumers --json

Lists every consumer that `follow-messages --consumer` has created on any host, whether or not it
has workers. Each row has its topics, the nodes of its workers, the messages that it has yet to
handle, the age of the oldest of those, and its id. Other topics are no lag.

Other hosts learn of a worker's progress about once a second. The command counts for two seconds
in all, and then says `at least`. A node that is cut off shows the lag as unknown.

A worker is `active` or on `standby`. It is `cut off` while its node has not caught up, and in a
`minority` while its node does not see more live members than missing ones.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    via: Via,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let (node, mut client) = args.via.connect(global)?;
    let consumers = answered("cannot list the consumers", node, client.consumers())?;
    let caught_up = has_caught_up(&mut client);
    if !caught_up {
        output::warn(&format!("node {node} has not caught up, so the list may be out of date"));
    }

    if global.json {
        let consumers = consumers.into_iter().map(Into::into).collect();
        output::json(&api::ConsumerList { node, caught_up, consumers })
    } else if consumers.is_empty() {
        output::note("there is no consumer; `gossip follow-messages --consumer NAME` creates one");
        Ok(())
    } else {
        let headings = ["consumer", "topics", "waiting", "lag", "oldest", "workers"];
        output::result(&table(headings, consumers.iter().map(row).collect()))
    }
}

fn row(consumer: &ConsumerInfo) -> [String; 6] {
    let topics = match &consumer.topics {
        Topics::All => "(all)".into(),
        Topics::One(topic) if topic.is_empty() => "(none)".into(),
        Topics::One(topic) => escape::text(topic.as_str()),
        Topics::Prefix(prefix) => format!("{} (prefix)", escape::text(prefix.as_str())),
    };

    let waiting = consumer.lag.map_or("unknown".into(), waiting_text);
    let oldest = consumer.lag.and_then(|lag| Some((lag.oldest?, lag.time)));
    let [id, age] =
        oldest.map_or(["-".into(), "-".into()], |(id, age)| [id.to_string(), time::span(age)]);

    let workers = Vec::from_iter(consumer.workers.iter().map(worker_text));
    let workers = if workers.is_empty() { "none".into() } else { workers.join(", ") };
    [escape::text(&consumer.name), topics, waiting, age, id, workers]
}

fn worker_text(worker: &WorkerInfo) -> String {
    let node = worker.node_name.as_deref().map_or(format!("node {}", worker.node), escape::text);
    let state = match worker.state {
        WorkerState::Active => "active",
        WorkerState::CutOff => "cut off",
        WorkerState::Minority => "minority",
        _ => "standby",
    };
    format!("{node} ({state})")
}

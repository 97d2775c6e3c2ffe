//! What the commands about named consumers share: the node to ask, refusals, and lag as text.

use gossip_node::consumers::{Change, check_name};
use gossip_node::control::client::{self, ConsumerResult};
use gossip_node::{ConsumerError, Lag, Reset};
use gossip_protocol::NodeId;

use super::args::node_choice::{self, NodeChoice};
use super::member_table::has_caught_up;
use super::render::{count, escape};
use super::{Error, Global, output};
use crate::api;
use crate::network::{Client, StateDir};

/// In a large network that is cut off, asking every node would take long.
const ASKED_MAX: usize = 4;

/// The node that a command asks.
#[derive(Debug, clap::Args)]
pub(crate) struct Via {
    /// Node on this host to ask: its number or its name [default: any that has caught up]
    #[arg(long, value_name = "NODE", value_parser = node_choice::one)]
    via: Option<NodeChoice>,
}

impl Via {
    pub(crate) fn connect(&self, global: &Global) -> Result<(NodeId, Client), Error> {
        let record = StateDir::from_env()?.load(&global.network)?;
        if let Some(choice) = &self.via {
            let node = choice.local(global)?;
            return Ok((node, record.client(node)?));
        }

        let nodes = record.nodes.iter().map(|node| node.node);
        let mut fallback = None;
        for (node, mut client) in
            nodes.filter_map(|node| Some((node, record.client(node).ok()?))).take(ASKED_MAX)
        {
            if has_caught_up(&mut client) {
                return Ok((node, client));
            }
            fallback.get_or_insert((node, client));
        }

        let next = "`gossip show-network` shows which nodes are up";
        fallback.ok_or_else(|| {
            Error::failed("cannot reach the cluster", "no node on this host answered", next)
        })
    }

    /// Changes a consumer, and prints what `describe` says about that. `verb` completes "cannot … consumer NAME".
    pub(crate) fn change(
        &self,
        global: &Global,
        name: &str,
        (verb, change): (&str, Change),
        describe: impl FnOnce(&str, Reset) -> String,
    ) -> Result<(), Error> {
        let (node, mut client) = self.connect(global)?;
        let what = format!("cannot {verb} consumer '{name}'");
        let Some(reset) = answered(&what, node, client.change_consumer(name, &change))? else {
            return Err(Error::failed(
                format!("the change to consumer '{name}' is unconfirmed"),
                format!("node {node} has made it, but a crash of that node could undo it"),
                "check it with `gossip list-consumers` on another host",
            ));
        };

        let text = describe(&escape::text(name), reset) + "\n";
        output::answer(global, &api::ConsumerChanged::new(name, reset), &text)
    }
}

/// Parses a consumer's name.
pub(crate) fn name(text: &str) -> Result<String, ConsumerError> {
    check_name(text).map(|()| text.to_owned())
}

/// Turns a node's refusal or silence into an error that begins with `what`.
pub(crate) fn answered<T>(what: &str, node: NodeId, answer: ConsumerResult<T>) -> Result<T, Error> {
    match answer {
        Ok(answer) => answer.map_err(|error| refused(what, &error)),
        Err(client::Error::Outdated(_)) => {
            let why = format!("node {node} runs an older release, which has no named consumers");
            Err(Error::failed(what, why, UPGRADE))
        }
        Err(error) => Err(Error::no_answer(node, &error)),
    }
}

const UPGRADE: &str = "upgrade every node first; `gossip list-members` shows their versions";

pub(crate) fn refused(what: &str, error: &ConsumerError) -> Error {
    let new =
        if matches!(error, ConsumerError::OtherTopics(_)) { Error::usage } else { Error::failed };
    new(what, error.to_string(), advice(error))
}

/// Says what to do about a refusal.
pub(crate) fn advice(error: &ConsumerError) -> &'static str {
    match error {
        ConsumerError::OtherTopics(_) => {
            "give the worker the consumer's topic or prefix, or another name"
        }
        ConsumerError::HasWorkers(_) => {
            "stop them first; `gossip list-consumers` shows their nodes"
        }
        ConsumerError::AlreadyPassed(_)
        | ConsumerError::UnknownMessage(_)
        | ConsumerError::AmbiguousId(..) => {
            "`gossip list-consumers` shows the oldest message that waits"
        }
        ConsumerError::TooManyConsumers => "remove the unused ones with `gossip remove-consumer`",
        ConsumerError::TooManySkips => {
            "let the consumer reach them first, or reset it to a later time"
        }
        ConsumerError::OldMember { .. } => UPGRADE,
        ConsumerError::NoMemberTable => "run the nodes with `--member-table on`",
        ConsumerError::NotCaughtUp => {
            "wait with `gossip check-node NODE --caught-up`, or use another host"
        }
        ConsumerError::NoRoom(_) => "clear some retained values, or remove unused consumers",
        _ => "`gossip list-consumers` shows the consumers",
    }
}

/// Says how much waits, such as "at least 20 messages and 1 gap".
pub(crate) fn waiting_text(lag: Lag) -> String {
    let bound = if lag.is_lower_bound { "at least " } else { "" };
    let gaps =
        if lag.gaps > 0 { format!(" and {}", count(lag.gaps, "gap")) } else { String::new() };
    format!("{bound}{}{gaps}", count(lag.messages, "message"))
}

//! JSON documents about named consumers.

use gossip_node::{ConsumerInfo, Lag, Reset, Topics, WorkerInfo};
use gossip_protocol::NodeId;
use schemars::JsonSchema;
use serde::Serialize;

/// The named consumers of a cluster, as one node sees them.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct ConsumerList {
    /// The node's number.
    pub(crate) node: NodeId,
    /// False if the node is cut off or catching up, so that the list may be out of date.
    pub(crate) caught_up: bool,
    /// The consumers, by name.
    pub(crate) consumers: Vec<Consumer>,
}

/// A named consumer.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Consumer {
    /// Its name.
    pub(crate) name: String,
    /// Its topic or prefix; null for all topics.
    pub(crate) topic: Option<String>,
    /// Whether `topic` is a prefix.
    pub(crate) is_prefix: bool,
    /// Its workers on all nodes, in the order in which they would take over.
    pub(crate) workers: Vec<Worker>,
    #[serde(flatten)]
    pub(crate) lag: ConsumerLag,
}

/// What a consumer has yet to handle. Other topics do not count.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct ConsumerLag {
    /// The messages that wait; null if the node cannot tell.
    pub(crate) lag_messages: Option<u64>,
    /// The gaps that wait; null if the node cannot tell.
    pub(crate) lag_gaps: Option<u64>,
    /// True if there may be more, because the node has stopped counting.
    pub(crate) lag_is_lower_bound: bool,
    /// The age of the oldest of them, or 0 if there is none; null if the node cannot tell.
    pub(crate) lag_us: Option<u64>,
    /// The id of the oldest of them; null if there is none.
    pub(crate) oldest_id: Option<String>,
}

/// One worker of a consumer.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Worker {
    /// The number of the node to which it is connected.
    pub(crate) node: NodeId,
    /// That node's name; null if it has none.
    pub(crate) name: Option<String>,
    /// Whether it works, or why not.
    pub(crate) state: WorkerState,
}

/// Whether a worker gets messages, or why not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum WorkerState {
    /// It gets the messages.
    Active,
    /// Another worker comes before it, or it is about to begin.
    Standby,
    /// Its node has not caught up with the cluster, or is stopping.
    CutOff,
    /// Its node does not see more live members than missing ones.
    Minority,
}

/// A consumer that was reset, told to skip a message, or removed.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct ConsumerChanged {
    /// The consumer's name.
    pub(crate) consumer: String,
    /// What was waiting before the change.
    pub(crate) lag_before: ConsumerLag,
    /// What is waiting after it.
    pub(crate) lag_after: ConsumerLag,
}

impl ConsumerChanged {
    pub(crate) fn new(name: &str, reset: Reset) -> Self {
        Self {
            consumer: name.into(),
            lag_before: reset.before.into(),
            lag_after: reset.after.into(),
        }
    }
}

impl From<ConsumerInfo> for Consumer {
    fn from(ConsumerInfo { name, topics, workers, lag, .. }: ConsumerInfo) -> Self {
        let (topic, is_prefix) = match topics {
            Topics::All => (None, false),
            Topics::One(topic) => (Some(topic.to_string()), false),
            Topics::Prefix(prefix) => (Some(prefix.to_string()), true),
        };
        let worker =
            |it: WorkerInfo| Worker { node: it.node, name: it.node_name, state: it.state.into() };
        Self {
            name,
            topic,
            is_prefix,
            workers: workers.into_iter().map(worker).collect(),
            lag: lag.into(),
        }
    }
}

impl From<Option<Lag>> for ConsumerLag {
    fn from(lag: Option<Lag>) -> Self {
        Self {
            lag_messages: lag.map(|lag| lag.messages),
            lag_gaps: lag.map(|lag| lag.gaps),
            lag_is_lower_bound: lag.is_some_and(|lag| lag.is_lower_bound),
            lag_us: lag.map(|lag| lag.time.as_micros() as u64),
            oldest_id: lag.and_then(|lag| lag.oldest).map(|id| id.to_string()),
        }
    }
}

impl From<gossip_node::WorkerState> for WorkerState {
    fn from(state: gossip_node::WorkerState) -> Self {
        match state {
            gossip_node::WorkerState::Active => Self::Active,
            gossip_node::WorkerState::CutOff => Self::CutOff,
            gossip_node::WorkerState::Minority => Self::Minority,
            _ => Self::Standby,
        }
    }
}

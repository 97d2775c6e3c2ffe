//! JSON documents about messages.

use gossip_protocol::{MessageId, NodeId, Path};
use gossip_sim::analysis::trace::{Coverage, Trace};
use schemars::JsonSchema;
use serde::Serialize;

use super::clusters::{ClusterView, TraceClocks};

/// A message that a node accepted.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct MessageSent {
    /// The message id, such as `8.1`.
    pub(crate) id: String,
    /// The number of other nodes known to hold the message; absent without `--replicas`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) replicas: Option<u64>,
    /// Present if a retained value was accepted although one that was set elsewhere may win.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) warning: Option<&'static str>,
}

/// The lines of stdin or of a request that a node accepted as messages.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct LinesSent {
    /// The node's number.
    pub(crate) node: NodeId,
    /// The number of messages accepted. With `--replicas`, it covers only the confirmed ones, as
    /// do `first`, `last` and `rate`.
    pub(crate) count: u64,
    /// The id of the first message; null if there was none.
    pub(crate) first: Option<String>,
    /// The id of the last message; null if there was none.
    pub(crate) last: Option<String>,
    /// The time taken to send them.
    pub(crate) elapsed_us: u64,
    /// Messages per second.
    pub(crate) rate: f64,
    /// The fewest other nodes known to hold one of the messages, up to the first that fell short;
    /// absent without `--replicas` or messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) replicas: Option<u64>,
    /// The first and last number of each range of lines that may or may not have been sent, because
    /// the node went away; absent if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) unknown_lines: Vec<[u64; 2]>,
}

/// The messages that a node stores.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct MessageList {
    /// The node's number.
    pub(crate) node: NodeId,
    /// The matching messages, in order of arrival.
    pub(crate) messages: Vec<Message>,
}

/// A message, as received by one node.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Message {
    /// The message id, such as `8.1`.
    pub(crate) id: String,
    #[serde(flatten)]
    pub(crate) text: Text,
    /// The node that sent the message.
    pub(crate) origin: NodeId,
    /// When the origin accepted the message, by the origin's clock.
    pub(crate) sent_at: String,
    /// When the first copy arrived, by this node's clock.
    pub(crate) received_at: String,
    /// The time from sending to the first copy's arrival, by the two nodes' clocks.
    pub(crate) latency_us: u64,
    /// True if the origin is not a local node, so that `latency_us` includes the offset between two
    /// hosts' clocks; otherwise absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) latency_uncorrected: Option<bool>,
    /// Whether this is the first time that the message is shown.
    pub(crate) unread: bool,
    /// The number of links that the first copy crossed.
    pub(crate) hops: u32,
    /// The number of copies whose paths were not kept.
    pub(crate) paths_dropped: u64,
    /// The path of each copy from the origin to this node; null marks a truncated middle.
    pub(crate) paths: Vec<Path>,
}

/// The retained values of a node.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct RetainedList {
    /// The node that was asked.
    pub(crate) node: NodeId,
    /// Whether it had caught up and no topic is unknown. If not, the command exits with 1.
    pub(crate) caught_up: bool,
    /// The topics whose current value the node lacks, in order. The empty topic stands for any that
    /// are not named.
    pub(crate) unknown_topics: Vec<String>,
    /// The values, ordered by topic.
    pub(crate) retained_values: Vec<RetainedValue>,
}

/// The retained value of a topic: of the messages sent with `--retain`, the one with the highest stamp.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct RetainedValue {
    /// The topic.
    pub(crate) topic: String,
    #[serde(flatten)]
    pub(crate) text: Text,
    /// The whole payload in Base64 (RFC 4648); absent if `text_exact` is true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) payload_base64: Option<String>,
    /// The message id, such as `8.1`.
    pub(crate) id: String,
    /// The node that sent the message.
    pub(crate) origin: NodeId,
    /// The order stamp, which is the same on all nodes. Compare stamps as text.
    pub(crate) stamp: String,
    /// When the origin accepted the message, by the origin's clock.
    pub(crate) sent_at: String,
}

/// An event in a subscription. Each is printed on its own line.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(crate) enum Followed {
    /// The next message of its sender.
    Delivered {
        /// The message id, such as `8.1`.
        id: String,
        /// The topic; empty if the message has none.
        topic: String,
        #[serde(flatten)]
        text: Text,
        /// The whole payload in Base64 (RFC 4648); absent if `text_exact` is true.
        #[serde(skip_serializing_if = "Option::is_none")]
        payload_base64: Option<String>,
        /// The node that sent the message.
        origin: NodeId,
        /// The order stamp, which is the same on all nodes. Compare stamps as text.
        stamp: String,
        /// Whether the node had the message before the command connected, or fetched it while
        /// catching up after its start.
        replayed: bool,
        /// When the origin accepted the message, by the origin's clock.
        sent_at: String,
        /// When the message arrived, by this node's clock.
        received_at: String,
    },
    /// Messages that the subscription will not get. They may have had any topic.
    Gap {
        #[serde(flatten)]
        gap: Gap,
    },
    /// A retained value was deleted, or lost in a restart of the cluster. Only with
    /// `--from retained`.
    Cleared {
        /// The id of the message that deleted it, or of the value that was lost.
        id: String,
        /// The topic.
        topic: String,
        /// The node that sent that message.
        origin: NodeId,
        /// The order stamp of that message.
        stamp: String,
    },
    /// The node is unreachable or may be missing messages. Only with `--connectivity`.
    CutOff,
    /// The follower is up to date. Only with `--connectivity`.
    CaughtUp,
}

/// Consecutive messages of one sender that were missed.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Gap {
    /// The node that sent them.
    pub(crate) origin: NodeId,
    /// The first missing id.
    pub(crate) first: String,
    /// The last missing id.
    pub(crate) last: String,
    /// The number of missing messages.
    pub(crate) count: u64,
    /// True if the gap stands for any number of earlier messages, of any senders; otherwise absent.
    /// `origin` is then 0, both ids are `0.0`, and `count` is 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unnamed: Option<bool>,
}

/// A message's payload.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub(crate) struct Text {
    /// The message text; see `text_exact`.
    pub(crate) text: String,
    /// Whether `text` is the whole payload. If not, it shows at most the first 64 KiB, with U+FFFD
    /// for invalid UTF-8, and `get-messages --output` gives the bytes.
    pub(crate) text_exact: bool,
    /// The length of the payload.
    pub(crate) payload_bytes: u64,
}

/// A message that reached the required coverage. A dead member of a cluster counts as lacking it.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct MessageAwaited {
    /// The network's name.
    pub(crate) network: String,
    #[serde(flatten)]
    pub(crate) reach: Reach,
    /// The members that the command could see; absent unless the network is a cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cluster: Option<ClusterView>,
}

/// The coverage of a message.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Reach {
    /// The message id, such as `8.1`.
    pub(crate) id: String,
    /// `have` / `node_count`; null if it cannot be determined for all nodes.
    pub(crate) coverage: Option<f64>,
    /// The number of nodes known to have received the message.
    pub(crate) have: u64,
    /// `have` plus the number of live nodes known to lack the message.
    pub(crate) node_count: u64,
    /// The number of nodes that could not be queried.
    pub(crate) unknown: u64,
    /// False if the network may have further nodes, which could not be queried.
    pub(crate) all_known: bool,
}

/// The traces of one or more messages.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Traces {
    /// The network's name.
    pub(crate) network: String,
    /// One trace per message.
    pub(crate) traces: Vec<Traced>,
    /// The members that the command could see; absent unless the network is a cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cluster: Option<ClusterView>,
}

/// How one message spread.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Traced {
    #[serde(flatten)]
    pub(crate) trace: Trace,
    /// Whether `text` is the whole payload. It is not if that is binary or above 64 KiB.
    pub(crate) text_exact: bool,
    /// The length of the payload; null if no node reported it.
    pub(crate) payload_bytes: Option<u64>,
    /// When the origin accepted the message, by the origin's clock.
    pub(crate) sent_at: String,
    /// How times from other hosts were treated; absent if all are from one clock.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) clocks: Option<TraceClocks>,
}

impl Reach {
    pub(crate) fn of(id: MessageId, coverage: Coverage) -> Self {
        let Coverage { have, nodes: node_count, unknown, all_known, value: coverage } = coverage;
        Self { id: id.to_string(), coverage, have, node_count, unknown, all_known }
    }
}

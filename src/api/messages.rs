//! The documents about messages.

use gossip_protocol::{NodeId, Path};
use gossip_sim::analysis::spread::{Coverage, Trace};
use schemars::JsonSchema;
use serde::Serialize;

use crate::compat;

/// A message that a node accepted.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct MessageSent {
    pub(crate) id: String,
}

/// The lines of stdin that a node accepted.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct LinesSent {
    pub(crate) node: NodeId,
    pub(crate) count: u64,
    /// The id of the first.
    pub(crate) first: Option<String>,
    /// The id of the last.
    pub(crate) last: Option<String>,
    pub(crate) elapsed_us: u64,
    /// Messages a second.
    pub(crate) rate: f64,
}

/// The messages that a node holds.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct MessageList {
    pub(crate) node: NodeId,
    pub(crate) messages: Vec<Message>,
}

/// A message, as one node has it.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Message {
    pub(crate) id: String,
    pub(crate) text: String,
    pub(crate) origin: NodeId,
    pub(crate) sent_at: String,
    pub(crate) received_at: String,
    /// From its sending to its first copy here, by the clocks of both ends.
    pub(crate) latency_us: u64,
    pub(crate) unread: bool,
    /// The links that the first copy crossed.
    pub(crate) hops: u32,
    /// Copies whose paths were not kept.
    pub(crate) paths_dropped: u64,
    /// Each from the origin to this node; null stands where a long one was cut.
    pub(crate) paths: Vec<Path>,
}

/// A message that came as far as it should.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct MessageAwaited {
    pub(crate) network: String,
    #[serde(flatten)]
    pub(crate) reach: Reach,
}

/// How far a message came.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Reach {
    pub(crate) id: String,
    /// `have` ÷ `node_count`; null where it is not known of all nodes.
    pub(crate) coverage: Option<f64>,
    /// The nodes known to have got it.
    pub(crate) have: u64,
    /// These, and the living nodes known to lack it.
    pub(crate) node_count: u64,
    /// The nodes that cannot be asked.
    pub(crate) unknown: u64,
    /// False where nodes have neighbours on other machines.
    pub(crate) all_known: bool,
}

/// How messages spread.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Traces {
    pub(crate) network: String,
    pub(crate) traces: Vec<Traced>,
}

/// How one message spread.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Traced {
    #[serde(flatten)]
    pub(crate) trace: Trace,
    pub(crate) sent_at: String,
    #[serde(flatten)]
    #[schemars(skip)]
    pub(crate) deprecated: compat::json::TraceFields,
}

impl Reach {
    pub(crate) fn of(trace: &Trace) -> Self {
        let Coverage { have, nodes: node_count, unknown, all_known, value: coverage } =
            trace.figures.coverage;
        Self { id: trace.id.to_string(), coverage, have, node_count, unknown, all_known }
    }
}

//! The documents that `--json` prints, and their schema.
//!
//! Only types listed in `documents!` can be printed, so the schema is always complete. Their doc
//! comments become the descriptions in the schema.

use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::Serialize;
use serde_json::{Value, json};

mod clusters;
mod consumers;
mod messages;
mod networks;
mod nodes;
mod studies;

pub(crate) use clusters::*;
pub(crate) use consumers::*;
pub(crate) use messages::*;
pub(crate) use networks::*;
pub(crate) use nodes::*;
pub(crate) use studies::*;

/// The format version. It increases if a field changes meaning, or is removed without having been
/// deprecated.
pub(crate) const FORMAT: u32 = 1;

/// A top-level JSON document.
pub(crate) trait Document: Serialize + Sized {
    /// Returns the document with its format version.
    fn written(&self) -> Value {
        #[derive(Serialize)]
        struct Numbered<T> {
            format: u32,
            #[serde(flatten)]
            fields: T,
        }
        json!(Numbered { format: FORMAT, fields: self })
    }
}

macro_rules! documents {
    ($($name:ident: $commands:literal,)*) => {
        $(impl Document for $name {})*

        fn all(generator: &mut SchemaGenerator) -> Vec<(Schema, &'static str)> {
            vec![$((generator.subschema_for::<$name>(), $commands),)*]
        }
    };
}

documents! {
    NetworkStarted: "start-network",
    Overview: "status",
    NetworkList: "list-networks",
    NetworkAwaited: "wait-network",
    NetworkRewired: "rewire-network",
    StrategySet: "set-strategy",
    NetworkStopped: "stop-network",
    MessageSent: "send-message",
    LinesSent: "send-message N -",
    MessageList: "get-messages",
    RetainedList: "get-retained",
    Followed: "follow-messages",
    ConsumerList: "list-consumers",
    ConsumerChanged: "reset-consumer, skip-message, remove-consumer",
    MessageAwaited: "wait-message",
    Traces: "trace-message",
    NetworkShown: "show-network",
    MemberList: "list-members",
    MemberEvent: "follow-members",
    MembersListed: "follow-members --mark-listed",
    PeerList: "list-peers",
    Event: "watch-network, run-node, start-network --foreground",
    NetworkDrawn: "plot-network",
    PageOpened: "open-network, open-playground, start-network --open",
    NodeChanged: "add-node, remove-node, start-node, kill-node, pause-node, resume-node, set-value, set-tags, forget-member",
    NodesChanged: "remove-node A-B, start-node A-B, kill-node A-B, pause-node A-B, resume-node A-B",
    FaultList: "inject-faults, partition-network, list-faults",
    NetworkHealed: "heal-network",
    Simulation: "simulate",
    Simulations: "simulate --seeds",
    Replay: "simulate --replay",
    Comparison: "compare-strategies",
    Results: "run-experiment, merge-results",
    Part: "run-experiment --shard",
    Plan: "run-experiment --check",
    Aggregation: "aggregate-network",
    NodeAttached: "attach-node",
    NodeChecked: "check-node",
    KeyMade: "new-key",
    PagesWritten: "man",
    Failure: "any command that fails",
}

/// A page that is being served.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct PageOpened {
    /// Its address, which includes the secret token.
    pub(crate) url: String,
}

/// A newly created key file.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct KeyMade {
    /// The path of the key file.
    pub(crate) file: String,
}

/// The man pages that were written.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct PagesWritten {
    /// The directory that contains them.
    pub(crate) directory: String,
    /// The number of pages.
    pub(crate) page_count: usize,
}

/// An error, printed on stderr.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Failure {
    /// What failed.
    pub(crate) error: String,
    /// The cause.
    pub(crate) why: String,
    /// The suggested next step.
    pub(crate) next: String,
    /// The exit code: 1 for a failure, 2 for invalid arguments or an invalid file.
    pub(crate) exit_code: u8,
    /// The messages that may have spread despite the error. Sending them again makes duplicates.
    /// After a pipe with `--replicas`, these are the accepted but unconfirmed lines. The list can then
    /// take about 250 kB with the default retention, and 1 MiB with any. On Linux, the command enlarges
    /// a pipe on stderr to fit. Elsewhere, or if stderr is a socket, read it while the command runs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) message_ids: Vec<String>,
}

/// Returns the JSON Schema of all `--json` output. Each document's title lists its commands.
#[must_use]
pub fn json_schema() -> Value {
    let settings = SchemaSettings::draft2020_12().for_serialize();
    let mut generator = settings.with_transform(RecursiveTransform(quote_seeds)).into_generator();
    let titled =
        |(schema, title): (Schema, &str)| json!({ "title": title, "$ref": schema.get("$ref") });
    let documents: Vec<Value> = all(&mut generator).into_iter().map(titled).collect();
    json!({
        "$schema": generator.settings().meta_schema,
        "properties": { "format": { "const": FORMAT, "description": "The format version." } },
        "required": ["format"],
        "anyOf": documents,
        "$defs": generator.take_definitions(true),
    })
}

/// Allows seeds to be strings, which is how integers above 2⁵³ are printed.
fn quote_seeds(schema: &mut Schema) {
    let fields = schema.get_mut("properties").and_then(Value::as_object_mut);
    for (_, field) in fields.into_iter().flatten().filter(|(name, _)| name.ends_with("seed")) {
        match &mut field["type"] {
            Value::Array(types) => types.insert(1, "string".into()),
            only => *only = json!([only, "string"]),
        }
    }
}

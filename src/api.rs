//! The documents of `--json`, as types, and their schema. The commands fill them in.
//!
//! Only a type in the table below can be printed, so the schema misses none. `docs/json.md` is made from the types and their comments.

use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::Serialize;
use serde_json::{Value, json};

use crate::compat;

mod messages;
mod networks;
mod nodes;
mod studies;

pub(crate) use messages::*;
pub(crate) use networks::*;
pub(crate) use nodes::*;
pub(crate) use studies::*;

/// Raised when a field goes away or changes its meaning; not for a new field.
const FORMAT: u32 = 1;

/// Something that a command prints for programs.
pub(crate) trait Document: Serialize + Sized {
    /// The name of its type in the schema.
    const NAME: &'static str;

    /// Its fields, after the number of the format.
    fn written(&self) -> Value {
        #[derive(Serialize)]
        struct Numbered<T> {
            format: u32,
            #[serde(flatten)]
            fields: T,
        }
        let mut document = json!(Numbered { format: FORMAT, fields: self });
        compat::json::add_fields(Self::NAME, &mut document);
        document
    }
}

macro_rules! documents {
    ($($name:ident: $commands:literal,)*) => {
        $(impl Document for $name {
            const NAME: &'static str = stringify!($name);
        })*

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
    MessageAwaited: "wait-message",
    Traces: "trace-message",
    NetworkShown: "show-network",
    PeerList: "list-peers",
    Event: "watch-network, run-node, start-network --foreground",
    NetworkDrawn: "plot-network",
    NodeChanged: "add-node, remove-node, start-node, kill-node, pause-node, resume-node, set-value",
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
    KeyMade: "new-key",
    PagesWritten: "man",
    Failure: "any command that fails",
}

/// A new key file.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct KeyMade {
    pub(crate) file: String,
}

/// The man pages that were written.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct PagesWritten {
    pub(crate) directory: String,
    pub(crate) page_count: usize,
}

/// An error. It goes to stderr.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Failure {
    /// What happened.
    pub(crate) error: String,
    pub(crate) why: String,
    /// What to do about it.
    pub(crate) next: String,
    pub(crate) exit_code: u8,
}

/// The JSON Schema of all that `--json` prints. Each document has the commands that print it as its title.
#[must_use]
pub fn json_schema() -> Value {
    let settings = SchemaSettings::draft2020_12().for_serialize();
    let mut generator = settings.with_transform(RecursiveTransform(quote_seeds)).into_generator();
    let titled =
        |(schema, title): (Schema, &str)| json!({ "title": title, "$ref": schema.get("$ref") });
    let documents: Vec<Value> = all(&mut generator).into_iter().map(titled).collect();
    let mut schema = json!({
        "$schema": generator.settings().meta_schema,
        "properties": { "format": { "const": FORMAT } },
        "required": ["format"],
        "anyOf": documents,
        "$defs": generator.take_definitions(true),
    });
    compat::json::add_to_schema(&mut schema);
    schema
}

/// Seeds may be above 2⁵³, and `escape::json` puts such numbers in quotes.
fn quote_seeds(schema: &mut Schema) {
    let fields = schema.get_mut("properties").and_then(Value::as_object_mut);
    for (_, field) in fields.into_iter().flatten().filter(|(name, _)| name.ends_with("seed")) {
        match &mut field["type"] {
            Value::Array(types) => types.insert(1, "string".into()),
            only => *only = json!([only, "string"]),
        }
    }
}

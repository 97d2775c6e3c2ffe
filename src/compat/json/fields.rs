//! The table of deprecated JSON fields and their successors.

use serde_json::{Value, json};

use super::computed;

/// A type of the schema that has deprecated fields.
pub(super) struct Object {
    /// Its key in `$defs`.
    pub(super) name: &'static str,
    /// The documents in which d697a66 printed it, each with the dotted path to it.
    pub(super) locations: &'static [(&'static str, &'static str)],
    pub(super) fields: &'static [Field],
    /// Fills in the nested [`Source::Computed`] fields that depend on this whole object.
    pub(super) compute: Option<fn(&mut Value)>,
}

pub(super) struct Field {
    pub(super) name: &'static str,
    pub(super) successor: &'static str,
    pub(super) source: Source,
}

/// Where a deprecated field gets its value.
pub(super) enum Source {
    /// It equals its successor.
    Renamed,
    /// It is a function of its successor.
    Converted { convert: fn(&Value) -> Value, schema: fn() -> Value, meaning: &'static str },
    /// The module [`computed`] supplies it.
    Computed { schema: fn() -> Value, meaning: &'static str },
}

const NODES: Field = renamed("nodes", "node_count");
const LINKS: Field = renamed("links", "link_count");
const MESSAGES: Field = renamed("messages", "message_count");
const UNREAD: Field = renamed("unread", "unread_count");

pub(super) const OBJECTS: &[Object] = &[
    object("NetworkStarted", &[("NetworkStarted", "")], &[NODES, LINKS]),
    object("NetworkRewired", &[("NetworkRewired", "")], &[NODES, LINKS]),
    object("Listed", &[("NetworkList", "networks")], &[NODES]),
    object("LinesSent", &[("LinesSent", "")], &[SECONDS]),
    object(
        "Fault",
        &[
            ("FaultList", "faults"),
            ("NetworkHealed", "healed"),
            ("NetworkShown", "faults"),
            ("NetworkDrawn", "faults"),
        ],
        &[renamed("from", "senders"), renamed("to", "receivers")],
    ),
    object("NetworkDrawn", &[("NetworkDrawn", "")], &[renamed("pieces", "components")]),
    object("LinkDrawn", &[("NetworkDrawn", "links")], &[renamed("doubted", "suspected")]),
    object("Totals", &[("NetworkShown", "totals")], &[NODES, MESSAGES, UNREAD]),
    object(
        "NodeShown",
        &[("NetworkShown", "nodes")],
        &[renamed("peers", "peer_count"), MESSAGES, UNREAD],
    ),
    object("Status", &[("NetworkShown", "nodes.status")], &[MESSAGES, UNREAD]),
    object(
        "PeerInfo",
        &[("NetworkShown", "nodes.status.peers")],
        &[renamed("unsettled", "in_flight"), renamed("settle_time_us", "ack_time_us")],
    ),
    object(
        "Limits",
        &[("NetworkShown", "nodes.status.limits")],
        &[renamed("unsettled_max", "in_flight_max")],
    ),
    object(
        "Counters",
        &[("NetworkShown", "totals.counters"), ("NetworkShown", "nodes.status.counters")],
        &[
            renamed("no_rooms_sent", "back_pressure_sent"),
            renamed("limit_unsettled_held_up", "limit_in_flight_held_up"),
            renamed("limit_unsettled_evicted", "limit_in_flight_evicted"),
        ],
    ),
    Object {
        compute: Some(computed::add_to_trace),
        ..object("Traced", &[("Traces", "traces")], &[PARTITIONS])
    },
    object("Figures", &[("Traces", "traces.figures")], &[renamed("complete", "all_told"), LINKS]),
    object("Coverage", &[("Traces", "traces.figures.coverage")], &[LIVE_NODES]),
    object("TraceNode", &[("Traces", "traces.nodes")], &[LACKS]),
    object("Receipt", &[("Traces", "traces.nodes.receipt")], &[renamed("paths", "path_count")]),
    object("TraceLink", &[("Traces", "traces.links")], &[LOWER_END, HIGHER_END]),
    object(
        "Simulation",
        &[("Simulation", "")],
        &[NODES, MESSAGES, renamed("latency_us", "latency_percentiles_us"), COMPLETE, CURVE],
    ),
];

const SECONDS: Field = Field {
    name: "seconds",
    successor: "elapsed_us",
    source: Source::Converted {
        convert: |elapsed_us| json!(elapsed_us.as_f64().map(|us| us / 1e6)),
        schema: || json!({ "type": "number" }),
        meaning: "The same duration in seconds.",
    },
};

const PARTITIONS: Field = Field {
    name: "partitions",
    successor: "links[].cuts",
    source: Source::Computed {
        schema: || array_of(array_of(array_of(array_of(json!({ "type": "integer" }))))),
        meaning: "The partitions in force, each as the `groups` of `list-faults`.",
    },
};

const LIVE_NODES: Field = Field {
    name: "nodes",
    successor: "node_count",
    source: Source::Computed {
        schema: || json!({ "type": "integer" }),
        meaning: "The nodes that are neither down nor removed, plus one if the origin has ended \
              or restarted.",
    },
};

const LACKS: Field = Field {
    name: "lacks",
    successor: "why",
    source: Source::Computed {
        schema: || json!({ "anyOf": [{ "$ref": "#/$defs/Lacks" }, { "type": "null" }] }),
        meaning: "Never `missed` or `restarted`: those are `not_yet`, `cut_off` or `unlinked`.",
    },
};

const LOWER_END: Field = Field {
    name: "u",
    successor: "nodes",
    source: Source::Converted {
        convert: |ends| ends[0].clone(),
        schema: || json!({ "$ref": "#/$defs/NodeId" }),
        meaning: "The end with the lower number.",
    },
};

const HIGHER_END: Field = Field {
    name: "v",
    successor: "nodes",
    source: Source::Converted {
        convert: |ends| ends[1].clone(),
        schema: || json!({ "$ref": "#/$defs/NodeId" }),
        meaning: "The end with the higher number.",
    },
};

const COMPLETE: Field = Field {
    name: "complete",
    successor: "everywhere_after_us",
    source: Source::Converted {
        convert: |after_us| json!(!after_us.is_null()),
        schema: || json!({ "type": "boolean" }),
        meaning: "Whether every live node got every message in time.",
    },
};

const CURVE: Field = Field {
    name: "coverage_over_time",
    successor: "spreads[].coverage_over_time",
    source: Source::Computed {
        schema: || array_of(json!({ "$ref": "#/$defs/Step" })),
        meaning: "The mean over all messages, at 101 evenly spaced times.",
    },
};

const fn object(
    name: &'static str,
    locations: &'static [(&'static str, &'static str)],
    fields: &'static [Field],
) -> Object {
    Object { name, locations, fields, compute: None }
}

const fn renamed(name: &'static str, successor: &'static str) -> Field {
    Field { name, successor, source: Source::Renamed }
}

fn array_of(items: Value) -> Value {
    json!({ "type": "array", "items": items })
}

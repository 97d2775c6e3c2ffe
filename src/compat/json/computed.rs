//! Deprecated JSON fields that have no exact successor, computed as d697a66 defined them.

use std::collections::BTreeMap;

use gossip_protocol::NodeRanges;
use gossip_sim::analysis::metrics::Spread;
use gossip_sim::analysis::trace::Faults;
use petgraph::unionfind::UnionFind;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The intervals of the coverage curve, which has one point more.
const CURVE_STEPS: u32 = 100;

/// The deprecated fields of `simulate` that need the individual deliveries.
#[derive(Debug, Serialize)]
pub(crate) struct SimulationFields {
    coverage_over_time: Vec<Value>,
}

impl SimulationFields {
    pub(crate) fn new(spread: &Spread) -> Self {
        let last = spread.latency(1.0).unwrap_or_default();
        let point = |step| {
            // The division rounds down, and the curve must still include the last delivery.
            let time = if step == CURVE_STEPS { last } else { last / CURVE_STEPS * step };
            let after_us = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
            json!({ "after_us": after_us, "coverage": spread.coverage_after(time) })
        };
        Self { coverage_over_time: (0..=CURVE_STEPS).map(point).collect() }
    }
}

/// The deprecated fields of a trace that need the faults in force.
#[derive(Debug, Serialize)]
pub(crate) struct TraceFields {
    partitions: Vec<Vec<NodeRanges>>,
}

impl TraceFields {
    pub(crate) fn new(faults: &Faults) -> Self {
        Self { partitions: faults.partitions.clone() }
    }
}

/// Adds `figures.coverage.nodes` and `nodes[].lacks` to one trace.
pub(super) fn add_to_trace(trace: &mut Value) {
    trace["figures"]["coverage"]["nodes"] = json!(possible_holders(trace));
    for index in 0..items(&trace["nodes"]).len() {
        let why = &trace["nodes"][index]["why"];
        trace["nodes"][index]["lacks"] = match why.as_str() {
            Some("missed") => json!("not_yet"),
            Some("restarted") => json!(reason_by_links(trace, index)),
            _ => why.clone(),
        };
    }
}

/// The live nodes, plus the origin's sending incarnation if that has ended.
fn possible_holders(trace: &Value) -> usize {
    let nodes = items(&trace["nodes"]);
    let live = nodes.iter().filter(|node| !is_any(&node["state"], &["down", "removed"])).count();
    let origin = nodes.iter().find(|node| node["node"] == trace["origin"]);
    let sender_lives = origin.is_some_and(|node| {
        node["receipt"]["hops"] == 0 || is_any(&node["why"], &["paused", "silent", "evicted"])
    });
    live + usize::from(!sender_lives)
}

/// Why the node at `index`, which is up, lacks the message, judging by connectivity alone.
fn reason_by_links(trace: &Value, index: usize) -> &'static str {
    let nodes = items(&trace["nodes"]);
    let number = |value: &Value| u32::deserialize(value).unwrap_or_default();
    let numbers: Vec<u32> = nodes.iter().map(|node| number(&node["node"])).collect();
    let indices: BTreeMap<u32, usize> = numbers.iter().copied().zip(0..).collect();

    let holders = || (0..nodes.len()).filter(|at| nodes[*at]["receipt"].is_object());
    let reaches_holder = |states: &[&str]| {
        let mut components = UnionFind::<usize>::new(nodes.len());
        for link in items(&trace["links"]).iter().filter(|link| is_any(&link["state"], states)) {
            if let [Some(u), Some(v)] = [0, 1].map(|end| indices.get(&number(&link["nodes"][end])))
            {
                components.union(*u, *v);
            }
        }
        holders().any(|holder| components.equiv(holder, index))
    };

    let partitions = Vec::deserialize(&trace["partitions"]).unwrap_or_default();
    let faults = Faults { partitions, ..Faults::default() };
    if reaches_holder(&["alive", "suspected"]) {
        "not_yet"
    } else if reaches_holder(&["alive", "suspected", "cut"])
        || holders().any(|holder| faults.cut(numbers[holder], numbers[index]))
    {
        "cut_off"
    } else {
        "unlinked"
    }
}

fn items(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}

fn is_any(value: &Value, words: &[&str]) -> bool {
    value.as_str().is_some_and(|word| words.contains(&word))
}

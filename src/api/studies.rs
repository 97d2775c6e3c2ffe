//! The documents of simulations, experiments and aggregations.

use std::collections::BTreeMap;

use gossip_protocol::{Aggregate, Mass, Mixing, NodeId, NodeRanges};
use gossip_sim::analysis::metrics::Estimate;
use schemars::JsonSchema;
use serde::Serialize;

use super::networks::{Graph, Spreading, Topology};
use crate::compat;

/// A network and its conditions.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Conditions {
    pub(crate) topology: Topology,
    pub(crate) node_count: u32,
    pub(crate) message_count: u32,
    /// Messages that went before, and are not measured.
    pub(crate) warm_up: u32,
    /// The origin of all messages; null where each drew its own.
    pub(crate) from: Option<u32>,
    pub(crate) interval_us: u64,
    pub(crate) relays: u8,
    pub(crate) spreading: Spreading,
    pub(crate) delay_us: u64,
    pub(crate) jitter_us: u64,
    pub(crate) loss: f64,
    /// `covered` or `quiet`.
    pub(crate) until: &'static str,
    /// Whether links stood from the beginning, so that control traffic lacks the greetings of the start.
    pub(crate) greetings_left_out: bool,
    pub(crate) time_limit_us: u64,
}

/// One simulated run.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Simulation {
    #[serde(flatten)]
    pub(crate) conditions: Conditions,
    #[serde(flatten)]
    pub(crate) run: Simulated,
    pub(crate) graph: Graph,
    #[serde(flatten)]
    #[schemars(skip)]
    pub(crate) deprecated: compat::json::SimulationFields,
}

/// What was measured in a run.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Simulated {
    pub(crate) seed: u64,
    pub(crate) graph_seed: u64,
    pub(crate) noise_seed: u64,
    pub(crate) incidents: Vec<Incident>,
    /// Null where some living node lacks a message.
    pub(crate) everywhere_after_us: Option<u64>,
    /// `quiet`, `covered`, `time_limit` or `interrupted`.
    pub(crate) ended: &'static str,
    /// No copy was under way at the end.
    pub(crate) quiet: bool,
    pub(crate) last_copy_us: Option<u64>,
    /// Messages that were never sent.
    pub(crate) unsent: u32,
    /// Simulated time.
    pub(crate) elapsed_us: u64,
    pub(crate) coverage: Option<f64>,
    /// Over all deliveries: `p50`, `p90`, `p99` and `max`.
    pub(crate) latency_percentiles_us: BTreeMap<String, Option<u64>>,
    pub(crate) last_delivery_hop: u32,
    pub(crate) relative_message_redundancy: Option<f64>,
    /// Copies sent, repairs included.
    pub(crate) copies: u64,
    pub(crate) repairs: u64,
    /// Copies that held the text.
    pub(crate) with_text: u64,
    /// Of all copies, as frames.
    pub(crate) bytes: u64,
    pub(crate) control: Traffic,
    pub(crate) spreads: Vec<Spread>,
}

/// The datagrams that held no copy.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Traffic {
    pub(crate) datagrams: u64,
    pub(crate) bytes: u64,
}

/// How one simulated message spread.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Spread {
    pub(crate) id: String,
    pub(crate) origin: NodeId,
    pub(crate) sent_after_us: u64,
    /// The nodes that got it.
    pub(crate) reached: u64,
    /// The nodes that should have.
    pub(crate) node_count: u64,
    /// Until a share of them had it: `p50`, `p90`, `p99` and `p100`.
    pub(crate) time_to_us: BTreeMap<String, Option<u64>>,
    pub(crate) last_delivery_hop: u32,
    pub(crate) coverage_over_time: Vec<Step>,
}

/// The coverage at a time after the sending.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Step {
    pub(crate) after_us: u64,
    pub(crate) coverage: f64,
}

/// Something that was done to a simulated network.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Incident {
    pub(crate) after_us: u64,
    /// `add`, `kill`, `start`, `pause`, `resume`, `remove`, `partition`, `heal`, `rewire`, `set_strategy` or `links`.
    pub(crate) kind: &'static str,
    #[serde(flatten)]
    pub(crate) detail: Detail,
}

/// What there is to say of an incident.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(untagged)]
pub(crate) enum Detail {
    /// These nodes, both ends of each range included.
    Nodes { ranges: NodeRanges },
    /// Nodes that each run draws anew.
    Share { share: f64 },
    /// For `add`: how many nodes.
    Add { added: u32 },
    /// For `rewire`.
    Rewire { min_peers: u32, max_peers: u32 },
    /// For `set_strategy`.
    Strategy { strategy: String },
    /// For `links`.
    Links { delay_us: u64, jitter_us: u64, loss: f64, duplicate: f64, reorder: f64, corrupt: f64 },
    /// For `heal`.
    Heal {},
}

/// Runs from several seeds.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Simulations {
    #[serde(flatten)]
    pub(crate) conditions: Conditions,
    pub(crate) incidents: Vec<Incident>,
    /// The runs in which every node got every message.
    pub(crate) everywhere: usize,
    pub(crate) figures: BTreeMap<&'static str, Option<Mean>>,
    pub(crate) runs: Vec<Run>,
}

/// One of several runs. Each figure is a further field: a number, or null.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Run {
    pub(crate) seed: u64,
    #[serde(flatten)]
    pub(crate) values: BTreeMap<&'static str, Option<serde_json::Number>>,
}

/// A figure over several runs.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Mean {
    pub(crate) mean: f64,
    /// Half the width of the 95 % confidence interval.
    pub(crate) margin_95: Option<f64>,
    /// The runs that have this figure.
    pub(crate) run_count: usize,
    /// What a published law says, where it was compared with one.
    pub(crate) theory: Option<f64>,
}

/// A real message beside simulations of it.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Replay {
    pub(crate) id: String,
    pub(crate) seed: u64,
    pub(crate) run_count: u64,
    pub(crate) loss: f64,
    pub(crate) figures: BTreeMap<&'static str, Replayed>,
}

/// A figure in both worlds.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Replayed {
    pub(crate) measured: Option<f64>,
    pub(crate) simulated: Option<Mean>,
}

/// Strategies under the same conditions.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Comparison {
    #[serde(flatten)]
    pub(crate) conditions: Conditions,
    pub(crate) cases: Vec<Case>,
}

/// One combination of the things that vary.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Case {
    pub(crate) values: BTreeMap<String, String>,
    pub(crate) run_count: usize,
    pub(crate) figures: BTreeMap<&'static str, Option<Mean>>,
}

/// The results of an experiment; `results.json` holds the same.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Results {
    pub(crate) title: String,
    /// The version of `gossip`.
    pub(crate) program: &'static str,
    pub(crate) seed_count: u32,
    /// The first.
    pub(crate) seed: u64,
    pub(crate) run_count: usize,
    pub(crate) cases: Vec<Case>,
    pub(crate) expectations: Vec<Expectation>,
}

/// A figure beside what was expected of it.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Expectation {
    /// An index into `cases`.
    pub(crate) case: usize,
    pub(crate) figure: &'static str,
    /// `mean`, or a percentile such as `p95`.
    pub(crate) of: String,
    pub(crate) measured: Option<f64>,
    pub(crate) wanted: String,
    /// The value in the paper.
    pub(crate) printed: Option<f64>,
    pub(crate) holds: bool,
}

/// A shard of an experiment that is done.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Part {
    pub(crate) part: u64,
    pub(crate) part_count: u64,
    pub(crate) run_count: usize,
}

/// What an experiment would run.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Plan {
    pub(crate) title: String,
    pub(crate) case_count: usize,
    pub(crate) run_count: usize,
    pub(crate) estimated_us: u64,
}

/// A figure that all nodes computed together.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Aggregation {
    pub(crate) figure: Aggregate,
    /// Null unless the nodes agree.
    pub(crate) answer: Option<f64>,
    /// By the values at the start, where all are known.
    pub(crate) exact: Option<f64>,
    pub(crate) lowest: Option<f64>,
    pub(crate) highest: Option<f64>,
    pub(crate) mixing: Mixing,
    pub(crate) round_us: u64,
    pub(crate) rounds_taken: usize,
    pub(crate) node_count: usize,
    /// They do not answer any more.
    pub(crate) silent: Vec<NodeId>,
    /// They did not hear of it.
    pub(crate) left_out: Vec<NodeId>,
    /// All that the nodes brought in.
    pub(crate) whole: Mass,
    /// The part of it that no answering node holds.
    pub(crate) missing_mass: Option<Mass>,
    pub(crate) rounds: Vec<Round>,
    #[serde(flatten)]
    pub(crate) world: World,
}

/// The estimates when a round began.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Round {
    pub(crate) round: usize,
    pub(crate) lowest: Option<f64>,
    pub(crate) highest: Option<f64>,
    /// As a share of that at the start.
    pub(crate) variance: Option<f64>,
    /// The same by the published law, where it holds.
    pub(crate) law: Option<f64>,
}

/// Where an aggregation ran.
#[derive(Clone, Debug, Serialize, JsonSchema)]
#[serde(untagged)]
pub(crate) enum World {
    /// On processes.
    Processes { network: String },
    /// In the simulator.
    Simulated { topology: Topology, seed: u64 },
}

impl Mean {
    pub(crate) fn of(Estimate { runs, mean, margin, .. }: Estimate) -> Self {
        Self { mean, margin_95: margin, run_count: runs, theory: None }
    }
}

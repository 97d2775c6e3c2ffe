//! The JSON documents of simulations, experiments and aggregations.

use std::collections::BTreeMap;

use gossip_protocol::{Aggregate, Mass, Mixing, NodeId, NodeRanges, Volume};
use gossip_sim::analysis::run_metrics::Summary;
use schemars::JsonSchema;
use serde::Serialize;

use super::networks::{Graph, Spreading, Topology};

/// The network, workload and link conditions of a run.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Conditions {
    /// The topology.
    pub(crate) topology: Topology,
    /// The number of nodes at the start.
    pub(crate) node_count: u32,
    /// The number of measured messages.
    pub(crate) message_count: u32,
    /// The number of unmeasured messages sent first. With a tree per sender, each measured sender sends at least one.
    pub(crate) warm_up: u32,
    /// The origin of all messages; null if each had a random one.
    pub(crate) from: Option<u32>,
    /// The time between messages.
    pub(crate) interval_us: u64,
    /// The most copies of a message that the flood sends on one link.
    pub(crate) relays: u8,
    /// The strategy and its switches.
    pub(crate) spreading: Spreading,
    /// The initial one-way delay of a link that has no latency from a file or from regions.
    pub(crate) delay_us: u64,
    /// The initial maximum random delay added to a datagram.
    pub(crate) jitter_us: u64,
    /// The initial fraction of datagrams lost, from 0 to 1.
    pub(crate) loss: f64,
    /// The stop condition: `covered` or `quiet`.
    pub(crate) until: &'static str,
    /// Always true: links start established, so control traffic excludes the initial handshakes.
    pub(crate) greetings_left_out: bool,
    /// The time after which the run ends, complete or not.
    pub(crate) time_limit_us: u64,
    /// Message size, bandwidths, regions, churn and node settings.
    pub(crate) workload: Workload,
    /// All conditions in words, one entry per line of text.
    pub(crate) description: Vec<String>,
}

/// What a run sends and what it runs on.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Workload {
    /// The size of each payload; null for short texts.
    pub(crate) payload_bytes: Option<usize>,
    /// `separate` if each node has a host of its own, or `shared` if all are on loopback.
    pub(crate) hosts: &'static str,
    /// The classes of `--uplink`; empty without it.
    pub(crate) uplink: Vec<BandwidthClass>,
    /// The classes of `--downlink`; empty without it.
    pub(crate) downlink: Vec<BandwidthClass>,
    /// The number of nodes with bandwidths in the topology file. These apply in a direction that
    /// has no classes.
    pub(crate) file_host_count: usize,
    /// The regions, whose latencies replace `delay_us`; null if there are none.
    pub(crate) regions: Option<Regions>,
    /// Random crashes and restarts; null if there are none.
    pub(crate) churn: Option<Churn>,
    /// The nodes that pass on no messages but their own; null if all relay.
    pub(crate) non_relaying: Option<NodeSelection>,
    /// The idle time of `--settle`; 0 without it.
    pub(crate) settle_us: u64,
    /// How long nodes hold frames; 0 if they do not.
    pub(crate) batch_us: u64,
    /// The node options that differ from their defaults. The names of durations end in `_us`.
    pub(crate) node_options: BTreeMap<String, serde_json::Value>,
    /// The limits that differ from their defaults.
    pub(crate) limits: BTreeMap<String, u64>,
    /// The timings that differ from their defaults. The names of durations end in `_us`.
    pub(crate) timing: BTreeMap<String, u64>,
}

/// Nodes that have the same bandwidth.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct BandwidthClass {
    /// The bandwidth of each, including IP and UDP headers; null if unlimited.
    pub(crate) bits_per_second: Option<u64>,
    /// The nodes.
    pub(crate) selection: NodeSelection,
}

/// Specific nodes, or a random selection that depends on the graph seed.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NodeSelection {
    /// The fraction of the nodes that no other class lists, from 0 to 1; null for specific nodes.
    pub(crate) share: Option<f64>,
    /// Inclusive ranges of node numbers; null for a random selection.
    pub(crate) ranges: Option<NodeRanges>,
}

/// Groups of nodes, and the latencies between them.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Regions {
    /// The name of each region.
    pub(crate) names: Vec<String>,
    /// One-way latencies, by sender and then receiver, in the order of `names`.
    pub(crate) latencies_us: Vec<Vec<u64>>,
    /// Which nodes are in which region.
    pub(crate) placement: Vec<RegionClass>,
}

/// Nodes that are in the same region.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct RegionClass {
    /// The region's name.
    pub(crate) region: String,
    /// The nodes.
    pub(crate) selection: NodeSelection,
}

/// Random crashes and restarts. A single run lists them in `incidents`.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Churn {
    /// The crashes per running node and second.
    pub(crate) rate_per_second: f64,
    /// The time from a crash to the restart.
    pub(crate) downtime_us: u64,
    /// How long nodes keep crashing, from the start of measuring.
    pub(crate) period_us: u64,
    /// How long they did so before that; 0 if all were up at the first message.
    pub(crate) lead_in_us: u64,
}

/// One simulated run.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Simulation {
    #[serde(flatten)]
    pub(crate) conditions: Conditions,
    #[serde(flatten)]
    pub(crate) run: Simulated,
    /// Metrics of the initial graph.
    pub(crate) graph: Graph,
    /// One entry per node; null above 10,000 nodes or 100,000 nodes × messages. `--csv` has no
    /// such limit.
    pub(crate) node_results: Option<Vec<NodeResult>>,
}

/// One node of a simulated run.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NodeResult {
    /// The node's number.
    pub(crate) node: NodeId,
    /// Its name in the topology file; null if it has none.
    pub(crate) label: Option<String>,
    /// Its region; null without regions.
    pub(crate) region: Option<String>,
    /// The bandwidth of its uplink; null if unlimited.
    pub(crate) uplink_bits_per_second: Option<u64>,
    /// The bandwidth of its downlink; null if unlimited.
    pub(crate) downlink_bits_per_second: Option<u64>,
    /// Whether it passes on the messages of others.
    pub(crate) relaying: bool,
    /// Whether it was running or paused at the end. If not, coverage ignores what it missed.
    pub(crate) alive: bool,
    /// For each message of `spreads`, the time from sending to its first delivery; 0 at its origin,
    /// and null if it never arrived.
    pub(crate) delivery_us: Vec<Option<u64>>,
    /// For each message of `spreads`, why it never arrived: `down`, `cut_off`, `lost`, `queue`,
    /// `never_sent` or `pending`; null if it did.
    pub(crate) causes: Vec<Option<&'static str>>,
}

/// The measurements of one run.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Simulated {
    /// The random seed that reproduces the run.
    pub(crate) seed: u64,
    /// The random seed of the graph.
    pub(crate) graph_seed: u64,
    /// The random seed of partners, timers, losses and delays.
    pub(crate) noise_seed: u64,
    /// The faults and events, in order of time. With `--churn`, one entry at time 0 has the nodes that
    /// are down then, and the measured crashes follow.
    pub(crate) incidents: Vec<Incident>,
    /// When every live node had every message; null if that never happened.
    pub(crate) everywhere_after_us: Option<u64>,
    /// Why the run ended: `quiet`, `covered`, `time_limit` or `interrupted`.
    pub(crate) ended: &'static str,
    /// Whether no copy or acknowledgement was outstanding at the end.
    pub(crate) quiet: bool,
    /// When the last copy arrived; null if none did.
    pub(crate) last_copy_us: Option<u64>,
    /// The number of messages that were never sent.
    pub(crate) unsent: u32,
    /// The simulated duration of the run.
    pub(crate) elapsed_us: u64,
    /// The fraction of nodes reached, over all messages; null if none was sent, or if all nodes
    /// went down first.
    pub(crate) coverage: Option<f64>,
    /// Delivery latency over all messages: `p50`, `p90`, `p99` and `max`.
    pub(crate) latency_percentiles_us: BTreeMap<String, Option<u64>>,
    /// The rounds until the last delivery; null unless a single message spread in aligned rounds.
    pub(crate) last_delivery_round: Option<u64>,
    /// The most hops that a first copy took.
    pub(crate) last_delivery_hop: u32,
    /// m / (n - 1) - 1 for m copies with a payload and n nodes reached; null if nothing was
    /// delivered.
    pub(crate) relative_message_redundancy: Option<f64>,
    /// The number of copies sent, including repairs and copies without a payload.
    pub(crate) copies: u64,
    /// The number of copies sent by repair.
    pub(crate) repairs: u64,
    /// The number of copies that carried the payload.
    pub(crate) with_text: u64,
    /// The size of all copies, as frames.
    pub(crate) bytes: u64,
    /// The datagrams without a copy. They include idle traffic, so they grow with `elapsed_us`.
    pub(crate) control: Traffic,
    /// The fraction of deliveries with a repair on their path; null if nothing was delivered.
    pub(crate) repaired_share: Option<f64>,
    /// The datagrams that a message caused, without idle traffic; null unless `quiet`.
    pub(crate) datagrams_per_message: Option<f64>,
    /// Their size, without IP and UDP headers; null unless `quiet`.
    pub(crate) bytes_per_message: Option<f64>,
    /// All datagrams of the run.
    pub(crate) traffic: RunTraffic,
    /// The datagrams that full queues dropped after the warm-up, idle ones included.
    pub(crate) queue_drops: u64,
    /// The nodes that coverage lacks, summed over messages, by cause: `down`, `cut_off`, `lost`,
    /// `queue`, `never_sent` and `pending`.
    pub(crate) missed: BTreeMap<&'static str, u64>,
    /// The mean time from a crash until a neighbour declared the node dead; null if there was none,
    /// or if the run ended first.
    pub(crate) first_detection_us: Option<u64>,
    /// The same until all its running neighbours had.
    pub(crate) last_detection_us: Option<u64>,
    /// How often a node suspected a neighbour that was running or paused.
    pub(crate) false_suspicions: u64,
    /// How often it declared such a neighbour dead.
    pub(crate) false_deaths: u64,
    /// The crashes that no neighbour detected before a restart or the end of the run.
    pub(crate) undetected_crashes: u64,
    /// The fraction of deliveries whose last hop is no link of the topology; null without
    /// deliveries, or with partners from all nodes.
    pub(crate) off_topology_share: Option<f64>,
    /// One entry per measured message.
    pub(crate) spreads: Vec<Spread>,
}

/// The datagrams of a simulated run, including lost ones. `total` is the sum of the other fields.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct RunTraffic {
    /// Everything that the nodes sent: the packets of `--capture`.
    pub(crate) total: Volume,
    /// What they sent during the warm-up. The other parts exclude it.
    pub(crate) in_warm_up: Volume,
    /// Datagrams with a payload that the strategy sent.
    pub(crate) for_payload: Volume,
    /// Acknowledgements, copies without a payload, and strategy signals about a message.
    pub(crate) for_signals: Volume,
    /// Probes, id listings, requests and the copies sent in reply.
    pub(crate) for_repair: Volume,
    /// Heartbeats, handshakes, overlay maintenance and the periodic calls of pull strategies.
    pub(crate) idle: Volume,
}

/// The datagrams that carried no copy of a message.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Traffic {
    /// The number of datagrams.
    pub(crate) datagrams: u64,
    /// Their total size.
    pub(crate) bytes: u64,
}

/// How one simulated message spread.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Spread {
    /// The message's id.
    pub(crate) id: String,
    /// The node that sent it.
    pub(crate) origin: NodeId,
    /// When it was sent, from the start of measuring.
    pub(crate) sent_after_us: u64,
    /// The number of nodes that received it.
    pub(crate) reached: u64,
    /// The number of nodes that should have received it.
    pub(crate) node_count: u64,
    /// The time until a percentage of those nodes had it: `p50`, `p90`, `p99` and `p100`; null if
    /// never.
    pub(crate) time_to_us: BTreeMap<String, Option<u64>>,
    /// The most hops that a first copy took.
    pub(crate) last_delivery_hop: u32,
    /// The coverage curve.
    pub(crate) coverage_over_time: Vec<Step>,
}

/// A point of a coverage curve.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Step {
    /// The time since the message was sent.
    pub(crate) after_us: u64,
    /// The fraction of nodes reached by then.
    pub(crate) coverage: f64,
}

/// A fault or event in a simulated network.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Incident {
    /// When it took effect, from the start of measuring.
    pub(crate) after_us: u64,
    /// `add`, `kill`, `start`, `pause`, `resume`, `remove`, `partition`, `heal`, `rewire`,
    /// `set_strategy` or `links`.
    pub(crate) kind: &'static str,
    #[serde(flatten)]
    pub(crate) detail: Detail,
}

/// The details of a fault or event.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(untagged)]
pub(crate) enum Detail {
    /// Specific nodes.
    Nodes {
        /// Inclusive ranges of node numbers.
        ranges: NodeRanges,
    },
    /// A random selection, which differs between runs.
    Share {
        /// The fraction of nodes, from 0 to 1.
        share: f64,
    },
    /// For `add`.
    Add {
        /// The number of nodes added.
        added: u32,
    },
    /// For `rewire`.
    Rewire {
        /// The minimum number of neighbours.
        min_peers: u32,
        /// The maximum number of neighbours.
        max_peers: u32,
    },
    /// For `set_strategy`.
    Strategy {
        /// The new strategy.
        strategy: String,
    },
    /// For `links`.
    Links {
        /// The one-way delay.
        delay_us: u64,
        /// The maximum random delay added.
        jitter_us: u64,
        /// The fraction of datagrams lost.
        loss: f64,
        /// The fraction of datagrams duplicated.
        duplicate: f64,
        /// The fraction of datagrams reordered.
        reorder: f64,
        /// The fraction of datagrams corrupted.
        corrupt: f64,
    },
    /// For `heal`.
    Heal {},
}

/// The runs of one scenario with consecutive seeds.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Simulations {
    #[serde(flatten)]
    pub(crate) conditions: Conditions,
    /// The scheduled faults and events, in order of time.
    pub(crate) incidents: Vec<Incident>,
    /// The number of runs in which every node received every message.
    pub(crate) everywhere: usize,
    /// Each metric's mean; null if no run has the metric.
    pub(crate) figures: BTreeMap<&'static str, Option<Mean>>,
    /// The completed runs, by seed.
    pub(crate) runs: Vec<Run>,
}

/// One of several runs. Each metric is an additional field: a number, or null.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Run {
    /// The run's random seed.
    pub(crate) seed: u64,
    #[serde(flatten)]
    pub(crate) values: BTreeMap<&'static str, Option<serde_json::Number>>,
}

/// A metric's mean over several runs.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Mean {
    /// The arithmetic mean.
    pub(crate) mean: f64,
    /// The lower end of the 95% confidence interval: Wilson's for a proportion, and otherwise
    /// Student's t, cut to the metric's range. Null for a mean of a single run.
    pub(crate) low_95: Option<f64>,
    /// The upper end of that interval.
    pub(crate) high_95: Option<f64>,
    /// The half-width of the uncut t-interval, which may leave the metric's range; null for a
    /// single run. Prefer `low_95` and `high_95`.
    pub(crate) margin_95: Option<f64>,
    /// For a proportion, the number of trials that succeeded; otherwise null.
    pub(crate) successes: Option<u64>,
    /// For a proportion, the number of trials; otherwise null.
    pub(crate) trials: Option<u64>,
    /// The number of runs that have this metric.
    pub(crate) run_count: usize,
    /// The value that a model predicts; null if none applies.
    pub(crate) theory: Option<f64>,
}

/// A real message compared with simulations of it.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Replay {
    /// The message's id.
    pub(crate) id: String,
    /// The random seed of the first simulated run.
    pub(crate) seed: u64,
    /// The number of simulated runs.
    pub(crate) run_count: u64,
    /// The observed fraction of copies lost, which the simulations use.
    pub(crate) loss: f64,
    /// The compared metrics, by name.
    pub(crate) figures: BTreeMap<&'static str, Replayed>,
}

/// A metric of a real message and of its simulations.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Replayed {
    /// The real value; null if undefined.
    pub(crate) measured: Option<f64>,
    /// The mean of the simulations; null unless all runs have the metric.
    pub(crate) simulated: Option<Mean>,
}

/// Strategies compared under the same conditions.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Comparison {
    #[serde(flatten)]
    pub(crate) conditions: Conditions,
    /// One entry per strategy and world.
    pub(crate) cases: Vec<Case>,
}

/// One combination of the options that vary.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Case {
    /// The value of each option that varies.
    pub(crate) values: BTreeMap<String, String>,
    /// The strategy with all its parameters, and its switches.
    pub(crate) spreading: Spreading,
    /// Message size, bandwidths, regions, churn and node settings.
    pub(crate) workload: Workload,
    /// The number of completed runs.
    pub(crate) run_count: usize,
    /// Each metric's mean; null if no run has the metric.
    pub(crate) figures: BTreeMap<&'static str, Option<Mean>>,
    /// The scheduled faults and events, in order of time.
    pub(crate) incidents: Vec<Incident>,
    /// All conditions of this case in words, one entry per line of text.
    pub(crate) description: Vec<String>,
}

/// The results of an experiment, as also written to `results.json`.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Results {
    /// The experiment's title.
    pub(crate) title: String,
    /// The version of `gossip` that wrote this document.
    pub(crate) program: &'static str,
    /// The number of runs planned per case.
    pub(crate) seed_count: u32,
    /// The random seed of each case's first run.
    pub(crate) seed: u64,
    /// The number of completed runs.
    pub(crate) run_count: usize,
    /// One entry per combination.
    pub(crate) cases: Vec<Case>,
    /// One entry per expectation and case; empty while runs are missing.
    pub(crate) expectations: Vec<Expectation>,
    /// The conditions in words, one entry per line of text.
    pub(crate) description: Vec<String>,
    /// The versions of `gossip` that made the runs.
    pub(crate) versions: Vec<RunVersion>,
}

/// The runs that one version of `gossip` made.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct RunVersion {
    /// Such as `0.1.3`, or `0.1.2 or earlier` if it was inferred from the folder; null if unknown.
    pub(crate) version: Option<String>,
    /// The number of runs.
    pub(crate) run_count: usize,
}

/// The result of checking an expectation in one case.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Expectation {
    /// An index into `cases`.
    pub(crate) case: usize,
    /// The metric's name.
    pub(crate) figure: &'static str,
    /// The statistic: `mean`, `min`, `max`, or a percentile such as `p95`.
    pub(crate) of: String,
    /// The statistic's value; null if too many runs lack the metric.
    pub(crate) measured: Option<f64>,
    /// The condition, as text.
    pub(crate) wanted: String,
    /// The published value, if the file gives one.
    pub(crate) printed: Option<f64>,
    /// Whether the condition is met.
    pub(crate) holds: bool,
}

/// One shard of an experiment.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Part {
    /// The shard's number, from 1.
    pub(crate) part: u64,
    /// The number of shards.
    pub(crate) part_count: u64,
    /// The number of runs in its results folder.
    pub(crate) run_count: usize,
}

/// The runs that an experiment would execute.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Plan {
    /// The experiment's title.
    pub(crate) title: String,
    /// The number of cases.
    pub(crate) case_count: usize,
    /// The number of runs in the selected shard.
    pub(crate) run_count: usize,
    /// The estimated wall-clock time on this machine.
    pub(crate) estimated_us: u64,
}

/// An aggregate that the nodes computed by gossip.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Aggregation {
    /// The aggregate function.
    pub(crate) figure: Aggregate,
    /// The result; null unless the nodes agree.
    pub(crate) answer: Option<f64>,
    /// What some nodes agree on while the others have no estimate; otherwise null.
    pub(crate) partial_answer: Option<f64>,
    /// The true aggregate of the initial values; null unless all are known.
    pub(crate) exact: Option<f64>,
    /// The lowest final estimate; null if there is none.
    pub(crate) lowest: Option<f64>,
    /// The highest final estimate; null if there is none.
    pub(crate) highest: Option<f64>,
    /// How partners combined their estimates.
    pub(crate) mixing: Mixing,
    /// The length of a round.
    pub(crate) round_us: u64,
    /// The number of rounds until agreement, or all rounds if there is none.
    pub(crate) rounds_taken: usize,
    /// The number of participating nodes that responded.
    pub(crate) node_count: usize,
    /// The nodes that stopped responding.
    pub(crate) silent: Vec<NodeId>,
    /// The nodes that the aggregation never reached.
    pub(crate) left_out: Vec<NodeId>,
    /// The total initial mass.
    pub(crate) whole: Mass,
    /// The mass that no responding node holds; null if unknown, and for `min` and `max`.
    pub(crate) missing_mass: Option<Mass>,
    /// The estimates in each round.
    pub(crate) rounds: Vec<Round>,
    #[serde(flatten)]
    pub(crate) world: World,
}

/// The estimates at the start of a round.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Round {
    /// The round's number, from 0.
    pub(crate) round: usize,
    /// The lowest estimate; null if there is none.
    pub(crate) lowest: Option<f64>,
    /// The highest estimate; null if there is none.
    pub(crate) highest: Option<f64>,
    /// The variance relative to round 0; null if undefined.
    pub(crate) variance: Option<f64>,
    /// The relative variance that the published model predicts; null if it does not apply.
    pub(crate) law: Option<f64>,
}

/// Where an aggregation ran.
#[derive(Clone, Debug, Serialize, JsonSchema)]
#[serde(untagged)]
pub(crate) enum World {
    /// On processes.
    Processes {
        /// The name of the network.
        network: String,
    },
    /// In the simulator.
    Simulated {
        /// The topology.
        topology: Topology,
        /// The random seed that reproduces the run.
        seed: u64,
    },
}

impl Mean {
    pub(crate) fn of(Summary { estimate, interval, proportion, .. }: Summary) -> Self {
        Self {
            mean: estimate.mean,
            low_95: interval.map(|interval| interval.low),
            high_95: interval.map(|interval| interval.high),
            margin_95: estimate.margin,
            successes: proportion.map(|counts| counts.successes),
            trials: proportion.map(|counts| counts.trials),
            run_count: estimate.runs,
            theory: None,
        }
    }
}

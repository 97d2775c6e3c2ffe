//! Estimates of the memory that a simulated run needs, and that results need.
//!
//! A run may use the least of the available memory and swap, what a container's control group
//! leaves, and `ulimit -v`. That amount also decides how many runs go side by side.

use std::time::Duration;

use gossip_protocol::{Limits, PartnerChoice, PeerAddr, StrategyChoice};
use gossip_sim::analysis::metrics::Message;
use gossip_sim::analysis::run_metrics::RunMetrics;
use gossip_sim::simulator::experiment::Until;
use gossip_sim::topology::Graph;

use super::error::Error;
use super::scenario::Scenario;
use super::topology::BuiltTopology;
use super::workload::{Bandwidths, Hosting, PUSHED_BYTES_MAX};

/// Approximate sizes of a node, of one end of a link, and of one message at one node.
const NODE_BYTES: u64 = 1_200;
const LINK_END_BYTES: u64 = 1_200;
const MESSAGE_BYTES: u64 = 550;
/// The approximate size of one entry in a member table.
const MEMBER_BYTES: u64 = 250;
/// From this size on, simulated nodes share one copy of a payload.
const SHARED_BYTES_MIN: u64 = 512;
/// Approximate sizes of a session with a peer, and of one message's copy count in it.
const SESSION_BYTES: u64 = 400;
const COPIES_BYTES: u64 = 8;
/// The approximate memory of the offer of a large message to one peer.
const OFFER_BYTES: u64 = 1_500;
/// The part of [`LINK_END_BYTES`] that is left for copies in flight.
const LINK_END_SPARE_BYTES: u64 = 400;
/// The most copies that are counted on one link, because its congestion window may hold back others.
const COPIES_PER_LINK_MAX: u32 = 4;
/// The address space that a thread takes without using it: its stack, and the allocator's arena of
/// 64 MiB, which is cut from a mapping of twice that size.
const THREAD_ADDRESS_BYTES: u64 = 130 << 20;
/// The approximate memory of a CSV row and of the bookkeeping for it.
const ROW_BYTES: u64 = 300;
/// Smaller amounts are assumed to fit, which saves reading `/proc` for each of many cases.
const NEGLIGIBLE_BYTES: u64 = 4 << 20;
/// The simulated time that measuring the idle rate adds to a run.
const IDLE_RATE_TIME: Duration = Duration::from_secs(3);
/// A mesh announces a message to a quarter of its partners, at each of three heartbeats.
const ANNOUNCED_FRACTION: f64 = 0.75;

/// What a run measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Extent {
    Messages,
    /// The messages, and then the rate of idle traffic.
    WithIdleRate,
}

/// Rejects a simulated run that does not fit in memory, which the kernel would kill without a
/// message. Call it only for a run that will be made: a small host may merge or report the results
/// of a large one.
pub(super) fn check(
    scenario: &Scenario,
    topology: &BuiltTopology,
    extent: Extent,
) -> Result<(), Error> {
    let bytes = match floods(scenario) {
        true => needed_bytes(scenario, topology),
        false => base_bytes(scenario, topology, extent),
    };
    check_run(scenario, topology.nodes(), bytes)
}

/// Like [`check`], but before a topology is generated, which can take many seconds.
pub(super) fn check_early(scenario: &Scenario) -> Result<(), Error> {
    let nodes = scenario.num_nodes.unwrap_or(scenario.default_nodes);
    match scenario.topology.estimate_links(nodes, &scenario.spreading) {
        Some(links) => {
            check_run(scenario, nodes, nodes_bytes(scenario, nodes) + links_bytes(links))
        }
        None => Ok(()),
    }
}

/// Rejects a network whose nodes and links alone do not fit, for a run without a [`Scenario`].
pub(crate) fn check_network(nodes: u32, links: u64) -> Result<(), Error> {
    let link_bytes = 2 * (LINK_END_BYTES - LINK_END_SPARE_BYTES);
    let needed_bytes = u64::from(nodes) * NODE_BYTES + links * link_bytes;
    match fits(needed_bytes) {
        true => Ok(()),
        false => Err(Error::NetworkOutOfMemory { nodes, links, needed_bytes }),
    }
}

/// How many runs of `bytes` each fit in memory at once, from 1 to `wanted`.
pub(super) fn fitting_runs(bytes: u64, wanted: usize) -> usize {
    let fit = |runs: &usize| {
        let runs = *runs as u64;
        can_reserve(runs * (bytes + THREAD_ADDRESS_BYTES)) && fits(runs * bytes)
    };
    (2..=wanted).rev().find(fit).unwrap_or(1)
}

fn check_run(scenario: &Scenario, nodes: u32, needed_bytes: u64) -> Result<(), Error> {
    match fits(needed_bytes) {
        true => Ok(()),
        false => {
            Err(Error::OutOfMemory { nodes, messages: messages(scenario, nodes), needed_bytes })
        }
    }
}

/// Rejects results that do not fit in memory. `messages` is the sum over all runs.
pub(super) fn check_results(runs: u64, messages: u64) -> Result<(), Error> {
    // A growing list reserves up to twice its length.
    let needed_bytes = runs * (2 * (size_of::<RunMetrics>() as u64 + ROW_BYTES))
        + messages * (size_of::<Message>() as u64 + ROW_BYTES);
    match fits(needed_bytes) {
        true => Ok(()),
        false => Err(Error::ResultsOutOfMemory { runs, messages, needed_bytes }),
    }
}

fn fits(bytes: u64) -> bool {
    can_reserve(bytes) && (bytes <= NEGLIGIBLE_BYTES || bytes <= available_bytes())
}

/// Makes a trial allocation, which hits limits such as `ulimit -v`.
fn can_reserve(bytes: u64) -> bool {
    // `black_box` keeps the compiler from removing it.
    std::hint::black_box(Vec::<u8>::new())
        .try_reserve_exact(usize::try_from(bytes).unwrap_or(usize::MAX))
        .is_ok()
}

fn links_bytes(links: u64) -> u64 {
    2 * links * LINK_END_BYTES
}

/// The memory of `nodes` nodes, without their links.
fn nodes_bytes(scenario: &Scenario, nodes: u32) -> u64 {
    let workload = &scenario.workload;
    let messages = messages(scenario, nodes);
    let size = workload.size.unwrap_or(0) as u64;
    let retained = workload.limits.retained_bytes_max as u64;

    let payloads = retained.min(messages * size);
    let (shared, own) = if size < SHARED_BYTES_MIN { (0, payloads) } else { (payloads, 0) };
    // Each node has its own copy of a large message until it is complete.
    let incomplete = match workload.is_large() {
        true => (overlapping(scenario, nodes) * size).min((retained / 2).max(2 * size)),
        false => 0,
    };
    let node = NODE_BYTES + messages * MESSAGE_BYTES + own + incomplete + incomplete / 8;

    let members = if workload.node_options.member_table == Some(true) { nodes.into() } else { 0 };
    // `NODE_BYTES` includes a sample of the default size.
    let addresses = workload.limits.sample_max.min(nodes as usize);
    let sample = addresses.saturating_sub(Limits::default().sample_max) * size_of::<PeerAddr>();

    shared + u64::from(nodes).saturating_mul(node + sample as u64 + members * MEMBER_BYTES)
}

/// Roughly how many large messages spread at once. Each takes about log₂ n hops, and each hop two
/// round trips and a transfer at the lowest bandwidth.
fn overlapping(scenario: &Scenario, nodes: u32) -> u64 {
    let workload = &scenario.workload;
    let latency = workload.matrix().map_or(scenario.timeline.delay_max(), |it| it.range().1);
    let classes = workload.uplink.iter().chain(&workload.downlink).flat_map(Bandwidths::iter);
    let bits = workload.size.unwrap_or(0) as f64 * 8.0;
    let transfer = classes.filter_map(|it| it.value).min().map_or(0.0, |it| bits / it.get() as f64);
    let spread = f64::from(nodes).log2() * (4.0 * latency.as_secs_f64() + transfer);
    ((spread / scenario.interval.as_secs_f64()).ceil() as u64).min(scenario.messages.into())
}

/// The approximate memory of one run. Faults may lower the peak of a flood, but need not.
pub(super) fn needed_bytes(scenario: &Scenario, topology: &BuiltTopology) -> u64 {
    let base = base_bytes(scenario, topology, Extent::WithIdleRate);
    // A tree first floods, and so has a session between any two partners.
    let tree_sessions = match (scenario.strategy.name(), topology.partners) {
        ("tree", PartnerChoice::Everybody) => {
            let all = u64::from(topology.nodes()).pow(2);
            all.saturating_sub(sessions(scenario, topology.nodes(), Extent::WithIdleRate))
        }
        _ => 0,
    };
    let copies = flooded_bytes(scenario, topology).saturating_sub(pushed_bytes(scenario, topology));

    base + tree_sessions * SESSION_BYTES + copies
}

/// The approximate memory of one run, without the peak of a flood.
fn base_bytes(scenario: &Scenario, topology: &BuiltTopology, extent: Extent) -> u64 {
    let nodes = u64::from(topology.nodes());
    let messages = messages(scenario, topology.nodes());
    let is_flood = scenario.strategy == StrategyChoice::default();
    let sessions = match topology.partners {
        PartnerChoice::Neighbours => 0,
        _ if is_flood => nodes * nodes * (SESSION_BYTES + messages * COPIES_BYTES),
        _ => sessions(scenario, topology.nodes(), extent) * SESSION_BYTES,
    };
    sessions
        + pushed_bytes(scenario, topology)
        + nodes_bytes(scenario, topology.nodes())
        + links_bytes(topology.graph.edge_count() as u64)
}

/// Whether a message crosses every link. A tree floods until it has pruned its links.
fn floods(scenario: &Scenario) -> bool {
    matches!(scenario.strategy.name(), "flood" | "tree")
}

/// The memory of the copies or offers in flight at the busiest hop of a flood.
fn flooded_bytes(scenario: &Scenario, topology: &BuiltTopology) -> u64 {
    let workload = &scenario.workload;
    let Some(size) = workload.size.filter(|_| floods(scenario)) else { return 0 };

    let per_link = if workload.is_large() {
        OFFER_BYTES
    } else if workload.bandwidth_source(topology).is_some() {
        // A node's first copies arrive before its last ones leave.
        size as u64 / 2
    } else {
        size as u64 * u64::from(copies_per_link(scenario))
    };

    match topology.partners {
        PartnerChoice::Everybody => u64::from(topology.nodes()).pow(2) * per_link,
        PartnerChoice::Neighbours => {
            busiest_hop(&topology.graph) * per_link.saturating_sub(LINK_END_SPARE_BYTES)
        }
    }
}

/// Roughly how many flooded messages are on a link at once.
fn copies_per_link(scenario: &Scenario) -> u32 {
    if scenario.strategy.name() == "tree" && scenario.warm_up() > 0 {
        return 1;
    }
    let per_hop = scenario.timeline.delay_max().div_duration_f64(scenario.interval) as u32;
    per_hop.min(scenario.messages).clamp(1, COPIES_PER_LINK_MAX)
}

/// The most copies that a flood from the first node sends in one hop. That is nearly one for each
/// end of a link in a dense random graph, and two in a ring.
fn busiest_hop(graph: &Graph) -> u64 {
    let mut is_reached: Vec<bool> = (0..graph.node_count()).map(|index| index == 0).collect();
    let mut senders: Vec<_> = graph.node_indices().take(1).collect();
    let mut busiest = 0;

    while !senders.is_empty() {
        let receivers = || senders.iter().flat_map(|node| graph.neighbors(*node));
        // No copy returns to the node that it came from.
        busiest = busiest.max(receivers().count().saturating_sub(senders.len()));
        senders = receivers()
            .filter(|node| !std::mem::replace(&mut is_reached[node.index()], true))
            .collect();
    }
    busiest as u64
}

/// The memory of the datagrams in flight, if each carries a whole large payload. At the peak, about
/// half of a message's copies are in flight.
fn pushed_bytes(Scenario { strategy, workload, .. }: &Scenario, topology: &BuiltTopology) -> u64 {
    let size = workload.size.unwrap_or(0);
    let is_short = size <= workload.limits.short_text_bytes_max
        && workload.hosting(topology) == Hosting::Shared;
    let is_whole = is_short || (size <= PUSHED_BYTES_MAX && strategy.pushes_payloads());
    if !workload.is_large() || !is_whole {
        return 0;
    }

    let nodes = u64::from(topology.nodes());
    let link_ends = match topology.partners {
        PartnerChoice::Neighbours => 2 * topology.graph.edge_count() as u64,
        PartnerChoice::Everybody => nodes * nodes,
    };

    let fanout = fanout(strategy).or(strategy.round().map(|_| 1)).unwrap_or(nodes);

    link_ends.min(nodes * fanout) / 2 * size as u64
}

/// How many partners a node has for a message, or in a round, if the strategy says so.
fn fanout(strategy: &StrategyChoice) -> Option<u64> {
    parameter(strategy, "degree").or_else(|| parameter(strategy, "fanout"))
}

fn parameter(strategy: &StrategyChoice, name: &str) -> Option<u64> {
    let text = format!("{strategy:#}");
    text.split([':', ',']).find_map(|it| it.strip_prefix(name)?.strip_prefix('=')?.parse().ok())
}

/// The sessions of all nodes if partners come from everybody: one at each end of a pair that has
/// been in contact. Either end may draw the other, and may do so repeatedly.
fn sessions(scenario: &Scenario, nodes: u32, extent: Extent) -> u64 {
    let contacts = contacts(scenario, nodes, extent);
    let nodes = f64::from(nodes);
    (nodes * nodes * -(-2.0 * contacts / nodes).exp_m1()) as u64
}

/// Roughly how often each node draws a partner in a run.
fn contacts(scenario: &Scenario, nodes: u32, extent: Extent) -> f64 {
    let Scenario { strategy, workload, interval, messages, until, .. } = scenario;
    let fanout = fanout(strategy).unwrap_or(1) as f64;
    let sending = *interval * messages.saturating_sub(1);
    let idle = match (extent, until) {
        (Extent::WithIdleRate, Until::Quiet) => workload.settle + IDLE_RATE_TIME,
        _ => workload.settle,
    };
    let shuffles = (idle + sending).div_duration_f64(workload.timing.shuffle_interval);

    let Some(round) = strategy.round() else {
        return match strategy.name() {
            "push" => shuffles + fanout * f64::from(*messages),
            "mesh" => shuffles + f64::from(nodes) * ANNOUNCED_FRACTION,
            _ => shuffles,
        };
    };

    // A message takes this many rounds to reach most nodes, and each spreads it for at least k.
    let rising = f64::from(nodes).log(1.0 + fanout);
    let k = parameter(strategy, "k").unwrap_or(1) as f64;
    let spreading = if *until == Until::Covered { k.min(rising) } else { k };
    let rounds = match strategy.calls_at_rest() {
        true => (idle + sending).div_duration_f64(round) + rising + spreading,
        false => {
            (sending.div_duration_f64(round) + spreading).min(spreading * f64::from(*messages))
        }
    };
    shuffles + fanout * rounds
}

/// The memory and swap that this process may still use, or `u64::MAX` if the kernel does not report them.
fn available_bytes() -> u64 {
    crate::platform::available_memory_bytes().unwrap_or(u64::MAX)
}

fn messages(scenario: &Scenario, nodes: u32) -> u64 {
    // The warm-up of a tree may have a message from each measured sender.
    let warm_up = match scenario.warm_up() {
        warm_up @ 1.. if scenario.strategy.name() == "tree" => {
            warm_up.max(scenario.messages.min(nodes))
        }
        warm_up if scenario.strategy.learns() || scenario.workload.is_large() => warm_up,
        _ => 0,
    };
    u64::from(scenario.messages) + u64::from(warm_up)
}

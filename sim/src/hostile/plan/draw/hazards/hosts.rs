//! The hazard that runs a plan on simulated hosts, and the extra time that such a plan may take.
//!
//! A *plan* is a random scenario, and a *hazard* an optional part of it. To *draw* a value is to
//! choose it at random.

use std::time::Duration;

use gossip_protocol::ClusterOptions;
use rand::RngExt;

use crate::hostile::plan::Plan;
use crate::hostile::plan::draw::PlanBuilder;
use crate::simulator::{Action, Host, Hosts, Options, Shaper};

/// The headers, id and path that accompany a short payload, and its acknowledgement.
pub(super) const MESSAGE_OVERHEAD_BYTES: usize = 150;
/// The links that a node may gain during a plan.
const LINKS_GAINED: usize = 2;
/// The RTTs allowed for handshakes, failure detection and new links, on top of message delivery.
const SETTLING_RTTS: u32 = 20;

/// Draws the MTU, loss, rates, queues and delays, and some large messages.
pub(super) fn draw(builder: &mut PlanBuilder) {
    let mut hosts = Hosts::default();
    hosts.mtu = [576, 1_280, 1_280, 1_500, 1_500, 9_000][builder.below(6)];
    // Datagrams have up to 1,200 bytes, so a smaller MTU works only if fragments get through.
    hosts.drop_fragments = hosts.mtu >= 1_280 && builder.rng.random_bool(0.5);
    if builder.rng.random_bool(0.5) {
        hosts.packet_loss = builder.rng.random_range(0.0..0.1);
    }

    if builder.rng.random_bool(0.7) {
        hosts.host = host(builder, [2_000_000, 20_000_000, 1_000_000_000]);
    }
    // Up to two hosts are slower than the rest.
    for _ in 0..builder.below(3) {
        let mut slow = host(builder, [128_000, 256_000, 1_000_000]);
        slow.delay = Duration::from_millis([0, 0, 50, 300][builder.below(4)]);
        hosts.exceptions.insert(builder.node(), slow);
    }

    if builder.rng.random_bool(0.25) {
        builder.options.latency = Duration::from_millis([100, 400, 1_100][builder.below(3)]);
    }
    builder.hosts = Some(hosts);

    for _ in 0..=builder.below(6) {
        let bytes_max = if builder.rng.random_bool(0.03) { 1_000_000 } else { 80_000 };
        let bytes = builder.rng.random_range(1_000..bytes_max);
        // Fill the text with numbers, so that no two chunks are equal.
        let salt: u32 = builder.rng.random();
        let text = (0..bytes / 8).map(|word| format!("{:08x}", salt ^ word)).collect();

        let at = builder.time();
        let node = builder.node();
        let relays = builder.rng.random_range(1..=2);
        builder.schedule(at, Action::Send { node, text, relays });
    }
}

/// Gives the hosts, if there are any, jitter and a drifting delay.
pub(super) fn vary_delay(builder: &mut PlanBuilder) {
    let [jitter, wander] = [(); 2].map(|()| Duration::from_millis([0, 5, 20][builder.below(3)]));
    if let Some(Hosts { host, .. }) = &mut builder.hosts {
        host.jitter = jitter;
        host.wander = wander;
    }
}

/// Draws a host whose uplink, downlink or both are limited to one of `rates`, in bits per second.
fn host(builder: &mut PlanBuilder, rates: [u64; 3]) -> Host {
    let rate = rates[builder.below(3)];
    let queue_ms = [5, 50, 250, 2_000][builder.below(4)];
    let queue_bytes = (rate / 8 * queue_ms / 1_000).max(6_000);
    let mut host =
        Host::behind(Shaper::new(rate, queue_bytes).with_burst([0, 3_000][builder.below(2)]));
    match builder.below(4) {
        0 => host.uplink = None,
        1 => host.downlink = None,
        _ => {}
    }
    host
}

/// The rate of the slowest link, in bits per second.
pub(super) fn slowest_rate(hosts: Option<&Hosts>) -> u64 {
    let all = hosts.into_iter().flat_map(|hosts| hosts.exceptions.values().chain([&hosts.host]));
    let shapers = all.flat_map(|host| [host.uplink, host.downlink]).flatten();
    shapers.map(|shaper| shaper.bits_per_second).min().unwrap_or(u64::MAX)
}

/// The most neighbours that a node is expected to have. One that is given none joins.
pub(super) fn degree(options: &Options) -> usize {
    let given = options.neighbours.iter().map(Vec::len).max().filter(|degree| *degree > 0);
    given.unwrap_or(ClusterOptions::LINKS_DEFAULT) + LINKS_GAINED
}

/// How much longer than on loopback a plan may take: the time for all its messages to cross the
/// slowest link, and for a message to be fetched hop by hop over the longest path.
pub(in crate::hostile) fn allowance(plan: &Plan) -> Duration {
    let Some(hosts) = &plan.hosts else { return Duration::ZERO };
    let bytes = plan.actions.iter().map(|(_, action)| match action {
        Action::Send { text, relays, .. } => {
            text.len() + MESSAGE_OVERHEAD_BYTES * usize::from(*relays)
        }
        Action::Feed { node, texts } => {
            let sizes = plan.applications[*node as usize - 1].load_bytes.as_ref();
            *texts as usize * (sizes.map_or(0, |sizes| sizes.end) + MESSAGE_OVERHEAD_BYTES)
        }
        _ => 0,
    });

    // A host sends a message once to each neighbour.
    let bits = bytes.sum::<usize>() * degree(&plan.options) * 8;
    let slowest_rate = slowest_rate(Some(hosts));
    // No path has more hops than there are nodes.
    let hops_max = plan.options.neighbours.len() as u32;
    Duration::from_secs_f64(bits as f64 / slowest_rate as f64)
        + longest_rtt(plan) * (SETTLING_RTTS + hops_max)
}

/// The least time to fetch a plan's bursts, at one receive window per RTT.
pub(in crate::hostile) fn fetch_time(plan: &Plan) -> Duration {
    let messages = plan.actions.iter().map(|(_, action)| match action {
        Action::Feed { texts, .. } => *texts as usize,
        _ => 0,
    });
    let window = 1 + plan.options.limits.messages_max / 16;
    longest_rtt(plan) * (messages.sum::<usize>() / window) as u32
}

fn longest_rtt(plan: &Plan) -> Duration {
    let hosts = plan.hosts.iter().flat_map(|hosts| hosts.exceptions.values().chain([&hosts.host]));
    let delay = hosts.map(|host| host.delay + host.jitter + host.wander).max();
    // Each direction has the network's latency and the delays of both hosts.
    delay.map_or(Duration::ZERO, |delay| (plan.options.latency + delay * 2) * 2)
}

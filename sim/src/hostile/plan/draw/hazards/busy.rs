//! The hazards of a cluster in use: nodes that join through seeds, a full retention, and load.
//!
//! The amount of traffic falls with the number of nodes, so that every scenario stays cheap.
//!
//! Only networks of up to 16 nodes get a full retention, bursts or steady traffic. A burst has up
//! to 5,000 messages of 10 to 3,000 bytes, usually over uplinks of 1 to 5 Mbit/s, with up to 300 ms
//! more RTT. Steady traffic has the same sizes, and continues until all earlier messages have
//! reached every subscriber.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use rand::seq::SliceRandom;

use super::{hosts, minimum_of};
use crate::hostile::plan::draw::PlanBuilder;
use crate::simulator::{Action, Host, Hosts, Shaper};

/// Payload sizes that fit one datagram, straddle its limit, exceed it, or are mixed.
const SIZES: [Range<usize>; 4] = [10..200, 1_000..1_400, 1_900..2_100, 10..3_000];
/// Larger networks get no load, because its cost grows with their links.
const LOADED_NODES_MAX: u32 = 16;
/// The messages of a burst, times the nodes that receive them.
const BURST_DELIVERIES: u32 = 10_000;
/// The longest time that one copy of a burst occupies the slowest link.
const BURST_SECONDS_MAX: u64 = 20;

/// The nodes that the standard faults leave running, in random order.
fn running(builder: &mut PlanBuilder) -> Vec<u32> {
    let mut nodes: Vec<u32> = (1..=builder.nodes).filter(|node| builder.is_up(*node)).collect();
    nodes.shuffle(&mut builder.rng);
    nodes
}

/// Nodes find each other through up to three seeds, which all can reach once the faults end.
pub(super) fn join(builder: &mut PlanBuilder) {
    let mut seeds = running(builder);
    for (_, action) in &builder.actions {
        if let Action::Break { from, to } = action {
            seeds.retain(|seed| seed != from && seed != to);
        }
    }
    seeds.truncate(1 + builder.below(3));
    let Some(first) = seeds.first() else { return };
    // It may have exited because another node took its number.
    builder.schedule(Duration::MAX, Action::Start(*first));
    builder.options.neighbours.iter_mut().for_each(Vec::clear);
    builder.applications.iter_mut().for_each(|application| application.seeds.clone_from(&seeds));
}

/// Nodes count as cut off unless they see a majority.
pub(super) fn require_members(builder: &mut PlanBuilder) {
    builder.node_options.member_table = Some(true);
    builder.node_options.min_members = builder.nodes as usize / 2 + 1;
}

/// All but a few nodes are down, from the start or later, and then start together.
pub(super) fn join_at_once(builder: &mut PlanBuilder) {
    let at = builder.time();
    let down_at = at.saturating_sub(builder.time());
    let spread = Duration::from_millis([1, 500, 5_000][builder.below(3)]);
    for node in running(builder).into_iter().skip(1 + builder.below(3)) {
        let up_at = at + spread.mul_f64(builder.rng.random());
        builder.schedule(down_at, Action::Crash(node));
        builder.schedule(up_at, Action::Start(node));
    }
}

/// Makes the retention small, and has `filler` fill it at the start. Returns how many messages do.
fn fill(builder: &mut PlanBuilder, filler: u32) -> u32 {
    let by_bytes = builder.nodes <= 8 && builder.rng.random_bool(0.5);
    let messages = minimum_of(|limits| &mut limits.messages_max, builder.nodes);
    let bytes = minimum_of(|limits| &mut limits.retained_bytes_max, builder.nodes);

    let overrides = builder.limits.iter_mut().map(|(_, limits)| limits);
    for limits in overrides.chain([&mut builder.options.limits]).map(Arc::make_mut) {
        if by_bytes {
            limits.retained_bytes_max = bytes;
        } else {
            limits.messages_max = limits.messages_max.min(messages);
        }
    }

    let size = if by_bytes { 50_000 } else { 10 };
    let count = if by_bytes { bytes / size } else { builder.options.limits.messages_max };
    builder.applications[filler as usize - 1].load_bytes = Some(size..size + 1);
    builder.schedule(Duration::ZERO, Action::Feed { node: filler, texts: count as u32 + 1 });
    count as u32
}

/// One node fills a small retention at the start. Another restarts later, and sends before it has
/// a link or the history.
pub(super) fn fill_retention(builder: &mut PlanBuilder) {
    if builder.nodes > LOADED_NODES_MAX {
        return;
    }
    let [filler, node, ..] = running(builder)[..] else { return };
    fill(builder, filler);
    let at = builder.time().max(builder.time());
    let text = "x".repeat([10, 2_000, 50_000][builder.below(3)]);
    builder.schedule(at, Action::Crash(node));
    builder.schedule(at, Action::Start(node));
    builder.schedule(at, Action::Send { node, text, relays: 1 });
}

/// A quiet sender adds a few messages to a full retention. Another node then restarts without a disk,
/// and fetches them before most of the history. The busy sender goes on afterwards.
pub(super) fn send_rarely(builder: &mut PlanBuilder) {
    let [filler, quiet, node, ..] = running(builder)[..] else { return };
    if builder.nodes > LOADED_NODES_MAX {
        return;
    }
    let texts = fill(builder, filler) / 2;
    let at = builder.time() / 2 + builder.faulty_for / 4;
    for _ in 0..3 {
        builder.schedule(at, Action::Send { node: quiet, text: "rare".into(), relays: 1 });
    }
    builder.applications[node as usize - 1].save_interval = None;
    builder.schedule(at, Action::Crash(node));
    builder.schedule(at + builder.faulty_for / 8, Action::Start(node));
    builder.schedule(Duration::MAX, Action::Feed { node: filler, texts });
}

/// The consumers of nodes that crash return only after the faults have ended.
pub(super) fn delay_consumers(builder: &mut PlanBuilder) {
    let until = builder.faulty_for + Duration::from_secs(3);
    for (at, action) in &builder.actions {
        if let Action::Crash(node) = action
            && let Some(application) = builder.applications.get_mut(*node as usize - 1)
        {
            application.stalled = *at..until;
        }
    }
}

/// A node returns with a disk that is a whole retention out of date. Another has started afresh
/// meanwhile, and so takes that disk's messages.
pub(super) fn return_with_stale_disk(builder: &mut PlanBuilder) {
    let [filler, stale, fresh, ..] = running(builder)[..] else { return };
    if builder.nodes > LOADED_NODES_MAX {
        return;
    }
    let texts = fill(builder, filler);
    builder.applications[stale as usize - 1].save_interval = Some(Duration::from_millis(20));
    builder.applications[fresh as usize - 1].save_interval = None;
    let third = builder.faulty_for / 3;
    builder.schedule(third, Action::Crash(stale));
    builder.schedule(third, Action::Crash(fresh));
    builder.schedule(third, Action::Feed { node: filler, texts });
    builder.schedule(third * 2, Action::Start(fresh));
    builder.schedule(Duration::MAX, Action::Start(stale));
}

/// A host accepts messages of mixed sizes while it is cut off, and the others then send a whole
/// retention. It returns behind one narrow link, which all its neighbours share.
pub(super) fn return_with_backlog(builder: &mut PlanBuilder) {
    let [filler, node, ..] = running(builder)[..] else { return };
    if builder.nodes > LOADED_NODES_MAX {
        return;
    }

    let texts = fill(builder, filler);
    let link = Shaper::access_link([1_000_000, 5_000_000, 50_000_000][builder.below(3)]);
    builder.hosts.get_or_insert_default().exceptions.insert(node, Host::behind(link));

    let quarter = builder.faulty_for / 4;
    builder.schedule(quarter, Action::Partition(vec![(node, node)]));
    for _ in 0..builder.rng.random_range(10..40) {
        let text = "x".repeat([10, 1_000, 8_000, 30_000, 60_000][builder.below(5)]);
        builder.schedule(quarter * 2, Action::Send { node, text, relays: 1 });
    }
    builder.schedule(quarter * 3, Action::Feed { node: filler, texts });
    builder.schedule(Duration::MAX, Action::Heal);
}

/// Moves a plan that is on loopback to hosts with narrow uplinks, and sometimes long RTTs.
fn narrow_uplinks(builder: &mut PlanBuilder) {
    if builder.hosts.is_none() {
        let rate = [1_000_000, 2_000_000, 5_000_000][builder.below(3)];
        let mut hosts = Hosts::default();
        hosts.host.uplink = Some(Shaper::new(rate, [16_000, 128_000][builder.below(2)]));
        hosts.host.delay = Duration::from_millis([0, 0, 10, 75][builder.below(4)]);
        builder.hosts = Some(hosts);
    }
}

/// A node sets a large retained value, and crashes while it uploads that.
pub(super) fn crash_writer(builder: &mut PlanBuilder) {
    let Some(&node) = running(builder).first() else { return };
    narrow_uplinks(builder);
    builder.applications[node as usize - 1].retains = true;
    let at = builder.time();
    // The text chooses the topic, so several values make it likely that one is replaced.
    for number in 0..8 {
        builder.schedule(at / 2, Action::Send { node, text: format!("old {number}"), relays: 1 });
    }
    let text = "x".repeat(builder.rng.random_range(100_000..300_000));
    let crash_at = at + Duration::from_millis(builder.rng.random_range(0..1_500));
    builder.schedule(at, Action::Send { node, text, relays: 1 });
    builder.schedule(crash_at, Action::Crash(node));
    builder.schedule(crash_at, Action::Start(node));
}

/// Picks one node, three or all, and the sizes of their messages. Returns the largest size too.
fn senders(builder: &mut PlanBuilder) -> (Vec<u32>, u64) {
    let sizes = &SIZES[builder.below(SIZES.len())];
    let mut nodes = running(builder);
    nodes.retain(|node| builder.applications[*node as usize - 1].load_bytes.is_none());
    nodes.truncate([1, 1, 3, usize::MAX][builder.below(4)]);
    for node in &nodes {
        builder.applications[*node as usize - 1].load_bytes = Some(sizes.clone());
    }
    (nodes, (sizes.end + hosts::MESSAGE_OVERHEAD_BYTES) as u64)
}

/// Some nodes send a burst, which usually takes longer than the gap timeout. It begins during the
/// faults or as they end.
pub(super) fn burst(builder: &mut PlanBuilder) {
    if builder.nodes > LOADED_NODES_MAX {
        return;
    }

    if builder.rng.random_bool(0.8) {
        narrow_uplinks(builder);
    }
    let timeout = Duration::from_secs([1, 2, 5][builder.below(3)]);
    builder.node_options.gap_timeout = builder.node_options.gap_timeout.min(timeout);

    let (nodes, bytes) = senders(builder);
    let capacity = hosts::slowest_rate(builder.hosts.as_ref()) / 8 / bytes * BURST_SECONDS_MAX;
    let messages = capacity.min((BURST_DELIVERIES / builder.nodes).into()) as u32;
    let at = builder.time() * 2;
    for &node in &nodes {
        builder.schedule(at, Action::Feed { node, texts: messages / nodes.len() as u32 });
    }
}

/// Raises request limits that are below their minimum, as the command line does. A stream's backlog
/// has no bound, and with invalid limits its repair has no deadline.
fn raise_request_limits(builder: &mut PlanBuilder) {
    let wanted = minimum_of(|limits| &mut limits.wanted_per_peer_max, builder.nodes);
    let replies = minimum_of(|limits| &mut limits.repair_replies_max, builder.nodes);
    let overrides = builder.limits.iter_mut().map(|(_, limits)| limits);
    for limits in overrides.chain([&mut builder.options.limits]).map(Arc::make_mut) {
        limits.wanted_per_peer_max = limits.wanted_per_peer_max.max(wanted);
        limits.repair_replies_max = limits.repair_replies_max.max(replies);
    }
}

/// Some nodes send at a steady rate, which takes up to a quarter of the slowest link.
pub(super) fn stream(builder: &mut PlanBuilder) {
    if builder.nodes > LOADED_NODES_MAX {
        return;
    }
    raise_request_limits(builder);
    let (nodes, bytes) = senders(builder);
    let bits = bytes * 8 * hosts::degree(&builder.options) as u64;
    let seconds = bits as f64 / hosts::slowest_rate(builder.hosts.as_ref()) as f64;
    let interval =
        Duration::from_secs_f64(seconds * 4.0).max(Duration::from_millis(15) * builder.nodes);
    for node in &nodes {
        builder.applications[*node as usize - 1].send_interval =
            Some(interval * nodes.len() as u32);
    }
}

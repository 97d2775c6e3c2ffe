//! The hazards that test replicas and the handover: nodes with different limits, and several nodes
//! that stop gracefully at once.
//!
//! A *hazard* is an optional part of a random scenario. A *replica* is a copy of a message that
//! another node has confirmed. In a *handover*, a node that is about to leave first passes on the
//! messages that its peers lack.

use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::Limits;
use rand::RngExt;

use super::minimum_of;
use crate::hostile::plan::draw::PlanBuilder;
use crate::simulator::Action;

/// Gives some nodes a low limit on message size or on retained messages. Random nodes then send
/// messages that may exceed the size limit, and wait for replicas.
pub(super) fn mix_limits(builder: &mut PlanBuilder) {
    for _ in 0..=builder.below(3) {
        let mut limits = Limits::clone(&builder.options.limits);
        if builder.rng.random_bool(0.8) {
            limits.text_bytes_max = [100, 2_000, 60_000][builder.below(3)];
        } else {
            limits.messages_max = minimum_of(|limits| &mut limits.messages_max, builder.nodes);
        }
        let node = builder.node();
        builder.limits.push((node, Arc::new(limits)));
    }

    for _ in 0..=builder.below(3) {
        let at = builder.time();
        let node = builder.node();
        let bytes = [500, 5_000, 70_000][builder.below(3)];
        send_confirmed(builder, at, node, bytes);
    }
}

/// Several nodes stop cleanly at about the same time, just after one has sent a message. They may
/// be cut off from the rest by then. All start again later.
pub(super) fn drain(builder: &mut PlanBuilder) {
    let mut up: Vec<u32> = (1..=builder.nodes).filter(|node| builder.is_up(*node)).collect();
    if up.len() < 3 {
        return;
    }

    // The nodes that leave have consecutive numbers, so in a ring they are neighbours.
    let first = builder.below(up.len());
    // Two to five nodes leave, and at least one stays.
    let count = 2 + builder.below((up.len() - 2).min(4));
    up.rotate_left(first);
    let leaving = &up[..count];

    let at = builder.time();
    if builder.rng.random_bool(0.6) {
        let cut_at = at.saturating_sub(Duration::from_millis([0, 500, 6_000][builder.below(3)]));
        builder.schedule(
            cut_at,
            Action::Partition(leaving.iter().map(|node| (*node, *node)).collect()),
        );
        let healed_at = at + Duration::from_millis(builder.rng.random_range(0..8_000));
        builder.schedule(healed_at, Action::Heal);
    }

    let bytes = [20, 20, 70_000][builder.below(3)];
    send_confirmed(builder, at, leaving[0], bytes);

    let stagger_ms = [1, 50, 3_000][builder.below(3)];
    for &node in leaving {
        let timeout = Duration::from_millis([300, 2_000][builder.below(2)]);
        builder.applications[node as usize - 1].hand_over_timeout = timeout;
        let leaves_at = at + Duration::from_millis(100 + builder.rng.random_range(0..stagger_ms));
        builder.schedule(leaves_at, Action::Leave(node));

        let back_at =
            leaves_at + timeout + Duration::from_millis(builder.rng.random_range(0..5_000));
        // `Start` is ignored while the node runs, so kill it in case it has not exited yet.
        builder.schedule(back_at, Action::Crash(node));
        builder.schedule(back_at, Action::Start(node));
    }
}

/// Schedules a message of `bytes`, and makes its sender wait for one to three replicas.
fn send_confirmed(builder: &mut PlanBuilder, at: Duration, node: u32, bytes: usize) {
    builder.applications[node as usize - 1].replicas = 1 + builder.below(3);
    builder.schedule(at, Action::Send { node, text: "x".repeat(bytes), relays: 1 });
}

//! The hazards that vary the applications on the nodes.
//!
//! A *hazard* is an optional part of a random scenario, and to *draw* a value is to choose it at
//! random. In `[a, a, b][builder.below(3)]`, the repeated value is more likely.

use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::Topic;
use rand::RngExt;

use crate::hostile::plan::draw::PlanBuilder;
use crate::simulator::Action;

/// Draws the default topic, a short one or a very long one.
fn topic(builder: &mut PlanBuilder) -> Topic {
    ["", "", "a", &"long".repeat(63)][builder.below(4)].parse().expect("a valid topic")
}

/// Draws each subscriber's topic filter, a period in which it reads nothing, and whether it loses
/// its cursor at a restart. None of these changes what the nodes do.
pub(super) fn draw_subscribers(builder: &mut PlanBuilder) {
    for index in 0..builder.applications.len() {
        let filter = builder.rng.random_bool(0.3).then(|| topic(builder));
        let stalled = if builder.rng.random_bool(0.3) {
            // In half of the draws the range is reversed, and so empty.
            builder.time()..builder.time()
        } else {
            Duration::ZERO..Duration::ZERO
        };
        let application = &mut builder.applications[index];
        application.filter = filter;
        application.stalled = stalled;
        application.forgets_cursor = builder.rng.random_bool(0.2);
    }
}

/// Draws for each application its topic, how often it saves its state, how many other nodes must
/// confirm a send, and how long it may hand over messages before it leaves. Sometimes also draws
/// how long all nodes wait for a missing message, and the age at which they evict messages.
pub(super) fn draw(builder: &mut PlanBuilder) {
    let durable_fraction = [0.0, 0.5, 1.0][builder.below(3)];
    for index in 0..builder.applications.len() {
        let sends_on = topic(builder);
        let save_interval = Duration::from_millis([0, 20, 2_000][builder.below(3)]);
        let replicas = builder.below(4);
        let hand_over_ms = [0, 300, 2_000][builder.below(3)];

        let application = &mut builder.applications[index];
        application.sends_on = sends_on;
        application.save_interval =
            builder.rng.random_bool(durable_fraction).then_some(save_interval);
        application.replicas = replicas;
        application.hand_over_timeout = Duration::from_millis(hand_over_ms);
    }

    if builder.rng.random_bool(0.3) {
        builder.node_options.gap_timeout =
            Duration::from_millis(builder.rng.random_range(0..2_000));
    }
    if builder.rng.random_bool(0.3) {
        builder.node_options.retention_age =
            Some(Duration::from_millis(builder.rng.random_range(1_000..20_000)));
    }
}

/// One node restarts repeatedly and sends a message each time. Every restart counts as a new
/// sender, so all nodes exceed `id_ranges_max` and have to forget old senders.
pub(super) fn draw_short_lived(builder: &mut PlanBuilder) {
    let Some((node, _)) = super::pick_two_running(builder) else { return };
    let ranges_max = 2 * builder.nodes + builder.rng.random_range(16..32);
    // Only senders without a stored message are forgotten, so retention is scaled down too.
    let limits = Arc::make_mut(&mut builder.options.limits);
    limits.id_ranges_max = ranges_max as usize;
    limits.messages_max = (limits.id_ranges_max * 2 / 5).max(16);
    let starts = 2 * ranges_max;
    let lifetime = builder.faulty_for / starts;
    for start in 0..starts {
        let text = format!("start {start}");
        builder.schedule(lifetime * start, Action::Crash(node));
        builder.schedule(lifetime * start, Action::Start(node));
        builder.schedule(lifetime * start + lifetime / 2, Action::Send { node, text, relays: 1 });
    }
}

/// Some applications subscribe late, and only to what is sent from then on.
pub(super) fn draw_late_subscribers(builder: &mut PlanBuilder) {
    for index in 0..builder.applications.len() {
        builder.applications[index].subscribes_at =
            builder.rng.random_bool(0.3).then(|| builder.time());
    }
}

/// Some applications set and clear retained values instead of sending ordinary messages. Usually
/// `messages_max` is also lowered, so that the values must survive the eviction of the messages
/// around them.
pub(super) fn draw_retained(builder: &mut PlanBuilder) {
    for index in 0..builder.applications.len() {
        builder.applications[index].retains = builder.rng.random_bool(0.5);
    }
    if builder.rng.random_bool(0.7) {
        let least = super::minimum_of(|limits| &mut limits.messages_max, builder.nodes);
        let limits = Arc::make_mut(&mut builder.options.limits);
        limits.messages_max = limits.messages_max.min(least + builder.rng.random_range(0..8));
    }
}

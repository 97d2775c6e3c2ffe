//! The hazards that vary the applications on the nodes.

use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::Topic;
use rand::RngExt;

use crate::hostile::plan::draw::Draw;
use crate::simulator::Action;

fn topic(draw: &mut Draw) -> Topic {
    ["", "", "a", &"long".repeat(63)][draw.below(4)].parse().expect("a valid topic")
}

/// Draws filters, stalls and lost cursors. None of these changes what the nodes do.
pub(super) fn draw_subscribers(draw: &mut Draw) {
    for at in 0..draw.applications.len() {
        let filter = draw.rng.random_bool(0.3).then(|| topic(draw));
        let stalled =
            if draw.rng.random_bool(0.3) { draw.time()..draw.time() } else { <_>::default() };
        let application = &mut draw.applications[at];
        (application.filter, application.stalled) = (filter, stalled);
        application.forgets_cursor = draw.rng.random_bool(0.2);
    }
}

/// Draws topics, durable nodes, confirmed sends, hand-overs, the gap timeout and retention by age.
pub(super) fn draw(draw: &mut Draw) {
    let durable = [0.0, 0.5, 1.0][draw.below(3)];
    for at in 0..draw.applications.len() {
        let sends_on = topic(draw);
        let save_interval = Duration::from_millis([0, 20, 2_000][draw.below(3)]);
        let (replicas, hand_over_ms) = (draw.below(4), [0, 300, 2_000][draw.below(3)]);
        let application = &mut draw.applications[at];
        application.sends_on = sends_on;
        application.save_interval = draw.rng.random_bool(durable).then_some(save_interval);
        (application.replicas, application.hand_over_timeout) =
            (replicas, Duration::from_millis(hand_over_ms));
    }
    if draw.rng.random_bool(0.3) {
        draw.node_options.gap_timeout = Duration::from_millis(draw.rng.random_range(0..2_000));
    }
    if draw.rng.random_bool(0.3) {
        draw.node_options.retention_age =
            Some(Duration::from_millis(draw.rng.random_range(1_000..20_000)));
    }
}

/// One node restarts and sends so often that all nodes have to forget senders.
pub(super) fn draw_short_lived(draw: &mut Draw) {
    let Some((node, _)) = super::two_up(draw) else { return };
    let ranges_max = 2 * draw.nodes + draw.rng.random_range(16..32);
    Arc::make_mut(&mut draw.options.limits).id_ranges_max = ranges_max as usize;
    let starts = 2 * ranges_max;
    let life = draw.faulty_for / starts;
    for start in 0..starts {
        let text = format!("start {start}");
        draw.at(life * start, Action::Crash(node));
        draw.at(life * start, Action::Start(node));
        draw.at(life * start + life / 2, Action::Send { node, text, relays: 1 });
    }
}

/// Some applications subscribe late, and only to what is sent from then on.
pub(super) fn draw_late_subscribers(draw: &mut Draw) {
    for at in 0..draw.applications.len() {
        draw.applications[at].subscribes_at = draw.rng.random_bool(0.3).then(|| draw.time());
    }
}

//! The hazard that makes nodes wait through a partition.

use std::time::Duration;

use rand::RngExt;

use crate::hostile::plan::draw::PlanBuilder;
use crate::simulator::{Action, Shaper};

/// Each node fetches the large message, so larger networks would cost too much.
const NODES_MAX: u32 = 16;
/// The others need 1.6 s or more for the large message.
const DOWNLINK_BITS_PER_SECOND: u64 = 1_000_000;

/// A sender and its replica are cut off together, while a confirmed large message is on its way to
/// the other nodes. A short message has overtaken it. Some of these clusters do not wait.
pub(super) fn cut_transfer(builder: &mut PlanBuilder) {
    let Some((sender, mut replica)) = super::pick_two_running(builder) else { return };
    if builder.nodes > NODES_MAX {
        return;
    }
    let mut neighbours = builder.options.neighbours[sender as usize - 1].iter().copied();
    replica = neighbours.find(|node| builder.is_up(*node)).unwrap_or(replica);

    builder.node_options.member_table = Some(true);
    builder.node_options.partition_wait = (builder.below(5) == 0).then_some(Duration::ZERO);
    builder.applications[sender as usize - 1].replicas = 1;

    let hosts = builder.hosts.get_or_insert_default();
    for node in (1..=builder.nodes).filter(|node| ![sender, replica].contains(node)) {
        let host = hosts.exceptions.entry(node).or_insert(hosts.host);
        host.downlink.get_or_insert(Shaper::access_link(DOWNLINK_BITS_PER_SECOND));
    }

    let at = builder.faulty_for / 8 + builder.time() / 4;
    let text = "x".repeat(builder.rng.random_range(200_000..300_000));
    builder.schedule(at, Action::Send { node: sender, text, relays: 1 });
    builder.schedule(at, Action::Send { node: sender, text: "behind it".into(), relays: 1 });

    let cut_at = at + Duration::from_millis(builder.rng.random_range(200..1_500));
    let heal_at = cut_at + Duration::from_millis(builder.rng.random_range(5_000..40_000));
    builder.schedule(cut_at, Action::Partition(vec![(sender, sender), (replica, replica)]));
    builder.schedule(heal_at, Action::Heal);
}

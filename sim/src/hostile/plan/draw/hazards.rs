//! Hazards: optional faults and settings that a plan may have in addition to the standard faults.
//!
//! Each hazard has its own RNG, derived from the seed, so enabling one leaves the rest of a plan
//! unchanged.
//!
//! To *draw* a value is to choose it at random. An expression such as `[a, a, b][builder.below(3)]`
//! draws one of the listed values, and a repeated value is more likely.
//!
//! `Action::Run` starts a node under a given number. Unlike `Action::Start`, it takes the
//! incarnation, which orders the starts of a node, from the wall clock.

use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::{BATCH_MAX, Limits};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::PlanBuilder;
use crate::simulator::Action;
use crate::topology::Bounds;

mod applications;
mod busy;
mod clocks;
pub mod encryption;
mod handover;
pub(in crate::hostile) mod hosts;
mod partition;

/// An optional kind of fault or setting that a scenario may include.
#[derive(Clone, Copy, Debug)]
pub struct Hazard {
    /// The name that selects it.
    pub name: &'static str,
    /// Its probability is `1 / one_in`.
    one_in: usize,
    /// Adds the hazard's actions and settings to a plan.
    draw: fn(&mut PlanBuilder),
}

/// All hazards other than the [`BUSY`] ones.
pub const ALL: [Hazard; 21] = [
    Hazard { name: "broken-links", one_in: 3, draw: break_links },
    Hazard { name: "links-made", one_in: 3, draw: make_links },
    Hazard { name: "least-limits", one_in: 6, draw: use_minimum_limits },
    Hazard { name: "number-taken", one_in: 6, draw: duplicate_node_number },
    Hazard { name: "quick-restarts", one_in: 4, draw: restart_quickly },
    Hazard { name: "wrong-clocks", one_in: 4, draw: restart_with_another_clock },
    Hazard { name: "silent-nodes", one_in: 3, draw: remove_subscribers },
    Hazard { name: "fed-senders", one_in: 4, draw: feed },
    Hazard { name: "hosts", one_in: 4, draw: hosts::draw },
    Hazard { name: "subscribers", one_in: 1, draw: applications::draw_subscribers },
    Hazard { name: "applications", one_in: 2, draw: applications::draw },
    Hazard { name: "encryption", one_in: 3, draw: encryption::draw },
    Hazard { name: "batching", one_in: 4, draw: batch },
    Hazard { name: "stepping-clocks", one_in: 4, draw: clocks::step },
    Hazard { name: "restored-backups", one_in: 4, draw: clocks::restore_backup },
    Hazard { name: "mixed-limits", one_in: 4, draw: handover::mix_limits },
    Hazard { name: "drains", one_in: 3, draw: handover::drain },
    Hazard { name: "short-lived-senders", one_in: 5, draw: applications::draw_short_lived },
    Hazard { name: "late-subscribers", one_in: 4, draw: applications::draw_late_subscribers },
    Hazard { name: "retained-values", one_in: 3, draw: applications::draw_retained },
    Hazard { name: "member-tables", one_in: 3, draw: keep_member_tables },
];

/// The hazards of a cluster in use, whose scenarios take longer to run. They follow [`ALL`]. Append
/// new ones here, because a hazard's RNG depends on its index.
pub const BUSY: &[Hazard] = &[
    Hazard { name: "join", one_in: 3, draw: busy::join },
    Hazard { name: "min-members", one_in: 6, draw: busy::require_members },
    Hazard { name: "mass-joins", one_in: 5, draw: busy::join_at_once },
    Hazard { name: "full-retention", one_in: 5, draw: busy::fill_retention },
    Hazard { name: "crashing-writer", one_in: 8, draw: busy::crash_writer },
    Hazard { name: "bursts", one_in: 5, draw: busy::burst },
    Hazard { name: "steady-traffic", one_in: 3, draw: busy::stream },
    Hazard { name: "quiet-sender", one_in: 8, draw: busy::send_rarely },
    Hazard { name: "late-consumer", one_in: 4, draw: busy::delay_consumers },
    Hazard { name: "stale-disk", one_in: 8, draw: busy::return_with_stale_disk },
    Hazard { name: "varying-delay", one_in: 2, draw: hosts::vary_delay },
    Hazard { name: "offline-backlog", one_in: 5, draw: busy::return_with_backlog },
    Hazard { name: "cut-transfer", one_in: 3, draw: partition::cut_transfer },
];

impl Hazard {
    /// Adds the hazard to a plan, with its probability.
    pub(super) fn draw(&self, seed: u64, builder: &mut PlanBuilder) {
        let index = ALL.iter().chain(BUSY).position(|hazard| hazard.name == self.name);
        let index = 1 + index.expect("a hazard of the list") as u64;
        // The index goes into the top byte, so that the result is not another small seed.
        builder.rng = Xoshiro256PlusPlus::seed_from_u64(seed ^ (index << 56));
        if builder.below(self.one_in) == 0 {
            (self.draw)(builder);
        }
    }
}

/// Makes all nodes delay their messages to send them in batches, for up to `BATCH_MAX`.
fn batch(builder: &mut PlanBuilder) {
    builder.node_options.batch = BATCH_MAX / [1, 10, 10, 100, 1_000][builder.below(5)];
}

fn keep_member_tables(builder: &mut PlanBuilder) {
    builder.node_options.member_table = Some(true);
}

/// Picks two different nodes that the standard faults leave running. Returns `None` if fewer than
/// four such nodes exist.
fn pick_two_running(builder: &mut PlanBuilder) -> Option<(u32, u32)> {
    let mut up: Vec<u32> = (1..=builder.nodes).filter(|node| builder.is_up(*node)).collect();
    if up.len() < 4 {
        return None;
    }
    let first = up.remove(builder.below(up.len()));
    Some((first, up[builder.below(up.len())]))
}

/// Breaks one or two links permanently, in one or both directions, usually between initial
/// neighbours.
fn break_links(builder: &mut PlanBuilder) {
    for _ in 0..=builder.below(2) {
        let Some((mut from, to)) = pick_two_running(builder) else { return };
        let mut neighbours = builder.options.neighbours[to as usize - 1].iter().copied();
        if let Some(neighbour) = neighbours.find(|node| builder.is_up(*node)) {
            from = neighbour;
        }
        let at = builder.time();
        builder.schedule(at, Action::Break { from, to });
        if builder.rng.random_bool(0.5) {
            builder.schedule(at, Action::Break { from: to, to: from });
        }
    }
}

/// An operator adds links or rewires the network.
fn make_links(builder: &mut PlanBuilder) {
    for _ in 0..=builder.below(4) {
        let at = builder.time();
        let action = if builder.rng.random_bool(0.5) {
            Action::Link { node: builder.node(), to: builder.node() }
        } else {
            let min = builder.rng.random_range(2..=3);
            let bounds = Bounds { min, max: min + builder.rng.random_range(1..=2) };
            Action::Rewire { bounds, seed: builder.rng.random() }
        };
        builder.schedule(at, action);
    }
}

/// Sets some limits to their smallest allowed values.
fn use_minimum_limits(builder: &mut PlanBuilder) {
    // The message size, and the limits that connectivity and deduplication need, keep their
    // defaults.
    let limits: [fn(&mut Limits) -> &mut usize; 11] = [
        |limits| &mut limits.packed_datagram_bytes_max,
        |limits| &mut limits.in_flight_max,
        |limits| &mut limits.path_nodes_max,
        |limits| &mut limits.paths_max,
        |limits| &mut limits.messages_max,
        |limits| &mut limits.retained_bytes_max,
        |limits| &mut limits.sample_max,
        |limits| &mut limits.wanted_per_peer_max,
        |limits| &mut limits.repair_reply_bytes_max,
        |limits| &mut limits.repair_replies_max,
        |limits| &mut limits.contacts_max,
    ];

    let mut drawn = Limits::default();
    for limit in limits {
        if builder.rng.random_bool(0.5) {
            *limit(&mut drawn) = minimum_of(limit, builder.nodes);
        }
    }
    builder.options.limits = Arc::new(drawn);
}

/// Finds, by bisection, the smallest value of a limit that is valid for this many nodes.
pub(super) fn minimum_of(limit: fn(&mut Limits) -> &mut usize, nodes: u32) -> usize {
    let is_allowed = |value| {
        let mut limits = Limits::default();
        *limit(&mut limits) = value;
        limits.validate_for(nodes).is_ok()
    };

    let mut refused = 0;
    let mut allowed = *limit(&mut Limits::default());
    while allowed - refused > 1 {
        let middle = refused + (allowed - refused) / 2;
        if is_allowed(middle) {
            allowed = middle;
        } else {
            refused = middle;
        }
    }
    allowed
}

/// A node runs with another node's number for a while.
fn duplicate_node_number(builder: &mut PlanBuilder) {
    let Some((node, number)) = pick_two_running(builder) else { return };
    let at = builder.time();
    let corrected_at = at + Duration::from_millis(builder.rng.random_range(1..20_000));
    for (at, action) in [
        (at, Action::Crash(node)),
        (at, Action::Run { node, number }),
        (corrected_at, Action::Crash(node)),
        (corrected_at, Action::Run { node, number: node }),
    ] {
        builder.schedule(at, action);
    }
}

/// Crashes and restarts one node up to six times in quick succession.
fn restart_quickly(builder: &mut PlanBuilder) {
    let Some((node, _)) = pick_two_running(builder) else { return };
    let mut at = builder.time();
    for _ in 0..=builder.below(6) {
        builder.schedule(at, Action::Crash(node));
        at += Duration::from_micros(builder.rng.random_range(1_000..200_000));
        builder.schedule(at, Action::Run { node, number: node });
        at += Duration::from_micros(builder.rng.random_range(1_000..1_000_000));
    }
}

/// A node's clock is wrong at one start, and right at the next.
fn restart_with_another_clock(builder: &mut PlanBuilder) {
    let Some((node, _)) = pick_two_running(builder) else { return };
    let by_ms = builder.rng.random_range(-10_000_000..10_000_000);
    let mut times = [builder.time(), builder.time()];
    times.sort_unstable();
    for (at, by_ms) in times.into_iter().zip([by_ms, -by_ms]) {
        builder.schedule(at, Action::Crash(node));
        builder.schedule(at, Action::StepWall { node, by_ms });
        builder.schedule(at, Action::Run { node, number: node });
    }
}

/// Most or all nodes have no subscriber.
fn remove_subscribers(builder: &mut PlanBuilder) {
    let fraction = [0.8, 1.0][builder.below(2)];
    let silent = (1..=builder.nodes).filter(|_| builder.rng.random_bool(fraction));
    builder.options.silent = silent.collect();
}

/// Some nodes send as fast as flow control allows, until the faults end at the latest.
fn feed(builder: &mut PlanBuilder) {
    for _ in 0..=builder.below(3) {
        let at = builder.time();
        let node = builder.node();
        let texts = builder.rng.random_range(20..400);
        builder.schedule(at, Action::Feed { node, texts });
        // Empty the queue when the faults end. `schedule` moves any later time to that moment.
        builder.schedule(Duration::MAX, Action::Feed { node, texts: 0 });
    }
    // Usually lower the in-flight limit, so that a few messages fill a link.
    if builder.rng.random_bool(0.7) {
        Arc::make_mut(&mut builder.options.limits).in_flight_max = builder.rng.random_range(8..64);
    }
}

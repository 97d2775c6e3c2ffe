//! Hazards that are drawn into a plan beside what all plans have.
//!
//! Each has a generator of its own, made of the seed. So each can be switched on by itself, and
//! what else there is in the plan stays the same.

use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::{BATCH_MAX, Limits};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::Draw;
use crate::simulator::Action;
use crate::topology::Bounds;

mod applications;
pub mod encryption;
pub(in crate::hostile) mod hosts;

/// One hazard.
#[derive(Clone, Copy, Debug)]
pub struct Hazard {
    /// What it is selected by.
    pub name: &'static str,
    /// One in so many plans has it.
    one_in: usize,
    draw: fn(&mut Draw),
}

/// All of them. New ones come last: generators differ by the place.
pub const ALL: [Hazard; 13] = [
    Hazard { name: "broken-links", one_in: 3, draw: break_links },
    Hazard { name: "links-made", one_in: 3, draw: make_links },
    Hazard { name: "least-limits", one_in: 6, draw: take_least_limits },
    Hazard { name: "number-taken", one_in: 6, draw: take_a_number_twice },
    Hazard { name: "quick-restarts", one_in: 4, draw: restart_quickly },
    Hazard { name: "wrong-clocks", one_in: 4, draw: restart_with_another_clock },
    Hazard { name: "silent-nodes", one_in: 3, draw: silence },
    Hazard { name: "fed-senders", one_in: 4, draw: feed },
    Hazard { name: "hosts", one_in: 4, draw: hosts::draw },
    Hazard { name: "subscribers", one_in: 1, draw: applications::draw_subscribers },
    Hazard { name: "applications", one_in: 2, draw: applications::draw },
    Hazard { name: "encryption", one_in: 3, draw: encryption::draw },
    Hazard { name: "batching", one_in: 4, draw: batch },
];

impl Hazard {
    /// Draws it into a plan, or not.
    pub(super) fn draw(&self, seed: u64, draw: &mut Draw) {
        let place = ALL.iter().position(|hazard| hazard.name == self.name);
        let place = 1 + place.expect("a hazard of the list") as u64;
        draw.rng = Xoshiro256PlusPlus::seed_from_u64(seed ^ place << 56);
        if draw.below(self.one_in) == 0 {
            (self.draw)(draw);
        }
    }
}

/// All nodes hold frames, for up to the longest time that they accept.
fn batch(draw: &mut Draw) {
    draw.batch = BATCH_MAX / [1, 10, 10, 100, 1_000][draw.below(5)];
}

/// Two nodes that stay up, if there are so many.
fn two_up(draw: &mut Draw) -> Option<(u32, u32)> {
    let mut up: Vec<u32> = (1..=draw.nodes).filter(|node| draw.is_up(*node)).collect();
    if up.len() < 4 {
        return None;
    }
    let first = up.remove(draw.below(up.len()));
    Some((first, up[draw.below(up.len())]))
}

/// One or two links carry nothing any more, one way or both: between first neighbours, mostly.
fn break_links(draw: &mut Draw) {
    for _ in 0..=draw.below(2) {
        let Some((mut from, to)) = two_up(draw) else { return };
        let mut neighbours = draw.options.neighbours[to as usize - 1].iter().copied();
        if let Some(neighbour) = neighbours.find(|node| draw.is_up(*node)) {
            from = neighbour;
        }
        let at = draw.time();
        draw.at(at, Action::Break { from, to });
        if draw.rng.random_bool(0.5) {
            draw.at(at, Action::Break { from: to, to: from });
        }
    }
}

/// Somebody links nodes by hand, or all of them anew.
fn make_links(draw: &mut Draw) {
    for _ in 0..=draw.below(4) {
        let at = draw.time();
        let action = if draw.rng.random_bool(0.5) {
            Action::Link { node: draw.node(), to: draw.node() }
        } else {
            let min = draw.rng.random_range(2..=3);
            let bounds = Bounds { min, max: min + draw.rng.random_range(1..=2) };
            Action::Rewire { bounds, seed: draw.rng.random() }
        };
        draw.at(at, action);
    }
}

/// Some limits are the smallest that are allowed.
fn take_least_limits(draw: &mut Draw) {
    // Not the longest text, nor what a network of that many nodes needs to stay connected and to know all messages.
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
        if draw.rng.random_bool(0.5) {
            *limit(&mut drawn) = least_of(limit, draw.nodes);
        }
    }
    draw.options.limits = Arc::new(drawn);
}

/// The smallest value of a limit that a network of this many nodes is allowed.
pub(super) fn least_of(limit: fn(&mut Limits) -> &mut usize, nodes: u32) -> usize {
    let is_allowed = |value| {
        let mut limits = Limits::default();
        *limit(&mut limits) = value;
        limits.validate_for(nodes).is_ok()
    };
    let (mut refused, mut allowed) = (0, *limit(&mut Limits::default()));
    while allowed - refused > 1 {
        let middle = refused + (allowed - refused) / 2;
        *(if is_allowed(middle) { &mut allowed } else { &mut refused }) = middle;
    }
    allowed
}

/// A node is started with the number of another one, and for a while nobody notices.
fn take_a_number_twice(draw: &mut Draw) {
    let Some((node, number)) = two_up(draw) else { return };
    let at = draw.time();
    let noticed = at + Duration::from_millis(draw.rng.random_range(1..20_000));
    for (at, action) in [
        (at, Action::Crash(node)),
        (at, Action::Run { node, number }),
        (noticed, Action::Crash(node)),
        (noticed, Action::Run { node, number: node }),
    ] {
        draw.at(at, action);
    }
}

/// A node ends again and again, and is started by its supervisor each time.
fn restart_quickly(draw: &mut Draw) {
    let Some((node, _)) = two_up(draw) else { return };
    let mut at = draw.time();
    for _ in 0..=draw.below(6) {
        draw.at(at, Action::Crash(node));
        at += Duration::from_micros(draw.rng.random_range(1_000..200_000));
        draw.at(at, Action::Run { node, number: node });
        at += Duration::from_micros(draw.rng.random_range(1_000..1_000_000));
    }
}

/// A node's clock is wrong at one start, and right at the next.
fn restart_with_another_clock(draw: &mut Draw) {
    let Some((node, _)) = two_up(draw) else { return };
    let by_ms = draw.rng.random_range(-10_000_000..10_000_000);
    let mut times = [draw.time(), draw.time()];
    times.sort_unstable();
    for (at, by_ms) in times.into_iter().zip([by_ms, -by_ms]) {
        draw.at(at, Action::Crash(node));
        draw.at(at, Action::StepWall { node, by_ms });
        draw.at(at, Action::Run { node, number: node });
    }
}

/// Nobody listens to most nodes, or to any.
fn silence(draw: &mut Draw) {
    let share = [0.8, 1.0][draw.below(2)];
    let silent = (1..=draw.nodes).filter(|_| draw.rng.random_bool(share));
    draw.options.silent = silent.collect();
}

/// Some nodes always have something to send.
fn feed(draw: &mut Draw) {
    for _ in 0..=draw.below(3) {
        let (at, node) = (draw.time(), draw.node());
        let texts = draw.rng.random_range(20..400);
        draw.at(at, Action::Feed { node, texts });
        draw.at(Duration::MAX, Action::Feed { node, texts: 0 });
    }
    // So that a few texts fill a link.
    if draw.rng.random_bool(0.7) {
        Arc::make_mut(&mut draw.options.limits).in_flight_max = draw.rng.random_range(8..64);
    }
}

//! One link drops all datagrams, in one direction or both, while all other links work.

use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::PeerState;

use super::lab::Lab;
use crate::harness::namespace::{drop_between, inside};
use crate::harness::{pause, pause_until, wait_until};

const NODES: u16 = 8;
/// The number of links in a random graph of `NODES` nodes and degree 3.
const LINKS: u64 = NODES as u64 * 3 / 2;
/// How long each sender streams messages.
const STREAM_FOR: Duration = Duration::from_secs(5);
/// The window over which idle traffic is measured: two intervals of the shuffle, in which nodes
/// periodically exchange peer addresses. In a shorter window, the number of shuffles would vary too
/// much.
const IDLE_SECONDS: usize = 24;
/// A node must accept this many messages within `STREAM_FOR`. That is about twice its send window
/// (the limit on unacknowledged messages), so a node that keeps waiting for the broken link fails.
const MESSAGES_MIN: u32 = 501;
const MESSAGES_PER_SECOND: u32 = 400;

#[derive(PartialEq)]
enum Break {
    OneWay,
    BothWays,
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn two_way_break_blocks_no_sender() {
    inside(|| {
        break_a_link(Break::BothWays);
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn one_way_break_blocks_no_sender() {
    inside(|| {
        break_a_link(Break::OneWay);
    });
}

/// Breaks one of node 1's links, then streams messages from both of its ends and from a third node.
/// No sender may stall, every message must arrive, and no node may be declared dead.
fn break_a_link(kind: Break) {
    let mut lab = Lab::start("random 3", NODES);
    lab.until_linked();
    let (near_end, far_end) = (1, lab.initial_peers(1)[0]);
    let bystander = lab.nodes().into_iter().find(|node| {
        ![near_end, far_end].contains(node) && !lab.initial_peers(near_end).contains(node)
    });
    let (from, to) = (lab.addr(near_end).port(), lab.addr(far_end).port());
    drop_between(from, to);
    if kind == Break::BothWays {
        drop_between(to, from);
    }
    let streams = [near_end, far_end, bystander.unwrap()].map(|node| stream(&mut lab, node));
    assert!(streams.iter().all(|(_, took)| *took <= STREAM_FOR), "{streams:?}");
    let sent_count = streams.iter().map(|(sent, _)| u64::from(*sent)).sum();
    lab.until_all_hold(sent_count, Duration::from_secs(10));
    wait_until("both ends to mark the link as cut", Duration::from_secs(15), || {
        let state = |lab: &mut Lab, a, b| {
            lab.status(a).peers.iter().find(|peer| peer.node.0 == b).map(|peer| peer.state)
        };
        let states = [(near_end, far_end), (far_end, near_end)].map(|(a, b)| state(&mut lab, a, b));
        if states == [Some(PeerState::Cut); 2] { Ok(()) } else { Err(format!("{states:?}")) }
    });
    until_idle(&mut lab);
    assert_eq!(lab.counters().peers_dead, 0);
}

/// Waits for a window of `IDLE_SECONDS` with at most two datagrams per link and second. The
/// deadline allows another 20 s, because the timers of repair and the probes of the broken link
/// slow down only gradually.
fn until_idle(lab: &mut Lab) {
    let mut samples = Vec::new();
    wait_until(
        "traffic to fall to the idle rate",
        Duration::from_secs(IDLE_SECONDS as u64 + 20),
        || {
            let (now, sent) = (clock::now().monotonic, lab.counters().datagrams_sent);
            samples.push((now, sent));
            // Samples are about a second apart, so the sample `IDLE_SECONDS` back marks the start
            // of the window. There is no rate until that many samples exist.
            let rate = samples.iter().rev().nth(IDLE_SECONDS).map(|&(then, before)| {
                (sent - before) as f64 / LINKS as f64 / now.since(then).as_secs_f64()
            });
            if rate.is_some_and(|rate| rate <= 2.0) {
                return Ok(());
            }
            pause(Duration::from_secs(1));
            Err(format!("{rate:?} datagrams per link and second"))
        },
    );
}

/// Sends at a steady rate for `STREAM_FOR`, and at least `MESSAGES_MIN` messages. Returns the
/// number sent, and how long the first `MESSAGES_MIN` took.
fn stream(lab: &mut Lab, node: u32) -> (u32, Duration) {
    let began = clock::now().monotonic;
    let elapsed = || clock::now().monotonic.since(began);
    let (mut sent, mut took) = (0, Duration::ZERO);
    while sent < MESSAGES_MIN || elapsed() < STREAM_FOR {
        pause_until(began + Duration::from_secs(1) * sent / MESSAGES_PER_SECOND);
        lab.send(node, "banana");
        sent += 1;
        if sent == MESSAGES_MIN {
            took = elapsed();
        }
    }
    (sent, took)
}

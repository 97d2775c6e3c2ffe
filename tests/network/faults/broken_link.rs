//! A single link that carries nothing, one way or both, while all other links work.

use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::PeerState;

use super::lab::Lab;
use crate::harness::namespace::{drop_between, inside};
use crate::harness::{pause, pause_until, wait_until};

const NODES: u16 = 8;
/// The links of a random network of that many nodes and of degree 3.
const LINKS: u64 = NODES as u64 * 3 / 2;
const STREAM_FOR: Duration = Duration::from_secs(5);
/// Two shuffle intervals. In a shorter window, the number of shuffles would vary too much.
const IDLE_SECONDS: usize = 24;
/// A node must accept this many messages within `STREAM_FOR`. It is about two send windows.
const REQUIRED: u32 = 501;
const PER_SECOND: u32 = 400;

#[test]
fn two_way_break_blocks_no_sender() {
    inside(|| {
        break_a_link(true);
    });
}

#[test]
fn one_way_break_blocks_no_sender() {
    inside(|| {
        break_a_link(false);
    });
}

fn break_a_link(both_ways: bool) {
    let mut lab = Lab::start("random 3", NODES);
    lab.until_linked();
    let (end, other) = (1, lab.first_peers(1)[0]);
    let elsewhere = lab
        .nodes()
        .into_iter()
        .find(|node| ![end, other].contains(node) && !lab.first_peers(end).contains(node));
    let (from, to) = (lab.addr(end).port(), lab.addr(other).port());
    drop_between(from, to);
    if both_ways {
        drop_between(to, from);
    }
    let streams = [end, other, elsewhere.unwrap()].map(|node| stream(&mut lab, node));
    assert!(streams.iter().all(|(_, took)| *took <= STREAM_FOR), "{streams:?}");
    let sent = streams.iter().map(|(sent, _)| u64::from(*sent)).sum();
    lab.until_all_hold(sent, Duration::from_secs(10));
    wait_until("both ends to give the link up", Duration::from_secs(15), || {
        let state = |lab: &mut Lab, a, b| {
            lab.status(a).peers.iter().find(|peer| peer.node.0 == b).map(|peer| peer.state)
        };
        let states = [(end, other), (other, end)].map(|(a, b)| state(&mut lab, a, b));
        if states == [Some(PeerState::Cut); 2] { Ok(()) } else { Err(format!("{states:?}")) }
    });
    until_idle(&mut lab);
    assert_eq!(lab.counters().peers_dead, 0);
}

/// Waits for a window of `IDLE_SECONDS` with at most two datagrams per link and second. Trickle's
/// timers and the probes of the broken link have 20 s to back off.
fn until_idle(lab: &mut Lab) {
    let mut samples = Vec::new();
    wait_until("the idle rate", Duration::from_secs(IDLE_SECONDS as u64 + 20), || {
        let (now, sent) = (clock::now().monotonic, lab.counters().datagrams_sent);
        samples.push((now, sent));
        let rate = samples.iter().rev().nth(IDLE_SECONDS).map(|&(then, before)| {
            (sent - before) as f64 / LINKS as f64 / now.since(then).as_secs_f64()
        });
        if rate.is_some_and(|rate| rate <= 2.0) {
            return Ok(());
        }
        pause(Duration::from_secs(1));
        Err(format!("{rate:?} datagrams per link and second"))
    });
}

/// Sends at a steady rate for `STREAM_FOR`, and at least `REQUIRED` messages. Returns the number
/// sent, and how long the first `REQUIRED` took.
fn stream(lab: &mut Lab, node: u32) -> (u32, Duration) {
    let began = clock::now().monotonic;
    let elapsed = || clock::now().monotonic.since(began);
    let (mut sent, mut took) = (0, Duration::ZERO);
    while sent < REQUIRED || elapsed() < STREAM_FOR {
        pause_until(began + Duration::from_secs(1) * sent / PER_SECOND);
        lab.send(node, "banana");
        sent += 1;
        if sent == REQUIRED {
            took = elapsed();
        }
    }
    (sent, took)
}

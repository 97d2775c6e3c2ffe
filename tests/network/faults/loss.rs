//! All messages arrive even when the kernel drops a fraction of the datagrams.

use std::time::Duration;

use gossip_node::runtime::clock;

use super::lab::Lab;
use crate::harness::namespace::with_loss;

const MESSAGES: u32 = 50;

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn ring_delivers_at_20_percent_loss() {
    with_loss(20, || {
        assert_delivers("circular", Duration::from_secs(5));
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn ring_delivers_at_40_percent_loss() {
    with_loss(40, || {
        assert_delivers("circular", Duration::from_secs(10));
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn random_graph_delivers_at_20_percent_loss() {
    with_loss(20, || {
        assert_delivers("random 3", Duration::from_secs(5));
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn random_graph_delivers_at_40_percent_loss() {
    with_loss(40, || {
        assert_delivers("random 3", Duration::from_secs(5));
    });
}

/// Repair delivers the messages that a strategy misses. It starts later for round-based strategies,
/// hence the longer deadline.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn all_strategies_deliver_at_20_percent_loss() {
    with_loss(20, || {
        for strategy in ["push", "mongering", "push-pull", "tree", "mesh"] {
            assert_delivers(&format!("random 3 --strategy {strategy}"), Duration::from_secs(15));
        }
    });
}

/// Sends from each node in turn, and checks that every node delivers each message once, in time.
fn assert_delivers(topology: &str, within: Duration) {
    let mut lab = Lab::start(topology, 32);
    let nodes = lab.nodes();
    let mut ids = Vec::new();
    for (node, n) in nodes.iter().cycle().zip(0..MESSAGES) {
        let send_started = clock::now().monotonic;
        ids.push(lab.send(*node, &format!("message {n}")));
        // The control port wakes the node's event loop with a datagram, which may be lost too. The
        // node must still accept the message promptly.
        let took = clock::now().monotonic.since(send_started);
        assert!(took < Duration::from_secs(1), "node {node} took {took:?} to accept a message");
    }
    ids.sort_unstable();
    lab.until_all_hold(ids.len() as u64, within * 2);
    let slowest = lab.assert_all_hold_once(&ids);
    let dead = lab.counters().peers_dead;
    eprintln!("{topology}: the slowest arrival took {slowest:?}; {dead} wrongly declared dead");
    assert!(slowest < within, "the slowest arrival took {slowest:?}");
}

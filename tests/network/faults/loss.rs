//! All messages arrive even when the kernel drops a fraction of the datagrams.
//!
//! The kernel's losses have no seed, so the bounds on latency are tested in `tests/sim/repair.rs`.

use super::lab::Lab;
use crate::harness::namespace::with_loss;

const MESSAGES: u32 = 50;

#[test]
#[ignore = "needs namespaces"]
fn ring_delivers_at_20_percent_loss() {
    with_loss(20, || {
        assert_delivers("circular");
    });
}

#[test]
#[ignore = "needs namespaces"]
fn ring_delivers_at_40_percent_loss() {
    with_loss(40, || {
        assert_delivers("circular");
    });
}

#[test]
#[ignore = "needs namespaces"]
fn random_graph_delivers_at_20_percent_loss() {
    with_loss(20, || {
        assert_delivers("random 3");
    });
}

#[test]
#[ignore = "needs namespaces"]
fn random_graph_delivers_at_40_percent_loss() {
    with_loss(40, || {
        assert_delivers("random 3");
    });
}

/// A broadcast strategy alone may miss nodes. Repair, by which nodes fetch the messages that they
/// lack, must make up for that.
#[test]
#[ignore = "needs namespaces"]
fn all_strategies_deliver_at_20_percent_loss() {
    with_loss(20, || {
        for strategy in ["push", "mongering", "push-pull", "tree", "mesh"] {
            assert_delivers(&format!("random 3 --strategy {strategy}"));
        }
    });
}

/// Sends from each node in turn, and checks that every node delivers each message once.
fn assert_delivers(topology: &str) {
    let mut lab = Lab::start(topology, 32);
    let nodes = lab.nodes();
    let mut ids = Vec::new();
    for (node, n) in nodes.iter().cycle().zip(0..MESSAGES) {
        ids.push(lab.send(*node, &format!("message {n}")));
    }
    ids.sort_unstable();
    lab.until_all_hold(ids.len() as u64);
    lab.assert_all_hold_once(&ids);
}

//! Nodes that are killed, paused or restarted.

use std::collections::BTreeSet;

use gossip_protocol::{MessageId, PeerState};
use rustix::process::Signal;

use super::lab::Lab;
use crate::harness::{TEST_TIMEOUT, wait_for, wait_until};

#[test]
#[ignore = "slow"]
fn ring_survives_losing_a_quarter() {
    // Includes runs of adjacent nodes.
    kill_and_recover("circular", &[1, 2, 8, 9, 10, 20, 21, 22]);
}

#[test]
#[ignore = "slow"]
fn ring_survives_losing_half() {
    // Includes alternating nodes and runs of up to five.
    kill_and_recover("circular", &[1, 3, 5, 7, 9, 10, 11, 12, 13, 16, 17, 18, 22, 23, 24, 25]);
}

#[test]
#[ignore = "slow"]
fn random_graph_survives_losing_a_quarter() {
    kill_and_recover("random 3", &[4, 8, 12, 16, 20, 24, 28, 32]);
}

#[test]
#[ignore = "slow"]
fn random_graph_survives_losing_half() {
    kill_and_recover("random 3", &(17..=32).collect::<Vec<u32>>());
}

/// Kills `victims` at once. Each survivor sends a message immediately, and another after the
/// failures are detected. All messages must reach all survivors, which must then reconnect.
fn kill_and_recover(topology: &str, victims: &[u32]) {
    let mut lab = Lab::start(topology, 32);
    lab.until_linked();
    let initial_degree = mean_degree(&mut lab);
    lab.kill(victims);
    let survivors = lab.nodes();
    let mut ids: Vec<MessageId> = survivors.iter().map(|node| lab.send(*node, "now")).collect();
    lab.until_all_hold(ids.len() as u64);
    wait_until("the killed nodes to be declared dead", TEST_TIMEOUT, || {
        let unaware = survivors
            .iter()
            .copied()
            .filter(|node| has_undetected_failure(&mut lab, *node, victims));
        let unaware: Vec<u32> = unaware.collect();
        if unaware.is_empty() { Ok(()) } else { Err(format!("{unaware:?} have not detected it")) }
    });
    ids.extend(survivors.iter().map(|node| lab.send(*node, "later")));
    ids.sort_unstable();
    lab.until_all_hold(ids.len() as u64);
    lab.assert_all_hold_once(&ids);
    wait_until("the survivors to link up again", TEST_TIMEOUT, || {
        let components = components(&mut lab);
        let degree = mean_degree(&mut lab);
        if components.len() == 1 && (degree - initial_degree).abs() <= 1.0 {
            return Ok(());
        }
        Err(format!("mean degree {degree}, first {initial_degree}; components {components:?}"))
    });
}

/// The connected components of the survivors.
fn components(lab: &mut Lab) -> Vec<BTreeSet<u32>> {
    let mut components: Vec<BTreeSet<u32>> = Vec::new();
    for node in lab.nodes() {
        let mut component = BTreeSet::from([node]);
        component.extend(lab.neighbours(node));
        // Merge it with all earlier components that share a node with it.
        let (overlapping, disjoint): (Vec<_>, Vec<_>) =
            components.into_iter().partition(|other| !other.is_disjoint(&component));
        components = disjoint;
        component.extend(overlapping.into_iter().flatten());
        components.push(component);
    }
    components
}

/// Whether `node` still considers one of the `victims` alive or only suspects it.
fn has_undetected_failure(lab: &mut Lab, node: u32, victims: &[u32]) -> bool {
    lab.status(node).peers.iter().any(|peer| {
        victims.contains(&peer.node.0)
            && matches!(peer.state, PeerState::Alive | PeerState::Suspected)
    })
}

fn mean_degree(lab: &mut Lab) -> f64 {
    let nodes = lab.nodes();
    let links: usize = nodes.iter().map(|node| lab.neighbours(*node).len()).sum();
    links as f64 / nodes.len() as f64
}

/// Node 5 is paused until it is declared dead. After resuming, it must get every message that
/// it missed, and its original links.
#[test]
#[ignore = "slow"]
fn paused_node_catches_up() {
    let mut lab = Lab::start("circular", 32);
    lab.until_linked();
    lab.signal(5, Signal::STOP);
    let others: Vec<u32> = lab.nodes().into_iter().filter(|node| *node != 5).collect();
    let mut ids: Vec<MessageId> = others.iter().map(|node| lab.send(*node, "meanwhile")).collect();
    wait_for("the others to go on without node 5", || {
        others.iter().all(|&node| {
            lab.status(node).messages == ids.len() as u64
                && !has_undetected_failure(&mut lab, node, &[5])
        })
    });
    lab.signal(5, Signal::CONT);
    lab.until_all_hold(ids.len() as u64);
    ids.push(lab.send(5, "back"));
    ids.sort_unstable();
    lab.until_all_hold(ids.len() as u64);
    lab.assert_all_hold_once(&ids);
    // The node detected its own pause, so it declared no neighbour dead.
    let status = lab.status(5);
    assert_eq!(status.counters.peers_dead, 0, "{:?}", status.counters);
    lab.until_linked();
}

#[test]
#[ignore = "slow"]
fn restarted_node_gets_history_once() {
    let mut lab = Lab::start("random 3", 32);
    lab.until_linked();
    let mut ids: Vec<MessageId> =
        (0..500).map(|n| lab.send(1 + n % 32, &format!("before {n}"))).collect();
    lab.until_all_hold(ids.len() as u64);
    lab.kill(&[7]);
    ids.push(lab.send(8, "without it"));
    lab.restart(7);
    lab.until_all_hold(ids.len() as u64);
    ids.push(lab.send(7, "again"));
    lab.until_all_hold(ids.len() as u64);
    ids.sort_unstable();
    // Only the last message is from node 7's second start.
    assert_eq!(ids.iter().filter(|id| id.origin.incarnation == 2).count(), 1);
    lab.assert_all_hold_once(&ids);
}

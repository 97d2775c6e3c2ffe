//! Nodes that are killed, paused or restarted.

use std::collections::BTreeSet;
use std::time::Duration;

use gossip_protocol::{MessageId, PeerState};
use rustix::process::Signal;

use super::lab::Lab;
use crate::harness::{pause, wait_until};

/// Deadline for the survivors to reconnect and deliver their messages.
const RECOVERED_WITHIN: Duration = Duration::from_secs(10);
/// Deadline for failure detection: five seconds, plus a margin for scheduling.
const DEAD_WITHIN: Duration = Duration::from_secs(8);

#[test]
fn ring_survives_losing_a_quarter() {
    // Includes runs of adjacent nodes.
    kill_and_recover("circular", &[1, 2, 8, 9, 10, 20, 21, 22]);
}

#[test]
fn ring_survives_losing_half() {
    // Includes alternating nodes and runs of up to five.
    kill_and_recover("circular", &[1, 3, 5, 7, 9, 10, 11, 12, 13, 16, 17, 18, 22, 23, 24, 25]);
}

#[test]
fn random_graph_survives_losing_a_quarter() {
    kill_and_recover("random 3", &[4, 8, 12, 16, 20, 24, 28, 32]);
}

#[test]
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
    let first_delivery_time = lab.until_all_hold(ids.len() as u64, RECOVERED_WITHIN);
    // The deadline for detection counts from the kill.
    let time_left = DEAD_WITHIN.saturating_sub(first_delivery_time);
    let detection_time = wait_until("the killed nodes to be declared dead", time_left, || {
        let unaware = survivors
            .iter()
            .copied()
            .filter(|node| has_undetected_failure(&mut lab, *node, victims));
        let unaware: Vec<u32> = unaware.collect();
        if unaware.is_empty() { Ok(()) } else { Err(format!("{unaware:?} have not detected it")) }
    });
    ids.extend(survivors.iter().map(|node| lab.send(*node, "later")));
    ids.sort_unstable();
    let second_delivery_time = lab.until_all_hold(ids.len() as u64, Duration::from_secs(5));
    lab.assert_all_hold_once(&ids);
    let relink_time = wait_until("the survivors to link up again", RECOVERED_WITHIN, || {
        let components = components(&mut lab);
        let degree = mean_degree(&mut lab);
        if components.len() == 1 && (degree - initial_degree).abs() <= 1.0 {
            return Ok(());
        }
        Err(format!("mean degree {degree}, first {initial_degree}; components {components:?}"))
    });
    eprintln!(
        "{topology}, {} killed: messages sent at once took {first_delivery_time:?}, the dead were \
         declared dead {detection_time:?} later, messages sent then took \
         {second_delivery_time:?}, all were linked again {relink_time:?} later; \
         mean degree {:.2}",
        victims.len(),
        mean_degree(&mut lab),
    );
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

/// Node 5 is paused for 30 s, which is long enough to be declared dead. After resuming, it must get
/// every message that it missed, and its original links.
#[test]
fn paused_node_catches_up() {
    let mut lab = Lab::start("circular", 32);
    lab.until_linked();
    lab.signal(5, Signal::STOP);
    pause(Duration::from_secs(2));
    let others: Vec<u32> = lab.nodes().into_iter().filter(|node| *node != 5).collect();
    let mut ids: Vec<MessageId> = others.iter().map(|node| lab.send(*node, "meanwhile")).collect();
    pause(Duration::from_secs(28));
    for node in &others {
        assert_eq!(lab.status(*node).messages, ids.len() as u64, "node {node}");
    }
    lab.signal(5, Signal::CONT);
    let caught_up = lab.until_all_hold(ids.len() as u64, Duration::from_secs(5));
    ids.push(lab.send(5, "back"));
    ids.sort_unstable();
    lab.until_all_hold(ids.len() as u64, Duration::from_secs(5));
    lab.assert_all_hold_once(&ids);
    // The node detected its own pause, so it declared no neighbour dead.
    let status = lab.status(5);
    assert_eq!(status.counters.peers_dead, 0, "{:?}", status.counters);
    let relink_time = lab.until_linked();
    eprintln!("caught up within {caught_up:?}, the same ring {relink_time:?} later");
}

#[test]
fn restarted_node_gets_history_once() {
    let mut lab = Lab::start("random 3", 32);
    lab.until_linked();
    let mut ids: Vec<MessageId> =
        (0..500).map(|n| lab.send(1 + n % 32, &format!("before {n}"))).collect();
    lab.until_all_hold(ids.len() as u64, Duration::from_secs(10));
    lab.kill(&[7]);
    ids.push(lab.send(8, "without it"));
    lab.restart(7);
    let caught_up = lab.until_all_hold(ids.len() as u64, Duration::from_secs(10));
    ids.push(lab.send(7, "again"));
    lab.until_all_hold(ids.len() as u64, Duration::from_secs(5));
    ids.sort_unstable();
    // Only the last message is from node 7's second start.
    assert_eq!(ids.iter().filter(|id| id.origin.incarnation == 2).count(), 1);
    lab.assert_all_hold_once(&ids);
    eprintln!("started again and caught up within {caught_up:?}");
}

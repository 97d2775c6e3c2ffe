//! Tests that the hub of a star does no more work per neighbour as the number of neighbours grows.

use std::time::Duration;

use super::network::{TestNetwork, addr};
use crate::datagram::frame::{Frame, Heartbeat};
use crate::ids::link::SCANNED;

/// Starts a star whose hub sends a message and then gets each leaf's first heartbeat. Returns the
/// number of entries of peer and link tables that were scanned, divided by the number of leaves.
///
/// `lead` is how far the timestamps that the hub gives its messages are ahead of its wall clock. If
/// it is not zero, the hub also compares clocks with each leaf.
fn scanned_per_leaf(leaves: u32, lead: Duration) -> usize {
    let links: Vec<(u32, u32)> = (2..=leaves + 1).map(|leaf| (1, leaf)).collect();
    SCANNED.set(0);
    let mut network =
        TestNetwork::with(leaves + 1, &links, |config| config.limits_mut().neighbours_max = 2_000);
    network.send(1, "banana");
    let now = network.now();
    network.node(1).broadcast.stamps.advance_to(now.monotonic, now.wall.0 + lead.as_nanos() as u64);
    let heartbeat = Heartbeat { asking: true, version: 1, seen: 0, heard: None };
    for (_, leaf) in links {
        let bytes = network.sealed(1, leaf, &[Frame::Beat(heartbeat)]);
        // Like a driver, tick after each datagram.
        network.node(1).receive(now, addr(leaf).addr, &bytes);
        network.node(1).tick(now);
    }
    network.run(Duration::from_millis(20));
    let scanned = SCANNED.take();
    assert_eq!(network.neighbours(1).len(), leaves as usize);
    assert_eq!(network.stored_count(leaves + 1), 1);
    scanned / leaves as usize
}

#[test]
#[ignore = "slow"]
fn star_starts_in_linear_time() {
    for lead in [Duration::ZERO, Duration::from_millis(500)] {
        let (few, many) = (scanned_per_leaf(200, lead), scanned_per_leaf(800, lead));
        assert!(0 < many && many <= few, "lead {lead:?}: {few} and {many} entries per leaf");
    }
}

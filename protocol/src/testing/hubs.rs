//! A hub's work per neighbour does not grow with the number of neighbours.

use std::time::Duration;

use super::table::{Table, addr};
use crate::datagram::frame::{Beat, Frame};
use crate::ids::link::SCANNED;

/// Returns the table entries scanned per leaf while the leaves greet a hub that has sent a message.
fn scanned_per_leaf(leaves: u32) -> usize {
    let links: Vec<(u32, u32)> = (2..=leaves + 1).map(|leaf| (1, leaf)).collect();
    SCANNED.set(0);
    let mut table =
        Table::with(leaves + 1, &links, |config| config.limits_mut().neighbours_max = 2_000);
    table.send(1, "banana");
    let (now, beat) = (table.now(), Beat { asking: true, version: 1, seen: 0, heard: None });
    for (_, leaf) in links {
        let bytes = table.sealed(1, leaf, &[Frame::Beat(beat)]);
        // Like a driver, tick after each datagram.
        table.node(1).receive(now, addr(leaf).addr, &bytes);
        table.node(1).tick(now);
    }
    table.run(Duration::from_millis(20));
    let scanned = SCANNED.take();
    assert_eq!(table.neighbours(1).len(), leaves as usize);
    assert_eq!(table.held(leaves + 1), 1);
    scanned / leaves as usize
}

#[test]
fn star_starts_in_linear_time() {
    let (few, many) = (scanned_per_leaf(200), scanned_per_leaf(800));
    assert!(0 < many && many <= few, "{few} and {many} entries per leaf");
}

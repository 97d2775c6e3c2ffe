//! Tests that a new strategy needs only one file, with no changes elsewhere.

use std::sync::Arc;
use std::time::Duration;

use rand::seq::IteratorRandom;

use crate::broadcast::strategy::{Act, CopyKind, Strategy, Turn};
use crate::ids::link::LinkId;
use crate::testing::table::Table;

/// A new message goes to one neighbour only.
#[derive(Debug)]
struct OneNeighbour;

impl OneNeighbour {
    fn pass_on(turn: Turn<'_>, from: Option<LinkId>) {
        let others = turn.links.filter(|link| Some(*link) != from);
        turn.acts.extend(others.choose(turn.rng).map(Act::Copy));
    }
}

impl Strategy for OneNeighbour {
    fn on_publish(&mut self, turn: Turn<'_>) {
        Self::pass_on(turn, None);
    }

    fn on_copy(&mut self, turn: Turn<'_>, from: LinkId, kind: CopyKind) {
        if kind == CopyKind::First {
            Self::pass_on(turn, Some(from));
        }
    }
}

#[test]
fn a_seventh_strategy_has_all_guarantees_and_none_where_they_are_off() {
    // Everybody is linked to everybody: the walk soon meets somebody who was there.
    let links: Vec<(u32, u32)> = (1..=16).flat_map(|a| (1..a).map(move |b| (a, b))).collect();
    for repair in [false, true] {
        let mut table = Table::with(16, &links, |config| {
            Arc::make_mut(&mut config.spreading).repair = repair;
        });
        (1..=16).for_each(|node| table.node(node).broadcast.set_strategy(Box::new(OneNeighbour)));
        table.run(Duration::from_secs(1));
        table.send(3, "banana");
        table.run(Duration::from_secs(5));
        let reached = (1..=16).map(|node| table.held(node)).sum::<u64>();
        let copies = table.count(|counters| counters.rumors_sent);
        assert_eq!(reached == 16, repair, "{reached} of 16");
        assert!(repair || copies == reached, "{copies} copies by {reached} nodes");
    }
}

//! A message's age survives repair and restarts.

use std::time::Duration;

use crate::testing::table::Table;
use crate::{MessageId, NodeOptions, Now, Wall};

const SECOND: Duration = Duration::from_secs(1);

fn retain_for(table: &mut Table, node: u32, seconds: u32) {
    let retention_age = Some(SECOND * seconds);
    table.node(node).set_options(NodeOptions { retention_age, ..NodeOptions::default() });
}

fn age_secs(table: &mut Table, node: u32, id: MessageId) -> u64 {
    let (now, store) = (table.now, &table.node(node).broadcast.store);
    store.age(store.slot(id).unwrap(), now).unwrap().as_secs_f64().round() as u64
}

#[test]
fn rolling_restarts_do_not_renew_age() {
    for (topic, text) in [("", "short".into()), ("t", "short".into()), ("", "x".repeat(70_000))] {
        let mut table = Table::with_links(2, &[(1, 2)]);
        let id = table.send_on(1, topic, &text);
        table.run(SECOND * 4);
        for (incarnation, node) in (2..).zip([1, 2, 1]) {
            table.start(node, incarnation, &[3 - node]);
            retain_for(&mut table, node, 18);
            table.run(SECOND * 4);
            assert_eq!(age_secs(&mut table, node, id), incarnation * 4);
        }
        table.run(SECOND * 3);
        assert_eq!([1, 2].map(|node| table.held(node)), [0, 0]);
    }
}

#[test]
fn expired_message_arrives_as_gap() {
    let mut table = Table::with_links(2, &[(1, 2)]);
    let old = table.send(1, "old");
    table.run(SECOND * 20);
    table.start(2, 2, &[1]);
    retain_for(&mut table, 2, 10);
    // Otherwise the old message could outlive its age behind this one.
    let young = table.send(2, "young");
    table.run(SECOND * 3);
    assert_eq!([old, young].map(|id| table.node(2).holds(id)), [false, true]);
    assert_eq!(table.node(2).next_gap().map(|gap| gap.first), Some(old));
    assert_eq!(table.node(2).status().missing, 0);
}

#[test]
fn saved_message_keeps_its_age() {
    let mut table = Table::with_links(2, &[(1, 2)]);
    let id = table.send(1, "old");
    table.run(SECOND * 10);
    table.start(2, 2, &[1]);
    for (incarnation, age) in [(3, 20), (4, 30)] {
        table.run(SECOND * 5);
        let saved = table.node(2).save_message(0).unwrap();
        table.kill(2);
        table.run(SECOND * 5);
        table.start(2, incarnation, &[]);
        let now = table.now();
        table.node(2).restore(now, None, 0, [(saved, false)]).unwrap();
        assert_eq!(age_secs(&mut table, 2, id), age);
    }
}

#[test]
fn wall_clock_step_expires_nothing() {
    let mut table = Table::with_links(2, &[(1, 2)]);
    retain_for(&mut table, 1, 10);
    let id = table.send(1, "young");
    let monotonic = table.now + SECOND;
    table.node(1).tick(Now { monotonic, wall: Wall(1 << 60) });
    assert!(table.node(1).holds(id));
}

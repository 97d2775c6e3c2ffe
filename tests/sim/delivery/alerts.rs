//! With default limits, a node counts what a consumer loses, but not the history between retained values.

use gossip_protocol::{Cursor, Item, Limits, StartAt};
use gossip_sim::simulator::{Checks, Simulation};
use gossip_sim::topology::Kind;

use crate::harness::{millis, secs, started_with};

fn pair() -> Simulation {
    started_with(Kind::Line, 2, 1, |options| options.checks = Checks::Deliveries)
}

fn set_value(simulation: &mut Simulation, number: usize, bytes: usize) {
    let topic = format!("v/{number}").parse().unwrap();
    simulation.send_retained(1, &topic, &vec![1; bytes]).unwrap();
    simulation.run_for(millis(5)).unwrap();
}

fn overflow_retention(simulation: &mut Simulation) {
    const BYTES: usize = 1 << 20;
    simulation.feed_bytes(1, (Limits::default().retained_bytes_max / BYTES + 2) as u32, BYTES);
    simulation.run_for(secs(10)).unwrap();
}

/// Reads all that node 1 has, and resumes for each batch, as a consumer of the HTTP API does. Returns
/// the number of gaps that it read, and the number that the node has counted.
fn read_all(simulation: &mut Simulation, cursor: &mut Cursor) -> (usize, u64) {
    let mut gaps = 0;
    let counted = simulation.ask(1, |node, now| {
        loop {
            let mut subscription = node.subscribe(None, StartAt::Cursor(cursor.clone()));
            let batch = node.read(now, &mut subscription);
            node.count_losses(&mut subscription);
            if batch.is_empty() {
                break node.delivery_status().gaps;
            }
            gaps += batch.items.iter().filter(|item| matches!(item, Item::Gap(_))).count();
            batch.items.iter().for_each(|item| cursor.advance(item));
            cursor.extend(batch.skipped);
        }
    });
    (gaps, counted.unwrap())
}

/// The short values end batches by their number, and the long ones by their size.
#[test]
#[ignore = "slow"]
fn history_between_values_is_not_counted() {
    let mut simulation = pair();
    // The cursor keeps this stamp when a batch ends with a gap.
    simulation.send_retained(2, &"first".parse().unwrap(), b"x").unwrap();
    simulation.run_for(millis(5)).unwrap();
    for number in 0..700 {
        simulation.send(1, "evicted", 1).unwrap();
        set_value(&mut simulation, number, if number < 600 { 1 } else { 10_000 });
    }
    overflow_retention(&mut simulation);
    assert_eq!(read_all(&mut simulation, &mut Cursor::default()), (701, 0));
}

#[test]
#[ignore = "slow"]
fn loss_after_a_value_is_counted() {
    let mut simulation = pair();
    let mut cursor = Cursor::default();
    set_value(&mut simulation, 0, 1);
    assert_eq!(read_all(&mut simulation, &mut cursor), (0, 0));

    overflow_retention(&mut simulation);
    assert_eq!(read_all(&mut simulation, &mut cursor), (1, 1));
}

#[test]
#[ignore = "slow"]
fn loss_after_an_unread_value_is_counted() {
    let mut simulation = pair();
    let mut cursor = Cursor::default();
    simulation.send(1, "read", 1).unwrap();
    assert_eq!(read_all(&mut simulation, &mut cursor), (0, 0));

    simulation.run_for(millis(5)).unwrap();
    set_value(&mut simulation, 0, 1);
    overflow_retention(&mut simulation);
    assert_eq!(read_all(&mut simulation, &mut cursor), (1, 1));
}

/// Node 2 sets a value, which `cursor` reads. Node 1 then misses a retention, and restarts.
fn restarted_after_a_value(cursor: &mut Cursor) -> Simulation {
    let mut simulation = pair();
    simulation.send_retained(2, &"colour".parse().unwrap(), b"blue").unwrap();
    simulation.run_for(secs(1)).unwrap();
    assert_eq!(read_all(&mut simulation, cursor), (0, 0));

    // Node 2 would hold its sender for a member that had crashed.
    simulation.leave(1);
    simulation.run_for(secs(10)).unwrap();
    simulation.crash(1);
    simulation.feed_bytes(2, 66, 1 << 20);
    simulation.run_for(secs(30)).unwrap();
    simulation.start(1);
    simulation
}

/// Reads while node 1 catches up, and returns the totals of [`read_all`].
fn read_during_catch_up(simulation: &mut Simulation, cursor: &mut Cursor) -> (usize, u64) {
    let mut totals = (0, 0);
    for _ in 0..300 {
        simulation.run_for(millis(100)).unwrap();
        let (gaps, counted) = read_all(simulation, cursor);
        totals = (totals.0 + gaps, counted);
    }
    totals
}

#[test]
#[ignore = "slow"]
fn loss_after_a_value_is_counted_by_a_restarted_node() {
    let mut cursor = Cursor::default();
    let mut simulation = restarted_after_a_value(&mut cursor);
    assert_eq!(read_during_catch_up(&mut simulation, &mut cursor), (1, 1));
}

#[test]
#[ignore = "slow"]
fn history_after_a_value_is_not_counted_by_a_restarted_node() {
    let mut simulation = restarted_after_a_value(&mut Cursor::default());
    assert_eq!(read_during_catch_up(&mut simulation, &mut Cursor::default()), (1, 0));
}

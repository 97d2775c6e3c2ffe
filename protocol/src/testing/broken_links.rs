//! Tests of links between live nodes that fail in one or both directions: senders are not blocked
//! for long, and the links recover.

use std::time::Duration;

use crate::testing::table::{Table, addr};
use crate::*;

const SECOND: Duration = Duration::from_secs(1);
/// The links of a complete graph of four nodes.
const COMPLETE_4: [(u32, u32); 6] = [(1, 2), (1, 3), (1, 4), (2, 3), (2, 4), (3, 4)];
/// The minimum number of messages that a node must accept out of 10,000, sent one per millisecond.
/// It allows for being blocked no longer than the suspicion timeout.
const ACCEPTED_MIN: usize = 7_000;

/// Sends a message every millisecond for ten seconds while the node's window is open, and returns
/// how many were accepted. Calls `each_second` at the start of each second.
fn count_accepted(table: &mut Table, node: u32, mut each_second: impl FnMut(&mut Table)) -> usize {
    let mut accepted = 0;
    for millis in 0..10_000 {
        if millis % 1_000 == 0 {
            each_second(table);
        }
        let now = table.now();
        if table.node(node).send_window(now) > 0 {
            table.send(node, "banana");
            accepted += 1;
        }
        table.run(SECOND / 1_000);
    }
    accepted
}

/// The state of peer `of`, as `node` sees it.
fn state(table: &mut Table, node: u32, of: u32) -> PeerState {
    table.node(node).peers().iter().find(|peer| peer.node.0 == of).unwrap().state
}

fn deaths(table: &Table) -> usize {
    table.count_events(|_, event| matches!(event, Event::PeerDead { .. }))
}

/// Breaks the link from 1 to 2, in one or both directions, and checks that `sender` is blocked only
/// briefly and that the link recovers.
fn check_broken_link(mut table: Table, both_ways: bool, sender: u32) {
    table.run(SECOND * 5);
    table.passes =
        Box::new(move |from, to, _| (from, to) != (1, 2) && !(both_ways && (from, to) == (2, 1)));
    let accepted = count_accepted(&mut table, sender, |_| ());
    assert!(accepted > ACCEPTED_MIN, "node {sender} accepted {accepted} messages in ten seconds");
    table.run(SECOND * 5);
    assert_eq!([(1, 2), (2, 1)].map(|(a, b)| state(&mut table, a, b)), [PeerState::Cut; 2]);
    assert_eq!(table.neighbours(1), [3, 4]);
    assert_eq!(deaths(&table), 0);
    let held = table.held(1);
    assert_eq!([2, 3, 4].map(|node| table.held(node)), [held; 3], "by other links");
    table.passes = Box::new(|_, _, _| true);
    table.run(SECOND * 10);
    assert_eq!((table.neighbours(1), table.neighbours(2)), (vec![2, 3, 4], vec![1, 3, 4]));
    assert_eq!(table.count_events(|_, event| matches!(event, Event::LinkBroken { .. })), 2);
}

#[test]
fn two_way_failure_blocks_briefly() {
    check_broken_link(Table::with_links(4, &COMPLETE_4), true, 1);
}

#[test]
fn one_way_failure_blocks_briefly() {
    check_broken_link(Table::with_links(4, &COMPLETE_4), false, 1);
    check_broken_link(Table::with_links(4, &COMPLETE_4), false, 2);
}

#[test]
fn broken_link_spares_distant_senders() {
    let links = [&COMPLETE_4[..], &[(3, 5), (4, 5)]].concat();
    for both_ways in [true, false] {
        let small_store = |config: &mut Config| config.limits_mut().messages_max = 2_000;
        check_broken_link(Table::with(5, &links, small_store), both_ways, 5);
    }
}

#[test]
fn absent_neighbour_blocks_briefly() {
    let mut table = Table::ring(3);
    table.kill(2);
    let accepted = count_accepted(&mut table, 1, |_| ());
    assert!(accepted > ACCEPTED_MIN, "{accepted} in ten seconds");
}

/// Node 4 receives nothing and restarts in a loop. Checks that it does not block node 1.
/// `before_restart` is called before each restart.
fn restart_loop(before_restart: impl Fn(&mut Table)) -> Table {
    let mut table = Table::with_links(4, &COMPLETE_4);
    table.run(SECOND * 5);
    table.passes = Box::new(|_, to, _| to != 4);
    let mut incarnation = 1;
    let accepted = count_accepted(&mut table, 1, |table| {
        before_restart(table);
        incarnation += 1;
        table.start(4, incarnation, &[1, 2, 3]);
    });
    assert!(accepted > ACCEPTED_MIN, "{accepted} in ten seconds");
    table
}

#[test]
fn deaf_crash_loop_blocks_briefly() {
    let mut table = restart_loop(|_| ());
    assert_eq!(state(&mut table, 1, 4), PeerState::Dead, "it cannot complete a handshake");
    table.passes = Box::new(|_, _, _| true);
    table.run(SECOND * 10);
    assert_eq!(table.neighbours(4), [1, 2, 3]);
    let held = table.held(1);
    assert_eq!(table.held(4), held);
}

#[test]
fn deaf_leave_loop_blocks_briefly() {
    restart_loop(|table| {
        let now = table.now();
        table.node(4).leave(now);
        table.flush_all();
    });
}

#[test]
fn absent_neighbour_backlog_is_bounded() {
    let small_store = |config: &mut Config| config.limits_mut().messages_max = 100;
    let mut table = Table::with(3, &[(1, 2), (2, 3), (3, 1)], small_store);
    table.kill(2);
    for _ in 0..1_000 {
        for _ in 0..10 {
            table.send(1, "banana");
        }
        table.run(Duration::from_millis(20));
    }
    let link = table.node(1).broadcast.links.to(crate::NodeId(2)).unwrap();
    assert!(link.in_flight.pending.len() <= 200, "{}", link.in_flight.pending.len());
}

#[test]
fn stand_ins_cover_broken_link() {
    // Links to these peers form no triangle. If they did, any of its links might later be dropped.
    let sample = |config: &mut Config| {
        let known: &[u32] = match config.node.0 {
            1 => &[4, 6],
            2 => &[5, 7],
            _ => &[],
        };
        config.sample = known.iter().map(|node| addr(*node)).collect();
        config.timing_mut().shuffle_interval = SECOND * 3_600;
    };
    let ring: Vec<(u32, u32)> = (1..=8).map(|node| (node, node % 8 + 1)).collect();
    let mut table = Table::with(8, &ring, sample);
    table.run(SECOND * 5);
    table.passes = Box::new(|from, to, _| !matches!((from, to), (1, 2) | (2, 1)));
    table.run(SECOND * 20);
    for (node, lost) in [(1, 2), (2, 1)] {
        let neighbours = table.neighbours(node);
        assert!(neighbours.len() >= 2 && !neighbours.contains(&lost), "{node}: {neighbours:?}");
    }
    table.passes = Box::new(|_, _, _| true);
    table.run(SECOND * 30);
    assert_eq!((table.neighbours(1), table.neighbours(2)), (vec![2, 8], vec![1, 3]));
}

#[test]
fn broken_link_costs_little_traffic() {
    let mut table = Table::with_links(4, &COMPLETE_4);
    table.run(SECOND * 5);
    table.passes = Box::new(|from, to, _| (from, to) != (1, 2));
    table.send(1, "banana");
    table.run(SECOND * 300);
    table.sent.clear();
    table.run(SECOND * 60);
    let across = |(from, to, _): &&(u32, u32, usize)| [(1, 2), (2, 1)].contains(&(*from, *to));
    let across = table.sent.iter().filter(across).count();
    assert!((1..=20).contains(&across), "{across} datagrams in a minute");
    // Each of the five working links may carry two datagrams a second.
    let all = table.sent.len();
    assert!(all <= 2 * 5 * 60 + across, "{all} datagrams over five links in a minute");
}

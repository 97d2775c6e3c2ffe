//! A gap is a range of messages that a node reports as lost. It must cover exactly the messages
//! that the node can no longer get.
//!
//! `set_application` gives a node a subscriber, and `take_delivered` returns the messages and gaps
//! that the subscriber has read. The gap timeout is how long a node waits for a missing message.

use std::sync::Arc;

use gossip_protocol::{Gap, MessageId, NodeOptions};
use gossip_sim::simulator::{Action, Simulation};
use gossip_sim::topology::Kind;

use super::{set_application, take_delivered, texts};
use crate::harness::{RANDOM_3, loss, millis, secs, started, started_with};

/// How many copies of a message a node may send on each link.
const RELAYS: u8 = 1;

/// Four fully linked nodes that each retain 1,000 messages.
fn retaining_1000() -> Simulation {
    started_with(Kind::Full, 4, 1, |options| {
        Arc::make_mut(&mut options.limits).messages_max = 1_000
    })
}

/// Sends `count` messages from `node`, one per millisecond.
fn send_many(simulation: &mut Simulation, node: u32, count: usize) -> Vec<MessageId> {
    let send = |_| {
        simulation.run_for(millis(1)).unwrap();
        simulation.send(node, "a message", RELAYS).unwrap()
    };
    (0..count).map(send).collect()
}

/// The first and last message of each gap.
fn gap_ranges(gaps: &[Gap]) -> Vec<(MessageId, MessageId)> {
    gaps.iter().map(|gap| (gap.first, gap.last)).collect()
}

/// Node 4 is down or partitioned while 3,000 messages are sent, of which the others retain the last
/// 1,000. Its gaps must be exactly the first 2,000.
#[test]
#[ignore = "slow"]
fn gaps_match_evicted_messages() {
    let partition = (Action::Partition(vec![(4, 4)]), Action::Heal);
    for (disconnect, reconnect) in [(Action::Crash(4), Action::Start(4)), partition] {
        let mut simulation = retaining_1000();
        set_application(&mut simulation, 4, |_| ());
        send_many(&mut simulation, 1, 10);
        simulation.run_for(secs(1)).unwrap();
        assert_eq!(take_delivered(&mut simulation, 4).0.len(), 10);
        simulation.act(&disconnect);
        // All of node 2's messages are evicted, so no later message from node 2 can reveal the gap.
        let (from_node_2, from_node_1) =
            (send_many(&mut simulation, 2, 500), send_many(&mut simulation, 1, 2_500));
        simulation.run_for(secs(1)).unwrap();
        simulation.act(&reconnect);
        simulation.run_for(secs(15)).unwrap();

        let (messages, mut gaps) = take_delivered(&mut simulation, 4);
        gaps.sort_by_key(|gap| gap.first);
        assert_eq!(
            gap_ranges(&gaps),
            [(from_node_1[0], from_node_1[1_499]), (from_node_2[0], from_node_2[499])],
            "{disconnect:?}"
        );
        assert!(messages.iter().map(|message| message.id).eq(from_node_1[1_500..].iter().copied()));
        let status = simulation.node(4).unwrap().delivery_status();
        assert_eq!((status.gaps, status.gap_messages, status.late_messages), (2, 2_000, 0));
    }
}

/// Node 2 misses a message, and then loses its only neighbour for 20 s, during which its subscriber
/// is stalled too. Time without a live neighbour does not count towards the gap timeout, so the gap
/// must be reported only about five seconds after node 1 returns.
#[test]
fn wait_is_extended_during_stall() {
    let mut simulation = started(Kind::Full, 2, 1);
    let start = simulation.elapsed();
    set_application(&mut simulation, 2, |it| it.stalled = start + secs(1)..start + secs(22));
    // The first message is lost. The second arrives, and shows node 2 that the first exists.
    let [lost, _] = [loss(1.0), Vec::new()].map(|faults| {
        simulation.set_faults(faults);
        let id = simulation.send(1, "a message", RELAYS).unwrap();
        simulation.run_for(millis(1) / 10).unwrap();
        id
    });
    simulation.crash(1);
    simulation.run_for(millis(20_500)).unwrap();
    simulation.start(1);
    simulation.run_for(secs(4)).unwrap();
    assert_eq!(take_delivered(&mut simulation, 2), (vec![], vec![]));
    simulation.run_for(secs(2)).unwrap();
    let (messages, gaps) = take_delivered(&mut simulation, 2);
    assert_eq!((messages.len(), gap_ranges(&gaps)), (1, vec![(lost, lost)]));
}

/// The subscriber reads nothing while 1,200 messages arrive, so the first 200 are evicted unread.
#[test]
fn stalled_subscriber_gets_a_gap() {
    let mut simulation = retaining_1000();
    set_application(&mut simulation, 4, |application| application.stalled = secs(0)..secs(10));
    let ids = send_many(&mut simulation, 1, 1_200);
    simulation.run_for(secs(10)).unwrap();
    let (messages, gaps) = take_delivered(&mut simulation, 4);
    assert_eq!((gap_ranges(&gaps), messages.len()), (vec![(ids[0], ids[199])], 1_000));
    assert_eq!(simulation.node(4).unwrap().delivery_status().gaps, 0, "the node missed nothing");
}

#[test]
#[ignore = "slow"]
fn lossy_burst_arrives_in_order() {
    let strategies = ["flood", "push:fanout=2", "mongering", "push-pull", "tree", "mesh"];
    for strategy in strategies {
        let mut simulation = started_with(RANDOM_3, 8, 1, |options| {
            options.spreading.strategy = strategy.parse().unwrap();
        });
        for node in 1..=8 {
            set_application(&mut simulation, node, |it| it.sends_on = "burst".parse().unwrap());
        }
        simulation.set_faults(loss(0.05));
        // Node 1 sends 1,500 messages as fast as it may.
        simulation.feed(1, 1_500);
        let is_done = |s: &Simulation| s.sent() == 1_500 && s.undelivered().is_none();
        assert!(simulation.run_until(secs(120), millis(100), is_done).unwrap().is_some());
        for node in 1..=8 {
            let (messages, gaps) = take_delivered(&mut simulation, node);
            assert_eq!(gaps, [], "{strategy}");
            assert!(messages.iter().map(|it| it.id.sequence).eq(1..=1_500), "{strategy}");
        }
    }
}

#[test]
fn lost_message_blocks_until_gap_timeout() {
    let mut simulation = started_with(Kind::Full, 3, 1, |options| {
        Arc::make_mut(&mut options.limits).messages_max = 1;
    });
    set_application(&mut simulation, 2, |_| ());
    // Node 1 retains one message, so the second evicts the first before it can be repaired.
    simulation.set_faults(loss(1.0));
    let lost = simulation.send(1, "lost", RELAYS).unwrap();
    simulation.set_faults(vec![]);
    simulation.send(1, "later", RELAYS).unwrap();
    let timeout = NodeOptions::default().gap_timeout;
    simulation.run_for(timeout).unwrap();
    assert_eq!(simulation.take_items(2), []);
    simulation.run_for(millis(10)).unwrap();
    let (messages, gaps) = take_delivered(&mut simulation, 2);
    assert_eq!((gap_ranges(&gaps), texts(&messages)), (vec![(lost, lost)], vec!["later"]));
}

#[test]
fn message_behind_a_lost_one_survives_other_traffic() {
    let mut simulation = started_with(Kind::Full, 3, 1, |options| {
        Arc::make_mut(&mut options.limits).messages_max = 100;
    });
    simulation.change_options(|options| options.gap_timeout = secs(20));
    set_application(&mut simulation, 2, |_| ());
    simulation.set_faults(loss(1.0));
    let lost = simulation.send(1, "lost", RELAYS).unwrap();
    simulation.set_faults(vec![]);
    simulation.send(1, "later", RELAYS).unwrap();
    simulation.crash(1);
    // The retention turns over three times during the wait.
    simulation.feed(3, 300);
    simulation.run_for(secs(15)).unwrap();
    assert_eq!(simulation.take_items(2).len(), 300);
    simulation.run_for(secs(30)).unwrap();
    let (messages, gaps) = take_delivered(&mut simulation, 2);
    assert_eq!((gap_ranges(&gaps), texts(&messages)), (vec![(lost, lost)], vec!["later"]));
}

#[test]
fn expired_messages_become_gaps() {
    let mut simulation = started(Kind::Full, 3, 1);
    simulation.change_options(|options| options.retention_age = Some(secs(20)));
    set_application(&mut simulation, 2, |it| it.save_interval = Some(secs(0)));
    set_application(&mut simulation, 3, |_| ());

    // Node 3 is down until the old message has expired. Node 2 restarts from its saved state.
    simulation.crash(3);
    let old = simulation.send(1, "old", RELAYS).unwrap();
    simulation.run_for(secs(19)).unwrap();
    assert!(simulation.node(2).unwrap().holds(old));
    simulation.send(1, "new", RELAYS).unwrap();
    simulation.run_for(secs(2)).unwrap();

    simulation.crash(2);
    [2, 3].into_iter().for_each(|node| simulation.start(node));
    let restored = simulation.node(2).unwrap();
    // Node 2 remembers the id of the expired message, but no longer stores the message.
    assert!(restored.knows(old) && !restored.holds(old));
    simulation.run_for(secs(11)).unwrap();
    let (messages, gaps) = take_delivered(&mut simulation, 3);
    assert_eq!((gap_ranges(&gaps), texts(&messages)), (vec![(old, old)], vec!["new"]));
    let (messages, gaps) = take_delivered(&mut simulation, 2);
    assert_eq!((gaps, texts(&messages)), (vec![], vec!["old", "new"]));
}

//! A busy cluster with a full retention loses nothing, and still reports what is really gone.

use std::sync::Arc;

use gossip_protocol::{Item, Limits, Topic};
use gossip_sim::simulator::{Application, Checks, Shaper, Simulation};
use gossip_sim::topology::Kind;

use super::{FAST, LAN, MIB, SLOW, Setup, bytes_sent, delivered, send, time_to_all};
use crate::harness::{millis, secs};

const UPLINK: Shaper = Shaper::new(5_000_000, 140_000);

fn gap_messages(simulation: &Simulation) -> Vec<u64> {
    let nodes = simulation.living().into_iter();
    nodes.map(|node| simulation.node(node).unwrap().delivery_status().gap_messages).collect()
}

#[track_caller]
fn assert_all_delivered(simulation: &mut Simulation, messages: u64) {
    let has_all = |s: &Simulation| s.living().iter().all(|node| delivered(s, *node) == messages);
    let took = simulation.run_until(secs(900), millis(500), has_all).unwrap();
    println!("took {took:?} and {} bytes", bytes_sent(simulation));
    assert_eq!(gap_messages(simulation), vec![0; simulation.living().len()]);
    assert!(took.is_some());
}

/// Each burst outlasts the gap timeout, and has more messages than a node can download at once.
#[test]
#[ignore = "slow"]
fn bursts_on_narrow_uplinks_cause_no_gaps() {
    for (senders, each, rtt) in [(1, 4_000, LAN), (6, 1_000, millis(80))] {
        let mut setup = Setup::new(Kind::Circular, 6, rtt).uplinks(UPLINK);
        setup.options.checks = Checks::Deliveries;
        let mut simulation = setup.start();
        (1..=senders).for_each(|node| simulation.feed_bytes(node, each, 2_000));
        assert_all_delivered(&mut simulation, u64::from(senders * each));
    }
}

/// Node 2 falls behind, and node 3 is slower still. The sender has to wait for both.
#[test]
#[ignore = "slow"]
fn burst_beyond_the_retention_waits_for_a_chain_of_slow_hosts() {
    let mut setup = Setup::line(3, LAN).uplinks(FAST).behind(2, UPLINK);
    setup = setup.behind(3, Shaper::new(1_000_000, 30_000));
    setup.options.limits = Arc::new(Limits { messages_max: 4_000, ..Limits::default() });
    setup.options.checks = Checks::Deliveries;
    let mut simulation = setup.start();
    for _ in 0..900 {
        send(&mut simulation, 1, 2_000);
    }
    simulation.feed_bytes(1, 7_000, 2_000);
    assert_all_delivered(&mut simulation, 7_900);
}

/// A long line whose first node slowly uploads a message that the next one has overtaken.
fn overtaken_upload(strategy: &str) -> Simulation {
    let mut setup = Setup::line(12, millis(80)).behind(1, SLOW);
    setup.options.spreading.strategy = strategy.parse().unwrap();
    let mut simulation = setup.start();
    send(&mut simulation, 1, MIB);
    send(&mut simulation, 1, 100);
    simulation
}

/// `push` relays a message only when it is complete, so distant nodes see nothing of the upload.
#[test]
#[ignore = "slow"]
fn distant_holder_prevents_a_gap() {
    assert_all_delivered(&mut overtaken_upload("push:fanout=2"), 2);
}

/// Node 2 needs longer to confirm an offer than the gap timeout of the nodes behind it.
#[test]
#[ignore = "slow"]
fn distant_backlog_causes_no_gap_behind_a_relay() {
    let mut setup = Setup::line(4, LAN).behind(1, SLOW);
    setup.hosts.exceptions.entry(1).or_default().delay = millis(1_100);
    let mut simulation = setup.start();
    simulation.change_options(|options| options.gap_timeout = secs(1));
    simulation.run_for(secs(20)).unwrap();
    for bytes in [200_000, 100].into_iter().chain([20_000; 40]) {
        send(&mut simulation, 1, bytes);
    }
    assert_all_delivered(&mut simulation, 42);
}

/// Node 2 holds a value of each of more senders than a search covers, and has evicted their later
/// messages. Node 4 gets the values only as node 3 fetches them.
#[test]
#[ignore = "slow"]
fn values_of_many_senders_cause_no_gaps_behind_a_relay() {
    const SENDERS: usize = 600;
    let mut setup = Setup::line(4, LAN);
    setup.options.checks = Checks::Deliveries;
    setup.hosts.exceptions.entry(3).or_default().downlink = Some(SLOW);
    let mut simulation = setup.start();
    simulation.change_options(|options| options.retention_age = Some(secs(1)));
    [3, 4].into_iter().for_each(|node| simulation.crash(node));
    for number in 0..SENDERS {
        simulation.start(1);
        let topic = number.to_string().parse().unwrap();
        let value = simulation.send_retained(1, &topic, &[7; 1_100]).unwrap();
        for id in [value, send(&mut simulation, 1, 10)] {
            assert!(time_to_all(&mut simulation, id, secs(5)).is_some());
        }
        simulation.crash(1);
    }
    simulation.run_for(secs(5)).unwrap();
    [3, 4].into_iter().for_each(|node| simulation.start(node));
    simulation.run_for(secs(90)).unwrap();
    for node in [3, 4].map(|node| simulation.node(node).unwrap()) {
        // A value that was given up would be late. The evicted messages precede these nodes.
        let status = node.delivery_status();
        assert_eq!(
            (node.retained("", None).count(), status.gap_messages, status.late_messages),
            (SENDERS, 0, 0)
        );
    }
}

#[test]
#[ignore = "slow"]
fn gap_follows_the_crash_of_the_last_holder() {
    for strategy in ["flood", "push:fanout=2"] {
        let mut simulation = overtaken_upload(strategy);
        simulation.run_for(secs(18)).unwrap();
        simulation.crash(1);
        simulation.run_for(secs(5)).unwrap();
        assert_eq!(gap_messages(&simulation), [0; 11], "{strategy}");
        simulation.run_for(secs(8)).unwrap();
        assert_eq!(gap_messages(&simulation), [1; 11], "{strategy}");
    }
}

/// A stream fills node 2's retention while that node is still fetching its history.
#[test]
fn follower_of_a_joining_node_misses_no_new_message() {
    let mut setup = Setup::line(2, millis(80)).behind(1, UPLINK);
    setup.options.limits = Arc::new(Limits { messages_max: 300, ..Limits::default() });
    let mut simulation = setup.start();
    simulation.crash(2);
    simulation.run_for(secs(15)).unwrap();
    send(&mut simulation, 1, 4 * MIB);
    let mut follower = Application::default();
    follower.keeps_items = true;
    simulation.set_application(2, follower);
    simulation.start(2);
    for _ in 0..500 {
        send(&mut simulation, 2, 100);
        simulation.run_for(millis(10)).unwrap();
    }
    simulation.run_for(secs(15)).unwrap();
    let items = simulation.take_items(2);
    let is_new = |item: &&Item| matches!(item, Item::Message(it) if it.payload.len() == 100);
    assert_eq!(items.iter().filter(is_new).count(), 500);
}

/// New messages overtake the full retention that node 2 fetches, so they are the first to be evicted.
#[test]
fn history_does_not_evict_new_messages_before_their_turn() {
    let mut setup = Setup::line(2, millis(80)).behind(1, UPLINK);
    setup.options.limits = Arc::new(Limits { messages_max: 2_000, ..Limits::default() });
    let mut simulation = setup.start();
    simulation.crash(2);
    simulation.run_for(secs(15)).unwrap();
    simulation.feed_bytes(1, 2_500, 500);
    simulation.run_for(secs(15)).unwrap();
    let mut follower = Application::default();
    follower.keeps_items = true;
    simulation.set_application(2, follower);
    simulation.start(2);
    for _ in 0..500 {
        send(&mut simulation, 1, 100);
        simulation.run_for(millis(10)).unwrap();
    }
    simulation.run_for(secs(15)).unwrap();
    let items = simulation.take_items(2);
    let is_new = |item: &&Item| matches!(item, Item::Message(it) if it.payload.len() == 100);
    assert_eq!(items.iter().filter(is_new).count(), 500);
}

/// Node 3 fetches a full retention much faster than it can upload its own message. It passes that
/// over for older messages, and spares it if newer ones follow.
#[test]
fn history_does_not_evict_the_only_copy() {
    for (crashes, is_overtaken) in [(true, false), (false, true), (true, true)] {
        let mut setup = Setup::line(3, LAN);
        setup.options.limits = Arc::new(Limits { messages_max: 1_000, ..Limits::default() });
        setup.hosts.exceptions.entry(3).or_default().uplink = Some(SLOW);
        let mut simulation = setup.start();
        let mut durable = Application::default();
        durable.save_interval = Some(millis(100));
        simulation.set_application(3, durable);
        simulation.crash(3);
        simulation.feed(1, 1_010);
        simulation.run_for(secs(15)).unwrap();
        simulation.start(3);
        let id = send(&mut simulation, 3, MIB);
        if is_overtaken {
            simulation.run_for(secs(1)).unwrap();
            simulation.feed(1, 1_010);
        }
        simulation.run_for(secs(15)).unwrap();
        let sender = simulation.node(3).unwrap();
        assert!(sender.index_of(id).is_some_and(|index| index < sender.stored().start));
        if crashes {
            simulation.crash(3);
            simulation.start(3);
        }
        let is_shared = |s: &Simulation| s.node(1).unwrap().index_of(id).is_some();
        assert!(simulation.run_until(secs(90), secs(1), is_shared).unwrap().is_some());
        simulation.run_for(secs(40)).unwrap();
        assert_eq!(simulation.node(3).unwrap().index_of(id).is_none(), is_overtaken);
    }
}

#[test]
fn slow_write_counts_only_if_it_reaches_a_survivor() {
    let topic: Topic = "colour".parse().unwrap();
    // The length of each node's value, and its number of unknown topics.
    let views = |simulation: &Simulation| {
        [2, 3, 4].map(|node| simulation.node(node).unwrap()).map(|node| {
            let value = node.retained("", None).next();
            (value.map(|value| value.payload.len()), node.unknown_retained("").count())
        })
    };
    for crashes in [false, true] {
        let mut simulation = Setup::line(4, millis(80)).behind(1, SLOW).start();
        let old = simulation.send_retained(1, &topic, b"red").unwrap();
        assert!(time_to_all(&mut simulation, old, secs(5)).is_some());
        simulation.run_for(secs(5)).unwrap();
        simulation.send_retained(1, &topic, &vec![7; MIB]).unwrap();
        simulation.run_for(secs(10)).unwrap();
        for _ in 0..15 {
            simulation.run_for(secs(1)).unwrap();
            assert_eq!(views(&simulation), [(None, 1); 3]);
        }
        if crashes {
            simulation.crash(1);
        }
        simulation.run_for(secs(if crashes { 8 } else { 30 })).unwrap();
        assert_eq!(views(&simulation), [(Some(if crashes { 3 } else { MIB }), 0); 3]);
    }
}

/// No later value takes a gap timeout by itself, but each has waited that long behind the others.
#[test]
fn queued_writes_stay_unknown_until_they_arrive() {
    let topics: Vec<Topic> = (0..10).map(|number| number.to_string().parse().unwrap()).collect();
    let mut simulation = Setup::line(3, LAN).behind(1, SLOW).start();
    for topic in &topics {
        simulation.send_retained(1, topic, b"old").unwrap();
    }
    simulation.run_for(secs(5)).unwrap();
    for (index, topic) in topics.iter().enumerate() {
        simulation
            .send_retained(1, topic, &vec![7; if index == 0 { 300_000 } else { 80_000 }])
            .unwrap();
        simulation.run_for(millis(500)).unwrap();
    }
    simulation.run_for(secs(4)).unwrap();
    for _ in 0..45 {
        simulation.run_for(secs(1)).unwrap();
        assert!(
            simulation.node(3).unwrap().retained("", None).all(|value| value.payload != b"old")
        );
    }
    assert_eq!(simulation.node(3).unwrap().retained("", None).count(), topics.len());
}

//! Long, narrow and lossy paths delay subscriptions, but cause no gaps.
//!
//! A gap is a range of messages that a subscription reports as lost.

use gossip_protocol::Topic;
use gossip_sim::simulator::{Shaper, Simulation};
use gossip_sim::topology::Kind;

use super::{FAST, LAN, MIB, SLOW, Setup, delivered, send, time_to_all};
use crate::harness::{millis, secs};

const STRATEGIES: [&str; 6] = ["flood", "push:fanout=2", "mongering", "push-pull", "tree", "mesh"];

/// Runs until every node has `messages`, and returns how many messages were reported in gaps.
fn count_gap_messages(simulation: &mut Simulation, messages: u64) -> u64 {
    let nodes = 1..=simulation.nodes();
    let has_all = |s: &Simulation| nodes.clone().all(|node| delivered(s, node) == messages);
    assert!(simulation.run_until(secs(600), millis(500), has_all).unwrap().is_some());
    assert_eq!(simulation.undelivered(), None);
    nodes.map(|node| simulation.node(node).unwrap().delivery_status().gap_messages).sum()
}

#[test]
#[ignore = "slow"]
fn bursts_cause_no_gaps() {
    let paths = [
        ("long", Setup::new(Kind::Circular, 4, millis(2_200)).loss(0.05)),
        ("narrow", Setup::line(3, LAN).uplinks(Shaper::new(64_000, 1_000_000))),
        ("one slow host", Setup::new(Kind::Full, 5, LAN).uplinks(FAST).behind(5, SLOW)),
        ("lossy", Setup::line(4, millis(20)).loss(0.2)),
    ];
    let gaps = paths.map(|(name, setup)| {
        let mut simulation = setup.start();
        simulation.feed_bytes(1, 1_000, 200);
        (name, count_gap_messages(&mut simulation, 1_000))
    });
    assert!(gaps.iter().all(|(_, count)| *count == 0), "{gaps:?}");
}

/// A short message overtakes the large one that was sent before it. Subscriptions must wait for the
/// large message instead of reporting it as lost.
#[test]
#[ignore = "slow"]
fn overtaken_large_message_causes_no_gap() {
    let mut gaps = Vec::new();
    for strategy in STRATEGIES {
        for loss_rate in [0.0, 0.05] {
            let mut setup = Setup::line(4, millis(20)).behind(1, SLOW).loss(loss_rate);
            setup.options.spreading.strategy = strategy.parse().unwrap();
            let mut simulation = setup.start();
            // This message takes over half a minute to arrive, which is six times the gap timeout.
            send(&mut simulation, 1, MIB);
            send(&mut simulation, 1, 100);
            gaps.push((strategy, loss_rate, count_gap_messages(&mut simulation, 2)));
        }
    }
    assert!(gaps.iter().all(|(.., count)| *count == 0), "{gaps:?}");
}

/// A message is unshared while no other node is known to have all of it.
#[test]
fn message_is_unshared_during_transfer() {
    let mut simulation = Setup::line(2, LAN).behind(1, SLOW).start();
    let id = send(&mut simulation, 1, MIB);
    simulation.run_for(secs(20)).unwrap();
    assert!(simulation.node(1).unwrap().unshared().eq([id]));
    assert!(time_to_all(&mut simulation, id, secs(60)).is_some());
    simulation.run_for(secs(1)).unwrap();
    assert_eq!(simulation.node(1).unwrap().unshared().count(), 0);
}

#[test]
#[ignore = "slow"]
fn longest_topic_fits_every_payload_size() {
    let topic: Topic = "t".repeat(Topic::BYTES_MAX).parse().unwrap();
    for strategy in STRATEGIES {
        let mut setup = Setup::line(4, millis(2)).loss(0.02);
        (setup.hosts.mtu, setup.hosts.drop_fragments) = (1_280, true);
        setup.options.spreading.strategy = strategy.parse().unwrap();
        let mut simulation = setup.start();
        // With the topic, a copy stops fitting a datagram at about 850 bytes.
        for bytes in (780..=900).step_by(3).chain([1, 1_024, 1_025, 60_000, 200_000]) {
            simulation.send_on(1, &topic, &vec![7; bytes], 1).unwrap();
            simulation.run_for(millis(5)).unwrap();
        }
        let sent = simulation.sent() as u64;
        assert_eq!(count_gap_messages(&mut simulation, sent), 0, "{strategy}");
    }
}

//! A follower of new messages neither waits nor gets a gap for one that precedes its start.

use std::sync::Arc;

use gossip_protocol::{Effect, Item, Limits, StartAt};
use gossip_sim::simulator::{Hosts, Options, Shaper, Simulation};
use gossip_sim::topology::Kind;

use super::RELAYS;
use crate::harness::{await_delivery, graph, loss, millis, on_all_links, secs};

/// Three messages precede the subscription. The first needs over 30 s to arrive. The second seems new,
/// because time in transit does not add to its age. Only the third shows that all three are old.
#[test]
fn old_message_behind_a_seemingly_new_one_ends_the_wait() {
    let mut hosts = Hosts::default();
    hosts.host.uplink = Some(Shaper::new(256_000, 4_000));
    let mut simulation = Simulation::on_hosts(Options::new(&graph(Kind::Line, 2, 1), 1), hosts);
    (1..=2).for_each(|node| simulation.start(node));
    simulation.run_for(secs(3)).unwrap();

    simulation.set_faults(on_all_links(Effect { delay: millis(600), ..Effect::default() }));
    let missing = simulation.send_bytes(1, &vec![0; 1 << 20], RELAYS).unwrap();
    let delayed = simulation.send(1, "delayed", RELAYS).unwrap();
    simulation.run_for(millis(50)).unwrap();
    simulation.set_faults(loss(1.0));
    let repaired = simulation.send(1, "repaired", RELAYS).unwrap();
    simulation.run_for(millis(500)).unwrap();

    let mut subscription = simulation.ask(2, |node, _| node.subscribe(None, StartAt::Now)).unwrap();
    simulation.ask(2, |_, now| subscription.skip_older_than(now, secs(0)));
    simulation.run_for(secs(1)).unwrap();
    assert_eq!([delayed, repaired].map(|id| simulation.reached(id)), [2, 1]);

    simulation.set_faults(Vec::new());
    let new = simulation.send(1, "new", RELAYS).unwrap();
    await_delivery(&mut simulation, &[repaired, new], secs(10));
    assert_eq!(simulation.reached(missing), 1);

    let items = simulation.ask(2, |node, now| node.read(now, &mut subscription)).unwrap().items;
    assert!(matches!(&items[..], [Item::Message(message)] if message.id == new), "{items:?}");
}

/// The backlog needs 8 s on the joiner's link.
#[test]
fn joiner_yields_new_messages_while_it_fetches_old_ones() {
    let mut hosts = Hosts::default();
    hosts.host.downlink = Some(Shaper::new(1_000_000, 16_000));
    let mut simulation = Simulation::on_hosts(Options::new(&graph(Kind::Line, 3, 1), 1), hosts);
    (1..=2).for_each(|node| simulation.start(node));
    simulation.run_for(secs(3)).unwrap();
    simulation.feed_bytes(1, 1_000, 1_000);
    simulation.run_for(secs(20)).unwrap();

    simulation.start(3);
    let subscribe = |start| simulation.ask(3, |node, _| node.subscribe(None, start)).unwrap();
    let [mut from_now, mut from_start] = [StartAt::Now, StartAt::Beginning].map(subscribe);
    simulation.run_for(secs(2)).unwrap();
    let new = simulation.send(2, "new", RELAYS).unwrap();
    await_delivery(&mut simulation, &[new], secs(2));

    let mut read = |it| simulation.ask(3, |node, now| node.read(now, it)).unwrap().items;
    let items = read(&mut from_now);
    assert!(matches!(&items[..], [Item::Message(message)] if message.id == new), "{items:?}");
    assert_eq!(read(&mut from_start), []);
}

/// Joiners ask each other for history that they have only just fetched. Such requests are declined
/// without a date. Part of the history is evicted, and later traffic evicts more.
#[test]
#[ignore = "slow"]
fn joiners_get_no_gap_for_the_history() {
    for seed in 1..=6 {
        let mut options = Options::new(&graph(Kind::Line, 10, seed), seed);
        options.neighbours.iter_mut().for_each(Vec::clear);
        options.latency = millis(20);
        options.limits = Arc::new(Limits { messages_max: 400, ..Limits::default() });
        let mut hosts = Hosts::default();
        hosts.host.downlink = Some(Shaper::new(10_000_000, 64_000));

        let mut simulation = Simulation::on_hosts(options, hosts);
        simulation.set_seeds(&[1, 2]);
        (1..=2).for_each(|node| simulation.start(node));
        simulation.run_for(secs(3)).unwrap();
        for bytes in [100, 3_000, 20_000, 100] {
            simulation.feed_bytes(1, 120, bytes);
            simulation.run_for(secs(5)).unwrap();
        }

        let mut followers = Vec::new();
        for joiner in 3..=10 {
            simulation.start(joiner);
            let subscription = simulation.ask(joiner, |node, now| {
                let mut subscription = node.subscribe(None, StartAt::Now);
                subscription.skip_older_than(now, secs(0));
                subscription
            });
            followers.push((joiner, subscription.unwrap(), Vec::new()));
        }

        let mut sent = Vec::new();
        for step in 0..300 {
            simulation.run_for(millis(100)).unwrap();
            if (10..100).contains(&step) {
                sent.push(Ok(simulation.send(1, "new", RELAYS).unwrap()));
            }
            for (joiner, subscription, read) in &mut followers {
                let batch = simulation.ask(*joiner, |node, now| node.read(now, subscription));
                read.extend(batch.unwrap().items.into_iter().map(|item| match item {
                    Item::Message(message) => Ok(message.id),
                    Item::Gap(gap) => Err(gap),
                }));
            }
        }
        for (joiner, _, read) in followers {
            assert_eq!(read, sent, "node {joiner} with seed {seed}");
        }
    }
}

//! A follower of new messages does not wait for one that is known to precede its start.

use gossip_protocol::{Effect, Item, StartAt};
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

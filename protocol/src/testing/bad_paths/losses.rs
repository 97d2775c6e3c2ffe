//! Tests that losses are repaired within a few RTTs, with no spurious traffic on a lossless path.
//!
//! A *probe* is a `Have` frame, which asks a neighbour about a message that it has not
//! acknowledged.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

use crate::MessageId;
use crate::report::Event;
use crate::testing::network::TestNetwork;
use crate::time::Monotonic;

const MS: Duration = Duration::from_millis(1);

/// A ring, plus a link between each of a set of random pairs that are not adjacent in the ring.
fn random_links(nodes: u32, seed: u64) -> Vec<(u32, u32)> {
    let mut all: Vec<u32> = (1..=nodes).collect();
    all.shuffle(&mut Xoshiro256PlusPlus::seed_from_u64(seed));
    let chords = all.as_chunks().0.iter().map(|&[a, b]| (a.min(b), a.max(b)));
    let is_new = |&(a, b): &(u32, u32)| b - a > 1 && (a, b) != (1, nodes);
    chords.filter(is_new).chain((1..=nodes).map(|node| (node, node % nodes + 1))).collect()
}

/// The sorted times, in milliseconds, that messages took to reach all nodes. Datagrams take 1 ms,
/// and a fraction `loss` of them is dropped.
fn delivery_times(network: &mut TestNetwork, loss: f64, messages: u32) -> Vec<u128> {
    let nodes = u32::try_from(network.nodes.len()).unwrap();
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
    network.filter = Box::new(move |_, _, _| !rng.random_bool(loss));
    // For each message: when it was sent, how many nodes have it, and when the last one got it.
    let mut spreads: BTreeMap<MessageId, (Monotonic, u32, Monotonic)> = BTreeMap::new();
    for count in 0..messages {
        // Spread the senders over the ring.
        let id = network.send(count * 7 % nodes + 1, "banana");
        spreads.insert(id, (network.now, 1, network.now));
        let is_last = count + 1 == messages;
        let wait_ms = if is_last { 2_000 } else { 100 };
        for _ in 0..wait_ms {
            network.run(MS);
            for (_, event) in network.events.drain(..) {
                if let Event::Delivered { id, .. } = event {
                    let (_, reached, last) = spreads.get_mut(&id).unwrap();
                    (*reached, *last) = (*reached + 1, network.now);
                }
            }
        }
    }
    assert!(spreads.values().all(|(_, reached, _)| *reached == nodes), "{loss} lost");
    let times = spreads.values().map(|(sent, _, last)| last.since(*sent).as_millis());
    let mut times: Vec<u128> = times.collect();
    times.sort_unstable();
    times
}

/// The probe timeout must follow the RTT, which is 2 ms here. A fixed timeout of tens of
/// milliseconds would exceed these bounds on the delivery time.
#[test]
#[ignore = "slow"]
fn losses_cost_a_few_rtts() {
    // Without loss all nodes have a message after 8 ms.
    for (loss, median_max, time_max) in [(0.2, 20, 100), (0.4, 40, 400)] {
        let mut network = TestNetwork::with_links(100, &random_links(100, 1));
        let times = delivery_times(&mut network, loss, 60);
        let (median, longest) = (times[30], times[59]);
        assert!(median <= median_max && longest <= time_max, "{loss} lost: {times:?} ms");
    }
}

#[test]
#[ignore = "slow"]
fn lossless_path_needs_few_probes() {
    let mut network = TestNetwork::with_links(100, &random_links(100, 1));
    delivery_times(&mut network, 0.0, 60);
    let [probes, copies] = [network.count(|c| c.haves_sent), network.count(|c| c.rumors_sent)];
    assert!(probes * 500 < copies, "{probes} probes for {copies} copies");
    assert_eq!(network.count(|c| c.repairs_sent + c.datagrams_lost), 0);
}

/// One datagram of a steady stream is lost. A new probe must not also cover the messages probed
/// half an RTT earlier, or nearly every later message would be probed twice and resent.
#[test]
fn single_loss_causes_few_retransmissions() {
    let mut network = TestNetwork::ring(8);
    network.latency = MS * 10;
    let stream = |network: &mut TestNetwork, messages: u32| {
        for _ in 0..messages {
            network.send(1, "banana");
            network.run(MS * 5);
        }
    };
    stream(&mut network, 200);
    // Drop only the next datagram from node 1 to node 2.
    let mut has_dropped = false;
    network.filter = Box::new(move |from, to, _| {
        let drops = (from, to) == (1, 2) && !has_dropped;
        has_dropped |= drops;
        !drops
    });
    stream(&mut network, 400);
    network.run(MS * 2_000);
    assert_eq!((1..=8).map(|node| network.stored_count(node)).collect::<Vec<_>>(), [600; 8]);
    let repairs = network.count(|c| c.repairs_sent);
    assert!(repairs < 10, "{repairs} sent again");
}

/// With 5 % loss, the latency rises from 5 to 25 ms. The probes and retransmissions are counted in
/// three phases: before the rise, just after it, and later.
#[test]
fn probe_timeout_follows_rising_rtt() {
    let mut network = TestNetwork::ring(3);
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
    network.filter = Box::new(move |_, _, _| !rng.random_bool(0.05));
    let mut repeats = Vec::new();
    for latency in [5, 25, 25] {
        network.latency = MS * latency;
        let before = network.count(|c| c.haves_sent + c.repairs_sent);
        for _ in 0..200 {
            network.send(1, "banana");
            network.run(MS * 100);
        }
        repeats.push(network.count(|c| c.haves_sent + c.repairs_sent) - before);
    }
    // Back to the earlier level once the timers have adapted.
    assert!(repeats[2] <= repeats[0] * 3 / 2 + 20, "{repeats:?}");
}

#[test]
fn probes_to_silent_peer_are_bounded() {
    let mut network = TestNetwork::ring(3);
    network.run(MS * 1_000);
    // Begin with some losses, which make the nodes use their short probe timeout.
    delivery_times(&mut network, 0.2, 20);
    let before = network.sent.len();
    // Node 2 receives everything, but its own datagrams are dropped.
    network.filter = Box::new(|from, _, _| from != 2);
    for _ in 0..100 {
        network.send(1, "banana");
        network.run(MS * 10);
    }
    let to_node_2 =
        network.sent[before..].iter().filter(|(from, to, _)| (*from, *to) == (1, 2)).count();
    assert!(to_node_2 < 600, "{to_node_2} datagrams about 100 messages");
}

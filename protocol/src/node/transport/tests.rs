//! Tests of batching, free riders, pushed payloads and shared payloads.
//!
//! A *free rider* is a node that receives messages but does not relay them.

use std::sync::Arc;
use std::time::Duration;

use crate::config::BATCH_MAX;
use crate::effects::Buffers;
use crate::testing::network::TestNetwork;

const MS: Duration = Duration::from_millis(1);
const STRATEGIES: [&str; 6] = ["flood", "push", "mongering", "push-pull", "tree", "mesh"];

/// Two linked nodes that batch for 100 ms, after their first heartbeats.
fn batching_pair() -> TestNetwork {
    let mut network = TestNetwork::with_links(2, &[(1, 2)]);
    (1..=2).for_each(|node| set_batch(network.node(node), 100 * MS));
    network.run(10_000 * MS);
    network
}

#[test]
fn batched_messages_share_datagram_and_ack() {
    let mut network = batching_pair();
    // Five messages in 95 ms all wait in one batch.
    for _ in 0..5 {
        network.send(1, "banana");
        network.run(19 * MS);
    }
    assert_eq!(network.stored_count(2), 0);
    assert!(network.node(1).owes_copies());
    // It leaves after 100 ms.
    network.run(7 * MS);
    assert_eq!(network.stored_count(2), 5);
    // The acknowledgements share a datagram too.
    network.run(1_000 * MS);
    assert_eq!(network.node(1).in_flight(), 0);
    assert_eq!(network.node(1).traffic().for_messages().datagrams, 1);
    assert_eq!(network.node(2).traffic().for_messages().datagrams, 1);
}

/// All datagrams are lost, so node 1 probes with `Have` frames for the missing acknowledgement. The
/// first probe allows for 100 ms of batching at each end. Later ones follow without that delay.
#[test]
fn only_the_first_probe_waits_for_batches() {
    let mut network = batching_pair();
    network.filter = Box::new(|_, _, _| false);
    // Pretend that there was a recent loss, which shortens the probe timeout to about one RTT.
    network.node(1).broadcast.links.watched = u8::MAX;
    network.send(1, "banana");
    network.run(190 * MS);
    assert_eq!(network.count(|c| c.haves_sent), 0);
    network.run(190 * MS);
    assert!(network.count(|c| c.haves_sent) >= 3);
}

#[test]
fn early_heartbeats_do_not_end_a_batch() {
    for batch in [100 * MS, BATCH_MAX / 2] {
        let mut network = TestNetwork::with_links(2, &[(1, 2)]);
        (1..=2).for_each(|node| set_batch(network.node(node), batch));
        // The very first heartbeats measure the RTT, which does end a batch.
        network.run(5 * MS);
        network.send(1, "banana");
        network.run(batch - MS);
        assert_eq!(network.stored_count(2), 0);
        network.run(3 * MS);
        assert_eq!(network.stored_count(2), 1);
    }
}

#[test]
fn a_full_batch_and_a_large_message_do_not_wait() {
    let mut network = batching_pair();
    network.node(1).fx.config.limits_mut().packed_datagram_bytes_max = 8_192;
    let now = network.now();
    for _ in 0..10 {
        network.node(1).send_anyway(now, &[7; 1_000], 1).unwrap();
        network.flush_all();
    }
    network.run(2 * MS);
    // Seven of them fill a datagram of 8,192 bytes.
    assert!(network.stored_count(2) >= 7);

    // A large message travels in chunks, which are never batched.
    let mut network = batching_pair();
    network.send(1, &"x".repeat(100_000));
    network.run(50 * MS);
    assert_eq!(network.stored_count(2), 1);
}

#[test]
fn leaving_or_disabling_batching_flushes_batch() {
    for leaves in [false, true] {
        let mut network = batching_pair();
        network.send(1, "banana");
        network.run(MS);
        let now = network.now();
        if leaves {
            network.node(1).leave(now)
        } else {
            set_batch(network.node(1), Duration::ZERO)
        }
        network.run(2 * MS);
        assert_eq!(network.stored_count(2), 1);
    }
}

#[test]
fn the_longest_batch_causes_no_repair_and_no_suspicion() {
    let mut network = TestNetwork::ring(6);
    (1..=6).for_each(|node| set_batch(network.node(node), Duration::MAX));
    assert_eq!(network.node(1).options().batch, BATCH_MAX);
    network.run(5_000 * MS);
    for round in 0..100 {
        network.send(1 + round % 6, "banana");
        network.run(100 * MS);
    }
    network.run(10_000 * MS);
    assert!((1..=6).all(|node| network.stored_count(node) == 100));
    assert_eq!(network.count(|counters| counters.repairs_sent + counters.peers_suspected), 0);
}

/// A network in which node 2 does not relay.
fn with_free_rider(nodes: u32, links: &[(u32, u32)], strategy: &str) -> TestNetwork {
    let mut network = TestNetwork::with(nodes, links, |config| {
        Arc::make_mut(&mut config.spreading).strategy = strategy.parse().unwrap();
    });
    network.node(2).set_options(crate::NodeOptions { relaying: false, ..Default::default() });
    network.run(1_000 * MS);
    network
}

#[test]
fn free_rider_supplies_only_its_own_messages() {
    for strategy in STRATEGIES {
        for text in ["banana".to_owned(), "x".repeat(20_000)] {
            let mut network = with_free_rider(4, &[(1, 2), (2, 3), (3, 4), (4, 1)], strategy);
            // Node 1's message goes around node 2, which acknowledges it but sends no copy.
            network.send(1, &text);
            network.run(20_000 * MS);
            assert!((1..=4).all(|node| network.stored_count(node) == 1), "{strategy}");
            let counters = network.node(2).status().counters;
            assert_eq!(counters.rumors_sent + counters.repairs_sent, 0, "{strategy}");
            assert!((1..=4).all(|node| network.node(node).in_flight() == 0), "{strategy}");

            // Node 2's own message reaches every node.
            network.send(2, &text);
            network.run(20_000 * MS);
            assert!((1..=4).all(|node| network.stored_count(node) == 2), "{strategy}");
        }
    }
}

/// Once node 1 is dead, only the free rider could supply its message. Repair traffic must end
/// instead of repeating for ever.
#[test]
fn node_behind_free_rider_stops_requesting() {
    let mut network = with_free_rider(3, &[(1, 2), (2, 3)], "flood");
    network.send(1, "banana");
    network.run(1_000 * MS);
    network.kill(1);
    network.run(60_000 * MS);
    let before = network.count(|counters| counters.ranges_sent + counters.wants_sent);
    network.run(60_000 * MS);
    assert_eq!(network.count(|counters| counters.ranges_sent + counters.wants_sent), before);
    assert_eq!(network.node(2).status().counters.repairs_sent, 0);
}

/// Two nodes that use the same `Buffers` in turn store a payload in one allocation, and report the
/// same message as nodes that share nothing.
#[test]
fn shared_buffers_deduplicate_payloads() {
    let (mut network, text) = (TestNetwork::with_links(2, &[(1, 2)]), "x".repeat(1_000));
    // A control network, in which the nodes share no buffers.
    let mut alone = TestNetwork::with_links(2, &[(1, 2)]);
    let id = alone.send(1, &text);

    network.node(1).lend_buffers(Buffers::default());
    network.send(1, &text);
    network.flush_all();
    let buffers = network.node(1).take_buffers();
    network.node(2).lend_buffers(buffers);
    [&mut network, &mut alone].into_iter().for_each(|network| network.run(100 * MS));

    let mut address = |node| network.node(node).broadcast.store.get(id).unwrap().payload().as_ptr();
    assert_eq!(address(1), address(2));
    assert_eq!(network.node(2).message(id), alone.node(2).message(id));
}

/// With `large=push`, a long payload is sent in one frame, however many datagrams that takes.
/// Chunks are used only if it is lost.
#[test]
fn pushed_payload_is_repaired_in_chunks_if_it_is_lost() {
    for (drops_parts, chunk_bytes) in [(false, 0), (true, 50_000)] {
        let mut network = TestNetwork::with(2, &[(1, 2)], |config| {
            Arc::make_mut(&mut config.spreading).strategy = "mesh:large=push".parse().unwrap();
        });
        network.filter = Box::new(move |_, _, frames| {
            !(drops_parts && crate::datagram::parts::is_at_either_end(frames))
        });
        network.run(1_000 * MS);
        network.send(1, &"x".repeat(50_000));
        network.run(10_000 * MS);
        assert_eq!(network.stored_count(2), 1);
        assert_eq!(network.node(2).transport_status().counters.chunk_bytes_received, chunk_bytes);
    }
}

fn set_batch(node: &mut crate::Node, batch: Duration) {
    node.set_options(crate::NodeOptions { batch, ..node.options().clone() });
}

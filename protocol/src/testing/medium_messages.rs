//! Messages that exceed a datagram, between hosts: in which form they travel, and at what cost.

use std::sync::Arc;
use std::time::Duration;

use crate::testing::network::TestNetwork;
use crate::testing::network::narrow_path::NarrowPath;
use crate::{Config, NodeId, Topic};

const MS: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);
const TRIANGLE: [(u32, u32); 3] = [(1, 2), (1, 3), (2, 3)];

fn unsettled_hosts(count: u32, links: &[(u32, u32)], change: fn(&mut Config)) -> TestNetwork {
    let ip = [192, 0, 2, 1].into();
    let mut network = TestNetwork::with(count, links, |config| {
        config.neighbours.iter_mut().for_each(|peer| peer.addr.set_ip(ip));
        change(config);
    });
    network.addresses.iter_mut().for_each(|addr| addr.set_ip(ip));
    network
}

fn hosts_with(count: u32, links: &[(u32, u32)], change: fn(&mut Config)) -> TestNetwork {
    let mut network = unsettled_hosts(count, links, change);
    network.run(5 * SECOND);
    network
}

/// Hosts with an RTT of 80 ms.
fn far_hosts(count: u32, links: &[(u32, u32)]) -> TestNetwork {
    let mut network = unsettled_hosts(count, links, |_| ());
    network.latency = 40 * MS;
    network.run(30 * SECOND);
    network
}

fn hosts(count: u32, links: &[(u32, u32)]) -> TestNetwork {
    hosts_with(count, links, |_| ())
}

fn chunk_bytes_sent(network: &mut TestNetwork, node: u32) -> u64 {
    network.node(node).transport_status().counters.chunk_bytes_sent
}

/// Sends one message from node 1 to node 2, and returns whether it went in chunks.
fn goes_in_chunks(network: &mut TestNetwork, bytes: usize) -> bool {
    let stored = network.stored_count(2);
    let before = chunk_bytes_sent(network, 1);
    network.send(1, &"x".repeat(bytes));
    network.run(SECOND);

    assert_eq!(network.stored_count(2), stored + 1);
    chunk_bytes_sent(network, 1) > before
}

/// Drops the `nth` datagram with a part from node 1 to node 2.
fn lose_part(network: &mut TestNetwork, nth: u32) {
    let mut datagrams = 0;
    network.filter = Box::new(move |from, to, frames| {
        let has_part = from == 1 && to == 2 && crate::datagram::parts::is_at_either_end(frames);
        datagrams += u32::from(has_part);
        !has_part || datagrams != nth
    });
}

/// Sends messages of mixed sizes from node 1, in runs as long as the send window allows.
fn stream(network: &mut TestNetwork, count: usize) {
    let payloads = Vec::from_iter((0..count).map(|index| vec![7; 650 + index * 337 % 1_700]));
    let mut rest = &payloads[..];
    let deadline = network.now + 60 * SECOND;
    while let [payload, later @ ..] = rest {
        let now = network.now();
        match network.node(1).send_run(now, &Topic::default(), (payload, later), 1) {
            Ok((_, count)) => rest = &rest[count..],
            Err(_) => network.run(MS),
        }
        assert!(network.now < deadline, "the send window stayed closed");
    }
    network.run(5 * SECOND);
}

#[test]
fn origin_sends_parts_and_relays_send_no_payload() {
    let mut network = hosts(3, &TRIANGLE);
    network.send(1, &"x".repeat(4_000));
    network.run(network.latency);
    assert_eq!([2, 3].map(|node| network.stored_count(node)), [1, 1], "after one trip");

    network.run(SECOND);
    let payloads = [1, 2, 3].map(|node| network.node(node).counters().rumor_payloads_sent);
    assert_eq!(payloads, [2, 0, 0]);
    assert_eq!([1, 2, 3].map(|node| chunk_bytes_sent(&mut network, node)), [0; 3]);
    assert_eq!(network.count(|c| c.rumors_sent), 6, "a copy in parts counts once");
    assert_eq!(network.count(|c| c.haves_sent + c.repairs_sent), 0);
}

/// Node 2's manifest reaches node 3 before node 1's parts do, and begins a download there.
#[test]
fn copy_that_waits_in_a_download_survives_the_push() {
    let mut network = hosts(3, &TRIANGLE);
    network.narrow_paths.insert((1, 3), NarrowPath::new(1_000, SECOND, 0.0));
    network.send(1, &"x".repeat(4_000));
    network.run(3 * MS);
    assert_eq!(network.node(3).transport_status().incomplete_messages, 1);

    network.run(20 * MS);
    assert_eq!((network.stored_count(3), chunk_bytes_sent(&mut network, 2)), (1, 0));
    assert_eq!(network.count(|c| c.rumors_received), network.count(|c| c.rumors_sent));
    assert_eq!([1, 2, 3].map(|node| network.node(node).in_flight()), [0; 3]);
}

#[test]
fn without_repair_short_messages_wait_for_no_longer_one() {
    let mut network = hosts_with(2, &[(1, 2)], |config| {
        Arc::make_mut(&mut config.spreading).repair = false;
    });
    let payloads = Vec::from_iter([100, 20_000, 20_000, 100].map(|bytes| vec![7; bytes]));
    let now = network.now();
    let mut rest = &payloads[..];
    while let [payload, more @ ..] = rest {
        let sent = network.node(1).send_run(now, &Topic::default(), (payload, more), 1);
        rest = &rest[sent.unwrap().1..];
    }

    assert_eq!(network.node(1).transport_status().links[0].queued_messages, 2);
}

#[test]
fn mixed_stream_needs_no_downloads() {
    let mut network = hosts(2, &[(1, 2)]);
    stream(&mut network, 2_000);

    assert_eq!(network.stored_count(2), 2_000);
    assert_eq!((chunk_bytes_sent(&mut network, 1), network.count(|c| c.repairs_sent)), (0, 0));
    assert!(network.node(2).fx.joiner.is_none(), "an idle node keeps no state for parts");
}

#[test]
fn lost_part_is_repaired_and_that_path_keeps_to_chunks() {
    let mut network = hosts(3, &[(1, 2), (1, 3)]);
    lose_part(&mut network, 2);
    network.send(1, &"x".repeat(4_000));
    network.run(5 * SECOND);
    assert_eq!(network.stored_count(2), 1);
    assert_eq!(network.node(2).fx.counters.unfinished_frames_dropped, 1);

    assert!(goes_in_chunks(&mut network, 4_000));
    let received = network.node(3).transport_status().counters.chunk_bytes_received;
    assert_eq!((network.stored_count(3), received), (2, 0), "the other path is judged by itself");

    network.run(30 * SECOND);
    assert!(!goes_in_chunks(&mut network, 4_000));
}

/// Node 2 has no other supplier, and no later message shows the loss.
#[test]
fn lone_message_that_loses_a_part_is_probed_for_at_once() {
    for lost in 1..=4 {
        let mut network = far_hosts(2, &[(1, 2)]);
        lose_part(&mut network, lost);

        // A timeout of up to three RTTs, and then the probe, the request and a repair in chunks.
        network.send(1, &"x".repeat(4_000));
        network.run(6 * 2 * network.latency);
        assert_eq!(network.stored_count(2), 1, "part {lost}");
        assert_eq!(network.count(|c| c.repairs_sent), 1);
    }
}

/// On this ring, the flood returns a copy only after two RTTs.
#[test]
fn lone_message_in_parts_needs_no_probe_without_loss() {
    let mut network = far_hosts(4, &[(1, 2), (2, 3), (3, 4), (4, 1)]);
    network.send(1, &"x".repeat(4_000));
    network.run(5 * SECOND);
    assert_eq!((network.stored_count(3), network.node(1).counters().haves_sent), (1, 0));
}

#[test]
fn busy_path_soon_forgets_a_loss() {
    let mut network = hosts(2, &[(1, 2)]);
    let now = network.now;
    network.node(1).fx.sessions.on_loss(now, NodeId(2));
    stream(&mut network, 1_000);

    // Over 128 chunks arrive between two flushes here, which is more than one acknowledgement covers.
    assert_eq!(network.node(1).transport_status().counters.chunk_bytes_lost, 0);
    assert!(network.now.since(now) < 10 * SECOND);
    assert!(!goes_in_chunks(&mut network, 4_000));
}

#[test]
fn chunks_remain_where_one_frame_would_not_do() {
    assert!(goes_in_chunks(&mut hosts(2, &[(1, 2)]), 16_000), "beyond the initial window");

    let mut unrepaired = hosts_with(2, &[(1, 2)], |config| {
        Arc::make_mut(&mut config.spreading).repair = false;
    });
    assert!(goes_in_chunks(&mut unrepaired, 2_000), "nothing would recover a lost part");

    let mut fast = hosts(2, &[(1, 2)]);
    stream(&mut fast, 2_000);
    assert!(!goes_in_chunks(&mut fast, 32_000));
    assert!(goes_in_chunks(&mut fast, 32_001));

    let mut narrow = hosts(2, &[(1, 2)]);
    narrow.narrow_paths.insert((1, 2), NarrowPath::new(125, SECOND, 0.0));
    stream(&mut narrow, 100);
    assert!(goes_in_chunks(&mut narrow, 8_000), "the pacer allows no such burst");
}

/// Node 1 pushes to all, but its chunks never reach node 3, which fetches from node 2 instead.
#[test]
fn unfinished_transfer_counts_as_no_payload() {
    let mut network = hosts(3, &TRIANGLE);
    network.filter = Box::new(|from, to, _| (from, to) != (1, 3));
    let id = network.send(1, &"x".repeat(50_000));
    network.run(SECOND);
    assert_eq!([2, 3].map(|node| network.stored_count(node)), [1, 1]);

    for (node, payloads) in [(1, 1), (2, 1), (3, 0)] {
        let node = network.node(node);
        let counters = node.counters();
        let traced = node.broadcast.store.get(id).unwrap().info(NodeId(1));
        assert_eq!(counters.rumor_payloads_sent + node.repair_payloads_sent(), payloads);
        assert_eq!(u64::from(traced.texts_sent + traced.repairs_sent), payloads);
    }
}

#[test]
fn fetch_after_a_lost_manifest_counts_as_a_repair() {
    let mut network = hosts(2, &[(1, 2)]);
    network.filter = Box::new(|from, _, _| from != 1);
    network.send(1, &"x".repeat(100_000));
    network.run(20 * MS);
    network.filter = Box::new(|_, _, _| true);
    network.run(5 * SECOND);

    let counters = network.node(1).counters();
    assert_eq!(network.stored_count(2), 1);
    assert_eq!((counters.rumor_payloads_sent, network.node(1).repair_payloads_sent()), (0, 1));
}

/// Traces measure the loss as the difference between the copies sent and received, so a repair must
/// count as a copy before its chunks are sent.
#[test]
fn announced_repair_is_a_copy_without_a_payload() {
    let mut network = hosts(2, &[(1, 2)]);
    network.filter = Box::new(|from, _, _| from != 1);
    let id = network.send(1, &"x".repeat(1_000_000));
    network.run(20 * MS);
    network.filter = Box::new(|_, _, _| true);
    let is_repaired = (0..5_000).any(|_| {
        network.run(MS);
        network.node(1).counters().repairs_sent > 0
    });
    assert!(is_repaired);

    let node = network.node(1);
    let counters = node.counters();
    assert_eq!(counters.rumor_payloads_sent + node.repair_payloads_sent(), 0);

    let traced = node.message(id).unwrap();
    let copies = counters.rumors_sent + counters.repairs_sent;
    assert_eq!(u64::from(traced.copies_sent + traced.repairs_sent), copies);
    assert_eq!(traced.texts_sent + traced.repairs_sent, 0);
}

#[test]
fn short_repairs_go_whole() {
    for (bytes, is_fetched) in [(4_096, false), (16_385, true)] {
        let mut network = hosts(2, &[]);
        network.send(1, &"x".repeat(bytes));
        network.start(2, 2, &[]);
        let mut peer = crate::testing::network::addr(2);
        peer.addr = network.addresses[1];
        let now = network.now();
        network.node(1).link(now, &[peer]);
        network.run(5 * SECOND);

        assert_eq!(network.stored_count(2), 1);
        assert_eq!(chunk_bytes_sent(&mut network, 1) > 0, is_fetched, "{bytes}");
    }
}

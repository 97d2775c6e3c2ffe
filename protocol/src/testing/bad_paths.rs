//! Tests that repair uses the full capacity of a lossy path without exceeding it.
//!
//! A *narrow path* has limited bandwidth and a queue that drops packets when it is full.
//! `NarrowPath::new` takes the bytes per millisecond, the longest queueing delay and the loss rate.

use std::cell::Cell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use crate::broadcast::store::Arrival;
use crate::ids::MessageId;
use crate::testing::network::narrow_path::NarrowPath;
use crate::testing::network::{TestNetwork, encoded};

mod losses;
mod rejoining;

const SECOND: Duration = Duration::from_secs(1);
const STEP: Duration = Duration::from_millis(5);

/// Returns a network in which node 1 holds `messages` messages of `bytes` bytes each, and node 2
/// has just joined. The datagram size limit for remote hosts applies.
fn with_late_joiner(messages: usize, bytes: usize) -> TestNetwork {
    let mut network =
        TestNetwork::with(2, &[], |config| config.limits_mut().packed_datagram_bytes_max = 1_200);
    for _ in 0..messages {
        network.send(1, &"x".repeat(bytes));
    }
    network.run(SECOND);
    let incarnation = 2;
    network.start(2, incarnation, &[1]);
    network
}

/// Runs until node 2 has all messages. Returns the time taken, and the bytes that node 1 sent per
/// payload byte.
fn catch_up(mut network: TestNetwork, bytes: usize) -> (Duration, f64) {
    let (began, messages) = (network.now, network.stored_count(1));
    while network.stored_count(2) < messages {
        network.run(STEP);
        assert!(
            network.now.since(began) < SECOND * 60,
            "{} of {messages}",
            network.stored_count(2)
        );
    }
    let sent: usize =
        network.sent.iter().filter(|(from, ..)| *from == 1).map(|(.., length)| *length).sum();
    (network.now.since(began), sent as f64 / (messages as f64 * bytes as f64))
}

/// Sends up to 100 messages from node 1, and stops at the first that is refused.
fn send_until_refused(network: &mut TestNetwork, payload: &[u8]) {
    let now = network.now();
    for _ in 0..100 {
        if network.node(1).send(now, payload, 1).is_err() {
            break;
        }
    }
}

/// Repair replies must slow down to the path's rate. At their full rate the path drops most of
/// them, so long messages cost many times their size and take over a minute to arrive.
#[test]
#[ignore = "slow"]
fn repair_matches_path_capacity() {
    let ms = Duration::from_millis;
    // Bytes per millisecond, latency, and maximum queueing delay.
    let (fast, slow, far) =
        ((6_500, ms(1), ms(50)), (1_250, ms(10), ms(60)), (250, ms(50), ms(200)));
    // Each row: the path, the number and length of the messages, and the most bytes that may be
    // sent per payload byte.
    for ((bytes_per_ms, latency, queue), messages, bytes, cost_max) in [
        (fast, 500, 10_000, 1.7),
        (slow, 10_000, 100, 1.3),
        (slow, 2_000, 1_000, 1.5),
        (slow, 500, 10_000, 1.5),
        (far, 2_000, 1_000, 1.6),
    ] {
        let mut network = with_late_joiner(messages, bytes);
        network.latency = latency;
        network.narrow_paths.insert((1, 2), NarrowPath::new(bytes_per_ms, queue, 0.0));
        let (took, cost) = catch_up(network, bytes);
        let ideal = ms((messages * bytes) as u64 / u64::from(bytes_per_ms));
        assert!(
            took < ideal * 3 / 2 + SECOND / 2 && cost < cost_max,
            "{bytes} bytes at {bytes_per_ms} B/ms: {took:?}, {cost:.2}"
        );
    }
}

/// The path can queue ten seconds of traffic, which repair must not fill. The risk is a feedback
/// loop: a longer queue means more arrivals per RTT, which leads to more requests.
#[test]
#[ignore = "slow"]
fn repair_keeps_deep_queue_short() {
    for (messages, bytes) in [(5_000, 1_000), (500, 10_000)] {
        let mut network = with_late_joiner(messages, bytes);
        network.latency = Duration::from_millis(10);
        network.narrow_paths.insert((1, 2), NarrowPath::new(1_250, SECOND * 10, 0.0));
        let began = network.now;
        while network.stored_count(2) < messages as u64 {
            network.run(STEP);
            assert!(
                network.now.since(began) < SECOND * 8,
                "{} of {messages}",
                network.stored_count(2)
            );
        }
        let waited = network.narrow_paths[&(1, 2)].longest_wait;
        assert!(waited < SECOND / 4, "{bytes} bytes: {waited:?}");
    }
}

#[test]
#[ignore = "slow"]
fn catch_up_tolerates_random_loss() {
    for (loss, seconds_max) in [(0.01, 1), (0.1, 2), (0.2, 6), (0.4, 20)] {
        for seed in 1..=2 {
            let mut network = with_late_joiner(10_000, 100);
            let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
            network.filter = Box::new(move |_, _, _| !rng.random_bool(loss));
            let (took, _) = catch_up(network, 100);
            assert!(took < SECOND * seconds_max, "{loss} lost: {took:?}");
        }
    }
}

/// On a long path, requests must not be repeated before their replies can arrive.
#[test]
#[ignore = "slow"]
fn long_path_causes_few_duplicates() {
    for millis in [50, 250] {
        let mut network = with_late_joiner(10_000, 100);
        network.latency = Duration::from_millis(millis);
        let (_, cost) = catch_up(network, 100);
        assert!(cost < 1.5, "{millis} ms each way: {cost:.2}");
    }
}

/// A complete graph of four nodes, in which one link loses most datagrams.
#[test]
#[ignore = "slow"]
fn lossy_link_rarely_blocks_senders() {
    for loss in [0.8, 0.95] {
        let mut network =
            TestNetwork::with_links(4, &[(1, 2), (1, 3), (1, 4), (2, 3), (2, 4), (3, 4)]);
        network.run(SECOND * 3);
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
        network.filter = Box::new(move |from, to, _| {
            !([(1, 2), (2, 1)].contains(&(from, to)) && rng.random_bool(loss))
        });
        // How many of the 15,000 milliseconds nodes 1 and 2 were unable to send.
        let mut blocked = [0; 2];
        for _ in 0..15_000 {
            let now = network.now();
            for (node, blocked) in [1, 2].into_iter().zip(&mut blocked) {
                if network.node(node).send_window(now) > 0 {
                    network.send(node, "banana");
                } else {
                    *blocked += 1;
                }
            }
            network.run(SECOND / 1_000);
        }
        assert!(blocked.iter().all(|millis| *millis < 5_000), "{loss} lost: {blocked:?} ms");
    }
}

/// Node 2 lacks messages of 300 origins, and no datagram that needs fragments gets through.
#[test]
fn repair_works_without_fragments() {
    let make_remote = |addr: &mut SocketAddr| addr.set_ip([192, 0, 2, 1].into());
    let mut network = TestNetwork::with(2, &[(1, 2)], |config| {
        config.neighbours.iter_mut().for_each(|peer| make_remote(&mut peer.addr));
    });
    network.addresses.iter_mut().for_each(make_remote);
    network.filter = Box::new(|_, _, frames| encoded(frames).len() <= 1_200);
    network.run(SECOND);
    for start in 1..=300 {
        // Each message has its own origin, so it needs its own id range. The large incarnation and
        // sequence number make each range long on the wire.
        let id = MessageId::new(9, start << 50, 1 << 20);
        let arrival = Arrival::of(id, b"banana", 1, &[9]);
        network.node(1).broadcast.store.insert(&arrival, Default::default());
    }
    network.sent.clear();
    network.run(SECOND * 10);
    assert_eq!(network.stored_count(2), 300);
    let longest = network.sent.iter().map(|(.., length)| *length).max();
    assert!(longest <= Some(1_200), "{longest:?}");
}

/// The queue towards node 2 delays a ping for longer than the suspicion timeout. Acknowledgements
/// keep arriving meanwhile, so no node may be suspected.
#[test]
fn deep_queue_causes_no_suspicion() {
    for links in [&[(1, 2), (1, 3)][..], &[(1, 2), (1, 3), (2, 3)]] {
        let mut network =
            TestNetwork::with(3, links, |config| config.limits_mut().messages_max = 1_000);
        for step in 0..2_000 {
            // Limit the bandwidth only after the send window has grown.
            if step == 10 {
                let narrow = |from| ((from, 2), NarrowPath::new(20, SECOND * 10, 0.0));
                network.narrow_paths.extend([1, 3].map(narrow));
            }
            send_until_refused(&mut network, &[b'x'; 1_000]);
            network.run(STEP);
        }
        // Back-pressure keeps the lag within a quarter of `messages_max`.
        let [accepted, arrived] = [1, 2].map(|node| network.node(node).counters().delivered);
        assert!(arrived > 200 && accepted <= arrived + 1_000 / 4 + 1, "{arrived} of {accepted}");
        assert_eq!(network.count(|it| it.limit_in_flight_evicted + it.peers_suspected), 0);
    }
}

/// A *policed* path has no queue, and drops whatever exceeds its rate. Probes for unacknowledged
/// messages, and their answers, must not use up its capacity.
#[test]
#[ignore = "slow"]
fn probes_leave_room_on_policed_path() {
    let mut network = TestNetwork::with_links(2, &[(1, 2)]);
    network.latency = Duration::from_micros(50);
    // A token bucket limits node 1 to 150 bytes per step (30 kB/s), with bursts of 30 kB.
    let tokens = Rc::new(Cell::new(30_000_usize));
    let left = Rc::clone(&tokens);
    network.filter = Box::new(move |from, _, frames| {
        // The 54 bytes account for all headers.
        let bytes = encoded(frames).len() + 54;
        if from == 2 {
            return true;
        }
        let Some(rest) = left.get().checked_sub(bytes) else { return false };
        left.set(rest);
        true
    });
    for _ in 0..6_000 {
        send_until_refused(&mut network, &[b'x'; 500]);
        tokens.set((tokens.get() + 150).min(30_000));
        network.run(STEP);
    }
    // The path has capacity for 1,800 messages in that time.
    assert!(
        network.stored_count(2) > 600,
        "{} in {} datagrams",
        network.stored_count(2),
        network.sent.len()
    );
}

//! Paths that silently drop long datagrams or bursts, and bad paths that do neither.

use std::net::SocketAddr;
use std::time::Duration;

use crate::report::Notice;
use crate::testing::network::narrow_path::NarrowPath;
use crate::testing::network::{DropsByLength, TestNetwork, encoded};

const MS: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);
const REMOTE: [u8; 4] = [192, 0, 2, 1];
const LOOPBACK: [u8; 4] = [127, 0, 0, 1];
/// Counts and sizes of messages that travel in chunks, whole, and several to a datagram.
const LOADS: [(u64, usize); 3] = [(1, 1_000_000), (500, 1_000), (3_000, 100)];

/// Returns nodes at `ip` that are all linked and have measured their RTT.
fn hosts(count: u32, ip: [u8; 4], rtt_ms: u32) -> TestNetwork {
    let links: Vec<_> = (1..=count).flat_map(|a| (1..a).map(move |b| (a, b))).collect();
    let mut network = TestNetwork::with(count, &links, |config| {
        config.neighbours.iter_mut().for_each(|peer| peer.addr.set_ip(ip.into()));
    });
    network.addresses.iter_mut().for_each(|addr| addr.set_ip(ip.into()));
    network.latency = rtt_ms * MS / 2;
    network.run(5 * SECOND);
    network
}

fn send(network: &mut TestNetwork, (count, bytes): (u64, usize)) {
    for _ in 0..count {
        network.send(1, &"x".repeat(bytes));
    }
}

/// Returns the addresses that any node warns about.
fn warnings(network: &mut TestNetwork) -> Vec<SocketAddr> {
    let nodes = network.nodes.iter_mut().flatten();
    let notices = nodes.flat_map(|node| std::iter::from_fn(|| node.next_notice()));
    let addr = |notice| match notice {
        Notice::LongDatagramsLost { addr } => Some(addr),
        _ => None,
    };
    notices.filter_map(addr).collect()
}

/// Runs until node 2 has `count` messages, with a driver whose fallback ends the drops by length.
/// Returns the time taken, and whether node 1 reported lasting loss.
fn deliver(network: &mut TestNetwork, count: u64) -> (Duration, bool) {
    let began = network.now;
    let mut is_reported = false;
    while network.stored_count(2) < count {
        assert!(network.now.since(began) < 600 * SECOND, "stalled");
        network.run(10 * MS);
        network.node(1).report_lasting_loss(|_| !std::mem::replace(&mut is_reported, true));
        network.drops_by_length.take_if(|_| is_reported);
    }
    (network.now.since(began), is_reported)
}

#[test]
#[ignore = "slow"]
fn black_hole_is_reported_once_within_30_seconds() {
    for rtt_ms in [20, 600] {
        for load in [(1, 3_000), (1, 1_000), (200, 100), (3_000, 100)] {
            let mut network = hosts(2, REMOTE, rtt_ms);
            network.drops_by_length = Some(|lengths, index| lengths[index] > 972);
            send(&mut network, load);
            network.run(30 * SECOND);
            let is_reported = warnings(&mut network) == [network.addresses[1]];
            // Short messages may trickle through in datagrams that are not full.
            assert!(is_reported || network.stored_count(2) == load.0, "{rtt_ms} ms, {load:?}");
            network.drops_by_length = None;
            deliver(&mut network, load.0);
            assert_eq!(warnings(&mut network), []);
        }
    }
}

#[test]
#[ignore = "slow"]
fn black_hole_is_reported_with_many_sources_and_short_messages() {
    for bytes in [1_000, 3_000] {
        let mut network = hosts(8, REMOTE, 20);
        network.filter = Box::new(|_, to, frames| to != 2 || encoded(frames).len() < 950);
        send(&mut network, (1, bytes));
        for _ in 0..30 {
            network.run(SECOND);
            network.send(1, "banana");
        }
        let mut warnings = warnings(&mut network);
        warnings.dedup();
        assert_eq!(warnings, [network.addresses[1]], "{bytes}");
    }
}

#[test]
#[ignore = "slow"]
fn black_hole_on_loopback_is_reported_and_its_advice_works() {
    for load in LOADS {
        for is_limited in [false, true] {
            let mut network = hosts(2, LOOPBACK, 20);
            network.drops_by_length = Some(|lengths, index| lengths[index] > 1_472);
            if is_limited {
                network.node(1).fx.config.limits_mut().packed_datagram_bytes_max = 1_200;
            }
            send(&mut network, load);
            network.run(30 * SECOND);
            assert_eq!(warnings(&mut network).is_empty(), is_limited, "{load:?}");
            assert!(!is_limited || network.stored_count(2) == load.0);
        }
    }
}

#[test]
#[ignore = "slow"]
fn lost_bursts_delay_a_transfer_only_briefly() {
    let all_bursts: DropsByLength = |lengths, _| lengths.iter().sum::<usize>() > 1_500;
    let equal_lengths: DropsByLength =
        |lengths, index| lengths.iter().filter(|length| **length == lengths[index]).count() > 1;
    for rtt_ms in [2, 50] {
        for load in LOADS {
            let [healthy, faulty @ ..] =
                [None, Some(all_bursts), Some(equal_lengths)].map(|drops| {
                    let mut network = hosts(2, REMOTE, rtt_ms);
                    network.drops_by_length = drops;
                    send(&mut network, load);
                    let (time, _) = deliver(&mut network, load.0);
                    network.run(30 * SECOND);
                    assert_eq!(warnings(&mut network), []);
                    time
                });
            let limit = healthy + SECOND + 60 * rtt_ms * MS;
            assert!(faulty.iter().all(|time| *time < limit), "{load:?}: {faulty:?} > {limit:?}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn ordinary_bad_paths_are_not_reported() {
    // The last column says whether the loss is heavy enough to be reported to the driver.
    for (name, rtt_ms, bytes_per_ms, queue_ms, loss, may_be_heavy) in [
        ("random loss", 20, 10_000, 100, 0.05, false),
        ("short queue", 20, 1_000, 5, 0.0, false),
        ("narrow", 20, 16, 500, 0.0, false),
        ("far", 1_500, 1_000, 100, 0.02, false),
        ("heavy loss", 20, 1_000, 100, 0.4, true),
        ("no queue", 2, 30, 1, 0.0, true),
    ] {
        for load in LOADS {
            let mut network = hosts(2, REMOTE, rtt_ms);
            for ends in [(1, 2), (2, 1)] {
                network
                    .narrow_paths
                    .insert(ends, NarrowPath::new(bytes_per_ms, queue_ms * MS, loss));
            }
            send(&mut network, load);
            let (_, is_reported) = deliver(&mut network, load.0);
            assert!(may_be_heavy || !is_reported, "{name}, {load:?}");
            network.run(30 * SECOND);
            assert_eq!(warnings(&mut network), [], "{name}, {load:?}");
        }
    }
}

#[test]
fn outage_is_not_reported() {
    for outage in [SECOND, 40 * SECOND] {
        for load in LOADS {
            let mut network = hosts(2, REMOTE, 20);
            send(&mut network, load);
            network.run(80 * MS);
            network.filter = Box::new(|_, _, _| false);
            network.run(outage);
            network.filter = Box::new(|_, _, _| true);
            assert!(!deliver(&mut network, load.0).1, "{outage:?}, {load:?}");
            network.run(30 * SECOND);
            assert_eq!(warnings(&mut network), []);
        }
    }
}

#[test]
fn check_ends_if_peer_dies_or_path_heals() {
    for dies in [false, true] {
        let mut network = hosts(2, REMOTE, 2);
        network.drops_by_length = Some(|lengths, index| lengths[index] > 972);
        send(&mut network, (1, 3_000));
        network.run(8 * SECOND);
        network.drops_by_length = None;
        if dies {
            network.kill(2);
        }
        network.run(60 * SECOND);
        assert_eq!(warnings(&mut network), []);
        assert!(network.node(1).transport_status().links.is_empty());
    }
}

//! Messages are still delivered while every node's UDP and TCP ports are flooded with invalid data.

use std::io::Write;
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::{Config, MessageId, Node, NodeId, Outputs, PeerAddr, UDP_PAYLOAD_BYTES_MAX};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng, RngExt, SeedableRng};

use super::lab::Lab;
use crate::harness::pause_until;

const NODES: u16 = 16;
/// How much a node's resident memory may grow during the flood.
const GROWTH_BYTES_MAX: u64 = 16 << 20;

#[test]
#[ignore = "slow, and needs Linux"]
fn delivers_during_garbage_flood() {
    let seconds = std::env::var("GOSSIP_TEST_GARBAGE_SECONDS");
    let seconds = seconds.map_or(10, |text| text.parse().unwrap());
    let mut lab = Lab::start("random 3", NODES);
    lab.until_linked();
    let mut ids: Vec<MessageId> =
        lab.nodes().iter().map(|node| lab.send(*node, "before")).collect();
    lab.until_all_hold(ids.len() as u64);
    let before: Vec<u64> = lab.nodes().iter().map(|node| lab.memory(*node)).collect();
    let addrs: Vec<SocketAddr> = lab.nodes().iter().map(|node| lab.addr(*node)).collect();
    let garbage = Garbage::start(&addrs, datagram_template(&lab));
    let start = clock::now().monotonic;
    for second in 0..seconds {
        let node = 1 + second % u32::from(NODES);
        ids.push(lab.send(node, &format!("meanwhile {second}")));
        pause_until(start + Duration::from_secs(u64::from(second) + 1));
    }
    let growth_bytes: Vec<u64> = lab
        .nodes()
        .iter()
        .zip(&before)
        .map(|(node, before)| lab.memory(*node).saturating_sub(*before))
        .collect();
    lab.until_all_hold(ids.len() as u64);
    let (datagrams, connections) = garbage.stop();
    assert!(datagrams > 0 && connections > 0);
    ids.sort_unstable();
    // No altered or truncated datagram was accepted: nodes hold only the messages sent.
    lab.assert_all_hold_once(&ids);
    let counters = lab.counters();
    assert_eq!(counters.peers_dead, 0, "a node was declared dead");
    assert!(
        growth_bytes.iter().all(|bytes| *bytes <= GROWTH_BYTES_MAX),
        "grown by {growth_bytes:?} bytes"
    );
    for node in lab.nodes() {
        assert!(lab.is_running(node), "node {node} died");
    }
}

/// A well-formed datagram with a message, authenticated with the network's key. It is the basis of
/// the truncated and altered datagrams, and the nodes must reject even the original.
fn datagram_template(lab: &Lab) -> Vec<u8> {
    let now = clock::now();
    // Build the datagram with an in-process node that poses as node 3, with node 4 as its
    // neighbour.
    let mut config = Config::new(NodeId(3), gossip_protocol::testing::start(1), lab.key(), 1);
    // The launch id distinguishes the starts of a network. This one differs from the running
    // network's, so its nodes reject the datagram.
    config.launch = Some([1; 16]);
    config.neighbours = vec![PeerAddr { node: NodeId(4), addr: lab.addr(4) }];
    let mut node = Node::new(&config, now);
    node.send(now, "forged".repeat(30).as_bytes(), 1).unwrap();
    let mut out = Outputs::default();
    node.flush(&mut out);
    let (_, bytes) = out.datagrams().next().unwrap();
    bytes.to_vec()
}

/// Threads that send garbage until they are stopped.
struct Garbage {
    stopped: Arc<AtomicBool>,
    /// The number of UDP datagrams sent so far.
    datagrams: Arc<AtomicU64>,
    /// The number of TCP connections opened so far.
    connections: Arc<AtomicU64>,
    threads: Vec<JoinHandle<()>>,
}

impl Garbage {
    fn start(addrs: &[SocketAddr], datagram_template: Vec<u8>) -> Self {
        let stopped = Arc::new(AtomicBool::new(false));
        let (datagrams, connections) = <(Arc<AtomicU64>, Arc<AtomicU64>)>::default();
        let udp = || {
            let (addrs, stopped, count) = (addrs.to_vec(), stopped.clone(), datagrams.clone());
            let datagram_template = datagram_template.clone();
            move || flood_udp(&addrs, &datagram_template, &stopped, &count)
        };
        let tcp = {
            let (addrs, stopped, count) = (addrs.to_vec(), stopped.clone(), connections.clone());
            move || flood_tcp(&addrs, &stopped, &count)
        };
        let threads = vec![
            thread::Builder::new().name("flood_udp".into()).spawn(udp()).unwrap(),
            thread::Builder::new().name("flood_udp".into()).spawn(udp()).unwrap(),
            thread::Builder::new().name("flood_tcp".into()).spawn(tcp).unwrap(),
        ];
        Self { stopped, datagrams, connections, threads }
    }

    /// Stops the threads, and returns the number of datagrams and connections.
    fn stop(self) -> (u64, u64) {
        self.stopped.store(true, Ordering::Relaxed);
        for thread in self.threads {
            thread.join().unwrap();
        }
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        (count(&self.datagrams), count(&self.connections))
    }
}

/// Sends datagrams as fast as the system accepts them: empty, random and maximum-size ones, and
/// truncated or altered copies of `template`.
fn flood_udp(addrs: &[SocketAddr], template: &[u8], stopped: &AtomicBool, count: &AtomicU64) {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
    let mut altered = template.to_vec();
    let mut largest = vec![0; UDP_PAYLOAD_BYTES_MAX];
    rng.fill_bytes(&mut largest);
    largest[..template.len()].copy_from_slice(template);
    while !stopped.load(Ordering::Relaxed) {
        for addr in addrs {
            let start = rng.random_range(0..32_768);
            let random = &largest[start..start + rng.random_range(1..1_500)];
            // In per cent: 1 maximum-size, 19 empty, 20 truncated, 10 with a flipped bit, and 50
            // random.
            let datagram = match rng.random_range(0..100) {
                0 => &largest[..],
                1..20 => &[],
                20..40 => &template[..rng.random_range(0..template.len())],
                40..50 => {
                    let index = rng.random_range(0..altered.len());
                    altered.copy_from_slice(template);
                    altered[index] ^= 1 << rng.random_range(0..8);
                    &altered
                }
                _ => random,
            };
            // Ignore send errors, so that the flood continues.
            let _ = socket.send_to(datagram, addr);
            count.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// Opens connections one after the other, and writes garbage to them.
fn flood_tcp(addrs: &[SocketAddr], stopped: &AtomicBool, count: &AtomicU64) {
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(2);
    let mut garbage = vec![0; 4_096];
    let mut open = Vec::new();
    while !stopped.load(Ordering::Relaxed) {
        for addr in addrs {
            rng.fill_bytes(&mut garbage);
            if rng.random_bool(0.5) {
                // A valid length prefix without a valid frame.
                garbage[..4].copy_from_slice(&1_000u32.to_le_bytes());
            }
            let Ok(mut stream) = TcpStream::connect_timeout(addr, Duration::from_secs(1)) else {
                continue;
            };
            let _ = stream.write_all(&garbage[..rng.random_range(0..garbage.len())]);
            count.fetch_add(1, Ordering::Relaxed);
            // Some stay open and idle for a while.
            if rng.random_bool(0.1) {
                open.push(stream);
            }
            if open.len() > 200 {
                open.remove(0);
            }
        }
    }
}

//! Nodes whose only seed is an address that passes their datagrams on.

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::*;
use crate::testing::start;
use crate::{ClusterOptions, Config, Key, Node, Now, Outputs, PeerState, Wall};

const STEP: Duration = Duration::from_millis(10);

fn addr(index: usize) -> SocketAddr {
    ([192, 0, 2, 1], 7_000 + index as u16).into()
}

fn service() -> SocketAddr {
    ([198, 51, 100, 1], 7_000).into()
}

struct Pods {
    now: Now,
    nodes: Vec<Node>,
    /// The node to which the service passes the datagrams from each node's own port.
    pinned: Vec<usize>,
    is_balanced: bool,
    fresh_polls: usize,
    /// The addresses to which the nodes have sent from their own ports.
    contacted: Vec<SocketAddr>,
}

impl Pods {
    fn new(pinned: Vec<usize>, seed: SocketAddr) -> Self {
        let now = Now { monotonic: Monotonic(0), wall: Wall(0) };
        let nodes = (0..pinned.len()).map(|index| Self::node(now, index as u32 + 1, seed));
        let is_balanced = seed == service();
        Self {
            now,
            nodes: nodes.collect(),
            pinned,
            is_balanced,
            fresh_polls: 0,
            contacted: Vec::new(),
        }
    }

    fn node(now: Now, number: u32, seed: SocketAddr) -> Node {
        let config = Config::new(NodeId(number), start(number.into()), Key([1; 32]), number.into());
        let mut node = Node::with_cluster(&config, &ClusterOptions::default(), now);
        node.set_seeds(now, &[seed], false);
        node
    }

    fn flush(&mut self, index: usize) -> Vec<(SocketAddr, Vec<u8>)> {
        let mut out = Outputs::default();
        self.nodes[index].flush(&mut out);
        out.datagrams().map(|(to, bytes)| (to, bytes.to_vec())).collect()
    }

    fn deliver(&mut self, from: SocketAddr, to: usize, bytes: &[u8]) {
        self.nodes[to].set_arrival_addr(addr(to));
        self.nodes[to].receive(self.now, from, bytes);
    }

    /// Runs for `time`. `pick` chooses the node that a new flow reaches.
    fn run(&mut self, time: Duration, mut pick: impl FnMut() -> usize) {
        let count = self.nodes.len();
        let end = self.now.monotonic + time;
        while self.now.monotonic < end {
            self.now.monotonic = self.now.monotonic + STEP;
            for index in 0..count {
                self.nodes[index].tick(self.now);
                if let Some((_, poll)) = self.nodes[index].take_fresh_poll() {
                    self.fresh_polls += 1;
                    self.deliver(addr(count + index), pick(), &poll);
                }
                for (to, bytes) in self.flush(index) {
                    self.route(index, to, &bytes);
                }
            }
        }
    }

    /// The fresh ports of the nodes follow their own ports.
    fn route(&mut self, from: usize, to: SocketAddr, bytes: &[u8]) {
        self.contacted.push(to);
        if to == service() {
            return self.deliver(addr(from), self.pinned[from], bytes);
        }

        // A reply within a tracked flow comes from the service.
        let to = usize::from(to.port() - 7_000) % self.nodes.len();
        let is_tracked = self.is_balanced && self.pinned[to] == from;
        self.deliver(if is_tracked { service() } else { addr(from) }, to, bytes);
    }

    fn is_connected(&self) -> bool {
        let mut reached = vec![0];
        for visited in 0..self.nodes.len() {
            let Some(&index) = reached.get(visited) else { return false };
            for peer in self.nodes[index].member_info().peers {
                let index = peer.node.0 as usize - 1;
                if peer.state == PeerState::Alive && !reached.contains(&index) {
                    reached.push(index);
                }
            }
        }
        true
    }
}

#[test]
fn nodes_behind_a_balancer_form_one_cluster() {
    for pinned in [vec![0, 1], vec![1, 0, 3, 2], vec![0, 1, 2, 3, 4], vec![1, 0, 2, 4, 3]] {
        for seed in 0..5 {
            let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
            let mut pods = Pods::new(pinned.clone(), service());
            pods.run(Duration::from_secs(6), || rng.random_range(0..pinned.len()));
            assert!(pods.is_connected(), "{pinned:?}, seed {seed}");
        }
    }
}

#[test]
fn pairs_merge_after_the_early_polls() {
    let mut pods = Pods::new(vec![1, 0, 3, 2], service());
    let mut partners = [1, 0, 3, 2].into_iter().cycle();
    pods.run(Duration::from_secs(10), || partners.next().unwrap());
    assert!(!pods.is_connected());

    pods.run(Duration::from_secs(30), || 0);
    assert!(pods.is_connected());
}

#[test]
fn direct_seed_gets_no_fresh_poll() {
    let mut pods = Pods::new(vec![0; 3], addr(0));
    pods.run(Duration::from_secs(10), || 0);
    assert!(pods.is_connected());
    assert_eq!(pods.fresh_polls, 0);
}

/// The address behind a NAT may be out of reach, also when the seed has just moved there.
#[test]
fn address_behind_a_nat_is_not_used() {
    let moved = Route::Ambiguous(addr(0)).after_answer(service(), Some(addr(1)));
    assert_eq!(moved, Route::Translated(addr(1)));

    // Only the first node polls, and its fresh polls reach the same node as its usual ones.
    let mut pods = Pods::new(vec![1, 1], service());
    pods.nodes[1].set_seeds(pods.now, &[], false);
    pods.run(Duration::from_secs(2), || 1);
    assert!(pods.fresh_polls > 0 && pods.contacted.contains(&service()));
    assert!(!pods.contacted.contains(&addr(1)));
}

//! The virtual network: node addresses, latency and faults.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::{
    Decision, Effect, FaultRule, LinkQueue, Monotonic, NodeId, NodeRanges, PeerAddr, decide,
};
use rand::RngExt;
use rand::rngs::Xoshiro256PlusPlus;

use super::{Regions, nanos};
use crate::topology::file::link_traits::LinkTraits;

/// The first node's port; as the launcher counts them.
const FIRST_PORT: u32 = 7001;
/// Nodes per IP address; the next ones get the next address.
const NODES_PER_ADDRESS: u32 = 58_000;
/// The host of node N has this address plus N.
const HOSTS_NETWORK: Ipv4Addr = Ipv4Addr::new(100, 64, 0, 0);
/// The size of that network, a /10.
const HOSTS_MAX: u32 = 1 << 22;

/// Where nodes have their addresses. The protocol sends larger datagrams to loopback.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Addresses {
    Loopback,
    Hosts,
}

impl Addresses {
    /// The address of a node.
    pub(super) fn of(self, node: NodeId) -> SocketAddrV4 {
        match self {
            Self::Loopback => loopback_addr(node),
            Self::Hosts => {
                SocketAddrV4::new((u32::from(HOSTS_NETWORK) + node.0).into(), FIRST_PORT as u16)
            }
        }
    }

    /// A node and its address.
    pub(super) fn peer(self, node: u32) -> PeerAddr {
        PeerAddr { node: NodeId(node), addr: self.of(NodeId(node)).into() }
    }
}

fn loopback_addr(node: NodeId) -> SocketAddrV4 {
    let index = node.0 - 1;
    let ip = u32::from(Ipv4Addr::LOCALHOST) + index / NODES_PER_ADDRESS;
    let port = u16::try_from(FIRST_PORT + index % NODES_PER_ADDRESS).expect("at most 65,001");
    SocketAddrV4::new(Ipv4Addr::from(ip), port)
}

/// Whose address this is; `None` if it is nobody's.
pub(super) fn node_at(addr: SocketAddr) -> Option<NodeId> {
    let SocketAddr::V4(addr) = addr else { return None };
    let host = u32::from(*addr.ip()).wrapping_sub(HOSTS_NETWORK.into());
    if (1..HOSTS_MAX).contains(&host) {
        return (u32::from(addr.port()) == FIRST_PORT).then_some(NodeId(host));
    }
    let ip = u32::from(*addr.ip()).checked_sub(u32::from(Ipv4Addr::LOCALHOST))?;
    let port = u32::from(addr.port()).checked_sub(FIRST_PORT)?;
    let before = ip.checked_mul(NODES_PER_ADDRESS)?;
    (port < NODES_PER_ADDRESS).then(|| before.checked_add(port + 1).map(NodeId))?
}

/// Carries datagrams between nodes.
#[derive(Debug)]
pub(super) struct Network {
    /// How long a datagram takes at least, where its link says nothing else.
    pub(super) latency: Duration,
    /// The times that one is drawn from instead, if there are any: lists in ascending order, and
    /// the one in use.
    pub(super) hop_times: Arc<[Vec<Duration>]>,
    hop_list: usize,
    /// Latencies that take precedence over both.
    pub(super) regions: Option<Regions>,
    /// When the last datagram with such a time gets to each node, in nanoseconds.
    last_arrivals: BTreeMap<NodeId, u64>,
    /// The links that have traits, each from its lower to its higher number.
    links: BTreeMap<(u32, u32), LinkTraits>,
    /// What waits for those that have a bandwidth, from one node to another.
    queues: BTreeMap<(NodeId, NodeId), LinkQueue>,
    /// The partitions, each by the nodes that are cut off from all others: sorted ranges.
    partitions: Vec<NodeRanges>,
    /// In force one after another, as on a node's own fault lab.
    pub(super) rules: Vec<FaultRule>,
    /// The links that carry nothing any more, each from one node to another.
    pub(super) broken: BTreeSet<(NodeId, NodeId)>,
    rng: Xoshiro256PlusPlus,
    pub(super) traffic: Traffic,
    /// The longest that a datagram took so far.
    pub(super) slowest: Duration,
}

/// The total traffic that nodes have sent, including lost datagrams.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// The number of datagrams.
    pub datagrams: u64,
    /// The total size of their UDP payloads in bytes.
    pub bytes: u64,
}

impl Network {
    pub(super) fn new(
        latency: Duration,
        links: &[((u32, u32), LinkTraits)],
        rng: Xoshiro256PlusPlus,
    ) -> Self {
        Self {
            latency,
            hop_times: Arc::default(),
            hop_list: 0,
            regions: None,
            last_arrivals: BTreeMap::new(),
            links: links.iter().copied().collect(),
            queues: BTreeMap::new(),
            partitions: Vec::new(),
            rules: Vec::new(),
            broken: BTreeSet::new(),
            rng,
            traffic: Traffic::default(),
            slowest: Duration::ZERO,
        }
    }

    /// Cuts these nodes off from all others. They are ranges in ascending order.
    pub(super) fn part(&mut self, nodes: &NodeRanges) {
        self.partitions.push(nodes.clone());
    }

    /// Ends partitions and faults.
    pub(super) fn heal(&mut self) {
        (self.partitions, self.rules) = (Vec::new(), Vec::new());
    }

    fn is_parted(&self, from: NodeId, to: NodeId) -> bool {
        // There may be thousands of ranges.
        let is_in = |nodes: &NodeRanges, node: NodeId| {
            let after = nodes.partition_point(|(first, _)| *first <= node.0);
            after > 0 && node.0 <= nodes[after - 1].1
        };
        self.partitions.iter().any(|nodes| is_in(nodes, from) != is_in(nodes, to))
    }

    /// Goes by the times of another real message. A machine that stalls delays many hops of one
    /// message, not one hop of many.
    pub(super) fn draw_hop_times(&mut self) {
        if self.hop_times.len() > 1 {
            self.hop_list = self.rng.random_range(0..self.hop_times.len());
        }
    }

    /// How long a datagram takes to a node, where its link says nothing else.
    ///
    /// Beyond the shortest, a measured time is that which the receiver waited for a processor. Once
    /// it has one, it takes in all that came meanwhile. With a time for each datagram a node would
    /// get the shortest of several, and be faster than was measured.
    fn hop_time(&mut self, now: u64, to: NodeId) -> Duration {
        let times = self.hop_times.get(self.hop_list).map_or(&[][..], Vec::as_slice);
        let Some(shortest) = times.first() else { return self.latency };
        let last = self.last_arrivals.entry(to).or_default();
        if *last <= now + nanos(*shortest) {
            *last = now + nanos(times[self.rng.random_range(0..times.len())]);
        }
        Duration::from_nanos(*last - now)
    }

    /// Decides the copies, delay and changes of one datagram; `None` if it is lost.
    pub(super) fn carry(
        &mut self,
        now: u64,
        from: NodeId,
        to: NodeId,
        bytes: &[u8],
    ) -> Option<Decision> {
        self.traffic.datagrams += 1;
        self.traffic.bytes += bytes.len() as u64;
        if self.broken.contains(&(from, to)) || self.is_parted(from, to) {
            return None;
        }
        let concerns = |rule: &&FaultRule| rule.concerns_sender(from) && rule.concerns_receiver(to);
        let traits = self.links.get(&(from.0.min(to.0), from.0.max(to.0)));
        let of_link = traits.map(|&LinkTraits { jitter, loss, bandwidth, .. }| Effect {
            bandwidth,
            jitter,
            loss,
            ..Effect::default()
        });
        let effects = self.rules.iter().filter(concerns).map(|rule| rule.effect).chain(of_link);
        let decided = decide(effects, bytes, &mut self.rng)?;
        let of_link = traits.and_then(|traits| traits.latency);
        let of_regions = || self.regions.as_ref()?.latency(from.0, to.0);
        let latency = of_link.or_else(of_regions).unwrap_or_else(|| self.hop_time(now, to));
        let mut delay = decided.delay + latency;
        if let Some(bandwidth) = decided.bandwidth {
            let queue = self.queues.entry((from, to)).or_default();
            delay += queue.add(Monotonic(now), bytes.len(), bandwidth)?;
        }
        self.slowest = self.slowest.max(delay);
        Some(Decision { delay, ..decided })
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn every_node_has_an_address_of_its_own() {
        for node in [1, 2, 58_000, 58_001, 116_001, 10_000_000].map(NodeId) {
            assert_eq!(node_at(loopback_addr(node).into()), Some(node));
        }
        assert_eq!(loopback_addr(NodeId(1)).to_string(), "127.0.0.1:7001");
        assert_eq!(loopback_addr(NodeId(58_001)).to_string(), "127.0.0.2:7001");
        let host = Addresses::Hosts.of(NodeId(258));
        assert_eq!(host.to_string(), "100.64.1.2:7001");
        assert_eq!(node_at(host.into()), Some(NodeId(258)));
        for nobody in ["127.0.0.1:7000", "127.0.0.1:65500", "10.0.0.1:7001", "[::1]:7001"] {
            assert_eq!(node_at(nobody.parse().unwrap()), None, "{nobody}");
        }
    }

    #[test]
    fn a_link_has_traits_of_its_own_both_ways() {
        let slow = LinkTraits { latency: Some(Duration::from_millis(20)), ..Default::default() };
        let lost = LinkTraits { loss: 1.0, ..LinkTraits::default() };
        let links = [((1, 2), slow), ((2, 3), lost)];
        let rng = Xoshiro256PlusPlus::seed_from_u64(1);
        let mut network = Network::new(Duration::from_millis(1), &links, rng);
        let mut delay = |from, to| {
            let decided = network.carry(0, NodeId(from), NodeId(to), b"x");
            decided.map(|decided| decided.delay.as_millis())
        };
        assert_eq!([delay(1, 2), delay(2, 1), delay(1, 3)], [Some(20), Some(20), Some(1)]);
        assert_eq!([delay(2, 3), delay(3, 2)], [None, None]);
    }

    #[test]
    fn two_cuts_part_both_ways_and_one_cut_one_way() {
        let cut = |from, to| {
            let effect = Effect { loss: 1.0, ..Effect::default() };
            FaultRule { from: vec![from], to: vec![to], effect }
        };
        let mut network = Network::new(Duration::ZERO, &[], Xoshiro256PlusPlus::seed_from_u64(1));
        network.rules = vec![cut((1, 2), (3, 4)), cut((3, 4), (1, 2))];
        let mut passes = |from, to| network.carry(0, NodeId(from), NodeId(to), b"x").is_some();
        assert!(passes(1, 2) && passes(4, 3) && passes(5, 1));
        assert!(!passes(1, 3) && !passes(4, 2));
        network.rules = vec![cut((1, 1), (2, 2))];
        let mut passes = |from, to| network.carry(0, NodeId(from), NodeId(to), b"x").is_some();
        assert!(!passes(1, 2) && passes(2, 1));
        assert_eq!(network.traffic, Traffic { datagrams: 7, bytes: 7 });
    }

    #[test]
    fn a_partition_cuts_nodes_off_from_all_others_until_it_heals() {
        let mut network = Network::new(Duration::ZERO, &[], Xoshiro256PlusPlus::seed_from_u64(1));
        let passes = |network: &mut Network, from, to| {
            network.carry(0, NodeId(from), NodeId(to), b"x").is_some()
        };
        network.part(&vec![(2, 3), (7, 9)]);
        assert!(passes(&mut network, 3, 8) && passes(&mut network, 1, 5));
        assert!(!passes(&mut network, 3, 4) && !passes(&mut network, 10, 9));
        network.part(&vec![(8, 9)]);
        assert!(!passes(&mut network, 3, 8) && passes(&mut network, 8, 9));
        network.heal();
        assert!(passes(&mut network, 3, 4));
    }

    #[test]
    fn datagrams_with_measured_times_get_to_a_node_in_order() {
        let rng = rand::SeedableRng::seed_from_u64(1);
        let mut network = Network::new(Duration::ZERO, &[], rng);
        network.hop_times = [(1..=100).map(Duration::from_micros).collect()].into();
        let mut arrival = |micros: u32, to| {
            let now = u64::from(micros) * 1_000;
            now + nanos(network.carry(now, NodeId(1), NodeId(to), &[]).unwrap().delay)
        };
        assert!((0..1_000).map(|micros| arrival(micros, 2)).is_sorted());
        assert!(!(1_000..2_000).map(|micros| arrival(micros, micros)).is_sorted());
    }
}

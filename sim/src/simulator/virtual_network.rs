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
use crate::analysis::misses::Cause;
use crate::topology::file::link_traits::LinkTraits;

/// The port of node 1, the same as in the launcher.
const FIRST_PORT: u32 = 7001;
/// The number of nodes per loopback address. Further nodes use the next address.
const NODES_PER_ADDRESS: u32 = 58_000;
/// The host of node N has this address plus N.
const HOSTS_NETWORK: Ipv4Addr = Ipv4Addr::new(100, 64, 0, 0);
/// The size of that network, a /10.
const HOSTS_MAX: u32 = 1 << 22;

/// The address scheme of a simulation. It matters because nodes send larger datagrams to loopback
/// addresses than to other hosts.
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

/// The node that has this address, if any.
pub(super) fn node_at(addr: SocketAddr) -> Option<NodeId> {
    let SocketAddr::V4(addr) = addr else { return None };
    let host = u32::from(*addr.ip()).wrapping_sub(HOSTS_NETWORK.into());
    if (1..HOSTS_MAX).contains(&host) {
        return (u32::from(addr.port()) == FIRST_PORT).then_some(NodeId(host));
    }
    let ip_offset = u32::from(*addr.ip()).checked_sub(u32::from(Ipv4Addr::LOCALHOST))?;
    let port_offset = u32::from(addr.port()).checked_sub(FIRST_PORT)?;
    let earlier_nodes = ip_offset.checked_mul(NODES_PER_ADDRESS)?;
    if port_offset >= NODES_PER_ADDRESS {
        return None;
    }
    earlier_nodes.checked_add(port_offset + 1).map(NodeId)
}

/// Whether exactly one of two nodes is among `nodes`, which are sorted.
pub(super) fn separates(nodes: &NodeRanges, a: NodeId, b: NodeId) -> bool {
    // Binary search, because there may be thousands of ranges.
    let is_in = |node: NodeId| {
        let ranges_begun = nodes.partition_point(|(first, _)| *first <= node.0);
        ranges_begun > 0 && node.0 <= nodes[ranges_begun - 1].1
    };
    is_in(a) != is_in(b)
}

/// Carries datagrams between nodes.
#[derive(Debug)]
pub(super) struct Network {
    /// The latency, before faults, of links that do not set their own.
    pub(super) latency: Duration,
    /// Measured latencies of single hops, which replace `latency` unless empty. Each list comes
    /// from one message in a network of real processes, and is sorted.
    pub(super) hop_times: Arc<[Vec<Duration>]>,
    /// The index in `hop_times` of the list that datagrams currently sample from.
    hop_list: usize,
    /// Latencies between regions, which take precedence over `latency` and `hop_times`.
    pub(super) regions: Option<Regions>,
    /// For each node, the arrival time of the last datagram with a measured hop time, in
    /// nanoseconds.
    last_arrivals: BTreeMap<NodeId, u64>,
    /// The properties of individual links, keyed as in a topology file's `Particulars::links`.
    links: BTreeMap<(u32, u32), LinkTraits>,
    /// The queues of links with a bandwidth limit, keyed by sender and receiver.
    queues: BTreeMap<(NodeId, NodeId), LinkQueue>,
    /// For each partition, the nodes that it cuts off from all others, as sorted ranges.
    partitions: Vec<NodeRanges>,
    /// The fault rules, applied in order, as in a node's own fault injection.
    pub(super) rules: Vec<FaultRule>,
    /// The permanently broken links, as sender and receiver.
    pub(super) broken: BTreeSet<(NodeId, NodeId)>,
    /// The datagrams that a script drops. Datagrams are numbered from 1 in the order of sending.
    pub(super) scripted_drops: BTreeSet<u64>,
    rng: Xoshiro256PlusPlus,
    pub(super) traffic: Traffic,
    /// The longest delay of any datagram so far.
    pub(super) longest_delay: Duration,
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
            scripted_drops: BTreeSet::new(),
            rng,
            traffic: Traffic::default(),
            longest_delay: Duration::ZERO,
        }
    }

    /// Cuts these nodes off from all others. The ranges must not overlap.
    pub(super) fn partition(&mut self, nodes: &NodeRanges) {
        let mut sorted = nodes.clone();
        sorted.sort_unstable();
        self.partitions.push(sorted);
    }

    /// Removes all partitions and fault rules.
    pub(super) fn heal(&mut self) {
        self.partitions = Vec::new();
        self.rules = Vec::new();
    }

    /// Whether a partition or a broken link stops all datagrams in this direction.
    pub(super) fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.broken.contains(&(from, to))
            || self.partitions.iter().any(|nodes| separates(nodes, from, to))
    }

    /// Switches to the hop times of a random real message.
    ///
    /// The lists are not pooled, because slow hops are correlated: a machine that stalls delays
    /// many hops of one message. Pooling would spread those slow hops over many messages.
    pub(super) fn draw_hop_times(&mut self) {
        if self.hop_times.len() > 1 {
            self.hop_list = self.rng.random_range(0..self.hop_times.len());
        }
    }

    /// The latency of a datagram to a node, if neither its link nor a region sets one.
    ///
    /// The shortest measured time is the cost of the hop itself. Anything beyond that is time that
    /// the receiver waited for a CPU. Once the receiver runs, it reads everything that arrived
    /// meanwhile, so those datagrams share one arrival time. If each drew its own time, the first
    /// copy would arrive after the minimum of several samples, and messages would spread faster
    /// than was measured.
    fn hop_time(&mut self, now: u64, to: NodeId) -> Duration {
        let times = self.hop_times.get(self.hop_list).map_or(&[][..], Vec::as_slice);
        let Some(shortest) = times.first() else { return self.latency };
        let last = self.last_arrivals.entry(to).or_default();
        // Draw a new time only if this datagram is too late to share the previous arrival.
        if *last <= now + nanos(*shortest) {
            *last = now + nanos(times[self.rng.random_range(0..times.len())]);
        }
        Duration::from_nanos(*last - now)
    }

    /// The latency that a link or a region sets between two nodes.
    fn own_latency(&self, link: Option<&LinkTraits>, from: NodeId, to: NodeId) -> Option<Duration> {
        link.and_then(|it| it.latency).or_else(|| self.regions.as_ref()?.latency(from.0, to.0))
    }

    /// The properties of a link in this direction.
    pub(super) fn link(&self, from: NodeId, to: NodeId) -> Option<&LinkTraits> {
        let shared = || self.links.get(&(to.0, from.0)).filter(|_| to < from);
        self.links.get(&(from.0, to.0)).or_else(shared)
    }

    /// A path's latency, and the most that jitter adds. Of measured times, it takes the median.
    pub(super) fn latency_and_jitter(&self, from: NodeId, to: NodeId) -> (Duration, Duration) {
        let link = self.link(from, to);
        let measured = self.hop_times.first().and_then(|it| it.get(it.len() / 2).copied());
        let rules =
            self.rules.iter().filter(|it| it.concerns_sender(from) && it.concerns_receiver(to));
        let latency = self.own_latency(link, from, to).or(measured).unwrap_or(self.latency);
        let jitter = link.map_or(Duration::ZERO, |it| it.jitter);
        rules.fold((latency, jitter), |sum, it| (sum.0 + it.effect.delay, sum.1 + it.effect.jitter))
    }

    /// Counts a datagram as traffic, and decides how many copies of it arrive, after what delay,
    /// and whether it is corrupted. Returns the cause instead if it is dropped.
    pub(super) fn carry(
        &mut self,
        now: u64,
        from: NodeId,
        to: NodeId,
        bytes: &[u8],
    ) -> Result<Decision, Cause> {
        self.traffic.datagrams += 1;
        self.traffic.bytes += bytes.len() as u64;
        if self.is_cut(from, to) {
            return Err(Cause::CutOff);
        }

        let applies = |rule: &&FaultRule| rule.concerns_sender(from) && rule.concerns_receiver(to);
        let properties = self.link(from, to);
        let own_latency = self.own_latency(properties, from, to);
        let link_effect = properties.map(|&LinkTraits { jitter, loss, bandwidth, .. }| Effect {
            bandwidth,
            jitter,
            loss,
            ..Effect::default()
        });
        let effects = self.rules.iter().filter(applies).map(|rule| rule.effect).chain(link_effect);
        let decision = decide(effects, bytes, &mut self.rng).ok_or(Cause::Lost)?;

        let latency = own_latency.unwrap_or_else(|| self.hop_time(now, to));
        let mut delay = decision.delay + latency;
        if let Some(bandwidth) = decision.bandwidth {
            let queue = self.queues.entry((from, to)).or_default();
            delay += queue.add(Monotonic(now), bytes.len(), bandwidth).ok_or(Cause::Queue)?;
        }

        self.longest_delay = self.longest_delay.max(delay);
        Ok(Decision { delay, ..decision })
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn addresses_round_trip() {
        for node in [1, 2, 58_000, 58_001, 116_001, 10_000_000].map(NodeId) {
            assert_eq!(node_at(loopback_addr(node).into()), Some(node));
        }
        assert_eq!(loopback_addr(NodeId(1)).to_string(), "127.0.0.1:7001");
        assert_eq!(loopback_addr(NodeId(58_001)).to_string(), "127.0.0.2:7001");
        let host = Addresses::Hosts.of(NodeId(258));
        assert_eq!(host.to_string(), "100.64.1.2:7001");
        assert_eq!(node_at(host.into()), Some(NodeId(258)));
        for unassigned in ["127.0.0.1:7000", "127.0.0.1:65500", "10.0.0.1:7001", "[::1]:7001"] {
            assert_eq!(node_at(unassigned.parse().unwrap()), None, "{unassigned}");
        }
    }

    #[test]
    fn link_properties_apply_both_ways() {
        let slow = LinkTraits { latency: Some(Duration::from_millis(20)), ..Default::default() };
        let lost = LinkTraits { loss: 1.0, ..LinkTraits::default() };
        let links = [((1, 2), slow), ((2, 3), lost)];
        let rng = Xoshiro256PlusPlus::seed_from_u64(1);
        let mut network = Network::new(Duration::from_millis(1), &links, rng);
        let mut delay = |from, to| {
            let decision = network.carry(0, NodeId(from), NodeId(to), b"x");
            decision.ok().map(|decision| decision.delay.as_millis())
        };
        assert_eq!([delay(1, 2), delay(2, 1), delay(1, 3)], [Some(20), Some(20), Some(1)]);
        assert_eq!([delay(2, 3), delay(3, 2)], [None, None]);
    }

    #[test]
    fn loss_rules_are_directional() {
        // `from` and `to` are inclusive ranges of nodes.
        let cut = |from, to| {
            let effect = Effect { loss: 1.0, ..Effect::default() };
            FaultRule { from: vec![from], to: vec![to], effect }
        };
        let mut network = Network::new(Duration::ZERO, &[], Xoshiro256PlusPlus::seed_from_u64(1));
        // Nodes 1 and 2 are cut off from nodes 3 and 4 in both directions.
        network.rules = vec![cut((1, 2), (3, 4)), cut((3, 4), (1, 2))];
        let mut passes = |from, to| network.carry(0, NodeId(from), NodeId(to), b"x").is_ok();
        assert!(passes(1, 2) && passes(4, 3) && passes(5, 1));
        assert!(!passes(1, 3) && !passes(4, 2));

        // Only the direction from node 1 to node 2 is cut.
        network.rules = vec![cut((1, 1), (2, 2))];
        let mut passes = |from, to| network.carry(0, NodeId(from), NodeId(to), b"x").is_ok();
        assert!(!passes(1, 2) && passes(2, 1));

        // Lost datagrams count as traffic too.
        assert_eq!(network.traffic, Traffic { datagrams: 7, bytes: 7 });
    }

    #[test]
    fn partition_blocks_until_healed() {
        let mut network = Network::new(Duration::ZERO, &[], Xoshiro256PlusPlus::seed_from_u64(1));
        let passes = |network: &mut Network, from, to| {
            network.carry(0, NodeId(from), NodeId(to), b"x").is_ok()
        };
        // Nodes 2, 3 and 7 to 9 are on one side, and all others on the other.
        network.partition(&vec![(7, 9), (2, 3)]);
        assert!(passes(&mut network, 3, 8) && passes(&mut network, 1, 5));
        assert!(!passes(&mut network, 3, 4) && !passes(&mut network, 10, 9));

        // A second partition adds to the first.
        network.partition(&vec![(8, 9)]);
        assert!(!passes(&mut network, 3, 8) && passes(&mut network, 8, 9));

        network.heal();
        assert!(passes(&mut network, 3, 4));
    }

    #[test]
    fn measured_hop_times_preserve_order() {
        let rng = rand::SeedableRng::seed_from_u64(1);
        let mut network = Network::new(Duration::ZERO, &[], rng);
        network.hop_times = [(1..=100).map(Duration::from_micros).collect()].into();
        // The arrival time of a datagram that node 1 sends to node `to` at the time `micros`.
        let mut arrival = |micros: u32, to| {
            let now = u64::from(micros) * 1_000;
            now + nanos(network.carry(now, NodeId(1), NodeId(to), &[]).unwrap().delay)
        };
        // Datagrams to one node arrive in order, but those to different nodes need not.
        assert!((0..1_000).map(|micros| arrival(micros, 2)).is_sorted());
        assert!(!(1_000..2_000).map(|micros| arrival(micros, micros)).is_sorted());
    }
}

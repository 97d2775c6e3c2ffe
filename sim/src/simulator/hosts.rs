//! Nodes on separate hosts: an MTU, loss per packet, and rate-limited links with finite queues.
//!
//! A datagram is split into IPv4 packets. Each passes the sender's uplink, may be lost, takes the
//! latency of the path, and passes the receiver's downlink. The datagram arrives with its last
//! packet, unless one was dropped.
//!
//! Times of type `u64` are virtual nanoseconds since the start of the simulation.
//!
//! The model has no competing traffic and no socket buffers, so sending never blocks. A capture
//! shows datagrams unfragmented, and does not mark those that a downlink drops.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_protocol::{Decision, NodeId};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::event_queue::EventQueue;
use super::invariants::HOST_DATAGRAM_BYTES_MAX;
use super::{Event, Options, Simulation, nanos};
use crate::analysis::misses::Cause;

mod intact;
mod shaper;
mod variation;

use intact::{DatagramKey, IntactDatagrams};
use shaper::Queue;
pub use shaper::Shaper;
use variation::Variation;

const IP_HEADER_BYTES: usize = 20;
const UDP_HEADER_BYTES: usize = 8;
/// The smallest MTU of IPv4 (RFC 791).
const MTU_MIN: usize = 68;

/// The hosts of a simulation, one per node, and the paths between them; see
/// [`Simulation::on_hosts`].
///
/// The latency, link properties and faults of [`Options`] and [`Action`](super::Action) still
/// apply, to whole datagrams.
///
/// ```
/// use std::time::Duration;
///
/// use gossip_sim::simulator::{Host, Hosts, Options, Shaper, Simulation};
/// use gossip_sim::topology::{self, Kind};
///
/// let mut hosts = Hosts::default();
/// hosts.packet_loss = 0.05;
/// hosts.exceptions.insert(2, Host::behind(Shaper::new(256_000, 15_000)));
///
/// let (graph, _) = topology::build(Kind::Line, 2, 1)?;
/// let mut simulation = Simulation::on_hosts(Options::new(&graph, 1), hosts);
/// (1..=2).for_each(|node| simulation.start(node));
/// let id = simulation.send_bytes(1, &[0xff; 1_000], 1)?;
/// simulation.run_for(Duration::from_secs(10))?;
/// assert!(simulation.latency(id, 2) > Some(Duration::from_millis(30)));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Hosts {
    /// The largest IP packet on any path, in bytes; at least 68. Default: 1,500.
    pub mtu: usize,
    /// Whether paths drop all IP fragments, as many firewalls do. Default: `false`.
    pub drop_fragments: bool,
    /// The probability of losing a packet, from 0 to 1. Default: 0.
    pub packet_loss: f64,
    /// The host of every node that is not in `exceptions`. Default: no limits.
    pub host: Host,
    /// The hosts that differ, by node number.
    pub exceptions: BTreeMap<u32, Host>,
}

impl Default for Hosts {
    fn default() -> Self {
        Self {
            mtu: 1_500,
            drop_fragments: false,
            packet_loss: 0.0,
            host: Host::default(),
            exceptions: BTreeMap::new(),
        }
    }
}

impl Hosts {
    /// Returns the host of a node.
    #[must_use]
    pub fn host_of(&self, node: u32) -> Host {
        *self.exceptions.get(&node).unwrap_or(&self.host)
    }
}

/// How one host is connected. The traffic with all its peers shares these links.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Host {
    /// Limits what the host sends.
    pub uplink: Option<Shaper>,
    /// Limits what the host receives.
    pub downlink: Option<Shaper>,
    /// Adds to the one-way latency of every path to or from the host.
    pub delay: Duration,
    /// Delays each packet that the host sends by a random time up to this, but keeps their order.
    pub jitter: Duration,
    /// Like `jitter`, but the delay drifts smoothly, to a new level every half second.
    pub wander: Duration,
}

impl Host {
    /// Returns a host with the same limit in both directions.
    #[must_use]
    pub fn behind(shaper: Shaper) -> Self {
        Self { uplink: Some(shaper), downlink: Some(shaper), ..Self::default() }
    }
}

/// The traffic of one host since the simulation began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HostTraffic {
    /// What the host sent, including packets that were lost on the path.
    pub uplink: LinkTraffic,
    /// What the host received, including fragments of datagrams that stayed incomplete.
    pub downlink: LinkTraffic,
}

/// The traffic in one direction. Sizes include IP and UDP headers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LinkTraffic {
    /// Packets that the queue accepted.
    pub packets: u64,
    /// Their total size.
    pub bytes: u64,
    /// Packets dropped because the queue was full.
    pub dropped_packets: u64,
    /// Their total size.
    pub dropped_bytes: u64,
    /// The peak size of the queue in bytes.
    pub queue_peak_bytes: u64,
}

/// An IP packet on its way to a downlink.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Packet {
    /// The datagram that the packet is part of; `None` if another of its packets was lost.
    datagram: Option<DatagramKey>,
    bytes: u32,
    /// Whether this is the datagram's last fragment, with which the datagram arrives.
    is_last: bool,
}

/// The state of all uplinks, paths and downlinks.
#[derive(Debug)]
pub(super) struct Paths {
    hosts: Hosts,
    /// Each host and its queues, indexed by node number. Grows when a node first sends or receives.
    host_states: Vec<HostState>,
    /// The contents of the datagrams in transit. Packets carry only a key to them.
    intact: IntactDatagrams,
    /// The longest time so far that a datagram spent in an uplink queue and in the `Host::delay` of
    /// its sender and receiver, in nanoseconds.
    longest_transit: u64,
    /// The longest downlink queueing so far, in nanoseconds.
    longest_downlink_wait: u64,
    seed: u64,
    rng: Xoshiro256PlusPlus,
}

/// One host, with its queues.
#[derive(Debug, Default)]
struct HostState {
    host: Host,
    uplink: Queue,
    variation: Variation,
    downlink: Queue,
}

impl Simulation {
    /// Like [`Simulation::waiting`], but puts each node on a host of its own.
    ///
    /// Nodes have addresses in 100.64.0.0/10 instead of on loopback, so they keep their datagrams
    /// within 1,200 bytes. [`Checks::All`](super::Checks::All) checks that.
    ///
    /// # Panics
    ///
    /// As [`Simulation::set_hosts`].
    #[must_use]
    pub fn on_hosts(options: Options, hosts: Hosts) -> Self {
        let paths = Paths::new(options.seed);
        let mut simulation = Self::with_paths(options, Some(Box::new(paths)));
        simulation.set_hosts(|all| *all = hosts);
        simulation
    }

    /// Changes the hosts. Packets that are already queued keep their time of departure.
    ///
    /// # Panics
    ///
    /// If the simulation is not [on hosts](Simulation::on_hosts), the MTU is below 68, or the loss
    /// is not between 0 and 1.
    pub fn set_hosts(&mut self, change: impl FnOnce(&mut Hosts)) {
        let Paths { hosts, host_states, .. } =
            &mut **self.paths.as_mut().expect("the simulation is on hosts");
        change(hosts);
        (0..).zip(host_states).for_each(|(node, state)| state.host = hosts.host_of(node));
        assert!(hosts.mtu >= MTU_MIN, "the MTU must be at least {MTU_MIN}");
        assert!((0.0..=1.0).contains(&hosts.packet_loss), "the loss must be from 0 to 1");
    }

    /// The traffic of a node's host; all zero unless the simulation is
    /// [on hosts](Simulation::on_hosts).
    #[must_use]
    pub fn host_traffic(&self, node: u32) -> HostTraffic {
        let state = self.paths.as_ref().and_then(|paths| paths.host_states.get(node as usize));
        state.map_or_else(HostTraffic::default, |state| HostTraffic {
            uplink: state.uplink.traffic,
            downlink: state.downlink.traffic,
        })
    }

    /// Handles a packet that reaches the downlink of the member at index `to`.
    pub(super) fn on_packet(&mut self, to: u32, packet: &Packet) {
        let Some(paths) = &mut self.paths else { return };
        let Some((arrival, from, bytes)) = paths.receive(self.at, NodeId(to + 1), packet) else {
            return;
        };
        match arrival {
            Some(at) => {
                self.queue.schedule(at, Some(to), Event::Datagram { from: from.0 - 1, bytes });
            }
            None => self.on_drop(from, NodeId(to + 1), &bytes, Cause::Queue),
        }
    }
}

impl Paths {
    fn new(seed: u64) -> Self {
        Self {
            hosts: Hosts::default(),
            host_states: Vec::new(),
            intact: IntactDatagrams::default(),
            longest_transit: 0,
            longest_downlink_wait: 0,
            seed,
            // Invert the seed, so that this stream differs from the simulation's own.
            rng: Xoshiro256PlusPlus::seed_from_u64(!seed),
        }
    }

    /// The most latency that a node's host adds without queueing.
    pub(super) fn delay(&self, node: NodeId) -> Duration {
        let host = self.hosts.host_of(node.0);
        host.delay + host.jitter + host.wander
    }

    /// The probability of losing a datagram of full size, other than in a queue.
    pub(super) fn loss(&self) -> f64 {
        let packets = packet_sizes(HOST_DATAGRAM_BYTES_MAX, self.hosts.mtu).len();
        if packets > 1 && self.hosts.drop_fragments {
            // Short datagrams still arrive, so the path is not cut.
            return 1.0 - f64::EPSILON;
        }
        1.0 - (1.0 - self.hosts.packet_loss).powi(packets as i32)
    }

    /// The largest delay that hosts have added to a path so far, in nanoseconds.
    pub(super) fn longest_delay(&self) -> u64 {
        self.longest_transit + self.longest_downlink_wait
    }

    /// The state of a node's host, which is created on first use.
    fn host_state(&mut self, node: NodeId) -> &mut HostState {
        // This range is empty if the node already has a state.
        let missing = self.host_states.len() as u32..=node.0;
        self.host_states.extend(
            missing
                .map(|node| HostState { host: self.hosts.host_of(node), ..HostState::default() }),
        );
        &mut self.host_states[node.0 as usize]
    }

    /// Sends a datagram, and schedules its packets at the receiver's downlink. Returns why the
    /// datagram fails, or `None` if all its packets reach the downlink.
    ///
    /// `decision` is an error if the network loses the datagram. A lost datagram still occupies the
    /// uplink.
    pub(super) fn send(
        &mut self,
        now: u64,
        from: NodeId,
        to: NodeId,
        bytes: &[u8],
        decision: &Result<Decision, Cause>,
        events: &mut EventQueue,
    ) -> Option<Cause> {
        let sender = self.host_state(from).host;
        let receiver = self.host_state(to).host;
        let sizes = packet_sizes(bytes.len(), self.hosts.mtu);
        let count = sizes.len();
        let is_filtered = count > 1 && self.hosts.drop_fragments;

        let HostState { uplink, variation, .. } = &mut self.host_states[from.0 as usize];
        let dropped_before = uplink.traffic.dropped_packets;
        // Returns the departure time and size of a packet that is neither dropped nor lost.
        let survives = |size| {
            let departure = uplink.add(now, size, sender.uplink)?;
            let departure = variation.delay(departure, &sender, self.seed, &mut self.rng);
            let is_lost = is_filtered || self.rng.random_bool(self.hosts.packet_loss);
            (!is_lost).then_some((departure, size))
        };
        let survivors: Vec<_> = sizes.filter_map(survives).collect();
        let overflow = (uplink.traffic.dropped_packets > dropped_before).then_some(Cause::Queue);

        let decision = match decision {
            Ok(decision) => decision,
            Err(cause) => return overflow.or(Some(*cause)),
        };

        let delay = nanos(decision.delay + sender.delay + receiver.delay);
        let uplink_wait = survivors.last().map_or(0, |(departure, _)| departure - now);
        self.longest_transit =
            self.longest_transit.max(uplink_wait + delay - nanos(decision.delay));

        let is_intact = survivors.len() == count;
        for _ in 0..decision.copies {
            let bytes = decision.changed.as_deref().unwrap_or(bytes);
            let datagram = is_intact.then(|| self.intact.insert(from, bytes.to_vec()));
            for (number, (departure, size)) in (1..).zip(&survivors) {
                let packet = Packet { datagram, bytes: *size as u32, is_last: number == count };
                events.schedule(departure + delay, Some(to.0 - 1), Event::Packet(packet));
            }
        }

        overflow.or((!is_intact).then_some(Cause::Lost))
    }

    /// Queues a packet at a downlink. If that completes or drops a datagram, returns its arrival
    /// time (`None` if dropped), its sender and its bytes.
    fn receive(
        &mut self,
        now: u64,
        to: NodeId,
        packet: &Packet,
    ) -> Option<(Option<u64>, NodeId, Vec<u8>)> {
        let HostState { host, downlink, .. } = self.host_state(to);
        let arrival = downlink.add(now, packet.bytes as usize, host.downlink);
        self.longest_downlink_wait =
            self.longest_downlink_wait.max(arrival.map_or(0, |at| at - now));
        if arrival.is_some() && !packet.is_last {
            return None;
        }
        let (from, bytes) = self.intact.remove(packet.datagram?)?;
        Some((arrival, from, bytes))
    }
}

/// The sizes of the IPv4 packets that carry a UDP payload of `bytes` (RFC 791).
fn packet_sizes(bytes: usize, mtu: usize) -> impl ExactSizeIterator<Item = usize> {
    let total = UDP_HEADER_BYTES + bytes;
    let payload_max = mtu - IP_HEADER_BYTES;
    // Fragment offsets count in units of 8 bytes, so all fragments but the last carry a multiple of
    // 8.
    let fragment_bytes = payload_max / 8 * 8;
    let full_fragments = total.saturating_sub(payload_max).div_ceil(fragment_bytes);
    (0..full_fragments + 1).map(move |index| {
        IP_HEADER_BYTES
            + if index < full_fragments {
                fragment_bytes
            } else {
                total - full_fragments * fragment_bytes
            }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends datagrams of `bytes` to node 1 at time 0, one from each sender, over a path of 1 ms.
    /// Returns the times of arrival in microseconds.
    fn arrivals(hosts: Hosts, senders: &[u32], bytes: usize) -> (Vec<u64>, Paths) {
        let (mut paths, mut events) = (Paths { hosts, ..Paths::new(1) }, EventQueue::default());
        let delay = Duration::from_millis(1);
        let decision = Ok(Decision { copies: 1, delay, changed: None, bandwidth: None });
        for from in senders {
            paths.send(0, NodeId(*from), NodeId(1), &vec![0; bytes], &decision, &mut events);
        }
        let mut arrivals = Vec::new();
        while let Some((at, _, Event::Packet(packet))) = events.next(u64::MAX) {
            arrivals.extend(
                paths.receive(at, NodeId(1), &packet).and_then(|(at, ..)| Some(at? / 1_000)),
            );
        }
        assert!(paths.intact.is_empty());
        (arrivals, paths)
    }

    #[test]
    fn fragments_datagrams_above_mtu() {
        let sizes = |bytes, mtu| packet_sizes(bytes, mtu).collect::<Vec<_>>();
        // Each packet has an IP header of 20 bytes, and the first also has the UDP header of 8.
        assert_eq!(sizes(0, 1_500), [28]);
        assert_eq!(sizes(1_472, 1_500), [1_500]);
        assert_eq!(sizes(1_473, 1_500), [1_500, 21]);
        assert_eq!(sizes(1_252, 1_280), [1_280]);
        // The first fragment has room for 1,260 bytes, which is rounded down to a multiple of 8.
        assert_eq!(sizes(2_508, 1_280), [1_276, 1_280]);
        assert_eq!(sizes(60_000, 1_500).len(), 41);
    }

    #[test]
    fn lost_fragment_loses_datagram() {
        let lossy = Hosts { packet_loss: 0.05, ..Hosts::default() };
        // The survival rate is 0.95 with one packet, and 0.95⁴¹ = 0.12 with 41 fragments.
        assert!((920..980).contains(&arrivals(lossy.clone(), &[2; 1_000], 1_200).0.len()));
        assert!((80..160).contains(&arrivals(lossy, &[2; 1_000], 60_000).0.len()));
    }

    #[test]
    fn path_can_drop_fragments() {
        let hosts = Hosts { mtu: 1_280, drop_fragments: true, ..Hosts::default() };
        // With 28 bytes of headers, 1,252 bytes just fit into one packet.
        assert_eq!(arrivals(hosts.clone(), &[2], 1_252).0, [1_000]);
        assert!(arrivals(hosts, &[2], 1_253).0.is_empty());
    }

    #[test]
    fn senders_share_only_the_downlink() {
        // A packet of 1,000 bytes takes 1 ms.
        let host = Host::behind(Shaper::new(8_000_000, 2_000));
        let bytes = 1_000 - IP_HEADER_BYTES - UDP_HEADER_BYTES;
        let (times, paths) = arrivals(Hosts { host, ..Hosts::default() }, &[2, 3, 4], bytes);
        // Uplink, path and downlink take 1 ms each. The downlink's queue holds only two packets.
        assert_eq!(times, [3_000, 4_000]);
        let received = paths.host_states[1].downlink.traffic;
        assert_eq!((received.bytes, received.dropped_packets), (2_000, 1));
        assert_eq!(paths.host_states[4].uplink.traffic.bytes, 1_000);
    }

    #[test]
    fn queue_overflow_loses_datagram() {
        // First the receiver's downlink is the narrow link, then the sender's uplink.
        for node in [1, 2] {
            let exceptions = [(node, Host::behind(Shaper::new(1_000_000, 15_000)))].into();
            let hosts = Hosts { exceptions, ..Hosts::default() };
            assert_eq!(arrivals(hosts.clone(), &[2], 14_000).0.len(), 1);
            assert!(arrivals(hosts, &[2], 16_000).0.is_empty());
        }
    }

    #[test]
    fn host_delays_add_to_latency() {
        let host = Host { delay: Duration::from_millis(10), ..Host::default() };
        // 10 ms at each of the two hosts, and 1 ms on the path.
        assert_eq!(arrivals(Hosts { host, ..Hosts::default() }, &[2], 1).0, [21_000]);
    }
}

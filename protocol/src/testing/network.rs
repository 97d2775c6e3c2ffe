//! A small in-memory network for unit tests. Datagrams take 1 ms unless the test drops them.
//!
//! A [`TestNetwork`] runs on simulated time, and names nodes by plain numbers from 1. A test drops
//! datagrams by setting `filter`, and pauses a node by taking it out of `nodes` and putting it back
//! later.
//!
//! Callbacks and logs give the sender first, but `feed`, `sealed` and `inject` take the receiver
//! first.
//!
//! To *seal* frames is to wrap them in an authenticated datagram of a session. The initial nodes
//! share a *launch id*, which gives neighbours a session without a handshake.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use narrow_path::NarrowPath;

use crate::broadcast::store::Arrival;
use crate::config::{Config, Encryption, Key, Security};
use crate::datagram::frame::{Frame, Rumor};
use crate::datagram::outbox::Outputs;
use crate::datagram::transfer::TransferFrame;
use crate::datagram::{codec, discovery};
use crate::effects::Effects;
use crate::ids::link::LinkId;
use crate::ids::set::IdRange;
use crate::ids::{MessageId, NodeId, PeerAddr};
use crate::inspect;
use crate::node::Node;
use crate::report::Event;
use crate::report::delivery::Item;
use crate::subscription::StartAt;
use crate::testing::session_peer::{self, SessionPeer};
use crate::testing::start;
use crate::time::{Monotonic, Now, Wall};

pub(crate) mod narrow_path;

pub(crate) const KEY: Key = Key([7; 32]);
/// The modes in which tests of sessions run.
pub(crate) const MODES: [Encryption; 2] = [Encryption::Off, Encryption::Required];
/// Tells `Node::restore` that a saved message was not marked as read.
pub(crate) const UNREAD: bool = false;
const LATENCY: Duration = Duration::from_millis(1);

/// A node's initial address.
pub(crate) fn addr(node: u32) -> PeerAddr {
    let port = 7000 + u16::try_from(node).unwrap();
    PeerAddr { node: NodeId(node), addr: ([127, 0, 0, 1], port).into() }
}

/// The launch id shared by the initial nodes.
const LAUNCH: [u8; 16] = [5; 16];

/// Encodes frames.
pub(crate) fn encoded(frames: &[Frame<'_>]) -> Vec<u8> {
    let mut bytes = Vec::new();
    frames.iter().for_each(|frame| codec::encode_into(frame, &mut bytes));
    bytes
}

/// Decides whether a datagram is delivered, given its sender, receiver and frames.
type Filter = Box<dyn FnMut(u32, u32, &[Frame<'_>]) -> bool>;

/// Decides whether a datagram is dropped, given the lengths of all in its flush and its index.
pub(crate) type DropsByLength = fn(&[usize], usize) -> bool;

/// The test network: nodes 1, 2, … and the datagrams in flight between them.
pub(crate) struct TestNetwork {
    /// Node `n` is at index `n - 1`, and is `None` while it is killed or paused.
    pub(crate) nodes: Vec<Option<Node>>,
    /// Killed nodes, kept so that tests can still seal datagrams with their sessions.
    killed: BTreeMap<u32, Node>,
    /// The senders that `feed` uses for numbers beyond `nodes`. They have only a session layer.
    session_peers: BTreeMap<u32, SessionPeer>,
    pub(crate) now: Monotonic,
    /// The arrival time, sender, receiver and bytes of each datagram, earliest first.
    in_flight: VecDeque<(Monotonic, u32, u32, Vec<u8>)>,
    /// The one-way delay of each datagram.
    pub(crate) latency: Duration,
    /// The packet filter. It is called with the sender, the receiver and the frames of each
    /// datagram, and returns false to drop the datagram.
    pub(crate) filter: Filter,
    pub(crate) drops_by_length: Option<DropsByLength>,
    /// Paths with limited bandwidth, by sender and receiver.
    pub(crate) narrow_paths: BTreeMap<(u32, u32), NarrowPath>,
    /// All events so far, each with the node that emitted it.
    pub(crate) events: Vec<(u32, Event)>,
    /// The sender, receiver and length of each datagram sent, including dropped ones.
    pub(crate) sent: Vec<(u32, u32, usize)>,
    /// Each node's current address, indexed like `nodes`. Change an entry to move a node.
    pub(crate) addresses: Vec<SocketAddr>,
    /// The sender, receiver and bytes of each datagram sent. Set it to `Some` to start recording.
    pub(crate) recorded: Option<Vec<(u32, u32, Vec<u8>)>>,
    encryption: Encryption,
}

impl TestNetwork {
    /// Creates `nodes` nodes with these links and the default configuration.
    pub(crate) fn with_links(nodes: u32, links: &[(u32, u32)]) -> Self {
        Self::with(nodes, links, |_| {})
    }

    /// Creates `nodes` nodes with these links, and applies `change` to each node's configuration.
    pub(crate) fn with(nodes: u32, links: &[(u32, u32)], change: impl Fn(&mut Config)) -> Self {
        let now = Monotonic(1_000_000_000);
        let node = |number: u32| {
            let mut config = Config::new(NodeId(number), start(1), KEY, u64::from(number));
            config.launch = Some(LAUNCH);
            config.neighbours = links
                .iter()
                .filter(|(a, b)| *a == number || *b == number)
                .map(|&(a, b)| addr(if a == number { b } else { a }))
                .collect();
            change(&mut config);
            Some(Node::new(&config, on_both_clocks(now)))
        };
        Self {
            nodes: (1..=nodes).map(node).collect(),
            killed: BTreeMap::new(),
            session_peers: BTreeMap::new(),
            now,
            in_flight: VecDeque::new(),
            latency: LATENCY,
            filter: Box::new(|_, _, _| true),
            drops_by_length: None,
            narrow_paths: BTreeMap::new(),
            events: Vec::new(),
            sent: Vec::new(),
            addresses: (1..=nodes).map(|node| addr(node).addr).collect(),
            recorded: None,
            encryption: Encryption::Off,
        }
    }

    /// Creates a ring of `nodes` nodes.
    pub(crate) fn ring(nodes: u32) -> Self {
        let links: Vec<(u32, u32)> = (1..=nodes).map(|n| (n, n % nodes + 1)).collect();
        Self::with_links(nodes, &links)
    }

    /// Sets the encryption mode of all nodes, also for restarts. Call it before any node runs.
    pub(crate) fn secured(mut self, encryption: Encryption) -> Self {
        self.encryption = encryption;
        (1..=self.nodes.len() as u32).for_each(|node| self.secure(node));
        self
    }

    /// Applies the network's encryption mode to a node, with entropy derived from its number.
    fn secure(&mut self, node: u32) {
        if self.encryption != Encryption::Off {
            let security = Security { encryption: self.encryption, ..Security::default() };
            self.node(node).secure(&security, [node as u8; 32]).unwrap();
        }
    }

    pub(crate) fn node(&mut self, number: u32) -> &mut Node {
        self.nodes[number as usize - 1].as_mut().unwrap()
    }

    pub(crate) fn now(&self) -> Now {
        on_both_clocks(self.now)
    }

    /// Sends a message from a node, ignoring flow control. Each link carries it once.
    pub(crate) fn send(&mut self, node: u32, text: &str) -> MessageId {
        let now = self.now();
        self.node(node).send_anyway(now, text.as_bytes(), 1).unwrap()
    }

    /// Sends a message on a topic from a node.
    pub(crate) fn send_on(&mut self, node: u32, topic: &str, text: &str) -> MessageId {
        let (now, topic) = (self.now(), topic.parse().unwrap());
        self.node(node).send_anyway_on(now, &topic, text.as_bytes(), 1).unwrap()
    }

    /// Returns the first batch of a new subscription to all topics.
    pub(crate) fn read(&mut self, node: u32, start: StartAt) -> Vec<Item> {
        let (now, node) = (self.now(), self.node(node));
        node.read(now, &mut node.subscribe(None, start)).items
    }

    /// Stops a node without notifying its peers.
    pub(crate) fn kill(&mut self, node: u32) {
        let stopped = self.nodes[node as usize - 1].take().unwrap();
        self.killed.insert(node, stopped);
    }

    /// Starts or restarts a node with the default configuration. It has no sessions yet.
    pub(crate) fn start(&mut self, node: u32, incarnation: u64, neighbours: &[u32]) {
        let mut config = Config::new(NodeId(node), start(incarnation), KEY, u64::from(node) + 1000);
        config.neighbours = neighbours.iter().map(|n| addr(*n)).collect();
        self.nodes[node as usize - 1] = Some(Node::new(&config, self.now()));
        self.secure(node);
    }

    /// Delivers frames to `to`, sealed as if by `from`, which may have been killed. Creates a
    /// session if the two have none.
    pub(crate) fn feed(&mut self, to: u32, from: u32, frames: &[Frame<'_>]) {
        let bytes = self.sealed(to, from, frames);
        let now = self.now();
        self.node(to).receive(now, addr(from).addr, &bytes);
    }

    /// Returns the datagram that `feed` would deliver, without delivering it.
    pub(crate) fn sealed(&mut self, to: u32, from: u32, frames: &[Frame<'_>]) -> Vec<u8> {
        if from as usize > self.nodes.len() {
            return self.session_peer(to, from).seal(NodeId(to), &encoded(frames)).unwrap();
        }
        if self.effects(from).sessions.with(NodeId(to)).is_none() {
            let now = self.now;
            for (node, peer) in [(to, from), (from, to)] {
                let Effects { sessions, config, .. } = self.effects(node);
                sessions.add_launch_session(config, &LAUNCH, addr(peer), 1, now);
            }
        }
        let Effects { sessions, config, .. } = self.effects(from);
        session_peer::seal_in_session(sessions, config, NodeId(to), &encoded(frames)).unwrap()
    }

    /// A minimal peer with this number that has a session with node `to`.
    fn session_peer(&mut self, to: u32, number: u32) -> &mut SessionPeer {
        let now = self.now;
        if !self.session_peers.contains_key(&number) {
            let Effects { sessions, config, .. } = self.effects(to);
            sessions.add_launch_session(config, &LAUNCH, addr(number), 1, now);
        }
        self.session_peers.entry(number).or_insert_with(|| {
            let mut config = Config::new(NodeId(number), start(1), KEY, 1);
            config.launch = Some(LAUNCH);
            config.neighbours = vec![addr(to)];
            SessionPeer::new(&config, addr(number).addr, now)
        })
    }

    /// Delivers raw bytes to node `to` from the initial address of node `from`.
    pub(crate) fn inject(&mut self, to: u32, from: u32, bytes: &[u8]) {
        let now = self.now();
        self.node(to).receive(now, addr(from).addr, bytes);
    }

    /// The sessions and configuration of a node, which may have been killed.
    fn effects(&mut self, node: u32) -> &mut Effects {
        let running = self.nodes[node as usize - 1].as_mut();
        &mut running.or(self.killed.get_mut(&node)).unwrap().fx
    }

    /// Advances the simulated clock by `time`, delivering datagrams and running timers.
    pub(crate) fn run(&mut self, time: Duration) {
        let end = self.now + time;
        loop {
            self.flush_all();
            let arrival = self.in_flight.front().map(|(arrives_at, ..)| *arrives_at);
            let tick = self.nodes.iter().flatten().filter_map(Node::deadline).min();
            let Some(next) = arrival.into_iter().chain(tick).min().filter(|next| *next <= end)
            else {
                break;
            };
            // A timer may be overdue, for example after a pause, but an arrival may not.
            assert!(next >= self.now || tick == Some(next), "time went backwards");
            self.now = self.now.max(next);
            let now = self.now();
            while let Some((arrives_at, from, to, bytes)) = self.in_flight.pop_front() {
                if arrives_at > self.now {
                    self.in_flight.push_front((arrives_at, from, to, bytes));
                    break;
                }
                if let Some(node) = &mut self.nodes[to as usize - 1] {
                    node.receive(now, self.addresses[from as usize - 1], &bytes);
                }
            }
            for node in self.nodes.iter_mut().flatten() {
                if node.deadline().is_some_and(|deadline| deadline <= now.monotonic) {
                    node.tick(now);
                }
            }
        }
        self.now = end;
    }

    /// Flushes every node, and queues its datagrams for delivery.
    pub(crate) fn flush_all(&mut self) {
        let mut out = Outputs::default();
        for number in 1..=u32::try_from(self.nodes.len()).unwrap() {
            let Some(node) = &mut self.nodes[number as usize - 1] else { continue };
            node.flush(&mut out);
            self.events.extend(out.events.drain(..).map(|event| (number, event)));
            let lengths: Vec<usize> = out.datagrams().map(|(_, bytes)| bytes.len()).collect();
            for (position, (to_addr, bytes)) in out.datagrams().enumerate() {
                let receiver = self.addresses.iter().position(|addr| *addr == to_addr);
                let to = receiver.map_or(number_of(to_addr), |index| index as u32 + 1);
                self.sent.push((number, to, bytes.len()));
                if let Some(recorded) = &mut self.recorded {
                    recorded.push((number, to, bytes.to_vec()));
                }
                // A discovery datagram has no frames to show to the filter.
                let is_discovery = discovery::matches(bytes);
                let frames = if is_discovery {
                    Default::default()
                } else {
                    inspect::parse(bytes).unwrap().1
                };
                let frames: Vec<_> =
                    frames.into_iter().map(|it| aged_copy_as_rumor(number, it)).collect();
                // Datagrams to an address that is no longer in use are dropped too.
                if !(self.filter)(number, to, &frames) || receiver.is_none() {
                    continue;
                }
                if self.drops_by_length.is_some_and(|drops| drops(&lengths, position)) {
                    continue;
                }
                let path = self.narrow_paths.get_mut(&(number, to));
                let leaves_path_at =
                    path.map_or(Some(self.now), |path| path.carry(self.now, bytes.len()));
                if let Some(arrives_at) = leaves_path_at.map(|time| time + self.latency) {
                    let index = self.in_flight.partition_point(|(other, ..)| *other <= arrives_at);
                    self.in_flight.insert(index, (arrives_at, number, to, bytes.to_vec()));
                }
            }
            out.clear();
        }
    }

    /// Stores messages at a node, as if node 9 had sent them over a link that no longer exists.
    pub(crate) fn preload(&mut self, node: u32, ids: IdRange) {
        let (sent_at, payload) = (Wall(1), &b"banana"[..]);
        for sequence in ids.first..=ids.first + ids.more {
            let id = MessageId { origin: ids.origin, sequence };
            let rumor = Rumor {
                id,
                sent_at,
                relays: 1,
                repaired: true,
                hops: 1,
                path: &[9],
                payload,
                annotation: &[],
            };
            let (received_at, arrived, newest_link) = (Wall(1), Monotonic(1), LinkId::NONE);
            let arrival = Arrival { rumor, received_at, arrived, newest_link };
            self.node(node).broadcast.store.insert(&arrival, Default::default());
        }
    }

    /// Makes a node know an id whose message it does not have.
    pub(crate) fn refuse(&mut self, node: u32, id: MessageId) {
        let (now, stamp) = (self.now, 1);
        self.node(node).broadcast.store.ledger.refuse(now, id, stamp);
    }

    /// How many messages a node holds.
    pub(crate) fn stored_count(&mut self, node: u32) -> u64 {
        self.node(node).status().messages
    }

    /// The sum over all nodes of one counter.
    pub(crate) fn count(&self, counter: impl Fn(&crate::Counters) -> u64) -> u64 {
        self.nodes.iter().flatten().map(|node| counter(&node.fx.counters)).sum()
    }

    /// A node's live neighbours.
    pub(crate) fn neighbours(&mut self, node: u32) -> Vec<u32> {
        let peers = self.node(node).peers();
        let alive = peers.iter().filter(|peer| peer.state == crate::PeerState::Alive);
        alive.map(|peer| peer.node.0).collect()
    }

    /// The number of recorded events that match.
    pub(crate) fn count_events(&self, what: impl Fn(u32, &Event) -> bool) -> usize {
        self.events.iter().filter(|(node, event)| what(*node, event)).count()
    }
}

/// Turns a copy that is annotated with an age into a rumor. A message gets that annotation as it
/// grows older, and then travels in an extension frame, which a filter for rumors would miss.
fn aged_copy_as_rumor(sender: u32, frame: Frame<'_>) -> Frame<'_> {
    let Frame::Extension { kind, body } = frame else { return frame };
    match TransferFrame::decode(NodeId(sender), kind, body) {
        Some(TransferFrame::Annotated(rumor)) if !rumor.age().is_zero() => Frame::Rumor(rumor),
        _ => frame,
    }
}

/// Returns a `Now` whose wall clock equals its monotonic clock.
fn on_both_clocks(now: Monotonic) -> Now {
    Now { monotonic: now, wall: Wall(now.0) }
}

/// The number of the node whose initial address has this port.
pub(crate) fn number_of(addr: SocketAddr) -> u32 {
    u32::from(addr.port()) - 7000
}

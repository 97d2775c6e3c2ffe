//! The bodies of the fuzz targets: plain functions of some bytes that must never panic.
//!
//! They are in this crate because they inspect the codec and a node's internal state. `fuzz/` feeds
//! them libFuzzer's input, and `tests/wire/fuzz.rs` a bounded number of seeded inputs.
//!
//! The input decides every step, through `Input`. In a `match` on an input byte, the width of
//! each range is the weight of that choice. To *seal* a datagram is to append its authentication
//! tag.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::broadcast::downloads::reassembly_bytes_max;
use crate::config::{Config, Key, MEDIUM_BYTES_MAX, SlowPeers, UDP_PAYLOAD_BYTES_MAX};
use crate::datagram::codec;
use crate::datagram::discovery::Discovery;
use crate::datagram::extension::Extension;
use crate::datagram::faults::Faults;
use crate::datagram::frame::Frame;
use crate::datagram::header::{self, Header, KeyId, Nonces, SessionId};
use crate::datagram::members::TableFrame;
use crate::datagram::outbox::Outputs;
use crate::datagram::sessions::exchange::Step;
use crate::datagram::transfer::TransferFrame;
use crate::ids::{Incarnation, MessageId, NodeId, Origin, PeerAddr, Start};
use crate::inspect;
use crate::node::Node;
use crate::report::survey::MemberState;
use crate::report::{Event, MessageQuery, Which};
use crate::testing::erratic;
use crate::testing::input::{Input, ME, NODES, addr, put_frames};
use crate::testing::session_peer::SessionPeer;
use crate::testing::transfer_peers::TransferPeers;
use crate::time::{Monotonic, Now, Wall};

mod history_pages;
mod key_exchange;
mod parts;
mod trains;

pub use history_pages::history_pages;
pub use key_exchange::key_exchange;
pub use parts::parts;
pub use trains::trains;

const KEY: Key = Key([7; 32]);
/// The strategies to choose from. `flood` is the default, so it is listed three times.
const STRATEGIES: [&str; 9] =
    ["flood", "flood", "flood", "tree", "mesh", "push", "mongering", "push-pull", erratic::NAME];

/// Checks that a datagram is either rejected or survives an encoding round trip. `data` is tried as
/// a whole datagram, as the body of a correctly sealed one, and as an extension frame.
pub fn datagram(data: &[u8]) {
    let _ = inspect::parse(data);
    let (sealed, mut encoded) = (sealed(data), Vec::new());
    if let Some(discovery) = Discovery::parse(&sealed) {
        assert_eq!(Discovery::open(&discovery.seal(&KEY), [&KEY]), Ok(discovery));
    }
    if let [kind, body @ ..] = data {
        // All kinds in use are below 32.
        check_extension(NodeId(ME), u32::from(kind % 32), body);
    }
    let Some((parsed_header, frames)) = inspect::parse(&sealed) else { return };
    header::write(&parsed_header, &mut encoded);
    for frame in &frames {
        if let Frame::Extension { kind, body } = frame {
            check_extension(parsed_header.sender(), *kind, body);
        }
        codec::encode_into(frame, &mut encoded);
    }
    header::seal(&mut encoded, 0, &KEY.0);
    assert!(encoded.len() <= sealed.len(), "re-encoding never grows");
    let reread = inspect::parse(&encoded).expect("an encoded datagram parses");
    assert_eq!(reread, (parsed_header, frames));
}

/// Checks that an extension is either skipped or survives an encoding round trip.
fn check_extension(sender: NodeId, kind: u32, body: &[u8]) {
    if let Some(decoded) = Extension::decode(kind, body) {
        let (kind, encoded) = decoded.encode();
        assert_eq!(Extension::decode(kind, &encoded), Some(decoded));
    }
    if let Some(decoded) = TableFrame::decode(kind, body) {
        let (kind, encoded) = decoded.encode();
        assert_eq!(TableFrame::decode(kind, &encoded), Some(decoded));
    }
    if let Some(decoded) = TransferFrame::decode(sender, kind, body) {
        let mut encoded = Vec::new();
        assert_eq!(decoded.encode_into(&mut encoded), kind);
        assert!(encoded.len() <= body.len(), "re-encoding never grows");
        assert_eq!(TransferFrame::decode(sender, kind, &encoded), Some(decoded));
    }
}

/// Adds the magic, the version and a valid tag to `body`.
fn sealed(body: &[u8]) -> Vec<u8> {
    let mut bytes = header::MAGIC.to_vec();
    bytes.push(header::VERSION);
    bytes.extend_from_slice(body);
    header::seal(&mut bytes, 0, &KEY.0);
    bytes
}

/// Returns whether a datagram is well-formed, ignoring its tag and session. The dissector in
/// `scripts/gossip.lua` has no key to check tags with, and must agree with this.
#[must_use]
pub fn is_well_formed(bytes: &[u8]) -> bool {
    inspect::parse(bytes).is_some()
        || Discovery::parse(bytes).is_some()
        || inspect::piece(bytes).is_some()
}

/// Returns, for each extension frame of a well-formed datagram, whether a node decodes or skips it.
#[must_use]
pub fn extensions_decoded(bytes: &[u8]) -> Vec<bool> {
    let Some((header, frames)) = inspect::parse(bytes) else { return Vec::new() };
    let is_decoded = |frame: &Frame<'_>| match frame {
        Frame::Extension { kind, body } => Some(
            Extension::decode(*kind, body).is_some()
                || TableFrame::decode(*kind, body).is_some()
                || Step::of(std::slice::from_ref(frame)).is_some()
                || TransferFrame::decode(header.sender(), *kind, body).is_some(),
        ),
        _ => None,
    };
    frames.iter().filter_map(is_decoded).collect()
}

/// Builds a handshake, a discovery datagram or a datagram of a few frames from `data`. The result
/// is usually well-formed.
#[must_use]
pub fn some_datagram(data: &[u8]) -> Vec<u8> {
    let input = &mut Input(data);
    // One datagram in ten is a discovery datagram.
    if input.below(10) == 9 {
        return input.discovery(&[]).seal(&KEY);
    }
    let (node, incarnation) = input.sender();
    let (sender, receiver) = (Origin { node: NodeId(node), incarnation }, input.peer().node);
    let counter = input.skewed_u64();
    let nonces = Nonces { initiator: input.nonce(), responder: input.nonce() };
    let header = match input.below(8) {
        0 => {
            let (known, elsewhere) = (counter, input.flag().then(|| input.peer().addr));
            Header::Hello { sender, receiver, known, elsewhere, initiator: nonces.initiator }
        }
        1 => Header::Welcome { sender, receiver, nonces },
        2 | 3 => Header::Opening { sender, nonces, counter },
        4 if input.below(4) == 0 => {
            let (session, key) = (SessionId([1; 4]), KeyId([input.byte(); 2]));
            Header::Encrypted { sender: sender.node, session, key, counter }
        }
        _ => {
            let session = SessionId(std::array::from_fn(|_| input.byte()));
            Header::Session { sender: sender.node, session, counter }
        }
    };
    let mut bytes = Vec::new();
    header::write(&header, &mut bytes);
    // Only hellos and welcomes name a receiver, and they carry no frames.
    if header.receiver().is_none() {
        put_frames(input, node, &mut bytes);
    }
    header::seal(&mut bytes, 0, &KEY.0);
    bytes
}

/// Drives a node with valid and invalid datagrams, commands and clock changes chosen by `data`. The
/// node must not panic, exceed its limits, send unbounded output, deliver a message twice or with a
/// payload that no peer announced, or keep its deadline in the past. Returns the number of steps.
pub fn node(data: &[u8]) -> u64 {
    run(data).0
}

/// Runs the [`node`] target. Returns the number of steps, and the harness in its final state.
fn run(data: &[u8]) -> (u64, Harness) {
    let mut input = Input(data);
    let mut harness = Harness::new(&mut input);
    let mut steps = 0;
    while !input.0.is_empty() {
        harness.step(&mut input);
        harness.check();
        steps += 1;
    }
    (steps, harness)
}

/// A node with small limits, and a record of its behaviour.
struct Harness {
    node: Node,
    /// The fault rules that apply to the node's outgoing datagrams.
    faults: Faults,
    now: Now,
    started_at: Monotonic,
    out: Outputs,
    /// The messages that the node has accepted or delivered.
    delivered: BTreeSet<MessageId>,
    /// The simulated peers, by number and incarnation.
    peers: BTreeMap<(u32, Incarnation), SessionPeer>,
    /// Recent datagrams, kept for replay.
    recorded: Vec<Vec<u8>>,
    /// The nonces of the node's latest seed polls: the discovery requests that it sent to its
    /// seeds.
    polls: Vec<[u8; 16]>,
    /// The node's unfinished surveys by id, each with the time by which it must end.
    surveys: BTreeMap<u64, Monotonic>,
    /// The peers' side of the transfers of large messages.
    transfers: TransferPeers,
    /// The number of bytes that the node received since the last check.
    received_bytes: usize,
}

impl Harness {
    fn new(input: &mut Input<'_>) -> Self {
        let mut config = Config::new(NodeId(ME), crate::testing::start(1), KEY, input.number());
        let peers_in = |nodes: std::ops::Range<u8>| {
            nodes.map(|n| PeerAddr { node: NodeId(n.into()), addr: addr(n) }).collect()
        };
        // One node in four starts without neighbours.
        config.neighbours = peers_in(if input.below(4) == 3 { 0..0 } else { 2..5 });
        config.sample = peers_in(5..9);
        let limits = config.limits_mut();
        // Pairs of the longest payload and the retention limit, in bytes.
        // The last pair admits messages that are too long for a peer without chunks.
        let sizes =
            [(2_000, 32 << 10), (12_000, 32 << 10), (12_000, 256 << 10), (70_000, 1_120_000)];
        (limits.text_bytes_max, limits.retained_bytes_max) = sizes[usize::from(input.below(4))];
        limits.messages_max = 40;
        limits.id_ranges_max = 60;
        limits.path_nodes_max = 8;
        limits.paths_max = 3;
        limits.neighbours_max = 6;
        limits.sample_max = 6;
        limits.wanted_per_peer_max = 8;
        limits.repair_reply_bytes_max = 4 << 10;
        limits.repair_replies_max = 30;
        limits.contacts_max = 5;
        limits.delayed_datagrams_max = 50;
        limits.aggregations_max = 3;
        erratic::register();
        let strategy = STRATEGIES[usize::from(input.byte()) % STRATEGIES.len()];
        Arc::make_mut(&mut config.spreading).strategy = strategy.parse().expect("a strategy");
        let now = Now { monotonic: Monotonic(input.skewed_u64()), wall: Wall(input.skewed_u64()) };
        let mut node = if input.flag() {
            Node::with_cluster(&config, &input.cluster_options(), now)
        } else {
            Node::new(&config, now)
        };
        node.tell_messages(true);
        node.keep_member_table(input.flag());
        let (out, delivered) = <(Outputs, BTreeSet<MessageId>)>::default();
        let faults = Faults::new(&config);
        let (peers, recorded) = <(BTreeMap<_, _>, Vec<_>)>::default();
        let (polls, surveys) = <(Vec<_>, BTreeMap<_, _>)>::default();
        let transfers = TransferPeers::default();
        Self {
            node,
            faults,
            now,
            started_at: now.monotonic,
            out,
            delivered,
            peers,
            recorded,
            polls,
            surveys,
            transfers,
            received_bytes: 0,
        }
    }

    /// Performs one action.
    fn step(&mut self, input: &mut Input<'_>) {
        match input.byte() {
            0..40 => self.wait(input),
            40..115 => self.send_frames(input, put_frames),
            115..125 => {
                let now_ms = self.now.monotonic.since(self.started_at).as_millis() as u64;
                self.send_frames(input, |input, _, to| input.put_table_frame(now_ms, to));
            }
            125..140 => self.transfer_frame(input),
            140..160 => self.answer(input),
            160..180 => {
                let surveys: Vec<u64> = self.surveys.keys().copied().collect();
                self.send_frames(input, |input, sender, to| {
                    input.put_extension(NodeId(sender), &surveys, to)
                });
            }
            180..190 => {
                let bytes = input.discovery(&self.polls).seal(&KEY);
                self.receive(addr(input.below(NODES)), &bytes);
            }
            190..200 => self.replay(input),
            // Arbitrary bytes with a valid tag.
            200..220 => {
                let length = usize::from(input.byte());
                let bytes = sealed(input.bytes(length));
                self.receive(addr(input.below(NODES)), &bytes);
                // Also send arbitrary bytes inside an existing session.
                if let Some(bytes) = self.seal_in_session(input.sender(), input.bytes(length)) {
                    self.receive(addr(input.below(NODES)), &bytes);
                }
            }
            // Arbitrary bytes without a valid tag.
            220..230 => {
                let length = usize::from(input.byte());
                self.receive(addr(input.below(NODES)), input.bytes(length));
            }
            _ => self.command(input),
        }
    }

    fn receive(&mut self, from: SocketAddr, bytes: &[u8]) {
        self.received_bytes += bytes.len();
        self.transfers.on_input(bytes);
        // Exercise both entry points. The length chooses between them, so that the choice consumes
        // no fuzzer input.
        if bytes.len().is_multiple_of(2) {
            self.node.receive(self.now, from, bytes);
        } else {
            self.node.receive_alone(self.now, from, bytes, &mut self.out, &mut |_| ());
        }
    }

    /// Advances time, usually runs the node's timers, and checks that no deadline stays in the
    /// past. The wall clock may jump to any value.
    fn wait(&mut self, input: &mut Input<'_>) {
        let time = match input.byte() {
            255 => Duration::from_nanos(input.number()),
            220..=254 => Duration::from_secs(input.byte().into()),
            byte => Duration::from_millis(byte.into()),
        };
        let jumps_to_deadline = !input.flag();
        if jumps_to_deadline && let Some(deadline) = self.node.deadline() {
            self.now.monotonic = self.now.monotonic.max(deadline);
        } else {
            self.now.monotonic = self.now.monotonic + time;
        }
        self.now.wall = Wall(self.now.wall.0.wrapping_add(input.skewed_u64()));
        let is_due = self.node.deadline().is_some_and(|at| at <= self.now.monotonic);
        // If no timer is due, tick only half of the time.
        if input.flag() && !is_due {
            return;
        }
        // After a few ticks, the node must have nothing more to do at this instant.
        for _ in 0..8 {
            self.node.tick(self.now);
            self.node.flush(&mut self.out);
        }
        // Skip the checks near the clock's maximum, where deadlines saturate and so stay expired.
        let in_an_hour = self.now.monotonic + Duration::from_secs(3_600);
        if in_an_hour < Monotonic(u64::MAX) {
            let deadline = self.node.deadline();
            assert!(
                deadline.is_none_or(|at| at > self.now.monotonic),
                "the deadline stays in the past"
            );
            self.take_surveys();
            assert!(
                self.surveys.values().all(|end| *end > self.now.monotonic),
                "a survey overruns"
            );
        }
    }

    /// Records the discovery datagrams that the node sent: its polls of seeds, and its replies to
    /// polls. Later steps can answer the polls, or replay either kind to the node.
    fn note_discovery(&mut self) {
        let sent = self.out.datagrams().filter_map(|(_, bytes)| Discovery::parse(bytes));
        for discovery in sent.collect::<Vec<_>>() {
            if let Discovery::Discover(discover) = &discovery {
                self.polls.insert(0, discover.nonce);
                self.polls.truncate(4);
            }
            self.record(discovery.seal(&KEY));
        }
    }

    /// Removes the finished surveys from the node, and checks their results.
    fn take_surveys(&mut self) {
        while let Some((id, survey)) = self.node.next_survey() {
            assert!(self.surveys.remove(&id.0).is_some(), "a survey ended twice");
            assert!(survey.members.is_sorted_by(|a, b| a.node < b.node));
            assert!(survey.members.iter().any(|member| member.node == NodeId(ME)));
            for member in &survey.members {
                assert_eq!(member.answer.is_some(), member.state == MemberState::Alive);
            }
        }
    }

    /// Sends frames from a random peer, in its session with the node. `put` is given the peer's
    /// number, and appends the encoded frames to the buffer.
    fn send_frames(
        &mut self,
        input: &mut Input<'_>,
        put: impl FnOnce(&mut Input<'_>, u32, &mut Vec<u8>),
    ) {
        let sender = input.sender();
        let mut frames = Vec::new();
        put(input, sender.0, &mut frames);
        // Perform a handshake if the sender has no session, and occasionally even if it has one.
        // Sealing a trial frame shows whether there is a session; `[9]` is an encoded `Unlink`.
        if input.byte() < 8 || self.seal_in_session(sender, &[9]).is_none() {
            self.handshake(sender);
        }
        let Some(bytes) = self.seal_in_session(sender, &frames) else { return };
        // Occasionally use the address of node 13, which belongs to no peer.
        let from = if input.byte() < 250 { u8::try_from(sender.0).unwrap_or(0) } else { 13 };
        self.receive(addr(from), &bytes);
        self.record(bytes);
    }

    /// A peer offers a large message, or sends any transfer frame.
    fn transfer_frame(&mut self, input: &mut Input<'_>) {
        let (peer, id) = (NodeId(input.sender().0), self.transfers.message(input));
        let mut frame = Vec::new();
        if input.flag() {
            input.put_any_transfer(peer, id, &mut frame);
        } else {
            input.put_offer(peer, id, &mut frame);
        }
        self.send_from(peer, &frame);
    }

    /// Peers answer some of the frames that the node sent.
    fn answer(&mut self, input: &mut Input<'_>) {
        for _ in 0..=input.below(16) {
            let Some((peer, datagrams)) = self.transfers.answer(input) else { return };
            datagrams.iter().for_each(|frames| self.send_from(peer, frames));
            self.check();
        }
    }

    /// Sends frames from a peer's latest incarnation, which the node does not drop as stale.
    fn send_from(&mut self, peer: NodeId, frames: &[u8]) {
        let latest = self.peers.range((peer.0, 0)..=(peer.0, Incarnation::MAX)).next_back();
        let sender = latest.map_or((peer.0, 1), |(sender, _)| *sender);
        let from = addr(u8::try_from(peer.0).unwrap_or(0));
        // The second attempt has a new session, in case the node has ended the earlier one.
        for _ in 0..2 {
            if let Some(bytes) = self.seal_in_session(sender, frames) {
                self.receive(from, &bytes);
                if self.node.last_datagram_was_in_session() {
                    return;
                }
            }
            self.handshake(sender);
        }
    }

    /// Keeps a datagram for replay, and drops the oldest if there are more than 16.
    fn record(&mut self, bytes: Vec<u8>) {
        self.recorded.push(bytes);
        if self.recorded.len() > 16 {
            self.recorded.remove(0);
        }
    }

    /// Replays a recorded datagram from any address.
    fn replay(&mut self, input: &mut Input<'_>) {
        let index = usize::from(input.below(16));
        if let Some(bytes) = self.recorded.get(index).cloned() {
            self.receive(addr(input.below(NODES)), &bytes);
        }
    }

    /// Seals frames in the sender's session with the node. Returns `None` if there is no session.
    fn seal_in_session(&mut self, sender: (u32, Incarnation), frames: &[u8]) -> Option<Vec<u8>> {
        self.peers.get_mut(&sender)?.seal(NodeId(ME), frames)
    }

    /// Performs a handshake from one of the peers.
    fn handshake(&mut self, sender: (u32, Incarnation)) {
        let (node, incarnation) = sender;
        let now = self.now.monotonic;
        let from = addr(u8::try_from(node).unwrap_or(0));
        let peer = self.peers.entry(sender).or_insert_with(|| {
            let nonce = (u128::from(node) << 64 | u128::from(incarnation)).to_le_bytes();
            let start = Start { incarnation, nonce };
            SessionPeer::new(&Config::new(NodeId(node), start, KEY, 1), from, now)
        });
        let hello = peer.hello(now, PeerAddr { node: NodeId(ME), addr: addr(1) });
        self.receive(from, &hello);
        self.record(hello);
        self.flush();
    }

    /// Flushes the node, delivers its datagrams to the peers, and feeds it their replies.
    fn flush(&mut self) {
        let before = self.out.datagrams().count();
        self.node.flush(&mut self.out);
        let sent: Vec<(SocketAddr, Vec<u8>)> =
            self.out.datagrams().skip(before).map(|(to, bytes)| (to, bytes.to_vec())).collect();
        let mut answers = Vec::new();
        for (to, bytes) in sent {
            for peer in self.peers.values_mut().filter(|peer| peer.addr == to) {
                let replies = peer.receive(self.now.monotonic, addr(1), &bytes);
                answers.extend(replies.into_iter().map(|bytes| (to, bytes)));
            }
        }
        for (from, bytes) in answers {
            self.receive(from, &bytes);
        }
    }

    /// Calls one of the node's public methods with arbitrary arguments.
    fn command(&mut self, input: &mut Input<'_>) {
        let peers = |input: &mut Input<'_>| input.several(3, Input::peer);
        match input.byte() {
            0..60 => {
                let text = "x".repeat(input.skewed_u64().min(3_000) as usize);
                let _ = self.node.send_anyway(self.now, text.as_bytes(), input.below(18));
            }
            // A long message, which is sometimes too long for a peer without chunks.
            60..95 => {
                let length = match input.byte() {
                    240.. => MEDIUM_BYTES_MAX + 1 + 50 * usize::from(input.byte()),
                    byte => 1_000 + 47 * usize::from(byte),
                };
                let _ = self.node.send_anyway(self.now, &vec![input.byte(); length], 1);
            }
            95..100 => {
                let slow_peers = if input.flag() { SlowPeers::Skip } else { SlowPeers::Wait };
                self.node
                    .set_options(crate::NodeOptions { slow_peers, ..self.node.options().clone() });
                let _ = self.node.send(self.now, b"x", 1);
            }
            100..140 => {
                let which = [Which::All, Which::Read, Which::Unread][usize::from(input.below(3))];
                let last = input.flag().then(|| input.skewed_u64());
                let after = input.flag().then(|| input.skewed_u64());
                let _ = self.node.messages(&MessageQuery { which, last, after });
            }
            140..160 => {
                let _ = self.node.message(input.message());
            }
            160..170 => {
                let _ = self.node.replace_tags(input.tags());
            }
            170..180 => {
                let _ = self.node.forget_member(self.now, input.peer().node);
            }
            180..200 => {
                let rules = input.several(2, Input::rule);
                self.faults.set(&rules);
            }
            200..205 => self.node.link(self.now, &peers(input)),
            205..210 => self.node.rewire(self.now, &peers(input)),
            210..215 => self.node.tell_messages(input.flag()),
            215..225 => {
                self.node.set_value(input.probability() * 1e200);
                let _ = self.node.aggregate(self.now, input.task());
            }
            225..235 => {
                let seeds = input.several(5, |input| input.peer().addr);
                self.node.set_seeds(self.now, &seeds, input.flag());
            }
            235..250 => {
                let timeout = input.duration();
                if let Ok(id) = self.node.survey(self.now, input.query(), timeout) {
                    // The node raises `timeout` to at least 100 ms, and ends the survey after ten
                    // times that. Allow eleven, because it may notice only at its next check.
                    let longest = timeout.max(Duration::from_millis(100)).saturating_mul(11);
                    self.surveys.insert(id.0, self.now.monotonic + longest);
                }
            }
            255 => self.node.leave(self.now),
            _ => {
                let _ = self.node.has_left(self.now);
            }
        }
    }

    /// Checks the invariants.
    fn check(&mut self) {
        // The first flush feeds the node its peers' replies. The second collects its response.
        self.flush();
        self.node.flush(&mut self.out);
        self.take_surveys();
        self.note_discovery();
        for (to, datagram) in self.out.datagrams() {
            self.transfers.on_output(&self.node, to, datagram);
        }
        let (mut datagrams, mut bytes) = (0, 0);
        for (_, datagram) in self.out.datagrams() {
            assert!(datagram.len() <= UDP_PAYLOAD_BYTES_MAX, "a datagram that cannot be sent");
            datagrams += 1;
            bytes += datagram.len();
        }
        // The bound allows for some frames to every neighbour, the repair budget, deferred
        // datagrams, and a small multiple of the input.
        assert!(datagrams < 1_000, "{datagrams} datagrams at once");
        assert!(
            bytes < (256 << 10) + 64 * self.received_bytes,
            "{bytes} bytes for {} received",
            self.received_bytes
        );
        self.received_bytes = 0;
        // Apply faults only after checking the bound, because a delay rule releases the output of
        // many flushes at once.
        let counts = self.faults.treat(self.now.monotonic, &mut self.out);
        self.node.count_faults(counts);
        for event in self.out.events.drain(..) {
            if let Event::Delivered { id, payload, .. } = &event {
                self.transfers.on_delivered(*id, payload);
            }
            if let Event::Delivered { id, .. } | Event::Accepted { id, .. } = event {
                assert!(self.delivered.insert(id), "{id} was delivered twice");
            }
        }
        self.out.clear();
        self.node.assert_bounded();
        self.node
            .audit_links()
            .and_then(|()| self.node.audit_in_flight())
            .expect("links and in-flight counts are consistent");
        self.node.take_buffers();
    }
}

impl Node {
    /// Asserts that all of the node's state is within its limits.
    fn assert_bounded(&self) {
        let (limits, status) = (&self.fx.config.limits, self.status());
        assert!(status.messages <= limits.messages_max as u64);
        // The newest message is kept however long it is, so allow for one more payload and 4 KiB of
        // overhead.
        let max_bytes = limits.retained_bytes_max + limits.text_bytes_max + (4 << 10);
        assert!(status.retained_bytes <= max_bytes as u64, "{} bytes", status.retained_bytes);
        assert!(status.sample.len() <= limits.sample_max, "the sample exceeds its limit");
        assert!(self.aggregation.len() <= limits.aggregations_max, "too many aggregations");
        assert!(self.broadcast.store.ledger.fits(limits.ledger_max()), "the ledger is too large");
        let linked = self.membership.peers.linked().count();
        let others = self.membership.peers.iter().count() - linked;
        assert!(linked <= limits.neighbours_max + EXPLICIT_LINKS_MAX, "{linked} neighbours");
        assert!(others <= limits.contacts_max + EXPLICIT_LINKS_MAX, "{others} other peers");
        // The audit does not allow for the extra links that `Node::link` and `Node::rewire` make.
        if linked <= limits.neighbours_max && others <= limits.contacts_max + limits.neighbours_max
        {
            self.audit().expect("the audit passes");
        }
        let reassembly = self.transport_status().reassembly_bytes;
        let reassembly_max = reassembly_bytes_max(limits);
        assert!(reassembly <= reassembly_max as u64, "{reassembly} bytes for reassembly");
        for peer in self.membership.peers.iter() {
            assert!(peer.neighbours.len() <= limits.neighbours_max, "a neighbour list is too long");
        }
        for peer in self.broadcast.recovery.repair.sources.values() {
            let offers = peer.offers.ranges();
            assert!(offers <= limits.id_ranges_max, "{offers} ranges on offer");
        }
        let recovery = &self.broadcast.recovery;
        let replies: usize = recovery.replies.queues.iter().map(|(_, ids, _)| ids.len()).sum();
        let wanted = recovery.repair.wanted.len();
        let wanted_max = limits.wanted_per_peer_max * limits.neighbours_max;
        assert!(wanted <= wanted_max, "{wanted} messages asked for");
        assert!(replies <= limits.repair_replies_max, "{replies} replies wait");
        assert_eq!(replies, recovery.replies.queued.len(), "each reply is queued once");
    }
}

/// Links made by `Node::link` and `Node::rewire` may exceed the limit by this many.
const EXPLICIT_LINKS_MAX: usize = 12;

#[cfg(test)]
mod tests {
    use rand::rngs::Xoshiro256PlusPlus;
    use rand::{Rng, SeedableRng};

    use super::*;

    /// Guards the fuzzer's coverage: some input must get a record into the member table. A named
    /// member other than the node itself can only have come from the input.
    #[test]
    fn input_reaches_member_table() {
        assert!((0..200).any(|seed| {
            let mut data = vec![0; 2_000];
            Xoshiro256PlusPlus::seed_from_u64(seed).fill_bytes(&mut data);
            run(&data).1.node.member_table().is_ok_and(|table| {
                table.members.iter().any(|it| it.node != NodeId(ME) && it.name.is_some())
            })
        }));
    }

    /// Guards the fuzzer's coverage: the `node` target would pass even if no input got past the
    /// first frame of a transfer.
    #[test]
    #[ignore = "slow"]
    fn input_reaches_every_transfer_stage() {
        let (mut totals, mut reassembled) = (BTreeMap::new(), 0);
        for seed in 0..60 {
            let mut data = vec![0; 10_000];
            Xoshiro256PlusPlus::seed_from_u64(seed).fill_bytes(&mut data);
            let (_, harness) = run(&data);
            for (name, _, count) in harness.node.transport_status().counters.list() {
                *totals.entry(name).or_insert(0) += count;
            }
            reassembled += harness.transfers.reassembled;
        }
        // Short inputs cannot reach the limits on pending transfers; `hostile_chunks` tests those.
        totals.remove("transfers_refused");
        assert!(reassembled >= 20 && totals.values().all(|n| *n > 0), "{reassembled}, {totals:?}");
    }
}

//! The bodies of the fuzz targets: plain functions of some bytes that must never panic.
//!
//! They live here because they look into the codec and into a node's bookkeeping. `fuzz/` hands
//! them what libFuzzer comes up with, `tests/fuzz.rs` bounded loops of seeded bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::broadcast::downloads::reassembly_bytes_max;
use crate::config::{Config, Key, SlowPeers, UDP_PAYLOAD_BYTES_MAX, WHOLE_BYTES_MAX};
use crate::datagram::codec;
use crate::datagram::discovery::Discovery;
use crate::datagram::extension::Extension;
use crate::datagram::faults::Faults;
use crate::datagram::frame::Frame;
use crate::datagram::header::{self, Header, KeyId, Nonces, SessionId};
use crate::datagram::outbox::Outputs;
use crate::datagram::sessions::exchange::Step;
use crate::datagram::transfer::TransferFrame;
use crate::ids::{Incarnation, MessageId, NodeId, Origin, PeerAddr, Start};
use crate::inspect;
use crate::node::Node;
use crate::report::survey::MemberState;
use crate::report::{Event, MessageQuery, Which};
use crate::testing::dice::{Dice, ME, NODES, addr, put_frames};
use crate::testing::erratic;
use crate::testing::other_end::OtherEnd;
use crate::testing::transfer_peers::TransferPeers;
use crate::time::{Monotonic, Now, Wall};

mod key_exchange;

pub use key_exchange::key_exchange;

const KEY: Key = Key([7; 32]);
/// The flood is the default, so it is drawn most often.
const STRATEGIES: [&str; 9] =
    ["flood", "flood", "flood", "tree", "mesh", "push", "mongering", "push-pull", erratic::NAME];

/// A datagram is refused or read; what is read is written and read again the same.
pub fn datagram(data: &[u8]) {
    let _ = inspect::parse(data);
    let (sealed, mut again) = (sealed(data), Vec::new());
    if let Some(discovery) = Discovery::parse(&sealed) {
        assert_eq!(Discovery::open(&discovery.seal(&KEY), [&KEY]), Ok(discovery));
    }
    if let [kind, body @ ..] = data {
        extension(NodeId(ME), u32::from(kind % 14), body);
    }
    let Some((read, frames)) = inspect::parse(&sealed) else { return };
    header::write(&read, &mut again);
    for frame in &frames {
        if let Frame::Extension { kind, body } = frame {
            extension(read.sender(), *kind, body);
        }
        codec::encode_into(frame, &mut again);
    }
    header::seal(&mut again, 0, &KEY.0);
    assert!(again.len() <= sealed.len(), "ours is the shortest encoding");
    let reread = inspect::parse(&again).expect("what we write can be read");
    assert_eq!(reread, (read, frames));
}

/// An extension is skipped or read; what is read is written and read again the same.
fn extension(sender: NodeId, kind: u32, body: &[u8]) {
    if let Some(read) = Extension::decode(kind, body) {
        let (kind, again) = read.encode();
        assert_eq!(Extension::decode(kind, &again), Some(read));
    }
    if let Some(read) = TransferFrame::decode(sender, kind, body) {
        let mut again = Vec::new();
        assert_eq!(read.encode_into(&mut again), kind);
        assert!(again.len() <= body.len(), "ours is the shortest encoding");
        assert_eq!(TransferFrame::decode(sender, kind, &again), Some(read));
    }
}

/// These bytes behind our magic and version, with a valid tag.
fn sealed(body: &[u8]) -> Vec<u8> {
    let mut bytes = header::MAGIC.to_vec();
    bytes.push(header::VERSION);
    bytes.extend_from_slice(body);
    header::seal(&mut bytes, 0, &KEY.0);
    bytes
}

/// Whether a node would take these bytes apart if they were of a session that it has, or a
/// handshake with it. The dissector in `scripts/gossip.lua` has no key to check tags with, and must
/// agree with this.
#[must_use]
pub fn is_sound(bytes: &[u8]) -> bool {
    inspect::parse(bytes).is_some() || Discovery::parse(bytes).is_some()
}

/// For each extension frame of a sound datagram, whether a node decodes it rather than skips it.
#[must_use]
pub fn extensions_decoded(bytes: &[u8]) -> Vec<bool> {
    let Some((header, frames)) = inspect::parse(bytes) else { return Vec::new() };
    let is_decoded = |frame: &Frame<'_>| match frame {
        Frame::Extension { kind, body } => Some(
            Extension::decode(*kind, body).is_some()
                || Step::of(std::slice::from_ref(frame)).is_some()
                || TransferFrame::decode(header.sender(), *kind, body).is_some(),
        ),
        _ => None,
    };
    frames.iter().filter_map(is_decoded).collect()
}

/// A datagram of a few frames of any kind, a handshake or a discovery datagram, as `data` decides;
/// sound more often than not.
#[must_use]
pub fn some_datagram(data: &[u8]) -> Vec<u8> {
    let dice = &mut Dice(data);
    if dice.below(10) == 9 {
        return dice.discovery(&[]).seal(&KEY);
    }
    let (node, incarnation) = dice.sender();
    let (sender, receiver) = (Origin { node: NodeId(node), incarnation }, dice.peer().node);
    let counter = dice.odd_number();
    let nonces = Nonces { initiator: dice.nonce(), responder: dice.nonce() };
    let header = match dice.below(8) {
        0 => {
            let (known, elsewhere) = (counter, dice.flag().then(|| dice.peer().addr));
            Header::Hello { sender, receiver, known, elsewhere, initiator: nonces.initiator }
        }
        1 => Header::Welcome { sender, receiver, nonces },
        2 | 3 => Header::Opening { sender, nonces, counter },
        4 if dice.below(4) == 0 => {
            let (session, key) = (SessionId([1; 4]), KeyId([dice.byte(); 2]));
            Header::Encrypted { sender: sender.node, session, key, counter }
        }
        _ => {
            let session = SessionId(std::array::from_fn(|_| dice.byte()));
            Header::Session { sender: sender.node, session, counter }
        }
    };
    let mut bytes = Vec::new();
    header::write(&header, &mut bytes);
    if header.receiver().is_none() {
        put_frames(dice, node, &mut bytes);
    }
    header::seal(&mut bytes, 0, &KEY.0);
    bytes
}

/// Lets `data` decide what a node meets with: datagrams sound and unsound, commands, and the
/// passing of time. It must not panic, grow beyond its limits, answer without measure, deliver
/// anything twice or with a payload that nobody announced, or ask to be woken without end. Returns
/// the number of steps.
pub fn node(data: &[u8]) -> u64 {
    run(data).0
}

fn run(data: &[u8]) -> (u64, Lab) {
    let mut dice = Dice(data);
    let mut lab = Lab::new(&mut dice);
    let mut met = 0;
    while !dice.0.is_empty() {
        lab.step(&mut dice);
        lab.check();
        met += 1;
    }
    (met, lab)
}

/// A node with narrow limits, and what was seen of it.
struct Lab {
    node: Node,
    faults: Faults,
    now: Now,
    out: Outputs,
    delivered: BTreeSet<MessageId>,
    /// The other ends, by number and incarnation.
    others: BTreeMap<(u32, Incarnation), OtherEnd>,
    /// The datagrams they sent last, to be sent again.
    recorded: Vec<Vec<u8>>,
    /// The nonces of the node's latest seed polls.
    polls: Vec<[u8; 16]>,
    /// Its unfinished surveys by id, each with the time by which it must end.
    surveys: BTreeMap<u64, Monotonic>,
    transfers: TransferPeers,
    /// Bytes that went in since the last look.
    fed: usize,
}

impl Lab {
    fn new(dice: &mut Dice<'_>) -> Self {
        let mut config = Config::new(NodeId(ME), crate::testing::start(1), KEY, dice.number());
        let known = |nodes: std::ops::Range<u8>| {
            nodes.map(|n| PeerAddr { node: NodeId(n.into()), addr: addr(n) }).collect()
        };
        config.neighbours = known(if dice.below(4) == 3 { 0..0 } else { 2..5 });
        config.sample = known(5..9);
        let limits = config.limits_mut();
        // The last pair admits messages that are too long for a peer without chunks.
        let sizes =
            [(2_000, 32 << 10), (12_000, 32 << 10), (12_000, 256 << 10), (70_000, 1_120_000)];
        (limits.text_bytes_max, limits.retained_bytes_max) = sizes[usize::from(dice.below(4))];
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
        let strategy = STRATEGIES[usize::from(dice.byte()) % STRATEGIES.len()];
        Arc::make_mut(&mut config.spreading).strategy = strategy.parse().expect("a strategy");
        let now = Now { monotonic: Monotonic(dice.odd_number()), wall: Wall(dice.odd_number()) };
        let mut node = if dice.flag() {
            Node::with_cluster(&config, &dice.cluster_options(), now)
        } else {
            Node::new(&config, now)
        };
        node.tell_messages(true);
        let (out, delivered) = <(Outputs, BTreeSet<MessageId>)>::default();
        let faults = Faults::new(&config);
        let (others, recorded) = <(BTreeMap<_, _>, Vec<_>)>::default();
        let (polls, surveys) = <(Vec<_>, BTreeMap<_, _>)>::default();
        let transfers = TransferPeers::default();
        Self {
            node,
            faults,
            now,
            out,
            delivered,
            others,
            recorded,
            polls,
            surveys,
            transfers,
            fed: 0,
        }
    }

    /// One thing happens.
    fn step(&mut self, dice: &mut Dice<'_>) {
        match dice.byte() {
            0..40 => self.wait(dice),
            40..125 => self.frames(dice, put_frames),
            125..140 => self.transfer_frame(dice),
            140..160 => self.answer(dice),
            160..180 => {
                let surveys: Vec<u64> = self.surveys.keys().copied().collect();
                self.frames(dice, |dice, sender, to| {
                    dice.put_extension(NodeId(sender), &surveys, to)
                });
            }
            180..190 => {
                let bytes = dice.discovery(&self.polls).seal(&KEY);
                self.receive(addr(dice.below(NODES)), &bytes);
            }
            190..200 => self.send_again(dice),
            200..220 => {
                let length = usize::from(dice.byte());
                let bytes = sealed(dice.bytes(length));
                self.receive(addr(dice.below(NODES)), &bytes);
                // And the same in a session that is there.
                if let Some(bytes) = self.in_session(dice.sender(), dice.bytes(length)) {
                    self.receive(addr(dice.below(NODES)), &bytes);
                }
            }
            220..230 => {
                let length = usize::from(dice.byte());
                self.receive(addr(dice.below(NODES)), dice.bytes(length));
            }
            _ => self.command(dice),
        }
    }

    fn receive(&mut self, from: SocketAddr, bytes: &[u8]) {
        self.fed += bytes.len();
        self.transfers.on_input(bytes);
        if bytes.len().is_multiple_of(2) {
            self.node.receive(self.now, from, bytes);
        } else {
            self.node.receive_alone(self.now, from, bytes, &mut self.out, &mut |_| ());
        }
    }

    /// Time passes; the wall clock may step to anywhere.
    fn wait(&mut self, dice: &mut Dice<'_>) {
        let time = match dice.byte() {
            255 => Duration::from_nanos(dice.number()),
            220..=254 => Duration::from_secs(dice.byte().into()),
            byte => Duration::from_millis(byte.into()),
        };
        if let (false, Some(deadline)) = (dice.flag(), self.node.deadline()) {
            self.now.monotonic = self.now.monotonic.max(deadline);
        } else {
            self.now.monotonic = self.now.monotonic + time;
        }
        self.now.wall = Wall(self.now.wall.0.wrapping_add(dice.odd_number()));
        let is_due = self.node.deadline().is_some_and(|at| at <= self.now.monotonic);
        if dice.flag() && !is_due {
            return;
        }
        // After a few ticks, as it was told, a node has nothing more to do at this instant.
        for _ in 0..8 {
            self.node.tick(self.now);
            self.node.flush(&mut self.out);
        }
        // At the end of the clock every deadline is over, and stays so.
        let end = self.now.monotonic + Duration::from_secs(3_600);
        if end < Monotonic(u64::MAX) {
            let deadline = self.node.deadline();
            assert!(deadline.is_none_or(|at| at > self.now.monotonic), "it wakes without end");
            self.take_surveys();
            assert!(
                self.surveys.values().all(|end| *end > self.now.monotonic),
                "a survey overruns"
            );
        }
    }

    /// Keeps the node's polls and identities, to answer them or to send them back to it.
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

    /// A datagram of frames that make some sense, in a session of its sender.
    fn frames(&mut self, dice: &mut Dice<'_>, put: impl FnOnce(&mut Dice<'_>, u32, &mut Vec<u8>)) {
        let sender = dice.sender();
        let mut frames = Vec::new();
        put(dice, sender.0, &mut frames);
        if dice.byte() < 8 || self.in_session(sender, &[9]).is_none() {
            self.shake_hands(sender);
        }
        let Some(bytes) = self.in_session(sender, &frames) else { return };
        let from = if dice.byte() < 250 { u8::try_from(sender.0).unwrap_or(0) } else { 13 };
        self.receive(addr(from), &bytes);
        self.record(bytes);
    }

    /// A peer offers a large message, or sends any transfer frame.
    fn transfer_frame(&mut self, dice: &mut Dice<'_>) {
        let (peer, id) = (NodeId(dice.sender().0), self.transfers.message(dice));
        let mut frame = Vec::new();
        if dice.flag() {
            dice.put_any_transfer(peer, id, &mut frame);
        } else {
            dice.put_offer(peer, id, &mut frame);
        }
        self.say(peer, &frame);
    }

    /// Peers answer some of the frames that the node sent.
    fn answer(&mut self, dice: &mut Dice<'_>) {
        for _ in 0..=dice.below(16) {
            let Some((peer, datagrams)) = self.transfers.answer(dice) else { return };
            datagrams.iter().for_each(|frames| self.say(peer, frames));
            self.check();
        }
    }

    /// Sends frames from a peer's latest incarnation, which the node does not drop as stale.
    fn say(&mut self, peer: NodeId, frames: &[u8]) {
        let latest = self.others.range((peer.0, 0)..=(peer.0, Incarnation::MAX)).next_back();
        let sender = latest.map_or((peer.0, 1), |(sender, _)| *sender);
        let from = addr(u8::try_from(peer.0).unwrap_or(0));
        // The second attempt has a new session, in case the node has ended the earlier one.
        for _ in 0..2 {
            if let Some(bytes) = self.in_session(sender, frames) {
                self.receive(from, &bytes);
                if self.node.last_datagram_was_in_session() {
                    return;
                }
            }
            self.shake_hands(sender);
        }
    }

    fn record(&mut self, bytes: Vec<u8>) {
        self.recorded.push(bytes);
        if self.recorded.len() > 16 {
            self.recorded.remove(0);
        }
    }

    /// Something that was sent before, from anywhere.
    fn send_again(&mut self, dice: &mut Dice<'_>) {
        let at = usize::from(dice.below(16));
        if let Some(bytes) = self.recorded.get(at).cloned() {
            self.receive(addr(dice.below(NODES)), &bytes);
        }
    }

    fn in_session(&mut self, sender: (u32, Incarnation), frames: &[u8]) -> Option<Vec<u8>> {
        self.others.get_mut(&sender)?.say(NodeId(ME), frames)
    }

    /// One of the others says hello, and is welcomed.
    fn shake_hands(&mut self, sender: (u32, Incarnation)) {
        let (node, incarnation) = sender;
        let now = self.now.monotonic;
        let place = addr(u8::try_from(node).unwrap_or(0));
        let other = self.others.entry(sender).or_insert_with(|| {
            let nonce = (u128::from(node) << 64 | u128::from(incarnation)).to_le_bytes();
            let start = Start { incarnation, nonce };
            OtherEnd::new(&Config::new(NodeId(node), start, KEY, 1), place, now)
        });
        let hello = other.hello(now, PeerAddr { node: NodeId(ME), addr: addr(1) });
        self.receive(place, &hello);
        self.recorded.push(hello);
        self.flush();
    }

    /// Takes what the node sends, and lets the others hear it.
    fn flush(&mut self) {
        let before = self.out.datagrams().count();
        self.node.flush(&mut self.out);
        let sent: Vec<(SocketAddr, Vec<u8>)> =
            self.out.datagrams().skip(before).map(|(to, bytes)| (to, bytes.to_vec())).collect();
        let mut answers = Vec::new();
        for (to, bytes) in sent {
            for other in self.others.values_mut().filter(|other| other.addr == to) {
                let said = other.hear(self.now.monotonic, addr(1), &bytes);
                answers.extend(said.into_iter().map(|bytes| (to, bytes)));
            }
        }
        for (from, bytes) in answers {
            self.receive(from, &bytes);
        }
    }

    fn command(&mut self, dice: &mut Dice<'_>) {
        let peers = |dice: &mut Dice<'_>| dice.several(3, Dice::peer);
        match dice.byte() {
            0..60 => {
                let text = "x".repeat(dice.odd_number().min(3_000) as usize);
                let _ = self.node.send_anyway(self.now, text.as_bytes(), dice.below(18));
            }
            60..95 => {
                let length = match dice.byte() {
                    240.. => WHOLE_BYTES_MAX + 1 + 50 * usize::from(dice.byte()),
                    byte => 1_000 + 47 * usize::from(byte),
                };
                let _ = self.node.send_anyway(self.now, &vec![dice.byte(); length], 1);
            }
            95..100 => {
                self.node.set_slow_peers(if dice.flag() {
                    SlowPeers::Skip
                } else {
                    SlowPeers::Wait
                });
                let _ = self.node.send(self.now, b"x", 1);
            }
            100..140 => {
                let which = [Which::All, Which::Read, Which::Unread][usize::from(dice.below(3))];
                let last = dice.flag().then(|| dice.odd_number());
                let after = dice.flag().then(|| dice.odd_number());
                let _ = self.node.messages(&MessageQuery { which, last, after });
            }
            140..180 => {
                let _ = self.node.message(dice.message());
            }
            180..200 => {
                let rules = dice.several(2, Dice::rule);
                self.faults.set(&rules);
            }
            200..205 => self.node.link(self.now, &peers(dice)),
            205..210 => self.node.rewire(self.now, &peers(dice)),
            210..215 => self.node.tell_messages(dice.flag()),
            215..225 => {
                self.node.set_value(dice.chance() * 1e200);
                let _ = self.node.aggregate(self.now, dice.task());
            }
            225..235 => {
                let seeds = dice.several(5, |dice| dice.peer().addr);
                self.node.set_seeds(self.now, &seeds, dice.flag());
            }
            235..250 => {
                let timeout = dice.duration();
                if let Ok(id) = self.node.survey(self.now, dice.query(), timeout) {
                    // Ten timeouts, and at most one more until the node next looks.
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

    /// Checks what must hold at any time.
    fn check(&mut self) {
        self.flush();
        self.node.flush(&mut self.out);
        self.take_surveys();
        self.note_discovery();
        for (to, datagram) in self.out.datagrams() {
            self.transfers.on_output(&self.node, to, datagram);
        }
        let counts = self.faults.treat(self.now.monotonic, &mut self.out);
        self.node.count_faults(counts);
        let (mut datagrams, mut bytes) = (0, 0);
        for (_, datagram) in self.out.datagrams() {
            assert!(datagram.len() <= UDP_PAYLOAD_BYTES_MAX, "a datagram that cannot be sent");
            datagrams += 1;
            bytes += datagram.len();
        }
        // Some frames to every neighbour, a budget of repairs, held-back datagrams, and a small
        // multiple of what came in.
        assert!(datagrams < 1_000, "{datagrams} datagrams at once");
        assert!(bytes < (256 << 10) + 64 * self.fed, "{bytes} bytes for {} received", self.fed);
        self.fed = 0;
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
            .expect("the books agree");
        self.node.take_buffers();
    }
}

impl Node {
    /// Everything it keeps is within its limits.
    fn assert_bounded(&self) {
        let (limits, status) = (&self.fx.config.limits, self.status());
        assert!(status.messages <= limits.messages_max as u64);
        // The newest message is kept, however long.
        let most = limits.retained_bytes_max + limits.text_bytes_max + (4 << 10);
        assert!(status.retained_bytes <= most as u64, "{} bytes", status.retained_bytes);
        assert!(status.sample.len() <= limits.sample_max, "the sample grows");
        assert!(self.aggregation.len() <= limits.aggregations_max, "aggregations grow");
        assert!(self.broadcast.store.known().ranges() <= limits.id_ranges_max, "known ids grow");
        // An eviction in the middle of a range makes two of it.
        assert!(self.broadcast.store.held().ranges() <= limits.id_ranges_max + limits.messages_max);
        let linked = self.membership.peers.linked().count();
        let others = self.membership.peers.iter().count() - linked;
        assert!(linked <= limits.neighbours_max + COMMANDED_MAX, "{linked} neighbours");
        assert!(others <= limits.contacts_max + COMMANDED_MAX, "{others} other peers");
        // The audit allows for no links made by command.
        if linked <= limits.neighbours_max && others <= limits.contacts_max + limits.neighbours_max
        {
            self.audit().expect("the audit passes");
        }
        let reassembly = self.transport_status().reassembly_bytes;
        let reassembly_max = reassembly_bytes_max(limits);
        assert!(reassembly <= reassembly_max as u64, "{reassembly} bytes for reassembly");
        for peer in self.membership.peers.iter() {
            assert!(peer.neighbours.len() <= limits.neighbours_max, "a list of neighbours grows");
        }
        for peer in self.broadcast.recovery.repair.sources.values() {
            let offers = peer.offers.ranges();
            assert!(offers <= limits.id_ranges_max, "{offers} ranges on offer");
        }
        let recovery = &self.broadcast.recovery;
        let replies: usize = recovery.replies.queues.iter().map(|(_, ids)| ids.len()).sum();
        let wanted = recovery.repair.wanted.len();
        let wanted_max = limits.wanted_per_peer_max * limits.neighbours_max;
        assert!(wanted <= wanted_max, "{wanted} messages asked for");
        assert!(replies <= limits.repair_replies_max, "{replies} replies wait");
        assert_eq!(replies, recovery.replies.queued.len(), "each reply is noted once");
    }
}

/// Links made by command are not held to the limit.
const COMMANDED_MAX: usize = 12;

#[cfg(test)]
mod tests {
    use rand::rngs::Xoshiro256PlusPlus;
    use rand::{Rng, SeedableRng};

    use super::*;

    /// A fuzzer that never gets past the first frame of a transfer would pass without testing it.
    #[test]
    fn random_input_reaches_every_stage_of_a_transfer() {
        let (mut totals, mut reassembled) = (BTreeMap::new(), 0);
        for seed in 0..60 {
            let mut data = vec![0; 10_000];
            Xoshiro256PlusPlus::seed_from_u64(seed).fill_bytes(&mut data);
            let (_, lab) = run(&data);
            for (name, _, count) in lab.node.transport_status().counters.list() {
                *totals.entry(name).or_insert(0) += count;
            }
            reassembled += lab.transfers.reassembled;
        }
        // The limits on pending transfers are far beyond short inputs; see `hostile_chunks`.
        totals.remove("transfers_refused");
        assert!(reassembled >= 20 && totals.values().all(|n| *n > 0), "{reassembled}, {totals:?}");
    }
}

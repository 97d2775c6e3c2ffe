//! Black-box tests of the wire format against `docs/internals/wire-format.md`.
//!
//! The tests encode and decode datagrams from that document alone, without the crate's codec. A
//! format change therefore fails here even if the encoder and decoder agree on it.
//!
//! The node under test is node 9, and the tests act as its neighbours 8 and 10. Node *n* has the
//! address 127.0.0.1:(7000 + *n*). Message 8.1 is the first message of node 8.
//!
//! A datagram is a header, any frames and an authentication tag. Its *form* is the header byte that
//! gives its type, such as a hello or a datagram in a session. Frames are written in hexadecimal,
//! and their first byte is their kind. The names of the constants below follow the document.
//!
//! Nodes that were *launched together* share a launch value, from which they derive their sessions
//! without a handshake. A neighbour has *joined* once it has sent a heartbeat.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use gossip_protocol::{
    ClusterOptions, Config, Counters, Encryption, Event, MAGIC, Monotonic, Node, NodeId, Now,
    Outputs, PeerAddr, Status, TAG_BYTES, UDP_PAYLOAD_BYTES_MAX, VERSION, Wall,
};
use proptest::prelude::*;

mod noise;
pub(crate) mod reference_codec;

use reference_codec::{LAUNCH, Session, hex, key, varint};

const DOCUMENT: &str = include_str!("../../docs/internals/wire-format.md");
/// For tests that run without and with encryption.
const MODES: [Encryption; 2] = [Encryption::Off, Encryption::Required];

/// The offset of the form in a datagram's header, and the forms that carry frames.
const FORM_OFFSET: usize = 3;
const FORM_OPENING: u8 = 2;
const FORM_SESSION: u8 = 3;
const FORM_ENCRYPTED: u8 = 6;

fn addr(node: u32) -> SocketAddr {
    ([127, 0, 0, 1], u16::try_from(7000 + node).unwrap()).into()
}

/// The wall-clock time at which the document's examples start.
const SENT_AT: u64 = 1_700_000_000_123_456_789;

/// The time `ms` milliseconds after `SENT_AT`.
fn at(ms: u64) -> Now {
    Now { monotonic: Monotonic(ms * 1_000_000), wall: Wall(SENT_AT + ms * 1_000_000) }
}

/// The destination and the frames of a sent datagram. If the datagram belongs to no known session,
/// this holds all its bytes instead of its frames.
type Sent = (SocketAddr, Vec<u8>);

/// A peer that a test acts as.
struct Peer {
    session: Session,
    /// The counter of the next datagram from the peer to the node.
    counter_to_node: u64,
    /// The counter of the next datagram from the node to the peer.
    counter_from_node: u64,
}

impl Peer {
    fn new(session: Session) -> Self {
        Self { session, counter_to_node: 0, counter_from_node: 0 }
    }
}

/// The node under test: node 9, launched together with its neighbours 8 and 10, so that it has a
/// session with each without a handshake. The tests act as those neighbours.
struct Fixture {
    node: Node,
    /// The node's own number.
    number: u32,
    out: Outputs,
    now_ms: u64,
    /// The peers that have a session with the node, by node number.
    peers: BTreeMap<u32, Peer>,
}

impl Fixture {
    fn new() -> Self {
        Self::with_config(|_| {})
    }

    /// A fixture whose configuration `change` adjusts. By default the node sends one frame per
    /// datagram, so that frames can be compared individually.
    fn with_config(change: impl FnOnce(&mut Config)) -> Self {
        Self::build(change, |config| Node::new(config, at(0)))
    }

    /// Node 9 with joined neighbours that were started separately, so each made a handshake.
    fn started_separately() -> Self {
        Self::started_separately_with(|_| {})
    }

    /// Like [`Fixture::started_separately`], with a configuration that `change` adjusts.
    fn started_separately_with(change: impl FnOnce(&mut Config)) -> Self {
        let mut fixture = Self::with_config(|config| {
            config.launch = None;
            change(config);
        });
        for node in [8, 10] {
            fixture.complete_handshake(node);
        }
        fixture.joined()
    }

    /// Node 9 with a name and an advertised address.
    fn named() -> Self {
        let mut options = ClusterOptions::default();
        options.name = Some("nine".into());
        options.advertise = Some(([203, 0, 113, 9], 7000).into());
        Self::build(|_| {}, |config| Node::with_cluster(config, &options, at(0)))
    }

    /// Like [`Fixture::with_config`], but `make` constructs the node.
    fn build(change: impl FnOnce(&mut Config), make: impl FnOnce(&Config) -> Node) -> Self {
        let mut config = Config::new(NodeId(9), gossip_protocol::testing::start(1), key(), 1);
        config.launch = Some(LAUNCH);
        config.neighbours =
            [8, 10].map(|node| PeerAddr { node: NodeId(node), addr: addr(node) }).to_vec();
        config.limits_mut().packed_datagram_bytes_max = 1;
        change(&mut config);
        let number = config.node.0;
        let peers = [8, 10].map(|node| (node, Peer::new(Session::launched(number, node))));
        let (node, out) = (make(&config), Outputs::default());
        Self { node, number, out, now_ms: 0, peers: peers.into() }
    }

    /// Builds a peer's next datagram from frames in hexadecimal.
    fn datagram(&mut self, from: u32, frames: &[&str]) -> Vec<u8> {
        let (header, frames) = self.unsealed(from, frames);
        self.peers[&from].session.sealed(&header, &frames)
    }

    /// Like [`Fixture::datagram`], but returns the header and the frames without sealing them.
    fn unsealed(&mut self, from: u32, frames: &[&str]) -> (Vec<u8>, Vec<u8>) {
        let peer = self.peers.get_mut(&from).unwrap();
        let header = peer.session.header(from, peer.counter_to_node);
        peer.counter_to_node += 1;
        let frames: Vec<u8> = frames.iter().flat_map(|frame| hex(frame)).collect();
        (header, frames)
    }

    /// Delivers frames from a peer's address, and returns the frames sent in response.
    fn feed(&mut self, from: u32, frames: &str) -> Vec<Sent> {
        let bytes = self.datagram(from, &[frames]);
        self.feed_bytes(from, &bytes)
    }

    /// Like [`Fixture::feed`], but delivers a whole datagram as it is.
    fn feed_bytes(&mut self, from: u32, bytes: &[u8]) -> Vec<Sent> {
        self.out.clear();
        self.node.receive_alone(at(self.now_ms), addr(from), bytes, &mut self.out, &mut |_| ());
        self.flush_into_outputs()
    }

    /// Discards earlier outputs, and returns the frames that the node has queued since.
    fn flush(&mut self) -> Vec<Sent> {
        self.out.clear();
        self.flush_into_outputs()
    }

    /// Adds the node's queued datagrams to `out`, and returns the frames of all datagrams there.
    fn flush_into_outputs(&mut self) -> Vec<Sent> {
        self.node.flush(&mut self.out);
        let mut sent = Vec::new();
        for (to, bytes) in self.out.datagrams() {
            let node = u32::from(to.port()).wrapping_sub(7000);
            let has_frames =
                || matches!(bytes[FORM_OFFSET], FORM_OPENING | FORM_SESSION | FORM_ENCRYPTED);
            let peer = self.peers.get_mut(&node).filter(|_| has_frames());
            let opened = peer.map(|peer| {
                let frames = peer.session.opened(self.number, peer.counter_from_node, bytes);
                peer.counter_from_node += 1;
                frames
            });
            sent.push((to, opened.unwrap_or_else(|| bytes.to_vec())));
        }
        sent
    }

    /// Establishes a session with an unknown node, which initiates the handshake.
    fn establish_session(&mut self, node: u32) {
        assert_eq!(self.complete_handshake(node), []);
    }

    /// Completes a handshake that `node` initiates, and returns the frames sent in the new session.
    fn complete_handshake(&mut self, node: u32) -> Vec<Sent> {
        let nonce = [0x77; 16];
        // Each pair is a node and its incarnation, where 0 means unknown.
        let sent =
            self.feed_bytes(node, &reference_codec::hello((node, 1), (self.number, 0), nonce));
        let [(to, welcome)] = &sent[..] else { panic!("{sent:?}") };
        assert_eq!(*to, addr(node));
        let session = reference_codec::verify_welcome(welcome, (self.number, 1), (node, 1), nonce);
        let opening = session.opening((node, 1), 0, &hex(ANSWER));
        // The opening has used counter 0.
        self.peers.insert(node, Peer { counter_to_node: 1, ..Peer::new(session) });
        self.feed_bytes(node, &opening)
    }

    /// Advances time by `ms` milliseconds, and returns the frames sent meanwhile.
    fn advance(&mut self, ms: u64) -> Vec<Sent> {
        let mut sent = Vec::new();
        for _ in 0..ms {
            self.now_ms += 1;
            if self.node.deadline().is_some_and(|due| due <= at(self.now_ms).monotonic) {
                self.node.tick(at(self.now_ms));
                sent.extend(self.flush());
            }
        }
        sent
    }

    /// Delivers a heartbeat from each neighbour, so that both count as joined.
    fn joined(mut self) -> Self {
        for node in [8, 10] {
            self.feed(node, HEARTBEAT);
        }
        self
    }

    /// The status of the node without its counters.
    fn state(&self) -> Status {
        Status { counters: Counters::default(), ..self.node.status() }
    }
}

// Examples of each kind of frame, as node 9 of the document's network sends or receives them.

/// A copy of message 8.1: kind, id (node, incarnation, sequence number), send time, relay limit,
/// repaired flag, hops, path and the payload "banana". The last two start with their lengths.
const RUMOR: &str = "00 08 01 01 fd15cd853dfe9c9717 03 00 01 01 08 06 62616e616e61";
/// The same message after node 9 has added itself to the path.
const RELAYED: &str = "00 08 01 01 fd15cd853dfe9c9717 03 00 02 02 08 09 06 62616e616e61";
/// Like `RELAYED`, but flagged as sent by repair.
const REPAIRED: &str = "00 08 01 01 fd15cd853dfe9c9717 03 01 02 02 08 09 06 62616e616e61";
/// Asks whether the receiver has message 8.1.
const HAVE: &str = "01 01 08 01 01 00";
/// Acknowledges message 8.1.
const GOT: &str = "02 01 08 01 01 00";
/// Requests messages 8.2 to 8.5.
const WANT: &str = "03 01 08 01 02 03";
// A summary of the known ids: none, message 8.1 while it is recent, and its checksum later.
const SUMMARY_EMPTY: &str = "04 00 00 00";
const SUMMARY_RECENT: &str = "04 00 00 01 08 01 01 00";
const SUMMARY_CHECKSUM: &str = "04 01 fd5b02216019416905 00";
/// Lists the known ids, in reply to a summary that differs.
const RANGES: &str = "05 00 00 01 08 01 01 00 00 00 00 00 01 08 01 01 00 00";
/// Offers message 8.1, in reply to a listing that lacks it.
const OFFER: &str = "06 00 00 01 08 01 01 00 00 00 00 00 00 01 08 01 01 00";
const LINK_REQUEST: &str = "07 01 01 00 00";
const HEARTBEAT: &str = "07 00 00 00 01 05";
const NEIGHBOURS: &str = "08 01 00 02 08 00 7f000001 fb601b 0a 00 7f000001 fb621b";
const UNLINK: &str = "09";
const LEAVE: &str = "0a";
const PROBE: &str = "0b 00";
const PROBE_ON_BEHALF_OF_10: &str = "0b 01 0a 00 7f000001 fb621b";
/// The reply to a probe.
const ANSWER: &str = "0c 00";
const ANSWER_ON_BEHALF_OF_10: &str = "0c 01 0a 00 7f000001 fb621b";
/// The document's *probe for* frame, which asks the receiver to probe node 8.
const INDIRECT_PROBE_REQUEST: &str = "0d 08 00 7f000001 fb601b";
/// Reports that the sender has just heard from node 8.
const VOUCH: &str = "0e 08";
// Exchanges samples of known nodes.
const SHUFFLE: &str = "0f 01 0c 00 7f000001 fb641b 00";
const SHUFFLE_REPLY: &str = "0f 01 0d 00 7f000001 fb651b 01";

/// Names the sender's connected component after one of its nodes.
const COMPONENT: &str = "10 09 01 01 00";
const STABLE_COMPONENT: &str = "10 08 01 05 01";
const BACK_PRESSURE: &str = "11 05";
/// Says that the requested messages 8.2 to 8.5 will not be sent.
const LACKS: &str = "12 01 08 01 02 03";
/// A strategy signal that announces message 8.1.
const SIGNAL: &str = "13 04 01 08 01 01 02";
// A share carries the mass (value and weight) of an aggregation.
const SHARE_START: &str = "14 08 01 01 02 00 64 1e 03 00 00 0000000000000000 0000000000000000";
const SHARE_HALF: &str = "14 08 01 01 02 00 64 1e 03 01 03 000000000000e03f 000000000000d03f";
const SHARE_REPLY: &str = "14 08 01 01 02 00 64 1e 03 02 03 000000000000e03f 0000000000000000";
// A timestamp and its echo measure the RTT.
const TIMESTAMP: &str = "15 00";
const ECHO: &str = "16 00";
/// Node 9's advertised address, as a shuffle reply that lists only itself.
const ADVERTISED: &str = "0f 01 09 00 cb007109 fb581b 01";
/// Node 9 asks which extensions the receiver supports.
const CAPABILITY_PROBE: &str = "0b 01 09 00 00000000 00";
const CAPABILITIES: &str = "17 00 01 00";
const UNKNOWN_EXTENSION: &str = "17 63 02 abcd";
// A survey's requests, and two responses that report failures.
const REQUEST: &str = "17 01 08 02 08 09 07 05 00 01 00";
const REQUEST_FOR_10: &str = "17 01 09 03 08 09 0a 07 05 00 01 00";
const UNSUPPORTED: &str = "17 02 08 03 08 09 0a 07 05 01 0a";
const UNREACHABLE: &str = "17 02 07 03 08 09 0c 07 05 02";
// The frames that transfer a large message's chunks.
const FETCH: &str = "17 05 06 08 01 01 01 00 03";
const CANCEL: &str = "17 05 04 08 01 01 00";
const ACCEPTED: &str = "17 06 04 08 01 01 01";
const REFUSED: &str = "17 06 04 08 01 01 00";
const LAST_CHUNK: &str = "17 07 0d 03 01 08 01 01 02 06 62616e616e61";
const PING: &str = "17 08 01 04";
const ACK: &str = "17 09 12 03 fe f9ffffffffffffffffffffffffffffff";
const CUSTOM_SIGNAL: &str = "17 0d 0b 9796546c 05 01 08 01 01 02 00";
const CUSTOM_DATA: &str = "17 0d 09 9796546c 06 00 02 abcd";
const RECEIPT_REFUSED: &str = "17 0f 06 00 01 08 01 01 00";
const RECEIPT_STOPPING: &str = "17 0f 06 01 01 08 01 01 00";
const RECEIPT_KEPT: &str = "17 0f 06 02 01 08 01 01 00";
const LARGE_BACK_PRESSURE: &str = "17 10 01 07";
const LONG_BACK_PRESSURE: &str = "17 20 01 07";
/// Says that the evicted message 8.1 is 3 s old.
const DATES: &str = "17 11 08 01 08 01 01 fbb80b 05";
const MEMBER_FINGERPRINT: &str = "17 12 06 01 00 01 07 00 00";
const MEMBER_DIGEST: &str = "17 13 05 01 00000000";
const MEMBER_PART: &str = "17 14 24 01 00 01 20 00 08 01 01 00 01 00 7f000001 fb601b 00 10 00 05 302e312e32 01 04 726f6c65 02 6462";
const MEMBER_ACK: &str = "17 15 02 01 01";
const NO_MEMBER_TABLE: &str = "17 16 00";
pub(crate) const MEMBER_FRAMES: [&str; 5] =
    [MEMBER_FINGERPRINT, MEMBER_DIGEST, MEMBER_PART, MEMBER_ACK, NO_MEMBER_TABLE];
// Comparing retained values and catching up, where message 8.1 is the only retained value.
const STORE_SUMMARY: &str = "17 17 0b 01 fd5b02216019416905 00";
const WANT_HEADS: &str = "17 18 01 00";
const HEADS: &str = "17 19 18 00 01 00 01 05 6361636865 fd15cd853dfe9c9717 08 01 01 01 04";
const HEADS_WITHOUT_VALUE: &str =
    "17 19 17 00 01 00 01 05 6361636865 fd15cd853dfe9c9717 08 01 01 00";
const STORE_ACK: &str = "17 1a 0b 01 fd5b02216019416905 00";
const CATCHING_UP: &str = "17 1b 02 00 00";
const CATCHING_UP_WITH_LEAD: &str = "17 1b 05 05 01 fbb80b";
const CAUGHT_UP: &str = "17 1c 15 05 fd16cd853dfe9c9717 01 fd5b02216019416905 00";
// The search for message 8.1, with token 7.
const SOUGHT: &str = "17 21 06 07 01 08 01 01 00";
const HELD: &str = "17 22 06 07 01 08 01 01 00";
const COMING: &str = "17 23 06 07 01 08 01 01 00";
const FETCHING: &str = "17 25 0a 02 00 00 07 05 01 08 01 01 00";
const FETCH_RUN: &str = "17 26 04 08 01 01 01";
const RUN_REPLY: &str = "17 27 04 08 01 01 01";
const WANT_CATALOGUE: &str = "17 29 05 07 00 00 64 00";
const WANT_HISTORY: &str = "17 29 08 08 00 01 01 08 01 01 04";
const OVERDUE: &str = "17 24 16 07 01 05 6361636865 fd15cd853dfe9c9717 08 01 01 01 04";

/// Node 9's first message.
const OWN_RUMOR: &str = "00 09 01 01 fd15cd853dfe9c9717 03 00 01 01 09 06 62616e616e61";
/// Requests message 8.1.
const WANT_FIRST: &str = "03 01 08 01 01 00";
/// The first byte of every extension frame.
const EXTENSION_KIND: u8 = 0x17;

/// The examples that the document must show.
const ALL: [&str; 79] = [
    RUMOR,
    RELAYED,
    REPAIRED,
    HAVE,
    GOT,
    WANT,
    SUMMARY_EMPTY,
    SUMMARY_RECENT,
    SUMMARY_CHECKSUM,
    RANGES,
    OFFER,
    LINK_REQUEST,
    HEARTBEAT,
    NEIGHBOURS,
    UNLINK,
    LEAVE,
    PROBE,
    PROBE_ON_BEHALF_OF_10,
    ANSWER,
    ANSWER_ON_BEHALF_OF_10,
    INDIRECT_PROBE_REQUEST,
    VOUCH,
    SHUFFLE,
    SHUFFLE_REPLY,
    COMPONENT,
    STABLE_COMPONENT,
    BACK_PRESSURE,
    LACKS,
    SIGNAL,
    SHARE_START,
    SHARE_HALF,
    SHARE_REPLY,
    TIMESTAMP,
    ECHO,
    ADVERTISED,
    CAPABILITY_PROBE,
    CAPABILITIES,
    UNKNOWN_EXTENSION,
    REQUEST,
    REQUEST_FOR_10,
    UNSUPPORTED,
    UNREACHABLE,
    FETCH,
    CANCEL,
    ACCEPTED,
    REFUSED,
    LAST_CHUNK,
    PING,
    ACK,
    CUSTOM_SIGNAL,
    CUSTOM_DATA,
    RECEIPT_REFUSED,
    RECEIPT_STOPPING,
    RECEIPT_KEPT,
    LARGE_BACK_PRESSURE,
    LONG_BACK_PRESSURE,
    DATES,
    MEMBER_FINGERPRINT,
    MEMBER_DIGEST,
    MEMBER_PART,
    MEMBER_ACK,
    NO_MEMBER_TABLE,
    STORE_SUMMARY,
    WANT_HEADS,
    HEADS,
    HEADS_WITHOUT_VALUE,
    STORE_ACK,
    CATCHING_UP,
    CATCHING_UP_WITH_LEAD,
    CAUGHT_UP,
    SOUGHT,
    HELD,
    COMING,
    OVERDUE,
    FETCHING,
    FETCH_RUN,
    RUN_REPLY,
    WANT_CATALOGUE,
    WANT_HISTORY,
];

pub(crate) mod examples_shown;

/// The exact response to each kind of frame.
mod golden {
    use super::*;

    #[test]
    fn relays_rumor_with_incremented_hops() {
        let mut fixture = Fixture::new();
        assert_eq!(fixture.feed(8, RUMOR), [(addr(10), hex(RELAYED))]);
        let events = std::mem::take(&mut fixture.out.events);
        let delivered = |event: &Event| match event {
            Event::Delivered { payload, hops: 1, .. } => payload == b"banana",
            _ => false,
        };
        assert!(events.iter().any(delivered), "{events:?}");
    }

    #[test]
    fn own_message_goes_to_all_neighbours() {
        let mut fixture = Fixture::new();
        fixture.node.send(at(0), b"banana", 3).unwrap();
        let rumor = hex(OWN_RUMOR);
        assert_eq!(fixture.flush(), [(addr(8), rumor.clone()), (addr(10), rumor)]);
    }

    #[test]
    fn relays_binary_payload() {
        let mut fixture = Fixture::new();
        let (banana, not_utf8) = ("62616e616e61", "00ff80c32861");
        let binary = |frame: &str| frame.replace(banana, not_utf8);
        assert_eq!(fixture.feed(8, &binary(RUMOR)), [(addr(10), hex(&binary(RELAYED)))]);
    }

    #[test]
    fn large_numbers_take_more_bytes() {
        let mut fixture = Fixture::with_config(|config| config.node = NodeId(70_000));
        fixture.node.send(at(0), &[b'x'; 300], 1).unwrap();
        let (_, sent) = fixture.flush().swap_remove(0);
        // As varints, 70,000 is `fc70110100` and 300 is `fb2c01`.
        let mut expected =
            hex("00 fc70110100 01 01 fd15cd853dfe9c9717 01 00 01 05 fc70110100 fb2c01");
        expected.extend([b'x'; 300]);
        assert_eq!(sent, expected);
    }

    #[test]
    fn probes_for_unacknowledged_message() {
        let mut fixture = Fixture::new().joined();
        // The node asks about an unacknowledged message only once it knows the RTT, so supply a
        // sample.
        fixture.feed(10, ECHO);
        fixture.feed(8, RUMOR);
        let sent = fixture.advance(250);
        assert!(sent.contains(&(addr(10), hex(HAVE))));
        assert!(!sent.contains(&(addr(8), hex(HAVE))), "node 8 sent the message");
    }

    #[test]
    fn requests_announced_message_after_timeout() {
        let mut fixture = Fixture::with_config(|config| {
            Arc::make_mut(&mut config.spreading).strategy = "tree".parse().unwrap();
        });
        fixture.feed(8, SIGNAL);
        let sent = fixture.advance(150);
        let request_signal = "13 06 01 08 01 01 01";
        assert!(sent.contains(&(addr(8), hex(request_signal))), "{sent:?}");
    }

    #[test]
    fn replies_to_have_with_got_and_want() {
        let mut fixture = Fixture::new();
        fixture.feed(8, RUMOR);
        // Node 10 gets its reply. Its question also shows that it has the message, so node 9 now
        // acknowledges the copy from node 8.
        assert_eq!(fixture.feed(10, HAVE), [(addr(8), hex(GOT)), (addr(10), hex(GOT))]);
        // Node 10 announces 8.1 to 8.5, of which node 9 holds only the first.
        let sent = fixture.feed(10, "01 01 08 01 01 04");
        assert_eq!(sent, [(addr(10), hex(GOT)), (addr(10), hex(TIMESTAMP)), (addr(10), hex(WANT))]);
        assert_eq!(fixture.feed(10, TIMESTAMP), [(addr(10), hex(ECHO))]);
    }

    #[test]
    fn replies_to_want_with_the_message() {
        let mut fixture = Fixture::new();
        fixture.feed(8, RUMOR);
        assert_eq!(fixture.feed(10, WANT_FIRST), [(addr(10), hex(REPAIRED))]);
    }

    #[test]
    fn greets_new_neighbour() {
        let mut fixture = Fixture::new();
        let sent = fixture.feed(8, LINK_REQUEST);
        let (heartbeat, component) = ("07 00 01 00 01 00", "10 09 01 00 00");
        let greeting = [heartbeat, NEIGHBOURS, component, SUMMARY_EMPTY];
        assert_eq!(sent, greeting.map(|frame| (addr(8), hex(frame))));
    }

    #[test]
    fn summary_lists_only_recent_messages() {
        let mut fixture = Fixture::new().joined();
        fixture.feed(8, RUMOR);
        let soon = fixture.advance(400);
        assert!(soon.contains(&(addr(8), hex(SUMMARY_RECENT))));
        let later = fixture.advance(2_500);
        assert!(later.contains(&(addr(8), hex(SUMMARY_CHECKSUM))));
    }

    /// Computes a fingerprint as the document describes it.
    #[test]
    fn fingerprint_matches_document() {
        fn mix(value: u64) -> u64 {
            let z = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
            let z = (z ^ z >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            let z = (z ^ z >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
            z ^ z >> 31
        }
        // The id of message 8.1: node 8, incarnation 1 and sequence number 1.
        let fingerprint = mix(mix(mix(8).wrapping_add(1)).wrapping_add(1));
        let summary = [hex("04 01"), varint(fingerprint), hex("00")].concat();
        assert_eq!(summary, hex(SUMMARY_CHECKSUM));
    }

    #[test]
    fn replies_to_differing_summary_with_ranges() {
        let mut fixture = Fixture::new().joined();
        fixture.feed(8, RUMOR);
        let summary_of_two_messages = "04 02 07 00";
        let sent = fixture.feed(10, summary_of_two_messages);
        assert_eq!(sent, [(addr(10), hex(RANGES))]);
    }

    #[test]
    fn replies_to_ranges_with_an_offer() {
        let mut fixture = Fixture::new().joined();
        fixture.feed(8, RUMOR);
        let empty_ranges = "05 00 00 00 00 00 00 00 00 00";
        let sent = fixture.feed(10, empty_ranges);
        assert_eq!(sent, [(addr(10), hex(OFFER))]);
    }

    #[test]
    fn replies_to_offer_with_a_want() {
        let mut fixture = Fixture::new().joined();
        fixture.feed(8, RUMOR);
        let offer_of_2_to_5 = "06 00 00 00 00 00 00 00 00 01 08 01 02 03";
        let sent = fixture.feed(10, offer_of_2_to_5);
        assert_eq!(sent, [(addr(10), hex(TIMESTAMP)), (addr(10), hex(WANT))]);
    }

    #[test]
    fn sends_heartbeats_and_neighbour_lists() {
        // Before its neighbours have joined, the node requests links.
        let link_requests = Fixture::new().advance(100);
        // The timestamp is that of the first tick, at 1,000 µs.
        let first = |node| [LINK_REQUEST, "15 fb e803"].map(|frame| (addr(node), hex(frame)));
        assert_eq!(link_requests, [first(8), first(10)].concat());

        // Joined neighbours get its neighbour list.
        let sent = Fixture::new().joined().advance(200);
        assert!(sent.contains(&(addr(8), hex(NEIGHBOURS))));

        // Neighbours that confirm the list's version get plain heartbeats.
        let mut up_to_date = Fixture::new().joined();
        for node in [8, 10] {
            let heartbeat_confirming_list = "07 00 00 01 01 00";
            up_to_date.feed(node, heartbeat_confirming_list);
        }
        let sent = up_to_date.advance(200);
        // The last byte is the number of milliseconds since node 8 was last heard from.
        let beat = |ms: u64| hex(&format!("07 00 01 00 01 {ms:02x}"));
        assert!((1..=200).any(|ms| sent.contains(&(addr(8), beat(ms)))));
    }

    #[test]
    fn forwards_better_component_name() {
        let mut fixture = Fixture::new().joined();
        assert!(fixture.advance(200).contains(&(addr(8), hex(COMPONENT))));
        // A connected component is named after one of its nodes. A name that takes precedence over
        // the current one is forwarded at once, except to its sender.
        let named_after_8 = "10 08 01 05 00";
        let forwarded = fixture.feed(8, named_after_8);
        assert_eq!(forwarded, [(addr(10), hex(named_after_8))]);
        // The name of node 13 does not take precedence over that of node 8.
        let named_after_13 = "10 0d 01 07 00";
        assert_eq!(fixture.feed(10, named_after_13), []);
    }

    #[test]
    fn forwards_back_pressure_once() {
        let mut fixture = Fixture::new().joined();
        assert_eq!(fixture.feed(8, BACK_PRESSURE), [(addr(10), hex(BACK_PRESSURE))]);
        assert_eq!(fixture.feed(10, BACK_PRESSURE), []);
        // Back-pressure requests are numbered in waves. A neighbour with a lower wave number is
        // sent the current one, but only after the node's own back-pressure pause has ended.
        let earlier_wave = "11 04";
        assert_eq!(fixture.feed(8, earlier_wave), []);
        fixture.advance(100);
        assert_eq!(fixture.feed(8, earlier_wave), [(addr(8), hex(BACK_PRESSURE))]);
    }

    /// The first share of an unknown aggregation gets a reply, and makes the node announce the
    /// aggregation to both neighbours.
    #[test]
    fn joins_and_forwards_aggregation() {
        let mut fixture = Fixture::new().joined();
        let answer = (addr(8), hex(SHARE_REPLY));
        let starts = [8, 10].map(|node| (addr(node), hex(SHARE_START)));
        assert_eq!(
            fixture.feed(8, SHARE_HALF),
            [starts[0].clone(), answer.clone(), starts[1].clone()]
        );
        assert_eq!(fixture.feed(8, SHARE_HALF), [answer], "a duplicate gets the same reply");
    }

    #[test]
    fn unlinks_neighbour_beyond_limit() {
        let mut fixture = Fixture::with_config(|config| config.limits_mut().neighbours_max = 2);
        fixture.establish_session(11);
        assert_eq!(fixture.feed(11, LINK_REQUEST), [(addr(11), hex(UNLINK))]);
    }

    #[test]
    fn leave_includes_neighbour_list() {
        let mut fixture = Fixture::new().joined();
        fixture.node.leave(at(0));
        let expected = [(8, NEIGHBOURS), (8, LEAVE), (10, NEIGHBOURS), (10, LEAVE)];
        let expected = expected.map(|(node, frame)| (addr(node), hex(frame)));
        assert_eq!(fixture.flush(), expected);
    }

    /// Only node 10 keeps sending heartbeats, so node 9 probes node 8, and asks node 10 to do the
    /// same.
    #[test]
    fn probes_silent_neighbour_directly_and_indirectly() {
        let mut fixture = Fixture::new().joined();
        let mut sent = Vec::new();
        for _ in 0..3 {
            sent.extend(fixture.advance(800));
            fixture.feed(10, HEARTBEAT);
        }
        assert!(sent.contains(&(addr(8), hex(PROBE))));
        assert!(sent.contains(&(addr(10), hex(INDIRECT_PROBE_REQUEST))));
        assert!(!sent.contains(&(addr(10), hex(PROBE))));
    }

    #[test]
    fn answers_probes_and_forwards_answers() {
        let mut fixture = Fixture::new().joined();
        assert_eq!(fixture.feed(8, PROBE), [(addr(8), hex(ANSWER))]);
        let on_behalf = fixture.feed(8, PROBE_ON_BEHALF_OF_10);
        assert_eq!(on_behalf, [(addr(8), hex(ANSWER_ON_BEHALF_OF_10))]);
        assert_eq!(fixture.feed(8, ANSWER_ON_BEHALF_OF_10), [(addr(10), hex(VOUCH))]);
        // Node 8 was just heard from, so no probe is needed.
        assert_eq!(fixture.feed(10, INDIRECT_PROBE_REQUEST), [(addr(10), hex(VOUCH))]);
    }

    #[test]
    fn probes_on_behalf_of_peer() {
        let mut fixture = Fixture::new();
        let sent = fixture.feed(10, INDIRECT_PROBE_REQUEST);
        assert_eq!(sent, [(addr(8), hex(PROBE_ON_BEHALF_OF_10))]);
    }

    #[test]
    fn shuffle_exchanges_known_nodes() {
        let sample = PeerAddr { node: NodeId(13), addr: addr(13) };
        let mut fixture = Fixture::with_config(|config| config.sample = vec![sample]);
        fixture.establish_session(11);
        assert_eq!(fixture.feed(11, SHUFFLE), [(addr(11), hex(SHUFFLE_REPLY))]);
        let known: Vec<u32> = fixture.node.status().sample.iter().map(|peer| peer.node.0).collect();
        assert!(known.contains(&12) && known.contains(&11), "{known:?}");
    }

    #[test]
    fn packs_frames_per_receiver() {
        let mut fixture =
            Fixture::with_config(|config| config.limits_mut().packed_datagram_bytes_max = 8_192);
        let sent = fixture.feed(8, &[RUMOR, PROBE, PROBE].join(" "));
        // Messages go out before answers.
        let both = hex(&[ANSWER, ANSWER].join(" "));
        assert_eq!(sent, [(addr(10), hex(RELAYED)), (addr(8), both)]);
    }

    #[test]
    fn accepts_non_minimal_varints() {
        // This is `RUMOR`, with its numbers encoded in more bytes than necessary.
        let long = "00 fb0800 fc01000000 fd0100000000000000 fd15cd853dfe9c9717 03 00 fb0100 fb0100 08 \
                    fb0600 62616e616e61";
        let mut fixture = Fixture::new();
        assert_eq!(fixture.feed(8, long), [(addr(10), hex(RELAYED))]);
    }
}

mod annotations;
mod bursts;
mod clocks;

mod members;
mod missing_messages;

mod custom_signals;
mod discovery;

mod encryption;

mod handshake;
mod heads;

mod large_messages;

mod receipts;
mod refused;
mod regressions;

mod search;
mod surveys;

mod tampered;

//! Session handshakes, and resistance to replayed datagrams.
//!
//! The initiator sends a hello with a nonce, and the responder a welcome with a second nonce. The
//! initiator's first datagrams in the session, called openings, repeat both nonces.
//!
//! An incarnation numbers the starts of a node. Pairs such as `(9, 1)` are a node and its
//! incarnation, where 0 means unknown. The first argument of `feed_bytes` selects only the source
//! address, so `feed_bytes(66, ..)` delivers from an address that no known node has.

use super::reference_codec::{hello, hello_with_address, tagged, verify_welcome};
use super::*;

// The nonces that the tests choose when they act as a peer.
const HELLO_NONCE: [u8; 16] = [0x77; 16];
const WELCOME_NONCE: [u8; 16] = [0x88; 16];
/// A time after which any nonce has expired.
const NONCE_EXPIRY_MS: u64 = 9_000;

/// The welcome with which `sender`, in its first incarnation, answers a hello from `receiver`.
fn build_welcome(sender: u32, receiver: u32, session: &Session, hello_nonce: [u8; 16]) -> Vec<u8> {
    let (magic_version_form, incarnation) = (hex("67c5 02 01"), varint(1));
    let header =
        [magic_version_form, varint(sender.into()), incarnation, varint(receiver.into())].concat();
    tagged(&session.key, [&header[..], &hello_nonce, &WELCOME_NONCE].concat())
}

/// Returns the node's counter with this name.
fn counter_value(fixture: &Fixture, name: &str) -> u64 {
    let counters = fixture.node.status().counters.list();
    counters.iter().find(|(counter, _)| *counter == name).unwrap().1
}

/// Node 9, started separately from its neighbours, so that it needs a handshake with each.
fn without_sessions() -> Fixture {
    let mut fixture = Fixture::with_config(|config| config.launch = None);
    fixture.peers.clear();
    fixture
}

/// The nonce in a hello: the 16 bytes before its 16-byte tag.
fn nonce_of(hello: &[u8]) -> [u8; 16] {
    hello[hello.len() - 32..hello.len() - 16].try_into().unwrap()
}

/// Verifies a hello from node 9, and returns its nonce.
fn verify_hello(bytes: &[u8], to: (u32, u64)) -> [u8; 16] {
    let nonce = nonce_of(bytes);
    assert_eq!(hello((9, 1), to, nonce), bytes);
    nonce
}

/// Without a session, a new message causes only hellos. It is sent once the welcome has arrived.
#[test]
fn frames_follow_the_welcome() {
    let mut fixture = without_sessions();
    fixture.node.send(at(0), b"banana", 3).unwrap();
    let sent = fixture.flush();
    assert_eq!(sent.iter().map(|(to, _)| *to).collect::<Vec<_>>(), [addr(8), addr(10)]);
    let nonce = verify_hello(&sent[0].1, (8, 0));
    let session = Session::from_handshake((9, 1), (8, 1), nonce, WELCOME_NONCE);
    let opened = fixture.feed_bytes(8, &build_welcome(8, 9, &session, nonce));
    assert_eq!(opened, [(addr(8), session.opening((9, 1), 0, &hex(OWN_RUMOR)))]);
    // Once the peer has used the session, datagrams no longer need to carry the nonces.
    let sent = fixture.feed_bytes(8, &session.datagram(8, 0, &hex(PROBE)));
    assert_eq!(sent, [(addr(8), session.datagram(9, 1, &hex(ANSWER)))]);
}

#[test]
fn welcome_must_match_hello() {
    let mut fixture = without_sessions();
    let sent = fixture.advance(100);
    let nonce = verify_hello(&sent[0].1, (8, 0));
    let welcome = |sender: u32, receiver: u32, nonce: [u8; 16]| {
        let session = Session::from_handshake((9, 1), (sender, 1), nonce, WELCOME_NONCE);
        build_welcome(sender, receiver, &session, nonce)
    };
    let good = welcome(8, 9, nonce);
    let mut flipped = good.clone();
    flipped[40] ^= 1;
    // The faults are, in order: source address, receiver, sender, nonce and a flipped bit.
    for (from, bytes, counter) in [
        (10, good.clone(), "dropped_session"),
        (8, welcome(8, 10, nonce), "dropped_session"),
        (8, welcome(10, 9, nonce), "dropped_session"),
        (8, welcome(8, 9, [0x99; 16]), "dropped_session"),
        (8, flipped, "dropped_tag"),
    ] {
        let before = counter_value(&fixture, counter);
        assert_eq!(fixture.feed_bytes(from, &bytes), []);
        assert_eq!(counter_value(&fixture, counter), before + 1, "{counter}");
        assert_eq!(counter_value(&fixture, "sessions_made"), 0);
    }
    // Even the correct welcome is refused once the hello's nonce has expired.
    fixture.now_ms += NONCE_EXPIRY_MS;
    fixture.feed_bytes(8, &good);
    assert_eq!(counter_value(&fixture, "sessions_made"), 0, "nine seconds later");
}

#[test]
fn ignores_repeated_welcome() {
    let mut fixture = without_sessions();
    let sent = fixture.advance(100);
    let nonce = verify_hello(&sent[0].1, (8, 0));
    let session = Session::from_handshake((9, 1), (8, 1), nonce, WELCOME_NONCE);
    let welcome = build_welcome(8, 9, &session, nonce);
    for _ in 0..3 {
        fixture.feed_bytes(8, &welcome);
    }
    assert_eq!(counter_value(&fixture, "sessions_made"), 1);
    assert_eq!(fixture.feed_bytes(8, &welcome), []);
}

#[test]
fn rejects_replayed_misaddressed_or_stale_opening() {
    let nonce = HELLO_NONCE;
    let opening = |fixture: &mut Fixture| {
        let sent = fixture.feed_bytes(11, &hello((11, 1), (9, 0), nonce));
        let session = verify_welcome(&sent[0].1, (9, 1), (11, 1), nonce);
        session.opening((11, 1), 0, &hex(PROBE))
    };
    let mut fixture = Fixture::new();
    let good = opening(&mut fixture);
    assert_eq!(fixture.feed_bytes(12, &good), [], "the welcome went to another address");
    assert_eq!(counter_value(&fixture, "dropped_session"), 1);
    assert_eq!(fixture.feed_bytes(11, &good).len(), 1);
    assert_eq!(fixture.feed_bytes(11, &good), []);
    assert_eq!(counter_value(&fixture, "dropped_replayed"), 1);

    // An opening is refused after its nonce has expired.
    let mut fixture = Fixture::new();
    let good = opening(&mut fixture);
    fixture.now_ms += NONCE_EXPIRY_MS;
    assert_eq!(fixture.feed_bytes(11, &good), []);
    assert_eq!(counter_value(&fixture, "dropped_session"), 1);
    // The same node has different nonces after a restart.
    let mut other = Fixture::with_config(|config| config.start.nonce = [3; 16]);
    assert_eq!(other.feed_bytes(11, &good), []);
    assert_eq!(counter_value(&other, "sessions_made"), 0);
}

#[test]
fn rejects_replayed_datagram() {
    for mode in MODES {
        let mut fixture = Fixture::new().secured(mode).joined();
        let rumor = fixture.datagram(8, &[RUMOR]);
        let probe = fixture.datagram(8, &[PROBE]);
        // Reordered datagrams are accepted.
        assert_eq!(fixture.feed_bytes(8, &probe), [(addr(8), hex(ANSWER))]);
        assert_eq!(fixture.feed_bytes(8, &rumor)[0], (addr(10), hex(RELAYED)));
        for bytes in [&rumor, &probe] {
            assert_eq!(fixture.feed_bytes(8, bytes), []);
        }
        assert_eq!(counter_value(&fixture, "dropped_replayed"), 2);
    }
}

/// Guards against amplification: a replayed request of 27 bytes could otherwise cause megabytes to
/// be sent to any address.
#[test]
fn unknown_address_gets_only_hello() {
    for mode in MODES {
        let mut fixture = Fixture::new().secured(mode).joined();
        fixture.feed(8, RUMOR);
        let want = fixture.datagram(10, &[WANT_FIRST]);
        let sent = fixture.feed_bytes(66, &want);
        let [(to, bytes)] = &sent[..] else { panic!("{sent:?}") };
        assert_eq!(*to, addr(66));
        verify_hello(bytes, (10, 1));
        assert!(bytes.len() <= 2 * want.len());
        assert_eq!(fixture.feed_bytes(66, &want), [], "hellos are rate-limited");
        assert_eq!(counter_value(&fixture, "dropped_elsewhere"), 2);
        // The original is still accepted, and the reply goes to the peer's real address.
        assert_eq!(fixture.feed_bytes(10, &want), [(addr(10), hex(REPAIRED))]);
        assert_eq!(fixture.feed_bytes(66, &want), []);
        assert_eq!(counter_value(&fixture, "dropped_replayed"), 1);
    }
}

/// A datagram of node 8 arrives from a new address, that of node 18. The node sends a hello there,
/// and uses that address once the handshake has completed.
#[test]
fn follows_moved_peer_after_handshake() {
    let mut fixture = Fixture::new().joined();
    let probe = fixture.datagram(8, &[PROBE]);
    let sent = fixture.feed_bytes(18, &probe);
    let nonce = verify_hello(&sent[0].1, (8, 1));
    let session = Session::from_handshake((9, 1), (8, 1), nonce, WELCOME_NONCE);
    fixture.feed_bytes(18, &build_welcome(8, 9, &session, nonce));
    let moved = fixture.node.status().peers;
    assert_eq!(moved.iter().find(|peer| peer.node == NodeId(8)).unwrap().addr, addr(18));
    let sent = fixture.feed_bytes(18, &session.datagram(8, 0, &hex(PROBE)));
    assert_eq!(sent, [(addr(18), session.datagram(9, 0, &hex(ANSWER)))]);
}

/// Asserts that node 9 replied with one hello. `known_address` is the address, in hexadecimal, at
/// which it already knows the peer, or `00` for none.
fn assert_hello_reply(sent: &[Sent], to: (u32, u64), known_address: &str) {
    let [(_, bytes)] = sent else { panic!("{sent:?}") };
    assert_eq!(hello_with_address((9, 1), to, known_address, nonce_of(bytes)), *bytes);
}

/// A hello in node 8's name comes from a new address while node 8 is still active at its old one.
/// Instead of a welcome, it gets a hello that reports the old address.
#[test]
fn hello_reply_reports_known_address() {
    let mut fixture = Fixture::new().joined();
    // The sender could be node 8 itself, a restart of it, or another node with its number.
    for incarnation in [1, 2] {
        let sent = fixture.feed_bytes(66, &hello((8, incarnation), (9, 0), HELLO_NONCE));
        assert_eq!(sent[0].0, addr(66));
        let address_of_8 = "01 00 7f000001 fb601b";
        assert_hello_reply(&sent, (8, 1), address_of_8);
    }

    // Once node 8 has been silent for a while, the hello from the new address is welcomed.
    let before = fixture.state();
    fixture.advance(2_500);
    let sent = fixture.feed_bytes(66, &hello((8, 1), (9, 0), HELLO_NONCE));
    verify_welcome(&sent[0].1, (9, 1), (8, 1), HELLO_NONCE);
    assert_eq!(sent[0].0, addr(66));
    assert_eq!(fixture.state().peers.len(), before.peers.len());
}

#[test]
fn raises_incarnation_above_known_one() {
    let mut fixture = without_sessions();
    let id = fixture.node.send(at(0), b"banana", 3).unwrap();
    fixture.flush();

    // Node 8 remembers node 9 in incarnation 700.
    let hello_bytes = hello((8, 1), (9, 700), HELLO_NONCE);
    let sent = fixture.feed_bytes(8, &hello_bytes);
    let incarnation = fixture.state().incarnation;
    assert!(incarnation > 700);
    let nonce = nonce_of(&sent[0].1);
    assert_eq!(sent[0], (addr(8), hello((9, incarnation), (8, 0), nonce)));
    let raised = Event::IncarnationRaised { before: 1, known: 700, now: incarnation };
    assert!(fixture.out.events.contains(&raised), "{:?}", fixture.out.events);
    // The queued message is now sent, and keeps its original ID.
    let session = Session::from_handshake((9, incarnation), (8, 1), nonce, WELCOME_NONCE);
    let sent = fixture.feed_bytes(8, &build_welcome(8, 9, &session, nonce));
    assert_eq!(id.to_string(), "9.1");
    let rumor = hex(OWN_RUMOR);
    assert_eq!(sent, [(addr(8), session.opening((9, incarnation), 0, &rumor))]);
    // A replay of that hello, or one with the current incarnation, changes nothing.
    for known in [700, incarnation] {
        fixture.feed_bytes(8, &hello((8, 1), (9, known), [0x78; 16]));
        assert_eq!(fixture.state().incarnation, incarnation);
    }
}

#[test]
fn verifies_node_number_conflict() {
    let taken = |fixture: &Fixture| {
        let taken = Event::NumberTaken { addr: addr(66) };
        fixture.out.events.contains(&taken)
    };
    let mut fixture = without_sessions();
    // Node 8 reports that it hears another node 9, at the address of node 66.
    let conflict = hello_with_address((8, 1), (9, 5), "01 00 7f000001 fb9a1b", HELLO_NONCE);
    let sent = fixture.feed_bytes(8, &conflict);
    assert_eq!((sent.len(), sent[0].0), (1, addr(66)));
    let nonce = verify_hello(&sent[0].1, (9, 0));
    // The node recognises and drops its own hello from any address. Otherwise it would mistake its
    // own reply for that of another node.
    for from in [8, 9, 66] {
        assert_eq!(fixture.feed_bytes(from, &sent[0].1), []);
    }
    assert_eq!(counter_value(&fixture, "dropped_own"), 3);

    // Only a welcome that repeats the hello's nonce proves the conflict.
    for (nonce, is_fresh) in [([0x99; 16], false), (nonce, true)] {
        let session = Session::from_handshake((9, 1), (9, 1), nonce, WELCOME_NONCE);
        fixture.feed_bytes(66, &build_welcome(9, 9, &session, nonce));
        assert_eq!(taken(&fixture), is_fresh);
    }
    // The other node with this number sends a welcome, and is otherwise unaffected.
    let mut other = Fixture::with_config(|config| config.start.nonce = [3; 16]).joined();
    let before = other.state();
    let answer = other.feed_bytes(12, &sent[0].1);
    verify_welcome(&answer[0].1, (9, 1), (9, 1), nonce);
    assert_eq!((other.state(), &other.out.events[..]), (before, &[][..]));
}

#[test]
fn restarted_peer_gets_new_session() {
    let mut fixture = Fixture::new().joined();
    let nonce = HELLO_NONCE;
    let old = fixture.datagram(8, &[PROBE]);
    fixture.peers.remove(&8);
    let sent = fixture.feed_bytes(8, &hello((8, 2), (9, 0), nonce));
    let session = verify_welcome(&sent[0].1, (9, 1), (8, 2), nonce);
    assert_eq!(fixture.feed_bytes(8, &session.opening((8, 2), 0, &hex(PROBE))).len(), 1);
    assert_eq!(fixture.feed_bytes(8, &old), [], "the old session has ended");
    assert_eq!(counter_value(&fixture, "dropped_session"), 1);
    // A hello from the old incarnation gets a hello that names the newer one.
    assert_hello_reply(&fixture.feed_bytes(8, &hello((8, 1), (9, 0), [0x78; 16])), (8, 2), "00");
    assert_eq!(counter_value(&fixture, "dropped_stale"), 1);
}

#[test]
fn drops_misaddressed_and_unauthenticated_hellos() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.feed_bytes(11, &hello((11, 1), (8, 0), HELLO_NONCE)), []);
    assert_eq!(counter_value(&fixture, "dropped_session"), 1);
    let good = hello((11, 1), (9, 0), HELLO_NONCE);
    let wrong_key = tagged(&[7; 32], good[..good.len() - TAG_BYTES].to_vec());
    assert_eq!(fixture.feed_bytes(11, &wrong_key), []);
    assert_eq!(counter_value(&fixture, "dropped_tag"), 1);
}

/// A peer gets at most two sessions within the lifetime of a nonce. Otherwise an evicted session
/// could be recreated by replay, and its datagrams would be accepted again.
#[test]
fn rate_limits_new_sessions() {
    let mut fixture = Fixture::new();
    // Runs a handshake with a probe, and returns the number of replies: 1 if the session is made.
    let opening = |fixture: &mut Fixture, nonce: [u8; 16]| {
        let sent = fixture.feed_bytes(11, &hello((11, 1), (9, 0), nonce));
        let session = verify_welcome(&sent[0].1, (9, 1), (11, 1), nonce);
        fixture.feed_bytes(11, &session.opening((11, 1), 0, &hex(PROBE))).len()
    };
    assert_eq!([1, 2, 3].map(|nonce| opening(&mut fixture, [nonce; 16])), [1, 1, 0]);
    assert_eq!(counter_value(&fixture, "limit_sessions_refused"), 1);
    fixture.now_ms += NONCE_EXPIRY_MS;
    assert_eq!(opening(&mut fixture, [4; 16]), 1);
}

/// After nine seconds of silence the peer may have discarded the session, so the node sends only
/// hellos.
#[test]
fn long_silence_requires_new_handshake() {
    let mut fixture = Fixture::new().joined();
    let sent = fixture.advance(1_900);
    assert!(sent.iter().all(|(_, bytes)| !bytes.starts_with(&MAGIC)), "only frames");
    let sent = fixture.advance(2_000);
    let is_hello = |(_, bytes): &&Sent| bytes.starts_with(&hex("67c5 02 00"));
    let hellos = sent.iter().filter(is_hello).count();
    assert!(hellos > 0 && hellos < sent.len(), "both hellos and frames");
    fixture.advance(6_000);
    let sent = fixture.advance(5_000);
    assert!(!sent.is_empty() && sent.iter().all(|sent| is_hello(&sent)), "only hellos");
}

proptest! {
    /// Replays recorded datagrams from two attacker addresses, in any order and at any time.
    #[test]
    #[ignore = "slow"]
    fn amplification_is_at_most_threefold(
        steps in prop::collection::vec((any::<prop::sample::Index>(), 66u32..68, 0u64..300), 1..60),
        mode in prop::sample::select(&MODES),
    ) {
        let mut fixture = Fixture::new().secured(mode).joined();
        fixture.feed(8, RUMOR);
        let mut recorded = vec![
            hello((8, 1), (9, 0), [1; 16]),
            hello((11, 1), (9, 0), [2; 16]),
            fixture.datagram(8, &[PROBE]),
            fixture.datagram(10, &[WANT_FIRST]),
            fixture.datagram(8, &[LEAVE]),
            // If it is encrypted, this is the shortest valid datagram.
            fixture.datagram(8, &[]),
        ];
        let sent = fixture.feed_bytes(11, &recorded[1].clone());
        let session = verify_welcome(&sent[0].1, (9, 1), (11, 1), [2; 16]);
        recorded.push(session.opening((11, 1), 0, &hex(LINK_REQUEST)));
        // For each attacker address, the bytes that it sent and the bytes that it received.
        let mut balance = BTreeMap::<u32, (usize, usize)>::new();
        for (choice, from, wait_ms) in steps {
            let bytes = choice.get(&recorded).clone();
            balance.entry(from).or_default().0 += bytes.len();
            let mut sent = fixture.feed_bytes(from, &bytes);
            sent.extend(fixture.advance(wait_ms));
            for (to, bytes) in sent {
                // Only the attacker's addresses are above this port.
                if to.port() > 7_060 {
                    balance.entry(u32::from(to.port()) - 7_000).or_default().1 += bytes.len();
                }
            }
        }
        for (node, (sent, got)) in balance {
            prop_assert!(got <= 3 * sent, "{node} sent {sent} bytes and got {got}");
        }
        let known = fixture.node.status().peers;
        prop_assert!(known.iter().all(|peer| peer.addr.port() < 7_060), "{known:?}");
    }
}

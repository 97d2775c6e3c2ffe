//! A refused datagram changes nothing but a counter.
//!
//! The node under test is node 9, and datagrams come from its neighbour 8. A header starts with the
//! magic `67c5`, the version, the form (the type of datagram) and the sender.

use super::*;

/// Delivers bytes that must be refused, and returns the name of the counter that increased.
fn drop_counter_for(fixture: &mut Fixture, bytes: &[u8]) -> &'static str {
    let (before, counters) = (fixture.state(), fixture.node.status().counters);
    let deadline = fixture.node.deadline();
    let sent = fixture.feed_bytes(8, bytes);
    assert_eq!(sent, [], "a refused datagram must get no reply");
    assert_eq!(fixture.out.events, []);
    assert_eq!(fixture.state(), before);
    assert_eq!(fixture.node.deadline(), deadline);
    let after = fixture.node.status().counters;
    assert_eq!(after.datagrams_received, counters.datagrams_received + 1);
    assert_eq!(after.bytes_received, counters.bytes_received + bytes.len() as u64);
    let pairs = counters.list().into_iter().zip(after.list());
    let changed: Vec<&str> =
        pairs.filter(|((_, a), (_, b))| a != b).map(|((name, _), _)| name).collect();
    let dropped: Vec<&&str> = changed.iter().filter(|n| n.starts_with("dropped_")).collect();
    // Apart from `datagrams_received` and `bytes_received`, only one drop counter may change.
    let changed_count = changed.iter().filter(|n| !n.ends_with("s_received")).count();
    assert_eq!((dropped.len(), changed_count), (1, 1), "{changed:?}");
    dropped[0]
}

#[track_caller]
fn assert_refused(bytes: &[u8], counter: &str) {
    assert_eq!(drop_counter_for(&mut Fixture::new().joined(), bytes), counter);
}

/// The datagram that node 8 sends next to a fixture whose neighbours have joined.
fn next_datagram(frames: &[&str]) -> Vec<u8> {
    Fixture::new().joined().datagram(8, frames)
}

#[test]
fn rejects_other_protocols_and_versions() {
    assert_refused(b"", "dropped_empty");
    assert_refused(b"\x67", "dropped_magic");
    assert_refused(b"GET / HTTP/1.1\r\n\r\n", "dropped_magic");
    assert_refused(&vec![0; UDP_PAYLOAD_BYTES_MAX], "dropped_magic");
    // A datagram that is too short for a version and a tag counts as having the wrong magic.
    assert_refused(&hex("67c5"), "dropped_magic");
    assert_refused(&hex("67c5 02 03 08 01"), "dropped_magic");
    assert_refused(&hex("67c5 01 08 01"), "dropped_version");
    assert_refused(&reference_codec::tagged(&key().0, hex("67c5 01 08 01 09")), "dropped_version");
}

#[test]
fn rejects_invalid_tags() {
    let good = next_datagram(&[RUMOR]);
    // The form is 3 (session), and the sender is node 8.
    assert_eq!(good[3..5], [3, 8]);
    // Starts at the datagram counter. Changes to earlier bytes are dropped for other reasons.
    for index in 9..good.len() {
        let mut flipped = good.clone();
        flipped[index] ^= 1;
        // Flipping the counter from 1 to 0 makes this a replay: the heartbeat used counter 0.
        let counter = if index == 9 { "dropped_replayed" } else { "dropped_tag" };
        assert_refused(&flipped, counter);
    }
    assert_refused(&good[..good.len() - 1], "dropped_tag");
    assert_refused(&[&good[..], &[0]].concat(), "dropped_tag");
    let body = &good[..good.len() - TAG_BYTES];
    // The tag is made with an unrelated key, the network key, or another session's key.
    for key in [[7; 32], key().0, Session::launched(9, 10).key] {
        assert_refused(&reference_codec::tagged(&key, body.to_vec()), "dropped_tag");
    }
    let keyless = blake3::hash(body);
    assert_refused(&[body, &keyless.as_bytes()[..16]].concat(), "dropped_tag");
}

#[test]
fn rejects_bit_flips_when_encrypted() {
    let mut fixture = Fixture::new().secured(Encryption::Required).joined();
    let good = fixture.datagram(8, &[RUMOR]);
    for (index, bit) in (0..good.len()).flat_map(|index| (0..8).map(move |bit| (index, bit))) {
        let mut flipped = good.clone();
        flipped[index] ^= 1 << bit;
        // Changes in the 12-byte header may be dropped for other reasons.
        assert!(drop_counter_for(&mut fixture, &flipped) == "dropped_tag" || index < 12);
    }
    // A tag of the kind that unencrypted datagrams have is refused too.
    let tagged = reference_codec::tagged(
        &Session::launched(8, 9).key,
        good[..good.len() - TAG_BYTES].to_vec(),
    );
    assert_eq!(drop_counter_for(&mut fixture, &tagged), "dropped_tag");
    assert_eq!(fixture.feed_bytes(8, &good)[0], (addr(10), hex(RELAYED)));
}

#[test]
fn rejects_unknown_sessions() {
    let good = next_datagram(&[RUMOR]);
    // Bytes 5 to 8 are the session id.
    for index in 5..9 {
        let mut flipped = good.clone();
        flipped[index] ^= 1;
        assert_refused(&flipped, "dropped_session");
    }
    // Sessions that node 9 does not have: between nodes 8 and 10, and with node 11.
    assert_refused(&Session::launched(8, 10).datagram(8, 1, &hex(RUMOR)), "dropped_session");
    assert_refused(&Session::launched(9, 11).datagram(11, 0, &hex(PROBE)), "dropped_session");
}

#[test]
fn rejects_own_node_number() {
    assert_refused(&Session::launched(9, 8).datagram(9, 5, &hex(HEARTBEAT)), "dropped_own");
}

/// A malformed header is refused early, even with a valid tag.
#[test]
fn rejects_malformed_headers() {
    let session = Session::launched(9, 8);
    let (nonce, padding) = ("77".repeat(16), "00".repeat(154));
    let identity = format!("67c5 02 05 08 01 {nonce} 0102030405060708 08 01 00 00 00");
    for (why, header) in [
        ("a form that does not exist", "67c5 02 08 08 00000000 01 09"),
        ("an encrypted datagram without a counter", "67c5 02 06 08 00000000 abcd"),
        ("a session of node 0", "67c5 02 03 00 00000000 01 09"),
        ("a session without frames", "67c5 02 03 08 00000000 01"),
        ("a truncated session", "67c5 02 03 08 000000"),
        ("a counter with an invalid varint prefix", "67c5 02 03 08 00000000 fe 09"),
        ("a sender larger than its field", "67c5 02 03 fd0000000001000000 00000000 01 09"),
        ("a hello with frames", "67c5 02 00 08 01 09 00 00 77777777777777777777777777777777 09"),
        ("a hello to node 0", "67c5 02 00 08 01 00 00 00 77777777777777777777777777777777"),
        ("a hello of incarnation 0", "67c5 02 00 08 00 09 00 00 77777777777777777777777777777777"),
        (
            "a hello with an invalid option tag",
            "67c5 02 00 08 01 09 00 02 77777777777777777777777777777777",
        ),
        ("a truncated hello", "67c5 02 00 08 01 09 00 00 777777777777777777777777777777"),
        ("a truncated welcome", "67c5 02 01 08 01 09 77777777777777777777777777777777 77"),
        ("a discover without padding", &format!("67c5 02 04 08 01 {nonce}")),
        ("a discover one byte short", &format!("67c5 02 04 08 01 {nonce} {}", &padding[2..])),
        ("a discover of node 0", &format!("67c5 02 04 00 01 {nonce} {padding}")),
        ("a discover of incarnation 0", &format!("67c5 02 04 08 00 {nonce} {padding}")),
        ("a truncated identity", &identity),
        ("node 0 as a contact", &format!("{identity} 01 00 00 7f000001 fb601b")),
        ("four contacts", &format!("{identity} 04 {}", "0a 00 7f000001 fb621b".repeat(4))),
        ("a truncated opening", "67c5 02 02 08 01 77777777777777777777777777777777 77"),
    ] {
        for key in [key().0, session.key] {
            let counter = drop_counter_for(
                &mut Fixture::new().joined(),
                &reference_codec::tagged(&key, hex(header)),
            );
            assert_eq!(counter, "dropped_malformed", "{why}");
        }
    }
}

#[test]
fn rejects_unauthenticated_or_unsolicited_discovery() {
    // An identity that answers no poll of this node counts as a replay.
    assert_refused(&examples_shown::datagram("identity"), "dropped_replayed");
    for fence in ["discover", "identity"] {
        let mut bytes = examples_shown::datagram(fence);
        bytes.truncate(bytes.len() - TAG_BYTES);
        let mut fixture = Fixture::new().joined();
        assert_eq!(fixture.feed_bytes(8, &reference_codec::tagged(&[7; 32], bytes)), []);
        assert_eq!(fixture.node.status().counters.dropped_tag, 1, "{fence}");
    }
}

/// Each datagram has a valid tag and exactly one error.
#[test]
fn rejects_malformed_frames() {
    for (why, frames) in [
        ("a kind that does not exist", "18"),
        ("an extension without a body", "17 00"),
        ("an extension longer than the datagram", "17 00 02 01"),
        ("a trailing byte", "09 ff"),
        ("a truncated frame", "0d 08 00 7f0000"),
        ("an invalid boolean", "07 02 00 00 00"),
        ("an invalid option tag", "0b 02"),
        ("an unknown address family", "0d 08 02 7f000001 fb601b"),
        ("an invalid varint prefix", "07 00 fe 00 00"),
        ("a number larger than its field", "07 00 fd0000000001000000 00 00"),
        ("a list longer than the datagram", "02 fdffffffffffffff7f 08 01 01 00"),
        ("a list that claims 2³⁰ elements", "0f fc00000040"),
        ("a range from number 0", "01 01 08 01 00 00"),
        ("a range of node 0", "01 01 00 01 01 00"),
        ("a range that overflows", "01 01 08 01 02 fdffffffffffffffff"),
        ("a bad range in a summary", "04 00 00 01 08 01 00 00"),
        ("a bad range in a listing", "05 00 00 00 00 00 00 00 00 01 08 01 00 00"),
        ("a bad range in an offer", "06 00 00 00 00 00 00 00 00 01 08 01 00 00"),
        ("node 0 as a neighbour", "08 01 00 01 00 00 7f000001 fb601b"),
        ("node 0 as a target", "0d 00 00 7f000001 fb601b"),
        ("node 0 as a requester", "0b 01 00 00 7f000001 fb601b"),
        ("node 0 in a shuffle", "0f 01 00 00 7f000001 fb601b 00"),
        ("a vouch for node 0", "0e 00"),
        ("a message number 0", "00 08 01 00 00 03 00 01 01 08 01 78"),
        ("no relays", "00 08 01 01 00 00 00 01 01 08 01 78"),
        ("too many relays", "00 08 01 01 00 11 00 01 01 08 01 78"),
        ("no path", "00 08 01 01 00 03 00 00 00 01 78"),
        ("a path that does not start at the origin", "00 08 01 01 00 03 00 02 02 07 08 01 78"),
        ("a path that does not end at the sender", "00 08 01 01 00 03 00 02 02 08 07 01 78"),
        ("a path that ends within a number", "00 08 01 01 00 03 00 01 02 08 fb 01 78"),
        ("a path with two gaps", "00 08 01 01 00 03 00 09 04 08 00 00 08 01 78"),
        ("more hops than path entries", "00 08 01 01 00 03 00 02 01 08 01 78"),
        ("a gap in a complete path", "00 08 01 01 00 03 00 02 03 08 00 08 01 78"),
        ("a NaN value", &SHARE_HALF.replace("e03f", "f87f")),
        ("an infinite weight", &SHARE_HALF.replace("d03f", "f07f")),
        ("a round length of 0", &SHARE_HALF.replace("64 1e", "00 1e")),
        ("too many rounds", &SHARE_HALF.replace("64 1e", "64 fbe903")),
        ("a round after the last", &SHARE_HALF.replace("1e 03", "1e 1f")),
        ("an aggregation of node 0", &SHARE_HALF.replace("14 08", "14 00")),
    ] {
        for mode in MODES {
            let mut fixture = Fixture::new().secured(mode).joined();
            // One invalid frame invalidates the whole datagram, including a valid frame before it.
            for frames in [&[frames][..], &[RUMOR, frames]] {
                let bytes = fixture.datagram(8, frames);
                assert_eq!(
                    drop_counter_for(&mut fixture, &bytes),
                    "dropped_malformed",
                    "{why}, {mode:?}"
                );
            }
        }
    }
}

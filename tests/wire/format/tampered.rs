//! No datagram, however malformed, causes a panic or an unbounded response.

use super::*;

/// The maximum size of the immediate response to one datagram: the reply to a request for messages
/// (64 KiB, plus the message that crosses that limit), and one listing of known ids (32 KiB).
const RESPONSE_BYTES_MAX: usize = (64 << 10) + UDP_PAYLOAD_BYTES_MAX + 32_768;

/// The length of the magic and the version, with which every datagram starts.
const PREFIX_BYTES: usize = 3;

/// A joined node that holds its own messages and one from a peer.
fn busy_node(mode: Encryption) -> Fixture {
    let mut fixture =
        Fixture::with_config(|config| config.limits_mut().packed_datagram_bytes_max = 8_192)
            .secured(mode)
            .joined();
    fixture.feed(8, RUMOR);
    for _ in 0..5 {
        fixture.node.send(at(0), &[b'x'; 30_000], 2).unwrap();
    }
    fixture.flush();
    fixture
}

/// Delivers a datagram, advances time, and checks that the node's output stays within bounds.
fn assert_bounded(fixture: &mut Fixture, bytes: &[u8]) {
    let sent: usize = fixture.feed_bytes(8, bytes).iter().map(|(_, bytes)| bytes.len()).sum();
    assert!(sent <= RESPONSE_BYTES_MAX, "{sent} bytes sent");
    let sent: usize = fixture.advance(7).iter().map(|(_, bytes)| bytes.len()).sum();
    assert!(sent <= 4 * RESPONSE_BYTES_MAX, "{sent} bytes sent");
}

/// Generates one to five of the example frames.
fn frames() -> impl Strategy<Value = Vec<&'static str>> {
    prop::collection::vec(prop::sample::select(&ALL[..]), 1..6)
}

/// Applies one mutation: flips a bit, sets a byte, truncates, or inserts or removes bytes.
fn mutate(mut bytes: Vec<u8>, (index, kind, value): (prop::sample::Index, u8, u8)) -> Vec<u8> {
    let offset = index.index(bytes.len());
    match kind % 5 {
        0 => bytes[offset] ^= 1 << (value % 8),
        1 => bytes[offset] = value,
        2 => bytes.truncate(offset),
        3 => bytes.insert(offset, value),
        _ => drop(bytes.drain(offset..bytes.len().min(offset + usize::from(value % 8)))),
    }
    bytes
}

/// Generates one to three arguments for [`mutate`]: a position, a kind and a value.
fn mutations() -> impl Strategy<Value = Vec<(prop::sample::Index, u8, u8)>> {
    prop::collection::vec((any::<prop::sample::Index>(), any::<u8>(), any::<u8>()), 1..4)
}

/// The key that tags the datagrams of node 8.
fn session_key() -> [u8; 32] {
    Session::launched(8, 9).key
}

/// Authenticates or encrypts mutated bytes in the session of node 8. If the header was mutated too,
/// only appends a tag.
fn resealed(fixture: &Fixture, header: &[u8], bytes: Vec<u8>) -> Vec<u8> {
    match bytes.strip_prefix(header) {
        Some(frames) => fixture.peers[&8].session.sealed(header, frames),
        None => reference_codec::tagged(&session_key(), bytes),
    }
}

proptest! {
    #[test]
    #[ignore = "slow"]
    fn rejects_mutation_without_new_tag(
        frames in frames(), mutations in mutations(), mode in prop::sample::select(&MODES),
    ) {
        let mut fixture = Fixture::new().secured(mode).joined();
        let good = fixture.datagram(8, &frames);
        let bad = mutations.into_iter().fold(good.clone(), |bytes, mutation| {
            if bytes.is_empty() { bytes } else { mutate(bytes, mutation) }
        });
        prop_assume!(bad != good);
        let before = (fixture.state(), fixture.node.deadline());
        prop_assert_eq!(fixture.feed_bytes(8, &bad), []);
        prop_assert_eq!((fixture.state(), fixture.node.deadline()), before);
    }

    #[test]
    #[ignore = "slow"]
    fn authenticated_mutations_respect_limits(
        datagrams in prop::collection::vec((frames(), mutations(), any::<bool>()), 1..12),
        mode in prop::sample::select(&MODES),
    ) {
        let mut fixture = busy_node(mode);
        for (frames, mutations, in_header) in datagrams {
            let (header, frames) = fixture.unsealed(8, &frames);
            let good = [&header[..], &frames].concat();
            let (kept, body) = good.split_at(if in_header { PREFIX_BYTES } else { header.len() });
            let body = mutations.into_iter().fold(body.to_vec(), |bytes, mutation| {
                if bytes.is_empty() { bytes } else { mutate(bytes, mutation) }
            });
            let bad = resealed(&fixture, &header, [kept, &body].concat());
            assert_bounded(&mut fixture, &bad);
        }
        fixture.advance(3_000);
        let status = fixture.node.status();
        prop_assert!(status.peers.len() <= status.limits.neighbours_max + status.limits.contacts_max);
        prop_assert!(status.sample.len() <= status.limits.sample_max);
    }

    #[test]
    #[ignore = "slow"]
    fn authenticated_garbage_is_harmless(
        body in prop::collection::vec(any::<u8>(), 0..400), mode in prop::sample::select(&MODES),
    ) {
        let mut fixture = busy_node(mode);
        let (header, _) = fixture.unsealed(8, &[]);
        let bad = resealed(&fixture, &header, [&header[..], &body].concat());
        assert_bounded(&mut fixture, &bad);
        for key in [session_key(), key().0] {
            let bad = reference_codec::tagged(&key, [&header[..PREFIX_BYTES], &body].concat());
            assert_bounded(&mut fixture, &bad);
        }
    }
}

#[test]
#[ignore = "slow"]
fn every_truncation_is_refused_or_harmless() {
    for mode in MODES {
        for frame in ALL {
            let (mut fixture, mut target) =
                (Fixture::new().secured(mode).joined(), busy_node(mode));
            let (good, before) = (fixture.datagram(8, &[frame]), fixture.state());
            for end in 0..good.len() {
                // Without a valid tag, the datagram is refused.
                assert_eq!(fixture.feed_bytes(8, &good[..end]), []);
                assert_eq!(fixture.state(), before, "{frame}, {end} bytes");

                // With a valid tag, the response is bounded.
                if end > PREFIX_BYTES {
                    // Use a fresh node for each length, except with encryption, where the key
                    // exchanges would make that too slow.
                    if mode == Encryption::Off {
                        target = busy_node(mode);
                    }
                    let (header, frames) = target.unsealed(8, &[frame]);
                    let cut = [&header[..], &frames, &[0; TAG_BYTES]].concat()[..end].to_vec();
                    let bad = resealed(&target, &header, cut);
                    assert_bounded(&mut target, &bad);
                }
            }
        }
    }
}

/// A batch ends with the message that takes it beyond 64 KiB, so it has at most 66 of these.
#[test]
fn large_request_is_answered_in_batches() {
    // Sent before the node has neighbours, so that only the request moves them.
    let mut fixture = Fixture::with_config(|_| ());
    let sizes = 1_000..1_100;
    sizes.clone().for_each(|size| _ = fixture.node.send(at(0), &vec![b'x'; size], 2).unwrap());
    fixture.flush();
    let mut fixture = fixture.joined();

    // The first frame is a `Want` for a huge range of node 9's messages.
    let (mut frames, mut batches) = (String::from("03 01 09 01 01 fc00ffff00"), Vec::new());
    for _ in 0..25 {
        let sent = [fixture.feed(10, &frames), fixture.advance(5)].concat();
        let to_asker = sent.iter().filter(|(to, _)| *to == addr(10));
        let runs = to_asker.flat_map(|(_, bytes)| bytes.split(|byte| *byte != b'x'));
        batches.push(runs.map(<[u8]>::len).filter(|size| *size >= 1_000).collect::<Vec<_>>());
        // Echo node 9's timestamps, to reopen its congestion window.
        frames = HEARTBEAT.into();
        for (_, packed) in sent.iter().filter(|(to, _)| *to == addr(10)) {
            // 0x15 is a timestamp and 0x16 its echo. The first byte of the varint gives its width.
            if let [0x15, stamp @ ..] = &packed[..] {
                let width = match stamp[0] {
                    0xfb => 3,
                    0xfc => 5,
                    _ => 1,
                };
                frames.push_str("16");
                frames.extend(stamp[..width].iter().map(|byte| format!("{byte:02x}")));
            }
        }
    }
    assert!(batches.iter().all(|batch| batch.len() <= 66), "{batches:?}");
    let answered = batches.concat();
    assert!(sizes.into_iter().all(|size| answered.contains(&size)), "{batches:?}");
}

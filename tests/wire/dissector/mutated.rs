//! Runs the dissector on 10,000 valid, mutated and truncated datagrams. It must flag exactly the
//! datagrams that a node would drop, and never raise a Lua error.

use gossip_protocol::{MAGIC, TAG_BYTES, fuzzing};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng, RngExt, SeedableRng};

use super::tshark::{PORT, Pcap};
use crate::format::MEMBER_FRAMES;
use crate::format::reference_codec::hex;
use crate::harness::Lab;

const DATAGRAMS: usize = 10_000;

/// The session header of node 9 after the magic: version, form, sender, session and counter.
const HEADER: [u8; 8] = [2, 3, 9, 0, 0, 0, 0, 0];

/// A random datagram of the kind that nodes send. Most are valid.
fn random_datagram(rng: &mut Xoshiro256PlusPlus) -> Vec<u8> {
    if rng.random_bool(0.05) {
        return over_ipv6();
    }
    if rng.random_bool(0.02) {
        return key_exchange(rng);
    }
    if rng.random_bool(0.05) {
        let frame = MEMBER_FRAMES[rng.random_range(0..MEMBER_FRAMES.len())];
        return [&MAGIC[..], &HEADER, &hex(frame), &[0; TAG_BYTES]].concat();
    }
    let mut choices = vec![0; rng.random_range(8..200)];
    rng.fill_bytes(&mut choices);
    fuzzing::some_datagram(&choices)
}

/// A shuffle from node 9 that lists a node at ::1.
fn over_ipv6() -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    bytes.extend(HEADER);
    // The frame kind, and a list of one peer: node 13, with an IPv6 address.
    bytes.extend([0x0f, 1, 13, 1]);
    bytes.extend(std::net::Ipv6Addr::LOCALHOST.octets());
    // Port 7013, and the flag that marks a reply.
    bytes.extend([0xfb, 0x65, 0x1b, 1]);
    bytes.extend([0; TAG_BYTES]);
    bytes
}

/// The initiation (extension 11) or response (extension 12) of a key exchange, with a body that is
/// just too short, complete, or longer.
fn key_exchange(rng: &mut Xoshiro256PlusPlus) -> Vec<u8> {
    let (kind, length) = (rng.random_range(11..=12), rng.random_range(47..=50));
    [
        &MAGIC[..],
        &HEADER,
        &[0x17, kind, length],
        &vec![rng.random(); usize::from(length) + TAG_BYTES],
    ]
    .concat()
}

/// A random datagram with one or two mutations.
fn mutated(rng: &mut Xoshiro256PlusPlus) -> Vec<u8> {
    let mut bytes = random_datagram(rng);
    for _ in 0..rng.random_range(1..=2) {
        // Mostly mutate the bytes between the magic and the tag, which are the interesting ones.
        let anywhere = rng.random_bool(0.1);
        let (first, last) =
            if anywhere { (0, bytes.len()) } else { (2, bytes.len().saturating_sub(TAG_BYTES)) };
        if first >= last {
            continue;
        }
        let index = rng.random_range(first..last);
        match rng.random_range(0..6) {
            0 => bytes.truncate(index),
            1 => bytes[index] ^= 1 << rng.random_range(0..8),
            // The prefixes of multi-byte varints, and the values just below and above them.
            2 => bytes[index] = rng.random_range(248..=255),
            3 => bytes[index] = rng.random_range(0..20),
            4 => {
                bytes.remove(index);
            }
            _ => bytes.insert(index, rng.random_range(0..=255)),
        }
    }
    bytes
}

/// A message from node 8, relayed by node 9, whose payload may be invalid UTF-8.
fn with_random_text(rng: &mut Xoshiro256PlusPlus) -> Vec<u8> {
    let mut one_of = |bytes: &[u8]| bytes[rng.random_range(0..bytes.len())];
    let mut bytes = MAGIC.to_vec();
    bytes.extend(HEADER);
    // A rumor frame up to its payload: kind, id 8.1, send time, relays, repaired, hops and path.
    bytes.extend([0, 8, 1, 1, 0, 1, 0, 2, 2, 8, 9]);
    // Boundary values for the lead byte and the continuation bytes of UTF-8.
    let length = one_of(&[1, 2, 3, 3, 4, 4]);
    bytes.push(length);
    bytes.push(one_of(&[0x7f, 0x80, 0xc1, 0xc2, 0xdf, 0xe0, 0xed, 0xef, 0xf0, 0xf4, 0xf5]));
    bytes.extend((1..length).map(|_| one_of(&[0x80, 0x8f, 0x90, 0x9f, 0xa0, 0xbf, 0xc0, 0x61])));
    bytes.extend([0; TAG_BYTES]);
    bytes
}

/// A message from node 9 whose path may be invalid, or inconsistent with its other fields.
fn with_random_path(rng: &mut Xoshiro256PlusPlus) -> Vec<u8> {
    let mut one_of = |bytes: &[u8]| bytes[rng.random_range(0..bytes.len())];
    let mut bytes = MAGIC.to_vec();
    let origin = one_of(&[8, 8, 8, 9, 0]);
    bytes.extend(HEADER);
    // A rumor frame: kind, id and send time; then relays, repaired and hops.
    bytes.extend([0, origin, 1, 1, 0]);
    bytes.extend([one_of(&[1, 1, 16, 0, 17]), 0, one_of(&[1, 2, 2, 3, 3, 4])]);
    // In a path, 0 marks omitted nodes, and 0xfb starts a longer varint.
    let mut path: Vec<u8> = (0..one_of(&[0, 0, 1, 2])).map(|_| one_of(&[0, 0, 1, 0xfb])).collect();
    // The path starts at the origin. If the sender is the origin, the last entry may serve as both.
    if origin != 9 || one_of(&[0, 1]) == 1 {
        path.insert(0, origin);
    }
    path.push(one_of(&[9, 9, 9, 9, 8, 0]));
    bytes.push(u8::try_from(path.len()).unwrap());
    bytes.extend(path);
    // A payload of one byte.
    bytes.extend([1, b'b']);
    bytes.extend([0; TAG_BYTES]);
    bytes
}

/// A datagram with a `have` frame in which an eight-byte varint follows `index` one-byte fields.
/// `high_byte` is its most significant byte.
fn with_huge_varint(index: usize, high_byte: u8) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    bytes.extend(HEADER);
    let have_kind = 1;
    bytes.push(have_kind);
    bytes.extend(vec![1; index]);
    bytes.extend([[0xfd].as_slice(), &[0xff; 7], &[high_byte]].concat());
    bytes.extend([1; 40]);
    bytes
}

/// Returns the same `DATAGRAMS` datagrams on every call.
fn corpus() -> Vec<Vec<u8>> {
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(7);
    let mut corpus: Vec<Vec<u8>> =
        (0..20).map(|offset| with_huge_varint(offset, 0x0f * (offset % 2) as u8)).collect();
    corpus.extend((0..DATAGRAMS / 10).map(|_| with_random_text(&mut rng)));
    corpus.extend((0..DATAGRAMS / 10).map(|_| with_random_path(&mut rng)));
    while corpus.len() < DATAGRAMS {
        let datagram =
            if rng.random_bool(0.3) { random_datagram(&mut rng) } else { mutated(&mut rng) };
        // Skip empty datagrams, which nodes use to wake themselves. Also skip wire version 1, which
        // nodes drop but the dissector reads; `released.rs` covers it.
        if !datagram.is_empty() && datagram.get(MAGIC.len()) != Some(&1) {
            corpus.push(datagram);
        }
    }
    corpus
}

/// Fails with the first few datagrams on which dissector and node differ. Each row of `flags` has
/// the field `gossip.malformed` of one datagram, which is empty if the dissector accepts it.
#[track_caller]
fn assert_flags(flags: &[Vec<String>], corpus: &[Vec<u8>]) {
    assert_eq!(flags.len(), corpus.len());
    let mut mismatches = Vec::new();
    for (flag, bytes) in flags.iter().zip(corpus) {
        let valid = fuzzing::is_well_formed(bytes);
        if (flag[0].is_empty()) != valid {
            let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
            mismatches.push(format!("valid: {valid}, {hex}"));
        }
    }
    mismatches.truncate(5);
    assert!(
        mismatches.is_empty(),
        "the dissector and the node disagree:\n{}",
        mismatches.join("\n")
    );
}

#[test]
#[ignore = "needs tshark"]
fn flags_exactly_the_malformed_datagrams() {
    let lab = Lab::new();
    let corpus = corpus();
    let valid = corpus.iter().filter(|bytes| fuzzing::is_well_formed(bytes)).count();
    assert!((DATAGRAMS / 5..DATAGRAMS / 2).contains(&valid), "{valid} valid datagrams");
    let tshark = Pcap::of(&corpus).into_tshark(lab.directory());
    // The dissector recognises datagrams by their magic.
    let with_magic: Vec<Vec<u8>> =
        corpus.iter().filter(|bytes| bytes.starts_with(&MAGIC)).cloned().collect();
    assert!(with_magic.len() < DATAGRAMS);
    assert_flags(&tshark.fields("gossip", &["gossip.malformed"]), &with_magic);
    // When forced to decode the whole port, the dissector also flags datagrams without the magic.
    // Both of tshark's passes build the full tree of each datagram.
    let forced = tshark.option(&["-d", &format!("udp.port=={PORT},gossip")]);
    let tree = forced.read(&["-2", "-V", "-O", "gossip"]);
    let flagged = tree.matches("[Expert Info (Error/Malformed): Malformed: ").count();
    assert_eq!(flagged, DATAGRAMS - valid);
}

#[test]
#[ignore = "needs tshark"]
fn skips_same_extensions_as_node() {
    let lab = Lab::new();
    let has_extensions = |bytes: &Vec<u8>| !fuzzing::extensions_decoded(bytes).is_empty();
    let corpus: Vec<Vec<u8>> = corpus().into_iter().filter(has_extensions).collect();
    let fields = [
        "gossip.capabilities",
        "gossip.request",
        "gossip.response",
        "gossip.copy",
        "gossip.announce",
        "gossip.fetch",
        "gossip.fetch_reply",
        "gossip.chunk",
        "gossip.ping",
        "gossip.ack",
        "gossip.annotated",
        "gossip.key_initiation",
        "gossip.key_response",
        "gossip.custom_signal",
        "gossip.clock",
        "gossip.receipt",
        "gossip.large_back_pressure",
        "gossip.dates",
        "gossip.member_fingerprint",
        "gossip.member_digest",
        "gossip.member_part",
        "gossip.member_ack",
        "gossip.no_member_table",
        "gossip.store_summary",
        "gossip.want_heads",
        "gossip.heads",
        "gossip.store_ack",
        "gossip.catching_up",
        "gossip.caught_up",
        "gossip.ack_delay",
        "gossip.answer_time",
        "gossip.long_back_pressure",
        "gossip.sought",
        "gossip.held",
        "gossip.coming",
        "gossip.overdue",
        "gossip.fetching",
        "gossip.fetch_run",
        "gossip.run_reply",
        "gossip.want_history",
    ];
    let rows = Pcap::of(&corpus).into_tshark(lab.directory()).fields("gossip", &fields);
    assert_eq!(rows.len(), corpus.len());
    let mut seen = std::collections::BTreeSet::new();
    for (row, bytes) in rows.iter().zip(&corpus) {
        // One flag per extension frame: true if a node decodes it, and false if a node skips it.
        let expected = fuzzing::extensions_decoded(bytes);
        // The dissector shows one of `fields` for each extension that it decodes.
        let shown = row.iter().flat_map(|field| field.split_terminator(',')).count();
        assert_eq!(shown, expected.iter().filter(|it| **it).count(), "{bytes:02x?}");
        seen.extend(expected);
    }
    assert_eq!(seen.len(), 2, "the corpus has both valid and skipped extensions");
    for (column, field) in fields.iter().enumerate() {
        assert!(rows.iter().any(|row| !row[column].is_empty()), "the corpus has no {field}");
    }
}

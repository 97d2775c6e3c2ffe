//! Stored captures of wire version 1 still dissect.
//!
//! The files in `released/` were recorded with release d697a66, which used that version.
//!
//! - `wire1.pcap`: a ring of three d697a66 nodes starts, spreads "banana" from node 1, and stops.
//! - `wire1-golden.txt`: the golden frames of d697a66's `docs/internals/wire-format.md`, then eight that add
//!   optional fields, IPv6 and large numbers. Each datagram, without its tag, is followed by the
//!   values that d697a66's dissector reported for it, written as display filters.

use std::collections::BTreeSet;
use std::path::Path;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::examples::{TAG, bytes, datagram};
use super::tshark::{Pcap, Tshark};
use crate::harness::Lab;

/// The golden datagrams, and for each the filter that it must match.
fn golden() -> (Vec<Vec<u8>>, Vec<String>) {
    let parse = |record: &str| {
        let (hex, filters) = record.trim().split_once('\n').unwrap();
        (bytes(&format!("{hex} {TAG}")), filters.replace('\n', " &&"))
    };
    include_str!("released/wire1-golden.txt").split("\n\n").map(parse).unzip()
}

/// A version 1 datagram from node 9.
fn wire1(frames: &str) -> Vec<u8> {
    bytes(&format!("67c5 01 09 01 {frames} {TAG}"))
}

/// The numbers of the packets that match a filter, counted from 1.
#[track_caller]
fn matching(tshark: &Tshark, filter: &str) -> Vec<usize> {
    tshark.fields(filter, &["frame.number"]).iter().map(|row| row[0].parse().unwrap()).collect()
}

#[test]
#[ignore = "needs tshark"]
fn wire_1_fields_match_recording() {
    let lab = Lab::new();
    let (datagrams, filters) = golden();
    // `next_seen_in` needs two passes.
    let tshark = Pcap::of(&datagrams).into_tshark(lab.directory()).option(&["-2"]);
    let clauses: Vec<String> = (1..)
        .zip(filters)
        .map(|(number, filter)| format!("(frame.number == {number} && {filter})"))
        .collect();
    let filter = format!("!gossip.malformed && ({})", clauses.join(" || "));
    assert_eq!(matching(&tshark, &filter), Vec::from_iter(1..=datagrams.len()));

    let kinds = tshark.fields("gossip", &["gossip.kind"]);
    let kinds: BTreeSet<u32> = kinds.iter().map(|row| row[0].parse().unwrap()).collect();
    // The golden datagrams must cover every frame kind of version 1.
    assert_eq!(kinds, (0..=17).collect());
}

#[test]
#[ignore = "needs tshark"]
fn dissects_wire_1_capture() {
    let lab = Lab::new();
    let capture =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/wire/dissector/released/wire1.pcap");
    let tshark = Tshark::new(lab.directory(), &capture);
    assert_eq!(matching(&tshark, "!(gossip.version == 1) || gossip.malformed"), [0; 0]);
    // Each expected row is the path of a copy and its receiver.
    let banana = r#"gossip.rumor.id == "1.1" && gossip.rumor.text == "banana""#;
    assert_eq!(
        tshark.fields(banana, &["gossip.rumor.path.node", "gossip.receiver"]),
        [["1", "2"], ["1", "3"], ["1,3", "2"], ["1,2", "3"], ["1,3,2", "1"], ["1,2,3", "1"]]
    );
}

/// The same five frames are malformed in version 1 (packets 1 to 5), and valid in version 2.
#[test]
#[ignore = "needs tshark"]
fn wire_1_rejects_newer_frames() {
    let lab = Lab::new();
    let frames = [
        "12 01 08 01 02 03",                   // frame kind 18
        "01 01 08 fd0000000001000000 01 00",   // a 64-bit incarnation
        "00 09 01 01 00 01 00 01 01 09 00",    // an empty text
        "00 09 01 01 00 01 00 01 01 09 01 ff", // invalid UTF-8
        "07 00 00 00 01 05",                   // a beat with `heard`
    ];
    let datagrams = [frames.map(wire1), frames.map(datagram)].concat();
    let tshark = Pcap::of(&datagrams).into_tshark(lab.directory());
    assert_eq!(matching(&tshark, "gossip.malformed"), [1, 2, 3, 4, 5]);
}

#[test]
#[ignore = "needs tshark"]
fn handles_mutated_wire_1_datagrams() {
    let lab = Lab::new();
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
    let mut datagrams: Vec<Vec<u8>> = golden().0.into_iter().cycle().take(2000).collect();
    for datagram in &mut datagrams {
        // Keep the magic and the version.
        let index = rng.random_range(3..datagram.len() - gossip_protocol::TAG_BYTES);
        match rng.random_range(0..3) {
            0 => datagram[index] = rng.random(),
            1 => datagram.insert(index, rng.random_range(250..=255)),
            _ => datagram.truncate(rng.random_range(index..datagram.len())),
        }
    }
    let tshark = Pcap::of(&datagrams).into_tshark(lab.directory());
    let handled = matching(&tshark, "gossip.malformed || (gossip.kind && gossip.tag)");
    assert_eq!(handled.len(), datagrams.len());
}

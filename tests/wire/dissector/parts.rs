//! The dissector joins *parts*: extensions of kind 40, which carry one frame in consecutive
//! datagrams. A part's body is its index, the frame's length, its offset in the frame, and bytes.

use std::ops::Range;

use super::chunks::extension;
use super::examples::{TAG, bytes};
use super::tshark::{PORT, Pcap, Tshark, ip, udp};
use crate::harness::Lab;

/// Message 8.1 with the payload `banana`, relayed by node 9. The frame has 26 bytes.
const RUMOR: &str = "00 08 01 01 fd15cd853dfe9c9717 03 00 02 02 08 09 06 62616e616e61";
/// The Info column for [`RUMOR`].
const PASSES_ON: &str = "node 9 passes on 8.1 “banana”, hop 2 (8 ➜ 9)";
/// A run with one copy, whose payload is `a`.
const RUN: &str = "17 1f 04 01 01 01 61";

/// [`RUMOR`] as message 8.`sequence`.
fn rumor(sequence: u8) -> String {
    RUMOR.replace("08 01 01", &format!("08 01 {sequence:02x}"))
}

/// A varint in its three-byte form.
fn varint(number: usize) -> String {
    let [low, high] = u16::try_from(number).unwrap().to_le_bytes();
    format!("fb{low:02x}{high:02x}")
}

/// A part with the bytes `range` of `frame`. Both `frame` and the result are hexadecimal strings.
fn part(index: usize, frame: &str, range: Range<usize>) -> String {
    let digits = frame.replace(' ', "");
    let (length, offset) = (varint(digits.len() / 2), varint(range.start));
    let content = &digits[2 * range.start..2 * range.end];
    extension(40, &format!("{index:02x} {length} {offset} {content}"))
}

/// A session datagram from node 9.
fn datagram(counter: usize, frames: &str) -> Vec<u8> {
    bytes(&format!("67c5 02 03 09 01020304 {} {frames} {TAG}", varint(counter)))
}

/// [`RUMOR`] in three datagrams, the first of which has this counter.
fn thirds(counter: usize) -> [Vec<u8>; 3] {
    [(0, 0..9), (1, 9..18), (2, 18..26)]
        .map(|(index, range)| datagram(counter + index, &part(index, RUMOR, range)))
}

/// The values of `fields` in each packet that matches `filter`, separated by `|`.
#[track_caller]
fn rows(tshark: &Tshark, filter: &str, fields: &[&str]) -> Vec<String> {
    tshark.fields(filter, fields).iter().map(|row| row.join("|")).collect()
}

/// The numbers of the packets that match `filter`, separated by spaces.
#[track_caller]
fn matching(tshark: &Tshark, filter: &str) -> String {
    rows(tshark, filter, &["frame.number"]).join(" ")
}

#[test]
#[ignore = "needs tshark"]
fn last_part_shows_the_message() {
    let lab = Lab::new();
    let tshark = Pcap::of(&thirds(5)).into_tshark(lab.directory());
    assert_eq!(
        tshark.info(),
        [
            "node 9 sends part 0, bytes 0 to 8 of 26 (message 8.1)",
            "node 9 sends part 1, bytes 9 to 17 of 26 (message 8.1)",
            PASSES_ON,
        ]
    );
    let message = ["frame.number", "gossip.rumor.id", "gossip.rumor.path", "gossip.rumor.text"];
    assert_eq!(rows(&tshark, "gossip.rumor", &message), ["3|8.1|8 ➜ 9|banana"]);
    assert!(tshark.read(&["-x"]).contains("Reassembled frame (26 bytes)"));

    // Only a second pass can link to a later packet.
    let fields = [
        "gossip.part.index",
        "gossip.part.offset",
        "gossip.part.reassembled_in",
        "gossip.part.reassembled_from",
        "gossip.rumor.copy",
    ];
    let filter = r#"gossip.part.id == "8.1" && gossip.part.length == 26"#;
    assert_eq!(rows(&tshark, filter, &fields), ["0|0|||", "1|9|||", "2|18||1,2,3|1"]);
    let tshark = tshark.option(&["-2"]);
    assert_eq!(rows(&tshark, filter, &fields), ["0|0|3||", "1|9|3||", "2|18||1,2,3|1"]);
}

#[test]
#[ignore = "needs tshark"]
fn reordered_and_duplicated_parts_give_one_message() {
    let lab = Lab::new();
    let parts = thirds(5);
    let order = [2, 0, 0, 1, 1, 2, 0];
    let tshark = Pcap::of(order.map(|index| &parts[index])).into_tshark(lab.directory());
    assert_eq!(tshark.info()[0], "node 9 sends part 2, bytes 18 to 25 of 26");
    let links = ["frame.number", "gossip.part.reassembled_from"];
    assert_eq!(rows(&tshark, "gossip.rumor", &links), ["4|2,4,1"]);

    let tshark = tshark.option(&["-2"]);
    let links = ["gossip.part.reassembled_in", "gossip.part.duplicate_of"];
    assert_eq!(
        rows(&tshark, r#"gossip.part.id == "8.1""#, &links),
        ["4|", "4|", "4|2", "|", "4|4", "4|1", "4|2"]
    );
    assert_eq!(matching(&tshark, "gossip.rumor"), "4");
}

/// The middle part of the first attempt is lost, and the message is sent again.
#[test]
#[ignore = "needs tshark"]
fn missing_part_is_no_error() {
    let lab = Lab::new();
    let [first, _, last] = thirds(5);
    let again = thirds(8);
    let pcap = Pcap::of([&first, &last].into_iter().chain(&again));
    let tshark = pcap.into_tshark(lab.directory()).option(&["-2"]);
    assert_eq!(matching(&tshark, "gossip.part && !_ws.expert"), "1 2 3 4 5");
    assert_eq!(matching(&tshark, "gossip.part.reassembled_in"), "3 4");
    assert_eq!(matching(&tshark, "gossip.rumor"), "5");
}

#[test]
#[ignore = "needs tshark"]
fn datagram_ends_one_frame_and_begins_another() {
    let lab = Lab::new();
    let (whole, next) = (rumor(5), rumor(7));
    // Only the second run continues a copy: it carries 8.6.
    let middle = format!("{} {RUN} {whole} {RUN} {}", part(1, RUMOR, 4..26), part(0, &next, 0..2));
    let datagrams = [
        datagram(0, &part(0, RUMOR, 0..4)),
        datagram(1, &middle),
        datagram(2, &part(1, &next, 2..26)),
    ];
    let tshark = Pcap::of(&datagrams).into_tshark(lab.directory());
    // Two bytes do not hold the id of 8.7.
    let ids = ["gossip.part.id", "gossip.rumor.id"];
    assert_eq!(rows(&tshark, "gossip", &ids), ["8.1|", "8.1|8.1,8.5,8.6", "8.7|8.7"]);
}

#[test]
#[ignore = "needs tshark"]
fn annotated_message_is_linked_to_its_other_copies() {
    let lab = Lab::new();
    // The frame has 38 bytes. Its annotation is a lead of 5 ns and the topic `cache`.
    let annotated = extension(10, &format!("{} 07 05 05 6361636865", &RUMOR[2..]));
    let datagrams = [
        datagram(0, RUMOR),
        datagram(1, &part(0, &annotated, 0..20)),
        datagram(2, &part(1, &annotated, 20..38)),
    ];
    let tshark = Pcap::of(&datagrams).into_tshark(lab.directory());
    let info = tshark.info();
    assert_eq!(info[1], "node 9 sends part 0, bytes 0 to 19 of 38 (message 8.1)");
    assert_eq!(info[2], format!("{PASSES_ON}, topic “cache”, stamped 5 ns ahead"));
    let fields = ["frame.number", "gossip.annotated.copy", "gossip.annotated.first_seen_in"];
    assert_eq!(rows(&tshark, r#"gossip.annotated.text == "banana""#, &fields), ["3|2|1"]);
}

#[test]
#[ignore = "needs tshark"]
fn chunk_is_joined_like_a_copy() {
    let lab = Lab::new();
    // Packet 3 with chunk 2 of message 8.1.
    let chunk = extension(7, "03 01 08 01 01 02 06 62616e616e61");
    let length = bytes(&chunk).len();
    let datagrams =
        [datagram(1, &part(0, &chunk, 0..11)), datagram(2, &part(1, &chunk, 11..length))];
    let tshark = Pcap::of(&datagrams).into_tshark(lab.directory());

    assert_eq!(matching(&tshark, r#"gossip.part.id == "8.1""#), "1 2");
    assert_eq!(rows(&tshark, "gossip.chunk", &["frame.number", "gossip.chunk.index"]), ["2|2"]);
    assert_eq!(matching(&tshark, "gossip.part.invalid"), "");
}

/// Five frames have the same counters, and differ in their session, nonces or ports.
#[test]
#[ignore = "needs tshark"]
fn sessions_are_kept_apart() {
    let (lab, mut pcap) = (Lab::new(), Pcap::new());
    let opening =
        |responder: &str| format!("02 09 01 {} {}", "77".repeat(16), responder.repeat(16));
    let sessions = [
        (PORT, "03 09 01020304".to_owned()),
        (PORT, "03 09 01020305".to_owned()),
        (PORT + 2, "03 09 01020304".to_owned()),
        (PORT, opening("88")),
        (PORT, opening("99")),
    ];
    for (index, range) in [(0, 0..9), (1, 9..26)] {
        for (sequence, (port, header)) in (1..).zip(&sessions) {
            let frame = part(index, &rumor(sequence), range.clone());
            pcap.datagram(*port, &bytes(&format!("67c5 02 {header} {index:02x} {frame} {TAG}")));
        }
    }
    let tshark = pcap.into_tshark(lab.directory());
    assert_eq!(
        rows(&tshark, "gossip.rumor", &["gossip.rumor.id", "gossip.part.reassembled_from"]),
        ["8.1|1,6", "8.2|2,7", "8.3|3,8", "8.4|4,9", "8.5|5,10"]
    );
}

/// One packet holds two copies of a frame of 30,000 bytes, in 30 datagrams each.
#[test]
#[ignore = "needs tshark"]
fn parts_are_joined_within_a_burst() {
    let (lab, mut pcap) = (Lab::new(), Pcap::new());
    // The other fields take 22 bytes. All datagrams of a burst must have the same size.
    let payload = format!("{} {}", varint(29_978), "61".repeat(29_978));
    let frame = RUMOR.replace("06 62616e616e61", &payload);
    let mut burst = Vec::new();
    for counter in 0..60 {
        let index = counter % 30;
        burst.extend(datagram(counter, &part(index, &frame, index * 1_000..(index + 1) * 1_000)));
    }
    let mut packet = udp(PORT, &burst);
    packet[16..20].copy_from_slice(&[192, 0, 2, 1]);
    pcap.packet(&packet, packet.len());

    let tshark = pcap.into_tshark(lab.directory()).option(&["-2"]);
    let info = PASSES_ON.replace("banana", &format!("{}…", "a".repeat(40)));
    assert_eq!(tshark.info(), [format!("burst of 60: {info}")]);
    let filter = "len(gossip.rumor.text) == 29978 && !_ws.expert";
    assert_eq!(rows(&tshark, filter, &["gossip.rumor.copy"]), ["1,2"]);
}

/// A part does not count if a node drops its datagram, or if an ICMP error quotes it.
#[test]
#[ignore = "needs tshark"]
fn dropped_and_quoted_parts_are_not_joined() {
    let lab = Lab::new();
    let [first, second, third] = thirds(5);
    let truncated_frame_follows = datagram(7, &format!("{} 11", part(2, RUMOR, 18..26)));
    let mut pcap = Pcap::of([&first, &second, &truncated_frame_follows]);
    let mut unreachable = vec![3, 3, 0, 0, 0, 0, 0, 0];
    unreachable.extend(udp(PORT, &third));
    let icmp = 1;
    pcap.packet(&ip(icmp, &unreachable), usize::MAX);
    pcap.datagram(PORT, &third);
    assert_eq!(matching(&pcap.into_tshark(lab.directory()), "gossip.rumor"), "5");
}

/// The dissector keeps 1,024 unfinished frames, and this capture begins one more.
#[test]
#[ignore = "needs tshark"]
fn oldest_unfinished_frame_is_forgotten() {
    let (lab, mut pcap) = (Lab::new(), Pcap::new());
    for number in 0..1_025 {
        pcap.datagram(PORT, &datagram(2 * number, &part(0, RUMOR, 0..9)));
    }
    for counter in [3, 1] {
        pcap.datagram(PORT, &datagram(counter, &part(1, RUMOR, 9..26)));
    }
    let tshark = pcap.into_tshark(lab.directory());
    assert_eq!(rows(&tshark, "gossip.rumor", &["gossip.part.reassembled_from"]), ["2,1026"]);
}

#[test]
#[ignore = "needs tshark"]
fn invalid_parts_are_skipped_with_reason() {
    let (lab, mut pcap) = (Lab::new(), Pcap::new());
    let first = part(0, RUMOR, 0..9);
    // Each case is the frames of consecutive datagrams, and the reason for skipping the last part.
    let mut cases = vec![
        (vec![extension(40, "40 1a 09 ab")], "a part with index 64".to_owned()),
        (vec![extension(40, "00 1a 00")], "an empty part".into()),
        (
            vec![extension(40, "01 1a 19 abcd")],
            "a part that ends beyond its frame of 26 bytes".into(),
        ),
        (vec![extension(40, "00 fc00000100 00 ab")], "a frame of 65536 bytes or more".into()),
        (vec![extension(40, "00 1a")], "it breaks off at byte 19".into()),
        (vec![part(0, RUMOR, 1..9)], "part 0 at offset 1".into()),
        (vec![format!("{first} 09")], "a first part that is not the last frame".into()),
        (
            vec![first.clone(), format!("09 {}", part(1, RUMOR, 9..26))],
            "a later part that is not the first frame".into(),
        ),
        (vec![first.clone(), part(1, RUMOR, 8..26)], "it does not fit part 0".into()),
        (vec![first.clone(), part(1, RUMOR, 10..26)], "it does not fit part 0".into()),
        (
            vec![first.clone(), extension(40, "01 1b 09 ab")],
            "other parts have a frame of 26 bytes".into(),
        ),
    ];
    let invalid_frames = [
        ("01 01 08 01 01 00".to_owned(), "a frame of kind 1"),
        (first.clone(), "an extension of kind 40"),
        (format!("{RUMOR} 09"), "1 byte after its end"),
        ("00 08 01 01".to_owned(), "it breaks off at byte 4"),
        (RUMOR.replace("08 09", "08 07"), "the path 8 ➜ 7, sent by node 9"),
        (extension(10, &format!("{} 03 00 01 ff", &RUMOR[2..])), "a topic that is not UTF-8"),
    ];
    for (frame, why) in invalid_frames {
        let parts = vec![part(0, &frame, 0..2), part(1, &frame, 2..bytes(&frame).len())];
        cases.push((parts, format!("the joined frame is invalid: {why}")));
    }

    for (counter, frames) in (100..).zip(cases.iter().flat_map(|(datagrams, _)| datagrams)) {
        pcap.datagram(PORT, &datagram(counter, frames));
    }
    pcap.datagram(PORT, &datagram(0, &part(1, RUMOR, 9..26)));
    let mut expected: Vec<&str> = cases.iter().map(|(_, why)| why.as_str()).collect();
    expected.push("an index above the datagram's counter");

    let tshark = pcap.into_tshark(lab.directory());
    assert_eq!(rows(&tshark, "gossip.part.invalid", &["gossip.extension.skipped"]), expected);
    assert_eq!(matching(&tshark, "gossip.malformed || gossip.rumor || gossip.annotated"), "");
    let tshark = tshark.option(&["-2"]);
    assert_eq!(rows(&tshark, "gossip.part.invalid", &["gossip.extension.skipped"]), expected);
}

#[test]
#[ignore = "needs tshark"]
fn feature_bit_is_filterable() {
    let lab = Lab::new();
    let datagrams = [datagram(0, "17 00 03 fbff01"), datagram(1, "17 00 03 fbff03")];
    let tshark = Pcap::of(&datagrams).into_tshark(lab.directory());
    assert_eq!(matching(&tshark, "gossip.capabilities.features.parts == 1"), "2");
}

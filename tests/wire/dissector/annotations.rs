//! The dissector's output for annotations. An annotation holds a message's topic and its clock
//! lead: the time by which the timestamp that orders the message is ahead of its send time.
//!
//! On the wire, an annotation is its length, the lead, the topic's length and bytes, and optionally
//! an age in milliseconds and a retain byte (1 sets a retained value, 2 clears it). In numbers,
//! `fb` and `fd` precede two and eight little-endian bytes.

use super::chunks::{HASH, RUMOR, extension};
use super::examples::datagram;
use super::tshark::Pcap;
use crate::harness::Lab;

/// An annotation with a lead of 5 ns and the topic `cache`.
const LEAD_AND_TOPIC: &str = "07 05 05 6361636865";

/// Message 8.1 with the payload `a`, relayed by node 9.
fn annotated(annotation: &str) -> String {
    extension(10, &format!("08 01 01 fd15cd853dfe9c9717 03 00 02 02 08 09 01 61 {annotation}"))
}

/// A copy frame that announces message 8.1 as 2,054 bytes in chunks, with this annotation.
fn copy(annotation: &str) -> String {
    extension(3, &format!("{RUMOR} fb0608 {HASH} {annotation}"))
}

#[test]
#[ignore = "needs tshark"]
fn info_shows_topic_and_lead() {
    let lab = Lab::new();
    // Valid annotations, each with the text that it adds to the Info column.
    let shown = [
        (LEAD_AND_TOPIC, ", topic “cache”, stamped 5 ns ahead"),
        ("04 00 02 c3a4", ", topic “ä”"),
        ("02 05 00", ", stamped 5 ns ahead"),
        ("04 00 01 74 ff ff", ", topic “t”"),
        ("05 00 00 fbd007", ", 2000 ms old"),
        ("05 00 01 74 00 01", ", topic “t”, retained"),
        ("07 00 01 74 fbd007 02", ", topic “t”, 2000 ms old, clears a retained value"),
        ("05 00 01 74 00 03", ", topic “t”"),
        ("08 00 01 74 00 00 07 02 05", ", topic “t”, after 7.5@2"),
        ("0b 00 01 74 00 00 07 02 05 fbd007", ", topic “t”, after 7.5@2"),
        ("00", ""),
    ];
    let long_topic = format!("fb0401 00 fb0001 {}", "74".repeat(256));
    let long_annotation = format!("fb4101 {}", "00".repeat(321));
    // Invalid annotations, each with the reason for which its frame is skipped.
    let skipped = [
        ("03 00 01 0a", "a topic with a control character"),
        ("04 00 02 c285", "a topic with a control character"),
        ("03 00 01 ff", "a topic that is not UTF-8"),
        (&long_topic, "a topic of 256 bytes"),
        (&long_annotation, "an annotation of 321 bytes"),
        ("0a fd16cd853dfe9c9717 00", "a clock lead beyond the stamp"),
    ];
    let mut cases = Vec::new();
    for (bytes, text) in shown {
        let path = "hop 2 (8 ➜ 9)";
        cases.push((annotated(bytes), format!("passes on 8.1 “a”, {path}{text}")));
        cases.push((copy(bytes), format!("passes on 8.1 (2054 bytes in 3 chunks), {path}{text}")));
    }
    for (bytes, why) in skipped {
        cases.push((annotated(bytes), format!("sends extension 10, which is skipped: {why}")));
        cases.push((copy(bytes), format!("sends extension 3, which is skipped: {why}")));
    }
    let datagrams: Vec<_> = cases.iter().map(|(frame, _)| datagram(frame)).collect();
    let expected: Vec<_> = cases.iter().map(|(_, text)| format!("node 9 {text}")).collect();
    assert_eq!(Pcap::of(&datagrams).into_tshark(lab.directory()).info(), expected);
}

/// Four packets carry message 8.1: a plain rumor, an annotated one, and two copy frames. The field
/// `copy` numbers a message's copies, and `first_seen_in` is the packet with the first.
#[test]
#[ignore = "needs tshark"]
fn fields_are_filterable_and_copies_linked() {
    let lab = Lab::new();
    let frames = [format!("00 {RUMOR}"), annotated(LEAD_AND_TOPIC), copy(LEAD_AND_TOPIC), copy("")];
    let datagrams: Vec<_> = frames.iter().map(|frame| datagram(frame)).collect();
    let tshark = Pcap::of(&datagrams).into_tshark(lab.directory());
    let matching = |filter: &str| tshark.fields(filter, &["frame.number"]).concat().join(" ");
    assert_eq!(matching(r#"gossip.message.id == "8.1""#), "1 2 3 4");
    let annotation = r#"annotation.lead == 5; annotation.topic == "cache""#;
    // Returns the packets in which the frame `name` satisfies both `annotation` and `conditions`.
    // Conditions are separated by `; `, and each gets the prefix `gossip.NAME.`.
    let matching_all = |name: &str, conditions: &str| {
        let conditions =
            format!("{annotation}; {conditions}").replace("; ", &format!(" && gossip.{name}."));
        matching(&format!("gossip.{name}.{conditions}"))
    };
    assert_eq!(
        matching_all("annotated", r#"id == "8.1"; text == "a"; copy == 2; first_seen_in == 1"#),
        "2"
    );
    assert_eq!(matching_all("copy", "copy == 3"), "3");
    assert_eq!(matching("gossip.transfer"), "3 4");
}

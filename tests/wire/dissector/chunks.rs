//! The dissector's output for the frames that carry large messages.
//!
//! These are the extension kinds 3 (copy), 4 (announce), 5 (fetch), 6 (fetch reply), 7 (chunk),
//! 8 (ping) and 9 (ack) of `docs/internals/wire-format.md`. Kind 0 lists capabilities, and kind 1 is a query.
//! In the frames below, `08 01 01` is the id of message 8.1.

use super::examples::datagram;
use super::tshark::Pcap;
use crate::harness::Lab;

pub(super) const HASH: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";
/// A rumor of message 8.1 without its payload, relayed by node 9.
pub(super) const RUMOR: &str = "08 01 01 fd15cd853dfe9c9717 03 00 02 02 08 09 00";

/// Builds an extension frame of this kind. Both `body` and the result are hexadecimal strings.
pub(super) fn extension(kind: u8, body: &str) -> String {
    let length = body.replace(' ', "").len() / 2;
    let [low, high] = u16::try_from(length).unwrap().to_le_bytes();
    // 0x17 is the frame kind of all extensions, and 0xfb introduces a two-byte varint.
    format!("17 {kind:02x} fb{low:02x}{high:02x} {body}")
}

/// A copy frame: `rumor` followed by the manifest (length and hash) of a 2,054-byte payload.
fn copy(rumor: &str) -> String {
    extension(3, &format!("{rumor} fb0608 {HASH}"))
}

#[test]
#[ignore = "needs tshark"]
fn info_describes_each_frame() {
    let lab = Lab::new();
    // Each case is a frame from node 9, and the text that follows "node 9" in the Info column.
    let mut cases = vec![
        (extension(0, "03"), "supports queries and chunks"),
        (extension(0, "02"), "supports chunks but no queries"),
        (extension(1, "02 09 0a 07 05 00 01 04"), "queries transport (9 ➜ 10)"),
        (copy(RUMOR), "passes on 8.1 (2054 bytes in 3 chunks), hop 2 (8 ➜ 9)"),
        (copy("09 01 01 00 01 01 01 01 09 00"), "sends its 9.1 (2054 bytes in 3 chunks), repaired"),
        (extension(4, &format!("08 01 01 01 {HASH}")), "is receiving 8.1 (1 byte in 1 chunk)"),
        // A fetch is an id and a list of ranges, each a first chunk and a number of chunks.
        (extension(5, "08 01 01 01 02 01"), "fetches chunk 2 of 8.1"),
        (extension(5, "08 01 01 02 00 03 07 01"), "fetches chunks 0–2, 7 of 8.1"),
        (extension(5, "08 01 01 00"), "cancels its fetch of 8.1"),
        (extension(6, "08 01 01 01"), "accepts the fetch of 8.1"),
        (extension(6, "08 01 01 00"), "refuses the fetch of 8.1"),
        (
            extension(7, "05 01 08 01 01 02 02 abcd"),
            "sends chunk 2 of 8.1 (2 bytes, packet 5, ack now)",
        ),
        (
            extension(7, &format!("05 00 08 01 01 02 fb0104 {}", "ab".repeat(1_025))),
            "sends chunks 2–3 of 8.1 (1025 bytes, packet 5)",
        ),
        (extension(8, "06"), "asks for an acknowledgement (packet 6)"),
        // An ack is the largest packet number and a bitmap, in which bit n is set if packet largest
        // − 1 − n is missing.
        (extension(9, "06 00"), "acknowledges packets up to 6"),
        (extension(9, "06 05"), "acknowledges packets up to 6 except 3, 5"),
        (extension(9, "02 fbffff"), "acknowledges packets up to 2 except 0, 1"),
        (
            extension(9, &format!("c8 fe 01 {} 80", "00".repeat(14))),
            "acknowledges packets up to 200 except 72, 199",
        ),
    ];
    // A rumor whose path has 1,001 bytes (`fbe903`), one more than a copy frame allows.
    let long_path = format!("08 01 01 00 01 00 fbe903 fbe903 {} 09 00", "08".repeat(1_000));
    // Invalid frames: the extension kind, the body, and the reason for which it is skipped.
    let skipped = [
        (3, format!("08 01 01 00 01 00 02 02 08 09 01 61 01 {HASH}"), "a copy with a payload"),
        (3, format!("08 01 01 00 01 00 01 01 08 00 01 {HASH}"), "the path 8, sent by node 9"),
        (3, format!("{long_path} 01 {HASH}"), "a path of 1001 bytes"),
        (4, format!("08 01 01 00 {HASH}"), "a message of 0 bytes"),
        (4, format!("08 01 01 fc01000001 {HASH}"), "a message of 16777217 bytes"),
        (4, format!("08 01 00 01 {HASH}"), "a message number 0"),
        (5, format!("08 01 01 81 {}", "0001".repeat(129)), "a fetch of 129 ranges"),
        (7, "05 00 08 01 01 02 00".into(), "an empty chunk"),
        (9, "06 ff".into(), "ff begins no number of 128 bits, at byte 16"),
    ]
    .map(|(kind, body, why)| {
        (extension(kind, &body), format!("sends extension {kind}, which is skipped: {why}"))
    });
    cases.extend(skipped.iter().map(|(frame, text)| (frame.clone(), text.as_str())));
    let datagrams: Vec<_> = cases.iter().map(|(frame, _)| datagram(frame)).collect();
    let expected: Vec<_> = cases.iter().map(|(_, text)| format!("node 9 {text}")).collect();
    assert_eq!(Pcap::of(&datagrams).into_tshark(lab.directory()).info(), expected);
}

#[test]
#[ignore = "needs tshark"]
fn every_field_is_filterable() {
    let lab = Lab::new();
    // Each case is a frame, its name in filters, and conditions on its fields, separated by `; `.
    let cases = [
        (
            extension(0, "02"),
            "capabilities",
            "features == 2; features.queries == 0; features.chunks == 1",
        ),
        (
            copy(RUMOR),
            "copy",
            r#"id == "8.1"; sent_at; relays == 3; repaired == 0; hops == 2; path.node == 8"#,
        ),
        (
            copy(RUMOR),
            "copy",
            "manifest.length == 2054; manifest.hash[31] == 1f; copy == 2; first_seen_in == 2",
        ),
        (
            extension(4, &format!("08 01 01 07 {HASH}")),
            "announce",
            "id.origin == 8; manifest.length == 7; manifest.hash[0:3] == 00:01:02",
        ),
        (
            extension(5, "08 01 01 02 00 03 07 01"),
            "fetch",
            "id.sequence == 1; range_count == 2; range.first == 7; range.count == 3",
        ),
        (extension(6, "08 01 01 01"), "fetch_reply", "id.origin == 8; accepted == 1"),
        (
            extension(7, "05 01 08 01 01 02 02 abcd"),
            "chunk",
            "packet == 5; ack_now == 1; id.origin == 8; index == 2; bytes == ab:cd",
        ),
        (extension(8, "06"), "ping", "packet == 6"),
        (extension(9, "06 14"), "ack", r#"largest == 6; missing == "0x14"; missing.packet == 3"#),
    ];
    let datagrams: Vec<_> = cases.iter().map(|(frame, ..)| datagram(frame)).collect();
    let clauses: Vec<String> = (1..)
        .zip(&cases)
        .map(|(number, (_, name, conditions))| {
            let conditions = conditions.replace("; ", &format!(" && gossip.{name}."));
            format!("(frame.number == {number} && gossip.{name}.{conditions})")
        })
        .collect();
    let tshark = Pcap::of(&datagrams).into_tshark(lab.directory());
    let matching = |filter: &str| tshark.fields(filter, &["frame.number"]).concat().join(" ");
    assert_eq!(matching(&clauses.join(" || ")), "1 2 3 4 5 6 7 8 9");
    assert_eq!(matching(r#"gossip.transfer == "8.1""#), "2 3 4 5 6 7");
}

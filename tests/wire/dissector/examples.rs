//! The dissector's output for the examples in `docs/internals/wire-format.md`.
//!
//! Frames are written in hexadecimal, and their first byte is their kind. `09` (unlink) has no
//! fields, so it serves wherever any valid frame will do. Message 8.1 is node 8's first message,
//! and 8.1@2 is the first in its second incarnation.

use super::tshark::{PORT, Pcap, ip, udp};
use crate::format::examples_shown;
use crate::harness::Lab;

/// A session datagram from node 9 with these frames in hexadecimal, and an all-zero authentication
/// tag.
pub(crate) fn datagram(frames: &str) -> Vec<u8> {
    datagram_from(9, frames)
}

/// Like [`datagram`], from any node.
fn datagram_from(node: u8, frames: &str) -> Vec<u8> {
    session_datagram(node, 0x0102_0304, frames)
}

/// Like [`datagram_from`], in any session.
pub(super) fn session_datagram(node: u8, session: u32, frames: &str) -> Vec<u8> {
    // Magic, version, form (3 is a session datagram), sender, session id and counter.
    let header = format!("67c5 02 03 {node:02x} {session:08x} 00");
    bytes(&[&header, frames, TAG].join(" "))
}

/// Decodes hexadecimal digits, ignoring spaces.
pub(crate) fn bytes(digits: &str) -> Vec<u8> {
    let digits: Vec<u8> = digits.bytes().filter(|byte| *byte != b' ').collect();
    let byte = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap();
    digits.chunks(2).map(byte).collect()
}

/// An all-zero authentication tag. The dissector has no key, so it does not check tags.
pub(crate) const TAG: &str = "00000000000000000000000000000000";
const NONCE: &str = "77777777777777777777777777777777";

// Message 8.1 from its origin, the same relayed by node 9, and a frame that asks about it.
const RUMOR: &str = "00 08 01 01 fd15cd853dfe9c9717 03 00 01 01 08 06 62616e616e61";
const RELAYED: &str = "00 08 01 01 fd15cd853dfe9c9717 03 00 02 02 08 09 06 62616e616e61";
const HAVE: &str = "01 01 08 01 01 00";

/// Frames from node 9, each with the text that follows "node 9" in the Info column.
const INFO_TEXTS: [(&str, &str); 75] = [
    (RELAYED, "passes on 8.1 “banana”, hop 2 (8 ➜ 9)"),
    (
        "00 08 02 01 fd15cd853dfe9c9717 03 01 fb2c01 03 08 00 09 06 62616e616e61",
        "passes on 8.1@2 “banana”, repaired, hop 300 (8 ➜ … ➜ 9)",
    ),
    (HAVE, "asks: have you 8.1?"),
    ("02 01 08 01 01 00", "has 8.1"),
    ("03 01 08 01 02 03", "wants 8.2–8.5"),
    ("03 01 08 03 02 03", "wants 8.2@3–8.5@3"),
    (
        "03 06 080101 00 080103 00 080105 00 080107 00 080109 00 08010b 00",
        "wants 8.1, 8.3, 8.5, 8.7 and 2 more",
    ),
    ("04 00 00 00", "knows no message"),
    ("04 00 00 01 08 01 01 00", "knows only 8.1"),
    ("04 01 fd5b02216019416905 00", "knows 1 message"),
    ("04 fdffffffffffffffff 07 01 08 01 01 00", "knows 18446744073709551615 messages, lately 8.1"),
    (
        "05 00 00 01 08 01 01 00 00 00 00 00 01 08 01 01 00 01 07 01 01 00",
        "lists what it holds: 8.1; gone are 7.1",
    ),
    (
        "06 00 00 01 08 01 01 00 00 00 00 00 01 01 08 01 01 00",
        "offers 8.1 and lacks some of what was listed",
    ),
    ("07 01 01 00 00", "asks for a link, heard nothing yet"),
    ("07 00 00 00 01 05", "keeps its link up"),
    ("07 00 00 00 01 fbd007", "keeps its link up, heard nothing for 2000 ms"),
    ("08 01 00 02 08 00 7f000001 fb601b 0a 00 7f000001 fb621b", "is linked to nodes 8, 10"),
    ("09", "drops the link"),
    ("0a", "leaves the network"),
    ("0b 00", "asks for a sign of life"),
    ("0c 01 0a 00 7f000001 fb621b", "gives a sign of life for node 10"),
    ("0d 08 00 7f000001 fb601b", "asks to have node 8 probed"),
    ("0e 08", "heard from node 8 just now"),
    ("0f 01 0c 00 7f000001 fb641b 00", "tells of node 12"),
    ("0f 01 0d 00 7f000001 fb651b 01", "tells in turn of node 13"),
    ("10 08 01 05 01", "belongs to the component of node 8"),
    ("11 05", "asks all to take in no new texts for a moment"),
    ("12 01 08 01 02 03", "lacks 8.2–8.5"),
    ("13 04 01 08 01 01 02", "announces 8.1"),
    ("13 00 00", "calls, and has nothing"),
    ("0f 01 09 00 cb007109 fb581b 01", "advertises its address"),
    (
        "0f 02 09 00 cb007109 fb581b 0c 00 7f000001 fb641b 00",
        "advertises its address and tells of node 12",
    ),
    ("0b 01 09 00 00000000 00", "asks for capabilities"),
    ("17 00 01 00", "serves no history"),
    ("17 00 03 fb0004", "serves history"),
    ("17 00 01 01", "supports queries"),
    ("17 00 01 07", "supports queries and chunks, and custom signals"),
    ("17 00 01 0f", "supports queries and chunks, and custom signals, and clocks"),
    ("17 0e 04 00 05 06 07", "asks for the time"),
    ("17 0e 04 01 05 06 07", "replies with the time"),
    ("17 00 01 1f", "supports queries and chunks, and custom signals, and clocks, and receipts"),
    ("17 0f 06 00 01 08 01 01 00", "does not store 8.1"),
    ("17 0f 06 01 01 08 01 01 00", "is stopping, and has 8.1"),
    ("17 0f 06 02 01 08 01 01 00", "keeps 8.1"),
    ("17 10 01 07", "asks all to hold large messages"),
    ("17 0d 0b 9796546c 05 01 08 01 01 02 00", "sends custom signal 5 about 8.1"),
    ("17 0d 09 9796546c 06 00 02 abcd", "sends custom signal 6 with 2 bytes"),
    ("17 11 08 01 08 01 01 fbb80b 05", "dates 8.1"),
    ("17 12 06 01 00 01 07 00 00", "lists 1 member"),
    ("17 13 05 01 00000000", "asks for the members that differ"),
    (
        "17 14 24 01 00 01 20 00 08 01 01 00 01 00 7f000001 fb601b 00 10 00 05 302e312e32 01 04 726f6c65 02 6462",
        "reports members 8 alive",
    ),
    ("17 14 05 01 01 02 01 00", "reports members in part 2 of 2"),
    ("17 15 02 01 01", "acknowledges member batch 1"),
    ("17 16 00", "keeps no member table"),
    ("17 17 0b 01 fd5b02216019416905 00", "has heads of version 1"),
    ("17 18 01 00", "asks for the heads after version 0"),
    (
        "17 19 18 00 01 00 01 05 6361636865 fd15cd853dfe9c9717 08 01 01 01 04",
        "lists heads: 8.1 on “cache”",
    ),
    (
        "17 19 17 00 01 00 01 05 6361636865 fd15cd853dfe9c9717 08 01 01 00",
        "lists heads: 8.1 on “cache” (not held)",
    ),
    ("17 1a 0b 01 fd5b02216019416905 00", "acknowledges heads of version 1"),
    ("17 1b 02 00 00", "is catching up"),
    ("17 1b 05 05 01 fbb80b", "is catching up"),
    ("17 1c 15 05 fd16cd853dfe9c9717 01 fd5b02216019416905 00", "has caught up"),
    ("17 19 04 00 00 00 00", "lists heads: none"),
    (
        "17 19 0a 00 01 00 01 00 05 08 01 01 00",
        "sends extension 25, which is skipped: a head without a topic",
    ),
    (
        "17 19 0b 00 01 00 01 01 74 05 08 01 00 00",
        "sends extension 25, which is skipped: a head with the id 8.0",
    ),
    ("17 00 05 fb0001 abcd", "supports no queries"),
    ("17 01 09 03 08 09 0a 07 05 00 01 00", "queries members (8 ➜ 9 ➜ 10)"),
    ("17 01 07 02 09 0a 07 05 00 00", "queries something unknown (9 ➜ 10)"),
    ("17 02 08 03 08 09 0a 07 05 01 0a", "responds (8 ➜ 9 ➜ 10): unsupported by node 10"),
    ("17 02 07 03 08 09 0c 07 05 02", "responds (8 ➜ 9 ➜ 12): unreachable"),
    ("17 63 02 abcd 09", "sends extension 99, which is skipped: unknown kind; drops the link"),
    ("17 00 00", "sends extension 0, which is skipped: it breaks off at byte 13"),
    (
        "17 01 09 03 08 09 08 07 05 00 01 00",
        "sends extension 1, which is skipped: a route that repeats node 8",
    ),
    (
        "14 09 01 01 02 00 64 1e 04 01 03 000000000000e03f 000000000000d03f",
        "gives half to count 9.1, round 4",
    ),
    (
        "07 00 00 00 01 05 04 00 00 00 10 08 01 05 01",
        "keeps its link up; knows no message; belongs to the component of node 8",
    ),
];

#[test]
#[ignore = "needs tshark"]
fn info_describes_each_frame() {
    let lab = Lab::new();
    let mut datagrams: Vec<Vec<u8>> =
        INFO_TEXTS.iter().map(|(frames, _)| datagram(frames)).collect();
    let mut expected: Vec<String> =
        INFO_TEXTS.iter().map(|(_, text)| format!("node 9 {text}")).collect();
    datagrams.push(datagram_from(8, RUMOR));
    expected.push("node 8 sends its 8.1 “banana”".into());
    // Control characters are escaped.
    let text = "1b5b326a e280ae 61 c285";
    datagrams.push(datagram(&format!("00 09 01 01 00 01 00 01 01 09 0a {text}")));
    expected.push("node 9 sends its 9.1 “\\x1b[2j\\u202ea\\x85”".into());
    // A long text is truncated.
    datagrams
        .push(datagram(&format!("00 09 01 01 00 01 00 01 01 09 fb2c01 {}", "c3a4".repeat(150))));
    expected.push(format!("node 9 sends its 9.1 “{}…”", "ä".repeat(40)));
    // The three datagrams of a handshake. Only the opening carries a frame.
    let hello = format!("67c5 02 00 09 01 08 02 01 00 7f000001 fb601b {NONCE} {TAG}");
    let welcome = format!("67c5 02 01 09 01 08 {NONCE} {NONCE} {TAG}");
    let opening = format!("67c5 02 02 09 01 {NONCE} {NONCE} 00 09 {TAG}");
    datagrams.extend([hello, welcome, opening].map(|digits| bytes(&digits)));
    expected.extend(
        ["says hello to node 8", "welcomes node 8", "drops the link"]
            .map(|text| format!("node 9 {text}")),
    );
    // A long list of frames is truncated.
    datagrams.push(datagram(&RELAYED.repeat(7)));
    let copy = "passes on 8.1 “banana”, hop 2 (8 ➜ 9)";
    expected.push(format!("node 9 {copy}; {copy}; {copy}; {copy}; {copy}; … 2 more"));
    assert_eq!(Pcap::of(&datagrams).into_tshark(lab.directory()).info(), expected);
}

#[test]
#[ignore = "needs tshark"]
fn heads_and_catching_up_are_filterable() {
    let lab = Lab::new();
    let frames = [
        "17 00 03 fbff00",
        "17 19 18 00 01 00 01 05 6361636865 fd15cd853dfe9c9717 08 01 01 01 04",
        "17 1b 05 05 01 fbb80b",
        "17 1c 15 05 fd16cd853dfe9c9717 01 fd5b02216019416905 00",
    ];
    let tshark = Pcap::of(&[datagram(&frames.concat())]).into_tshark(lab.directory());
    let fields = [
        "gossip.heads.up_to",
        "gossip.heads.head.topic",
        "gossip.heads.head.length",
        "gossip.catching_up.lead_age_ms",
        "gossip.caught_up.began",
        "gossip.caught_up.store.fingerprint",
    ];
    let rows = tshark.fields("gossip.capabilities.features.heads == 1", &fields);
    assert_eq!(rows, [["1", "cache", "4", "3000", "5", "0x056941196021025b"]]);
}

/// Uses port 7000, a cluster's default, which Wireshark assigns to the RX protocol.
#[test]
#[ignore = "needs tshark"]
fn dissects_documented_cluster_examples() {
    let lab = Lab::new();
    let (header, response) =
        (bytes("67c5 02 03 09 01020304 00"), examples_shown::datagram("response"));
    let mut pcap = Pcap::new();
    pcap.datagram(7000, &examples_shown::datagram("discover"));
    pcap.datagram(7000, &examples_shown::datagram("identity"));
    pcap.datagram(7000, &[header, response, bytes(TAG)].concat());
    pcap.datagram(7000, &datagram("17 02 08 03 08 09 0a 07 05 01 0a  17 63 02 abcd"));
    let tshark = pcap.into_tshark(lab.directory());
    for (filter, fields, expected) in [
        (
            "gossip.form == 4",
            &["gossip.sender", "gossip.nonce"][..],
            "12 a0a1a2a3a4a5a6a7a8a9aaabacadaeaf",
        ),
        (
            "gossip.form == 5",
            &["gossip.identity.component.node", "gossip.identity.contact.port"],
            "9 7008",
        ),
        (
            "gossip.response.outcome.page",
            &[
                "gossip.response.route",
                "gossip.response.survey",
                "gossip.response.outcome.page.offset",
            ],
            "8,9 7 0",
        ),
        (
            "gossip.response.outcome.unsupported == 10",
            &["gossip.extension.type", "gossip.extension.skipped"],
            "2,99 unknown kind",
        ),
    ] {
        assert_eq!(tshark.fields(filter, fields).concat().join(" "), expected);
    }
    assert!(tshark.fields("gossip.malformed || rx", &["frame.number"]).is_empty());
    assert_eq!(
        tshark.info()[..2],
        ["node 12 polls a seed", "node 9 identifies itself, and names node 8"]
    );
}

/// Node 9 sends to a port from which first node 10 and then node 11 sends, each in its own session.
/// Its first datagram is of a session with an earlier node, which sends nothing.
#[test]
#[ignore = "needs tshark"]
fn each_row_names_its_receiver() {
    let lab = Lab::new();
    let mut pcap = Pcap::new();
    pcap.datagram(PORT, &session_datagram(9, 1, "09"));
    for owner in [10, 11] {
        pcap.datagram(PORT, &session_datagram(9, owner.into(), "09"));
        pcap.datagram(PORT + 1, &session_datagram(owner, owner.into(), "09"));
    }
    pcap.datagram(PORT, &datagram("18"));
    let tshark = pcap.into_tshark(lab.directory());

    let routes = |options| {
        let rows = tshark.rows(options);
        Vec::from_iter(rows.iter().map(|row| row.split(':').next().unwrap().to_owned()))
    };
    let mut expected = [
        format!("node 9 → port {PORT}"),
        format!("node 9 → port {PORT}"),
        format!("node 10 → port {}", PORT + 1),
        "node 9 → node 10".into(),
        format!("node 11 → port {}", PORT + 1),
        format!("port {} → node 11", PORT - 1),
    ];
    assert_eq!(routes(&[]), expected);

    // Like Wireshark's window, a second pass knows the whole capture.
    expected[1] = "node 9 → node 10".into();
    expected[3] = "node 9 → node 11".into();
    assert_eq!(routes(&["-2"]), expected);
}

#[test]
#[ignore = "needs tshark"]
fn flags_malformed_datagrams_with_reason() {
    let lab = Lab::new();
    let mut wrong_version = datagram("09");
    wrong_version[2] = 3;
    let malformed = [
        (datagram("18"), "a frame of unknown kind 24, at byte 10"),
        (datagram("17 00 02 01"), "a length of 2 at byte 12, and 1 bytes are left"),
        (bytes(&format!("67c5 02 04 09 01 {NONCE} {TAG}")), "a discover of only 38 bytes"),
        (datagram(""), "it has no frame"),
        (wrong_version, "wire version 3; this dissector knows versions 1 to 2"),
        (datagram("09")[..18].to_vec(), "it is too short for a tag"),
        (datagram_from(0, "09"), "a node 0, at byte 4"),
        (
            datagram("01 fdffffffffffffffff"),
            "a length of 18446744073709551615 at byte 11, and 0 bytes are left",
        ),
        (datagram("01 01 08 01 00 00"), "a range that begins with 0, at byte 12"),
        (
            datagram("01 01 08 01 02 fdffffffffffffffff"),
            "a range beyond the last number, at byte 12",
        ),
        (datagram("0e fd0100000000000000"), "fd begins no number of 32 bits, at byte 11"),
        (datagram("0b 02"), "a flag of 2 at byte 11"),
        (datagram("0d 08 02 7f000001"), "an address that is neither IPv4 nor IPv6, at byte 12"),
        (datagram(RUMOR), "the path 8, sent by node 9"),
        (datagram(&RELAYED.replace("02 02", "03 02")), "3 hops on the path 8 ➜ 9"),
        (datagram(&RELAYED.replace(" 03 00", " 11 00")), "a relays limit of 17"),
        (bytes(&format!("67c5 02 08 09 {TAG}")), "a datagram of unknown form 8"),
        (bytes(&format!("67c5 02 00 09 01 08 00 00 {NONCE} 09 {TAG}")), "a handshake with frames"),
        (bytes(&format!("67c5 02 00 09 00 08 00 00 {NONCE} {TAG}")), "an incarnation 0, at byte 5"),
        (datagram("07 00"), "it breaks off at byte 12"),
        (
            datagram("14 09 01 01 02 00 64 1e 04 01 03 000000000000f07f 000000000000d03f"),
            "no finite number, at byte 21",
        ),
        (
            datagram("14 09 01 01 02 00 09 1e 04 01 03 000000000000e03f 000000000000d03f"),
            "rounds of 9 ms",
        ),
    ];
    let expected: Vec<String> =
        malformed.iter().map(|(_, why)| format!("malformed: {why}")).collect();
    let tshark = Pcap::of(malformed.iter().map(|(bytes, _)| bytes)).into_tshark(lab.directory());
    assert_eq!(tshark.info(), expected);
    assert_eq!(tshark.fields("gossip.malformed", &["frame.number"]).len(), malformed.len());
}

/// Datagrams that an ICMP error quotes, or that nodes would drop, do not count as copies.
#[test]
#[ignore = "needs tshark"]
fn copies_link_to_the_first() {
    let lab = Lab::new();
    let mut pcap = Pcap::new();
    pcap.datagram(PORT, &datagram_from(8, RUMOR));
    // A truncated frame follows the copy, so nodes would drop this datagram.
    pcap.datagram(PORT, &datagram(&format!("{RELAYED} 11")));
    // "Port unreachable", which quotes the datagram that caused it.
    let mut unreachable = vec![3, 3, 0, 0, 0, 0, 0, 0];
    unreachable.extend(udp(PORT, &datagram(RELAYED)));
    let icmp = 1;
    pcap.packet(&ip(icmp, &unreachable), usize::MAX);
    pcap.datagram(PORT, &datagram(&format!("{HAVE} {RELAYED}")));
    // The same id, sent a nanosecond later: a message of another network.
    pcap.datagram(PORT, &datagram(&RELAYED.replace("fd15", "fd16")));
    pcap.datagram(PORT, &datagram(RELAYED));
    let tshark = pcap.into_tshark(lab.directory());
    let names = ["copy", "first_seen_in", "next_seen_in", "since_first_seen", "since_sent"]
        .map(|name| format!("gossip.rumor.{name}"));
    let fields: Vec<&str> =
        ["frame.number"].into_iter().chain(names.iter().map(String::as_str)).collect();
    // Each row has the packet number, then the fields in `names`. An absent field is empty. Packets
    // are one second apart, and the first was captured 0.876543211 s after the message was sent.
    let rows = |tshark: &super::tshark::Tshark| -> Vec<String> {
        let rows = tshark.fields("gossip.rumor.copy", &fields);
        rows.iter().map(|row| row.join(" ")).collect()
    };
    assert_eq!(
        rows(&tshark),
        [
            "1 1    0.876543211",
            "4 2 1  3.000000000 3.876543211",
            "5 1    4.876543210",
            "6 3 1  5.000000000 5.876543211",
        ]
    );
    // If the capture is read twice, each copy also links to the next.
    assert_eq!(
        rows(&tshark.option(&["-2"])),
        [
            "1 1  4  0.876543211",
            "4 2 1 6 3.000000000 3.876543211",
            "5 1    4.876543210",
            "6 3 1  5.000000000 5.876543211",
        ]
    );
}

#[test]
#[ignore = "needs tshark"]
fn truncated_capture_is_not_malformed() {
    let lab = Lab::new();
    let mut pcap = Pcap::new();
    // Each length cuts the packet after the `HAVE` frame. Only the last keeps all of `RELAYED`.
    for captured in [51, 61, 67, 74] {
        pcap.packet(&udp(PORT, &datagram(&format!("{HAVE} {RELAYED}"))), captured);
    }
    let tshark = pcap.into_tshark(lab.directory());
    let part = "the capture holds only a part of it";
    assert_eq!(
        tshark.info(),
        [
            format!("node 9 asks: have you 8.1?; {part}"),
            format!("node 9 asks: have you 8.1?; {part}"),
            format!("node 9 asks: have you 8.1?; {part}"),
            "node 9 asks: have you 8.1?; passes on 8.1 “banana”, hop 2 (8 ➜ 9)".into(),
        ]
    );
    assert!(tshark.fields("gossip.malformed", &["frame.number"]).is_empty());
}

/// Wireshark assigns ports 7000 to 7009 to RX. The dissector is tried first on those ports, and
/// passes other traffic on to RX.
#[test]
#[ignore = "needs tshark"]
fn shares_ports_with_rx() {
    let lab = Lab::new();
    let mut pcap = Pcap::new();
    pcap.datagram(7009, &datagram(RELAYED));
    let mut rx = vec![0; 28];
    rx[20] = 2; // a truncated acknowledgement
    pcap.datagram(7009, &rx);
    let tshark = pcap.into_tshark(lab.directory());
    assert_eq!(tshark.fields("gossip", &["frame.number"]), [["1"]]);
    assert_eq!(tshark.fields("rx", &["frame.number"]), [["2"]]);
}

#[test]
#[ignore = "needs tshark"]
fn labels_only_empty_datagrams_of_a_node_to_itself() {
    let lab = Lab::new();
    let mut pcap = Pcap::new();
    pcap.packet(&ip(17, &[PORT, PORT, 8, 0].map(u16::to_be_bytes).concat()), usize::MAX);
    pcap.datagram(PORT, &[]);
    pcap.datagram(PORT, &datagram(RELAYED));

    let tshark = pcap.into_tshark(lab.directory());
    assert_eq!(tshark.fields("gossip_wake_up", &["frame.number"]), [["1"]]);
}

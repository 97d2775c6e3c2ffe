//! Checks that the document, `docs/internals/wire-format.md`, shows the same bytes that the tests use.

use super::*;

/// Whether the document shows these bytes, ignoring spaces.
pub(super) fn is_documented(what: &str) -> bool {
    let digits = |text: &str| text.replace(' ', "");
    DOCUMENT.split('`').any(|part| digits(part) == digits(what))
}

#[test]
fn document_shows_every_example() {
    for frame in ALL {
        assert!(is_documented(frame), "docs/internals/wire-format.md does not show {frame}");
    }
}

/// The lines of the code block whose info string is `fence`.
fn block(fence: &str) -> Vec<&str> {
    let start = format!("```{fence}\n");
    let (_, rest) = DOCUMENT.split_once(&start).unwrap();
    rest.split_once("```").unwrap().0.lines().collect()
}

/// The bytes in the code block whose info string is `fence`. Each line has hexadecimal digits, then
/// `|` and a description. `00 × 3` stands for three zeros.
pub(crate) fn datagram(fence: &str) -> Vec<u8> {
    let bytes = |line: &str| {
        let digits = line.split_once('|').unwrap().0;
        let (digits, count) = digits.split_once('×').unwrap_or((digits, "1"));
        hex(digits).repeat(count.trim().parse().unwrap())
    };
    block(fence).into_iter().flat_map(bytes).collect()
}

#[test]
fn datagram_matches_document() {
    let mut fixture = Fixture::new();
    fixture.feed(8, RUMOR);
    let sent: Vec<_> = fixture.out.datagrams().collect();
    assert_eq!(sent, [(addr(10), &datagram("datagram")[..])]);
}

#[test]
fn handshake_matches_document() {
    let mut fixture = Fixture::new();
    fixture.now_ms = 5_000;
    let sent = fixture.feed_bytes(12, &datagram("hello"));
    assert_eq!(sent, [(addr(12), datagram("welcome"))]);
    fixture.feed_bytes(12, &datagram("opening"));
    let sent: Vec<_> = fixture.out.datagrams().collect();
    assert_eq!(sent, [(addr(12), &datagram("answer")[..])]);
}

#[test]
fn constants_match_document() {
    assert_eq!(hex("67c5"), MAGIC);
    assert_eq!((VERSION, TAG_BYTES), (2, 16));
    for secret in [&key().0[..], &LAUNCH] {
        let digits: String = secret.iter().map(|byte| format!("{byte:02x}")).collect();
        assert!(DOCUMENT.contains(&digits));
    }
    let limits = Config::new(NodeId(1), gossip_protocol::testing::start(1), super::key(), 1).limits;
    let without_commas = DOCUMENT.replace(',', "");
    for number in [
        limits.text_bytes_max,
        limits.short_text_bytes_max,
        limits.path_nodes_max,
        gossip_protocol::MESSAGE_BYTES_MAX,
        UDP_PAYLOAD_BYTES_MAX,
    ] {
        assert!(without_commas.contains(&format!(" {number} ")), "{number}");
    }
}

//! A message of three chunks passes from node 8 through node 9 to node 10.
//!
//! A copy frame carries the message's manifest (its length and hash) instead of its payload, and
//! the receiver fetches the chunks. In the frames below, `HASH` stands for the payload's hash.

use super::examples_shown::is_documented;
use super::*;

const COPY: &str = "17 03 35 08 01 01 fd15cd853dfe9c9717 03 00 01 01 08 00 fb0608 HASH";
const RELAYED_COPY: &str = "17 03 36 08 01 01 fd15cd853dfe9c9717 03 00 02 02 08 09 00 fb0608 HASH";
const ANNOUNCE: &str = "17 04 26 08 01 01 fb0608 HASH";

pub(super) fn payload() -> Vec<u8> {
    [&[b'a'; 1_024][..], &[b'b'; 1_024], b"banana"].concat()
}

fn with_hash(frame: &str) -> String {
    frame.replace("HASH", &blake3::hash(&payload()).to_hex())
}

/// A frame with the packet number `packet` and the full chunk `index`, which is 0 or 1.
fn chunk(packet: u8, index: u8) -> String {
    let data = format!("{:02x}", b'a' + index).repeat(1_024);
    format!("17 07 fb0904 {packet:02x} 00 08 01 01 {index:02x} fb0004 {data}")
}

/// Node 9 after it has received the copy from node 8, and the frames that it sent in response.
fn fetching() -> (Fixture, Vec<Sent>) {
    let mut fixture = Fixture::new().joined();
    let sent = fixture.feed(8, &with_hash(COPY));
    (fixture, sent)
}

/// Node 9 with the whole message.
fn holding() -> Fixture {
    let (mut fixture, _) = fetching();
    fixture.feed(8, &[ACCEPTED, &chunk(1, 0), &chunk(2, 1), LAST_CHUNK].join(" "));
    assert_eq!(delivered(&fixture), [payload()]);
    fixture
}

/// The payloads that the node delivered in response to the last datagram.
fn delivered(fixture: &Fixture) -> Vec<Vec<u8>> {
    let payload = |event: &Event| match event {
        Event::Delivered { payload, .. } => Some(payload.clone()),
        _ => None,
    };
    fixture.out.events.iter().filter_map(payload).collect()
}

/// Asserts that `frame` was sent to node `to`, after replacing any `HASH` in it.
#[track_caller]
pub(super) fn assert_sent(sent: &[Sent], to: u32, frame: &str) {
    assert!(sent.contains(&(addr(to), hex(&with_hash(frame)))), "no {frame} in {sent:02x?}");
}

#[test]
fn document_shows_manifests() {
    assert!([COPY, RELAYED_COPY, ANNOUNCE, &with_hash("HASH")].into_iter().all(is_documented));
}

#[test]
fn copy_triggers_fetch_and_announce() {
    let (_, sent) = fetching();
    assert_sent(&sent, 8, FETCH);
    assert_sent(&sent, 10, ANNOUNCE);
}

#[test]
fn reports_loss_and_relays_when_complete() {
    let (mut fixture, _) = fetching();
    let ping_in_packet_0 = "17 08 01 00";
    fixture.feed(8, &[ACCEPTED, ping_in_packet_0, &chunk(1, 0)].join(" "));
    // `LAST_CHUNK` is packet 3, so packet 2, with the middle chunk, is missing.
    assert_sent(&fixture.feed(8, LAST_CHUNK), 8, ACK);
    assert!(delivered(&fixture).is_empty());
    // The ping is packet 4, so the largest packet number rises and the bitmap of missing packets
    // shifts.
    assert_sent(&fixture.feed(8, PING), 8, &ACK.replace("03 fe f9", "04 fe f2"));
    assert_sent(&fixture.feed(8, &chunk(5, 1)), 10, RELAYED_COPY);
    assert_eq!(delivered(&fixture), [payload()]);
}

#[test]
fn fetch_gets_chunks() {
    let mut fixture = holding();
    let fetch_last_chunk = "17 05 06 08 01 01 01 02 01";
    let sent = fixture.feed(10, fetch_last_chunk);
    assert_sent(&sent, 10, ACCEPTED);
    // Node 9 numbers its own packets from 0, so the chunk is packet 0 and the ping packet 1.
    assert_sent(&sent, 10, &LAST_CHUNK.replacen("03", "00", 1));
    // Without an acknowledgement, the node asks for one.
    assert_sent(&fixture.advance(1_500), 10, &PING.replace("04", "01"));
}

#[test]
fn refuses_fetch_of_unknown_message() {
    assert_sent(&Fixture::new().joined().feed(10, FETCH), 10, REFUSED);
}

/// While node 9 fetches from node 8, node 10 sends the whole payload in one rumor frame. Node 9
/// must answer node 8's next chunk by cancelling the fetch.
#[test]
fn whole_rumor_cancels_fetch() {
    let (mut fixture, _) = fetching();
    let text: String = payload().iter().map(|byte| format!("{byte:02x}")).collect();
    let rumor = format!("00 08 01 01 fd15cd853dfe9c9717 03 00 02 02 08 0a fb0608 {text}");
    fixture.feed(10, &rumor);
    assert_eq!(delivered(&fixture), [payload()]);
    assert_sent(&fixture.feed(8, LAST_CHUNK), 8, CANCEL);
}

#[test]
fn consecutive_messages_are_fetched_together() {
    let copies = with_hash(&[COPY, &COPY.replacen("08 01 01", "08 01 02", 1)].join(" "));
    assert_sent(&Fixture::new().joined().feed(8, &copies), 8, FETCH_RUN);
    assert_sent(&Fixture::started_separately().feed(8, &copies), 8, FETCH_RUN);
    // The node has only the first of the two.
    let sent = holding().feed(10, FETCH_RUN);
    assert_sent(&sent, 10, RUN_REPLY);
    assert_sent(&sent, 10, &REFUSED.replace("08 01 01", "08 01 02"));
}

#[test]
fn pushed_chunks_need_no_fetch() {
    let mut fixture = Fixture::new().joined();
    let sent =
        fixture.feed(8, &[&with_hash(COPY), &chunk(1, 0), &chunk(2, 1), LAST_CHUNK].join(" "));
    assert_eq!(delivered(&fixture), [payload()]);
    assert!(!sent.contains(&(addr(8), hex(FETCH))));
}

#[test]
fn chunk_that_overtook_its_copy_is_kept() {
    let mut fixture = Fixture::new().joined();
    fixture.feed(8, &[&chunk(1, 0), &with_hash(COPY), &chunk(2, 1), LAST_CHUNK].join(" "));
    assert_eq!(delivered(&fixture), [payload()]);
}

#[test]
fn chunk_that_came_long_before_its_copy_is_fetched() {
    let mut fixture = Fixture::new().joined();
    fixture.feed(8, &chunk(1, 0));
    fixture.advance(2_100);
    fixture.feed(8, &[&with_hash(COPY), &chunk(2, 1), LAST_CHUNK].join(" "));
    assert_sent(&fixture.advance(1_500), 8, "17 05 06 08 01 01 01 00 01");
}

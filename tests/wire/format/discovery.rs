//! Advertised addresses, and seed polls: a node sends a seed a `discover` datagram, and the seed
//! replies with an `identity`.
//!
//! The node under test is node 9. `datagram(name)` returns an example from `docs/internals/wire-format.md`.

use super::examples_shown::datagram;
use super::*;

// Each header has the magic, the version, the form, the sender and the sender's incarnation.
const DISCOVER_FROM_9: &str = "67c5 02 04 09 01";
const IDENTITY_FROM_12: &str = "67c5 02 05 0c 01";
/// The header of a hello also names the receiver.
const HELLO_FROM_9_TO_12: &str = "67c5 02 00 09 01 0c";

const NONCE_BYTES: usize = 16;
/// The number of zeros that follow the nonce of a `discover`.
const PADDING_BYTES: usize = 154;
/// The first byte of a frame that lists the sender's neighbours.
const NEIGHBOURS_KIND: u8 = 8;

#[test]
fn discover_reply_matches_document() {
    let mut fixture = Fixture::new();
    fixture.feed(8, HEARTBEAT);
    let before = fixture.state();
    let discover = datagram("discover");
    assert_eq!(fixture.feed_bytes(12, &discover), [(addr(12), datagram("identity"))]);
    assert_eq!(fixture.state(), before, "a poll leaves no state");
    // A later release may append fields.
    let longer = [&discover[..discover.len() - TAG_BYTES], &[9; 40]].concat();
    let sent = fixture.feed_bytes(12, &reference_codec::tagged(&key().0, longer));
    assert_eq!(sent, [(addr(12), datagram("identity"))]);
}

#[test]
fn polls_seed_then_sends_hello() {
    let mut fixture = Fixture::with_config(|config| config.neighbours.clear());
    let has_unresolved_names = false;
    fixture.node.set_seeds(at(0), &[addr(12)], has_unresolved_names);
    let sent = fixture.advance(100);
    let [(to, discover)] = &sent[..] else { panic!("{sent:?}") };
    let header = hex(DISCOVER_FROM_9);
    let nonce = &discover[header.len()..][..NONCE_BYTES];
    let expected = [&header[..], nonce, &[0; PADDING_BYTES]].concat();
    assert_eq!((*to, discover), (addr(12), &reference_codec::tagged(&key().0, expected)));

    // The reply comes from another address of the seed, and ends with a field that a later release
    // might add.
    let (instance, component) = ("0102030405060708", "0c 01 00 00");
    let (wants_no_links, no_contacts, future_field) = ("00", "00", "abcd");
    let rest = hex(&[instance, component, wants_no_links, no_contacts, future_field].concat());
    let identity =
        reference_codec::tagged(&key().0, [&hex(IDENTITY_FROM_12), nonce, &rest].concat());
    let mut sent = fixture.feed_bytes(13, &identity);
    sent.extend(fixture.advance(100));
    let is_hello =
        |(to, bytes): &Sent| *to == addr(12) && bytes.starts_with(&hex(HELLO_FROM_9_TO_12));
    assert!(sent.iter().any(is_hello), "{sent:?}");

    // The same reply is not accepted twice.
    assert_eq!(fixture.feed_bytes(13, &identity), []);
    assert_eq!(fixture.node.status().counters.dropped_replayed, 1);
}

#[test]
fn advertises_address_in_greetings_and_shuffles() {
    let mut fixture = Fixture::named();
    assert!(fixture.feed(8, LINK_REQUEST).contains(&(addr(8), hex(ADVERTISED))));
    fixture.establish_session(11);
    assert_eq!(fixture.feed(11, SHUFFLE), [(addr(11), hex(ADVERTISED))]);
}

#[test]
fn advertised_address_is_forwarded_but_not_used_for_replies() {
    let mut fixture = Fixture::new();
    fixture.feed(8, HEARTBEAT);
    // Node 8 advertises 203.0.113.8:7000, in a shuffle reply that lists only itself.
    let advertised_peer = "08 00 cb007108 fb581b";
    fixture.feed(8, &format!("0f 01 {advertised_peer} 01"));

    let listed = hex(advertised_peer);
    let lists_address = |(to, frame): &Sent| {
        *to == addr(10)
            && frame[0] == NEIGHBOURS_KIND
            && frame.windows(listed.len()).any(|peer| peer == listed)
    };
    assert!(fixture.feed(10, LINK_REQUEST).iter().any(lists_address));
    assert_eq!(fixture.feed(8, PROBE), [(addr(8), hex(ANSWER))]);
}

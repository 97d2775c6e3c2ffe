//! Advertised addresses, and seed polls: a node sends a seed a `discover` datagram, and the seed
//! replies with an `identity`.

use super::examples_shown::datagram;
use super::*;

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
    let mut fixture = Fixture::with(|config| config.neighbours.clear());
    fixture.node.set_seeds(at(0), &[addr(12)], false);
    let sent = fixture.advance(100);
    let [(to, discover)] = &sent[..] else { panic!("{sent:?}") };
    let nonce = &discover[6..22];
    let expected = [&hex("67c5 02 04 09 01"), nonce, &[0; 154]].concat();
    assert_eq!((*to, discover), (addr(12), &reference_codec::tagged(&key().0, expected)));

    // The reply comes from another address of the seed, and ends with a field that a later release
    // might add.
    let rest = hex("0102030405060708 0c 01 00 00 00 00 abcd");
    let identity =
        reference_codec::tagged(&key().0, [&hex("67c5 02 05 0c 01"), nonce, &rest].concat());
    let mut sent = fixture.feed_bytes(13, &identity);
    sent.extend(fixture.advance(100));
    let is_hello =
        |(to, bytes): &Sent| *to == addr(12) && bytes.starts_with(&hex("67c5 02 00 09 01 0c"));
    assert!(sent.iter().any(is_hello), "{sent:?}");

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
    fixture.feed(8, "0f 01 08 00 cb007108 fb581b 01");
    let listed = hex("08 00 cb007108 fb581b");
    let lists_address = |(to, frame): &Sent| {
        *to == addr(10) && frame[0] == 8 && frame.windows(listed.len()).any(|peer| peer == listed)
    };
    assert!(fixture.feed(10, LINK_REQUEST).iter().any(lists_address));
    assert_eq!(fixture.feed(8, PROBE), [(addr(8), hex(ANSWER))]);
}

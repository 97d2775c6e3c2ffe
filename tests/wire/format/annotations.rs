//! Annotations. An annotation holds a message's topic and its clock lead: the time by which its
//! *stamp*, the timestamp that orders messages, is ahead of its send time.
//!
//! The node under test is node 9, and the tests act as its neighbours 8 and 10.

use gossip_protocol::Topic;

use super::examples_shown::is_documented;
use super::large_messages::{assert_sent, payload};
use super::*;

// Node 8's message "banana" on the topic `cache`, as node 9 receives and relays it.
const ON_TOPIC: &str =
    "17 0a 20 08 01 01 fd15cd853dfe9c9717 03 00 01 01 08 06 62616e616e61 07 00 05 6361636865";
const ON_TOPIC_RELAYED: &str =
    "17 0a 21 08 01 01 fd15cd853dfe9c9717 03 00 02 02 08 09 06 62616e616e61 07 00 05 6361636865";
// Node 9's message "cherry": with a lead of 1 ns, and repaired 2 s later.
const WITH_LEAD: &str =
    "17 0a 1b 09 01 01 fd16cd853dfe9c9717 03 00 01 01 09 06 636865727279 02 01 00";
const WITH_AGE: &str =
    "17 0a 1e 09 01 01 fd16cd853dfe9c9717 03 01 01 01 09 06 636865727279 05 01 00 fbd007";
/// Node 9's large message on the topic `cache`. `HASH` stands for the payload's hash.
const LARGE_ON_TOPIC: &str =
    "17 03 3d 09 01 01 fd15cd853dfe9c9717 03 00 01 01 09 00 fb0608 HASH 07 00 05 6361636865";
/// Node 9 sets the retained value of `cache` to "blue".
const SETS_VALUE: &str =
    "17 0a 20 09 01 01 fd15cd853dfe9c9717 03 00 01 01 09 04 626c7565 09 00 05 6361636865 00 01";
/// Node 9 clears that value.
const CLEARS_VALUE: &str = "17 0a 24 09 01 01 fd15cd853dfe9c9717 03 00 01 01 09 05 6361636865 0c 00 08 24636c6561726564 00 02";

/// Node 9's first message, which follows 7.5@0 from its earlier start under another number.
const SUCCEEDS: &str =
    "17 0a 20 09 01 01 fd15cd853dfe9c9717 03 00 01 01 09 06 636865727279 07 00 00 00 00 07 00 05";

fn cache() -> Topic {
    "cache".parse().unwrap()
}

#[test]
fn document_shows_examples() {
    let all = [ON_TOPIC, ON_TOPIC_RELAYED, WITH_LEAD, WITH_AGE, LARGE_ON_TOPIC];
    assert!(all.into_iter().chain([SETS_VALUE, CLEARS_VALUE, SUCCEEDS]).all(is_documented));
}

#[test]
fn relays_annotation_with_unknown_fields() {
    assert_eq!(Fixture::new().feed(8, ON_TOPIC), [(addr(10), hex(ON_TOPIC_RELAYED))]);
    // Appends a byte to the annotation, and increments the lengths of the annotation and the frame.
    let with_extra_byte = |frame: &str| {
        let mut bytes = hex(&frame.replace(" 07 00 05 ", " 08 00 05 "));
        bytes[2] += 1;
        bytes.push(0xab);
        bytes
    };
    let frame: String =
        with_extra_byte(ON_TOPIC).iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(Fixture::new().feed(8, &frame), [(addr(10), with_extra_byte(ON_TOPIC_RELAYED))]);
}

/// Node 9 receives message 8.1 and sends its own at the same instant. The new message must be
/// ordered later, so its stamp leads its send time by 1 ns.
#[test]
fn message_after_a_later_one_has_a_clock_lead() {
    let mut fixture = Fixture::started_separately();
    fixture.feed(8, RUMOR);
    fixture.node.send(at(0), b"cherry", 3).unwrap();
    assert_sent(&fixture.flush(), 10, WITH_LEAD);
}

#[test]
fn repaired_copy_includes_message_age() {
    let mut fixture = Fixture::new().joined();
    fixture.feed(8, RUMOR);
    fixture.node.send(at(0), b"cherry", 3).unwrap();
    fixture.flush();
    fixture.now_ms = 2_000;
    let want_cherry = "03 01 09 01 01 00";
    assert_sent(&fixture.feed(10, want_cherry), 10, WITH_AGE);
}

#[test]
fn retained_messages_are_annotated() {
    for (payload, expected) in [("blue", SETS_VALUE), ("", CLEARS_VALUE)] {
        let mut fixture = Fixture::new().joined();
        fixture.node.send_retained(at(0), &cache(), payload.as_bytes(), 3).unwrap();
        assert_sent(&fixture.flush(), 10, expected);
    }
}

#[test]
fn first_message_names_its_predecessor() {
    let mut fixture = Fixture::new().joined();
    fixture.node.continue_after(gossip_protocol::MessageId::new(7, 0, 5));
    fixture.node.send(at(0), b"cherry", 3).unwrap();
    assert_sent(&fixture.flush(), 10, SUCCEEDS);
}

#[test]
fn annotation_follows_manifest() {
    // Without repair, the payload cannot go in parts.
    let mut fixture = Fixture::started_separately_with(|config| {
        std::sync::Arc::make_mut(&mut config.spreading).repair = false;
    });
    fixture.node.send_on(at(0), &cache(), &payload(), 3).unwrap();
    assert_sent(&fixture.flush(), 10, LARGE_ON_TOPIC);
}

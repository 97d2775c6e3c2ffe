//! The frames of the member table, an optional list of all members that nodes keep in sync.
//!
//! A *fingerprint* summarises the sender's table, a *digest* requests the records that differ from
//! the sender's, and a *part* carries records.

use super::*;

#[test]
fn node_without_a_table_says_so() {
    assert_eq!(
        Fixture::new().joined().feed(8, MEMBER_FINGERPRINT),
        [(addr(8), hex(NO_MEMBER_TABLE))]
    );
}

/// Node 8 sends its own record. Node 10 then sends the digest of an empty table, and must get that
/// record.
#[test]
fn record_is_stored_acknowledged_and_served() {
    let mut fixture = Fixture::new().joined();
    fixture.node.keep_member_table(true);
    assert_eq!(fixture.feed(8, MEMBER_PART), [(addr(8), hex(MEMBER_ACK))]);
    let member = fixture.node.member_table().unwrap().members.remove(0);
    assert_eq!((member.node, member.addr, &*member.version), (NodeId(8), Some(addr(8)), "0.1.2"));
    assert_eq!(member.tags, [("role".into(), "db".into())].into());

    // The record starts at byte 8: after seven bytes of headers and lengths, and the table's clock.
    let record = &hex(MEMBER_PART)[8..];
    let sent = fixture.feed(10, MEMBER_DIGEST);
    assert!(sent.iter().any(|(_, frame)| frame.windows(record.len()).any(|it| it == record)));
}

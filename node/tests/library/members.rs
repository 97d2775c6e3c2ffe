//! The member table, its events and tags.

use std::assert_matches;

use gossip_node::members::{self, Event, EventKind, State, TAG_BYTES_MAX};
use gossip_node::protocol::NodeOptions;
use gossip_node::{Error, Handle, NodeId, SpawnError, Subscription};

use crate::harness::{TIMEOUT, builder, pair, wait_until};

/// Returns the next event about `node` for which `is_wanted` holds.
#[track_caller]
fn next_about(
    events: &Subscription<Event>,
    node: NodeId,
    is_wanted: impl Fn(&Event) -> bool,
) -> Event {
    loop {
        let event = events.recv_timeout(TIMEOUT).unwrap();
        if event.member.node == node && is_wanted(&event) {
            return event;
        }
    }
}

fn number(node: &Handle) -> NodeId {
    node.info().unwrap().node
}

/// The first node watches the second join, change its tags and leave. It can forget the second node
/// only after that node has left.
#[test]
fn follows_a_member_from_join_to_forgetting() {
    let first = builder().spawn().unwrap();
    let events = first.follow_members().unwrap();
    let second =
        builder().name("two").tag("role", "db").join([first.local_addr()]).spawn().unwrap();
    let node = number(&second);
    let Event { kind, member, .. } = next_about(&events, node, |_| true);
    assert_eq!((kind, member.addr), (EventKind::Joined, Some(second.local_addr())));
    assert_eq!((member.name.as_deref(), &*member.tags["role"]), (Some("two"), "db"));

    second.set_tags([("zone", "b")]).unwrap();
    assert_eq!(next_about(&events, node, |_| true).member.tags.len(), 2);
    second.remove_tags(["role"]).unwrap();
    let event = next_about(&events, node, |_| true);
    assert_eq!(
        (event.kind, event.member.tags),
        (EventKind::Updated, [("zone".into(), "b".into())].into())
    );
    wait_until("the table is complete", || first.member_table().unwrap().is_complete);
    assert_matches!(first.forget_member(node), Err(Error::Members(members::Error::Alive(_))));

    second.shutdown().unwrap();
    assert_eq!(next_about(&events, node, |_| true).member.state, State::Left);
    let table = first.member_table().unwrap();
    assert_eq!((table.members.len(), table.live().count()), (2, 1));
    first.forget_member(node).unwrap();
    assert_eq!(next_about(&events, node, |_| true).kind, EventKind::Forgotten);
    assert_eq!(first.member_table().unwrap().members.len(), 1);
    first.shutdown().unwrap();
    assert!(events.count() <= 1, "it ends, at most after the node's own departure");
}

/// The tags change 500 times while nobody reads the events. At most one outdated event may precede
/// the latest tags.
#[test]
fn stalled_reader_gets_the_latest_tags_in_few_events() {
    let [first, second] = pair(builder());
    let (events, node) = (first.follow_members().unwrap(), number(&second));
    (1..=500).for_each(|count| second.set_tags([("count", count.to_string())]).unwrap());
    let is_latest = |it: &members::Member| it.tags.get("count").is_some_and(|it| it == "500");
    wait_until("the tags arrive", || first.member_table().unwrap().members.iter().any(is_latest));
    let about_second = events.filter(|event| event.member.node == node);
    assert!(about_second.take_while(|event| !is_latest(&event.member)).count() <= 1);
}

#[test]
fn invalid_tags_change_nothing() {
    let node = builder().tag("role", "db").spawn().unwrap();
    // The update as a whole exceeds the size limit, so the small tag must not be set either.
    let large = [("zone", "b".into()), ("large", "x".repeat(TAG_BYTES_MAX - 10))];
    assert_matches!(node.set_tags(large), Err(Error::Members(members::Error::TagsTooLarge)));
    assert_eq!(node.member_table().unwrap().members[0].tags.len(), 1);
    assert_matches!(builder().tag("a=b", "").spawn(), Err(SpawnError::Tags(_)));
}

#[test]
fn table_can_be_turned_off() {
    let mut options = NodeOptions::default();
    options.member_table = Some(false);
    let [without_table, with_table] = pair(builder().options(options));
    assert_matches!(without_table.follow_members(), Err(Error::Members(members::Error::Off)));
    // The node that has a table lists only itself, and knows that the list is incomplete.
    let table = with_table.member_table().unwrap();
    assert_eq!((table.members.len(), table.is_complete), (1, false));
}

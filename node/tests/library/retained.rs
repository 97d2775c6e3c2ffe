//! Retained values and connectivity events.

use std::assert_matches;
use std::time::Duration;

use gossip_node::{
    Connectivity, Error, Handle, Item, Limits, Reader, Refused, RetainError, SeenValues, StartAt,
};

use crate::harness::*;

fn values(node: &Handle) -> Vec<(String, Vec<u8>)> {
    node.retained("").unwrap().into_iter().map(|it| (it.topic.to_string(), it.payload)).collect()
}

/// Reads up to the next change of connectivity. Returns it with the payloads before it.
fn next_change(reader: &mut Reader) -> (Vec<Vec<u8>>, Connectivity) {
    let (mut payloads, mut change) = (Vec::new(), None);
    wait_until("the connectivity changes", || {
        let batch = reader.read(SHORT_WAIT).unwrap();
        payloads.extend(batch.items.into_iter().map(|item| match item {
            Item::Message(message) => message.payload,
            Item::Gap(gap) => panic!("missed {gap}"),
        }));
        change = batch.connectivity;
        change.is_some()
    });
    (payloads, change.unwrap())
}

/// Two nodes with data directories hold retained values whose messages have been evicted. After a
/// restart, each must still have the latest values, and a node that joins must receive them.
#[test]
#[ignore = "slow"]
fn values_outlast_eviction_and_a_restart_of_all_nodes() {
    let directories = [TempDir::new(), TempDir::new()];
    let limits = Limits { retained_bytes_max: 2 << 20, text_bytes_max: 1 << 17, ..<_>::default() };
    // Skip the handover, or a restarted node would wait at shutdown for its stopped peer.
    let base = builder().limits(limits).handover_timeout(Duration::ZERO);
    let durable = |index: usize| base.clone().data_dir(directories[index].path());
    let first = durable(0).spawn().unwrap();
    let second = durable(1).join([first.local_addr()]).spawn().unwrap();
    let mut expected = vec![("a".into(), b"new".into()), ("large".into(), vec![0xff; 100_000])];
    // Add enough values that listing them takes more than one page.
    expected.extend((0..600).map(|n| (format!("n/{n:03}"), n.to_string().into_bytes())));
    first.send_retained("a", "old").unwrap();
    first.send_retained("cleared", "secret").unwrap();
    std::thread::scope(|scope| {
        // Concurrent senders share their syncs.
        for part in expected[1..].chunks(30) {
            scope.spawn(|| {
                part.iter().for_each(|it| _ = first.send_retained(&it.0, &it.1).unwrap());
            });
        }
    });
    // This sends more than a node can retain, so it evicts all earlier messages.
    let flood = || first.send_all("noise", &vec![[0; 50_000]; 50], &mut Vec::new()).unwrap();
    flood();
    // These replace values that have left the log.
    first.send_retained("a", "new").unwrap();
    first.clear_retained("cleared").unwrap();
    flood();
    wait_until("the second node has the values", || values(&second) == expected);
    assert!(first.status().unwrap().counters.limit_bytes_evicted > 600);
    [first, second].iter().for_each(|node| node.shutdown().unwrap());

    // Each directory has all values, also after a second restart. The 603 topics are the 602 in
    // `expected` and the cleared one.
    for index in [0, 1, 0] {
        let node = durable(index).spawn().unwrap();
        assert!(values(&node) == expected, "directory {index}");
        assert_eq!(node.statistics().unwrap().get("retained_topics"), Some(603));
        node.shutdown().unwrap();
    }
    let restarted = durable(1).spawn().unwrap();
    let joiner = builder().join([restarted.local_addr()]).spawn().unwrap();
    wait_until("a new node has the values", || values(&joiner) == expected);
}

#[test]
fn subscription_yields_values_then_changes() {
    let node = builder().spawn().unwrap();
    for (topic, value) in [("a/1", "old"), ("a/2", "gone"), ("b", "other"), ("a/1", "new")] {
        node.send_retained(topic, value).unwrap();
    }
    node.clear_retained("a/2").unwrap();
    node.send("a/1", "ordinary").unwrap();
    let changes = node.subscribe_prefix("a/", StartAt::Retained).unwrap();
    // The current state comes first: no replaced value, and no ordinary message.
    for (topic, payload) in [("a/1", "new"), ("a/2", "")] {
        let value = next_message(&changes);
        assert_eq!((value.topic.as_str(), &value.payload[..]), (topic, payload.as_bytes()));
    }
    node.clear_retained("a/2").unwrap();
    node.clear_retained("a/1").unwrap();
    let cleared = next_message(&changes);
    assert_eq!((cleared.topic.as_str(), cleared.payload.len()), ("a/1", 0));

    // An ordinary subscription gets every value that was set, but not the messages that clear one.
    node.send("a/3", "last").unwrap();
    let all = node.subscribe_prefix("a/", StartAt::Beginning).unwrap();
    for expected in ["old", "gone", "new", "ordinary", "last"] {
        assert_eq!(next_message(&all).payload, expected.as_bytes());
    }
}

#[test]
fn sender_refuses_invalid_and_excess_values() {
    // The limit on topics derives from `id_ranges_max`, and is two here.
    let node = builder().limits(Limits { id_ranges_max: 20, ..<_>::default() }).spawn().unwrap();
    assert_matches!(node.send_retained("", "x"), Err(Error::Retain(RetainError::NoTopic)));
    assert_matches!(node.send_retained("a", ""), Err(Error::Refused(Refused::Empty)));
    node.send_retained("a", "x").unwrap();
    node.clear_retained("unset").unwrap();
    node.send_retained("b", "x").unwrap();
    let full = node.send_retained("c", "x");
    assert_matches!(full, Err(Error::Retain(RetainError::TooManyTopics { topics_max: 2 })));
    assert_eq!(node.status().unwrap().counters.accepted, 3);
}

/// The reader's node is cut off while its only neighbour sends a message. When the link recovers,
/// the reader must get that message before it gets `CaughtUp`.
#[test]
fn reader_is_caught_up_after_the_missed_messages() {
    let nodes = line(2);
    let mut reader = nodes[1].reader(None, StartAt::Beginning).unwrap();
    reader.report_connectivity();
    while next_change(&mut reader).1 != Connectivity::CaughtUp {}
    mute(&nodes[0]);
    assert_eq!(next_change(&mut reader), (Vec::new(), Connectivity::CutOff));
    nodes[0].send("", "missed").unwrap();
    nodes[0].set_faults(Vec::new()).unwrap();
    assert_eq!(next_change(&mut reader), (vec![b"missed".into()], Connectivity::CaughtUp));
}

#[test]
#[ignore = "slow"]
fn value_above_the_limit_is_unknown() {
    let [small, other] = pair(builder().limits(Limits { text_bytes_max: 5, ..<_>::default() }));
    small.send_retained("colour", "red").unwrap();
    wait_until("the value arrives", || !values(&other).is_empty());
    other.send_retained("colour", "turquoise").unwrap();
    let unknown = |prefix| small.unknown_retained(prefix).unwrap();
    wait_until("the value is unknown", || unknown("col") == ["colour".parse().unwrap()]);
    assert!(values(&small).is_empty() && unknown("size").is_empty());
}

/// The seed's clock is an hour ahead, so a value that the joiner stamped by itself would lose.
#[test]
fn value_set_after_a_start_waits_for_the_stamp() {
    let seed = builder().clock_skew_secs(3_600).spawn().unwrap();
    seed.send_retained("a", "old").unwrap();
    mute(&seed);
    let joiner = builder().join([seed.local_addr()]).discovery_time(TIMEOUT).spawn().unwrap();
    assert_matches!(joiner.wait_caught_up(SHORT_WAIT), Err(Error::NotCaughtUp));
    joiner.send_retained_timeout("a", "hasty", Duration::ZERO).unwrap();
    joiner.clear_retained_timeout("a", Duration::ZERO).unwrap();
    seed.set_faults(Vec::new()).unwrap();
    joiner.send_retained("a", "new").unwrap();
    joiner.wait_caught_up(TIMEOUT).unwrap();
    assert_eq!(values(&joiner), [("a".into(), b"new".into())]);
}

#[test]
fn older_value_follows_only_the_clearing_of_a_lost_one() {
    let node = builder().spawn().unwrap();
    let [old, new] = ["old", "new"].map(|value| {
        node.send_retained("a", value).unwrap();
        node.retained("").unwrap().remove(0)
    });
    let (mut seen, mut items) = (SeenValues::default(), vec![Item::Message(old.clone())]);
    seen.filter(&mut vec![Item::Message(new.clone())]);
    seen.on_disconnect();
    seen.filter(&mut items);
    assert_eq!(items, []);
    seen.clear_vanished(&<_>::default(), &mut items);
    let mut cleared = new;
    cleared.payload.clear();
    assert_eq!(items, [cleared, old].map(Item::Message));
}

#[test]
fn node_on_port_0_does_not_wait_to_be_found() {
    let node = builder().discovery_time(Duration::MAX).spawn().unwrap();
    node.wait_caught_up(Duration::ZERO).unwrap();
    node.send_retained("a", "x").unwrap();
    assert_eq!(values(&node), [("a".into(), b"x".into())]);
}

//! The send methods, and what they wait for.

use std::assert_matches;
use std::collections::BTreeSet;
use std::thread;
use std::time::Duration;

use gossip_node::protocol::Timing;
use gossip_node::runtime::clock;
use gossip_node::{Error, Handle, Limits, MessageId, Reader, Refused, Subscription};

use crate::harness::*;

#[test]
fn clones_send_from_many_threads() {
    fn is_shareable<T: Clone + Send + Sync + 'static>() {}
    fn is_sendable<T: Send + 'static>() {}
    is_shareable::<Handle>();
    is_sendable::<(Subscription, Reader, Error)>();

    let directory = TempDir::new();
    let [node, peer] = pair(builder().data_dir(directory.path()));
    let sent: BTreeSet<MessageId> = thread::scope(|scope| {
        let threads = [(); 8].map(|()| {
            let node = node.clone();
            scope.spawn(move || [(); 10].map(|()| node.send("t", "x").unwrap()))
        });
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });
    assert_eq!(sent.len(), 80);
    let subscription = peer.subscribe("t").unwrap();
    sent.into_iter().for_each(|id| assert_eq!(next_message(&subscription).id, id));
}

#[test]
fn full_window_applies_backpressure() {
    // No timer may open the window before the test times out. The peer is neither suspected
    // nor probed, and the window starts at its maximum size, so it is never renewed. A slow link
    // may hold a sixteenth of `messages_max`, which is no more than the window.
    let timing = Timing {
        suspect_after: TIMEOUT,
        ack_timeout_min: TIMEOUT,
        ack_timeout_max: TIMEOUT,
        ..Timing::default()
    };
    let in_flight_max = 8;
    let limits = Limits { in_flight_max, messages_max: 16 * in_flight_max, ..Limits::default() };
    let without_timers = builder().timing(timing).limits(limits);
    let node = without_timers.clone().spawn().unwrap();
    let peer = without_timers.join([node.local_addr()]).spawn().unwrap();
    node.send_confirmed("other", "linked", 1, TIMEOUT).unwrap();
    let subscription = peer.subscribe("t").unwrap();
    mute(&node);

    // `try_send` fails as soon as the window is full.
    let mut ids = Vec::new();
    let error = loop {
        match node.try_send("t", "fits") {
            Ok(id) => ids.push(id),
            Err(error) => break error,
        }
        assert!(ids.len() <= in_flight_max, "the window never closes");
    };
    assert_matches!(error, Error::Refused(Refused::Full), "{error}");

    // `send_timeout` fails after its timeout.
    let start = clock::monotonic();
    let error = node.send_timeout("t", "refused", SHORT_WAIT).unwrap_err();
    assert_matches!(error, Error::Refused(Refused::Full), "{error}");
    assert!(clock::monotonic().since(start) >= SHORT_WAIT);

    // `send` blocks until the window opens again.
    let blocked_sends = || node.status().unwrap().counters.limit_in_flight_held_up;
    let before = blocked_sends();
    thread::scope(|scope| {
        let sender = scope.spawn(|| node.send("t", "waits").unwrap());
        wait_until("the sender waits", || blocked_sends() > before);
        node.set_faults(Vec::new()).unwrap();
        ids.push(sender.join().unwrap());
    });
    for id in ids {
        let message = next_message(&subscription);
        assert_eq!(message.id, id);
        assert_ne!(message.payload, b"refused");
    }
}

#[test]
fn burst_stays_ordered_under_loss() {
    let directory = TempDir::new();
    for sender in [builder(), builder().data_dir(directory.path())] {
        let [node, peer] = pair(sender);
        node.set_faults(vec![loss(0.05, &[])]).unwrap();
        let (subscription, payloads) = (peer.subscribe("t").unwrap(), numbered(5_000));
        let mut ids = Vec::new();
        node.send_all("t", &payloads, &mut ids).unwrap();
        assert_eq!(ids.len(), payloads.len());
        for (id, payload) in ids.into_iter().zip(payloads) {
            let message = next_message(&subscription);
            assert_eq!((message.id, message.payload), (id, payload.into_bytes()));
        }
    }
}

#[test]
fn burst_stops_at_invalid_payload() {
    let directory = TempDir::new();
    for sender in [builder(), builder().data_dir(directory.path())] {
        let (node, mut ids) = (sender.spawn().unwrap(), Vec::new());
        let error = node.send_all("t", &["one", "two", "", "four"], &mut ids).unwrap_err();
        assert_matches!(error, Error::Refused(Refused::Empty), "{error}");
        assert_eq!((ids.len(), node.status().unwrap().messages), (2, 2));
    }
}

#[test]
fn invalid_messages_are_refused() {
    let node = builder().spawn().unwrap();
    let too_long = vec![0; Limits::default().message_bytes_max() + 1];
    assert_matches!(node.send("t", too_long), Err(Error::Refused(Refused::TooLong { .. })));
    assert_matches!(node.try_send("t", ""), Err(Error::Refused(Refused::Empty)));
    for topic in ["a\nb", &"t".repeat(256)] {
        assert_matches!(node.send(topic, "x"), Err(Error::Topic(_)));
        assert_matches!(node.subscribe(topic), Err(Error::Topic(_)));
        // An empty burst has no message to refuse.
        node.send_all(topic, &[""; 0], &mut Vec::new()).unwrap();
    }
    assert_eq!(node.status().unwrap().messages, 0);
}

#[test]
fn all_payload_sizes_keep_topic() {
    let (nodes, topic) = (line(3), "t".repeat(255));
    let subscription = nodes[2].subscribe(&topic).unwrap();
    // Sizes around two limits: 1,200 bytes for a datagram to another host, and 60,000 bytes for a
    // message in release 0.1.0.
    for bytes in [1, 1_200, 1_201, 60_000, 60_001, Limits::default().message_bytes_max()] {
        let payload: Vec<u8> = (0..bytes).map(|index| (index % 251) as u8).collect();
        let id = nodes[0].send_confirmed(&topic, &payload, 1, TIMEOUT).unwrap();
        let message = next_message(&subscription);
        assert_eq!((message.id, message.topic.as_str()), (id, topic.as_str()));
        assert!(message.payload == payload, "{bytes} bytes differ");
    }
}

/// On a line of four nodes, the first sends one message that its neighbour must confirm, and then
/// one that all three other nodes must confirm.
#[test]
fn confirmation_counts_distant_nodes() {
    let nodes = line(4);
    for (messages_sent, replicas) in [(1, 1), (2, 3)] {
        nodes[0].send_confirmed("t", "x", replicas, TIMEOUT).unwrap();
        for holder in &nodes[1..=replicas] {
            assert_eq!(holder.status().unwrap().messages, messages_sent);
        }
    }
}

#[test]
fn confirmed_send_waits_for_members_without_sending() {
    let node = builder().spawn().unwrap();
    let refused = node.send_confirmed("t", "hasty", 1, Duration::ZERO);
    assert_matches!(refused, Err(Error::TooFewMembers { alive: 0, wanted: 1 }));

    std::thread::scope(|scope| {
        let patient = scope.spawn(|| node.send_confirmed("t", "patient", 1, TIMEOUT));
        let _peer = builder().join([node.local_addr()]).spawn().unwrap();
        assert_eq!(patient.join().unwrap().unwrap().sequence, 1);
    });
}

#[test]
fn unconfirmed_message_keeps_spreading() {
    let [node, peer] = pair(builder());
    // There is only one other node, so two confirmations are impossible. If that node is not
    // scheduled before the timeout, a count of zero is correct, so send again.
    wait_until("a send reports one confirmation of two", || {
        match node.confirm(node.send("t", "x").unwrap(), 2, Duration::from_secs(2)) {
            Err(Error::Unconfirmed { replicas: 1, wanted: 2, .. }) => true,
            Err(Error::Unconfirmed { replicas: 0, wanted: 2, .. }) => false,
            other => panic!("{other:?}"),
        }
    });

    // A message that times out while the node drops all its datagrams still arrives afterwards.
    mute(&node);
    let Err(Error::Unconfirmed { id, replicas: 0, wanted: 1 }) =
        node.send_confirmed("late", "x", 1, SHORT_WAIT)
    else {
        panic!("a muted node got a confirmation");
    };
    node.set_faults(Vec::new()).unwrap();
    assert_eq!(next_message(&peer.subscribe("late").unwrap()).id, id);
}

//! What a stopping node hands over and reports. `tests/resources.rs` checks what it releases.

use std::assert_matches;
use std::thread;
use std::time::Duration;

use gossip_node::{Error, Item, Refused, ShutdownError, StartAt};

use crate::harness::*;

/// Whether the node is shut down or dropped, a subscription and a reader that have not been read
/// yet must yield all its messages, and then end.
#[test]
fn subscriptions_drain_before_ending() {
    for is_dropped in [false, true] {
        let (node, mut ids) = (builder().spawn().unwrap(), Vec::new());
        let subscription = node.subscribe("t").unwrap();
        let mut reader = node.reader(Some("t"), StartAt::Beginning).unwrap();
        node.send_all("t", &numbered(2_000), &mut ids).unwrap();
        if is_dropped {
            drop(node)
        } else {
            node.shutdown().unwrap()
        }

        let id = |item| match item {
            Item::Message(message) => message.id,
            Item::Gap(gap) => panic!("missed {gap}"),
        };
        assert_eq!(subscription.map(id).collect::<Vec<_>>(), ids);
        let read = std::iter::from_fn(|| reader.read(TIMEOUT)).flat_map(|batch| batch.items);
        assert_eq!(read.map(id).collect::<Vec<_>>(), ids);
    }
}

/// Three threads block: on the node's end, on a silent topic, and on a confirmation that no peer
/// can give. A shutdown through another handle must wake all three.
#[test]
fn stops_clones_and_wakes_waiters() {
    let node = builder().spawn().unwrap();
    // Dropping a handle that is not the last one must leave the node running.
    drop(node.clone());
    let (clone, mut idle) = (node.clone(), node.subscribe("idle").unwrap());
    thread::scope(|scope| {
        let waiter = scope.spawn(|| clone.wait());
        let subscriber = scope.spawn(|| idle.next());
        let sender = scope.spawn(|| clone.confirm(clone.send("t", "x")?, 1, Duration::MAX));
        wait_until("the message is accepted", || node.status().unwrap().messages == 1);
        node.shutdown().unwrap();
        assert_eq!(waiter.join().unwrap(), Ok(()));
        assert_eq!(subscriber.join().unwrap(), None);
        assert_matches!(sender.join().unwrap(), Err(Error::Unconfirmed { .. }));
    });
    assert_matches!(clone.send("t", "x"), Err(Error::Stopped));
    assert_matches!(clone.subscribe("t"), Err(Error::Stopped));
    assert_matches!(clone.members(), Err(Error::Stopped));
    assert_eq!(clone.shutdown(), Ok(()));
}

/// The node accepts a message and begins to stop while its only link is down. The shutdown must
/// wait for the link to recover, and pass the message to the peer.
#[test]
fn hands_over_after_outage() {
    let [node, peer] = pair(builder().handover_timeout(TIMEOUT));
    mute(&node);
    mute(&peer);
    wait_until("the link is down", || neighbours(&node) + neighbours(&peer) == 0);
    let id = node.send("t", "accepted during the outage").unwrap();
    thread::scope(|scope| {
        let stopping = scope.spawn(|| node.shutdown());
        // Poll with an empty message, which is always refused and so has no side effect.
        wait_until("the node is stopping", || {
            matches!(node.send("t", ""), Err(Error::Refused(Refused::Leaving)))
        });
        peer.set_faults(Vec::new()).unwrap();
        node.set_faults(Vec::new()).unwrap();
        assert_eq!(stopping.join().unwrap(), Ok(()));
    });
    assert_eq!(next_message(&peer.subscribe("t").unwrap()).id, id);
}

#[test]
fn node_dropped_before_joining_hands_over() {
    let seed = builder().spawn().unwrap();
    let node = builder().handover_timeout(TIMEOUT).join([seed.local_addr()]).spawn().unwrap();
    let id = node.send("t", "x").unwrap();
    drop(node);
    assert_eq!(next_message(&seed.subscribe("t").unwrap()).id, id);
}

#[test]
fn reports_undelivered_messages() {
    let [node, _peer] = pair(builder().handover_timeout(SHORT_WAIT));
    node.send_confirmed("t", "safe", 1, TIMEOUT).unwrap();
    mute(&node);
    let ids = ["one", "two"].map(|payload| node.send("t", payload).unwrap());
    let undelivered = Err(ShutdownError::Undelivered(ids.into()));
    assert_eq!(node.shutdown(), undelivered);
    assert_eq!(node.wait(), undelivered);
}

/// The message cannot reach the peer before the shutdown, which still succeeds because the message
/// is on disk. The restarted node must deliver it.
#[test]
fn undelivered_message_is_sent_after_restart() {
    let directory = TempDir::new();
    let durable = builder().data_dir(directory.path());
    let [node, peer] = pair(durable.clone().handover_timeout(SHORT_WAIT));
    mute(&node);
    let id = node.send("t", "x").unwrap();
    node.shutdown().unwrap();
    let _node = durable.join([peer.local_addr()]).spawn().unwrap();
    assert_eq!(next_message(&peer.subscribe("t").unwrap()).id, id);
}

#[test]
fn debug_output_omits_messages() {
    let node = builder().spawn().unwrap();
    node.send("t", [b'x'; 10_000]).unwrap();
    node.shutdown().unwrap();
    assert!(format!("{node:?}").len() < 1_000);
}

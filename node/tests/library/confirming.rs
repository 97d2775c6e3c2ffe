//! `confirm_all` confirms every message of a burst, or names the first that it cannot.

use gossip_node::{Error, Handle, Limits, MessageId};

use crate::harness::{SHORT_WAIT, TIMEOUT, builder, line, mute, numbered, pair, wait_until};

fn send_all(node: &Handle, payloads: &[impl AsRef<[u8]>]) -> Vec<MessageId> {
    let mut ids = Vec::new();
    node.send_all("t", payloads, &mut ids).unwrap();
    ids
}

#[track_caller]
fn first_unconfirmed(node: &Handle, ids: &[MessageId], replicas: usize) -> MessageId {
    match node.confirm_all(ids, replicas, SHORT_WAIT) {
        Err(Error::Unconfirmed { id, .. }) => id,
        other => panic!("{other:?}"),
    }
}

#[test]
fn burst_is_confirmed_by_near_and_distant_nodes() {
    let nodes = line(4);
    for (messages_sent, replicas) in [(1_500, 1), (3_000, 3)] {
        let ids = send_all(&nodes[0], &numbered(1_500));
        nodes[0].confirm_all(&ids, replicas, TIMEOUT).unwrap();
        assert_eq!(nodes[replicas].status().unwrap().messages, messages_sent);
    }
    nodes[0].confirm_all(&[], 9, TIMEOUT).unwrap();
}

#[test]
fn refused_message_within_a_burst_is_named() {
    let [_peer, node] = pair(builder().limits(Limits { text_bytes_max: 100, ..Limits::default() }));
    let ids = send_all(&node, &["apple", "pear", &"x".repeat(200), "plum"]);

    node.confirm_all(&[ids[0], ids[1], ids[3]], 1, TIMEOUT).unwrap();
    wait_until("the error names it", || first_unconfirmed(&node, &ids, 1) == ids[2]);
}

#[test]
fn holder_that_returns_under_another_number_counts_once() {
    let [node, holder] = pair(builder());
    let ids = send_all(&node, &numbered(10));
    node.confirm_all(&ids, 1, TIMEOUT).unwrap();

    // To the sender, this is a crash that it has yet to notice.
    mute(&holder);
    let restarted = builder().join([node.local_addr()]).spawn().unwrap();
    wait_until("it has the messages again", || restarted.status().unwrap().messages == 10);

    assert_eq!(first_unconfirmed(&node, &ids, 2), ids[0]);
    holder.set_faults(Vec::new()).unwrap();
}

//! Tests of receiving and relaying copies. A *bare* copy is one without its payload.

use super::*;

/// A copy sent back to node 2 would serve as an acknowledgement. A tree sends none, nor does a
/// flood if node 2 is the only neighbour. The node sends a `Got` instead, but only if repair is on.
#[test]
fn id_acknowledgements_require_repair() {
    for (strategy, neighbours) in [("tree", &[2, 3][..]), ("flood", &[2])] {
        for repair in [true, false] {
            let mut fixture = Fixture::with(neighbours, |config| {
                spread_by(strategy)(config);
                std::sync::Arc::make_mut(&mut config.spreading).repair = repair;
            });
            let acknowledged = receivers!(fixture.receive_copy(2, 1, "banana"), Frame::Got(_));
            assert_eq!(acknowledged.len(), usize::from(repair), "{strategy}");
        }
    }
}

/// The node is far behind, so it fetches a message without relaying it. A bare copy from node 3
/// then shows that the flood is passing. The node relays the payload to node 4, and a bare copy to
/// node 2, which supplied the message.
#[test]
fn bare_copy_relays_fetched_payload() {
    let mut fixture = Fixture::new(&[2, 3, 4]);
    fixture.receive(2, offer(ids(1..=300)));
    fixture.receive_repair(2, 1, "banana");
    fixture.learn_round_trip(4, 10);
    fixture.wait(30);
    let sent = fixture.receive_copy(3, 1, "");
    assert_eq!(receivers!(sent, Frame::Rumor(Rumor { payload: b"banana", .. })), [4]);
    assert_eq!(receivers!(sent, Frame::Rumor(Rumor { payload: b"", .. })), [2]);
    assert_eq!(fixture.node().in_flight(), 1);
    assert_eq!(fixture.node().message(id(1)).unwrap().copies_sent, 2);
    assert_eq!(fixture.receive(4, Frame::Want(ids(1..=1))), [], "that copy is in flight");
}

#[test]
fn exceeded_limits_are_counted() {
    let mut fixture = Fixture::with(&[2, 3, 4, 5, 6], |config| {
        let limits = config.limits_mut();
        (limits.text_bytes_max, limits.paths_max) = (6, 4);
    });
    fixture.network.send(1, "apple");
    for from in 2..=6 {
        fixture.receive_copy(from, 1, "banana");
        fixture.receive_copy(from, 2, "pineapple");
    }
    let counters = fixture.counters();
    assert_eq!(counters.accepted, 1);
    assert_eq!(counters.dropped_oversize, 1, "message 2 is too long");
    assert_eq!(counters.rumors_duplicate, 8, "four for each message");
    assert_eq!(counters.limit_paths_dropped, 1, "the fifth path of message 1");
}

/// A copy is never relayed back to its sender, so node 2 gets copies only once nodes 3 and 4 have
/// sent theirs.
#[test]
fn incoming_link_is_served_last() {
    let mut fixture = Fixture::new(&[2, 3, 4]);
    // Each row: the sender of a copy, and the peers that it is relayed to. With `relays: 2`, each
    // link carries at most two copies.
    for (from, to) in [(2, &[3, 4][..]), (2, &[3, 4]), (3, &[2]), (4, &[2]), (4, &[])] {
        let (id, path, payload) = (id(1), &[9, from as u8], b"banana");
        let rumor = Rumor {
            id,
            sent_at: Wall(1),
            relays: 2,
            repaired: false,
            hops: 2,
            path,
            payload,
            annotation: &[],
        };
        assert_eq!(receivers!(fixture.receive(from, Frame::Rumor(rumor)), Frame::Rumor(_)), to);
    }
}

/// "banana" is above the limit for short payloads, and "apple" is not. Nodes 3 and 4 get the longer
/// message as a *manifest*: the length and hash, with which they can fetch the payload.
#[test]
fn longer_payload_is_relayed_as_a_manifest() {
    let mut fixture =
        Fixture::with(&[2, 3, 4], |config| config.limits_mut().short_text_bytes_max = 5);
    // For each frame: its receiver, and its payload length if it is a rumor.
    let payload_lengths = |sent: Sent| -> Vec<(u32, Option<usize>)> {
        let length =
            |frame| if let Frame::Rumor(it) = frame { Some(it.payload.len()) } else { None };
        sent.into_iter().map(|(to, frame)| (to, length(frame))).collect()
    };
    let sent = fixture.receive_copy(2, 1, "banana");
    // Kind 3 is a copy with a manifest in place of the payload.
    assert_eq!(receivers!(sent, Frame::Extension { kind: 3, .. }), [3, 4]);
    assert_eq!(receivers!(sent, Frame::Got(_)), [2], "the sender does not wait for a transfer");
    assert_eq!(payload_lengths(sent), [(3, None), (4, None), (2, None)]);
    // A duplicate from node 3 is relayed to node 2, which has the payload and gets a bare copy.
    assert_eq!(payload_lengths(fixture.receive_copy(3, 1, "banana")), [(2, Some(0))]);
    assert_eq!(payload_lengths(fixture.receive_copy(2, 2, "apple")), [(3, Some(5)), (4, Some(5))]);
}

/// With one tree per source, a source's first message still uses the shared tree. A duplicate of
/// message 2 prunes the link to node 3 from the source's own tree, so message 2 has one *eager*
/// link, which carries payloads, while message 1 keeps both.
#[test]
fn first_message_uses_shared_tree() {
    let mut fixture = Fixture::with(&[2, 3], spread_by("tree:roots=per-source"));
    for (from, number) in [(2, 1), (2, 2), (3, 2)] {
        fixture.receive_copy(from, number, "banana");
    }
    for (number, eager_links) in [(1, 2), (2, 1)] {
        let sent = fixture.node().broadcast.sent(id(number)).list;
        assert_eq!(
            sent.iter().filter(|(_, what, _)| *what == crate::What::Eager).count(),
            eager_links
        );
    }
}

/// Node 1 sends eight messages before it has exchanged any datagram with node 2. Repair is off, so
/// only the messages that node 1 has queued can arrive.
#[test]
fn first_messages_of_burst_wait_for_session() {
    let mut network = crate::testing::network::TestNetwork::with(2, &[(1, 2)], |config| {
        std::sync::Arc::make_mut(&mut config.spreading).repair = false;
    });
    let (now, topic, texts) = (network.now(), "run".parse().unwrap(), vec![vec![b'x'; 200]; 8]);
    let mut sent = 0;
    // `send_run` accepts a prefix of the texts, and returns the first id and the number accepted.
    while let [first, more @ ..] = &texts[sent..] {
        sent += network.node(1).send_run(now, &topic, (first, more), 1).unwrap().1;
    }
    network.run(std::time::Duration::from_secs(1));
    // The queue that waits for the session holds one datagram's worth of frames.
    assert!(network.stored_count(2) >= 4, "{}", network.stored_count(2));
}

/// No copy goes back to acknowledge it.
#[test]
fn repaired_copy_of_an_evicted_message_is_answered_at_once() {
    let mut it = Fixture::with(&[2], |config| config.limits_mut().messages_max = 16);
    for sequence in 1..=40 {
        it.receive_copy(2, sequence, "x");
    }
    // Kind 15 is a receipt.
    let sent = it.receive_repair(2, 1, "x");
    assert_eq!(receivers!(sent, Frame::Extension { kind: 15, .. }), [2]);
}

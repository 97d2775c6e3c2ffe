//! Copies that come in, and what they lead to.

use super::*;

#[test]
fn copies_are_acknowledged_by_id_only_where_repair_is_on() {
    for (strategy, neighbours) in [("tree", &[2, 3][..]), ("flood", &[2])] {
        for repair in [true, false] {
            let mut lone = Lone::with(neighbours, |config| {
                spread_by(strategy)(config);
                std::sync::Arc::make_mut(&mut config.spreading).repair = repair;
            });
            let acknowledged = receivers!(lone.copy(2, 1, false, "banana"), Frame::Got(_));
            assert_eq!(acknowledged.len(), usize::from(repair), "{strategy}");
        }
    }
}

#[test]
fn a_bare_copy_of_a_message_that_was_fetched_sends_its_text_to_those_who_may_lack_it() {
    let mut lone = Lone::new(&[2, 3, 4]);
    lone.hear(2, offer(ids(1..=300)));
    lone.copy(2, 1, true, "banana");
    lone.learn_round_trip(4, 10);
    lone.wait(30);
    let said = lone.copy(3, 1, false, "");
    assert_eq!(receivers!(said, Frame::Rumor(Rumor { payload: b"banana", .. })), [4]);
    assert_eq!(receivers!(said, Frame::Rumor(Rumor { payload: b"", .. })), [2]);
    assert_eq!(lone.node().in_flight(), 1);
    assert_eq!(lone.node().message(id(1)).unwrap().copies_sent, 2);
    assert_eq!(lone.hear(4, Frame::Want(ids(1..=1))), [], "that copy is under way");
}

#[test]
fn messages_and_copies_beyond_limits_are_counted() {
    let mut lone = Lone::with(&[2, 3, 4, 5, 6], |config| {
        let limits = config.limits_mut();
        (limits.text_bytes_max, limits.paths_max) = (6, 4);
    });
    lone.table.send(1, "apple");
    for from in 2..=6 {
        lone.copy(from, 1, false, "banana");
        lone.copy(from, 2, false, "pineapple");
    }
    let c = lone.counters();
    assert_eq!(
        (c.accepted, c.dropped_oversize, c.rumors_duplicate, c.limit_paths_dropped),
        (1, 1, 8, 1)
    );
}

#[test]
fn the_last_link_gets_its_copies_after_all_others_have_theirs() {
    let mut lone = Lone::new(&[2, 3, 4]);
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
        assert_eq!(receivers!(lone.hear(from, Frame::Rumor(rumor)), Frame::Rumor(_)), to);
    }
}

#[test]
fn a_long_text_goes_whole_only_to_a_neighbour_without_chunks() {
    let mut lone = Lone::with(&[2, 3, 4], |config| config.limits_mut().short_text_bytes_max = 5);
    lone.node().fx.sessions.set_features(NodeId(4), 0);
    let texts = |said: Said| -> Vec<(u32, Option<usize>)> {
        let text = |frame| if let Frame::Rumor(it) = frame { Some(it.payload.len()) } else { None };
        said.into_iter().map(|(to, frame)| (to, text(frame))).collect()
    };
    let said = lone.copy(2, 1, false, "banana");
    assert_eq!(receivers!(said, Frame::Extension { kind: 3, .. }), [3]);
    assert_eq!(receivers!(said, Frame::Got(_)), [2], "nobody upstream waits for a transfer");
    assert_eq!(texts(said), [(3, None), (4, Some(6)), (2, None)]);
    assert_eq!(texts(lone.copy(3, 1, false, "banana")), [(2, Some(0))]);
    assert_eq!(texts(lone.copy(2, 2, false, "apple")), [(3, Some(5)), (4, Some(5))]);
}

#[test]
fn a_first_message_is_shown_with_the_shared_tree_and_later_ones_with_their_own() {
    let mut lone = Lone::with(&[2, 3], spread_by("tree:roots=per-source"));
    for (from, number) in [(2, 1), (2, 2), (3, 2)] {
        lone.copy(from, number, false, "banana");
    }
    for (number, links) in [(1, 2), (2, 1)] {
        let sent = lone.node().broadcast.sent(id(number)).list;
        assert_eq!(sent.iter().filter(|(_, what, _)| *what == crate::What::Eager).count(), links);
    }
}

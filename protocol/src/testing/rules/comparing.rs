//! Summaries, listings and agreements to differ.

use super::*;
use crate::datagram::frame::Ranges;

/// Whether a summary of node 2 has the node list its ids.
fn lists(lone: &mut Lone, summary: Summary) -> bool {
    receivers!(lone.hear(2, Frame::Summary(summary)), Frame::Ranges(_)) == [2]
}

/// The listing of a node that has evicted its only message.
fn evicted(page: Page) -> Frame<'static> {
    Frame::Ranges(Box::new(Ranges { summary: knows(1), page, held: vec![], gone: ids(1..=1) }))
}

/// How many ids the node's summary lists as recent.
fn recent(lone: &mut Lone) -> u64 {
    let listed =
        |(_, frame)| if let Frame::Summary(summary) = frame { summary.recent } else { vec![] };
    lone.hear(2, beat(true, Some(0))).into_iter().flat_map(listed).map(|range| range.more + 1).sum()
}

#[test]
fn one_listing_is_under_way_at_a_time_and_none_while_messages_are_fetched() {
    let mut lone = Lone::new(&[2]);
    for (after, expected) in [(0, true), (499, false), (1, true)] {
        lone.wait(after);
        assert_eq!(lists(&mut lone, knows(1)), expected, "{after} ms later");
    }
    lone.wait(500);
    lone.hear(2, Frame::Have(ids(1..=1)));
    assert!(!lists(&mut lone, knows(1)));
    assert_eq!(lone.counters().summaries_differing, 4);
}

#[test]
fn an_agreement_holds_for_its_difference_until_both_know_the_same() {
    let mut lone = Lone::new(&[2]);
    lone.hear(2, evicted(all_ids()));
    assert!(lists(&mut lone, knows(2)));
    lone.wait(500);
    assert!(!lists(&mut lone, knows(1)));
    assert!(!lists(&mut lone, Summary { account: Account::default(), recent: vec![] }));
    assert!(lists(&mut lone, knows(1)));
}

#[test]
fn neither_a_part_of_a_listing_nor_one_that_finds_something_makes_an_agreement() {
    let mut lone = Lone::new(&[2]);
    lone.hear(2, evicted(Page { end: Some(id(5)), ..all_ids() }));
    assert!(lists(&mut lone, knows(1)));
    let mut lone = Lone::new(&[2]);
    lone.table.hold(1, IdRange::one(id(7)));
    lone.hear(2, evicted(all_ids()));
    assert!(lists(&mut lone, knows(1)));
}

#[test]
fn an_answer_to_a_listing_makes_an_agreement_unless_the_peer_wants_something() {
    for wanting in [false, true] {
        let mut lone = Lone::new(&[2]);
        assert!(lists(&mut lone, knows(1)));
        // A page that leads nowhere is the last.
        let page = Page { first: id(1), end: Some(id(1)) };
        let answer = Offer { summary: knows(1), page, wanting, held: vec![] };
        assert_eq!(lone.hear(2, Frame::Offer(Box::new(answer))), []);
        assert_eq!(lists(&mut lone, knows(1)), wanting);
    }
}

#[test]
fn a_page_has_a_thousand_ranges() {
    let mut lone = Lone::new(&[2]);
    (1..=1_100).for_each(|number| lone.table.hold(1, IdRange::one(id(2 * number))));
    let said = lone.hear(2, Frame::Summary(knows(1)));
    let [(2, Frame::Ranges(listed))] = &said[..] else { panic!("{said:?}") };
    assert_eq!((listed.held.len(), listed.page.end), (1_000, Some(id(2_002))));
}

#[test]
fn a_message_is_recent_for_longer_where_it_takes_longer_and_nothing_is_lost() {
    for (strategy, returns, lost, listed) in
        [("flood", 1, 0, 0), ("tree", 1, 0, 1), ("flood", 400, 0, 1), ("flood", 400, 1, 0)]
    {
        let mut lone = Lone::with(&[2], spread_by(strategy));
        let now = lone.table.now;
        lone.node().broadcast.links.rtt.ack.measure(MS * returns);
        lone.node().broadcast.on_losses(now, lost);
        lone.copy(2, 1, false, "banana");
        lone.wait(500);
        assert_eq!(recent(&mut lone), 1);
        lone.wait(100);
        assert_eq!(recent(&mut lone), listed, "{strategy}, {returns} ms, {lost} lost");
    }
}

#[test]
fn recent_messages_are_bounded_in_number() {
    let mut lone = Lone::new(&[]);
    for _ in 0..33_000 {
        lone.table.send(1, "banana");
    }
    assert_eq!(recent(&mut lone), 32_768);
}

#[test]
fn a_message_from_a_stranger_has_others_asked_soon_and_one_from_a_neighbour_does_not() {
    for (from, shuffles) in [(2, 0), (3, 8)] {
        let mut lone = Lone::with(&[2], |config| config.sample = vec![addr(4)]);
        lone.hear(from, offer(ids(1..=1)));
        lone.copy(from, 1, true, "rare");
        let mut asked = 0;
        for _ in 0..1_500 {
            for partner in receivers!(lone.wait(10), Frame::Shuffle { .. }) {
                asked += 1;
                lone.hear(partner, Frame::Shuffle { nodes: vec![], answer: true });
            }
        }
        assert_eq!(asked, shuffles);
    }
}

#[test]
fn a_shuffle_with_a_neighbour_goes_with_a_heartbeat() {
    let mut lone = Lone::with(&[2], |config| {
        config.sample = vec![addr(2)];
        config.timing_mut().shuffle_interval = MS * 3_000;
    });
    let shuffles = |said: &Said| receivers!(said, Frame::Shuffle { .. }) == [2];
    let said = (0..5_000).map(|_| lone.wait(1)).find(shuffles).expect("a shuffle");
    assert_eq!(receivers!(said, Frame::Beat(_)), [2]);
}

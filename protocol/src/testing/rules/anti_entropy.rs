//! Tests of anti-entropy.
//!
//! A *summary* is a checksum of a node's known ids. A node that sees a different summary sends
//! a *listing* (`Ranges`) of its id ranges, one *page* at a time. The peer answers each page with
//! an `Offer` of the messages that it holds beyond those. The node then remembers the difference as
//! an *agreement*, and sends no further listing for it.
//!
//! A node that is short of id ranges *forgets* old senders. It can then no longer tell which of
//! their messages it has had.

use super::*;
use crate::datagram::frame::Ranges;

/// Whether a summary from node 2 makes the node list its ids.
fn sends_listing(fixture: &mut Fixture, summary: Summary) -> bool {
    receivers!(fixture.receive(2, Frame::Summary(summary)), Frame::Ranges(_)) == [2]
}

/// The first id of the listing that a summary from node 2 causes, if any.
fn listed_from(fixture: &mut Fixture, summary: Summary) -> Option<MessageId> {
    fixture.receive(2, Frame::Summary(summary)).into_iter().find_map(|(_, frame)| match frame {
        Frame::Ranges(listing) => Some(listing.page.first),
        _ => None,
    })
}

/// The listing of a node that has evicted its only message.
fn evicted_listing(page: Page) -> Frame<'static> {
    Frame::Ranges(Box::new(Ranges { summary: summary_of(1), page, held: vec![], gone: ids(1..=1) }))
}

/// An answer to one page of a listing that neither offers nor wants anything.
fn empty_answer(page: Page, summary: Summary) -> Frame<'static> {
    Frame::Offer(Box::new(Offer { summary, page, wanting: false, held: vec![] }))
}

/// Makes the node forget a sender that has the same incarnation as node 9. The node records only
/// the range of forgotten incarnations, so from then on any unknown message of node 9 may be one
/// that it has forgotten.
fn forget_a_sender(fixture: &mut Fixture) {
    fixture.node().broadcast.store.ledger.horizon_mut().cover(1, 1, 0);
}

/// How many ids the node's summary lists as recent. Recent messages may still be in transit, so
/// they are listed individually instead of being part of the checksum. A link request makes the
/// node send its summary.
fn recent_count(fixture: &mut Fixture) -> u64 {
    let listed =
        |(_, frame)| if let Frame::Summary(summary) = frame { summary.recent } else { vec![] };
    fixture
        .receive(2, link_request(Some(0)))
        .into_iter()
        .flat_map(listed)
        .map(|range| range.more + 1)
        .sum()
}

#[test]
fn no_listing_while_listing_or_fetching() {
    let mut fixture = Fixture::new(&[2]);
    // Listings to one peer are at least 500 ms apart.
    for (after, expected) in [(0, true), (499, false), (1, true)] {
        fixture.wait(after);
        assert_eq!(sends_listing(&mut fixture, summary_of(1)), expected, "{after} ms later");
    }
    fixture.wait(500);
    // The node now fetches the message, and sends no listing meanwhile.
    fixture.receive(2, Frame::Have(ids(1..=1)));
    assert!(!sends_listing(&mut fixture, summary_of(1)));
    assert_eq!(fixture.counters().summaries_differing, 4);
}

/// Each repetition would be answered, and each answer would offer the same messages again.
#[test]
fn listing_on_a_long_path_waits_for_its_answer() {
    let mut fixture = Fixture::new(&[2]);
    let fx = &mut fixture.node().fx;
    fx.sessions.on_rtt_sample(fx.now, NodeId(2), Duration::from_secs(1));
    for (after, expected) in [(0, true), (1_000, false), (500, true)] {
        fixture.wait(after);
        assert_eq!(sends_listing(&mut fixture, summary_of(1)), expected, "{after} ms later");
    }
}

/// Otherwise the node fetches and forgets the same messages for as long as they are recent.
#[test]
fn forgetting_a_recent_id_starts_no_listing() {
    // The node's checksum shows whether it has forgotten the message, or is about to get it.
    for checksum in [summary_of(1).checksum, Checksum::default()] {
        let mut fixture = Fixture::new(&[2]);
        fixture.node().broadcast.store.ledger.checksum = checksum;
        forget_a_sender(&mut fixture);
        let summary = Summary { checksum: Checksum::default(), recent: ids(1..=1) };
        assert!(!sends_listing(&mut fixture, summary));
    }
}

#[test]
fn agreement_lasts_until_sets_match() {
    let mut fixture = Fixture::new(&[2]);
    assert!(sends_listing(&mut fixture, summary_of(1)));
    fixture.receive(2, empty_answer(all_ids(), summary_of(1)));
    fixture.wait(500);
    // The agreement covers only the difference in message 1.
    assert!(!sends_listing(&mut fixture, summary_of(1)));
    assert!(sends_listing(&mut fixture, summary_of(2)));
    // An empty summary matches the node's own, which ends the agreement.
    let empty = Summary { checksum: Checksum::default(), recent: vec![] };
    assert!(!sends_listing(&mut fixture, empty));
    assert!(sends_listing(&mut fixture, summary_of(1)));
}

/// Only the node's own listing reliably tells the peer of the messages that it has evicted.
#[test]
fn answering_a_listing_is_no_agreement() {
    let mut fixture = Fixture::new(&[2]);
    fixture.receive(2, evicted_listing(all_ids()));
    assert!(sends_listing(&mut fixture, summary_of(1)));
}

/// The peer answers the listing without offering anything. That is an agreement even if the peer
/// is `wanting`, because the difference changes if it stores what it fetches.
#[test]
fn difference_is_listed_once() {
    for wanting in [false, true] {
        let mut fixture = Fixture::new(&[2]);
        assert!(sends_listing(&mut fixture, summary_of(1)));
        // A page that makes no progress is the last.
        let page = Page { end: Some(all_ids().first), ..all_ids() };
        let answer = Offer { summary: summary_of(1), page, wanting, held: vec![] };
        assert_eq!(fixture.receive(2, Frame::Offer(Box::new(answer))), []);
        fixture.wait(500);
        assert!(!sends_listing(&mut fixture, summary_of(1)));
    }
}

#[test]
fn agreement_excludes_ids_that_arrive_between_pages() {
    let mut fixture = Fixture::new(&[2]);
    assert!(sends_listing(&mut fixture, summary_of(1)));
    fixture.receive(2, empty_answer(Page { end: Some(id(5)), ..all_ids() }, summary_of(1)));
    // The peer now gets message 2. The page with that id has been compared already, so the
    // agreement must cover only message 1.
    let checksum = Checksum::of(id(1)).plus(Checksum::of(id(2)));
    let both = || Summary { checksum, recent: vec![] };
    fixture.receive(2, empty_answer(Page { first: id(5), end: None }, both()));
    assert!(!sends_listing(&mut fixture, summary_of(1)));
    assert!(sends_listing(&mut fixture, both()));
}

#[test]
fn page_is_repeated_until_it_is_answered() {
    let mut fixture = Fixture::new(&[2]);
    assert!(sends_listing(&mut fixture, summary_of(1)));
    fixture.receive(2, empty_answer(Page { end: Some(id(5)), ..all_ids() }, summary_of(1)));
    // A late answer to another page does not end the listing.
    fixture.receive(2, empty_answer(Page { first: id(9), end: None }, summary_of(1)));
    fixture.wait(500);
    assert_eq!(listed_from(&mut fixture, summary_of(1)), Some(id(5)));
}

/// The node holds 1,100 separate ranges: the even numbers. An offer has room for 1,000, so its page
/// ends at the next one, message 2,002.
#[test]
fn offer_that_does_not_fit_ends_its_page_early() {
    let mut fixture = Fixture::new(&[2]);
    (1..=1_100).for_each(|number| fixture.network.preload(1, IdRange::one(id(2 * number))));
    let sent = fixture.receive(2, evicted_listing(all_ids()));
    let [(2, Frame::Offer(offer))] = &sent[..] else { panic!("{sent:?}") };
    assert_eq!((offer.held.len(), offer.page.end), (1_000, Some(id(2_002))));
}

/// Node 2 offers a message that the node may have forgotten. The node skips it while node 2 is not
/// a neighbour, and lists again once the two are linked.
#[test]
fn forgotten_offer_is_fetched_once_the_peer_is_a_neighbour() {
    let mut fixture = Fixture::new(&[]);
    forget_a_sender(&mut fixture);
    assert!(sends_listing(&mut fixture, summary_of(1)));
    assert_eq!(wanted(fixture.receive(2, offer(ids(1..=1)))), []);
    assert!(!sends_listing(&mut fixture, summary_of(1)));
    fixture.receive(2, link_request(Some(0)));
    assert_eq!(listed_from(&mut fixture, summary_of(1)), Some(all_ids().first));
    assert_eq!(wanted(fixture.receive(2, offer(ids(1..=1)))), [(2, 1)]);
}

/// Three separate messages are offered, and the node has room for two offers, and one request.
#[test]
fn listing_waits_for_room_for_its_offers() {
    let mut fixture = Fixture::with(&[2], |config| {
        (config.limits_mut().id_ranges_max, config.limits_mut().messages_max) = (2, 2);
    });
    assert!(sends_listing(&mut fixture, summary_of(1)));
    let offer = offer([ids(1..=1), ids(3..=3), ids(5..=5)].concat());
    assert_eq!(wanted(fixture.receive(2, offer)), [(2, 1)]);
    assert_eq!(fixture.counters().limit_ranges_refused, 1);
    for number in [1, 3] {
        assert!(!sends_listing(&mut fixture, summary_of(9)));
        fixture.receive_repair(2, number, "banana");
    }
    assert_eq!(fixture.counters().repairs_received, 2);
    assert_eq!(listed_from(&mut fixture, summary_of(9)), Some(id(5)));
}

#[test]
fn agreement_ends_if_an_offered_message_never_arrives() {
    let mut fixture = Fixture::new(&[2]);
    forget_a_sender(&mut fixture);
    assert!(sends_listing(&mut fixture, summary_of(1)));
    // The message may be a forgotten one, so the node requests it but agrees on the difference.
    assert_eq!(wanted(fixture.receive(2, offer(ids(1..=1)))), [(2, 1)]);
    // All attempts go unanswered.
    fixture.wait(60_000);
    assert!(sends_listing(&mut fixture, summary_of(1)));
}

/// Node 2 announces a message, but dies before it can supply it. No other peer has the message, so
/// node 1 must report it as a *gap*: a message that it will not deliver.
#[test]
fn probed_message_is_a_gap_if_its_holder_leaves() {
    let mut network = TestNetwork::with_links(3, &[(1, 2), (1, 3)]);
    network.run(MS * 1_000);
    network.kill(2);
    network.feed(1, 2, &[Frame::Have(ids(1..=1))]);
    network.run(MS * 20_000);
    assert!(network.node(1).next_gap().is_some_and(|gap| gap.contains(id(1))));
}

/// The node holds 1,100 separate ranges: the even numbers. The first page of its listing ends at
/// the 1,001st, message 2,002.
#[test]
fn a_page_has_a_thousand_ranges() {
    let mut fixture = Fixture::new(&[2]);
    (1..=1_100).for_each(|number| fixture.network.preload(1, IdRange::one(id(2 * number))));
    let sent = fixture.receive(2, Frame::Summary(summary_of(1)));
    let [(2, Frame::Ranges(listed))] = &sent[..] else { panic!("{sent:?}") };
    assert_eq!((listed.held.len(), listed.page.end), (1_000, Some(id(2_002))));
}

/// A summary lists a new message as recent for at least 500 ms. A strategy that spreads slowly or a
/// long acknowledgement time extends that period, unless datagrams are being lost.
#[test]
fn recent_period_follows_latency_and_loss() {
    // Each row: the strategy, the acknowledgement time, the datagrams lost, and the number of ids
    // that are still recent after 600 ms.
    for (strategy, ack_time_ms, lost, listed) in
        [("flood", 1, 0, 0), ("tree", 1, 0, 1), ("flood", 400, 0, 1), ("flood", 400, 1, 0)]
    {
        let mut fixture = Fixture::with(&[2], spread_by(strategy));
        fixture.learn_round_trip(2, 1);
        let now = fixture.network.now;
        fixture.node().broadcast.links.ack_time.measure(MS * ack_time_ms);
        fixture.node().broadcast.on_losses(now, lost);
        fixture.receive_copy(2, 1, "banana");
        fixture.wait(500);
        assert_eq!(recent_count(&mut fixture), 1);
        fixture.wait(100);
        assert_eq!(recent_count(&mut fixture), listed, "{strategy}, {ack_time_ms} ms, {lost} lost");
    }
}

#[test]
fn recent_messages_are_bounded() {
    let mut fixture = Fixture::new(&[]);
    for _ in 0..33_000 {
        fixture.network.send(1, "banana");
    }
    assert_eq!(recent_count(&mut fixture), 32_768);
}

/// A *shuffle* exchanges peer samples with a random node. If a non-neighbour supplies a missing
/// message, the node makes eight extra shuffles. If a neighbour supplies it, the node makes none.
#[test]
fn repair_from_contact_triggers_shuffles() {
    // Node 2 is a neighbour. Node 3 is a *contact*: a known peer that is not a neighbour.
    for (from, shuffles) in [(2, 0), (3, 8)] {
        let mut fixture = Fixture::with(&[2], |config| config.sample = vec![addr(4)]);
        fixture.receive(from, offer(ids(1..=1)));
        fixture.receive_repair(from, 1, "rare");
        let mut asked = 0;
        for _ in 0..1_500 {
            for partner in receivers!(fixture.wait(10), Frame::Shuffle { .. }) {
                asked += 1;
                fixture.receive(partner, Frame::Shuffle { nodes: vec![], answer: true });
            }
        }
        assert_eq!(asked, shuffles);
    }
}

#[test]
fn neighbour_shuffle_accompanies_heartbeat() {
    let mut fixture = Fixture::with(&[2], |config| {
        config.sample = vec![addr(2)];
        config.timing_mut().shuffle_interval = MS * 3_000;
    });
    let shuffles = |sent: &Sent| receivers!(sent, Frame::Shuffle { .. }) == [2];
    let sent = (0..5_000).map(|_| fixture.wait(1)).find(shuffles).expect("a shuffle");
    assert_eq!(receivers!(sent, Frame::Beat(_)), [2]);
}

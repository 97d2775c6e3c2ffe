//! A hole is given up early only if the messages behind it will not fit, and none of those is lost.

use std::sync::Arc;
use std::time::Duration;

use crate::datagram::frame::Frame;
use crate::ids::set::IdRange;
use crate::testing::network::TestNetwork;
use crate::{Item, MessageId, NodeOptions, StartAt, Subscription};

const SECOND: Duration = Duration::from_secs(1);
const RETENTION: usize = 64;
const HALF_THE_ROOM: u64 = RETENTION as u64 / 8;

/// Node 2 has `behind` messages of node 9, which follow a missing one. Its gap timeout is a minute.
fn with_hole(behind: u64) -> (TestNetwork, Subscription) {
    let mut network =
        TestNetwork::with(2, &[(1, 2)], |config| config.limits_mut().messages_max = RETENTION);
    for node in [1, 2] {
        let options = NodeOptions { gap_timeout: SECOND * 60, ..NodeOptions::default() };
        network.node(node).set_options(options);
        network
            .preload(node, IdRange { more: behind - 1, ..IdRange::one(MessageId::new(9, 1, 2)) });
    }

    network.run(SECOND * 3);
    let subscription = network.node(2).subscribe(None, StartAt::Beginning);
    (network, subscription)
}

/// Returns how many of node 9's messages node 2 can read now.
fn read(network: &mut TestNetwork, subscription: &mut Subscription) -> u64 {
    let now = network.now();
    let items = network.node(2).read(now, subscription).items.into_iter();
    items.filter(|item| matches!(item, Item::Message(it) if it.id.origin.node.0 == 9)).count()
        as u64
}

/// Streams two retentions from node 1, and returns how many of node 9's messages node 2 reads.
fn read_under_load(network: &mut TestNetwork, subscription: &mut Subscription) -> u64 {
    let step = |_| {
        network.send(1, "other");
        network.run(SECOND / 100);
        read(network, subscription)
    };
    (0..2 * RETENTION).map(step).sum()
}

#[test]
fn wait_ends_only_if_half_the_room_is_too_small() {
    let (mut network, mut subscription) = with_hole(HALF_THE_ROOM);
    assert_eq!(read_under_load(&mut network, &mut subscription), 0);
    network.preload(2, IdRange::one(MessageId::new(9, 1, 1)));
    assert_eq!(read(&mut network, &mut subscription), HALF_THE_ROOM + 1);

    let (mut network, mut subscription) = with_hole(HALF_THE_ROOM + 1);
    assert_eq!(read_under_load(&mut network, &mut subscription), HALF_THE_ROOM + 1);
    assert_eq!(network.node(2).statistics().get("limit_waiting_room_gaps"), Some(1));
}

#[test]
fn full_store_waits_until_something_arrives() {
    let (mut network, mut subscription) = with_hole(RETENTION as u64);
    network.run(SECOND * 30);
    assert_eq!(network.read(2, StartAt::Beginning), []);

    assert_eq!(read_under_load(&mut network, &mut subscription), RETENTION as u64);
}

#[test]
fn room_is_empty_a_gap_timeout_after_the_wait() {
    let (mut network, mut subscription) = with_hole(HALF_THE_ROOM);
    read_under_load(&mut network, &mut subscription);
    network.preload(2, IdRange::one(MessageId::new(9, 1, 1)));

    let holds_after = |network: &mut TestNetwork, seconds| {
        network.run(SECOND * seconds);
        network.node(2).holds(MessageId::new(9, 1, 2))
    };
    assert_eq!([55, 15].map(|seconds| holds_after(&mut network, seconds)), [true, false]);
}

/// Over half a retention arrives at one instant, while the rest of the store waits behind the hole.
#[test]
fn burst_costs_nothing_behind_a_lost_message() {
    let (mut network, mut subscription) = with_hole(RETENTION as u64);
    for _ in 0..34 {
        network.send(2, "other");
    }
    assert_eq!(read(&mut network, &mut subscription), RETENTION as u64);
}

/// A neighbour keeps offering the missing message, but never answers the request.
#[test]
fn outdated_offer_costs_nothing_behind_it() {
    let (mut network, mut subscription) = with_hole(RETENTION as u64 - 1);
    network.filter =
        Box::new(|_, _, frames| !frames.iter().any(|frame| matches!(frame, Frame::Want(_))));

    let step = |_| {
        network.feed(2, 1, &[Frame::Have(vec![IdRange::one(MessageId::new(9, 1, 1))])]);
        network.send(2, "other");
        network.run(SECOND / 100);
        read(&mut network, &mut subscription)
    };
    assert_eq!((0..2 * RETENTION).map(step).sum::<u64>(), RETENTION as u64 - 1);
}

/// In the line 1-2-3-4, only node 1 has the first message of node 9, and only node 3 the `behind` ones after
/// it. Node 4 is full of newer messages, and fetches from node 3 at once, while node 1 is silent for most
/// of a gap timeout, as behind a long queue. Returns what node 4 reads of node 9.
fn read_with_distant_holder(behind: u64) -> Vec<Item> {
    const RETENTION: usize = 256;

    let mut network = TestNetwork::with(4, &[(1, 2), (2, 3), (3, 4)], |config| {
        config.limits_mut().messages_max =
            if config.node.0 == 4 { RETENTION } else { 4 * RETENTION };
        Arc::make_mut(&mut config.spreading).healing = false;
    });
    for node in 1..=4 {
        network
            .node(node)
            .set_options(NodeOptions { gap_timeout: SECOND, ..NodeOptions::default() });
    }
    network.run(SECOND * 3);
    for _ in 0..RETENTION {
        network.send(4, "newer");
        network.run(SECOND / 100);
    }

    let mut subscription = network.node(4).subscribe(None, StartAt::Beginning);
    let backlog = IdRange { more: behind - 1, ..IdRange::one(MessageId::new(9, 1, 2)) };
    network.filter = Box::new(|from, _, _| from != 1);
    network.preload(1, IdRange::one(MessageId::new(9, 1, 1)));
    network.preload(3, backlog);
    network.feed(4, 3, &[Frame::Have(vec![backlog])]);

    let mut items = Vec::new();
    for millis in 0..5_000 {
        if millis == 700 {
            network.filter = Box::new(|_, _, _| true);
        }
        network.run(SECOND / 1_000);
        let now = network.now();
        items.extend(network.node(4).read(now, &mut subscription).items);
    }
    items.retain(|item| !matches!(item, Item::Message(it) if it.id.origin.node.0 != 9));
    items
}

/// The second backlog would fill the room before the search has an answer, if it were fetched at once.
#[test]
fn search_reaches_a_distant_holder_in_time() {
    for behind in [20, 250] {
        let items = read_with_distant_holder(behind);
        assert!(items.iter().all(|item| matches!(item, Item::Message(_))), "{behind}");
        assert_eq!(items.len() as u64, behind + 1);
    }
}

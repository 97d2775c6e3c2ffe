//! Tests of flow control: the send window, back-pressure, and links that stop acknowledging.
//!
//! A *ping* is a `Timestamp` frame. A link that answers none is *skipped*: its messages no longer
//! count as in flight.
//!
//! The send window starts at 8 messages. Back-pressure is flooded as numbered requests
//! called *waves*. A neighbour's *lag* is what it has not acknowledged yet.

use super::*;
use crate::Refused;
use crate::datagram::frame::BackPressure;

/// The length of a message whose size does not matter.
const SHORT_BYTES: usize = 6;

/// A node that retains 2 MiB, so a link may have 1/16 of that, 128 KiB, in flight. A window below
/// `in_flight_max` messages allows proportionally fewer bytes: with a maximum of 256, the initial
/// window of 8 allows 4 KiB.
fn retaining_2_mib(in_flight_max: usize) -> Fixture {
    let mut fixture = Fixture::with(&[2], |config| {
        let limits = config.limits_mut();
        (limits.retained_bytes_max, limits.in_flight_max) = (2 << 20, in_flight_max);
    });
    poll_window(&mut fixture);
    fixture
}

/// The send window, in messages.
#[derive(Debug, PartialEq, Eq)]
struct Window {
    /// How many more messages the node accepts.
    room: usize,
    /// How many messages it accepts when nothing is in flight.
    size: usize,
}

/// Polls the send window, which also updates it.
fn poll_window(fixture: &mut Fixture) -> Window {
    let now = fixture.network.now();
    Window { room: fixture.node().send_window(now), size: fixture.node().send_window_size() }
}

/// Sends a message, and returns the frame that would acknowledge it.
fn send(fixture: &mut Fixture, bytes: usize) -> Frame<'static> {
    Frame::Got(vec![IdRange::one(fixture.network.send(1, &"x".repeat(bytes)))])
}

/// A message of 5,000 bytes exceeds the initial 4 KiB and is never acknowledged. The window closes,
/// and opens again after a second. The three sends that are refused meanwhile count as one hold-up.
#[test]
fn long_message_closes_window_briefly() {
    let mut fixture = retaining_2_mib(256);
    send(&mut fixture, 5_000);
    let now = fixture.network.now();
    for _ in 0..3 {
        assert_eq!(fixture.node().send(now, &[7; 2_000], 1), Err(Refused::Full));
    }
    assert_eq!(fixture.counters().limit_in_flight_held_up, 1);
    for (after_ms, room) in [(1_000, 0), (1, 8)] {
        fixture.wait(after_ms);
        assert_eq!(poll_window(&mut fixture), Window { room, size: 8 });
    }
}

/// One message of 2,100 bytes uses just over half of the initial 4 KiB.
#[test]
fn window_doubles_when_half_acknowledged() {
    let mut fixture = retaining_2_mib(256);
    let ack = send(&mut fixture, 2_100);
    assert_eq!(poll_window(&mut fixture), Window { room: 7, size: 8 });
    fixture.receive(2, ack);
    assert_eq!(poll_window(&mut fixture), Window { room: 16, size: 16 });
}

/// Half of the window is acknowledged, which would normally double it. But the node has also
/// received 35 messages meanwhile, and twice that load would make a neighbour lag.
#[test]
fn window_does_not_grow_under_relay_load() {
    let mut fixture = Fixture::with(&[2], |config| config.limits_mut().messages_max = 256);
    poll_window(&mut fixture);
    let acks = [SHORT_BYTES; 4].map(|bytes| send(&mut fixture, bytes));
    poll_window(&mut fixture);
    (1..=35).for_each(|number| drop(fixture.receive_copy(2, number, "banana")));
    fixture.network.feed(1, 2, &acks);
    assert_eq!(poll_window(&mut fixture), Window { room: 8, size: 8 });
}

/// The window is at its maximum of 8. Three messages of 50,000 bytes exceed the link's 128 KiB and
/// close it. Once one is acknowledged, there is room for all but the two still in flight.
#[test]
fn largest_window_counts_only_bytes() {
    let mut fixture = retaining_2_mib(8);
    let acks = [50_000; 3].map(|bytes| send(&mut fixture, bytes));
    assert_eq!(poll_window(&mut fixture).room, 0);
    fixture.network.feed(1, 2, &acks[..1]);
    assert_eq!(poll_window(&mut fixture).room, 6);
}

#[test]
fn lagging_neighbour_triggers_back_pressure() {
    let mut fixture = retaining_2_mib(256);
    send(&mut fixture, SHORT_BYTES);
    // Back-pressure starts at a lag of a quarter of the 2 MiB, which the eleventh message exceeds.
    let sends_back_pressure = |number: &u64| {
        let sent = fixture.receive_copy(2, *number, &"x".repeat(50_000));
        !receivers!(sent, Frame::BackPressure(_)).is_empty()
    };
    assert_eq!((1..20).find(sends_back_pressure), Some(11));
}

/// Node 2 has never answered. It lacks eight messages, half of what the node retains, but that must
/// not count as lag.
#[test]
fn joining_neighbour_causes_no_back_pressure() {
    let mut fixture = Fixture::before_join(&[2], |config| config.limits_mut().messages_max = 16);
    fixture.receive(3, link_request(Some(0)));
    for number in 1..=8 {
        fixture.receive_copy(3, number, "banana");
    }
    assert_eq!(fixture.counters().back_pressure_sent, 0);
}

/// Three waves in quick succession close the window, and halve it only once. For the next 100 ms,
/// the node answers copies and probes with the wave, so that their sender pauses too.
#[test]
fn back_pressure_halves_window_and_propagates() {
    let mut fixture = retaining_2_mib(16);
    for wave in 1..=3 {
        fixture.receive(2, Frame::BackPressure(BackPressure { wave }));
    }
    assert_eq!(poll_window(&mut fixture), Window { room: 0, size: 4 });
    assert_eq!(receivers!(fixture.receive_copy(2, 1, "banana"), Frame::BackPressure(_)), [2]);
    assert_eq!(
        receivers!(fixture.receive(2, Frame::Have(ids(1..=1))), Frame::BackPressure(_)),
        [2]
    );
    fixture.wait(100);
    assert_eq!(receivers!(fixture.receive_copy(2, 2, "banana"), Frame::BackPressure(_)), NO_PEERS);
}

/// A neighbour that forwards a wave to the node has got it from another node. If that neighbour is
/// slow, the node saves its bandwidth by not sending it the next wave.
#[test]
fn slow_neighbour_that_forwards_a_wave_is_spared_the_next() {
    let mut fixture = Fixture::with(&[2, 3, 4], |config| config.limits_mut().messages_max = 16);
    // Node 3 keeps up, and node 2 does not.
    let acks = [SHORT_BYTES; 8].map(|bytes| send(&mut fixture, bytes));
    fixture.network.feed(1, 3, &acks);
    let request = |wave| Frame::BackPressure(BackPressure { wave });
    let forwarded_to = |fixture: &mut Fixture, wave| {
        receivers!(fixture.receive(4, request(wave)), Frame::BackPressure(_))
    };
    for from in [4, 3, 2] {
        fixture.receive(from, request(10));
    }
    assert_eq!(forwarded_to(&mut fixture, 11), [3]);
    assert_eq!(forwarded_to(&mut fixture, 12), [2, 3]);
    // A wave that accompanies an acknowledgement may only repeat what this node sent. It does not
    // show that node 2 has another source, so node 2 gets the next wave.
    fixture.network.feed(1, 2, &[request(12), Frame::Got(Vec::new())]);
    assert_eq!(forwarded_to(&mut fixture, 13), [2, 3]);
}

/// Relayed messages fill both links. So that it does not starve, the node may send one message of
/// its own after a second, and another once that is acknowledged.
#[test]
fn full_links_admit_one_message() {
    let mut fixture = Fixture::with(&[2, 3], |config| config.limits_mut().messages_max = 128);
    (1..=16).for_each(|number| drop(fixture.receive_copy(2 + number as u32 % 2, number, "banana")));
    // Waits for this many tenths of a second, and returns the room left in the window.
    let room_after = |fixture: &mut Fixture, tenths| {
        for _ in 0..tenths {
            poll_window(fixture);
            fixture.wait(100);
            // The neighbours answer, so their links count as slow rather than broken.
            fixture.receive(2, Frame::Got(Vec::new()));
            fixture.receive(3, Frame::Got(Vec::new()));
        }
        poll_window(fixture).room
    };
    assert_eq!([room_after(&mut fixture, 10), room_after(&mut fixture, 1)], [0, 1]);
    let acks = [send(&mut fixture, SHORT_BYTES)];
    assert_eq!(room_after(&mut fixture, 15), 0);
    fixture.network.feed(1, 2, &acks);
    fixture.network.feed(1, 3, &acks);
    assert_eq!(poll_window(&mut fixture).room, 1);
}

#[test]
fn link_byte_limit_is_exact() {
    let overhead = crate::broadcast::store::in_flight_bytes(0) as usize;
    // Four messages fill the link's 128 KiB exactly, which closes the window, or leave one byte
    // free, which leaves room for the other four of its 8 messages.
    for (free_bytes, room) in [(0, 0), (1, 4)] {
        let mut fixture = retaining_2_mib(8);
        for shortfall in [0, 0, 0, free_bytes] {
            send(&mut fixture, (32 << 10) - overhead - shortfall);
        }
        assert_eq!(poll_window(&mut fixture).room, room);
    }
}

/// Four messages are sent, and all but the first are acknowledged. The window still doubles.
#[test]
fn window_grows_despite_one_straggler() {
    let mut fixture = retaining_2_mib(256);
    let acks = [SHORT_BYTES; 4].map(|bytes| send(&mut fixture, bytes));
    poll_window(&mut fixture);
    fixture.network.feed(1, 2, &acks[1..]);
    assert_eq!(poll_window(&mut fixture).size, 16);
}

/// A node with one message in flight to node 2, which sends heartbeats but no acknowledgement. The
/// first probe for the message is due only after two seconds.
fn with_slow_probes() -> Fixture {
    let mut fixture =
        Fixture::with(&[2], |config| config.timing_mut().ack_timeout_initial = MS * 2_000);
    fixture.learn_round_trip(2, 1);
    send(&mut fixture, SHORT_BYTES);
    fixture
}

/// After a second without an acknowledgement, the node sends eight pings. After two seconds, it
/// skips the link, until an echo shows that the link works.
#[test]
fn silent_link_is_pinged_then_skipped() {
    let mut fixture = with_slow_probes();
    assert_eq!(receivers!(fixture.wait(999), Frame::Timestamp(_)), NO_PEERS);
    assert_eq!(receivers!(fixture.wait(1_000), Frame::Timestamp(_)), [2; 8]);
    assert_eq!(fixture.node().in_flight(), 1);
    fixture.wait(1);
    assert_eq!(fixture.node().in_flight(), 0);
    // The link stays skipped: neither having nothing in flight nor sending a new message shows that
    // it works.
    fixture.receive(2, Frame::Have(vec![IdRange::one(MessageId::new(1, 1, 1))]));
    send(&mut fixture, SHORT_BYTES);
    assert_eq!(receivers!(fixture.wait(1_900), Frame::Timestamp(_)), [2; 2], "one a second");
    assert_eq!(fixture.node().in_flight(), 0);
    fixture.learn_round_trip(2, 1);
    assert_eq!(fixture.node().in_flight(), 1);
}

/// An echo shows that the link worked when the ping was sent, so the next ping and the timeout are
/// measured from then: 1 s and 2 s later. For the timeout, an echo counts as at most 500 ms old, so
/// that a slow neighbour that answers does not time out.
#[test]
fn echo_counts_from_its_send_time() {
    // Each row: the echo's RTT, the time until the next ping, and the time until the link times
    // out.
    for (round_trip, ping_after, timeout_after) in [(100, 900, 1_900), (900, 100, 1_500)] {
        let mut fixture = with_slow_probes();
        fixture.wait(1_000);
        (0..2).for_each(|_| fixture.learn_round_trip(2, round_trip));
        assert_eq!(receivers!(fixture.wait(ping_after - 1), Frame::Timestamp(_)), NO_PEERS);
        fixture.wait(timeout_after - ping_after);
        assert_eq!(fixture.node().in_flight(), 1);
        fixture.wait(1);
        assert_eq!(fixture.node().in_flight(), 0);
    }
}

/// With an RTT of 1.2 s, a first ping after the usual second could not be answered before the link
/// times out. It is sent after 300 ms instead.
#[test]
fn distant_neighbour_is_pinged_early() {
    let mut fixture =
        Fixture::with(&[2], |config| config.timing_mut().ack_timeout_initial = MS * 2_000);
    fixture.wait(2_000);
    // Two samples are needed, or membership measures the RTT again with each heartbeat.
    (0..2).for_each(|_| fixture.learn_round_trip(2, 1_200));
    send(&mut fixture, SHORT_BYTES);
    assert_eq!(receivers!(fixture.wait(301), Frame::Timestamp(_)), [2]);
}

/// The clock jumps by five seconds while no timers run. That is the node's own pause, so it must
/// not count as silence of the link.
#[test]
fn pause_does_not_expire_link() {
    let mut fixture = with_slow_probes();
    fixture.wait(0);
    fixture.network.now = fixture.network.now + MS * 5_000;
    let now = fixture.network.now();
    fixture.node().tick(now);
    assert_eq!(fixture.node().in_flight(), 1);
}

/// If the strategy sends a neighbour no copies, the node announces their ids to it once enough have
/// accumulated, so that flow control covers that neighbour too.
#[test]
fn skipped_neighbours_get_offers() {
    // The node offers ids once more than 1/128 of a retention limit has accumulated. That fraction
    // is 10 short messages or 5 long ones, and `threshold` is the message that exceeds it.
    for (bytes, threshold) in [(6, 11), (1_000, 6)] {
        let mut fixture = Fixture::with(&[2, 3], |config| {
            spread_by("mongering")(config);
            let limits = config.limits_mut();
            (limits.messages_max, limits.retained_bytes_max) = (1_280, 128 * 7_000);
            limits.text_bytes_max = 1_000;
        });
        // Idle time does not count as silence.
        fixture.wait(3_000);
        let half = threshold / 2;
        for number in 1..=threshold + half {
            let mut sent = fixture.receive_copy(2, number, &"x".repeat(bytes));
            sent.retain(|(_, frame)| matches!(frame, Frame::Have(_)));
            // Each offer names the oldest `half` messages that have not been offered yet.
            let offered = if number == threshold {
                Some(1..=half)
            } else if number == threshold + half {
                Some(half + 1..=2 * half)
            } else {
                None
            };
            let offer = offered.map(|numbers| (3, Frame::Have(ids(numbers))));
            assert_eq!(sent, Vec::from_iter(offer), "message {number} of {bytes} bytes");
        }
        assert_eq!(fixture.node().in_flight(), 2 * half);
        fixture.receive(3, Frame::Got(ids(1..=2 * half)));
        assert_eq!(fixture.node().in_flight(), 0);
    }
}

/// Messages 1 to 100 are flooded, and the rest wait for mongering. The 782nd of those exceeds 1/128
/// of the default `messages_max`, and causes an offer. That offer names only ten messages, a
/// quarter of `in_flight_max`, and none that was flooded.
#[test]
fn offer_is_bounded_and_omits_flooded_messages() {
    let mut fixture = Fixture::with(&[2, 3], |config| config.limits_mut().in_flight_max = 40);
    (1..=100).for_each(|number| drop(fixture.receive_copy(2, number, "banana")));
    let now = fixture.network.now();
    fixture.node().set_strategy(now, "mongering".parse().unwrap());
    let sent = (101..=882).flat_map(|number| fixture.receive_copy(2, number, "banana"));
    let offers: Sent = sent.filter(|(_, frame)| matches!(frame, Frame::Have(_))).collect();
    assert_eq!(offers, [(3, Frame::Have(ids(101..=110)))]);
    assert_eq!(fixture.counters().haves_sent, 1);
    // Switching back to the flood offers all remaining messages.
    fixture.node().set_strategy(now, "flood".parse().unwrap());
    fixture.receive_copy(2, 883, "banana");
    assert_eq!(fixture.node().in_flight(), 883);
    assert_eq!(fixture.node().audit_in_flight(), Ok(()));
}

/// Two messages are in flight to node 2, which sends one of them back after 1.5 s. That shows that
/// the link works, so the other message still counts as in flight after the two-second timeout.
#[test]
fn returned_copy_extends_link_timeout() {
    let mut fixture =
        Fixture::with(&[2, 3], |config| config.timing_mut().ack_timeout_initial = MS * 2_000);
    (1..=2).for_each(|number| drop(fixture.receive_copy(3, number, "banana")));
    fixture.wait(1_500);
    fixture.receive_copy(2, 2, "banana");
    fixture.wait(1_000);
    assert_eq!(fixture.node().in_flight(), 1);
}

/// A wave blocks short messages for 100 ms, and large ones for a second.
#[test]
fn large_message_stays_blocked_between_waves() {
    let mut fixture = Fixture::new(&[2]);
    fixture.receive(2, Frame::BackPressure(crate::datagram::frame::BackPressure { wave: 1 }));
    // Each row: the time to wait, and whether a short and a large message are accepted then.
    for (after, is_open) in [(0, [false, false]), (100, [true, false]), (900, [true, true])] {
        fixture.wait(after);
        let now = fixture.network.now();
        assert_eq!(
            [SHORT_BYTES, 60_001].map(|bytes| fixture.node().send_window_for(now, bytes) > 0),
            is_open
        );
    }
}

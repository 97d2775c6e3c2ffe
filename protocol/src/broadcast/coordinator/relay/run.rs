//! Runs: consecutive messages that take the relay path together.
//!
//! Under load, a datagram holds dozens of copies that differ only in their sequence numbers, send
//! times and payloads. They take the same links, so the strategy is asked once for all of them, and
//! links, windows and timers are updated once. Each keeps its own frame, record and paths. A lone
//! message is a run of one.

use smallvec::SmallVec;

use crate::broadcast::transport::form::IN_PARTS_BYTES_MAX;
use crate::config::Limits;
use crate::datagram::frame::Rumor;
use crate::datagram::outbox::FRAME_BYTES_MAX;
use crate::ids::set::IdRange;

/// The most messages in a run.
pub(crate) const RUN_MAX: usize = 64;

/// A run, stored on the stack.
pub(crate) type Run<'a> = SmallVec<Rumor<'a>, RUN_MAX>;

/// Returns whether `next` may follow `last` in a run. Both must be short enough for parts, and
/// within the node's limit. A long path is cut to suit each payload, so it allows no run.
#[inline]
pub(in crate::broadcast) fn continues(last: &Rumor<'_>, next: &Rumor<'_>, limits: &Limits) -> bool {
    let bytes_max = IN_PARTS_BYTES_MAX.min(limits.text_bytes_max);
    // The copies of a run frame share these slices. For so few bytes, a loop beats `memcmp`.
    let same = |a: &[u8], b: &[u8]| {
        std::ptr::eq(a, b) || (a.len() == b.len() && a.iter().zip(b).all(|(a, b)| a == b))
    };
    last.id.sequence.checked_add(1) == Some(next.id.sequence)
        && last.id.origin == next.id.origin
        && (last.relays, last.repaired, last.hops) == (next.relays, next.repaired, next.hops)
        && last.payload.is_empty() == next.payload.is_empty()
        && last.path.len() <= FRAME_BYTES_MAX
        && same(last.path, next.path)
        && same(last.annotation, next.annotation)
        && last.payload.len().max(next.payload.len()) <= bytes_max
}

/// Returns the message with the longest payload, whose form suits the whole run.
pub(in crate::broadcast) fn longest<'r, 'a>(run: &'r [Rumor<'a>]) -> &'r Rumor<'a> {
    run.iter().max_by_key(|rumor| rumor.payload.len()).expect("a run has a message")
}

/// Returns the ids of a run, which must not be empty.
pub(in crate::broadcast) fn ids(run: &[Rumor<'_>]) -> IdRange {
    IdRange { more: run.len() as u64 - 1, ..IdRange::one(run[0].id) }
}

/// Returns how many messages of a run a window with `room` bytes admits: at least one. As for a
/// single message, the last may exceed the window.
pub(in crate::broadcast) fn admitted_count(run: &[Rumor<'_>], room: usize) -> usize {
    let mut bytes = 0;
    let leaves_room = |rumor: &&Rumor<'_>| {
        bytes += rumor.frame_bytes_max();
        bytes < room
    };
    run.len().min(1 + run.iter().take_while(leaves_room).count())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::time::Duration;

    use proptest::prelude::*;

    use crate::broadcast::Draft;
    use crate::datagram::annotation::Retain;
    use crate::testing::network::TestNetwork;
    use crate::{MessageQuery, Which};

    /// Two triangles with a common link, and a leaf.
    const LINKS: [(u32, u32); 6] = [(1, 2), (1, 3), (2, 3), (2, 4), (3, 4), (4, 5)];

    /// Sends at one instant, ignoring the send window. Returns the number of runs.
    fn send(
        network: &mut TestNetwork,
        node: u32,
        topic: &str,
        payloads: &[Vec<u8>],
        relays: u8,
    ) -> usize {
        let (now, node) = (network.now(), network.node(node));
        node.fx.set_time(now);
        let payloads = Vec::from_iter(payloads.iter().map(Vec::as_slice));
        let (mut rest, mut runs) = (&payloads[..], 0);
        while let [first, more @ ..] = rest {
            let draft = Draft { topic, retain: Retain::No, payload: first, more, relays };
            let ids = node.broadcast.send(&mut node.fx, draft);
            (rest, runs) = (&more[ids.more as usize..], runs + 1);
        }
        runs
    }

    /// Like [`send`], but waits for the send window, so that nothing in flight is evicted.
    fn send_within_window(
        network: &mut TestNetwork,
        node: u32,
        topic: &str,
        mut payloads: &[Vec<u8>],
        relays: u8,
    ) {
        for _ in 0..60_000 {
            let now = network.now();
            let window = network.node(node).send_window(now).min(payloads.len());
            send(network, node, topic, &payloads[..window], relays);
            payloads = &payloads[window..];
            if payloads.is_empty() {
                return;
            }
            network.run(Duration::from_millis(1));
        }
        panic!("the send window stayed closed");
    }

    /// Once a first burst has opened the congestion windows, 150 messages take at most five runs.
    #[test]
    fn burst_forms_runs() {
        let mut network = TestNetwork::with_links(5, &LINKS);
        network.run(Duration::from_secs(1));
        let payloads = vec![vec![7; 100]; 150];
        send(&mut network, 1, "", &payloads, 1);
        network.run(Duration::from_millis(100));
        let runs = send(&mut network, 1, "", &payloads, 1);
        assert!(runs <= 5, "{runs}");
    }

    /// The 257th message makes a stream fast, and is in the middle of a run.
    #[test]
    fn stream_turns_fast_at_the_same_message_with_and_without_runs() {
        let [with_runs, without_runs] = [true, false].map(|takes_runs| {
            let mut network = TestNetwork::with_links(3, &LINKS[..3]);
            (1..=3).for_each(|node| network.node(node).broadcast.strategy.takes_runs = takes_runs);
            network.run(Duration::from_secs(5));

            // In the first stream, a relay has yet to learn its peers' neighbours at that message.
            for _ in 0..2 {
                for count in [100, 130, 50, 50, 50] {
                    send_within_window(&mut network, 1, "", &vec![vec![7; 10]; count], 1);
                    network.run(Duration::from_millis(3));
                }
                network.run(Duration::from_millis(200));
            }
            network.node(2).counters().rumors_sent
        });
        assert!(with_runs < 2 * 2 * 380, "the relay skips nothing");
        assert_eq!(with_runs, without_runs);
    }

    /// The sender, whether it has a topic, the payload lengths, the relay limit, and the pause after
    /// the burst in microseconds.
    type Burst = (u32, bool, Vec<usize>, u8, u64);

    /// Sends the same bursts with and without runs. Without loss, both networks behave identically.
    /// `lost` holds the numbers of the datagrams to drop.
    fn compare(
        bursts: &[Burst],
        messages_max: usize,
        datagram_bytes: usize,
        lost: &BTreeSet<u32>,
    ) -> Result<(), TestCaseError> {
        let [mut with_runs, mut without_runs] = [true, false].map(|takes_runs| {
            let mut network = TestNetwork::with(5, &LINKS, |config| {
                config.limits_mut().messages_max = messages_max;
                config.limits_mut().packed_datagram_bytes_max = datagram_bytes;
            });
            (1..=5).for_each(|node| network.node(node).broadcast.strategy.takes_runs = takes_runs);
            network.run(Duration::from_secs(1));
            let (lost, mut numbers) = (lost.clone(), 0..);
            network.filter = Box::new(move |_, _, _| !lost.contains(&numbers.next().unwrap()));
            network.recorded = Some(Vec::new());
            for (node, has_topic, lengths, relays, pause_us) in bursts {
                let payloads: Vec<_> = lengths.iter().map(|n| vec![*n as u8; *n]).collect();
                let topic = if *has_topic { "t" } else { "" };
                send_within_window(&mut network, *node, topic, &payloads, *relays);
                network.run(Duration::from_micros(*pause_us));
            }
            network.run(Duration::from_secs(1));
            network
        });
        if !lost.is_empty() {
            // A run sets timers once, so after a loss probes may leave at other times. Check
            // only that all messages arrive and are acknowledged.
            let sent: usize = bursts.iter().map(|burst| burst.2.len()).sum();
            for node in 1..=5 {
                for node in [with_runs.node(node), without_runs.node(node)] {
                    let counts = (node.counters().delivered, node.in_flight());
                    prop_assert_eq!(counts, (sent as u64, 0));
                }
            }
            return Ok(());
        }
        prop_assert!(with_runs.recorded == without_runs.recorded, "the datagrams differ");
        prop_assert!(with_runs.events == without_runs.events, "the events differ");
        let query = MessageQuery { which: Which::All, last: None, after: None };
        for node in 1..=5 {
            let (with_runs, without_runs) = (with_runs.node(node), without_runs.node(node));
            prop_assert!(
                with_runs.messages(&query) == without_runs.messages(&query),
                "the records differ"
            );
            prop_assert_eq!(with_runs.status().counters, without_runs.status().counters);
            prop_assert_eq!(with_runs.in_flight(), without_runs.in_flight());
        }
        Ok(())
    }

    /// Node 3 has a manifest of the 45th message from node 2, and then gets it whole from node 1, as the
    /// start of a run. The copy from node 2 must be relayed before the 46th message.
    #[test]
    fn copy_that_waited_for_its_payload_keeps_its_place() {
        let lengths = vec![
            12, 15, 6, 256, 7, 247, 245, 17, 252, 241, 240, 255, 248, 12, 257, 14, 1119, 18, 8,
            248, 19, 13, 6, 243, 14, 259, 248, 3, 15, 259, 3, 14, 244, 16, 251, 7, 245, 19, 255,
            10, 7, 248, 247, 246, 1267, 7, 7, 253, 246, 2, 10, 1, 2, 19, 246, 3, 19, 251, 19, 252,
            254, 1, 254, 1, 254, 243, 248, 3, 1, 245, 18, 19, 3, 250, 254, 1, 1203, 12, 247, 10, 2,
            4, 9, 17, 11, 17, 255, 247, 3, 19, 7, 246, 254, 4, 2, 4, 7, 10, 240, 3, 10, 251, 243,
            18, 1, 9, 11,
        ];
        compare(&[(1, true, lengths, 2, 0)], 100_000, 8_192, &BTreeSet::new()).unwrap();
    }

    fn burst() -> impl Strategy<Value = Burst> {
        let length = prop_oneof![30 => 1..20usize, 30 => 240..260usize, 1 => 1_050..1_300usize];
        (1..=5u32, any::<bool>(), prop::collection::vec(length, 1..150), 1..=2u8, 0..3_000u64)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]

        #[test]
        #[ignore = "slow"]
        fn runs_match_single_messages(
            bursts in prop::collection::vec(burst(), 1..6),
            messages_max in prop::sample::select(vec![200, 100_000]),
            datagram_bytes in prop::sample::select(vec![100, 1_200, 8_192, 32_768]),
            lost in prop::option::of(prop::collection::btree_set(0..100u32, 1..4))
                .prop_map(Option::unwrap_or_default),
        ) {
            compare(&bursts, messages_max, datagram_bytes, &lost)?;
        }
    }
}

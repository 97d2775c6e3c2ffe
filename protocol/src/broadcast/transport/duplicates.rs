//! Decides when a relay of the flood announces a message, instead of sending its payload.
//!
//! It does so while the path to the peer is *full*, and only for senders whose payloads have proved
//! *redundant* there. Say B and C both relay A's stream to D, and D's copies cross B's. Once B's
//! copies wait for the window, B only announces. If D then requests several in a row, B resumes.
//!
//! A path is full if four RTT samples in a row exceed the lowest of the last 30 s by the delay
//! target. Waiting for four would let duplicates fill a narrow link's queue, so one sample above
//! half the target is enough in three cases: the congestion window is closed, payloads have just
//! resumed, or over 12 kB are in flight and the delay is mostly host wait. The price is that jitter
//! of about 10 ms can pass for a full path. A lost copy then costs a request, which raises the tail
//! latency.
//!
//! If D is itself only announcing, it tells B with a *prune* that B's payloads are redundant. Between
//! sites, B may then announce too. B's announcement of a message can reach D before C's
//! payload does, so D waits with its request; see `recovery::repair::patience`.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::ids::set::{IdRange, mix};
use crate::ids::{MessageId, NodeId};
use crate::time::Monotonic;

/// Only duplicates can show that there is room for them again, so they return after this time. It
/// doubles whenever they fill the path at once.
const PAUSE_MIN: Duration = Duration::from_secs(8);
const PAUSE_MAX: Duration = Duration::from_secs(64);
/// A peer that requests this many messages in a row has no other supplier. Fewer may just be lost.
const NEEDED_FROM: u64 = 4;
/// Such requests and their RTT must span this time, or the other supplier may be waiting for a CPU.
const NEEDED_AFTER: Duration = Duration::from_millis(20);
/// Payloads then flow until they have been redundant for one to three times this long, without such
/// a break. The time varies, so that two suppliers do not stop together.
const NEEDED_FOR: Duration = Duration::from_secs(1);
/// Beyond this many senders, all have to prove redundant again.
const SENDERS_MAX: usize = 1_024;

#[derive(Debug, Default)]
pub(in crate::broadcast) struct Duplicates {
    full_until: Monotonic,
    pause: Duration,
    /// Until when the way back is full, as the peer has shown.
    way_back_full_until: Monotonic,
    senders: BTreeMap<NodeId, Supply>,
}

#[derive(Debug)]
enum Supply {
    /// The peer's latest requests were for `count` messages in a row, before `next`.
    Redundant {
        next: u64,
        count: u64,
        /// When it began to request [`NEEDED_FROM`] in a row.
        since: Monotonic,
    },
    Needed {
        redundant_at: Monotonic,
        until: Monotonic,
    },
}

impl Duplicates {
    pub(super) fn is_full(&self, now: Monotonic) -> bool {
        now < self.full_until
    }

    pub(in crate::broadcast) fn is_full_either_way(&self, now: Monotonic) -> bool {
        self.is_full(now) || self.is_way_back_full(now)
    }

    /// A datagram in answer to each message of a stream could then fill this path, and so stall the stream.
    pub(in crate::broadcast) fn is_way_back_full(&self, now: Monotonic) -> bool {
        now < self.way_back_full_until
    }

    pub(in crate::broadcast) fn on_way_back_full(&mut self, now: Monotonic) {
        self.way_back_full_until = now + PAUSE_MIN;
    }

    pub(in crate::broadcast) fn announces(&self, now: Monotonic, id: MessageId) -> bool {
        self.is_full_either_way(now)
            && matches!(self.senders.get(&id.origin.node), Some(Supply::Redundant { .. }))
    }

    /// Whether duplicates have only just returned.
    pub(super) fn is_on_trial(&self, now: Monotonic) -> bool {
        !self.is_full(now) && now.since(self.full_until) < self.pause.min(PAUSE_MIN)
    }

    pub(super) fn on_full(&mut self, now: Monotonic) {
        if self.is_on_trial(now) {
            self.pause = PAUSE_MAX.min(self.pause * 2);
        } else if !self.is_full(now) {
            self.pause = PAUSE_MIN;
        }
        self.full_until = now + self.pause;
    }

    /// Notes that the peer had a message before this node's copy arrived.
    pub(in crate::broadcast) fn on_redundant(&mut self, now: Monotonic, id: MessageId) {
        const REDUNDANT: Supply = Supply::Redundant { next: 0, count: 0, since: Monotonic(0) };
        if self.senders.len() > SENDERS_MAX {
            self.senders.clear();
        }
        let supply = self.senders.entry(id.origin.node).or_insert(REDUNDANT);
        let Supply::Needed { redundant_at, until } = supply else { return };
        if now.since(std::mem::replace(redundant_at, now)) > NEEDED_FOR {
            *until = now + NEEDED_FOR * (100 + mix(now.0) % 200) as u32 / 100;
        } else if *until <= now {
            *supply = REDUNDANT;
        }
    }

    /// Notes a request for recent messages.
    pub(in crate::broadcast) fn on_request(&mut self, now: Monotonic, rtt: Duration, ids: IdRange) {
        let Some(supply) = self.senders.get_mut(&ids.origin.node) else { return };
        let (Supply::Redundant { next, count, since }, Some(last)) = (&mut *supply, ids.last())
        else {
            return;
        };

        // Tiny payloads in between are never announced.
        let is_in_a_row = ids.first.checked_sub(*next).is_some_and(|skipped| skipped < NEEDED_FROM);
        *count = ids.more.saturating_add(if is_in_a_row { count.saturating_add(1) } else { 1 });
        *next = last.saturating_add(1);
        if *count < NEEDED_FROM {
            return;
        }

        if now.since(*since) > NEEDED_AFTER * 3 {
            *since = now;
        }
        if now.since(*since) + rtt >= NEEDED_AFTER {
            *supply = Supply::Needed { redundant_at: Monotonic(0), until: now + NEEDED_FOR };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_requests_bring_payloads_back() {
        let (mut duplicates, id) = (Duplicates::default(), MessageId::new(1, 1, 1));
        duplicates.on_full(Monotonic(0));
        duplicates.on_redundant(Monotonic(0), id);
        let announces = [(100, 1), (101, 17), (200, 500), (230, 600)].map(|(millis, first)| {
            let now = Monotonic(0) + Duration::from_millis(millis);
            duplicates.on_request(
                now,
                Duration::from_millis(1),
                IdRange { origin: id.origin, first, more: 15 },
            );
            duplicates.announces(now, id)
        });
        assert_eq!(announces, [true, true, true, false]);
    }
}

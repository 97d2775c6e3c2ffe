//! Finds out which peers store a message, for confirmed sends.
//!
//! Ordinary acknowledgements may be implicit or late, and a retransmitted copy gets none. So the
//! neighbours are *probed*, asked whether they have the message, until they answer.
//!
//! A message is *watched* while the driver, the code that runs the node, waits for its
//! confirmation. A *holder* is another node that is known to store the message.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::broadcast::links::Links;
use crate::broadcast::store::Store;
use crate::broadcast::transport::form::withheld_from;
use crate::config::WHOLE_BYTES_MAX;
use crate::datagram::extension::RECEIPTS;
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::set::IdRange;
use crate::ids::{MessageId, NodeId};
use crate::time::Monotonic;

/// The bounds of the interval between probes, which doubles.
pub(super) const PROBE_INTERVAL_MIN: Duration = Duration::from_millis(10);
pub(super) const PROBE_INTERVAL_MAX: Duration = Duration::from_millis(320);
/// A message is no longer watched if the driver has not asked about it for this long.
const WATCHED_FOR: Duration = Duration::from_secs(2);
/// The maximum number of watched messages.
pub(super) const IDS_MAX: usize = 1_024;

/// The messages whose replicas are being counted.
#[derive(Debug, Default)]
pub(super) struct Receipts {
    watched: BTreeMap<MessageId, Watch>,
    probe_at: Monotonic,
    interval: Duration,
}

/// The peers known to store one message, how many are wanted, and when the count expires.
#[derive(Debug, Default)]
struct Watch {
    holders: BTreeSet<NodeId>,
    wanted: usize,
    until: Monotonic,
}

/// Returns the node's own messages that no peer is known to have stored, newest first.
pub(super) fn unshared(store: &Store) -> impl Iterator<Item = MessageId> {
    store.newest_first().filter(|record| record.is_unshared()).map(|record| record.id)
}

impl Receipts {
    /// Watches a message until `wanted` other nodes hold it. Returns the number of holders so far.
    pub(super) fn watch(
        &mut self,
        fx: &Effects,
        store: &Store,
        id: MessageId,
        wanted: usize,
    ) -> usize {
        if !self.watched.contains_key(&id) {
            if self.watched.len() >= IDS_MAX {
                // Make room by dropping the watches that already have enough holders.
                self.watched.retain(|_, watch| watch.holders.len() < watch.wanted);
            }
            if self.watched.len() >= IDS_MAX {
                return 0;
            }
            self.restart(fx.now);
        }
        let watch = self.watched.entry(id).or_default();
        (watch.wanted, watch.until) = (watch.wanted.max(wanted), fx.now + WATCHED_FOR);
        // Every node on one of the message's paths has relayed it, and so holds it.
        let on_paths = store.get(id).into_iter().flat_map(|record| record.nodes_on_paths());
        watch.holders.extend(on_paths.filter(|node| *node != fx.config.node));
        watch.holders.len()
    }

    fn restart(&mut self, now: Monotonic) {
        (self.probe_at, self.interval) = (now, PROBE_INTERVAL_MIN);
    }

    /// Counts a peer as a holder of the watched messages that it acknowledges.
    pub(super) fn on_got(&mut self, fx: &Effects, store: &Store, from: NodeId, ranges: &[IdRange]) {
        let acks_only_stored = fx.sessions.supports(from, RECEIPTS) == Some(true);
        for range in ranges.iter().take(IDS_MAX) {
            let Some(sequence) = range.last() else { continue };
            let last = MessageId { origin: range.origin, sequence };
            for (id, watch) in self.watched.range_mut(range.first_id()..=last) {
                // A peer without the `RECEIPTS` feature also acknowledges a message that it refuses
                // as too large, so its acknowledgement proves only that it stores a short message.
                let is_short =
                    store.get(*id).is_some_and(|it| it.payload().len() <= WHOLE_BYTES_MAX);
                if (acks_only_stored || is_short) && watch.holders.len() < watch.wanted {
                    watch.holders.insert(from);
                }
            }
        }
    }

    pub(super) fn deadline(&self) -> Monotonic {
        self.probe_at
    }

    /// Sends the probes that are due. Returns whether any message is still watched.
    pub(super) fn tick(&mut self, fx: &mut Effects, store: &Store, links: &Links) -> bool {
        if fx.now < self.probe_at {
            return true;
        }
        self.watched.retain(|_, watch| watch.until > fx.now);
        // Raised below to the highest RTT of a probed neighbour, so that each has time to answer.
        let mut interval = self.interval;
        // With repair off, no neighbour is probed.
        for link in links.alive().filter(|_| fx.config.spreading.repair).collect::<Vec<_>>() {
            let needs_probe = |(id, watch): &(&MessageId, &Watch)| {
                watch.holders.len() < watch.wanted
                    && !watch.holders.contains(&link.node)
                    && store.get(**id).is_some()
            };
            let watched = self.watched.iter().filter(needs_probe).map(|(id, _)| *id);
            let mut ids: Vec<MessageId> = watched.collect();
            if let Some(withheld) = withheld_from(fx, store, link.node) {
                ids.retain(|id| !withheld.ids().contains(*id));
            }
            if !ids.is_empty() {
                interval =
                    interval.max(fx.sessions.likely_rtt(link.node).smoothed().unwrap_or_default());
                fx.counters.haves_sent += 1;
                fx.send_timed(link.node, Frame::Have, ids);
            }
        }
        self.probe_at = fx.now + interval;
        self.interval = (self.interval * 2).min(PROBE_INTERVAL_MAX);
        !self.watched.is_empty()
    }
}

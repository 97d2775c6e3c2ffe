//! The send window: how many more messages this node may originate.
//!
//! An accepted message must stay in the store until all neighbours have it. The window therefore
//! limits what is in flight, in messages and in bytes, relative to the retention limits. Relayed
//! messages count as in flight too, since they need the same memory. Slow links do not count, unless
//! all are slow: see `load`.
//!
//! As in TCP (RFC 5681), a node knows neither the network's capacity nor how many others are about
//! to send. The window starts small, doubles once it has been acknowledged, and halves on
//! back-pressure. Other nodes may double theirs at the same time, so it doubles only if no
//! neighbour would lag with twice the load everywhere.
//!
//! Relayed messages do not use up the window, or a node that starts while others fill the links
//! would starve. For the same reason, a link that others keep full still takes one message a
//! second.
//!
//! The *backlog* is the stored messages from the oldest one that a neighbour has not acknowledged.
//! To *renew* the window is to start counting its messages from zero again. A *short* message has a
//! payload of at most `short_text_bytes_max`, and `is_short` says whether the next message to be
//! sent is one.
//!
//! The window is closed while any of these conditions holds:
//!
//! | Condition | Clears when |
//! |---|---|
//! | `in_flight_max` messages, or a sixteenth of a retention limit, are in flight to a neighbour that keeps up. If none does, the least loaded one counts, and only the sixteenths apply | The neighbour acknowledges some or stops counting, or the messages are evicted |
//! | The slow-start window is used up | Half of it has been used and at most a quarter is in flight. It then doubles, unless that took over a second and four RTTs, or over an eighth of the retention arrived meanwhile |
//! | A neighbour lags | It acknowledges the oldest message or is no longer waited for, or that message is evicted |
//! | Any node has requested back-pressure | The last wave has expired |
//! | Large messages of a quarter of `retained_bytes_max` are arriving. This holds only large messages | Some are complete or abandoned |
//! | The disk is over 5 s behind its commit interval | A commit ends, and the rest is within that bound |
//! | A message was evicted before a neighbour was known to have it. This halves the window at this node only | 100 ms have passed |
//!
//! The bytes of large messages do not count against short ones. A sender whose window is nearly
//! used probes after 10 ms, in case a slow node delays the returning copies.

use std::ops::Range;
use std::time::Duration;

use super::load::{Load, LoadMeter};
use crate::broadcast::links::{LinkRecord, Links};
use crate::broadcast::store::{Mark, Record, Slot, Store, in_flight_bytes};
use crate::config::Limits;
use crate::effects::Effects;
use crate::ids::MessageId;
use crate::time::Monotonic;

/// At most 1/16 of the retention limit may be in flight, so 16 nodes can fill their links at once,
/// before they hear of each other, without an early eviction.
const IN_FLIGHT_DIVISOR: usize = 16;
/// Back-pressure starts when a neighbour lags by 1/4 of the retention limit. The rest is headroom
/// for the messages that nodes accept before the signal reaches them.
pub(super) const LAG_DIVISOR: u64 = 4;
/// A fast flood that nobody has to relay may have this many times `in_flight_max` in flight. That saves
/// wake-ups on a few nodes, but among relays it would only cause queues and repairs.
const UNRELAYED_FACTOR: usize = 8;
/// The most times that the window is halved: down to 1/64 of the maximum.
const HALVINGS_MAX: u32 = 6;
/// The window in messages at the start and after idling, unless the maximum is smaller.
pub(super) const INITIAL_WINDOW: usize = 8;
/// The window restarts if it is not polled for this long. A used window also waits this long,
/// or four RTTs, for acknowledgements before it is renewed at the same size.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// The size of the send window, and how much of it is used.
#[derive(Debug, Default)]
pub(crate) struct SendWindow {
    /// The window is its maximum size, halved this many times.
    halvings: u32,
    /// What was accepted since the window was last reset.
    accepted: Accepted,
    /// The backlog and the time at which half of the window was used. The window doubles when
    /// nearly all of that backlog is acknowledged.
    half_used: Option<(Mark, Monotonic)>,
    /// When a caller last polled the window.
    polled: Option<Monotonic>,
    /// When a full link began to block all new messages.
    full_since: Option<Monotonic>,
    /// Whether the last message was refused.
    refused: bool,
    /// See [`UNRELAYED_FACTOR`].
    pub(in crate::broadcast) is_unrelayed: bool,
    /// Allocated by nodes that send.
    meter: Option<Box<LoadMeter>>,
}

/// Messages, and their bytes as `in_flight_bytes` counts them.
#[derive(Clone, Copy, Debug, Default)]
struct Accepted {
    messages: usize,
    bytes: u64,
}

impl SendWindow {
    /// Charges an accepted message of `bytes` to the window.
    pub(in crate::broadcast) fn on_accepted(&mut self, bytes: u64) {
        self.refused = false;
        self.full_since = None;
        self.accepted.messages += 1;
        self.accepted.bytes += bytes;
    }

    /// Halves the window after a node could not keep up.
    pub(super) fn halve(&mut self) {
        self.reset((self.halvings + 1).min(HALVINGS_MAX));
    }

    /// Starts a new, unused window of the maximum size halved `halvings` times.
    fn reset(&mut self, halvings: u32) {
        self.halvings = halvings;
        self.accepted = Accepted::default();
        self.half_used = None;
    }

    /// Restarts the window if it was idle. `messages_max` is its maximum size in messages.
    pub(super) fn on_poll(&mut self, now: Monotonic, messages_max: usize) {
        if self.polled.is_none_or(|polled| now.since(polled) > IDLE_TIMEOUT) {
            // Shrink to the initial window, but never grow: idling reveals nothing about the
            // network.
            let halvings = (messages_max / INITIAL_WINDOW).checked_ilog2().unwrap_or(0);
            self.reset(halvings.min(HALVINGS_MAX).max(self.halvings));
            self.full_since = None;
        }
        self.polled = Some(now);
    }

    /// Returns the current size of the window.
    fn capacity(&self, limits: &Limits) -> Accepted {
        let messages = (window_max(limits) >> self.halvings).max(1);
        Accepted { messages, bytes: bytes_max(limits) >> self.halvings }
    }

    /// Returns how many more messages fit the window.
    fn remaining(&self, limits: &Limits, is_short: bool) -> usize {
        let capacity = self.capacity(limits);
        let Accepted { messages, bytes } = self.accepted;
        let bytes = counted_bytes(limits, is_short, messages, bytes);
        // At its maximum size, the window sets no limit beyond that on messages in flight. An
        // unused window accepts any message, however large.
        match () {
            () if self.halvings == 0 => usize::MAX,
            () if bytes > 0 && bytes >= capacity.bytes => 0,
            () => capacity.messages.saturating_sub(messages),
        }
    }

    /// Returns how many more messages fit the window and the links, back-pressure aside.
    pub(super) fn available(
        &mut self,
        fx: &Effects,
        store: &Store,
        links: &Links,
        backlog: Mark,
        last_sent: MessageId,
        is_short: bool,
    ) -> usize {
        let limits = &fx.config.limits;

        // Only polling renews the window: a node that sends nothing needs none.
        let mut load = self.meter.get_or_insert_default().measure(fx.now, links);
        load.bytes = counted_bytes(limits, is_short, load.messages, load.bytes);
        self.renew(fx, store, load, backlog, is_short);

        // An empty link takes any message, however large.
        let takes_bytes = load.bytes == 0 || load.bytes < bytes_max(limits);
        // If all links are slow (high latency or low bandwidth), congestion control sets the rate,
        // so only retention limits the messages in flight.
        let retained = limits.messages_max / IN_FLIGHT_DIVISOR;
        let factor = if self.is_unrelayed { UNRELAYED_FACTOR } else { 1 };
        let burst_max = limits.in_flight_max.saturating_mul(factor).min(retained).max(1);
        let link_max = if load.is_slow { burst_max.max(retained) } else { burst_max };
        let room = if takes_bytes && load.messages < link_max {
            self.full_since = None;
            (link_max - load.messages).min(burst_max)
        } else {
            // The link is full, but a starved node may still send one message.
            usize::from(self.is_starved(fx.now, store, links, last_sent))
        };

        room.min(self.remaining(limits, is_short))
    }

    /// Returns whether relayed messages have kept a link full for too long, although all neighbours
    /// have this node's last message.
    fn is_starved(
        &mut self,
        now: Monotonic,
        store: &Store,
        links: &Links,
        last_sent: MessageId,
    ) -> bool {
        if now.since(*self.full_since.get_or_insert(now)) <= IDLE_TIMEOUT {
            return false;
        }
        let last = store.get(last_sent);
        let is_awaited = |link| links.get(link).is_some_and(LinkRecord::is_awaited);
        let mut copies = last.iter().flat_map(|last| last.copies.iter());
        !copies.any(|copies| copies.is_in_flight() && is_awaited(copies.link))
    }

    /// Records a refused message. Returns `false` if the previous message was refused too.
    pub(crate) fn on_refused(&mut self) -> bool {
        !std::mem::replace(&mut self.refused, true)
    }

    /// Returns the current size of the window in messages.
    pub(crate) fn size(&self, limits: &Limits) -> usize {
        self.capacity(limits).messages
    }

    /// Doubles the window once nearly all of it is acknowledged. If that takes longer than
    /// a timeout, renews it at the same size, so that undeliverable messages do not block later
    /// ones.
    fn renew(&mut self, fx: &Effects, store: &Store, load: Load, backlog: Mark, is_short: bool) {
        let limits = &fx.config.limits;
        let now = fx.now;
        let timeout =
            IDLE_TIMEOUT.max(fx.sessions.overall_rtt().smoothed().unwrap_or_default() * 4);

        let capacity = self.capacity(limits);
        let Accepted { messages, bytes } = self.accepted;

        // Start the wait once half the window is used, so that the second half is in flight while
        // the first is acknowledged.
        if messages * 2 >= capacity.messages || bytes * 2 >= capacity.bytes {
            self.half_used.get_or_insert((backlog, now));
        }
        let Some((awaited, since)) = self.half_used else { return };

        // A few stragglers on a lossy link must not keep the window small.
        let few_are_left =
            load.messages * 4 <= capacity.messages && load.bytes * 4 <= capacity.bytes;
        let is_exhausted = is_short && messages >= capacity.messages;
        let all_are_acked = awaited.end <= backlog.first;
        if all_are_acked
            || few_are_left
            || (is_exhausted
                && only_large_are_left(limits, store, backlog.first..awaited.end, messages))
        {
            // Double only if the messages since the start of `awaited` are within half the lag
            // threshold, since the other nodes may double their windows as well. The bytes of large
            // messages do not count against a short one.
            let counted = if is_short {
                store.without_large(store.extend_to_newest(awaited))
            } else {
                awaited
            };
            let has_headroom = !store.exceeds_fraction(limits, counted, LAG_DIVISOR * 2);
            self.reset(if has_headroom { self.halvings.saturating_sub(1) } else { self.halvings });
        } else if now.since(since) > timeout {
            self.reset(self.halvings);
        }
    }
}

/// Returns whether the oldest message in `backlog` is large, and all short ones among the newest
/// `newest_count` are acknowledged. A large transfer must not keep the window closed for short
/// messages.
fn only_large_are_left(
    limits: &Limits,
    store: &Store,
    backlog: Range<u64>,
    newest_count: usize,
) -> bool {
    let is_large = |record: &Record| record.payload().len() > limits.short_text_bytes_max;
    let is_acked = |record: &Record| !record.copies.iter().any(|copies| copies.is_in_flight());
    let oldest = store.at(Slot(backlog.start));
    let mut latest = backlog.rev().take(newest_count).filter_map(|index| store.at(Slot(index)));
    oldest.is_some_and(is_large) && latest.all(|record| is_large(record) || is_acked(record))
}

/// Returns how many of the `bytes` in `messages` count against the next message. If the next
/// message is short, each earlier one counts as at most a short message, so that short messages do
/// not wait for large ones.
fn counted_bytes(limits: &Limits, is_short: bool, messages: usize, bytes: u64) -> u64 {
    let if_all_were_short = messages as u64 * in_flight_bytes(limits.short_text_bytes_max);
    if is_short { bytes.min(if_all_were_short) } else { bytes }
}

/// The most messages in a window: [`Limits::in_flight_max`], or less where few are retained.
pub(crate) fn window_max(limits: &Limits) -> usize {
    limits.in_flight_max.min(limits.messages_max / IN_FLIGHT_DIVISOR).max(1)
}

/// The most bytes that may be in flight on a link.
fn bytes_max(limits: &Limits) -> u64 {
    (limits.retained_bytes_max / IN_FLIGHT_DIVISOR) as u64
}

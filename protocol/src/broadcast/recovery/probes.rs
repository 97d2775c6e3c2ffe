//! Probes for messages that stay unacknowledged, and pings for links that stay silent.
//!
//! A probe is a [`Frame::Have`] with a timestamp. It costs a few bytes whatever the size of the
//! message, so a spurious timeout never retransmits a payload. It is unrelated to the
//! [`Frame::Probe`] of membership's failure detector.
//!
//! No probe is sent if the neighbour's summary has already shown that it has the message. This
//! matters on a large ring, where the acknowledging copy travels all the way round and can take
//! longer than any RTT-based timeout. A heartbeat with a summary then arrives first.

use std::ops::Range;
use std::time::Duration;

use super::IDS_PER_FRAME_MAX;
use crate::broadcast::copies::{Ack, LinkCopies};
use crate::broadcast::links::health::echo_age_max;
use crate::broadcast::links::{Links, SLOW_AFTER};
use crate::broadcast::store::{Record, Slot, Store};
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::link::{Link, LinkId, LinkState, Sender};
use crate::ids::set::{self, IdRange};
use crate::ids::{MessageId, NodeId};
use crate::time::Monotonic;
use crate::time::timers::Due;

/// Messages that time out within this interval share a probe.
const GRANULARITY: Duration = Duration::from_micros(250);

/// The minimum time between probes while copies wait for a link's congestion window. More probes
/// would only take bandwidth from those copies.
const CONGESTED_INTERVAL: Duration = Duration::from_millis(20);
/// After each loss, this many more copies use the short probe timeout; see [`Links::watched`].
const WATCHED_AFTER_LOSS: u8 = 64;

/// Schedules and sends probes. The state of each link is in [`Links`].
#[derive(Debug, Default)]
pub(in crate::broadcast) struct Probes {
    /// The next probe or ping on any link. Stopped while nothing is in flight.
    timer: Due,
}

impl Probes {
    /// Puts a run (consecutive stored messages) in flight on the links that `was_sent` selects.
    /// Returns whether a copy has gone to a live neighbour.
    pub(in crate::broadcast) fn on_copies_sent(
        &mut self,
        fx: &Effects,
        store: &Store,
        links: &mut Links,
        slots: Range<u64>,
        was_sent: impl Fn(&LinkCopies) -> bool,
    ) -> bool {
        let Some(record) = store.at(Slot(slots.start)) else { return false };
        let records = slots.clone().filter_map(|slot| store.at(Slot(slot)));
        let (count, bytes) =
            records.fold((0, 0), |(count, sum), it| (count + 1, sum + it.in_flight_bytes()));
        let mut any_alive = false;
        for copies in record.copies.iter().filter(|copies| was_sent(copies)) {
            let link = links.add_in_flight(copies.link, count, bytes);
            if let Some(link) = link.filter(|_| copies.ack != Ack::Queued) {
                self.on_dequeued(fx, links, link.id, slots.clone());
                any_alive |= link.state == LinkState::Alive;
            }
        }
        any_alive
    }

    /// Starts the timeout of first copies that are now in the outbox.
    pub(in crate::broadcast) fn on_dequeued(
        &mut self,
        fx: &Effects,
        links: &mut Links,
        link: LinkId,
        slots: Range<u64>,
    ) {
        if let Some(due) = links.on_sent(fx, link, slots) {
            self.timer.at(due + GRANULARITY);
        }
    }

    /// Shortens or restores the probe timeout; see [`Links::is_window_nearly_full`].
    pub(in crate::broadcast) fn set_window_nearly_full(
        &mut self,
        now: Monotonic,
        links: &mut Links,
        is_window_nearly_full: bool,
    ) {
        links.is_window_nearly_full = is_window_nearly_full && links.in_flight > 0;
        if links.is_window_nearly_full {
            self.timer.at(now + SLOW_AFTER + GRANULARITY);
        }
    }

    /// Takes acknowledged messages of `bytes` in total out of flight on `link`.
    pub(in crate::broadcast) fn on_acked(
        &mut self,
        links: &mut Links,
        link: LinkId,
        messages: u32,
        bytes: u64,
    ) {
        if links.on_acked(link, messages, bytes).is_some() && links.in_flight == 0 {
            self.timer = Due::default();
            links.is_window_nearly_full = false;
        }
    }

    /// Rearms the timer, because a copy that was sent before the RTT was known got the longest
    /// timeout.
    pub(in crate::broadcast) fn on_rtt_sample(&mut self, fx: &Effects, links: &Links, id: LinkId) {
        if let Some(record) = links.get(id)
            && let Some((sent_at, _)) = record.in_flight.pending.front()
        {
            let due = *sent_at + links.ack_timeout(fx, record);
            self.timer.at(due.max(fx.now) + GRANULARITY);
        }
    }

    /// Shortens the probe timeout after `lost` datagrams were lost in either direction.
    pub(in crate::broadcast) fn on_losses(&mut self, links: &mut Links, now: Monotonic, lost: u64) {
        if lost == 0 {
            return;
        }
        links.watched = links.watched.saturating_add(WATCHED_AFTER_LOSS);
        if links.in_flight > 0 {
            self.timer.at(now + GRANULARITY);
        }
    }

    pub(super) fn deadline(&self) -> Option<Monotonic> {
        self.timer.earliest()
    }

    /// Stops the timer if it has expired, and returns whether it had.
    pub(in crate::broadcast) fn take_timeout(&mut self, now: Monotonic) -> bool {
        self.timer.take_if_due(now)
    }

    /// Restarts the silence timeouts after a late tick: a node that was suspended or starved of CPU
    /// must not blame its neighbours for that time.
    pub(in crate::broadcast) fn discount_local_pause(&self, fx: &Effects, links: &mut Links) {
        let timing = &fx.config.timing;
        let is_late = |due| fx.now.since(due) > timing.late_tick.min(echo_age_max(timing));
        if self.timer.earliest().is_some_and(is_late) {
            for record in links.iter_mut().filter(|record| record.in_flight.messages > 0) {
                record.in_flight.health.get_or_insert_default().restart_silence(fx.now);
            }
        }
    }

    /// Probes for all overdue messages. Suspected neighbours are skipped until they are heard from.
    pub(in crate::broadcast) fn send_overdue(
        &mut self,
        fx: &mut Effects,
        store: &mut Store,
        links: &mut Links,
        is_congested: impl Fn(NodeId) -> bool,
        backlog_since: impl Fn(NodeId) -> Option<Monotonic>,
    ) {
        links.forget_evicted(|slot| store.messages.get(slot).is_none());

        // On a lossy network, a joining neighbour may only have lost its first heartbeat.
        let is_probed = |link: &Link| match link.state {
            LinkState::Alive => true,
            LinkState::Joining => links.has_recent_loss(),
            LinkState::Suspected => false,
        };
        let in_use =
            links.iter().filter(|it| it.in_flight.messages > 0 || it.in_flight.health.is_some());
        let probed: Vec<Link> = in_use.map(|record| record.link).filter(is_probed).collect();

        for link in probed {
            self.settle_known(fx, store, links, link.id);
            // Senders also wait for queued copies, so sending one of them ends no silence.
            let queued_at = backlog_since(link.node).unwrap_or(fx.now);
            let first_sent = oldest_unprobed(store, links, link.id).map(|at| at.min(queued_at));

            let last_probe = links.health_mut(link.id).map(|health| health.last_probe);
            let pause_end =
                last_probe.map(|at| at + CONGESTED_INTERVAL).filter(|until| *until > fx.now);
            if let Some(until) = pause_end.filter(|_| is_congested(link.node)) {
                self.timer.at(until);
            } else {
                let ids = self.take_overdue(fx, store, links, link);
                if !ids.is_empty() {
                    fx.counters.haves_sent += 1;
                    let ranges = ids.into_iter().map(|id| with_skipped(store, link.id, id));
                    fx.send_timestamp(link.node);
                    fx.send_ids(link.node, Frame::Have, set::merge(ranges.collect()));
                }
            }

            self.check_health(fx, links, link, first_sent);
        }
    }

    /// Stops waiting for the overdue messages that the neighbour's summary has shown it to have. No
    /// acknowledgement is passed on to the nodes that sent them here, because this node's summaries
    /// have the same effect there.
    fn settle_known(&mut self, fx: &Effects, store: &mut Store, links: &mut Links, link: LinkId) {
        let Some(record) = links.get(link) else { return };
        let timeout = links.ack_timeout(fx, record);
        let known_before = record.known_before;

        while let Some(pending) = links.get_mut(link).map(|record| &mut record.in_flight.pending)
            && let Some(&(sent_at, slot)) = pending.front()
            && sent_at < known_before
            && sent_at + timeout <= fx.now
        {
            pending.pop_front();
            let settled = store.update_at(slot, |record| {
                if record.awaits_ack_from(link) { record.settle(link) } else { None }
            });
            if let Some(Some(bytes)) = settled {
                self.on_acked(links, link, 1, bytes);
            }
        }
    }

    /// Puts messages in flight, `bytes` in total, that were never sent on `link`. The caller probes for them.
    pub(super) fn on_offered(
        &mut self,
        fx: &mut Effects,
        store: &Store,
        links: &mut Links,
        link: Link,
        ids: &[MessageId],
        bytes: u64,
    ) {
        let is_idle = links.get(link.id).is_some_and(|record| record.in_flight.messages == 0);
        let first_sent =
            if is_idle { Some(fx.now) } else { oldest_unprobed(store, links, link.id) };
        links.on_offered(fx, link.id, ids, bytes);
        self.check_health(fx, links, link, first_sent);
        // The next tick computes the time of the retry.
        self.timer.at(fx.now + fx.config.timing.ack_timeout_min);
        fx.counters.haves_sent += 1;
    }

    /// Pings a silent link, or times it out, if that is due. `first_sent` is when the oldest
    /// message in flight was sent, or `None` if any has been probed for; see [`oldest_unprobed`].
    fn check_health(
        &mut self,
        fx: &mut Effects,
        links: &mut Links,
        link: Link,
        first_sent: Option<Monotonic>,
    ) {
        let record = links.get_mut(link.id).filter(|record| record.in_flight.messages > 0);
        let Some(in_flight) = record.map(|record| &mut record.in_flight) else { return };

        // `None` becomes time zero, which does not count as progress, so the silence continues.
        let timing = &fx.config.timing;
        let first_sent = first_sent.unwrap_or_default();
        let rtt = fx.sessions.likely_rtt(link.node);
        let ping_at = first_sent + in_flight.ping_after(rtt, timing);
        // Most links never need their health allocated.
        if in_flight.health.is_none() && fx.now < ping_at {
            return self.timer.at(ping_at);
        }

        let health = in_flight.health.get_or_insert_default();
        health.on_progress(first_sent);
        if health.poll_ping(fx.now, rtt, timing, &mut self.timer) {
            fx.send_timestamp(link.node);
        }
    }

    /// Dequeues the messages that are due for a probe on `link`, and sets the timer for the rest.
    fn take_overdue(
        &mut self,
        fx: &Effects,
        store: &Store,
        links: &mut Links,
        link: Link,
    ) -> Vec<MessageId> {
        let now = fx.now;
        let timing = &fx.config.timing;
        let node = link.node;

        let Some(record) = links.get(link.id) else { return Vec::new() };
        let timeout = links.ack_timeout(fx, record);
        let retry_timeout = links.retry_timeout(fx, record);
        let Some(record) = links.get_mut(link.id) else { return Vec::new() };
        let link = link.id;
        let in_flight = &mut record.in_flight;

        // Entries of acknowledged or evicted messages are removed lazily, here.
        let id_if_in_flight = |record: Option<&Record>| {
            let record = record?;
            record.copies.get(link).is_some_and(LinkCopies::is_in_flight).then_some(record.id)
        };

        // Once a probe is certain to go out, retries that are due soon join it.
        let soon = now + timing.ack_timeout_min;
        let mut ids = Vec::new();
        let mut retries_until = now;
        let mut has_retry = false;
        while ids.len() < IDS_PER_FRAME_MAX {
            // Retries first, as they have waited longest; then first probes, in send order.
            let (overdue, is_retry) = if let Some(id) = in_flight.take_retry(retries_until) {
                (id_if_in_flight(store.get(id)), true)
            } else if in_flight.pending.front().is_some_and(|(time, _)| *time + timeout <= now) {
                let Some((_, slot)) = in_flight.pending.pop_front() else { break };
                (id_if_in_flight(store.at(slot)), false)
            } else {
                break;
            };
            if let Some(id) = overdue {
                ids.push(id);
                has_retry |= is_retry;
                retries_until = soon;
            }
        }

        if !ids.is_empty() {
            in_flight.on_probe_sent(fx, node, &ids, has_retry, retry_timeout);
        }

        // Drop acknowledged messages from the front, so that they do not set the timer.
        while in_flight
            .pending
            .front()
            .is_some_and(|(_, slot)| id_if_in_flight(store.at(*slot)).is_none())
        {
            in_flight.pending.pop_front();
        }
        let first_probe_at = in_flight.pending.front().map(|(time, _)| *time + timeout);
        for time in first_probe_at.into_iter().chain(in_flight.next_retry()) {
            self.timer.at(time.max(now) + GRANULARITY);
        }

        ids
    }
}

/// Records that a neighbour reported what it has or lacks. Returns whether a probe was outstanding.
pub(super) fn on_answer(fx: &Effects, store: &mut Store, links: &mut Links, from: Sender) -> bool {
    let Some(health) = links.health_mut(from.link) else { return false };
    let was_probed = health.is_probe_outstanding();
    if health.on_answer(fx.sessions.rtt(from.node)) {
        // The link is responsive again, so restart flow control's scan for unacknowledged messages.
        store.rescan_in_flight();
    }
    was_probed
}

/// Returns when the oldest message in flight on `link` was sent, or `None` if there is none or if
/// any message in flight has been probed for.
fn oldest_unprobed(store: &Store, links: &mut Links, link: LinkId) -> Option<Monotonic> {
    let in_flight = Some(&mut links.get_mut(link)?.in_flight).filter(|it| it.messages > 0)?;
    let is_in_flight = |record: Option<&Record>| record.is_some_and(|it| it.awaits_ack_from(link));
    if in_flight.health.as_mut().is_some_and(|it| it.has_probed(|id| is_in_flight(store.get(id)))) {
        return None;
    }
    while let Some(&(sent_at, slot)) = in_flight.pending.front() {
        if is_in_flight(store.at(slot)) {
            return Some(sent_at);
        }
        in_flight.pending.pop_front();
    }
    None
}

/// Returns a message together with the skipped ones before it, for which it stands in flight. Their offer may
/// have been lost.
fn with_skipped(store: &Store, link: LinkId, id: MessageId) -> IdRange {
    let is_skipped = |sequence: &u64| {
        store
            .get(MessageId { sequence: *sequence, ..id })
            .is_some_and(|it| it.copies.is_skipped(link))
    };
    let more =
        (1..id.sequence).rev().take(IDS_PER_FRAME_MAX - 1).take_while(is_skipped).count() as u64;
    IdRange { origin: id.origin, first: id.sequence - more, more }
}

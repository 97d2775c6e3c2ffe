//! Until its first chunk arrives, a download belongs with the holder that can answer first.
//!
//! Say relay A, which is 80 ms away, announces a medium message to C. The origin has probably pushed
//! it to C's site too, so C waits a moment for a near neighbour B. If B gets it only after C has asked
//! A, C still turns to B. It does the same if A is the origin and its answer is overdue, because the
//! request then waits in a backlog.
//!
//! The wait for a near neighbour is an eighth of the relay's RTT, up to 20 ms. An origin serves its
//! neighbours in different orders, so that they can share its backlog.

use std::time::Duration;

use super::{Download, Downloads, PERIOD_MIN, PUSH_WAIT_MAX};
use crate::broadcast::links::Links;
use crate::config::MEDIUM_BYTES_MAX;
use crate::effects::Effects;
use crate::ids::{MessageId, NodeId};
use crate::time::Monotonic;
use crate::time::round_trip::is_much_nearer;

/// A smaller gain is not worth the chunks that both holders may send.
const GAIN_MIN: Duration = Duration::from_millis(10);
/// For how long a holder's measured rate counts against its nearness.
const RATE_LIFETIME: Duration = Duration::from_secs(30);

/// A holder's rate in bytes per second. Only a transfer that takes a whole period yields one.
#[derive(Clone, Copy, Debug)]
pub(super) struct RecentRate {
    pub(super) rate: u64,
    pub(super) measured_at: Monotonic,
}

impl RecentRate {
    pub(super) fn is_valid(self, now: Monotonic) -> bool {
        now.since(self.measured_at) < RATE_LIFETIME
    }
}

impl Downloads {
    /// Delays the request to a far `relay`, if the node has a much nearer neighbour. A cancellation
    /// would come too late to keep the chunks from crossing between the sites once more.
    pub(in crate::broadcast) fn expect_nearer(
        &mut self,
        fx: &Effects,
        links: &Links,
        id: MessageId,
        relay: NodeId,
    ) {
        let far = fx.sessions.rtt(relay).lowest().unwrap_or_default();
        let mut distances = links.alive().filter_map(|link| fx.sessions.rtt(link.node).lowest());

        if is_much_nearer(Duration::ZERO, far)
            && let Some(download) = self.by_id.get_mut(&id).filter(|it| it.sources.len() == 1)
            && distances.any(|near| is_much_nearer(near, far))
        {
            download.nearer_due.get_or_insert(fx.now + (far / 8).min(PUSH_WAIT_MAX));
        }
    }

    /// Returns until when a download that has not started waits for a better source, if it does.
    pub(super) fn better_source_due(&self, fx: &Effects, id: MessageId) -> Option<Monotonic> {
        let download = self.by_id.get(&id)?;
        let due = download.push_due.or(download.nearer_due).filter(|due| *due > fx.now)?;

        let has_come = if download.push_due.is_some() {
            download.has_source(id.origin.node)
        } else {
            self.sooner_source(fx, id, download.sources.first()?.node, fx.now).is_some()
        };
        (!has_come).then_some(due)
    }

    /// Returns whether a peer that has just sent its copy would answer before the current source.
    pub(super) fn should_turn_to(&self, fx: &Effects, id: MessageId, holder: NodeId) -> bool {
        let Some(download) = self.by_id.get(&id) else { return false };
        let Some(request) = &download.request else { return false };
        let has_chunks = download.missing() < download.manifest.chunks();
        if has_chunks || request.node == holder || !download.has_source(holder) {
            return false;
        }

        let rtt = fx.sessions.rtt(request.node).smoothed().unwrap_or_default();
        let is_in_backlog =
            request.node == id.origin.node && fx.now.since(download.progress_at) > PERIOD_MIN + rtt;
        is_in_backlog || self.sooner_source(fx, id, request.node, request.sent_at) == Some(holder)
    }

    /// Returns the holder of a medium message that would answer first, if that is clearly sooner than
    /// the answer of a `source` that was `asked_at` this time. For a longer message, the rate decides.
    pub(super) fn sooner_source(
        &self,
        fx: &Effects,
        id: MessageId,
        source: NodeId,
        asked_at: Monotonic,
    ) -> Option<NodeId> {
        let remaining = (asked_at + fx.sessions.rtt(source).lowest()?).since(fx.now);
        let time_max = remaining.checked_sub(GAIN_MIN)?;
        let download =
            self.by_id.get(&id).filter(|it| it.manifest.length as usize <= MEDIUM_BYTES_MAX)?;

        // Before its first request, the node has announced nothing, so no source can depend on it.
        let is_first_request = download.request.is_none();
        let holders = download
            .sources
            .iter()
            .filter(|it| (it.is_complete || is_first_request) && !it.was_asked);
        let times =
            holders.filter_map(|it| Some((self.fetch_time(fx, download, it.node)?, it.node)));
        times.min().filter(|(time, _)| *time < time_max).map(|(_, node)| node)
    }

    /// Estimates how long a holder takes to supply a message. A near one may have a narrow link.
    fn fetch_time(&self, fx: &Effects, download: &Download, holder: NodeId) -> Option<Duration> {
        let rate = self.recent_rates.get(&holder).map_or(u64::MAX, |recent| recent.rate);
        let micros = (u64::from(download.manifest.length) * 1_000_000).checked_div(rate);
        Some(fx.sessions.rtt(holder).smoothed()? + Duration::from_micros(micros.unwrap_or(0)))
    }
}

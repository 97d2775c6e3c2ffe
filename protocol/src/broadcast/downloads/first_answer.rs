//! Until its first chunk arrives, a download belongs with the holder that can answer first.
//!
//! Say C has requested a message from A, which is 80 ms away. A moment later, its neighbour B at the
//! same site has the message too. C turns to B, and saves a round trip between the sites. It does the
//! same if A is the origin and its answer is overdue, because the request then waits in a backlog.

use std::time::Duration;

use super::{Download, Downloads, PERIOD_MIN};
use crate::config::WHOLE_BYTES_MAX;
use crate::effects::Effects;
use crate::ids::{MessageId, NodeId};
use crate::time::Monotonic;

/// A smaller gain is not worth the chunks that both holders may send.
const GAIN_MIN: Duration = Duration::from_millis(10);

impl Downloads {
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
            self.by_id.get(&id).filter(|it| it.manifest.length as usize <= WHOLE_BYTES_MAX)?;

        let holders = download.sources.iter().filter(|it| it.is_complete && !it.was_asked);
        let times =
            holders.filter_map(|it| Some((self.fetch_time(fx, download, it.node)?, it.node)));
        times.min().filter(|(time, _)| *time < time_max).map(|(_, node)| node)
    }

    /// Estimates how long a holder takes to supply a message. A near one may have a narrow link.
    fn fetch_time(&self, fx: &Effects, download: &Download, holder: NodeId) -> Option<Duration> {
        let micros =
            (u64::from(download.manifest.length) * 1_000_000).checked_div(self.rate(holder));
        Some(fx.sessions.rtt(holder).smoothed()? + Duration::from_micros(micros.unwrap_or(0)))
    }
}

//! Frames that wait until there is a session to send them in: about one datagram's worth for each
//! peer.
//!
//! With repair off, frames about messages wait for one handshake only. Sending them to a peer that
//! returns seconds later would be a repair.

use std::time::Duration;

use super::{Entry, Sessions};
use crate::config::{Config, Encryption};
use crate::datagram::outbox::{Encoded, FRAME_BYTES_MAX};
use crate::datagram::purpose::Purpose;
use crate::ids::{NodeId, Origin};
use crate::time::Monotonic;

/// How long frames may wait. Older ones are dropped, because they have been retransmitted or will
/// be requested by repair. A handshake takes one RTT, and its nonces are valid for at least this
/// long.
const TIME_MAX: Duration = Duration::from_secs(4);
/// A handshake and a key exchange take one RTT each. The third allows for variation.
const HANDSHAKE_RTTS: u32 = 3;
const HANDSHAKE_MARGIN: Duration = Duration::from_millis(10);
/// How long a handshake may take before the RTT is known: the initial timeout of RFC 6298.
const HANDSHAKE_TIME_INITIAL: Duration = Duration::from_secs(1);

/// The frames to one peer.
#[derive(Debug, Default)]
pub(super) struct Waiting {
    pub(super) frames: Vec<u8>,
    /// Whether any of the frames is a rumor, which is a copy of a message.
    pub(super) rumors: bool,
    /// The purpose of the datagram that they will form.
    pub(super) purpose: Purpose,
    /// Whether the peer is also owed a summary, which is generated when the frames are sent.
    pub(super) summary: bool,
    /// When the first frame was queued.
    since: Monotonic,
    /// When the first frame about a message was queued. Valid unless `purpose` is idle.
    messages_since: Monotonic,
}

impl Waiting {
    /// Queues a frame. Returns false if it is dropped because the queue is full.
    pub(super) fn put(&mut self, frame: Encoded, buffer: &[u8], now: Monotonic) -> bool {
        if !self.is_fresh(now) {
            *self = Self { since: now, summary: self.summary, ..Self::default() };
        }
        // The queued frames leave as one datagram, which has to fit any path.
        let fits = self.frames.len() + frame.len() <= FRAME_BYTES_MAX;
        if fits {
            if self.purpose == Purpose::Idle {
                self.messages_since = now;
            }
            self.frames.extend_from_slice(frame.bytes(buffer));
            self.rumors |= frame.rumor;
            self.purpose = self.purpose.min(frame.purpose);
        }
        fits
    }

    /// Returns whether frames are queued and have not expired.
    pub(super) fn is_fresh(&self, now: Monotonic) -> bool {
        !self.frames.is_empty() && now.since(self.since) < TIME_MAX
    }
}

impl Entry {
    /// Returns since when frames about messages have been waiting, if any are.
    fn messages_waiting_since(&self, now: Monotonic) -> Option<Monotonic> {
        let waiting = &self.handshake_state.as_ref()?.waiting;
        (waiting.purpose != Purpose::Idle && waiting.is_fresh(now))
            .then_some(waiting.messages_since)
    }

    /// Queues the frames that were sent in clear text again, because the peer requires encryption.
    pub(super) fn on_clear_text_refused(&mut self, now: Monotonic) {
        let state = self.handshake_state();
        if let Some(sent) = state.sent_clear.take().filter(|sent| sent.is_fresh(now))
            && !state.waiting.is_fresh(now)
        {
            state.waiting = Waiting { since: now, summary: state.waiting.summary, ..*sent };
        }
    }

    /// Returns whether a handshake with this peer takes less than `waited`.
    fn outlasts_handshake(&self, waited: Duration) -> bool {
        waited > handshake_time(self.rtt.smoothed())
    }
}

impl Sessions {
    /// Keeps the frames that open a session in clear text, in case the peer refuses them. For a
    /// probe or a shuffle to a node that is no neighbour, these are all the frames there will be.
    pub(super) fn keep_if_clear(&mut self, index: usize, now: Monotonic, sent: Waiting) {
        if self.encryption() == Encryption::Transitional && !self.can_encrypt(index) {
            let sent = Waiting { since: now, summary: false, ..sent };
            self.peers[index].handshake_state().sent_clear = Some(Box::new(sent));
        }
    }

    /// With repair off, drops a peer's waiting frames if those about messages are too late.
    pub(super) fn drop_late_frames(&mut self, config: &Config, now: Monotonic, index: usize) {
        if !config.spreading.repair
            && let Some(since) = self.peers[index].messages_waiting_since(now)
            && (self.peers[index].outlasts_handshake(now.since(since))
                || self.started_after(index, since))
        {
            let waiting = &mut self.peers[index].handshake_state().waiting;
            *waiting = Waiting { summary: waiting.summary, ..Waiting::default() };
        }
    }

    /// Returns whether a copy that was queued at `since` waits for a peer that is down or cut off,
    /// rather than for a handshake or the congestion window.
    pub(crate) fn is_wait_futile(
        &self,
        config: &Config,
        now: Monotonic,
        to: NodeId,
        since: Monotonic,
    ) -> bool {
        let Ok(index) = self.index_of(to) else { return now.since(since) > HANDSHAKE_TIME_INITIAL };
        let entry = &self.peers[index];
        let is_silent =
            entry.heard().is_none_or(|it| now.since(it.heard) >= config.timing.suspect_after);
        (is_silent && entry.outlasts_handshake(now.since(since)))
            || self.started_after(index, since)
    }

    /// Returns whether frames about messages wait for any peer.
    #[cfg(any(test, feature = "inspect"))]
    pub(crate) fn has_waiting_messages(&self, now: Monotonic) -> bool {
        self.peers.iter().any(|entry| entry.messages_waiting_since(now).is_some())
    }

    /// Records the first hello of a peer that has just started, which shows that it was down.
    pub(super) fn on_first_hello(&mut self, now: Monotonic, peer: Origin) {
        let Ok(index) = self.index_of(peer.node) else { return };
        let entry = &mut self.peers[index];
        let announced = entry.handshake_state().start.map_or(0, |(incarnation, _)| incarnation);
        if peer.incarnation > entry.incarnation().max(announced) {
            entry.handshake_state().start = Some((peer.incarnation, now));
        }
    }

    /// Returns whether the peer was still down for a whole handshake after `since`. Its own RTT is
    /// often unknown, so this assumes the longest of any peer.
    fn started_after(&self, index: usize, since: Monotonic) -> bool {
        let start = self.peers[index].handshake_state.as_ref().and_then(|state| state.start);
        let Some(down_for) = start.map(|(_, at)| at.since(since)) else { return false };
        let slowest = || self.peers.iter().filter_map(|entry| entry.rtt.smoothed()).max();
        down_for > HANDSHAKE_MARGIN && down_for > handshake_time(slowest())
    }
}

fn handshake_time(rtt: Option<Duration>) -> Duration {
    rtt.map_or(HANDSHAKE_TIME_INITIAL, |rtt| rtt * HANDSHAKE_RTTS + HANDSHAKE_MARGIN)
}

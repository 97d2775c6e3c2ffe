//! Frames that wait until there is a session to send them in: about one datagram's worth for each
//! peer.
//!
//! *Repair* is the recovery of lost messages. With repair off, *frames about messages* (all but
//! [`Purpose::Idle`]) wait only as long as one handshake takes, because sending them to a peer that
//! returns seconds later would amount to a repair. The time for a handshake is derived from the
//! RTT, which the handshake itself measures, so a distant peer is not mistaken for one that was
//! down.
//!
//! An outage that is shorter than a handshake therefore goes unnoticed. A medium or large message
//! that waits for the congestion window survives an outage shorter than `suspect_after`.

use std::time::Duration;

use super::{Entry, Sessions};
use crate::config::{Config, Encryption};
use crate::datagram::outbox::{Encoded, FRAME_BYTES_MAX};
use crate::datagram::purpose::Purpose;
use crate::ids::NodeId;
use crate::time::Monotonic;

/// How long frames may wait. Older ones are dropped, because they have been retransmitted or will
/// be requested by repair. A handshake takes one RTT, and its nonces are valid for at least this
/// long, so frames outlast any handshake that is certain to succeed.
const TIME_MAX: Duration = Duration::from_secs(4);
/// The number of RTTs allowed for a handshake. The handshake and the key exchange take one each,
/// and the third allows for variation.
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
    /// The class of traffic under which their datagram will be counted.
    pub(super) purpose: Purpose,
    /// Whether the peer is also owed a summary of the known message ids, which is generated when
    /// the frames are sent.
    pub(super) summary: bool,
    /// When the first frame was queued.
    since: Monotonic,
    /// Each frame about a message, after the time when it was queued and its offset in `frames`.
    messages: Vec<(Monotonic, usize, Encoded)>,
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
            if frame.purpose != Purpose::Idle {
                self.messages.push((now, self.frames.len(), frame));
            }
            self.frames.extend_from_slice(frame.bytes(buffer));
            self.rumors |= frame.rumor;
            self.purpose = self.purpose.min(frame.purpose);
        }
        fits
    }

    /// Returns each frame about a message, with its bytes.
    pub(super) fn messages(&self) -> impl Iterator<Item = (&Encoded, &[u8])> {
        self.messages.iter().map(|(_, start, frame)| (frame, &self.frames[*start..][..frame.len()]))
    }

    /// Returns whether frames are queued and have not expired.
    pub(super) fn is_fresh(&self, now: Monotonic) -> bool {
        !self.frames.is_empty() && now.since(self.since) < TIME_MAX
    }

    /// Drops the frames about messages that have waited longer than `limit`. All frames ahead of
    /// the first remaining frame about a message are dropped too, and the whole queue if none
    /// remains.
    fn drop_messages_older_than(&mut self, limit: Duration, now: Monotonic) {
        let late_count = self.messages.partition_point(|(queued, ..)| now.since(*queued) > limit);
        if late_count == 0 {
            return;
        }
        self.messages.drain(..late_count);
        let Some(&(_, start, _)) = self.messages.first() else {
            *self = Self { summary: self.summary, ..Self::default() };
            return;
        };
        self.frames.drain(..start);
        self.messages.iter_mut().for_each(|(_, offset, _)| *offset -= start);
    }
}

impl Entry {
    /// Handles a peer that requires encryption: the frames that were sent to it in clear text are
    /// queued again, unless other frames are already waiting.
    pub(super) fn on_clear_text_refused(&mut self, now: Monotonic) {
        let state = self.handshake_state();
        if let Some(sent) = state.sent_clear.take().filter(|sent| sent.is_fresh(now))
            && !state.waiting.is_fresh(now)
        {
            state.waiting = Waiting { since: now, summary: state.waiting.summary, ..*sent };
        }
    }

    /// Returns how long a handshake with this peer may take.
    fn handshake_time(&self) -> Duration {
        let rtt = self.rtt.smoothed();
        rtt.map_or(HANDSHAKE_TIME_INITIAL, |rtt| rtt * HANDSHAKE_RTTS + HANDSHAKE_MARGIN)
    }
}

impl Sessions {
    /// In transitional mode, remembers the frames that open a session in clear text, so that they
    /// can be sent again if the peer refuses them. This matters for a probe or a shuffle to a node
    /// that is not a neighbour, which no later frames would follow. Frames about messages are not
    /// kept: loss recovery resends those, and counts the copies.
    pub(super) fn keep_if_clear(&mut self, index: usize, now: Monotonic, sent: Waiting) {
        let is_clear = self.encryption() == Encryption::Transitional && !self.can_encrypt(index);
        if is_clear && sent.purpose == Purpose::Idle {
            let sent = Waiting { since: now, summary: false, ..sent };
            self.peers[index].handshake_state().sent_clear = Some(Box::new(sent));
        }
    }

    /// With repair off, drops a peer's waiting frames about messages if they are too late.
    pub(super) fn drop_late_frames(&mut self, config: &Config, now: Monotonic, index: usize) {
        if !config.spreading.repair {
            let entry = &mut self.peers[index];
            let limit = entry.handshake_time();
            entry.handshake_state().waiting.drop_messages_older_than(limit, now);
        }
    }

    /// Returns whether a copy that was queued at `since` has waited for a peer that is down or cut
    /// off, rather than for a handshake or the congestion window.
    pub(crate) fn is_wait_futile(
        &self,
        config: &Config,
        now: Monotonic,
        to: NodeId,
        since: Monotonic,
    ) -> bool {
        let Ok(index) = self.index_of(to) else { return now.since(since) > HANDSHAKE_TIME_INITIAL };
        let entry = &self.peers[index];
        let unreachable_until = match entry.last_heard_session() {
            Some(session) if now.since(session.heard) < config.timing.suspect_after => {
                // The peer is reachable now. If this is the only session with its incarnation, it
                // was unreachable until the session was created. If there is an earlier session,
                // nothing indicates an outage, so none of the wait counts.
                if entry.previous.is_none() { session.created_at } else { since }
            }
            _ => now,
        };
        unreachable_until.since(since) > entry.handshake_time()
    }

    /// Returns whether frames about messages wait for any peer.
    #[cfg(any(test, feature = "inspect"))]
    pub(crate) fn has_waiting_messages(&self, now: Monotonic) -> bool {
        let states = self.peers.iter().filter_map(|entry| entry.handshake_state.as_ref());
        states.map(|state| &state.waiting).any(|it| !it.messages.is_empty() && it.is_fresh(now))
    }
}

//! Frames that wait until there is a session to send them in: about one datagram's worth for each
//! peer.

use std::time::Duration;

use crate::datagram::outbox::{Encoded, FRAME_BYTES_MAX};
use crate::datagram::purpose::Purpose;
use crate::time::Monotonic;

/// How long frames may wait. Older ones are dropped, because they have been retransmitted or will
/// be requested by repair. A handshake takes one RTT, and its nonces are valid for at least this
/// long.
const TIME_MAX: Duration = Duration::from_secs(4);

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

//! What the confirmed sends of one node share.
//!
//! A request is often too short to open a window of its own, so it begins at the size that the
//! last long one reached. Together, the sends leave at most about a quarter of the retention
//! unconfirmed, so that they do not evict each other's messages.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use gossip_protocol::Limits;

use super::unconfirmed::Unconfirmed;
use super::window::Window;
use crate::payloads::Payloads;
use crate::sync::lock;

/// So many streams get a whole [share](Limits::share_bytes) each. Any more divide these shares.
const FULL_STREAMS: usize = 4;

#[derive(Debug)]
pub(crate) struct Streams {
    share_messages: usize,
    share_bytes: usize,
    open: AtomicUsize,
    /// What all streams have been allowed to leave unconfirmed.
    claimed: Mutex<Claim>,
    last_window_bytes: AtomicUsize,
}

#[derive(Clone, Copy, Debug, Default)]
struct Claim {
    messages: usize,
    bytes: usize,
}

/// The messages of one send that wait for their replicas.
pub(super) struct Stream<'a> {
    streams: &'a Streams,
    pub(super) unconfirmed: Unconfirmed,
    first_window_bytes: usize,
    claim: Claim,
}

impl Streams {
    pub(crate) fn new(limits: &Limits) -> Self {
        Self {
            share_messages: limits.share_messages(),
            share_bytes: limits.share_bytes(),
            open: AtomicUsize::new(0),
            claimed: Mutex::default(),
            last_window_bytes: AtomicUsize::new(0),
        }
    }

    pub(super) fn open(&self) -> Stream<'_> {
        self.open.fetch_add(1, Ordering::Relaxed);
        let window = Window::of_size(self.last_window_bytes.load(Ordering::Relaxed));
        let first_window_bytes = window.bytes();
        Stream {
            streams: self,
            unconfirmed: Unconfirmed::new(window),
            first_window_bytes,
            claim: Claim::default(),
        }
    }
}

impl Stream<'_> {
    /// Returns how many of these payloads may be sent before more are confirmed, and claims that room.
    /// Earlier streams keep what they took, so a later one gets at most what is left.
    pub(super) fn room(&mut self, next: &Payloads) -> usize {
        let Streams { share_messages, share_bytes, open, claimed, .. } = self.streams;
        let open = open.load(Ordering::Relaxed).max(FULL_STREAMS);
        let mut claimed = lock(claimed);
        claimed.release(self.claim);

        let part = |share: usize, taken: usize| {
            let all = share * FULL_STREAMS;
            (all / open).min(all.saturating_sub(taken))
        };
        let messages_max = part(*share_messages, claimed.messages);
        let bytes_max = part(*share_bytes, claimed.bytes);
        let sizes = || next.iter().map(<[u8]>::len);
        let room = self.unconfirmed.room(messages_max, bytes_max, sizes());

        let new_bytes: usize = sizes().take(room).map(Limits::record_bytes).sum();
        self.claim.messages = self.unconfirmed.ids().len() + room;
        self.claim.bytes = self.unconfirmed.bytes() + new_bytes;
        claimed.messages += self.claim.messages;
        claimed.bytes += self.claim.bytes;
        room
    }
}

impl Claim {
    fn release(&mut self, part: Self) {
        self.messages -= part.messages;
        self.bytes -= part.bytes;
    }
}

impl Drop for Stream<'_> {
    fn drop(&mut self) {
        self.streams.open.fetch_sub(1, Ordering::Relaxed);
        lock(&self.streams.claimed).release(self.claim);

        // A send that has not changed its window has learnt nothing about the path.
        let bytes = self.unconfirmed.window().bytes();
        if bytes != self.first_window_bytes {
            self.streams.last_window_bytes.store(bytes, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use gossip_protocol::{MessageId, Monotonic};

    use super::*;

    /// Sends and confirms whole windows of these payloads, and returns the size of the next.
    fn opened_room(stream: &mut Stream<'_>, payloads: &Payloads) -> usize {
        for _ in 0..12 {
            let ids = vec![MessageId::new(1, 1, 1); stream.room(payloads)];
            stream.unconfirmed.extend(Monotonic(0), &ids, payloads.iter().map(<[u8]>::len));
            stream.unconfirmed.on_confirmed(Monotonic(0), ids.len());
        }
        stream.room(payloads)
    }

    #[test]
    fn window_opens_to_a_sixteenth_of_either_limit() {
        for (count, bytes, expected) in [(7_000, 1, 6_250), (4, 1 << 20, 3), (2, 4 << 20, 1)] {
            let streams = Streams::new(&Limits::default());
            let payloads = Payloads::many(vec![vec![0; bytes]; count]);
            assert_eq!(opened_room(&mut streams.open(), &payloads), expected);
        }
    }

    #[test]
    fn later_sends_inherit_the_window_and_divide_a_quarter_of_the_retention() {
        let streams = Streams::new(&Limits::default());
        let payloads = Payloads::many(["x"; 7_000]);
        assert!(streams.open().room(&payloads) < 200);
        opened_room(&mut streams.open(), &payloads);

        let mut open = Vec::from_iter((0..4).map(|_| streams.open()));
        assert_eq!(open[0].room(&payloads), 6_250);
        open.extend((4..100).map(|_| streams.open()));
        assert_eq!(open[0].room(&payloads), 250);
    }

    /// Each send gets one line in any case.
    #[test]
    fn sends_that_arrive_one_by_one_share_that_quarter() {
        let streams = Streams::new(&Limits::default());
        let payloads = Payloads::many(["x"; 7_000]);
        opened_room(&mut streams.open(), &payloads);

        let mut open = Vec::new();
        let mut total = 0;
        for _ in 0..256 {
            let mut stream = streams.open();
            total += stream.room(&payloads);
            open.push(stream);
        }
        assert_eq!(total, 25_000 + 252);
    }
}

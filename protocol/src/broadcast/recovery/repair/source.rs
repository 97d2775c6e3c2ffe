//! What broadcast compares with each peer, neighbour or not: what is on offer, what was asked for.

use std::time::Duration;

use crate::config::Timing;
use crate::ids::set::IdSet;
use crate::time::Monotonic;

/// The state of comparing notes with one peer. Made when there is something to note.
#[derive(Debug, Default)]
pub(crate) struct Source {
    /// What it holds and this node lacks, not asked for yet.
    pub(crate) offers: IdSet,
    /// How many messages it was asked for and did not send yet.
    pub(crate) asked: usize,
    /// When it was asked for the message that it answered last, or a later one.
    pub(crate) answered: Monotonic,
    /// How long it takes to send what it is asked for, at best of late.
    pub(crate) answer_time: Duration,
    pub(crate) window: RequestWindow,
}

impl Source {
    /// How long the peer is given to send what it is asked for: twice what it took of late, so that a
    /// busy one is not asked twice for the same message, and at least what an answer to a question takes.
    pub(crate) fn want_wait(&self, answer_timeout: Duration, timing: &Timing) -> Duration {
        // Many messages may have to wait there for the next interval of replies.
        let are_many = self.offers_many(MANY.saturating_sub(self.asked));
        let pause = if are_many { timing.repair_reply_interval } else { Duration::ZERO };
        (answer_timeout + pause).max(self.answer_time * 2).min(WANT_WAIT_MAX)
    }

    /// Whether at least so many messages are on offer. Takes no more steps than that.
    pub(crate) fn offers_many(&self, messages: usize) -> bool {
        let ranges = self.offers.ids().iter().take(messages);
        let offered =
            ranges.fold(0, |sum: u64, range| sum.saturating_add(range.more).saturating_add(1));
        offered >= messages as u64
    }
}

/// The longest that a request waits for its answer before the message is asked for again.
pub(super) const WANT_WAIT_MAX: Duration = Duration::from_secs(2);

/// From so many messages on, a request may exceed what a peer sends at once.
const MANY: usize = 16;

/// At least so much is asked for at a time: a path that loses two of five packets, however few it carries, would else
/// carry next to nothing.
const WINDOW_BYTES_MIN: usize = 32 << 10;
/// In one of so many round trips more is asked for.
const ROUNDS: u8 = 8;
/// How many messages are asked for until one shows how long they are.
const MESSAGES_AT_FIRST: usize = 4;
const MESSAGE_BYTES_ASSUMED: usize = 1 << 10;

/// How much a peer is asked for at a time: the congestion control of repair, whose messages come at the pace of requests.
///
/// It goes by what arrives, as BBR does (Cardwell et al. 2016), not by what is lost: some paths lose packets however few
/// they carry. As much is under way as comes in at the best rate of late within the shortest round trip of late, in which
/// hardly anything waited in a queue. In one round trip of eight it is twice as much. If more comes in then, the path carries
/// more, and so on; if not, all beyond that would wait, or be lost.
#[derive(Debug)]
pub(crate) struct RequestWindow {
    /// The most bytes that came in within the time of the shortest round trip: of late, and since that was last renewed.
    best: usize,
    best_since: usize,
    /// The shortest round trip, likewise.
    shortest: Duration,
    shortest_since: Duration,
    /// The bytes of this round trip, when it began, and how many were before it since the last with more.
    arrived: usize,
    began: Monotonic,
    rounds: u8,
    /// How long a message is, smoothed; 0 until one came.
    message_bytes: usize,
}

impl Default for RequestWindow {
    fn default() -> Self {
        Self {
            best: WINDOW_BYTES_MIN,
            best_since: 0,
            shortest: Duration::MAX,
            shortest_since: Duration::MAX,
            arrived: 0,
            began: Monotonic::default(),
            rounds: 0,
            message_bytes: 0,
        }
    }
}

impl RequestWindow {
    /// How many messages the peer may be asked for at a time, of at most this many.
    pub(crate) fn messages(&self, most: usize) -> usize {
        let bytes = if self.rounds == 0 { self.best * 2 } else { self.best };
        let messages = bytes.checked_div(self.message_bytes).unwrap_or(MESSAGES_AT_FIRST);
        messages.min(most).max(1)
    }

    /// The peer did not send what it was asked for at first. Until some message shows how long they are, they are taken for
    /// short, and more are asked for.
    pub(crate) fn assume_length(&mut self) {
        if self.message_bytes == 0 {
            self.message_bytes = MESSAGE_BYTES_ASSUMED;
        }
    }

    /// A message came in that was asked for at this time.
    pub(crate) fn on_arrival(&mut self, now: Monotonic, asked: Monotonic, bytes: usize) {
        let before = if self.message_bytes == 0 { bytes } else { self.message_bytes };
        self.message_bytes = (before * 7 + bytes).div_ceil(8);
        // It was asked for after the round trip had begun, so that is over.
        if asked >= self.began {
            self.end_round(now);
        }
        self.arrived += bytes;
    }

    fn end_round(&mut self, now: Monotonic) {
        let took = now.since(self.began).max(Duration::from_nanos(1));
        self.began = now;
        self.shortest = self.shortest.min(took);
        self.shortest_since = self.shortest_since.min(took);
        let rate = std::mem::take(&mut self.arrived) as f64 / took.as_secs_f64();
        let arrived = (rate * self.shortest.as_secs_f64()) as usize;
        if arrived > self.best {
            (self.best, self.best_since, self.rounds) = (arrived, 0, 0);
            return;
        }
        self.best_since = self.best_since.max(arrived);
        self.rounds += 1;
        if self.rounds == ROUNDS {
            self.best = std::mem::take(&mut self.best_since).max(WINDOW_BYTES_MIN);
            self.shortest = std::mem::replace(&mut self.shortest_since, Duration::MAX);
            self.rounds = 0;
        }
    }
}

//! Whether a link on which messages wait for their acknowledgement still works both ways.
//!
//! Acknowledgements and the echoes of timestamps show that; heartbeats and requests also come from a neighbour that hears
//! nothing. Each question has a timestamp. After half the time of suspicion without either, timestamps go alone, as pings;
//! after the whole time, senders wait for the link no longer, until it answers.

use std::time::Duration;

use super::in_flight::InFlight;
use crate::broadcast::Broadcast;
use crate::config::Timing;
use crate::datagram::wire::Frame;
use crate::effects::Effects;
use crate::ids::link::{Link, LinkId};
use crate::time::{Monotonic, round_trip};

/// An older timestamp says nothing about the round trip: the neighbour was stopped, or the datagram held back.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(4);
/// Pings are this part of the time of suspicion apart, so that eight go out before a link is given no more time.
const PING_PART: u32 = 16;

/// An echo shows that the link worked when its timestamp left. It counts as no older than this, so that a slow neighbour
/// is waited for as long as it answers.
fn echo_age_max(timing: &Timing) -> Duration {
    timing.suspect_after / 4
}

/// The wait for an answer on one link.
#[derive(Debug, Default)]
pub(super) struct Silence {
    since: Monotonic,
    next_ping: Monotonic,
    /// Since when messages have been in flight, and none was acknowledged.
    pub(super) stalled_since: Monotonic,
    /// It has lasted for the time of suspicion.
    pub(super) is_too_long: bool,
}

impl Silence {
    /// Has it count from this time on at the earliest.
    fn begin(&mut self, at: Monotonic) {
        self.since = self.since.max(at);
    }

    /// Until this time, nothing was in flight that still is, or something was acknowledged.
    fn note_progress(&mut self, at: Monotonic) {
        self.begin(at);
        self.stalled_since = self.stalled_since.max(at);
    }
}

impl InFlight {
    /// How long a message is in flight before its link is pinged. Sooner where the echo would else come too late.
    pub(super) fn ping_after(&self, timing: &Timing) -> Duration {
        let usual = timing.suspect_after / 2;
        let Some(questions) = &self.questions else { return usual };
        if questions.silence.is_too_long {
            return Duration::ZERO;
        }
        let last_answer = questions.last_answer.unwrap_or_default();
        usual.saturating_sub(last_answer.saturating_sub(echo_age_max(timing)))
    }
}

impl Broadcast {
    /// Pings a neighbour, or stops waiting for it, when it is time to. `first_sent` is when the oldest message in flight
    /// went out, unless the neighbour was asked about that one before.
    pub(in crate::broadcast) fn check_silence(
        &mut self,
        fx: &mut Effects,
        link: Link,
        first_sent: Option<Monotonic>,
    ) {
        let record = self.links.get_mut(link.id).filter(|record| record.in_flight.messages > 0);
        let Some(sent) = record.map(|record| &mut record.in_flight) else { return };
        let (timing, first_sent) = (&fx.config.timing, first_sent.unwrap_or_default());
        let ping_after = sent.ping_after(timing);
        // Most links never need the memory for questions.
        if sent.questions.is_none() && fx.now < first_sent + ping_after {
            return self.ack_due.at(first_sent + ping_after);
        }
        let silence = &mut sent.questions.get_or_insert_default().silence;
        silence.note_progress(first_sent);
        let end = silence.since + timing.suspect_after;
        silence.is_too_long |= end <= fx.now;
        let pause = timing.suspect_after / if silence.is_too_long { 2 } else { PING_PART };
        silence.next_ping = silence.next_ping.max(silence.since + ping_after);
        if silence.next_ping <= fx.now {
            silence.next_ping = fx.now + pause;
            fx.send(link.node, &Frame::Timestamp(round_trip::timestamp(fx.now)));
        }
        self.ack_due.at(silence.next_ping);
        if !silence.is_too_long {
            self.ack_due.at(end);
        }
    }

    /// A timestamp of this node came back over a link.
    pub(crate) fn on_echo(&mut self, fx: &Effects, id: LinkId, stamp: u32) {
        let Some(record) = self.links.get_mut(id) else { return };
        let took = round_trip::since_timestamp(fx.now, stamp);
        let questions = record.in_flight.questions.get_or_insert_default();
        if took <= ANSWER_TIME_MAX {
            questions.last_answer = Some(took);
            record.in_flight.paces.answers.measure_afresh(took);
            self.links.paces.answers.measure_afresh(took);
        }
        self.end_silence(id, fx.now - took.min(echo_age_max(&fx.config.timing)));
    }

    /// An answer or a copy acknowledged a message. The link works, however slowly: a ping may wait in a queue behind all that
    /// is in flight.
    pub(in crate::broadcast) fn note_progress(&mut self, id: LinkId, now: Monotonic) {
        if let Some(questions) = self.links.questions(id) {
            questions.silence.note_progress(now);
        }
    }

    /// A link worked both ways at this time.
    pub(in crate::broadcast) fn end_silence(&mut self, id: LinkId, at: Monotonic) {
        let Some(questions) = self.links.questions(id) else { return };
        questions.silence.begin(at);
        if std::mem::take(&mut questions.silence.is_too_long) {
            // Senders wait for its messages again.
            self.store.look_again();
        }
    }

    /// A node that was stopped, or got no processor, must not take that time for silence of its neighbours.
    pub(in crate::broadcast) fn notice_own_absence(&mut self, fx: &Effects) {
        let timing = &fx.config.timing;
        let is_late = |due| fx.now.since(due) > timing.late_tick.min(echo_age_max(timing));
        if self.ack_due.earliest().is_some_and(is_late) {
            for record in self.links.list.iter_mut().filter(|record| record.in_flight.messages > 0)
            {
                record.in_flight.questions.get_or_insert_default().silence.begin(fx.now);
            }
        }
    }
}

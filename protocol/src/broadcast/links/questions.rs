//! The questions to one neighbour about messages in flight, and whether it answers them.

use std::collections::BTreeSet;
use std::time::Duration;

use super::silence::Silence;
use crate::config::Timing;
use crate::ids::MessageId;
use crate::time::Monotonic;
use crate::time::timers::back_off;

/// Nobody waits for a neighbour that answered no question for so long: about as long as it takes to suspect a silent one. An
/// answer makes up for some of it, on far links for some round trips: with half of all datagrams lost, one question in four is
/// answered; with four fifths lost, one in 25.
const UNANSWERED_MAX: Duration = Duration::from_secs(2);
const ANSWER_COUNTS: Duration = Duration::from_millis(100);
const ANSWER_ROUND_TRIPS: u32 = 8;

/// Two questions to a neighbour that answers none, or acknowledges nothing, are at least this part of that time apart.
const SILENCE_PART: u32 = 16;

/// The questions to one neighbour. Made with the first: most links never need one.
#[derive(Debug, Default)]
pub(crate) struct Questions {
    /// Messages asked about already, and when to ask again.
    pub(crate) retries: BTreeSet<(Monotonic, MessageId)>,
    /// When the neighbour was last asked, and whether the answer is still to come.
    asked_at: Monotonic,
    pub(crate) is_open: bool,
    /// How long the last answer took.
    pub(super) last_answer: Option<Duration>,
    /// How often a question was repeated since the last answer.
    repeated: u8,
    /// For how long questions had to be repeated, less what answers made up for.
    unanswered: Duration,
    pub(super) silence: Silence,
    /// Questions about messages that the neighbour had already.
    pub(crate) in_vain: u64,
}

impl Questions {
    /// The neighbour is asked about these messages now, perhaps not for the first time. A message may be in flight for `timeout`.
    pub(super) fn note(
        &mut self,
        now: Monotonic,
        ids: &[MessageId],
        is_repeated: bool,
        timeout: Duration,
        timing: &Timing,
    ) {
        // A neighbour that answers nothing is asked ever more rarely.
        let wait = back_off(timeout, self.repeated);
        // Where the round trip is known, silence is loss, and waiting does not help against that.
        let wait = if self.last_answer.is_some() { wait.min(timeout * 3) } else { wait };
        // Answered or not, questions that lead to nothing may take what the path has left for texts.
        let stalled =
            if is_repeated { now.since(self.silence.stalled_since) } else { Duration::ZERO };
        let wait = wait.max(self.unanswered.max(stalled) / SILENCE_PART).min(timing.ack_retry_max);
        self.retries.extend(ids.iter().map(|id| (now + wait, *id)));
        if is_repeated {
            // Not more than planned: it may be this node that had a pause. Three answers in a row have senders wait again.
            let silent = now.since(self.asked_at).min(wait * 2);
            self.unanswered = (self.unanswered + silent).min(UNANSWERED_MAX + 2 * ANSWER_COUNTS);
            self.repeated = self.repeated.saturating_add(1);
        }
        // A question about other messages does not end the silence.
        if is_repeated || !self.is_open {
            (self.asked_at, self.is_open) = (now, true);
        }
    }

    /// The neighbour told which messages it has or lacks. Says whether senders wait for it again.
    pub(crate) fn note_answer(&mut self) -> bool {
        (self.repeated, self.is_open) = (0, false);
        let were_answered = self.are_answered();
        let counts = ANSWER_COUNTS.max(self.last_answer.unwrap_or_default() * ANSWER_ROUND_TRIPS);
        self.unanswered = self.unanswered.saturating_sub(counts);
        !were_answered && self.are_answered()
    }

    /// Whether the neighbour answers enough of them to be waited for.
    pub(super) fn are_answered(&self) -> bool {
        self.unanswered < UNANSWERED_MAX && !self.silence.is_too_long
    }
}

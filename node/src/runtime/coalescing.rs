//! Lets sends that follow closely share datagrams.
//!
//! A caller's next send comes only after the reply to its last one. During a *streak* of such sends,
//! the loop therefore replies before it flushes, and waits briefly for the next command.

use std::time::Duration;

use gossip_protocol::{Monotonic, Now};

use super::Runtime;

/// How long the loop waits for the next send.
const GAP_MAX: Duration = Duration::from_micros(300);
/// How long the loop collects sends before it flushes, and reads its socket again. A longer pause
/// ends a streak.
const COLLECT_MAX: Duration = Duration::from_millis(2);
/// The sends of a streak that leave at once. The number doubles with each wait in vain, as for a caller
/// that needs a peer's answer for its next message.
const PROMPT_MIN: u32 = 2;
const PROMPT_MAX: u32 = 1_024;

#[derive(Debug, Default)]
pub(super) struct Streak {
    replied_at: Monotonic,
    sends: u32,
    prompt: u32,
}

impl Streak {
    /// Counts a send, and returns whether to wait for another.
    fn on_send(&mut self, now: Monotonic) -> bool {
        self.sends = if now.since(self.replied_at) < COLLECT_MAX { self.sends + 1 } else { 1 };
        self.sends > self.prompt.max(PROMPT_MIN)
    }

    fn on_waited(&mut self, has_gained: bool) {
        if has_gained {
            self.prompt = PROMPT_MIN;
            self.sends = PROMPT_MIN;
        } else {
            self.prompt = (self.prompt * 2).clamp(PROMPT_MIN, PROMPT_MAX);
            self.sends = 0;
        }
    }
}

impl Runtime {
    /// Accepts the further sends of a streak, and returns the time.
    pub(super) fn coalesce_sends(&mut self, mut now: Now) -> Now {
        if !self.has_single_sends() || !self.streak.on_send(now.monotonic) {
            return now;
        }

        let until = now.monotonic + COLLECT_MAX;
        let mut has_gained = false;
        // Callers need not wake the loop now, and its next turn takes the commands that are left.
        self.queue.note_waiting();
        let mut next_due = now.monotonic;

        while now.monotonic < until && self.admission.deadline().is_none() {
            if self.has_single_sends() {
                self.reply_to_senders();
                #[cfg(feature = "async")]
                self.calls.serve(now.monotonic);
                next_due = self.streak.replied_at + GAP_MAX;
            }

            let Some(command) = self.commands.take_within(next_due.since(now.monotonic)) else {
                break;
            };
            command(self);
            now = self.clock.now();
            self.admission.admit_waiting(now, &mut self.node);
            has_gained |= self.has_single_sends();
        }

        self.streak.on_waited(has_gained || self.admission.deadline().is_some());
        // Datagrams have piled up meanwhile.
        self.blocking_receives = 0;
        self.clock.now()
    }

    /// If a reply waits for the disk, so does the next send.
    fn has_single_sends(&self) -> bool {
        let mut replies = self.admission.done.iter();
        !self.admission.waits_for_disk && replies.any(|(_, admitted)| admitted.ids.len() == 1)
    }

    pub(super) fn reply_to_senders(&mut self) {
        if self.admission.done.is_empty() {
            return;
        }
        for (reply, admitted) in self.admission.done.drain(..) {
            // The client may have hung up.
            let _ = reply.try_send(admitted);
        }
        self.streak.replied_at = super::clock::monotonic();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many of 10,000 sends wait for another.
    fn delayed(interval: Duration, has_gained: bool) -> usize {
        let mut streak = Streak::default();
        let is_delayed = |_: &u32| {
            let now = streak.replied_at + interval;
            let waits = streak.on_send(now);
            if waits {
                streak.on_waited(has_gained);
            }
            streak.replied_at = now;
            waits
        };
        (0..10_000).filter(is_delayed).count()
    }

    #[test]
    fn only_a_stream_keeps_waiting() {
        assert_eq!(delayed(Duration::from_millis(5), true), 0);
        assert!(delayed(Duration::from_micros(50), false) < 25);
        assert_eq!(delayed(Duration::from_micros(50), true), 9_998);
    }
}

//! The lines that a node has accepted, and that wait for their replicas while more are sent.

use std::collections::VecDeque;
use std::time::Duration;

use gossip_node::send;
use gossip_protocol::{Limits, MessageId, Monotonic};

/// The most lines that wait. The JSON error names them all, in up to 43 bytes each, and has to fit
/// the largest pipe that Linux grants any user: 1 MiB.
const LINES_MAX: usize = 24_000;
/// A longer pause between requests does not count as waiting, because the node may stop probing.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// An input of up to this size, a *batch*, reaches the live nodes even if it cannot be confirmed.
const BATCH_LINES: usize = 256;
const BATCH_BYTES: usize = 256 << 10;

/// A line that has been offered to the node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Line {
    pub(super) number: u64,
    pub(super) bytes: usize,
}

#[derive(Debug, Default)]
pub(super) struct Unconfirmed {
    messages: send::Unconfirmed,
    /// The line of each message.
    lines: VecDeque<Line>,
    /// How long the command has waited for the first line since the last confirmation.
    pub(super) waited: Duration,
    /// When the node last said that the first line is not confirmed.
    answered_at: Option<Monotonic>,
    /// When that wait timed out. The command then only completes its batch.
    pub(super) timed_out_at: Option<Monotonic>,
    /// The known replicas of the first line.
    pub(super) replicas: u64,
}

impl Unconfirmed {
    pub(super) fn ids(&self) -> &[MessageId] {
        self.messages.ids()
    }

    pub(super) fn first_line(&self) -> Option<u64> {
        self.lines.front().map(|line| line.number)
    }

    /// Returns how many of the `next` lines may be sent now. A lone line of any size may.
    pub(super) fn room(&self, limits: &Limits, next: impl Iterator<Item = Line>) -> usize {
        let lines_max = LINES_MAX.min(limits.share_messages());
        self.messages.room(lines_max, limits.share_bytes(), next.map(|line| line.bytes))
    }

    /// Returns whether the waiting lines and all of the `rest` are within one batch.
    pub(super) fn completes_batch(
        &self,
        limits: &Limits,
        rest: impl Iterator<Item = Line>,
    ) -> bool {
        let mut lines = 0;
        let mut bytes = 0;
        for line in self.lines.iter().copied().chain(rest) {
            lines += 1;
            bytes += line.bytes;
        }

        lines <= BATCH_LINES.min(limits.messages_max)
            && bytes <= BATCH_BYTES.min(limits.share_bytes())
    }

    /// Adds the first of the `offered` lines, which the node has accepted under `ids`.
    pub(super) fn extend(
        &mut self,
        now: Monotonic,
        ids: &[MessageId],
        offered: impl Iterator<Item = Line>,
    ) {
        let before = self.lines.len();
        self.lines.extend(offered.take(ids.len()));
        self.messages.extend(now, ids, self.lines.range(before..).map(|line| line.bytes));
    }

    /// Notes that a request from `began` until `now` found only `replicas` for the first line.
    pub(super) fn on_shortfall(&mut self, began: Monotonic, now: Monotonic, replicas: u64) {
        let asking_since = self.answered_at.filter(|at| began.since(*at) < PAUSE_MAX);
        self.waited += now.since(asking_since.unwrap_or(began));
        self.answered_at = Some(now);
        self.replicas = replicas;
    }

    /// Removes the first `count` lines, which are confirmed, and returns their ids.
    pub(super) fn on_confirmed(&mut self, now: Monotonic, count: usize) -> Vec<MessageId> {
        self.remove_lines(count);
        self.messages.on_confirmed(now, count)
    }

    /// Removes all lines, and returns their ids.
    pub(super) fn abandon(&mut self) -> Vec<MessageId> {
        self.remove_lines(self.lines.len());
        self.messages.abandon()
    }

    fn remove_lines(&mut self, count: usize) {
        self.lines.drain(..count);
        self.waited = Duration::ZERO;
        self.answered_at = None;
        self.timed_out_at = None;
        self.replicas = 0;
    }
}

#[cfg(test)]
mod tests {
    use std::iter::repeat;

    use super::*;

    #[test]
    fn endless_input_fills_a_bounded_window() {
        let id: MessageId = "1.1@1".parse().unwrap();
        let now = Monotonic(0);
        for (messages_max, bytes, expected) in
            [(1_600, 10, 100), (usize::MAX, 0, LINES_MAX), (1_600, 4 << 20, 15), (1, 10, 1)]
        {
            let limits = Limits { messages_max, retained_bytes_max: 1 << 30, ..Limits::default() };
            let lines = || repeat(Line { number: 1, bytes });
            let mut unconfirmed = Unconfirmed::default();

            for _ in 0..12 {
                let room = unconfirmed.room(&limits, lines());
                unconfirmed.extend(now, &vec![id; room], lines());
                assert_eq!(unconfirmed.room(&limits, lines()), 0);
                unconfirmed.on_confirmed(now, room);
            }
            assert_eq!(unconfirmed.room(&limits, lines()), expected);
        }
    }
}

//! The lines that a node has accepted, and that wait for their replicas while more are sent.

use std::collections::VecDeque;
use std::time::Duration;

use gossip_protocol::{Limits, MessageId, Monotonic};

/// The most lines that wait, which bounds the command's memory.
const LINES_MAX: usize = 32_768;
/// They take at most a quarter of the node's retention, so that later lines do not evict them.
const RETENTION_DIVISOR: usize = 4;
/// About how many bytes a stored message needs beside its payload.
const RECORD_BYTES: usize = 512;
/// A longer pause between requests does not count as waiting, because the node may stop probing.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// A line that has been offered to the node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Line {
    pub(super) number: u64,
    pub(super) bytes: usize,
}

#[derive(Debug, Default)]
pub(super) struct Unconfirmed {
    ids: Vec<MessageId>,
    /// The line of each id.
    lines: VecDeque<Line>,
    /// What they take of the node's retention.
    bytes: usize,
    /// How long the command has waited for the first line since the last confirmation.
    pub(super) waited: Duration,
    /// When the node last said that the first line is not confirmed.
    answered_at: Option<Monotonic>,
    /// The known replicas of the first line.
    pub(super) replicas: u64,
}

impl Unconfirmed {
    pub(super) fn ids(&self) -> &[MessageId] {
        &self.ids
    }

    pub(super) fn first_line(&self) -> Option<u64> {
        self.lines.front().map(|line| line.number)
    }

    /// Returns how many of the `next` lines may be sent now. A lone line of any size may.
    pub(super) fn room(&self, limits: &Limits, next: impl Iterator<Item = Line>) -> usize {
        let lines_max = LINES_MAX.min(limits.messages_max / RETENTION_DIVISOR);
        let bytes_max = limits.retained_bytes_max / RETENTION_DIVISOR;

        let mut bytes = self.bytes;
        let fitting = next.take(lines_max.saturating_sub(self.ids.len())).take_while(|line| {
            bytes += RECORD_BYTES + line.bytes;
            bytes <= bytes_max
        });
        fitting.count().max(usize::from(self.ids.is_empty()))
    }

    /// Adds the first of the `offered` lines, which the node has accepted under `ids`.
    pub(super) fn extend(&mut self, ids: &[MessageId], offered: impl Iterator<Item = Line>) {
        for (id, line) in ids.iter().zip(offered) {
            self.ids.push(*id);
            self.lines.push_back(line);
            self.bytes += RECORD_BYTES + line.bytes;
        }
    }

    /// Notes that a request from `began` until `now` found only `replicas` for the first line.
    pub(super) fn on_shortfall(&mut self, began: Monotonic, now: Monotonic, replicas: u64) {
        let asking_since = self.answered_at.filter(|at| began.since(*at) < PAUSE_MAX);
        self.waited += now.since(asking_since.unwrap_or(began));
        self.answered_at = Some(now);
        self.replicas = replicas;
    }

    /// Removes the first `count` lines, and returns their ids.
    pub(super) fn take(&mut self, count: usize) -> Vec<MessageId> {
        for line in self.lines.drain(..count) {
            self.bytes -= RECORD_BYTES + line.bytes;
        }
        self.waited = Duration::ZERO;
        self.answered_at = None;
        self.replicas = 0;

        let rest = self.ids.split_off(count);
        std::mem::replace(&mut self.ids, rest)
    }
}

#[cfg(test)]
mod tests {
    use std::iter::repeat;

    use super::*;

    #[test]
    fn endless_input_fills_a_bounded_window() {
        let id: MessageId = "1.1@1".parse().unwrap();
        for (messages_max, bytes, expected) in
            [(1_000, 10, 250), (usize::MAX, 0, LINES_MAX), (1_000, 1 << 20, 15), (1, 10, 1)]
        {
            let limits = Limits { messages_max, ..Limits::default() };
            let lines = || repeat(Line { number: 1, bytes });
            let mut unconfirmed = Unconfirmed::default();
            assert_eq!(unconfirmed.room(&limits, lines()), expected);

            unconfirmed.extend(&vec![id; expected], lines());
            assert_eq!(unconfirmed.room(&limits, lines()), 0);
            unconfirmed.take(1);
            assert_eq!(unconfirmed.room(&limits, lines()), 1);
        }
    }
}

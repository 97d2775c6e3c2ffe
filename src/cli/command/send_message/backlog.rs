//! The lines that have been read but not accepted, and how many to offer in one request.
//!
//! Each request costs a round trip and, with a data directory, a sync, so it should hold many lines.
//! But those that the node does not accept have to be transferred again.

use std::collections::VecDeque;

use gossip_node::control::EXCERPT_BYTES_MAX;
use gossip_node::control::FRAME_BYTES_MAX;

use super::unconfirmed::Line;

/// The bounds of an offer. The upper ones are the node's limits, less room for the topic.
const LINES_MIN: usize = 256;
const LINES_MAX: usize = 16_384;
const BYTES_MIN: usize = 256 << 10;
const BYTES_MAX: usize = FRAME_BYTES_MAX as usize - 1_024;
/// An upper bound on the size of a text's length prefix.
const PREFIX_BYTES: usize = 9;

#[derive(Debug)]
pub(super) struct Backlog {
    /// Each line with its 1-based number.
    lines: VecDeque<(u64, String)>,
    bytes: usize,
    offer_lines: usize,
    offer_bytes: usize,
    /// Whether the node accepted only part of the last offer.
    was_cut: bool,
}

impl Default for Backlog {
    fn default() -> Self {
        Self {
            lines: VecDeque::new(),
            bytes: 0,
            offer_lines: LINES_MIN,
            offer_bytes: BYTES_MIN,
            was_cut: false,
        }
    }
}

impl Backlog {
    pub(super) fn extend(&mut self, lines: Vec<(u64, String)>) {
        self.bytes += lines.iter().map(|(_, text)| cost(text)).sum::<usize>();
        self.lines.extend(lines);
    }

    /// Whether it has enough for the next offer.
    pub(super) fn is_full(&self) -> bool {
        self.lines.len() >= self.offer_lines || self.bytes >= self.offer_bytes
    }

    pub(super) fn first(&self) -> Option<&(u64, String)> {
        self.lines.front()
    }

    pub(super) fn lines(&self) -> impl Iterator<Item = Line> {
        self.lines.iter().map(|(number, text)| Line { number: *number, bytes: text.len() })
    }

    /// The leading short lines that go into one request. Empty if the first line is large.
    pub(super) fn offer(&self) -> Vec<&str> {
        let mut bytes = 0;
        let texts = self.lines.iter().map(|(_, text)| text).take(self.offer_lines);
        let fitting = texts.take_while(|text| {
            bytes += cost(text);
            text.len() <= EXCERPT_BYTES_MAX && bytes <= self.offer_bytes
        });
        fitting.map(String::as_str).collect()
    }

    /// Removes the accepted lines, and sizes the next offer by them. Returns the last one's number.
    pub(super) fn on_accepted(&mut self, accepted: usize, offered: usize) -> Option<u64> {
        let accepted = accepted.min(self.lines.len());
        let last = self.lines.range(..accepted).next_back().map(|(number, _)| *number);
        let bytes: usize = self.lines.drain(..accepted).map(|(_, text)| cost(&text)).sum();
        self.bytes -= bytes;
        // After a cut, the offer is probably at the node's limit, so first try a small increase.
        let grown = |size: usize| size + if self.was_cut { size / 8 } else { size };
        let (lines, bytes) = match accepted < offered {
            true => (accepted, bytes),
            false => (self.offer_lines.max(grown(accepted)), self.offer_bytes.max(grown(bytes))),
        };
        self.was_cut = accepted < offered;
        self.offer_lines = lines.clamp(LINES_MIN, LINES_MAX);
        self.offer_bytes = bytes.clamp(BYTES_MIN, BYTES_MAX);
        last
    }
}

fn cost(text: &str) -> usize {
    text.len() + PREFIX_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The size of each offer to a node that takes at most `window` lines at a time.
    fn offers(lines: usize, bytes: usize, window: usize) -> Vec<usize> {
        let (mut backlog, mut sizes) = (Backlog::default(), Vec::new());
        backlog.extend(vec![(1, "x".repeat(bytes)); lines]);
        while backlog.first().is_some() {
            let offered = backlog.offer().len();
            backlog.on_accepted(offered.min(window), offered);
            sizes.push(offered);
        }
        sizes
    }

    #[test]
    fn batches_grow_only_if_accepted() {
        assert_eq!(offers(60_000, 10, usize::MAX).into_iter().max(), Some(LINES_MAX));
        assert_eq!(offers(100, EXCERPT_BYTES_MAX, usize::MAX).into_iter().max(), Some(15));
        assert_eq!(offers(5_000, 10, 100).into_iter().max(), Some(LINES_MIN));
    }

    #[test]
    fn reports_last_accepted_line() {
        let mut backlog = Backlog::default();
        backlog.extend([1, 4, 5].map(|number| (number, "x".into())).into());
        assert_eq!(backlog.on_accepted(0, 3), None);
        assert_eq!(backlog.on_accepted(2, 3), Some(4));
    }

    #[test]
    fn few_lines_are_offered_twice() {
        assert!(offers(100_000, 10, 1_000).into_iter().sum::<usize>() < 110_000);
    }
}

//! Holds back the positions of lines that the reader of a pipe may not have handled.
//!
//! A reader may take many lines at once, and is taken to have handled them when it reads again. Its
//! reads show only as a fall in the pipe's unread bytes. So once it is seen to have read further, the
//! lines that it had taken at the previous look are *handled*.
//!
//! The last lines that the reader took, up to as many as the pipe holds, therefore come again after a
//! restart. At `--count` or `--timeout`, all written lines count as handled. Only the first reader
//! is visible: in `| grep x | while read`, the second pipe can still lose lines.

use std::collections::VecDeque;
use std::io::stdout;
use std::os::fd::AsFd;

use gossip_protocol::{Cursor, Position};

use crate::platform;

/// Offsets count the bytes that this process has written.
#[derive(Debug, Default)]
pub(super) struct Pipe {
    written: u64,
    /// How far the reader had read at the last look.
    taken: u64,
    /// The positions of the lines that are not handled, each with the offset of its end.
    lines: VecDeque<(u64, Position)>,
}

impl Pipe {
    /// Returns `None` unless stdout is a pipe that reveals how full it is.
    pub(super) fn of_stdout() -> Option<Self> {
        platform::pipe(stdout().as_fd()).map(|_| Self::default())
    }

    pub(super) fn on_written(&mut self, bytes: usize) {
        self.written += bytes as u64;
    }

    /// Notes the positions of the whole lines among the bytes that were written last.
    pub(super) fn on_lines(&mut self, lines: &[u8], positions: impl Iterator<Item = Position>) {
        let start = self.written - lines.len() as u64;
        let ends = memchr::memchr_iter(b'\n', lines).map(|at| start + at as u64 + 1);
        self.lines.extend(ends.zip(positions));
    }

    /// Moves `cursor` past skipped messages, or else has their sender's last line do that.
    pub(super) fn on_skipped(&mut self, skipped: Vec<Position>, cursor: &mut Cursor) {
        for position in skipped {
            match self.lines.iter_mut().rfind(|(_, it)| it.id.origin == position.id.origin) {
                Some((_, last)) => *last = position,
                None => cursor.extend([position]),
            }
        }
    }

    /// Looks at the pipe, and moves `cursor` past the handled lines.
    pub(super) fn look(&mut self, cursor: &mut Cursor) {
        if !self.lines.is_empty()
            && let Some(pipe) = platform::pipe(stdout().as_fd())
        {
            self.on_unread(pipe.unread_bytes, cursor);
        }
    }

    /// What other processes write to the pipe only makes the reader seem further behind.
    fn on_unread(&mut self, bytes: usize, cursor: &mut Cursor) {
        let taken = self.written.saturating_sub(bytes as u64);
        if taken > self.taken {
            let handled = self.lines.partition_point(|(end, _)| *end <= self.taken);
            cursor.extend(self.lines.drain(..handled).map(|(_, position)| position));
        }
        self.taken = taken;
    }

    /// Moves `cursor` past all lines.
    pub(super) fn release(self, cursor: &mut Cursor) {
        cursor.extend(self.lines.into_iter().map(|(_, position)| position));
    }
}

#[cfg(test)]
mod tests {
    use gossip_protocol::MessageId;

    use super::*;

    fn position(sender: u32, sequence: u64) -> Position {
        Position::new(MessageId::new(sender, 1, sequence), None)
    }

    /// Three lines of four bytes each.
    fn written() -> Pipe {
        let mut pipe = Pipe::default();
        pipe.on_written(12);
        pipe.on_lines(b"one\ntwo\nsix\n", (1..=3).map(|sequence| position(1, sequence)));
        pipe
    }

    #[test]
    fn line_is_handled_once_its_reader_reads_again() {
        let (mut pipe, mut cursor) = (written(), Cursor::default());
        // The reader takes a line and a half, then the second line's rest, and then the third.
        for (unread, handled) in [(12, 0), (6, 0), (6, 0), (4, 1), (0, 2), (0, 2)] {
            pipe.on_unread(unread, &mut cursor);
            assert_eq!(cursor, vec![position(1, handled)].into(), "{unread}");
        }

        pipe.release(&mut cursor);
        assert_eq!(cursor, vec![position(1, 3)].into());
    }

    #[test]
    fn skipped_messages_wait_only_for_their_own_sender() {
        let (mut pipe, mut cursor) = (written(), Cursor::default());
        pipe.on_skipped(vec![position(1, 9), position(2, 5)], &mut cursor);
        assert_eq!(cursor, vec![position(2, 5)].into());

        pipe.release(&mut cursor);
        assert_eq!(cursor, vec![position(1, 9), position(2, 5)].into());
    }
}

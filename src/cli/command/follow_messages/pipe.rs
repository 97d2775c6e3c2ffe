//! Holds back the positions of lines that the reader of a pipe may not have handled. A Unix socket
//! counts as a pipe here, because Node.js and systemd give their children one.
//!
//! A reader may take many lines at once, and is taken to have handled them when it reads again. Its
//! reads show only as a fall in the pipe's unread bytes. So once it is seen to have read further, the
//! lines that it had taken at the previous look are *handled*.
//!
//! The last lines that the reader took, up to as many as the pipe holds, therefore come again after a
//! restart. At `--count` or `--timeout`, all lines that it takes count as handled. Only the first
//! reader is visible: in `| grep x | while read`, the second pipe can still lose lines.

use std::collections::VecDeque;
use std::io::stdout;
use std::os::fd::AsFd;
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::{Cursor, Position};
use rustix::net::sockopt::socket_send_buffer_size;
use rustix::net::{AddressFamily, getsockname};

use crate::cli::follow::Stop;
use crate::cli::render::count;
use crate::cli::stopping::Text;
use crate::cli::{Error, output};
use crate::platform;

/// How long a command that has finished waits for its reader's next read.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// The bounds of the time between two looks during that wait.
const LOOK_MIN: Duration = Duration::from_micros(200);
const LOOK_MAX: Duration = Duration::from_millis(20);
/// The usual capacity of a pipe, which is also the largest on macOS.
const PIPE_BYTES: usize = 64 << 10;

/// Offsets count the bytes that this process has written.
#[derive(Debug)]
pub(super) struct Pipe {
    gauge: Gauge,
    written: u64,
    /// How far the reader is known to have read.
    taken: u64,
    /// The positions of the lines that are not handled, each with the offset of its end.
    lines: VecDeque<(u64, Position)>,
}

/// Where the upper bound on the unread bytes comes from.
#[derive(Clone, Copy, Debug)]
enum Gauge {
    Pipe,
    Socket,
    /// The system does not reveal them, so stdout always counts as full, with this many bytes.
    Capacity(usize),
}

impl Gauge {
    fn unread_bytes(self) -> Option<usize> {
        match self {
            Self::Pipe => platform::pipe(stdout().as_fd()).map(|pipe| pipe.unread_bytes),
            Self::Socket => platform::socket_backlog_bytes(stdout().as_fd()),
            Self::Capacity(bytes) => Some(bytes),
        }
    }
}

impl Pipe {
    /// Returns `None` for a file or a terminal, which has taken a line once it is written.
    pub(super) fn of_stdout() -> Result<Option<Self>, Error> {
        let (gauge, capacity_bytes) = match getsockname(stdout()).map(|it| it.address_family()) {
            Ok(AddressFamily::UNIX) => {
                // Some systems keep the bytes in the reader's buffer.
                (Gauge::Socket, socket_send_buffer_size(stdout()).unwrap_or(0) + PIPE_BYTES)
            }
            Ok(_) => {
                return Err(Error::usage(
                    "cannot keep a cursor for this output",
                    "stdout is a network connection, which does not show what its reader has taken",
                    "handle the messages with --exec, or read them through the HTTP API",
                ));
            }
            Err(_) if output::is_piped() => (Gauge::Pipe, PIPE_BYTES),
            Err(_) => return Ok(None),
        };

        let is_revealed = gauge.unread_bytes().is_some();
        Ok(Some(Self::new(if is_revealed { gauge } else { Gauge::Capacity(capacity_bytes) })))
    }

    fn new(gauge: Gauge) -> Self {
        Self { gauge, written: 0, taken: 0, lines: VecDeque::new() }
    }

    /// Returns how many of the written lines are not handled.
    pub(super) fn pending_lines(&self) -> u64 {
        self.lines.len() as u64
    }

    pub(super) fn on_written(&mut self, bytes: usize) {
        self.written += bytes as u64;
    }

    /// Notes the positions of the whole lines in the first `bytes` of `text`, which were written last.
    pub(super) fn on_lines(
        &mut self,
        text: &(impl Text + ?Sized),
        bytes: usize,
        positions: impl Iterator<Item = Position>,
    ) {
        let start = self.written - bytes as u64;
        let ends = text.line_ends(bytes).map(|end| start + end as u64);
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
            && let Some(bytes) = self.gauge.unread_bytes()
        {
            self.on_unread(bytes, cursor);
        }
    }

    /// A socket's overhead, and what other processes write, only make the reader seem further behind.
    fn on_unread(&mut self, bytes: usize, cursor: &mut Cursor) {
        let taken = self.written.saturating_sub(bytes as u64);
        if taken > self.taken {
            self.pass_taken(cursor);
            self.taken = taken;
        }
    }

    fn pass_taken(&mut self, cursor: &mut Cursor) {
        let taken = self.lines.partition_point(|(end, _)| *end <= self.taken);
        cursor.extend(self.lines.drain(..taken).map(|(_, position)| position));
    }

    /// After the last line, waits for as long as the reader keeps reading, and moves `cursor` past
    /// what it has taken. A reader that leaves before the end gets no such credit.
    pub(super) fn finish(mut self, cursor: &mut Cursor, stop: &Stop) {
        if matches!(self.gauge, Gauge::Capacity(_)) && stop.linger(LOOK_MAX) {
            // Nothing will show, and without this no short run would ever move the cursor.
            self.taken = self.written;
        }

        let mut read_at = clock::monotonic();
        let mut may_wait = true;
        loop {
            let before = self.taken;
            self.look(cursor);
            if self.taken > before {
                read_at = clock::monotonic();
            }

            let waited = clock::monotonic().since(read_at);
            if self.lines.back().is_none_or(|(end, _)| *end <= self.taken) || waited >= READ_TIMEOUT
            {
                break;
            }
            if !may_wait {
                return;
            }
            may_wait = stop.linger((waited / 8).clamp(LOOK_MIN, LOOK_MAX));
        }

        self.pass_taken(cursor);
        if !self.lines.is_empty() {
            let lines = count(self.lines.len() as u64, "line");
            output::warn(&format!("stdout is not being read, so the next run repeats {lines}"));
        }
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
        let mut pipe = Pipe::new(Gauge::Pipe);
        pipe.on_written(12);
        pipe.on_lines(&b"one\ntwo\nsix\n"[..], 12, (1..=3).map(|sequence| position(1, sequence)));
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

        pipe.pass_taken(&mut cursor);
        assert_eq!(cursor, vec![position(1, 3)].into());
    }

    #[test]
    fn skipped_messages_wait_only_for_their_own_sender() {
        let (mut pipe, mut cursor) = (written(), Cursor::default());
        pipe.on_skipped(vec![position(1, 9), position(2, 5)], &mut cursor);
        assert_eq!(cursor, vec![position(2, 5)].into());

        pipe.on_unread(0, &mut cursor);
        pipe.pass_taken(&mut cursor);
        assert_eq!(cursor, vec![position(1, 9), position(2, 5)].into());
    }
}

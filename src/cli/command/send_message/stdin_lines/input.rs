//! Reads stdin only when that does not block, so that one thread can also wait for signals and the node.

use std::io::{self, Stdin};
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

use gossip_node::runtime::clock;
use rustix::io::Errno;

use super::splitter::{Batch, LineError, Splitter};
use crate::cli::error::reason;
use crate::platform::await_readable;

/// The size of one read.
const READ_BYTES: usize = 128 << 10;

#[derive(Debug)]
pub(super) struct Input<S = Stdin> {
    source: S,
    buffer: Vec<u8>,
    lines: Splitter,
}

impl<S: AsFd> Input<S> {
    pub(super) fn new(source: S, line_bytes_max: usize) -> Self {
        Self { source, buffer: vec![0; READ_BYTES], lines: Splitter::new(line_bytes_max) }
    }

    /// Whether nothing follows the batches that have been taken.
    pub(super) fn has_ended(&self) -> bool {
        self.lines.is_closed() && self.lines.is_empty()
    }

    /// Whether a batch is available now.
    pub(super) fn has_lines(&mut self) -> bool {
        if self.lines.is_empty()
            && !self.lines.is_closed()
            && await_readable([self.source.as_fd()], Duration::ZERO) == [true]
        {
            self.read();
        }
        !self.lines.is_empty()
    }

    /// Returns the next batch, if it is available now.
    pub(super) fn take(&mut self) -> Option<Batch> {
        self.has_lines().then(|| self.lines.pop()).flatten()
    }

    /// Waits for the next batch, until the input ends, `other` is readable or `timeout` has passed.
    pub(super) fn wait(&mut self, other: BorrowedFd<'_>, timeout: Duration) -> Option<Batch> {
        self.read_while(Splitter::is_empty, other, timeout);
        self.lines.pop()
    }

    /// Collects up to a full request, until `other` is readable or `timeout` has passed.
    pub(super) fn read_ahead(&mut self, other: BorrowedFd<'_>, timeout: Duration) {
        self.read_while(Splitter::has_room, other, timeout);
    }

    fn read_while(
        &mut self,
        wants_more: fn(&Splitter) -> bool,
        other: BorrowedFd<'_>,
        timeout: Duration,
    ) {
        let deadline = clock::monotonic() + timeout;
        let mut left = timeout;
        while wants_more(&self.lines) && !self.lines.is_closed() && !left.is_zero() {
            match await_readable([self.source.as_fd(), other], left) {
                [_, true] => return,
                [true, false] => self.read(),
                [false, false] => {}
            }
            left = deadline.since(clock::monotonic());
        }
    }

    fn read(&mut self) {
        match rustix::io::read(&self.source, &mut self.buffer[..]) {
            // Like std, treat a closed stdin as empty.
            Ok(0) | Err(Errno::BADF) => self.lines.finish(),
            Ok(count) => self.lines.feed(&self.buffer[..count]),
            Err(Errno::INTR | Errno::AGAIN) => {}
            Err(error) => self.lines.fail(LineError::Unreadable(reason(&io::Error::from(error)))),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::io::Write;

    use super::*;
    use crate::cli::latch::Latch;

    const FOREVER: Duration = Duration::from_secs(3_600);

    #[test]
    fn half_a_line_delays_neither_a_signal_nor_the_line_before() {
        let (reader, mut writer) = io::pipe().unwrap();
        let mut input = Input::new(reader, 100);
        let latch = Latch::new().unwrap();
        writer.write_all(b"apple\npe").unwrap();
        assert_eq!(input.wait(latch.as_fd(), FOREVER).unwrap().lines, [(1, "apple".into())]);
        assert_eq!(input.take(), None);

        latch.set();
        assert_eq!(input.wait(latch.as_fd(), FOREVER), None);
        assert!(!input.has_ended());

        writer.write_all(b"ar\n").unwrap();
        assert_eq!(input.take().unwrap().lines, [(2, "pear".into())]);
    }

    #[test]
    fn reads_ahead_only_so_far() {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(format!("{}\n", "x".repeat(999)).repeat(4_000).as_bytes()).unwrap();
        io::Seek::rewind(&mut file).unwrap();

        let mut input: Input<&File> = Input::new(&file, 1_000);
        input.read_ahead(Latch::new().unwrap().as_fd(), FOREVER);
        let read = rustix::fs::tell(&file).unwrap();
        assert!((1 << 20..2 << 20).contains(&read), "{read}");
    }
}

//! Deadlines for a process that has been asked to stop.
//!
//! Catching a signal takes away its default effect, so any blocked call could keep the process
//! alive. Blocked output is therefore abandoned quickly, which lets the command finish its cleanup.
//! For anything else, such as a disk that hangs, a watchdog ends the process.

use std::io::{self, IoSlice, IsTerminal, Write};
use std::os::fd::AsFd;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use crossbeam_channel::after;
use gossip_node::runtime::clock;
use memchr::memchr_iter;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::tell;
use rustix::io::{Errno, retry_on_intr, writev};

use super::render::time;
use crate::platform;

/// How long a stopping process waits for the readers of stdout and stderr, in total.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(3);
/// How often a blocked writer checks whether the process is stopping.
const POLL_INTERVAL: Timespec = Timespec { tv_sec: 0, tv_nsec: 100_000_000 };
/// How long to wait for the reader of a pipe that `poll` reports as writable too early.
const NEARLY_FULL_DELAY: Duration = Duration::from_millis(5);
/// On Linux and macOS, a writable pipe accepts this many bytes without blocking.
const CHUNK_BYTES: usize = nix::libc::PIPE_BUF;
/// The size of a write to a file, which never waits for a reader.
const FILE_CHUNK_BYTES: usize = 64 << 10;
/// The most of long lines that is offered to a pipe at once. Their ends are searched for each write.
const LONG_WRITE_BYTES_MAX: usize = 256 << 10;

static IS_STOPPING: AtomicBool = AtomicBool::new(false);
/// The part of [`OUTPUT_TIMEOUT`] that is used up, in microseconds.
static WAITED_US: AtomicU64 = AtomicU64::new(0);

/// Lines to write, which need not be adjacent in memory. No argument may exceed [`Text::bytes`].
pub(crate) trait Text {
    /// The length.
    fn bytes(&self) -> usize;
    /// The offset after each line break in the first `bytes`.
    fn line_ends(&self, bytes: usize) -> impl DoubleEndedIterator<Item = usize>;
    /// The first `bytes`.
    fn start(&self, bytes: usize) -> Vec<IoSlice<'_>>;
}

impl Text for [u8] {
    fn bytes(&self) -> usize {
        self.len()
    }

    fn line_ends(&self, bytes: usize) -> impl DoubleEndedIterator<Item = usize> {
        memchr_iter(b'\n', &self[..bytes]).map(|at| at + 1)
    }

    fn start(&self, bytes: usize) -> Vec<IoSlice<'_>> {
        vec![IoSlice::new(&self[..bytes])]
    }
}

/// Notes that the process is stopping, and exits with 1 if it is still running after `timeout`.
pub(crate) fn begin(timeout: Duration) {
    IS_STOPPING.store(true, Ordering::SeqCst);
    let watch = move || {
        let _ = after(timeout).recv();
        let text = format!("error: did not stop within {}; exiting\n", time::span(timeout));
        // Even a file can block, so the exit must not depend on this write.
        let (done, written) = crossbeam_channel::bounded(1);
        let report = move || drop(done.send(write_stderr(text.as_bytes())));
        let _ = thread::Builder::new().name("report".into()).spawn(report);
        let _ = written.recv_timeout(Duration::from_secs(1));
        #[expect(clippy::disallowed_methods, reason = "the main thread is blocked")]
        std::process::exit(1)
    };
    // Without the thread, the command still stops unless it is blocked.
    let _ = thread::Builder::new().name("watchdog".into()).spawn(watch);
}

/// Writes to stdout and flushes it. Fails if it is blocked and the process is stopping.
pub(super) fn write_stdout(bytes: &[u8]) -> io::Result<()> {
    write(&mut io::stdout().lock(), bytes)
}

/// Like [`write_stdout`]. It bypasses std's lock, which a blocked log thread may hold.
pub(super) fn write_stderr(bytes: &[u8]) -> io::Result<()> {
    write(&mut Unbuffered(io::stderr()), bytes)
}

/// Makes room for `bytes` if stderr is a pipe, because its reader may first wait for the exit.
pub(super) fn reserve_stderr(bytes: usize) {
    let stderr = io::stderr();
    if let Some(pipe) = platform::pipe(stderr.as_fd())
        && bytes > certain_room(pipe)
    {
        platform::enlarge_pipe(stderr.as_fd(), pipe.capacity_bytes + bytes);
    }
}

fn write(stream: &mut (impl Write + AsFd), bytes: &[u8]) -> io::Result<()> {
    // A file is always writable, and one write keeps lines whole if other processes append too.
    if is_file(stream) {
        return write_chunk(stream, bytes);
    }
    bytes.chunks(CHUNK_BYTES).try_for_each(|chunk| {
        await_room(stream)?;
        write_chunk(stream, chunk)
    })
}

/// Returns how many bytes stdout accepts without blocking once it is writable.
pub(super) fn stdout_chunk_bytes() -> usize {
    static IS_FILE: LazyLock<bool> = LazyLock::new(|| is_file(&io::stdout()));
    if *IS_FILE { FILE_CHUNK_BYTES } else { CHUNK_BYTES }
}

/// Like [`stdout_chunk_bytes`], but more for a pipe. A write of so many bytes may have to wait.
pub(super) fn stdout_group_bytes() -> usize {
    let room = platform::pipe(io::stdout().as_fd()).map_or(0, |pipe| pipe.capacity_bytes / 2);
    room.clamp(stdout_chunk_bytes(), FILE_CHUNK_BYTES)
}

/// Returns whether `stream` is a file, or a device such as `/dev/null`, which waits for no reader.
fn is_file(stream: &impl AsFd) -> bool {
    // Pipes and sockets have no position. On some systems, terminals have one.
    tell(stream).is_ok() && !stream.as_fd().is_terminal()
}

/// Writes and flushes bytes for which `stream` is known to have room.
fn write_chunk(stream: &mut impl Write, bytes: &[u8]) -> io::Result<()> {
    stream.write_all(bytes).and_then(|()| stream.flush())
}

fn await_room(stream: &impl AsFd) -> io::Result<()> {
    let mut is_writable = has_room(stream, &Timespec::default());
    while !is_writable {
        if Duration::from_micros(WAITED_US.load(Ordering::Relaxed)) >= OUTPUT_TIMEOUT {
            return Err(io::Error::other("its reader is blocked, and the command is stopping"));
        }
        let began = clock::monotonic();
        is_writable = poll_room(stream);
        if IS_STOPPING.load(Ordering::SeqCst) {
            let waited = clock::monotonic().since(began);
            WAITED_US.fetch_add(waited.as_micros() as u64, Ordering::Relaxed);
        }
    }
    Ok(())
}

/// Waits briefly, and writes as much of `text` to stdout as it takes without blocking. Returns how
/// many bytes that are. Up to [`CHUNK_BYTES`] go in one piece.
pub(super) fn write_some_stdout(text: &(impl Text + ?Sized)) -> io::Result<usize> {
    // The lock keeps the order with what std has buffered. Its buffer would split the write.
    write_some(&io::stdout().lock(), text, stdout_chunk_bytes())
}

/// `chunk_bytes` is what `stream` accepts without blocking once it is writable.
fn write_some(
    stream: &impl AsFd,
    text: &(impl Text + ?Sized),
    chunk_bytes: usize,
) -> io::Result<usize> {
    // Asking a pipe for its room costs as much as a write, and long lines do not need it.
    if chunk_bytes == CHUNK_BYTES
        && let Some(bytes) = long_first_lines(text)
        && let Some(written) = platform::fill_pipe(stream.as_fd(), &text.start(bytes))
    {
        return Ok(written);
    }

    let room = match platform::pipe(stream.as_fd()).map(certain_room) {
        Some(room @ CHUNK_BYTES..) => room,
        _ if poll_room(stream) => chunk_bytes,
        _ => return Ok(0),
    };

    // End with a whole line if possible, because another process may write to the same pipe.
    let bytes = match text.bytes() {
        bytes if bytes <= room => bytes,
        _ => text.line_ends(room).next_back().unwrap_or(room),
    };
    write_parts(stream, &mut text.start(bytes))?;
    Ok(bytes)
}

/// Writes parts for which `stream` is known to have room.
fn write_parts(stream: &impl AsFd, mut parts: &mut [IoSlice<'_>]) -> io::Result<()> {
    while parts.iter().any(|part| !part.is_empty()) {
        match retry_on_intr(|| writev(stream, parts))? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            written => IoSlice::advance_slices(&mut parts, written),
        }
    }
    Ok(())
}

/// Returns the length of the first lines, as far as no pipe would keep them in one piece. Such lines
/// may be cut wherever the pipe is full.
fn long_first_lines(text: &(impl Text + ?Sized)) -> Option<usize> {
    let bytes = text.bytes().min(LONG_WRITE_BYTES_MAX);
    let mut end = 0;
    for next in text.line_ends(bytes).chain([bytes]) {
        if next - end <= CHUNK_BYTES {
            break;
        }
        end = next;
    }
    (end > 0).then_some(end)
}

/// Linux keeps a pipe's content in pages, of which two in a row may be only half full, and the
/// first and the last nearly empty.
fn certain_room(pipe: platform::Pipe) -> usize {
    (pipe.capacity_bytes / 2).saturating_sub(2 * pipe.unread_bytes)
}

/// Waits briefly, and returns whether `stream` accepts [`CHUNK_BYTES`] without blocking.
fn poll_room(stream: &impl AsFd) -> bool {
    has_room(stream, &POLL_INTERVAL)
}

fn has_room(stream: &impl AsFd, timeout: &Timespec) -> bool {
    let mut polled = [PollFd::new(stream, PollFlags::OUT)];
    if matches!(poll(&mut polled, Some(timeout)), Ok(0) | Err(Errno::INTR)) {
        return false;
    }
    if polled[0].revents() != PollFlags::OUT {
        // The write reports the error.
        return true;
    }

    // gVisor calls a pipe writable while a single byte is free, and then blocks the write.
    let pipe = platform::pipe(stream.as_fd());
    if pipe.is_some_and(|pipe| pipe.unread_bytes + CHUNK_BYTES > pipe.capacity_bytes) {
        thread::park_timeout(NEARLY_FULL_DELAY);
        return false;
    }
    true
}

struct Unbuffered<F>(F);

impl<F: AsFd> AsFd for Unbuffered<F> {
    fn as_fd(&self) -> std::os::fd::BorrowedFd<'_> {
        self.0.as_fd()
    }
}

impl<F: AsFd> Write for Unbuffered<F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        Ok(rustix::io::write(&self.0, bytes)?)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    /// Writes to a pipe that nobody reads until it takes no more, and returns what is in it.
    fn fill(text: &str) -> String {
        let (mut reader, writer) = io::pipe().unwrap();
        let mut written = 0;
        while let count @ 1.. =
            write_some(&writer, &text.as_bytes()[written..], CHUNK_BYTES).unwrap()
        {
            written += count;
        }
        drop(writer);

        let mut content = String::new();
        reader.read_to_string(&mut content).unwrap();
        assert!(content == text[..written], "{written} bytes were reported");
        content
    }

    #[test]
    fn line_beyond_a_pipes_capacity_does_not_block() {
        let text = "x".repeat(4 << 20);
        assert!((1..text.len()).contains(&fill(&text).len()));
    }

    #[test]
    fn full_pipe_cuts_no_short_line() {
        let short = format!("{}\n", "s".repeat(CHUNK_BYTES - 8));
        let text = format!("{}\n{}", "l".repeat(CHUNK_BYTES + 9), short.repeat(1_000));
        assert!(fill(&text).ends_with(&short));
    }

    #[test]
    fn only_leading_long_lines_may_be_cut() {
        let long = format!("{}\n", "l".repeat(CHUNK_BYTES));
        let cuttable = |text: String| long_first_lines(text.as_bytes());
        assert_eq!(cuttable(format!("{long}{long}s\n{long}")), Some(2 * long.len()));
        assert_eq!(cuttable(format!("{}{long}", &long[1..])), None);
    }
}

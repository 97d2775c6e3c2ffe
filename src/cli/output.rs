//! The two ways out: results to stdout, everything for people in trouble to stderr.

use std::io::{self, IsTerminal, Write};
use std::path::Path;
use std::sync::OnceLock;

use crossbeam_channel::Receiver;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{self, OFlags};
use rustix::io::Errno;

use crate::api::Document;
use crate::cli::interrupt::{self, Interrupt};
use crate::cli::render::{Style, columns, count, escape};
use crate::cli::{Error, Global};

/// The width of what is written to a file or a pipe.
const WIDTH_ELSEWHERE: usize = 100;
/// A pipe that has any room takes so much at once (`PIPE_BUF` on Linux).
const PIECE_BYTES: usize = 4096;
/// Narrower than this nothing can be laid out.
const WIDTH_MIN: usize = 40;

/// When to use colours.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(crate) enum Colour {
    Auto,
    Always,
    Never,
}

/// How much the command line wants to be told, and when in colours.
pub(crate) struct Manners {
    pub(crate) quiet: bool,
    pub(crate) verbose: bool,
    pub(crate) colour: Colour,
}

/// Set once.
static MANNERS: OnceLock<Manners> = OnceLock::new();

/// Has all output keep to the command line.
pub(crate) fn behave(manners: Manners) {
    // A process has one command line.
    let _ = MANNERS.set(manners);
    if let Some(width) = terminal_width() {
        columns::fit(width);
    }
}

/// Whether nothing is wanted but answers and errors.
pub(crate) fn is_quiet() -> bool {
    MANNERS.get().is_some_and(|manners| manners.quiet)
}

/// Writes a result, whole, to stdout.
pub(crate) fn result(text: &str) -> Result<(), Error> {
    bytes(text.as_bytes())
}

/// Writes a result as [`result`] does, and gives up between two pieces once somebody wants this
/// program to end: the reader may have stopped reading (a pager, for instance), and would hold
/// it up for good. Where lines end is of no account then.
pub(crate) fn result_until(text: &str, interrupt: &Interrupt) -> Result<(), Error> {
    const LOOK_INTERVAL: Timespec = Timespec { tv_sec: 0, tv_nsec: 100_000_000 };
    for piece in text.as_bytes().chunks(PIECE_BYTES) {
        let has_room = || {
            let stdout = io::stdout();
            let mut waiting = [PollFd::new(&stdout, PollFlags::OUT)];
            // Where poll cannot tell, the write will.
            !matches!(poll(&mut waiting, Some(&LOOK_INTERVAL)), Ok(0) | Err(Errno::INTR))
        };
        while !has_room() {
            if interrupt.seen() {
                return Ok(());
            }
        }
        bytes(piece)?;
    }
    Ok(())
}

/// Results of a program that goes on where they cannot be written, since the disk is full, say, or the reader has left:
/// these lines are lost, and stderr is told how many.
#[derive(Debug, Default)]
pub(crate) struct Lossy {
    lost: u64,
}

impl Lossy {
    /// Writes whole lines.
    pub(crate) fn write(&mut self, lines: &str) {
        // A part of a line that was lost may be there.
        let gap = if self.lost == 0 { "" } else { "\n" };
        match result(&format!("{gap}{lines}")) {
            Ok(()) => self.tell_lost(),
            Err(error) => {
                if self.lost == 0 {
                    note(&format!("{}; lines are lost until that ends", error.on_one_line()));
                }
                self.lost += lines.lines().count() as u64;
            }
        }
    }

    fn tell_lost(&mut self) {
        if self.lost > 0 {
            note(&format!("{} lost", count(std::mem::take(&mut self.lost), "line")));
        }
    }
}

impl Drop for Lossy {
    fn drop(&mut self) {
        self.tell_lost();
    }
}

/// Writes a result that is no text.
pub(crate) fn bytes(bytes: &[u8]) -> Result<(), Error> {
    let mut stdout = io::stdout().lock();
    stdout.write_all(bytes).and_then(|()| stdout.flush()).map_err(|error| Error::output(&error))
}

/// Writes a JSON document and a line end to stdout.
pub(crate) fn json(document: &impl Document) -> Result<(), Error> {
    result(&escape::json(&document.written()))
}

/// Writes a result: as a document where programs read it, and else as text.
pub(crate) fn answer(global: &Global, document: &impl Document, text: &str) -> Result<(), Error> {
    if global.json { json(document) } else { result(&fitted(text)) }
}

/// Text of ours, with lines broken between words where the terminal would break them anywhere.
pub(crate) fn fitted(text: &str) -> String {
    let lines = text.split('\n').map(|line| columns::folded(line, columns::room(), 4));
    lines.collect::<Vec<_>>().join("\n")
}

/// Whether this name means stdout, as it does everywhere.
pub(crate) fn is_stdout(path: &Path) -> bool {
    path == Path::new("-")
}

/// Fails where stdout would get `what`, by an option, and something else by a flag: neither could
/// be read then.
pub(crate) fn alone_on_stdout(
    (what, option, path): (&str, &str, Option<&Path>),
    (other, flag, given): (&str, &str, bool),
) -> Result<(), Error> {
    if !given || !path.is_some_and(is_stdout) {
        return Ok(());
    }
    Err(Error::misused(
        format!("cannot write both {what} and {other} to stdout"),
        format!("{option} is -, and {flag} was given"),
        format!("name a file, or leave {flag} out"),
    ))
}

/// Whether stdout was closed when this program began (`>&-`). What is written is lost without an error then,
/// since std opens the null device in its place, to read and to write. A program that started this one may have
/// given it the same, and reads as little; a shell's `> /dev/null` is open to write only.
pub(crate) fn is_closed() -> bool {
    let stdout = io::stdout();
    let is_null = match (fs::fstat(&stdout), fs::stat("/dev/null")) {
        (Ok(stdout), Ok(null)) => stdout.st_rdev == null.st_rdev,
        _ => false,
    };
    is_null && fs::fcntl_getfl(&stdout).is_ok_and(|flags| flags.contains(OFlags::RDWR))
}

/// Writes a remark to stderr. It may quote what a user typed, so it is made safe for terminals.
pub(crate) fn note(text: &str) {
    if is_quiet() {
        return;
    }
    // Nobody is left to be told if this cannot be written.
    let _ = writeln!(io::stderr().lock(), "{}", escape::lines(text));
}

/// Writes a warning to stderr.
pub(crate) fn warn(text: &str) {
    note(&format!("warning: {text}"));
}

/// Writes a remark that only `-v` asks for.
pub(crate) fn detail(text: impl FnOnce() -> String) {
    if MANNERS.get().is_some_and(|manners| manners.verbose) {
        note(&text());
    }
}

/// Writes a word on what may come next to stderr, where a person reads all of it.
pub(crate) fn hint(text: &str) {
    let stderr = io::stderr();
    if !is_quiet() && io::stdout().is_terminal() && stderr.is_terminal() {
        let style = Style { colour: wants_colour(&stderr) };
        // Nobody is left to be told if this cannot be written.
        let _ = writeln!(stderr.lock(), "{}", style.dim(&escape::lines(text)));
    }
}

/// Writes an error to stderr, for a program.
pub(crate) fn error_document(document: &impl Document) {
    // Nobody is left to be told if this cannot be written.
    let _ = write!(io::stderr().lock(), "{}", escape::json(&document.written()));
}

/// Writes an error to stderr, its first word in red where that is wanted.
pub(crate) fn error(text: &str) {
    let safe = escape::lines(text);
    let shown = match safe.strip_prefix("error:") {
        Some(rest) if wants_colour(&io::stderr()) => format!("\x1b[1;31merror:\x1b[0m{rest}"),
        _ => safe,
    };
    // Nobody is left to be told if this cannot be written.
    let _ = writeln!(io::stderr().lock(), "{shown}");
}

/// How results may stand out.
pub(crate) fn style() -> Style {
    Style { colour: wants_colour(&io::stdout()) }
}

/// Whether a stream wants colour: a terminal that understands it, and nobody said no.
pub(crate) fn wants_colour(stream: &impl IsTerminal) -> bool {
    match MANNERS.get().map(|manners| manners.colour) {
        Some(Colour::Always) => return true,
        Some(Colour::Never) => return false,
        _ => {}
    }
    let said_no = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    let dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
    stream.is_terminal() && !said_no && !dumb
}

/// How many characters fit a line of the terminal; where there is none, as many as read well.
pub(crate) fn width() -> usize {
    terminal_width().unwrap_or(WIDTH_ELSEWHERE)
}

fn terminal_width() -> Option<usize> {
    let columns = rustix::termios::tcgetwinsize(io::stdout()).ok()?.ws_col;
    (columns > 0).then(|| usize::from(columns).max(WIDTH_MIN))
}

/// Tells when nobody reads stdout any more, as after `| head`: a program that has nothing to write for
/// a while would not notice. Costs a thread that waits for the rest of this process's life.
pub(crate) fn reader_left() -> Receiver<()> {
    let mut has_left = false;
    interrupt::notices("reader", move || {
        while !has_left {
            let stdout = io::stdout();
            // Of a pipe without a reader the system tells unasked.
            let mut waiting = [PollFd::new(&stdout, PollFlags::empty())];
            match poll(&mut waiting, None) {
                Err(Errno::INTR) => {}
                Ok(_) if !waiting[0].revents().is_empty() => {
                    has_left = true;
                    return true;
                }
                // Then a write will tell.
                _ => return false,
            }
        }
        false
    })
}

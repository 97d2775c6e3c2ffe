//! Output: results go to stdout, and errors, warnings and hints to stderr.

use std::io::{self, IsTerminal};
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::OnceLock;

use crossbeam_channel::Receiver;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::{self, FileType, OFlags};
use rustix::io::Errno;

use crate::api::Document;
use crate::cli::interrupt::{self, Interrupt};
use crate::cli::render::{Style, columns, count, escape};
use crate::cli::{Error, Global, stopping};

/// The line width if stdout is not a terminal.
const WIDTH_DEFAULT: usize = 100;
/// The minimum width that the layout supports.
const WIDTH_MIN: usize = 40;

/// When to use colours.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(crate) enum Colour {
    Auto,
    Always,
    Never,
}

/// Verbosity and colour, from the command line.
pub(crate) struct Options {
    pub(crate) quiet: bool,
    pub(crate) verbose: bool,
    pub(crate) colour: Colour,
}

/// Set once, at startup.
static OPTIONS: OnceLock<Options> = OnceLock::new();

/// Applies the output options to the whole process.
pub(crate) fn configure(options: Options) {
    // A process has one command line.
    let _ = OPTIONS.set(options);
    if let Some(width) = terminal_width(io::stdout()) {
        columns::set_max_width(width);
    }
}

/// Whether `-q` was given.
pub(crate) fn is_quiet() -> bool {
    OPTIONS.get().is_some_and(|options| options.quiet)
}

/// Writes a result to stdout and flushes it.
pub(crate) fn result(text: &str) -> Result<(), Error> {
    bytes(text.as_bytes())
}

/// Like [`result`], but stops early on an interrupt, possibly in the middle of a line. A stalled
/// reader such as a pager would otherwise block the program forever.
pub(crate) fn result_until(text: &str, interrupt: &Interrupt) -> Result<(), Error> {
    result_unless(text.as_bytes(), &|| interrupt.seen()).map(drop)
}

/// Like [`result_until`], with any reason to stop. Returns whether all of `text` was written.
pub(crate) fn result_unless(text: &[u8], gives_up: &dyn Fn() -> bool) -> Result<bool, Error> {
    let mut rest = text;
    while !rest.is_empty() {
        let written = result_in_part(rest)?;
        if written == 0 && gives_up() {
            return Ok(false);
        }
        rest = &rest[written..];
    }
    Ok(true)
}

/// Writes as much of `text` as stdout takes after a brief wait, and returns the number of bytes.
pub(crate) fn result_in_part(text: &(impl stopping::Text + ?Sized)) -> Result<usize, Error> {
    stopping::write_some_stdout(text).map_err(|error| Error::output(&error))
}

/// Like [`result_in_part`], but ends with a whole line, if lines are short.
pub(crate) fn lines_in_part(text: &[u8]) -> Result<usize, Error> {
    let chunk = &text[..text.len().min(stopping::stdout_chunk_bytes())];
    let end = chunk.iter().rposition(|byte| *byte == b'\n').map_or(chunk.len(), |index| index + 1);
    result_in_part(&chunk[..end])
}

/// Output that survives write errors, such as a full disk or a closed pipe. Lines that cannot be
/// written are dropped, and their count is reported on stderr.
#[derive(Debug, Default)]
pub(crate) struct Lossy {
    lost: u64,
}

impl Lossy {
    /// Writes whole lines.
    pub(crate) fn write(&mut self, lines: &str) {
        // The failed write may have left a partial line.
        let gap = if self.lost == 0 { "" } else { "\n" };
        match result(&format!("{gap}{lines}")) {
            Ok(()) => self.report_lost(),
            Err(error) => {
                if self.lost == 0 {
                    note(&format!(
                        "{}; dropping lines until writing succeeds again",
                        error.on_one_line()
                    ));
                }
                self.lost += lines.lines().count() as u64;
            }
        }
    }

    fn report_lost(&mut self) {
        if self.lost > 0 {
            note(&format!("{} lost", count(std::mem::take(&mut self.lost), "line")));
        }
    }
}

impl Drop for Lossy {
    fn drop(&mut self) {
        self.report_lost();
    }
}

/// Writes raw bytes to stdout.
pub(crate) fn bytes(bytes: &[u8]) -> Result<(), Error> {
    stopping::write_stdout(bytes).map_err(|error| Error::output(&error))
}

fn to_stderr(text: &str) {
    // A failure to write to stderr cannot be reported.
    let _ = stopping::write_stderr(text.as_bytes());
}

/// Writes a JSON document and a newline to stdout.
pub(crate) fn json(document: &impl Document) -> Result<(), Error> {
    result(&escape::json(&document.written()))
}

/// Writes a result: `document` with `--json`, and otherwise `text`.
pub(crate) fn answer(global: &Global, document: &impl Document, text: &str) -> Result<(), Error> {
    if global.json { json(document) } else { result(&wrapped(text)) }
}

/// Wraps text at word boundaries to the terminal's width.
pub(crate) fn wrapped(text: &str) -> String {
    let lines = text.split('\n').map(|line| columns::wrap(line, columns::max_width(), 4));
    lines.collect::<Vec<_>>().join("\n")
}

/// Whether `path` is `-`, which means stdout.
pub(crate) fn is_stdout(path: &Path) -> bool {
    path == Path::new("-")
}

/// Output that goes to the file that an option names, or to stdout if that is `-`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FileOutput<'a> {
    /// Its name in errors, such as `the CSV`.
    pub(crate) what: &'static str,
    pub(crate) option: &'static str,
    pub(crate) path: Option<&'a Path>,
}

/// Output that goes to stdout if a flag is given.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FlagOutput {
    /// Its name in errors, such as `the events`.
    pub(crate) what: &'static str,
    pub(crate) flag: &'static str,
    pub(crate) is_given: bool,
}

impl FlagOutput {
    pub(crate) fn json(is_given: bool) -> Self {
        Self { what: "JSON", flag: "--json", is_given }
    }
}

/// Fails if two outputs would both go to stdout, where neither could be parsed.
pub(crate) fn alone_on_stdout(file: FileOutput<'_>, other: FlagOutput) -> Result<(), Error> {
    if !other.is_given || !file.path.is_some_and(is_stdout) {
        return Ok(());
    }

    Err(Error::usage(
        format!("cannot write both {} and {} to stdout", file.what, other.what),
        format!("{} is -, and {} was given", file.option, other.flag),
        format!("write to a file, or remove {}", other.flag),
    ))
}

/// Whether stdout was closed at startup (`>&-`). Writes are then lost silently, because std opens
/// `/dev/null` read-write in its place. A parent process that passes the same does not read the
/// output either. A shell's `> /dev/null` differs in being write-only.
pub(crate) fn is_closed() -> bool {
    let stdout = io::stdout();
    let is_null = match (fs::fstat(&stdout), fs::stat("/dev/null")) {
        (Ok(stdout), Ok(null)) => stdout.st_rdev == null.st_rdev,
        _ => false,
    };
    is_null && fs::fcntl_getfl(&stdout).is_ok_and(|flags| flags.contains(OFlags::RDWR))
}

/// Escapes control characters, since `text` may quote user input, and wraps it if stderr is a
/// terminal.
fn for_stderr(text: &str, indent: usize) -> String {
    let width = terminal_width(io::stderr()).unwrap_or(usize::MAX);
    let wrap = |line| columns::wrap_around_commands(line, width, indent);
    escape::lines(text).split('\n').map(wrap).collect::<Vec<_>>().join("\n")
}

/// Whether stdout is a pipe.
pub(crate) fn is_piped() -> bool {
    fs::fstat(io::stdout()).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode).is_fifo())
}

/// Whether stdout is a regular file.
pub(crate) fn is_file() -> bool {
    fs::fstat(io::stdout()).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode).is_file())
}

/// Writes a note to stderr.
pub(crate) fn note(text: &str) {
    if is_quiet() {
        return;
    }
    to_stderr(&(for_stderr(text, 2) + "\n"));
}

/// Writes a warning to stderr.
pub(crate) fn warn(text: &str) {
    note(&format!("warning: {text}"));
}

/// Writes a note if `-v` was given.
pub(crate) fn detail(text: impl FnOnce() -> String) {
    if OPTIONS.get().is_some_and(|options| options.verbose) {
        note(&text());
    }
}

/// Writes a hint to stderr if both stdout and stderr are terminals.
pub(crate) fn hint(text: &str) {
    let stderr = io::stderr();
    if !is_quiet() && io::stdout().is_terminal() && stderr.is_terminal() {
        let style = Style { colour: wants_colour(&stderr) };
        to_stderr(&format!("{}\n", style.dim(&for_stderr(text, 0))));
    }
}

/// Writes an error to stderr as JSON.
pub(crate) fn error_document(document: &impl Document) {
    let text = escape::json(&document.written());
    stopping::reserve_stderr(text.len());
    to_stderr(&text);
}

/// Writes an error to stderr, with `error:` in red if colour is enabled.
pub(crate) fn error(text: &str) {
    let safe = for_stderr(text, "  next: ".len());
    let shown = match safe.strip_prefix("error:") {
        Some(rest) if wants_colour(&io::stderr()) => format!("\x1b[1;31merror:\x1b[0m{rest}"),
        _ => safe,
    };
    to_stderr(&(shown + "\n"));
}

/// Returns the style for stdout.
pub(crate) fn style() -> Style {
    Style { colour: wants_colour(&io::stdout()) }
}

/// Whether to use colour on `stream`, according to `--color`, `NO_COLOR` and `TERM`.
pub(crate) fn wants_colour(stream: &impl IsTerminal) -> bool {
    match OPTIONS.get().map(|options| options.colour) {
        Some(Colour::Always) => return true,
        Some(Colour::Never) => return false,
        _ => {}
    }
    let no_color = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    let dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
    stream.is_terminal() && !no_color && !dumb
}

/// Returns the terminal's width in columns, or a readable default.
pub(crate) fn width() -> usize {
    terminal_width(io::stdout()).unwrap_or(WIDTH_DEFAULT)
}

fn terminal_width(stream: impl AsFd) -> Option<usize> {
    let columns = rustix::termios::tcgetwinsize(stream).ok()?.ws_col;
    (columns > 0).then(|| usize::from(columns).max(WIDTH_MIN))
}

/// Notifies when the reader closes stdout (`| head`), which an idle program would not otherwise
/// notice. Uses one thread for the rest of the process's life.
pub(crate) fn reader_left() -> Receiver<()> {
    reader_left_and(|| {})
}

/// Like [`reader_left`]. It calls `first` just before it notifies.
pub(crate) fn reader_left_and(first: impl Fn() + Send + 'static) -> Receiver<()> {
    let mut has_left = false;
    interrupt::notices("reader", move || {
        while !has_left {
            let stdout = io::stdout();
            // Linux reports a hangup without any requested events. macOS needs a request, and would
            // then mistake a half-closed socket for a hangup. It returns NVAL for devices such as
            // `/dev/tty`.
            let events = if is_piped() { PollFlags::HUP } else { PollFlags::empty() };
            let mut waiting = [PollFd::new(&stdout, events)];
            match poll(&mut waiting, None) {
                Err(Errno::INTR) => {}
                Ok(_) if waiting[0].revents().intersects(PollFlags::HUP | PollFlags::ERR) => {
                    has_left = true;
                    first();
                    return true;
                }
                // The next write will detect it instead.
                _ => return false,
            }
        }
        false
    })
}

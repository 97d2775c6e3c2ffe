//! `send-message N -`: each line of stdin is a message.
//!
//! The available lines are sent in one request; a single line is sent immediately. The node responds
//! once it has accepted some, which applies backpressure to a fast sender. If the node goes away, the
//! lines of an unanswered request are *unknown*, and the rest wait for its return.

use std::io::{self, BufRead, BufReader, Read};
use std::thread;
use std::time::Duration;

use crossbeam_channel::{self as channel, Receiver};
use gossip_node::control::payloads::{EXCERPT_BYTES_MAX, SendError};
use gossip_node::control::{Request, client};
use gossip_node::runtime::clock;
use gossip_protocol::{MessageId, Monotonic, NodeId, Refused};

use super::backlog::Backlog;
use super::limit::Limit;
use super::restart::{self, Restart};
use super::wait_note::WaitNote;
use super::{Options, error, replicas};
use crate::api;
use crate::cli::args::node_choice::NodeChoice;
use crate::cli::error::reason;
use crate::cli::follow::RECONNECT_MIN;
use crate::cli::interrupt::{self, Interrupt};
use crate::cli::progress::Progress;
use crate::cli::render::{self, time};
use crate::cli::{Error, Global, output};
use crate::network::{self, Client, Record, StateDir};

/// The maximum number of messages, and the approximate maximum size, of a batch.
const TEXTS_MAX: usize = 256;
const BYTES_MAX: usize = 256 << 10;
/// The batches that are read ahead, and the bytes that each stands for: a full request in all.
const QUEUED_BATCHES: usize = 64;
const QUEUED_BATCH_BYTES: usize = 16 << 10;
/// The keep-alive interval while stdin is idle. Nodes disconnect clients after ten idle seconds.
const KEEP_ALIVE: Duration = Duration::from_secs(3);

/// Lines that were available together.
#[derive(Debug, Default, PartialEq, Eq)]
struct Batch {
    /// Each line with its 1-based number.
    lines: Vec<(u64, String)>,
    /// The invalid or unreadable line that ended the batch.
    bad: Option<(u64, LineError)>,
}

/// Why a line cannot be sent.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum LineError {
    #[error("the text is not valid UTF-8")]
    NotUtf8,
    #[error("it is longer than the node's limit")]
    TooLong,
    #[error("{0}")]
    Unreadable(String),
}

/// The ids of the lines that were accepted, and why the next was refused, if it was.
type Accepted = (Vec<MessageId>, Option<Refused>);

/// The state of a transfer to one node.
struct Sending<'a> {
    global: &'a Global,
    choice: &'a NodeChoice,
    record: Record,
    node: NodeId,
    limit: Limit,
    wait_note: WaitNote,
    warning: Option<&'static str>,
    options: &'a Options,
    interrupt: &'a Interrupt,
    progress: Progress,
    count: u64,
    /// The number of the last line that was accepted or is unknown, or 0.
    last_line: u64,
    unknown_lines: Vec<[u64; 2]>,
    first: Option<MessageId>,
    last: Option<MessageId>,
    /// The fewest holders of a message so far, with `--replicas`.
    replicas: Option<u64>,
}

/// Sends all lines, and prints their ids and the rate.
pub(super) fn run(
    global: &Global,
    choice: &NodeChoice,
    node: NodeId,
    options: &Options,
) -> Result<(), Error> {
    let record = StateDir::from_env()?.load(&global.network)?;
    let mut client = options.connect(&record, node)?;
    let limit = Limit::of(&mut client, node)?;
    let interrupt = interrupt::watch()?;
    // A short line is read to its end in any case, so that the error can give its length.
    let batches = read_stdin(limit.bytes_max().max(EXCERPT_BYTES_MAX))?;
    let mut sending = Sending {
        global,
        choice,
        record,
        node,
        limit,
        wait_note: WaitNote::default(),
        warning: None,
        options,
        interrupt: &interrupt,
        progress: Progress::of_messages(),
        count: 0,
        last_line: 0,
        unknown_lines: Vec::new(),
        first: None,
        last: None,
        replicas: None,
    };
    let result = sending.send_all(&mut client, &batches);
    let Sending { node, progress, count, first, last, replicas, unknown_lines, warning, .. } =
        sending;
    let took = progress.time();
    drop(progress);
    let seconds = took.as_secs_f64();
    let rate = count as f64 / seconds.max(1e-6);
    let messages = render::count(count, "message");
    output::note(&format!("{messages} accepted in {}: {rate:.0} per second", time::span(took)));
    if result.as_ref().is_err_and(Error::is_stdout_closed) {
        output::note("stdout was closed, so the rest of stdin was not sent");
    } else if global.json {
        output::json(&api::LinesSent {
            node,
            count,
            first: first.map(|id| id.to_string()),
            last: last.map(|id| id.to_string()),
            elapsed_us: time::micros(took),
            rate,
            warning,
            replicas,
            unknown_lines: unknown_lines.clone(),
        })?;
    }
    if unknown_lines.is_empty() {
        return result;
    }
    let error = result.err().filter(|it| !it.is_stdout_closed()).unwrap_or_else(|| {
        Error::failed(
            "the fate of some lines is unknown",
            "the node went away before it answered",
            "`gossip get-messages` on a node shows what arrived",
        )
    });
    Err(error.maybe_sent(&Vec::from_iter(unknown_lines.into_iter().map(range_text)).join(", ")))
}

impl Sending<'_> {
    /// Sends batches until stdin ends or a signal arrives.
    fn send_all(&mut self, client: &mut Client, batches: &Receiver<Batch>) -> Result<(), Error> {
        loop {
            channel::select! {
                recv(batches) -> batch => match batch {
                    Ok(batch) => self.send(client, batch, batches)?,
                    Err(_) => return Ok(()),
                },
                recv(self.interrupt.signals) -> _ => {}
                default(KEEP_ALIVE) => match client.ask(&Request::Confirm) {
                    Err(error) if !client.is_closed() => return Err(self.unanswered(&error)),
                    // The next line waits for the node. Only a launched network ends for good.
                    Err(_) if self.record.kind.is_some() => {
                        StateDir::from_env()?.load(&self.record.name)?;
                    }
                    _ => {}
                },
            }
            if self.interrupt.seen() {
                return Err(Error::failed(
                    "stopped before the end of stdin",
                    "interrupted by a signal",
                    format!(
                        "resend from line {}; the accepted messages will reach every live node",
                        self.last_line + 1
                    ),
                ));
            }
        }
    }

    /// Sends `batch` and those that are available after it.
    fn send(
        &mut self,
        client: &mut Client,
        Batch { lines, mut bad }: Batch,
        batches: &Receiver<Batch>,
    ) -> Result<(), Error> {
        let (mut backlog, mut began) = (Backlog::default(), clock::monotonic());
        backlog.extend(lines);
        while !self.interrupt.seen() {
            while bad.is_none()
                && !backlog.is_full()
                && let Ok(batch) = batches.try_recv()
            {
                backlog.extend(batch.lines);
                bad = batch.bad;
            }
            if backlog.first().is_some() && client.is_closed() {
                self.reconnect(client)?;
                began = clock::monotonic();
                continue;
            }
            let Some((ids, refused)) = self.send_some(client, &mut backlog, began)? else { break };
            self.on_accepted(client, &ids, began)?;
            if !ids.is_empty() {
                began = clock::monotonic();
            }
            let number = backlog.first().map_or(0, |(number, _)| *number);
            match refused {
                None => {}
                // An offer could lose its answer, so wait until the node has stopped.
                Some(Refused::Leaving) => {
                    self.wait_until_stopped(client, number)?;
                    self.reconnect(client)?;
                    began = clock::monotonic();
                }
                Some(Refused::Full)
                    if self.wait_note.keep_waiting(
                        &self.record,
                        self.node,
                        self.options,
                        began,
                    ) => {}
                Some(Refused::Full) => {
                    return Err(self.wait_note.error(self.node, &format!("line {number}")));
                }
                Some(Refused::TooLong { bytes, .. }) => {
                    return Err(self.limit.refusal(&format!("line {number}"), bytes as u64));
                }
                Some(refused) => return Err(refused_line(self.node, number, &refused)),
            }
        }
        match bad.filter(|_| backlog.first().is_none()) {
            Some((number, LineError::TooLong)) => {
                // This lets the node count the refusal. The error is the same if it fails.
                let _ = client.check_length(self.limit.bytes_max() as u64 + 1);
                Err(self.limit.open_ended_refusal(&format!("line {number}")))
            }
            Some((number, bad)) => Err(bad.at_line(number)),
            None => Ok(()),
        }
    }

    /// Offers the leading short lines together, or one large line. Returns `None` if there is none.
    fn send_some(
        &mut self,
        client: &mut Client,
        backlog: &mut Backlog,
        began: Monotonic,
    ) -> Result<Option<Accepted>, Error> {
        let Some((number, first)) = backlog.first() else { return Ok(None) };
        let mut texts = backlog.offer();
        // Confirming is slow, and other traffic must not evict messages that wait for their turn.
        if self.options.replicas.is_some() {
            texts.truncate(replicas::PIPELINE_IDS);
        }
        let offered = texts.len().max(1);
        let sent = if texts.is_empty() {
            let sent = client.send(first.as_bytes(), self.options.relays, &mut || {
                self.wait_note.keep_waiting(&self.record, self.node, self.options, began)
                    && !self.interrupt.seen()
            });
            sent.map(|id| (vec![id], None))
        } else {
            client.send_borrowed_texts(&texts, self.options.relays)
        };
        let (ids, refused) = match sent {
            Ok(accepted) => accepted,
            Err(SendError::Refused(refused)) => (Vec::new(), Some(refused)),
            Err(SendError::Control(_)) if client.is_closed() => {
                self.on_unknown(backlog, offered)?;
                return Ok(Some((Vec::new(), None)));
            }
            Err(SendError::Control(error)) => {
                return Err(self.unanswered(&error).maybe_sent(&lines_text(*number, offered)));
            }
            Err(SendError::Storage(failure)) => {
                let what = match failure.ids.len() {
                    0 if failure.was_relayed => lines_text(*number, offered),
                    0 | 1 => format!("line {number}"),
                    relayed => format!("{relayed} lines from line {number} on"),
                };
                return Err(error::unsaved(self.node, &what, &failure));
            }
            Err(SendError::Retain(why)) => {
                return Err(error::not_retained(self.node, &format!("line {number}"), &why));
            }
            Err(_) => return Err(Error::unexpected_response(self.node)),
        };
        self.last_line = backlog.on_accepted(ids.len(), offered).unwrap_or(self.last_line);
        Ok(Some((ids, refused)))
    }

    /// Skips the first `count` lines, and prints an empty line for each, to keep later ids in place.
    fn on_unknown(&mut self, backlog: &mut Backlog, count: usize) -> Result<(), Error> {
        let first = backlog.first().map_or(0, |(number, _)| *number);
        self.last_line = backlog.on_accepted(count, count).unwrap_or(first);
        let lines = [first, self.last_line];
        self.unknown_lines.push(lines);
        output::warn(&format!("{} may or may not have been sent", range_text(lines)));
        let blanks = vec![b'\n'; if self.global.json { 0 } else { count }];
        output::result_unless(&blanks, &|| self.interrupt.seen()).map(drop)
    }

    /// Waits for a leaving node that has refused line `number`, unless a signal comes first.
    fn wait_until_stopped(&self, client: &mut Client, number: u64) -> Result<(), Error> {
        let timeout = self.options.timeout.unwrap_or(restart::TIMEOUT);
        let deadline = clock::monotonic() + timeout;
        while client.ask(&Request::Confirm).is_ok() && !self.interrupt.seen() {
            if deadline <= clock::monotonic() {
                return Err(Error::failed(
                    format!("node {} did not accept line {number}", self.node),
                    format!("it was still stopping after {}", time::exact(timeout)),
                    format!("once it has restarted, resend from line {number}"),
                ));
            }
            thread::park_timeout(RECONNECT_MIN);
        }
        Ok(())
    }

    /// Replaces a lost connection, unless a signal comes first.
    fn reconnect(&mut self, client: &mut Client) -> Result<(), Error> {
        let Self { global, choice, options, interrupt, node, .. } = *self;
        output::note(&format!("lost node {node}; waiting for it to return"));
        let restart = Restart { global, choice, options, interrupt, next_line: self.last_line + 1 };
        if let Some(found) = restart.wait(&self.record, node)? {
            (self.record, self.node, *client, self.limit) = found;
            output::note(&format!("sending through node {} again", self.node));
        }
        Ok(())
    }

    /// Waits for any replicas, and prints the ids whether or not there are enough.
    fn on_accepted(
        &mut self,
        client: &mut Client,
        ids: &[MessageId],
        began: Monotonic,
    ) -> Result<(), Error> {
        let Self { ref record, node, options, interrupt, .. } = *self;
        if !ids.is_empty() {
            self.warning = self.warning.or_else(|| options.warn_if_unordered(client));
        }
        let wait = replicas::Wait { record, node, options, interrupt };
        let confirmation = wait.confirm(client, ids, began);
        let printed = self.note(ids);
        let Some(replicas::Confirmation { replicas, result }) = confirmation else {
            return printed;
        };
        self.replicas = Some(self.replicas.map_or(replicas, |fewest| fewest.min(replicas)));
        result.and(printed)
    }

    /// Counts messages that were accepted, and prints their ids.
    fn note(&mut self, ids: &[MessageId]) -> Result<(), Error> {
        self.count += ids.len() as u64;
        self.first = self.first.or(ids.first().copied());
        self.last = ids.last().copied().or(self.last);
        self.progress.show(self.count, 0u64);
        if self.global.json {
            return Ok(());
        }
        let mut text = Vec::new();
        for id in ids {
            render::item::push_id(&mut text, id);
            text.push(b'\n');
        }
        let printed = output::result_unless(&text, &|| self.interrupt.seen());
        printed.map(drop).map_err(|error| error.after_sending(ids))
    }

    /// Explains a lost connection by the state of the node's process, if possible.
    fn unanswered(&self, error: &client::Error) -> Error {
        // The record is as old as this command: the node may have left meanwhile.
        let now = StateDir::from_env().and_then(|state| state.load(&self.record.name));
        let record = now.as_ref().unwrap_or(&self.record);
        match record.find_up(self.node) {
            Err(gone) => gone.into(),
            Ok(there) if record.is_paused(there) => network::Error::NodePaused(self.node).into(),
            Ok(_) => Error::no_answer(self.node, error),
        }
    }
}

fn range_text([first, last]: [u64; 2]) -> String {
    if first == last { format!("line {first}") } else { format!("lines {first} to {last}") }
}

/// Describes an unknown prefix of the `offered` lines that begin with line `number`.
fn lines_text(number: u64, offered: usize) -> String {
    match offered - 1 {
        0 => format!("line {number}"),
        more => format!("line {number} (and up to {more} more)"),
    }
}

/// Reads stdin on a separate thread, so that signals are handled while it blocks.
fn read_stdin(line_bytes_max: usize) -> Result<Receiver<Batch>, Error> {
    let (put, batches) = channel::bounded(QUEUED_BATCHES);
    let read = move || {
        let mut stdin = BufReader::with_capacity(BYTES_MAX / 2, io::stdin().lock());
        let mut number = 0;
        while let Some(batch) = next_batch(&mut stdin, &mut number, line_bytes_max) {
            let is_last = batch.bad.is_some();
            let bytes: usize = batch.lines.iter().map(|(_, text)| text.len()).sum();
            // Pad the queue with empty batches in proportion to this one's size, so that the
            // channel's capacity bounds bytes.
            let padding = (0..bytes / QUEUED_BATCH_BYTES).map(|_| Batch::default());
            if [batch].into_iter().chain(padding).any(|it| put.send(it).is_err()) || is_last {
                return;
            }
        }
    };
    let thread = thread::Builder::new().name("stdin".into()).spawn(read);
    thread.map_err(|error| Error::no_thread("cannot read stdin", &error))?;
    Ok(batches)
}

/// Blocks for one line and adds any that are already buffered; `None` at end of input. `number` is
/// the number of the last line read.
fn next_batch(
    input: &mut BufReader<impl Read>,
    number: &mut u64,
    line_bytes_max: usize,
) -> Option<Batch> {
    let mut batch = Batch::default();
    let mut bytes = 0;
    loop {
        match next_line(input, number, line_bytes_max) {
            Ok(Some(text)) => {
                bytes += text.len();
                batch.lines.push((*number, text));
            }
            Ok(None) => return (!batch.lines.is_empty()).then_some(batch),
            Err(bad) => {
                batch.bad = Some((*number, bad));
                return Some(batch);
            }
        }
        // Empty lines do not count: `next_line` would skip them, and block.
        let buffered = input.buffer();
        let text_start = buffered.iter().position(|byte| !matches!(byte, b'\r' | b'\n'));
        let has_buffered_line = text_start.is_some_and(|start| buffered[start..].contains(&b'\n'));
        if !has_buffered_line || batch.lines.len() >= TEXTS_MAX || bytes >= BYTES_MAX {
            return Some(batch);
        }
    }
}

/// The next non-empty line without its terminator; `None` at end of input.
fn next_line(
    input: &mut impl BufRead,
    number: &mut u64,
    bytes_max: usize,
) -> Result<Option<String>, LineError> {
    let mut line = Vec::new();
    loop {
        line.clear();
        *number += 1;
        // Allow five more bytes for a byte order mark and CRLF.
        let mut bounded = input.take(bytes_max as u64 + 5);
        let read = bounded.read_until(b'\n', &mut line);
        if read.map_err(|error| LineError::Unreadable(reason(&error)))? == 0 {
            return Ok(None);
        }
        // Some editors begin a file with a byte order mark, which is not part of the text.
        let mark = if *number == 1 { "\u{feff}" } else { "" };
        let start = if line.starts_with(mark.as_bytes()) { mark.len() } else { 0 };
        let text = line[start..].strip_suffix(b"\n").unwrap_or(&line[start..]);
        let bytes = text.strip_suffix(b"\r").unwrap_or(text).len();
        if bytes > bytes_max {
            return Err(LineError::TooLong);
        }
        if bytes > 0 {
            line.copy_within(start..start + bytes, 0);
            line.truncate(bytes);
            return String::from_utf8(line).map(Some).map_err(|_| LineError::NotUtf8);
        }
    }
}

const FIX_AND_RESEND: &str = "fix the line and resend from there; the earlier lines were accepted";

impl LineError {
    fn at_line(&self, number: u64) -> Error {
        let (what, next) = match self {
            Self::Unreadable(_) => (
                format!("cannot read line {number} of stdin"),
                "check the source of stdin; the earlier lines were accepted",
            ),
            _ => (format!("cannot send line {number}"), FIX_AND_RESEND),
        };
        Error::failed(what, self.to_string(), next)
    }
}

/// The error for a line that the node rejected.
fn refused_line(node: NodeId, number: u64, refused: &Refused) -> Error {
    Error::failed(
        format!("node {node} did not accept line {number}"),
        refused.to_string(),
        FIX_AND_RESEND,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINE_BYTES_MAX: usize = 5_000;

    fn batches(input: impl Read) -> Vec<Batch> {
        let mut input = BufReader::with_capacity(1 << 10, input);
        let mut number = 0;
        let mut all = Vec::new();
        while let Some(batch) = next_batch(&mut input, &mut number, LINE_BYTES_MAX) {
            let is_last = batch.bad.is_some();
            all.push(batch);
            if is_last {
                break;
            }
        }
        all
    }

    fn batch(texts: &[&str], numbers: &[u64], bad: Option<(u64, LineError)>) -> Batch {
        let lines = numbers.iter().copied().zip(texts.iter().map(ToString::to_string)).collect();
        Batch { lines, bad }
    }

    /// A reader that returns one chunk per call, as a pipe does.
    struct ChunkedReader(Vec<&'static [u8]>);

    impl Read for ChunkedReader {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            if self.0.is_empty() {
                return Ok(0);
            }
            let piece = self.0.remove(0);
            buffer[..piece.len()].copy_from_slice(piece);
            Ok(piece.len())
        }
    }

    #[test]
    fn batches_available_lines_without_waiting() {
        let pieces = ChunkedReader(vec![b"apple\npear\nplu", b"m\r\n", b"\n\nfig"]);
        let expected = [
            batch(&["apple", "pear"], &[1, 2], None),
            batch(&["plum"], &[3], None),
            batch(&["fig"], &[6], None),
        ];
        assert_eq!(batches(pieces), expected);
        assert_eq!(batches(&b""[..]), []);
        assert_eq!(batches(&b"\n\r\n"[..]), []);
    }

    #[test]
    fn empty_line_does_not_delay_the_one_before() {
        let pieces = ChunkedReader(vec![b"apple\n\n", b"pear\r\n\r\nplu", b"m\n\nfig\n"]);
        let expected = [
            batch(&["apple"], &[1], None),
            batch(&["pear"], &[3], None),
            batch(&["plum", "fig"], &[5, 7], None),
        ];
        assert_eq!(batches(pieces), expected);
    }

    #[test]
    fn strips_a_leading_byte_order_mark() {
        let marked = "\u{feff}apple\n\u{feff}pear\n".as_bytes();
        assert_eq!(batches(marked), [batch(&["apple", "\u{feff}pear"], &[1, 2], None)]);
        assert_eq!(batches("\u{feff}\n".as_bytes()), []);
    }

    #[test]
    fn a_batch_is_bounded() {
        let many = "x\n".repeat(1_000);
        let sizes: Vec<usize> =
            batches(many.as_bytes()).iter().map(|batch| batch.lines.len()).collect();
        assert_eq!(sizes.iter().sum::<usize>(), 1_000);
        assert!(sizes.iter().all(|size| *size <= TEXTS_MAX), "{sizes:?}");
    }

    #[test]
    fn stops_at_an_invalid_line() {
        let bad = batch(&["apple"], &[1], Some((3, LineError::NotUtf8)));
        assert_eq!(batches(&b"apple\n\n\xff\nplum\n"[..]), [bad]);
        let long = format!("{}\n", "x".repeat(LINE_BYTES_MAX + 1));
        assert_eq!(batches(long.as_bytes()), [batch(&[], &[], Some((1, LineError::TooLong)))]);
        let longest = format!("{}\r\n", "x".repeat(LINE_BYTES_MAX));
        assert_eq!(batches(longest.as_bytes()).len(), 1);
        let error = LineError::NotUtf8.at_line(3).to_string();
        assert!(error.starts_with("error: cannot send line 3\n") && error.lines().count() == 3);
    }
}

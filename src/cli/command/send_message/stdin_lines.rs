//! `send-message N -`: each line of stdin is a message.
//!
//! The available lines are sent in one request; a single line is sent immediately. The node responds
//! once it has accepted some, which applies backpressure to a fast sender. If the node goes away, the
//! lines of an unanswered request are *unknown*, and the rest wait for its return.

use std::io::{IsTerminal, stdin, stdout};
use std::os::fd::AsFd;
use std::thread;
use std::time::Duration;

use gossip_node::control::EXCERPT_BYTES_MAX;
use gossip_node::control::client::{Accepted, SendError};
use gossip_node::control::{Request, client};
use gossip_node::runtime::clock;
use gossip_protocol::{MessageId, Monotonic, NodeId, Refused};

use super::backlog::Backlog;
use super::limit::Limit;
use super::restart::{self, Restart};
use super::unconfirmed::Unconfirmed;
use super::wait_note::WaitNote;
use super::{Options, error};
use crate::api;
use crate::cli::args::node_choice::NodeChoice;
use crate::cli::follow::RECONNECT_MIN;
use crate::cli::interrupt::{self, Interrupt};
use crate::cli::latch::Latch;
use crate::cli::progress::Progress;
use crate::cli::render::{self, time};
use crate::cli::{Error, Global, output};
use crate::network::{self, Client, Record, StateDir};
use crate::platform;

mod confirming;
mod input;
mod splitter;

use input::Input;
use splitter::{Batch, FIX_AND_RESEND, LineError};

/// The keep-alive interval while stdin is idle. Nodes disconnect clients after ten idle seconds.
const KEEP_ALIVE: Duration = Duration::from_secs(3);
/// For how long stdin is read ahead while the node works on a request.
const READ_AHEAD_TIME_MAX: Duration = Duration::from_millis(250);
/// For how long printing may delay the next confirmation.
const PRINT_TIME_MAX: Duration = Duration::from_millis(50);

/// The state of a transfer to one node.
struct Sending<'a> {
    global: &'a Global,
    choice: &'a NodeChoice,
    record: Record,
    node: NodeId,
    limit: Limit,
    wait_note: WaitNote,
    options: &'a Options,
    interrupt: &'a Interrupt,
    input: Input,
    progress: Progress,
    /// The lines that the node has accepted.
    accepted: u64,
    /// Those of them that the output covers, from `first` to `last`.
    count: u64,
    /// The number of the last line that was accepted or is unknown, or 0.
    last_line: u64,
    unknown_lines: Vec<[u64; 2]>,
    first: Option<MessageId>,
    last: Option<MessageId>,
    /// The fewest holders of a message so far, with `--replicas`.
    replicas: Option<u64>,
    unconfirmed: Unconfirmed,
    /// The ids that stdout has yet to take.
    unprinted: Vec<u8>,
    /// After a signal, when to stop waiting for confirmations.
    stop_at: Option<Monotonic>,
}

/// Sends all lines, and prints their ids and the rate.
pub(super) fn run(
    global: &Global,
    choice: &NodeChoice,
    node: NodeId,
    options: &Options,
) -> Result<(), Error> {
    let record = StateDir::from_env()?.load(&global.network)?;
    let mut client = options.connect_for_stream(&record, node)?;
    let limit = Limit::of(&mut client, node)?;
    let (interrupt, signalled) = interrupt::watch_with_latch(interrupt::STOP_TIMEOUT)?;
    platform::keep_freed_memory();
    // A short line is read to its end in any case, so that the error can give its length.
    let input = Input::new(stdin(), limit.bytes_max().max(EXCERPT_BYTES_MAX));

    // A typed line or a printed id would leave a copy of the spinner on the screen.
    let shares_terminal = stdin().is_terminal() || (stdout().is_terminal() && !global.json);

    let mut sending = Sending {
        global,
        choice,
        record,
        node,
        limit,
        wait_note: WaitNote::default(),
        options,
        interrupt: &interrupt,
        input,
        progress: Progress::of_messages().hidden_if(shares_terminal),
        accepted: 0,
        count: 0,
        last_line: 0,
        unknown_lines: Vec::new(),
        first: None,
        last: None,
        replicas: None,
        unconfirmed: Unconfirmed::default(),
        unprinted: Vec::new(),
        stop_at: None,
    };

    let sent = sending.send_all(&mut client, &signalled);
    // An unconfirmed line comes before any line that could not be sent.
    let mut result = match (sending.confirm_all(&mut client), sent) {
        (Err(first), Err(later)) if !later.is_stdout_closed() => {
            output::warn(&later.on_one_line());
            Err(first)
        }
        (confirmed, sent) => confirmed.and(sent),
    };

    let Sending { node, progress, accepted, count, first, last, replicas, unknown_lines, .. } =
        sending;
    let took = progress.time();
    drop(progress);
    let seconds = took.as_secs_f64().max(1e-6);
    let rate = accepted as f64 / seconds;
    let messages = render::count(accepted, "message");
    output::note(&format!("{messages} accepted in {}: {rate:.0} per second", time::span(took)));

    if result.as_ref().is_err_and(Error::is_stdout_closed) {
        output::note("stdout was closed, so the rest of stdin was not sent");
    } else if global.json {
        let printed = output::json(&api::LinesSent {
            node,
            count,
            first: first.map(|id| id.to_string()),
            last: last.map(|id| id.to_string()),
            elapsed_us: time::micros(took),
            rate: count as f64 / seconds,
            replicas,
            unknown_lines: unknown_lines.clone(),
        });
        // A failed line matters more than a failure to print.
        result = result.and(printed);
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
    fn send_all(&mut self, client: &mut Client, signalled: &Latch) -> Result<(), Error> {
        loop {
            self.confirm_while_idle(client)?;
            match self.input.wait(signalled.as_fd(), KEEP_ALIVE) {
                Some(batch) => self.send(client, batch)?,
                None if self.interrupt.seen() => {}
                None if self.input.has_ended() => return Ok(()),
                None => self.keep_alive(client)?,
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

    fn keep_alive(&self, client: &mut Client) -> Result<(), Error> {
        match client.ask(&Request::Confirm) {
            Err(error) if !client.is_closed() => Err(self.unanswered(&error)),
            // The next line waits for the node. Only a launched network ends for good.
            Err(_) if self.record.kind.is_some() => {
                StateDir::from_env()?.load(&self.record.name)?;
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Sends `batch` and those that are available after it.
    fn send(&mut self, client: &mut Client, Batch { lines, mut bad }: Batch) -> Result<(), Error> {
        let mut backlog = Backlog::default();
        let mut began = clock::monotonic();
        backlog.extend(lines);

        while !self.interrupt.seen() {
            while bad.is_none()
                && !backlog.is_full()
                && let Some(batch) = self.input.take()
            {
                backlog.extend(batch.lines);
                bad = batch.bad;
            }

            if backlog.first().is_some() && client.is_closed() {
                self.confirm_all(client)?;
                self.reconnect(client)?;
                began = clock::monotonic();
                continue;
            }
            if backlog.first().is_some() && self.room(&backlog, 1) == 0 {
                self.confirm_some(client, Duration::MAX)?;
                began = clock::monotonic();
                continue;
            }

            let Some((ids, refused)) = self.send_some(client, &mut backlog, began)? else { break };
            self.on_accepted(client, &ids)?;
            if refused.is_some() && !self.unconfirmed.ids().is_empty() {
                self.confirm_all(client)?;
                began = clock::monotonic();
            }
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
        texts.truncate(self.room(backlog, texts.len()));
        let offered = texts.len().max(1);

        let sent = if texts.is_empty() {
            let sent = client.send(first.as_bytes(), self.options.relays, &mut || {
                self.wait_note.keep_waiting(&self.record, self.node, self.options, began)
                    && !self.interrupt.seen()
            });
            sent.map(|id| (vec![id], None))
        } else {
            client.offer_texts(&texts, self.options.relays).map_err(SendError::from).and_then(
                |()| {
                    // The next request can then be longer than stdin's pipe, and share one sync.
                    self.input.read_ahead(client.as_fd(), READ_AHEAD_TIME_MAX);
                    client.accepted_texts()
                },
            )
        };

        let (ids, refused) = match sent {
            Ok(accepted) => accepted,
            Err(SendError::Refused(refused)) => (Vec::new(), Some(refused)),
            Err(SendError::Control(_)) if client.is_closed() => {
                self.on_unknown(client, backlog, offered)?;
                return Ok(Some((Vec::new(), None)));
            }
            Err(SendError::Control(error)) => {
                return Err(self.unanswered(&error).maybe_sent(&lines_text(*number, offered)));
            }
            Err(SendError::Storage(failure)) => {
                let what = match failure.ids.len() {
                    // The request for the ids has failed.
                    0 if failure.was_relayed => lines_text(*number, offered),
                    0 | 1 => format!("line {number}"),
                    relayed => format!("{relayed} lines from line {number} on"),
                };
                return Err(error::unsaved(self.node, &what, &failure));
            }
            Err(SendError::Retain(why)) => {
                return Err(error::not_retained(self.node, &format!("line {number}"), &why));
            }
        };

        self.accepted += ids.len() as u64;
        if self.options.replicas.is_some() {
            self.unconfirmed.extend(clock::monotonic(), &ids, backlog.lines());
        }
        self.last_line = backlog.on_accepted(ids.len(), offered).unwrap_or(self.last_line);
        Ok(Some((ids, refused)))
    }

    /// Skips the first `count` lines, and prints an empty line for each, to keep later ids in place.
    /// With `--replicas`, it fails instead.
    fn on_unknown(
        &mut self,
        client: &mut Client,
        backlog: &mut Backlog,
        count: usize,
    ) -> Result<(), Error> {
        let first = backlog.first().map_or(0, |(number, _)| *number);
        self.last_line = backlog.on_accepted(count, count).unwrap_or(first);
        let lines = [first, self.last_line];
        self.unknown_lines.push(lines);
        output::warn(&format!("{} may or may not have been sent", range_text(lines)));

        self.confirm_all(client)?;
        if self.options.replicas.is_some() {
            // Its output is a prefix of the input, so that a program can count the safe lines.
            return Err(Error::failed(
                format!("lost node {}", self.node),
                "it went away before it answered",
                format!("once it has restarted, resend from line {first}"),
            ));
        }

        self.unprinted.extend(vec![b'\n'; if self.global.json { 0 } else { count }]);
        self.print()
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
            // A node without a data directory does not know its earlier start yet. If this fails, so
            // will the next send.
            let _ = self.last.map(|id| client.continue_after(id));
            output::note(&format!("sending through node {} again", self.node));
        }
        Ok(())
    }

    /// Prints the ids that need no more waiting.
    fn on_accepted(&mut self, client: &mut Client, ids: &[MessageId]) -> Result<(), Error> {
        match self.options.replicas {
            Some(_) => self.confirm_some(client, Duration::ZERO),
            None => self.note(ids),
        }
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

        for id in ids {
            render::item::push_id(&mut self.unprinted, id);
            self.unprinted.push(b'\n');
        }
        self.print().map_err(|error| {
            let later = self.unconfirmed.abandon();
            error.after_sending(&[ids, &later].concat())
        })
    }

    /// Writes the ids to stdout. It waits for a slow reader only once all lines are confirmed, because
    /// other traffic could evict them meanwhile.
    fn print(&mut self) -> Result<(), Error> {
        let began = clock::monotonic();
        let mut printed = 0;
        while printed < self.unprinted.len() {
            let written = output::lines_in_part(&self.unprinted[printed..])?;
            printed += written;

            let is_slow = clock::monotonic().since(began) >= PRINT_TIME_MAX;
            if (is_slow && !self.unconfirmed.ids().is_empty())
                || (written == 0 && self.interrupt.seen())
            {
                break;
            }
        }
        self.unprinted.drain(..printed);
        Ok(())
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

/// The error for a line that the node rejected.
fn refused_line(node: NodeId, number: u64, refused: &Refused) -> Error {
    Error::failed(
        format!("node {node} did not accept line {number}"),
        refused.to_string(),
        FIX_AND_RESEND,
    )
}

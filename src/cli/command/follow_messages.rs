//! `gossip follow-messages`.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::builder::ArgPredicate::IsPresent;
use gossip_node::runtime::clock;
use gossip_node::{Backlog, FramedBatch, ItemView, SeenValues};
use gossip_protocol::{
    Batch, Connectivity, Cursor, EndAt, Item, MessageId, Origin, Position, StartAt, Topic,
};

use crate::cli::args::beginning::Beginning;
use crate::cli::args::node_choice::{self, NodeChoice};
use crate::cli::args::spool::SpoolChoice;
use crate::cli::args::topics::Topics;
use crate::cli::args::{self, ending, timeout};
use crate::cli::follow::{Handler, Stop, shell_command};
use crate::cli::render::count;
use crate::cli::render::group::{Group, Unwritten};
use crate::cli::render::item::Lines;
use crate::cli::render::time::{self, TimeZone};
use crate::cli::stopping::Text;
use crate::cli::values::Unknown;
use crate::cli::{Error, Global, output, stopping};
use crate::platform;

mod connection;
mod cursor_file;
mod discarded;
pub(crate) mod job;
mod pipe;
mod source;
mod until;

use cursor_file::CursorFile;
use pipe::Pipe;
use source::{Event, Source};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip follow-messages 4
  gossip follow-messages local --topic cache --from now --json
  gossip follow-messages local --topic orders --from 2h
  gossip follow-messages local --topic orders --from yesterday --until today --json
  gossip follow-messages local --topic config --from retained --exec ./apply.sh
  gossip follow-messages local --topic-prefix config/ --from retained --connectivity
  gossip follow-messages 4 --count 10 --timeout 5s

Prints one line per message, with its time, id, topic and text: first those that the node has in
memory, in the order of their stamps, then new ones. Each sender's messages come in order, and a
gap takes the place of any that can no longer be fetched. If your reader is slow, the messages
wait in a spool of up to --spool-bytes-max, and beyond that in the node's history. With --json, a
payload that is not UTF-8 is in `payload_base64`. Without it, a time from another day has its date.

--from TIME replays the history from then: 2h or -2h, '2027-01-08 14:30' (local), RFC 3339, or Unix
seconds with or without @. It begins with a gap if the history does not reach back that far. An
existing cursor file takes precedence over --from, so remove the file to rewind.

--from start, and a new cursor, begin with the oldest message in the history. With neither, one gap
stands for the part of the history that has left memory. --from now prints only messages that are
sent from now on, which suits a cache.

--from retained prints only retained values: the current ones and the cleared topics, then their
changes, and never an older value after a newer one. If the node lacks a value, the command warns.
If a restart of the whole cluster has lost a value, it is reported as cleared once the node has
caught up.

--until ends the command once it has read everything up to TIME, which may be in the future, such as
+10min. --until now ends it after the messages that the node knows of, and is the only end that a
cursor allows. Both wait until the node has caught up and fetched its history. The exit code is 0
only at that end and without a gap, so it is 1 after --timeout, a signal or a closed stdout.

--connectivity reports the current state, and then each change. `cut_off` means that the node has
lost its cluster, lacks a retained value or cannot be reached. `caught_up` follows the messages
that it has fetched since, whereas `cut_off` overtakes those that wait on disk.

The node must be up when the command starts. If it goes away later, the command waits for it and
continues where it was. With --cursor, the command also continues after its own restart. It then
repeats the messages that may not have been handled, so a message can come twice, with the same
id. The cursor never passes a line that the reader of stdout has not taken, so at --count or
--timeout the command waits for that reader, until it has read nothing for 5 s. Ctrl-C, SIGTERM
and a closed stdout end the command with exit code 0, unless a signal or --timeout discards spooled
messages that the node no longer has. Give each follower a pipe of its own, or their lines may mix.

--exec runs COMMAND with `sh -c` for each message and gap, one at a time, instead of printing it.
A run that fails or exceeds --exec-timeout is repeated until it succeeds, after a pause that grows
from 100 ms to 30 s. The payload is on stdin, and the rest is in the environment:

  GOSSIP_EVENT       delivered, gap, cleared, cut_off or caught_up
  GOSSIP_ATTEMPT     1 for the first run
  GOSSIP_MESSAGE_*   ID, TOPIC, STAMP, ORIGIN, SENT_AT, RECEIVED_AT, REPLAYED and BYTES
  GOSSIP_GAP_*       FIRST, LAST, COUNT and UNNAMED (true if the ids and count are unknown)

ORIGIN is the sending node's number, the times are RFC 3339, and BYTES is the payload's length.
REPLAYED is true for a message that the node had before the command connected, or fetched while
catching up after its start.

A stop, by a signal or --timeout, waits for the running handler until --exec-timeout. At that
timeout or a second signal, the handler's processes get SIGTERM, and SIGKILL a second later. If this
command is killed, so are they. They are the handler's session on Linux, and otherwise its process
group. With --json, the handler's stdout goes to stderr, and each document is printed once the
handler has succeeded.

GOSSIP_TOPIC, GOSSIP_TOPIC_PREFIX, GOSSIP_FROM, GOSSIP_CONNECTIVITY, GOSSIP_CURSOR, GOSSIP_EXEC,
GOSSIP_EXEC_TIMEOUT, GOSSIP_SPOOL_BYTES_MAX and GOSSIP_SPOOL_DIR set those options.";

#[derive(Clone, Debug, clap::Args)]
#[command(mut_args(with_variable))]
pub(crate) struct Args {
    /// Node to follow: its number, its name, or `local`
    #[arg(value_name = "NODE", value_parser = node_choice::one)]
    node: NodeChoice,
    #[command(flatten)]
    topics: Topics,
    /// Where to begin, unless the cursor file exists [default with --cursor: start]
    #[arg(long, value_name = "start|now|retained|TIME", value_parser = Beginning::parse)]
    #[arg(allow_hyphen_values = true)]
    #[arg(default_value_ifs = [("cursor", IsPresent, None), ("until", IsPresent, Some("start"))])]
    from: Option<Beginning>,
    /// Exit after the messages up to then; the exit code is 1 if any may be missing
    #[arg(long, value_name = "now|TIME", value_parser = ending::parse)]
    #[arg(allow_hyphen_values = true, conflicts_with = "count")]
    until: Option<EndAt>,
    /// Also report when the node is cut off, and when it has caught up
    #[arg(long, value_parser = clap::builder::BoolishValueParser::new())]
    connectivity: bool,
    /// Keep the position in this file, and continue from it
    #[arg(long, value_name = "FILE")]
    cursor: Option<PathBuf>,
    /// Run this shell command for each message and gap
    #[arg(long, value_name = "COMMAND", value_parser = shell_command)]
    exec: Option<String>,
    /// Kill and repeat a run of COMMAND that takes longer
    #[arg(long, value_name = "TIME", default_value = "1min", value_parser = timeout::parse)]
    exec_timeout: Duration,
    /// Exit after COUNT messages; gaps and other events do not count
    #[arg(short = 'n', long, value_name = "COUNT", value_parser = args::integer::<u64>(1..))]
    count: Option<u64>,
    /// Exit after this time; the exit code is 1 if --count or --until was not reached
    #[arg(long, value_name = "TIME", value_parser = timeout::parse)]
    timeout: Option<Duration>,
    #[command(flatten)]
    spool: SpoolChoice,
}

impl Args {
    fn beginning(&self) -> Beginning {
        self.from.unwrap_or_default()
    }
}

/// Only the options that a service would set have a variable.
fn with_variable(arg: clap::Arg) -> clap::Arg {
    match arg.get_id().as_str() {
        "topic" | "topic_prefix" | "from" | "connectivity" | "cursor" | "exec" | "exec_timeout"
        | "spool_bytes_max" | "spool_dir" => args::with_variable(arg),
        _ => arg,
    }
}

/// Delivers messages until a signal, a closed stdout, `--count`, `--until` or `--timeout`.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    if args.beginning() == Beginning::Retained && args.cursor.is_some() {
        return Err(Error::usage(
            "cannot use --cursor with --from retained",
            "it always begins with all current values, so there is no position to keep",
            "leave out --cursor",
        ));
    }

    until::check(args)?;

    let prints_with_cursor = args.cursor.is_some() && args.exec.is_none();
    let pipe = if prints_with_cursor { Pipe::of_stdout()? } else { None };
    let opened = args.cursor.as_deref().map(|path| CursorFile::open(path, &args.topics));
    let (mut file, saved) = opened.transpose()?.unzip();
    let saved = saved.flatten();
    if let Some(path) = &args.cursor
        && saved.is_some()
        && args.from.is_some()
    {
        output::note(&format!(
            "continuing from the cursor {} and ignoring --from; to begin there instead, stop this \
             command and remove that file",
            path.display()
        ));
    }

    let since = match &mut file {
        Some(file) if saved.is_some() => file.since(),
        _ if args.beginning() != Beginning::Now => None,
        Some(file) => Some(file.begin_at(clock::uptime())),
        None => Some(clock::uptime()),
    };

    let lock = file.as_ref().map(CursorFile::share_lock).transpose()?;
    let handler = args
        .exec
        .as_deref()
        .map(|command| Handler::new(command, args.exec_timeout, global.json).holding(lock));

    platform::keep_freed_memory();
    let stop = Stop::watch(args.timeout, handler.as_ref())?;
    let mut consumer = Consumer {
        global,
        args,
        stop: &stop,
        handler: handler.as_ref(),
        lines: Lines::new(global.json, TimeZone::system()),
        cursor: saved.or(args.beginning().cursor()),
        since,
        pipe,
        file,
        delivered: 0,
        backlog: Arc::default(),
        handled: 0,
        first_unhandled: None,
        seen: SeenValues::default(),
        unknown: BTreeSet::new(),
        connectivity: None,
        progress: until::Progress::default(),
    };

    let followed = consumer.follow();
    let is_planned = consumer.has_all_wanted() || stop.has_timed_out();
    if followed.is_ok() && is_planned {
        consumer.finish_pipe();
    }
    // Also after a failure, so that what was delivered is not repeated.
    consumer.save()?;
    followed?;

    if args.until.is_some() {
        return consumer.progress.verdict(args, &stop, consumer.delivered);
    }
    match args.count.zip(args.timeout) {
        Some((wanted, timeout)) if consumer.delivered < wanted && stop.has_timed_out() => {
            Err(Error::failed(
                format!("got {} of {}", consumer.delivered, count(wanted, "message")),
                format!("timed out after {}", time::exact(timeout)),
                "allow more time with --timeout; `gossip status` shows the network's health",
            ))
        }
        _ => Ok(()),
    }
}

struct Consumer<'a> {
    global: &'a Global,
    args: &'a Args,
    stop: &'a Stop,
    handler: Option<&'a Handler<'a>>,
    lines: Lines,
    /// What has been handled; `None` until the node has said where "now" is.
    cursor: Option<Cursor>,
    /// For `--from now`, the uptime of the host when it first began.
    since: Option<Duration>,
    file: Option<CursorFile>,
    /// Present if printed lines do not count as handled at once.
    pipe: Option<Pipe>,
    /// The number of messages delivered.
    delivered: u64,
    /// The items that have been read from the node, how many of them are handled, and the first message of
    /// the last batch that is not.
    backlog: Arc<Backlog>,
    handled: u64,
    first_unhandled: Option<MessageId>,
    /// For `--from retained`, the values delivered. They replace the cursor.
    seen: SeenValues,
    /// The topics whose value the node lacks, and which have had their warning.
    unknown: BTreeSet<Topic>,
    /// The state that was reported last.
    connectivity: Option<Connectivity>,
    progress: until::Progress,
}

impl Consumer<'_> {
    fn follow(&mut self) -> Result<(), Error> {
        let mut source =
            Source::connect(self.global, self.args, self.start(), self.since, &self.backlog)?;
        // A file that cannot be written fails before anything is delivered.
        self.save()?;

        let mut is_announced = false;
        while !self.is_done() {
            let framed = match source.next(self.stop)? {
                Some(Event::Batch(framed)) => framed,
                Some(Event::Disconnected) => {
                    self.seen.on_disconnect();
                    self.report(Connectivity::CutOff)?;
                    continue;
                }
                None => continue,
            };

            let batch = framed.without_payloads();

            // A cut-off may overtake the batch that says where "now" is.
            let awaits_start = self.cursor.is_none() && self.args.beginning() == Beginning::Now;
            if awaits_start
                && batch.items.is_empty()
                && batch.skipped.is_empty()
                && batch.connectivity == Some(Connectivity::CutOff)
            {
                self.report(Connectivity::CutOff)?;
                continue;
            }

            // Once this is announced, nothing is missed even if the process is killed.
            if !std::mem::replace(&mut is_announced, true) {
                if self.cursor.is_none() {
                    let before = if batch.items.is_empty() { &batch.skipped[..] } else { &[] };
                    self.cursor = Some(before.to_vec().into());
                    self.save()?;
                }
                output::note(&format!("following node {}; press Ctrl-C to stop", source.node()));
            }

            self.on_batch(framed)?;
        }

        // With --count, --until or a closed stdout, the user wants no more.
        let is_satisfied = self.has_all_wanted() || self.stop.has_reader_left();
        if is_satisfied {
            return Ok(());
        }
        let Some(first) = self.first_unhandled.or_else(|| source.first_spooled()) else {
            return Ok(());
        };
        let count = self.backlog.unhandled().items;
        discarded::check(self.global, self.args, &source, first, count)
    }

    /// Leaves only the retained values that change something, and warns of those that the node lacks.
    fn filter_values(&mut self, batch: &mut Batch) {
        self.seen.filter(&mut batch.items);
        if let Some(unknown) = batch.unknown.take() {
            for topic in unknown.topics.difference(&self.unknown) {
                let Unknown { what, why, next } = Unknown::explain(&unknown, topic);
                output::warn(&format!("the node lacks {what}: {why}; {next}"));
            }
            if unknown.has_all_others {
                self.seen.clear_vanished(&unknown.topics, &mut batch.items);
            }
            self.unknown = unknown.topics;
        }
    }

    fn on_batch(&mut self, mut framed: FramedBatch) -> Result<(), Error> {
        if self.args.beginning() == Beginning::Retained {
            self.filter_values(framed.unframe());
        }
        let batch = framed.without_payloads();

        // A gap needs the read time, even if the command stops before the end of its batch.
        if let Some(cursor) = &mut self.cursor {
            cursor.extend(batch.skipped.iter().copied().filter(Position::is_read_time));
        }

        let items = Vec::from_iter(framed.items());
        let items = self.wanted(&items);
        let handled_before = self.handled;
        let is_delivered = match self.handler {
            Some(handler) => self.execute(handler, items)?,
            None => self.print(items)?,
        };
        if !is_delivered || items.len() < batch.items.len() {
            let handled = (self.handled - handled_before) as usize;
            self.first_unhandled = first_message(&batch.items[handled..items.len()]);
            return Ok(());
        }

        let must_save = !batch.items.is_empty() || batch.skipped.iter().any(Position::is_read_time);
        let cursor = self.cursor.get_or_insert_default();
        match &mut self.pipe {
            Some(pipe) => pipe.on_skipped(batch.skipped.clone(), cursor),
            None => cursor.extend(batch.skipped.iter().copied()),
        }
        // Traffic on other topics must not cost a sync per message.
        if must_save || self.file.as_ref().is_some_and(CursorFile::is_due) {
            self.save()?;
        }
        batch.connectivity.map_or(Ok(()), |state| self.report(state))?;

        self.progress.on_batch(batch);
        Ok(())
    }

    /// Delivers a change of connectivity, if that was asked for.
    fn report(&mut self, state: Connectivity) -> Result<(), Error> {
        let is_new = self.connectivity.replace(state) != Some(state);
        if !self.args.connectivity || !is_new || self.is_done() {
            return Ok(());
        }

        if let Some(handler) = self.handler {
            let event = if state == Connectivity::CaughtUp { "caught_up" } else { "cut_off" };
            let has_succeeded = handler.run_until_success(&job::bare(event), self.stop);
            if !has_succeeded || !self.global.json {
                return Ok(());
            }
        }

        let mut line = Group::default();
        self.lines.push_connectivity(&mut line, state);
        self.write_text(&mut line.all())
    }

    /// Returns the items up to the last message that `--count` allows.
    fn wanted<'b>(&self, items: &'b [ItemView<'b>]) -> &'b [ItemView<'b>] {
        let left = self.args.count.and_then(|count| usize::try_from(count - self.delivered).ok());
        let Some(left) = left.filter(|left| *left <= items.len()) else { return items };
        let ends = (1..).zip(items).filter(|(_, item)| is_message(item)).map(|(end, _)| end);
        &items[..std::iter::once(0).chain(ends).nth(left).unwrap_or(items.len())]
    }

    /// Runs the handler for each item. Returns `false` if the command was stopped first.
    fn execute(&mut self, handler: &Handler<'_>, items: &[ItemView<'_>]) -> Result<bool, Error> {
        let json = self.global.json;
        for item in items {
            if self.stop.is_requested() || !handler.run_until_success(&job::of(*item), self.stop) {
                return Ok(false);
            }

            let mut line = Group::default();
            if json {
                self.lines.push(&mut line, *item);
            }
            if !self.write(line.all(), std::slice::from_ref(item))? {
                return Ok(false);
            }
            self.save()?;
        }
        Ok(true)
    }

    /// Prints groups of whole lines. A stop leaves no short line half written.
    /// Returns `false` if the command was stopped first.
    fn print(&mut self, items: &[ItemView<'_>]) -> Result<bool, Error> {
        let chunk_bytes = stopping::stdout_chunk_bytes();
        let mut group = Group::with_capacity(2 * chunk_bytes);
        let mut group_bytes = None;
        let mut first = 0;
        for (at, item) in items.iter().enumerate() {
            self.lines.push(&mut group, *item);

            // Asking for the size of a group takes system calls, which a short batch does without.
            if group.bytes() > chunk_bytes
                && group.bytes() > *group_bytes.get_or_insert_with(stopping::stdout_group_bytes)
            {
                if self.stop.is_requested()
                    || !self.write(group.all_but_last(), &items[first..at])?
                {
                    return Ok(false);
                }
                group.keep_last();
                first = at;
            }
        }

        Ok(!self.stop.is_requested() && self.write(group.all(), &items[first..])?)
    }

    /// Writes the lines of `items`, and then moves the cursor past them or leaves that to the pipe.
    /// Returns `false` if the command was stopped before the last line was written.
    fn write(&mut self, lines: Unwritten<'_>, items: &[ItemView<'_>]) -> Result<bool, Error> {
        let mut unwritten = lines.clone();
        self.write_text(&mut unwritten)?;
        let items = &items[..items.len() - unwritten.lines()];

        if let Some(pipe) = &mut self.pipe {
            let positions = items.iter().map(|view| Position::after(view.item));
            pipe.on_lines(&lines, lines.bytes() - unwritten.bytes(), positions);
        } else if self.args.beginning() != Beginning::Retained {
            advance(self.cursor.get_or_insert_default(), items.iter().map(|view| view.item));
        }
        self.handled += items.len() as u64;
        self.backlog.set_handled(self.handled);
        self.delivered += items.iter().filter(|item| is_message(item)).count() as u64;
        Ok(unwritten.bytes() == 0)
    }

    /// Writes all of `text`, unless the command is stopped while stdout is blocked.
    fn write_text(&mut self, text: &mut Unwritten<'_>) -> Result<(), Error> {
        while text.bytes() > 0 {
            self.look_at_pipe();
            let written = output::result_in_part(text)?;
            if written == 0 && self.stop.is_requested() {
                break;
            }

            if let Some(pipe) = &mut self.pipe {
                pipe.on_written(written);
            }
            text.advance(written);
        }
        Ok(())
    }

    fn look_at_pipe(&mut self) {
        if let Some((pipe, cursor)) = self.pipe.as_mut().zip(self.cursor.as_mut()) {
            pipe.look(cursor);
        }
    }

    fn finish_pipe(&mut self) {
        if let Some((pipe, cursor)) = self.pipe.take().zip(self.cursor.as_mut()) {
            pipe.finish(cursor, self.stop);
        }
    }

    fn save(&mut self) -> Result<(), Error> {
        self.look_at_pipe();
        self.file.as_mut().zip(self.cursor.as_ref()).map_or(Ok(()), |(file, at)| file.save(at))
    }

    fn start(&self) -> StartAt {
        match self.args.beginning() {
            Beginning::Retained => StartAt::Retained,
            _ if self.args.from.is_none() && self.args.cursor.is_none() => StartAt::Memory,
            _ => self.cursor.clone().map_or(StartAt::Now, StartAt::Cursor),
        }
    }

    fn is_done(&self) -> bool {
        self.has_all_wanted() || self.stop.is_requested()
    }

    fn has_all_wanted(&self) -> bool {
        self.args.count == Some(self.delivered) || self.progress.has_ended
    }
}

/// Moves `cursor` past `items`.
fn advance<'a>(cursor: &mut Cursor, items: impl IntoIterator<Item = &'a Item>) {
    let mut items = items.into_iter().peekable();
    while let Some(item) = items.next() {
        // Only the last of a sender's consecutive items sets its position.
        if items.peek().is_none_or(|next| sender(next) != sender(item)) {
            cursor.advance(item);
        }
    }
}

fn first_message(items: &[Item]) -> Option<MessageId> {
    items.iter().find_map(|item| if let Item::Message(it) = item { Some(it.id) } else { None })
}

fn sender(item: &Item) -> Origin {
    Position::after(item).id.origin
}

/// Whether `--count` counts an item. A topic that was cleared earlier does not end a wait for its value.
fn is_message(view: &ItemView<'_>) -> bool {
    matches!(view.item, Item::Message(message) if !(message.replayed && view.payload.is_empty()))
}

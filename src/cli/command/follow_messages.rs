//! `gossip follow-messages`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_node::{Backlog, FramedBatch, ItemView, SeenValues};
use gossip_protocol::{
    Batch, Connectivity, Cursor, Item, MessageId, Origin, Position, StartAt, Topic,
};

use crate::cli::args::beginning::Beginning;
use crate::cli::follow::{Handler, Stop};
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
mod lease;
mod options;
mod pipe;
mod source;
mod synced_output;
mod until;

use cursor_file::CursorFile;
use lease::Lease;
pub(crate) use options::{Args, EXAMPLES};
use pipe::Pipe;
use source::{Event, Source};

/// Delivers messages until a signal, a closed stdout, `--count`, `--until` or `--timeout`.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    check(args)?;

    let pipe = open_pipe(args)?;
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
        _ if args.beginning() != Beginning::Now || args.consumer.is_some() => None,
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
    if args.consumer.is_some() && pipe.is_some() {
        output::note(
            "the last lines in a pipe count as waiting until its reader comes back for more, so a \
             quiet consumer shows a lag; --exec has none",
        );
    }
    let lease = args.consumer.as_deref().map(|name| Lease::new(global, args, name)).transpose()?;
    let mut follower = Follower {
        global,
        args,
        stop: &stop,
        handler: handler.as_ref(),
        lines: Lines::new(global.json, TimeZone::system()),
        cursor: saved.or(args.beginning().cursor()),
        since,
        pipe,
        file,
        lease: lease.as_ref(),
        has_subscribed: false,
        has_warned: false,
        delivered: 0,
        backlog: Arc::default(),
        handled: 0,
        first_unhandled: None,
        seen: SeenValues::default(),
        unknown: BTreeSet::new(),
        connectivity: None,
        progress: until::Progress::default(),
    };

    match &lease {
        Some(lease) => follower.work(lease)?,
        None => follower.follow_and_save()?,
    }

    if args.until.is_some() {
        return follower.progress.verdict(args, &stop, follower.delivered);
    }
    match args.count.zip(args.timeout) {
        Some((wanted, timeout)) if follower.delivered < wanted && stop.has_timed_out() => {
            Err(Error::failed(
                format!("got {} of {}", follower.delivered, count(wanted, "message")),
                format!("timed out after {}", time::exact(timeout)),
                "allow more time with --timeout; `gossip status` shows the network's health",
            ))
        }
        _ => Ok(()),
    }
}

/// Refuses options that do not fit together.
fn check(args: &Args) -> Result<(), Error> {
    if args.beginning() == Beginning::Retained && args.keeps_position() {
        let option = if args.cursor.is_some() { "--cursor" } else { "--consumer" };
        return Err(Error::usage(
            format!("cannot use {option} with --from retained"),
            "it always begins with all current values, so there is no position to keep",
            format!("leave out {option}"),
        ));
    }
    if args.ignore_partitions && args.consumer.is_none() {
        return Err(Error::usage(
            "cannot use --ignore-partitions without --consumer",
            "only the workers of a named consumer wait during a partition",
            "leave it out",
        ));
    }
    until::check(args)
}

fn open_pipe(args: &Args) -> Result<Option<Pipe>, Error> {
    if args.prints_with_position() { Pipe::of_stdout() } else { Ok(None) }
}

struct Follower<'a> {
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
    lease: Option<&'a Lease<'a>>,
    /// Present if printed lines do not count as handled at once.
    pipe: Option<Pipe>,
    has_subscribed: bool,
    /// Whether a worker has said that its node keeps no history.
    has_warned: bool,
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

impl Follower<'_> {
    /// Follows whenever this worker is the active one of its consumer.
    fn work(&mut self, lease: &Lease<'_>) -> Result<(), Error> {
        while !self.has_all_wanted()
            && let Some(cursor) = lease.await_shift(self.stop)?
        {
            self.cursor = Some(cursor);
            self.pipe = open_pipe(self.args)?;
            self.backlog = Arc::default();
            self.handled = 0;
            self.first_unhandled = None;

            match self.follow_and_save() {
                // The node has gone before the subscription could begin.
                Err(error) if !self.has_subscribed && !lease.confirm() => {
                    output::detail(|| error.on_one_line());
                }
                followed => followed?,
            }
        }
        Ok(())
    }

    fn follow_and_save(&mut self) -> Result<(), Error> {
        let followed = self.follow();
        let is_planned = self.has_all_wanted() || self.stop.has_timed_out();
        if followed.is_ok() && is_planned {
            self.finish_pipe();
        }
        // Also after a failure, so that what was delivered is not repeated.
        self.save()?;
        followed
    }

    fn follow(&mut self) -> Result<(), Error> {
        let source =
            Source::connect(self.global, self.args, self.start(), self.since, &self.backlog);
        self.has_subscribed = source.is_ok();
        let mut source = source?;
        if self.lease.is_some()
            && !source.has_history()
            && !std::mem::replace(&mut self.has_warned, true)
        {
            output::warn(&format!(
                "node {} keeps no history, so the consumer gets a gap for what has left its memory, \
                 even if another node has that on disk; give it a --data-dir",
                source.node()
            ));
        }
        // A file that cannot be written fails before anything is delivered.
        self.save()?;

        let mut is_announced = false;
        while !self.is_done() && self.is_active() {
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
        if is_satisfied || self.lease.is_some_and(Lease::has_ended) {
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
        let handled_before = self.handled;
        self.deliver(&items)?;
        let handled = (self.handled - handled_before) as usize;
        if handled < items.len() {
            self.first_unhandled = first_message(&batch.items[handled..]);
            return Ok(());
        }

        let must_save = !batch.items.is_empty() || batch.skipped.iter().any(Position::is_read_time);
        self.pass(batch.skipped.clone());
        // Traffic on other topics must not cost a sync per message.
        if must_save || self.file.as_ref().is_none_or(CursorFile::is_due) {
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

    /// Handles `items`, until the command has enough, is stopped or is no longer active.
    fn deliver(&mut self, mut items: &[ItemView<'_>]) -> Result<(), Error> {
        while let Some(first) = items.first()
            && !self.stop.is_requested()
            && !self.has_all_wanted()
            && self.is_active()
        {
            let handled_before = self.handled;
            let skipped =
                self.lease.and_then(|it| it.first_skipped(items.iter().map(|view| view.item)));
            match (skipped, self.handler) {
                (Some(0), _) => self.skip(*first)?,
                (_, Some(handler)) => self.execute(handler, *first)?,
                (_, None) => self.print(self.wanted(&items[..skipped.unwrap_or(items.len())]))?,
            }
            items = &items[(self.handled - handled_before) as usize..];
        }
        Ok(())
    }

    /// Passes an item that an operator has told the consumer to skip.
    fn skip(&mut self, item: ItemView<'_>) -> Result<(), Error> {
        output::note(&format!("skipping {}, as skip-message has asked", job::of(item).subject));
        self.pass(vec![Position::after(item.item)]);
        self.handled += 1;
        self.backlog.set_handled(self.handled);
        self.save()
    }

    /// Moves the cursor past messages that are not delivered.
    fn pass(&mut self, positions: Vec<Position>) {
        let cursor = self.cursor.get_or_insert_default();
        match &mut self.pipe {
            Some(pipe) => pipe.on_skipped(positions, cursor),
            None => cursor.extend(positions),
        }
    }

    /// Returns the items up to the last message that `--count` allows.
    fn wanted<'b>(&self, items: &'b [ItemView<'b>]) -> &'b [ItemView<'b>] {
        let left = self.args.count.and_then(|count| usize::try_from(count - self.delivered).ok());
        let Some(left) = left.filter(|left| *left <= items.len()) else { return items };
        let ends = (1..).zip(items).filter(|(_, item)| is_message(item)).map(|(end, _)| end);
        &items[..std::iter::once(0).chain(ends).nth(left).unwrap_or(items.len())]
    }

    /// Runs the handler until it succeeds, the command is stopped, or the item is no longer this worker's to handle.
    fn execute(&mut self, handler: &Handler<'_>, item: ItemView<'_>) -> Result<(), Error> {
        let is_skipped = |lease: &Lease<'_>| lease.first_skipped([item.item].into_iter()).is_some();
        let is_wanted = || self.is_active() && !self.lease.is_some_and(is_skipped);
        if !handler.run_while(&job::of(item), self.stop, &is_wanted) {
            return Ok(());
        }

        let mut line = Group::default();
        if self.global.json {
            self.lines.push(&mut line, item);
        }
        self.write(line.all(), &[item])?;
        self.save()
    }

    /// Prints groups of whole lines, until the command is stopped or no longer active. A stop leaves no short line
    /// half written.
    fn print(&mut self, items: &[ItemView<'_>]) -> Result<(), Error> {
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
                    || !self.is_active()
                {
                    return Ok(());
                }
                group.keep_last();
                first = at;
            }
        }

        if !self.stop.is_requested() {
            self.write(group.all(), &items[first..])?;
        }
        Ok(())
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
        match (&self.cursor, &mut self.file, self.lease) {
            (Some(cursor), Some(file), _) => file.save(cursor),
            (Some(cursor), _, Some(lease)) => {
                lease.save(cursor, self.handled - self.pipe.as_ref().map_or(0, Pipe::pending_lines))
            }
            _ => Ok(()),
        }
    }

    /// Whether it may deliver items, which a worker may not while it stands by.
    fn is_active(&self) -> bool {
        self.lease.is_none_or(Lease::holds)
    }

    fn start(&self) -> StartAt {
        match self.args.beginning() {
            Beginning::Retained => StartAt::Retained,
            _ if self.args.from.is_none() && !self.args.keeps_position() => StartAt::Memory,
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

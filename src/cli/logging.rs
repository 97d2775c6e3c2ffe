//! Writes the `tracing` events of a running node to stderr, one line each.
//!
//! A line has the time in UTC, the level, the message and `name=value` fields. A thread of its own
//! writes the lines, so the node never blocks on stderr: excess lines are dropped and counted.

use std::fmt::{self, Write as _};
use std::io::{self, Write as _};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, bounded};
use gossip_node::runtime::clock;
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

use super::render::{escape, time};

/// The most lines that wait for stderr.
const LINES_MAX: usize = 1_024;
/// How long a stopping node waits for stderr.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(500);

/// The lines dropped since the last one was written.
static DROPPED: AtomicU64 = AtomicU64::new(0);

/// The least severe events to log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, clap::ValueEnum)]
pub(crate) enum LogLevel {
    Off,
    Error,
    #[value(alias = "warning")]
    Warn,
    Info,
    #[value(alias = "trace")]
    Debug,
}

/// The log of this process. Dropping it waits briefly for the remaining lines to be written.
#[derive(Debug)]
pub(crate) struct Log {
    entries: Sender<Entry>,
    level: LogLevel,
}

#[derive(Debug)]
enum Entry {
    Line(String),
    /// Dropped once all earlier lines are written.
    Flush(Sender<()>),
}

impl Log {
    /// Starts logging. Call it at most once per process.
    pub(crate) fn start(level: LogLevel) -> io::Result<Self> {
        let (entries, queue) = bounded(LINES_MAX);
        thread::Builder::new().name("log".into()).spawn(move || write(&queue))?;
        let filter = match level {
            LogLevel::Off => LevelFilter::OFF,
            LogLevel::Error => LevelFilter::ERROR,
            LogLevel::Warn => LevelFilter::WARN,
            LogLevel::Info => LevelFilter::INFO,
            LogLevel::Debug => LevelFilter::DEBUG,
        };
        // A program that embeds the command line may have its own subscriber.
        let _ = tracing::subscriber::set_global_default(Lines { entries: entries.clone(), filter });
        Ok(Self { entries, level })
    }

    /// Writes a line for the person who started the node, without time and level.
    pub(crate) fn note(&self, text: &str) {
        if self.level >= LogLevel::Info {
            enqueue(&self.entries, escape::text(text) + "\n");
        }
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        let (flush, flushed) = bounded(0);
        if self.entries.send_timeout(Entry::Flush(flush), FLUSH_TIMEOUT).is_ok() {
            let _ = flushed.recv_timeout(FLUSH_TIMEOUT);
        }
    }
}

fn enqueue(entries: &Sender<Entry>, line: String) {
    if entries.try_send(Entry::Line(line)).is_err() {
        DROPPED.fetch_add(1, Ordering::Relaxed);
    }
}

fn write(queue: &Receiver<Entry>) {
    let write = |line: &str| io::stderr().write_all(line.as_bytes()).is_ok();
    for entry in queue {
        let dropped = DROPPED.swap(0, Ordering::Relaxed);
        let report = || format!("dropped log lines because stderr was blocked count={dropped}");
        if dropped > 0 && !write(&line(Level::WARN, &report())) {
            DROPPED.fetch_add(dropped, Ordering::Relaxed);
        }
        match entry {
            Entry::Line(line) => drop(DROPPED.fetch_add((!write(&line)).into(), Ordering::Relaxed)),
            Entry::Flush(flush) => drop(flush),
        }
    }
}

fn line(level: Level, text: &str) -> String {
    format!("{} {level:<5} {}\n", time::rfc3339(clock::now().wall), escape::text(text))
}

/// The subscriber. Nodes have no spans, so it ignores them.
struct Lines {
    entries: Sender<Entry>,
    filter: LevelFilter,
}

impl Subscriber for Lines {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        !metadata.is_span() && *metadata.level() <= self.filter
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(self.filter)
    }

    fn event(&self, event: &Event<'_>) {
        let mut text = Text::default();
        event.record(&mut text);
        enqueue(&self.entries, line(*event.metadata().level(), &(text.message + &text.fields)));
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

#[derive(Default)]
struct Text {
    message: String,
    fields: String,
}

impl Visit for Text {
    fn record_str(&mut self, field: &Field, value: &str) {
        // Writing to a string cannot fail.
        let _ = match field.name() {
            "message" => self.message.write_str(value),
            name if value.contains(' ') => write!(self.fields, " {name}=\"{value}\""),
            name => write!(self.fields, " {name}={value}"),
        };
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.record_str(field, &format!("{value:?}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_filtered_escaped_and_never_wait_for_the_writer() {
        let (entries, queue) = bounded(1);
        tracing::subscriber::with_default(Lines { entries, filter: LevelFilter::WARN }, || {
            tracing::info!("too detailed");
            tracing::warn!(peer = 7, name = "two\nlines here", "something happened");
            tracing::error!("the queue is full");
        });
        let Ok(Entry::Line(line)) = queue.try_recv() else { panic!("no line") };
        let (_, rest) = line.split_once(' ').unwrap();
        assert_eq!(rest, "WARN  something happened peer=7 name=\"two\\nlines here\"\n");
        assert_eq!(DROPPED.load(Ordering::Relaxed), 1);
    }
}

//! Reads a subscription at the node's pace, however slow the consumer is.
//!
//! A consumer that keeps up reads the connection itself, so a lone message passes no other thread. It
//! leaves the connection in a *slot* while it handles a batch. If that takes long, or the node has more,
//! a thread takes it from there and *reads ahead* into the spool, until the consumer has caught up.
//! That thread also replaces a lost connection.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, Thread};
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvError, Sender, bounded};
use gossip_node::runtime::clock;
use gossip_node::spool::{self, Closed, Log, Spool, Writer};
use gossip_node::{Backlog, FramedBatch};
use gossip_protocol::{Batch, Connectivity, MessageId, NodeId, StartAt};

use super::connection::Connection;
use super::{Args, first_message};
use crate::cli::follow::{RECONNECT_MAX, Stop};
use crate::cli::{Error, Global, output};

/// The longest that the connection stays in the slot.
const TAKE_OVER_DELAY: Duration = Duration::from_millis(10);
/// How long the consumer waits for an answer that is late, before it leaves that to the thread.
const LATE_ANSWER_WAIT: Duration = Duration::from_millis(500);
/// The node ends a batch at this many items, or before a message that would exceed twice these bytes.
const FULL_ITEMS: usize = 512;
const FULL_BYTES: usize = 512 << 10;

pub(super) enum Event {
    /// It may be empty.
    Batch(FramedBatch),
    /// The next retained values come from a new subscription.
    Disconnected,
}

pub(super) struct Source {
    /// The node that was followed first.
    node: NodeId,
    has_history: bool,
    inbox: Inbox,
}

/// Retained values are not spooled, because a slow consumer should get only the latest.
enum Inbox {
    Messages(Messages),
    Values(Receiver<Event>),
}

/// The consumer's side of a subscription that spools.
struct Messages {
    spool: Spool,
    slot: Slot,
    /// Makes the thread look at the slot after [`TAKE_OVER_DELAY`], or once it is unparked.
    alarm: Sender<()>,
    thread: Thread,
}

/// Empty while the thread reads ahead, and locked while the consumer reads.
#[derive(Clone)]
struct Slot(Arc<Mutex<Option<Connection>>>);

impl Source {
    /// See [`Connection::open`].
    pub(super) fn connect(
        global: &Global,
        args: &Args,
        start: StartAt,
        since: Option<Duration>,
        backlog: &Arc<Backlog>,
    ) -> Result<Self, Error> {
        let is_retained = start == StartAt::Retained;
        let connection = Connection::open(global, args, start, since, Arc::clone(backlog))?;
        let (node, has_history) = (connection.node(), connection.has_history());

        let inbox = if is_retained {
            let (sender, events) = bounded(0);
            spawn(node, move || forward_values(connection, &sender))?;
            Inbox::Values(events)
        } else {
            Inbox::Messages(Messages::new(connection, args.spool.options())?)
        };
        Ok(Self { node, has_history, inbox })
    }

    /// Whether the node kept a history when it was first followed.
    pub(super) fn has_history(&self) -> bool {
        self.has_history
    }

    /// Takes batches from the spool, up to the first message, and returns its id.
    pub(super) fn first_spooled(&self) -> Option<MessageId> {
        let Inbox::Messages(messages) = &self.inbox else { return None };
        std::iter::from_fn(|| messages.spool.take()).find_map(|batch| first_message(&batch.items))
    }

    pub(super) fn node(&self) -> NodeId {
        self.node
    }

    /// Returns the next event, or `None` after a short wait or if the command should stop.
    pub(super) fn next(&mut self, stop: &Stop) -> Result<Option<Event>, Error> {
        let received = match &self.inbox {
            Inbox::Values(events) => stop.receive_or_end(events, RECONNECT_MAX),
            Inbox::Messages(messages) => messages.next(stop).map(|batch| batch.map(Event::Batch)),
        };
        received.map_err(|RecvError| {
            Error::failed(cannot_follow(self.node), "its thread panicked", "run the command again")
        })
    }
}

impl Messages {
    fn new(connection: Connection, options: spool::Options) -> Result<Self, Error> {
        let node = connection.node();
        let (writer, spool) =
            spool::sole(options, Log { now: clock::monotonic, warn: output::warn });
        let slot = Slot(Arc::new(Mutex::new(Some(connection))));
        let (alarm, alarms) = bounded(1);

        let watched = slot.clone();
        let thread = spawn(node, move || drop(watched.watch(&alarms, writer)))?;
        let messages = Self { spool, slot, alarm, thread };
        messages.take_over_soon();
        Ok(messages)
    }

    fn next(&self, stop: &Stop) -> Result<Option<FramedBatch>, RecvError> {
        // The lock comes first, so that the thread cannot spool a batch and return unnoticed.
        let mut slot = self.slot.lock();
        let spooled = self.spool.take_framed();
        let connection = slot.as_mut().filter(|connection| !connection.is_lost());

        let batch = match (spooled, connection) {
            (Some(batch), _) => Some(batch),
            (None, Some(connection)) => {
                self.spool.stop_waiting();
                read_directly(connection, stop)
            }
            (None, None) => None,
        };
        let is_in_slot = slot.is_some();
        drop(slot);

        match &batch {
            Some(batch) if !is_in_slot || !may_be_full(batch) => self.take_over_soon(),
            Some(_) => self.take_over_now(),
            None => return self.await_thread(stop),
        }
        Ok(batch)
    }

    /// Leaves the connection to the thread, and waits until that has spooled something.
    fn await_thread(&self, stop: &Stop) -> Result<Option<FramedBatch>, RecvError> {
        if self.slot.lock().is_some() {
            self.take_over_now();
        }
        if let Some(batch) = self.spool.take_framed() {
            self.take_over_soon();
            return Ok(Some(batch));
        }
        stop.receive_or_end(self.spool.ready(), RECONNECT_MAX).map(|_| None)
    }

    /// In a steady stream the thread is rarely waiting for this, so it costs no system call.
    fn take_over_soon(&self) {
        // One pending alarm is enough.
        let _ = self.alarm.try_send(());
    }

    fn take_over_now(&self) {
        self.take_over_soon();
        self.thread.unpark();
    }
}

/// Returns `None` if the connection is lost, the node is slow or the command should stop.
fn read_directly(connection: &mut Connection, stop: &Stop) -> Option<FramedBatch> {
    let wait = connection.read_wait() + LATE_ANSWER_WAIT;
    let has_answer = connection.ask_ahead().is_none_or(|socket| stop.await_readable(socket, wait));
    has_answer.then(|| connection.read()).flatten()
}

/// Whether the node may have had more to read.
fn may_be_full(framed: &FramedBatch) -> bool {
    let batch = framed.without_payloads();
    // The node skips in no time, so other topics keep it ahead only of a consumer that has items to handle.
    (!batch.skipped.is_empty() && !batch.items.is_empty())
        || batch.items.len() >= FULL_ITEMS
        || framed.items().map(|item| item.payload.len()).sum::<usize>() >= FULL_BYTES
}

impl Slot {
    fn lock(&self) -> MutexGuard<'_, Option<Connection>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads ahead whenever an alarm finds the connection here, until the consumer has gone.
    fn watch(&self, alarms: &Receiver<()>, mut writer: Writer) -> Result<(), Closed> {
        for () in alarms {
            thread::park_timeout(TAKE_OVER_DELAY);
            // A consumer that holds the lock sets another alarm when it has let go.
            let Some(mut connection) = self.0.try_lock().ok().and_then(|mut slot| slot.take())
            else {
                continue;
            };

            read_ahead(&mut connection, &mut writer)?;
            *self.lock() = Some(connection);
            writer.bell().ring();
        }
        Ok(())
    }
}

/// Spools until the consumer has caught up.
fn read_ahead(connection: &mut Connection, writer: &mut Writer) -> Result<(), Closed> {
    loop {
        if let Some(batch) = connection.read() {
            let is_last = writer.is_idle() && !may_be_full(&batch);
            writer.push(batch)?;
            if is_last {
                return Ok(());
            }
        } else {
            connection.report_loss();
            let mut batch = Batch::default();
            batch.connectivity = Some(Connectivity::CutOff);
            writer.push(batch)?;
            connection.reconnect();
        }
    }
}

/// Passes on each batch when the consumer asks for it, until that has gone.
fn forward_values(mut connection: Connection, events: &Sender<Event>) {
    loop {
        let event = connection.read().map_or(Event::Disconnected, Event::Batch);
        connection.report_loss();
        if events.send(event).is_err() {
            return;
        }
        if connection.is_lost() {
            connection.reconnect();
        }
    }
}

fn spawn(node: NodeId, run: impl FnOnce() + Send + 'static) -> Result<Thread, Error> {
    let spawned = thread::Builder::new().name("follow".into()).spawn(run);
    let handle = spawned.map_err(|error| Error::no_thread(&cannot_follow(node), &error))?;
    Ok(handle.thread().clone())
}

fn cannot_follow(node: NodeId) -> String {
    format!("cannot follow node {node}")
}

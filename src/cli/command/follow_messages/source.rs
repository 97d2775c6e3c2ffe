//! A subscription that outlives its node's restarts.
//!
//! A thread reads it at the node's pace, however slow the consumer is. After a lost connection, that
//! thread continues after what it has read, which may be far ahead of the cursor file.

use std::thread::{self, JoinHandle};
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvError, Sender, bounded};
use gossip_node::control::FollowOptions;
use gossip_node::control::client::Follower;
use gossip_node::runtime::clock;
use gossip_node::spool::{self, Closed, Log, Spool, Writer};
use gossip_protocol::{Batch, Connectivity, NodeId, StartAt};

use super::{Args, advance};
use crate::cli::follow::{self, RECONNECT_MAX, RECONNECT_MIN, Stop};
use crate::cli::{Error, Global, output};
use crate::network::{Record, StateDir};

pub(super) enum Event {
    /// It may be empty.
    Batch(Batch),
    /// The next retained values come from a new subscription.
    Disconnected,
}

pub(super) struct Source {
    /// The node that was followed first.
    node: NodeId,
    inbox: Inbox,
    /// It ends only with an error.
    thread: Option<JoinHandle<Result<(), Error>>>,
}

/// Retained values are not spooled, because a slow consumer should get only the latest.
enum Inbox {
    Messages(Spool),
    Values(Receiver<Event>),
}

enum Outbox {
    Messages(Writer),
    Values(Sender<Event>),
}

/// The state of the thread.
struct Connection {
    global: Global,
    args: Args,
    /// Messages sent before the host had this uptime are skipped.
    since: Option<Duration>,
    node: NodeId,
    /// Where a new subscription would begin.
    start: StartAt,
}

impl Source {
    /// Fails at once if the node is not there, because its name may be mistyped.
    pub(super) fn connect(
        global: &Global,
        args: &Args,
        start: StartAt,
        since: Option<Duration>,
    ) -> Result<Self, Error> {
        let node = args.node.local(global)?;
        let record = StateDir::from_env()?.load(&global.network)?;
        let (outbox, inbox) = if start == StartAt::Retained {
            let (sender, receiver) = bounded(0);
            (Outbox::Values(sender), Inbox::Values(receiver))
        } else {
            let log = Log { now: clock::monotonic, warn: output::warn };
            let (writer, spool) = spool::sole(args.spool.options(), log);
            (Outbox::Messages(writer), Inbox::Messages(spool))
        };

        let connection =
            Connection { global: global.clone(), args: args.clone(), since, node, start };
        let follower = connection.subscribe(&record, node)?;
        let run = move || connection.run(follower, outbox);
        let thread = thread::Builder::new().name("follow".into()).spawn(run);
        let thread = thread.map_err(|error| Error::no_thread(&cannot_follow(node), &error))?;
        Ok(Self { node, inbox, thread: Some(thread) })
    }

    pub(super) fn node(&self) -> NodeId {
        self.node
    }

    /// Returns the next event, or `None` after a short wait or if the command should stop.
    pub(super) fn next(&mut self, stop: &Stop) -> Result<Option<Event>, Error> {
        let received = match &self.inbox {
            Inbox::Values(events) => stop.receive_or_end(events, RECONNECT_MAX),
            Inbox::Messages(spool) => match spool.take() {
                Some(batch) => Ok(Some(Event::Batch(batch))),
                None => stop.receive_or_end(spool.ready(), RECONNECT_MAX).map(|_| None),
            },
        };
        received.map_err(|RecvError| self.failure())
    }

    fn failure(&mut self) -> Error {
        let error = self.thread.take().and_then(|thread| thread.join().ok()?.err());
        error.unwrap_or_else(|| {
            Error::failed(cannot_follow(self.node), "its thread panicked", "run the command again")
        })
    }
}

impl Outbox {
    fn send(&mut self, event: Event) -> Result<(), Closed> {
        match (self, event) {
            (Self::Values(events), event) => events.send(event).map_err(|_| Closed),
            (Self::Messages(spool), Event::Batch(batch)) => spool.push(batch),
            (Self::Messages(spool), Event::Disconnected) => {
                let mut batch = Batch::default();
                batch.connectivity = Some(Connectivity::CutOff);
                spool.push(batch)
            }
        }
    }
}

impl Connection {
    fn run(mut self, mut follower: Follower, mut outbox: Outbox) -> Result<(), Error> {
        while self.forward(follower, &mut outbox).is_ok() {
            follower = self.reconnect()?;
        }
        Ok(())
    }

    /// Passes on batches until the connection is lost.
    fn forward(&mut self, mut follower: Follower, outbox: &mut Outbox) -> Result<(), Closed> {
        let error = loop {
            match follower.read() {
                Ok(batch) => {
                    self.move_past(&batch);
                    outbox.send(Event::Batch(batch))?;
                }
                Err(error) => break error,
            }
        };

        output::note(&format!("lost node {}: {error}; waiting for it to return", self.node));
        outbox.send(Event::Disconnected)
    }

    fn move_past(&mut self, batch: &Batch) {
        if self.start == StartAt::Now {
            self.start = StartAt::Cursor(Default::default());
        }
        if let StartAt::Cursor(cursor) = &mut self.start {
            advance(cursor, &batch.items);
            cursor.extend(batch.skipped.iter().copied());
        }
    }

    /// Waits for as long as the process runs.
    fn reconnect(&mut self) -> Result<Follower, Error> {
        let mut delay = RECONNECT_MIN;
        loop {
            thread::park_timeout(delay);
            match self.find_again() {
                Ok(Some((node, follower))) => {
                    self.node = node;
                    output::note(&format!("following node {node} again"));
                    return Ok(follower);
                }
                Ok(None) => {}
                Err(error) => output::detail(|| error.on_one_line()),
            }
            delay = (delay * 2).min(RECONNECT_MAX);
        }
    }

    fn find_again(&self) -> Result<Option<(NodeId, Follower)>, Error> {
        let Some((record, node)) = follow::find_again(&self.global, &self.args.node)? else {
            return Ok(None);
        };
        Ok(Some((node, self.subscribe(&record, node)?)))
    }

    fn subscribe(&self, record: &Record, node: NodeId) -> Result<Follower, Error> {
        let client = record.client(node)?;
        let mut options = FollowOptions::default();
        options.since = self.since;
        options.reports_connectivity = self.args.connectivity;
        options.reports_unknown = self.start == StartAt::Retained;
        options.is_prefix = self.args.topics.topic_prefix.is_some();
        client
            .follow(self.args.topics.start().cloned(), &self.start, options)
            .map_err(|error| Error::no_answer(node, &error))
    }
}

fn cannot_follow(node: NodeId) -> String {
    format!("cannot follow node {node}")
}

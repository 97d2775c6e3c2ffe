//! A subscription that outlives its node's restarts.
//!
//! After a lost connection, it continues after what it has read, which may be far ahead of the cursor
//! file.

use std::os::fd::BorrowedFd;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use gossip_node::control::FollowOptions;
use gossip_node::control::client::{self, Follower};
use gossip_node::{Backlog, FramedBatch};
use gossip_protocol::{Batch, NodeId, StartAt};

use super::{Args, advance};
use crate::cli::follow::{self, RECONNECT_MAX, RECONNECT_MIN};
use crate::cli::{Error, Global, output};
use crate::network::{Record, StateDir};

pub(super) struct Connection {
    target: Target,
    node: NodeId,
    /// The error is kept until the connection is replaced.
    follower: Result<Follower, client::Error>,
    backlog: Arc<Backlog>,
}

/// What a new subscription would ask for.
struct Target {
    global: Global,
    args: Args,
    /// Messages sent before the host had this uptime are skipped.
    since: Option<Duration>,
    start: StartAt,
}

impl Connection {
    /// Fails at once if the node is not there, because its name may be mistyped.
    pub(super) fn open(
        global: &Global,
        args: &Args,
        start: StartAt,
        since: Option<Duration>,
        backlog: Arc<Backlog>,
    ) -> Result<Self, Error> {
        let node = args.node.local(global)?;
        let record = StateDir::from_env()?.load(&global.network)?;
        let target = Target { global: global.clone(), args: args.clone(), since, start };
        let follower = Ok(target.subscribe(&record, node)?);
        Ok(Self { target, node, follower, backlog })
    }

    pub(super) fn node(&self) -> NodeId {
        self.node
    }

    pub(super) fn has_history(&self) -> bool {
        self.follower.as_ref().is_ok_and(|follower| follower.support().has_history)
    }

    /// Returns how long a healthy node may take to answer.
    pub(super) fn read_wait(&self) -> Duration {
        self.target.options().read_wait()
    }

    pub(super) fn is_lost(&self) -> bool {
        self.follower.is_err()
    }

    /// See [`Follower::ask_ahead`].
    pub(super) fn ask_ahead(&mut self) -> Option<BorrowedFd<'_>> {
        self.follower.as_mut().ok()?.ask_ahead()
    }

    /// Waits for the next batch. Returns `None` if the connection is lost.
    pub(super) fn read(&mut self) -> Option<FramedBatch> {
        let follower = self.follower.as_mut().ok()?;
        follower.report(self.backlog.unhandled());
        let framed = follower.read_framed().map_err(|error| self.follower = Err(error)).ok()?;

        let batch = framed.without_payloads();
        if self.target.start != StartAt::Retained {
            self.backlog.on_read(&batch.items);
        }
        self.target.move_past(batch);
        Some(framed)
    }

    pub(super) fn report_loss(&self) {
        if let Err(error) = &self.follower {
            output::note(&format!("lost node {}: {error}; waiting for it to return", self.node));
        }
    }

    /// Waits for as long as the process runs.
    pub(super) fn reconnect(&mut self) {
        let mut delay = RECONNECT_MIN;
        loop {
            thread::park_timeout(delay);
            match self.target.find_again() {
                Ok(Some((node, follower))) => {
                    self.node = node;
                    self.follower = Ok(follower);
                    return output::note(&format!("following node {node} again"));
                }
                Ok(None) => {}
                Err(error) => output::detail(|| error.on_one_line()),
            }
            delay = (delay * 2).min(RECONNECT_MAX);
        }
    }
}

impl Target {
    fn move_past(&mut self, batch: &Batch) {
        if matches!(self.start, StartAt::Now | StartAt::Memory) {
            self.start = StartAt::Cursor(Default::default());
        }
        if let StartAt::Cursor(cursor) = &mut self.start {
            advance(cursor, &batch.items);
            cursor.extend(batch.skipped.iter().copied());
        }
    }

    fn find_again(&self) -> Result<Option<(NodeId, Follower)>, Error> {
        let Some((record, node)) = follow::find_again(&self.global, &self.args.node)? else {
            return Ok(None);
        };
        Ok(Some((node, self.subscribe(&record, node)?)))
    }

    fn subscribe(&self, record: &Record, node: NodeId) -> Result<Follower, Error> {
        let follower = record.client(node)?.follow(
            self.args.topics.start().cloned(),
            &self.start,
            self.options(),
        );
        follower.map_err(|error| Error::no_answer(node, &error))
    }

    fn options(&self) -> FollowOptions {
        let mut options = FollowOptions::default();
        options.since = self.since;
        options.end = self.args.until;
        options.reports_connectivity = self.args.connectivity;
        options.reports_unknown = self.start == StartAt::Retained;
        options.is_prefix = self.args.topics.topic_prefix.is_some();
        options.is_worker = self.args.consumer.is_some();
        // Without a file to save, a pipe to look at or a lost node to report, an idle command need not wake.
        options.is_patient = self.args.cursor.is_none()
            && !self.args.prints_with_position()
            && !self.args.connectivity;
        options
    }
}

//! A subscription that outlives its node's restarts.

use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, bounded};
use gossip_node::control::client;
use gossip_node::control::payloads::{FollowOptions, Follower};
use gossip_protocol::{Batch, NodeId, StartAt};

use super::Args;
use crate::cli::follow::{self, RECONNECT_MAX, RECONNECT_MIN, Stop};
use crate::cli::{Error, Global, output};
use crate::network::{Record, StateDir};

type Batches = Receiver<Result<Batch, client::Error>>;

pub(super) struct Source<'a> {
    global: &'a Global,
    args: &'a Args,
    /// Messages sent before the host had this uptime are skipped.
    since: Option<Duration>,
    node: NodeId,
    batches: Batches,
    is_lost: bool,
}

impl<'a> Source<'a> {
    /// Fails at once if the node is not there, because its name may be mistyped.
    pub(super) fn connect(
        global: &'a Global,
        args: &'a Args,
        start: &StartAt,
        since: Option<Duration>,
    ) -> Result<Self, Error> {
        let node = args.node.local(global)?;
        let record = StateDir::from_env()?.load(&global.network)?;
        let batches = read_ahead(node, subscribe(&record, node, args, start, since)?)?;
        Ok(Self { global, args, since, node, batches, is_lost: false })
    }

    pub(super) fn node(&self) -> NodeId {
        self.node
    }

    /// Returns the next batch, which may be empty, or `None` if the connection is lost or the
    /// command should stop. The call after a lost connection continues at `start`.
    pub(super) fn next(
        &mut self,
        stop: &Stop,
        start: &dyn Fn() -> StartAt,
    ) -> Result<Option<Batch>, Error> {
        if std::mem::take(&mut self.is_lost) {
            self.reconnect(stop, &start())?;
        }

        while !stop.is_requested() && !self.is_lost {
            match stop.receive(&self.batches, RECONNECT_MAX) {
                Some(Ok(batch)) => return Ok(Some(batch)),
                Some(Err(error)) => {
                    let node = self.node;
                    output::note(&format!("lost node {node}: {error}; waiting for it to return"));
                    self.is_lost = true;
                }
                None => {}
            }
        }
        Ok(None)
    }

    fn reconnect(&mut self, stop: &Stop, start: &StartAt) -> Result<(), Error> {
        let mut delay = RECONNECT_MIN;
        while stop.sleep(delay) {
            match self.find_again(start) {
                Ok(Some((node, follower))) => {
                    self.batches = read_ahead(node, follower)?;
                    self.node = node;
                    output::note(&format!("following node {node} again"));
                    break;
                }
                Ok(None) => {}
                Err(error) => output::detail(|| error.on_one_line()),
            }
            delay = (delay * 2).min(RECONNECT_MAX);
        }
        Ok(())
    }

    fn find_again(&self, start: &StartAt) -> Result<Option<(NodeId, Option<Follower>)>, Error> {
        let Some((record, node)) = follow::find_again(self.global, &self.args.node)? else {
            return Ok(None);
        };
        Ok(Some((node, subscribe(&record, node, self.args, start, self.since)?)))
    }
}

/// Returns `None` if the node's release has no subscriptions, or lacks one of the options.
fn subscribe(
    record: &Record,
    node: NodeId,
    args: &Args,
    start: &StartAt,
    since: Option<Duration>,
) -> Result<Option<Follower>, Error> {
    let client = record.client(node)?;
    let mut options = FollowOptions::default();
    options.since = since;
    options.reports_connectivity = args.connectivity;
    options.reports_unknown = *start == StartAt::Retained;
    options.is_prefix = args.topics.topic_prefix.is_some();
    client
        .follow_with(args.topics.start().cloned(), start, options)
        .map_err(|error| Error::no_answer(node, &error))
}

/// Reads one batch ahead on a separate thread, so that signals are handled while the node is silent.
fn read_ahead(node: NodeId, follower: Option<Follower>) -> Result<Batches, Error> {
    let what = format!("cannot follow node {node}");
    let Some(mut follower) = follower else {
        let next = "restart it with this release; until then, `gossip get-messages N` lists them";
        return Err(Error::failed(
            what,
            "its older release cannot deliver messages in order, or not with these options",
            next,
        ));
    };

    let (sender, batches) = bounded(0);
    let read = move || {
        loop {
            let batch = follower.read();
            let is_last = batch.is_err();
            if sender.send(batch).is_err() || is_last {
                return;
            }
        }
    };

    let thread = thread::Builder::new().name("follow".into()).spawn(read);
    thread.map(|_| batches).map_err(|error| Error::no_thread(&what, &error))
}

//! Runs a node as part of a cluster: seeds, surveys and drawn numbers.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, bounded};
use gossip_protocol::{
    ClusterOptions, Config, Event, Faults, MessageInfo, MessageQuery, Node, NodeId, Now, Query,
    Start, Survey, Which, incarnation_at,
};
use serde::{Deserialize, Serialize};
use tracing::{error, warn};

use super::command_queue::Command;
use super::{Error, Options, Runtime, State, clock};
use crate::discovery::resolver::{Resolved, Resolver};
use crate::discovery::{SEEDS_MAX, Seed};

/// The numbers that [`draw_number`] returns. Smaller ones are left for people to assign.
pub const DRAWN_NUMBERS: Range<u32> = 1_000_000..1 << 31;

/// How often a node draws another number. So many collisions are no coincidence.
const REDRAWS_MAX: usize = 8;

/// What [`Runtime::bind_in_cluster`] adds to [`Options`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClusterConfig {
    /// The node's name, links and advertised address.
    pub options: ClusterOptions,
    /// Where to find the cluster: at most [`SEEDS_MAX`] seeds, which may include this node. Names
    /// are resolved every three seconds, or every second while that fails.
    pub seeds: Vec<Seed>,
    /// Whether to continue with a drawn number if an older node has this node's number, instead of
    /// failing with [`Error::NumberTaken`].
    ///
    /// This is like a restart, so subscribers may get retained messages again. Accepted messages
    /// that never left the node are sent again with new ids, and a warning names any that may be
    /// lost. See [`Runtime::redrawn_numbers`].
    pub redraw_number: bool,
}

/// Derives a node number in [`DRAWN_NUMBERS`] from a random seed.
#[must_use]
pub fn draw_number(seed: u64) -> NodeId {
    let hash = blake3::derive_key("gossip-network 2026 node number v1", &seed.to_le_bytes());
    let random = u64::from_le_bytes(*hash.first_chunk().expect("a hash has 32 bytes"));
    let offset = random % u64::from(DRAWN_NUMBERS.end - DRAWN_NUMBERS.start);
    NodeId(DRAWN_NUMBERS.start + offset as u32)
}

/// The state of a runtime that was bound in a cluster.
#[derive(Debug)]
pub(super) struct Cluster {
    settings: ClusterConfig,
    /// For the node that replaces this one after a collision.
    pub(super) config: Config,
    /// Present while a node with seeds runs.
    resolver: Option<Resolver>,
    /// Whether any message may have left the node under its current number.
    was_linked: bool,
    redraws: usize,
    watchers: Vec<Sender<NodeId>>,
}

impl Runtime {
    /// Like [`Runtime::bind`], for a node in a cluster. Seed names are resolved once it runs.
    ///
    /// # Errors
    ///
    /// The same as [`Runtime::bind`]. Invalid options and too many seeds are an [`Error::Io`] of
    /// the kind `InvalidInput`.
    pub fn bind_in_cluster(options: Options, cluster: ClusterConfig) -> Result<Self, Error> {
        let invalid =
            |why: String| Error::Io("join a cluster", io::Error::new(ErrorKind::InvalidInput, why));
        cluster.options.validate().map_err(|error| invalid(error.to_string()))?;
        if cluster.seeds.len() > SEEDS_MAX {
            return Err(invalid(format!("a node can have at most {SEEDS_MAX} seeds")));
        }
        let mut runtime = Self::bind_with(&options, |now| {
            Node::with_cluster(&options.config, &cluster.options, now)
        })?;
        runtime.cluster = Some(Box::new(Cluster {
            settings: cluster,
            config: options.config,
            resolver: None,
            was_linked: false,
            redraws: 0,
            watchers: Vec::new(),
        }));
        Ok(runtime)
    }

    /// Returns a channel that gets each new number of the node, before subscribers get the
    /// [`Event::NumberTaken`] that caused it. It disconnects when the node stops.
    pub fn redrawn_numbers(&mut self) -> Receiver<NodeId> {
        let (watcher, numbers) = bounded(REDRAWS_MAX);
        if let Some(cluster) = &mut self.cluster {
            cluster.watchers.push(watcher);
        }
        numbers
    }

    /// Starts resolving the seeds, if there are any.
    pub(super) fn start_discovery(&mut self) -> Result<(), Error> {
        let local = self.local_addr();
        if let Some(cluster) = self.cluster.as_mut().filter(|it| !it.settings.seeds.is_empty()) {
            // Weak, so that a lookup that hangs does not keep the socket open.
            let queue = Arc::downgrade(&self.queue);
            let report = move |resolved| {
                queue.upgrade().is_some_and(|queue| queue.submit(Command::Resolved(resolved)))
            };
            let resolver = Resolver::start(&cluster.settings.seeds, local, report);
            cluster.resolver =
                Some(resolver.map_err(|error| Error::Io("start a resolver thread", error))?);
        }
        self.update_seeds();
        Ok(())
    }

    pub(super) fn on_resolved(&mut self, resolved: Resolved) {
        if let Some(resolver) = self.cluster.as_mut().and_then(|it| it.resolver.as_mut()) {
            resolver.on_resolved(resolved);
        }
        self.update_seeds();
    }

    fn update_seeds(&mut self) {
        if let Some(resolver) = self.cluster.as_ref().and_then(|it| it.resolver.as_ref()) {
            self.node.set_seeds(clock::now(), &resolver.addrs(), resolver.has_unresolved());
        }
        self.log.check_readiness(&self.node);
    }

    /// Starts a survey, or replies `None` if the node is busy.
    pub(super) fn on_survey(
        &mut self,
        query: Query,
        timeout: Duration,
        reply: Sender<Option<Survey>>,
    ) {
        match self.node.survey(clock::now(), query, timeout) {
            Ok(id) => self.surveys.push((id, reply)),
            // The client may have hung up.
            Err(_) => drop(reply.try_send(None)),
        }
    }

    /// Passes finished surveys to their clients.
    pub(super) fn finish_surveys(&mut self) {
        while !self.surveys.is_empty()
            && let Some((id, survey)) = self.node.next_survey()
        {
            if let Some(at) = self.surveys.iter().position(|(waiting, _)| *waiting == id) {
                // The client may have hung up.
                let _ = self.surveys.swap_remove(at).1.try_send(Some(survey));
            }
        }
    }

    /// Notes whether the events show a neighbour.
    pub(super) fn note_links(&mut self, events: &[Event]) {
        if let Some(cluster) = self.cluster.as_mut().filter(|cluster| !cluster.was_linked) {
            let is_link =
                |event: &Event| matches!(event, Event::PeerAlive { .. } | Event::LinkMade { .. });
            cluster.was_linked = events.iter().any(is_link);
        }
    }

    /// Replaces the node with one that has a new number. Returns false if that is not allowed.
    pub(super) fn redraw_number(&mut self, now: Now) -> bool {
        let may_redraw = |it: &&mut Box<Cluster>| {
            it.settings.redraw_number && it.redraws < REDRAWS_MAX && self.state == State::Running
        };
        let Some(cluster) = self.cluster.as_mut().filter(may_redraw) else { return false };
        cluster.redraws += 1;
        let config = &mut cluster.config;
        // From the nonce, because the other node may have been given the same seed.
        let random = blake3::derive_key("gossip-network 2026 redraw v1", &config.start.nonce);
        let (nonce, rest) = random.split_first_chunk().expect("a hash has 32 bytes");
        config.seed = u64::from_le_bytes(*rest.first_chunk().expect("a hash has 32 bytes"));
        config.start = Start { incarnation: incarnation_at(now.wall), nonce: *nonce };
        config.node = draw_number(config.seed);
        config.launch = None;
        warn!(before = self.number.0, node = config.node.0, "continuing with a new node number");

        let node = Node::with_cluster(config, &cluster.settings.options, now);
        let old = std::mem::replace(&mut self.node, node);
        self.node.tell_messages(!self.subscribers.is_empty());
        take_over(now, &old, &mut self.node, std::mem::take(&mut cluster.was_linked));
        let rules = self.faults.rules().to_vec();
        self.faults = Faults::new(config);
        self.faults.set(&rules);
        self.number = config.node;
        for watcher in &cluster.watchers {
            // It has room for every redraw, but may have been dropped.
            let _ = watcher.try_send(self.number);
        }
        for (_, reply) in self.surveys.drain(..) {
            // The client tries again.
            let _ = reply.try_send(None);
        }
        self.update_seeds();
        true
    }
}

/// Sends again the messages that `old` accepted and never passed on. Any other may have been
/// delivered under its id, so sending it again could deliver it twice.
fn take_over(now: Now, old: &Node, new: &mut Node, was_linked: bool) {
    let status = old.status();
    new.set_value(status.value);
    let own = own_messages(old, status.node);
    let evicted = status.counters.accepted.saturating_sub(own.len() as u64);
    let (unsent, sent): (Vec<_>, Vec<_>) =
        own.into_iter().partition(|it| !was_linked || it.copies_sent + it.repairs_sent == 0);
    for message in unsent {
        match new.send_anyway(now, &message.payload, message.relays) {
            Ok(id) => warn!(before = %message.id, %id, "sent a message again with a new id"),
            Err(why) => error!(id = %message.id, %why, "lost a message with the old number"),
        }
    }
    let is_settled = was_linked && old.is_ready() && old.in_flight() == 0 && !old.owes_copies();
    if !is_settled && (evicted > 0 || !sent.is_empty()) {
        let last = sent.last().map(|message| tracing::field::display(message.id));
        let count = sent.len() as u64 + evicted;
        warn!(count, last, "messages sent under the old number may not reach every node");
    }
}

/// The retained messages that `node` itself accepted, in order.
fn own_messages(node: &Node, number: NodeId) -> Vec<MessageInfo> {
    let (mut own, mut after) = (Vec::new(), None);
    loop {
        let page = node.messages(&MessageQuery { which: Which::All, last: None, after });
        own.extend(
            page.messages.into_iter().filter(|it| it.hops == 0 && it.id.origin.node == number),
        );
        after = page.next;
        if after.is_none() {
            return own;
        }
    }
}

//! Runs a node as part of a cluster: seeds, surveys and randomly drawn node numbers.
//!
//! A *seed* is an address that the node polls to find the cluster. A *survey* is a query that every
//! member answers. A node without a configured number *draws* one at random. If an older node turns
//! out to have the same number, the runtime *redraws*: it replaces its [`Node`] with a new one that
//! has another number.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, bounded};
use gossip_protocol::{
    ClusterOptions, Config, Faults, Item, MessageInfo, MessageQuery, Monotonic, Node, NodeId, Now,
    Origin, Query, Start, StartAt, Survey, Which, fresh_incarnation,
};
use tracing::{error, warn};

use super::clock::Clock;
use super::readers::END_OF_TIME;
use super::{Error, Options, Runtime, State};
use crate::discovery::fresh_port::FreshPort;
use crate::discovery::resolver::{Resolved, Resolver};
use crate::discovery::{SEEDS_MAX, Seed};

/// The numbers that [`draw_number`] returns. Smaller ones are left for people to assign.
pub const DRAWN_NUMBERS: Range<u32> = 1_000_000..1 << 31;

/// The most times that a node draws another number. More collisions than this cannot be a
/// coincidence.
const REDRAWS_MAX: usize = 8;

/// What [`Runtime::in_cluster`] adds to [`Options`].
#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterConfig {
    /// The node's name, links and advertised address.
    pub(crate) options: ClusterOptions,
    /// Where to find the cluster: at most [`SEEDS_MAX`] seeds, which may include this node. Names
    /// are resolved every three seconds, or every second while that fails.
    pub(crate) seeds: Vec<Seed>,
    /// Whether to continue with a drawn number if an older node has this node's number, instead of
    /// failing with [`Error::NumberTaken`].
    ///
    /// This is like a restart, so subscribers may get stored messages again. Accepted messages
    /// that never left the node are sent again with new ids, and a warning names any that may be
    /// lost. See [`Runtime::redrawn_numbers`].
    pub(crate) redraw_number: bool,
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
    /// The configuration from which a replacement node is built after a number collision.
    pub(super) config: Config,
    /// Present while a node with seeds runs.
    resolver: Option<Resolver>,
    /// The addresses of the neighbours from before a restart, and the time until which they are
    /// polled like seeds.
    former_peers: Option<(Vec<SocketAddr>, Monotonic)>,
    fresh_port: FreshPort,
    /// How many times the node has drawn a new number.
    redraws: usize,
    /// The channels of [`Runtime::redrawn_numbers`].
    watchers: Vec<Sender<NodeId>>,
}

impl Runtime {
    /// Binds the UDP socket of a node in a cluster. Seed names are resolved once it runs.
    pub(crate) fn in_cluster(
        options: &Options,
        cluster: ClusterConfig,
        clock: Clock,
    ) -> Result<Self, Error> {
        let invalid =
            |why: String| Error::Io("join a cluster", io::Error::new(ErrorKind::InvalidInput, why));
        cluster.options.validate().map_err(|error| invalid(error.to_string()))?;
        if cluster.seeds.len() > SEEDS_MAX {
            return Err(invalid(format!("a node can have at most {SEEDS_MAX} seeds")));
        }

        let mut runtime = Self::bind_with(options, clock, |now| {
            Node::with_cluster(&options.config, &cluster.options, now)
        })?;
        runtime.node.keep_member_table(true);
        runtime.node.set_listen_addr(runtime.local_addr());
        runtime.cluster = Some(Box::new(Cluster {
            settings: cluster,
            config: options.config.clone(),
            resolver: None,
            former_peers: None,
            fresh_port: FreshPort::default(),
            redraws: 0,
            watchers: Vec::new(),
        }));
        Ok(runtime)
    }

    /// Returns a channel that gets each new number of the node, before subscribers get the
    /// [`Event::NumberTaken`](gossip_protocol::Event::NumberTaken) that caused it. It disconnects
    /// when the node stops.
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
                let command = |runtime: &mut Self| runtime.on_resolved(resolved);
                queue
                    .upgrade()
                    .is_some_and(|queue| queue.submit(command).is_ok() && !queue.is_stopped())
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

    /// Polls the neighbours from before the restart as if they were seeds, so that the node rejoins
    /// at once even without a live seed. Polling has a time limit, because a node is not ready
    /// while its seeds are silent, and its former peers may be gone for good.
    #[cfg(feature = "storage")]
    pub(crate) fn poll_former_peers(&mut self) {
        if let Some(cluster) = self.cluster.as_mut().filter(|it| !it.config.sample.is_empty()) {
            let addrs = cluster.config.sample.iter().map(|peer| peer.addr).collect();
            let until = self.clock.now().monotonic + cluster.config.timing.first_contact_timeout;
            cluster.former_peers = Some((addrs, until));
        }
    }

    /// Stops polling the former peers after the time limit. This needs no deadline of its own,
    /// because the polls wake the loop.
    pub(super) fn expire_former_peers(&mut self, now: Now) {
        if let Some(cluster) = &mut self.cluster
            && cluster.former_peers.take_if(|(_, until)| *until <= now.monotonic).is_some()
        {
            if cluster.resolver.is_none() {
                // Clear the seeds here, because `update_seeds` sets none if there is neither a
                // resolver nor a former peer.
                let has_unresolved = false;
                self.node.set_seeds(now, &[], has_unresolved);
            }
            self.update_seeds();
        }
    }

    /// Gives the node the current addresses of its seeds and former peers.
    fn update_seeds(&mut self) {
        if let Some(Cluster { resolver, former_peers, .. }) = self.cluster.as_deref()
            && (resolver.is_some() || former_peers.is_some())
        {
            let mut addrs = resolver.as_ref().map(Resolver::addrs).unwrap_or_default();
            addrs.extend(former_peers.iter().flat_map(|(addrs, _)| addrs));
            let has_unresolved = resolver.as_ref().is_some_and(Resolver::has_unresolved);
            self.node.set_seeds(self.clock.now(), &addrs, has_unresolved);
        }
        self.log.check_readiness(&self.node);
    }

    /// Passes on the answer to the last poll from a new port. Call it before the node's timers run,
    /// because the next poll replaces that one.
    pub(super) fn receive_fresh_answer(&mut self, now: Now) {
        let answer = self.cluster.as_mut().and_then(|it| it.fresh_port.receive(now.monotonic));
        if let Some((from, bytes)) = answer {
            self.node.receive(now, from, &bytes);
        }
    }

    /// Polls a seed from a new port, if the node asks for that.
    pub(super) fn send_fresh_poll(&mut self, now: Now) {
        if let Some(cluster) = &mut self.cluster
            && let Some((seed, poll)) = self.node.take_fresh_poll()
            && cluster
                .fresh_port
                .send(now.monotonic, self.socket.local_addr(), seed, &poll)
                .is_err()
        {
            self.node.count_socket_errors(/* sending */ 1, /* receiving */ 0);
        }
    }

    /// Starts a survey, or replies `None` if the node is busy.
    pub(crate) fn on_survey(
        &mut self,
        query: Query,
        timeout: Duration,
        reply: Sender<Option<Survey>>,
    ) {
        match self.node.survey(self.clock.now(), query, timeout) {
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
            if let Some(index) = self.surveys.iter().position(|(waiting, _)| *waiting == id) {
                // The client may have hung up.
                let _ = self.surveys.swap_remove(index).1.try_send(Some(survey));
            }
        }
    }

    /// Replaces the node with one that has a new number. Returns false if that is not allowed or
    /// fails, in which case the caller stops the node.
    pub(super) fn redraw_number(&mut self, now: Now) -> bool {
        let may_redraw = |it: &&mut Box<Cluster>| {
            it.settings.redraw_number && it.redraws < REDRAWS_MAX && self.state == State::Running
        };
        let Some(cluster) = self.cluster.as_mut().filter(may_redraw) else { return false };
        cluster.redraws += 1;

        let config = &mut cluster.config;
        // Derive the number from the nonce, because the other node may have the same RNG seed.
        let random = blake3::derive_key("gossip-network 2026 redraw v1", &config.start.nonce);
        let (nonce, rest) = random.split_first_chunk().expect("a hash has 32 bytes");
        config.seed = u64::from_le_bytes(*rest.first_chunk().expect("a hash has 32 bytes"));
        // The new number has no earlier incarnation to exceed, hence 0.
        config.start = Start { incarnation: fresh_incarnation(now.wall, 0, nonce), nonce: *nonce };
        config.node = draw_number(config.seed);
        // Any sessions that the launching process set up in advance belong to the old number.
        config.launch = None;
        warn!(before = self.number.0, node = config.node.0, "continuing with a new node number");

        // Build the new node with the settings of the old one.
        let mut node = Node::with_cluster(config, &cluster.settings.options, now);
        if self.security_state.apply(now, &mut node).is_err() {
            return false;
        }
        if let Some(error) = self.node.security_status().key_error {
            node.report_key_error(error);
        }

        // Start the new store at the old store's next index, because subscriptions and the data
        // directory expect indexes to keep rising.
        if self.node.has_history() {
            node.keep_history();
        }
        let no_messages = std::iter::empty::<(&[u8], bool)>();
        node.restore(now, None, self.node.stored().end, no_messages).expect("a new node is empty");
        node.restore_clock(now, &self.node.save_clock());
        node.set_value(self.node.status().value);
        node.keep_member_table(true);
        node.set_options(self.node.options().clone());
        node.set_listen_addr(self.socket.local_addr());
        // This fails only if the member table is off.
        let _ = node.replace_tags(self.node.tags());

        #[cfg(feature = "storage")]
        if let Some(journal) = &mut self.journal {
            journal.on_node_replaced(&mut node);
            journal.update_identity(&node);
        }

        // Switch over, and update everything that depends on the number.
        let old = std::mem::replace(&mut self.node, node);
        self.node.tell_messages(!self.subscribers.is_empty());
        resend_untransmitted(now, &old, &mut self.node);
        let rules = self.faults.rules().to_vec();
        self.faults = Faults::new(config);
        self.faults.set(&rules);
        self.number = config.node;

        for watcher in &cluster.watchers {
            // The channel has room for every redraw, but its receiver may have been dropped.
            let _ = watcher.try_send(self.number);
        }
        for (_, reply) in self.surveys.drain(..) {
            // The old node's surveys cannot finish. `None` means "busy", so the client can retry.
            let _ = reply.try_send(None);
        }
        self.update_seeds();
        true
    }
}

/// Resends the messages that `old` accepted and never transmitted. Any other message may have been
/// delivered under its old id, so resending it could deliver it twice.
fn resend_untransmitted(now: Now, old: &Node, new: &mut Node) {
    let status = old.status();
    // The node counts a copy as sent even while the copy still waits for a session with its peer.
    // If the node has never had a session, nothing was transmitted, whatever the counts say.
    let had_session = status.counters.sessions_made > 0;
    let own = own_messages(old, status.node);
    let evicted = status.counters.accepted.saturating_sub(own.len() as u64);
    // A payload that a peer has fetched need not belong to a copy that was sent.
    let (unsent, sent): (Vec<_>, Vec<_>) = own.into_iter().partition(|message| {
        !had_session || message.copies_sent + message.texts_sent + message.repairs_sent == 0
    });

    for message in unsent {
        match new.resend(now, old, message.id) {
            Ok(id) => warn!(before = %message.id, %id, "sent a message again with a new id"),
            Err(why) => error!(id = %message.id, %why, "lost a message with the old number"),
        }
    }

    // Warn about the transmitted and evicted messages, unless the neighbours have everything.
    let is_settled = had_session && old.is_ready() && old.in_flight() == 0 && !old.owes_copies();
    if !is_settled && (evicted > 0 || !sent.is_empty()) {
        let last = sent.last().map(|message| tracing::field::display(message.id));
        let count = sent.len() as u64 + evicted;
        warn!(count, last, "messages sent under the old number may not reach every node");
    }
}

/// Returns, in order, the retained values that `node` itself accepted and whose messages have been
/// evicted from its log. They include the empty values that mark a topic as cleared.
///
/// Values from earlier incarnations are left out. Resending one would give it a new stamp, with
/// which it could replace a newer value.
fn own_evicted_values(node: &Node) -> Vec<MessageInfo> {
    let me = node.member_info();
    let mut values = node.subscribe(None, StartAt::Retained);
    let origin = Origin { node: me.node, incarnation: me.incarnation };
    let batches = std::iter::repeat_with(|| node.read(END_OF_TIME, &mut values).items);
    let ids = batches.take_while(|items| !items.is_empty()).flatten().filter_map(|it| match it {
        Item::Message(value) if value.id.origin == origin => Some(value.id),
        _ => None,
    });
    let log_start = node.stored().start;
    let evicted = ids.filter(|id| node.index_of(*id).is_none_or(|index| index < log_start));
    evicted.filter_map(|id| node.message(id)).collect()
}

/// The stored messages that `node` itself accepted under `number`, in order, preceded by its
/// evicted retained values.
fn own_messages(node: &Node, number: NodeId) -> Vec<MessageInfo> {
    let mut own = own_evicted_values(node);
    let mut after = None;
    loop {
        let page = node.messages(&MessageQuery { which: Which::All, last: None, after });
        own.extend(
            page.messages.into_iter().filter(|it| it.hops == 0 && it.id.origin.node == number),
        );

        after = page.next;
        if after.is_none() {
            // A value that has left the log is still listed until its eviction.
            own.sort_by_key(|message| message.id);
            own.dedup_by_key(|message| message.id);
            return own;
        }
    }
}

#[cfg(test)]
mod tests {
    use gossip_protocol::testing::start;
    use gossip_protocol::{Key, SlowPeers};

    use super::*;

    const KEY: Key = Key([3; 32]);

    fn bind(config: &Config, cluster: &ClusterConfig) -> Result<Runtime, Error> {
        let listen = ([127, 0, 0, 1], 0).into();
        let options =
            Options { config: config.clone(), faults: Vec::new(), listen, confirm_within: None };
        Runtime::in_cluster(&options, cluster.clone(), Clock::default())
    }

    fn config(number: u32) -> Config {
        Config::new(NodeId(number), start(number.into()), KEY, number.into())
    }

    #[test]
    fn options_survive_number_redraw() {
        let cluster = ClusterConfig { redraw_number: true, ..ClusterConfig::default() };
        let mut runtime = bind(&config(1), &cluster).unwrap();
        let mut options = runtime.node.options().clone();
        options.slow_peers = SlowPeers::Skip;
        options.batch = Duration::from_millis(5);
        runtime.set_options(options.clone());
        assert!(runtime.redraw_number(crate::runtime::clock::now()));
        assert_eq!(*runtime.node.options(), options);
        assert_eq!(runtime.node.transport_status().slow_peers, SlowPeers::Skip);
    }

    /// The log holds 16 of the 20 retained values, and the first value marks its topic as cleared.
    /// The new node must have all 20.
    #[test]
    fn kept_values_survive_number_redraw() {
        let cluster = ClusterConfig { redraw_number: true, ..ClusterConfig::default() };
        let mut config = config(1);
        config.limits_mut().messages_max = 16;
        let mut runtime = bind(&config, &cluster).unwrap();
        let now = crate::runtime::clock::now();
        for number in 0..20 {
            let value = if number == 0 { &b""[..] } else { b"x" };
            runtime
                .node
                .send_retained(now, &number.to_string().parse().unwrap(), value, 1)
                .unwrap();
        }
        assert!(runtime.redraw_number(now));
        assert_eq!(runtime.node.retained_indexes().count(), 20);
    }

    #[test]
    fn key_error_survives_number_redraw() {
        let cluster = ClusterConfig { redraw_number: true, ..ClusterConfig::default() };
        let mut runtime = bind(&config(1), &cluster).unwrap();
        runtime.set_keys(KEY.into());
        runtime.node.report_key_error("missing".into());
        assert!(runtime.redraw_number(crate::runtime::clock::now()));
        assert_eq!(runtime.node.security_status().key_error.as_deref(), Some("missing"));
    }

    #[test]
    fn an_invalid_configuration_is_refused() {
        let seeds = vec!["127.0.0.1:1".parse().unwrap(); SEEDS_MAX + 1];
        let mut one_link = ClusterConfig::default();
        one_link.options.links = Some(1);
        for cluster in [ClusterConfig { seeds, ..ClusterConfig::default() }, one_link] {
            let Err(Error::Io(_, error)) = bind(&config(1), &cluster) else {
                panic!("{cluster:?}")
            };
            assert_eq!(error.kind(), ErrorKind::InvalidInput);
        }
    }
}

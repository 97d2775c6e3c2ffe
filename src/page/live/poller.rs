//! Asks each node what it has done, and turns the answers and the network's record into events.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use gossip_node::control::Token;
use gossip_node::control::{Activity, ActivityCursor};
use gossip_node::runtime::clock;
use gossip_protocol::{MessageId, NodeId, StrategyChoice, Wall};
use gossip_sim::playground::event::{self, Change, Event, NodeState};
use gossip_sim::simulator::experiment::script::StrategyText;

use super::feed::Feed;
use crate::network::{Client, Fault, NodeRecord, ProcessId, Record};

/// The pause between two rounds, and what each node adds to it.
const INTERVAL: Duration = Duration::from_millis(100);
const INTERVAL_PER_NODE: Duration = Duration::from_millis(2);
/// The pause after a round that missed events. Those of a stream cannot be followed anyway, and the
/// nodes need the processor.
const BUSY_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout of a request. Nodes are asked in turn, so the others wait this long.
const TIMEOUT: Duration = Duration::from_millis(500);
/// How long to leave a node alone that did not answer.
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// A round that has taken this long opens no more connections.
const CONNECT_WITHIN: Duration = Duration::from_secs(1);
/// How many messages to remember the send time of. The page keeps fewer.
const SHOWN_MAX: usize = 256;

/// Writes the events of a network to a [`Feed`].
#[derive(Debug, Default)]
pub(super) struct Poller {
    nodes: BTreeMap<NodeId, Watched>,
    /// The start of the current round, which is the time of the changes that it finds.
    round_began: Duration,
    /// Whether the current round has missed events.
    is_busy: bool,
    /// How many of the record's changes of strategy were reported.
    strategy_changes: usize,
    /// The latest messages that were reported, and when they were sent. After a clock step or a
    /// suspension, that could not be worked out again.
    shown: VecDeque<(MessageId, Duration)>,
}

/// One process of a node.
#[derive(Debug)]
struct Watched {
    process: ProcessId,
    /// When it was first seen. Nothing that it reports is shown as earlier.
    since: Duration,
    client: Option<Client>,
    cursor: Option<ActivityCursor>,
    retry_at: Duration,
}

impl Poller {
    /// Starts the time line at the latest message that the nodes have, so that the first round shows
    /// how it spread. Call it once, before that round.
    pub(super) fn open(&mut self, feed: &mut Feed, record: &Record) {
        let mut latest = None;
        for node in record.nodes.iter().filter(|node| record.is_up(node)) {
            let watched = self.nodes.entry(node.node).or_insert(Watched::new(node, Duration::ZERO));
            if !record.is_paused(node) && feed.elapsed() < CONNECT_WITHIN {
                let arrivals = watched.ask(record, node).into_iter().flat_map(|it| it.arrivals);
                latest = latest.max(arrivals.map(|it| (it.sent_at, it.id)).max());
                watched.cursor = None;
            }
        }

        let Some((sent_at, id)) = latest else { return };
        let age = Duration::from_nanos(clock::now().wall.0.saturating_sub(sent_at.0));
        feed.lead = age.saturating_sub(feed.elapsed());
        self.shown.push_front((id, Duration::ZERO));

        for node in self.nodes.keys() {
            feed.push(Duration::ZERO, Change::Node { node: *node, state: NodeState::Up });
        }
        // Nodes record their datagrams only while they are watched.
        feed.push(Duration::ZERO, Change::Missed { datagrams: 1, receipts: 0 });
    }

    /// Polls all nodes once, unless `interrupted` becomes true, and returns the time until the next
    /// round. This one `began` before `record` was read. `slow_motion` is its position among the
    /// faults and its delay.
    pub(super) fn poll(
        &mut self,
        feed: &mut Feed,
        began: Duration,
        record: &Record,
        slow_motion: Option<(usize, u32)>,
        interrupted: &AtomicBool,
    ) -> Duration {
        self.round_began = began;
        self.is_busy = false;
        let latency = self.report_settings(feed, record, slow_motion);
        for node in record.nodes.iter().take_while(|_| !interrupted.load(Ordering::Relaxed)) {
            let at = feed.elapsed();
            let state = self.poll_node(feed, record, node, latency);
            // A process is shown as running from the time to which its first reports are dated.
            let since = self.nodes.get(&node.node).map(|it| it.since).filter(|it| *it == began);
            feed.push(since.unwrap_or(at), Change::Node { node: node.node, state });
        }
        feed.until = began;
        let interval = if self.is_busy { BUSY_INTERVAL } else { INTERVAL };
        interval + INTERVAL_PER_NODE * record.nodes.len() as u32
    }

    /// Reports the strategy and the faults, and returns the delay of slow motion.
    fn report_settings(
        &mut self,
        feed: &mut Feed,
        record: &Record,
        slow_motion: Option<(usize, u32)>,
    ) -> Duration {
        let at = self.round_began;
        let (own, milliseconds) = slow_motion.unzip();
        let milliseconds = milliseconds.unwrap_or(0);
        let faults = record.faults.iter().enumerate().map(|(index, fault)| match fault.clone() {
            _ if Some(index) == own => event::Fault::SlowMotion { milliseconds },
            Fault::Effect(rule) => event::Fault::Effect(rule),
            Fault::Partition(groups) => event::Fault::Partition { groups },
        });
        feed.push(at, Change::Faults { faults: faults.collect() });
        // The record does not have the strategy of nodes that were started by hand.
        if record.kind.is_some() {
            self.report_strategies(feed, record);
        }
        Duration::from_millis(milliseconds.into())
    }

    /// Reports each strategy since the previous round, at the time when it was set.
    fn report_strategies(&mut self, feed: &mut Feed, record: &Record) {
        let now = feed.elapsed();
        let wall = clock::now().wall;
        let mut since = feed.until;
        let history = &record.history.strategies;
        for (replaced, strategy) in history.iter().skip(self.strategy_changes) {
            let until = now.saturating_sub(Duration::from_nanos(wall.0.saturating_sub(replaced.0)));
            if since < until {
                feed.push(since, Change::Strategy { strategy: strategy_text(*strategy) });
                since = until;
            }
        }
        self.strategy_changes = history.len();
        let strategy = strategy_text(record.settings.spreading.strategy);
        feed.push(since, Change::Strategy { strategy });
    }

    /// Reports what a node has done, and returns its state.
    fn poll_node(
        &mut self,
        feed: &mut Feed,
        record: &Record,
        node: &NodeRecord,
        latency: Duration,
    ) -> NodeState {
        let id = node.node;
        let now = feed.elapsed();
        let is_up = record.is_up(node);

        let is_replaced = |it: &Watched| !is_up || it.process != node.process;
        if self.nodes.get(&id).is_some_and(is_replaced) {
            self.nodes.remove(&id);
            // It may have been restarted between two rounds.
            feed.push(self.round_began, Change::Node { node: id, state: NodeState::Down });
            feed.push(self.round_began, Change::Links { node: id, peers: Vec::new() });
        }

        if !is_up {
            return NodeState::Down;
        }
        let watched = self.nodes.entry(id).or_insert_with(|| Watched::new(node, self.round_began));
        if record.is_paused(node) {
            return NodeState::Paused;
        }

        let is_first = watched.cursor.is_none();
        let may_connect = watched.retry_at <= now && now < self.round_began + CONNECT_WITHIN;
        if watched.client.is_none() && !may_connect {
            return NodeState::Silent;
        }
        let Some(activity) = watched.ask(record, node) else {
            watched.retry_at = feed.elapsed() + RETRY_AFTER;
            // It may have been killed or paused meanwhile.
            return match (record.is_up(node), record.is_paused(node)) {
                (false, _) => NodeState::Down,
                (true, true) => NodeState::Paused,
                (true, false) => NodeState::Silent,
            };
        };

        // Nodes report wall times. Converting them by their age limits the effect of a clock step.
        let now = feed.elapsed();
        let wall = clock::now().wall;
        let time = |at: Wall| now.checked_sub(Duration::from_nanos(wall.0.saturating_sub(at.0)));
        let clamped = |at: Wall| time(at).unwrap_or_default().max(watched.since);
        for (at, datagram) in activity.datagrams {
            feed.push_event(Event::datagram(clamped(at), (None, id), datagram, latency));
        }

        // Not all receipts of earlier messages are known, so their coverage would be wrong.
        let mut has_earlier = false;
        for arrival in activity.arrivals {
            let known = self.shown.iter().find(|(id, _)| *id == arrival.id).map(|(_, sent)| *sent);
            match known.or(time(arrival.sent_at)) {
                Some(sent) => {
                    if known.is_none() {
                        self.shown.push_front((arrival.id, sent));
                        self.shown.truncate(SHOWN_MAX);
                    }
                    feed.push_event(Event::received(
                        clamped(arrival.received_at),
                        sent,
                        id,
                        arrival,
                    ));
                }
                None => has_earlier = true,
            }
        }

        // Nothing is missed if a node's first answer reaches back to before the start.
        let is_complete = is_first && has_earlier && watched.since < RETRY_AFTER;
        let receipts = if is_complete { 0 } else { activity.missed_arrivals };
        if activity.missed_datagrams + receipts > 0 {
            self.is_busy = true;
            feed.push(now, Change::Missed { datagrams: activity.missed_datagrams, receipts });
        }

        feed.push(self.round_began, Change::Links { node: id, peers: activity.links });
        NodeState::Up
    }
}

/// A strategy with the round that it has on processes, which the page counts.
fn strategy_text(strategy: StrategyChoice) -> String {
    StrategyText(strategy.with_default_round(Duration::ZERO)).into()
}

impl Watched {
    fn new(node: &NodeRecord, since: Duration) -> Self {
        Self { process: node.process, since, client: None, cursor: None, retry_at: Duration::ZERO }
    }

    /// Returns `None` if the node does not answer.
    fn ask(&mut self, record: &Record, node: &NodeRecord) -> Option<Activity> {
        let connect = || {
            let addr = record.control_addr(node.node).ok()?;
            Client::connect(addr, &Token::of(&record.key), TIMEOUT).ok()
        };
        let mut client = self.client.take().or_else(connect)?;
        let activity = client.activity(self.cursor).ok()?;
        self.client = Some(client);
        self.cursor = Some(activity.next);
        Some(activity)
    }
}

//! Measures how far consumers are behind.
//!
//! Every node *scans* from each consumer's position to its first message or gap, whose age is the lag. The position
//! moves past what the scan has skipped. So a rare topic is scanned only once, and a worker that begins on this node
//! gets no gap for other topics that were evicted meanwhile. Only a listing goes on to count the messages.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Weak};
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded};
use gossip_protocol::{Batch, Dated, MessageId, Monotonic, Node, Now, StartAt, Subscription, Wall};

use super::Consumers;
use super::traffic::{Reading, Traffic};
use crate::consumers::{Key, Lag, Topics, Unread};
use crate::runtime::command_queue::{CommandQueue, Unanswered};
use crate::runtime::readers::History;
use crate::runtime::{Runtime, clock};
use crate::sync::receive;

/// The pause between two rounds of scans is this long for each consumer, within these bounds.
const INTERVAL_EACH: Duration = Duration::from_millis(50);
const INTERVAL_MIN: Duration = Duration::from_secs(2);
const INTERVAL_MAX: Duration = Duration::from_secs(10);
/// The time for one round, which a listing may also take.
const ROUND_TIME: Duration = Duration::from_secs(2);
/// An older result is unknown, unless its message still waits.
#[cfg(feature = "metrics")]
const RESULT_AGE_MAX: Duration = Duration::from_secs(60);
/// The most batches that the loop reads for a scan in one turn.
const BATCHES_PER_TURN: usize = 8;

/// Where a scan ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Goal {
    Oldest,
    Count,
}

/// The results of the scans, and the thread that repeats them.
#[derive(Debug)]
pub(super) struct Monitor {
    results: BTreeMap<Key, Found>,
    /// `None` before the first round.
    traffic: Option<Traffic>,
    /// The thread ends when this is dropped.
    _alive: Sender<Infallible>,
}

#[derive(Clone, Copy, Debug)]
struct Found {
    at: Monotonic,
    generation: u64,
    oldest: Option<MessageId>,
    /// Its age at that time.
    age: Duration,
}

impl Monitor {
    pub(super) fn spawn(queue: &Arc<CommandQueue>) -> Self {
        let (_alive, alive) = bounded(0);
        let queue = Arc::downgrade(queue);
        let spawned =
            thread::Builder::new().name("consumers".into()).spawn(move || watch(&queue, &alive));
        if let Err(error) = spawned {
            tracing::error!(
                "the metrics will lack the lag of consumers: cannot start a thread: {error}"
            );
        }
        Self { results: BTreeMap::new(), traffic: None, _alive }
    }
}

fn watch(queue: &Weak<CommandQueue>, alive: &Receiver<Infallible>) {
    let mut interval = INTERVAL_MIN;
    while receive(alive, interval) == Err(RecvTimeoutError::Timeout)
        && let Some(queue) = queue.upgrade()
    {
        // A node that is overloaded gets no results in this round.
        let keys = begin_round(&queue).unwrap_or_default();
        let _ = measure(&queue, &keys, Goal::Oldest);
        interval = (INTERVAL_EACH * keys.len() as u32).clamp(INTERVAL_MIN, INTERVAL_MAX);
    }
}

/// Reads what has arrived since the last round, and returns the consumers to scan.
fn begin_round(queue: &CommandQueue) -> Result<Vec<Key>, Unanswered> {
    let keys = queue.call(|runtime| {
        let now = runtime.clock.now();
        runtime
            .consumers()
            .map(|(consumers, node)| consumers.begin_round(now, node))
            .unwrap_or_default()
    })?;

    let read = |runtime: &mut Runtime| {
        let (now, Runtime { consumers, node, .. }) = (runtime.clock.now(), runtime);
        let traffic = consumers.as_mut().and_then(|it| it.monitor.traffic.as_mut());
        traffic.is_none_or(|it| (0..BATCHES_PER_TURN).any(|_| it.read(now, node) == Reading::Ended))
    };
    let deadline = clock::monotonic() + ROUND_TIME / 2;
    while !queue.call(read)? && clock::monotonic() < deadline {}
    Ok(keys)
}

/// Scans these consumers, which share the time of one round.
pub(crate) fn measure(
    queue: &CommandQueue,
    keys: &[Key],
    goal: Goal,
) -> Result<Vec<Option<Lag>>, Unanswered> {
    let end = clock::monotonic() + ROUND_TIME;
    let mut lags = Vec::new();

    for (index, &key) in keys.iter().enumerate() {
        let now = clock::monotonic();
        let deadline = now + end.since(now) / (keys.len() - index) as u32;
        let mut step = queue.call(move |runtime| Scan::begin(runtime, key, goal, deadline))?;
        lags.push(loop {
            let mut scan = match step {
                Step::Ended(lag) => break lag,
                Step::Continues(scan) => scan,
            };
            scan.replay();
            step = queue.call(|runtime| scan.resume(runtime))?;
        });
    }
    Ok(lags)
}

enum Step {
    Continues(Box<Scan>),
    Ended(Option<Lag>),
}

struct Scan {
    key: Key,
    goal: Goal,
    deadline: Monotonic,
    /// Its cursor moves up to the batch with the oldest item.
    unread: Unread,
    subscription: Subscription,
    history: Option<(History, Wall)>,
    lag: Lag,
    /// When the first message among the items was sent.
    born: Option<Wall>,
}

impl Scan {
    fn begin(runtime: &mut Runtime, key: Key, goal: Goal, deadline: Monotonic) -> Step {
        let now = runtime.clock.now();
        let history = runtime.readers.history.clone().map(|history| (history, now.wall));
        let Ok((consumers, node)) = runtime.consumers() else { return Step::Ended(None) };
        let is_current = consumers.table.is_current(now.monotonic, key);
        let Some(mut unread) = consumers.table.unread(key).filter(|_| is_current) else {
            return Step::Ended(None);
        };

        if let Some(traffic) = &consumers.monitor.traffic {
            traffic.skip_for(&mut unread);
        }
        let start = StartAt::Cursor(unread.cursor.clone());
        let mut subscription = node.subscribe(unread.topics.start().cloned(), start);
        if matches!(unread.topics, Topics::Prefix(_)) {
            subscription.match_prefix();
        }
        let (lag, born) = Default::default();
        Box::new(Self { key, goal, deadline, unread, subscription, history, lag, born })
            .resume(runtime)
    }

    /// Reads on from memory.
    fn resume(mut self: Box<Self>, runtime: &mut Runtime) -> Step {
        let now = runtime.clock.now();
        let Ok((consumers, node)) = runtime.consumers() else { return Step::Ended(None) };
        node.on_replayed(&mut self.subscription);

        for _ in 0..BATCHES_PER_TURN {
            if self.has_reached_goal() || self.subscription.is_replaying() {
                break;
            }
            let (items, batch) = node.read_dates(now, &mut self.subscription);
            let is_at_end =
                items.is_empty() && batch.is_empty() && !self.subscription.is_replaying();
            self.on_batch(&items, batch);
            if is_at_end {
                return self.end(now, consumers, node);
            }
        }

        if self.has_reached_goal() || self.deadline <= now.monotonic {
            return self.end(now, consumers, node);
        }
        Step::Continues(self)
    }

    /// Reads on from the history, if the next message is only there.
    fn replay(&mut self) {
        let Some((history, now)) = self.history.clone() else { return };
        while self.subscription.is_replaying() {
            match self.subscription.replay_dates(now, &*history) {
                Ok((items, batch)) => self.on_batch(&items, batch),
                // The next round tries again.
                Err(_) => self.deadline = Monotonic(0),
            }
            if self.has_reached_goal() || self.deadline <= clock::monotonic() {
                break;
            }
        }
    }

    fn has_reached_goal(&self) -> bool {
        self.goal == Goal::Oldest && self.lag.oldest.is_some()
    }

    fn on_batch(&mut self, items: &[Dated], batch: Batch) {
        let skips = &self.unread.skips;
        let is_skipped =
            |item: &Dated| skips.iter().any(|id| (item.first..=item.position.id).contains(id));

        for item in items.iter().filter(|item| !is_skipped(item)) {
            self.lag.oldest.get_or_insert(item.first);
            self.born = self.born.or(item.born);
            self.lag.messages += u64::from(item.born.is_some());
            self.lag.gaps += u64::from(item.born.is_none());
        }
        if self.lag.oldest.is_none() {
            let Unread { cursor, removed, .. } = &mut self.unread;
            let removals = batch.skipped.iter().filter(|position| position.id.sequence == 0);
            removed.extend(removals.filter_map(|removal| cursor.get(removal.id.origin)));
            cursor.extend(items.iter().map(|item| item.position).chain(batch.skipped));
        }
    }

    fn end(self, now: Now, consumers: &mut Consumers, node: &Node) -> Step {
        let Self { key, unread, subscription, mut lag, born, .. } = self;
        consumers.table.on_skipped(key, &unread);
        lag.is_lower_bound = !subscription.is_drained() || subscription.is_replaying();
        if lag.oldest.is_none() && lag.is_lower_bound {
            return Step::Ended(None);
        }

        // A gap has no date, but is older than what follows it, and than what an earlier scan has found waiting.
        let born = born.or_else(|| lag.oldest.and(node.unread(&subscription).1));
        let still_waits = |it: &&Found| {
            it.oldest.is_some_and(|id| consumers.table.awaits(key, it.generation, id))
        };
        let earlier = consumers.monitor.results.get(&key).filter(still_waits);
        let known_age = lag.oldest.and(earlier).map(|it| it.age + now.monotonic.since(it.at));
        lag.time = born.map(|born| now.wall.since(born)).max(known_age).unwrap_or_default();

        let Lag { oldest, time: age, .. } = lag;
        let found = Found { at: now.monotonic, generation: unread.generation, oldest, age };
        consumers.monitor.results.insert(key, found);
        Step::Ended(Some(lag))
    }
}

impl Consumers {
    /// Returns the consumers to scan, and forgets the results of any others.
    fn begin_round(&mut self, now: Now, node: &Node) -> Vec<Key> {
        let keys = Vec::from_iter(self.table.keys());

        // For a single consumer, its own scan is cheaper.
        let earlier = self.monitor.traffic.take();
        let next = || earlier.map_or_else(|| Traffic::from_now(now, node), |it| it.next(node));
        self.monitor.traffic = (keys.len() > 1).then(next);

        self.monitor.results.retain(|key, _| keys.binary_search(key).is_ok());
        keys
    }
}

#[cfg(feature = "metrics")]
impl Runtime {
    /// Describes each consumer, with its lag in time as of the last scan.
    pub(crate) fn last_consumer_lags(
        &self,
    ) -> Vec<(crate::consumers::ConsumerInfo, Option<Duration>)> {
        let Some(Consumers { table, monitor, .. }) = self.consumers.as_deref() else {
            return Vec::new();
        };
        let now = self.clock.now().monotonic;

        let lag = |key| {
            let found = monitor.results.get(&key).filter(|_| table.is_current(now, key))?;
            let elapsed = now.since(found.at);
            if found.oldest.is_some_and(|id| table.awaits(key, found.generation, id)) {
                return Some(found.age + elapsed);
            }
            (elapsed <= RESULT_AGE_MAX).then_some(found.age)
        };
        table.keys().filter_map(|key| Some((table.info(key)?, lag(key)))).collect()
    }
}

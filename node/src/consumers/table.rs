//! All consumers, as one node knows them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gossip_protocol::{Cursor, MessageId, Monotonic, Position, Topic};

use super::consumer::{Consumer, Context};
use super::values::{self, Control, Key, Part, Place};
use super::view::{Members, View};
use super::{
    CONSUMERS_MAX, CheckIn, ConsumerError, ConsumerInfo, Duty, SKIPS_MAX, Topics, check_name,
};

/// How long a worker that has lost its connection stays active, so that its handler has ended by then.
const VANISHED_LEASE: Duration = Duration::from_secs(1);

/// A retained value to set, or with an empty payload to clear.
#[derive(Debug)]
pub(crate) struct Write {
    pub(crate) topic: Topic,
    pub(crate) payload: Vec<u8>,
}

impl Write {
    fn of_control(control: &Control) -> Self {
        let topic = Place::Of(Key::of(&control.name), Part::Control).topic();
        Self { topic, payload: values::encode(control) }
    }
}

/// What a consumer has yet to read.
#[derive(Clone, Debug)]
pub(crate) struct Unread {
    pub(crate) topics: Topics,
    pub(crate) generation: u64,
    pub(crate) cursor: Cursor,
    pub(crate) skips: Vec<MessageId>,
    /// The positions that reading has removed from the cursor: those of forgotten senders, or of an earlier network.
    pub(crate) removed: Vec<Position>,
}

#[derive(Debug)]
pub(crate) struct Table {
    consumers: BTreeMap<Key, Consumer>,
    cluster: Cluster,
    /// When each consumer is next updated, and a time that is no later than any of those.
    due: BTreeMap<Key, Monotonic>,
    deadline: Option<Monotonic>,
    last_term: u64,
}

/// What all consumers depend on.
#[derive(Debug)]
struct Cluster {
    view: View,
    /// The values that the node lacks, and those that it cannot decode.
    unknown: BTreeSet<Place>,
    unreadable: BTreeSet<Place>,
    /// Whether the node has dropped values that it cannot name.
    has_dropped_values: bool,
    is_held: bool,
    is_stopping: bool,
}

impl Cluster {
    fn context(&self, now: Monotonic, key: Key, consumer: &Consumer) -> Context<'_> {
        let places = Part::ALL.map(|part| Place::Of(key, part));
        let lacks = |place| self.unknown.contains(place) || self.unreadable.contains(place);
        let may_be_dropped = self.has_dropped_values && consumer.control.is_none();

        let Self { ref view, is_held, is_stopping, .. } = *self;
        let knows_values = !places.iter().any(lacks) && !may_be_dropped;
        Context { now, view, knows_values, is_held, is_stopping }
    }
}

/// The inputs from the node.
impl Table {
    /// The terms of this start of the node follow `last_term`.
    pub(crate) fn new(now: Monotonic, members: Members, last_term: u64) -> Self {
        let cluster = Cluster {
            view: View::new(now, members),
            unknown: BTreeSet::new(),
            unreadable: BTreeSet::new(),
            has_dropped_values: false,
            is_held: false,
            is_stopping: false,
        };
        Self {
            consumers: BTreeMap::new(),
            cluster,
            due: BTreeMap::new(),
            deadline: None,
            last_term,
        }
    }

    /// Takes a retained value, which is empty if it was cleared.
    pub(crate) fn on_value(
        &mut self,
        now: Monotonic,
        topic: &Topic,
        stamp_time: u64,
        bytes: &[u8],
    ) {
        let Some(place) = Place::of_topic(topic) else { return };
        let Place::Of(key, part) = place else {
            self.cluster.view.absent = values::decode_or_cleared(bytes).unwrap_or_default();
            return self.schedule_all(now);
        };

        match self.consumers.entry(key).or_default().on_value(part, stamp_time, bytes) {
            Some(()) => self.cluster.unreadable.remove(&place),
            None => self.cluster.unreadable.insert(place),
        };
        self.schedule(key, now);
    }

    /// Takes the topics whose value the node lacks. The empty one stands for any.
    pub(crate) fn set_unknown(&mut self, now: Monotonic, topics: &BTreeSet<Topic>) {
        self.cluster.unknown = topics.iter().filter_map(Place::of_topic).collect();
        self.cluster.has_dropped_values = topics.contains(&Topic::default());
        self.schedule_all(now);
    }

    /// Takes the members, and returns the list of absent ones if this node has to write it.
    pub(crate) fn set_members(&mut self, now: Monotonic, members: Members) -> Option<Write> {
        if members != self.cluster.view.members {
            let view = &self.cluster.view;
            if members.live.keys().any(|node| !view.is_live(*node)) {
                let senior = members.live.keys().find(|node| view.is_live(**node));
                let is_senior = senior == Some(&members.me);
                self.consumers.values_mut().for_each(|it| it.on_member_joined(view, is_senior));
            }
            self.cluster.view.set_members(now, members);
            self.schedule_all(now);
        }

        let is_used = self.keys().next().is_some() && !self.cluster.is_stopping;
        let absent = self.cluster.view.new_absent(now).filter(|_| is_used)?;
        Some(Write { topic: Place::Absent.topic(), payload: values::encode(&absent) })
    }

    /// Makes all workers leave. The next update writes their last positions.
    pub(crate) fn stop(&mut self, now: Monotonic) {
        self.cluster.is_stopping = true;
        self.schedule_all(now);
    }

    pub(crate) fn deadline(&self) -> Option<Monotonic> {
        self.deadline
    }

    /// Adds the values that are due to `writes`. Returns the consumers whose workers may have a new duty.
    pub(crate) fn update(
        &mut self,
        now: Monotonic,
        is_held: bool,
        writes: &mut Vec<Write>,
    ) -> Vec<Key> {
        self.cluster.is_held = is_held;
        let keys = Vec::from_iter(self.due.extract_if(.., |_, at| *at <= now).map(|(key, _)| key));

        for &key in &keys {
            let Some(consumer) = self.consumers.get_mut(&key) else { continue };
            let mut values = Vec::new();
            let next = consumer.update(self.cluster.context(now, key, consumer), &mut values);
            self.due.extend(next.map(|at| (key, at)));

            let write = |(part, payload)| Write { topic: Place::Of(key, part).topic(), payload };
            writes.extend(values.into_iter().map(write));
            // A name that only a worker has used leaves nothing behind.
            if next.is_none() && consumer.is_blank() {
                self.consumers.remove(&key);
            }
        }

        self.deadline = self.due.values().min().copied();
        keys
    }

    fn schedule(&mut self, key: Key, at: Monotonic) {
        self.due.entry(key).and_modify(|due| *due = at.min(*due)).or_insert(at);
        self.deadline = Monotonic::earliest([self.deadline, Some(at)]);
    }

    fn schedule_all(&mut self, now: Monotonic) {
        self.due = self.consumers.keys().map(|key| (*key, now)).collect();
        self.deadline = Some(now);
    }
}

/// The workers.
impl Table {
    /// Returns the value that creates a worker's consumer, if that does not exist and the node can tell.
    pub(crate) fn create(
        &self,
        now: Monotonic,
        request: &CheckIn,
        start: impl FnOnce() -> Cursor,
    ) -> Result<Option<Write>, ConsumerError> {
        check_name(&request.name)?;
        let key = Key::of(&request.name);
        let blank = Consumer::default();
        let consumer = self.consumers.get(&key).unwrap_or(&blank);
        let cx = self.cluster.context(now, key, consumer);
        let has_to_wait = cx.obstacle(request.ignores_partitions).is_some();
        if consumer.control.is_some() || has_to_wait || request.lease.is_zero() {
            return Ok(None);
        }

        if let Some((node, version)) = cx.view.members.old.clone() {
            return Err(ConsumerError::OldMember { node, version });
        }
        if self.keys().count() >= CONSUMERS_MAX {
            return Err(ConsumerError::TooManyConsumers);
        }

        let start = start();
        Ok(Some(Write::of_control(&Control {
            name: request.name.clone(),
            topics: request.topics.clone(),
            generation: values::first_generation(&request.topics, &start, consumer.removed_at),
            start,
            skips: Vec::new(),
            created_after: Some(consumer.removed_at),
        })))
    }

    /// Takes a worker's acknowledgement, renews its lease, and returns what it should do.
    pub(crate) fn check_in(
        &mut self,
        now: Monotonic,
        request: &CheckIn,
    ) -> Result<Duty, ConsumerError> {
        let key = Key::of(&request.name);
        let consumer = self.consumers.entry(key).or_default();
        if let Some(control) = consumer.control.as_ref().filter(|it| it.topics != request.topics) {
            let topics = control.topics.clone();
            self.on_worker_lost(now, &request.name, request.worker);
            return Err(ConsumerError::OtherTopics(topics));
        }

        self.last_term = self.last_term.wrapping_add(1);
        let cx = self.cluster.context(now, key, consumer);
        let duty = consumer.check_in(cx, request, self.last_term);
        if let Some(at) = consumer.next_update(cx) {
            self.schedule(key, at);
        }
        // Another worker of this node may take over.
        if request.lease.is_zero() {
            self.schedule(key, now);
        }
        Ok(duty)
    }

    /// Ends the lease of a worker that has gone without leaving.
    pub(crate) fn on_worker_lost(&mut self, now: Monotonic, name: &str, worker: u64) {
        let key = Key::of(name);
        if let Some(consumer) = self.consumers.get_mut(&key) {
            consumer.expire_worker(worker, now + VANISHED_LEASE);
            self.schedule(key, now + VANISHED_LEASE);
        }
    }
}

/// What operators do. Each change returns the values to write.
impl Table {
    pub(crate) fn reset(
        &self,
        now: Monotonic,
        name: &str,
        start: Cursor,
        generation: u64,
    ) -> Result<Vec<Write>, ConsumerError> {
        let (_, control) = self.find(now, name)?;
        let control = Control {
            generation,
            start,
            skips: Vec::new(),
            created_after: None,
            ..control.clone()
        };
        Ok(vec![Write::of_control(&control)])
    }

    /// `known` has the messages with the node and sequence number of `id`.
    pub(crate) fn skip(
        &self,
        now: Monotonic,
        name: &str,
        id: MessageId,
        known: &[MessageId],
    ) -> Result<Vec<Write>, ConsumerError> {
        let (consumer, control) = self.find(now, name)?;

        // An id such as `8.17` may be short for one of a later incarnation.
        let is_short = id.origin.incarnation == 1 && !known.contains(&id);
        let meant = Vec::from_iter(known.iter().copied().filter(|other| is_short || *other == id));
        let mut waiting =
            meant.iter().copied().filter(|id| !consumer.progress.position().has_passed(*id));
        let id = match (waiting.next(), waiting.next()) {
            (Some(id), None) => id,
            (Some(first), Some(second)) => return Err(ConsumerError::AmbiguousId(first, second)),
            _ if meant.is_empty() => return Err(ConsumerError::UnknownMessage(id)),
            _ => return Err(ConsumerError::AlreadyPassed(id)),
        };

        // This node may be further than the cluster's checkpoint, from which another one would begin.
        let is_needed =
            |other: &MessageId| *other != id && !consumer.progress.saved().has_passed(*other);
        let mut skips = Vec::from_iter(control.skips.iter().copied().filter(is_needed));
        if skips.len() >= SKIPS_MAX {
            return Err(ConsumerError::TooManySkips);
        }
        skips.push(id);
        Ok(vec![Write::of_control(&Control { skips, created_after: None, ..control.clone() })])
    }

    pub(crate) fn remove(&self, now: Monotonic, name: &str) -> Result<Vec<Write>, ConsumerError> {
        let (consumer, _) = self.find(now, name)?;
        let listed = consumer.listed_workers(&self.cluster.view).len() as u32;
        let workers = listed.max(consumer.has_local_workers().into());
        if workers > 0 {
            return Err(ConsumerError::HasWorkers(workers));
        }

        let clear =
            |part| Write { topic: Place::Of(Key::of(name), part).topic(), payload: Vec::new() };
        Ok(Part::ALL.map(clear).into())
    }

    /// Returns a consumer whose values are current.
    fn find(&self, now: Monotonic, name: &str) -> Result<(&Consumer, &Control), ConsumerError> {
        check_name(name)?;
        if !self.is_current(now, Key::of(name)) {
            return Err(ConsumerError::NotCaughtUp);
        }
        let consumer = self.consumers.get(&Key::of(name)).ok_or(ConsumerError::NotFound)?;
        Ok((consumer, consumer.control.as_ref().ok_or(ConsumerError::NotFound)?))
    }
}

/// Listings and lag.
impl Table {
    /// Iterates over the consumers that exist.
    pub(crate) fn keys(&self) -> impl Iterator<Item = Key> {
        self.consumers.iter().filter(|(_, it)| it.control.is_some()).map(|(key, _)| *key)
    }

    pub(crate) fn is_caught_up(&self) -> bool {
        self.cluster.view.members.is_caught_up
    }

    pub(crate) fn has_other_members(&self) -> bool {
        self.cluster.view.members.live.len() > 1
    }

    /// Whether the node has caught up, and has the consumer's values.
    pub(crate) fn is_current(&self, now: Monotonic, key: Key) -> bool {
        let blank = Consumer::default();
        let cx = self.cluster.context(now, key, self.consumers.get(&key).unwrap_or(&blank));
        cx.knows_values && cx.view.is_current() && !cx.is_stopping
    }

    /// Describes a consumer, without its lag.
    pub(crate) fn info(&self, key: Key) -> Option<ConsumerInfo> {
        let consumer = self.consumers.get(&key)?;
        let Control { name, topics, .. } = consumer.control.as_ref()?;
        let workers = consumer.listed_workers(&self.cluster.view);
        Some(ConsumerInfo { name: name.clone(), topics: topics.clone(), workers, lag: None })
    }

    pub(crate) fn unread(&self, key: Key) -> Option<Unread> {
        let consumer = self.consumers.get(&key)?;
        let Control { topics, generation, skips, .. } = consumer.control.as_ref()?;
        let cursor = consumer.progress.position().clone();
        Some(Unread {
            topics: topics.clone(),
            generation: *generation,
            cursor,
            skips: skips.clone(),
            removed: Vec::new(),
        })
    }

    /// Returns whether a consumer has yet to handle a message, and is still in this generation.
    pub(crate) fn awaits(&self, key: Key, generation: u64, id: MessageId) -> bool {
        let consumer = self.consumers.get(&key).filter(|it| it.generation() == Some(generation));
        let is_skipped =
            |it: &Consumer| it.control.iter().any(|control| control.skips.contains(&id));
        consumer.is_some_and(|it| !it.progress.position().has_passed(id) && !is_skipped(it))
    }

    /// Moves a consumer to the cursor of `unread`, before which it has nothing to handle.
    pub(crate) fn on_skipped(&mut self, key: Key, unread: &Unread) {
        let consumer = self.consumers.get_mut(&key);
        if let Some(consumer) = consumer.filter(|it| it.generation() == Some(unread.generation)) {
            consumer.progress.on_scanned(&unread.cursor, &unread.removed);
        }
    }
}

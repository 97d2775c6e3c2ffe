//! One consumer on one node: its values, its local workers, and what the node has to write.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_protocol::{Cursor, Monotonic};

use super::progress::Progress;
use super::values::{self, Checkpoint, Control, Entry, Part, State};
use super::view::View;
use super::{Ack, CheckIn, Duty, Shift, Standing, WorkerInfo, WorkerState};

/// How long a node's place in the queue must have lasted. By then it has seen any concurrent write.
const SETTLE_TIME: Duration = Duration::from_secs(1);
/// The least time between two writes of a position, and between two changes of the queue other than leaving it.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);
const QUEUE_INTERVAL: Duration = Duration::from_millis(100);
/// A node keeps its place through a shorter obstacle, and has learnt the current values before it writes.
const STEP_DOWN_DELAY: Duration = Duration::from_secs(3);
/// The active node rewrites the base, once more positions than this are beyond it.
const RECENT_POSITIONS_MAX: usize = 32;
const BASE_INTERVAL: Duration = Duration::from_mins(10);
/// The lease of a worker that waits. It checks in all the time, and must not hold up other nodes if it dies.
const STANDBY_LEASE: Duration = Duration::from_secs(5);
/// The most workers of one node in a listing.
const LISTED_WORKERS_MAX: u32 = 1_000;

/// What the rules of one consumer depend on.
#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    pub(super) now: Monotonic,
    pub(super) view: &'a View,
    /// Whether the node has all of the consumer's values.
    pub(super) knows_values: bool,
    /// Whether a checkpoint could evict a message that only this node has.
    pub(super) is_held: bool,
    /// Whether this is the last chance to write.
    pub(super) is_stopping: bool,
}

impl Context<'_> {
    pub(super) fn obstacle(self, ignores_partitions: bool) -> Option<WorkerState> {
        if self.is_stopping || !self.knows_values {
            return Some(WorkerState::CutOff);
        }
        self.view.obstacle(self.now, ignores_partitions)
    }
}

#[derive(Debug, Default)]
pub(super) struct Consumer {
    /// `None` before it is created, and after it is removed.
    pub(super) control: Option<Control>,
    /// The time in the stamp of its removal.
    pub(super) removed_at: u64,
    /// The time in the stamp of `control`, and whether a second creation has replaced that value since.
    control_at: u64,
    is_replaced: bool,
    base: Checkpoint,
    state: State,
    pub(super) progress: Progress,
    /// An acknowledgement of another generation, which a node that has just started may have yet to learn of.
    early_ack: Option<Ack>,

    workers: BTreeMap<u64, Worker>,
    active: Option<Active>,
    /// Since when this node has been in the queue without an obstacle, or else has had one.
    queued_since: Option<Monotonic>,
    obstructed_since: Option<Monotonic>,
    written_at: Option<Monotonic>,
    base_written_at: Option<Monotonic>,
}

#[derive(Clone, Copy, Debug)]
struct Worker {
    expires_at: Monotonic,
    ignores_partitions: bool,
}

#[derive(Clone, Copy, Debug)]
struct Active {
    worker: u64,
    /// `None` after a reset. The worker stays active, because its handler may still be running.
    term: Option<u64>,
}

/// The cluster's values.
impl Consumer {
    /// Takes a new value, which is empty if it was cleared. Returns `None` if it cannot be decoded.
    pub(super) fn on_value(&mut self, part: Part, stamp_time: u64, bytes: &[u8]) -> Option<()> {
        let generation = self.generation();
        match part {
            Part::Control if bytes.is_empty() => {
                self.control = None;
                self.removed_at = stamp_time;
                self.is_replaced = false;
            }
            Part::Control => self.on_control(stamp_time, values::decode(bytes)?),
            Part::Base => self.base = values::decode_or_cleared(bytes)?,
            Part::State => self.state = values::decode_or_cleared(bytes)?,
        }

        if self.generation() != generation {
            self.progress = Progress::default();
            self.active.iter_mut().for_each(|active| active.term = None);
            self.base_written_at = None;
        }
        if let Some(control) = &self.control {
            let [base, recent] = [&self.base, &self.state.recent]
                .map(|it| (it.generation == control.generation).then_some(&it.cursor));
            self.progress.on_values(&control.start, base, recent);
            if let Some(ack) = self.early_ack.take_if(|it| it.generation == control.generation) {
                self.progress.on_ack(&ack);
            }
        }
        Some(())
    }

    /// A node that has never heard of the consumer, such as a wiped host behind a partition, may create it again. That
    /// value is ignored and then overwritten, because its start could skip what is waiting.
    fn on_control(&mut self, stamp_time: u64, control: Control) {
        let is_second_creation = control.created_after.is_some_and(|at| at < self.control_at);
        self.is_replaced =
            is_second_creation && self.control.as_ref().is_some_and(|it| *it != control);
        if !self.is_replaced {
            self.control = Some(control);
            self.control_at = stamp_time;
        }
    }

    /// A new member scans from the cluster's checkpoint, and would take the other topics that have been evicted since
    /// for a gap. So one node writes how far it has skipped: the active one, or else the `is_senior` one.
    pub(super) fn on_member_joined(&mut self, view: &View, is_senior: bool) {
        if self.active.is_some() || (is_senior && self.head(view).is_none()) {
            self.progress.owe_all();
        }
    }

    pub(super) fn generation(&self) -> Option<u64> {
        self.control.as_ref().map(|control| control.generation)
    }

    /// Returns the workers of all live nodes.
    pub(super) fn listed_workers(&self, view: &View) -> Vec<WorkerInfo> {
        let mut workers = Vec::new();
        let mut next_state = WorkerState::Active;

        for entry in self.live_queue(view) {
            for _ in 0..entry.workers.min(LISTED_WORKERS_MAX) {
                let take_next = || std::mem::replace(&mut next_state, WorkerState::Standby);
                workers.push(WorkerInfo {
                    node: entry.node.node,
                    node_name: view.members.live[&entry.node].clone(),
                    state: entry.obstacle.unwrap_or_else(take_next),
                });
            }
        }
        workers
    }

    /// Whether it has neither a value nor a worker.
    pub(super) fn is_blank(&self) -> bool {
        let has_value = self.control.is_some()
            || self.removed_at > 0
            || self.base != Checkpoint::default()
            || self.state != State::default();
        !has_value && !self.has_local_workers()
    }

    pub(super) fn has_local_workers(&self) -> bool {
        !self.workers.is_empty()
    }

    fn live_queue(&self, view: &View) -> impl Iterator<Item = Entry> {
        self.state.queue.iter().copied().filter(|entry| view.is_live(entry.node))
    }

    fn own_entry(&self, view: &View) -> Option<Entry> {
        self.state.queue.iter().copied().find(|entry| entry.node == view.members.me)
    }
}

/// The workers.
impl Consumer {
    /// Renews a worker's lease, and returns what it should do. A new shift gets the term `next_term`.
    pub(super) fn check_in(&mut self, cx: Context<'_>, request: &CheckIn, next_term: u64) -> Duty {
        match &request.ack {
            Some(ack) if Some(ack.generation) == self.generation() => self.progress.on_ack(ack),
            Some(ack) => self.early_ack = Some(ack.clone()),
            None => {}
        }

        // A worker whose lease has run out has lost its shift, even if it is the next to get one.
        self.review(cx);
        let expires_at = cx.now + request.lease.min(STANDBY_LEASE);
        let worker = Worker { expires_at, ignores_partitions: request.ignores_partitions };
        self.workers.insert(request.worker, worker);
        self.review(cx);

        let reason_to_wait = self.reason_to_wait(cx, request);
        if matches!(reason_to_wait, None | Some(WorkerState::Starting)) {
            self.workers
                .insert(request.worker, Worker { expires_at: cx.now + request.lease, ..worker });
        }
        if let Some(state) = reason_to_wait {
            return Duty::Wait(state);
        }

        let active = self.active.get_or_insert(Active { worker: request.worker, term: None });
        let term = *active.term.get_or_insert_with(|| {
            self.progress.take_over();
            next_term
        });
        let is_new = request.knows != Some(Standing::Term(term));
        Duty::Work(Shift {
            term,
            generation: self.generation().unwrap_or_default(),
            cursor: is_new.then(|| self.progress.position().clone()),
            skips: self.control.iter().flat_map(|it| it.skips.iter().copied()).collect(),
        })
    }

    /// Shortens the lease of a worker that has probably died.
    pub(super) fn expire_worker(&mut self, worker: u64, at: Monotonic) {
        self.workers.entry(worker).and_modify(|it| it.expires_at = it.expires_at.min(at));
    }

    fn reason_to_wait(&self, cx: Context<'_>, request: &CheckIn) -> Option<WorkerState> {
        if let Some(obstacle) = cx.obstacle(request.ignores_partitions) {
            return Some(obstacle);
        }

        let is_other_active = self.active.is_some_and(|active| active.worker != request.worker);
        let head = self.head(cx.view);
        if is_other_active || head.is_some_and(|it| it.node != cx.view.members.me) {
            return Some(WorkerState::Standby);
        }
        let may_begin =
            self.control.is_some() && self.settles_at(cx).is_some_and(|at| at <= cx.now);
        (!may_begin || request.lease.is_zero()).then_some(WorkerState::Starting)
    }

    /// Returns the entry of the node that should work.
    fn head(&self, view: &View) -> Option<Entry> {
        self.live_queue(view).find(|entry| entry.obstacle.is_none())
    }

    fn settles_at(&self, cx: Context<'_>) -> Option<Monotonic> {
        let time = if cx.view.is_alone() { Duration::ZERO } else { SETTLE_TIME };
        self.queued_since.map(|since| since + time)
    }

    /// Returns why none of this node's workers can work.
    fn obstacle(&self, cx: Context<'_>) -> Option<WorkerState> {
        cx.obstacle(self.ignores_partitions())
    }

    /// Ends the leases and the shift that no longer hold.
    fn review(&mut self, cx: Context<'_>) {
        self.workers.retain(|_, worker| cx.now < worker.expires_at && !cx.is_stopping);

        let is_obstructed = self.obstacle(cx).is_some();
        let is_queued =
            !is_obstructed && self.own_entry(cx.view).is_some_and(|it| it.obstacle.is_none());
        self.queued_since = is_queued.then(|| self.queued_since.unwrap_or(cx.now));
        self.obstructed_since = is_obstructed.then(|| self.obstructed_since.unwrap_or(cx.now));

        let is_head =
            is_queued && self.head(cx.view).is_some_and(|it| it.node == cx.view.members.me);
        let may_work = |worker: &Worker| cx.obstacle(worker.ignores_partitions).is_none();
        self.active.take_if(|it| !is_head || !self.workers.get(&it.worker).is_some_and(may_work));
    }
}

/// What the node writes.
impl Consumer {
    /// Adds the values that are due to `writes`, and returns when to call this again.
    pub(super) fn update(
        &mut self,
        cx: Context<'_>,
        writes: &mut Vec<(Part, Vec<u8>)>,
    ) -> Option<Monotonic> {
        self.review(cx);
        if let Some(control) = self.control.as_ref().filter(|_| self.is_replaced && !cx.is_stopping)
        {
            writes.push((
                Part::Control,
                values::encode(&Control { created_after: None, ..control.clone() }),
            ));
            self.is_replaced = false;
        }

        if self.write_time(cx).is_some_and(|at| at <= cx.now) {
            self.write(cx, writes);
            // The new value causes an update at once, so this is only for a write that fails.
            return Some(cx.now + CHECKPOINT_INTERVAL);
        }
        self.next_update(cx)
    }

    pub(super) fn next_update(&self, cx: Context<'_>) -> Option<Monotonic> {
        // An obstacle may end without any input.
        let obstacle_check = self.obstructed_since.filter(|_| self.has_local_workers());
        Monotonic::earliest([
            self.write_time(cx),
            self.workers.values().map(|worker| worker.expires_at).min(),
            self.settles_at(cx).filter(|at| *at > cx.now),
            obstacle_check.map(|_| cx.now + SETTLE_TIME),
        ])
    }

    /// Returns the live part of the queue, with this node's entry as it should be.
    fn wanted_queue(&self, cx: Context<'_>) -> Vec<Entry> {
        let node = cx.view.members.me;
        let entry = Entry { node, workers: self.workers.len() as u32, obstacle: self.obstacle(cx) };
        let mut queue = Vec::from_iter(self.live_queue(cx.view));

        let keeps_place = |own: &Entry| entry.workers > 0 && own.obstacle == entry.obstacle;
        match queue.iter_mut().find(|other| other.node == node) {
            Some(own) if keeps_place(own) => *own = entry,
            _ => {
                queue.retain(|other| other.node != node);
                queue.extend((entry.workers > 0).then_some(entry));
            }
        }
        queue
    }

    /// Returns when the state has to be written, if it does.
    fn write_time(&self, cx: Context<'_>) -> Option<Monotonic> {
        self.control.as_ref()?;
        let me = cx.view.members.me;
        let entry = self.own_entry(cx.view);
        let after = |interval| self.written_at.map_or(cx.now, |at| at + interval);

        // A node that takes over also removes its predecessor, which would otherwise resume when it returns.
        let has_taken_over = self.head(cx.view).is_some_and(|head| head.node == me)
            && self
                .state
                .queue
                .iter()
                .take_while(|it| it.node != me)
                .any(|it| it.obstacle.is_none());
        let has_moved =
            entry != self.wanted_queue(cx).into_iter().find(|it| it.node == me) || has_taken_over;
        let has_progressed = self.progress.has_unsaved_work()
            || (self.active.is_some() && self.progress.has_skipped_far());

        let obstacle = Context { is_stopping: false, ..cx }.obstacle(self.ignores_partitions());
        if obstacle == Some(WorkerState::CutOff) {
            // Its values may be stale, so it writes only to let another node work.
            let is_in_the_way = entry.is_some_and(|entry| entry.obstacle.is_none());
            if is_in_the_way && cx.is_stopping && has_progressed {
                return Some(cx.now);
            }
            return self.obstructed_since.filter(|_| is_in_the_way).map(|it| it + STEP_DOWN_DELAY);
        }

        match (has_moved, has_progressed) {
            (false, false) => None,
            _ if cx.is_stopping => Some(cx.now),
            (true, _) if !self.has_local_workers() => Some(cx.now),
            (true, _) => Some(after(QUEUE_INTERVAL)),
            _ if cx.is_held => Some(cx.now + CHECKPOINT_INTERVAL),
            _ => Some(after(CHECKPOINT_INTERVAL)),
        }
    }

    fn ignores_partitions(&self) -> bool {
        self.workers.values().any(|worker| worker.ignores_partitions)
    }

    fn write(&mut self, cx: Context<'_>, writes: &mut Vec<(Part, Vec<u8>)>) {
        let queue = self.wanted_queue(cx);
        let generation = self.generation().unwrap_or_default();
        let checkpoint = |cursor: Cursor| Checkpoint { generation, cursor };
        let recent = checkpoint(self.progress.recent());

        // This state still has all recent positions, so that the base has time to spread.
        if self.active.is_some()
            && recent.cursor.positions().len() > RECENT_POSITIONS_MAX
            && self.base_written_at.is_none_or(|at| at + BASE_INTERVAL <= cx.now)
        {
            self.base_written_at = Some(cx.now);
            writes
                .push((Part::Base, values::encode(&checkpoint(self.progress.position().clone()))));
        }

        self.written_at = Some(cx.now);
        writes.push((Part::State, values::encode(&State { queue, recent })));
    }
}

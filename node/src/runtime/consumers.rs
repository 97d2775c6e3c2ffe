//! Connects the [table of consumers](crate::consumers) to the node.
//!
//! The loop feeds it the retained values and the members, and sends what it writes. Those sends bypass the send
//! window, because they are few, and a worker must not wait for them. A node whose cluster has no consumer keeps no table.

use std::collections::BTreeMap;
use std::time::Duration;

use crossbeam_channel::Sender;
use gossip_protocol::members::{self, State};
use gossip_protocol::{
    Cursor, Item, MessageId, Monotonic, Node, NodeId, Now, Origin, StartAt, Subscription, Topic,
};

use super::Runtime;
use super::admission::{Admitted, RELAYS};
use crate::consumers::{
    CHECK_IN_WAIT_MAX, Change, CheckIn, ConsumerError, Duty, Key, Members, Start, Table, Write,
    draw_id,
};

pub(crate) mod lag;
mod traffic;

use lag::Monitor;

/// The bounds of the time between two copies of the member table, which may be large.
const MEMBERS_INTERVAL_MIN: Duration = Duration::from_millis(50);
const MEMBERS_INTERVAL_MAX: Duration = Duration::from_secs(10);
/// The first release with consumers.
const FIRST_VERSION: [u32; 2] = [0, 4];

pub(crate) type Answer = Result<Duty, ConsumerError>;

/// The loop's side of all consumers.
#[derive(Debug)]
pub(crate) struct Consumers {
    pub(crate) table: Table,
    values: Subscription,
    /// What the table's members were copied from, and when.
    members_source: (Option<members::Cursor>, bool),
    members_read_at: Monotonic,
    are_members_stale: bool,
    /// The check-ins that wait for a change, by consumer and worker.
    waits: BTreeMap<(Key, u64), Wait>,
    /// A time that is no later than the end of any of them.
    waits_due: Option<Monotonic>,
    has_warned: bool,
    monitor: Monitor,
}

#[derive(Debug)]
struct Wait {
    request: CheckIn,
    until: Monotonic,
    reply: Sender<Answer>,
}

impl Runtime {
    /// Returns the consumers, with the node's latest values.
    pub(crate) fn consumers(&mut self) -> Result<(&mut Consumers, &mut Node), ConsumerError> {
        let now = self.clock.now();
        if self.consumers.is_none() {
            let members = members_of(&self.node).ok_or(ConsumerError::NoMemberTable)?;
            let mut consumers =
                Consumers::new(now, &self.node, members, Monitor::spawn(&self.queue));
            if self.admission.is_leaving {
                consumers.table.stop(now.monotonic);
            }
            self.consumers = Some(Box::new(consumers));
        }

        let consumers = self.consumers.as_mut().expect("it has just been set");
        consumers.read_values(now, &self.node);
        consumers.read_members(now, &mut self.node);
        Ok((consumers, &mut self.node))
    }

    /// Writes what is due, and answers the workers whose duty has changed.
    pub(super) fn serve_consumers(&mut self) {
        let is_needed = self.consumers.is_some() || self.node.has_reserved_values();
        let clock = self.clock;
        if is_needed && let Ok((consumers, node)) = self.consumers() {
            // Reading the values may have scheduled updates for the time of that.
            consumers.serve(clock.now(), node);
        }
    }

    /// Writes the last positions of this node's workers, and that they have left. Call it before the handover.
    pub(super) fn stop_consumers(&mut self, now: Now) {
        self.consumers.iter_mut().for_each(|consumers| consumers.table.stop(now.monotonic));
        self.serve_consumers();
    }

    /// Answers a worker, at once if its standing differs from what it knows.
    pub(crate) fn on_check_in(&mut self, mut request: CheckIn, reply: Sender<Answer>) {
        let now = self.clock.now();
        let (consumers, node) = match self.consumers() {
            Ok(both) => both,
            Err(error) => return drop(reply.try_send(Err(error))),
        };

        // An earlier wait would renew the lease of a worker that leaves.
        let id = (Key::of(&request.name), request.worker);
        consumers.waits.remove(&id);
        request.wait = request.wait.min(CHECK_IN_WAIT_MAX);
        let until = now.monotonic + request.wait;
        consumers.try_answer(now, node, Wait { request, until, reply });
    }

    pub(crate) fn on_worker_lost(&mut self, name: &str, worker: u64) {
        if let Some(consumers) = &mut self.consumers {
            consumers.waits.remove(&(Key::of(name), worker));
            consumers.table.on_worker_lost(self.clock.now().monotonic, name, worker);
        }
    }

    /// Makes an operator's change, whose values go to `saved` as those of any send do. Returns whether another node
    /// should confirm them.
    pub(crate) fn change_consumer(
        &mut self,
        name: &str,
        change: Change,
        saved: Sender<Admitted>,
    ) -> Result<bool, ConsumerError> {
        let now = self.clock.now();
        let (consumers, node) = self.consumers()?;
        let table = &consumers.table;

        let writes = match change {
            Change::Reset(start) => {
                table.reset(now.monotonic, name, cursor_at(now, node, &start), draw_id())?
            }
            Change::Skip(id) => {
                table.skip(now.monotonic, name, id, &Vec::from_iter(node.namesakes(id)))?
            }
            Change::Remove => table.remove(now.monotonic, name)?,
        };
        let ids = consumers.write(now, node, &writes)?;
        let has_other_members = consumers.table.has_other_members();
        self.admission.done.push((saved, Admitted { ids, refusal: None }));
        Ok(has_other_members)
    }
}

impl Consumers {
    fn new(now: Now, node: &Node, members: Members, monitor: Monitor) -> Self {
        let mut values = node.subscribe(Topic::RESERVED_PREFIX.parse().ok(), StartAt::Retained);
        values.match_prefix();
        Self {
            table: Table::new(now.monotonic, members, draw_id()),
            values,
            members_source: members_source(node),
            members_read_at: now.monotonic,
            are_members_stale: false,
            waits: BTreeMap::new(),
            waits_due: None,
            has_warned: false,
            monitor,
        }
    }

    pub(super) fn deadline(&self, node: &Node) -> Option<Monotonic> {
        // A timer or a flush may have changed these since the last turn.
        if self.members_source != members_source(node) {
            return Some(Monotonic(0));
        }
        Monotonic::earliest([self.table.deadline(), self.waits_due, Some(self.members_due())])
    }

    fn serve(&mut self, now: Now, node: &mut Node) {
        let is_due = |at: Option<Monotonic>| at.is_some_and(|at| at <= now.monotonic);
        if is_due(self.table.deadline()) {
            let mut writes = Vec::new();
            let changed =
                self.table.update(now.monotonic, node.is_held_for_only_copies(), &mut writes);
            writes.chunks(1).for_each(|write| self.write_or_warn(now, node, write));

            for key in changed {
                let waits = self.waits.extract_if((key, 0)..=(key, u64::MAX), |_, _| true);
                for (_, wait) in Vec::from_iter(waits) {
                    self.try_answer(now, node, wait);
                }
            }
        }

        if is_due(self.waits_due) {
            let ended = self.waits.extract_if(.., |_, wait| wait.until <= now.monotonic);
            for (_, wait) in Vec::from_iter(ended) {
                self.try_answer(now, node, wait);
            }
            self.waits_due = self.waits.values().map(|wait| wait.until).min();
        }
    }

    /// Checks a worker in, and keeps its request if that may wait longer.
    fn try_answer(&mut self, now: Now, node: &mut Node, mut wait: Wait) {
        let answer = self.check_in(now, node, &wait.request);
        let is_known =
            answer.as_ref().is_ok_and(|duty| wait.request.knows == Some(duty.standing()));
        if !is_known || wait.until <= now.monotonic {
            // The worker may have given up.
            return drop(wait.reply.try_send(answer));
        }

        wait.request.ack = None;
        self.waits_due = Monotonic::earliest([self.waits_due, Some(wait.until)]);
        self.waits.insert((Key::of(&wait.request.name), wait.request.worker), wait);
    }

    fn check_in(&mut self, now: Now, node: &mut Node, request: &CheckIn) -> Answer {
        let start = || cursor_at(now, node, &request.start);
        if let Some(write) = self.table.create(now.monotonic, request, start)? {
            self.write(now, node, &[write])?;
        }
        self.table.check_in(now.monotonic, request)
    }

    fn write(
        &mut self,
        now: Now,
        node: &mut Node,
        writes: &[Write],
    ) -> Result<Vec<MessageId>, ConsumerError> {
        let send = |write: &Write| node.send_retained(now, &write.topic, &write.payload, RELAYS);
        let ids: Result<_, _> = writes.iter().map(send).collect();
        self.read_values(now, node);
        Ok(ids?)
    }

    fn write_or_warn(&mut self, now: Now, node: &mut Node, writes: &[Write]) {
        let error = self.write(now, node, writes).err();
        if !std::mem::replace(&mut self.has_warned, error.is_some())
            && let Some(error) = error
        {
            tracing::warn!("cannot save the position or the workers of a consumer: {error}");
        }
    }

    fn read_values(&mut self, now: Now, node: &Node) {
        loop {
            let items = node.read(now, &mut self.values).items;
            if items.is_empty() {
                break;
            }
            for item in items {
                let Item::Message(value) = item else { continue };
                self.table.on_value(now.monotonic, &value.topic, value.stamp.time, &value.payload);
            }
        }

        if let Some(unknown) = node.unknown_values(&mut self.values) {
            self.table.set_unknown(now.monotonic, &unknown.topics);
        }
    }

    fn members_due(&self) -> Monotonic {
        let interval =
            if self.are_members_stale { MEMBERS_INTERVAL_MIN } else { MEMBERS_INTERVAL_MAX };
        self.members_read_at + interval
    }

    fn read_members(&mut self, now: Now, node: &mut Node) {
        let source = members_source(node);
        self.are_members_stale |= std::mem::replace(&mut self.members_source, source) != source;

        // Until the subscription has yielded all values, the table has not caught up either.
        let is_caught_up = node.has_fetched_all() && self.values.is_drained();
        if is_caught_up == self.table.is_caught_up() && now.monotonic < self.members_due() {
            return;
        }

        self.members_read_at = now.monotonic;
        self.are_members_stale = false;
        if let Some(members) = members_of(node)
            && let Some(write) =
                self.table.set_members(now.monotonic, Members { is_caught_up, ..members })
        {
            self.write_or_warn(now, node, &[write]);
        }
    }
}

/// Returns a value that changes with the members. A node that refuses someone else's value counts as caught up.
fn members_source(node: &Node) -> (Option<members::Cursor>, bool) {
    (node.members_revision(), node.has_fetched_all())
}

/// Returns the members as a node sees them that has yet to catch up, or `None` if it keeps no table.
fn members_of(node: &Node) -> Option<Members> {
    let members = node.member_table().ok()?.members;
    let info = node.member_info();
    let me = Origin { node: info.node, incarnation: info.incarnation };
    let others = members.into_iter().filter(|it| it.state == State::Alive && it.node != me.node);

    let mut old: Option<(NodeId, String)> = None;
    let mut live = BTreeMap::from([(me, info.name)]);
    for member in others {
        old = old.or_else(|| is_old(&member.version).then_some((member.node, member.version)));
        live.insert(Origin { node: member.node, incarnation: member.incarnation }, member.name);
    }

    let missing = node.missing_members().iter().map(|member| member.node).collect();
    Some(Members { me, live, missing, is_caught_up: false, old })
}

fn is_old(version: &str) -> bool {
    version.split('.').map_while(|number| number.parse::<u32>().ok()).lt(FIRST_VERSION)
}

fn cursor_at(now: Now, node: &Node, start: &Start) -> Cursor {
    let Start::Cursor(cursor) = start else {
        // Its first batches have the last id of each sender.
        let mut subscription = node.subscribe(None, StartAt::Now);
        let batches = std::iter::repeat_with(|| node.read(now, &mut subscription).skipped);
        return Vec::from_iter(batches.take_while(|skipped| !skipped.is_empty()).flatten()).into();
    };
    cursor.clone()
}

//! The simulated application on each node: what it sends, how it reads, and how it stops.
//!
//! Each application also checks the delivery guarantees from its own point of view, after every
//! step of its node.
//!
//! - A member's `number` equals its `id`, unless the scenario runs it under another node's number.
//!   It then neither saves nor restores messages.
//! - A *late* subscription starts during the run, and asks only for messages sent from then on.
//! - An *audit* runs the checks that are too expensive for every step.
//! - Times of type `u64` are virtual nanoseconds since the start of the simulation.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use gossip_protocol::{Event, Incarnation, Item, MessageId, Node, NodeId, Now, Topic};

use super::allowances::Allowance;
use super::disk::Disk;
use super::drain::Drain;
use super::history::{History, HistorySettings};
use super::holders::Holders;
use super::invariants::Sent;
use super::member::Member;
use super::observed::GRACE;
use super::retained::Values;
use super::subscriber::{Reading, Subscriber, describe};
use super::{Checks, Simulation, log_event, nanos};

/// How long an application waits for the replicas of a message.
const REPLICAS_TIMEOUT: Duration = Duration::from_secs(3);
/// The most messages of a load whose replicas are awaited at once. Each is polled in every step.
const LOADED_UNCONFIRMED_MAX: usize = 8;
/// The interval between two audits of one node.
const AUDIT_INTERVAL: Duration = Duration::from_millis(100);

/// The behaviour of the application on one node; see [`Simulation::set_application`].
///
/// The default reads all topics without delay, resumes its cursor after a restart, and does not
/// influence the node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Application {
    /// The topic of the messages that the application sends, unless [`Simulation::send_on`] names
    /// another.
    pub sends_on: Topic,
    /// The topic that it subscribes to; `None` for all.
    pub filter: Option<Topic>,
    /// The virtual time during which it reads nothing.
    pub stalled: Range<Duration>,
    /// Whether it reads from the beginning after a restart, instead of resuming its cursor.
    pub forgets_cursor: bool,
    /// Whether it keeps what it reads for [`Simulation::take_items`].
    pub keeps_items: bool,
    /// The minimum time between two saves of the node's store; setting it makes the node durable. A
    /// crash loses what arrived since the last save, and a graceful leave loses nothing.
    pub save_interval: Option<Duration>,
    /// Makes the node durable from its next start on, with a history. Not a stable API.
    #[doc(hidden)]
    pub history: Option<HistorySettings>,
    /// The virtual time during which its disk is restored from a backup at every start. The backup
    /// is taken just before the first of these starts.
    pub restores_backup: Range<Duration>,
    /// The number of replicas to wait for after each send. The wait lasts up to three seconds.
    pub replicas: usize,
    /// How long it may take to hand messages over before it leaves.
    pub hand_over_timeout: Duration,
    /// The virtual time at which it subscribes, to new messages only. With `None`, it subscribes at
    /// once and reads all messages.
    pub(crate) subscribes_at: Option<Duration>,
    /// Whether the network has been idle for a long time at `subscribes_at`. Every earlier message
    /// is then clearly older than the subscription, so reading such a message is a violation.
    pub(crate) is_after_rest: bool,
    /// Whether [`Action::Send`](super::Action::Send) sets or clears a retained value.
    pub(crate) retains: bool,
    /// The payload sizes of its feeds and its steady traffic; `None` for a short text.
    pub(crate) load_bytes: Option<Range<usize>>,
    /// The interval of its steady traffic: see [`Simulation::stream`].
    pub(crate) send_interval: Option<Duration>,
    /// The seeds through which a random scenario makes it join. All nodes have the same.
    pub(crate) seeds: Vec<u32>,
}

/// An [`Application`] and its state, which outlives the node.
#[derive(Debug, Default)]
pub(super) struct Running {
    pub(super) behaviour: Application,
    subscriber: Subscriber,
    /// A second subscriber, which reads and checks the retained values.
    pub(super) values: Values,
    pub(super) disk: Disk,
    /// The copy of `disk` that [`Application::restores_backup`] restores, once it has been taken.
    backup: Option<Disk>,
    /// The messages that lack replicas, each with the deadline for getting them.
    unconfirmed: Vec<(MessageId, u64)>,
    /// The final replica count of each message that has left `unconfirmed`. The next step checks
    /// these counts and removes them.
    replica_counts: Vec<(MessageId, usize)>,
    /// When the handover times out, if one is in progress.
    leaves_by: Option<u64>,
    /// The data needed to check the handover when it ends.
    drain: Option<Drain>,
    /// The peers that have been alive since the node started.
    peers_seen: BTreeSet<NodeId>,
    /// When the next audit is due.
    audit_at: u64,
    /// Since when the node has not been caught up.
    behind_since: Option<u64>,
}

/// The applications of all members, and what they share.
#[derive(Debug, Default)]
pub(super) struct Applications {
    running: Vec<Running>,
    holders: Holders,
}

impl Applications {
    /// Enables applications under `Checks::All`. Otherwise they stay disabled until a scenario sets
    /// one.
    pub(super) fn for_checks(checks: Checks) -> Option<Box<Self>> {
        (checks == Checks::All).then(Box::default)
    }

    /// The application of the member at `index`. A member without one gets the default.
    pub(super) fn of(&mut self, index: usize) -> &mut Running {
        if self.running.len() <= index {
            self.running.resize_with(index + 1, Running::default);
        }
        &mut self.running[index]
    }

    /// Polls the node for replica counts, and makes it leave once its handover has finished or
    /// timed out. Returns whether the node has begun to leave in this call.
    ///
    /// These calls may produce output, so they must precede the node's tick and flush.
    pub(super) fn drive(&mut self, index: usize, time: u64, node: &mut Node, now: Now) -> bool {
        let Running { behaviour, unconfirmed, replica_counts, leaves_by, drain, .. } =
            self.of(index);
        unconfirmed.retain(|&(id, until)| {
            let count = node.replicas(now, id, behaviour.replicas);
            let is_waiting = count < behaviour.replicas && time < until;
            if !is_waiting {
                replica_counts.push((id, count));
            }
            is_waiting
        });

        let leaves_now = leaves_by.take_if(|by| *by <= time || node.is_handed_over(now)).is_some();
        if leaves_now {
            if let Some(drain) = drain {
                drain.on_leave(node);
            }
            node.leave(now);
        }
        leaves_now
    }
}

impl Simulation {
    /// Replaces the application of a node. Its cursor and its saved messages stay.
    ///
    /// With [`Checks::All`], every node starts with the default application. Otherwise, nodes have
    /// none until the first call, which gives the default to all other nodes.
    pub fn set_application(&mut self, node: u32, application: Application) {
        let index = node as usize - 1;
        let running = self.applications.get_or_insert_default().of(index);
        if running.behaviour.subscribes_at != application.subscribes_at {
            running.subscriber = Subscriber::default();
        }
        running.behaviour = application;
        running.subscriber.unsubscribe();
        // Run one step of the node, so that the new application takes effect at once.
        self.ask(node, |_, _| ());
    }

    /// Gives a stopped node an empty disk. Its subscriber keeps its cursor.
    #[doc(hidden)]
    pub fn replace_disk(&mut self, node: u32) {
        let index = node as usize - 1;
        assert!(!self.members[index].is_alive(), "node {node} is running");
        self.members[index].history = None;
        self.applications.iter_mut().for_each(|all| all.of(index).disk = Disk::default());
    }

    /// Returns what a node's subscriber has read since the last call, if its application
    /// [keeps items](Application::keeps_items).
    pub fn take_items(&mut self, node: u32) -> Vec<Item> {
        let running = self.applications.as_mut().map(|all| all.of(node as usize - 1));
        running.map(|it| std::mem::take(&mut it.subscriber.items)).unwrap_or_default()
    }

    /// The result of [`Node::replicas`] at a node; 0 if the node is not up. A count that is too
    /// high is a violation, which the next step returns.
    pub fn replicas(&mut self, node: u32, id: MessageId, wanted: usize) -> usize {
        let count = self.ask(node, |node, now| node.replicas(now, id, wanted)).unwrap_or(0);
        self.checker.outages.confirmed.extend((count > 0).then_some(id));

        let index = node as usize - 1;
        if self.applications.is_some()
            && let Err(what) =
                Holders::check_replicas(&self.checker.observed, &self.members[index], id, count)
        {
            self.checker.violated(self.at, self.members[index].id, what);
        }
        count
    }

    /// Describes the first message that a subscriber has neither read nor seen reported as a gap,
    /// or returns `None` if there is none.
    ///
    /// A subscriber must account for every message that its node or a neighbour has received since
    /// it started, and its node must have caught up. Nodes without a neighbour are exempt.
    #[doc(hidden)]
    #[must_use]
    pub fn undelivered(&self) -> Option<String> {
        self.applications.as_ref()?;
        self.wrong_connectivity().or_else(|| self.undelivered_up_to(self.elapsed()))
    }

    /// Like [`Simulation::undelivered`], for the messages sent up to the time `mark`, and whether or
    /// not nodes have caught up.
    pub(crate) fn undelivered_up_to(&self, mark: Duration) -> Option<String> {
        let all = self.applications.as_ref()?;
        self.alive().find_map(|member| {
            let me = member.id.0;
            let neighbours = self.neighbours(member.id.0);
            let subscriber = &all.running.get(me as usize - 1)?.subscriber;
            let node = self.node(me).filter(|_| !neighbours.is_empty())?;

            let checker = &self.checker;
            let neighbours = || neighbours.iter().map(|it| &self.members[*it as usize - 1]);
            let listed = neighbours().flat_map(|it| it.node.as_deref()).flat_map(Node::last_listed);
            let listed: BTreeSet<MessageId> = listed.collect();

            let is_owed = |id: MessageId, sent: &Sent| {
                let stored_at = |it| checker.observed.stored_at(it, id);
                let holds = |it: &Member| it.node.as_ref().is_some_and(|node| node.holds(id));
                let knows = |it: &Member| it.node.as_ref().is_some_and(|node| node.knows(id));
                let mut informed = neighbours().filter(|it| knows(it) || stored_at(it).is_some());
                // An unnamed gap covers only what came before it.
                let is_covered = subscriber.unnamed_gap_at >= stored_at(member).or(Some(sent.at));
                let can_learn = stored_at(member).is_some()
                    || informed
                        .any(|it| holds(it) || listed.contains(&id) || !self.may_be_unlisted(it));
                node.knows(id) || (can_learn && !is_covered)
            };

            let mut open =
                checker.sent.iter().filter(|(id, it)| !subscriber.has_accounted_for(**id, it));
            let (id, _) = open.find(|(id, sent)| {
                sent.at <= nanos(mark)
                    && is_owed(**id, sent)
                    && !subscriber.waits_for_partition(self, member, id.origin)
            })?;
            Some(format!("node {me} has neither delivered {id} nor reported a gap"))
        })
    }

    pub(super) fn running(&self, node: u32) -> Option<&Running> {
        self.applications.as_ref()?.running.get(node as usize - 1)
    }

    /// The default topic of a node's messages: see [`Application::sends_on`].
    pub(super) fn topic_of(&self, node: u32) -> Topic {
        self.running(node).map(|it| it.behaviour.sends_on.clone()).unwrap_or_default()
    }

    /// Whether a node's application sends retained values instead of ordinary messages.
    pub(super) fn retains(&self, node: u32) -> bool {
        self.running(node).is_some_and(|it| it.behaviour.retains)
    }

    /// Prepares the disk of a member that is about to start. Returns the incarnation saved on it,
    /// or 0 if there is none.
    pub(super) fn open_disk(&mut self, index: usize) -> Incarnation {
        let Some(all) = &mut self.applications else { return 0 };
        let Running { behaviour, disk, backup, .. } = all.of(index);
        // A real node saves its incarnation as soon as it starts. The incarnation therefore
        // survives even a crash that loses unsaved messages.
        if disk.is_used() || behaviour.save_interval.is_some() {
            disk.incarnation = self.members[index].incarnation;
        }
        if behaviour.restores_backup.contains(&Duration::from_nanos(self.at)) {
            *disk = backup.get_or_insert_with(|| disk.clone()).clone();
        }
        disk.incarnation
    }

    /// Restores the messages of a node that has just started.
    pub(super) fn start_application(&mut self, index: usize) {
        let member = &mut self.members[index];
        let Some(all) = &mut self.applications else { return };
        let now = member.now(self.at);
        let has_own_number = member.number == member.id;
        let running = all.of(index);
        let Some(node) = &mut member.node else { return };

        running.values = Values::default();
        running.behind_since = None;
        running.subscriber.on_start(running.behaviour.forgets_cursor);

        if has_own_number {
            node.restore_members(&running.disk.members);
        }
        if let Some(settings) = running.behaviour.history {
            member.history.get_or_insert_with(|| Box::new(History::new(settings, self.at)));
            node.keep_history();
        }
        if running.disk.is_used() && has_own_number {
            if let Err(error) = running.disk.restore(node, now) {
                self.checker.violated(self.at, member.id, format!("was not restored: {error}"));
            }
            running.subscriber.latest_seen = self.checker.restored(self.at, member);
        }
        if let Some((history, node)) = member.history.as_mut().zip(member.node.as_mut()) {
            history.on_start(node, now);
        }
    }

    /// Records a message that a node has just accepted for broadcast, starts the wait for its
    /// replicas, and checks its stamp (its hybrid logical clock timestamp).
    pub(super) fn on_accepted(&mut self, index: usize, id: MessageId) {
        let Some(all) = &mut self.applications else { return };
        all.holders.on_accepted(index, id);
        let running = all.of(index);
        let has_room = running.behaviour.load_bytes.is_none()
            || running.unconfirmed.len() < LOADED_UNCONFIRMED_MAX;
        if running.behaviour.replicas > 0 && has_room {
            running.unconfirmed.push((id, self.at + nanos(REPLICAS_TIMEOUT)));
        }
        let stamped = running.subscriber.on_accepted(&self.checker.sent, id);
        if let Err(what) = stamped.and(self.check_predecessor(&self.members[index], id)) {
            self.checker.violated(self.at, self.members[index].id, what);
        }
    }

    /// Starts or continues a handover, and returns true. Returns false if the member has no
    /// application or its handover timeout is zero; the caller must then make the node leave at
    /// once.
    pub(super) fn hand_over(&mut self, index: usize) -> bool {
        let Some(all) = &mut self.applications else { return false };
        let timeout = all.of(index).behaviour.hand_over_timeout;
        if timeout.is_zero() {
            return false;
        }

        if !self.members[index].leaving && all.of(index).leaves_by.is_none() {
            all.of(index).leaves_by = Some(self.at + nanos(timeout));
            let node = self.members[index].node.as_ref();
            let held = self.checker.sent.keys().filter(|id| node.is_some_and(|it| it.holds(**id)));
            let unavailable = self.members.iter().enumerate().filter(|(index, member)| {
                let is_handing_over =
                    all.running.get(*index).is_some_and(|it| it.leaves_by.is_some());
                !member.is_alive() || member.leaving || is_handing_over
            });
            let drain = Drain::new(
                node.map(|it| &**it),
                held.copied().collect(),
                unavailable.map(|(_, it)| it),
            );
            all.of(index).drain = Some(drain);
        }

        self.drive(index, |node, now, _| node.hand_over(now));
        true
    }

    /// Lets a member's application read and save after a flush, and checks the results.
    pub(super) fn run_application(&mut self, index: usize) {
        // Taken out, so that the checks can look at the rest of the simulation.
        let Some(mut all) = self.applications.take() else { return };
        let result = self.try_application(&mut all, index);
        if let Err(what) = result.and(self.check_alert(&mut all.of(index).subscriber, index)) {
            self.checker.violated(self.at, self.members[index].id, what);
        }
        self.applications = Some(all);
    }

    /// Observes a member without message events before a flush that may make it forget ids.
    pub(super) fn observe_before_flush(&mut self, index: usize) {
        let member = &self.members[index];
        let observed = &self.checker.observed;
        if member.is_silent
            && observed.senders.len() > observed.limit(member)
            && let Err(what) = self.observe_step(index)
        {
            self.checker.violated(self.at, self.members[index].id, what);
        }
    }

    /// Records what a member has stored and given up in a step, and checks its gaps.
    fn observe_step(&mut self, index: usize) -> Result<(), String> {
        let Self { members, checker, out, .. } = self;
        let member = &members[index];
        let storable = checker.sent.iter().filter(|(_, sent)| !sent.is_too_large_for(member));
        let has_unobserved =
            checker.observed.on_step(self.at, member, &out.events, storable.map(|(id, _)| *id))?;
        self.allowances.grant(Allowance::EvictedUnobserved, has_unobserved);
        self.observe_gaps(index)
    }

    fn observe_gaps(&mut self, index: usize) -> Result<(), String> {
        let checker = &mut self.checker;
        let gaps = checker.observed.take_gaps(self.at, &self.members[index], &checker.sent);
        if self.checker.checks != Checks::All {
            return Ok(());
        }
        gaps.iter().try_for_each(|gap| self.check_reported(&self.members[index], gap))
    }

    /// The body of [`Self::run_application`]. An error describes a violated invariant.
    fn try_application(&mut self, all: &mut Applications, index: usize) -> Result<(), String> {
        let time = self.at;
        let is_audit = all.of(index).audit_at <= time;
        if is_audit {
            all.of(index).audit_at = time + nanos(AUDIT_INTERVAL);
            self.observe_links(index);
        }
        self.observe_step(index)?;
        if is_audit {
            self.check_evictions(index)?;
        }

        let confirmed = all.of(index).replica_counts.iter().filter(|(_, count)| *count > 0);
        self.checker.outages.confirmed.extend(confirmed.map(|(id, _)| *id));

        let Self { ref members, ref checker, ref out, .. } = *self;
        let member = &members[index];
        let Some(node) = member.node.as_deref() else { return Ok(()) };
        let Running { disk, behind_since, .. } = all.of(index);
        self.check_caught_up(member, disk.is_used(), behind_since)?;
        self.check_ended_waits(all.of(index), index)?;

        let Running { behaviour, subscriber, values, disk, .. } = all.of(index);
        if behaviour.save_interval.is_some_and(|interval| disk.saved_at + nanos(interval) <= time)
            && member.number == member.id
        {
            disk.save(node, time);
        }
        let is_durable = behaviour.save_interval.is_some() || member.history.is_some();
        if is_audit && is_durable && member.number == member.id {
            disk.members = node.save_members();
        }
        let timeout_max = self.gap_timeout_max(node.options());
        subscriber.on_step(node, time, timeout_max, &checker.sent, &out.events);
        if checker.has_values {
            values.on_step(node, member.now(time), &checker.sent, is_audit)?;
        }

        let elapsed = Duration::from_nanos(time);
        let has_subscribed = behaviour.subscribes_at.is_none_or(|at| at <= elapsed);
        if has_subscribed && !behaviour.stalled.contains(&elapsed) {
            self.read_subscription(subscriber, behaviour, index)?;
            while self.members[index].node.as_mut().is_some_and(|it| subscriber.end_replay(it)) {
                // What the node has learnt may be a gap, which it must report first.
                self.observe_gaps(index)?;
                self.read_subscription(subscriber, behaviour, index)?;
            }
            if is_audit {
                subscriber.check_delay(self, &self.members[index])?;
            }
        } else {
            subscriber.on_stalled();
        }

        if is_audit && self.config.spreading.repair {
            self.check_only_copies(&mut all.holders, index)?;
        }
        Ok(())
    }

    /// Checks the replica counts and the handover that have ended since the last step.
    fn check_ended_waits(&self, running: &mut Running, index: usize) -> Result<(), String> {
        for (id, count) in std::mem::take(&mut running.replica_counts) {
            Holders::check_replicas(&self.checker.observed, &self.members[index], id, count)?;
        }

        running.peers_seen.extend(self.out.events.iter().filter_map(|event| match event {
            Event::PeerAlive { node } => Some(*node),
            _ => None,
        }));
        if let Some(drain) = running.drain.take_if(|drain| drain.is_over())
            && self.config.spreading.repair
        {
            drain.check(self, index, &running.peers_seen)?;
        }
        Ok(())
    }

    /// Lets a member's subscriber read all that is ready, and checks the gaps that it reads.
    fn read_subscription(
        &mut self,
        subscriber: &mut Subscriber,
        behaviour: &Application,
        index: usize,
    ) -> Result<(), String> {
        let time = self.at;
        let member = &self.members[index];
        let Some(node) = member.node.as_deref() else { return Ok(()) };

        if behaviour.subscribes_at.is_some() {
            let has_jump = self.checker.observed.restored_after_jump_at.is_some();
            subscriber.update_late(time, member.now(time), behaviour.is_after_rest, has_jump);
        }

        let may_forget = self.has_many_senders(member);
        let mut gaps = Vec::new();
        let on_item = |item: &Item| {
            if let Item::Gap(gap) = item {
                gaps.push(*gap);
            }
            log_event(&mut self.trace, time, || format!("{} reads {}", member.id, describe(item)));
        };
        let reading = Reading {
            filter: behaviour.filter.as_ref(),
            keeps_items: behaviour.keeps_items,
            sent: &self.checker.sent,
            tally: &self.allowances,
            may_forget,
            history: member.history.as_deref(),
        };
        subscriber.read(node, time, member.now(time), reading, on_item)?;

        gaps.iter().try_for_each(|gap| self.check_read(member, subscriber, gap))?;
        subscriber.gaps.extend(gaps);
        if subscriber.unnamed_gap_at == Some(time) && !self.may_be_unnamed() {
            return Err("read an unnamed gap, although every sender can be named".into());
        }
        Ok(())
    }

    /// Checks how a member treats its own messages while a peer still needs them.
    fn check_only_copies(&self, holders: &mut Holders, index: usize) -> Result<(), String> {
        let member = &self.members[index];
        let observed = &self.checker.observed;
        holders.check_unshared(observed, &self.members, index)?;

        let evicted = holders.take_evicted(observed, member);
        if let Some(id) = evicted.iter().find(|id| !self.may_evict_only_copy(member, **id)) {
            return Err(format!("evicted the only copy of {id} for the messages of others"));
        }

        // After a fault, a link is suspected until heartbeats have shown that it works both ways.
        let links = self.working_links(member).filter(|(_, since)| since + nanos(GRACE) <= self.at);
        let alive = self.neighbours(member.id.0);
        let neighbours = links.map(|(peer, _)| peer).filter(|peer| alive.contains(&peer.id.0));
        let (evicted, neighbours) = holders.audit_own(member, neighbours.collect());
        for (id, peer) in evicted.iter().flat_map(|id| neighbours.iter().map(move |it| (*id, *it)))
        {
            if !observed.has_ever_stored(peer, id)
                && !peer.history.as_ref().is_some_and(|history| history.ever.contains(&id))
                && !self.may_refuse(peer, id)
                && !self.may_evict_only_copy(member, id)
            {
                return Err(format!(
                    "evicted {id} for the messages of others, but node {} lacks it",
                    peer.id
                ));
            }
        }
        Ok(())
    }

    /// Stops the application of a member whose node is about to end.
    pub(super) fn end_application(&mut self, index: usize, is_graceful: bool) {
        let member = &self.members[index];
        let Some(all) = &mut self.applications else { return };
        let Some(node) = member.node.as_deref() else { return };

        if self.config.spreading.repair
            && let Err(what) =
                all.holders.check_unshared(&self.checker.observed, &self.members, index)
        {
            self.checker.violated(self.at, member.id, what);
        }

        let running = all.of(index);
        if is_graceful && running.behaviour.save_interval.is_some() && member.number == member.id {
            running.disk.save(node, self.at);
            running.disk.members = node.save_members();
        }
        let member = &mut self.members[index];
        if let Some((history, node)) = member.history.as_mut().zip(member.node.as_mut()) {
            history.on_stop(self.at, node, &mut running.disk, is_graceful);
        }
        running.unconfirmed.clear();
        running.peers_seen.clear();
        running.leaves_by = None;
        running.drain = None;
    }
}

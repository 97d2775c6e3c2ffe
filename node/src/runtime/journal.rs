//! Copies the node's store to the data directory, on a worker thread.
//!
//! One transaction is in progress at a time, and the next one takes whatever has arrived meanwhile
//! (group commit). The node's store itself serves as the queue of unsaved messages, so a slow disk
//! costs no memory and never delays relaying. Only the replies to senders wait.
//!
//! With a *commit interval*, they do not wait either. A transaction then begins once the oldest
//! unsaved change is that old, or a batch is full. The interval is a bound: senders are held while a
//! message is more than [`OVERDUE_MAX`] overdue, or the next would be at the disk's current rate.
//!
//! A write that takes too long is *stalled*. It cannot be cancelled, so it counts as failed until
//! it returns.
//!
//! Messages are numbered by their *index*, which rises by one for each message that the node
//! stores. The store and the disk each hold a contiguous range of indexes. *Pruning* records that the
//! store has evicted the oldest, which the next start then leaves to the [history]. It costs two more
//! syncs, so it is rare. A *read mark* records that a message has been shown to a user. A *sender* is a
//! local client that waits for its messages to be saved.
//!
//! Pruning also copies the messages that stay after their turn for eviction to the database. Say a node with
//! a full store fetches an old backlog. Eviction passes over the node's newer messages, which take up to
//! 13/16 of the retention. So they are copied a batch at a time, and the pruning waits for the last.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use crossbeam_channel::{RecvTimeoutError, Sender};
use gossip_protocol::history::Fetched;
use gossip_protocol::members::{self, Tags};
use gossip_protocol::{Monotonic, Node, Now, PeerState};

use super::admission::{Admission, Admitted, Refusal, SAVE_TIMEOUT};
use super::clock::{self, Clock};
use super::command_queue::CommandQueue;
use super::{Runtime, UnrelatedKeysError};
use crate::storage::{Batch, Checkpoint, DataDir, Identity};

mod backlog;
mod history;
mod pages;
#[cfg(feature = "control")]
mod tags;
#[cfg(test)]
mod tests;
mod values;
mod worker;

use backlog::Backlog;
use history::HistoryUpkeep;
use pages::Pages;
use values::SavedValues;
use worker::{Worker, Written};

/// How long changes that no sender waits for may accumulate without a commit interval. The delay is
/// safe because peers have the messages too.
const LAZY_INTERVAL: Duration = Duration::from_millis(100);
/// The interval for retrying a failed write, pruning for another reason than eviction, and checking for
/// changed neighbours.
const SLOW_INTERVAL: Duration = Duration::from_secs(1);
/// The disk is pruned once a start would load one evicted message for this many stored ones, or for half as
/// many within [`LAZY_INTERVAL`] of the last time.
const PRUNE_DIVISOR: u64 = 8;
/// The maximum messages and bytes per transaction. They are limited because the loop relays nothing
/// while it copies a batch.
const BATCH_MESSAGES: usize = 16_384;
const BATCH_BYTES: usize = 4 << 20;
/// How far the disk may fall behind the commit interval.
const OVERDUE_MAX: Duration = Duration::from_secs(5);
/// A transaction is stalled after this time.
const WRITE_TIMEOUT: Duration = Duration::from_secs(8);
/// How long a stopping node may take to save its backlog and close the database.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(20);
/// A deadline that has always passed.
const AT_ONCE: Monotonic = Monotonic(0);

/// The loop's side of the data directory.
#[derive(Debug)]
pub(super) struct Journal {
    path: PathBuf,
    worker: Worker,
    /// For the messages of the next batch.
    buffer: Vec<u8>,
    history: HistoryUpkeep,
    /// `None` if the node keeps no history.
    pages: Option<Pages>,
    /// The indexes of the messages that a start would load.
    saved: Range<u64>,
    /// The retained values that are saved separately from those messages.
    values: SavedValues,
    /// The transaction in progress.
    writing: Option<Transaction>,
    /// When the latest transaction began.
    write_started_at: Monotonic,
    /// How long the last finished transaction took.
    write_time: Duration,
    /// Whether the log has said that senders are held, since the disk last kept up.
    has_warned_of_hold: bool,
    /// Whether the latest [`Journal::serve`] has given the node something to send, or may have ended a wait.
    needs_turn: bool,
    /// When the oldest unsaved change began waiting for a transaction.
    unsaved_since: Option<Monotonic>,
    backlog: Backlog,
    /// Whether the next transaction has a change that must not wait for the commit interval.
    is_urgent: bool,
    is_closing: bool,
    /// When the disk was last pruned.
    pruned_at: Monotonic,
    /// [`Node::store_revision`] at that time.
    pruned_revision: u64,
    identity: Identity,
    is_identity_saved: bool,
    identity_checked_at: Monotonic,
    /// [`Node::members_revision`] of the members in the identity.
    members_revision: Option<members::Cursor>,
    /// The tags that the node was started with, before the saved changes.
    #[cfg_attr(not(feature = "control"), allow(dead_code, reason = "only clients save tags"))]
    configured_tags: Tags,
    /// Who waits for the result of the next transaction.
    waiters: Vec<Sender<Result<(), String>>>,
    /// The indexes of the messages that were marked as read, if that mark is not on disk yet.
    unsaved_marks: BTreeSet<u64>,
    /// The replies that wait for the disk, oldest first.
    replies: VecDeque<Reply>,
    /// Why the latest transaction failed or is stalled.
    error: Option<String>,
}

/// What the journal remembers about a transaction until the worker reports its result.
#[derive(Debug, Default)]
struct Transaction {
    /// The indexes that are on disk if the transaction succeeds.
    saved: Range<u64>,
    /// The read marks in the transaction, which must be written again if it fails.
    marks: Vec<u64>,
    has_identity: bool,
    /// Whether it was made for a node that has been replaced since.
    is_outdated: bool,
    waiters: Vec<Sender<Result<(), String>>>,
}

/// A reply that waits until its messages are on disk.
#[derive(Debug)]
struct Reply {
    /// The reply is sent once `Journal::saved` extends to this index.
    end: u64,
    /// When the reply fails: [`SAVE_TIMEOUT`] after it was queued.
    until: Monotonic,
    sender: Sender<Admitted>,
    admitted: Admitted,
}

impl Runtime {
    /// Starts saving to `directory`, which holds `identity`, the messages at `saved`, and the
    /// retained values with the indexes `values`.
    pub(crate) fn open_storage(
        &mut self,
        mut directory: DataDir,
        identity: Identity,
        saved: Range<u64>,
        values: BTreeSet<u64>,
        configured_tags: Tags,
    ) -> io::Result<()> {
        let queue = Arc::downgrade(&self.queue);
        let history = self.node.has_history().then(|| directory.reader());
        let changes = directory.take_changes();

        let mut journal =
            Journal::open(directory, identity, saved, &self.node, Weak::clone(&queue))?;
        journal.values = SavedValues::new(values, journal.saved.start);
        journal.configured_tags = configured_tags;
        journal.pages = history.clone().map(|history| Pages::spawn(history, queue)).transpose()?;

        journal.history.on_changes(self.clock.now(), &mut self.node, changes);

        self.journal = Some(Box::new(journal));
        self.readers.history = history.map(|history| Arc::new(history) as _);
        self.admission.waits_for_disk = self.node.options().commit_interval.is_zero();
        self.node.report_storage(Ok(()));
        Ok(())
    }
}

impl Journal {
    fn open(
        directory: DataDir,
        identity: Identity,
        saved: Range<u64>,
        node: &Node,
        queue: Weak<CommandQueue>,
    ) -> io::Result<Self> {
        Ok(Self {
            path: directory.path().to_owned(),
            worker: Worker::spawn(directory, queue)?,
            buffer: Vec::new(),
            history: HistoryUpkeep::default(),
            pages: None,
            saved,
            values: SavedValues::default(),
            writing: None,
            write_started_at: Monotonic(0),
            write_time: Duration::ZERO,
            has_warned_of_hold: false,
            needs_turn: false,
            unsaved_since: None,
            backlog: Backlog::new(node),
            is_urgent: false,
            is_closing: false,
            pruned_at: Monotonic(0),
            pruned_revision: 0,
            identity,
            is_identity_saved: true,
            identity_checked_at: Monotonic(0),
            members_revision: None,
            configured_tags: Tags::new(),
            waiters: Vec::new(),
            unsaved_marks: BTreeSet::new(),
            replies: VecDeque::new(),
            error: None,
        })
    }

    #[cfg(feature = "control")]
    pub(super) fn mark_read(&mut self, indexes: impl Iterator<Item = u64>) {
        self.unsaved_marks.extend(indexes.inspect(|index| self.values.on_read(*index)));
    }

    /// Notes the node's number, incarnation, stamp clock, neighbours and members, which may have changed.
    pub(super) fn update_identity(&mut self, node: &Node) {
        let info = node.member_info();
        let alive = info.peers.iter().filter(|peer| peer.state == PeerState::Alive);
        let mut identity =
            self.identity.updated(info.node, info.incarnation, node.save_clock(), alive);
        if self.members_revision != node.members_revision() {
            self.members_revision = node.members_revision();
            identity.members = node.save_members();
        }

        // A new incarnation is in the ids that senders get.
        self.is_urgent |= identity.incarnation != self.identity.incarnation;
        if identity != self.identity {
            self.identity = identity;
            self.is_identity_saved = false;
        }
    }

    /// Saves the fingerprints of new keys at once, because the next start may have only those. Fails
    /// if they are another cluster's.
    pub(super) fn change_keys(
        &mut self,
        fingerprints: Vec<String>,
    ) -> Result<(), UnrelatedKeysError> {
        if !self.identity.accepts(&fingerprints) {
            return Err(UnrelatedKeysError);
        }

        if fingerprints != self.identity.fingerprints {
            self.identity.fingerprints = fingerprints;
            self.is_identity_saved = false;
            self.is_urgent = true;
        }
        Ok(())
    }

    /// Begins to save what is left, because the process may be killed before its handover ends.
    pub(super) fn on_shutdown(&mut self, node: &Node) {
        self.update_identity(node);
        self.is_urgent = true;
    }

    /// Fails the waiting senders and discards the history, because the node's store was replaced.
    pub(super) fn on_node_replaced(&mut self, node: &mut Node) {
        let reason = "the node had to change its number before the message was saved";
        self.fail_replies(self.replies.len(), reason);
        self.history.is_outdated = true;
        self.writing.iter_mut().for_each(|writing| writing.is_outdated = true);
        node.report_storage(self.error.clone().map_or(Ok(()), Err));
    }

    /// Queues the replies of `admission` until their messages are saved, and starts the next
    /// transaction if it is due.
    pub(super) fn serve(&mut self, time: Now, node: &mut Node, admission: &mut Admission) {
        let now = time.monotonic;
        self.needs_turn = self.pages.as_ref().is_some_and(|pages| pages.serve(time, node));
        if admission.waits_for_disk {
            self.take_replies(now, node, admission);
        }

        if self.writing.is_some() {
            match self.worker.results.try_recv() {
                Ok(written) => {
                    self.write_time = now.since(self.write_started_at);
                    self.on_written(time, node, written);
                }
                Err(_) if self.error.is_none() && self.stalls_at() <= now => self.on_stalled(),
                Err(_) => {}
            }
        }
        if admission.storage_error != self.error {
            node.report_storage(self.error.clone().map_or(Ok(()), Err));
            admission.storage_error.clone_from(&self.error);
        }
        self.send_replies(now);

        if self.identity_checked_at + SLOW_INTERVAL <= now {
            self.identity_checked_at = now;
            self.update_identity(node);
        }

        let is_timed = match &self.writing {
            None => self.has_unsaved(node),
            // A commit interval bounds the age of what a crash loses, so it runs during a write too.
            Some(writing) => !admission.waits_for_disk && node.stored().end > writing.saved.end,
        };
        if is_timed {
            self.unsaved_since.get_or_insert(now);
        }
        if self.next_write(node).is_some_and(|due| due <= now) {
            self.start_write(time, node);
        } else if self.next_measurement().is_some_and(|due| due <= now) {
            self.start_measurement(time, node);
        }

        // The senders are served before the journal, so their release needs another turn of the loop.
        let was_holding = node.holds_for_disk();
        self.check_lag(now, node);
        self.needs_turn |= was_holding && !node.holds_for_disk();
    }

    /// Reports the age of the oldest unsaved message, and holds the senders if the disk is too far
    /// behind the commit interval. Call this before they are served, too.
    pub(super) fn check_lag(&mut self, now: Monotonic, node: &mut Node) {
        let interval = node.options().commit_interval;
        let age = node.oldest_arrival_from(self.saved.end).map(|at| now.since(at));
        let age = age.unwrap_or_default();
        let lag = age.saturating_sub(interval).max(self.time_for_backlog(now, node));

        let holds_senders = !interval.is_zero() && lag > OVERDUE_MAX;
        node.report_unsaved(age, holds_senders);

        if holds_senders && !self.has_warned_of_hold {
            let path = self.path.display();
            tracing::warn!("holding senders: data directory {path} is behind the commit interval");
        }
        self.has_warned_of_hold = holds_senders || (self.has_warned_of_hold && age > interval);
    }

    /// Estimates how long the full batches that wait will take, with the transaction in progress.
    /// The age alone would not do: the last message of a burst is young while the first is saved.
    fn time_for_backlog(&self, now: Monotonic, node: &Node) -> Duration {
        let Some(writing) = &self.writing else { return Duration::ZERO };
        let write_time = self.write_time.max(now.since(self.write_started_at));
        match self.backlog.full_batches(node, writing.saved.end) {
            0 => Duration::ZERO,
            batches => write_time.saturating_mul(batches.saturating_add(1)),
        }
    }

    /// Takes the replies that report accepted messages, which have to wait for the disk.
    fn take_replies(&mut self, now: Monotonic, node: &Node, admission: &mut Admission) {
        let must_wait = |(_, admitted): &mut (_, Admitted)| {
            !admitted.ids.is_empty() && !matches!(admitted.refusal, Some(Refusal::Storage(_)))
        };
        let accepted = admission.done.extract_if(.., must_wait);
        let end = node.stored().end;
        let until = now + SAVE_TIMEOUT;
        let replies = accepted.map(|(sender, admitted)| Reply { end, until, sender, admitted });
        self.replies.extend(replies);
    }

    /// Returns when to call [`Journal::serve`] at the latest.
    pub(super) fn deadline(&self, node: &Node) -> Option<Monotonic> {
        match self.writing {
            _ if self.needs_turn => Some(AT_ONCE),
            Some(_) => self.error.is_none().then(|| self.cap_at_reply_timeout(self.stalls_at())),
            None => Monotonic::earliest([self.next_write(node), self.next_measurement()]),
        }
    }

    /// Returns when the transaction in progress counts as stalled.
    fn stalls_at(&self) -> Monotonic {
        self.write_started_at + WRITE_TIMEOUT
    }

    /// Returns `until`, or the deadline of a waiting sender if that is earlier.
    fn cap_at_reply_timeout(&self, until: Monotonic) -> Monotonic {
        self.replies.front().map_or(until, |reply| reply.until.min(until))
    }

    /// Returns when the next transaction is due, or `None` if one is in progress or there is
    /// nothing to write.
    fn next_write(&self, node: &Node) -> Option<Monotonic> {
        if self.writing.is_some() {
            None
        } else if self.error.is_some() {
            Some(self.write_started_at + SLOW_INTERVAL)
        } else if node.has_fetched() {
            Some(AT_ONCE)
        } else {
            Monotonic::earliest([self.next_save(node), self.history.upkeep_at])
        }
    }

    /// Returns when the free space is to be measured. After an error, each retry does that.
    fn next_measurement(&self) -> Option<Monotonic> {
        self.history.measure_at.filter(|_| self.writing.is_none() && self.error.is_none())
    }

    /// Returns when the node's own changes are due.
    fn next_save(&self, node: &Node) -> Option<Monotonic> {
        let interval = node.options().commit_interval;
        if !self.replies.is_empty() || self.history.is_outdated {
            Some(AT_ONCE)
        } else if !self.has_unsaved(node) {
            self.needs_pruning(node).then(|| self.pruned_at + SLOW_INTERVAL.max(interval))
        } else if self.is_urgent || self.backlog.is_full(node, self.saved.end) {
            Some(AT_ONCE)
        } else {
            // Writing at once would compete for the processor with the message being relayed.
            let delay = if interval.is_zero() { LAZY_INTERVAL } else { interval };
            Some(self.unsaved_since.unwrap_or_default() + delay)
        }
    }

    fn needs_pruning(&self, node: &Node) -> bool {
        let has_evicted = node.stored().start > self.saved.start;
        (self.is_closing && has_evicted)
            || self.history.awaits_pruning(node)
            || node.store_revision() != self.pruned_revision
    }

    fn has_unsaved(&self, node: &Node) -> bool {
        node.stored().end > self.saved.end
            || !self.unsaved_marks.is_empty()
            || !self.is_identity_saved
    }

    /// Passes the next transaction to the worker.
    fn start_write(&mut self, now: Now, node: &mut Node) {
        let mut saved = self.saved.clone();
        let checkpoint = self.make_checkpoint(now.monotonic, node, &mut saved);

        let first = saved.end;
        let mut messages = std::mem::take(&mut self.buffer);
        saved.end = node.pack_messages(first, BATCH_MESSAGES, BATCH_BYTES, &mut messages);
        let fetched = if self.error.is_none() { node.take_fetched(now) } else { Vec::new() };
        self.needs_turn |= !fetched.is_empty();

        // A backlog that did not fit is written next, without another wait.
        if saved.end == node.stored().end {
            self.unsaved_since = None;
            self.is_urgent = false;
        }
        self.backlog.on_taken(node, first..saved.end);

        let transaction = Transaction {
            saved,
            marks: checkpoint.read.clone(),
            has_identity: checkpoint.identity.is_some(),
            is_outdated: false,
            waiters: std::mem::take(&mut self.waiters),
        };
        let upkeep = self.history.upkeep(now, node);
        let batch = Batch { checkpoint, upkeep, first, messages, fetched: Vec::new() };
        self.submit(now, node, transaction, (batch, fetched));
    }

    /// Passes an empty transaction to the worker, which only updates the history's limit. Unsaved changes keep
    /// waiting for their commit interval.
    fn start_measurement(&mut self, now: Now, node: &mut Node) {
        let transaction = Transaction { saved: self.saved.clone(), ..Transaction::default() };
        let batch = Batch { upkeep: self.history.upkeep(now, node), ..Batch::default() };
        self.submit(now, node, transaction, (batch, Vec::new()));
    }

    fn submit(
        &mut self,
        now: Now,
        node: &mut Node,
        transaction: Transaction,
        work: (Batch, Vec<Fetched>),
    ) {
        self.writing = Some(transaction);
        self.write_started_at = now.monotonic;

        if self.worker.batches.try_send(work).is_err() {
            let mut written = Written::default();
            (written.error, written.changes.end) =
                (Some("the storage thread has stopped".into()), self.saved.end);
            self.on_written(now, node, written);
        }
    }

    /// Returns the changes that precede the next messages, and sets `saved` to the indexes after them.
    fn make_checkpoint(
        &mut self,
        now: Monotonic,
        node: &Node,
        saved: &mut Range<u64>,
    ) -> Checkpoint {
        let mut checkpoint = Checkpoint::default();
        if self.must_prune(node)
            || (self.should_prune(now, node) && self.values.add_ahead(node, &mut checkpoint))
        {
            let first = node.stored().start;
            checkpoint.prune = Some((first, node.save_evicted()));
            *saved = first..saved.end.max(first);
            self.values.add_changes(node, saved, &mut checkpoint);
            (self.pruned_at, self.pruned_revision) = (now, node.store_revision());
        }

        // The marks of messages that are not saved yet wait for a later transaction.
        let later = self.unsaved_marks.split_off(&saved.end);
        checkpoint.read = std::mem::replace(&mut self.unsaved_marks, later).into_iter().collect();
        if !std::mem::replace(&mut self.is_identity_saved, true) {
            checkpoint.identity = Some(self.identity.encode());
        }
        checkpoint
    }

    fn should_prune(&self, now: Monotonic, node: &Node) -> bool {
        let stored = node.stored();
        let divisor = PRUNE_DIVISOR / if now.since(self.pruned_at) < LAZY_INTERVAL { 2 } else { 1 };
        let has_many_evicted =
            stored.start - self.saved.start > (stored.end - stored.start) / divisor;
        let is_due =
            self.needs_pruning(node) && (self.is_closing || self.pruned_at + SLOW_INTERVAL <= now);
        has_many_evicted || is_due
    }

    fn must_prune(&self, node: &Node) -> bool {
        let stored = node.stored();
        // What a start loads must have no hole and no repeat, and be at most twice the retention.
        let breaks_sequence = stored.start > self.saved.end || node.repeats_from(self.saved.end);
        let is_overdue = stored.start - self.saved.start > self.backlog.retention_messages();

        // A failed transaction may have pruned.
        self.error.is_some() || self.history.is_outdated || breaks_sequence || is_overdue
    }

    /// Ends the transaction in progress. If it failed, its checkpoint counts as unsaved again.
    fn on_written(&mut self, now: Now, node: &mut Node, written: Written) {
        let Some(transaction) = self.writing.take() else { return };
        let Written { error, changes, buffer } = written;
        let result = error.clone().map_or(Ok(()), Err);
        transaction.waiters.iter().for_each(|waiter| drop(waiter.try_send(result.clone())));
        self.values.on_written(error.is_some());
        self.set_error(error);
        self.buffer = buffer;

        self.saved.end = changes.end;
        if self.error.is_none() {
            self.saved.start = transaction.saved.start;
            self.history.is_outdated &= transaction.is_outdated;
        } else {
            self.unsaved_marks.extend(transaction.marks);
            self.is_identity_saved &= !transaction.has_identity;
        }
        if !transaction.is_outdated {
            self.history.on_changes(now, node, changes);
        }
        self.needs_turn |= node.has_history();
    }

    fn on_stalled(&mut self) {
        let path = self.path.display();
        self.set_error(Some(format!("a write to data directory {path} has not finished in time")));
    }

    fn set_error(&mut self, error: Option<String>) {
        match (&error, &self.error) {
            (None, Some(_)) => tracing::info!("the data directory is writable again"),
            (Some(error), None) => tracing::error!("refusing new messages: {error}"),
            _ => {}
        }
        self.error = error;
    }

    /// Sends the replies whose messages are saved. Fails the others if they have timed out or the
    /// disk has an error.
    fn send_replies(&mut self, now: Monotonic) {
        let count = self.replies.partition_point(|reply| reply.end <= self.saved.end);
        for reply in self.replies.drain(..count) {
            // The client may have hung up.
            let _ = reply.sender.try_send(reply.admitted);
        }
        // A reply can time out while the disk works, because it may wait for several transactions.
        // A timeout therefore fails only that reply, and does not set `error`.
        let count = self.replies.partition_point(|it| self.error.is_some() || it.until <= now);
        if count > 0 {
            let slow = || format!("data directory {} is too slow", self.path.display());
            self.fail_replies(count, &self.error.clone().unwrap_or_else(slow));
        }
    }

    /// Fails the `count` senders that have waited longest.
    fn fail_replies(&mut self, count: usize, reason: &str) {
        for Reply { sender, admitted, .. } in self.replies.drain(..count) {
            let refusal = Some(Refusal::Storage(reason.into()));
            let _ = sender.try_send(Admitted { refusal, ..admitted });
        }
    }

    /// Saves everything and releases the directory. After a stall, the worker keeps the directory
    /// until its write returns.
    pub(super) fn close(self, node: &mut Node, clock: Clock) -> Result<(), String> {
        self.close_by(node, clock, clock::monotonic() + CLOSE_TIMEOUT)
    }

    fn close_by(mut self, node: &mut Node, clock: Clock, until: Monotonic) -> Result<(), String> {
        self.is_closing = true;
        // If the transaction in progress fails, the loop below still makes one more attempt.
        let mut is_stalled = !self.await_write(node, clock, until);
        while !is_stalled && (self.error.is_some() || self.next_save(node).is_some()) {
            self.start_write(clock.now(), node);
            is_stalled = !self.await_write(node, clock, until);
            if self.error.is_some() {
                break;
            }
        }

        let Worker { batches, results, thread } = self.worker;
        drop(batches);
        if !is_stalled {
            // Closing the database syncs too, so it can hang like a commit.
            match results.recv_timeout(until.since(clock::monotonic()).min(WRITE_TIMEOUT)) {
                // The panic hook has already reported any panic.
                Err(RecvTimeoutError::Disconnected) => drop(thread.join()),
                _ => tracing::warn!("timed out closing data directory {}", self.path.display()),
            }
        }
        self.error.map_or(Ok(()), Err)
    }

    /// Waits for the transaction in progress, if there is one. Returns `false` if it has not
    /// finished by `until` or within [`WRITE_TIMEOUT`].
    fn await_write(&mut self, node: &mut Node, clock: Clock, until: Monotonic) -> bool {
        let until = until.min(self.stalls_at());
        while self.writing.is_some() {
            let due = self.cap_at_reply_timeout(until);
            match self.worker.results.recv_timeout(due.since(clock::monotonic())) {
                Ok(written) => self.on_written(clock.now(), node, written),
                // Only a sender has timed out. Fail its reply, and keep waiting for the write.
                Err(_) if due < until => self.send_replies(due),
                Err(_) => {
                    self.on_stalled();
                    break;
                }
            }
        }

        self.send_replies(clock::monotonic());
        self.writing.is_none()
    }
}

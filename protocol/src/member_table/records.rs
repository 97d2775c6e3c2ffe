//! The records that a node holds, their fingerprint, and the view of them that readers get.
//!
//! Readers are *shown* a departed member as alive until its grace period ends; see `merge`. Each
//! change to an entry gets the next *revision* number, so a reader can ask for the entries that
//! changed after the revision in its cursor.
//!
//! Peers compare tables by the *fingerprint*, which is the count and hash of all records. They
//! locate a difference by the *digest*, which has one hash for each bucket of records.

use std::collections::BTreeMap;
use std::ops::Bound;

use super::record::{Record, Status};
use crate::datagram::members::{BUCKETS_MAX, Digest};
use crate::ids::NodeId;
use crate::ids::set::mix;
use crate::members::{Changes, Cursor, Member, State};

/// The approximate size of a page of changes.
const PAGE_BYTES: usize = 256 << 10;
/// The approximate size of a member in a page, without its details.
const MEMBER_BYTES: usize = 40;

#[derive(Debug, Default)]
pub(super) struct Records {
    entries: BTreeMap<NodeId, Entry>,
    /// The XOR of the hashes of all records.
    hash: u64,
    /// The number of live members that have a neighbour without a table.
    borders: usize,
    /// The number of members that are shown as alive, and as failed.
    pub(super) live: usize,
    pub(super) failed: usize,
    /// No record expires before this time of the table clock.
    next_expiry: Option<u64>,
    /// The cursor of a reader that has seen every change.
    pub(super) cursor: Cursor,
}

#[derive(Debug)]
struct Entry {
    record: Record,
    /// Whether the member is still shown as alive, because it may yet override the record.
    is_in_grace: bool,
    /// The revision of the latest change.
    changed_in_revision: u64,
}

impl Entry {
    /// The state that readers see; `None` for a forgotten member.
    fn shown(&self) -> Option<State> {
        match self.record.status {
            _ if self.is_in_grace => Some(State::Alive),
            Status::Alive => Some(State::Alive),
            Status::Failed(_) => Some(State::Failed),
            Status::Left(_) => Some(State::Left),
            Status::Forgotten(_) => None,
        }
    }

    fn to_member(&self) -> Option<Member> {
        self.shown().map(|state| self.record.to_member(state))
    }
}

impl Records {
    /// Creates an empty table. `epoch` distinguishes its cursors from those of other tables.
    pub(super) fn new(epoch: u64) -> Self {
        Self { cursor: Cursor { epoch, ..Cursor::default() }, ..Self::default() }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn hash(&self) -> u64 {
        self.hash
    }

    /// Whether the cluster has nodes without a table.
    pub(super) fn has_border(&self) -> bool {
        self.borders > 0
    }

    pub(super) fn get(&self, node: NodeId) -> Option<&Record> {
        self.entries.get(&node).map(|entry| &entry.record)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Record> {
        self.entries.values().map(|entry| &entry.record)
    }

    /// The other records in order of number, beginning after `node` and wrapping around.
    pub(super) fn after(&self, node: NodeId) -> impl Iterator<Item = &Record> {
        let higher = self.entries.range((Bound::Excluded(node), Bound::Unbounded));
        higher.chain(self.entries.range(..node)).map(|(_, entry)| &entry.record)
    }

    pub(super) fn is_shown_alive(&self, node: NodeId) -> bool {
        self.entries.get(&node).is_some_and(|entry| entry.shown() == Some(State::Alive))
    }

    pub(super) fn is_in_grace(&self, node: NodeId) -> bool {
        self.entries.get(&node).is_some_and(|entry| entry.is_in_grace)
    }

    /// Adds or replaces a record. With `is_in_grace`, readers see the member as alive until
    /// [`Records::end_grace`].
    pub(super) fn insert(&mut self, record: Record, is_in_grace: bool) {
        let border_count = |record: &Record| usize::from(record.is_border && record.is_alive());
        self.hash ^= record.hash();
        self.borders += border_count(&record);
        self.next_expiry = self.next_expiry.into_iter().chain(record.expires_at()).min();
        self.cursor.revision += 1;
        let entry = Entry { record, is_in_grace, changed_in_revision: self.cursor.revision };
        self.recount(None, entry.shown());
        if let Some(replaced) = self.entries.insert(entry.record.node, entry) {
            self.recount(replaced.shown(), None);
            self.hash ^= replaced.record.hash();
            self.borders -= border_count(&replaced.record);
        }
    }

    /// Ends the grace period of `version` of a member's record, so that readers see the departure.
    /// Returns false if that version is no longer in a grace period, for example because it was
    /// overridden.
    pub(super) fn end_grace(&mut self, node: NodeId, version: u64) -> bool {
        let is_pending = |entry: &&mut Entry| entry.is_in_grace && entry.record.version == version;
        let Some(entry) = self.entries.get_mut(&node).filter(is_pending) else { return false };
        self.cursor.revision += 1;
        entry.is_in_grace = false;
        entry.changed_in_revision = self.cursor.revision;
        let shown = entry.shown();
        self.recount(Some(State::Alive), shown);
        true
    }

    /// Updates the counts for a member that is no longer shown as `before`, but as `after`.
    fn recount(&mut self, before: Option<State>, after: Option<State>) {
        for (count, state) in [(&mut self.live, State::Alive), (&mut self.failed, State::Failed)] {
            *count =
                *count + usize::from(after == Some(state)) - usize::from(before == Some(state));
        }
    }

    pub(super) fn may_expire(&self, table_time: u64) -> bool {
        self.next_expiry.is_some_and(|at| at <= table_time)
    }

    /// Removes the expired records, except that of `me`. Returns whether there were any.
    pub(super) fn expire(&mut self, table_time: u64, me: NodeId) -> bool {
        if !self.may_expire(table_time) {
            return false;
        }

        let before = self.len();
        self.entries.retain(|node, entry| {
            let is_kept = *node == me || entry.record.expires_at().is_none_or(|at| at > table_time);
            // XOR takes a removed record's hash out of the total.
            self.hash ^= if is_kept { 0 } else { entry.record.hash() };
            is_kept
        });

        self.next_expiry = self.after(me).filter_map(Record::expires_at).min();
        let count = |state| self.entries.values().filter(|it| it.shown() == Some(state)).count();
        self.live = count(State::Alive);
        self.failed = count(State::Failed);
        self.len() < before
    }

    /// Returns a digest with about one bucket per record, up to the limit.
    pub(super) fn digest(&self) -> Digest {
        self.digest_of(self.len().min(BUCKETS_MAX))
    }

    fn digest_of(&self, buckets: usize) -> Digest {
        let mut hashes = vec![0; buckets];
        self.iter().for_each(|record| hashes[bucket(record.node, buckets)] ^= record.hash() as u32);
        hashes.into_iter().map(u32::to_le_bytes).collect()
    }

    /// The members in those buckets whose hashes differ between this table and a peer's digest.
    pub(super) fn differing(&self, theirs: Digest) -> impl Iterator<Item = NodeId> {
        let mine = self.digest_of(theirs.len());
        self.entries.keys().copied().filter(move |node| {
            let bucket = bucket(*node, mine.len());
            mine[bucket] != theirs[bucket]
        })
    }

    pub(super) fn members(&self) -> Vec<Member> {
        self.entries.values().filter_map(Entry::to_member).collect()
    }

    /// Returns the first page of the changes after `since`, or `None` if there are none.
    pub(super) fn changes(&self, since: Cursor) -> Option<Changes> {
        if since == self.cursor {
            return None;
        }

        let is_new_reader = since == Cursor::default();
        // A cursor from another table says nothing about this one, so start from the beginning.
        let since = if since.epoch == self.cursor.epoch { since } else { Cursor::default() };
        let mut changed: Vec<&Entry> = self
            .entries
            .values()
            .filter(|entry| entry.changed_in_revision > since.revision)
            .collect();
        changed.sort_unstable_by_key(|entry| entry.changed_in_revision);

        let mut page = Changes::none(self.cursor);
        let mut bytes = 0;
        for entry in changed {
            if bytes >= PAGE_BYTES {
                // The next page starts at this entry. Only the last page reports removals.
                page.cursor.revision = entry.changed_in_revision - 1;
                page.cursor.removals = since.removals;
                page.has_more = true;
                break;
            }

            bytes += MEMBER_BYTES + entry.record.details.len();
            match entry.to_member() {
                Some(member) => page.members.push(member),
                None => {
                    let ending = entry.record.ending().filter(|_| !is_new_reader);
                    page.members.extend(ending.map(|state| entry.record.to_member(state)));
                    page.forgotten.push(entry.record.node);
                }
            }
        }

        page.members.sort_unstable_by_key(|member| member.node);
        // Removed entries leave no trace, so list all remaining ones. The reader drops the rest.
        if page.cursor.removals != since.removals {
            page.listed = Some(self.entries.keys().copied().collect());
        }
        Some(page)
    }
}

/// The index of a member's bucket in a digest with `buckets` buckets.
fn bucket(node: NodeId, buckets: usize) -> usize {
    (mix(node.0.into()) % buckets as u64) as usize
}

//! The tables of format 1, and how a [`Batch`] changes them. Integers are little-endian.
//!
//! | Table | Key | Body |
//! |---|---|---|
//! | `meta` | 0, 1, 2 | the first and the end index; the identity; the eviction record |
//! | `messages` | the index after the row's last message | messages, each after its `u32` length |
//! | `marks` | index / 1024 | a bitmap of read marks |
//! | `retained` | index | a retained value, or another message that has left the log |
//! | `passed-over` | index | the same, from releases 0.1.5 to 0.2.0. Its rows are only read and deleted |
//!
//! The last two are created when they are first needed.
//!
//! An *index* numbers the messages in the order in which they were stored. A *read mark* records
//! that a message has been shown to a user.
//!
//! *Pruning* deletes the messages below an index, but only in whole rows. A partly pruned row
//! stays, and its messages below the first index in `meta` are ignored when loading.

use std::collections::btree_map::{BTreeMap, Entry};
use std::ops::{Bound, Range};

use redb::{ReadTransaction, ReadableTable, TableDefinition, TableError, WriteTransaction};

use super::error::ErrorCause;
use super::row::{self, Rows};
use super::{Batch, Contents};

const META: TableDefinition<u64, &[u8]> = TableDefinition::new("meta");
const MESSAGES: TableDefinition<u64, &[u8]> = TableDefinition::new("messages");
const MARKS: TableDefinition<u64, &[u8]> = TableDefinition::new("marks");
const RETAINED: TableDefinition<u64, &[u8]> = TableDefinition::new("retained");
const PASSED_OVER: TableDefinition<u64, &[u8]> = TableDefinition::new("passed-over");

// The keys of the `meta` table.
const BOUNDS_KEY: u64 = 0;
const IDENTITY_KEY: u64 = 1;
const EVICTED_KEY: u64 = 2;

const MARKS_PER_ROW: u64 = 1024;
type Bitmap = [u8; MARKS_PER_ROW as usize / 8];

/// Creates the empty tables.
pub(super) fn create(transaction: &WriteTransaction) -> Result<(), ErrorCause> {
    transaction.open_table(MESSAGES)?;
    transaction.open_table(MARKS)?;
    put_bounds(&mut transaction.open_table(META)?, &(0..0))
}

/// Reads everything, and checks that the messages are contiguous.
pub(super) fn load(transaction: &ReadTransaction) -> Result<Contents, ErrorCause> {
    let meta = transaction.open_table(META)?;
    let bounds = get_bounds(&meta)?;

    let mut messages = Vec::new();
    let mut next = bounds.start;
    for entry in transaction.open_table(MESSAGES)?.iter()? {
        let (end, stored) = entry?;
        let end = end.value();
        let packed = row::unpack(row::body(end, stored.value())?)?;
        // The row should supply the indexes `next..end`. Any further messages at its start have
        // been pruned, which is valid only in the first row.
        let pruned = end.checked_sub(next).and_then(|kept| (packed.len() as u64).checked_sub(kept));
        let pruned =
            pruned.filter(|&count| count == 0 || messages.is_empty()).ok_or_else(not_contiguous)?;
        // Each message starts as unread. The read marks are filled in below.
        messages.extend(packed[pruned as usize..].iter().map(|bytes| (bytes.to_vec(), false)));
        next = end;
    }
    if next != bounds.end {
        return Err(not_contiguous());
    }

    let marks = transaction.open_table(MARKS)?;
    let mut bitmap = get_bitmap(&marks, bounds.start / MARKS_PER_ROW)?;
    for (index, (_, read)) in bounds.clone().zip(&mut messages) {
        if index % MARKS_PER_ROW == 0 {
            bitmap = get_bitmap(&marks, index / MARKS_PER_ROW)?;
        }
        let (byte, mask) = mark_position(index);
        *read = bitmap[byte] & mask != 0;
    }

    let identity = row::get(&meta, IDENTITY_KEY)?;
    let evicted = row::get(&meta, EVICTED_KEY)?;
    let mut retained = load_rows(transaction, PASSED_OVER)?;
    retained.append(&mut load_rows(transaction, RETAINED)?);
    Ok(Contents { identity, evicted, first: bounds.start, messages, retained })
}

fn load_rows(
    transaction: &ReadTransaction,
    table: TableDefinition<u64, &[u8]>,
) -> Result<BTreeMap<u64, Vec<u8>>, ErrorCause> {
    let table = match transaction.open_table(table) {
        Err(TableError::TableDoesNotExist(_)) => return Ok(BTreeMap::new()),
        table => table?,
    };
    let rows = table.iter()?.map(|entry| {
        let (index, stored) = entry?;
        Ok((index.value(), row::body(index.value(), stored.value())?.to_vec()))
    });
    rows.collect()
}

/// Makes the changes of `batch` in the transaction.
pub(super) fn apply(transaction: &WriteTransaction, batch: &Batch) -> Result<(), ErrorCause> {
    let mut meta = transaction.open_table(META)?;
    let mut log = Log {
        messages: transaction.open_table(MESSAGES)?,
        marks: transaction.open_table(MARKS)?,
        bounds: get_bounds(&meta)?,
    };

    if let Some(identity) = &batch.identity {
        row::put(&mut meta, IDENTITY_KEY, identity.clone())?;
    }
    if let Some((below, evicted)) = &batch.prune {
        log.prune(*below)?;
        row::put(&mut meta, EVICTED_KEY, evicted.clone())?;
    }
    log.write(batch.first, &batch.messages)?;
    log.mark(&batch.read)?;

    if !batch.retained.is_empty() {
        let mut retained = transaction.open_table(RETAINED)?;
        let mut passed_over = transaction.open_table(PASSED_OVER)?;
        for (index, value) in &batch.retained {
            passed_over.remove(index)?;
            match value {
                Some(value) => row::put(&mut retained, *index, value.clone())?,
                None => drop(retained.remove(index)?),
            }
        }
    }

    put_bounds(&mut meta, &log.bounds)
}

/// The messages and their marks during a transaction.
struct Log<'txn> {
    messages: Rows<'txn>,
    marks: Rows<'txn>,
    /// The stored indexes.
    bounds: Range<u64>,
}

impl Log<'_> {
    /// Deletes the rows that hold only messages or marks below the index `below`.
    fn prune(&mut self, below: u64) -> Result<(), ErrorCause> {
        let first = self.bounds.start.max(below);
        self.bounds = first..self.bounds.end.max(first);
        // The range is inclusive, because a row's key is the index after its last message.
        self.messages.retain_in(..=first, |_, _| false)?;
        Ok(self.marks.retain_in(..first / MARKS_PER_ROW, |_, _| false)?)
    }

    /// Stores `messages` from the index `first` on, replacing any that are stored from there.
    fn write(&mut self, first: u64, messages: &[Vec<u8>]) -> Result<(), ErrorCause> {
        if messages.is_empty() {
            return Ok(());
        }
        if first > self.bounds.end || first.checked_add(messages.len() as u64).is_none() {
            return Err(ErrorCause::invalid("the batch does not continue the stored messages"));
        }
        if first < self.bounds.end {
            self.truncate(first.max(self.bounds.start))?;
        }
        // A retried batch may begin with messages that have been pruned since.
        let pruned = (self.bounds.end - first).min(messages.len() as u64);
        self.append(&messages[pruned as usize..])
    }

    fn append(&mut self, mut messages: &[impl AsRef<[u8]>]) -> Result<(), ErrorCause> {
        while !messages.is_empty() {
            let before = messages.len();
            let body = row::pack(&mut messages)?;
            self.bounds.end += (before - messages.len()) as u64;
            row::put(&mut self.messages, self.bounds.end, body)?;
        }
        Ok(())
    }

    /// Deletes messages and marks from `end` on, which must be within the bounds.
    fn truncate(&mut self, end: u64) -> Result<(), ErrorCause> {
        // Find the row that holds message `end`. It is keyed by the index after its last message.
        let after = (Bound::Excluded(end), Bound::Unbounded);
        let split = self.messages.range(after)?.next().transpose()?.map(|row| row.0.value());
        let Some(split_end) = split else { return Ok(()) };
        let body = row::get(&self.messages, split_end)?.ok_or_else(not_contiguous)?;
        let packed = row::unpack(&body)?;
        let start = split_end.checked_sub(packed.len() as u64).filter(|&start| start <= end);
        let start = start.ok_or_else(not_contiguous)?;

        // Delete that row and all later ones, then put back its messages before `end`.
        self.messages.retain_in(after, |_, _| false)?;
        self.bounds.end = start.max(self.bounds.start);
        self.append(&packed[(self.bounds.end - start) as usize..(end - start) as usize])?;

        // Likewise for the marks.
        let key = end / MARKS_PER_ROW;
        let mut bitmap = get_bitmap(&self.marks, key)?;
        for (byte, mask) in (end % MARKS_PER_ROW..MARKS_PER_ROW).map(mark_position) {
            bitmap[byte] &= !mask;
        }
        self.marks.retain_in(key.., |_, _| false)?;
        row::put(&mut self.marks, key, bitmap.to_vec())
    }

    /// Marks these messages as read. Indexes that are not stored are ignored.
    fn mark(&mut self, indexes: &[u64]) -> Result<(), ErrorCause> {
        let mut changed = BTreeMap::new();
        for &index in indexes.iter().filter(|index| self.bounds.contains(index)) {
            let key = index / MARKS_PER_ROW;
            let bitmap = match changed.entry(key) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => entry.insert(get_bitmap(&self.marks, key)?),
            };
            let (byte, mask) = mark_position(index);
            bitmap[byte] |= mask;
        }
        changed.into_iter().try_for_each(|(key, map)| row::put(&mut self.marks, key, map.to_vec()))
    }
}

fn get_bounds(meta: &impl ReadableTable<u64, &'static [u8]>) -> Result<Range<u64>, ErrorCause> {
    match row::get(meta, BOUNDS_KEY)?.unwrap_or_default().as_chunks() {
        (&[first, end], []) => Ok(u64::from_le_bytes(first)..u64::from_le_bytes(end)),
        _ => Err(ErrorCause::corrupt("the range of message indexes is missing")),
    }
}

fn put_bounds(meta: &mut Rows<'_>, bounds: &Range<u64>) -> Result<(), ErrorCause> {
    row::put(meta, BOUNDS_KEY, [bounds.start, bounds.end].map(u64::to_le_bytes).concat())
}

fn get_bitmap(
    marks: &impl ReadableTable<u64, &'static [u8]>,
    key: u64,
) -> Result<Bitmap, ErrorCause> {
    let Some(body) = row::get(marks, key)? else { return Ok([0; size_of::<Bitmap>()]) };
    body.try_into().map_err(|_| ErrorCause::corrupt("a row of read marks has the wrong length"))
}

/// The byte and the mask of a message's mark within its bitmap.
fn mark_position(index: u64) -> (usize, u8) {
    ((index % MARKS_PER_ROW / 8) as usize, 1 << (index % 8))
}

fn not_contiguous() -> ErrorCause {
    ErrorCause::corrupt("the message indexes are not contiguous")
}

#[cfg(test)]
mod tests {
    use redb::backends::InMemoryBackend;
    use redb::{Database, ReadableDatabase};

    use super::*;

    #[test]
    fn passed_over_rows_are_kept_replaced_and_deleted() {
        let database = Database::builder().create_with_backend(InMemoryBackend::new()).unwrap();
        let transaction = database.begin_write().unwrap();
        create(&transaction).unwrap();
        for index in 1..=3 {
            let mut table = transaction.open_table(PASSED_OVER).unwrap();
            row::put(&mut table, index, b"old".to_vec()).unwrap();
        }

        let retained = vec![(2, Some(b"new".to_vec())), (3, None)];
        apply(&transaction, &Batch { retained, ..Batch::default() }).unwrap();
        transaction.commit().unwrap();

        let contents = load(&database.begin_read().unwrap()).unwrap();
        assert_eq!(contents.retained, [(1, b"old".to_vec()), (2, b"new".to_vec())].into());
    }
}

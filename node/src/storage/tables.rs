//! The tables of the database, and how a [`Checkpoint`] changes them. Integers are little-endian.
//!
//! | Table | Key | Body |
//! |---|---|---|
//! | `meta` | 0, 1, 2 | the first and the end index; the identity; the eviction record |
//! | `marks` | index / 1024 | a bitmap of read marks |
//! | `retained` | index | a retained value, or another message that has left the arrival queue |
//! | `passed-over` | index | the same, from releases 0.1.5 to 0.2.0. Its rows are only read and deleted |
//! | `messages` | the index after the row's last message | Only in format 1: packed messages |
//!
//! `retained` and `passed-over` are created when they are first needed. The history may go on after the end
//! index.

use std::collections::btree_map::{BTreeMap, Entry};
use std::io;
use std::ops::Range;

use gossip_protocol::history::unpack;
use redb::{ReadTransaction, ReadableTable, TableDefinition, TableError, WriteTransaction};

use super::error::ErrorCause;
use super::history::Indexed;
use super::row::{self, Rows};
use super::{Checkpoint, Contents};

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
    transaction.open_table(MARKS)?;
    put_bounds(&mut transaction.open_table(META)?, &(0..0))
}

/// Returns the indexes of the messages that the node had stored and saved at the last checkpoint.
pub(super) fn bounds(transaction: &ReadTransaction) -> Result<Range<u64>, ErrorCause> {
    get_bounds(&transaction.open_table(META)?)
}

/// Reads the messages of format 1.
pub(super) fn load_messages(transaction: &ReadTransaction) -> Result<Indexed, ErrorCause> {
    let mut messages = Vec::new();
    visit_messages(transaction, |index, message| {
        messages.push((index, message.to_vec()));
        Ok(())
    })?;
    Ok(messages)
}

/// Passes each message of format 1 to `visit` with its index, and checks that they are contiguous.
pub(super) fn visit_messages(
    transaction: &ReadTransaction,
    mut visit: impl FnMut(u64, &[u8]) -> io::Result<()>,
) -> Result<(), ErrorCause> {
    let bounds = bounds(transaction)?;
    let mut next = bounds.start;

    for entry in transaction.open_table(MESSAGES)?.iter()? {
        let (end, stored) = entry?;
        let end = end.value();
        let body = row::body(end, stored.value())?;
        let packed = Vec::from_iter(unpack(body).map(|message| &body[message]));

        // The row should supply the indexes `next..end`. Any further messages at its start have
        // been pruned, which is valid only in the first row.
        let pruned = end.checked_sub(next).and_then(|kept| (packed.len() as u64).checked_sub(kept));
        let pruned = pruned
            .filter(|&count| count == 0 || next == bounds.start)
            .ok_or_else(not_contiguous)?;
        for (index, message) in (next..).zip(&packed[pruned as usize..]) {
            visit(index, message)?;
        }
        next = end;
    }
    if next == bounds.end { Ok(()) } else { Err(not_contiguous()) }
}

pub(super) fn remove_messages(transaction: &WriteTransaction) -> Result<(), ErrorCause> {
    transaction.delete_table(MESSAGES)?;
    Ok(())
}

/// Reads everything that goes with the `messages` from the first index on.
pub(super) fn load(
    transaction: &ReadTransaction,
    messages: Indexed,
) -> Result<Contents, ErrorCause> {
    let meta = transaction.open_table(META)?;
    let bounds = get_bounds(&meta)?;

    let marks = transaction.open_table(MARKS)?;
    let mut key = bounds.start / MARKS_PER_ROW;
    let mut bitmap = get_bitmap(&marks, key)?;
    let with_mark = |(index, message): (u64, Vec<u8>)| {
        if index / MARKS_PER_ROW != key {
            key = index / MARKS_PER_ROW;
            bitmap = get_bitmap(&marks, key)?;
        }
        let (byte, mask) = mark_position(index);
        Ok((message, bitmap[byte] & mask != 0))
    };
    let messages = messages.into_iter().map(with_mark).collect::<Result<_, ErrorCause>>()?;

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

/// Makes the changes of `checkpoint` in the transaction. `end` is the index after the history's messages.
pub(super) fn apply(
    transaction: &WriteTransaction,
    checkpoint: &Checkpoint,
    end: u64,
) -> Result<(), ErrorCause> {
    let mut meta = transaction.open_table(META)?;
    let mut marks = transaction.open_table(MARKS)?;
    let mut first = get_bounds(&meta)?.start;

    if let Some(identity) = &checkpoint.identity {
        row::put(&mut meta, IDENTITY_KEY, identity.clone())?;
    }
    if let Some((below, evicted)) = &checkpoint.prune {
        first = first.max(*below);
        marks.retain_in(..first / MARKS_PER_ROW, |_, _| false)?;
        row::put(&mut meta, EVICTED_KEY, evicted.clone())?;
    }
    let bounds = first..end.max(first);
    mark(&mut marks, checkpoint.read.iter().copied().filter(|index| bounds.contains(index)))?;

    if !checkpoint.retained.is_empty() {
        let mut retained = transaction.open_table(RETAINED)?;
        let mut passed_over = transaction.open_table(PASSED_OVER)?;
        for (index, value) in &checkpoint.retained {
            passed_over.remove(index)?;
            match value {
                Some(value) => row::put(&mut retained, *index, value.clone())?,
                None => drop(retained.remove(index)?),
            }
        }
    }

    put_bounds(&mut meta, &bounds)
}

/// Makes `first` the first index, and keeps the eviction record.
pub(super) fn skip_to(transaction: &WriteTransaction, first: u64) -> Result<(), ErrorCause> {
    put_bounds(&mut transaction.open_table(META)?, &(first..first))
}

/// Marks these messages as read.
fn mark(marks: &mut Rows<'_>, indexes: impl Iterator<Item = u64>) -> Result<(), ErrorCause> {
    let mut changed = BTreeMap::new();
    for index in indexes {
        let key = index / MARKS_PER_ROW;
        let bitmap = match changed.entry(key) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(get_bitmap(marks, key)?),
        };
        let (byte, mask) = mark_position(index);
        bitmap[byte] |= mask;
    }
    changed.into_iter().try_for_each(|(key, map)| row::put(marks, key, map.to_vec()))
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
        apply(&transaction, &Checkpoint { retained, ..Checkpoint::default() }, 0).unwrap();
        transaction.commit().unwrap();

        let contents = load(&database.begin_read().unwrap(), Vec::new()).unwrap();
        assert_eq!(contents.retained, [(1, b"old".to_vec()), (2, b"new".to_vec())].into());
    }
}

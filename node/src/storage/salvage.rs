//! Repairs a directory that lacks some of the messages for the node's store.
//!
//! That happens when a file is damaged or missing, and in a copy of a running node, whose database can be newer
//! than its segments. The store needs contiguous indexes, so the messages that are left are appended again, and
//! the store then begins with those copies. A start after a crash in between finds the same hole, and begins anew.
//!
//! The node treats the lost messages like any others that it lacks, and fetches them from its peers.

use std::collections::HashSet;

use super::error::ErrorCause;
use super::history::BulkWriter;
use super::{Checkpoint, Contents, DataDir, tables, transact};

impl DataDir {
    /// Gives the messages of `contents` new indexes, if they do not reach the end of the history.
    pub(super) fn salvage(&mut self, contents: &mut Contents) -> Result<(), ErrorCause> {
        let first = self.history.end();
        let lost = first.saturating_sub(contents.end());
        if lost == 0 {
            return Ok(());
        }
        tracing::error!(
            "data directory {} has lost {lost} of its recent messages, because it is damaged or was \
             copied while in use; the node fetches those that other members have",
            self.path().display()
        );

        remove_copies(&mut contents.messages);
        contents.first = first;
        let bytes = contents.messages.iter().map(|(message, _)| message.len() as u64).sum();
        self.making_room(bytes, |directory| directory.rewrite(contents))
    }

    fn rewrite(&mut self, contents: &Contents) -> Result<(), ErrorCause> {
        self.history.repair()?;
        let mut writer = BulkWriter::new(&mut self.history, contents.first);
        contents.messages.iter().try_for_each(|(message, _)| writer.push(message))?;
        writer.flush()?;

        let indexed = (contents.first..).zip(&contents.messages);
        let read = indexed.filter(|(_, (_, is_read))| *is_read).map(|(index, _)| index).collect();
        let checkpoint = Checkpoint { read, ..Checkpoint::default() };
        let database = self.take_database()?;
        transact(&database, |transaction| {
            tables::skip_to(transaction, contents.first)?;
            tables::apply(transaction, &checkpoint, contents.end())
        })?;

        self.database = Some(database);
        self.history.on_pruned(contents.first);
        Ok(())
    }
}

/// Removes the copies that an interrupted repair has made.
fn remove_copies(messages: &mut Vec<(Vec<u8>, bool)>) {
    let mut seen = HashSet::new();
    messages.retain(|(message, _)| seen.insert(blake3::hash(message)));
}

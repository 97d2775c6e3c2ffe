//! The thread that writes to the data directory.

use std::io;
use std::sync::Weak;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, bounded};
use gossip_protocol::history::Fetched;

use crate::runtime::command_queue::CommandQueue;
use crate::storage::{Batch, Changes, DataDir, StorageError};
use crate::sync::receive;

/// A larger buffer is freed after its write.
const BUFFER_BYTES_MAX: usize = 2 * super::BATCH_BYTES;

/// The outcome of one batch.
#[derive(Debug, Default)]
pub(super) struct Written {
    pub(super) error: Option<String>,
    /// They are durable, also after an error.
    pub(super) changes: Changes,
    /// An empty buffer for the messages of the next batch.
    pub(super) buffer: Vec<u8>,
}

#[derive(Debug)]
pub(super) struct Worker {
    pub(super) batches: Sender<(Batch, Vec<Fetched>)>,
    pub(super) results: Receiver<Written>,
    pub(super) thread: JoinHandle<()>,
}

impl Worker {
    /// Starts a thread that commits each batch, and wakes the loop to take the result.
    pub(super) fn spawn(mut directory: DataDir, queue: Weak<CommandQueue>) -> io::Result<Self> {
        let (batches, to_write) = bounded(1);
        let (written, results) = bounded(1);
        let run = move || {
            while let Ok((batch, fetched)) = receive(&to_write, Duration::MAX) {
                if written.send(write(&mut directory, batch, fetched)).is_ok()
                    && let Some(queue) = queue.upgrade()
                {
                    queue.wake();
                }
            }
            // Whoever waits for the end of `written` relies on this order.
            drop(directory);
        };
        let thread = thread::Builder::new().name("storage".into()).spawn(run)?;
        Ok(Self { batches, results, thread })
    }
}

fn write(directory: &mut DataDir, mut batch: Batch, fetched: Vec<Fetched>) -> Written {
    batch.fetched = Fetched::pack(fetched);
    let error = directory.commit(&batch).err().map(|error| describe(&error));

    let mut buffer = batch.messages;
    buffer.clear();
    buffer.shrink_to(BUFFER_BYTES_MAX);
    Written { error, changes: directory.take_changes(), buffer }
}

/// Formats an error together with its cause.
fn describe(error: &StorageError) -> String {
    match std::error::Error::source(error) {
        Some(source) => format!("{error} ({source})"),
        None => error.to_string(),
    }
}

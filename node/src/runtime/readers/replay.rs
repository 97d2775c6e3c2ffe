//! Reads a subscription from the node's history, on any thread but the loop's.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use gossip_protocol::history::Segments;

use super::{FURTHER_BATCHES_MAX, ItemFormat, Loan, SERVED_BYTES_MAX};
use crate::payload_pool::SharedPayloads;
use crate::raw_batch::RawBatch;
use crate::runtime::clock::Clock;

/// A node's history.
pub(crate) type History = Arc<dyn Segments + Send + Sync>;

/// Waits before another attempt to read the history, which lacked memory or a file descriptor.
pub(crate) fn pause_for_disk() {
    thread::park_timeout(Duration::from_millis(50));
}

/// What a replay needs besides its subscription.
#[derive(Clone, Debug)]
pub(super) struct Disk {
    pub(super) history: History,
    pub(super) clock: Clock,
}

impl Loan {
    /// Reads the next batch, and returns the subscription to its reader.
    pub(super) fn replay(mut self, disk: &Disk) {
        let Some(pool) = self.pool.clone() else {
            self.raw = self.replay_batch(disk);
            return;
        };

        // A server has hundreds of readers, which cannot all keep blocks. So each uses up its own at once.
        let _permit = pool.replay_permit();
        self.raw = self.replay_batch(disk);
        let mut bytes = self.raw.bytes_with_shared();
        while bytes < SERVED_BYTES_MAX
            && self.further.len() < FURTHER_BATCHES_MAX
            && self.further.back().unwrap_or(&self.raw).item_count() > 0
            && let next = self.replay_batch(disk)
            && !next.is_empty()
        {
            bytes += next.bytes_with_shared();
            self.further.push_back(next);
        }
        self.subscription.free_blocks();
    }

    fn replay_batch(&mut self, disk: &Disk) -> RawBatch {
        let (now, history) = (disk.clock.now().wall, &*disk.history);
        let mut shared = SharedPayloads::new();
        let read = match (self.format, &self.pool) {
            (ItemFormat::Encoded, _) => self.subscription.replay_encoded(now, history),
            (ItemFormat::Plain, pool) => {
                let copy = |stamp, payload: &[u8]| match pool {
                    Some(pool) => pool.copy(|_| false, stamp, payload, &mut shared),
                    None => payload.to_vec(),
                };
                self.subscription.replay(now, history, copy).map(|batch| (Vec::new(), batch))
            }
        };

        let (encoded_items, batch) = read.inspect_err(|_| pause_for_disk()).unwrap_or_default();
        RawBatch { encoded_items, batch, shared }
    }
}

/// A thread that replays for a task, which must not wait for the disk. It ends when this is dropped.
#[cfg(feature = "async")]
#[derive(Debug)]
pub(super) struct Replayer(crossbeam_channel::Sender<Loan>);

#[cfg(feature = "async")]
impl Replayer {
    pub(super) fn spawn(disk: Disk) -> std::io::Result<Self> {
        let (sender, loans) = crossbeam_channel::bounded::<Loan>(1);
        let run = move || loans.into_iter().for_each(|loan| loan.replay(&disk));
        thread::Builder::new().name("replay".into()).spawn(run)?;
        Ok(Self(sender))
    }

    pub(super) fn replay(&self, loan: Loan) {
        // There is only one loan at a time.
        let _ = self.0.try_send(loan);
    }
}

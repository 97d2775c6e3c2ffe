//! One copy of each long payload for all readers, however many there are and however slow.
//!
//! A copy is freed when its last reader drops it. No reader waits for another: above its limit, the
//! pool *revokes* the oldest copies of messages that the node has evicted.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use gossip_protocol::{MessageId, Stamp};

use crate::spool_files::Extent;
use crate::sync::lock;

/// Shorter payloads are copied for each reader, which costs less than sharing them.
const SHARED_BYTES_MIN: usize = 16 << 10;
/// The limit is enforced whenever this much has been copied.
const SWEEP_BYTES: usize = 4 << 20;
/// The most readers that have blocks of the history in memory.
const REPLAYS_MAX: usize = 4;

/// The long payloads of a batch. Their messages have only [`PayloadPool::PLACEHOLDER`]. Not a stable
/// API.
pub type SharedPayloads = BTreeMap<Stamp, Arc<SharedPayload>>;

/// A payload in a [`PayloadPool`], or in a reader's spool. Not a stable API.
#[derive(Debug)]
pub struct SharedPayload {
    bytes: usize,
    place: Place,
}

#[derive(Debug)]
enum Place {
    /// `None` once it is revoked.
    Pool(Mutex<Option<Arc<[u8]>>>),
    Spool {
        extent: Extent,
        is_text: bool,
    },
}

impl SharedPayload {
    /// Copies a payload.
    #[must_use]
    pub fn new(payload: &[u8]) -> Self {
        Self { bytes: payload.len(), place: Place::Pool(Mutex::new(Some(payload.into()))) }
    }

    pub(crate) fn spooled(extent: Extent, bytes: usize, is_text: bool) -> Self {
        Self { bytes, place: Place::Spool { extent, is_text } }
    }

    pub(crate) fn revoked() -> Self {
        Self { bytes: 0, place: Place::Pool(Mutex::new(None)) }
    }

    /// Returns its length.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns whether it is UTF-8.
    ///
    /// # Errors
    ///
    /// Fails if it was revoked.
    pub fn is_text(&self) -> io::Result<bool> {
        match &self.place {
            Place::Pool(_) => Ok(str::from_utf8(&self.in_memory().ok_or_else(too_slow)?).is_ok()),
            Place::Spool { is_text, .. } => Ok(*is_text),
        }
    }

    /// Copies a piece of it.
    ///
    /// # Errors
    ///
    /// Fails if it was revoked, or the spool cannot be read.
    pub fn read(&self, range: Range<usize>) -> io::Result<Vec<u8>> {
        match &self.place {
            Place::Pool(_) => Ok(self.in_memory().ok_or_else(too_slow)?[range].to_vec()),
            Place::Spool { extent, .. } => extent.read(range),
        }
    }

    /// Returns the bytes, if they are in the pool. Drop them before any wait.
    pub(crate) fn in_memory(&self) -> Option<Arc<[u8]>> {
        if let Place::Pool(payload) = &self.place { lock(payload).clone() } else { None }
    }

    fn revoke(&self) {
        if let Place::Pool(payload) = &self.place {
            lock(payload).take();
        }
    }
}

fn too_slow() -> io::Error {
    io::Error::other("the client is too slow")
}

/// The payloads that readers hold. Not a stable API.
#[derive(Debug)]
pub struct PayloadPool {
    bytes_max: usize,
    copies: Mutex<Copies>,
    /// Readers take these in turn, to read from the disk.
    replay_permits: [Mutex<()>; REPLAYS_MAX],
    next_permit: AtomicUsize,
}

#[derive(Debug, Default)]
struct Copies {
    by_stamp: BTreeMap<Stamp, Weak<SharedPayload>>,
    bytes_since_sweep: usize,
}

impl PayloadPool {
    /// Stands for a shared payload. It is not empty, which would mean a cleared value.
    pub const PLACEHOLDER: &[u8] = b"?";

    /// Creates a pool. Its limit should exceed what the node stores.
    #[must_use]
    pub fn new(bytes_max: usize) -> Self {
        let (copies, replay_permits, next_permit) = Default::default();
        Self { bytes_max, copies, replay_permits, next_permit }
    }

    pub(crate) fn replay_permit(&self) -> MutexGuard<'_, ()> {
        lock(&self.replay_permits[self.next_permit.fetch_add(1, Ordering::Relaxed) % REPLAYS_MAX])
    }

    /// Returns a short payload, or adds a long one to `shared` and returns the placeholder.
    pub(crate) fn copy(
        &self,
        is_stored: impl Fn(MessageId) -> bool,
        stamp: Stamp,
        payload: &[u8],
        shared: &mut SharedPayloads,
    ) -> Vec<u8> {
        if payload.len() < SHARED_BYTES_MIN {
            return payload.to_vec();
        }
        shared.insert(stamp, self.share(stamp, payload, is_stored));
        Self::PLACEHOLDER.to_vec()
    }

    fn share(
        &self,
        stamp: Stamp,
        payload: &[u8],
        is_stored: impl Fn(MessageId) -> bool,
    ) -> Arc<SharedPayload> {
        let mut copies = lock(&self.copies);
        if let Some(known) = copies.by_stamp.get(&stamp).and_then(Weak::upgrade) {
            return known;
        }
        copies.bytes_since_sweep += payload.len();
        if copies.bytes_since_sweep >= SWEEP_BYTES {
            copies.sweep(self.bytes_max.saturating_sub(payload.len()), is_stored);
        }
        let copy = Arc::new(SharedPayload::new(payload));
        copies.by_stamp.insert(stamp, Arc::downgrade(&copy));
        copy
    }
}

impl Copies {
    fn sweep(&mut self, bytes_max: usize, is_stored: impl Fn(MessageId) -> bool) {
        let held = self.by_stamp.values().filter_map(|copy| copy.upgrade()?.in_memory());
        let mut bytes: usize = held.map(|payload| payload.len()).sum();
        self.by_stamp.retain(|stamp, copy| {
            let Some(copy) = copy.upgrade() else { return false };
            let is_kept = bytes <= bytes_max || is_stored(stamp.id);
            if !is_kept {
                bytes -= copy.bytes;
                copy.revoke();
            }
            is_kept
        });
        self.bytes_since_sweep = 0;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn shares_copies_and_revokes_the_oldest_evicted_one() {
        let pool = PayloadPool::new(3 * SWEEP_BYTES);
        let share = |number| {
            let stamp = json!({ "time": number, "id": MessageId::new(1, 1, number) });
            let stamp = serde_json::from_value(stamp).unwrap();
            pool.share(stamp, &vec![0; SWEEP_BYTES], |id| id.sequence == 1)
        };
        let held = [1, 2, 3, 3, 4].map(share);
        assert!(Arc::ptr_eq(&held[2], &held[3]));
        assert_eq!(held.map(|copy| copy.in_memory().is_some()), [true, false, true, true, true]);
        share(5);
        assert_eq!(lock(&pool.copies).by_stamp.len(), 1);
    }
}

//! Lets the nodes of one simulation store each large payload once.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use crate::ids::MessageId;

/// Shorter payloads are not shared: the lookup would cost more than it saves.
pub(crate) const SHARED_BYTES_MIN: usize = 512;
/// The pool is not searched for unused entries until it has this many.
const SWEEP_AT_MIN: usize = 1_024;

/// A payload in the stores of several nodes. Unlike `Arc<[u8]>`, this is a thin pointer, and the
/// bytes are a separate allocation, which is freed even while the pool still has a weak reference.
pub(crate) type SharedPayload = Arc<Vec<u8>>;

/// The payloads that some node has stored. The pool keeps none of them alive.
#[derive(Debug, Default)]
pub(crate) struct PayloadPool {
    payloads: BTreeMap<MessageId, Weak<Vec<u8>>>,
    /// When the pool has this many entries, it removes the entries whose payloads have been freed.
    sweep_at: usize,
}

impl PayloadPool {
    /// Returns a shared copy of `payload`. The bytes are compared as well as the id, so sharing
    /// cannot hide that two nodes received different payloads under one id.
    pub(crate) fn share(&mut self, id: MessageId, payload: &[u8]) -> SharedPayload {
        let known = self.payloads.get(&id).and_then(Weak::upgrade);
        if let Some(known) = known.filter(|known| known.as_slice() == payload) {
            return known;
        }
        if self.payloads.len() >= self.sweep_at.max(SWEEP_AT_MIN) {
            self.payloads.retain(|_, payload| payload.strong_count() > 0);
            self.sweep_at = 2 * self.payloads.len();
        }
        let shared = Arc::new(payload.to_vec());
        self.payloads.insert(id, Arc::downgrade(&shared));
        shared
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_equal_payloads_are_shared() {
        let (mut pool, id) = (PayloadPool::default(), MessageId::new(1, 1, 1));
        let first = pool.share(id, b"banana");
        assert!(Arc::ptr_eq(&first, &pool.share(id, b"banana")));
        assert_eq!(*pool.share(id, b"cherry"), b"cherry");
    }

    #[test]
    fn payloads_that_no_node_stores_are_forgotten() {
        let mut pool = PayloadPool::default();
        let kept = pool.share(MessageId::new(2, 1, 1), b"banana");
        for sequence in 1..10_000 {
            pool.share(MessageId::new(1, 1, sequence), b"cherry");
        }
        assert!(pool.payloads.len() <= SWEEP_AT_MIN);
        assert!(Arc::ptr_eq(&kept, &pool.share(MessageId::new(2, 1, 1), b"banana")));
    }
}

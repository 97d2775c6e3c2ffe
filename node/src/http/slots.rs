//! The limit on connections: each needs a *slot*.
//!
//! Without a free slot, the accepting thread waits, and later connections queue in the kernel's
//! backlog. The server is then *crowded*. It ends each connection with its next response, which
//! loses no request. Only then does it close idle ones, on which a request might be in transit.

use std::collections::BTreeMap;
use std::net::Shutdown;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

use gossip_protocol::Monotonic;

use super::client::Client;
use crate::runtime::clock;
use crate::sync::lock;

/// How long the server stays crowded after a wait, because the backlog may have more connections.
const CROWDED_TIME: Duration = Duration::from_secs(1);
/// How long a crowded server spares idle connections, which a burst may be about to use, and how
/// often it then looks for one.
const EVICTION_DELAY: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub(super) struct Slots {
    state: Mutex<State>,
    freed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    free: usize,
    taken_total: u64,
    /// The idle connections, by the time from which they may be closed and their slot's number.
    idle: BTreeMap<(Monotonic, u64), Arc<Client>>,
    crowded_since: Monotonic,
    crowded_until: Monotonic,
    taken_at: Monotonic,
    is_closed: bool,
}

#[derive(Debug)]
pub(super) struct Slot {
    slots: Arc<Slots>,
    number: u64,
}

impl Slots {
    pub(super) fn new(free: usize) -> Arc<Self> {
        Arc::new(Self {
            state: Mutex::new(State { free, ..State::default() }),
            freed: Condvar::new(),
        })
    }

    /// Waits for a slot, until the queue has not moved for `timeout`.
    pub(super) fn take(self: &Arc<Self>, timeout: Duration) -> Option<Slot> {
        let mut state = lock(&self.state);
        while state.free == 0 {
            let now = clock::monotonic();
            if state.crowded_until < now {
                state.crowded_since = now;
            }
            state.crowded_until = now + CROWDED_TIME;

            if now.since(state.crowded_since) >= EVICTION_DELAY
                && let Some(longest) = state.idle.first_entry().filter(|idle| idle.key().0 <= now)
            {
                // This wakes its thread. The client may have hung up.
                let _ = longest.remove().stream.shutdown(Shutdown::Read);
            } else if state.is_closed
                || now.since(state.crowded_since.max(state.taken_at)) >= timeout
            {
                return None;
            }

            let woken = self.freed.wait_timeout(state, EVICTION_DELAY);
            state = woken.unwrap_or_else(PoisonError::into_inner).0;
        }

        state.free -= 1;
        state.taken_total += 1;
        state.taken_at = clock::monotonic();
        Some(Slot { slots: Arc::clone(self), number: state.taken_total })
    }

    pub(super) fn free(&self) -> usize {
        lock(&self.state).free
    }

    pub(super) fn is_crowded(&self) -> bool {
        clock::monotonic() < lock(&self.state).crowded_until
    }

    /// Ends the wait for a slot.
    pub(super) fn close(&self) {
        lock(&self.state).is_closed = true;
        self.freed.notify_one();
    }
}

impl Slot {
    /// Runs `read`. After `grace`, another connection may claim the slot and end the client's input.
    /// Returns the result, and whether that happened.
    pub(super) fn while_idle<T>(
        &self,
        client: Arc<Client>,
        grace: Duration,
        read: impl FnOnce() -> T,
    ) -> (T, bool) {
        let key = (clock::monotonic() + grace, self.number);
        lock(&self.slots.state).idle.insert(key, client);
        let result = read();
        (result, lock(&self.slots.state).idle.remove(&key).is_none())
    }

    pub(super) fn slots(&self) -> Arc<Slots> {
        Arc::clone(&self.slots)
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        lock(&self.slots.state).free += 1;
        self.slots.freed.notify_one();
    }
}

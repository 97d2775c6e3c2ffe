//! Locking that ignores poison, so that one thread's panic does not spread to the others.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Select};

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Like `recv_timeout`, but sleeps at once. That function first yields about twenty times, and on a busy
/// host each yield gives up the thread's turn.
pub(crate) fn receive<T>(channel: &Receiver<T>, timeout: Duration) -> Result<T, RecvTimeoutError> {
    if let Ok(value) = channel.try_recv() {
        return Ok(value);
    }

    let mut select = Select::new();
    select.recv(channel);
    let operation = select.select_timeout(timeout).map_err(|_| RecvTimeoutError::Timeout)?;
    operation.recv(channel).map_err(|_| RecvTimeoutError::Disconnected)
}

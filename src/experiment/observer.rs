//! How the engine reports progress to its caller, and how the caller cancels it.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use crossbeam_channel::{RecvTimeoutError, bounded};

use super::case::Backend;
use super::error::Error;

/// How often [`unless_cancelled`] checks for cancellation.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// The usual stack size of a main thread.
const STACK_BYTES: usize = 8 << 20;

/// Follows a running experiment, and may cancel it.
pub(crate) trait Observer: Sync {
    /// The flag that cancels the work. Once set, it stays set.
    fn cancellation(&self) -> &AtomicBool;

    /// Sleeps for `duration`, or until the work is cancelled.
    fn sleep(&self, duration: Duration);

    /// Called when runs start on `backend`. The returned callback receives the work done and the
    /// total, in arbitrary units, and is dropped when those runs end.
    fn on_start(&self, backend: Backend) -> Box<dyn FnMut(u64, u64) + '_>;

    /// Called when `runs` runs are skipped because `folder` already holds their results.
    fn on_resume(&self, folder: &Path, runs: usize);

    /// Whether the work was cancelled.
    fn is_cancelled(&self) -> bool {
        self.cancellation().load(Ordering::SeqCst)
    }
}

/// Does `work` that cannot be stopped, such as building a graph, on another thread. Returns `None`
/// as soon as the observer cancels, and leaves that thread to end with the process.
pub(crate) fn unless_cancelled<T: Send + 'static>(
    observer: &dyn Observer,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<Option<T>, Error> {
    // Nothing is sent: the channel disconnects when `work` returns or panics.
    let (working, finished) = bounded::<()>(0);
    let work = move || {
        let _working = working;
        work()
    };
    let builder = thread::Builder::new().name("setup".into()).stack_size(STACK_BYTES);
    let worker = builder.spawn(work).map_err(Error::Thread)?;
    while finished.recv_timeout(CHECK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        if observer.is_cancelled() {
            return Ok(None);
        }
    }
    Ok(Some(worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))))
}

//! The engine's link to its caller: progress and notices out, cancellation in.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::case::Backend;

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

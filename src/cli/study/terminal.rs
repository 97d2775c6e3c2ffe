//! Connects the experiment engine to the terminal: progress bars, notes and Ctrl-C.

use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use crate::cli::interrupt::Interrupt;
use crate::cli::output;
use crate::cli::progress::Progress;
use crate::cli::render::count;
use crate::experiment::{Backend, Observer};

impl Observer for Interrupt {
    fn cancellation(&self) -> &AtomicBool {
        &self.seen
    }

    fn sleep(&self, duration: Duration) {
        // Either a signal or the timeout ends the wait.
        let _ = self.signals.recv_timeout(duration);
    }

    fn on_start(&self, backend: Backend) -> Box<dyn FnMut(u64, u64) + '_> {
        let mut progress = Progress::of_work(match backend {
            Backend::Simulator => "simulating",
            Backend::Processes => "running on processes",
        });
        Box::new(move |done, total| progress.show(done, total))
    }

    fn on_resume(&self, folder: &Path, runs: usize) {
        let runs = count(runs as u64, "run");
        output::note(&format!("resuming: {} already holds {runs}", folder.display()));
    }
}

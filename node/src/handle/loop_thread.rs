//! The thread that runs a node's loop. It can start early, to load the node's messages.
//!
//! glibc gives each thread its own heap. The loop could not reuse the memory of messages that another thread
//! had loaded, so a restart would double what a full store takes.

use std::thread::{self, JoinHandle};

use crossbeam_channel::{Sender, bounded};

use crate::runtime;

type Job = Box<dyn FnOnce() + Send>;

/// The thread ends once this is dropped and its last job is done.
#[derive(Debug)]
pub(crate) struct LoopThread {
    jobs: Sender<Job>,
    thread: JoinHandle<()>,
}

impl LoopThread {
    pub(crate) fn spawn() -> Result<Self, runtime::Error> {
        let (jobs, to_run) = bounded::<Job>(1);
        let run = move || to_run.into_iter().for_each(|job| job());
        let spawned = thread::Builder::new().name("gossip".into()).spawn(run);
        let thread =
            spawned.map_err(|error| runtime::Error::Io("start the node's thread", error))?;
        Ok(Self { jobs, thread })
    }

    /// Runs `job` on the thread, and waits for its result.
    #[cfg(feature = "storage")]
    pub(crate) fn call<T: Send + 'static>(&self, job: impl FnOnce() -> T + Send + 'static) -> T {
        let (done, result) = bounded(1);
        let _ = self.jobs.send(Box::new(move || drop(done.send(job()))));
        result.recv().expect("the node's thread does not panic")
    }

    pub(super) fn end_with(self, job: impl FnOnce() + Send + 'static) -> JoinHandle<()> {
        // The thread is idle, so the channel has room.
        let _ = self.jobs.send(Box::new(job));
        self.thread
    }
}

//! Loads the pages of history that other members fetch, on a thread that no write holds up.

use std::io;
use std::sync::Weak;
use std::thread;

use crossbeam_channel::{Receiver, Sender, unbounded};
use gossip_protocol::history::PageJob;
use gossip_protocol::{Node, Now};

use crate::runtime::command_queue::CommandQueue;
use crate::runtime::readers::pause_for_disk;
use crate::storage::HistoryReader;

/// The node has at most one job for each member that it serves, which bounds the channels.
#[derive(Debug)]
pub(super) struct Pages {
    jobs: Sender<PageJob>,
    loaded: Receiver<PageJob>,
}

impl Pages {
    /// The thread ends when the result is dropped.
    pub(super) fn spawn(history: HistoryReader, queue: Weak<CommandQueue>) -> io::Result<Self> {
        let (jobs, to_load) = unbounded::<PageJob>();
        let (done, loaded) = unbounded();
        let run = move || {
            for mut job in to_load {
                if job.run(&history).is_err() {
                    pause_for_disk();
                }
                if done.send(job).is_ok()
                    && let Some(queue) = queue.upgrade()
                {
                    queue.wake();
                }
            }
        };
        thread::Builder::new().name("history".into()).spawn(run)?;
        Ok(Self { jobs, loaded })
    }

    /// Returns whether the node has got a page to send.
    pub(super) fn serve(&self, now: Now, node: &mut Node) -> bool {
        let has_loaded = !self.loaded.is_empty();
        if has_loaded {
            self.loaded.try_iter().for_each(|job| node.on_page_job(now, job));
        }
        while let Some(job) = node.next_page_job() {
            let _ = self.jobs.send(job);
        }
        has_loaded
    }
}

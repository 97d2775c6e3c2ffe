//! Subscriptions that other threads read, one batch at a time.
//!
//! A reader asks the loop for its next batch, and the loop answers as soon as there is one. Nothing
//! is queued for a reader that does not ask.

use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender};
use gossip_protocol::{Batch, Monotonic, Node, Now, StartAt, Subscription, Topic, Wall};

use super::command_queue::{CommandQueue, lock};
use crate::control::Unanswered;

/// A subscription that is read in batches; see [`Handle::reader`](crate::Handle::reader).
#[derive(Debug)]
pub struct Reader {
    queue: Arc<CommandQueue>,
    /// Shared with the loop while a request is open.
    subscription: Arc<Mutex<Subscription>>,
    /// The reply to the open request. It outlasts a timeout, so that no batch is lost.
    answer: Option<Receiver<Batch>>,
}

impl Reader {
    pub(crate) fn new(
        queue: &Arc<CommandQueue>,
        topic: Option<Topic>,
        start: StartAt,
    ) -> Result<Self, Unanswered> {
        let subscription = queue.call(|runtime| runtime.node.subscribe(topic, start))?;
        let subscription = Arc::new(Mutex::new(subscription));
        Ok(Self { queue: Arc::clone(queue), subscription, answer: None })
    }

    /// Returns the next items, or an empty batch after `timeout`. Returns `None` once the node has
    /// stopped and everything that it stored has been read.
    pub fn read(&mut self, timeout: Duration) -> Option<Batch> {
        match self.ask(timeout) {
            Ok(batch) => Some(batch),
            Err(Unanswered::Busy) => Some(Batch::default()),
            Err(Unanswered::Closed) => {
                // Nothing more will arrive, so there is no catch-up to wait for.
                let end = Now { monotonic: Monotonic(u64::MAX), wall: Wall(0) };
                let read = |node: &Node| node.read(end, &mut lock(&self.subscription));
                self.queue.with_stopped_node(read).filter(|batch| !batch.is_empty())
            }
        }
    }

    fn ask(&mut self, timeout: Duration) -> Result<Batch, Unanswered> {
        let subscription = Arc::downgrade(&self.subscription);
        let answer = match self.answer.take() {
            Some(answer) => answer,
            None => self
                .queue
                .request(|runtime, reply| runtime.readers.0.push((subscription, reply)))?,
        };
        let result = self.queue.wait(&answer, timeout);
        self.answer = (result == Err(Unanswered::Busy)).then_some(answer);
        result
    }
}

/// The open requests.
#[derive(Debug, Default)]
pub(super) struct Readers(Vec<(Weak<Mutex<Subscription>>, Sender<Batch>)>);

impl Readers {
    /// Answers the readers that have something to read.
    pub(super) fn serve(&mut self, now: Now, node: &Node) {
        self.0.retain(|(subscription, reply)| {
            let Some(subscription) = subscription.upgrade() else { return false };
            let batch = node.read(now, &mut lock(&subscription));
            if batch.is_empty() {
                return true;
            }
            // The reader may just have been dropped.
            let _ = reply.try_send(batch);
            false
        });
    }
}

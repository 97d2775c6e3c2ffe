//! Asks the socket loop for something, on behalf of a thread or of an async task.
//!
//! An operation of several steps is written once, as an `async fn` on a [`Caller`]. A thread blocks
//! inside each step, so its future is complete after one poll and needs no executor.

use std::any::Any;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, bounded};

use super::admission::{Admitted, SEND_TIMEOUT, Submission};
use super::command_queue::{ANSWER_TIMEOUT, CommandQueue, Unanswered};
use super::{Runtime, clock};
use crate::requester::{HANG_UP_INTERVAL, Requester};

#[derive(Clone, Copy)]
pub(crate) enum Caller<'a> {
    Thread(&'a CommandQueue),
    /// A thread that stops waiting when its client hangs up.
    Server(&'a CommandQueue, &'a Arc<dyn Requester>),
    #[cfg(feature = "async")]
    Task(&'a CommandQueue),
}

impl CommandQueue {
    /// Runs an operation on the current thread.
    pub(crate) fn block<'a, F: Future>(
        &'a self,
        operation: impl FnOnce(Caller<'a>) -> F,
    ) -> F::Output {
        match pin!(operation(Caller::Thread(self))).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => result,
            Poll::Pending => unreachable!("a thread blocks instead of yielding"),
        }
    }
}

impl<'a> Caller<'a> {
    pub(crate) fn requester(self) -> Option<&'a Arc<dyn Requester>> {
        if let Self::Server(_, requester) = self { Some(requester) } else { None }
    }

    pub(crate) fn has_left(self) -> bool {
        self.requester().is_some_and(|client| client.has_left())
    }

    /// Runs `command` on the loop, and waits until the loop has put something in `answer`.
    pub(super) async fn run<T: Send + 'static>(
        self,
        command: impl FnOnce(&mut Runtime) + Send + 'static,
        answer: &Receiver<T>,
        timeout: Duration,
    ) -> Result<T, Unanswered> {
        match self {
            Self::Thread(queue) => queue.submit(command).and_then(|()| queue.wait(answer, timeout)),
            Self::Server(queue, client) => {
                queue.submit(command)?;
                let mut left = timeout;
                loop {
                    let step = left.min(HANG_UP_INTERVAL);
                    left -= step;
                    match queue.wait(answer, step) {
                        Err(Unanswered::Busy) if !left.is_zero() && !client.has_left() => {}
                        result => return result,
                    }
                }
            }
            #[cfg(feature = "async")]
            Self::Task(queue) => super::tasks::run(queue, Box::new(command), answer, timeout).await,
        }
    }

    /// Runs a command that replies later, and returns its reply.
    pub(crate) async fn ask<T: Send + 'static>(
        self,
        timeout: Duration,
        command: impl FnOnce(&mut Runtime, Sender<T>) + Send + 'static,
    ) -> Result<T, Unanswered> {
        let (reply, answer) = bounded(1);
        self.run(|runtime| command(runtime, reply), &answer, timeout).await
    }

    /// Runs a command and returns its result.
    pub(crate) async fn call<T: Send + 'static>(
        self,
        command: impl FnOnce(&mut Runtime) -> T + Send + 'static,
    ) -> Result<T, Unanswered> {
        // All results share one type of channel, because each type is slow to compile.
        let result = self.ask::<Box<dyn Any + Send>>(ANSWER_TIMEOUT, |runtime, reply| {
            // The caller may have given up.
            let _ = reply.try_send(Box::new(command(runtime)));
        });
        Ok(*result.await?.downcast().expect("the command returns a `T`"))
    }

    /// Submits messages and waits until they are accepted, and synced if the node has storage.
    pub(crate) async fn admit(self, submission: Submission) -> Result<Admitted, Unanswered> {
        // The queue itself watches the submission's requester.
        let caller = if let Self::Server(queue, _) = self { Self::Thread(queue) } else { self };
        let put = |runtime: &mut Runtime, reply| {
            runtime.admission.put(clock::monotonic(), submission, reply);
        };
        caller.ask(SEND_TIMEOUT, put).await
    }
}

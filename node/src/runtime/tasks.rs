//! Lets async tasks wait for the socket loop.
//!
//! The loop answers a task on the same channel as a thread. It also keeps the task's [`Call`], and
//! drops that once the answer is there, the time is up or the node has stopped. That wakes the task.

use std::time::Duration;

use crossbeam_channel::Receiver;
use futures_channel::oneshot;
use gossip_protocol::Monotonic;

use super::command_queue::{Command, CommandQueue, Unanswered};
use super::{Runtime, clock};

/// The most calls that begin between two socket reads.
const CALLS_PER_TURN: usize = 256;

struct Call {
    is_answered: Box<dyn Fn() -> bool + Send>,
    timeout: Duration,
    /// Cancelled if the task has dropped its future.
    task: oneshot::Sender<()>,
}

/// A call that has not begun. If it is discarded, the order of the fields ensures that the command
/// is dropped before its task wakes.
struct QueuedCall {
    command: Command,
    call: Call,
}

/// The calls that have begun, with their deadlines.
#[derive(Default)]
pub(super) struct Calls(Vec<(Monotonic, Call)>);

/// See `Caller::run`. The command is skipped if the future is dropped before its turn.
pub(super) async fn run<T: Send + 'static>(
    queue: &CommandQueue,
    command: Command,
    answer: &Receiver<T>,
    timeout: Duration,
) -> Result<T, Unanswered> {
    let (task, dropped) = oneshot::channel();
    let watched = answer.clone();
    let call = Call { is_answered: Box::new(move || !watched.is_empty()), timeout, task };
    let queued = QueuedCall { command, call };
    queue.submit_call(Box::new(|runtime| runtime.begin_call(queued)));

    let _ = dropped.await;
    answer
        .try_recv()
        .map_err(|_| if queue.is_stopped() { Unanswered::Closed } else { Unanswered::Busy })
}

impl Runtime {
    /// Runs the commands of a bounded number of new calls.
    pub(super) fn begin_calls(&mut self) {
        for _ in 0..CALLS_PER_TURN {
            let Some(begin) = self.commands.take_call() else { return };
            begin(self);
        }
        self.queue.note_waiting();
    }

    fn begin_call(&mut self, queued: QueuedCall) {
        let QueuedCall { command, call } = queued;
        if !call.task.is_canceled() {
            command(self);
            self.calls.0.push((clock::monotonic() + call.timeout, call));
        }
    }
}

impl Calls {
    pub(super) fn deadline(&self) -> Option<Monotonic> {
        self.0.iter().map(|(until, _)| *until).min()
    }

    /// Wakes the tasks whose wait is over.
    pub(super) fn serve(&mut self, now: Monotonic) {
        self.0.retain(|(until, call)| {
            now < *until && !call.task.is_canceled() && !(call.is_answered)()
        });
    }
}

//! Lets other threads wait until the node has caught up, or may set retained values.

use std::sync::{Arc, Weak};
use std::time::Duration;

use crossbeam_channel::Sender;
use gossip_protocol::{Connectivity, Monotonic, Node};

use super::caller::Caller;
use super::command_queue::ANSWER_TIMEOUT;
use crate::control::Unanswered;

/// How long to wait for a node to catch up, unless the caller says. A new cluster waits up to 30 s
/// for running members, if many of its seeds are silent. Not a stable API.
pub const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(40);

#[derive(Clone, Copy, Debug)]
pub(crate) enum Goal {
    CaughtUp,
    /// A retained send would win over all earlier values, or be refused because the node stops.
    MayRetain,
}

/// Returns whether the node reaches `goal` within `timeout`.
pub(crate) async fn wait(
    caller: Caller<'_>,
    goal: Goal,
    timeout: Duration,
) -> Result<bool, Unanswered> {
    let waiting = Arc::new(());
    let waiter = Arc::downgrade(&waiting);
    let answer = caller.ask(timeout.saturating_add(ANSWER_TIMEOUT), move |runtime, reply| {
        let until = runtime.clock.now().monotonic + timeout;
        runtime.catch_up_waits.0.push(Wait { goal, until, reply, waiter });
    });
    match (goal, answer.await) {
        // The send itself reports this, which ends its client's retries.
        (Goal::MayRetain, Err(Unanswered::Closed)) => Ok(true),
        (_, result) => result,
    }
}

#[derive(Debug)]
struct Wait {
    goal: Goal,
    until: Monotonic,
    reply: Sender<bool>,
    /// Gone if a task has cancelled the wait.
    waiter: Weak<()>,
}

/// One entry per waiting caller.
#[derive(Debug, Default)]
pub(super) struct CatchUpWaits(Vec<Wait>);

impl CatchUpWaits {
    pub(super) fn deadline(&self) -> Option<Monotonic> {
        self.0.iter().map(|wait| wait.until).min()
    }

    /// Answers and removes the waits that are over. Call this after a flush.
    pub(super) fn serve(&mut self, now: Monotonic, node: &Node, is_leaving: bool) {
        self.0.retain(|wait| {
            let is_reached = match wait.goal {
                Goal::CaughtUp => node.connectivity() == Connectivity::CaughtUp,
                Goal::MayRetain => node.knows_stamps() || is_leaving,
            };
            let is_over = is_reached || wait.until <= now;
            if is_over {
                // The caller may have given up.
                let _ = wait.reply.try_send(is_reached);
            }
            !is_over && wait.waiter.strong_count() > 0
        });
    }
}

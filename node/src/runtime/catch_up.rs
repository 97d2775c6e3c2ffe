//! Lets other threads wait until the node has caught up, or may set retained values.

use std::sync::{Arc, Weak};
use std::time::Duration;

use crossbeam_channel::Sender;
use gossip_protocol::{Connectivity, Monotonic, Node};

use super::caller::Caller;
use super::command_queue::{ANSWER_TIMEOUT, Unanswered};
use crate::catch_up_goal::{Goal, Outcome};

/// How long to wait for a node to catch up, unless the caller says. A new cluster waits up to 30 s
/// for running members, if many of its seeds are silent.
pub const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(40);

/// Waits up to `timeout` for the node to reach `goal`.
pub(crate) async fn wait(
    caller: Caller<'_>,
    goal: Goal,
    timeout: Duration,
) -> Result<Outcome, Unanswered> {
    let waiting = Arc::new(());
    let waiter = Arc::downgrade(&waiting);
    let answer = caller.ask(timeout.saturating_add(ANSWER_TIMEOUT), move |runtime, reply| {
        let now = runtime.clock.now().monotonic;
        let waits = &mut runtime.catch_up_waits;
        let mut wait = Wait { goal, until: now + timeout, then: Outcome::TimedOut, reply, waiter };
        if goal == Goal::MayRetain {
            let waived_at =
                *waits.waived_at.get_or_insert(now + runtime.node.options().discovery_time);
            if waived_at <= wait.until {
                wait = Wait { until: waived_at, then: Outcome::Waived, ..wait };
            }
        }
        waits.waits.push(wait);
    });

    match (goal, answer.await) {
        // The send itself reports this, which ends its client's retries.
        (Goal::KnowsStamps | Goal::MayRetain, Err(Unanswered::Closed)) => Ok(Outcome::Reached),
        (_, result) => result,
    }
}

#[derive(Debug)]
struct Wait {
    goal: Goal,
    until: Monotonic,
    /// The outcome at `until`.
    then: Outcome,
    reply: Sender<Outcome>,
    /// Gone if a task has cancelled the wait.
    waiter: Weak<()>,
}

#[derive(Debug, Default)]
pub(super) struct CatchUpWaits {
    /// One entry per waiting caller.
    waits: Vec<Wait>,
    waived_at: Option<Monotonic>,
}

impl CatchUpWaits {
    pub(super) fn deadline(&self) -> Option<Monotonic> {
        self.waits.iter().map(|wait| wait.until).min()
    }

    /// Answers and removes the waits that are over. Call this after a flush.
    pub(super) fn serve(&mut self, now: Monotonic, node: &Node, is_leaving: bool) {
        self.waits.retain(|wait| {
            let is_reached = match wait.goal {
                Goal::CaughtUp => node.connectivity() == Connectivity::CaughtUp,
                Goal::KnowsStamps | Goal::MayRetain => node.knows_stamps() || is_leaving,
            };
            let is_over = is_reached || wait.until <= now;
            if is_over {
                // The caller may have given up.
                let _ = wait.reply.try_send(if is_reached { Outcome::Reached } else { wait.then });
            }
            !is_over && wait.waiter.strong_count() > 0
        });
    }
}

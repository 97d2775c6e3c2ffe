//! Waits until enough other nodes hold a message.
//!
//! A *replica* is another node that holds the message. The node first counts *receipts*, with which
//! its neighbours confirm a message within one round trip. If they are too few, a survey asks the
//! whole cluster. The two alternate, with exponential backoff, until there are enough replicas or
//! the time is up.

use std::time::Duration;

use crossbeam_channel::Sender;
use gossip_protocol::{MessageId, Monotonic, Node, Now, Query, QueryResult, Survey};

use super::caller::Caller;
use super::clock;
use super::command_queue::ANSWER_TIMEOUT;
use crate::control::Unanswered;

/// A *step* is the wait for receipts before each survey. It doubles from the minimum to the
/// maximum.
const STEP_MIN: Duration = Duration::from_millis(25);
const STEP_MAX: Duration = Duration::from_secs(2);
/// A survey waits this many steps for a member.
const SURVEY_STEPS: u32 = 4;

/// Waits until `wanted` other nodes hold the message, or for `timeout`. Raises `count` to the
/// number that hold it, so that it is known even if the node stops meanwhile.
pub(crate) async fn wait(
    caller: Caller<'_>,
    id: MessageId,
    wanted: usize,
    timeout: Duration,
    count: &mut usize,
) -> Result<(), Unanswered> {
    let (end, mut step) = (clock::monotonic() + timeout, STEP_MIN);
    let left = || end.since(clock::monotonic());
    loop {
        let until = clock::monotonic() + step.min(left());
        let answer = caller.ask(ANSWER_TIMEOUT, move |runtime, reply| {
            runtime.replica_waits.0.push(Wait { id, wanted, until, reply });
        });
        *count = answer.await?.max(*count);
        if *count < wanted && !left().is_zero() {
            // Leave time for the survey to end even if a member is dead.
            let timeout = (step * SURVEY_STEPS).min(left() / 2);
            // Only a member that holds the message can report the length of its payload.
            let answer = caller.ask(left(), move |runtime, reply| {
                runtime.on_survey(Query::PayloadBytes(id), timeout, reply)
            });
            if let Ok(Some(survey)) = answer.await {
                *count = holders(&survey, id).max(*count);
            }
        }
        if *count >= wanted || left().is_zero() {
            return Ok(());
        }
        step = (step * 2).min(STEP_MAX);
    }
}

/// Counts the members that hold the message, apart from the one that sent it.
fn holders(survey: &Survey, id: MessageId) -> usize {
    let others = survey.members.iter().filter(|member| member.node != id.origin.node);
    let answers = others.filter_map(|member| member.answer.as_ref());
    answers.filter(|answer| matches!(answer.result, QueryResult::PayloadBytes(Some(_)))).count()
}

/// A caller that waits until the node knows of `wanted` replicas of message `id`, or until `until`.
#[derive(Debug)]
struct Wait {
    id: MessageId,
    wanted: usize,
    until: Monotonic,
    reply: Sender<usize>,
}

/// The callers that wait for receipts.
#[derive(Debug, Default)]
pub(super) struct ReplicaWaits(Vec<Wait>);

impl ReplicaWaits {
    pub(super) fn deadline(&self) -> Option<Monotonic> {
        self.0.iter().map(|wait| wait.until).min()
    }

    /// Answers and removes the callers that have enough replicas or have timed out.
    pub(super) fn serve(&mut self, now: Now, node: &mut Node) {
        self.0.retain(|wait| {
            let count = node.replicas(now, wait.id, wait.wanted);
            let is_done = count >= wait.wanted || wait.until <= now.monotonic;
            if is_done {
                // The caller may have given up.
                let _ = wait.reply.try_send(count);
            }
            !is_done
        });
    }
}

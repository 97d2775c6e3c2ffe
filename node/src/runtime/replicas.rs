//! Waits until enough other nodes hold messages.
//!
//! A *replica* is another node that holds a message. The protocol finds them: it probes the
//! neighbours, and surveys the cluster if those are not enough. That work outlasts a caller's
//! request, so a stream can ask briefly, send more, and ask again.

use std::time::Duration;

use crossbeam_channel::Sender;
use gossip_protocol::{Confirmed, MessageId, Monotonic, Node, Now};

use super::caller::Caller;
use super::clock;
use super::command_queue::{ANSWER_TIMEOUT, Unanswered};
use crate::confirm_request::ConfirmRequest;

/// The longest wait of one request. The protocol must be asked again within two seconds.
const STEP: Duration = Duration::from_secs(1);

/// Waits until at least the first message is confirmed, for the request's timeout or [`STEP`].
pub(crate) async fn wait(
    caller: Caller<'_>,
    request: ConfirmRequest,
) -> Result<Confirmed, Unanswered> {
    let until = clock::monotonic() + request.timeout.min(STEP);
    let answer = caller.ask(ANSWER_TIMEOUT, move |runtime, reply| {
        let now = runtime.clock.now();
        for &(first, count) in &request.ranges {
            runtime.node.watch_replicas(now, first, count, request.wanted);
        }
        runtime.replica_waits.0.push(Wait { request, until, reply });
    });
    answer.await
}

#[derive(Debug)]
struct Wait {
    request: ConfirmRequest,
    until: Monotonic,
    reply: Sender<Confirmed>,
}

impl Wait {
    fn begins_with(&self, id: MessageId) -> bool {
        self.request.ranges.first().is_some_and(|(first, _)| *first == id)
    }

    fn confirmed(&self, now: Now, node: &mut Node) -> Confirmed {
        let mut total = Confirmed::default();
        for &(first, count) in &self.request.ranges {
            let next = node.confirmed(now, first, count, self.request.wanted);
            total.append(next);
            if next.messages < count.into() {
                break;
            }
        }
        total
    }
}

/// The callers that wait for replicas.
#[derive(Debug, Default)]
pub(super) struct ReplicaWaits(Vec<Wait>);

impl ReplicaWaits {
    pub(super) fn deadline(&self) -> Option<Monotonic> {
        self.0.iter().map(|wait| wait.until).min()
    }

    /// Answers and removes the callers that have a confirmation or have timed out.
    pub(super) fn serve(&mut self, now: Now, node: &mut Node) {
        node.survey_replicas(now, &|id| self.0.iter().any(|wait| wait.begins_with(id)));

        self.0.retain(|wait| {
            let confirmed = wait.confirmed(now, node);
            let is_done = confirmed.messages > 0 || wait.until <= now.monotonic;
            if is_done {
                // The caller may have given up.
                let _ = wait.reply.try_send(confirmed);
            }
            !is_done
        });
    }
}

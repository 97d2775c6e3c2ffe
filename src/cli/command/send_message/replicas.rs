//! `send-message --replicas K`: waits until other nodes hold the accepted messages.
//!
//! This asks about one message at a time. A pipe does that only at a node before release 0.1.7.

use std::time::Duration;

use gossip_node::control::client;
use gossip_node::control::{Request, Response};
use gossip_node::runtime::clock;
use gossip_protocol::{MessageId, Monotonic, NodeId, PeerState, Query, QueryResult};

use super::Options;
use crate::cli::Error;
use crate::cli::interrupt::Interrupt;
use crate::cli::render::{count, time};
use crate::network::{Client, Record};

/// The time for the confirmation without `--timeout`.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);
/// The longest request, and therefore the longest that a signal goes unnoticed.
const STEP: Duration = Duration::from_secs(2);
/// How many messages await their receipts together.
pub(super) const PIPELINE_IDS: usize = 256;
/// How long a member may stay silent in the first survey for a message.
const SURVEY_TIMEOUT: Duration = Duration::from_millis(100);

/// The outcome of a wait.
#[derive(Debug)]
pub(super) struct Confirmation {
    /// How many other nodes are known to hold the message that has the fewest.
    pub(super) replicas: u64,
    /// How many messages, from the first on, have enough.
    pub(super) confirmed: usize,
    pub(super) result: Result<(), Error>,
}

pub(super) struct Wait<'a> {
    pub(super) record: &'a Record,
    pub(super) node: NodeId,
    pub(super) options: &'a Options,
    pub(super) interrupt: &'a Interrupt,
}

impl Wait<'_> {
    /// Waits for each of `ids`, which were first offered to the node at `began`. Returns `None`
    /// without `--replicas`.
    pub(super) fn confirm(
        &self,
        client: &mut Client,
        ids: &[MessageId],
        began: Monotonic,
    ) -> Option<Confirmation> {
        let wanted = self.options.replicas.filter(|_| !ids.is_empty())?;
        // The first of several lines is not charged for the time taken to accept the others.
        let began = if ids.len() > 1 { clock::monotonic() } else { began };
        let mut deadline =
            self.options.timeout.map_or(clock::monotonic() + TIMEOUT, |it| began + it);
        let mut surveyor = (ids.len() > 1).then(|| self.surveyor(client, wanted)).flatten();

        let mut fewest = u64::MAX;
        let mut confirmed = 0;
        for chunk in ids.chunks(PIPELINE_IDS) {
            // Asking starts the receipts. A failure shows again below.
            let mut start = |id: &MessageId| client.replicas(*id, wanted, Duration::ZERO).map(drop);
            let _ = chunk[1..].iter().try_for_each(&mut start);

            for &id in chunk {
                let is_in_time = clock::monotonic() < deadline && !self.interrupt.seen();
                let surveyor = surveyor.as_mut().filter(|_| is_in_time);
                let mut replicas = surveyor.map_or(0, |surveyor| holders(surveyor, id));
                let waited = self.wait(client, id, wanted, deadline, &mut replicas);
                if replicas < wanted {
                    let error = self.shortfall(id, None, replicas, wanted, waited.err());
                    let result = Err(error.with_unconfirmed(&ids[confirmed..]));
                    return Some(Confirmation { replicas, confirmed, result });
                }

                fewest = fewest.min(replicas);
                confirmed += 1;
                // How many lines share a request must not decide whether they time out.
                deadline = clock::monotonic() + self.options.timeout.unwrap_or(TIMEOUT);
            }
        }

        Some(Confirmation { replicas: fewest, confirmed, result: Ok(()) })
    }

    /// A connection for surveys, if the neighbours are too few. The node would survey by itself,
    /// but only after waiting for them, which adds up over many lines.
    fn surveyor(&self, client: &mut Client, wanted: u64) -> Option<Client> {
        let Response::Peers(peers) = client.ask(&Request::Peers).ok()? else { return None };
        let alive = peers.iter().filter(|peer| peer.state == PeerState::Alive).count() as u64;
        (alive < wanted).then(|| self.record.client(self.node).ok())?
    }

    /// Raises `replicas` until it reaches `wanted`. Asks at least once, even after the deadline.
    fn wait(
        &self,
        client: &mut Client,
        id: MessageId,
        wanted: u64,
        deadline: Monotonic,
        replicas: &mut u64,
    ) -> Result<(), client::Error> {
        loop {
            // Even if a survey has answered, this keeps the connection from idling.
            let left = deadline.since(clock::monotonic()).min(STEP);
            let step = if *replicas < wanted { left } else { Duration::ZERO };
            *replicas = client.replicas(id, wanted, step)?.unwrap_or(0).max(*replicas);
            if *replicas >= wanted || clock::monotonic() >= deadline || self.interrupt.seen() {
                return Ok(());
            }
        }
    }

    /// The error for a message with too few replicas. In a pipe, `lines` go from that message to
    /// the last one that was sent.
    pub(super) fn shortfall(
        &self,
        id: MessageId,
        lines: Option<[u64; 2]>,
        replicas: u64,
        wanted: u64,
        failure: Option<client::Error>,
    ) -> Error {
        let why = match failure {
            Some(error) => Error::no_answer(self.node, &error).on_one_line(),
            None if self.interrupt.seen() => "interrupted by a signal".into(),
            None => {
                format!("timed out after {}", time::exact(self.options.timeout.unwrap_or(TIMEOUT)))
            }
        };
        let line = lines.map(|[first, _]| format!(" (line {first})")).unwrap_or_default();
        let resume = lines.map(|[_, last]| format!("; nothing after line {last} was sent"));
        Error::failed(
            format!(
                "message {id}{line} is confirmed by {replicas} of {}",
                count(wanted, "other node")
            ),
            why,
            format!(
                "it was accepted and may still spread, so sending it again makes a duplicate; \
                 `gossip trace-message {id}` shows which nodes have it{}",
                resume.unwrap_or_default()
            ),
        )
    }
}

/// The other nodes that report holding a message; 0 if the survey fails.
fn holders(surveyor: &mut Client, id: MessageId) -> u64 {
    let Ok(Some(survey)) = surveyor.survey(Query::PayloadBytes(id), SURVEY_TIMEOUT) else {
        return 0;
    };
    let others = survey.members.iter().filter(|member| member.node != id.origin.node);
    let results = others.filter_map(|member| Some(&member.answer.as_ref()?.result));
    results.filter(|result| matches!(result, QueryResult::PayloadBytes(Some(_)))).count() as u64
}

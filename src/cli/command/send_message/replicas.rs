//! `send-message --replicas K`: waits until other nodes hold an accepted message.

use std::time::Duration;

use gossip_node::control::client;
use gossip_node::runtime::clock;
use gossip_protocol::{MessageId, Monotonic, NodeId};

use super::Options;
use crate::cli::Error;
use crate::cli::interrupt::Interrupt;
use crate::cli::render::{count, time};
use crate::network::Client;

/// The time to wait for enough members, and again for the confirmation, without `--timeout`.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Wait<'a> {
    pub(super) node: NodeId,
    pub(super) options: &'a Options,
    pub(super) interrupt: &'a Interrupt,
}

impl Wait<'_> {
    /// Waits for a message that was first offered to the node at `began`, and returns how many other
    /// nodes are known to hold it. Asks at least once, even after the deadline.
    pub(super) fn confirm(
        &self,
        client: &mut Client,
        id: MessageId,
        wanted: u64,
        began: Monotonic,
    ) -> Result<u64, Error> {
        let deadline = self.options.timeout.map_or(clock::monotonic() + TIMEOUT, |it| began + it);

        let mut replicas = 0;
        let failure = loop {
            // The node answers within a second, so a signal is noticed soon.
            match client.confirmed(&[id], wanted, deadline.since(clock::monotonic())) {
                Ok(confirmed) if confirmed.messages > 0 => return Ok(confirmed.replicas as u64),
                Ok(shortfall) => replicas = replicas.max(shortfall.replicas as u64),
                Err(error) => break Some(error),
            }
            if deadline <= clock::monotonic() || self.interrupt.seen() {
                break None;
            }
        };
        Err(self.shortfall(id, None, replicas, wanted, failure).with_unconfirmed(&[id]))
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

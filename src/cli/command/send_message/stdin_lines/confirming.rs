//! `send-message N - --replicas K`: confirms lines in bulk, while later ones are being sent.
//!
//! Sends and confirmations share one connection. After each send, the command collects what is
//! confirmed already, and it waits only while it has nothing to send. A line's id is printed once
//! it and all earlier lines are confirmed.
//!
//! After a timeout, the command still sends the rest of a short input, and fails once it would have
//! to wait again. Sending that much at the start would make pipes on a narrow link time out.

use std::time::Duration;

use gossip_node::control::client;
use gossip_node::runtime::clock;

use super::Sending;
use crate::cli::Error;
use crate::cli::command::send_message::backlog::Backlog;
use crate::cli::command::send_message::replicas;
use crate::network::Client;

/// How long a new line may wait while the connection is busy with a confirmation.
const IDLE_STEP: Duration = Duration::from_millis(4);
/// How long the accepted lines may still take after a signal.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the rest of a short input may take after a timeout.
const BATCH_TIMEOUT: Duration = Duration::from_secs(2);

impl Sending<'_> {
    /// Returns how many of the next `count` lines may be sent before more are confirmed.
    pub(super) fn room(&self, backlog: &Backlog, count: usize) -> usize {
        if self.options.replicas.is_none() {
            count
        } else if !self.unprinted.is_empty() {
            0
        } else if self.unconfirmed.timed_out_at.is_some() {
            let is_short = self.unconfirmed.completes_batch(&self.limit.limits, backlog.lines());
            if is_short { count } else { 0 }
        } else {
            self.unconfirmed.room(&self.limit.limits, backlog.lines().take(count))
        }
    }

    /// Waits until all accepted lines are confirmed, or stdin has more.
    pub(super) fn confirm_while_idle(&mut self, client: &mut Client) -> Result<(), Error> {
        while !self.unconfirmed.ids().is_empty() && !self.input.has_lines() {
            self.confirm_some(client, IDLE_STEP)?;
        }
        Ok(())
    }

    /// Waits until all accepted lines are confirmed.
    pub(super) fn confirm_all(&mut self, client: &mut Client) -> Result<(), Error> {
        while !self.unconfirmed.ids().is_empty() {
            self.confirm_some(client, Duration::MAX)?;
        }
        Ok(())
    }

    /// Prints the ids of the confirmed lines, and waits for the first for up to `step`.
    pub(super) fn confirm_some(
        &mut self,
        client: &mut Client,
        step: Duration,
    ) -> Result<(), Error> {
        if self.unconfirmed.ids().is_empty() {
            return Ok(());
        }
        let wanted = self.options.replicas.unwrap_or(0);
        let began = clock::monotonic();
        if self.interrupt.seen() && began >= *self.stop_at.get_or_insert(began + STOP_TIMEOUT) {
            return Err(self.give_up(wanted, None));
        }

        if let Some(timed_out_at) = self.unconfirmed.timed_out_at {
            let is_still_sending = step.is_zero() && began < timed_out_at + BATCH_TIMEOUT;
            return if is_still_sending { Ok(()) } else { Err(self.give_up(wanted, None)) };
        }

        let timeout = self.options.timeout.unwrap_or(replicas::TIMEOUT);
        let step = step.min(timeout.saturating_sub(self.unconfirmed.waited));
        let confirmed = match client.confirmed(self.unconfirmed.ids(), wanted, step) {
            Ok(confirmed) => confirmed,
            Err(error) => return Err(self.give_up(wanted, Some(error))),
        };
        if confirmed.messages > 0 {
            self.note_replicas(confirmed.replicas as u64);
            let ids =
                self.unconfirmed.on_confirmed(clock::monotonic(), confirmed.messages as usize);
            return self.note(&ids);
        }

        self.unconfirmed.on_shortfall(began, clock::monotonic(), confirmed.replicas as u64);
        if self.unconfirmed.waited >= timeout {
            self.unconfirmed.timed_out_at = Some(clock::monotonic());
        }
        Ok(())
    }

    fn note_replicas(&mut self, replicas: u64) {
        self.replicas = Some(self.replicas.map_or(replicas, |fewest| fewest.min(replicas)));
    }

    /// Stops waiting for the unconfirmed lines, and returns the error that names the first.
    fn give_up(&mut self, wanted: u64, failure: Option<client::Error>) -> Error {
        let lines = self.unconfirmed.first_line().map(|first| [first, self.last_line]);
        let replicas = self.unconfirmed.replicas;
        let ids = self.unconfirmed.abandon();

        self.note_replicas(replicas);
        // Earlier ids may still wait for stdout. Missing replicas matter more than its failure.
        let _ = self.print();

        let Self { node, options, interrupt, .. } = *self;
        let wait = replicas::Wait { node, options, interrupt };
        wait.shortfall(ids[0], lines, replicas, wanted, failure).with_unconfirmed(&ids)
    }
}

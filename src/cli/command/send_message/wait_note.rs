//! Tells the user why a node keeps a message waiting, and decides when to give up.

use gossip_node::runtime::{CATCH_UP_TIMEOUT, clock};
use gossip_protocol::{Monotonic, NodeId};

use super::{Options, error};
use crate::cli::error::advice_on;
use crate::cli::{Error, output, render};
use crate::network::Record;

/// Explains a wait, without repeating itself.
#[derive(Debug, Default)]
pub(super) struct WaitNote {
    last: String,
    cause: Cause,
}

/// Why the node last kept the message waiting.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Cause {
    /// A slow peer, or other messages.
    #[default]
    Load,
    /// A retained message waits for as long as the node has not caught up.
    CatchingUp,
    /// Its disk is too far behind the commit interval.
    Disk,
    /// It is or was cut off, and only it has most of its messages.
    OnlyCopies,
}

impl WaitNote {
    /// Explains the wait for a message that was first offered at `began`, and returns whether to go on.
    pub(super) fn keep_waiting(
        &mut self,
        record: &Record,
        node: NodeId,
        options: &Options,
        began: Monotonic,
    ) -> bool {
        self.show(record, node, options);
        let default = (self.cause == Cause::CatchingUp).then_some(CATCH_UP_TIMEOUT);
        let timeout = options.timeout.or(default);
        timeout.is_none_or(|timeout| clock::monotonic().since(began) < timeout)
    }

    /// The error for having given up.
    pub(super) fn error(&self, node: NodeId, what: &str) -> Error {
        match self.cause {
            Cause::Load => error::held(node, what),
            Cause::CatchingUp => error::not_caught_up(node, what),
            Cause::Disk => error::slow_disk(node, what),
            Cause::OnlyCopies => error::only_copies(node, what),
        }
    }

    fn show(&mut self, record: &Record, node: NodeId, options: &Options) {
        // The sending connection is in the middle of a request.
        let Ok(mut client) = record.client(node) else { return };
        let lacks_stamp = options.retain && matches!(client.knows_stamps(), Ok(false));
        let is_catching_up = lacks_stamp && options.replicas.is_some();
        let statistics = client.statistics().unwrap_or_default();
        let is_set = |gauge| statistics.get(gauge) == Some(1);
        self.cause = match () {
            () if is_catching_up => Cause::CatchingUp,
            () if is_set("senders_held_for_disk") => Cause::Disk,
            () if is_set("senders_held_for_only_copies") => Cause::OnlyCopies,
            () => Cause::Load,
        };

        let Ok(status) = client.transport_status() else { return };
        let slow: Vec<NodeId> = status.waiting_for.iter().map(|peer| peer.node).collect();
        let text = if lacks_stamp {
            format!("waiting for node {node} to catch up with its cluster")
        } else if self.cause == Cause::Disk {
            format!("waiting for the disk of node {node} to catch up with its commit interval")
        } else if self.cause == Cause::OnlyCopies {
            format!(
                "waiting for a neighbour to fetch what node {node} accepted while it was cut off"
            )
        } else if !slow.is_empty() {
            format!("waiting for {} to catch up (--slow-peers wait)", render::nodes_text(&slow))
        } else if status.senders_held {
            advice_on("waiting for a slow node, which `gossip status` names", &record.name)
        } else {
            format!("waiting until node {node} has accepted other messages")
        };

        if text != self.last {
            output::note(&text);
            self.last = text;
        }
    }
}

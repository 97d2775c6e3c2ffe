//! Tells the user why a node keeps a message waiting, and decides when to give up.

use gossip_node::runtime::{CATCH_UP_TIMEOUT, clock};
use gossip_protocol::{Monotonic, NodeId};

use super::{Options, error, replicas};
use crate::cli::error::advice_on;
use crate::cli::{Error, output, render};
use crate::network::Record;

/// Explains a wait, without repeating itself.
#[derive(Debug, Default)]
pub(super) struct WaitNote {
    last: String,
    cause: Cause,
    /// When the node last had another cause than too few members.
    other_cause_at: Option<Monotonic>,
}

/// Why the node last kept the message waiting.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Cause {
    /// A slow peer, or other messages.
    #[default]
    Load,
    /// A retained message waits for as long as the node has not caught up.
    CatchingUp,
    /// Fewer other nodes are alive than must confirm it.
    Members { alive: usize, wanted: usize },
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
        let text = self.find_cause(record, node, options);
        let has_time = self.has_time(options, began);
        if let Some(text) = text.filter(|text| has_time && *text != self.last) {
            output::note(&text);
            self.last = text;
        }
        has_time
    }

    fn has_time(&mut self, options: &Options, began: Monotonic) -> bool {
        let now = clock::monotonic();
        if !matches!(self.cause, Cause::Members { .. }) {
            self.other_cause_at = Some(now);
        }

        match (options.timeout, self.cause) {
            (Some(timeout), _) => now.since(began) < timeout,
            (None, Cause::CatchingUp) => now.since(began) < CATCH_UP_TIMEOUT,
            (None, Cause::Members { .. }) => {
                now.since(began.max(self.other_cause_at.unwrap_or(began))) < replicas::TIMEOUT
            }
            (None, Cause::Load | Cause::Disk | Cause::OnlyCopies) => true,
        }
    }

    /// The error for having given up.
    pub(super) fn error(&self, node: NodeId, what: &str) -> Error {
        match self.cause {
            Cause::Load => error::held(node, what),
            Cause::CatchingUp => error::not_caught_up(node, what),
            Cause::Members { alive, wanted } => error::too_few_members(node, what, alive, wanted),
            Cause::Disk => error::slow_disk(node, what),
            Cause::OnlyCopies => error::only_copies(node, what),
        }
    }

    /// Asks the node for the cause, and describes it.
    fn find_cause(&mut self, record: &Record, node: NodeId, options: &Options) -> Option<String> {
        // The sending connection is in the middle of a request.
        let mut client = record.client(node).ok()?;
        let lacks_stamp = options.retain && matches!(client.knows_stamps(), Ok(false));
        let is_catching_up = lacks_stamp && options.replicas.is_some();
        let shortage = options.wanted_members().and_then(|wanted| {
            Some(Cause::Members { alive: client.too_few_members(wanted).ok()??, wanted })
        });
        let statistics = client.statistics().unwrap_or_default();
        let is_set = |gauge| statistics.get(gauge) == Some(1);
        self.cause = match () {
            () if is_catching_up => Cause::CatchingUp,
            () if let Some(shortage) = shortage => shortage,
            () if is_set("senders_held_for_disk") => Cause::Disk,
            () if is_set("senders_held_for_only_copies") => Cause::OnlyCopies,
            () => Cause::Load,
        };

        let status = client.transport_status().ok()?;
        let slow: Vec<NodeId> = status.waiting_for.iter().map(|peer| peer.node).collect();
        Some(if lacks_stamp {
            format!("waiting for node {node} to catch up with its cluster")
        } else if let Cause::Members { wanted, .. } = self.cause {
            format!(
                "waiting until node {node} reaches {}",
                render::count(wanted as u64, "other node")
            )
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
        })
    }
}

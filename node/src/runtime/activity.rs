//! Records the datagrams that a node sends, while a client asks for its [`Activity`].
//!
//! The node never waits for that client. While recording, each flush produces a *description* of
//! every datagram sent, up to a budget of frames per period. The latest descriptions are kept in a
//! ring buffer, and recording stops soon after the last request.

use std::collections::VecDeque;
use std::time::Duration;

use gossip_protocol::observation::{Arrival, Datagram};
use gossip_protocol::{Monotonic, Node, NodeId, Now, Outputs, PeerState, Wall};
use serde::{Deserialize, Serialize};

/// How many frames (the protocol units in a datagram) may be described in each `BUDGET_PERIOD`.
const FRAME_BUDGET: usize = 512;
const BUDGET_PERIOD: Duration = Duration::from_millis(100);
/// Recording stops after this many budget periods without a request. The periods are counted
/// instead of timed, so that recording continues after the process has been suspended.
const IDLE_PERIODS_MAX: u32 = 50;
/// The most datagrams that are kept.
const DATAGRAMS_MAX: usize = 1_024;
/// The most messages in one answer.
const ARRIVALS_MAX: u64 = 32;

/// What a node has done since the previous request.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Activity {
    /// The datagrams that it sent, each with its time.
    pub datagrams: Vec<(Wall, Datagram)>,
    /// How many datagrams it sent that are not listed in `datagrams`.
    pub missed_datagrams: u64,
    /// The messages that it stored.
    pub arrivals: Vec<Arrival>,
    /// How many earlier messages it stored that are not listed in `arrivals`.
    pub missed_arrivals: u64,
    /// Its current and former neighbours.
    pub links: Vec<(NodeId, PeerState)>,
    /// The cursor for the next request.
    pub next: ActivityCursor,
}

/// The point from which the next request continues: how many datagrams the node had sent, and how
/// many messages it had stored, at its previous answer.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct ActivityCursor {
    datagrams: u64,
    messages: u64,
}

#[derive(Debug, Default)]
pub(super) struct Recorder {
    /// For each described datagram: the value of `sent` after its flush, its time and its
    /// description.
    datagrams: VecDeque<(u64, Wall, Datagram)>,
    /// How many datagrams the node had sent at the last flush, described or not.
    sent: u64,
    /// When the next budget period begins.
    refill_at: Monotonic,
    /// The budget periods since the last request.
    idle_periods: u32,
}

impl Recorder {
    pub(super) fn new(node: &Node) -> Self {
        Self { sent: node.traffic().total().datagrams, ..Self::default() }
    }

    /// Takes the descriptions from `out`. Returns whether to continue recording.
    pub(super) fn on_flush(&mut self, now: Now, node: &Node, out: &mut Outputs) -> bool {
        let observer = out.observer.get_or_insert_default();
        self.sent = node.traffic().total().datagrams;
        self.datagrams.extend(observer.datagrams.drain(..).map(|it| (self.sent, now.wall, it)));
        self.datagrams.drain(..self.datagrams.len().saturating_sub(DATAGRAMS_MAX));
        if self.refill_at <= now.monotonic {
            observer.frame_budget = FRAME_BUDGET;
            self.refill_at = now.monotonic + BUDGET_PERIOD;
            self.idle_periods += 1;
        }
        self.idle_periods <= IDLE_PERIODS_MAX
    }

    /// Returns what happened after `cursor`. Without a cursor, the answer has the latest messages
    /// and no datagrams.
    pub(super) fn activity(&mut self, node: &Node, cursor: Option<ActivityCursor>) -> Activity {
        self.idle_periods = 0;

        let from = cursor.unwrap_or(ActivityCursor { datagrams: self.sent, messages: 0 });
        let new = self.datagrams.iter().filter(|(sent, ..)| *sent > from.datagrams);
        let datagrams: Vec<_> = new.map(|(_, at, datagram)| (*at, datagram.clone())).collect();
        let (arrivals, messages) = node.arrivals(from.messages, ARRIVALS_MAX);

        Activity {
            // Whatever happened after the cursor but is not listed counts as missed.
            missed_datagrams: self
                .sent
                .saturating_sub(from.datagrams.saturating_add(datagrams.len() as u64)),
            missed_arrivals: messages
                .saturating_sub(from.messages.saturating_add(arrivals.len() as u64)),
            datagrams,
            arrivals,
            links: node.links(),
            next: ActivityCursor { datagrams: self.sent, messages },
        }
    }
}

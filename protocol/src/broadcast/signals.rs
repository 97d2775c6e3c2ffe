//! Outgoing signals: the control messages that a strategy sends to its peers.

use std::collections::VecDeque;

use crate::datagram::frame::{ABOUT_MAX, About, Frame, Signal};
use crate::effects::Effects;
use crate::ids::{MessageId, NodeId};
use crate::report::What;
use crate::time::Monotonic;

/// The most signals kept for traces, at 40 bytes each: a few hundred messages on a tree.
pub(super) const HISTORY_MAX: usize = 1_024;

/// Batches outgoing signals and remembers the latest for traces.
#[derive(Debug, Default)]
pub(super) struct Signals {
    /// Signals about single messages, for the next flush.
    queued: Vec<(NodeId, Signal, About)>,
    /// Allocated with the first signal.
    history: Option<Box<History>>,
    /// The bytes of copies sent in response to signals since the last flush.
    pub(super) response_bytes: u64,
}

impl Signals {
    /// Queues a signal, to be sent in one frame with others of its kind.
    pub(super) fn queue(&mut self, to: NodeId, signal: Signal, about: About) {
        self.queued.push((to, signal, about));
    }

    /// Sends a signal in a frame of its own.
    pub(super) fn send(&mut self, fx: &mut Effects, to: NodeId, signal: Signal, about: Vec<About>) {
        self.history.get_or_insert_default().send(fx, to, signal, about);
    }

    /// Sends the queued signals and resets the response budget.
    pub(super) fn flush(&mut self, fx: &mut Effects) {
        self.response_bytes = 0;
        if self.queued.is_empty() {
            return;
        }
        let history = self.history.get_or_insert_default();
        self.queued.sort_unstable();
        for same in self.queued.chunk_by(|a, b| (a.0, a.1) == (b.0, b.1)) {
            let (to, signal, _) = same[0];
            for batch in same.chunks(ABOUT_MAX) {
                history.send(fx, to, signal, batch.iter().map(|(.., about)| *about).collect());
            }
        }
        self.queued.clear();
    }

    /// Returns the receiver and kind of each remembered signal about a message.
    pub(super) fn sent_about(&self, id: MessageId) -> impl Iterator<Item = (NodeId, What)> {
        let all = self.history.iter().flat_map(|history| &history.list);
        all.filter(move |(_, about, ..)| *about == id).map(|(_, _, to, what)| (*to, *what))
    }

    /// Returns whether every signal sent since `start` is remembered.
    pub(super) fn is_complete_since(&self, start: Monotonic) -> bool {
        self.history.as_ref().and_then(|history| history.forgotten).is_none_or(|at| at < start)
    }
}

/// The latest signals about single messages that this node sent.
#[derive(Debug, Default)]
struct History {
    list: VecDeque<(Monotonic, MessageId, NodeId, What)>,
    /// The time of the newest entry that was dropped.
    forgotten: Option<Monotonic>,
}

impl History {
    fn send(&mut self, fx: &mut Effects, to: NodeId, signal: Signal, about: Vec<About>) {
        fx.counters.signals_sent += 1;
        self.record(fx.now, to, signal, &about);
        fx.send(to, &Frame::Signal { signal, about });
    }

    fn record(&mut self, now: Monotonic, to: NodeId, signal: Signal, about: &[About]) {
        let what = match signal {
            Signal::Announce => What::Announcement,
            Signal::Ask => What::Request,
            Signal::Graft => What::Graft,
            Signal::Prune => What::Prune,
            // These say what spreads, not how.
            Signal::Call | Signal::News | Signal::Known | Signal::Answer | Signal::Unwanted => {
                return;
            }
        };
        self.list.extend(about.iter().map(|about| (now, about.id, to, what)));
        let spare = self.list.len().saturating_sub(HISTORY_MAX);
        self.forgotten = self.list.drain(..spare).next_back().map(|(at, ..)| at).or(self.forgotten);
    }
}

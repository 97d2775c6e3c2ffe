//! Outgoing signals: the control messages that a strategy sends to its peers.
//!
//! A *standard* signal is understood by every strategy, and a *custom* signal only by the strategy
//! that defines it. A *trace* is the report of how one message spread.

use std::collections::VecDeque;

use crate::broadcast::strategy::{Kind, SignalKind, Strategy};
use crate::datagram::extension::{CustomSignal, Extension};
use crate::datagram::frame::{ABOUT_MAX, About, Frame, Signal};
use crate::datagram::purpose::Purpose;
use crate::effects::Effects;
use crate::ids::{MessageId, NodeId};
use crate::report::What;
use crate::time::Monotonic;

/// The most signals kept for traces, at 40 bytes each. With the `tree` strategy, that covers a few
/// hundred messages.
pub(super) const HISTORY_MAX: usize = 1_024;
/// The most signals that wait for a flush, which is more than its control frames have room for.
const QUEUED_MAX: usize = 65_536;

/// Batches outgoing signals and remembers the latest for traces.
#[derive(Debug, Default)]
pub(super) struct Signals {
    /// Signals about single messages, for the next flush.
    queued: Vec<(NodeId, SignalKind, About)>,
    /// Allocated with the first signal.
    sender: Option<Box<SignalSender>>,
    /// The bytes of stored messages that the strategy has sent since the last flush: in response to
    /// signals, and on its own initiative. Each count has a limit per flush.
    pub(super) response_bytes: u64,
    pub(super) initiative_bytes: u64,
}

impl Signals {
    /// Queues a signal, to be sent in one frame with others of its kind.
    pub(super) fn queue(&mut self, fx: &mut Effects, to: NodeId, kind: SignalKind, about: About) {
        if self.queued.len() < QUEUED_MAX {
            self.queued.push((to, kind, about));
        } else {
            fx.counters.limit_control_dropped += 1;
        }
    }

    /// Sends a signal in a frame of its own.
    pub(super) fn send(
        &mut self,
        fx: &mut Effects,
        strategy: &dyn Strategy,
        to: NodeId,
        kind: SignalKind,
        about: Vec<About>,
        data: Vec<u8>,
    ) {
        self.sender.get_or_insert_default().send(fx, strategy, to, kind, about, data);
    }

    /// Sends the queued signals and resets `response_bytes` and `initiative_bytes`.
    pub(super) fn flush(&mut self, fx: &mut Effects, strategy: &dyn Strategy) {
        self.response_bytes = 0;
        self.initiative_bytes = 0;

        if self.queued.is_empty() {
            return;
        }

        let sender = self.sender.get_or_insert_default();
        self.queued.sort_unstable();
        // Group the signals by receiver and kind.
        for group in self.queued.chunk_by(|a, b| (a.0, a.1) == (b.0, b.1)) {
            let (to, kind, _) = group[0];
            for batch in group.chunks(ABOUT_MAX) {
                let about = batch.iter().map(|(.., about)| *about).collect();
                sender.send(fx, strategy, to, kind, about, Vec::new());
            }
        }
        self.queued.clear();
    }

    /// Drops the queued custom signals, which would otherwise be sent as signals of the new
    /// strategy.
    pub(super) fn on_strategy_changed(&mut self) {
        self.queued.retain(|(_, kind, _)| matches!(kind.0, Kind::Standard(_)));
    }

    /// Returns the receiver and kind of each remembered signal about a message.
    pub(super) fn sent_about(&self, id: MessageId) -> impl Iterator<Item = (NodeId, What)> {
        let all = self.sender.iter().flat_map(|sender| &sender.history);
        all.filter(move |(_, about, ..)| *about == id).map(|(_, _, to, what)| (*to, *what))
    }

    /// Returns whether every signal sent since `start` is remembered.
    pub(super) fn is_complete_since(&self, start: Monotonic) -> bool {
        self.sender.as_ref().and_then(|sender| sender.last_dropped_at).is_none_or(|at| at < start)
    }
}

/// Turns signals into frames.
#[derive(Debug, Default)]
struct SignalSender {
    /// The time, message, receiver and kind of the latest signals.
    history: VecDeque<(Monotonic, MessageId, NodeId, What)>,
    /// The time of the newest entry that was dropped from the history.
    last_dropped_at: Option<Monotonic>,
}

impl SignalSender {
    fn send(
        &mut self,
        fx: &mut Effects,
        strategy: &dyn Strategy,
        to: NodeId,
        kind: SignalKind,
        about: Vec<About>,
        data: Vec<u8>,
    ) {
        match kind.0 {
            Kind::Standard(signal) => {
                fx.counters.signals_sent += 1;
                self.record(fx.now, to, traced(signal), &about);
                fx.send(to, &Frame::Signal { signal, about });
            }
            Kind::Custom(number) => {
                let Some(tag) = fx.config.spreading.strategy.tag() else { return };
                // A poll that names no message counts as idle traffic in the statistics.
                let is_idle = about.is_empty() && strategy.polls_when_idle();
                let purpose = if is_idle { Purpose::Idle } else { Purpose::Signal };
                // A trace may show a custom signal only as one of these four kinds. Any other kind
                // would distort the trace's copy counts and its tree.
                let what = strategy.trace_as(number).filter(|what| {
                    matches!(what, What::Announcement | What::Request | What::Graft | What::Prune)
                });

                let signal = CustomSignal { strategy: tag, number, about: about.clone(), data };
                let (kind, body) = Extension::Signal(signal).encode();
                fx.counters.signals_sent += 1;
                fx.send_for(purpose, to, &Frame::Extension { kind, body: &body });
                self.record(fx.now, to, what, &about);
            }
        }
    }

    /// Adds a signal to the history. `what` is how traces show it, or `None` if they omit it.
    fn record(&mut self, now: Monotonic, to: NodeId, what: Option<What>, about: &[About]) {
        let Some(what) = what else { return };
        self.history.extend(about.iter().map(|about| (now, about.id, to, what)));
        let excess = self.history.len().saturating_sub(HISTORY_MAX);
        if let Some((at, ..)) = self.history.drain(..excess).next_back() {
            self.last_dropped_at = Some(at);
        }
    }
}

/// Returns how traces show a standard signal, if at all.
fn traced(signal: Signal) -> Option<What> {
    match signal {
        Signal::Announce => Some(What::Announcement),
        Signal::Ask => Some(What::Request),
        Signal::Graft => Some(What::Graft),
        Signal::Prune => Some(What::Prune),
        // These do not describe a message's route.
        Signal::Call | Signal::News | Signal::Known | Signal::Answer => None,
    }
}

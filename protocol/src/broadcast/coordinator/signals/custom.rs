//! Custom signals: the control messages that a strategy defines for itself.
//!
//! A signal waits until its receiver has answered a capability probe. Signals may be lost anyway, so
//! there is no timer: the next signal for that peer repeats the probe.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::datagram::extension::{CustomSignal, Extension};
use crate::datagram::frame::Frame;
use crate::datagram::purpose::Purpose;
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::time::Monotonic;

/// The most signals that wait for capability replies. Beyond that, the oldest is dropped.
const WAITING_MAX: usize = 256;
/// How long a signal waits: enough for a handshake and a probe on a very slow path.
const WAIT_MAX: Duration = Duration::from_secs(4);
/// The minimum time between two capability probes to a peer.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(super) struct CustomSignals {
    waiting: VecDeque<Waiting>,
    /// When the receivers of those signals were last probed.
    probed: BTreeMap<NodeId, Monotonic>,
}

#[derive(Debug)]
struct Waiting {
    to: NodeId,
    since: Monotonic,
    purpose: Purpose,
    signal: Extension,
}

impl CustomSignals {
    /// Sends a signal or lets it wait.
    pub(super) fn send(
        &mut self,
        fx: &mut Effects,
        to: NodeId,
        purpose: Purpose,
        signal: CustomSignal,
    ) {
        let signal = Waiting { to, since: fx.now, purpose, signal: Extension::Signal(signal) };
        if signal.try_send(fx) {
            return;
        }

        if self.waiting.len() >= WAITING_MAX {
            self.waiting.pop_front();
            fx.counters.limit_control_dropped += 1;
        }
        self.waiting.push_back(signal);
        if self.probed.get(&to).is_none_or(|at| fx.now.since(*at) >= PROBE_INTERVAL) {
            self.probed.insert(to, fx.now);
            fx.send(to, &fx.capability_probe());
        }
    }

    /// Sends the waiting signals whose receivers have replied.
    pub(super) fn flush(&mut self, fx: &mut Effects) {
        self.waiting.retain(|signal| fx.now.since(signal.since) < WAIT_MAX && !signal.try_send(fx));
        self.probed.retain(|_, at| fx.now.since(*at) < PROBE_INTERVAL);
    }
}

impl Waiting {
    /// Sends the signal if its receiver has answered, and returns whether it has.
    fn try_send(&self, fx: &mut Effects) -> bool {
        let has_answered = fx.sessions.has_answered(self.to);
        if has_answered {
            let (kind, body) = self.signal.encode();
            fx.counters.signals_sent += 1;
            fx.send_for(self.purpose, self.to, &Frame::Extension { kind, body: &body });
        }
        has_answered
    }
}

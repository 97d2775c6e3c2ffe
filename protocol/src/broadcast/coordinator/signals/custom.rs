//! Custom signals: the control messages that a strategy defines for itself. They are sent only to
//! peers that support them.
//!
//! A signal for a peer whose features are unknown waits for the reply to a *capability probe*,
//! which asks for them. Signals may be lost anyway, so there is no timer: the next signal for that
//! peer repeats the probe.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::datagram::extension::{CustomSignal, Extension, SIGNALS};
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
    /// A peer that does not support custom signals. It is kept here until the node has reported it.
    pub(super) too_old: Option<NodeId>,
}

#[derive(Debug)]
struct Waiting {
    to: NodeId,
    since: Monotonic,
    purpose: Purpose,
    signal: Extension,
}

impl CustomSignals {
    /// Sends a signal or lets it wait. Returns `false` if the peer is known to lack the feature.
    pub(super) fn send(
        &mut self,
        fx: &mut Effects,
        to: NodeId,
        purpose: Purpose,
        signal: CustomSignal,
    ) -> bool {
        let signal = Waiting { to, since: fx.now, purpose, signal: Extension::Signal(signal) };
        if let Some(is_sent) = signal.try_send(fx, &mut self.too_old) {
            return is_sent;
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
        true
    }

    /// Sends the waiting signals whose receivers have replied.
    pub(super) fn flush(&mut self, fx: &mut Effects) {
        let Self { waiting, probed, too_old } = self;
        waiting.retain(|signal| {
            if fx.now.since(signal.since) >= WAIT_MAX {
                return false;
            }
            // Keep it while the receiver's features are unknown.
            signal.try_send(fx, too_old).is_none()
        });
        probed.retain(|_, at| fx.now.since(*at) < PROBE_INTERVAL);
    }
}

impl Waiting {
    /// Returns whether the signal was sent, or `None` if the peer's features are unknown.
    fn try_send(&self, fx: &mut Effects, too_old: &mut Option<NodeId>) -> Option<bool> {
        let is_supported = fx.sessions.supports(self.to, SIGNALS)?;
        if is_supported {
            let (kind, body) = self.signal.encode();
            fx.counters.signals_sent += 1;
            fx.send_for(self.purpose, self.to, &Frame::Extension { kind, body: &body });
        } else {
            *too_old = Some(self.to);
        }
        Some(is_supported)
    }
}

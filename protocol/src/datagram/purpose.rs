//! Classifies outgoing frames by purpose, for [`TrafficCounters`].
//!
//! The purposes are the *payload* of messages, *repair*, *signals* about messages (such as
//! acknowledgements), and *idle* traffic, which a node sends even if there are no messages.

use crate::datagram::frame::{Frame, Signal};
use crate::datagram::transfer::ANNOTATED;
use crate::report::Counters;
pub(crate) use crate::report::observation::Purpose;
use crate::report::traffic::{TrafficCounters, Volume};

impl Purpose {
    /// Returns the usual purpose of a frame. Only the sender knows whether a copy is a repair, what
    /// an echo answers, and what an extension contains, so the sender overrides the result for
    /// those frames.
    pub(crate) fn of(frame: &Frame<'_>) -> Self {
        match frame {
            Frame::Rumor(rumor) if rumor.payload.is_empty() => Self::Signal,
            Frame::Rumor(_) => Self::Payload,
            Frame::Have(_)
            | Frame::Want(_)
            | Frame::Lacks(_)
            | Frame::Ranges(_)
            | Frame::Offer(_) => Self::Repair,
            // A pull strategy calls and answers in every round, with or without messages.
            Frame::Signal { signal: Signal::Call | Signal::Answer, .. } => Self::Idle,
            // A mesh grafts and prunes on a timer.
            Frame::Signal { about, .. } if about.is_empty() => Self::Idle,
            Frame::Signal { .. } | Frame::Got(_) | Frame::BackPressure(_) => Self::Signal,
            Frame::Summary(_)
            | Frame::Beat(_)
            | Frame::Neighbours(_)
            | Frame::Unlink
            | Frame::Leave
            | Frame::Probe { .. }
            | Frame::Answer { .. }
            | Frame::ProbeFor { .. }
            | Frame::Vouch { .. }
            | Frame::Shuffle { .. }
            | Frame::Component(_)
            | Frame::Share(_)
            | Frame::Timestamp(_)
            | Frame::Echo(_)
            | Frame::Extension { .. } => Self::Idle,
        }
    }

    /// Returns the purpose of the echo that answers a timestamp among `frames`. The echo is idle
    /// traffic if the timestamp came with a heartbeat or with only idle frames. Otherwise it counts
    /// as an acknowledgement, which is a signal.
    pub(crate) fn of_echo(frames: &[Frame<'_>]) -> Self {
        // `Purpose::of` calls every extension idle, but this one carries a copy of a message.
        let is_copy = |frame: &Frame<'_>| matches!(frame, Frame::Extension { kind: ANNOTATED, .. });
        let is_idle = frames.iter().all(|frame| Self::of(frame) == Self::Idle && !is_copy(frame));
        let has_heartbeat = frames.iter().any(|frame| matches!(frame, Frame::Beat(_)));
        if is_idle || has_heartbeat { Self::Idle } else { Self::Signal }
    }
}

/// The traffic of each purpose except [`Purpose::Idle`], which is the rest of a node's total.
#[derive(Debug, Default)]
pub(crate) struct MessageTraffic([Volume; Purpose::Idle as usize]);

impl MessageTraffic {
    /// Counts one datagram.
    pub(crate) fn count(&mut self, purpose: Purpose, bytes: usize) {
        // `Idle` is past the end of the array.
        if let Some(volume) = self.0.get_mut(purpose as usize) {
            volume.datagrams += 1;
            volume.bytes += bytes as u64;
        }
    }

    /// Splits the total in `counters` by purpose.
    pub(crate) fn split(&self, counters: &Counters) -> TrafficCounters {
        let [payload, repair, signals] = self.0;
        let total = Volume { datagrams: counters.datagrams_sent, bytes: counters.bytes_sent };
        TrafficCounters { payload, repair, signals, idle: total - payload - repair - signals }
    }
}

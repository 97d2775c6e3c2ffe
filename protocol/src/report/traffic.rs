//! The datagrams that a node has sent, split by purpose.

use std::ops::{Add, Sub};

use serde::{Deserialize, Serialize};

/// An amount of traffic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Volume {
    /// The number of datagrams.
    pub datagrams: u64,
    /// Their total size, without IP and UDP headers.
    pub bytes: u64,
}

/// Sent datagrams by purpose; see [`Node::traffic`](crate::Node::traffic).
///
/// Each datagram is counted once and as a whole, under the first of these fields that applies to
/// any of its frames.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct TrafficCounters {
    /// Payloads that the strategy sent, and all chunks of large messages.
    pub payload: Volume,
    /// Probes for unacknowledged messages, id listings, requests and the copies sent in reply.
    pub repair: Volume,
    /// Acknowledgements, copies without a payload, and strategy signals about a message.
    pub signals: Volume,
    /// Traffic that does not depend on messages: heartbeats with their summaries, handshakes,
    /// overlay and mesh maintenance, and the periodic calls of pull strategies.
    pub idle: Volume,
}

impl TrafficCounters {
    /// Returns the traffic that messages caused: everything except [`idle`](Self::idle).
    #[must_use]
    pub fn for_messages(&self) -> Volume {
        self.payload + self.repair + self.signals
    }

    /// Returns all traffic.
    #[must_use]
    pub fn total(&self) -> Volume {
        self.for_messages() + self.idle
    }
}

/// Implements an operator field by field.
macro_rules! fieldwise {
    ($trait:ident::$method:ident for $type:ty { $($field:ident),* }) => {
        impl $trait for $type {
            type Output = Self;

            fn $method(self, other: Self) -> Self {
                Self { $($field: self.$field.$method(other.$field)),* }
            }
        }
    };
}

fieldwise!(Add::add for Volume { datagrams, bytes });
fieldwise!(Sub::sub for Volume { datagrams, bytes });
fieldwise!(Add::add for TrafficCounters { payload, repair, signals, idle });
fieldwise!(Sub::sub for TrafficCounters { payload, repair, signals, idle });

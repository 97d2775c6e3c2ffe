//! An amount of retention, measured against both of its limits.

use std::ops::{Add, Div, Sub};

use super::{Record, in_flight_bytes};
use crate::config::Limits;

/// What a stored message usually takes for its paths and in the ledger.
const OVERHEAD_BYTES: u64 = 100;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Usage {
    pub(crate) messages: u64,
    pub(crate) bytes: u64,
}

impl Usage {
    pub(crate) fn new(messages: usize, bytes: usize) -> Self {
        Self { messages: messages as u64, bytes: bytes as u64 }
    }

    pub(crate) fn of(record: &Record) -> Self {
        Self::new(1, record.bytes())
    }

    /// Returns 1/`divisor` of the retention.
    pub(crate) fn fraction(limits: &Limits, divisor: u64) -> Self {
        Self::new(limits.messages_max, limits.retained_bytes_max) / divisor
    }

    /// Returns what this many messages will take, with a payload of `bytes` each.
    pub(crate) fn estimate(messages: u64, bytes: usize) -> Self {
        Self { messages, bytes: messages.saturating_mul(in_flight_bytes(bytes) + OVERHEAD_BYTES) }
    }

    /// Returns how many messages with a payload of `bytes` fit.
    pub(crate) fn holds(self, bytes: usize) -> u64 {
        self.messages.min(self.bytes / Self::estimate(1, bytes).bytes)
    }

    pub(crate) fn exceeds(self, limit: Self) -> bool {
        self.messages > limit.messages || self.bytes > limit.bytes
    }
}

impl Add for Usage {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { messages: self.messages + other.messages, bytes: self.bytes + other.bytes }
    }
}

impl Div<u64> for Usage {
    type Output = Self;

    fn div(self, divisor: u64) -> Self {
        Self { messages: self.messages / divisor, bytes: self.bytes / divisor }
    }
}

/// Saturates at zero.
impl Sub for Usage {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self {
            messages: self.messages.saturating_sub(other.messages),
            bytes: self.bytes.saturating_sub(other.bytes),
        }
    }
}

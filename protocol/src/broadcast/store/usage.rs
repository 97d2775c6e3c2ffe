//! An amount of retention, measured against both of its limits.

use std::ops::{Add, Sub};

use super::Record;
use crate::config::Limits;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Usage {
    pub(super) messages: u64,
    pub(super) bytes: u64,
}

impl Usage {
    pub(super) fn new(messages: usize, bytes: usize) -> Self {
        Self { messages: messages as u64, bytes: bytes as u64 }
    }

    pub(super) fn of(record: &Record) -> Self {
        Self::new(1, record.bytes())
    }

    /// Returns 1/`divisor` of the retention.
    pub(super) fn fraction(limits: &Limits, divisor: u64) -> Self {
        let all = Self::new(limits.messages_max, limits.retained_bytes_max);
        Self { messages: all.messages / divisor, bytes: all.bytes / divisor }
    }

    pub(super) fn exceeds(self, limit: Self) -> bool {
        self.messages > limit.messages || self.bytes > limit.bytes
    }
}

impl Add for Usage {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { messages: self.messages + other.messages, bytes: self.bytes + other.bytes }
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

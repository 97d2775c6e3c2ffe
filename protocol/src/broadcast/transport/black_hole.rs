//! Detects a *black hole*: a path that drops long datagrams and carries short ones.
//!
//! Heartbeats pass such a path, so the peer looks healthy while messages never arrive. Loss alone
//! does not show its cause. If it lasts, the sender therefore alternates short pings with pings as
//! long as what was lost, until something of that length arrives. The result is only reported; the
//! size of datagrams stays the same.
//!
//! All lengths are those of a datagram's frames.

use std::time::Duration;

use crate::time::Monotonic;

/// This length fits the 576 bytes that every IPv4 host accepts (RFC 791).
const SHORT_BYTES_MAX: usize = 450;
/// The longest ping. It exceeds an Ethernet packet, to which some systems limit even loopback.
const LONG_BYTES_MAX: usize = 2_000;
/// Pings begin once this many losses have spanned this time.
const SUSPECT_LOSSES: u32 = 4;
const SUSPECT_AFTER: Duration = Duration::from_secs(2);
/// The time between pings is this, or half an RTT if that is longer.
const PING_INTERVAL_MIN: Duration = Duration::from_millis(250);
/// A check ends without a result after this many pings, as in an outage.
const PINGS_MAX: u8 = 128;
/// This many lost long pings prove a black hole. At 50% random loss, one check in 16 million errs.
const PROOFS: u8 = 24;

/// What was lost since a long datagram was last known to arrive.
#[derive(Debug, Default)]
pub(super) struct BlackHole {
    /// The length of the latest lost datagram, and of the longest.
    latest_bytes: usize,
    longest_bytes: usize,
    losses: u32,
    first_loss_at: Option<Monotonic>,
    latest_loss_at: Monotonic,
    /// When the next ping is due, during a check.
    pub(super) ping_at: Option<Monotonic>,
    pings: u8,
    proofs: u8,
    latest_proof_at: Monotonic,
}

impl BlackHole {
    pub(super) fn is_proven(&self) -> bool {
        self.proofs >= PROOFS
    }

    /// Records a lost frame. Frames that are lost at one instant are presumed to have shared
    /// datagrams of up to `room` bytes.
    pub(super) fn on_lost(&mut self, now: Monotonic, bytes: usize, room: usize) {
        let is_packed = now == self.latest_loss_at && self.latest_bytes + bytes <= room;
        self.latest_bytes = if is_packed { self.latest_bytes + bytes } else { bytes };
        self.latest_loss_at = now;
        if self.latest_bytes <= SHORT_BYTES_MAX || self.ping_at.is_some() || self.is_proven() {
            return;
        }
        self.longest_bytes = self.longest_bytes.max(self.latest_bytes).min(LONG_BYTES_MAX);
        self.losses = self.losses.saturating_add(1);
        let since = *self.first_loss_at.get_or_insert(now);
        if self.losses >= SUSPECT_LOSSES && now.since(since) >= SUSPECT_AFTER {
            self.ping_at = Some(now);
        }
    }

    pub(super) fn on_acked(&mut self, bytes: usize) {
        if self.losses > 0 && bytes >= self.longest_bytes {
            *self = Self::default();
        }
    }

    /// Records that a ping was lost although a later packet arrived. All that an outage has taken
    /// is found at one instant, and counts once.
    pub(super) fn on_ping_lost(&mut self, now: Monotonic, bytes: usize) {
        if self.ping_at.is_some() && bytes >= self.longest_bytes && now > self.latest_proof_at {
            self.proofs += 1;
            self.latest_proof_at = now;
            if self.is_proven() {
                self.ping_at = None;
            }
        }
    }

    /// If a ping is due, returns the length to pad it to.
    pub(super) fn take_ping(&mut self, now: Monotonic, rtt: Duration) -> Option<usize> {
        self.ping_at.take_if(|at| *at <= now)?;
        if self.pings == PINGS_MAX {
            *self = Self::default();
            return None;
        }
        self.pings += 1;
        self.ping_at = Some(now + PING_INTERVAL_MIN.max(rtt / 2));
        Some(if self.pings % 2 == 1 { self.longest_bytes } else { 0 })
    }
}

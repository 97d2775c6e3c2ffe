//! Conditions that a node reports only once: limits it hit, and peers it cannot talk to.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use crate::datagram::sessions::mismatch::Mismatch;
use crate::effects::Effects;
use crate::report::{Event, Notice};

/// The most addresses reported per condition: source addresses can be forged.
const ADDRESSES_MAX: usize = 16;

/// What has been reported. One set holds all kinds, to keep simulated nodes small.
#[derive(Debug, Default)]
pub(super) struct ReportOnce {
    reported: BTreeSet<Condition>,
    /// Notices that the driver has yet to take, newest first.
    pub(super) notices: Vec<Notice>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Condition {
    Limit(&'static str),
    OtherKey(SocketAddr),
    OtherVersion(SocketAddr),
    SilentSeed(SocketAddr),
    PinnedSeed(SocketAddr),
    BlackHole(SocketAddr),
    UnknownStrategy(SocketAddr),
    Encryption(SocketAddr),
    ClockOffset(SocketAddr),
    StampsAhead,
    NoMemberTable(SocketAddr),
}

impl ReportOnce {
    /// Reports each limit that was hit for the first time.
    pub(super) fn check_limits(&mut self, fx: &mut Effects) {
        fx.counters.for_each(|name, count| {
            if name.starts_with("limit_")
                && count > 0
                && self.reported.insert(Condition::Limit(name))
            {
                fx.events.push(Event::LimitHit { limit: name.into() });
            }
        });
    }

    pub(super) fn on_other_key(&mut self, fx: &mut Effects, addr: SocketAddr) {
        if self.insert_bounded(Condition::OtherKey(addr)) {
            fx.events.push(Event::OtherKey { addr });
        }
    }

    pub(super) fn on_other_version(&mut self, addr: SocketAddr, version: u8) {
        if self.insert_bounded(Condition::OtherVersion(addr)) {
            self.notices.insert(0, Notice::OtherWireVersion { addr, version });
        }
    }

    pub(super) fn on_silent_seed(&mut self, addr: SocketAddr) {
        if self.insert_bounded(Condition::SilentSeed(addr)) {
            self.notices.insert(0, Notice::SilentSeed { addr });
        }
    }

    pub(super) fn on_pinned_seed(&mut self, addr: SocketAddr) {
        if self.insert_bounded(Condition::PinnedSeed(addr)) {
            self.notices.insert(0, Notice::PinnedSeed { addr });
        }
    }

    pub(super) fn on_black_hole(&mut self, addr: SocketAddr) {
        if self.insert_bounded(Condition::BlackHole(addr)) {
            self.notices.insert(0, Notice::LongDatagramsLost { addr });
        }
    }

    pub(super) fn on_unknown_strategy(&mut self, addr: SocketAddr) {
        if self.insert_bounded(Condition::UnknownStrategy(addr)) {
            self.notices.insert(0, Notice::UnknownStrategy { addr });
        }
    }

    pub(super) fn on_mismatch(&mut self, mismatch: &Mismatch) {
        if self.insert_bounded(Condition::Encryption(mismatch.addr)) {
            self.notices.insert(0, mismatch.notice());
        }
    }

    pub(super) fn on_clock_offset(&mut self, addr: SocketAddr, is_ahead: bool, by: Duration) {
        if self.insert_bounded(Condition::ClockOffset(addr)) {
            self.notices.insert(0, Notice::ClockOffset { addr, is_ahead, by });
        }
    }

    pub(super) fn on_stamps_ahead(&mut self, by: Duration) {
        if self.reported.insert(Condition::StampsAhead) {
            self.notices.insert(0, Notice::StampsAhead { by });
        }
    }

    pub(super) fn on_no_member_table(&mut self, addr: SocketAddr) {
        if self.insert_bounded(Condition::NoMemberTable(addr)) {
            self.notices.insert(0, Notice::NoMemberTable { addr });
        }
    }

    /// The caller reports each hold once.
    pub(super) fn on_senders_held(&mut self) {
        if !self.notices.contains(&Notice::HoldsOnlyCopies) {
            self.notices.insert(0, Notice::HoldsOnlyCopies);
        }
    }

    /// Records a condition. Returns whether it is new and its kind is within [`ADDRESSES_MAX`].
    fn insert_bounded(&mut self, condition: Condition) -> bool {
        let kind = std::mem::discriminant(&condition);
        let same = self.reported.iter().filter(|other| std::mem::discriminant(*other) == kind);
        same.count() < ADDRESSES_MAX && self.reported.insert(condition)
    }
}

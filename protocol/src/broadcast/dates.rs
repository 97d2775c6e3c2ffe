//! Tells peers the age of evicted messages.
//!
//! A peer that learns of such messages reports a gap. With their age, it can leave that gap out of
//! a subscription that began after they were sent. Dates are not retransmitted, because a lost one
//! costs only an unnecessary gap.

use std::time::Duration;

use super::Broadcast;
use super::store::{Date, Store};
use crate::capabilities::Capabilities;
use crate::datagram::extension::{DATES, DATES_MAX, Dated, Extension};
use crate::effects::Effects;
use crate::ids::set::IdRange;
use crate::ids::{MessageId, NodeId, PeerAddr};

/// The dates that wait until a peer's features are known. Allocated on first use.
#[derive(Debug, Default)]
pub(crate) struct Dates(Option<Box<Capabilities>>);

impl Dates {
    /// Sends the dates of the ranges that were just named to a peer as evicted.
    pub(super) fn send(&mut self, fx: &mut Effects, store: &Store, to: NodeId, gone: &[IdRange]) {
        let Some(addr) = fx.sessions.addr_of(to) else { return };
        let dated = |&IdRange { origin, first, more }: &IdRange| {
            let date = store.date_near(MessageId { origin, sequence: first.checked_add(more)? })?;
            let id = MessageId { origin, sequence: date.sequence };
            Some(Dated { id, age_ms: date.age_ms(fx.now), sent_at: date.sent_at })
        };
        let mut dates: Vec<Dated> = gone.iter().filter_map(dated).collect();
        dates.dedup();
        for dates in dates.chunks(DATES_MAX) {
            let (to, frame) = (PeerAddr { node: to, addr }, Extension::Dates(dates.to_vec()));
            if self.0.get_or_insert_default().send(fx, to, DATES, frame).is_err() {
                return;
            }
        }
    }

    /// Sends what waited for a peer whose features are now known.
    pub(crate) fn on_features(&mut self, fx: &mut Effects, from: PeerAddr) {
        if let Some(capabilities) = &mut self.0 {
            capabilities.on_reply(fx, from);
        }
    }
}

impl Broadcast {
    pub(crate) fn on_dates(&mut self, fx: &Effects, dates: &[Dated]) {
        if !fx.config.spreading.repair {
            return;
        }
        for &Dated { id, age_ms, sent_at } in dates {
            self.expect_all(fx, &[IdRange::one(id)]);
            if let Some(delivery) = &mut self.delivery {
                let date = Date::new(id.sequence, sent_at, fx.now, Duration::from_millis(age_ms));
                delivery.gaps.on_date(id.origin, date);
            }
        }
    }
}

//! Holds the senders that keep no history while this node's disk lags behind them.
//!
//! A sender with a history waits for its own disk, and others fetch from there what they could not save in
//! time. Nothing keeps the messages of any other sender once they are evicted. So a node whose unsaved messages
//! amount to a [lag](crate::broadcast::flow_control) asks their senders to pause, and those without a history
//! do. A disk that has failed holds nobody.

use std::collections::BTreeMap;

use crate::broadcast::Broadcast;
use crate::broadcast::coordinator::Reachability;
use crate::broadcast::flow_control::{DISK_WAVE, RENEWAL};
use crate::broadcast::store::{Mark, Slot};
use crate::datagram::extension::Extension;
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::time::Monotonic;

/// Allocated while the disk lags.
#[derive(Debug)]
pub(super) struct Lag {
    /// The senders of the unsaved messages, each with the index of its latest.
    senders: BTreeMap<NodeId, u64>,
    /// The index of the first message whose sender is not among those yet.
    scanned_to: u64,
    pub(super) renew_at: Monotonic,
}

impl Broadcast {
    /// Begins or ends the lag. Call this at each flush.
    pub(super) fn watch_disk(&mut self, fx: &Effects) {
        let is_lagging = |unsaved: &Mark| {
            self.flow.is_lagging(&fx.config.limits, &self.store, *unsaved) && self.can_write()
        };
        let unsaved = self.unsaved().filter(is_lagging);
        let Some(exchange) = &mut self.exchange else { return };

        exchange.lag.take_if(|_| unsaved.is_none());
        if let Some(Mark { first, .. }) = unsaved {
            let new = Lag { senders: BTreeMap::new(), scanned_to: first, renew_at: fx.now };
            exchange.lag.get_or_insert(new);
        }
    }

    /// Asks the senders of the unsaved messages to pause, if that is due.
    pub(super) fn tick_disk(&mut self, fx: &mut Effects, members: Option<&dyn Reachability>) {
        let unsaved = self.unsaved().unwrap_or_default();
        let lag = self.exchange.as_mut().and_then(|exchange| exchange.lag.as_mut());
        let Some(lag) = lag.filter(|lag| lag.renew_at <= fx.now) else { return };
        lag.renew_at = fx.now + RENEWAL;

        let queue = &self.store.messages;
        let first = lag.scanned_to.max(queue.first);
        let new = (first..).zip(queue.iter_from(Slot(first))).filter(|(_, it)| !it.is_own());
        lag.senders.extend(new.map(|(index, record)| (record.id.origin.node, index)));
        lag.senders.retain(|_, latest| *latest >= unsaved.first);
        lag.scanned_to = queue.end;

        let request = Extension::LongBackPressure(DISK_WAVE);
        for &node in lag.senders.keys() {
            if self.links.to(node).is_some() {
                fx.send_signal(node, &request);
            } else if let Some(address) = members.and_then(|members| members.address(node)) {
                fx.send_extension(address, &request);
            }
        }
    }
}

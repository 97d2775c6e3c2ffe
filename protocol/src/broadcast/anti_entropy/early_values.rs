//! Fetches current values outside the receive window, so that they do not wait behind a backlog.
//!
//! A value that is fetched early is held back like any other message behind a hole, so such values may
//! take only a part of what the window allows.
//!
//! Say A returns with 12 MB of files, followed by a value. B requests the value as soon as A's
//! heads name it, and serves it while the files still arrive. A follower of all messages reads it
//! in order, after the files.

use std::collections::BTreeMap;

use super::Context;
use crate::broadcast::receive_window::ahead_max;
use crate::broadcast::store::Usage;
use crate::ids::{MessageId, NodeId};

/// That part is a quarter, which is 1 MiB by default.
const SHARE_DIVISOR: u64 = 4;

/// The values that were fetched early, and that subscriptions cannot read yet.
#[derive(Debug, Default)]
pub(super) struct EarlyValues(BTreeMap<MessageId, Usage>);

impl EarlyValues {
    /// Requests a value of `bytes` if there is room for it, or starts its waiting download.
    pub(super) fn fetch(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        id: MessageId,
        bytes: usize,
    ) {
        let usage = Usage::estimate(1, bytes);
        let room = ahead_max(&cx.fx.config.limits) / SHARE_DIVISOR;
        let total = || self.0.values().fold(usage, |sum, other| sum + *other);
        if !self.0.contains_key(&id) && total().exceeds(room) {
            return;
        }

        let is_fetched = match &mut cx.downloads {
            Some(downloads) if cx.store.is_arriving(id) => downloads.start_now(cx.fx, cx.links, id),
            _ => !cx.store.knows(id) && cx.repair.request_now(cx.fx, cx.links, from, id, bytes),
        };
        if is_fetched {
            self.0.insert(id, usage);
        }
    }

    /// Frees the room of the values that no longer wait for anything.
    pub(super) fn release(&mut self, cx: &Context<'_>) {
        self.0.retain(|&id, _| {
            cx.store.ledger.awaits_up_to(id)
                || cx.repair.is_fetching(id)
                || cx.store.is_arriving(id)
        });
    }
}

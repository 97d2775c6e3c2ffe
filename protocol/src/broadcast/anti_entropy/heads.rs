//! Compares retained values with the neighbours, by topic.
//!
//! Ids cannot show whether a node has the current values, because the id of a value that it has
//! refused or evicted is known like any other. So neighbours also tell each other their *heads*:
//! the highest stamp on each topic. A node that learns of a higher one either gets that value, or
//! marks the topic as unknown, and passes the head on in both cases. A value that is only slow to
//! arrive is *overdue*. It does not become the head, because its holders may all crash first.
//!
//! After a change, each heartbeat carries a fingerprint of the heads until the neighbour acknowledges
//! it. If its own differs, the neighbour first asks for the heads that have changed since the version
//! that it last dealt with, a page at a time. A difference that lasts therefore costs nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Context;
use crate::broadcast::store::Store;
use crate::datagram::extension::{Extension, HEADS, Head, HeadsPage, StoreSummary};
use crate::effects::Effects;
use crate::ids::set::IdRange;
use crate::ids::{MessageId, NodeId};
use crate::time::Monotonic;

/// The most bytes of heads in a page, which then fits in one packet.
const PAGE_BYTES_MAX: usize = 1_000;
/// The most bytes of a head, without its topic.
const HEAD_BYTES_MAX: usize = 41;

/// The state of the comparison with each neighbour, once either side has values.
#[derive(Debug, Default)]
pub(crate) struct Heads(BTreeMap<NodeId, Peer>);

/// Positions in a neighbour's changes, in its versions.
#[derive(Debug, Default)]
struct Peer {
    /// Nothing is left to fetch for the heads up to here.
    settled: u64,
    /// The first value after `settled` that is on its way, and since when.
    lacking: Option<(MessageId, Monotonic)>,
    /// Where the requested page begins, and when to request it again.
    requested: Option<(u64, Monotonic)>,
    /// The version in its last summary.
    latest: u64,
    /// The summary of this node that the neighbour has dealt with.
    acknowledged: StoreSummary,
}

impl Heads {
    pub(in crate::broadcast) fn on_link_down(&mut self, node: NodeId) {
        self.0.remove(&node);
    }

    /// Returns whether the node has dealt with the heads of `node` up to `version`, or else up to
    /// the latest that it knows of.
    pub(in crate::broadcast) fn is_settled(&self, node: NodeId, version: Option<u64>) -> bool {
        self.0.get(&node).is_none_or(|peer| peer.settled >= version.unwrap_or(peer.latest))
    }

    /// Sends a neighbour the summary of the store, unless it has that.
    pub(super) fn send_summary(&mut self, cx: &mut Context<'_>, to: NodeId) {
        let (summary, fx) = (cx.store.summary(), &mut *cx.fx);
        let is_needed = summary != StoreSummary::default()
            && cx.links.to(to).is_some()
            && summary != self.0.entry(to).or_default().acknowledged;
        if is_needed && fx.supports_or_probes(to, HEADS) {
            fx.send_repair(to, &Extension::StoreSummary(summary));
        }
    }

    pub(in crate::broadcast) fn on_ack(&mut self, from: NodeId, summary: StoreSummary) {
        self.0.entry(from).and_modify(|peer| peer.acknowledged = summary);
    }

    pub(in crate::broadcast) fn on_summary(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        theirs: StoreSummary,
    ) {
        if theirs.has_overflowed {
            cx.store.ledger.on_peer_overflow();
        }
        let peer = self.0.entry(from).or_default();
        peer.latest = theirs.version;
        if theirs.fingerprint == cx.store.summary().fingerprint {
            (peer.settled, peer.lacking) = (theirs.version, None);
        }
        let (after, due) = peer.requested.unwrap_or((peer.settled, cx.fx.now));
        if peer.settled >= theirs.version {
            peer.requested = None;
            cx.fx.send_repair(from, &Extension::StoreAck(theirs));
        } else if due <= cx.fx.now {
            peer.request(cx.fx, from, after);
        }
    }

    /// Handles a page of heads. Returns those whose values are still on their way after `timeout`.
    pub(in crate::broadcast) fn on_page(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        page: &HeadsPage,
        timeout: Duration,
    ) -> Vec<Head> {
        let mut overdue = Vec::new();
        let Some(peer) = self.0.get_mut(&from) else { return overdue };
        if peer.requested.take_if(|(after, _)| *after == page.after).is_none() {
            return overdue;
        }
        let (mut is_lacking, now, limits) = (false, cx.fx.now, &cx.fx.config.limits);
        for head @ Head { topic, stamp, .. } in &page.heads {
            if !cx.store.lacks_value(topic, *stamp) {
                continue;
            }
            let can_fetch = cx.store.can_fetch(head, limits);
            let is_first = can_fetch && !is_lacking && page.after == peer.settled;
            if is_first && peer.lacking.is_none_or(|(id, _)| id != stamp.id) {
                peer.lacking = Some((stamp.id, now));
            }
            let is_overdue = peer.lacking.is_some_and(|(_, since)| now.since(since) >= timeout)
                || cx.store.is_overdue(topic);
            let is_gone = cx.store.ledger.known().contains(stamp.id);
            if !can_fetch || is_gone {
                cx.store.set_unknown(topic, *stamp);
            } else if is_overdue {
                overdue.push(head.clone());
            }
            if can_fetch && is_gone {
                cx.store.accept_again(stamp.id);
            }
            // The comparison of ids finds any other message, unless its id was forgotten.
            if can_fetch && (is_gone || is_overdue) {
                cx.repair.add_offer(limits, from, IdRange::one(stamp.id));
            }
            is_lacking |= can_fetch;
        }
        cx.request(from);
        // The page is requested again after each heartbeat, until its values have arrived.
        if !is_lacking && page.after == peer.settled {
            (peer.settled, peer.lacking) = (page.up_to, None);
        }
        if page.has_more && page.up_to > page.after {
            peer.request(cx.fx, from, page.up_to);
        }
        overdue
    }
}

impl Peer {
    fn request(&mut self, fx: &mut Effects, to: NodeId, after: u64) {
        self.requested = Some((after, fx.now + fx.config.timing.listing_timeout));
        fx.send_repair(to, &Extension::WantHeads(after));
    }
}

/// Answers a request for the heads that have changed since version `after`.
pub(in crate::broadcast) fn send_page(fx: &mut Effects, store: &Store, to: NodeId, after: u64) {
    let up_to = store.summary().version;
    let (mut page, mut bytes) = (HeadsPage { after, up_to, has_more: false, heads: Vec::new() }, 0);
    for (version, mut head) in store.heads_after(after) {
        head.bytes.take_if(|_| !fx.may_forward(head.stamp.id));
        bytes += head.topic.len() + HEAD_BYTES_MAX;
        if bytes > PAGE_BYTES_MAX {
            (page.up_to, page.has_more) = (version - 1, true);
            break;
        }
        page.heads.push(head);
    }
    fx.send_repair(to, &Extension::Heads(page));
}

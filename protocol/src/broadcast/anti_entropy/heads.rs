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
//!
//! Take the line A-B-C, where A replaces `red` with a value that B is slow to fetch. After a gap
//! timeout, B reports it as overdue to C with each heartbeat. Both treat the topic as unknown, but
//! keep `red`. If A crashes, the reports stop, and they serve `red` again after a gap timeout, or
//! after four idle heartbeats if that is longer.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Context;
use super::early_values::EarlyValues;
use crate::broadcast::store::Store;
use crate::datagram::extension::{Extension, Head, HeadsPage, StoreSummary};
use crate::effects::Effects;
use crate::ids::set::IdRange;
use crate::ids::{MessageId, NodeId};
use crate::report::delivery::Stamp;
use crate::time::Monotonic;

/// The most bytes of heads in a page, which then fits in one packet.
const PAGE_BYTES_MAX: usize = 1_000;
/// The most bytes of a head, without its topic.
const HEAD_BYTES_MAX: usize = 41;
/// A pass ends after this many heads, because topics may change faster than their pages arrive.
const PASS_HEADS_MAX: usize = 20_000;

/// The state of the comparison with each neighbour, once either side has values.
#[derive(Debug, Default)]
pub(crate) struct Heads {
    peers: BTreeMap<NodeId, Peer>,
    early: EarlyValues,
}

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
    /// The node's values are at least as new as the neighbour's were at this version.
    reached: u64,
    pass: Pass,
    /// The lengths of its values that this node has refused.
    refused: BTreeMap<MessageId, u32>,
    /// The lowest stamp among its heads, since they last equalled this node's.
    lowest: Option<Stamp>,
}

/// What a neighbour holds, and this node's limits refuse.
#[derive(Clone, Copy, Debug)]
pub(in crate::broadcast) enum Refusal {
    Value {
        id: MessageId,
        bytes: u32,
    },
    /// Topics beyond the number that this node keeps.
    Topics,
}

/// One reading of all unsettled pages. It is a fixed mark for `reached`: while a topic keeps
/// changing, every new reading finds that its latest value is still on its way.
#[derive(Debug, Default)]
struct Pass {
    lacking: BTreeMap<String, Stamp>,
    heads_read: usize,
    /// The version up to which it has read, and whether that is its end.
    up_to: u64,
    is_complete: bool,
}

impl Heads {
    pub(in crate::broadcast) fn on_link_down(&mut self, node: NodeId) {
        self.peers.remove(&node);
    }

    /// Returns the latest version of a neighbour's heads that the node knows of.
    pub(in crate::broadcast) fn latest(&self, node: NodeId) -> u64 {
        self.peers.get(&node).map_or(0, |peer| peer.latest)
    }

    /// Returns whether the node has dealt with the heads that a neighbour had at `version`.
    pub(in crate::broadcast) fn has_reached(&self, node: NodeId, version: u64) -> bool {
        self.peers.get(&node).is_none_or(|peer| peer.reached >= version)
    }

    /// Returns what a neighbour is known to hold, and this node refuses.
    pub(in crate::broadcast) fn refusal(&self, node: NodeId, store: &Store) -> Option<Refusal> {
        let peer = self.peers.get(&node)?;
        match peer.refused.iter().find(|(id, _)| store.refuses_value(**id)) {
            Some((&id, &bytes)) => Some(Refusal::Value { id, bytes }),
            None => store.has_dropped_topics_at(peer.lowest?).then_some(Refusal::Topics),
        }
    }

    /// Sends a neighbour the summary of the store, unless it has that.
    pub(super) fn send_summary(&mut self, cx: &mut Context<'_>, to: NodeId) {
        let summary = cx.store.summary();
        let fx = &mut *cx.fx;
        let is_needed = summary != StoreSummary::default()
            && cx.links.to(to).is_some()
            && summary != self.peers.entry(to).or_default().acknowledged;
        if is_needed {
            fx.send_repair(to, &Extension::StoreSummary(summary));
        }
    }

    pub(in crate::broadcast) fn on_ack(&mut self, from: NodeId, summary: StoreSummary) {
        self.peers.entry(from).and_modify(|peer| peer.acknowledged = summary);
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

        let peer = self.peers.entry(from).or_default();
        peer.latest = peer.latest.max(theirs.version);
        peer.end_pass(cx.store);
        if theirs.fingerprint == cx.store.summary().fingerprint {
            peer.settled = theirs.version;
            peer.lacking = None;
            peer.refused.clear();
            peer.lowest = None;
        }

        let (after, due) = peer.requested.unwrap_or((peer.settled, cx.fx.now));
        if peer.settled >= theirs.version {
            peer.requested = None;
            peer.reached = peer.settled;
            peer.pass = Pass::default();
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
        let Some(peer) = self.peers.get_mut(&from) else { return overdue };
        if peer.requested.take_if(|(after, _)| *after == page.after).is_none() {
            return overdue;
        }

        let mut is_lacking = false;
        let now = cx.fx.now;
        let is_in_pass = !peer.pass.is_complete && page.after <= peer.pass.up_to.max(peer.settled);
        if is_in_pass {
            peer.pass.heads_read += page.heads.len();
            peer.pass.up_to = page.up_to;
            peer.pass.is_complete = !page.has_more || peer.pass.heads_read >= PASS_HEADS_MAX;
        }

        self.early.release(cx);
        peer.refused.retain(|id, _| cx.store.refuses_value(*id));
        for head @ Head { topic, stamp, .. } in &page.heads {
            peer.refused.remove(&stamp.id);
            peer.lowest = Some(peer.lowest.map_or(*stamp, |lowest| lowest.min(*stamp)));
            if !cx.store.lacks_value(topic, *stamp) {
                continue;
            }

            let limits = &cx.fx.config.limits;
            let can_fetch = cx.store.can_fetch(head, limits);
            if !can_fetch {
                peer.pass.lacking.remove(topic);
            } else if is_in_pass {
                peer.pass.lacking.entry(topic.clone()).or_insert(*stamp);
            }

            let is_first = can_fetch && !is_lacking && page.after == peer.settled;
            if is_first && peer.lacking.is_none_or(|(id, _)| id != stamp.id) {
                peer.lacking = Some((stamp.id, now));
            }
            let is_overdue = peer.lacking.is_some_and(|(_, since)| now.since(since) >= timeout)
                || cx.store.is_overdue(topic);
            let is_gone = cx.store.ledger.known().contains(stamp.id);

            if !can_fetch && let Some(bytes) = head.bytes {
                cx.store.refuse_value(topic, *stamp);
                peer.refused.insert(stamp.id, bytes);
            } else if !can_fetch || is_gone {
                cx.store.set_unknown(topic, *stamp);
            } else if is_overdue {
                overdue.push(head.clone());
            }

            if can_fetch {
                cx.store.on_value_fits(stamp.id);
            }
            if can_fetch && is_gone {
                cx.store.accept_again(stamp.id);
            }
            // The comparison of ids finds any other message, unless its id was forgotten.
            if can_fetch && (is_gone || is_overdue) {
                cx.repair.add_offer(limits, from, IdRange::one(stamp.id));
            }
            if let Some(bytes) = head.bytes.filter(|_| can_fetch) {
                self.early.fetch(cx, from, stamp.id, bytes as usize);
            }
            is_lacking |= can_fetch;
        }

        // The page is requested again after each heartbeat, until its values have arrived.
        if !is_lacking && page.after == peer.settled {
            peer.settled = page.up_to;
            peer.lacking = None;
        }
        if page.has_more && page.up_to > page.after {
            peer.request(cx.fx, from, page.up_to);
        }

        peer.end_pass(cx.store);
        overdue
    }
}

impl Peer {
    /// Ends the pass if all its values, or newer ones, have arrived.
    fn end_pass(&mut self, store: &Store) {
        let is_lacking = |(topic, stamp): (&String, &Stamp)| store.lacks_value(topic, *stamp);
        if self.pass.is_complete && !self.pass.lacking.iter().any(is_lacking) {
            self.reached = self.reached.max(std::mem::take(&mut self.pass).up_to);
            if self.settled < self.reached {
                self.settled = self.reached;
                self.lacking = None;
            }
            // The next pass has to begin with the first unsettled page.
            self.requested.take_if(|(after, _)| *after != self.settled);
        }
    }

    fn request(&mut self, fx: &mut Effects, to: NodeId, after: u64) {
        self.requested = Some((after, fx.now + fx.config.timing.listing_timeout));
        fx.send_repair(to, &Extension::WantHeads(after));
    }
}

/// Answers a request for the heads that have changed since version `after`.
pub(in crate::broadcast) fn send_page(fx: &mut Effects, store: &Store, to: NodeId, after: u64) {
    let up_to = store.summary().version;
    let mut page = HeadsPage { after, up_to, has_more: false, heads: Vec::new() };
    let mut bytes = 0;
    for (version, mut head) in store.heads_after(after) {
        head.bytes.take_if(|_| !fx.may_forward(head.stamp.id));
        bytes += head.topic.len() + HEAD_BYTES_MAX;
        if bytes > PAGE_BYTES_MAX {
            page.up_to = version - 1;
            page.has_more = true;
            break;
        }
        page.heads.push(head);
    }
    fx.send_repair(to, &Extension::Heads(page));
}

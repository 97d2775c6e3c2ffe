//! Large messages: handles their frames, and passes complete ones to the relay path.
//!
//! Until its payload is complete, a message is not in the store and the strategy has not seen it.
//! Once it is complete, the copies received so far are passed to the relay path, so that
//! strategies, acknowledgements and repair treat it like any other message.
//!
//! A peer reveals a large message with a *manifest*, the length and hash of the payload. The
//! manifest comes with a copy if the peer has the whole message, and alone in an *announcement* if
//! the peer is still fetching it. `downloads` then fetches the payload in *chunks*.
//!
//! The *relay path* (`relay`) is the code that stores and forwards copies.
//!
//! A node announces a message as soon as it starts fetching: under `flood` on all links, and under
//! `tree` and `mesh` on the eager ones. The other strategies choose their recipients on delivery,
//! so they relay only complete messages.
//!
//! In a stream, announcing early would gain nothing. A medium message is then announced only when
//! it is complete, so that copies share datagrams and one request fetches consecutive messages.
//! Downloads count as a stream if more than eight are unfinished, plus eight for each 20 ms of the
//! source's RTT.

use std::time::Duration;

use super::Broadcast;
use super::history::Exchange;
use crate::broadcast::downloads::{Download, Downloads, Revealed};
use crate::broadcast::recovery::replies::send_lacks;
use crate::broadcast::store::Store;
use crate::broadcast::transport::chunk_set::ChunkSet;
use crate::broadcast::transport::{Available, Payloads};
use crate::config::MEDIUM_BYTES_MAX;
use crate::datagram::frame::Rumor;
use crate::datagram::history::PageId;
use crate::datagram::transfer::{
    CHUNK_BYTES, Chunk, ChunkRange, FETCH_RUN_MAX, Manifest, TransferFrame,
};
use crate::effects::Effects;
use crate::ids::link::Sender;
use crate::ids::set::IdRange;
use crate::ids::{MessageId, NodeId};
use crate::time::Monotonic;
use crate::time::round_trip::SITE_RTT_MAX;

/// With more incomplete messages than this, a node on a LAN is fetching a stream.
const STREAM_ABOVE: usize = 8;
/// This many pushed chunks arrive together, so an announcement would be no earlier than the copy.
const BURST_CHUNKS: u32 = 4;

/// The payloads that chunks are read from: stored messages, and those that are still arriving.
pub(super) struct AllPayloads<'a> {
    pub(super) store: &'a mut Store,
    pub(super) downloads: Option<&'a mut Downloads>,
    pub(super) exchange: Option<&'a Exchange>,
}

impl Payloads for AllPayloads<'_> {
    fn get(&self, id: MessageId) -> Option<Available<'_>> {
        match self.store.get(id) {
            Some(record) => Some(Available { payload: record.payload(), missing: None }),
            None => self.downloads.as_ref()?.available(id),
        }
    }

    fn page(&self, to: NodeId, id: PageId) -> Option<&[u8]> {
        self.exchange?.streams.page(to, id)
    }

    fn on_sent(&mut self, id: MessageId, frame_bytes: u64) {
        if self.store.update(id, |record| record.bytes_sent += frame_bytes).is_none()
            && let Some(download) = self.downloads.as_mut().and_then(|all| all.get_mut(id))
        {
            download.bytes_served += frame_bytes;
        }
    }

    fn on_last_chunk_sent(&mut self, id: MessageId) {
        let stored = self.store.update(id, |record| record.add_chunked_payloads(1));
        if stored.is_none()
            && let Some(download) = self.downloads.as_mut().and_then(|all| all.get_mut(id))
        {
            download.payloads_served = download.payloads_served.saturating_add(1);
        }
    }
}

impl Broadcast {
    pub(crate) fn on_transfer(
        &mut self,
        fx: &mut Effects,
        from: Sender,
        frame: &TransferFrame<'_>,
    ) {
        match *frame {
            TransferFrame::Copy { ref rumor, manifest } => {
                self.on_manifest(fx, from, rumor.id, manifest, Some(rumor));
            }
            TransferFrame::Annotated(ref rumor) => self.on_rumor(fx, from, rumor, None),
            TransferFrame::Announce { id, manifest } => {
                self.on_manifest(fx, from, id, manifest, None);
            }
            TransferFrame::Fetch { id, ref chunks } if chunks.is_empty() => {
                self.transport.on_cancel(from.node, id)
            }
            TransferFrame::Fetch { id, ref chunks } => {
                let accepted = self.on_fetch(fx, from, id, chunks);
                fx.send_transfer(from.node, &TransferFrame::FetchReply { id, accepted });
            }
            TransferFrame::FetchRun(ids) => self.on_fetch_run(fx, from, ids),
            TransferFrame::RunReply(ids) => {
                if let Some(downloads) = &mut self.downloads {
                    ids.ids()
                        .for_each(|id| downloads.on_reply(fx, &self.links, from.node, id, true));
                }
            }
            TransferFrame::FetchReply { id, accepted } => {
                if let Some(downloads) = &mut self.downloads {
                    downloads.on_reply(fx, &self.links, from.node, id, accepted);
                }
            }
            TransferFrame::Chunk(ref chunk) => self.on_chunk(fx, from, chunk),
            TransferFrame::Ping { packet } => {
                let ack_now = true;
                self.transport.on_packet(fx, from.node, packet, ack_now);
            }
            TransferFrame::Ack(ack) => self.transport.on_ack(fx, from.node, ack),
        }

        self.release_orphans(fx.now);
    }

    /// Handles a manifest that came with a `copy`, or alone as an announcement.
    fn on_manifest(
        &mut self,
        fx: &mut Effects,
        from: Sender,
        id: MessageId,
        manifest: Manifest,
        copy: Option<&Rumor<'_>>,
    ) {
        let is_oversize = manifest.length as usize > fx.config.limits.message_bytes_max();
        match copy {
            // A copy of a known message is an ordinary duplicate.
            Some(copy) if self.store.knows(id) => {
                self.on_crossed(fx, from.node, std::slice::from_ref(copy));
                return self.on_rumor(fx, from, copy, None);
            }
            // The message is refused, so repair stops waiting for it and requests other messages.
            Some(copy) if !self.may_keep(fx, from, copy, manifest.length as usize) => {
                self.cancel_download(id);
                self.recovery.repair.cancel(id);
                return;
            }
            // Ignore the announcement of a message that this node would not fetch.
            None if is_oversize || self.store.knows(id) => return,
            _ => {}
        }

        let downloads = self.downloads.get_or_insert_default();
        let repair = &mut self.recovery.repair;
        // With repair off, nothing needs the downloads that are reserved for it.
        let is_requested = repair.wanted.contains_key(&id) || !fx.config.spreading.repair;
        let revealed = Revealed { id, manifest, copy };
        let is_accepted = downloads.on_manifest(fx, &self.links, from, revealed, is_requested);
        if let Some(earlier) = IdRange::between(0, id).filter(|_| is_accepted && !is_requested) {
            // The window depends on whether any peer can supply these.
            self.store.ledger.expect(fx.now, &[earlier]);
        }

        let origin_may_push = self.recovery.acks.are_implicit
            && manifest.length as usize <= MEDIUM_BYTES_MAX
            && !is_stream(downloads.used.messages, distance(fx, from.node))
            && copy.is_none_or(|copy| !copy.repaired);
        if origin_may_push && self.links.to(id.origin.node).is_some() {
            downloads.expect_push(fx, id);
        } else if origin_may_push {
            downloads.expect_nearer(fx, &self.links, id, from.node);
        }

        if is_accepted && copy.is_some() {
            // Repair has asked only one of the peers that offer the message, and that may be the slowest.
            for holder in repair.other_holders(id) {
                downloads.on_have(holder, IdRange::one(id));
            }
            repair.on_download(fx, id);
            self.release_orphans(fx.now);
            self.store.set_arriving(id, true);
            // After an announcement, all chunks may have arrived before this copy.
            self.deliver_if_complete(fx, id);
            self.store_early_chunks(fx, from, id);
        } else if copy.is_some() && !is_requested {
            // The message waits its turn as an offer, which costs no state of its own.
            repair.add_offer(&fx.config.limits, from.node, IdRange::one(id));
        }
    }

    /// Handles a request for consecutive messages. Refusals go first; one reply confirms the rest.
    fn on_fetch_run(&mut self, fx: &mut Effects, from: Sender, ids: IdRange) {
        const ALL_CHUNKS: ChunkRange = ChunkRange { first: 0, count: u32::MAX };

        for id in ids.ids() {
            if !self.on_fetch(fx, from, id, &[ALL_CHUNKS]) {
                fx.send_transfer(from.node, &TransferFrame::FetchReply { id, accepted: false });
            }
        }
        fx.send_transfer(from.node, &TransferFrame::RunReply(ids));
    }

    /// Returns whether a peer's request for chunks is accepted.
    fn on_fetch(
        &mut self,
        fx: &mut Effects,
        from: Sender,
        id: MessageId,
        ranges: &[ChunkRange],
    ) -> bool {
        let payloads = self.payloads();
        let available = payloads.get(id).filter(|_| fx.may_forward(id));
        let total = available.map(|it| it.payload.len().div_ceil(CHUNK_BYTES) as u32);
        if total.is_none() && self.store.knows(id) {
            // A refusal ends only the download, and not the peer's repair request that led to it.
            send_lacks(fx, &self.store, from.node, [IdRange::one(id)]);
        }

        // `None` if the request is refused, and otherwise whether it is new.
        let outcome = total.and_then(|total| {
            let outcome = self.transport.on_fetch(fx, from.node, id, ChunkSet::of(total, ranges));
            fx.transport_counters().transfers_refused += u64::from(outcome.is_none());
            outcome
        });
        let is_new_request = outcome == Some(true);
        if !is_new_request {
            return outcome.is_some();
        }

        self.record_fetch(fx, from, id);
        true
    }

    fn record_fetch(&mut self, fx: &Effects, from: Sender, id: MessageId) {
        // A message that is still arriving has no record yet, so it is counted on completion.
        match self.downloads.as_mut().and_then(|downloads| downloads.get_mut(id)) {
            Some(download) if download.served.len() < fx.config.limits.neighbours_max => {
                download.served.push(from);
            }
            _ => self.count_payload(id, from),
        }
    }

    /// Records that a peer is fetching the payload of the copy that was sent to it.
    fn count_payload(&mut self, id: MessageId, to: Sender) {
        let link = self.links.counting_link(to);
        self.store.update(id, |record| {
            if record.copies.count_payload(link) {
                record.add_chunked_payloads(-1);
            }
        });
    }

    fn on_chunk(&mut self, fx: &mut Effects, from: Sender, chunk: &Chunk<'_>) {
        self.transport.on_packet(fx, from.node, chunk.packet, chunk.ack_now);
        fx.transport_counters().chunk_bytes_received += chunk.bytes.len() as u64;
        if PageId::of(chunk.id).is_some() {
            return self.on_history_chunk(fx, from.node, chunk);
        }

        let may_be_pushed = (chunk.index as usize) < MEDIUM_BYTES_MAX.div_ceil(CHUNK_BYTES)
            && (from.node == chunk.id.origin.node || self.strategy.handlers.has_one_parent());
        if may_be_pushed {
            let downloads = self.downloads.get_or_insert_default();
            if downloads.get_mut(chunk.id).is_none_or(|it| !it.has_source(from.node))
                && !self.store.knows(chunk.id)
            {
                return downloads.early.hold(fx, from.node, chunk);
            }
        }
        self.store_chunk(fx, from, chunk);
    }

    /// Stores the pushed chunks that arrived before their manifest.
    fn store_early_chunks(&mut self, fx: &mut Effects, from: Sender, id: MessageId) {
        while let Some(early) = self.downloads.as_mut().and_then(|it| it.early.take(from.node, id))
        {
            self.store_chunk(fx, from, &early.chunk());
        }
    }

    fn store_chunk(&mut self, fx: &mut Effects, from: Sender, chunk: &Chunk<'_>) {
        if self.downloads.as_ref().is_some_and(|all| all.is_waiting_for(chunk.id, from.node)) {
            self.start_downloads(fx, Some((chunk.id, from.node)));
        }
        // A relay's announcement may have overtaken the origin's push.
        if let Some(downloads) =
            self.downloads.as_mut().filter(|_| from.node == chunk.id.origin.node)
        {
            downloads.accept_push(chunk.id);
        }

        let downloads = self.downloads.as_mut();
        let (stored_bytes, wants_more) =
            downloads.map_or((0, false), |all| all.on_chunk(fx, from.node, chunk));
        fx.transport_counters().chunk_bytes_dropped += (chunk.bytes.len() - stored_bytes) as u64;

        // Cancel the fetch again, because the earlier cancellation may have been lost.
        if !wants_more && chunk.ack_now {
            fx.send_transfer(from.node, &TransferFrame::Fetch { id: chunk.id, chunks: Vec::new() });
        }

        if stored_bytes > 0 {
            let download = self.downloads.as_mut().and_then(|all| all.get_mut(chunk.id));
            if download.is_some_and(|download| !download.served.is_empty()) {
                self.transport.on_payload_changed(chunk.id);
            }
            self.deliver_if_complete(fx, chunk.id);
        }
    }

    /// If the download is complete, passes the copies that waited for it to the relay path.
    fn deliver_if_complete(&mut self, fx: &mut Effects, id: MessageId) {
        let complete = self.downloads.as_mut().and_then(|it| it.take_complete(fx, &self.links, id));
        let Some(mut download) = complete else { return };
        let payload = download.take_payload();

        self.replay_copies(fx, id, &download, &payload);
        self.store.cache_manifest(id, download.manifest);
    }

    /// Ends the download of a message that has just been stored from a whole copy, if there is one.
    pub(super) fn on_download_overtaken(&mut self, fx: &mut Effects, id: MessageId) {
        if let Some(download) = self.downloads.as_mut().and_then(|all| all.remove(id)) {
            self.replay_copies(fx, id, &download, &[]);
            self.transport.on_payload_changed(id);
        }
    }

    /// Passes the copies that waited in a finished download to the relay path, and records its costs.
    fn replay_copies(
        &mut self,
        fx: &mut Effects,
        id: MessageId,
        download: &Download,
        payload: &[u8],
    ) {
        for copy in &download.copies {
            // Once the first copy has stored the message, the others need no payload.
            let payload = if self.store.knows(id) { &[] } else { payload };
            let annotation = copy.annotation_at(fx.now);
            self.on_rumor(fx, copy.from, &copy.rumor(payload, &annotation), None);
        }

        // Clear this flag only after the loop. It tells the relay path that these copies have
        // waited for the payload, and so are no RTT samples.
        self.store.set_arriving(id, false);
        self.store.update(id, |record| {
            record.bytes_sent += download.bytes_served;
            record.add_chunked_payloads(download.payloads_served);
        });
        download.served.iter().for_each(|peer| self.count_payload(id, *peer));
    }

    pub(super) fn has_download(&self, id: MessageId) -> bool {
        self.downloads.as_ref().is_some_and(|downloads| downloads.contains(id))
    }

    /// Ends the download of a message that will not be delivered.
    pub(super) fn cancel_download(&mut self, id: MessageId) {
        if self.downloads.as_mut().is_some_and(|downloads| downloads.remove(id).is_some()) {
            self.store.set_arriving(id, false);
            self.transport.on_payload_changed(id);
        }
    }

    /// Ends the downloads that have no source left, so that repair and anti-entropy find new ones.
    pub(super) fn release_orphans(&mut self, now: Monotonic) {
        let Some(downloads) = &mut self.downloads else { return };
        for id in std::mem::take(&mut downloads.orphaned) {
            self.store.set_arriving(id, false);
            self.transport.on_payload_changed(id);
            self.recovery.repair.on_orphaned(now, id);
            self.anti_entropy.forget_agreements();
        }
    }

    /// Starts the downloads that memory allows, and requests consecutive ones together. The chunks
    /// of the `pushed` message are already on their way from that peer.
    pub(super) fn start_downloads(
        &mut self,
        fx: &mut Effects,
        pushed: Option<(MessageId, NodeId)>,
    ) {
        let mut run: Option<FetchRun> = None;
        while let Some((id, manifest, source)) = self.downloads.as_mut().and_then(|all| {
            all.start_next(fx, &self.store, &self.links, &self.recovery.repair, pushed)
        }) {
            if let Some(to) = source {
                match &mut run {
                    Some(run) if run.is_continued_by(to, id) => run.ids.more += 1,
                    _ => {
                        let next =
                            FetchRun { to, ids: IdRange::one(id), chunks: manifest.chunks() };
                        run.replace(next).inspect(|run| run.send(fx));
                    }
                }
            }

            if source.is_some() || manifest.chunks() > BURST_CHUNKS {
                self.announce(fx, id, manifest);
            }
        }

        run.inspect(|run| run.send(fx));
    }

    /// Lets the neighbours fetch a message's chunks as they arrive. That gains nothing for a medium
    /// message that will be pushed to them, or that waits in a stream.
    fn announce(&mut self, fx: &mut Effects, id: MessageId, manifest: Manifest) {
        let Self { downloads: Some(downloads), links, strategy, recovery, .. } = self else {
            return;
        };

        let incomplete = downloads.used.messages;
        let Some(download) = downloads.get_mut(id).filter(|download| download.may_announce())
        else {
            return;
        };

        let source_rtt = download.source().map(|node| distance(fx, node)).unwrap_or_default();
        let is_medium = manifest.length as usize <= MEDIUM_BYTES_MAX;
        let is_needless =
            is_medium && (strategy.handlers.has_one_parent() || is_stream(incomplete, source_rtt));
        if is_needless || recovery.repair.is_backfilling() || !fx.is_relaying {
            return;
        }

        let onward = links.partners_up_to(links.newest);
        for link in onward.filter(|link| strategy.handlers.relays_chunks(id, *link)) {
            if let Some(to) = links.node(link).filter(|to| !download.has_source(*to)) {
                fx.send_transfer(to, &TransferFrame::Announce { id, manifest });
            }
        }
    }
}

fn distance(fx: &Effects, peer: NodeId) -> Duration {
    fx.sessions.rtt(peer).lowest().unwrap_or_default()
}

/// Whether so many messages are `incomplete` that they queue. A longer path has more in transit.
fn is_stream(incomplete: usize, rtt: Duration) -> bool {
    incomplete > STREAM_ABOVE * (1 + rtt.div_duration_f64(SITE_RTT_MAX) as usize)
}

/// The first request for consecutive messages.
struct FetchRun {
    to: NodeId,
    ids: IdRange,
    /// The number of chunks of the first.
    chunks: u32,
}

impl FetchRun {
    fn is_continued_by(&self, to: NodeId, id: MessageId) -> bool {
        let count = self.ids.more + 1;
        (to, id.origin) == (self.to, self.ids.origin)
            && self.ids.first.checked_add(count) == Some(id.sequence)
            && count < FETCH_RUN_MAX
    }

    fn send(&self, fx: &mut Effects) {
        let all = || vec![ChunkRange { first: 0, count: self.chunks }];
        let frame = match self.ids.more {
            0 => TransferFrame::Fetch { id: self.ids.first_id(), chunks: all() },
            _ => TransferFrame::FetchRun(self.ids),
        };
        fx.send_timestamp(self.to);
        fx.send_transfer(self.to, &frame);
    }
}

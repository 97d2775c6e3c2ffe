//! One large message that is being fetched: its sources, its copies and its chunks.
//!
//! The payload arrives in *chunks*. A *copy* carries everything else: the id, the path, and the
//! *annotation* with the topic and age. The *manifest* is the length and hash of the payload.

use std::borrow::Cow;

use smallvec::SmallVec;

use crate::broadcast::transport::chunk_set::ChunkSet;
use crate::datagram::annotation::Annotation;
use crate::datagram::frame::Rumor;
use crate::datagram::transfer::{CHUNK_BYTES, Chunk, ChunkRange, Manifest};
use crate::ids::NodeId;
use crate::ids::link::Sender;
use crate::time::Monotonic;

/// The most sources, and the most copies, remembered for one message.
pub(super) const SOURCES_MAX: usize = 16;

#[derive(Debug)]
pub(in crate::broadcast) struct Download {
    pub(in crate::broadcast) manifest: Manifest,
    /// The peer whose quota this download uses: usually the first to announce the message.
    pub(super) owner: NodeId,
    pub(super) sources: SmallVec<Source, 2>,
    /// The copies that arrived. They take effect once the payload is complete.
    pub(in crate::broadcast) copies: Vec<PendingCopy>,
    /// `None` while the download waits for memory or a push.
    pub(super) body: Option<Body>,
    pub(super) request: Option<Request>,
    /// Until when the download waits for its origin, which is expected to push it.
    pub(super) push_due: Option<Monotonic>,
    /// Until when it waits for a source at this node's own site.
    pub(super) nearer_due: Option<Monotonic>,
    /// When the download started or a chunk last arrived.
    pub(super) progress_at: Monotonic,
    /// The fewest chunks that were missing when this node abandoned the message, if it ever did.
    pub(super) stalled_at: Option<u32>,
    /// The peers that fetched chunks from this node meanwhile, and the frame bytes sent to them.
    pub(in crate::broadcast) served: Vec<Sender>,
    pub(in crate::broadcast) bytes_served: u64,
    pub(in crate::broadcast) payloads_served: i16,
}

/// A peer that can supply the chunks.
#[derive(Clone, Copy, Debug)]
pub(super) struct Source {
    pub(super) node: NodeId,
    /// Whether the peer has every chunk. Otherwise it relays chunks as they arrive.
    pub(super) is_complete: bool,
    /// Chunks are accepted only from a source that was asked for them, or pushes them.
    pub(super) was_asked: bool,
}

/// A copy without its payload.
#[derive(Debug)]
pub(in crate::broadcast) struct PendingCopy {
    pub(in crate::broadcast) from: Sender,
    arrived: Monotonic,
    /// The fixed-size fields of the copy. Its slices are empty; the next two fields own that data.
    fields: Rumor<'static>,
    path: SmallVec<u8, 16>,
    annotation: Box<[u8]>,
}

/// The buffer for the whole payload, and the chunks that have yet to be written to it.
#[derive(Debug)]
pub(super) struct Body {
    pub(super) payload: Vec<u8>,
    pub(super) missing: ChunkSet,
}

/// The request to the current source.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) node: NodeId,
    /// How often it was sent without a reply; 0 once the source has confirmed it.
    pub(super) attempts: u8,
    /// Whether it was never sent, because the source pushes the chunks.
    pub(super) is_implied: bool,
    pub(super) sent_at: Monotonic,
    /// The start of the source's current rate measurement, with the missing chunks and the source's
    /// total bytes (for all messages) at that time.
    pub(super) period_began: Monotonic,
    pub(super) missing_before: u32,
    pub(super) supplied_before: u64,
    /// The source's rate in the previous measurement period.
    pub(super) last_rate: Option<u64>,
    /// Whether the rate has ever stopped rising, so that a later rise is no slow start.
    pub(super) has_levelled_off: bool,
}

impl PendingCopy {
    pub(super) fn new(now: Monotonic, from: Sender, rumor: &Rumor<'_>) -> Self {
        let fields = Rumor { path: &[], payload: &[], annotation: &[], ..*rumor };
        Self {
            from,
            arrived: now,
            fields,
            path: rumor.path.into(),
            annotation: rumor.annotation.into(),
        }
    }

    /// Returns the annotation, with its age increased by the time since this copy arrived. A
    /// download can take minutes, and the store adds only the time after the download has ended.
    pub(in crate::broadcast) fn annotation_at(&self, now: Monotonic) -> Cow<'_, [u8]> {
        let age = Annotation::age(&self.annotation).saturating_add(now.since(self.arrived));
        Annotation::aged(&self.annotation, age)
    }

    pub(in crate::broadcast) fn rumor<'a>(
        &'a self,
        payload: &'a [u8],
        annotation: &'a [u8],
    ) -> Rumor<'a> {
        Rumor { path: &self.path, payload, annotation, ..self.fields }
    }
}

impl Body {
    pub(super) fn new(manifest: Manifest) -> Self {
        let all = ChunkRange { first: 0, count: manifest.chunks() };
        Self {
            payload: vec![0; manifest.length as usize],
            missing: ChunkSet::of(all.count, &[all]),
        }
    }

    /// Stores the chunks of a frame that are still missing, and returns their size in bytes. A frame
    /// that does not start and end at chunk boundaries is ignored.
    pub(super) fn insert(&mut self, chunk: &Chunk<'_>) -> usize {
        let start = (chunk.index as usize).saturating_mul(CHUNK_BYTES);
        let end = start.saturating_add(chunk.bytes.len());
        if end > self.payload.len()
            || (end < self.payload.len() && !end.is_multiple_of(CHUNK_BYTES))
        {
            return 0;
        }

        let targets = self.payload[start..end].chunks_mut(CHUNK_BYTES);
        let mut stored = 0;
        for ((target, bytes), index) in
            targets.zip(chunk.bytes.chunks(CHUNK_BYTES)).zip(chunk.index..)
        {
            if self.missing.remove(index) {
                target.copy_from_slice(bytes);
                stored += bytes.len();
            }
        }
        stored
    }
}

impl Download {
    pub(super) fn new(now: Monotonic, owner: NodeId, manifest: Manifest) -> Self {
        Self {
            manifest,
            owner,
            sources: SmallVec::new(),
            copies: Vec::new(),
            body: None,
            request: None,
            push_due: None,
            nearer_due: None,
            progress_at: now,
            stalled_at: None,
            served: Vec::new(),
            bytes_served: 0,
            payloads_served: 0,
        }
    }

    pub(super) fn add_source(&mut self, node: NodeId, is_complete: bool) {
        let source = Source { node, is_complete, was_asked: false };
        if let Some(known) = self.sources.iter_mut().find(|source| source.node == node) {
            known.is_complete |= is_complete;
        } else if self.sources.len() < SOURCES_MAX {
            self.sources.push(source);
        } else if is_complete
            && let Some(spare) = self.sources.iter_mut().find(|it| !it.is_complete && !it.was_asked)
        {
            // The list is full, but a complete source is worth more than an unused incomplete one.
            *spare = source;
        }
    }

    pub(super) fn remove_source(&mut self, node: NodeId) {
        self.sources.retain(|source| source.node != node);
        self.request.take_if(|request| request.node == node);
    }

    pub(in crate::broadcast) fn has_source(&self, node: NodeId) -> bool {
        self.sources.iter().any(|source| source.node == node)
    }

    /// The peer from which the chunks are expected.
    pub(in crate::broadcast) fn source(&self) -> Option<NodeId> {
        self.request.as_ref().map(|request| request.node)
    }

    pub(super) fn has_complete_source(&self) -> bool {
        self.sources.iter().any(|source| source.is_complete)
    }

    /// Whether the message may be announced. One that was abandoned must first get further than it
    /// did then, or a message that no node has would circle a long ring for ever.
    pub(in crate::broadcast) fn may_announce(&self) -> bool {
        self.has_complete_source() || self.stalled_at.is_none_or(|then| self.missing() < then)
    }

    /// The number of chunks that have yet to arrive.
    pub(super) fn missing(&self) -> u32 {
        self.body.as_ref().map_or(self.manifest.chunks(), |body| body.missing.len())
    }

    /// Whether every chunk has arrived.
    pub(super) fn has_all_chunks(&self) -> bool {
        self.body.as_ref().is_some_and(|body| body.missing.is_empty())
    }

    /// Takes the payload, once every chunk has arrived.
    pub(in crate::broadcast) fn take_payload(&mut self) -> Vec<u8> {
        self.body.take().map(|body| body.payload).unwrap_or_default()
    }
}

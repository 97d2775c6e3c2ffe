//! Joins parts and the pieces of trains, in any order, within bounds on memory and time.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::{Cargo, Part};
use crate::datagram::frame;
use crate::datagram::header::SessionId;
use crate::datagram::sessions::Datagram;
use crate::datagram::train::{Piece, TrainId};
use crate::ids::NodeId;
use crate::report::statistics::Recorded;
use crate::time::Monotonic;

/// The most unfinished frames of one peer. Beyond that, its oldest is dropped. Only loss and
/// reordering leave more than one.
const FRAMES_PER_PEER_MAX: usize = 256;
/// The most bytes of all unfinished frames. Beyond that, the peer with the most loses its oldest.
const BYTES_MAX: usize = 8 << 20;
/// A frame is dropped after this time without a part. A session accepts no later datagram either.
const TIMEOUT: Duration = Duration::from_secs(4);

/// Holds the frames that a datagram completes: one for its first frame, and one for its last.
pub(crate) type Joined = [Vec<u8>; 2];

/// The unfinished frames of all peers.
#[derive(Debug, Default)]
pub(crate) struct Joiner {
    peers: BTreeMap<NodeId, Peer>,
    bytes: usize,
}

#[derive(Debug, Default)]
struct Peer {
    /// Oldest first.
    frames: VecDeque<Unfinished>,
    bytes: usize,
}

/// The datagram that has a frame's first part, or that is a train.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FrameId {
    session: SessionId,
    counter: u64,
    /// A train can end with a first part. Its pieces are not authentic, so they must never join that.
    is_train: bool,
}

#[derive(Debug)]
struct Unfinished {
    id: FrameId,
    bytes: Vec<u8>,
    /// One bit for the index of each part that has arrived.
    arrived: u64,
    missing_bytes: usize,
    changed_at: Monotonic,
}

impl Joiner {
    /// Takes the parts in a datagram. One that completes its frame is replaced by that frame.
    pub(crate) fn join<'a>(
        &mut self,
        now: Monotonic,
        datagram: &mut Datagram<'a>,
        joined: &'a mut Joined,
        counters: &mut Recorded,
    ) {
        let Datagram { sender, session, counter, frames, .. } = datagram;
        let (first, last) = match &mut frames[..] {
            [first, .., last] => (Some(first), Some(last)),
            frames => (frames.first_mut(), None),
        };

        for (frame, buffer) in [first, last].into_iter().zip(joined) {
            let Some(frame) = frame else { continue };
            let Some(part) = Part::of(frame) else { continue };
            let counter = counter.wrapping_sub(part.index.into());
            let id = FrameId { session: *session, counter, is_train: false };
            let Some(bytes) = self.on_part(now, sender.node, id, part, counters) else { continue };

            *buffer = bytes;
            match Cargo::of(buffer).and_then(|_| frame::parse_one(sender.node, buffer)) {
                Some(whole) => *frame = whole,
                None => counters.dropped_malformed += 1,
            }
        }
    }

    /// Takes a piece. Returns its train if that is now complete.
    pub(crate) fn on_piece(
        &mut self,
        now: Monotonic,
        piece: &Piece<'_>,
        counters: &mut Recorded,
    ) -> Option<Vec<u8>> {
        let TrainId { sender, session, counter } = piece.train;
        self.on_part(
            now,
            sender,
            FrameId { session, counter, is_train: true },
            piece.part,
            counters,
        )
    }

    /// Stores a part. Returns its frame if that is now complete.
    fn on_part(
        &mut self,
        now: Monotonic,
        from: NodeId,
        id: FrameId,
        part: Part<'_>,
        counters: &mut Recorded,
    ) -> Option<Vec<u8>> {
        let peer = self.peers.entry(from).or_default();
        let index = peer.frames.iter().rposition(|frame| frame.id == id).unwrap_or_else(|| {
            peer.frames.push_back(Unfinished::new(now, id, part.length.into()));
            peer.bytes += usize::from(part.length);
            self.bytes += usize::from(part.length);
            peer.frames.len() - 1
        });

        let frame = &mut peer.frames[index];
        frame.insert(now, part);
        if frame.missing_bytes == 0 {
            return self.remove(from, index);
        }

        if peer.frames.len() > FRAMES_PER_PEER_MAX {
            self.drop_oldest(from, counters);
        }
        while self.bytes > BYTES_MAX
            && let Some((&largest, _)) = self.peers.iter().max_by_key(|(_, peer)| peer.bytes)
        {
            self.drop_oldest(largest, counters);
        }
        None
    }

    fn remove(&mut self, from: NodeId, index: usize) -> Option<Vec<u8>> {
        let peer = self.peers.get_mut(&from)?;
        let frame = peer.frames.remove(index)?;
        peer.bytes -= frame.bytes.len();
        self.bytes -= frame.bytes.len();
        Some(frame.bytes)
    }

    fn drop_oldest(&mut self, from: NodeId, counters: &mut Recorded) {
        counters.unfinished_frames_dropped += u64::from(self.remove(from, 0).is_some());
    }

    /// Drops the frames that have timed out. Returns whether none is left.
    pub(crate) fn expire(&mut self, now: Monotonic, counters: &mut Recorded) -> bool {
        self.peers.retain(|_, peer| {
            let before = peer.frames.len();
            peer.frames.retain(|frame| now.since(frame.changed_at) < TIMEOUT);
            counters.unfinished_frames_dropped += (before - peer.frames.len()) as u64;
            peer.bytes = peer.frames.iter().map(|frame| frame.bytes.len()).sum();
            !peer.frames.is_empty()
        });

        self.bytes = self.peers.values().map(|peer| peer.bytes).sum();
        self.peers.is_empty()
    }

    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Checks the bounds and the running totals.
    #[cfg(any(test, feature = "inspect"))]
    pub(crate) fn audit(&self) -> Result<(), String> {
        for (node, Peer { frames, bytes }) in &self.peers {
            let held: usize = frames.iter().map(|frame| frame.bytes.len()).sum();
            if frames.len() > FRAMES_PER_PEER_MAX || held != *bytes {
                return Err(format!("{} unfinished frames of {node}, {held} bytes", frames.len()));
            }
        }

        let held: usize = self.peers.values().map(|peer| peer.bytes).sum();
        if held > BYTES_MAX || held != self.bytes {
            return Err(format!("{held} bytes of unfinished frames, counted as {}", self.bytes));
        }
        Ok(())
    }
}

impl Unfinished {
    fn new(now: Monotonic, id: FrameId, length: usize) -> Self {
        Self { id, bytes: vec![0; length], arrived: 0, missing_bytes: length, changed_at: now }
    }

    /// Copies a part into place, unless it repeats or contradicts the earlier ones.
    fn insert(&mut self, now: Monotonic, part: Part<'_>) {
        let bit = 1 << part.index;
        let is_consistent =
            usize::from(part.length) == self.bytes.len() && part.bytes.len() <= self.missing_bytes;
        if self.arrived & bit != 0 || !is_consistent {
            return;
        }

        self.bytes[part.offset.into()..][..part.bytes.len()].copy_from_slice(part.bytes);
        self.arrived |= bit;
        self.missing_bytes -= part.bytes.len();
        self.changed_at = now;
    }
}

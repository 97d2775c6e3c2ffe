//! Chooses the form in which a message is sent to a peer, by its size and the peer's features.
//!
//! The *annotation* holds a copy's topic, its age and its *clock lead*, which is how far the
//! message's stamp is ahead of its send time; see `datagram::annotation`. Peers of release 577b404
//! (0.1.0) support neither annotations nor chunks.
//!
//! A *manifest* is the length and hash of a payload, which the receiver then fetches in *chunks*
//! that each fit one packet. A peer's *features* are the protocol extensions that it supports.

use std::borrow::Cow;

use super::Channel;
use crate::broadcast::store::{Slot, Store};
use crate::config::MEDIUM_BYTES_MAX;
use crate::datagram::extension::CHUNKS;
use crate::datagram::frame::Rumor;
use crate::datagram::outbox::Encoded;
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::ids::set::IdSet;

/// The longest payload that is pushed as one frame, which packing cuts into parts.
pub(in crate::broadcast) const IN_PARTS_BYTES_MAX: usize = 32_000;
/// The same for a repair. A download of a longer one is cheap for its size, and can change its source.
const REPAIR_IN_PARTS_BYTES_MAX: usize = 4 << 10;

/// How a message can go to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::broadcast) enum Form {
    /// A rumor without the payload.
    Bare,
    /// The payload and the annotation, if there is one.
    Whole,
    /// The payload without its annotation. A copy's time field holds the stamp, so without the
    /// clock lead the receiver treats the stamp as the send time.
    Plain,
    /// A copy with a manifest, for the peer to fetch the chunks.
    Manifest,
    /// The peer runs release 577b404, and the message has a topic or does not fit a datagram.
    Unsupported,
}

impl Form {
    /// Returns `Whole` or `Plain` if the message can go in one frame. Returns `None` if it needs
    /// chunks, if the form depends on features that are not known yet, or if it has a topic that
    /// the peer cannot receive.
    pub(in crate::broadcast) fn unchunked(
        fx: &Effects,
        to: NodeId,
        rumor: &Rumor<'_>,
    ) -> Option<Self> {
        Self::unchunked_up_to(fx, to, rumor, strategy_whole_bytes_max(fx))
    }

    /// Like [`Form::unchunked`], but a payload of up to `whole_bytes_max` goes in one frame even if
    /// that exceeds a packet.
    fn unchunked_up_to(
        fx: &Effects,
        to: NodeId,
        rumor: &Rumor<'_>,
        whole_bytes_max: usize,
    ) -> Option<Self> {
        if rumor.payload.len() > whole_bytes_max && fx.is_medium_or_large(to, rumor) {
            return None;
        }
        if rumor.annotation.is_empty() || fx.takes_annotations(to)? {
            return Some(Self::Whole);
        }
        // The annotation may be left out only if it has no topic.
        rumor.topic().is_empty().then_some(Self::Plain)
    }

    /// Returns the form for a peer that lacks the payload, or `None` until its features are known.
    pub(in crate::broadcast) fn for_channel(
        fx: &Effects,
        channel: &mut Channel,
        rumor: &Rumor<'_>,
        whole_bytes_max: usize,
    ) -> Option<Self> {
        Some(match Self::unchunked_up_to(fx, channel.node, rumor, whole_bytes_max) {
            Some(form) => form,
            None if channel.supports_chunks(fx)? => Self::Manifest,
            None if rumor.is_legacy_compatible() => Self::Plain,
            None => Self::Unsupported,
        })
    }

    /// Like [`Form::for_channel`], for a repair.
    pub(in crate::broadcast) fn for_repair(
        fx: &Effects,
        channel: &mut Channel,
        rumor: &Rumor<'_>,
    ) -> Option<Self> {
        let whole_bytes_max = channel.whole_bytes_max(fx).min(REPAIR_IN_PARTS_BYTES_MAX);
        Self::for_channel(fx, channel, rumor, whole_bytes_max)
    }

    pub(in crate::broadcast) fn has_payload(self) -> bool {
        matches!(self, Self::Whole | Self::Plain)
    }

    /// Returns what a frame of this form carries of `rumor`.
    pub(in crate::broadcast) fn of<'a>(self, rumor: &Rumor<'a>) -> Rumor<'a> {
        match self {
            Self::Whole | Self::Manifest => *rumor,
            Self::Plain => rumor.plain(),
            Self::Bare | Self::Unsupported => Rumor { payload: &[], ..rumor.plain() },
        }
    }
}

/// Returns the longest payload that the strategy sends in one frame on any path.
pub(in crate::broadcast) fn strategy_whole_bytes_max(fx: &Effects) -> usize {
    if fx.pushes_payloads { MEDIUM_BYTES_MAX } else { 0 }
}

/// Returns the stored messages that this node cannot send to a peer, because the peer's release is
/// too old or this node does not relay.
pub(in crate::broadcast) fn withheld_from<'a>(
    fx: &Effects,
    store: &'a Store,
    node: NodeId,
) -> Option<Cow<'a, IdSet>> {
    let incompatible =
        store.legacy_incompatible().filter(|_| fx.sessions.supports(node, CHUNKS) == Some(false));
    if fx.is_relaying {
        return incompatible.map(Cow::Borrowed);
    }
    let mut withheld = incompatible.cloned().unwrap_or_default();
    for range in store.held().iter().filter(|range| !fx.may_forward(range.first_id())) {
        withheld.insert_range(range.origin, range.first, range.first + range.more);
    }
    Some(Cow::Owned(withheld))
}

/// Encodes a stored message for relaying, with the path of the first copy that this node received.
/// Adds the frame's size to the bytes sent for the message.
pub(in crate::broadcast) fn encode(
    fx: &mut Effects,
    store: &mut Store,
    slot: Slot,
    form: Form,
    is_repair: bool,
) -> Option<Encoded> {
    let manifest = if form == Form::Manifest { store.manifest(slot) } else { None };
    let first = store.at(slot)?.first_copy();
    let annotation = &store.annotation_at(slot, fx.now);
    let rumor = Rumor { repaired: first.repaired || is_repair, annotation, ..first };
    let frame = match manifest {
        Some(manifest) => fx.encode_manifest(&rumor, manifest),
        None => fx.encode_onward([form.of(&rumor)], |_| ()),
    };
    store.update_at(slot, |record| record.bytes_sent += frame.len() as u64);
    Some(frame)
}

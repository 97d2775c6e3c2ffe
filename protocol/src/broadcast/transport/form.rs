//! Chooses the form in which a message is sent to a peer, by its size.
//!
//! The *annotation* holds a copy's topic, its age and its clock lead; see `datagram::annotation`. A
//! *manifest* is the length and hash of a payload, which the receiver then fetches in *chunks* that
//! each fit one packet. Both are extensions, and so wait until the peer has answered a capability probe.

use super::Channel;
use crate::broadcast::store::{Slot, Store};
use crate::config::MEDIUM_BYTES_MAX;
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
    /// A copy with a manifest, for the peer to fetch the chunks.
    Manifest,
}

impl Form {
    /// Returns `Whole` if the message can go in one frame now. Returns `None` if it needs chunks, or
    /// has an annotation and the peer has yet to answer.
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
        (rumor.annotation.is_empty() || fx.sessions.has_answered(to)).then_some(Self::Whole)
    }

    /// Returns the form for a peer that lacks the payload, or `None` until it has answered.
    pub(in crate::broadcast) fn for_channel(
        fx: &Effects,
        channel: &mut Channel,
        rumor: &Rumor<'_>,
        whole_bytes_max: usize,
    ) -> Option<Self> {
        Self::unchunked_up_to(fx, channel.node, rumor, whole_bytes_max)
            .or_else(|| channel.has_answered(fx).then_some(Self::Manifest))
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
        self == Self::Whole
    }

    /// Returns what a frame of this form carries of `rumor`.
    pub(in crate::broadcast) fn of<'a>(self, rumor: &Rumor<'a>) -> Rumor<'a> {
        match self {
            Self::Whole | Self::Manifest => *rumor,
            Self::Bare => Rumor { payload: &[], ..rumor.plain() },
        }
    }
}

/// Returns the longest payload that the strategy sends in one frame on any path.
pub(in crate::broadcast) fn strategy_whole_bytes_max(fx: &Effects) -> usize {
    if fx.pushes_payloads { MEDIUM_BYTES_MAX } else { 0 }
}

/// Returns the stored messages that this node sends to no peer, because it does not relay.
pub(in crate::broadcast) fn withheld(fx: &Effects, store: &Store) -> Option<IdSet> {
    let others = || store.held().iter().filter(|range| !fx.may_forward(range.first_id())).collect();
    (!fx.is_relaying).then(others)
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

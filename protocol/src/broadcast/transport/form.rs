//! Chooses the form in which a message is sent to a peer, by its size.
//!
//! A *manifest* is the length and hash of a payload, which the receiver then fetches in *chunks* that
//! each fit one packet.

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
const REPAIR_IN_PARTS_BYTES_MAX: usize = 16 << 10;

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
    /// Returns the form for a peer that lacks the payload. One of up to `whole_bytes_max` goes in one
    /// frame even if that exceeds a packet.
    pub(in crate::broadcast) fn with_payload(
        fx: &Effects,
        to: NodeId,
        rumor: &Rumor<'_>,
        whole_bytes_max: usize,
    ) -> Self {
        if rumor.payload.len() > whole_bytes_max && fx.is_medium_or_large(to, rumor) {
            Self::Manifest
        } else {
            Self::Whole
        }
    }

    /// Like [`Form::with_payload`], for a repair.
    pub(in crate::broadcast) fn for_repair(
        fx: &Effects,
        channel: &Channel,
        rumor: &Rumor<'_>,
    ) -> Self {
        let whole_bytes_max = channel.whole_bytes_max(fx).min(REPAIR_IN_PARTS_BYTES_MAX);
        Self::with_payload(fx, channel.node, rumor, whole_bytes_max)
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

/// Returns whether a message goes in one frame, whatever the state of the path.
pub(in crate::broadcast) fn fits_one_frame(fx: &Effects, to: NodeId, rumor: &Rumor<'_>) -> bool {
    Form::with_payload(fx, to, rumor, strategy_whole_bytes_max(fx)) == Form::Whole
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

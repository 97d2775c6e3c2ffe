//! Chooses the way in which a queued copy travels.
//!
//! A node is the peer's *sole supplier* if it is the flood's origin, or the peer's parent in a tree
//! per sender. It pushes the payload, where any other node expects that the peer may get it elsewhere.
//! "Message sizes" in `docs/reference/limits.md` has the thresholds.
//!
//! | Way | [`Form`] | When |
//! |---|---|---|
//! | Whole | `Whole` | The message is short |
//! | Bare | `Bare` | The peer has the payload, is far behind, or has a full path |
//! | In parts | `Whole` | A sole supplier has a medium message, and a clean, wide path |
//! | Pushed chunks | `Manifest` | A sole supplier has any other medium message, and the peer keeps up or is fed |
//! | Bare run | `Bare` | A relay of the flood has several medium messages queued, within one site |
//! | Fetched chunks | `Manifest` | Any other medium message, and every large one |
//! | Whole on every link | `Whole` | The strategy pushes medium messages |
//!
//! A manifest costs a hash of the payload and a frame of its own, and most peers of a relay already
//! have the message. A relay therefore announces a stream in bare runs, and a peer that lacks a
//! message requests it. But only a manifest lets a peer wait for a nearer holder, instead of
//! fetching from the first that it hears of. So a node with a neighbour at another site keeps to
//! manifests, except on a full path to or from a lone host. Short messages right behind a medium one stay in its run: no follower could read them
//! before it.

use super::ANNOUNCED_ABOVE_BYTES;
use crate::broadcast::transport::Channel;
use crate::broadcast::transport::form::{Form, IN_PARTS_BYTES_MAX, strategy_whole_bytes_max};
use crate::config::MEDIUM_BYTES_MAX;
use crate::datagram::frame::Rumor;
use crate::effects::Effects;
use crate::ids::NodeId;

/// What the node knows about a copy and its link.
#[derive(Clone, Copy)]
pub(super) struct Situation {
    pub(super) peer_has_payload: bool,
    /// This node is the peer's parent in a tree per sender.
    pub(super) is_parent: bool,
    /// This node is the flood's origin, and no neighbour can have the message yet.
    pub(super) is_flood_origin: bool,
    /// It also goes on pushing although the peer lags; see [`Channel::is_fed`].
    pub(super) feeds: bool,
    /// The messages that the peer has yet to acknowledge.
    pub(super) unacked: usize,
    pub(super) expects_ack: bool,
    /// See [`LATE_AFTER`](super::LATE_AFTER).
    pub(super) is_late: bool,
    /// This node relays a flood, has further copies queued, and has no neighbour at another site.
    pub(super) relays_local_stream: bool,
    /// The link leads to another site, and one of its ends has no nearer holder to wait for.
    pub(super) joins_lone_host: bool,
    /// The sender's previous message has just gone in a bare run.
    pub(super) follows_bare_run: bool,
}

/// How the first queued copy is sent.
#[derive(Clone, Copy)]
pub(super) struct Choice {
    pub(super) form: Form,
    /// The form that it would have if it were not announced.
    pub(super) preferred: Form,
    /// Whether the peer is left to request payloads: it is far behind, its path is full, or the
    /// copy replaces a manifest.
    pub(super) is_announced: bool,
    /// Whether the chunks follow the manifest without a request.
    pub(super) pushes_chunks: bool,
    /// Whether this node is the sole supplier of a peer that accepts what it has not requested.
    takes_push: bool,
    /// The longest payload that goes in one frame, even if that exceeds a packet.
    whole_bytes_max: usize,
    /// Whether the copy begins or continues a bare run, which replaces manifests.
    pub(super) is_bare_run: bool,
}

impl Choice {
    pub(super) fn new(
        fx: &Effects,
        channel: &mut Channel,
        rumor: &Rumor<'_>,
        situation: Situation,
    ) -> Self {
        let Situation {
            peer_has_payload,
            is_parent,
            is_flood_origin,
            feeds,
            unacked,
            expects_ack,
            is_late,
            relays_local_stream,
            joins_lone_host,
            follows_bare_run,
        } = situation;
        let bytes = rumor.payload.len();
        // Only one packet can wait for a handshake.
        let takes_push =
            (is_parent || is_flood_origin) && bytes <= MEDIUM_BYTES_MAX && channel.has_session(fx);

        // Only repair recovers a copy that has lost a part.
        let may_use_parts =
            takes_push && expects_ack && !is_late && (feeds || !channel.lags(fx.now));
        let in_parts_bytes_max = if may_use_parts { channel.whole_bytes_max(fx) } else { 0 };
        let whole_bytes_max = in_parts_bytes_max.max(strategy_whole_bytes_max(fx));

        let preferred = match peer_has_payload {
            true => Form::Bare,
            false => Form::with_payload(fx, channel.node, rumor, whole_bytes_max),
        };

        let begins_bare_run = relays_local_stream && preferred == Form::Manifest;
        let is_bare_run =
            (begins_bare_run || follows_bare_run) && expects_ack && bytes <= IN_PARTS_BYTES_MAX;
        let is_announced = is_late
            || is_bare_run
            || (expects_ack && channel.duplicates.announces(fx.now, rumor.id));
        let form = match preferred {
            _ if is_bare_run => Form::Bare,
            Form::Whole if is_announced && bytes > ANNOUNCED_ABOVE_BYTES => Form::Bare,
            Form::Manifest if is_late && takes_push => Form::Bare,
            Form::Manifest if is_announced && joins_lone_host && bytes <= IN_PARTS_BYTES_MAX => {
                Form::Bare
            }
            form => form,
        };

        // A neighbour of the flood's origin that lags and is not fed fetches instead, so it can choose another source.
        let pushes_chunks = form == Form::Manifest
            && takes_push
            && (is_parent || feeds || channel.keeps_up(fx.now, bytes, unacked))
            && !channel.has_bulk();
        Self {
            form,
            preferred,
            is_announced,
            pushes_chunks,
            takes_push,
            whole_bytes_max,
            is_bare_run,
        }
    }

    /// Returns whether a message of this form goes in parts instead of being pushed in chunks.
    pub(super) fn has_parts(&self, fx: &Effects, to: NodeId, rumor: &Rumor<'_>) -> bool {
        self.takes_push && self.form.has_payload() && fx.is_medium_or_large(to, rumor)
    }

    /// Returns whether a later message may have the same form, as part of a run.
    pub(super) fn suits(&self, fx: &Effects, to: NodeId, next: &Rumor<'_>) -> bool {
        !self.preferred.has_payload()
            || self.is_bare_run
            || next.payload.len() <= self.whole_bytes_max
            || !fx.is_medium_or_large(to, next)
    }
}

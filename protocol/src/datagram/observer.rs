//! Describes outgoing datagrams before they are encrypted, for a driver that displays them.

use std::ops::Range;
use std::time::Duration;

use crate::datagram::extension::{CUSTOM_SIGNAL, Pause};
use crate::datagram::frame::{self, Frame, Rumor, Signal};
use crate::datagram::parts::{Cargo, PART, Part};
use crate::datagram::transfer::TransferFrame;
use crate::ids::set::IdRange;
use crate::ids::{MessageId, NodeId};
use crate::report::observation::{Datagram, FrameGroup, Purpose};

/// The most messages listed in a [`FrameGroup`].
const MESSAGES_MAX: usize = 32;

/// Collects descriptions of the datagrams in an [`Outputs`](crate::Outputs). Not a stable API.
#[derive(Debug, Default)]
pub struct Observer {
    /// How many more frames may be described. Datagrams beyond that are skipped, which bounds the
    /// cost under load.
    pub frame_budget: usize,
    /// The descriptions, oldest first. The driver takes them.
    pub datagrams: Vec<Datagram>,
    /// The buffer offsets of the described datagrams that are still in the buffer. They correspond
    /// to the last entries of `datagrams`.
    offsets: Vec<Range<usize>>,
}

impl Observer {
    /// Groups the encoded `frames` of a datagram by kind, unless the budget is used up.
    pub(super) fn describe(&mut self, sender: NodeId, frames: &[u8]) -> Option<Vec<FrameGroup>> {
        if self.frame_budget == 0 {
            return None;
        }
        let frames = frame::parse(sender, frames)?;
        self.frame_budget = self.frame_budget.saturating_sub(frames.len());

        let mut groups: Vec<FrameGroup> = Vec::new();
        for (kind, messages) in frames.iter().map(|frame| classify(sender, frame)) {
            let index = groups.iter().position(|group| group.kind == kind).unwrap_or_else(|| {
                groups.push(FrameGroup { kind: kind.into(), messages: Vec::new() });
                groups.len() - 1
            });
            groups[index].messages.extend(messages);
            groups[index].messages.truncate(MESSAGES_MAX);
        }
        Some(groups)
    }

    /// Like [`Observer::describe`], for a datagram that opens a session.
    pub(super) fn describe_handshake(&mut self) -> Option<Vec<FrameGroup>> {
        self.frame_budget = self.frame_budget.checked_sub(1)?;
        Some(vec![FrameGroup { kind: "handshake".into(), messages: Vec::new() }])
    }

    /// Records the datagram at `range` of the buffer.
    pub(super) fn push(
        &mut self,
        to: NodeId,
        range: Range<usize>,
        purpose: Purpose,
        frames: Vec<FrameGroup>,
    ) {
        let bytes = range.len() as u32;
        let delay = Some(Duration::ZERO);
        self.datagrams.push(Datagram { to, bytes, purpose, frames, delay });
        self.offsets.push(range);
    }

    /// Sets [`Datagram::delay`] of the datagram at this offset, if it was described. A train is lost
    /// with any of its pieces.
    pub(super) fn set_delay(&mut self, offset: usize, delay: Option<Duration>) {
        let mut latest = self.offsets.iter().rev().zip(self.datagrams.iter_mut().rev());
        if let Some((_, datagram)) = latest.find(|(range, _)| range.contains(&offset)) {
            datagram.delay = datagram.delay.and(delay);
        }
    }

    /// Forgets the offsets. Must be called when the buffer is emptied.
    pub(super) fn on_clear(&mut self) {
        self.offsets.clear();
    }
}

/// Returns the kind of a frame, and the messages that it is about. A range of ids is represented by
/// its last id.
pub(super) fn classify(sender: NodeId, frame: &Frame<'_>) -> (&'static str, Vec<MessageId>) {
    let last_ids = |ranges: &[IdRange]| ranges.iter().filter_map(IdRange::last_id).collect();
    let kind = match frame {
        Frame::Rumor(rumor) => return classify_copy(rumor),
        Frame::Have(ranges) => return ("have", last_ids(ranges)),
        Frame::Got(ranges) => return ("got", last_ids(ranges)),
        Frame::Want(ranges) => return ("want", last_ids(ranges)),
        Frame::Lacks(ranges) => return ("lacks", last_ids(ranges)),
        Frame::Signal { signal, about } => {
            return (signal_kind(*signal), about.iter().map(|about| about.id).collect());
        }
        Frame::Extension { kind: CUSTOM_SIGNAL, .. } => "signal",
        // The first part stands for the frame, which therefore counts once.
        Frame::Extension { kind: PART, .. } => match Part::cargo(frame) {
            Some(Cargo::Copy { id, .. }) => return ("copy", vec![id]),
            Some(Cargo::Chunk(id)) => return ("chunk", vec![id]),
            None => "part",
        },
        Frame::Extension { .. } if Pause::of(frame).is_some() => "back-pressure",
        Frame::Extension { kind, body } => match TransferFrame::decode(sender, *kind, body) {
            Some(TransferFrame::Annotated(rumor)) => return classify_copy(&rumor),
            Some(TransferFrame::Copy { rumor, .. }) => return ("manifest", vec![rumor.id]),
            Some(TransferFrame::Announce { id, .. }) => return ("announce", vec![id]),
            Some(TransferFrame::Chunk(chunk)) => return ("chunk", vec![chunk.id]),
            Some(TransferFrame::Fetch { id, .. }) => return ("fetch", vec![id]),
            Some(TransferFrame::FetchRun(ids)) => return ("fetch", last_ids(&[ids])),
            Some(_) => "transport",
            None => "extension",
        },
        Frame::Summary(_) => "summary",
        Frame::Ranges(_) => "ranges",
        Frame::Offer(_) => "offer",
        Frame::Beat(_) => "heartbeat",
        Frame::Neighbours(_) => "neighbours",
        Frame::Unlink => "unlink",
        Frame::Leave => "leave",
        Frame::Probe { .. } => "probe",
        Frame::Answer { .. } => "answer",
        Frame::ProbeFor { .. } => "probe-for",
        Frame::Vouch { .. } => "vouch",
        Frame::Shuffle { .. } => "shuffle",
        Frame::Component(_) => "component",
        Frame::BackPressure(_) => "back-pressure",
        Frame::Share(_) => "share",
        Frame::Timestamp(_) | Frame::Echo(_) => "rtt",
    };
    (kind, Vec::new())
}

fn classify_copy(rumor: &Rumor<'_>) -> (&'static str, Vec<MessageId>) {
    (if rumor.payload.is_empty() { "bare-copy" } else { "copy" }, vec![rumor.id])
}

fn signal_kind(signal: Signal) -> &'static str {
    match signal {
        Signal::Call => "call",
        Signal::News => "news",
        Signal::Known => "known",
        Signal::Answer => "reply",
        Signal::Announce => "announce",
        Signal::Ask => "ask",
        Signal::Graft => "graft",
        Signal::Prune => "prune",
    }
}

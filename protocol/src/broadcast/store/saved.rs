//! The encoding of the store's contents for a driver that keeps them on disk.
//!
//! These bytes outlive releases. Append fields to the end of a tuple, and change none.
//!
//! A *stamp* is a message's logical send time. A *retained value* is the current message of a
//! topic, which stays stored after it has left the log. The *floor* of the retained values is the
//! highest stamp of one that was dropped for lack of room.

use std::time::Duration;

use super::{Arrival, Date, Horizon, Listing, Record, SentCopies, Slot, Store};
use crate::config::RELAYS_MAX;
use crate::datagram::frame::Rumor;
use crate::datagram::{codec, path};
use crate::ids::NodeId;
use crate::ids::link::LinkId;
use crate::ids::set::{Checksum, IdRange};
use crate::report::delivery::Stamp;
use crate::time::{Monotonic, Wall};

/// Saved bytes could not be decoded, or contradict each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RestoreError {
    /// The list of evicted ids is invalid.
    #[error("the list of evicted messages is invalid")]
    Evicted,
    /// The message with this index is invalid, a duplicate, or was sent under another node number.
    #[error("message {0} is invalid")]
    Message(u64),
    /// The node already knows messages.
    #[error("the node already knows messages")]
    NotEmpty,
}

/// The first copy without its payload, the annotation, the arrival time, and the payload's length.
/// The payload comes last, after any later fields.
type MessageHead<'a> = (Rumor<'a>, &'a [u8], Wall, u32);
/// The lowest stamp for the next message, and the checksum and ranges of the evicted ids.
type Evicted = (u64, Checksum, Vec<IdRange>);
/// What follows [`Evicted`] since release 0.1.2: the horizon, which summarises the forgotten
/// senders, and one [`SavedSender`] for each range.
type Senders = (Horizon, Vec<SavedSender>);
/// A sender's highest stamp, followed by the [`Date`] of its last evicted message: sequence number,
/// send time, and age in milliseconds.
type SavedSender = (u64, u64, Wall, u64);

impl Store {
    /// Encodes a stored message as a [`MessageHead`] followed by the payload.
    pub(crate) fn save_message(&self, slot: Slot) -> Option<Vec<u8>> {
        let record = self.at(slot)?;
        let rumor = record.first_copy();
        let fields = Rumor { payload: &[], ..rumor.plain() };
        let length = u32::try_from(rumor.payload.len()).ok()?;
        let head: MessageHead<'_> = (fields, rumor.annotation, record.received_at, length);
        let mut bytes = Vec::with_capacity(rumor.payload.len() + 64);
        codec::encode_into(&head, &mut bytes);
        bytes.extend_from_slice(rumor.payload);
        Some(bytes)
    }

    /// Encodes what is known about the messages that are not stored: [`Evicted`], then [`Senders`],
    /// and then the floor of the retained values (see `values`) if there is one. `stamp_floor` is
    /// the lowest stamp for the next message.
    pub(crate) fn save_evicted(&self, now: Monotonic, stamp_floor: u64) -> Vec<u8> {
        let gone = self.known().iter().flat_map(|range| self.held().missing_in(range));
        let ranges: Vec<IdRange> = gone.collect();
        let sender = |range: &IdRange| {
            let date = self.origins.date(range.origin).unwrap_or_default();
            (self.origins.stamp(range.origin), date.sequence, date.sent_at, date.age_ms(now))
        };
        let senders = ranges.iter().map(sender).collect();
        let evicted: Evicted = (stamp_floor, self.evicted_checksum, ranges);
        let senders: Senders = (self.horizon.as_deref().copied().unwrap_or_default(), senders);
        let mut bytes = codec::encode(&(evicted, senders));
        if let Some(floor) = self.values.as_ref().and_then(|values| values.floor) {
            codec::encode_into(&floor, &mut bytes);
        }
        bytes
    }

    /// Sets the evicted ids of an empty store, and makes `first` the index of its next message.
    /// Returns the saved lower bound for new stamps.
    pub(crate) fn restore_evicted(
        &mut self,
        now: Monotonic,
        bytes: Option<&[u8]>,
        first: u64,
    ) -> Result<u64, RestoreError> {
        if self.known().ranges() > 0 {
            return Err(RestoreError::NotEmpty);
        }
        let decoded = bytes.map_or(Some(Default::default()), decode_evicted);
        let ((stamp_floor, checksum, ranges), (horizon, senders), floor) =
            decoded.ok_or(RestoreError::Evicted)?;
        // The index must have room to grow.
        if first > u64::MAX / 2 {
            return Err(RestoreError::Evicted);
        }
        for (range, (stamp, sequence, sent_at, age_ms)) in ranges.into_iter().zip(senders) {
            self.origins
                .insert_known_range(range.first_id(), range.last().ok_or(RestoreError::Evicted)?);
            self.origins.on_arrival(range.origin, stamp, Listing::Full);
            let date = Date::new(sequence, sent_at, now, Duration::from_millis(age_ms));
            self.origins.set_date(range.origin, date);
        }
        self.horizon = (horizon != Horizon::default()).then(|| Box::new(horizon));
        if floor.is_some() {
            self.values.get_or_insert_default().floor = floor;
        }
        (self.checksum, self.evicted_checksum) = (checksum, checksum);
        (self.messages.first, self.messages.end, self.acknowledged_before) = (first, first, first);
        Ok(stamp_floor)
    }

    /// Appends a saved message, and returns its stamp.
    pub(crate) fn restore_message(
        &mut self,
        me: NodeId,
        now: Monotonic,
        bytes: &[u8],
        is_read: bool,
    ) -> Result<u64, RestoreError> {
        let arrival = decode_message(me, now, bytes).filter(|it| !self.knows(it.rumor.id));
        let arrival = arrival.ok_or(RestoreError::Message(self.messages.end))?;
        self.insert(&arrival, SentCopies::default());
        if is_read {
            self.mark_shown(&[arrival.rumor.id]);
        }
        Ok(arrival.rumor.stamp())
    }

    /// Adds a saved retained value that was at `index` of the log, unless its id is known, and
    /// returns its stamp.
    pub(crate) fn restore_value(
        &mut self,
        me: NodeId,
        now: Monotonic,
        index: u64,
        bytes: &[u8],
    ) -> Result<Stamp, RestoreError> {
        let arrival = decode_message(me, now, bytes).filter(|it| it.rumor.retained().is_some());
        let arrival = arrival.ok_or(RestoreError::Message(index))?;
        let (rumor, slot) = (&arrival.rumor, Slot(index));
        let stamp = Stamp { time: rumor.stamp(), id: rumor.id };
        if self.knows(rumor.id) {
            return Ok(stamp);
        }
        if !self.is_new_value(rumor) {
            // The value has been superseded or is not above the floor, so only its id is
            // remembered.
            self.refuse_copy(now, rumor);
        } else if index >= self.messages.first || self.at(slot).is_some() {
            // The value reached the disk before the log did, so its old slot may belong to another
            // message. Append it.
            self.insert(&arrival, SentCopies::default());
        } else {
            // The value had already left the log. Keep it under its old slot.
            self.checksum = self.checksum.plus(Checksum::of(rumor.id));
            self.origins.insert_stored(IdRange::one(rumor.id), slot, stamp.time);
            self.track_large_or_incompatible(slot, rumor);
            self.track_value(slot, rumor);
            let record = Record::new(&arrival, SentCopies::default(), 0);
            self.keep(slot, record);
        }
        Ok(stamp)
    }
}

/// Decodes the result of [`Store::save_evicted`]. The last field is the floor of the retained
/// values, which is saved only if there is one.
fn decode_evicted(bytes: &[u8]) -> Option<(Evicted, Senders, Option<Stamp>)> {
    let (evicted, used): (Evicted, _) = codec::decode_prefix(bytes).ok()?;
    let (stamp_floor, _, ranges) = &evicted;
    let range_count = ranges.len();
    let rest = &bytes[used..];
    let ((horizon, senders), used): (Senders, _) = match rest {
        // Saved before release 0.1.2.
        [] => ((Horizon::unstamped(*stamp_floor), vec![SavedSender::default(); range_count]), 0),
        _ => codec::decode_prefix(rest).ok()?,
    };
    let floor = codec::decode_prefix(&rest[used..]).ok().map(|(floor, _)| floor);
    (senders.len() == range_count).then_some((evicted, (horizon, senders), floor))
}

/// Decodes and validates the result of [`Store::save_message`].
fn decode_message(me: NodeId, now: Monotonic, bytes: &[u8]) -> Option<Arrival<'_>> {
    let ((fields, annotation, received_at, length), used): (MessageHead<'_>, _) =
        codec::decode_prefix(bytes).ok()?;
    let start = bytes.len().checked_sub(length as usize).filter(|start| *start >= used)?;
    let rumor = Rumor { payload: &bytes[start..], ..fields }.annotated(annotation)?;
    // Peers drop any datagram with a copy whose path does not begin at its origin. So the message
    // must either be this node's own, with an empty path, or have a valid path.
    let is_own = rumor.path.is_empty()
        && rumor.hops == 0
        && rumor.id.origin.node == me
        && (1..=RELAYS_MAX).contains(&rumor.relays);
    let is_relayed = || path::check(rumor.path).is_some_and(|path| rumor.is_valid(path.last));
    let has_valid_id = IdRange::one(rumor.id).last().is_some();
    let is_valid = length > 0 && has_valid_id && rumor.path.len() <= u16::MAX.into();
    // With `LinkId::NONE`, no link gets a copy. Peers learn of the message through anti-entropy.
    (is_valid && (is_own || is_relayed())).then_some(Arrival {
        rumor,
        received_at,
        arrived: now,
        newest_link: LinkId::NONE,
    })
}

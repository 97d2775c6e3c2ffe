//! The encoding of the store's contents for a driver that keeps them on disk.
//!
//! These bytes outlive releases. Append fields to the end of a tuple, and change none.

use std::time::Duration;

use serde::Deserialize;

use super::{Arrival, Date, Record, SentCopies, Slot, Store};
use crate::broadcast::history::{History, Saved, SavedPast};
use crate::config::RELAYS_MAX;
use crate::datagram::extension::{Head, Unsent};
use crate::datagram::{codec, path};
use crate::ids::link::LinkId;
use crate::ids::set::{Checksum, IdRange};
use crate::ids::{Incarnation, MessageId, NodeId};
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

/// The [flags](Saved::flags) of a message that was passed over, or is in the waiting room.
const PASSED_OVER: u8 = 1;
const READ: u8 = 2;
/// The lowest stamp for the next message, and the checksum and ranges of the evicted ids.
type Evicted = (u64, Checksum, Vec<IdRange>);
/// What follows [`Evicted`] since release 0.1.2: the horizon, which summarises the forgotten
/// senders, and one [`SavedSender`] for each range.
type Senders = (SavedHorizon, Vec<SavedSender>);
/// The horizon's stamp, its lowest and highest incarnation, and the stamp that stands in for a
/// sender's stamp of 0.
type SavedHorizon = (u64, Option<Incarnations>, u64);
type Incarnations = (Incarnation, Incarnation);
/// What follows [`Senders`] and a [stamp](no_floor) since release 0.1.3: the horizon's
/// ranges of incarnations, and the unknown topics.
type Details<'a> = (Vec<Incarnations>, Vec<(&'a str, Stamp)>);
/// What follows [`Details`] since release 0.1.5: the ids that were given up.
type GivenUp = Vec<IdRange>;
/// What follows [`SavedPast`] since release 0.3.0: the indexes of the messages in the waiting room.
type Room = Vec<u64>;
/// A sender's highest stamp, followed by the [`Date`] of its last evicted message: sequence number,
/// send time, and age in milliseconds.
type SavedSender = (u64, u64, Wall, u64);

impl Store {
    /// Returns a stored message as it is saved.
    #[inline]
    pub(crate) fn saved(&self, slot: Slot) -> Option<Saved<'_>> {
        let record = self.at(slot)?;
        let flags = match slot.0 < self.messages.first && !self.outlasts_eviction(record.id) {
            true if record.read => PASSED_OVER | READ,
            true => PASSED_OVER,
            false => 0,
        };
        Some(Saved { flags, ..record.as_saved() })
    }

    pub(crate) fn save_message(&self, slot: Slot) -> Option<Vec<u8>> {
        let mut bytes = Vec::new();
        self.saved(slot)?.encode(&mut bytes);
        Some(bytes)
    }

    /// Encodes what is known about the messages that are not stored: [`Evicted`], [`Senders`],
    /// [`Details`], [`GivenUp`] and [`SavedPast`], and then the [`Room`]. `stamp_floor` is the lowest
    /// stamp for the next message.
    pub(crate) fn save_evicted(&self, now: Monotonic, stamp_floor: u64) -> Vec<u8> {
        let gone = self.known().iter().flat_map(|range| self.held().missing_in(range));
        let ranges: Vec<IdRange> = gone.collect();

        let entries = ranges.iter().filter_map(|range| self.ledger.entry(range.origin));
        let senders =
            entries.map(|it| (it.stamp, it.date.sequence, it.date.sent_at, it.date.age_ms(now)));
        let horizon = self.ledger.horizon().cloned().unwrap_or_default();
        let incarnations = horizon.incarnations.ranges();
        let span = incarnations.first().zip(incarnations.last()).map(|(low, high)| (low.0, high.1));
        let senders: Senders = ((horizon.stamp, span, 0), senders.collect());

        let checksum = self.ledger.checksum.minus(self.stored_checksum);
        let evicted: Evicted = (stamp_floor, checksum, ranges);

        let details: Details<'_> = (incarnations.to_vec(), self.lacking_heads().collect());
        let given_up: GivenUp = self.ledger.given_up().collect();
        let past = self.ledger.history.as_deref().map(History::save_past);

        codec::encode(&(
            evicted,
            senders,
            no_floor(),
            details,
            given_up,
            past.unwrap_or_default(),
            self.save_room(),
        ))
    }

    /// Sets the evicted ids of an empty store, and makes `first` the index of its next message.
    /// Returns the saved lower bound for new stamps.
    pub(crate) fn restore_evicted(
        &mut self,
        now: Monotonic,
        bytes: Option<&[u8]>,
        first: u64,
    ) -> Result<u64, RestoreError> {
        if self.known().iter().next().is_some() {
            return Err(RestoreError::NotEmpty);
        }

        let decoded = bytes.map_or(Some(Default::default()), decode_evicted);
        let (
            (stamp_floor, checksum, ranges),
            (horizon, senders),
            (incarnations, unknown),
            given_up,
            past,
            room,
        ) = decoded.ok_or(RestoreError::Evicted)?;
        // The index must have room to grow.
        if first > u64::MAX / 2 {
            return Err(RestoreError::Evicted);
        }

        let (horizon_stamp, _, unstamped) = horizon;
        for (low, high) in incarnations {
            self.ledger.horizon_mut().cover(low, high, horizon_stamp);
        }
        self.ledger.gaps.get_or_insert_default().saved = given_up;
        if let Some(history) = &mut self.ledger.history {
            history.restore_past(past);
        }
        self.restore_room(room);

        // The order of the ledger's entries is not saved, and that of their stamps is close to it.
        let mut senders: Vec<_> = senders.into_iter().zip(ranges).collect();
        senders.sort_by_key(|((stamp, ..), range)| (*stamp, range.origin.incarnation));
        for ((stamp, sequence, sent_at, age_ms), range) in senders {
            self.ledger.insert_gone(now, range, if stamp == 0 { unstamped } else { stamp });
            let date = Date::new(sequence, sent_at, now, Duration::from_millis(age_ms));
            self.ledger.set_date(range.origin, date, Unsent::Evicted);
        }

        unknown.iter().for_each(|(topic, stamp)| self.set_unknown(topic, *stamp));
        self.ledger.checksum = checksum;
        self.messages.first = first;
        self.messages.end = first;
        self.acknowledged_before = first;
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
        // A retained value may have been fetched again since its id was saved as evicted.
        let is_new = |Arrival { rumor, .. }: &Arrival<'_>| {
            !self.knows(rumor.id) || (rumor.retained().is_some() && self.slot(rumor.id).is_none())
        };
        let arrival = decode_message(me, now, bytes).map(|(arrival, _)| arrival).filter(is_new);
        let arrival = arrival.ok_or(RestoreError::Message(self.messages.end))?;
        self.insert(&arrival, SentCopies::default());
        if is_read {
            self.mark_shown(&[arrival.rumor.id]);
        }
        Ok(arrival.rumor.stamp())
    }

    /// Adds a kept message or retained value that was at `index` of the queue, unless its id is known,
    /// and returns its stamp.
    pub(crate) fn restore_value(
        &mut self,
        me: NodeId,
        now: Monotonic,
        index: u64,
        bytes: &[u8],
    ) -> Result<Stamp, RestoreError> {
        let (arrival, flags) =
            decode_message(me, now, bytes).ok_or(RestoreError::Message(index))?;
        let rumor = &arrival.rumor;
        let slot = Slot(index);

        let is_passed_over = flags & PASSED_OVER != 0;
        let is_spared = !is_passed_over && rumor.retained().is_none();
        if is_spared && rumor.hops > 0 {
            return Err(RestoreError::Message(index));
        }

        let stamp = Stamp { time: rumor.stamp(), id: rumor.id };
        if self.knows(rumor.id) {
            return Ok(stamp);
        }

        if !is_passed_over && !is_spared && !self.is_new_value(rumor) {
            // The value has been superseded, so only its id is remembered.
            self.ledger.insert(now, IdRange::one(rumor.id), slot, stamp.time);
            let date = Date::new(rumor.id.sequence, rumor.sent_at, now, rumor.age());
            self.ledger.evict(IdRange::one(rumor.id), date);
        } else if index >= self.messages.first || self.at(slot).is_some() {
            // The value reached the disk before the queue did, so its old slot may belong to another
            // message. Append it.
            self.insert(&arrival, SentCopies::default());
        } else {
            // It had already left the queue. Keep it under its old slot.
            self.stored_checksum = self.stored_checksum.plus(Checksum::of(rumor.id));
            self.track_predecessor(now, rumor);
            self.ledger.insert(now, IdRange::one(rumor.id), slot, stamp.time);
            self.track_large(slot, rumor);
            self.track_value(slot, rumor);

            let mut record = Record::new(&arrival, SentCopies::default(), 0);
            if is_spared || (is_passed_over && record.is_own()) {
                self.own.add(&record);
            }
            if is_passed_over {
                record.read = flags & READ != 0;
                self.unread += u64::from(!record.read);
                self.pass_over(slot, record);
            } else {
                self.keep(slot, record, is_spared);
            }
        }

        Ok(stamp)
    }
}

/// Release 0.1.2 saved the highest stamp of a dropped value, which now follows from the values that
/// are left. This takes its place, and is below every stamp.
fn no_floor() -> Stamp {
    Stamp { time: 0, id: MessageId::new(0, 0, 0) }
}

/// Decodes and validates the result of [`Store::save_evicted`]. Earlier releases saved only its
/// first parts.
fn decode_evicted(
    mut bytes: &[u8],
) -> Option<(Evicted, Senders, Details<'_>, GivenUp, SavedPast, Room)> {
    fn next<'a, T: Deserialize<'a>>(bytes: &mut &'a [u8], if_absent: Option<T>) -> Option<T> {
        if bytes.is_empty() {
            return if_absent;
        }
        let (value, used) = codec::decode_saved(bytes)?;
        *bytes = &bytes[used..];
        Some(value)
    }

    let evicted @ (stamp_floor, ..): Evicted = next(&mut bytes, None)?;
    let (.., ranges) = &evicted;
    let unstamped = ((0, None, stamp_floor), vec![SavedSender::default(); ranges.len()]);
    let (horizon @ (_, span, _), senders): Senders = next(&mut bytes, Some(unstamped))?;
    next(&mut bytes, Some(no_floor()))?;
    let (spans, unknown): Details<'_> = next(&mut bytes, Some((Vec::from_iter(span), Vec::new())))?;
    let given_up: GivenUp = next(&mut bytes, Some(Vec::new()))?;
    let past: SavedPast = next(&mut bytes, Some(SavedPast::default()))?;
    let room: Room = next(&mut bytes, Some(Vec::new()))?;

    let is_valid = senders.len() == ranges.len()
        && ranges.iter().chain(&given_up).all(|range| range.last().is_some())
        && spans.iter().all(|(low, high)| low <= high)
        && unknown.iter().all(|(topic, stamp)| Head::is_valid(topic, *stamp));
    is_valid.then_some((evicted, (horizon, senders), (spans, unknown), given_up, past, room))
}

/// Decodes and validates the result of [`Store::save_message`]. Also returns its flags.
fn decode_message(me: NodeId, now: Monotonic, bytes: &[u8]) -> Option<(Arrival<'_>, u8)> {
    let Saved { rumor, received_at, flags } = Saved::decode(bytes)?;

    // Peers drop any datagram with a copy whose path does not begin at its origin. So the message
    // must either be this node's own, with an empty path, or have a valid path.
    let is_own = rumor.path.is_empty()
        && rumor.hops == 0
        && rumor.id.origin.node == me
        && (1..=RELAYS_MAX).contains(&rumor.relays);
    let is_relayed = || path::check(rumor.path).is_some_and(|path| rumor.is_valid(path.last));
    let is_valid = rumor.path.len() <= u16::MAX.into();

    // With `LinkId::NONE`, no link gets a copy. Peers learn of the message through anti-entropy.
    let arrival = Arrival { rumor, received_at, arrived: now, newest_link: LinkId::NONE };
    (is_valid && (is_own || is_relayed())).then_some((arrival, flags))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The room of a node that retains 16 million messages.
    #[test]
    fn state_of_a_large_retention_opens() {
        let mut bytes = Store::default().save_evicted(Monotonic(0), 0);
        bytes.truncate(bytes.len() - codec::encode(&Room::new()).len());
        let room = Room::from_iter(0..4_000_000);
        codec::encode_into(&room, &mut bytes);

        assert!(decode_evicted(&bytes).is_some_and(|(.., decoded)| decoded == room));
    }
}

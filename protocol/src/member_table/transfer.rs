//! Reliable transfer of records to one peer.
//!
//! Records travel in *batches*. A batch is the sender's table clock followed by whole records, and
//! is split into at most eight *parts* of one packet each. The next batch waits until all parts are
//! acknowledged. This limits the rate to what the path carries, and several changes to one member
//! in the meantime cost only one record.

use std::collections::BTreeSet;
use std::time::Duration;

use super::record::Record;
use super::records::Records;
use super::send;
use crate::datagram::codec;
use crate::datagram::members::{Ack, PART_BYTES, PARTS_MAX, Part, TableFrame};
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::time::Monotonic;

pub(super) const BATCH_BYTES_MAX: usize = PARTS_MAX * PART_BYTES;
/// The retransmission timeout exceeds the RTT by at least this.
const TIMEOUT_MARGIN: Duration = Duration::from_millis(50);
/// The retransmission timeout while no RTT is known.
const TIMEOUT_INITIAL: Duration = Duration::from_millis(200);
/// The maximum number of times that the timeout is doubled.
const DOUBLINGS_MAX: u32 = 4;

/// The sending side.
#[derive(Debug, Default)]
pub(super) struct Outgoing {
    /// The members whose records have yet to be sent.
    pub(super) queued: BTreeSet<NodeId>,
    in_flight: Option<InFlight>,
}

/// A batch that has been sent, and is not yet fully acknowledged.
#[derive(Debug)]
struct InFlight {
    batch: u32,
    bytes: Vec<u8>,
    /// The parts in the latest acknowledgement, one bit each.
    acked: u8,
    /// The timeouts since the last progress.
    timeouts: u32,
    /// Whether the batch has timed out. From then on, each acknowledgement triggers the
    /// retransmission of one missing part.
    is_recovering: bool,
    resend_at: Monotonic,
}

impl Outgoing {
    pub(super) fn is_idle(&self) -> bool {
        self.queued.is_empty() && self.in_flight.is_none()
    }

    /// The timeouts since the peer last acknowledged a part.
    pub(super) fn timeouts(&self) -> u32 {
        self.in_flight.as_ref().map_or(0, |it| it.timeouts)
    }

    pub(super) fn deadline(&self) -> Option<Monotonic> {
        self.in_flight.as_ref().map(|it| it.resend_at)
    }

    /// Sends the next batch, if records are queued and no batch is in flight. `batches_sent` is the
    /// node's counter from which the batch gets its number.
    pub(super) fn flush(
        &mut self,
        fx: &mut Effects,
        to: NodeId,
        records: &Records,
        table_time: u64,
        batches_sent: &mut u32,
    ) {
        if self.in_flight.is_some() || self.queued.is_empty() {
            return;
        }

        let mut bytes = codec::encode(&table_time);
        while let Some(&node) = self.queued.first() {
            let before = bytes.len();
            records.get(node).inspect(|record| codec::encode_into(record, &mut bytes));
            if bytes.len() > BATCH_BYTES_MAX {
                bytes.truncate(before);
                break;
            }
            self.queued.remove(&node);
        }

        *batches_sent = batches_sent.wrapping_add(1);
        let resend_at = fx.now + timeout(fx, to);
        let batch = *batches_sent;
        let is_recovering = false;
        let in_flight = InFlight { batch, bytes, acked: 0, timeouts: 0, is_recovering, resend_at };
        in_flight.missing().for_each(|index| in_flight.send_part(fx, to, index));
        self.in_flight = Some(in_flight);
    }

    pub(super) fn on_ack(&mut self, fx: &mut Effects, from: NodeId, ack: Ack) {
        let is_progress = |it: &&mut InFlight| it.batch == ack.batch && it.acked != ack.parts;
        let Some(in_flight) = self.in_flight.as_mut().filter(is_progress) else { return };
        in_flight.acked = ack.parts;
        in_flight.timeouts = 0;
        in_flight.resend_at = fx.now + timeout(fx, from);
        let Some(index) = in_flight.missing().next() else {
            self.in_flight = None;
            return;
        };
        if in_flight.is_recovering {
            in_flight.send_part(fx, from, index);
        }
    }

    /// Retransmits the first missing part if the timeout has expired. The other missing parts are
    /// not resent, because they may only be delayed in a queue on the path.
    pub(super) fn tick(&mut self, fx: &mut Effects, to: NodeId) {
        let Some(in_flight) = self.in_flight.as_mut().filter(|it| it.resend_at <= fx.now) else {
            return;
        };
        in_flight.timeouts += 1;
        in_flight.is_recovering = true;
        let backoff = 1 << (in_flight.timeouts - 1).min(DOUBLINGS_MAX);
        in_flight.resend_at = fx.now + timeout(fx, to) * backoff;
        in_flight.missing().take(1).for_each(|index| in_flight.send_part(fx, to, index));
    }
}

impl InFlight {
    fn part_count(&self) -> u8 {
        self.bytes.len().div_ceil(PART_BYTES) as u8
    }

    /// The indexes of the parts that are not acknowledged.
    fn missing(&self) -> impl Iterator<Item = u8> + use<> {
        let acked = self.acked;
        (0..self.part_count()).filter(move |index| acked & (1 << index) == 0)
    }

    fn send_part(&self, fx: &mut Effects, to: NodeId, index: u8) {
        let bytes = self.bytes.chunks(PART_BYTES).nth(index.into()).unwrap_or_default().to_vec();
        let part = Part { batch: self.batch, index, count: self.part_count(), bytes };
        send(fx, to, &TableFrame::Part(part));
    }
}

/// The retransmission timeout for a peer, before any backoff.
fn timeout(fx: &Effects, peer: NodeId) -> Duration {
    fx.sessions.likely_rtt(peer).timeout(TIMEOUT_MARGIN).unwrap_or(TIMEOUT_INITIAL)
}

/// The receiving side.
#[derive(Debug, Default)]
pub(super) struct Incoming {
    /// The current batch, and which of its parts have arrived.
    received: Ack,
    /// The parts of the current batch, until it is complete.
    parts: Vec<Vec<u8>>,
    owes_ack: bool,
}

impl Incoming {
    /// Stores a part. Returns the bytes of the whole batch if this was its last missing part.
    pub(super) fn on_part(&mut self, part: Part) -> Option<Vec<u8>> {
        self.owes_ack = true;
        // Start a new batch. The default `received` has a batch number too, but no parts.
        if part.batch != self.received.batch || self.received.parts == 0 {
            self.received = Ack { batch: part.batch, parts: 0 };
            self.parts = vec![Vec::new(); part.count.into()];
        }
        // `parts` is empty once the batch is complete, so a duplicate part ends here.
        *self.parts.get_mut(usize::from(part.index))? = part.bytes;
        self.received.parts |= 1 << part.index;
        let is_complete = self.received.parts.count_ones() as usize == self.parts.len();
        is_complete.then(|| std::mem::take(&mut self.parts).concat())
    }

    /// Acknowledges the parts that have arrived since the last flush.
    pub(super) fn flush(&mut self, fx: &mut Effects, to: NodeId) {
        if std::mem::take(&mut self.owes_ack) {
            send(fx, to, &TableFrame::Ack(self.received));
        }
    }
}

/// Returns a batch's clock and its records, up to the first that is malformed.
pub(super) fn decode_batch(bytes: &[u8]) -> Option<(u64, impl Iterator<Item = Record>)> {
    let (table_time, mut offset) = codec::decode_prefix(bytes).ok()?;
    let records = std::iter::from_fn(move || {
        let (record, length) = codec::decode_prefix(&bytes[offset..]).ok()?;
        offset += length;
        Some(record)
    });
    Some((table_time, records))
}

//! The packet numbers that have arrived from one peer.
//!
//! A [`PacketAck`] holds the largest number and a bitmap of the 128 before it: bit `n` of `missing`
//! is set if packet `largest - 1 - n` has not arrived.

use crate::datagram::transfer::PacketAck;

#[derive(Debug, Default)]
pub(super) struct Received {
    ack: Option<PacketAck>,
    is_ack_due: bool,
    /// The packets since the last acknowledgement.
    unreported: u32,
}

impl Received {
    pub(super) fn on_packet(&mut self, packet: u64, ack_now: bool) {
        let ack = self.ack.get_or_insert(PacketAck { largest: packet, missing: u128::MAX });
        self.unreported += 1;
        // Acknowledge at once if a packet number was skipped, or if a skipped packet arrives.
        self.is_ack_due |= ack_now || packet.checked_sub(ack.largest) != Some(1);
        if packet > ack.largest {
            let step = packet - ack.largest;
            // The lowest `step - 1` bits stand for the packets between the old and the new largest.
            let skipped = !shift_left(u128::MAX, step - 1);
            *ack = PacketAck { largest: packet, missing: shift_left(ack.missing, step) | skipped };
        } else if packet < ack.largest {
            ack.missing &= !shift_left(1, ack.largest - 1 - packet);
        }
    }

    /// Whether further packets would push unreported ones out of the bitmap, so that they seem lost.
    pub(super) fn is_full(&self) -> bool {
        self.unreported >= u128::BITS
    }

    /// Returns the acknowledgement to send, if one is due.
    pub(super) fn take_ack(&mut self) -> Option<PacketAck> {
        let ack = self.ack.filter(|_| self.is_ack_due || self.is_full())?;
        self.is_ack_due = false;
        self.unreported = 0;
        Some(ack)
    }
}

/// Returns whether `ack` shows that `packet` arrived. One that is too old for it counts as missing.
pub(super) fn is_acked(ack: PacketAck, packet: u64) -> bool {
    match ack.largest.checked_sub(packet) {
        Some(0) => true,
        Some(age) => (!ack.missing & shift_left(1, age - 1)) != 0,
        None => false,
    }
}

/// Like `<<`, but returns 0 if all bits are shifted out.
fn shift_left(bits: u128, by: u64) -> u128 {
    u32::try_from(by).ok().and_then(|by| bits.checked_shl(by)).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn ack_covers_recent_packets(
            packets in prop::collection::vec(0..300u64, 1..200),
        ) {
            let mut received = Received::default();
            packets.iter().for_each(|packet| received.on_packet(*packet, true));
            let (ack, all) = (received.take_ack().unwrap(), BTreeSet::from_iter(packets));
            for packet in 0..310 {
                let expected = all.contains(&packet) && packet + 128 >= ack.largest;
                prop_assert_eq!(is_acked(ack, packet), expected);
            }
            prop_assert_eq!(received.take_ack(), None);
        }
    }
}

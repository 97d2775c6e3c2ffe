//! The load that limits the send window: what is in flight on the links that keep up.

use crate::broadcast::links::{LinkRecord, Links, SLOW_AFTER};
use crate::ids::link::LinkId;
use crate::time::Monotonic;

/// What is in flight on one link.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Load {
    pub(super) messages: usize,
    pub(super) bytes: u64,
    /// Whether all links are slow. The load is then that of the least loaded link.
    pub(super) is_slow: bool,
}

/// Finds out which links keep up. A link is *slow* if it takes [`SLOW_AFTER`] or longer to
/// acknowledge as many messages as it had in flight. The samples are sorted by link.
#[derive(Debug, Default)]
pub(super) struct LoadMeter(Vec<Sample>);

/// The running measurement of one link.
#[derive(Debug)]
struct Sample {
    link: LinkId,
    began: Monotonic,
    /// How many messages the link had settled (acknowledged or evicted) at the start.
    settled: u32,
    /// How many were in flight at the start.
    messages: u32,
    /// Whether the previous sample was slow.
    was_slow: bool,
}

impl LoadMeter {
    /// Returns the highest load among the links that keep up, or else the lowest of all.
    pub(super) fn measure(&mut self, now: Monotonic, links: &Links) -> Load {
        // Drop the samples of links that have gone down.
        if self.0.len() > links.len() {
            self.0.retain(|sample| links.get(sample.link).is_some());
        }

        let mut highest = None::<Load>;
        let mut lowest = None::<Load>;
        for record in links.awaited() {
            let messages = record.in_flight.messages as usize;
            let bytes = record.in_flight.bytes;
            if self.is_slow(now, record) {
                let other = lowest.unwrap_or(Load { messages, bytes, is_slow: true });
                let messages = messages.min(other.messages);
                let bytes = bytes.min(other.bytes);
                lowest = Some(Load { messages, bytes, is_slow: true });
            } else {
                let other = highest.unwrap_or_default();
                let messages = messages.max(other.messages);
                let bytes = bytes.max(other.bytes);
                highest = Some(Load { messages, bytes, is_slow: false });
            }
        }

        highest.or(lowest).unwrap_or_default()
    }

    /// Advances the measurement of a link, and returns whether the link is slow.
    fn is_slow(&mut self, now: Monotonic, record: &LinkRecord) -> bool {
        let link = record.link.id;
        let settled = record.in_flight.settled;
        let messages = record.in_flight.messages;
        let next = Sample { link, began: now, settled, messages, was_slow: false };

        let sample = match self.0.binary_search_by_key(&link, |sample| sample.link) {
            Ok(index) => &mut self.0[index],
            Err(index) => {
                self.0.insert(index, next);
                return false;
            }
        };

        // A sample ends once the link has settled as many messages as were in flight at its start.
        // The link is slow if the current sample or the previous one has taken too long.
        let is_late = sample.messages > 0 && now.since(sample.began) >= SLOW_AFTER;
        if settled.wrapping_sub(sample.settled) >= sample.messages {
            *sample = Sample { was_slow: is_late && messages > 0, ..next };
        }
        (is_late && messages > 0) || sample.was_slow
    }
}

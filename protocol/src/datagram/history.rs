//! The wire format by which one history fetches from another.
//!
//! A [`WantHistory`] opens a *stream* of numbered *pages*, and its repetitions acknowledge them. A page
//! travels in chunks like a large message, under an id that no message has. So it shares the link's
//! congestion control and retransmission.

use serde::{Deserialize, Serialize};

use crate::config::MESSAGE_BYTES_MAX;
use crate::ids::set::IdRange;
use crate::ids::{MessageId, NodeId};
use crate::time::Wall;

/// The most ranges in a request, which then fits in one packet.
pub(crate) const REQUEST_RANGES_MAX: usize = 32;
/// The most ranges in a catalogue. The oldest are left out.
pub(crate) const CATALOGUE_RANGES_MAX: usize = 400_000;
/// A page ends with the message that takes it to this size.
pub(crate) const PAGE_BYTES: usize = 256 << 10;
/// No page is larger.
pub(crate) const PAGE_BYTES_MAX: usize = MESSAGE_BYTES_MAX + 4 * PAGE_BYTES;
/// A stream gets no further page while its unacknowledged ones have this size.
pub(crate) const WINDOW_BYTES: usize = 4 << 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WantHistory {
    /// Identifies the stream, and rises with each. A new one ends the last.
    pub(crate) token: u64,
    /// The pages before this one have arrived, and there is room for more.
    pub(crate) next_page: u32,
    pub(crate) wanted: Wanted,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Wanted {
    /// 0: one page with a [`Catalogue`] of the newest messages, within these limits.
    Catalogue { bytes_max: u64, age_max_ms: Option<u64> },
    /// 1: pages of packed messages, in the order of their stamps. Those that are missing are left out.
    Messages(Vec<IdRange>),
}

impl WantHistory {
    pub(super) fn is_valid(&self) -> bool {
        let Wanted::Messages(ids) = &self.wanted else { return true };
        ids.len() <= REQUEST_RANGES_MAX && ids.iter().all(|range| range.last().is_some())
    }
}

/// What a history has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Catalogue {
    /// Oldest first, each with whether the node also holds it in memory.
    pub(crate) ranges: Vec<(IdRange, bool)>,
}

/// The start of each page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PageHeader {
    pub(crate) is_last: bool,
    /// The sender's clock, from which the ages of the messages follow.
    pub(crate) wall: Wall,
}

/// What the id in a page's chunks says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PageId {
    pub(crate) token: u64,
    pub(crate) number: u32,
    pub(crate) bytes: u32,
}

impl PageId {
    /// Returns `None` for the id of a message. No node has number 0.
    #[inline]
    pub(crate) fn of(MessageId { origin, sequence }: MessageId) -> Option<Self> {
        let page = Self {
            token: origin.incarnation,
            number: (sequence >> 32) as u32,
            bytes: sequence as u32,
        };
        (origin.node == NodeId(0)).then_some(page)
    }

    pub(crate) fn id(self) -> MessageId {
        MessageId::new(0, self.token, u64::from(self.number) << 32 | u64::from(self.bytes))
    }
}

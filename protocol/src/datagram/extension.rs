//! Extension frames, with which the protocol can grow.
//!
//! An extension is a kind and a length-prefixed body. Unknown kinds, invalid bodies and bytes after
//! the known fields are skipped.
//!
//! Requests and responses belong to a *survey*, in which one node sends a query to every member.
//! Each travels along a *route* of nodes, and a long answer comes back in *pages*.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::datagram::codec;
use crate::datagram::frame::{ABOUT_MAX, About, Frame};
use crate::datagram::history::WantHistory;
use crate::ids::set::IdRange;
use crate::ids::topic::Topic;
use crate::ids::{MessageId, NodeId};
use crate::report::delivery::Stamp;
use crate::time::{Monotonic, Wall};

/// The bit in [`Extension::Capabilities`] of a node that answers [`Extension::WantHistory`]. Bits 0
/// to 9 are retired.
pub(crate) const KEEPS_HISTORY: u64 = 1 << 10;

/// The maximum number of nodes on a route, including both ends.
pub(crate) const ROUTE_NODES_MAX: usize = 32;
/// The maximum size of an encoded query.
pub(crate) const QUERY_BYTES_MAX: usize = 256;
/// The size of a page of an answer. With the longest route, it still fits a 1,200-byte datagram.
pub(crate) const PAGE_BYTES: usize = 896;

/// The most bytes of data in a custom signal, chosen so that it always fits in one packet.
pub const SIGNAL_DATA_BYTES_MAX: usize = 1_024;

/// The most dates in one frame, which then fits in one packet.
pub(crate) const DATES_MAX: usize = 24;
/// The most entries of [`Extension::Fetching`], which then fits in one packet.
pub(crate) const FETCHING_MAX: usize = 24;

/// The first bytes of the BLAKE3 hash of a strategy's name.
pub(crate) type StrategyTag = [u8; 4];

// The kinds of `Extension`. Kinds 3 to 10, 38 and 39 are in `transfer`, 11 and 12 in
// `sessions::exchange`, 18 to 22 in `members`, and 40 in `parts`.
const CAPABILITIES: u32 = 0;
const REQUEST: u32 = 1;
const RESPONSE: u32 = 2;
pub(crate) const CUSTOM_SIGNAL: u32 = 13;
const CLOCK_READING: u32 = 14;
const RECEIPT: u32 = 15;
const LARGE_BACK_PRESSURE: u32 = 16;
const EVICTED_DATES: u32 = 17;
const STORE_SUMMARY: u32 = 23;
const WANT_HEADS: u32 = 24;
const HEADS_PAGE: u32 = 25;
const STORE_ACK: u32 = 26;
const CATCHING_UP: u32 = 27;
const CAUGHT_UP: u32 = 28;
const ACK_DELAY: u32 = 29;
/// Its body is zeros, and receivers skip it.
pub(crate) const PADDING: u32 = 30;
// Kind 31 is defined in `frame::run`.
const LONG_BACK_PRESSURE: u32 = 32;
const SOUGHT: u32 = 33;
const HELD: u32 = 34;
const COMING: u32 = 35;
const OVERDUE: u32 = 36;
const FETCHING: u32 = 37;
const WANT_HISTORY: u32 = 41;
const ANSWER_TIME: u32 = 42;

/// A decoded extension frame. The numbers are extension kinds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Extension {
    /// 0: the features that the sender supports, one bit each.
    Capabilities(u64),
    /// 1: a read-only query, on its way to the last node of its route.
    Request(Request),
    /// 2: the answer, on its way back to the first node of its route.
    Response(Response),
    /// 13: a signal that a strategy defines itself.
    Signal(CustomSignal),
    /// 14: the sender's clock readings. A request asks the receiver to reply with its own.
    Clock(ClockReading),
    /// 15: a receipt, which says whether the sender keeps these messages.
    Receipt(Verdict, Vec<IdRange>),
    /// 16: like [`Frame::BackPressure`], but pauses only large messages. The number identifies the
    /// request, which is called a *wave*.
    LargeBackPressure(u64),
    /// 17: when evicted messages were sent.
    Dates(Vec<Dated>, Unsent),
    /// 23: precedes the summary of a heartbeat.
    StoreSummary(StoreSummary),
    /// 24: requests the heads that have changed since this version.
    WantHeads(u64),
    /// 25: the answer.
    Heads(HeadsPage),
    /// 26: the sender has dealt with this summary, and does not need it again.
    StoreAck(StoreSummary),
    /// 27: the sender has not caught up, and asks whether the receiver has.
    CatchingUp(CatchingUp),
    /// 28: the answer, once it has.
    CaughtUp(CaughtUp),
    /// 29: the next echo or acknowledgement answers a datagram that waited this many microseconds
    /// on the sender's host.
    AckDelay(u32),
    /// 32: like [`Frame::BackPressure`], but lasts longer.
    LongBackPressure(u64),
    /// 33 to 36: a step in the search for a node that can supply missing messages. A node forwards
    /// a frame with the same token only once.
    Search { token: u64, step: SearchStep },
    /// 37: what the sender, which is catching up without a voucher, still lacks.
    Fetching(Vec<Fetching>),
    /// 41: requests what the receiver has on disk.
    WantHistory(WantHistory),
    /// 42: the sender's timestamp for its next echo or acknowledgement; `None` requests those of the receiver.
    AnswerTime(Option<u32>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SearchStep {
    /// 33: the sender, or a node behind it, awaits these messages.
    Sought(Vec<IdRange>),
    /// 34: the sender stores them.
    Held(Vec<IdRange>),
    /// 35: the sender lacks them, but can get them.
    Coming(Vec<IdRange>),
    /// 36: these retained values have been on their way for a gap timeout, and still are.
    Overdue(Vec<Head>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CatchingUp {
    /// When the sender began to catch up, by its monotonic clock.
    pub(crate) began: Monotonic,
    /// How long ago a node of its group last heard from one that has caught up.
    pub(crate) lead_age_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CaughtUp {
    /// From the [`CatchingUp`] that this answers.
    pub(crate) began: Monotonic,
    /// The sender has seen no higher stamp.
    pub(crate) stamp: u64,
    pub(crate) store: StoreSummary,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fetching {
    /// How long ago a node of the sender's group was known to be fetching it.
    pub(crate) age_ms: u64,
    pub(crate) item: Lacked,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Lacked {
    /// A record of the member table.
    Member(NodeId),
    Messages(IdRange),
}

/// What the ids of a node's messages do not show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoreSummary {
    /// How often its heads have changed since it started.
    pub(crate) version: u64,
    /// A sum over its heads.
    pub(crate) fingerprint: u64,
    /// Whether it, or another node, has had more senders than it can list.
    pub(crate) has_overflowed: bool,
}

/// The heads whose last change has a version above `after` and at most `up_to`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HeadsPage {
    pub(crate) after: u64,
    pub(crate) up_to: u64,
    pub(crate) has_more: bool,
    pub(crate) heads: Vec<Head>,
}

/// The retained message with the highest stamp on a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Head {
    pub(crate) topic: String,
    pub(crate) stamp: Stamp,
    /// The length of its payload; `None` if the frame's sender lacks the message.
    pub(crate) bytes: Option<u32>,
}

impl Head {
    pub(crate) fn is_valid(topic: &str, stamp: Stamp) -> bool {
        !topic.is_empty() && Topic::check(topic).is_ok() && IdRange::one(stamp.id).last().is_some()
    }
}

/// The *date* of one message: its age and send time. The earlier messages of the same origin are at
/// least as old.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Dated {
    pub(crate) id: MessageId,
    pub(crate) age_ms: u64,
    pub(crate) sent_at: Wall,
}

/// What a receipt says about its messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Verdict {
    /// 0: the sender has refused or evicted them. It neither stores nor wants them.
    Refused,
    /// 1: the sender stores them, but is stopping.
    Stopping,
    /// 2: the answer to `Stopping`. The sender stores them, passes them on, and is not stopping.
    Kept,
}

/// The body of [`Extension::Clock`], by which two nodes compare their clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClockReading {
    pub(crate) is_reply: bool,
    /// When the request was sent, by the asking node's monotonic clock.
    pub(crate) asked_at: Monotonic,
    pub(crate) wall: Wall,
    /// The current value of the clock from which the sender takes order stamps (see
    /// [`super::annotation`]), or 0 if it has seen no stamp.
    pub(crate) stamp: u64,
}

/// A signal of a kind that only one strategy understands.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CustomSignal {
    pub(crate) strategy: StrategyTag,
    /// The signal's kind, as numbered by the strategy that defines it.
    pub(crate) number: u8,
    pub(crate) about: Vec<About>,
    pub(crate) data: Vec<u8>,
}

/// What a request and its responses have in common.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Envelope {
    /// The asking node, the nodes that forward, and the node that answers.
    pub(crate) route: Vec<NodeId>,
    /// Identifies the survey at the asking node.
    pub(crate) survey: u64,
    /// When the request was sent, by the asking node's monotonic clock.
    pub(crate) sent_at: Monotonic,
}

/// A survey's request for a member's answer, from `offset` on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Request {
    pub(crate) envelope: Envelope,
    /// How many bytes of the answer have arrived.
    pub(crate) offset: u32,
    /// An encoded [`Query`](crate::Query). Nodes forward it without decoding it.
    pub(crate) query: Vec<u8>,
}

/// The reply to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Response {
    pub(crate) envelope: Envelope,
    pub(crate) outcome: Outcome,
}

/// The result of a request. The numbers are the variants' encodings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Outcome {
    /// 0: part of the answer.
    Page(Page),
    /// 1: the named node on the route does not support queries, or does not support this query.
    Unsupported(NodeId),
    /// 2: a node on the route has no session with the next one.
    Unreachable,
}

/// Up to [`PAGE_BYTES`] bytes of an encoded answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Page {
    /// The answering node's wall clock when it sent the page.
    pub(crate) wall: Wall,
    /// Increases with each answer that the node encodes. Pages of two snapshots must not be mixed.
    pub(crate) snapshot: u64,
    /// The length of the whole answer.
    pub(crate) length: u32,
    pub(crate) offset: u32,
    pub(crate) bytes: Vec<u8>,
}

/// Why the sender of a date does not supply that message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unsent {
    /// The message is too old for a store, and so are the earlier ones of its sender.
    Evicted,
    /// It is too large for that node, or the node does not relay. Other nodes may still hold it.
    Declined,
}

/// What a wave of back-pressure asks for. Each kind numbers its waves separately.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Pause {
    /// No new messages for 100 ms.
    #[default]
    Brief,
    /// No new messages for a second.
    Long,
    /// No new large messages for a second.
    Large,
}

impl Pause {
    /// Returns `None` if the frame is no wave.
    pub(crate) fn of(frame: &Frame<'_>) -> Option<Self> {
        match frame {
            Frame::BackPressure(_) => Some(Self::Brief),
            Frame::Extension { kind: LONG_BACK_PRESSURE, .. } => Some(Self::Long),
            Frame::Extension { kind: LARGE_BACK_PRESSURE, .. } => Some(Self::Large),
            _ => None,
        }
    }
}

impl Extension {
    /// Returns the kind and the body.
    pub(crate) fn encode(&self) -> (u32, Vec<u8>) {
        match self {
            Self::Capabilities(features) => (CAPABILITIES, codec::encode(features)),
            Self::Request(request) => (REQUEST, codec::encode(request)),
            Self::Response(response) => (RESPONSE, codec::encode(response)),
            Self::Signal(signal) => (CUSTOM_SIGNAL, codec::encode(signal)),
            Self::Clock(reading) => (CLOCK_READING, codec::encode(reading)),
            Self::Receipt(verdict, ids) => (RECEIPT, codec::encode(&(verdict, ids))),
            Self::LargeBackPressure(wave) => (LARGE_BACK_PRESSURE, codec::encode(wave)),
            Self::LongBackPressure(wave) => (LONG_BACK_PRESSURE, codec::encode(wave)),
            Self::Search { token, step } => match step {
                SearchStep::Sought(ids) => (SOUGHT, codec::encode(&(token, ids))),
                SearchStep::Held(ids) => (HELD, codec::encode(&(token, ids))),
                SearchStep::Coming(ids) => (COMING, codec::encode(&(token, ids))),
                SearchStep::Overdue(heads) => (OVERDUE, codec::encode(&(token, heads))),
            },
            Self::Dates(dates, Unsent::Evicted) => (EVICTED_DATES, codec::encode(dates)),
            Self::Dates(dates, Unsent::Declined) => (EVICTED_DATES, codec::encode(&(dates, true))),
            Self::StoreSummary(summary) => (STORE_SUMMARY, codec::encode(summary)),
            Self::StoreAck(summary) => (STORE_ACK, codec::encode(summary)),
            Self::CatchingUp(frame) => (CATCHING_UP, codec::encode(frame)),
            Self::CaughtUp(frame) => (CAUGHT_UP, codec::encode(frame)),
            Self::Fetching(frame) => (FETCHING, codec::encode(frame)),
            Self::WantHistory(frame) => (WANT_HISTORY, codec::encode(frame)),
            Self::AnswerTime(stamp) => (ANSWER_TIME, codec::encode(stamp)),
            Self::AckDelay(micros) => (ACK_DELAY, codec::encode(micros)),
            Self::WantHeads(after) => (WANT_HEADS, codec::encode(after)),
            Self::Heads(page) => (HEADS_PAGE, codec::encode(page)),
        }
    }

    /// Decodes an extension. Returns `None` if the kind is unknown or the body is invalid.
    pub(crate) fn decode(kind: u32, body: &[u8]) -> Option<Self> {
        fn prefix<T: DeserializeOwned>(body: &[u8]) -> Option<T> {
            codec::decode_prefix(body).ok().map(|(value, _)| value)
        }
        fn search<T: DeserializeOwned>(
            body: &[u8],
            step: fn(T) -> SearchStep,
        ) -> Option<Extension> {
            prefix(body).map(|(token, list)| Extension::Search { token, step: step(list) })
        }
        let extension = match kind {
            CAPABILITIES => Self::Capabilities(prefix(body)?),
            REQUEST => Self::Request(prefix(body)?),
            RESPONSE => Self::Response(prefix(body)?),
            CUSTOM_SIGNAL => Self::Signal(prefix(body)?),
            CLOCK_READING => Self::Clock(prefix(body)?),
            RECEIPT => prefix(body).map(|(verdict, ids)| Self::Receipt(verdict, ids))?,
            LARGE_BACK_PRESSURE => Self::LargeBackPressure(prefix(body)?),
            LONG_BACK_PRESSURE => Self::LongBackPressure(prefix(body)?),
            SOUGHT => search(body, SearchStep::Sought)?,
            HELD => search(body, SearchStep::Held)?,
            COMING => search(body, SearchStep::Coming)?,
            OVERDUE => search(body, SearchStep::Overdue)?,
            EVICTED_DATES => match prefix(body) {
                Some((dates, true)) => Self::Dates(dates, Unsent::Declined),
                _ => Self::Dates(prefix(body)?, Unsent::Evicted),
            },
            STORE_SUMMARY => Self::StoreSummary(prefix(body)?),
            STORE_ACK => Self::StoreAck(prefix(body)?),
            CATCHING_UP => Self::CatchingUp(prefix(body)?),
            CAUGHT_UP => Self::CaughtUp(prefix(body)?),
            FETCHING => Self::Fetching(prefix(body)?),
            WANT_HISTORY => Self::WantHistory(prefix(body)?),
            ANSWER_TIME => Self::AnswerTime(prefix(body)?),
            ACK_DELAY => Self::AckDelay(prefix(body)?),
            WANT_HEADS => Self::WantHeads(prefix(body)?),
            HEADS_PAGE => Self::Heads(prefix(body)?),
            _ => return None,
        };
        extension.is_valid().then_some(extension)
    }

    fn is_valid(&self) -> bool {
        match self {
            Self::Capabilities(_)
            | Self::Clock(_)
            | Self::LargeBackPressure(_)
            | Self::LongBackPressure(_)
            | Self::StoreSummary(_)
            | Self::StoreAck(_)
            | Self::CatchingUp(_)
            | Self::CaughtUp(_)
            | Self::AckDelay(_)
            | Self::AnswerTime(_)
            | Self::WantHeads(_) => true,
            Self::Heads(HeadsPage { heads, .. })
            | Self::Search { step: SearchStep::Overdue(heads), .. } => {
                heads.iter().all(|head| Head::is_valid(&head.topic, head.stamp))
            }
            Self::Receipt(_, ids)
            | Self::Search {
                step: SearchStep::Sought(ids) | SearchStep::Held(ids) | SearchStep::Coming(ids),
                ..
            } => ids.iter().all(|range| range.last().is_some()),
            Self::Signal(CustomSignal { about, data, .. }) => {
                about.len() <= ABOUT_MAX && data.len() <= SIGNAL_DATA_BYTES_MAX
            }
            Self::Fetching(report) => {
                let is_invalid = |entry: &Fetching| matches!(entry.item, Lacked::Messages(ids) if ids.last().is_none());
                report.len() <= FETCHING_MAX && !report.iter().any(is_invalid)
            }
            Self::Dates(dates, _) => dates.len() <= DATES_MAX,
            Self::WantHistory(frame) => frame.is_valid(),
            Self::Request(Request { envelope, query, .. }) => {
                query.len() <= QUERY_BYTES_MAX && envelope.has_valid_route()
            }
            Self::Response(Response { envelope, outcome: Outcome::Page(page) }) => {
                (1..=PAGE_BYTES).contains(&page.bytes.len()) && envelope.has_valid_route()
            }
            Self::Response(response) => response.envelope.has_valid_route(),
        }
    }
}

impl Envelope {
    fn has_valid_route(&self) -> bool {
        let route = &self.route;
        // Without repeated nodes, no route can loop.
        (2..=ROUTE_NODES_MAX).contains(&route.len())
            && route.iter().enumerate().all(|(index, node)| !route[..index].contains(node))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::datagram::frame::Frame;
    use crate::datagram::outbox::FRAME_BYTES_MAX;

    fn response(route: Vec<NodeId>) -> Extension {
        let (length, offset, bytes) = (u32::MAX, u32::MAX, vec![255; PAGE_BYTES]);
        let page = Page { wall: Wall(u64::MAX), snapshot: u64::MAX, length, offset, bytes };
        let envelope = Envelope { route, survey: u64::MAX, sent_at: Monotonic(u64::MAX) };
        Extension::Response(Response { envelope, outcome: Outcome::Page(page) })
    }

    #[test]
    fn largest_response_fits_any_path() {
        let largest = response((0..=u32::MAX).rev().take(ROUTE_NODES_MAX).map(NodeId).collect());
        let (kind, body) = largest.encode();
        assert!(codec::encode(&Frame::Extension { kind, body: &body }).len() <= FRAME_BYTES_MAX);
        assert_eq!(Extension::decode(kind, &body), Some(largest));
    }

    #[test]
    fn enforces_signal_size_limits() {
        let about = About { id: MessageId::new(u32::MAX, u64::MAX, u64::MAX), value: u32::MAX };
        let encoded = |ids, bytes| {
            let (about, data) = (vec![about; ids], vec![255; bytes]);
            Extension::Signal(CustomSignal { strategy: [255; 4], number: 255, about, data })
                .encode()
        };
        for (kind, body) in [encoded(ABOUT_MAX, 0), encoded(0, SIGNAL_DATA_BYTES_MAX)] {
            let frame = codec::encode(&Frame::Extension { kind, body: &body });
            assert!(frame.len() <= FRAME_BYTES_MAX && Extension::decode(kind, &body).is_some());
        }
        for (kind, body) in [encoded(ABOUT_MAX + 1, 0), encoded(0, SIGNAL_DATA_BYTES_MAX + 1)] {
            assert_eq!(Extension::decode(kind, &body), None);
        }
    }

    #[test]
    fn dates_are_limited_to_one_packet() {
        let id = MessageId::new(u32::MAX, u64::MAX, u64::MAX);
        let dated = Dated { id, age_ms: u64::MAX, sent_at: Wall(u64::MAX) };
        for count in [DATES_MAX, DATES_MAX + 1] {
            let (kind, body) = Extension::Dates(vec![dated; count], Unsent::Declined).encode();
            assert!(
                codec::encode(&Frame::Extension { kind, body: &body }).len() <= FRAME_BYTES_MAX
            );
            assert_eq!(Extension::decode(kind, &body).is_some(), count == DATES_MAX);
        }
    }

    #[test]
    fn skips_unknown_kinds_and_fields() {
        assert_eq!(Extension::decode(CAPABILITIES, &[1, 9, 9]), Some(Extension::Capabilities(1)));
        // Kind 3 is a transfer frame, which this decoder does not know.
        assert_eq!(Extension::decode(3, &[1]), None);
    }

    #[test]
    fn rejects_route_with_loop() {
        let (kind, body) = response([1, 2, 3, 2].map(NodeId).into()).encode();
        assert_eq!(Extension::decode(kind, &body), None);
    }
}

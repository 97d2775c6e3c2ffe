//! Binary and large messages, over a node's control port.
//!
//! The wire format of [`Request`] and [`Response`] is frozen, so a [`PayloadClient`] has its own
//! frames and its own version in the [`Hello`](super::Hello). Whole payloads follow their frame as
//! raw bytes. Any other [`Response`] is sent as an [`Excerpt`], in which *large* payloads (those
//! above [`EXCERPT_BYTES_MAX`]) are truncated, so that listing or watching large messages stays
//! cheap.
//!
//! Newer requests are *named requests*: a name, and arguments that are encoded by field name. A
//! node can reply that it does not know a name, so releases can add such requests without a new
//! protocol version.
//!
//! A connection needs a *permit* to hold a large payload. A node has four permits for uploads and
//! four for downloads, however many clients it has. The other clients wait.

use std::time::Duration;

use gossip_protocol::{
    Batch, DeliveryStatus, Event, Gap, Holding, MessageId, Position, Refused, RetainError,
    SecurityStatus, Topic, TrafficCounters, TransportStatus, Wall,
};
use serde::{Deserialize, Serialize};

use super::fields::Fields;
use super::{Request, Response, SHORT_BYTES_MAX, StorageFailure};

mod client;
mod follower;
mod permits;

pub use client::{ExcerptSubscription, PayloadClient, SendError};
pub use follower::Follower;
pub(crate) use permits::{Permit, Permits};

/// The version in the `Hello` of a [`PayloadClient`].
pub(super) const VERSION: u32 = 13;

/// The most bytes of each payload in an [`Excerpt`]. A longer payload is called large.
pub const EXCERPT_BYTES_MAX: usize = SHORT_BYTES_MAX;

/// The named request for [`StorageFailure::ids`] of the previous response on the same connection.
pub(super) const UNSAVED: &str = "unsaved";

/// The named request that confirms ranges of messages, since release 0.1.7.
pub(crate) const CONFIRM: &str = "confirm";

/// The named request that makes the next send on the same connection set a retained value. Its
/// argument is `true` if the value must win, in which case the client limits its own wait for
/// [`KNOWS_STAMPS`]. Otherwise it is a [`StampWait`].
pub(super) const RETAIN: &str = "retain";
/// The named request for whether this connection has set a value without the cluster's stamp.
pub(super) const WAS_UNORDERED: &str = "was-unordered";
/// The named request for what the node is waiting for, if it has not caught up.
pub(crate) const CATCH_UP_WAIT: &str = "catch-up-wait";
/// The named request for the node's long waits through a partition.
pub(crate) const PARTITION_WAITS: &str = "partition-waits";
/// The named request for [`Node::knows_stamps`](gossip_protocol::Node::knows_stamps).
pub(crate) const KNOWS_STAMPS: &str = "knows-stamps";
/// The named request for one page of retained values. Its arguments are a topic prefix, and the
/// last topic of the previous page.
pub(crate) const RETAINED: &str = "retained";
/// The named request for the topics whose retained value is unknown. Its arguments are a topic, and
/// whether that is a prefix.
pub(crate) const UNKNOWN_RETAINED: &str = "unknown-retained";
/// The same for the whole [`UnknownValues`](gossip_protocol::UnknownValues), since release 0.1.5.
pub(crate) const UNKNOWN_VALUES: &str = "unknown-values";
/// The named request for the node's [`Connectivity`](gossip_protocol::Connectivity).
pub(crate) const CONNECTIVITY: &str = "connectivity";

/// The longest that a node waits for replicas in one request.
pub(super) const REPLICAS_WAIT_MAX: Duration = Duration::from_secs(20);
/// How long a node waits for a subscription's next items before it answers with none.
pub(crate) const READ_WAIT: Duration = Duration::from_millis(500);
/// The most senders in the cursor of a [`Follower`].
pub const CURSOR_SENDERS_MAX: usize = 1_000_000;

/// The name of the request that sets the [`FollowOptions`] of a connection.
pub(crate) const FOLLOW_OPTIONS: &str = "follow-options";

/// How long a retained send waits for the cluster's stamp, if less than the discovery time.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct StampWait {
    pub(super) timeout: Option<Duration>,
}

/// What a client asks of the subscription that it is about to begin. Not a stable API.
#[doc(hidden)]
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FollowOptions {
    /// Whether the client understands positions with sequence number 0, which remove a sender from
    /// its cursor. Release 0.1.1 would save them in a cursor file that it then cannot read.
    pub(crate) prunes_cursor: bool,
    /// Skips the messages that were sent before the host reached this uptime.
    pub since: Option<Duration>,
    /// Whether the topic is a prefix.
    pub is_prefix: bool,
    /// Whether to report when the node is cut off or has caught up. Each report is sent as a
    /// `Named` response just before its batch.
    pub reports_connectivity: bool,
    /// Whether the subscription is to the retained values.
    pub(crate) is_retained: bool,
    /// Whether to report the unknown values, in the same way as the connectivity.
    pub reports_unknown: bool,
}

/// A response whose payloads are cut to [`EXCERPT_BYTES_MAX`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Excerpt {
    /// The response.
    pub response: Response,
    /// The whole length of each payload in it, in order.
    pub payload_bytes: Vec<u64>,
    /// In an event stream: a gap (a range of lost messages), and when the node found it. The
    /// response then has no event.
    pub gap: Option<(Wall, Gap)>,
}

impl Excerpt {
    pub(crate) fn of(mut response: Response) -> Self {
        let cut = |payload: &mut Vec<u8>| {
            let bytes = payload.len() as u64;
            payload.truncate(EXCERPT_BYTES_MAX);
            payload.shrink_to_fit();
            bytes
        };
        let payload_bytes = payloads_mut(&mut response).into_iter().map(cut).collect();
        Self { response, payload_bytes, gap: None }
    }

    /// Whether any payload was truncated.
    #[must_use]
    pub fn is_cut(&self) -> bool {
        self.payload_bytes.iter().any(|bytes| *bytes > EXCERPT_BYTES_MAX as u64)
    }
}

/// Returns the payloads that a response contains, in order.
fn payloads_mut(response: &mut Response) -> Vec<&mut Vec<u8>> {
    match response {
        Response::Messages(page) => page.messages.iter_mut().map(|it| &mut it.payload).collect(),
        Response::Message(Holding::Held(message, _)) => vec![&mut message.payload],
        Response::Event {
            event: Event::Accepted { payload, .. } | Event::Delivered { payload, .. },
            ..
        } => vec![payload],
        _ => Vec::new(),
    }
}

// These types are a wire format shared between releases: change no variant, and add new requests
// through `Named`.

/// The variant numbers of [`PayloadRequest::SendTexts`] and [`PayloadResponse::Batch`]. These
/// frames are also encoded by hand from borrowed parts, which avoids copying their payloads.
const SEND_TEXTS: u32 = 6;
pub(super) const BATCH: u8 = 15;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum PayloadRequest {
    /// Answered with `Excerpt`, or with a stream of them after [`Request::Subscribe`].
    Ask(Request),
    /// Answered with `Transport`.
    Transport,
    /// Asks whether a payload of this length is allowed. Answered with `Proceed` or `Refused`.
    Check { bytes: u64 },
    /// Announces a payload of this length. Answered with `Refused`, `Wait` or `Proceed`. After
    /// `Proceed` the client writes the payload, and gets `Sent` or an error. Before that it may get
    /// `Held` any number of times, and replies to each with a `bool`: whether to keep waiting.
    Send { bytes: u64, relays: u8, topic: Topic },
    /// Answered with `Payload` or `NotRetained`.
    Get(MessageId),
    /// Answered with `Traffic`.
    Traffic,
    /// Answered with `SentTexts` or `StorageFailed`.
    SendTexts { texts: Vec<String>, relays: u8, topic: Topic },
    /// Answered with `Delivery`.
    Delivery,
    /// Answered with `Replicas`, once `wanted` other nodes hold the message or after the timeout.
    Replicas { id: MessageId, wanted: u64, timeout: Duration },
    /// Adds positions to the cursor for `Follow`. Answered with `Proceed`.
    Seek(Vec<Position>),
    /// Begins a subscription after the cursor, or now. Answered with `Proceed`.
    Follow { topic: Option<Topic>, from_now: bool },
    /// Fetches the subscription's next items. Answered with `Batch`.
    Read,
    /// Answered with `Security`.
    Security,
    /// Answered with `Named`. A node of release 0.1.1 closes the connection instead.
    ///
    /// To add a request, handle its name in `Runtime::answer_named` and give [`PayloadClient`] a
    /// method that calls `ask_named`.
    Named { name: String, fields: Fields },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum PayloadResponse {
    Excerpt(Excerpt),
    Transport(Box<TransportStatus>),
    /// The request is accepted, and the client may take its next step.
    Proceed,
    Refused(Refused),
    /// New messages are blocked by back-pressure from a slow peer.
    Held,
    Sent(MessageId),
    /// This many raw bytes follow.
    Payload {
        bytes: u64,
    },
    /// The node does not have the requested message.
    NotRetained,
    /// Other large payloads are in transit. The client repeats its request.
    Wait,
    /// The socket loop did not answer in time.
    Busy,
    Traffic(TrafficCounters),
    SentTexts {
        ids: Vec<MessageId>,
        refused: Option<Refused>,
    },
    StorageFailed(StorageFailure),
    Delivery(DeliveryStatus),
    /// How many other nodes are known to hold the message.
    Replicas(u64),
    Batch(Batch),
    Security(SecurityStatus),
    /// `None` if the node does not know the request.
    Named(Option<Fields>),
    /// The message cannot be a retained value. This answers only a send that follows [`RETAIN`].
    NotRetainable(RetainError),
}

//! A sans-IO gossip node: reliable broadcast, membership and aggregation over datagrams.
//!
//! A message submitted to one [`Node`] is delivered exactly once to every reachable node, despite
//! loss, duplication and reordering, for as long as the message is retained. The node owns no
//! socket, clock or thread, and its randomness is seeded. You pass in datagrams and the time, and
//! get back datagrams and events, so the same code runs on UDP, in a simulator and under a fuzzer.
//! For a ready-made UDP driver, use the `gossip-network-node` crate.
//!
//! The repository's `docs/reference/glossary.md` defines terms such as *copy*, *sender* and *stamp*.
//!
//! # Driving a node
//!
//! Build a [`Config`] with the node's number, the network's [`Key`], a seed and the initial
//! neighbours. Check it with [`Config::validate`], call [`Node::new`], pass any
//! [`NodeOptions`] to [`Node::set_options`], and then loop:
//!
//! 1. Wait for a datagram until [`Node::deadline`].
//! 2. Pass each pending datagram to [`Node::receive`]. Invalid ones are counted and dropped.
//! 3. If the deadline has passed, call [`Node::tick`].
//! 4. Call [`Node::flush`] once, send the datagrams and handle the events in [`Outputs`], and clear
//!    it.
//!
//! Also flush and recheck the deadline after other calls, such as [`Node::send`], [`Node::link`]
//! and [`Node::leave`]. A node does nothing between calls.
//!
//! To reduce latency, pass a datagram that arrived on its own to [`Node::receive_alone`], which
//! relays a new message before storing it.
//!
//! ```
//! use gossip_protocol::{
//!     Config, Event, Key, Monotonic, Node, NodeId, Now, Outputs, PeerAddr, Start, Wall,
//! };
//!
//! let addr = |node: u16| ([127, 0, 0, 1], 7000 + node).into();
//! let key = Key([7; 32]);
//! // In production, use `fresh_incarnation` and a random key and nonce.
//! let start = Start { incarnation: 1, nonce: [1; 16] };
//! let mut now = Now { monotonic: Monotonic(0), wall: Wall(0) };
//! let mut nodes: Vec<Node> = [(1u32, 2u16), (2, 1)]
//!     .map(|(number, other)| {
//!         let mut config = Config::new(NodeId(number), start, key, number.into());
//!         config.neighbours = vec![PeerAddr { node: NodeId(other.into()), addr: addr(other) }];
//!         Node::new(&config, now)
//!     })
//!     .into();
//!
//! nodes[0].send(now, b"banana", 1)?;
//! let (mut out, mut delivered) = (Outputs::default(), None);
//! while delivered.is_none() {
//!     // A simulated network: pass each node's output to the other.
//!     now.monotonic.0 += 1_000_000;
//!     for index in 0..2 {
//!         if nodes[index].deadline().is_some_and(|due| due <= now.monotonic) {
//!             nodes[index].tick(now);
//!         }
//!         nodes[index].flush(&mut out);
//!         for (_, bytes) in out.datagrams() {
//!             nodes[1 - index].receive(now, addr(index as u16 + 1), bytes);
//!         }
//!         let payload = |event: &Event| match event {
//!             Event::Delivered { payload, .. } => Some(payload.clone()),
//!             _ => None,
//!         };
//!         delivered = out.events.iter().find_map(payload).or(delivered);
//!         out.clear();
//!     }
//! }
//! assert_eq!(delivered.unwrap(), b"banana");
//! # Ok::<(), gossip_protocol::Refused>(())
//! ```
//!
//! `examples/udp.rs` is a complete driver over `std::net::UdpSocket`.
//!
//! # Guarantees
//!
//! - **No input blocks or panics.** Memory is bounded by [`Limits`], and [`Statistics`] counts what
//!   a limit refuses or drops.
//! - **The deadline may be early, but never late.** An early tick has no effect.
//! - **Time may jump forward.** [`Monotonic`] must never decrease. After a pause, pass the true
//!   time: the node detects the gap and does not declare its neighbours dead.
//! - **Datagrams may be lost.** Report failed sends to [`Node::count_socket_errors`] and continue.
//!
//! # Back-pressure
//!
//! A node keeps each message until its neighbours have it, so it cannot accept messages faster than
//! the network carries them. Like TCP, it has a *send window* that starts small and grows with
//! acknowledgements. The window closes while any node is about to fall out of retention (see
//! [`SlowPeers`]), and [`Node::send`] then returns [`Refused::Full`]. Keep the message and
//! retry after each datagram and tick.
//! [`Node::send_window`] returns how many messages would be accepted now.
//!
//! ```
//! # use std::collections::VecDeque;
//! # use gossip_protocol::{Node, Now, Refused};
//! /// Sends queued messages until the window closes. Call it before each flush.
//! fn drain(node: &mut Node, now: Now, queue: &mut VecDeque<Vec<u8>>) -> Result<(), Refused> {
//!     while let Some(message) = queue.front() {
//!         match node.send(now, message, 1) {
//!             Ok(_) => drop(queue.pop_front()),
//!             Err(Refused::Full) => break,
//!             Err(other) => return Err(other),
//!         }
//!     }
//!     Ok(())
//! }
//! ```
//!
//! # Large messages
//!
//! A payload may have up to [`Limits::message_bytes_max`] bytes. The node splits it into chunks and
//! paces them with congestion control, so a driver only has to honour [`Node::deadline`]. Datagrams
//! to other hosts have at most 1,200 bytes.
//!
//! # Events
//!
//! [`Outputs::events`] reports deliveries, link changes, neighbour failures and recoveries, and
//! limits that were reached. [`Event::Delivered`] occurs once per message. Stop the node on
//! [`Event::NumberTaken`], which means that another node has its number. You can query
//! [`Node::messages`], [`Node::status`] and [`Node::statistics`] at any time.
//!
//! # Subscriptions
//!
//! Events report messages as they arrive, in any order. An application should [`Node::subscribe`]
//! instead: [`Node::read`] yields each sender's messages in order, with a [`Stamp`] on which all
//! nodes agree, and a [`Gap`] for any that are lost. [`Node::send_on`] gives a message a [`Topic`].
//! [`Node::send_retained`] sets a value that outlasts eviction.
//! [`Node::restore`] describes how a driver keeps the messages across restarts.
//!
//! # Members
//!
//! A node can keep a table of all [`members`] of the cluster, with their tags, and report who
//! joins, changes and departs.
//!
//! # Shutting down
//!
//! Call [`Node::hand_over`], which passes this node's messages on to its peers, and drive the node
//! until [`Node::is_handed_over`] or until you can wait no longer. Any messages still listed by
//! [`Node::unshared`] may be lost.
//!
//! Then call [`Node::leave`], which lets the neighbours repair the overlay at once. Keep
//! driving the node until [`Node::has_left`] returns `true`: its messages are then acknowledged, or
//! [`Timing::leave_timeout`] has expired. If a node just stops, its neighbours detect the failure
//! within seconds.
//!
//! # Encryption and keys
//!
//! Datagrams are always authenticated. [`Node::secure`] also encrypts them, with the `encryption`
//! feature, and [`Node::set_keys`] rotates the network key while the node runs.
//!
//! # Custom strategies
//!
//! A [`strategy`] decides which links carry a message. Six are built in, and you can register your
//! own.
//!
//! # Testing with faults
//!
//! Pass each flush through [`Faults`] to drop, delay, duplicate or corrupt datagrams.
//!
//! # Internals
//!
//! `datagram` authenticates, decodes and packs datagrams, and `node` dispatches their frames to
//! five state machines. `membership` manages links and knows no messages. `broadcast` spreads
//! messages and knows no addresses; each file in `broadcast/strategy` is one way to choose
//! recipients. `aggregation` computes functions over all nodes' values. `survey` collects an
//! answer to a query from every member. `member_table` replicates the list of members.
//!
//! Delivery needs no view of the whole network. For that, a node knows only its neighbours, their
//! neighbours and a small random sample.

#![cfg_attr(not(test), warn(clippy::disallowed_macros, clippy::disallowed_types))]

mod aggregation;
/// What a driver needs to keep history on disk. Not a stable API.
#[doc(hidden)]
pub mod history {
    pub use crate::broadcast::history::{
        Block, BlockTopics, HistorySize, LoadError, Lookup, Run, Runs, Segments, pack, unpack,
    };
    pub use crate::broadcast::{Fetched, PageJob};
    pub use crate::report::HistoryWait;
    pub use crate::report::history::FollowerLag;
}
mod broadcast;
mod config;
mod datagram;
mod effects;
mod ids;
#[cfg(any(test, feature = "inspect"))]
#[doc(hidden)]
pub mod inspect;
mod member_table;
pub mod members;
mod membership;
mod node;
/// What nodes send and store, for the page that animates it. Not a stable API.
#[doc(hidden)]
pub mod observation {
    pub use crate::datagram::observer::Observer;
    pub use crate::node::queries::LinkBelief;
    pub use crate::report::observation::{Arrival, Datagram, FrameGroup, Purpose};
}
mod report;
/// The state of a settled network, from which the simulator starts a study. Not a stable API.
#[doc(hidden)]
pub mod settled {
    pub use crate::datagram::sessions::settled::Incarnations;
    pub use crate::membership::partition::root_rank;
    pub use crate::membership::settled::Profile;
}
mod subscription;
mod survey;
#[cfg(any(test, feature = "testing"))]
#[doc(hidden)]
pub mod testing;
mod time;

pub use broadcast::store::RestoreError;
pub use broadcast::strategy::{self, StrategyError};
pub use config::{
    BATCH_MAX, ClusterOptions, ClusterOptionsError, Config, ConfigError, Encryption, Key, Keys,
    Limits, MESSAGE_BYTES_MAX, NodeOptions, ParseKeysError, PartnerChoice, RELAYS_MAX, RoundPhase,
    Security, SecurityError, SlowPeers, Spreading, StrategyChoice, Timing,
};
pub use datagram::faults::{Effect, FaultRule, NodeRanges};
pub use datagram::outbox::Outputs;
pub use ids::topic::{ParseTopicError, Topic};
pub use ids::{
    Incarnation, MessageId, NodeId, Origin, ParseIdError, PeerAddr, Start, fresh_incarnation,
    incarnation_at,
};
pub use node::Node;
pub use report::delivery::{Connectivity, DeliveryStatus, Gap, Item, Message, RetainError, Stamp};
pub use report::statistics::Statistics;
pub use report::survey::{
    Answer, Member, MemberInfo, MemberState, Query, QueryResult, Survey, SurveyBusyError, SurveyId,
};
pub use report::{
    Counters, Event, Notice, PartitionWait, PeerInfo, PeerState, Refused, Statistic, Status,
};
pub use subscription::{Batch, Cursor, EndAt, Position, StartAt, Subscription};
pub use time::{Monotonic, Now, Wall};

// The other crates of this project use the rest. None of it is a stable API.
#[cfg(any(test, feature = "testing"))]
#[doc(hidden)]
pub use testing::fuzzing;
#[doc(hidden)]
pub use {
    config::UDP_PAYLOAD_BYTES_MAX,
    datagram::codec,
    datagram::faults::{Decision, FaultCounts, Faults, LinkQueue, REORDER_HOLD, decide},
    datagram::frame::ABOUT_MAX,
    datagram::header::{MAGIC, TAG_BYTES, VERSION},
    effects::Buffers,
    ids::Path,
    ids::topic::Filter,
    node::clocks::CLOCK_TOLERANCE,
    report::delivery::Confirmed,
    report::security::SecurityStatus,
    report::traffic::{TrafficCounters, Volume},
    report::transport::{LinkStatus, TransportCounters, TransportStatus},
    report::{
        Aggregate, AggregationId, AggregationInfo, AggregationTask, Holding, Mass, MessageInfo,
        MessagePage, MessageQuery, Mixing, PathInfo, ROUND_MS_MAX, ROUND_MS_MIN, ROUNDS_MAX, Sent,
        What, Which,
    },
    subscription::{Dated, Lookout, UnknownValues, Wake},
    time::duration::{ParseDurationError, parse_duration},
};

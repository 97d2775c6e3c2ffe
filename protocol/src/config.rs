//! Node configuration: identity, limits and timing, with their defaults and validation.
//!
//! The fields of [`Limits`] and [`Timing`] state each option's trade-off. `gossip help limits` and
//! `docs/reference/limits.md` summarise them.

use std::sync::Arc;
use std::time::Duration;

pub use cluster::{ClusterOptions, ClusterOptionsError};
pub use keys::{Keys, ParseKeysError};
pub(crate) use keys::{Wiped, scrubbed};
pub use options::{NodeOptions, SlowPeers};
pub use security::{Encryption, Security, SecurityError};
use serde::{Deserialize, Serialize};
pub use spreading::{PARAMETERS_MAX, PartnerChoice, RoundPhase, Spreading, StrategyChoice};

use crate::ids::{NodeId, PeerAddr, Start};

mod cluster;
mod keys;
mod options;
mod security;
mod spreading;

/// The network's shared secret. Datagrams that it does not authenticate are dropped.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Key(pub [u8; 32]);

impl std::fmt::Debug for Key {
    /// Redacts the key, to keep it out of logs.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Key(…)")
    }
}

/// The configuration of a [`Node`](crate::Node).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Config {
    /// The node's number, which must be unique in the network.
    pub node: NodeId,
    /// Distinguishes this run of the node from all others.
    pub start: Start,
    /// Random bytes shared by nodes that are launched together, or `None`.
    ///
    /// If set, this node and all its initial neighbours must start with the same value and the same
    /// incarnation. They derive their first sessions from it, so it must never be reused.
    pub launch: Option<[u8; 16]>,
    /// The network's shared secret.
    pub key: Key,
    /// The seed for all of the node's random choices.
    pub seed: u64,
    /// The initial neighbours.
    pub neighbours: Vec<PeerAddr>,
    /// A uniform random sample of other nodes, used to reconnect if all neighbours fail at once.
    pub sample: Vec<PeerAddr>,
    /// All possible gossip partners, sorted by number; may include this node. If empty, partners
    /// are chosen among the neighbours.
    pub directory: Arc<[PeerAddr]>,
    /// Bounds on memory and traffic. Nodes in one process can share them.
    pub limits: Arc<Limits>,
    /// Timeouts and intervals.
    pub timing: Arc<Timing>,
    /// The broadcast strategy, and whether repair and healing are enabled.
    pub spreading: Arc<Spreading>,
}

impl Config {
    /// Creates a configuration with default limits and timing, and no neighbours.
    ///
    /// `start` must be unique to this run of the node, with a higher incarnation than any earlier
    /// run.
    #[must_use]
    pub fn new(node: NodeId, start: Start, key: Key, seed: u64) -> Self {
        Self {
            node,
            start,
            launch: None,
            key,
            seed,
            neighbours: Vec::new(),
            sample: Vec::new(),
            directory: Arc::default(),
            limits: Arc::default(),
            timing: Arc::default(),
            spreading: Arc::default(),
        }
    }

    /// Returns the limits for modification, cloning them first if they are shared.
    pub fn limits_mut(&mut self) -> &mut Limits {
        Arc::make_mut(&mut self.limits)
    }

    /// Returns the timing for modification, cloning it first if it is shared.
    pub fn timing_mut(&mut self) -> &mut Timing {
        Arc::make_mut(&mut self.timing)
    }
}

/// An invalid configuration. Options are named after the fields of [`Limits`] and [`Timing`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The node number is 0.
    #[error("the node number must be at least 1")]
    NodeZero,
    /// The incarnation is 0, which is reserved for peers not yet heard from.
    #[error("the incarnation must be at least 1")]
    IncarnationZero,
    /// A neighbour or sampled peer has this node's own number, or the number 0.
    #[error("invalid peer {node}: a peer's number cannot be 0 or this node's own")]
    Peer {
        /// The peer's number.
        node: NodeId,
    },
    /// A limit or interval is zero.
    #[error("{limit} must be greater than zero")]
    Zero {
        /// The name of the limit or interval.
        limit: &'static str,
    },
    /// An interval is shorter than 1 ms, which would make the node spin.
    #[error("{interval} must be at least {INTERVAL_MIN:?}, but is {value:?}")]
    TooShort {
        /// The name of the interval.
        interval: &'static str,
        /// The rejected value.
        value: Duration,
    },
    /// An interval is long enough to overflow time arithmetic.
    #[error("{interval} must be at most {most:?}, but is {value:?}")]
    TooLong {
        /// The name of the interval.
        interval: &'static str,
        /// The rejected value.
        value: Duration,
        /// The maximum.
        most: Duration,
    },
    /// A limit exceeds what fits in a datagram, or could overflow.
    #[error("{limit} must be at most {most}, but is {value}")]
    TooLarge {
        /// The name of the limit.
        limit: &'static str,
        /// The rejected value.
        value: u64,
        /// The maximum.
        most: u64,
    },
    /// A limit is too small for the protocol's guarantees to hold.
    #[error("{limit} must be at least {least}, but is {value}: {harm}")]
    TooSmall {
        /// What would go wrong with the rejected value.
        harm: &'static str,
        /// The name of the limit.
        limit: &'static str,
        /// The rejected value.
        value: u64,
        /// The minimum.
        least: u64,
    },
    /// A `_min` interval is longer than the corresponding `_max` interval.
    #[error("{least} ({low:?}) must not exceed {most} ({high:?})")]
    Order {
        /// The name of the `_min` interval.
        least: &'static str,
        /// The value of the `_min` interval.
        low: Duration,
        /// The name of the `_max` interval.
        most: &'static str,
        /// The value of the `_max` interval.
        high: Duration,
    },
}

impl Config {
    /// Checks the configuration. A node built from an invalid one may misbehave or panic.
    ///
    /// # Errors
    ///
    /// Returns the first problem found.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if self.node == NodeId(0) {
            return Err(ConfigError::NodeZero);
        }
        if self.start.incarnation == 0 {
            return Err(ConfigError::IncarnationZero);
        }
        let mut peers = self.neighbours.iter().chain(&self.sample).map(|peer| peer.node);
        if let Some(node) = peers.find(|node| *node == self.node || *node == NodeId(0)) {
            return Err(ConfigError::Peer { node });
        }
        self.limits.validate()?;
        self.timing.validate()
    }
}

/// Declares a struct of options of type `$kind`, with its `Default` and a `list` method for
/// validation.
///
/// Each option is written `name = default;` or `name = default, at most maximum;`. Without its own
/// maximum it gets `$default_most`. An option preceded by `and` states its own type, and is not
/// validated.
macro_rules! table {
    (
        $(#[$about:meta])+ $table:ident: $kind:ty, at most $default_most:expr;
        $($(#[$doc:meta])+ $name:ident = $default:expr $(, at most $most:expr)?;)*
        $(and $(#[$other_doc:meta])+ $other:ident: $other_kind:ty = $other_default:expr;)*
    ) => {
        $(#[$about])+
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
        // Files written by earlier releases lack newer fields.
        #[serde(default)]
        pub struct $table {
            $($(#[$doc])+ pub $name: $kind,)*
            $($(#[$other_doc])+ pub $other: $other_kind,)*
        }

        impl Default for $table {
            fn default() -> Self {
                Self { $($name: $default,)* $($other: $other_default,)* }
            }
        }

        impl $table {
            /// Returns the name, value and maximum of each option.
            fn list(&self) -> Vec<(&'static str, $kind, $kind)> {
                // `[…][0]` is the option's own maximum if it has one, and otherwise the default.
                vec![$((stringify!($name), self.$name, [$($most,)? $default_most][0]),)*]
            }
        }
    };
}

/// The largest UDP payload over IPv4: 65,535 bytes minus the IP (20) and UDP (8) headers.
pub const UDP_PAYLOAD_BYTES_MAX: usize = 65_507;

/// The highest relay limit (`--relays`): copies of one message that a node may send per link.
pub const RELAYS_MAX: u8 = 16;

/// The longest batch time; see [`NodeOptions::batch`].
pub const BATCH_MAX: Duration = Duration::from_secs(1);

table! {
    /// Bounds on a node's memory and traffic.
    ///
    /// Every limit at which something is refused, dropped or truncated has a counter. Unless stated
    /// otherwise, a limit accepts values from 1 to 2³² − 1.
    Limits: usize, at most LIMIT_MAX;

    /// Maximum payload of a message, in bytes.
    ///
    /// A longer message is refused when submitted; from a peer it is dropped and counted in
    /// `dropped_oversize`. At most 16,777,216 (16 MiB). A message above 60,000 bytes must also fit
    /// a sixteenth of `retained_bytes_max`.
    ///
    /// Default: 4,194,304. Counter: `limit_text_refused`.
    text_bytes_max = 4 << 20, at most MESSAGE_BYTES_MAX;
    /// Maximum payload in bytes of a short message, which is sent whole over every link.
    ///
    /// Each node gets a longer one about once, pushed in parts or chunks, or else fetched, which
    /// costs one more RTT. Between hosts, a short message must also fit one packet, which holds about
    /// 1,070 bytes of payload. At most 60,000.
    ///
    /// Default: 1,200.
    short_text_bytes_max = 1_200, at most MEDIUM_BYTES_MAX;
    /// Maximum size in bytes of a datagram that packs several frames. A single frame may exceed it.
    ///
    /// Larger datagrams need fewer system calls. A packet to another host never exceeds 1,200
    /// bytes, because a path may drop IP fragments. At most 65,507; typically 1,200 to 32,768.
    ///
    /// Default: 32,768.
    packed_datagram_bytes_max = 32_768, at most UDP_PAYLOAD_BYTES_MAX;
    /// Maximum unacknowledged messages to any neighbour that keeps up (the send window). At the
    /// limit, senders wait.
    ///
    /// Higher values keep a fast network busy; lower values apply back-pressure sooner. Typically
    /// 64 to 1,024.
    ///
    /// Default: 256. Counter: `limit_in_flight_held_up`.
    in_flight_max = 256;
    /// Maximum nodes recorded in a message's path. A longer path loses its middle, but keeps both
    /// ends and its hop count.
    ///
    /// Each node adds 1 to 5 bytes to every copy. A value of 1 is treated as 2. Typically 16 to
    /// 1,024.
    ///
    /// Default: 1,024. Counter: `limit_paths_cut`.
    path_nodes_max = 1_024;
    /// Maximum paths kept per message. The first, a shortest and a longest are always kept.
    ///
    /// More paths show more of the network and use more memory. The default keeps all of them: 16
    /// relays × `neighbours_max`. Values above 65,535 are treated as 65,535.
    ///
    /// Default: 4,096. Counter: `limit_paths_dropped`.
    paths_max = 4_096;
    /// Maximum messages retained. At the limit, the oldest are evicted.
    ///
    /// Higher values give slow neighbours more time and new nodes more history, and use more
    /// memory. The minimum is 16 per node in the network, capped at the default. Typically 1,000 to
    /// 1,000,000.
    ///
    /// Default: 100,000. Counter: `limit_messages_evicted`.
    messages_max = 100_000;
    /// Maximum bytes retained for payloads, paths and counts. At the limit, the oldest messages are
    /// evicted.
    ///
    /// The trade-off is that of `messages_max`. It must hold 16 messages of up to 60,000 bytes,
    /// and three per node in the network, capped at the default. If `text_bytes_max` is above its
    /// default, it must hold 16 of those. Incomplete messages take up to half as much again. There
    /// is no maximum; typically 1 MiB to 1 GiB.
    ///
    /// Default: 67,108,864. Counter: `limit_bytes_evicted`.
    retained_bytes_max = 64 << 20, at most usize::MAX;
    /// Maximum senders whose message ids are remembered, and maximum holes in those ids. At the
    /// limit, the oldest senders are forgotten and the oldest holes are closed.
    ///
    /// Each start of a node that sends is a new sender. Ids must outlive their messages, so the node
    /// uses `messages_max`, or 2.5 times the senders of its stored messages, if that is more. The
    /// counter counts offers of missing messages that had to wait; no message is refused.
    ///
    /// Default: 100,000. Counter: `limit_ranges_refused`.
    id_ranges_max = 100_000;
    /// Maximum neighbours. Further links are refused.
    ///
    /// Each neighbour costs heartbeats, memory and a copy of every message. Allow at least twice
    /// the topology's highest degree.
    ///
    /// Default: 256. Counter: `limit_neighbours_refused`.
    neighbours_max = 256;
    /// Size of the random sample of other nodes. A new entry replaces an old one.
    ///
    /// A larger sample is more likely to contain a live node when all neighbours fail, for a few
    /// bytes per entry. The same number of unresponsive nodes is remembered and retried. This is
    /// the cache of Cyclon (Voulgaris, Gavidia, van Steen 2005). Typically 8 to 64.
    ///
    /// Default: 16.
    sample_max = 16;
    /// Maximum missing messages requested from one peer at a time.
    ///
    /// Above 32, a node requests only twice what the peer delivers in an RTT. This limit bounds the
    /// memory for that, and the messages fetched per RTT.
    ///
    /// Default: 4,096.
    wanted_per_peer_max = 4_096;
    /// Maximum bytes of copies sent at once in response to a neighbour's strategy, such as a pull.
    /// A single message may exceed it.
    ///
    /// The rest is left to repair and counted in `limit_repair_replies_cut`. Typically 8 KiB to 128
    /// KiB.
    ///
    /// Default: 65,536.
    repair_reply_bytes_max = 64 << 10;
    /// Maximum requested messages queued for sending. The peer requests the rest again.
    ///
    /// Higher values avoid repeated requests, for a few bytes per entry. Allow
    /// `wanted_per_peer_max` for each neighbour that may be catching up at the same time.
    ///
    /// Default: 16,384. Counter: `limit_repair_replies_cut`.
    repair_replies_max = 16_384;
    /// Maximum remembered peers that are not neighbours, such as dead ones. At the limit, the least
    /// useful and longest silent is forgotten.
    ///
    /// A forgotten neighbour has to reconnect by itself. Typically 32 to 1,024.
    ///
    /// Default: 64. Counter: `limit_contacts_dropped`.
    contacts_max = 64;
    /// Maximum datagrams held by injected delays. Further ones are dropped.
    ///
    /// Allow the send rate times the delay. It uses no memory unless faults are injected.
    ///
    /// Default: 10,000. Counter: `limit_delayed_dropped`.
    delayed_datagrams_max = 10_000;
    /// Maximum concurrent aggregations. The node takes no part in further ones.
    ///
    /// Each uses a few kilobytes and counts until its last round would have ended. Typically 16 to
    /// 256.
    ///
    /// Default: 64. Counter: `limit_aggregations_refused`.
    aggregations_max = 64;
    /// Maximum concurrent connections to the control port. Further clients retry, then report that
    /// the node is busy.
    ///
    /// Each uses a thread and a file descriptor. The program that runs the node enforces this
    /// limit. Typically 16 to 1,024.
    ///
    /// Default: 256. Counter: `limit_connections_refused`.
    control_connections_max = 256;
}

/// The highest value of [`Limits::text_bytes_max`]: 16 MiB.
pub const MESSAGE_BYTES_MAX: usize = 16 << 20;
/// The longest *medium* payload; a longer one is *large*. It still fits one UDP datagram with the
/// header, tag and path, so it is also the longest that a peer without chunks can receive.
pub(crate) const MEDIUM_BYTES_MAX: usize = 60_000;

/// The minimum number of messages that a node must be able to retain, per node in the network. With
/// this and the next minimum, `tests/sim/send_window.rs` loses nothing when all nodes start sending
/// at once under 40 % loss.
const MESSAGES_PER_NODE_MIN: usize = 16;
/// The minimum number of maximum-size payloads that a node must be able to retain, per node in the
/// network.
const PAYLOADS_PER_NODE_MIN: usize = 3;
/// Minimum retention in maximum-size payloads, however small the network is.
const PAYLOADS_MIN: usize = Limits::SHARES;
/// The approximate memory used by a message apart from its payload.
const MESSAGE_OVERHEAD_BYTES: usize = 1_000;

/// The smallest peer sample with which the scenarios of `sim/src/hostile` converge.
const SAMPLE_MIN: usize = 8;
/// The smallest number of messages per repair request with which those scenarios converge.
const REQUEST_MIN: usize = 16;

/// The default maximum, chosen so that the product of two limits cannot overflow.
const LIMIT_MAX: usize = u32::MAX as usize;

impl Limits {
    /// The retention has this many *shares*. One sender may have a share of it outstanding, such as
    /// in a request or a window, so that its later messages cannot evict those.
    #[doc(hidden)]
    pub const SHARES: usize = 16;

    /// Returns the messages in a [share](Self::SHARES) of the retention.
    #[doc(hidden)]
    #[must_use]
    pub fn share_messages(&self) -> usize {
        self.messages_max / Self::SHARES
    }

    /// Returns the bytes in a [share](Self::SHARES) of the retention.
    #[doc(hidden)]
    #[must_use]
    pub fn share_bytes(&self) -> usize {
        self.retained_bytes_max / Self::SHARES
    }

    /// Returns about how much of the retention a message with this much payload takes.
    #[doc(hidden)]
    #[must_use]
    pub const fn record_bytes(payload_bytes: usize) -> usize {
        payload_bytes + 320
    }

    /// Returns the longest payload that a node accepts. This is `text_bytes_max`, unless
    /// `retained_bytes_max` is too low to hold 16 such payloads. Low retention never reduces it
    /// below 60,000 bytes.
    #[must_use]
    pub fn message_bytes_max(&self) -> usize {
        self.text_bytes_max.min((self.retained_bytes_max / PAYLOADS_MIN).max(MEDIUM_BYTES_MAX))
    }

    /// The least capacity of the ledger: enough for a whole store of a peer with the same limits.
    pub(crate) fn ledger_max(&self) -> usize {
        self.id_ranges_max.max(self.messages_max)
    }

    /// The most messages to request at once: no more than a peer with the same limits would queue.
    pub(crate) fn request_max(&self) -> usize {
        self.wanted_per_peer_max.min(self.repair_replies_max)
    }

    /// Checks the limits for a single node.
    ///
    /// # Errors
    ///
    /// Returns the first problem found.
    pub fn validate(&self) -> Result<(), ConfigError> {
        self.validate_for(1)
    }

    /// Checks the limits for a network of `nodes` nodes. Larger networks need more retention,
    /// because more nodes may send at the same time.
    ///
    /// # Errors
    ///
    /// Returns the first problem found.
    pub fn validate_for(&self, nodes: u32) -> Result<(), ConfigError> {
        for (limit, value, most) in self.list() {
            if value == 0 {
                return Err(ConfigError::Zero { limit });
            }
            if value > most {
                let value = value as u64;
                let most = most as u64;
                return Err(ConfigError::TooLarge { limit, value, most });
            }
        }

        let nodes = nodes as usize;
        let defaults = Self::default();
        // The minimums for `messages_max` and `retained_bytes_max` grow with the network, but are
        // capped at the defaults. The defaults are therefore valid for any size. This is acceptable
        // because, in a very large network, it is rare for all nodes to start sending at once.
        let messages_min = nodes.saturating_mul(MESSAGES_PER_NODE_MIN).min(defaults.messages_max);
        let bytes_min = if self.text_bytes_max > defaults.text_bytes_max {
            // A raised payload limit needs retention to match. Up to the default, low retention
            // lowers `message_bytes_max` instead.
            self.text_bytes_max * PAYLOADS_MIN
        } else {
            let payloads = nodes.saturating_mul(PAYLOADS_PER_NODE_MIN).max(PAYLOADS_MIN);
            let bytes_each = self.text_bytes_max.min(MEDIUM_BYTES_MAX) + MESSAGE_OVERHEAD_BYTES;
            payloads.saturating_mul(bytes_each).min(defaults.retained_bytes_max)
        };

        let lost = "messages in flight could be lost";
        let slow = "repair could take minutes";
        for (limit, value, least, harm) in [
            ("messages_max", self.messages_max, messages_min, lost),
            ("retained_bytes_max", self.retained_bytes_max, bytes_min, lost),
            ("sample_max", self.sample_max, SAMPLE_MIN, "isolated nodes could not reconnect"),
            ("contacts_max", self.contacts_max, SAMPLE_MIN, "dead neighbours would be forgotten"),
            ("wanted_per_peer_max", self.wanted_per_peer_max, REQUEST_MIN, slow),
            ("repair_replies_max", self.repair_replies_max, REQUEST_MIN, slow),
        ] {
            if value < least {
                let value = value as u64;
                let least = least as u64;
                return Err(ConfigError::TooSmall { harm, limit, value, least });
            }
        }
        Ok(())
    }
}

table! {
    /// A node's timeouts and intervals, measured on the monotonic clock.
    ///
    /// Every interval accepts values from 1 ms to about 136 years, and a `_min` must not exceed its
    /// `_max`. Typical ranges assume RTTs of up to a few tens of milliseconds. Defaults that cite
    /// no source are this crate's own choice.
    Timing: Duration, at most INTERVAL_MAX;

    /// Minimum interval between heartbeats, which carry a summary of the known messages (Trickle's
    /// Imin, RFC 6206).
    ///
    /// Shorter values detect differences sooner and cost more datagrams while any remain. Typically
    /// 20 ms to 1 s.
    ///
    /// Default: 100ms.
    summary_interval_min = Duration::from_millis(100);
    /// Maximum interval between heartbeats, reached when the network is idle (Trickle's Imax).
    ///
    /// Longer values reduce idle traffic and need a longer `suspect_after`. Typically 500 ms to 1
    /// min.
    ///
    /// Default: 1250ms.
    summary_interval_max = Duration::from_millis(1_250);
    /// How long a new message is listed by id in summaries, so that one in transit is not mistaken
    /// for a missing one.
    ///
    /// Longer values enlarge summaries; shorter ones cause false alarms. Allow a few times the
    /// duration of a flood.
    ///
    /// Default: 500ms.
    recent_window = Duration::from_millis(500);
    /// Minimum margin for a late acknowledgement. A neighbour is probed about a message after the
    /// smoothed acknowledgement time plus four times its variation (RFC 6298), or plus this margin
    /// if that is larger.
    ///
    /// Shorter values cause spurious probes after scheduling delays; longer ones repair losses
    /// later. Typically 1 ms, about the timer resolution, to 100 ms.
    ///
    /// Default: 1ms.
    ack_timeout_min = Duration::from_millis(1);
    /// Maximum wait for an acknowledgement before probing the neighbour. On a path where 16 RTTs
    /// take longer, they are the maximum instead.
    ///
    /// On a large ring, an acknowledgement takes a full lap. Shorter values cause spurious probes;
    /// longer ones detect losses later and let a distant broken link stall senders for as long.
    /// Typically 1 s to 1 min.
    ///
    /// Default: 2s.
    ack_timeout_max = Duration::from_secs(2);
    /// Wait for the first acknowledgements, before any has been timed. On a path where 16 RTTs take
    /// longer, the node waits for those. Until the RTT is known, it waits for `ack_timeout_max`.
    ///
    /// Shorter values cause spurious probes for the first messages; longer ones detect their loss
    /// later.
    ///
    /// Default: 100ms.
    ack_timeout_initial = Duration::from_millis(100);
    /// Maximum backoff between probes about an unacknowledged message, unless the RTT is longer.
    ///
    /// Longer values send less over a dead link; shorter ones notice its recovery sooner. Typically
    /// 500 ms to 10 s.
    ///
    /// Default: 1s.
    ack_retry_max = Duration::from_secs(1);
    /// Wait for the reply to a listing of known ids before resending the listing. A long RTT
    /// extends it.
    ///
    /// A listing takes about 10 kB, so resending is expensive, but a lost one delays repair by this
    /// long. Typically 100 ms to 5 s.
    ///
    /// Default: 500ms.
    listing_timeout = Duration::from_millis(500);
    /// Silence after which a neighbour is suspected and probed. A long RTT is added to it.
    ///
    /// Shorter values detect failures sooner and probe live nodes more often. Keep it above
    /// `summary_interval_max`, or idle neighbours are always suspected. The gap timeout follows it. Typically up to 1 min.
    ///
    /// Default: 2s.
    suspect_after = Duration::from_millis(2_000);
    /// Interval between probes of a suspected neighbour.
    ///
    /// Multiplied by `probes`, it is the time until a suspect is declared dead. If the RTT is
    /// longer than the interval, twice the RTT is added to that time. Typically up to 1 s.
    ///
    /// Default: 160ms.
    probe_interval = Duration::from_millis(160);
    /// Wait for the first datagram from a new neighbour.
    ///
    /// If too short, a network that starts slowly loses links; if too long, a node that never
    /// starts is noticed late. Allow the time between the first and the last node's start, up to
    /// minutes.
    ///
    /// Default: 30s.
    first_contact_timeout = Duration::from_secs(30);
    /// Wait for a node asked to replace a dead neighbour, before trying the next one.
    ///
    /// Shorter values heal large gaps sooner but give up on slow nodes. Typically a few times
    /// `summary_interval_min`, up to 10 s.
    ///
    /// Default: 1500ms.
    stand_in_timeout = Duration::from_millis(1_500);
    /// How long a dropped link stays down unless the peer requests it again.
    ///
    /// Keep it above the longest datagram delay, or a late heartbeat restores the link. Typically 1
    /// s to 1 min.
    ///
    /// Default: 10s.
    unlinked_memory = Duration::from_secs(10);
    /// How long a leaving node waits for its messages to be acknowledged.
    ///
    /// If too short, neighbours may miss its last messages; if too long, a dead neighbour delays
    /// its exit. Typically 100 ms to 10 s.
    ///
    /// Default: 1s.
    leave_timeout = Duration::from_secs(1);
    /// Tick delay after which a node assumes that it was paused itself, and restarts its
    /// neighbours' timeouts (Lifeguard, Dadgar et al. 2018).
    ///
    /// Shorter values trigger on brief scheduling delays and slow down failure detection; longer
    /// ones blame neighbours for the node's own pauses. Typically 100 ms to half of
    /// `suspect_after`.
    ///
    /// Default: 500ms.
    late_tick = Duration::from_millis(500);
    /// Minimum interval between probes of a dead peer.
    ///
    /// Shorter values notice its return sooner and cost more datagrams. Typically 500 ms to 10 s.
    ///
    /// Default: 1s.
    dead_probe_interval_min = Duration::from_secs(1);
    /// Maximum interval between probes of a dead peer.
    ///
    /// After a long partition, a link may take this long to return. Longer values waste less on
    /// peers that never do. Typically 10 s to 10 min.
    ///
    /// Default: 30s.
    dead_probe_interval_max = Duration::from_secs(30);
    /// Interval between exchanges of sample entries with a random node that is not a neighbour.
    ///
    /// Shorter values keep the sample fresher and heal partitions sooner, for a few datagrams per
    /// exchange. Typically 1 s to 1 min.
    ///
    /// Default: 12s.
    shuffle_interval = Duration::from_secs(12);
    and
    /// Unanswered probes after which a suspect is declared dead (SWIM, Das et al. 2002). If other
    /// nodes still hear from it, the link is dropped after three times as many.
    ///
    /// Fewer probes detect failures sooner and make more mistakes: at 20 % loss, one round trip
    /// fails 36 % of the time, and twelve in a row about five times in a million. Typically 3 to
    /// 20.
    ///
    /// Default: 12.
    probes: u32 = 12;
}

impl Timing {
    /// How long it takes until a neighbour's failure is listed: suspicion, the probes and the grace period.
    pub(crate) fn detection_time(&self) -> Duration {
        self.suspect_after * 5 / 2
    }

    /// Checks the range of each interval, and that no `_min` exceeds its `_max`.
    ///
    /// # Errors
    ///
    /// Returns the first problem found.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let all = self.list();
        for &(interval, value, most) in &all {
            if value.is_zero() {
                return Err(ConfigError::Zero { limit: interval });
            }
            if value < INTERVAL_MIN {
                return Err(ConfigError::TooShort { interval, value });
            }
            if value > most {
                return Err(ConfigError::TooLong { interval, value, most });
            }
        }

        // Compare each interval named `x_min` with `x_max`, if that exists.
        for &(min_name, low, _) in &all {
            let Some(stem) = min_name.strip_suffix("_min") else { continue };
            let counterpart = all.iter().find(|(name, ..)| name.strip_suffix("_max") == Some(stem));
            if let Some(&(max_name, high, _)) = counterpart
                && low > high
            {
                return Err(ConfigError::Order { least: min_name, low, most: max_name, high });
            }
        }
        Ok(())
    }
}

/// The minimum interval. A shorter periodic timer would make the node spin.
const INTERVAL_MIN: Duration = Duration::from_millis(1);

/// The maximum interval, about 136 years, which can be multiplied without overflow.
const INTERVAL_MAX: Duration = Duration::from_secs(u32::MAX as u64);

#[cfg(test)]
mod tests {
    use super::*;

    fn validated(change: impl Fn(&mut Config)) -> Result<(), ConfigError> {
        let mut config = Config::new(NodeId(1), crate::testing::start(1), Key([1; 32]), 1);
        change(&mut config);
        config.validate()
    }

    #[test]
    fn defaults_are_valid() {
        assert_eq!(validated(|_| ()), Ok(()));
    }

    #[test]
    fn an_invalid_option_is_rejected_with_its_name_and_bound() {
        let rejects = |change: fn(&mut Config), fragments: &[&str]| {
            let error = validated(change).unwrap_err().to_string();
            assert!(fragments.iter().all(|fragment| error.contains(fragment)), "{error}");
        };
        assert_eq!(validated(|c| c.node = NodeId(0)), Err(ConfigError::NodeZero));
        assert_eq!(validated(|c| c.start.incarnation = 0), Err(ConfigError::IncarnationZero));

        rejects(|c| c.limits_mut().paths_max = 0, &["paths_max", "zero"]);
        rejects(
            |c| c.limits_mut().text_bytes_max = MESSAGE_BYTES_MAX + 1,
            &["text_bytes_max", "16777216", "16777217"],
        );
        rejects(|c| c.limits_mut().retained_bytes_max = 8, &["retained_bytes_max", "976000", "8"]);
        rejects(|c| c.limits_mut().messages_max = 15, &["messages_max", "at least 16"]);
        assert_eq!(validated(|c| c.limits_mut().messages_max = 16), Ok(()));

        rejects(|c| c.timing_mut().late_tick = Duration::ZERO, &["late_tick", "zero"]);
        rejects(|c| c.timing_mut().late_tick = Duration::MAX, &["late_tick", "at most"]);
        rejects(
            |c| c.timing_mut().probe_interval = Duration::from_micros(999),
            &["probe_interval", "999µs", "1ms"],
        );
        rejects(
            |c| c.timing_mut().ack_timeout_min = Duration::from_secs(11),
            &["ack_timeout_min", "11s", "ack_timeout_max", "2s"],
        );

        let peer = |node| PeerAddr { node: NodeId(node), addr: ([127, 0, 0, 1], 1).into() };
        let invalid = |node| Err(ConfigError::Peer { node: NodeId(node) });
        assert_eq!(validated(|c| c.neighbours.push(peer(1))), invalid(1));
        assert_eq!(validated(|c| c.sample.push(peer(0))), invalid(0));
    }
}

//! [`NodeOptions`]: the options of a node that [`Config`](crate::Config) has no field for.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The options that [`Node::set_options`](crate::Node::set_options) applies.
///
/// Later releases add fields, so store it in a format that has field names, such as JSON. Missing
/// fields then take their defaults, and unknown ones are ignored.
///
/// ```
/// # use std::time::Duration;
/// let mut options = gossip_protocol::NodeOptions::default();
/// options.batch = Duration::from_millis(20);
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct NodeOptions {
    /// What the node does when a neighbour is so far behind that messages it lacks will soon be
    /// evicted.
    pub slow_peers: SlowPeers,
    /// How long short messages and their acknowledgements wait on each link, so that they share
    /// datagrams. Zero, the default, turns batching off. Times above
    /// [`BATCH_MAX`](crate::BATCH_MAX) are capped.
    ///
    /// A batch leaves early when it fills a datagram, or when an urgent frame goes to that peer.
    /// All nodes of a network should have the same time.
    pub batch: Duration,
    /// How long the node waits for a missing message that no reachable node can supply, before it
    /// reports a gap. The sender's later messages are held back meanwhile. The actual wait is up to
    /// twice this, and longer on paths with a long RTT. While the node has no live neighbour, it is up
    /// to 60 times this; see also [`NodeOptions::partition_wait`]. It ends early if the node would
    /// otherwise evict the later messages.
    ///
    /// A shorter timeout reports gaps for messages that would still have arrived. The default is
    /// 5 s, and values below 10 ms count as 10 ms. A timeout of 5 s or more is raised to 2.5 times
    /// [`Timing::suspect_after`](crate::Timing::suspect_after), the time to notice a partition, unless
    /// the partition wait is off.
    pub gap_timeout: Duration,
    /// The age at which a message is evicted, measured from when it was sent. Copies carry their
    /// age, and a message that is already too old on arrival becomes a gap. By default, only the
    /// limits on messages and bytes cause evictions.
    pub retention_age: Option<Duration>,
    /// Whether the node passes on the messages of others. The default is `true`.
    ///
    /// A node that does not relay models a free rider. It receives, acknowledges and sends its own
    /// messages, but supplies no other message, not even for repair. Nodes that only it connects
    /// to the rest may therefore miss messages. Change this only before the node's first input.
    pub relaying: bool,
    /// Whether the node keeps a [member table](crate::members). With `None`, the default, the
    /// driver decides: a bare [`Node`](crate::Node) keeps no table, and a node that the node crate
    /// builds keeps one. All nodes of a network should have the same value.
    pub member_table: Option<bool>,
    /// The node counts as [cut off](crate::Connectivity::CutOff) while it knows of fewer live
    /// members than this, itself included. With more than half of the cluster, at most one side of a
    /// partition stays caught up. Without a member table, only neighbours count. The default is 1.
    pub min_members: usize,
    /// How long a node that finds no running cluster waits to be found by one, before it counts as
    /// caught up. Running members poll their seeds often enough for that, so all nodes of a network
    /// should have the same time. The default is 7.5 s, and times above an hour are capped.
    pub discovery_time: Duration,
    /// The longest wait for a missing message while a member that may hold it is unreachable. That
    /// member may be behind a partition, or may have crashed. The sender's later messages are held
    /// back meanwhile.
    ///
    /// `None`, the default, means 60 [gap timeouts](NodeOptions::gap_timeout). Zero turns the wait
    /// off, which suits a cache: it would rather have its gap. A node without a live neighbour waits
    /// for 60 gap timeouts in any case, or for this time if that is longer, and so does a stalled
    /// transfer. Times above a day are capped.
    pub partition_wait: Option<Duration>,
    /// How long a node with a data directory lets messages accumulate before it commits them. No send
    /// then waits for the disk, so a crash of all holders loses what this time and one commit cover.
    /// A disk that falls 5 s further behind holds the senders.
    ///
    /// Zero, the default, makes each send wait for its commit. The limit is a minute. Only the node
    /// crate uses this, because a [`Node`](crate::Node) has no disk.
    pub commit_interval: Duration,
}

impl NodeOptions {
    pub(crate) const DEFAULT: Self = Self {
        slow_peers: SlowPeers::Wait,
        batch: Duration::ZERO,
        gap_timeout: Duration::from_secs(5),
        retention_age: None,
        relaying: true,
        member_table: None,
        min_members: 1,
        discovery_time: Duration::from_millis(7_500),
        partition_wait: None,
        commit_interval: Duration::ZERO,
    };

    /// The longest [`NodeOptions::discovery_time`]. Not a stable API.
    #[doc(hidden)]
    pub const DISCOVERY_TIME_MAX: Duration = Duration::from_secs(3_600);

    /// The longest [`NodeOptions::partition_wait`]. Not a stable API.
    #[doc(hidden)]
    pub const PARTITION_WAIT_MAX: Duration = Duration::from_secs(24 * 3_600);

    /// The longest [`NodeOptions::commit_interval`]. Not a stable API.
    #[doc(hidden)]
    pub const COMMIT_INTERVAL_MAX: Duration = Duration::from_secs(60);

    /// The options that decide about gaps and expiry.
    pub(crate) fn delivery(&self) -> (Duration, Option<Duration>, Option<Duration>) {
        (self.gap_timeout, self.partition_wait, self.retention_age)
    }
}

impl Default for NodeOptions {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// What a node does when a neighbour is about to fall out of retention.
///
/// Until then a slow neighbour reads from the store at its own pace and delays nobody.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub enum SlowPeers {
    /// Hold all senders until the neighbour catches up or is declared dead. A node that is cut off
    /// likewise holds its senders before it evicts a message that only it has.
    #[default]
    Wait,
    /// Keep accepting messages. The neighbour misses those that are evicted before it has them.
    Skip,
}

//! A node's history on disk, and how far its followers are behind.

use std::time::Duration;

use super::statistic::with_statistics;

with_statistics! {
    #[derive(Clone, Copy, Debug, Default)]
    pub(crate) struct HistoryStatus {
        /// The size of the history in the data directory.
        pub history_bytes: u64 as Gauge,
        /// The size up to which the history can grow, by its limit and the free space; 0 if the node keeps none.
        pub history_limit_bytes: u64 as Gauge,
        /// 1 if the history is nearly full at a size that the free space sets, below `--history-bytes-max`.
        pub is_history_limited_by_disk: u64 as Gauge,
        /// Messages in the history.
        pub history_messages: u64 as Gauge,
        /// The age of the oldest message in the history.
        pub history_age_us: u64 as Gauge,
        /// Messages that the history lacks, and that the node is fetching or asking other members for.
        pub history_missing_messages: u64 as Gauge,
        /// Messages that the history lacks, because no reachable member had them. Those that all had dropped before it began do not count.
        pub history_unobtainable_messages: u64 as Gauge,
        /// Older messages that another member has, and for which the history has no room.
        pub history_excluded_messages: u64 as Gauge,
        /// Absent members whose histories the node waits for.
        pub history_absent_members: u64 as Gauge,
        /// 1 if the node keeps a history, and has all that the other members have within `--history-bytes-max`.
        pub is_history_whole: u64 as Gauge,
        /// Messages that were fetched from the history of other members.
        pub history_messages_fetched: u64 as Counter,
        /// Messages that could not be read back from the history.
        pub history_messages_damaged: u64 as Counter,
        /// Followers that are connected to this node.
        pub followers: u64 as Gauge,
        /// The most messages, on any topic, that a connected follower has yet to handle or skip.
        pub follower_lag_messages: u64 as Gauge,
        /// The age of the oldest message that a connected follower has yet to handle or skip.
        pub follower_lag_us: u64 as Gauge,
    }
}

/// A node's followers, and the largest lags among them. Not a stable API.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FollowerLag {
    /// Their number.
    pub followers: u64,
    /// In messages.
    pub messages: u64,
    /// In time.
    pub time: Duration,
}

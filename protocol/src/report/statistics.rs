//! [`Statistics`]: all counters and gauges of a node, by name.
//!
//! To add a statistic, declare it in [`Recorded`], and update `fx.counters.<name>` where the event
//! happens. A driver updates it through `Node::recorded`. It then appears in JSON, Prometheus and
//! surveys. The other statistics are fields of reports whose wire format is frozen, or are computed
//! from those reports.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::delivery::DeliveryStatus;
use super::history::HistoryStatus;
use super::security::SecurityStatus;
use super::statistic::{Kind, Reading, Statistic, derived_statistics, with_statistics};
use super::traffic::TrafficCounters;
use super::transport::{TransportCounters, TransportStatus};
use super::{Counters, PeerState, Status};

/// The counters and gauges of one node, by name.
///
/// It is serialised as a map from names to values, so it can travel between releases. Unknown names
/// are skipped, and a statistic that the other release lacks has no value here.
///
/// ```
/// # fn print(node: &gossip_protocol::Node) {
/// for (statistic, value) in node.statistics().iter() {
///     println!("{} = {value}: {}", statistic.name(), statistic.help());
/// }
/// # }
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Statistics(Vec<(Statistic, u64)>);

with_statistics! {
    /// The statistics that a node updates as it runs. It dereferences to [`Counters`], which holds
    /// those whose layout is fixed by an earlier release.
    ///
    /// Declare a new one as `pub name: u64 as Counter,` or `as Gauge`, with its help as the doc
    /// comment. End the name of a time in `_us`, which Prometheus gets as seconds.
    #[doc(hidden)]
    #[derive(Debug, Default)]
    pub(crate) struct Recorded {
        released: Counters,
        /// Senders forgotten to stay within the limit on id ranges.
        pub senders_forgotten: u64 as Counter,
        /// Messages refused, and reported as a gap, because they are as old as forgotten ones.
        pub messages_behind_horizon: u64 as Counter,
        /// Topics that have a retained value, or had one that was cleared.
        pub retained_topics: u64 as Gauge,
        /// Retained topics whose current value this node lacks.
        pub retained_topics_unknown: u64 as Gauge,
        /// Retained values dropped because concurrent senders exceeded a limit fourfold.
        pub retained_topics_dropped: u64 as Counter,
        /// How far the wall clock is ahead of those of most neighbours, at least.
        pub clock_ahead_us: u64 as Gauge,
        /// How far the wall clock is behind those of most neighbours, at least.
        pub clock_behind_us: u64 as Gauge,
        /// How far new order stamps are ahead of the wall clock; 0 if by less than 0.1 s.
        pub stamp_lead_us: u64 as Gauge,
        /// 1 if the node has caught up with the cluster's messages, retained values and members.
        pub is_caught_up: u64 as Gauge,
        /// Live members in the member table, including this node; 0 without a table.
        pub live_members: u64 as Gauge,
        /// Failed members in the member table.
        pub failed_members: u64 as Gauge,
        /// Members that have failed or not been heard of since a restart, and have neither left nor been forgotten.
        pub missing_members: u64 as Gauge,
        /// Records of members that were dropped because the member table was full.
        pub members_dropped: u64 as Counter,
        /// Copies that the flood sent without their payload, because the path was full or the peer behind.
        pub copies_announced: u64 as Counter,
        /// Repairs sent that included the payload. One in chunks counts with its last chunk.
        pub repair_payloads_sent: u64 as Counter,
        /// Copies and chunks that were cut into parts, so that they span datagrams.
        pub frames_cut: u64 as Counter,
        /// Bursts that were encrypted as one datagram, and sent in pieces.
        pub trains_sent: u64 as Counter,
        /// Copies, chunks and trains of which only some parts arrived in time. They are recovered like lost ones.
        pub unfinished_frames_dropped: u64 as Counter,
        /// Senders whose messages have waited over two gap timeouts for members behind a possible partition.
        pub partition_waits: u64 as Gauge,
        /// 1 while senders are held because the disk is too far behind the commit interval.
        pub senders_held_for_disk: u64 as Gauge,
        /// 1 while senders are held because the node is or was cut off, and only it has most of its messages.
        pub senders_held_for_only_copies: u64 as Gauge,
        /// Times that missing messages were given up because those behind them filled the waiting room.
        pub limit_waiting_room_gaps: u64 as Counter,
        /// The age of the oldest message that is not in the data directory yet; 0 if there is none.
        pub unsaved_age_us: u64 as Gauge,
        /// The commit interval; 0 if each send waits for the disk, or there is no data directory.
        pub commit_interval_us: u64 as Gauge,
    }
}

derived_statistics! {
    OF_STATUS(status: Status) {
        /// Neighbours heard from recently.
        alive_neighbours as Gauge = count_peers(status, PeerState::Alive),
        /// Neighbours suspected of having failed.
        suspected_neighbours as Gauge = count_peers(status, PeerState::Suspected),
        /// Other nodes known to this node.
        known_nodes as Gauge = status.known_nodes,
        /// Messages stored.
        retained_messages as Gauge = status.messages,
        /// Bytes used by stored messages.
        retained_bytes as Gauge = status.retained_bytes,
        /// Messages known to exist but not yet received.
        missing_messages as Gauge = status.missing,
        /// Unacknowledged messages, summed over all links.
        in_flight_messages as Gauge = sum(&status.peers, |peer| peer.in_flight.into()),
    }
}

derived_statistics! {
    OF_TRANSPORT(status: TransportStatus) {
        /// Bytes that occupy congestion windows, summed over all links.
        in_flight_bytes as Gauge = sum(&status.links, |link| link.in_flight_bytes),
        /// Congestion windows, summed over the links with more than light traffic.
        congestion_window_bytes as Gauge = sum(&status.links, |link| link.window_bytes),
        /// Messages that wait for a congestion window, summed over all links.
        queued_messages as Gauge = sum(&status.links, |link| link.queued_messages),
        /// Neighbours that are so far behind that senders are held for them.
        slow_neighbours as Gauge = status.waiting_for.len() as u64,
        /// 1 while senders are held for a slow node anywhere in the network, otherwise 0.
        senders_held as Gauge = status.senders_held.into(),
    }
}

derived_statistics! {
    OF_TRAFFIC(traffic: TrafficCounters) {
        /// Datagrams sent with a payload from the strategy, or with a chunk.
        traffic_payload_datagrams as Counter = traffic.payload.datagrams,
        /// Bytes of the datagrams sent with a payload from the strategy, or with a chunk.
        traffic_payload_bytes as Counter = traffic.payload.bytes,
        /// Datagrams sent for repair.
        traffic_repair_datagrams as Counter = traffic.repair.datagrams,
        /// Bytes of the datagrams sent for repair.
        traffic_repair_bytes as Counter = traffic.repair.bytes,
        /// Datagrams sent for acknowledgements and signals.
        traffic_signal_datagrams as Counter = traffic.signals.datagrams,
        /// Bytes of the datagrams sent for acknowledgements and signals.
        traffic_signal_bytes as Counter = traffic.signals.bytes,
        /// Datagrams sent regardless of messages, such as heartbeats.
        traffic_idle_datagrams as Counter = traffic.idle.datagrams,
        /// Bytes of the datagrams sent regardless of messages.
        traffic_idle_bytes as Counter = traffic.idle.bytes,
    }
}

derived_statistics! {
    OF_DELIVERY(status: DeliveryStatus) {
        /// 1 while the node cannot write to its data directory and refuses new messages, otherwise
        /// 0.
        storage_failing as Gauge = status.storage_error.is_some().into(),
    }
}

derived_statistics! {
    OF_SECURITY(status: SecurityStatus) {
        /// 1 while the key file cannot be reloaded, otherwise 0.
        key_file_failing as Gauge = status.key_error.is_some().into(),
    }
}

fn count_peers(status: &Status, state: PeerState) -> u64 {
    sum(&status.peers, |peer| (peer.state == state).into())
}

/// Adds up one value per item. The sum saturates, because the report may come from another host.
fn sum<T>(items: &[T], value: impl Fn(&T) -> u64) -> u64 {
    items.iter().map(value).fold(0, u64::saturating_add)
}

/// The reports from which statistics are read. Without any, only their names are known.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Reports<'a> {
    pub(crate) status: Option<&'a Status>,
    pub(crate) transport: Option<&'a TransportStatus>,
    pub(crate) traffic: Option<&'a TrafficCounters>,
    pub(crate) delivery: Option<&'a DeliveryStatus>,
    pub(crate) history: Option<&'a HistoryStatus>,
    pub(crate) security: Option<&'a SecurityStatus>,
    pub(crate) recorded: Option<&'a Recorded>,
}

impl Reports<'_> {
    /// Returns the statistics that these reports contain.
    pub(crate) fn statistics(self) -> Statistics {
        Statistics(self.read().filter_map(|(statistic, value)| Some((statistic, value?))).collect())
    }

    /// Lists every statistic, with its value if its report is present.
    fn read(self) -> impl Iterator<Item = (Statistic, Option<u64>)> {
        fn table<T>(
            readings: &'static [Option<Reading<T>>],
            report: Option<&T>,
        ) -> impl Iterator<Item = (Statistic, Option<u64>)> {
            readings.iter().flatten().map(move |(statistic, read)| (*statistic, report.map(read)))
        }
        let Self { status, transport, traffic, delivery, history, security, recorded } = self;
        table(OF_STATUS, status)
            .chain(table(Counters::STATISTICS, status.map(|status| &status.counters)))
            .chain(table(OF_TRANSPORT, transport))
            .chain(table(TransportStatus::STATISTICS, transport))
            .chain(table(TransportCounters::STATISTICS, transport.map(|status| &status.counters)))
            .chain(table(OF_TRAFFIC, traffic))
            .chain(table(OF_DELIVERY, delivery))
            .chain(table(DeliveryStatus::STATISTICS, delivery))
            .chain(table(HistoryStatus::STATISTICS, history))
            .chain(table(OF_SECURITY, security))
            .chain(table(SecurityStatus::STATISTICS, security))
            .chain(table(Recorded::STATISTICS, recorded))
            // This one only keeps its place in `Counters`.
            .filter(|(statistic, _)| statistic.name != "messages_stuck")
    }
}

impl Statistics {
    /// Lists every statistic of this release.
    pub fn declared() -> impl Iterator<Item = Statistic> {
        Reports::default().read().map(|(statistic, _)| statistic)
    }

    /// Returns a statistic's value, or `None` if it is unknown.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<u64> {
        self.iter().find(|(statistic, _)| statistic.name == name).map(|(_, value)| value)
    }

    /// Lists the statistics that have a value, in the order of [`Statistics::declared`].
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (Statistic, u64)> {
        self.0.iter().copied()
    }
}

/// Collects values by name, and skips unknown names.
impl<'a> FromIterator<(&'a str, u64)> for Statistics {
    fn from_iter<I: IntoIterator<Item = (&'a str, u64)>>(values: I) -> Self {
        let values: BTreeMap<&str, u64> = values.into_iter().collect();
        let known = |statistic: Statistic| Some((statistic, *values.get(statistic.name)?));
        Self(Self::declared().filter_map(known).collect())
    }
}

impl Serialize for Statistics {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter().map(|(statistic, value)| (statistic.name, value)))
    }
}

impl<'de> Deserialize<'de> for Statistics {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let values = BTreeMap::<String, u64>::deserialize(deserializer)?;
        Ok(values.iter().map(|(name, value)| (name.as_str(), *value)).collect())
    }
}

#[cfg(feature = "schema")]
impl schemars::JsonSchema for Statistics {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Statistics".into()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        let mut properties = schemars::Schema::default();
        for statistic in Self::declared() {
            let mut property = generator.subschema_for::<u64>();
            property.insert("description".into(), statistic.help().into());
            properties.insert(statistic.name.into(), property.into());
        }
        schemars::json_schema!({
            "description": "Counters and gauges. One that is absent is unknown, not zero.",
            "type": "object",
            "properties": properties,
        })
    }
}

impl Recorded {
    /// Calls `visit` with the name and value of each of its statistics, without allocating.
    pub(crate) fn for_each(&self, mut visit: impl FnMut(&'static str, u64)) {
        self.released.for_each(&mut visit);
        for (statistic, read) in Self::STATISTICS.iter().flatten() {
            visit(statistic.name, read(self));
        }
    }
}

impl Deref for Recorded {
    type Target = Counters;

    fn deref(&self) -> &Counters {
        &self.released
    }
}

impl DerefMut for Recorded {
    fn deref_mut(&mut self) -> &mut Counters {
        &mut self.released
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::datagram::codec;

    #[test]
    fn names_are_unique_and_described() {
        let mut names = BTreeSet::new();
        for statistic in Statistics::declared() {
            assert!(names.insert(statistic.name()), "{statistic:?}");
            let help = statistic.help();
            assert!(help.ends_with('.') && !help.contains('['), "{statistic:?}");
        }
    }

    #[test]
    fn decoding_skips_unknown_names() {
        let sent = BTreeMap::from([("accepted", 3u64), ("from_a_later_release", 4)]);
        let statistics: Statistics = codec::decode(&codec::encode(&sent)).unwrap();
        assert_eq!(statistics.iter().len(), 1);
        assert_eq!([statistics.get("accepted"), statistics.get("delivered")], [Some(3), None]);
        assert_eq!(codec::decode(&codec::encode(&statistics)), Ok(statistics));
    }
}

//! The workload of a scenario: message size, node settings, bandwidths, regions and churn.

use std::collections::BTreeSet;
use std::fmt;
use std::num::NonZeroU64;
use std::path::Path;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use gossip_protocol::{Limits, NodeOptions, Timing};
use gossip_sim::simulator::experiment::script::{self, Step};
use gossip_sim::simulator::experiment::{Chosen, Churn, Experiment, Incident, Workload};
use gossip_sim::simulator::{Host, Hosts, Regions, Shaper};
use serde::de::{self, Deserialize, Deserializer, MapAccess, Visitor};

use super::error::{Error, InputKind, WorkloadError};
use super::topology::{BuiltTopology, yes_or_no};
use crate::settings::value::{self, Scalar, ValueError};
use crate::settings::{node_options, overrides};

mod classes;
pub(crate) mod latency_matrix;
pub(crate) mod syntax;

pub(crate) use classes::{Class, Classes};
pub(crate) use latency_matrix::{LatencyMatrix, TableOptions};

/// The longest payload that a strategy can push whole.
pub(crate) const PUSHED_BYTES_MAX: usize = 60_000;

/// The payload that fits one packet between hosts: 1,070 bytes, less about 10 for the path.
pub(crate) const PACKET_PAYLOAD_BYTES: usize = 1_060;

/// The keys of a workload, which are also the names of its flags.
pub(crate) static KEYS: LazyLock<Vec<&str>> = LazyLock::new(|| {
    OWN_KEYS.into_iter().chain(node_options::without_disk().map(|key| key.name)).collect()
});
/// The [`KEYS`] that are not node options.
pub(crate) const OWN_KEYS: [&str; 17] = [
    "size",
    "hosts",
    "uplink",
    "downlink",
    "queue",
    "regions",
    "round-trip",
    "latency-unit",
    "latency-column",
    "placement",
    "churn",
    "downtime",
    "lead-in",
    "settle",
    "non-relaying",
    "limit",
    "timing",
];
/// The keys that may be repeated, each time with another `NAME=VALUE`.
pub(crate) const OVERRIDE_KEYS: [&str; 2] = ["limit", "timing"];

/// How long a node stays down unless the scenario says otherwise. Its neighbours declare it dead
/// after about 4 s.
const DOWNTIME_DEFAULT: Duration = Duration::from_secs(5);
/// The name, in diagnostics, of a latency table that is given inline instead of as a file.
const INLINE_TABLE: &str = "the inline table";

/// XORed with the graph seed to get independent random streams, so that a node's bandwidth says
/// nothing about its region or whether it relays.
const BANDWIDTH_STREAM: u64 = u64::from_be_bytes(*b"bitrates");
const REGION_STREAM: u64 = u64::from_be_bytes(*b"regional");
const RELAYING_STREAM: u64 = u64::from_be_bytes(*b"relaying");

/// Bits per second by class of nodes; `None` is unlimited.
pub(crate) type Bandwidths = Classes<Option<NonZeroU64>>;

/// Where simulated nodes run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hosting {
    /// Each on a host of its own, so that datagrams are limited to one packet.
    Separate,
    /// All on one host's loopback interface, as processes are.
    Shared,
}

const HOSTINGS: [(&str, Hosting); 2] =
    [("separate", Hosting::Separate), ("shared", Hosting::Shared)];

/// A [`Workload`] as the user describes it, before nodes are assigned to classes.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct WorkloadSpec {
    /// The size of each payload in bytes.
    pub(crate) size: Option<usize>,
    /// `None` lets the other options decide: see [`Self::hosting`].
    pub(crate) hosts: Option<Hosting>,
    pub(crate) uplink: Option<Bandwidths>,
    pub(crate) downlink: Option<Bandwidths>,
    /// How much traffic the queues of these links hold; `None` is that of an access link.
    pub(crate) queue: Option<Duration>,
    pub(crate) regions: Option<RegionSource>,
    /// How to read the table of `regions`.
    pub(crate) table_options: TableOptions,
    /// The nodes of each region; `None` makes all regions the same size.
    pub(crate) placement: Option<Classes<String>>,
    /// The crashes per running node and second.
    pub(crate) churn_per_second: f64,
    pub(crate) downtime: Option<Duration>,
    /// How long churn runs before the first message.
    pub(crate) lead_in: Option<Duration>,
    /// The idle time before any message or fault.
    pub(crate) settle: Duration,
    pub(crate) non_relaying: Option<Chosen>,
    pub(crate) node_options: NodeOptions,
    pub(crate) limits: Limits,
    pub(crate) timing: Timing,
    /// The `[[actions]]` of an experiment file, which replace its messages and events.
    pub(crate) script: Arc<[Step]>,
}

/// Where the latencies between regions come from.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum RegionSource {
    /// A file that has yet to be read.
    File(String),
    /// A table that has yet to be read with the workload's options.
    Text(String),
    /// `name` identifies the table in messages, and `bytes` is what was parsed.
    Matrix { name: String, matrix: Arc<LatencyMatrix>, bytes: Arc<[u8]> },
}

impl WorkloadSpec {
    /// Sets one of the [`KEYS`].
    pub(crate) fn set(&mut self, key: &str, text: &str) -> Result<(), ValueError> {
        match key {
            "size" => self.size = Some(syntax::size(text)?),
            "hosts" => self.hosts = Some(value::keyword(text, &HOSTINGS)?),
            "uplink" => self.uplink = Some(syntax::bandwidths(text)?),
            "downlink" => self.downlink = Some(syntax::bandwidths(text)?),
            "queue" => self.queue = Some(value::delay(text)?),
            "regions" => self.regions = Some(syntax::regions(text)?),
            "round-trip" => self.table_options.round_trip = Some(yes_or_no(text)?),
            "latency-unit" => self.table_options.unit = Some(syntax::latency_unit(text)?),
            "latency-column" => self.table_options.column = Some(text.trim().into()),
            "placement" => self.placement = Some(syntax::placement(text)?),
            "churn" => self.churn_per_second = syntax::churn(text)?,
            "downtime" => self.downtime = Some(value::simulated_time(text)?),
            "lead-in" => self.lead_in = Some(value::event_time(text)?),
            "settle" => self.settle = value::event_time(text)?,
            "non-relaying" => {
                let nodes = syntax::non_relaying(text)?;
                self.non_relaying = (nodes != Chosen::Share(0.0)).then_some(nodes);
            }
            "limit" => self.limits = overrides::apply(&self.limits, text)?,
            "timing" => {
                let timings = overrides::apply(&self.timings(), text)?;
                self.timing = timings.timing;
                self.node_options.discovery_time = timings.discovery_time;
            }
            _ => {
                let option = node_options::without_disk().find(|option| option.name == key);
                let option = option.ok_or_else(|| ValueError::Keyword(KEYS.clone()))?;
                option.set(&mut self.node_options, text)?;
            }
        }
        Ok(())
    }

    fn timings(&self) -> overrides::Timings {
        overrides::Timings {
            timing: self.timing.clone(),
            discovery_time: self.node_options.discovery_time,
        }
    }

    /// The path of the latency matrix, if it has yet to be read.
    pub(super) fn regions_file(&self) -> Option<&str> {
        if let Some(RegionSource::File(path)) = &self.regions { Some(path) } else { None }
    }

    /// Reads the latency matrix, unless that has been done.
    pub(crate) fn read_regions(&mut self) -> Result<(), Error> {
        let (path, bytes) = match &self.regions {
            Some(RegionSource::File(path)) => (&**path, InputKind::Regions.read(Path::new(path))?),
            Some(RegionSource::Text(text)) => (INLINE_TABLE, text.clone().into_bytes()),
            _ => return Ok(()),
        };
        self.regions = Some(RegionSource::parse(Path::new(path), &bytes, &self.table_options)?);
        Ok(())
    }

    /// The latency matrix, once it has been read.
    pub(crate) fn matrix(&self) -> Option<&LatencyMatrix> {
        if let Some(RegionSource::Matrix { matrix, .. }) = &self.regions {
            Some(matrix)
        } else {
            None
        }
    }

    /// The nodes of each region, if there are regions.
    pub(crate) fn region_classes(&self) -> Option<Classes<String>> {
        let names = self.matrix()?.names.iter().cloned();
        Some(self.placement.clone().unwrap_or_else(|| Classes::equal(names)))
    }

    /// The churn, unless its rate is zero.
    pub(crate) fn churn(&self) -> Option<Churn> {
        let mut churn =
            Churn::new(self.churn_per_second, self.downtime.unwrap_or(DOWNTIME_DEFAULT));
        churn.lead_in = self.lead_in.unwrap_or(churn.lead_in);
        (self.churn_per_second > 0.0).then_some(churn)
    }

    /// Where simulated nodes run.
    pub(crate) fn hosting(&self, topology: &BuiltTopology) -> Hosting {
        match self.bandwidth_source(topology) {
            Some(_) => Hosting::Separate,
            None => self.hosts.unwrap_or_else(|| self.default_hosting()),
        }
    }

    /// Separate hosts wherever datagrams may outgrow a packet. Short texts are the same on
    /// loopback, which is faster to simulate.
    pub(crate) fn default_hosting(&self) -> Hosting {
        let fills_datagrams = self.size.is_some() || !self.node_options.batch.is_zero();
        if fills_datagrams { Hosting::Separate } else { Hosting::Shared }
    }

    /// Whether payloads exceed a datagram between hosts, or a lower limit for whole copies.
    pub(super) fn is_large(&self) -> bool {
        self.size.is_some_and(|bytes| {
            bytes > self.limits.short_text_bytes_max.min(Limits::default().short_text_bytes_max)
        })
    }

    /// The option or attribute that limits a bandwidth, if any does.
    pub(crate) fn bandwidth_source(&self, topology: &BuiltTopology) -> Option<&'static str> {
        let limits = |classes: &Bandwidths| classes.iter().any(|class| class.value.is_some());
        let hosts = || topology.hosts.iter().map(|(_, host)| host);
        let up = match &self.uplink {
            Some(classes) => limits(classes).then_some("uplink"),
            None => hosts().any(|host| host.up.is_some()).then_some("host_bandwidth_up"),
        };
        up.or_else(|| match &self.downlink {
            Some(classes) => limits(classes).then_some("downlink"),
            None => hosts().any(|host| host.down.is_some()).then_some("host_bandwidth_down"),
        })
    }

    /// Whether runs are the same as without a workload, apart from idle time before them.
    pub(crate) fn is_default(&self, topology: &BuiltTopology) -> bool {
        self.size.is_none()
            && self.script.is_empty()
            && self.bandwidth_source(topology).is_none()
            && self.regions.is_none()
            && self.churn().is_none()
            && self.non_relaying.is_none()
            && self.node_options == NodeOptions::default()
            && (&self.limits, &self.timing) == (&Limits::default(), &Timing::default())
    }

    /// Validates the workload for an experiment that starts with `nodes` nodes.
    pub(super) fn check(&self, experiment: &Experiment, nodes: u32) -> Result<(), WorkloadError> {
        let nodes = with_added(experiment, nodes);

        // The defaults are valid at any size.
        if self.limits != Limits::default() {
            let is_default = self.limits.id_ranges_max == Limits::default().id_ranges_max;
            let senders =
                if is_default { nodes.min(self.limits.id_ranges_max as u32) } else { nodes };
            overrides::check_limits(&self.limits, senders).map_err(WorkloadError::Limits)?;
        }
        if node_options::lacks_table(&self.node_options, false) {
            return Err(WorkloadError::MinMembersWithoutTable);
        }

        script::check(&self.script, nodes, experiment.within).map_err(WorkloadError::Script)?;
        self.timings().validate().map_err(WorkloadError::Timing)?;
        let bytes_max = self.limits.message_bytes_max();
        if let Some(bytes) = self.size.filter(|bytes| *bytes > bytes_max) {
            return Err(WorkloadError::Size { bytes, bytes_max });
        }

        self.check_classes(nodes)?;
        self.check_churn(experiment)
    }

    /// Checks that classes name only known nodes and regions, and that no node is left unplaced.
    fn check_classes(&self, nodes: u32) -> Result<(), WorkloadError> {
        let placement = self.region_classes();
        for (key, last) in [
            ("uplink", self.uplink.as_ref().and_then(Classes::last_named)),
            ("downlink", self.downlink.as_ref().and_then(Classes::last_named)),
            ("placement", placement.as_ref().and_then(Classes::last_named)),
            ("non-relaying", self.non_relaying_class().and_then(|it| it.last_named())),
        ] {
            if let Some(node) = last.filter(|node| *node > nodes) {
                return Err(WorkloadError::UnknownNode { key, node, nodes });
            }
        }

        if let (Some(matrix), Some(placement)) = (self.matrix(), placement) {
            if let Some(class) =
                placement.iter().find(|class| matrix.region(&class.value).is_none())
            {
                let name = class.value.clone();
                let known = matrix.names.clone();
                return Err(WorkloadError::UnknownRegion { name, known });
            }
            if !placement.covers(nodes) {
                return Err(WorkloadError::UnplacedNodes);
            }
        }
        Ok(())
    }

    /// Checks that churn ends within the time limit.
    fn check_churn(&self, experiment: &Experiment) -> Result<(), WorkloadError> {
        let Some(churn) = self.churn() else { return Ok(()) };

        match Churn::period(experiment) + churn.downtime {
            end if end >= experiment.within => {
                Err(WorkloadError::ChurnAfterLimit { end, limit: experiment.within })
            }
            _ => Ok(()),
        }
    }

    /// Assigns the nodes to their classes, by the graph seed. [`Self::check`] has passed.
    pub(super) fn resolve(&self, experiment: &Experiment, topology: &BuiltTopology) -> Workload {
        let nodes = with_added(experiment, topology.nodes());
        let seed = experiment.seeds.graph;

        let mut workload = Workload::default();
        workload.payload_bytes = self.size;
        workload.node_options = self.node_options.clone();
        workload.limits = self.limits.clone();
        workload.timing = self.timing.clone();
        workload.churn = self.churn();
        workload.script = self.script.to_vec();
        workload.settle = self.settle;

        if self.hosting(topology) == Hosting::Separate {
            workload.hosts = Some(self.hosts(topology, nodes, seed ^ BANDWIDTH_STREAM));
        }

        if let (Some(matrix), Some(classes)) = (self.matrix(), self.region_classes()) {
            let index = |name: Option<&String>| {
                name.and_then(|name| matrix.region(name)).expect("each node is placed")
            };
            let of_nodes = classes.assign(nodes, seed ^ REGION_STREAM).into_iter().map(index);
            workload.regions =
                Some(Regions::new(Arc::clone(&matrix.latencies), of_nodes.collect()));
        }

        if let Some(class) = self.non_relaying_class() {
            let members = (1..).zip(class.assign(nodes, seed ^ RELAYING_STREAM));
            workload.non_relaying = members.filter_map(|(node, it)| it.map(|()| node)).collect();
        }

        workload
    }

    pub(crate) fn non_relaying_class(&self) -> Option<Classes<()>> {
        self.non_relaying.clone().map(|nodes| Classes::only((), nodes))
    }

    /// The hosts of the topology file, except in the directions that the options set.
    fn hosts(&self, topology: &BuiltTopology, nodes: u32, seed: u64) -> Hosts {
        let shaper = |bits: Option<NonZeroU64>| {
            let shaper = Shaper::access_link(bits?.get());
            Some(self.queue.map_or(shaper, |time| shaper.with_queue_of(time)))
        };

        let mut all = vec![Host::default(); nodes as usize];
        for (node, bandwidth) in &topology.hosts {
            let host = &mut all[*node as usize - 1];
            host.uplink = shaper(bandwidth.up);
            host.downlink = shaper(bandwidth.down);
        }

        let mut apply = |classes: &Option<Bandwidths>,
                         link: fn(&mut Host) -> &mut Option<Shaper>| {
            let assigned = classes.iter().flat_map(|classes| classes.assign(nodes, seed));
            for (host, bits) in all.iter_mut().zip(assigned) {
                *link(host) = shaper(bits.copied().flatten());
            }
        };
        apply(&self.uplink, |host| &mut host.uplink);
        apply(&self.downlink, |host| &mut host.downlink);

        let mut hosts = Hosts::default();
        hosts.host = all[0];
        hosts.exceptions = (1..).zip(all).filter(|(_, host)| *host != hosts.host).collect();
        hosts
    }
}

impl RegionSource {
    /// Parses the contents of the file at `path`.
    pub(super) fn parse(path: &Path, bytes: &[u8], options: &TableOptions) -> Result<Self, Error> {
        match LatencyMatrix::decode(bytes, options) {
            Ok(matrix) => Ok(Self::Matrix {
                name: path.display().to_string(),
                matrix: matrix.into(),
                bytes: bytes.into(),
            }),
            Err(error) => Err(Error::Regions { path: path.into(), error }),
        }
    }
}

/// The number of nodes after all events. Classes include the nodes that are added.
pub(crate) fn with_added(experiment: &Experiment, nodes: u32) -> u32 {
    let added = |(_, incident): &(_, Incident)| {
        if let Incident::Add(count) = incident { *count } else { 0 }
    };
    experiment.incidents.iter().map(added).fold(nodes, u32::saturating_add)
}

/// Deserializes from a map of [`KEYS`], in which [`OVERRIDE_KEYS`] may be repeated.
impl<'de> Deserialize<'de> for WorkloadSpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_struct("WorkloadSpec", &KEYS, WorkloadVisitor)
    }
}

struct WorkloadVisitor;

impl<'de> Visitor<'de> for WorkloadVisitor {
    type Value = WorkloadSpec;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map of workload options")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<WorkloadSpec, A::Error> {
        let mut spec = WorkloadSpec::default();
        let mut seen = BTreeSet::new();
        while let Some((key, value)) = map.next_entry::<String, Scalar>()? {
            let text = value.into_text();
            spec.set(&key, &text).map_err(de::Error::custom)?;
            let name = match text.split_once('=').filter(|_| OVERRIDE_KEYS.contains(&&*key)) {
                Some((name, _)) => format!("{key}.{}", name.replace('_', "-")),
                None => key,
            };
            if let Some(name) = seen.replace(name) {
                return Err(de::Error::custom(format_args!("duplicate field `{name}`")));
            }
        }
        Ok(spec)
    }
}

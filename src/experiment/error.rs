//! The engine's errors. They carry data only: the caller formats them.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use gossip_protocol::ConfigError;
use gossip_sim::simulator::Violation;
use gossip_sim::simulator::experiment::script::ScriptError;
use gossip_sim::topology::file::decode::DecodeError;
use gossip_sim::topology::file::{Dialect, ImportError};
use gossip_sim::topology::{self, kind::KindError};

use super::workload::latency_matrix::MatrixError;
use crate::network::{self, query::QueryError, trace::TraceError};
use crate::settings::overrides::LimitsError;

/// Why an experiment cannot be read, run or stored.
#[derive(Debug)]
pub(crate) enum Error {
    /// The topology cannot be built or read.
    Topology(TopologyError),
    /// The scenario's options contradict each other.
    Scenario(ScenarioError),
    /// The workload does not fit the scenario.
    Workload(WorkloadError),
    /// The case is valid, but its figures would mislead.
    Refused(Refusal),
    /// The file at `path` is not a latency matrix.
    Regions { path: PathBuf, error: MatrixError },
    /// Processes cannot apply an option.
    Unsupported(Unsupported),
    /// The experiment file is invalid. `line` counts from 1, and is known if one key is at fault.
    File { path: PathBuf, line: Option<usize>, error: Box<FileError> },
    /// A results folder cannot be used.
    Folder { path: PathBuf, error: FolderError },
    /// A table in a results folder is damaged or ambiguous. `line` counts from 1.
    Table { path: PathBuf, line: Option<usize>, error: TableError },
    /// The file that an experiment calls `path` is not `beside` the experiment file.
    InputNotFound { kind: InputKind, path: PathBuf, beside: PathBuf },
    /// With the file at `path`, the experiment's inputs exceed their limit.
    InputsTooLarge { kind: InputKind, path: PathBuf, bytes_max: u64 },
    /// A file cannot be read or written. `action` is a verb phrase that the path completes.
    Io { action: &'static str, path: PathBuf, error: io::Error },
    /// The last of `count` consecutive seeds would overflow.
    SeedOverflow { first: u64, count: u32 },
    /// One simulated run needs more memory than is available.
    OutOfMemory { nodes: u32, messages: u64, needed_bytes: u64 },
    /// The nodes and links of a simulated network do not fit in memory.
    NetworkOutOfMemory { nodes: u32, links: u64, needed_bytes: u64 },
    /// The results of all runs need more memory than is available.
    ResultsOutOfMemory { runs: u64, messages: u64, needed_bytes: u64 },
    /// The job scheduler's variables describe no valid shard. `index` counts from 0.
    ShardEnvironment { index: u64, count: Option<u64> },
    /// Measured hop times need all process runs, so the experiment cannot be sharded.
    ShardWithMeasuredHops,
    /// The trace to replay is invalid.
    Replay { path: PathBuf, error: ReplayError },
    /// The replay was cancelled after `done` of `total` runs.
    ReplayCancelled { done: u64, total: u64 },
    /// The simulator found a broken protocol invariant, which is a bug.
    Violation { seed: u64, violation: Violation },
    /// A worker thread cannot be spawned.
    Thread(io::Error),
    /// The path of this program, which the nodes execute, is unknown.
    Executable(io::Error),
    /// A network of processes cannot be started or changed.
    Network(network::Error),
    /// A request to a node failed.
    Query(QueryError),
    /// The trace of a message cannot be gathered from the nodes.
    Trace(TraceError),
}

/// What an input file holds.
#[derive(Clone, Copy, Debug)]
pub(crate) enum InputKind {
    Topology,
    Regions,
}

/// Why a topology cannot be built or read. `file` is the path as given, or `stdin`.
#[derive(Debug)]
pub(crate) enum TopologyError {
    /// The words name no topology.
    Kind { words: String, error: KindError },
    /// The parameters do not fit the number of nodes.
    Build(topology::Error),
    /// The file cannot be read.
    Io { file: String, error: io::Error },
    /// The file describes no usable graph.
    Parse { file: String, error: ImportError, reading: Option<Box<FileReading>> },
    /// The requested number of nodes differs from the file's.
    NodeCount { file: String, requested: u32, found: u32 },
}

/// How a topology file was read.
#[derive(Debug)]
pub(crate) struct FileReading {
    pub(crate) dialect: Dialect,
    /// Whether the graph falls apart, as it does if the separator or the columns are wrong.
    pub(crate) is_doubtful: bool,
}

/// A contradiction between the options of a scenario.
#[derive(Debug)]
pub(crate) enum ScenarioError {
    /// Messages are to start at a node that does not exist.
    UnknownOrigin { node: u32, nodes: u32 },
    /// An event names a node that does not exist.
    UnknownNode { node: u32, nodes: u32 },
    /// An event is scheduled after the time limit.
    EventAfterLimit { at: Duration, limit: Duration },
    /// A time follows no event.
    TimeWithoutEvent(Duration),
    /// Nodes are added although partners are drawn from the initial nodes only.
    AddWithGlobalPartners,
    /// Nodes are added at this time, during a partition.
    AddDuringPartition(Duration),
    /// No graph has the degrees that a rewire event asks for.
    Rewire(topology::Error),
}

/// A contradiction between a workload and the rest of its scenario.
#[derive(Debug)]
pub(crate) enum WorkloadError {
    Limits(LimitsError),
    Timing(ConfigError),
    Script(ScriptError),
    MinMembersWithoutTable,
    /// The nodes accept no message of this size.
    Size {
        bytes: usize,
        bytes_max: usize,
    },
    /// The option `key` names a node that does not exist.
    UnknownNode {
        key: &'static str,
        node: u32,
        nodes: u32,
    },
    /// The placement names a region that the matrix lacks.
    UnknownRegion {
        name: String,
        known: Vec<String>,
    },
    /// The placement leaves nodes without a region.
    UnplacedNodes,
    /// Both regions and a delay set the latency.
    RegionsWithDelay,
    /// The last node may restart at `end`, when the run is over.
    ChurnAfterLimit {
        end: Duration,
        limit: Duration,
    },
}

/// Why a case is not run.
#[derive(Debug)]
pub(crate) enum Refusal {
    /// The plan lasts until `end`, and there is no time limit.
    LongPlan { end: Duration, max: Duration },
    /// The option or GML attribute with this name needs separate hosts.
    BandwidthOnSharedHost(&'static str),
    /// Churn is expected to cause this many crashes, which is above the limit.
    TooManyCrashes(u64),
    /// The result of the strategy with this name depends on the partners, which are not given.
    Partners(&'static str),
    /// The default partners differ between the sizes of a sweep.
    PartnersAcrossSizes,
    /// Nodes would use links that a file with latencies lacks, and no delay is given for those.
    LinksWithoutLatency,
    /// A mesh cannot push a payload of this many bytes.
    PushedTooLarge(usize),
    /// A mesh pushes payloads of several packets over lossy links.
    PushedUnderLoss,
    /// Full queues have dropped this many datagrams, while a mesh pushed payloads of several packets.
    PushedIntoQueue(u64),
}

/// How the meaning of a case differs between an earlier release and this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// A topology file or a latency table is read differently.
    Inputs,
    /// The overlay healed and is now fixed, or the other way round.
    Overlay { healed: bool },
    /// There was no warm-up.
    WarmUp,
    /// Rounds lasted 100 ms, whatever the RTT.
    Rounds,
    /// Processes were as many as simulated nodes.
    ProcessCount,
    /// Simulated nodes were on loopback, and are now on hosts.
    Hosts,
    /// Churn began with all nodes up.
    Churn,
    /// The time limit cut runs short.
    TimeLimit,
    /// Processes lacked the simulator's link delay.
    ProcessDelay,
    /// The timeouts of `tree` did not follow the RTT.
    GraftTimeouts,
}

/// What only the simulator can apply.
#[derive(Debug)]
pub(crate) enum Unsupported {
    /// Separate hosts.
    Hosts,
    /// The option or GML attribute with this name limits a host's bandwidth.
    Bandwidth(&'static str),
    /// There are `regions` regions, and the fault rules of a network suffice for `max`.
    RegionCount { regions: usize, max: usize },
    /// Regions, together with added nodes.
    RegionsWithAdd,
    /// Regions, together with a topology file that has latencies.
    RegionsWithLinkLatencies,
    /// The limit with this name would evict messages before they are traced.
    Eviction { limit: &'static str, needed: u64 },
}

/// A mistake in an experiment file.
#[derive(Debug)]
pub(crate) enum FileError {
    /// The file has more than `max` bytes.
    TooLarge { max: u64 },
    /// The file has no keys.
    Empty,
    /// The file is not text in UTF-8 or UTF-16.
    Decode(DecodeError),
    /// The TOML parser rejected the text, with this message.
    Toml(String),
    /// The key is none of the `known` ones.
    UnknownKey { key: String, known: Vec<&'static str> },
    /// The key does not accept this value.
    InvalidValue { key: String, value: String, reason: String },
    /// The key's value is a table, a date or a nested list.
    InvalidType { key: String },
    /// The key's list has no values.
    EmptyList { key: String },
    /// `world` is none of the three that exist.
    InvalidWorld,
    /// `events` is not an array of tables that each hold an event.
    InvalidEvent,
    /// `actions` is combined with this key.
    ConflictsWithActions(String),
    /// `actions` has no message.
    ActionsWithoutMessage,
    /// `seeds` is not between 1 and `max`.
    SeedCount { max: u32 },
    /// The experiment exceeds a limit.
    Limit { limit: Limit, found: u64 },
    /// Values that are valid separately conflict in the case with these axis `values`.
    Conflict { values: Vec<String>, reason: String },
    /// `key` has no effect, because no case has `needed`.
    Unused { key: &'static str, needed: &'static str },
    /// `hop-times = "measured"` is set without `world = "both"`.
    MeasuredHopsNeedBothWorlds,
    /// `hop-times = "measured"` is set with something else that delays a hop.
    MeasuredHopsWithWaits,
    /// The `[[expect]]` table for `metric` is invalid.
    Expectation { metric: String, error: ExpectationError },
}

/// A quantity that is limited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Limit {
    /// Combinations of the lists, on each backend.
    Cases,
    /// Cases times seeds.
    Runs,
    /// The length of the keys and values of all cases together. Each case has its own copy.
    SettingBytes,
    /// The nodes of all distinct generated topologies, which are built before the first run.
    Nodes,
    /// Expectations times cases.
    Checks,
}

/// A mistake in an `[[expect]]` table.
#[derive(Debug)]
pub(crate) enum ExpectationError {
    /// `figure` names no metric.
    UnknownMetric,
    /// `of` names no statistic.
    UnknownStatistic(String),
    /// `where` names a key that is not one of the `axes` of the sweep.
    UnknownAxis { key: String, axes: Vec<String> },
    /// `where` matches no case.
    NoMatchingCase,
    /// The text is not a number, percentage or duration.
    InvalidNumber(String),
    /// A list has neither one value nor one per case.
    ValueCount { values: usize, cases: usize },
    /// A value is not finite, or a fraction is not between 0 and 1.
    OutOfRange,
    /// None of `at-least`, `at-most` and `is` is given.
    NoCondition,
}

/// Why a results folder cannot be used.
#[derive(Debug)]
pub(crate) enum FolderError {
    /// It holds the results of another experiment file.
    OtherExperiment,
    /// It holds unrelated files.
    NotEmpty,
    /// Another process is writing to it.
    Locked,
    /// It holds no copy of an experiment file.
    NoResults,
    /// Its copy of the experiment file was edited in a way that affects the runs.
    SettingsChanged,
    /// The input at `path` differs from the one that its runs used, which is kept as `copy`.
    InputChanged { path: PathBuf, copy: PathBuf },
    /// Its `copy` of the input `original` is missing or was changed.
    CopyChanged { copy: PathBuf, original: String },
    /// Its runs have `stored` nodes, but the topology `file` now has `nodes`.
    NodeCount { file: String, nodes: u64, stored: u64 },
    /// It has runs on processes, but not their hop times, which the simulated runs need.
    NoHopTimes,
    /// Its `inputs.json` cannot be parsed.
    InvalidManifest(serde_json::Error),
    /// Its `inputs.json` has this format version, which is not supported.
    ManifestVersion(u32),
    /// Its experiment differs from that of the `first` folder of a merge.
    MergeMismatch { first: PathBuf },
    /// Its runs of `version` would be combined with new ones, which mean something else.
    ChangedMeaning { version: String, change: Change },
}

/// Why a CSV file in a results folder cannot be read.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum TableError {
    /// No row at the top names the column `key`, which identifies the rows.
    NoHeader { key: &'static str },
    /// Several columns have this name.
    RepeatedColumn { name: String },
    /// A row has too few or too many cells.
    CellCount { cells: usize, columns: usize },
    /// A cell is invalid.
    Cell { column: String, value: String, error: CellError },
}

/// Why the value of a cell is invalid.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum CellError {
    NotANumber,
    /// Its separator may mark decimals or thousands, and no other number in the file settles it.
    AmbiguousNumber,
    /// Other numbers in the file have the decimal separator `expected`.
    OtherDecimalMark {
        expected: char,
    },
    /// The column cannot have this value.
    OutOfRange,
    /// It is not the number of one of the experiment's `runs`.
    UnknownRun {
        runs: usize,
    },
    /// An earlier row has other values for the same run.
    RepeatedRun,
    /// The run has another seed.
    Seed {
        expected: u64,
    },
    /// It is not a message id.
    MessageId,
    /// An earlier row of the same run has this message id.
    RepeatedMessage,
    /// It is not a run's number and a message's index.
    HopMessage,
}

/// Why a trace cannot be replayed.
#[derive(Debug)]
pub(crate) enum ReplayError {
    /// It is not the JSON of a trace.
    Json(serde_json::Error),
    /// It is larger than this many bytes.
    TooLarge(u64),
    /// It holds no message.
    Empty,
    /// The message's origin is not among its nodes.
    UnknownOrigin,
}

impl Error {
    pub(super) fn io(action: &'static str, path: impl Into<PathBuf>, error: io::Error) -> Self {
        Self::Io { action, path: path.into(), error }
    }

    pub(super) fn folder(path: impl Into<PathBuf>, error: FolderError) -> Self {
        Self::Folder { path: path.into(), error }
    }
}

impl From<TopologyError> for Error {
    fn from(error: TopologyError) -> Self {
        Self::Topology(error)
    }
}

impl From<ScenarioError> for Error {
    fn from(error: ScenarioError) -> Self {
        Self::Scenario(error)
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<WorkloadError> for Error {
    fn from(error: WorkloadError) -> Self {
        Self::Workload(error)
    }
}

impl From<network::Error> for Error {
    fn from(error: network::Error) -> Self {
        Self::Network(error)
    }
}

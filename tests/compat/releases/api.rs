//! The public API of all releases. Extended by `scripts/freeze-api`; do not edit.

use super::{Type, any, type_of};
use clap::{Args, CommandFactory, FromArgMatches, Parser};
use crossbeam_channel::{Receiver, RecvTimeoutError};
use futures_util::stream::{BoxStream};
use gossip::cli::{Cli};
use gossip::codec::{DecodeError};
use gossip::control::{FRAME_BYTES_MAX, Hello, Request, Response, Token, VERSION};
use gossip::control::activity::{Activity, ActivityCursor};
use gossip::control::client::{Client};
use gossip::control::cluster::{ClusterClient, SURVEY_TIMEOUT_MAX};
use gossip::control::members::{Answer};
use gossip::control::payloads::{CURSOR_SENDERS_MAX, EXCERPT_BYTES_MAX, Excerpt, ExcerptSubscription, FollowOptions, PayloadClient, SendError};
use gossip::control::server::{Accepting, IDLE_TIMEOUT, STRANGERS_MAX, SUBSCRIBER_TIMEOUT, Service};
use gossip::hostile::{ScenarioError};
use gossip::measurement::{Account, FIGURES, Measured, Unit};
use gossip::measurement::curve::{Scale};
use gossip::measurement::theory::{DieOut, Law, PUSH_PULL, Shape};
use gossip::metrics::{Delivery, Estimate, Spread};
use gossip::metrics::convergence::{Estimates, Held};
use gossip::network::{CONTROL_TIMEOUT, CappedLog, Elsewhere, Error, FAULTS_MAX, Fault, History, Holder, LOG_BYTES_MAX, Listed, Matter, NAME_CHARS_MAX,
        NodeRecord, ProcessId, ProcessLimit, Progress, RECORD_VERSION, Record, Rewired, Rewiring, StartSpec, Started, StateDir, StopReport, TROUBLES_MAX,
        TooFewFiles, Transport, Trouble};
use gossip::picture::{Picture, Scene};
use gossip::picture::look::{Colour, LinkLook, NodeLook, Sample};
use gossip::picture::results_page::{Axis, Cell, Chart, Line, Mark, Part, Report};
use gossip::runtime::{ClusterConfig, DRAWN_NUMBERS, Events, HANDOVER_TIMEOUT, RECEIVE_BUFFER_BYTES, Runtime, Stopper};
use gossip::sim::{Action, Application, Checks, EARS, Host, HostTraffic, Hosts, Life, LinkTraffic, Options, Recorded, Regions, Shaper, Simulation, Traffic,
        Violation};
use gossip::sim::experiment::{Chosen, Churn, Course, Ending, Experiment, IdleWindow, Incident, Outcome, Plan, REACHED, Running, STEPS, Seeds, Until, Workload};
use gossip::sim::experiment::script::{DELAY_MS_MAX, Degradation, Operation, STEPS_MAX, ScriptError, Step, StrategyText, TEXT_BYTES_MAX};
use gossip::spread::{Away, Branch, Coverage, Figure, Has, Lacks, Link, LinkState, NodeState, Overlay, PassedOn, Past, Period, Point, Receipt, Said, Span, Times,
        Trace, TraceLink, TraceNode, TraceSent, Tree};
use gossip::strategy::{ACTIONS_MAX, About, Context, CopyKind, Factory, LinkId, Message, NAME_BYTES_MAX, PARAMETERS_MAX, RegisterError, Rng, Rounds,
        SIGNAL_DATA_BYTES_MAX, STRATEGIES_MAX, Settings, Signal, SignalKind, Strategy};
use gossip::topology::{Adapted, Bounds, DEGREE_DEFAULT, Graph, Kind, NoBounds};
use gossip::topology::file::{Ambiguity, BYTES_MAX, Column, Columns, Count, Dialect, Encoding, FileFormat, Format, ImportError, ImportOptions, Imported, Labels,
        Leave, Limit, Network, OptionError, Particulars, STREAM_BYTES_MAX, Separator, Told, Unread, Warning};
use gossip::topology::file::link_traits::{HostBandwidth, LinkTraits};
use gossip::topology::kind::{ALL, Entry, KindError, Parameter};
use gossip::topology::measure::{Figures};
use gossip_node::{AsyncHandle, Batch, Builder, Connectivity, Cursor, Encryption, Gap, Handle, Item, Key, Keys, Limits, MessageId, NodeId, Reader, Refused,
        RetainError, SeenValues, ShutdownError, SpawnError, Stamp, StartAt, StorageError, StorageFailure, Update};
use gossip_node::discovery::{DEFAULT_PORT, ParseSeedError, SEEDS_MAX, Seed};
use gossip_node::http::{Server};
use gossip_node::members::{Changes, EventKind, Follower, MEMBERS_MAX, Member, State, TAGS_MAX, TAG_BYTES_MAX, Table, Tags};
use gossip_protocol::{ABOUT_MAX, Aggregate, AggregationId, AggregationInfo, AggregationTask, BATCH_MAX, Buffers, CLOCK_TOLERANCE, ClusterOptions,
        ClusterOptionsError, Config, ConfigError, Counters, Decision, DeliveryOptions, DeliveryStatus, Effect, Event, FaultCounts, FaultRule, Faults, Holding,
        Incarnation, LinkQueue, LinkStatus, MAGIC, MESSAGE_BYTES_MAX, Mass, MemberInfo, MemberState, MessageInfo, MessagePage, MessageQuery, Mixing, Monotonic,
        Node, NodeOptions, NodeRanges, Notice, Now, Origin, Outputs, ParseDurationError, ParseIdError, ParseKeysError, ParseTopicError, PartnerChoice, PathInfo,
        PeerAddr, PeerInfo, PeerState, Position, Query, QueryResult, RELAYS_MAX, REORDER_HOLD, ROUNDS_MAX, ROUND_MS_MAX, ROUND_MS_MIN, Reports, RestoreError,
        RoundPhase, Security, SecurityError, SecurityStatus, Sent, SlowPeers, Spreading, Start, Statistic, Statistics, Status, StrategyChoice, StrategyError,
        Subscription, Survey, SurveyBusyError, SurveyId, TAG_BYTES, Timing, Topic, TrafficCounters, TransportCounters, TransportStatus, UDP_PAYLOAD_BYTES_MAX,
        Volume, Wall, What, Which};
use gossip_protocol::observation::{Arrival, Datagram, FrameGroup, Observer, Purpose};
use gossip_sim::analysis::accounting::{Accounting, Detection, IdleRate};
use gossip_sim::analysis::metrics::{Cost};
use gossip_sim::analysis::misses::{Cause, Misses};
use gossip_sim::analysis::run_metrics::{IDLE_RATES, RunMetrics, Summary};
use gossip_sim::analysis::statistics::{Interval, Method, Proportion};
use gossip_sim::layout::{Arrangement};
use gossip_sim::playground::{LINKS_MAX, NODES_MAX, Playground, REQUEST_BYTES_MAX, Run, TopologyFile};
use gossip_sim::playground::event::{Change, Frames, Layout};
use petgraph::graph::{UnGraph};
use schemars::{JsonSchema};
use serde::de::{Deserialize, DeserializeOwned};
use serde::ser::{Serialize};
use serde_json::{Value};
use std::borrow::{Cow};
use std::boxed::{Box};
use std::clone::{Clone};
use std::cmp::{Eq, Ord, PartialEq, PartialOrd};
use std::collections::{BTreeMap};
use std::convert::{AsRef, From, Into, TryFrom};
use std::default::{Default};
use std::ffi::{OsString};
use std::fmt::{Debug, Display};
use std::fs::{File};
use std::hash::{Hash};
use std::io::{Read, Write};
use std::iter::{ExactSizeIterator, Extend, FromIterator, IntoIterator, Iterator};
use std::marker::{Copy, Send, Sync, Unpin};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};
use std::num::{NonZeroU64, NonZeroUsize};
use std::ops::{Add, Deref, Fn, FnMut, FnOnce, Range, RangeInclusive, Sub};
use std::option::{Option};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::{Path, PathBuf};
use std::process::{ExitCode, ExitStatus};
use std::result::{Result};
use std::str::{FromStr};
use std::string::{String, ToString};
use std::sync::{Arc};
use std::sync::atomic::{AtomicBool};
use std::time::{Duration};
use std::vec::{Vec};

fn paths() {
    { use gossip::{cli, codec, control, hostile, main_with, measurement, metrics, network, picture, protocol, runtime, sim, spread, strategy, topology}; }
    { use gossip::cli::{Cli, Error, answer_shell, is_for_programs, json_schema, launched, misuse, parse, run, unwritten, version, write_panics_on_one_line}; }
    { use gossip::cli::launched::{is_meant_by, run}; }
    { use gossip::codec::{DecodeError, decode, decode_number, decode_prefix, encode, encode_into}; }
    { use gossip::control::{FRAME_BYTES_MAX, Hello, Request, Response, StorageFailure, Token, VERSION, activity, client, cluster, frame, is_proven, members,
        payloads, server, set_proven}; }
    { use gossip::control::activity::{Activity, ActivityCursor}; }
    { use gossip::control::client::{Client, Error, Subscription}; }
    { use gossip::control::cluster::{ClusterClient, SURVEY_TIMEOUT_MAX}; }
    { use gossip::control::frame::{read, read_up_to, timed, write, write_all}; }
    { use gossip::control::members::{Answer}; }
    { use gossip::control::payloads::{CURSOR_SENDERS_MAX, EXCERPT_BYTES_MAX, Excerpt, ExcerptSubscription, FollowOptions, Follower, PayloadClient, SendError}; }
    { use gossip::control::server::{Accepting, IDLE_TIMEOUT, STRANGERS_MAX, SUBSCRIBER_TIMEOUT, Service, spawn}; }
    { use gossip::hostile::{ScenarioError, check}; }
    { use gossip::measurement::{Account, FIGURES, Figure, Measured, Message, Unit, curve, estimate, estimate_of_all, place, theory}; }
    { use gossip::measurement::curve::{Point, Scale, curve}; }
    { use gossip::measurement::theory::{DieOut, Law, PUSH_PULL, Shape, coverage_bound, die_out, laws, push_sum}; }
    { use gossip::metrics::{Delivery, Estimate, Spread, convergence, student_errors}; }
    { use gossip::metrics::convergence::{Estimates, Held, PUSH_PULL, push_sum}; }
    { use gossip::network::{CONTROL_TIMEOUT, CappedLog, Changes, Elsewhere, Error, FAULTS_MAX, Fault, History, Holder, LOG_BYTES_MAX, Listed, Matter,
        NAME_CHARS_MAX, NodeRecord, ProcessId, ProcessLimit, Progress, RECORD_VERSION, Record, Rewired, Rewiring, Settings, StartSpec, Started, StateDir,
        StopReport, TROUBLES_MAX, TooFewFiles, Transport, Trouble, allow_files, metrics_addr}; }
    { use gossip::picture::{Link, Node, Picture, Scene, dot, look, overlay, page, results_page, topology, tree}; }
    { use gossip::picture::dot::{to_dot}; }
    { use gossip::picture::look::{Colour, LinkLook, NodeLook, Sample, terminal_colour}; }
    { use gossip::picture::results_page::{Axis, Cell, Chart, Line, Mark, Part, Report, Table}; }
    { use gossip::protocol::{ABOUT_MAX, Aggregate, AggregationId, AggregationInfo, AggregationTask, Answer, BATCH_MAX, Batch, Buffers, CLOCK_TOLERANCE,
        ClusterOptions, ClusterOptionsError, Config, ConfigError, Connectivity, Counters, Cursor, Decision, DeliveryOptions, DeliveryStatus, Effect, Encryption,
        Event, FaultCounts, FaultRule, Faults, Gap, Holding, Incarnation, Item, Key, Keys, Limits, LinkQueue, LinkStatus, MAGIC, MESSAGE_BYTES_MAX, Mass,
        Member, MemberInfo, MemberState, Message, MessageId, MessageInfo, MessagePage, MessageQuery, Mixing, Monotonic, Node, NodeId, NodeOptions, NodeRanges,
        Notice, Now, Origin, Outputs, ParseDurationError, ParseIdError, ParseKeysError, ParseTopicError, PartnerChoice, Path, PathInfo, PeerAddr, PeerInfo,
        PeerState, Position, Query, QueryResult, RELAYS_MAX, REORDER_HOLD, ROUNDS_MAX, ROUND_MS_MAX, ROUND_MS_MIN, Refused, Reports, RestoreError, RetainError,
        RoundPhase, Security, SecurityError, SecurityStatus, Sent, SlowPeers, Spreading, Stamp, Start, StartAt, Statistic, Statistics, Status, StrategyChoice,
        StrategyError, Subscription, Survey, SurveyBusyError, SurveyId, TAG_BYTES, Timing, Topic, TrafficCounters, TransportCounters, TransportStatus,
        UDP_PAYLOAD_BYTES_MAX, VERSION, Volume, Wall, What, Which, codec, decide, fresh_incarnation, incarnation_at, members, observation, parse_duration,
        strategy}; }
    { use gossip::protocol::codec::{DecodeError, decode, decode_number, decode_prefix, encode, encode_into}; }
    { use gossip::protocol::members::{Changes, Cursor, Error, Event, EventKind, Follower, MEMBERS_MAX, Member, State, TAGS_MAX, TAG_BYTES_MAX, Table, Tags,
        validate_tags}; }
    { use gossip::protocol::observation::{Arrival, Datagram, FrameGroup, Observer, Purpose}; }
    { use gossip::protocol::strategy::{ABOUT_MAX, ACTIONS_MAX, About, Context, CopyKind, Factory, LinkId, Message, MessageId, Monotonic, NAME_BYTES_MAX, NodeId,
        Now, PARAMETERS_MAX, RegisterError, Rng, RoundPhase, Rounds, SIGNAL_DATA_BYTES_MAX, STRATEGIES_MAX, Settings, Signal, SignalKind, Strategy,
        StrategyChoice, StrategyError, What, all, register}; }
    { use gossip::runtime::{ClusterConfig, DRAWN_NUMBERS, Error, Events, HANDOVER_TIMEOUT, Options, RECEIVE_BUFFER_BYTES, Runtime, Stopper, Told, canonical,
        clock, draw_number}; }
    { use gossip::runtime::clock::{monotonic, now, uptime}; }
    { use gossip::sim::{Action, Application, Checks, EARS, Host, HostTraffic, Hosts, Life, LinkTraffic, Options, Recorded, Regions, Shaper, Simulation, Traffic,
        Violation, experiment}; }
    { use gossip::sim::experiment::{Chosen, Churn, Course, Ending, Experiment, IdleWindow, Incident, Outcome, Plan, REACHED, Running, STEPS, Seeds, Until,
        Workload, script}; }
    { use gossip::sim::experiment::script::{DELAY_MS_MAX, Degradation, Operation, STEPS_MAX, ScriptError, Step, StrategyText, TEXT_BYTES_MAX, check,
        command_line, message_count}; }
    { use gossip::spread::{Away, Branch, Coverage, Faults, Figure, Figures, Has, Lacks, Link, LinkState, NodeState, Overlay, PassedOn, Past, Period, Point,
        Receipt, Said, Span, Times, Trace, TraceLink, TraceNode, TraceSent, Tree}; }
    { use gossip::strategy::{ABOUT_MAX, ACTIONS_MAX, About, Context, CopyKind, Factory, LinkId, Message, MessageId, Monotonic, NAME_BYTES_MAX, NodeId, Now,
        PARAMETERS_MAX, RegisterError, Rng, RoundPhase, Rounds, SIGNAL_DATA_BYTES_MAX, STRATEGIES_MAX, Settings, Signal, SignalKind, Strategy, StrategyChoice,
        StrategyError, What, all, register}; }
    { use gossip::topology::{Adapted, Bounds, DEGREE_DEFAULT, Error, Graph, Kind, LINKS_MAX, NoBounds, build, build_within, estimate_links, file, kind, listed,
        measure, neighbours, sample}; }
    { use gossip::topology::file::{Ambiguity, BYTES_MAX, Column, Columns, Count, Dialect, Encoding, FileFormat, Format, ImportError, ImportOptions, Imported,
        Labels, Leave, Limit, Network, OptionError, Particulars, STREAM_BYTES_MAX, Separator, Table, Told, Unread, Warning, import, link_traits, read}; }
    { use gossip::topology::file::link_traits::{HostBandwidth, LinkTraits, parse_bandwidth, parse_latency}; }
    { use gossip::topology::kind::{ALL, Entry, Kind, KindError, Parameter}; }
    { use gossip::topology::measure::{Figures, degrees, distances, hops}; }
    { use gossip_node::{AsyncHandle, Batch, Builder, Connectivity, Cursor, Encryption, Error, Gap, Handle, Item, Key, Keys, Limits, Message, MessageId, NodeId,
        Reader, Refused, RetainError, SeenValues, ShutdownError, SpawnError, Stamp, StartAt, StorageError, StorageFailure, Subscription, Update, control,
        discovery, http, members, protocol, read_keys, read_keys_from, runtime, strategy}; }
    { use gossip_node::control::{FRAME_BYTES_MAX, Hello, Request, Response, StorageFailure, Token, VERSION, activity, client, cluster, frame, is_proven,
        members, payloads, server, set_proven}; }
    { use gossip_node::control::activity::{Activity, ActivityCursor}; }
    { use gossip_node::control::client::{Client, Error, Subscription}; }
    { use gossip_node::control::cluster::{ClusterClient, SURVEY_TIMEOUT_MAX}; }
    { use gossip_node::control::frame::{read, read_up_to, timed, write, write_all}; }
    { use gossip_node::control::members::{Answer}; }
    { use gossip_node::control::payloads::{CURSOR_SENDERS_MAX, EXCERPT_BYTES_MAX, Excerpt, ExcerptSubscription, FollowOptions, Follower, PayloadClient,
        SendError}; }
    { use gossip_node::control::server::{Accepting, IDLE_TIMEOUT, STRANGERS_MAX, SUBSCRIBER_TIMEOUT, Service, spawn}; }
    { use gossip_node::discovery::{DEFAULT_PORT, ParseSeedError, SEEDS_MAX, Seed, default_listen}; }
    { use gossip_node::http::{Limits, Request, Server}; }
    { use gossip_node::members::{Changes, Cursor, Error, Event, EventKind, Follower, MEMBERS_MAX, Member, State, TAGS_MAX, TAG_BYTES_MAX, Table, Tags,
        validate_tags}; }
    { use gossip_node::protocol::{ABOUT_MAX, Aggregate, AggregationId, AggregationInfo, AggregationTask, Answer, BATCH_MAX, Batch, Buffers, CLOCK_TOLERANCE,
        ClusterOptions, ClusterOptionsError, Config, ConfigError, Connectivity, Counters, Cursor, Decision, DeliveryOptions, DeliveryStatus, Effect, Encryption,
        Event, FaultCounts, FaultRule, Faults, Gap, Holding, Incarnation, Item, Key, Keys, Limits, LinkQueue, LinkStatus, MAGIC, MESSAGE_BYTES_MAX, Mass,
        Member, MemberInfo, MemberState, Message, MessageId, MessageInfo, MessagePage, MessageQuery, Mixing, Monotonic, Node, NodeId, NodeOptions, NodeRanges,
        Notice, Now, Origin, Outputs, ParseDurationError, ParseIdError, ParseKeysError, ParseTopicError, PartnerChoice, Path, PathInfo, PeerAddr, PeerInfo,
        PeerState, Position, Query, QueryResult, RELAYS_MAX, REORDER_HOLD, ROUNDS_MAX, ROUND_MS_MAX, ROUND_MS_MIN, Refused, Reports, RestoreError, RetainError,
        RoundPhase, Security, SecurityError, SecurityStatus, Sent, SlowPeers, Spreading, Stamp, Start, StartAt, Statistic, Statistics, Status, StrategyChoice,
        StrategyError, Subscription, Survey, SurveyBusyError, SurveyId, TAG_BYTES, Timing, Topic, TrafficCounters, TransportCounters, TransportStatus,
        UDP_PAYLOAD_BYTES_MAX, VERSION, Volume, Wall, What, Which, codec, decide, fresh_incarnation, incarnation_at, members, observation, parse_duration,
        strategy}; }
    { use gossip_node::protocol::codec::{DecodeError, decode, decode_number, decode_prefix, encode, encode_into}; }
    { use gossip_node::protocol::members::{Changes, Cursor, Error, Event, EventKind, Follower, MEMBERS_MAX, Member, State, TAGS_MAX, TAG_BYTES_MAX, Table, Tags,
        validate_tags}; }
    { use gossip_node::protocol::observation::{Arrival, Datagram, FrameGroup, Observer, Purpose}; }
    { use gossip_node::protocol::strategy::{ABOUT_MAX, ACTIONS_MAX, About, Context, CopyKind, Factory, LinkId, Message, MessageId, Monotonic, NAME_BYTES_MAX,
        NodeId, Now, PARAMETERS_MAX, RegisterError, Rng, RoundPhase, Rounds, SIGNAL_DATA_BYTES_MAX, STRATEGIES_MAX, Settings, Signal, SignalKind, Strategy,
        StrategyChoice, StrategyError, What, all, register}; }
    { use gossip_node::runtime::{ClusterConfig, DRAWN_NUMBERS, Error, Events, HANDOVER_TIMEOUT, Options, RECEIVE_BUFFER_BYTES, Runtime, Stopper, Told,
        canonical, clock, draw_number}; }
    { use gossip_node::runtime::clock::{monotonic, now, uptime}; }
    { use gossip_node::strategy::{ABOUT_MAX, ACTIONS_MAX, About, Context, CopyKind, Factory, LinkId, Message, MessageId, Monotonic, NAME_BYTES_MAX, NodeId, Now,
        PARAMETERS_MAX, RegisterError, Rng, RoundPhase, Rounds, SIGNAL_DATA_BYTES_MAX, STRATEGIES_MAX, Settings, Signal, SignalKind, Strategy, StrategyChoice,
        StrategyError, What, all, register}; }
    { use gossip_protocol::{ABOUT_MAX, Aggregate, AggregationId, AggregationInfo, AggregationTask, Answer, BATCH_MAX, Batch, Buffers, CLOCK_TOLERANCE,
        ClusterOptions, ClusterOptionsError, Config, ConfigError, Connectivity, Counters, Cursor, Decision, DeliveryOptions, DeliveryStatus, Effect, Encryption,
        Event, FaultCounts, FaultRule, Faults, Gap, Holding, Incarnation, Item, Key, Keys, Limits, LinkQueue, LinkStatus, MAGIC, MESSAGE_BYTES_MAX, Mass,
        Member, MemberInfo, MemberState, Message, MessageId, MessageInfo, MessagePage, MessageQuery, Mixing, Monotonic, Node, NodeId, NodeOptions, NodeRanges,
        Notice, Now, Origin, Outputs, ParseDurationError, ParseIdError, ParseKeysError, ParseTopicError, PartnerChoice, Path, PathInfo, PeerAddr, PeerInfo,
        PeerState, Position, Query, QueryResult, RELAYS_MAX, REORDER_HOLD, ROUNDS_MAX, ROUND_MS_MAX, ROUND_MS_MIN, Refused, Reports, RestoreError, RetainError,
        RoundPhase, Security, SecurityError, SecurityStatus, Sent, SlowPeers, Spreading, Stamp, Start, StartAt, Statistic, Statistics, Status, StrategyChoice,
        StrategyError, Subscription, Survey, SurveyBusyError, SurveyId, TAG_BYTES, Timing, Topic, TrafficCounters, TransportCounters, TransportStatus,
        UDP_PAYLOAD_BYTES_MAX, VERSION, Volume, Wall, What, Which, codec, decide, fresh_incarnation, incarnation_at, members, observation, parse_duration,
        strategy}; }
    { use gossip_protocol::codec::{DecodeError, decode, decode_number, decode_prefix, encode, encode_into}; }
    { use gossip_protocol::members::{Changes, Cursor, Error, Event, EventKind, Follower, MEMBERS_MAX, Member, State, TAGS_MAX, TAG_BYTES_MAX, Table, Tags,
        validate_tags}; }
    { use gossip_protocol::observation::{Arrival, Datagram, FrameGroup, Observer, Purpose}; }
    { use gossip_protocol::strategy::{ABOUT_MAX, ACTIONS_MAX, About, Context, CopyKind, Factory, LinkId, Message, MessageId, Monotonic, NAME_BYTES_MAX, NodeId,
        Now, PARAMETERS_MAX, RegisterError, Rng, RoundPhase, Rounds, SIGNAL_DATA_BYTES_MAX, STRATEGIES_MAX, Settings, Signal, SignalKind, Strategy,
        StrategyChoice, StrategyError, What, all, register}; }
    { use gossip_sim::{analysis, hostile, layout, playground, simulator, topology}; }
    { use gossip_sim::analysis::{accounting, convergence, curve, metrics, misses, run_metrics, statistics, summary, theory, trace}; }
    { use gossip_sim::analysis::accounting::{Accounting, Detection, IdleRate, anti_entropy_wait}; }
    { use gossip_sim::analysis::convergence::{Estimates, Held}; }
    { use gossip_sim::analysis::curve::{Point, Scale, curve}; }
    { use gossip_sim::analysis::metrics::{Cost, Delivery, Message, STEPS, Spread}; }
    { use gossip_sim::analysis::misses::{Cause, Misses}; }
    { use gossip_sim::analysis::run_metrics::{IDLE_RATES, RunMetrics, Summary, metric, metrics}; }
    { use gossip_sim::analysis::statistics::{Estimate, Interval, Method, Proportion, quantile, student_errors}; }
    { use gossip_sim::analysis::summary::{Account, FIGURES, Figure, Measured, Unit, estimate, estimate_of_all, place}; }
    { use gossip_sim::analysis::theory::{DieOut, Law, PUSH_PULL, Shape, coverage_bound, die_out, laws, push_sum}; }
    { use gossip_sim::analysis::trace::{Away, Branch, Coverage, Faults, Figure, Figures, Has, Lacks, Link, LinkState, NodeState, Overlay, PassedOn, Past,
        Period, Point, Receipt, Said, Span, Times, Trace, TraceLink, TraceNode, TraceSent, Tree}; }
    { use gossip_sim::hostile::{ScenarioError, check}; }
    { use gossip_sim::layout::{Arrangement, Position, extent}; }
    { use gossip_sim::playground::{Error, LINKS_MAX, NODES_MAX, Playground, REQUEST_BYTES_MAX, Run, TopologyFile, event, strategy_names}; }
    { use gossip_sim::playground::event::{Change, Event, Fault, Frames, Layout, NodeState, micros}; }
    { use gossip_sim::simulator::{Action, Application, Checks, EARS, Host, HostTraffic, Hosts, Life, LinkTraffic, Options, Recorded, Regions, Shaper,
        Simulation, Traffic, Violation, experiment}; }
    { use gossip_sim::simulator::experiment::{Chosen, Churn, Course, Ending, Experiment, IdleWindow, Incident, Outcome, Plan, REACHED, Running, STEPS, Seeds,
        Until, Workload, script}; }
    { use gossip_sim::simulator::experiment::script::{DELAY_MS_MAX, Degradation, Operation, STEPS_MAX, ScriptError, Step, StrategyText, TEXT_BYTES_MAX, check,
        command_line, message_count}; }
    { use gossip_sim::topology::{Adapted, Bounds, DEGREE_DEFAULT, Error, Graph, Kind, LINKS_MAX, NoBounds, build, build_within, estimate_links, file, kind,
        listed, measure, neighbours, sample}; }
    { use gossip_sim::topology::file::{Ambiguity, BYTES_MAX, Column, Columns, Count, Dialect, Encoding, FileFormat, Format, ImportError, ImportOptions,
        Imported, Labels, Leave, Limit, Network, OptionError, Particulars, STREAM_BYTES_MAX, Separator, Table, Told, Unread, Warning, import, link_traits,
        read}; }
    { use gossip_sim::topology::file::link_traits::{HostBandwidth, LinkTraits, parse_bandwidth, parse_latency}; }
    { use gossip_sim::topology::kind::{ALL, Entry, Kind, KindError, Parameter}; }
    { use gossip_sim::topology::measure::{Figures, degrees, distances, hops}; }
}
fn gossip() {
    { fn f(a0: impl IntoIterator<Item = Factory>) -> ExitCode { gossip::main_with(a0) } }
}
fn gossip_cli() {
    let _: fn(&[OsString]) -> Result<bool, clap::Error> = gossip::cli::answer_shell;
    let _: fn(&[OsString]) -> bool = gossip::cli::is_for_programs;
    let _: fn() -> Value = gossip::cli::json_schema;
    let _: fn(&clap::Error, &[OsString]) -> Option<gossip::cli::Error> = gossip::cli::misuse;
    let _: fn(&[OsString]) -> Result<Cli, clap::Error> = gossip::cli::parse;
    let _: fn(&Cli) -> Result<(), gossip::cli::Error> = gossip::cli::run;
    let _: fn(&std::io::Error) -> ExitCode = gossip::cli::unwritten;
    let _: fn() -> String = gossip::cli::version;
    let _: fn() = gossip::cli::write_panics_on_one_line;
}
fn gossip_cli_Cli() {
    implements!(Cli: Args + CommandFactory + FromArgMatches + Parser + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_cli_Error() {
    let _: fn(&gossip::cli::Error, bool) = gossip::cli::Error::print;
    let _: fn(&gossip::cli::Error) -> ExitCode = gossip::cli::Error::exit_code;
    implements!(gossip::cli::Error: Eq + PartialEq + From<Error> + From<gossip::runtime::Error> + From<gossip::topology::Error> + std::error::Error + Debug +
        Display + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_cli_launched() {
    let _: fn(&[OsString]) -> bool = gossip::cli::launched::is_meant_by;
    let _: fn() -> ExitCode = gossip::cli::launched::run;
}
fn gossip_codec() {
    let _: fn(&[u8]) -> Result<(u32, usize), DecodeError> = gossip::codec::decode_number;
    { fn f<'a, T: Deserialize<'a>>(a0: &'a [u8]) -> Result<(T, usize), DecodeError> { gossip::codec::decode_prefix::<T>(a0) } }
    { fn f<T: DeserializeOwned>(a0: &[u8]) -> Result<T, DecodeError> { gossip::codec::decode::<T>(a0) } }
    { fn f<T: Serialize>(a0: &T, a1: &mut Vec<u8>) { gossip::codec::encode_into::<T>(a0, a1) } }
    { fn f<T: Serialize>(a0: &T) -> Vec<u8> { gossip::codec::encode::<T>(a0) } }
}
fn gossip_codec_DecodeError() {
    let (DecodeError::Malformed | DecodeError::Trailing) = any();
    implements!(DecodeError: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_control() {
    const _: u32 = FRAME_BYTES_MAX;
    const _: u32 = VERSION;
    let _: fn(u16) -> bool = gossip::control::is_proven;
    let _: fn(u16) = gossip::control::set_proven;
}
fn gossip_control_Hello() {
    fields!(Hello { version: u32, token: Token });
    implements!(Hello: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_control_Request() {
    fields!(Request::Send { texts: Vec<String>, relays: u8 });
    let _: fn(MessageQuery) -> _ = Request::Messages;
    let _: fn(Vec<MessageId>) -> _ = Request::MarkShown;
    let _: fn(MessageId) -> _ = Request::Message;
    fields!(Request::Numbered { node: NodeId, sequence: u64 });
    let _: fn(Vec<PeerAddr>) -> _ = Request::Link;
    let _: fn(Vec<PeerAddr>) -> _ = Request::Rewire;
    let _: fn(StrategyChoice) -> _ = Request::SetStrategy;
    let _: fn(Vec<FaultRule>) -> _ = Request::SetFaults;
    let _: fn(f64) -> _ = Request::SetValue;
    let _: fn(AggregationTask) -> _ = Request::Aggregate;
    fields!(Request::Aggregation { id: AggregationId, end: bool });
    let (Request::Confirm | Request::Send { .. } | Request::Messages { .. } | Request::MarkShown { .. } | Request::Message { .. } | Request::Numbered { .. } |
        Request::Peers | Request::Status | Request::Leave | Request::Stop | Request::Subscribe | Request::Link { .. } | Request::Rewire { .. } |
        Request::SetStrategy { .. } | Request::SetFaults { .. } | Request::Faults | Request::SetValue { .. } | Request::Aggregate { .. } | Request::Aggregation
        { .. }) = any();
    implements!(Request: DeserializeOwned + Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    let _: fn(Vec<gossip_protocol::MessageId>) -> _ = Request::MarkShown;
    let _: fn(gossip_protocol::MessageId) -> _ = Request::Message;
    fields!(Request::Numbered { node: gossip_protocol::NodeId, sequence: u64 });
}
fn gossip_control_Response() {
    fields!(Response::Ready { node: NodeId, pid: u32 });
    fields!(Response::Sent { ids: Vec<MessageId>, refused: Option<Refused> });
    let _: fn(MessagePage) -> _ = Response::Messages;
    let _: fn(Holding) -> _ = Response::Message;
    let _: fn(Vec<MessageId>) -> _ = Response::Ids;
    let _: fn(Vec<PeerInfo>) -> _ = Response::Peers;
    let _: fn(Vec<FaultRule>) -> _ = Response::Faults;
    let _: fn(Option<AggregationId>) -> _ = Response::Aggregating;
    let _: fn(Option<AggregationInfo>) -> _ = Response::Aggregation;
    let _: fn(Box<Status>) -> _ = Response::Status;
    fields!(Response::Event { at: u64, event: Event, lost: u64 });
    let _: fn(u64) -> _ = Response::Lost;
    let _: fn(u32) -> _ = Response::OtherVersion;
    let (Response::Ready { .. } | Response::Sent { .. } | Response::Messages { .. } | Response::Message { .. } | Response::Ids { .. } | Response::Peers { .. } |
        Response::Faults { .. } | Response::Aggregating { .. } | Response::Aggregation { .. } | Response::Status { .. } | Response::Done | Response::Event { ..
        } | Response::Lost { .. } | Response::NotAllowed | Response::OtherVersion { .. } | Response::Busy) = any();
    implements!(Response: DeserializeOwned + Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(Response::Ready { node: gossip_protocol::NodeId, pid: u32 });
    fields!(Response::Sent { ids: Vec<gossip_protocol::MessageId>, refused: Option<gossip_protocol::Refused> });
    let _: fn(Vec<gossip_protocol::MessageId>) -> _ = Response::Ids;
}
fn gossip_control_Token() {
    let _: fn([u8; 32]) -> _ = Token;
    let _: fn(&Key) -> Token = Token::of;
    implements!(Token: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    let _: fn(&gossip_protocol::Key) -> Token = Token::of;
}
fn gossip_control_activity_Activity() {
    fields!(Activity { datagrams: Vec<(Wall, Datagram)>, missed_datagrams: u64, arrivals: Vec<Arrival>, missed_arrivals: u64, links: Vec<(NodeId, PeerState)>,
        next: ActivityCursor });
    implements!(Activity: DeserializeOwned + Serialize + Clone + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_control_activity_ActivityCursor() {
    implements!(ActivityCursor: DeserializeOwned + Serialize + Clone + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_control_client_Client() {
    let _: fn(SocketAddr, &Token, Duration) -> Result<Client, gossip::control::client::Error> = Client::connect;
    let _: fn(&mut Client, &Request) -> Result<Response, gossip::control::client::Error> = Client::ask;
    let _: fn(Client) -> Result<gossip::control::client::Subscription, gossip::control::client::Error> = Client::subscribe;
    implements!(Client: Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_control_client_Error() {
    let _: fn(SocketAddr) -> _ = gossip::control::client::Error::Refused;
    let _: fn(SocketAddr, Duration) -> _ = gossip::control::client::Error::TimedOut;
    let _: fn(SocketAddr) -> _ = gossip::control::client::Error::Rubbish;
    let _: fn(SocketAddr) -> _ = gossip::control::client::Error::NotAllowed;
    let _: fn(SocketAddr, u32) -> _ = gossip::control::client::Error::OtherVersion;
    let _: fn(SocketAddr) -> _ = gossip::control::client::Error::Busy;
    let _: fn(SocketAddr) -> _ = gossip::control::client::Error::NotLetIn;
    let _: fn(SocketAddr) -> _ = gossip::control::client::Error::Closed;
    let _: fn(SocketAddr, std::io::Error) -> _ = gossip::control::client::Error::Io;
    let (gossip::control::client::Error::Refused { .. } | gossip::control::client::Error::TimedOut { .. } | gossip::control::client::Error::Rubbish { .. } |
        gossip::control::client::Error::NotAllowed { .. } | gossip::control::client::Error::OtherVersion { .. } | gossip::control::client::Error::Busy { .. } |
        gossip::control::client::Error::NotLetIn { .. } | gossip::control::client::Error::Closed { .. } | gossip::control::client::Error::TooLong |
        gossip::control::client::Error::Io { .. }) = any();
    implements!(gossip::control::client::Error: std::error::Error + Debug + Display + Send + Sync + Unpin);
    implements!(SendError: From<gossip::control::client::Error>);
}
fn gossip_control_client_Subscription() {
    let _: fn(&mut gossip::control::client::Subscription) -> Result<Response, gossip::control::client::Error> = gossip::control::client::Subscription::wait;
    implements!(gossip::control::client::Subscription: Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_control_cluster() {
    const _: Duration = SURVEY_TIMEOUT_MAX;
}
fn gossip_control_cluster_ClusterClient() {
    let _: fn(SocketAddr, &Token, Duration) -> Result<Option<ClusterClient>, gossip::control::client::Error> = ClusterClient::connect;
    let _: fn(&mut ClusterClient) -> Result<MemberInfo, gossip::control::client::Error> = ClusterClient::member;
    let _: fn(&mut ClusterClient, StrategyChoice) -> Result<Option<String>, gossip::control::client::Error> = ClusterClient::strategy_refusal;
    let _: fn(&mut ClusterClient, Query, Duration) -> Result<Survey, gossip::control::client::Error> = ClusterClient::survey;
    implements!(ClusterClient: Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_control_frame() {
    { fn f<T: DeserializeOwned>(a0: &mut impl Read, a1: u32) -> std::io::Result<T> { gossip::control::frame::read_up_to::<T>(a0, a1) } }
    { fn f<T: DeserializeOwned>(a0: &mut impl Read) -> std::io::Result<T> { gossip::control::frame::read::<T>(a0) } }
    { fn f(a0: &mut TcpStream, a1: Duration) -> impl Read { gossip::control::frame::timed(a0, a1) } }
    { fn f<T: Serialize>(a0: &mut impl Write, a1: &[T]) -> std::io::Result<()> { gossip::control::frame::write_all::<T>(a0, a1) } }
    { fn f<T: Serialize>(a0: &mut impl Write, a1: &T) -> std::io::Result<()> { gossip::control::frame::write::<T>(a0, a1) } }
}
fn gossip_control_members() {
    let _: Type<Answer<String>> = any::<Type<Option<Result<String, gossip_node::members::Error>>>>();
}
fn gossip_control_payloads() {
    const _: usize = CURSOR_SENDERS_MAX;
    const _: usize = EXCERPT_BYTES_MAX;
}
fn gossip_control_payloads_Excerpt() {
    fields!(Excerpt { response: Response, payload_bytes: Vec<u64>, gap: Option<(Wall, Gap)> } ..);
    let _: fn(&Excerpt) -> bool = Excerpt::is_cut;
    implements!(Excerpt: DeserializeOwned + Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_control_payloads_ExcerptSubscription() {
    let _: fn(&mut ExcerptSubscription) -> Result<Excerpt, gossip::control::client::Error> = ExcerptSubscription::wait;
    implements!(ExcerptSubscription: Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_control_payloads_FollowOptions() {
    fields!(FollowOptions { since: Option<Duration>, is_prefix: bool, reports_connectivity: bool } ..);
    implements!(FollowOptions: DeserializeOwned + Serialize + Clone + Default + Debug);
}
fn gossip_control_payloads_Follower() {
    let _: fn(&mut gossip::control::payloads::Follower) -> Result<Batch, gossip::control::client::Error> = gossip::control::payloads::Follower::read;
    implements!(gossip::control::payloads::Follower: Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_control_payloads_PayloadClient() {
    let _: fn(&mut PayloadClient, gossip_node::members::Cursor) -> Result<Answer<Changes>, gossip::control::client::Error> = PayloadClient::member_changes;
    let _: fn(&mut PayloadClient, &Tags, &[String]) -> Result<Answer<Tags>, gossip::control::client::Error> = PayloadClient::update_tags;
    let _: fn(&mut PayloadClient, NodeId) -> Result<Answer<()>, gossip::control::client::Error> = PayloadClient::forget_member;
    let _: fn(SocketAddr, &Token, Duration) -> Result<PayloadClient, gossip::control::client::Error> = PayloadClient::connect;
    let _: fn(&PayloadClient) -> bool = PayloadClient::supports_any_payload;
    let _: fn(&mut PayloadClient, Request) -> Result<Excerpt, gossip::control::client::Error> = PayloadClient::ask;
    let _: fn(&mut PayloadClient, Topic) = PayloadClient::set_topic;
    let _: fn(&mut PayloadClient) -> Result<bool, gossip::control::client::Error> = PayloadClient::retain;
    let _: fn(&mut PayloadClient, &str) -> Result<Option<Vec<gossip_node::Message>>, gossip::control::client::Error> = PayloadClient::retained;
    let _: fn(&mut PayloadClient) -> Result<Option<Connectivity>, gossip::control::client::Error> = PayloadClient::connectivity;
    let _: fn(&mut PayloadClient, Vec<String>, u8) -> Result<(Vec<MessageId>, Option<Refused>), SendError> = PayloadClient::send_texts;
    let _: fn(&mut PayloadClient, &[&str], u8) -> Result<(Vec<MessageId>, Option<Refused>), SendError> = PayloadClient::send_borrowed_texts;
    let _: fn(&mut PayloadClient, MessageId, u64, Duration) -> Result<Option<u64>, gossip::control::client::Error> = PayloadClient::replicas;
    let _: fn(&mut PayloadClient) -> Result<Option<DeliveryStatus>, gossip::control::client::Error> = PayloadClient::delivery_status;
    let _: fn(&mut PayloadClient) -> Result<Option<SecurityStatus>, gossip::control::client::Error> = PayloadClient::security_status;
    let _: fn(PayloadClient, Option<Topic>, &StartAt) -> Result<Option<gossip::control::payloads::Follower>, gossip::control::client::Error> =
        PayloadClient::follow;
    let _: fn(PayloadClient, Option<Topic>, &StartAt, FollowOptions) -> Result<Option<gossip::control::payloads::Follower>, gossip::control::client::Error> =
        PayloadClient::follow_with;
    let _: fn(&mut PayloadClient, &[u8], u8, &mut dyn FnMut() -> bool) -> Result<MessageId, SendError> = PayloadClient::send;
    let _: fn(&mut PayloadClient, u64) -> Result<(), SendError> = PayloadClient::check_length;
    let _: fn(&mut PayloadClient, MessageId) -> Result<Option<Vec<u8>>, gossip::control::client::Error> = PayloadClient::payload;
    let _: fn(&mut PayloadClient) -> Result<Option<TransportStatus>, gossip::control::client::Error> = PayloadClient::transport_status;
    let _: fn(&mut PayloadClient) -> Result<Option<TrafficCounters>, gossip::control::client::Error> = PayloadClient::traffic;
    let _: fn(&mut PayloadClient, Option<ActivityCursor>) -> Result<Option<Activity>, gossip::control::client::Error> = PayloadClient::activity;
    let _: fn(&mut PayloadClient) -> Result<Statistics, gossip::control::client::Error> = PayloadClient::statistics;
    let _: fn(&mut PayloadClient) -> Result<Option<NodeOptions>, gossip::control::client::Error> = PayloadClient::options;
    let _: fn(&mut PayloadClient) -> Result<Option<Stamp>, gossip::control::client::Error> = PayloadClient::highest_stamp;
    let _: fn(&mut PayloadClient) -> Result<Option<MemberInfo>, gossip::control::client::Error> = PayloadClient::member;
    let _: fn(&mut PayloadClient, Query, Duration) -> Result<Option<Survey>, gossip::control::client::Error> = PayloadClient::survey;
    let _: fn(&mut PayloadClient, StrategyChoice) -> Result<Option<String>, gossip::control::client::Error> = PayloadClient::strategy_refusal;
    let _: fn(PayloadClient) -> Result<ExcerptSubscription, gossip::control::client::Error> = PayloadClient::subscribe;
    implements!(PayloadClient: Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_control_payloads_SendError() {
    let _: fn(Refused) -> _ = SendError::Refused;
    let _: fn(StorageFailure) -> _ = SendError::Storage;
    let _: fn(gossip::control::client::Error) -> _ = SendError::Control;
    let _: fn(RetainError) -> _ = SendError::Retain;
    let (SendError::Refused { .. } | SendError::Unsupported | SendError::Storage { .. } | SendError::Control { .. } | SendError::Retain { .. } | _) = any();
    implements!(SendError: From<gossip::control::client::Error> + From<Refused> + From<RetainError> + From<StorageFailure> + std::error::Error + Debug + Display
        + Send + Sync + Unpin);
    let (SendError::Refused { .. } | SendError::Unsupported | SendError::Storage { .. } | SendError::Control { .. } | _) = any();
    implements!(SendError: From<gossip::control::client::Error> + From<Refused> + From<StorageFailure> + std::error::Error + Debug + Display + Send + Sync +
        Unpin);
}
fn gossip_control_server() {
    const _: Duration = IDLE_TIMEOUT;
    const _: usize = STRANGERS_MAX;
    const _: Duration = SUBSCRIBER_TIMEOUT;
    let _: fn(TcpListener, Token, Arc<dyn Service>) -> std::io::Result<Accepting> = gossip::control::server::spawn;
}
fn gossip_control_server_Accepting() {
    implements!(Accepting: Debug + Send + Sync + Unpin);
}
fn gossip_control_server_Service() {
    struct Implementor; impl Service for Implementor { fn connections_max(self: &Self) -> usize { any() } fn refused(self: &Self) { any() } fn answer(self:
        &Self, request: Request) -> Option<Response> { any() } fn subscribe(self: &Self, send: &mut dyn FnMut(&[Response]) -> std::io::Result<()>) { any() } }
    let _: fn(&Implementor) -> usize = <Implementor as Service>::connections_max;
    let _: fn(&Implementor) = <Implementor as Service>::refused;
    let _: fn(&Implementor, Request) -> Option<Response> = <Implementor as Service>::answer;
    let _: fn(&Implementor, &mut dyn FnMut(&[Response]) -> std::io::Result<()>) = <Implementor as Service>::subscribe;
    let _: &dyn Service = &Implementor;
}
fn gossip_hostile() {
    { fn f(a0: StrategyChoice, a1: impl IntoIterator<Item = u64>) -> Result<(), ScenarioError> { gossip::hostile::check(a0, a1) } }
}
fn gossip_hostile_ScenarioError() {
    fields!(ScenarioError { seed: u64, strategy: StrategyChoice, reason: String } ..);
    implements!(ScenarioError: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_measurement() {
    const _: [gossip::measurement::Figure; 22] = FIGURES;
    { fn f<'a>(a0: impl IntoIterator<Item = &'a Measured>, a1: &str) -> Option<Estimate> { gossip::measurement::estimate_of_all(a0, a1) } }
    { fn f<'a>(a0: impl IntoIterator<Item = &'a Measured>, a1: &str) -> Option<Estimate> { gossip::measurement::estimate(a0, a1) } }
    let _: fn(&str) -> Option<usize> = gossip::measurement::place;
}
fn gossip_measurement_Account() {
    fields!(Account { nodes: u32, spread: Spread, messages: Vec<gossip::measurement::Message>, counters: Counters, load: u64 });
    implements!(Account: Clone + From<Outcome> + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_measurement_Figure() {
    fields!(gossip::measurement::Figure { name: &'static str, title: &'static str, unit: Unit });
    implements!(gossip::measurement::Figure: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_measurement_Measured() {
    fields!(Measured { values: [Option<f64>; 22], messages: Vec<gossip::measurement::Message> });
    let _: fn(Account, &Spreading) -> Measured = Measured::of;
    let _: fn(&Measured, &str) -> Option<f64> = Measured::value;
    implements!(Measured: Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    implements!(RunMetrics: From<Measured>);
}
fn gossip_measurement_Message() {
    fields!(gossip::measurement::Message { id: MessageId, sent_after: Duration, reached: u64, nodes: u64, last_delivery_hop: u32, reached_after:
        [Option<Duration>; 22] });
    const _: u64 = gossip::measurement::Message::UNKNOWN_COUNT;
    let _: fn(&gossip::measurement::Message) -> bool = gossip::measurement::Message::has_counts;
    let _: fn(MessageId, Duration, &Spread) -> gossip::measurement::Message = gossip::measurement::Message::of;
    implements!(gossip::measurement::Message: Clone + PartialEq + From<&'static Course> + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(gossip::measurement::Message { id: gossip_protocol::MessageId, sent_after: Duration, reached: u64, nodes: u64, last_delivery_hop: u32,
        reached_after: [Option<Duration>; 22] });
    implements!(gossip::measurement::Message: Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_measurement_Unit() {
    let _: fn(u8) -> _ = Unit::Number;
    let (Unit::Share | Unit::Time | Unit::Number { .. }) = any();
    implements!(Unit: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_measurement_curve() {
    let _: Type<gossip::measurement::curve::Point> = any::<Type<(Duration, Estimate)>>();
    let _: fn(&[&Measured], &[Duration]) -> Vec<gossip::measurement::curve::Point> = gossip::measurement::curve::curve;
}
fn gossip_measurement_curve_Scale() {
    fields!(Scale { moments: Vec<Duration>, is_log: bool });
    let _: fn(&[Vec<&Measured>]) -> Scale = Scale::of;
    implements!(Scale: Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_measurement_theory() {
    const _: f64 = PUSH_PULL;
    let _: fn(&Experiment, &Shape) -> Option<Vec<(Duration, f64)>> = gossip::measurement::theory::coverage_bound;
    let _: fn(&Experiment, &Shape) -> Option<DieOut> = gossip::measurement::theory::die_out;
    let _: fn(&Experiment, &Shape) -> Vec<Law> = gossip::measurement::theory::laws;
    let _: fn(usize) -> f64 = gossip::measurement::theory::push_sum;
}
fn gossip_measurement_theory_DieOut() {
    fields!(DieOut { probability: f64, coverage: f64 } ..);
    implements!(DieOut: Clone + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_measurement_theory_Law() {
    fields!(Law { figure: &'static str, value: f64, source: &'static str });
    implements!(Law: Clone + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_measurement_theory_Shape() {
    fields!(Shape { nodes: u32, links: usize, degree_min: usize, is_random_regular: bool });
    implements!(Shape: Clone + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_metrics() {
    let _: fn(f64, usize) -> f64 = gossip::metrics::student_errors;
}
fn gossip_metrics_Delivery() {
    fields!(Delivery { after: Duration, hops: u32 });
    implements!(Delivery: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_metrics_Estimate() {
    fields!(Estimate { runs: usize, mean: f64, margin: Option<f64>, error: f64 });
    let _: fn(&[f64]) -> Option<Estimate> = Estimate::of;
    let _: fn(&Estimate, RangeInclusive<f64>) -> Option<Interval> = Estimate::interval;
    implements!(Estimate: Clone + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_metrics_Spread() {
    fields!(Spread { origins: u64, nodes: u64 } ..);
    let _: fn(u64, u64, Vec<Delivery>) -> Spread = Spread::new;
    let _: fn(&Spread) -> u64 = Spread::reached;
    let _: fn(&Spread) -> f64 = Spread::coverage;
    let _: fn(&Spread, Duration) -> f64 = Spread::coverage_after;
    let _: fn(&Spread, u32) -> Vec<(Duration, f64)> = Spread::coverage_over_time;
    let _: fn(&Spread) -> u32 = Spread::last_delivery_hop;
    let _: fn(&Spread) -> Option<f64> = Spread::mean_delivery_hop;
    let _: fn(&Spread, u64) -> Option<f64> = Spread::relative_message_redundancy;
    let _: fn(&Spread, f64) -> Option<Duration> = Spread::latency;
    let _: fn(&Spread, f64) -> Option<Duration> = Spread::time_to;
    implements!(Spread: Clone + Eq + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_metrics_convergence() {
    let _: Type<Held> = any::<Type<(f64, f64)>>();
    const _: f64 = gossip::metrics::convergence::PUSH_PULL;
    let _: fn(usize) -> f64 = gossip::metrics::convergence::push_sum;
}
fn gossip_metrics_convergence_Estimates() {
    fields!(Estimates { lowest: Option<f64>, highest: Option<f64>, variance: f64 });
    let _: fn(&[Held], f64) -> Estimates = Estimates::of;
    let _: fn(&Estimates, f64) -> bool = Estimates::agree;
    implements!(Estimates: Clone + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_network() {
    const _: Duration = CONTROL_TIMEOUT;
    const _: usize = FAULTS_MAX;
    const _: u64 = LOG_BYTES_MAX;
    let _: Type<Listed> = any::<Type<(String, Result<Record, Error>)>>();
    const _: usize = NAME_CHARS_MAX;
    const _: u32 = RECORD_VERSION;
    const _: usize = TROUBLES_MAX;
    let _: fn(u64) -> Result<(), TooFewFiles> = gossip::network::allow_files;
    let _: fn(SocketAddr, NodeId) -> Option<SocketAddr> = gossip::network::metrics_addr;
    let _: fn(SocketAddr, gossip_protocol::NodeId) -> Option<SocketAddr> = gossip::network::metrics_addr;
}
fn gossip_network_CappedLog() {
    let _: fn(File, u64) -> std::io::Result<CappedLog> = CappedLog::new;
    let _: fn() -> std::io::Result<CappedLog> = CappedLog::stderr;
    let _: fn(&mut CappedLog, &str) = CappedLog::tell;
    implements!(CappedLog: Debug + Write + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_network_Changes() {
    let _: fn(&mut gossip::network::Changes) -> bool = gossip::network::Changes::wait;
    implements!(gossip::network::Changes: Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_network_Elsewhere() {
    fields!(Elsewhere { name: String, host: String, directory: PathBuf });
    implements!(Elsewhere: Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_network_Error() {
    let _: fn(String) -> _ = Error::Name;
    let _: fn(String, Vec<String>, Vec<String>) -> _ = Error::NotRunning;
    let _: fn(String, u32) -> _ = Error::AlreadyRunning;
    let _: fn(NodeId, Option<(NodeId, NodeId)>) -> _ = Error::UnknownNode;
    let _: fn(NonZeroUsize, usize) -> _ = Error::UnknownFault;
    let _: fn(NodeId, u32) -> _ = Error::NodeDown;
    let _: fn(NodeId) -> _ = Error::NodeRemoved;
    let _: fn(NodeId) -> _ = Error::NodePaused;
    let _: fn(NodeId, u32) -> _ = Error::NodeUp;
    let _: fn(String) -> _ = Error::OtherKey;
    let _: fn(PathBuf, String) -> _ = Error::StateBroken;
    let _: fn(PathBuf, String) -> _ = Error::StateOpen;
    let _: fn(PathBuf, u32) -> _ = Error::StateVersion;
    fields!(Error::State { path: PathBuf, doing: &'static str, source: std::io::Error });
    fields!(Error::StateStays { name: String, ended: u64, path: PathBuf, source: std::io::Error });
    let _: fn(String, Option<Holder>) -> _ = Error::Locked;
    let _: fn(gossip::topology::Error) -> _ = Error::Topology;
    let _: fn(u16, u32) -> _ = Error::Ports;
    fields!(Error::PortTaken { addr: SocketAddr, transport: Transport, holder: Option<Holder> });
    let _: fn(SocketAddr, std::io::Error) -> _ = Error::PortRefused;
    let _: fn(u32, Option<ProcessLimit>) -> _ = Error::TooManyProcesses;
    let _: fn(TooFewFiles) -> _ = Error::TooFewFiles;
    let _: fn(PathBuf, std::io::Error) -> _ = Error::Spawn;
    let _: fn(NodeId, Option<ExitStatus>, String) -> _ = Error::NodeDied;
    let _: fn(NodeId, String) -> _ = Error::NodeFailed;
    let _: fn(NodeId, String) -> _ = Error::NoMetrics;
    let _: fn(NodeId, Duration, String) -> _ = Error::NotReady;
    let _: fn(NodeId, gossip::control::client::Error) -> _ = Error::Control;
    let _: fn(NodeId, SocketAddr) -> _ = Error::Impostor;
    let _: fn(NodeId, u32) -> _ = Error::NotEnded;
    let _: fn(NodeId, u32) -> _ = Error::NotSignalled;
    let _: fn(String) -> _ = Error::NoPeers;
    let _: fn(String) -> _ = Error::TooManyFaults;
    let _: fn(String) -> _ = Error::ByHand;
    let _: fn(String) -> _ = Error::AllEnded;
    let _: fn(&'static str) -> _ = Error::TooManyWatches;
    let _: fn(&'static str, std::io::Error) -> _ = Error::System;
    let (Error::Name { .. } | Error::NoHome | Error::NotRunning { .. } | Error::AlreadyRunning { .. } | Error::UnknownNode { .. } | Error::UnknownFault { .. } |
        Error::NodeDown { .. } | Error::NodeRemoved { .. } | Error::NodePaused { .. } | Error::NodeUp { .. } | Error::OtherKey { .. } | Error::StateBroken { ..
        } | Error::StateOpen { .. } | Error::StateVersion { .. } | Error::State { .. } | Error::StateStays { .. } | Error::Locked { .. } | Error::Topology { ..
        } | Error::Ports { .. } | Error::PortTaken { .. } | Error::PortRefused { .. } | Error::TooManyProcesses { .. } | Error::TooFewFiles { .. } |
        Error::Spawn { .. } | Error::NodeDied { .. } | Error::NodeFailed { .. } | Error::NoMetrics { .. } | Error::NotReady { .. } | Error::Control { .. } |
        Error::Impostor { .. } | Error::Interrupted | Error::NotEnded { .. } | Error::NotSignalled { .. } | Error::NoPeers { .. } | Error::TooManyFaults { .. }
        | Error::ByHand { .. } | Error::AllEnded { .. } | Error::TooManyWatches { .. } | Error::System { .. }) = any();
    implements!(gossip::cli::Error: From<Error>);
    implements!(Error: From<TooFewFiles> + From<gossip::topology::Error> + std::error::Error + Debug + Display + Send + Sync + Unpin);
    let _: fn(gossip_protocol::NodeId, Option<(gossip_protocol::NodeId, gossip_protocol::NodeId)>) -> _ = Error::UnknownNode;
    let _: fn(gossip_protocol::NodeId, u32) -> _ = Error::NodeDown;
    let _: fn(gossip_protocol::NodeId) -> _ = Error::NodeRemoved;
    let _: fn(gossip_protocol::NodeId) -> _ = Error::NodePaused;
    let _: fn(gossip_protocol::NodeId, u32) -> _ = Error::NodeUp;
    let _: fn(gossip_protocol::NodeId, Option<ExitStatus>, String) -> _ = Error::NodeDied;
    let _: fn(gossip_protocol::NodeId, String) -> _ = Error::NodeFailed;
    let _: fn(gossip_protocol::NodeId, String) -> _ = Error::NoMetrics;
    let _: fn(gossip_protocol::NodeId, Duration, String) -> _ = Error::NotReady;
    let _: fn(gossip_protocol::NodeId, gossip::control::client::Error) -> _ = Error::Control;
    let _: fn(gossip_protocol::NodeId, SocketAddr) -> _ = Error::Impostor;
    let _: fn(gossip_protocol::NodeId, u32) -> _ = Error::NotEnded;
    let _: fn(gossip_protocol::NodeId, u32) -> _ = Error::NotSignalled;
}
fn gossip_network_Fault() {
    let _: fn(FaultRule) -> _ = Fault::Effect;
    let _: fn(Vec<NodeRanges>) -> _ = Fault::Partition;
    let (Fault::Effect { .. } | Fault::Partition { .. }) = any();
    implements!(Fault: DeserializeOwned + Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_network_History() {
    fields!(History { troubles: Vec<Trouble>, forgotten: Wall, strategies: Vec<(Wall, StrategyChoice)> });
    implements!(History: DeserializeOwned + Serialize + Clone + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_network_Holder() {
    fields!(Holder { pid: u32, command: String });
    implements!(Holder: Clone + Eq + PartialEq + Debug + Display + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_network_Matter() {
    let _: fn(Fault) -> _ = Matter::Fault;
    let _: fn(NodeId) -> _ = Matter::Paused;
    let _: fn(NodeId) -> _ = Matter::Down;
    let _: fn(NodeId) -> _ = Matter::Removed;
    let (Matter::Fault { .. } | Matter::Paused { .. } | Matter::Down { .. } | Matter::Removed { .. }) = any();
    implements!(Matter: DeserializeOwned + Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    let _: fn(gossip_protocol::NodeId) -> _ = Matter::Paused;
    let _: fn(gossip_protocol::NodeId) -> _ = Matter::Down;
    let _: fn(gossip_protocol::NodeId) -> _ = Matter::Removed;
}
fn gossip_network_NodeRecord() {
    fields!(NodeRecord { node: NodeId, addr: SocketAddr, incarnation: Incarnation, process: ProcessId, removed: bool, peers: Vec<NodeId> });
    implements!(NodeRecord: DeserializeOwned + Serialize + Clone + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(NodeRecord { node: gossip_protocol::NodeId, addr: SocketAddr, incarnation: Incarnation, process: ProcessId, removed: bool, peers:
        Vec<gossip_protocol::NodeId> });
}
fn gossip_network_ProcessId() {
    fields!(ProcessId { pid: u32, started: u64 });
    let _: fn() -> std::io::Result<ProcessId> = ProcessId::current;
    let _: fn(u32) -> std::io::Result<ProcessId> = ProcessId::of;
    let _: fn(&ProcessId) -> bool = ProcessId::is_alive;
    let _: fn(&ProcessId) -> bool = ProcessId::is_stopped;
    implements!(ProcessId: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_network_ProcessLimit() {
    fields!(ProcessLimit { name: String, max: u64, used: u64, needed: u64 });
    implements!(ProcessLimit: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_network_Progress() {
    fields!(Progress { done: u32, total: u32 });
    implements!(Progress: Clone + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_network_Record() {
    fields!(Record { version: u32, name: String, kind: Option<Kind>, seed: u64, particulars: Particulars, key: Key, ports_origin: u16, started_at: u64, place:
        String, host: String, settings: gossip::network::Settings, rewired: Option<Rewiring>, faults: Vec<Fault>, history: History, nodes: Vec<NodeRecord> });
    { fn f<'a, T: Send + 'static>(a0: &Record, a1: impl IntoIterator<Item = &'a NodeRecord>, a2: impl Fn(&mut Client) -> Result<Option<T>,
        gossip::control::client::Error> + Clone + Send + 'static) -> BTreeMap<NodeId, T> { Record::ask_each::<T>(a0, a1, a2) } }
    let _: fn(&Record) -> Vec<FaultRule> = Record::fault_rules;
    let _: fn(&Record, Wall) -> (Spreading, Option<Wall>) = Record::spreading_at;
    let _: for<'this> fn(&'this Record, NodeId) -> Result<&'this NodeRecord, Error> = Record::find;
    let _: for<'this> fn(&'this Record, NodeId) -> Result<&'this NodeRecord, Error> = Record::find_up;
    let _: fn(&Record, NodeId) -> Result<Client, Error> = Record::connect;
    let _: fn(&Record, &NodeRecord) -> bool = Record::is_up;
    let _: fn(&Record, &NodeRecord) -> bool = Record::is_paused;
    let _: fn(&Record, &NodeRecord) -> bool = Record::is_running;
    implements!(Record: DeserializeOwned + Serialize + Clone + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(Record { version: u32, name: String, kind: Option<Kind>, seed: u64, particulars: Particulars, key: gossip_protocol::Key, ports_origin: u16,
        started_at: u64, place: String, host: String, settings: gossip::network::Settings, rewired: Option<Rewiring>, faults: Vec<Fault>, history: History,
        nodes: Vec<NodeRecord> });
    { fn f<'a, T: Send + 'static>(a0: &Record, a1: impl IntoIterator<Item = &'a NodeRecord>, a2: impl Fn(&mut Client) -> Result<Option<T>,
        gossip::control::client::Error> + Clone + Send + 'static) -> BTreeMap<gossip_protocol::NodeId, T> { Record::ask_each::<T>(a0, a1, a2) } }
    let _: for<'this> fn(&'this Record, gossip_protocol::NodeId) -> Result<&'this NodeRecord, Error> = Record::find;
    let _: for<'this> fn(&'this Record, gossip_protocol::NodeId) -> Result<&'this NodeRecord, Error> = Record::find_up;
    let _: fn(&Record, gossip_protocol::NodeId) -> Result<Client, Error> = Record::connect;
}
fn gossip_network_Rewired() {
    fields!(Rewired { rewiring: Rewiring, nodes: u32, links: u64, deaf: Vec<NodeId> });
    implements!(Rewired: Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(Rewired { rewiring: Rewiring, nodes: u32, links: u64, deaf: Vec<gossip_protocol::NodeId> });
}
fn gossip_network_Rewiring() {
    fields!(Rewiring { min_peers: u32, max_peers: u32, seed: u64 });
    implements!(Rewiring: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_network_Settings() {
    fields!(gossip::network::Settings { limits: Limits, timing: Timing, spreading: Spreading, metrics: Option<SocketAddr> });
    implements!(gossip::network::Settings: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe +
        UnwindSafe);
    fields!(gossip::network::Settings { limits: gossip_protocol::Limits, timing: Timing, spreading: Spreading, metrics: Option<SocketAddr> });
}
fn gossip_network_StartSpec() {
    fields!(StartSpec { name: String, kind: Kind, graph: Graph, particulars: Particulars, ports_origin: u16, seed: u64, program: PathBuf, settings:
        gossip::network::Settings });
    implements!(StartSpec: Clone + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_network_Started() {
    let _: fn(SocketAddr) -> _ = Started::PortTaken;
    let _: fn(String) -> _ = Started::Failed;
    let _: fn(String) -> _ = Started::NoMetrics;
    let (Started::Ready | Started::PortTaken { .. } | Started::Failed { .. } | Started::NoMetrics { .. }) = any();
    implements!(Started: DeserializeOwned + Serialize + Clone + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_network_StateDir() {
    let _: fn(&StateDir, &str) -> Result<gossip::network::Changes, Error> = StateDir::changes;
    let _: fn(&StateDir, &str, Fault) -> Result<(Vec<Fault>, Vec<NodeId>), Error> = StateDir::inject_fault;
    let _: fn(&StateDir, &str, Option<NonZeroUsize>) -> Result<(Vec<Fault>, Vec<NodeId>), Error> = StateDir::heal;
    let _: fn(&StateDir, &str, &Key, NodeRecord) -> Result<(), Error> = StateDir::register;
    let _: fn(&StateDir, &str, NodeId) -> Result<(), Error> = StateDir::unregister;
    let _: fn(&StateDir, &str, NodeId, &Path) -> Result<NodeRecord, Error> = StateDir::start_node;
    let _: fn(&StateDir, &str, Option<&[NodeId]>, &Path) -> Result<NodeRecord, Error> = StateDir::add_node;
    let _: fn(&StateDir, &str, (Option<u32>, Option<u32>), u64) -> Result<Rewired, Error> = StateDir::rewire;
    let _: fn(&StateDir, &str, StrategyChoice) -> Result<Vec<NodeId>, Error> = StateDir::set_strategy;
    let _: fn(&StateDir) -> Vec<Elsewhere> = StateDir::elsewhere;
    let _: fn(&StateDir, &str) -> Result<PathBuf, Error> = StateDir::directory;
    let _: fn(&StateDir, &str, &mut dyn FnMut(Progress)) -> Result<StopReport, Error> = StateDir::stop;
    let _: fn(&StateDir, &str, NodeId) -> Result<bool, Error> = StateDir::remove_node;
    let _: fn(&StateDir, &str, NodeId) -> Result<(), Error> = StateDir::kill_node;
    let _: fn(&StateDir, &str, NodeId) -> Result<(), Error> = StateDir::pause_node;
    let _: fn(&StateDir, &str, NodeId) -> Result<bool, Error> = StateDir::resume_node;
    let _: fn() -> Result<StateDir, Error> = StateDir::from_env;
    let _: fn(&Path) -> StateDir = StateDir::at;
    let _: fn(&StateDir, &StartSpec, &mut dyn FnMut(Progress), &AtomicBool) -> Result<Record, Error> = StateDir::start;
    let _: fn(&StateDir, &str) -> Result<Record, Error> = StateDir::load;
    let _: fn(&StateDir) -> Result<Vec<String>, Error> = StateDir::running;
    let _: fn(&StateDir) -> Result<Vec<Listed>, Error> = StateDir::list;
    implements!(StateDir: Clone + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    let _: fn(&StateDir, &str, gossip_protocol::NodeId) -> Result<bool, Error> = StateDir::remove_node;
    let _: fn(&StateDir, &str, gossip_protocol::NodeId) -> Result<(), Error> = StateDir::kill_node;
    let _: fn(&StateDir, &str, gossip_protocol::NodeId) -> Result<(), Error> = StateDir::pause_node;
    let _: fn(&StateDir, &str, gossip_protocol::NodeId) -> Result<bool, Error> = StateDir::resume_node;
    let _: fn(&StateDir, &str, Fault) -> Result<(Vec<Fault>, Vec<gossip_protocol::NodeId>), Error> = StateDir::inject_fault;
    let _: fn(&StateDir, &str, Option<NonZeroUsize>) -> Result<(Vec<Fault>, Vec<gossip_protocol::NodeId>), Error> = StateDir::heal;
    let _: fn(&StateDir, &str, &gossip_protocol::Key, NodeRecord) -> Result<(), Error> = StateDir::register;
    let _: fn(&StateDir, &str, gossip_protocol::NodeId) -> Result<(), Error> = StateDir::unregister;
    let _: fn(&StateDir, &str, gossip_protocol::NodeId, &Path) -> Result<NodeRecord, Error> = StateDir::start_node;
    let _: fn(&StateDir, &str, Option<&[gossip_protocol::NodeId]>, &Path) -> Result<NodeRecord, Error> = StateDir::add_node;
    let _: fn(&StateDir, &str, StrategyChoice) -> Result<Vec<gossip_protocol::NodeId>, Error> = StateDir::set_strategy;
}
fn gossip_network_StopReport() {
    fields!(StopReport { asked: Vec<NodeId>, signalled: Vec<NodeId>, gone: Vec<NodeId>, left: Vec<NodeId> });
    implements!(StopReport: Clone + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(StopReport { asked: Vec<gossip_protocol::NodeId>, signalled: Vec<gossip_protocol::NodeId>, gone: Vec<gossip_protocol::NodeId>, left:
        Vec<gossip_protocol::NodeId> });
}
fn gossip_network_TooFewFiles() {
    fields!(TooFewFiles { needed: u64, limit: u64 });
    implements!(Error: From<TooFewFiles>);
    implements!(TooFewFiles: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_network_Transport() {
    let (Transport::Udp | Transport::Tcp) = any();
    implements!(Transport: Clone + Eq + PartialEq + Debug + Display + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_network_Trouble() {
    fields!(Trouble { matter: Matter, from: Wall, until: Option<Wall> });
    implements!(Trouble: DeserializeOwned + Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_node() {
    { fn f(a0: impl Read) -> std::io::Result<Keys> { gossip_node::read_keys_from(a0) } }
    { fn f(a0: impl AsRef<Path>) -> std::io::Result<Keys> { gossip_node::read_keys(a0) } }
}
fn gossip_node_AsyncHandle() {
    let _: for<'this> fn(&'this AsyncHandle) -> &'this Handle = AsyncHandle::blocking;
    { async fn f(a0: &AsyncHandle, a1: Duration) -> Result<(), gossip_node::Error> { AsyncHandle::wait_caught_up(a0, a1).await } }
    { async fn f(a0: &AsyncHandle, a1: &str, a2: impl AsRef<[u8]>) -> Result<MessageId, gossip_node::Error> { AsyncHandle::send(a0, a1, a2).await } }
    { async fn f(a0: &AsyncHandle, a1: &str, a2: impl AsRef<[u8]>, a3: Duration) -> Result<MessageId, gossip_node::Error> { AsyncHandle::send_timeout(a0, a1,
        a2, a3).await } }
    { async fn f(a0: &AsyncHandle, a1: &str, a2: impl AsRef<[u8]>, a3: usize, a4: Duration) -> Result<MessageId, gossip_node::Error> {
        AsyncHandle::send_confirmed(a0, a1, a2, a3, a4).await } }
    { async fn f(a0: &AsyncHandle, a1: &str, a2: impl AsRef<[u8]>) -> Result<MessageId, gossip_node::Error> { AsyncHandle::send_retained(a0, a1, a2).await } }
    { async fn f(a0: &AsyncHandle, a1: &str) -> Result<MessageId, gossip_node::Error> { AsyncHandle::clear_retained(a0, a1).await } }
    { async fn f(a0: &AsyncHandle, a1: &str) -> Result<BoxStream<'static, Update>, gossip_node::Error> { AsyncHandle::subscribe(a0, a1).await } }
    { async fn f(a0: &AsyncHandle, a1: Option<&str>, a2: StartAt) -> Result<BoxStream<'static, Update>, gossip_node::Error> { AsyncHandle::subscribe_from(a0,
        a1, a2).await } }
    { async fn f(a0: &AsyncHandle, a1: &str, a2: StartAt) -> Result<BoxStream<'static, Update>, gossip_node::Error> { AsyncHandle::subscribe_prefix(a0, a1,
        a2).await } }
    { async fn f(a0: &AsyncHandle, a1: Option<&str>, a2: StartAt) -> Result<BoxStream<'static, Batch>, gossip_node::Error> { AsyncHandle::batches(a0, a1,
        a2).await } }
    { async fn f(a0: &AsyncHandle) -> Result<BoxStream<'static, gossip_node::members::Event>, gossip_node::Error> { AsyncHandle::follow_members(a0).await } }
    { async fn f(a0: &AsyncHandle) -> Result<(), ShutdownError> { AsyncHandle::shutdown(a0).await } }
    { async fn f(a0: &AsyncHandle) -> Result<(), ShutdownError> { AsyncHandle::wait(a0).await } }
    implements!(AsyncHandle: Clone + Debug + Send + Sync + Unpin);
    { async fn f(a0: &AsyncHandle, a1: &str, a2: impl AsRef<[u8]>) -> Result<(), gossip_node::Error> { AsyncHandle::enqueue(a0, a1, a2).await } }
    { async fn f(a0: &AsyncHandle) -> Result<(), gossip_node::Error> { AsyncHandle::flush(a0).await } }
}
fn gossip_node_Batch() {
    fields!(Batch { items: Vec<Item>, skipped: Vec<Position>, connectivity: Option<Connectivity> } ..);
    let _: fn(&[u8]) -> Option<Batch> = Batch::decode;
    let _: fn(&Batch) -> bool = Batch::is_empty;
    implements!(Batch: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(Batch { items: Vec<Item>, skipped: Vec<Position> } ..);
    fields!(Batch { items: Vec<Item>, skipped: Vec<Position>, connectivity: Option<Connectivity>, unknown: Option<_> } ..);
}
fn gossip_node_Builder() {
    { fn f(a0: impl Into<Keys>) -> Builder { Builder::new(a0) } }
    { fn f(a0: impl Into<PathBuf>) -> std::io::Result<Builder> { Builder::from_key_file(a0) } }
    { fn f(a0: Builder, a1: impl Into<PathBuf>) -> Builder { Builder::watch_key_file(a0, a1) } }
    let _: fn(Builder) -> Builder = Builder::encrypt;
    let _: fn(Builder, Encryption) -> Builder = Builder::encryption;
    { fn f(a0: Builder, a1: impl Into<String>) -> Builder { Builder::cluster(a0, a1) } }
    { fn f(a0: Builder, a1: impl IntoIterator<Item = impl ToString>) -> Builder { Builder::join(a0, a1) } }
    let _: fn(Builder, SocketAddr) -> Builder = Builder::listen;
    let _: fn(Builder, SocketAddr) -> Builder = Builder::advertise;
    { fn f(a0: Builder, a1: impl Into<String>) -> Builder { Builder::name(a0, a1) } }
    { fn f(a0: Builder, a1: impl Into<String>, a2: impl Into<String>) -> Builder { Builder::tag(a0, a1, a2) } }
    let _: fn(Builder, NodeId) -> Builder = Builder::number;
    let _: fn(Builder, NodeId) -> Builder = Builder::first_number;
    let _: fn(Builder, Incarnation) -> Builder = Builder::incarnation;
    let _: fn(Builder, u64) -> Builder = Builder::rng_seed;
    { fn f(a0: Builder, a1: impl IntoIterator<Item = PeerAddr>) -> Builder { Builder::peers(a0, a1) } }
    let _: fn(Builder, usize) -> Builder = Builder::links;
    let _: fn(Builder, Limits) -> Builder = Builder::limits;
    let _: fn(Builder, Timing) -> Builder = Builder::timing;
    let _: fn(Builder, Spreading) -> Builder = Builder::spreading;
    let _: fn(Builder, NodeOptions) -> Builder = Builder::options;
    let _: fn(Builder, SlowPeers) -> Builder = Builder::slow_peers;
    let _: fn(Builder, Duration) -> Builder = Builder::batch;
    let _: fn(Builder, Duration) -> Builder = Builder::gap_timeout;
    let _: fn(Builder, Duration) -> Builder = Builder::retention_age;
    let _: fn(Builder, Duration) -> Builder = Builder::handover_timeout;
    let _: fn(Builder, i32) -> Builder = Builder::clock_skew_secs;
    let _: fn(Builder) -> Builder = Builder::control_port;
    let _: fn(Builder, SocketAddr) -> Builder = Builder::metrics;
    { fn f(a0: Builder, a1: impl Into<PathBuf>) -> Builder { Builder::data_dir(a0, a1) } }
    let _: fn(Builder) -> Result<Handle, SpawnError> = Builder::spawn;
    let _: fn(Builder) -> Result<Runtime, SpawnError> = Builder::bind;
    implements!(Builder: Clone + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    let _: fn(Builder, usize) -> Builder = Builder::min_members;
    let _: fn(Builder, bool) -> Builder = Builder::offload;
    let _: fn(Builder) -> Result<AsyncHandle, SpawnError> = Builder::spawn_async;
    let _: fn(Builder, Duration) -> Builder = Builder::discovery_time;
}
fn gossip_node_Connectivity() {
    let (Connectivity::CutOff | Connectivity::CaughtUp | _) = any();
    implements!(Connectivity: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_node_Cursor() {
    let _: fn(&mut Cursor, &Item) = Cursor::advance;
    { fn f(a0: &Cursor) -> impl ExactSizeIterator<Item = Position> { Cursor::positions(a0) } }
    implements!(Cursor: DeserializeOwned + Serialize + Clone + Eq + PartialEq + From<Vec<Position>> + Default + Debug + Extend<Position> + Send + Sync + Unpin +
        RefUnwindSafe + UnwindSafe);
    implements!(Vec<Position>: From<Cursor>);
}
fn gossip_node_Encryption() {
    let (Encryption::Off | Encryption::Transitional | Encryption::Required | _) = any();
    implements!(Encryption: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe +
        UnwindSafe);
}
fn gossip_node_Error() {
    let _: fn(ParseTopicError) -> _ = gossip_node::Error::Topic;
    let _: fn(Refused) -> _ = gossip_node::Error::Refused;
    let _: fn(StorageFailure) -> _ = gossip_node::Error::Storage;
    fields!(gossip_node::Error::Unconfirmed { id: MessageId, replicas: usize, wanted: usize });
    let _: fn(std::io::Error) -> _ = gossip_node::Error::Thread;
    let _: fn(RetainError) -> _ = gossip_node::Error::Retain;
    let _: fn(gossip_node::members::Error) -> _ = gossip_node::Error::Members;
    let (gossip_node::Error::Topic { .. } | gossip_node::Error::Refused { .. } | gossip_node::Error::Storage { .. } | gossip_node::Error::Unconfirmed { .. } |
        gossip_node::Error::Busy | gossip_node::Error::Stopped | gossip_node::Error::Thread { .. } | gossip_node::Error::Retain { .. } |
        gossip_node::Error::Members { .. } | _) = any();
    implements!(gossip_node::Error: From<Refused> + From<RetainError> + From<StorageFailure> + From<gossip_node::members::Error> + From<ParseTopicError> +
        std::error::Error + Debug + Display + Send + Sync + Unpin);
    let (gossip_node::Error::Topic { .. } | gossip_node::Error::Refused { .. } | gossip_node::Error::Storage { .. } | gossip_node::Error::Unconfirmed { .. } |
        gossip_node::Error::Busy | gossip_node::Error::Stopped | gossip_node::Error::Thread { .. } | _) = any();
    implements!(gossip_node::Error: From<Refused> + From<StorageFailure> + From<ParseTopicError> + std::error::Error + Debug + Display + Send + Sync + Unpin);
    let (gossip_node::Error::Topic { .. } | gossip_node::Error::Refused { .. } | gossip_node::Error::Storage { .. } | gossip_node::Error::Unconfirmed { .. } |
        gossip_node::Error::Busy | gossip_node::Error::Stopped | gossip_node::Error::Thread { .. } | gossip_node::Error::Retain { .. } |
        gossip_node::Error::Members { .. } | gossip_node::Error::NotCaughtUp | _) = any();
}
fn gossip_node_Gap() {
    fields!(Gap { first: MessageId, last: MessageId } ..);
    let _: fn(&Gap) -> u64 = Gap::count;
    let _: fn(&Gap, MessageId) -> bool = Gap::contains;
    implements!(Gap: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Display + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    let _: fn(&Gap) -> bool = Gap::is_unnamed;
}
fn gossip_node_Handle() {
    { fn f(a0: &Handle, a1: &str, a2: impl AsRef<[u8]>) -> Result<MessageId, gossip_node::Error> { Handle::send(a0, a1, a2) } }
    { fn f(a0: &Handle, a1: &str, a2: impl AsRef<[u8]>, a3: Duration) -> Result<MessageId, gossip_node::Error> { Handle::send_timeout(a0, a1, a2, a3) } }
    { fn f(a0: &Handle, a1: &str, a2: impl AsRef<[u8]>) -> Result<MessageId, gossip_node::Error> { Handle::try_send(a0, a1, a2) } }
    { fn f(a0: &Handle, a1: &str, a2: impl AsRef<[u8]>, a3: usize, a4: Duration) -> Result<MessageId, gossip_node::Error> { Handle::send_confirmed(a0, a1, a2,
        a3, a4) } }
    { fn f(a0: &Handle, a1: &str, a2: &[impl AsRef<[u8]>], a3: &mut Vec<MessageId>) -> Result<(), gossip_node::Error> { Handle::send_all(a0, a1, a2, a3) } }
    { fn f(a0: &Handle, a1: &str, a2: impl AsRef<[u8]>) -> Result<MessageId, gossip_node::Error> { Handle::send_retained(a0, a1, a2) } }
    let _: fn(&Handle, &str) -> Result<MessageId, gossip_node::Error> = Handle::clear_retained;
    let _: fn(&Handle, &str) -> Result<Vec<gossip_node::Message>, gossip_node::Error> = Handle::retained;
    let _: fn(&Handle, &str) -> Result<gossip_node::Subscription, gossip_node::Error> = Handle::subscribe;
    let _: fn(&Handle, Option<&str>, StartAt) -> Result<gossip_node::Subscription, gossip_node::Error> = Handle::subscribe_from;
    let _: fn(&Handle, Option<&str>, StartAt) -> Result<Reader, gossip_node::Error> = Handle::reader;
    let _: fn(&Handle, &str, StartAt) -> Result<gossip_node::Subscription, gossip_node::Error> = Handle::subscribe_prefix;
    let _: fn(&Handle, &str, StartAt) -> Result<Reader, gossip_node::Error> = Handle::prefix_reader;
    let _: fn(&Handle) -> Result<Table, gossip_node::Error> = Handle::member_table;
    let _: fn(&Handle) -> Result<gossip_node::Subscription<gossip_node::members::Event>, gossip_node::Error> = Handle::follow_members;
    { fn f(a0: &Handle, a1: impl IntoIterator<Item = (impl Into<String>, impl Into<String>)>) -> Result<(), gossip_node::Error> { Handle::set_tags(a0, a1) } }
    { fn f(a0: &Handle, a1: impl IntoIterator<Item = impl Into<String>>) -> Result<(), gossip_node::Error> { Handle::remove_tags(a0, a1) } }
    let _: fn(&Handle, NodeId) -> Result<(), gossip_node::Error> = Handle::forget_member;
    let _: fn(&Handle) -> Result<Survey, gossip_node::Error> = Handle::members;
    let _: fn(&Handle) -> Result<MemberInfo, gossip_node::Error> = Handle::info;
    let _: fn(&Handle) -> Result<Status, gossip_node::Error> = Handle::status;
    let _: fn(&Handle) -> Result<Statistics, gossip_node::Error> = Handle::statistics;
    let _: fn(&Handle) -> Result<DeliveryStatus, gossip_node::Error> = Handle::delivery_status;
    { fn f(a0: &Handle, a1: impl Into<Keys>) -> Result<(), gossip_node::Error> { Handle::set_keys(a0, a1) } }
    let _: fn(&Handle) -> Result<SecurityStatus, gossip_node::Error> = Handle::security_status;
    let _: fn(&Handle, Vec<FaultRule>) -> Result<(), gossip_node::Error> = Handle::set_faults;
    let _: fn(&Handle) -> SocketAddr = Handle::local_addr;
    let _: fn(&Handle) -> Option<SocketAddr> = Handle::metrics_addr;
    let _: fn(&Handle) -> Result<(), ShutdownError> = Handle::shutdown;
    let _: fn(&Handle) -> Result<(), ShutdownError> = Handle::wait;
    implements!(Handle: Clone + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    let _: fn(&Handle, Duration) -> Result<(), gossip_node::Error> = Handle::wait_caught_up;
    let _: fn(&Handle, MessageId, usize, Duration) -> Result<usize, gossip_node::Error> = Handle::confirm;
    { fn f(a0: &Handle, a1: &str, a2: impl AsRef<[u8]>, a3: Duration) -> Result<MessageId, gossip_node::Error> { Handle::send_retained_timeout(a0, a1, a2, a3) }
        }
    let _: fn(&Handle, &str, Duration) -> Result<MessageId, gossip_node::Error> = Handle::clear_retained_timeout;
    let _: fn(&Handle, &str) -> Result<Vec<Topic>, gossip_node::Error> = Handle::unknown_retained;
    let _: fn(&Handle, Tags, Vec<String>) -> Result<Tags, gossip_node::Error> = Handle::update_tags;
    { fn f(a0: &Handle, a1: &str, a2: impl AsRef<[u8]>) -> Result<(), gossip_node::Error> { Handle::enqueue(a0, a1, a2) } }
    let _: fn(&Handle) -> Result<(), gossip_node::Error> = Handle::flush;
    let _: fn(&Handle, &[MessageId], usize, Duration) -> Result<(), gossip_node::Error> = Handle::confirm_all;
}
fn gossip_node_Item() {
    let _: fn(gossip_node::Message) -> _ = Item::Message;
    let _: fn(Gap) -> _ = Item::Gap;
    let (Item::Message { .. } | Item::Gap { .. }) = any();
    implements!(Item: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_node_Key() {
    let _: fn([u8; 32]) -> _ = Key;
    let _: fn(&Key) -> String = Key::fingerprint;
    implements!(Key: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    implements!(Keys: From<Key>);
}
fn gossip_node_Keys() {
    const _: usize = Keys::MAX;
    { fn f(a0: impl IntoIterator<Item = Key>) -> Result<Keys, ParseKeysError> { Keys::new(a0) } }
    let _: for<'this> fn(&'this Keys) -> &'this Key = Keys::first;
    { fn f<'this>(a0: &'this Keys) -> impl ExactSizeIterator<Item = &'this Key> { Keys::iter(a0) } }
    implements!(Keys: Clone + Eq + PartialEq + From<Key> + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe + FromStr<Err = ParseKeysError>);
}
fn gossip_node_Limits() {
    fields!(Limits { text_bytes_max: usize, short_text_bytes_max: usize, packed_datagram_bytes_max: usize, in_flight_max: usize, path_nodes_max: usize,
        paths_max: usize, messages_max: usize, retained_bytes_max: usize, id_ranges_max: usize, neighbours_max: usize, sample_max: usize, wanted_per_peer_max:
        usize, repair_reply_bytes_max: usize, repair_replies_max: usize, contacts_max: usize, delayed_datagrams_max: usize, aggregations_max: usize,
        control_connections_max: usize });
    let _: fn(&Limits) -> usize = Limits::message_bytes_max;
    let _: fn(&Limits) -> Result<(), ConfigError> = Limits::validate;
    let _: fn(&Limits, u32) -> Result<(), ConfigError> = Limits::validate_for;
    implements!(Limits: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe +
        UnwindSafe);
}
fn gossip_node_Message() {
    fields!(gossip_node::Message { id: MessageId, stamp: Stamp, topic: Topic, payload: Vec<u8>, sent_at: Wall, received_at: Wall, replayed: bool } ..);
    implements!(gossip_node::Message: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_node_MessageId() {
    fields!(MessageId { origin: Origin, sequence: u64 });
    let _: fn(u32, Incarnation, u64) -> MessageId = MessageId::new;
    implements!(About: From<MessageId>);
    implements!(MessageId: DeserializeOwned + Serialize + Clone + Eq + Ord + PartialEq + PartialOrd + Debug + Display + Hash + Copy + Send + Sync + Unpin +
        RefUnwindSafe + UnwindSafe + FromStr<Err = ParseIdError>);
}
fn gossip_node_NodeId() {
    let _: fn(u32) -> _ = NodeId;
    implements!(NodeId: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + Ord + PartialEq + PartialOrd + Debug + Display + Hash + Copy + Send + Sync +
        Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_node_Reader() {
    let _: fn(&mut Reader) = Reader::report_connectivity;
    let _: fn(&mut Reader, Duration) -> Option<Batch> = Reader::read;
    implements!(Reader: Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_node_Refused() {
    fields!(Refused::TooLong { bytes: usize, bytes_max: usize });
    fields!(Refused::Relays { relays: u8 });
    let (Refused::Empty | Refused::TooLong { .. } | Refused::Relays { .. } | Refused::Leaving | Refused::Full) = any();
    implements!(Refused: DeserializeOwned + Serialize + Clone + Eq + PartialEq + std::error::Error + Debug + Display + Send + Sync + Unpin + RefUnwindSafe +
        UnwindSafe);
    implements!(RetainError: From<Refused>);
}
fn gossip_node_RetainError() {
    let _: fn(Refused) -> _ = RetainError::Refused;
    fields!(RetainError::TooManyTopics { topics_max: usize });
    fields!(RetainError::TooManyBytes { bytes: usize, bytes_max: usize });
    let (RetainError::Refused { .. } | RetainError::NoTopic | RetainError::TooManyTopics { .. } | RetainError::TooManyBytes { .. } | _) = any();
    implements!(RetainError: DeserializeOwned + Serialize + Clone + Eq + PartialEq + From<Refused> + std::error::Error + Debug + Display + Send + Sync + Unpin +
        RefUnwindSafe + UnwindSafe);
}
fn gossip_node_SeenValues() {
    let _: fn(&mut SeenValues, &mut Vec<Item>) = SeenValues::filter;
    implements!(SeenValues: Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_node_ShutdownError() {
    let _: fn(Vec<MessageId>) -> _ = ShutdownError::Undelivered;
    let _: fn(String) -> _ = ShutdownError::Storage;
    let _: fn(SocketAddr) -> _ = ShutdownError::NumberTaken;
    let _: fn(String) -> _ = ShutdownError::Failed;
    let (ShutdownError::Undelivered { .. } | ShutdownError::Storage { .. } | ShutdownError::NumberTaken { .. } | ShutdownError::Failed { .. } | _) = any();
    implements!(ShutdownError: Clone + Eq + PartialEq + From<gossip::runtime::Error> + std::error::Error + Debug + Display + Send + Sync + Unpin + RefUnwindSafe
        + UnwindSafe);
}
fn gossip_node_SpawnError() {
    let _: fn(String, ParseSeedError) -> _ = SpawnError::Seed;
    let _: fn(ConfigError) -> _ = SpawnError::Config;
    let _: fn(ClusterOptionsError) -> _ = SpawnError::Cluster;
    let _: fn(SecurityError) -> _ = SpawnError::Security;
    let _: fn(gossip::runtime::Error) -> _ = SpawnError::Runtime;
    let _: fn(SocketAddr, std::io::Error) -> _ = SpawnError::Metrics;
    let _: fn(StorageError) -> _ = SpawnError::Storage;
    let _: fn(Incarnation) -> _ = SpawnError::Incarnation;
    let _: fn(gossip_node::members::Error) -> _ = SpawnError::Tags;
    let (SpawnError::Seed { .. } | SpawnError::Config { .. } | SpawnError::Cluster { .. } | SpawnError::Security { .. } | SpawnError::Runtime { .. } |
        SpawnError::Metrics { .. } | SpawnError::Storage { .. } | SpawnError::Incarnation { .. } | SpawnError::Tags { .. } | _) = any();
    implements!(SpawnError: From<gossip::runtime::Error> + From<StorageError> + From<ClusterOptionsError> + From<ConfigError> + From<SecurityError> +
        std::error::Error + Debug + Display + Send + Sync + Unpin);
    let (SpawnError::Seed { .. } | SpawnError::Config { .. } | SpawnError::Cluster { .. } | SpawnError::Security { .. } | SpawnError::Runtime { .. } |
        SpawnError::Metrics { .. } | SpawnError::Storage { .. } | SpawnError::Incarnation { .. } | _) = any();
    let (SpawnError::Seed { .. } | SpawnError::Config { .. } | SpawnError::Cluster { .. } | SpawnError::Security { .. } | SpawnError::Runtime { .. } |
        SpawnError::Metrics { .. } | SpawnError::Storage { .. } | SpawnError::Incarnation { .. } | SpawnError::Tags { .. } | SpawnError::MinMembers | _) =
        any();
}
fn gossip_node_Stamp() {
    fields!(Stamp { time: u64, id: MessageId } ..);
    implements!(Stamp: DeserializeOwned + Serialize + Clone + Eq + Ord + PartialEq + PartialOrd + Debug + Display + Hash + Copy + Send + Sync + Unpin +
        RefUnwindSafe + UnwindSafe);
}
fn gossip_node_StartAt() {
    let _: fn(Cursor) -> _ = StartAt::Cursor;
    let (StartAt::Beginning | StartAt::Now | StartAt::Cursor { .. } | StartAt::Retained | _) = any();
    implements!(StartAt: Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    let (StartAt::Beginning | StartAt::Now | StartAt::Cursor { .. } | _) = any();
}
fn gossip_node_StorageError() {
    fields!(StorageError::Locked { path: PathBuf });
    fields!(StorageError::Corrupt { path: PathBuf, detail: String });
    fields!(StorageError::Newer { path: PathBuf, version: u32 });
    fields!(StorageError::Foreign { path: PathBuf });
    fields!(StorageError::OtherNode { path: PathBuf, node: NodeId });
    fields!(StorageError::Full { path: PathBuf });
    fields!(StorageError::Io { path: PathBuf, source: std::io::Error });
    let (StorageError::Locked { .. } | StorageError::Corrupt { .. } | StorageError::Newer { .. } | StorageError::Foreign { .. } | StorageError::OtherNode { .. }
        | StorageError::Full { .. } | StorageError::Io { .. } | _) = any();
    implements!(SpawnError: From<StorageError>);
    implements!(StorageError: std::error::Error + Debug + Display + Send + Sync + Unpin);
}
fn gossip_node_StorageFailure() {
    fields!(StorageFailure { reason: String, was_relayed: bool, ids: Vec<MessageId> } ..);
    implements!(SendError: From<StorageFailure>);
    implements!(gossip_node::Error: From<StorageFailure>);
    implements!(StorageFailure: DeserializeOwned + Serialize + Clone + Eq + PartialEq + std::error::Error + Debug + Display + Send + Sync + Unpin +
        RefUnwindSafe + UnwindSafe);
    fields!(StorageFailure { reason: String, was_relayed: bool } ..);
}
fn gossip_node_Subscription() {
    implements!(gossip_node::Subscription<String>: Debug + Iterator<Item = String> + Send + Sync + Unpin + Deref<Target = Receiver<String>> + RefUnwindSafe +
        UnwindSafe);
    implements!(gossip_node::Subscription: Debug + Iterator<Item = Item> + Send + Sync + Unpin + Deref<Target = Receiver<Item>> + RefUnwindSafe + UnwindSafe);
}
fn gossip_node_Update() {
    let _: fn(gossip_node::Message) -> _ = Update::Message;
    let _: fn(Gap) -> _ = Update::Gap;
    let _: fn(Connectivity) -> _ = Update::Connectivity;
    let (Update::Message { .. } | Update::Gap { .. } | Update::Connectivity { .. }) = any();
    implements!(Update: Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_node_discovery() {
    const _: u16 = DEFAULT_PORT;
    const _: usize = SEEDS_MAX;
    let _: fn() -> SocketAddr = gossip_node::discovery::default_listen;
}
fn gossip_node_discovery_ParseSeedError() {
    let (ParseSeedError::Host | ParseSeedError::Port | ParseSeedError::NotUnicast | _) = any();
    implements!(ParseSeedError: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_node_discovery_Seed() {
    implements!(Seed: DeserializeOwned + Serialize + Clone + Eq + PartialEq + TryFrom<String, Error = ParseSeedError> + Debug + Display + Send + Sync + Unpin +
        RefUnwindSafe + UnwindSafe + FromStr<Err = ParseSeedError>);
    implements!(String: From<Seed>);
}
fn gossip_node_http_Limits() {
    fields!(gossip_node::http::Limits { connections_max: usize, head_bytes_max: usize, stack_bytes: usize });
    implements!(gossip_node::http::Limits: Clone + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_node_http_Request() {
    fields!(gossip_node::http::Request { method: String, path: String, query: String } ..);
    { fn f<'this>(a0: &'this gossip_node::http::Request, a1: &str) -> impl Iterator<Item = &'this str> { gossip_node::http::Request::headers(a0, a1) } }
    let _: fn(&mut gossip_node::http::Request, usize) -> std::io::Result<Option<Vec<u8>>> = gossip_node::http::Request::body;
    let _: fn(gossip_node::http::Request, &str, &[&str], &str) -> std::io::Result<()> = gossip_node::http::Request::respond;
    let _: fn(gossip_node::http::Request, &str, &[&str]) -> std::io::Result<TcpStream> = gossip_node::http::Request::stream;
    implements!(gossip_node::http::Request: Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_node_http_Server() {
    { fn f(a0: &'static str, a1: TcpListener, a2: gossip_node::http::Limits, a3: impl Fn(gossip_node::http::Request) -> std::io::Result<()> + Send + Sync +
        'static) -> std::io::Result<Server> { Server::spawn(a0, a1, a2, a3) } }
    let _: fn(&Server) -> SocketAddr = Server::addr;
    implements!(Server: Debug + Send + Sync + Unpin);
}
fn gossip_node_members() {
    const _: usize = MEMBERS_MAX;
    const _: usize = TAGS_MAX;
    const _: usize = TAG_BYTES_MAX;
    let _: Type<Tags> = any::<Type<BTreeMap<String, String>>>();
    let _: fn(&Tags) -> Result<(), gossip_node::members::Error> = gossip_node::members::validate_tags;
}
fn gossip_node_members_Changes() {
    fields!(Changes { members: Vec<Member>, cursor: gossip_node::members::Cursor, has_more: bool } ..);
    let _: fn(gossip_node::members::Cursor) -> Changes = Changes::none;
    implements!(Changes: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_node_members_Cursor() {
    fields!(gossip_node::members::Cursor { is_complete: bool } ..);
    implements!(gossip_node::members::Cursor: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Copy + Send + Sync + Unpin +
        RefUnwindSafe + UnwindSafe);
}
fn gossip_node_members_Error() {
    let _: fn(NodeId) -> _ = gossip_node::members::Error::Alive;
    let (gossip_node::members::Error::Off | gossip_node::members::Error::Alive { .. } | gossip_node::members::Error::InvalidTag |
        gossip_node::members::Error::TagsTooLarge | _) = any();
    implements!(gossip_node::members::Error: DeserializeOwned + Serialize + Clone + Eq + PartialEq + std::error::Error + Debug + Display + Send + Sync + Unpin +
        RefUnwindSafe + UnwindSafe);
}
fn gossip_node_members_Event() {
    fields!(gossip_node::members::Event { kind: EventKind, member: Member } ..);
    implements!(gossip_node::members::Event: Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_node_members_EventKind() {
    let (EventKind::Joined | EventKind::Updated | EventKind::Left | EventKind::Failed | EventKind::Forgotten) = any();
    implements!(EventKind: JsonSchema + Serialize + Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_node_members_Follower() {
    let _: fn(&Follower) -> gossip_node::members::Cursor = Follower::cursor;
    let _: fn(&mut Follower, Changes) -> Vec<gossip_node::members::Event> = Follower::apply;
    implements!(Follower: Clone + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    let _: fn(&Follower) -> bool = Follower::is_waiting;
    let _: fn(&mut Follower, Duration, Changes) -> Vec<gossip_node::members::Event> = Follower::apply_at;
}
fn gossip_node_members_Member() {
    fields!(Member { node: NodeId, incarnation: Incarnation, name: Option<String>, addr: Option<SocketAddr>, version: String, state: State, tags: Tags } ..);
    implements!(Member: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_node_members_State() {
    let (State::Alive | State::Left | State::Failed | _) = any();
    implements!(State: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_node_members_Table() {
    fields!(Table { members: Vec<Member>, is_complete: bool } ..);
    implements!(Table: Clone + Eq + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_picture() {
    let _: fn(&str, &Scene, &Overlay, &gossip::spread::Faults, Vec<String>) -> Picture = gossip::picture::overlay;
    let _: fn(&[Trace], &Scene) -> Option<String> = gossip::picture::page;
    let _: fn(&Graph, &Scene, &str) -> Picture = gossip::picture::topology;
    let _: fn(&Trace, &Scene) -> Picture = gossip::picture::tree;
}
fn gossip_picture_Link() {
    fields!(gossip::picture::Link { from: u32, to: u32, look: LinkLook });
    implements!(gossip::picture::Link: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_picture_Node() {
    fields!(gossip::picture::Node { number: u32, look: NodeLook });
    implements!(gossip::picture::Node: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_picture_Picture() {
    fields!(Picture { title: String, remarks: Vec<String>, legend: Vec<Vec<Sample>>, ring: bool, nodes: Vec<gossip::picture::Node>, links:
        Vec<gossip::picture::Link>, frame: Vec<(u32, u32)>, labels: Labels });
    implements!(Picture: Clone + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_picture_Scene() {
    fields!(Scene { kind: String, ring: bool, planned: Vec<(u32, u32)>, labels: Labels });
    implements!(Scene: Clone + From<Kind> + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_picture_dot() {
    let _: fn(&Picture) -> String = gossip::picture::dot::to_dot;
}
fn gossip_picture_look() {
    let _: fn(u32) -> u8 = gossip::picture::look::terminal_colour;
}
fn gossip_picture_look_Colour() {
    let _: fn(u32) -> _ = Colour;
    implements!(Colour: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_picture_look_LinkLook() {
    let (LinkLook::Plain | LinkLook::Made | LinkLook::Suspected | LinkLook::Gone | LinkLook::Faulty | LinkLook::Cut | LinkLook::Tree | LinkLook::Pale |
        LinkLook::Later | LinkLook::Announced | LinkLook::Pruned) = any();
    implements!(LinkLook: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_picture_look_NodeLook() {
    let _: fn(usize) -> _ = NodeLook::Group;
    let _: fn(NodeState) -> _ = NodeLook::Out;
    let _: fn(Colour) -> _ = NodeLook::Shade;
    let _: fn(Colour) -> _ = NodeLook::Origin;
    let _: fn(Colour) -> _ = NodeLook::PassedOn;
    let (NodeLook::Plain | NodeLook::Group { .. } | NodeLook::Out { .. } | NodeLook::Shade { .. } | NodeLook::Origin { .. } | NodeLook::PassedOn { .. } |
        NodeLook::Without | NodeLook::Unknown) = any();
    implements!(NodeLook: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_picture_look_Sample() {
    let _: fn(NodeLook, String) -> _ = Sample::Node;
    let _: fn(LinkLook, String) -> _ = Sample::Link;
    let _: fn(String, Vec<(Colour, String)>) -> _ = Sample::Shades;
    let (Sample::Node { .. } | Sample::Link { .. } | Sample::Shades { .. }) = any();
    implements!(Sample: Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_picture_results_page_Axis() {
    fields!(Axis { name: String, write: fn(f64) -> String, is_log: bool });
    implements!(Axis: Clone + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_picture_results_page_Cell() {
    fields!(Cell { text: String, aside: String });
    implements!(Cell: Clone + Eq + PartialEq + From<String> + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_picture_results_page_Chart() {
    fields!(Chart { title: String, x: Axis, y: Axis, lines: Vec<Line> });
    implements!(Chart: Clone + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_picture_results_page_Line() {
    fields!(Line { name: String, points: Vec<Mark> });
    implements!(Line: Clone + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_picture_results_page_Mark() {
    fields!(Mark { x: f64, y: f64, margin: f64 });
    implements!(Mark: Clone + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_picture_results_page_Part() {
    let _: fn(String) -> _ = Part::Heading;
    let _: fn(String) -> _ = Part::Text;
    let _: fn(gossip::picture::results_page::Table) -> _ = Part::Table;
    let _: fn(Chart) -> _ = Part::Chart;
    let (Part::Heading { .. } | Part::Text { .. } | Part::Table { .. } | Part::Chart { .. }) = any();
    implements!(Part: Clone + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_picture_results_page_Report() {
    fields!(Report { title: String, parts: Vec<Part> });
    let _: fn(&Report) -> String = Report::html;
    implements!(Report: Clone + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_picture_results_page_Table() {
    fields!(gossip::picture::results_page::Table { headings: Vec<String>, rows: Vec<Vec<Cell>> });
    implements!(gossip::picture::results_page::Table: Clone + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol() {
    const _: usize = ABOUT_MAX;
    const _: Duration = BATCH_MAX;
    const _: Duration = CLOCK_TOLERANCE;
    let _: Type<Incarnation> = any::<Type<u64>>();
    const _: [u8; 2] = MAGIC;
    const _: usize = MESSAGE_BYTES_MAX;
    let _: Type<NodeRanges> = any::<Type<Vec<(u32, u32)>>>();
    let _: Type<gossip_protocol::Path> = any::<Type<Vec<Option<NodeId>>>>();
    const _: u8 = RELAYS_MAX;
    const _: Duration = REORDER_HOLD;
    const _: u32 = ROUNDS_MAX;
    const _: u32 = ROUND_MS_MAX;
    const _: u32 = ROUND_MS_MIN;
    const _: usize = TAG_BYTES;
    const _: usize = UDP_PAYLOAD_BYTES_MAX;
    const _: u8 = gossip_protocol::VERSION;
    { fn f(a0: impl Iterator<Item = Effect>, a1: &[u8], a2: &mut impl rand::Rng) -> Option<Decision> { gossip_protocol::decide(a0, a1, a2) } }
    let _: fn(Wall, Incarnation, &[u8; 16]) -> Incarnation = gossip_protocol::fresh_incarnation;
    let _: fn(Wall) -> Incarnation = gossip_protocol::incarnation_at;
    let _: fn(&str) -> Result<Duration, ParseDurationError> = gossip_protocol::parse_duration;
    let _: Type<gossip_protocol::Path> = any::<Type<Vec<Option<gossip_protocol::NodeId>>>>();
}
fn gossip_protocol_Aggregate() {
    let (Aggregate::Average | Aggregate::Sum | Aggregate::Count | Aggregate::Min | Aggregate::Max) = any();
    let _: fn(Aggregate, f64, bool) -> Mass = Aggregate::mass;
    implements!(Aggregate: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe +
        UnwindSafe);
}
fn gossip_protocol_AggregationId() {
    fields!(AggregationId { starter: Origin, number: u32 });
    implements!(AggregationId: DeserializeOwned + Serialize + Clone + Eq + Ord + PartialEq + PartialOrd + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe +
        UnwindSafe);
}
fn gossip_protocol_AggregationInfo() {
    fields!(AggregationInfo { held: Vec<Mass>, holds: Mass, under_way: u64 });
    implements!(AggregationInfo: DeserializeOwned + Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_AggregationTask() {
    fields!(AggregationTask { aggregate: Aggregate, mixing: Mixing, round_ms: u32, rounds: u32 });
    let _: fn(&AggregationTask) -> bool = AggregationTask::is_sound;
    let _: fn(&AggregationTask) -> Duration = AggregationTask::round;
    let _: fn(&AggregationTask) -> Duration = AggregationTask::answered_within;
    implements!(AggregationTask: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Answer() {
    fields!(gossip_protocol::Answer { info: MemberInfo, result: QueryResult, rtt: Duration, clock_offset_ns: i64 } ..);
    implements!(gossip_protocol::Answer: DeserializeOwned + Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Buffers() {
    implements!(Buffers: Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_ClusterOptions() {
    fields!(ClusterOptions { name: Option<String>, links: Option<usize>, advertise: Option<SocketAddr>, fixed_neighbours: bool } ..);
    const _: usize = ClusterOptions::LINKS_DEFAULT;
    const _: RangeInclusive<usize> = ClusterOptions::LINKS;
    const _: usize = ClusterOptions::NAME_BYTES_MAX;
    let _: fn(&ClusterOptions) -> Result<(), ClusterOptionsError> = ClusterOptions::validate;
    implements!(ClusterOptions: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_ClusterOptionsError() {
    let (ClusterOptionsError::Name | ClusterOptionsError::Links | ClusterOptionsError::Advertise | _) = any();
    implements!(ClusterOptionsError: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Config() {
    fields!(Config { node: NodeId, start: Start, launch: Option<[u8; 16]>, key: Key, seed: u64, neighbours: Vec<PeerAddr>, sample: Vec<PeerAddr>, directory:
        Arc<[PeerAddr]>, limits: Arc<Limits>, timing: Arc<Timing>, spreading: Arc<Spreading> });
    let _: fn(NodeId, Start, Key, u64) -> Config = Config::new;
    let _: for<'this> fn(&'this mut Config) -> &'this mut Limits = Config::limits_mut;
    let _: for<'this> fn(&'this mut Config) -> &'this mut Timing = Config::timing_mut;
    let _: fn(&Config) -> Result<(), ConfigError> = Config::validate;
    implements!(Config: DeserializeOwned + Serialize + Clone + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(Config { node: gossip_protocol::NodeId, start: Start, launch: Option<[u8; 16]>, key: gossip_protocol::Key, seed: u64, neighbours: Vec<PeerAddr>,
        sample: Vec<PeerAddr>, directory: Arc<[PeerAddr]>, limits: Arc<gossip_protocol::Limits>, timing: Arc<Timing>, spreading: Arc<Spreading> });
    let _: fn(gossip_protocol::NodeId, Start, gossip_protocol::Key, u64) -> Config = Config::new;
    let _: for<'this> fn(&'this mut Config) -> &'this mut gossip_protocol::Limits = Config::limits_mut;
}
fn gossip_protocol_ConfigError() {
    fields!(ConfigError::Peer { node: NodeId });
    fields!(ConfigError::Zero { limit: &'static str });
    fields!(ConfigError::TooShort { interval: &'static str, value: Duration });
    fields!(ConfigError::TooLong { interval: &'static str, value: Duration, most: Duration });
    fields!(ConfigError::TooLarge { limit: &'static str, value: u64, most: u64 });
    fields!(ConfigError::TooSmall { harm: &'static str, limit: &'static str, value: u64, least: u64 });
    fields!(ConfigError::Order { least: &'static str, low: Duration, most: &'static str, high: Duration });
    let (ConfigError::NodeZero | ConfigError::IncarnationZero | ConfigError::Peer { .. } | ConfigError::Zero { .. } | ConfigError::TooShort { .. } |
        ConfigError::TooLong { .. } | ConfigError::TooLarge { .. } | ConfigError::TooSmall { .. } | ConfigError::Order { .. }) = any();
    implements!(ConfigError: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(ConfigError::Peer { node: gossip_protocol::NodeId });
}
fn gossip_protocol_Counters() {
    fields!(Counters { datagrams_sent: u64, bytes_sent: u64, datagrams_received: u64, bytes_received: u64, datagrams_lost: u64, datagrams_late: u64,
        rumors_sent: u64, rumor_bytes_sent: u64, rumor_payloads_sent: u64, rumor_datagrams_sent: u64, rumors_received: u64, rumors_duplicate: u64, delivered:
        u64, accepted: u64, repairs_sent: u64, repair_bytes_sent: u64, repairs_received: u64, messages_stuck: u64, control_datagrams_sent: u64,
        control_bytes_sent: u64, summaries_sent: u64, summaries_differing: u64, ranges_sent: u64, haves_sent: u64, haves_in_vain: u64, wants_sent: u64,
        back_pressure_sent: u64, signals_sent: u64, probes_sent: u64, hellos_sent: u64, welcomes_sent: u64, sessions_made: u64, peers_suspected: u64,
        peers_dead: u64, peers_returned: u64, links_made: u64, links_dropped: u64, links_broken: u64, dropped_empty: u64, dropped_magic: u64, dropped_version:
        u64, dropped_tag: u64, dropped_malformed: u64, dropped_session: u64, dropped_replayed: u64, dropped_elsewhere: u64, dropped_own: u64, dropped_stale:
        u64, dropped_oversize: u64, send_errors: u64, receive_errors: u64, faults_applied: u64, limit_text_refused: u64, limit_in_flight_held_up: u64,
        limit_in_flight_evicted: u64, limit_messages_evicted: u64, limit_bytes_evicted: u64, limit_paths_dropped: u64, limit_paths_cut: u64,
        limit_ranges_refused: u64, limit_neighbours_refused: u64, limit_repair_replies_cut: u64, limit_sessions_refused: u64, limit_waiting_dropped: u64,
        limit_control_dropped: u64, limit_contacts_dropped: u64, limit_delayed_dropped: u64, limit_aggregations_refused: u64, limit_connections_refused: u64 });
    const _: &[&str] = Counters::ABOUT;
    let _: fn(&mut Counters, &Counters) = Counters::add;
    let _: fn(&mut Counters, &Counters) = Counters::subtract;
    let _: fn(&Counters) -> Vec<(&'static str, u64)> = Counters::list;
    implements!(Counters: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe +
        UnwindSafe);
}
fn gossip_protocol_Decision() {
    fields!(Decision { copies: u8, delay: Duration, changed: Option<Vec<u8>>, bandwidth: Option<NonZeroU64> });
    implements!(Decision: Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_DeliveryOptions() {
    fields!(DeliveryOptions { gap_timeout: Duration, retention_age: Option<Duration> } ..);
    implements!(DeliveryOptions: Clone + Eq + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_DeliveryStatus() {
    fields!(DeliveryStatus { gaps: u64, gap_messages: u64, late_messages: u64, durable: bool, storage_error: Option<String> } ..);
    implements!(DeliveryStatus: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe +
        UnwindSafe);
}
fn gossip_protocol_Effect() {
    fields!(Effect { loss: f64, delay: Duration, jitter: Duration, duplicate: f64, reorder: f64, corrupt: f64, bandwidth: Option<NonZeroU64> });
    implements!(Effect: DeserializeOwned + Serialize + Clone + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Event() {
    fields!(Event::Accepted { id: MessageId, payload: Vec<u8> });
    fields!(Event::Delivered { id: MessageId, payload: Vec<u8>, from: NodeId, hops: u32, latency_us: u64 });
    fields!(Event::PeerSuspected { node: NodeId });
    fields!(Event::PeerDead { node: NodeId });
    fields!(Event::PeerLeft { node: NodeId });
    fields!(Event::PeerAlive { node: NodeId });
    fields!(Event::LinkMade { node: NodeId });
    fields!(Event::LinkDropped { node: NodeId });
    fields!(Event::LinkBroken { node: NodeId });
    fields!(Event::MessageStuck { id: MessageId, node: NodeId });
    fields!(Event::LimitHit { limit: String });
    fields!(Event::IncarnationRaised { before: Incarnation, known: Incarnation, now: Incarnation });
    fields!(Event::NumberTaken { addr: SocketAddr });
    fields!(Event::OtherKey { addr: SocketAddr });
    let (Event::Accepted { .. } | Event::Delivered { .. } | Event::PeerSuspected { .. } | Event::PeerDead { .. } | Event::PeerLeft { .. } | Event::PeerAlive {
        .. } | Event::LinkMade { .. } | Event::LinkDropped { .. } | Event::LinkBroken { .. } | Event::MessageStuck { .. } | Event::LimitHit { .. } |
        Event::IncarnationRaised { .. } | Event::NumberTaken { .. } | Event::OtherKey { .. }) = any();
    let _: for<'this> fn(&'this Event) -> &'this [u8] = Event::payload;
    implements!(Event: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(Event::Accepted { id: gossip_protocol::MessageId, payload: Vec<u8> });
    fields!(Event::Delivered { id: gossip_protocol::MessageId, payload: Vec<u8>, from: gossip_protocol::NodeId, hops: u32, latency_us: u64 });
    fields!(Event::PeerSuspected { node: gossip_protocol::NodeId });
    fields!(Event::PeerDead { node: gossip_protocol::NodeId });
    fields!(Event::PeerLeft { node: gossip_protocol::NodeId });
    fields!(Event::PeerAlive { node: gossip_protocol::NodeId });
    fields!(Event::LinkMade { node: gossip_protocol::NodeId });
    fields!(Event::LinkDropped { node: gossip_protocol::NodeId });
    fields!(Event::LinkBroken { node: gossip_protocol::NodeId });
    fields!(Event::MessageStuck { id: gossip_protocol::MessageId, node: gossip_protocol::NodeId });
}
fn gossip_protocol_FaultCounts() {
    fields!(FaultCounts { applied: u64, overflowed: u64 });
    implements!(FaultCounts: Clone + Eq + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_FaultRule() {
    fields!(FaultRule { from: NodeRanges, to: NodeRanges, effect: Effect });
    let _: fn(&FaultRule, NodeId) -> bool = FaultRule::concerns_sender;
    let _: fn(&FaultRule, NodeId) -> bool = FaultRule::concerns_receiver;
    implements!(FaultRule: DeserializeOwned + Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    let _: fn(&FaultRule, gossip_protocol::NodeId) -> bool = FaultRule::concerns_sender;
    let _: fn(&FaultRule, gossip_protocol::NodeId) -> bool = FaultRule::concerns_receiver;
}
fn gossip_protocol_Faults() {
    let _: fn(&Config) -> Faults = Faults::new;
    let _: fn(&mut Faults, &[FaultRule]) = Faults::set;
    let _: for<'this> fn(&'this Faults) -> &'this [FaultRule] = Faults::rules;
    let _: fn(&Faults) -> bool = Faults::holds_any;
    let _: fn(&Faults) -> Option<Monotonic> = Faults::deadline;
    let _: fn(&mut Faults, Monotonic, &mut Outputs) -> FaultCounts = Faults::treat;
    implements!(Faults: Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Holding() {
    let _: fn(Box<MessageInfo>, Sent) -> _ = Holding::Held;
    let (Holding::Held { .. } | Holding::Gone | Holding::Unknown) = any();
    implements!(Holding: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Key() {
    let _: fn([u8; 32]) -> _ = gossip_protocol::Key;
    implements!(gossip_protocol::Key: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Limits() {
    fields!(gossip_protocol::Limits { text_bytes_max: usize, short_text_bytes_max: usize, packed_datagram_bytes_max: usize, in_flight_max: usize,
        path_nodes_max: usize, paths_max: usize, messages_max: usize, retained_bytes_max: usize, id_ranges_max: usize, neighbours_max: usize, sample_max: usize,
        wanted_per_peer_max: usize, repair_reply_bytes_max: usize, repair_replies_max: usize, contacts_max: usize, delayed_datagrams_max: usize,
        aggregations_max: usize, control_connections_max: usize });
    let _: fn(&gossip_protocol::Limits) -> Result<(), ConfigError> = gossip_protocol::Limits::validate;
    let _: fn(&gossip_protocol::Limits, u32) -> Result<(), ConfigError> = gossip_protocol::Limits::validate_for;
    implements!(gossip_protocol::Limits: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Send + Sync + Unpin +
        RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_LinkQueue() {
    let _: fn(&mut LinkQueue, Monotonic, usize, NonZeroU64) -> Option<Duration> = LinkQueue::add;
    implements!(LinkQueue: Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_LinkStatus() {
    fields!(LinkStatus { node: NodeId, rtt_us: Option<u64>, window_bytes: u64, in_flight_bytes: u64, queued_messages: u64 } ..);
    implements!(LinkStatus: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Mass() {
    fields!(Mass { value: f64, weight: f64 });
    let _: fn(Mass) -> Option<f64> = Mass::estimate;
    implements!(Mass: JsonSchema + DeserializeOwned + Serialize + Clone + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe +
        UnwindSafe);
}
fn gossip_protocol_Member() {
    fields!(gossip_protocol::Member { node: NodeId, addr: Option<SocketAddr>, state: MemberState, answer: Option<gossip_protocol::Answer> } ..);
    implements!(gossip_protocol::Member: DeserializeOwned + Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_MemberInfo() {
    fields!(MemberInfo { node: NodeId, incarnation: Incarnation, name: Option<String>, version: String, advertised: Option<SocketAddr>, ready: bool, peers:
        Vec<PeerInfo>, peer_incarnations: Vec<Incarnation>, cut_off: bool } ..);
    implements!(MemberInfo: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_MemberState() {
    let (MemberState::Alive | MemberState::Unsupported | MemberState::NoAnswer | MemberState::Dead | _) = any();
    implements!(MemberState: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_MessageId() {
    fields!(gossip_protocol::MessageId { origin: Origin, sequence: u64 });
    let _: fn(u32, Incarnation, u64) -> gossip_protocol::MessageId = gossip_protocol::MessageId::new;
    implements!(gossip_protocol::MessageId: DeserializeOwned + Serialize + Clone + Eq + Ord + PartialEq + PartialOrd + Debug + Display + Hash + Copy + Send +
        Sync + Unpin + RefUnwindSafe + UnwindSafe + FromStr<Err = ParseIdError>);
}
fn gossip_protocol_MessageInfo() {
    fields!(MessageInfo { id: MessageId, payload: Vec<u8>, sent_at: Wall, received_at: Wall, unread: bool, relays: u8, hops: u32, repaired: bool, paths:
        Vec<PathInfo>, copies_sent: u32, texts_sent: u32, repairs_sent: u32, bytes_sent: u64, copies_received: u32 });
    let _: fn(&MessageInfo) -> u64 = MessageInfo::copy_bytes_min;
    let _: for<'this> fn(&'this MessageInfo) -> Cow<'this, str> = MessageInfo::text;
    implements!(MessageInfo: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(MessageInfo { id: gossip_protocol::MessageId, payload: Vec<u8>, sent_at: Wall, received_at: Wall, unread: bool, relays: u8, hops: u32, repaired:
        bool, paths: Vec<PathInfo>, copies_sent: u32, texts_sent: u32, repairs_sent: u32, bytes_sent: u64, copies_received: u32 });
}
fn gossip_protocol_MessagePage() {
    fields!(MessagePage { messages: Vec<MessageInfo>, next: Option<u64> });
    implements!(MessagePage: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_MessageQuery() {
    fields!(MessageQuery { which: Which, last: Option<u64>, after: Option<u64> });
    implements!(MessageQuery: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Mixing() {
    let (Mixing::PushPull | Mixing::PushSum) = any();
    implements!(Mixing: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Monotonic() {
    let _: fn(u64) -> _ = Monotonic;
    { fn f<const N: usize>(a0: [Option<Monotonic>; N]) -> Option<Monotonic> { Monotonic::earliest::<N>(a0) } }
    let _: fn(Monotonic, Monotonic) -> Duration = Monotonic::since;
    implements!(Monotonic: DeserializeOwned + Serialize + Clone + Eq + Ord + PartialEq + PartialOrd + Default + Debug + Hash + Copy + Send + Sync + Unpin +
        Add<Duration, Output = Monotonic> + Sub<Duration, Output = Monotonic> + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Node() {
    let _: fn(&mut Node, f64) = Node::set_value;
    let _: fn(&mut Node, Now, AggregationTask) -> Option<AggregationId> = Node::aggregate;
    let _: fn(&mut Node, AggregationId) = Node::end_aggregation;
    let _: fn(&Node, AggregationId) -> Option<AggregationInfo> = Node::aggregation;
    let _: fn(&Node) -> Option<Stamp> = Node::highest_stamp;
    let _: fn(&Node) -> Vec<u8> = Node::save_clock;
    let _: fn(&mut Node, Now, &[u8]) = Node::restore_clock;
    let _: fn(&Config, &ClusterOptions, Now) -> Node = Node::with_cluster;
    let _: fn(&mut Node, Now, &[SocketAddr], bool) = Node::set_seeds;
    let _: fn(&Node) -> bool = Node::is_ready;
    let _: fn(&Node) -> MemberInfo = Node::member_info;
    let _: fn(&mut Node, Now, Query, Duration) -> Result<SurveyId, SurveyBusyError> = Node::survey;
    let _: fn(&mut Node) -> Option<(SurveyId, Survey)> = Node::next_survey;
    let _: fn(&mut Node, Now, &Topic, &[u8], u8) -> Result<MessageId, Refused> = Node::send_on;
    let _: fn(&mut Node, Now, &Topic, (&[u8], &[Vec<u8>]), u8) -> Result<(MessageId, usize), Refused> = Node::send_run;
    let _: fn(&mut Node, Now, &Topic, &[u8], u8) -> Result<MessageId, Refused> = Node::send_anyway_on;
    let _: fn(&Node, MessageId) -> Option<Topic> = Node::topic;
    let _: fn(&Node, Option<Topic>, StartAt) -> Subscription = Node::subscribe;
    let _: fn(&Node, Now, &mut Subscription) -> Batch = Node::read;
    let _: fn(&Node, Now, &mut Subscription) -> (Vec<u8>, Batch) = Node::read_encoded;
    let _: fn(&Node) -> Connectivity = Node::connectivity;
    let _: fn(&mut Node) -> Option<Gap> = Node::next_gap;
    let _: fn(&Node) -> DeliveryStatus = Node::delivery_status;
    let _: fn(&mut Node, Now, MessageId, usize) -> usize = Node::replicas;
    let _: fn(&mut Node, Now) = Node::hand_over;
    let _: fn(&Node, Now) -> bool = Node::is_handed_over;
    { fn f(a0: &Node) -> impl Iterator<Item = MessageId> { Node::unshared(a0) } }
    let _: fn(&mut Node) = Node::count_held_up;
    let _: fn(&mut Node, u64, u64) = Node::count_socket_errors;
    let _: fn(&mut Node, u64) = Node::count_refused_connections;
    let _: fn(&mut Node, FaultCounts) = Node::count_faults;
    let _: fn(&Node) -> Result<Table, gossip_node::members::Error> = Node::member_table;
    let _: fn(&Node, &mut Follower) -> Vec<gossip_node::members::Event> = Node::member_events;
    let _: fn(&Node, gossip_node::members::Cursor) -> Result<Option<Changes>, gossip_node::members::Error> = Node::member_changes;
    let _: fn(&Node) -> Tags = Node::tags;
    let _: fn(&mut Node, Tags) -> Result<(), gossip_node::members::Error> = Node::replace_tags;
    let _: fn(&mut Node, Now, NodeId) -> Result<(), gossip_node::members::Error> = Node::forget_member;
    let _: fn(&mut Node, SocketAddr) = Node::set_listen_addr;
    let _: fn(&mut Node, bool) = Node::keep_member_table;
    let _: for<'this> fn(&'this Node) -> &'this NodeOptions = Node::options;
    let _: fn(&mut Node, NodeOptions) = Node::set_options;
    let _: fn(&mut Node, Duration) = Node::set_batch;
    let _: fn(&Node) -> Duration = Node::batch;
    let _: fn(&mut Node, bool) = Node::set_relaying;
    let _: fn(&Node) -> bool = Node::is_relaying;
    let _: fn(&mut Node, SlowPeers) = Node::set_slow_peers;
    let _: fn(&mut Node, Now, DeliveryOptions) = Node::set_delivery;
    let _: fn(&Node) -> Range<u64> = Node::stored;
    let _: fn(&Node, MessageId) -> Option<u64> = Node::index_of;
    let _: fn(&Node, u64) -> Option<Vec<u8>> = Node::save_message;
    let _: fn(&Node) -> Vec<u8> = Node::save_evicted;
    { fn f<M: AsRef<[u8]>>(a0: &mut Node, a1: Now, a2: Option<&[u8]>, a3: u64, a4: impl IntoIterator<Item = (M, bool)>) -> Result<(), RestoreError> {
        Node::restore::<M>(a0, a1, a2, a3, a4) } }
    { fn f(a0: &Node) -> impl Iterator<Item = u64> { Node::retained_indexes(a0) } }
    { fn f<M: AsRef<[u8]>>(a0: &mut Node, a1: impl IntoIterator<Item = (u64, M)>) -> Result<(), RestoreError> { Node::restore_retained::<M>(a0, a1) } }
    let _: fn(&mut Node, Result<(), String>) = Node::report_storage;
    let _: fn(&Node, &MessageQuery) -> MessagePage = Node::messages;
    let _: fn(&Node, u64, u64) -> (Vec<Arrival>, u64) = Node::arrivals;
    let _: fn(&Node) -> Vec<(NodeId, PeerState)> = Node::links;
    let _: fn(&Node, MessageId) -> Option<MessageInfo> = Node::message;
    let _: fn(&Node, MessageId) -> Holding = Node::holding;
    let _: fn(&Node, NodeId, u64) -> Vec<MessageId> = Node::numbered;
    let _: fn(&Node) -> Vec<PeerInfo> = Node::peers;
    let _: fn(&Node) -> bool = Node::sees_losses;
    let _: fn(&Node) -> bool = Node::owes_copies;
    let _: fn(&Node) -> TrafficCounters = Node::traffic;
    let _: fn(&Node) -> Status = Node::status;
    let _: fn(&mut Node, Now, &Topic, &[u8], u8) -> Result<MessageId, RetainError> = Node::send_retained;
    { fn f<'a>(a0: &'a Node, a1: &'a str, a2: Option<&'a Topic>) -> impl Iterator<Item = gossip_node::Message> { Node::retained(a0, a1, a2) } }
    let _: fn(&mut Node, Now, &Node, MessageId) -> Result<MessageId, Refused> = Node::resend;
    let _: fn(&mut Node, &Security, [u8; 32]) -> Result<(), SecurityError> = Node::secure;
    let _: fn(&mut Node, Now, &Keys) = Node::set_keys;
    let _: fn(&mut Node, String) = Node::report_key_error;
    let _: fn(&Node) -> SecurityStatus = Node::security_status;
    let _: fn(&Node) -> Statistics = Node::statistics;
    let _: fn(&mut Node, Now) = Node::on_paths_changed;
    let _: fn(&Node) -> TransportStatus = Node::transport_status;
    let _: fn(&Config, Now) -> Node = Node::new;
    let _: fn(&mut Node) = Node::skip_greetings;
    let _: fn(&mut Node, Now, SocketAddr, &[u8]) = Node::receive;
    let _: fn(&mut Node, Now, SocketAddr, &[u8], &mut Outputs, &mut dyn FnMut(&mut Outputs)) = Node::receive_alone;
    let _: fn(&Node) -> bool = Node::last_datagram_was_in_session;
    let _: fn(&mut Node, Now, Duration) = Node::on_host_resumed;
    let _: fn(&mut Node, Now) = Node::tick;
    let _: fn(&Node) -> Option<Monotonic> = Node::deadline;
    let _: fn(&mut Node, &mut Outputs) = Node::flush;
    let _: fn(&mut Node) -> Option<Notice> = Node::next_notice;
    let _: fn(&mut Node, Now, &[u8], u8) -> Result<MessageId, Refused> = Node::send;
    let _: fn(&mut Node, Now, &[u8], u8) -> Result<MessageId, Refused> = Node::send_anyway;
    let _: fn(&mut Node, Now) -> usize = Node::send_window;
    let _: fn(&mut Node, Now, usize) -> usize = Node::send_window_for;
    let _: fn(&Node) -> usize = Node::send_window_size;
    let _: fn(&Node) -> usize = Node::send_window_max;
    let _: fn(&Node) -> u64 = Node::in_flight;
    let _: fn(&mut Node, Now, &[PeerAddr]) = Node::link;
    let _: fn(&mut Node, Now, &[PeerAddr]) = Node::rewire;
    let _: fn(&mut Node, Now, StrategyChoice) = Node::set_strategy;
    let _: fn(&mut Node, Now) = Node::leave;
    let _: fn(&Node) -> bool = Node::is_leaving;
    let _: fn(&Node, Now) -> bool = Node::has_left;
    let _: fn(&Node) -> Option<Monotonic> = Node::leaves_by;
    let _: fn(&mut Node, bool) = Node::tell_messages;
    let _: fn(&mut Node, &[MessageId]) = Node::mark_shown;
    let _: fn(&mut Node, Buffers) = Node::lend_buffers;
    let _: fn(&mut Node) -> Buffers = Node::take_buffers;
    implements!(Node: Debug + Send + Unpin);
    let _: fn(&Node, gossip_protocol::MessageId) -> Option<MessageInfo> = Node::message;
    let _: fn(&Node, gossip_protocol::MessageId) -> Holding = Node::holding;
    let _: fn(&Node, gossip_protocol::NodeId, u64) -> Vec<gossip_protocol::MessageId> = Node::numbered;
    let _: fn(&mut Node, Now, &[u8], u8) -> Result<gossip_protocol::MessageId, gossip_protocol::Refused> = Node::send;
    let _: fn(&mut Node, Now, &[u8], u8) -> Result<gossip_protocol::MessageId, gossip_protocol::Refused> = Node::send_anyway;
    let _: fn(&mut Node, &[gossip_protocol::MessageId]) = Node::mark_shown;
    let _: fn(&Node) -> bool = Node::knows_stamps;
    let _: fn(&Node) -> Vec<NodeId> = Node::unserved_peers;
    { fn f<'a>(a0: &'a Node, a1: &'a str) -> impl Iterator<Item = Topic> { Node::unknown_retained(a0, a1) } }
}
fn gossip_protocol_NodeId() {
    let _: fn(u32) -> _ = gossip_protocol::NodeId;
    implements!(gossip_protocol::NodeId: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + Ord + PartialEq + PartialOrd + Debug + Display + Hash + Copy +
        Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_NodeOptions() {
    fields!(NodeOptions { slow_peers: SlowPeers, batch: Duration, gap_timeout: Duration, retention_age: Option<Duration>, relaying: bool, member_table:
        Option<bool> } ..);
    implements!(NodeOptions: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(NodeOptions { slow_peers: SlowPeers, batch: Duration, gap_timeout: Duration, retention_age: Option<Duration>, relaying: bool, member_table:
        Option<bool>, min_members: usize } ..);
    fields!(NodeOptions { slow_peers: SlowPeers, batch: Duration, gap_timeout: Duration, retention_age: Option<Duration>, relaying: bool, member_table:
        Option<bool>, min_members: usize, discovery_time: Duration } ..);
}
fn gossip_protocol_Notice() {
    fields!(Notice::OtherWireVersion { addr: SocketAddr, version: u8 } ..);
    fields!(Notice::SilentSeed { addr: SocketAddr } ..);
    fields!(Notice::QueriesUnsupported { addr: SocketAddr } ..);
    fields!(Notice::LargeMessagesUnsupported { addr: SocketAddr } ..);
    fields!(Notice::TopicsUnsupported { addr: SocketAddr } ..);
    fields!(Notice::PeerSendsClearText { addr: SocketAddr } ..);
    fields!(Notice::PeerRequiresEncryption { addr: SocketAddr } ..);
    fields!(Notice::SignalsUnsupported { addr: SocketAddr } ..);
    fields!(Notice::UnknownStrategy { addr: SocketAddr } ..);
    fields!(Notice::ClockOffset { addr: SocketAddr, is_ahead: bool, by: Duration } ..);
    fields!(Notice::StampsAhead { by: Duration } ..);
    fields!(Notice::ClocksUnsupported { addr: SocketAddr } ..);
    fields!(Notice::NoMemberTable { addr: SocketAddr } ..);
    let (Notice::OtherWireVersion { .. } | Notice::SilentSeed { .. } | Notice::QueriesUnsupported { .. } | Notice::LargeMessagesUnsupported { .. } |
        Notice::TopicsUnsupported { .. } | Notice::PeerSendsClearText { .. } | Notice::PeerRequiresEncryption { .. } | Notice::SignalsUnsupported { .. } |
        Notice::UnknownStrategy { .. } | Notice::ClockOffset { .. } | Notice::StampsAhead { .. } | Notice::ClocksUnsupported { .. } | Notice::NoMemberTable { ..
        } | _) = any();
    implements!(Notice: Clone + Eq + PartialEq + Debug + Display + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    let (Notice::OtherWireVersion { .. } | Notice::SilentSeed { .. } | Notice::QueriesUnsupported { .. } | Notice::LargeMessagesUnsupported { .. } |
        Notice::TopicsUnsupported { .. } | Notice::PeerSendsClearText { .. } | Notice::PeerRequiresEncryption { .. } | Notice::SignalsUnsupported { .. } |
        Notice::UnknownStrategy { .. } | _) = any();
    fields!(Notice::LongDatagramsLost { addr: SocketAddr } ..);
    let (Notice::OtherWireVersion { .. } | Notice::SilentSeed { .. } | Notice::QueriesUnsupported { .. } | Notice::LargeMessagesUnsupported { .. } |
        Notice::TopicsUnsupported { .. } | Notice::PeerSendsClearText { .. } | Notice::PeerRequiresEncryption { .. } | Notice::SignalsUnsupported { .. } |
        Notice::UnknownStrategy { .. } | Notice::ClockOffset { .. } | Notice::StampsAhead { .. } | Notice::ClocksUnsupported { .. } | Notice::NoMemberTable { ..
        } | Notice::LongDatagramsLost { .. } | _) = any();
}
fn gossip_protocol_Now() {
    fields!(Now { monotonic: Monotonic, wall: Wall });
    implements!(Now: Clone + Eq + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Origin() {
    fields!(Origin { node: NodeId, incarnation: Incarnation });
    implements!(Origin: DeserializeOwned + Serialize + Clone + Eq + Ord + PartialEq + PartialOrd + Debug + Hash + Copy + Send + Sync + Unpin + RefUnwindSafe +
        UnwindSafe);
    fields!(Origin { node: gossip_protocol::NodeId, incarnation: Incarnation });
}
fn gossip_protocol_Outputs() {
    fields!(Outputs { events: Vec<Event>, observer: Option<Box<Observer>> } ..);
    { fn f<'this>(a0: &'this Outputs) -> impl Iterator<Item = (SocketAddr, &'this [u8])> { Outputs::datagrams(a0) } }
    let _: fn(&mut Outputs) = Outputs::clear_datagrams;
    let _: fn(&mut Outputs) = Outputs::clear;
    implements!(Outputs: Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(Outputs { events: Vec<Event> } ..);
}
fn gossip_protocol_ParseDurationError() {
    implements!(ParseDurationError: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_ParseIdError() {
    let _ = ParseIdError;
    implements!(ParseIdError: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_ParseKeysError() {
    let _: fn(usize) -> _ = ParseKeysError::Line;
    let (ParseKeysError::Empty | ParseKeysError::Line { .. } | ParseKeysError::TooMany | _) = any();
    implements!(ParseKeysError: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_ParseTopicError() {
    let _: fn(usize) -> _ = ParseTopicError::TooLong;
    let (ParseTopicError::TooLong { .. } | ParseTopicError::ControlCharacter | _) = any();
    implements!(ParseTopicError: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_PartnerChoice() {
    let (PartnerChoice::Neighbours | PartnerChoice::Everybody) = any();
    implements!(PartnerChoice: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe
        + UnwindSafe);
}
fn gossip_protocol_PathInfo() {
    fields!(PathInfo { hops: u32, path: gossip_protocol::Path });
    implements!(PathInfo: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_PeerAddr() {
    fields!(PeerAddr { node: NodeId, addr: SocketAddr });
    implements!(PeerAddr: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + Ord + PartialEq + PartialOrd + Debug + Hash + Copy + Send + Sync + Unpin +
        RefUnwindSafe + UnwindSafe);
    fields!(PeerAddr { node: gossip_protocol::NodeId, addr: SocketAddr });
}
fn gossip_protocol_PeerInfo() {
    fields!(PeerInfo { node: NodeId, addr: SocketAddr, state: PeerState, neighbours: Vec<PeerAddr>, in_flight: u32, ack_time_us: Option<u64>, ack_variation_us:
        Option<u64>, ack_timeout_us: u64, asked_in_vain: u64 });
    implements!(PeerInfo: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(PeerInfo { node: gossip_protocol::NodeId, addr: SocketAddr, state: PeerState, neighbours: Vec<PeerAddr>, in_flight: u32, ack_time_us: Option<u64>,
        ack_variation_us: Option<u64>, ack_timeout_us: u64, asked_in_vain: u64 });
}
fn gossip_protocol_PeerState() {
    let (PeerState::Joining | PeerState::Alive | PeerState::Suspected | PeerState::Dead | PeerState::Cut | PeerState::Removed) = any();
    implements!(PeerState: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe +
        UnwindSafe);
}
fn gossip_protocol_Position() {
    fields!(Position { id: MessageId, stamp_time: Option<u64> } ..);
    let _: fn(MessageId, Option<u64>) -> Position = Position::new;
    let _: fn(&Item) -> Position = Position::after;
    implements!(Cursor: Extend<Position>);
    implements!(Position: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Query() {
    fields!(Query::Message { id: MessageId, payload_from: Option<NodeId> });
    fields!(Query::Numbered { node: NodeId, sequence: u64 });
    let _: fn(MessageId) -> _ = Query::PayloadBytes;
    let (Query::Members | Query::Status | Query::Message { .. } | Query::Numbered { .. } | Query::Transport | Query::PayloadBytes { .. } | Query::Delivery |
        Query::Security | Query::Statistics | Query::PeerNames | _) = any();
    const _: usize = Query::PAYLOAD_BYTES_MAX;
    implements!(Query: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    let (Query::Members | Query::Status | Query::Message { .. } | Query::Numbered { .. } | Query::Transport | Query::PayloadBytes { .. } | Query::Delivery |
        Query::Security | _) = any();
    let (Query::Members | Query::Status | Query::Message { .. } | Query::Numbered { .. } | Query::Transport | Query::PayloadBytes { .. } | Query::Delivery |
        Query::Security | Query::Statistics | Query::PeerNames | Query::CatchUp | _) = any();
}
fn gossip_protocol_QueryResult() {
    let _: fn(Box<Status>) -> _ = QueryResult::Status;
    let _: fn(Holding) -> _ = QueryResult::Message;
    let _: fn(Vec<MessageId>) -> _ = QueryResult::Numbered;
    let _: fn(Box<TransportStatus>) -> _ = QueryResult::Transport;
    let _: fn(Option<u64>) -> _ = QueryResult::PayloadBytes;
    let _: fn(DeliveryStatus) -> _ = QueryResult::Delivery;
    let _: fn(SecurityStatus) -> _ = QueryResult::Security;
    let _: fn(Statistics) -> _ = QueryResult::Statistics;
    let _: fn(Vec<(NodeId, String)>) -> _ = QueryResult::PeerNames;
    let (QueryResult::Members | QueryResult::Status { .. } | QueryResult::Message { .. } | QueryResult::Numbered { .. } | QueryResult::Transport { .. } |
        QueryResult::PayloadBytes { .. } | QueryResult::Delivery { .. } | QueryResult::Security { .. } | QueryResult::Statistics { .. } | QueryResult::PeerNames
        { .. } | _) = any();
    implements!(QueryResult: DeserializeOwned + Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    let (QueryResult::Members | QueryResult::Status { .. } | QueryResult::Message { .. } | QueryResult::Numbered { .. } | QueryResult::Transport { .. } |
        QueryResult::PayloadBytes { .. } | QueryResult::Delivery { .. } | QueryResult::Security { .. } | _) = any();
    let _: fn(Option<String>) -> _ = QueryResult::CatchUp;
    let (QueryResult::Members | QueryResult::Status { .. } | QueryResult::Message { .. } | QueryResult::Numbered { .. } | QueryResult::Transport { .. } |
        QueryResult::PayloadBytes { .. } | QueryResult::Delivery { .. } | QueryResult::Security { .. } | QueryResult::Statistics { .. } | QueryResult::PeerNames
        { .. } | QueryResult::CatchUp { .. } | _) = any();
}
fn gossip_protocol_Refused() {
    fields!(gossip_protocol::Refused::TooLong { bytes: usize, bytes_max: usize });
    fields!(gossip_protocol::Refused::Relays { relays: u8 });
    let (gossip_protocol::Refused::Empty | gossip_protocol::Refused::TooLong { .. } | gossip_protocol::Refused::Relays { .. } |
        gossip_protocol::Refused::Leaving | gossip_protocol::Refused::Full) = any();
    implements!(gossip_protocol::Refused: DeserializeOwned + Serialize + Clone + Eq + PartialEq + std::error::Error + Debug + Display + Send + Sync + Unpin +
        RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Reports() {
    fields!(Reports { status: Option<&'static Status>, transport: Option<&'static TransportStatus>, traffic: Option<&'static TrafficCounters>, delivery:
        Option<&'static DeliveryStatus>, security: Option<&'static SecurityStatus>, recorded: Option<&'static _> });
    { fn f<'own>(a0: Reports<'own>) -> Statistics { <Reports<'own>>::statistics(a0) } }
    implements!(Reports<'static>: Clone + Default + Debug + Copy);
}
fn gossip_protocol_RestoreError() {
    let _: fn(u64) -> _ = RestoreError::Message;
    let (RestoreError::Evicted | RestoreError::Message { .. } | RestoreError::NotEmpty | _) = any();
    implements!(RestoreError: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_RoundPhase() {
    let (RoundPhase::Random | RoundPhase::Aligned) = any();
    implements!(RoundPhase: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe +
        UnwindSafe);
}
fn gossip_protocol_Security() {
    fields!(Security { encryption: Encryption, label: Option<String>, rekey_after: Duration } ..);
    const _: usize = Security::LABEL_BYTES_MAX;
    let _: fn(&Security) -> Result<(), SecurityError> = Security::validate;
    implements!(Security: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_SecurityError() {
    let (SecurityError::Label | SecurityError::RekeyAfter | SecurityError::Unsupported | _) = any();
    implements!(SecurityError: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_SecurityStatus() {
    fields!(SecurityStatus { encryption: Encryption, fingerprints: Vec<String>, key_error: Option<String>, clear_neighbours: u64, key_exchanges: u64,
        dropped_clear: u64 } ..);
    implements!(SecurityStatus: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe +
        UnwindSafe);
}
fn gossip_protocol_Sent() {
    fields!(Sent { list: Vec<(NodeId, What, u32)>, is_all: bool });
    implements!(Sent: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(Sent { list: Vec<(gossip_protocol::NodeId, What, u32)>, is_all: bool });
}
fn gossip_protocol_SlowPeers() {
    let (SlowPeers::Wait | SlowPeers::Skip | _) = any();
    implements!(SlowPeers: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe +
        UnwindSafe);
}
fn gossip_protocol_Spreading() {
    fields!(Spreading { strategy: StrategyChoice, repair: bool, healing: bool, partners: PartnerChoice, rounds: RoundPhase });
    implements!(Spreading: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Start() {
    fields!(Start { incarnation: Incarnation, nonce: [u8; 16] });
    implements!(Start: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Statistic() {
    let _: fn(&Statistic) -> &'static str = Statistic::name;
    let _: fn(&Statistic) -> String = Statistic::help;
    let _: fn(&Statistic) -> bool = Statistic::is_counter;
    implements!(Statistic: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Statistics() {
    { fn f() -> impl Iterator<Item = Statistic> { Statistics::declared() } }
    let _: fn(&Statistics, &str) -> Option<u64> = Statistics::get;
    { fn f(a0: &Statistics) -> impl ExactSizeIterator<Item = (Statistic, u64)> { Statistics::iter(a0) } }
    implements!(Statistics: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + FromIterator<(&'static str, u64)> + Send +
        Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Status() {
    fields!(Status { node: NodeId, incarnation: Incarnation, peers: Vec<PeerInfo>, sample: Vec<PeerAddr>, known_nodes: u64, value: f64, messages: u64, unread:
        u64, retained_bytes: u64, known_messages: u64, missing: u64, owes_copies: bool, limits: Limits, counters: Counters });
    implements!(Status: JsonSchema + DeserializeOwned + Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(Status { node: gossip_protocol::NodeId, incarnation: Incarnation, peers: Vec<PeerInfo>, sample: Vec<PeerAddr>, known_nodes: u64, value: f64,
        messages: u64, unread: u64, retained_bytes: u64, known_messages: u64, missing: u64, owes_copies: bool, limits: gossip_protocol::Limits, counters:
        Counters });
}
fn gossip_protocol_StrategyChoice() {
    let _: fn(&str) -> Result<StrategyChoice, StrategyError> = StrategyChoice::from_stored;
    let _: fn(&StrategyChoice) -> bool = StrategyChoice::is_available;
    let _: fn(&StrategyChoice) -> bool = StrategyChoice::is_built_in;
    let _: fn(&StrategyChoice) -> &'static str = StrategyChoice::name;
    let _: fn(&StrategyChoice) -> &'static str = StrategyChoice::summary;
    let _: fn(&StrategyChoice) -> bool = StrategyChoice::calls_at_rest;
    let _: fn(&StrategyChoice) -> bool = StrategyChoice::learns;
    let _: fn(&StrategyChoice) -> bool = StrategyChoice::pushes_payloads;
    let _: fn(&StrategyChoice) -> Option<Duration> = StrategyChoice::round;
    let _: fn(&StrategyChoice) -> Vec<String> = StrategyChoice::parameters;
    let _: fn(&str) -> Option<String> = StrategyChoice::corrected;
    implements!(StrategyChoice: DeserializeOwned + Serialize + Clone + Eq + PartialEq + TryFrom<String, Error = StrategyError> + Default + Debug + Display +
        Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe + FromStr<Err = StrategyError>);
    implements!(String: From<StrategyChoice>);
}
fn gossip_protocol_StrategyError() {
    fields!(StrategyError::Unknown { name: String });
    fields!(StrategyError::Parameter { strategy: &'static str, text: String });
    fields!(StrategyError::Value { strategy: &'static str, parameter: &'static str, text: String });
    let (StrategyError::Unknown { .. } | StrategyError::Parameter { .. } | StrategyError::Value { .. }) = any();
    implements!(StrategyError: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Subscription() {
    let _: fn(&mut Subscription) = Subscription::match_prefix;
    let _: fn(&mut Subscription) = Subscription::report_connectivity;
    let _: fn(&mut Subscription, Now, Duration) = Subscription::skip_older_than;
    implements!(Subscription: Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Survey() {
    fields!(Survey { members: Vec<gossip_protocol::Member>, truncated: bool } ..);
    let _: fn(&Survey) -> bool = Survey::is_complete;
    implements!(Survey: DeserializeOwned + Serialize + Clone + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_SurveyBusyError() {
    implements!(SurveyBusyError: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_SurveyId() {
    implements!(SurveyId: Clone + Eq + Ord + PartialEq + PartialOrd + Debug + Hash + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Timing() {
    fields!(Timing { summary_interval_min: Duration, summary_interval_max: Duration, recent_window: Duration, ack_timeout_min: Duration, ack_timeout_max:
        Duration, ack_timeout_initial: Duration, ack_retry_max: Duration, repair_reply_interval: Duration, listing_timeout: Duration, suspect_after: Duration,
        probe_interval: Duration, first_contact_timeout: Duration, stand_in_timeout: Duration, unlinked_memory: Duration, leave_timeout: Duration, late_tick:
        Duration, dead_probe_interval_min: Duration, dead_probe_interval_max: Duration, shuffle_interval: Duration, probes: u32 });
    let _: fn(&Timing) -> Result<(), ConfigError> = Timing::validate;
    implements!(Timing: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe +
        UnwindSafe);
}
fn gossip_protocol_Topic() {
    const _: usize = Topic::BYTES_MAX;
    let _: for<'this> fn(&'this Topic) -> &'this str = Topic::as_str;
    let _: fn(&Topic) -> bool = Topic::is_empty;
    implements!(Topic: DeserializeOwned + Serialize + Clone + Eq + Ord + PartialEq + PartialOrd + TryFrom<String, Error = ParseTopicError> + Default + Debug +
        Display + Hash + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe + FromStr<Err = ParseTopicError>);
}
fn gossip_protocol_TrafficCounters() {
    fields!(TrafficCounters { payload: Volume, repair: Volume, signals: Volume, idle: Volume } ..);
    let _: fn(&TrafficCounters) -> Volume = TrafficCounters::for_messages;
    let _: fn(&TrafficCounters) -> Volume = TrafficCounters::total;
    implements!(TrafficCounters: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + Add<Output
        = TrafficCounters> + Sub<Output = TrafficCounters> + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_TransportCounters() {
    fields!(TransportCounters { chunk_bytes_sent: u64, chunk_bytes_lost: u64, chunk_bytes_received: u64, chunk_bytes_dropped: u64, hash_mismatches: u64,
        transfers_abandoned: u64, transfers_refused: u64, copies_queued: u64 } ..);
    let _: fn(&TransportCounters) -> Vec<(&'static str, &'static str, u64)> = TransportCounters::list;
    implements!(TransportCounters: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe +
        UnwindSafe);
}
fn gossip_protocol_TransportStatus() {
    fields!(TransportStatus { slow_peers: SlowPeers, waiting_for: Vec<PeerAddr>, senders_held: bool, message_bytes_max: u64, incomplete_messages: u64,
        reassembly_bytes: u64, links: Vec<LinkStatus>, counters: TransportCounters } ..);
    implements!(TransportStatus: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe +
        UnwindSafe);
}
fn gossip_protocol_Volume() {
    fields!(Volume { datagrams: u64, bytes: u64 } ..);
    implements!(Volume: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + Add<Output = Volume>
        + Sub<Output = Volume> + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Wall() {
    let _: fn(u64) -> _ = Wall;
    let _: fn(Wall, Wall) -> Duration = Wall::since;
    implements!(Wall: DeserializeOwned + Serialize + Clone + Eq + Ord + PartialEq + PartialOrd + Default + Debug + Hash + Copy + Send + Sync + Unpin +
        RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_What() {
    let (What::Text | What::Bare | What::Announcement | What::Request | What::Graft | What::Prune | What::Eager) = any();
    implements!(What: JsonSchema + DeserializeOwned + Serialize + Clone + Eq + Ord + PartialEq + PartialOrd + Debug + Hash + Copy + Send + Sync + Unpin +
        RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_Which() {
    let (Which::Unread | Which::Read | Which::All) = any();
    implements!(Which: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_observation_Arrival() {
    fields!(Arrival { id: MessageId, excerpt: Vec<u8>, bytes: u64, sent_at: Wall, received_at: Wall, hops: u32, path: gossip_protocol::Path, repaired: bool });
    implements!(Arrival: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_observation_Datagram() {
    fields!(Datagram { to: NodeId, bytes: u32, purpose: Purpose, frames: Vec<FrameGroup>, delay: Option<Duration> });
    implements!(Datagram: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_observation_FrameGroup() {
    fields!(FrameGroup { kind: Cow<'static, str>, messages: Vec<MessageId> });
    implements!(FrameGroup: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_observation_Observer() {
    fields!(Observer { frame_budget: usize, datagrams: Vec<Datagram> } ..);
    implements!(Observer: Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_protocol_observation_Purpose() {
    let (Purpose::Payload | Purpose::Repair | Purpose::Signal | Purpose::Idle) = any();
    implements!(Purpose: DeserializeOwned + Serialize + Clone + Eq + Ord + PartialEq + PartialOrd + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe
        + UnwindSafe);
}
fn gossip_runtime() {
    const _: Range<u32> = DRAWN_NUMBERS;
    const _: Duration = HANDOVER_TIMEOUT;
    const _: usize = RECEIVE_BUFFER_BYTES;
    let _: fn(SocketAddr) -> SocketAddr = gossip::runtime::canonical;
    let _: fn(u64) -> NodeId = gossip::runtime::draw_number;
}
fn gossip_runtime_ClusterConfig() {
    fields!(ClusterConfig { options: ClusterOptions, seeds: Vec<Seed>, redraw_number: bool } ..);
    implements!(ClusterConfig: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_runtime_Error() {
    let _: fn(SocketAddr) -> _ = gossip::runtime::Error::PortTaken;
    let _: fn(SocketAddr) -> _ = gossip::runtime::Error::ControlPortTaken;
    let _: fn(IpAddr) -> _ = gossip::runtime::Error::NoAddress;
    let _: fn(SocketAddr) -> _ = gossip::runtime::Error::NumberTaken;
    let _: fn(&'static str, std::io::Error) -> _ = gossip::runtime::Error::Io;
    let (gossip::runtime::Error::PortTaken { .. } | gossip::runtime::Error::ControlPortTaken { .. } | gossip::runtime::Error::NoAddress { .. } |
        gossip::runtime::Error::NotConfirmed | gossip::runtime::Error::NumberTaken { .. } | gossip::runtime::Error::Io { .. }) = any();
    implements!(gossip::runtime::Error: std::error::Error + Debug + Display + Send + Sync + Unpin);
    implements!(ShutdownError: From<gossip::runtime::Error>);
    implements!(SpawnError: From<gossip::runtime::Error>);
    implements!(gossip::cli::Error: From<gossip::runtime::Error>);
}
fn gossip_runtime_Events() {
    let _: fn(&Events, Duration) -> Result<gossip::runtime::Told, RecvTimeoutError> = Events::wait;
    let _: fn(&Events, Duration) -> Result<(gossip::runtime::Told, Option<Gap>), RecvTimeoutError> = Events::wait_with_gap;
    let _: fn(&Events) -> Option<gossip::runtime::Told> = Events::take;
    implements!(Events: Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_runtime_Options() {
    fields!(gossip::runtime::Options { config: Config, faults: Vec<FaultRule>, listen: SocketAddr, confirm_within: Option<Duration> });
    implements!(gossip::runtime::Options: DeserializeOwned + Serialize + Clone + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_runtime_Runtime() {
    let _: fn(Runtime) -> Result<Handle, gossip::runtime::Error> = Runtime::spawn;
    let _: fn(gossip::runtime::Options, ClusterConfig) -> Result<Runtime, gossip::runtime::Error> = Runtime::bind_in_cluster;
    let _: fn(&mut Runtime) -> Receiver<NodeId> = Runtime::redrawn_numbers;
    let _: fn(&Runtime, SocketAddr) -> std::io::Result<()> = Runtime::serve_metrics;
    let _: fn(&mut Runtime, Security) -> Result<(), gossip::runtime::Error> = Runtime::secure;
    let _: fn(&mut Runtime, Keys) = Runtime::set_keys;
    let _: fn(&mut Runtime) -> Receiver<Key> = Runtime::key_changes;
    let _: fn(&mut Runtime, &Path) -> Result<(), gossip::runtime::Error> = Runtime::watch_key_file;
    let _: fn(&mut Runtime, Duration) = Runtime::set_handover_timeout;
    let _: fn(gossip::runtime::Options) -> Result<Runtime, gossip::runtime::Error> = Runtime::bind;
    let _: fn(&Runtime) -> u64 = Runtime::receive_buffer_bytes;
    let _: fn(&Runtime) -> SocketAddr = Runtime::local_addr;
    let _: fn(&Runtime) -> Origin = Runtime::origin;
    let _: fn(&Runtime) -> Stopper = Runtime::stopper;
    let _: fn(&mut Runtime, NodeOptions) = Runtime::set_options;
    let _: fn(&mut Runtime, SlowPeers) = Runtime::set_slow_peers;
    let _: fn(&mut Runtime, Duration) = Runtime::set_batch;
    let _: fn(&mut Runtime, bool) = Runtime::set_relaying;
    let _: fn(&mut Runtime, DeliveryOptions) = Runtime::set_delivery;
    let _: fn(&mut Runtime) -> Events = Runtime::subscribe;
    let _: fn(&mut Runtime) -> Events = Runtime::subscribe_with_gaps;
    let _: fn(Runtime, &mut dyn FnMut(Wall, &Event)) -> Result<(), gossip::runtime::Error> = Runtime::run;
    let _: fn(Runtime, &mut dyn FnMut(Wall, &Event), &mut dyn FnMut(Wall, Notice)) -> Result<(), gossip::runtime::Error> = Runtime::run_with_notices;
    implements!(Runtime: Debug + Send + Unpin);
}
fn gossip_runtime_Stopper() {
    let _: fn(&Stopper) = Stopper::stop;
    implements!(Stopper: Clone + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_runtime_Told() {
    fields!(gossip::runtime::Told { at: Wall, event: Option<Event>, lost: u64 });
    implements!(gossip::runtime::Told: Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_runtime_clock() {
    let _: fn() -> Monotonic = gossip::runtime::clock::monotonic;
    let _: fn() -> Now = gossip::runtime::clock::now;
    let _: fn() -> Duration = gossip::runtime::clock::uptime;
}
fn gossip_sim() {
    const _: u32 = EARS;
    let _: Type<Recorded> = any::<Type<(u32, u32, Arc<[u8]>)>>();
}
fn gossip_sim_Action() {
    fields!(Action::Send { node: u32, text: String, relays: u8 });
    let _: fn(u32) -> _ = Action::Start;
    fields!(Action::Run { node: u32, number: u32 });
    let _: fn(u32) -> _ = Action::Crash;
    let _: fn(u32) -> _ = Action::Pause;
    let _: fn(u32) -> _ = Action::Resume;
    let _: fn(u32) -> _ = Action::Leave;
    let _: fn(Vec<FaultRule>) -> _ = Action::Faults;
    let _: fn(Vec<FaultRule>) -> _ = Action::NodeFaults;
    let _: fn(NodeRanges) -> _ = Action::Partition;
    let _: fn(Duration) -> _ = Action::Latency;
    let _: fn(Vec<u32>) -> _ = Action::Add;
    fields!(Action::Break { from: u32, to: u32 });
    fields!(Action::Link { node: u32, to: u32 });
    fields!(Action::Rewire { bounds: Bounds, seed: u64 });
    let _: fn(StrategyChoice) -> _ = Action::SetStrategy;
    fields!(Action::Feed { node: u32, texts: u32 });
    fields!(Action::StepWall { node: u32, by_ms: i64 });
    fields!(Action::Rubbish { node: u32, bytes: u16 });
    fields!(Action::Replay { back: u32, from: Option<u32>, to: Option<u32> });
    let (Action::Send { .. } | Action::Start { .. } | Action::Run { .. } | Action::Crash { .. } | Action::Pause { .. } | Action::Resume { .. } | Action::Leave {
        .. } | Action::Faults { .. } | Action::NodeFaults { .. } | Action::Partition { .. } | Action::Heal | Action::Latency { .. } | Action::Add { .. } |
        Action::Break { .. } | Action::Link { .. } | Action::Rewire { .. } | Action::SetStrategy { .. } | Action::Feed { .. } | Action::StepWall { .. } |
        Action::Rubbish { .. } | Action::Replay { .. }) = any();
    implements!(Action: Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_Application() {
    fields!(Application { sends_on: Topic, filter: Option<Topic>, stalled: Range<Duration>, forgets_cursor: bool, keeps_items: bool, save_interval:
        Option<Duration>, restores_backup: Range<Duration>, replicas: usize, hand_over_timeout: Duration } ..);
    implements!(Application: Clone + Eq + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(Application { sends_on: Topic, filter: Option<Topic>, stalled: Range<Duration>, forgets_cursor: bool, keeps_items: bool, save_interval:
        Option<Duration>, replicas: usize, hand_over_timeout: Duration } ..);
}
fn gossip_sim_Checks() {
    let (Checks::All | Checks::Deliveries) = any();
    implements!(Checks: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_Host() {
    fields!(Host { uplink: Option<Shaper>, downlink: Option<Shaper>, delay: Duration } ..);
    let _: fn(Shaper) -> Host = Host::behind;
    implements!(Host: Clone + Eq + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(Host { uplink: Option<Shaper>, downlink: Option<Shaper>, delay: Duration, jitter: Duration, wander: Duration } ..);
}
fn gossip_sim_HostTraffic() {
    fields!(HostTraffic { uplink: LinkTraffic, downlink: LinkTraffic } ..);
    implements!(HostTraffic: Clone + Eq + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_Hosts() {
    fields!(Hosts { mtu: usize, drop_fragments: bool, packet_loss: f64, host: Host, exceptions: BTreeMap<u32, Host> } ..);
    let _: fn(&Hosts, u32) -> Host = Hosts::host_of;
    implements!(Hosts: Clone + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_Life() {
    let (Life::Waiting | Life::Up | Life::Paused | Life::Crashed | Life::Left) = any();
    implements!(Life: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_LinkTraffic() {
    fields!(LinkTraffic { packets: u64, bytes: u64, dropped_packets: u64, dropped_bytes: u64, queue_peak_bytes: u64 } ..);
    implements!(LinkTraffic: Clone + Eq + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_Options() {
    fields!(Options { seed: u64, neighbours: Vec<Vec<u32>>, limits: Arc<Limits>, spreading: Spreading, latency: Duration, hop_times: Arc<[Vec<Duration>]>,
        links: Vec<((u32, u32), LinkTraits)>, drain_after: Duration, silent: Vec<u32>, checks: Checks, traced: bool });
    let _: fn(&Graph, u64) -> Options = Options::new;
    implements!(Options: Clone + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(Options { seed: u64, neighbours: Vec<Vec<u32>>, limits: Arc<gossip_protocol::Limits>, spreading: Spreading, latency: Duration, hop_times:
        Arc<[Vec<Duration>]>, links: Vec<((u32, u32), LinkTraits)>, drain_after: Duration, silent: Vec<u32>, checks: Checks, traced: bool });
}
fn gossip_sim_Regions() {
    { fn f(a0: impl Into<Arc<[Vec<Duration>]>>, a1: Vec<usize>) -> Regions { Regions::new(a0, a1) } }
    let _: for<'this> fn(&'this Regions) -> &'this [Vec<Duration>] = Regions::latencies;
    let _: fn(&Regions, u32) -> Option<usize> = Regions::region_of;
    let _: fn(&Regions, u32, u32) -> Option<Duration> = Regions::latency;
    implements!(Regions: Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_Shaper() {
    fields!(Shaper { bits_per_second: u64, queue_bytes: u64, burst_bytes: u64 } ..);
    { const fn f(a0: u64, a1: u64) -> Shaper { Shaper::new(a0, a1) } }
    let _: fn(u64) -> Shaper = Shaper::access_link;
    { const fn f(a0: Shaper, a1: u64) -> Shaper { Shaper::with_burst(a0, a1) } }
    implements!(Shaper: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_Simulation() {
    let _: fn(&mut Simulation, &Action) = Simulation::act;
    let _: fn(&mut Simulation, Duration, Action) = Simulation::schedule;
    let _: fn(&mut Simulation, u32) = Simulation::start;
    { fn f<T>(a0: &mut Simulation, a1: u32, a2: impl FnOnce(&mut Node, Now) -> T) -> Option<T> { Simulation::ask::<T>(a0, a1, a2) } }
    let _: fn(&mut Simulation, u32) = Simulation::crash;
    let _: fn(&mut Simulation, u32) = Simulation::pause;
    let _: fn(&mut Simulation, u32) = Simulation::resume;
    let _: fn(&mut Simulation, u32) = Simulation::leave;
    let _: fn(&mut Simulation, NodeOptions) = Simulation::set_node_options;
    let _: fn(&mut Simulation, SlowPeers) = Simulation::set_slow_peers;
    let _: fn(&mut Simulation, Duration) = Simulation::set_batch;
    let _: fn(&mut Simulation, DeliveryOptions) = Simulation::set_delivery;
    let _: fn(&mut Simulation, u32, bool) = Simulation::set_relaying;
    let _: fn(&mut Simulation, Timing) = Simulation::set_timing;
    let _: fn(&mut Simulation) = Simulation::listen;
    let _: fn(&Simulation) -> Vec<Recorded> = Simulation::recorded;
    let _: fn(&mut Simulation, Recorded) = Simulation::inject;
    let _: fn(&mut Simulation, u32, Application) = Simulation::set_application;
    let _: fn(&mut Simulation, u32) -> Vec<Item> = Simulation::take_items;
    let _: fn(&mut Simulation, u32, MessageId, usize) -> usize = Simulation::replicas;
    let _: fn(&Simulation) -> Option<String> = Simulation::undelivered;
    let _: fn(&mut Simulation, ClusterOptions) = Simulation::use_cluster_options;
    let _: fn(&mut Simulation, &[u32]) = Simulation::set_seeds;
    let _: fn(&mut Simulation, u32, Query, Duration) -> Result<Option<Survey>, Violation> = Simulation::survey;
    let _: fn(&mut Simulation) = Simulation::capture;
    let _: fn(&mut Simulation) -> Vec<u8> = Simulation::take_captured;
    let _: fn(&Simulation) -> Spread = Simulation::spread;
    let _: fn(&Simulation) -> usize = Simulation::sent;
    let _: fn(&mut Simulation, u32, u32) = Simulation::feed;
    let _: fn(&mut Simulation, u32, u32, usize) = Simulation::feed_bytes;
    let _: fn(&mut Simulation, u32) -> usize = Simulation::send_window;
    let _: fn(&mut Simulation, u32, usize) -> usize = Simulation::send_window_for;
    let _: fn(&Simulation) -> Duration = Simulation::held_up;
    let _: fn(Options, Hosts) -> Simulation = Simulation::on_hosts;
    { fn f(a0: &mut Simulation, a1: impl FnOnce(&mut Hosts)) { Simulation::set_hosts(a0, a1) } }
    let _: fn(&Simulation, u32) -> HostTraffic = Simulation::host_traffic;
    let _: fn(&mut Simulation, u32, Duration) = Simulation::set_back_monotonic;
    let _: for<'this> fn(&'this Simulation, u32) -> &'this [(NodeId, EventKind)] = Simulation::member_history;
    let _: fn(&Simulation) -> Option<String> = Simulation::inaccurate_table;
    let _: fn(&Simulation) -> Option<String> = Simulation::unrest;
    let _: fn(&Simulation) -> Option<String> = Simulation::lacking;
    let _: fn(&Simulation, u32, u32) -> bool = Simulation::linked;
    let _: fn(&Simulation, u32) -> Vec<u32> = Simulation::neighbours;
    let _: fn(&Simulation, u32) -> usize = Simulation::links;
    let _: fn(&Simulation) -> Option<String> = Simulation::apart;
    let _: fn(&mut Simulation) -> Result<(), Violation> = Simulation::check_paths;
    let _: fn(&mut Simulation, u32, &Topic, &[u8]) -> Result<MessageId, RetainError> = Simulation::send_retained;
    let _: fn(&Simulation) -> Option<String> = Simulation::diverging_value;
    const _: Key = Simulation::KEY;
    let _: fn(&mut Simulation, u32, &Security) -> Result<(), SecurityError> = Simulation::set_security;
    let _: fn(&mut Simulation, u32, &Keys) = Simulation::set_keys;
    let _: fn(&Simulation, u32) -> usize = Simulation::other_keys_reported;
    let _: fn(Options) -> Simulation = Simulation::waiting;
    let _: fn(Options) -> Simulation = Simulation::new;
    let _: fn(&Simulation) -> u32 = Simulation::nodes;
    let _: fn(&Simulation) -> Duration = Simulation::elapsed;
    let _: fn(&mut Simulation, Duration) -> Result<(), Violation> = Simulation::run_for;
    { fn f(a0: &mut Simulation, a1: Duration, a2: Duration, a3: impl FnMut(&Simulation) -> bool) -> Result<Option<Duration>, Violation> {
        Simulation::run_until(a0, a1, a2, a3) } }
    let _: fn(&mut Simulation, u32, &str, u8) -> Result<MessageId, Refused> = Simulation::send;
    let _: fn(&mut Simulation, u32, &[u8], u8) -> Result<MessageId, Refused> = Simulation::send_bytes;
    let _: fn(&mut Simulation, u32, &Topic, &[u8], u8) -> Result<MessageId, Refused> = Simulation::send_on;
    let _: fn(&Simulation, MessageId) -> usize = Simulation::reached;
    let _: fn(&Simulation, MessageId, u32) -> Option<Duration> = Simulation::latency;
    let _: fn(&Simulation) -> Vec<u32> = Simulation::living;
    let _: fn(&Simulation, u32) -> Life = Simulation::life;
    let _: for<'this> fn(&'this Simulation, u32) -> Option<&'this Node> = Simulation::node;
    let _: for<'this> fn(&'this Simulation, u32) -> Option<&'this Node> = Simulation::node_at_last;
    let _: fn(&Simulation) -> Counters = Simulation::counters;
    let _: fn(&Simulation) -> Traffic = Simulation::traffic;
    let _: fn(&Simulation) -> TrafficCounters = Simulation::traffic_by_purpose;
    let _: fn(Simulation) -> Vec<String> = Simulation::into_trace;
    let _: fn(&Simulation, Duration) -> Wall = Simulation::wall;
    let _: fn(&mut Simulation, Vec<FaultRule>) = Simulation::set_faults;
    let _: fn(&mut Simulation, Option<Regions>) = Simulation::set_regions;
    implements!(Simulation: Debug + Send + Unpin);
    let _: fn(&mut Simulation, u32, &str, u8) -> Result<gossip_protocol::MessageId, gossip_protocol::Refused> = Simulation::send;
    let _: fn(&Simulation, gossip_protocol::MessageId) -> usize = Simulation::reached;
}
fn gossip_sim_Traffic() {
    fields!(Traffic { datagrams: u64, bytes: u64 });
    implements!(Traffic: Clone + Eq + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_Violation() {
    fields!(Violation { at: Duration, node: NodeId, what: String });
    implements!(Violation: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    implements!(gossip_sim::playground::Error: From<Violation>);
    fields!(Violation { at: Duration, node: gossip_protocol::NodeId, what: String });
}
fn gossip_sim_analysis_accounting() {
    let _: fn() -> Duration = gossip_sim::analysis::accounting::anti_entropy_wait;
}
fn gossip_sim_analysis_accounting_Accounting() {
    fields!(Accounting { traffic: TrafficCounters, is_complete: bool, payload_load: u64, repaired_share: Option<f64>, idle: Option<IdleRate>, queue_drops:
        Option<u64>, misses: Option<Misses>, is_extinct: bool } ..);
    let _: fn(&Accounting, u64, usize) -> Option<f64> = Accounting::per_message;
    implements!(Accounting: Clone + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(Accounting { traffic: TrafficCounters, is_complete: bool, payload_load: u64, repaired_share: Option<f64>, idle: Option<IdleRate> } ..);
    fields!(Accounting { traffic: TrafficCounters, is_complete: bool, payload_load: u64, repaired_share: Option<f64>, idle: Option<IdleRate>, queue_drops:
        Option<u64>, misses: Option<Misses>, is_extinct: bool, off_topology_share: Option<f64>, detection: Option<Detection> } ..);
    fields!(Accounting { traffic: TrafficCounters, is_complete: bool, payload_load: u64, repaired_share: Option<f64>, idle: Option<IdleRate>, queue_drops:
        Option<u64>, misses: Option<Misses>, is_extinct: bool, off_topology_share: Option<f64>, detection: Option<Detection>, copies_announced: Option<u64> }
        ..);
}
fn gossip_sim_analysis_accounting_Detection() {
    fields!(Detection { first: Option<Duration>, last: Option<Duration>, false_suspicions: u64, false_deaths: u64, undetected_crashes: u64 } ..);
    implements!(Detection: Clone + Eq + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_analysis_accounting_IdleRate() {
    fields!(IdleRate { datagrams: f64, bytes: f64 } ..);
    let _: fn(Volume, usize, Duration) -> Option<IdleRate> = IdleRate::of;
    implements!(IdleRate: Clone + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_analysis_metrics_Cost() {
    fields!(Cost { copies: u64, repairs: u64, payloads: u64, bytes: u64 } ..);
    let _: fn(&Counters) -> Cost = Cost::of;
    implements!(Cost: Clone + Eq + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_analysis_misses_Cause() {
    let (Cause::Down | Cause::CutOff | Cause::Lost | Cause::Queue | Cause::NeverSent | Cause::Pending | _) = any();
    const _: &[Cause] = Cause::ALL;
    let _: fn(Cause) -> &'static str = Cause::name;
    implements!(Cause: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_analysis_misses_Misses() {
    let _: fn(&Misses, Cause) -> u64 = Misses::count;
    implements!(Misses: Clone + Eq + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_analysis_run_metrics() {
    const _: &[&str] = IDLE_RATES;
    let _: fn(&str) -> Option<gossip::measurement::Figure> = gossip_sim::analysis::run_metrics::metric;
    { fn f() -> impl Iterator<Item = gossip::measurement::Figure> { gossip_sim::analysis::run_metrics::metrics() } }
}
fn gossip_sim_analysis_run_metrics_RunMetrics() {
    fields!(RunMetrics { measured: Measured } ..);
    let _: fn(Account, &Accounting, &Spreading) -> RunMetrics = RunMetrics::of;
    { fn f(a0: impl FnMut(&str) -> Option<f64>) -> RunMetrics { RunMetrics::from_values(a0) } }
    let _: fn(&RunMetrics, &str) -> Option<f64> = RunMetrics::value;
    { fn f(a0: &RunMetrics) -> impl Iterator<Item = Option<f64>> { RunMetrics::values(a0) } }
    implements!(RunMetrics: Clone + PartialEq + From<Measured> + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_analysis_run_metrics_Summary() {
    fields!(Summary { figure: gossip::measurement::Figure, estimate: Estimate, interval: Option<Interval>, proportion: Option<Proportion>, missing: usize } ..);
    { fn f<'a>(a0: impl IntoIterator<Item = &'a RunMetrics>, a1: &str) -> Option<Summary> { Summary::of(a0, a1) } }
    implements!(Summary: Clone + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_analysis_statistics() {
    let _: fn(&[f64], f64, Method) -> Option<f64> = gossip_sim::analysis::statistics::quantile;
}
fn gossip_sim_analysis_statistics_Interval() {
    fields!(Interval { low: f64, high: f64 } ..);
    implements!(Interval: Clone + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_analysis_statistics_Method() {
    let (Method::NearestRank | Method::Linear | _) = any();
    implements!(Method: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_analysis_statistics_Proportion() {
    fields!(Proportion { successes: u64, trials: u64 } ..);
    { fn f(a0: impl IntoIterator<Item = bool>) -> Option<Proportion> { Proportion::of(a0) } }
    let _: fn(&Proportion) -> f64 = Proportion::fraction;
    let _: fn(&Proportion) -> Interval = Proportion::interval;
    implements!(Proportion: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_experiment() {
    const _: [f64; 4] = REACHED;
    const _: [f64; 22] = STEPS;
}
fn gossip_sim_experiment_Chosen() {
    let _: fn(f64) -> _ = Chosen::Share;
    let _: fn(NodeRanges) -> _ = Chosen::Nodes;
    let (Chosen::Share { .. } | Chosen::Nodes { .. }) = any();
    implements!(Chosen: Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_experiment_Churn() {
    fields!(Churn { rate_per_second: f64, downtime: Duration } ..);
    { const fn f(a0: f64, a1: Duration) -> Churn { Churn::new(a0, a1) } }
    let _: fn(&Experiment) -> Duration = Churn::period;
    implements!(Churn: Clone + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_experiment_Course() {
    fields!(Course { id: MessageId, sent_after: Duration, reached: u64, nodes: u64, time_to: [Option<Duration>; 4], reached_after: [Option<Duration>; 22],
        last_delivery_hop: u32, coverage_over_time: Vec<(Duration, f64)> });
    implements!(gossip::measurement::Message: From<&'static Course>);
    implements!(Course: Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(Course { id: gossip_protocol::MessageId, sent_after: Duration, reached: u64, nodes: u64, time_to: [Option<Duration>; 4], reached_after:
        [Option<Duration>; 22], last_delivery_hop: u32, coverage_over_time: Vec<(Duration, f64)> });
}
fn gossip_sim_experiment_Ending() {
    let (Ending::Quiet | Ending::Covered | Ending::TimeLimit | Ending::Interrupted) = any();
    implements!(Ending: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_experiment_Experiment() {
    fields!(Experiment { seeds: Seeds, messages: u32, warm_up: u32, from: Option<u32>, interval: Duration, relays: u8, spreading: Spreading, latency: Duration,
        hop_times: Arc<[Vec<Duration>]>, links: Vec<((u32, u32), LinkTraits)>, effect: Effect, incidents: Vec<(Duration, Incident)>, until: Until, within:
        Duration });
    let _: fn(&Experiment, &Graph) -> Result<Outcome, Violation> = Experiment::run;
    let _: fn(&Experiment, &Graph, &Workload) -> Result<Outcome, Violation> = Experiment::run_with;
    let _: fn(&Experiment) -> bool = Experiment::skips_greetings;
    let _: fn(&Experiment, u32) -> bool = Experiment::skips_handshakes_on;
    let _: fn(&Experiment, &Graph) -> Running = Experiment::begin;
    let _: fn(&Experiment, &Graph, &Workload) -> Running = Experiment::begin_with;
    implements!(Experiment: Clone + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_experiment_IdleWindow() {
    fields!(IdleWindow { settle: Duration, length: Duration } ..);
    let _: fn(&Experiment) -> IdleWindow = IdleWindow::of;
    let _: fn(&Experiment, &Workload) -> IdleWindow = IdleWindow::with_workload;
    implements!(IdleWindow: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_experiment_Incident() {
    let _: fn(Chosen) -> _ = Incident::Kill;
    let _: fn(Chosen) -> _ = Incident::Start;
    let _: fn(u32) -> _ = Incident::Add;
    let _: fn(Chosen) -> _ = Incident::Pause;
    let _: fn(Chosen) -> _ = Incident::Resume;
    let _: fn(Chosen) -> _ = Incident::Remove;
    let _: fn(Bounds) -> _ = Incident::Rewire;
    let _: fn(StrategyChoice) -> _ = Incident::SetStrategy;
    let _: fn(Chosen) -> _ = Incident::Partition;
    fields!(Incident::Links { latency: Duration, effect: Effect });
    let (Incident::Kill { .. } | Incident::Start { .. } | Incident::Add { .. } | Incident::Pause { .. } | Incident::Resume { .. } | Incident::Remove { .. } |
        Incident::Rewire { .. } | Incident::SetStrategy { .. } | Incident::Partition { .. } | Incident::Heal | Incident::Links { .. }) = any();
    let _: for<'this> fn(&'this Incident) -> Option<&'this Chosen> = Incident::chosen;
    implements!(Incident: Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_experiment_Outcome() {
    fields!(Outcome { nodes: u32, spread: Spread, messages: Vec<Course>, unsent: u32, everywhere_after: Option<Duration>, last_copy_after: Option<Duration>,
        is_quiet: bool, incidents: Vec<(Duration, Incident)>, ending: Ending, warm_up: Duration, elapsed: Duration, counters: Counters, load: u64 });
    implements!(Account: From<Outcome>);
    implements!(Outcome: Clone + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_experiment_Plan() {
    fields!(Plan { actions: Vec<(Duration, Action)>, incidents: Vec<(Duration, Incident)>, warm_up: Vec<u32>, messages: u32 } ..);
    let _: fn(&Experiment, u32) -> Plan = Plan::of;
    let _: fn(&Experiment, &Workload, u32) -> Plan = Plan::with_workload;
    implements!(Plan: Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_experiment_Running() {
    let _: fn(&mut Running) -> Result<Option<Ending>, Violation> = Running::go_on;
    let _: fn(&Running) -> (u64, u64) = Running::progress;
    let _: fn(&Running, Ending) -> Outcome = Running::outcome;
    let _: fn(&Running) -> Accounting = Running::accounting;
    { fn f(a0: &Running) -> impl Iterator<Item = Vec<Result<Delivery, Cause>>> { Running::deliveries(a0) } }
    let _: fn(&Running) -> Volume = Running::warm_up_traffic;
    let _: for<'this> fn(&'this Running) -> &'this Simulation = Running::simulation;
    let _: fn(Running) -> Simulation = Running::into_simulation;
    let _: fn(&mut Running) = Running::capture;
    let _: fn(&mut Running) -> Vec<u8> = Running::take_captured;
    implements!(Running: Debug + Send + Unpin);
}
fn gossip_sim_experiment_Seeds() {
    fields!(Seeds { graph: u64, origins: u64, noise: u64 });
    let _: fn(u64) -> Seeds = Seeds::drawn_from;
    implements!(Seeds: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_experiment_Until() {
    let (Until::Quiet | Until::Covered) = any();
    implements!(Until: Clone + Eq + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_experiment_Workload() {
    fields!(Workload { payload_bytes: Option<usize>, limits: Limits, timing: Timing, node_options: NodeOptions, batch: Duration, hosts: Option<Hosts>, regions:
        Option<Regions>, non_relaying: Vec<u32>, churn: Option<Churn>, script: Vec<Step> } ..);
    let _: fn(&Workload, &str) -> Vec<u8> = Workload::payload;
    let _: fn(&Workload, &Experiment) -> bool = Workload::sends_warm_up;
    let _: fn(&Workload, &Experiment) -> bool = Workload::skips_greetings;
    implements!(Workload: Clone + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(Workload { payload_bytes: Option<usize>, limits: Limits, timing: Timing, batch: Duration, hosts: Option<Hosts>, regions: Option<Regions>,
        non_relaying: Vec<u32>, churn: Option<Churn> } ..);
    fields!(Workload { payload_bytes: Option<usize>, limits: Limits, timing: Timing, node_options: NodeOptions, batch: Duration, hosts: Option<Hosts>, regions:
        Option<Regions>, non_relaying: Vec<u32>, churn: Option<Churn>, settle: Duration } ..);
}
fn gossip_sim_experiment_script() {
    const _: u32 = DELAY_MS_MAX;
    const _: usize = STEPS_MAX;
    const _: usize = TEXT_BYTES_MAX;
    let _: fn(&[Step], u32, Duration) -> Result<(), ScriptError> = gossip::sim::experiment::script::check;
    let _: fn(&[String]) -> String = gossip::sim::experiment::script::command_line;
    let _: fn(&[Step]) -> u32 = gossip::sim::experiment::script::message_count;
}
fn gossip_sim_experiment_script_Degradation() {
    fields!(Degradation { nodes: Vec<u32>, loss_percent: u8, delay_ms: u32 });
    let _: fn(&Degradation) -> FaultRule = Degradation::rule;
    implements!(Degradation: DeserializeOwned + Serialize + Clone + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_experiment_script_Operation() {
    fields!(Operation::Send { node: u32, text: String });
    fields!(Operation::Kill { nodes: Vec<u32> });
    fields!(Operation::Start { nodes: Vec<u32> });
    fields!(Operation::Pause { nodes: Vec<u32> });
    fields!(Operation::Resume { nodes: Vec<u32> });
    let _: fn(Degradation) -> _ = Operation::Degrade;
    fields!(Operation::Partition { nodes: Vec<u32> });
    fields!(Operation::Heal {  });
    fields!(Operation::SetStrategy { strategy: StrategyText });
    fields!(Operation::Drop { datagram: u64 });
    let (Operation::Send { .. } | Operation::Kill { .. } | Operation::Start { .. } | Operation::Pause { .. } | Operation::Resume { .. } | Operation::Degrade {
        .. } | Operation::Partition { .. } | Operation::Heal { .. } | Operation::SetStrategy { .. } | Operation::Drop { .. }) = any();
    let _: fn(&Operation, &[u32]) -> Result<(), ScriptError> = Operation::check;
    let _: fn(&Operation, &[u32]) -> Option<Vec<String>> = Operation::arguments;
    let _: fn(&Operation, &[u32]) -> String = Operation::command;
    implements!(Operation: DeserializeOwned + Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_experiment_script_ScriptError() {
    let _: fn(u32) -> _ = ScriptError::TooLate;
    let _: fn(u32) -> _ = ScriptError::UnknownNode;
    let _: fn(u32) -> _ = ScriptError::SenderDown;
    let (ScriptError::TooLong | ScriptError::Unordered | ScriptError::TooLate { .. } | ScriptError::UnknownNode { .. } | ScriptError::SenderDown { .. } |
        ScriptError::TooManyFaults | ScriptError::NodeList | ScriptError::OneSided | ScriptError::Text | ScriptError::Degradation) = any();
    implements!(ScriptError: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    implements!(gossip_sim::playground::Error: From<ScriptError>);
}
fn gossip_sim_experiment_script_Step() {
    fields!(Step { at_ms: u32, operation: Operation });
    let _: fn(&Step) -> Option<(Duration, Incident)> = Step::incident;
    let _: fn(&Step) -> Duration = Step::at;
    implements!(Step: DeserializeOwned + Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_experiment_script_StrategyText() {
    let _: fn(StrategyChoice) -> _ = StrategyText;
    implements!(StrategyText: DeserializeOwned + Serialize + Clone + PartialEq + TryFrom<String, Error = StrategyError> + Default + Debug + Copy + Send + Sync +
        Unpin + RefUnwindSafe + UnwindSafe);
    implements!(String: From<StrategyText>);
}
fn gossip_sim_layout() {
    let _: Type<gossip_sim::layout::Position> = any::<Type<(f64, f64)>>();
    let _: fn(&[gossip_sim::layout::Position]) -> (gossip_sim::layout::Position, gossip_sim::layout::Position) = gossip_sim::layout::extent;
}
fn gossip_sim_layout_Arrangement() {
    fields!(Arrangement { diameters: Vec<f64>, positions: Vec<gossip_sim::layout::Position> });
    let _: fn(bool, &[u32], &[(u32, u32)]) -> Arrangement = Arrangement::of;
    let _: fn(&Arrangement, &[u32], &[(u32, u32)]) -> Vec<(usize, usize, f64)> = Arrangement::bent;
    implements!(Arrangement: Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_playground() {
    const _: usize = LINKS_MAX;
    const _: u32 = NODES_MAX;
    const _: usize = REQUEST_BYTES_MAX;
    let _: fn() -> Vec<&'static str> = gossip_sim::playground::strategy_names;
}
fn gossip_sim_playground_Error() {
    let _: fn(serde_json::Error) -> _ = gossip_sim::playground::Error::Json;
    let _: fn(String) -> _ = gossip_sim::playground::Error::Invalid;
    let _: fn(gossip::topology::Error) -> _ = gossip_sim::playground::Error::Topology;
    let _: fn(ScriptError) -> _ = gossip_sim::playground::Error::Script;
    let _: fn(Violation) -> _ = gossip_sim::playground::Error::Violation;
    let (gossip_sim::playground::Error::TooLarge | gossip_sim::playground::Error::Json { .. } | gossip_sim::playground::Error::Invalid { .. } |
        gossip_sim::playground::Error::Topology { .. } | gossip_sim::playground::Error::Script { .. } | gossip_sim::playground::Error::Violation { .. }) =
        any();
    implements!(gossip_sim::playground::Error: From<Violation> + From<ScriptError> + From<gossip::topology::Error> + From<serde_json::Error> + std::error::Error
        + Debug + Display + Send + Sync + Unpin);
}
fn gossip_sim_playground_Playground() {
    let _: fn(Run) -> Result<Playground, gossip_sim::playground::Error> = Playground::new;
    let _: fn(&mut Playground, &[u8]) -> String = Playground::answer;
    implements!(Playground: Default + Debug + Send + Unpin);
}
fn gossip_sim_playground_Run() {
    fields!(Run { topology: String, file: Option<TopologyFile>, nodes: u32, seed: String, delay_ms: u32, strategy: StrategyText, repair: bool, healing: bool,
        partners: PartnerChoice, round_phase: RoundPhase, actions: Vec<Step> });
    implements!(Run: DeserializeOwned + Serialize + Clone + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_playground_TopologyFile() {
    fields!(TopologyFile { links: Vec<(u32, u32)>, particulars: Particulars, options: BTreeMap<String, String> });
    implements!(TopologyFile: DeserializeOwned + Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_playground_event() {
    let _: fn(Duration) -> u64 = gossip_sim::playground::event::micros;
}
fn gossip_sim_playground_event_Change() {
    fields!(Change::Node { node: NodeId, state: gossip_sim::playground::event::NodeState });
    fields!(Change::Links { node: NodeId, peers: Vec<(NodeId, PeerState)> });
    fields!(Change::Datagram { number: Option<u64>, from: NodeId, to: NodeId, arrives: u64, lost: bool, bytes: u32, purpose: Purpose, frames: Vec<Frames> });
    fields!(Change::Dropped { number: u64 });
    fields!(Change::Received { node: NodeId, id: String, text: String, sent: u64, hops: u32, path: gossip_protocol::Path, repaired: bool });
    fields!(Change::Faults { faults: Vec<gossip_sim::playground::event::Fault> });
    fields!(Change::Strategy { strategy: String });
    fields!(Change::Command { command: String });
    fields!(Change::Missed { datagrams: u64, receipts: u64 });
    let (Change::Node { .. } | Change::Links { .. } | Change::Datagram { .. } | Change::Dropped { .. } | Change::Received { .. } | Change::Faults { .. } |
        Change::Strategy { .. } | Change::Command { .. } | Change::Missed { .. }) = any();
    implements!(Change: Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_playground_event_Event() {
    fields!(gossip_sim::playground::event::Event { at: u64, change: Change });
    let _: fn(Duration, (Option<u64>, NodeId), Datagram, Duration) -> gossip_sim::playground::event::Event = gossip_sim::playground::event::Event::datagram;
    let _: fn(Duration, Duration, NodeId, Arrival) -> gossip_sim::playground::event::Event = gossip_sim::playground::event::Event::received;
    let _: fn(Duration, Change) -> gossip_sim::playground::event::Event = gossip_sim::playground::event::Event::new;
    implements!(gossip_sim::playground::event::Event: Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_playground_event_Fault() {
    fields!(gossip_sim::playground::event::Fault::Partition { groups: Vec<NodeRanges> });
    let _: fn(FaultRule) -> _ = gossip_sim::playground::event::Fault::Effect;
    fields!(gossip_sim::playground::event::Fault::SlowMotion { milliseconds: u32 });
    let (gossip_sim::playground::event::Fault::Partition { .. } | gossip_sim::playground::event::Fault::Effect { .. } |
        gossip_sim::playground::event::Fault::SlowMotion { .. }) = any();
    implements!(gossip_sim::playground::event::Fault: Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_playground_event_Frames() {
    implements!(Frames: Serialize + Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_playground_event_Layout() {
    let _: fn(bool, &[u32], &[(u32, u32)], &Labels) -> Layout = Layout::of;
    let _: fn(&mut Layout, u32) -> bool = Layout::add;
    implements!(Layout: Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_sim_playground_event_NodeState() {
    let (gossip_sim::playground::event::NodeState::Up | gossip_sim::playground::event::NodeState::Paused | gossip_sim::playground::event::NodeState::Down |
        gossip_sim::playground::event::NodeState::Silent) = any();
    implements!(gossip_sim::playground::event::NodeState: Serialize + Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_spread_Away() {
    fields!(Away { state: NodeState, span: Span });
    implements!(Away: JsonSchema + Serialize + Clone + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_spread_Branch() {
    fields!(Branch { node: NodeId, hops: u32, after_us: Option<f64>, repaired: bool, children: Vec<usize> });
    implements!(Branch: Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(Branch { node: gossip_protocol::NodeId, hops: u32, after_us: Option<f64>, repaired: bool, children: Vec<usize> });
}
fn gossip_spread_Coverage() {
    fields!(Coverage { have: u64, nodes: u64, unknown: u64, all_known: bool, value: Option<f64> });
    implements!(Coverage: JsonSchema + Serialize + Clone + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_spread_Faults() {
    fields!(gossip::spread::Faults { partitions: Vec<Vec<NodeRanges>>, rules: Vec<FaultRule>, past: Past });
    let _: fn(&gossip::spread::Faults, u32, u32) -> bool = gossip::spread::Faults::cut;
    let _: fn(&gossip::spread::Faults, u32) -> Option<usize> = gossip::spread::Faults::group;
    implements!(gossip::spread::Faults: Clone + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_spread_Figure() {
    fields!(Figure { value: f64, floor: Option<f64>, theory: Option<f64>, estimate: Option<f64>, to_floor: Option<f64>, to_theory: Option<f64> });
    implements!(Figure: JsonSchema + Serialize + Clone + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_spread_Figures() {
    fields!(gossip::spread::Figures { coverage: Coverage, all_told: bool, time_to_us: Times, hop_latency_us: Option<Figure>, last_delivery_hop: Figure,
        deepest_path: Figure, copies: Figure, repairs: u64, with_text: u64, relative_message_redundancy: Option<Figure>, bytes: Figure, links: u64,
        coverage_over_time: Vec<Point> });
    implements!(gossip::spread::Figures: JsonSchema + Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_spread_Has() {
    let (Has::No | Has::Unknown | Has::Yes) = any();
    implements!(Has: JsonSchema + Serialize + Clone + Eq + Ord + PartialEq + PartialOrd + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_spread_Lacks() {
    let (Lacks::Evicted | Lacks::CutOff | Lacks::Unlinked | Lacks::NotYet | Lacks::Missed | Lacks::Restarted | Lacks::Paused | Lacks::Silent | Lacks::Down |
        Lacks::Removed) = any();
    let _: fn(Lacks) -> &'static str = Lacks::words;
    implements!(Lacks: JsonSchema + Serialize + Clone + Eq + Ord + PartialEq + PartialOrd + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_spread_Link() {
    fields!(Link { u: NodeId, v: NodeId, state: LinkState, planned: bool, used: bool, suspected: bool, faulty: bool });
    let _: fn(&Link) -> bool = Link::is_in_use;
    let _: fn(&Link) -> bool = Link::is_made;
    implements!(Link: Serialize + Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(Link { u: gossip_protocol::NodeId, v: gossip_protocol::NodeId, state: LinkState, planned: bool, used: bool, suspected: bool, faulty: bool });
}
fn gossip_spread_LinkState() {
    let (LinkState::Alive | LinkState::Suspected | LinkState::Lost | LinkState::Cut) = any();
    implements!(LinkState: JsonSchema + Serialize + Clone + Eq + Ord + PartialEq + PartialOrd + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe +
        UnwindSafe);
}
fn gossip_spread_NodeState() {
    let (NodeState::Up | NodeState::Silent | NodeState::Paused | NodeState::Down | NodeState::Removed) = any();
    let _: fn(NodeState) -> bool = NodeState::lives;
    implements!(NodeState: JsonSchema + Serialize + Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_spread_Overlay() {
    fields!(Overlay { nodes: Vec<(NodeId, NodeState)>, links: Vec<Link> } ..);
    let _: fn(&[Said], &[(u32, u32)], &gossip::spread::Faults) -> Overlay = Overlay::of;
    { fn f<'this>(a0: &'this Overlay) -> impl Iterator<Item = &'this Link> { Overlay::shown(a0) } }
    let _: fn(&Overlay, NodeId) -> Option<usize> = Overlay::place;
    let _: fn(&Overlay, &[NodeId]) -> Vec<Option<u32>> = Overlay::distances;
    let _: fn(&Overlay) -> usize = Overlay::components;
    implements!(Overlay: Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(Overlay { nodes: Vec<(gossip_protocol::NodeId, NodeState)>, links: Vec<Link> } ..);
}
fn gossip_spread_PassedOn() {
    fields!(PassedOn { by_us: Option<f64>, from: Option<NodeId>, hops: u32 });
    implements!(PassedOn: JsonSchema + Serialize + Clone + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(PassedOn { by_us: Option<f64>, from: Option<gossip_protocol::NodeId>, hops: u32 });
}
fn gossip_spread_Past() {
    fields!(Past { faults: Vec<(Period, gossip::spread::Faults)>, away: Vec<(Period, NodeId, NodeState)>, forgotten: Wall });
    implements!(Past: Clone + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(Past { faults: Vec<(Period, gossip::spread::Faults)>, away: Vec<(Period, gossip_protocol::NodeId, NodeState)>, forgotten: Wall });
}
fn gossip_spread_Period() {
    fields!(Period { from: Wall, until: Option<Wall> });
    implements!(Period: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_spread_Point() {
    fields!(Point { after_us: f64, coverage: f64 });
    implements!(Point: JsonSchema + Serialize + Clone + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_spread_Receipt() {
    fields!(Receipt { after_us: f64, from: Option<NodeId>, hops: u32, path: gossip_protocol::Path, paths: u32, hops_max: u32, copies_sent: u32, texts_sent: u32,
        repairs_sent: u32, copies_received: u32, bytes_sent: u64, repaired: bool });
    implements!(Receipt: JsonSchema + Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(Receipt { after_us: f64, from: Option<gossip_protocol::NodeId>, hops: u32, path: gossip_protocol::Path, paths: u32, hops_max: u32, copies_sent: u32,
        texts_sent: u32, repairs_sent: u32, copies_received: u32, bytes_sent: u64, repaired: bool });
}
fn gossip_spread_Said() {
    fields!(Said { node: NodeId, state: NodeState, holding: Option<Holding>, peers: Vec<PeerInfo> });
    implements!(Said: Clone + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(Said { node: gossip_protocol::NodeId, state: NodeState, holding: Option<Holding>, peers: Vec<PeerInfo> });
}
fn gossip_spread_Span() {
    fields!(Span { from_us: f64, until_us: Option<f64> });
    let _: fn(&Span, f64) -> bool = Span::holds;
    implements!(Span: JsonSchema + Serialize + Clone + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_spread_Times() {
    fields!(Times { p50: Option<Figure>, p90: Option<Figure>, p99: Option<Figure>, p100: Option<Figure> });
    implements!(Times: JsonSchema + Serialize + Clone + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_spread_Trace() {
    fields!(Trace { network: String, id: MessageId, text: String, origin: NodeId, sent_at: Wall, relays: u8, strategy: Option<StrategyChoice>, repair:
        Option<bool>, figures: gossip::spread::Figures, nodes: Vec<TraceNode>, links: Vec<TraceLink>, sent: Vec<TraceSent>, sent_known: bool, past_known: bool
        });
    let _: fn(&Trace) -> Vec<f64> = Trace::hop_times_us;
    let _: fn(&str, MessageId, Vec<Said>, &gossip::spread::Faults) -> Option<Trace> = Trace::of;
    let _: fn(Trace) -> Trace = Trace::spread_in_several_ways;
    let _: fn(Trace) -> Trace = Trace::of_partial_view;
    let _: fn(Trace, Option<Spreading>) -> Trace = Trace::spread_by;
    let _: fn(&Trace) -> Tree = Trace::tree;
    let _: for<'this> fn(&'this Trace, NodeId) -> Option<&'this TraceNode> = Trace::node;
    let _: fn(&Trace) -> BTreeMap<(Has, Lacks), Vec<NodeId>> = Trace::lacking;
    let _: fn(&Trace, NodeId) -> bool = Trace::is_out;
    let _: fn(&Trace) -> usize = Trace::unknown;
    let _: fn(&Trace, &TraceLink) -> bool = Trace::is_link_then;
    let _: fn(&Trace) -> f64 = Trace::last_us;
    implements!(Trace: JsonSchema + Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(Trace { network: String, id: gossip_protocol::MessageId, text: String, origin: gossip_protocol::NodeId, sent_at: Wall, relays: u8, strategy:
        Option<StrategyChoice>, repair: Option<bool>, figures: gossip::spread::Figures, nodes: Vec<TraceNode>, links: Vec<TraceLink>, sent: Vec<TraceSent>,
        sent_known: bool, past_known: bool });
    let _: fn(&str, gossip_protocol::MessageId, Vec<Said>, &gossip::spread::Faults) -> Option<Trace> = Trace::of;
    let _: for<'this> fn(&'this Trace, gossip_protocol::NodeId) -> Option<&'this TraceNode> = Trace::node;
    let _: fn(&Trace) -> BTreeMap<(Has, Lacks), Vec<gossip_protocol::NodeId>> = Trace::lacking;
}
fn gossip_spread_TraceLink() {
    fields!(TraceLink { u: NodeId, v: NodeId, state: LinkState, cut: Vec<Span> });
    implements!(TraceLink: JsonSchema + Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(TraceLink { u: gossip_protocol::NodeId, v: gossip_protocol::NodeId, state: LinkState, cut: Vec<Span> });
}
fn gossip_spread_TraceNode() {
    fields!(TraceNode { node: NodeId, state: NodeState, away: Vec<Away>, distance: Option<u32>, has: Has, receipt: Option<Receipt>, passed_on: Option<PassedOn>,
        lacks: Option<Lacks> });
    let _: fn(&TraceNode) -> Option<(Option<f64>, u32)> = TraceNode::arrival;
    let _: fn(&TraceNode) -> Option<NodeId> = TraceNode::from;
    implements!(TraceNode: JsonSchema + Serialize + Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(TraceNode { node: gossip_protocol::NodeId, state: NodeState, away: Vec<Away>, distance: Option<u32>, has: Has, receipt: Option<Receipt>, passed_on:
        Option<PassedOn>, lacks: Option<Lacks> });
}
fn gossip_spread_TraceSent() {
    fields!(TraceSent { from: NodeId, to: NodeId, what: What, count: u32 });
    implements!(TraceSent: JsonSchema + Serialize + Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    fields!(TraceSent { from: gossip_protocol::NodeId, to: gossip_protocol::NodeId, what: What, count: u32 });
}
fn gossip_spread_Tree() {
    fields!(Tree { branches: Vec<Branch> });
    implements!(Tree: Clone + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_strategy() {
    const _: usize = ACTIONS_MAX;
    const _: usize = NAME_BYTES_MAX;
    const _: usize = PARAMETERS_MAX;
    const _: usize = SIGNAL_DATA_BYTES_MAX;
    const _: usize = STRATEGIES_MAX;
    { fn f() -> impl Iterator<Item = StrategyChoice> { gossip::strategy::all() } }
    let _: fn(Factory) -> Result<StrategyChoice, RegisterError> = gossip::strategy::register;
}
fn gossip_strategy_About() {
    fields!(About { id: MessageId, value: u32 });
    implements!(About: DeserializeOwned + Serialize + Clone + Eq + Ord + PartialEq + PartialOrd + From<MessageId> + Debug + Copy + Send + Sync + Unpin +
        RefUnwindSafe + UnwindSafe);
}
fn gossip_strategy_Context() {
    { fn f<'a>(a0: &Context<'a>) -> NodeId { <Context<'a>>::node(a0) } }
    { fn f<'a>(a0: &Context<'a>) -> Now { <Context<'a>>::now(a0) } }
    { fn f<'a, 'this>(a0: &'this mut Context<'a>) -> &'this mut Rng<'a> { <Context<'a>>::rng(a0) } }
    { fn f<'a>(a0: &Context<'a>) -> impl ExactSizeIterator<Item = LinkId> + Clone + use<'a> { <Context<'a>>::links(a0) } }
    { fn f<'a>(a0: &mut Context<'a>) -> Option<LinkId> { <Context<'a>>::random_link(a0) } }
    { fn f<'a>(a0: &Context<'a>, a1: LinkId) -> bool { <Context<'a>>::has_link(a0, a1) } }
    { fn f<'a>(a0: &Context<'a>, a1: LinkId) -> Option<NodeId> { <Context<'a>>::peer(a0, a1) } }
    { fn f<'a>(a0: &Context<'a>, a1: MessageId) -> bool { <Context<'a>>::is_known(a0, a1) } }
    { fn f<'a>(a0: &Context<'a>, a1: MessageId) -> bool { <Context<'a>>::is_stored(a0, a1) } }
    { fn f<'a>(a0: &mut Context<'a>, a1: LinkId, a2: MessageId) { <Context<'a>>::send_copy(a0, a1, a2) } }
    { fn f<'a>(a0: &mut Context<'a>, a1: LinkId, a2: SignalKind, a3: impl Into<About>) { <Context<'a>>::signal(a0, a1, a2, a3) } }
    { fn f<'a>(a0: &mut Context<'a>, a1: LinkId, a2: SignalKind, a3: &[About]) { <Context<'a>>::signal_list(a0, a1, a2, a3) } }
    { fn f<'a>(a0: &mut Context<'a>, a1: LinkId, a2: SignalKind, a3: &[u8]) { <Context<'a>>::signal_data(a0, a1, a2, a3) } }
    implements!(Context<'static>: Debug + Unpin);
}
fn gossip_strategy_CopyKind() {
    let (CopyKind::First | CopyKind::Duplicate | CopyKind::Excess | _) = any();
    implements!(CopyKind: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_strategy_Factory() {
    { fn f<S: Strategy + 'static>(a0: &'static str, a1: &'static str, a2: impl Fn(&mut Settings<'_>) -> S + Send + Sync + 'static) -> Factory {
        Factory::new::<S>(a0, a1, a2) } }
    implements!(Factory: Debug + Send + Sync + Unpin);
}
fn gossip_strategy_LinkId() {
    implements!(LinkId: Clone + Eq + Ord + PartialEq + PartialOrd + Default + Debug + Hash + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_strategy_Message() {
    { fn f<'a>(a0: &Message<'a>) -> MessageId { <Message<'a>>::id(a0) } }
    { fn f<'a>(a0: &Message<'a>) -> usize { <Message<'a>>::payload_bytes(a0) } }
    { fn f<'a>(a0: &Message<'a>) -> u32 { <Message<'a>>::hops(a0) } }
    { fn f<'a>(a0: &Message<'a>) -> Duration { <Message<'a>>::age(a0) } }
    { fn f<'a>(a0: &Message<'a>) -> u8 { <Message<'a>>::relays(a0) } }
    { fn f<'a>(a0: &Message<'a>, a1: LinkId) -> u8 { <Message<'a>>::copies_sent(a0, a1) } }
    { fn f<'a>(a0: &Message<'a>) -> impl Iterator<Item = LinkId> { <Message<'a>>::pending_links(a0) } }
    implements!(Message<'static>: Debug + Unpin);
}
fn gossip_strategy_RegisterError() {
    fields!(RegisterError::InvalidName { strategy: &'static str, name: &'static str } ..);
    fields!(RegisterError::InvalidSummary { strategy: &'static str } ..);
    fields!(RegisterError::Duplicate { strategy: &'static str, other: &'static str } ..);
    fields!(RegisterError::DeclaredTwice { strategy: &'static str, name: &'static str } ..);
    fields!(RegisterError::InvalidParameter { strategy: &'static str, parameter: &'static str } ..);
    fields!(RegisterError::TooManyParameters { strategy: &'static str, count: usize } ..);
    fields!(RegisterError::TooManyStrategies { strategy: &'static str } ..);
    let (RegisterError::InvalidName { .. } | RegisterError::InvalidSummary { .. } | RegisterError::Duplicate { .. } | RegisterError::DeclaredTwice { .. } |
        RegisterError::InvalidParameter { .. } | RegisterError::TooManyParameters { .. } | RegisterError::TooManyStrategies { .. } | _) = any();
    implements!(RegisterError: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_strategy_Rng() {
    { fn f<'a>(a0: &mut Rng<'a>, a1: usize) -> usize { <Rng<'a>>::below(a0, a1) } }
    { fn f<'a>(a0: &mut Rng<'a>) -> f64 { <Rng<'a>>::fraction(a0) } }
    { fn f<'a>(a0: &mut Rng<'a>, a1: f64) -> bool { <Rng<'a>>::chance(a0, a1) } }
    { fn f<'a>(a0: &mut Rng<'a>, a1: Duration) -> Duration { <Rng<'a>>::duration_below(a0, a1) } }
    { fn f<'a, T>(a0: &mut Rng<'a>, a1: impl IntoIterator<Item = T>, a2: usize) -> Vec<T> { <Rng<'a>>::sample::<T>(a0, a1, a2) } }
    implements!(Rng<'static>: Debug + Send + Sync + Unpin + RefUnwindSafe);
}
fn gossip_strategy_Rounds() {
    let _: fn(Duration, RoundPhase) -> Rounds = Rounds::new;
    let _: fn(Duration, RoundPhase) -> Rounds = Rounds::starting_at_once;
    let _: fn(&Rounds) -> Duration = Rounds::length;
    let _: fn(&Rounds) -> bool = Rounds::are_aligned;
    let _: fn(&Rounds) -> Option<Monotonic> = Rounds::deadline;
    let _: fn(&mut Rounds, &mut Context<'_>) = Rounds::wake;
    let _: fn(&mut Rounds, &Context<'_>) -> bool = Rounds::begin;
    let _: fn(&mut Rounds, &mut Context<'_>) = Rounds::repeat;
    let _: fn(&mut Rounds, &mut Context<'_>) -> Duration = Rounds::elapsed;
    implements!(Rounds: Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_strategy_Settings() {
    { fn f<'a>(a0: &mut Settings<'a>, a1: &'static str, a2: u32, a3: RangeInclusive<u32>) -> u32 { <Settings<'a>>::integer(a0, a1, a2, a3) } }
    { fn f<'a>(a0: &mut Settings<'a>, a1: &'static str, a2: f64) -> f64 { <Settings<'a>>::fraction(a0, a1, a2) } }
    { fn f<'a>(a0: &mut Settings<'a>, a1: &'static str, a2: Duration, a3: RangeInclusive<Duration>) -> Duration { <Settings<'a>>::duration(a0, a1, a2, a3) } }
    { fn f<'a>(a0: &mut Settings<'a>, a1: &'static str, a2: RangeInclusive<Duration>) -> Option<Duration> { <Settings<'a>>::duration_or_auto(a0, a1, a2) } }
    { fn f<'a>(a0: &mut Settings<'a>, a1: &'static str, a2: bool) -> bool { <Settings<'a>>::boolean(a0, a1, a2) } }
    { fn f<'a, T: Copy, const N: usize>(a0: &mut Settings<'a>, a1: &'static str, a2: [(&'static str, T); N]) -> T { <Settings<'a>>::choice::<T, N>(a0, a1, a2) }
        }
    { fn f<'a>(a0: &mut Settings<'a>, a1: &'static str, a2: u32, a3: RangeInclusive<u32>, a4: RangeInclusive<u32>) -> u32 { <Settings<'a>>::integer_clamped(a0,
        a1, a2, a3, a4) } }
    { fn f<'a>(a0: &Settings<'a>) -> RoundPhase { <Settings<'a>>::round_phase(a0) } }
    implements!(Settings<'static>: Debug + Send + Sync + Unpin + RefUnwindSafe);
}
fn gossip_strategy_Signal() {
    { fn f<'a>(a0: &Signal<'a>) -> SignalKind { <Signal<'a>>::kind(a0) } }
    { fn f<'a>(a0: &Signal<'a>) -> &'a [About] { <Signal<'a>>::about(a0) } }
    { fn f<'a>(a0: &Signal<'a>) -> impl Iterator<Item = MessageId> + use<'a> { <Signal<'a>>::ids(a0) } }
    { fn f<'a>(a0: &Signal<'a>) -> &'a [u8] { <Signal<'a>>::data(a0) } }
    implements!(Signal<'static>: Clone + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_strategy_SignalKind() {
    const _: SignalKind = SignalKind::CALL;
    const _: SignalKind = SignalKind::ANSWER;
    const _: SignalKind = SignalKind::NEWS;
    const _: SignalKind = SignalKind::KNOWN;
    const _: SignalKind = SignalKind::ANNOUNCE;
    const _: SignalKind = SignalKind::REQUEST;
    const _: SignalKind = SignalKind::GRAFT;
    const _: SignalKind = SignalKind::PRUNE;
    { const fn f(a0: u8) -> SignalKind { SignalKind::custom(a0) } }
    implements!(SignalKind: Clone + Eq + Ord + PartialEq + PartialOrd + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_strategy_Strategy() {
    #[derive(Debug)] struct Implementor; impl Strategy for Implementor { fn on_publish(self: &mut Self, cx: &mut Context<'_>, message: &Message<'_>) { any() }
        fn on_copy(self: &mut Self, cx: &mut Context<'_>, message: &Message<'_>, from: LinkId, kind: CopyKind) { any() } }
    let _: fn(&mut Implementor, &mut Context<'_>, &Message<'_>) = <Implementor as Strategy>::on_publish;
    let _: fn(&mut Implementor, &mut Context<'_>, &Message<'_>, LinkId, CopyKind) = <Implementor as Strategy>::on_copy;
    let _: fn(&mut Implementor, &mut Context<'_>, LinkId, &Signal<'_>) = <Implementor as Strategy>::on_signal;
    let _: fn(&mut Implementor, &mut Context<'_>) = <Implementor as Strategy>::on_timer;
    let _: fn(&mut Implementor, &mut Context<'_>, MessageId, LinkId) = <Implementor as Strategy>::on_stale_copy;
    let _: fn(&Implementor) -> Option<Monotonic> = <Implementor as Strategy>::deadline;
    let _: fn(&Implementor) -> bool = <Implementor as Strategy>::is_spreading;
    let _: fn(&Implementor) -> Duration = <Implementor as Strategy>::max_delay;
    let _: fn(&Implementor, MessageId, LinkId) -> bool = <Implementor as Strategy>::is_eager;
    let _: fn(&Implementor, MessageId, LinkId) -> bool = <Implementor as Strategy>::relays_chunks;
    let _: fn(&Implementor) -> bool = <Implementor as Strategy>::pushes_payloads;
    let _: fn(&Implementor, u8) -> Option<What> = <Implementor as Strategy>::trace_as;
    let _: fn(&Implementor) -> bool = <Implementor as Strategy>::acknowledges_with_copies;
    let _: fn(&Implementor) -> bool = <Implementor as Strategy>::takes_runs;
    let _: fn(&Implementor) -> bool = <Implementor as Strategy>::polls_when_idle;
    let _: fn(&Implementor) -> bool = <Implementor as Strategy>::learns_routes;
    let _: &dyn Strategy = &Implementor;
}
fn gossip_topology() {
    const _: u32 = DEGREE_DEFAULT;
    let _: Type<Graph> = any::<Type<UnGraph<u32, ()>>>();
    const _: u64 = gossip::topology::LINKS_MAX;
    let _: fn(u32, Bounds, u64) -> Result<Graph, gossip::topology::Error> = gossip::topology::build_within;
    let _: fn(Kind, u32, u64) -> Result<(Graph, Vec<Adapted>), gossip::topology::Error> = gossip::topology::build;
    let _: fn(Kind, u32) -> Result<u64, gossip::topology::Error> = gossip::topology::estimate_links;
    let _: fn(&[u32]) -> String = gossip::topology::listed;
    let _: fn(&Graph, u32) -> Vec<u32> = gossip::topology::neighbours;
    let _: fn(u32, u32, usize, u64) -> Vec<u32> = gossip::topology::sample;
}
fn gossip_topology_Adapted() {
    fields!(Adapted::Degree { degree: u32 });
    fields!(Adapted::OneMore { node: u32 });
    fields!(Adapted::Sides { sides: Vec<u32> });
    fields!(Adapted::DrawnAnew { before: u32 });
    let (Adapted::Degree { .. } | Adapted::OneMore { .. } | Adapted::Sides { .. } | Adapted::DrawnAnew { .. }) = any();
    implements!(Adapted: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_Bounds() {
    fields!(Bounds { min: u32, max: u32 });
    let _: fn(Option<u32>, Option<u32>, u32) -> Bounds = Bounds::given;
    implements!(Bounds: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_Error() {
    fields!(gossip::topology::Error::OnlyPairs { nodes: u32 });
    fields!(gossip::topology::Error::DegreeTooHigh { degree: u32, nodes: u32 });
    fields!(gossip::topology::Error::OddEnds { degree: u32, nodes: u32 });
    fields!(gossip::topology::Error::TooFew { kind: Kind, nodes: u32, least: u32 });
    fields!(gossip::topology::Error::NoGrid { kind: Kind, nodes: u32, near: Vec<(u32, Vec<u32>)> });
    fields!(gossip::topology::Error::OddNearest { nearest: u32 });
    fields!(gossip::topology::Error::Apart { kind: Kind, nodes: u32, draws: u32 });
    fields!(gossip::topology::Error::Bounds { bounds: Bounds, nodes: u32, why: NoBounds });
    fields!(gossip::topology::Error::TooManyLinks { links: u64 });
    let (gossip::topology::Error::NoNodes | gossip::topology::Error::NoLinks | gossip::topology::Error::OnlyPairs { .. } |
        gossip::topology::Error::DegreeTooHigh { .. } | gossip::topology::Error::OddEnds { .. } | gossip::topology::Error::TooFew { .. } |
        gossip::topology::Error::NoGrid { .. } | gossip::topology::Error::OddNearest { .. } | gossip::topology::Error::Apart { .. } |
        gossip::topology::Error::Bounds { .. } | gossip::topology::Error::IsRead | gossip::topology::Error::TooManyLinks { .. }) = any();
    implements!(gossip::topology::Error: Clone + PartialEq + std::error::Error + Debug + Display + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    implements!(gossip_sim::playground::Error: From<gossip::topology::Error>);
    implements!(gossip::cli::Error: From<gossip::topology::Error>);
    implements!(Error: From<gossip::topology::Error>);
}
fn gossip_topology_Kind() {
    fields!(Kind::Tree { children: u32 });
    fields!(Kind::Grid { dimensions: u32 });
    fields!(Kind::Torus { dimensions: u32 });
    fields!(Kind::ImperfectGrid { dimensions: u32 });
    fields!(Kind::Random { degree: Option<u32> });
    fields!(Kind::ErdosRenyi { probability: Option<f64> });
    fields!(Kind::SmallWorld { nearest: u32, rewired: f64 });
    fields!(Kind::Powerlaw { links: u32, triangles: f64 });
    fields!(Kind::Geometric { radius: Option<f64> });
    fields!(Kind::Islands { islands: u32 });
    let (Kind::Line | Kind::Circular | Kind::Star | Kind::Tree { .. } | Kind::Grid { .. } | Kind::Torus { .. } | Kind::ImperfectGrid { .. } | Kind::Hypercube |
        Kind::Full | Kind::Random { .. } | Kind::ErdosRenyi { .. } | Kind::SmallWorld { .. } | Kind::Powerlaw { .. } | Kind::Geometric { .. } | Kind::Islands {
        .. } | Kind::FromFile) = any();
    const _: Kind = Kind::POWERLAW;
    let _: fn(Kind, u32) -> Kind = Kind::for_nodes;
    implements!(Kind: JsonSchema + DeserializeOwned + Serialize + Clone + PartialEq + Debug + Display + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe
        + FromStr<Err = KindError>);
    implements!(Scene: From<Kind>);
}
fn gossip_topology_NoBounds() {
    let (NoBounds::NoLinks | NoBounds::Crossed | NoBounds::TooHigh | NoBounds::OnlyPairs | NoBounds::OddEnds) = any();
    implements!(NoBounds: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_file() {
    const _: usize = BYTES_MAX;
    const _: usize = STREAM_BYTES_MAX;
    let _: fn(&[u8], &str, &ImportOptions) -> Result<Imported, ImportError> = gossip::topology::file::import;
    let _: fn(&str, &str, Leave) -> Result<Network, Unread> = gossip::topology::file::read;
}
fn gossip_topology_file_Ambiguity() {
    let _: fn(Separator, Separator) -> _ = Ambiguity::Separator;
    let _: fn(String) -> _ = Ambiguity::Header;
    let _: fn(Vec<String>) -> _ = Ambiguity::Columns;
    let _: fn(&'static str) -> _ = Ambiguity::Resembles;
    let _: fn(String) -> _ = Ambiguity::ExtraColumns;
    let (Ambiguity::Separator { .. } | Ambiguity::Header { .. } | Ambiguity::Columns { .. } | Ambiguity::RowNumbers | Ambiguity::Resembles { .. } |
        Ambiguity::ExtraColumns { .. } | _) = any();
    let _: fn(&Ambiguity) -> bool = Ambiguity::is_matrix;
    implements!(Ambiguity: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_file_Column() {
    let _: fn(usize) -> _ = Column::Number;
    let _: fn(String) -> _ = Column::Name;
    let (Column::Number { .. } | Column::Name { .. } | _) = any();
    implements!(Column: Clone + Eq + PartialEq + Debug + Display + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_file_Columns() {
    let _: for<'this> fn(&'this Columns) -> &'this [Column; 2] = Columns::ends;
    implements!(Columns: Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe + FromStr<Err = OptionError>);
}
fn gossip_topology_file_Count() {
    let _: fn(usize) -> _ = Count;
    implements!(Count: Clone + Eq + PartialEq + Debug + Display + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_file_Dialect() {
    fields!(Dialect { format: FileFormat, is_gzip: bool, encoding: Option<&'static str>, table: Option<gossip::topology::file::Table> } ..);
    let _: fn(&Dialect) -> Vec<String> = Dialect::details;
    implements!(Dialect: Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_file_Encoding() {
    implements!(Encoding: Clone + Eq + PartialEq + Debug + Display + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe + FromStr<Err = OptionError>);
    implements!(Encoding: Clone + Eq + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe + FromStr<Err = OptionError>);
}
fn gossip_topology_file_FileFormat() {
    let (FileFormat::EdgeList | FileFormat::Dot | FileFormat::Gml | FileFormat::GraphMl | FileFormat::Gexf | FileFormat::Xgmml | FileFormat::NodeLinkJson | _) =
        any();
    implements!(FileFormat: Clone + Eq + PartialEq + Debug + Display + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_file_Format() {
    let (Format::EdgeList | Format::Dot | Format::Gml | Format::GraphMl) = any();
    implements!(Format: Clone + Eq + PartialEq + Debug + Display + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_file_ImportError() {
    let _: fn(Unread) -> _ = ImportError::Graph;
    let _: fn(Limit) -> _ = ImportError::Limit;
    fields!(ImportError::Syntax { format: FileFormat, line: usize, what: String });
    let _: fn(String) -> _ = ImportError::Unsupported;
    fields!(ImportError::Ambiguous { line: usize, cause: Ambiguity });
    fields!(ImportError::NoColumn { column: Column, found: Vec<String> });
    fields!(ImportError::Encoding { encoding: &'static str, line: usize });
    let _: fn(String) -> _ = ImportError::Gzip;
    let (ImportError::Graph { .. } | ImportError::Limit { .. } | ImportError::Syntax { .. } | ImportError::Unsupported { .. } | ImportError::Ambiguous { .. } |
        ImportError::NoColumn { .. } | ImportError::Encoding { .. } | ImportError::Gzip { .. } | _) = any();
    implements!(ImportError: Clone + Eq + PartialEq + From<Limit> + From<Unread> + std::error::Error + Debug + Display + Send + Sync + Unpin + RefUnwindSafe +
        UnwindSafe);
    implements!(Unread: From<ImportError>);
}
fn gossip_topology_file_ImportOptions() {
    fields!(ImportOptions { undirected: bool, largest_piece: bool, separator: Option<Separator>, columns: Option<Columns>, header: Option<bool>, encoding:
        Option<Encoding> } ..);
    implements!(ImportOptions: Clone + Eq + PartialEq + From<Leave> + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_file_Imported() {
    fields!(Imported { graph: Graph, particulars: Particulars, hosts: Vec<(u32, HostBandwidth)>, dialect: Dialect, changes: Vec<Told>, warnings: Vec<Warning> }
        ..);
    implements!(Imported: Clone + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_file_Labels() {
    let _: fn(Vec<String>) -> _ = Labels;
    let _: for<'this> fn(&'this Labels, u32) -> Option<&'this str> = Labels::of;
    implements!(Labels: DeserializeOwned + Serialize + Clone + Eq + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_file_Leave() {
    fields!(Leave { undirected: bool, largest_piece: bool });
    implements!(ImportOptions: From<Leave>);
    implements!(Leave: Clone + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_file_Limit() {
    let (Limit::Bytes | Limit::StreamBytes | Limit::Nodes | Limit::LinksWithProperties | Limit::RowBytes | Limit::Depth | Limit::Subgraphs | Limit::Keys | _) =
        any();
    implements!(ImportError: From<Limit>);
    implements!(Limit: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_file_Network() {
    fields!(Network { graph: Graph, particulars: Particulars, format: Format, told: Vec<Told> });
    implements!(Network: Clone + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_file_OptionError() {
    let (OptionError::Separator | OptionError::Columns | OptionError::Encoding | _) = any();
    implements!(OptionError: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_file_Particulars() {
    fields!(Particulars { file: String, labels: Labels, links: Vec<((u32, u32), LinkTraits)> });
    implements!(Particulars: DeserializeOwned + Serialize + Clone + PartialEq + Default + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_file_Separator() {
    let (Separator::Comma | Separator::Semicolon | Separator::Tab | Separator::Pipe | Separator::Space | Separator::Arrow | Separator::Mixed | _) = any();
    let _: fn(Separator) -> &'static str = Separator::name;
    implements!(Separator: Clone + Eq + PartialEq + Debug + Display + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe + FromStr<Err = OptionError>);
}
fn gossip_topology_file_Table() {
    fields!(gossip::topology::file::Table { separator: Separator, titles: usize, has_header: bool, ends: [Column; 2], properties: Vec<(&'static str, Column)> }
        ..);
    implements!(gossip::topology::file::Table: Clone + Eq + PartialEq + Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_file_Told() {
    let _: fn(Count) -> _ = Told::Loops;
    let _: fn(Count) -> _ = Told::Parallel;
    let _: fn(Count) -> _ = Told::Directed;
    fields!(Told::Piece { pieces: usize, taken: usize, nodes: usize });
    let _: fn(Count) -> _ = Told::Traits;
    fields!(Told::NotApplied { name: &'static str, links: Count, why: &'static str });
    let (Told::Loops { .. } | Told::Parallel { .. } | Told::Directed { .. } | Told::Piece { .. } | Told::Traits { .. } | Told::NotApplied { .. }) = any();
    implements!(Told: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_file_Unread() {
    fields!(Unread::Syntax { format: Format, line: usize, what: String });
    let _: fn(Count) -> _ = Unread::Directed;
    let _: fn(Vec<usize>) -> _ = Unread::Pieces;
    let (Unread::Syntax { .. } | Unread::Empty | Unread::Directed { .. } | Unread::Pieces { .. } | Unread::TooManyLinks) = any();
    implements!(ImportError: From<Unread>);
    implements!(Unread: Clone + Eq + PartialEq + From<ImportError> + std::error::Error + Debug + Display + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    implements!(Unread: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_file_Warning() {
    let _: fn(Count) -> _ = Warning::Direction;
    fields!(Warning::Undeclared { ids: Vec<String>, count: usize });
    let _: fn(String) -> _ = Warning::DuplicateId;
    let _: fn(String, String) -> _ = Warning::SimilarIds;
    let _: fn(String) -> _ = Warning::OddId;
    let _: fn(String) -> _ = Warning::CountsRow;
    let _: fn(Count) -> _ = Warning::ConflictingDuplicates;
    let _: fn(Vec<String>) -> _ = Warning::Unapplied;
    let _: fn(usize) -> _ = Warning::HostBandwidths;
    let _: fn(usize) -> _ = Warning::InvalidHostBandwidths;
    let _: fn(usize) -> _ = Warning::Groups;
    let _: fn(usize) -> _ = Warning::Unlinked;
    let (Warning::Direction { .. } | Warning::Undeclared { .. } | Warning::DuplicateId { .. } | Warning::SimilarIds { .. } | Warning::OddId { .. } |
        Warning::CountsRow { .. } | Warning::ConflictingDuplicates { .. } | Warning::Unapplied { .. } | Warning::HostBandwidths { .. } |
        Warning::InvalidHostBandwidths { .. } | Warning::Groups { .. } | Warning::Unlinked { .. } | Warning::MoreGraphs | Warning::CommentLikeNames |
        Warning::GuessedEncoding | Warning::TableOptionsUnused | Warning::BareTimes | _) = any();
    implements!(Warning: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
    let (Warning::Direction { .. } | Warning::Undeclared { .. } | Warning::DuplicateId { .. } | Warning::SimilarIds { .. } | Warning::OddId { .. } |
        Warning::CountsRow { .. } | Warning::ConflictingDuplicates { .. } | Warning::Unapplied { .. } | Warning::HostBandwidths { .. } |
        Warning::InvalidHostBandwidths { .. } | Warning::Groups { .. } | Warning::Unlinked { .. } | Warning::MoreGraphs | Warning::CommentLikeNames |
        Warning::GuessedEncoding | Warning::TableOptionsUnused | _) = any();
    let (Warning::Direction { .. } | Warning::Undeclared { .. } | Warning::DuplicateId { .. } | Warning::SimilarIds { .. } | Warning::OddId { .. } |
        Warning::CountsRow { .. } | Warning::ConflictingDuplicates { .. } | Warning::Unapplied { .. } | Warning::HostBandwidths { .. } |
        Warning::InvalidHostBandwidths { .. } | Warning::Groups { .. } | Warning::Unlinked { .. } | Warning::MoreGraphs | Warning::CommentLikeNames |
        Warning::GuessedEncoding | Warning::TableOptionsUnused | Warning::BareTimes | Warning::AmbiguousUnit | _) = any();
}
fn gossip_topology_file_link_traits() {
    let _: fn(&str) -> Option<NonZeroU64> = gossip::topology::file::link_traits::parse_bandwidth;
    let _: fn(&str, &str) -> Option<Duration> = gossip::topology::file::link_traits::parse_latency;
}
fn gossip_topology_file_link_traits_HostBandwidth() {
    fields!(HostBandwidth { up: Option<NonZeroU64>, down: Option<NonZeroU64> } ..);
    implements!(HostBandwidth: Clone + Eq + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_file_link_traits_LinkTraits() {
    fields!(LinkTraits { latency: Option<Duration>, jitter: Duration, loss: f64, bandwidth: Option<NonZeroU64> });
    implements!(LinkTraits: DeserializeOwned + Serialize + Clone + PartialEq + Default + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_kind() {
    const _: [Entry; 15] = ALL;
}
fn gossip_topology_kind_Entry() {
    fields!(Entry { name: &'static str, also: Option<&'static str>, about: &'static str, parameters: &'static [Parameter] } ..);
    let _: fn(&str) -> Option<&'static Entry> = Entry::named;
    let _: fn(&Entry) -> String = Entry::usage;
    implements!(Entry: Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_kind_KindError() {
    fields!(KindError::Unknown { name: String });
    fields!(KindError::TooMany { name: &'static str, most: usize });
    fields!(KindError::Value { name: &'static str, parameter: &'static str, text: String, range: String });
    let (KindError::Unknown { .. } | KindError::TooMany { .. } | KindError::Value { .. }) = any();
    let _: fn(&KindError) -> Option<&'static Entry> = KindError::meant;
    implements!(KindError: Clone + Eq + PartialEq + std::error::Error + Debug + Display + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_kind_Parameter() {
    fields!(Parameter { name: &'static str, default: Option<f64>, otherwise: &'static str, range: (f64, f64), is_whole: bool });
    let _: fn(&Parameter) -> String = Parameter::range_text;
    let _: fn(&Parameter) -> String = Parameter::default_text;
    implements!(Parameter: Debug + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}
fn gossip_topology_measure() {
    let _: fn(&Graph) -> (usize, usize) = gossip::topology::measure::degrees;
    let _: fn(&Graph, u32) -> Vec<Option<u32>> = gossip::topology::measure::distances;
    { fn f(a0: &[Vec<usize>], a1: impl IntoIterator<Item = usize>) -> Vec<Option<u32>> { gossip::topology::measure::hops(a0, a1) } }
}
fn gossip_topology_measure_Figures() {
    fields!(Figures { nodes: usize, links: usize, degree_min: usize, degree_max: usize, diameter: u32, mean_path: f64, sample: Option<usize> });
    let _: fn(&Graph) -> Figures = Figures::of;
    let _: fn(&Figures) -> f64 = Figures::degree_mean;
    implements!(Figures: Clone + PartialEq + Debug + Copy + Send + Sync + Unpin + RefUnwindSafe + UnwindSafe);
}

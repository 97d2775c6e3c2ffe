//! Formats the experiment engine's errors, and the failures of runs.

use gossip_sim::analysis::run_metrics::metrics;
use gossip_sim::simulator::Violation;

use super::folder_error::{folder_error, table_error};
use crate::cli::Error;
use crate::cli::args::topology_choice::topology_error;
use crate::cli::render::time::{exact, span};
use crate::cli::render::{count, listing};
use crate::experiment::error::{ExpectationError, FileError, Limit, ReplayError, ScenarioError};
use crate::experiment::{self, Case, Run, Shortfall};

impl From<experiment::Error> for Error {
    fn from(error: experiment::Error) -> Self {
        use experiment::Error as E;
        match error {
            E::Topology(error) => topology_error("simulate", error),
            E::Scenario(error) => error.into(),
            E::Workload(error) => error.into(),
            E::Refused(refusal) => refusal.into(),
            E::Unsupported(error) => error.into(),
            E::Regions { path, error } => Self::invalid_latency_table(&path, &error),
            E::File { path, line, error } => {
                let line = line.map_or(String::new(), |line| format!(", line {line}"));
                let (why, next) = file_error(*error);
                Self::usage(format!("invalid experiment file {}{line}", path.display()), why, next)
            }
            E::Folder { path, error } => folder_error(&path, &error),
            E::Table { path, line, error } => table_error(&path, line, &error),
            E::InputNotFound { kind, path, beside } => Self::failed(
                format!("cannot {} {}", kind.action(), path.display()),
                format!(
                    "paths are relative to the experiment file, and {} does not exist",
                    beside.display()
                ),
                "put the file beside the experiment file, or correct its path",
            ),
            E::InputsTooLarge { kind, path, bytes_max } => Self::usage(
                format!("cannot {} {}", kind.action(), path.display()),
                format!("the experiment's files exceed the limit of {} MiB", bytes_max >> 20),
                "split the experiment",
            ),
            E::ResultsOutOfMemory { runs, messages, needed_bytes } => Self::failed(
                format!(
                    "cannot hold the results of {} with {} in total",
                    count(runs, "run"),
                    count(messages, "message")
                ),
                format!(
                    "they need about {} MB of memory, more than is available",
                    needed_bytes >> 20
                ),
                "use fewer runs or messages, or a machine with more memory",
            ),
            E::Io { action, path, error } => Self::file(action, &path, &error),
            E::SeedOverflow { first, count } => Self::usage(
                format!("cannot use {count} seeds starting at {first}"),
                format!("the largest seed is {}", u64::MAX),
                "use a smaller --seed",
            ),
            E::OutOfMemory { nodes, messages, needed_bytes } => Self::failed(
                format!(
                    "cannot simulate {} on {}",
                    count(messages, "message"),
                    count(nodes, "node")
                ),
                format!(
                    "it needs about {} MB of memory, more than is available",
                    needed_bytes >> 20
                ),
                "lower --num-nodes, --messages or --size, or use a sparser topology or a lower fanout",
            ),
            E::NetworkOutOfMemory { nodes, links, needed_bytes } => Self::failed(
                format!("cannot simulate {} with {}", count(nodes, "node"), count(links, "link")),
                format!(
                    "they need about {} MB of memory, more than is available",
                    needed_bytes >> 20
                ),
                "use fewer nodes or a sparser topology",
            ),
            E::ShardEnvironment { index, count } => Self::usage(
                "cannot determine which shard to run",
                match count {
                    Some(count) => {
                        let number = index.saturating_add(1);
                        format!("the environment selects shard {number} of {count}")
                    }
                    None => "the environment sets the shard index but not the shard count".into(),
                },
                "pass --shard I/N, or have the scheduler set both the index and the count (see \
                 deploy/README.md)",
            ),
            E::ShardWithMeasuredHops => Self::usage(
                "cannot shard this experiment",
                "with hop-times = \"measured\", the simulated runs depend on all runs on processes",
                "run it without --shard, or remove hop-times",
            ),
            E::Replay { path, error } => Self::usage(
                format!("cannot replay {}", path.display()),
                match error {
                    ReplayError::Json(error) => format!("it is not a JSON trace: {error}"),
                    ReplayError::TooLarge(bytes) => {
                        format!("it is larger than the limit of {} MiB", bytes >> 20)
                    }
                    ReplayError::Empty => "the trace contains no message".into(),
                    ReplayError::UnknownOrigin => "the message's origin is not in the trace".into(),
                },
                "`gossip trace-message last --json | gossip simulate --replay -` replays the last \
                 message",
            ),
            E::ReplayCancelled { done, total } => Self::failed(
                "the replay was interrupted",
                format!("a signal arrived after {done} of {total} runs"),
                "run it again",
            ),
            E::Violation { seed, violation } => invariant_violated(seed, &violation),
            E::Thread(error) => Self::no_thread("cannot start the simulation", &error),
            E::Executable(error) => Self::no_process_info("cannot start the nodes", &error),
            E::Network(error) => error.into(),
            E::Query(error) => error.into(),
            E::Trace(error) => error.into(),
        }
    }
}

impl From<ScenarioError> for Error {
    fn from(error: ScenarioError) -> Self {
        let size =
            |nodes: u32| format!("the network has {}, numbered from 1", count(nodes, "node"));
        match error {
            ScenarioError::UnknownOrigin { node, nodes } => Self::usage(
                format!("cannot send from node {node}"),
                size(nodes),
                "choose another node with --from, or raise --num-nodes",
            ),
            ScenarioError::UnknownNode { node, nodes } => Self::usage(
                format!("a fault names node {node}, which does not exist"),
                size(nodes),
                "choose other nodes, or raise --num-nodes",
            ),
            ScenarioError::EventAfterLimit { at, limit } => Self::usage(
                format!("cannot schedule a fault at {}", exact(at)),
                format!("the time limit is {}", exact(limit)),
                "raise --time-limit",
            ),
            ScenarioError::TimeWithoutEvent(at) => Self::usage(
                format!("--at {} follows no fault", exact(at)),
                "--at sets the time of the fault directly before it",
                "put each time after its fault: --kill 10% --at 2s --heal --at 5s",
            ),
            ScenarioError::AddWithGlobalPartners => Self::usage(
                "cannot add nodes with --partners everybody",
                "partners are chosen from the initial nodes, so new nodes would receive no copies",
                "use --partners neighbours",
            ),
            ScenarioError::AddDuringPartition(at) => Self::usage(
                format!("cannot add nodes at {}", exact(at)),
                "the network is partitioned at that time, and they would be on neither side",
                "add them before --partition or after --heal",
            ),
            ScenarioError::Rewire(error) => Self::usage(
                "cannot rewire the network",
                error.to_string(),
                "choose other bounds for --rewire",
            ),
        }
    }
}

/// The reason and the next step for a mistake in an experiment file.
fn file_error(error: FileError) -> (String, &'static str) {
    let mut next = "fix the file; `gossip help experiments` describes the format";
    let why = match error {
        FileError::TooLarge { max } => {
            next = "check that it is the right file, or split the experiment";
            format!("it is larger than the limit of {} MiB", max >> 20)
        }
        FileError::Decode(error) => {
            next = "save the file as UTF-8";
            error.to_string()
        }
        FileError::Empty => "it is empty, or has only comments".into(),
        FileError::Toml(message) => message,
        FileError::UnknownKey { key, known } => {
            format!("unknown key '{key}'; the keys are {}", listing(&known))
        }
        FileError::InvalidValue { key, value, reason } => {
            format!("invalid value '{value}' for {key}: {reason}")
        }
        FileError::InvalidType { key } => {
            format!("{key} must be a string, a number, a boolean, or a list of these")
        }
        FileError::EmptyList { key } => format!("{key} is an empty list, which leaves no cases"),
        FileError::InvalidWorld => "world must be \"simulated\", \"processes\" or \"both\"".into(),
        FileError::InvalidEvent => "each event must be an [[events]] table with a fault, such as \
                                    kill = \"10%\", and optionally a time, such as at = \"2s\""
            .into(),
        FileError::ConflictsWithActions(key) => format!(
            "{key} cannot be combined with [[actions]], which set the messages and events of a \
             simulated run"
        ),
        FileError::ActionsWithoutMessage => "[[actions]] must send at least one message".into(),
        FileError::Unused { key, needed } => format!("{key} has no effect without {needed}"),
        FileError::SeedCount { max } => {
            format!("seeds is the number of runs per case, and must be from 1 to {max}")
        }
        FileError::Limit { limit, found } => {
            let (what, advice) = limit_text(limit);
            next = advice;
            let at_least = if found == u64::MAX { "at least " } else { "" };
            format!("it has {at_least}{found} {what}, and the limit is {}", limit.max())
        }
        FileError::Conflict { values, reason } => {
            next = "set that key only once";
            match values.is_empty() {
                true => reason,
                false => format!("{reason} in the case {}", values.join(", ")),
            }
        }
        FileError::MeasuredHopsNeedBothWorlds => {
            "hop-times = \"measured\" requires world = \"both\"".into()
        }
        FileError::MeasuredHopsWithWaits => {
            next = "remove hop-times, or whichever of these the experiment has";
            "hop-times = \"measured\" would count rounds and pauses as link delay, and likewise \
             batch, churn, regions and the transfer of large messages"
                .into()
        }
        FileError::Expectation { metric, error } => expectation_error(&metric, error),
    };
    (why, next)
}

/// What a limit counts, and how to get below it.
fn limit_text(limit: Limit) -> (&'static str, &'static str) {
    let shorten = "shorten the lists, or split the experiment";
    match limit {
        Limit::Cases => ("cases", shorten),
        Limit::Runs => ("runs (cases times seeds)", "use fewer seeds, or split the experiment"),
        Limit::SettingBytes => ("bytes of keys and values in all cases together", shorten),
        Limit::Nodes => ("nodes in all its topologies together", shorten),
        Limit::Checks => {
            ("checks (cases times expectations)", "use fewer expectations, or split the experiment")
        }
    }
}

fn expectation_error(metric: &str, error: ExpectationError) -> String {
    use ExpectationError as E;
    match error {
        E::UnknownMetric => {
            let known = listing(&metrics().map(|figure| figure.name).collect::<Vec<_>>());
            format!("unknown figure '{metric}'; the metrics are {known}")
        }
        E::UnknownStatistic(of) => {
            format!(
                "invalid value '{of}' for of: expected mean, min, max or a quantile such as p95"
            )
        }
        E::UnknownAxis { key, axes } if axes.is_empty() => {
            format!("where names '{key}', but no key has a list of values")
        }
        E::UnknownAxis { key, axes } => {
            format!("where names '{key}', which has no list of values; use {}", listing(&axes))
        }
        E::NoMatchingCase => format!("where matches no case in the expectation for {metric}"),
        E::InvalidNumber(text) => format!(
            "invalid value '{text}' for {metric}: expected a number, a percentage such as 99% or \
             a duration such as 30ms"
        ),
        E::ValueCount { values, cases } => {
            let values = count(values as u64, "value");
            let cases = count(cases as u64, "case");
            format!("the expectation for {metric} lists {values} for {cases}")
        }
        E::OutOfRange => {
            format!("a value for {metric} is out of range; write a fraction as \"90%\" or 0.9")
        }
        E::NoCondition => format!("the expectation for {metric} needs at-least, at-most or is"),
    }
}

/// The simulator caught the protocol breaking an invariant.
pub(crate) fn invariant_violated(seed: u64, violation: &Violation) -> Error {
    Error::failed(
        "the simulation was aborted",
        format!("a protocol invariant was violated: {violation}"),
        format!("this is a bug: report the command line with --seed {seed}"),
    )
}

/// No node is left. `context` prefixes the reason.
pub(crate) fn extinct(context: &str) -> Error {
    Error::failed(
        "the coverage is unknown",
        format!("{context}all nodes went down before they had every message"),
        "kill fewer nodes, or kill them later",
    )
}

/// Fails if no node is left in one of the runs.
pub(crate) fn check_survivors(runs: &[Run]) -> Result<(), Error> {
    // A run that sent a message lacks a coverage only if no node is left.
    let run = runs
        .iter()
        .find(|run| !run.metrics.messages.is_empty() && run.metrics.value("coverage").is_none());
    run.map_or(Ok(()), |run| Err(extinct(&format!("with seed {}, ", run.planned.seed))))
}

/// Fails if the default time limit ended one of the runs while its messages were spreading.
pub(crate) fn check_finished(cases: &[Case], runs: &[Run]) -> Result<(), Error> {
    let is_unfinished = |run: &&Run| {
        cases[run.planned.case].scenario.time_limit.is_none()
            && run.metrics.value("missed_pending").is_some_and(|share| share > 0.0)
    };
    let run = runs.iter().find(is_unfinished);
    run.map_or(Ok(()), |run| Err(unfinished(&format!("with seed {}, ", run.planned.seed))))
}

/// The default time limit decided the coverage. `context` prefixes the reason.
pub(crate) fn unfinished(context: &str) -> Error {
    Error::failed(
        "the coverage is not final",
        format!("{context}messages were still spreading when the default time limit ended the run"),
        "set --time-limit: higher to let them finish, or to the time at which to measure (in an \
         experiment: time-limit = \"10min\")",
    )
}

/// A message was not delivered although repair is on. `context` prefixes the reason.
pub(crate) fn undelivered(context: &str, shortfall: Shortfall) -> Error {
    let (after, detail) = match shortfall {
        Shortfall::Unreached { after, id, reached, nodes, .. } => {
            (after, format!("message {id} had reached {reached} of {nodes} nodes"))
        }
        Shortfall::Unsent { after, messages } => {
            (Some(after), format!("{} had not been sent", count(messages, "message")))
        }
        Shortfall::Unrecovered { after } => {
            (Some(after), "a restarted node had not recovered all messages".into())
        }
    };
    let after = after.map_or(String::new(), |after| format!("after {} ", span(after)));
    Error::failed(
        "not every node has every message",
        format!("{context}{after}{detail}"),
        "resume paused nodes or raise --time-limit, unless all nodes that had the message crashed \
         first, which loses it; with --repair off, partial coverage is not an error",
    )
}

/// A signal ended the runs early. `when` completes "a signal arrived".
pub(crate) fn interrupted(when: &str) -> Error {
    Error::failed(
        "the simulation was interrupted",
        format!("a signal arrived {when}"),
        "any results so far are shown; run it again with the same --seed to repeat the same runs",
    )
}

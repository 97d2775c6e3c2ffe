//! Experiment files: TOML with the keys of a [`Scenario`](super::Scenario), where a list of values
//! makes a sweep, plus seeds, events and expectations.

use std::borrow::Cow;
use std::io::ErrorKind;
use std::path::Path;

use gossip_sim::simulator::experiment::script::Step;
use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::case::{Backend, Case, PlannedRun, check_seeds};
use super::error::{Error, FileError, Limit};
use super::expectation::Expectation;
use super::inputs::{self, Inputs};
use super::notice::Notice;
use super::shard::Shard;
use super::sweep::{Parameter, Sweep};
use super::text::{self, line_at};
use super::workload::{self, OVERRIDE_KEYS};
use super::{memory, processes, refusal, scenario};
use crate::settings::value;

/// The name of the copy in a results folder.
pub(crate) const EXPERIMENT: &str = "experiment.toml";
/// The name of the table of runs beside that copy.
pub(super) const RUNS: &str = "runs.csv";
/// The largest experiment file.
const BYTES_MAX: u64 = 1 << 20;
/// The largest copy in a results folder, which may have gained a line for `seeds`.
pub(super) const STORED_BYTES_MAX: u64 = BYTES_MAX + 64;
/// The number of runs per case of an experiment or a comparison.
pub(crate) const SEEDS_DEFAULT: u32 = 10;
/// The most runs per case.
pub(crate) const SEEDS_MAX: u32 = 100_000;
/// The keys that describe the experiment rather than a scenario.
const HEADER_KEYS: [&str; 9] =
    ["title", "about", "seeds", "seed", "world", "hop-times", "events", "actions", "expect"];

/// A parsed and validated experiment file.
#[derive(Debug)]
pub(crate) struct ExperimentFile {
    /// The TOML source, which a results folder keeps a copy of.
    pub(super) text: String,
    /// The files that it names, until a results folder takes them.
    pub(super) inputs: Inputs,
    /// A hash of the keys that affect the runs.
    pub(super) settings_hash: String,
    /// The file's `title`, or else its name. Not escaped, like `about`.
    pub(crate) title: String,
    pub(crate) about: String,
    /// The number of runs per case.
    pub(crate) seeds: u32,
    /// The seed of each case's first run.
    pub(crate) seed: u64,
    /// The keys that have several values.
    pub(crate) axes: Vec<String>,
    pub(crate) cases: Vec<Case>,
    pub(crate) expectations: Vec<Expectation>,
    /// Whether simulated hops take the times measured on processes.
    pub(super) measures_hop_times: bool,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Header {
    title: Option<String>,
    about: Option<String>,
    seeds: Option<Spanned<u32>>,
    seed: Option<u64>,
    hop_times: Option<Spanned<HopTimes>>,
    #[serde(default)]
    expect: Vec<Spanned<Expectation>>,
    actions: Option<Spanned<Vec<Step>>>,
}

/// Where the duration of a simulated hop comes from.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
enum HopTimes {
    /// The `delay` key.
    Given,
    /// The same case on processes.
    Measured,
}

/// An error, and its byte offset in the file if known.
type LocatedError = (Option<usize>, FileError);

fn error_at<T>(spanned: &Spanned<T>, error: FileError) -> LocatedError {
    (Some(spanned.span().start), error)
}

fn toml_error(error: &toml::de::Error) -> LocatedError {
    // Serde names Rust types, which mean nothing to the file's author.
    let message = (error.message().replace("expected f64", "expected a number"))
        .replace("expected u32", "expected an integer from 0 to 4294967295")
        .replace("expected u64", "expected an integer, 0 or greater");
    (error.span().map(|span| span.start), FileError::Toml(message))
}

impl ExperimentFile {
    /// Reads the file at `path`. `seeds` overrides its number of runs per case.
    pub(crate) fn read(path: &Path, seeds: Option<u32>) -> Result<Self, Error> {
        let invalid = |line, error| Error::File { path: path.into(), line, error: Box::new(error) };
        let directory = path.parent().unwrap_or(Path::new(""));
        let is_copy = path.ends_with(EXPERIMENT);
        let bytes_max = if is_copy { STORED_BYTES_MAX } else { BYTES_MAX };
        let mut inputs = match is_copy && directory.join(inputs::DIRECTORY).is_dir() {
            true => Inputs::stored_in(directory)?,
            false => Inputs::beside(directory),
        };
        inputs.is_stored = is_copy && directory.join(inputs::MANIFEST).exists();
        inputs.has_runs = is_copy && directory.join(RUNS).exists();

        let bytes = text::read_bytes(path, bytes_max).map_err(|error| match error.kind() {
            ErrorKind::FileTooLarge => invalid(None, FileError::TooLarge { max: BYTES_MAX }),
            _ => Error::io("read the experiment", path, error),
        })?;
        let text = text::decode(&bytes, None, bytes_max)
            .map_err(|error| invalid(None, FileError::Decode(error)))?;
        if !inputs.has_runs && DeTable::parse(&text).is_ok_and(|keys| keys.get_ref().is_empty()) {
            return Err(invalid(None, FileError::Empty));
        }

        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        let Some(seeds) = seeds else { return Self::parse(text, path, &name, inputs) };
        let changed = with_seeds(&text, seeds);
        let added_lines = changed.lines().count().saturating_sub(text.lines().count());
        Self::parse(changed, path, &name, inputs).map_err(|mut error| {
            // Report the line in the user's file, not in the edited copy.
            if let Error::File { line: Some(line), .. } = &mut error {
                *line = line.saturating_sub(added_lines).max(1);
            }
            error
        })
    }

    /// Parses `text`. `path` identifies it in errors, and `name` is the default title.
    pub(super) fn parse(
        text: String,
        path: &Path,
        name: &str,
        mut inputs: Inputs,
    ) -> Result<Self, Error> {
        let locate = |(offset, error): LocatedError| {
            let line = offset.map(|offset| line_at(&text, offset));
            Error::File { path: path.into(), line, error: Box::new(error) }
        };

        let header: Header = toml::from_str(&text).map_err(|error| locate(toml_error(&error)))?;
        let mut sweep = sweep(&text).map_err(locate)?;
        if let Some(actions) = &header.actions {
            sweep.set_script(actions.get_ref()).map_err(|it| locate(error_at(actions, it)))?;
        }

        let measured = header.hop_times.filter(|times| *times.get_ref() == HopTimes::Measured);
        if let Some(key) = measured.as_ref().filter(|_| sweep.backends.len() < 2) {
            return Err(locate(error_at(key, FileError::MeasuredHopsNeedBothWorlds)));
        }

        let seeds = match &header.seeds {
            None => SEEDS_DEFAULT,
            Some(seeds) if (1..=SEEDS_MAX).contains(seeds.get_ref()) => *seeds.get_ref(),
            Some(key) => {
                return Err(locate(error_at(key, FileError::SeedCount { max: SEEDS_MAX })));
            }
        };
        let seed = header.seed.unwrap_or(1);
        check_seeds(seed, seeds)?;

        let in_file = |error| locate((None, error));
        let case_count = sweep.case_count() as u64;
        Limit::Runs.check(case_count * u64::from(seeds)).map_err(in_file)?;
        Limit::Checks.check(case_count * header.expect.len() as u64).map_err(in_file)?;

        let axes = sweep.axes();
        let mut cases = sweep.cases(seed, &mut inputs, in_file)?;
        super::labels::shorten(&axes, &mut cases);
        if sweep.backends.len() > 1 && measured.is_none() {
            cases.iter_mut().for_each(Case::match_simulated_delay);
        }
        if sweep.backends.len() > 1 {
            cases.iter_mut().for_each(Case::match_process_host);
        }
        for case in &mut cases {
            case.samples_hop_times = measured.is_some() && case.backend == Backend::Simulator;
        }
        check_unused(&cases).map_err(in_file)?;

        // Measured hop times can stand in for the link delay only if nothing else delays a hop.
        let has_other_delays = |Case { scenario, .. }: &Case| {
            scenario.strategy.round().is_some()
                || scenario.timeline.has_pause()
                || scenario.workload.regions.is_some()
                || scenario.workload.churn().is_some()
                || scenario.workload.is_large()
                || !scenario.workload.node_options.batch.is_zero()
        };
        if let Some(key) = measured.as_ref().filter(|_| cases.iter().any(has_other_delays)) {
            return Err(locate(error_at(key, FileError::MeasuredHopsWithWaits)));
        }

        for table in &header.expect {
            table.get_ref().validate(&axes, &cases).map_err(|error| {
                let metric = table.get_ref().figure.clone();
                locate(error_at(table, FileError::Expectation { metric, error }))
            })?;
        }

        Ok(Self {
            text,
            inputs,
            settings_hash: sweep.hash(seed, seeds, measured.is_some()),
            title: header
                .title
                .filter(|title| !title.trim().is_empty())
                .unwrap_or_else(|| name.into()),
            about: header.about.unwrap_or_default().trim().into(),
            seeds,
            seed,
            axes,
            cases,
            expectations: header.expect.into_iter().map(Spanned::into_inner).collect(),
            measures_hop_times: measured.is_some(),
        })
    }

    /// The number of runs of all cases together.
    pub(crate) fn run_count(&self) -> usize {
        self.cases.len() * self.seeds as usize
    }

    /// The most messages that all runs together measure.
    pub(super) fn message_count(&self) -> u64 {
        let messages = self.cases.iter().map(|case| u64::from(case.scenario.messages));
        messages.sum::<u64>() * u64::from(self.seeds)
    }

    /// The run with this number, if there is one. Runs are numbered case by case.
    pub(super) fn planned(&self, number: u64) -> Option<PlannedRun> {
        let seeds = u64::from(self.seeds);
        let case = usize::try_from(number / seeds).ok().filter(|case| *case < self.cases.len())?;
        Some(PlannedRun { number, case, seed: self.seed + number % seeds })
    }

    /// The runs of one shard. Fails if their results would not fit in memory, or if processes
    /// cannot run a case.
    pub(crate) fn plan_shard(&self, shard: Shard) -> Result<Vec<PlannedRun>, Error> {
        if self.measures_hop_times && shard != Shard::ALL {
            return Err(Error::ShardWithMeasuredHops);
        }
        self.check_memory(shard)?;
        self.cases.iter().try_for_each(processes::check)?;
        Ok(shard.numbers().map_while(|number| self.planned(number)).collect())
    }

    /// Fails if one of `runs` would mislead, or does not fit in memory.
    pub(crate) fn check_runnable(&self, runs: &[PlannedRun]) -> Result<(), Error> {
        if !runs.is_empty() {
            refusal::check_sweep(&self.cases)?;
        }
        let mut by_case = runs.chunk_by(|a, b| a.case == b.case);
        by_case.try_for_each(|runs| self.cases[runs[0].case].check_runnable())
    }

    /// Fails if the results of a shard would not fit in memory.
    pub(super) fn check_memory(&self, shard: Shard) -> Result<(), Error> {
        let runs = (self.run_count() as u64).div_ceil(shard.count);
        memory::check_results(runs, self.message_count().div_ceil(shard.count))
    }

    /// Takes the remarks on the files that the experiment names.
    pub(crate) fn take_notices(&mut self) -> Vec<Notice> {
        std::mem::take(&mut self.inputs.notices)
    }
}

/// Sets `seeds` in the text itself, so that the copy in the results folder reproduces the results.
fn with_seeds(text: &str, seeds: u32) -> String {
    // Syntax errors are reported when the result is parsed.
    let Ok(document) = DeTable::parse(text) else { return text.into() };
    let Some((key, value)) = document.get_ref().iter().find(|(key, _)| key.get_ref() == "seeds")
    else {
        // It must precede the first table.
        return format!("seeds = {seeds}\n{text}");
    };
    let start = text[..key.span().start].rfind('\n').map_or(0, |newline| newline + 1);
    let after = &text[value.span().end.max(key.span().end)..];
    format!(
        "{}seeds = {seeds}{}",
        &text[..start],
        &after[after.find('\n').unwrap_or(after.len())..]
    )
}

/// Collects the scenario keys and events in file order.
fn sweep(text: &str) -> Result<Sweep, LocatedError> {
    let document = DeTable::parse(text).map_err(|error| toml_error(&error))?;
    let check_cases = |count| Limit::Cases.check(count).map_err(|error| (None, error));
    // Counted first, because validating every value of an oversized list takes long.
    check_cases(combinations(document.get_ref()))?;

    let mut sweep = Sweep { backends: vec![Backend::Simulator], ..Sweep::default() };
    for (key, value) in document.get_ref() {
        match key.get_ref().as_ref() {
            "world" => sweep.backends = backends(value)?,
            "events" => sweep.parameters.extend(events(value)?),
            name if HEADER_KEYS.contains(&name) => {}
            name if OVERRIDE_KEYS.contains(&name) && value.get_ref().is_table() => {
                for (inner, value) in value.get_ref().as_table().into_iter().flatten() {
                    let name = format!("{name}.{}", inner.get_ref());
                    sweep.parameters.push(values(&name, inner, value, None)?);
                }
            }
            _ => sweep.parameters.push(parameter(key, value, None)?),
        }
    }

    check_cases(sweep.case_count() as u64)?;
    Ok(sweep)
}

/// The product of the lengths of the lists in a table, its events and its overrides.
fn combinations(table: &DeTable) -> u64 {
    let of_event = |event: &Spanned<DeValue>| event.get_ref().as_table().map_or(1, combinations);
    let lengths =
        table.iter().map(|(key, value)| match (key.get_ref().as_ref(), value.get_ref()) {
            ("events", DeValue::Array(all)) => {
                all.iter().map(of_event).fold(1, u64::saturating_mul)
            }
            (key, DeValue::Array(list)) if !["expect", "actions"].contains(&key) => {
                list.len().max(1) as u64
            }
            (key, DeValue::Table(names)) if OVERRIDE_KEYS.contains(&key) => combinations(names),
            _ => 1,
        });
    lengths.fold(1, u64::saturating_mul)
}

fn backends(world: &Spanned<DeValue>) -> Result<Vec<Backend>, LocatedError> {
    match world.get_ref().as_str() {
        Some("simulated") => Ok(vec![Backend::Simulator]),
        Some("processes") => Ok(vec![Backend::Processes]),
        Some("both") => Ok(vec![Backend::Simulator, Backend::Processes]),
        _ => Err(error_at(world, FileError::InvalidWorld)),
    }
}

/// Reads `[[events]]`. Each table has one or more faults, and an optional time `at`.
fn events(events: &Spanned<DeValue>) -> Result<Vec<Parameter>, LocatedError> {
    let invalid = |spanned| error_at(spanned, FileError::InvalidEvent);
    let DeValue::Array(tables) = events.get_ref() else { return Err(invalid(events)) };

    let mut parameters = Vec::new();
    for table in tables {
        let DeValue::Table(keys) = table.get_ref() else { return Err(invalid(table)) };
        let (time, faults): (Vec<_>, Vec<_>) =
            keys.iter().partition(|(key, _)| key.get_ref() == "at");
        if faults.is_empty() {
            return Err(invalid(table));
        }

        let at = time.first().map(|(_, time)| scalar("at", time)).transpose()?;
        for (key, value) in faults {
            // A workload applies to the whole run, so it cannot be an event.
            if workload::KEYS.contains(&key.get_ref().as_ref()) {
                return Err(error_at(key, FileError::InvalidEvent));
            }

            let parameter = parameter(key, value, at.clone());
            // An invalid time fails each fault of its table. Blame the time, on its own line.
            if let (Err(_), Some(at)) = (&parameter, &at)
                && let Err(error) = value::event_time(at)
            {
                let error = FileError::InvalidValue {
                    key: "at".into(),
                    value: at.clone(),
                    reason: error.to_string(),
                };
                return Err(error_at(time[0].1, error));
            }
            parameters.push(parameter?);
        }
    }
    Ok(parameters)
}

/// Reads and validates a scenario key with one value or a list.
fn parameter(
    key: &Spanned<Cow<str>>,
    value: &Spanned<DeValue>,
    at: Option<String>,
) -> Result<Parameter, LocatedError> {
    let name: &str = key.get_ref();
    if !scenario::keys().any(|known| known == name) {
        let known = HEADER_KEYS.into_iter().chain(scenario::keys()).collect();
        return Err(error_at(key, FileError::UnknownKey { key: name.into(), known }));
    }
    values(name, key, value, at)
}

/// Like [`parameter`], for a `name` that is known. `key` gives its position in the file.
fn values(
    name: &str,
    key: &Spanned<Cow<str>>,
    value: &Spanned<DeValue>,
    at: Option<String>,
) -> Result<Parameter, LocatedError> {
    let values: Vec<String> = match value.get_ref() {
        DeValue::Array(list) => list.iter().map(|it| scalar(name, it)).collect::<Result<_, _>>()?,
        _ => vec![scalar(name, value)?],
    };
    if values.is_empty() {
        return Err(error_at(value, FileError::EmptyList { key: name.into() }));
    }
    let parameter = Parameter { key: name.into(), values, at };
    parameter.validate().map_err(|error| error_at(key, error))?;
    Ok(parameter)
}

/// The text of a single value.
fn scalar(key: &str, value: &Spanned<DeValue>) -> Result<String, LocatedError> {
    match value.get_ref() {
        DeValue::String(text) => Ok(text.to_string()),
        DeValue::Integer(number) => Ok(number.to_string()),
        DeValue::Float(number) => Ok(number.to_string()),
        DeValue::Boolean(boolean) => Ok(boolean.to_string()),
        _ => Err(error_at(value, FileError::InvalidType { key: key.into() })),
    }
}

/// Fails if a key depends on another that no case sets, such as `placement` without `regions`. One
/// case is enough, because a sweep may leave the other key unset in some.
fn check_unused(cases: &[Case]) -> Result<(), FileError> {
    let workloads = || cases.iter().map(|case| &case.scenario.workload);
    for (key, is_set) in [
        ("placement", workloads().any(|it| it.placement.is_some())),
        ("round-trip", workloads().any(|it| it.table_options.round_trip.is_some())),
        ("latency-unit", workloads().any(|it| it.table_options.unit.is_some())),
        ("latency-column", workloads().any(|it| it.table_options.column.is_some())),
    ] {
        let is_for_links =
            key != "placement" && cases.iter().any(|it| it.scenario.topology.is_file());
        if is_set && !is_for_links && workloads().all(|it| it.regions.is_none()) {
            return Err(FileError::Unused { key, needed: "regions" });
        }
    }
    for (key, is_set) in [
        ("downtime", workloads().any(|it| it.downtime.is_some())),
        ("lead-in", workloads().any(|it| it.lead_in.is_some())),
    ] {
        if is_set && workloads().all(|it| it.churn().is_none()) {
            return Err(FileError::Unused { key, needed: "churn" });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use gossip_sim::simulator::experiment::{Chosen, Incident};

    use super::*;

    fn parse(text: &str) -> Result<ExperimentFile, Error> {
        let text = format!("num-nodes = 8\n{text}");
        ExperimentFile::parse(text, Path::new("a.toml"), "a", Inputs::default())
    }

    #[test]
    fn the_number_of_seeds_can_be_overridden() {
        let text = "title = \"a\"\nseeds = 500 # many\nloss = \"0%\"\n";
        assert_eq!(with_seeds(text, 3), "title = \"a\"\nseeds = 3\nloss = \"0%\"\n");
        let about = "about = '''\nseeds = many\n'''\n";
        assert_eq!(with_seeds(&format!("{about}'seeds' = 9"), 3), format!("{about}seeds = 3"));
        assert_eq!(with_seeds(about, 3), format!("seeds = 3\n{about}"));
    }

    #[test]
    fn the_first_list_varies_slowest_and_false_leaves_a_key_unset() {
        let file = parse("loss = [0, 0.5]\n[[events]]\nat = \"1s\"\nkill = [false, 3]\n").unwrap();
        assert_eq!(file.axes, ["loss", "kill at 1s"]);
        let values: Vec<String> = file.cases.iter().map(|case| case.values.join(" ")).collect();
        assert_eq!(values, ["0 false", "0 3", "0.5 false", "0.5 3"]);
        let run = |case: usize| file.cases[case].experiment(1).unwrap();
        let kill = (Duration::from_secs(1), Incident::Kill(Chosen::Nodes(vec![(3, 3)])));
        assert_eq!((run(2).effect.loss, run(2).incidents), (0.5, vec![]));
        assert_eq!((run(1).effect.loss, run(1).incidents), (0.0, vec![kill]));
    }

    #[test]
    fn a_topology_may_carry_its_import_options() {
        let file = parse("topology = \"circular --undirected\"").unwrap();
        assert!(file.cases[0].scenario.topology.undirected);
    }

    #[test]
    fn an_error_has_the_line_of_its_key() {
        for (text, expected) in [
            ("messages = 0", 2),
            ("\nseeds = 0", 3),
            ("topology = \"random 3 4\"", 2),
            ("[[events]]\nat = \"soon\"\nkill = 1", 3),
            ("\n[[expect]]\nfigure = \"speed\"", 3),
        ] {
            let Err(Error::File { line, .. }) = parse(text) else { panic!("{text}") };
            assert_eq!(line, Some(expected), "{text}");
        }
    }
}

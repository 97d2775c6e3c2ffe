//! Experiment files: TOML with the keys of a [`Scenario`](super::Scenario), where a list of values
//! makes a sweep, plus seeds, events and expectations.

use std::borrow::Cow;
use std::fs;
use std::path::Path;

use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::case::{Backend, Case, PlannedRun, check_seeds};
use super::error::{Error, FileError};
use super::expectation::Expectation;
use super::shard::Shard;
use super::sweep::{Parameter, Sweep};
use super::{scenario, timeline, value};

/// The number of runs per case unless the file says otherwise.
const SEEDS_DEFAULT: u32 = 10;
/// The most runs per case.
pub(crate) const SEEDS_MAX: u32 = 100_000;
/// The keys that describe the experiment rather than a scenario.
const HEADER_KEYS: [&str; 8] =
    ["title", "about", "seeds", "seed", "world", "hop-times", "events", "expect"];

/// A parsed and validated experiment file.
#[derive(Debug)]
pub(crate) struct ExperimentFile {
    /// The TOML source, which a results folder keeps a copy of.
    pub(super) text: String,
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

/// A mistake, and its byte offset in the file if known.
type Mistake = (Option<usize>, FileError);

fn mistake<T>(place: &Spanned<T>, error: FileError) -> Mistake {
    (Some(place.span().start), error)
}

fn toml_mistake(error: &toml::de::Error) -> Mistake {
    (error.span().map(|span| span.start), FileError::Toml(error.message().into()))
}

impl ExperimentFile {
    /// Reads the file at `path`. `seeds` overrides its number of runs per case.
    pub(crate) fn read(path: &Path, seeds: Option<u32>) -> Result<Self, Error> {
        let text = fs::read_to_string(path)
            .map_err(|error| Error::io("read the experiment", path, error))?;
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        let Some(seeds) = seeds else { return Self::parse(text, path, &name) };
        let changed = with_seeds(&text, seeds);
        let added_lines = changed.lines().count() - text.lines().count();
        Self::parse(changed, path, &name).map_err(|mut error| {
            // Report the line in the user's file, not in the edited copy.
            if let Error::File { line: Some(line), .. } = &mut error {
                *line = line.saturating_sub(added_lines).max(1);
            }
            error
        })
    }

    /// Parses `text`. `path` identifies it in errors, and `name` is the default title.
    pub(super) fn parse(text: String, path: &Path, name: &str) -> Result<Self, Error> {
        let locate = |(offset, error): Mistake| {
            let line = |offset| text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1;
            Error::File { path: path.into(), line: offset.map(line), error: Box::new(error) }
        };
        let header: Header = toml::from_str(&text).map_err(|error| locate(toml_mistake(&error)))?;
        let sweep = sweep(&text).map_err(locate)?;
        let measured = header.hop_times.filter(|times| *times.get_ref() == HopTimes::Measured);
        if let Some(key) = measured.as_ref().filter(|_| sweep.backends.len() < 2) {
            return Err(locate(mistake(key, FileError::MeasuredHopsNeedBothWorlds)));
        }
        let seeds = match &header.seeds {
            None => SEEDS_DEFAULT,
            Some(seeds) if (1..=SEEDS_MAX).contains(seeds.get_ref()) => *seeds.get_ref(),
            Some(key) => return Err(locate(mistake(key, FileError::SeedCount { max: SEEDS_MAX }))),
        };
        let seed = header.seed.unwrap_or(1);
        check_seeds(seed, seeds)?;
        let (axes, mut cases) = (sweep.axes(), sweep.cases(seed, |error| locate((None, error)))?);
        if sweep.backends.len() > 1 && measured.is_none() {
            cases.iter_mut().for_each(Case::match_simulated_delay);
        }
        let waits = |Case { scenario, .. }: &Case| {
            scenario.strategy.round().is_some() || scenario.timeline.has_pause()
        };
        if let Some(key) = measured.as_ref().filter(|_| cases.iter().any(waits)) {
            return Err(locate(mistake(key, FileError::MeasuredHopsWithWaits)));
        }
        for table in &header.expect {
            table.get_ref().validate(&axes, &cases).map_err(|error| {
                let metric = table.get_ref().figure.clone();
                locate(mistake(table, FileError::Expectation { metric, error }))
            })?;
        }
        Ok(Self {
            text,
            title: header.title.unwrap_or_else(|| name.into()),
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

    /// All runs, case by case.
    pub(super) fn plan(&self) -> Vec<PlannedRun> {
        let runs = |case| (0..u64::from(self.seeds)).map(move |run| (case, self.seed + run));
        PlannedRun::numbered((0..self.cases.len()).flat_map(runs))
    }

    /// The runs of one shard.
    pub(crate) fn plan_shard(&self, shard: Shard) -> Result<Vec<PlannedRun>, Error> {
        if self.measures_hop_times && shard != Shard::ALL {
            return Err(Error::ShardWithMeasuredHops);
        }
        Ok(self.plan().into_iter().filter(|run| shard.contains(run)).collect())
    }
}

/// Sets `seeds` in the text itself, so that the copy in the results folder reproduces the results.
fn with_seeds(text: &str, seeds: u32) -> String {
    let is_key = |line: &&str| line.split('=').next().is_some_and(|key| key.trim() == "seeds");
    let line = format!("seeds = {seeds}");
    match text.lines().find(is_key) {
        Some(old) => text.replacen(old, &line, 1),
        // It must precede the first table.
        None => format!("{line}\n{text}"),
    }
}

/// Collects the scenario keys and events in file order.
fn sweep(text: &str) -> Result<Sweep, Mistake> {
    let document = DeTable::parse(text).map_err(|error| toml_mistake(&error))?;
    let mut sweep = Sweep { parameters: Vec::new(), backends: vec![Backend::Simulator] };
    for (key, value) in document.get_ref() {
        match key.get_ref().as_ref() {
            "world" => sweep.backends = backends(value)?,
            "events" => sweep.parameters.extend(events(value)?),
            name if HEADER_KEYS.contains(&name) => {}
            _ => sweep.parameters.push(parameter(key, value, None)?),
        }
    }
    Ok(sweep)
}

fn backends(world: &Spanned<DeValue>) -> Result<Vec<Backend>, Mistake> {
    match world.get_ref().as_str() {
        Some("simulated") => Ok(vec![Backend::Simulator]),
        Some("processes") => Ok(vec![Backend::Processes]),
        Some("both") => Ok(vec![Backend::Simulator, Backend::Processes]),
        _ => Err(mistake(world, FileError::InvalidWorld)),
    }
}

/// Reads `[[events]]`. Each table has one or more faults, and an optional time `at`.
fn events(events: &Spanned<DeValue>) -> Result<Vec<Parameter>, Mistake> {
    let invalid = |place| mistake(place, FileError::InvalidEvent);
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
            let parameter = parameter(key, value, at.clone());
            // An invalid time fails each fault of its table. Blame the time, on its own line.
            if let (Err(_), Some(at)) = (&parameter, &at)
                && let Err(error) = value::simulated_time(at)
            {
                let (key, value, reason) = ("at".into(), at.clone(), error.to_string());
                return Err(mistake(time[0].1, FileError::InvalidValue { key, value, reason }));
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
) -> Result<Parameter, Mistake> {
    let name: &str = key.get_ref();
    let scenario_keys = || scenario::KEYS.into_iter().chain(timeline::fault_keys());
    if !scenario_keys().any(|known| known == name) {
        let known = HEADER_KEYS.into_iter().chain(scenario_keys()).collect();
        return Err(mistake(key, FileError::UnknownKey { key: name.into(), known }));
    }
    let values: Vec<String> = match value.get_ref() {
        DeValue::Array(list) => list.iter().map(|it| scalar(name, it)).collect::<Result<_, _>>()?,
        _ => vec![scalar(name, value)?],
    };
    if values.is_empty() {
        return Err(mistake(value, FileError::EmptyList { key: name.into() }));
    }
    let parameter = Parameter { key: name.into(), values, at };
    parameter.validate().map_err(|error| mistake(key, error))?;
    Ok(parameter)
}

/// The text of a single value.
fn scalar(key: &str, value: &Spanned<DeValue>) -> Result<String, Mistake> {
    match value.get_ref() {
        DeValue::String(text) => Ok(text.to_string()),
        DeValue::Integer(number) => Ok(number.to_string()),
        DeValue::Float(number) => Ok(number.to_string()),
        DeValue::Boolean(boolean) => Ok(boolean.to_string()),
        _ => Err(mistake(value, FileError::InvalidType { key: key.into() })),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use gossip_sim::simulator::experiment::{Chosen, Incident};

    use super::*;

    fn parse(text: &str) -> Result<ExperimentFile, Error> {
        ExperimentFile::parse(format!("num-nodes = 8\n{text}"), Path::new("a.toml"), "a")
    }

    #[test]
    fn the_number_of_seeds_can_be_overridden() {
        let text = "title = \"a\"\nseeds = 500 # many\nloss = \"0%\"\n";
        assert_eq!(with_seeds(text, 3), "title = \"a\"\nseeds = 3\nloss = \"0%\"\n");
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

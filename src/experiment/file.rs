//! An experiment's file: TOML whose keys are the options of `simulate`. A list makes a case of each of its values, and several
//! lists make all combinations.
//!
//! The command line's own parser reads the values, each by itself first: so an error names its line.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use clap::Parser;
use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::expectation::Expectation;
use crate::cli::Error;
use crate::cli::args::strategy_options::Strategy;
use crate::cli::args::topology_choice::Chosen;
use crate::cli::command::simulate::check_seeds;
use crate::cli::render::{escape, listing};
use crate::cli::study::case::{Case, World};
use crate::cli::study::conditions::Conditions;

/// The most cases of one experiment.
const CASES_MAX: usize = 10_000;
/// The keys that a topology follows from.
const SHAPE: [&str; 8] = [
    "topology",
    "num-nodes",
    "undirected",
    "largest-piece",
    "partners",
    "overlay",
    "graph-seed",
    "from",
];
/// The runs of each case where that is not said.
const SEEDS: u32 = 10;
const SEEDS_MAX: u32 = 100_000;

/// The study that a file describes.
#[derive(Debug)]
pub(crate) struct ExperimentFile {
    pub(crate) title: String,
    pub(crate) about: String,
    /// The runs of each case, and the seed of the first.
    pub(crate) seeds: u32,
    pub(crate) seed: u64,
    /// The keys that have several values.
    pub(crate) axes: Vec<String>,
    pub(crate) cases: Vec<Case>,
    pub(crate) expect: Vec<Expectation>,
    /// Whether simulated datagrams take as long as those of processes took.
    pub(crate) is_timed: bool,
}

/// The keys that are no options of `simulate`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Own {
    title: Option<String>,
    about: Option<String>,
    seeds: Option<u32>,
    seed: Option<u64>,
    hop_times: Option<HopTimes>,
    #[serde(default)]
    expect: Vec<Expectation>,
}

const OWN: [&str; 8] =
    ["title", "about", "seeds", "seed", "world", "hop-times", "events", "expect"];

/// How long simulated datagrams take.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
enum HopTimes {
    /// As `delay` says.
    Given,
    /// As long as they took on processes under the same conditions.
    Measured,
}

/// The options of one case, as `simulate` takes them.
#[derive(Clone, Debug, clap::Parser)]
#[command(no_binary_name = true, disable_help_flag = true)]
struct Options {
    #[command(flatten)]
    strategy: Strategy,
    #[command(flatten)]
    conditions: Conditions,
}

/// A key with its values, each as text.
#[derive(Debug)]
struct Setting {
    key: String,
    values: Vec<String>,
    /// The time of an event.
    at: Option<String>,
}

/// Why a file means nothing, and where.
#[derive(Debug)]
pub(crate) struct Unread {
    pub(crate) at: Option<Range<usize>>,
    pub(crate) why: String,
}

fn unread(at: Range<usize>, why: impl Into<String>) -> Unread {
    Unread { at: Some(at), why: why.into() }
}

impl ExperimentFile {
    /// Reads a file; `name` is its title where it has none.
    pub(crate) fn read(text: &str, name: &str) -> Result<Self, Error> {
        let located = |unread: Unread| {
            let line =
                unread.at.map(|at| text[..at.start.min(text.len())].matches('\n').count() + 1);
            let place = line.map_or(String::new(), |line| format!(", line {line}"));
            Error::misused(
                format!("cannot read the experiment {name}{place}"),
                unread.why,
                "correct it there; `gossip help experiments` shows how such a file looks",
            )
        };
        let own: Own = toml::from_str(text).map_err(|error| {
            located(Unread { at: error.span(), why: error.message().to_owned() })
        })?;
        let (settings, worlds) = settings(text).map_err(located)?;
        let is_timed = own.hop_times == Some(HopTimes::Measured);
        if is_timed && worlds.len() < 2 {
            let why =
                "hop-times = \"measured\" needs processes to measure them on: world = \"both\"";
            return Err(located(Unread { at: None, why: why.into() }));
        }
        let (seeds, seed) = (own.seeds.unwrap_or(SEEDS), own.seed.unwrap_or(1));
        if !(1..=SEEDS_MAX).contains(&seeds) {
            let why = format!("seeds is the number of runs of each case, from 1 to {SEEDS_MAX}");
            return Err(located(Unread { at: None, why }));
        }
        check_seeds(seed, seeds)?;
        let (axes, cases) = cases(&settings, &worlds, seed)?;
        let waits =
            |case: &Case| case.strategy.round().is_some() || case.conditions.timeline.has_pause();
        if is_timed && cases.iter().any(waits) {
            let why = "hop-times = \"measured\" would take rounds and pauses for time under way: leave it out";
            return Err(located(Unread { at: None, why: why.into() }));
        }
        for expectation in &own.expect {
            expectation.check(&axes, &cases).map_err(|why| located(Unread { at: None, why }))?;
        }
        // A terminal would obey signs that steer it.
        let title = escape::lines(own.title.as_deref().unwrap_or(name));
        let about = escape::lines(own.about.unwrap_or_default().trim());
        Ok(Self { title, about, seeds, seed, axes, cases, expect: own.expect, is_timed })
    }
}

/// All options and events, and the worlds, in the order of the file.
fn settings(text: &str) -> Result<(Vec<Setting>, Vec<World>), Unread> {
    let document = DeTable::parse(text)
        .map_err(|error| Unread { at: error.span(), why: error.message().to_owned() })?;
    let (mut settings, mut worlds) = (Vec::new(), vec![World::Simulated]);
    for (key, value) in document.get_ref() {
        match key.get_ref().as_ref() {
            "world" => worlds = world(value)?,
            "events" => settings.extend(events(value)?),
            own if OWN.contains(&own) => {}
            _ => settings.push(setting(key, value, None)?),
        }
    }
    Ok((settings, worlds))
}

fn world(value: &Spanned<DeValue>) -> Result<Vec<World>, Unread> {
    match value.get_ref().as_str() {
        Some("simulated") => Ok(vec![World::Simulated]),
        Some("processes") => Ok(vec![World::Processes]),
        Some("both") => Ok(vec![World::Simulated, World::Processes]),
        _ => Err(unread(value.span(), "world is \"simulated\", \"processes\" or \"both\"")),
    }
}

/// The settings of `[[events]]`: each table has what happens, and its time, if that is not the start.
fn events(value: &Spanned<DeValue>) -> Result<Vec<Setting>, Unread> {
    let shape = "an event is a table below [[events]]: a time, at = \"2s\", and an incident, kill = \"10%\"";
    let DeValue::Array(tables) = value.get_ref() else { return Err(unread(value.span(), shape)) };
    let mut settings = Vec::new();
    for table in tables {
        let DeValue::Table(keys) = table.get_ref() else { return Err(unread(table.span(), shape)) };
        let time = keys.iter().find(|(key, _)| key.get_ref() == "at");
        let at = time.map(|(_, time)| text_of(time)).transpose()?;
        let happens: Vec<_> = keys.iter().filter(|(key, _)| key.get_ref() != "at").collect();
        if happens.is_empty() {
            return Err(unread(table.span(), shape));
        }
        for (key, value) in happens {
            settings.push(setting(key, value, at.as_deref())?);
        }
    }
    Ok(settings)
}

/// A key with one value or a list, each of which the command line understands.
fn setting(
    key: &Spanned<std::borrow::Cow<str>>,
    value: &Spanned<DeValue>,
    at: Option<&str>,
) -> Result<Setting, Unread> {
    let values = match value.get_ref() {
        DeValue::Array(values) => values.iter().map(text_of).collect::<Result<Vec<_>, _>>()?,
        _ => vec![text_of(value)?],
    };
    if values.is_empty() {
        return Err(unread(
            value.span(),
            format!("{} has an empty list: no run would be left", key.get_ref()),
        ));
    }
    let setting = Setting { key: key.get_ref().to_string(), values, at: at.map(str::to_owned) };
    if !options().any(|option| option == setting.key) {
        let known: Vec<String> = OWN.iter().map(ToString::to_string).chain(options()).collect();
        let why = format!("there is no key {:?}; there are {}", setting.key, listing(&known));
        return Err(unread(key.span(), why));
    }
    for value in &setting.values {
        let words = setting.words(value);
        Options::try_parse_from(words).map_err(|error| unread(key.span(), reason(&error)))?;
    }
    Ok(setting)
}

/// The names of all options.
fn options() -> impl Iterator<Item = String> {
    let command = <Options as clap::CommandFactory>::command();
    let names: Vec<String> = command
        .get_arguments()
        .map(|arg| arg.get_long().unwrap_or("topology").to_owned())
        .collect();
    names.into_iter().filter(|name| name != "at")
}

/// The reason for which the command line refuses a value.
fn reason(error: &clap::Error) -> String {
    let text = error.to_string();
    let told = text.split("\n\n").next().unwrap_or_default().trim_start_matches("error: ");
    told.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// A value as one would type it.
fn text_of(value: &Spanned<DeValue>) -> Result<String, Unread> {
    match value.get_ref() {
        DeValue::String(text) => Ok(text.to_string()),
        DeValue::Integer(number) => Ok(number.to_string()),
        DeValue::Float(number) => Ok(number.to_string()),
        DeValue::Boolean(yes) => Ok(yes.to_string()),
        _ => Err(unread(
            value.span(),
            "a value is a text, a number, true or false, or a list of these",
        )),
    }
}

impl Setting {
    /// The same as words of a command line.
    fn words(&self, value: &str) -> Vec<String> {
        let mut words = match (self.key.as_str(), value) {
            ("topology", value) => value.split_whitespace().map(str::to_owned).collect(),
            (_, "false") => return Vec::new(),
            (key, "true") => vec![format!("--{key}")],
            (key, value) => vec![format!("--{key}={value}")],
        };
        words.extend(self.at.iter().map(|at| format!("--at={at}")));
        words
    }

    /// Its name where it tells cases apart.
    fn axis(&self) -> String {
        match &self.at {
            Some(at) => format!("{} at {at}", self.key),
            None => self.key.clone(),
        }
    }
}

/// All combinations, the first key changing slowest.
fn cases(
    settings: &[Setting],
    worlds: &[World],
    seed: u64,
) -> Result<(Vec<String>, Vec<Case>), Error> {
    let scanned = |setting: &&Setting| setting.values.len() > 1;
    let mut axes: Vec<String> = settings.iter().filter(scanned).map(Setting::axis).collect();
    axes.extend((worlds.len() > 1).then(|| "world".to_owned()));
    let all: usize = settings.iter().map(|setting| setting.values.len()).product();
    if all * worlds.len() > CASES_MAX {
        return Err(Error::misused(
            format!("cannot run {} combinations", all * worlds.len()),
            format!("an experiment has at most {CASES_MAX}"),
            "shorten the lists, or make two experiments of it",
        ));
    }
    let mut cases = Vec::new();
    // Thousands of cases may have one topology.
    let mut topologies: BTreeMap<Vec<String>, Arc<Chosen>> = BTreeMap::new();
    for number in 0..all {
        let (mut words, mut values, mut rest) = (Vec::new(), Vec::new(), all);
        let mut shape = Vec::new();
        let mut left = number;
        for setting in settings {
            rest /= setting.values.len();
            let value = &setting.values[left / rest];
            left %= rest;
            words.extend(setting.words(value));
            shape.extend(SHAPE.contains(&setting.key.as_str()).then(|| value.clone()));
            values.extend(scanned(&setting).then(|| value.clone()));
        }
        // Each value was understood by itself, so that this is about two that do not go together.
        let options = Options::try_parse_from(words).map_err(|error| {
            Error::misused(
                format!("cannot run the combination {}", values.join(", ")),
                reason(&error),
                "change one of the keys that it names",
            )
        })?;
        let chosen = match topologies.get(&shape) {
            Some(chosen) => Arc::clone(chosen),
            None => Arc::new(options.conditions.chosen("simulate", seed)?),
        };
        topologies.insert(shape, Arc::clone(&chosen));
        for world in worlds {
            let mut values = values.clone();
            values.extend((worlds.len() > 1).then(|| world.to_string()));
            let (conditions, strategy) = (options.conditions.clone(), options.strategy.strategy);
            let case = Case::on(Arc::clone(&chosen), values, conditions, strategy, seed)?;
            cases.push(Case { world: *world, ..case });
        }
    }
    Ok((axes, cases))
}

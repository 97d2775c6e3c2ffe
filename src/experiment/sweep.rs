//! Parameter sweeps: lists of values expand to one case per combination.

mod flags;

use std::collections::BTreeMap;
use std::sync::Arc;

use gossip_sim::simulator::experiment::script::{self, Step};
use serde::Deserialize;
use serde::de::value::{Error as DeError, MapDeserializer};

use super::case::{Backend, Case};
use super::error::{Error, FileError, InputKind, Limit};
use super::inputs::{self, Input, Inputs};
use super::scenario::{PROCESSES_DEFAULT, Scenario};
use super::timeline::Entry;
use super::topology::BuiltTopology;
use super::workload::{RegionSource, TableOptions};
use super::{gaps, memory};

/// The keys that [`Scenario::build_topology`] depends on.
const TOPOLOGY_KEYS: [&str; 13] = [
    "topology",
    "num-nodes",
    "undirected",
    "largest-piece",
    "separator",
    "columns",
    "map-column",
    "header",
    "encoding",
    "partners",
    "overlay",
    "graph-seed",
    "from",
];

/// The keys about messages and crashes, which a script replaces.
const SCRIPTED_KEYS: [&str; 6] = ["messages", "from", "interval", "warm-up", "settle", "churn"];

/// A key of a [`Scenario`] with one or more values. With several, it is an axis of the sweep.
#[derive(Debug)]
pub(super) struct Parameter {
    /// `limit.NAME` and `timing.NAME` set one limit or timing.
    pub(super) key: String,
    /// As written: they also label the cases in the results.
    pub(super) values: Vec<String>,
    /// The time of the event that it belongs to.
    pub(super) at: Option<String>,
}

impl Parameter {
    /// Checks each value separately, so that an error can be attributed to this key.
    pub(super) fn validate(&self) -> Result<(), FileError> {
        for value in &self.values {
            scenario(self.entries(value)).map_err(|error| FileError::InvalidValue {
                key: self.key.clone(),
                value: value.clone(),
                reason: error.to_string(),
            })?;
        }
        Ok(())
    }

    /// The entries of a scenario's map that set this parameter to `value`.
    fn entries(&self, value: &str) -> Vec<(String, String)> {
        let mut entries = match (self.key.as_str(), value) {
            ("topology", _) => flags::entries(value),
            // `false` leaves any key unset, so that a list can compare with and without it.
            // An unset `header` or `round-trip` would be detected instead.
            (key, "false") if !matches!(key, "header" | "round-trip") => return Vec::new(),
            (key, _) => match key.split_once('.') {
                Some((key, name)) => vec![(key.into(), format!("{name}={value}"))],
                None => vec![(key.into(), value.into())],
            },
        };
        entries.retain(|(key, value)| !is_removed_timing(key, value));
        entries.extend(self.at.iter().map(|at| ("at".into(), at.clone())));
        entries
    }

    /// How the results show `value`: as written, but a latency matrix on one line.
    fn label(&self, value: &str) -> String {
        if self.key != "regions" {
            return value.into();
        }
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        value.trim().lines().map(words).collect::<Vec<_>>().join(" / ")
    }

    fn is_axis(&self) -> bool {
        self.values.len() > 1
    }

    /// Its column name in the results.
    fn axis_name(&self) -> String {
        match &self.at {
            Some(at) => format!("{} at {at}", self.key),
            None => self.key.clone(),
        }
    }
}

/// Whether an entry sets a timing that had no effect, and that stored experiments may still name.
fn is_removed_timing(key: &str, value: &str) -> bool {
    key == "timing" && value.replace('_', "-").starts_with("repair-reply-interval=")
}

fn scenario(entries: Vec<(String, String)>) -> Result<Scenario, DeError> {
    Scenario::deserialize(MapDeserializer::new(entries.into_iter()))
}

/// All combinations of some parameters, on one backend or both.
#[derive(Debug, Default)]
pub(super) struct Sweep {
    pub(super) parameters: Vec<Parameter>,
    pub(super) backends: Vec<Backend>,
    /// The messages and events of every case, unless it is empty.
    pub(super) script: Arc<[Step]>,
}

impl Sweep {
    /// Sets the script, unless another key also decides the messages or events.
    pub(super) fn set_script(&mut self, script: &[Step]) -> Result<(), FileError> {
        let conflict = |key: &str| Err(FileError::ConflictsWithActions(key.into()));
        if self.backends != [Backend::Simulator] {
            return conflict("world");
        }

        for parameter in &self.parameters {
            let Parameter { key, values, at } = parameter;
            let is_event = |value: &String| {
                let timeline = scenario(parameter.entries(value)).unwrap_or_default().timeline;
                timeline.0.iter().any(|entry| matches!(entry, Entry::Incident(_)))
            };
            if SCRIPTED_KEYS.contains(&&**key) || at.is_some() || values.iter().any(is_event) {
                return conflict(key);
            }
        }

        if script::message_count(script) == 0 {
            return Err(FileError::ActionsWithoutMessage);
        }

        self.script = script.into();
        Ok(())
    }

    /// The names of the axes, in the order of [`Case::values`].
    pub(super) fn axes(&self) -> Vec<String> {
        let axes = self.parameters.iter().filter(|it| it.is_axis()).map(Parameter::axis_name);
        axes.chain((self.backends.len() > 1).then(|| "world".into())).collect()
    }

    /// The number of cases. The file's reader has checked that it does not overflow.
    pub(super) fn case_count(&self) -> usize {
        self.combination_count() * self.backends.len()
    }

    fn combination_count(&self) -> usize {
        self.parameters.iter().map(|parameter| parameter.values.len()).product()
    }

    /// A hash of everything in the experiment file that affects its runs. Results folders store
    /// it, so it must not change between releases.
    pub(super) fn hash(&self, seed: u64, seeds: u32, measures_hop_times: bool) -> String {
        let parameters: Vec<_> =
            self.parameters.iter().map(|it| (&it.key, &it.values, &it.at)).collect();
        let backends: Vec<String> = self.backends.iter().map(Backend::to_string).collect();
        let mut settings =
            serde_json::json!([parameters, backends, seed, seeds, measures_hop_times]);
        if !self.script.is_empty() {
            settings = serde_json::json!([settings, self.script]);
        }
        inputs::hash(settings.to_string().as_bytes())
    }

    /// Builds every case. The first parameter varies slowest, and the backend fastest. `locate`
    /// attributes an error to the file that the sweep came from.
    pub(super) fn cases(
        &self,
        seed: u64,
        inputs: &mut Inputs,
        locate: impl Fn(FileError) -> Error,
    ) -> Result<Vec<Case>, Error> {
        Limit::SettingBytes.check(self.setting_bytes()).map_err(&locate)?;
        let combinations = (0..self.combination_count()).map(|number| self.combination(number));
        let combinations = combinations.collect::<Result<Vec<_>, _>>().map_err(&locate)?;

        Limit::Nodes.check(generated_nodes(&combinations)).map_err(&locate)?;
        combinations.iter().try_for_each(|it| memory::check_early(&it.scenario))?;

        let mut cases = Vec::new();
        // Thousands of cases may share one topology.
        let mut topologies: BTreeMap<_, Arc<BuiltTopology>> = BTreeMap::new();
        let mut matrices = BTreeMap::new();
        for Combination { mut scenario, values, topology_key } in combinations {
            let topology_key = (topology_key, scenario.link_options());
            let topology = match topologies.get(&topology_key) {
                Some(topology) => Arc::clone(topology),
                None => Arc::new(load_topology(&scenario, inputs, seed)?),
            };
            topologies.insert(topology_key, Arc::clone(&topology));

            load_regions(&mut scenario, inputs, &mut matrices)?;
            gaps::check(&topology, &scenario.timeline, &scenario.workload)
                .or_else(|error| inputs.excuse(error.into()))?;

            for backend in &self.backends {
                let mut values = values.clone();
                values.extend((self.backends.len() > 1).then(|| backend.to_string()));
                let topology = Arc::clone(&topology);
                let scenario = scenario.clone();
                cases.push(Case::with_topology(topology, values, scenario, *backend, seed)?);
            }
        }
        Ok(cases)
    }

    /// The length of the keys and values of all cases together.
    fn setting_bytes(&self) -> u64 {
        let cases = self.case_count();
        let of = |Parameter { key, values, at }: &Parameter| {
            let shared = key.len() + at.as_ref().map_or(0, String::len);
            let once: usize = values.iter().map(|value| shared + value.len()).sum();
            once as u64 * (cases / values.len()) as u64
        };
        self.parameters.iter().map(of).sum()
    }

    fn combination(&self, number: usize) -> Result<Combination<'_>, FileError> {
        let mut entries = Vec::new();
        let mut values = Vec::new();
        let mut topology_key = Vec::new();
        let mut stride = self.combination_count();
        for parameter in &self.parameters {
            stride /= parameter.values.len();
            let value = &parameter.values[number / stride % parameter.values.len()];
            entries.extend(parameter.entries(value));
            values.extend(parameter.is_axis().then(|| parameter.label(value)));
            topology_key.extend(TOPOLOGY_KEYS.contains(&&*parameter.key).then_some(&**value));
        }

        match scenario(entries) {
            Ok(mut scenario) => {
                if !self.script.is_empty() {
                    scenario.messages = script::message_count(&self.script);
                    scenario.workload.script = Arc::clone(&self.script);
                }
                if self.backends.contains(&Backend::Processes) {
                    scenario.default_nodes = PROCESSES_DEFAULT;
                }
                Ok(Combination { scenario, values, topology_key })
            }
            Err(error) => Err(FileError::Conflict { values, reason: error.to_string() }),
        }
    }
}

/// One value of each parameter.
struct Combination<'a> {
    scenario: Scenario,
    /// The values of the axes.
    values: Vec<String>,
    /// The values that the topology depends on.
    topology_key: Vec<&'a str>,
}

/// The number of nodes in all generated topologies. A shared topology counts once.
fn generated_nodes(combinations: &[Combination<'_>]) -> u64 {
    let mut generated = BTreeMap::new();
    for Combination { scenario, topology_key, .. } in combinations {
        if !scenario.topology.is_file() {
            let nodes = scenario.num_nodes.unwrap_or(scenario.default_nodes);
            generated.insert(topology_key, u64::from(nodes));
        }
    }
    generated.values().sum()
}

/// Generates or reads the topology. It is unknown after an error that `inputs` tolerates.
fn load_topology(
    scenario: &Scenario,
    inputs: &mut Inputs,
    seed: u64,
) -> Result<BuiltTopology, Error> {
    let built = inputs.parse(|inputs, release| {
        let input = scenario.topology.file().map(|name| inputs.load(InputKind::Topology, name));
        scenario.build_topology_from(input.transpose()?, release, seed)
    })?;
    Ok(built.unwrap_or_else(|| BuiltTopology::unknown(&scenario.spreading)))
}

/// Reads the scenario's latency table. `matrices` caches the tables by file name and options.
fn load_regions(
    scenario: &mut Scenario,
    inputs: &mut Inputs,
    matrices: &mut BTreeMap<(String, TableOptions), RegionSource>,
) -> Result<(), Error> {
    scenario.workload.table_options.encoding = scenario.topology.encoding;
    if let Some(name) = scenario.workload.regions_file() {
        let key = (name.to_owned(), scenario.workload.table_options.clone());
        if !matrices.contains_key(&key) {
            let parsed = inputs.parse(|inputs, release| {
                let Input { path, bytes, .. } = inputs.load(InputKind::Regions, name)?;
                RegionSource::parse(path, bytes, &TableOptions { release, ..key.1.clone() })
            })?;
            matrices.insert(key.clone(), parsed.unwrap_or_else(|| RegionSource::File(name.into())));
        }
        scenario.workload.regions = Some(matrices[&key].clone());
    } else {
        inputs.parse(|_, release| {
            scenario.workload.table_options.release = release;
            scenario.workload.read_regions()
        })?;
    }
    Ok(())
}

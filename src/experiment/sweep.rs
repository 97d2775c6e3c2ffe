//! Parameter sweeps: lists of values expand to one case per combination.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Deserialize;
use serde::de::value::{Error as DeError, MapDeserializer};

use super::case::{Backend, Case};
use super::error::{Error, FileError};
use super::scenario::{self, Scenario};
use super::timeline;
use super::topology::BuiltTopology;

/// The most cases in one experiment.
const CASES_MAX: usize = 10_000;
/// The keys that [`Scenario::build_topology`] depends on.
const TOPOLOGY_KEYS: [&str; 8] = [
    "topology",
    "num-nodes",
    "undirected",
    "largest-piece",
    "partners",
    "overlay",
    "graph-seed",
    "from",
];

/// A key of a [`Scenario`] with one or more values. With several, it is an axis of the sweep.
#[derive(Debug)]
pub(super) struct Parameter {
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
            ("topology", _) => topology_entries(value),
            // `false` leaves any key unset, so that a list can compare with and without it.
            (_, "false") => return Vec::new(),
            (key, _) => vec![(key.into(), value.into())],
        };
        entries.extend(self.at.iter().map(|at| ("at".into(), at.clone())));
        entries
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

/// A topology may be followed by flags of `simulate`, as in `file:a.gml --undirected` or
/// `random 3 -n 50`, so that they can differ between the topologies of one list.
fn topology_entries(value: &str) -> Vec<(String, String)> {
    let (mut entries, mut topology) = (Vec::new(), Vec::new());
    let mut words = value.split_whitespace();
    while let Some(word) = words.next() {
        match flag(word) {
            None => topology.push(word),
            Some((key, Some(value))) => entries.push((key.into(), value.into())),
            Some((key @ ("undirected" | "largest-piece" | "heal"), None)) => {
                entries.push((key.into(), "true".into()));
            }
            Some((key, None)) => entries.push((key.into(), words.next().unwrap_or("").into())),
        }
    }
    entries.push(("topology".into(), topology.join(" ")));
    entries
}

/// The scenario key that a flag sets, and the value if it is part of the same word.
fn flag(word: &str) -> Option<(&str, Option<&str>)> {
    let Some(long) = word.strip_prefix("--") else {
        let short = [("-n", "num-nodes"), ("-m", "messages"), ("-r", "relays")];
        let (flag, key) = short.into_iter().find(|(flag, _)| word.starts_with(flag))?;
        let value = word[flag.len()..].trim_start_matches('=');
        return Some((key, Some(value).filter(|value| !value.is_empty())));
    };
    let (key, value) = long.split_once('=').map_or((long, None), |(key, value)| (key, Some(value)));
    let mut known = scenario::KEYS.into_iter().chain(timeline::fault_keys()).chain(["at"]);
    known.any(|known| known == key).then_some((key, value))
}

fn scenario(entries: Vec<(String, String)>) -> Result<Scenario, DeError> {
    Scenario::deserialize(MapDeserializer::new(entries.into_iter()))
}

/// All combinations of some parameters, on one backend or both.
#[derive(Debug)]
pub(super) struct Sweep {
    pub(super) parameters: Vec<Parameter>,
    pub(super) backends: Vec<Backend>,
}

impl Sweep {
    /// The names of the axes, in the order of [`Case::values`].
    pub(super) fn axes(&self) -> Vec<String> {
        let axes = self.parameters.iter().filter(|it| it.is_axis()).map(Parameter::axis_name);
        axes.chain((self.backends.len() > 1).then(|| "world".into())).collect()
    }

    /// Builds every case. The first parameter varies slowest, and the backend fastest. `locate`
    /// attributes a mistake to the file that the sweep came from.
    pub(super) fn cases(
        &self,
        seed: u64,
        locate: impl Fn(FileError) -> Error,
    ) -> Result<Vec<Case>, Error> {
        let lengths = self.parameters.iter().map(|parameter| parameter.values.len());
        let combinations = lengths.fold(1, usize::saturating_mul);
        let case_count = combinations.saturating_mul(self.backends.len());
        if case_count > CASES_MAX {
            return Err(locate(FileError::TooManyCases { cases: case_count, max: CASES_MAX }));
        }
        let mut cases = Vec::new();
        // Thousands of cases may share one topology.
        let mut topologies: BTreeMap<Vec<&str>, Arc<BuiltTopology>> = BTreeMap::new();
        for number in 0..combinations {
            let (mut entries, mut values, mut topology_key) = (Vec::new(), Vec::new(), Vec::new());
            let mut stride = combinations;
            for parameter in &self.parameters {
                stride /= parameter.values.len();
                let value = &parameter.values[number / stride % parameter.values.len()];
                entries.extend(parameter.entries(value));
                values.extend(parameter.is_axis().then(|| value.clone()));
                topology_key.extend(TOPOLOGY_KEYS.contains(&&*parameter.key).then_some(&**value));
            }
            let scenario = scenario(entries).map_err(|error| {
                locate(FileError::Conflict { values: values.clone(), reason: error.to_string() })
            })?;
            let topology = match topologies.get(&topology_key) {
                Some(topology) => Arc::clone(topology),
                None => Arc::new(scenario.build_topology(seed)?),
            };
            topologies.insert(topology_key, Arc::clone(&topology));
            for backend in &self.backends {
                let mut values = values.clone();
                values.extend((self.backends.len() > 1).then(|| backend.to_string()));
                let (topology, scenario) = (Arc::clone(&topology), scenario.clone());
                cases.push(Case::with_topology(topology, values, scenario, *backend, seed)?);
            }
        }
        Ok(cases)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topology_may_be_followed_by_flags() {
        let expected = scenario(vec![
            ("topology".into(), "random 3".into()),
            ("num-nodes".into(), "50".into()),
        ]);
        for text in ["random 3 -n 50", "random 3 -n50", "--num-nodes=50 random 3"] {
            assert_eq!(scenario(topology_entries(text)), expected, "{text}");
        }
        assert!(expected.is_ok());
        assert!(scenario(topology_entries("random 3 --bananas 2")).is_err());
    }
}

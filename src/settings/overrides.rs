//! `NAME=VALUE`: an override of one field of [`Limits`] or [`Timings`].
//!
//! The names are those of the fields, with hyphens. They are set through serde, so a new field
//! becomes an option automatically.

use std::time::Duration;

use gossip_protocol::{ConfigError, Limits, NodeOptions, Timing};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::value::{self, ValueError};

/// Why a set of limits cannot be used in a network.
#[derive(Debug)]
pub(crate) enum LimitsError {
    Config(ConfigError),
    /// Each sender needs a range of ids.
    IdRanges {
        ranges: usize,
        nodes: u32,
    },
}

/// All that `--timing` sets.
#[derive(Serialize, Deserialize)]
pub(crate) struct Timings {
    #[serde(flatten)]
    pub(crate) timing: Timing,
    pub(crate) discovery_time: Duration,
}

impl Default for Timings {
    fn default() -> Self {
        Self { timing: Timing::default(), discovery_time: NodeOptions::default().discovery_time }
    }
}

impl Timings {
    pub(crate) fn validate(&self) -> Result<(), ConfigError> {
        let most = NodeOptions::DISCOVERY_TIME_MAX;
        if self.discovery_time > most {
            return Err(ConfigError::TooLong {
                interval: "discovery_time",
                value: self.discovery_time,
                most,
            });
        }
        self.timing.validate()
    }
}

/// Returns `settings` with one `NAME=VALUE` applied.
pub(crate) fn apply<T: Serialize + DeserializeOwned>(
    settings: &T,
    change: &str,
) -> Result<T, ValueError> {
    let (name, text) = change.split_once('=').ok_or(ValueError::Override)?;
    let mut fields = fields(settings);
    let field = fields.get_mut(&name.replace('-', "_"));
    let field = field.ok_or_else(|| ValueError::UnknownName(name.into()))?;
    *field = if field.is_object() {
        json!(value::positive_time(text)?)
    } else {
        let number = text.replace('_', "").parse::<u64>().ok().filter(|number| *number > 0);
        json!(number.ok_or(ValueError::PositiveInteger)?)
    };
    serde_json::from_value(Value::Object(fields)).map_err(ValueError::Field)
}

/// Returns the fields of a struct by name.
pub(crate) fn fields(of: &impl Serialize) -> Map<String, Value> {
    match serde_json::to_value(of) {
        Ok(Value::Object(fields)) => fields,
        _ => Map::new(),
    }
}

/// Returns the fields that differ from their defaults.
pub(crate) fn changed<T: Serialize + Default>(settings: &T) -> Map<String, Value> {
    let defaults = fields(&T::default());
    fields(settings).into_iter().filter(|(name, value)| defaults[name] != *value).collect()
}

/// Validates limits for a network of `nodes` nodes.
pub(crate) fn check_limits(limits: &Limits, nodes: u32) -> Result<(), LimitsError> {
    limits.validate_for(nodes).map_err(LimitsError::Config)?;
    match limits.id_ranges_max {
        ranges if ranges < nodes as usize => Err(LimitsError::IdRanges { ranges, nodes }),
        _ => Ok(()),
    }
}

//! Parsing and display of strategy specifications, such as `mongering:mode=pull,round=50ms`.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use super::{ALL, Strategy};
use crate::config::{RoundPhase, StrategyChoice};
use crate::time::duration::parse_duration;

/// A strategy's name, parameters and constructor.
pub(super) struct Entry {
    pub(super) name: &'static str,
    pub(super) parameters: &'static [Parameter],
    /// Changes values that contradict each other to those that the strategy runs with.
    pub(super) reconcile: Option<fn(&mut [u32])>,
    /// Creates the strategy from its parameter values.
    pub(super) make: fn(&[u32], RoundPhase) -> Box<dyn Strategy>,
}

/// A strategy parameter. The strategy's module documents its meaning and its default.
pub(super) struct Parameter {
    pub(super) name: &'static str,
    pub(super) default: u32,
    pub(super) values: Values,
}

impl Parameter {
    fn described(&self) -> String {
        let Self { name, values, default } = self;
        format!("{name} {} (default {})", values.described(), values.text(*default))
    }
}

/// The stored value of a duration that the strategy chooses itself.
pub(super) const AUTO: u32 = 0;

/// The values that a parameter accepts. All are stored as `u32`.
pub(super) enum Values {
    /// An integer in this inclusive range.
    Numbers(u32, u32),
    /// A duration in this inclusive range of whole milliseconds.
    Times(u32, u32),
    /// The same, or `auto`, which is stored as [`AUTO`].
    TimesOrAuto(u32, u32),
    /// One of these names, stored as its index.
    Names(&'static [&'static str]),
}

impl Values {
    pub(super) const YES_OR_NO: Self = Self::Names(&["no", "yes"]);

    /// Parses a value. Returns `None` if it is invalid, out of range or would have to be rounded.
    fn read(&self, text: &str) -> Option<u32> {
        let within = |value: u32, min, max| (min..=max).contains(&value).then_some(value);
        match *self {
            Self::Numbers(min, max) => within(text.parse().ok()?, min, max),
            Self::Names(names) => {
                names.iter().position(|name| *name == text).and_then(|at| at.try_into().ok())
            }
            Self::TimesOrAuto(..) if text == "auto" => Some(AUTO),
            Self::Times(min, max) | Self::TimesOrAuto(min, max) => {
                let duration = parse_duration(text).ok()?;
                let value = u32::try_from(duration.as_millis()).ok()?;
                within(value, min, max).filter(|value| millis(*value) == duration)
            }
        }
    }

    /// Formats a value so that it parses back.
    fn text(&self, value: u32) -> String {
        match self {
            Self::Numbers(..) => value.to_string(),
            Self::TimesOrAuto(..) if value == AUTO => "auto".into(),
            Self::Times(..) | Self::TimesOrAuto(..) => match value.is_multiple_of(1_000) {
                true => format!("{}s", value / 1_000),
                false => format!("{value}ms"),
            },
            Self::Names(names) => names.get(value as usize).copied().unwrap_or_default().into(),
        }
    }

    /// Describes the accepted values, for help texts.
    fn described(&self) -> String {
        match *self {
            Self::Numbers(min, max) | Self::Times(min, max) => {
                format!("from {} to {}", self.text(min), self.text(max))
            }
            Self::TimesOrAuto(min, max) => format!("{} or auto", Self::Times(min, max).described()),
            Self::Names(names) => names.join(" or "),
        }
    }

    /// Describes the accepted values, for error messages.
    fn expected(&self) -> String {
        let values = self.described();
        match self {
            Self::Numbers(..) => format!("expected an integer {values}"),
            Self::Times(..) => {
                format!("expected a duration {values} in whole milliseconds, such as 250ms or 1.5s")
            }
            Self::TimesOrAuto(min, max) => {
                format!("{}, or auto", Self::Times(*min, *max).expected())
            }
            Self::Names(_) => format!("expected {values}"),
        }
    }
}

/// The error returned when parsing an invalid [`StrategyChoice`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StrategyError {
    /// The strategy name is unknown.
    #[error("unknown strategy {name:?}; expected one of {}", names())]
    Unknown {
        /// The rejected name.
        name: String,
    },
    /// The strategy has no such parameter.
    #[error("{strategy} has no parameter {text:?}; {}", described(strategy))]
    Parameter {
        /// The strategy's name.
        strategy: &'static str,
        /// The rejected parameter name.
        text: String,
    },
    /// A parameter's value is invalid or out of range.
    #[error("invalid value {text:?} for {parameter}; {}", expected(strategy, parameter))]
    Value {
        /// The strategy's name.
        strategy: &'static str,
        /// The parameter's name.
        parameter: &'static str,
        /// The rejected value.
        text: String,
    },
}

impl StrategyChoice {
    /// Creates one node's instance of the strategy.
    pub(crate) fn make(&self, phase: RoundPhase) -> Box<dyn Strategy> {
        (self.entry().make)(&self.values[..self.entry().parameters.len()], phase)
    }

    /// Returns whether nodes contact a partner every round, even with no message to spread.
    #[must_use]
    pub fn calls_at_rest(&self) -> bool {
        self.make(RoundPhase::default()).calls_at_rest()
    }

    /// Returns whether the strategy adapts its routes based on earlier messages.
    #[must_use]
    pub fn learns(&self) -> bool {
        self.make(RoundPhase::default()).learns()
    }

    /// Returns the round length, if the strategy has a `round` parameter.
    #[must_use]
    pub fn round(&self) -> Option<Duration> {
        let parameters = self.entry().parameters.iter().zip(self.values);
        let mut rounds = parameters.filter(|(parameter, _)| parameter.name == "round");
        rounds.next().map(|(_, millis)| Duration::from_millis(millis.into()))
    }

    /// Describes each parameter, for example `fanout from 1 to 1000 (default 3)`.
    #[must_use]
    pub fn parameters(&self) -> Vec<String> {
        self.entry().parameters.iter().map(Parameter::described).collect()
    }

    /// Returns a specification with the values that it runs with, if they differ from the given
    /// ones: `mesh:low=10` runs as `mesh:low=6`, because `low` cannot exceed `degree`.
    #[must_use]
    pub fn corrected(text: &str) -> Option<String> {
        let choice: Self = text.parse().ok()?;
        let (name, parameters) = text.split_once(':')?;
        let correct = |given: &str| {
            let (key, value) = given.split_once('=')?;
            let mut all = choice.entry().parameters.iter().zip(choice.values);
            let (Parameter { values, .. }, used) = all.find(|(it, _)| it.name == key)?;
            (values.read(value) != Some(used)).then(|| format!("{key}={}", values.text(used)))
        };
        let parts = parameters.split(',').map(|given| correct(given).unwrap_or(given.into()));
        let corrected = format!("{name}:{}", parts.collect::<Vec<_>>().join(","));
        (corrected != text).then_some(corrected)
    }

    fn entry(&self) -> &'static Entry {
        ALL[usize::from(self.strategy)]
    }

    fn by_default(strategy: u8) -> Self {
        let mut choice = Self { strategy, values: Default::default() };
        let parameters = choice.entry().parameters;
        for (value, parameter) in choice.values.iter_mut().zip(parameters) {
            *value = parameter.default;
        }
        choice
    }
}

impl Default for StrategyChoice {
    /// Returns `flood`.
    fn default() -> Self {
        Self::by_default(0)
    }
}

impl FromStr for StrategyChoice {
    type Err = StrategyError;

    fn from_str(text: &str) -> Result<Self, StrategyError> {
        let (name, parameters) = text.split_once(':').unwrap_or((text, ""));
        let found = (0..).zip(ALL).find(|(_, entry)| entry.name.eq_ignore_ascii_case(name));
        let (strategy, entry) =
            found.ok_or_else(|| StrategyError::Unknown { name: name.into() })?;
        let mut choice = Self::by_default(strategy);
        for text in parameters.split(',').filter(|text| !text.is_empty()) {
            let (key, value) = text.split_once('=').unwrap_or((text, ""));
            let at = entry.parameters.iter().position(|parameter| parameter.name == key);
            let unknown = || StrategyError::Parameter { strategy: entry.name, text: key.into() };
            let at = at.ok_or_else(unknown)?;
            let Parameter { name, values, .. } = &entry.parameters[at];
            let refused = || StrategyError::Value {
                strategy: entry.name,
                parameter: name,
                text: value.into(),
            };
            choice.values[at] = values.read(value).ok_or_else(refused)?;
        }
        if let Some(reconcile) = entry.reconcile {
            reconcile(&mut choice.values[..entry.parameters.len()]);
        }
        Ok(choice)
    }
}

impl fmt::Display for StrategyChoice {
    /// Writes the specification in a form that parses back. It has every parameter except those
    /// that are `auto`, a value that nodes of release 577b404 would reject. The alternate form,
    /// `{:#}`, has those too.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.entry().name)?;
        let all = self.entry().parameters.iter().zip(self.values);
        let shows_auto = f.alternate();
        let shown = all.filter(|(parameter, value)| {
            shows_auto || !matches!((&parameter.values, *value), (Values::TimesOrAuto(..), AUTO))
        });
        for (at, (parameter, value)) in shown.enumerate() {
            let value = parameter.values.text(value);
            write!(f, "{}{}={value}", if at == 0 { ':' } else { ',' }, parameter.name)?;
        }
        Ok(())
    }
}

impl From<StrategyChoice> for String {
    fn from(choice: StrategyChoice) -> Self {
        choice.to_string()
    }
}

impl TryFrom<String> for StrategyChoice {
    type Error = StrategyError;

    fn try_from(text: String) -> Result<Self, StrategyError> {
        text.parse()
    }
}

/// Converts the stored value of a duration parameter.
pub(super) fn millis(value: u32) -> Duration {
    Duration::from_millis(value.into())
}

fn names() -> String {
    ALL.map(|entry| entry.name).join(", ")
}

/// Lists a strategy's parameters, for error messages.
fn described(strategy: &str) -> String {
    let parameters = parameters_of(strategy);
    if parameters.is_empty() {
        return "it takes none".into();
    }
    let described: Vec<String> = parameters.iter().map(Parameter::described).collect();
    format!("it takes {}", described.join(", "))
}

/// Describes the values of one parameter, for error messages.
fn expected(strategy: &str, name: &str) -> String {
    let parameter = parameters_of(strategy).iter().find(|parameter| parameter.name == name);
    parameter.map_or_else(|| described(strategy), |parameter| parameter.values.expected())
}

fn parameters_of(strategy: &str) -> &'static [Parameter] {
    let entry = ALL.into_iter().find(|entry| entry.name == strategy);
    entry.map_or(&[], |entry| entry.parameters)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_displayed_strategy_parses_back() {
        let mongering =
            "mongering:mode=pull,stop=counter,feedback=yes,digest=no,k=2,round=2s".to_owned();
        for (text, whole) in [
            ("flood", "flood"),
            ("push", "push:fanout=3"),
            ("push:", "push:fanout=3"),
            ("push:fanout=8", "push:fanout=8"),
            ("mongering:k=2,mode=pull,round=2000ms", &mongering),
            ("tree:graft-timeout=auto", "tree:prune-after=1,optimisation=0,roots=shared"),
            (
                "tree:graft-retry=1s",
                "tree:prune-after=1,graft-retry=1s,optimisation=0,roots=shared",
            ),
            ("mesh:low=10,high=3", "mesh:degree=6,low=6,high=6,lazy=6,heartbeat=1s"),
            ("mesh:degree=2", "mesh:degree=2,low=2,high=12,lazy=6,heartbeat=1s"),
        ] {
            let choice: StrategyChoice = text.parse().unwrap();
            assert_eq!(choice.to_string(), whole);
            assert_eq!(whole.parse(), Ok(choice));
        }
        assert_eq!(StrategyChoice::default().to_string(), "flood");
    }

    #[test]
    fn only_values_that_are_not_used_are_corrected() {
        let corrected = StrategyChoice::corrected("mesh:low=10,heartbeat=1000ms,high=3");
        assert_eq!(corrected.as_deref(), Some("mesh:low=6,heartbeat=1000ms,high=6"));
        for text in ["mesh", "mesh:", "mesh:degree=2", "mesh:low=10,degree=10", "ring:low=10"] {
            assert_eq!(StrategyChoice::corrected(text), None, "{text}");
        }
    }

    #[test]
    fn durations_use_the_common_syntax() {
        for (text, shown) in [
            ("1.5s", "1500ms"),
            ("1.001s", "1001ms"),
            ("0.5min", "30s"),
            ("1min", "60s"),
            ("1000us", "1ms"),
            ("+5ms", "5ms"),
        ] {
            let choice: StrategyChoice = format!("mongering:round={text}").parse().unwrap();
            assert_eq!(choice.round(), parse_duration(text).ok());
            assert!(choice.to_string().ends_with(&format!("round={shown}")), "{choice}");
        }
    }

    #[test]
    fn every_whole_millisecond_parses_exactly() {
        let values = Values::Times(1, 60_000);
        for ms in 1..=60_000 {
            let seconds = format!("{}.{:03}s", ms / 1_000, ms % 1_000);
            for text in [format!("{ms}ms"), seconds, values.text(ms)] {
                assert_eq!(values.read(&text), Some(ms), "{text}");
            }
        }
    }

    #[test]
    fn an_error_names_the_input_and_the_alternatives() {
        let rejects = |text: &str, fragments: &[&str]| {
            let error = text.parse::<StrategyChoice>().unwrap_err().to_string();
            assert!(fragments.iter().all(|fragment| error.contains(fragment)), "{error}");
        };
        rejects("shout", &["\"shout\"", "flood, push"]);
        rejects("flood:x=1", &["flood", "\"x\"", "none"]);
        rejects("push:fan=1", &["\"fan\"", "fanout from 1 to 1000 (default 3)"]);
        rejects("mongering:mode=x", &["\"x\"", "mode", "push or pull or push-pull"]);
        for value in ["0", "1001", "many", "", "-1"] {
            let quoted = format!("{value:?}");
            rejects(&format!("push:fanout={value}"), &[&quoted, "fanout", "1 to 1000"]);
        }
        // The last one is 2³² + 100 ms, which must not wrap around.
        for value in ["0ms", "61s", "1", "1m", "ms", "1.5ms", "500us", "60.0005s", "4294967396ms"] {
            let fragments = [value, "round", "1ms to 60s", "whole milliseconds"];
            rejects(&format!("mongering:round={value}"), &fragments);
        }
    }
}

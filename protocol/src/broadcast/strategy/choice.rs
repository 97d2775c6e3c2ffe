//! Parsing and display of strategy specifications, such as `mongering:mode=pull,round=50ms`.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use super::registry::{self, Entry};
use super::settings::{Parameter, ROUND_DEFAULT, ROUND_MAX, Settings, UNSET, Values, millis};
use super::{Context, CopyKind, Message, Strategy};
use crate::config::{PARAMETERS_MAX, RoundPhase, StrategyChoice};
use crate::datagram::extension::StrategyTag;
use crate::ids::link::LinkId;

/// The value of `StrategyChoice::strategy`, normally an index into the registry, that marks a
/// strategy that this program lacks. `values[0]` then holds the index under which the registry
/// keeps the specification text.
const UNAVAILABLE: u8 = u8::MAX;
/// The maximum length of an unavailable strategy's specification. Every valid specification is
/// shorter.
const TEXT_BYTES_MAX: usize = 1_024;

/// Names from the literature, and the built-in strategy that each stands for.
const SYNONYMS: [(&str, &str); 7] = [
    ("pull", "mongering:mode=pull"),
    ("plumtree", "tree"),
    ("gossipsub", "mesh"),
    ("floodsub", "flood"),
    ("flooding", "flood"),
    ("rumor-mongering", "mongering"),
    ("rumour-mongering", "mongering"),
];

/// The error returned when parsing an invalid [`StrategyChoice`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StrategyError {
    /// The strategy name is unknown.
    #[error("unknown strategy {name:?}; {}", alternatives(name))]
    Unknown {
        /// The rejected name.
        name: String,
    },
    /// The strategy has no such parameter.
    #[error("{strategy} has no parameter {text:?}; {}", describe(strategy))]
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
    /// Parses a specification that another program may have written, for example in a record.
    ///
    /// If this program lacks the strategy or rejects its parameters, the result is a placeholder
    /// that displays and serializes as `text`, and is not [available](Self::is_available). A node
    /// that is given a placeholder relays nothing, and leaves all messages to repair.
    ///
    /// # Errors
    ///
    /// Fails like [`FromStr`] if no program could have written the text, or if this process has
    /// made placeholders for 1,024 other texts.
    pub fn from_stored(text: &str) -> Result<Self, StrategyError> {
        text.parse().or_else(|error| {
            let is_plausible = text.len() <= TEXT_BYTES_MAX
                && registry::is_name(text.split(':').next().unwrap_or_default())
                && text.chars().all(|c| c.is_ascii_alphanumeric() || ":,=.-".contains(c));
            if !is_plausible {
                return Err(error);
            }
            let mut values = [0; PARAMETERS_MAX];
            values[0] = registry::keep_unavailable(text).ok_or(error)?;
            Ok(Self { strategy: UNAVAILABLE, values })
        })
    }

    /// Returns whether this program can run the strategy, which is false only for a placeholder
    /// from [`from_stored`](Self::from_stored).
    #[must_use]
    pub fn is_available(&self) -> bool {
        self.entry().is_some()
    }

    /// Returns whether the strategy is built in, so that every program has it without registering
    /// it.
    #[must_use]
    pub fn is_built_in(&self) -> bool {
        registry::is_built_in(self.strategy)
    }

    /// Returns the strategy's name, without parameters.
    #[must_use]
    pub fn name(&self) -> &'static str {
        let stored = || registry::unavailable(self.values[0]).split(':').next().unwrap_or_default();
        self.entry().map_or_else(stored, |entry| entry.factory.name)
    }

    /// Returns a one-line description of the strategy, which is empty if it is not available.
    #[must_use]
    pub fn summary(&self) -> &'static str {
        self.entry().map_or("", |entry| entry.factory.summary)
    }

    /// Returns whether the strategy polls when idle: nodes contact a partner every round, even with
    /// no message to spread.
    #[must_use]
    pub fn calls_at_rest(&self) -> bool {
        self.instantiate(RoundPhase::default()).polls_when_idle()
    }

    /// Returns whether the strategy runs a timer from the node's start on. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn is_periodic(&self) -> bool {
        self.instantiate(RoundPhase::default()).deadline().is_some()
    }

    /// Returns whether the strategy adapts its routes based on earlier messages.
    #[must_use]
    pub fn learns(&self) -> bool {
        self.instantiate(RoundPhase::default()).learns_routes()
    }

    /// Returns whether the strategy [pushes medium payloads](Strategy::pushes_payloads) whole.
    #[must_use]
    pub fn pushes_payloads(&self) -> bool {
        self.instantiate(RoundPhase::default()).pushes_payloads()
    }

    /// Returns the round length, if the strategy has a `round` parameter.
    #[must_use]
    pub fn round(&self) -> Option<Duration> {
        if self.default_round_index().is_some() {
            return Some(ROUND_DEFAULT);
        }

        let is_round = |it: &Parameter| {
            it.name == "round" && (self.is_built_in() || matches!(it.values, Values::Durations(..)))
        };
        let (_, value) = self.settings().find(|(parameter, _)| is_round(parameter))?;
        (value > 0).then(|| millis(value))
    }

    /// Replaces a built-in strategy's `round=auto` with 100 ms, or with `at_least` if that is
    /// longer, up to a minute. A node does not know the longest RTT of its network, and takes
    /// 100 ms. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn with_default_round(mut self, at_least: Duration) -> Self {
        if let Some(index) = self.default_round_index() {
            let round = at_least.clamp(ROUND_DEFAULT, ROUND_MAX);
            self.values[index] = round.as_nanos().div_ceil(1_000_000) as u32;
        }
        self
    }

    /// Returns the position of `round`, if it is `auto` in a built-in strategy.
    fn default_round_index(&self) -> Option<usize> {
        let index = self.settings().position(|(it, value)| it.name == "round" && value == UNSET);
        index.filter(|_| self.is_built_in())
    }

    /// Describes each parameter, for example `fanout from 1 to 1000 (default 3)`.
    #[must_use]
    pub fn parameters(&self) -> Vec<String> {
        self.settings().map(|(parameter, _)| parameter.describe()).collect()
    }

    /// Returns the meaning of each parameter, which may be empty. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn meanings(&self) -> Vec<&'static str> {
        self.settings().map(|(parameter, _)| parameter.about).collect()
    }

    /// Describes the parameters as the fields of a form. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn fields(&self) -> impl serde::Serialize + use<> {
        self.settings().map(|(parameter, value)| parameter.field(value)).collect::<Vec<_>>()
    }

    /// Returns the specification with its effective values, if they differ from those in `text`.
    /// For example, `mesh:low=10` runs as `mesh:low=6`, because `low` cannot exceed `degree`.
    #[must_use]
    pub fn corrected(text: &str) -> Option<String> {
        let choice: Self = text.parse().ok()?;
        let (name, parameters) = text.split_once(':')?;
        let correct = |given: &str| {
            let (key, value) = given.split_once('=')?;
            let (Parameter { values, .. }, used) =
                choice.settings().find(|(it, _)| it.name == key)?;
            (values.read(value) != Some(used)).then(|| format!("{key}={}", values.text(used)))
        };
        let parts = parameters.split(',').map(|given| correct(given).unwrap_or(given.into()));
        let corrected = format!("{name}:{}", parts.collect::<Vec<_>>().join(","));
        (corrected != text).then_some(corrected)
    }

    /// Creates one node's instance of the strategy.
    pub(crate) fn instantiate(&self, phase: RoundPhase) -> Box<dyn Strategy> {
        let Some(entry) = self.entry() else { return Box::new(Unavailable) };
        (entry.factory.build)(&mut Settings::reading(&entry.parameters, self.values, phase))
    }

    /// Returns the tag that identifies the strategy in its custom signals.
    pub(crate) fn tag(&self) -> Option<StrategyTag> {
        self.entry().map(|entry| entry.tag)
    }

    /// Returns the strategy at this index of the registry, with its effective defaults.
    pub(super) fn with_defaults(strategy: u8) -> Self {
        Self::declared(strategy).reconciled()
    }

    /// Returns the strategy with its declared defaults, which may still contradict each other.
    fn declared(strategy: u8) -> Self {
        let mut choice = Self { strategy, values: Default::default() };
        for (index, (parameter, _)) in choice.settings().enumerate() {
            choice.values[index] = parameter.default;
        }
        choice
    }

    /// Replaces values that contradict each other with those that the strategy runs with.
    fn reconciled(self) -> Self {
        let Some(entry) = self.entry() else { return self };
        let mut settings = Settings::reading(&entry.parameters, self.values, RoundPhase::default());
        // The factory clamps the values as it reads them. The strategy that it builds is not
        // needed.
        (entry.factory.build)(&mut settings);
        Self { values: settings.values, ..self }
    }

    fn entry(&self) -> Option<&'static Entry> {
        registry::entry(self.strategy)
    }

    /// Returns each parameter with its value.
    fn settings(&self) -> impl Iterator<Item = (&'static Parameter, u32)> + use<> {
        self.entry().into_iter().flat_map(|entry| &entry.parameters).zip(self.values)
    }
}

/// Stands in for a strategy that this program lacks.
#[derive(Debug)]
struct Unavailable;

impl Strategy for Unavailable {
    fn on_publish(&mut self, _: &mut Context<'_>, _: &Message<'_>) {}

    fn on_copy(&mut self, _: &mut Context<'_>, _: &Message<'_>, _: LinkId, _: CopyKind) {}
}

impl Default for StrategyChoice {
    /// Returns `flood`.
    fn default() -> Self {
        Self { strategy: 0, values: Default::default() }
    }
}

impl FromStr for StrategyChoice {
    type Err = StrategyError;

    fn from_str(text: &str) -> Result<Self, StrategyError> {
        let (name, parameters) = text.split_once(':').unwrap_or((text, ""));
        let found = registry::entries().find(|(_, it)| it.factory.name.eq_ignore_ascii_case(name));
        let (strategy, entry) =
            found.ok_or_else(|| StrategyError::Unknown { name: name.into() })?;

        let mut choice = Self::declared(strategy);
        let strategy = entry.factory.name;
        for text in parameters.split(',').filter(|text| !text.is_empty()) {
            let (key, value) = text.split_once('=').unwrap_or((text, ""));
            let index = entry.parameters.iter().position(|parameter| parameter.name == key);
            let unknown = || StrategyError::Parameter { strategy, text: key.into() };
            let index = index.ok_or_else(unknown)?;

            let Parameter { name, values, .. } = &entry.parameters[index];
            let refused = || StrategyError::Value { strategy, parameter: name, text: value.into() };
            choice.values[index] = values.read(value).ok_or_else(refused)?;
        }

        Ok(choice.reconciled())
    }
}

impl fmt::Display for StrategyChoice {
    /// Writes the specification in a form that parses back. It has every parameter except the
    /// defaults that an earlier release would reject: `auto`, `none`, and `fanout=1` of `mongering`. The
    /// alternate form, `{:#}`, includes those.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.is_available() {
            return f.write_str(registry::unavailable(self.values[0]));
        }
        f.write_str(self.name())?;
        let shows_all = f.alternate();
        let shown = self.settings().filter(|(it, value)| shows_all || !it.is_omitted(*value));
        for (index, (Parameter { name, values, .. }, value)) in shown.enumerate() {
            write!(f, "{}{name}={}", if index == 0 { ':' } else { ',' }, values.text(value))?;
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

/// Says what to write instead of an unknown strategy.
fn alternatives(unknown: &str) -> String {
    let synonym = SYNONYMS.iter().find(|(name, _)| name.eq_ignore_ascii_case(unknown));
    if let Some((_, ours)) = synonym {
        return format!("did you mean {ours}?");
    }

    let names = Vec::from_iter(registry::entries().map(|(_, entry)| entry.factory.name));
    format!(
        "expected one of {} (a custom strategy is known only to the program that registers it)",
        names.join(", ")
    )
}

/// Lists a strategy's parameters, for error messages.
fn describe(strategy: &str) -> String {
    let parameters = parameters_of(strategy);
    if parameters.is_empty() {
        return "it takes none".into();
    }
    let described: Vec<String> = parameters.iter().map(Parameter::describe).collect();
    format!("it takes {}", described.join(", "))
}

/// Describes the values of one parameter, for error messages.
fn expected(strategy: &str, name: &str) -> String {
    let parameter = parameters_of(strategy).iter().find(|parameter| parameter.name == name);
    parameter.map_or_else(|| describe(strategy), |parameter| parameter.values.expected())
}

fn parameters_of(strategy: &str) -> &'static [Parameter] {
    let entry = registry::entries().find(|(_, entry)| entry.factory.name == strategy);
    entry.map_or(&[], |(_, entry)| &entry.parameters)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::duration::parse_duration;

    #[test]
    fn display_round_trips() {
        let mongering =
            "mongering:mode=pull,stop=counter,feedback=yes,digest=no,k=2,round=2s".to_owned();
        for (text, whole) in [
            ("flood", "flood"),
            ("push", "push:fanout=3"),
            ("push:", "push:fanout=3"),
            ("flood:ttl=none", "flood"),
            ("flood:ttl=4", "flood:ttl=4"),
            ("push:ttl=4", "push:fanout=3,ttl=4"),
            ("push-pull", "push-pull:counter=3"),
            ("push:fanout=8", "push:fanout=8"),
            ("mongering:k=2,mode=pull,round=2000ms", &mongering),
            ("mongering:k=2,mode=pull,round=2s,fanout=1", &mongering),
            ("mongering:fanout=2,k=2,mode=pull,round=2s", &format!("{mongering},fanout=2")),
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
    fn corrects_only_clamped_values() {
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
    fn only_a_default_round_is_lengthened() {
        let round = |text: &str, micros| {
            let choice: StrategyChoice = text.parse().unwrap();
            Some(choice.with_default_round(Duration::from_micros(micros)).round()?.as_millis())
        };
        assert_eq!(round("mongering", 4_000), Some(100));
        assert_eq!(round("push-pull", 400_001), Some(401));
        assert_eq!(round("push-pull", 90_000_000), Some(60_000));
        assert_eq!(round("mongering:round=100ms", 400_000), Some(100));
        assert_eq!(round("push", 400_000), None);
    }

    #[test]
    fn unavailable_strategy_keeps_text() {
        for text in ["shout", "shout:volume=11,p=0.5", "push:depth=2"] {
            let choice = StrategyChoice::from_stored(text).unwrap();
            assert!(!choice.is_available() && !choice.is_built_in());
            assert_eq!((choice.to_string(), text.starts_with(choice.name())), (text.into(), true));
            assert_eq!(StrategyChoice::from_stored(text), Ok(choice));
            assert!(text.parse::<StrategyChoice>().is_err());
        }
        assert_eq!(StrategyChoice::from_stored("push"), "push".parse());
        for text in ["", "a b", "shout:\x1b[2J", &format!("shout:{}", "x".repeat(TEXT_BYTES_MAX))] {
            assert!(StrategyChoice::from_stored(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn synonyms_get_advice_that_parses() {
        for (name, ours) in SYNONYMS {
            let error = name.to_uppercase().parse::<StrategyChoice>().unwrap_err().to_string();
            assert!(error.contains(ours) && !error.contains("custom"), "{error}");
            assert!(ours.parse::<StrategyChoice>().is_ok(), "{ours}");
        }
    }

    #[test]
    fn errors_name_input_and_alternatives() {
        let rejects = |text: &str, fragments: &[&str]| {
            let error = text.parse::<StrategyChoice>().unwrap_err().to_string();
            assert!(fragments.iter().all(|fragment| error.contains(fragment)), "{error}");
        };
        rejects("shout", &["\"shout\"", "flood, push"]);
        rejects("flood:x=1", &["flood", "\"x\"", "ttl"]);
        rejects("flood:ttl=0", &["\"0\"", "ttl", "1 to 1000 or none"]);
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

//! Typed strategy parameters: their declaration, and the text form of their values.

use std::ops::RangeInclusive;
use std::time::Duration;

use serde::Serialize;

use crate::config::{PARAMETERS_MAX, RoundPhase};
use crate::time::duration::parse_duration;

/// The round of a built-in strategy whose `round` is `auto`.
pub(super) const ROUND_DEFAULT: Duration = Duration::from_millis(100);
/// The longest round of a built-in strategy.
pub(super) const ROUND_MAX: Duration = Duration::from_secs(60);
/// The highest hop limit. A copy carries a path of at most 1,024 hops.
const TTL_MAX: u32 = 1_000;

/// The settings from which a [`Factory`](super::Factory) builds a strategy.
///
/// Reading a parameter also declares it. On registration the factory runs once with the defaults,
/// and the names, types and ranges that it reads become the strategy's syntax and help text. So a
/// factory must read all its parameters every time, each once, and at most [`PARAMETERS_MAX`].
///
/// ```
/// # use std::time::Duration;
/// # use gossip_protocol::strategy::Settings;
/// #[derive(Clone, Copy)]
/// enum Mode { Push, Pull }
///
/// # fn build(settings: &mut Settings<'_>) {
/// let ms = Duration::from_millis;
/// let fanout: u32 = settings.integer("fanout", 3, 1..=100);
/// let round: Duration = settings.duration("round", ms(100), ms(1)..=ms(60_000));
/// let feedback: bool = settings.boolean("feedback", true);
/// let mode: Mode = settings.choice("mode", [("push", Mode::Push), ("pull", Mode::Pull)]);
/// # }
/// ```
#[derive(Debug)]
pub struct Settings<'a> {
    mode: Mode<'a>,
    /// The value of each parameter, in the order of declaration and encoded as `Values` describes.
    pub(super) values: [u32; PARAMETERS_MAX],
    phase: RoundPhase,
    /// The meaning of the next parameter.
    about: &'static str,
}

#[derive(Debug)]
enum Mode<'a> {
    /// On registration: each read appends its parameter to this list, and returns the default.
    Declaring(&'a mut Vec<Parameter>),
    /// After registration: each read finds its parameter in this list, and returns the value.
    Reading(&'a [Parameter]),
}

impl<'a> Settings<'a> {
    /// Creates settings that yield the defaults, and append each parameter that is read to
    /// `declared`.
    pub(super) fn declaring(declared: &'a mut Vec<Parameter>) -> Self {
        let values = [0; PARAMETERS_MAX];
        Self { mode: Mode::Declaring(declared), values, phase: RoundPhase::default(), about: "" }
    }

    pub(super) fn reading(
        parameters: &'a [Parameter],
        values: [u32; PARAMETERS_MAX],
        phase: RoundPhase,
    ) -> Self {
        Self { mode: Mode::Reading(parameters), values, phase, about: "" }
    }

    /// Says in a few words what the next parameter means, for the help and the playground. Not a
    /// stable API.
    #[doc(hidden)]
    pub fn about(&mut self, meaning: &'static str) -> &mut Self {
        self.about = meaning;
        self
    }

    /// Reads an integer within `range`.
    pub fn integer(&mut self, name: &'static str, default: u32, range: RangeInclusive<u32>) -> u32 {
        self.read(name, Some(default), || Some(Values::Integers(*range.start(), *range.end())))
    }

    /// Like [`Settings::integer`], for a parameter that earlier releases lack. A specification
    /// omits its default, so that those releases can read it, and stored results keep their names.
    pub(super) fn added_integer(
        &mut self,
        name: &'static str,
        default: u32,
        range: RangeInclusive<u32>,
    ) -> u32 {
        let value = self.integer(name, default, range);
        if let Mode::Declaring(declared) = &mut self.mode
            && let Some(parameter) = declared.last_mut()
        {
            parameter.is_added = true;
        }
        value
    }

    /// Reads `ttl`, the most links that a copy may cross, or `None` for the default, `none`.
    pub(super) fn ttl(&mut self) -> Option<u32> {
        let values = || Some(Values::IntegersOrNone(1, TTL_MAX));
        let ttl = self.about("most hops that a copy travels").read("ttl", Some(UNSET), values);
        (ttl != UNSET).then_some(ttl)
    }

    /// Reads `round`. For the default, `auto`, see [`StrategyChoice::with_default_round`].
    ///
    /// [`StrategyChoice::with_default_round`]: super::StrategyChoice::with_default_round
    pub(super) fn round(&mut self) -> Duration {
        self.about("time between contacts; auto is 100ms or 2 RTTs")
            .duration_or_auto("round", Duration::from_millis(1)..=ROUND_MAX)
            .unwrap_or(ROUND_DEFAULT)
    }

    /// Reads a number from 0 to 1, such as a probability, written as `0.25` or `25%`. It has at
    /// most six decimal places, to which the default is rounded.
    pub fn fraction(&mut self, name: &'static str, default: f64) -> f64 {
        let default = (0.0..=1.0).contains(&default).then(|| (default * ONE).round() as u32);
        f64::from(self.read(name, default, || Some(Values::Fractions))) / ONE
    }

    /// Reads a duration within `range`, written as `250ms` or `1.5s`. The value, the default and
    /// the bounds are whole milliseconds, up to 49 days.
    ///
    /// If a duration is called `round`, measurements count aligned rounds of that length.
    pub fn duration(
        &mut self,
        name: &'static str,
        default: Duration,
        range: RangeInclusive<Duration>,
    ) -> Duration {
        let values =
            || Some(Values::Durations(whole_millis(*range.start())?, whole_millis(*range.end())?));
        millis(self.read(name, whole_millis(default), values))
    }

    /// Reads a duration within `range`, which must not include zero, or `None` for the default,
    /// `auto`. Use it for a time that the strategy can estimate.
    pub fn duration_or_auto(
        &mut self,
        name: &'static str,
        range: RangeInclusive<Duration>,
    ) -> Option<Duration> {
        let values = || {
            let min = whole_millis(*range.start()).filter(|min| *min != UNSET)?;
            Some(Values::DurationsOrAuto(
                min,
                whole_millis(*range.end()).filter(|max| min <= *max)?,
            ))
        };
        Some(self.read(name, Some(UNSET), values)).filter(|value| *value != UNSET).map(millis)
    }

    /// Reads `yes` or `no`.
    pub fn boolean(&mut self, name: &'static str, default: bool) -> bool {
        self.read(name, Some(default.into()), || Some(Values::Names(vec!["no", "yes"]))) == 1
    }

    /// Reads one of the names in `choices`, and returns its value. The first is the default.
    pub fn choice<T: Copy, const N: usize>(
        &mut self,
        name: &'static str,
        choices: [(&'static str, T); N],
    ) -> T {
        const { assert!(N > 0, "a choice needs at least one value") };
        let names = || Some(Values::Names(choices.iter().map(|(name, _)| *name).collect()));
        choices.get(self.read(name, Some(0), names) as usize).unwrap_or(&choices[0]).1
    }

    /// Reads an integer within `range`, and then clamps it to `consistent`, which may depend on
    /// other parameters. If clamping changes the value, the user is warned, and results show the
    /// clamped value.
    pub fn integer_clamped(
        &mut self,
        name: &'static str,
        default: u32,
        range: RangeInclusive<u32>,
        consistent: RangeInclusive<u32>,
    ) -> u32 {
        let clamp = |value: u32, to: &RangeInclusive<u32>| value.max(*to.start()).min(*to.end());
        let value = clamp(clamp(self.integer(name, default, range.clone()), &consistent), &range);
        if let Some(stored) = self.index_of(name).and_then(|index| self.values.get_mut(index)) {
            *stored = value;
        }
        value
    }

    /// Returns when rounds begin in this network, for [`Rounds`](super::Rounds).
    #[must_use]
    pub fn round_phase(&self) -> RoundPhase {
        self.phase
    }

    /// Declares a parameter or reads its stored value, depending on the mode. `default` and
    /// `values` are `None` if they cannot be represented, which fails registration.
    fn read(
        &mut self,
        name: &'static str,
        default: Option<u32>,
        values: impl FnOnce() -> Option<Values>,
    ) -> u32 {
        let stored = match &mut self.mode {
            Mode::Declaring(declared) => {
                // An empty list of names accepts no value, so the default is found invalid.
                let values = default.and(values()).unwrap_or(Values::Names(Vec::new()));
                let about = std::mem::take(&mut self.about);
                let default = default.unwrap_or(0);
                declared.push(Parameter { name, about, default, values, is_added: false });
                None
            }
            Mode::Reading(_) => self.index_of(name).map(|index| self.values[index]),
        };
        stored.or(default).unwrap_or(0)
    }

    fn index_of(&self, name: &str) -> Option<usize> {
        let Mode::Reading(parameters) = self.mode else { return None };
        parameters.iter().position(|parameter| parameter.name == name)
    }
}

/// A declared parameter.
#[derive(Debug)]
pub(super) struct Parameter {
    pub(super) name: &'static str,
    /// Its meaning, which may be empty.
    pub(super) about: &'static str,
    pub(super) default: u32,
    pub(super) values: Values,
    /// See [`Settings::added_integer`].
    pub(super) is_added: bool,
}

/// A parameter as a field of a form.
#[derive(Debug, Serialize)]
pub(super) struct Field {
    name: &'static str,
    about: &'static str,
    value: String,
    /// The accepted values in words.
    accepts: String,
    /// The inclusive range, if it is an integer.
    range: Option<(u32, u32)>,
    /// The names, if it is one of several.
    choices: Vec<&'static str>,
}

impl Parameter {
    pub(super) fn field(&self, value: u32) -> Field {
        let Self { name, about, values, .. } = self;
        let (range, choices) = match values {
            Values::Integers(min, max) => (Some((*min, *max)), Vec::new()),
            Values::Names(names) => (None, names.clone()),
            _ => (None, Vec::new()),
        };
        Field { name, about, value: values.text(value), accepts: values.describe(), range, choices }
    }

    pub(super) fn describe(&self) -> String {
        let Self { name, values, default, .. } = self;
        format!("{name} {} (default {})", values.describe(), values.text(*default))
    }

    /// Returns whether an earlier release would reject this value, which a specification can omit.
    pub(super) fn is_omitted(&self, value: u32) -> bool {
        let is_unset = matches!(self.values, Values::IntegersOrNone(..)) && value == UNSET;
        is_unset || self.values.text(value) == "auto" || (self.is_added && value == self.default)
    }

    /// Returns whether the default is one of the values.
    pub(super) fn has_valid_default(&self) -> bool {
        self.values.read(&self.values.text(self.default)) == Some(self.default)
    }
}

/// The stored value of `auto` and `none`.
pub(super) const UNSET: u32 = 0;
/// The stored value of the fraction 1.
const ONE: f64 = 1e6;

/// The values that a parameter accepts. All are stored as `u32`.
#[derive(Debug)]
pub(super) enum Values {
    /// An integer in this inclusive range.
    Integers(u32, u32),
    /// An integer as in `Integers`, or `none`, which is stored as [`UNSET`].
    IntegersOrNone(u32, u32),
    /// A number from 0 to 1, stored in millionths.
    Fractions,
    /// A duration in this inclusive range of whole milliseconds.
    Durations(u32, u32),
    /// A duration as in `Durations`, or `auto`, which is stored as [`UNSET`].
    DurationsOrAuto(u32, u32),
    /// One of these names, stored as its index.
    Names(Vec<&'static str>),
}

impl Values {
    /// Parses a value. Returns `None` if it is invalid, out of range or would have to be rounded.
    pub(super) fn read(&self, text: &str) -> Option<u32> {
        let within = |value: u32, min, max| (min..=max).contains(&value).then_some(value);
        match *self {
            Self::IntegersOrNone(..) if text == "none" => Some(UNSET),
            Self::Integers(min, max) | Self::IntegersOrNone(min, max) => {
                within(text.parse().ok()?, min, max)
            }
            Self::Fractions => {
                let (number, unit) = match text.strip_suffix('%') {
                    Some(percent) => (percent, ONE / 100.0),
                    None => (text, ONE),
                };
                let value = number.parse::<f64>().ok()? * unit;
                let is_exact = (value - value.round()).abs() < 1e-6;
                (is_exact && (0.0..=ONE).contains(&value)).then(|| value.round() as u32)
            }
            Self::Names(ref names) => {
                names.iter().position(|name| *name == text).and_then(|index| index.try_into().ok())
            }
            Self::DurationsOrAuto(..) if text == "auto" => Some(UNSET),
            Self::Durations(min, max) | Self::DurationsOrAuto(min, max) => {
                within(whole_millis(parse_duration(text).ok()?)?, min, max)
            }
        }
    }

    /// Formats a value so that it parses back.
    pub(super) fn text(&self, value: u32) -> String {
        match self {
            Self::IntegersOrNone(..) if value == UNSET => "none".into(),
            Self::Integers(..) | Self::IntegersOrNone(..) => value.to_string(),
            Self::Fractions => (f64::from(value) / ONE).to_string(),
            Self::DurationsOrAuto(..) if value == UNSET => "auto".into(),
            Self::Durations(..) | Self::DurationsOrAuto(..) => match value.is_multiple_of(1_000) {
                true => format!("{}s", value / 1_000),
                false => format!("{value}ms"),
            },
            Self::Names(names) => names.get(value as usize).copied().unwrap_or_default().into(),
        }
    }

    /// Describes the accepted values, for help texts.
    fn describe(&self) -> String {
        match *self {
            Self::Integers(min, max) | Self::Durations(min, max) => {
                format!("from {} to {}", self.text(min), self.text(max))
            }
            Self::IntegersOrNone(min, max) => format!("from {min} to {max} or none"),
            Self::Fractions => "from 0 to 1".into(),
            Self::DurationsOrAuto(min, max) => {
                format!("{} or auto", Self::Durations(min, max).describe())
            }
            Self::Names(ref names) => names.join(" or "),
        }
    }

    /// Describes the accepted values, for error messages.
    pub(super) fn expected(&self) -> String {
        let values = self.describe();
        match self {
            Self::Integers(..) | Self::IntegersOrNone(..) => {
                format!("expected an integer {values}")
            }
            Self::Fractions => format!(
                "expected a number {values} with at most six decimal places, such as 0.25 or 25%"
            ),
            Self::Durations(..) => {
                format!("expected a duration {values} in whole milliseconds, such as 250ms or 1.5s")
            }
            Self::DurationsOrAuto(min, max) => {
                format!("{}, or auto", Self::Durations(*min, *max).expected())
            }
            Self::Names(_) => format!("expected {values}"),
        }
    }
}

/// Converts the stored value of a duration.
pub(super) fn millis(value: u32) -> Duration {
    Duration::from_millis(value.into())
}

/// The inverse of [`millis`]. Returns `None` unless the duration is a whole number of milliseconds
/// that fits a `u32`.
fn whole_millis(duration: Duration) -> Option<u32> {
    u32::try_from(duration.as_millis()).ok().filter(|value| millis(*value) == duration)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_whole_millisecond_parses_exactly() {
        let values = Values::Durations(1, 60_000);
        for ms in 1..=60_000 {
            let seconds = format!("{}.{:03}s", ms / 1_000, ms % 1_000);
            for text in [format!("{ms}ms"), seconds, values.text(ms)] {
                assert_eq!(values.read(&text), Some(ms), "{text}");
            }
        }
    }

    #[test]
    fn fractions_parse_exactly_or_fail() {
        let values = Values::Fractions;
        for millionths in (0..=1_000_000).step_by(37).chain([1, 1_000_000]) {
            let percent = format!("{}.{:04}%", millionths / 10_000, millionths % 10_000);
            for text in [percent, values.text(millionths)] {
                assert_eq!(values.read(&text), Some(millionths), "{text}");
            }
        }
        for text in ["", "%", "-0.1", "1.1", "101%", "NaN", "inf", "0.0000005", "half"] {
            assert_eq!(values.read(text), None, "{text}");
        }
    }
}

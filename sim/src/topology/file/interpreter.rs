//! Turns the attributes of links into their properties, and keeps track of those that it cannot use.
//!
//! An attribute called `latency` is applied as it is met. Which other attribute holds the latencies,
//! such as `delay` or `avg_rtt`, depends on all the names in the file. So a first pass collects the
//! names, and if one of them is the latency's *source*, the file is read again.
//!
//! A file is refused if several attributes fit equally well, if bare latencies are mostly below 1
//! or have their unit in an attribute of its own, or if the name suggests both round trips and
//! one-way times, as `half_rtt` does. Self-loops and links outside the component that is kept do
//! not count.

use indexmap::IndexMap;

use super::attribute::{LinkAttributes, Meaning, Role};
use super::error::PropertyError;
use super::label::excerpt;
use super::latency_name::{
    self, BareLatencies, Evidence, LATENCY_WORDS, ROUND_TRIP_WORDS, has_word, is_blank,
};
use super::limits::UNUSED_ATTRIBUTES_MAX;
use super::link_traits::{Property, parse_latency};
use super::notice::{Warning, examples};
use super::options::ImportOptions;

/// The maximum number of attributes that a message names.
const LISTED_MAX: usize = 32;

/// Interprets the attributes of one file.
#[derive(Debug, Default)]
pub(super) struct Interpreter {
    /// The attribute that holds the latencies, instead of `latency`.
    source: Option<String>,
    /// The unit of bare latencies, which overrides that of `latency_ms`.
    latency_unit: Option<String>,
    is_round_trip: bool,
    has_round_trip_option: bool,
    /// A title or comment that speaks of round trips.
    round_trip_caption: Option<String>,
    /// Whether a title or comment gives the latencies another unit than the default.
    has_unit_caption: bool,
    is_legacy: bool,
    has_latencies: bool,
    bare_latencies: BareLatencies,
    has_bare_times: bool,
    has_times_in_m: bool,
    /// The names of the link attributes that have no effect, and whether any value is a number.
    unused: IndexMap<String, bool>,
    /// For each property, the first other thing that resembles it, such as a node's attribute.
    lookalikes: Vec<(Property, String)>,
}

impl Interpreter {
    /// `source` names the attribute that holds the latencies, unless that is `latency`.
    pub(super) fn new(
        source: Option<&str>,
        options: &ImportOptions,
    ) -> Result<Self, PropertyError> {
        let mut interpreter = Self {
            source: source.map(String::from),
            latency_unit: options.latency_unit.map(String::from),
            is_round_trip: options.round_trip == Some(true),
            has_round_trip_option: options.round_trip.is_some(),
            is_legacy: options.is_legacy,
            ..Self::default()
        };
        if let Some(name) = source {
            interpreter.follow_name(name, options)?;
        }
        Ok(interpreter)
    }

    /// Takes from the name of the source what the options leave open.
    pub(super) fn follow_name(
        &mut self,
        name: &str,
        options: &ImportOptions,
    ) -> Result<(), PropertyError> {
        let words = latency_name::words(name);
        let says_round_trip = has_word(&words, &ROUND_TRIP_WORDS);
        let says_one_way = latency_name::says_one_way(&words)
            || [name, &words].into_iter().any(latency_name::says_halved);
        if says_round_trip && says_one_way && options.round_trip.is_none() {
            return Err(PropertyError::RoundTrip(excerpt(name)));
        }

        let caption = format!("in {name}");
        let unit = options.latency_unit.or(latency_name::unit_in(&caption)).map(String::from);
        self.source = Some(name.into());
        self.latency_unit = unit.or_else(|| latency_name::unit(name));
        self.is_round_trip = options.round_trip.unwrap_or(says_round_trip);
        Ok(())
    }

    /// Records what a title or comment above the links says about their latencies. It is not applied,
    /// but refuses a file that would otherwise be read against it.
    pub(super) fn on_caption(&mut self, caption: &str) {
        let caption = caption.trim_end_matches([',', ';', '\t', '\r', '\n', ' ']);
        if !has_word(caption, &LATENCY_WORDS) {
            return;
        }

        let is_other = |unit| parse_latency("1", unit) != parse_latency("1", "ms");
        self.has_unit_caption |= latency_name::unit_in(caption).is_some_and(is_other);

        let is_one_way = latency_name::says_one_way(caption) || latency_name::says_halved(caption);
        if has_word(caption, &ROUND_TRIP_WORDS) && !is_one_way {
            self.round_trip_caption = Some(excerpt(caption));
        }
    }

    /// The attribute that holds the latencies, unless that is `latency`.
    pub(super) fn source(&self) -> Option<&str> {
        self.source.as_deref()
    }

    pub(super) fn halves_latencies(&self) -> bool {
        self.is_round_trip && self.has_latencies
    }

    /// Applies an attribute to `link`, or records that it has no effect.
    pub(super) fn on_attribute(
        &mut self,
        link: &mut LinkAttributes,
        meaning: &Meaning,
        value: &str,
    ) {
        let value = value.trim();
        let is_source = self.source().is_some_and(|it| it.eq_ignore_ascii_case(&meaning.name));
        match &meaning.role {
            Role::Property(Property::Latency, unit) if is_source || self.source.is_none() => {
                self.on_latency(link, value, unit);
            }
            _ if is_source => self.on_latency(link, value, ""),
            Role::Property(Property::Latency, _) | Role::Related(_) | Role::Other => {
                self.on_unused(&meaning.name, value);
            }
            Role::Property(property, unit) => self.on_property(link, *property, value, unit),
            Role::Direction | Role::Type => link.set_direction(&meaning.role, value),
        }
    }

    /// Sets the latency of `link`. `named_unit` is the unit in the attribute's name.
    pub(super) fn on_latency(&mut self, link: &mut LinkAttributes, value: &str, named_unit: &str) {
        if is_blank(value) {
            return;
        }

        let unit = self.latency_unit.clone().unwrap_or_else(|| named_unit.into());
        if Property::Latency.is_bare_time(value, &unit) {
            self.bare_latencies.add(value);
        }
        self.has_latencies = true;
        self.on_property(link, Property::Latency, value, &unit);
        if self.is_round_trip {
            link.properties.halve_latency();
        }
    }

    fn on_property(
        &mut self,
        link: &mut LinkAttributes,
        property: Property,
        value: &str,
        unit: &str,
    ) {
        self.has_bare_times |= property.is_bare_time(value, unit);
        let is_in_m = property.is_ambiguous_time(value, unit);
        self.has_times_in_m |= is_in_m;

        if is_in_m && !self.is_legacy {
            // The empty text is an invalid value of every property.
            link.properties.set(property, "", "");
        } else if !is_blank(value) {
            link.properties.set(property, value, unit);
        }
    }

    fn on_unused(&mut self, name: &str, value: &str) {
        let is_number = value.trim_start_matches(['-', '+', '.']).starts_with(char::is_numeric);
        if let Some(has_numbers) = self.unused.get_mut(name) {
            *has_numbers |= is_number;
        } else if self.unused.len() < UNUSED_ATTRIBUTES_MAX && !name.is_empty() {
            self.unused.insert(name.into(), is_number);
        }
    }

    /// Records an attribute of something other than a link, if its name looks like a link property.
    /// `owner` is the word for what has the attribute, such as `node` or `graph`.
    pub(super) fn on_foreign_attribute(&mut self, owner: &str, name: &str) {
        if let Role::Property(property, _) | Role::Related(property) = Meaning::of(name).role {
            self.on_lookalike(property, || format!("`{}` of a {owner}", excerpt(name)));
        }
    }

    /// Records a value that looks like a link property, but is not applied.
    pub(super) fn on_lookalike(&mut self, property: Property, describe: impl FnOnce() -> String) {
        if self.lookalikes.iter().all(|(known, _)| *known != property) {
            self.lookalikes.push((property, describe()));
        }
    }

    /// After the first pass, the unused attribute that holds the latencies, if one does.
    pub(super) fn find_source(&self) -> Result<Option<String>, PropertyError> {
        if self.has_latencies || self.source.is_some() || self.is_legacy {
            return Ok(None);
        }

        let best = self.unused_numbers().map(Evidence::of).max().filter(|it| *it > Evidence::None);
        let tied = self.unused_numbers().filter(|name| Some(Evidence::of(name)) == best);
        match tied.take(LISTED_MAX).collect::<Vec<_>>()[..] {
            [] => Ok(None),
            [first, ref others @ ..] if others.iter().all(|it| it.eq_ignore_ascii_case(first)) => {
                Ok(Some(first.into()))
            }
            ref several => {
                Err(PropertyError::SeveralLatencies(several.iter().copied().map(excerpt).collect()))
            }
        }
    }

    fn unused_numbers(&self) -> impl Iterator<Item = &str> {
        self.unused.iter().filter(|(_, has_numbers)| **has_numbers).map(|(name, _)| name.as_str())
    }

    /// Checks that the latencies were found, and that their unit is clear.
    pub(super) fn check_latencies(&self) -> Result<(), PropertyError> {
        let is_unit =
            |name: &String| ["unit", "units"].iter().any(|it| name.eq_ignore_ascii_case(it));
        match self.source() {
            Some(source) if !self.has_latencies => Err(PropertyError::NoLatencies(excerpt(source))),
            _ if self.bare_latencies.may_be_seconds() => {
                Err(PropertyError::Unit("most are below 1, so they may be seconds"))
            }
            _ if !self.bare_latencies.is_empty() && self.unused.keys().any(is_unit) => {
                Err(PropertyError::Unit("a separate attribute for units is not read"))
            }
            _ if !self.bare_latencies.is_empty() && self.has_unit_caption => {
                Err(PropertyError::Unit("a unit in a title or comment is not read"))
            }
            _ => self.check_direction(),
        }
    }

    fn check_direction(&self) -> Result<(), PropertyError> {
        let assumes_one_way =
            self.has_latencies && !self.is_round_trip && !self.has_round_trip_option;
        match &self.round_trip_caption {
            Some(caption) if assumes_one_way => Err(PropertyError::RoundTrip(caption.clone())),
            _ => Ok(()),
        }
    }

    /// Describes something in the file that resembles `property`, but was not applied.
    pub(super) fn lookalike(&self, property: Property) -> Option<String> {
        let resembles = |name: &&str| Meaning::of(name).role == Role::Related(property);
        let of_links = self.unused_numbers().find(resembles).map(|it| format!("`{}`", excerpt(it)));
        of_links.or_else(|| Some(self.lookalikes.iter().find(|it| it.0 == property)?.1.clone()))
    }

    /// Lists the link attributes that have no effect, if there are any.
    pub(super) fn unused(&self) -> Option<String> {
        let names = self.unused.keys().take(LISTED_MAX).map(|name| format!("`{}`", excerpt(name)));
        (!self.unused.is_empty()).then(|| examples(&names.collect::<Vec<_>>(), self.unused.len()))
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = Warning> + use<> {
        let bare = self.has_bare_times.then_some(Warning::BareTimes);
        bare.into_iter().chain(self.has_times_in_m.then_some(Warning::AmbiguousUnit))
    }
}

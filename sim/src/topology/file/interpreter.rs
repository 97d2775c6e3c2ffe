//! Turns the attributes of links into their properties, and keeps track of those that it cannot use.
//!
//! An attribute called `latency` is applied as it is met. Which other attribute holds the latencies,
//! such as `delay` or `avg_rtt`, depends on all the names in the file. So a first pass collects the
//! names, and if one of them is the latency's *source*, the file is read again.
//!
//! Self-loops and links outside the component that is kept do not count towards a refusal.

use indexmap::IndexMap;

use super::attribute::{LinkAttributes, Meaning, Role};
use super::error::PropertyError;
use super::label::{excerpt, listed, same_name};
use super::latency_name::{
    self, BareLatencies, Evidence, LATENCY_WORDS, ROUND_TRIP_WORDS, has_word, is_blank,
};
use super::limits::UNUSED_ATTRIBUTES_MAX;
use super::link_traits::{Property, decimal_mark, is_quantity, parse_latency};
use super::mapping::is_column;
use super::notice::{UnusedColumn, Warning};
use super::options::ImportOptions;
use super::release::Release;

const TRUTH_VALUES: [&str; 8] = ["true", "false", "yes", "no", "on", "off", "up", "down"];

/// Interprets the attributes of one file.
#[derive(Debug, Default)]
pub(super) struct Interpreter {
    options: ImportOptions,
    /// The name or number of the attribute that holds the latencies, instead of `latency`.
    source: Option<String>,
    /// The unit of bare latencies, which overrides that of `latency_ms`.
    latency_unit: Option<String>,
    /// Whether the latencies are round trips, if an option or the name of the source says.
    is_round_trip: Option<bool>,
    /// A name or caption by which the latencies may be round trips.
    round_trip_doubt: Option<String>,
    /// Whether a title or comment gives the latencies another unit than the default.
    has_unit_caption: bool,
    /// Each property that a link has, and the name of its attribute.
    pub(super) applied: Vec<(Property, String)>,
    bare_latencies: BareLatencies,
    has_bare_times: bool,
    has_times_in_m: bool,
    /// Whether a bandwidth has a unit such as `MBPS`, which earlier releases did not apply.
    has_capital_unit: bool,
    /// Whether a property has a decimal point, and whether any number has a decimal comma.
    has_point: bool,
    has_comma: bool,
    /// The link attributes that have no effect, by name.
    unused: IndexMap<String, Unused>,
    /// For each property, the first other thing that resembles it, such as a node's attribute.
    lookalikes: Vec<(Property, String)>,
}

#[derive(Debug, Default)]
struct Unused {
    /// Its index, if it is a column of a table.
    column: Option<usize>,
    /// Whether it has [`Role::Unused`].
    is_declared: bool,
    /// How many of its values are numbers, truth values and other text.
    numbers: usize,
    truths: usize,
    others: usize,
}

impl Interpreter {
    /// `found` is the source that a first pass has found.
    pub(super) fn new(found: Option<String>, options: &ImportOptions) -> Self {
        let mapped = options.map.source_of(Property::Latency).map(|entry| entry.column.clone());
        Self {
            source: mapped.or(options.latency_column.clone()).or(found),
            latency_unit: options.latency_unit.map(String::from),
            is_round_trip: options.round_trip,
            options: options.clone(),
            ..Self::default()
        }
    }

    /// The role of an attribute once the options are applied. `column` is its index in a table.
    pub(super) fn role(&mut self, meaning: &Meaning, column: Option<usize>) -> Role {
        let map = &self.options.map;
        let mapped = map.find(&meaning.name, column).cloned();
        let is_replaced = |property| {
            map.source_of(property).is_some()
                || (property == Property::Latency && self.source.is_some())
        };

        if self.source.as_ref().is_some_and(|it| is_column(it, &meaning.name, column)) {
            if !self.has(Property::Latency) {
                mapped.inspect(|entry| self.follow_name(&entry.name));
                self.follow_name(&meaning.name);
            }
            return Role::Property(Property::Latency, String::new());
        }
        match (mapped.map(|entry| entry.role), &meaning.role) {
            (Some(role @ Role::Property(..)), _) => role,
            (Some(_), _) => Role::Unused,
            (None, Role::Property(property, _)) if is_replaced(*property) => {
                Role::Related(*property)
            }
            (None, role) => role.clone(),
        }
    }

    /// Takes from a name of the source what is still open.
    fn follow_name(&mut self, name: &str) {
        let words = latency_name::words(name);
        let says_round_trip = has_word(&words, &ROUND_TRIP_WORDS);
        let says_one_way = latency_name::says_one_way(&words)
            || [name, &words].into_iter().any(latency_name::says_halved);
        if says_round_trip && says_one_way {
            self.round_trip_doubt = Some(excerpt(name));
        } else if says_round_trip || self.options.map.source_of(Property::Latency).is_some() {
            self.is_round_trip.get_or_insert(says_round_trip);
        }

        let named = latency_name::unit_in(&format!("in {name}")).map(String::from);
        let attached = match Role::of(name) {
            Role::Property(_, unit) if !unit.is_empty() => Some(unit),
            _ => latency_name::unit(name),
        };
        self.latency_unit = self.latency_unit.take().or(named).or(attached);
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
            self.round_trip_doubt = Some(excerpt(caption));
        }
    }

    /// The first release that applied the same attributes.
    pub(super) fn since(&self) -> Release {
        match () {
            () if self.has_capital_unit => Release::Current,
            () if self.source.is_some() => Release::V0_2_0,
            () => Release::V0_1_9,
        }
    }

    fn has(&self, property: Property) -> bool {
        self.applied.iter().any(|(it, _)| *it == property)
    }

    pub(super) fn halves_latencies(&self) -> bool {
        self.is_round_trip == Some(true) && self.has(Property::Latency)
    }

    /// Applies an attribute to `link`, or records that it has no effect.
    pub(super) fn on_attribute(
        &mut self,
        link: &mut LinkAttributes,
        meaning: &Meaning,
        value: &str,
    ) {
        let role = self.role(meaning, None);
        self.on_value(link, &meaning.name, &role, None, value);
    }

    /// Like [`Self::on_attribute`], with the [`role`](Self::role) known.
    pub(super) fn on_value(
        &mut self,
        link: &mut LinkAttributes,
        name: &str,
        role: &Role,
        column: Option<usize>,
        value: &str,
    ) {
        let value = value.trim();
        self.has_comma |= decimal_mark(value) == Some(',');

        match role {
            Role::Direction | Role::Type => link.set_direction(role, value),
            Role::Property(..) if is_blank(value) => {}
            Role::Property(property, unit) => {
                if !self.has(*property) {
                    self.applied.push((*property, excerpt(name)));
                }
                self.on_property(link, *property, value, unit);
            }
            _ => self.on_unused(name, role, column, value),
        }
    }

    fn on_property(
        &mut self,
        link: &mut LinkAttributes,
        property: Property,
        value: &str,
        unit: &str,
    ) {
        let is_latency = property == Property::Latency;
        let unit = self.latency_unit.as_deref().filter(|_| is_latency).unwrap_or(unit);
        let is_bare = property.time_unit(value, unit) == Some("");
        // Its author may have meant minutes or metres.
        let is_in_m = matches!(property.time_unit(value, unit), Some("m" | "M"));

        self.has_bare_times |= is_bare;
        self.has_times_in_m |= is_in_m;
        self.has_point |= decimal_mark(value) == Some('.');
        self.has_capital_unit |= [value, unit].iter().any(|it| it.contains('B'));
        if is_bare && is_latency {
            self.bare_latencies.add(value);
        }

        // Data sets write a bare zero for a probe that failed.
        let is_zero = is_latency && value.chars().all(|c| "0.,".contains(c));
        let is_unclear =
            (is_in_m && !self.options.is_legacy()) || (is_zero && self.options.is_current());
        let divisor = if is_latency && self.is_round_trip == Some(true) { 2 } else { 1 };
        // The empty text is an invalid value of every property.
        link.properties.set(property, if is_unclear { "" } else { value }, unit, divisor);
    }

    fn on_unused(&mut self, name: &str, role: &Role, column: Option<usize>, value: &str) {
        if !self.unused.contains_key(name) && self.unused.len() < UNUSED_ATTRIBUTES_MAX {
            let is_declared = *role == Role::Unused;
            self.unused.insert(name.into(), Unused { column, is_declared, ..Unused::default() });
        }

        let Some(unused) = self.unused.get_mut(name) else { return };
        match value {
            _ if is_quantity(value) => unused.numbers += 1,
            _ if TRUTH_VALUES.iter().any(|it| value.eq_ignore_ascii_case(it)) => unused.truths += 1,
            _ => unused.others += usize::from(!is_blank(value)),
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
        if self.has(Property::Latency) || self.source.is_some() || self.options.is_legacy() {
            return Ok(None);
        }

        let best = self.unused_numbers().map(Evidence::of).max().filter(|it| *it > Evidence::None);
        let tied = self.unused_numbers().filter(|name| Some(Evidence::of(name)) == best);
        match tied.collect::<Vec<_>>()[..] {
            ref all @ [first, ..] if all.iter().any(|it| !same_name(it, first)) => {
                Err(PropertyError::SeveralLatencies(all.iter().copied().map(excerpt).collect()))
            }
            ref all => Ok(all.first().map(|name| (*name).into())),
        }
    }

    fn unused_numbers(&self) -> impl Iterator<Item = &str> {
        let open = self.unused.iter().filter(|(_, it)| it.numbers > 0 && !it.is_declared);
        open.map(|(name, _)| name.as_str())
    }

    /// Checks that the attributes which the options name were found, and that their values are clear.
    pub(super) fn check(&self) -> Result<(), PropertyError> {
        for property in Property::ALL.into_iter().filter(|it| !self.has(*it)) {
            let mapped = self.options.map.source_of(property).map(|entry| &entry.column);
            let source = self.source.as_ref().filter(|_| property == Property::Latency);
            mapped.or(source).map_or(Ok(()), |it| Err(PropertyError::NoValues(excerpt(it))))?;
        }

        let is_current = self.options.is_current();
        let has_bare = self.bare_latencies.all > 0;
        let is_unit = |name: &String| same_name(name.trim_end_matches(['s', 'S']), "unit");
        let is_open = self.has(Property::Latency) && self.is_round_trip.is_none();
        Err(match (self.bare_latencies.doubt(), &self.round_trip_doubt) {
            _ if self.has_point && self.has_comma && is_current => PropertyError::DecimalMarks,
            (Some(doubt), _) if is_current => PropertyError::Unit(doubt),
            _ if has_bare && self.unused.keys().any(is_unit) => {
                PropertyError::Unit("a separate attribute for units is not read")
            }
            _ if has_bare && self.has_unit_caption => {
                PropertyError::Unit("a unit in a title or comment is not read")
            }
            (_, Some(doubt)) if is_open => PropertyError::RoundTrip(doubt.clone()),
            _ => return Ok(()),
        })
    }

    /// Describes something other than a column that resembles `property`, but was not applied.
    pub(super) fn lookalike(&self, property: Property) -> Option<String> {
        let resembles = |name: &&str| {
            self.unused[*name].column.is_none() && Meaning::of(name).role == Role::Related(property)
        };
        let of_links = self.unused_numbers().find(resembles).map(|it| format!("`{}`", excerpt(it)));
        let of_others = || Some(self.lookalikes.iter().find(|it| it.0 == property)?.1.clone());
        of_links.or_else(of_others).filter(|_| !self.options.map.leaves_others_unused())
    }

    /// The columns of numbers or truth values that are neither applied nor called unused.
    pub(super) fn unexplained_columns(&self) -> Vec<UnusedColumn> {
        let unexplained = |(name, it): (&String, &Unused)| {
            let is_data = it.numbers + it.truths >= it.others.max(1);
            let column = it.column.filter(|_| is_data && !it.is_declared)?;
            Some(UnusedColumn::new(name, column, |property| it.numbers > 0 && !self.has(property)))
        };
        let unused = self.unused.iter().filter(|_| !self.options.map.leaves_others_unused());
        unused.filter_map(unexplained).collect()
    }

    /// Lists the link attributes that have no effect, if there are any.
    pub(super) fn unused(&self) -> Option<String> {
        (!self.unused.is_empty()).then(|| listed(self.unused.keys()))
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = Warning> + use<> {
        let bare = self.has_bare_times.then_some(Warning::BareTimes);
        bare.into_iter().chain(self.has_times_in_m.then_some(Warning::AmbiguousUnit))
    }
}

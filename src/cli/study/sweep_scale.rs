//! Places the values of a sweep on a numeric axis: `false`, `500us` and `2ms` of jitter are at 0,
//! 500 and 2000 µs.

use std::collections::BTreeSet;

use gossip_protocol::parse_duration;
use gossip_sim::topology::file::link_traits::parse_bandwidth;

use crate::experiment::timeline::Entry;
use crate::experiment::workload::syntax;
use crate::experiment::{Case, Scenario};
use crate::settings::value;

/// The fewest distinct values that make an axis.
const VALUES_MIN: usize = 3;

/// Parses one kind of quantity, in any of its units, into its base unit.
type Parser = fn(&str) -> Option<f64>;

const PARSERS: [Parser; 5] = [
    |text| Some(parse_duration(text).ok()?.as_nanos() as f64),
    |text| Some(syntax::size(text).ok()? as f64),
    |text| Some(parse_bandwidth(text)?.get() as f64),
    |text| value::fraction(text).ok(),
    |text| syntax::churn(text).ok(),
];

/// A numeric axis.
pub(super) struct Scale {
    /// The values with their number left out, such as `random …` or `…ms`.
    pub(super) pattern: String,
    /// The position of each case. A value such as `unlimited` has none.
    pub(super) numbers: Vec<Option<f64>>,
}

impl Scale {
    /// Returns `None` unless the values of the axis differ only in their first quantity.
    pub(super) fn of(axes: &[String], cases: &[Case], axis: usize) -> Option<Self> {
        // The axis of an event is named like `kill at 2s`.
        let key = axes[axis].split(' ').next()?;
        let text = |case: &Case| match case.labels[axis].as_str() {
            "false" | "off" => unset_value(key, &case.scenario),
            "unlimited" => None,
            text => Some(text.to_owned()),
        };
        Self::of_values(&cases.iter().map(text).collect::<Vec<_>>())
    }

    fn of_values(values: &[Option<String>]) -> Option<Self> {
        let quantities = values.iter().flatten().map(|text| Quantity::first_in(text));
        let quantities: Vec<Quantity> = quantities.collect::<Option<_>>()?;
        let Quantity { before, after, .. } = *quantities.first()?;
        if quantities.iter().any(|other| other.before != before || other.after != after) {
            return None;
        }

        let (unit, converted) = in_one_unit(&quantities)?;
        let mut converted = converted.into_iter();
        let numbers: Vec<Option<f64>> =
            values.iter().map(|value| value.as_ref().and_then(|_| converted.next())).collect();

        let distinct: BTreeSet<_> = numbers.iter().map(|number| number.map(f64::to_bits)).collect();
        let pattern = format!("{before}…{unit}{after}");
        (distinct.len() >= VALUES_MIN).then_some(Self { pattern, numbers })
    }
}

/// The quantity that applies if a sweep leaves `key` unset, if it is known.
fn unset_value(key: &str, scenario: &Scenario) -> Option<String> {
    match key {
        "add" | "batch" | "churn" | "kill" | "non-relaying" | "partition" | "pause" | "remove"
        | "resume" | "settle" | "start" | "warm-up" => Some("0".into()),
        "messages" => Some(scenario.messages.to_string()),
        "relays" => Some(scenario.relays.to_string()),
        "interval" => Some(format!("{:?}", scenario.interval)),
        // Another event may have set the same property of the links.
        _ if scenario.timeline.0.iter().any(|entry| link_key(entry) == Some(key)) => None,
        "corrupt" | "duplicate" | "jitter" | "loss" | "reorder" => Some("0".into()),
        "delay" if scenario.workload.regions.is_none() => {
            Some(format!("{:?}", scenario.timeline.schedule(None).ok()?.latency))
        }
        _ => None,
    }
}

/// The key of an entry that sets a property of all links.
fn link_key(entry: &Entry) -> Option<&'static str> {
    match entry {
        Entry::Delay(_) => Some("delay"),
        Entry::Jitter(_) => Some("jitter"),
        Entry::Loss(_) => Some("loss"),
        Entry::Duplicate(_) => Some("duplicate"),
        Entry::Reorder(_) => Some("reorder"),
        Entry::Corrupt(_) => Some("corrupt"),
        Entry::At(_) | Entry::Incident(_) => None,
    }
}

/// A number with its unit, and the text around them.
#[derive(Clone, Copy)]
struct Quantity<'a> {
    before: &'a str,
    /// The number and the unit as written.
    text: &'a str,
    number: f64,
    unit: &'a str,
    after: &'a str,
}

impl<'a> Quantity<'a> {
    fn first_in(value: &'a str) -> Option<Self> {
        let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
        let digit = value.find(|c: char| c.is_ascii_digit())?;
        // `.5` starts at its point, unlike the path `./5.csv`.
        let start = if &value[..digit] == "." { 0 } else { digit };

        let (before, rest) = value.split_at(start);
        let (text, after) = rest.split_at(rest.find([',', ':']).unwrap_or(rest.len()));
        let (number, unit) = text.split_at(text.find(|c| !is_numeric(c)).unwrap_or(text.len()));

        Some(Self { before, text, number: number.parse().ok()?, unit: unit.trim(), after })
    }
}

/// Converts quantities of one kind to the smallest of their units. Zero is the same in any unit.
fn in_one_unit<'a>(quantities: &[Quantity<'a>]) -> Option<(&'a str, Vec<f64>)> {
    let positive = || quantities.iter().filter(|quantity| quantity.number > 0.0);
    let unit = positive().next()?.unit;
    if positive().all(|quantity| quantity.unit == unit) {
        return Some((unit, quantities.iter().map(|quantity| quantity.number).collect()));
    }

    let parses_all = |parse: &Parser| positive().all(|quantity| parse(quantity.text).is_some());
    let parse = PARSERS.into_iter().find(parses_all)?;
    let amount = |quantity: &Quantity| parse(quantity.text).unwrap_or(0.0);
    let unit_size = |quantity: &Quantity| amount(quantity) / quantity.number;

    let sized = positive().filter(|quantity| unit_size(quantity) > 0.0);
    let smallest = sized.min_by(|a, b| unit_size(a).total_cmp(&unit_size(b)))?;
    let numbers = quantities.iter().map(|quantity| amount(quantity) / unit_size(smallest));
    Some((smallest.unit, numbers.collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scale(values: &[&str]) -> Option<Scale> {
        Scale::of_values(&values.iter().map(|text| Some((*text).to_owned())).collect::<Vec<_>>())
    }

    #[test]
    fn values_differing_in_one_quantity_form_an_axis() {
        for (values, pattern, numbers) in [
            (["0%", "10%", "20%"], "…%", [0, 10, 20]),
            (["0", ".1", "20%"], "…%", [0, 10, 20]),
            (["random 3", "random 4", "random 10"], "random …", [3, 4, 10]),
            (["push:fanout=3", "push:fanout=4", "push:fanout=5"], "push:fanout=…", [3, 4, 5]),
            (["1s", "1ms", "2s"], "…ms", [1_000, 1, 2_000]),
            (["100B", "1kB", "1KiB"], "…B", [100, 1_000, 1_024]),
            (["100 B", "1 kB", "10 kB"], "…B", [100, 1_000, 10_000]),
            (["./r1.csv", "./r2.csv", "./r3.csv"], "./r…csv", [1, 2, 3]),
            (["1Mbit:5%", "9Mbit:5%", "1Gbit:5%"], "…Mbit:5%", [1, 9, 1_000]),
            (["0", "6%/min", "1%/s"], "…%/min", [0, 6, 60]),
        ] {
            let scale = scale(&values).unwrap();
            let found: Vec<_> = scale.numbers.iter().map(|x| x.unwrap().round() as u32).collect();
            assert_eq!(scale.pattern, pattern);
            assert_eq!(found, numbers);
        }
    }

    #[test]
    fn other_values_form_none() {
        assert!(scale(&["random 3", "random 4"]).is_none());
        assert!(scale(&["random 3", "grid", "full"]).is_none());
        assert!(scale(&["3", "10%", "20%"]).is_none());
    }
}

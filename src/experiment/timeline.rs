//! The faults and events of a scenario, each with its time: `--loss 20% --kill 10% --at 2s`.
//!
//! Order matters: a fault applies from the start, unless a time directly follows it.

use std::fmt;
use std::time::Duration;

use gossip_protocol::Effect;
use gossip_sim::simulator::experiment::{Chosen, Incident};
use gossip_sim::topology;
use serde::de::{self, Deserialize, Deserializer, MapAccess, Visitor};

use super::error::ScenarioError;
use crate::settings::value::{self, Scalar, ValueError};

/// The default one-way delay of a link.
const LATENCY: Duration = Duration::from_millis(1);
/// The most nodes that one event adds, which take about 100 MB.
const ADDED_MAX: u32 = 10_000;

/// Faults and times, in the order in which they were given.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Timeline(pub(crate) Vec<Entry>);

/// One fault, or the time of the preceding one.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Entry {
    At(Duration),
    Delay(Duration),
    Jitter(Duration),
    Loss(f64),
    Duplicate(f64),
    Reorder(f64),
    Corrupt(f64),
    Incident(Incident),
}

/// Parses the value of one key.
pub(crate) type Parser = fn(&str) -> Result<Entry, ValueError>;

/// The keys of a timeline, which are also the names of its flags.
pub(crate) const KEYS: [(&str, Parser); 17] = [
    ("loss", |text| value::fraction(text).map(Entry::Loss)),
    ("delay", |text| value::delay(text).map(Entry::Delay)),
    ("jitter", |text| value::delay(text).map(Entry::Jitter)),
    ("duplicate", |text| value::fraction(text).map(Entry::Duplicate)),
    ("reorder", |text| value::fraction(text).map(Entry::Reorder)),
    ("corrupt", |text| value::fraction(text).map(Entry::Corrupt)),
    ("kill", |text| Ok(Entry::Incident(Incident::Kill(value::selection(text)?)))),
    ("start", |text| Ok(Entry::Incident(Incident::Start(value::selection(text)?)))),
    ("add", |text| Ok(Entry::Incident(Incident::Add(value::integer(text, 0..=ADDED_MAX)?)))),
    ("pause", |text| Ok(Entry::Incident(Incident::Pause(value::selection(text)?)))),
    ("resume", |text| Ok(Entry::Incident(Incident::Resume(value::selection(text)?)))),
    ("remove", |text| Ok(Entry::Incident(Incident::Remove(value::selection(text)?)))),
    ("rewire", |text| Ok(Entry::Incident(Incident::Rewire(value::degrees(text)?)))),
    ("set-strategy", |text| Ok(Entry::Incident(Incident::SetStrategy(text.parse()?)))),
    ("partition", |text| Ok(Entry::Incident(Incident::Partition(value::selection(text)?)))),
    ("heal", |text| {
        value::keyword(text, &[("true", ())]).map(|()| Entry::Incident(Incident::Heal))
    }),
    ("at", |text| value::event_time(text).map(Entry::At)),
];

/// The keys that name a fault: all but `at`.
pub(super) fn fault_keys() -> impl Iterator<Item = &'static str> {
    KEYS.into_iter().map(|(key, _)| key).filter(|key| *key != "at")
}

/// Deserializes from a map of [`KEYS`], which keeps its order and may repeat keys.
impl<'de> Deserialize<'de> for Timeline {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(TimelineVisitor)
    }
}

struct TimelineVisitor;

impl<'de> Visitor<'de> for TimelineVisitor {
    type Value = Timeline;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map of faults")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Timeline, A::Error> {
        let mut entries = Vec::new();
        while let Some((key, value)) = map.next_entry::<String, Scalar>()? {
            let Some((_, parse)) = KEYS.iter().find(|(name, _)| *name == key) else {
                return Err(de::Error::custom(format_args!("unknown key '{key}'")));
            };
            entries.push(parse(&value.into_text()).map_err(de::Error::custom)?);
        }
        Ok(Timeline(entries))
    }
}

/// The initial link conditions, and the later events in order of time.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Schedule {
    pub(crate) latency: Duration,
    pub(crate) effect: Effect,
    pub(crate) incidents: Vec<(Duration, Incident)>,
}

impl Timeline {
    /// Whether the delay of links is set explicitly.
    pub(crate) fn has_delay(&self) -> bool {
        self.0.iter().any(|entry| matches!(entry, Entry::Delay(_)))
    }

    /// Whether any entry that applies from the start is like this.
    pub(super) fn starts_with(&self, is_like: impl Fn(&Entry) -> bool) -> bool {
        let timed = self.timed().unwrap_or_default();
        timed.into_iter().any(|(after, entry)| after.is_zero() && is_like(entry))
    }

    /// The longest delay that links have at any time.
    pub(super) fn delay_max(&self) -> Duration {
        let delay = |entry: &Entry| if let Entry::Delay(delay) = entry { *delay } else { LATENCY };
        self.0.iter().map(delay).fold(LATENCY, Duration::max)
    }

    /// Whether any node is paused.
    pub(crate) fn has_pause(&self) -> bool {
        self.incidents().any(|incident| matches!(incident, Incident::Pause(_)))
    }

    /// Whether any node is added.
    pub(crate) fn adds_nodes(&self) -> bool {
        self.incidents().any(|incident| matches!(incident, Incident::Add(1..)))
    }

    /// Whether links lose or corrupt datagrams at any time.
    pub(super) fn has_loss(&self) -> bool {
        self.0
            .iter()
            .any(|it| matches!(it, Entry::Loss(rate) | Entry::Corrupt(rate) if *rate > 0.0))
    }

    /// The time of the last fault.
    pub(super) fn last_time(&self) -> Duration {
        let time = |entry: &Entry| if let Entry::At(at) = entry { Some(*at) } else { None };
        self.0.iter().filter_map(time).max().unwrap_or_default()
    }

    /// The events that change nodes rather than links, without their times.
    pub(super) fn incidents(&self) -> impl Iterator<Item = &Incident> {
        self.0
            .iter()
            .filter_map(|it| if let Entry::Incident(event) = it { Some(event) } else { None })
    }

    /// Sorts the events by time, and validates them for the initial number of nodes, if known.
    pub(crate) fn schedule(&self, mut nodes: Option<u32>) -> Result<Schedule, ScenarioError> {
        let mut latency = LATENCY;
        let mut effect = Effect::default();
        let mut schedule = Schedule { latency, effect, incidents: Vec::new() };

        for (after, entry) in self.timed()? {
            match entry {
                Entry::Delay(delay) => latency = *delay,
                Entry::Jitter(jitter) => effect.jitter = *jitter,
                Entry::Loss(fraction) => effect.loss = *fraction,
                Entry::Duplicate(fraction) => effect.duplicate = *fraction,
                Entry::Reorder(fraction) => effect.reorder = *fraction,
                Entry::Corrupt(fraction) => effect.corrupt = *fraction,
                Entry::At(_) | Entry::Incident(Incident::Add(0)) => continue,
                Entry::Incident(incident) => {
                    if *incident == Incident::Heal {
                        effect = Effect::default();
                    }
                    if let Incident::Add(added) = incident {
                        if is_partitioned(&schedule.incidents) {
                            return Err(ScenarioError::AddDuringPartition(after));
                        }
                        nodes = nodes.map(|nodes| nodes + added);
                    }
                    nodes.map_or(Ok(()), |nodes| check(incident, nodes))?;
                    schedule.incidents.push((after, incident.clone()));
                    continue;
                }
            }

            let links = (after, Incident::Links { latency, effect });
            match schedule.incidents.last_mut() {
                _ if after.is_zero() => {
                    schedule.latency = latency;
                    schedule.effect = effect;
                }
                // Simultaneous link changes make one event.
                Some(last @ (_, Incident::Links { .. })) if last.0 == after => *last = links,
                _ => schedule.incidents.push(links),
            }
        }
        Ok(schedule)
    }

    /// Pairs each fault with its time, and sorts by time.
    fn timed(&self) -> Result<Vec<(Duration, &Entry)>, ScenarioError> {
        let mut timed: Vec<(Option<Duration>, &Entry)> = Vec::new();
        for entry in &self.0 {
            match (entry, timed.last_mut()) {
                (Entry::At(at), Some((when @ None, _))) => *when = Some(*at),
                (Entry::At(at), _) => return Err(ScenarioError::TimeWithoutEvent(*at)),
                _ => timed.push((None, entry)),
            }
        }
        timed.sort_by_key(|(at, _)| at.unwrap_or_default());
        Ok(timed.into_iter().map(|(at, entry)| (at.unwrap_or_default(), entry)).collect())
    }
}

/// Rejects an event that is impossible with this many nodes.
fn check(incident: &Incident, nodes: u32) -> Result<(), ScenarioError> {
    if let Incident::Rewire(bounds) = incident {
        topology::build_within(nodes, *bounds, 1).map_err(ScenarioError::Rewire)?;
    }
    let Some(Chosen::Nodes(ranges)) = incident.chosen() else { return Ok(()) };
    match ranges.last() {
        Some(&(_, node)) if node > nodes => Err(ScenarioError::UnknownNode { node, nodes }),
        _ => Ok(()),
    }
}

/// Whether a partition is in effect after these events.
fn is_partitioned(incidents: &[(Duration, Incident)]) -> bool {
    let mut since_heal = incidents.iter().rev().take_while(|(_, it)| *it != Incident::Heal);
    since_heal.any(|(_, it)| matches!(it, Incident::Partition(_)))
}

#[cfg(test)]
mod tests {
    use serde::de::value::{Error, MapDeserializer};

    use super::*;

    fn schedule(line: &str) -> Result<Schedule, ScenarioError> {
        let options = line.split("--").skip(1).map(str::trim);
        let entries = options.map(|option| option.split_once(' ').unwrap_or((option, "true")));
        Timeline::deserialize(MapDeserializer::<_, Error>::new(entries))
            .unwrap()
            .schedule(Some(100))
    }

    #[test]
    fn a_fault_applies_from_the_start_unless_a_time_follows_it() {
        let seconds = Duration::from_secs;
        let Schedule { latency, effect, incidents } =
            schedule("--loss 0.5 --kill 3 --loss 20% --at 5s --heal --at 9s --pause 10% --at 1s")
                .unwrap();
        assert_eq!((latency, effect.loss), (LATENCY, 0.5));
        let worse = Effect { loss: 0.2, ..Effect::default() };
        let expected = [
            (seconds(0), Incident::Kill(Chosen::Nodes(vec![(3, 3)]))),
            (seconds(1), Incident::Pause(Chosen::Share(0.1))),
            (seconds(5), Incident::Links { latency, effect: worse }),
            (seconds(9), Incident::Heal),
        ];
        assert_eq!(incidents, expected);
    }

    #[test]
    fn time_zero_is_the_start() {
        let untimed = schedule("--loss 10% --kill 3 --start 3").unwrap();
        assert_eq!(schedule("--loss 10% --at 0 --kill 3 --at 0ms --start 3").unwrap(), untimed);
    }

    #[test]
    fn simultaneous_link_changes_make_one_event() {
        let schedule = schedule("--delay 5ms --delay 50ms --at 2s --jitter 1ms --at 2s").unwrap();
        let latency = Duration::from_millis(50);
        let effect = Effect { jitter: Duration::from_millis(1), ..Effect::default() };
        assert_eq!(schedule.latency, Duration::from_millis(5));
        assert_eq!(
            schedule.incidents,
            [(Duration::from_secs(2), Incident::Links { latency, effect })]
        );
    }

    #[test]
    fn a_time_without_a_fault_and_an_unknown_node_are_rejected() {
        for line in
            ["--at 2s --heal", "--heal --at 2s --at 3s", "--kill 101", "--partition 1,99-101"]
        {
            assert!(schedule(line).is_err(), "{line}");
        }
    }
}

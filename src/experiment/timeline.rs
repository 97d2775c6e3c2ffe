//! The incidents in a simulated network, each at its time: `--loss 20% --kill 10% --at 2s`.
//!
//! Options stand in the order in which one says it. Each holds from the start, unless `--at` stands right behind it. Clap
//! tells where each stood, and not what belongs together; that is done here.

use std::time::Duration;

use clap::{Arg, ArgAction, ArgMatches, Command};
use gossip_protocol::Effect;
use gossip_sim::simulator::experiment::{Chosen, Incident};
use gossip_sim::topology::{self, Bounds};

use crate::cli::args::strategy_options;
use crate::cli::render::count;
use crate::cli::render::time_text::exact;
use crate::cli::{Error, args};

/// How long a datagram takes where nothing else is said.
const LATENCY: Duration = Duration::from_millis(1);

/// The most nodes that one option adds: some 100 MB.
const ADDED_MAX: u32 = 10_000;

/// These options, as they were given.
#[derive(Clone, Debug, Default)]
pub(crate) struct Timeline(Vec<Given>);

/// One option.
#[derive(Clone, Debug, PartialEq)]
enum Given {
    At(Duration),
    Delay(Duration),
    Jitter(Duration),
    Loss(f64),
    Duplicate(f64),
    Reorder(f64),
    Corrupt(f64),
    Incident(Incident),
}

/// An option: its name, its value, what it does, and how it is read.
type Known = (&'static str, &'static str, &'static str, fn(&str) -> Result<Given, String>);

const OPTIONS: [Known; 17] = [
    ("loss", "SHARE", "The share of datagrams that is lost [default: 0]", |text| {
        args::share(text).map(Given::Loss)
    }),
    (
        "delay",
        "TIME",
        "How long a datagram takes, unless a file says otherwise of its link [default: 1ms]",
        |text| args::held_back(text).map(Given::Delay),
    ),
    ("jitter", "TIME", "At most how much longer, drawn for each datagram", |text| {
        args::held_back(text).map(Given::Jitter)
    }),
    ("duplicate", "SHARE", "The share of datagrams that arrives twice", |text| {
        args::share(text).map(Given::Duplicate)
    }),
    (
        "reorder",
        "SHARE",
        "The share of datagrams that takes 10 ms longer, so that others pass them",
        |text| args::share(text).map(Given::Reorder),
    ),
    ("corrupt", "SHARE", "The share of datagrams in which a bit is flipped", |text| {
        args::share(text).map(Given::Corrupt)
    }),
    ("kill", "NODES", "Nodes die: these, such as 3,8-12, or a share of all, such as 10%", |text| {
        chosen(text).map(Incident::Kill).map(Given::Incident)
    }),
    ("start", "NODES", "Dead nodes, or a share of them, start again with an empty store", |text| {
        chosen(text).map(Incident::Start).map(Given::Incident)
    }),
    ("add", "COUNT", "So many new nodes start, each linked to three that run", |text| {
        let count = text.parse().ok().filter(|count| (1..=ADDED_MAX).contains(count));
        let count = count.ok_or(format!("from 1 to {ADDED_MAX} nodes can be added at a time"))?;
        Ok(Given::Incident(Incident::Add(count)))
    }),
    ("pause", "NODES", "Nodes, or a share of all, are stopped where they are", |text| {
        chosen(text).map(Incident::Pause).map(Given::Incident)
    }),
    ("resume", "NODES", "Paused nodes, or a share of them, go on", |text| {
        chosen(text).map(Incident::Resume).map(Given::Incident)
    }),
    ("remove", "NODES", "Nodes, or a share of all, are told to leave", |text| {
        chosen(text).map(Incident::Remove).map(Given::Incident)
    }),
    (
        "rewire",
        "MIN-MAX",
        "Nodes are linked anew, each with as many others, drawn at random",
        |text| bounds(text).map(Incident::Rewire).map(Given::Incident),
    ),
    ("set-strategy", "NAME", "Nodes spread messages in another way", |text| {
        strategy_options::strategy(text).map(Incident::SetStrategy).map(Given::Incident)
    }),
    (
        "partition",
        "NODES",
        "Nothing passes between these nodes, or a share of all, and the others",
        |text| chosen(text).map(Incident::Partition).map(Given::Incident),
    ),
    ("heal", "", "Partitions, losses and all other faults of links are over", |_| {
        Ok(Given::Incident(Incident::Heal))
    }),
    (
        "at",
        "TIME",
        "When the option before this one takes effect [default: at the start]",
        |text| args::simulated(text).map(Given::At),
    ),
];

/// `10%`, or `1-8,12`.
fn chosen(text: &str) -> Result<Chosen, String> {
    if text.ends_with('%') {
        return args::share(text).map(Chosen::Share);
    }
    let nodes = args::nodes(text).map(|nodes| Chosen::Nodes(nodes.0));
    nodes.map_err(|why| format!("{why}, or a share of all: 10%"))
}

/// `2-4`, or `3`.
fn bounds(text: &str) -> Result<Bounds, String> {
    let (min, max) = text.split_once('-').unwrap_or((text, text));
    match (min.parse(), max.parse()) {
        (Ok(min), Ok(max)) if 0 < min && min <= max => Ok(Bounds { min, max }),
        _ => Err("the fewest neighbours and the most are written 2-4".into()),
    }
}

impl clap::Args for Timeline {
    fn augment_args(command: Command) -> Command {
        let arg = |(name, value, help, read): Known| {
            let arg = Arg::new(name).long(name).help(help).value_parser(read);
            let arg = arg.help_heading("Faults").action(ArgAction::Append);
            // An option without a value has no place that clap would tell: it gets one.
            if value.is_empty() {
                arg.num_args(0).default_missing_value("")
            } else {
                arg.value_name(value)
            }
        };
        command.args(OPTIONS.map(arg))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl clap::FromArgMatches for Timeline {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut timeline = Self::default();
        timeline.update_from_arg_matches(matches)?;
        Ok(timeline)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        let of = |(name, ..): &Known| {
            let places = matches.indices_of(name).into_iter().flatten();
            places.zip(matches.get_many(name).into_iter().flatten().cloned()).collect::<Vec<_>>()
        };
        let mut given: Vec<(usize, Given)> = OPTIONS.iter().flat_map(of).collect();
        given.sort_by_key(|(place, _)| *place);
        self.0 = given.into_iter().map(|(_, given)| given).collect();
        Ok(())
    }
}

/// The conditions at the start, and the incidents after it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Course {
    pub(crate) latency: Duration,
    pub(crate) effect: Effect,
    pub(crate) incidents: Vec<(Duration, Incident)>,
}

impl Timeline {
    /// Whether it says how long a datagram takes.
    pub(crate) fn has_delay(&self) -> bool {
        self.0.iter().any(|given| matches!(given, Given::Delay(_)))
    }

    /// Whether nodes are paused.
    pub(crate) fn has_pause(&self) -> bool {
        self.0.iter().any(|given| matches!(given, Given::Incident(Incident::Pause(_))))
    }

    /// Puts it in order of time.
    pub(crate) fn in_order(&self, mut nodes: u32) -> Result<Course, Error> {
        let (latency, effect) = (LATENCY, Effect::default());
        let mut course = Course { latency, effect, incidents: Vec::new() };
        let (mut latency, mut effect) = (latency, effect);
        for (after, given) in self.dated()? {
            match given {
                Given::Delay(delay) => latency = *delay,
                Given::Jitter(jitter) => effect.jitter = *jitter,
                Given::Loss(share) => effect.loss = *share,
                Given::Duplicate(share) => effect.duplicate = *share,
                Given::Reorder(share) => effect.reorder = *share,
                Given::Corrupt(share) => effect.corrupt = *share,
                Given::Incident(incident) => {
                    if *incident == Incident::Heal {
                        effect = Effect::default();
                    }
                    if let Incident::Add(added) = incident {
                        check_whole(&course.incidents, after)?;
                        nodes += added;
                    }
                    check(incident, nodes)?;
                    course.incidents.push((after, incident.clone()));
                    continue;
                }
                Given::At(_) => continue,
            }
            let links = (after, Incident::Links { latency, effect });
            match course.incidents.last_mut() {
                _ if after.is_zero() => (course.latency, course.effect) = (latency, effect),
                // Changes at one time are told together.
                Some(last @ (_, Incident::Links { .. })) if last.0 == after => *last = links,
                _ => course.incidents.push(links),
            }
        }
        Ok(course)
    }

    /// Each option with its time, in order of time.
    fn dated(&self) -> Result<Vec<(Duration, &Given)>, Error> {
        let mut dated: Vec<(Option<Duration>, &Given)> = Vec::new();
        for given in &self.0 {
            match (given, dated.last_mut()) {
                (Given::At(at), Some((when @ None, _))) => *when = Some(*at),
                (Given::At(at), _) => return Err(misplaced(*at)),
                _ => dated.push((None, given)),
            }
        }
        dated.sort_by_key(|(at, _)| *at);
        Ok(dated.into_iter().map(|(at, given)| (at.unwrap_or_default(), given)).collect())
    }
}

/// Fails where something is to happen to a node that there is not.
fn check(incident: &Incident, nodes: u32) -> Result<(), Error> {
    if let Incident::Rewire(bounds) = incident {
        topology::build_within(nodes, *bounds, 1).map_err(|error| {
            Error::misused(
                "cannot link the nodes anew",
                error.to_string(),
                "choose other numbers in --rewire",
            )
        })?;
    }
    let Some(Chosen::Nodes(ranges)) = incident.chosen() else { return Ok(()) };
    match ranges.last() {
        Some((_, last)) if *last > nodes => Err(Error::misused(
            format!("nothing can happen to node {last}"),
            format!("there are {}, numbered from 1", count(nodes, "node")),
            "name other nodes, or raise --num-nodes",
        )),
        _ => Ok(()),
    }
}

/// Fails where nodes are to be added during a partition.
fn check_whole(before: &[(Duration, Incident)], at: Duration) -> Result<(), Error> {
    let mut since_heal = before.iter().rev().take_while(|(_, it)| *it != Incident::Heal);
    if !since_heal.any(|(_, it)| matches!(it, Incident::Partition(_))) {
        return Ok(());
    }
    Err(Error::misused(
        format!("cannot add nodes at {}", exact(at)),
        "the network is partitioned then, and they would be on neither side",
        "add them before --partition, or after --heal",
    ))
}

fn misplaced(at: Duration) -> Error {
    Error::misused(
        format!("nothing is to happen at {}", exact(at)),
        "--at says when the option right before it takes effect, and there is none",
        "put it behind what happens then: --kill 10% --at 2s --heal --at 5s",
    )
}

#[cfg(test)]
mod tests {
    use clap::{Args, FromArgMatches};

    use super::*;

    fn course(line: &str) -> Result<Course, Error> {
        let command = Timeline::augment_args(Command::new("it").no_binary_name(true));
        let matches = command.try_get_matches_from(line.split_whitespace()).unwrap();
        Timeline::from_arg_matches(&matches).unwrap().in_order(100)
    }

    #[test]
    fn an_option_holds_from_the_start_unless_a_time_stands_behind_it() {
        let seconds = Duration::from_secs;
        let Course { latency, effect, incidents } =
            course("--loss 0.5 --kill 3 --loss 20% --at 5s --heal --at 9s --pause 10% --at 1s")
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
    fn links_that_change_at_one_time_change_together() {
        let course = course("--delay 5ms --delay 50ms --at 2s --jitter 1ms --at 2s").unwrap();
        let latency = Duration::from_millis(50);
        let effect = Effect { jitter: Duration::from_millis(1), ..Effect::default() };
        assert_eq!(course.latency, Duration::from_millis(5));
        assert_eq!(
            course.incidents,
            [(Duration::from_secs(2), Incident::Links { latency, effect })]
        );
    }

    #[test]
    fn a_time_with_nothing_before_it_and_a_node_that_there_is_not_are_refused() {
        for line in
            ["--at 2s --heal", "--heal --at 2s --at 3s", "--kill 101", "--partition 1,99-101"]
        {
            assert!(course(line).is_err(), "{line}");
        }
    }
}

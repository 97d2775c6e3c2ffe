//! The measurements of a run in either world: figures with names, the same in tables, files and expectations.
//!
//! A run gives an [`Account`]: that of a simulation follows from its [`Outcome`], that of processes from what nodes say.
//! [`Measured`] has its figures. Nothing is run, asked or printed here.

use std::time::Duration;

use gossip_protocol::{Counters, MessageId, RoundPhase, Spreading};

use crate::analysis::metrics::{Estimate, Spread};
use crate::simulator::experiment::{Outcome, STEPS};

pub mod curve;
pub mod theory;

/// A figure of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Figure {
    /// Its name for programs, and in files.
    pub name: &'static str,
    /// Its name for people.
    pub title: &'static str,
    /// How its values are written.
    pub unit: Unit,
}

/// How the values of a figure are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// A share of something, from 0 to 1.
    Share,
    /// Microseconds.
    Time,
    /// A number with as many decimals.
    Number(u8),
}

const fn figure(name: &'static str, title: &'static str, unit: Unit) -> Figure {
    Figure { name, title, unit }
}

/// All figures, in the order of the columns of a file. Of several messages, they are those of one, on average; only `copies` to
/// `control_bytes`, without `copies_per_node`, are sums.
pub const FIGURES: [Figure; 22] = [
    figure("coverage", "coverage", Unit::Share),
    figure("residue", "nodes left out", Unit::Share),
    figure("atomic_share", "messages that all got", Unit::Share),
    figure("time_to_50_us", "time to 50 %", Unit::Time),
    figure("time_to_90_us", "time to 90 %", Unit::Time),
    figure("time_to_95_us", "time to 95 %", Unit::Time),
    figure("time_to_99_us", "time to 99 %", Unit::Time),
    figure("time_to_100_us", "time to 100 %", Unit::Time),
    figure("last_delivery_us", "last delivery", Unit::Time),
    figure("rounds", "rounds", Unit::Number(1)),
    figure("last_delivery_hop", "last delivery hop", Unit::Number(1)),
    figure("mean_delivery_hop", "hops of a delivery", Unit::Number(3)),
    figure("relative_message_redundancy", "relative message redundancy", Unit::Number(3)),
    figure("copies", "copies sent", Unit::Number(1)),
    figure("copies_per_node", "copies a node", Unit::Number(2)),
    figure("repairs", "  of them by repair", Unit::Number(1)),
    figure("with_text", "  with the text", Unit::Number(1)),
    figure("bytes", "bytes of the copies", Unit::Number(0)),
    figure("control_datagrams", "control datagrams", Unit::Number(0)),
    figure("control_bytes", "control bytes", Unit::Number(0)),
    figure("control_bytes_per_node", "control bytes a node", Unit::Number(0)),
    figure("load", "greatest load", Unit::Number(1)),
];

/// The place of a figure among [`FIGURES`].
#[must_use]
pub fn place(name: &str) -> Option<usize> {
    FIGURES.iter().position(|figure| figure.name == name)
}

/// How one message of a run spread.
#[derive(Clone, Debug, PartialEq)]
pub struct Message {
    /// Its name.
    pub id: MessageId,
    /// When it was sent, after the start of the run.
    pub sent_after: Duration,
    /// How many nodes got it.
    pub reached: u64,
    /// How many should: see [`Spread::nodes`].
    pub nodes: u64,
    /// The most hops that any delivery took.
    pub last_delivery_hop: u32,
    /// How long after it was sent each of [`STEPS`] had it.
    pub reached_after: [Option<Duration>; STEPS.len()],
}

/// All that a run says of itself.
#[derive(Clone, Debug)]
pub struct Account {
    /// How many nodes there were.
    pub nodes: u32,
    /// How its messages spread, taken together.
    pub spread: Spread,
    /// How each of them did, in the order in which they were sent.
    pub messages: Vec<Message>,
    /// The sum of all nodes' counters, for these messages.
    pub counters: Counters,
    /// The most copies that any node sent.
    pub load: u64,
}

impl From<Outcome> for Account {
    fn from(outcome: Outcome) -> Self {
        let message = |course: &crate::simulator::experiment::Course| Message {
            id: course.id,
            sent_after: course.sent_after,
            reached: course.reached,
            nodes: course.nodes,
            last_delivery_hop: course.last_delivery_hop,
            reached_after: course.reached_after,
        };
        Self {
            nodes: outcome.nodes,
            messages: outcome.messages.iter().map(message).collect(),
            spread: outcome.spread,
            counters: outcome.counters,
            load: outcome.load,
        }
    }
}

/// The figures of one run.
#[derive(Clone, Debug, PartialEq)]
pub struct Measured {
    /// The value of each of [`FIGURES`]; `None` where there is none, such as the time to reach all if some were left out.
    pub values: [Option<f64>; FIGURES.len()],
    /// How each message spread.
    pub messages: Vec<Message>,
}

impl Measured {
    /// The figures that follow from an account.
    #[must_use]
    pub fn of(account: Account, spreading: &Spreading) -> Self {
        let Account { nodes, spread, messages, counters, load } = account;
        let sent = messages.len() as f64;
        let mean = |sum: f64| (sent > 0.0).then_some(sum / sent);
        let last = spread.latency(1.0);
        let copies = (counters.rumors_sent + counters.repairs_sent) as f64;
        let with_text = counters.rumor_payloads_sent + counters.repairs_sent;
        let control = counters.control_bytes_sent as f64;
        let value = |name: &str| match name {
            "coverage" => mean(sent).map(|_| spread.coverage()),
            "residue" => mean(sent).map(|_| 1.0 - spread.coverage()),
            "atomic_share" => {
                mean(messages.iter().filter(|message| message.reached == message.nodes).count()
                    as f64)
            }
            "time_to_50_us" => time_to(&messages, 0.5),
            "time_to_90_us" => time_to(&messages, 0.9),
            "time_to_95_us" => time_to(&messages, 0.95),
            "time_to_99_us" => time_to(&messages, 0.99),
            "time_to_100_us" => time_to(&messages, 1.0),
            "last_delivery_us" => last.map(micros),
            // Of several messages, nobody could say whose rounds these are.
            "rounds" => last.filter(|_| sent == 1.0).and_then(|last| rounds(last, spreading)),
            "last_delivery_hop" => {
                mean(messages.iter().map(|message| f64::from(message.last_delivery_hop)).sum())
            }
            "mean_delivery_hop" => spread.mean_delivery_hop(),
            "relative_message_redundancy" => spread.relative_message_redundancy(with_text),
            "copies" => Some(copies),
            "copies_per_node" => mean(copies / f64::from(nodes)),
            "repairs" => Some(counters.repairs_sent as f64),
            "with_text" => Some(with_text as f64),
            "bytes" => Some((counters.rumor_bytes_sent + counters.repair_bytes_sent) as f64),
            "control_datagrams" => Some(counters.control_datagrams_sent as f64),
            "control_bytes" => Some(control),
            "control_bytes_per_node" => mean(control / f64::from(nodes)),
            "load" => mean(load as f64),
            _ => None,
        };
        let values = FIGURES.map(|figure| value(figure.name));
        Self { values, messages }
    }

    /// The value of the figure with this name.
    #[must_use]
    pub fn value(&self, name: &str) -> Option<f64> {
        self.values[place(name)?]
    }
}

/// The mean over all messages, in microseconds, if all came so far.
fn time_to(messages: &[Message], share: f64) -> Option<f64> {
    let step = STEPS.iter().position(|step| *step == share)?;
    let times = messages.iter().map(|message| message.reached_after[step]);
    let sum = times.sum::<Option<Duration>>().filter(|_| !messages.is_empty())?;
    Some(micros(sum) / messages.len() as f64)
}

/// The rounds until then, where all nodes begin theirs at once. Nodes that call each other in every round begin one as the
/// message is sent.
fn rounds(last: Duration, spreading: &Spreading) -> Option<f64> {
    let round = spreading.strategy.round().filter(|_| spreading.rounds == RoundPhase::Aligned)?;
    let whole = last.as_nanos() / round.as_nanos();
    Some(whole as f64 + f64::from(u8::from(spreading.strategy.calls_at_rest())))
}

fn micros(span: Duration) -> f64 {
    span.as_nanos() as f64 / 1e3
}

/// The mean of a figure over several runs; `None` where no run has it.
pub fn estimate<'a>(runs: impl IntoIterator<Item = &'a Measured>, name: &str) -> Option<Estimate> {
    let values: Vec<f64> = runs.into_iter().filter_map(|run| run.value(name)).collect();
    Estimate::of(&values)
}

/// The same, if every run has the figure. The mean of the others would mislead: runs that reach nobody have no times.
pub fn estimate_of_all<'a>(
    runs: impl IntoIterator<Item = &'a Measured>,
    name: &str,
) -> Option<Estimate> {
    let values: Option<Vec<f64>> = runs.into_iter().map(|run| run.value(name)).collect();
    Estimate::of(&values?)
}

#[cfg(test)]
mod tests {
    use gossip_protocol::StrategyChoice;

    use super::*;
    use crate::simulator::experiment::Experiment;
    use crate::topology::{self, Kind};

    fn run(experiment: &Experiment, nodes: u32) -> Measured {
        let (graph, _) = topology::build(Kind::Circular, nodes, 1).unwrap();
        let outcome = experiment.run(&graph).unwrap();
        Measured::of(outcome.into(), &experiment.spreading)
    }

    #[test]
    fn every_figure_of_a_flooded_ring_is_known() {
        let measured = run(&Experiment { messages: 2, from: Some(1), ..Experiment::default() }, 32);
        for (name, expected) in [
            ("coverage", 1.0),
            ("residue", 0.0),
            ("atomic_share", 1.0),
            ("time_to_50_us", 8_000.0),
            ("time_to_100_us", 16_000.0),
            ("last_delivery_us", 16_000.0),
            ("last_delivery_hop", 16.0),
            ("copies", 128.0),
            ("copies_per_node", 2.0),
            ("repairs", 0.0),
            ("load", 2.0),
            // Opposite the origin, two more copies hold the text.
            ("relative_message_redundancy", 66.0 / 62.0 - 1.0),
        ] {
            assert_eq!(measured.value(name), Some(expected), "{name}");
        }
        // A flood has no rounds; all else has a value.
        let missing: Vec<&str> = FIGURES
            .iter()
            .filter(|figure| measured.value(figure.name).is_none())
            .map(|figure| figure.name)
            .collect();
        assert_eq!(missing, ["rounds"]);
    }

    #[test]
    fn messages_of_the_warm_up_count_for_nothing() {
        let strategy: StrategyChoice = "tree".parse().unwrap();
        let spreading = Spreading { strategy, ..Spreading::default() };
        let cold = Experiment { spreading, from: Some(1), ..Experiment::default() };
        let warm = Experiment { warm_up: 3, ..cold.clone() };
        let (cold, warm) = (run(&cold, 32), run(&warm, 32));
        assert_eq!((cold.messages.len(), warm.messages.len()), (1, 1));
        // The first message floods; once the tree stands, each node gets one copy.
        assert!(cold.value("copies") > Some(32.0), "{:?}", cold.value("copies"));
        assert_eq!((warm.value("copies"), warm.value("load")), (Some(31.0), Some(2.0)));
        assert_eq!(warm.messages[0].sent_after, Duration::ZERO);
    }
}

//! `aggregate-network`: all nodes compute a figure over their values, as processes or simulated.

use std::collections::BTreeMap;
use std::io::Read;
use std::process::{ChildStdout, Command, Stdio};
use std::time::Duration;

use clap::Arg;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use convergence_text::{Course, Setting};
use gossip_protocol::{
    Aggregate, AggregationId, AggregationInfo, AggregationTask, Mixing, NodeId, ROUND_MS_MAX,
    ROUND_MS_MIN, ROUNDS_MAX,
};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use serde::de::DeserializeOwned;

use super::simulate::timeline::Timeline;
use crate::cli::args::topology_choice::TopologyWords;
use crate::cli::interrupt::{self, Interrupt};
use crate::cli::progress::Progress;
use crate::cli::{Error, Global, limit_options, output};

mod convergence_text;
pub(crate) mod node_values;
mod simulated_values;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip aggregate-network count
  gossip set-value 3 17.5 && gossip aggregate-network average
  gossip aggregate-network max --value-from 'shuf -i 1-100 -n 1'
  gossip aggregate-network average --simulated full -n 1000 --seed 7
  gossip aggregate-network sum --simulated random 8 -n 200 --loss 20% --kill 10% --at 1s

No node asks all others: in each round it shares its mass with one partner, until all know the
figure. A node's value is 0 before `gossip set-value`. --value-from runs the command once for each
node, with the node's number in GOSSIP_NODE; it prints the value, which the node keeps. Simulated
nodes draw values from 0 to 100.

`variance` says how far nodes are off, as a share of that at the start. A law stands beside it where
many nodes choose partners among all, without faults. Lost and repeated datagrams change no figure.
Values that dead nodes held are missing; the output says how much.

Exit code 1: the nodes do not agree after the last round, or it was interrupted.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The figure to compute over the values of all nodes
    #[arg(value_name = "FIGURE", value_parser = one_of::<Aggregate>(["average", "sum", "count", "min", "max"]))]
    figure: Aggregate,
    /// How partners share: both go on with the mean of what they have, or one sends half of it
    #[arg(long, value_name = "WAY", default_value = "push-pull")]
    #[arg(value_parser = one_of::<Mixing>(["push-pull", "push-sum"]))]
    mixing: Mixing,
    /// The most rounds, 1 to 1000; it is over as soon as all nodes agree
    #[arg(long, value_name = "N", default_value_t = ROUNDS_MAX)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=i64::from(ROUNDS_MAX)))]
    rounds: u32,
    /// How long a round takes, 10ms to 1s: some round trips at least
    #[arg(long, value_name = "TIME", default_value = "50ms", value_parser = round_ms)]
    round: u32,
    /// Give each node the number that this shell command prints for it
    #[arg(long, value_name = "COMMAND")]
    value_from: Option<String>,
    /// Simulate a network instead of asking one that runs
    #[arg(long)]
    simulated: bool,
    #[command(flatten)]
    conditions: Conditions,
}

/// The simulated network.
#[derive(Debug, clap::Args)]
struct Conditions {
    #[command(flatten)]
    topology: TopologyWords,
    /// How many nodes [default: 1000, or those of a file]
    #[arg(short, long, value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=10_000))]
    num_nodes: Option<u32>,
    /// Reproduce a run; drawn and shown when not given
    #[arg(long, value_name = "S")]
    seed: Option<u64>,
    #[command(flatten)]
    timeline: Timeline,
}

impl Args {
    /// Whether it needs no network that runs.
    pub(crate) fn is_simulated(&self) -> bool {
        self.simulated
    }
}

/// Has the options of a simulation go with one only.
pub(crate) fn only_simulated(arg: Arg) -> Arg {
    let others = ["figure", "mixing", "rounds", "round", "value_from", "simulated"];
    match others.iter().any(|id| arg.get_id() == id) {
        true => arg,
        false => arg.requires("simulated").help_heading("With --simulated"),
    }
}

/// One of these names, which are those that the type has for programs.
fn one_of<T: DeserializeOwned + Clone + Send + Sync + 'static>(
    names: impl IntoIterator<Item = &'static str>,
) -> impl TypedValueParser<Value = T> {
    PossibleValuesParser::new(names).try_map(|name| serde_json::from_value(name.into()))
}

fn round_ms(text: &str) -> Result<u32, String> {
    let millis = limit_options::span(text).and_then(|span| u32::try_from(span.as_millis()).ok());
    let sound = millis.filter(|millis| (ROUND_MS_MIN..=ROUND_MS_MAX).contains(millis));
    sound.ok_or_else(|| "a round takes from 10ms to 1s".into())
}

/// The value of a node: any number whose square can be added to others.
pub(crate) fn value(text: &str) -> Result<f64, String> {
    let value = text.trim().parse().ok().filter(|value: &f64| value.abs() <= VALUE_MAX);
    value.ok_or_else(|| "a value is a number, such as 17.5, and at most 1e100".into())
}

const VALUE_MAX: f64 = 1e100;

/// Nodes with values: processes, or simulated.
trait Nodes {
    /// Those that are up, each with its value. The first one is to start.
    fn values(&self) -> &[(NodeId, f64)];
    /// Starts an aggregation.
    fn start(&mut self, task: AggregationTask) -> Result<AggregationId, Error>;
    /// Lets time pass, or less if somebody interrupts it.
    fn pass(&mut self, time: Duration) -> Result<(), Error>;
    /// How far it is with each node that answers, and has them rest in it if told so.
    fn ask(&mut self, id: AggregationId, end: bool) -> BTreeMap<NodeId, Option<AggregationInfo>>;
    /// Where this is.
    fn setting(&self) -> Setting;
}

/// Has the nodes compute a figure, and shows how they came to agree on it.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let interrupt = interrupt::watch()?;
    let (round_ms, rounds) = (args.round, args.rounds);
    let task = AggregationTask { aggregate: args.figure, mixing: args.mixing, round_ms, rounds };
    let value_from = args.value_from.as_deref().map(|command| {
        let interrupt = &interrupt;
        move |node| printed_value(command, node, interrupt)
    });
    let course = if args.simulated {
        let mut nodes = simulated_values::Simulated::new(&args.conditions, value_from)?;
        followed(&mut nodes, task, &interrupt)?
    } else {
        let mut nodes = node_values::Processes::new(&global.network, value_from, &interrupt)?;
        followed(&mut nodes, task, &interrupt)?
    };
    output::answer(global, &course.json(), &course.text())?;
    course.verdict(interrupt.seen())
}

/// The value that a shell command prints for a node.
fn printed_value(command: &str, node: NodeId, interrupt: &Interrupt) -> Result<f64, Error> {
    let failed = |why| {
        Error::failed(
            format!("node {node} has no value"),
            why,
            format!("try the command in a shell, with GOSSIP_NODE={node}"),
        )
    };
    let mut shell = Command::new("sh");
    shell.args(["-c", command]).env("GOSSIP_NODE", node.to_string());
    shell.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::inherit());
    let mut shell =
        shell.spawn().map_err(|error| failed(format!("the system runs no shell: {error}")))?;
    let printed = read_until(shell.stdout.take().expect("it is a pipe"), interrupt);
    if interrupt.seen() || printed.len() > PRINTED_BYTES_MAX {
        let _ = shell.kill();
    }
    let status = shell.wait().map_err(|error| failed(error.to_string()))?;
    if interrupt.seen() {
        return Err(interrupted("before it began"));
    }
    if printed.len() > PRINTED_BYTES_MAX {
        return Err(failed(format!("`{command}` printed more than a number")));
    }
    if !status.success() {
        return Err(failed(format!("`{command}` failed ({status})")));
    }
    let text = String::from_utf8_lossy(&printed);
    value(&text).map_err(|why| failed(format!("`{command}` printed {:?}: {why}", text.trim())))
}

/// No number is longer.
const PRINTED_BYTES_MAX: usize = 4_096;

/// All that comes, until there is no more, or too much, or somebody wants an end.
fn read_until(mut from: ChildStdout, interrupt: &Interrupt) -> Vec<u8> {
    const LOOK_INTERVAL: Timespec = Timespec { tv_sec: 0, tv_nsec: 100_000_000 };
    let mut read = Vec::new();
    while read.len() <= PRINTED_BYTES_MAX && !interrupt.seen() {
        let mut waiting = [PollFd::new(&from, PollFlags::IN)];
        if matches!(poll(&mut waiting, Some(&LOOK_INTERVAL)), Ok(0) | Err(Errno::INTR)) {
            continue;
        }
        let mut bytes = [0; PRINTED_BYTES_MAX];
        match from.read(&mut bytes) {
            Ok(0) | Err(_) => break,
            Ok(count) => read.extend_from_slice(&bytes[..count]),
        }
    }
    read
}

fn interrupted(when: &str) -> Error {
    Error::failed(
        "the aggregation was interrupted",
        format!("somebody ended it {when}"),
        "run it again for the rest",
    )
}

/// How long nodes may take to answer, beside the time that an aggregation gives them.
const PATIENCE: Duration = Duration::from_secs(2);
/// How many rounds pass at least between two looks.
const ROUNDS_PER_LOOK: u32 = 5;

/// Has nodes compute a figure until they agree, until all rounds are over, or until somebody wants to see how far it is.
fn followed(
    nodes: &mut dyn Nodes,
    task: AggregationTask,
    interrupt: &Interrupt,
) -> Result<Course, Error> {
    let id = nodes.start(task)?;
    // Nodes do not begin at the very same time.
    let (mut bar, whole) = (Progress::of_work("computing"), task.round() * (task.rounds + 1));
    let (mut passed, mut look_at) = (Duration::ZERO, Duration::ZERO);
    while passed < whole && !interrupt.seen() {
        let step = (task.round() * ROUNDS_PER_LOOK).min(whole - passed);
        nodes.pass(step)?;
        passed += step;
        bar.show(passed.as_millis() as u64, whole.as_millis() as u64);
        if passed >= look_at {
            let course = Course::now(task, nodes, (id, false));
            if course.is_empty() && !interrupt.seen() {
                return Err(Error::failed(
                    "the network ended before its nodes agreed",
                    "none of them answers any more",
                    "`gossip list-networks` shows the networks that run",
                ));
            }
            if course.agrees() {
                break;
            }
            // To answer takes the nodes time: the longer it takes, the more seldom they are asked.
            look_at = passed * 5 / 4;
        }
    }
    let mut left = task.answered_within() + PATIENCE;
    loop {
        let course = Course::now(task, nodes, (id, true));
        if !course.is_under_way() || interrupt.seen() || left.is_zero() {
            return Ok(course);
        }
        nodes.pass(task.round())?;
        left = left.saturating_sub(task.round());
    }
}

//! `aggregate-network`: computes an aggregate of the nodes' values by gossip.

use std::time::Duration;

use clap::Arg;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use gossip_protocol::{
    Aggregate, AggregationTask, Mixing, ROUND_MS_MAX, ROUND_MS_MIN, ROUNDS_MAX, parse_duration,
};
use nodes::Nodes;
use processes::Processes;
use serde::de::DeserializeOwned;
use simulated::{Simulated, SimulationOptions};

use crate::cli::render::time::exact;
use crate::cli::{Error, Global, interrupt, output};

mod convergence;
mod driver;
mod nodes;
pub(crate) mod processes;
mod simulated;
mod values;

/// The length of a round on fast links.
const ROUND_MS_DEFAULT: u32 = 50;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip aggregate-network count
  gossip set-value 3 17.5 && gossip aggregate-network average
  gossip aggregate-network max --value-from 'shuf -i 1-100 -n 1'
  gossip aggregate-network average --simulated full -n 1000 --seed 7
  gossip aggregate-network sum --simulated random 8 -n 200 --loss 20% --kill 10% --at 1s

No node collects all values. In each round, every node mixes its estimate with one partner's,
until all agree. A node's value is 0 until `gossip set-value` sets it. --value-from runs a command
once per node, with the node's number in GOSSIP_NODE, and the node keeps the number that it
prints. Simulated nodes get random values from 0 to 100.

`variance` is the variance of the estimates, relative to the first round. The theoretical value is
shown if there are many nodes, any node can be a partner, a round lasts two RTTs, and there are no
faults. Lost and duplicated datagrams do not change the result. A node that crashes takes its part
of the total (its mass) with it, and the command reports that loss.

Exits with code 1 if the nodes disagree after the last round, or if the command is interrupted.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Aggregate to compute over the values of all nodes
    #[arg(value_name = "FIGURE")]
    #[arg(value_parser = one_of::<Aggregate>(["average", "sum", "count", "min", "max"]))]
    figure: Aggregate,
    /// Mixing rule: both partners take their mean (push-pull), or one sends the other half of what it holds
    /// (push-sum)
    #[arg(long, value_name = "WAY", default_value = "push-pull")]
    #[arg(value_parser = one_of::<Mixing>(["push-pull", "push-sum"]))]
    mixing: Mixing,
    /// Maximum number of rounds, 1 to 1000; stops early when all nodes agree
    #[arg(long, value_name = "N", default_value_t = ROUNDS_MAX)]
    #[arg(value_parser = crate::cli::args::integer::<u32>(1..=ROUNDS_MAX))]
    rounds: u32,
    /// Length of a round, 10ms to 1s [default: twice the longest RTT, but at least 50ms]
    #[arg(long, value_name = "TIME", value_parser = round_ms)]
    round: Option<u32>,
    /// Set each node's value to the number that this shell command prints for it
    #[arg(long, value_name = "COMMAND")]
    value_from: Option<String>,
    /// Use a simulated network instead of a running one
    #[arg(long)]
    simulated: bool,
    #[command(flatten)]
    simulation: SimulationOptions,
}

impl Args {
    /// Whether the command works without a running network.
    pub(crate) fn is_simulated(&self) -> bool {
        self.simulated
    }

    /// The task for a network on which a round should last `round_needed`.
    fn task(&self, round_needed: Duration) -> AggregationTask {
        let needed_ms = round_needed.as_nanos().div_ceil(1_000_000).min(ROUND_MS_MAX.into()) as u32;
        let round_ms = self.round.unwrap_or(needed_ms.max(ROUND_MS_DEFAULT));
        AggregationTask {
            aggregate: self.figure,
            mixing: self.mixing,
            round_ms,
            rounds: self.rounds,
        }
    }
}

/// Makes the simulation's options require `--simulated`.
pub(crate) fn only_simulated(arg: Arg) -> Arg {
    let others = ["figure", "mixing", "rounds", "round", "value_from", "simulated"];
    match others.iter().any(|id| arg.get_id() == id) {
        true => arg,
        false => arg.requires("simulated").help_heading("With --simulated"),
    }
}

/// Parses one of `names`, which are the serialized names of `T`.
fn one_of<T: DeserializeOwned + Clone + Send + Sync + 'static>(
    names: impl IntoIterator<Item = &'static str>,
) -> impl TypedValueParser<Value = T> {
    PossibleValuesParser::new(names).try_map(|name| serde_json::from_value(name.into()))
}

fn round_ms(text: &str) -> Result<u32, String> {
    let millis = parse_duration(text).ok().and_then(|span| u32::try_from(span.as_millis()).ok());
    let valid = millis.filter(|millis| (ROUND_MS_MIN..=ROUND_MS_MAX).contains(millis));
    valid.ok_or_else(|| "expected a duration from 10ms to 1s".into())
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let interrupt = interrupt::watch()?;
    let value_from = args.value_from.as_deref().map(|command| {
        let interrupt = &interrupt;
        move |node| values::from_command(command, node, interrupt)
    });

    let convergence = if args.simulated {
        let mut nodes = Simulated::new(&args.simulation, value_from)?;
        let needed = nodes.setup().round_needed;
        if args.round.is_none() && needed > Duration::from_millis(ROUND_MS_MAX.into()) {
            return Err(Error::usage(
                "the links are too slow for a round of an aggregation",
                format!("two RTTs take {}, and a round lasts at most 1 s", exact(needed)),
                "lower --delay, or accept shorter rounds with --round 1s",
            ));
        }
        driver::run(&mut nodes, args.task(needed), &interrupt)?
    } else {
        let mut nodes = Processes::new(&global.network, value_from, &interrupt)?;
        let task = args.task(nodes.setup().round_needed);
        driver::run(&mut nodes, task, &interrupt)?
    };

    output::answer(global, &convergence.json(), &convergence.text())?;
    convergence.verdict(interrupt.seen())
}

//! The flags that describe a [`Scenario`], for `simulate` and `compare-strategies`.

use std::time::Duration;

use gossip_protocol::{RELAYS_MAX, StrategyChoice};
use gossip_sim::simulator::experiment::Until;

use super::fault_options::FaultOptions;
use super::workload_options::WorkloadOptions;
use crate::cli::args::strategy_options::Switches;
use crate::cli::args::topology_choice::TopologyWords;
use crate::experiment::Scenario;
use crate::experiment::scenario::{MESSAGES, NODES, WARM_UP};
use crate::settings::value;

/// Everything in a scenario but the strategy.
#[derive(Debug, clap::Args)]
pub(crate) struct ScenarioOptions {
    #[command(flatten)]
    topology: TopologyWords,
    /// Number of nodes [default: 1000, or the size of a topology file]
    #[arg(short, long, value_name = "N", value_parser = |text: &str| value::integer(text, NODES))]
    num_nodes: Option<u32>,
    /// Number of messages to send
    #[arg(short, long, value_name = "M", default_value_t = Scenario::default().messages)]
    #[arg(value_parser = |text: &str| value::integer(text, MESSAGES))]
    messages: u32,
    /// Unmeasured messages that form a tree or open windows [default: 1]
    #[arg(long, value_name = "W")]
    #[arg(value_parser = |text: &str| value::integer(text, WARM_UP))]
    warm_up: Option<u32>,
    /// Node that sends all messages [default: a random node for each]
    #[arg(long, value_name = "N", value_parser = |text: &str| value::integer(text, 1..=u32::MAX))]
    from: Option<u32>,
    /// Time between messages
    #[arg(long, value_name = "TIME", value_parser = value::event_time)]
    #[arg(default_value = format!("{:?}", Scenario::default().interval))]
    interval: Duration,
    /// Maximum copies of a message that a node sends on each link, 1 to 16 (flood only)
    #[arg(short, long, value_name = "R", default_value_t = Scenario::default().relays)]
    #[arg(value_parser = |text: &str| value::integer(text, 1..=RELAYS_MAX))]
    relays: u8,
    #[command(flatten)]
    switches: Switches,
    #[command(flatten)]
    workload: WorkloadOptions,
    #[command(flatten)]
    faults: FaultOptions,
    /// Stop once no copy is in flight, or at full coverage
    #[arg(long, value_name = "quiet|covered", default_value_t, value_enum)]
    until: StopCondition,
    /// Simulated time at which to stop [default: 60s after last message or fault]
    #[arg(long, value_name = "TIME", value_parser = value::simulated_time)]
    time_limit: Option<Duration>,
    /// Separate random seed for the graph
    #[arg(long, value_name = "S")]
    graph_seed: Option<u64>,
    /// Separate random seed for partners, timers, losses and delays
    #[arg(long, value_name = "S")]
    noise_seed: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default, clap::ValueEnum)]
enum StopCondition {
    #[default]
    Quiet,
    Covered,
}

impl ScenarioOptions {
    /// The scenario that these flags describe for `strategy`.
    pub(crate) fn scenario(&self, strategy: StrategyChoice) -> Scenario {
        Scenario {
            strategy,
            topology: self.topology.spec(),
            num_nodes: self.num_nodes,
            messages: self.messages,
            warm_up: self.warm_up,
            from: self.from,
            interval: self.interval,
            relays: self.relays,
            spreading: self.switches.spec(),
            until: match self.until {
                StopCondition::Quiet => Until::Quiet,
                StopCondition::Covered => Until::Covered,
            },
            time_limit: self.time_limit,
            graph_seed: self.graph_seed,
            noise_seed: self.noise_seed,
            workload: self.workload.spec.clone(),
            timeline: self.faults.timeline.clone(),
            ..Scenario::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::{CommandFactory, Parser};

    use super::*;
    use crate::cli::args::strategy_options::Strategy;
    use crate::experiment::scenario;

    #[derive(Parser)]
    #[command(no_binary_name = true)]
    struct Flags {
        #[command(flatten)]
        strategy: Strategy,
        #[command(flatten)]
        options: ScenarioOptions,
    }

    fn from_flags(line: &str) -> Scenario {
        let flags = Flags::try_parse_from(line.split_whitespace()).unwrap();
        flags.options.scenario(flags.strategy.strategy)
    }

    #[test]
    fn every_flag_is_a_key_with_the_same_default() {
        let command = Flags::command();
        let flags = command.get_arguments().map(|arg| arg.get_long().unwrap_or("topology"));
        let keys = scenario::keys().chain(["at"]);
        assert_eq!(flags.collect::<BTreeSet<_>>(), keys.collect());
        assert_eq!(from_flags(""), toml::from_str::<Scenario>("").unwrap());
    }

    #[test]
    fn flags_and_toml_produce_the_same_scenario() {
        let flags = "random 4 --undirected --largest-piece -n 50 -m 2 --warm-up 3 --from 4 -r 2 \
                     --interval 1.5s --strategy push --repair off --overlay fixed --until covered \
                     --partners everybody --round-phase aligned --time-limit 2min --graph-seed 7 \
                     --noise-seed 8 --size 50kB --uplink 1Mbit:1-4,2Mbit --downlink 3Mbit \
                     --regions a.csv --placement a,b --churn 1%/s --downtime 2s --queue 1s \
                     --settle 3s --batch 5ms --hosts separate --lead-in 4s \
                     --non-relaying 10% --limit paths-max=2 --timing probes=3 --slow-peers skip \
                     --round-trip --latency-unit s --latency-column 4 \
                     --loss 0.1 --kill 10% --heal --at 2s";
        let toml = r#"
            topology = "random 4"
            undirected = true
            largest-piece = true
            num-nodes = 50
            messages = 2
            warm-up = 3
            from = 4
            relays = 2
            interval = "1.5s"
            strategy = "push"
            repair = "off"
            overlay = "fixed"
            until = "covered"
            partners = "everybody"
            round-phase = "aligned"
            time-limit = "2min"
            graph-seed = 7
            noise-seed = 8
            size = "50kB"
            uplink = "1Mbit:1-4,2Mbit"
            downlink = "3Mbit"
            queue = "1s"
            regions = "a.csv"
            round-trip = true
            latency-unit = "s"
            latency-column = 4
            placement = "a,b"
            churn = "1%/s"
            downtime = "2s"
            settle = "3s"
            hosts = "separate"
            lead-in = "4s"
            batch = "5ms"
            slow-peers = "skip"
            non-relaying = 0.1
            limit = "paths-max=2"
            timing = "probes=3"
            loss = 0.1
            kill = "10%"
            heal = true
            at = "2s"
        "#;
        assert_eq!(from_flags(flags), toml::from_str::<Scenario>(toml).unwrap());
    }
}

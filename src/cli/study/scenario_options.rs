//! The conditions of simulated runs, as options: the same for `simulate`, for `compare-strategies`, and for the keys of an
//! experiment's file.

use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::{PartnerChoice, StrategyChoice};
use gossip_sim::simulator::experiment::{Experiment, Incident, Seeds, Until};
use procfs::{Current, Meminfo};

use crate::cli::args::strategy_options::Switches;
use crate::cli::args::topology_choice::{Chosen, TopologyWords};
use crate::cli::command::simulate::timeline::{Course, Timeline};
use crate::cli::render::{count, time_text};
use crate::cli::{Error, args};

/// How many nodes where that is not said.
const NODES_DEFAULT: u32 = 1_000;

/// All but the strategy, and the options for files and seeds.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Conditions {
    #[command(flatten)]
    pub(crate) topology: TopologyWords,
    /// How many nodes [default: 1000, or those of a file]
    #[arg(short, long, value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub(crate) num_nodes: Option<u32>,
    /// How many messages
    #[arg(short, long, value_name = "M", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub(crate) messages: u32,
    /// How many more messages to send before these, one after another. No figure counts them: some strategies have to learn
    /// the way
    #[arg(long, value_name = "W", default_value_t = 0)]
    #[arg(value_parser = clap::value_parser!(u32).range(0..=100_000))]
    pub(crate) warm_up: u32,
    /// The node where all messages start [default: one drawn at random for each]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) from: Option<u32>,
    /// The time from one message to the next
    #[arg(long, value_name = "TIME", default_value = "10ms", value_parser = args::simulated)]
    pub(crate) interval: Duration,
    /// Copies a node may send of each message on each link, 1 to 16; only the flood heeds it
    #[arg(short, long, value_name = "R", default_value_t = 1, value_parser = args::relays())]
    pub(crate) relays: u8,
    #[command(flatten)]
    pub(crate) switches: Switches,
    #[command(flatten)]
    pub(crate) timeline: Timeline,
    /// When it is done: every node has every message, and no copy is under way any more (quiet), or may be (covered)
    #[arg(long, value_name = "quiet|covered", default_value_t, value_enum)]
    pub(crate) until: Done,
    /// End after so much simulated time, done or not
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = args::simulated)]
    pub(crate) time_limit: Duration,
    /// Draw the links from a seed of their own
    #[arg(long, value_name = "S")]
    pub(crate) graph_seed: Option<u64>,
    /// Draw the noise from a seed of its own: partners, timers, losses, delays
    #[arg(long, value_name = "S")]
    pub(crate) noise_seed: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default, clap::ValueEnum)]
pub(crate) enum Done {
    #[default]
    Quiet,
    Covered,
}

impl Conditions {
    /// The seeds that were given, and for others those drawn from this one.
    pub(crate) fn seeds(&self, seed: u64) -> Seeds {
        let drawn = Seeds::drawn_from(seed);
        Seeds {
            graph: self.graph_seed.unwrap_or(drawn.graph),
            noise: self.noise_seed.unwrap_or(drawn.noise),
            ..drawn
        }
    }

    /// The seeds in words: the one that others are drawn from, and those that were given.
    pub(crate) fn seeds_text(&self, drawn_from: &str) -> String {
        let given = |name: &str, seed: Option<u64>| {
            seed.map_or(String::new(), |seed| format!(", {name} seed {seed}"))
        };
        let (graph, noise) = (given("graph", self.graph_seed), given("noise", self.noise_seed));
        format!("{drawn_from}{graph}{noise}")
    }

    /// The nodes and their links, as this seed draws them; `verb` says what is done with them.
    pub(crate) fn chosen(&self, verb: &str, seed: u64) -> Result<Chosen, Error> {
        let nodes = (self.num_nodes, NODES_DEFAULT);
        let chosen = self.topology.found(verb, nodes, &self.switches, self.seeds(seed).graph)?;
        if let Some(from) = self.from.filter(|from| *from > chosen.nodes()) {
            return Err(Error::misused(
                format!("no message can start at node {from}"),
                format!("there are {}, numbered from 1", count(chosen.nodes(), "node")),
                "name another node in --from, or raise --num-nodes",
            ));
        }
        Ok(chosen)
    }

    /// The run that follows from this seed.
    pub(crate) fn experiment(
        &self,
        strategy: StrategyChoice,
        chosen: &Chosen,
        seed: u64,
    ) -> Result<Experiment, Error> {
        let Course { latency, effect, incidents } = self.timeline.in_order(chosen.nodes())?;
        if let Some((after, _)) = incidents.last().filter(|(after, _)| *after > self.time_limit) {
            return Err(Error::misused(
                format!("nothing can happen at {}", time_text::exact(*after)),
                format!("the run ends after {}", time_text::exact(self.time_limit)),
                "raise --time-limit",
            ));
        }
        let adds = incidents.iter().any(|(_, incident)| matches!(incident, Incident::Add(_)));
        if adds && chosen.partners == PartnerChoice::Everybody {
            return Err(Error::misused(
                "cannot add nodes where copies go to any node",
                "partners are drawn from the nodes of the start, so new ones would get no copy",
                "add --partners neighbours",
            ));
        }
        Ok(Experiment {
            seeds: self.seeds(seed),
            messages: self.messages,
            warm_up: self.warm_up,
            from: self.from,
            interval: self.interval,
            relays: self.relays,
            spreading: self.switches.given(strategy, chosen.partners),
            latency,
            hop_times: Arc::default(),
            links: chosen.particulars.links.clone(),
            effect,
            incidents,
            until: match self.until {
                Done::Quiet => Until::Quiet,
                Done::Covered => Until::Covered,
            },
            within: self.time_limit,
        })
    }

    /// Whether every message is to reach every node.
    pub(crate) fn repairs(&self) -> bool {
        self.switches.repairs()
    }

    /// Refuses a simulation for which there is not the memory. Half-way, the system would end the program without a word.
    pub(crate) fn check_memory(
        &self,
        strategy: StrategyChoice,
        chosen: &Chosen,
    ) -> Result<(), Error> {
        let needed = self.memory_needed(strategy, chosen);
        // The system knows further limits, and is asked for as much. The compiler might leave out memory that nobody looks at.
        let asked = std::hint::black_box(Vec::<u8>::new())
            .try_reserve_exact(usize::try_from(needed).unwrap_or(usize::MAX));
        if needed <= memory_left() && asked.is_ok() {
            return Ok(());
        }
        let (messages, nodes) = (count(self.all_messages(), "message"), chosen.nodes());
        Err(Error::failed(
            format!("cannot simulate {messages} on {}", count(nodes, "node")),
            format!(
                "that takes about {} MB of memory, more than the system has left",
                needed >> 20
            ),
            "lower --num-nodes or --messages",
        ))
    }

    fn all_messages(&self) -> u64 {
        u64::from(self.messages) + u64::from(self.warm_up)
    }

    /// The memory that one run takes, about.
    pub(crate) fn memory_needed(&self, strategy: StrategyChoice, chosen: &Chosen) -> u64 {
        let (nodes, messages) = (u64::from(chosen.nodes()), self.all_messages());
        let is_flood = strategy == StrategyChoice::default();
        let each_other = match is_flood && chosen.partners == PartnerChoice::Everybody {
            true => nodes * nodes * (SESSION_BYTES + messages * COPIES_BYTES),
            false => 0,
        };
        each_other
            + nodes * (NODE_BYTES + messages * MESSAGE_BYTES)
            + 2 * chosen.graph.edge_count() as u64 * LINK_END_BYTES
    }
}

/// The memory that the system has left, as far as it tells.
pub(crate) fn memory_left() -> u64 {
    let free = |info: Meminfo| Some(info.mem_available? + info.swap_free);
    Meminfo::current().ok().and_then(free).unwrap_or(u64::MAX)
}

/// The memory of a simulated node, of each end of a link, and of each message at each node, about.
const NODE_BYTES: u64 = 1_200;
const LINK_END_BYTES: u64 = 1_200;
const MESSAGE_BYTES: u64 = 550;
/// The memory of a session with a node, and of the counts of the copies that went there.
const SESSION_BYTES: u64 = 400;
const COPIES_BYTES: u64 = 8;

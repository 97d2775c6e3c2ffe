//! The flags for how messages spread: `--strategy`, `--repair`, `--overlay`, `--partners` and
//! `--round-phase`.

use gossip_protocol::strategy::all;
use gossip_protocol::{PartnerChoice, RoundPhase, Spreading, StrategyChoice, StrategyError};
use gossip_sim::topology::Kind;

use super::OnOff;
use crate::api;
use crate::cli::{Error, output};
use crate::experiment::spreading::SpreadingSpec;
use crate::network::{Record, StateDir};

/// The strategy and its switches.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub(crate) struct Choice {
    #[command(flatten)]
    pub(crate) strategy: Strategy,
    #[command(flatten)]
    pub(crate) switches: Switches,
}

/// `--strategy` alone.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub(crate) struct Strategy {
    /// Broadcast strategy, such as push:fanout=4 (see `gossip help strategies`)
    #[arg(long, value_name = "NAME", default_value_t, value_parser = strategy)]
    pub(crate) strategy: StrategyChoice,
}

/// The flags that apply to any strategy.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub(crate) struct Switches {
    /// Retransmit lost copies and deliver to nodes that the strategy missed. If off, a message may
    /// not reach every node
    #[arg(long, value_name = "on|off", default_value_t, value_enum)]
    repair: OnOff,
    /// Replace lost neighbours [default: healing; fixed in most studies]
    #[arg(long, value_name = "healing|fixed", value_enum)]
    overlay: Option<Overlay>,
    /// Send copies to neighbours only, or to any node [default: neighbours, or everybody on a full
    /// topology of more than 100 nodes]
    #[arg(long, value_name = "neighbours|everybody", value_enum)]
    partners: Option<Partners>,
    /// Start rounds at a random offset on each node, or at the same time on all (round-based
    /// strategies only)
    #[arg(long, value_name = "random|aligned", default_value_t, value_enum)]
    round_phase: Phase,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Partners {
    Neighbours,
    Everybody,
}

#[derive(Clone, Copy, Debug, Default, clap::ValueEnum)]
enum Phase {
    #[default]
    Random,
    Aligned,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Overlay {
    Healing,
    Fixed,
}

/// The names of all strategies, separated by commas.
pub(crate) fn names() -> String {
    all().map(|choice| choice.name()).collect::<Vec<_>>().join(",")
}

/// Fails if a network uses a strategy that this program lacks, so that it cannot start a node of it.
pub(crate) fn check_available(network: &str) -> Result<(), Error> {
    // The command reports a record that cannot be read.
    let Ok(Some(record)) = StateDir::from_env()?.peek(network) else { return Ok(()) };
    let strategy = record.settings.spreading.strategy;
    let Err(reason) = self::strategy(&strategy.to_string()) else { return Ok(()) };
    Err(Error::failed(
        format!("cannot start a node of network {network}"),
        format!("it uses {strategy}, which this program cannot run: {reason}"),
        format!(
            "use the program that started the network, or run `gossip set-strategy flood \
             --network {network}` first"
        ),
    ))
}

/// The page `gossip help strategies`.
pub(crate) fn listing() -> String {
    let one = |choice: StrategyChoice| {
        let name = choice.name();
        let about = choice.summary();
        let lines = choice.parameters();
        let line = |(values, meaning): (&String, &str)| match meaning {
            "" => format!("      {values}\n"),
            _ => format!("      {values}: {meaning}\n"),
        };
        let lines: String = lines.iter().zip(choice.meanings()).map(line).collect();
        format!("  {name}\n      {about}\n{lines}")
    };

    format!(
        "Strategies. Parameters follow the name, as in push:fanout=4 or \
         mongering:mode=pull,round=50ms:\n{}\n\
         In mesh, a low above degree, or a high below it, is changed to degree.\n\n\
         Repair later delivers what a strategy misses; use --repair off to see the strategy alone. \
         `gossip compare-strategies` compares them under the same conditions.",
        all().map(one).collect::<String>()
    )
}

/// Parses a strategy with its parameters.
pub(crate) fn strategy(text: &str) -> Result<StrategyChoice, String> {
    text.parse().map_err(|error: StrategyError| error.to_string())
}

/// Warns if a strategy runs with other values than the given ones, and returns it as it runs.
pub(crate) fn as_run(text: &str) -> String {
    let Some(corrected) = StrategyChoice::corrected(text) else { return text.into() };
    output::warn(&format!("{text} has conflicting values and runs as {corrected}"));
    corrected
}

impl Choice {
    /// The protocol's settings for these flags and partners.
    pub(crate) fn given(&self, partners: PartnerChoice) -> Spreading {
        self.switches.spec().resolve(self.strategy.strategy, partners)
    }
}

impl Switches {
    /// These flags as the experiment engine takes them.
    pub(crate) fn spec(&self) -> SpreadingSpec {
        SpreadingSpec {
            repair: self.repair == OnOff::On,
            healing: self.overlay.map(|overlay| matches!(overlay, Overlay::Healing)),
            partners: self.partners.map(|partners| match partners {
                Partners::Neighbours => PartnerChoice::Neighbours,
                Partners::Everybody => PartnerChoice::Everybody,
            }),
            round_phase: match self.round_phase {
                Phase::Random => RoundPhase::Random,
                Phase::Aligned => RoundPhase::Aligned,
            },
        }
    }

    /// Who receives copies in a topology of this kind and size.
    pub(crate) fn partners(&self, kind: Kind, nodes: u32) -> PartnerChoice {
        self.spec().partners(kind, nodes)
    }
}

/// Warns about disabled guarantees before a network starts.
pub(crate) fn warn(spreading: &Spreading) {
    if !spreading.repair {
        output::note("repair is off: a message may not reach every node");
    }
}

/// The strategy, followed by the switches that are not at their defaults.
pub(crate) fn text(spreading: &Spreading) -> String {
    spreading.strategy.to_string() + &switches_text(spreading)
}

/// The switches that are not at their defaults, each after a comma.
pub(crate) fn switches_text(spreading: &Spreading) -> String {
    let mut text = String::new();
    if !spreading.repair {
        text.push_str(", repair off");
    }
    if !spreading.healing {
        text.push_str(", fixed overlay");
    }
    if spreading.partners == PartnerChoice::Everybody {
        text.push_str(", partners from all nodes");
    }
    if spreading.rounds == RoundPhase::Aligned {
        text.push_str(", aligned rounds");
    }
    text
}

/// A network's settings as JSON, or `None` if its nodes were started manually.
pub(crate) fn of_record(record: &Record) -> Option<api::Spreading> {
    record.kind.map(|_| json(&record.settings.spreading))
}

/// The settings as JSON.
pub(crate) fn json(spreading: &Spreading) -> api::Spreading {
    api::Spreading {
        strategy: spreading.strategy.to_string(),
        repair: spreading.repair,
        overlay: if spreading.healing { "healing" } else { "fixed" },
        partners: spreading.partners,
        round_phase: spreading.rounds,
    }
}

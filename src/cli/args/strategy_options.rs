//! `--strategy`, `--repair`, `--overlay`, `--partners` and `--round-phase`: how nodes spread messages, and which of their guarantees are on.

use gossip_protocol::{PartnerChoice, RoundPhase, Spreading, StrategyChoice, StrategyError};
use gossip_sim::topology::Kind;

use crate::api;
use crate::cli::output;
use crate::network::Record;

/// The most nodes of a full topology that watch each other: each two keep a link alive.
pub(crate) const FULL_WATCHED_MAX: u32 = 100;

/// The options of a command that has nodes spread messages in one way.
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
    /// How copies of a message find their way, such as push:fanout=4; `gossip help strategies` lists them all
    #[arg(long, value_name = "NAME", default_value_t, value_parser = strategy)]
    pub(crate) strategy: StrategyChoice,
}

/// All but the strategy.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub(crate) struct Switches {
    /// Whether lost copies are sent again, and whoever was passed over gets the message later. With off, a message may
    /// not reach every node
    #[arg(long, value_name = "on|off", default_value_t, value_enum)]
    repair: Repair,
    /// Whether nodes link up with others where a neighbour is gone
    #[arg(long, value_name = "healing|fixed", default_value_t, value_enum)]
    overlay: Overlay,
    /// Whether copies go to neighbours, or to any node of the network [default: neighbours; on a full topology of more than
    /// 100 nodes everybody]
    #[arg(long, value_name = "neighbours|everybody", value_enum)]
    partners: Option<Partners>,
    /// When the rounds of strategies that have rounds begin: at each node at a time of its own, or at all at once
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

#[derive(Clone, Copy, Debug, Default, clap::ValueEnum)]
enum Repair {
    #[default]
    On,
    Off,
}

#[derive(Clone, Copy, Debug, Default, clap::ValueEnum)]
enum Overlay {
    #[default]
    Healing,
    Fixed,
}

/// Each strategy by name, and how it spreads messages.
pub(crate) const ABOUT: [(&str, &str); 6] = [
    ("flood", "a new message goes to every neighbour but the one that it came from"),
    ("push", "a new message goes to a few neighbours, drawn at random"),
    (
        "mongering",
        "nodes call others round after round, until they lose interest (Demers and others 1987)",
    ),
    ("push-pull", "the same both ways, until a counter says that it is old (Karp and others 2000)"),
    ("tree", "messages go along a tree that the first ones leave behind (Plumtree, 2007)"),
    ("mesh", "messages go to the neighbours of a mesh, and are announced to others (gossipsub)"),
];

/// All strategies with their parameters, for the help.
pub(crate) fn listing() -> String {
    let one = |(name, about): (&str, &str)| {
        let parameters = strategy(name).map(|choice| choice.parameters());
        let lines = parameters.unwrap_or_default();
        let lines: String = lines.iter().map(|line| format!("      {line}\n")).collect();
        format!("  {name}\n      {about}\n{lines}")
    };
    format!(
        "Strategies; parameters follow the name, as in push:fanout=4 or mongering:mode=pull,round=50ms:\n{}\n\
         Repair delivers messages later to nodes that a strategy passes over; --repair off shows the strategy by itself. \
         `gossip compare-strategies` holds them against each other.",
        ABOUT.map(one).concat()
    )
}

/// A strategy, with its parameters.
pub(crate) fn strategy(text: &str) -> Result<StrategyChoice, String> {
    text.parse().map_err(|error: StrategyError| error.to_string())
}

impl Choice {
    /// The way of spreading for nodes that choose among these partners.
    pub(crate) fn given(&self, partners: PartnerChoice) -> Spreading {
        self.switches.given(self.strategy.strategy, partners)
    }
}

impl Switches {
    /// Whether lost copies are sent again.
    pub(crate) fn repairs(&self) -> bool {
        matches!(self.repair, Repair::On)
    }

    /// Whether nodes make new links where a neighbour is gone.
    pub(crate) fn heals(&self) -> bool {
        matches!(self.overlay, Overlay::Healing)
    }

    /// Among whom nodes choose that are linked like this.
    pub(crate) fn partners(&self, kind: Kind, nodes: u32) -> PartnerChoice {
        match self.partners {
            Some(Partners::Everybody) => PartnerChoice::Everybody,
            None if kind == Kind::Full && nodes > FULL_WATCHED_MAX => PartnerChoice::Everybody,
            _ => PartnerChoice::Neighbours,
        }
    }

    /// The way of spreading for nodes with this strategy that choose among these partners.
    pub(crate) fn given(&self, strategy: StrategyChoice, partners: PartnerChoice) -> Spreading {
        Spreading {
            strategy,
            repair: self.repairs(),
            healing: self.heals(),
            partners,
            rounds: match self.round_phase {
                Phase::Random => RoundPhase::Random,
                Phase::Aligned => RoundPhase::Aligned,
            },
        }
    }
}

/// Says what is not promised, before a network starts.
pub(crate) fn warn(spreading: &Spreading) {
    if !spreading.repair {
        output::note("repair is off: a message may not reach every node");
    }
}

/// For people: the strategy, and what is not as usual.
pub(crate) fn text(spreading: &Spreading) -> String {
    spreading.strategy.to_string() + &switches_text(spreading)
}

/// The same without the strategy.
pub(crate) fn switches_text(spreading: &Spreading) -> String {
    let mut text = String::new();
    if !spreading.repair {
        text.push_str(", repair off");
    }
    if !spreading.healing {
        text.push_str(", fixed overlay");
    }
    if spreading.partners == PartnerChoice::Everybody {
        text.push_str(", to everybody");
    }
    if spreading.rounds == RoundPhase::Aligned {
        text.push_str(", aligned rounds");
    }
    text
}

/// How the nodes of a network spread messages, for programs; null where each was started by hand.
pub(crate) fn of_record(record: &Record) -> Option<api::Spreading> {
    record.kind.map(|_| json(&record.settings.spreading))
}

/// For programs.
pub(crate) fn json(spreading: &Spreading) -> api::Spreading {
    api::Spreading {
        strategy: spreading.strategy.to_string(),
        repair: spreading.repair,
        overlay: if spreading.healing { "healing" } else { "fixed" },
        partners: spreading.partners,
        round_phase: spreading.rounds,
    }
}

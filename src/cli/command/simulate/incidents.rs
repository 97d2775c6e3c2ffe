//! The incidents in a simulated network, each with its time, as `simulate` tells them.

use std::time::Duration;

use gossip_sim::simulator::experiment::{Chosen, Incident};

use crate::api::{self, Detail};
use crate::cli::render::count;
use crate::cli::render::fault_text::{effect_text, ranges};
use crate::cli::render::time_text::{self, micros};

/// More ranges of nodes than these are counted, not listed.
const RANGES_MAX: usize = 8;

/// For people: `after 2.0 s  100 nodes die`, a line each.
pub(crate) fn text(incidents: &[(Duration, Incident)]) -> String {
    let line = |(after, incident): &(Duration, Incident)| {
        format!("after {}: {}\n", time_text::span(*after), one(incident))
    };
    incidents.iter().map(line).collect()
}

fn one(incident: &Incident) -> String {
    match incident {
        Incident::Kill(nodes) => format!("{} die", who(nodes)),
        Incident::Start(nodes) => format!("{} start again", who(nodes)),
        Incident::Add(added) => format!("the network grows by {}", count(*added, "node")),
        Incident::Pause(nodes) => format!("{} pause", who(nodes)),
        Incident::Resume(nodes) => format!("{} go on", who(nodes)),
        Incident::Remove(nodes) => format!("{} leave", who(nodes)),
        Incident::Rewire(bounds) => {
            format!("all are linked anew, each with {} to {} others", bounds.min, bounds.max)
        }
        Incident::SetStrategy(strategy) => format!("messages spread by {strategy}"),
        Incident::Partition(nodes) => format!("{} are cut off from all others", who(nodes)),
        Incident::Heal => "all links are well again".into(),
        Incident::Links { latency, effect } => {
            let effect = effect_text(effect);
            let rest = if effect.is_empty() { effect } else { format!(", {effect}") };
            format!("{} a hop{rest}", time_text::span(*latency))
        }
    }
}

fn who(nodes: &Chosen) -> String {
    match nodes {
        Chosen::Share(share) => format!("{}% of the nodes", (share * 1e4).round() / 1e2),
        Chosen::Nodes(nodes) if (1..=RANGES_MAX).contains(&nodes.len()) => {
            format!("nodes {}", ranges(nodes))
        }
        Chosen::Nodes(nodes) => {
            let number: u64 = nodes.iter().map(|(a, b)| u64::from(b - a) + 1).sum();
            count(number, "node")
        }
    }
}

/// For programs: nodes as ranges with both ends, as everywhere.
pub(crate) fn json(incidents: &[(Duration, Incident)]) -> Vec<api::Incident> {
    let nodes = |chosen: &Chosen| match chosen {
        Chosen::Share(share) => Detail::Share { share: *share },
        Chosen::Nodes(nodes) => Detail::Nodes { ranges: nodes.clone() },
    };
    let one = |(after, incident): &(Duration, Incident)| {
        let (kind, detail) = match incident {
            Incident::Kill(chosen) => ("kill", nodes(chosen)),
            Incident::Start(chosen) => ("start", nodes(chosen)),
            Incident::Add(added) => ("add", Detail::Add { added: *added }),
            Incident::Pause(chosen) => ("pause", nodes(chosen)),
            Incident::Resume(chosen) => ("resume", nodes(chosen)),
            Incident::Remove(chosen) => ("remove", nodes(chosen)),
            Incident::Rewire(bounds) => {
                ("rewire", Detail::Rewire { min_peers: bounds.min, max_peers: bounds.max })
            }
            Incident::SetStrategy(strategy) => {
                ("set_strategy", Detail::Strategy { strategy: strategy.to_string() })
            }
            Incident::Partition(chosen) => ("partition", nodes(chosen)),
            Incident::Heal => ("heal", Detail::Heal {}),
            Incident::Links { latency, effect } => (
                "links",
                Detail::Links {
                    delay_us: micros(*latency),
                    jitter_us: micros(effect.jitter),
                    loss: effect.loss,
                    duplicate: effect.duplicate,
                    reorder: effect.reorder,
                    corrupt: effect.corrupt,
                },
            ),
        };
        api::Incident { after_us: micros(*after), kind, detail }
    };
    incidents.iter().map(one).collect()
}

//! The events of a simulated run, as text and as JSON.

use std::time::Duration;

use gossip_sim::simulator::experiment::{Chosen, Incident};

use crate::api::{self, Detail};
use crate::cli::render::count;
use crate::cli::render::faults::{effect_text, ranges};
use crate::cli::render::time::{self, micros};

/// With more ranges than this, nodes are counted instead of listed.
const RANGES_MAX: usize = 8;

/// One line per event: `after 2.0 s: 100 nodes crash`.
pub(crate) fn text(incidents: &[(Duration, Incident)]) -> String {
    let line = |(after, incident): &(Duration, Incident)| {
        format!("after {}: {}\n", time::span(*after), describe(incident))
    };
    incidents.iter().map(line).collect()
}

/// Like [`text`] for the `scheduled` events, with one line for the churn among `all` events.
pub(crate) fn text_with_churn(
    scheduled: &[(Duration, Incident)],
    all: &[(Duration, Incident)],
) -> String {
    let kills = |incidents: &[(Duration, Incident)]| {
        incidents.iter().filter(|(_, incident)| matches!(incident, Incident::Kill(_))).count()
    };
    let crashes = kills(all) - kills(scheduled);
    format!("{}crashes through churn: {crashes}; --json lists them\n", text(scheduled))
}

fn describe(incident: &Incident) -> String {
    match incident {
        Incident::Kill(nodes) => sentence(nodes, "crashes", "crash"),
        Incident::Start(nodes) => sentence(nodes, "restarts", "restart"),
        Incident::Add(added) => format!("the network grows by {}", count(*added, "node")),
        Incident::Pause(nodes) => sentence(nodes, "pauses", "pause"),
        Incident::Resume(nodes) => sentence(nodes, "resumes", "resume"),
        Incident::Remove(nodes) => sentence(nodes, "leaves", "leave"),
        Incident::Rewire(bounds) => {
            format!(
                "the network is rewired to {} to {} neighbours per node",
                bounds.min, bounds.max
            )
        }
        Incident::SetStrategy(strategy) => format!("the strategy changes to {strategy}"),
        Incident::Partition(nodes) => sentence(nodes, "is", "are") + " cut off from all others",
        Incident::Heal => "all partitions and link faults end".into(),
        Incident::Links { latency, effect } => {
            let effect = effect_text(effect);
            let rest = if effect.is_empty() { effect } else { format!(", {effect}") };
            format!("{} per hop{rest}", time::span(*latency))
        }
    }
}

/// `node 3 crashes` or `nodes 3-5 crash`.
fn sentence(nodes: &Chosen, singular: &str, plural: &str) -> String {
    match nodes {
        Chosen::Nodes(ranges) if ranges.len() == 1 && ranges[0].0 == ranges[0].1 => {
            format!("node {} {singular}", ranges[0].0)
        }
        _ => format!("{} {plural}", nodes_text(nodes)),
    }
}

fn nodes_text(nodes: &Chosen) -> String {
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

/// The events as JSON. Node ranges are inclusive.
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

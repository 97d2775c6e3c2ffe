//! The events of a run, as text and as JSON.

use std::time::Duration;

use gossip_sim::simulator::experiment::{Chosen, Incident};

use crate::api::{self, Detail};
use crate::cli::render::count;
use crate::cli::render::faults::{effect_text, percent, ranges};
use crate::cli::render::time::{micros, unrounded};

/// With more ranges than this, nodes are counted instead of listed.
const RANGES_MAX: usize = 8;

/// `after 2.0 s: 100 nodes crash`. `delay` is that of links before the event, and is updated. It
/// does not apply to links with their own latency.
pub(super) fn text(
    after: Duration,
    incident: &Incident,
    delay: &mut Duration,
    has_own_latencies: bool,
) -> String {
    let what = match incident {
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
            let scope = if has_own_latencies { " unless the file has a latency" } else { "" };
            let hop = format!("{} per hop{scope}", unrounded(*latency));
            match (std::mem::replace(delay, *latency) == *latency, effect_text(effect)) {
                (true, effect) if effect.is_empty() => "no link faults".into(),
                (true, effect) => effect,
                (false, effect) if effect.is_empty() => hop,
                (false, effect) => format!("{hop}, {effect}"),
            }
        }
    };
    format!("{}: {what}", when(after))
}

/// `at the start` or `after 2.0 s`.
pub(super) fn when(after: Duration) -> String {
    if after.is_zero() { "at the start".into() } else { format!("after {}", unrounded(after)) }
}

/// The option that schedules an event. Several options can make up one change of links.
pub(super) fn option(incident: &Incident) -> Option<&'static str> {
    Some(match incident {
        Incident::Kill(_) => "kill",
        Incident::Start(_) => "start",
        Incident::Add(_) => "add",
        Incident::Pause(_) => "pause",
        Incident::Resume(_) => "resume",
        Incident::Remove(_) => "remove",
        Incident::Rewire(_) => "rewire",
        Incident::SetStrategy(_) => "set-strategy",
        Incident::Partition(_) => "partition",
        Incident::Heal => "heal",
        Incident::Links { .. } => return None,
    })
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
        Chosen::Share(share) => format!("{} of the nodes", percent(*share)),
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

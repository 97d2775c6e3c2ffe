//! Traces of simulated messages, in the form that real nodes produce, so that both are drawn alike.

use std::time::Duration;

use gossip_protocol::{MessageId, NodeId, Spreading, Wall};
use gossip_sim::analysis::trace::{Faults, NodeState, Past, Period, Said, Trace};
use gossip_sim::simulator::experiment::{Chosen, Incident, Outcome};
use gossip_sim::simulator::{Life, Simulation};

use super::topology::complement;

/// The trace of each message that some node holds, or held when it crashed.
pub(crate) fn traces(
    simulation: &Simulation,
    spreading: Spreading,
    outcome: &Outcome,
) -> Vec<Trace> {
    let faults = faults(simulation, outcome);
    let is_change = |(_, incident): &(_, Incident)| matches!(incident, Incident::SetStrategy(_));
    let changes = outcome.incidents.iter().any(is_change);
    let trace = |id: MessageId| {
        let reports = (1..=simulation.nodes()).map(|node| report(simulation, node, id)).collect();
        let trace = Trace::of("simulated", id, reports, &faults);
        let trace = trace?.spread_by(Some(spreading));
        Some(if changes { trace.spread_in_several_ways() } else { trace })
    };
    outcome.messages.iter().filter_map(|course| trace(course.id)).collect()
}

/// What a node would report on its links and a message. A crashed node reports its last state.
fn report(simulation: &Simulation, node: u32, id: MessageId) -> Said {
    let state = match simulation.life(node) {
        Life::Up => NodeState::Up,
        Life::Paused => NodeState::Paused,
        Life::Left => NodeState::Removed,
        Life::Waiting | Life::Crashed => NodeState::Down,
    };
    let links = simulation.node(node).filter(|_| state == NodeState::Up);
    Said {
        node: NodeId(node),
        state,
        holding: simulation.node_at_last(node).map(|node| node.holding(id)),
        peers: links.map(|node| node.peers()).unwrap_or_default(),
    }
}

/// The history of the network's faults.
fn faults(simulation: &Simulation, outcome: &Outcome) -> Faults {
    let mut past = Past::default();
    let added = |(_, incident): &(_, Incident)| {
        if let Incident::Add(added) = incident { *added } else { 0 }
    };
    // The highest node number before any node was added.
    let mut last = simulation.nodes().saturating_sub(
        outcome.incidents.iter().filter(|(after, _)| *after <= outcome.elapsed).map(added).sum(),
    );

    for (after, incident) in &outcome.incidents {
        let now = simulation.wall(outcome.warm_up + *after);
        let ongoing = Period { from: now, until: None };
        // Ends the nodes' current outage, and begins one in `state` if that is given.
        let mut set_state = |nodes: &Chosen, state: Option<NodeState>| {
            for node in numbers(nodes) {
                let own = past.away.iter_mut().filter(|(_, other, _)| *other == node);
                own.for_each(|(period, ..)| end(period, now));
                past.away.extend(state.map(|state| (ongoing, node, state)));
            }
        };

        match incident {
            Incident::Kill(nodes) => set_state(nodes, Some(NodeState::Down)),
            Incident::Pause(nodes) => set_state(nodes, Some(NodeState::Paused)),
            Incident::Remove(nodes) => set_state(nodes, Some(NodeState::Removed)),
            Incident::Start(nodes) | Incident::Resume(nodes) => set_state(nodes, None),
            Incident::Add(added) => {
                // An added node counts as down until now.
                let before = Period { from: simulation.wall(Duration::ZERO), until: Some(now) };
                let nodes = (last + 1..=last + added).map(NodeId);
                past.away.extend(nodes.map(|node| (before, node, NodeState::Down)));
                last += added;
            }
            Incident::Partition(Chosen::Nodes(nodes)) => {
                let groups = vec![nodes.clone(), complement(nodes, simulation.nodes())];
                past.faults
                    .push((ongoing, Faults { partitions: vec![groups], ..Faults::default() }));
            }
            Incident::Heal => past.faults.iter_mut().for_each(|(period, _)| end(period, now)),
            // Lossy links are drawn like healthy ones.
            Incident::Partition(Chosen::Share(_))
            | Incident::Links { .. }
            | Incident::Rewire(_)
            | Incident::SetStrategy(_) => {}
        }
    }

    let active = past.faults.iter().filter(|(period, _)| period.until.is_none());
    let partitions = active.flat_map(|(_, faults)| faults.partitions.clone()).collect();
    Faults { partitions, past, ..Faults::default() }
}

fn end(period: &mut Period, now: Wall) {
    period.until.get_or_insert(now);
}

fn numbers(nodes: &Chosen) -> Vec<NodeId> {
    let Chosen::Nodes(ranges) = nodes else { return Vec::new() };
    ranges.iter().flat_map(|(first, last)| (*first..=*last).map(NodeId)).collect()
}

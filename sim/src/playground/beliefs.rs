//! Reports what each node believes about its links. Only a simulation can look this far inside.

use gossip_protocol::observation::LinkBelief;
use gossip_protocol::{MessageId, NodeId};
use serde::Serialize;

use super::event::micros;
use crate::simulator::Simulation;

/// A node's new [`LinkBelief`], with times in microseconds since the start of the run.
#[derive(Debug, Serialize)]
pub(super) struct Belief {
    at: u64,
    node: u32,
    peer: NodeId,
    /// When the suspicion timer started, and when it expires.
    timer: [u64; 2],
    lazy: bool,
}

/// Finds the changes in one node's beliefs.
#[derive(Clone, Debug, Default)]
pub(super) struct BeliefTracker {
    /// The message that the node received last, which selects the tree if there are several.
    pub(super) message: Option<MessageId>,
    reported: Vec<LinkBelief>,
}

impl BeliefTracker {
    /// Appends the beliefs of `node` that have changed since the last call.
    pub(super) fn report(&mut self, simulation: &Simulation, node: u32, to: &mut Vec<Belief>) {
        let Some(running) = simulation.node(node) else { return };
        let beliefs = running.link_beliefs(self.message);
        let at = micros(simulation.elapsed());
        to.extend(beliefs.iter().filter(|it| !self.reported.contains(it)).map(|it| {
            let timer = [it.suspicion_timer.start, it.suspicion_timer.end];
            let timer = timer.map(|time| micros(simulation.elapsed_at(node, time)));
            Belief { at, node, peer: it.peer, timer, lazy: it.is_lazy }
        }));
        self.reported = beliefs;
    }
}

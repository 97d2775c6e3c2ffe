//! Gossip aggregation: every node learns the average, sum, count, minimum or maximum of all values.
//!
//! This state machine runs beside membership and broadcast, and knows neither links nor messages.
//! It sends nothing and has no deadline unless an aggregation is running.
//!
//! Each node starts with a *mass*: a value and a weight. Partners exchange mass in rounds until
//! value / weight is the same everywhere; the initial weights select the function
//! (`Aggregate::mass`). A node's state in one aggregation is a [`Participant`], whose module
//! implements the exchange and explains why mass is conserved.
//!
//! An aggregation starts at one node, and each node that joins notifies its neighbours. A node that
//! misses the notification joins when a partner first contacts it.

use std::collections::BTreeMap;

use participant::Participant;
use rand::rngs::Xoshiro256PlusPlus;

use crate::datagram::frame::{Frame, Share, Step};
use crate::effects::Effects;
use crate::ids::{NodeId, Origin};
use crate::report::{AggregationId, AggregationInfo, AggregationTask};
use crate::time::Monotonic;
use crate::time::timers::Due;

mod participant;

/// The nodes that this node can exchange mass with.
pub(crate) trait AggregationPeers {
    /// Picks a random partner.
    fn draw(&self, rng: &mut Xoshiro256PlusPlus) -> Option<NodeId>;

    /// The neighbours.
    fn neighbours(&self) -> Vec<NodeId>;
}

/// The state machine for all aggregations at one node.
#[derive(Debug, Default)]
pub(crate) struct Aggregation {
    /// The value that this node contributes.
    pub(crate) value: f64,
    /// Running and recently finished aggregations.
    participants: BTreeMap<AggregationId, Participant>,
    /// The number of aggregations started at this node.
    started: u32,
    /// The earliest deadline of any participant.
    due: Due,
}

impl Aggregation {
    /// Sets the value for future aggregations. A non-finite value becomes 0.
    pub(crate) fn set_value(&mut self, value: f64) {
        self.value = if value.is_finite() { value } else { 0.0 };
    }

    /// Starts an aggregation. Returns `None` if the task is invalid or the limit is reached.
    pub(crate) fn start(
        &mut self,
        fx: &mut Effects,
        peers: &dyn AggregationPeers,
        task: AggregationTask,
    ) -> Option<AggregationId> {
        let id = AggregationId { starter: fx.me(), number: self.started + 1 };
        let first_round = 0;
        if !task.is_sound() || !self.join(fx, peers, id, task, first_round) {
            return None;
        }
        self.started += 1;
        Some(id)
    }

    /// The local progress of an aggregation, or `None` if it is unknown or has expired.
    pub(crate) fn progress(&self, id: AggregationId) -> Option<AggregationInfo> {
        self.participants.get(&id).map(Participant::progress)
    }

    /// Stops initiating exchanges for an aggregation.
    pub(crate) fn end(&mut self, id: AggregationId) {
        if let Some(participant) = self.participants.get_mut(&id) {
            participant.end();
        }
    }

    /// The number of running and recently finished aggregations.
    #[cfg(any(test, feature = "inspect"))]
    pub(crate) fn len(&self) -> usize {
        self.participants.len()
    }

    /// Joins an aggregation at `round`, and notifies the neighbours. Returns false if the limit is
    /// reached.
    fn join(
        &mut self,
        fx: &mut Effects,
        peers: &dyn AggregationPeers,
        id: AggregationId,
        task: AggregationTask,
        round: u32,
    ) -> bool {
        if self.participants.len() >= fx.config.limits.aggregations_max {
            fx.counters.limit_aggregations_refused += 1;
            return false;
        }
        let participant = Participant::new(fx, id, task, self.value, round);
        let start = Frame::Share(participant.share(Step::Start));
        for neighbour in peers.neighbours() {
            fx.send(neighbour, &start);
        }
        self.due.at(participant.due());
        self.participants.insert(id, participant);
        true
    }

    /// Handles half of a partner's mass, a partner's reply, or the announcement of an aggregation.
    pub(crate) fn on_share(
        &mut self,
        fx: &mut Effects,
        peers: &dyn AggregationPeers,
        from: Origin,
        share: &Share,
    ) {
        let is_new = !self.participants.contains_key(&share.id);
        // Join only if the sender still has rounds to run, and never because of a reply. Otherwise
        // a node that was paused past the end of an aggregation could restart it here.
        let may_join = share.round < share.task.rounds && share.step != Step::Answer;
        if is_new {
            let has_joined = may_join && self.join(fx, peers, share.id, share.task, share.round);
            if !has_joined {
                return;
            }
        }

        if let Some(participant) = self
            .participants
            .get_mut(&share.id)
            .filter(|participant| participant.task == share.task)
        {
            participant.on_share(fx, from, share);
            self.due.at(participant.due());
        }
    }

    /// Runs expired timers.
    pub(crate) fn tick(&mut self, fx: &mut Effects, peers: &dyn AggregationPeers) {
        if !self.due.take_if_due(fx.now) {
            return;
        }
        self.participants.retain(|_, participant| !participant.is_expired(fx.now));
        for participant in self.participants.values_mut() {
            participant.tick(fx, peers);
            self.due.at(participant.due());
        }
    }

    /// When the next tick is due.
    pub(crate) fn deadline(&self) -> Option<Monotonic> {
        self.due.earliest()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::report::{Aggregate, Mass, Mixing};
    use crate::testing::network::TestNetwork;

    const COUNT: AggregationTask = AggregationTask {
        aggregate: Aggregate::Count,
        mixing: Mixing::PushPull,
        round_ms: 10,
        rounds: 20,
    };

    fn start(network: &mut TestNetwork, task: AggregationTask) -> Option<AggregationId> {
        let now = network.now();
        network.node(1).aggregate(now, task)
    }

    #[test]
    fn count_converges_then_expires() {
        let mut network = TestNetwork::ring(5);
        network.run(Duration::from_secs(1));
        assert_eq!(network.node(3).aggregation.deadline(), None);
        let id = start(&mut network, COUNT).unwrap();
        network.run(Duration::from_millis(300));
        for node in 1..=5 {
            let count = network.node(node).aggregation(id).unwrap().holds.estimate().unwrap();
            assert!((count - 5.0).abs() < 0.1, "{count}");
        }
        // The result is kept for ten seconds.
        network.run(Duration::from_secs(11));
        for node in 1..=5 {
            assert_eq!(network.node(node).aggregation(id), None);
            assert_eq!(network.node(node).aggregation.deadline(), None);
        }
    }

    /// With a limit of three, two of five starts are refused and counted. An invalid task is
    /// refused without being counted.
    #[test]
    fn aggregations_are_bounded() {
        let mut network =
            TestNetwork::with(2, &[(1, 2)], |config| config.limits_mut().aggregations_max = 3);
        let starts: Vec<bool> = (0..5).map(|_| start(&mut network, COUNT).is_some()).collect();
        assert_eq!(starts, [true, true, true, false, false]);
        assert_eq!(
            start(&mut network, AggregationTask { rounds: 0, ..COUNT }),
            None,
            "zero rounds"
        );
        network.run(Duration::from_millis(5));
        assert_eq!(network.node(2).aggregation.len(), 3);
        assert_eq!(network.count(|counters| counters.limit_aggregations_refused), 2);
    }

    /// Mass that would overflow is returned to its sender, like mass that arrives too late.
    #[test]
    fn overflowing_mass_is_refused() {
        let mut network = TestNetwork::with_links(2, &[(1, 2)]);
        network.node(1).set_value(f64::NAN);
        assert_eq!(network.node(1).status().value, 0.0);
        network.node(1).set_value(f64::MAX);
        let id =
            start(&mut network, AggregationTask { aggregate: Aggregate::Sum, ..COUNT }).unwrap();
        // Node 1 already holds the largest value, so adding this mass would overflow.
        let mass = Mass { value: f64::MAX, weight: 0.0 };
        let task = AggregationTask { aggregate: Aggregate::Sum, ..COUNT };
        // Node 2 sends that mass to node 1 nine times, each as if from another round (`given_in`).
        for given_in in 0..9 {
            let half = Share { id, task, round: 9, step: Step::Half, given_in, mass };
            network.feed(1, 2, &[Frame::Share(half)]);
        }
        assert_eq!(network.node(1).aggregation(id).unwrap().holds.value, f64::MAX);
    }
}

//! The aggregation API of a node, and the choice of aggregation partners.

use rand::rngs::Xoshiro256PlusPlus;

use crate::aggregation::AggregationPeers;
use crate::broadcast::links::Links;
use crate::broadcast::strategy::Partners;
use crate::datagram::frame::Share;
use crate::ids::{NodeId, Origin};
use crate::node::Node;
use crate::report::{AggregationId, AggregationInfo, AggregationTask};
use crate::time::Now;

/// Aggregations use the same partners as broadcast strategies.
impl AggregationPeers for Links {
    fn draw(&self, rng: &mut Xoshiro256PlusPlus) -> Option<NodeId> {
        let partners: &dyn Partners = self;
        self.node(partners.draw(rng)?)
    }

    fn neighbours(&self) -> Vec<NodeId> {
        self.iter().map(|record| record.link.node).collect()
    }
}

impl Node {
    /// Sets the value that this node contributes to future aggregations.
    ///
    /// The default is 0. A value that is not finite is replaced by 0.
    pub fn set_value(&mut self, value: f64) {
        self.aggregation.set_value(value);
    }

    /// Starts an aggregation over the values of all nodes and returns its id.
    ///
    /// Returns `None` if the task is invalid or
    /// [`Limits::aggregations_max`](crate::Limits::aggregations_max) aggregations are running.
    pub fn aggregate(&mut self, now: Now, task: AggregationTask) -> Option<AggregationId> {
        self.fx.set_time(now);
        self.aggregation.start(&mut self.fx, &self.broadcast.links, task)
    }

    /// Stops this node's rounds of an aggregation early, for example because all nodes agree.
    pub fn end_aggregation(&mut self, id: AggregationId) {
        self.aggregation.end(id);
    }

    /// Returns the local progress of an aggregation.
    ///
    /// Returns `None` if this node has not heard of it or has forgotten it, which happens no sooner
    /// than ten seconds after its last round.
    #[must_use]
    pub fn aggregation(&self, id: AggregationId) -> Option<AggregationInfo> {
        self.aggregation.progress(id)
    }

    /// Handles a share: the part of its value and weight that a peer passes on in an aggregation.
    pub(super) fn on_share(&mut self, from: NodeId, share: &Share) {
        let Some(peer) = self.membership.peers.get(from) else { return };
        let from = Origin { node: from, incarnation: peer.incarnation };
        self.aggregation.on_share(&mut self.fx, &self.broadcast.links, from, share);
    }
}

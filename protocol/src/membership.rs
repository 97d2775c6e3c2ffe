//! Membership: which nodes are linked, and which are alive.
//!
//! Membership deals with peers and their addresses, never with messages. It reports its decisions
//! as a list of [`LinkChange`]s (up, down or gone), which [`Node`](crate::Node) passes to
//! broadcast.
//!
//! A *configured* link is one that the node started with, or was given by `link` or `rewire`. A
//! *stand-in* is a link made to replace a neighbour that died or left. A *contact* is a known peer
//! that is not a neighbour. A *lost* peer is a former neighbour that stopped answering: it is
//! either *dead*, or alive behind a *cut* link. A *component* is a connected part of the overlay.
//!
//! A *heartbeat* is the periodic frame that keeps a link alive. In a *shuffle*, two nodes exchange
//! entries of their random samples of the network. Both travel with a *summary*, broadcast's digest
//! of the message ids that the sender knows.
//!
//! | File | Responsibility |
//! |---|---|
//! | `peers` | the peer table |
//! | `liveness` | failure detection: suspicion, probes, declaring peers dead |
//! | `overlay` | heartbeats; adding and dropping links; healing around dead nodes |
//! | `sample` | a random sample of nodes, maintained by Cyclon's shuffle |
//! | `partition` | detecting and merging disconnected components |
//! | `seeds` | polling seed addresses |
//! | `cluster` | joining through seeds, random neighbours, fixed peers |
//! | `names` | the names of neighbours |
//! | `settled` | the state from which a simulated study starts |
//! | `peer_list` | compact peer lists |

use std::collections::BTreeSet;
use std::net::SocketAddr;

use cluster::Cluster;
use overlay::Overlay;
use partition::PartitionDetection;
use peers::{PeerStatus, Peers};
use sample::Sample;

use crate::config::Config;
use crate::effects::Effects;
use crate::ids::link::{LinkChange, Sender};
use crate::ids::{NodeId, PeerAddr};
use crate::time::Monotonic;
use crate::time::timers::{self, Due, Trickle};

mod cluster;
mod liveness;
pub(crate) mod names;
mod near;
mod overlay;
pub(crate) mod partition;
mod peer_list;
pub(crate) mod peers;
mod sample;
pub(crate) mod seeds;
pub(crate) mod settled;

/// The state machine that manages a node's links.
#[derive(Debug)]
pub(crate) struct Membership {
    pub(crate) peers: Peers,
    overlay: Overlay,
    pub(crate) sample: Sample,
    partition: PartitionDetection,
    /// The state for seeds and random neighbours; `None` unless the node was given seeds or cluster
    /// options.
    pub(crate) cluster: Option<Box<Cluster>>,
    /// The local address at which the current datagram arrived, if the driver says so.
    pub(crate) arrival_addr: Option<SocketAddr>,
    /// Schedules heartbeats with the Trickle algorithm (RFC 6206): the interval grows while nothing
    /// changes.
    trickle: Trickle,
    /// The earliest deadline of all membership timers.
    due: Due,
    /// The deadline for leaving, once the node has been asked to leave.
    pub(crate) leaving: Option<Monotonic>,
    /// Link changes not yet passed to broadcast, in order.
    pub(crate) changes: Vec<LinkChange>,
    /// Peers that were sent a heartbeat or a shuffle, and still need a summary from broadcast.
    pub(crate) needs_summary: Vec<NodeId>,
}

impl Membership {
    /// Creates the state with the configured neighbours and sample.
    pub(crate) fn new(config: &Config, fx: &mut Effects) -> Self {
        let timing = &config.timing;
        // The delay is random, so that nodes that start together do not shuffle together.
        let shuffle_in =
            timers::between(&mut fx.rng, std::time::Duration::ZERO, timing.shuffle_interval);
        let mut membership = Self {
            peers: Peers::with_capacity(config.neighbours.len()),
            overlay: Overlay::new(config.neighbours.len()),
            sample: Sample::new(&config.sample, config.limits.sample_max, fx.now + shuffle_in),
            partition: PartitionDetection::new(fx.me(), fx.now),
            cluster: None,
            arrival_addr: None,
            trickle: Trickle::start(fx.now, timing.summary_interval_min),
            due: Due::default(),
            leaving: None,
            changes: Vec::new(),
            needs_summary: Vec::new(),
        };

        let until = fx.now + timing.first_contact_timeout;
        for peer in &config.neighbours {
            let neighbour = membership.peers.ensure(*peer, fx.now);
            neighbour.status = PeerStatus::Joining { until };
            neighbour.configured = true;
            membership.report_link(peer.node);
        }

        membership.due.at(membership.trickle.next());
        membership
    }

    /// Runs the expired timers. Returns false, and does nothing, if no timer has expired.
    pub(crate) fn tick(&mut self, fx: &mut Effects) -> bool {
        if !self.due.take_if_due(fx.now) {
            return false;
        }
        // Each step sets its own next deadline. Liveness comes first, because the other steps act
        // on live peers.
        self.check_liveness(fx);
        self.tick_heartbeats(fx);
        self.announce_root(fx, None);
        self.shuffle(fx);
        self.tick_cluster(fx);
        if let Some(until) = self.leaving {
            self.due.at(until.max(fx.now + LEAVING_TICK));
        }
        true
    }

    /// When the next tick is due.
    pub(crate) fn deadline(&self) -> Option<Monotonic> {
        self.due.earliest()
    }

    /// The peer's number and link id, by which broadcast identifies it.
    pub(crate) fn sender(&self, node: NodeId) -> Option<Sender> {
        self.peers.get(node).map(|peer| Sender { node, link: peer.link })
    }

    /// The peer's current address.
    pub(crate) fn addr_of(&self, node: NodeId) -> Option<SocketAddr> {
        self.peers.get(node).map(|peer| peer.addr.addr)
    }

    /// Iterates over the nodes that a peer has reported as its neighbours.
    pub(crate) fn neighbours_of(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        self.peers.get(node).into_iter().flat_map(|peer| peer.neighbours.iter()).map(|it| it.node)
    }

    /// Whether a peer at `addr` has sent valid datagrams and has not been lost since.
    pub(crate) fn has_live_peer_at(&self, addr: SocketAddr) -> bool {
        let is_gone = |peer: &peers::Peer| peer.is_lost() || peer.status == PeerStatus::Removed;
        self.peers
            .iter()
            .any(|peer| peer.addr.addr == addr && peer.last_heard.is_some() && !is_gone(peer))
    }

    /// Resets the Trickle timer after a change or an inconsistency, so that heartbeats are more
    /// frequent for a while.
    pub(crate) fn reset_trickle(&mut self, fx: &mut Effects) {
        let min = fx.config.timing.summary_interval_min;
        self.trickle.reset(fx.now, min, &mut fx.rng);
        // A leaving node's timers stand still, and a past deadline would look like its own pause.
        self.due.at(self.trickle.next().max(fx.now));
    }

    /// The number of distinct nodes that this node knows of, excluding itself.
    pub(crate) fn known_nodes(&self, me: NodeId) -> u64 {
        let peers = self.peers.iter().map(|peer| peer.addr);
        let theirs = self.peers.iter().flat_map(|peer| peer.neighbours.iter());
        let all =
            peers.chain(theirs).chain(self.sample.list.iter()).map(|peer: PeerAddr| peer.node);
        let all: BTreeSet<NodeId> = all.collect();
        all.len() as u64 - u64::from(all.contains(&me))
    }

    /// Continues under a new incarnation, and speeds up the heartbeats so that the neighbours learn
    /// of it.
    pub(crate) fn on_new_incarnation(&mut self, fx: &mut Effects) {
        self.partition = PartitionDetection::new(fx.me(), fx.now);
        self.reset_trickle(fx);
    }

    /// Frees the spare capacity of the queues for broadcast.
    pub(crate) fn release_buffers(&mut self) {
        self.changes.shrink_to_fit();
        self.needs_summary.shrink_to_fit();
    }

    /// Reports the current state of a peer's link to broadcast. A link id is never reused after the
    /// link goes down: the peer gets a new one, so anything recorded about the old link is final.
    fn report_link(&mut self, node: NodeId) {
        let Some(peer) = self.peers.get_mut(node) else { return };
        if let Some(link) = peer.link() {
            peer.reported_up = true;
            self.changes.push(LinkChange::Up(link));
            return;
        }
        // `Gone` means that the peer is lost or has left. `Down` means only that it has no usable
        // link at present.
        let is_gone = peer.is_lost() || peer.status == PeerStatus::Removed;
        if peer.reported_up {
            self.peers.renew_link(node);
        }
        self.changes.push(if is_gone { LinkChange::Gone(node) } else { LinkChange::Down(node) });
    }

    /// Makes surveys stop looking for `node`. Removes it from the table if it is a dead peer, and
    /// removes it from the neighbour lists that dead peers last sent. If it is a fixed peer (see
    /// `cluster`), it is still probed.
    pub(crate) fn forget_dead(&mut self, node: NodeId) {
        let is_dead =
            |peer: &peers::Peer| matches!(peer.status, PeerStatus::Lost { dead: true, .. });
        if self.peers.get(node).is_some_and(is_dead) {
            self.forget(node);
        }
        for peer in self.peers.iter_mut().filter(|peer| is_dead(peer)) {
            let reported = peer.reported_neighbours.as_deref_mut();
            for list in reported.into_iter().chain([&mut peer.neighbours]) {
                *list = list.iter().filter(|entry| entry.node != node).collect();
            }
        }
    }

    /// Removes a peer from the table, and reports it as gone.
    fn forget(&mut self, node: NodeId) {
        self.peers.remove(node);
        self.changes.push(LinkChange::Gone(node));
    }
}

/// How often a leaving node checks whether it can exit.
const LEAVING_TICK: std::time::Duration = std::time::Duration::from_millis(10);

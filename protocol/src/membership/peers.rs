//! The peer table: neighbours, former neighbours and contacts.
//!
//! It holds all of membership's per-peer state. `liveness` decides which peers are alive, and
//! `overlay` which are linked.
//!
//! A link is *confirmed* while there is evidence that the peer hears this node. A *stand-in* is a
//! link that replaces a lost neighbour. A *configured* link is one that the node started with, or
//! was given by `link` or `rewire`. A *contact* is a known peer that is not a neighbour.

use std::net::SocketAddr;

use rtt_schedule::RttSchedule;
pub(super) use rtt_schedule::{HEARTBEATS_PER_SAMPLE, rtt_allowance};

use super::peer_list::PeerList;
use crate::ids::link::{Link, LinkId, LinkState, count_scan};
use crate::ids::{Incarnation, NodeId, PeerAddr};
use crate::report::PeerState;
use crate::time::Monotonic;

mod rtt_schedule;

/// A peer's relationship to this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerStatus {
    /// Not a neighbour. Kept only while an exchange is in progress or its state is still needed.
    Contact,
    /// A link was requested, and the peer has not confirmed it. The request times out at `until`.
    Joining { until: Monotonic },
    /// A neighbour that was heard from recently.
    Alive,
    /// A neighbour that has gone silent, or does not hear this node. It has been probed `probes`
    /// times, and the next probe is due at `next`.
    Suspected { probes: u32, next: Monotonic },
    /// A former neighbour that stopped answering. It is still probed, most recently at `probed`. If
    /// `dead` is false, the peer is alive and only the link to it is cut.
    Lost { dead: bool, since: Monotonic, probed: Monotonic },
    /// A former neighbour that announced it was leaving.
    Removed,
}

/// Everything that membership knows about one peer.
#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) addr: PeerAddr,
    /// The address that the peer wants passed on to other nodes instead of `addr`. Boxed, because
    /// few peers have one.
    pub(crate) advertised: Option<Box<SocketAddr>>,
    /// The peer's name, once it has answered the request for it.
    pub(crate) name: Option<Box<PeerName>>,
    /// The peer's latest incarnation; 0 until heard from.
    pub(crate) incarnation: Incarnation,
    /// The id of the link to this incarnation.
    pub(crate) link: LinkId,
    /// Whether the link has been reported to broadcast as up.
    pub(crate) reported_up: bool,
    pub(crate) status: PeerStatus,
    /// The time from which the peer's silence is measured: its last datagram, or a later event that
    /// restarted the timeout.
    pub(crate) silent_since: Monotonic,
    /// When the peer's last datagram arrived, if any has.
    pub(crate) last_heard: Option<Monotonic>,
    /// When another node last reported having just heard from the peer.
    pub(crate) last_vouched: Option<Monotonic>,
    /// Which heartbeats to the peer measure the RTT.
    pub(crate) rtt_schedule: RttSchedule,
    /// The number of indirect probes so far, which selects the next helper in round-robin order.
    pub(crate) indirect_probes: u8,
    /// Whether this dead peer is to be probed indirectly with the next round of heartbeats.
    pub(crate) indirect_probe_due: bool,
    /// Since when there has been no evidence that the peer receives this node's datagrams. `None`
    /// if the link is confirmed.
    pub(crate) unconfirmed_since: Option<Monotonic>,
    /// Whether flow control waits for the peer's acknowledgements: the link is confirmed, or too
    /// new to judge.
    pub(crate) awaited: bool,
    /// Whether the link is configured. If the peer is a contact, the link was dropped as surplus,
    /// and is the first to be restored when links are missing.
    pub(crate) configured: bool,
    /// The peer's latest neighbour list.
    pub(crate) neighbours: PeerList,
    /// The version of `neighbours`; 0 if no list was received.
    pub(crate) neighbours_version: u32,
    /// The neighbour list as it was received, if healing has since removed nodes from `neighbours`.
    pub(crate) reported_neighbours: Option<Box<PeerList>>,
    /// Whether the peer reported having a link to spare.
    pub(crate) spare: bool,
    /// The version of this node's neighbour list that the peer has acknowledged.
    pub(crate) seen_version: u32,
    pub(crate) history: LinkHistory,
}

/// Why the link to a peer was made, or how it ended.
#[derive(Debug, Default)]
pub(crate) struct LinkHistory {
    /// The peer that this link replaces, if it is a stand-in. This node's own number marks a link
    /// that heals the overlay without replacing a particular peer.
    pub(crate) stand_in_for: Option<NodeId>,
    /// When the link was dropped, or the request for it timed out.
    pub(crate) unlinked_at: Option<Monotonic>,
    /// Whether the link request timed out.
    pub(crate) unanswered: bool,
    /// Whether this node picked the link to reach its target degree, and may therefore drop it.
    pub(crate) is_random: bool,
}

/// The name that one incarnation of a peer has reported.
#[derive(Debug)]
pub(crate) struct PeerName {
    pub(crate) incarnation: Incarnation,
    pub(crate) name: Option<String>,
}

impl Peer {
    /// Creates a contact that has not been heard from yet.
    fn new(addr: PeerAddr, link: LinkId, now: Monotonic) -> Self {
        Self {
            addr,
            advertised: None,
            name: None,
            incarnation: 0,
            link,
            reported_up: false,
            status: PeerStatus::Contact,
            silent_since: now,
            last_heard: None,
            last_vouched: None,
            rtt_schedule: RttSchedule::default(),
            indirect_probes: 0,
            indirect_probe_due: false,
            unconfirmed_since: Some(now),
            awaited: true,
            configured: false,
            neighbours: PeerList::default(),
            neighbours_version: 0,
            reported_neighbours: None,
            spare: false,
            seen_version: 0,
            history: LinkHistory::default(),
        }
    }

    /// The address at which other nodes should contact the peer.
    pub(crate) fn public_addr(&self) -> PeerAddr {
        PeerAddr {
            addr: self.advertised.as_deref().copied().unwrap_or(self.addr.addr),
            ..self.addr
        }
    }

    /// Whether this node regards the peer as a neighbour.
    pub(crate) fn is_linked(&self) -> bool {
        matches!(
            self.status,
            PeerStatus::Joining { .. } | PeerStatus::Alive | PeerStatus::Suspected { .. }
        )
    }

    /// Whether a datagram from the peer may change its status.
    pub(crate) fn is_suspected_or_lost(&self) -> bool {
        matches!(self.status, PeerStatus::Suspected { .. }) || self.is_lost()
    }

    /// Whether the peer is a former neighbour that is probed until it returns.
    pub(crate) fn is_lost(&self) -> bool {
        matches!(self.status, PeerStatus::Lost { .. })
    }

    /// The state of the link for pushing new messages, if there is one. A stand-in may itself be
    /// dead, so it gets no messages until it answers.
    pub(crate) fn link_state(&self) -> Option<LinkState> {
        match self.status {
            PeerStatus::Joining { .. } if !self.configured => None,
            PeerStatus::Joining { .. } if self.awaited => Some(LinkState::Joining),
            PeerStatus::Alive if self.awaited => Some(LinkState::Alive),
            // A link that flow control does not wait for is reported as suspected.
            PeerStatus::Joining { .. } | PeerStatus::Alive | PeerStatus::Suspected { .. } => {
                Some(LinkState::Suspected)
            }
            _ => None,
        }
    }

    /// The link for pushing new messages, if there is one.
    pub(crate) fn link(&self) -> Option<Link> {
        Some(Link { id: self.link, node: self.addr.node, state: self.link_state()? })
    }

    /// Starts a link: unconfirmed, but flow control waits for it.
    pub(crate) fn begin_link(&mut self, now: Monotonic) {
        self.unconfirmed_since = Some(now);
        self.awaited = true;
    }

    /// Marks the link as unconfirmed, and stops flow control from waiting for it.
    pub(crate) fn unconfirm_link(&mut self, now: Monotonic) {
        self.unconfirmed_since.get_or_insert(now);
        self.awaited = false;
    }

    /// The state shown to users, or `None` for a contact.
    pub(crate) fn state(&self) -> Option<PeerState> {
        match self.status {
            PeerStatus::Contact => None,
            PeerStatus::Joining { .. } => Some(PeerState::Joining),
            PeerStatus::Alive => Some(PeerState::Alive),
            PeerStatus::Suspected { .. } => Some(PeerState::Suspected),
            PeerStatus::Lost { dead: true, .. } => Some(PeerState::Dead),
            PeerStatus::Lost { dead: false, .. } => Some(PeerState::Cut),
            PeerStatus::Removed => Some(PeerState::Removed),
        }
    }
}

/// All peers, sorted by node number.
#[derive(Debug)]
pub(crate) struct Peers {
    /// The node numbers, stored separately so that a search touches few cache lines. The cache is
    /// usually cold when a node wakes up.
    numbers: Vec<NodeId>,
    list: Vec<Peer>,
    newest_link: LinkId,
}

impl Peers {
    pub(super) fn with_capacity(peers: usize) -> Self {
        let numbers = Vec::with_capacity(peers);
        let list = Vec::with_capacity(peers);
        Self { numbers, list, newest_link: LinkId::NONE }
    }

    /// The peer with this number.
    pub(crate) fn get(&self, node: NodeId) -> Option<&Peer> {
        let index = self.numbers.binary_search(&node).ok()?;
        self.list.get(index)
    }

    /// The peer with this number, mutably.
    pub(crate) fn get_mut(&mut self, node: NodeId) -> Option<&mut Peer> {
        let index = self.numbers.binary_search(&node).ok()?;
        self.list.get_mut(index)
    }

    /// The peer with this number, inserted as a contact if it is unknown.
    pub(crate) fn ensure(&mut self, addr: PeerAddr, now: Monotonic) -> &mut Peer {
        let index = match self.numbers.binary_search(&addr.node) {
            Ok(index) => index,
            Err(index) => {
                let link = self.new_link();
                // Both lists have the same order.
                self.numbers.insert(index, addr.node);
                self.list.insert(index, Peer::new(addr, link, now));
                index
            }
        };
        &mut self.list[index]
    }

    /// Removes a peer.
    pub(crate) fn remove(&mut self, node: NodeId) {
        self.list.retain(|peer| peer.addr.node != node);
        self.numbers.retain(|number| *number != node);
    }

    /// All peers in order.
    pub(crate) fn iter(&self) -> std::slice::Iter<'_, Peer> {
        count_scan(self.list.len());
        self.list.iter()
    }

    /// All peers in order, mutably.
    pub(crate) fn iter_mut(&mut self) -> std::slice::IterMut<'_, Peer> {
        self.list.iter_mut()
    }

    /// A copy of the node numbers, for loops that modify the table.
    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        self.numbers.clone()
    }

    /// The underlying arrays, for prefetching.
    #[cfg(any(test, feature = "inspect"))]
    pub(crate) fn tables(&self) -> (&[NodeId], &[Peer]) {
        (&self.numbers, &self.list)
    }

    /// The peers that are neighbours.
    pub(crate) fn linked(&self) -> impl Iterator<Item = &Peer> {
        self.iter().filter(|peer| peer.is_linked())
    }

    /// Allocates an unused link id.
    fn new_link(&mut self) -> LinkId {
        self.newest_link = LinkId(self.newest_link.0 + 1);
        self.newest_link
    }

    /// Gives a peer a new link id. Copies sent over the old link are no longer awaited, and late
    /// acknowledgements of them are not counted.
    pub(crate) fn renew_link(&mut self, node: NodeId) {
        let link = self.new_link();
        if let Some(peer) = self.get_mut(node) {
            peer.link = link;
            peer.reported_up = false;
        }
    }
}

//! One survey in progress: a breadth-first crawl of the overlay.
//!
//! Each member's answer is fetched by a [`Transfer`], one burst of pages per request. Requests
//! follow a *route*, the chain of neighbours through which the member was discovered. Retries also
//! take *detours*, through the member's other neighbours. If the route still fails after half the
//! timeout, the member is contacted *directly*, which needs a new session.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::{ANSWER_BYTES_MAX, BURST_PAGES, Body};
use crate::datagram::codec;
use crate::datagram::extension::{
    Envelope, Extension, Outcome, PAGE_BYTES, Page, ROUTE_NODES_MAX, Request, Response,
};
use crate::effects::Effects;
use crate::ids::{Incarnation, NodeId, PeerAddr};
use crate::report::PeerState;
use crate::report::survey::{Answer, Member, MemberState, Query, Survey};
use crate::time::Monotonic;

/// The maximum number of members in a survey.
const MEMBERS_MAX: usize = 20_000;
/// The maximum size of all encoded answers together.
const BYTES_MAX: usize = 64 << 20;
/// The maximum number of members that are being asked at once.
const IN_FLIGHT_MAX: usize = 64;
/// The maximum number of members contacted directly. Each takes an entry in the session table.
const DIRECT_MAX: usize = 128;
/// The maximum number of detours to one member.
const DETOURS_MAX: usize = 3;
/// The retransmission interval is the timeout divided by this.
const ATTEMPTS: u32 = 16;
/// The timeout of the whole survey, as a multiple of the timeout for one member.
const SURVEY_TIMEOUT_FACTOR: u32 = 10;
/// The lower bound on the timeout for one member.
const TIMEOUT_MIN: Duration = Duration::from_millis(100);

/// The state of one survey at the node that started it.
#[derive(Debug)]
pub(super) struct Crawl {
    pub(super) id: u64,
    me: NodeId,
    /// The encoded query.
    query: Vec<u8>,
    /// How long a transfer may go without progress.
    timeout: Duration,
    /// The deadline of the whole survey.
    ends_at: Monotonic,
    pub(super) members: BTreeMap<NodeId, Member>,
    /// For each node, the latest incarnation that any member reported, and whether it has left.
    latest: BTreeMap<NodeId, (Incarnation, bool)>,
    /// Further routes to the members that have yet to answer.
    detours: BTreeMap<NodeId, Vec<Vec<NodeId>>>,
    queued: VecDeque<Transfer>,
    in_flight: Vec<Transfer>,
    /// The number of members contacted directly so far.
    direct_count: usize,
    /// The total size of the answers received so far.
    bytes: usize,
    /// Whether a limit cut the survey short.
    truncated: bool,
}

/// The state of fetching one member's answer.
#[derive(Debug)]
struct Transfer {
    target: PeerAddr,
    /// Starts with this node and ends with the target, so a direct route has two entries.
    route: Vec<NodeId>,
    /// The target's neighbours according to a third node, in case the target does not answer.
    neighbours: Vec<PeerAddr>,
    /// When the transfer began or last made progress.
    progressed_at: Monotonic,
    /// The number of requests since then.
    attempts: usize,
    /// When the next request is due.
    send_at: Monotonic,
    /// The version of the target's answer that `received` belongs to. A newer one restarts the
    /// transfer.
    snapshot: u64,
    received: Vec<u8>,
    /// The byte offset at which the requested burst of pages ends.
    burst_end: usize,
    /// The sample with the lowest RTT so far.
    best_sample: Option<ClockSample>,
}

/// An RTT, and the member's clock offset as measured in that round trip. Ordered by RTT first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ClockSample {
    rtt: Duration,
    offset_ns: i64,
}

impl Crawl {
    /// Starts a crawl from `own`, this node's answer, which names the first members to ask.
    pub(super) fn new(now: Monotonic, id: u64, query: Query, timeout: Duration, own: Body) -> Self {
        let me = own.0.node;
        let timeout = timeout.max(TIMEOUT_MIN);
        let member = Member { node: me, addr: None, state: MemberState::Alive, answer: None };
        let mut crawl = Self {
            id,
            me,
            query: codec::encode(&query),
            timeout,
            ends_at: now + timeout.saturating_mul(SURVEY_TIMEOUT_FACTOR),
            members: BTreeMap::from([(me, member)]),
            latest: BTreeMap::new(),
            detours: BTreeMap::new(),
            queued: VecDeque::new(),
            in_flight: Vec::new(),
            direct_count: 0,
            bytes: 0,
            truncated: false,
        };

        crawl.on_answer(&[me], own, ClockSample { rtt: Duration::ZERO, offset_ns: 0 });
        crawl
    }

    /// When to call [`Crawl::advance`] next. `None` if the survey is finished.
    pub(super) fn deadline(&self) -> Option<Monotonic> {
        self.in_flight.iter().map(|transfer| transfer.send_at).min()
    }

    pub(super) fn finish(mut self) -> Survey {
        // Omit the silent members that any node saw leave. A neighbour that missed the `Leave`
        // still lists such a member.
        let has_left = |node: &NodeId| self.latest.get(node).is_some_and(|(_, left)| *left);
        self.members.retain(|node, member| member.answer.is_some() || !has_left(node));
        Survey { members: self.members.into_values().collect(), truncated: self.truncated }
    }

    /// Starts queued transfers, sends the requests that are due, and handles timeouts.
    pub(super) fn advance(&mut self, fx: &mut Effects) {
        if fx.now >= self.ends_at || self.bytes > BYTES_MAX {
            self.truncated |= !self.in_flight.is_empty() || !self.queued.is_empty();
            self.in_flight.clear();
            self.queued.clear();
        }

        loop {
            while self.in_flight.len() < IN_FLIGHT_MAX
                && let Some(transfer) = self.queued.pop_front()
            {
                self.in_flight.push(Transfer {
                    progressed_at: fx.now,
                    send_at: fx.now,
                    ..transfer
                });
            }

            let Some(index) = self.in_flight.iter().position(|it| it.send_at <= fx.now) else {
                return;
            };
            if let Err(state) = self.send(fx, index) {
                self.give_up(index, state);
            }
        }
    }

    /// Sends the next request of a transfer. The error is the state with which to give up on the
    /// member.
    fn send(&mut self, fx: &mut Effects, index: usize) -> Result<(), MemberState> {
        let waited = fx.now.since(self.in_flight[index].progressed_at);
        if waited >= self.timeout {
            return Err(MemberState::NoAnswer);
        }
        // The route seems to be broken, so use the remaining time for direct requests.
        if waited >= self.timeout / 2 {
            self.go_direct(index);
        }

        let transfer = &mut self.in_flight[index];
        transfer.send_at = fx.now + self.timeout / ATTEMPTS;
        transfer.burst_end = transfer.received.len() + BURST_PAGES * PAGE_BYTES;

        let detours = self.detours.get(&transfer.target.node).into_iter().flatten();
        let mut routes = std::iter::once(&transfer.route).chain(detours).cycle();
        let route = routes.nth(transfer.attempts).unwrap_or(&transfer.route).clone();
        transfer.attempts += 1;
        let first_hop = match route[1] {
            node if node == transfer.target.node => transfer.target,
            node => match fx.sessions.addr_of(node) {
                Some(addr) => PeerAddr { node, addr },
                // Without a session to the first hop, skip this attempt.
                None => return Ok(()),
            },
        };

        let request = Request {
            envelope: Envelope { route, survey: self.id, sent_at: fx.now },
            offset: transfer.received.len() as u32,
            query: self.query.clone(),
        };
        fx.send_extension(first_hop, &Extension::Request(request));
        Ok(())
    }

    /// Replaces a transfer's route with a direct one, if the limit allows.
    fn go_direct(&mut self, index: usize) {
        let transfer = &mut self.in_flight[index];
        if transfer.route.len() > 2 && self.direct_count < DIRECT_MAX {
            self.direct_count += 1;
            transfer.route = vec![self.me, transfer.target.node];
        }
    }

    /// Ends a transfer without an answer. The target's neighbours cannot be reached through it, so
    /// they are contacted directly.
    fn give_up(&mut self, index: usize, state: MemberState) {
        let transfer = self.in_flight.swap_remove(index);
        self.bytes -= transfer.received.len();
        self.members.entry(transfer.target.node).and_modify(|member| member.state = state);
        for neighbour in transfer.neighbours {
            if !self.members.contains_key(&neighbour.node) {
                self.enqueue(neighbour, None, Vec::new());
            }
        }
    }

    pub(super) fn on_response(&mut self, fx: &Effects, response: Response) {
        let Response { envelope, outcome } = response;
        let target = envelope.route.last().copied();
        let Some(index) = self.in_flight.iter().position(|it| Some(it.target.node) == target)
        else {
            return;
        };
        match outcome {
            Outcome::Page(page) => self.on_page(fx, index, &envelope, &page),
            Outcome::Unsupported(node) if Some(node) == target => {
                self.give_up(index, MemberState::Unsupported);
            }
            _ if envelope.route != self.in_flight[index].route => {}
            Outcome::Unsupported(_) | Outcome::Unreachable => self.go_direct(index),
        }
    }

    /// Appends a page to a transfer, and records the answer if it is complete. Pages that are out
    /// of order are dropped, and requested again later.
    fn on_page(&mut self, fx: &Effects, index: usize, envelope: &Envelope, page: &Page) {
        let transfer = &mut self.in_flight[index];
        if page.offset == 0 && page.snapshot > transfer.snapshot {
            transfer.snapshot = page.snapshot;
            self.bytes -= std::mem::take(&mut transfer.received).len();
            transfer.burst_end = BURST_PAGES * PAGE_BYTES;
        }
        let length = page.length as usize;
        if page.snapshot != transfer.snapshot
            || page.offset as usize != transfer.received.len()
            || length > ANSWER_BYTES_MAX
        {
            return;
        }

        transfer.received.extend_from_slice(&page.bytes);
        transfer.progressed_at = fx.now;
        transfer.attempts = 0;
        transfer.route.clone_from(&envelope.route);
        self.bytes += page.bytes.len();

        let rtt = fx.now.since(envelope.sent_at);
        // As in NTP, assume that the member read its clock halfway through the round trip.
        let midpoint = i128::from(fx.wall.0) - rtt.as_nanos() as i128 / 2;
        let offset_ns = i64::try_from(i128::from(page.wall.0) - midpoint).unwrap_or(i64::MAX);
        let sample = ClockSample { rtt, offset_ns };
        let best_sample = transfer.best_sample.map_or(sample, |best| best.min(sample));
        transfer.best_sample = Some(best_sample);

        if transfer.received.len() < length {
            // Request the next burst as soon as this one is complete.
            if transfer.received.len() >= transfer.burst_end {
                transfer.send_at = fx.now;
            }
            return;
        }

        match codec::decode_prefix::<Body>(&transfer.received) {
            Ok((body, _)) if body.0.node == transfer.target.node => {
                self.in_flight.swap_remove(index);
                self.on_answer(&envelope.route, body, best_sample);
            }
            _ => self.give_up(index, MemberState::Unsupported),
        }
    }

    /// Records the answer of the last node of `route`, and queues its neighbours.
    fn on_answer(&mut self, route: &[NodeId], body: Body, sample: ClockSample) {
        let (info, result) = body;
        self.detours.remove(&info.node);
        let reporter_addr = self.members.get(&info.node).and_then(|member| member.addr);

        for (peer, incarnation) in info.peers.iter().zip(&info.peer_incarnations) {
            if self.latest.len() < 2 * MEMBERS_MAX || self.latest.contains_key(&peer.node) {
                let latest = self.latest.entry(peer.node).or_default();
                // A later incarnation wins. For the same one, a report that it has left wins.
                *latest = (*incarnation, peer.state == PeerState::Removed).max(*latest);
            }

            let target = PeerAddr { node: peer.node, addr: peer.addr }.reported_by(reporter_addr);
            if peer.node == self.me && peer.state == PeerState::Alive {
                let own = self.members.get_mut(&self.me).expect("the surveying node is a member");
                // This node learns its own address from its neighbours. Prefer one that other hosts
                // can use.
                own.addr = own.addr.filter(|addr| !addr.ip().is_loopback()).or(Some(peer.addr));
            }

            let known = self.members.get(&peer.node).map(|member| member.state);
            let neighbours = || peer.neighbours.iter().map(|it| it.reported_by(Some(target.addr)));
            // A node that one member reports as dead is still asked if another reports it as alive.
            // A peer behind a cut link cannot be reached over this route.
            match (peer.state, known) {
                (PeerState::Alive | PeerState::Suspected, None | Some(MemberState::Dead)) => {
                    self.enqueue(target, Some(route), neighbours().collect());
                }
                (PeerState::Cut, None | Some(MemberState::Dead)) => {
                    self.enqueue(target, None, neighbours().collect());
                }
                (PeerState::Alive, Some(MemberState::NoAnswer)) => {
                    let detours = self.detours.entry(peer.node).or_default();
                    if detours.len() < DETOURS_MAX && route.len() < ROUTE_NODES_MAX {
                        detours.push([route, &[peer.node]].concat());
                    }
                }
                (PeerState::Dead, None) => {
                    self.insert(target, MemberState::Dead);
                }
                _ => {}
            }
        }

        if let Some(member) = self.members.get_mut(&info.node) {
            member.addr = info.advertised.or(member.addr);
            member.state = MemberState::Alive;
            member.answer =
                Some(Answer { info, result, rtt: sample.rtt, clock_offset_ns: sample.offset_ns });
        }
    }

    /// Queues a member, to be reached through `route` if there is one.
    fn enqueue(&mut self, target: PeerAddr, route: Option<&[NodeId]>, neighbours: Vec<PeerAddr>) {
        if !self.insert(target, MemberState::NoAnswer) {
            return;
        }

        let route = match route.filter(|route| route.len() < ROUTE_NODES_MAX) {
            Some(route) => [route, &[target.node]].concat(),
            None if self.direct_count < DIRECT_MAX => {
                self.direct_count += 1;
                vec![self.me, target.node]
            }
            None => {
                self.truncated = true;
                return;
            }
        };

        self.queued.push_back(Transfer {
            target,
            route,
            neighbours,
            progressed_at: Monotonic::default(),
            send_at: Monotonic::default(),
            attempts: 0,
            snapshot: 0,
            received: Vec::new(),
            burst_end: 0,
            best_sample: None,
        });
    }

    /// Adds a member, and returns whether there was room.
    fn insert(&mut self, PeerAddr { node, addr }: PeerAddr, state: MemberState) -> bool {
        let has_room = self.members.len() < MEMBERS_MAX;
        if has_room {
            self.members.insert(node, Member { node, addr: Some(addr), state, answer: None });
        }
        self.truncated |= !has_room;
        has_room
    }
}

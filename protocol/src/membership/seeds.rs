//! Polls the seed addresses, for as long as the node runs.
//!
//! A node without neighbours polls often, to join. A node with neighbours polls slowly, to notice
//! that a seed is in another component of the overlay. This merges components after a restart or a
//! partition.
//!
//! A seed may be a load balancer, which passes all polls from one port to the same node. Nodes
//! could then pair off for good. So if a seed's answer names another address than the polled one,
//! the node also sends it *fresh polls*, each from a new port, which may reach any node behind it.
//!
//! A node with neighbours polls about every 5 s, and when it loses a link to a seed. It skips the
//! seeds that are its neighbours, and gives one that answered last time at least two RTTs. If the
//! seed is in another component, the node links to it or to the nodes that it names. A merge takes
//! up to the 10 s in which a component changes its name, plus the time until such a seed is polled.
//!
//! After the first few, fresh polls are 5 s apart. Once one node has answered them while another
//! still answers the usual poll, the node uses the addresses that they name.
//!
//! A balancer with client affinity passes all polls from one host to the same node, and so looks
//! like a port mapping. A node that reaches only itself in that way does not take itself for the
//! whole cluster, and one that keeps reaching a single node reports that. The answer of a node that
//! advertises its mapped address names the polled one, so neither rule applies to it.

use std::net::SocketAddr;
use std::time::Duration;

use constant_time_eq::constant_time_eq_16;
use rand::seq::SliceRandom;

use crate::datagram::discovery::{Discover, Discovery, Identity};
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::time::{Monotonic, timers};

/// The maximum number of seed addresses. A random subset of a longer list is used.
const SEEDS_MAX: usize = 256;
/// How long a round waits for an answer before it polls the next address.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(300);
/// An isolated node polls several addresses, at an interval that doubles up to the maximum.
const ISOLATED_INTERVAL_MIN: Duration = Duration::from_millis(200);
const ISOLATED_INTERVAL_MAX: Duration = Duration::from_secs(1);
/// The most addresses in a round. An isolated node polls them at once.
const POLLS_PER_ROUND: usize = 4;
/// A node that has not joined reports a seed that has not answered for this long.
const REPORT_AFTER: Duration = Duration::from_secs(5);
/// The first fresh polls follow each other quickly, so that the nodes of a new cluster find each
/// other within the discovery time.
const EARLY_FRESH_POLLS: usize = 16;
const EARLY_FRESH_INTERVAL: Duration = Duration::from_millis(250);
/// A seed is reported once this many fresh polls in a row have reached the usual node. That takes
/// about 25 s, in which the other nodes of a new cluster have usually started.
const PINNED_AFTER_POLLS: usize = 20;

/// The seed addresses and their polling schedule.
#[derive(Debug, Default)]
pub(super) struct Seeds {
    /// The seeds, in the order in which they will be polled.
    list: Vec<Seed>,
    /// Whether some seed name has no address yet.
    pub(super) unresolved: bool,
    next_round: Monotonic,
    /// The polls left in the current round, and when the next is due.
    polls_left: usize,
    next_poll: Monotonic,
    /// The number of seeds that were not neighbours at the last call.
    unlinked: usize,
    /// The number of polls since the node became isolated.
    isolated_polls: u8,
    /// The number of nonces generated, from which the next nonce is derived.
    nonces: u64,
    /// Whether any seed has ever answered.
    has_answered: bool,
    fresh: FreshPolls,
}

#[derive(Debug, Default)]
struct FreshPolls {
    count: usize,
    next: Monotonic,
    /// The nonce and the seed of the last one, until it is answered.
    pending: Option<([u8; 16], SocketAddr)>,
    /// Whether the driver has yet to take it.
    is_unsent: bool,
    /// How many in a row have reached the same node as the usual poll.
    unvaried: usize,
}

/// What lies between a seed's address and the node that answers there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Route {
    /// Nothing, as far as is known.
    Direct,
    /// A NAT or a balancer, behind which the node has this address. That may be out of reach.
    Translated(SocketAddr),
    /// The same, and a fresh poll has reached another address. The node may just have moved.
    Ambiguous(SocketAddr),
    /// Nodes at different addresses have answered side by side.
    Balanced,
}

impl Route {
    /// Returns the route after a node at `own` has answered the usual poll of `polled`.
    fn after_answer(self, polled: SocketAddr, own: Option<SocketAddr>) -> Self {
        let other = own.filter(|own| !is_same_socket(*own, polled));
        match (self, other) {
            (Self::Balanced, _) => Self::Balanced,
            (_, None) => Self::Direct,
            (Self::Ambiguous(before), Some(own)) if before == own => Self::Balanced,
            (_, Some(own)) => Self::Translated(own),
        }
    }
}

/// Whether two addresses may name one socket. The wire has no scope ids, and an unspecified IP
/// address stands for any of its host.
fn is_same_socket(one: SocketAddr, other: SocketAddr) -> bool {
    let is_any = one.ip().is_unspecified() || other.ip().is_unspecified();
    one.port() == other.port() && (is_any || one.ip() == other.ip())
}

/// What an [`Identity`] answers.
pub(super) enum Answer {
    /// A poll that reached the node at this address.
    From(SocketAddr),
    /// A fresh poll that found no usable address.
    Inconclusive,
}

#[derive(Debug)]
struct Seed {
    addr: SocketAddr,
    /// Whether the last answer from this address came from this node itself.
    is_self: bool,
    /// The node that answered last.
    node: Option<NodeId>,
    /// The nonce of unanswered polls, and when the first was sent.
    pending: Option<([u8; 16], Monotonic)>,
    route: Route,
}

impl Seed {
    /// Whether the address is this node's own, so that no other node can be behind it.
    fn is_own(&self) -> bool {
        self.is_self && self.route == Route::Direct
    }

    /// Whether the address is not this node's own, but has led to no other node.
    fn leads_back(&self) -> bool {
        self.is_self && matches!(self.route, Route::Translated(_))
    }
}

impl Seeds {
    /// Replaces the addresses. New ones are polled first, in random order.
    pub(super) fn set(&mut self, fx: &mut Effects, addrs: &[SocketAddr], unresolved: bool) {
        self.unresolved = unresolved;
        let mut added = addrs.to_vec();
        added.sort_unstable();
        added.dedup();
        self.list.retain(|seed| added.binary_search(&seed.addr).is_ok());
        added.retain(|addr| self.list.iter().all(|seed| seed.addr != *addr));
        added.shuffle(&mut fx.rng);
        added.truncate(SEEDS_MAX - self.list.len());
        if !added.is_empty() {
            self.next_round = fx.now;
        }
        let added = added.into_iter().map(|addr| Seed {
            addr,
            is_self: false,
            node: None,
            pending: None,
            route: Route::Direct,
        });
        self.list.splice(..0, added);
    }

    /// Whether any seed may be a node other than this one.
    pub(super) fn has_others(&self) -> bool {
        self.unresolved || self.list.iter().any(|seed| !seed.is_own())
    }

    /// Whether this node is a seed that started too recently for a running cluster to have polled
    /// it.
    pub(super) fn may_be_unpolled(&self, fx: &Effects) -> bool {
        self.list.iter().any(Seed::is_own) && fx.running_time() < self.polling_time(fx)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.list.is_empty() && !self.unresolved
    }

    /// How long a running member with these seeds may take to poll a live one. Members poll in
    /// different orders, so a few rounds are enough for some member.
    pub(super) fn polling_time(&self, fx: &Effects) -> Duration {
        let silent = self.list.iter().filter(|seed| seed.pending.is_some()).count();
        fx.discovery_time * (1 + silent / POLLS_PER_ROUND).min(4) as u32
    }

    /// Whether there are seeds, and none has ever answered.
    pub(super) fn are_unreached(&self) -> bool {
        !self.has_answered && self.has_others()
    }

    /// Polls if it is time to, and returns when to call again. Seeds for which `is_neighbour` is
    /// true are skipped, because they are known to be in the same component.
    pub(super) fn poll(
        &mut self,
        fx: &mut Effects,
        is_isolated: bool,
        is_neighbour: impl Fn(NodeId) -> bool,
    ) -> Option<Monotonic> {
        if self.list.is_empty() {
            return None;
        }

        let is_isolated = is_isolated && self.has_others();
        if !is_isolated {
            self.isolated_polls = 0;
        }

        let is_unlinked = |seed: &Seed| !seed.node.is_some_and(&is_neighbour);
        let unlinked = self.list.iter().filter(|seed| is_unlinked(seed)).count();
        // The last round skipped that seed, which may have restarted by then.
        let has_lost_seed = std::mem::replace(&mut self.unlinked, unlinked) < unlinked;
        if self.next_round <= fx.now || has_lost_seed || (is_isolated && self.isolated_polls == 0) {
            // The exponent is capped only to prevent overflow.
            let backoff = ISOLATED_INTERVAL_MIN * (1 << self.isolated_polls.min(8));
            let slowest = interval(fx);
            let mean =
                if is_isolated { backoff.min(ISOLATED_INTERVAL_MAX).min(slowest) } else { slowest };
            self.isolated_polls = self.isolated_polls.saturating_add(is_isolated.into());
            self.next_round = fx.now + timers::between(&mut fx.rng, mean * 3 / 4, mean * 5 / 4);
            self.polls_left = unlinked.min(POLLS_PER_ROUND);
            self.next_poll = fx.now;
        }

        while self.polls_left > 0 && self.next_poll <= fx.now {
            self.polls_left -= 1;
            let Some(index) = self.list.iter().position(is_unlinked) else { continue };
            let seed = &mut self.list[index];

            // On a long path, a seed that answered last time is given the time to do so again.
            let is_live = seed.node.is_some() && seed.pending.is_none() && !seed.is_self;
            let rtt = fx.sessions.overall_rtt().smoothed().filter(|_| is_live);
            let timeout = ANSWER_TIMEOUT.max(rtt.unwrap_or_default() * 2);

            // A nonce is reused until it is answered, so that a slow answer still counts.
            let (nonce, _) = *seed.pending.get_or_insert_with(|| {
                self.nonces += 1;
                (nonce(fx, self.nonces), fx.now)
            });
            fx.send_discovery(seed.addr, &Discovery::Discover(Discover { sender: fx.me(), nonce }));
            self.next_poll = fx.now + if is_isolated { Duration::ZERO } else { timeout };
            self.list.rotate_left(index + 1);
        }

        let next = if self.polls_left > 0 { self.next_poll } else { self.next_round };
        Monotonic::earliest([Some(next), self.poll_afresh(fx)])
    }

    /// Prepares a fresh poll if it is time to, and returns when the next is due.
    fn poll_afresh(&mut self, fx: &Effects) -> Option<Monotonic> {
        let indirect = self.list.iter().filter(|seed| seed.route != Route::Direct);
        indirect.clone().next()?;

        if self.fresh.next <= fx.now {
            let mut addrs = Vec::from_iter(indirect.map(|seed| seed.addr));
            addrs.sort_unstable();
            self.nonces += 1;

            let fresh = &mut self.fresh;
            fresh.pending = Some((nonce(fx, self.nonces), addrs[fresh.count % addrs.len()]));
            fresh.is_unsent = true;
            fresh.count += 1;
            let is_early = fresh.count < EARLY_FRESH_POLLS;
            fresh.next = fx.now + if is_early { EARLY_FRESH_INTERVAL } else { interval(fx) };
        }
        Some(self.fresh.next)
    }

    /// Returns the nonce and the seed of a fresh poll that has yet to be sent.
    pub(super) fn take_fresh_poll(&mut self) -> Option<([u8; 16], SocketAddr)> {
        if std::mem::take(&mut self.fresh.is_unsent) { self.fresh.pending } else { None }
    }

    /// Matches an answer to its poll by the nonce. Each nonce is accepted only once.
    pub(super) fn on_answer(
        &mut self,
        now: Monotonic,
        identity: &Identity,
        is_self: bool,
    ) -> Option<Answer> {
        let is_echoed = |sent: &[u8; 16]| constant_time_eq_16(sent, &identity.nonce);
        if let Some((_, polled)) = self.fresh.pending.take_if(|(sent, _)| is_echoed(sent)) {
            let addr = identity.addr.and_then(|own| self.on_fresh_answer(now, polled, own));
            return Some(addr.map_or(Answer::Inconclusive, Answer::From));
        }

        let is_awaited = |seed: &&mut Seed| seed.pending.is_some_and(|(sent, _)| is_echoed(&sent));
        let seed = self.list.iter_mut().find(is_awaited)?;
        seed.pending = None;
        seed.node = Some(identity.sender.node);
        seed.is_self = is_self;
        seed.route = seed.route.after_answer(seed.addr, identity.addr);
        self.has_answered = true;
        if !is_self {
            self.polls_left = 0;
        }
        Some(Answer::From(seed.addr))
    }

    /// Returns the node's `own` address if it is behind a balancer, and so has no other.
    fn on_fresh_answer(
        &mut self,
        now: Monotonic,
        polled: SocketAddr,
        own: SocketAddr,
    ) -> Option<SocketAddr> {
        let seed = self.list.iter_mut().find(|seed| seed.addr == polled)?;
        let is_usual = seed.route == Route::Translated(own);
        self.fresh.unvaried = if is_usual { self.fresh.unvaried + 1 } else { 0 };

        match seed.route {
            Route::Balanced => Some(own),
            Route::Translated(usual) if usual != own => {
                // The usual poll decides, so send that now, even to a neighbour.
                seed.route = Route::Ambiguous(usual);
                seed.node = None;
                self.next_round = now;
                None
            }
            Route::Direct | Route::Translated(_) | Route::Ambiguous(_) => None,
        }
    }

    /// Whether the poll with this nonce is this node's own, and has arrived where it was sent.
    pub(super) fn is_direct_poll(&self, nonce: &[u8; 16], arrival: SocketAddr) -> bool {
        self.list.iter().any(|seed| {
            seed.pending.is_some_and(|(sent, _)| constant_time_eq_16(&sent, nonce))
                && is_same_socket(seed.addr, arrival)
        })
    }

    /// Returns a seed that is not this node's own address, but has only led back to it.
    pub(super) fn leading_back(&self) -> Option<SocketAddr> {
        self.list.iter().filter(|seed| seed.leads_back()).map(|seed| seed.addr).min()
    }

    /// Returns a seed if all are translated, and keep leading to one and the same node.
    pub(super) fn pinned(&self) -> Option<SocketAddr> {
        let first = self.list.first().filter(|_| self.fresh.unvaried >= PINNED_AFTER_POLLS)?;
        let is_pinned =
            |seed: &Seed| matches!(seed.route, Route::Translated(_)) && seed.node == first.node;
        self.list.iter().all(is_pinned).then_some(first.addr)
    }

    /// The addresses of other nodes that have not answered their last poll.
    pub(super) fn unanswered(&self) -> impl Iterator<Item = SocketAddr> {
        self.list
            .iter()
            .filter(|seed| seed.pending.is_some() && !seed.is_self)
            .map(|seed| seed.addr)
    }

    /// The addresses that have not answered for a while.
    pub(super) fn silent(&self, now: Monotonic) -> impl Iterator<Item = SocketAddr> {
        let is_silent =
            move |seed: &&Seed| seed.pending.is_some_and(|(_, at)| now.since(at) >= REPORT_AFTER);
        self.list.iter().filter(is_silent).map(|seed| seed.addr)
    }
}

/// The mean time between the rounds of a node with neighbours. The rest of the discovery time is for
/// the jitter and the round, which polls one address after another until one answers. The default
/// keeps an idle cluster below two datagrams per link and second.
pub(super) fn interval(fx: &Effects) -> Duration {
    (fx.discovery_time * 2 / 3).max(ISOLATED_INTERVAL_MIN)
}

/// Returns an id for this run of the node, by which it recognises an answer from itself.
pub(super) fn instance(fx: &Effects) -> [u8; 8] {
    derive(fx, "gossip-network 2026 instance v1", 0)
}

fn nonce(fx: &Effects, counter: u64) -> [u8; 16] {
    derive(fx, "gossip-network 2026 discover nonce v1", counter)
}

/// Bytes that are unique to this start of the node, and unpredictable without the key.
fn derive<const N: usize>(fx: &Effects, context: &str, counter: u64) -> [u8; N] {
    let mut hasher = blake3::Hasher::new_derive_key(context);
    hasher.update(&fx.config.key.0).update(&fx.config.start.nonce).update(&counter.to_le_bytes());
    let mut bytes = [0; N];
    hasher.finalize_xof().fill(&mut bytes);
    bytes
}

/// Nodes whose only seed is an address that passes their datagrams on.
#[cfg(test)]
mod tests {
    use rand::rngs::Xoshiro256PlusPlus;
    use rand::{RngExt, SeedableRng};

    use super::*;
    use crate::testing::start;
    use crate::{
        ClusterOptions, Config, Connectivity, Key, Node, Notice, Now, Outputs, PeerState, Wall,
    };

    const STEP: Duration = Duration::from_millis(10);

    fn addr(index: usize) -> SocketAddr {
        ([192, 0, 2, 1], 7_000 + index as u16).into()
    }

    fn service() -> SocketAddr {
        ([198, 51, 100, 1], 7_000).into()
    }

    struct Pods {
        now: Now,
        nodes: Vec<Node>,
        /// The node to which the service passes the datagrams from each node's own port.
        pinned: Vec<usize>,
        is_balanced: bool,
        fresh_polls: usize,
        /// The addresses to which the nodes have sent from their own ports.
        contacted: Vec<SocketAddr>,
    }

    impl Pods {
        fn new(pinned: Vec<usize>, seed: SocketAddr) -> Self {
            let now = Now { monotonic: Monotonic(0), wall: Wall(0) };
            let nodes =
                (0..pinned.len()).map(|index| Self::node(now, index as u32 + 1, seed, None));
            let is_balanced = seed == service();
            Self {
                now,
                nodes: nodes.collect(),
                pinned,
                is_balanced,
                fresh_polls: 0,
                contacted: Vec::new(),
            }
        }

        fn node(now: Now, number: u32, seed: SocketAddr, advertise: Option<SocketAddr>) -> Node {
            let config =
                Config::new(NodeId(number), start(number.into()), Key([1; 32]), number.into());
            let options = ClusterOptions { advertise, ..ClusterOptions::default() };
            let mut node = Node::with_cluster(&config, &options, now);
            node.set_seeds(now, &[seed], false);
            node
        }

        fn flush(&mut self, index: usize) -> Vec<(SocketAddr, Vec<u8>)> {
            let mut out = Outputs::default();
            self.nodes[index].flush(&mut out);
            out.datagrams().map(|(to, bytes)| (to, bytes.to_vec())).collect()
        }

        fn deliver(&mut self, from: SocketAddr, to: usize, bytes: &[u8]) {
            self.nodes[to].set_arrival_addr(addr(to));
            self.nodes[to].receive(self.now, from, bytes);
        }

        /// Runs for `time`. `pick` chooses the node that a new flow reaches.
        fn run(&mut self, time: Duration, mut pick: impl FnMut() -> usize) {
            let count = self.nodes.len();
            let end = self.now.monotonic + time;
            while self.now.monotonic < end {
                self.now.monotonic = self.now.monotonic + STEP;
                for index in 0..count {
                    self.nodes[index].tick(self.now);
                    if let Some((_, poll)) = self.nodes[index].take_fresh_poll() {
                        self.fresh_polls += 1;
                        self.deliver(addr(count + index), pick(), &poll);
                    }
                    for (to, bytes) in self.flush(index) {
                        self.route(index, to, &bytes);
                    }
                }
            }
        }

        /// The fresh ports of the nodes follow their own ports.
        fn route(&mut self, from: usize, to: SocketAddr, bytes: &[u8]) {
            self.contacted.push(to);
            if to == service() {
                return self.deliver(addr(from), self.pinned[from], bytes);
            }

            // A reply within a tracked flow comes from the service.
            let to = usize::from(to.port() - 7_000) % self.nodes.len();
            let is_tracked = self.is_balanced && self.pinned[to] == from;
            self.deliver(if is_tracked { service() } else { addr(from) }, to, bytes);
        }

        fn has_warned(&mut self, index: usize) -> bool {
            let mut notices = std::iter::from_fn(|| self.nodes[index].next_notice());
            notices.any(|notice| notice == Notice::PinnedSeed { addr: service() })
        }

        fn is_connected(&self) -> bool {
            let mut reached = vec![0];
            for visited in 0..self.nodes.len() {
                let Some(&index) = reached.get(visited) else { return false };
                for peer in self.nodes[index].member_info().peers {
                    let index = peer.node.0 as usize - 1;
                    if peer.state == PeerState::Alive && !reached.contains(&index) {
                        reached.push(index);
                    }
                }
            }
            true
        }
    }

    #[test]
    fn nodes_behind_a_balancer_form_one_cluster() {
        for pinned in [vec![0, 1], vec![1, 0, 3, 2], vec![0, 1, 2, 3, 4], vec![1, 0, 2, 4, 3]] {
            for seed in 0..5 {
                let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
                let mut pods = Pods::new(pinned.clone(), service());
                pods.run(Duration::from_secs(6), || rng.random_range(0..pinned.len()));
                assert!(pods.is_connected(), "{pinned:?}, seed {seed}");
            }
        }
    }

    #[test]
    fn pairs_merge_after_the_early_polls() {
        let mut pods = Pods::new(vec![1, 0, 3, 2], service());
        let mut partners = [1, 0, 3, 2].into_iter().cycle();
        pods.run(Duration::from_secs(10), || partners.next().unwrap());
        assert!(!pods.is_connected());

        pods.run(Duration::from_secs(30), || 0);
        assert!(pods.is_connected());
    }

    #[test]
    fn node_that_reaches_only_itself_is_cut_off_until_it_finds_another() {
        let mut pods = Pods::new(vec![0, 1], service());
        let mut themselves = [0, 1].into_iter().cycle();
        pods.run(Duration::from_secs(60), || themselves.next().unwrap());
        for index in 0..2 {
            let node = &pods.nodes[index];
            assert!(!node.is_ready() && node.connectivity() == Connectivity::CutOff);
            assert!(node.catch_up_wait().unwrap().contains(&service().to_string()));
            assert!(pods.has_warned(index));
        }

        pods.run(Duration::from_secs(30), || 0);
        assert!(pods.nodes.iter().all(|node| node.connectivity() == Connectivity::CaughtUp));
    }

    #[test]
    fn only_a_balancer_with_affinity_is_reported() {
        for has_affinity in [true, false] {
            let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
            let mut pods = Pods::new(vec![0, 0], service());
            let pick = || if has_affinity { 0 } else { rng.random_range(0..2) };
            pods.run(Duration::from_secs(60), pick);

            assert!(pods.nodes.iter().all(|node| node.connectivity() == Connectivity::CaughtUp));
            assert_eq!([pods.has_warned(0), pods.has_warned(1)], [has_affinity; 2]);
        }
    }

    /// It may name itself by the mapped address, or by the one behind the mapping.
    #[test]
    fn sole_seed_that_advertises_its_mapping_starts_alone() {
        let unspecified = ([0, 0, 0, 0], addr(0).port()).into();
        for seed in [service(), addr(0), unspecified] {
            let mut pods = Pods::new(vec![0], seed);
            pods.nodes[0] = Pods::node(pods.now, 1, seed, Some(service()));
            pods.run(Duration::from_secs(60), || 0);

            assert_eq!(pods.nodes[0].connectivity(), Connectivity::CaughtUp, "{seed}");
            assert_eq!(pods.nodes[0].next_notice(), None, "{seed}");
        }
    }

    #[test]
    fn direct_seed_gets_no_fresh_poll() {
        let mut pods = Pods::new(vec![0; 3], addr(0));
        pods.run(Duration::from_secs(10), || 0);
        assert!(pods.is_connected());
        assert_eq!(pods.fresh_polls, 0);
    }

    /// The address behind a NAT may be out of reach, also when the seed has just moved there.
    #[test]
    fn address_behind_a_nat_is_not_used() {
        let moved = Route::Ambiguous(addr(0)).after_answer(service(), Some(addr(1)));
        assert_eq!(moved, Route::Translated(addr(1)));

        // Only the first node polls, and its fresh polls reach the same node as its usual ones.
        let mut pods = Pods::new(vec![1, 1], service());
        pods.nodes[1].set_seeds(pods.now, &[], false);
        pods.run(Duration::from_secs(2), || 1);
        assert!(pods.fresh_polls > 0 && pods.contacted.contains(&service()));
        assert!(!pods.contacted.contains(&addr(1)));
    }
}

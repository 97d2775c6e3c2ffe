//! Polls the seed addresses, for as long as the node runs.
//!
//! A node without neighbours polls often, to join. A node with neighbours polls slowly, to notice
//! that a seed is in another component of the overlay. This merges components after a restart or a
//! partition.

use std::net::SocketAddr;
use std::time::Duration;

use constant_time_eq::constant_time_eq_16;
use rand::seq::SliceRandom;

use crate::datagram::discovery::{Discover, Discovery};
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
        let added =
            added.into_iter().map(|addr| Seed { addr, is_self: false, node: None, pending: None });
        self.list.splice(..0, added);
    }

    /// Whether any seed may be a node other than this one.
    pub(super) fn has_others(&self) -> bool {
        self.unresolved || self.list.iter().any(|seed| !seed.is_self)
    }

    /// Whether this node is a seed that started too recently for a running cluster to have polled
    /// it.
    pub(super) fn may_be_unpolled(&self, fx: &Effects) -> bool {
        self.list.iter().any(|seed| seed.is_self) && fx.running_time() < self.polling_time(fx)
    }

    /// The seeds, if all of them lead to this node and no cluster is still expected to poll it.
    pub(super) fn only_self(&self, fx: &Effects) -> Option<Vec<SocketAddr>> {
        let is_final = !self.is_empty() && !self.has_others() && !self.may_be_unpolled(fx);
        is_final.then(|| self.list.iter().map(|seed| seed.addr).collect())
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
                (derive(fx, "gossip-network 2026 discover nonce v1", self.nonces), fx.now)
            });
            fx.send_discovery(seed.addr, &Discovery::Discover(Discover { sender: fx.me(), nonce }));
            self.next_poll = fx.now + if is_isolated { Duration::ZERO } else { timeout };
            self.list.rotate_left(index + 1);
        }

        Some(if self.polls_left > 0 { self.next_poll } else { self.next_round })
    }

    /// Matches an answer to its poll by the nonce, and returns the address that was polled. Each
    /// nonce is accepted only once.
    pub(super) fn on_answer(
        &mut self,
        nonce: [u8; 16],
        node: NodeId,
        is_self: bool,
    ) -> Option<SocketAddr> {
        let is_awaited = |seed: &&mut Seed| {
            seed.pending.is_some_and(|(sent, _)| constant_time_eq_16(&sent, &nonce))
        };
        let seed = self.list.iter_mut().find(is_awaited)?;
        seed.pending = None;
        seed.node = Some(node);
        seed.is_self = is_self;
        self.has_answered = true;
        if !is_self {
            self.polls_left = 0;
        }
        Some(seed.addr)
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

/// Bytes that are unique to this start of the node, and unpredictable without the key.
fn derive<const N: usize>(fx: &Effects, context: &str, counter: u64) -> [u8; N] {
    let mut hasher = blake3::Hasher::new_derive_key(context);
    hasher.update(&fx.config.key.0).update(&fx.config.start.nonce).update(&counter.to_le_bytes());
    let mut bytes = [0; N];
    hasher.finalize_xof().fill(&mut bytes);
    bytes
}

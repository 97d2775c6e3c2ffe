//! A gossipsub mesh (libp2p specification 1.1): copies go to a few neighbours, and some of
//! the others get announcements.
//!
//! - `degree`: the target number of mesh links, which receive copies.
//! - `low`, `high`: each heartbeat grafts or prunes back to `degree` if outside these bounds.
//! - `lazy`: how many other neighbours get an announcement of the last three heartbeats' messages.
//! - `heartbeat`: the interval between heartbeats.
//! - `large`: how medium payloads travel. `auto` leaves it to the node, `push` sends them whole on
//!   every mesh link, and `idontwant` skips the links that have declined (specification 1.2).
//!
//! To *graft* a link is to add it to the mesh, and to *prune* it is to remove it. An *announcement*
//! names messages by id, and a node requests those that it lacks. Coverage is probabilistic;
//! docs/study/strategies.md lists the differences from the specification.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use idontwant::{DECLINED_BYTES_MIN, Declines, IDONTWANT};

use super::{
    About, Context, CopyKind, Factory, LinkId, Message, MessageId, Monotonic, Rounds, Signal,
    SignalKind, Strategy,
};

mod idontwant;

/// How medium payloads travel; the values of the `large` parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Large {
    Fetch,
    Push,
    PushUnlessDeclined,
}

const LARGE: [(&str, Large); 3] =
    [("auto", Large::Fetch), ("push", Large::Push), ("idontwant", Large::PushUnlessDeclined)];

/// All defaults are those of the specification: D, D_low, D_high, D_lazy, heartbeat_interval.
pub(super) fn factory() -> Factory {
    let summary = "forward to mesh neighbours, and announce to the others (gossipsub)";
    Factory::new("mesh", summary, |settings| {
        let ms = Duration::from_millis;
        let degree = settings.about("mesh neighbours to aim for").integer("degree", 6, 1..=1_000);
        Mesh {
            degree: degree as usize,
            // Unless low <= degree <= high, heartbeats would graft and prune in turn.
            low: settings.about("with fewer, a node grafts links").integer_clamped(
                "low",
                4,
                1..=1_000,
                1..=degree,
            ) as usize,
            high: settings.about("with more, a node prunes links").integer_clamped(
                "high",
                12,
                1..=1_000,
                degree..=1_000,
            ) as usize,
            lazy: settings.about("other neighbours to announce to").integer("lazy", 6, 0..=1_000)
                as usize,
            heartbeats: Rounds::starting_at_once(
                settings.about("time between announcements").duration(
                    "heartbeat",
                    ms(1_000),
                    ms(10)..=ms(60_000),
                ),
                settings.round_phase(),
            ),
            large: settings.about("how medium payloads travel").choice("large", LARGE),
            declines: Declines::default(),
            has_started: false,
            forms_at: None,
            members: BTreeSet::new(),
            pruned: BTreeMap::new(),
            recent: VecDeque::from([Vec::new()]),
            requested: BTreeSet::new(),
        }
    })
}

/// A node with more links than `degree` first grafts at a random time within this. If all nodes
/// grafted at once, each would add its neighbours' grafts to its own, and have nearly twice `degree`.
const FORMS_WITHIN: Duration = Duration::from_secs(1);
/// The number of heartbeats for which a message is announced (`mcache_gossip`).
const ANNOUNCED_FOR: usize = 3;
/// The number of heartbeats for which a pruned link is not grafted (the prune backoff of one
/// minute).
const PRUNED_FOR: u32 = 60;
/// The maximum messages announced, and requested, per heartbeat (`max_ihave_length`).
const ANNOUNCED_MAX: usize = 5_000;
/// Each heartbeat announces to at least 1/4 of the neighbours outside the mesh (`GossipFactor`).
const ANNOUNCE_DIVISOR: usize = 4;

#[derive(Debug)]
struct Mesh {
    degree: usize,
    low: usize,
    high: usize,
    lazy: usize,
    heartbeats: Rounds,
    large: Large,
    declines: Declines,
    has_started: bool,
    /// When the node first grafts, while it waits for that; see [`FORMS_WITHIN`].
    forms_at: Option<Monotonic>,
    /// The links that get copies.
    members: BTreeSet<LinkId>,
    /// Pruned links, and when each may be grafted again.
    pruned: BTreeMap<LinkId, Monotonic>,
    /// The messages of each recent heartbeat, oldest first.
    recent: VecDeque<Vec<MessageId>>,
    /// The announced messages requested since the last heartbeat.
    requested: BTreeSet<MessageId>,
}

impl Mesh {
    /// Adds random links until the mesh has `degree` links, and returns the new ones.
    fn graft(&mut self, cx: &mut Context<'_>) -> Vec<LinkId> {
        let missing = self.degree.saturating_sub(self.members.len());
        let now = cx.now().monotonic;
        let candidates = cx.links().filter(|link| {
            !self.members.contains(link) && self.pruned.get(link).is_none_or(|until| *until <= now)
        });
        let new = cx.rng().sample(candidates, missing);
        self.members.extend(&new);
        new
    }

    /// Grafts or prunes links if the mesh is outside its bounds.
    fn resize(&mut self, cx: &mut Context<'_>) {
        self.members.retain(|link| cx.has_link(*link));
        if self.members.len() < self.low {
            for link in self.graft(cx) {
                cx.signal_list(link, SignalKind::GRAFT, &[]);
            }
        } else if self.members.len() > self.high {
            let excess = self.members.len() - self.degree;
            for link in cx.rng().sample(self.members.iter().copied(), excess) {
                self.prune(link, cx.now().monotonic);
                cx.signal_list(link, SignalKind::PRUNE, &[]);
            }
        }
    }

    fn relay(&mut self, cx: &mut Context<'_>, message: &Message<'_>, from: Option<LinkId>) {
        let id = message.id();
        // A message does not wait for the mesh to form, or for a heartbeat to replace its last link.
        let is_unformed = self.forms_at.take().is_some() && self.members.len() < self.low;
        if is_unformed || !cx.links().any(|link| self.members.contains(&link)) {
            for link in self.graft(cx) {
                cx.signal(link, SignalKind::GRAFT, id);
            }
        }

        let onward = cx.links().filter(|link| self.members.contains(link) && Some(*link) != from);
        let is_large = message.payload_bytes() >= DECLINED_BYTES_MIN;
        if self.large == Large::PushUnlessDeclined && is_large && from.is_some() {
            self.declines.relay(cx, id, onward);
        } else {
            onward.for_each(|link| cx.send_copy(link, id));
        }

        if let Some(recent) = self.recent.back_mut() {
            recent.push(id);
        }
    }

    fn prune(&mut self, link: LinkId, now: Monotonic) {
        self.members.remove(&link);
        self.pruned.insert(link, now + self.heartbeats.length() * PRUNED_FOR);
    }

    /// Announces the recent messages to some neighbours outside the mesh.
    fn announce(&mut self, cx: &mut Context<'_>) {
        let newest = self.recent.iter().rev().take(ANNOUNCED_FOR).flatten();
        let recent: Vec<About> = newest.take(ANNOUNCED_MAX).copied().map(About::from).collect();
        let others: Vec<LinkId> = cx.links().filter(|link| !self.members.contains(link)).collect();
        let amount = self.lazy.max(others.len() / ANNOUNCE_DIVISOR);
        for link in cx.rng().sample(others, amount) {
            if !recent.is_empty() {
                cx.signal_list(link, SignalKind::ANNOUNCE, &recent);
            }
        }
        self.recent.push_back(Vec::new());
        // Keep one more heartbeat, so that the last announcements can be answered.
        if self.recent.len() > ANNOUNCED_FOR + 1 {
            self.recent.pop_front();
        }
    }
}

impl Strategy for Mesh {
    fn on_publish(&mut self, cx: &mut Context<'_>, message: &Message<'_>) {
        self.relay(cx, message, None);
    }

    fn on_copy(
        &mut self,
        cx: &mut Context<'_>,
        message: &Message<'_>,
        from: LinkId,
        kind: CopyKind,
    ) {
        if kind == CopyKind::First {
            self.relay(cx, message, Some(from));
        }
    }

    fn on_signal(&mut self, cx: &mut Context<'_>, from: LinkId, signal: &Signal<'_>) {
        let now = cx.now().monotonic;
        match signal.kind() {
            SignalKind::GRAFT => {
                let is_pruned = self.pruned.get(&from).is_some_and(|until| *until > now);
                let is_full = self.members.len() >= self.high && !self.members.contains(&from);
                if is_pruned || is_full {
                    cx.signal_list(from, SignalKind::PRUNE, &[]);
                } else {
                    self.members.insert(from);
                }
            }
            SignalKind::PRUNE => self.prune(from, now),
            SignalKind::ANNOUNCE => {
                for id in signal.ids() {
                    if !cx.is_known(id)
                        && self.requested.len() < ANNOUNCED_MAX
                        && self.requested.insert(id)
                    {
                        cx.signal(from, SignalKind::REQUEST, id);
                    }
                }
            }
            SignalKind::REQUEST => signal.ids().for_each(|id| cx.send_copy(from, id)),
            IDONTWANT => signal.ids().for_each(|id| self.declines.on_declined(id, from)),
            _ => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_>) {
        self.declines.send_due(cx);

        let now = cx.now().monotonic;
        if !self.has_started && cx.links().len() > self.degree {
            self.forms_at = Some(now + cx.rng().duration_below(FORMS_WITHIN));
        }
        self.has_started = true;
        if self.forms_at.take_if(|at| *at <= now).is_some() {
            self.resize(cx);
        }

        if !self.heartbeats.begin(cx) {
            return;
        }

        self.declines.on_heartbeat();
        self.requested.clear();
        self.pruned.retain(|_, until| *until > now);

        if self.forms_at.is_none() {
            self.resize(cx);
        }
        self.announce(cx);
        self.heartbeats.repeat(cx);
    }

    fn deadline(&self) -> Option<Monotonic> {
        [self.heartbeats.deadline(), self.declines.deadline(), self.forms_at]
            .into_iter()
            .flatten()
            .min()
    }

    fn is_spreading(&self) -> bool {
        self.recent.iter().any(|recent| !recent.is_empty())
    }

    fn max_delay(&self) -> Duration {
        self.heartbeats.length() * (ANNOUNCED_FOR as u32 + 1)
    }

    fn is_eager(&self, _id: MessageId, link: LinkId) -> bool {
        self.members.contains(&link)
    }

    fn pushes_payloads(&self) -> bool {
        self.large != Large::Fetch
    }
}

#[cfg(test)]
mod tests {
    use super::super::ideal::{IdealNetwork, complete};

    #[test]
    #[ignore = "slow"]
    fn reaches_all_with_bounded_copies() {
        let mut network = IdealNetwork::new("mesh", &complete(200), 1);
        for origin in 0..20 {
            let outcome = network.spread(origin, 1);
            assert_eq!(outcome.reached, 200);
            // A node has 4 to 12 mesh links, and sends on all but the one that the message came
            // from.
            println!("{} copies", outcome.copies);
            assert!((200 * 3..=200 * 11 + 1).contains(&outcome.copies), "{}", outcome.copies);
        }
    }

    /// Gossipsub 1.1, "Adaptive Gossip Dissemination": three rounds of announcements to a quarter
    /// of the peers reach each with probability 1 - (3/4)^3.
    #[test]
    fn hub_coverage_matches_specification() {
        const LEAVES: u32 = 199;
        let hub = (1..=LEAVES).collect();
        let star: Vec<Vec<u32>> = [hub].into_iter().chain((0..LEAVES).map(|_| vec![0])).collect();
        let mut network = IdealNetwork::new("mesh", &star, 1);
        let reached: usize = (0..40).map(|_| network.spread(0, 1).reached - 1).sum();
        let coverage = reached as f64 / 40.0 / f64::from(LEAVES);
        // The 6 to 12 leaves in the mesh get every message.
        assert!((0.57..0.62).contains(&coverage), "{coverage}");
    }

    /// On a ring, every link is in the mesh. The origin sends two copies, and each of the other 29
    /// nodes sends one.
    #[test]
    fn low_degree_behaves_like_flood() {
        let ring: Vec<Vec<u32>> = (0..30).map(|n| vec![(n + 29) % 30, (n + 1) % 30]).collect();
        let outcome = IdealNetwork::new("mesh", &ring, 1).spread(0, 1);
        assert_eq!((outcome.reached, outcome.copies), (30, 31));
    }
}

//! `tree:roots=separate`: one tree per sender, which stays settled while messages overlap.
//!
//! Under the paper's rules, two messages that arrive first over different links get both pruned.
//! These rules replace them:
//!
//! 1. **A node keeps one parent per sender:** the link of the first copy. It prunes every other link
//!    that carries a copy, and never its parent.
//! 2. **Only a graft changes the parent,** if an announced message is overdue and the parent is silent,
//!    or far behind. Grafts in quick succession back off. This also breaks a cycle of parents.
//! 3. **An announcement stands for all of its sender's messages up to its id,** so a stream needs only
//!    one now and then.
//!
//! By the third rule, a node fetches earlier messages even with repair off, and a trace shows
//! announcements only for some messages. A sender floods for its first RTT, and again once its tree
//! has been displaced by more recent ones.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::timeouts::GraftTimeouts;
use super::{GRAFT_AND_REQUEST, TREES_MAX};
use crate::broadcast::strategy::{
    About, Context, CopyKind, LinkId, Message, MessageId, Monotonic, Signal, SignalKind, Strategy,
};
use crate::ids::Origin;
use crate::time::timers::Due;

/// The most announcements of one sender on one link, per graft timeout.
const ANNOUNCEMENTS: u32 = 5;
/// A parent that keeps sending is replaced if it lags by this much more than the graft timeout.
const LAG_MAX: Duration = Duration::from_secs(2);
/// Both waits double with each graft, up to this many times, until none was needed for `CALM_TIME`.
const DOUBLINGS_MAX: u32 = 3;
const CALM_TIME: Duration = Duration::from_secs(10);
/// A sender's stream is expected from a busy parent for this long after its last sign.
const EXPECTED_FOR: Duration = Duration::from_secs(5);
/// The value of a graft signal that requests the messages after its own, which were not announced yet.
const GRAFT_AND_CONTINUE: u32 = 2;
/// The most messages that are requested at a time, and that one scan looks up.
const REQUESTED_MAX: usize = 128;
const SCANNED_MAX: usize = 4_096;

#[derive(Debug)]
pub(super) struct SenderTrees {
    prune_after: u32,
    timeouts: GraftTimeouts,
    optimisation: u32,
    trees: BTreeMap<Origin, Tree>,
    peers: BTreeMap<LinkId, Peer>,
    /// The senders that may have more to announce, and when they next may.
    unannounced: BTreeSet<Origin>,
    announce_at: Monotonic,
    /// The earliest deadline of a [`Wait`].
    due: Due,
}

/// What is known about a link, for all senders.
#[derive(Debug, Default)]
struct Peer {
    /// When it last delivered a copy as a parent, and when it was last told that it is one.
    heard_at: Option<Monotonic>,
    told_at: Option<Monotonic>,
    announced_at: Monotonic,
    /// Whether it has said the same or pruned the link, which a node that still floods never does.
    has_one_parent: bool,
}

/// This node's place in one sender's tree. Messages are named by their sequence numbers.
#[derive(Debug, Default)]
struct Tree {
    parent: Option<LinkId>,
    /// The highest message that has come from a parent.
    from_parent: u64,
    /// When a parent last delivered a lower one.
    filled_at: Option<Monotonic>,
    /// The links whose other ends have pruned them.
    lazy: BTreeSet<LinkId>,
    /// Those of them that have yet to get the latest announcement.
    uninformed: Vec<LinkId>,
    /// The copies on each other link since it was last pruned.
    surplus: BTreeMap<LinkId, u32>,
    /// The highest message that has arrived, its hop count, and the highest that was announced.
    latest: u64,
    hops: u32,
    announced: u64,
    /// The messages up to this one have arrived, or are left to repair.
    settled: u64,
    /// The latest announcement on each link that is ahead of this node, by who was first.
    announcers: Vec<(LinkId, About)>,
    wait: Option<Wait>,
    doublings: u32,
    grafted_at: Monotonic,
    used_at: Monotonic,
}

/// The wait for the messages that had been announced at one time.
#[derive(Clone, Copy, Debug)]
struct Wait {
    up_to: u64,
    since: Monotonic,
    due: Monotonic,
    /// The rounds of requests since the first missing message last changed.
    requests: usize,
}

impl SenderTrees {
    pub(super) fn new(prune_after: u32, timeouts: GraftTimeouts, optimisation: u32) -> Self {
        Self {
            prune_after,
            timeouts,
            optimisation,
            trees: BTreeMap::new(),
            peers: BTreeMap::new(),
            unannounced: BTreeSet::new(),
            announce_at: Monotonic(0),
            due: Due::default(),
        }
    }

    /// Returns a message's tree. A new one floods, and may displace the least recently used.
    fn tree(&mut self, cx: &Context<'_>, id: MessageId) -> &mut Tree {
        self.timeouts.rtt = cx.rtt;
        if self.trees.len() >= TREES_MAX
            && !self.trees.contains_key(&id.origin)
            && let Some((&oldest, _)) = self.trees.iter().min_by_key(|(_, tree)| tree.used_at)
        {
            self.trees.remove(&oldest);
            self.unannounced.remove(&oldest);
        }
        let new = || Tree { settled: id.sequence.saturating_sub(1), ..Tree::default() };
        let tree = self.trees.entry(id.origin).or_insert_with(new);
        tree.used_at = cx.now().monotonic;
        tree
    }

    fn peer(&mut self, cx: &Context<'_>, link: LinkId) -> &mut Peer {
        if !self.peers.contains_key(&link) {
            self.peers.retain(|link, _| cx.has_link(*link));
        }
        self.peers.entry(link).or_default()
    }

    /// Relays a new message, or a run that begins with it.
    fn relay(&mut self, cx: &mut Context<'_>, message: &Message<'_>, from: Option<LinkId>) {
        let id = message.id();
        let tree = self.tree(cx, id);
        for link in cx.links().filter(|link| Some(*link) != from && !tree.lazy.contains(link)) {
            cx.send_copy(link, id);
        }
        if tree.latest == 0 {
            tree.settled = tree.settled.min(id.sequence - 1);
        }
        tree.latest = tree.latest.max(id.sequence);
        tree.hops = message.hops();
        if !tree.lazy.is_empty() {
            self.unannounced.insert(id.origin);
            self.announce_at = self.announce_at.max(cx.now().monotonic);
        }
    }

    fn announce(&mut self, cx: &mut Context<'_>) {
        let now = cx.now().monotonic;
        self.announce_at = now + self.timeouts.first() / ANNOUNCEMENTS;

        for origin in std::mem::take(&mut self.unannounced) {
            let Some(tree) = self.trees.get_mut(&origin) else { continue };
            // The handlers see only the first message of a run.
            tree.latest +=
                ids_after(origin, tree.latest).take_while(|id| cx.is_stored(*id)).count() as u64;
            if std::mem::replace(&mut tree.announced, tree.latest) < tree.latest {
                tree.lazy.retain(|link| cx.has_link(*link));
                tree.uninformed = tree.lazy.iter().copied().collect();
            }

            let about = About { id: MessageId { origin, sequence: tree.latest }, value: tree.hops };
            tree.uninformed.retain(|link| {
                let Some(peer) = self.peers.get_mut(link).filter(|_| tree.lazy.contains(link))
                else {
                    return false;
                };

                // On a link with a queue, more than two per RTT would only lengthen it.
                let rtt =
                    cx.sessions.zip(cx.peer(*link)).and_then(|(all, to)| all.rtt(to).smoothed());
                let pause = now.since(peer.announced_at);
                let is_due = pause.is_zero() || pause >= rtt.unwrap_or_default() / 2;
                if is_due {
                    peer.announced_at = now;
                    cx.signal(*link, SignalKind::ANNOUNCE, about);
                }
                !is_due
            });

            self.unannounced.extend((!tree.uninformed.is_empty()).then_some(origin));
        }
    }

    fn on_announcement(&mut self, cx: &mut Context<'_>, from: LinkId, about: About) {
        let optimisation = self.optimisation;
        let timeout = self.timeouts.first();
        let tree = self.tree(cx, about.id);

        let is_shorter = optimisation > 0
            && about.value.saturating_add(1 + optimisation) <= tree.hops
            && cx.now().monotonic.since(tree.grafted_at) >= timeout
            && !cx.is_known(about.id);
        if is_shorter {
            let id = MessageId { sequence: tree.latest, ..about.id };
            tree.graft(cx, from, About { id, value: GRAFT_AND_CONTINUE });
            tree.grafted_at = cx.now().monotonic;
        } else if tree.parent == Some(from) {
            // It has missed a graft.
            tree.graft(cx, from, about.id.into());
        }

        match tree.announcers.iter_mut().find(|(link, _)| *link == from) {
            Some((_, latest)) => *latest = about.max(*latest),
            None => tree.announcers.push((from, about)),
        }

        if let Some(wait) = tree.update_wait(cx, about.id.origin, timeout) {
            self.due.at(wait.due);
        }
    }
}

/// Iterates over the next ids of a sender.
fn ids_after(origin: Origin, last: u64) -> impl Iterator<Item = MessageId> {
    (last..u64::MAX).take(SCANNED_MAX).map(move |before| MessageId { origin, sequence: before + 1 })
}

impl Tree {
    /// Ends the wait if its messages have arrived, and begins one for any that were announced since.
    fn update_wait(&mut self, cx: &Context<'_>, origin: Origin, timeout: Duration) -> Option<Wait> {
        let arrived = ids_after(origin, self.settled).take_while(|id| cx.is_known(*id)).count();
        self.settled += arrived as u64;
        if let Some(wait) = self.wait.as_mut().filter(|_| arrived > 0) {
            wait.requests = 0;
        }
        self.announcers
            .retain(|(link, about)| about.id.sequence > self.settled && cx.has_link(*link));
        self.wait.take_if(|wait| wait.up_to <= self.settled || self.announcers.is_empty());
        let up_to = self.announcers.iter().map(|(_, about)| about.id.sequence).max()?;
        let since = cx.now().monotonic;
        Some(*self.wait.get_or_insert(Wait { up_to, since, due: since + timeout, requests: 0 }))
    }

    /// Handles an overdue wait, given for how long the parent has delivered nothing.
    fn on_overdue(
        &mut self,
        cx: &mut Context<'_>,
        mut wait: Wait,
        silence: Duration,
        timeouts: &GraftTimeouts,
    ) {
        let now = cx.now().monotonic;
        let (link, About { id: announced, .. }) =
            self.announcers[wait.requests % self.announcers.len()];

        if wait.since.since(self.grafted_at) >= CALM_TIME {
            self.doublings = 0;
        }
        let patience = timeouts.first() * (1 << self.doublings);
        let lag = now.since(wait.since.max(self.grafted_at));
        let needs_graft = self.from_parent < wait.up_to
            && (silence.min(lag) >= patience || lag >= patience + LAG_MAX * (1 << self.doublings));

        if cx.repairs && !needs_graft {
            self.settled = self.settled.max(self.from_parent);
            self.wait = Some(Wait { due: now + timeouts.retry(), ..wait });
            return;
        }

        // Later messages are in the parent's queue, unless it had them before a graft.
        let has_grafted = needs_graft || self.grafted_at >= wait.since;
        let last = if has_grafted { wait.up_to } else { wait.up_to.min(self.from_parent) };
        if wait.requests > self.announcers.len() {
            self.settled = self.settled.max(last.min(self.latest));
            self.announcers.retain(|(_, about)| about.id.sequence > last);
            self.wait = Some(Wait { due: now + timeouts.retry(), requests: 0, ..wait });
            return;
        }

        let last = if needs_graft { announced.sequence } else { last.min(announced.sequence) };
        let ids = ids_after(announced.origin, self.settled).take_while(|id| id.sequence <= last);
        let missing = Vec::from_iter(ids.filter(|id| !cx.is_known(*id)).take(REQUESTED_MAX));
        if needs_graft && !missing.is_empty() {
            self.graft(cx, link, About { id: announced, value: GRAFT_AND_CONTINUE });
            self.grafted_at = now;
            self.doublings = DOUBLINGS_MAX.min(self.doublings + 1);
        }

        let kind = if self.parent == Some(link) { SignalKind::GRAFT } else { SignalKind::REQUEST };
        // If the parent keeps sending, this node's own link may be full, and only repair has a window.
        let count = if cx.repairs && silence < patience { 0 } else { missing.len() };
        missing[..count]
            .iter()
            .for_each(|&id| cx.signal(link, kind, About { id, value: GRAFT_AND_REQUEST }));

        wait.requests += usize::from(!missing.is_empty());
        self.wait = Some(Wait { due: now + timeouts.retry(), ..wait });
    }

    fn graft(&mut self, cx: &mut Context<'_>, link: LinkId, about: About) {
        if let Some(former) = self.parent.replace(link).filter(|former| *former != link) {
            cx.signal(former, SignalKind::PRUNE, about.id);
        }
        cx.signal(link, SignalKind::GRAFT, about);
    }
}

impl Strategy for SenderTrees {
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

        let prune_after = self.prune_after;
        let tree = self.tree(cx, message.id());
        if kind == CopyKind::First && !tree.parent.is_some_and(|parent| cx.has_link(parent)) {
            tree.parent = Some(from);
        }

        if tree.parent == Some(from) {
            if kind == CopyKind::First && message.id().sequence < tree.from_parent {
                tree.filled_at = Some(cx.now().monotonic);
            }
            tree.from_parent = tree.from_parent.max(message.id().sequence);

            let now = cx.now().monotonic;
            let peer = self.peer(cx, from);
            peer.heard_at = Some(now);
            if peer.told_at.is_none_or(|at| now.since(at) >= LAG_MAX) {
                peer.told_at = Some(now);
                cx.signal_list(from, SignalKind::NEWS, &[message.id().into()]);
            }
            return;
        }

        let surplus = tree.surplus.entry(from).or_default();
        *surplus += 1;
        if *surplus >= prune_after {
            tree.surplus.retain(|link, _| *link != from && cx.has_link(*link));
            // Unlike `signal`, this is not repeated for each message of a run.
            cx.signal_list(from, SignalKind::PRUNE, &[message.id().into()]);
        }
    }

    fn on_signal(&mut self, cx: &mut Context<'_>, from: LinkId, signal: &Signal<'_>) {
        if matches!(signal.kind(), SignalKind::NEWS | SignalKind::PRUNE) {
            self.peer(cx, from).has_one_parent = true;
        }

        for about in signal.about() {
            match signal.kind() {
                SignalKind::PRUNE => _ = self.tree(cx, about.id).lazy.insert(from),
                SignalKind::GRAFT => {
                    self.tree(cx, about.id).lazy.remove(&from);
                    if about.value == GRAFT_AND_REQUEST {
                        cx.send_copy(from, about.id);
                    } else if about.value == GRAFT_AND_CONTINUE {
                        let later = ids_after(about.id.origin, about.id.sequence);
                        later.take(REQUESTED_MAX).for_each(|id| cx.send_copy(from, id));
                    }
                }
                SignalKind::REQUEST => cx.send_copy(from, about.id),
                SignalKind::ANNOUNCE => self.on_announcement(cx, from, *about),
                _ => {}
            }
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_>) {
        let now = cx.now().monotonic;
        if !self.unannounced.is_empty() && self.announce_at <= now {
            self.announce(cx);
        }

        if !self.due.take_if_due(now) {
            return;
        }

        for (origin, tree) in self.trees.iter_mut().filter(|(_, tree)| tree.wait.is_some()) {
            let wait = tree.update_wait(cx, *origin, self.timeouts.first());
            if let Some(wait) = wait.filter(|wait| wait.due <= now) {
                let heard_at = tree.parent.and_then(|parent| self.peers.get(&parent)?.heard_at);
                let silence = heard_at.map_or(Duration::MAX, |at| now.since(at));
                tree.on_overdue(cx, wait, silence, &self.timeouts);
            }
            tree.wait.inspect(|wait| self.due.at(wait.due));
        }
    }

    fn deadline(&self) -> Option<Monotonic> {
        let announce_at = (!self.unannounced.is_empty()).then_some(self.announce_at);
        Monotonic::earliest([announce_at, self.due.earliest()])
    }

    fn is_eager(&self, id: MessageId, link: LinkId) -> bool {
        self.trees.get(&id.origin).is_none_or(|tree| !tree.lazy.contains(&link))
    }

    fn is_coming(&self, last: MessageId, offered_on: LinkId, now: Monotonic) -> bool {
        // The parent passes on all that it gets, but what it has skipped must be requested.
        let is_expected = |tree: &&Tree| {
            let fills_holes = tree.filled_at.is_some_and(|at| now.since(at) < LAG_MAX);
            tree.parent != Some(offered_on) && (last.sequence > tree.from_parent || fills_holes)
        };
        let tree = self.trees.get(&last.origin).filter(is_expected);
        let parent = tree.and_then(|tree| tree.parent);
        let heard_at = parent.and_then(|parent| self.peers.get(&parent)?.heard_at);
        heard_at.is_some_and(|at| now.since(at) < LAG_MAX)
            && tree.is_some_and(|tree| now.since(tree.used_at) < EXPECTED_FOR)
    }

    fn has_one_parent(&self) -> bool {
        true
    }

    fn peer_has_one_parent(&self, link: LinkId) -> bool {
        self.peers.get(&link).is_some_and(|peer| peer.has_one_parent)
    }

    fn takes_runs(&self) -> bool {
        true
    }

    fn learns_routes(&self) -> bool {
        true
    }

    fn is_spreading(&self) -> bool {
        self.deadline().is_some()
    }

    fn max_delay(&self) -> Duration {
        self.timeouts.stream_recovery_time()
    }
}

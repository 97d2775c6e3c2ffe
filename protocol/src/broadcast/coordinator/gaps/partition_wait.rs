//! **A gap waits while a member that may hold the message is unreachable,** be it only the sender.
//!
//! A node cannot tell a crash from a partition, so it presumes a partition. The gap is postponed until
//! the absent members are back or forgotten, plus one gap timeout for the search, within
//! [`NodeOptions::partition_wait`](crate::NodeOptions).
//!
//! A reachable sender answers for its messages, so no other member matters then. The member table
//! may be out of date, so a sender that is no neighbour has to show that by answering a probe. A
//! sender that has ended cannot answer. Its last search begins when that probe would be due, which
//! leaves time for the news that a replica is unreachable.
//!
//! Once a whole search has failed while members are absent, the node stops searching, and relies on
//! anti-entropy until one returns. A node that has no member table does not know who is absent, and
//! postpones nothing.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::time::Duration;

use crate::broadcast::Broadcast;
use crate::broadcast::coordinator::delivery::GAP_NEIGHBOURS_MAX;
use crate::broadcast::ledger::{Ledger, QuietSender};
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::set::IdRange;
use crate::ids::{MessageId, NodeId, Origin, PeerAddr};
use crate::report::PartitionWait;
use crate::time::Monotonic;

/// By default, a node waits this many gap timeouts for a partition to heal, or for a neighbour.
pub(in crate::broadcast) const TIMEOUTS_DEFAULT: u32 = 60;
/// A wait is reported after this many gap timeouts, which any missing message may take.
pub(in crate::broadcast) const UNREPORTED_TIMEOUTS: u32 = 2;
/// The most absent members besides the sender that one wait remembers. One is enough to continue it.
const ABSENT_MAX: usize = 32;

/// What membership and the member table know about other members.
pub(crate) trait Reachability {
    fn presence(&self, node: NodeId) -> Presence;
    /// Whether the table has no other start of this sender's node.
    fn is_current(&self, origin: Origin) -> bool;
    fn address(&self, node: NodeId) -> Option<PeerAddr>;
    /// The members that are unreachable, and since when.
    fn unreachable(&self) -> Vec<(NodeId, Monotonic)>;
    /// The other members that have not ended. Some may have left.
    fn others(&self) -> Vec<NodeId>;
    /// Whether any other member is alive or missing.
    fn has_other_members(&self) -> bool;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    /// It is this node or a live neighbour.
    Linked,
    /// It is listed as alive, which may be out of date.
    Listed,
    /// Since this time, it has had a verdict, or this node's link to it has not worked.
    Unreachable(Monotonic),
    /// It stopped cleanly at this time. Its memory is gone, but it may return with its history.
    Left(Monotonic),
    /// It was replaced, or an operator has removed it.
    Ended,
    /// Its record has expired, or never arrived.
    Unknown,
}

impl Presence {
    pub(crate) fn is_reachable(self) -> bool {
        matches!(self, Self::Linked | Self::Listed)
    }
}

impl Broadcast {
    /// Returns the longest wait through a partition, which is zero if that is turned off.
    pub(in crate::broadcast) fn partition_wait(&self, fx: &Effects) -> Duration {
        let configured = self.delivery_options().partition_wait;
        configured.unwrap_or_else(|| self.gap_timeout(fx).saturating_mul(TIMEOUTS_DEFAULT))
    }

    /// Begins and ends the waits. Call this in each round of the search.
    pub(super) fn update_partition_waits(
        &mut self,
        fx: &mut Effects,
        members: Option<&dyn Reachability>,
    ) {
        let times = Times {
            now: fx.now,
            gap_timeout: self.gap_timeout(fx),
            wait_max: self.partition_wait(fx),
        };
        let members = members.filter(|_| fx.config.spreading.repair && !times.wait_max.is_zero());

        let waits = &mut self.search.get_or_insert_default().partition_waits;
        let questions = waits.update(times, &self.store.ledger, members);
        fx.counters.partition_waits =
            waits.active.values().filter(|wait| wait.is_long).count() as u64;

        for sender in questions.probes {
            fx.send_to(sender, &Frame::Probe { on_behalf_of: None });
        }
        self.ask_for_dates(fx, questions.newly_postponed);
    }

    /// Notes that a peer has answered a probe, so the path to it works in both directions.
    pub(crate) fn on_probe_answered(&mut self, fx: &Effects, node: NodeId) {
        // A later start does not have the messages of the one that the table lists.
        let Some(incarnation) = fx.sessions.incarnation_of(node) else { return };
        let waits = self.search.as_mut().map(|search| &mut search.partition_waits);
        if let Some(answered_at) =
            waits.and_then(|waits| waits.probed.get_mut(&Origin { node, incarnation }))
        {
            *answered_at = Some(fx.now);
        }
    }

    /// The date of an evicted message ends its wait, but may have been lost. A request for the message
    /// brings it again.
    fn ask_for_dates(&self, fx: &mut Effects, ids: Vec<IdRange>) {
        for link in self.links.alive().take(GAP_NEIGHBOURS_MAX).filter(|_| !ids.is_empty()) {
            fx.send_ids(link.node, Frame::Want, ids.clone());
        }
    }

    /// Iterates over the long waits, without the names of their members.
    pub(crate) fn long_waits(&self, now: Monotonic) -> impl Iterator<Item = PartitionWait> {
        let waits = self.search.iter().flat_map(|search| &search.partition_waits.active);
        waits.filter(|(_, wait)| wait.is_long).map(move |(origin, wait)| wait.report(*origin, now))
    }

    /// Returns a long wait that no earlier call has returned.
    pub(crate) fn next_long_wait(&mut self, now: Monotonic) -> Option<PartitionWait> {
        let mut waits = self.search.as_mut()?.partition_waits.active.iter_mut();
        let (origin, wait) = waits.find(|(_, wait)| wait.is_long && !wait.is_reported)?;
        wait.is_reported = true;
        Some(wait.report(*origin, now))
    }

    /// Whether a whole search has failed, and only a member's return can bring a sender's messages.
    pub(super) fn is_parked(&self, origin: Origin) -> bool {
        self.wait_for(origin).is_some_and(|wait| wait.has_timed_out && !wait.absent.is_empty())
    }

    /// Whether a sender's messages would be a gap by now, if it were not for absent members.
    pub(crate) fn is_gap_postponed(&self, origin: Origin) -> bool {
        self.wait_for(origin).is_some_and(|wait| wait.has_timed_out)
    }

    fn wait_for(&self, origin: Origin) -> Option<&Wait> {
        self.search.as_ref()?.partition_waits.active.get(&origin)
    }
}

#[derive(Clone, Copy, Debug)]
struct Times {
    now: Monotonic,
    gap_timeout: Duration,
    wait_max: Duration,
}

/// The senders whose gaps are postponed.
#[derive(Debug, Default)]
pub(super) struct PartitionWaits {
    active: BTreeMap<Origin, Wait>,
    /// The waits of senders that count as supplied for now, as while this node has no neighbour. They
    /// still know who is absent, which the member table forgets after a few minutes.
    interrupted: BTreeMap<Origin, Wait>,
    /// The quiet senders that are listed as alive, and when each last answered a probe.
    probed: BTreeMap<Origin, Option<Monotonic>>,
}

/// What a round has to send.
#[derive(Default)]
struct Questions {
    /// The senders that have yet to show that they are reachable.
    probes: Vec<PeerAddr>,
    /// The first missing message of each sender whose gap has just become due, and is postponed.
    newly_postponed: Vec<IdRange>,
}

impl PartitionWaits {
    pub(super) fn postpones(&self, origin: Origin) -> bool {
        self.active.contains_key(&origin)
    }

    /// Whether this sender has answered a probe. A search has to ask it directly, because it may have
    /// lost its neighbours.
    pub(super) fn has_reached(&self, origin: Origin) -> bool {
        self.probed.get(&origin).is_some_and(Option::is_some)
    }

    fn update(
        &mut self,
        times: Times,
        ledger: &Ledger,
        members: Option<&dyn Reachability>,
    ) -> Questions {
        let mut waits = std::mem::take(&mut self.active);
        waits.append(&mut self.interrupted);
        let answers = std::mem::take(&mut self.probed);
        let mut questions = Questions::default();
        let Some(members) = members else { return questions };
        let unreachable = LazyCell::new(|| members.unreachable());

        for sender in ledger.quiet_senders() {
            let node = sender.origin.node;
            let presence = match members.presence(node) {
                Presence::Linked | Presence::Listed if !members.is_current(sender.origin) => {
                    Presence::Ended
                }
                Presence::Left(_) => Presence::Ended,
                presence => presence,
            };
            let mut silence = Silence { times, sender, presence };

            if presence == Presence::Listed && times.now >= silence.doubted_from() {
                let answered_at = answers.get(&sender.origin).copied().flatten();
                self.probed.insert(sender.origin, answered_at);
                if answered_at < Some(sender.since)
                    && let Some(address) = members.address(node)
                {
                    silence.presence = Presence::Unreachable(sender.since);
                    questions.probes.push(address);
                }
            }

            let mut wait = waits.remove(&sender.origin).unwrap_or_default();
            let had_absent = !wait.absent.is_empty();
            if silence.presence.is_reachable() {
                wait.absent.clear();
            } else {
                wait.drop_returned(times, members);
                wait.add_absent(&silence, &unreachable);
            }

            let has_just_timed_out = sender.has_timed_out && !wait.has_timed_out;
            if wait.goes_on(&silence, had_absent) {
                let first = MessageId { origin: sender.origin, sequence: sender.first };
                questions.newly_postponed.extend(has_just_timed_out.then(|| IdRange::one(first)));
                self.active.insert(sender.origin, wait);
            }
        }

        waits.retain(|origin, wait| {
            wait.drop_returned(times, members);
            !wait.absent.is_empty() && ledger.awaited(*origin, 1, u64::MAX).next().is_some()
        });
        self.interrupted = waits;

        questions
    }
}

#[derive(Debug, Default)]
struct Wait {
    /// The possible holders that have yet to return, and until when each is awaited.
    absent: BTreeMap<NodeId, Monotonic>,
    /// The end of the last search: one gap timeout after a possible holder was last known to be away.
    until: Monotonic,
    /// Whether the sender was a live neighbour in the last round, if there was one.
    was_linked: Option<bool>,
    has_timed_out: bool,
    /// Whether members are absent, and the wait has outlasted an ordinary one.
    is_long: bool,
    is_reported: bool,
}

impl Wait {
    /// A member is awaited from its loss, so a node that joins later waits no longer than the others.
    fn add_absent(&mut self, silence: &Silence, unreachable: &[(NodeId, Monotonic)]) {
        let Silence { times, sender, presence } = *silence;
        let others = unreachable.iter().copied().filter(|(node, _)| *node != sender.origin.node);
        let own = match presence {
            Presence::Unreachable(since) => Some((sender.origin.node, since)),
            _ => None,
        };

        for (node, lost_at) in own.into_iter().chain(others) {
            let deadline = lost_at.min(sender.since) + times.wait_max;
            if self.absent.len() <= ABSENT_MAX && times.now + times.gap_timeout < deadline {
                self.absent.entry(node).or_insert(deadline);
            }
        }
    }

    /// Also drops the members whose time is up. Its last gap timeout is left for the search.
    fn drop_returned(&mut self, times: Times, members: &dyn Reachability) {
        self.absent.retain(|node, deadline| {
            // The record of an absent member may expire meanwhile.
            matches!(members.presence(*node), Presence::Unreachable(_) | Presence::Unknown)
                && times.now + times.gap_timeout < *deadline
        });
    }

    /// Ends a round, and returns whether the gap is still postponed. `had_absent` is whether a member was
    /// absent in the last one, and so may have been until now.
    fn goes_on(&mut self, silence: &Silence, had_absent: bool) -> bool {
        let Silence { times, sender, presence } = *silence;
        let is_linked = presence == Presence::Linked;
        let has_sender_returned = self.was_linked.replace(is_linked) == Some(false) && is_linked;

        // The gap timer may have run out meanwhile, so whoever returns needs time to answer.
        if had_absent || !self.absent.is_empty() || has_sender_returned {
            self.until = times.now + times.gap_timeout;
        }
        if presence == Presence::Ended {
            self.until = self.until.max(silence.doubted_from() + times.gap_timeout);
        }

        let long_from = sender.since + times.gap_timeout.saturating_mul(UNREPORTED_TIMEOUTS);
        self.is_long = !self.absent.is_empty() && times.now >= long_from;
        self.has_timed_out = sender.has_timed_out;

        times.now < self.until.min(sender.since + times.wait_max)
    }

    fn report(&self, sender: Origin, now: Monotonic) -> PartitionWait {
        let mut absent = Vec::from_iter(self.absent.keys().copied());
        absent.sort_by_key(|node| *node != sender.node);
        let deadline = self.absent.values().copied().max().unwrap_or(now);
        PartitionWait { sender, absent, time_left: deadline.since(now), names: Vec::new() }
    }
}

/// A sender whose messages nobody supplies, and what is known of its node.
struct Silence {
    times: Times,
    sender: QuietSender,
    presence: Presence,
}

impl Silence {
    /// Returns when the sender comes into doubt. Most missing messages arrive long before.
    fn doubted_from(&self) -> Monotonic {
        self.sender.since + self.times.gap_timeout / 2
    }
}

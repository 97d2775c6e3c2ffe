//! Waits through a partition for a message that may have been confirmed.
//!
//! A confirmed message has at least two holders. If it goes missing as one member fails, it had no
//! other holder, and its gap is due. But if two or more members become unreachable *together*, they
//! may be running behind a partition. The gap is then postponed until they are back or forgotten, plus
//! one gap timeout for the search, within [`NodeOptions::partition_wait`](crate::NodeOptions).
//!
//! A node that has no member table cannot tell, and postpones nothing.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::time::Duration;

use crate::broadcast::Broadcast;
use crate::broadcast::ledger::{Ledger, QuietSender};
use crate::config::Timing;
use crate::effects::Effects;
use crate::ids::{NodeId, Origin};
use crate::report::PartitionWait;
use crate::time::Monotonic;

/// By default, a node waits this many gap timeouts for a partition to heal, or for a neighbour.
pub(super) const TIMEOUTS_DEFAULT: u32 = 60;
/// A wait is reported after this many gap timeouts, which any missing message may take.
const UNREPORTED_TIMEOUTS: u32 = 2;
/// The most absent members that one wait remembers. One is enough to continue it.
const ABSENT_MAX: usize = 32;
/// A failure that only the roll call or a cut link reveals takes up to this many detection times.
const SLOW_DETECTIONS: u32 = 4;
/// Members count as lost together if that was noticed within this many detection times. One fault
/// shows first on the node's own link, after `suspect-after`, and then in the verdicts of others.
const TOGETHER_DETECTIONS: f64 = 0.5;
/// A crash is listed within this many detection times of the silence: one, and a margin for the
/// offers that were still trusted and for the verdict's way. A later verdict points to a one-way
/// partition, whose other verdicts may be later still.
const CRASH_DETECTIONS: f64 = 1.5;

/// What membership and the member table know about other members.
pub(crate) trait Reachability {
    fn presence(&self, node: NodeId) -> Presence;
    /// Whether the table has no other start of this sender's node.
    fn is_current(&self, origin: Origin) -> bool;
    /// The members that are unreachable, and since when.
    fn unreachable(&self) -> Vec<(NodeId, Monotonic)>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    /// It is this node or a live neighbour.
    Linked,
    /// It is listed as alive, which may be out of date.
    Listed,
    /// It is listed as alive, but this node's link to it has not worked since this time.
    Unlinked(Monotonic),
    /// It has a verdict, which takes effect at this time.
    Failed(Monotonic),
    /// It has left, or was replaced.
    Ended,
    /// An operator has removed it.
    Forgotten,
    /// Its record has expired, or never arrived.
    Unknown,
}

impl Presence {
    pub(crate) fn unreachable_since(self) -> Option<Monotonic> {
        match self {
            Self::Unlinked(at) | Self::Failed(at) => Some(at),
            _ => None,
        }
    }

    /// Whether a member can be asked again, after it was in the state `before`.
    fn is_back(self, before: Self) -> bool {
        self == Self::Linked || (self == Self::Listed && before.unreachable_since().is_some())
    }

    /// Whether a member that was unreachable still is. Its record may expire meanwhile.
    fn is_still_absent(self) -> bool {
        self.unreachable_since().is_some() || self == Self::Unknown
    }
}

impl Broadcast {
    /// Returns the longest wait through a partition, which is zero if that is turned off.
    pub(super) fn partition_wait(&self, fx: &Effects) -> Duration {
        let configured = self.delivery.as_ref().and_then(|delivery| delivery.partition_wait);
        configured.unwrap_or_else(|| self.gap_timeout(fx).saturating_mul(TIMEOUTS_DEFAULT))
    }

    fn waits_for_partitions(&self, fx: &Effects) -> bool {
        fx.config.spreading.repair && !self.partition_wait(fx).is_zero()
    }

    /// Returns the gap timeout that the waits need, if a raised `suspect_after` has left the configured
    /// one too short. A lowered gap timeout alone is a choice of quick gaps.
    pub(crate) fn needed_gap_timeout(&self, fx: &Effects) -> Option<Duration> {
        let is_raised = fx.config.timing.suspect_after > Timing::default().suspect_after;
        let is_too_short = self.gap_timeout(fx) < detection_time(fx);
        (self.waits_for_partitions(fx) && is_raised && is_too_short).then(|| detection_time(fx))
    }

    /// Begins and ends the waits. Call this in each round of the search.
    pub(super) fn update_partition_waits(
        &mut self,
        fx: &mut Effects,
        members: Option<&dyn Reachability>,
    ) {
        let members = members.filter(|_| self.waits_for_partitions(fx));
        let times = Times {
            now: fx.now,
            gap_timeout: self.gap_timeout(fx),
            wait_max: self.partition_wait(fx),
            detection: detection_time(fx),
        };

        let waits = &mut self.search.get_or_insert_default().partition_waits;
        waits.update(times, &self.store.ledger, members);
        fx.counters.partition_waits =
            waits.active.values().filter(|wait| wait.is_long).count() as u64;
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
    pub(crate) fn is_parked(&self, origin: Origin) -> bool {
        let wait =
            self.search.as_ref().and_then(|search| search.partition_waits.active.get(&origin));
        wait.is_some_and(|wait| wait.has_timed_out && !wait.absent.is_empty())
    }
}

/// How long it takes until a neighbour's failure is listed: suspicion, the probes and the grace period.
fn detection_time(fx: &Effects) -> Duration {
    fx.config.timing.suspect_after * 5 / 2
}

#[derive(Clone, Copy, Debug)]
struct Times {
    now: Monotonic,
    gap_timeout: Duration,
    wait_max: Duration,
    detection: Duration,
}

/// The senders whose gaps are postponed.
#[derive(Debug, Default)]
pub(super) struct PartitionWaits {
    active: BTreeMap<Origin, Wait>,
    /// The waits of senders that count as supplied for now, as while this node has no neighbour. They
    /// still know who is absent, which the member table forgets after a few minutes.
    interrupted: BTreeMap<Origin, Wait>,
}

#[derive(Debug, Default)]
struct Wait {
    /// The possible holders besides the sender that have yet to return.
    absent: Vec<NodeId>,
    /// The end of the last search: one gap timeout after a possible holder was last known to be away.
    until: Monotonic,
    /// The sender's presence in the last round, if that round awaited verdicts.
    pending: Option<Presence>,
    /// When the sender became unreachable. A node that joins later waits no longer than the others.
    sender_lost_at: Option<Monotonic>,
    is_sender_absent: bool,
    /// When the wait ends at the latest, if members are absent.
    deadline: Monotonic,
    has_timed_out: bool,
    /// Whether members are absent, and the wait has outlasted an ordinary one.
    is_long: bool,
    is_reported: bool,
}

impl Wait {
    /// Takes in what this round knows. `unreachable` is listed only if it is needed.
    fn update(
        &mut self,
        silence: &Silence,
        members: &dyn Reachability,
        unreachable: &LazyCell<Vec<(NodeId, Monotonic)>, impl FnOnce() -> Vec<(NodeId, Monotonic)>>,
    ) {
        let Silence { times, sender, presence } = *silence;
        self.has_timed_out = sender.has_timed_out;
        self.is_sender_absent = presence.is_still_absent();
        self.sender_lost_at = presence.unreachable_since().or(self.sender_lost_at);
        self.deadline = silence.deadline(self.sender_lost_at);

        self.absent.retain(|node| members.presence(*node).is_still_absent());
        if !silence.may_be_partition(self.deadline) {
            self.absent.clear();
        } else if self.absent.is_empty() {
            self.absent = silence.lost_together(unreachable);
        }

        // The gap timer may have run out meanwhile, so whoever returns needs time to answer.
        let has_sender_returned = self.pending.is_some_and(|before| presence.is_back(before));
        if !self.absent.is_empty() || has_sender_returned {
            self.until = times.now + times.gap_timeout;
        }
        self.pending = silence.awaits_verdicts().then_some(presence);

        let long_from = sender.since + times.gap_timeout.saturating_mul(UNREPORTED_TIMEOUTS);
        self.is_long = !self.absent.is_empty() && times.now >= long_from;
    }

    fn report(&self, sender: Origin, now: Monotonic) -> PartitionWait {
        let senders_node = self.is_sender_absent.then_some(sender.node);
        let absent = senders_node.into_iter().chain(self.absent.iter().copied()).collect();
        PartitionWait { sender, absent, time_left: self.deadline.since(now), names: Vec::new() }
    }
}

impl PartitionWaits {
    pub(super) fn postpones(&self, origin: Origin) -> bool {
        self.active.contains_key(&origin)
    }

    fn update(&mut self, times: Times, ledger: &Ledger, members: Option<&dyn Reachability>) {
        let mut waits = std::mem::take(&mut self.active);
        waits.append(&mut self.interrupted);
        let Some(members) = members else { return };
        let unreachable = LazyCell::new(|| members.unreachable());

        for sender in ledger.quiet_senders() {
            let presence = match members.presence(sender.origin.node) {
                Presence::Linked | Presence::Listed if !members.is_current(sender.origin) => {
                    Presence::Ended
                }
                presence => presence,
            };

            let mut wait = waits.remove(&sender.origin).unwrap_or_default();
            wait.update(&Silence { times, sender, presence }, members, &unreachable);
            let is_needed = times.now < wait.until || wait.pending.is_some();
            if is_needed && times.now < sender.since + times.wait_max {
                self.active.insert(sender.origin, wait);
            }
        }

        waits.retain(|origin, wait| {
            wait.absent.retain(|node| members.presence(*node).is_still_absent());
            let is_awaited = ledger.awaited(*origin, 1, u64::MAX).next().is_some();
            is_awaited && !wait.absent.is_empty() && times.now < wait.deadline
        });
        self.interrupted = waits;
    }
}

/// A sender whose messages nobody supplies, and what is known of its node.
struct Silence {
    times: Times,
    sender: QuietSender,
    presence: Presence,
}

impl Silence {
    /// By this time, any failure that caused the silence is listed.
    fn verdicts_due(&self) -> Monotonic {
        self.sender.since + self.times.detection * SLOW_DETECTIONS
    }

    /// When the wait for absent members ends at the latest.
    fn deadline(&self, sender_lost_at: Option<Monotonic>) -> Monotonic {
        let began = sender_lost_at.map_or(self.sender.since, |at| at.min(self.sender.since));
        began + self.times.wait_max
    }

    /// The last gap timeout before the `deadline` is left for the search.
    fn may_be_partition(&self, deadline: Monotonic) -> bool {
        let Times { now, gap_timeout, .. } = self.times;
        let may_be_away = match self.presence {
            Presence::Linked | Presence::Forgotten => false,
            Presence::Listed => now < self.verdicts_due(),
            _ => true,
        };
        may_be_away && now + gap_timeout < deadline
    }

    /// Returns the members besides the sender that were lost with it, or as the silence began.
    fn lost_together(&self, unreachable: &[(NodeId, Monotonic)]) -> Vec<NodeId> {
        let together = self.times.detection.mul_f64(TOGETHER_DETECTIONS);
        let mut group = Vec::new();
        for &(node, at) in unreachable {
            // The node may have learned of the message only later.
            let is_with_sender = matches!(self.presence.unreachable_since(), Some(sender_at)
                if at.since(sender_at).max(sender_at.since(at)) <= together);
            if is_with_sender
                || (self.sender.since..=self.verdicts_due()).contains(&at.min(self.times.now))
            {
                group.push(node);
            }
        }
        if group.len() < 2 {
            return Vec::new();
        }

        group.into_iter().filter(|node| *node != self.sender.origin.node).take(ABSENT_MAX).collect()
    }

    /// A reachable sender would have answered, so its verdict is on the way, and others may come with
    /// it. A timeout below the detection time asks for gaps that do not wait for verdicts.
    fn awaits_verdicts(&self) -> bool {
        let Times { now, gap_timeout, detection, .. } = self.times;
        let may_be_pending = match self.presence {
            // A reachable sender is silent too about the messages that it has forgotten.
            Presence::Listed => !self.sender.may_be_forgotten,
            Presence::Unlinked(_) => true,
            Presence::Failed(at) => {
                now <= at || at > self.sender.since + detection.mul_f64(CRASH_DETECTIONS)
            }
            _ => false,
        };
        may_be_pending && gap_timeout >= detection && now < self.verdicts_due()
    }
}

//! Turns the state of a member table into events.
//!
//! The node queues nothing for a reader. The reader keeps its own copy of the table, and events are
//! the difference between that copy and the entries that have changed since.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Event, EventKind, Member, State};
use crate::ids::NodeId;

/// How long a member waits for the departure of another with its name or address. This is twice the
/// time in which a crash is reported by default. Names need not be unique, so the wait has to end.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// What a reader has seen of a member table; see
/// [`Node::member_events`](crate::Node::member_events).
///
/// A new follower first gets the live members as [`EventKind::Joined`]. A follower can also be
/// reused after the node restarts, and then gets only the net change.
#[derive(Clone, Debug, Default)]
pub struct Follower {
    /// The members that were reported as joined, and not yet as forgotten.
    members: BTreeMap<NodeId, Member>,
    /// The live members whose name or address has yet to be reported, and since when.
    waiting: BTreeMap<NodeId, (Member, Duration)>,
    cursor: Cursor,
}

/// A position in the history of one table. Not a stable API.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    /// Identifies the table. It changes when the node restarts or discards its table.
    pub(crate) epoch: u64,
    /// The number of changes to entries.
    pub(crate) revision: u64,
    /// The number of times that entries were removed. Zero until the table has settled.
    pub(crate) removals: u64,
    /// Whether the table was complete.
    pub is_complete: bool,
}

/// One page of the changes after a [`Cursor`]. Not a stable API.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changes {
    /// The members that changed, including forgotten ones whose kind of departure is known.
    pub members: Vec<Member>,
    /// The members that were forgotten.
    pub(crate) forgotten: Vec<NodeId>,
    /// The numbers of all entries in ascending order, if any entry has been removed. The reader
    /// forgets the members that are not listed.
    pub(crate) listed: Option<Vec<NodeId>>,
    /// The position after this page.
    pub cursor: Cursor,
    /// Whether another page follows.
    pub has_more: bool,
}

impl Changes {
    /// A page without changes.
    #[must_use]
    pub fn none(cursor: Cursor) -> Self {
        Self { cursor, ..Self::default() }
    }

    /// Applies this page to the members of the pages before it. Not a stable API.
    #[doc(hidden)]
    pub fn apply_to(self, members: &mut BTreeMap<NodeId, Member>) {
        members.extend(self.members.into_iter().map(|member| (member.node, member)));
        for node in &self.forgotten {
            members.remove(node);
        }
        if let Some(listed) = self.listed {
            members.retain(|node, _| listed.binary_search(node).is_ok());
        }
    }
}

impl Follower {
    #[doc(hidden)]
    #[must_use]
    pub fn cursor(&self) -> Cursor {
        self.cursor
    }

    /// Whether a member is yet to be reported, which a later page does even if it is empty.
    #[doc(hidden)]
    #[must_use]
    pub fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Like [`Follower::apply_at`], but no member waits for a later page.
    #[doc(hidden)]
    pub fn apply(&mut self, changes: Changes) -> Vec<Event> {
        let mut events = self.apply_at(Duration::ZERO, changes);
        let waiting = std::mem::take(&mut self.waiting).into_values();
        events.extend(waiting.filter_map(|(member, _)| self.update(member)));
        events
    }

    /// Applies a page of changes, and returns the resulting events, departures first. `now` is the
    /// time since any fixed instant.
    #[doc(hidden)]
    pub fn apply_at(&mut self, now: Duration, changes: Changes) -> Vec<Event> {
        let Changes { members, mut forgotten, listed, cursor, .. } = changes;
        self.cursor = cursor;

        let mut events = Vec::new();
        for member in members {
            let since = self.waiting.remove(&member.node).map_or(now, |(_, since)| since);
            let is_same = |it: &Member| is_alive(it) && keys(it).eq(keys(&member));
            if is_alive(&member) && !self.members.get(&member.node).is_some_and(is_same) {
                self.waiting.insert(member.node, (member, since));
            } else {
                events.extend(self.update(member));
            }
        }

        if let Some(listed) = listed {
            let known = self.members.keys().chain(self.waiting.keys());
            forgotten.extend(known.filter(|it| listed.binary_search(it).is_err()));
        }
        for node in forgotten {
            self.waiting.remove(&node);
            let Some(mut member) = self.members.remove(&node) else { continue };
            if is_alive(&member) {
                member.state = State::Failed;
                events.push(Event { kind: EventKind::Failed, member: member.clone() });
            }
            events.push(Event { kind: EventKind::Forgotten, member });
        }

        events.sort_by_key(|event| is_alive(&event.member));
        // A reader may have dropped a live member along with one that had the same key.
        let departed =
            events.iter().filter(|it| matches!(it.kind, EventKind::Left | EventKind::Failed));
        let remaining = self.holders(departed.map(|event| &event.member)).into_iter().cloned();
        events.extend(remaining.map(|member| Event { kind: EventKind::Updated, member }));

        events.extend(self.end_waits(now));
        events
    }

    /// Reports the waiting members whose keys are free, or that have waited long enough.
    fn end_waits(&mut self, now: Duration) -> Vec<Event> {
        let holders = self.holders(self.waiting.values().map(|(member, _)| member));
        let taken = holders.into_iter().flat_map(|it| keys(it).map(move |key| (key, it)));
        let taken: BTreeMap<_, _> = taken.collect();
        // The members of an earlier table depart at the latest when this one has settled.
        let has_settled = self.cursor.removals > 0;
        let ready = self.waiting.values().filter(|(member, since)| {
            (has_settled && now.saturating_sub(*since) >= WAIT_MAX)
                || keys(member).filter_map(|key| taken.get(&key)).all(|it| is_beside(it, member))
        });
        let ready: Vec<NodeId> = ready.map(|(member, _)| member.node).collect();
        let report = |node| self.waiting.remove(&node).and_then(|(member, _)| self.update(member));
        ready.into_iter().filter_map(report).collect()
    }

    /// For each key of `others`, one member that is reported as alive with it, and still has it.
    fn holders<'a>(&self, others: impl Iterator<Item = &'a Member>) -> Vec<&Member> {
        let mut wanted: BTreeSet<_> = others.flat_map(keys).collect();
        if wanted.is_empty() {
            return Vec::new();
        }
        let mut holders = Vec::new();
        for member in self.members.values() {
            let is_current = is_alive(member) && !self.waiting.contains_key(&member.node);
            if is_current && keys(member).filter(|key| wanted.remove(key)).count() > 0 {
                holders.push(member);
            }
        }
        holders
    }

    /// Stores a changed member, and returns the event that the change causes, if any.
    fn update(&mut self, member: Member) -> Option<Event> {
        let previously_alive = self.members.get(&member.node).filter(|it| is_alive(it));
        let kind = match (previously_alive, member.state) {
            (None, State::Alive) => EventKind::Joined,
            (Some(before), State::Alive) if *before != member => EventKind::Updated,
            (Some(_), State::Left) => EventKind::Left,
            (Some(_), State::Failed) => EventKind::Failed,
            _ => return None,
        };
        self.members.insert(member.node, member.clone());
        Some(Event { kind, member })
    }
}

/// What a reader may use instead of the number to identify a member.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Key<'a> {
    Name(&'a str),
    Addr(SocketAddr),
}

fn keys(member: &Member) -> impl Iterator<Item = Key<'_>> {
    member.name.as_deref().map(Key::Name).into_iter().chain(member.addr.map(Key::Addr))
}

/// Whether two members have different ports on one host, whose name they share by default.
fn is_beside(a: &Member, b: &Member) -> bool {
    a.addr.zip(b.addr).is_some_and(|(a, b)| a.ip() == b.ip() && a.port() != b.port())
}

fn is_alive(member: &Member) -> bool {
    member.state == State::Alive
}

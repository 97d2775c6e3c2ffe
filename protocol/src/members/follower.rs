//! Turns the state of a member table into events.
//!
//! The node queues nothing for a reader. The reader keeps its own copy of the table, and events are
//! the difference between that copy and the entries that have changed since.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Event, EventKind, Member, State};
use crate::ids::NodeId;

/// What a reader has seen of a member table; see
/// [`Node::member_events`](crate::Node::member_events).
///
/// A new follower first gets the live members as [`EventKind::Joined`]. A follower can also be
/// reused after the node restarts, and then gets only the net change.
#[derive(Clone, Debug, Default)]
pub struct Follower {
    /// The members that were reported as joined, and not yet as forgotten.
    members: BTreeMap<NodeId, Member>,
    cursor: Cursor,
}

/// A position in the history of one table. Not a stable API.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    /// Identifies the table. It changes when the node restarts or discards its table.
    pub(crate) epoch: u64,
    /// The number of changes to entries.
    pub(crate) revision: u64,
    /// The number of times that entries were removed.
    pub(crate) removals: u64,
    /// Whether the table was complete.
    pub is_complete: bool,
}

/// One page of the changes after a [`Cursor`]. Not a stable API.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changes {
    /// The members that changed.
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
}

impl Follower {
    #[doc(hidden)]
    #[must_use]
    pub fn cursor(&self) -> Cursor {
        self.cursor
    }

    /// Applies a page of changes, and returns the resulting events. Departures come first, so that
    /// a process that restarts under a new number is reported as gone before it joins again.
    #[doc(hidden)]
    pub fn apply(&mut self, changes: Changes) -> Vec<Event> {
        let Changes { members, mut forgotten, listed, cursor, .. } = changes;
        self.cursor = cursor;
        if let Some(listed) = listed {
            forgotten.extend(self.members.keys().filter(|it| listed.binary_search(it).is_err()));
        }
        let mut events = Vec::new();
        for mut member in forgotten.iter().filter_map(|node| self.members.remove(node)) {
            if member.state == State::Alive {
                member.state = State::Failed;
                events.push(Event { kind: EventKind::Failed, member: member.clone() });
            }
            events.push(Event { kind: EventKind::Forgotten, member });
        }
        events.extend(members.into_iter().filter_map(|member| self.update(member)));
        events.sort_by_key(|event| event.member.state == State::Alive);
        events
    }

    /// Stores a changed member, and returns the event that the change causes, if any.
    fn update(&mut self, member: Member) -> Option<Event> {
        let previously_alive = self.members.get(&member.node).filter(|it| it.state == State::Alive);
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

//! Follows the member table of each node, and checks its events and its convergence.
//!
//! A *member table* is a node's list of all nodes in the cluster. In this file, an [`Entry`] is one
//! row of such a table, and a [`Member`] is the simulated machine that a node runs on.
//! A *tag* is a key and value that a node publishes in its entry.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use gossip_protocol::members::{Event, EventKind, Follower, Member as Entry, State, Tags};
use gossip_protocol::{Node, NodeId};

use super::member::Member;
use super::{Checks, Simulation, log_event, nanos};
use crate::topology::measure;

/// The size of a tag that takes several packets.
const LARGE_TAG_BYTES: usize = 3_000;
/// One start in this many gets a large tag.
const STARTS_PER_LARGE_TAG: u32 = 7;

/// A reader of one node's table. Like `gossip follow-members`, it outlives the node's restarts.
#[derive(Debug, Default)]
pub(super) struct TableReader {
    follower: Follower,
    /// The latest event about each member that has not been forgotten.
    latest: BTreeMap<NodeId, Event>,
    history: Vec<(NodeId, EventKind)>,
    /// The addresses that a load balancer would use if it ignored the members' numbers.
    pool: BTreeSet<Option<SocketAddr>>,
}

impl TableReader {
    /// Records an event, and checks that it may follow the previous event about the same node.
    fn on_event(&mut self, event: Event) -> Result<(), String> {
        use EventKind::{Failed, Forgotten, Joined, Left, Updated};
        let node = event.member.node;
        let kind = event.kind;

        match kind {
            Joined | Updated => _ = self.pool.insert(event.member.addr),
            Left | Failed if event.member.addr.is_some() => {
                _ = self.pool.remove(&event.member.addr)
            }
            _ => {}
        }

        let before = self.latest.insert(node, event).map(|event| event.kind);
        self.history.push((node, kind));
        match (before, kind) {
            (None | Some(Left | Failed), Joined)
            | (Some(Joined | Updated), Updated | Left | Failed) => Ok(()),
            (Some(Left | Failed), Forgotten) => {
                self.latest.remove(&node);
                Ok(())
            }
            _ => Err(format!("reported node {node} as {kind:?} after {before:?}")),
        }
    }

    /// The members that are alive both by number and by address.
    fn alive(&self) -> impl Iterator<Item = &Entry> {
        let known = self.latest.values().map(|event| &event.member);
        known.filter(|it| it.state == State::Alive && self.pool.contains(&it.addr))
    }
}

impl Simulation {
    /// Reads the events of a node that has just been flushed, and checks their order.
    pub(super) fn read_member_table(&mut self, index: usize) {
        let member = &self.members[index];
        let Some(node) = member.node.as_ref().filter(|_| self.checker.checks == Checks::All) else {
            return;
        };

        let reader = self.table_readers.entry(member.id).or_default();
        for event in node.member_events(&mut reader.follower) {
            let kind = event.kind;
            let about = event.member.node;
            log_event(&mut self.trace, self.at, || {
                format!("{} member {about} {kind:?}", member.id)
            });
            if let Err(what) = reader.on_event(event) {
                self.checker.violated(self.at, member.id, what);
            }
        }
    }

    /// Gives each node that starts from now on tags that differ from those of its last run.
    pub(crate) fn tag_each_start(&mut self) {
        self.tags_each_start = true;
    }

    /// Sets back the monotonic clock of a paused node, as if its host had been suspended too. Not a
    /// stable API.
    #[doc(hidden)]
    pub fn set_back_monotonic(&mut self, node: u32, by: Duration) {
        self.members[node as usize - 1].clock_offset_ns -= nanos(by);
    }

    /// The events that a reader of a node's member table has seen, with [`Checks::All`]. Not a
    /// stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn member_history(&self, node: u32) -> &[(NodeId, EventKind)] {
        self.table_readers.get(&NodeId(node)).map_or(&[], |reader| &reader.history)
    }

    /// Describes the first error in a member table, if any. Not a stable API.
    ///
    /// For each table in the connected part of the network:
    ///
    /// - Its entry for each connected node must equal that node's entry for itself.
    /// - It must show no stopped node as alive.
    /// - The events that it emitted must add up to its contents, by number and by address.
    /// - It must call itself complete if every live node keeps a table and several are connected,
    ///   at least `min_members`.
    #[doc(hidden)]
    #[must_use]
    pub fn inaccurate_table(&self) -> Option<String> {
        let live_entries = |member: &Member| {
            let table = member.node.as_ref()?.member_table().ok()?;
            let alive = table.members.into_iter().filter(|it| it.state == State::Alive);
            Some((member.id, (Vec::from_iter(alive), table.is_complete)))
        };
        // For each node with a table: the entries that are alive, and whether it is complete.
        let tables: BTreeMap<NodeId, _> = self.alive().filter_map(live_entries).collect();

        // A node counts as connected if it can be reached from the first node that has a table.
        let first = *tables.keys().next()?;
        let adjacency_list = |member: &Member| {
            self.neighbours(member.id.0).iter().map(|peer| *peer as usize - 1).collect()
        };
        let adjacent: Vec<Vec<usize>> = self.members.iter().map(adjacency_list).collect();
        let hops = measure::hops(&adjacent, [first.0 as usize - 1]);
        let connected = || tables.iter().filter(|(node, _)| hops[node.0 as usize - 1].is_some());

        let entry = |entries: &[Entry], node| {
            let found = entries.binary_search_by_key(&node, |it| it.node).ok();
            found.map(|index| entries[index].clone())
        };
        // What each connected node shows about itself.
        let own_entries: Vec<_> =
            connected().map(|(node, (entries, _))| (*node, entry(entries, *node))).collect();

        connected().find_map(|(node, (entries, is_complete))| {
            if let Some((other, own)) =
                own_entries.iter().find(|(other, own)| entry(entries, *other) != *own)
            {
                let shown = entry(entries, *other);
                return Some(format!("node {node} shows node {other} as {shown:?}, not {own:?}"));
            }
            if let Some(stopped) = entries.iter().find(|it| self.node(it.node.0).is_none()) {
                return Some(format!("node {node} shows node {} as alive", stopped.node));
            }
            if self.table_readers.get(node).is_some_and(|reader| !reader.alive().eq(entries)) {
                return Some(format!("the events of node {node} differ from its member table"));
            }

            let must_be_complete = own_entries.len() >= self.node_options.min_members.max(2)
                && tables.len() == self.alive().count();
            (must_be_complete && !is_complete)
                .then(|| format!("the table of node {node} is incomplete"))
        })
    }
}

/// Tags a node with the count of its starts. Some starts also get a large tag.
pub(super) fn tag_start(node: &mut Node, member: &Member) {
    let is_large = (member.id.0 + member.starts).is_multiple_of(STARTS_PER_LARGE_TAG);
    let padding = if is_large { LARGE_TAG_BYTES } else { 0 };
    let tags = [("start", member.starts.to_string()), ("padding", "x".repeat(padding))];
    let tags = Tags::from(tags.map(|(key, value)| (key.into(), value)));
    node.replace_tags(tags).expect("the table is on, and the tags are valid");
}

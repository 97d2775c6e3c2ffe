//! Remembers the members that have neither left nor been forgotten, for longer than their records last.
//!
//! A member is *missing* if it has failed, or the table has lost its record and not got another. It may be
//! behind a partition and still need this node's messages, however long ago that was. It stops being
//! missing when it is alive again, is known to have left, is replaced by a new run of its process, or is
//! forgotten by an operator.
//!
//! Each node remembers these members for itself, and in its data directory. Only records are exchanged.

use std::net::SocketAddr;

use super::record::Record;
use super::{Departure, MemberTable};
use crate::ids::NodeId;
use crate::members::{MEMBERS_MAX, Missing};
use crate::time::Monotonic;

/// What is left of a member whose record has expired, was discarded or has not arrived since a restart.
#[derive(Debug)]
pub(super) struct Unlisted {
    name: Option<String>,
    addr: Option<SocketAddr>,
    /// When its verdict took effect, if it has had one.
    failed_at: Option<Monotonic>,
}

/// A member in a data directory. These bytes outlive releases.
pub(crate) type SavedMember = (NodeId, Option<String>, Option<SocketAddr>);

impl MemberTable {
    /// Iterates over the missing members, each with the time of its verdict.
    pub(crate) fn missing(
        &self,
        now: Monotonic,
    ) -> impl Iterator<Item = (NodeId, Option<Monotonic>)> {
        let failed = self.nodes().filter_map(move |node| match self.departure(node)? {
            Departure::Failed(at) if at <= now => Some((node, Some(at))),
            _ => None,
        });
        failed.chain(self.unlisted.iter().map(|(node, member)| (*node, member.failed_at)))
    }

    /// Whether a member has a verdict, or has lost its record.
    pub(crate) fn is_missing(&self, node: NodeId) -> bool {
        matches!(self.departure(node), Some(Departure::Failed(_)))
            || self.unlisted.contains_key(&node)
    }

    pub(crate) fn describe_missing(&self, node: NodeId) -> Missing {
        let unlisted = || self.unlisted.get(&node)?.name.clone();
        Missing { node, name: self.name_of(node).or_else(unlisted) }
    }

    /// Whether any other member is alive or missing.
    pub(crate) fn has_other_members(&self) -> bool {
        self.records.live > usize::from(self.own().is_alive())
            || self.has_failed_members()
            || !self.unlisted.is_empty()
    }

    /// Returns the other members that are alive or missing.
    pub(crate) fn save(&self) -> Vec<SavedMember> {
        let listed = self.others().map(|it| (it.node, it.details().name, it.addr));
        let unlisted = self.unlisted.iter().map(|(node, it)| (*node, it.name.clone(), it.addr));
        listed.chain(unlisted).collect()
    }

    pub(crate) fn restore(&mut self, members: Vec<SavedMember>) {
        for (node, name, addr) in members {
            if self.records.get(node).is_none() {
                self.add_unlisted(node, Unlisted { name, addr, failed_at: None });
            }
        }
        self.needs_flush = true;
    }

    /// Remembers the members among the records that are about to be removed.
    pub(super) fn unlist(&mut self, is_removed: impl Fn(&Record) -> bool) {
        let members = self.others().filter(|record| is_removed(record)).map(|record| {
            let failed_at = match self.departure(record.node) {
                Some(Departure::Failed(at)) => Some(at),
                _ => None,
            };
            (record.node, Unlisted { name: record.details().name, addr: record.addr, failed_at })
        });

        for (node, member) in Vec::from_iter(members) {
            self.add_unlisted(node, member);
        }
    }

    /// Drops what a new record makes needless: its member, or else the earlier runs of its process.
    pub(super) fn on_listed(&mut self, record: &Record) {
        if self.unlisted.remove(&record.node).is_none()
            && record.is_alive()
            && record.addr.is_some()
        {
            self.unlisted
                .retain(|_, it| it.addr != record.addr || it.name != record.details().name);
        }
    }

    /// Iterates over the records of the other members that have neither left nor been forgotten.
    fn others(&self) -> impl Iterator<Item = &Record> {
        let has_ended =
            |node| matches!(self.departure(node), Some(Departure::Left(_) | Departure::Ended));
        self.records.after(self.me).filter(move |record| !has_ended(record.node))
    }

    /// At the limit, the member that has been missing for longest makes room.
    fn add_unlisted(&mut self, node: NodeId, member: Unlisted) {
        if self.unlisted.len() == MEMBERS_MAX
            && let Some((&oldest, _)) = self.unlisted.iter().min_by_key(|(_, it)| it.failed_at)
        {
            self.unlisted.remove(&oldest);
        }
        self.unlisted.insert(node, member);
    }
}

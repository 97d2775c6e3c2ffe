//! The node's interface to the member table, and the table's connection to membership.

use std::net::SocketAddr;
use std::time::Duration;

use super::Node;
use crate::datagram::members::TableFrame;
use crate::ids::link::LinkChange;
use crate::ids::{NodeId, PeerAddr};
use crate::member_table::{self, Linkage, MemberTable};
use crate::members::{Changes, Cursor, Error, Event, Follower, Table, Tags, validate_tags};
use crate::membership::peers::{Peer, PeerStatus};
use crate::report::PeerState;
use crate::time::Now;

impl Node {
    /// Returns a copy of the member table.
    ///
    /// # Errors
    ///
    /// [`Error::Off`].
    pub fn member_table(&self) -> Result<Table, Error> {
        Ok(self.table()?.snapshot())
    }

    /// Returns what has changed since `follower` last read the table, which is nothing if the table
    /// is off. Call it after a flush. Several changes to a member yield only their net effect.
    pub fn member_events(&self, follower: &mut Follower) -> Vec<Event> {
        let mut events = Vec::new();
        let now = Duration::from_nanos(self.fx.now.0);
        while let Ok(Some(changes)) = self.member_changes(follower.cursor()) {
            events.extend(follower.apply_at(now, changes));
        }
        if follower.is_waiting() {
            events.extend(follower.apply_at(now, Changes::none(follower.cursor())));
        }
        events
    }

    /// Returns one page for a follower on another thread, or `None` if nothing has changed. Not a
    /// stable API.
    #[doc(hidden)]
    pub fn member_changes(&self, since: Cursor) -> Result<Option<Changes>, Error> {
        Ok(self.table()?.changes(since))
    }

    /// Returns this node's tags, which are empty if the member table is off.
    #[must_use]
    pub fn tags(&self) -> Tags {
        self.table().map(MemberTable::tags).unwrap_or_default()
    }

    /// Replaces this node's tags.
    ///
    /// # Errors
    ///
    /// [`Error::Off`], or those of [`validate_tags`].
    pub fn replace_tags(&mut self, tags: Tags) -> Result<(), Error> {
        validate_tags(&tags)?;
        self.member_table.as_mut().map(|table| table.set_tags(tags)).ok_or(Error::Off)
    }

    /// Removes a member that has failed or left from all member tables, and from the peers of its
    /// former neighbours, so that surveys are complete again. If it is only cut off, it joins again
    /// when it returns.
    ///
    /// # Errors
    ///
    /// [`Error::Off`] or [`Error::Alive`].
    pub fn forget_member(&mut self, now: Now, node: NodeId) -> Result<(), Error> {
        self.fx.set_time(now);
        self.member_table.as_mut().ok_or(Error::Off)?.forget(&mut self.fx, node)
    }

    /// Gives the member table the address of the socket, for use until a peer reports one. Not a
    /// stable API.
    #[doc(hidden)]
    pub fn set_listen_addr(&mut self, addr: SocketAddr) {
        if let Some(table) = self.member_table.as_mut().filter(|_| !addr.ip().is_unspecified()) {
            table.set_initial_addr(addr);
        }
    }

    fn table(&self) -> Result<&MemberTable, Error> {
        self.member_table.as_deref().ok_or(Error::Off)
    }

    /// Turns the table on or off, for a driver that has its own default. Not a stable API.
    #[doc(hidden)]
    pub fn keep_member_table(&mut self, is_on: bool) {
        if is_on == self.member_table.is_some() {
            return;
        }
        self.member_table = is_on.then(|| {
            let cluster = self.membership.cluster.as_ref().map(|cluster| &cluster.options);
            let mut table = Box::new(MemberTable::new(&self.fx, cluster));
            for peer in self.membership.peers.iter() {
                peer.link().inspect(|link| table.on_link_change(LinkChange::Up(*link)));
            }
            table.set_caught_up(self.broadcast.catch_up.is_done());
            table
        });
    }

    pub(super) fn on_table_frame(&mut self, from: PeerAddr, frame: TableFrame) {
        match (&mut self.member_table, frame) {
            (Some(table), frame) => table.on_frame(&mut self.fx, from, frame),
            (None, TableFrame::Fingerprint(_)) => {
                member_table::send(&mut self.fx, from.node, &TableFrame::NoTable);
            }
            (None, _) => {}
        }
    }

    /// Passes a link change to the table, and also the neighbour's departure if it has died or
    /// left, or its link is cut.
    pub(super) fn report_link_to_table(&mut self, change: LinkChange) {
        let Some(table) = &mut self.member_table else { return };
        let was_linked = matches!(change, LinkChange::Gone(node) if table.is_linked(node));
        table.on_link_change(change);

        let LinkChange::Gone(node) = change else { return };
        let Some(peer) = self.membership.peers.get(node) else { return };
        if has_died(peer) || peer.status == PeerStatus::Removed {
            let has_left = !is_dead(peer);
            table.on_neighbour_departed(&mut self.fx, node, peer.incarnation, has_left);
        } else if was_linked && matches!(peer.status, PeerStatus::Lost { dead: false, .. }) {
            table.on_link_cut(&mut self.fx, node);
        }
    }

    pub(super) fn tick_member_table(&mut self, has_membership_ticked: bool) {
        let Some(table) = &mut self.member_table else { return };
        table.tick(&mut self.fx, has_membership_ticked);
        if !has_membership_ticked {
            return;
        }
        // Forget the dead peers whose records expired everywhere while this node was suspended.
        for peer in self.membership.peers.iter().filter(|peer| is_dead(peer)) {
            if table.has_expired_meanwhile(peer.addr.node) {
                table.forgotten.push(peer.addr.node);
            }
        }
        let addrs = table.neighbours_without_table().filter_map(|it| self.fx.sessions.addr_of(it));
        addrs.for_each(|addr| self.report_once.on_no_member_table(addr));
    }

    /// Removes forgotten members from membership's peers, and flushes the table.
    #[inline]
    pub(super) fn flush_member_table(&mut self) {
        let Some(table) = self.member_table.as_mut().filter(|it| it.needs_flush()) else { return };
        for node in std::mem::take(&mut table.forgotten) {
            self.membership.forget_dead(node);
        }
        self.sync_layers();

        let linkage = if self.is_cut_off() {
            Linkage::CutOff
        } else if self.membership.peers.linked().next().is_some() {
            Linkage::Linked
        } else {
            Linkage::Alone
        };
        if let Some(table) = &mut self.member_table {
            table.flush(&mut self.fx, linkage);
        }
    }
}

/// Whether the peer was declared dead and has not been heard since. A dead peer that restarts also
/// has its link reported as gone, which must not count as another death.
fn has_died(peer: &Peer) -> bool {
    matches!(peer.status, PeerStatus::Lost { dead: true, since, .. } if peer.last_heard <= Some(since))
}

fn is_dead(peer: &Peer) -> bool {
    peer.state() == Some(PeerState::Dead)
}

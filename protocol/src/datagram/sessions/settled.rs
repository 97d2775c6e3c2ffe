//! Sessions that a simulator provides, so that a study does not measure handshakes.

use std::sync::Arc;
use std::time::Duration;

use super::session::Session;
use super::{Sessions, handshake};
use crate::config::Config;
use crate::ids::{Incarnation, NodeId};
use crate::time::Monotonic;

/// The current incarnation of each node in [`Config::directory`], in its order. Nodes that are given
/// this table have a session with each other whenever they need one.
pub type Incarnations = Arc<Vec<Incarnation>>;

impl Sessions {
    /// Sets when a neighbour was last heard, and its RTT.
    pub(crate) fn settle(&mut self, node: NodeId, heard: Monotonic, rtt: Duration) {
        let Ok(index) = self.index_of(node) else { return };
        let entry = &mut self.peers[index];
        entry.newest.iter_mut().for_each(|session| session.heard = heard);
        // A single sample would be provisional.
        for _ in 0..2 {
            entry.rtt.measure_path(rtt);
            self.overall_rtt.measure_path(rtt);
        }
    }

    /// If [`Incarnations`] has `node`, ensures a usable session with it.
    #[inline]
    pub(crate) fn introduce(&mut self, config: &Config, now: Monotonic, node: NodeId) {
        let Some(table) = &self.incarnations else { return };
        let Ok(position) = config.directory.binary_search_by_key(&node, |it| it.node) else {
            return;
        };
        let theirs = table[position];

        let session = self.index_of(node).ok().and_then(|index| self.peers[index].newest.as_mut());
        match session.filter(|session| session.incarnation >= theirs) {
            Some(session) => session.heard = now,
            None => {
                // The sum is the same at both ends, and changes when either restarts.
                let both = theirs.wrapping_add(config.start.incarnation);
                let secret = handshake::launched(&config.key, &[0; 16], config.node, node, both);
                let addr = config.directory[position].addr;
                self.add_without_handshake(node, Session::new(secret, theirs, addr, None, now));
            }
        }
    }
}

//! Lets a simulator start nodes in the state that they would reach by running idle.

use std::time::Duration;

use super::Node;
use crate::datagram::sessions::settled::Incarnations;
use crate::ids::NodeId;
use crate::membership::settled::Profile;

impl Node {
    /// Treats the links to all neighbours as established, skipping the initial heartbeats.
    ///
    /// This is for simulators of large networks whose nodes were launched together and can all
    /// reach each other. Call it right after [`Node::new`]. Nodes learn their neighbours' links a
    /// few tenths of a second later, and cannot reconnect around a failed node until then.
    pub fn skip_greetings(&mut self) {
        self.membership.skip_greetings(&mut self.fx);
        self.sync_layers();
    }

    /// Like [`Node::skip_greetings`], but the node also knows its neighbours' links and RTTs, and
    /// its heartbeats have their idle rate. `latency` gives the lowest and highest latency from a
    /// sender to a receiver. Not a stable API.
    #[doc(hidden)]
    pub fn settle<'a>(
        &mut self,
        profile_of: impl Fn(NodeId) -> &'a Profile,
        latency: impl Fn(NodeId, NodeId) -> (Duration, Duration),
    ) {
        self.membership.settle(&mut self.fx, profile_of, latency);
        self.sync_layers();
        self.update_catch_up();
    }

    /// Needs no handshake with the nodes in this table, until the next call. Not a stable API.
    #[doc(hidden)]
    pub fn set_incarnations(&mut self, table: Option<Incarnations>) {
        self.fx.sessions.incarnations = table;
    }
}

//! What a node reports to a client that visualises its traffic. Not a stable API.

use gossip_protocol::observation::{Arrival, Datagram};
use gossip_protocol::{NodeId, PeerState, Wall};
use serde::{Deserialize, Serialize};

/// The name of the request, whose argument is an `Option<ActivityCursor>`.
pub(crate) const ACTIVITY: &str = "activity";

/// What a node has done since the previous request.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Activity {
    /// The datagrams that it sent, each with its time.
    pub datagrams: Vec<(Wall, Datagram)>,
    /// How many datagrams it sent that are not listed in `datagrams`.
    pub missed_datagrams: u64,
    /// The messages that it stored.
    pub arrivals: Vec<Arrival>,
    /// How many earlier messages it stored that are not listed in `arrivals`.
    pub missed_arrivals: u64,
    /// Its current and former neighbours.
    pub links: Vec<(NodeId, PeerState)>,
    /// The cursor for the next request.
    pub next: ActivityCursor,
}

/// The point from which the next request continues: how many datagrams the node had sent, and how
/// many messages it had stored, at its previous answer.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct ActivityCursor {
    pub(crate) datagrams: u64,
    pub(crate) messages: u64,
}

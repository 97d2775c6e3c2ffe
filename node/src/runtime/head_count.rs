//! Whether enough members are alive to confirm a message.

use gossip_protocol::{Connectivity, Node, PeerState};

/// Returns how many other nodes are alive, if that is known to be fewer than `wanted`.
pub(super) fn too_few_members(node: &Node, wanted: usize) -> Option<usize> {
    let neighbours = node.peers().iter().filter(|peer| peer.state == PeerState::Alive).count();
    if neighbours >= wanted {
        return None;
    }
    if neighbours == 0 {
        return Some(0);
    }

    // Without a table, or with members that keep none, any number may be behind the neighbours.
    let table = node.member_table().ok()?;
    let may_miss_members = !table.is_complete && node.connectivity() == Connectivity::CaughtUp;
    let others = table.live().count().saturating_sub(1).max(neighbours);
    (others < wanted && !may_miss_members).then_some(others)
}

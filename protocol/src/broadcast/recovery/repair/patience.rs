//! Delays the request for a message that its sender's stream is about to bring.
//!
//! An announcement is much shorter than a payload, so it overtakes that on a full path. A request would then
//! fill the path with duplicates. A hole in the stream is requested at once.

use std::time::Duration;

use super::source::Source;
use crate::broadcast::store::Store;
use crate::ids::set::IdRange;
use crate::ids::{MessageId, NodeId};
use crate::time::Monotonic;

/// An offer this far beyond the stream shows a backlog at its origin, and not a loss.
const BACKLOG_FROM: u64 = 8;
/// Such a stream may pause for this many request timeouts, because it waits for acknowledgements.
const PAUSE_TIMEOUTS: u32 = 4;

/// Returns when to request a message from a source, or `None` if there is no reason to wait.
pub(super) fn request_at(
    store: &Store,
    id: MessageId,
    (node, source): (NodeId, &Source),
    timeout: Duration,
) -> Option<Monotonic> {
    if store.known().common_with(IdRange::starting_at(id)).next().is_some() {
        return None;
    }
    let earlier = store.known().common_with(IdRange::between(0, id)?).last()?;
    let latest = store.get(earlier.last_id()?).filter(|it| !it.first_copy().repaired)?;

    // The origin probes only for what it has sent, so that is lost.
    let is_lost = node == id.origin.node && source.has_probed;
    let backlog = MessageId { sequence: latest.id.sequence.saturating_add(BACKLOG_FROM), ..id };
    let has_backlog =
        source.offers.ids().common_with(IdRange::starting_at(backlog)).next().is_some();
    if has_backlog && !is_lost && latest.first_copy().hops == 1 {
        return Some(latest.arrived + timeout * PAUSE_TIMEOUTS);
    }

    let is_next = latest.id.sequence + 1 == id.sequence;
    (source.announces && is_next).then(|| latest.arrived + timeout)
}

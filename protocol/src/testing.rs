//! Fuzz targets, test fixtures, and tests that run whole nodes on the in-memory `network`.

#[cfg(test)]
mod ages;
#[cfg(test)]
mod bad_paths;
#[cfg(test)]
mod broken_links;
mod cluster_input;
#[cfg(test)]
mod custom_strategies;
#[cfg(test)]
mod encryption;
mod erratic;
#[cfg(test)]
mod forgetting;
pub mod fuzzing;
#[cfg(test)]
mod handover;
#[cfg(test)]
mod hostile_chunks;
#[cfg(test)]
mod hubs;
#[cfg(test)]
mod identities;
mod input;
#[cfg(test)]
mod medium_messages;
#[cfg(test)]
pub(crate) mod network;
#[cfg(test)]
mod parts;
#[cfg(test)]
mod promises;
#[cfg(test)]
mod regressions;
#[cfg(test)]
mod replays;
#[cfg(test)]
mod restoring;
#[cfg(test)]
mod retained;
#[cfg(test)]
mod rules;
pub(crate) mod session_peer;
#[cfg(test)]
mod subscriptions;
mod transfer_input;
mod transfer_peers;
#[cfg(test)]
mod waiting_room;

/// Re-exported for tests that check the key exchange against an independent use of the Noise
/// library.
pub use snow;

use crate::broadcast::history::{Block, Saved};
use crate::datagram::frame::Rumor;
use crate::ids::{Incarnation, Start};
pub use crate::inspect;

/// Returns a `Start` whose nonce is derived from the incarnation. It is insecure outside tests.
#[must_use]
pub fn start(incarnation: Incarnation) -> Start {
    Start { incarnation, nonce: u128::from(incarnation).to_le_bytes() }
}

/// Returns a message as a driver saves it, which arrived as soon as it was sent.
#[must_use]
pub fn saved_message(id: crate::MessageId, sent_at: crate::Wall, payload: &[u8]) -> Vec<u8> {
    saved_message_on(id, sent_at, "", payload)
}

/// Like [`saved_message`], with a topic.
pub fn saved_message_on(
    id: crate::MessageId,
    sent_at: crate::Wall,
    topic: &str,
    payload: &[u8],
) -> Vec<u8> {
    let (path, annotation) =
        (&[], &crate::datagram::annotation::Annotation { lead_ns: 0, topic }.encode()[..]);
    let rumor =
        Rumor { id, sent_at, relays: 3, repaired: false, hops: 0, path, payload, annotation };
    let mut bytes = Vec::new();
    Saved { rumor, received_at: sent_at, flags: 0 }.encode(&mut bytes);
    bytes
}

/// Iterates over the saved messages of a block.
pub fn block_messages(block: &Block) -> impl Iterator<Item = (crate::MessageId, &[u8])> {
    let messages = block.messages_from(crate::MessageId::new(0, 0, 0));
    messages.filter_map(|bytes| Some((Saved::decode(bytes)?.rumor.id, bytes)))
}

//! The hazard that draws encryption modes, a cluster label and a key rotation.
//!
//! A *hazard* is an optional part of a random scenario, and to *draw* a value is to choose it at
//! random.

use std::time::Duration;

use gossip_protocol::{Encryption, Key, Keys, Security};
use rand::RngExt;
use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::SliceRandom;

use crate::hostile::plan::draw::PlanBuilder;
use crate::simulator::Simulation;

/// The key after a rotation.
pub const NEW_KEY: Key = Key([8; 32]);

/// The key lists of a rotation: add the new key, put it first, and remove the old one.
pub fn rotation_steps() -> [Keys; 3] {
    let old = Simulation::KEY;
    [&[old, NEW_KEY][..], &[NEW_KEY, old], &[NEW_KEY]]
        .map(|keys| Keys::new(keys.to_vec()).expect("one or two keys"))
}

/// Draws the security options of each node, node 1 first. The modes of any two are compatible.
pub fn security(rng: &mut Xoshiro256PlusPlus, nodes: u32) -> Vec<Security> {
    use Encryption::{Off, Required, Transitional};
    // Each node gets one mode of a pair, which is drawn for the whole network.
    let compatible_pairs =
        [[Required; 2], [Required; 2], [Required, Transitional], [Transitional, Off], [Off; 2]];
    let modes = compatible_pairs[rng.random_range(0..compatible_pairs.len())];

    let mut security = Security::default();
    security.label = rng.random_bool(0.5).then(|| "drawn".into());
    // Shorter intervals would exceed the bound on idle traffic. They are tested in
    // `tests/sim/encryption.rs`.
    security.rekey_after = Duration::from_secs([30, 120][rng.random_range(0..2)]);

    let mut draw = |index| {
        security.has_fast_aes = index % 4 != 3;
        security.encryption = modes[rng.random_range(0..2)];
        security.clone()
    };
    (0..nodes).map(&mut draw).collect()
}

/// Draws a key rotation as a sequence of changes, each a node and its new key list. Each step of
/// the rotation reaches all nodes before the next begins. Some draws have no rotation, and
/// return an empty sequence.
pub fn rotation(rng: &mut Xoshiro256PlusPlus, nodes: u32) -> Vec<(u32, Keys)> {
    let mut changes = Vec::new();
    let mut order = (1..=nodes).collect::<Vec<_>>();
    if rng.random_bool(0.6) {
        for keys in rotation_steps() {
            order.shuffle(rng);
            changes.extend(order.iter().map(|node| (*node, keys.clone())));
        }
    }
    changes
}

/// Adds security options to a plan, and possibly a key rotation.
pub(super) fn draw(builder: &mut PlanBuilder) {
    builder.security = security(&mut builder.rng, builder.nodes);
    // Options that enable encryption are invalid without the `encryption` feature. The plan then
    // keeps the default options, and only rotates keys.
    if builder.security.iter().any(|security| security.validate().is_err()) {
        builder.security.clear();
    }
    let changes = rotation(&mut builder.rng, builder.nodes);
    let mut times: Vec<Duration> = changes.iter().map(|_| builder.time()).collect();
    times.sort_unstable();
    builder.key_changes = times.into_iter().zip(changes).collect();
}

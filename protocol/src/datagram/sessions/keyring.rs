//! A node's network keys, bound to its cluster label, and its source of ephemeral secrets.
//!
//! A *network key* is a secret that all nodes share, and a node has several during a key rotation.
//! *Binding* mixes the cluster's label into a key, so that nodes with different labels cannot
//! authenticate each other even if they have the same key.
//!
//! When a key is removed, the node at once says hello to each peer that it has heard in one of that
//! key's sessions within the last 4 s. It remembers their ids while their nonces are valid, so that
//! a replay cannot create them again. Frames that are sent during the new handshake may be lost,
//! and repair recovers the messages among them.

use zeroize::{Zeroize, Zeroizing};

use super::mismatch::Mismatches;
use crate::config::{Key, Keys, Security, Wiped};

/// The bytes of stack that are erased after deriving keys or running a step of the Noise handshake.
pub(crate) const DERIVATION_STACK_BYTES: usize = 32 << 10;

/// Identifies a network key while this node has it. The configured key has serial 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeySerial(u32);

/// A node's keys and security options. A node has no keyring, and just uses its configured key,
/// until the driver sets security options or keys, or reports a key error.
#[derive(Debug)]
pub(crate) struct Keyring {
    pub(crate) security: Security,
    /// The key in use comes first.
    keys: Vec<NetworkKey>,
    last_serial: KeySerial,
    /// The secret state from which [`Keyring::draw_secret`] derives ephemeral keys.
    entropy: Wiped,
    /// Why the driver could not load new keys.
    pub(crate) key_error: Option<String>,
    /// The number of completed key exchanges.
    pub(crate) key_exchanges: u64,
    /// The number of datagrams dropped for being in clear text.
    pub(crate) dropped_clear: u64,
    pub(crate) mismatches: Mismatches,
}

#[derive(Debug)]
struct NetworkKey {
    serial: KeySerial,
    fingerprint: String,
    /// The key that tags handshakes: the network key, mixed with the cluster label if there is one.
    bound: Wiped,
}

/// Derives a key from `parts`, of which only the last may vary in length.
pub(super) fn derive(context: &str, parts: &[&[u8]]) -> Wiped {
    Wiped(Key(blake3::derive_key(context, &Zeroizing::new(parts.concat()))))
}

impl Keyring {
    /// Creates a keyring that contains only `key`.
    ///
    /// It is on the heap before any secret is derived. A later move would also copy its padding and
    /// the unused bytes of each `None`, which can hold whatever a derivation left on the stack.
    pub(crate) fn new(
        security: &Security,
        key: &Key,
        entropy: impl FnOnce() -> Wiped,
    ) -> Box<Self> {
        let mut ring = Box::new(Self {
            security: security.clone(),
            keys: Vec::new(),
            last_serial: KeySerial::default(),
            entropy: Wiped(Key([0; 32])),
            key_error: None,
            key_exchanges: 0,
            dropped_clear: 0,
            mismatches: Mismatches::default(),
        });
        // Keeps the optimiser from postponing that move.
        std::hint::black_box(&mut *ring);
        ring.entropy = entropy();
        ring.keys = vec![ring.bind(key, KeySerial::default())];
        ring
    }

    /// Mixes the cluster label, if there is one, into a network key.
    fn bind(&self, key: &Key, serial: KeySerial) -> NetworkKey {
        let mix_in = |label: &str| {
            derive("gossip-network 2026 cluster label v1", &[&key.0, label.as_bytes()])
        };
        let bound = self.security.label.as_deref().map_or_else(|| Wiped(*key), mix_in);
        NetworkKey { serial, fingerprint: key.fingerprint(), bound }
    }

    /// Replaces the keys. A key that was already present keeps its serial.
    pub(super) fn set(&mut self, keys: &Keys) {
        let mut all = Vec::with_capacity(keys.iter().len());
        for key in keys.iter() {
            let mut new = self.bind(key, KeySerial(self.last_serial.0.wrapping_add(1)));
            match self.keys.iter().find(|old| old.bound == new.bound) {
                Some(old) => new.serial = old.serial,
                None => self.last_serial = new.serial,
            }
            all.push(new);
        }
        self.keys = all;
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = (KeySerial, &Key)> {
        self.keys.iter().map(|key| (key.serial, &key.bound.0))
    }

    pub(crate) fn has(&self, serial: KeySerial) -> bool {
        self.keys.iter().any(|key| key.serial == serial)
    }

    pub(crate) fn fingerprints(&self) -> Vec<String> {
        self.keys.iter().map(|key| key.fingerprint.clone()).collect()
    }

    /// Returns a new ephemeral secret. The state is then replaced by its hash, so that whoever
    /// obtains it cannot reproduce earlier secrets.
    pub(super) fn draw_secret(&mut self) -> Wiped {
        let secret = derive("gossip-network 2026 ephemeral key v1", &[&self.entropy.0.0]);
        self.entropy = derive("gossip-network 2026 entropy ratchet v1", &[&self.entropy.0.0]);
        secret
    }
}

/// Replaces a removed key with a hash of it. The hash authenticates nothing in the network, but is
/// still secret, so the node can go on using it to make its nonces unpredictable.
pub(crate) fn retire(key: &mut Key) {
    *key = derive("gossip-network 2026 retired key v1", &[&key.0]).0;
}

/// Derives the keyring's secret state from the driver's `entropy`, which is zeroed. The start nonce
/// is mixed in, so that ephemeral secrets differ even if a driver reuses its entropy.
pub(crate) fn seed_entropy(entropy: &mut [u8; 32], nonce: &[u8; 16]) -> Wiped {
    let seeded = derive("gossip-network 2026 entropy v1", &[entropy, nonce]);
    entropy.zeroize();
    seeded
}

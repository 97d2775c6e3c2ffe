//! Stateless handshake nonces, and the derivation of session keys from them.
//!
//! A handshake consists of the initiator's *hello* and the responder's *welcome*, each with a nonce
//! of its sender. The *start nonce* is the random value that a node gets each time it starts.
//!
//! A nonce is a keyed hash of this node's start nonce, the peer, its address and the current
//! *epoch*, a period of four seconds. A node can therefore verify its own nonces without a table
//! that an attacker could fill, and a returned nonce proves that the peer is now at that address.
//! All functions are pure.
//!
//! A node also sends hellos to its own number, to detect another node that uses it. Those nonces
//! omit the address, so that the node recognises its own hello from any source.
//!
//! Of two nodes with one number, the younger exits, or draws another number if it was given none.
//! It does so only after a fresh answer, so a replay cannot stop a node. Both may join if their
//! neighbours do not know each other, or if one was paused for over 2 s. They compare uptimes once
//! either is rejected. If their starts are closer than the delay of that query, either or
//! both may exit.
//!
//! With repair off, a nonce also encodes its *tick*, the time within the epoch at which it was
//! created, so that every handshake measures the RTT (see `waiting`). With repair on, the tick is
//! left out. Repeated hellos would otherwise get different welcomes, and a node of an earlier
//! release creates a new session for each.
//!
//! A nonce has 16 bytes. The key of its hash is the network key that the node started
//! with, or a hash of it once that key is removed. The tick is mixed into the first two bytes, so
//! the other 112 bits then authenticate the nonce.

use std::time::Duration;

use super::keyring::KeySerial;
use crate::config::{Config, Key, Wiped};
use crate::datagram::header::{Nonce, Nonces, SessionId};
use crate::ids::{Incarnation, NodeId, Origin, PeerAddr};
use crate::time::Monotonic;

/// A nonce is valid in the epoch of its creation and in the next.
const EPOCH_NANOS: u64 = 4_000_000_000;
/// The maximum lifetime of a nonce.
pub(super) const NONCE_LIFE_MAX: Duration = Duration::from_secs(8);

/// The length of a tick. An epoch has at most 2^16 ticks, so that the count fits in two bytes.
const TICK_NANOS: u64 = 62_500;

// Labels that separate the uses of the keyed hash.
const HELLO: &[u8] = b"gossip-network 2026 hello v2";
const WELCOME: &[u8] = b"gossip-network 2026 welcome v2";
const SESSION: &[u8] = b"gossip-network 2026 session v2";
const LAUNCH: &[u8] = b"gossip-network 2026 launch v2";

/// The key that tags the datagrams of one session, and the session's id.
pub(super) struct Secret {
    pub(super) key: Wiped,
    pub(super) id: SessionId,
    /// The network key that it is derived from.
    pub(super) serial: KeySerial,
}

/// Returns the nonce for a hello.
pub(super) fn initiator_nonce(config: &Config, peer: PeerAddr, now: Monotonic) -> Nonce {
    with_tick(config, nonce(config, HELLO, &[], peer, epoch(now)), tick(now))
}

/// Verifies that `received` is an unexpired hello nonce of this node for this peer and address, and
/// returns its age as [`verify`] does.
pub(super) fn verify_hello(
    config: &Config,
    peer: PeerAddr,
    now: Monotonic,
    received: Nonce,
) -> Option<Duration> {
    verify(config, now, received, |epoch| nonce(config, HELLO, &[], peer, epoch))
}

/// Returns the nonce for a welcome.
pub(super) fn responder_nonce(
    config: &Config,
    peer: PeerAddr,
    now: Monotonic,
    initiator: Nonce,
) -> Nonce {
    with_tick(config, nonce(config, WELCOME, &initiator.0, peer, epoch(now)), tick(now))
}

/// Like [`verify_hello`], for a welcome nonce.
pub(super) fn verify_welcome(
    config: &Config,
    peer: PeerAddr,
    now: Monotonic,
    received: Nonces,
) -> Option<Duration> {
    let Nonces { initiator, responder } = received;
    verify(config, now, responder, |epoch| nonce(config, WELCOME, &initiator.0, peer, epoch))
}

/// Returns the age of `received` if it equals `expected(epoch)` for an epoch that is still valid.
/// With repair on, nonces have no tick, so the age counts from the start of that epoch.
fn verify(
    config: &Config,
    now: Monotonic,
    received: Nonce,
    expected: impl Fn(u64) -> Nonce,
) -> Option<Duration> {
    valid_epochs(now).find_map(|epoch| {
        let expected = expected(epoch);
        // Recover the tick that `with_tick` mixed in. It is 0 for a valid nonce without one.
        let tick = u16::from_le_bytes([0, 1].map(|index| received.0[index] ^ expected.0[index]));
        let created = Monotonic((epoch * EPOCH_NANOS).saturating_add(u64::from(tick) * TICK_NANOS));
        (with_tick(config, expected, tick) == received).then(|| now.since(created))
    })
}

/// With repair off, XORs the tick into the first two bytes of a nonce.
fn with_tick(config: &Config, mut nonce: Nonce, tick: u16) -> Nonce {
    if !config.spreading.repair {
        nonce.0.iter_mut().zip(tick.to_le_bytes()).for_each(|(byte, mask)| *byte ^= mask);
    }
    nonce
}

/// Derives a session's secret from the nonces. Both ends get the same result.
pub(super) fn session_secret(
    key: &Key,
    initiator: Origin,
    responder: Origin,
    nonces: Nonces,
) -> Secret {
    let mut hasher = blake3::Hasher::new_keyed(&key.0);
    hasher.update(SESSION);
    for end in [initiator, responder] {
        hasher.update(&end.node.0.to_le_bytes()).update(&end.incarnation.to_le_bytes());
    }
    hasher.update(&nonces.initiator.0).update(&nonces.responder.0);
    secret(&hasher)
}

/// Derives the session secret of two nodes that were launched together.
pub(super) fn launched(
    key: &Key,
    launch: &[u8; 16],
    a: NodeId,
    b: NodeId,
    incarnation: Incarnation,
) -> Secret {
    let mut hasher = blake3::Hasher::new_keyed(&key.0);
    hasher.update(LAUNCH).update(launch);
    for node in [a.min(b), a.max(b)] {
        hasher.update(&node.0.to_le_bytes());
    }
    hasher.update(&incarnation.to_le_bytes());
    secret(&hasher)
}

/// Reads a 32-byte key and a 4-byte session id from the hasher's output.
fn secret(hasher: &blake3::Hasher) -> Secret {
    // Read the key and the id together, because each read hashes again.
    let mut output = zeroize::Zeroizing::new([0; 36]);
    hasher.finalize_xof().fill(&mut *output);
    let mut key = Wiped(Key([0; 32]));
    let mut id = [0; 4];
    key.0.0.copy_from_slice(&output[..32]);
    id.copy_from_slice(&output[32..]);
    Secret { key, id: SessionId(id), serial: KeySerial::default() }
}

/// Computes a nonce without its tick. `label` separates hellos from welcomes. `answered` is the
/// nonce that a welcome replies to, and is empty for a hello.
fn nonce(config: &Config, label: &[u8], answered: &[u8], peer: PeerAddr, epoch: u64) -> Nonce {
    let mut hasher = blake3::Hasher::new_keyed(&config.key.0);
    hasher.update(label).update(&config.start.nonce).update(answered);
    let ip = match peer.addr.ip().to_canonical() {
        std::net::IpAddr::V4(ip) => ip.to_ipv6_mapped(),
        std::net::IpAddr::V6(ip) => ip,
    };
    hasher.update(&peer.node.0.to_le_bytes());
    if peer.node != config.node {
        hasher.update(&ip.octets()).update(&peer.addr.port().to_le_bytes());
    }
    hasher.update(&epoch.to_le_bytes());
    let mut nonce = [0; 16];
    nonce.copy_from_slice(&hasher.finalize().as_bytes()[..16]);
    Nonce(nonce)
}

fn epoch(now: Monotonic) -> u64 {
    now.0 / EPOCH_NANOS
}

/// The time since the start of the current epoch, in ticks.
fn tick(now: Monotonic) -> u16 {
    (now.0 % EPOCH_NANOS / TICK_NANOS) as u16
}

/// The epochs whose nonces are still valid.
fn valid_epochs(now: Monotonic) -> impl Iterator<Item = u64> {
    let epoch = epoch(now);
    epoch.saturating_sub(1)..=epoch
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config_with_start(nonce: u64) -> Config {
        Config::new(NodeId(9), crate::testing::start(nonce), Key([7; 32]), 1)
    }

    fn peer(node: u32, addr: &str) -> PeerAddr {
        PeerAddr { node: NodeId(node), addr: addr.parse().unwrap() }
    }

    const AT: Monotonic = Monotonic(100_000_000_000);

    #[test]
    fn nonce_binds_start_peer_address_time() {
        let (ours, remote) = (config_with_start(1), peer(8, "127.0.0.1:7008"));
        let hello = initiator_nonce(&ours, remote, AT);
        let both =
            Nonces { initiator: hello, responder: responder_nonce(&ours, remote, AT, hello) };
        let is_valid = |config: &Config, peer: PeerAddr, seconds: u64| {
            let now = AT + Duration::from_secs(seconds);
            let welcome = verify_welcome(config, peer, now, both).is_some();
            assert_eq!(verify_hello(config, peer, now, hello).is_some(), welcome);
            welcome
        };
        assert!(is_valid(&ours, remote, 0) && is_valid(&ours, remote, 4));
        assert!(is_valid(&ours, peer(8, "[::ffff:127.0.0.1]:7008"), 0), "IPv4-mapped address");
        assert!(!is_valid(&ours, remote, 8));
        assert!(!is_valid(&config_with_start(2), remote, 0));
        assert!(!is_valid(&ours, peer(7, "127.0.0.1:7008"), 0));
        assert!(!is_valid(&ours, peer(8, "127.0.0.1:7009"), 0));
        assert!(!is_valid(&ours, peer(8, "127.0.0.2:7008"), 0));
        let swapped = Nonces { initiator: both.responder, responder: both.initiator };
        assert_eq!(verify_welcome(&ours, remote, AT, swapped), None);
    }

    #[test]
    fn nonce_has_an_age_with_repair_off() {
        let (mut ours, remote) = (config_with_start(1), peer(8, "127.0.0.1:7008"));
        std::sync::Arc::make_mut(&mut ours.spreading).repair = false;
        let (created, age) = (AT + Duration::from_millis(3_900), Duration::from_millis(300));
        let hello = initiator_nonce(&ours, remote, created);
        assert_eq!(verify_hello(&ours, remote, created + age, hello), Some(age));
        assert_eq!(verify_hello(&ours, peer(7, "127.0.0.1:7008"), created, hello), None);
    }

    /// Derives the keys independently, as the documentation specifies.
    #[test]
    fn key_derivation_matches_docs() {
        let key = Key([7; 32]);
        let origin = |node, incarnation| Origin { node: NodeId(node), incarnation };
        let nonces = Nonces { initiator: Nonce([1; 16]), responder: Nonce([2; 16]) };
        let secret = session_secret(&key, origin(9, 1), origin(8, 3), nonces);
        let mut input = b"gossip-network 2026 session v2".to_vec();
        // Each end's number (4 bytes) and incarnation (8), then both nonces.
        input.extend([9, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0]);
        input.extend([8, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0]);
        input.extend([1; 16]);
        input.extend([2; 16]);
        let mut bytes = [0; 36];
        blake3::Hasher::new_keyed(&key.0).update(&input).finalize_xof().fill(&mut bytes);
        assert_eq!((&secret.key.0.0[..], &secret.id.0[..]), bytes.split_at(32));

        // Nodes launched together get the same secret, whichever of them derives it.
        let launch = |a, b| launched(&key, &[5; 16], NodeId(a), NodeId(b), 1);
        let mut input = b"gossip-network 2026 launch v2".to_vec();
        input.extend([5; 16]);
        // The lower number, the higher number, and the incarnation.
        input.extend([8, 0, 0, 0, 9, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0]);
        blake3::Hasher::new_keyed(&key.0).update(&input).finalize_xof().fill(&mut bytes);
        for secret in [launch(8, 9), launch(9, 8)] {
            assert_eq!((&secret.key.0.0[..], &secret.id.0[..]), bytes.split_at(32));
        }
    }
}

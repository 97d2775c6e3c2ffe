//! Tests of encryption, cluster labels and key rotation between whole nodes.
//!
//! To *rekey* is to replace a session's encryption keys through a new key exchange. To *rotate* is
//! to replace the network key, which authenticates the members.

use std::assert_matches;
use std::time::Duration;

use super::network::{KEY, MODES, TestNetwork, addr};
use crate::datagram::header::{self, Header};
use crate::{Encryption, Event, Key, Keys, NodeId, Notice, Security};

mod ciphers;
#[cfg(unix)]
mod erasure;
mod mismatch;
mod rekeying;
mod rotation;
mod secrets;
mod usage_limits;

const SECOND: Duration = Duration::from_secs(1);
const NEW_KEY: Key = Key([8; 32]);

/// Sets a node's encryption mode and cluster label. The node rekeys every five seconds. The first
/// two nodes have AES, so a line of three uses both ciphers.
fn secure(network: &mut TestNetwork, node: u32, encryption: Encryption, label: Option<&str>) {
    let label = label.map(String::from);
    let security = Security { encryption, label, rekey_after: SECOND * 5, has_fast_aes: node <= 2 };
    network.node(node).secure(&security, [node as u8; 32]).unwrap();
}

fn set_keys(network: &mut TestNetwork, node: u32, keys: &[Key]) {
    let now = network.now();
    network.node(node).set_keys(now, &Keys::new(keys.iter().copied()).unwrap());
}

/// A line with one node per entry of `modes`, whose datagrams are recorded. The nodes were started
/// separately, so each link needs a handshake.
fn line(modes: &[Encryption]) -> TestNetwork {
    let links: Vec<(u32, u32)> = (1..modes.len() as u32).map(|node| (node, node + 1)).collect();
    let mut network = TestNetwork::with(modes.len() as u32, &links, |config| {
        (config.launch, config.start.nonce) = (None, [config.node.0 as u8; 16]);
    });
    (1..).zip(modes).for_each(|(node, mode)| secure(&mut network, node, *mode, None));
    network.recorded = Some(Vec::new());
    network
}

/// Whether `text` appears unencrypted in a recorded datagram from node `from`.
fn is_readable(network: &TestNetwork, from: u32, text: &str) -> bool {
    let sent = network.recorded.iter().flatten().filter(|(sender, ..)| *sender == from);
    sent.flat_map(|(.., bytes)| bytes.windows(text.len())).any(|bytes| bytes == text.as_bytes())
}

/// The ids of the keys with which a node has encrypted its datagrams, in order of use.
fn key_ids(network: &TestNetwork, from: u32) -> Vec<[u8; 2]> {
    let sent = network.recorded.iter().flatten().filter(|(sender, ..)| *sender == from);
    let id = |(.., bytes): &(u32, u32, Vec<u8>)| match header::read(bytes).unwrap().header {
        Header::Encrypted { key, .. } => Some(key.0),
        _ => None,
    };
    let mut ids: Vec<_> = sent.filter_map(id).collect();
    ids.dedup();
    ids
}

/// Sends a message from each node every 20 ms, for `time`, and returns the total number sent.
fn stream(network: &mut TestNetwork, time: Duration) -> u64 {
    let (nodes, rounds) = (network.nodes.len() as u32, time.as_millis() as u64 / 20);
    for _ in 0..rounds {
        (1..=nodes).for_each(|node| _ = network.send(node, "banana"));
        network.run(Duration::from_millis(20));
    }
    rounds * u64::from(nodes)
}

fn suspicions(network: &TestNetwork) -> usize {
    network.count_events(|_, event| matches!(event, Event::PeerSuspected { .. }))
}

#[test]
fn encrypts_everything_and_rekeys_without_loss() {
    // Nodes that were launched together begin with sessions, while those of `line` need handshakes.
    let mut launched = TestNetwork::ring(3);
    (1..=3).for_each(|node| secure(&mut launched, node, Encryption::Required, None));
    launched.recorded = Some(Vec::new());
    for mut network in [launched, line(&[Encryption::Required; 3])] {
        let mut sent = stream(&mut network, SECOND);
        let exchanges = network.node(1).security_status().key_exchanges;
        assert_eq!(network.count(|c| c.dropped_tag), 0);
        // Long enough to rekey three times.
        sent += stream(&mut network, SECOND * 16);
        network.run(SECOND);
        assert!((1..=3).all(
            |node| network.stored_count(node) == sent && !is_readable(&network, node, "banana")
        ));
        assert!(network.node(1).security_status().key_exchanges >= exchanges + 3);
        assert_eq!(network.count(|c| c.dropped_tag + c.datagrams_lost), 0);
        assert_eq!(suspicions(&network), 0);
    }
}

#[test]
fn transitional_node_bridges_both_modes() {
    use Encryption::{Off, Required, Transitional};
    let mut network = line(&[Off, Transitional, Transitional, Required]);
    network.run(SECOND * 2);
    let sent = stream(&mut network, SECOND);
    network.run(SECOND);
    assert!((1..=4).all(|node| network.stored_count(node) == sent));
    // Only the link between nodes 1 and 2 carries clear text.
    assert!(is_readable(&network, 2, "banana") && !is_readable(&network, 4, "banana"));
    assert_eq!(
        [1, 2, 3, 4].map(|node| network.node(node).security_status().clear_neighbours),
        [1, 1, 0, 0]
    );
    assert!((1..=4).all(|node| network.node(node).next_notice().is_none()));
}

#[test]
fn required_encryption_never_falls_back() {
    let mut network = line(&[Encryption::Required, Encryption::Off]);
    let sent = stream(&mut network, SECOND * 10);
    // Each node has only its own half of the messages.
    assert_eq!((network.stored_count(1), network.stored_count(2)), (sent / 2, sent / 2));
    assert!(!is_readable(&network, 1, "banana"));
    assert_matches!(network.node(1).next_notice(), Some(Notice::PeerSendsClearText { .. }));
    assert_matches!(network.node(2).next_notice(), Some(Notice::PeerRequiresEncryption { .. }));
}

#[test]
fn labels_must_match() {
    for (labels, should_link) in [
        ([Some("a"), Some("a")], true),
        ([Some("a"), Some("b")], false),
        ([Some("a"), None], false),
    ] {
        let mut network = line(&[Encryption::Off; 2]);
        (1..)
            .zip(labels)
            .for_each(|(node, label)| secure(&mut network, node, Encryption::Off, label));
        network.send(1, "banana");
        network.run(SECOND * 3);
        assert_eq!(network.stored_count(2) == 1, should_link, "{labels:?}");
        assert_eq!(
            network.count_events(|_, event| matches!(event, Event::OtherKey { .. })) == 0,
            should_link
        );
    }
}

#[test]
fn rotation_is_lossless_and_revokes_key() {
    for mode in MODES {
        let mut network = line(&[mode; 4]);
        let mut sent = stream(&mut network, SECOND * 8);
        // Add the new key, make it the one in use, then remove the old one.
        for keys in [&[KEY, NEW_KEY][..], &[NEW_KEY, KEY], &[NEW_KEY]] {
            for node in 1..=4 {
                set_keys(&mut network, node, keys);
                sent += stream(&mut network, SECOND / 2);
            }
        }
        network.run(SECOND * 2);
        assert!((1..=4).all(|node| network.stored_count(node) == sent), "{mode:?}");
        assert_eq!(suspicions(&network), 0, "{mode:?}");

        // A node that goes back to the old key is locked out.
        set_keys(&mut network, 4, &[KEY]);
        network.send(4, "stale");
        network.run(SECOND * 5);
        assert_eq!(network.stored_count(3), sent);
        assert!(
            network.count_events(
                |reporter, event| reporter == 3 && matches!(event, Event::OtherKey { .. })
            ) > 0
        );
    }
}

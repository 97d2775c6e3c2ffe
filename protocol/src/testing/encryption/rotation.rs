//! Tests of key rotation: key lists that differ between nodes, or change just after a handshake.
//!
//! Every node starts with `KEY`. A node uses the first key of its list, and accepts all of them.
//! `MODES` runs a test with and without encryption.

use super::*;
use crate::datagram::discovery::{Discover, Discovery};
use crate::ids::Origin;

/// Removing the old key ends the link's sessions, so a new one is needed. The link has just made
/// two, and a third so soon is usually refused. Here it must be allowed, so that no message is
/// lost.
#[test]
fn key_removal_right_after_handshake() {
    for mode in MODES {
        let mut network = line(&[mode; 2]);
        let mut sent = stream(&mut network, SECOND / 10);
        // Each node has opened one session, and both ends count it.
        assert_eq!(network.count(|c| c.sessions_made), 4);
        set_keys(&mut network, 2, &[NEW_KEY, KEY]);
        set_keys(&mut network, 1, &[NEW_KEY]);
        sent += stream(&mut network, SECOND);
        network.run(SECOND / 2);
        assert_eq!((network.stored_count(1), network.stored_count(2)), (sent, sent), "{mode:?}");
        network.run(SECOND * 10);
        assert_eq!((suspicions(&network), network.count(|c| c.limit_sessions_refused)), (0, 0));
    }
}

/// Node 2 removes the key in use, which ends its sessions, and adds it again. An ended session's
/// nonces are still valid, so a replay of its opening datagram could recreate it. That must not
/// happen.
#[test]
fn restored_key_revives_no_session() {
    for mode in MODES {
        let mut network = line(&[mode; 2]);
        (1..=2).for_each(|node| set_keys(&mut network, node, &[NEW_KEY, KEY]));
        stream(&mut network, SECOND / 10);
        set_keys(&mut network, 2, &[KEY]);
        set_keys(&mut network, 2, &[NEW_KEY, KEY]);
        for (_, _, bytes) in network.recorded.take().unwrap().iter().filter(|(from, ..)| *from == 1)
        {
            network.inject(2, 1, bytes);
            assert!(!network.node(2).last_datagram_was_in_session(), "{mode:?}");
        }
    }
}

/// A seed must answer a discovery request with the key of that request, which may be the only one
/// that the joining node has.
#[test]
fn seed_answers_with_same_key() {
    let mut network = TestNetwork::with_links(1, &[]);
    network.recorded = Some(Vec::new());
    set_keys(&mut network, 1, &[KEY, NEW_KEY]);
    for key in [KEY, NEW_KEY] {
        let sender = Origin { node: NodeId(9), incarnation: 1 };
        network.inject(1, 9, &Discovery::Discover(Discover { sender, nonce: [1; 16] }).seal(&key));
        network.flush_all();
        let (.., answer) = network.recorded.as_mut().unwrap().pop().unwrap();
        assert!(Discovery::open(&answer, [&key]).is_ok());
    }
}

/// Nodes that were launched together derive their first session without a handshake, so a message
/// arrives after 1 ms. That session must not work if their cluster labels differ.
#[test]
fn nodes_launched_together_need_matching_labels() {
    for (label, held) in [("a", 1), ("b", 0)] {
        let mut network = TestNetwork::with_links(2, &[(1, 2)]);
        secure(&mut network, 1, Encryption::Off, Some("a"));
        secure(&mut network, 2, Encryption::Off, Some(label));
        network.send(1, "banana");
        network.run(Duration::from_millis(1));
        assert_eq!(network.stored_count(2), held);
    }
}

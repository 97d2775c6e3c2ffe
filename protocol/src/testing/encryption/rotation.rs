//! Tests of key rotation: key lists that differ between nodes, or change just after a handshake.

use super::*;
use crate::datagram::discovery::{Discover, Discovery};
use crate::ids::Origin;

/// The link already has two recent sessions, and a third is usually refused.
#[test]
fn key_removal_right_after_handshake() {
    for mode in MODES {
        let mut table = line(&[mode; 2]);
        let mut sent = stream(&mut table, SECOND / 10);
        assert_eq!(table.count(|c| c.sessions_made), 4);
        set_keys(&mut table, 2, &[NEW_KEY, KEY]);
        set_keys(&mut table, 1, &[NEW_KEY]);
        sent += stream(&mut table, SECOND);
        table.run(SECOND / 2);
        assert_eq!((table.held(1), table.held(2)), (sent, sent), "{mode:?}");
        table.run(SECOND * 10);
        assert_eq!((suspicions(&table), table.count(|c| c.limit_sessions_refused)), (0, 0));
    }
}

/// The ended session's nonces are still valid, so a replay of its opening datagram could recreate
/// it.
#[test]
fn restored_key_revives_no_session() {
    for mode in MODES {
        let mut table = line(&[mode; 2]);
        (1..=2).for_each(|node| set_keys(&mut table, node, &[NEW_KEY, KEY]));
        stream(&mut table, SECOND / 10);
        set_keys(&mut table, 2, &[KEY]);
        set_keys(&mut table, 2, &[NEW_KEY, KEY]);
        for (_, _, bytes) in table.recorded.take().unwrap().iter().filter(|sent| sent.0 == 1) {
            table.inject(2, 1, bytes);
            assert!(!table.node(2).last_datagram_was_in_session(), "{mode:?}");
        }
    }
}

#[test]
fn seed_answers_with_same_key() {
    let mut table = Table::with_links(1, &[]);
    table.recorded = Some(Vec::new());
    set_keys(&mut table, 1, &[KEY, NEW_KEY]);
    for key in [KEY, NEW_KEY] {
        let sender = Origin { node: NodeId(9), incarnation: 1 };
        table.inject(1, 9, &Discovery::Discover(Discover { sender, nonce: [1; 16] }).seal(&key));
        table.flush_all();
        let (.., answer) = table.recorded.as_mut().unwrap().pop().unwrap();
        assert!(Discovery::open(&answer, [&key]).is_ok());
    }
}

#[test]
fn labels_separate_shared_launch() {
    for (label, held) in [("a", 1), ("b", 0)] {
        let mut table = Table::with_links(2, &[(1, 2)]);
        secure(&mut table, 1, Encryption::Off, Some("a"));
        secure(&mut table, 2, Encryption::Off, Some(label));
        table.send(1, "banana");
        table.run(Duration::from_millis(1));
        assert_eq!(table.held(2), held);
    }
}

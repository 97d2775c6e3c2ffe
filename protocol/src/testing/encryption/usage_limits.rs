//! Tests of the limits on how many datagrams a key encrypts, and how many forgeries a session bears.
//!
//! The limits are too high to reach, so `wear` advances the counts to just below them.

use super::*;
use crate::Outputs;
use crate::datagram::sessions::exchange::{
    FORGED_MAX, SEALED_BEFORE_REKEYING, SEALED_BEFORE_RETIRING, Step,
};

/// Two nodes that share one session, and have used its first keys. No rekeying is due by age.
fn pair() -> TestNetwork {
    let mut network = TestNetwork::with_links(2, &[(1, 2)]);
    let security =
        Security { encryption: Encryption::Required, has_fast_aes: true, ..Security::default() };
    (1..=2).for_each(|node| network.node(node).secure(&security, [node as u8; 32]).unwrap());
    stream(&mut network, SECOND / 10);
    network.recorded = Some(Vec::new());
    network
}

/// Returns the encrypted datagram with a new message of node 1, without delivering it.
fn intercept(network: &mut TestNetwork) -> Vec<u8> {
    let (now, mut out) = (network.now(), Outputs::default());
    network.node(1).send_anyway(now, b"banana", 1).unwrap();
    network.node(1).flush(&mut out);
    out.datagrams().next().unwrap().1.to_vec()
}

#[test]
fn busy_keys_are_replaced_without_loss() {
    let mut network = pair();
    let before = network.stored_count(2);
    network.node(1).fx.sessions.wear(SEALED_BEFORE_REKEYING - 50, 0);
    let mut sent = stream(&mut network, SECOND / 10);
    assert_eq!(key_ids(&network, 1).len(), 1);

    sent += stream(&mut network, SECOND * 2);
    assert_eq!([1, 2].map(|node| key_ids(&network, node).len()), [2, 2]);
    assert_eq!(network.stored_count(2), before + sent);
    assert_eq!(network.count(|c| c.dropped_tag + c.datagrams_lost), 0);
}

#[test]
fn worn_keys_stop_encrypting_without_key_exchange() {
    let mut network = pair();
    network.filter = Box::new(|_, _, frames| Step::of(frames).is_none());
    network.node(1).fx.sessions.wear(SEALED_BEFORE_RETIRING - 50, 0);
    let mut sent = network.stored_count(2) + stream(&mut network, SECOND / 10);
    assert_eq!(network.stored_count(2), sent, "the keys serve while rekeying fails");

    // Node 1 falls silent, but still decrypts.
    network.node(1).fx.sessions.wear(50, 0);
    network.recorded = Some(Vec::new());
    sent += stream(&mut network, SECOND / 10);
    assert!(key_ids(&network, 1).is_empty() && !is_readable(&network, 1, "banana"));
    assert_eq!(network.stored_count(1), sent);

    network.filter = Box::new(|_, _, _| true);
    network.run(SECOND * 5);
    assert_eq!(network.stored_count(2), sent);
}

#[test]
fn forgeries_end_a_session_and_another_replaces_it() {
    let mut network = pair();
    let before = network.stored_count(2);
    network.node(2).fx.sessions.wear(0, FORGED_MAX - 2);

    // The count outlives the keys.
    let exchanges = network.node(2).security_status().key_exchanges;
    network.node(1).fx.sessions.wear(SEALED_BEFORE_REKEYING, 0);
    network.run(SECOND * 2);
    assert_eq!(network.node(2).security_status().key_exchanges, exchanges + 1);

    // After the second forgery, even the original is refused.
    for _ in 0..2 {
        let original = intercept(&mut network);
        let mut forged = original.clone();
        *forged.last_mut().unwrap() ^= 1;
        network.inject(2, 1, &forged);
        network.inject(2, 1, &original);
        assert_eq!(network.stored_count(2), before + 1);
    }

    network.run(SECOND * 5);
    assert_eq!(network.stored_count(2), before + 2);
    assert!(network.count(|c| c.sessions_made) >= 2);
}

//! Tests of the lifecycle of encryption keys: when they are agreed, replaced and forgotten.
//!
//! The nodes of `line` rekey every five seconds. Keys that are not replaced expire a minute later.

use super::*;
use crate::datagram::frame::Frame;
use crate::datagram::sessions::exchange::Step;

/// Simultaneous hellos (handshake requests) create two sessions, and each end sends its data in a
/// different one. An end must keep rekeying its session, although the peer sends only key exchange
/// messages in it.
#[test]
#[ignore = "slow"]
fn rekeys_after_simultaneous_hellos() {
    let mut network = line(&[Encryption::Required; 2]);
    stream(&mut network, SECOND * 22);
    // Both ends count both sessions. In 22 s, each end uses its first key and four replacements.
    assert_eq!(network.count(|c| c.sessions_made), 4);
    assert!((1..=2).all(|node| key_ids(&network, node).len() >= 5));
    assert_eq!(network.count(|c| c.dropped_session), 0);
}

#[test]
fn keys_expire_without_key_exchange() {
    let mut network = line(&[Encryption::Required; 2]);
    network.run(SECOND);
    // Drop all key exchange messages. The keys stay usable for a minute after rekeying is due.
    network.filter = Box::new(|_, _, frames| Step::of(frames).is_none());
    network.run(SECOND * 60);
    assert_eq!(suspicions(&network), 0);
    // Once they have expired, the node sends neither encrypted datagrams nor clear text.
    network.run(SECOND * 7);
    network.recorded = Some(Vec::new());
    network.send(1, "banana");
    network.run(SECOND);
    assert!(key_ids(&network, 1).is_empty() && !is_readable(&network, 1, "banana"));
    // The message arrives after the next key exchange.
    network.filter = Box::new(|_, _, _| true);
    network.run(SECOND * 10);
    assert_eq!(network.stored_count(2), 1);
}

/// `reveal` decrypts a datagram that the node sent, which works only while it has the key.
#[test]
fn unused_session_keys_are_erased() {
    let mut network = line(&[Encryption::Required; 2]);
    stream(&mut network, SECOND);
    let (.., sent) =
        network.recorded.iter().flatten().rfind(|(from, ..)| *from == 1).unwrap().clone();
    network.kill(2);
    assert!(network.node(1).reveal(NodeId(2), &sent).is_some());
    network.run(SECOND * 70);
    assert!(network.node(1).reveal(NodeId(2), &sent).is_none());
}

/// Node 1 probes a non-neighbour every 15 s, so each probe needs a new session, which both ends
/// count. The peer must not reply in the old session, which has expired at the sender.
#[test]
fn reply_arrives_after_long_silence() {
    let mut network = TestNetwork::with(2, &[], |config| {
        (config.launch, config.start.nonce) = (None, [config.node.0 as u8; 16]);
        std::sync::Arc::make_mut(&mut config.spreading).healing = false;
    })
    .secured(Encryption::Required);
    for _ in 0..3 {
        let now = network.now();
        network.node(1).fx.set_time(now);
        network.node(1).fx.send_to(addr(2), &Frame::Probe { on_behalf_of: None });
        network.run(SECOND * 15);
    }
    assert_eq!(network.count(|c| c.sessions_made), 6);
    assert_eq!(network.count(|c| c.dropped_session), 0);
}

/// A key exchange message must count as received in a session. The driver then remembers the local
/// address at which it arrived, so that a host with several addresses responds from that one.
#[test]
fn key_exchange_validates_address() {
    let mut network = TestNetwork::with_links(2, &[(1, 2)]).secured(Encryption::Required);
    network.recorded = Some(Vec::new());
    network.send(1, "banana");
    network.flush_all();
    let (.., initiation) = network.recorded.take().unwrap().swap_remove(0);
    network.inject(2, 1, &initiation);
    assert!(network.node(2).last_datagram_was_in_session());
}

/// Delivery takes five datagrams of 1 ms each: two for the handshake, two for the key exchange, and
/// the message.
#[test]
fn encryption_adds_one_round_trip() {
    let mut network = line(&[Encryption::Required; 2]);
    network.send(1, "banana");
    network.run(Duration::from_millis(4));
    assert_eq!(network.stored_count(2), 0);
    network.run(Duration::from_millis(1));
    assert_eq!(network.stored_count(2), 1);
}

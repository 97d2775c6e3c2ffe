//! A peer whose release is too old is reported once and declared dead.

use std::time::Duration;

use crate::datagram::extension::{Extension, FEATURES};
use crate::datagram::frame::Frame;
use crate::testing::network::{TestNetwork, addr};
use crate::{NodeId, Notice, PeerState};

const SECOND: Duration = Duration::from_secs(1);

/// Gives node 1 the reply of a peer that lacks the last feature.
fn reply_as_old_peer(network: &mut TestNetwork, peer: u32) {
    let (kind, body) = Extension::Capabilities(FEATURES >> 1).encode();
    network.feed(1, peer, &[Frame::Extension { kind, body: &body }]);
}

#[test]
fn old_peer_holds_no_sender_and_links_again_after_its_upgrade() {
    let mut network =
        TestNetwork::with(2, &[(1, 2)], |config| config.limits_mut().messages_max = 64);
    network.run(SECOND);
    reply_as_old_peer(&mut network, 2);
    network.run(SECOND * 60);

    assert_eq!(network.node(1).links(), [(NodeId(2), PeerState::Dead)]);
    assert_eq!(network.node(1).next_notice(), Some(Notice::PeerTooOld { addr: addr(2).addr }));
    assert_eq!(network.node(1).next_notice(), None);
    assert!(network.node(1).fx.counters.dropped_version > 0);

    for _ in 0..200 {
        let now = network.now();
        network.node(1).send(now, b"banana", 1).unwrap();
        network.run(SECOND / 100);
    }
    assert_eq!(network.node(1).in_flight(), 0);

    network.start(2, 2, &[1]);
    network.run(SECOND * 10);
    assert_eq!(network.stored_count(2), 64);
}

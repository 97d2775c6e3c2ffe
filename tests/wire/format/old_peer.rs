//! Peers that do not answer a capability probe, or whose answer shows that they are too old.
//!
//! The node under test is node 9, with the neighbours 8 and 10.

use gossip_protocol::Notice;

use super::large_messages::assert_sent;
use super::*;

/// Counts the datagrams to a node that have a capability probe and nothing else.
fn probes_to(node: u32, sent: &[Sent]) -> usize {
    sent.iter().filter(|sent| **sent == (addr(node), hex(CAPABILITY_PROBE))).count()
}

#[test]
fn old_peer_is_reported_once_and_ignored() {
    for reply in [OLD_ANSWER, WITHOUT_PARTS] {
        let mut fixture = Fixture::with_unknown_features();
        assert_sent(&fixture.advance(200), 10, CAPABILITY_PROBE);
        fixture.feed(10, reply);
        for _ in 0..50 {
            assert_eq!(probes_to(10, &fixture.advance(200)), 0);
            assert_eq!(fixture.feed(10, &[HEARTBEAT, PROBE].join(" ")), []);
        }

        let notices = Vec::from_iter(std::iter::from_fn(|| fixture.node.next_notice()));
        assert!(matches!(notices[..], [Notice::PeerTooOld { addr: it, .. }] if it == addr(10)));
    }
}

/// The oldest peers drop every datagram that has an extension, so the probe must travel alone,
/// although the heartbeats of a new node with a name come with several extensions.
#[test]
fn probe_travels_alone_until_it_is_answered() {
    let mut options = ClusterOptions::default();
    options.name = Some("nine".into());
    let packs_frames = |config: &mut Config| {
        config.launch = None;
        config.limits_mut().packed_datagram_bytes_max = 1_200;
    };
    let mut fixture =
        Fixture::build(packs_frames, |config| Node::with_cluster(config, &options, at(0)));
    for node in [8, 10] {
        fixture.complete_handshake(node);
    }
    let mut fixture = fixture.joined();

    fixture.feed(8, CAPABILITIES);
    let sent = fixture.advance(1_000);
    assert_eq!(probes_to(8, &sent), 0);
    assert!(probes_to(10, &sent) >= 2);
}

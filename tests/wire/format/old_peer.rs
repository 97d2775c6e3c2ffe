//! A neighbour that behaves like release 0.1.0 (577b404), which drops any datagram with an
//! extension frame (kind 23). A node detects such a peer with a capability probe, which the peer
//! answers like an ordinary probe.
//!
//! The node under test is node 9, with the neighbours 8 and 10. The tests use surveys, which are
//! queries to all members, because those need extension frames.

use std::time::Duration;

use gossip_protocol::{MemberState, Notice, Query};

use super::*;

/// Runs the node for some seconds between two such neighbours. Fails if either is sent an extension
/// frame, and returns the number of capability probes that they answered.
fn run_between_old_peers(fixture: &mut Fixture, seconds: u64) -> usize {
    let mut probes = 0;
    // Each step takes 10 ms, and the neighbours send a heartbeat every 200 ms.
    for step in 0..seconds * 100 {
        let mut sent = fixture.flush();
        sent.extend(fixture.advance(10));
        if step % 20 == 0 {
            sent.extend([8, 10].into_iter().flat_map(|node| fixture.feed(node, HEARTBEAT)));
        }
        while let Some((to, frame)) = sent.pop() {
            assert_ne!(frame[0], EXTENSION_KIND, "an extension frame for {to}");
            if frame == hex(CAPABILITY_PROBE) {
                probes += 1;
                sent.extend(fixture.feed(u32::from(to.port()) - 7000, OLD_ANSWER));
            }
        }
    }
    probes
}

/// The peers that the node has reported as not supporting queries since the last call.
fn take_reported_peers(fixture: &mut Fixture) -> Vec<SocketAddr> {
    let addr = |notice| match notice {
        Notice::QueriesUnsupported { addr, .. } => addr,
        other => panic!("{other:?}"),
    };
    let mut addrs: Vec<_> = std::iter::from_fn(|| fixture.node.next_notice()).map(addr).collect();
    addrs.sort_unstable();
    addrs
}

#[test]
fn probes_and_reports_old_peer_once() {
    let mut fixture = Fixture::with_unknown_features();
    let mut probes = run_between_old_peers(&mut fixture, 5);
    assert_eq!(probes, 2, "catching up needs an extension");
    for _ in 0..3 {
        fixture.node.survey(at(fixture.now_ms), Query::Members, Duration::from_secs(2)).unwrap();
        probes += run_between_old_peers(&mut fixture, 1);
        let (_, survey) = fixture.node.next_survey().expect("it ends before its timeout");
        let states: Vec<_> = survey.members.iter().map(|it| (it.node.0, it.state)).collect();
        let (old, alive) = (MemberState::Unsupported, MemberState::Alive);
        assert_eq!(states, [(8, old), (9, alive), (10, old)]);
        assert!(!survey.is_complete());
        probes += run_between_old_peers(&mut fixture, 30);
    }
    assert_eq!(probes, 2, "one for each peer");
    assert_eq!(take_reported_peers(&mut fixture), [addr(8), addr(10)]);
}

/// Node 8 routes a query through node 9 to the old node 10. Node 9 must not forward it, and answers
/// each retry with `UNSUPPORTED`.
#[test]
fn request_via_old_peer_is_unsupported() {
    let mut fixture = Fixture::with_unknown_features();
    assert_eq!(fixture.feed(8, REQUEST_FOR_10), [(addr(10), hex(CAPABILITY_PROBE))]);
    assert!(fixture.feed(10, OLD_ANSWER).iter().all(|(to, _)| *to != addr(10)));
    for _ in 0..3 {
        assert_eq!(fixture.feed(8, REQUEST_FOR_10), [(addr(8), hex(UNSUPPORTED))]);
    }
    assert_eq!(take_reported_peers(&mut fixture), [addr(10)]);
}

/// The neighbours never answer the capability probe. The node repeats it only while the survey
/// runs.
#[test]
fn probing_stops_when_survey_ends() {
    // Without repair there is nothing to catch up with, so only the survey needs an extension.
    let mut fixture = Fixture::started_separately(|config| {
        std::sync::Arc::make_mut(&mut config.spreading).repair = false;
    });
    fixture.node.survey(at(0), Query::Members, Duration::from_secs(1)).unwrap();
    let mut sent = fixture.flush();
    sent.extend(fixture.advance(1_100));
    let (_, survey) = fixture.node.next_survey().unwrap();
    assert_eq!(survey.members[0].state, MemberState::NoAnswer);
    assert!(sent.iter().all(|(_, frame)| frame[0] != EXTENSION_KIND));
    let probes = sent.iter().filter(|sent| **sent == (addr(8), hex(CAPABILITY_PROBE))).count();
    assert!((2..=10).contains(&probes), "{probes} probes");
    assert!(fixture.advance(30_000).iter().all(|(_, frame)| *frame != hex(CAPABILITY_PROBE)));
}

//! Peers that do not answer a capability probe, or whose answer shows that they are too old.
//!
//! The node under test is node 9, with the neighbours 8 and 10.

use std::time::Duration;

use gossip_protocol::{MemberState, Notice, Query};

use super::*;

#[test]
fn old_peer_is_reported_once_and_gets_no_extension() {
    for reply in [OLD_ANSWER, WITHOUT_PARTS] {
        let mut fixture = Fixture::with_unknown_features();
        fixture.node.send_on(at(0), &"cache".parse().unwrap(), b"banana", 3).unwrap();
        let mut sent = [fixture.flush(), fixture.feed(10, reply)].concat();
        for _ in 0..50 {
            sent.extend(fixture.advance(200));
            assert_eq!(fixture.feed(10, &[HEARTBEAT, PROBE].join(" ")), []);
        }

        // Kind 0 is a rumor.
        assert!(sent.iter().all(|(_, frame)| !matches!(frame[0], 0 | EXTENSION_KIND)));
        let notices = Vec::from_iter(std::iter::from_fn(|| fixture.node.next_notice()));
        assert!(matches!(notices[..], [Notice::PeerTooOld { addr: it, .. }] if it == addr(10)));
    }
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

//! Tests of requesting, accepting, refusing and dropping links.
//!
//! A *stand-in* is a temporary neighbour that replaces a lost one. A node has a *spare* link if it
//! has more links than it needs.

use PeerState::{Alive, Joining};

use super::*;

/// The peers to which the node has a pending link request.
fn joining(fixture: &mut Fixture) -> Vec<u32> {
    (2..=9).filter(|node| fixture.state(*node) == Some(Joining)).collect()
}

/// Makes the neighbour `node` leave. It first sends its neighbour list, from which the node under
/// test picks a replacement.
fn leave(fixture: &mut Fixture, node: u32, its_neighbours: &[u32]) -> Sent {
    fixture.receive(node, neighbour_list(its_neighbours));
    fixture.receive(node, Frame::Leave)
}

#[test]
fn new_neighbour_gets_list_until_acknowledged() {
    let mut fixture = Fixture::new(&[2]);
    let sent = fixture.receive(3, heartbeat(Some(0)));
    // The third frame names the connected component of the overlay.
    let [
        (3, Frame::Beat(Heartbeat { version, .. })),
        (3, Frame::Neighbours(_)),
        _,
        (3, Frame::Summary(_)),
    ] = sent[..]
    else {
        panic!("{sent:?}")
    };
    assert_eq!(fixture.counters().links_made, 1);
    // Once node 3 has seen that version, the reply omits the list.
    let acknowledging = Heartbeat { asking: true, version: 0, seen: version, heard: Some(0) };
    assert_eq!(fixture.receive(3, Frame::Beat(acknowledging)).len(), 3);
}

/// A heartbeat that was overtaken by `Unlink` is answered with `Unlink`. A link request that was
/// overtaken by `Leave` is ignored.
#[test]
fn late_heartbeat_restores_no_link() {
    let mut fixture = Fixture::new(&[2, 3]);
    fixture.receive(2, Frame::Unlink);
    assert_eq!(fixture.receive(2, heartbeat(Some(0))), [(2, Frame::Unlink)]);
    fixture.receive(3, Frame::Leave);
    assert_eq!(fixture.receive(3, link_request(Some(0))), []);
}

#[test]
fn healing_skips_gone_nodes() {
    let mut fixture = Fixture::new(&[2, 3, 4]);
    leave(&mut fixture, 2, &[]);
    // Of node 3's other neighbours, node 2 is gone, so node 5 is asked.
    let sent = leave(&mut fixture, 3, &[1, 2, 5, 6]);
    assert_eq!(receivers!(sent, Frame::Beat(Heartbeat { asking: true, .. })), [5]);
    assert_eq!(fixture.counters().links_made, 1);
    // Node 5 does not answer. Node 6 is asked instead, and node 5 is skipped from now on.
    fixture.wait(1_500);
    assert_eq!(joining(&mut fixture), [6]);
    leave(&mut fixture, 4, &[1, 5, 7]);
    assert_eq!(joining(&mut fixture), [6, 7]);
}

/// Node 2 leaves and names node 3 as its replacement. Node 3 is a neighbour already, so it must
/// stay alive instead of being asked to join again.
#[test]
fn existing_neighbour_does_not_become_stand_in() {
    let mut fixture = Fixture::new(&[2, 3]);
    leave(&mut fixture, 2, &[1, 3]);
    assert_eq!(fixture.state(3), Some(Alive));
}

/// Node 5 is asked to replace node 2, and sends probes but never confirms the link. Its first probe
/// restarts the timeout of the request, and later probes do not. Node 3 is a configured neighbour,
/// so the request to it stays.
#[test]
fn first_contact_restarts_stand_in_timeout() {
    let mut fixture = Fixture::before_join(&[2, 3], |_| ());
    fixture.receive(3, PROBE);
    leave(&mut fixture, 2, &[1, 5]);
    for expected in [&[3, 5][..], &[3, 5], &[3]] {
        fixture.wait(1_000);
        assert_eq!(joining(&mut fixture), expected);
        fixture.receive(5, PROBE);
    }
}

#[test]
fn asks_two_nodes_per_missing_link() {
    let sample = |config: &mut Config| config.sample = (4..=9).map(addr).collect();
    assert_eq!(
        joining(&mut Fixture::before_join(&[2, 3], sample)),
        [2, 3],
        "configured neighbours get time to join"
    );
    let mut fixture = Fixture::with(&[2, 3], sample);
    leave(&mut fixture, 2, &[]);
    fixture.wait(500);
    assert_eq!(joining(&mut fixture).len(), 2);
}

#[test]
fn explicit_link_is_not_spare() {
    let mut fixture = Fixture::new(&[2]);
    let now = fixture.network.now();
    // Number 0 and the node's own number are ignored.
    fixture.node().link(now, &[addr(0), addr(1), addr(3)]);
    let sent = fixture.wait(1_000);
    assert_eq!((joining(&mut fixture), fixture.node().peers().len()), (vec![3], 2));
    assert_eq!(receivers!(sent, Frame::Neighbours(Neighbours { spare: true, .. })), NO_PEERS);
}

#[test]
fn link_added_during_rewiring_stays() {
    let mut fixture = Fixture::new(&[2, 3, 4]);
    let now = fixture.network.now();
    fixture.node().rewire(now, &[addr(2)]);
    fixture.node().link(now, &[addr(3)]);
    fixture.wait(500);
    assert_eq!(fixture.network.neighbours(1), [2, 3]);
}

/// Node 2 drops its link as surplus, and then the node's only other neighbour leaves. The node
/// requests the link to node 2 again, and forgets node 2 when there is no answer.
#[test]
fn surplus_link_is_retried_then_forgotten() {
    let mut fixture = Fixture::new(&[2]);
    fixture.beating.clear();
    fixture.receive(3, link_request(Some(0)));
    fixture.receive(2, Frame::Unlink);
    leave(&mut fixture, 3, &[]);
    fixture.wait(1_000);
    assert_eq!(fixture.state(2), Some(Joining));
    fixture.wait(1_000);
    assert_eq!(fixture.state(2), None);
}

/// Node 2 dies and node 5 replaces it. Then node 3 leaves and node 2 returns. The node needs two
/// links, so it keeps the stand-in.
#[test]
fn needed_stand_in_is_kept() {
    let mut fixture = Fixture::new(&[2, 3]);
    fixture.receive(2, neighbour_list(&[1, 5]));
    fixture.beating = vec![3];
    fixture.wait(4_500);
    fixture.receive(5, heartbeat(Some(0)));
    leave(&mut fixture, 3, &[]);
    fixture.receive(2, ANSWER);
    assert_eq!(fixture.network.neighbours(1), [2, 5]);
}

/// A link in a triangle is redundant. Of its two links in the same triangle, the node must be
/// willing to drop at most one, whatever the numbers of the other two nodes.
#[test]
fn triangle_drops_at_most_one_link() {
    // The node under test is linked to `spare` and `third`. Peer `spare` has a link to spare, and
    // says that it is linked to `third` too. Peer `third` lists `of_third` as its neighbours.
    // Returns the number of links that the node drops.
    let drops = |spare: u32, third: u32, of_third: &[u32]| {
        let mut fixture = Fixture::new(&[third]);
        fixture.receive(spare, link_request(Some(0)));
        fixture.receive(spare, neighbour_list_with_spare(&[1, third]));
        fixture.receive(third, neighbour_list(of_third));
        receivers!(fixture.wait(500), Frame::Unlink).len()
    };
    let mut total_dropped = 0;
    for (a, b) in (2..=7).flat_map(|a| (2..a).map(move |b| (a, b))) {
        // No link is dropped unless the third node confirms the triangle.
        assert_eq!(drops(a, b, &[1]) + drops(b, a, &[1]), 0);
        let dropped = drops(a, b, &[1, a]) + drops(b, a, &[1, b]);
        assert!(dropped <= 1, "1, {a} and {b}");
        total_dropped += dropped;
    }
    assert!(total_dropped > 0);
}

/// Node 3 dies, and node 4 from the peer sample replaces it. Node 4 is dropped when node 3 returns,
/// but not when nodes 5 and 6 add unrelated links.
#[test]
fn stand_in_is_dropped_when_neighbour_returns() {
    let mut fixture = Fixture::with(&[2, 3], |config| config.sample = vec![addr(4)]);
    fixture.beating = vec![2];
    fixture.wait(4_500);
    fixture.receive(4, heartbeat(Some(0)));
    // Every new link makes the node look for stand-ins to drop.
    let now = fixture.network.now();
    fixture.receive(6, link_request(Some(0)));
    fixture.node().link(now, &[addr(5)]);
    fixture.receive(5, heartbeat(Some(0)));
    assert_eq!(fixture.network.neighbours(1), [2, 4, 5, 6]);
    fixture.receive(3, ANSWER);
    assert_eq!(fixture.network.neighbours(1), [2, 3, 5, 6]);
}

/// Node 3 dies, and node 4 replaces it. Linking to node 3 again must not raise the target degree.
#[test]
fn stand_in_is_dropped_when_lost_neighbour_is_linked_again() {
    let mut fixture = Fixture::with(&[2, 3], |config| config.sample = vec![addr(4)]);
    fixture.beating = vec![2];
    fixture.wait(4_500);
    fixture.receive(4, heartbeat(Some(0)));
    assert_eq!(fixture.network.neighbours(1), [2, 4]);
    let now = fixture.network.now();
    fixture.node().link(now, &[addr(3)]);
    fixture.receive(3, heartbeat(Some(0)));
    assert_eq!(fixture.network.neighbours(1), [2, 3]);
}

/// Node 3 leaves, and node 4 replaces it. Linking to node 3 again must not raise the target degree.
#[test]
fn stand_in_is_dropped_when_departed_neighbour_is_linked_again() {
    let mut fixture = Fixture::with(&[2, 3], |_| ());
    leave(&mut fixture, 3, &[1, 4]);
    fixture.receive(4, heartbeat(Some(0)));
    assert_eq!(fixture.network.neighbours(1), [2, 4]);
    let now = fixture.network.now();
    fixture.node().link(now, &[addr(3)]);
    fixture.receive(3, heartbeat(Some(0)));
    assert_eq!(fixture.network.neighbours(1), [2, 3]);
}

#[test]
fn leaving_node_requests_no_links() {
    for is_leaving in [false, true] {
        let mut fixture = Fixture::new(&[2]);
        fixture.receive(2, neighbour_list(&[1, 3]));
        if is_leaving {
            let now = fixture.network.now();
            fixture.node().leave(now);
        }
        let asked = receivers!(fixture.receive(2, Frame::Leave), Frame::Beat(_));
        assert_eq!(asked.contains(&3), !is_leaving);
    }
}

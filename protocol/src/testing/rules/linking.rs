//! Links that are asked for, taken, refused and spared.

use PeerState::{Alive, Joining};

use super::*;

fn joining(lone: &mut Lone) -> Vec<u32> {
    (2..=9).filter(|node| lone.state(*node) == Some(Joining)).collect()
}

/// A neighbour with these links leaves.
fn leave(lone: &mut Lone, node: u32, theirs: &[u32]) -> Said {
    lone.hear(node, links(theirs, false));
    lone.hear(node, Frame::Leave)
}

#[test]
fn a_new_neighbour_is_greeted_at_once_and_told_the_links_until_it_has_seen_them() {
    let mut lone = Lone::new(&[2]);
    let said = lone.hear(3, beat(false, Some(0)));
    let [
        (3, Frame::Beat(Beat { version, .. })),
        (3, Frame::Neighbours(_)),
        _,
        (3, Frame::Summary(_)),
    ] = said[..]
    else {
        panic!("{said:?}")
    };
    assert_eq!(lone.counters().links_made, 1);
    let again = Beat { asking: true, version: 0, seen: version, heard: Some(0) };
    assert_eq!(lone.hear(3, Frame::Beat(again)).len(), 3);
}

#[test]
fn a_late_heartbeat_brings_back_neither_a_link_nor_a_node_that_left() {
    let mut lone = Lone::new(&[2, 3]);
    lone.hear(2, Frame::Unlink);
    assert_eq!(lone.hear(2, beat(false, Some(0))), [(2, Frame::Unlink)]);
    lone.hear(3, Frame::Leave);
    assert_eq!(lone.hear(3, beat(true, Some(0))), []);
}

#[test]
fn ranks_close_over_nodes_that_left_or_did_not_answer() {
    let mut lone = Lone::new(&[2, 3, 4]);
    leave(&mut lone, 2, &[]);
    let said = leave(&mut lone, 3, &[1, 2, 5, 6]);
    assert_eq!(receivers!(said, Frame::Beat(Beat { asking: true, .. })), [5]);
    assert_eq!(lone.counters().links_made, 1);
    lone.wait(1_500);
    assert_eq!(joining(&mut lone), [6]);
    leave(&mut lone, 4, &[1, 5, 7]);
    assert_eq!(joining(&mut lone), [6, 7]);
}

#[test]
fn a_neighbour_is_not_asked_to_stand_in() {
    let mut lone = Lone::new(&[2, 3]);
    leave(&mut lone, 2, &[1, 3]);
    assert_eq!(lone.state(3), Some(Alive));
}

#[test]
fn a_stand_in_gets_its_time_anew_when_it_is_first_heard() {
    let mut lone = Lone::started(&[2, 3], |_| ());
    lone.hear(3, PROBE);
    leave(&mut lone, 2, &[1, 5]);
    for expected in [&[3, 5][..], &[3, 5], &[3]] {
        lone.wait(1_000);
        assert_eq!(joining(&mut lone), expected);
        lone.hear(5, PROBE);
    }
}

#[test]
fn a_node_asks_twice_as_many_of_its_sample_as_it_lacks_links() {
    let sample = |config: &mut Config| config.sample = (4..=9).map(addr).collect();
    assert_eq!(joining(&mut Lone::started(&[2, 3], sample)), [2, 3], "these are given time");
    let mut lone = Lone::with(&[2, 3], sample);
    leave(&mut lone, 2, &[]);
    lone.wait(500);
    assert_eq!(joining(&mut lone).len(), 2);
}

#[test]
fn a_link_that_was_ordered_is_waited_for_and_is_no_spare_one() {
    let mut lone = Lone::new(&[2]);
    let now = lone.table.now();
    lone.node().link(now, &[addr(0), addr(1), addr(3)]);
    let said = lone.wait(1_000);
    assert_eq!((joining(&mut lone), lone.node().peers().len()), (vec![3], 2));
    assert_eq!(receivers!(said, Frame::Neighbours(Neighbours { spare: true, .. })), NOBODY);
}

#[test]
fn a_link_that_is_ordered_during_a_rewiring_stays() {
    let mut lone = Lone::new(&[2, 3, 4]);
    let now = lone.table.now();
    lone.node().rewire(now, &[addr(2)]);
    lone.node().link(now, &[addr(3)]);
    lone.wait(500);
    assert_eq!(lone.table.neighbours(1), [2, 3]);
}

#[test]
fn a_spared_link_is_asked_for_again_for_a_while_and_its_end_is_not_declared_dead() {
    let mut lone = Lone::new(&[2]);
    lone.beating.clear();
    lone.hear(3, beat(true, Some(0)));
    lone.hear(2, Frame::Unlink);
    leave(&mut lone, 3, &[]);
    lone.wait(1_000);
    assert_eq!(lone.state(2), Some(Joining));
    lone.wait(1_000);
    assert_eq!(lone.state(2), None);
}

#[test]
fn a_stand_in_stays_where_it_makes_up_for_another_link() {
    let mut lone = Lone::new(&[2, 3]);
    lone.hear(2, links(&[1, 5], false));
    lone.beating = vec![3];
    lone.wait(4_500);
    lone.hear(5, beat(false, Some(0)));
    leave(&mut lone, 3, &[]);
    lone.hear(2, ANSWER);
    assert_eq!(lone.table.neighbours(1), [2, 5]);
}

#[test]
fn of_a_triangle_that_both_others_tell_of_one_link_at_most_may_be_spared() {
    let spares = |spare: u32, third: u32, of_third: &[u32]| {
        let mut lone = Lone::new(&[third]);
        lone.hear(spare, beat(true, Some(0)));
        lone.hear(spare, links(&[1, third], true));
        lone.hear(third, links(of_third, false));
        receivers!(lone.wait(500), Frame::Unlink).len()
    };
    let mut all = 0;
    for (a, b) in (2..=7).flat_map(|a| (2..a).map(move |b| (a, b))) {
        assert_eq!(spares(a, b, &[1]) + spares(b, a, &[1]), 0);
        let spared = spares(a, b, &[1, a]) + spares(b, a, &[1, b]);
        assert!(spared <= 1, "1, {a} and {b}");
        all += spared;
    }
    assert!(all > 0);
}

#[test]
fn a_link_from_the_sample_goes_when_the_neighbour_returns_that_it_was_made_for() {
    let mut lone = Lone::with(&[2, 3], |config| config.sample = vec![addr(4)]);
    lone.beating = vec![2];
    lone.wait(4_500);
    lone.hear(4, beat(false, Some(0)));
    // Any link that comes has the node look for those that it can do without.
    let now = lone.table.now();
    lone.hear(6, beat(true, Some(0)));
    lone.node().link(now, &[addr(5)]);
    lone.hear(5, beat(false, Some(0)));
    assert_eq!(lone.table.neighbours(1), [2, 4, 5, 6]);
    lone.hear(3, ANSWER);
    assert_eq!(lone.table.neighbours(1), [2, 3, 5, 6]);
}

#[test]
fn a_leaving_node_asks_for_no_link_when_a_neighbour_leaves_too() {
    for is_leaving in [false, true] {
        let mut lone = Lone::new(&[2]);
        lone.hear(2, links(&[1, 3], false));
        if is_leaving {
            let now = lone.table.now();
            lone.node().leave(now);
        }
        let asked = receivers!(lone.hear(2, Frame::Leave), Frame::Beat(_));
        assert_eq!(asked.contains(&3), !is_leaving);
    }
}

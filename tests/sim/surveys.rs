//! A survey is a query that one node sends to all members of its cluster. It either reaches every
//! member or reports that it is incomplete.
//!
//! `settled_cluster` takes the number of nodes, the seed nodes through which they join, and an RNG
//! seed.

use gossip_protocol::{Holding, MemberState, NodeId, Query, QueryResult, Survey};
use gossip_sim::simulator::{Action, Simulation};

use super::cluster::settled_cluster;
use super::harness::{RANDOM_3, RING, await_delivery, loss, millis, secs, started, started_with};

fn survey(simulation: &mut Simulation, node: u32, query: Query) -> Survey {
    simulation.survey(node, query, secs(2)).unwrap().unwrap()
}

/// The numbers of the members that a survey reports in this state.
fn in_state(survey: &Survey, state: MemberState) -> Vec<u32> {
    let members = survey.members.iter().filter(|member| member.state == state);
    members.map(|member| member.node.0).collect()
}

#[test]
#[ignore = "slow"]
fn members_answer_over_existing_links() {
    let mut simulation = started(RANDOM_3, 500, 1);
    let began = simulation.elapsed();
    let survey = survey(&mut simulation, 7, Query::Status);
    assert!(survey.is_complete());
    assert_eq!(in_state(&survey, MemberState::Alive), simulation.living());
    assert!(simulation.elapsed() - began < millis(100), "nothing waited for a retransmission");
    for member in &survey.members {
        let QueryResult::Status(status) = &member.answer.as_ref().unwrap().result else { panic!() };
        assert_eq!(status.node, member.node);
        assert!(member.addr.is_some());
    }
}

#[test]
fn survey_covers_a_long_ring() {
    let mut simulation = started(RING, 150, 1);
    let survey = survey(&mut simulation, 1, Query::Members);
    assert!(survey.is_complete());
    assert_eq!(survey.members.len(), 150);
}

/// Node 2 asks all members about a message. Only node 9 is asked to include the payload of 60 kB.
#[test]
fn long_answer_survives_loss() {
    let mut simulation = settled_cluster(20, &[1], 1);
    let text = "0123456789".repeat(6_000);
    let id = simulation.send(9, &text, 1).unwrap();
    await_delivery(&mut simulation, &[id], secs(1));
    simulation.set_faults(loss(0.1));
    let survey = survey(&mut simulation, 2, Query::Message { id, payload_from: Some(NodeId(9)) });
    assert!(survey.is_complete(), "{:?}", in_state(&survey, MemberState::NoAnswer));
    for member in survey.members {
        let QueryResult::Message(Holding::Held(message, _)) = member.answer.unwrap().result else {
            panic!("node {} lacks the message", member.node);
        };
        assert_eq!(message.text(), if member.node.0 == 9 { &text } else { "" });
    }
}

/// The surveys run before, while and after the nodes notice that the path is broken.
#[test]
fn member_behind_a_broken_path_answers_over_other_links() {
    for nodes in [3, 12] {
        let mut simulation = settled_cluster(nodes, &[1], 1);
        let other = simulation.neighbours(2)[0];
        simulation.act(&Action::Break { from: 2, to: other });
        simulation.act(&Action::Break { from: other, to: 2 });
        for wait in [0, 3, 45] {
            simulation.run_for(secs(wait)).unwrap();
            let survey = survey(&mut simulation, 2, Query::Members);
            assert_eq!(in_state(&survey, MemberState::Alive), simulation.living(), "{wait} s");
            assert!(survey.is_complete());
        }
    }
}

/// The crashed node 3 is listed as dead, and the paused node 5 as silent. Node 4 has left, so it is
/// not listed.
#[test]
fn lists_silent_and_dead_members() {
    let mut simulation = settled_cluster(12, &[1], 1);
    simulation.crash(3);
    simulation.leave(4);
    simulation.run_for(secs(10)).unwrap();
    simulation.pause(5);
    let survey = survey(&mut simulation, 1, Query::Members);
    assert!(!survey.is_complete());
    assert_eq!(in_state(&survey, MemberState::Dead), [3]);
    assert_eq!(in_state(&survey, MemberState::NoAnswer), [5]);
    assert_eq!(in_state(&survey, MemberState::Alive), [1, 2, 6, 7, 8, 9, 10, 11, 12]);
}

/// A dead peer's neighbour list shows that more nodes may exist beyond it, so repairing the overlay
/// must not discard that list.
#[test]
fn dead_peer_keeps_its_neighbour_list() {
    let mut simulation = started(RING, 8, 1);
    simulation.run_for(secs(3)).unwrap();
    (3..=8).for_each(|node| simulation.crash(node));
    simulation.run_for(secs(30)).unwrap();
    let survey = survey(&mut simulation, 2, Query::Members);
    // `members[1]` is node 2. It must still know that its dead peer 3 was linked to node 4.
    let peers = &survey.members[1].answer.as_ref().unwrap().info.peers;
    let dead = peers.iter().find(|peer| peer.node == NodeId(3)).unwrap();
    assert!(dead.neighbours.iter().any(|it| it.node == NodeId(4)), "{dead:?}");
}

#[test]
#[ignore = "slow"]
fn crash_after_earlier_clean_stop_is_reported() {
    for seed in 0..5 {
        let mut simulation = settled_cluster(20, &[1], seed);
        simulation.leave(8);
        simulation.run_for(secs(2)).unwrap();
        simulation.start(8);
        simulation.run_for(secs(3)).unwrap();
        simulation.crash(8);
        simulation.run_for(secs(6)).unwrap();
        let survey = survey(&mut simulation, 1, Query::Members);
        assert_eq!(in_state(&survey, MemberState::Dead), [8], "seed {seed}");
    }
}

/// A sole seed node that has only just restarted cannot know whether other members exist that have
/// not found it yet.
#[test]
fn survey_from_restarted_sole_seed_is_incomplete() {
    let mut simulation = settled_cluster(1, &[1], 1);
    assert!(survey(&mut simulation, 1, Query::Members).is_complete());
    simulation.crash(1);
    simulation.start(1);
    simulation.run_for(secs(1)).unwrap();
    assert!(!survey(&mut simulation, 1, Query::Members).is_complete());
}

#[test]
fn survey_from_last_remaining_node_is_complete() {
    let mut simulation = started(RING, 3, 1);
    (2..=3).for_each(|node| simulation.leave(node));
    simulation.run_for(secs(10)).unwrap();
    assert!(survey(&mut simulation, 1, Query::Members).is_complete());
}

#[test]
fn survey_from_isolated_node_is_never_complete() {
    let mut simulation = settled_cluster(3, &[1], 1);
    simulation.act(&Action::Partition(vec![(3, 3)]));
    for wait in [0, 10, 1_000] {
        simulation.run_for(secs(wait)).unwrap();
        assert!(!survey(&mut simulation, 3, Query::Members).is_complete(), "after {wait} s");
    }
}

/// The wall clocks of nodes 3 and 5 are changed by known steps, which the survey must measure.
#[test]
fn clock_offsets_are_within_half_rtt() {
    let mut simulation = started_with(RING, 8, 1, |options| options.latency = millis(20));
    let steps_ms = [(3, 3_600_000), (5, -250)];
    for (node, by_ms) in steps_ms {
        simulation.act(&Action::StepWall { node, by_ms });
    }
    for member in survey(&mut simulation, 1, Query::Members).members {
        let step = steps_ms.iter().find(|(node, _)| *node == member.node.0);
        let answer = member.answer.unwrap();
        let error = answer.clock_offset_ns - step.map_or(0, |(_, ms)| ms * 1_000_000);
        assert!(u128::from(error.unsigned_abs()) <= answer.rtt.as_nanos() / 2, "{answer:?}");
        assert!(answer.rtt < millis(400));
    }
}

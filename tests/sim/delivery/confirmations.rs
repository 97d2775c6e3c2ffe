//! Node 1 confirms a stream in ranges: no message too early, and none later than necessary.

use std::time::Duration;

use gossip_protocol::{Effect, FaultRule, MessageId};
use gossip_sim::simulator::Simulation;
use gossip_sim::topology::Kind;

use crate::harness::{
    RANDOM_3, RING, cut, loss, millis, on_all_links, partition, secs, started, started_with,
};
use crate::plan::strategy_named;

fn send(simulation: &mut Simulation, count: usize) -> Vec<MessageId> {
    (0..count).map(|_| simulation.send(1, "a line", 1).unwrap()).collect()
}

/// Asks as a driver does, until all of `ids` are confirmed or for `timeout`, and returns how many
/// are. Each of those must then be stored at as many other nodes as node 1 reports.
fn confirm(
    simulation: &mut Simulation,
    ids: &[MessageId],
    wanted: usize,
    timeout: Duration,
) -> usize {
    let end = simulation.elapsed() + timeout;
    let mut rest = ids;
    while let Some(&first) = rest.first().filter(|_| simulation.elapsed() < end) {
        let count = rest.len() as u32;
        let confirmed = simulation.ask(1, |node, now| {
            node.watch_replicas(now, first, count, wanted);
            node.survey_replicas(now, &|id| id == first);
            node.confirmed(now, first, count, wanted)
        });
        let confirmed = confirmed.unwrap();

        let (done, later) = rest.split_at(confirmed.messages as usize);
        for id in done {
            let others = (2..=simulation.nodes()).filter_map(|node| simulation.node(node));
            let holders = others.filter(|node| node.holds(*id)).count();
            assert!((wanted..=holders).contains(&confirmed.replicas), "{id}: {confirmed:?}");
        }
        rest = later;
        simulation.run_for(millis(1)).unwrap();
    }
    ids.len() - rest.len()
}

fn with_rtt(nodes: u32, rtt: Duration) -> Simulation {
    let mut simulation = started(RANDOM_3, nodes, 1);
    simulation.set_faults(on_all_links(Effect { delay: rtt / 2, ..Effect::default() }));

    // An idle node takes long to notice the new RTT.
    for _ in 0..20 {
        send(&mut simulation, 1);
        simulation.run_for(secs(2)).unwrap();
    }
    simulation
}

fn bytes_sent(simulation: &Simulation) -> u64 {
    simulation.node(1).unwrap().status().counters.bytes_sent
}

#[test]
fn lossy_streams_are_confirmed_exactly() {
    for (seed, strategy) in (1..=12).zip(["flood", "tree", "mesh"].into_iter().cycle()) {
        let mut simulation = started_with(RANDOM_3, 8, seed, |options| {
            options.spreading.strategy = strategy_named(strategy);
        });
        simulation.set_faults(loss(0.1));

        for wanted in [1, 3, 4, 7] {
            let ids = send(&mut simulation, 100);
            let confirmed = confirm(&mut simulation, &ids, wanted, secs(10));
            assert_eq!(confirmed, 100, "seed {seed}, {wanted} replicas");
        }
    }
}

#[test]
fn neighbours_confirm_in_one_round_trip_without_a_survey() {
    for rtt in [60, 600].map(millis) {
        let [plain, confirmed] = [0, 3].map(|wanted| {
            let mut simulation = with_rtt(24, rtt);
            let before = bytes_sent(&simulation);
            let end = simulation.elapsed() + rtt * 4;

            let ids = send(&mut simulation, 1);
            assert_eq!(confirm(&mut simulation, &ids, wanted, rtt * 11 / 10), 1);
            simulation.run_for(end - simulation.elapsed()).unwrap();
            bytes_sent(&simulation) - before
        });
        // One probe for each of the three neighbours.
        assert!(confirmed <= plain + 3 * 100, "{rtt:?}: {confirmed} bytes, against {plain}");
    }
}

/// A survey for each message would take over 100 RTTs.
#[test]
fn waiting_messages_share_a_survey() {
    let rtt = millis(600);
    let mut simulation = with_rtt(6, rtt);
    let ids = send(&mut simulation, 50);
    assert_eq!(confirm(&mut simulation, &ids, 5, rtt * 8), 50);
}

#[test]
fn holders_without_a_direct_path_count() {
    let mut simulation = started(RING, 6, 1);
    simulation.set_faults(partition(&[(1, 1)], &[(3, 6)]));
    let ids = send(&mut simulation, 20);
    assert_eq!(confirm(&mut simulation, &ids, 4, secs(2)), 20);
}

#[test]
fn crashed_neighbour_does_not_delay_the_confirmation() {
    let mut simulation = started(RING, 6, 1);
    simulation.crash(2);
    let ids = send(&mut simulation, 100);
    assert_eq!(confirm(&mut simulation, &ids, 2, millis(200)), 100);
}

/// The first survey overtakes the message, and one member never answers it.
#[test]
fn silent_member_does_not_delay_a_large_message() {
    let mut simulation = started(RING, 6, 1);
    simulation.crash(4);
    let id = simulation.send(1, &"x".repeat(200_000), 1).unwrap();
    assert_eq!(confirm(&mut simulation, &[id], 4, secs(1)), 1);
}

#[test]
fn lost_message_ends_the_range() {
    let mut simulation = started_with(Kind::Full, 3, 1, |options| options.spreading.repair = false);
    let mut ids = Vec::new();
    for faults in [vec![], vec![cut(&[(1, 1)], &[(2, 3)])], vec![]] {
        simulation.set_faults(faults);
        ids.extend(send(&mut simulation, 3));
        simulation.run_for(millis(10)).unwrap();
    }

    assert_eq!(confirm(&mut simulation, &ids, 1, secs(3)), 3);
    assert_eq!(confirm(&mut simulation, &ids[6..], 1, secs(3)), 3);
}

/// Node 2 acknowledges and restarts. Only then does node 3 get the messages.
#[test]
fn restarted_holder_counts_only_once_it_has_the_messages_again() {
    for seed in 1..=5 {
        let mut simulation = started(Kind::Full, 3, seed);
        simulation.set_faults(partition(&[(1, 2)], &[(3, 3)]));
        let ids = send(&mut simulation, 500);
        assert_eq!(confirm(&mut simulation, &ids, 2, millis(50)), 0);

        simulation.crash(2);
        simulation.start(2);
        let slow = Effect { delay: millis(300), ..Effect::default() };
        let mut faults = partition(&[(1, 2)], &[(3, 3)]);
        let to_holder = FaultRule { from: vec![], to: vec![(2, 2)], effect: slow };
        faults.push(to_holder.clone());
        simulation.set_faults(faults);
        let has_begun = |simulation: &Simulation| simulation.node(2).unwrap().holds(ids[0]);
        while !has_begun(&simulation) {
            assert_eq!(confirm(&mut simulation, &ids, 2, millis(10)), 0);
            assert!(simulation.elapsed() < secs(30));
        }

        simulation.set_faults(vec![to_holder]);
        assert_eq!(confirm(&mut simulation, &ids, 2, secs(30)), 500);
    }
}

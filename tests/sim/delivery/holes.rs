//! With default limits, a follower loses no message that waits behind a lost one.

use gossip_protocol::Item;
use gossip_sim::simulator::{Action, Simulation};
use gossip_sim::topology::Kind;

use super::{set_application, take_delivered};
use crate::harness::{cut, loss, millis, secs, started};

/// About 1,330 of these fill the retention.
const BYTES: usize = 50_000;

/// Sends 5 MB a second, and returns how many messages node 3 reads meanwhile.
fn stream(simulation: &mut Simulation, from: u32, count: usize) -> u64 {
    let mut read = 0;
    for _ in 0..count {
        simulation.feed_bytes(from, 1, BYTES);
        simulation.run_for(millis(10)).unwrap();
        let items = simulation.take_items(3);
        read += items.iter().filter(|item| matches!(item, Item::Message(_))).count() as u64;
    }
    read
}

fn with_gap_timeout(seconds: u64) -> Simulation {
    let mut simulation = started(Kind::Full, 3, 1);
    simulation.change_options(|options| options.gap_timeout = secs(seconds));
    set_application(&mut simulation, 3, |_| ());
    simulation
}

fn assert_reads_all_it_got(mut simulation: Simulation, read: u64) {
    simulation.run_for(secs(130)).unwrap();
    let rest = take_delivered(&mut simulation, 3).0.len() as u64;

    let node = simulation.node(3).unwrap();
    assert!(node.delivery_status().gaps > 0);
    assert_eq!(read + rest, node.counters().delivered);
}

#[test]
#[ignore = "slow"]
fn outage_beyond_the_retention_costs_only_the_evicted_messages() {
    for seconds in [5, 60] {
        let mut simulation = with_gap_timeout(seconds);
        simulation.act(&Action::Partition(vec![(3, 3)]));
        stream(&mut simulation, 1, 1_500);

        simulation.act(&Action::Heal);
        let read = stream(&mut simulation, 1, 1_000);
        assert_reads_all_it_got(simulation, read);
    }
}

#[test]
#[ignore = "slow"]
fn full_store_does_not_end_a_cheap_wait() {
    let mut simulation = with_gap_timeout(60);
    simulation.set_faults(loss(1.0));
    simulation.send(1, "lost", 1).unwrap();
    simulation.set_faults(vec![cut(&[(2, 3)], &[(1, 1)])]);
    simulation.send(1, "behind", 1).unwrap();
    simulation.run_for(millis(1)).unwrap();
    simulation.crash(1);

    // One message fits the waiting room, so its wait outlasts a whole retention.
    let read = stream(&mut simulation, 2, 2_000);
    assert_eq!(simulation.node(3).unwrap().delivery_status().gaps, 0);
    assert_reads_all_it_got(simulation, read);
}

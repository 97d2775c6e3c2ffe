//! A node that is catching up waits for a neighbour whose first summary has yet to arrive.

use gossip_protocol::{Connectivity, MessageId};
use gossip_sim::simulator::{Action, Simulation};

use super::RELAYS;
use crate::cluster::unstarted_cluster;
use crate::harness::{millis, secs};

/// Nodes 1 and 2 have just started as a pair. Nodes 3 and 4 are running, and hold the returned message.
fn two_pairs() -> (Simulation, MessageId) {
    let mut simulation = unstarted_cluster(4, 1, |options| {
        options.latency = millis(20);
        options.neighbours = vec![vec![2], vec![1], vec![4], vec![3]];
    });
    simulation.use_cluster_options(Default::default());
    (3..=4).for_each(|node| simulation.start(node));
    let old = simulation.send(4, "old", RELAYS).unwrap();
    simulation.run_for(secs(10)).unwrap();
    // Node 2 knows nothing of node 3, and would otherwise catch up and vouch for node 1.
    simulation.set_relaying(2, false);
    (1..=2).for_each(|node| simulation.start(node));
    (simulation, old)
}

fn is_caught_up(simulation: &Simulation) -> bool {
    simulation.node(1).unwrap().connectivity() == Connectivity::CaughtUp
}

/// Node 3 links to node 1 just before that stops waiting to be found. Copies fill the datagram that
/// opens their session, so it has a heartbeat but no summary.
#[test]
fn neighbour_counts_before_its_first_summary() {
    let wait = two_pairs().0.run_until(secs(10), millis(1), is_caught_up).unwrap().unwrap();

    // The link takes three trips of 20 ms.
    for lead in [70, 80, 90, 110, 130].map(millis) {
        let (mut simulation, old) = two_pairs();
        simulation.run_for(wait - lead).unwrap();
        simulation.act(&Action::Link { node: 3, to: 1 });
        simulation.feed_bytes(3, 60, 10);

        simulation.run_until(secs(5), millis(1), is_caught_up).unwrap().unwrap();
        assert!(simulation.node(1).unwrap().holds(old), "{lead:?}");
    }
}

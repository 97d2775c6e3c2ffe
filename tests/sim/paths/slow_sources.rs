//! With default limits, a host with a narrow uplink delays only the backlog that it alone has.

use gossip_protocol::Topic;
use gossip_sim::simulator::{Action, Checks};

use super::*;
use crate::harness::partition;

fn lan(nodes: u32) -> Simulation {
    let mut setup = Setup::new(Kind::Full, nodes, LAN);
    setup.options.checks = Checks::Deliveries;
    setup.start()
}

fn limit_uplink(simulation: &mut Simulation, node: u32, bits_per_second: u64) {
    let shaper = Shaper::new(bits_per_second, 16_000 + bits_per_second / 160);
    simulation.set_hosts(|hosts| hosts.exceptions.entry(node).or_default().uplink = Some(shaper));
}

/// Node 4 first meets node 2, which would need 80 s for the history. Nodes 1 and 3 have it too.
#[test]
#[ignore = "slow"]
fn joiner_replaces_a_slow_source() {
    let times = [1_000_000, 20_000, 3_000, 1_000].map(|bytes| {
        let count = 10_000_000 / bytes;
        let mut simulation = lan(4);
        simulation.crash(4);
        simulation.run_for(secs(8)).unwrap();
        simulation.feed_bytes(1, count as u32, bytes as usize);
        simulation.run_for(secs(5)).unwrap();
        assert_eq!(delivered(&simulation, 2), count);

        limit_uplink(&mut simulation, 2, 1_000_000);
        simulation.set_faults(partition(&[(4, 4)], &[(1, 1), (3, 3)]));
        simulation.start(4);
        time_until(&mut simulation, secs(10), |now| now.node(4).unwrap().status().missing > 0)
            .unwrap();
        simulation.run_for(millis(300)).unwrap();
        simulation.set_faults(Vec::new());

        let took = time_until(&mut simulation, secs(100), |now| delivered(now, 4) == count);
        println!("{bytes} bytes: {took:?}");
        took
    });
    times.into_iter().for_each(|took| assert_within(took, secs(2)));
}

/// Nodes 2 and 3 are 300 ms away, and would each need ten RTTs for a message that node 1 sends in one.
#[test]
#[ignore = "slow"]
fn joiner_stays_with_a_fast_source() {
    let mut setup = Setup::new(Kind::Full, 4, LAN).behind(4, FAST);
    for node in [2, 3] {
        setup.hosts.exceptions.entry(node).or_default().delay = millis(150);
    }
    setup.options.checks = Checks::Deliveries;
    let mut simulation = setup.start();
    simulation.crash(4);
    simulation.run_for(secs(10)).unwrap();
    simulation.feed_bytes(1, 12, 4_000_000);
    simulation.run_for(secs(40)).unwrap();
    assert_eq!(delivered(&simulation, 2), 12);

    // The payloads alone take 3.8 s.
    simulation.start(4);
    assert_within(time_until(&mut simulation, secs(60), |now| delivered(now, 4) == 12), secs(5));
}

/// Node 3 returns with 12 MB, which take over 20 s on its link, and a value that it set after them.
#[test]
#[ignore = "slow"]
fn value_overtakes_its_senders_backlog() {
    let topic: Topic = "state".parse().unwrap();
    let cases = [(3_000_000, 5_000), (100_000, 5_000), (100_000, 10), (5_000, 5_000), (1_000, 10)];
    let times = cases.map(|(file_bytes, value_bytes)| {
        let mut simulation = lan(3);
        simulation.act(&Action::Partition(vec![(3, 3)]));
        simulation.run_for(secs(8)).unwrap();
        for _ in 0..12_000_000 / file_bytes {
            send(&mut simulation, 3, file_bytes);
        }
        let value = simulation.send_retained(3, &topic, &vec![1; value_bytes]).unwrap();
        simulation.run_for(secs(2)).unwrap();

        limit_uplink(&mut simulation, 3, 5_000_000);
        simulation.act(&Action::Heal);
        time_until(&mut simulation, secs(30), |now| now.links(3) > 0).unwrap();
        let took = time_to_all(&mut simulation, value, secs(60));
        println!("{value_bytes} bytes behind messages of {file_bytes}: {took:?}");
        took
    });
    times.into_iter().for_each(|took| assert_within(took, secs(5)));
}

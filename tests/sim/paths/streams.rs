//! With a tree per sender, a stream crosses the wire about once per host.

use gossip_protocol::Effect;
use gossip_sim::simulator::Checks;

use super::*;
use crate::harness::on_all_links;

const TREE: &str = "tree:roots=separate";

fn trees(nodes: u32, rtt: Duration) -> Setup {
    let mut setup = Setup::new(Kind::Random { degree: Some(4) }, nodes, rtt);
    setup.options.spreading.strategy = TREE.parse().unwrap();
    setup.options.checks = Checks::Deliveries;
    setup
}

/// Waits for all messages, and returns the time taken and the wire bytes per byte of payload.
#[track_caller]
fn finish(simulation: &mut Simulation, messages: u64, bytes: usize) -> (Duration, f64) {
    let living = simulation.living();
    let has_all = |now: &Simulation| living.iter().all(|node| delivered(now, *node) == messages);
    let took = time_until(simulation, secs(120), has_all).expect("all messages arrive");
    assert!(living.iter().all(|node| simulation.node(*node).unwrap().delivery_status().gaps == 0));
    let cost =
        bytes_sent(simulation) as f64 / (messages as usize * bytes * (living.len() - 1)) as f64;
    println!("{messages} of {bytes} B took {took:?} and {cost:.2} bytes per byte");
    (took, cost)
}

#[test]
#[ignore = "slow"]
fn congested_parents_are_kept() {
    let costs =
        [(1, 2_000, LAN), (8, 1_000, LAN), (8, 16_000, millis(80))].map(|(senders, bytes, rtt)| {
            let mut simulation = trees(8, rtt).uplinks(Shaper::new(20_000_000, 180_000)).start();
            let each = 16_000_000 / bytes as u32 / senders;
            (1..=senders).for_each(|node| simulation.feed_bytes(node, each, bytes));
            finish(&mut simulation, (senders * each).into(), bytes).1
        });
    assert!(costs.iter().all(|cost| *cost < 1.5), "{costs:?}");
}

/// Without repair, only grafts can reconnect the children of the crashed nodes.
#[test]
#[ignore = "slow"]
fn grafts_replace_crashed_parents() {
    let mut setup = trees(20, millis(40));
    setup.options.spreading.repair = false;
    let mut simulation = setup.start();
    let victims = simulation.neighbours(1);
    for turn in 0..900 {
        if turn % 300 == 100 {
            simulation.crash(victims[turn / 300]);
        }
        send(&mut simulation, 1, 1_000);
        simulation.run_for(millis(10)).unwrap();
    }
    let (took, cost) = finish(&mut simulation, 900, 1_000);
    assert!(took < secs(1) && cost < 1.8);
}

/// Node 2 gets the first message to node 3 sooner, but cannot carry the stream.
#[test]
#[ignore = "slow"]
fn lagging_parent_is_replaced() {
    let mut setup = Setup::new(Kind::Circular, 5, millis(80));
    setup.options.spreading.strategy = TREE.parse().unwrap();
    setup.hosts.exceptions.insert(2, Host::default());
    setup.hosts.exceptions.get_mut(&2).unwrap().uplink = Some(SLOW);
    let mut simulation = setup.start();
    for _ in 0..1_500 {
        send(&mut simulation, 1, 1_000);
        simulation.run_for(millis(10)).unwrap();
    }
    assert!(finish(&mut simulation, 1_500, 1_000).0 < secs(1));
}

#[test]
fn medium_message_takes_no_round_trip() {
    let mut setup = Setup::line(4, millis(80));
    setup.options.spreading.strategy = TREE.parse().unwrap();
    let mut simulation = setup.start();
    let [_, settled] = [(); 2].map(|()| {
        let id = send(&mut simulation, 1, 2_000);
        time_to_all(&mut simulation, id, secs(5))
    });
    assert_within(settled, millis(3 * 40 + 10));
}

#[test]
#[ignore = "slow"]
fn cluster_moves_to_it_and_back_node_by_node() {
    let mut simulation =
        Setup::new(Kind::Random { degree: Some(4) }, 8, millis(30)).loss(0.01).start();
    for strategy in [TREE, "flood"] {
        for node in 1..=8 {
            simulation.ask(node, |node, now| node.set_strategy(now, strategy.parse().unwrap()));
            for turn in 0..30 {
                send(&mut simulation, 1 + turn % 3, [500, 2_000][turn as usize % 2]);
                simulation.run_for(millis(20)).unwrap();
            }
        }
    }
    assert!(finish(&mut simulation, 480, 1_250).0 < secs(2));
}

#[test]
fn reordered_chunks_stall_no_message() {
    let mut simulation = trees(6, millis(20)).start();
    simulation.set_faults(on_all_links(Effect { jitter: millis(5), ..Effect::default() }));
    for sent in 0..300 {
        send(&mut simulation, 1, 3_000);
        simulation.run_for(millis(20)).unwrap();
        assert!(sent <= 75 || simulation.reached(MessageId::new(1, 1, sent - 75)) == 6, "{sent}");
    }
}

#[test]
fn short_message_passes_a_large_upload() {
    let mut setup = Setup::line(2, LAN).uplinks(Shaper::new(1_000_000, 20_000));
    setup.options.spreading.strategy = TREE.parse().unwrap();
    let mut simulation = setup.start();
    send(&mut simulation, 1, 10);
    send(&mut simulation, 1, 2 * MIB);
    simulation.run_for(secs(5)).unwrap();
    let [.., short] = [2_000, 2_000, 10].map(|bytes| send(&mut simulation, 1, bytes));
    assert!(time_to_all(&mut simulation, short, secs(1)).is_some());
}

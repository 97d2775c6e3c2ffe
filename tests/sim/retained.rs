//! Retained values over long periods. The random scenarios test them under faults, with
//! `GOSSIP_HAZARDS=retained-values`.
//!
//! A topic's *value* is its latest retained message. Unlike other messages, it is never evicted.

use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::{Connectivity, Limits, NodeOptions};
use gossip_sim::simulator::{Application, Checks, Simulation};

use super::cluster::unstarted_cluster;
use super::harness::{SimulationExt, loss, millis, secs};

const RETENTION_AGE: Duration = secs(20);

/// A cluster whose nodes evict messages by count and by age. Only nodes 1 to `started` are running.
fn cluster(nodes: u32, started: u32, checks: Checks) -> Simulation {
    let mut simulation = unstarted_cluster(nodes, 1, |options| {
        options.limits = Arc::new(Limits { messages_max: 1_000, ..Limits::default() });
        options.checks = checks;
    });
    let mut options = NodeOptions::default();
    options.retention_age = Some(RETENTION_AGE);
    simulation.set_node_options(options);
    simulation.set_seeds(&[1, 2]);
    (1..=started).for_each(|node| simulation.start(node));
    simulation.run_for(secs(5)).unwrap();
    simulation
}

/// Sends a retained message from `node`. An empty `value` clears the topic.
fn set(simulation: &mut Simulation, node: u32, topic: &str, value: &str) {
    simulation.send_retained(node, &topic.parse().unwrap(), value.as_bytes()).unwrap();
}

/// The retained values of `node`, each as `topic=value`.
fn values(simulation: &Simulation, node: u32) -> Vec<String> {
    let values = simulation.node(node).unwrap().retained("", None);
    values.map(|it| format!("{}={}", it.topic, String::from_utf8_lossy(&it.payload))).collect()
}

/// Node 3 sets a value and is paused while node 2 clears it. When node 3 resumes an hour later, it
/// must drop its outdated value instead of spreading it.
#[test]
fn cleared_value_does_not_return_after_an_hour() {
    let mut simulation = cluster(4, 3, Checks::All);
    set(&mut simulation, 3, "colour", "red");
    set(&mut simulation, 3, "size", "large");
    simulation.run_for(secs(1)).unwrap();
    simulation.pause(3);
    set(&mut simulation, 2, "colour", "");
    simulation.run_for(secs(3_600)).unwrap();
    // Node 4 has never seen "red", so it will fetch that message from node 3. The message must not
    // become node 4's value.
    simulation.start(4);
    simulation.run_for(secs(5)).unwrap();
    simulation.crash(2);
    simulation.resume(3);
    for _ in 0..600 {
        simulation.run_for(millis(100)).unwrap();
        assert_eq!([1, 4].map(|node| values(&simulation, node)), [["size=large"]; 2]);
    }
    assert_eq!(values(&simulation, 3), ["size=large"]);
}

/// Node 3 sets 10,000 values and leaves. Node 4 joins long after all ordinary messages have
/// expired, and must get every value despite loss.
#[test]
#[ignore = "slow"]
fn late_joiner_gets_every_value() {
    let mut simulation = cluster(4, 3, Checks::Deliveries);
    // The ordinary messages in between are evicted later, which leaves each value in an id range of
    // its own.
    for number in 0..10_000 {
        set(&mut simulation, 3, &format!("config/{number}"), "x");
        simulation.send(3, "noise", 1).unwrap();
        simulation.run_for(millis(1)).unwrap();
    }
    let expected = values(&simulation, 3);
    simulation.leave(3);
    simulation.run_for(RETENTION_AGE * 10).unwrap();
    assert_eq!(simulation.node(1).unwrap().status().messages, 0);
    simulation.set_faults(loss(0.1));
    simulation.start(4);
    let has_all = |it: &Simulation| it.node(4).unwrap().retained_indexes().count() == 10_000;
    let took = simulation.run_until(secs(60), millis(100), has_all).unwrap();
    println!("the joiner had all values after {took:?}");
    assert!(expected.len() == 10_000 && values(&simulation, 4) == expected);

    simulation.set_faults(Vec::new());
    simulation.run_for(secs(60)).unwrap();
    let before = simulation.traffic().datagrams;
    simulation.run_for(secs(60)).unwrap();
    let rate = (simulation.traffic().datagrams - before) / 60;
    // Three idle nodes with three links may send 10.5 datagrams per second: one for each end of a
    // link, plus 1.5 per node to exchange peer samples.
    assert!(rate <= 11, "{rate} datagrams per second when idle");
}

/// A rolling restart lowers the largest message. It must stop at its first node.
#[test]
fn restart_with_a_lower_limit_does_not_catch_up() {
    let mut simulation = cluster(3, 3, Checks::All);
    set(&mut simulation, 1, "model", &"x".repeat(200));
    simulation.run_for(secs(5)).unwrap();

    simulation.crash(3);
    simulation.set_limits(3, Arc::new(Limits { text_bytes_max: 100, ..Limits::default() }));
    simulation.start(3);
    simulation.run_for(secs(90)).unwrap();
    assert_eq!(simulation.node(3).unwrap().connectivity(), Connectivity::CutOff);
    assert_eq!(simulation.undelivered(), None);

    set(&mut simulation, 1, "model", "small");
    simulation.run_for(secs(10)).unwrap();
    assert_eq!(simulation.node(3).unwrap().connectivity(), Connectivity::CaughtUp);
}

/// Each node saves its state every 100 ms. After the restart, `a` and `b` must have their values,
/// and the cleared `c` must not return.
#[test]
fn values_survive_a_crash_of_all_nodes() {
    let mut simulation = cluster(3, 3, Checks::All);
    let mut durable = Application::default();
    durable.save_interval = Some(millis(100));
    (1..=3).for_each(|node| simulation.set_application(node, durable.clone()));
    for (node, topic, value) in [(1, "a", "1"), (2, "b", "2"), (3, "c", "3"), (1, "c", "")] {
        set(&mut simulation, node, topic, value);
        simulation.run_for(RETENTION_AGE * 2).unwrap();
    }
    (1..=3).for_each(|node| simulation.crash(node));
    simulation.run_for(RETENTION_AGE * 10).unwrap();
    (1..=3).for_each(|node| simulation.start(node));
    simulation.run_for(secs(30)).unwrap();
    assert_eq!([1, 2, 3].map(|node| values(&simulation, node)), [["a=1", "b=2"]; 3]);
    assert_eq!(simulation.convergence_problem(), None);
}

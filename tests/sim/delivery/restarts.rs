//! A writer's messages stay in order across a restart of its node, for a follower that catches up.

use gossip_sim::simulator::{Action, Options, Simulation};
use gossip_sim::topology::Kind;

use super::{set_application, take_delivered, texts};
use crate::harness::{graph, millis, partition, secs};

const BEFORE: u32 = 3_000;
const AFTER: u32 = 5;

#[test]
fn order_holds_in_each_catch_up() {
    let mut options = Options::new(&graph(Kind::Full, 3, 1), 1);
    options.latency = millis(15);
    let mut simulation = Simulation::new(options);
    set_application(&mut simulation, 3, |_| ());
    simulation.run_for(secs(10)).unwrap();

    for _ in 0..2 {
        simulation.set_faults(partition(&[(1, 2)], &[(3, 3)]));
        simulation.run_for(secs(8)).unwrap();
        for line in 0..BEFORE + AFTER {
            if line == BEFORE {
                simulation.run_for(secs(1)).unwrap();
                simulation.act(&Action::Leave(1));
                simulation.run_for(secs(10)).unwrap();
                simulation.start(1);
                simulation.run_for(secs(10)).unwrap();
            }
            simulation.send(1, &line.to_string(), 1).unwrap();
        }
        simulation.set_faults(Vec::new());
        simulation.run_for(secs(40)).unwrap();

        let (messages, _) = take_delivered(&mut simulation, 3);
        let lines = texts(&messages).into_iter().map(|text| text.parse::<u32>().unwrap());
        assert!(lines.eq(0..BEFORE + AFTER));
    }
}

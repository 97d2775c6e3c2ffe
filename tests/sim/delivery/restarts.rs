//! A writer's messages stay in order across a restart of its node, for a follower that is behind.

use gossip_protocol::MessageId;
use gossip_sim::simulator::{Action, Hosts, Options, Shaper, Simulation};
use gossip_sim::topology::Kind;

use super::{set_application, take_delivered, texts};
use crate::harness::{graph, loss, millis, partition, secs};

const BEFORE: u32 = 3_000;
const AFTER: u32 = 5;

/// Node 1 is the writer's, and node 3 the reader's.
fn cluster(nodes: u32, hosts: Hosts) -> Simulation {
    let mut options = Options::new(&graph(Kind::Full, nodes, 1), 1);
    options.latency = millis(15);
    let mut simulation = Simulation::on_hosts(options, hosts);
    (1..=nodes).for_each(|node| simulation.start(node));
    set_application(&mut simulation, 3, |_| ());
    simulation.run_for(secs(10)).unwrap();
    simulation
}

fn write(simulation: &mut Simulation, lines: impl Iterator<Item = u32>) -> MessageId {
    let ids = lines.map(|line| {
        simulation.run_for(millis(1)).unwrap();
        simulation.send(1, &format!("{line:0200}"), 1).unwrap()
    });
    ids.fold(None, |_, id| Some(id)).unwrap()
}

fn restart_writer(simulation: &mut Simulation) {
    simulation.run_for(secs(1)).unwrap();
    simulation.act(&Action::Leave(1));
    simulation.run_for(secs(1)).unwrap();
    simulation.crash(1);
    simulation.start(1);
}

fn assert_read_in_order(simulation: &mut Simulation) {
    simulation.run_for(secs(90)).unwrap();
    let (messages, gaps) = take_delivered(simulation, 3);
    let lines = texts(&messages).into_iter().map(|text| text.parse::<u32>().unwrap());
    assert!(lines.eq(0..BEFORE + AFTER) && gaps.is_empty());
}

/// With a neighbour on its side, the reader's node is not even cut off.
#[test]
fn order_holds_after_each_partition() {
    for nodes in [3, 4] {
        let mut simulation = cluster(nodes, Hosts::default());
        for _ in 0..2 {
            simulation.set_faults(partition(&[(1, 2)], &[(3, nodes)]));
            simulation.run_for(secs(8)).unwrap();
            write(&mut simulation, 0..BEFORE);
            restart_writer(&mut simulation);
            simulation.run_for(secs(10)).unwrap();
            write(&mut simulation, BEFORE..BEFORE + AFTER);

            simulation.set_faults(Vec::new());
            assert_read_in_order(&mut simulation);
        }
    }
}

/// The backlog takes far longer than a gap timeout, and the new start sends before it has a link.
#[test]
fn order_holds_behind_a_narrow_link() {
    for has_disk in [true, false] {
        let mut hosts = Hosts::default();
        hosts.exceptions.entry(3).or_default().downlink = Some(Shaper::new(256_000, 16_000));
        let mut simulation = cluster(3, hosts);
        set_application(&mut simulation, 1, |it| it.save_interval = has_disk.then_some(secs(0)));

        let last = write(&mut simulation, 0..BEFORE);
        restart_writer(&mut simulation);
        if !has_disk {
            simulation.ask(1, |node, _| node.continue_after(last));
        }
        write(&mut simulation, BEFORE..BEFORE + AFTER);
        assert_read_in_order(&mut simulation);
    }
}

/// The earlier start's stamps were an hour ahead, and the new one has yet to learn that.
#[test]
fn order_holds_although_the_new_start_has_lower_stamps() {
    let mut simulation = cluster(3, Hosts::default());
    simulation.act(&Action::StepWall { node: 2, by_ms: 3_600_000 });
    set_application(&mut simulation, 3, |it| it.filter = Some("lines".parse().unwrap()));
    set_application(&mut simulation, 1, |it| it.sends_on = "lines".parse().unwrap());
    simulation.send(2, "from the future", 1).unwrap();
    simulation.run_for(secs(1)).unwrap();

    simulation.set_faults(partition(&[(1, 2)], &[(3, 3)]));
    let last = write(&mut simulation, 0..BEFORE);
    restart_writer(&mut simulation);
    simulation.ask(1, |node, _| node.continue_after(last));
    write(&mut simulation, BEFORE..BEFORE + AFTER);

    simulation.set_faults(Vec::new());
    assert_read_in_order(&mut simulation);
}

#[test]
fn lost_predecessor_becomes_a_gap() {
    let mut simulation = cluster(3, Hosts::default());
    simulation.set_faults(loss(1.0));
    let lost = simulation.send(1, "lost", 1).unwrap();
    simulation.crash(1);
    simulation.set_faults(Vec::new());

    simulation.start(1);
    simulation.ask(1, |node, _| node.continue_after(lost));
    simulation.send(1, "next", 1).unwrap();
    simulation.run_for(secs(4)).unwrap();
    assert_eq!(simulation.take_items(3), []);

    simulation.run_for(secs(10)).unwrap();
    let (messages, gaps) = take_delivered(&mut simulation, 3);
    assert_eq!((texts(&messages), gaps.len(), gaps[0].last), (vec!["next"], 1, lost));
}

/// Nobody can bring the earlier messages back, so there is no long wait for a neighbour.
#[test]
fn lone_node_gives_its_predecessor_up() {
    let mut options = Options::new(&graph(Kind::Line, 2, 1), 1);
    options.neighbours.iter_mut().for_each(Vec::clear);
    let mut simulation = Simulation::waiting(options);
    set_application(&mut simulation, 1, |it| it.forgets_cursor = true);
    simulation.start(1);

    let last = write(&mut simulation, 0..1);
    restart_writer(&mut simulation);
    simulation.take_items(1);
    simulation.ask(1, |node, _| node.continue_after(last));
    simulation.send(1, "next", 1).unwrap();

    simulation.run_for(secs(20)).unwrap();
    assert_eq!(texts(&take_delivered(&mut simulation, 1).0), ["next"]);
}

//! Healthy nodes catch up while traffic continues, whatever a sick one does.

use gossip_protocol::{MessageId, StartAt};

use super::*;

/// The RNG seed with which [`cluster`] has an RTT of 80 ms.
const FAR: u64 = 2;

/// Sends 2 kB every 25 ms until `is_done`, so that some message is always on its way.
fn stream(
    simulation: &mut Simulation,
    topic: Option<&str>,
    within: Duration,
    mut is_done: impl FnMut(&mut Simulation) -> bool,
) -> Result<Vec<MessageId>, Box<dyn Error>> {
    let mut ids = Vec::new();
    while !is_done(simulation) {
        let waited = millis(25) * ids.len() as u32;
        if waited > within {
            let nodes = simulation.living().into_iter().filter_map(|node| simulation.node(node));
            let waits = Vec::from_iter(nodes.map(|node| node.catch_up_wait()));
            let what = format!("not caught up after {waited:?} of traffic: {waits:?}");
            simulation.on_exceeded(Bound::CatchUp, waited.div_duration_f64(within), what)?;
        }

        let senders = simulation.living();
        let sender = senders[ids.len() % senders.len().min(3)];
        ids.push(match topic {
            Some(topic) => simulation.send_retained(sender, &topic.parse()?, &[1; 2_000])?,
            None => simulation.send_bytes(sender, &[1; 2_000], 1)?,
        });
        simulation.run_for(millis(25))?;
    }
    Ok(ids)
}

/// Runs the scenario of an RNG seed. The error ends with the command that replays it.
fn run(rng_seed: u64) -> Result<(), String> {
    run_with(rng_seed, MissPolicy::Fail).into_result(rng_seed, "caught_up")
}

/// Runs the scenario of an RNG seed, treating exceeded bounds according to `policy`.
pub(crate) fn run_with(rng_seed: u64, policy: MissPolicy) -> Findings {
    let nodes = 4 + (rng_seed / 2 % 3) as u32;
    let topic = rng_seed.is_multiple_of(2).then_some("hot");
    let simulation = &mut cluster(nodes, &[1, 2], 1, rng_seed / 3 * 3 + FAR);

    Findings::collect(simulation, policy, |simulation| join_under_traffic(simulation, topic))
}

/// A new cluster sends from its start, and another node joins it.
fn join_under_traffic(
    simulation: &mut Simulation,
    topic: Option<&str>,
) -> Result<(), Box<dyn Error>> {
    let nodes = simulation.nodes();
    (1..nodes).for_each(|node| simulation.start(node));
    let ids = stream(simulation, topic, secs(15), |now| all_caught_up(now))?;
    let held = simulation.living().into_iter().map(|node| values(simulation, node)).min();

    simulation.start(nodes);
    stream(simulation, topic, secs(15), |now| is_caught_up(now, nodes))?;

    // The last few were still on their way to its neighbours.
    let has_all = ids.iter().rev().skip(20).all(|id| simulation.node(nodes).unwrap().holds(*id));
    if !has_all || Some(values(simulation, nodes)) < held {
        return Err("the new node is caught up too early".into());
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn later_traffic_does_not_move_the_mark() {
    let mut rng_seeds = crate::seed_from_env().map_or(0..6, |seed| seed..seed + 1);
    assert_eq!(rng_seeds.try_for_each(run), Ok(()));
}

/// Each short message overtakes a long one, so the node always awaits some message.
#[test]
fn follower_learns_of_the_catch_up_under_traffic() {
    let simulation = &mut cluster(2, &[1], 1, FAR);
    (1..=2).for_each(|node| simulation.start(node));
    let mut subscription = simulation.node(2).unwrap().subscribe(None, StartAt::Beginning);
    subscription.report_connectivity();
    let is_told = |simulation: &mut Simulation| {
        simulation.send(1, "short", 1).unwrap();
        let batch = simulation.ask(2, |node, now| node.read(now, &mut subscription)).unwrap();
        batch.connectivity == Some(Connectivity::CaughtUp)
    };
    stream(simulation, None, secs(15), is_told).unwrap();
}

/// Node 4 starts again every four seconds, long before it has fetched the value.
#[test]
fn crashing_node_does_not_hold_complete_ones() {
    let mut simulation = cluster(4, &[1, 2, 3], 1, 1);
    (1..=3).for_each(|node| simulation.start(node));
    simulation.send_retained(1, &"a".parse().unwrap(), &vec![1; 3_000_000]).unwrap();
    simulation.run_for(secs(2)).unwrap();
    let bandwidth = Some(1_000_000.try_into().unwrap());
    simulation.set_faults(on_all_links(Effect { bandwidth, ..Effect::default() }));
    for _ in 0..3 {
        simulation.start(4);
        simulation.run_for(secs(4)).unwrap();
        assert!(!is_caught_up(&simulation, 4));
        simulation.crash(4);
    }
    assert!(all_caught_up(&simulation));
}

#[test]
fn being_left_is_not_being_cut_off() {
    for (is_clean, min_members, stays) in [(true, 1, true), (false, 1, false), (true, 2, false)] {
        let mut simulation = cluster(2, &[1, 2], min_members, FAR);
        (1..=2).for_each(|node| simulation.start(node));
        simulation.run_until(secs(10), millis(10), all_caught_up).unwrap().unwrap();
        if is_clean {
            simulation.leave(2)
        } else {
            simulation.crash(2)
        }
        let is_behind = |now: &Simulation| !is_caught_up(now, 1);
        assert_eq!(
            simulation.run_until(secs(400), millis(10), is_behind).unwrap().is_none(),
            stays
        );
        assert_eq!(simulation.node(1).unwrap().member_table().unwrap().is_complete, stays);
        if stays {
            simulation.start(2);
            assert_eq!(simulation.run_until(secs(3), millis(1), is_behind).unwrap(), None);
            assert!(is_caught_up(&simulation, 2));
        }
    }
}

/// Running members poll more often, so they still find a restarted seed in time.
#[test]
fn short_discovery_time_keeps_the_promise() {
    let mut simulation = cluster(3, &[1], 1, 0);
    let mut options = NodeOptions::default();
    options.discovery_time = secs(1);
    simulation.set_node_options(options);
    (1..=3).for_each(|node| simulation.start(node));
    simulation.run_until(secs(2), millis(10), all_caught_up).unwrap().unwrap();
    simulation.send_retained(2, &"a".parse().unwrap(), b"x").unwrap();
    simulation.leave(1);
    simulation.run_for(secs(20)).unwrap();
    simulation.start(1);
    simulation.run_until(secs(3), millis(1), |now| is_caught_up(now, 1)).unwrap().unwrap();
    assert_eq!(values(&simulation, 1), values(&simulation, 2));
}

/// Node 2 has a value, and reaches the seed only after that has taken itself for the whole cluster.
#[test]
fn lone_seed_catches_up_when_it_is_found() {
    let mut simulation = cluster(2, &[1], 1, FAR);
    simulation.act(&Action::Partition(vec![(2, 2)]));
    (1..=2).for_each(|node| simulation.start(node));
    simulation.send_retained(2, &"a".parse().unwrap(), &vec![1; 1_000_000]).unwrap();
    simulation.run_for(secs(10)).unwrap();
    assert!(is_caught_up(&simulation, 1));
    simulation.act(&Action::Heal);
    let is_done = |now: &Simulation| is_caught_up(now, 1) && !now.neighbours(1).is_empty();
    simulation.run_until(secs(6), millis(1), is_done).unwrap().unwrap();
    assert_eq!(values(&simulation, 1), values(&simulation, 2));
}

#[test]
#[ignore = "slow"]
fn changing_tags_do_not_move_the_mark() {
    let simulation = &mut cluster(4, &[1], 1, FAR);
    (1..=4).for_each(|node| simulation.start(node));
    let change_tags = |simulation: &mut Simulation| {
        for node in 1..=4 {
            let tags = [("load".into(), format!("{:?}", simulation.elapsed()))].into();
            simulation.ask(node, |node, _| node.replace_tags(tags)).unwrap().unwrap();
        }
        all_caught_up(simulation)
    };
    stream(simulation, None, secs(15), change_tags).unwrap();
}

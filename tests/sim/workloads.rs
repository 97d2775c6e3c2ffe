//! Workloads of simulated experiments: churn, and nodes that do not relay.
//!
//! Churn crashes random nodes and restarts them. `Churn::new` takes the crashes per node and
//! second, and the time for which a node stays down.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_protocol::{Effect, FaultRule};
use gossip_sim::simulator::experiment::{
    Chosen, Churn, Experiment, Incident, Plan, Seeds, Workload,
};
use gossip_sim::simulator::{Action, Hosts, Options, Simulation};
use gossip_sim::topology::Kind;

use super::harness::{graph, millis, secs};

/// The actions that this churn generates for `nodes` nodes in 100 s, with all of them up at first.
fn churn_actions(
    nodes: u32,
    mut churn: Churn,
    change: impl FnOnce(&mut Experiment),
) -> Vec<(Duration, Action)> {
    let mut experiment = Experiment { messages: 100, interval: secs(1), ..Experiment::default() };
    experiment.within = secs(200);
    change(&mut experiment);
    churn.lead_in = Duration::ZERO;
    let mut workload = Workload::default();
    workload.churn = Some(churn);
    Plan::with_workload(&experiment, &workload, nodes).actions
}

#[test]
fn churn_follows_rate_and_downtime() {
    let churn = Churn::new(0.05, secs(5));
    let actions = churn_actions(1_000, churn, |_| ());
    assert!(actions.is_sorted_by_key(|(at, _)| *at));
    let (mut down, mut crashes, mut seconds_down) = (BTreeMap::new(), 0.0, 0.0);
    for (at, action) in &actions {
        match action {
            Action::Crash(node) => {
                assert!(*at < secs(100) && down.insert(*node, *at).is_none());
                crashes += 1.0;
                seconds_down += (secs(100) - *at).min(secs(5)).as_secs_f64();
            }
            Action::Start(node) => assert_eq!(down.remove(node), Some(*at - secs(5))),
            Action::Send { node, .. } => assert!(!down.contains_key(node)),
            other => panic!("{other:?}"),
        }
    }
    assert!(down.is_empty());
    // The rate is in crashes per second that a node is up. There are about 4,000 crashes, so it has
    // a standard deviation of 1.6 %.
    let rate = crashes / (1_000.0 * 100.0 - seconds_down);
    assert!((0.047..0.053).contains(&rate), "{rate}");
    // The actions are reproducible, and depend on the seed `noise`.
    assert_eq!(actions, churn_actions(1_000, churn, |_| ()));
    assert_ne!(
        actions,
        churn_actions(1_000, churn, |it| it.seeds = Seeds { noise: 2, ..it.seeds })
    );
}

#[test]
fn churn_skips_origin_and_killed_nodes() {
    let actions = churn_actions(10, Churn::new(1.0, secs(5)), |experiment| {
        experiment.from = Some(1);
        experiment.incidents = vec![(secs(50), Incident::Kill(Chosen::Nodes(vec![(2, 9)])))];
    });
    assert!(actions.iter().all(|(_, action)| *action != Action::Crash(1)));
    // Nodes 2 to 9 are killed for good at 50 s, so only node 10 restarts after that.
    let mut late_starts =
        actions.iter().filter(|(at, it)| *at > secs(50) && matches!(it, Action::Start(_)));
    assert!(late_starts.clone().count() > 0);
    assert!(late_starts.all(|(_, action)| *action == Action::Start(10)));
}

/// On the line 1-2-3, node 2 does not relay. So node 1's messages reach two nodes, and node 2's own
/// message reaches all three. The simulator's invariant checks also fail the run if node 2 sends
/// any copy of node 1's messages.
#[test]
fn non_relaying_node_forwards_nothing() {
    for strategy in ["flood", "push", "mongering", "push-pull", "tree", "mesh"] {
        let mut options = Options::new(&graph(Kind::Line, 3, 1), 1);
        (options.spreading.strategy, options.spreading.healing) =
            (strategy.parse().unwrap(), false);
        let mut simulation = Simulation::on_hosts(options, Hosts::default());
        simulation.set_relaying(2, false);
        let effect = Effect { loss: 0.1, ..Effect::default() };
        simulation.set_faults(vec![FaultRule { from: vec![], to: vec![], effect }]);
        (1..=3).for_each(|node| simulation.start(node));
        let short = simulation.send(1, "short", 1).unwrap();
        let large = simulation.send_bytes(1, &[7; 200_000], 1).unwrap();
        let own = simulation.send(2, "own", 1).unwrap();
        simulation.run_for(secs(10)).unwrap();
        // After its restart, node 3 requests every message. After its own restart, node 2 must
        // still not relay.
        for node in [3, 2] {
            simulation.crash(node);
            simulation.run_for(millis(100)).unwrap();
            simulation.start(node);
            simulation.run_for(secs(10)).unwrap();
        }
        assert_eq!([short, large, own].map(|id| simulation.reached(id)), [2, 2, 3], "{strategy}");
        assert!(simulation.host_traffic(3).downlink.bytes < 100_000, "{strategy}");
    }
}

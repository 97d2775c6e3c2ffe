//! What batching and IDONTWANT save, on smaller versions of the workloads in `experiments/`.
//!
//! IDONTWANT is the signal by which a node tells its neighbours not to send a payload that it
//! already has.

use gossip_protocol::Spreading;
use gossip_sim::simulator::experiment::{Experiment, Outcome, Seeds, Workload};
use gossip_sim::simulator::{Host, Hosts, Shaper};
use gossip_sim::topology::Kind;

use super::harness::{graph, millis};

/// The size of a random regular graph.
struct Size {
    degree: u32,
    nodes: u32,
}

/// Runs an experiment on a random regular graph, and asserts that every node got every message.
fn run(experiment: &Experiment, workload: &Workload, Size { degree, nodes }: Size) -> Outcome {
    let graph = graph(Kind::Random { degree: Some(degree) }, nodes, experiment.seeds.graph);
    let outcome = experiment.run_with(&graph, workload).unwrap();
    assert!(outcome.everywhere_after.is_some());
    outcome
}

/// The efficient-broadcast challenge of Fly.io's Gossip Glomers: 25 nodes with 100 ms of latency, a
/// median delivery time below 400 ms and a maximum below 600 ms. Only batching also keeps the cost
/// below 40 datagrams per message.
#[test]
#[ignore = "slow"]
fn gossip_glomers_bounds_need_batching() {
    for (batch_ms, seed) in [(145, 1), (145, 2), (0, 1)] {
        let experiment = Experiment {
            seeds: Seeds::drawn_from(seed),
            messages: 300,
            warm_up: 1,
            interval: millis(20),
            latency: millis(100),
            ..Experiment::default()
        };
        let mut workload = Workload::default();
        workload.node_options.batch = millis(batch_ms);
        let outcome = run(&experiment, &workload, Size { degree: 10, nodes: 25 });
        let meets_cost_bound = outcome.counters.datagrams_sent < 40 * 300;
        assert_eq!(meets_cost_bound, batch_ms > 0);
        assert_eq!(outcome.counters.repairs_sent, 0);
        // The last entry of `reached_after` is the time to reach all nodes.
        let delivery_times =
            outcome.messages.iter().map(|it| it.reached_after.last().unwrap().unwrap());
        let mut delivery_times: Vec<_> = delivery_times.collect();
        delivery_times.sort_unstable();
        let (median, max) = (delivery_times[150], delivery_times[299]);
        assert!(median < millis(400) && max < millis(600), "{delivery_times:?}");
    }
}

#[test]
#[ignore = "slow"]
fn idontwant_and_fetching_save_duplicates() {
    // `large` selects how the mesh strategy sends large payloads: `push` always sends them,
    // `idontwant` adds that signal, and `auto` announces payloads of this size for nodes to fetch.
    // The ideal is one payload per delivery.
    let payloads_per_delivery = ["push", "idontwant", "auto"].map(|large| {
        let strategy = format!("mesh:large={large}").parse().unwrap();
        let experiment = Experiment {
            messages: 3,
            warm_up: 1,
            interval: millis(500),
            latency: millis(5),
            spreading: Spreading { strategy, ..Spreading::default() },
            ..Experiment::default()
        };
        let (mut workload, mut hosts) = (Workload::default(), Hosts::default());
        let (bits_per_second, queue_bytes) = (20_000_000, 1_000_000);
        hosts.host = Host::behind(Shaper::new(bits_per_second, queue_bytes));
        (workload.hosts, workload.payload_bytes) = (Some(hosts), Some(20_000));
        let outcome = run(&experiment, &workload, Size { degree: 8, nodes: 30 });
        // Three messages are each delivered to 29 nodes.
        outcome.counters.rumor_payloads_sent as f64 / (3.0 * 29.0)
    });
    let [push, idontwant, fetch] = payloads_per_delivery;
    assert!(push > 4.0 && idontwant < 0.8 * push && fetch < 1.2, "{payloads_per_delivery:?}");
}

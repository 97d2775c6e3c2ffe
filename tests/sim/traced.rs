//! Traces of simulated messages, checked against known values.
//!
//! A [`Figure`] is a metric of a trace. Its `floor` is a lower bound, its `theory` is the value
//! that a model predicts, and `to_floor` and `to_theory` are the ratios of the measured value to
//! each.
//!
//! `relays` is the number of copies that a flooding node sends on each link, and `with_text` counts
//! the copies that carry the payload.

use gossip_protocol::{Effect, NodeId, What};
use gossip_sim::analysis::trace::{Figure, Figures, Has, Lacks, Trace};
use gossip_sim::topology::{Kind, measure};

use super::harness::{
    RANDOM_3, RING, graph, millis, on_all_links, partition, secs, send_paced, started,
    started_with, trace,
};

#[test]
fn ring_matches_theory() {
    let mut simulation = started(RING, 32, 1);
    for relays in [1, 2, 3] {
        let id = simulation.send(8, "banana", relays).unwrap();
        simulation.run_for(secs(2)).unwrap();
        let trace = trace(&simulation, id);
        let figures = &trace.figures;
        // Each of the 32 links carries `relays` copies in each direction.
        let copies = f64::from(64 * u32::from(relays));
        assert_eq!((figures.copies.value, figures.copies.theory), (copies, Some(copies)));
        // `all_told` means that every node reported what it sent.
        assert_eq!((figures.repairs, figures.links, figures.all_told), (0, 32, true));
        let last = figures.last_delivery_hop;
        assert_eq!((last.value, last.floor), (16.0, Some(16.0)));
        let redundancy = figures.relative_message_redundancy.unwrap();
        assert_eq!(redundancy.value, figures.with_text as f64 / 31.0 - 1.0);
        // The payload crosses each link once, or twice if both ends send it at the same time.
        assert!((31..=64).contains(&figures.with_text), "{}", figures.with_text);
        // All hops have the same latency, so time is proportional to distance.
        let hop = figures.hop_latency_us.unwrap().value;
        assert_eq!(figures.time_to_us.p100.unwrap().value, 16.0 * hop);
        // The time to reach half of the nodes equals both its lower bound and its estimate.
        let half = figures.time_to_us.p50.unwrap();
        assert_eq!((half.to_floor, half.estimate), (Some(1.0), Some(half.value)));
        for node in &trace.nodes {
            assert_eq!(node.receipt.as_ref().map(|receipt| receipt.hops), node.distance);
        }
        assert_eq!(trace.tree().branches.len(), 32);
    }
}

#[test]
fn copies_match_theory_on_any_topology() {
    for kind in [RANDOM_3, Kind::POWERLAW] {
        let mut simulation = started(kind, 64, 5);
        let graph = graph(kind, 64, 5);
        for (node, relays) in [(1, 1), (40, 2)] {
            let before = simulation.counters();
            let id = simulation.send(node, "banana", relays).unwrap();
            simulation.run_for(secs(1)).unwrap();
            let counters = simulation.counters();
            let figures = trace(&simulation, id).figures;
            let copies = figures.copies;
            assert_eq!(copies.to_theory, Some(1.0), "{kind}");
            assert_eq!(copies.value, (counters.rumors_sent - before.rumors_sent) as f64);
            let bytes = counters.rumor_bytes_sent - before.rumor_bytes_sent;
            assert_eq!(figures.bytes.value, bytes as f64);
            let distances: Option<Vec<u32>> =
                measure::distances(&graph, node).into_iter().collect();
            let floor = distances.and_then(|all| all.into_iter().max()).map(f64::from);
            let last = figures.last_delivery_hop;
            assert_eq!(
                (Some(last.value), last.floor),
                (floor, floor),
                "with equal delays, messages take shortest paths"
            );
        }
    }
}

#[test]
fn distinguishes_dead_and_paused_nodes() {
    let mut simulation = started(RING, 8, 3);
    simulation.crash(3);
    simulation.pause(5);
    let id = simulation.send(1, "banana", 1).unwrap();
    simulation.run_for(secs(1)).unwrap();
    let before = trace(&simulation, id);
    // `lacking` groups nodes by whether they have the message (`Has`) and why not (`Lacks`).
    assert_eq!(before.lacking()[&(Has::Unknown, Lacks::Down)], [NodeId(3)]);
    assert_eq!(before.lacking()[&(Has::Unknown, Lacks::Paused)], [NodeId(5)]);
    simulation.resume(5);
    simulation.run_for(secs(2)).unwrap();
    simulation.start(3);
    simulation.run_for(secs(20)).unwrap();
    let after = trace(&simulation, id);
    assert!(after.lacking().is_empty());
    // All deliveries form one tree, including those by repair.
    assert!(after.tree().branches.len() >= 8);
    let tree = after.tree();
    let children: usize = tree.branches.iter().map(|branch| branch.children.len()).sum();
    assert_eq!(children + 1, tree.branches.len());
    assert_eq!(after.figures.coverage.value, Some(1.0));
    assert!(after.figures.repairs > 0);
}

/// Asserts that no lower bound or theoretical value exceeds its measurement.
#[track_caller]
fn assert_bounds_hold(figures: &Figures) {
    let times = figures.time_to_us;
    let times = [times.p50, times.p90, times.p99, times.p100].into_iter().flatten();
    let others = [figures.last_delivery_hop, figures.copies, figures.bytes];
    for figure in times.chain(others).chain(figures.relative_message_redundancy) {
        let Figure { value, floor, theory, to_floor, to_theory, .. } = figure;
        assert!(floor.into_iter().chain(theory).all(|bound| bound <= value), "{figures:?}");
        assert!(to_floor.into_iter().chain(to_theory).all(|ratio| ratio >= 1.0), "{figures:?}");
    }
}

/// With jitter, a trace must never show a lower bound or prediction above its measurement, even
/// while the message is still spreading. A model whose assumptions fail must be left out.
#[test]
#[ignore = "slow"]
fn inapplicable_theory_is_omitted() {
    let jitter = Effect { jitter: millis(2), ..Effect::default() };
    for kind in [RING, RANDOM_3, Kind::POWERLAW] {
        let mut simulation = started(kind, 32, 3);
        simulation.set_faults(on_all_links(jitter));
        let id = simulation.send(8, "banana", 2).unwrap();
        for _ in 0..40 {
            simulation.run_for(millis(1)).unwrap();
            assert_bounds_hold(&trace(&simulation, id).figures);
        }
        simulation.run_for(secs(1)).unwrap();
        let figures = trace(&simulation, id).figures;
        assert_eq!(figures.copies.to_theory, Some(1.0), "{kind}");
        let last = figures.time_to_us.p100.unwrap();
        assert!(last.floor > Some(0.0) && last.estimate > last.floor && last.theory.is_none());

        // The flood model does not apply to a message that some nodes got by repair.
        simulation.set_faults(partition(&[(1, 16)], &[(17, 32)]));
        let id = simulation.send(8, "banana", 1).unwrap();
        simulation.run_for(secs(1)).unwrap();
        simulation.set_faults(vec![]);
        simulation.run_for(secs(20)).unwrap();
        let figures = trace(&simulation, id).figures;
        assert_bounds_hold(&figures);
        assert_eq!(figures.coverage.value, Some(1.0));
        let last = figures.time_to_us.p100.unwrap();
        assert_eq!((last.floor, last.estimate, figures.copies.theory), (None, None, None));
    }
}

#[test]
fn two_nodes_meet_the_lower_bounds() {
    let mut simulation = started(RING, 2, 1);
    let id = simulation.send(2, "banana", 3).unwrap();
    simulation.run_for(secs(1)).unwrap();
    let figures = trace(&simulation, id).figures;
    for figure in [figures.copies, figures.bytes, figures.last_delivery_hop] {
        assert_eq!((figure.floor, figure.to_floor), (Some(figure.value), Some(1.0)));
    }
}

/// The total number of transmissions of one kind in a trace.
fn count(trace: &Trace, what: What) -> u32 {
    trace.sent.iter().filter(|sent| sent.what == what).map(|sent| sent.count).sum()
}

#[test]
#[ignore = "slow"]
fn signals_of_every_strategy_are_traced() {
    let (nodes, links) = (64, 64 * 4 / 2);
    for strategy in ["flood", "push", "mongering", "push-pull", "tree", "mesh:degree=2,high=3"] {
        let mut simulation = started_with(Kind::Random { degree: Some(4) }, nodes, 1, |options| {
            options.spreading.strategy = strategy.parse().unwrap();
        });
        let ids = send_paced(&mut simulation, 5, secs(1));
        simulation.run_for(secs(10)).unwrap();
        let [first, last] = [ids[0], ids[4]].map(|id| trace(&simulation, id));
        for trace in [&first, &last] {
            // `Text` is a copy with the payload, and `Bare` a copy without it.
            let copies = f64::from(count(trace, What::Text) + count(trace, What::Bare));
            let all = copies + trace.figures.repairs as f64;
            assert_eq!((all, trace.sent_known), (trace.figures.copies.value, true));
        }
        // `Eager` is not a transmission. It marks each end of a link that is in the tree or mesh.
        let signals = [What::Announcement, What::Eager, What::Prune].map(|what| count(&last, what));
        match strategy {
            // The tree has n − 1 links. The first message prunes every other link from both ends.
            // Those links then carry an announcement in each direction.
            "tree" => {
                let (tree, others) = (nodes - 1, links - (nodes - 1));
                assert_eq!(count(&first, What::Prune), 2 * others);
                assert_eq!((signals, count(&last, What::Text)), ([2 * others, 2 * tree, 0], tree));
            }
            mesh if mesh.starts_with("mesh") => {
                let mesh_ends = nodes * 2..=nodes * 3;
                let [announcements, eager, _] = signals;
                assert!(announcements > 0 && mesh_ends.contains(&eager), "{signals:?}");
            }
            _ => assert_eq!(signals, [0; 3], "{strategy}"),
        }
    }
}

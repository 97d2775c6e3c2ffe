//! Recorded datagrams have no effect when they are replayed.

use std::collections::BTreeSet;
use std::time::Duration;

use gossip_protocol::{Effect, Encryption, Holding, MessageId, NodeId, PeerState};
use gossip_sim::simulator::{Action, Options, Simulation};
use gossip_sim::topology::{self, Kind};

use super::harness::{MODES, SimulationExt, loss, on_all_links, secure, security};

const SECOND: Duration = Duration::from_secs(1);
const NODES: u32 = 12;

fn started(mode: Encryption, seed: u64) -> Simulation {
    let graph = topology::build(Kind::Random { degree: Some(3) }, NODES, 3).unwrap().0;
    let mut simulation = Simulation::waiting(Options::new(&graph, seed));
    secure(&mut simulation, &security(mode));
    (1..=NODES).for_each(|node| simulation.start(node));
    simulation
}

/// Sends ten messages in ten seconds while an eavesdropper replays `replays` datagrams. Returns the
/// simulation and the messages that each node holds at the end.
fn with_replays(mode: Encryption, replays: u32) -> (Simulation, Vec<BTreeSet<MessageId>>) {
    let mut simulation = started(mode, 1);
    simulation.start_eavesdropper();
    for step in 0..replays {
        // Vary the source (original, eavesdropper, another node), the destination and the age of
        // the replayed datagram.
        let from = [None, Some(NODES + 1), Some(step % NODES + 1)][step as usize % 3];
        let to = (step % 5 == 0).then_some(step % NODES + 1);
        let action = Action::Replay { back: step * 7 % 500, from, to };
        simulation.schedule(SECOND * 10 * step / replays, action);
    }
    let mut ids = Vec::new();
    for turn in 0..10 {
        ids.push(simulation.send(turn % NODES + 1, &format!("banana {turn}"), 1).unwrap());
        simulation.run_for(SECOND).unwrap();
    }
    let holds = |node, id: &MessageId| {
        matches!(simulation.node(node).unwrap().holding(*id), Holding::Held(..))
    };
    let held = |node| ids.iter().copied().filter(|id| holds(node, id)).collect();
    let held = (1..=NODES).map(held).collect();
    (simulation, held)
}

#[test]
fn replays_change_nothing() {
    for mode in MODES {
        let (baseline, expected) = with_replays(mode, 0);
        let (simulation, held) = with_replays(mode, 2_000);
        assert_eq!(held, expected);
        assert!(held.iter().all(|ids| ids.len() == 10));
        let (before, after) = (baseline.counters(), simulation.counters());
        assert_eq!(after.delivered, before.delivered);
        assert_eq!((after.peers_suspected, after.links_made, after.links_dropped), (0, 0, 0));
        // A replay is dropped as a duplicate, for an unknown session, or for a wrong source
        // address.
        let dropped = after.dropped_replayed + after.dropped_session + after.dropped_elsewhere;
        assert!(dropped > 1_000, "{dropped} of 2,000 replays are accounted for");
    }
}

/// A *launch* is one start of a whole network. The later launch has the same key, node numbers and
/// addresses, but must accept none of the earlier one's datagrams.
#[test]
#[ignore = "slow"]
fn datagrams_of_earlier_launch_are_ignored() {
    for mode in MODES {
        let (earlier, _) = with_replays(mode, 0);
        let recorded = earlier.recorded();
        assert!(recorded.len() > 256, "the recording must include old datagrams");
        let run = |injected: Vec<_>| {
            let mut later = started(mode, 2);
            later.start_eavesdropper();
            later.run_for(SECOND).unwrap();
            injected.into_iter().for_each(|datagram| later.inject(datagram));
            later.run_for(SECOND).unwrap();
            later
        };
        let (later, undisturbed) = (run(recorded), run(Vec::new()));
        assert_eq!(later.counters().delivered, 0);
        assert_eq!(later.counters().sessions_made, undisturbed.counters().sessions_made);
        assert_eq!(later.convergence_problem(), None);
    }
}

/// Node 1 crashes, and its datagrams are replayed for ten seconds. Its peers must not take the
/// replayed heartbeats as proof that it is alive.
#[test]
fn replays_cannot_hide_a_crash() {
    for mode in MODES {
        let mut simulation = started(mode, 3);
        simulation.start_eavesdropper();
        simulation.run_for(SECOND * 5).unwrap();
        simulation.crash(1);
        // Recordings identify nodes by index, so 0 is node 1.
        let from_crashed: Vec<_> =
            simulation.recorded().into_iter().filter(|(from, ..)| *from == 0).collect();
        assert!(from_crashed.len() > 10);
        for step in 0..200 {
            let (from, to, bytes) = from_crashed[step % from_crashed.len()].clone();
            // Alternate between the crashed node's address and the eavesdropper's, which has index
            // `NODES`.
            simulation.inject((if step % 2 == 0 { from } else { NODES }, to, bytes));
            simulation.run_for(SECOND / 20).unwrap();
        }
        for node in 2..=NODES {
            let links = simulation.node(node).unwrap().status().peers;
            let crashed_peer = links.iter().find(|peer| peer.node == NodeId(1));
            assert!(
                crashed_peer.is_none_or(|peer| peer.state == PeerState::Dead),
                "{crashed_peer:?}"
            );
        }
    }
}

/// A node answers a short datagram from an unexpected address with a longer hello. Its fault
/// injector stands for the network, so a second copy of that hello does not count against the node.
#[test]
fn injected_duplicate_is_not_amplification() {
    let mut simulation = started(Encryption::Off, 1);
    // An incarnation that is taken from the clock makes the hello longer.
    for node in 1..=NODES {
        simulation.crash(node);
        simulation.act(&Action::Run { node, number: node });
    }
    simulation.run_for(SECOND * 5).unwrap();

    // The original must not arrive, or the node would drop the copy as a replay.
    simulation.set_faults(loss(1.0));
    simulation.start_eavesdropper();
    simulation.run_for(SECOND * 3).unwrap();
    let shortest = simulation.recorded().into_iter().min_by_key(|(.., bytes)| bytes.len());
    let (_, receiver, bytes) = shortest.unwrap();

    let duplicate_all = on_all_links(Effect { duplicate: 1.0, ..Effect::default() });
    simulation.act(&Action::NodeFaults(duplicate_all));
    let hellos = simulation.counters().hellos_sent;
    simulation.inject((NODES, receiver, bytes));

    assert_eq!(simulation.counters().hellos_sent, hellos + 1);
    simulation.run_for(SECOND).unwrap();
}

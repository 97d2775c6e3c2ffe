//! Key rotations and the move to encryption, host by host and under a stream of messages.

use std::time::Duration;

use gossip_protocol::{Encryption, MessageId};
use gossip_sim::simulator::{Life, Simulation};

use super::{NODES, form_cluster, hosts};
use crate::harness::{MODES, SimulationExt, await_delivery, millis, secs, security};
use crate::random_encryption::rotation_steps;

/// How many copies of a message a node may send on each link.
const RELAYS: u8 = 1;

/// Sends 20 messages a second from the nodes in turn, and appends their ids to `ids`. Skips node
/// `except`, which is being restarted.
fn stream(
    simulation: &mut Simulation,
    time: Duration,
    except: Option<u32>,
    ids: &mut Vec<MessageId>,
) {
    for node in (1..=NODES)
        .filter(|node| Some(*node) != except)
        .cycle()
        .take(time.as_millis() as usize / 50)
    {
        ids.push(simulation.send(node, "a message", RELAYS).unwrap());
        simulation.run_for(millis(50)).unwrap();
    }
}

#[test]
#[ignore = "slow"]
fn rotation_loses_no_message_and_excludes_old_key() {
    // Each case is a packet loss rate and the pause between one host's key change and the next
    // host's. With a pause of 0, all hosts change at the same moment.
    let cases = [(0.0, millis(500)), (0.05, millis(500)), (0.05, millis(0))];
    for mode in MODES {
        for (seed, (loss, pause)) in (1..).zip(cases) {
            let (mut simulation, mut ids) =
                (form_cluster(hosts(seed, loss), &security(mode)), Vec::new());
            simulation.start_eavesdropper();
            // The steps are: add the new key, put it first, and remove the old one.
            for keys in rotation_steps() {
                for node in 1..=NODES {
                    simulation.set_keys(node, &keys);
                    stream(&mut simulation, pause, None, &mut ids);
                }
                stream(&mut simulation, secs(1), None, &mut ids);
            }
            stream(&mut simulation, secs(5), None, &mut ids);
            await_delivery(&mut simulation, &ids, secs(5));
            let counters = simulation.counters();
            println!(
                "{mode:?}, loss {loss}: {} messages, {} suspected",
                ids.len(),
                counters.peers_suspected
            );
            assert_eq!(counters.peers_dead, 0, "{mode:?}, seed {seed}");

            // Node 8 restarts with the old key, and is excluded: node 1's message reaches the other
            // seven nodes, and node 8's only itself. The others report the wrong key.
            simulation.crash(8);
            simulation.set_keys(8, &Simulation::KEY.into());
            simulation.start(8);
            let ids = [1, 8].map(|node| simulation.send(node, "afterwards", RELAYS).unwrap());
            simulation.run_for(secs(10)).unwrap();
            assert_eq!(ids.map(|id| simulation.reached(id)), [7, 1]);
            assert!(simulation.other_keys_reported(8) > 0);
        }
    }
}

/// Each node restarts twice: first in the mode `Transitional`, which also talks to unencrypted
/// nodes, and then in `Required`. After each pass, no node may have a neighbour to which it sends
/// unencrypted data (`clear_neighbours`).
#[test]
#[ignore = "slow"]
fn rolling_restarts_enable_encryption() {
    for (seed, loss) in [(1, 0.0), (2, 0.05)] {
        let mut simulation = form_cluster(hosts(seed, loss), &security(Encryption::Off));
        simulation.start_eavesdropper();
        let mut ids = Vec::new();
        for mode in [Encryption::Transitional, Encryption::Required] {
            for node in 1..=NODES {
                stream(&mut simulation, millis(500), Some(node), &mut ids);
                simulation.set_security(node, &security(mode)).unwrap();
                simulation.leave(node);
                while simulation.life(node) == Life::Up {
                    stream(&mut simulation, millis(50), Some(node), &mut ids);
                }
                simulation.start(node);
                stream(&mut simulation, secs(1), None, &mut ids);
            }
            await_delivery(&mut simulation, &ids, secs(5));
            for node in 1..=NODES {
                let status = simulation.node(node).unwrap().security_status();
                assert_eq!((status.encryption, status.clear_neighbours), (mode, 0), "seed {seed}");
            }
        }
        simulation.run_for(secs(10)).unwrap();
        assert_eq!(
            (simulation.counters().peers_dead, simulation.disconnected_node()),
            (0, None),
            "seed {seed}"
        );
    }
}

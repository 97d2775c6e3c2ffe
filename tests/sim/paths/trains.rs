//! A burst is encrypted once where that is safe, and a path that harms trains does not harm the stream.

use gossip_protocol::Encryption::{self, Off, Required};

use super::*;
use crate::harness::security;

const MESSAGES: u32 = 2_000;
const BYTES: usize = 3_000;

/// Three hosts. If they encrypt, node 1 uses AES with node 2 and ChaCha20 with node 3.
fn start(Setup { options, hosts }: Setup, encryption: Encryption) -> Simulation {
    let mut simulation = Simulation::on_hosts(options, hosts);
    for node in 1..=3 {
        let mut security = security(encryption);
        security.has_fast_aes = node <= 2;
        simulation.set_security(node, &security).unwrap();
        simulation.start(node);
    }
    simulation.run_for(secs(5)).unwrap();
    simulation
}

/// Streams from node 1. Returns the time until all have arrived, and the trains that it sent.
fn stream(simulation: &mut Simulation, messages: u32, bytes: usize) -> (Duration, u64) {
    let trains = |now: &Simulation| now.node(1).unwrap().statistics().get("trains_sent").unwrap();
    let before = trains(simulation);
    let total = delivered(simulation, 3) + u64::from(messages);

    simulation.feed_bytes(1, messages, bytes);
    let has_all = |now: &Simulation| (2..=3).all(|node| delivered(now, node) == total);
    let took = time_until(simulation, secs(60), has_all).expect("all messages arrive");
    (took, trains(simulation) - before)
}

#[test]
fn only_an_encrypted_burst_between_near_hosts_goes_in_trains() {
    let trains = |rtt, encryption, messages| {
        stream(&mut start(Setup::new(Kind::Full, 3, rtt), encryption), messages, BYTES).1
    };
    // One peer's share of the stream takes fewer than 30.
    let to_both_peers = trains(LAN, Required, 500);
    assert!(to_both_peers >= 40, "{to_both_peers}");

    assert_eq!(trains(LAN, Required, 1), 0, "a lone message");
    assert_eq!(trains(millis(30), Required, 500), 0, "distant hosts");
    assert_eq!(trains(LAN, Off, 500), 0, "clear text");
}

#[test]
#[ignore = "slow"]
fn clean_path_needs_no_repair() {
    for bytes in [100, 1_200, 16_000] {
        let mut simulation = start(Setup::new(Kind::Full, 3, LAN), Required);
        let (_, trains) = stream(&mut simulation, 10_000.min(10_000_000 / bytes as u32), bytes);
        assert!(trains > 10, "{trains} trains of {bytes} bytes");
        assert_eq!(simulation.counters().datagrams_lost, 0);
        assert_eq!(simulation.node(1).unwrap().counters().repairs_sent, 0, "{bytes} bytes");
    }
}

#[test]
#[ignore = "slow"]
fn stream_falls_back_to_parts_under_loss_and_resumes_afterwards() {
    for loss in [0.001, 0.01] {
        let [with_trains, without] = [Required, Off].map(|encryption| {
            let mut simulation = start(Setup::new(Kind::Full, 3, LAN), encryption);
            simulation.set_hosts(|hosts| hosts.packet_loss = loss);
            let (took, trains) = stream(&mut simulation, MESSAGES, BYTES);

            simulation.set_hosts(|hosts| hosts.packet_loss = 0.0);
            simulation.run_for(secs(31)).unwrap();
            let (_, later_trains) = stream(&mut simulation, 500, BYTES);
            println!("loss {loss}: {took:?} with {trains} trains, and {later_trains} afterwards");
            // Without loss, the stream takes at least 200 trains.
            assert!(trains < 100 && (trains > 0) == (encryption == Required));
            assert_eq!(later_trains > 0, encryption == Required);
            took
        });
        assert!(with_trains < without * 3 / 2);
    }
}

/// Pieces are a few bytes longer than the datagrams with parts.
#[test]
#[ignore = "slow"]
fn path_that_drops_every_train_only_delays_the_stream() {
    let mut setup = Setup::new(Kind::Full, 3, LAN);
    (setup.hosts.mtu, setup.hosts.drop_fragments) = (1_195, true);
    let mut simulation = start(setup, Required);

    let (took, trains) = stream(&mut simulation, MESSAGES, BYTES);
    println!("{took:?} with {trains} trains");
    assert!((1..50).contains(&trains) && took < secs(2));
    assert!(simulation.counters().datagrams_lost > 0);
}

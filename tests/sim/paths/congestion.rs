//! A transfer fills a 20 Mbit/s link without delaying short messages.

use std::time::Duration;

use gossip_sim::simulator::Shaper;

use super::{MIB, Setup, assert_within, send, time_to_all, time_until};
use crate::harness::{millis, secs};

const BITS_PER_SECOND: u64 = 20_000_000;

/// A link whose queue takes the duration `queue` to drain when it is full.
fn link(queue: Duration) -> Shaper {
    Shaper::new(BITS_PER_SECOND, BITS_PER_SECOND / 8 * queue.as_millis() as u64 / 1_000)
}

#[test]
#[ignore = "slow"]
fn transfer_fills_the_link() {
    // TCP carries 1,448 bytes in a packet of 1,500.
    const TCP_BITS_PER_SECOND: f64 = BITS_PER_SECOND as f64 * 1_448.0 / 1_500.0;
    // The payload rate of a 4 MiB transfer, as a fraction of what an ideal TCP would achieve.
    let relative_goodput = |(rtt_ms, queue_ms)| {
        let (rtt, queue) = (millis(rtt_ms), millis(queue_ms));
        let mut simulation = Setup::line(2, rtt).uplinks(link(queue)).start();
        let id = send(&mut simulation, 1, 4 * MIB);
        let took = time_to_all(&mut simulation, id, secs(60)).unwrap();
        // TCP also needs 1.5 RTTs for its handshake and the first data to arrive, and a slow start
        // that doubles its window once per RTT, from 10 packets to the path's capacity.
        let packets_in_flight = BITS_PER_SECOND as f64 / 8.0 * rtt.as_secs_f64() / 1_500.0;
        let startup = rtt.mul_f64(1.5 + (packets_in_flight / 10.0).log2().max(0.0));
        let tcp = startup + Duration::from_secs_f64((4 * MIB * 8) as f64 / TCP_BITS_PER_SECOND);
        let ratio = tcp.div_duration_f64(took);
        let uplink = simulation.host_traffic(1).uplink;
        println!(
            "RTT {rtt:?}, queue {queue:?}: {took:?}, {ratio:.2} × an ideal TCP's goodput, \
             {} packets dropped, {} bytes queued",
            uplink.dropped_packets, uplink.queue_peak_bytes
        );
        ratio
    };
    // Each pair is the RTT and the queue's duration, in milliseconds.
    let cases = [(1, 5), (1, 50), (20, 10), (20, 50), (20, 1_000), (100, 50), (100, 200)];
    assert!(cases.map(relative_goodput).iter().all(|ratio| *ratio >= 0.8));
}

/// Each node reads its socket up to 10 ms late, on a path without any queue.
#[test]
fn wait_for_the_cpu_does_not_shrink_the_window() {
    let mut setup = Setup::line(2, millis(1));
    setup.options.drain_after = millis(10);
    let mut simulation = setup.start();
    let id = send(&mut simulation, 1, 4 * MIB);
    let mut largest = 0;
    let took = time_until(&mut simulation, secs(2), |simulation| {
        let window = super::transport(simulation, 1).links[0].window_bytes;
        assert!(std::mem::replace(&mut largest, window) <= window);
        simulation.reached(id) == 2
    });
    assert_within(took, secs(1));
}

#[test]
fn window_grows_on_long_narrow_path() {
    for rtt in [600, 2_200].map(millis) {
        let narrow = Shaper::new(2_000_000, 62_500);
        let mut simulation = Setup::line(2, rtt).uplinks(narrow).start();
        let id = send(&mut simulation, 1, MIB);
        let took = time_to_all(&mut simulation, id, secs(300));
        println!("RTT {rtt:?}: {took:?}");
        // The payload alone takes 4.2 s. A window that stayed at ten packets would need 100 RTTs.
        assert_within(took, secs(5) + rtt * 30);
    }
}

/// Nodes forward chunks before they have the whole message, so eight links take at most 1.5 times
/// as long as one.
#[test]
#[ignore = "slow"]
fn transfer_is_pipelined_across_links() {
    let ratio = |rtt| {
        let [one, eight] = [2, 9].map(|nodes| {
            let mut simulation = Setup::line(nodes, millis(rtt)).uplinks(link(millis(50))).start();
            let id = send(&mut simulation, 1, 4 * MIB);
            time_to_all(&mut simulation, id, secs(60)).unwrap()
        });
        let ratio = eight.div_duration_f64(one);
        println!("RTT {rtt} ms: one link {one:?}, eight {eight:?}: {ratio:.2} ×");
        ratio
    };
    assert!([1, 20].map(ratio).iter().all(|ratio| *ratio <= 1.5));
}

/// While five large messages arrive at node 2, there must be a time when it accepts messages of up
/// to 60,000 bytes, but no large one.
#[test]
#[ignore = "slow"]
fn send_window_reopens_for_small_messages() {
    let mut simulation = Setup::line(2, millis(20)).uplinks(link(millis(50))).start();
    for _ in 0..5 {
        send(&mut simulation, 1, 4 * MIB);
    }
    let mut only_large_waited = false;
    for _ in 0..100 {
        simulation.run_for(millis(100)).unwrap();
        let window = simulation.send_window(2);
        assert_eq!(window, simulation.send_window_for(2, 60_000));
        only_large_waited |= window > 0 && simulation.send_window_for(2, 4 * MIB) == 0;
    }
    assert!(only_large_waited);
}

/// A short message is sent every 50 ms during a transfer. None may take more than 100 ms longer
/// than the path's latency, however deep the queues are.
#[test]
#[ignore = "slow"]
fn short_messages_overtake_a_transfer() {
    // Each row: the hosts in the line, and each link's RTT and queue in milliseconds.
    for (nodes, rtt, queue) in [(2, 1, 1_000), (2, 20, 50), (2, 100, 1_000), (9, 10, 1_000)] {
        let (rtt, queue) = (millis(rtt), millis(queue));
        let mut simulation = Setup::line(nodes, rtt).uplinks(link(queue)).start();
        let large = send(&mut simulation, 1, 4 * MIB);
        let mut short = Vec::new();
        while time_until(&mut simulation, millis(50), |s| s.latency(large, nodes).is_some())
            .is_none()
        {
            assert!(short.len() < 200, "the transfer takes more than 10 s");
            assert!(simulation.send_window_for(1, 100) > 0, "the transfer blocks the sender");
            short.push(send(&mut simulation, 1, 100));
        }
        simulation.run_for(secs(5)).unwrap();
        let latencies = short.iter().map(|id| simulation.latency(*id, nodes).unwrap());
        let (slowest, path) = (latencies.max(), rtt / 2 * (nodes - 1));
        println!("{nodes} hosts, path {path:?}, queue {queue:?}: at most {slowest:?}");
        assert_within(slowest, path + millis(100));
    }
}

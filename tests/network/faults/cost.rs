//! The traffic and CPU cost of a network without faults: when idle, and under a steady stream of
//! messages.
//!
//! In counters, a *rumor* is a copy of a message, and *control* datagrams are those without one.
//! Repair, which recovers lost messages, sends `haves` (probes about unacknowledged messages),
//! `ranges` (listings of ids), `wants` (requests) and `repairs` (copies).

use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::Counters;

use super::lab::Lab;
use crate::harness::{pause, pause_until, wait_for, wait_until};

/// Even with 10,000 stored messages, an idle network sends only a few small datagrams and uses
/// hardly any CPU.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn idle_network_is_quiet() {
    const NODES: u16 = 64;
    const LINKS: f64 = NODES as f64 * 3.0 / 2.0;
    const WINDOW: Duration = Duration::from_secs(8);
    let mut lab = Lab::start_alone("random 3", NODES);
    lab.until_linked();
    // Send in bursts, so that messages share datagrams. One by one, they would take a minute.
    let burst = 10_000_usize.div_ceil(NODES.into());
    for node in lab.nodes() {
        lab.send_many(node, burst);
        // Let the network catch up after every eighth burst.
        if node % 8 == 0 {
            lab.until_all_hold(u64::from(node) * burst as u64, Duration::from_secs(20));
        }
    }
    // The intervals of repair grow gradually once nothing changes (the Trickle algorithm). That
    // takes longer on a busy machine.
    wait_until("traffic to fall to the idle rate", Duration::from_secs(30), || {
        let (rate, _) = measure_traffic(&mut lab, |_| pause(Duration::from_secs(2)));
        let rate = rate / LINKS;
        if rate <= 2.0 { Ok(()) } else { Err(format!("{rate} datagrams per link and second")) }
    });
    let cpu_time = |lab: &Lab| lab.nodes().iter().map(|node| lab.cpu_time(*node)).sum::<Duration>();
    let mut cores = 0.0;
    let (rate, mean_bytes) = measure_traffic(&mut lab, |lab| {
        let before = cpu_time(lab);
        pause(WINDOW);
        cores = (cpu_time(lab) - before).div_duration_f64(WINDOW);
    });
    let (per_link, cpu_percent) = (rate / LINKS, cores / f64::from(NODES) * 100.0);
    eprintln!(
        "{per_link:.2} datagrams per link and second, {mean_bytes:.1} bytes, {cpu_percent:.3} % CPU"
    );
    assert!(per_link <= 2.0, "{per_link} datagrams per link and second");
    assert!(mean_bytes < 100.0, "{mean_bytes} bytes per datagram");
    assert!(cpu_percent < 0.5, "{cpu_percent} % of a core per node");
}

/// Returns the datagrams per second during `wait`, and their mean size. Reading all counters is
/// slow on a busy machine, so the interval runs between the midpoints of the two readings.
fn measure_traffic(lab: &mut Lab, wait: impl FnOnce(&Lab)) -> (f64, f64) {
    let read = |lab: &mut Lab| {
        let (began, counters) = (clock::now().monotonic, lab.counters());
        (began + clock::now().monotonic.since(began) / 2, counters)
    };
    let (start, before) = read(lab);
    wait(lab);
    let (end, after) = read(lab);
    let datagrams = (after.datagrams_sent - before.datagrams_sent) as f64;
    let bytes = (after.bytes_sent - before.bytes_sent) as f64;
    (datagrams / end.since(start).as_secs_f64(), bytes / datagrams)
}

/// Under a steady stream from all nodes in turn, each message crosses each link once each way, and
/// control traffic stays close to that of the idle network.
#[test]
fn steady_streams_need_no_repair() {
    const NODES: u32 = 32;
    const LINKS: u64 = NODES as u64 * 3 / 2;
    const SECONDS: u32 = 4;
    const WINDOW: Duration = Duration::from_secs(SECONDS as u64);
    let mut lab = Lab::start_alone("random 3", 32);
    lab.until_linked();
    // Give every link an RTT sample.
    for node in 1..=NODES {
        lab.send(node, "first");
    }
    let mut total = u64::from(NODES);
    lab.until_all_hold(total, Duration::from_secs(5));
    pause(Duration::from_secs(3));
    // Measure the control traffic of the idle network, as a baseline.
    let before = lab.counters().control_datagrams_sent;
    pause(WINDOW);
    let idle = lab.counters().control_datagrams_sent - before;

    for per_second in [10, 100, 1_000] {
        let (counters_before, began) = (lab.counters(), clock::now().monotonic);
        for n in 0..per_second * SECONDS {
            pause_until(began + Duration::from_secs(1) * n / per_second);
            lab.send(1 + n % NODES, &format!("message {n}"));
            total += 1;
        }
        pause_until(began + WINDOW);
        let counters_after = lab.counters();
        lab.until_all_hold(total, Duration::from_secs(10));
        wait_for("the last copies", || lab.counters().rumors_sent >= total * 2 * LINKS);
        assert_eq!(lab.counters().rumors_sent, total * 2 * LINKS, "copies without loss");
        let increase =
            |counter: fn(&Counters) -> u64| counter(&counters_after) - counter(&counters_before);
        let rumor_datagrams = increase(|c| c.rumor_datagrams_sent);
        let control = increase(|c| c.control_datagrams_sent);
        let repair = increase(|c| c.haves_sent + c.wants_sent + c.ranges_sent + c.repairs_sent);
        let percent = control.saturating_sub(idle) as f64 / rumor_datagrams as f64 * 100.0;
        eprintln!(
            "{per_second}/s: {rumor_datagrams} rumor datagrams; control {control}, idle {idle}: \
             {percent:.2} % more; {repair} have/want/ranges/repairs"
        );
        assert!(percent < 5.0, "{per_second}/s: repair adds {percent:.2} % to the rumor datagrams");
    }
}

#[test]
fn copies_match_relay_limit() {
    let mut lab = Lab::start("random 3", 32);
    lab.until_linked();
    let mut expected = 0;
    for relays in [1, 2, 3, 16] {
        lab.send_with(1, "message", relays);
        // Each of the 48 links carries `relays` copies in each direction.
        expected += 2 * 48 * u64::from(relays);
        wait_until("all copies", Duration::from_secs(5), || {
            let sent = lab.counters().rumors_sent;
            if sent == expected { Ok(()) } else { Err(format!("{sent} of {expected}")) }
        });
    }
    pause(Duration::from_secs(1));
    assert_eq!(lab.counters().rumors_sent, expected, "no further copies may be sent");
}

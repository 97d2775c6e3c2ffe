//! Delivery over paths with a real MTU, packet loss, narrow links, long RTTs and slow hosts.
//!
//! These tests check correctness only. `scripts/bench --only paths` times the same paths.
//!
//! In a `Mesh`, node N runs on host N, all nodes are linked, and node 1 sends. Its `until_` methods
//! take the number of the node to wait for.

mod mesh;

use std::fs;

use mesh::{Mesh, Texts};
use rustix::net::{SocketType, sockopt};
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

use crate::harness::hosts::{Host, Hosts, with_hosts};
use crate::harness::wait_for;

const MTU: u32 = 1500;

/// Makes the router drop this percentage of all packets, at random.
fn lose_packets(net: &Hosts, percent: u8) {
    net.drop_routed(&format!("numgen random mod 100 < {percent}"));
}

/// Limits the rate from the router to a host, with a queue of `queue_bytes`.
fn shape_downlink(net: &Hosts, host: u8, rate: &str, queue_bytes: u32) {
    let queue = format!("tbf rate {rate} burst 3000 limit {queue_bytes}");
    net.shell(&format!("tc qdisc replace dev port{host} root {queue}"));
}

/// The bytes that the hosts have sent, including all headers.
fn bytes_sent(hosts: &[Host<'_>]) -> u64 {
    hosts.iter().map(|host| host.bytes_sent()).sum()
}

/// Gives a node's UDP socket the smallest send buffer, as a low `net.core.wmem_max` would. The test
/// cannot change that sysctl, which all namespaces share, and its value may allow a buffer that no
/// test could fill.
fn shrink_send_buffer(pid: u32) {
    let process = Pid::from_raw(pid.try_into().unwrap()).unwrap();
    let process = pidfd_open(process, PidfdFlags::empty()).unwrap();
    let entries = fs::read_dir(format!("/proc/{pid}/fd")).unwrap();
    let numbers = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    let mut files =
        numbers.filter_map(|fd| pidfd_getfd(&process, fd, PidfdGetfdFlags::empty()).ok());
    let udp = files.find(|file| sockopt::socket_type(file) == Ok(SocketType::DGRAM));
    sockopt::set_socket_send_buffer_size(udp.expect("access to the node's socket"), 1).unwrap();
}

#[test]
#[ignore = "needs namespaces"]
fn retransmits_only_lost_chunks() {
    with_hosts(|net| {
        let hosts = net.add_routed(2, MTU);
        lose_packets(net, 5);
        let mut mesh = Mesh::start(net, &hosts, "");
        mesh.send_texts(Texts { count: 50, bytes_each: 60_000 });
        mesh.until_delivered(2, 50);
        let sent = bytes_sent(&hosts);
        // Headers, acknowledgements and retransmissions may add 30 % to the payload.
        assert!(sent <= 50 * 60_000 * 13 / 10, "{sent} bytes");
        assert!(hosts[0].packets_sent() >= 50 * 60_000 / 1_024, "the router got whole bursts");
        mesh.until_texts(2);
        mesh.assert_nothing_given_up();
    });
}

/// The kernel refuses a burst whose datagrams exceed the MTU.
#[test]
#[ignore = "needs namespaces"]
fn offload_sends_bursts_unless_it_is_off_or_refused() {
    with_hosts(|net| {
        let hosts = net.add_many(2);
        for (mtu, arguments, has_bursts) in
            [(MTU, "--encrypt", true), (MTU, "--offload off", false), (1_000, "", false)]
        {
            hosts[0].shell(&format!("ip link set eth0 mtu {mtu}"));
            let (mut mesh, before) = (Mesh::start(net, &hosts, arguments), hosts[0].packets_sent());
            mesh.send_texts(Texts { count: 20, bytes_each: 50 << 10 });
            mesh.until_texts(2);
            // Without bursts, no packet carries more than 1,200 bytes.
            let packets = hosts[0].packets_sent() - before;
            assert_eq!(packets < 20 * (50 << 10) / 1_200, has_bursts, "{mtu} {arguments}");
            assert_eq!(mesh.status(1).counters.send_errors, 0);
        }
    });
}

/// The router sees a burst as one long packet, and drops it.
#[test]
#[ignore = "needs namespaces"]
fn lost_bursts_suspend_offload() {
    with_hosts(|net| {
        let hosts = net.add_routed(2, MTU);
        hosts[0].shell("ip link set eth0 gso_max_segs 64");
        net.drop_routed("meta length > 1500");
        let mut mesh = Mesh::start(net, &hosts, "");
        mesh.send_texts(Texts { count: 20, bytes_each: 50 << 10 });
        mesh.until_logged(1, &["without offload", &hosts[1].ipv4()]);
        mesh.until_texts(2);
    });
}

#[test]
#[ignore = "needs namespaces"]
fn warns_if_path_drops_long_datagrams() {
    with_hosts(|net| {
        let hosts = net.add_routed(2, MTU);
        net.drop_routed("ip length > 1000");
        let mut mesh = Mesh::start(net, &hosts, "");
        mesh.send_texts(Texts { count: 1, bytes_each: 3_000 });
        mesh.until_logged(1, &["WARN", "MTU", &hosts[1].ipv4()]);
    });
}

#[test]
#[ignore = "needs namespaces"]
fn message_larger_than_queue_arrives() {
    with_hosts(|net| {
        let hosts = net.add_routed(2, MTU);
        shape_downlink(net, 2, "1mbit", 15_000);
        let mut mesh = Mesh::start(net, &hosts, "");
        mesh.send_texts(Texts { count: 1, bytes_each: 60_000 });
        mesh.until_delivered(2, 1);
        let sent = bytes_sent(&hosts);
        assert!(sent <= 2 * 60_000, "{sent} bytes");
        mesh.until_texts(2);
        mesh.assert_nothing_given_up();
    });
}

/// Four neighbours share the link to host 5, and the burst needs several seconds on it.
#[test]
#[ignore = "needs namespaces"]
fn shared_narrow_link_carries_a_burst_about_once() {
    with_hosts(|net| {
        let hosts = net.add_routed(5, MTU);
        shape_downlink(net, 5, "1mbit", 30_000);
        let mut mesh = Mesh::start(net, &hosts, "");
        mesh.send_texts(Texts { count: 1_000, bytes_each: 1_000 });
        mesh.until_delivered(5, 1_000);
        let received = hosts[4].bytes_received();
        assert!(received <= 2_000_000, "{received} bytes");
        mesh.until_texts(5);
        mesh.assert_nothing_given_up();
    });
}

/// The message takes over 7 s to cross the link, and heartbeats may queue behind it. Neither node
/// may declare the other dead.
#[test]
#[ignore = "needs namespaces"]
fn deep_queue_causes_no_false_death() {
    with_hosts(|net| {
        let hosts = net.add_routed(2, MTU);
        for host in 1..=2 {
            shape_downlink(net, host, "64kbit", 1_000_000);
        }
        let mut mesh = Mesh::start(net, &hosts, "");
        mesh.send_texts(Texts { count: 1, bytes_each: 60_000 });
        mesh.until_texts(2);
        mesh.until(1, "the acknowledgement", |status| !status.owes_copies);
        mesh.assert_nothing_given_up();
    });
}

/// When its socket's send buffer is full, a node must keep running instead of blocking in the
/// kernel.
#[test]
#[ignore = "needs namespaces"]
fn narrow_interface_never_blocks_node() {
    with_hosts(|net| {
        let hosts = net.add_routed(2, MTU);
        hosts[0].shell("tc qdisc add dev eth0 root tbf rate 256kbit burst 3000 limit 1000000");
        let mut mesh = Mesh::start(net, &hosts, "");
        shrink_send_buffer(mesh.pid(1));
        mesh.send_texts(Texts { count: 4, bytes_each: 50_000 });
        // `wchan` names the kernel function in which the socket loop sleeps. Unlike a bound on
        // the control port's response time, it does not depend on the machine's load.
        let wchan = format!("/proc/{}/wchan", mesh.pid(1));
        wait_for("half of the payload to arrive", || {
            let function = fs::read_to_string(&wchan).unwrap();
            let waits_for_buffer = ["sock_alloc_send", "sock_wait_for_wmem"];
            assert!(!waits_for_buffer.iter().any(|it| function.contains(it)), "in {function}");
            hosts[1].bytes_received() >= 100_000
        });
        assert!(mesh.status(1).counters.send_errors > 0, "the send buffer never filled");
        mesh.until_texts(2);
        mesh.assert_nothing_given_up();
    });
}

/// The sender keeps only 100 of its 130 messages, and the RTT exceeds 2 s. It must not evict a
/// message that it still has to retransmit.
#[test]
#[ignore = "needs namespaces"]
fn long_lossy_path_loses_nothing() {
    with_hosts(|net| {
        let hosts = net.add_routed(2, MTU);
        lose_packets(net, 5);
        let mut mesh = Mesh::start(net, &hosts, "--limit messages-max=100");
        for host in &hosts {
            host.json("inject-faults --delay 1100ms");
        }
        // Each message fills one packet, so that some of the messages that are about to be evicted
        // are lost in transit.
        mesh.send_texts(Texts { count: 130, bytes_each: 1_000 });
        mesh.until_texts(2);
        assert!(mesh.status(1).counters.limit_messages_evicted >= 30);
        mesh.assert_nothing_given_up();
    });
}

#[test]
#[ignore = "needs namespaces"]
fn slow_host_delays_no_other() {
    with_hosts(|net| {
        let hosts = net.add_routed(5, MTU);
        shape_downlink(net, 5, "256kbit", 15_000);
        let mut mesh = Mesh::start(net, &hosts, "");
        mesh.send_texts(Texts { count: 3_000, bytes_each: 200 });
        (2..=4).for_each(|node| mesh.until_delivered(node, 3_000));
        // The slow host's link needs over 15 s for 2,400 messages. If that host throttled the
        // sender, it would lag by no more than `in-flight-max`, which is 256.
        let delivered = mesh.status(5).counters.delivered;
        assert!(delivered < 2_400, "the slow host already has {delivered}");

        // The slow host keeps making progress. Then widen its link, so that the test ends quickly.
        mesh.until_delivered(5, delivered as usize + 100);
        net.shell("tc qdisc change dev port5 root tbf rate 100mbit burst 30000 limit 1000000");
        (2..=5).for_each(|node| mesh.until_texts(node));
        mesh.assert_nothing_given_up();
    });
}

/// Node 1 sends three times as many messages as it retains. It must wait for node 3, which is
/// behind a narrow link, and `status` must say so.
#[test]
#[ignore = "needs namespaces"]
fn status_reports_slow_peer() {
    with_hosts(|net| {
        let hosts = net.add_routed(3, MTU);
        shape_downlink(net, 3, "64kbit", 1_000_000);
        let mut mesh = Mesh::start(net, &hosts, "--limit messages-max=200 --slow-peers wait");
        mesh.send_texts(Texts { count: 600, bytes_each: 1_000 });
        hosts[0].until("status", |reply| {
            reply["networks"][0]["slow_peers"]["waiting_for"][0]["node"] == 3
        });

        net.shell("tc qdisc change dev port3 root tbf rate 100mbit burst 30000 limit 1000000");
        (2..=3).for_each(|node| mesh.until_texts(node));
        mesh.assert_nothing_given_up();
    });
}

#[test]
#[ignore = "needs namespaces"]
fn short_message_overtakes_large() {
    with_hosts(|net| {
        let hosts = net.add_routed(2, MTU);
        // At this rate, the large message would take over two minutes.
        shape_downlink(net, 2, "256kbit", 1_000_000);
        let mut mesh = Mesh::start(net, &hosts, "");
        fs::write(net.lab().directory().join("sent"), vec![0xff; 4 << 20]).unwrap();
        hosts[0].json("send-message 1 --file sent");
        mesh.until(2, "the first chunks", |status| status.counters.bytes_received > 10_000);
        mesh.send_texts(Texts { count: 1, bytes_each: 10 });
        mesh.until_texts(2);
        // The large message did not make the short one wait for the send window.
        assert_eq!(mesh.status(1).counters.limit_in_flight_held_up, 0);
    });
}

#[test]
#[ignore = "needs namespaces"]
fn large_file_survives_dropped_fragments() {
    with_hosts(|net| {
        let hosts = net.add_routed(4, 1280);
        // Drop every IP fragment: a packet with the more-fragments flag or a non-zero offset.
        net.drop_routed("ip frag-off & 0x3fff != 0");
        lose_packets(net, 10);
        let mesh = Mesh::start(net, &hosts, "");
        // Not UTF-8, and not a whole number of chunks.
        let mut payload = vec![0; 1_500_001];
        blake3::Hasher::new().finalize_xof().fill(&mut payload);
        fs::write(net.lab().directory().join("sent"), &payload).unwrap();
        hosts[0].json("send-message 1 --file sent");
        for node in 2..=4 {
            mesh.until_delivered(node, 1);
            let line = format!("get-messages {node} --id last --output -");
            let output = hosts[node - 1].command(&line).output().unwrap();
            assert!(output.stdout == payload, "node {node}: {:?}", str::from_utf8(&output.stderr));
        }
        mesh.assert_nothing_given_up();
    });
}

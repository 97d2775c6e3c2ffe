//! Compatibility with release d697a66: its command lines, its running networks and its peers.

use std::fs;
use std::net::UdpSocket;
use std::path::PathBuf;
use std::time::Duration;

use gossip_protocol::MAGIC;
use serde_json::{Value, json};

use crate::harness::{Lab, UnrelatedProcess, wait_for};

#[test]
fn old_setting_names_work() {
    let lab = Lab::new();
    lab.start(
        "circular -n 2 --limit unsettled_max=7 --timing settle-timeout-max=9s \
         --timing settle-timeout-min=3s --timing settle-time-initial=30ms \
         --timing settle-retry-max=4s",
    );
    let settings = lab.record().settings;
    assert_eq!(settings.limits.in_flight_max, 7);
    assert_eq!(settings.timing.ack_timeout_min, Duration::from_secs(3));
    assert_eq!(settings.timing.ack_timeout_max, Duration::from_secs(9));
    assert_eq!(settings.timing.ack_timeout_initial, Duration::from_millis(30));
    assert_eq!(settings.timing.ack_retry_max, Duration::from_secs(4));
}

#[test]
fn obsolete_settings_only_warn() {
    let lab = Lab::new();
    let run = lab.run(&format!(
        "start-network circular -n 2 --ports-origin {} --limit messages-max=1 --limit sample-max=1 \
         --timing probe-interval=1us --timing want-timeout=1s --timing settle-timeout-min=5s",
        lab.ports_origin()
    ));
    for name in ["messages-max", "sample-max", "probe-interval", "want-timeout"] {
        assert_eq!(run.stderr.matches(name).count(), 1, "{name}: {run:?}");
    }
    run.ok("start-network");
    let settings = lab.record().settings;
    // Values that are now too small were raised to their minimums.
    assert_eq!((settings.limits.messages_max, settings.limits.sample_max), (32, 8));
    assert_eq!(settings.timing.probe_interval, Duration::from_millis(1));
}

#[test]
#[ignore = "needs Graphviz"]
fn pictures_accept_any_extension() {
    let lab = Lab::new();
    lab.start("circular -n 3 --plot start.txt");
    lab.ok("send-message 1 apple");
    lab.ok("plot-network overlay.txt");
    lab.ok("plot-network overlay.svg --format dot");
    lab.ok("trace-message last --dot tree.txt --html page.txt");
    for file in ["start.txt", "overlay.txt", "overlay.svg", "tree.txt"] {
        assert!(lab.tool("dot").args(["-Tplain", file]).output().unwrap().status.success());
    }
    assert!(fs::read_to_string(lab.directory().join("page.txt")).unwrap().contains("<html"));
}

#[test]
fn accepts_fault_to_self() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    assert_eq!(lab.json("inject-faults --from 1 --to 1 --loss 1%")["faults"][0]["loss"], 0.01);
}

/// Starts four nodes and replaces their state with a record that d697a66 wrote. The record has
/// another key, so the nodes refuse control requests, as old nodes do. Returns the record's path
/// and contents.
fn start_old_network(lab: &Lab) -> (PathBuf, Value) {
    lab.start("circular -n 4");
    let mut record: Value =
        serde_json::from_str(include_str!("fixtures/network-d697a66.json")).unwrap();
    record["boot_id"] =
        json!(fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap().trim());
    for (index, node) in lab.record().nodes.iter().enumerate() {
        record["nodes"][index]["process"] = json!(node.process);
        record["nodes"][index]["addr"] = json!(node.addr);
    }
    // That release named the directory after the network alone, without a suffix for the host.
    let directory = lab.network_dir("default").with_file_name("default");
    fs::rename(lab.network_dir("default"), &directory).unwrap();
    let file = directory.join("network.json");
    fs::write(&file, record.to_string()).unwrap();
    (file, record)
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn lists_and_stops_old_network() {
    let lab = Lab::new();
    let (file, mut record) = start_old_network(&lab);
    // Each way in which that release stored a topology, and the kind that must be listed for it.
    for (stored, kind) in [
        (json!("powerlaw"), json!("powerlaw")),
        (json!("circular"), json!("circular")),
        (json!({ "random": { "degree": 3 } }), json!("random")),
        (Value::Null, Value::Null),
    ] {
        record["kind"] = stored;
        fs::write(&file, record.to_string()).unwrap();
        let listed = &lab.json("list-networks")["networks"][0];
        assert_eq!((&listed["up"], &listed["topology"]["kind"]), (&json!(4), &kind), "{listed}");
    }
    assert_eq!(lab.json("status")["networks"][0]["network"], "default");
    for args in ["start-network", "send-message 1 apple", "add-node"] {
        assert!(lab.fails(args).contains("gossip stop-network"), "{args}");
    }
    // A current network is preferred, whatever its name.
    lab.ok(&format!("start-network -n 2 --network b --ports-origin {}", lab.ports_origin() + 10));
    assert_eq!(lab.json("stop-network")["network"], "b");
    assert_eq!(fs::read_to_string(&file).unwrap(), record.to_string());
    lab.ok("stop-network");
    lab.until_empty();
    assert!(!file.parent().unwrap().exists());
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn never_kills_unrelated_processes() {
    let lab = Lab::new();
    let (file, mut record) = start_old_network(&lab);

    // A record from another boot must not be acted on.
    let mut other_boot = record.clone();
    other_boot["boot_id"] = json!("another");
    fs::write(&file, other_boot.to_string()).unwrap();
    lab.fails("stop-network");
    assert_eq!(lab.processes().len(), 4);

    // A fifth node in the record points to a process that is not a node.
    let mut bystander = UnrelatedProcess::new();
    let mut extra = record["nodes"][0].clone();
    extra["node"] = json!(5);
    extra["process"] = json!(gossip::network::ProcessId::of(bystander.pid()).unwrap());
    record["nodes"].as_array_mut().unwrap().push(extra);
    fs::write(&file, record.to_string()).unwrap();
    assert_eq!(lab.run("stop-network").code, Some(1));
    assert!(bystander.echoes());
}

#[test]
fn reports_version_mismatch_once() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    let peers = [0, 1].map(|index| UdpSocket::bind(lab.spare_addr(index)).unwrap());
    // A datagram of wire version 1, which d697a66 sends.
    let datagram = [&MAGIC[..], &[1], &[0; 40]].concat();
    for peer in [&peers[0], &peers[0], &peers[0], &peers[1]] {
        peer.send_to(&datagram, lab.record().nodes[0].addr).unwrap();
    }
    // How often the node's log mentions a peer. The second peer sent last, so once it is reported,
    // all three datagrams of the first have been handled.
    let reports = |peer: &UdpSocket| {
        let log = fs::read_to_string(lab.network_dir("default").join("logs/node-1.log")).unwrap();
        log.matches(&peer.local_addr().unwrap().to_string()).count()
    };
    wait_for("the second peer to be reported", || reports(&peers[1]) == 1);
    assert_eq!(reports(&peers[0]), 1);
}

//! Handover: before a node stops, it tries to pass on its unshared messages, which no other node is
//! known to have.
//!
//! `--replicas N` makes `send-message` wait until N other nodes have the message. In `start(lab, 2,
//! "2")`, the integer selects a port and the string starts with the node's number.

use rustix::process::Signal;

use super::{NodeProcess, addr, lab, start, texts};
use crate::harness::{Lab, signal, wait_for};

/// Starts two linked nodes, partitions them, and sends a message from node 1. Returns both nodes
/// and the id of that message.
fn start_partitioned(lab: &Lab, options: &str) -> (NodeProcess, NodeProcess, String) {
    let second = start(lab, 2, "2");
    let first = start(lab, 1, &format!("1 --peer 2@{} {options}", addr(lab, 2)));
    // A message from before the link may arrive by repair, which is not acknowledged.
    lab.until("list-peers 1", |it| it["peers"][0]["state"] == "alive");
    lab.ok("send-message 1 shared --replicas 1");
    lab.until_messages(2, 1);
    // Wait for the acknowledgement, so that node 1 knows that this message is shared.
    lab.until("list-peers 1", |it| it["peers"][0]["in_flight"] == 0);
    lab.ok("partition-network 1 2");
    (first, second, lab.ok("send-message 1 unshared").trim().to_owned())
}

/// A stopping node refuses new messages, and waits until the partition heals.
#[test]
fn hands_over_after_outage() {
    let lab = lab();
    let (mut first, _second, _) = start_partitioned(&lab, "--handover-timeout 1h");
    signal(first.pid(), Signal::TERM);
    first.log.until("node 1 to suspect its peer", |line| line.contains("silent"));
    lab.fails("send-message 1 late");
    // The node exits as soon as the handover succeeds, so it may not answer this command.
    lab.run("heal-network");
    assert_eq!(first.finish().0, Some(0));
    assert_eq!(texts(&lab, "2 all"), ["shared", "unshared"]);
}

#[test]
fn failed_handover_exits_with_1() {
    let lab = lab();
    let (first, _second, id) = start_partitioned(&lab, "--handover-timeout 200ms");
    let (code, log) = first.stop();
    assert_eq!(code, Some(1), "{log}");
    // The log must name the unshared message, 1.2, but not the shared one, 1.1.
    assert!(log.contains(&id) && !log.contains(&id.replacen("1.2", "1.1", 1)), "{log}");
}

/// A stored message is not lost, so the node exits with 0 and delivers it after its next start.
#[test]
fn data_directory_defers_delivery() {
    let lab = lab();
    let options = "--handover-timeout 200ms --data-dir data";
    let (first, _second, _) = start_partitioned(&lab, options);
    assert_eq!(first.stop().0, Some(0));
    let _first = start(&lab, 1, &format!("1 --peer 2@{} {options}", addr(&lab, 2)));
    lab.ok("heal-network");
    lab.until_messages(2, 2);
}

/// On the line 1-2-3, node 3 is paused. Node 1 stops successfully, as node 2 has its message. Node
/// 2 is then the only holder, so its own stop must fail and name that message.
#[test]
fn last_holder_reports_unshared_messages_from_other_origins() {
    let lab = lab();
    let options = "--handover-timeout 200ms --timing suspect-after=10min";
    let _third = start(&lab, 3, "3 --timing suspect-after=10min");
    let second = start(&lab, 2, &format!("2 --peer 3@{} {options}", addr(&lab, 3)));
    let first = start(&lab, 1, &format!("1 --peer 2@{}", addr(&lab, 2)));
    lab.ok("send-message 1 everywhere --replicas 2 --timeout 60s");
    lab.ok("pause-node 3");
    let id = lab.ok("send-message 1 confirmed --replicas 1 --timeout 60s");
    assert_eq!(first.stop().0, Some(0));
    let (code, log) = second.stop();
    lab.ok("resume-node 3");
    assert!(code == Some(1) && log.contains(id.trim()), "{code:?}: {log}");
}

/// Node 2 confirms a message and leaves. Node 1 must blame the dead node 3, and not node 2.
#[test]
fn last_holder_names_the_dead_peer() {
    let lab = lab();
    let (second, _third) = (start(&lab, 2, "2 --overlay fixed"), start(&lab, 3, "3"));
    let peers = format!("--peer 2@{} --peer 3@{}", addr(&lab, 2), addr(&lab, 3));
    let first = start(&lab, 1, &format!("1 {peers} --handover-timeout 200ms"));
    lab.ok("send-message 1 everywhere --replicas 2 --timeout 60s");
    lab.ok("kill-node 3");
    let id = lab.ok("send-message 1 confirmed --replicas 1 --timeout 60s");
    assert_eq!(second.stop().0, Some(0));
    let (code, log) = first.stop();
    let why = log.lines().find(|line| line.contains("why:")).unwrap_or_default();
    assert!(code == Some(1) && why.contains(id.trim()) && why.contains("node 3"), "{log}");
    assert!(!why.contains("confirmed"), "{why}");
}

/// Node 2 accepts at most 5 bytes, so the longer message stays unshared. Both its send and the stop
/// of node 1 must fail.
#[test]
fn neighbour_that_refuses_a_message_is_not_a_replica() {
    let lab = lab();
    let _second = start(&lab, 2, "2 --limit text-bytes-max=5");
    let first = start(&lab, 1, &format!("1 --peer 2@{} --handover-timeout 200ms", addr(&lab, 2)));
    lab.ok("send-message 1 short --replicas 1 --timeout 60s");
    let run = lab.run("send-message 1 too-long --replicas 1 --timeout 200ms --json");
    assert_eq!(run.code, Some(1), "{run:?}");
    let id = crate::follow::parse(&run.stderr)["message_ids"][0].as_str().unwrap().to_owned();
    let (code, log) = first.stop();
    assert!(code == Some(1) && log.contains(&id), "{code:?}: {log}");
}

#[test]
fn launched_node_hands_over_on_sigterm() {
    let lab = Lab::new();
    lab.start("circular -n 2 --overlay fixed");
    lab.ok("partition-network 1 2");
    lab.ok("send-message 1 unshared");

    let process = lab.record().nodes[0].process;
    signal(process.pid.try_into().unwrap(), Signal::TERM);
    // Only a node that is handing over refuses a message and still answers.
    wait_for("the handover", || lab.run("send-message 1 late").code == Some(1));
    assert!(process.is_alive());
    lab.run("heal-network");

    wait_for("node 1 to exit", || !process.is_alive());
    assert_eq!(texts(&lab, "2 all")[0], "unshared");
}

//! `--log-level debug` explains a node that does not catch up, and a sender that is held up.

use rustix::process::Signal;

use crate::files::binary_file;
use crate::harness::{Lab, Lines, finish, signal, wait_for};

#[test]
#[ignore = "slow"]
fn names_the_silent_seed_and_the_slow_peer() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let addr = |node| format!("127.0.0.1:{}", lab.ports_origin() + node);
    let run = |node, level| {
        let line = format!(
            "run-node {node} --listen {} --join {} --key-file my.key --events off --log-level {level} \
             --limit retained-bytes-max=3000000 --timing suspect-after=10min",
            addr(node),
            addr(2)
        );
        lab.command(&line).spawn().unwrap()
    };
    let mut sender = run(1, "debug");
    let mut log = Lines::of(sender.stderr.take().unwrap());
    let mut expect = |subject: &str, detail: &str| {
        log.until(subject, |line| {
            assert!(!line.contains("apple"), "{line}");
            line.contains(subject) && line.contains(detail)
        })
    };
    expect("not caught up", &addr(2));
    lab.ok("send-message 1 apple");

    let peer = run(2, "off");
    expect("caught up", "stored=1");
    expect("repairs_sent", "=+");

    signal(peer.id().try_into().unwrap(), Signal::STOP);
    binary_file(&lab, "sent", 180_000);
    wait_for("a refusal", || lab.run("send-message 1 --file sent --timeout 3s").code != Some(0));
    expect("held", &addr(2));
    expect("unacknowledged", &addr(2));
    for node in [sender, peer] {
        signal(node.id().try_into().unwrap(), Signal::KILL);
        finish(node);
    }
}

/// In the line 1–2–3, node 3 stops. Large messages from node 1 then wait, and short ones do not.
#[test]
#[ignore = "slow"]
fn leads_to_a_slow_peer_two_hops_away() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let addr = |node| format!("127.0.0.1:{}", lab.ports_origin() + node);
    let mut nodes = [(1, 2), (2, 3), (3, 2)].map(|(node, peer)| {
        let line = format!(
            "run-node {node} --listen {} --peer {peer}@{} --overlay fixed --key-file my.key \
             --events off --log-level debug --limit retained-bytes-max=3000000 \
             --timing suspect-after=10min",
            addr(node),
            addr(peer)
        );
        lab.command(&line).spawn().unwrap()
    });
    let mut logs = nodes.each_mut().map(|node| Lines::of(node.stderr.take().unwrap()));
    for log in &mut logs {
        log.until("catching up", |line| line.contains("caught up") && line.contains("stored"));
    }
    signal(nodes[2].id().try_into().unwrap(), Signal::STOP);
    binary_file(&lab, "sent", 180_000);
    wait_for("a refusal", || lab.run("send-message 1 --file sent --timeout 3s").code != Some(0));
    for (log, next) in logs.iter_mut().zip([2, 3]) {
        log.until("the cause", |line| {
            line.contains("large messages are held") && line.contains(&addr(next))
        });
    }
    lab.ok("send-message 1 apple");
    for node in nodes {
        signal(node.id().try_into().unwrap(), Signal::KILL);
        finish(node);
    }
}

#[test]
#[ignore = "slow"]
fn counts_expired_messages() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let line = format!(
        "run-node 1 --listen 127.0.0.1:{} --key-file my.key --log-level debug --retention-age 1s",
        lab.ports_origin() + 1
    );
    let mut node = lab.command(&line).spawn().unwrap();
    let mut log = Lines::of(node.stderr.take().unwrap());
    wait_for("the node to accept a message", || lab.run("send-message 1 apple").code == Some(0));
    let line = log.until("the eviction", |line| line.contains("evicted"));
    assert!(line.contains("count=1 stored=0"), "{line}");
    signal(node.id().try_into().unwrap(), Signal::KILL);
    finish(node);
}

//! `--slow-peers`, and how `status` and `send-message` report a slow peer that blocks senders.
//!
//! A peer is slow if it lags so far behind that a node may have to evict messages which the peer
//! lacks. The policy `wait` then blocks the node's senders, and `skip` does not. In `status`,
//! `held` lists the nodes that block their senders, `waiting_for` the slow peers, `skipping` the
//! nodes with the policy `skip`, and `unknown_at` the nodes that did not report.

use rustix::process::Signal;
use serde_json::json;

use crate::files::binary_file;
use crate::harness::{Lab, Lines, finish, signal};

/// Arguments for a network in which a paused node soon counts as slow. A peer is slow once it lags
/// by a quarter of `retained-bytes-max`, which five files of 180 kB exceed. The long
/// `suspect-after` keeps the paused node from being treated as failed instead.
const LOW_RETENTION: &str =
    "circular -n 2 --limit retained-bytes-max=3000000 --timing suspect-after=10min";

#[test]
#[ignore = "slow"]
fn wait_policy_blocks_senders() {
    let lab = Lab::new();
    lab.start(LOW_RETENTION);
    binary_file(&lab, "sent", 180_000);
    lab.ok("send-message 1 --file sent");
    lab.ok("wait-network --quiet --timeout 60s");
    lab.ok("pause-node 2");
    let mut sent = 1;
    // Send files until node 1 blocks its senders, which `status` reports as `held`.
    let slow = loop {
        let slow = lab.json("status")["networks"][0]["slow_peers"].take();
        if slow["held"] == json!([1]) {
            break slow;
        }
        sent += 1;
        assert!(sent < 8, "senders were never blocked");
        lab.ok("send-message 1 --file sent");
    };
    let addr = lab.record().nodes[1].addr.to_string();
    let slow_peer = json!([{ "node": 2, "name": null, "addr": addr, "reported_by": [1] }]);
    assert_eq!((&slow["waiting_for"], &slow["unknown_at"]), (&slow_peer, &json!([2])));
    assert!(lab.ok("status").contains(&addr));

    // The lag is due to large messages, so short messages are not blocked.
    lab.ok("send-message 1 apple --timeout 60s");
    sent += 1;

    // Large messages wait. Those that are interrupted or time out are never sent.
    let mut waiting = lab.command("send-message 1 --file sent").spawn().unwrap();
    let mut interrupted = lab.command("send-message 1 -f sent").spawn().unwrap();
    let _open_stderr = [&mut waiting, &mut interrupted].map(|child| {
        let mut stderr = Lines::of(child.stderr.take().unwrap());
        assert!(stderr.next("the reason for waiting").contains("node 2"));
        stderr
    });
    signal(interrupted.id().try_into().unwrap(), Signal::INT);
    assert_ne!(finish(interrupted).code, Some(0));
    assert!(lab.fails("send-message 1 --file sent --timeout 1ms").contains("not sent"));
    assert_eq!(lab.json("show-network")["nodes"][0]["status"]["counters"]["accepted"], sent);

    lab.ok("resume-node 2");
    finish(waiting).ok("the blocked send-message");
    lab.until_messages(2, sent + 1);
    lab.until("status", |reply| reply["networks"][0]["slow_peers"]["waiting_for"] == json!([]));
}

#[test]
#[ignore = "slow"]
fn skip_policy_blocks_no_sender() {
    let lab = Lab::new();
    let args = format!("start-network {LOW_RETENTION} --ports-origin {}", lab.ports_origin());
    finish(lab.command(&args).env("GOSSIP_SLOW_PEERS", "skip").spawn().unwrap()).ok(&args);
    binary_file(&lab, "sent", 180_000);
    lab.ok("pause-node 2");
    for _ in 0..5 {
        lab.ok("send-message 1 --file sent");
    }
    assert_eq!(lab.json("status")["networks"][0]["slow_peers"]["held"], json!([]));

    // Restarted and added nodes inherit the policy.
    for args in ["kill-node 2", "start-node 2", "add-node"] {
        lab.ok(args);
    }
    assert_eq!(lab.json("status")["networks"][0]["slow_peers"]["skipping"], json!([1, 2, 3]));
    lab.ok("stop-network");
    assert!(!lab.network_dir("default").exists());
}

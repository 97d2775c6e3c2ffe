//! `--batch` on real nodes: a node delays messages by up to this time, so that they can share a
//! datagram.

use crate::harness::{Lab, finish};

const MESSAGES_PER_ATTEMPT: usize = 5;

/// The number of datagrams carrying messages that a node has sent.
fn datagrams(lab: &Lab, node: usize) -> u64 {
    let network = lab.json("show-network");
    network["nodes"][node - 1]["status"]["counters"]["rumor_datagrams_sent"].as_u64().unwrap()
}

#[test]
#[ignore = "slow"]
fn batches_share_datagrams_and_flush() {
    let lab = Lab::new();
    // `GOSSIP_BATCH` is the environment variable for `--batch`.
    let args = format!("start-network line -n 3 --ports-origin {}", lab.ports_origin());
    finish(lab.command(&args).env("GOSSIP_BATCH", "1s").spawn().unwrap()).ok(&args);
    // `--batch` must also apply to a restarted node.
    lab.ok("kill-node 1");
    lab.ok("start-node 1");
    lab.ok("send-message 1 apple");
    lab.until_messages(3, 1);

    // On a slow machine, each message may end up in a batch of its own. Retry until at least two
    // messages share a datagram.
    let mut sent = 1;
    loop {
        let before = datagrams(&lab, 1);
        for _ in 0..MESSAGES_PER_ATTEMPT {
            lab.ok("send-message 1 banana");
        }
        sent += MESSAGES_PER_ATTEMPT;
        lab.until_messages(3, sent);
        if datagrams(&lab, 1) - before < MESSAGES_PER_ATTEMPT as u64 {
            break;
        }
        assert!(sent < 20 * MESSAGES_PER_ATTEMPT, "every message had a datagram of its own");
    }

    // A node that stops sends its pending batch first.
    lab.ok("send-message 1 cherry");
    lab.ok("remove-node 1");
    lab.until_messages(3, sent + 1);
}

#[test]
fn rejects_invalid_batch_time() {
    let lab = Lab::new();
    // Above the maximum of 1 s, without a unit, and not a duration.
    for value in ["1001ms", "100", "soon"] {
        let run = lab.run(&format!("start-network --batch {value}"));
        assert!(run.code == Some(2) && run.stderr.contains("--batch"), "{run:?}");
    }
}

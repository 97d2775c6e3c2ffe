//! Options such as `--retention-age` apply to the nodes of `start-network` and of `simulate`.

use rustix::process::Signal;
use serde_json::json;

use crate::harness::{Lab, Lines, finish, signal, wait_for};

#[test]
fn options_apply_to_restarted_nodes() {
    let lab = Lab::new();
    lab.start("line -n 2 --retention-age 200ms --gap-timeout 1s");
    lab.ok("kill-node 1");
    lab.ok("start-node 1");
    lab.ok("send-message 1 apple");
    // Both nodes must evict the message because of its age: they know its id, but no longer hold
    // it.
    lab.until("show-network", |network| {
        let status = |index: usize| &network["nodes"][index]["status"];
        (0..2).all(|index| {
            status(index)["known_messages"] == 1 && status(index)["message_count"] == 0
        })
    });
}

#[test]
fn simulations_take_and_report_options() {
    let run = Lab::new().json("simulate line -n 3 --seed 1 --slow-peers skip --gap-timeout 1s");
    let expected = json!({"slow_peers": "skip", "gap_timeout_us": 1_000_000});
    assert_eq!(run["workload"]["node_options"], expected);
}

#[test]
fn partition_wait_is_a_bounded_time_or_off() {
    let lab = Lab::new();
    for (value, micros) in [("off", 0_u64), ("1min", 60_000_000), ("24h", 86_400_000_000)] {
        let run = lab.json(&format!("simulate line -n 3 --seed 1 --partition-wait {value}"));
        assert_eq!(run["workload"]["node_options"], json!({"partition_wait_us": micros}));
    }
    for value in ["25h", "60", "on"] {
        lab.run(&format!("simulate line --partition-wait {value}")).fails_usage(value);
    }
}

#[test]
fn node_below_min_members_is_ready_but_cut_off() {
    let lab = Lab::new();
    lab.start("line -n 2 --member-table on --min-members 3");
    lab.ok("check-node 1 --timeout 60s");
    lab.fails("check-node 1 --caught-up");
    lab.ok("add-node --peers 2");
    lab.ok("check-node 1 --caught-up --timeout 60s");
    lab.ok("remove-node 3");
    wait_for("node 1 to be cut off", || lab.run("check-node 1 --caught-up").code == Some(1));
    lab.ok("check-node 1 --timeout 60s");
}

#[test]
fn min_members_needs_the_table() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let run_node = "run-node --listen 127.0.0.1:0 --key-file my.key --member-table off";
    for line in [run_node, "start-network line", "simulate line"] {
        let error = lab.run(&format!("{line} --min-members 2")).fails_usage(line);
        assert!(error.contains("--member-table on"), "{error}");
    }
    lab.run("simulate line --member-table on --min-members 20001").fails_usage("too many");
}

/// Once its retention is full, a healthy node warns. The warning must say that this is harmless.
#[test]
fn limit_warning_has_meaning_and_action() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let port = lab.ports_origin() + 1;
    let line = format!(
        "run-node 1 --listen 127.0.0.1:{port} --key-file my.key --events off --limit messages-max=32"
    );
    let mut node = lab.command(&line).spawn().unwrap();
    let mut log = Lines::of(node.stderr.take().unwrap());
    log.next("the node to listen");

    for _ in 0..33 {
        lab.ok("send-message 1 apple");
    }

    let warning = log.until("the warning", |line| line.contains("reached a limit"));
    for field in ["limit=limit_messages_evicted", "meaning=", "action=\"none"] {
        assert!(warning.contains(field), "{warning}");
    }

    signal(node.id().try_into().unwrap(), Signal::INT);
    assert_eq!(finish(node).code, Some(0));
}

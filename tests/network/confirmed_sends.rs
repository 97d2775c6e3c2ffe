//! `send-message --replicas`, and handover: before a node stops, it passes on the messages that no
//! other node has yet.
//!
//! `--replicas N` makes `send-message` wait until N other nodes have confirmed the message.

use std::fs::{self, File};
use std::io::Write;
use std::process::Stdio;
use std::thread;

use rustix::process::Signal;
use serde_json::json;

use crate::follow::{Background, parse, send_numbers};
use crate::harness::{Lab, Lines, Run, finish, wait_for};

/// Runs `send-message` with `input` on stdin.
fn pipe(lab: &Lab, arguments: &str, input: &str) -> Run {
    let path = lab.directory().join("input");
    fs::write(&path, input).unwrap();
    let mut command = lab.command(&format!("send-message {arguments}"));
    finish(command.stdin(File::open(path).unwrap()).spawn().unwrap())
}

#[test]
#[ignore = "slow"]
fn waits_for_distant_replicas() {
    let lab = Lab::new();
    lab.start("circular -n 6");
    fs::write(lab.directory().join("binary"), vec![0xff; 100_000]).unwrap();
    for wanted in [2, 5] {
        let arguments = format!("1 --replicas {wanted} --timeout 60s");
        for sent in [
            lab.json(&format!("send-message {arguments} apple")),
            lab.json(&format!("send-message {arguments} --file binary")),
            send_numbers(&lab, &arguments, 1..=300),
        ] {
            assert!(sent["replicas"].as_u64().unwrap() >= wanted, "{sent}");
        }
    }
    // Two rounds of one text, one file and 300 lines.
    assert_eq!(lab.json("get-messages 4")["messages"].as_array().unwrap().len(), 604);
}

/// Starts nodes that do not notice a partition, and so keep sending.
fn start_unsuspecting(lab: &Lab, nodes: u32) {
    lab.start(&format!("circular -n {nodes} --timing suspect-after=10min"));
}

/// Node 1 is alone at first, and then has one of the two other nodes that a send needs.
#[test]
fn sends_nothing_until_enough_members_are_alive() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let options = "--timing discovery-time=100ms";
    let _first = Background::node(&lab, 1, &format!("1 {options}"));
    fs::write(lab.directory().join("binary"), vec![0xff; 100_000]).unwrap();
    let assert_refused = |replicas: u32| {
        for what in ["apple", "--file binary", "-", "--retain x", "--retain --clear"] {
            let line = format!("1 --topic t --replicas {replicas} --timeout 10ms --json -q {what}");
            let run = pipe(&lab, &line, "pear\n");
            assert_eq!((run.code, parse(&run.stderr).get("message_ids")), (Some(1), None));
        }
    };
    lab.ok("check-node 1 --caught-up --timeout 60s");
    assert_refused(1);

    let patient =
        Background::start(&lab, "send-message 1 plum --replicas 1 --timeout 1min", "wait");
    let seed = lab.ports_origin() + 1;
    let _second = Background::node(&lab, 2, &format!("2 --join 127.0.0.1:{seed} {options}"));
    assert!(finish(patient.child).ok("the waiting send").starts_with("1.1@"));

    lab.until("list-members", |list| list["table_complete"] == true);
    assert_refused(2);
    assert!(lab.ok("send-message 1 fig").starts_with("1.2@"), "a refused send took an id");
}

/// With too few replicas, only the error names what was sent. The partition leaves node 1 with no
/// other node, and node 2 with only one.
#[test]
fn reports_too_few_replicas() {
    let lab = Lab::new();
    start_unsuspecting(&lab, 3);
    lab.ok("partition-network 1 2-3");
    let run = lab.run("send-message 1 apple --replicas 1 --timeout 200ms");
    assert_eq!((run.code, &*run.stdout), (Some(1), ""), "{run:?}");
    assert!(run.stderr.contains("1.1") && run.stderr.contains("0 of 1"), "{run:?}");

    let run = lab.run("send-message 1 apple --replicas 1 --timeout 200ms --json");
    assert_eq!((run.code, &*run.stdout), (Some(1), ""));
    assert_eq!(parse(&run.stderr)["message_ids"], json!(["1.2"]));

    let run = pipe(&lab, "2 - --replicas 2 --timeout 200ms --json -q", "pear\nplum\n");
    let sent = parse(&run.stdout);
    assert!(run.code == Some(1) && sent["count"] == 0 && sent["last"].is_null(), "{run:?}");
    assert!(sent["replicas"].as_u64().unwrap() < 2, "{sent}");
    assert_eq!(parse(&run.stderr)["message_ids"], json!(["2.1", "2.2"]));
}

#[test]
fn pipe_confirms_more_lines_than_the_retention_holds() {
    let lab = Lab::new();
    lab.start("circular -n 3 --limit messages-max=400");
    let sent = send_numbers(&lab, "1 --replicas 2 --timeout 60s", 1..=2_000);
    assert!(sent["count"] == 2_000 && sent["replicas"] == 2, "{sent}");
}

#[test]
fn short_file_is_sent_whole_despite_too_few_replicas() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    let input = format!("{}\n", "x".repeat(1_000)).repeat(256);

    let run = pipe(&lab, "1 - --replicas 2 --timeout 500ms", &input);
    assert_eq!((run.code, &*run.stdout), (Some(1), ""), "{run:?}");
    lab.until_messages(2, 256);
}

/// Without confirmations, it sends its first window and then reads no more.
#[test]
fn endless_pipe_stops_at_its_window() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    let mut command = lab.command("send-message 1 - --replicas 2 --timeout 1s --json -q");
    let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    let feed = move || while stdin.write_all(&b"apple\n".repeat(500)).is_ok() {};
    let feed = thread::Builder::new().name("feed".into()).spawn(feed).unwrap();

    let run = finish(child);
    feed.join().unwrap();
    assert!(run.code == Some(1) && run.stderr.contains("1.1 (line 1)"), "{run:?}");
    assert!(parse(&run.stderr)["message_ids"].as_array().unwrap().len() <= 100, "{run:?}");
}

#[test]
fn pipe_sends_ahead_and_names_the_first_line_that_a_restart_leaves_unconfirmed() {
    let lab = Lab::new();
    start_unsuspecting(&lab, 2);
    let mut command = lab.command("send-message 1 - --replicas 1 --timeout 60s");
    let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    let mut ids = Lines::of(child.stdout.take().unwrap());
    writeln!(stdin, "apple\n").unwrap();
    assert_eq!(ids.next("the confirmed id"), "1.1");

    lab.ok("partition-network 1 2");
    for (text, accepted) in [("pear", 2), ("plum", 3)] {
        writeln!(stdin, "{text}").unwrap();
        lab.until("show-network", |reply| reply["totals"]["counters"]["accepted"] == accepted);
    }
    assert!(ids.so_far().iter().all(|id| id == "1.1"));

    lab.ok("kill-node 1");
    lab.ok("start-node 1");
    let run = finish(child);
    assert!(run.code == Some(1) && run.stderr.contains("1.2 (line 3)"), "{run:?}");
}

#[test]
#[ignore = "slow"]
fn remove_node_reports_lost_messages() {
    let lab = Lab::new();
    lab.start("circular -n 3");
    lab.ok("partition-network 1 2 3");
    lab.ok("send-message 1 apple");
    lab.ok("send-message 2 pear");
    assert!(lab.fails("remove-node 1").contains("message 1.1"));
    // Node 2 also has an undelivered message. But the whole network stops, so it does not wait for
    // a handover, and no node has to be killed (`signalled`).
    assert_eq!(lab.json("stop-network")["signalled"].as_array().unwrap().len(), 0);
}

/// The node's only peer never starts, so its handover times out. The command that stops the node
/// must fail and name the lost message, and the node must exit with 1.
#[test]
fn failed_handover_fails_stop() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let args = format!("1 --peer 2@127.0.0.1:{} --handover-timeout 100ms", lab.ports_origin() + 2);
    for stop in ["remove-node 1", "stop-network"] {
        let node = Background::node(&lab, 1, &args);
        let id = lab.ok("send-message 1 apple");
        let run = lab.run(stop);
        assert!(run.code == Some(1) && run.stderr.contains(id.trim()), "{run:?}");
        // The node has already exited, so this only collects its exit code.
        assert_eq!(node.end(Signal::KILL), Some(1));
    }
}

#[test]
fn confirmed_pipe_prints_no_id_that_a_crash_loses() {
    let lab = Lab::new();
    start_unsuspecting(&lab, 2);
    let output = lab.directory().join("ids");
    let mut command = lab.command("send-message 1 - --replicas 1 --timeout 60s");
    command.stdin(Stdio::piped()).stdout(File::create(&output).unwrap());
    let mut child = command.spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    writeln!(stdin, "apple").unwrap();
    wait_for("the first id", || fs::read_to_string(&output).unwrap() == "1.1\n");

    lab.ok("partition-network 1 2");
    for accepted in [2, 3] {
        writeln!(stdin, "pear").unwrap();
        lab.until("show-network", |reply| reply["totals"]["counters"]["accepted"] == accepted);
    }
    lab.ok("kill-node 1");

    let run = finish(child);
    assert!(run.code == Some(1) && run.stderr.contains("1.2 (line 2)"), "{run:?}");
    assert_eq!(fs::read_to_string(&output).unwrap(), "1.1\n");
}

/// The pipe is shrunk to its minimum, so that a few hundred ids overflow it.
#[test]
#[cfg(all(target_os = "linux", not(feature = "portable")))]
fn long_error_does_not_wait_for_its_reader() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let peer = format!("2 --peer 1@127.0.0.1:{} --limit text-bytes-max=1", lab.ports_origin() + 1);
    let nodes = [Background::node(&lab, 1, "1"), Background::node(&lab, 2, &peer)];
    lab.ok("send-message 1 x --replicas 1 --timeout 60s");
    let (stderr, writer) = std::io::pipe().unwrap();
    rustix::pipe::fcntl_setpipe_size(&writer, 4_096).unwrap();

    let send = "send-message 1 - --replicas 1 --timeout 200ms --json -q";
    let mut child = lab.command(send).stdin(Stdio::piped()).stderr(writer).spawn().unwrap();
    child.stdin.take().unwrap().write_all(&b"apple\n".repeat(256)).unwrap();
    assert_eq!(finish(child).code, Some(1));

    let error = std::io::read_to_string(stderr).unwrap();
    assert!(error.len() > 4_096, "{error}");
    assert_eq!(parse(&error)["message_ids"].as_array().unwrap().len(), 256);
    assert_eq!(nodes.map(|node| node.end(Signal::KILL)), [None; 2]);
}

#[test]
fn closed_stdout_does_not_hide_missing_replicas() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    let mut command = lab.command("send-message 1 - --replicas 2 --timeout 200ms --json -q");
    let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
    drop(child.stdout.take());
    writeln!(child.stdin.take().unwrap(), "apple").unwrap();

    let run = finish(child);
    assert_eq!(run.code, Some(1));
    assert_eq!(parse(&run.stderr)["message_ids"], json!(["1.1"]));
}

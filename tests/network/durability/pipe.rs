//! `send-message local -` across restarts of its node.

use std::io::Write;
use std::process::{Child, ChildStdin, Stdio};

use rustix::process::Signal;

use super::{NodeProcess, lab, start, texts};
use crate::harness::{Lab, Lines, finish, signal, wait_for};

fn pipe(lab: &Lab, options: &str) -> (Child, ChildStdin, Lines) {
    let mut command = lab.command(&format!("send-message local - {options}"));
    let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
    let (mut stdin, mut ids) =
        (child.stdin.take().unwrap(), Lines::of(child.stdout.take().unwrap()));
    writeln!(stdin, "1").unwrap();
    ids.next("the first id");
    (child, stdin, ids)
}

/// Without a data directory, the node has a new number each time.
#[test]
fn lines_wait_for_a_node_that_restarts() {
    let lab = lab();
    let mut node = start(&lab, 1, "");
    let (child, mut stdin, mut ids) = pipe(&lab, "");
    for (how, text) in [(Signal::TERM, "2"), (Signal::KILL, "3")] {
        signal(node.pid(), how);
        node.finish();
        writeln!(stdin, "{text}").unwrap();
        node = start(&lab, 1, "");
        assert_ne!(ids.next("an id"), "");
        assert_eq!(texts(&lab, "local all"), [text]);
    }
    drop(stdin);
    assert_eq!(finish(child).code, Some(0));
}

/// The new start knows nothing of the first, so only the pipe can say that a line came before.
#[test]
#[ignore = "slow"]
fn line_from_before_a_restart_is_read_first_or_missed_openly() {
    let lab = lab();
    let node = start(&lab, 1, "");
    let (child, mut stdin, _ids) = pipe(&lab, "");
    node.stop();

    let _node = start(&lab, 1, "--timing discovery-time=500ms --gap-timeout 1s");
    writeln!(stdin, "2").unwrap();
    drop(stdin);
    assert_eq!(finish(child).code, Some(0));

    let read = lab.ok("follow-messages local --json --count 1 --timeout 60s");
    let events = read.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
    assert_eq!(Vec::from_iter(events.map(|it| it["event"].clone())), ["gap", "delivered"]);
}

/// Starts a node that holds its senders: its seed never answers, and it is full of its own messages.
fn start_held(lab: &Lab) -> NodeProcess {
    let options = "--limit messages-max=16 --handover-timeout 1ms";
    let node = start(lab, 1, &format!("--join {} {options}", super::addr(lab, 2)));
    wait_for("the node to hold its senders", || {
        lab.run("send-message local filler --timeout 1ms").code == Some(1)
    });
    node
}

#[test]
#[ignore = "slow"]
fn line_without_an_answer_is_named_and_not_repeated() {
    let lab = lab();
    let node = start_held(&lab);
    let mut command = lab.command("send-message local -");
    let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
    let (mut stdin, mut log) =
        (child.stdin.take().unwrap(), Lines::of(child.stderr.take().unwrap()));
    writeln!(stdin, "held").unwrap();
    log.next("the note that the line waits");
    signal(node.pid(), Signal::STOP);
    assert_eq!(lab.run("check-node --live").code, Some(1));
    drop(node);
    log.until("the line to be named", |line| line.contains("line 1 "));
    let _node = start(&lab, 1, "7 --incarnation 1");
    writeln!(stdin, "next").unwrap();
    drop(stdin);
    let run = finish(child);
    assert_eq!((run.code, &*run.stdout), (Some(1), "\n7.1\n"));
    assert_eq!(texts(&lab, "local all"), ["next"]);
}

#[test]
#[ignore = "slow"]
fn held_line_is_sent_after_a_clean_restart() {
    let lab = lab();
    let node = start_held(&lab);
    let mut command = lab.command("send-message local -");
    let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
    let mut log = Lines::of(child.stderr.take().unwrap());
    writeln!(child.stdin.take().unwrap(), "held").unwrap();
    log.next("the note that the line waits");
    signal(node.pid(), Signal::TERM);
    node.finish();
    let _node = start(&lab, 1, "7 --incarnation 1");
    let run = finish(child);
    assert_eq!((run.code, &*run.stdout), (Some(0), "7.1\n"));
    assert_eq!(texts(&lab, "local all"), ["held"]);
}

#[test]
fn wait_for_the_node_times_out() {
    let lab = lab();
    let node = start(&lab, 1, "");
    let (child, mut stdin, _ids) = pipe(&lab, "--timeout 1s");
    drop(node);
    writeln!(stdin, "2").unwrap();
    let run = finish(child);
    assert!(run.code == Some(1) && run.stderr.contains("from line 2"), "{}", run.stderr);
    assert!(!run.stderr.contains("start-node"), "{}", run.stderr);
}

//! `send-message N -`: each line of stdin is a message, sent no faster than the network carries.
//!
//! The command prints each message's id, such as `1.2` for the second message of node 1. A node's
//! *send window* limits how many of its messages may be unacknowledged.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::process::{Child, ChildStdin, Stdio};
use std::thread::{self, JoinHandle};

use crate::harness::{Lab, Lines, Run, TEST_TIMEOUT, finish, signal, try_within, wait_for};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::ioctl_fionread;
use rustix::process::Signal;
use serde_json::json;

/// Starts a command with a piped stdin.
fn spawn_piped(lab: &Lab, line: &str) -> Child {
    lab.command(line).stdin(Stdio::piped()).spawn().unwrap()
}

/// Runs a command with `input` on stdin.
fn feed(lab: &Lab, line: &str, input: &[u8]) -> Run {
    let mut child = spawn_piped(lab, line);
    // The command may exit before it has read all of the input.
    let _ = child.stdin.take().unwrap().write_all(input);
    finish(child)
}

/// Writes lines until the reader is gone.
fn feed_forever(mut stdin: ChildStdin) -> JoinHandle<()> {
    let feed = move || while stdin.write_all(&b"apple\n".repeat(100)).is_ok() {};
    thread::Builder::new().name("feed".into()).spawn(feed).unwrap()
}

/// The lines that a command prints.
fn lines(child: &mut Child) -> Lines {
    Lines::of(child.stdout.take().unwrap())
}

#[test]
fn each_line_is_a_message() {
    let lab = Lab::new();
    lab.start("circular -n 3");
    let run = feed(&lab, "send-message 1 -", "apple\n\nripe bananas\r\näpfel".as_bytes());
    assert_eq!((run.code, run.stdout.as_str()), (Some(0), "1.1\n1.2\n1.3\n"));
    assert!(run.stderr.starts_with("3 messages accepted in "), "{}", run.stderr);
    assert!(run.stderr.ends_with(" per second\n"), "{}", run.stderr);
    let reply = lab.until_messages(2, 3);
    let texts: Vec<&str> =
        reply["messages"].as_array().unwrap().iter().map(|m| m["text"].as_str().unwrap()).collect();
    assert_eq!(texts, ["apple", "ripe bananas", "äpfel"]);

    let run = feed(&lab, "send-message 3 - --json", b"plum\nfig\n");
    let reply: serde_json::Value = serde_json::from_str(&run.stdout).unwrap();
    assert_eq!((&reply["node"], &reply["count"]), (&json!(3), &json!(2)));
    assert_eq!((&reply["first"], &reply["last"]), (&json!("3.1"), &json!("3.2")));
    assert!(reply["elapsed_us"].as_f64().unwrap() > 0.0 && reply["rate"].as_f64().unwrap() > 0.0);
    let run = feed(&lab, "send-message 3 -", b"\n\n");
    assert_eq!((run.code, run.stdout.as_str()), (Some(0), ""));
    assert!(run.stderr.starts_with("0 messages accepted"), "{}", run.stderr);
}

#[test]
fn stops_at_invalid_line() {
    let lab = Lab::new();
    lab.start("circular -n 3 --limit text-bytes-max=60000");
    let run = feed(&lab, "send-message 1 -", b"apple\n\n\xff\xfe\nplum\n");
    assert_eq!((run.code, run.stdout.as_str()), (Some(1), "1.1\n"));
    assert!(run.stderr.starts_with("1 message accepted"), "{}", run.stderr);
    assert!(run.stderr.contains("line 3\n") && run.stderr.contains("UTF-8"), "{}", run.stderr);

    let input = format!("pear\n{}\nplum\n", "x".repeat(60_001));
    let run = feed(&lab, "send-message 1 -", input.as_bytes());
    assert_eq!((run.code, run.stdout.as_str()), (Some(1), "1.2\n"));
    for part in ["error: node 1", "line 2\n", "60001 bytes", "60000"] {
        assert!(run.stderr.contains(part), "{part}: {}", run.stderr);
    }

    let run = feed(&lab, "send-message 1 -", "x".repeat(100_000).as_bytes());
    assert_eq!((run.code, run.stdout.as_str()), (Some(1), ""));
    assert!(run.stderr.contains("line 1\n") && run.stderr.contains("60000"), "{}", run.stderr);
    lab.until_messages(3, 2);
}

#[test]
fn mixed_sizes_keep_order() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    // The second line is longer than a frame of the control port.
    let lines = ["apple".into(), "ä".repeat(600_000), "pear".into(), "y".repeat(70_000)];
    let run = feed(&lab, "send-message 1 -", lines.join("\n").as_bytes());
    assert_eq!(run.ok("large lines"), "1.1\n1.2\n1.3\n1.4\n");
    lab.ok("wait-network --quiet --timeout 60s");
    let reply = lab.until_messages(2, 4);
    let texts = reply["messages"].as_array().unwrap().iter().map(|message| &message["text"]);
    assert!(texts.eq(&lines));
}

/// A complete line is sent while stdin is still open. The unfinished line after it is never sent,
/// because Ctrl-C ends the command.
#[test]
fn sends_single_line_immediately() {
    let lab = Lab::new();
    lab.start("circular -n 3");
    let mut child = spawn_piped(&lab, "send-message 1 -");
    let mut ids = lines(&mut child);
    child.stdin.as_mut().unwrap().write_all(b"apple\nunfin").unwrap();
    assert_eq!(ids.next("the id"), "1.1");
    lab.until_messages(2, 1);
    // Keep stdin open: `wait_with_output` would close it.
    let stdin = child.stdin.take();
    signal(i32::try_from(child.id()).unwrap(), Signal::INT);
    let run = finish(child);
    drop(stdin);
    assert_eq!((run.code, ids.rest()), (Some(1), vec![]));
    assert!(run.stderr.starts_with("1 message accepted"), "{}", run.stderr);
    assert!(run.stderr.contains("end of stdin"), "{}", run.stderr);
}

/// The command finds that stdout is closed when it prints the second id, and then exits with 0.
#[test]
fn closed_stdout_ends_sending() {
    let lab = Lab::new();
    lab.start("circular -n 3");
    let (stdout, mut writer) = io::pipe().unwrap();
    let mut command = lab.command("send-message 1 -");
    command.stdin(Stdio::piped()).stdout(writer.try_clone().unwrap());
    let mut child = command.spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(b"apple\n").unwrap();
    let mut stdout = BufReader::new(stdout);
    // The closure drops `stdout` after one line, which closes the pipe.
    let read = move || stdout.by_ref().lines().next().unwrap().unwrap();
    assert_eq!(try_within(TEST_TIMEOUT, read).as_deref(), Some("1.1"));
    // A process that another test is spawning holds a copy of it until it has started.
    wait_for("the pipe to close", || writer.write(b"\n").is_err());
    stdin.write_all(b"pear\n").unwrap();
    let run = finish(child);
    drop(stdin);
    assert_eq!(run.code, Some(0));
    assert!(run.stderr.starts_with("2 messages accepted"), "{}", run.stderr);
    assert!(!run.stderr.contains("error"), "{}", run.stderr);
    assert!(run.stderr.contains("stdout was closed"), "{}", run.stderr);
    lab.until_messages(2, 2);
}

/// Under load, the signal most likely arrives during a request to the node. The reported count must
/// still equal the number of ids printed.
#[test]
fn ctrl_c_interrupts_under_load() {
    let lab = Lab::new();
    lab.start("circular -n 3");
    let mut child = spawn_piped(&lab, "send-message 1 -");
    let (stdin, stdout) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
    let feed = feed_forever(stdin);
    let mut ids = Lines::of(stdout);
    (0..1_000).for_each(|_| drop(ids.next("an id")));
    signal(i32::try_from(child.id()).unwrap(), Signal::INT);
    let count = 1_000 + ids.rest().len();
    let run = finish(child);
    feed.join().unwrap();
    assert_eq!(run.code, Some(1), "{run:?}");
    assert!(run.stderr.starts_with(&format!("{count} messages accepted")), "{}", run.stderr);
    assert!(run.stderr.contains("end of stdin"), "{}", run.stderr);
}

/// Nothing reads stdout, so the command blocks once the pipe is full. Ctrl-C must still end it.
#[test]
fn ctrl_c_interrupts_blocked_stdout() {
    let lab = Lab::new();
    lab.start("circular -n 3");
    let (stdout, writer) = io::pipe().unwrap();
    let mut command = lab.command("send-message 1 -");
    command.stdin(Stdio::piped()).stdout(writer.try_clone().unwrap());
    let mut child = command.spawn().unwrap();
    let feed = feed_forever(child.stdin.take().unwrap());
    // With a zero timeout, `poll` returns 0 if the pipe is not writable.
    wait_for("the pipe to fill", || {
        // In gVisor, it stays writable until its last byte is taken.
        #[cfg(target_os = "linux")]
        if ioctl_fionread(&stdout).unwrap() as usize + rustix::pipe::PIPE_BUF
            > rustix::pipe::fcntl_getpipe_size(&stdout).unwrap()
        {
            return true;
        }
        poll(&mut [PollFd::new(&writer, PollFlags::OUT)], Some(&Timespec::default())) == Ok(0)
    });
    // The command is bound to block once it has more ids to print than the full pipe holds.
    lab.until("show-network", |reply| {
        let accepted = reply["totals"]["counters"]["accepted"].as_u64().unwrap();
        let id_bytes: usize = (1..=accepted).map(|number| format!("1.{number}\n").len()).sum();
        id_bytes as u64 > ioctl_fionread(&stdout).unwrap()
    });
    signal(i32::try_from(child.id()).unwrap(), Signal::INT);
    let run = finish(child);
    drop((command, writer));
    assert!(io::read_to_string(stdout).unwrap().ends_with('\n'), "the last id is cut short");
    feed.join().unwrap();
    assert_eq!(run.code, Some(1), "{run:?}");
    assert!(run.stderr.contains("end of stdin"), "{}", run.stderr);
}

#[test]
#[ignore = "slow"]
fn reports_unreadable_stdin_and_paused_node() {
    let lab = Lab::new();
    lab.start("circular -n 3");
    let directory = std::fs::File::open(lab.directory()).unwrap();
    let mut command = lab.command("send-message 1 -");
    let run = finish(command.stdin(directory).spawn().unwrap());
    assert!(run.stderr.contains("is a directory"), "{}", run.stderr);

    let mut child = spawn_piped(&lab, "send-message 2 -");
    let mut ids = lines(&mut child);
    child.stdin.as_mut().unwrap().write_all(b"apple\n").unwrap();
    assert_eq!(ids.next("the id"), "2.1");
    lab.ok("pause-node 2");
    child.stdin.as_mut().unwrap().write_all(b"pear\n").unwrap();
    let stdin = child.stdin.take();
    let run = finish(child);
    drop(stdin);
    assert!(run.stderr.contains("paused"), "{}", run.stderr);
    assert!(run.stderr.contains("`gossip resume-node 2`"), "{}", run.stderr);
}

/// The send window holds only 8 messages, so the sender has to wait, which
/// `limit_in_flight_held_up` counts.
#[test]
fn backpressure_loses_no_message() {
    let lab = Lab::new();
    lab.start("random 3 -n 8 --limit in-flight-max=8");
    let lines: String = (1..=2_000).map(|number| format!("message {number}\n")).collect();
    let run = feed(&lab, "send-message 1 -", lines.as_bytes());
    assert_eq!(run.code, Some(0), "{}", run.stderr);
    assert_eq!(run.stdout.lines().count(), 2_000);
    let reply = lab.until("show-network", |reply| {
        let nodes = reply["nodes"].as_array().unwrap();
        nodes.iter().all(|node| node["message_count"].as_u64() == Some(2_000))
    });
    let counter = |name: &str| reply["totals"]["counters"][name].as_u64().unwrap();
    assert!(counter("limit_in_flight_held_up") > 0);
    assert_eq!(counter("delivered"), 8 * 2_000);
    assert_eq!(counter("send_errors"), 0);
}

/// Both neighbours are paused, so the send window fills. Once they are suspected, they no longer
/// count against the window, and sending continues.
#[test]
fn silent_neighbours_release_sender() {
    let lab = Lab::new();
    lab.start("circular -n 3 --limit in-flight-max=2");
    lab.ok("pause-node 2");
    lab.ok("pause-node 3");
    let run = feed(&lab, "send-message 1 -", "apple\n".repeat(50).as_bytes());
    assert_eq!(run.code, Some(0), "{}", run.stderr);
    assert_eq!(run.stdout.lines().count(), 50);
    lab.ok("resume-node 2");
    lab.ok("resume-node 3");
    lab.until_messages(3, 50);
}

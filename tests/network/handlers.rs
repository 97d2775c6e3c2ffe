//! `follow-messages --exec`, which runs a shell command, the handler, for each message.

use std::fs;
use std::io::Write;
use std::process::Command;

use rustix::process::Signal;

use crate::follow::{Background, followed, parse, send_numbers, texts};
use crate::harness::{Lab, Lines, finish, signal, wait_for};

/// Builds a command that follows node 1, with `script` as its handler.
fn exec(lab: &Lab, arguments: &str, script: &str) -> Command {
    let mut command = lab.command(&format!("follow-messages 1 {arguments} --exec"));
    command.arg(script);
    command
}

#[test]
fn retries_failing_handler() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    // The second text would create a file if the shell evaluated it.
    for text in ["apple", "$(touch injected)", "plum"] {
        lab.run_words(["send-message", "1", "--topic", "fruit", text]).ok(text);
    }
    // The handler fails for message 1.2 until its third attempt.
    let script = r#"echo "$GOSSIP_EVENT $GOSSIP_MESSAGE_ID $GOSSIP_MESSAGE_TOPIC $(cat)"
        [ "$GOSSIP_MESSAGE_ID" != 1.2 ] || [ "$GOSSIP_ATTEMPT" = 3 ]"#;
    let output = finish(exec(&lab, "-n 3", script).spawn().unwrap()).ok("--exec");
    let second = "delivered 1.2 fruit $(touch injected)\n".repeat(3);
    assert_eq!(output, format!("delivered 1.1 fruit apple\n{second}delivered 1.3 fruit plum\n"));
    assert!(!lab.directory().join("injected").exists());

    // The cursor does not move past a message whose handler never succeeded.
    let mut stuck = exec(&lab, "--cursor cursor", r#"[ "$GOSSIP_MESSAGE_ID" = 1.1 ]"#);
    assert_eq!(Background::of(stuck.spawn().unwrap(), "trying again").end(Signal::INT), Some(0));
    assert_eq!(texts(&followed(&lab, "1 --cursor cursor -n 2")), ["$(touch injected)", "plum"]);
}

#[test]
fn kills_hung_handler() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    fs::write(lab.directory().join("large"), vec![0xff; 300_000]).unwrap();
    lab.ok("send-message 1 --file large");
    // The first attempt hangs in a child process. If that child survived the timeout, it would keep
    // stdout open and `finish` would time out.
    let script = r#"[ "$GOSSIP_ATTEMPT" != 1 ] || { tail -f /dev/null & wait; }"#;
    let run = finish(exec(&lab, "-n 1 --exec-timeout 300ms", script).spawn().unwrap());
    assert!(run.code == Some(0) && run.stderr.contains("timed out"), "{run:?}");

    // With `--json`, the handler's output stays out of stdout. `cmp` checks the payload on stdin.
    let output = finish(exec(&lab, "-n 1 --json", "echo noise; cmp large").spawn().unwrap());
    assert_eq!(parse(&output.ok("--json"))["payload_bytes"], 300_000);
    lab.run("follow-messages 1 --exec=").fails_usage("an empty command");
}

/// The handler's stdout ends only once the handler and its child have gone.
#[test]
fn handler_dies_with_its_follower() {
    let lab = Lab::new();
    lab.start("circular -n 1 --member-table on");
    lab.ok("send-message 1 apple");

    for line in ["follow-messages 1 --cursor cursor", "follow-messages 1", "follow-members 1"] {
        let mut command = lab.command(&format!("{line} --exec"));
        command.arg("trap '' TERM; tail -f /dev/null & kill -s KILL $PPID; wait; echo late");
        let run = finish(command.spawn().unwrap());
        assert_eq!((run.code, &*run.stdout), (None, ""), "{line}");
    }
    assert_eq!(texts(&followed(&lab, "1 --cursor cursor -n 1")), ["apple"]);
}

/// A child in a process group of its own, which ignores SIGTERM and keeps the follower's stdout open.
#[cfg(all(target_os = "linux", not(feature = "portable")))]
fn under_timeout(first: &str) -> String {
    format!(r#"timeout 600 sh -c "trap '' TERM; {first}; tail -f /dev/null"; echo late"#)
}

#[test]
#[cfg(all(target_os = "linux", not(feature = "portable")))]
fn other_process_groups_die_with_the_follower() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    lab.ok("send-message 1 apple");

    let run = finish(exec(&lab, "", &under_timeout("kill -s KILL $PPID")).spawn().unwrap());
    assert_eq!((run.code, &*run.stdout), (None, ""));
}

/// The stop keeps the handler from running again, and waits no longer than the timeout.
#[test]
#[cfg(all(target_os = "linux", not(feature = "portable")))]
#[ignore = "slow"]
fn other_process_groups_end_at_the_timeout() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    lab.ok("send-message 1 apple");

    let script = under_timeout("kill -s TERM $PPID");
    let run = finish(exec(&lab, "--exec-timeout 300ms", &script).spawn().unwrap());
    assert_eq!((run.code, &*run.stdout), (Some(0), ""));
}

/// The handler stops its follower, and then works on for a while.
#[test]
#[ignore = "slow"]
fn stop_waits_for_the_running_handler() {
    let lab = Lab::new();
    lab.start("circular -n 1 --member-table on");
    send_numbers(&lab, "1", 1..=2);

    let script = "kill -s TERM $PPID; sleep 3; echo finished";
    let followers = ["follow-messages 1 --cursor cursor", "follow-members 1"]
        .map(|line| lab.command(&format!("{line} --exec")).arg(script).spawn().unwrap());
    for follower in followers {
        assert_eq!(finish(follower).ok("a stop"), "finished\n");
    }
    assert_eq!(texts(&followed(&lab, "1 --cursor cursor -n 1")), ["2"]);
}

#[test]
fn second_signal_ends_the_running_handler() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    lab.ok("send-message 1 apple");

    let script = "kill -s TERM $PPID; tail -f /dev/null";
    let child = exec(&lab, "--cursor cursor --exec-timeout 1h", script).spawn().unwrap();
    let mut follower = Background::of(child, "waiting").child;
    wait_for("the follower to exit", || {
        // A signal right after the first counts as its duplicate.
        signal(follower.id().try_into().unwrap(), Signal::TERM);
        follower.try_wait().unwrap().is_some()
    });

    assert_eq!(follower.wait().unwrap().code(), Some(0));
    assert_eq!(texts(&followed(&lab, "1 --cursor cursor -n 1")), ["apple"]);
}

/// The follower ignores SIGPIPE, as every Rust program does. A handler's pipelines rely on it.
#[test]
fn handler_gets_sigpipe() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    lab.ok("send-message 1 apple");

    let script = "sh -c 'kill -s PIPE $$; echo ignored'; echo finished";
    assert_eq!(finish(exec(&lab, "-n 1", script).spawn().unwrap()).ok("--exec"), "finished\n");
}

/// The first run leaves a process behind, which answers after the second has killed the follower.
#[test]
fn what_a_finished_handler_has_started_outlives_the_follower() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    send_numbers(&lab, "1", 1..=2);

    let script = r#"[ "$(cat)" = 1 ] || { kill -s KILL $PPID; exit; }; mkfifo fifo; cat fifo &"#;
    let mut follower = exec(&lab, "--cursor cursor", script).spawn().unwrap();
    let mut output = Lines::of(follower.stdout.take().unwrap());
    follower.wait().unwrap();
    assert_eq!(texts(&followed(&lab, "1 --cursor cursor -n 1")), ["2"]);

    let fifo = fs::File::options().read(true).write(true).open(lab.directory().join("fifo"));
    writeln!(fifo.as_ref().unwrap(), "alive").unwrap();
    assert_eq!(output.next("the answer"), "alive");
}

/// The node keeps 1,000 of 1,005 messages. The handler must run once for the gap, which is the five
/// evicted messages, and then for message 6. A gap does not count towards `-n 1`.
#[test]
fn runs_handler_for_gap() {
    let lab = Lab::new();
    lab.start("circular -n 1 --limit messages-max=1000");
    send_numbers(&lab, "1", 1..=1_005);
    let script = "echo $GOSSIP_EVENT $GOSSIP_GAP_FIRST $GOSSIP_GAP_LAST $GOSSIP_GAP_COUNT $(cat)";
    let output = finish(exec(&lab, "-n 1", script).spawn().unwrap()).ok("--exec");
    assert_eq!(output, "gap 1.1 1.5 5\ndelivered 6\n");
}

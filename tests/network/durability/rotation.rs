//! What a change of keys does to data directories, and to the commands that are running.

use std::assert_matches;
use std::fs;
use std::io::Write;
use std::process::Stdio;
use std::thread;

use gossip_node::{Builder, Error, Key, Keys};
use rustix::process::Signal;

use super::directories::snapshot;
use super::{NodeProcess, addr, command_line, lab, start, texts};
use crate::follow::{Background, parse};
use crate::harness::{Lab, Lines, finish, wait_for};

/// The lab's key, and a new one.
fn old_and_new(lab: &Lab) -> [String; 2] {
    [fs::read_to_string(lab.directory().join("my.key")).unwrap(), lab.ok("new-key -")]
}

fn set_keys(lab: &Lab, keys: &[&str], running: &mut [NodeProcess]) {
    fs::write(lab.directory().join("my.key"), keys.concat()).unwrap();
    for node in running {
        node.log.until("the reload", |line| line.contains("changed the keys"));
        node.log.forget();
    }
}

/// Asserts that the directory is refused and untouched, and returns the option that the error advises.
fn refusal(lab: &Lab, options: &str) -> String {
    let before = snapshot(&lab.directory().join("data"));
    let line = command_line(lab, 1, &format!("--data-dir data {options}"));
    let error = lab.run(&line).fails_usage("another cluster's directory");
    assert!(snapshot(&lab.directory().join("data")) == before);
    error[error.find("--adopt-data-dir").unwrap()..].trim().to_owned()
}

#[test]
fn directory_of_another_cluster_is_refused_until_it_is_adopted() {
    let lab = lab();
    let [old, new] = old_and_new(&lab);
    let node = start(&lab, 1, "1 --data-dir data --cluster blue");
    lab.ok("send-message 1 apple");
    node.stop();

    refusal(&lab, "");
    refusal(&lab, "--cluster green");
    set_keys(&lab, &[&new], &mut []);
    refusal(&lab, "--cluster blue --adopt-data-dir 0123456789abcdef");
    let adoption = refusal(&lab, "--cluster blue");
    for options in [&*adoption, ""] {
        let node = start(&lab, 1, &format!("1 --data-dir data --cluster blue {options}"));
        assert_eq!(texts(&lab, "1 all"), ["apple"]);
        node.stop();
    }

    // An option that stays in a service's file lets no other directory in.
    set_keys(&lab, &[&old], &mut []);
    refusal(&lab, &format!("--cluster blue {adoption}"));
}

/// The node sees only the first step. It crashes, although it has not had to commit for a minute.
#[test]
fn directory_follows_a_rotation() {
    let lab = lab();
    let [old, new] = old_and_new(&lab);
    let mut node = [start(&lab, 1, "1 --data-dir data --commit-interval 1min")];
    let before = snapshot(&lab.directory().join("data"));
    set_keys(&lab, &[&old, &new], &mut node);
    wait_for("a commit", || snapshot(&lab.directory().join("data")) != before);
    // This returns once all earlier commits have ended.
    lab.ok("set-tags 1 --persist a=b");
    drop(node);

    set_keys(&lab, &[&new], &mut []);
    start(&lab, 1, "1 --data-dir data").stop();
    set_keys(&lab, &[&old], &mut []);
    refusal(&lab, "");
}

/// Configuration tools write the key file first, and then restart the node.
#[test]
fn reload_cannot_move_a_directory_to_another_cluster() {
    let lab = lab();
    let [old, new] = old_and_new(&lab);
    let mut node = start(&lab, 1, "1 --data-dir data");
    set_keys(&lab, &[&new], &mut []);
    node.log.until("the refusal", |line| line.contains(" ERROR "));
    lab.ok("send-message 1 apple");
    node.stop();

    refusal(&lab, "");
    set_keys(&lab, &[&old], &mut []);
    let _node = start(&lab, 1, "1 --data-dir data");
    assert_eq!(texts(&lab, "1 all"), ["apple"]);
}

#[test]
fn embedded_node_with_a_directory_must_keep_a_key() {
    let lab = Lab::new();
    let [old, new] = [Key([1; 32]), Key([2; 32])];
    let builder = Builder::new(old).listen(([127, 0, 0, 1], 0).into());
    let node = builder.data_dir(lab.directory().join("data")).spawn().unwrap();

    assert_matches!(node.set_keys(new), Err(Error::UnrelatedKeys));
    assert_eq!(node.security_status().unwrap().fingerprints, [old.fingerprint()]);
    node.set_keys(Keys::new([old, new]).unwrap()).unwrap();
    node.set_keys(new).unwrap();
}

/// The node drops the old key at once, but needs the network's lock to record the new one.
#[test]
#[ignore = "slow"]
fn watcher_waits_for_the_new_key() {
    /// With the back-off, these take longer than a first subscription may.
    const REFUSALS: usize = 16;
    let lab = lab();
    let [_, new] = old_and_new(&lab);
    let mut node = [start(&lab, 1, "1")];
    let mut watcher = Background::start(&lab, "watch-network --json -v", "watching");
    let mut events = watcher.lines();

    let lock = fs::File::open(lab.network_dir("default").join("lock")).unwrap();
    lock.lock().unwrap();
    set_keys(&lab, &[&new], &mut node);
    for _ in 0..REFUSALS {
        watcher.stderr.next("a refusal");
    }
    watcher.stderr.until("a note about the wait", |line| line.contains("retrying"));
    lock.unlock().unwrap();

    assert_eq!(parse(&events.next("the new subscription"))["event"], "lost");
    lab.ok("send-message 1 apple");
    assert_eq!(parse(&events.next("the message"))["text"], "apple");
    assert_eq!(watcher.end(Signal::INT), Some(0));
}

/// Each pipe always has lines on their way, while the nodes take the three steps.
#[test]
#[ignore = "slow"]
fn rotation_loses_no_message_of_a_pipe_or_follower() {
    const LINES_AHEAD: usize = 20;
    let lab = lab();
    let [old, new] = old_and_new(&lab);
    let mut nodes = [start(&lab, 1, "1"), start(&lab, 2, &format!("2 --peer 1@{}", addr(&lab, 1)))];
    let mut watcher = Background::start(&lab, "watch-network --json", "");
    let mut events = watcher.lines();

    let pump = |topic: &str, options: &str, is_done: &dyn Fn() -> bool| {
        let mut follower = Background::follow(&lab, &format!("1 --topic {topic}"));
        let mut command = lab.command(&format!("send-message 1 - --topic {topic} {options}"));
        let mut pipe = command.stdin(Stdio::piped()).spawn().unwrap();
        let mut stdin = pipe.stdin.take().unwrap();
        let (mut ids, mut lines) = (Lines::of(pipe.stdout.take().unwrap()), follower.lines());

        (0..LINES_AHEAD).for_each(|number| writeln!(stdin, "{number}").unwrap());
        let mut left = 2 * LINES_AHEAD;
        for number in 0.. {
            writeln!(stdin, "{}", number + LINES_AHEAD).unwrap();
            let message = parse(&lines.next("a message"));
            assert_eq!(message["text"], number.to_string());
            assert_eq!(message["id"], ids.next("an id"));
            left -= usize::from(is_done());
            if left == 0 {
                break;
            }
        }

        drop(stdin);
        ids.rest();
        finish(pipe).ok("the pipe");
        follower.end(Signal::KILL);
    };

    thread::scope(|scope| {
        let rotation = scope.spawn(|| {
            for keys in [&[&*old, &*new][..], &[&new, &old], &[&new]] {
                set_keys(&lab, keys, &mut nodes);
            }
        });
        thread::scope(|scope| {
            scope.spawn(|| pump("plain", "", &|| rotation.is_finished()));
            pump("confirmed", "--replicas 1", &|| rotation.is_finished());
        });
    });

    wait_for("the watcher to subscribe again", || {
        lab.ok("send-message 1 the-last");
        events.so_far().iter().any(|line| line.contains("the-last"))
    });
    watcher.end(Signal::KILL);
}

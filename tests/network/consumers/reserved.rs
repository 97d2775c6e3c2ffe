//! The messages in which the cluster keeps its consumers, on the topics `$consumer/…`.

use rustix::process::Signal;
use serde_json::Value;

use super::{LONG_TIME, expect_runs, lab, node, printed, send, two_workers, until_listed};
use crate::follow::{Background, followed, parse, texts};
use crate::harness::{Lab, Lines, pause};

/// Returns the lines before the one with the text `last`.
fn before_last(lines: &mut Lines) -> Vec<Value> {
    let next = || parse(&lines.next("the last message"));
    std::iter::repeat_with(next).take_while(|line| line["text"] != "last").collect()
}

/// Sends two orders, makes a consumer write its values, and then sends `last`.
fn use_consumer(lab: &Lab) {
    send(lab, 1..=2);
    assert_eq!(printed(lab, 1, "--count 2"), [1, 2]);
    lab.ok("reset-consumer billing --to start");
    let last = lab.ok("send-message 1 last");
    assert!(!last.starts_with("1.3@"), "the consumer has sent nothing to hide");
}

#[test]
fn watchers_see_nothing_of_them() {
    let lab = lab();
    let _node = node(&lab, 1);
    let mut watcher = Background::start(&lab, "watch-network --json", "watching");
    use_consumer(&lab);

    let mut events = watcher.lines();
    let mut seen = before_last(&mut events);
    seen.retain(|event| event["id"].is_string());
    assert_eq!(texts(&seen), ["1", "2"]);
    watcher.end(Signal::INT);
}

#[test]
fn readers_see_nothing_of_them() {
    let lab = lab();
    let _node = node(&lab, 1);
    let mut follower = Background::follow(&lab, "1");
    use_consumer(&lab);

    let mut lines = follower.lines();
    assert_eq!(texts(&before_last(&mut lines)), ["1", "2"]);
    let messages = lab.json("get-messages 1 all");
    assert_eq!(texts(messages["messages"].as_array().unwrap()), ["1", "2", "last"]);
    assert_eq!(texts(&followed(&lab, "1 --from start --until now")), ["1", "2", "last"]);

    lab.ok("send-message 1 --topic colour --retain blue");
    let values = lab.json("get-retained 1").to_string();
    assert!(values.contains("blue") && !values.contains("$consumer"), "{values}");
    assert_eq!(texts(&followed(&lab, "1 --from retained --count 1")), ["blue"]);
    follower.end(Signal::INT);
}

#[test]
fn users_cannot_send_them() {
    let lab = lab();
    let _node = node(&lab, 1);

    for options in ["text", "--retain text", "--retain --clear"] {
        let run = lab.run(&format!("send-message 1 --topic $consumer/billing {options}"));
        assert!(matches!(run.code, Some(1 | 2)) && run.stdout.is_empty(), "{options}: {run:?}");
    }
    assert!(lab.ok("send-message 1 --topic $consumers text").starts_with("1.1@"));
}

/// Every message takes a sequence number of its node, even if readers do not see it.
#[test]
#[ignore = "slow"]
fn idle_consumer_sends_none() {
    let lab = lab();
    let _nodes = [node(&lab, 1), node(&lab, 2)];
    let (active, standby) = two_workers(&lab, 2);
    send(&lab, 1..=3);
    expect_runs(&lab, &[('a', 1..=3)]);
    until_listed(&lab, 2, |it| it["lag_messages"] == 0);

    let next_sequence = |node: u16| -> u64 {
        let id = lab.ok(&format!("send-message {node} --topic logs noise"));
        id.split(['.', '@']).nth(1).unwrap().trim().parse().unwrap()
    };
    let before = [1, 2].map(next_sequence);
    pause(LONG_TIME);
    assert_eq!([1, 2].map(next_sequence), before.map(|sequence| sequence + 1));

    standby.stop();
    active.stop();
}

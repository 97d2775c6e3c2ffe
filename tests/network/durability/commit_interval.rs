//! With `--commit-interval`, sends do not wait for the disk, but stops and saved tags do.

use rustix::process::Signal;

use super::{NodeProcess, command_line, lab, start, texts};
use crate::harness::{Lab, signal};

/// Starts a lone node, which commits nothing of its own accord during a test.
fn start_node(lab: &Lab) -> NodeProcess {
    start(lab, 1, "1 --data-dir data --commit-interval 1min")
}

fn kill(node: NodeProcess) {
    signal(node.pid(), Signal::KILL);
    node.finish();
}

#[test]
fn clean_stop_commits_everything() {
    let lab = lab();
    let node = start_node(&lab);
    lab.ok("send-message 1 apple");
    lab.ok("send-message 1 pear");
    assert_eq!(node.stop().0, Some(0));

    let _node = start(&lab, 1, "1 --data-dir data");
    assert_eq!(texts(&lab, "1 all"), ["apple", "pear"]);
}

#[test]
fn status_shows_the_interval_and_what_is_unsaved() {
    let lab = lab();
    let _node = start_node(&lab);
    lab.ok("send-message 1 apple");

    let node = lab.json("status")["networks"][0]["delivery"]["nodes"][0].take();
    assert_eq!(node["commit_interval_us"], 60_000_000);
    assert!(node["unsaved_age_us"].as_u64() > Some(0), "{node}");
}

#[test]
fn persisted_tags_commit_at_once() {
    let lab = lab();
    let node = start_node(&lab);
    lab.ok("send-message 1 apple");
    lab.ok("set-tags 1 zone=b --persist");
    kill(node);

    let _node = start_node(&lab);
    assert_eq!(lab.json("list-members")["members"][0]["tags"]["zone"], "b");
    assert_eq!(texts(&lab, "1 all"), ["apple"]);
}

#[test]
fn interval_is_bounded_and_needs_a_directory() {
    let lab = lab();
    for (options, advice) in [
        ("--commit-interval 1s", "--data-dir"),
        ("--data-dir data --commit-interval 61s", "60s"),
        ("--data-dir data --commit-interval 5", "off"),
    ] {
        let error = lab.run(&command_line(&lab, 1, options)).fails_usage(options);
        assert!(error.contains(advice), "{error}");
    }
    start(&lab, 1, "--commit-interval off");
}

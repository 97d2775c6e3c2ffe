//! `follow-messages` with a consumer that falls more than a retention behind.

use std::fs::{self, File};

use rustix::process::Signal;

use crate::follow::{Background, parse};
use crate::harness::{Lab, Lines, finish};

/// The messages of one import, whose 24 MB are four times the retention.
const COUNT: usize = 6_000;
pub(crate) const RETENTION: &str = "--limit messages-max=1500";

/// Sends the lines in bursts, so that even a follower on a busy machine can read each in time.
pub(crate) fn import(lab: &Lab) -> usize {
    let path = lab.directory().join("burst");
    fs::write(&path, format!("{}\n", "x".repeat(4_000)).repeat(200)).unwrap();
    for _ in 0..COUNT / 200 {
        let mut send = lab.command("send-message 1 - --json");
        finish(send.stdin(File::open(&path).unwrap()).spawn().unwrap()).ok("send-message");
    }
    COUNT
}

/// Returns the event and the id of the next line.
fn next(lines: &mut Lines) -> (String, String) {
    let line = parse(&lines.next("an event"));
    let field = |name| line[name].as_str().unwrap_or_default().to_owned();
    (field("event"), field("id"))
}

#[test]
fn stalled_consumer_loses_nothing() {
    let lab = Lab::new();
    lab.start(&format!("circular -n 1 {RETENTION}"));
    let mut follower = Background::follow(&lab, "1 --spool-dir .");
    let count = import(&lab);

    let mut lines = follower.lines();
    for number in 1..=count {
        assert_eq!(next(&mut lines).1, format!("1.{number}"));
    }
    assert_eq!(follower.end(Signal::TERM), Some(0));
}

#[test]
#[ignore = "slow"]
fn stalled_consumer_loses_nothing_beside_a_history_without_room() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let options = format!("1 --data-dir data --history-bytes-max 0 --events off {RETENTION}");
    let node = Background::node(&lab, 1, &options);
    let mut follower = Background::follow(&lab, "1 --spool-dir .");
    let count = import(&lab);

    let mut lines = follower.lines();
    for _ in 0..count {
        assert_eq!(next(&mut lines).0, "delivered");
    }
    for command in [follower, node] {
        command.end(Signal::KILL);
    }
}

/// The command must find the node again while its spool is still full.
#[test]
#[ignore = "slow"]
fn cut_off_overtakes_the_spool_which_continues_after_a_restart() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let start = |incarnation: u32| {
        let options = format!("1 --incarnation {incarnation} --data-dir data --events off");
        Background::node(&lab, 1, &format!("{options} {RETENTION}"))
    };
    let node = start(1);
    let mut follower = Background::follow(&lab, "1 --connectivity --spool-dir .");
    let before = import(&lab);

    assert_eq!(node.end(Signal::TERM), Some(0));
    let node = start(2);
    follower.stderr.until("the reconnect", |line| line.contains("again"));
    let after = import(&lab);

    let mut lines = follower.lines();
    let (mut delivered, mut cut_off_at) = (0, None);
    while delivered < before + after {
        match &*next(&mut lines).0 {
            "delivered" => delivered += 1,
            "cut_off" => cut_off_at = Some(delivered),
            event => assert_eq!(event, "caught_up"),
        }
    }
    assert!(cut_off_at.is_some_and(|at| at < before / 2), "{cut_off_at:?}");
    for command in [follower, node] {
        command.end(Signal::KILL);
    }
}

#[test]
#[ignore = "slow"]
fn without_room_it_gets_a_gap_and_says_why() {
    let lab = Lab::new();
    lab.start(&format!("circular -n 1 {RETENTION}"));
    let missing = lab.directory().join("missing");
    lab.run("follow-messages 1 --spool-dir missing").fails_usage("no directory");
    fs::create_dir(&missing).unwrap();

    let cases = [
        ("--spool-dir . --spool-bytes-max 2MiB", Some("spool-bytes-max")),
        ("--spool-dir missing", Some("spool-dir")),
        ("--spool-bytes-max 0", None),
    ];
    let followers =
        cases.map(|(options, why)| (Background::follow(&lab, &format!("1 {options}")), why));
    fs::remove_dir(&missing).unwrap();
    import(&lab);

    for (mut follower, why) in followers {
        let mut lines = follower.lines();
        while next(&mut lines).0 != "gap" {}
        if let Some(why) = why {
            follower.stderr.until("the warning", |line| line.contains(why));
        }
        follower.end(Signal::KILL);
    }
}

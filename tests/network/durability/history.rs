//! The history on disk, through the commands and the library. Memory holds 100 messages.

use std::assert_matches;
use std::fs;
use std::ops::RangeInclusive;
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_node::{Builder, Cursor, Handle, Item, Key, Limits, NodeId, StartAt};
use rustix::process::Signal;
use serde_json::Value;

use super::directories::snapshot;
use super::{addr, command_line, lab, start, texts};
use crate::follow::{Background, parse};
use crate::harness::{Lab, TEST_TIMEOUT, finish, wait_for};

const SMALL: &str = "--events off --limit messages-max=100";

/// Runs `follow-messages` until it has `count` messages, and returns its events.
fn follow(lab: &Lab, options: &str, count: usize) -> Vec<Value> {
    let lines = lab.ok(&format!("follow-messages {options} --json --count {count} --timeout 60s"));
    lines.lines().map(parse).collect()
}

/// Returns the sequence number of each message, and 0 for a gap.
fn numbers(events: &[Value]) -> Vec<u64> {
    let number = |id: &str| id.split(['.', '@']).nth(1).unwrap().parse().unwrap();
    events.iter().map(|event| event["id"].as_str().map_or(0, number)).collect()
}

fn all(numbers: RangeInclusive<u64>) -> Vec<u64> {
    numbers.collect()
}

fn history(lab: &Lab) -> Value {
    lab.json("status")["networks"][0]["histories"][0].take()
}

#[test]
fn a_cursor_goes_on_from_disk_after_a_crash() {
    let lab = lab();
    let node = start(&lab, 1, &format!("1 --data-dir data {SMALL}"));
    lab.send_many(1, 1);
    follow(&lab, "1 --cursor c", 1);
    lab.send_many(1, 2_999);
    assert_eq!(numbers(&follow(&lab, "1 --cursor c", 999)), all(2..=1_000));
    drop(node);

    let _node = start(&lab, 1, &format!("1 --data-dir data {SMALL}"));
    assert_eq!(numbers(&follow(&lab, "1 --cursor c", 2_000)), all(1_001..=3_000));
    // Without a cursor, a follower begins with memory.
    assert_eq!(numbers(&follow(&lab, "1", 100)), [vec![0], all(2_901..=3_000)].concat());
}

/// Each start of the node is another sender, and memory has only the end of the last.
#[test]
fn start_and_new_cursors_read_the_history_and_other_followers_get_one_gap() {
    let lab = lab();
    for _ in 0..3 {
        let node = start(&lab, 1, &format!("1 --data-dir data {SMALL}"));
        lab.send_many(1, 150);
        node.stop();
    }

    let _node = start(&lab, 1, &format!("1 --data-dir data {SMALL}"));
    for options in ["1 --from start", "1 --cursor c"] {
        assert_eq!(numbers(&follow(&lab, options, 450)), all(1..=150).repeat(3), "{options}");
    }

    let events = follow(&lab, "1", 100);
    assert_eq!(numbers(&events), [vec![0], all(51..=150)].concat());
    assert_eq!(events[0]["unnamed"], true);
}

#[test]
fn replays_from_a_time_and_reports_what_the_limit_has_dropped() {
    let lab = lab();
    let options = format!("1 --data-dir data {SMALL}");
    let node = start(&lab, 1, &format!("{options} --history-bytes-max 200KiB"));
    lab.send_many(1, 300);
    lab.send_many(1, 300);

    let events = follow(&lab, "1 --from 1h", 600);
    assert_eq!(numbers(&events), all(1..=600));
    let from = events[300]["sent_at"].as_str().unwrap();
    assert_eq!(numbers(&follow(&lab, &format!("1 --from {from} --cursor c"), 10)), all(301..=310));
    assert_eq!(numbers(&follow(&lab, "1 --cursor c", 290)), all(311..=600));
    lab.run("follow-messages 1 --from 2999-01-01").fails_usage("a time in the future");

    // The directory remembers the limit.
    node.stop();
    let mut node = start(&lab, 1, &options);
    node.log.until("the limit", |line| line.contains("200.0 KiB"));
    lab.send_many(1, 6_000);
    assert!(history(&lab)["bytes"].as_u64().unwrap() <= 210 << 10);
    assert_eq!(follow(&lab, "1 --from 1h", 1)[0]["event"], "gap");
}

#[test]
fn a_message_that_is_only_on_disk_is_found_by_its_id() {
    let (lab, other_host) = (lab(), lab());
    fs::copy(lab.directory().join("my.key"), other_host.directory().join("my.key")).unwrap();
    let options = format!("--data-dir data --timing discovery-time=100ms {SMALL}");
    let _first = start(&lab, 1, &format!("1 {options}"));
    let _second = start(&other_host, 1, &format!("2 --join {} {options}", addr(&lab, 1)));
    let id = lab.ok("send-message 1 order --replicas 1 --timeout 60s");
    let id = id.trim();
    lab.send_many(1, 300);
    other_host.ok("follow-messages 2 --from 1h --count 301 --timeout 60s");

    let is_evicted = || lab.run(&format!("trace-message {id}")).stderr.contains("history of 2");
    wait_for("both nodes to have it only on disk", is_evicted);
    assert_eq!(texts(&other_host, &format!("2 --id {id}")), ["order"]);
    assert_eq!(lab.ok(&format!("get-messages 1 --id {id} --output -")), "order");
    assert!(lab.ok(&format!("wait-message {id} --timeout 60s")).contains("2 of 2"));
}

#[test]
fn a_limit_needs_a_unit_unless_it_is_zero() {
    let lab = lab();
    let line = command_line(&lab, 1, "1 --data-dir data");
    lab.run(&format!("{line} --history-bytes-max 20")).fails_usage("the flag");
    let node = lab.command(&line).env("GOSSIP_HISTORY_BYTES_MAX", "20").spawn().unwrap();
    finish(node).fails_usage("the variable");
    assert!(!lab.directory().join("data").exists());

    for limit in ["0", "20B"] {
        start(&lab, 1, &format!("1 --data-dir data --history-bytes-max {limit}")).stop();
    }
}

#[test]
fn a_host_that_was_down_or_is_new_fetches_the_history() {
    let lab = lab();
    let options = |host| format!("{host} --data-dir data{host} --join {} {SMALL}", addr(&lab, 1));
    let first = start(&lab, 1, &options(1));
    let second = start(&lab, 2, &options(2));
    lab.ok("send-message 1 first --replicas 1 --timeout 60s");
    follow(&lab, "2 --cursor c", 1);
    second.stop();
    lab.send_many(1, 1_999);

    let _second = start(&lab, 2, &options(2));
    assert_eq!(numbers(&follow(&lab, "2 --cursor c", 1_999)), all(2..=2_000));

    let _third = start(&lab, 3, &options(3));
    lab.ok("check-node 3 --history --timeout 60s");
    drop((first, _second));
    assert_eq!(numbers(&follow(&lab, "3 --from 1h", 2_000)), all(1..=2_000));
}

/// All messages are in one file of the first node, so its catalogue cannot tell what fits.
#[test]
fn a_low_limit_is_reported_and_the_history_grows_back_when_it_is_raised() {
    let lab = lab();
    let options = |host| format!("{host} --data-dir data{host} --join {} {SMALL}", addr(&lab, 1));
    let _first = start(&lab, 1, &options(1));
    lab.send_many(1, 6_000);
    let of_second = || {
        lab.ok("check-node 2 --history --timeout 60s");
        let mut status = lab.json("status");
        let histories = status["networks"][0]["histories"].as_array_mut().unwrap();
        histories.iter_mut().find(|it| it["node"] == 2).unwrap().take()
    };

    let second = start(&lab, 2, &format!("{} --history-bytes-max 200KiB", options(2)));
    let short = of_second();
    let count = |name: &str| short[name].as_u64().unwrap();
    assert!(count("excluded_count") > 0 && count("message_count") < 6_000, "{short}");
    assert_eq!(count("unobtainable_count"), 0);

    second.stop();
    let _second = start(&lab, 2, &format!("{} --history-bytes-max 1GiB", options(2)));
    assert_eq!(of_second()["message_count"], 6_000);
    assert_eq!(numbers(&follow(&lab, "2 --from 1h", 6_000)), all(1..=6_000));
}

#[test]
fn damaged_history_is_fetched_again() {
    let lab = lab();
    let options = |host| format!("{host} --data-dir data{host} --join {} {SMALL}", addr(&lab, 1));
    let _first = start(&lab, 1, &options(1));
    let second = start(&lab, 2, &options(2));
    lab.ok("send-message 1 apple --replicas 1 --timeout 60s");
    lab.send_many(1, 999);
    follow(&lab, "2 --from 1h", 1_000);
    second.stop();

    for (path, mut bytes) in snapshot(&lab.directory().join("data2")) {
        if let Some(index) = memchr::memmem::find(&bytes, b"apple") {
            bytes[index] = b'A';
            fs::write(path, bytes).unwrap();
        }
    }
    let _second = start(&lab, 2, &options(2));
    let events = follow(&lab, "2 --from 1h", 1_000);
    assert_eq!((numbers(&events), &events[0]["text"]), (all(1..=1_000), &"apple".into()));
}

/// The copy's database is newer than its segments, by more than memory holds.
#[test]
fn peers_fill_the_hole_in_a_copy_of_a_running_node() {
    let lab = lab();
    let options = |host, dir| format!("{host} --data-dir {dir} --join {} {SMALL}", addr(&lab, 1));
    let [data, backup] = ["data2", "backup"].map(|name| lab.directory().join(name));
    let _first = start(&lab, 1, &options(1, "data1"));
    let second = start(&lab, 2, &options(2, "data2"));
    lab.ok("send-message 2 apple --replicas 1 --timeout 60s");
    fs::create_dir_all(backup.join("log")).unwrap();
    for (path, bytes) in snapshot(&data.join("log")) {
        fs::write(backup.join("log").join(path.file_name().unwrap()), bytes).unwrap();
    }

    lab.send_many(2, 499);
    follow(&lab, "1 --from 1h", 500);
    second.stop();
    for name in ["gossip.redb", "gossip-format-2"] {
        fs::copy(data.join(name), backup.join(name)).unwrap();
    }

    let mut second = start(&lab, 2, &options(2, "backup"));
    second.log.until("the report", |line| line.contains(" ERROR "));
    assert_eq!(numbers(&follow(&lab, "2 --from 1h", 500)), all(1..=500));
}

#[test]
fn a_start_reports_lost_messages_and_keeps_the_others() {
    let lab = lab();
    let node = start(&lab, 1, "1 --data-dir data");
    lab.ok("send-message 1 red --topic colour --retain");
    node.stop();
    let node = start(&lab, 1, "1 --data-dir data");
    lab.ok("send-message 1 apple");
    drop(node);
    let (newest, _) = snapshot(&lab.directory().join("data/log")).pop_last().unwrap();
    fs::remove_file(newest).unwrap();

    for is_reported in [true, false] {
        let mut node = start(&lab, 1, "1 --data-dir data");
        assert_eq!(node.log.so_far().iter().any(|line| line.contains(" ERROR ")), is_reported);
        assert_eq!(texts(&lab, "1 all"), ["red"]);
    }
}

#[test]
fn retention_age_removes_messages_from_the_disk_of_an_idle_node() {
    let lab = lab();
    let _node = start(&lab, 1, "1 --data-dir data --retention-age 500ms");
    lab.ok("send-message 1 apple");
    let log = lab.directory().join("data/log");
    wait_for("the segment to be dropped", || fs::read_dir(&log).unwrap().count() == 0);
}

/// The handler never succeeds. Only a node with room in its history still has the messages afterwards.
#[test]
fn a_stuck_follower_shows_its_lag_and_its_stop_names_any_loss() {
    let no_room = "--data-dir data --history-bytes-max 0";
    for (options, code) in [("--data-dir data", 0), (no_room, 1), ("", 1)] {
        let lab = lab();
        let _node = start(&lab, 1, &format!("1 {options} {SMALL}"));
        let follower = Background::follow(&lab, "1 --topic orders --cursor c --exec false");
        lab.ok("send-message 1 order --topic orders");
        let lag = |status: &Value| status["networks"][0]["followed_nodes"][0]["lags"][0].clone();
        lab.until("status", |it| {
            lag(it)["lag_messages"] == 1 && lag(it)["lag_us"].as_u64() > Some(0)
        });
        assert_eq!(lag(&lab.json("status"))["topic"], "orders");

        // The history drops whole segments.
        lab.send_many(1, if options == no_room { 5_000 } else { 300 });
        assert_eq!(follower.end(Signal::TERM), Some(code), "{options}");
    }
}

fn embedded(lab: &Lab) -> Handle {
    let limits = Limits { messages_max: 100, ..Limits::default() };
    let builder = Builder::new(Key([1; 32])).listen(([127, 0, 0, 1], 0).into()).limits(limits);
    builder.number(NodeId(1)).data_dir(lab.directory().join("data")).spawn().unwrap()
}

fn payload(item: Item) -> Vec<u8> {
    let Item::Message(message) = item else { panic!("{item:?}") };
    message.payload
}

#[test]
fn only_a_subscription_without_a_start_leaves_out_the_history() {
    let lab = Lab::new();
    let node = embedded(&lab);
    let mut ids = Vec::new();
    node.send_all("", &[b"order"; 300], &mut ids).unwrap();
    node.shutdown().unwrap();
    drop(node);

    let node = embedded(&lab);
    for start in [StartAt::Beginning, StartAt::Cursor(Cursor::default())] {
        let first = node.subscribe_from(None, start).unwrap().recv_timeout(TEST_TIMEOUT).unwrap();
        assert_matches!(first, Item::Message(message) if message.id == ids[0]);
    }
    let first = node.subscribe("").unwrap().recv_timeout(TEST_TIMEOUT).unwrap();
    assert_matches!(first, Item::Gap(gap) if gap.count() == 200);
}

#[test]
fn a_slow_subscription_and_a_replay_read_everything_even_after_the_stop() {
    let lab = Lab::new();
    let node = embedded(&lab);
    let began = clock::now().wall - Duration::from_secs(1);
    let slow = node.subscribe("").unwrap();
    let sent =
        Vec::from_iter((1..=5_000).map(|number: usize| vec![number as u8; 1 + number % 3_000]));
    node.send_all("", &sent, &mut Vec::new()).unwrap();

    let replay = node.subscribe_from(None, StartAt::Time(began)).unwrap();
    let next = || payload(slow.recv_timeout(TEST_TIMEOUT).unwrap());
    assert!(std::iter::repeat_with(next).take(sent.len()).eq(sent.iter().cloned()));
    node.shutdown().unwrap();
    assert!(replay.map(payload).eq(sent));
}

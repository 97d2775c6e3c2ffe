//! What an operator sees of a consumer, and the commands that change it.

use std::fs::File;

use serde_json::{Value, json};

use super::{
    Hold, Worker, expect_runs, lab, node, node_with, printed, runs, send, until_listed,
    until_workers,
};
use crate::follow::{followed, send_numbers};
use crate::harness::{Lab, TEST_TIMEOUT, wait_for, wait_until};

/// The value of a series of `billing`, if the node exports it.
fn metric(lab: &Lab, name: &str) -> Option<f64> {
    let response = minreq::get(format!("http://{}/metrics", lab.spare_addr(1))).send().unwrap();
    let is_wanted = |line: &&str| line.starts_with(name) && line.contains(r#"consumer="billing""#);
    let line = response.as_str().unwrap().lines().find(is_wanted)?;
    Some(line.rsplit_once(' ').unwrap().1.parse().unwrap())
}

#[track_caller]
fn until_lag_seconds(lab: &Lab, condition: impl Fn(f64) -> bool) {
    wait_until("the lag in the metrics", TEST_TIMEOUT, || {
        let lag = metric(lab, "gossip_consumer_lag_seconds");
        if lag.is_some_and(&condition) { Ok(()) } else { Err(format!("{lag:?}")) }
    });
}

/// The number of messages that waited before and after a change.
fn waiting(change: &Value) -> [Option<u64>; 2] {
    ["lag_before", "lag_after"].map(|when| change[when]["lag_messages"].as_u64())
}

/// The node that is asked has never had a worker.
#[test]
fn only_its_own_topic_is_the_lag_of_a_consumer_without_workers() {
    let lab = lab();
    let metrics = format!("--metrics {}", lab.spare_addr(1));
    let _nodes = [node(&lab, 1), node_with(&lab, 2, &metrics)];
    assert_eq!(lab.json("list-consumers")["consumers"], json!([]));
    send(&lab, 1..=1);
    assert_eq!(printed(&lab, 1, "--count 1"), [1]);

    send_numbers(&lab, "1 --topic logs --replicas 1", 1..=50);
    let idle = until_listed(&lab, 2, |it| it["workers"] == json!([]) && it["lag_messages"] == 0);
    assert_eq!((&idle["name"], &idle["topic"]), (&json!("billing"), &json!("orders")));
    assert_eq!((&idle["lag_us"], &idle["oldest_id"]), (&json!(0), &Value::Null));
    until_lag_seconds(&lab, |lag| lag == 0.0);
    assert_eq!(metric(&lab, "gossip_consumer_workers"), Some(0.0));

    send_numbers(&lab, "1 --topic orders --replicas 1", 2..=4);
    send_numbers(&lab, "1 --topic logs --replicas 1", 1..=50);
    let behind = until_listed(&lab, 2, |it| it["lag_messages"] == 3);
    assert_eq!(behind["oldest_id"], followed(&lab, "1 --topic orders -n 2")[1]["id"]);
    assert!(behind["lag_us"].as_u64() > Some(0), "{behind}");
    assert_eq!((&behind["lag_gaps"], &behind["lag_is_lower_bound"]), (&json!(0), &json!(false)));
    until_lag_seconds(&lab, |lag| lag > 0.0);
}

#[test]
fn skip_frees_a_worker_from_a_poison_message() {
    let lab = lab();
    let _node = node(&lab, 1);
    for order in [2, 4] {
        File::create(lab.directory().join(format!("poison-{order}"))).unwrap();
    }
    send(&lab, 1..=5);
    let worker = Worker::start(&lab, 'a', 1);
    let until_retried = |run: &str| {
        wait_for("a second attempt", || runs(&lab).iter().filter(|it| *it == run).count() > 1);
    };

    until_retried("a2");
    let stuck = until_listed(&lab, 1, |it| it["lag_messages"] == 4);
    let id = stuck["oldest_id"].as_str().unwrap();
    assert!(id.starts_with("1.2@"), "{stuck}");
    lab.ok(&format!("skip-message {id} --consumer billing"));

    // People leave out the incarnation.
    until_retried("a4");
    lab.ok("skip-message 1.4 --consumer billing");
    until_listed(&lab, 1, |it| it["lag_messages"] == 0);
    let mut handled = runs(&lab);
    handled.dedup();
    assert_eq!(handled, ["a1", "a2", "a3", "a4", "a5"]);

    for refused in ["1.1 --consumer billing", "7.1 --consumer billing", "1.5 --consumer other"] {
        lab.fails(&format!("skip-message {refused}"));
    }
    worker.stop();
}

#[test]
fn reset_moves_a_running_worker() {
    let lab = lab();
    let _node = node(&lab, 1);
    let worker = Worker::start(&lab, 'a', 1);

    let hold = Hold::at(&lab, 4);
    send(&lab, 1..=5);
    expect_runs(&lab, &[('a', 1..=4)]);
    assert_eq!(waiting(&lab.json("reset-consumer billing --to start")), [Some(2), Some(5)]);
    drop(hold);
    expect_runs(&lab, &[('a', 1..=4), ('a', 1..=5)]);

    let hold = Hold::at(&lab, 6);
    send(&lab, 6..=8);
    expect_runs(&lab, &[('a', 1..=4), ('a', 1..=6)]);
    assert_eq!(waiting(&lab.json("reset-consumer billing --to now")), [Some(3), Some(0)]);
    send(&lab, 9..=9);
    drop(hold);
    expect_runs(&lab, &[('a', 1..=4), ('a', 1..=6), ('a', 9..=9)]);

    lab.fails("reset-consumer other --to start");
    worker.stop();
}

#[test]
#[ignore = "slow"]
fn reset_through_another_node_reaches_an_idle_worker() {
    let lab = lab();
    let _nodes = [node(&lab, 1), node(&lab, 2)];
    let worker = Worker::start(&lab, 'a', 1);
    send(&lab, 1..=3);
    expect_runs(&lab, &[('a', 1..=3)]);
    until_listed(&lab, 2, |it| it["lag_messages"] == 0);

    lab.ok("reset-consumer billing --to 1h --via 2");
    expect_runs(&lab, &[('a', 1..=3), ('a', 1..=3)]);
    worker.stop();
}

#[test]
fn reset_outlasts_a_crash_of_the_only_node() {
    let lab = lab();
    let first = node(&lab, 1);
    send(&lab, 1..=2);
    assert!(printed(&lab, 1, "--from now --until now").is_empty());
    // This takes the consumer to the disk.
    send(&lab, 3..=3);

    lab.ok("reset-consumer billing --to start");
    drop(first);

    let _second = node(&lab, 1);
    assert_eq!(printed(&lab, 1, "--until now"), [1, 2, 3]);
}

#[test]
fn consumer_can_be_removed_only_without_workers() {
    let lab = lab();
    let _nodes = [node(&lab, 1), node(&lab, 2)];
    let worker = Worker::start(&lab, 'a', 1);
    send(&lab, 1..=2);
    expect_runs(&lab, &[('a', 1..=2)]);
    until_workers(&lab, 2, &[1]);
    for via in [1, 2] {
        lab.fails(&format!("remove-consumer billing --via {via}"));
    }

    worker.stop();
    until_workers(&lab, 2, &[]);
    lab.ok("remove-consumer billing --via 2");
    until_listed(&lab, 1, Value::is_null);
    lab.fails("remove-consumer billing");

    // Nothing is left of its position.
    assert_eq!(printed(&lab, 1, "--until now"), [1, 2]);
}

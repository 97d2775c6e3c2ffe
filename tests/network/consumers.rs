//! Named consumers: `follow-messages --consumer`, and which of several workers gets the messages.
//!
//! All tests use the consumer `billing`, whose *orders* are numbers on the topic `orders`. Those of
//! the HTTP API are beside its other tests, and `hosts::chaos::consumers` has faults of whole hosts.

use std::fs::{self, File};
use std::ops::RangeInclusive;
use std::process::Child;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;

use crate::durability::{NodeProcess, addr, lab, start};
use crate::follow::{followed, parse, send_numbers, texts};
use crate::harness::{Lab, Lines, TEST_TIMEOUT, finish, pause, signal, wait_until};

mod operating;
mod reserved;

const BILLING: &str = "--topic orders --consumer billing";
/// Longer than a worker's lease.
const LONG_TIME: Duration = Duration::from_secs(13);

/// Logs each run. It waits while there is a file `hold-ORDER`, and fails if there is `poison-ORDER`.
const HANDLER: &str = r#"order=$(cat)
    echo "$WORKER$order" >> runs
    while [ -e "hold-$order" ]; do sleep 0.02; done
    [ ! -e "poison-$order" ]"#;

/// A worker with [`HANDLER`], which is killed on drop.
struct Worker {
    child: Child,
    stderr: Lines,
}

impl Worker {
    /// `name` marks its runs in the log.
    fn start(lab: &Lab, name: char, node: u16) -> Self {
        let mut command = lab.command(&format!("follow-messages {node} {BILLING} --exec"));
        let mut child = command.arg(HANDLER).env("WORKER", name.to_string()).spawn().unwrap();
        let stderr = Lines::of(child.stderr.take().unwrap());
        Self { child, stderr }
    }

    fn signal(&self, kind: Signal) {
        signal(self.child.id().try_into().unwrap(), kind);
    }

    /// Waits until the worker and its handler have gone, and returns the exit code.
    fn finish(mut self) -> Option<i32> {
        self.stderr.rest();
        self.child.wait().unwrap().code()
    }

    #[track_caller]
    fn stop(self) {
        self.signal(Signal::TERM);
        assert_eq!(self.finish(), Some(0));
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Makes the handler wait at an order, until this is dropped.
struct Hold<'a>(&'a Lab, u32);

impl<'a> Hold<'a> {
    fn at(lab: &'a Lab, order: u32) -> Self {
        File::create(lab.directory().join(format!("hold-{order}"))).unwrap();
        Self(lab, order)
    }
}

impl Drop for Hold<'_> {
    fn drop(&mut self) {
        fs::remove_file(self.0.directory().join(format!("hold-{}", self.1))).unwrap();
    }
}

/// Starts a node whose seed is node 1, and waits until it has caught up.
fn node_with(lab: &Lab, number: u16, options: &str) -> NodeProcess {
    let common = format!("--join {} --timing discovery-time=100ms", addr(lab, 1));
    let node = start(lab, number, &format!("{number} {common} {options}"));
    lab.ok(&format!("check-node {number} --caught-up --timeout 60s"));
    node
}

/// The same, with a data directory.
fn node(lab: &Lab, number: u16) -> NodeProcess {
    node_with(lab, number, &format!("--data-dir data{number}"))
}

fn send(lab: &Lab, orders: RangeInclusive<u32>) {
    send_numbers(lab, "1 --topic orders", orders);
}

/// Waits until the entry of `billing` in a node's listing satisfies `condition`, and returns it.
#[track_caller]
fn until_listed(lab: &Lab, via: u16, condition: impl Fn(&Value) -> bool) -> Value {
    let list = format!("list-consumers --via {via}");
    lab.until(&list, |it| condition(&it["consumers"][0]))["consumers"][0].clone()
}

/// Waits until a node lists workers on these nodes, of which only the first is active.
#[track_caller]
fn until_workers(lab: &Lab, via: u16, nodes: &[u16]) {
    until_listed(lab, via, |consumer| {
        let Some(workers) = consumer["workers"].as_array() else { return false };
        let states = std::iter::once("active").chain(std::iter::repeat("standby"));
        let mut pairs = workers.iter().zip(nodes.iter().zip(states));
        workers.len() == nodes.len()
            && pairs.all(|(it, (node, state))| it["node"] == *node && it["state"] == state)
    });
}

/// Starts worker `a` on node 1, and then `b` as its standby.
fn two_workers(lab: &Lab, standby_node: u16) -> (Worker, Worker) {
    let mut active = Worker::start(lab, 'a', 1);
    active.stderr.until("the first worker to begin", |line| line.contains("following"));
    until_workers(lab, standby_node, &[1]);

    let standby = Worker::start(lab, 'b', standby_node);
    until_workers(lab, 1, &[1, standby_node]);
    (active, standby)
}

/// The runs so far, such as `a1` for that of worker `a` with order 1.
fn runs(lab: &Lab) -> Vec<String> {
    let log = fs::read_to_string(lab.directory().join("runs")).unwrap_or_default();
    log.lines().map(str::to_owned).collect()
}

/// Waits for as many runs as expected, and asserts that they are exactly these.
#[track_caller]
fn expect_runs(lab: &Lab, shifts: &[(char, RangeInclusive<u32>)]) {
    let of_shift = |(worker, orders): (char, RangeInclusive<u32>)| {
        orders.map(move |order| format!("{worker}{order}"))
    };
    let expected = Vec::from_iter(shifts.iter().cloned().flat_map(of_shift));

    wait_until(&format!("the runs {expected:?}"), TEST_TIMEOUT, || {
        let runs = runs(lab);
        if runs.len() >= expected.len() { Ok(()) } else { Err(format!("{runs:?}")) }
    });
    assert_eq!(runs(lab), expected);
}

/// Runs a worker that prints to a pipe until it exits, and returns its orders.
#[track_caller]
fn printed(lab: &Lab, node: u16, options: &str) -> Vec<u32> {
    let items = followed(lab, &format!("{node} {BILLING} {options}"));
    texts(&items).iter().map(|text| text.parse().expect(text)).collect()
}

#[test]
fn one_worker_is_active_and_a_clean_hand_over_repeats_nothing() {
    let lab = lab();
    let _nodes = [node(&lab, 1), node(&lab, 2)];
    let (mut active, standby) = two_workers(&lab, 2);

    let hold = Hold::at(&lab, 10);
    send(&lab, 1..=20);
    expect_runs(&lab, &[('a', 1..=10)]);
    active.stderr.forget();
    active.signal(Signal::TERM);
    active.stderr.until("the stop to wait for the handler", |line| line.contains("waiting"));
    drop(hold);
    assert_eq!(active.finish(), Some(0));

    expect_runs(&lab, &[('a', 1..=10), ('b', 11..=20)]);
    until_workers(&lab, 1, &[2]);
    standby.stop();
}

fn kill_active_worker(lab: &Lab, standby_node: u16) {
    let (active, standby) = two_workers(lab, standby_node);

    let hold = Hold::at(lab, 10);
    send(lab, 1..=20);
    expect_runs(lab, &[('a', 1..=10)]);
    active.signal(Signal::KILL);
    assert_eq!(active.finish(), None);
    drop(hold);

    expect_runs(lab, &[('a', 1..=10), ('b', 10..=20)]);
    standby.stop();
}

#[test]
fn killed_worker_repeats_only_its_running_order() {
    let lab = lab();
    let _node = node(&lab, 1);
    kill_active_worker(&lab, 1);
}

#[test]
#[ignore = "slow"]
fn killed_worker_repeats_only_its_running_order_on_another_node() {
    let lab = lab();
    let _nodes = [node(&lab, 1), node(&lab, 2)];
    kill_active_worker(&lab, 2);
}

#[test]
#[ignore = "slow"]
fn handler_that_is_slower_than_the_lease_keeps_its_place() {
    let lab = lab();
    let _nodes = [node(&lab, 1), node(&lab, 2)];
    let (active, standby) = two_workers(&lab, 2);

    let hold = Hold::at(&lab, 1);
    send(&lab, 1..=3);
    expect_runs(&lab, &[('a', 1..=1)]);
    pause(LONG_TIME);
    drop(hold);

    expect_runs(&lab, &[('a', 1..=3)]);
    until_workers(&lab, 2, &[1, 2]);
    standby.stop();
    active.stop();
}

/// The suspended worker has read orders 4 to 6 already.
#[test]
#[ignore = "slow"]
fn suspended_worker_loses_its_place_and_runs_no_further_handler() {
    let lab = lab();
    let _nodes = [node(&lab, 1), node(&lab, 2)];
    send(&lab, 1..=6);
    let hold = Hold::at(&lab, 3);
    let (suspended, successor) = two_workers(&lab, 2);

    expect_runs(&lab, &[('a', 1..=3)]);
    suspended.signal(Signal::STOP);
    drop(hold);
    expect_runs(&lab, &[('a', 1..=3), ('b', 3..=6)]);

    suspended.signal(Signal::CONT);
    until_workers(&lab, 2, &[2, 1]);
    send(&lab, 7..=8);
    expect_runs(&lab, &[('a', 1..=3), ('b', 3..=8)]);

    // It has become an ordinary standby.
    successor.stop();
    send(&lab, 9..=9);
    expect_runs(&lab, &[('a', 1..=3), ('b', 3..=8), ('a', 9..=9)]);
    suspended.stop();
}

/// Ends the node once during a run of the handler, and once after the last order.
fn restart_node_under_lone_worker(kind: Signal) {
    let lab = lab();
    let end = |node: NodeProcess| {
        signal(node.pid(), kind);
        node.finish();
    };
    let first = node(&lab, 1);
    let worker = Worker::start(&lab, 'a', 1);
    until_workers(&lab, 1, &[1]);

    let hold = Hold::at(&lab, 5);
    send(&lab, 1..=10);
    expect_runs(&lab, &[('a', 1..=5)]);
    end(first);
    drop(hold);

    let second = node(&lab, 1);
    expect_runs(&lab, &[('a', 1..=10)]);
    end(second);

    let _third = node(&lab, 1);
    send(&lab, 11..=12);
    expect_runs(&lab, &[('a', 1..=12)]);
    worker.stop();
}

#[test]
#[ignore = "slow"]
fn restart_of_the_node_repeats_nothing() {
    restart_node_under_lone_worker(Signal::TERM);
}

#[test]
fn crash_of_the_node_repeats_nothing() {
    restart_node_under_lone_worker(Signal::KILL);
}

/// No later send takes the consumer to the disk, and the worker returns before its node has caught up.
#[test]
#[ignore = "slow"]
fn crash_of_the_node_repeats_nothing_of_a_new_consumer() {
    let lab = lab();
    let first = node(&lab, 1);
    send(&lab, 1..=4);

    let hold = Hold::at(&lab, 3);
    let worker = Worker::start(&lab, 'a', 1);
    expect_runs(&lab, &[('a', 1..=3)]);
    drop(first);
    drop(hold);

    let options = "--data-dir data1 --timing discovery-time=3s";
    let _second = start(&lab, 1, &format!("1 --join {} {options}", addr(&lab, 1)));
    expect_runs(&lab, &[('a', 1..=4)]);
    worker.stop();
}

/// The worker returns to its node before that has learnt of the consumer again.
#[test]
#[ignore = "slow"]
fn crash_of_a_node_without_a_disk_repeats_nothing() {
    let lab = lab();
    let (seed, first) = (node(&lab, 1), node_with(&lab, 2, ""));
    let mut worker = Worker::start(&lab, 'a', 2);
    until_workers(&lab, 1, &[2]);

    let hold = Hold::at(&lab, 3);
    send(&lab, 1..=4);
    expect_runs(&lab, &[('a', 1..=3)]);
    drop(first);
    signal(seed.pid(), Signal::STOP);
    worker.stderr.forget();
    drop(hold);

    let _second = start(&lab, 2, &format!("2 --join {}", addr(&lab, 1)));
    worker.stderr.until("the worker to wait for its node", |line| line.contains("caught up"));
    signal(seed.pid(), Signal::CONT);
    expect_runs(&lab, &[('a', 1..=4)]);
    worker.stop();
}

#[test]
fn position_outlasts_the_worker_and_a_restart_of_the_only_node() {
    let lab = lab();
    let first = node(&lab, 1);
    send(&lab, 1..=4);
    assert_eq!(printed(&lab, 1, "--count 2"), [1, 2]);
    assert_eq!(first.stop().0, Some(0));

    let _second = node(&lab, 1);
    assert_eq!(printed(&lab, 1, "--until now"), [3, 4]);
}

#[test]
fn printing_workers_continue_each_other() {
    let lab = lab();
    let _node = node(&lab, 1);
    let to_file = |options: &str| {
        let path = lab.directory().join("output");
        let mut command = lab.command(&format!("follow-messages 1 {BILLING} --json {options}"));
        finish(command.stdout(File::create(&path).unwrap()).spawn().unwrap()).ok(options);
        let items = Vec::from_iter(fs::read_to_string(path).unwrap().lines().map(parse));
        texts(&items).join(" ")
    };
    send(&lab, 1..=6);
    lab.ok("send-message 1 --topic logs noise");

    assert_eq!(printed(&lab, 1, "--count 2"), [1, 2]);
    assert_eq!(to_file("--count 2"), "3 4");
    assert_eq!(to_file("--until now"), "5 6");
    assert!(printed(&lab, 1, "--until now").is_empty());

    // Only the first worker's --from counts.
    send(&lab, 7..=1_500);
    assert_eq!(printed(&lab, 1, "--from now --count 1"), [7]);
    assert_eq!(printed(&lab, 1, "--from start --until now"), Vec::from_iter(8..=1_500));
    assert_eq!(to_file("--until now"), "");
}

#[test]
fn lines_that_nobody_has_read_from_the_pipe_come_again() {
    let lab = lab();
    let _node = node(&lab, 1);
    send(&lab, 1..=3);

    let (unread, pipe) = std::io::pipe().unwrap();
    let mut command = lab.command(&format!("follow-messages 1 {BILLING}"));
    let mut child = command.stdout(pipe).spawn().unwrap();
    let stderr = Lines::of(child.stderr.take().unwrap());
    let worker = Worker { child, stderr };
    wait_until("a line in the pipe", TEST_TIMEOUT, || {
        let bytes = rustix::io::ioctl_fionread(&unread).unwrap();
        if bytes > 0 { Ok(()) } else { Err("it is empty".into()) }
    });
    worker.stop();

    assert_eq!(printed(&lab, 1, "--until now"), [1, 2, 3]);
}

#[test]
fn first_worker_creates_the_consumer_at_its_from() {
    let lab = lab();
    let _node = node(&lab, 1);
    send(&lab, 1..=2);
    assert!(printed(&lab, 1, "--from now --until now").is_empty());

    send(&lab, 3..=4);
    assert_eq!(printed(&lab, 1, "--until now"), [3, 4]);
}

#[test]
fn other_topics_and_a_cursor_file_are_refused() {
    let lab = lab();
    let _node = node(&lab, 1);
    send(&lab, 1..=2);
    assert_eq!(printed(&lab, 1, "--count 1"), [1]);

    for options in [
        "--topic logs",
        "--topic-prefix orders",
        "",
        "--topic orders --cursor cursor",
        "--topic orders --from retained",
    ] {
        lab.run(&format!("follow-messages 1 --consumer billing {options}")).fails_usage(options);
    }
    assert!(!lab.directory().join("cursor").exists());
    assert_eq!(printed(&lab, 1, "--until now"), [2]);
}

#[test]
fn position_lasts_without_data_directories_while_any_node_does() {
    let lab = lab();
    let (_first, second) = (node_with(&lab, 1, ""), node_with(&lab, 2, ""));
    send(&lab, 1..=4);
    assert_eq!(printed(&lab, 2, "--count 2"), [1, 2]);
    assert_eq!(second.stop().0, Some(0));

    let _third = node_with(&lab, 3, "");
    assert_eq!(printed(&lab, 3, "--count 2"), [3, 4]);
}

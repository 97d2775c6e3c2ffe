//! `set-value` and `aggregate-network`, on processes and on simulated nodes.
//!
//! In the JSON, `answer` is the value on which the nodes agreed, `exact` is the true value, and
//! `silent` lists the nodes that stopped responding.

use std::process::Child;

use crate::harness::{Lab, Run, finish, signal, wait_for};
use gossip_node::control::{Request, Response};
use gossip_protocol::{AggregationId, NodeId, Origin};
use rustix::process::Signal;
use serde_json::{Value, json};

/// Runs a command line with `--value-from command`.
fn with_values(lab: &Lab, args: &str, command: &str) -> Run {
    lab.run_words(args.split(' ').chain(["--value-from", command]))
}

#[test]
#[ignore = "slow"]
fn processes_agree_on_aggregates() {
    let lab = Lab::new();
    lab.start("full -n 8");
    let text = lab.ok("aggregate-network count");
    assert!(text.starts_with("count 8\n") && text.contains("8 nodes"), "{text}");

    assert!(lab.ok("set-value 3 -17.5").contains("-17.5"));
    assert_eq!(lab.json("set-value 4 9.5")["value"], 9.5);
    // The other six nodes have the value 0, so the average is (9.5 − 17.5) / 8 = −1.
    let json = lab.json("aggregate-network average");
    assert!((json["answer"].as_f64().unwrap() + 1.0).abs() < 1e-4, "{json}");
    assert_eq!((&json["exact"], &json["silent"]), (&json!(-1.0), &json!([])));
    assert_eq!(lab.json("aggregate-network min")["answer"], -17.5);

    // Each node's value is its number, and the numbers 1 to 8 add up to 36.
    let json =
        with_values(&lab, "aggregate-network sum --mixing push-sum --json", "echo $GOSSIP_NODE");
    let json: Value = serde_json::from_str(&json.ok("values from a command")).unwrap();
    assert!((json["answer"].as_f64().unwrap() - 36.0).abs() < 1e-2, "{json}");
    assert_eq!(lab.json("show-network")["nodes"][7]["status"]["value"], 8.0);
}

/// Starts a command, and waits until node 8 has joined node 1's first aggregation.
fn start_aggregation(lab: &Lab, args: &str) -> Child {
    let child = lab.command(args).spawn().unwrap();
    let starter = Origin { node: NodeId(1), incarnation: 1 };
    let request = Request::Aggregation { id: AggregationId { starter, number: 1 }, end: false };
    let mut client = lab.record().client(NodeId(8)).unwrap();
    wait_for("node 8 to take part", || {
        matches!(client.ask(&request).unwrap(), Response::Aggregation(Some(_)))
    });
    child
}

/// Averaging moves value and weight, together called mass, between nodes. A node that crashes takes
/// its part with it, and the output must say so.
#[test]
#[ignore = "slow"]
fn crash_reports_lost_mass() {
    let lab = Lab::new();
    lab.start("full -n 8");
    lab.ok("set-value 1 8");
    // The nodes cannot agree while node 7 is cut off, so the aggregation outlasts the crash.
    lab.ok("partition-network 1-6,8 7");
    let child = start_aggregation(&lab, "aggregate-network average");
    lab.ok("kill-node 8");
    lab.ok("heal-network");
    let text = finish(child).ok("seven nodes continue");
    // The output must state the number of survivors, the exact result, the crashed node and the
    // total weight.
    for value in ["7 nodes", "exact is 1\n", "node 8", " of 8 "] {
        assert!(text.contains(value), "{value}: {text}");
    }
}

/// Node 1 can count only the four nodes on its side of the partition.
#[test]
#[ignore = "slow"]
fn partition_gives_partial_result() {
    let lab = Lab::new();
    // On `full`, every node hears of the aggregation before the partition begins. On `line`, nodes
    // 5 to 8 never do.
    for topology in ["full", "line"] {
        let args = format!(
            "aggregate-network count --simulated {topology} -n 8 --partition 5-8 --rounds 300 --seed 1"
        );
        let run = lab.run(&args);
        assert_eq!(run.code, Some(1), "{run:?}");
        assert!(run.stdout.contains("4 of 8 nodes"), "{run:?}");
        let run = lab.run(&format!("{args} --json"));
        let mut documents = serde_json::Deserializer::from_str(&run.stdout).into_iter();
        let json: serde_json::Value = documents.next().unwrap().unwrap();
        let results = ["answer", "partial_answer", "exact"].map(|key| json[key].as_f64());
        assert_eq!(results, [None, Some(4.0), Some(8.0)], "{json}");
    }
}

#[test]
fn ctrl_c_prints_partial_results() {
    let lab = Lab::new();
    lab.start("full -n 8");
    let child = start_aggregation(&lab, "aggregate-network count --round 1s");
    signal(i32::try_from(child.id()).unwrap(), Signal::INT);
    let run = finish(child);
    assert!(run.code == Some(1) && run.stdout.starts_with("count between "), "{run:?}");
    assert!(run.stderr.contains("interrupted"), "{run:?}");
}

#[test]
#[ignore = "slow"]
fn errors_give_cause_and_advice() {
    let lab = Lab::new();
    lab.start("circular -n 4 --limit aggregations-max=1");
    let failed = with_values(&lab, "aggregate-network sum", "exit 3").fails("a command that fails");
    assert!(failed.contains("node 1") && failed.contains("exit status: 3"), "{failed}");
    let failed = with_values(&lab, "aggregate-network sum", "echo pear").fails("no number");
    assert!(failed.contains("\"pear\""), "{failed}");
    lab.ok("aggregate-network count");
    // The previous aggregation still occupies the only slot.
    let failed = lab.fails("aggregate-network count");
    assert!(failed.contains("aggregations-max"), "{failed}");

    // Too few rounds give only a range of values, and the output must say why.
    let run = lab.run("aggregate-network sum --simulated line -n 50 --rounds 5 --seed 1");
    assert!(run.code == Some(1) && run.stdout.starts_with("sum between "), "{run:?}");
    assert!(run.stderr.contains("5 rounds"), "{run:?}");
    let partitioned = "aggregate-network count --simulated line -n 50 --partition 26-50 --rounds 9";
    let run = lab.run(&format!("{partitioned} --seed 1"));
    assert!([&run.stdout, &run.stderr].iter().all(|it| it.contains("reached 25 nodes")), "{run:?}");
    for args in [
        "set-value 1 pear",
        "set-value 1 1e101",
        "aggregate-network mean",
        "aggregate-network sum --loss 10%",
        "aggregate-network sum --round 9ms",
    ] {
        assert_eq!(lab.run(args).code, Some(2), "{args}");
    }
}

#[test]
fn default_round_lasts_two_rtts() {
    let lab = Lab::new();
    let run = |round| {
        let line = "aggregate-network average --simulated full -n 101 --delay 40ms --seed 1";
        lab.ok(&format!("{line} {round}"))
    };
    assert_eq!(run(""), run("--round 160ms"));
    assert!(run("").contains("theory") && !run("--round 50ms").contains("theory"));
}

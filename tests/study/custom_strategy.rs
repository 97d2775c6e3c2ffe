//! A program with a custom strategy (`examples/hush.rs`), and how the stock `gossip` program treats
//! that program's networks and results.
//!
//! A backend (`--world`) is where a run takes place: in the simulator or on node processes. The
//! *stock* program is the unmodified `gossip`, which does not know the strategy `hush`.

use std::fs;

use serde_json::Value;

use crate::harness::{Lab, Run, example, finish};

/// Runs the example program, which takes the same arguments as `gossip`.
fn hush(lab: &Lab, args: &str) -> Run {
    finish(lab.tool(example("hush")).args(args.split_whitespace()).spawn().unwrap())
}

fn hush_json(lab: &Lab, args: &str) -> Value {
    serde_json::from_str(&hush(lab, &format!("{args} --json")).ok(args)).unwrap()
}

#[test]
#[ignore = "slow"]
fn runs_on_both_backends() {
    let lab = Lab::new();
    let args = format!(
        "compare-strategies full -n 12 --world both --strategies flood,hush:fanout=1,wait=1s \
         --repair off --runs 1 --seed 1 --ports-origin {}",
        lab.ports_origin()
    );
    let json = hush_json(&lab, &args);
    let cases = json["cases"].as_array().unwrap();
    // Two strategies on two backends.
    assert_eq!(cases.len(), 4);
    for case in cases {
        let mean = |metric: &str| case["figures"][metric]["mean"].as_f64().unwrap();
        assert_eq!(mean("coverage"), 1.0, "{case}");
        if case["values"]["strategy"] != "flood" && case["values"]["world"] != "processes" {
            // Without the signals by which `hush` suppresses copies, it would send a payload on
            // each of the 66 links. This is checked only in the simulator: on processes, the
            // scheduler decides how many signals arrive in time.
            assert!(mean("payloads_per_node") * 12.0 < 66.0, "{case}");
        }
    }
    lab.until_empty();
}

#[test]
fn appears_in_help_and_defaults() {
    let lab = Lab::new();
    let help = hush(&lab, "help strategies").ok("help");
    assert!(help.contains("  hush\n") && help.contains("wait from 1ms to 1s"), "{help}");
    let json = hush_json(&lab, "compare-strategies random 4 -n 20 --runs 1");
    // By default, it is compared after the six built-in strategies.
    assert_eq!(json["cases"][6]["values"]["strategy"], "hush");
    assert!(
        hush(&lab, "simulate --strategy hush:wait=2s").fails_usage("wait").contains("1ms to 1s")
    );
    assert!(lab.run("simulate --strategy hush").fails_usage("stock").contains("unknown strategy"));
}

#[test]
fn stock_program_rejects_its_experiments() {
    let lab = Lab::new();
    let text = "num-nodes = 20\nstrategy = [\"flood\", \"hush:fanout=1\"]\nseeds = 2\n";
    fs::write(lab.directory().join("own.toml"), text).unwrap();
    assert_eq!(hush_json(&lab, "run-experiment own.toml")["cases"].as_array().unwrap().len(), 2);
    for args in ["run-experiment own.toml", "merge-results own-results --out merged"] {
        let run = lab.run(args);
        assert!(run.code == Some(2) && run.stderr.contains("unknown strategy \"hush\""), "{run:?}");
    }
}

#[test]
#[ignore = "slow"]
fn stock_program_manages_its_network() {
    let lab = Lab::new();
    let (origin, strategy) = (lab.ports_origin(), "hush:fanout=1,wait=20ms");
    hush(&lab, &format!("start-network -n 5 --strategy {strategy} --ports-origin {origin}"))
        .ok("start");
    hush(&lab, "add-node").ok("add");
    lab.ok("send-message 1 banana");
    lab.until_messages(6, 1);
    for trace in [lab.ok("trace-message last"), hush(&lab, "trace-message last").ok("trace")] {
        assert!(trace.contains(strategy), "{trace}");
    }
    hush(&lab, "trace-message last --html page.html").ok("page");
    assert!(fs::read_to_string(lab.directory().join("page.html")).unwrap().contains("banana"));

    // The stock program rewrites the network's record here, and must preserve the custom strategy.
    lab.ok("kill-node 2");
    assert_eq!(lab.json("show-network")["spreading"]["strategy"], strategy);
    for args in ["add-node", "start-node 2"] {
        assert!(lab.fails(args).contains("unknown strategy \"hush\""));
    }
    lab.ok("set-strategy flood");
    lab.ok("start-node 2");
    assert!(lab.ok("trace-message last").contains(strategy));

    // Node 2 was restarted by the stock program, so it is the only node that does not know `hush`.
    let error = hush(&lab, "set-strategy hush").fails("set-strategy");
    assert!(error.contains("node 2") && error.contains("unknown strategy"), "{error}");
    assert_eq!(lab.json("show-network")["spreading"]["strategy"], "flood");
    lab.ok("remove-node 2");
    hush(&lab, "set-strategy hush").ok("set-strategy");
    lab.ok("stop-network");
    lab.until_empty();
}

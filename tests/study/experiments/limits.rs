//! Oversized experiments are rejected before they use much memory or time.

use std::fs::File;

use super::{assert_mentions, write};
use crate::harness::{Lab, Run, finish};

/// 2 s of CPU time, and 2 GB of address space unless the system refuses that limit, as macOS does.
const LIMITS: &str = "ulimit -v 2000000 2>/dev/null; ulimit -t 2";

/// Runs a command within [`LIMITS`].
fn run_limited(lab: &Lab, args: &str) -> Run {
    run_with_setup(lab, LIMITS, args)
}

/// Runs a command in a shell that has first executed `setup`.
fn run_with_setup(lab: &Lab, setup: &str, args: &str) -> Run {
    let mut shell = lab.tool("sh");
    shell.args(["-c", &format!("{setup} && exec \"$@\""), "sh"]);
    shell.arg(env!("CARGO_BIN_EXE_gossip")).args(args.split(' '));
    finish(shell.spawn().unwrap())
}

/// A TOML line that sets `key` to the list of numbers from 1 to `count`.
fn list(key: &str, count: u32) -> String {
    format!("{key} = {:?}\n", (1..=count).collect::<Vec<u32>>())
}

#[test]
#[ignore = "slow"]
fn oversized_experiments_are_rejected() {
    let lab = Lab::new();
    // Each value in a list makes a case, and several lists multiply. This one gives 10,000 cases,
    // the most that is allowed.
    let cases = list("noise-seed", 10_000);
    let many_lists = format!("[[events]]\n{}", list("kill", 100)).repeat(100);
    let expectations = "[[expect]]\nfigure = \"coverage\"\nis = 1\n".repeat(101);
    for (text, mentioned) in [
        (list("noise-seed", 1_000) + "seeds = 100000", "100000000 runs"),
        (list("noise-seed", 10_001), "10001 cases"),
        (cases.clone() + "world = \"both\"", "20000 cases"),
        (many_lists, "cases"),
        (list("graph-seed", 1_000) + "num-nodes = 100000", "100000000 nodes"),
        (cases.clone() + &"[[events]]\nkill = 1\n".repeat(1_000), "bytes"),
        (format!("{cases}kill = \"{}1\"", "1,".repeat(5_000)), "bytes"),
        (cases.clone() + &expectations, "1010000 checks"),
        ("#".repeat((1 << 20) + 1), "1 MiB"),
        (format!("loss = {}", "[".repeat(100_000)), "line 1"),
    ] {
        write(&lab, "large.toml", &text);
        let error = run_limited(&lab, "run-experiment large.toml --out out").fails_usage(mentioned);
        assert_mentions(&error, &[mentioned]);
    }
    assert_mentions(
        &run_limited(&lab, "run-experiment /dev/zero").fails_usage("endless"),
        &["1 MiB"],
    );
    assert!(!lab.directory().join("out").exists());
}

#[test]
#[ignore = "needs ulimit -v"]
fn experiments_exceeding_memory_are_rejected() {
    let lab = Lab::new();
    write(&lab, "runs.toml", &(list("noise-seed", 100) + "num-nodes = 4\nseeds = 100000"));
    write(&lab, "messages.toml", "num-nodes = 4\nmessages = 10000\nseeds = 10000");
    write(&lab, "nodes.toml", "num-nodes = [4, 1000000]\nmessages = 5");
    write(
        &lab,
        "fanout.toml",
        "topology = 'full'\nnum-nodes = 10000\nstrategy = 'push:fanout=1000'",
    );
    write(&lab, "links.toml", "topology = \"random 36\"\nnum-nodes = 500000");
    for args in [
        "run-experiment runs.toml --out out",
        "run-experiment runs.toml --check",
        "run-experiment messages.toml --out out",
        "run-experiment nodes.toml --out out",
        "compare-strategies -n 4 --messages 1000 --runs 100000",
        "simulate random 36 -n 1000000 --seed 1",
        "simulate random 8 -n 20000 --size 50kB --strategy mesh:large=push",
        "simulate random 8 -n 20000 --size 50kB --hosts shared --limit short-text-bytes-max=60000",
        "simulate full -n 10000 --strategy push:fanout=1000",
        "simulate full -n 10000 --strategy mongering:mode=pull,fanout=1000",
        "simulate full -n 4000 --strategy mesh",
        "run-experiment fanout.toml --out out",
        "simulate full -n 2000 --size 1kB --seed 1",
        "compare-strategies full -n 2000 --size 1kB --strategies flood",
        "simulate full -n 2000 --size 1kB --loss 0 --jitter 0",
        "simulate full -n 2000 --size 5kB",
        "simulate full -n 3000 --strategy tree",
        "simulate full -n 750 --partners neighbours --size 1kB -m 4 --delay 50ms",
        "aggregate-network sum --simulated random 500 -n 10000",
        "compare-strategies random 36 -n 500000",
        "run-experiment links.toml --out out",
    ] {
        assert_mentions(&run_limited(&lab, args).fails(args), &["memory"]);
    }
    assert!(!lab.directory().join("out").exists());
    // A shard holds only its own runs, but a merge holds all.
    run_limited(&lab, "run-experiment runs.toml --shard 7/5000000 --out part").ok("a shard");
    assert_mentions(&run_limited(&lab, "merge-results part --out out").fails("merge"), &["memory"]);
}

/// Too little for a flood of 1 kB among 500 nodes, which needs about 350 MB.
const SMALL_HOST: &str = "ulimit -v 300000";

#[test]
#[ignore = "slow, and needs ulimit -v"]
fn stored_floods_need_no_memory_for_copies() {
    let lab = Lab::new();
    write(&lab, "dense.toml", "topology = \"full\"\nnum-nodes = 500\nsize = \"1kB\"\nseeds = 1");
    let run = "run-experiment dense.toml --out out";
    assert_mentions(&run_with_setup(&lab, SMALL_HOST, run).fails(run), &["memory"]);

    lab.ok(run);
    for args in [run, "merge-results out --out merged"] {
        run_with_setup(&lab, SMALL_HOST, args).ok(args);
    }
}

#[test]
#[ignore = "slow, and needs ulimit -v"]
fn faults_do_not_admit_a_flood_that_may_not_fit() {
    let lab = Lab::new();
    write(&lab, "flood.toml", "topology = 'full'\nnum-nodes = 500\nsize = '1kB'\nkill = 2");
    for args in [
        "simulate full -n 500 --size 1kB --kill 2",
        "simulate full -n 500 --size 1kB --non-relaying 95% --seeds 2",
        "run-experiment flood.toml",
        "run-experiment flood.toml --check",
    ] {
        assert_mentions(&run_with_setup(&lab, SMALL_HOST, args).fails(args), &["memory"]);
    }

    let small = "simulate full -n 50 --size 1kB --kill 2";
    run_with_setup(&lab, SMALL_HOST, small).ok(small);
}

/// The check times every second one of these cases, which skips the large one.
#[test]
#[ignore = "slow, and needs ulimit -v"]
fn check_rejects_a_flood_that_it_does_not_time() {
    let lab = Lab::new();
    let sizes: Vec<u32> = [4, 2_000].into_iter().chain(5..36).collect();
    let file = format!(
        "topology = 'full'\npartners = 'everybody'\nnum-nodes = {sizes:?}\nsize = '1kB'\nseeds = 1"
    );
    write(&lab, "flood.toml", &file);

    let error = run_limited(&lab, "run-experiment flood.toml --check").fails("the check");
    assert_mentions(&error, &["memory"]);
}

/// The memory limit leaves room for only one run at a time.
#[test]
#[ignore = "slow, and needs ulimit -v"]
fn seeds_run_sequentially_if_memory_is_low() {
    // Each run needs about 300 MB.
    let args = "simulate random 8 -n 70 --size 4MiB --hosts shared --delay 20ms --seeds 2 --seed 1";
    run_with_setup(&Lab::new(), "ulimit -v 700000", args).ok(args);
}

#[test]
fn endless_trace_is_rejected() {
    let lab = Lab::new();
    for args in ["simulate --replay -", "simulate --replay /dev/zero"] {
        let run = run_with_setup(&lab, &format!("{LIMITS} && exec </dev/zero"), args);
        assert_mentions(&run.fails_usage(args), &["128 MiB"]);
    }
}

#[test]
fn oversized_result_files_are_rejected() {
    let lab = Lab::new();
    write(&lab, "small.toml", "num-nodes = 4\nseeds = 1");
    lab.ok("run-experiment small.toml --out out");
    for name in ["experiment.toml", "inputs.json", "runs.csv", "messages.csv"] {
        let path = lab.directory().join("out").join(name);
        let original = std::fs::read(&path).unwrap();
        let assert_rejected = || {
            let error = run_limited(&lab, "merge-results out --out merged").fails(name);
            assert_mentions(&error, &["limit"]);
            std::fs::remove_file(&path).unwrap();
        };
        // Replace the file with a sparse one of 4 GiB, and then with an endless one.
        File::create(&path).unwrap().set_len(4 << 30).unwrap();
        assert_rejected();
        std::os::unix::fs::symlink("/dev/zero", &path).unwrap();
        assert_rejected();
        std::fs::write(&path, original).unwrap();
    }
}

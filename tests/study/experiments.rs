//! `compare-strategies`, `run-experiment` and `merge-results`.
//!
//! An experiment runs each *case*, a combination of its parameter values, once per seed. It writes
//! a results folder, in which `runs.csv` has a row per run and `messages.csv` a row per message. A
//! *shard* is a subset of the runs, and `merge-results` combines shards. In the JSON, a case's
//! `values` are its parameters and its `figures` are its metrics. A backend (`world`) is the
//! simulator or node processes.

mod inputs;
mod latency_tables;
mod limits;
mod reports;
mod tables;
mod workloads;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::harness::{Lab, Run, finish, path_to_program, signal, wait_for};
use rustix::process::Signal;
use serde_json::Value;

/// An experiment with two topologies and two loss rates. Its four cases and five seeds give 20
/// runs.
const LINKS: &str = r#"
title = "Links against losses"
topology = ["random 3", "random 5"]
num-nodes = 60
loss = ["0%", "30%"]
repair = "off"
seeds = 5
"#;

/// Writes a file in the lab's directory, and creates its parent directories.
fn write(lab: &Lab, name: &str, text: &(impl AsRef<[u8]> + ?Sized)) {
    let path = lab.directory().join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

fn read(lab: &Lab, name: &str) -> String {
    fs::read_to_string(lab.directory().join(name)).unwrap()
}

/// The cells of one column of a CSV file.
fn column(lab: &Lab, file: &str, name: &str) -> Vec<String> {
    let mut reader = csv::Reader::from_path(lab.directory().join(file)).unwrap();
    let index = reader.headers().unwrap().iter().position(|it| it == name).unwrap();
    reader.records().map(|row| row.unwrap()[index].to_owned()).collect()
}

#[track_caller]
fn assert_mentions(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part:?} in {text}");
    }
}

/// The contents of the files in a results folder that are derived from the runs. The first two
/// are the tables of runs and of messages.
fn results(lab: &Lab, folder: &str) -> Vec<String> {
    let read = |name| fs::read_to_string(lab.directory().join(folder).join(name)).unwrap();
    ["runs.csv", "messages.csv", "results.json", "report.md", "report.html"].map(read).to_vec()
}

#[test]
#[ignore = "slow"]
fn strategies_share_conditions_and_table() {
    let lab = Lab::new();
    let line = "compare-strategies random 4 -n 60 --runs 4 --seed 9 --csv all.csv --html all.html";
    let json = lab.json(line);
    let cases = json["cases"].as_array().unwrap();
    let names: Vec<&str> =
        cases.iter().map(|case| case["values"]["strategy"].as_str().unwrap()).collect();
    assert_eq!(names, ["flood", "push", "mongering", "push-pull", "tree", "mesh"]);
    assert!(cases.iter().all(|case| case["figures"]["coverage"]["mean"] == 1.0), "{json}");
    let flood = &cases[0]["figures"]["copies_per_node"];
    assert_eq!((&flood["mean"], &flood["theory"]), (&4.0.into(), &4.0.into()));
    // The CSV has a header, and a row for each of 6 strategies and 4 runs. The flood's second run,
    // which has seed 10, must equal a `simulate` with that seed.
    let csv = fs::read_to_string(lab.directory().join("all.csv")).unwrap();
    assert_eq!(csv.lines().count(), 1 + 6 * 4, "{csv}");
    let alone = lab.json("simulate random 4 -n 60 --seed 10 --warm-up 1");
    let flood_row = csv.lines().find(|line| line.split(',').nth(1) == Some("10")).unwrap();
    let latency = alone["spreads"][0]["time_to_us"]["p100"].to_string();
    assert!(flood_row.contains(&format!(",{latency},")), "{latency}: {flood_row}");
    let page = fs::read_to_string(lab.directory().join("all.html")).unwrap();
    assert!(page.contains("<svg") && page.contains("push-pull"));
    let text =
        lab.ok("compare-strategies random 4 -n 60 --runs 4 --seed 9 --strategies tree,flood");
    // The table's rows, recognised by their count of runs, are in the order of `--strategies`.
    let rows: Vec<&str> = text.lines().filter(|line| line.contains("(4/4)")).collect();
    assert!(rows[0].starts_with("tree ") && rows[1].starts_with("flood "), "{text}");
}

#[test]
#[ignore = "slow"]
fn merged_shards_equal_whole_experiment() {
    let lab = Lab::new();
    write(&lab, "links.toml", LINKS);
    lab.ok("run-experiment links.toml --out whole");
    for part in 1..=3 {
        lab.ok(&format!("run-experiment links.toml --shard {part}/3 --out part-{part}"));
    }
    lab.ok("merge-results part-1 part-2 part-3 --out merged");
    assert_eq!(results(&lab, "merged"), results(&lab, "whole"));
    // The folder's copy of the experiment file reproduces the results.
    lab.ok("run-experiment whole/experiment.toml --out again");
    assert_eq!(results(&lab, "again")[0], results(&lab, "whole")[0]);

    // A merge fails if a shard is missing.
    let error = lab.run("merge-results part-1 part-3 --out some");
    assert!(error.code == Some(1) && error.stderr.contains("of 20 runs"), "{error:?}");

    // Results of different experiments are never mixed.
    write(&lab, "other.toml", &LINKS.replace("30%", "20%"));
    lab.ok("run-experiment other.toml --out other");
    let error = lab.fails("merge-results part-1 other --out both");
    assert!(error.contains("different experiments"), "{error}");
    let error = lab.fails("run-experiment other.toml --out whole");
    assert!(error.contains("changed"), "{error}");

    // A folder with unrelated files is not used for results.
    fs::create_dir(lab.directory().join("photos")).unwrap();
    write(&lab, "photos/cat.png", "");
    let error = lab.fails("run-experiment links.toml --out photos");
    assert!(error.contains("not empty"), "{error}");
}

/// Imitates `sbatch --array=TASKS`: runs `command` concurrently, once per task, with Slurm's
/// environment variables.
fn sbatch(lab: &Lab, tasks: &[usize], command: &[&str]) -> Vec<Run> {
    let spawn = |task: &usize| {
        let mut job = lab.tool(command[0]);
        job.args(&command[1..]).env("PATH", path_to_program());
        let (min, max) = (tasks[0], tasks[tasks.len() - 1]);
        for (name, value) in [("ID", *task), ("MIN", min), ("MAX", max), ("COUNT", tasks.len())] {
            job.env(format!("SLURM_ARRAY_TASK_{name}"), value.to_string());
        }
        job.spawn().unwrap()
    };
    let jobs: Vec<_> = tasks.iter().map(spawn).collect();
    jobs.into_iter().map(finish).collect()
}

/// The command of each task in a Slurm array. The first submission *pins* the range of task ids by
/// storing it in `links.shards`, so that a resubmitted task gets the same shard.
const ARRAY_JOB: [&str; 2] =
    [concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/slurm/array.sh"), "links.toml"];

#[test]
#[ignore = "slow"]
fn resubmitted_slurm_tasks_keep_their_shards() {
    for first_task in [0, 1] {
        let lab = Lab::new();
        write(&lab, "links.toml", LINKS);
        let submit = |tasks: &[usize]| {
            for run in sbatch(&lab, tasks, &ARRAY_JOB) {
                run.ok("a task");
            }
        };
        let folder = |task: &usize| lab.directory().join(format!("links-part-{task}"));
        let runs = |task: &usize| fs::read_to_string(folder(task).join("runs.csv")).unwrap();
        let all_tasks: Vec<usize> = (first_task..first_task + 8).collect();
        submit(&all_tasks);
        let original: Vec<String> = all_tasks.iter().map(runs).collect();
        // Delete the results of some tasks, and resubmit only those. They must repeat the same
        // runs.
        for tasks in [&[3][..], &[3, 6], &[1, 2]] {
            tasks.iter().for_each(|task| fs::remove_dir_all(folder(task)).unwrap());
            submit(tasks);
            assert_eq!(all_tasks.iter().map(runs).collect::<Vec<_>>(), original, "{tasks:?}");
        }
        let folders: String = all_tasks.iter().map(|task| format!("links-part-{task} ")).collect();
        lab.ok(&format!("merge-results {folders}--out merged"));
        lab.ok("run-experiment links.toml --out whole");
        assert_eq!(results(&lab, "merged"), results(&lab, "whole"));
        for run in sbatch(&lab, &[7, 9], &ARRAY_JOB) {
            assert_eq!(run.code, Some(2), "a task outside the pinned range: {run:?}");
        }
    }
}

/// If the first submission has only some of the tasks, the number of shards is unknown. The tasks
/// must then fail without writing anything.
#[test]
#[ignore = "needs bash"]
fn unpinned_partial_slurm_array_is_rejected() {
    let lab = Lab::new();
    write(&lab, "links.toml", LINKS);
    for command in [&ARRAY_JOB[..], &["gossip", "run-experiment", "links.toml"]] {
        for run in [&[3][..], &[3, 6]].into_iter().flat_map(|tasks| sbatch(&lab, tasks, command)) {
            assert_eq!(run.code, Some(2), "{command:?}: {run:?}");
        }
    }
    for name in ["links.shards", "links-part-3", "links-results"] {
        assert!(!lab.directory().join(name).exists(), "{name}");
    }
}

#[test]
fn killed_experiment_resumes() {
    let lab = Lab::new();
    write(&lab, "links.toml", LINKS);
    lab.ok("run-experiment links.toml --out whole");
    // `whole[0]` is the text of `runs.csv`, and `whole[1]` that of `messages.csv`.
    let whole = results(&lab, "whole");
    // Imitate a killed process or a full disk. `runs.csv` has its header, 7 whole rows and a
    // truncated one. `messages.csv` has 10 rows, some of which belong to runs that are not
    // recorded.
    let folder = lab.directory().join("killed");
    fs::create_dir(&folder).unwrap();
    fs::copy(lab.directory().join("whole/experiment.toml"), folder.join("experiment.toml"))
        .unwrap();
    let runs: Vec<&str> = whole[0].lines().collect();
    fs::write(folder.join("runs.csv"), format!("{}\n{}", runs[..8].join("\n"), &runs[8][..20]))
        .unwrap();
    let messages: Vec<&str> = whole[1].lines().collect();
    fs::write(folder.join("messages.csv"), messages[..11].join("\n") + "\n").unwrap();
    let run = lab.run("run-experiment links.toml --out killed");
    assert!(run.stderr.contains("7 runs"), "{run:?}");
    assert_eq!(results(&lab, "killed"), whole);
}

#[test]
#[ignore = "slow"]
fn expectations_decide_the_exit_code() {
    let lab = Lab::new();
    // The expectation applies to the two cases without loss. A list gives each case its own value.
    let experiment_expecting = |value: &str| {
        format!(
            "{LINKS}\n[[expect]]\nfigure = \"coverage\"\nwhere = {{ loss = \"0%\" }}\n\
             is = {value}\n"
        )
    };
    write(&lab, "true.toml", &experiment_expecting("\"100%\""));
    let holds = |name: &str| {
        let json = read(&lab, &format!("{name}-results/results.json"));
        let json: Value = serde_json::from_str(&json).unwrap();
        [0, 1].map(|index| json["expectations"][index]["holds"].as_bool())
    };
    lab.ok("run-experiment true.toml");
    assert_eq!(holds("true"), [Some(true); 2]);
    write(&lab, "false.toml", &experiment_expecting("[1, 0.5]"));
    let run = lab.run("run-experiment false.toml");
    assert_eq!((run.code, holds("false")), (Some(1), [Some(true), Some(false)]), "{run:?}");
    assert!(run.stdout.contains("not hold") && run.stderr.contains("1 of 2"), "{run:?}");
}

#[test]
fn published_value_has_no_verdict_unless_the_check_fails() {
    let lab = Lab::new();
    for (baseline, fails) in [(1, false), (0, true)] {
        let keys = "num-nodes = 4\nseeds = 3\n[[expect]]\nfigure = 'coverage'\nprinted = 0.5";
        write(&lab, "a.toml", &format!("{keys}\nis = {baseline}"));
        let run = lab.run(&format!("run-experiment a.toml --out {baseline}"));
        let report = read(&lab, &format!("{baseline}/report.md"));
        assert!(report.contains("+100.0 %") && !report.contains("holds"), "{report}");
        assert_eq!((run.code, report.contains("not hold")), (Some(fails.into()), fails));
    }
}

#[test]
fn invalid_file_reports_line_and_key() {
    let lab = Lab::new();
    for (text, parts) in [
        ("loss = 0.1\nlos = 0.2\n", &["line 2", "unknown key 'los'", " loss, "][..]),
        (
            "\nloss = [\"0%\", \"120%\"]\n",
            &["line 2", "wrong.toml", "'120%' for loss", "at most 100%"],
        ),
        ("loss = [\n", &["line "]),
        ("loss = []\n", &["line 1", "empty list"]),
        ("strategy = \"swim\"\n", &["line 1", "'swim' for strategy"]),
        ("topology = \"random 3\"\nnum-nodes = 3\n", &["degree 3"]),
        ("repair = true\n", &["line 1"]),
        ("world = \"moon\"\n", &["line 1", "simulated"]),
        ("[events]\nkill = \"10%\"\n", &["line 1", "at = \"2s\""]),
        ("[[events]]\nat = \"1s\"\nkil = \"10%\"\n", &["line 3", "unknown key 'kil'"]),
        ("[[expect]]\nfigure = \"speed\"\nis = 1\n", &["line 1", "'speed'", "coverage"]),
        ("[[expect]]\nfigure = \"coverage\"\n", &["at-least", "at-most"]),
        ("[[expect]]\nfigure = \"coverage\"\nmost = 1\n", &["line 3", "at-most"]),
        (
            "[[expect]]\nfigure = \"coverage\"\nis = 1\nwhere = { loss = 1 }\n",
            &["'loss'", "list of values"],
        ),
        ("world = \"both\"\nhop-times = \"measured\"\nstrategy = \"push-pull\"\n", &["rounds"]),
        ("hop-times = \"measured\"\n", &["world = \"both\""]),
    ] {
        write(&lab, "wrong.toml", text);
        let error = lab.run("run-experiment wrong.toml").fails_usage(text);
        for part in parts {
            assert!(error.contains(part), "{text}: no {part:?} in {error}");
        }
    }
    let error = lab.fails("run-experiment nothing.toml");
    assert!(error.contains("nothing.toml"), "{error}");
    assert!(!lab.directory().join("wrong-results").exists());
}

#[test]
fn lists_expand_to_all_combinations() {
    let lab = Lab::new();
    let text = r#"
topology = "circular"
num-nodes = 20
messages = 2
interval = "1s"
from = 1
seeds = 1
repair = "off"
overlay = ["fixed", "healing"]
[[events]]
at = "500ms"
kill = ["5%", "8,14"]
"#;
    write(&lab, "events.toml", text);
    let json = lab.json("run-experiment events.toml");
    let cases = json["cases"].as_array().unwrap();
    let values: BTreeSet<String> = cases.iter().map(|case| case["values"].to_string()).collect();
    assert_eq!(values.len(), 4, "{json}");
    // The second case kills nodes 8 and 14 on a fixed overlay. That cuts the ring, and nothing
    // heals it.
    let coverage = &cases[1]["figures"]["coverage"]["mean"];
    assert!(coverage.as_f64().unwrap() < 1.0, "{json}");
    let json = lab.json("run-experiment events.toml --check");
    assert_eq!((&json["case_count"], &json["run_count"]), (&4.into(), &4.into()));
}

/// A flood on the same graph has the same copies and coverage on both backends.
#[test]
#[ignore = "slow"]
fn flood_matches_on_both_backends() {
    let lab = Lab::new();
    let ports = lab.ports_origin();
    // With the default timers, a message that is only held up at a stalled node may be repaired,
    // which adds a copy, or the node may be replaced.
    let text = "topology = \"circular\"\nnum-nodes = 8\nmessages = 2\ninterval = \"20ms\"\nseeds = 2\n\
                world = \"both\"\nhop-times = \"measured\"\n\
                [timing]\nrecent-window = \"60s\"\nsuspect-after = \"60s\"\n\
                ack-timeout-min = \"60s\"\nack-timeout-max = \"60s\"\n";
    write(&lab, "worlds.toml", text);
    let start = gossip_node::runtime::clock::monotonic();
    let json = lab.json(&format!("run-experiment worlds.toml --ports-origin {ports}"));
    let elapsed_us = gossip_node::runtime::clock::monotonic().since(start).as_micros() as f64;
    let cases = json["cases"].as_array().unwrap();
    for case in cases {
        let mean = |name: &str| case["figures"][name]["mean"].as_f64().unwrap();
        // Two messages cross each of 8 links in both directions.
        assert_eq!((mean("coverage"), mean("copies")), (1.0, 32.0), "{case}");
        assert!(mean("last_delivery_hop") >= 4.0, "{case}");
        // The simulator uses the hop times of the processes, so this bounds both.
        assert!(0.0 < mean("time_to_100_us") && mean("time_to_100_us") < elapsed_us, "{case}");
    }
    assert_eq!(cases[1]["values"]["world"], "processes");
    lab.until_empty();
}

#[test]
#[ignore = "slow"]
fn added_nodes_get_all_messages() {
    let lab = Lab::new();
    let text = "topology = \"circular\"\nnum-nodes = 4\nmessages = 2\ninterval = \"200ms\"\nseeds = 1\n\
                world = \"both\"\n[[events]]\nat = \"100ms\"\nadd = 2\n";
    write(&lab, "grows.toml", text);
    lab.json(&format!("run-experiment grows.toml --ports-origin {}", lab.ports_origin()));
    let messages = fs::read_to_string(lab.directory().join("grows-results/messages.csv")).unwrap();
    // Two messages on each of two backends, and each reached 6 of 6 nodes.
    assert_eq!(messages.lines().filter(|line| line.contains(",6,6,")).count(), 4, "{messages}");
    lab.until_empty();

    // Nodes cannot be added during a partition, or if every node is a partner of every other.
    let run = lab.run("simulate circular --partition 1-4 --add 1 --at 1s");
    assert!(run.code == Some(2) && run.stderr.contains("side"), "{run:?}");
    let run = lab.run("simulate circular --partners everybody --add 1");
    assert!(run.code == Some(2) && run.stderr.contains("--partners neighbours"), "{run:?}");
}

#[test]
#[ignore = "slow, and needs Linux"]
fn ctrl_c_stops_the_processes() {
    let lab = Lab::new();
    let ports = lab.ports_origin();
    let line = format!(
        "compare-strategies circular -n 8 --world processes --strategies flood --runs 1000 \
         --ports-origin {ports} --seed 1"
    );
    let child = lab.command(&line).spawn().unwrap();
    let pid = i32::try_from(child.id()).unwrap();
    wait_for("the first run", || lab.processes().len() > 4);
    // The lab's processes are the command and its nodes. Every run starts new nodes, so a later run
    // has begun once nodes are running and none of them is in `first_run`.
    let first_run = lab.processes();
    let is_next_run = |running: &[i32]| {
        running.len() > 4 && running.iter().all(|other| *other == pid || !first_run.contains(other))
    };
    wait_for("another run", || is_next_run(&lab.processes()));
    let is_gone = |node: &i32| *node == pid || !Path::new(&format!("/proc/{node}")).exists();
    wait_for("the first nodes to leave no zombies", || first_run.iter().all(is_gone));
    signal(pid, Signal::INT);
    let run = finish(child);
    assert!(run.code == Some(1) && run.stderr.contains("of 1000 runs"), "{run:?}");
    assert!(run.stdout.contains("strategy"), "{run:?}");
    assert_mentions(&run.stdout, &["8 nodes", "processes"]);
    lab.until_empty();
}

/// The trial run cannot end by itself, because its second message is an hour away.
#[test]
#[ignore = "needs Linux"]
fn interrupted_check_gives_no_estimate() {
    let lab = Lab::new();
    let text = "num-nodes = 4\nworld = 'processes'\nmessages = 2\ninterval = '1h'\nseeds = 1";
    write(&lab, "a.toml", text);
    let line = format!("run-experiment a.toml --check --ports-origin {}", lab.ports_origin());
    let child = lab.command(&line).spawn().unwrap();
    wait_for("the trial run", || lab.processes().len() > 4);
    signal(i32::try_from(child.id()).unwrap(), Signal::INT);

    assert_mentions(&finish(child).fails("an interrupted check"), &["interrupted"]);
    lab.until_empty();
}

#[test]
#[ignore = "slow"]
fn the_bundled_experiments_meet_expectations() {
    const BUNDLED: &str = "demers-1 demers-2 demers-3 flood-under-loss gossip-glomers \
        gossip-glomers-partition massive-failure path-length plumtree push-against-pull push-to-all \
        rounds-to-all strategies-under-loss vac-gossipsub";
    let lab = Lab::new();
    let experiments = Path::new(env!("CARGO_MANIFEST_DIR")).join("experiments");
    let files: Vec<_> = BUNDLED
        .split_whitespace()
        .map(|name| experiments.join(name).with_extension("toml"))
        .collect();
    for file in files {
        let name = file.file_stem().unwrap().to_str().unwrap();
        let text = fs::read_to_string(&file).unwrap();
        // Skip runs on processes, whose latencies depend on the machine. Shrink `vac-gossipsub`,
        // which the benchmark runs at full size.
        let (text, seeds) = match name {
            "gossip-glomers" | "gossip-glomers-partition" => {
                (text.replace("world = \"both\"", ""), 1)
            }
            "vac-gossipsub" => (text.replace("num-nodes = 1500", "num-nodes = 24"), 1),
            // Its baselines are for the full size, at which `scripts/papers` checks them.
            "massive-failure" => {
                let (scenario, _) = text.split_once("[[expect]]").unwrap();
                let scenario = scenario.replace("messages = 1000", "messages = 100");
                (scenario.replace("num-nodes = 10000", "num-nodes = 100"), 1)
            }
            _ => (text, 4),
        };
        write(&lab, "bundled.toml", &text);
        lab.ok(&format!("run-experiment bundled.toml --seeds {seeds} --out {name}"));
    }
}

/// `simulate --replay` repeats a real message in the simulator, and reports both sets of metrics.
#[test]
fn real_trace_is_replayed() {
    let lab = Lab::new();
    lab.start("circular -n 8");
    let id = lab.ok("send-message 3 banana");
    // The last node may have the message while copies to others are still unsent.
    let trace = lab.until("trace-message last", |json| {
        let metrics = &json["traces"][0]["figures"];
        metrics["coverage"]["value"] == 1.0 && metrics["copies"]["value"].as_f64() >= Some(16.0)
    });
    write(&lab, "trace.json", &trace.to_string());
    lab.ok("stop-network");
    let json = lab.json("simulate --replay trace.json --seed 1 --html both.html");
    assert_eq!(json["id"], id.trim());
    for (name, value) in [("coverage", 1.0), ("copies", 16.0)] {
        let figure = &json["figures"][name];
        assert_eq!(
            (&figure["measured"], &figure["simulated"]["mean"]),
            (&value.into(), &value.into())
        );
    }
    assert!(json["figures"]["time_to_100_us"]["simulated"]["mean"].as_f64() > Some(0.0), "{json}");
    let page = fs::read_to_string(lab.directory().join("both.html")).unwrap();
    assert!(page.contains(">measured</li>") && page.contains(">simulated</li>"));
    let error = lab.run("simulate --replay both.html").fails_usage("no trace");
    assert!(error.contains("trace-message last --json"), "{error}");
}

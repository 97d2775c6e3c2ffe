//! With default options, a study is right or is refused, by flags and by an experiment file alike.

use std::fs;

use serde_json::Value;

use crate::harness::{Lab, Run};

/// A line of four nodes, 100 ms apart.
const LINE: &str = "from,to,latency\n1,2,100ms\n2,3,100ms\n3,4,100ms\n";

/// A scenario in two forms. `options` is a list such as `topology=line num-nodes=4 kill=2@1s`.
struct Study {
    lab: Lab,
    command: String,
}

impl Study {
    fn new(options: &str, seeds: u32) -> Self {
        let mut command = format!("simulate --seed 1 --seeds {seeds}");
        let mut keys = format!("seeds = {seeds}\n");
        let mut events = String::new();

        for (key, value) in options.split_whitespace().map(|it| it.split_once('=').unwrap()) {
            if let Some((value, at)) = value.split_once('@') {
                command += &format!(" --{key} {value} --at {at}");
                events += &format!("[[events]]\nat = '{at}'\n{key} = '{value}'\n");
            } else {
                let flag = if key == "topology" { String::new() } else { format!(" --{key}") };
                command += &format!("{flag} {value}");
                keys += &format!("{key} = '{value}'\n");
            }
        }

        let lab = Lab::new();
        fs::write(lab.directory().join("a.toml"), keys + &events).unwrap();
        fs::write(lab.directory().join("line.csv"), LINE).unwrap();
        Self { lab, command }
    }

    fn runs(&self) -> [Run; 2] {
        [self.command.as_str(), "run-experiment a.toml --out out"]
            .map(|line| self.lab.run(&format!("{line} --json")))
    }
}

/// The means and conditions of some runs, on which both forms agree.
fn measure(options: &str, seeds: u32) -> Value {
    let [by_flags, by_file] = Study::new(options, seeds).runs().map(|run| run.ok(options));
    let by_flags: Value = serde_json::from_str(&by_flags).unwrap();
    let by_file: Value = serde_json::from_str(&by_file).unwrap();

    for key in ["spreading", "workload", "description"] {
        assert_eq!(by_flags[key], by_file["cases"][0][key], "{key} of {options}");
    }
    for name in ["coverage", "last_delivery_us", "datagrams_per_message"] {
        assert_eq!(by_flags["figures"][name]["mean"], by_file["cases"][0]["figures"][name]["mean"]);
    }
    by_flags
}

fn mean(results: &Value, metric: &str) -> f64 {
    results["figures"][metric]["mean"].as_f64().unwrap()
}

/// Both forms are refused with this advice, and no results folder is left.
#[track_caller]
fn assert_refused(options: &str, advice: &str) {
    let study = Study::new(options, 2);
    for run in study.runs() {
        let error = run.fails_usage(options);
        assert!(error.contains(advice), "{options}: {error}");
    }
    assert!(!study.lab.directory().join("out").exists(), "{options}");
}

#[test]
fn sized_messages_travel_between_hosts() {
    let base = "topology=random:4 num-nodes=12 size=50kB delay=40ms";
    let by_default = measure(base, 2);
    let on_hosts = measure(&format!("{base} uplink=1Tbit"), 2);
    let on_loopback = measure(&format!("{base} hosts=shared"), 2);

    for metric in ["datagrams_per_message", "time_to_100_us"] {
        let ratio = |other| mean(&by_default, metric) / mean(other, metric);
        assert!((0.9..1.1).contains(&ratio(&on_hosts)), "{metric}: {}", ratio(&on_hosts));
        assert!(ratio(&on_loopback) > 1.25, "{metric}: {}", ratio(&on_loopback));
    }
    assert!(on_loopback["description"].to_string().contains("loopback"));
    assert_refused(&format!("{base} hosts=shared uplink=1Mbit"), "--hosts");
}

#[test]
fn batches_travel_between_hosts() {
    let results = measure("num-nodes=4 messages=500 interval=100us batch=50ms from=1", 2);
    assert_eq!(results["workload"]["hosts"], "separate");
    assert!(
        mean(&results, "bytes_per_message") <= 1_200.0 * mean(&results, "datagrams_per_message")
    );
}

#[test]
#[ignore = "slow"]
fn nodes_beside_processes_share_their_host() {
    let lab = Lab::new();
    let file = "num-nodes = 4\nsize = '20kB'\nworld = 'both'\nseeds = 1";
    fs::write(lab.directory().join("a.toml"), file).unwrap();

    for line in [
        "run-experiment a.toml",
        "compare-strategies -n 4 --size 20kB --world both --runs 1 --strategies flood",
    ] {
        let results = lab.json(&format!("{line} --ports-origin {}", lab.ports_origin()));
        assert_eq!(results["cases"][0]["workload"]["hosts"], "shared", "{line}");
    }
}

#[test]
fn time_limit_counts_from_the_end_of_the_plan() {
    let base = "topology=random:4 num-nodes=8 messages=10 interval=12s";
    let whole = measure(&format!("{base} repair=off"), 2);
    assert_eq!(whole["figures"]["atomic_share"]["successes"], 20);
    assert_eq!(whole["time_limit_us"], 168_000_000);

    let restarted = measure("num-nodes=8 from=2 kill=1@0s start=1@2min", 2);
    assert_eq!(mean(&restarted, "coverage"), 1.0);
    assert_refused("num-nodes=4 messages=100 interval=1h", "--interval");
}

#[test]
fn own_time_limit_counts_only_what_was_sent() {
    let cut = "topology=random:4 num-nodes=8 messages=10 interval=12s repair=off time-limit=60s";
    let results = measure(cut, 2);
    assert_eq!(mean(&results, "coverage"), 1.0);
    assert_eq!(results["figures"]["atomic_share"]["trials"], 10);
    assert!(results["description"].to_string().contains("5 of 10"), "{results}");
}

#[test]
fn default_time_limit_does_not_decide_the_coverage() {
    let slow = "topology=line num-nodes=10 from=1 delay=10s repair=off timing=suspect-after=1min";
    for seeds in [1, 2] {
        for run in Study::new(slow, seeds).runs() {
            assert!(run.code == Some(1) && run.stderr.contains("--time-limit"), "{run:?}");
        }
    }
    assert_eq!(mean(&measure(&format!("{slow} time-limit=5min"), 2), "coverage"), 1.0);
}

#[test]
#[ignore = "slow"]
fn message_goes_round_a_ring() {
    let results = measure("topology=circular num-nodes=1000 from=1 delay=5ms jitter=2ms", 2);
    assert!((500.0..510.0).contains(&mean(&results, "last_delivery_hop")), "{results}");
    assert_eq!(mean(&results, "off_topology_share"), 0.0);
}

#[test]
fn crash_makes_no_shortcut_past_the_latencies_of_a_file() {
    let options = "topology=file:line.csv from=1 messages=2 interval=10s kill=2@1s repair=off";
    let results = measure(options, 2);
    // The second message stays at its origin.
    assert_eq!(mean(&results, "coverage"), 5.0 / 7.0);
    assert_eq!(mean(&results, "last_delivery_us"), 300_000.0);
}

#[test]
fn overlay_is_fixed_whatever_the_faults() {
    for (options, expected) in [
        ("loss=10%", "fixed"),
        ("kill=3", "fixed"),
        ("remove=3", "fixed"),
        ("pause=3", "fixed"),
        ("partition=3", "fixed"),
        ("add=1", "fixed"),
        ("non-relaying=3", "fixed"),
        ("churn=1%/s", "fixed"),
        ("overlay=healing", "healing"),
        ("strategy=push partners=everybody", "healing"),
    ] {
        let results = measure(&format!("num-nodes=6 repair=off {options}"), 2);
        assert_eq!(results["spreading"]["overlay"], expected, "{options}");
        assert!(results["description"][0].as_str().unwrap().contains(expected), "{options}");
    }
}

#[test]
fn crash_does_not_shorten_a_ring() {
    let results = measure("topology=circular num-nodes=400 from=1 delay=20ms kill=201", 2);
    assert_eq!(mean(&results, "last_delivery_hop"), 199.0);
    assert_eq!(mean(&results, "last_delivery_us"), 3_980_000.0);
}

#[test]
fn nodes_that_are_cut_off_are_a_result() {
    for (fault, coverage) in [("kill=3", 2.0 / 5.0), ("partition=4-6", 3.0 / 6.0)] {
        let results = measure(&format!("topology=line num-nodes=6 from=1 {fault}"), 2);
        assert_eq!(mean(&results, "coverage"), coverage, "{fault}");
        assert!((coverage + mean(&results, "missed_cut_off") - 1.0).abs() < 1e-9, "{fault}");
    }
}

#[test]
#[ignore = "slow"]
fn processes_that_are_cut_off_are_a_result() {
    let lab = Study::new("topology=line num-nodes=4 from=1 kill=3 world=processes", 1).lab;
    let results = lab.json(&format!("run-experiment a.toml --ports-origin {}", lab.ports_origin()));
    assert_eq!(mean(&results["cases"][0], "coverage"), 2.0 / 3.0);
}

/// A restarted process has forgotten when it first had the message.
#[test]
#[ignore = "slow"]
fn restarted_processes_report_no_latency() {
    let options = "topology=full num-nodes=3 from=1 kill=2@500ms start=2@1s world=processes";
    let lab = Study::new(&format!("{options} partners=neighbours"), 1).lab;
    let results = lab.json(&format!("run-experiment a.toml --ports-origin {}", lab.ports_origin()));
    let case = &results["cases"][0];
    assert_eq!(mean(case, "coverage"), 1.0);
    assert_eq!(case["figures"]["last_delivery_us"]["mean"], Value::Null, "{case}");
}

#[test]
fn healing_among_the_latencies_of_a_file_needs_a_delay() {
    let options = "topology=file:line.csv from=1 kill=2 overlay=healing";
    assert_refused(options, "--delay");
    assert_eq!(mean(&measure(&format!("{options} delay=100ms"), 2), "coverage"), 1.0);
}

#[test]
fn commands_and_files_give_the_same_figures() {
    for strategy in ["flood", "push", "mongering", "push-pull", "tree", "mesh"] {
        let study = Study::new(&format!("topology=random:6 num-nodes=20 strategy={strategy}"), 2);
        let line = format!("compare-strategies random:6 -n 20 --strategies {strategy}");
        let compared = study.lab.json(&format!("{line} --runs 2 --seed 1"));
        let [single, by_file] =
            study.runs().map(|run| serde_json::from_str::<Value>(&run.ok(strategy)).unwrap());

        for metric in ["relative_message_redundancy", "last_delivery_us", "bytes_per_message"] {
            let means = [&compared["cases"][0], &by_file["cases"][0]].map(|it| mean(it, metric));
            assert_eq!(means, [mean(&single, metric); 2], "{metric} of {strategy}");
        }
        assert!(strategy != "tree" || mean(&single, "relative_message_redundancy") == 0.0);
    }
}

#[test]
fn hop_limit_ends_the_spread() {
    let ring = "topology=circular num-nodes=20 repair=off";
    for options in ["flood:ttl=3", "push:fanout=2,ttl=3", "flood:ttl=3 size=50kB"] {
        let results = measure(&format!("{ring} strategy={options}"), 2);
        assert_eq!(mean(&results, "coverage"), 7.0 / 20.0, "{options}");
        assert_eq!(mean(&results, "last_delivery_hop"), 3.0, "{options}");
    }

    let repaired = measure("topology=circular num-nodes=20 strategy=flood:ttl=3", 2);
    assert_eq!(mean(&repaired, "coverage"), 1.0);
}

#[test]
fn random_partners_among_failing_nodes_must_be_chosen() {
    for options in [
        "num-nodes=100 strategy=push kill=50%",
        "num-nodes=101 strategy=push kill=50%",
        "num-nodes=20 strategy=mongering churn=1%/s",
        "num-nodes=20 set-strategy=push@1s partition=1-4",
        "num-nodes=101 strategy=mesh pause=3",
    ] {
        assert_refused(&format!("topology=full {options}"), "--partners");
    }

    let base = "topology=full num-nodes=20 repair=off";
    for options in ["strategy=push kill=50% partners=everybody", "strategy=push kill=0%", "kill=3"]
    {
        measure(&format!("{base} {options}"), 2);
    }
}

#[test]
fn sweep_does_not_change_its_partners() {
    let lab = Lab::new();
    let file = "topology = 'full'\nnum-nodes = [10, 101]\nstrategy = 'push'\nseeds = 1\n";
    fs::write(lab.directory().join("a.toml"), file).unwrap();
    fs::write(lab.directory().join("b.toml"), format!("{file}partners = 'everybody'")).unwrap();

    for line in ["run-experiment a.toml", "run-experiment a.toml --check"] {
        assert!(lab.run(line).fails_usage(line).contains("partners"));
    }
    lab.ok("run-experiment b.toml");
}

#[test]
fn pushing_is_refused_where_it_is_no_model() {
    for large in ["push", "idontwant"] {
        let base = format!("num-nodes=6 strategy=mesh:large={large}");
        for options in ["size=50kB loss=5%", "size=2kB corrupt=1%@1s", "size=60001"] {
            assert_refused(&format!("{base} {options}"), "large=auto");
        }
        for options in ["size=60000 loss=0%", "size=1kB loss=5%"] {
            assert_eq!(mean(&measure(&format!("{base} {options}"), 2), "coverage"), 1.0);
        }
    }
    assert_refused("num-nodes=6 size=50kB loss=5% set-strategy=mesh:large=push@1s", "large=auto");
}

#[test]
fn pushing_into_a_full_queue_is_refused() {
    let base = "topology=random:8 num-nodes=12 size=50kB strategy=mesh:large=push repair=off";
    for run in Study::new(&format!("{base} uplink=10Mbit"), 2).runs() {
        assert!(run.code == Some(2) && run.stderr.contains("--queue"), "{run:?}");
    }
    for options in ["uplink=1Gbit", "uplink=10Mbit queue=10s"] {
        assert_eq!(mean(&measure(&format!("{base} {options}"), 2), "coverage"), 1.0);
    }
}

#[test]
fn default_round_lasts_two_rtts() {
    let base = "topology=full num-nodes=20 round-phase=aligned repair=off";
    for (links, round) in
        [("delay=1ms", 100), ("delay=100ms", 400), ("delay=90ms jitter=10ms", 400)]
    {
        for strategy in ["mongering", "push-pull"] {
            let [default, stated] = [String::new(), format!(":round={round}ms")]
                .map(|round| measure(&format!("{base} {links} strategy={strategy}{round}"), 2));
            assert_eq!(default["figures"], stated["figures"], "{strategy}, {links}");
        }
    }

    let of_file = measure("topology=file:line.csv strategy=mongering", 2);
    assert!(of_file["description"].to_string().contains("round=400ms"), "{of_file}");
}

/// The model leaves a residue of 20 %. Rounds of half an RTT would leave 4 %.
#[test]
#[ignore = "slow"]
fn slow_links_do_not_raise_the_coverage_of_mongering() {
    let results =
        measure("topology=full num-nodes=300 strategy=mongering repair=off delay=100ms", 5);
    assert!((0.72..0.87).contains(&mean(&results, "coverage")), "{results}");
}

#[test]
fn short_rounds_have_no_theory() {
    for (delay, has_theory) in [("25ms", true), ("26ms", false)] {
        let base = "topology=full num-nodes=101 strategy=mongering:round=100ms repair=off";
        let lab = Study::new(&format!("{base} delay={delay}"), 1).lab;
        let compare = "compare-strategies full -n 101 --strategies mongering:round=100ms --repair off --runs 1";

        for line in [&format!("{compare} --delay {delay}"), "run-experiment a.toml"] {
            let theory = &lab.json(line)["cases"][0]["figures"]["coverage"]["theory"];
            assert_eq!(theory.is_number(), has_theory, "{line}");
        }
    }
}

/// A node is up for 20 s on average and then down for 5 s, so a fifth of them are down.
#[test]
#[ignore = "slow"]
fn churn_is_steady_at_the_first_message() {
    let base = "topology=random:8 num-nodes=100 churn=5%/s repair=off";
    for options in ["", "strategy=flood size=2kB warm-up=1", "lead-in=1ms"] {
        let results = measure(&format!("{base} {options}"), 8);
        let coverage = mean(&results, "coverage");
        assert!((0.76..0.84).contains(&coverage), "{options}: {coverage}");
        assert!((coverage + mean(&results, "missed_down") - 1.0).abs() < 0.005, "{options}");
    }
    assert!(mean(&measure(&format!("{base} lead-in=0s"), 2), "coverage") > 0.99);
}

#[test]
fn repair_reaches_the_nodes_that_were_down_at_the_start() {
    let results = measure("topology=random:4 num-nodes=20 from=1 churn=10%/s", 2);
    assert_eq!(mean(&results, "coverage"), 1.0);
    assert!(mean(&results, "last_delivery_us") > 1e6, "{results}");
}

#[test]
fn empty_experiment_is_refused() {
    let lab = Lab::new();
    for text in ["", "# topology = 'line'\n\n"] {
        fs::write(lab.directory().join("a.toml"), text).unwrap();
        lab.run("run-experiment a.toml").fails_usage(text);
    }
}

#[test]
fn input_is_found_only_beside_its_experiment() {
    let lab = Study::new("topology=file:line.csv from=1", 1).lab;
    let path = |name| lab.directory().join(name);
    fs::create_dir(path("other")).unwrap();
    fs::copy(path("a.toml"), path("other/a.toml")).unwrap();
    let missing = lab.run("run-experiment other/a.toml --check");
    assert!(missing.code != Some(0) && missing.stderr.contains("line.csv"), "{missing:?}");

    fs::write(path("other/line.csv"), LINE.replace("100ms", "10ms")).unwrap();
    let results = lab.json("run-experiment other/a.toml --out out");
    assert_eq!(mean(&results["cases"][0], "last_delivery_us"), 30_000.0);
}

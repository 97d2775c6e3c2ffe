//! Every output of a simulation or experiment describes the conditions under which it ran, and an
//! option that has no effect causes a warning.
//!
//! A *sweep* is an experiment that gives some parameters a list of values, and a *case* is one
//! combination of those values.

use std::fs;

use serde_json::Value;

use crate::harness::Lab;

/// An experiment with two cases, in which 20 % of the nodes crash after 1 ms.
const EVENTS: &str = "topology = \"random 6\"\nnum-nodes = 50\nstrategy = [\"flood\", \"tree\"]\n\
                      seeds = 2\n[[events]]\nat = \"1ms\"\nkill = \"20%\"\n";
/// A latency matrix of three regions, in milliseconds.
const REGIONS: &str = "one-way,a,b,c\na,1,20,30\nb,,2,40\nc,,,3\n";

fn write(lab: &Lab, name: &str, text: &str) {
    fs::write(lab.directory().join(name), text).unwrap();
}

fn read(lab: &Lab, name: &str) -> String {
    fs::read_to_string(lab.directory().join(name)).unwrap()
}

/// The lines that describe the conditions of a run.
fn description(json: &Value) -> Vec<String> {
    serde_json::from_value(json["description"].clone()).unwrap()
}

/// Asserts that one line of the description in `json` contains all `parts`, and that each of the
/// other `outputs` contains the whole description.
#[track_caller]
fn assert_described(json: &Value, parts: &[&str], outputs: &[String]) {
    let lines = description(json);
    assert!(lines.iter().any(|line| parts.iter().all(|it| line.contains(it))), "{lines:?}");
    for output in outputs {
        for line in &lines {
            assert!(output.contains(line), "no {line:?} in {output}");
        }
    }
}

/// Runs a command that must succeed, and returns its warnings.
fn warnings(lab: &Lab, line: &str) -> Vec<String> {
    let run = lab.run(line);
    assert_eq!(run.code, Some(0), "{line}: {run:?}");
    run.stderr.lines().filter(|it| it.starts_with("warning")).map(String::from).collect()
}

#[test]
#[ignore = "slow"]
fn output_describes_faults() {
    let lab = Lab::new();
    // The text, the JSON and the HTML page must all give the same description.
    let faults = "random 6 -n 100 --seed 1 --kill 40% --partition 1-5 --at 1ms --heal --at 2ms";
    for (command, crashed) in [
        ("compare-strategies --runs 2 --strategies flood --html a.html", "40%"),
        ("simulate --html a.html", "40 nodes"),
    ] {
        let line = format!("{command} {faults}");
        let (json, outputs) = (lab.json(&line), [lab.ok(&line), read(&lab, "a.html")]);
        assert_described(&json, &[crashed, "crash"], &outputs);
        assert_described(&json, &["1-5", "1.0 ms"], &[]);
    }
    let line = format!("simulate --seeds 2 {faults}");
    assert_described(&lab.json(&line), &["40%", "crash"], &[lab.ok(&line)]);
    let case =
        &lab.json(&format!("compare-strategies --runs 1 --strategies flood {faults}"))["cases"][0];
    assert_eq!(case["incidents"][0]["share"], 0.4);
}

#[test]
#[ignore = "slow"]
fn reports_describe_events_after_merge() {
    let lab = Lab::new();
    write(&lab, "events.toml", EVENTS);
    for part in 1..=2 {
        lab.ok(&format!("run-experiment events.toml --shard {part}/2 --out part-{part}"));
    }
    for (command, out) in
        [("run-experiment events.toml", "a"), ("merge-results part-1 part-2", "b")]
    {
        let text = lab.ok(&format!("{command} --out {out}"));
        let [json, markdown, page] = ["results.json", "report.md", "report.html"]
            .map(|it| read(&lab, &format!("{out}/{it}")));
        let json: Value = serde_json::from_str(&json).unwrap();
        assert_described(&json, &["1.0 ms", "20%", "crash"], &[text, markdown, page]);
        assert_described(&json["cases"][1], &["tree"], &[]);
    }
}

/// With `hop-times = "measured"`, the simulator uses the latencies that were measured on processes.
#[test]
#[ignore = "slow"]
fn merged_output_describes_hop_times() {
    let lab = Lab::new();
    write(&lab, "a.toml", "num-nodes = 4\nseeds = 1\nworld = \"both\"\nhop-times = \"measured\"\n");
    let json =
        lab.json(&format!("run-experiment a.toml --out a --ports-origin {}", lab.ports_origin()));
    assert_described(&json, &["simulated", "measured"], &[lab.ok("merge-results a --out b")]);
    lab.until_empty();
}

#[test]
fn output_describes_link_properties() {
    let lab = Lab::new();
    write(&lab, "all.csv", "source,target,latency_ms\n1,2,40\n2,3,40\n");
    // Every link has its own latency, so the default of 1 ms must not be mentioned.
    let text = lab.ok("simulate file:all.csv --seed 1 --loss 1% --at 1ms");
    assert!(text.contains("40.0 ms per hop"), "{text}");
    let lines = description(&lab.json("simulate file:all.csv --seed 1")).concat();
    assert!(lines.contains("40.0 ms per hop") && !lines.contains("1.0 ms"), "{lines}");
    // Here, one link has no latency of its own and uses the default.
    write(&lab, "some.csv", "source,target,latency_ms,packet_loss\n1,2,40,0.05\n2,3,60,\n3,4,,\n");
    let json = lab.json("simulate file:some.csv --delay 1ms --largest-piece --seed 1");
    let parts = ["40.0 ms to 60.0 ms", "2 of 3 links", "1.0 ms", "5% lost", "largest-piece"];
    assert_described(&json, &parts, &[]);
}

/// Above a size limit, a message is announced and then fetched once, instead of being pushed on
/// every link. The options lie on both sides of that limit. Fetching sends hardly any duplicates,
/// so a low redundancy shows that it was used.
#[test]
#[ignore = "slow"]
fn output_mentions_fetching_only_if_used() {
    let lab = Lab::new();
    for options in [
        "--size 1200 --hosts shared",
        "--size 1201 --hosts shared",
        "--size 1050",
        "--size 1100",
        "--size 2kB --limit short-text-bytes-max=3000",
        "--size 2kB --limit short-text-bytes-max=3000 --hosts shared",
        "--size 2kB --strategy mesh",
        "--size 60000 --strategy mesh:large=push --warm-up 3",
    ] {
        let json = lab.json(&format!("simulate random 6 -n 20 --seed 1 {options}"));
        let is_fetched = json["relative_message_redundancy"].as_f64().unwrap() < 0.5;
        assert_eq!(description(&json).concat().contains("fetches"), is_fetched, "{options}");
    }
}

#[test]
fn sweep_describes_conditions_per_case() {
    let lab = Lab::new();
    let text = "num-nodes = 10\nseeds = 1\nreorder = [\"1%\", \"2%\"]\njitter = \"3ms\"\n\
                size = [\"1kB\", \"2kB\"]\nstrategy = [\"flood\", \"mesh:large=push\"]\n";
    write(&lab, "a.toml", text);
    let json = lab.json("run-experiment a.toml");
    assert_described(&json, &["2kB", "flood", "fetches"], &[]);
    assert_described(&json, &["2kB", "mesh", "pushed"], &[]);
    assert_described(&json, &["10 nodes", "3ms"], &[]);
    // The first line describes all cases, so it must not mention the first case's own values.
    assert!(["1%", "1 kB", "flood"].iter().all(|it| !description(&json)[0].contains(it)), "{json}");
}

#[test]
#[ignore = "slow"]
fn options_without_effect_get_a_warning() {
    let lab = Lab::new();
    write(&lab, "r.csv", REGIONS);
    write(&lab, "all.csv", "source,target,latency_ms\n1,2,40\n2,3,40\n");
    // Each row has options without effect, a word from each expected warning, and further options
    // that make them effective, if there are any.
    for (ineffective, words, remedy) in [
        ("random 4 -n 20 --churn 5%/s --downtime 10ms", &["10ms"][..], "-m 2 --interval 2s"),
        (
            "random 4 -n 20 --uplink 1Mbit:2%,100Mbit --non-relaying 2%",
            &["uplink", "non-relaying"],
            "--add 10",
        ),
        ("line -n 2 --regions r.csv", &["1 of 3 regions"], "--add 1"),
        ("-n 20 --kill 2%", &["kill"], ""),
        ("-n 20 --kill 3 --at 2s", &["kill"], "-m 2 --interval 3s"),
        ("-n 20 --loss 5% --at 2s --seeds 2", &["links"], "--add 1 --at 3s"),
        ("-n 20 --start 3 --at 1ms", &["start"], "--kill 3"),
        ("-n 20 --resume 3 --at 1ms", &["resume"], "--pause 3"),
        ("-n 20 --heal --at 1ms", &["heal"], "--partition 3"),
        ("-n 20 --relays 2 --strategy tree", &["relays"], "--set-strategy flood"),
        ("-n 20 --round-phase aligned", &["round-phase"], "--strategy push-pull"),
        ("-n 20 --warm-up 5", &["warm-up"], "--strategy tree"),
        ("-n 20 --interval 1s", &["interval"], "-m 2"),
        ("-n 20 --churn 0%/s --downtime 1s", &["downtime"], ""),
        ("-n 20 --undirected", &["undirected"], ""),
        ("file:all.csv --delay 5ms", &["delay"], ""),
    ] {
        let found = warnings(&lab, &format!("simulate {ineffective} --seed 1"));
        assert_eq!(found.len(), words.len(), "{ineffective}: {found:?}");
        assert!(found.iter().zip(words).all(|(it, word)| it.contains(word)), "{found:?}");
        if !remedy.is_empty() {
            assert_eq!(
                warnings(&lab, &format!("simulate {ineffective} {remedy} --seed 1")),
                [""; 0]
            );
        }
    }
    // Node 2 gets the message at 1 ms, and node 3 would get it at 2 ms. A crash in between prevents
    // that delivery, so it has an effect and there is no warning.
    assert_eq!(
        warnings(&lab, "simulate line -n 3 --from 1 --kill 3 --at 1500us --seed 1"),
        [""; 0]
    );
}

/// Killing 2 % of the nodes kills none of 10, but one of 50. Only the smaller case gets a warning.
#[test]
#[ignore = "slow"]
fn sweep_warns_only_about_affected_cases() {
    let lab = Lab::new();
    let text = "num-nodes = [10, 50]\nstrategy = [\"flood\", \"tree\"]\nrelays = 2\nseeds = 2\n\
                kill = [\"0%\", \"2%\"]\n";
    write(&lab, "a.toml", text);
    for line in ["run-experiment a.toml --out a", "merge-results a --out b"] {
        let [warning] = &warnings(&lab, line)[..] else { panic!("{line}") };
        assert!(warning.contains("num-nodes 10") && warning.contains("kill 2%"), "{warning}");
    }
    let line = "compare-strategies -n 10 --runs 2 --seed 1 --strategies flood,tree --kill 2%";
    assert_eq!(warnings(&lab, line).len(), 1);
}

#[test]
#[ignore = "slow"]
fn event_time_defaults_to_zero() {
    let lab = Lab::new();
    write(&lab, "zero.toml", &EVENTS.replace("1ms", "0ms"));
    write(&lab, "untimed.toml", &EVENTS.replace("at = \"1ms\"\n", ""));
    let [zero, untimed] =
        ["zero", "untimed"].map(|it| lab.json(&format!("run-experiment {it}.toml")));
    assert_eq!(zero["cases"], untimed["cases"]);
    assert_eq!(zero["cases"][0]["incidents"][0]["after_us"], 0);
}

#[test]
#[ignore = "slow"]
fn formula_symbols_are_defined() {
    let lab = Lab::new();
    for options in [
        "random 3 --strategies flood",
        "random 3 --strategies tree --from 1",
        "full --strategies push",
        "full --strategies mongering:round=10ms",
        "full --strategies push-pull:round=10ms --round-phase aligned",
    ] {
        let line = format!("compare-strategies {options} -n 102 --repair off --runs 1 --seed 1");
        let page = lab.ok(&format!("{line} --html -"));
        let (_, theory) = page.split_once("Comparison with theory").unwrap();
        let (table, notes) = theory.split_once("</table>").unwrap();
        // The last cell of each row has the formula. Its symbols are the one-letter words other
        // than the article "a", and the notes below the table must define each.
        let formulas = table.split("</td></tr>").filter_map(|row| row.rsplit('>').next());
        let words = formulas.flat_map(|it| it.split(|c: char| !c.is_alphabetic()));
        let symbols: Vec<&str> = words.filter(|it| it.len() == 1 && *it != "a").collect();
        assert!(!symbols.is_empty(), "{table}");
        for symbol in symbols {
            let defines = |prefix| notes.contains(&format!("{prefix}{symbol} is "));
            assert!(defines("<p>") || defines("; "), "{symbol} in {theory}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn default_partners_are_named_if_they_matter() {
    let lab = Lab::new();
    let command = "simulate full --repair off --seed 1 --time-limit 20ms";
    for faults in ["--kill 50%", "--kill 50% --seeds 2"] {
        let line = format!("{command} -n 101 {faults}");
        assert_described(&lab.json(&line), &["crashed", "--partners"], &[lab.ok(&line)]);
    }
    for options in
        ["-n 100 --kill 50%", "-n 101 --kill 0%", "-n 101 --kill 50% --partners everybody"]
    {
        assert!(!lab.ok(&format!("{command} {options}")).contains("--partners"), "{options}");
    }
}

#[test]
fn stated_transfer_matches_the_number_of_trips() {
    let lab = Lab::new();
    let line = "simulate line -n 4 --from 1 --size 2kB --delay 40ms --warm-up 2 --seed 1";
    for strategy in ["flood", "tree", "tree:roots=separate", "mesh", "mesh:large=push"] {
        let text = lab.ok(&format!("{line} --strategy {strategy}"));
        let takes_three_trips =
            text.lines().any(|row| row.contains("120.0 ms") && row.contains("100 %"));
        assert_eq!(text.contains("fetches"), !takes_three_trips, "{text}");
    }
    assert_described(&lab.json(&format!("{line} --set-strategy mesh")), &["until", "pushed"], &[]);
}

#[test]
fn runs_of_other_versions_are_described_by_their_options_only() {
    let lab = Lab::new();
    let text = "num-nodes = 6\nstrategy = ['flood', 'tree:roots=separate']\nsize = '2kB'";
    let unchanged = "overlay = 'fixed'\nhosts = 'separate'";
    write(&lab, "a.toml", &format!("{text}\nwarm-up = 1\nseeds = 1\n{unchanged}"));
    let new = description(&lab.json("run-experiment a.toml --out a"));
    let runs = read(&lab, "a/runs.csv");
    let version = runs.trim_end().rsplit(',').next().unwrap();
    write(&lab, "a/runs.csv", &runs.replace(version, "0.1.4"));
    assert!(new.len() > 1, "{new:?}");
    for line in ["merge-results a --out b", "run-experiment a.toml --out a"] {
        assert_eq!(description(&lab.json(line)), new[..1]);
    }
}

#[test]
fn head_start_of_pulling_is_stated() {
    for (other, phase, is_stated) in [
        ("mongering", "aligned", true),
        ("mongering", "random", false),
        ("push-pull", "aligned", false),
    ] {
        let options = format!("--strategies {other},mongering:mode=pull --round-phase {phase}");
        let text = Lab::new().ok(&format!("compare-strategies -n 4 --runs 1 --seed 1 {options}"));
        assert_eq!(text.contains("sooner"), is_stated, "{text}");
    }
}

/// Only a strategy that pushes payloads of several packets gets this condition.
#[test]
#[ignore = "slow"]
fn pushed_payloads_state_the_cost_of_a_lost_packet() {
    let lab = Lab::new();
    for (strategy, is_fragile) in [("mesh:large=push", true), ("flood", false)] {
        let json = lab.json(&format!(
            "simulate random 6 -n 20 --seed 1 --size 50kB --uplink 100Mbit --strategy {strategy}"
        ));
        assert_eq!(description(&json).concat().contains("lost packet"), is_fragile, "{json}");
    }
}

//! `simulate`: seeds, origins, stop conditions and exit codes.
//!
//! In the JSON, `spreads` has one entry per message, `incidents` lists the faults, and `figures`
//! holds metrics. `everywhere_after_us` is the time at which every live node had every message.

use std::fs;
use std::io::Write;
use std::process::Stdio;

use crate::harness::{Lab, finish, signal, wait_for};
use gossip_protocol::MAGIC;
use rustix::io::ioctl_fionread;
use rustix::process::Signal;
use serde_json::Value;

/// The JSON of a command, without the seeds.
fn json_without_seeds(lab: &Lab, line: &str) -> Value {
    let mut json = lab.json(line);
    for name in ["seed", "graph_seed", "noise_seed"] {
        json[name].take();
    }
    json
}

/// `--seed` determines the whole run. Overriding the seed of the graph or of the noise (loss and
/// jitter) changes the latencies, but not which nodes send.
#[test]
fn seeds_are_reproducible_and_independent() {
    let lab = Lab::new();
    let line = "simulate random 4 -n 200 --messages 3 --loss 10% --jitter 2ms --seed 7";
    let json = lab.json(line);
    assert_eq!(json, lab.json(line));
    assert_eq!(json["graph_seed"], 7, "the same graph as `start-network --seed 7`");
    // Derived seeds can be passed explicitly.
    let again = format!("{line} --graph-seed 7 --noise-seed {}", json["noise_seed"]);
    assert_eq!(json, lab.json(&again));
    let origins = |json: &Value| -> Vec<Value> {
        json["spreads"].as_array().unwrap().iter().map(|spread| spread["origin"].clone()).collect()
    };
    for other_seed in ["--graph-seed 8", "--noise-seed 8"] {
        let changed = json_without_seeds(&lab, &format!("{line} {other_seed}"));
        assert_ne!(
            changed["latency_percentiles_us"], json["latency_percentiles_us"],
            "{other_seed}"
        );
        assert_eq!(origins(&changed), origins(&json), "{other_seed}");
    }
    let text = lab.ok(&format!("{line} --graph-seed 8"));
    assert!(text.contains("seed 7, graph seed 8"), "{text}");
}

#[test]
fn from_selects_the_origin() {
    let lab = Lab::new();
    let json = lab.json("simulate circular -n 9 --messages 4 --from 5");
    let spreads = json["spreads"].as_array().unwrap();
    assert!(spreads.len() == 4 && spreads.iter().all(|spread| spread["origin"] == 5), "{json}");
    let error = lab.run("simulate circular -n 9 --from 10").fails_usage("an unknown origin");
    assert!(error.contains("node 10") && error.contains("9 nodes"), "{error}");
}

#[test]
fn partial_coverage_fails_only_with_repair() {
    let lab = Lab::new();
    let line = "simulate -n 50 --loss 100% --time-limit 200ms --seed 1";
    let run = lab.run(line);
    assert!(run.code == Some(1) && run.stdout.contains("coverage   "), "{run:?}");
    for part in ["error: ", "1 of 50 nodes", "  next: "] {
        assert!(run.stderr.contains(part), "{part}: {run:?}");
    }
    // Without repair, partial coverage is a valid result.
    let json = lab.json(&format!("{line} --repair off"));
    assert!(json["coverage"] == 0.02 && json["ended"] == "quiet", "{json}");
}

#[test]
fn ctrl_c_prints_partial_results() {
    let lab = Lab::new();
    let capture = lab.directory().join("run.pcapng");
    let mut command = lab.command("simulate -n 20000 --loss 100% --capture");
    let child = command.arg(&capture).spawn().unwrap();
    wait_for("the simulation to begin", || capture.exists());
    signal(i32::try_from(child.id()).unwrap(), Signal::INT);
    let run = finish(child);
    assert_eq!(run.code, Some(1), "{run:?}");
    assert!(run.stdout.contains("interrupted"), "{run:?}");
    assert!(run.stderr.contains("interrupted"), "{run:?}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn ctrl_c_does_not_wait_for_setup() {
    let lab = Lab::new();
    // The setup never ends, because the topology file stays open.
    let mut command = lab.command("simulate file:/dev/stdin");
    let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
    let pid = child.id();
    let mut stdin = child.stdin.take().unwrap();

    // The signal handler is installed before the file is read.
    stdin.write_all(b"1 2\n").unwrap();
    wait_for("the simulation to read its input", || ioctl_fionread(&stdin) == Ok(0));
    signal(i32::try_from(pid).unwrap(), Signal::INT);
    let run = finish(child);
    assert!(run.code == Some(1) && run.stderr.contains("interrupted"), "{run:?}");
    assert!(run.stdout.is_empty(), "{run:?}");
}

#[test]
#[ignore = "slow"]
fn several_seeds_match_single_runs() {
    let lab = Lab::new();
    let line = "simulate random 4 -n 100 --loss 10% --strategy push --repair off";
    let json = lab.json(&format!("{line} --seed 3 --seeds 5"));
    let runs = json["runs"].as_array().unwrap();
    assert_eq!(runs.len(), 5);
    for (run, seed) in runs.iter().zip(3..) {
        let alone = lab.json(&format!("{line} --seed {seed}"));
        assert_eq!(run["seed"], seed);
        for name in ["coverage", "copies", "bytes", "relative_message_redundancy"] {
            assert_eq!(run[name].as_f64(), alone[name].as_f64(), "{name} from seed {seed}");
        }
    }
    let coverages = runs.iter().map(|run| run["coverage"].as_f64().unwrap());
    let reported = &json["figures"]["coverage"];
    let mean = coverages.sum::<f64>() / 5.0;
    assert!((reported["mean"].as_f64().unwrap() - mean).abs() < 1e-12, "{reported}");
    assert!(
        reported["margin_95"].as_f64().unwrap() > 0.0 && reported["run_count"] == 5,
        "{reported}"
    );
    let text = lab.ok(&format!("{line} --seed 3 --seeds 5"));
    assert!(text.contains("seeds 3 to 7") && text.contains("5 runs"), "{text}");
    let run = lab.run("simulate -n 20 --loss 100% --time-limit 100ms --seeds 2 --seed 8");
    assert_eq!(run.code, Some(1), "{run:?}");
    assert!(run.stderr.contains("seed 8") && run.stderr.contains("100.0 ms"), "{run:?}");
    assert!(!run.stdout.is_empty());
}

#[test]
fn faults_take_effect_on_time() {
    let lab = Lab::new();
    // The second message is sent during the partition, and crosses after it heals.
    let line = "simulate circular -n 20 --from 1 --messages 3 --interval 1s --seed 1 \
                --partition 11-20 --at 500ms --heal --at 1500ms --kill 2-6 --at 1900ms";
    let json = lab.json(line);
    let full_coverage_us =
        |index: usize| json["spreads"][index]["time_to_us"]["p100"].as_u64().unwrap();
    assert!(full_coverage_us(0) < 100_000 && full_coverage_us(1) > 500_000, "{json}");
    assert_eq!((&json["coverage"], &json["ended"]), (&1.0.into(), &"quiet".into()));
    let incidents = json["incidents"].as_array().unwrap();
    let kinds: Vec<&Value> = incidents.iter().map(|incident| &incident["kind"]).collect();
    assert_eq!(kinds, ["partition", "heal", "kill"]);
    // `ranges` lists the killed nodes as inclusive pairs of first and last node.
    let killed = incidents[2]["ranges"].as_array().unwrap().iter();
    let killed = killed.map(|range| 1 + range[1].as_u64().unwrap() - range[0].as_u64().unwrap());
    assert_eq!(killed.sum::<u64>(), 5, "{incidents:?}");
    let text = lab.ok(line);
    assert!(text.lines().any(|line| line.contains("500.0 ms") && line.contains("11-20")), "{text}");
    let error = lab.run("simulate --at 2s --kill 10%").fails_usage("--at without an event");
    assert!(error.contains("--kill 10% --at 2s"), "{error}");
    lab.run("simulate -n 20 --kill 21").fails_usage("an unknown node");
}

/// The JSON embedded in a page.
fn page_data(page: &str) -> Value {
    let (_, data) = page.split_once("<script id=\"data\" type=\"application/json\">").unwrap();
    serde_json::from_str(data.split_once("</script>").unwrap().0).unwrap()
}

#[test]
fn page_matches_json_after_crashes() {
    let lab = Lab::new();
    let json = lab.json(
        "simulate random 4 -n 24 --seed 4 --from 1 --kill 5-6 --at 2ms --kill 7 --html page.html",
    );
    let page = std::fs::read_to_string(lab.directory().join("page.html")).unwrap();
    let figures = &page_data(&page)["messages"][0]["figures"];
    assert_eq!((&json["coverage"], &figures["coverage"]["value"]), (&1.0.into(), &1.0.into()));
    assert_eq!(figures["coverage"]["have"], json["spreads"][0]["reached"], "{json}");
    for (page_field, reported) in [("copies", "copies"), ("bytes", "bytes")] {
        assert_eq!(figures[page_field]["value"], json[reported], "{page_field}");
    }
    for percentile in ["p50", "p90", "p99", "p100"] {
        let time = figures["time_to_us"][percentile]["value"].as_f64();
        assert_eq!(time, json["spreads"][0]["time_to_us"][percentile].as_f64(), "{percentile}");
    }
    // Theory applies to the flood only.
    lab.ok("simulate -n 24 --strategy push-pull --seed 4 --html page.html");
    let page = std::fs::read_to_string(lab.directory().join("page.html")).unwrap();
    assert_eq!(page_data(&page)["messages"][0]["figures"]["copies"]["theory"], Value::Null);
}

/// The origin, node 5, is killed before it can send.
#[test]
fn unsent_message_fails_the_run() {
    let lab = Lab::new();
    for seeds_option in ["", " --seeds 2"] {
        let run =
            lab.run(&format!("simulate circular -n 32 --kill 5 --from 5 --seed 1{seeds_option}"));
        assert_eq!(run.code, Some(1), "{run:?}");
        assert!(run.stderr.contains("1 message ") && run.stderr.contains("sent"), "{run:?}");
        assert!(!run.stdout.contains("100 %"), "{run:?}");
    }
    // Events must lie within the time limit, and consecutive seeds must fit in a `u64`.
    let error = lab.run("simulate -n 20 --kill 5 --at 10s --time-limit 3s").fails_usage("too late");
    assert!(error.contains("--time-limit"), "{error}");
    lab.run(&format!("simulate -n 10 --seed {} --seeds 2", u64::MAX))
        .fails_usage("seeds that overflow");
    lab.ok(&format!("simulate -n 10 --seed {} --seeds 2", u64::MAX - 1));
    let json = lab.json("simulate -n 10 --seed 1 --messages 61 --interval 1s --time-limit 2min");
    assert_eq!(json["ended"], "quiet", "longer than a minute: {json}");
}

#[test]
#[ignore = "slow"]
fn partners_everybody_floods_to_every_node() {
    let lab = Lab::new();
    // A large `full` graph has only some of its links, but every node still reaches every other
    // directly.
    for (nodes, links) in [(8, 28), (400, 1_600)] {
        let json = lab.json(&format!("simulate full -n {nodes} --partners everybody --seed 1"));
        assert_eq!(json["graph"]["link_count"], links);
        // Every node floods a copy to every other.
        assert_eq!(
            (&json["copies"], &json["last_delivery_hop"]),
            (&(nodes * (nodes - 1)).into(), &1.into())
        );
    }
    // A restarted node gets the payload again, even without repair.
    let json = lab.json(
        "simulate random 3 -n 4 --strategy push-pull --repair off --partners everybody --seed 1 \
         --kill 3 --at 250ms --start 3 --at 300ms",
    );
    assert!(json["everywhere_after_us"].as_u64().unwrap() > 300_000, "{json}");
}

/// Node 5 gets the message, crashes, and gets it again after restarting at 6 s. The message's
/// latency counts the first delivery, whereas `everywhere_after_us` counts the second.
#[test]
fn restart_keeps_first_delivery_time() {
    let lab = Lab::new();
    let line = "simulate circular -n 10 --seed 1 --from 1 --kill 5 --at 20ms --start 5 --at 6s";
    let json = lab.json(line);
    assert_eq!(json["spreads"][0]["time_to_us"]["p100"], 5_000);
    assert!(json["everywhere_after_us"].as_u64().unwrap() > 6_000_000);
}

/// The UDP payloads in a little-endian pcapng capture, and whether each was lost.
pub(crate) fn datagrams(capture: &[u8]) -> Vec<(&[u8], bool)> {
    let mut rest = capture;
    let mut found = Vec::new();
    while !rest.is_empty() {
        let u32_at =
            |index: usize| u32::from_le_bytes(rest[index..index + 4].try_into().unwrap()) as usize;
        let (block_type, length) = (u32_at(0), u32_at(4));
        assert_eq!(u32_at(length - 4), length, "each block ends with its length");
        // Type 6 is an Enhanced Packet Block. It has the captured length at offset 20, and the
        // packet at offset 28. Within the packet, the IPv4 and UDP headers take another 28 bytes.
        if block_type == 6 {
            let packet = &rest[28..28 + u32_at(20)];
            assert!(packet[0] == 0x45 && packet[9] == 17, "UDP in IPv4");
            // The simulator marks a dropped packet with a comment in its block.
            let is_lost = rest[..length].windows(4).any(|word| word == b"lost");
            found.push((&packet[28..], is_lost));
        }
        rest = &rest[length..];
    }
    found
}

#[test]
fn writes_capture_and_pictures() {
    let lab = Lab::new();
    let read = |name: &str| fs::read(lab.directory().join(name)).unwrap();
    let line =
        "simulate -n 12 --seed 1 --loss 30% --capture all.pcapng --dot tree.dot --html page.html";
    let run = lab.run(line);
    assert!(run.stderr.contains("tree.dot"), "{run:?}");
    let json = lab.json(line);
    let capture = read("all.pcapng");
    let datagrams = datagrams(&capture);
    assert!(datagrams.iter().all(|(datagram, _)| datagram.starts_with(&MAGIC)));
    let control = json["control"]["datagrams"].as_u64().unwrap() as usize;
    let copies = json["copies"].as_u64().unwrap() as usize;
    // `control` counts the datagrams without a copy. Each of the others carries at least one copy.
    assert!((control + 1..=control + copies).contains(&datagrams.len()), "{}", datagrams.len());
    let lost = datagrams.iter().filter(|(_, is_lost)| *is_lost).count();
    assert!((1..datagrams.len() / 2).contains(&lost), "{lost} of {}", datagrams.len());
    let id = json["spreads"][0]["id"].as_str().unwrap().to_owned();
    for name in ["tree.dot", "page.html"] {
        let text = String::from_utf8(read(name)).unwrap();
        assert!(text.contains(&id) && text.contains("message 1"), "{name}: {text:.500}");
    }
    lab.run("simulate --capture all.txt").fails_usage("an unsupported extension");
    lab.run("simulate --messages 2 --dot tree.dot").fails_usage("two trees");
    lab.run("simulate -n 10001 --html page.html").fails_usage("too many nodes for a page");
}

#[test]
fn zero_means_none() {
    let lab = Lab::new();
    let run = |options| lab.json(&format!("simulate -n 10 -m 3 --seed 1 {options}"));
    let time = |options| run(options)["everywhere_after_us"].as_f64().unwrap();

    for options in ["--jitter 0ms", "--jitter 0", "--add 0"] {
        assert_eq!(time(options), time(""), "{options}");
    }
    assert!(time("--delay 0ms --interval 0") < time(""));
    lab.run("simulate --time-limit 0s").fails_usage("no time to run");
}

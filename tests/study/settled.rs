//! Studies start from a settled network, whatever their size, length and stop rule.

use std::fs;

use serde_json::Value;

use crate::harness::Lab;

fn coverage(json: &Value) -> f64 {
    json["figures"]["coverage"]["mean"].as_f64().unwrap()
}

fn run_experiment(lab: &Lab, text: &str) -> Vec<Value> {
    fs::write(lab.directory().join("study.toml"), text).unwrap();
    lab.json("run-experiment study.toml --out results")["cases"].as_array().unwrap().clone()
}

#[test]
#[ignore = "slow"]
fn push_matches_theory_at_any_age() {
    let text = "topology = 'full'\nnum-nodes = [101, 300]\nstrategy = 'push:fanout=3'\nloss = '20%'\n\
                repair = 'off'\noverlay = 'fixed'\nmessages = 20\ninterval = ['100ms', '2s']\nseeds = 3";
    let cases = run_experiment(&Lab::new(), text);
    assert_eq!(cases.len(), 4);
    for case in cases {
        assert!((0.83..0.91).contains(&coverage(&case)), "{case}");
    }
}

#[test]
#[ignore = "slow"]
fn overlay_heals_after_a_mass_crash_at_the_start() {
    let command = "simulate random 5 -n 500 --repair off --kill 80% -m 30 --interval 1s --seeds 3 \
                   --overlay healing";
    for extra in ["", "--warm-up 1", "--settle 5s"] {
        let coverage = coverage(&Lab::new().json(&format!("{command} --seed 1 {extra}")));
        assert!((0.80..0.90).contains(&coverage), "{extra}: {coverage}");
    }
}

#[test]
fn copies_to_dead_nodes_are_those_on_the_wire() {
    let json = Lab::new()
        .json("simulate star -n 11 --from 1 --kill 3-11 --repair off -m 20 --interval 1s --seed 1");
    assert_eq!(json["with_text"], json["traffic"]["for_payload"]["datagrams"]);
}

#[test]
#[ignore = "slow"]
fn slow_links_work_under_either_stop_rule() {
    for until in ["quiet", "covered"] {
        let command = "simulate random 4 -n 200 --delay 4s --repair off --seed 1 --until";
        assert_eq!(Lab::new().json(&format!("{command} {until}"))["coverage"], 1.0);
    }
}

#[test]
#[ignore = "slow"]
fn slow_links_work_in_a_large_network() {
    let json = Lab::new().json("simulate random 4 -n 10001 --delay 4s --repair off --seed 1");
    assert_eq!(json["coverage"], 1.0);
}

#[test]
#[ignore = "slow"]
fn leaving_the_topology_is_reported_with_working_advice() {
    let (lab, ring) = (Lab::new(), "ring -n 1000 --from 1 --delay 50ms --seed 1");
    for command in
        ["simulate", "simulate --seeds 2", "compare-strategies --strategies flood --runs 1"]
    {
        let healing = lab.ok(&format!("{command} {ring} --overlay healing"));
        assert!(healing.contains("--overlay"), "{command}");
    }
    let fixed = lab.json(&format!("simulate {ring} --overlay fixed"));
    assert!(fixed["last_delivery_hop"] == 500 && fixed["off_topology_share"] == 0.0, "{fixed}");
    // Links that the scenario itself adds or replaces belong to the topology.
    let changed = "simulate ring -n 20 -m 9 --add 3 --rewire 3-4 --at 30ms --seed 1";
    assert_eq!(lab.json(changed)["off_topology_share"], 0.0);
}

#[test]
#[ignore = "slow"]
fn announcing_flood_is_reported_with_working_advice() {
    let lab = Lab::new();
    let stream = "full -n 5 --from 1 -m 100 --size 1kB --delay 10ms --downlink 2Mbit --seed 1";
    let advice = "`--repair off` sends";
    for command in
        ["simulate", "simulate --seeds 2", "compare-strategies --strategies flood --runs 1"]
    {
        assert!(lab.ok(&format!("{command} {stream}")).contains(advice), "{command}");
        assert!(!lab.ok(&format!("{command} {stream} --repair off")).contains(advice), "{command}");
    }
}

#[test]
fn faults_and_times_count_from_the_end_of_settling() {
    let command = "simulate line -n 3 --from 1 --repair off --settle 90s --seed 1";
    let json = Lab::new().json(command);
    assert_eq!(json["everywhere_after_us"], 2_000);
    assert!(json["traffic"]["in_warm_up"]["datagrams"].as_u64() > Some(250), "{json}");
    // After 90 s of total loss, node 1 would have no neighbour left to send to.
    let lossy = Lab::new().json(&format!("{command} --loss 100%"));
    assert!(lossy["copies"] == 1 && lossy["missed"]["lost"] == 1, "{lossy}");
}

/// The output explains a theory outside the interval: by rare die-outs, and by up to 1 % for size.
#[test]
#[ignore = "slow"]
fn push_theory_is_near_the_interval_of_30_seeds() {
    let text = "topology = 'full'\nnum-nodes = 300\nloss = ['0%', '20%']\nrepair = 'off'\nmessages = 5\nseeds = 30\n\
                strategy = ['push:fanout=2', 'push:fanout=3', 'push:fanout=4', 'push:fanout=5']";
    let cases = run_experiment(&Lab::new(), text);
    assert_eq!(cases.len(), 8);
    for figure in cases.iter().map(|case| &case["figures"]["coverage"]) {
        let [low, theory, high] =
            ["low_95", "theory", "high_95"].map(|it| figure[it].as_f64().unwrap());
        assert!((low - 0.01..=high).contains(&theory), "{figure}");
    }
}

#[test]
#[ignore = "slow"]
fn only_processes_with_random_partners_are_said_to_need_handshakes() {
    let mentions = |options: &str| {
        let command = "compare-strategies ring -n 4 --strategies push --runs 1 --warm-up 0";
        Lab::new().ok(&format!("{command} {options}")).contains("handshake")
    };
    assert!(mentions("--partners everybody --world both"));
    assert!(!mentions("--partners everybody") && !mentions("--world both"));
}

#[test]
fn filling_member_tables_is_not_measured() {
    let [by_default, late] = ["", "--settle 30s"].map(|option| {
        let command = "simulate random 4 -n 40 --seed 1 --member-table on -m 2 --interval 2s";
        let json = Lab::new().json(&format!("{command} {option}"));
        json["traffic"]["idle"]["datagrams"].as_u64().unwrap()
    });
    assert!(by_default < 2 * late, "{by_default} and {late}");
}

/// A mesh of about 7 links has a redundancy of 5. Nodes that graft all at once get 10 links.
#[test]
#[ignore = "slow"]
fn mesh_stays_near_its_degree() {
    for start in [
        "--strategy mesh",
        "--strategy mesh --settle 20s",
        "--strategy mesh:heartbeat=60s",
        "--strategy mesh:heartbeat=100ms --round-phase aligned",
    ] {
        let json = Lab::new().json(&format!("simulate random 20 -n 200 --seed 1 {start}"));
        let redundancy = json["relative_message_redundancy"].as_f64().unwrap();
        assert!((4.5..6.0).contains(&redundancy), "{start}: {redundancy}");
    }
}

#[test]
#[ignore = "slow"]
fn message_does_not_wait_for_the_mesh_to_form() {
    let command = "simulate random 20 -n 200 --seed 1 --repair off -m 2 --interval 200ms";
    let json = Lab::new().json(&format!("{command} --set-strategy mesh --at 100ms"));
    let time = json["spreads"][1]["time_to_us"]["p100"].as_u64();
    assert!(time.is_some_and(|micros| micros < 10_000), "{}", json["spreads"]);
}

#[test]
#[ignore = "slow"]
fn first_samples_follow_their_limit() {
    let command = "simulate random 3 -n 300 --kill 95% --repair off -m 10 --interval 30s \
                   --overlay healing --time-limit 400s --seed 1 --seeds 5 --limit sample-max";
    let [small, large] =
        [16, 64].map(|size| coverage(&Lab::new().json(&format!("{command}={size}"))));
    assert!(small < 0.7 && large > 0.8, "{small} and {large}");
}

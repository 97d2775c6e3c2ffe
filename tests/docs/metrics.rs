//! The `--metrics` HTTP endpoint: its Prometheus series, the `/health` and `/ready` checks, and
//! misbehaving clients. One test generates the table in `docs/reference/metrics.md`.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

use gossip_protocol::Statistics;
use rustix::process::Signal;

use crate::generated;
use crate::harness::{self, Lab, TEST_TIMEOUT, finish, path_to_program, signal, wait_for};

/// Returns the response's status and body, or status 0 if the request failed.
fn get(port: u16, path: &str) -> (u16, String) {
    let answer = minreq::get(format!("http://127.0.0.1:{port}{path}"))
        .with_timeout(TEST_TIMEOUT.as_secs())
        .send();
    answer.map(|it| (it.status_code, it.as_str().unwrap().to_owned())).unwrap_or_default()
}

/// Starts a ring, and returns node 1's metrics port. Node 2 has the next port, and so on.
fn start(lab: &Lab, nodes: u32) -> u16 {
    // Use the upper half of the lab's ports, because the nodes listen in the lower half.
    let origin = lab.ports_origin() + 40;
    let output = lab.start(&format!("circular -n {nodes} --metrics {origin}"));
    assert!(output.contains(&format!("http://127.0.0.1:{}/metrics", origin + 1)), "{output}");
    origin + 1
}

#[test]
#[ignore = "needs Linux and promtool"]
fn serves_metrics_that_pass_promtool() {
    let lab = Lab::new();
    let port = start(&lab, 3);
    for line in ["send-message 1 apple", "add-node", "wait-message last --timeout 60s"] {
        lab.ok(line);
    }
    // The added node, number 4, serves metrics too.
    assert!(get(port + 3, "/metrics").1.contains("\ngossip_delivered_total{node=\"4\"} 1\n"));
    assert_eq!(lab.json("show-network")["nodes"][0]["metrics_addr"], format!("127.0.0.1:{port}"));
    assert!(harness::connect(("127.0.0.2", port)).is_err(), "it must listen on 127.0.0.1 only");

    let (text, file) = (get(port, "/metrics").1, lab.directory().join("scraped"));
    assert!(text.contains("\ngossip_accepted_total{node=\"1\"} 1\n"), "{text}");
    fs::write(&file, text).unwrap();
    let mut promtool = lab.tool("promtool");
    promtool
        .env("PATH", format!("{}:{}/target/tools", path_to_program(), env!("CARGO_MANIFEST_DIR")));
    let run = finish(
        promtool.args(["check", "metrics"]).stdin(File::open(file).unwrap()).spawn().unwrap(),
    );
    assert_eq!(
        (run.code, run.stderr.trim()),
        (Some(0), ""),
        "scripts/test --all installs promtool"
    );
}

/// Each statistic must appear in `show-network` and at the endpoint. Only counters have a total.
#[test]
fn exports_every_statistic() {
    let lab = Lab::new();
    let port = start(&lab, 3);
    lab.ok("send-message 1 apple");
    lab.ok("wait-message last --timeout 60s");
    let (shown, text) = (lab.json("show-network"), get(port, "/metrics").1);
    let (node, totals) = (&shown["nodes"][0]["statistics"], &shown["totals"]["statistics"]);
    for statistic in Statistics::declared() {
        let (name, help) = (statistic.name(), statistic.help());
        assert!(node[name].is_u64(), "{name}");
        assert_eq!(totals[name].is_u64(), statistic.is_counter(), "{name}");
        let is_its_help = |line: &str| line.starts_with("# HELP") && line.ends_with(&help);
        assert!(text.lines().any(is_its_help), "{name}");
    }
    assert_eq!([&node["accepted"], &totals["delivered"]], [1, 3]);
}

#[test]
fn series_are_up_to_date() {
    let lab = Lab::new();
    let (_, text) = get(start(&lab, 1), "/metrics");
    let helps = text.lines().filter_map(|line| line.strip_prefix("# HELP ")?.split_once(' '));
    let rows: String = helps.map(|(name, help)| format!("| `{name}` | {help} |\n")).collect();
    generated::assert_up_to_date(
        "docs/reference/metrics.md",
        &format!("\n| Series | Meaning |\n|---|---|\n{rows}"),
    );
}

/// An alert on a series that was renamed would stay silent, and pass the tests of the rules.
#[test]
fn alerts_use_only_exported_series() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    lab.ok("new-key api.token");
    let [listen, api, port] = [1, 2, 3].map(|offset| lab.ports_origin() + offset);
    let line = format!(
        "run-node --listen 127.0.0.1:{listen} --key-file my.key --metrics {port} --api {api} \
         --api-token-file api.token --timing discovery-time=500ms"
    );
    let node = lab.command(&line).spawn().unwrap();
    wait_for("the node to be healthy", || get(port, "/health").0 == 200);
    // The series of consumers exist only once there is a consumer, and the node knows its lag.
    lab.ok("follow-messages local --consumer billing --until now");
    let has_lag = || get(port, "/metrics").1.contains("\ngossip_consumer_lag_seconds{");
    wait_for("the consumer's lag", has_lag);
    let (_, exported) = get(port, "/metrics");
    signal(node.id().try_into().unwrap(), Signal::INT);
    finish(node);

    let rules = include_str!("../../deploy/prometheus/alerts.yaml");
    let words = rules.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let series: Vec<&str> = words.filter(|word| word.starts_with("gossip_")).collect();
    assert!(!series.is_empty());
    for name in series {
        assert!(exported.contains(&format!("# TYPE {name} ")), "{name}");
    }
}

#[test]
#[ignore = "slow"]
fn readiness_needs_a_neighbour() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let [one, two, metrics_port] = [1, 2, 3].map(|offset| lab.ports_origin() + offset);
    let run =
        |line: String| lab.command(&format!("run-node {line} --key-file my.key")).spawn().unwrap();
    let first = run(format!(
        "1 --listen 127.0.0.1:{one} --peer 2@127.0.0.1:{two} --metrics {metrics_port}"
    ));
    wait_for("node 1 to be healthy", || get(metrics_port, "/health").0 == 200);
    assert_eq!(get(metrics_port, "/ready"), (503, "no neighbour is alive\n".into()));
    assert_eq!(get(metrics_port, "/caught-up").0, 503);
    let taken = finish(run(format!("2 --listen 127.0.0.1:{two} --metrics {metrics_port}")));
    assert!(taken.fails("a port that is taken").contains("node 2 cannot serve metrics"));
    let second = run(format!("2 --listen 127.0.0.1:{two}"));
    wait_for("node 1 to be ready", || get(metrics_port, "/ready").0 == 200);
    wait_for("node 1 to catch up", || get(metrics_port, "/caught-up").0 == 200);
    for node in [first, second] {
        signal(node.id().try_into().unwrap(), Signal::INT);
        finish(node).ok("run-node");
    }
}

/// A seed is an address given to `--join`. A node whose seed is not running is not ready. A node
/// whose only seed is its own address is ready at once.
#[test]
fn only_a_sole_seed_is_ready_without_neighbours() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let [one, two, metrics_port] = [1, 2, 3].map(|offset| lab.ports_origin() + offset);
    let run = |line: String| {
        let line = format!("run-node {line} --join 127.0.0.1:{one} --key-file my.key");
        lab.command(&line).spawn().unwrap()
    };
    let joiner = run(format!("2 --listen 127.0.0.1:{two} --metrics {metrics_port}"));
    wait_for("the joiner to be healthy", || get(metrics_port, "/health").0 == 200);
    assert_eq!(get(metrics_port, "/ready").0, 503);
    signal(joiner.id().try_into().unwrap(), Signal::INT);
    finish(joiner).ok("run-node");
    let seed = run(format!("1 --listen 127.0.0.1:{one} --metrics {metrics_port}"));
    wait_for("the seed to be ready", || get(metrics_port, "/ready").0 == 200);
    signal(seed.id().try_into().unwrap(), Signal::INT);
    finish(seed).ok("run-node");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn survives_invalid_and_idle_clients() {
    let lab = Lab::new();
    let port = start(&lab, 1);
    let connect = || harness::connect(("127.0.0.1", port)).unwrap();
    let answer = |request: &[u8]| {
        let (mut stream, mut answer) = (connect(), String::new());
        stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        // The node may hang up first.
        let _ = stream.write_all(request).and_then(|()| stream.read_to_string(&mut answer));
        answer
    };
    assert_eq!([get(port, "/").0, get(port, "/ready?verbose").0], [404, 200]);
    assert!(answer(b"POST /metrics HTTP/1.1\r\n\r\n").starts_with("HTTP/1.1 501 "));
    assert!(answer(b"HEAD /metrics HTTP/1.1\r\n\r\n").ends_with("close\r\n\r\n"));
    assert!(answer(&[b'x'; 20_000]).starts_with("HTTP/1.1 431 "));
    assert!(answer(b"\xff\r\n\r\n").starts_with("HTTP/1.1 400 "));

    // Idle clients must neither block the node nor get a thread each.
    let _idle: Vec<TcpStream> = (0..64).map(|_| connect()).collect();
    lab.ok("send-message 1 apple");
    let threads = fs::read_dir(format!("/proc/{}/task", lab.record().nodes[0].process.pid));
    assert!(threads.unwrap().count() < 32);
    wait_for("idle clients to be disconnected", || get(port, "/health").0 == 200);
}

#[test]
fn unusable_address_starts_no_node() {
    let lab = Lab::new();
    let origin = lab.ports_origin();
    let run = |addr: &str| {
        lab.run(&format!("start-network circular -n 3 --ports-origin {origin} --metrics {addr}"))
    };
    // Occupy the metrics port that node 2 would get.
    let _taken = TcpListener::bind(("127.0.0.1", origin + 42)).unwrap();
    assert!(
        run(&(origin + 40).to_string())
            .fails("a port in use")
            .contains("node 2 cannot serve metrics")
    );
    assert!(run("65535").fails("a port above 65535").contains("above 65535"));
    for wrong in ["0", "localhost", ":9100"] {
        assert!(run(wrong).fails_usage(wrong).contains("0.0.0.0:9100"));
    }
    lab.until_empty();
}

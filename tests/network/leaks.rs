//! What a default run writes has no payload, key or token, except where the user asks for it.

use std::fs::{self, File};
use std::path::Path;
use std::process::Child;

use rustix::process::Signal;

use crate::harness::{Lab, finish, path_to_program, signal, wait_for};

const PAYLOAD: &str = "hunter2";

/// Spawns a command whose stdout and stderr go to a file, as those of a service do.
fn spawn_logged(lab: &Lab, line: &str, log: &str) -> Child {
    let log = File::create(lab.directory().join(log)).unwrap();
    lab.command(line).stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap()
}

fn stop(mut child: Child) {
    signal(child.id().try_into().unwrap(), Signal::TERM);
    assert!(child.wait().unwrap().success());
}

fn read(lab: &Lab, name: &str) -> String {
    fs::read_to_string(lab.directory().join(name)).unwrap()
}

/// Returns the contents of all files below a directory, except those with this name.
fn contents_except(directory: &Path, except: &str) -> String {
    let entries = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let content = |path: std::path::PathBuf| match path.is_dir() {
        true => contents_except(&path, except),
        false => fs::read_to_string(path).unwrap(),
    };
    entries.filter(|path| !path.ends_with(except)).map(content).collect()
}

fn run_node_line(lab: &Lab, options: &str) -> String {
    format!("run-node 1 --listen {} --key-file my.key {options}", lab.spare_addr(0))
}

#[test]
fn log_metrics_and_state_have_no_secret() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    lab.ok("new-key api.token");
    let (api, metrics) = (lab.spare_addr(1), lab.spare_addr(2));
    let options =
        format!("--log-level debug --metrics {metrics} --api {api} --api-token-file api.token");
    let node = spawn_logged(&lab, &run_node_line(&lab, &options), "log");
    lab.ok("check-node --live --timeout 60s");

    lab.ok(&format!("send-message 1 {PAYLOAD}"));
    let token = read(&lab, "api.token");
    for (token, status) in [(token.trim(), 200), (&format!("{}x", token.trim()), 401)] {
        let post = minreq::post(format!("http://{api}/v1/messages")).with_body(PAYLOAD);
        let mut answered = None;
        wait_for("the API to listen", || {
            answered =
                post.clone().with_header("Authorization", format!("Bearer {token}")).send().ok();
            answered.is_some()
        });
        assert_eq!(answered.unwrap().status_code, status);
    }

    let scraped = minreq::get(format!("http://{metrics}/metrics")).send().unwrap();
    // Commands get the key from the record, which only its owner can read.
    let state = contents_except(&lab.state_home(), "network.json");
    let record = fs::read_to_string(lab.network_dir("default").join("network.json")).unwrap();
    let status = lab.ok("status");
    stop(node);

    let written = read(&lab, "log") + scraped.as_str().unwrap() + &state + &status;
    for secret in [PAYLOAD, token.trim(), read(&lab, "my.key").trim()] {
        assert!(!written.contains(secret), "{secret} is in {written}");
    }
    assert!(!record.contains(PAYLOAD) && !record.contains(token.trim()));
}

#[test]
fn secret_in_place_of_its_path_is_not_repeated() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let secret = lab.ok("new-key -");
    let secret = secret.trim();

    let api = format!("--api {} --api-token-file {secret}", lab.spare_addr(1));
    for line in [run_node_line(&lab, "").replace("my.key", secret), run_node_line(&lab, &api)] {
        let run = lab.run(&line);
        assert!(run.code != Some(0) && !run.stderr.contains(secret), "{run:?}");
    }
    assert!(!gossip_node::read_keys(secret).unwrap_err().to_string().contains(secret));
}

#[test]
fn redirected_node_prints_payloads_only_on_request() {
    for (options, prints) in
        [("", false), ("--events on", true), ("--json", true), ("--json --events off", false)]
    {
        let lab = Lab::new();
        lab.ok("new-key my.key");
        let node = spawn_logged(&lab, &run_node_line(&lab, options), "log");
        lab.ok("check-node --live --timeout 60s");
        lab.ok(&format!("send-message 1 {PAYLOAD}"));
        stop(node);
        assert_eq!(read(&lab, "log").contains(PAYLOAD), prints, "{options}");
    }
}

#[test]
#[ignore = "needs Linux and script"]
fn node_in_a_terminal_prints_payloads() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let line = format!("gossip {}", run_node_line(&lab, ""));
    let mut terminal = lab.tool("script");
    terminal.args(["-qec", &line, "/dev/null"]).env("PATH", path_to_program());
    let terminal = terminal.spawn().unwrap();

    lab.ok("check-node --live --timeout 60s");
    lab.ok(&format!("send-message 1 {PAYLOAD}"));
    lab.ok("stop-network");
    assert!(finish(terminal).stdout.contains(PAYLOAD));
}

#[test]
fn redirected_foreground_network_prints_no_payloads() {
    let lab = Lab::new();
    let ports = lab.ports_origin();
    let line = format!("start-network circular -n 3 --foreground --ports-origin {ports}");
    let network = spawn_logged(&lab, &line, "log");
    wait_for("the command to follow the nodes", || read(&lab, "log").contains("Ctrl-C"));

    lab.ok(&format!("send-message 1 {PAYLOAD} --replicas 2"));
    // Other events are still shown, and this one comes after those of the message.
    lab.ok("remove-node 3");
    wait_for("the event of node 3", || read(&lab, "log").contains("gone"));
    let state = contents_except(&lab.state_home(), "network.json");
    stop(network);
    assert!(!(read(&lab, "log") + &state).contains(PAYLOAD));
}

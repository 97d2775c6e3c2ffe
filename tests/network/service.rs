//! Nodes as daemons: inherited descriptors and signals, unwritable output, and running as pid 1.

use std::fs::{self, File};
use std::io::{PipeReader, PipeWriter, Write};
use std::process::{Child, Stdio};

use crate::harness::{Lab, Lines, finish, signal, wait_for};
use rustix::fs::{OFlags, fcntl_setfl};
use rustix::process::{Signal, geteuid};

/// Runs the program from a shell, after the shell command `prelude`.
fn spawn_after(lab: &Lab, prelude: &str, line: &str) -> Child {
    let script = format!("{prelude}; exec \"$0\" {line}");
    lab.tool("sh").args(["-c", &script, env!("CARGO_BIN_EXE_gossip")]).spawn().unwrap()
}

/// The arguments that start a ring of three nodes.
fn start_network_args(lab: &Lab) -> String {
    format!("start-network circular -n 3 --ports-origin {}", lab.ports_origin())
}

/// Creates a key, and returns the arguments that run a node with it.
fn run_node_args(lab: &Lab) -> String {
    lab.ok("new-key my.key");
    format!(
        "run-node 1 --listen 127.0.0.1:{} --key-file my.key --events on",
        lab.ports_origin() + 1
    )
}

fn pids(lab: &Lab) -> Vec<i32> {
    lab.record().nodes.iter().map(|node| i32::try_from(node.process.pid).unwrap()).collect()
}

/// A pipe whose buffer is full, so that every write blocks.
fn full_pipe() -> (PipeReader, PipeWriter) {
    let (reader, mut full) = std::io::pipe().unwrap();
    fcntl_setfl(&full, OFlags::NONBLOCK).unwrap();
    while full.write(&[b'x'; 4096]).is_ok() {}
    fcntl_setfl(&full, OFlags::empty()).unwrap();
    (reader, full)
}

/// Sends SIGTERM, and returns the exit code.
fn terminate(mut child: Child) -> Option<i32> {
    signal(child.id().try_into().unwrap(), Signal::TERM);
    wait_for("the process to exit", || child.try_wait().unwrap().is_some());
    child.wait().unwrap().code()
}

#[test]
#[ignore = "slow"]
fn node_stops_with_blocked_output() {
    let lab = Lab::new();
    let (_reader, full) = full_pipe();
    let mut command = lab.command(&run_node_args(&lab));
    let node = command.stdout(full.try_clone().unwrap()).stderr(full).spawn().unwrap();
    wait_for("the node to accept a message", || lab.run("send-message 1 apple").code == Some(0));
    assert_eq!(terminate(node), Some(0));
}

#[test]
#[ignore = "slow"]
fn foreground_network_stops_with_blocked_output() {
    let lab = Lab::new();
    let (_reader, full) = full_pipe();
    let mut command = lab.command(&format!("{} --foreground", start_network_args(&lab)));
    let network = command.stdout(full.try_clone().unwrap()).stderr(full).spawn().unwrap();
    wait_for("the network to accept a message", || lab.run("send-message 1 apple").code == Some(0));
    assert_eq!(terminate(network), Some(1));
    assert!(lab.processes().is_empty());
}

/// The shell has a file open on descriptor 9 while it starts the network. Nodes that inherited
/// the descriptor would keep its lock. They must not keep the shell's working directory either.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn nodes_inherit_no_descriptors() {
    let lab = Lab::new();
    finish(spawn_after(&lab, "exec 9> inherited", &start_network_args(&lab)))
        .ok("start-network with an open file");
    for pid in pids(&lab) {
        let descriptors = fs::read_dir(format!("/proc/{pid}/fd")).unwrap().flatten();
        let files: Vec<_> = descriptors.flat_map(|it| fs::read_link(it.path())).collect();
        assert!(
            !files.is_empty() && !files.iter().any(|it| it.ends_with("inherited")),
            "{files:?}"
        );
        assert_eq!(fs::read_link(format!("/proc/{pid}/cwd")).unwrap().to_str(), Some("/"));
    }
}

#[test]
fn ignored_signals_stay_ignored() {
    let lab = Lab::new();
    let ignore_signals = "trap '' HUP INT";
    finish(spawn_after(&lab, ignore_signals, &start_network_args(&lab)))
        .ok("start-network with SIGHUP and SIGINT ignored");
    for pid in pids(&lab) {
        signal(pid, Signal::HUP);
        signal(pid, Signal::INT);
    }
    assert_eq!(lab.json("show-network")["totals"]["up"], 3);
    lab.ok("stop-network");

    let node = spawn_after(&lab, ignore_signals, &run_node_args(&lab));
    let pid = i32::try_from(node.id()).unwrap();
    wait_for("the node to be listed as up", || lab.nodes_up() == 1);
    signal(pid, Signal::HUP);
    signal(pid, Signal::INT);
    // A node that was shutting down would refuse these.
    for _ in 0..5 {
        lab.ok("send-message 1 apple");
    }
    signal(pid, Signal::TERM);
    assert_eq!(finish(node).code, Some(0));
}

/// Node 1 cannot log the death of node 2, because its log file is over the size limit. It must keep
/// running, and report the dropped lines once the log is writable again.
#[test]
#[ignore = "slow"]
fn survives_unwritable_log() {
    let lab = Lab::new();
    // A file size limit of 64 blocks simulates a full disk.
    finish(spawn_after(&lab, "ulimit -f 64", &start_network_args(&lab)))
        .ok("start-network with a file size limit");
    let path = lab.network_dir("default").join("logs/node-1.log");
    let mut log = File::options().append(true).open(&path).unwrap();
    // The test itself has no such limit, so it can grow the file beyond it.
    log.write_all(&[b'x'; 1 << 17]).unwrap();
    lab.ok("kill-node 2");
    lab.until("list-peers 1", |reply| reply["peers"].to_string().contains("dead"));
    log.set_len(0).unwrap();
    lab.ok("start-node 2");
    wait_for("the log to say that lines are missing", || {
        fs::read_to_string(&path).unwrap().contains("(lines dropped because of write errors: ")
    });
    assert_eq!(lab.json("show-network")["totals"]["up"], 3);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn survives_unwritable_stdout() {
    let lab = Lab::new();
    let line = run_node_args(&lab);
    let full = File::options().write(true).open("/dev/full").unwrap();
    let (reader, pipe) = std::io::pipe().unwrap();
    drop(reader);
    for (stdout, why) in [(Stdio::from(full), "no space left"), (Stdio::from(pipe), "broken pipe")]
    {
        let mut node = lab.command(&line).stdout(stdout).spawn().unwrap();
        let mut stderr = Lines::of(node.stderr.take().unwrap());
        stderr.until("the node to listen", |line| line.starts_with("node 1 listens on"));
        for _ in 0..3 {
            wait_for("the node to accept a message", || {
                lab.run("send-message 1 apple").code == Some(0)
            });
        }
        stderr.until("the warning about unwritable stdout", |line| {
            line.contains(why) && line.contains("dropping lines")
        });
        signal(i32::try_from(node.id()).unwrap(), Signal::TERM);
        let remaining_lines = stderr.rest();
        assert!(
            remaining_lines.iter().any(|line| line.ends_with(" lines lost")),
            "{remaining_lines:?}"
        );
        assert_eq!(node.wait().unwrap().code(), Some(0));
    }
}

#[test]
fn survives_blocked_stderr() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let (_reader, full) = full_pipe();
    let origin = lab.ports_origin();
    let nodes = [1, 2].map(|node| {
        let (port, seed) = (origin + node, origin + 1);
        let line = format!(
            "run-node {node} --listen 127.0.0.1:{port} --join 127.0.0.1:{seed} --key-file my.key"
        );
        lab.command(&line).stderr(full.try_clone().unwrap()).spawn().unwrap()
    });
    wait_for("node 2 to join", || lab.run("check-node 2").code == Some(0));
    lab.ok("send-message 1 apple");
    lab.until_messages(2, 1);
    for node in nodes {
        signal(node.id().try_into().unwrap(), Signal::TERM);
        assert_eq!(finish(node).code, Some(0));
    }
}

#[test]
#[ignore = "slow"]
fn bad_configuration_exits_with_2() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let origin = lab.ports_origin();
    let line = format!("run-node --listen 127.0.0.1:{}", origin + 1);
    let too_many_seeds = vec![format!("127.0.0.1:{origin}"); 65].join(",");
    for (variable, value) in [
        ("KEY_FILE", ""),
        ("KEY_FILE", "missing"),
        ("KEY_FILE", "/dev/null"),
        ("NODE", "0"),
        ("JOIN", "127.0.0.1:0"),
        ("JOIN", &too_many_seeds),
        ("ADVERTISE", "0.0.0.0:7000"),
        ("NAME", "local"),
        ("NAME", "7"),
        ("NAME", "two\nlines"),
        ("LINKS", "1"),
        ("LOG_LEVEL", "loud"),
        ("OVERLAY", "fixed"),
        ("TIMING", "probes=0"),
        ("JSON", "perhaps"),
    ] {
        let mut command = lab.command(&line);
        command.env("GOSSIP_KEY_FILE", "my.key").env(format!("GOSSIP_{variable}"), value);
        finish(command.spawn().unwrap()).fails_usage(&format!("{variable}={value}"));
    }
}

/// As pid 1 of a container, `start-network --foreground` must collect the exit status of a node
/// that dies, or the node would remain as a zombie.
#[test]
#[ignore = "needs namespaces"]
fn pid_1_reaps_nodes() {
    let lab = Lab::new();
    let mut unshare = lab.tool("unshare");
    if !geteuid().is_root() {
        unshare.args(["--user", "--map-root-user"]);
    }
    unshare.args(["--pid", "--mount", "--fork", "--kill-child", "--mount-proc"]);
    unshare
        .arg(env!("CARGO_BIN_EXE_gossip"))
        .args(start_network_args(&lab).split(' '))
        .arg("--foreground");
    let mut container = unshare.spawn().unwrap();
    let mut lines = Lines::of(container.stdout.take().unwrap());
    lines.next("the network summary");
    let mut stderr = Lines::of(container.stderr.take().unwrap());
    stderr.until("the Ctrl-C hint", |line| line.contains("Ctrl-C"));
    let cmdline = |pid: i32| fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let is_node =
        |pid: &i32| cmdline(*pid).windows("--launched".len()).any(|word| word == b"--launched");
    let node = lab.processes().into_iter().find(is_node).unwrap();
    signal(node, Signal::KILL);
    wait_for("the node to be reaped", || !fs::exists(format!("/proc/{node}")).unwrap());
    // Find the `gossip` process. The command line of `unshare` also ends with `--foreground`, but
    // does not start with an absolute path.
    let is_pid_1 =
        |pid: &i32| cmdline(*pid).ends_with(b"--foreground\0") && cmdline(*pid).starts_with(b"/");
    let pid_1 = lab.processes().into_iter().find(is_pid_1).unwrap();
    signal(pid_1, Signal::TERM);
    container.wait().unwrap();
}

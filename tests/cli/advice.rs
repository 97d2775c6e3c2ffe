//! Errors with non-obvious causes: each must name the cause and the remedy.

use std::fs::{self, Permissions};
use std::net::{TcpListener, UdpSocket};
use std::os::unix::fs::PermissionsExt;

use crate::harness::{Lab, finish};
use serde_json::json;

/// Asserts that an error contains each of `parts`.
#[track_caller]
fn assert_mentions(error: &str, parts: &[&str]) {
    for part in parts {
        assert!(error.contains(part), "{part}: {error}");
    }
}

#[test]
fn listen_errors_name_the_address() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let port = lab.ports_origin() + 1;
    let run = |ip: &str| lab.fails(&format!("run-node 1 --listen {ip}:{port} --key-file my.key"));
    let list_addresses = if cfg!(target_os = "linux") { "`ip address`" } else { "`ifconfig`" };
    // This address is reserved for documentation, so no machine has it.
    assert_mentions(&run("192.0.2.1"), &["address 192.0.2.1", list_addresses]);
    // The control port is the TCP port with the same number, and is always on 127.0.0.1.
    let _tcp = TcpListener::bind(("127.0.0.1", port)).unwrap();
    let tcp_port = format!("TCP port {port}");
    assert_mentions(
        &run("0.0.0.0"),
        &[
            "control port",
            &tcp_port,
            "127.0.0.1",
            "in use",
            "--listen",
            if cfg!(target_os = "linux") { "`ss -ltnp`" } else { "`lsof " },
        ],
    );
}

/// A key file that others can read normally gets the advice to run `chmod`. That would be wrong for
/// a device such as `/dev/null`.
#[test]
fn no_chmod_advice_for_devices() {
    let lab = Lab::new();
    let args = format!("run-node 1 --listen 127.0.0.1:{} --key-file", lab.ports_origin() + 1);
    let run = lab.run(&format!("{args} /dev/null"));
    assert!(!run.stderr.contains("chmod"), "{run:?}");
    assert_mentions(&run.fails_usage("an empty key file"), &["/dev/null", "gossip new-key"]);
}

/// In a new network namespace, the loopback interface is down.
#[test]
#[ignore = "needs namespaces"]
fn reports_loopback_interface_down() {
    let lab = Lab::new();
    let start = format!("start-network -n 2 --ports-origin {}", lab.ports_origin());
    let mut unshare = lab.tool("unshare");
    unshare.args(["--user", "--map-root-user", "--net", env!("CARGO_BIN_EXE_gossip")]);
    let error = finish(unshare.args(start.split(' ')).spawn().unwrap()).fails(&start);
    assert_mentions(&error, &["loopback", "`ip link set lo up`"]);
}

#[test]
#[ignore = "needs namespaces"]
fn reports_inotify_limit() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    let mut unshare = lab.tool("unshare");
    unshare.args(["--user", "--map-root-user", "sh", "-c"]);
    let script = "echo 0 > /proc/sys/user/max_inotify_instances; exec \"$0\" watch-network";
    unshare.args([script, env!("CARGO_BIN_EXE_gossip")]);
    let error = finish(unshare.spawn().unwrap()).fails("watch-network at the inotify limit");
    assert_mentions(&error, &["fs.inotify.max_user_instances", "`sysctl "]);
}

#[test]
fn simulation_exceeding_memory_is_rejected() {
    let lab = Lab::new();
    let mut shell = lab.tool("sh");
    // The run needs over a terabyte, so it is also too large if the system refuses the limit.
    let script = "ulimit -v 400000 2>/dev/null; exec \"$0\" simulate -n 200000 --messages 10000";
    shell.args(["-c", script, env!("CARGO_BIN_EXE_gossip")]);
    let error = finish(shell.spawn().unwrap()).fails("too little memory");
    assert_mentions(&error, &["200000 nodes", "MB of memory", "--num-nodes"]);
}

#[test]
fn reports_that_all_nodes_exited() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    lab.ok("kill-node 1");
    lab.ok("kill-node 2");
    let error = lab.fails("start-node 1");
    assert_mentions(&error, &["network default", "exited", "`gossip start-network`"]);
}

#[test]
fn new_node_takes_next_free_port() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    let origin = lab.ports_origin();
    let (_udp, _tcp) = (
        UdpSocket::bind(("127.0.0.1", origin + 3)).unwrap(),
        TcpListener::bind(("127.0.0.1", origin + 4)).unwrap(),
    );
    let addr = |offset: u16| json!(format!("127.0.0.1:{}", origin + offset));
    // The ports at offsets 3 and 4 are taken, so node 3 gets offset 5.
    let added = lab.json("add-node");
    assert_eq!((&added["node"], &added["addr"]), (&json!(3), &addr(5)));
    // A node keeps its port while it is down.
    lab.ok("kill-node 3");
    let added = lab.json("add-node");
    assert_eq!((&added["node"], &added["addr"]), (&json!(4), &addr(6)));
    assert_eq!(lab.json("start-node 3")["addr"], addr(5));
    lab.ok("send-message 1 apple");
    lab.until_messages(4, 1);
}

/// The words of the advised command that begins with `start`, as a shell reads them.
fn advised_words(lab: &Lab, error: &str, start: &str) -> Vec<String> {
    let command = error.split('`').find(|part| part.starts_with(start)).expect(error);
    let mut shell = lab.tool("sh");
    shell.args(["-c", &format!("printf '%s\\n' {command}")]);
    finish(shell.spawn().unwrap()).stdout.lines().map(str::to_owned).collect()
}

#[test]
fn advised_commands_keep_text_and_paths_whole() {
    let lab = Lab::new();
    let error_of = |command: &str, arguments: &[&str]| {
        finish(lab.command(command).args(arguments).spawn().unwrap()).stderr
    };

    for arguments in [&["1", "it's", "$5"][..], &["it's $5", "1"]] {
        let error = error_of("send-message", arguments);
        assert_eq!(advised_words(&lab, &error, "gossip send-message")[2..], ["1", "it's $5"]);
    }

    error_of("new-key", &["my key"]);
    fs::set_permissions(lab.directory().join("my key"), Permissions::from_mode(0o644)).unwrap();
    // No machine has this address, so the node does not start.
    let error = error_of("run-node 1 --listen 192.0.2.1:7000 --key-file", &["my key"]);
    assert_eq!(advised_words(&lab, &error, "chmod"), ["chmod", "600", "my key"]);
}

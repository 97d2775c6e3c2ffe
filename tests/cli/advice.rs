//! Errors with non-obvious causes: each must name the cause and the remedy.

use std::net::{TcpListener, UdpSocket};

use crate::harness::{Lab, finish};
use serde_json::json;

/// Asserts that an error has each of these parts.
#[track_caller]
fn assert_says(error: &str, parts: &[&str]) {
    for part in parts {
        assert!(error.contains(part), "{part}: {error}");
    }
}

#[test]
fn a_node_that_cannot_listen_says_at_which_address_and_why() {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let port = lab.ports_origin() + 1;
    let run = |ip: &str| lab.fails(&format!("run-node 1 --listen {ip}:{port} --key-file my.key"));
    // An address for documentation: no machine has it.
    assert_says(&run("192.0.2.1"), &["does not have the address 192.0.2.1", "`ip address`"]);
    let _tcp = TcpListener::bind(("127.0.0.1", port)).unwrap();
    let tcp_port = format!("TCP port {port}");
    assert_says(
        &run("0.0.0.0"),
        &["control port", &tcp_port, "127.0.0.1", "in use", "--listen", "`ss -ltnp`"],
    );
}

#[test]
fn only_files_are_to_be_closed_to_others() {
    let lab = Lab::new();
    let line = format!("run-node 1 --listen 127.0.0.1:{} --key-file", lab.ports_origin() + 1);
    let run = lab.run(&format!("{line} /dev/null"));
    assert!(!run.stderr.contains("chmod"), "{run:?}");
    assert_says(&run.fails("no key"), &["there is no key in /dev/null", "gossip new-key"]);
}

#[test]
fn a_loopback_interface_that_is_down_is_named() {
    let lab = Lab::new();
    let start = format!("start-network -n 2 --ports-origin {}", lab.ports_origin());
    let mut unshare = lab.tool("unshare");
    unshare.args(["--user", "--map-root-user", "--net", env!("CARGO_BIN_EXE_gossip")]);
    let error = finish(unshare.args(start.split(' ')).spawn().unwrap()).fails(&start);
    assert_says(&error, &["the loopback interface is down", "`ip link set lo up`"]);
}

#[test]
fn the_limit_on_watches_is_named() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    let mut unshare = lab.tool("unshare");
    unshare.args(["--user", "--map-root-user", "sh", "-c"]);
    let script = "echo 0 > /proc/sys/user/max_inotify_instances; exec \"$0\" watch-network";
    unshare.args([script, env!("CARGO_BIN_EXE_gossip")]);
    let error = finish(unshare.spawn().unwrap()).fails("no watches");
    assert_says(&error, &["fs.inotify.max_user_instances", "`sysctl "]);
}

#[test]
fn a_simulation_that_does_not_fit_the_memory_is_refused() {
    let lab = Lab::new();
    let mut shell = lab.tool("sh");
    let script = "ulimit -v 400000; exec \"$0\" simulate -n 200000";
    shell.args(["-c", script, env!("CARGO_BIN_EXE_gossip")]);
    let error = finish(shell.spawn().unwrap()).fails("too little memory");
    assert_says(&error, &["200000 nodes", "MB of memory", "--num-nodes"]);
}

#[test]
fn a_network_whose_last_node_died_is_not_taken_for_one_that_never_was() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    lab.ok("kill-node 1");
    lab.ok("kill-node 2");
    let error = lab.fails("start-node 1");
    assert_says(&error, &["no node of network default is up", "exited", "`gossip start-network`"]);
}

#[test]
fn a_new_node_takes_the_next_port_that_is_free() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    let origin = lab.ports_origin();
    let (_udp, _tcp) = (
        UdpSocket::bind(("127.0.0.1", origin + 3)).unwrap(),
        TcpListener::bind(("127.0.0.1", origin + 4)).unwrap(),
    );
    let addr = |port: u16| json!(format!("127.0.0.1:{}", origin + port));
    let added = lab.json("add-node");
    assert_eq!((&added["node"], &added["addr"]), (&json!(3), &addr(5)));
    // Its port stays its own while it is down.
    lab.ok("kill-node 3");
    let added = lab.json("add-node");
    assert_eq!((&added["node"], &added["addr"]), (&json!(4), &addr(6)));
    assert_eq!(lab.json("start-node 3")["addr"], addr(5));
    lab.ok("send-message 1 apple");
    lab.until_messages(4, 1);
}

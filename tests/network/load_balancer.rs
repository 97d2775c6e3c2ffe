//! A seed address that leads back to the node, as a load balancer's can.

use std::net::{SocketAddr, UdpSocket};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use rustix::process::Signal;

use crate::harness::{Lab, TEST_TIMEOUT, finish, signal, wait_until};

/// Runs a node until it has caught up, and returns its log. `options` gets the address of a balancer
/// that returns every datagram, and that of the node.
fn log_of_lone_node(options: impl Fn(SocketAddr, SocketAddr) -> String) -> String {
    let lab = Lab::new();
    lab.ok("new-key my.key");
    let balancer = UdpSocket::bind("127.0.0.1:0").unwrap();
    balancer.set_read_timeout(Some(Duration::from_millis(20))).unwrap();
    let own = SocketAddr::from(([127, 0, 0, 1], lab.ports_origin() + 1));
    let options = options(balancer.local_addr().unwrap(), own);

    let line = format!("run-node 1 --listen {own} --key-file my.key --timing discovery-time=1s");
    let mut command = lab.command(&format!("{line} {options}"));
    let node = command.stdout(Stdio::null()).spawn().unwrap();

    let is_done = Arc::new(AtomicBool::new(false));
    let forwarder = thread::Builder::new().spawn({
        let is_done = is_done.clone();
        move || {
            let mut buffer = [0; 2_000];
            while !is_done.load(Ordering::Relaxed) {
                if let Ok((length, from)) = balancer.recv_from(&mut buffer) {
                    balancer.send_to(&buffer[..length], from).unwrap();
                }
            }
        }
    });
    wait_until("the node to catch up", TEST_TIMEOUT, || {
        let run = lab.run("check-node --caught-up");
        if run.code == Some(0) { Ok(()) } else { Err(run.stderr) }
    });

    signal(node.id().try_into().unwrap(), Signal::TERM);
    is_done.store(true, Ordering::Relaxed);
    forwarder.unwrap().join().unwrap();
    finish(node).stderr
}

#[test]
#[ignore = "slow"]
fn node_warns_once_if_its_only_seed_is_itself_at_another_address() {
    let log = log_of_lone_node(|balancer, _| format!("--join {balancer}"));
    assert_eq!(log.matches("clusterIP: None").count(), 1, "{log}");
}

#[test]
#[ignore = "slow"]
fn lone_first_host_does_not_warn() {
    for log in [
        log_of_lone_node(|_, own| format!("--join {own}")),
        log_of_lone_node(|mapped, _| format!("--join {mapped} --advertise {mapped}")),
    ] {
        assert!(!log.contains("WARN"), "{log}");
    }
}

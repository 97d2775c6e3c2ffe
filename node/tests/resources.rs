//! A stopped node leaves no thread, socket or lock.
//!
//! This is the only test of its process, because it counts that process's threads and descriptors.

#![cfg(target_os = "linux")]
#![expect(clippy::unwrap_used, reason = "a test may panic")]

#[expect(dead_code, reason = "the other tests use the rest")]
#[path = "library/harness.rs"]
mod harness;

use std::fs;
use std::net::TcpStream;

use harness::*;

/// Counts the entries of a directory in `/proc/self`: `task` for threads, `fd` for descriptors.
fn count(directory: &str) -> usize {
    fs::read_dir(format!("/proc/self/{directory}")).unwrap().count()
}

#[test]
fn shutdown_and_drop_release_everything() {
    let directory = TempDir::new();
    let (threads, descriptors) = (count("task"), count("fd"));
    let any_port = ([127, 0, 0, 1], 0).into();
    let with_all_resources = builder().data_dir(directory.path()).control_port().metrics(any_port);
    for is_dropped in [false, true] {
        let node = with_all_resources.clone().spawn().unwrap();
        let subscriptions = ["read", "stalled", "idle"].map(|topic| node.subscribe(topic).unwrap());
        node.send_all("stalled", &numbered(100), &mut Vec::new()).unwrap();
        node.send("read", "x").unwrap();
        next_message(&subscriptions[0]);
        let metrics = node.metrics_addr().unwrap();
        assert!(scrape_metrics(metrics).starts_with("HTTP/1.1 200"));

        // A handle and subscriptions that outlive the node must not keep its ports or its lock.
        let kept_handle = if is_dropped {
            drop(node);
            None
        } else {
            node.shutdown().unwrap();
            Some(node)
        };
        assert_eq!(count("fd"), descriptors);
        drop(subscriptions);
        // A thread stays listed for a moment after it has been joined.
        wait_until("all threads have ended", || count("task") == threads);
        drop(kept_handle);
    }

    // Dropping a subscription ends its thread, even if the node keeps running.
    let node = builder().spawn().unwrap();
    drop(node.subscribe("idle").unwrap());
    wait_until("only the node's thread is left", || count("task") == threads + 1);
}

fn scrape_metrics(addr: std::net::SocketAddr) -> String {
    let mut stream = TcpStream::connect(addr).unwrap();
    std::io::Write::write_all(&mut stream, b"GET /metrics HTTP/1.1\r\n\r\n").unwrap();
    std::io::read_to_string(stream).unwrap()
}

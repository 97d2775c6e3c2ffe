//! A black-box test of confirmed sends, in the manner of Jepsen.
//!
//! A [`cluster`] of real processes with default limits runs a [`workload`] while [`faults`] strike
//! it, one at a time. What the clients send and each [`follower`] reads forms a [`history`], which
//! the [`checker`] judges. No fault destroys more than [`REPLICAS`] nodes, so every follower must
//! read every confirmed message.
//!
//! `GOSSIP_SEED` selects other faults and payloads. A seed does not reproduce the timing of the
//! processes. `GOSSIP_OUTAGE_SECONDS` sets the longest partition or pause.

mod checker;
mod cluster;
mod consumers;
mod faults;
mod follower;
mod history;
mod workload;

use std::time::Duration;

use checker::{Anomaly, Problem};
use cluster::Cluster;
use workload::Traffic;

use crate::harness::TEST_TIMEOUT;
use crate::harness::hosts::with_hosts;

const HOST_COUNT: u8 = 5;
/// The value of `--replicas`. With its sender, a confirmed message has one holder more.
const REPLICAS: usize = 2;
/// Longer than two gap timeouts, and than the detection of a failure.
const OUTAGE_SECONDS: u64 = 14;
const MTU: u32 = 1500;

#[test]
#[ignore = "needs namespaces"]
fn followers_read_every_confirmed_message() {
    run_all_faults("flood");
}

/// The manual recommends this strategy across billed zones.
#[test]
#[ignore = "needs namespaces"]
fn followers_read_every_confirmed_message_of_a_tree() {
    run_all_faults("tree:roots=separate");
}

fn run_all_faults(strategy: &str) {
    with_hosts(|net| {
        let seed = setting("GOSSIP_SEED", 1);
        let outage_max = Duration::from_secs(setting("GOSSIP_OUTAGE_SECONDS", OUTAGE_SECONDS));
        let hosts = net.add_routed(HOST_COUNT, MTU);
        let mut cluster = Cluster::start(net, &hosts, strategy);

        let workload = workload::run(&hosts, seed, Traffic::ORDINARY, |workload| {
            cluster.settle(workload, TEST_TIMEOUT);
            for fault in faults::schedule(seed, outage_max) {
                eprintln!("from message {}: {fault:?}", workload.sent_count());
                fault.inject(&mut cluster, workload);
                cluster.settle(workload, TEST_TIMEOUT);
                checker::assert_valid(&cluster.history(workload));
            }
        });

        cluster.wait_for_followers(&workload, TEST_TIMEOUT);
        let history = cluster.history(&workload);
        eprintln!("{} messages sent, {} confirmed", history.sent.len(), history.confirmed.len());
        checker::assert_valid(&history);
    });
}

/// The control: destroying one node more than `--replicas` allows loses a confirmed message.
#[test]
#[ignore = "needs namespaces"]
fn detects_loss_of_all_holders() {
    with_hosts(|net| {
        let hosts = net.add_routed(HOST_COUNT, MTU);
        let mut cluster = Cluster::start(net, &hosts, "flood");
        let holders: Vec<u8> = (1..=HOST_COUNT).take(REPLICAS + 1).collect();

        workload::run(&hosts, setting("GOSSIP_SEED", 1), Traffic::ORDINARY, |workload| {
            cluster.settle(workload, TEST_TIMEOUT);
            checker::assert_valid(&cluster.history(workload));

            let lost = faults::kill_at_confirmation(&mut cluster, workload, &holders, &holders);
            // No timeout would be long enough, so a short one will do.
            cluster.settle(workload, Duration::from_secs(5));

            let anomalies = checker::check(&cluster.history(workload));
            for host in faults::others(&holders) {
                let expected = [Problem::Unread, Problem::InGap].map(|problem| Anomaly {
                    host,
                    problem,
                    id: lost.clone(),
                });
                assert!(
                    expected.iter().any(|anomaly| anomalies.contains(anomaly)),
                    "the loss of {lost} went unnoticed on host {host}: {anomalies:?}"
                );
            }
        });
    });
}

/// Reads a number from the environment, and prints it for a replay.
fn setting(variable: &str, default: u64) -> u64 {
    let value = std::env::var(variable).map_or(default, |text| text.parse().expect(variable));
    eprintln!("{variable}={value}");
    value
}

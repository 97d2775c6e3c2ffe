//! A black-box test of a named consumer, on the cluster and with the clients of its parent.
//!
//! A [`crew`] of three workers handles the orders while [`faults`] strike the active one, one at a
//! time. The [`checker`] judges the runs of their handler by what each fault allows.
//!
//! `GOSSIP_SEED` selects another order of the faults, and other hosts, times and payloads.

mod checker;
mod crew;
mod faults;

use std::time::Duration;

use checker::{Anomaly, History, Incident};
use crew::Crew;
use faults::{Disk, Fault};
use gossip_node::runtime::clock;

use super::cluster::Cluster;
use super::workload::{self, Traffic, Workload};
use super::{HOST_COUNT, MTU, setting};
use crate::harness::hosts::{Host, Hosts, with_hosts};
use crate::harness::{TEST_TIMEOUT, wait_until};

/// About 15 orders a second, so that a worker soon makes up for a pause.
const ORDERS: Traffic = Traffic { topic: "orders", interval_max_ms: 2_000 };

/// The system under test, and what has happened to it.
struct System<'a> {
    hosts: &'a [Host<'a>],
    cluster: Cluster<'a>,
    crew: Crew<'a>,
    incidents: Vec<Incident>,
}

impl<'a> System<'a> {
    fn start(net: &'a Hosts, hosts: &'a [Host<'a>]) -> Self {
        let cluster = Cluster::without_followers(net, hosts, "HOST --data-dir dataHOST".into());
        Self { hosts, cluster, crew: Crew::start(hosts), incidents: Vec::new() }
    }

    fn host(&self, number: u8) -> &'a Host<'a> {
        &self.hosts[usize::from(number) - 1]
    }

    /// Waits until nodes, clients and workers all work again, so that faults do not add up. Returns
    /// the history once the orders that are confirmed by then are handled, or after `timeout`.
    fn settle(&mut self, workload: &Workload, timeout: Duration) -> History {
        self.cluster.settle(workload, timeout);
        self.crew.wait_until_complete();

        let confirmed = workload.confirmed();
        let mut history =
            History { confirmed, runs: Vec::new(), incidents: self.incidents.clone() };
        let start = clock::now().monotonic;
        wait_until("the workers", Duration::MAX, || {
            history.runs = self.crew.runs();
            let timed_out = clock::now().monotonic.since(start) > timeout;
            let is_done = timed_out || checker::unhandled(&history).is_empty();
            if is_done { Ok(()) } else { Err("behind".into()) }
        });
        history
    }

    /// Settles, and panics if the history has an anomaly.
    #[track_caller]
    fn verify(&mut self, workload: &Workload) {
        let history = self.settle(workload, TEST_TIMEOUT);
        if let Some(tally) = checker::tallies(&history).last() {
            eprintln!("    {tally:?}");
        }

        let anomalies = checker::check(&history);
        let examples = &anomalies[..anomalies.len().min(10)];
        assert!(anomalies.is_empty(), "{} anomalies, such as {examples:#?}", anomalies.len());
    }
}

#[test]
#[ignore = "needs namespaces"]
fn workers_handle_every_confirmed_order() {
    run_faults(|_| true);
}

/// The part of that test which fits into CI.
#[test]
#[ignore = "needs namespaces"]
fn workers_survive_a_sample_of_faults() {
    run_faults(|fault| {
        matches!(
            fault,
            Fault::StopWorker
                | Fault::KillWorker
                | Fault::CrashHost { disk: Disk::Wiped, .. }
                | Fault::Partition { companion: Some(_), .. }
        )
    });
}

fn run_faults(is_wanted: fn(&Fault) -> bool) {
    with_hosts(|net| {
        let seed = setting("GOSSIP_SEED", 1);
        let hosts = net.add_routed(HOST_COUNT, MTU);
        let mut system = System::start(net, &hosts);

        let workload = workload::run(&hosts, seed, ORDERS, |workload| {
            system.verify(workload);
            for fault in faults::schedule(seed).into_iter().filter(is_wanted) {
                fault.inject(&mut system);
                system.verify(workload);
            }
        });
        eprintln!("{} orders sent, {} runs", workload.sent_count(), system.crew.runs().len());
    });
}

/// The control: an order that the consumer is told to skip is lost, and nothing else is.
#[test]
#[ignore = "needs namespaces"]
fn detects_a_skipped_order() {
    with_hosts(|net| {
        let hosts = net.add_routed(HOST_COUNT, MTU);
        let mut system = System::start(net, &hosts);

        workload::run(&hosts, setting("GOSSIP_SEED", 1), ORDERS, |workload| {
            system.verify(workload);

            crew::HOSTS.into_iter().for_each(|host| system.crew.stop(host));
            let lost = workload.next_confirmation(|sent| sent.client.host == 1);
            hosts[0].json(&format!("skip-message {lost} --consumer billing"));
            system.crew.fill();

            // These confirmations include a later order of the same sender.
            let mut history = system.settle(workload, Duration::ZERO);
            wait_until("all other orders", TEST_TIMEOUT, || {
                history.runs = system.crew.runs();
                let anomalies = checker::check(&history);
                let is_only = anomalies == [Anomaly::Unhandled(lost.clone())];
                if is_only { Ok(()) } else { Err(format!("{anomalies:?}")) }
            });
        });
    });
}

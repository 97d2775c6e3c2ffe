//! The faults, and their seeded schedule. All but a node's restart strike the active worker's host.

use std::fs;
use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rustix::process::Signal;

use super::super::HOST_COUNT;
use super::super::faults::{Direction, cut_off, draw_hosts, others};
use super::System;
use super::checker::{Cause, Incident, UNSAVED_TIME_MAX};
use super::crew::uptime;
use crate::harness::{pause, wait_for};

#[derive(Debug)]
pub(super) enum Fault {
    StopWorker,
    KillWorker,
    /// Suspends the worker with SIGSTOP.
    PauseWorker,
    /// Stops a node cleanly and starts it again, as one step of a rolling restart.
    RestartNode {
        host: u8,
    },
    /// The host loses power, and with it its node and worker.
    CrashHost {
        disk: Disk,
        delay: Duration,
    },
    /// Cuts off the host, alone or with the other host of this index.
    Partition {
        companion: Option<usize>,
        delay: Duration,
    },
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Disk {
    Kept,
    Wiped,
}

/// Draws the order of the faults and their details. Every schedule has each kind once.
pub(super) fn schedule(seed: u64) -> Vec<Fault> {
    let rng = &mut Xoshiro256PlusPlus::seed_from_u64(seed);
    let companion = rng.random_range(0..usize::from(HOST_COUNT) - 1);
    let restarts = draw_hosts(rng, HOST_COUNT.into());
    // The worker has then done more than it may repeat, and is anywhere between two checkpoints.
    let mut delay = || UNSAVED_TIME_MAX + Duration::from_millis(rng.random_range(0..1_000));

    let mut groups = vec![
        vec![Fault::StopWorker],
        vec![Fault::KillWorker],
        vec![Fault::PauseWorker],
        restarts.into_iter().map(|host| Fault::RestartNode { host }).collect(),
        vec![Fault::CrashHost { disk: Disk::Kept, delay: delay() }],
        vec![Fault::CrashHost { disk: Disk::Wiped, delay: delay() }],
        vec![Fault::Partition { companion: None, delay: delay() }],
        vec![Fault::Partition { companion: Some(companion), delay: delay() }],
    ];
    groups.shuffle(rng);
    groups.into_iter().flatten().collect()
}

impl Fault {
    /// Returns once the fault is over: the network is whole, and all nodes and workers run. An
    /// outage lasts until another worker has taken over.
    pub(super) fn inject(self, system: &mut System<'_>) {
        if let Self::CrashHost { delay, .. } | Self::Partition { delay, .. } = self {
            pause(delay);
        }
        let active = system.crew.active_host();
        let incident = Incident { cause: self.cause(active), host: active, began: uptime() };
        eprintln!("at {:.2?}, while host {active} is active: {self:?}", incident.began);
        system.incidents.push(incident);

        match self {
            Self::StopWorker => {
                system.crew.stop(active);
                wait_for_successor(system, &[active]);
            }
            Self::KillWorker => {
                system.crew.kill(active);
                wait_for_successor(system, &[active]);
            }
            Self::PauseWorker => {
                system.crew.signal(active, Signal::STOP);
                wait_for_successor(system, &[active]);
                system.crew.signal(active, Signal::CONT);
            }
            Self::RestartNode { host } => {
                system.cluster.take_node(host).stop();
                system.cluster.start_node(system.host(host));
            }
            Self::CrashHost { disk, .. } => crash_host(system, active, &disk),
            Self::Partition { companion, .. } => {
                let mut minority = vec![active];
                minority.extend(companion.map(|index| others(&[active])[index]));
                cut_off(&system.cluster, &minority, Direction::Both);
                wait_for_successor(system, &minority);
                // Otherwise, a minority that works for ever would go unnoticed.
                system.host(active).until("list-consumers", has_stepped_down(active));
                system.cluster.net.heal_routed();
            }
        }
        system.crew.fill();
    }

    fn cause(&self, active: u8) -> Cause {
        match self {
            Self::StopWorker => Cause::WorkerStop,
            Self::KillWorker => Cause::WorkerCrash,
            Self::PauseWorker => Cause::WorkerPause,
            Self::RestartNode { host } if *host == active => Cause::NodeStop,
            Self::RestartNode { .. } => Cause::OtherNodeStop,
            Self::CrashHost { .. } => Cause::HostCrash,
            Self::Partition { companion: None, .. } => Cause::CutOff,
            Self::Partition { .. } => Cause::Minority,
        }
    }
}

fn crash_host(system: &mut System<'_>, host: u8, disk: &Disk) {
    // Without power, a host does not even report that its port is closed.
    cut_off(&system.cluster, &[host], Direction::Both);
    system.crew.kill(host);
    drop(system.cluster.take_node(host));
    wait_for_successor(system, &[host]);

    if *disk == Disk::Wiped {
        let directory = system.cluster.net.lab().directory().join(format!("data{host}"));
        fs::remove_dir_all(directory).unwrap();
    }
    system.cluster.net.heal_routed();
    system.cluster.start_node(system.host(host));
}

/// Waits until a worker on any other host has run the handler during the present incident.
#[track_caller]
fn wait_for_successor(system: &System<'_>, hosts: &[u8]) {
    let began = system.incidents.last().unwrap().began;
    wait_for("another worker to take over", || {
        system.crew.runs().iter().any(|run| run.began >= began && !hosts.contains(&run.host))
    });
}

/// Returns whether a listing shows why the worker on `host` does not work.
fn has_stepped_down(host: u8) -> impl Fn(&serde_json::Value) -> bool {
    move |list| {
        let mut workers = list["consumers"][0]["workers"].as_array().into_iter().flatten();
        workers
            .any(|it| it["node"] == host && (it["state"] == "cut_off" || it["state"] == "minority"))
    }
}

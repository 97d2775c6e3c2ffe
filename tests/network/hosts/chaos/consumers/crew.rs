//! The workers of the consumer `billing`, and the runs of their handler.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::process::Child;
use std::time::Duration;

use rustix::process::Signal;
use tempfile::NamedTempFile;

use super::super::history::Id;
use super::ORDERS;
use super::checker::{Run, Shift};
use crate::harness::hosts::Host;
use crate::harness::{signal, wait_for};

/// The hosts that have a worker.
pub(super) const HOSTS: [u8; 3] = [1, 2, 3];

/// A run outlasts a tick of `/proc/uptime`, so the times of a sequence of runs give their order.
const HANDLER: &str = r#"[ "$GOSSIP_EVENT" = delivered ] || exit 0
    read -r now rest < /proc/uptime
    read -r serial rest
    echo "<run> $now $GOSSIP_MESSAGE_ID $serial"
    sleep 0.011
    echo "<done>""#;

pub(super) struct Crew<'a> {
    hosts: &'a [Host<'a>],
    /// The running workers, by host.
    children: BTreeMap<u8, Child>,
    /// The host of each worker that was ever started, and its stdout and stderr.
    logs: Vec<(u8, NamedTempFile)>,
}

impl<'a> Crew<'a> {
    pub(super) fn start(hosts: &'a [Host<'a>]) -> Self {
        let mut crew = Self { hosts, children: BTreeMap::new(), logs: Vec::new() };
        crew.fill();
        crew
    }

    /// Starts the workers that are missing.
    pub(super) fn fill(&mut self) {
        let line = format!("follow-messages local --topic {} --consumer billing", ORDERS.topic);
        for host in self.hosts.iter().filter(|host| HOSTS.contains(&host.number)) {
            self.children.entry(host.number).or_insert_with(|| {
                // A worker syncs its stdout after each run, which is slow on a busy disk.
                let log = NamedTempFile::new_in("/dev/shm").unwrap();
                let open = || File::options().append(true).open(log.path()).unwrap();
                let mut command = host.command(&line);
                command.args(["--exec", HANDLER]).stdout(open()).stderr(open());
                self.logs.push((host.number, log));
                command.spawn().unwrap()
            });
        }
    }

    pub(super) fn signal(&self, host: u8, kind: Signal) {
        signal(self.children[&host].id().try_into().unwrap(), kind);
    }

    pub(super) fn stop(&mut self, host: u8) {
        assert_eq!(self.end(host, Signal::TERM), Some(0));
    }

    pub(super) fn kill(&mut self, host: u8) {
        assert_eq!(self.end(host, Signal::KILL), None);
    }

    fn end(&mut self, host: u8, kind: Signal) -> Option<i32> {
        self.signal(host, kind);
        let mut child = self.children.remove(&host).unwrap();
        wait_for("a worker to exit", || child.try_wait().unwrap().is_some());
        child.wait().unwrap().code()
    }

    /// Waits until each of their hosts lists one active worker, and the others as standing by.
    pub(super) fn wait_until_complete(&self) {
        for host in self.hosts.iter().filter(|host| HOSTS.contains(&host.number)) {
            host.until("list-consumers", |list| {
                let workers = list["consumers"][0]["workers"].as_array().into_iter().flatten();
                workers.map(|worker| &worker["state"]).eq(["active", "standby", "standby"])
            });
        }
    }

    /// The host of the worker that has run the handler last.
    pub(super) fn active_host(&self) -> u8 {
        self.runs().last().expect("a run").host
    }

    /// All runs so far, in the order of their starts.
    pub(super) fn runs(&self) -> Vec<Run> {
        let mut runs = Vec::new();
        for (worker, (host, log)) in self.logs.iter().enumerate() {
            runs.extend(parse(worker, *host, &fs::read_to_string(log).unwrap()));
        }
        runs.sort_by_key(|run| run.began);
        runs
    }
}

/// After a failure, shows what the workers have said.
impl Drop for Crew<'_> {
    fn drop(&mut self) {
        for child in self.children.values_mut() {
            let _ = child.kill();
            let _ = child.wait();
        }

        for (worker, (host, log)) in
            self.logs.iter().enumerate().filter(|_| std::thread::panicking())
        {
            let text = fs::read_to_string(log).unwrap_or_default();
            let mut last_run = "";
            for line in text.lines().filter(|line| *line != "<done>") {
                match line.strip_prefix("<run> ") {
                    Some(run) => last_run = run,
                    None => eprintln!("worker {worker} on host {host}, after [{last_run}]: {line}"),
                }
            }
        }
    }
}

/// The clock of the handler.
pub(super) fn uptime() -> Duration {
    seconds(fs::read_to_string("/proc/uptime").unwrap().split(' ').next().unwrap())
}

fn seconds(text: &str) -> Duration {
    Duration::from_secs_f64(text.parse().unwrap())
}

fn parse(worker: usize, host: u8, log: &str) -> Vec<Run> {
    let mut runs: Vec<Run> = Vec::new();
    let mut shift = Shift { worker, number: 0 };

    for line in log.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')) {
        if let Some((_, fields)) = line.split_once("<run> ") {
            let [time, id, serial] = Vec::from_iter(fields.split(' '))[..] else {
                panic!("{line}")
            };
            let (began, id, serial) = (seconds(time), Id::parse(id), serial.parse().unwrap());
            runs.push(Run { host, shift, began, id, serial, has_finished: false });
        } else if line.ends_with("<done>") {
            runs.last_mut().unwrap().has_finished = true;
        } else if line.contains("following") {
            // A worker subscribes anew for each shift.
            shift.number += 1;
        }
    }
    runs
}

//! The clients: each host has a confirmed pipe and an HTTP client, which send texts of mixed sizes.
//!
//! A client never repeats a text. If a send fails, its message counts as unconfirmed.

use std::assert_matches;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::process::{ChildStdin, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Condvar, Mutex};
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Sender, unbounded};
use rand::distr::Alphanumeric;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};
use serde_json::Value;

use super::history::{Client, Id, Interface, Sent};
use super::{HOST_COUNT, REPLICAS};
use crate::harness::hosts::Host;
use crate::harness::{TEST_TIMEOUT, finish, pause};

pub(super) const API_PORT: u16 = 7080;
pub(super) const API_TOKEN: &str = "token-of-the-chaos-test";

const BURST_LINES_MAX: usize = 3;

/// What the clients send.
#[derive(Clone, Copy)]
pub(super) struct Traffic {
    pub(super) topic: &'static str,
    /// The longest pause of a client.
    pub(super) interval_max_ms: u64,
}

impl Traffic {
    /// About 50 messages or 100 kB a second in all, so the default retention holds five minutes of
    /// traffic, and no gap is due to eviction.
    pub(super) const ORDINARY: Self = Self { topic: "", interval_max_ms: 600 };
}

/// The state that the clients share with the test.
#[derive(Default)]
pub(super) struct Workload {
    log: Mutex<Log>,
    confirmation: Condvar,
    is_stopped: AtomicBool,
}

/// The clients' part of the history.
#[derive(Default)]
struct Log {
    sent: Vec<Sent>,
    confirmed: BTreeMap<usize, Id>,
}

/// Runs the clients for as long as `body` takes.
pub(super) fn run(
    hosts: &[Host<'_>],
    seed: u64,
    traffic: Traffic,
    body: impl FnOnce(&Workload),
) -> Workload {
    let workload = Workload::default();
    let mut seeds = Xoshiro256PlusPlus::seed_from_u64(seed);

    thread::scope(|scope| {
        let _stop = StopOnDrop(&workload);
        for client in clients() {
            let host = &hosts[usize::from(client.host) - 1];
            let rng = Xoshiro256PlusPlus::seed_from_u64(seeds.random());
            let worker = Worker { workload: &workload, client, host, traffic, rng };
            let thread = thread::Builder::new().name(format!("{client:?}"));
            thread.spawn_scoped(scope, || worker.run()).unwrap();
        }
        body(&workload);
    });
    workload
}

impl Workload {
    pub(super) fn sent_count(&self) -> usize {
        self.log.lock().unwrap().sent.len()
    }

    pub(super) fn sent(&self) -> Vec<Sent> {
        self.log.lock().unwrap().sent.clone()
    }

    pub(super) fn confirmed(&self) -> BTreeMap<usize, Id> {
        self.log.lock().unwrap().confirmed.clone()
    }

    /// Returns at the moment when a matching message, sent after this call began, is confirmed.
    #[track_caller]
    pub(super) fn next_confirmation(&self, matches: impl Fn(&Sent) -> bool) -> Id {
        self.confirmation_from(self.sent_count(), matches).expect("a confirmation in time")
    }

    /// Waits until each client has a new message confirmed. Without this, a cluster that confirms
    /// nothing would pass.
    pub(super) fn wait_for_all_clients(&self) {
        let first_serial = self.sent_count();
        for client in clients() {
            let id = self.confirmation_from(first_serial, |sent| sent.client == client);
            assert!(id.is_some(), "timed out waiting for a confirmation to {client:?}");
        }
    }

    fn confirmation_from(
        &self,
        first_serial: usize,
        matches: impl Fn(&Sent) -> bool,
    ) -> Option<Id> {
        let mut found = None;
        let log = self.log.lock().unwrap();
        let wait = self.confirmation.wait_timeout_while(log, TEST_TIMEOUT, |log| {
            let mut recent = log.confirmed.range(first_serial..);
            found =
                recent.find(|(serial, _)| matches(&log.sent[**serial])).map(|(_, id)| id.clone());
            found.is_none()
        });
        drop(wait);
        found
    }

    fn on_confirmation(&self, serial: usize, id: Id) {
        self.log.lock().unwrap().confirmed.insert(serial, id);
        self.confirmation.notify_all();
    }

    fn is_running(&self) -> bool {
        !self.is_stopped.load(Ordering::Relaxed)
    }
}

fn clients() -> impl Iterator<Item = Client> {
    (1..=HOST_COUNT).flat_map(|host| {
        [Interface::Pipe, Interface::Http].map(|interface| Client { host, interface })
    })
}

/// Stops the clients after a panic too, or their scope would never end.
struct StopOnDrop<'a>(&'a Workload);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.is_stopped.store(true, Ordering::Relaxed);
    }
}

/// The thread of one client.
struct Worker<'a> {
    workload: &'a Workload,
    client: Client,
    host: &'a Host<'a>,
    traffic: Traffic,
    rng: Xoshiro256PlusPlus,
}

impl Worker<'_> {
    fn run(mut self) {
        while self.workload.is_running() {
            match self.client.interface {
                Interface::Pipe => self.run_pipe(),
                Interface::Http => self.post(),
            }
            self.pace();
        }
    }

    /// Runs one `send-message` process, until it fails or the workload stops.
    fn run_pipe(&mut self) {
        let options = format!("--topic={} --replicas {REPLICAS} --timeout 8s", self.traffic.topic);
        let mut command = self.host.command(&format!("send-message local - {options}"));
        let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
        let ids = BufReader::new(child.stdout.take().unwrap()).lines();
        let (written, serials) = unbounded();
        let workload = self.workload;

        thread::scope(|scope| {
            let reader = thread::Builder::new().name("ids".into()).spawn_scoped(scope, || {
                for (id, serial) in ids.zip(&serials) {
                    workload.on_confirmation(serial, Id::parse(&id.unwrap()));
                }
            });
            reader.unwrap();

            self.write_lines(child.stdin.take().unwrap(), written);
            let run = finish(child);
            assert_matches!(run.code, Some(0 | 1), "{run:?}");
        });
    }

    /// Feeds a pipe without waiting for its ids, and reports the serial number of each line.
    fn write_lines(&mut self, mut stdin: ChildStdin, written: Sender<usize>) {
        while self.workload.is_running() {
            for _ in 0..self.rng.random_range(1..=BURST_LINES_MAX) {
                let (serial, text) = self.next_message();
                written.send(serial).unwrap();
                if writeln!(stdin, "{text}").is_err() {
                    return;
                }
            }
            self.pace();
        }
    }

    fn post(&mut self) {
        let (serial, text) = self.next_message();
        let ip = self.host.ipv4();
        let query = format!("topic={}&replicas={REPLICAS}&timeout=3s", self.traffic.topic);
        let url = format!("http://{ip}:{API_PORT}/v1/messages?{query}");
        let request = minreq::post(url)
            .with_header("Authorization", format!("Bearer {API_TOKEN}"))
            .with_timeout(TEST_TIMEOUT.as_secs())
            .with_body(text);

        // A kill can break off the response at any point.
        let Ok(response) = request.send() else { return };
        let Ok(reply) = response.json::<Value>() else { return };
        match response.status_code {
            200 => self.workload.on_confirmation(serial, Id::parse(reply["id"].as_str().unwrap())),
            503 | 504 => {}
            status => panic!("unexpected status {status}: {reply}"),
        }
    }

    /// Draws a message and logs it as sent. Returns its serial number and text.
    fn next_message(&mut self) -> (usize, String) {
        let length = match self.rng.random_range(0..100) {
            0..70 => self.rng.random_range(1..200),
            70..95 => self.rng.random_range(1_000..4_000),
            95..99 => self.rng.random_range(4_000..20_000),
            _ => self.rng.random_range(50_000..100_000),
        };
        let filler: String =
            (0..length).map(|_| char::from(self.rng.sample(Alphanumeric))).collect();

        let mut log = self.workload.log.lock().unwrap();
        let serial = log.sent.len();
        let text = format!("{serial} {filler}");
        log.sent.push(Sent { client: self.client, text: text.clone() });
        (serial, text)
    }

    fn pace(&mut self) {
        pause(Duration::from_millis(self.rng.random_range(0..self.traffic.interval_max_ms)));
    }
}

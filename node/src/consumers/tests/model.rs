//! A cluster of tables, with one sender whose messages the active worker handles, one in each step.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_protocol::{Cursor, MessageId, Monotonic, NodeId, Origin, Position, StartAt, Topic};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use crate::consumers::{Ack, CheckIn, Duty, Members, Table, Topics, Write};

pub(super) const NAME: &str = "billing";
pub(super) const STEP: Duration = Duration::from_millis(100);
/// How long a node takes to notice that all its neighbours are silent, and that a member has failed.
const CUT_OFF_TIME: Duration = Duration::from_secs(2);
const FAILURE_TIME: Duration = Duration::from_secs(5);

pub(super) fn id(sequence: u64) -> MessageId {
    MessageId::new(1, 1, sequence)
}

/// Retained values with their stamps.
type Values = BTreeMap<Topic, (u64, Vec<u8>)>;

struct Host {
    origin: Origin,
    /// `None` while the node is down.
    table: Option<Table>,
    has_left: bool,
    is_apart: bool,
    values: Values,
    /// The start of each other node that it has heard from last, and when.
    heard: BTreeMap<usize, (Origin, Monotonic)>,
    worker: Option<Worker>,
}

struct Worker {
    request: CheckIn,
    /// While it is active: its generation and its last message.
    position: Option<(u64, u64)>,
}

pub(super) struct Cluster {
    hosts: Vec<Host>,
    rng: Xoshiro256PlusPlus,
    pub(super) now: Monotonic,
    pub(super) is_idle: bool,
    pub(super) ignores_partitions: bool,
    pub(super) old: Option<(NodeId, String)>,

    /// The highest sequence number that was handled, and how often one came again.
    pub(super) handled: u64,
    pub(super) repeats: u64,
    pub(super) longest_pause: Duration,
    pub(super) longest_overlap: Duration,
    handled_at: Option<Monotonic>,
    overlap: Duration,
    pub(super) writes: u64,
    pub(super) written_bytes: usize,
}

impl Cluster {
    pub(super) fn new(hosts: usize, seed: u64) -> Self {
        let host = |index: usize| Host {
            origin: Origin { node: NodeId(index as u32 + 1), incarnation: 0 },
            table: None,
            has_left: false,
            is_apart: false,
            values: Values::new(),
            heard: BTreeMap::new(),
            worker: None,
        };
        let mut cluster = Self {
            hosts: (0..hosts).map(host).collect(),
            rng: Xoshiro256PlusPlus::seed_from_u64(seed),
            now: Monotonic(0) + FAILURE_TIME,
            is_idle: false,
            ignores_partitions: false,
            old: None,
            handled: 0,
            repeats: 0,
            longest_pause: Duration::ZERO,
            longest_overlap: Duration::ZERO,
            handled_at: None,
            overlap: Duration::ZERO,
            writes: 0,
            written_bytes: 0,
        };
        (0..hosts).for_each(|host| cluster.start_node(host));
        cluster
    }

    pub(super) fn table(&mut self, host: usize) -> &mut Table {
        self.hosts[host].table.as_mut().unwrap()
    }

    pub(super) fn active(&self) -> Vec<usize> {
        let is_active = |host: &usize| {
            self.hosts[*host].worker.as_ref().is_some_and(|it| it.position.is_some())
        };
        (0..self.hosts.len()).filter(is_active).collect()
    }

    /// Starts a node that is down, with the values on its disk.
    pub(super) fn start_node(&mut self, index: usize) {
        if self.hosts[index].table.is_some() {
            return;
        }
        self.hosts[index].origin.incarnation += 1;
        self.hosts[index].has_left = false;

        let members = Members { is_caught_up: false, ..self.members(index) };
        let mut table = Table::new(self.now, members, self.rng.random());
        for (topic, (stamp, bytes)) in &self.hosts[index].values {
            table.on_value(self.now, topic, *stamp, bytes);
        }
        self.hosts[index].table = Some(table);
    }

    pub(super) fn restart(&mut self, host: usize) {
        self.crash(host);
        self.start_node(host);
    }

    pub(super) fn crash(&mut self, host: usize) {
        self.hosts[host].table = None;
        self.hosts[host].worker = None;
    }

    pub(super) fn stop_node(&mut self, host: usize) {
        let now = self.now;
        let Some(table) = &mut self.hosts[host].table else { return };
        table.stop(now);
        self.update(host);

        // The handover.
        self.peers(host).into_iter().for_each(|peer| self.pass_values(host, peer));
        self.hosts[host].has_left = !self.hosts[host].is_apart;
        self.crash(host);
    }

    pub(super) fn partition(&mut self, apart: &[usize]) {
        self.hosts
            .iter_mut()
            .enumerate()
            .for_each(|(index, host)| host.is_apart = apart.contains(&index));
    }

    pub(super) fn start_worker(&mut self, host: usize) {
        let request =
            CheckIn::new(NAME, Topics::All, StartAt::Beginning, 10 * Duration::from_secs(1))
                .unwrap();
        let request = CheckIn {
            worker: self.rng.random(),
            ignores_partitions: self.ignores_partitions,
            ..request
        };
        if self.hosts[host].table.is_some() {
            self.hosts[host].worker.get_or_insert(Worker { request, position: None });
        }
    }

    pub(super) fn stop_worker(&mut self, host: usize) {
        let now = self.now;
        if let Some(Worker { request, .. }) = self.hosts[host].worker.take() {
            self.table(host).check_in(now, &CheckIn { lease: Duration::ZERO, ..request }).unwrap();
        }
    }

    pub(super) fn kill_worker(&mut self, host: usize) {
        let now = self.now;
        if let Some(Worker { request, .. }) = self.hosts[host].worker.take() {
            self.table(host).on_worker_lost(now, NAME, request.worker);
        }
    }

    pub(super) fn acknowledge(&mut self, host: usize, positions: Vec<Position>) {
        let (now, worker) = (self.now, self.hosts[host].worker.as_ref().unwrap());
        let ack = Ack { generation: worker.position.unwrap().0, positions, has_handled: true };
        let request = CheckIn { ack: Some(ack), ..worker.request.clone() };
        self.table(host).check_in(now, &request).unwrap();
    }

    pub(super) fn write(&mut self, host: usize, writes: Vec<Write>) {
        for Write { topic, payload } in writes {
            self.writes += 1;
            self.written_bytes += payload.len();
            self.set_value(host, topic, (self.writes, payload));
        }
    }

    pub(super) fn skip_time(&mut self, time: Duration) {
        self.now = self.now + time;
        self.run(20 * STEP);
    }

    pub(super) fn run(&mut self, time: Duration) {
        let end = self.now + time;
        while self.now < end {
            self.now = self.now + STEP;
            for host in 0..self.hosts.len() {
                if self.hosts[host].table.is_some() {
                    self.step(host);
                }
            }

            self.overlap =
                if self.active().len() > 1 { self.overlap + STEP } else { Duration::ZERO };
            self.longest_overlap = self.longest_overlap.max(self.overlap);
        }
    }

    fn step(&mut self, host: usize) {
        for peer in self.peers(host) {
            // A node that meets a peer catches up with it. Later values take a random time.
            let now = (self.hosts[peer].origin, self.now);
            let last = self.hosts[host].heard.insert(peer, now);
            let has_met = last.is_none_or(|(origin, at)| origin != now.0 || at + STEP < self.now);
            if has_met || self.rng.random_ratio(3, 4) {
                self.pass_values(peer, host);
            }
        }

        let (now, members) = (self.now, self.members(host));
        let absent = self.table(host).set_members(now, members);
        self.write(host, absent.into_iter().collect());
        self.update(host);
        self.work(host);
    }

    fn update(&mut self, host: usize) {
        let (now, mut writes) = (self.now, Vec::new());
        if self.table(host).deadline().is_some_and(|at| at <= now) {
            self.table(host).update(now, false, &mut writes);
        }
        self.write(host, writes);
    }

    fn work(&mut self, host: usize) {
        let Some(Worker { mut request, position }) = self.hosts[host].worker.take() else { return };
        let now = self.now;
        let creation = self.table(host).create(now, &request, Cursor::default).unwrap();
        self.write(host, creation.into_iter().collect());

        let duty = self.table(host).check_in(now, &request).unwrap();
        request.knows = Some(duty.standing());
        let last = |cursor: Cursor| cursor.positions().next().map_or(0, |it| it.id.sequence);
        let position = match duty {
            Duty::Work(shift) => shift.cursor.map(|it| (shift.generation, last(it))).or(position),
            Duty::Wait(_) => None,
        };

        let position =
            position.map(|(generation, last)| (generation, last + u64::from(!self.is_idle)));
        self.hosts[host].worker = Some(Worker { request, position });
        if let Some((_, sequence)) = position.filter(|_| !self.is_idle) {
            self.on_handled(sequence);
            self.acknowledge(host, vec![Position::new(id(sequence), Some(sequence))]);
        }
    }

    fn on_handled(&mut self, sequence: u64) {
        assert!(sequence <= self.handled + 1, "{sequence} follows {}", self.handled);
        self.repeats += u64::from(sequence <= self.handled);
        self.handled = self.handled.max(sequence);

        let pause = self.handled_at.replace(self.now).map(|at| self.now.since(at));
        self.longest_pause = self.longest_pause.max(pause.unwrap_or_default());
    }

    /// Returns the running nodes that this one reaches.
    fn peers(&self, host: usize) -> Vec<usize> {
        let is_reached =
            |other: &Host| other.table.is_some() && other.is_apart == self.hosts[host].is_apart;
        (0..self.hosts.len())
            .filter(|other| *other != host && is_reached(&self.hosts[*other]))
            .collect()
    }

    fn members(&self, index: usize) -> Members {
        let host = &self.hosts[index];
        let heard_within = |other: usize, time| {
            host.heard.get(&other).filter(|(_, at)| self.now.since(*at) < time)
        };
        let others = Vec::from_iter(
            (0..self.hosts.len()).filter(|it| *it != index && !self.hosts[*it].has_left),
        );

        let live = others.iter().filter_map(|other| Some(heard_within(*other, FAILURE_TIME)?.0));
        let missing = others.iter().filter(|other| heard_within(**other, FAILURE_TIME).is_none());
        Members {
            me: host.origin,
            live: live.chain([host.origin]).map(|origin| (origin, None)).collect(),
            missing: missing.map(|other| self.hosts[*other].origin.node).collect(),
            is_caught_up: self.hosts.len() == 1
                || others.iter().any(|it| heard_within(*it, CUT_OFF_TIME).is_some()),
            old: self.old.clone(),
        }
    }

    fn pass_values(&mut self, from: usize, to: usize) {
        let is_newer = |(topic, (stamp, _)): &(&Topic, &(u64, Vec<u8>))| {
            self.hosts[to].values.get(*topic).is_none_or(|(known, _)| known < stamp)
        };
        let newer = self.hosts[from].values.iter().filter(is_newer);
        for (topic, value) in
            Vec::from_iter(newer.map(|(topic, value)| (topic.clone(), value.clone())))
        {
            self.set_value(to, topic, value);
        }
    }

    fn set_value(&mut self, host: usize, topic: Topic, (stamp, bytes): (u64, Vec<u8>)) {
        let now = self.now;
        self.table(host).on_value(now, &topic, stamp, &bytes);
        self.hosts[host].values.insert(topic, (stamp, bytes));
    }
}

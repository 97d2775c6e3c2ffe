//! Runs every short sequence of starts, stops, link changes and sends on three and four nodes, and
//! checks that no node is caught up too early or too late.
//!
//! Time passes in ticks, in each of which frames cross one link. Fetching a message takes longer than
//! the discovery time. A stream also runs, whose latest message is always on its way to every node.

use super::*;

const TICK: Duration = Duration::from_millis(500);
const DISCOVERY_TICKS: u32 = 6;
const FETCH_TICKS: u32 = 8;
/// The ticks in which news crosses the whole network.
const CROSSING_TICKS: u32 = 4;
/// The ticks between two steps: within the discovery time, at its end, and after it.
const PAUSES: [u32; 3] = [1, DISCOVERY_TICKS, 2 * FETCH_TICKS];
/// This is less than [`PATIENCE`], which no healthy network should need.
const SETTLING_TICKS: u32 = 2 * DISCOVERY_TICKS + 3 * FETCH_TICKS + 4 * CROSSING_TICKS;
const NODES_MAX: usize = 4;

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Lacking {
    /// Bit `n` is the message of node `n`.
    messages: u8,
    /// The stream, up to the message of this tick.
    stream: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Item {
    Message(usize),
    Stream(u32),
}

#[derive(Default)]
struct Held {
    messages: u8,
    tick: u32,
}

impl Holdings<Lacking> for Held {
    fn lacks(&self, item: Item) -> bool {
        match item {
            Item::Message(bit) => self.messages >> bit & 1 == 0,
            Item::Stream(sent) => sent >= self.tick,
        }
    }

    fn trim(&self, items: &mut Lacking) {
        items.messages &= !self.messages;
        items.stream.take_if(|sent| *sent < self.tick);
    }
}

impl Items for Lacking {
    type Item = Item;

    fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn iter(&self) -> impl Iterator<Item = Item> {
        bits(self.messages).map(Item::Message).chain(self.stream.map(Item::Stream))
    }

    fn intersect(&mut self, other: &Self) {
        self.messages &= other.messages;
        self.stream = self.stream.min(other.stream);
    }
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Crashes a node that is up, and starts one that is down, without its messages.
    Power(usize),
    /// Restarts a node with its messages.
    Restart(usize),
    Send(usize),
    /// Cuts or restores a link.
    Link(usize),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Broken {
    MarkMoves,
    MarkIsEmpty,
    NoDiscovery,
    NoLeads,
    NoHearsay,
    HearsayUnfiltered,
}

#[derive(Debug, Default)]
struct Host {
    is_up: bool,
    catch_up: CatchUp<Lacking>,
    held: u8,
    /// For how many ticks each message has been on offer.
    progress: [u32; NODES_MAX],
    /// The checker's own records: when the attempt began, and what each node held then.
    began: u32,
    held_at_start: [u8; NODES_MAX],
    /// The last tick at which the node had any reason to wait.
    had_reason_at: u32,
}

struct Model {
    hosts: Vec<Host>,
    links: Vec<([usize; 2], bool)>,
    tick: u32,
    changed_at: u32,
    /// The tick from which the group of each node has had a node that is caught up.
    founded_at: [u32; NODES_MAX],
    broken: Option<Broken>,
}

fn bits(set: u8) -> impl Iterator<Item = usize> {
    (0..NODES_MAX).filter(move |index| set >> index & 1 == 1)
}

impl Model {
    fn neighbours(&self, me: usize) -> u8 {
        let works = |(ends, is_up): &&([usize; 2], bool)| {
            *is_up && ends.contains(&me) && ends.iter().all(|end| self.hosts[*end].is_up)
        };
        self.links.iter().filter(works).fold(0, |set, ([a, b], _)| set | 1 << (a + b - me))
    }

    fn group(&self, me: usize) -> u8 {
        let grow = |set| bits(set).fold(set, |set, node| set | self.neighbours(node));
        grow(grow(grow(1 << me)))
    }

    fn lacks_of(&self, me: usize, nodes: u8) -> u8 {
        bits(nodes).fold(0, |held, node| held | self.hosts[node].held) & !self.hosts[me].held
    }

    fn apply(&mut self, step: Step) {
        match step {
            Step::Power(node) => {
                self.hosts[node] = Host { is_up: !self.hosts[node].is_up, ..Host::default() };
            }
            Step::Restart(node) => {
                let Host { is_up, held, .. } = self.hosts[node];
                self.hosts[node].is_up = true;
                self.apply(Step::Power(node));
                self.hosts[node] = Host { is_up, held, ..Host::default() };
            }
            Step::Send(node) => self.hosts[node].held |= 1 << node,
            Step::Link(index) => self.links[index].1 ^= true,
        }
        self.changed_at = self.tick;
        for me in 0..self.hosts.len() {
            let neighbours = self.neighbours(me);
            let catch_up = &mut self.hosts[me].catch_up;
            if neighbours == 0 {
                catch_up.restart();
            } else if let Some(attempt) = catch_up.attempt_mut() {
                bits(!neighbours).for_each(|node| attempt.on_neighbour_lost(NodeId(node as u32)));
            }
            // What a node has lost in a crash is owed to nobody.
            for node in 0..self.hosts.len() {
                self.hosts[me].held_at_start[node] &= self.hosts[node].held;
            }
        }
    }

    fn run(&mut self, ticks: u32) -> Result<(), String> {
        for _ in 0..ticks {
            self.tick += 1;
            for me in 0..self.hosts.len() {
                self.fetch(me);
                bits(self.neighbours(me)).for_each(|from| self.receive(me, from));
                self.update(me)
                    .map_err(|what| format!("node {me} {what} at tick {}", self.tick))?;
            }
        }
        Ok(())
    }

    fn now(&self) -> Monotonic {
        Monotonic(0) + TICK * self.tick
    }

    fn fetch(&mut self, me: usize) {
        for message in bits(self.lacks_of(me, self.neighbours(me))) {
            let now = self.now();
            let host = &mut self.hosts[me];
            host.progress[message] += 1;
            host.held |= u8::from(host.progress[message] >= FETCH_TICKS) << message;
            if let Some(attempt) = host.catch_up.attempt_mut() {
                attempt.hearsay.entry(Item::Message(message)).and_modify(|at| *at = now);
            }
        }
    }

    fn receive(&mut self, me: usize, from: usize) {
        let (now, node, broken) = (self.now(), NodeId(from as u32), self.broken);
        let stream = Some(self.tick);
        let fetching = Lacking { messages: self.lacks_of(from, self.neighbours(from)), stream };
        let mut items = Lacking { messages: self.lacks_of(me, 1 << from), stream };
        let theirs = &self.hosts[from].catch_up;
        let is_caught_up = theirs.is_done();
        let lead = theirs.attempt().and_then(|attempt| attempt.lead_at);
        let report = theirs.attempt().map(|attempt| attempt.report(now, &fetching));
        let Some(attempt) = self.hosts[me].catch_up.attempt_mut() else { return };
        match broken {
            Some(Broken::MarkMoves) => attempt.on_neighbour_lost(node),
            Some(Broken::MarkIsEmpty) => items = Lacking::default(),
            _ => {}
        }
        attempt.on_claim(now, node, is_caught_up);
        attempt.on_compared(node, now, items);
        if let Some(at) = lead.filter(|_| broken != Some(Broken::NoLeads)) {
            attempt.on_lead(at);
        }
        for (item, at) in report.into_iter().flatten() {
            match (broken, item) {
                (Some(Broken::NoHearsay), _) => {}
                (Some(Broken::HearsayUnfiltered), Item::Message(_)) => attempt.on_lead(at),
                _ => attempt.on_hearsay(item, at),
            }
        }
    }

    fn update(&mut self, me: usize) -> Result<(), &'static str> {
        let (now, tick, group) = (self.now(), self.tick, self.group(me));
        let is_founded = bits(group).any(|node| self.hosts[node].catch_up.is_done());
        if !is_founded {
            self.founded_at[me] = tick;
        }
        if self.hosts[me].catch_up.is_done() {
            return Ok(());
        }
        let has_reason = is_founded || self.lacks_of(me, group) != 0;
        let held = std::array::from_fn(|node| self.hosts.get(node).map_or(0, |host| host.held));
        let memory = TICK * DISCOVERY_TICKS;
        let discovery = memory * u32::from(self.broken != Some(Broken::NoDiscovery));
        let is_linked = self.neighbours(me) != 0;
        let reach =
            if is_linked { Reach::Linked(Times { discovery, memory }) } else { Reach::CutOff };
        let host = &mut self.hosts[me];
        if host.catch_up.attempt().is_none() {
            host.began = tick;
            host.held_at_start = held;
        }
        if has_reason || host.began == tick {
            host.had_reason_at = tick;
        }
        host.catch_up.update(now, reach, &Held { messages: host.held, tick });
        if host.catch_up.is_done() {
            self.check_not_early(me)
        } else if tick
            > host.had_reason_at.max(self.changed_at) + 2 * DISCOVERY_TICKS + CROSSING_TICKS
        {
            Err("waits although it lacks nothing")
        } else {
            Ok(())
        }
    }

    fn check_not_early(&self, me: usize) -> Result<(), &'static str> {
        let host = &self.hosts[me];
        let has_all_of = |node: usize| host.held_at_start[node] & !host.held == 0;
        let vouchers =
            || bits(self.neighbours(me)).filter(|node| self.hosts[*node].catch_up.is_done());
        // Only what has had time to cross the network can be known beyond the neighbours.
        let is_known = |since| self.tick >= since + CROSSING_TICKS;
        let sources = if is_known(self.changed_at) { self.group(me) } else { self.neighbours(me) };
        if vouchers().next().is_some() {
            vouchers().any(has_all_of).then_some(()).ok_or("lacks what its vouchers had")
        } else if self.tick < host.began + DISCOVERY_TICKS {
            Err("did not wait to be found")
        } else if is_known(self.changed_at.max(self.founded_at[me])) {
            Err("did not wait for the running cluster")
        } else {
            // A message sent after a node on its path began to catch up is later traffic.
            let old_at = |source: usize| {
                bits(sources).fold(host.held_at_start[source], |old, node| {
                    old & self.hosts[node].held_at_start[source]
                })
            };
            let has_old = bits(sources).all(|source| old_at(source) & !host.held == 0);
            (has_old && bits(self.neighbours(me)).all(has_all_of))
                .then_some(())
                .ok_or("lacks what its group had")
        }
    }
}

/// All nodes start at once, and node 0 has a message on its disk.
fn run(links: &[[usize; 2]], steps: &[(u32, Step)], broken: Option<Broken>) -> Result<(), String> {
    let host = |node| Host { is_up: true, held: u8::from(node == 0), ..Host::default() };
    let mut model = Model {
        hosts: (0..node_count(links)).map(host).collect(),
        links: links.iter().map(|ends| (*ends, true)).collect(),
        tick: 0,
        changed_at: 0,
        founded_at: [0; NODES_MAX],
        broken,
    };
    for (pause, step) in steps {
        model.run(*pause)?;
        model.apply(*step);
    }
    for _ in 0..SETTLING_TICKS {
        model.run(1)?;
        let is_right =
            |me: usize| model.hosts[me].catch_up.is_done() == (model.neighbours(me) != 0);
        if (0..model.hosts.len()).all(is_right) {
            return Ok(());
        }
    }
    Err("a node never catches up".into())
}

fn node_count(links: &[[usize; 2]]) -> usize {
    links.as_flattened().iter().max().unwrap() + 1
}

fn explore(links: &[[usize; 2]], depth: u32, broken: Option<Broken>) -> Result<(), String> {
    let at_nodes = |node| [Step::Power(node), Step::Restart(node), Step::Send(node)];
    let steps = (0..node_count(links)).flat_map(at_nodes).chain((0..links.len()).map(Step::Link));
    let choices: Vec<_> = steps.flat_map(|step| PAUSES.map(|pause| (pause, step))).collect();
    (0..choices.len().pow(depth)).try_for_each(|number| {
        let digit = |place| choices[number / choices.len().pow(place) % choices.len()];
        let steps: Vec<_> = (0..depth).map(digit).collect();
        run(links, &steps, broken).map_err(|what| format!("{what} after {steps:?} on {links:?}"))
    })
}

const LINE: &[[usize; 2]] = &[[0, 1], [1, 2], [2, 3]];
const TRIANGLE: &[[usize; 2]] = &[[0, 1], [1, 2], [2, 0]];
/// Nodes are updated in order, so here news from node 0 is at its slowest.
const REVERSED_LINE: &[[usize; 2]] = &[[0, 3], [3, 2], [2, 1]];
const RING: &[[usize; 2]] = &[[0, 1], [1, 2], [2, 3], [3, 0]];

#[test]
#[ignore = "slow"]
fn never_too_early_and_always_in_the_end() {
    for (links, depth) in [(TRIANGLE, 3), (LINE, 3), (REVERSED_LINE, 2), (RING, 2)] {
        assert_eq!(explore(links, depth, None), Ok(()));
    }
}

#[test]
#[ignore = "slow"]
fn each_broken_rule_is_noticed() {
    use Broken::*;
    for broken in [MarkMoves, MarkIsEmpty, NoDiscovery, NoLeads, NoHearsay, HearsayUnfiltered] {
        assert!(explore(LINE, 2, Some(broken)).is_err(), "{broken:?}");
    }
}

/// One neighbour has a message that never arrives, and keeps saying that it is fetching another.
#[test]
#[ignore = "slow"]
fn sick_neighbour_is_awaited_for_a_bounded_time() {
    let times = Times { discovery: TICK * DISCOVERY_TICKS, memory: TICK * DISCOVERY_TICKS };
    let mut catch_up = CatchUp::default();
    let done_after = (0..1_000).map(|tick| TICK * tick).find(|elapsed| {
        let at = Monotonic(0) + *elapsed;
        if let Some(attempt) = catch_up.attempt_mut() {
            for (node, messages) in [(NodeId(1), 0), (NodeId(2), 1)] {
                attempt.on_neighbour(node);
                attempt.on_compared(node, at, Lacking { messages, stream: None });
            }
            attempt.on_hearsay(Item::Message(1), at);
        }
        catch_up.update(at, Reach::Linked(times), &Held::default());
        catch_up.is_done()
    });
    assert_eq!(done_after, Some(times.discovery + PATIENCE));
}

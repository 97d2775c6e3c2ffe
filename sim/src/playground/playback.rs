//! Simulates a run, and reports each change as an event.
//!
//! Times of type `u64` are microseconds since the start of the run, unless their name has a unit.

use std::mem::take;
use std::time::Duration;

use gossip_protocol::{NodeId, PeerState};
use serde::Serialize;

use super::Error;
use super::beliefs::{Belief, BeliefTracker};
use super::event::{Change, Event, Fault, NodeState, micros};
use super::run::{DURATION_MAX, Run};
use crate::simulator::experiment::script::{Operation, others, ranges};
use crate::simulator::{Departure, Life, Simulation, Tap};

/// A run ends after this many datagrams and deliveries, which bounds the page's memory.
const REPORTED_MAX: u64 = 300_000;
/// A run ends after this many arrivals and timers, which bounds the time of a replay.
const STEPS_MAX: u64 = 1_500_000;

/// A run in progress.
#[derive(Debug)]
pub(super) struct Playback {
    run: Run,
    simulation: Simulation,
    /// All events up to this time have been reported; `None` before the start.
    reported_until: Option<u64>,
    /// What was last reported of each node.
    nodes: Vec<Reported>,
    /// The faults that are active now.
    faults: Vec<Fault>,
    /// The number of actions that were reported.
    action_count: usize,
    step_count: u64,
    delivery_count: u64,
    events: Vec<Event>,
    beliefs: Vec<Belief>,
}

/// What the page has been told about one node.
#[derive(Clone, Debug, Default)]
struct Reported {
    state: Option<NodeState>,
    peers: Vec<(NodeId, PeerState)>,
    /// The index of the next message in the node's store.
    next_message: u64,
    beliefs: BeliefTracker,
}

/// The events of a period.
#[derive(Debug, Serialize)]
pub(super) struct Batch {
    events: Vec<Event>,
    beliefs: Vec<Belief>,
    /// The end of the period.
    until: u64,
    /// Whether the run has reached a limit.
    ended: bool,
}

impl Playback {
    /// Starts a run, and simulates it up to `until` without reporting anything.
    pub(super) fn replayed(run: Run, until: Option<u64>) -> Result<Self, Error> {
        let strategy = Change::Strategy { strategy: run.strategy.into() };
        let mut playback = Self {
            simulation: run.start()?,
            reported_until: None,
            nodes: vec![Reported::default(); run.nodes as usize],
            faults: Vec::new(),
            action_count: 0,
            step_count: 0,
            delivery_count: 0,
            events: vec![Event::new(Duration::ZERO, strategy)],
            beliefs: Vec::new(),
            run,
        };
        playback.report_states();

        if let Some(until) = until {
            playback.advance(until, false)?;
            playback.report_beliefs(&playback.run.all_nodes());
            playback.events.clear();
            playback.beliefs.clear();
        }
        Ok(playback)
    }

    /// Whether this playback simulates `run` and has stopped exactly at `after`, so that it can
    /// continue without a replay.
    pub(super) fn continues(&self, run: &Run, after: Option<u64>) -> bool {
        self.reported_until == after && self.run == *run
    }

    /// Returns the next events, up to `until`.
    pub(super) fn play(&mut self, until: u64) -> Result<Batch, Error> {
        let until = self.advance(until, true)?;
        let ended = self.is_exhausted() || until >= micros(DURATION_MAX);
        let events = take(&mut self.events);
        let beliefs = take(&mut self.beliefs);
        Ok(Batch { events, beliefs, until, ended })
    }

    /// Whether the run has reached [`STEPS_MAX`] or [`REPORTED_MAX`].
    fn is_exhausted(&self) -> bool {
        self.step_count >= STEPS_MAX
            || self.simulation.traffic().datagrams + self.delivery_count >= REPORTED_MAX
    }

    /// Simulates up to `until` or a limit, and returns the time reached, both in microseconds.
    /// `keeps_events` is false in a replay, whose events the page already has.
    fn advance(&mut self, until: u64, keeps_events: bool) -> Result<u64, Error> {
        let until_ns = until.min(micros(DURATION_MAX)) * 1_000;
        while !self.is_exhausted() {
            let Some(tap) = self.simulation.step(until_ns, keeps_events)? else { break };
            self.step_count += 1;
            let active = self.report(tap);
            if keeps_events {
                self.report_beliefs(&active);
            } else {
                self.events.clear();
            }
        }

        self.report_actions();
        let reached = micros(self.simulation.elapsed());
        self.reported_until = Some(reached);
        Ok(reached)
    }

    /// Reports what happened in one step of the simulation: `active` has the nodes that ran, and
    /// `departures` the datagrams that they sent. Returns `active`.
    fn report(&mut self, Tap { active, departures, is_action }: Tap) -> Vec<u32> {
        self.report_actions();
        if is_action {
            self.report_states();
        }
        active.iter().for_each(|node| self.report_node(*node));
        let at = self.simulation.elapsed();
        let latency = self.run.latency();
        self.events.extend(departures.into_iter().map(|Departure { number, from, datagram }| {
            Event::datagram(at, (Some(number), from), datagram, latency)
        }));
        active
    }

    fn report_beliefs(&mut self, nodes: &[u32]) {
        for &node in nodes {
            self.nodes[node as usize - 1].beliefs.report(&self.simulation, node, &mut self.beliefs);
        }
    }

    /// Reports the actions that are due, and what they do to the network.
    fn report_actions(&mut self) {
        let now = self.simulation.elapsed();
        while let Some(step) = self.run.actions.get(self.action_count).filter(|it| it.at() <= now) {
            self.action_count += 1;
            let all = self.run.all_nodes();
            let mut report = |change| self.events.push(Event::new(step.at(), change));
            report(Change::Command { command: step.operation.command(&all) });

            // Only the operations that change the faults reach the report after the `match`.
            match &step.operation {
                Operation::Degrade(it) => self.faults.push(Fault::Effect(it.rule())),
                Operation::Partition { nodes } => {
                    let groups = vec![ranges(nodes), ranges(&others(nodes, &all))];
                    self.faults.push(Fault::Partition { groups });
                }
                Operation::Heal {} => self.faults.clear(),
                Operation::SetStrategy { strategy } => {
                    report(Change::Strategy { strategy: (*strategy).into() });
                    continue;
                }
                Operation::Drop { datagram } => {
                    report(Change::Dropped { number: *datagram });
                    continue;
                }
                _ => continue,
            }
            report(Change::Faults { faults: self.faults.clone() });
        }
    }

    /// Reports the nodes that have started, stopped or resumed.
    fn report_states(&mut self) {
        for (node, reported) in (1..).zip(&mut self.nodes) {
            let state = match self.simulation.life(node) {
                Life::Up => NodeState::Up,
                Life::Paused => NodeState::Paused,
                Life::Waiting | Life::Crashed | Life::Left => NodeState::Down,
            };
            if reported.state.replace(state) != Some(state) {
                let change = Change::Node { node: NodeId(node), state };
                self.events.push(Event::new(self.simulation.elapsed(), change));
            }

            // A node restarts with an empty store and new links, which must be reported afresh.
            if state == NodeState::Down {
                *reported = Reported { state: Some(state), ..Reported::default() };
            }
        }
    }

    /// Reports a node's new messages and links.
    fn report_node(&mut self, number: u32) {
        let Some(running) = self.simulation.node(number) else { return };
        let at = self.simulation.elapsed();
        let node = NodeId(number);
        let reported = &mut self.nodes[number as usize - 1];

        let (arrivals, next_message) = running.arrivals(reported.next_message, u64::MAX);
        reported.next_message = next_message;
        self.delivery_count += arrivals.len() as u64;
        let start = self.simulation.wall(Duration::ZERO);
        for arrival in arrivals {
            reported.beliefs.message = Some(arrival.id);
            let sent = Duration::from_nanos(arrival.sent_at.0.saturating_sub(start.0));
            self.events.push(Event::received(at, sent, node, arrival));
        }

        let peers = running.links();
        if peers != reported.peers {
            reported.peers.clone_from(&peers);
            self.events.push(Event::new(at, Change::Links { node, peers }));
        }
    }
}

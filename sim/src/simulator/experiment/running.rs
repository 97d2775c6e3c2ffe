//! An experiment under way, a piece at a time: its caller may look how far it is, and end it.

use super::incidents::Plan;
use super::outcome::Before;
use super::{Experiment, Outcome, Until};
use crate::simulator::member::Member;
use crate::simulator::{Action, Simulation, Violation, nanos};

/// How often to look whether all is done, in nanoseconds.
const LOOK_EVERY: u64 = 1_000_000;
/// How much is done at a time: a fraction of a second on any machine.
const EVENTS_AT_ONCE: usize = 10_000;
const STARTS_AT_ONCE: u32 = 1_000;
/// When the neighbours of a network without faults know each other, in nanoseconds.
const SETTLED_AFTER: u64 = 100_000_000;

/// Why an experiment ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// No copy was under way any more, so that the counters hold all costs.
    Quiet,
    /// Every living node had every message, as was asked for.
    Covered,
    /// Its time was over.
    TimeLimit,
    /// Its caller ended it.
    Interrupted,
}

/// An experiment under way.
#[derive(Debug)]
pub struct Running {
    simulation: Simulation,
    /// The messages and incidents to come.
    plan: Plan,
    messages: u32,
    /// The counts of the moment when the messages began that count; `None` before.
    before: Option<Before>,
    until: Until,
    repair: bool,
    learns: bool,
    skips_greetings: bool,
    relays: u8,
    within: u64,
    /// The next time to look whether all is done.
    look_at: u64,
    /// How many nodes have started.
    started: u32,
}

impl Running {
    pub(super) fn new(experiment: &Experiment, simulation: Simulation) -> Self {
        let mut running = Self {
            plan: Plan::of(experiment, simulation.nodes()),
            simulation,
            messages: experiment.messages,
            before: None,
            until: experiment.until,
            repair: experiment.spreading.repair,
            learns: experiment.spreading.strategy.learns(),
            skips_greetings: experiment.skips_greetings(),
            relays: experiment.relays,
            within: nanos(experiment.within),
            look_at: 0,
            started: 0,
        };
        if running.plan.warm_up.is_empty() {
            running.begin();
        }
        running
    }

    /// Goes on for a moment. Says why, if it ended.
    ///
    /// # Errors
    ///
    /// As [`Experiment::run`].
    pub fn go_on(&mut self) -> Result<Option<Ending>, Violation> {
        if self.started < self.simulation.first_nodes {
            self.start_some();
            return Ok(None);
        }
        if !self.simulation.advance(self.look_at, EVENTS_AT_ONCE)? {
            return Ok(None);
        }
        let ending = match self.before {
            Some(_) => self.ending(),
            None => {
                self.warm_up();
                None
            }
        };
        self.look_at = (self.look_at + LOOK_EVERY).min(self.within.max(self.simulation.at + 1));
        Ok(ending)
    }

    /// Sends the next message of the warm-up once the last one is everywhere, and nothing moves any more; begins with those
    /// that count when there are no more. Strategies that learn nothing from messages need none, but links that are settled.
    fn warm_up(&mut self) {
        if !self.learns {
            if self.simulation.at >= SETTLED_AFTER {
                self.begin();
            }
            return;
        }
        let simulation = &mut self.simulation;
        let is_done = simulation.is_everywhere() || !self.repair;
        // A network that never gets there is measured as it is.
        let is_late = simulation.at >= self.within;
        if simulation.sent() > 0 && !(is_done && simulation.is_quiet() || is_late) {
            return;
        }
        if let Some(node) = self.plan.warm_up.pop().filter(|_| !is_late) {
            simulation.act(&Action::Send { node, text: "warm-up".into(), relays: self.relays });
            return;
        }
        self.begin();
    }

    /// Begins with the messages that count.
    fn begin(&mut self) {
        let simulation = &mut self.simulation;
        self.before = Some(Before::of(simulation));
        self.within += simulation.at;
        for (after, action) in std::mem::take(&mut self.plan.actions) {
            simulation.schedule(after, action);
        }
    }

    /// Starts the next nodes.
    fn start_some(&mut self) {
        let last = self.simulation.first_nodes.min(self.started + STARTS_AT_ONCE);
        for node in self.started + 1..=last {
            self.simulation.start(node);
            if self.skips_greetings {
                self.simulation.ask(node, |node, _| node.skip_greetings());
            }
        }
        self.started = last;
    }

    /// Whether it is over, and why.
    fn ending(&self) -> Option<Ending> {
        let simulation = &self.simulation;
        let is_everywhere = simulation.is_everywhere();
        let is_done = is_everywhere || simulation.to_do == 0 && !self.repair;
        match self.until {
            Until::Covered if is_everywhere => Some(Ending::Covered),
            _ if is_done && simulation.is_quiet() => Some(Ending::Quiet),
            _ if simulation.at >= self.within => Some(Ending::TimeLimit),
            _ => None,
        }
    }

    /// How far it is, and how far it may come: nodes started, and messages at nodes.
    #[must_use]
    pub fn progress(&self) -> (u64, u64) {
        let nodes = u64::from(self.simulation.nodes());
        let done = u64::from(self.started) + self.simulation.checker.held;
        (done, nodes * (1 + u64::from(self.plan.messages)))
    }

    /// The measurements until now.
    #[must_use]
    pub fn outcome(&self, ending: Ending) -> Outcome {
        let before = self.before.clone().unwrap_or_default();
        Outcome::of(&self.simulation, self.messages, &before, &self.plan.incidents, ending)
    }

    /// The network as it is now.
    #[must_use]
    pub fn simulation(&self) -> &Simulation {
        &self.simulation
    }

    /// The network itself, its nodes started and all incidents planned, for those who drive it on.
    #[must_use]
    pub fn into_simulation(mut self) -> Simulation {
        while self.started < self.simulation.first_nodes {
            self.start_some();
        }
        self.simulation
    }

    /// Has all datagrams captured from now on.
    pub fn capture(&mut self) {
        self.simulation.capture();
    }

    /// The datagrams captured since the last call: the next bytes of a pcapng file.
    pub fn take_captured(&mut self) -> Vec<u8> {
        self.simulation.take_captured()
    }
}

impl Simulation {
    /// How many messages were accepted.
    #[must_use]
    pub fn sent(&self) -> usize {
        self.checker.sent.len()
    }

    /// Whether all that was planned is done, and every living node has every message.
    pub(super) fn is_everywhere(&self) -> bool {
        self.to_do == 0 && self.checker.held == self.sent() as u64 * self.living
    }

    /// Whether no copy is under way, and none will be once every node has every message: nobody sent one
    /// for as long as a question and its answer may take, nor has one left to send.
    pub(super) fn is_quiet(&self) -> bool {
        let owes = |member: &Member| member.node.as_ref().is_some_and(|node| node.owes_copies());
        self.at > self.last_copies_at + 2 * nanos(self.network.slowest) && !self.alive().any(owes)
    }
}

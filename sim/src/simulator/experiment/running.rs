//! Incremental execution of an experiment, with progress reporting and cancellation.
//!
//! A run has three phases: starting the nodes, an optional unmeasured *warm-up* of idle time,
//! messages and churn, and the measurement.
//!
//! Times of type `u64` are virtual nanoseconds since the start of the simulation.
//!
//! The idle time is at least what the workload asks for. Delay, jitter and link properties apply
//! during it, and other faults begin at its end, from which all times count. Two things lengthen
//! it:
//!
//! - A strategy with a periodic timer runs idle for two RTTs, and for at least one round or two
//!   heartbeats. Aligned rounds round that up to whole rounds.
//! - Member tables get at least 10 s to fill. Slow links may need more.

use std::time::Duration;

use gossip_protocol::Volume;

use super::deliveries::DeliveryReport;
use super::incidents::Plan;
use super::outcome::Baseline;
use super::script::ranges;
use super::{Chosen, Experiment, Incident, Outcome, Until, Workload};
use crate::analysis::accounting::Accounting;
use crate::analysis::metrics::Delivery;
use crate::analysis::misses::Cause;
use crate::simulator::member::{Life, Member};
use crate::simulator::{Action, Simulation, Violation, nanos};

/// The interval between checks of the stop condition, in nanoseconds.
const CHECK_INTERVAL: u64 = 1_000_000;
/// The checks from one search for nodes that are cut off to the next, because it visits every link.
const CHECKS_PER_SEARCH: u64 = 100;
/// The maximum number of events in one step, which keeps a step to a fraction of a second.
const EVENTS_PER_STEP: usize = 10_000;
/// The maximum number of nodes started in one step.
const STARTS_PER_STEP: u32 = 1_000;

/// Why an experiment ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// No copies or acknowledgements were outstanding, so the counters include all costs. With
    /// repair on, a node that lacks a message is cut off from it.
    Quiet,
    /// Every live node had every message, under [`Until::Covered`].
    Covered,
    /// The time limit was reached.
    TimeLimit,
    /// The caller stopped it.
    Interrupted,
}

/// An experiment in progress.
#[derive(Debug)]
pub struct Running {
    simulation: Simulation,
    /// The messages and incidents to come.
    plan: Plan,
    /// The number of messages to measure.
    messages: u32,
    /// The counters at the end of the warm-up; `None` until then.
    baseline: Option<Baseline>,
    until: Until,
    /// Whether anti-entropy repair is on, by which nodes fetch the messages that they missed.
    repair: bool,
    /// How many messages the warm-up sends.
    warm_up_messages: u64,
    /// When the current wait of the warm-up ends: its idle time, or the lead-in of churn.
    waits_until: u64,
    /// Whether the actions of `plan` have been scheduled.
    is_scheduled: bool,
    /// The maximum number of copies of a warm-up message that a node may send on each link.
    relays: u8,
    /// The virtual time at which the run times out. The warm-up and the measurement each get the
    /// full time limit.
    timeout_at: u64,
    time_limit: u64,
    /// When to check the stop condition next.
    check_at: u64,
    /// How many nodes have started.
    started: u32,
}

impl Running {
    pub(super) fn new(
        experiment: &Experiment,
        workload: &Workload,
        simulation: Simulation,
        idle_time: Duration,
    ) -> Self {
        let mut plan = Plan::with_workload(experiment, workload, simulation.nodes());
        if !workload.sends_warm_up(experiment) {
            plan.warm_up.clear();
        }
        if !plan.lead_in.down.is_empty() {
            let down = Incident::Kill(Chosen::Nodes(ranges(&plan.lead_in.down)));
            plan.incidents.insert(0, (Duration::ZERO, down));
        }

        // A warm-up that was extended to all senders gets more time in proportion.
        let time_limits = (plan.warm_up.len() as u32).div_ceil(experiment.warm_up.max(1)).max(1);
        let mut running = Self {
            warm_up_messages: plan.warm_up.len() as u64,
            plan,
            simulation,
            messages: experiment.messages,
            baseline: None,
            until: experiment.until,
            repair: experiment.spreading.repair,
            waits_until: nanos(idle_time),
            is_scheduled: false,
            relays: experiment.relays,
            timeout_at: nanos(idle_time + experiment.within.saturating_mul(time_limits)),
            time_limit: nanos(experiment.within),
            check_at: 0,
            started: 0,
        };

        if running.warm_up_messages == 0 {
            running.schedule_plan(idle_time);
            running.baseline = (running.waits_until == 0).then(Baseline::default);
        }
        running.check_at = running.last_waiting_at();
        running
    }

    /// Advances the experiment by a bounded amount of work. Call it repeatedly until it returns why
    /// the experiment has ended.
    ///
    /// # Errors
    ///
    /// As [`Experiment::run`].
    pub fn go_on(&mut self) -> Result<Option<Ending>, Violation> {
        if self.started < self.simulation.initial_nodes {
            self.start_next_batch();
            return Ok(None);
        }
        if !self.simulation.advance(self.check_at, EVENTS_PER_STEP)? {
            return Ok(None);
        }

        let ending = match self.baseline {
            Some(_) => self.ending(),
            None => {
                self.check_at = self.check_at.max(self.waits_until);
                self.simulation.at = self.check_at;
                self.warm_up();
                None
            }
        };

        // Check no later than the timeout, but always let time advance.
        let latest_check_at = self.timeout_at.max(self.simulation.at + 1);
        let next_check_at = (self.check_at + CHECK_INTERVAL).min(latest_check_at);
        self.check_at = next_check_at.max(self.last_waiting_at());
        Ok(ending)
    }

    /// The last instant of the current wait. What happens at its very end is already measured.
    fn last_waiting_at(&self) -> u64 {
        self.waits_until.saturating_sub(1)
    }

    /// Advances the warm-up, and starts measuring at its end.
    fn warm_up(&mut self) {
        if !self.is_scheduled && self.send_warm_up() {
            self.schedule_plan(Duration::ZERO);
        }

        if self.is_scheduled && self.simulation.at >= self.waits_until {
            self.baseline = Some(Baseline::of(&self.simulation));
            self.simulation.detections = Default::default();
            self.timeout_at = self.simulation.at + self.time_limit;
        }
    }

    /// Sends the next warm-up message once the previous one has settled. Returns whether the last
    /// one has.
    fn send_warm_up(&mut self) -> bool {
        let simulation = &mut self.simulation;
        // If the warm-up times out, start measuring anyway.
        if simulation.at >= self.timeout_at {
            return true;
        }

        // Without repair, a message may never reach every node, so do not wait for that.
        let is_done = simulation.is_fully_delivered() || !self.repair;
        if simulation.sent() > 0 && !(is_done && simulation.is_quiet()) {
            return false;
        }

        let Some(node) = self.plan.warm_up.pop() else { return true };
        simulation.act(&Action::Send { node, text: "warm-up".into(), relays: self.relays });
        false
    }

    /// Schedules the lead-in of churn after `delay`, and then the measured messages and incidents.
    fn schedule_plan(&mut self, delay: Duration) {
        for (after, action) in std::mem::take(&mut self.plan.lead_in.actions) {
            self.simulation.schedule(delay + after, action);
        }

        let start = delay + self.plan.lead_in.length;
        for (after, action) in std::mem::take(&mut self.plan.actions) {
            self.simulation.schedule(start + after, action);
        }

        self.waits_until = self.simulation.at + nanos(start);
        self.is_scheduled = true;
    }

    /// Starts the next batch of nodes.
    fn start_next_batch(&mut self) {
        let last = self.simulation.initial_nodes.min(self.started + STARTS_PER_STEP);
        for node in self.started + 1..=last {
            self.simulation.start(node);
        }
        if last == self.simulation.initial_nodes {
            self.simulation.profiles = Vec::new();
        }
        self.started = last;
    }

    /// Returns why the experiment has ended, or `None` if it has not.
    fn ending(&self) -> Option<Ending> {
        let simulation = &self.simulation;
        let is_fully_delivered = simulation.is_fully_delivered();
        // Without repair, nodes may be missed for good, so only the scheduled actions must finish.
        let is_done = is_fully_delivered || (simulation.pending_actions == 0 && !self.repair);
        // If all nodes are dead, `is_fully_delivered` is vacuously true, even after a miss.
        let is_extinct = || simulation.is_extinct(self.warm_up_end());
        let has_timed_out = simulation.at >= self.timeout_at;
        let is_detected =
            || has_timed_out || simulation.detections.is_complete(&simulation.members);
        let is_quiet = || is_detected() && simulation.is_quiet();
        let may_search = (self.check_at / CHECK_INTERVAL).is_multiple_of(CHECKS_PER_SEARCH);

        match self.until {
            Until::Covered if is_fully_delivered && !is_extinct() => Some(Ending::Covered),
            _ if is_done && is_quiet() => Some(Ending::Quiet),
            _ if may_search && is_quiet() && simulation.are_others_cut_off() => Some(Ending::Quiet),
            _ if has_timed_out => Some(Ending::TimeLimit),
            _ => None,
        }
    }

    /// The end of the warm-up, or 0 until then.
    fn warm_up_end(&self) -> u64 {
        self.baseline.as_ref().map_or(0, |baseline| baseline.at)
    }

    /// Returns `(done, total)`, counting node starts and deliveries, those of the warm-up too.
    #[must_use]
    pub fn progress(&self) -> (u64, u64) {
        let nodes = u64::from(self.simulation.nodes());
        let done = u64::from(self.started) + self.simulation.checker.held;
        (done, nodes * (1 + self.warm_up_messages + u64::from(self.plan.messages)))
    }

    /// Returns the measurements so far.
    #[must_use]
    pub fn outcome(&self, ending: Ending) -> Outcome {
        let baseline = self.baseline.clone().unwrap_or_default();
        Outcome::of(&self.simulation, self.messages, &baseline, &self.plan.incidents, ending)
    }

    /// Returns the traffic, the repairs and the misses since the warm-up. The idle rate is not
    /// measured.
    #[must_use]
    pub fn accounting(&self) -> Accounting {
        self.baseline
            .as_ref()
            .map(|baseline| baseline.accounting(&self.simulation, &self.plan.incidents))
            .unwrap_or_default()
    }

    /// Returns a list for each node, node 1 first. For each message in [`Outcome::messages`], the
    /// list has its first delivery to that node, or the cause of the miss. The delivery at the
    /// origin has 0 hops.
    pub fn deliveries(&self) -> impl Iterator<Item = Vec<Result<Delivery, Cause>>> {
        let report =
            DeliveryReport::new(&self.simulation, self.warm_up_end(), &self.plan.incidents);
        (1..=self.simulation.nodes()).map(move |node| report.for_node(node).collect())
    }

    /// Returns the traffic of the warm-up, which [`Running::accounting`] excludes.
    #[doc(hidden)]
    #[must_use]
    pub fn warm_up_traffic(&self) -> Volume {
        let so_far = || self.simulation.traffic_by_purpose();
        self.baseline.as_ref().map_or_else(so_far, |baseline| baseline.traffic).total()
    }

    /// The underlying simulation.
    #[must_use]
    pub fn simulation(&self) -> &Simulation {
        &self.simulation
    }

    /// Starts any remaining nodes and returns the simulation, with its scheduled actions, for the
    /// caller to drive.
    #[must_use]
    pub fn into_simulation(mut self) -> Simulation {
        while self.started < self.simulation.initial_nodes {
            self.start_next_batch();
        }
        self.simulation
    }

    /// Starts capturing every datagram.
    pub fn capture(&mut self) {
        self.simulation.capture();
    }

    /// Returns the next part of the pcapng file: everything captured since the last call.
    pub fn take_captured(&mut self) -> Vec<u8> {
        self.simulation.take_captured()
    }
}

impl Simulation {
    /// The number of messages that nodes have accepted for broadcast.
    #[doc(hidden)]
    #[must_use]
    pub fn sent(&self) -> usize {
        self.checker.sent.len()
    }

    /// Whether all scheduled actions have been applied, and every live node has every message.
    pub(super) fn is_fully_delivered(&self) -> bool {
        // `held` counts the pairs of a message and a live node that has it.
        self.pending_actions == 0 && self.checker.held == self.sent() as u64 * self.live_nodes
    }

    /// Whether the messages cause no more traffic. That requires all of these:
    ///
    /// - Nodes have sent only idle traffic for the longest round-trip time.
    /// - Anti-entropy has found no difference between nodes for its longest interval.
    /// - No node has a copy of a message to send, or awaits an acknowledgement.
    pub(super) fn is_quiet(&self) -> bool {
        let is_busy = |member: &Member| {
            let Some(node) = &member.node else { return false };
            // Without repair, the run does not wait for full coverage, so it must wait for anything
            // that can still change the coverage. That includes a leaving node, which is excluded
            // from coverage once it has left.
            let may_change_coverage = || {
                !self.config.spreading.repair && (member.leaving || node.has_unfinished_copies())
            };
            node.owes_copies()
                || (member.life == Life::Up && (node.in_flight() > 0 || may_change_coverage()))
        };

        let host_delay = self.paths.as_ref().map_or(0, |paths| paths.longest_delay());
        let longest_hop = nanos(self.network.longest_delay + self.node_options.batch) + host_delay;
        let anti_entropy_wait = nanos(self.config.timing.summary_interval_max);
        self.at > self.last_activity_at + 2 * longest_hop
            && self.last_difference_at.is_none_or(|at| self.at > at + anti_entropy_wait)
            && !self.alive().any(is_busy)
    }
}

#[cfg(test)]
mod tests {
    use super::Experiment;
    use crate::topology::{self, Kind};

    #[test]
    fn progress_stays_within_total_after_warm_up() {
        let (graph, _) = topology::build(Kind::Line, 4, 1).unwrap();
        // Only a strategy that learns routes sends its warm-up messages.
        for (strategy, expected) in [("tree", 20), ("flood", 8)] {
            let mut experiment = Experiment { warm_up: 3, ..Experiment::default() };
            experiment.spreading.strategy = strategy.parse().unwrap();
            let mut running = experiment.begin(&graph);
            while running.go_on().unwrap().is_none() {
                let (done, total) = running.progress();
                assert!(done <= total, "{strategy}: {done} of {total}");
            }
            assert_eq!(running.progress(), (expected, expected), "{strategy}");
        }
    }
}

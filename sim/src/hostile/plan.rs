//! Random fault scenarios. A seed determines a [`Plan`], and the plan determines the run.
//!
//! A run starts with a period of faults: loss, delay, duplication, reordering, bit flips, cuts,
//! partitions, crashes, restarts, pauses, late joiners, clock steps and garbage. Within 35 s after
//! they end, every message must be delivered. Within another 90 s, the network must be *at rest*
//! (converged, as [`Simulation::unrest`] defines it), and it must then stay idle. In a plan with load,
//! delivery is first checked while the traffic continues.
//!
//! To *draw* a value is to choose it at random from the seed. A *hazard* is an optional kind of
//! fault: see [`draw::hazards`].

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use draw::PlanBuilder;
use draw::hazards::{Hazard, hosts};
use gossip_protocol::{Keys, Limits, NodeOptions, Security};

use crate::simulator::bounds::{Bound, Miss, MissPolicy};
use crate::simulator::{Action, Allowance, Application, Hosts, Options, Simulation};

pub mod draw;

/// Every live node must have every message this long after the last fault. A second is typical.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(35);
/// The network must be at rest this long after all messages have arrived.
///
/// A second or two is typical, but these waits can add up:
///
/// - A node waits 30 s for a neighbour that has never answered.
/// - If part of the overlay is then disconnected, detecting that takes about 40 s more.
/// - A dead peer is probed after an eighth of the time since it died, and it died at most 45 s
///   before the faults ended.
const QUIESCENCE_TIMEOUT: Duration = Duration::from_secs(90);
/// How long the network must then stay at rest.
const QUIET_FOR: Duration = Duration::from_secs(10);
/// The longest that a send window may stay closed.
///
/// A dead neighbour is suspected after 2 s. The slower case is a neighbour that stops hearing this
/// node, which gives the terms of the sum:
///
/// - The neighbour notices after 2 s.
/// - It reports that in a heartbeat. Heartbeats are up to 1.25 s apart, and one may be lost.
/// - Back-pressure lasts another 0.1 s.
/// - The window reopens within 1 s.
const WINDOW_CLOSED_MAX: Duration = Duration::from_millis(2_000 + 2 * 1_250 + 100 + 1_000);
/// How often the conditions are checked under load, when they cover many messages.
const LOADED_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long steady traffic runs without faults, before its delivery is checked.
const STEADY_FOR: Duration = Duration::from_secs(5);
/// How often the conditions are checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// How long idle traffic is measured. One-off work, such as a last search, then hardly counts.
const IDLE_FOR: Duration = Duration::from_secs(60);
/// One of this many such periods must be idle.
const IDLE_PERIODS_MAX: u32 = 9;
/// The usual datagrams a second at rest: heartbeats from each end of a link, and each node's
/// shuffles (exchanges of peer addresses) and polls.
const IDLE_RATE_PER_END: f64 = 0.8;
const IDLE_RATE_PER_NODE: f64 = 0.6;

/// A scenario: a network, and the faults and messages scheduled in it.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The seed from which it was drawn.
    pub seed: u64,
    /// The optional kinds of fault that it may include.
    pub hazards: Vec<Hazard>,
    /// The network.
    pub options: Options,
    /// Its hosts; `None` on loopback. Their packet loss ends with the other faults.
    pub hosts: Option<Hosts>,
    /// The application of each node, node 1 first.
    pub applications: Vec<Application>,
    /// Per-node limits that override those in `options`.
    pub limits: Vec<(u32, Arc<Limits>)>,
    /// The options of all nodes.
    pub node_options: NodeOptions,
    /// The encryption and label of each node, node 1 first; empty for the defaults.
    pub security: Vec<Security>,
    /// Key changes in order of time: when, at which node, and the new keys.
    pub key_changes: Vec<(Duration, (u32, Keys))>,
    /// The nodes that start later than the rest, by an action, or never.
    pub late: Vec<u32>,
    /// All actions by time.
    pub actions: Vec<(Duration, Action)>,
    /// The time at which all faults end.
    pub faulty_for: Duration,
}

/// The result of a run in which all guarantees held.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// How many messages were accepted.
    pub messages: usize,
    /// How many datagrams were sent.
    pub datagrams: u64,
    /// The simulated duration.
    pub elapsed: Duration,
    /// How long after the last fault every node had every message.
    pub everywhere_after: Duration,
    /// How long after the last fault the network was at rest.
    pub rest_after: Duration,
    /// The longest time that the send window of a busy sender stayed closed.
    pub held_up: Duration,
    /// How many frames the nodes that still run have cut into parts, and failed to join.
    pub frames_cut: u64,
    pub unfinished_frames: u64,
}

/// All that the checks found in a run.
#[derive(Clone, Debug)]
pub struct Report {
    /// The outcome, or the guarantee that was broken.
    pub result: Result<Outcome, String>,
    /// The bounds that the run exceeded without failing.
    pub misses: Vec<Miss>,
    /// The name of each of the checks' allowances, and how often it applied.
    pub allowances: Vec<(&'static str, u64)>,
    /// The event log, if the options enable it.
    pub trace: Vec<String>,
}

impl Plan {
    /// Draws the scenario for `seed`. Each of `hazards` may be added to the usual faults.
    pub fn random(seed: u64, hazards: &[Hazard]) -> Self {
        PlanBuilder::plan(seed, hazards)
    }

    /// Runs the plan and checks all guarantees. Returns the event log, if the options enable it,
    /// and the outcome or the guarantee that was broken.
    pub fn run_traced(&self) -> (Vec<String>, Result<Outcome, String>) {
        let report = self.run(MissPolicy::Fail);
        (report.trace, report.result)
    }

    /// Runs the plan and checks all guarantees, treating exceeded bounds according to `policy`.
    pub fn run(&self, policy: MissPolicy) -> Report {
        let mut simulation = self.start();
        simulation.set_miss_policy(policy);

        let result = self.execute(&mut simulation).map_err(|error| error.to_string());
        if result.is_err() {
            simulation.log_state();
        }

        let misses = simulation.missed_bounds();
        let allowances = simulation.allowances.counts().collect();
        Report { result, misses, allowances, trace: simulation.into_trace() }
    }

    /// Configures and starts the nodes, and schedules the actions.
    fn start(&self) -> Simulation {
        let mut simulation = match self.hosts.clone() {
            Some(hosts) => Simulation::on_hosts(self.options.clone(), hosts),
            None => Simulation::waiting(self.options.clone()),
        };

        for (node, application) in (1..).zip(&self.applications) {
            simulation.set_application(node, application.clone());
        }
        for (node, security) in (1..).zip(&self.security) {
            simulation.set_security(node, security).expect("only valid options are drawn");
        }
        for (node, limits) in &self.limits {
            simulation.set_limits(*node, Arc::clone(limits));
        }

        simulation.set_node_options(self.node_options.clone());
        if self.node_options.member_table == Some(true) {
            simulation.tag_each_start();
        }
        if let Some(joining) = self.applications.first().filter(|first| !first.seeds.is_empty()) {
            simulation.set_seeds(&joining.seeds);
        }

        for node in (1..=simulation.nodes()).filter(|node| !self.late.contains(node)) {
            simulation.start(node);
        }
        for (at, action) in &self.actions {
            simulation.schedule(*at, action.clone());
        }
        (1..=simulation.nodes()).for_each(|node| simulation.stream(node));
        simulation
    }

    /// Runs the faults, and then checks each guarantee in turn.
    fn execute(&self, simulation: &mut Simulation) -> Result<Outcome, Box<dyn Error>> {
        for (at, (node, keys)) in &self.key_changes {
            simulation.run_for(*at - simulation.elapsed())?;
            simulation.set_keys(*node, keys);
        }
        simulation.run_for(self.faulty_for - simulation.elapsed())?;
        if self.hosts.is_some() {
            simulation.set_hosts(|hosts| hosts.packet_loss = 0.0);
        }

        // Slow links between hosts extend every timeout by this much.
        let allowance = hosts::allowance(self);
        // Each hop may hold a message for the batch time, and no path has more hops than nodes.
        let batching = self.node_options.batch * simulation.nodes();
        let held_up = simulation.take_held_up();
        let held_up_max = WINDOW_CLOSED_MAX + allowance;
        if held_up > held_up_max && !simulation.may_have_slow_peer() {
            let what = format!("a sender was held up for {held_up:?}");
            simulation.on_exceeded(
                Bound::SendWindow,
                held_up.div_duration_f64(held_up_max),
                what,
            )?;
        }

        let within = DELIVERY_TIMEOUT + allowance + batching + hosts::fetch_time(self);
        if self.applications.iter().any(|application| application.load_bytes.is_some()) {
            Self::check_under_load(simulation, within)?;
        }
        Self::await_delivery(simulation, within)?;
        let everywhere_after = simulation.elapsed() - self.faulty_for;
        let is_slow = everywhere_after > DELIVERY_TIMEOUT || held_up > WINDOW_CLOSED_MAX;
        simulation.allowances.grant(Allowance::SlowPath, is_slow && self.hosts.is_some());

        let rest_after =
            everywhere_after + Self::await_quiescence(simulation, QUIESCENCE_TIMEOUT + allowance)?;
        self.check_idle(simulation)?;
        simulation.check_paths()?;
        check_delivered(simulation, allowance)?;

        if simulation.held_up() > held_up_max {
            let factor = simulation.held_up().div_duration_f64(held_up_max);
            let what =
                format!("without faults, a sender was held up for {:?}", simulation.held_up());
            simulation.on_exceeded(Bound::SendWindow, factor, what)?;
        }

        let nodes = (1..=self.options.neighbours.len() as u32).filter_map(|it| simulation.node(it));
        let statistics = Vec::from_iter(nodes.map(|node| node.statistics()));
        let total = |name| statistics.iter().filter_map(|it| it.get(name)).sum();
        let outcome = Outcome {
            messages: simulation.sent(),
            datagrams: simulation.traffic().datagrams,
            elapsed: simulation.elapsed(),
            everywhere_after,
            rest_after,
            held_up: simulation.held_up().max(held_up),
            frames_cut: total("frames_cut"),
            unfinished_frames: total("unfinished_frames_dropped"),
        };
        self.check_late_subscription(simulation, allowance)?;
        Ok(outcome)
    }

    /// Lets the bursts run for up to `within`, and checks that all messages up to then reach all
    /// nodes and subscribers, and that all nodes catch up, while the traffic continues. Then
    /// stops the traffic.
    fn check_under_load(
        simulation: &mut Simulation,
        within: Duration,
    ) -> Result<(), Box<dyn Error>> {
        simulation.run_for(STEADY_FOR)?;
        simulation.run_until(within, CHECK_INTERVAL, |s| !s.is_feeding())?;

        let mark = simulation.elapsed();
        let problem = |s: &Simulation| {
            s.apart()
                .or_else(|| s.lacking_up_to(mark))
                .or_else(|| s.undelivered_up_to(mark))
                .or_else(|| s.wrong_connectivity())
                .map(|what| format!("under load, {what}"))
        };
        simulation.converge(Bound::Delivery, within, LOADED_CHECK_INTERVAL, problem)?;

        simulation.stop_load();
        Ok(())
    }

    /// Checks that a subscription that starts "now" skips all earlier messages.
    ///
    /// Restarts a node that has such a subscriber, and sends one new message. The network has been
    /// at rest for so long that every other message is clearly older than the restart, so the
    /// subscriber must read only the new one.
    fn check_late_subscription(
        &self,
        simulation: &mut Simulation,
        allowance: Duration,
    ) -> Result<(), Box<dyn Error>> {
        let living = simulation.living();
        let mut late = (1..).zip(&self.applications).filter(|(_, it)| it.subscribes_at.is_some());
        let Some((node, application)) = late.find(|(node, _)| living.contains(node)) else {
            return Ok(());
        };

        simulation.crash(node);
        let subscribes_at = Some(simulation.elapsed());
        let application = Application { subscribes_at, is_after_rest: true, ..application.clone() };
        simulation.set_application(node, application);
        simulation.start(node);
        simulation.run_for(CHECK_INTERVAL)?;

        let text = "from now".into();
        simulation.act(&Action::Send { node: living[living.len() / 2], text, relays: 1 });
        simulation.run_for(QUIET_FOR)?;
        check_delivered(simulation, allowance)
    }

    /// Waits until all nodes have all messages: the overlay is connected, and no node lacks a
    /// message that a neighbour has.
    fn await_delivery(simulation: &mut Simulation, within: Duration) -> Result<(), Box<dyn Error>> {
        let problem = |s: &Simulation| s.apart().or_else(|| s.lacking());
        simulation.converge(Bound::Delivery, within, CHECK_INTERVAL, problem)
    }

    /// Waits until the network is at rest and stays at rest. Returns the time until that rest
    /// began.
    fn await_quiescence(
        simulation: &mut Simulation,
        within: Duration,
    ) -> Result<Duration, Box<dyn Error>> {
        let began = simulation.elapsed();

        loop {
            let waited = simulation.elapsed() - began;

            if let Some(unrest) = simulation.unrest() {
                if waited >= within {
                    let what = format!("{unrest}, {waited:?} after all messages arrived");
                    simulation.on_exceeded(Bound::Rest, waited.div_duration_f64(within), what)?;
                }
                simulation.run_for(CHECK_INTERVAL)?;
                continue;
            }

            // The rest may not last: a neighbour that has not answered yet may be declared dead.
            simulation.run_for(QUIET_FOR)?;
            if simulation.unrest().is_none() {
                return Ok(waited);
            }
        }
    }

    /// Returns the datagrams of the first [`IDLE_FOR`] without a delivery, a death or a raised
    /// incarnation. Each may come late, as when a node first meets a distant one, but they must cease.
    fn idle_datagrams(simulation: &mut Simulation) -> Result<u64, Box<dyn Error>> {
        let mut periods = 0;

        loop {
            let activity = simulation.activity();
            let datagrams = simulation.traffic().datagrams;
            simulation.run_for(IDLE_FOR)?;
            if simulation.activity() == activity {
                return Ok(simulation.traffic().datagrams - datagrams);
            }

            periods += 1;
            if periods >= IDLE_PERIODS_MAX {
                let factor = f64::from(periods) / f64::from(IDLE_PERIODS_MAX);
                let what =
                    "at rest, but deliveries, deaths of peers or raised incarnations continue";
                simulation.on_exceeded(Bound::Rest, factor, what.into())?;
            }
        }
    }

    /// Checks that a network at rest sends at most twice its usual traffic.
    fn check_idle(&self, simulation: &mut Simulation) -> Result<(), Box<dyn Error>> {
        let rate = Self::idle_datagrams(simulation)? as f64 / IDLE_FOR.as_secs_f64();
        let living = simulation.living();
        let link_ends: usize = living.iter().map(|node| simulation.links(*node)).sum();
        // A strategy that polls when idle does so ten times a second, and each poll is answered.
        let poll_rate = if self.options.spreading.strategy.calls_at_rest() { 20.0 } else { 0.0 };
        // A heartbeat is sent together with the name of the node's connected component and a
        // summary of its messages. The three take a datagram each if they do not fit into one.
        let is_packed = self.options.limits.packed_datagram_bytes_max >= 128;
        let datagrams_per_heartbeat = if is_packed { 1.0 } else { 3.0 };
        let nodes = living.len() as f64;
        let usual = link_ends as f64 * IDLE_RATE_PER_END + nodes * IDLE_RATE_PER_NODE;
        let limit = (2.0 * usual + nodes * poll_rate) * datagrams_per_heartbeat;

        if rate > limit {
            let what = format!("at rest with {rate:.1} datagrams a second, of {limit:.1} at most");
            simulation.on_exceeded(Bound::IdleTraffic, rate / limit, what)?;
        }
        Ok(())
    }
}

/// Runs a network at rest until each subscriber has read every message, or a gap that reports it as
/// missing. `allowance` extends the timeout.
pub fn check_delivered(
    simulation: &mut Simulation,
    allowance: Duration,
) -> Result<(), Box<dyn Error>> {
    // Allows for one anti-entropy exchange with a neighbour and two gap timeouts, including the
    // delays that any strategy adds.
    let within = Duration::from_secs(30) + allowance;
    let problem = |s: &Simulation| s.undelivered().map(|what| format!("at rest, {what}"));
    simulation.converge(Bound::Reading, within, CHECK_INTERVAL, problem)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::{self, Kind};

    #[test]
    fn activity_at_rest_must_cease() {
        let delivery = [(0, Action::Send { node: 1, text: "again".into(), relays: 1 })];
        let death = [(0, Action::Partition(vec![(1, 1)])), (10, Action::Heal)];
        let incarnation = [(0, Action::Crash(1)), (0, Action::Start(1))];
        for actions in [&delivery[..], &death, &incarnation] {
            for periods in [2, IDLE_PERIODS_MAX] {
                let graph = topology::build(Kind::Line, 2, 1).unwrap().0;
                let mut simulation = Simulation::new(Options::new(&graph, 1));
                for period in 0..periods {
                    for (seconds, action) in actions {
                        let at = IDLE_FOR * period + Duration::from_secs(5 + seconds);
                        simulation.schedule(at, action.clone());
                    }
                }
                let result = Plan::idle_datagrams(&mut simulation);
                assert_eq!(result.is_ok(), periods == 2, "{actions:?}: {result:?}");
            }
        }
    }
}

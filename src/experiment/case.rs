//! A case: the conditions that several runs have in common. Each run of it follows from its seed.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::StrategyChoice;
use gossip_sim::analysis::measurement::Measured;
use gossip_sim::simulator::experiment::{Ending, Experiment, Outcome, Running};

use super::conditions::Conditions;
use crate::cli::Error;
use crate::cli::args::topology_choice::Chosen;
use crate::cli::interrupt::Interrupt;
use crate::cli::render::{count, time_text};

/// The progress of one run, once it is done.
pub(crate) const WHOLE: u64 = 1_000;

/// The conditions of one run or several: all but the seed.
#[derive(Debug)]
pub(crate) struct Case {
    /// Its particulars: a value for each thing in which cases differ.
    pub(crate) values: Vec<String>,
    pub(crate) conditions: Conditions,
    pub(crate) strategy: StrategyChoice,
    pub(crate) chosen: Arc<Chosen>,
    pub(crate) world: World,
    /// The times that datagrams took on processes, where the simulation is to draw from them.
    pub(crate) hop_times: Arc<[Vec<Duration>]>,
}

/// Where runs take place.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum World {
    #[default]
    Simulated,
    /// On real sockets.
    Processes,
}

impl fmt::Display for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Simulated => "simulated",
            Self::Processes => "processes",
        })
    }
}

/// A run that is to be done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Planned {
    /// Its place among all runs.
    pub(crate) number: u64,
    /// The place of its case.
    pub(crate) case: usize,
    pub(crate) seed: u64,
}

/// A run that was done.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) planned: Planned,
    pub(crate) measured: Measured,
    /// The first thing that some node lacks.
    pub(crate) lacking: Option<String>,
    /// The time of each hop of each message, in microseconds; of processes only.
    pub(crate) hop_times_us: Vec<Vec<f64>>,
}

impl Case {
    /// Finds out what cannot work before anything is simulated.
    pub(crate) fn new(
        values: Vec<String>,
        conditions: Conditions,
        strategy: StrategyChoice,
        seed: u64,
    ) -> Result<Self, Error> {
        let chosen = Arc::new(conditions.chosen("simulate", seed)?);
        Self::on(chosen, values, conditions, strategy, seed)
    }

    /// The same on a topology that others have as well.
    pub(crate) fn on(
        chosen: Arc<Chosen>,
        values: Vec<String>,
        conditions: Conditions,
        strategy: StrategyChoice,
        seed: u64,
    ) -> Result<Self, Error> {
        conditions.check_memory(strategy, &chosen)?;
        conditions.experiment(strategy, &chosen, seed)?;
        Ok(Self {
            values,
            conditions,
            strategy,
            chosen,
            world: World::Simulated,
            hop_times: Arc::default(),
        })
    }

    pub(crate) fn memory_needed(&self) -> u64 {
        self.conditions.memory_needed(self.strategy, &self.chosen)
    }

    /// Simulates it once; `None` if it was interrupted. `show` is told how much of it is done.
    pub(crate) fn simulate(
        &self,
        planned: Planned,
        interrupt: &Interrupt,
        mut show: impl FnMut(u64),
    ) -> Result<Option<Run>, Error> {
        let seed = planned.seed;
        let experiment = Experiment {
            hop_times: Arc::clone(&self.hop_times),
            ..self.conditions.experiment(self.strategy, &self.chosen, seed)?
        };
        let graph = self.chosen.drawn_from(experiment.seeds.graph)?;
        let outcome = watched(&mut experiment.begin(&graph), (seed, interrupt), |running| {
            let (done, all) = running.progress();
            show(done * WHOLE / all.max(1));
            Ok(())
        })?;
        show(WHOLE);
        if outcome.ending == Ending::Interrupted {
            return Ok(None);
        }
        let lacking = lacking(&outcome);
        let measured = Measured::of(outcome.into(), &experiment.spreading);
        Ok(Some(Run { planned, measured, lacking, hop_times_us: Vec::new() }))
    }
}

/// Goes on with an experiment until it ends, or until somebody wants that. Each moment `look` sees how far it is.
pub(crate) fn watched(
    running: &mut Running,
    (seed, interrupt): (u64, &Interrupt),
    mut look: impl FnMut(&mut Running) -> Result<(), Error>,
) -> Result<Outcome, Error> {
    loop {
        let ending = running.go_on().map_err(|violation| {
            Error::failed(
                "the simulation broke off",
                format!("a promise of the protocol was broken: {violation}"),
                format!("this is a bug: report the command line with --seed {seed}"),
            )
        })?;
        look(running)?;
        if let Some(ending) = ending.or(interrupt.seen().then_some(Ending::Interrupted)) {
            return Ok(running.outcome(ending));
        }
    }
}

/// The first thing that some node lacks at the end, if any does.
pub(crate) fn lacking(outcome: &Outcome) -> Option<String> {
    if outcome.everywhere_after.is_some() {
        return None;
    }
    let short = outcome.messages.iter().find(|course| course.reached < course.nodes);
    let lacking = short.map_or_else(
        || match outcome.unsent {
            0 => "a node that was started again had not got all messages back".into(),
            unsent => format!("{} had not been sent", count(unsent, "message")),
        },
        |course| format!("{} was at {} of {} nodes", course.id, course.reached, course.nodes),
    );
    Some(format!("after {} {lacking}", time_text::span(outcome.elapsed)))
}

pub(crate) fn not_everywhere(lacking: &str) -> Error {
    Error::failed(
        "not every node has every message",
        lacking,
        "raise --time-limit, or have nodes up that take the messages in; with --repair off this is no failure",
    )
}

pub(crate) fn interrupted(when: &str) -> Error {
    Error::failed(
        "the simulation was interrupted",
        format!("somebody ended it: {when}"),
        "the figures until then are shown, if there are any; with the same --seed, the same runs come again",
    )
}

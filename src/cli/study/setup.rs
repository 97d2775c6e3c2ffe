//! The setup of a study: its description, and the conditions of its first run as JSON.

use gossip_sim::simulator::experiment::{Churn, Experiment, Until};

use super::{description, workload};
use crate::api;
use crate::cli::Error;
use crate::cli::args::strategy_options;
use crate::cli::render::time::micros;
use crate::experiment::topology::BuiltTopology;
use crate::experiment::workload::WorkloadSpec;
use crate::experiment::{Backend, Case};

/// The description of some cases, and the network and conditions of the first one's first run.
#[derive(Debug)]
pub(crate) struct Setup<'a> {
    pub(crate) topology: &'a BuiltTopology,
    pub(crate) experiment: Experiment,
    pub(crate) workload: &'a WorkloadSpec,
    pub(crate) backend: Backend,
    /// One entry per line.
    pub(crate) description: Vec<String>,
}

impl<'a> Setup<'a> {
    /// The setup of `runs` runs of each of `cases`, which is not empty.
    pub(crate) fn of(axes: &[String], cases: &'a [Case], runs: u32) -> Result<Self, Error> {
        let Case { scenario, topology, first_seed, backend, .. } = &cases[0];
        let experiment = cases[0].experiment(*first_seed)?;
        let description = description::lines(axes, cases, runs)?;
        Ok(Self {
            topology,
            experiment,
            workload: &scenario.workload,
            backend: *backend,
            description,
        })
    }

    /// The description, without a final newline.
    pub(crate) fn text(&self) -> String {
        self.description.join("\n")
    }

    /// The setup as JSON.
    pub(crate) fn json(&self) -> api::Conditions {
        let Self { topology, experiment, .. } = self;
        api::Conditions {
            topology: topology.json(),
            node_count: topology.nodes(),
            message_count: experiment.messages,
            warm_up: experiment.warm_up,
            from: experiment.from,
            interval_us: micros(experiment.interval),
            relays: experiment.relays,
            spreading: strategy_options::json(&experiment.spreading),
            delay_us: micros(experiment.latency),
            jitter_us: micros(experiment.effect.jitter),
            loss: experiment.effect.loss,
            until: if experiment.until == Until::Covered { "covered" } else { "quiet" },
            greetings_left_out: true,
            time_limit_us: micros(experiment.within),
            workload: workload::json(
                self.workload,
                topology,
                self.backend,
                Churn::period(experiment),
            ),
            description: self.description.clone(),
        }
    }
}

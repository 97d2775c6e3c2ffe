//! The defaults that depend on the rest of a scenario: the overlay and the time limit.

use std::time::Duration;

use gossip_protocol::PartnerChoice;
use gossip_sim::simulator::experiment::script::{Operation, Step};
use gossip_sim::topology::Kind;

use super::Scenario;
use crate::experiment::topology::BuiltTopology;

/// How long a run may continue after the last thing that it plans.
pub(crate) const TIME_AFTER_PLAN: Duration = Duration::from_secs(60);

/// Whether nodes replace lost neighbours. A study stays on its graph, unless nodes fail or join,
/// which is what healing is for.
pub(super) fn heals(scenario: &Scenario, topology: &BuiltTopology) -> bool {
    // A full topology has every link, and heals only the set of nodes that each one monitors.
    if topology.kind == Kind::Full && topology.partners == PartnerChoice::Everybody {
        return true;
    }
    // The playground numbers datagrams in a healing network, unless it says otherwise.
    let names_datagram = |step: &Step| matches!(step.operation, Operation::Drop { .. });
    if scenario.workload.script.iter().any(names_datagram) {
        return true;
    }
    // The file has no latency for a new link, which would therefore be a shortcut.
    if topology.has_latencies() {
        return false;
    }

    scenario.has_outages()
        || scenario.timeline.adds_nodes()
        || scenario.workload.non_relaying.is_some()
}

pub(crate) fn time_limit(scenario: &Scenario) -> Duration {
    plan_end(scenario) + TIME_AFTER_PLAN
}

/// The time of the last message, event or restart.
pub(in crate::experiment) fn plan_end(scenario: &Scenario) -> Duration {
    let Scenario { messages, interval, workload, timeline, .. } = scenario;
    if let Some(last) = workload.script.last() {
        return last.at();
    }

    let last_message = *interval * messages.saturating_sub(1);
    let last_restart = workload.churn().map(|churn| *interval * *messages + churn.downtime);
    last_message.max(timeline.last_time()).max(last_restart.unwrap_or_default())
}

impl BuiltTopology {
    /// Whether a file gives any link a latency.
    pub(crate) fn has_latencies(&self) -> bool {
        self.particulars.links.iter().any(|(_, link)| link.latency.is_some())
    }
}

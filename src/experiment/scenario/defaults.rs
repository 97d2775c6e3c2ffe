//! The defaults that depend on the rest of a scenario: the overlay and the time limit.

use std::time::Duration;

use gossip_protocol::PartnerChoice;

use super::Scenario;
use crate::experiment::topology::BuiltTopology;

/// How long a run may continue after the last thing that it plans.
pub(crate) const TIME_AFTER_PLAN: Duration = Duration::from_secs(60);

/// Whether nodes replace lost neighbours. No fault decides that, or the cases of a sweep over faults
/// would differ in their overlays too.
pub(super) fn heals(scenario: &Scenario, topology: &BuiltTopology) -> bool {
    // Copies go to any node then, and healing only replaces the nodes that each one monitors.
    let ignores_links = topology.partners == PartnerChoice::Everybody;
    // The playground heals, unless a new link would bypass the latencies of a file.
    let is_of_playground = !scenario.workload.script.is_empty() && !topology.has_latencies();
    ignores_links || is_of_playground || scenario.names_datagram()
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

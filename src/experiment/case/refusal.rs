//! Refuses to run a case that is ambiguous, or that the model cannot represent.
//!
//! Only new runs are checked. Stored results open whatever their case.

use gossip_protocol::{PartnerChoice, StrategyChoice};
use gossip_sim::analysis::accounting::Accounting;
use gossip_sim::simulator::experiment::script::{Operation, Step};
use gossip_sim::simulator::experiment::{Churn, Experiment, Incident};

use super::Case;
use crate::experiment::error::{Error, Refusal};
use crate::experiment::scenario::{Scenario, defaults};
use crate::experiment::timeline::Entry;
use crate::experiment::workload::{Hosting, PACKET_PAYLOAD_BYTES, PUSHED_BYTES_MAX, with_added};
use crate::settings::value::SIMULATED_MAX;

/// The most crashes that churn may be expected to cause in a run, with its lead-in.
pub(crate) const CRASHES_MAX: u64 = 50_000;

/// Fails if a run of this case would give a figure that does not answer its question.
pub(super) fn check(case: &Case) -> Result<(), Error> {
    let experiment = case.experiment(case.first_seed)?;
    check_length(&case.scenario)?;
    check_hosts(case)?;
    check_crashes(case, &experiment)?;
    check_partners(case)?;
    check_new_links(case)?;
    Ok(check_pushing(case)?)
}

/// Fails if full queues have lost pushed copies in a run. That cannot be known before it.
pub(crate) fn check_drops(case: &Case, accounting: &Accounting) -> Result<(), Refusal> {
    match accounting.queue_drops {
        Some(drops @ 1..) if pushed_bytes(case) > PACKET_PAYLOAD_BYTES => {
            Err(Refusal::PushedIntoQueue(drops))
        }
        _ => Ok(()),
    }
}

/// Fails if the cases would differ in their partners only because they differ in size.
pub(in crate::experiment) fn check_sweep(cases: &[Case]) -> Result<(), Refusal> {
    let has_default = |partners| cases.iter().any(|case| case.default_partners() == Some(partners));
    match has_default(PartnerChoice::Neighbours) && has_default(PartnerChoice::Everybody) {
        true => Err(Refusal::PartnersAcrossSizes),
        false => Ok(()),
    }
}

/// A plan may last as long as any other simulated time, unless a time limit cuts it short.
fn check_length(scenario: &Scenario) -> Result<(), Refusal> {
    match defaults::plan_end(scenario) {
        end if end > SIMULATED_MAX && scenario.time_limit.is_none() => {
            Err(Refusal::LongPlan { end, max: SIMULATED_MAX })
        }
        _ => Ok(()),
    }
}

fn check_hosts(Case { scenario, topology, .. }: &Case) -> Result<(), Refusal> {
    match (scenario.workload.hosts, scenario.workload.bandwidth_source(topology)) {
        (Some(Hosting::Shared), Some(source)) => Err(Refusal::BandwidthOnSharedHost(source)),
        _ => Ok(()),
    }
}

fn check_crashes(case: &Case, experiment: &Experiment) -> Result<(), Refusal> {
    let Some(churn) = case.scenario.workload.churn() else { return Ok(()) };
    let nodes = f64::from(with_added(experiment, case.topology.nodes()));
    let time = churn.lead_in + Churn::period(experiment);

    match (churn.rate_per_second * nodes * time.as_secs_f64()) as u64 {
        crashes if crashes > CRASHES_MAX => Err(Refusal::TooManyCrashes(crashes)),
        _ => Ok(()),
    }
}

/// On a full topology, a strategy may choose among all nodes or among the live ones. With half of
/// them down, `push` reaches 48 % in one case and 91 % in the other.
fn check_partners(case: &Case) -> Result<(), Refusal> {
    let Some(default) = case.default_partners() else { return Ok(()) };
    let scenario = &case.scenario;
    let is_rewired = scenario.incidents().any(|incident| matches!(incident, Incident::Rewire(_)));

    let is_ambiguous = |strategy: &StrategyChoice| match default {
        PartnerChoice::Everybody => {
            is_rewired || (scenario.has_outages() && *strategy != StrategyChoice::default())
        }
        // The playground writes scripts, and always means the neighbours unless it says otherwise.
        PartnerChoice::Neighbours => {
            let draws_partners = ["push", "mongering", "push-pull"].contains(&strategy.name());
            draws_partners && scenario.has_outages() && scenario.workload.script.is_empty()
        }
    };
    scenario.strategies().find(is_ambiguous).map_or(Ok(()), |it| Err(Refusal::Partners(it.name())))
}

/// A link that is not in a file with latencies would be a shortcut, with the default delay.
fn check_new_links(Case { scenario, topology, .. }: &Case) -> Result<(), Refusal> {
    let makes_links = topology.partners == PartnerChoice::Everybody
        || scenario.spreading(topology).healing
        || scenario
            .timeline
            .incidents()
            .any(|it| matches!(it, Incident::Add(1..) | Incident::Rewire(_)));
    let has_delay = scenario.timeline.starts_with(|entry| matches!(entry, Entry::Delay(_)))
        || scenario.workload.regions.is_some();

    if topology.has_latencies() && makes_links && !has_delay {
        Err(Refusal::LinksWithoutLatency)
    } else {
        Ok(())
    }
}

/// A pushed copy is one frame, which has a limit and is not retransmitted in parts.
fn check_pushing(case: &Case) -> Result<(), Refusal> {
    match pushed_bytes(case) {
        bytes if bytes > PUSHED_BYTES_MAX => Err(Refusal::PushedTooLarge(bytes)),
        bytes if bytes > PACKET_PAYLOAD_BYTES && has_loss(case) => Err(Refusal::PushedUnderLoss),
        _ => Ok(()),
    }
}

/// The size of the payloads that a mesh pushes whole, or 0.
fn pushed_bytes(Case { scenario, .. }: &Case) -> usize {
    let pushes = |strategy: StrategyChoice| strategy.is_built_in() && strategy.pushes_payloads();
    scenario.workload.size.filter(|_| scenario.strategies().any(pushes)).unwrap_or(0)
}

fn has_loss(Case { scenario, topology, .. }: &Case) -> bool {
    let adds_loss =
        |step: &Step| matches!(&step.operation, Operation::Degrade(it) if it.loss_percent > 0);
    scenario.timeline.has_loss()
        || scenario.workload.script.iter().any(adds_loss)
        || topology.particulars.links.iter().any(|(_, link)| link.loss > 0.0)
}

//! Says when a simulation loses whole datagrams where hosts would lose packets.

use gossip_sim::simulator::experiment::Incident;

use super::clauses::PACKET_PAYLOAD_BYTES;
use crate::experiment::{Backend, Case};

const NOTE: &str = "without a bandwidth, a datagram of any size is lost whole, so these messages \
                    suffer less from loss than between hosts; `--uplink 1Tbit` splits them into \
                    packets";

/// The note for a case in which loss meets messages above one packet, if it has no hosts.
pub(crate) fn note(case: &Case) -> Option<String> {
    let workload = &case.scenario.workload;
    if case.backend != Backend::Simulator
        || workload.size? <= PACKET_PAYLOAD_BYTES
        || workload.bandwidth_source(&case.topology).is_some()
    {
        return None;
    }

    let experiment = case.experiment(case.first_seed).ok()?;
    let later = experiment.incidents.iter().filter_map(|(_, incident)| match incident {
        Incident::Links { effect, .. } => Some(effect),
        _ => None,
    });
    let has_loss = later.chain([&experiment.effect]).any(|it| it.loss > 0.0 || it.corrupt > 0.0)
        || experiment.links.iter().any(|(_, link)| link.loss > 0.0);
    has_loss.then(|| NOTE.into())
}

//! Corrects the arrival times of a trace for the offsets between the clocks of different hosts.

use std::time::Duration;

use gossip_protocol::{Holding, NodeId, Wall};
use gossip_sim::analysis::trace::Said;

use crate::network::cluster::RemoteAnswer;

/// How the clocks behind a trace's times relate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Clocks {
    /// All times are from this host's clock.
    Same,
    /// Arrival times were converted to the origin's clock, and are wrong by at most this much. That
    /// assumes that no clock was set since the message was sent.
    Corrected(Duration),
    /// The origin's clock is unknown, so times include the offsets between hosts.
    Uncorrected,
}

/// How far a node's clock is ahead of this host's. The default is for local nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Offset {
    ahead_ns: i64,
    uncertainty: Duration,
}

impl Offset {
    /// An offset within the error of its own measurement counts as zero. Synchronised clocks agree
    /// better than one round trip can measure, so correcting them would only add noise.
    pub(super) fn of(answer: &RemoteAnswer) -> Self {
        let error = answer.rtt / 2;
        match Duration::from_nanos(answer.clock_offset_ns.unsigned_abs()) {
            size if size <= error => Self { ahead_ns: 0, uncertainty: error + size },
            _ => Self { ahead_ns: answer.clock_offset_ns, uncertainty: error },
        }
    }
}

/// Converts arrival times to the origin's clock. `offset_of` returns `None` for an unknown clock.
pub(super) fn correct(
    nodes: &mut [Said],
    origin: NodeId,
    offset_of: impl Fn(NodeId) -> Option<Offset>,
) -> Clocks {
    let Some(base) = offset_of(origin) else { return Clocks::Uncorrected };
    let mut worst = None;
    for said in nodes.iter_mut().filter(|said| said.node != origin) {
        let (Some(Holding::Held(info, _)), Some(own)) = (&mut said.holding, offset_of(said.node))
        else {
            continue;
        };
        let shift = base.ahead_ns.saturating_sub(own.ahead_ns);
        info.received_at = Wall(info.received_at.0.saturating_add_signed(shift));
        if (own, base) != Default::default() {
            worst = worst.max(Some(own.uncertainty + base.uncertainty));
        }
    }
    worst.map_or(Clocks::Same, Clocks::Corrected)
}

#[cfg(test)]
mod tests {
    use gossip_protocol::QueryResult;
    use gossip_sim::analysis::trace::testing::{ring, trace};

    use super::*;

    const SECOND_NS: i64 = 1_000_000_000;

    fn measured(clock_offset_ns: i64) -> Offset {
        let rtt = Duration::from_micros(200);
        Offset::of(&RemoteAnswer { result: QueryResult::Members, rtt, clock_offset_ns })
    }

    #[test]
    fn an_offset_within_half_the_round_trip_counts_as_zero() {
        let uncertainty = Duration::from_micros(160);
        assert_eq!(measured(-60_000), Offset { ahead_ns: 0, uncertainty });
        assert_eq!(measured(-100_001).ahead_ns, -100_001);
    }

    #[test]
    fn skewed_clocks_give_the_same_trace_as_one_clock() {
        let ahead_ns =
            |node: NodeId| [3 * SECOND_NS, 0, -7 * SECOND_NS, SECOND_NS][node.0 as usize - 1];
        let mut nodes = ring(4, 1);
        for said in &mut nodes {
            let Some(Holding::Held(info, _)) = &mut said.holding else { panic!("{said:?}") };
            let skew = ahead_ns(said.node) - ahead_ns(NodeId(1));
            info.received_at = Wall(info.received_at.0.checked_add_signed(skew).unwrap());
        }
        let clocks = correct(&mut nodes, NodeId(1), |node| Some(measured(ahead_ns(node))));
        assert_eq!(clocks, Clocks::Corrected(Duration::from_micros(200)));
        assert_eq!(trace(nodes), trace(ring(4, 1)));
    }

    #[test]
    fn times_are_left_alone_on_one_host_and_without_the_origin() {
        let mut nodes = ring(4, 1);
        assert_eq!(correct(&mut nodes, NodeId(1), |_| Some(Offset::default())), Clocks::Same);
        let without_origin = |node| (node != NodeId(1)).then(|| measured(SECOND_NS));
        assert_eq!(correct(&mut nodes, NodeId(1), without_origin), Clocks::Uncorrected);
        assert_eq!(trace(nodes), trace(ring(4, 1)));
    }
}

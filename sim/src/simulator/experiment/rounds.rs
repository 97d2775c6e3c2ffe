//! The length of a round, if the strategy leaves it open.
//!
//! The models of the literature assume that a contact is answered within its round. In shorter
//! rounds, a node goes on spreading while its feedback is under way: rumour mongering then covers
//! 96 % of a network instead of 80 %.

use std::time::Duration;

use super::script::Operation;
use super::{Experiment, Incident, Workload};

/// How many RTTs of the slowest link a default round lasts at least.
#[doc(hidden)]
pub const RTTS_PER_ROUND: u32 = 2;

impl Experiment {
    /// The longest RTT that a link has at any time, without queueing. `of_regions` is the longest
    /// latency between regions, and `batch` how long a node may hold a frame. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn longest_rtt(&self, of_regions: Option<Duration>, batch: Duration) -> Duration {
        let own = self.links.iter().map(|(_, link)| link);
        let own_latency = own.clone().filter_map(|link| link.latency).max().unwrap_or_default();
        let own_jitter = own.map(|link| link.jitter).max().unwrap_or_default();

        let changes = self.incidents.iter().filter_map(|(_, incident)| match incident {
            Incident::Links { latency, effect } => Some((*latency, *effect)),
            _ => None,
        });
        let hops = changes.chain([(self.latency, self.effect)]).map(|(latency, effect)| {
            of_regions.unwrap_or(latency).max(own_latency) + effect.delay + effect.jitter
        });

        2 * (hops.max().unwrap_or_default() + own_jitter + batch)
    }

    /// Gives each strategy whose round is `auto` one that suits this RTT. Not a stable API.
    #[doc(hidden)]
    pub fn fit_rounds(&mut self, rtt: Duration) {
        let later = self.incidents.iter_mut().filter_map(|(_, incident)| match incident {
            Incident::SetStrategy(strategy) => Some(strategy),
            _ => None,
        });
        for strategy in later.chain([&mut self.spreading.strategy]) {
            *strategy = strategy.with_default_round(RTTS_PER_ROUND * rtt);
        }
    }

    /// The experiment and its workload as they run, with every round decided. The delays that a
    /// script adds do not count, because a later action must not change what came before it.
    pub(super) fn with_rounds(&self, workload: &Workload) -> (Self, Workload) {
        let of_regions = workload.regions.iter().flat_map(|it| it.latencies()).flatten().max();
        let rtt = self.longest_rtt(of_regions.copied(), workload.node_options.batch);

        let mut experiment = self.clone();
        experiment.fit_rounds(rtt);

        let mut workload = workload.clone();
        for step in &mut workload.script {
            if let Operation::SetStrategy { strategy } = &mut step.operation {
                strategy.0 = strategy.0.with_default_round(RTTS_PER_ROUND * rtt);
            }
        }
        (experiment, workload)
    }

    /// Whether the strategy was given shorter rounds than it would get by default.
    pub(crate) fn has_short_rounds(&self) -> bool {
        let needed = RTTS_PER_ROUND * self.longest_rtt(None, Duration::ZERO);
        self.spreading.strategy.with_default_round(needed).round().is_some_and(|it| it < needed)
    }
}

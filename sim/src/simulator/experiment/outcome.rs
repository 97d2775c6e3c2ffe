//! The measurements of an experiment.
//!
//! Times of type `u64` are virtual nanoseconds since the start of the simulation.
//!
//! Latency percentiles are taken over all deliveries. Messages that are due at the time limit or
//! later are not sent, and the metrics count the others. Only the total traffic includes the
//! warm-up, so it equals the packets of a capture.

use std::time::Duration;

use gossip_protocol::{Counters, MessageId, Node, TrafficCounters};

use super::deliveries::DeliveryReport;
use super::{Ending, Incident};
use crate::analysis::accounting::Accounting;
use crate::analysis::metrics::{CURVE_POINTS_MAX, Cost, Delivery, Message, STEPS, Spread};
use crate::simulator::Simulation;
use crate::simulator::invariants::Sent;
use crate::simulator::member::Member;

/// The result of an experiment.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The number of nodes.
    pub nodes: u32,
    /// The deliveries of all measured messages combined.
    pub spread: Spread,
    /// The metrics of each message, in the order sent.
    pub messages: Vec<Course>,
    /// The number of planned messages that were not sent, because the run ended first or no origin
    /// was up.
    pub unsent: u32,
    /// The time of the last delivery; `None` if a message was not sent or a node lacks one.
    pub everywhere_after: Option<Duration>,
    /// The arrival time of the last copy, if any.
    pub last_copy_after: Option<Duration>,
    /// Whether no copies or acknowledgements were outstanding at the end, so that the counters
    /// include all costs.
    pub is_quiet: bool,
    /// The planned incidents, with random node choices resolved.
    pub incidents: Vec<(Duration, Incident)>,
    /// Why the run ended.
    pub ending: Ending,
    /// The duration of the warm-up. All other times are relative to its end.
    pub warm_up: Duration,
    /// The virtual time that the run took.
    pub elapsed: Duration,
    /// The sum of all nodes' counters since the warm-up. `rumor_payloads_sent` excludes one payload
    /// for each repair that sent none, so that [`Cost::of`] gives the payloads sent.
    pub counters: Counters,
    /// The largest number of copies sent by one node since it last started.
    pub load: u64,
}

/// A snapshot of the counters at the end of the warm-up, which is subtracted from the results.
#[derive(Clone, Debug, Default)]
pub(super) struct Baseline {
    pub(super) at: u64,
    counters: Counters,
    queue_drops: u64,
    announced: u64,
    repair_payloads: u64,
    pub(super) traffic: TrafficCounters,
    /// What each node had sent.
    costs: Vec<Cost>,
}

impl Baseline {
    /// Takes a snapshot of the counters.
    pub(super) fn of(simulation: &Simulation) -> Self {
        let at = simulation.at;
        let counters = simulation.counters();
        let traffic = simulation.traffic_by_purpose();
        let queue_drops = simulation.queue_drops;
        let announced = copies_announced(simulation);
        let repair_payloads = repair_payloads(simulation);
        let costs = costs(simulation).collect();
        Self { at, counters, queue_drops, announced, repair_payloads, traffic, costs }
    }

    /// The load of the busiest node: the largest increase since this snapshot, at any one node, of
    /// the part of its cost that `count` selects.
    fn load(&self, simulation: &Simulation, count: fn(Cost) -> u64) -> u64 {
        let before = |index: usize| self.costs.get(index).copied().map_or(0, count);
        let since = |(index, cost)| count(cost).saturating_sub(before(index));
        costs(simulation).enumerate().map(since).max().unwrap_or(0)
    }

    /// The traffic, the repairs and the misses since this snapshot.
    pub(super) fn accounting(
        &self,
        simulation: &Simulation,
        incidents: &[(Duration, Incident)],
    ) -> Accounting {
        let sent = || simulation.checker.sent.values().filter(|sent| sent.at >= self.at);
        // A receipt has 0 hops at the message's origin, and at a node that missed the message.
        let deliveries = sent().flat_map(|sent| &sent.receipts).filter(|it| it.hops > 0).count();
        let repaired: u64 = sent().map(|sent| sent.repaired).sum();
        let off_topology: u64 = sent().map(|sent| sent.off_topology).sum();

        Accounting {
            off_topology_share: (deliveries > 0 && simulation.config.directory.is_empty())
                .then(|| off_topology as f64 / deliveries as f64),
            detection: Some(simulation.detections.result(&simulation.members)),
            traffic: simulation.traffic_by_purpose() - self.traffic,
            is_complete: simulation.is_quiet(),
            payload_load: self.load(simulation, |cost| cost.payloads),
            repaired_share: (deliveries > 0).then(|| repaired as f64 / deliveries as f64),
            copies_announced: Some(copies_announced(simulation).saturating_sub(self.announced)),
            idle: None,
            queue_drops: Some(simulation.queue_drops - self.queue_drops),
            misses: Some(DeliveryReport::new(simulation, self.at, incidents).misses()),
            is_extinct: simulation.is_extinct(self.at),
        }
    }
}

fn copies_announced(simulation: &Simulation) -> u64 {
    let running = simulation.members.iter().filter_map(|member| member.node.as_ref());
    running.fold(simulation.exited_announced, |sum, node| sum + node.copies_announced())
}

fn repair_payloads(simulation: &Simulation) -> u64 {
    let running = simulation.members.iter().filter_map(|member| member.node.as_ref());
    running.fold(simulation.exited_repair_payloads, |sum, node| sum + node.repair_payloads_sent())
}

/// What each node has sent since it last started.
fn costs(simulation: &Simulation) -> impl Iterator<Item = Cost> {
    let nodes = (1..=simulation.nodes()).map(|node| simulation.node_at_last(node));
    let cost = |node: &Node| Cost::of(&Cost::correct(node.counters(), node.repair_payloads_sent()));
    nodes.map(move |node| node.map(cost).unwrap_or_default())
}

/// The metrics of one simulated message: those of [`Message`], plus its coverage curve.
#[derive(Clone, Debug, PartialEq)]
pub struct Course {
    /// The message ID.
    pub id: MessageId,
    /// When it was sent.
    pub sent_after: Duration,
    /// The number of nodes that received it, including any that restarted since.
    pub reached: u64,
    /// The number of nodes that should have received it: see [`Spread::nodes`].
    pub nodes: u64,
    /// The time to each coverage level in [`REACHED`]; `None` for a level that was not reached.
    pub time_to: [Option<Duration>; REACHED.len()],
    /// The time to each coverage level in [`STEPS`].
    pub reached_after: [Option<Duration>; STEPS.len()],
    /// The largest hop count of any delivery.
    pub last_delivery_hop: u32,
    /// Coverage by time since sending: see [`Spread::coverage_over_time`].
    pub coverage_over_time: Vec<(Duration, f64)>,
}

impl From<&Course> for Message {
    fn from(course: &Course) -> Self {
        let &Course { id, sent_after, reached, nodes, last_delivery_hop, reached_after, .. } =
            course;
        Self { id, sent_after, reached, nodes, last_delivery_hop, reached_after }
    }
}

/// The coverage levels of [`Course::time_to`].
pub const REACHED: [f64; 4] = [0.5, 0.9, 0.99, 1.0];

impl Outcome {
    /// Measures the run since `baseline`. `messages` is the number of messages that were requested.
    pub(super) fn of(
        simulation: &Simulation,
        messages: u32,
        baseline: &Baseline,
        incidents: &[(Duration, Incident)],
        ending: Ending,
    ) -> Self {
        let sent = simulation.sent_since(baseline.at);
        let last_delivery_at =
            || sent.iter().map(|(_, sent)| sent.last_at).max().unwrap_or(baseline.at);
        let since = |at: u64| Duration::from_nanos(at.saturating_sub(baseline.at));
        let unsent = messages - u32::try_from(sent.len()).unwrap_or(messages);

        let mut counters = simulation.counters();
        counters.subtract(&baseline.counters);
        let repair_payloads = repair_payloads(simulation).saturating_sub(baseline.repair_payloads);
        let is_fully_delivered =
            unsent == 0 && simulation.is_fully_delivered() && !simulation.is_extinct(baseline.at);

        Self {
            nodes: simulation.nodes(),
            spread: simulation.spread_of(sent.iter().map(|(_, sent)| *sent)),
            messages: simulation.message_results(&sent, baseline.at),
            unsent,
            everywhere_after: is_fully_delivered.then(|| since(last_delivery_at())),
            last_copy_after: simulation.last_arrival_at.filter(|at| *at >= baseline.at).map(since),
            is_quiet: ending == Ending::Quiet || simulation.is_quiet(),
            incidents: incidents.to_vec(),
            ending,
            warm_up: Duration::from_nanos(baseline.at),
            elapsed: since(simulation.at),
            counters: Cost::correct(counters, repair_payloads),
            load: baseline.load(simulation, |cost| cost.copies),
        }
    }
}

impl Simulation {
    /// The deliveries of all messages so far.
    #[must_use]
    pub fn spread(&self) -> Spread {
        self.spread_of(self.checker.sent.values())
    }

    /// The messages that were sent at `start_time` or later, in the order sent.
    pub(super) fn sent_since(&self, start_time: u64) -> Vec<(&MessageId, &Sent)> {
        let mut sent: Vec<_> =
            self.checker.sent.iter().filter(|(_, it)| it.at >= start_time).collect();
        sent.sort_by_key(|(_, sent)| sent.at);
        sent
    }

    /// Whether all nodes are down, and some message sent at `start_time` or later did not reach
    /// them all.
    pub(super) fn is_extinct(&self, start_time: u64) -> bool {
        let missed = |sent: &Sent| sent.receipts.iter().any(|receipt| !receipt.has_arrived());
        self.live_nodes == 0
            && self.checker.sent.values().any(|it| it.at >= start_time && missed(it))
    }

    /// Whether a member that never received a message counts against the message's coverage. Dead
    /// members normally do not. They do count if all members are dead, because only the receivers
    /// would be left to count, and every message would have 100 % coverage.
    pub(super) fn counts_if_missed(&self, member: &Member) -> bool {
        member.is_alive() || self.live_nodes == 0
    }

    /// The deliveries of the `sent` messages. A node that died without a message is excluded from
    /// its coverage. A node that received the message counts, even if it has restarted since.
    fn spread_of<'a>(&self, sent: impl Iterator<Item = &'a Sent>) -> Spread {
        let mut origins = 0;
        let mut nodes = 0;
        let mut deliveries = Vec::new();
        for sent in sent {
            for (member, receipt) in self.members.iter().zip(&sent.receipts) {
                let has_arrived = receipt.has_arrived();
                nodes += u64::from(has_arrived || self.counts_if_missed(member));
                origins += u64::from(has_arrived && receipt.hops == 0);
                if has_arrived && receipt.hops > 0 {
                    let after = Duration::from_nanos(receipt.at - sent.at);
                    deliveries.push(Delivery { after, hops: receipt.hops });
                }
            }
        }

        Spread::new(origins, nodes, deliveries)
    }

    /// How each of these messages spread so far.
    fn message_results(&self, sent: &[(&MessageId, &Sent)], start_time: u64) -> Vec<Course> {
        let course = |(id, sent): &(&MessageId, &Sent)| {
            let spread = self.spread_of([*sent].into_iter());
            let Message { id, sent_after, reached, nodes, last_delivery_hop, reached_after } =
                Message::of(**id, Duration::from_nanos(sent.at - start_time), &spread);
            Course {
                id,
                sent_after,
                reached,
                nodes,
                reached_after,
                last_delivery_hop,
                time_to: REACHED.map(|fraction| spread.time_to(fraction)),
                coverage_over_time: spread.coverage_over_time(CURVE_POINTS_MAX),
            }
        };
        sent.iter().map(course).collect()
    }
}

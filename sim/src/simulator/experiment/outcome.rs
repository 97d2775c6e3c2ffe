//! The measurements of an experiment.

use std::time::Duration;

use gossip_protocol::{Counters, MessageId};

use super::{Ending, Incident};
use crate::analysis::metrics::{Delivery, Spread};
use crate::simulator::Simulation;
use crate::simulator::invariants::Sent;

/// The most points of a message's curve.
const POINTS_MAX: u32 = 101;

/// The result of an experiment.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// How many nodes there were.
    pub nodes: u32,
    /// How the messages spread, taken together.
    pub spread: Spread,
    /// How each of them did, in the order in which they were sent.
    pub messages: Vec<Course>,
    /// How many more messages were to be sent, and were not: the end came before, or no node was up to take them in.
    pub unsent: u32,
    /// When the last node got the last message; `None` if some node lacks one, or some message was not sent.
    pub everywhere_after: Option<Duration>,
    /// When the last copy came in, if any did.
    pub last_copy_after: Option<Duration>,
    /// Whether no copy was under way any more at the end, so that the counters hold all costs.
    pub is_quiet: bool,
    /// The incidents that were planned, with the nodes that were drawn for them.
    pub incidents: Vec<(Duration, Incident)>,
    /// Why it ended.
    pub ending: Ending,
    /// How long the warm-up took. All other times count from its end.
    pub warm_up: Duration,
    /// How much time of the simulation it took.
    pub elapsed: Duration,
    /// The sum of all nodes' counters, from the first message that counts.
    pub counters: Counters,
    /// The most copies that any node sent, since it last started.
    pub load: u64,
}

/// The counts before the first message that counts.
#[derive(Clone, Debug, Default)]
pub(super) struct Before {
    at: u64,
    counters: Counters,
    /// The copies that each node had sent.
    copies: Vec<u64>,
}

impl Before {
    /// All until now.
    pub(super) fn of(simulation: &Simulation) -> Self {
        let at = simulation.at;
        if at == 0 {
            // Nodes have greeted each other, no more: that belongs to what a network costs.
            return Self::default();
        }
        Self { at, counters: simulation.counters(), copies: copies(simulation) }
    }
}

/// The copies that each node has sent since it last started.
fn copies(simulation: &Simulation) -> Vec<u64> {
    let copies = |node| {
        let counters = simulation.node_at_last(node).map(|node| node.counters());
        counters.map_or(0, |counters| counters.rumors_sent + counters.repairs_sent)
    };
    (1..=simulation.nodes()).map(copies).collect()
}

/// How one message spread.
#[derive(Clone, Debug, PartialEq)]
pub struct Course {
    /// Its name.
    pub id: MessageId,
    /// When it was sent.
    pub sent_after: Duration,
    /// How many nodes got it, though one may have lost it since by starting again.
    pub reached: u64,
    /// How many should: see [`Spread::nodes`].
    pub nodes: u64,
    /// How long after it was sent each of [`REACHED`] had it; `None` if so many never did.
    pub time_to: [Option<Duration>; REACHED.len()],
    /// The same for each of [`STEPS`].
    pub reached_after: [Option<Duration>; STEPS.len()],
    /// The most hops that any delivery took.
    pub last_delivery_hop: u32,
    /// The share of nodes that had it, by the time since it was sent: see
    /// [`Spread::coverage_over_time`].
    pub coverage_over_time: Vec<(Duration, f64)>,
}

/// The shares of nodes for which it is told when they had a message.
pub const REACHED: [f64; 4] = [0.5, 0.9, 0.99, 1.0];

/// The shares of nodes at which the curve of many messages is drawn.
pub const STEPS: [f64; 22] = [
    0.01, 0.05, 0.1, 0.15, 0.2, 0.25, 0.3, 0.35, 0.4, 0.45, 0.5, 0.55, 0.6, 0.65, 0.7, 0.75, 0.8,
    0.85, 0.9, 0.95, 0.99, 1.0,
];

impl Outcome {
    pub(super) fn of(
        simulation: &Simulation,
        messages: u32,
        before: &Before,
        incidents: &[(Duration, Incident)],
        ending: Ending,
    ) -> Self {
        let mut sent: Vec<(&MessageId, &Sent)> =
            simulation.checker.sent.iter().filter(|(_, sent)| sent.at >= before.at).collect();
        sent.sort_by_key(|(_, sent)| sent.at);
        let last = || sent.iter().map(|(_, sent)| sent.last_at).max().unwrap_or(before.at);
        let since = |at: u64| Duration::from_nanos(at.saturating_sub(before.at));
        let unsent = messages - u32::try_from(sent.len()).unwrap_or(messages);
        let mut counters = simulation.counters();
        counters.subtract(&before.counters);
        let loads = copies(simulation).into_iter().enumerate();
        let load = loads.map(|(at, all)| {
            all.saturating_sub(before.copies.get(at).copied().unwrap_or_default())
        });
        let is_everywhere = unsent == 0 && simulation.is_everywhere();
        Self {
            nodes: simulation.nodes(),
            spread: simulation.spread_of(sent.iter().map(|(_, sent)| *sent)),
            messages: simulation.courses(&sent, before.at),
            unsent,
            everywhere_after: is_everywhere.then(|| since(last())),
            last_copy_after: simulation.last_arrival_at.filter(|at| *at >= before.at).map(since),
            is_quiet: simulation.is_quiet(),
            incidents: incidents.to_vec(),
            ending,
            warm_up: Duration::from_nanos(before.at),
            elapsed: since(simulation.at),
            counters,
            load: load.max().unwrap_or(0),
        }
    }
}

impl Simulation {
    /// How all messages spread so far, taken together.
    #[must_use]
    pub fn spread(&self) -> Spread {
        self.spread_of(self.checker.sent.values())
    }

    /// A node that died without the message does not miss it; one that had it then counts as having it, also if it was
    /// started again since.
    fn spread_of<'a>(&self, sent: impl Iterator<Item = &'a Sent>) -> Spread {
        let (mut origins, mut nodes, mut deliveries) = (0, 0, Vec::new());
        for sent in sent {
            for (member, receipt) in self.members.iter().zip(&sent.receipts) {
                let has = receipt.came();
                nodes += u64::from(has || member.is_alive());
                origins += u64::from(has && receipt.hops == 0);
                if has && receipt.hops > 0 {
                    let after = Duration::from_nanos(receipt.at - sent.at);
                    deliveries.push(Delivery { after, hops: receipt.hops });
                }
            }
        }
        Spread::new(origins, nodes, deliveries)
    }

    /// How each of these messages spread so far.
    fn courses(&self, sent: &[(&MessageId, &Sent)], began: u64) -> Vec<Course> {
        let course = |(id, sent): &(&MessageId, &Sent)| {
            let spread = self.spread_of([*sent].into_iter());
            Course {
                id: **id,
                sent_after: Duration::from_nanos(sent.at - began),
                reached: spread.reached(),
                nodes: spread.nodes,
                time_to: REACHED.map(|share| spread.time_to(share)),
                reached_after: STEPS.map(|share| spread.time_to(share)),
                last_delivery_hop: spread.last_delivery_hop(),
                coverage_over_time: spread.coverage_over_time(POINTS_MAX),
            }
        };
        sent.iter().map(course).collect()
    }
}

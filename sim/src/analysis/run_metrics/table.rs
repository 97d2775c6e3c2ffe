//! The name, title, unit and formula of every metric of a run.
//!
//! The *residue* is the fraction of nodes that a message missed. A message is *atomic* if it
//! reached every node. The *load* is the number of copies that the busiest node sent.

use std::time::Duration;

use gossip_protocol::{Counters, RoundPhase, Spreading};

use super::{Account, Figure, IDLE_RATES, Unit};
use crate::analysis::accounting::Accounting;
use crate::analysis::metrics::{Cost, Message, STEPS, Spread, micros};
use crate::analysis::misses::Cause;
use crate::analysis::statistics::{Method, quantile};

/// A metric and its formula.
pub(super) struct Definition {
    pub(super) figure: Figure,
    pub(super) formula: Formula,
}

/// Computes a metric; `None` if it is unknown or undefined.
type Formula = fn(&Run<'_>) -> Option<f64>;

const fn define(
    name: &'static str,
    title: &'static str,
    unit: Unit,
    formula: Formula,
) -> Definition {
    Definition { figure: Figure { name, title, unit }, formula }
}

/// All metrics, in the column order of results files. Append new ones.
pub(super) const METRICS: &[Definition] = &[
    define("coverage", "coverage", Unit::Share, |run| run.coverage()),
    define("residue", "residue", Unit::Share, |run| Some(1.0 - run.coverage()?)),
    define("atomic_share", "fully delivered messages", Unit::Share, |run| {
        let complete = run.messages.iter().filter(|message| message.reached == message.nodes);
        run.per_message(complete.count() as f64)
    }),
    define("time_to_50_us", "time to 50 %", Unit::Time, |run| run.time_to(0.5)),
    define("time_to_90_us", "time to 90 %", Unit::Time, |run| run.time_to(0.9)),
    define("time_to_95_us", "time to 95 %", Unit::Time, |run| run.time_to(0.95)),
    define("time_to_99_us", "time to 99 %", Unit::Time, |run| run.time_to(0.99)),
    define("time_to_100_us", "time to 100 %", Unit::Time, |run| run.time_to(1.0)),
    define("last_delivery_us", "last delivery", Unit::Time, |run| run.last_delivery.map(micros)),
    define("rounds", "rounds", Unit::Number(1), |run| run.rounds()),
    define("last_delivery_hop", "last delivery hop", Unit::Number(1), |run| {
        run.per_message(
            run.messages.iter().map(|message| f64::from(message.last_delivery_hop)).sum(),
        )
    }),
    define("mean_delivery_hop", "mean delivery hop", Unit::Number(3), |run| {
        run.spread.mean_delivery_hop()
    }),
    define("relative_message_redundancy", "relative message redundancy", Unit::Number(3), |run| {
        run.spread.relative_message_redundancy(run.cost.payloads)
    }),
    define("copies", "copies sent", Unit::Number(1), |run| Some(run.cost.copies as f64)),
    define("copies_per_node", "copies per node, empty ones included", Unit::Number(2), |run| {
        run.per_message(run.cost.copies as f64 / run.nodes)
    }),
    define("repairs", "  by repair", Unit::Number(1), |run| Some(run.cost.repairs as f64)),
    define("with_text", "  with payload", Unit::Number(1), |run| Some(run.cost.payloads as f64)),
    define("bytes", "bytes in copies", Unit::Number(0), |run| Some(run.cost.bytes as f64)),
    define("control_datagrams", "control datagrams", Unit::Number(0), |run| {
        Some(run.counters.control_datagrams_sent as f64)
    }),
    define("control_bytes", "control bytes", Unit::Number(0), |run| {
        Some(run.counters.control_bytes_sent as f64)
    }),
    define("control_bytes_per_node", "control bytes per node", Unit::Number(0), |run| {
        run.per_message(run.counters.control_bytes_sent as f64 / run.nodes)
    }),
    define("load", "maximum load", Unit::Number(1), |run| run.per_message(run.load as f64)),
    define("repaired_share", "delivered by repair", Unit::Share, |run| {
        run.accounting.repaired_share
    }),
    define("payloads_per_node", "payloads per node", Unit::Number(2), |run| {
        Some(run.cost_per_message(run.cost.payloads)? / run.nodes)
    }),
    define("payload_load", "maximum payload load", Unit::Number(1), |run| {
        run.cost_per_message(run.accounting.payload_load)
    }),
    define("datagrams_per_message", "datagrams per message", Unit::Number(0), |run| {
        run.cost_per_message(run.accounting.traffic.for_messages().datagrams)
    }),
    define("payload_datagrams_per_message", "payload datagrams", Unit::Number(0), |run| {
        run.cost_per_message(run.accounting.traffic.payload.datagrams)
    }),
    define("signal_datagrams_per_message", "signal datagrams", Unit::Number(0), |run| {
        run.cost_per_message(run.accounting.traffic.signals.datagrams)
    }),
    define("repair_datagrams_per_message", "repair datagrams", Unit::Number(0), |run| {
        run.cost_per_message(run.accounting.traffic.repair.datagrams)
    }),
    define("bytes_per_message", "bytes per message", Unit::Number(0), |run| {
        run.cost_per_message(run.accounting.traffic.for_messages().bytes)
    }),
    define("payload_bytes_per_message", "payload bytes", Unit::Number(0), |run| {
        run.cost_per_message(run.accounting.traffic.payload.bytes)
    }),
    define("signal_bytes_per_message", "signal bytes", Unit::Number(0), |run| {
        run.cost_per_message(run.accounting.traffic.signals.bytes)
    }),
    define("repair_bytes_per_message", "repair bytes", Unit::Number(0), |run| {
        run.cost_per_message(run.accounting.traffic.repair.bytes)
    }),
    define(IDLE_RATES[0], "idle datagrams per node per second", Unit::Number(1), |run| {
        Some(run.accounting.idle?.datagrams)
    }),
    define(IDLE_RATES[1], "idle bytes per node per second", Unit::Number(0), |run| {
        Some(run.accounting.idle?.bytes)
    }),
    define("median_time_to_100_us", "median time to 100 %", Unit::Time, |run| {
        run.median_time_to_all()
    }),
    define("total_datagrams", "total datagrams", Unit::Number(0), |run| {
        run.accounting.is_complete.then_some(run.accounting.traffic.total().datagrams as f64)
    }),
    define("queue_drops", "queue drops", Unit::Number(1), |run| {
        Some(run.accounting.queue_drops? as f64)
    }),
    define("missed_down", "missed: down", Unit::Share, |run| run.missed(Cause::Down)),
    define("missed_cut_off", "missed: cut off", Unit::Share, |run| run.missed(Cause::CutOff)),
    define("missed_lost", "missed: lost", Unit::Share, |run| run.missed(Cause::Lost)),
    define("missed_queue", "missed: dropped in a queue", Unit::Share, |run| {
        run.missed(Cause::Queue)
    }),
    define("missed_never_sent", "missed: never sent to", Unit::Share, |run| {
        run.missed(Cause::NeverSent)
    }),
    define("missed_pending", "missed: run ended first", Unit::Share, |run| {
        run.missed(Cause::Pending)
    }),
    define("first_detection_us", "first detection", Unit::Time, |run| {
        run.accounting.detection?.first.map(micros)
    }),
    define("last_detection_us", "last detection", Unit::Time, |run| {
        run.accounting.detection?.last.map(micros)
    }),
    define("false_suspicions", "false suspicions", Unit::Number(1), |run| {
        Some(run.accounting.detection?.false_suspicions as f64)
    }),
    define("false_deaths", "false deaths", Unit::Number(1), |run| {
        Some(run.accounting.detection?.false_deaths as f64)
    }),
    define("undetected_crashes", "undetected crashes", Unit::Number(1), |run| {
        Some(run.accounting.detection?.undetected_crashes as f64)
    }),
    define("off_topology_share", "delivered off the topology", Unit::Share, |run| {
        run.accounting.off_topology_share
    }),
    define("copies_announced", "copies announced", Unit::Number(1), |run| {
        Some(run.accounting.copies_announced? as f64)
    }),
];

/// What the formulas are computed from.
pub(super) struct Run<'a> {
    nodes: f64,
    spread: &'a Spread,
    messages: &'a [Message],
    counters: &'a Counters,
    load: u64,
    cost: Cost,
    last_delivery: Option<Duration>,
    accounting: &'a Accounting,
    spreading: &'a Spreading,
}

impl<'a> Run<'a> {
    pub(super) fn new(
        account: &'a Account,
        accounting: &'a Accounting,
        spreading: &'a Spreading,
    ) -> Self {
        Self {
            nodes: f64::from(account.nodes),
            spread: &account.spread,
            messages: &account.messages,
            counters: &account.counters,
            load: account.load,
            cost: Cost::of(&account.counters),
            last_delivery: account.spread.latency(1.0),
            accounting,
            spreading,
        }
    }

    /// Coverage is defined by the surviving nodes, so it is unknown if all went down.
    fn coverage(&self) -> Option<f64> {
        (!self.messages.is_empty() && !self.accounting.is_extinct).then(|| self.spread.coverage())
    }

    fn per_message(&self, sum: f64) -> Option<f64> {
        (!self.messages.is_empty()).then(|| sum / self.messages.len() as f64)
    }

    /// Like [`Run::per_message`], but unknown while the messages may cause further traffic.
    fn cost_per_message(&self, total: u64) -> Option<f64> {
        self.accounting.per_message(total, self.messages.len())
    }

    /// The mean time to this coverage in microseconds, if every message reached it.
    fn time_to(&self, fraction: f64) -> Option<f64> {
        let step = STEPS.iter().position(|step| *step == fraction)?;
        let times = self.messages.iter().map(|message| message.reached_after[step]);
        self.per_message(micros(times.sum::<Option<Duration>>()?))
    }

    /// The median time to full coverage in microseconds, if every message reached it.
    fn median_time_to_all(&self) -> Option<f64> {
        let to_all = |message: &Message| Some((*message.reached_after.last()?)?.as_nanos());
        let micros = self.messages.iter().map(|message| Some(to_all(message)? as f64 / 1e3));
        quantile(&micros.collect::<Option<Vec<f64>>>()?, 0.5, Method::Linear)
    }

    /// The number of rounds until the last delivery of a single message, if rounds are synchronous.
    ///
    /// A strategy that polls in every round begins a round at the very moment the message is sent.
    /// That round counts too, so such strategies get one more.
    fn rounds(&self) -> Option<f64> {
        let Spreading { strategy, rounds, .. } = self.spreading;
        let last = self.last_delivery.filter(|_| self.messages.len() == 1)?;
        let round = strategy.round().filter(|_| *rounds == RoundPhase::Aligned)?;

        let whole = last.as_nanos() / round.as_nanos();
        Some(whole as f64 + f64::from(u8::from(strategy.calls_at_rest())))
    }

    /// The fraction of nodes that messages missed for this cause. These fractions sum to the residue.
    fn missed(&self, cause: Cause) -> Option<f64> {
        let count = self.accounting.misses?.count(cause);
        (!self.messages.is_empty()).then(|| count as f64 / self.spread.nodes as f64)
    }
}

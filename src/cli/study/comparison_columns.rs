//! The columns of a comparison, grouped into tables that each fit a terminal.

/// One table of a comparison.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Section {
    pub(crate) title: &'static str,
    pub(crate) columns: &'static [Column],
}

/// One metric in a table.
#[derive(Debug)]
pub(crate) struct Column {
    /// The metric's name in JSON and CSV.
    pub(crate) metric: &'static str,
    pub(crate) heading: &'static str,
    /// The definition, as one sentence.
    pub(crate) meaning: &'static str,
}

const fn column(metric: &'static str, heading: &'static str, meaning: &'static str) -> Column {
    Column { metric, heading, meaning }
}

pub(crate) const DELIVERY: Section = Section { title: "Delivery", columns: REACH };
/// The same without the last column, for cases that have no rounds.
pub(crate) const DELIVERY_WITHOUT_ROUNDS: Section =
    Section { columns: REACH.split_at(REACH.len() - 1).0, ..DELIVERY };

/// The table that is shown only if a run ends at full coverage, before its whole cost is known.
pub(crate) const COST_SO_FAR: Section =
    Section { title: "Payloads sent until the run ended", columns: PAYLOADS };
pub(crate) const COST: Section =
    Section { title: "Cost per message, and idle traffic per node", columns: TOTALS };
pub(crate) const PURPOSES: Section =
    Section { title: "Datagrams and bytes per message, by purpose", columns: BY_PURPOSE };

/// The table that is shown only if a message missed a node, or a queue dropped a datagram.
pub(crate) const MISSES: Section = Section { title: "Nodes missed, by cause", columns: CAUSES };

/// The table that is shown only if a node crashed or was declared dead, or was suspected in a sweep
/// of timings.
pub(crate) const DETECTION: Section = Section { title: "Failure detection", columns: ACCUSATIONS };

const ACCUSATIONS: &[Column] = &[
    column(
        "first_detection_us",
        "first detection",
        "The time from a crash until a neighbour declares the node dead.",
    ),
    column("last_detection_us", "last detection", "The time until all its neighbours have."),
    column("false_suspicions", "false suspicions", "How often a run's live nodes were suspected."),
    column("false_deaths", "false deaths", "How often they were declared dead."),
    column(
        "undetected_crashes",
        "undetected crashes",
        "The crashes that no neighbour detected before a restart or the end of the run.",
    ),
];

const CAUSES: &[Column] = &[
    column("missed_down", "down", "The fraction of nodes missed because they were down or paused."),
    column("missed_cut_off", "cut off", "The fraction missed because of a partition."),
    column("missed_lost", "lost", "The fraction missed because the network lost a datagram."),
    column("missed_queue", "in a queue", "The fraction missed because a queue dropped a datagram."),
    column("missed_never_sent", "never sent to", "The fraction to which no node sent the message."),
    column("missed_pending", "run ended", "The fraction not yet reached when the run ended."),
    column("queue_drops", "queue drops", "The datagrams that full queues dropped in a run."),
];

const REACH: &[Column] = &[
    column("coverage", "coverage", "The fraction of nodes that received a message."),
    column("atomic_share", "all reached", "The fraction of messages that reached every node."),
    column("repaired_share", "by repair", "The fraction of deliveries with a repair on the path."),
    column("time_to_50_us", "to 50 %", "The time from sending until half of the nodes have it."),
    column("time_to_95_us", "to 95 %", "The time until 95 % of the nodes have it."),
    column("time_to_100_us", "to 100 %", "The time until all nodes have it."),
    column("last_delivery_hop", "hops", "The most links that a first copy crossed."),
    column("rounds", "rounds", "The aligned rounds until the last delivery."),
];

const REDUNDANCY: Column =
    column("relative_message_redundancy", "redundancy", "Payloads sent per delivery, minus 1.");

const PAYLOADS: &[Column] = &[
    column("with_text", "payloads", "Copies with the payload that all nodes had sent by then."),
    REDUNDANCY,
];

const TOTALS: &[Column] = &[
    column("payloads_per_node", "payloads/node", "Copies with the payload that a node sends."),
    REDUNDANCY,
    column("payload_load", "max load", "The payloads that the busiest node sends."),
    column("datagrams_per_message", "datagrams", "All datagrams that a message causes."),
    column("bytes_per_message", "bytes", "Their size, without IP and UDP headers."),
    column(
        "idle_datagrams_per_node_second",
        "idle datagrams/s",
        "The datagrams that a node sends per second while no message spreads.",
    ),
    column("idle_bytes_per_node_second", "idle B/s", "The same in bytes."),
];

const BY_PURPOSE: &[Column] = &[
    column("payload_datagrams_per_message", "payload", "Datagrams with a strategy's payload."),
    column(
        "signal_datagrams_per_message",
        "signals",
        "Datagrams with acknowledgements, empty copies, announcements and other signals.",
    ),
    column(
        "repair_datagrams_per_message",
        "repair",
        "Datagrams that find, request or resend a missing message.",
    ),
    column("payload_bytes_per_message", "payload B", "The bytes of the payload datagrams."),
    column("signal_bytes_per_message", "signals B", "The bytes of the signal datagrams."),
    column("repair_bytes_per_message", "repair B", "The bytes of the repair datagrams."),
];

/// The columns of a run that has ended by itself.
pub(crate) fn columns() -> impl Iterator<Item = &'static Column> {
    [DELIVERY, MISSES, DETECTION, COST, PURPOSES].into_iter().flat_map(|section| section.columns)
}

#[cfg(test)]
mod tests {
    use gossip_sim::analysis::run_metrics::metric;

    use super::*;

    #[test]
    fn every_column_is_a_metric_and_is_documented() {
        let docs = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/study-files.md");
        let docs = std::fs::read_to_string(docs).unwrap();
        for column in columns().chain(COST_SO_FAR.columns) {
            assert!(metric(column.metric).is_some(), "{column:?}");
            let defines =
                |line: &str| line.contains(column.metric) && line.contains(column.heading);
            assert!(docs.lines().any(defines), "{column:?}");
        }
    }
}

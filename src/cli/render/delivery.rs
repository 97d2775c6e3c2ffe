//! Formats the gaps and the storage of a network's nodes, for `status`.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_protocol::{DeliveryStatus, NodeId, Statistics};
use gossip_sim::analysis::trace::NodeState;

use super::{count, escape, nodes_text, time};
use crate::api::{DeliveryReport, NodeDelivery};
use crate::network::cluster::{Names, Observed};

/// The most nodes that are listed for one finding.
const LISTED_MAX: usize = 8;

pub(crate) fn json(
    nodes: &[Observed<DeliveryStatus>],
    statistics: &[Observed<Statistics>],
    names: &Names,
) -> DeliveryReport {
    let statistics: BTreeMap<NodeId, &Statistics> =
        statistics.iter().filter_map(|it| Some((it.node, it.answer.as_ref()?))).collect();

    let mut report = DeliveryReport::default();
    for Observed { node, state, answer } in nodes {
        match answer.clone() {
            Some(status) => {
                let gauge = |name| statistics.get(node)?.get(name);
                report.nodes.push(NodeDelivery {
                    node: *node,
                    name: names.get(node).cloned(),
                    status,
                    commit_interval_us: gauge("commit_interval_us"),
                    unsaved_age_us: gauge("unsaved_age_us"),
                });
            }
            None => report.unknown_at.extend(state.lives().then_some(node)),
        }
    }
    report
}

/// No lines if all nodes report that they are in memory and have had no gap.
pub(crate) fn text(report: &DeliveryReport, nodes: &[Observed<DeliveryStatus>]) -> String {
    let mut text = lines(report, "gaps", |NodeDelivery { status, .. }| {
        let late = match status.late_messages {
            0 => String::new(),
            late => format!(", of which {late} arrived later"),
        };
        let messages = count(status.gap_messages, "message");
        let gaps = count(status.gaps, "gap");
        (status.gaps > 0).then(|| format!("missed {messages} in {gaps}{late}"))
    });

    // Other lines already name the nodes that are silent.
    let unknown = nodes.iter().filter(|it| it.state == NodeState::Up && it.answer.is_none());
    if let unknown @ 1.. = unknown.count() as u64 {
        let unknown = count(unknown, "node");
        text += &format!("  gaps, disks   unknown at {unknown}, which did not report them\n");
    }

    let durable: Vec<NodeId> =
        report.nodes.iter().filter(|it| it.status.durable).map(|it| it.node).collect();
    text += &match durable.len() {
        0 => String::new(),
        1..=LISTED_MAX => format!("  durable       {}\n", nodes_text(&durable)),
        many => format!("  durable       {many} nodes\n"),
    };

    text += &lines(report, "commits", |node| {
        let shown = |micros| time::span(Duration::from_micros(micros));
        let interval = shown(node.commit_interval_us.filter(|micros| *micros > 0)?);
        Some(match node.unsaved_age_us? {
            0 => format!("every {interval}; all is saved"),
            age => format!("every {interval}; its oldest unsaved message is {} old", shown(age)),
        })
    });

    text + &lines(report, "disk failing", |NodeDelivery { status, .. }| {
        Some(format!("refuses new messages: {}", escape::text(status.storage_error.as_ref()?)))
    })
}

/// One line for each node that has a finding.
fn lines(
    report: &DeliveryReport,
    label: &str,
    finding: impl Fn(&NodeDelivery) -> Option<String>,
) -> String {
    let mut found = report.nodes.iter().filter_map(|it| Some((it, finding(it)?)));
    let line = |(it, finding): (&NodeDelivery, String)| {
        let name = it.name.as_ref().map_or(String::new(), |it| format!(" ({})", escape::text(it)));
        format!("  {label:<14}node {}{name} {finding}\n", it.node)
    };
    let text: String = found.by_ref().take(LISTED_MAX).map(line).collect();
    match found.count() {
        0 => text,
        more => format!("{text}  {label:<14}and {more} more, which --json lists\n"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_and_a_failing_disk_are_named_and_an_old_node_is_unknown() {
        let mut troubled = DeliveryStatus::default();
        (troubled.gaps, troubled.gap_messages, troubled.durable) = (1, 20, true);
        troubled.storage_error = Some("the disk is full".into());
        let nodes = [
            (1, NodeState::Up, Some(DeliveryStatus::default())),
            (2, NodeState::Up, Some(troubled)),
            (3, NodeState::Up, None),
            (4, NodeState::Down, None),
        ];
        let nodes =
            nodes.map(|(node, state, answer)| Observed { node: NodeId(node), state, answer });
        let answer =
            Some(Statistics::from_iter([("commit_interval_us", 0), ("unsaved_age_us", 0)]));
        let statistics = [Observed { node: NodeId(2), state: NodeState::Up, answer }];
        let report = json(&nodes, &statistics, &[(NodeId(2), "db".into())].into());
        assert_eq!((report.nodes.len(), &report.unknown_at), (2, &vec![NodeId(3)]));
        let intervals = Vec::from_iter(report.nodes.iter().map(|it| it.commit_interval_us));
        assert_eq!(intervals, [None, Some(0)]);
        let all = text(&report, &nodes);
        for part in ["node 2 (db) missed 20", "unknown at 1 node", "durable", "the disk is full"] {
            assert!(all.contains(part), "{all}");
        }
        assert_eq!(text(&json(&nodes[..1], &[], &Names::new()), &nodes[..1]), "");
    }
}

//! Names the nodes whose clocks are wrong, for `status`.

use std::time::Duration;

use gossip_protocol::{CLOCK_TOLERANCE, Statistics};

use super::{escape, time};
use crate::api::{ClockReport, WrongClock};
use crate::network::cluster::{Names, Observed};

/// The most nodes that are listed.
const LISTED_MAX: usize = 8;

pub(crate) fn json(nodes: &[Observed<Statistics>], names: &Names) -> ClockReport {
    let mut report = ClockReport::default();
    let is_far = |micros: u64| Duration::from_micros(micros) > CLOCK_TOLERANCE;
    for Observed { node, state, answer } in nodes {
        let gauges = ["clock_ahead_us", "clock_behind_us", "stamp_lead_us"];
        let [Some(ahead), Some(behind), Some(lead)] = gauges.map(|it| answer.as_ref()?.get(it))
        else {
            report.unknown_at.extend(state.lives().then_some(node));
            continue;
        };

        if is_far(ahead) || is_far(behind) {
            let offset_us = 0i64.saturating_add_unsigned(ahead).saturating_sub_unsigned(behind);
            report.wrong.push(WrongClock {
                node: *node,
                name: names.get(node).cloned(),
                offset_us,
            });
        } else if is_far(lead) {
            report.stamp_lead_us = report.stamp_lead_us.max(lead);
        }
    }
    report
}

/// No lines unless a node reports a wrong clock, or stamps that are ahead of a right one.
pub(crate) fn text(report: &ClockReport) -> String {
    let span = |micros| time::span(Duration::from_micros(micros));
    let line = |WrongClock { node, name, offset_us }: &WrongClock| {
        let name = name.as_ref().map_or(String::new(), |it| format!(" ({})", escape::text(it)));
        let side = if *offset_us > 0 { "ahead of" } else { "behind" };
        let by = span(offset_us.unsigned_abs());
        format!("  clock         node {node}{name} is {by} {side} its neighbours\n")
    };

    let mut text: String = report.wrong.iter().take(LISTED_MAX).map(line).collect();
    if let more @ 1.. = report.wrong.len().saturating_sub(LISTED_MAX) {
        text += &format!("  clock         and {more} more, which --json lists\n");
    }
    if report.stamp_lead_us > 0 {
        let by = span(report.stamp_lead_us);
        text += &format!("  stamps        {by} ahead, because a sender's clock is or was\n");
    }
    text
}

#[cfg(test)]
mod tests {
    use gossip_protocol::NodeId;
    use gossip_sim::analysis::trace::NodeState;
    use serde_json::json;

    use super::{json as report, *};

    #[test]
    fn names_wrong_clocks_only() {
        let gauges = |behind, lead| {
            let all = [("clock_ahead_us", 0), ("clock_behind_us", behind), ("stamp_lead_us", lead)];
            Some(Statistics::from_iter(all))
        };
        let answers = [gauges(900, 0), gauges(5_000_000, 9_000_000), gauges(0, 4_000_000), None];
        let observed =
            |(node, answer)| Observed { node: NodeId(node), state: NodeState::Up, answer };
        let nodes: Vec<_> = (1..).zip(answers).map(observed).collect();
        let all = report(&nodes, &[(NodeId(2), "db".into())].into());
        let wrong = json!([{ "node": 2, "name": "db", "offset_us": -5_000_000 }]);
        let expected = json!({ "wrong": wrong, "stamp_lead_us": 4_000_000, "unknown_at": [4] });
        assert_eq!(json!(all), expected);
        assert!(text(&all).contains("node 2 (db)"));
        assert_eq!(text(&report(&nodes[..1], &Names::new())), "");
    }
}

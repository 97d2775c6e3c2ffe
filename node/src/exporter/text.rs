//! A node's statistics in the Prometheus text format.

use gossip_protocol::{NodeId, Statistics};
use prometheus_client::encoding::prometheus_text::encode;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;

/// Returns one series per statistic, each with the node's number as a label.
pub(super) fn text(node: NodeId, statistics: &Statistics) -> String {
    let label = ("node".into(), node.to_string().into());
    let mut registry = Registry::with_prefix_and_labels("gossip", [label].into_iter());

    for (statistic, value) in statistics.iter() {
        let name = series_name(statistic.name());
        let help = statistic.help();
        // The registry adds the full stop, and `_total` to the name of a counter.
        let help = help.trim_end_matches('.');
        let seconds = statistic.name().ends_with("_us").then(|| value as f64 / 1e6);
        match (statistic.is_counter(), seconds) {
            (true, None) => registry.register(name, help, ConstCounter::new(value)),
            (true, Some(seconds)) => registry.register(name, help, ConstCounter::new(seconds)),
            (false, None) => registry.register(name, help, ConstGauge::new(value)),
            (false, Some(seconds)) => registry.register(name, help, ConstGauge::new(seconds)),
        }
    }

    let mut text = String::new();
    encode(&mut text, &registry).expect("writing to a string cannot fail");
    text
}

/// Prometheus wants a base unit at the end of a name: `bytes_sent` becomes `sent_bytes`.
fn series_name(statistic: &str) -> String {
    if let Some(time) = statistic.strip_suffix("_us") {
        return format!("{time}_seconds");
    }
    if let Some(rest) = statistic.strip_prefix("chunk_bytes_") {
        return format!("chunk_{rest}_bytes");
    }
    statistic.replace("bytes_sent", "sent_bytes").replace("bytes_received", "received_bytes")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exports_every_statistic() {
        // Give each statistic a different value, so that a mix-up is detected.
        let statistics: Statistics = Statistics::declared().map(|it| it.name()).zip(1..).collect();
        let text = text(NodeId(7), &statistics);
        for (statistic, value) in statistics.iter() {
            let suffix = if statistic.is_counter() { "_total" } else { "" };
            let series = format!("gossip_{}{suffix}", series_name(statistic.name()));
            let scale = if statistic.name().ends_with("_us") { 1e6 } else { 1.0 };
            let sample = format!("{series}{{node=\"7\"}} ");
            let found = text.lines().find_map(|line| line.strip_prefix(&sample)?.parse().ok());
            assert_eq!(found, Some(value as f64 / scale), "{series}");
            assert!(text.contains(&format!("# HELP {series} {}\n", statistic.help())), "{series}");
        }
    }
}

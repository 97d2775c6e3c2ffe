//! A node's statistics in the Prometheus text format.

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use gossip_protocol::{NodeId, Statistics};
use prometheus_client::encoding::prometheus_text::encode;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::Registry;

use crate::consumers::ConsumerInfo;

/// Returns one series per statistic, each with the node's number as a label.
pub(super) fn text(node: NodeId, statistics: &Statistics) -> String {
    let mut registry = registry(node);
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

    encoded(&registry)
}

/// Returns the series of named consumers. A lag that is unknown has none.
pub(super) fn consumers(node: NodeId, consumers: &[(ConsumerInfo, Option<Duration>)]) -> String {
    if consumers.is_empty() {
        return String::new();
    }

    let [lags, workers] =
        [(); 2].map(|()| Family::<[(&str, String); 1], Gauge<f64, AtomicU64>>::default());
    for (consumer, lag) in consumers {
        let labels = [("consumer", consumer.name.clone())];
        workers.get_or_create(&labels).set(consumer.workers.len() as f64);
        if let Some(lag) = lag {
            lags.get_or_create(&labels).set(lag.as_secs_f64());
        }
    }

    let mut registry = registry(node);
    registry.register(
        "consumer_lag_seconds",
        "Age of the oldest message that a consumer has yet to handle",
        lags,
    );
    registry.register(
        "consumer_workers",
        "Workers of a consumer on all nodes, whether active or not",
        workers,
    );
    encoded(&registry)
}

fn registry(node: NodeId) -> Registry {
    let label = ("node".into(), node.to_string().into());
    Registry::with_prefix_and_labels("gossip", [label].into_iter())
}

fn encoded(registry: &Registry) -> String {
    let mut text = String::new();
    encode(&mut text, registry).expect("writing to a string cannot fail");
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
    fn a_name_stays_text_and_an_unknown_lag_has_no_series() {
        let consumer = |name: &str| ConsumerInfo {
            name: name.into(),
            topics: crate::Topics::All,
            workers: Vec::new(),
            lag: None,
        };
        let known = (consumer(r#"a"} 1\"#), Some(Duration::from_millis(1_500)));
        let text = consumers(NodeId(7), &[known, (consumer("unknown"), None)]);

        let lags = text.lines().filter(|line| line.starts_with("gossip_consumer_lag_seconds"));
        let expected = r#"gossip_consumer_lag_seconds{node="7",consumer="a\"} 1\\"} 1.5"#;
        assert_eq!(Vec::from_iter(lags), [expected]);
    }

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

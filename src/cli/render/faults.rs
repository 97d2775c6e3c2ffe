//! Faults, as `list-faults` and `show-network` show them.

use std::time::Duration;

use gossip_protocol::{Effect, FaultRule};

use super::time::{exact, micros};
use crate::api;
use crate::network::Fault;

/// Formats faults as numbered lines.
pub(crate) fn list(faults: &[Fault]) -> String {
    let line = |(index, fault)| format!("{}  {}\n", index + 1, one(fault));
    faults.iter().enumerate().map(line).collect()
}

/// `from 1-8 to 9-16,20: 20% lost, 50ms delay`, or `partition: 1-8 | 9-16`.
pub(crate) fn one(fault: &Fault) -> String {
    match fault {
        Fault::Effect(FaultRule { from, to, effect }) => {
            format!("from {} to {}: {}", ranges(from), ranges(to), effect_text(effect))
        }
        Fault::Partition(groups) => {
            let groups: Vec<String> = groups.iter().map(|group| ranges(group)).collect();
            format!("partition: {}", groups.join(" | "))
        }
    }
}

/// Formats an effect as `20% lost, 50ms delay`, or as an empty string if it does nothing.
pub(crate) fn effect_text(effect: &Effect) -> String {
    let fraction = |fraction: f64, word: &str| {
        (fraction > 0.0).then(|| format!("{} {word}", percent(fraction)))
    };
    let span = |before: &str, span: Duration, after: &str| {
        (!span.is_zero()).then(|| format!("{before}{}{after}", exact(span)))
    };
    let parts = [
        fraction(effect.loss, "lost"),
        span("", effect.delay, " delay"),
        span("up to ", effect.jitter, " jitter"),
        fraction(effect.duplicate, "duplicated"),
        fraction(effect.reorder, "reordered"),
        fraction(effect.corrupt, "corrupted"),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

/// `20%`, `0.5%`.
pub(crate) fn percent(fraction: f64) -> String {
    let rounded = format!("{:.4}", fraction * 100.0);
    format!("{}%", rounded.trim_end_matches('0').trim_end_matches('.'))
}

/// Formats ranges as `1-8,12`. An empty list means all nodes.
pub(crate) fn ranges(ranges: &[(u32, u32)]) -> String {
    ranges_or(ranges, "all")
}

/// Like [`ranges`], but returns `none` for an empty list.
pub(crate) fn ranges_or(ranges: &[(u32, u32)], none: &str) -> String {
    let one = |(first, last): &(u32, u32)| match first == last {
        true => first.to_string(),
        false => format!("{first}-{last}"),
    };
    match ranges {
        [] => none.into(),
        ranges => ranges.iter().map(one).collect::<Vec<_>>().join(","),
    }
}

/// Converts faults to JSON: probabilities as fractions, durations in microseconds, and nodes as
/// inclusive ranges, or null for all nodes.
pub(crate) fn json(faults: &[Fault]) -> Vec<api::Fault> {
    faults.iter().map(one_json).collect()
}

/// Converts one fault to JSON.
pub(crate) fn one_json(fault: &Fault) -> api::Fault {
    let some = |ranges: &Vec<(u32, u32)>| (!ranges.is_empty()).then(|| ranges.clone());
    match fault {
        Fault::Effect(FaultRule { from, to, effect }) => api::Fault::Effect {
            senders: some(from),
            receivers: some(to),
            loss: effect.loss,
            delay_us: micros(effect.delay),
            jitter_us: micros(effect.jitter),
            duplicate: effect.duplicate,
            reorder: effect.reorder,
            corrupt: effect.corrupt,
        },
        Fault::Partition(groups) => api::Fault::Partition { groups: groups.clone() },
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn formats_faults() {
        let effect = Effect {
            loss: 0.2,
            delay: Duration::from_millis(50),
            jitter: Duration::from_micros(200),
            duplicate: 0.07,
            reorder: 0.005,
            corrupt: 1.0,
            bandwidth: None,
        };
        let rule = FaultRule { from: vec![(1, 8)], to: vec![(9, 16), (20, 20)], effect };
        let loss = Effect { loss: 0.3, ..Effect::default() };
        let plain = FaultRule { from: vec![], to: vec![], effect: loss };
        let faults = [
            Fault::Effect(rule),
            Fault::Effect(plain),
            Fault::Partition(vec![vec![(1, 4), (9, 9)], vec![(5, 8)]]),
        ];
        assert_eq!(
            list(&faults),
            "1  from 1-8 to 9-16,20: 20% lost, 50ms delay, up to 200us jitter, 7% duplicated, \
             0.5% reordered, 100% corrupted\n\
             2  from all to all: 30% lost\n\
             3  partition: 1-4,9 | 5-8\n"
        );
        let document = json!(json(&faults));
        assert_eq!(document[0]["delay_us"], 50_000);
        assert_eq!(document[0]["receivers"], json!([[9, 16], [20, 20]]));
        assert_eq!(document[1]["senders"], Value::Null);
        assert_eq!(document[1]["loss"], 0.3);
        assert_eq!(
            document[2],
            json!({ "kind": "partition", "groups": [[[1, 4], [9, 9]], [[5, 8]]] })
        );
    }
}

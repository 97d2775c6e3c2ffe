//! `--limit` and `--timing` as release d697a66 accepted them: former names and lower minimums.

use std::time::Duration;

use gossip_protocol::{ConfigError, Limits, Timing};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// The option, a former name, and its successor if it has one.
const FORMER_NAMES: [(&str, &str, Option<&str>); 7] = [
    ("limit", "unsettled-max", Some("in-flight-max")),
    ("timing", "settle-timeout-min", Some("ack-timeout-min")),
    ("timing", "settle-timeout-max", Some("ack-timeout-max")),
    ("timing", "settle-time-initial", Some("ack-timeout-initial")),
    ("timing", "settle-retry-max", Some("ack-retry-max")),
    ("timing", "settle-retry-min", None),
    ("timing", "want-timeout", None),
];

/// The shortest interval that the protocol accepts.
const INTERVAL_MIN: Duration = Duration::from_millis(1);

/// Rewrites the `NAME=VALUE` arguments of `--option` to current names.
pub(crate) fn rename(option: &str, changes: &[String], warn: fn(&str)) -> Vec<String> {
    let mut renamed = Vec::new();
    for change in changes {
        let (name, value) = change.split_once('=').unwrap_or_default();
        let name = name.replace('_', "-");
        match FORMER_NAMES.iter().find(|former| (former.0, former.1) == (option, &name)) {
            None => renamed.push(change.clone()),
            Some((.., None)) => {
                warn(&format!("--{option} {name} is ignored: this timeout now follows the RTT"));
            }
            Some((.., Some(successor))) => {
                if name == "settle-timeout-min" {
                    // The default maximum was higher, and the minimum may rely on that. It goes
                    // first, so that an explicit maximum overrides it.
                    renamed.insert(0, "ack-timeout-max=10s".to_owned());
                }
                renamed.push(format!("{successor}={value}"));
            }
        }
    }
    renamed
}

/// Raises every limit that is below its minimum for a network of `nodes` nodes.
pub(crate) fn raise_limits(mut limits: Limits, nodes: u32, warn: fn(&str)) -> Limits {
    while let Err(ConfigError::TooSmall { limit, value, least, .. }) = limits.validate_for(nodes) {
        let name = limit.replace('_', "-");
        warn(&format!("--limit {name}={value} is below the minimum; using {least}"));
        limits = with_field(&limits, limit, json!(least));
    }
    limits
}

/// Raises every interval that is below the minimum.
pub(crate) fn raise_intervals(mut timing: Timing, warn: fn(&str)) -> Timing {
    while let Err(ConfigError::TooShort { interval, value }) = timing.validate()
        && value < INTERVAL_MIN
    {
        let name = interval.replace('_', "-");
        warn(&format!("--timing {name}={value:?} is below the minimum; using {INTERVAL_MIN:?}"));
        timing = with_field(&timing, interval, json!(INTERVAL_MIN));
    }
    timing
}

fn with_field<T: Serialize + DeserializeOwned>(settings: &T, name: &str, value: Value) -> T {
    let mut fields = json!(settings);
    fields[name] = value;
    serde_json::from_value(fields).expect("a field's minimum has the field's type")
}

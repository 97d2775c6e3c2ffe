//! The [`NodeOptions`] that users can set, with their syntax.
//!
//! Each row of [`KEYS`] is a flag of `run-node`, `start-network` and `simulate`, a `GOSSIP_*`
//! variable and a key of experiment files.

use std::time::Duration;

use gossip_protocol::members::MEMBERS_MAX;
use gossip_protocol::{BATCH_MAX, NodeOptions, SlowPeers, parse_duration};

use super::value::{self, ValueError};

/// One option.
pub(crate) struct Key {
    /// The name of its field, with hyphens.
    pub(crate) name: &'static str,
    pub(crate) value_name: &'static str,
    pub(crate) help: &'static str,
    /// Parses a value and stores it.
    pub(crate) set: fn(&mut NodeOptions, &str) -> Result<(), ValueError>,
}

pub(crate) const KEYS: &[Key] = &[
    Key {
        name: "slow-peers",
        value_name: "wait|skip",
        help: "If a neighbour is about to fall out of retention, hold senders until it catches \
               up (wait) or let it miss messages (skip) [default: wait]",
        set: |options, text| {
            let policies = [("wait", SlowPeers::Wait), ("skip", SlowPeers::Skip)];
            value::keyword(text, &policies).map(|policy| options.slow_peers = policy)
        },
    },
    Key {
        name: "batch",
        value_name: "TIME",
        help: "Hold short messages this long on each link, so that they share datagrams; at most \
               1s [default: off]",
        set: |options, text| batch(text).map(|time| options.batch = time),
    },
    Key {
        name: "gap-timeout",
        value_name: "TIME",
        help: "How long to wait for a message that no node can supply before reporting a gap \
               [default: 5s]",
        set: |options, text| positive(text).map(|time| options.gap_timeout = time),
    },
    Key {
        name: "retention-age",
        value_name: "TIME",
        help: "Evict messages this long after they were sent, such as 24h [default: only at the \
               limits]",
        set: |options, text| positive(text).map(|time| options.retention_age = Some(time)),
    },
    Key {
        name: "member-table",
        value_name: "on|off",
        help: "Keep a table of all members and their tags on each node [default: on for run-node \
               and with --join, otherwise off]",
        set: |options, text| {
            let states = [("on", true), ("off", false)];
            value::keyword(text, &states).map(|is_on| options.member_table = Some(is_on))
        },
    },
    Key {
        name: "min-members",
        value_name: "N",
        help: "Count a node as cut off while it sees fewer live members, itself included; at most \
               20000, and needs the member table [default: 1]",
        set: |options, text| {
            value::integer(text, 1..=MEMBERS_MAX as u64).map(|it| options.min_members = it as usize)
        },
    },
    Key {
        name: "partition-wait",
        value_name: "TIME|off",
        help: "How long to wait for a missing message if several members became unreachable \
               together; at most 24h. Turn it off for a cache [default: 60 gap timeouts]",
        set: |options, text| {
            let time = time_or_off(text, NodeOptions::PARTITION_WAIT_MAX, "24h")?;
            options.partition_wait = Some(time);
            Ok(())
        },
    },
];

/// Whether `min-members` is set, but there is no member table in which to count them.
pub(crate) fn lacks_table(options: &NodeOptions, is_on_by_default: bool) -> bool {
    options.min_members > 1 && !options.member_table.unwrap_or(is_on_by_default)
}

fn batch(text: &str) -> Result<Duration, ValueError> {
    time_or_off(text, BATCH_MAX, "1s")
}

/// Only `run-node` has this option, because no other node has a data directory.
pub(crate) fn commit_interval(text: &str) -> Result<Duration, ValueError> {
    time_or_off(text, NodeOptions::COMMIT_INTERVAL_MAX, "1min")
}

/// Parses a time of up to `max`, which errors call `max_text`. `0` and `off` mean zero.
fn time_or_off(text: &str, max: Duration, max_text: &'static str) -> Result<Duration, ValueError> {
    match parse_duration(text) {
        Ok(time) if time > max => Err(ValueError::TooLarge(max_text)),
        Ok(time) => Ok(time),
        Err(_) if matches!(text, "0" | "off") => Ok(Duration::ZERO),
        Err(_) => Err(ValueError::DurationOrOff),
    }
}

/// Parses a duration above zero.
pub(crate) fn positive(text: &str) -> Result<Duration, ValueError> {
    parse_duration(text).ok().filter(|time| !time.is_zero()).ok_or(ValueError::PositiveDuration)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::experiment::overrides::{changed, fields};

    #[test]
    fn every_option_has_a_key() {
        let fields = fields(&NodeOptions::default());
        // `--non-relaying`, `--timing` and a flag of `run-node` set these.
        let without_key = ["relaying", "discovery_time", "commit_interval"];
        let names = fields.keys().filter(|name| !without_key.contains(&name.as_str()));
        let names: Vec<_> = names.map(|name| name.replace('_', "-")).collect();
        assert_eq!(names, KEYS.iter().map(|key| key.name).collect::<Vec<_>>());
    }

    #[test]
    fn batch_time_is_bounded() {
        assert_eq!(["0", "0ms", "off"].map(|it| batch(it).unwrap()), [Duration::ZERO; 3]);
        assert_eq!(batch("1s").unwrap(), BATCH_MAX);
        assert!(batch("1001ms").is_err() && batch("100").is_err());
    }

    proptest! {
        #[test]
        fn a_key_sets_only_its_field(text in "skip|on|off|[0-9.]{1,5}(us|ms|s|d)?|.{0,8}") {
            for key in KEYS {
                let mut options = NodeOptions::default();
                let is_valid = (key.set)(&mut options, &text).is_ok();
                let is_own = |name: &String| is_valid && name.replace('_', "-") == key.name;
                prop_assert!(changed(&options).keys().all(is_own));
                prop_assert!(options.batch <= BATCH_MAX && !options.gap_timeout.is_zero());
            }
        }
    }
}

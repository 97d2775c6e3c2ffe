//! The [`NodeOptions`] that users can set.
//!
//! A row of [`KEYS`] declares an option's name, syntax, bound and help. It becomes a flag, a
//! `GOSSIP_*` variable, a key of experiment files and a row in the manual's table of options.

use std::time::Duration;

use gossip_protocol::members::MEMBERS_MAX;
use gossip_protocol::{BATCH_MAX, NodeOptions, SlowPeers};

use super::value::{self, ValueError};

/// One option.
pub(crate) struct Key {
    /// The name of its field, with hyphens.
    pub(crate) name: &'static str,
    /// Whether it needs a data directory, which only the node of `run-node` can have.
    pub(crate) needs_disk: bool,
    meaning: &'static str,
    /// Further sentences, which `-h` leaves out.
    details: &'static [&'static str],
    /// The default, as a value or in words.
    default: &'static str,
    syntax: Syntax,
}

/// The values that an option takes, and where it stores them.
enum Syntax {
    /// One of two words. `set` is told whether it was the first.
    Either { words: [&'static str; 2], set: fn(&mut NodeOptions, bool) },
    /// An integer from 1 to `max`.
    Count { max: usize, set: fn(&mut NodeOptions, usize) },
    /// A duration above zero.
    Time { set: fn(&mut NodeOptions, Duration) },
    /// A duration of at most `max`, or `off` for zero.
    TimeOrOff { max: Duration, set: fn(&mut NodeOptions, Duration) },
}

pub(crate) const KEYS: &[Key] = &[
    Key {
        name: "slow-peers",
        needs_disk: false,
        meaning: "Whether senders wait for a node that would miss messages",
        details: &["That node may be slow, or out of reach of a sender that is cut off"],
        default: "wait",
        syntax: Syntax::Either {
            words: ["wait", "skip"],
            set: |options, waits| {
                options.slow_peers = if waits { SlowPeers::Wait } else { SlowPeers::Skip };
            },
        },
    },
    Key {
        name: "batch",
        needs_disk: false,
        meaning: "Hold short messages this long on each link, so that they share datagrams",
        details: &[],
        default: "off",
        syntax: Syntax::TimeOrOff { max: BATCH_MAX, set: |options, time| options.batch = time },
    },
    Key {
        name: "gap-timeout",
        needs_disk: false,
        meaning: "How long to wait for a message that no node can supply before reporting a gap",
        details: &["Keep it above the RTT across the cluster"],
        default: "5s",
        syntax: Syntax::Time { set: |options, time| options.gap_timeout = time },
    },
    Key {
        name: "retention-age",
        needs_disk: false,
        meaning: "Evict messages this long after they were sent",
        details: &[],
        default: "no age limit",
        syntax: Syntax::Time { set: |options, time| options.retention_age = Some(time) },
    },
    Key {
        name: "member-table",
        needs_disk: false,
        meaning: "Keep a table of all members and their tags on each node",
        details: &[],
        default: "on for run-node and with --join, otherwise off",
        syntax: Syntax::Either {
            words: ["on", "off"],
            set: |options, is_on| options.member_table = Some(is_on),
        },
    },
    Key {
        name: "min-members",
        needs_disk: false,
        meaning: "With fewer live members, a node counts as cut off",
        details: &["The node itself is one of them"],
        default: "1",
        syntax: Syntax::Count {
            max: MEMBERS_MAX,
            set: |options, count| options.min_members = count,
        },
    },
    Key {
        name: "partition-wait",
        needs_disk: false,
        meaning: "How long to wait for a missing message while a member that may hold it \
                  is unreachable",
        details: &["The default is 60 times the gap timeout", "Turn it off for a cache"],
        default: "5 minutes",
        syntax: Syntax::TimeOrOff {
            max: NodeOptions::PARTITION_WAIT_MAX,
            set: |options, time| options.partition_wait = Some(time),
        },
    },
    Key {
        name: "commit-interval",
        needs_disk: true,
        meaning: "Write to --data-dir at this interval instead of before each send returns",
        details: &[
            "A message is then lost if all nodes that hold it crash before their next write",
        ],
        default: "off",
        syntax: Syntax::TimeOrOff {
            max: NodeOptions::COMMIT_INTERVAL_MAX,
            set: |options, time| options.commit_interval = time,
        },
    },
];

impl Key {
    /// Parses a value and stores it.
    pub(crate) fn set(&self, options: &mut NodeOptions, text: &str) -> Result<(), ValueError> {
        match self.syntax {
            Syntax::Either { words: [first, second], set } => {
                set(options, value::keyword(text, &[(first, true), (second, false)])?);
            }
            Syntax::Count { max, set } => {
                set(options, value::integer(text, 1..=max as u64)? as usize)
            }
            Syntax::Time { set } => set(options, value::positive_time(text)?),
            Syntax::TimeOrOff { max, set } => set(options, value::time_or_off(text, max)?),
        }
        Ok(())
    }

    /// The placeholder for its value, such as `TIME|off`.
    pub(crate) fn value_name(&self) -> String {
        match self.syntax {
            Syntax::Either { words, .. } => words.join("|"),
            Syntax::Count { .. } => "N".into(),
            Syntax::Time { .. } => "TIME".into(),
            Syntax::TimeOrOff { .. } => "TIME|off".into(),
        }
    }

    /// Its meaning and default.
    pub(crate) fn summary(&self) -> String {
        format!("{} [default: {}]", self.meaning, self.default)
    }

    /// Its meaning, details, bound and default.
    pub(crate) fn help(&self) -> String {
        let bound = match self.syntax {
            Syntax::Either { .. } | Syntax::Time { .. } => String::new(),
            Syntax::Count { max, .. } => format!(". At most {max}"),
            Syntax::TimeOrOff { max, .. } => format!(". At most {}", value::whole_duration(max)),
        };
        let sentences = [&[self.meaning], self.details].concat().join(". ");
        format!("{sentences}{bound} [default: {}]", self.default)
    }
}

/// The options of a node that has no data directory, such as a simulated one.
pub(crate) fn without_disk() -> impl Iterator<Item = &'static Key> {
    KEYS.iter().filter(|key| !key.needs_disk)
}

/// Whether `min-members` is set, but there is no member table in which to count them.
pub(crate) fn lacks_table(options: &NodeOptions, is_on_by_default: bool) -> bool {
    options.min_members > 1 && !options.member_table.unwrap_or(is_on_by_default)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::settings::overrides::{changed, fields};

    fn parsed(name: &str, text: &str) -> Option<NodeOptions> {
        let mut options = NodeOptions::default();
        let key = KEYS.iter().find(|key| key.name == name).unwrap();
        key.set(&mut options, text).ok().map(|()| options)
    }

    #[test]
    fn every_option_has_a_key() {
        let fields = fields(&NodeOptions::default());
        // `--non-relaying` and `--timing` set these.
        let without_key = ["relaying", "discovery_time"];
        let names = fields.keys().filter(|name| !without_key.contains(&name.as_str()));
        let names: Vec<_> = names.map(|name| name.replace('_', "-")).collect();
        assert_eq!(names, KEYS.iter().map(|key| key.name).collect::<Vec<_>>());
    }

    #[test]
    fn a_stated_default_is_the_real_one() {
        let stated: Vec<_> = KEYS.iter().filter_map(|key| parsed(key.name, key.default)).collect();
        assert!(!stated.is_empty());
        assert!(stated.iter().all(|options| *options == NodeOptions::default()), "{stated:?}");
    }

    #[test]
    fn batch_time_is_bounded() {
        let batch = |text| parsed("batch", text).map(|options| options.batch);
        assert_eq!(["0", "0ms", "off"].map(batch), [Some(Duration::ZERO); 3]);
        assert_eq!(["1s", "1001ms", "100"].map(batch), [Some(BATCH_MAX), None, None]);
    }

    proptest! {
        #[test]
        fn a_key_sets_only_its_field(text in "skip|on|off|[0-9.]{1,5}(us|ms|s|d)?|.{0,8}") {
            for key in KEYS {
                let mut options = NodeOptions::default();
                let is_valid = key.set(&mut options, &text).is_ok();
                let is_own = |name: &String| is_valid && name.replace('_', "-") == key.name;
                prop_assert!(changed(&options).keys().all(is_own));
                prop_assert!(options.batch <= BATCH_MAX && !options.gap_timeout.is_zero());
            }
        }
    }
}

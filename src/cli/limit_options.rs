//! `--limit NAME=VALUE` and `--timing NAME=VALUE`, which override a node's limits and timings.

use std::time::Duration;

use gossip_protocol::{ConfigError, Limits, NodeOptions, PartnerChoice, Timing};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::cli::args::strategy_options;
use crate::cli::render::time::exact;
use crate::cli::{Error, output};
use crate::network::Settings;
use crate::settings::overrides::{self, LimitsError, Timings, fields};
use crate::settings::value::ValueError;

/// The shortest interval that the protocol accepts.
const INTERVAL_MIN: Duration = Duration::from_millis(1);

/// The options that override a node's limits and timings.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct Changes {
    /// Change a limit; can be repeated (see `gossip help limits`)
    #[arg(long = "limit", value_name = "NAME=VALUE")]
    limits: Vec<String>,
    /// Change a timing; can be repeated (see `gossip help limits`)
    #[arg(long = "timing", value_name = "NAME=TIME")]
    timing: Vec<String>,
    #[command(flatten)]
    pub(crate) spreading: strategy_options::Choice,
}

/// A limit or timing: its field, the counter of how often it was hit (or nothing), and its meaning.
/// The tables of `docs/reference/limits.md` are generated from these rows.
type Row = (&'static str, &'static str, &'static str);

/// The limits that the guides advise changing.
const LIMITS: &[Row] = &[
    (
        "messages_max",
        "limit_messages_evicted",
        "Messages stored; the oldest are evicted. At least 16 per node, up to the default",
    ),
    (
        "retained_bytes_max",
        "limit_bytes_evicted",
        "Bytes of stored messages; the oldest are evicted. At least 16 medium messages, and \
         three per node, up to the default",
    ),
    (
        "text_bytes_max",
        "limit_text_refused",
        "Bytes in a message, at most 16 MiB; a longer one is refused",
    ),
    (
        "id_ranges_max",
        "limit_ranges_refused",
        "Senders remembered, and holes in their ids; the oldest are forgotten. Keep it far \
         above the number of nodes. Nodes use messages-max if that is higher",
    ),
    (
        "packed_datagram_bytes_max",
        "",
        "Bytes up to which frames share a datagram on loopback, at most 65,507",
    ),
];

/// The timings that the guides advise changing.
const TIMINGS: &[Row] = &[
    (
        "suspect_after",
        "",
        "Silence after which a neighbour is suspected and pinged. Keep it above \
         summary-interval-max. Raising it also raises the gap timeout",
    ),
    ("probes", "", "Unanswered pings after which a suspected neighbour is declared dead"),
    (
        "discovery_time",
        "",
        "How long a new cluster waits for running members to find it, at most 1h",
    ),
];

const TUNING_LIMITS: &[Row] = &[
    (
        "short_text_bytes_max",
        "",
        "Longest payload that is sent whole over every link, at most 60,000",
    ),
    (
        "in_flight_max",
        "limit_in_flight_held_up",
        "Unacknowledged messages per neighbour, and eight times as many in a fast stream that nobody has to relay; senders then wait",
    ),
    (
        "path_nodes_max",
        "limit_paths_cut",
        "Nodes recorded per path; a longer path loses its middle",
    ),
    ("paths_max", "limit_paths_dropped", "Paths stored per message; further ones are dropped"),
    ("neighbours_max", "limit_neighbours_refused", "Neighbours; further links are refused"),
    ("sample_max", "", "Random addresses kept for reconnecting; new ones replace old ones"),
    ("wanted_per_peer_max", "", "Missing messages requested from one peer at once; the rest wait"),
    (
        "repair_reply_bytes_max",
        "",
        "Bytes sent at once in reply to a strategy's request; repair sends the rest",
    ),
    (
        "repair_replies_max",
        "limit_repair_replies_cut",
        "Requested messages queued for sending; the peer asks again for the rest",
    ),
    (
        "contacts_max",
        "limit_contacts_dropped",
        "Known peers that are not neighbours; the least useful are forgotten",
    ),
    (
        "delayed_datagrams_max",
        "limit_delayed_dropped",
        "Datagrams held by injected delays; further ones are dropped",
    ),
    (
        "aggregations_max",
        "limit_aggregations_refused",
        "Concurrent aggregations; further ones are refused",
    ),
    (
        "control_connections_max",
        "limit_connections_refused",
        "Connections from commands; further ones retry, then fail",
    ),
];

const TUNING_TIMINGS: &[Row] = &[
    ("summary_interval_min", "", "Shortest interval between heartbeats"),
    ("summary_interval_max", "", "Longest interval between heartbeats, reached when idle"),
    ("recent_window", "", "How long heartbeats list a new message by its id"),
    ("ack_timeout_min", "", "Least margin for a late acknowledgement"),
    ("ack_timeout_max", "", "Longest wait for an acknowledgement before asking for it"),
    ("ack_timeout_initial", "", "Wait for the first acknowledgements"),
    ("ack_retry_max", "", "Longest interval between requests for an acknowledgement"),
    ("listing_timeout", "", "Wait for the reply to a list of message ids"),
    ("probe_interval", "", "Interval between pings of a suspected neighbour"),
    ("first_contact_timeout", "", "Wait for a new neighbour's first datagram"),
    ("stand_in_timeout", "", "Wait for a node that was asked to replace a dead neighbour"),
    ("unlinked_memory", "", "How long a dropped link stays down"),
    ("leave_timeout", "", "How long a leaving node waits for acknowledgements"),
    ("late_tick", "", "Delay after which a node assumes that it was itself paused"),
    ("dead_probe_interval_min", "", "Shortest interval between pings of a dead peer"),
    ("dead_probe_interval_max", "", "Longest interval between pings of a dead peer"),
    ("shuffle_interval", "", "Interval between address exchanges with a random node"),
];

impl Changes {
    /// Returns the defaults with the overrides applied, validated for a network of `nodes` nodes.
    pub(crate) fn settings(&self, nodes: u32, partners: PartnerChoice) -> Result<Settings, Error> {
        let limits = self.limits(nodes)?;
        let timing = self.timing()?;
        Ok(Settings { limits, timing, spreading: self.spreading.given(partners), metrics: None })
    }

    fn limits(&self, nodes: u32) -> Result<Limits, Error> {
        let limits: Limits = changed("limit", Limits::default(), &self.limits)?;
        let limits = raise_limits(limits, nodes);
        overrides::check_limits(&limits, nodes)?;
        Ok(limits)
    }

    fn timing(&self) -> Result<Timing, Error> {
        let mut timings = changed("timing", Timings::default(), &self.timing)?;
        timings.timing = raise_intervals(timings.timing);
        timings.validate().map_err(|error| contradiction(&error))?;
        Ok(timings.timing)
    }

    /// Adds the timings that are node options.
    pub(crate) fn node_options(&self, flags: &NodeOptions) -> Result<NodeOptions, Error> {
        let mut options = flags.clone();
        options.discovery_time =
            changed("timing", Timings::default(), &self.timing)?.discovery_time;
        Ok(options)
    }
}

/// Raises every limit that is below its minimum for a network of `nodes` nodes, with a warning.
fn raise_limits(mut limits: Limits, nodes: u32) -> Limits {
    while let Err(ConfigError::TooSmall { limit, value, least, .. }) = limits.validate_for(nodes) {
        let name = kebab_case(limit);
        output::warn(&format!("--limit {name}={value} is below the minimum; using {least}"));
        limits = with_field(&limits, limit, json!(least));
    }
    limits
}

/// Raises every interval that is below the minimum, with a warning.
fn raise_intervals(mut timing: Timing) -> Timing {
    while let Err(ConfigError::TooShort { interval, value }) = timing.validate()
        && value < INTERVAL_MIN
    {
        let name = kebab_case(interval);
        output::warn(&format!(
            "--timing {name}={value:?} is below the minimum; using {INTERVAL_MIN:?}"
        ));
        timing = with_field(&timing, interval, json!(INTERVAL_MIN));
    }
    timing
}

fn with_field<T: Serialize + DeserializeOwned>(settings: &T, name: &str, value: Value) -> T {
    let mut fields = json!(settings);
    fields[name] = value;
    serde_json::from_value(fields).expect("a field's minimum has the field's type")
}

impl From<LimitsError> for Error {
    fn from(error: LimitsError) -> Self {
        match error {
            LimitsError::Config(error) => contradiction(&error),
            LimitsError::IdRanges { ranges, nodes } => Self::usage(
                "invalid limits",
                format!(
                    "id-ranges-max is {ranges} and there are {nodes} nodes: it must allow a node \
                     to remember every sender"
                ),
                "raise id-ranges-max well above the number of nodes",
            ),
        }
    }
}

/// Converts a validation error, spelling field names as they appear on the command line.
pub(super) fn contradiction(error: &ConfigError) -> Error {
    let intervals = |why, next| Error::usage("invalid timings", why, next);
    let mut why = kebab_case(&error.to_string());
    let next = match *error {
        ConfigError::Order { least, low, most, high } => {
            let least = kebab_case(least);
            let most = kebab_case(most);
            let low = exact(low);
            let high = exact(high);
            let why = format!(
                "{least} is {low} and {most} is {high}: the minimum must not exceed the maximum"
            );
            let next = format!("lower {least}, or raise {most} with another --timing");
            return intervals(why, next);
        }
        ConfigError::TooLong { interval, most, .. } => {
            let why = format!("{} is at most {}", kebab_case(interval), exact(most));
            return intervals(why, "use a shorter duration".into());
        }
        ConfigError::TooLarge {
            limit: "short_text_bytes_max" | "packed_datagram_bytes_max",
            ..
        } => {
            why.push_str(": more does not fit in a datagram");
            "use a smaller value"
        }
        ConfigError::TooLarge { .. } => "use a smaller value",
        ConfigError::TooSmall { .. } | ConfigError::TooShort { .. } => "use a larger value",
        ConfigError::Zero { .. }
        | ConfigError::NodeZero
        | ConfigError::IncarnationZero
        | ConfigError::Peer { .. } => "use a value of 1 or more",
    };
    Error::usage("invalid limits", why, next)
}

/// The text of `gossip help limits`: each name with its default and description.
pub(crate) fn listing() -> String {
    let mut defaults = fields(&Limits::default());
    defaults.extend(fields(&Timings::default()));
    let row = |&(field, counter, meaning): &Row| {
        let line =
            format!("  {:<26}  {:<10}  {counter}", kebab_case(field), shown(&defaults[field]));
        format!("{}\n      {meaning}\n", line.trim_end())
    };
    let [limits, timings, tuning_limits, tuning_timings] =
        [LIMITS, TIMINGS, TUNING_LIMITS, TUNING_TIMINGS]
            .map(|rows| rows.iter().map(row).collect::<String>());

    format!(
        "Each name is followed by its default. The third column is the counter in \
         `show-network --json` that shows how often a node has hit the limit. A time needs a unit, \
         as in 250ms or 2s, and a -min value must not exceed its -max value.\n\n\
         Limits (--limit NAME=VALUE):\n{limits}\n\
         Timings (--timing NAME=TIME):\n{timings}\n\
         The rest is protocol tuning, for experiments. A cluster should not need it.\n\n\
         Tuning limits (--limit NAME=VALUE):\n{tuning_limits}\n\
         Tuning timings (--timing NAME=TIME):\n{tuning_timings}"
    )
}

/// Converts a field name to its command-line spelling.
pub(super) fn kebab_case(name: &str) -> String {
    name.replace('_', "-")
}

/// Returns `defaults` with `changes` applied.
fn changed<T: Serialize + DeserializeOwned>(
    option: &str,
    defaults: T,
    changes: &[String],
) -> Result<T, Error> {
    changes.iter().try_fold(defaults, |settings, change| {
        overrides::apply(&settings, change).map_err(|why| {
            let what = format!("invalid value '{change}' for '--{option}'");
            let next = match why {
                ValueError::Field(_) => "use a smaller value",
                _ => "`gossip help limits` lists all names and their defaults",
            };
            Error::usage(what, why.to_string(), next)
        })
    })
}

/// A field's value as the options take it.
pub(super) fn shown(value: &Value) -> String {
    serde_json::from_value(value.clone()).map_or_else(|_| value.to_string(), exact)
}

#[cfg(test)]
mod tests {
    use gossip_protocol::Statistics;
    use serde_json::json;

    use super::*;

    fn limits(changes: &[&str]) -> Result<Limits, Error> {
        let limits = changes.iter().map(ToString::to_string).collect();
        Changes { limits, ..Changes::default() }.limits(4)
    }

    fn timing(change: &str) -> Result<Timing, Error> {
        Changes { timing: vec![change.into()], ..Changes::default() }.timing()
    }

    #[test]
    fn other_limits_keep_their_defaults() {
        let changed = limits(&["messages-max=100", "paths_max=2"]).unwrap();
        let expected = Limits { messages_max: 100, paths_max: 2, ..Limits::default() };
        assert_eq!(changed, expected);
        assert_eq!(timing("probes=3").unwrap(), Timing { probes: 3, ..Timing::default() });
        let suspect_after = Duration::from_millis(250);
        let expected = Timing { suspect_after, ..Timing::default() };
        assert_eq!(timing("suspect-after=250ms").unwrap(), expected);
    }

    #[test]
    fn unknown_names_and_impossible_values_are_refused() {
        for change in [
            "",
            "messages-max",
            "messages-max=",
            "messages-max=0",
            "messages-max=-1",
            "mesages=1",
            "=1",
            "text-bytes-max=16777217",
            "short-text-bytes-max=70000",
            "packed-datagram-bytes-max=70000",
        ] {
            assert!(limits(&[change]).is_err(), "{change}");
        }
        for change in [
            "probes=1s",
            "suspect-after=5",
            "suspect-after=0s",
            "suspect-after=-1s",
            "suspect-after=1w",
            "suspect-after=infs",
            "suspect-after=nans",
            "probes=5000000000",
        ] {
            assert!(timing(change).is_err(), "{change}");
        }
    }

    #[test]
    fn rejects_conflicting_limits() {
        let error = limits(&["id-ranges-max=3"]).unwrap_err().to_string();
        assert!(error.contains("id-ranges-max is 3 and there are 4 nodes"), "{error}");
        assert!(limits(&["id-ranges-max=4"]).is_ok());
        assert_eq!(limits(&["messages-max=63"]).unwrap().messages_max, 64);
        assert_eq!(limits(&["retained-bytes-max=975999"]).unwrap().retained_bytes_max, 976_000);
        assert!(limits(&["retained-bytes-max=32000", "text-bytes-max=1000"]).is_ok());
        let error = limits(&["wanted-per-peer-max=18446744073709551615"]).unwrap_err().to_string();
        assert!(
            error.contains("wanted-per-peer-max") && error.contains("at most 4294967295"),
            "{error}"
        );
        assert!(limits(&["retained-bytes-max=1_000_000_000_000"]).is_ok());
    }

    #[test]
    fn a_minimum_must_not_exceed_its_maximum() {
        for (change, why) in [
            ("summary-interval-min=1251ms", "1251ms and summary-interval-max is 1250ms"),
            ("summary-interval-max=99500us", "100ms and summary-interval-max is 99500us"),
            ("ack-timeout-min=11s", "11s and ack-timeout-max is 2s"),
            ("dead-probe-interval-max=1ms", "1s and dead-probe-interval-max is 1ms"),
        ] {
            let error = timing(change).unwrap_err().to_string();
            assert!(error.contains(why) && error.lines().count() == 3, "{change}: {error}");
        }
        assert!(timing("summary-interval-min=1250ms").is_ok());
        // Fails if a new min/max pair is not covered above.
        let names = fields(&Timings::default());
        let pairs = names.keys().filter(|name| {
            name.strip_suffix("_min").is_some_and(|stem| names.contains_key(&format!("{stem}_max")))
        });
        assert_eq!(pairs.count(), 3, "the protocol checks as many, and each is tried above");
    }

    #[test]
    fn the_protocol_checks_every_limit() {
        for name in fields(&Limits::default()).keys() {
            let mut fields = fields(&Limits::default());
            fields[name] = json!(0);
            let limits: Limits = serde_json::from_value(Value::Object(fields)).unwrap();
            let zero =
                matches!(limits.validate(), Err(ConfigError::Zero { limit }) if limit == name);
            assert!(zero, "{name}: {:?}", limits.validate());
        }
    }

    #[test]
    fn each_counter_of_a_limit_is_listed_with_it() {
        let mut limits: Vec<String> =
            fields(&Limits::default()).into_iter().map(|(n, _)| n).collect();
        let rows = [LIMITS, TUNING_LIMITS].concat();
        let mut listed: Vec<&str> = rows.iter().map(|(field, ..)| *field).collect();
        limits.sort_unstable();
        listed.sort_unstable();
        assert_eq!(limits, listed);
        let of_limits = rows.iter().map(|(_, counter, _)| *counter).filter(|name| !name.is_empty());
        let mut of_limits: Vec<&str> = of_limits.collect();
        // Counters without an entry of their own: a second one for `in_flight_max`, one bounded by
        // the datagram size, two for sessions, and one that follows the retention.
        of_limits.extend(["limit_in_flight_evicted", "limit_control_dropped"]);
        of_limits.extend(["limit_sessions_refused", "limit_waiting_dropped"]);
        of_limits.push("limit_waiting_room_gaps");
        of_limits.sort_unstable();
        let mut there: Vec<&str> = Statistics::declared()
            .map(|it| it.name())
            .filter(|name| name.starts_with("limit_"))
            .collect();
        there.sort_unstable();
        assert_eq!(of_limits, there);
    }

    #[test]
    fn each_timing_is_listed_once() {
        let mut timings: Vec<String> =
            fields(&Timings::default()).into_iter().map(|(name, _)| name).collect();
        let mut listed: Vec<&str> =
            TIMINGS.iter().chain(TUNING_TIMINGS).map(|(field, ..)| *field).collect();
        timings.sort_unstable();
        listed.sort_unstable();
        assert_eq!(timings, listed);
    }
}

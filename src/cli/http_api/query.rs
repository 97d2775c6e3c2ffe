//! The inputs of a request: its query parameters, which mean what the commands' options do, and its
//! body.

use std::io::ErrorKind;
use std::time::Duration;

use gossip_node::consumers::Start;
use gossip_node::http::{Body, Budget, Request};
use gossip_node::send::SendRequest;
use gossip_protocol::members::MEMBERS_MAX;
use gossip_protocol::{ClusterOptions, EndAt, MessageId, Topic, parse_duration};
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

use super::reply::{Refusal, Status};
use crate::cli::args::beginning::Beginning;
use crate::cli::args::topics::Topics;
use crate::cli::args::{ending, integer, timeout};
use crate::cli::command::reset_consumer;
use crate::cli::consumers;

pub(super) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
const TIMEOUT_MAX: Duration = Duration::from_secs(300);
/// A read renews its lease well within this time.
const LEASE_MIN: Duration = Duration::from_secs(5);
const LEASE_MAX: Duration = Duration::from_hours(1);

#[derive(Debug, Default)]
pub(super) struct Query {
    pub(super) topics: Topics,
    pub(super) from: Option<Beginning>,
    pub(super) replicas: Option<usize>,
    pub(super) timeout: Option<Duration>,
    pub(super) until: Option<EndAt>,
    pub(super) retain: bool,
    pub(super) connectivity: bool,
    pub(super) follow: bool,
    pub(super) consumer: Option<String>,
    pub(super) lease: Option<Duration>,
    pub(super) ignore_partitions: bool,
    pub(super) leave: bool,
    pub(super) to: Option<Start>,
    pub(super) id: Option<MessageId>,
}

pub(super) struct Parameter {
    pub(super) name: &'static str,
    pub(super) schema: fn() -> Value,
    set: fn(&mut Query, &str) -> Result<(), String>,
}

pub(super) const TOPIC: Parameter = Parameter {
    name: "topic",
    schema: topic_schema,
    set: |query, text| topic(text).map(|it| query.topics.topic = Some(it)),
};
pub(super) const TOPIC_PREFIX: Parameter = Parameter {
    name: "topic-prefix",
    schema: topic_schema,
    set: |query, text| topic(text).map(|it| query.topics.topic_prefix = Some(it)),
};
pub(super) const FROM: Parameter = Parameter {
    name: "from",
    schema: || {
        let description =
            "start, now, retained, or a time: 2h, 2027-01-08T13:30:00Z or Unix seconds.";
        json!({ "type": "string", "description": description })
    },
    set: |query, text| {
        Beginning::parse(text).map(|it| query.from = Some(it)).map_err(|why| why.to_string())
    },
};
pub(super) const REPLICAS: Parameter = Parameter {
    name: "replicas",
    schema: || json!({ "type": "integer", "minimum": 1, "maximum": MEMBERS_MAX }),
    set: |query, text| integer(1..=MEMBERS_MAX)(text).map(|it| query.replicas = Some(it)),
};
pub(super) const TIMEOUT: Parameter = Parameter {
    name: "timeout",
    schema: || json!({ "type": "string", "description": "Up to 5min, with a unit: 500ms or 1m30s." }),
    set: |query, text| {
        let time = Some(duration(text)?).filter(|time| *time <= TIMEOUT_MAX);
        time.map(|_| query.timeout = time).ok_or("the limit is 5min".into())
    },
};
pub(super) const UNTIL: Parameter = Parameter {
    name: "until",
    schema: || json!({ "type": "string", "description": "now, or a time as in `from`, which may be in the future." }),
    set: |query, text| ending::parse(text).map(|it| query.until = Some(it)),
};
pub(super) const RETAIN: Parameter = Parameter {
    name: "retain",
    schema: flag_schema,
    set: |query, text| flag(text).map(|it| query.retain = it),
};
pub(super) const CONNECTIVITY: Parameter = Parameter {
    name: "connectivity",
    schema: flag_schema,
    set: |query, text| flag(text).map(|it| query.connectivity = it),
};
pub(super) const FOLLOW: Parameter = Parameter {
    name: "follow",
    schema: flag_schema,
    set: |query, text| flag(text).map(|it| query.follow = it),
};
pub(super) const CONSUMER: Parameter = Parameter {
    name: "consumer",
    schema: || {
        let mut schema = topic_schema();
        schema["minLength"] = 1.into();
        schema["maxLength"] = ClusterOptions::NAME_BYTES_MAX.into();
        schema
    },
    set: |query, text| {
        consumers::name(text).map(|it| query.consumer = Some(it)).map_err(|why| why.to_string())
    },
};
pub(super) const LEASE: Parameter = Parameter {
    name: "lease",
    schema: || json!({ "type": "string", "description": "From 5s to 1h, with a unit: 20s or 1m30s." }),
    set: |query, text| {
        let time = Some(duration(text)?).filter(|time| (LEASE_MIN..=LEASE_MAX).contains(time));
        time.map(|_| query.lease = time).ok_or("it must be from 5s to 1h".into())
    },
};
pub(super) const IGNORE_PARTITIONS: Parameter = Parameter {
    name: "ignore-partitions",
    schema: flag_schema,
    set: |query, text| flag(text).map(|it| query.ignore_partitions = it),
};
pub(super) const LEAVE: Parameter = Parameter {
    name: "leave",
    schema: flag_schema,
    set: |query, text| flag(text).map(|it| query.leave = it),
};
pub(super) const TO: Parameter = Parameter {
    name: "to",
    schema: || json!({ "type": "string", "description": "start, now, or a time as in `from`." }),
    set: |query, text| reset_consumer::start(text).map(|it| query.to = Some(it)),
};
pub(super) const ID: Parameter = Parameter {
    name: "id",
    schema: || json!({ "type": "string", "description": "A message's id, such as 8.17@3." }),
    set: |query, text| {
        text.parse::<MessageId>().map(|it| query.id = Some(it)).map_err(|why| why.to_string())
    },
};

fn duration(text: &str) -> Result<Duration, String> {
    timeout::parse(text).or_else(|why| go_duration(text).ok_or(why))
}

/// Parses a positive duration as Go writes it, such as `1m30s` or `1.5µs`.
fn go_duration(mut text: &str) -> Option<Duration> {
    let mut sum = Duration::ZERO;
    while !text.is_empty() {
        let (number, rest) = text.split_at(text.find(char::is_alphabetic)?);
        text = rest.trim_start_matches(char::is_alphabetic);
        let parse = |unit| parse_duration(&format!("{number}{unit}")).ok();
        sum = sum.checked_add(match rest.strip_suffix(text)? {
            "m" => parse("min")?,
            "µs" => parse("us")?,
            "ns" => parse("us")? / 1_000,
            unit => parse(unit)?,
        })?;
    }
    (!sum.is_zero()).then_some(sum)
}

fn topic(text: &str) -> Result<Topic, String> {
    text.parse::<Topic>().map_err(|error| error.to_string())
}

fn topic_schema() -> Value {
    json!({ "type": "string", "maxLength": Topic::BYTES_MAX, "pattern": r"^[^\x00-\x1f\x7f-\x9f]*$" })
}

/// Python writes `True`.
fn flag(text: &str) -> Result<bool, String> {
    text.to_ascii_lowercase().parse().map_err(|_| "expected true or false".into())
}

fn flag_schema() -> Value {
    json!({ "type": "boolean", "default": false })
}

impl Query {
    /// Parses a query in which each of `known` may occur once.
    pub(super) fn parse(text: &str, known: &[(Parameter, &str)]) -> Result<Self, Refusal> {
        let mut query = Self::default();
        let mut seen = Vec::new();
        let names = || known.iter().map(|(parameter, _)| parameter.name);
        for pair in text.replace('+', " ").split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let name = percent_decode_str(name).decode_utf8_lossy();
            let Some(index) = names().position(|known| known == name) else {
                let why = format!("this route takes [{}]", Vec::from_iter(names()).join(", "));
                return Err(Status::BAD_REQUEST.refuse(format!("unknown parameter '{name}'"), why));
            };

            let set = match percent_decode_str(value).decode_utf8() {
                _ if seen.contains(&index) => Err("it is given twice".into()),
                Ok(value) => (known[index].0.set)(&mut query, &value),
                Err(_) => Err("it is not UTF-8".into()),
            };
            // No schema can say which times are in the past.
            let is_time =
                [FROM.name, UNTIL.name, TO.name].contains(&&*name) && !seen.contains(&index);
            let status = if is_time { Status::UNPROCESSABLE } else { Status::BAD_REQUEST };
            set.map_err(|why| status.refuse(format!("invalid value for '{name}'"), why))?;
            seen.push(index);
        }

        // A replay with an end promises everything before it.
        if query.until.is_some() && seen.iter().all(|index| known[*index].0.name != FROM.name) {
            (FROM.set)(&mut query, "start").expect("it is a beginning");
        }
        if query.topics.topic.is_some() && query.topics.topic_prefix.is_some() {
            return Err(Status::UNPROCESSABLE
                .refuse("conflicting parameters", "give either topic or topic-prefix"));
        }
        Ok(query)
    }

    /// Returns a request to send on the topic, with the replicas.
    pub(super) fn send_request(&self) -> SendRequest<()> {
        let topic = self.topics.topic.clone().unwrap_or_default();
        SendRequest { replicas: self.replicas.unwrap_or(0), ..SendRequest::new(topic, ()) }
    }

    /// Returns what every selected topic begins with.
    pub(super) fn topic(&self) -> &str {
        self.topics.start().map_or("", Topic::as_str)
    }
}

pub(super) fn body(
    request: &mut Request,
    budget: &Budget,
    bytes_max: usize,
) -> Result<Body, Refusal> {
    let body = request.body_within(budget, bytes_max).map_err(|error| {
        let status = match error.kind() {
            ErrorKind::TimedOut => Status::TIMEOUT,
            ErrorKind::ResourceBusy => Status::UNAVAILABLE,
            _ => Status::BAD_REQUEST,
        };
        status.refuse("cannot read the body", error)
    })?;
    body.ok_or_else(|| {
        Status::TOO_LARGE.refuse("the body is too large", format!("the limit is {bytes_max} bytes"))
    })
}

#[cfg(test)]
mod tests {
    use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn go_duration_is_the_sum_of_its_parts(minutes in 0..60_u64, millis in 1..60_000_u64) {
            let text = format!("0h{minutes}m{}s2µs3ns", millis as f64 / 1e3);
            let nanos = (minutes * 60_000 + millis) * 1_000_000 + 2_003;
            prop_assert_eq!(go_duration(&text), Some(Duration::from_nanos(nanos)));
        }

        #[test]
        fn go_duration_needs_a_last_unit(text in "([0-9.-]{0,22}[hmsµné]{1,2}){0,3}[0-9]") {
            prop_assert_eq!(go_duration(&text), None);
        }

        #[test]
        fn topic_arrives_unchanged_or_is_refused(
            bytes in prop_oneof![any::<Vec<u8>>(), "[ +&=%a-f0-9é]*".prop_map(String::into_bytes)],
        ) {
            let encoded = percent_encode(&bytes, NON_ALPHANUMERIC).to_string().replace("%20", "+");
            let parsed = Query::parse(&format!("topic={encoded}"), &[(TOPIC, "")]);
            let expected = String::from_utf8(bytes).ok().and_then(|text| text.parse().ok());
            prop_assert_eq!(parsed.ok().and_then(|query| query.topics.topic), expected);
        }
    }
}

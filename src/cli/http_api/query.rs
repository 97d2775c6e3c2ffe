//! The inputs of a request: its query parameters, which mean what the commands' options do, and its
//! body.

use std::io::ErrorKind;
use std::time::Duration;

use gossip_node::http::Request;
use gossip_protocol::members::MEMBERS_MAX;
use gossip_protocol::{StartAt, Topic};
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

use super::reply::{Refusal, Status};
use crate::cli::args::topics::Topics;
use crate::cli::args::{integer, timeout};

/// A request keeps its connection for this long even if its client has gone.
const TIMEOUT_MAX: Duration = Duration::from_secs(300);

#[derive(Debug, Default)]
pub(super) struct Query {
    pub(super) topics: Topics,
    pub(super) from: Option<StartAt>,
    pub(super) replicas: Option<usize>,
    pub(super) timeout: Option<Duration>,
    pub(super) retain: bool,
    pub(super) connectivity: bool,
    pub(super) follow: bool,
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
    schema: || json!({ "type": "string", "enum": ["start", "now", "retained"], "default": "start" }),
    set: |query, text| {
        query.from = Some(match text {
            "start" => StartAt::Beginning,
            "now" => StartAt::Now,
            "retained" => StartAt::Retained,
            _ => return Err("expected start, now or retained".into()),
        });
        Ok(())
    },
};
pub(super) const REPLICAS: Parameter = Parameter {
    name: "replicas",
    schema: || json!({ "type": "integer", "minimum": 1, "maximum": MEMBERS_MAX }),
    set: |query, text| integer(1..=MEMBERS_MAX)(text).map(|it| query.replicas = Some(it)),
};
pub(super) const TIMEOUT: Parameter = Parameter {
    name: "timeout",
    schema: || json!({ "type": "string", "description": "A duration with a unit, up to 5min." }),
    set: |query, text| {
        let time = Some(timeout::parse(text)?).filter(|time| *time <= TIMEOUT_MAX);
        time.map(|_| query.timeout = time).ok_or("the limit is 5min".into())
    },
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
        let (mut query, mut seen) = (Self::default(), Vec::new());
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
            set.map_err(|why| {
                Status::BAD_REQUEST.refuse(format!("invalid value for '{name}'"), why)
            })?;
            seen.push(index);
        }
        if query.topics.topic.is_some() && query.topics.topic_prefix.is_some() {
            return Err(Status::UNPROCESSABLE
                .refuse("conflicting parameters", "give either topic or topic-prefix"));
        }
        Ok(query)
    }

    /// Returns what every selected topic begins with.
    pub(super) fn topic(&self) -> &str {
        self.topics.start().map_or("", Topic::as_str)
    }
}

pub(super) fn body(request: &mut Request, bytes_max: usize) -> Result<Vec<u8>, Refusal> {
    let body = request.body(bytes_max).map_err(|error| {
        let status =
            if error.kind() == ErrorKind::TimedOut { Status::TIMEOUT } else { Status::BAD_REQUEST };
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
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..Default::default() })]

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

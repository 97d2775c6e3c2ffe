//! The contents of a cursor file, which are also the cursor of `POST /v1/reads`: one JSON document
//! in UTF-8, of about 75 bytes per sender.
//!
//! ```json
//! {"kind":"gossip-cursor","format":1,"topic":"fruit","positions":[{"id":"1.2","stamp_time":"18f4b85eea188050"}]}
//! ```
//!
//! | Field | Meaning |
//! |---|---|
//! | `kind`, `format` | Always `gossip-cursor`, and the version |
//! | `topic` | The value of `--topic` or `--topic-prefix`; null for all topics |
//! | `is_prefix` | True with `--topic-prefix`, and otherwise absent |
//! | `positions[].id` | The last message of one sender that was delivered, skipped or in a gap |
//! | `positions[].stamp_time` | The first 16 digits of its stamp, which show whether a recreated network has reused the id. After a gap it is null |
//! | `read_time` | The time of the last read that gave the cursor no stamp, in the same form. It stands in for a null `stamp_time`, and tells the losses of a cursor without positions from history |
//! | `sent_from` | With `--from TIME`: that time, in the same form. Earlier messages are skipped |
//! | `since` | With `--from now`: the host's `boot_id`, and its `uptime_us` when the follower first began. On another host or after a reboot, only the positions count |
//! | `caught_up` | From reads with `connectivity`: the state that was reported last |
//! | `worker` | From reads with `consumer`: that consumer's name, the worker's id, and the generation of the positions |
//!
//! A cursor does not depend on the node or on the network's key.

use std::collections::BTreeSet;

use gossip_protocol::{Cursor, MessageId, Position, Topic, Wall};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::cli::args::topics::Topics;

/// The maximum size of a file. It holds at least 350,000 senders, and a cursor has up to
/// 275,000 at the default limits.
pub(crate) const BYTES_MAX: usize = 32 << 20;

/// The longest JSON string in it. A topic fits even with every byte escaped.
const TEXT_BYTES_MAX: usize = 2 << 10;

const FORMAT: u64 = 1;
/// Distinguishes a cursor from other JSON documents, including those of `--json`.
const KIND: &str = "gossip-cursor";

/// Why a file is not a usable cursor.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FormatError {
    #[error("it is empty")]
    Empty,
    #[error("it exceeds the limit of {} MiB", BYTES_MAX >> 20)]
    TooLarge,
    #[error("it has a text of more than {TEXT_BYTES_MAX} bytes")]
    LongText,
    #[error("it is not a cursor file of gossip in UTF-8")]
    Foreign,
    #[error("it has format {0}, but this release reads only format {FORMAT}")]
    Newer(u64),
    #[error("it is truncated or corrupt: {0}")]
    Corrupt(String),
}

/// The fields that are the same in all formats.
#[derive(Deserialize)]
struct Header {
    kind: String,
    format: u64,
}

/// A position in every sender's messages. Pass it back unchanged.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Cursor")]
pub(crate) struct Contents {
    #[schemars(extend("const" = KIND))]
    kind: String,
    #[schemars(extend("const" = FORMAT))]
    format: u64,
    #[schemars(with = "Option<String>")]
    topic: Option<Topic>,
    /// Whether `topic` is a prefix.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_prefix: bool,
    positions: Vec<Entry>,
    /// When the cursor last passed a gap, or began without a position: 16 hexadecimal digits.
    #[serde(skip_serializing_if = "Option::is_none")]
    read_time: Option<String>,
    /// The time from which it reads, if it began at one: 16 hexadecimal digits.
    #[serde(skip_serializing_if = "Option::is_none")]
    sent_from: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    since: Option<Since>,
    /// Only from reads with `connectivity`: whether the state reported last was `caught_up`.
    #[serde(skip_serializing_if = "Option::is_none")]
    caught_up: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    worker: Option<Worker>,
}

/// What only the cursor of a read over HTTP has.
#[derive(Debug, Default)]
pub(crate) struct ReadState {
    /// The connectivity that the client knows.
    pub(crate) caught_up: Option<bool>,
    pub(crate) worker: Option<Worker>,
}

/// The worker of a named consumer that a cursor belongs to.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "CursorWorker")]
pub(crate) struct Worker {
    pub(crate) consumer: String,
    pub(crate) id: Hex,
    /// Changes with each reset of the consumer; null if the worker has not been active yet.
    pub(crate) generation: Option<Hex>,
    /// Whether the read had items.
    pub(crate) had_items: bool,
}

/// A number as 16 hexadecimal digits.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct Hex(pub(crate) u64);

impl From<Hex> for String {
    fn from(Hex(number): Hex) -> Self {
        format_time(number)
    }
}

impl TryFrom<String> for Hex {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        parse_time(&text).map(Self).ok_or("expected 16 hexadecimal digits")
    }
}

/// When `--from now` began. No wall clock is used, because one that is set back would make the
/// follower skip new messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Since {
    pub(crate) boot_id: String,
    pub(crate) uptime_us: u64,
}

/// The topics that a cursor follows, its positions, and its beginning.
pub(crate) type Saved = (Topics, Cursor, Option<Since>);

/// Both fields are text, because many JSON tools round 64-bit integers.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Position")]
struct Entry {
    id: String,
    /// 16 hexadecimal digits, as at the start of a stamp.
    stamp_time: Option<String>,
}

pub(crate) fn encode(topics: &Topics, cursor: &Cursor, since: Option<&Since>) -> String {
    encode_with(topics, cursor, since, ReadState::default())
}

/// Like [`encode`], for a reader over HTTP.
pub(crate) fn encode_with(
    topics: &Topics,
    cursor: &Cursor,
    since: Option<&Since>,
    ReadState { caught_up, worker }: ReadState,
) -> String {
    let entry = |position: Position| Entry {
        id: position.id.to_string(),
        stamp_time: position.stamp_time.map(format_time),
    };
    let positions = cursor.positions().map(entry).collect();
    let contents = Contents {
        kind: KIND.into(),
        format: FORMAT,
        topic: topics.start().cloned(),
        is_prefix: topics.topic_prefix.is_some(),
        positions,
        read_time: cursor.read_time().map(format_time),
        sent_from: cursor.sent_from().map(|time| format_time(time.0)),
        since: since.cloned(),
        caught_up,
        worker,
    };
    serde_json::to_string(&contents).expect("a cursor is plain data") + "\n"
}

pub(crate) fn decode(bytes: &[u8]) -> Result<Saved, FormatError> {
    decode_with(bytes).map(|(saved, _)| saved)
}

/// The inverse of [`encode_with`].
pub(crate) fn decode_with(bytes: &[u8]) -> Result<(Saved, ReadState), FormatError> {
    if bytes.len() > BYTES_MAX {
        return Err(FormatError::TooLarge);
    }
    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    if bytes.trim_ascii().is_empty() {
        return Err(FormatError::Empty);
    }

    let corrupt = |error: serde_json::Error| FormatError::Corrupt(error.to_string());
    let names_kind = || bytes.windows(KIND.len()).any(|window| window == KIND.as_bytes());
    if has_long_text(bytes) {
        return Err(if names_kind() { FormatError::LongText } else { FormatError::Foreign });
    }
    match serde_json::from_slice(bytes) {
        Ok(Header { kind, .. }) if kind != KIND => return Err(FormatError::Foreign),
        Ok(Header { format: FORMAT, .. }) => {}
        Ok(Header { format: 0, .. }) => return Err(FormatError::Corrupt("format 0".into())),
        Ok(Header { format, .. }) => return Err(FormatError::Newer(format)),
        Err(error) if names_kind() => return Err(corrupt(error)),
        Err(_) => return Err(FormatError::Foreign),
    }

    let Contents {
        topic,
        is_prefix,
        positions,
        read_time,
        sent_from,
        since,
        caught_up,
        worker,
        ..
    } = serde_json::from_slice(bytes).map_err(corrupt)?;
    let mut senders = BTreeSet::new();
    let position = |(index, entry): (usize, &Entry)| {
        let invalid = |why| FormatError::Corrupt(format!("position {} {why}", index + 1));
        let id: MessageId = entry.id.parse().map_err(|_| invalid("has an invalid id"))?;
        if !senders.insert(id.origin) {
            return Err(invalid("repeats a sender"));
        }
        let time = |text| parse_time(text).ok_or_else(|| invalid("has an invalid stamp_time"));
        Ok(Position::new(id, entry.stamp_time.as_deref().map(time).transpose()?))
    };
    let positions: Result<Vec<_>, _> = positions.iter().enumerate().map(position).collect();
    let mut cursor = Cursor::from(positions?);
    if let Some(text) = read_time {
        let invalid = || FormatError::Corrupt("the read_time is invalid".into());
        cursor.extend([Position::of_read_time(parse_time(&text).ok_or_else(invalid)?)]);
    }
    if let Some(text) = sent_from {
        let invalid = || FormatError::Corrupt("sent_from is invalid".into());
        cursor.extend([Position::of_sent_from(Wall(parse_time(&text).ok_or_else(invalid)?))]);
    }

    let (topic, topic_prefix) = if is_prefix { (None, topic) } else { (topic, None) };
    Ok(((Topics { topic, topic_prefix }, cursor, since), ReadState { caught_up, worker }))
}

/// Checks the strings before the parser does, which would copy them, also into its errors.
fn has_long_text(json: &[u8]) -> bool {
    let mut opened_at = None;
    let mut bytes = json.iter().enumerate();
    while let Some((index, byte)) = bytes.next() {
        match (byte, opened_at) {
            (b'"', None) => opened_at = Some(index),
            (b'"', Some(_)) => opened_at = None,
            (_, Some(start)) if index - start > TEXT_BYTES_MAX => return true,
            (b'\\', Some(_)) => drop(bytes.next()),
            _ => {}
        }
    }
    false
}

fn format_time(time: u64) -> String {
    format!("{time:016x}")
}

fn parse_time(text: &str) -> Option<u64> {
    let is_valid = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    u64::from_str_radix(text, 16).ok().filter(|_| is_valid)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use rand::rngs::Xoshiro256PlusPlus;
    use rand::seq::IndexedRandom;
    use rand::{RngExt, SeedableRng};

    use super::*;

    fn draw(rng: &mut Xoshiro256PlusPlus) -> (Topics, Cursor) {
        let topics = [None, Some(""), Some("cache"), Some("\"ö\\")];
        let topic = topics.choose(rng).unwrap().map(|topic| topic.parse().unwrap());
        let (topic, topic_prefix) = if rng.random() { (None, topic) } else { (topic, None) };
        let senders = rng.random_range(0..6);
        let mut number = || (rng.random::<u64>() >> rng.random_range(0..64)).max(1);
        let position = |_| {
            let id = MessageId::new((number() as u32).max(1), number(), number());
            Position::new(id, Some(number()).filter(|time| time % 3 > 0))
        };
        let mut cursor = Cursor::from(Vec::from_iter((0..senders).map(position)));
        cursor.extend(rng.random_bool(0.5).then(|| Position::of_read_time(rng.random())));
        (Topics { topic, topic_prefix }, cursor)
    }

    #[test]
    fn round_trips_and_detects_corruption() {
        for seed in 0..2_000 {
            let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
            let (topic, cursor) = draw(&mut rng);
            let since = Since { boot_id: "ab-12".into(), uptime_us: rng.random() };
            let since = rng.random_bool(0.5).then_some(since);
            let mut bytes = encode(&topic, &cursor, since.as_ref()).into_bytes();
            assert_eq!(decode(&bytes), Ok((topic, cursor, since)), "seed {seed}");
            let cut = rng.random_range(0..bytes.len() - 1);
            assert!(decode(&bytes[..cut]).is_err(), "seed {seed}");
            for _ in 0..4 {
                let at = rng.random_range(0..bytes.len());
                match rng.random_range(0..3) {
                    0 => bytes[at] = rng.random(),
                    1 => bytes.insert(at, *b"019.@-\"[]{},:".choose(&mut rng).unwrap()),
                    _ => drop(bytes.remove(at)),
                }
                if let Ok((topic, cursor, since)) = decode(&bytes) {
                    let again = decode(encode(&topic, &cursor, since.as_ref()).as_bytes());
                    assert_eq!(again, Ok((topic, cursor, since)), "seed {seed}");
                }
            }
        }
    }

    #[test]
    fn the_longest_positions_fit() {
        let bytes = |senders| {
            let id = |n| MessageId::new(u32::MAX - n, u64::MAX, u64::MAX);
            let positions: Vec<_> = (0..senders).map(|n| Position::new(id(n), Some(1))).collect();
            encode(&Topics::default(), &positions.into(), None).len()
        };
        assert!(bytes(1) + 350_000 * (bytes(2) - bytes(1)) <= BYTES_MAX);
    }

    #[test]
    fn every_text_is_bounded() {
        let cursor = |field: &str, text: String| {
            let field = field.replace('%', &text);
            decode(
                format!(r#"{{"kind":"gossip-cursor","format":1,"positions":[],{field}}}"#)
                    .as_bytes(),
            )
        };
        assert!(cursor(r#""topic":"%""#, r"\u0061".repeat(Topic::BYTES_MAX)).is_ok());
        for field in [r#""since":{"boot_id":"%","uptime_us":1}"#, r#""caught_up":"%""#, r#""%":1"#]
        {
            for part in ["x", r#"\""#] {
                assert_eq!(
                    cursor(field, part.repeat(TEXT_BYTES_MAX + 1)),
                    Err(FormatError::LongText)
                );
            }
        }
    }

    #[test]
    fn each_kind_of_unusable_file_has_its_error() {
        let error = |text: &str| decode(text.as_bytes()).unwrap_err();
        assert_eq!(error(" \n"), FormatError::Empty);
        assert_eq!(error(&" ".repeat(BYTES_MAX + 1)), FormatError::TooLarge);
        for text in ["apple", r#"{"format":1,"id":"8.1"}"#, r#"{"kind":"pod","format":1}"#] {
            assert_eq!(error(text), FormatError::Foreign, "{text}");
        }
        assert_eq!(error(r#"{"kind":"gossip-cursor","format":2}"#), FormatError::Newer(2));
        for entries in [
            r#"{"id":"8"}"#,
            r#"{"id":"8.1"},{"id":"8.2"}"#,
            r#"{"id":"8.1","stamp_time":"12"}"#,
            r#"{"id":"8.1"}]"#,
        ] {
            let text = format!(r#"{{"kind":"gossip-cursor","format":1,"positions":[{entries}]}}"#);
            assert_matches!(error(&text), FormatError::Corrupt(_), "{text}");
        }
    }
}

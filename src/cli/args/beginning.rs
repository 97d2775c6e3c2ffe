//! Where a subscription begins: the value of `--from`, and of `from=` over HTTP.

use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::{Cursor, Position, StartAt, Wall, parse_duration};
use jiff::civil::{DateTime, Time};
use jiff::{Span, SpanRelativeTo, Timestamp};

use crate::cli::render::time::{self, TimeZone};

mod local_zone;

use local_zone::UnknownZoneError;

/// A time may be this far ahead, because it may come from another host's clock.
const AHEAD_MAX: Duration = Duration::from_secs(60);
const TEXT_BYTES_MAX: usize = 100;
/// The digits of Unix seconds between the years 2001 and 2286.
const UNIX_DIGITS: usize = 10;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Beginning {
    #[default]
    Start,
    Now,
    Retained,
    Time(Wall),
}

/// Why a text names no beginning.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ParseError {
    #[error(
        "expected start, now, retained, or a time such as 2h, '2027-01-08 14:30', \
         2027-01-08T13:30:00Z or @1799415000"
    )]
    Syntax,
    #[error("that time is in the future")]
    Future,
    #[error(
        "that number could be a year, a date, a time of day or an age; write it like 2027-01-08, \
         14:30 or 90s, or put @ before Unix seconds"
    )]
    ShortNumber,
    #[error(
        "that number is too large for Unix seconds; convert milliseconds or a smaller unit to \
         seconds, or write a date like '2027-01-08 14:30'"
    )]
    LongNumber,
    #[error(transparent)]
    UnknownZone(#[from] UnknownZoneError),
}

/// The local time zone. Its error matters only to a time that depends on it.
type LocalZone = Result<TimeZone, UnknownZoneError>;

impl Beginning {
    pub(crate) fn parse(text: &str) -> Result<Self, ParseError> {
        match text {
            "start" => Ok(Self::Start),
            "now" => Ok(Self::Now),
            "retained" => Ok(Self::Retained),
            _ => past_time(text, clock::now().wall, &local_zone::find()).map(Self::Time),
        }
    }

    /// Returns the cursor that begins here, unless only the node knows that.
    pub(crate) fn cursor(self) -> Option<Cursor> {
        match self {
            Self::Start => Some(Cursor::default()),
            Self::Time(time) => Some(vec![Position::of_sent_from(time)].into()),
            Self::Now | Self::Retained => None,
        }
    }

    pub(crate) fn start_at(self) -> StartAt {
        match self {
            Self::Start => StartAt::Beginning,
            Self::Now => StartAt::Now,
            Self::Retained => StartAt::Retained,
            Self::Time(time) => StartAt::Time(time),
        }
    }
}

pub(super) fn past_or_future(text: &str) -> Result<Wall, ParseError> {
    any_time(text, clock::now().wall, &local_zone::find())
}

fn past_time(text: &str, now: Wall, zone: &LocalZone) -> Result<Wall, ParseError> {
    let time = any_time(text, now, zone)?;
    if time.since(now) > AHEAD_MAX { Err(ParseError::Future) } else { Ok(time) }
}

fn any_time(text: &str, now: Wall, zone: &LocalZone) -> Result<Wall, ParseError> {
    let text = text.trim();
    if text.len() > TEXT_BYTES_MAX {
        return Err(ParseError::Syntax);
    }

    if let Some(time) = unix_time(text)? {
        Ok(time)
    } else if let Some(age) = age(text) {
        Ok(now - age)
    } else {
        date_and_time(text, now, zone)
    }
}

/// Parses `1799415000` and `@1799415000.25`. Returns `None` if the text is not a number.
fn unix_time(text: &str) -> Result<Option<Wall>, ParseError> {
    let number = text.strip_prefix('@').unwrap_or(text);
    let (seconds, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    if !is_digits(seconds) || !is_digits(fraction) {
        return Ok(None);
    }

    match seconds.trim_start_matches('0').len() {
        digits if digits > UNIX_DIGITS => Err(ParseError::LongNumber),
        digits if digits < UNIX_DIGITS && !text.starts_with('@') => Err(ParseError::ShortNumber),
        // A float would round the nanoseconds.
        _ => Ok(format!("{seconds}{fraction:0<9.9}").parse().ok().map(Wall)),
    }
}

/// Parses `1.5h`, as other options do, and also `-2h`, `1h30m` and `2 days ago`.
fn age(text: &str) -> Option<Duration> {
    length(text.strip_suffix("ago").or(text.strip_prefix('-')).unwrap_or(text).trim_end())
}

/// Parses a length of time that has no sign.
pub(super) fn length(text: &str) -> Option<Duration> {
    // With a colon, it is a time of day. A plus would mean the future.
    if text.contains(':') || text.starts_with(['+', '-']) {
        return None;
    }

    parse_duration(text).ok().or_else(|| {
        let span: Span = text.parse().ok()?;
        span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?.try_into().ok()
    })
}

fn date_and_time(text: &str, now: Wall, zone: &LocalZone) -> Result<Wall, ParseError> {
    let text = iso_8601(text, now, zone)?;
    let has_offset = text.get(10..).is_some_and(|time| time.contains(['+', '-', 'Z', 'z']));
    let moment = if has_offset {
        text.parse::<Timestamp>()
    } else {
        let local: DateTime = text.parse().map_err(|_| ParseError::Syntax)?;
        // When the clocks change, the earlier reading skips no message.
        zone.clone()?.to_ambiguous_timestamp(local).earlier()
    };

    let moment = moment.map_err(|_| ParseError::Syntax)?;
    Ok(Wall(moment.as_nanosecond().clamp(0, u64::MAX.into()) as u64))
}

/// Rewrites a date, a time of day and an offset in the form that jiff parses.
fn iso_8601(text: &str, now: Wall, zone: &LocalZone) -> Result<String, ParseError> {
    let today = || zone.clone().map(|zone| time::date(now, &zone));
    let is_time =
        |word: &str| word.contains(':') && word.parse::<Time>().is_ok() && word.len() < 19;
    let padded =
        |word: &str| if word.find(':') == Some(1) { format!("0{word}") } else { word.into() };
    let words = Vec::from_iter(text.split_whitespace().map(padded));

    let (day, rest) = match &words[..] {
        [day, rest @ ..] if day == "today" => (today()?.to_string(), rest),
        [day, rest @ ..] if day == "yesterday" => {
            (today()?.saturating_sub(Span::new().days(1)).to_string(), rest)
        }
        [day, rest @ ..] if day.get(4..5) == Some("-") => (day.clone(), rest),
        // The order in which `show-messages -tt` prints them.
        [time, day] if is_time(time) && day.get(4..5) == Some("-") => (day.clone(), &words[..1]),
        [time, ..] if is_time(time) => (today()?.to_string(), &words[..]),
        _ => return Err(ParseError::Syntax),
    };
    let (local, offset) = match rest {
        [time, offset @ ..] if !day.contains(':') => (format!("{day}T{time}"), offset),
        offset => (day, offset),
    };

    match offset {
        [] => Ok(local),
        [name] if name.eq_ignore_ascii_case("UTC") => Ok(local + "Z"),
        [offset] if offset.starts_with(['+', '-', 'Z']) => Ok(local + offset),
        // A URL's query turns a plus into a space.
        [offset] => Ok(format!("{local}+{offset}")),
        _ => Err(ParseError::Syntax),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn at(text: &str) -> Wall {
        Wall(text.parse::<Timestamp>().unwrap().as_nanosecond() as u64)
    }

    fn parse(text: &str) -> Result<Wall, ParseError> {
        let berlin = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        past_time(text, at("2027-01-08T15:00:00Z"), &Ok(berlin))
    }

    #[test]
    fn reads_times_as_people_type_them() {
        for text in [
            "1.5h",
            "90min",
            "1h30m",
            "90 minutes ago",
            "1.5h ago",
            "-1.5h",
            "-1h30m",
            "1799415000",
            "@1799415000",
            "1799415000.0",
            "14:30",
            "today 14:30",
            "2027-01-08 14:30",
            " 2027-01-08T14:30:00 ",
            "14:30:00 2027-01-08",
            "2027-01-08T13:30:00Z",
            "2027-01-08t13:30:00.000z",
            "2027-01-08 13:30 UTC",
            "2027-01-08 8:30 -05:00",
            "2027-01-08 15:30:00 +02:00",
            "2027-01-08T15:30:00+02:00",
            "2027-01-08T15:30:00 02:00",
        ] {
            assert_eq!(parse(text), Ok(at("2027-01-08T13:30:00Z")), "{text}");
        }
        for text in ["2027-01-07", "yesterday", "1d 16h"] {
            assert_eq!(parse(text), Ok(at("2027-01-06T23:00:00Z")), "{text}");
        }
    }

    #[test]
    fn an_hour_that_came_twice_means_the_first() {
        assert_eq!(parse("2026-10-25 02:30"), Ok(at("2026-10-25T00:30:00Z")));
    }

    #[test]
    fn refuses_what_is_ambiguous_or_in_the_future() {
        for text in [
            "",
            "5",
            "1430",
            "01/08/2027",
            "+2h",
            "--2h",
            "-2h ago",
            "@",
            "@-5",
            "@2h",
            "2027-02-30",
            "2:30 PM",
            "17:00",
            "2028-01-01",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_number_is_unix_seconds_or_refused() {
        assert_eq!(parse("@0"), Ok(Wall(0)));
        assert_eq!(parse("1799415000.25"), Ok(at("2027-01-08T13:30:00.25Z")));
        assert_eq!(parse("@1799415000.1234567899"), Ok(at("2027-01-08T13:30:00.123456789Z")));

        for text in ["0", "90", "1.5", "2027", "20270108", "0000002027"] {
            assert_eq!(parse(text), Err(ParseError::ShortNumber), "{text}");
        }
        for text in ["1799415000000", "@1799415000000", "1799415000000000000", "202701081430"] {
            assert_eq!(parse(text), Err(ParseError::LongNumber), "{text}");
        }
        for text in ["2027010814", "9999999999.999999999"] {
            assert_eq!(parse(text), Err(ParseError::Future), "{text}");
        }
    }

    #[test]
    fn only_local_times_need_the_zone() {
        let unknown = UnknownZoneError("Europe/Berlin".into());
        let parse = |text| past_time(text, at("2027-01-08T15:00:00Z"), &Err(unknown.clone()));
        for text in ["2027-01-08 14:30", "2027-01-08", "14:30", "yesterday", "today 13:30 UTC"] {
            assert_eq!(parse(text), Err(unknown.clone().into()), "{text}");
        }
        for text in ["1.5h", "1799415000", "2027-01-08 13:30 UTC", "2027-01-08T14:30:00+01:00"] {
            assert_eq!(parse(text), Ok(at("2027-01-08T13:30:00Z")), "{text}");
        }
    }

    proptest! {
        #[test]
        fn every_past_moment_round_trips(time in 0..1_790_000_000_000_000_000u64) {
            prop_assert_eq!(parse(&time::rfc3339(Wall(time))), Ok(Wall(time)));
        }

        #[test]
        fn no_text_gives_the_future(text in "(2027-01-0|today |[0-9]{1,3}|[-+@:TZ é.hd])*") {
            prop_assert!(parse(&text).is_err() || parse(&text).unwrap() <= at("2027-01-08T15:01:00Z"));
        }
    }
}

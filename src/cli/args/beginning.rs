//! Where a subscription begins: the value of `--from`, and of `from=` over HTTP.

use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::{Cursor, Position, Wall, parse_duration};
use jiff::civil::{DateTime, Time};
use jiff::{Span, SpanRelativeTo, Timestamp};

use crate::cli::render::time::TimeZone;

/// A time may be this far ahead, because it may come from another host's clock.
const AHEAD_MAX: Duration = Duration::from_secs(60);
const TEXT_BYTES_MAX: usize = 100;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Beginning {
    #[default]
    Start,
    Now,
    Retained,
    Time(Wall),
}

impl Beginning {
    pub(crate) fn parse(text: &str) -> Result<Self, &'static str> {
        match text {
            "start" => Ok(Self::Start),
            "now" => Ok(Self::Now),
            "retained" => Ok(Self::Retained),
            _ => past_time(text, clock::now().wall, &TimeZone::system()).map(Self::Time),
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
}

fn past_time(text: &str, now: Wall, zone: &TimeZone) -> Result<Wall, &'static str> {
    let text = Some(text.trim()).filter(|text| text.len() <= TEXT_BYTES_MAX);
    let time = text.and_then(|text| {
        let ago = age(text.strip_suffix("ago").unwrap_or(text).trim_end()).map(|age| now - age);
        ago.or_else(|| date_and_time(text, now, zone))
    });

    match time {
        Some(time) if time.since(now) > AHEAD_MAX => Err("that time is in the future"),
        Some(time) => Ok(time),
        None => Err("expected start, now, retained, or a time such as 2h, '2027-01-08 14:30' or \
                     2027-01-08T13:30:00Z"),
    }
}

/// Parses `1.5h`, as other options do, and also `1h30m` and `2 days`.
fn age(text: &str) -> Option<Duration> {
    parse_duration(text).ok().or_else(|| {
        // With a colon, it is a time of day.
        let span: Span = Some(text).filter(|text| !text.contains(':'))?.parse().ok()?;
        span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?.try_into().ok()
    })
}

fn date_and_time(text: &str, now: Wall, zone: &TimeZone) -> Option<Wall> {
    let today =
        Timestamp::from_nanosecond(now.0.into()).ok()?.to_zoned_datetime(zone.clone()).date();
    let is_time =
        |word: &str| word.contains(':') && word.parse::<Time>().is_ok() && word.len() < 19;
    let padded =
        |word: &str| if word.find(':') == Some(1) { format!("0{word}") } else { word.into() };
    let words = Vec::from_iter(text.split_whitespace().map(padded));

    let (day, rest) = match &words[..] {
        [day, rest @ ..] if day == "today" => (today.to_string(), rest),
        [day, rest @ ..] if day == "yesterday" => (today.yesterday().ok()?.to_string(), rest),
        [day, rest @ ..] if day.get(4..5) == Some("-") => (day.clone(), rest),
        // The order in which `show-messages -tt` prints them.
        [time, day] if is_time(time) && day.get(4..5) == Some("-") => (day.clone(), &words[..1]),
        [time, ..] if is_time(time) => (today.to_string(), &words[..]),
        _ => return None,
    };
    let (local, offset) = match rest {
        [time, offset @ ..] if !day.contains(':') => (format!("{day}T{time}"), offset),
        offset => (day, offset),
    };

    let text = match offset {
        [] => local,
        [name] if name.eq_ignore_ascii_case("UTC") => local + "Z",
        [offset] if offset.starts_with(['+', '-', 'Z']) => local + offset,
        // A URL's query turns a plus into a space.
        [offset] => format!("{local}+{offset}"),
        _ => return None,
    };
    let has_offset = text.get(10..).is_some_and(|time| time.contains(['+', '-', 'Z', 'z']));
    let moment = if has_offset {
        text.parse::<Timestamp>().ok()?
    } else {
        // When the clocks change, the earlier reading skips no message.
        zone.to_ambiguous_timestamp(text.parse::<DateTime>().ok()?).earlier().ok()?
    };
    Some(Wall(moment.as_nanosecond().clamp(0, u64::MAX.into()) as u64))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn at(text: &str) -> Wall {
        Wall(text.parse::<Timestamp>().unwrap().as_nanosecond() as u64)
    }

    fn parse(text: &str) -> Result<Wall, &'static str> {
        let berlin = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        past_time(text, at("2027-01-08T15:00:00Z"), &berlin)
    }

    #[test]
    fn reads_times_as_people_type_them() {
        for text in [
            "1.5h",
            "90min",
            "1h30m",
            "90 minutes ago",
            "1.5h ago",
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
        for text in
            ["", "5", "1430", "01/08/2027", "-2h", "2027-02-30", "2:30 PM", "17:00", "2028-01-01"]
        {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn every_past_moment_round_trips(time in 0..1_790_000_000_000_000_000u64) {
            prop_assert_eq!(parse(&crate::cli::render::time::rfc3339(Wall(time))), Ok(Wall(time)));
        }

        #[test]
        fn no_text_gives_the_future(text in "(2027-01-0|today |[0-9]{1,3}|[-+:TZ é.hd])*") {
            prop_assert!(parse(&text).is_err() || parse(&text).unwrap() <= at("2027-01-08T15:01:00Z"));
        }
    }
}

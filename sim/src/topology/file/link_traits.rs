//! Link properties, named as in the Shadow network simulator: `latency`, `jitter`, `packet_loss`
//! and `bandwidth`.

use std::num::NonZeroU64;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Count, Told};

/// The longest latency or jitter: nobody waits for an answer longer.
const LINK_TIME_MAX: Duration = Duration::from_secs(60);

/// The least bandwidth, in bits a second: heartbeats and probes alone would fill a narrower link.
const BANDWIDTH_MIN: u64 = 10_000;

/// The properties of a link, which apply in both directions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LinkTraits {
    /// The one-way latency; `None` uses the network's default.
    pub latency: Option<Duration>,
    /// The maximum random extra delay.
    pub jitter: Duration,
    /// The packet loss rate, from 0 to 1.
    pub loss: f64,
    /// The bandwidth per direction in bits per second; `None` is unlimited.
    pub bandwidth: Option<NonZeroU64>,
}

/// One trait as a file gives it.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum Trait<T> {
    /// It is not there.
    #[default]
    Absent,
    /// It makes no sense.
    Wrong,
    Given(T),
}

/// All traits of a link as a file gives them.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Traits {
    latency: Trait<Duration>,
    jitter: Trait<Duration>,
    loss: Trait<f64>,
    bandwidth: Trait<NonZeroU64>,
}

impl Traits {
    /// Notes an attribute of a link, if it is a trait.
    pub(super) fn note(&mut self, name: &str, value: &str) {
        match name.to_ascii_lowercase().as_str() {
            "latency" => self.latency = given(time(value)),
            "jitter" => self.jitter = given(time(value)),
            "packet_loss" => self.loss = given(share(value)),
            "bandwidth" => self.bandwidth = given(bandwidth(value)),
            _ => {}
        }
    }

    /// What becomes of datagrams; `None` where nothing does.
    pub(super) fn applied(&self) -> Option<LinkTraits> {
        let traits = LinkTraits {
            latency: self.latency.value(),
            jitter: self.jitter.value().unwrap_or_default(),
            loss: self.loss.value().unwrap_or_default(),
            bandwidth: self.bandwidth.value(),
        };
        (traits != LinkTraits::default()).then_some(traits)
    }
}

impl<T: Copy> Trait<T> {
    fn value(self) -> Option<T> {
        if let Self::Given(value) = self { Some(value) } else { None }
    }
}

fn given<T>(value: Option<T>) -> Trait<T> {
    value.map_or(Trait::Wrong, Trait::Given)
}

/// The traits that are not applied, and why.
pub(super) fn not_applied<'a>(links: impl Iterator<Item = &'a Traits> + Clone) -> Vec<Told> {
    let told = |name, why, is: fn(&&Traits) -> bool| {
        let links = Count(links.clone().filter(is).count());
        (links.0 > 0).then_some(Told::NotApplied { name, links, why })
    };
    let no_time = "expected a duration of at most 1 minute, such as 10 ms";
    let no_bandwidth = "expected a bandwidth of at least 10 kbit, such as 10 Mbit";
    [
        told("latency", no_time, |link| link.latency == Trait::Wrong),
        told("jitter", no_time, |link| link.jitter == Trait::Wrong),
        told("packet_loss", "expected a number from 0 to 1", |link| link.loss == Trait::Wrong),
        told("bandwidth", no_bandwidth, |link| link.bandwidth == Trait::Wrong),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// `10 ms` as 10 and `ms`.
fn number_and_unit(text: &str) -> Option<(f64, &str)> {
    let text = text.trim();
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.')?);
    Some((number.parse().ok()?, unit.trim()))
}

/// `10 Mbit`, `1.5Gbit/s`, `64 kbps`, in bits a second.
fn bandwidth(text: &str) -> Option<NonZeroU64> {
    let (number, unit) = number_and_unit(text)?;
    let prefix = ["bit", "bits", "bit/s", "bps"].iter().find_map(|bits| unit.strip_suffix(bits))?;
    let bits = match prefix.to_ascii_lowercase().as_str() {
        "" => 1.0,
        "k" | "kilo" => 1e3,
        "m" | "mega" => 1e6,
        "g" | "giga" => 1e9,
        "t" | "tera" => 1e12,
        "ki" => 1024.0,
        "mi" => 1024.0 * 1024.0,
        "gi" => 1024.0 * 1024.0 * 1024.0,
        _ => return None,
    };
    NonZeroU64::new((number * bits) as u64).filter(|bits| bits.get() >= BANDWIDTH_MIN)
}

/// `10 ms`, `0.5s`, `200 microseconds`.
fn time(text: &str) -> Option<Duration> {
    let (number, unit) = number_and_unit(text)?;
    let seconds = match unit.trim_end_matches('s') {
        "n" | "nanosecond" => 1e-9,
        "u" | "µ" | "μ" | "microsecond" => 1e-6,
        "m" | "millisecond" => 1e-3,
        "" | "sec" | "second" => 1.0,
        _ => return None,
    };
    let time = Duration::try_from_secs_f64(number * seconds).ok()?;
    (time <= LINK_TIME_MAX).then_some(time)
}

/// `0.01`, or `1%`.
fn share(text: &str) -> Option<f64> {
    let text = text.trim();
    let share = match text.strip_suffix('%') {
        Some(percent) => percent.trim_end().parse::<f64>().ok()? / 100.0,
        None => text.parse().ok()?,
    };
    (0.0..=1.0).contains(&share).then_some(share)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_units() {
        let ms = |ms| Some(Duration::from_micros(ms));
        assert_eq!(time("10 ms"), ms(10_000));
        assert_eq!(time("0.5s"), ms(500_000));
        assert_eq!(time("200 us"), ms(200));
        assert_eq!(time("3 microseconds"), ms(3));
        assert_eq!(time("0 ms"), ms(0));
        for text in ["10", "", "ms", "-1 ms", "10 km", "61 s", "1.2.3 ms"] {
            assert_eq!(time(text), None, "{text:?}");
        }
    }

    #[test]
    fn traits_that_make_no_sense_are_told() {
        let mut link = Traits::default();
        assert_eq!(link.applied(), None);
        link.note("latency", "10");
        link.note("packet_loss", "0.25");
        link.note("bandwidth", "1 GB");
        link.note("colour", "red");
        assert_eq!(link.applied(), Some(LinkTraits { loss: 0.25, ..LinkTraits::default() }));
        let told: Vec<String> =
            not_applied([&link, &link].into_iter()).iter().map(ToString::to_string).collect();
        assert_eq!(
            told,
            [
                "the latency of 2 links was ignored: expected a duration of at most 1 minute, such as 10 ms",
                "the bandwidth of 2 links was ignored: expected a bandwidth of at least 10 kbit, such as 10 Mbit",
            ]
        );
    }

    #[test]
    fn bandwidths_are_in_bits() {
        let read = ["10 Mbit", "1.5Gbit/s", "64 kbps", "10 Kibit"].map(bandwidth);
        assert_eq!(read, [10_000_000, 1_500_000_000, 64_000, 10_240].map(NonZeroU64::new));
        for text in ["100000", "10 MBps", "0 Mbit", "9 kbit", "-1 Mbit", "Mbit"] {
            assert_eq!(bandwidth(text), None, "{text:?}");
        }
    }
}

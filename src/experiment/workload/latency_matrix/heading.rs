//! What the name of a column says about its contents.

use gossip_sim::topology::file::link_traits::parse_latency;

use super::rows::{Row, is_numeric};
use crate::experiment::release::Release;

/// Words in the names of the columns of senders and receivers.
pub(super) const FROM_WORDS: [&str; 5] = ["from", "source", "src", "origin", "sender"];
pub(super) const TO_WORDS: [&str; 6] = ["to", "target", "destination", "dest", "dst", "receiver"];
pub(super) const LATENCY_WORDS: [&str; 6] =
    ["latency", "delay", "rtt", "ping", "trip", "roundtrip"];
/// These may be joined to a latency word, as in `avgrtt`.
const STATISTICS: [&str; 8] = ["avg", "average", "mean", "median", "med", "min", "max", "p"];
/// These suggest something else even beside a latency word, as in `rtt_stddev`.
const SPREAD_AND_LOSS: [&str; 9] =
    ["stddev", "std", "stdev", "mdev", "sd", "dev", "variance", "jitter", "loss"];
/// Other quantities and their units.
const OTHER_WORDS: &str = "bandwidth bw bitrate rate throughput capacity speed bps kbps mbps gbps \
    kbit mbit gbit bytes kb mb gb size mtu packets packetloss lost samples hops ttl distance km \
    miles latitude longitude price usd percent id index port date year timestamp count";
/// Like a size, these make the next words a condition of the measurement, as in `latency_no_loss`.
const CONDITION_WORDS: [&str; 6] = ["no", "zero", "with", "without", "under", "at"];
/// The most characters of a name that are examined.
const CHARS_MAX: usize = 200;

/// How strongly a name suggests latencies, in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Evidence {
    /// It names something else: `bandwidth_mbps`.
    Against,
    /// It has a latency word, but may name something else: `rtt_stddev`, `ping_count`.
    Doubtful,
    None,
    /// A latency word is part of a longer one: `avgrtt`.
    Joined,
    /// It has a latency word, and another quantity as a condition: `rtt_64_bytes`.
    Conditional,
    /// It has a latency word: `avg_rtt`.
    Word,
}

impl Evidence {
    pub(super) fn of(name: &str) -> Self {
        let words = words(name);
        let is_other = |text: &str| {
            OTHER_WORDS.split(' ').any(|word| has_word(text, &[word]))
                && !has_word(&words, &["ms", "us", "µs"])
        };
        // The last word says what `ping_timestamp` is, but not `RTT (64 bytes)` or `RTT of packets`.
        let is_phrase = name.contains(['(', '[']) || name.split(' ').count() > 2;
        let noun = words.rsplit(' ').next().filter(|_| !is_phrase).unwrap_or_default();
        let names_other = has_word(&words, &SPREAD_AND_LOSS) || is_other(noun);

        match () {
            () if names_other && !has_word(&words, &LATENCY_WORDS) => Self::Against,
            () if names_other => match without_condition(name).map(|rest| Self::of(&rest)) {
                Some(evidence) if evidence > Self::None => Self::Conditional,
                _ => Self::Doubtful,
            },
            () if has_word(name, &LATENCY_WORDS) => Self::Word,
            () if has_word(&words, &LATENCY_WORDS) => Self::Joined,
            () if is_other(&words) => Self::Against,
            () => Self::None,
        }
    }

    /// Like [`Self::of`], as a release judged the name.
    pub(super) fn in_release(name: &str, release: Release) -> Self {
        let is_word = || has_word(name, &LATENCY_WORDS) && !has_word(name, &SPREAD_AND_LOSS);
        match (release, Self::of(name)) {
            (Release::V0_1_2, _) if is_word() => Self::Word,
            (Release::V0_1_2, _) => Self::None,
            (Release::V0_1_3, Self::Doubtful | Self::Conditional) => Self::Against,
            (_, evidence) => evidence,
        }
    }
}

/// A name without the condition that ends it, if one does: `rtt` for `rtt_64_bytes` and `rtt_1kb`.
fn without_condition(name: &str) -> Option<String> {
    let name: String = name.chars().take(CHARS_MAX).collect();
    let parts = name.split(|c: char| !c.is_alphanumeric()).filter(|part| !part.is_empty());
    let parts: Vec<&str> = parts.collect();
    let is_size = |part: &str| is_numeric(part) || has_word(part, &["small", "large", "full"]);
    let start = parts.iter().rposition(|part| is_size(part) || has_word(part, &CONDITION_WORDS))?;
    // `rtt_64_stddev` is a spread at that size.
    let is_spread =
        is_size(parts[start]) && parts[start..].iter().any(|part| has_word(part, &SPREAD_AND_LOSS));
    (!is_spread).then(|| parts[..start].join("_"))
}

/// Whether a name is that of a mean or a median.
pub(super) fn is_typical(name: &str) -> bool {
    has_word(&words(name), &["avg", "average", "mean", "median", "med"])
        || name.to_ascii_lowercase().contains("p50")
}

/// The columns that a header names as senders and receivers.
pub(super) fn named_ends(header: &Row) -> Option<[usize; 2]> {
    let column = |words: &[&str]| header.cells.iter().position(|it| has_word(it, words));
    Some([column(&FROM_WORDS)?, column(&TO_WORDS)?]).filter(|[from, to]| from != to)
}

/// Whether `text` contains one of `words`, which are in lower case.
pub(super) fn has_word(text: &str, words: &[&str]) -> bool {
    let mut all = text.split(|c: char| !c.is_alphabetic());
    all.any(|word| words.iter().any(|it| word.eq_ignore_ascii_case(it)))
}

pub(super) fn is_time_unit(word: &str) -> bool {
    parse_latency("0", word).is_some()
}

/// The unit that ends a name, apart from statistics: in `rtt_us_p50`, but not in `rtt_us_east`,
/// `ping from us` or `10 sec avg`.
pub(super) fn unit(name: &str) -> Option<String> {
    let words = words(name);
    let mut rest = words.rsplit(' ').skip_while(|word| has_word(word, &STATISTICS));
    let last = rest.next().filter(|word| word.len() > 1 && is_time_unit(word))?;
    let is_place = rest.next().is_some_and(|word| has_word(word, &["from", "to"]));
    let is_period = name.split([' ', '(']).any(|word| word.parse::<f64>().is_ok());
    (!is_place && !is_period).then(|| last.into())
}

/// The words of a name, separated by spaces: `avg rtt Us` for `avgrttUs`.
pub(super) fn words(name: &str) -> String {
    let name: String = name.chars().take(CHARS_MAX).collect();
    let mut words = Vec::new();
    for mut rest in name.split(|c: char| !c.is_alphabetic()) {
        while !rest.is_empty() {
            let is_hump = |at: &usize| rest[..*at].ends_with(char::is_lowercase);
            let hump = rest.match_indices(char::is_uppercase).map(|it| it.0).find(is_hump);
            // `mSec` is one word.
            let end = hump.filter(|_| !is_time_unit(rest)).unwrap_or(rest.len());
            words.extend(split_joined(&rest[..end]).into_iter().filter(|it| !it.is_empty()));
            rest = &rest[end..];
        }
    }
    words.join(" ")
}

/// Splits `avgrttms` around its latency word, but not `starttime` or `mapping`.
fn split_joined(word: &str) -> [&str; 3] {
    let is_affix = |part: &str| {
        part.is_empty()
            || has_word(part, &STATISTICS)
            || has_word(part, &SPREAD_AND_LOSS)
            || is_time_unit(part)
    };
    let split = |core: &&str| {
        let (before, rest) = word.split_at(word.to_ascii_lowercase().find(core)?);
        let (core, after) = rest.split_at(core.len());
        (is_affix(before) && is_affix(after)).then_some([before, core, after])
    };
    ["rtt", "ping", "latency", "delay"].iter().find_map(split).unwrap_or([word, "", ""])
}

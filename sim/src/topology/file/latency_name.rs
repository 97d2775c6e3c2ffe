//! What a name or a caption says about latencies: whether the values are latencies, their unit, and
//! whether they are round trips. The links of a topology and the tables of regions share these rules.

use super::link_traits::parse_latency;

/// Words in the name of a latency.
pub const LATENCY_WORDS: [&str; 6] = ["latency", "delay", "rtt", "ping", "trip", "roundtrip"];
/// These may be joined to a latency word, as in `avgrtt`.
const STATISTICS: [&str; 8] = ["avg", "average", "mean", "median", "med", "min", "max", "p"];
/// These suggest something else even beside a latency word, as in `rtt_stddev`.
pub const SPREAD_AND_LOSS: [&str; 9] =
    ["stddev", "std", "stdev", "mdev", "sd", "dev", "variance", "jitter", "loss"];
/// Other quantities and their units.
const OTHER_WORDS: &str = "bandwidth bw bitrate rate throughput capacity speed bps kbps mbps gbps \
    kbit mbit gbit bytes kb mb gb size mtu packets packetloss lost samples hops ttl distance km \
    miles latitude longitude price usd percent id index port date year timestamp count";
/// Like a size, these make the next words a condition of the measurement, as in `latency_no_loss`.
const CONDITION_WORDS: [&str; 6] = ["no", "zero", "with", "without", "under", "at"];
/// Words in the name of a round-trip time.
pub const ROUND_TRIP_WORDS: [&str; 6] = ["rtt", "rtts", "ping", "roundtrip", "trip", "trips"];
/// Beside a round-trip word, these suggest that the times are already one-way.
const HALVED_WORDS: [&str; 4] = ["half", "halved", "divided", "not"];
/// The most characters of a name that are examined.
const CHARS_MAX: usize = 200;

/// How strongly a name suggests latencies, in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Evidence {
    /// It names something else: `bandwidth_mbps`.
    Against,
    /// It has a latency word, but may name something else: `rtt_stddev`, `ping_count`.
    Doubtful,
    /// It says nothing: `value`.
    None,
    /// A latency word is part of a longer one: `avgrtt`.
    Joined,
    /// It has a latency word, and another quantity as a condition: `rtt_64_bytes`.
    Conditional,
    /// It has a latency word: `avg_rtt`.
    Word,
}

impl Evidence {
    /// Judges a name.
    #[must_use]
    pub fn of(name: &str) -> Self {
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
}

/// A name without the condition that ends it, if one does: `rtt` for `rtt_64_bytes` and `rtt_1kb`.
fn without_condition(name: &str) -> Option<String> {
    let name: String = name.chars().take(CHARS_MAX).collect();
    let parts = name.split(|c: char| !c.is_alphanumeric()).filter(|part| !part.is_empty());
    let parts: Vec<&str> = parts.collect();
    let is_size = |part: &str| {
        part.starts_with(|c: char| c.is_ascii_digit())
            || has_word(part, &["small", "large", "full"])
    };
    let start = parts.iter().rposition(|part| is_size(part) || has_word(part, &CONDITION_WORDS))?;
    // `rtt_64_stddev` is a spread at that size.
    let is_spread =
        is_size(parts[start]) && parts[start..].iter().any(|part| has_word(part, &SPREAD_AND_LOSS));
    (!is_spread).then(|| parts[..start].join("_"))
}

/// Whether `text` contains one of `words`, which are in lower case.
#[must_use]
pub fn has_word(text: &str, words: &[&str]) -> bool {
    let mut all = text.split(|c: char| !c.is_alphabetic());
    all.any(|word| words.iter().any(|it| word.eq_ignore_ascii_case(it)))
}

/// Whether `word` is a unit of time.
#[must_use]
pub fn is_time_unit(word: &str) -> bool {
    parse_latency("0", word).is_some()
}

/// The unit that ends a name, apart from statistics: in `rtt_us_p50`, but not in `rtt_us_east`,
/// `ping from us` or `10 sec avg`.
#[must_use]
pub fn unit(name: &str) -> Option<String> {
    let words = words(name);
    let mut rest = words.rsplit(' ').skip_while(|word| has_word(word, &STATISTICS));
    let last = rest.next().filter(|word| word.len() > 1 && is_time_unit(word))?;
    let is_place = rest.next().is_some_and(|word| has_word(word, &["from", "to"]));
    let is_period = name.split([' ', '(']).any(|word| word.parse::<f64>().is_ok());
    (!is_place && !is_period).then(|| last.into())
}

/// The words of a name, separated by spaces: `avg rtt Us` for `avgrttUs`.
#[must_use]
pub fn words(name: &str) -> String {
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

/// Whether a caption calls times one-way.
#[must_use]
pub fn says_one_way(caption: &str) -> bool {
    let caption = caption.to_lowercase().replace(['-', '_'], " ");
    caption.contains("one way") || caption.contains("oneway")
}

/// Whether a caption suggests that round-trip times are already halved, as `RTT/2` does.
#[must_use]
pub fn says_halved(caption: &str) -> bool {
    let squeezed = caption.to_lowercase().replace(' ', "");
    let has_division = ROUND_TRIP_WORDS.iter().any(|word| squeezed.contains(&format!("{word}/2")));
    has_division || has_word(caption, &HALVED_WORDS) && has_word(caption, &ROUND_TRIP_WORDS)
}

/// The unit in a caption such as `latency (µs)`, `latency_us` or `Times in seconds, one-way`.
#[must_use]
pub fn unit_in(caption: &str) -> Option<&str> {
    let is_unit = |word: &str| !matches!(word, "US" | "n" | "m" | "M") && is_time_unit(word);
    let last = caption.trim_end_matches([')', ']', '.']).rsplit_once(['(', '[', '_', ' ']);
    let last = last.filter(|(before, unit)| {
        let rest = &caption[before.len()..];
        let is_plural = rest.starts_with("(s)")
            && before.ends_with(char::is_alphabetic)
            && !has_word(before, &LATENCY_WORDS)
            && !has_word(before, &["time"]);
        (!rest.starts_with(' ') || before.ends_with(" in")) && !is_plural && is_unit(unit)
    });

    last.map(|(_, unit)| unit).or_else(|| {
        let words = caption.split_whitespace();
        words.clone().zip(words.skip(1)).find_map(|(before, word)| {
            let unit = word.trim_matches(|c: char| c.is_ascii_punctuation());
            let is_marked =
                word.starts_with(['(', '[']) || has_word(before, &["in", "unit", "units"]);
            // Within a sentence, these are more likely something else.
            let is_clear = unit.chars().count() > 1 && !has_word(unit, &["us", "second"]);
            (is_marked && is_clear && is_unit(unit)).then_some(unit)
        })
    })
}

/// Whether a cell is how a spreadsheet, R, Python or a database writes a missing value.
#[must_use]
pub fn is_blank(cell: &str) -> bool {
    ["", "-", "–", "—", "na", "n/a", "#n/a", "<na>", "nan", "none", "null"]
        .iter()
        .any(|it| cell.eq_ignore_ascii_case(it))
}

/// Counts latencies without a unit, to tell whether they are plausible as milliseconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct BareLatencies {
    pub(super) all: usize,
    below_one: usize,
    from_thousand: usize,
}

impl BareLatencies {
    /// Counts a bare number, unless it is zero.
    pub fn add(&mut self, number: &str) {
        let Some(latency) = parse_latency(number, "ms").filter(|it| !it.is_zero()) else { return };
        self.all += 1;
        self.below_one += usize::from(latency.as_millis() == 0);
        self.from_thousand += usize::from(latency.as_secs() > 0);
    }

    /// Why the numbers may have another unit, if they do.
    #[must_use]
    pub fn doubt(&self) -> Option<&'static str> {
        match [self.below_one, self.from_thousand].map(|count| 2 * count > self.all) {
            [true, _] => Some("most are below 1, so they may be seconds"),
            [_, true] => Some("most are 1,000 or more, so they may be microseconds"),
            _ => None,
        }
    }
}

//! What the name of a column says about its contents, beyond whether they are latencies.

use gossip_sim::topology::file::Release;
use gossip_sim::topology::file::latency_name::{
    Evidence, LATENCY_WORDS, SPREAD_AND_LOSS, has_word, words,
};

use super::rows::Row;

/// Words in the names of the columns of senders and receivers.
pub(super) const FROM_WORDS: [&str; 5] = ["from", "source", "src", "origin", "sender"];
pub(super) const TO_WORDS: [&str; 6] = ["to", "target", "destination", "dest", "dst", "receiver"];

/// Like [`Evidence::of`], as a release judged the name.
pub(super) fn evidence_in(release: Release, name: &str) -> Evidence {
    let is_word = || has_word(name, &LATENCY_WORDS) && !has_word(name, &SPREAD_AND_LOSS);
    match (release, Evidence::of(name)) {
        (Release::V0_1_2, _) if is_word() => Evidence::Word,
        (Release::V0_1_2, _) => Evidence::None,
        (Release::V0_1_3, Evidence::Doubtful | Evidence::Conditional) => Evidence::Against,
        (_, evidence) => evidence,
    }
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

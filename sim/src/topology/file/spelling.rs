//! Finds likely typing mistakes in node ids.

use std::collections::HashMap;

use unicode_normalization::UnicodeNormalization;

use super::ids::Ids;
use super::label::excerpt;
use super::notice::Warning;

/// Longer ids were not typed by hand.
const TYPED_BYTES_MAX: usize = 256;
/// A non-numeric id is suspicious only if there are more than this many ids for each such id.
const NUMBERS_PER_ODD_ID: usize = 5;
const ODD_IDS_MAX: usize = 2;

/// Returns the first likely typo. If a file does not declare its nodes, a typo creates a new node.
pub(super) fn likely_mistake(ids: &Ids) -> Option<Warning> {
    let mut by_key: HashMap<String, &str> = HashMap::new();
    for id in ids.iter().filter(|id| id.len() <= TYPED_BYTES_MAX) {
        let Some(key) = key(id) else { continue };
        let similar = ids.find(&key).map(|other| ids.get(other)).or_else(|| by_key.insert(key, id));
        if let Some(other) = similar {
            return Some(Warning::SimilarIds(excerpt(id), excerpt(other)));
        }
    }
    let odd = ids.iter().filter(|id| id.parse::<i64>().is_err() && id.parse::<u64>().is_err());
    let odd: Vec<_> = odd.take(ODD_IDS_MAX + 1).collect();
    let stands_out = odd.len() <= ODD_IDS_MAX && ids.len() > odd.len() * NUMBERS_PER_ODD_ID;
    odd.first().filter(|_| stands_out).map(|id| Warning::OddId(excerpt(id)))
}

/// Normalises an id's case, character width, spacing, leading zeros and final full stop. Returns
/// `None` if that changes nothing.
fn key(id: &str) -> Option<String> {
    if id.bytes().all(|byte| byte.is_ascii_digit()) && !id.starts_with('0') {
        return None;
    }
    let lower =
        if id.is_ascii() { id.into() } else { id.nfkc().collect::<String>() }.to_lowercase();
    let key = match lower.parse::<u64>() {
        Ok(number) => number.to_string(),
        Err(_) => lower.trim_end_matches('.').split_whitespace().collect::<Vec<_>>().join(" "),
    };
    (key != id).then_some(key)
}

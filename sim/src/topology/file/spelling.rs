//! Finds likely typing mistakes in node ids.

use std::collections::HashMap;

use unicode_normalization::UnicodeNormalization;

use super::ids::Ids;
use super::label::excerpt;
use super::notice::Warning;

/// Longer ids are assumed to be generated rather than typed, and are not compared.
const TYPED_BYTES_MAX: usize = 256;
/// Non-numeric ids are suspicious only if they are rare: fewer than one in this many ids.
const IDS_PER_NON_NUMERIC: usize = 5;
/// With more non-numeric ids than this, they are assumed to be intentional.
const NON_NUMERIC_IDS_MAX: usize = 2;

/// Returns the first likely typo. If a file does not declare its nodes, a typo creates a new node.
pub(super) fn likely_mistake(ids: &Ids) -> Option<Warning> {
    let mut by_canonical: HashMap<String, &str> = HashMap::new();
    for id in ids.iter().filter(|id| id.len() <= TYPED_BYTES_MAX) {
        let Some(canonical) = canonical(id) else { continue };
        // The canonical spelling may itself be an id. It may also be the canonical spelling of an
        // earlier id, which `insert` then returns.
        let similar = ids
            .find(&canonical)
            .map(|other| ids.get(other))
            .or_else(|| by_canonical.insert(canonical, id));
        if let Some(other) = similar {
            return Some(Warning::SimilarIds(excerpt(id), excerpt(other)));
        }
    }

    let non_numeric =
        ids.iter().filter(|id| id.parse::<i64>().is_err() && id.parse::<u64>().is_err());
    let non_numeric: Vec<_> = non_numeric.take(NON_NUMERIC_IDS_MAX + 1).collect();
    let stands_out = non_numeric.len() <= NON_NUMERIC_IDS_MAX
        && ids.len() > non_numeric.len() * IDS_PER_NON_NUMERIC;
    non_numeric.first().filter(|_| stands_out).map(|id| Warning::OddId(excerpt(id)))
}

/// Normalises an id's case, character width, spacing, leading zeros and final full stop. Returns
/// `None` if that changes nothing.
fn canonical(id: &str) -> Option<String> {
    if id.bytes().all(|byte| byte.is_ascii_digit()) && !id.starts_with('0') {
        return None;
    }
    let composed: String = if id.is_ascii() { id.into() } else { id.nfkc().collect() };
    let lower = composed.to_lowercase();
    let canonical = match lower.parse::<u64>() {
        Ok(number) => number.to_string(),
        Err(_) => lower.trim_end_matches('.').split_whitespace().collect::<Vec<_>>().join(" "),
    };
    (canonical != id).then_some(canonical)
}

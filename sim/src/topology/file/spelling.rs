//! Finds likely typing mistakes in node ids.
//!
//! These are names that differ only in spelling, such as `Bern` and `Bern.`, and a word that occurs
//! once among numbers. They are accepted if the file declares its nodes, or the user confirms their
//! number.

use std::collections::HashMap;

use unicode_normalization::UnicodeNormalization;

use super::ids::Ids;
use super::label::excerpt;

/// Longer ids are assumed to be generated rather than typed, and are not compared.
const TYPED_BYTES_MAX: usize = 256;
/// Non-numeric ids are suspicious only if they are rare: fewer than one in this many ids.
const IDS_PER_NON_NUMERIC: usize = 5;
/// With more non-numeric ids than this, they are assumed to be intentional.
const NON_NUMERIC_IDS_MAX: usize = 2;

/// Describes the first likely typo. If a file does not declare its nodes, a typo creates a new node.
/// `is_leaf` is whether the node with an index has only one link.
pub(super) fn likely_mistake(ids: &Ids, is_leaf: impl Fn(u32) -> bool) -> Option<String> {
    let mut by_canonical: HashMap<String, &str> = HashMap::new();
    for id in ids.iter().filter(|id| id.len() <= TYPED_BYTES_MAX) {
        let Some(canonical) = canonical(id) else { continue };
        // The canonical spelling may itself be an id. It may also be the canonical spelling of an
        // earlier id, which `insert` then returns.
        let similar = ids
            .find(&canonical)
            .map(|other| ids.get(other))
            .filter(|other| *other != id)
            .or_else(|| by_canonical.insert(canonical, id));
        if let Some(other) = similar {
            let [id, other] = [id, other].map(excerpt);
            return Some(format!("`{id}` and `{other}` could be one node or two"));
        }
    }

    let non_numeric =
        ids.iter().filter(|id| id.parse::<i64>().is_err() && id.parse::<u64>().is_err());
    let non_numeric: Vec<_> = non_numeric.take(NON_NUMERIC_IDS_MAX + 1).collect();
    let stands_out = non_numeric.len() <= NON_NUMERIC_IDS_MAX
        && ids.len() > non_numeric.len() * IDS_PER_NON_NUMERIC;
    // A name with several links, such as `hub`, is no accident.
    let odd =
        non_numeric.into_iter().find(|id| stands_out && ids.find(id).is_some_and(&is_leaf))?;
    Some(format!("`{}` occurs once, and the other nodes are numbers", excerpt(odd)))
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

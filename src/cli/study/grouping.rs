//! Grouping that keeps the order of cases.

use std::collections::BTreeMap;

/// Groups items by key, in order of first appearance.
pub(super) fn grouped<T, K: Ord + Clone>(
    items: impl Iterator<Item = T>,
    key: impl Fn(&T) -> K,
) -> Vec<(K, Vec<T>)> {
    let mut groups = Vec::<(K, Vec<T>)>::new();
    let mut indices = BTreeMap::new();
    for item in items {
        let index = *indices.entry(key(&item)).or_insert_with_key(|key| {
            groups.push((key.clone(), Vec::new()));
            groups.len() - 1
        });
        groups[index].1.push(item);
    }
    groups
}

//! A map keyed by origin, optimised for few entries.
//!
//! A node has one entry per origin that ever sent a message: usually a handful, sometimes 100,000.
//! The smallest B-tree node has room for eleven, so small maps use a sorted list instead.

use std::collections::BTreeMap;

use crate::ids::Origin;

/// The maximum number of entries kept in a list.
const LIST_MAX: usize = 16;

/// Values by origin, in order.
#[derive(Clone, Debug)]
pub(crate) enum ByOrigin<T> {
    Few(Vec<(Origin, T)>),
    Many(BTreeMap<Origin, T>),
}

impl<T> Default for ByOrigin<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> ByOrigin<T> {
    /// The empty map.
    pub(crate) const fn new() -> Self {
        Self::Few(Vec::new())
    }

    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Few(list) => list.len(),
            Self::Many(tree) => tree.len(),
        }
    }

    pub(crate) fn get(&self, origin: Origin) -> Option<&T> {
        match self {
            Self::Few(list) => search(list, origin).ok().map(|index| &list[index].1),
            Self::Many(tree) => tree.get(&origin),
        }
    }

    pub(crate) fn get_mut(&mut self, origin: Origin) -> Option<&mut T> {
        match self {
            Self::Few(list) => search(list, origin).ok().map(|index| &mut list[index].1),
            Self::Many(tree) => tree.get_mut(&origin),
        }
    }

    pub(crate) fn remove(&mut self, origin: Origin) -> Option<T> {
        match self {
            Self::Few(list) => search(list, origin).ok().map(|index| list.remove(index).1),
            Self::Many(tree) => tree.remove(&origin),
        }
    }

    /// The entries from this origin on, in order.
    pub(crate) fn iter_from(&self, from: Origin) -> impl Iterator<Item = (Origin, &T)> {
        // One of the two is empty. Chaining them gives both variants the same iterator type.
        let (list, tree) = match self {
            Self::Few(list) => (&list[search(list, from).unwrap_or_else(|index| index)..], None),
            Self::Many(tree) => (&[][..], Some(tree.range(from..))),
        };
        let tree = tree.into_iter().flatten().map(|(origin, value)| (*origin, value));
        list.iter().map(|(origin, value)| (*origin, value)).chain(tree)
    }
}

impl<T: Default> ByOrigin<T> {
    /// The value for `origin`, inserting the default if there is none.
    pub(crate) fn or_default(&mut self, origin: Origin) -> &mut T {
        if let Self::Few(list) = self
            && list.len() == LIST_MAX
            && search(list, origin).is_err()
        {
            // Never converted back: a node that has seen many origins is likely to see more.
            *self = Self::Many(std::mem::take(list).into_iter().collect());
        }

        match self {
            Self::Few(list) => {
                let index = search(list, origin).unwrap_or_else(|index| {
                    // Allocate only one slot for the first entry, since it may be the only one.
                    if list.capacity() == 0 {
                        list.reserve_exact(1);
                    }
                    list.insert(index, (origin, T::default()));
                    index
                });
                &mut list[index].1
            }
            Self::Many(tree) => tree.entry(origin).or_default(),
        }
    }
}

/// The index of `origin` in a sorted list, or the index at which to insert it.
fn search<T>(list: &[(Origin, T)], origin: Origin) -> Result<usize, usize> {
    list.binary_search_by_key(&origin, |(other, _)| *other)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::ids::NodeId;

    fn origin(node: u32) -> Origin {
        Origin { node: NodeId(node), incarnation: 1 }
    }

    proptest! {
        #[test]
        fn matches_btree_map(steps in prop::collection::vec((any::<bool>(), 1u32..40), 0..90)) {
            let (mut map, mut model) = (ByOrigin::<u32>::new(), BTreeMap::new());
            for (add, node) in steps {
                if add {
                    *map.or_default(origin(node)) += node;
                    *model.entry(origin(node)).or_default() += node;
                } else {
                    map.remove(origin(node));
                    model.remove(&origin(node));
                }
                prop_assert_eq!(map.get(origin(node)), model.get(&origin(node)));
                let rest: Vec<_> = map.iter_from(origin(node)).collect();
                let expected: Vec<_> = model.range(origin(node)..).map(|(o, v)| (*o, v)).collect();
                prop_assert_eq!(rest, expected);
            }
        }
    }
}

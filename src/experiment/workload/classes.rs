//! Divides the nodes into classes: `40Mbit:20%,1Gbit:1-8,12,100Mbit`.
//!
//! A class has a value, such as a bandwidth, and after a colon either node numbers or a percentage
//! of the nodes that are not listed by number. Classes with neither share the remaining nodes
//! equally.

use gossip_protocol::NodeRanges;
use gossip_sim::simulator::experiment::Chosen;
use rand::SeedableRng;
use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::SliceRandom;

use super::latency_matrix::REGIONS_MAX;
use crate::settings::value::{self, ValueError};

/// The most classes in one list: one for each region.
const CLASSES_MAX: usize = REGIONS_MAX;
/// Percentages may miss 100% by this much through rounding, as 3 × 33.33% does.
const TOLERANCE: f64 = 0.000_5;

/// A list of classes, none of which overlap.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Classes<T>(Vec<Class<T>>);

/// A value, and the nodes that have it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Class<T> {
    pub(crate) value: T,
    /// A [`Chosen::Share`] is a fraction of the nodes that no class lists by number.
    pub(crate) nodes: Chosen,
}

impl<T> Classes<T> {
    /// Parses a list, with `parse` for the values.
    pub(crate) fn parse(
        text: &str,
        parse: impl Fn(&str) -> Result<T, ValueError>,
    ) -> Result<Self, ValueError> {
        let mut items: Vec<(T, Option<Chosen>)> = Vec::new();
        for item in text.split(',').map(str::trim) {
            // A comma also separates the node numbers of one class.
            if let (Some((_, Some(Chosen::Nodes(ranges)))), Ok(more)) =
                (items.last_mut(), value::nodes(item))
            {
                ranges.extend(more);
                continue;
            }

            if items.len() == CLASSES_MAX {
                return Err(ValueError::ClassCount(CLASSES_MAX));
            }
            items.push(match item.rsplit_once(':') {
                Some((value, nodes)) => {
                    (parse(value.trim())?, Some(value::selection(nodes.trim())?))
                }
                None => (parse(item)?, None),
            });
        }

        let given: f64 = items.iter().filter_map(|(_, nodes)| share(nodes.as_ref()?)).sum();
        let unsized_classes = items.iter().filter(|(_, nodes)| nodes.is_none()).count();
        if given > 1.0 + TOLERANCE {
            return Err(ValueError::ClassesExceedAll);
        }
        let rest = Chosen::Share((1.0 - given).max(0.0) / unsized_classes.max(1) as f64);

        let class = |(value, nodes): (T, Option<Chosen>)| {
            let nodes = match nodes.unwrap_or(rest.clone()) {
                Chosen::Nodes(mut ranges) => {
                    ranges.sort_unstable();
                    Chosen::Nodes(value::merge_ranges(ranges))
                }
                share => share,
            };
            Class { value, nodes }
        };

        let classes = Self(items.into_iter().map(class).collect());
        match classes.named().windows(2).find(|pair| pair[1].0 <= pair[0].1) {
            Some(pair) => Err(ValueError::ClassesOverlap(pair[1].0)),
            None => Ok(classes),
        }
    }

    /// Classes of the same size. There is at least one value.
    pub(crate) fn equal(values: impl ExactSizeIterator<Item = T>) -> Self {
        let nodes = Chosen::Share(1.0 / values.len() as f64);
        Self(values.map(|value| Class { value, nodes: nodes.clone() }).collect())
    }

    /// A single class.
    pub(crate) fn only(value: T, nodes: Chosen) -> Self {
        Self(vec![Class { value, nodes }])
    }

    /// The classes, in the order given.
    pub(crate) fn iter(&self) -> std::slice::Iter<'_, Class<T>> {
        self.0.iter()
    }

    /// The highest node number that a class names.
    pub(crate) fn last_named(&self) -> Option<u32> {
        self.named().last().map(|(_, last)| *last)
    }

    /// Whether each of `nodes` nodes is in a class. No class may list a number above `nodes`.
    pub(crate) fn covers(&self, nodes: u32) -> bool {
        let named: u32 = self.named().iter().map(|(first, last)| last - first + 1).sum();
        named == nodes
            || self.0.iter().filter_map(|it| share(&it.nodes)).sum::<f64>() >= 1.0 - TOLERANCE
    }

    /// The value of each of `nodes` nodes, node 1 first. No class may list a number above `nodes`.
    ///
    /// Percentages take consecutive parts of one random order of the nodes. With the same seed,
    /// two lists with the same percentages and node numbers therefore have the same classes.
    pub(crate) fn assign(&self, nodes: u32, seed: u64) -> Vec<Option<&T>> {
        let mut values = vec![None; nodes as usize];
        for Class { value, nodes } in &self.0 {
            let Chosen::Nodes(ranges) = nodes else { continue };
            for (first, last) in ranges {
                values[*first as usize - 1..*last as usize].fill(Some(value));
            }
        }

        let mut order: Vec<usize> = (0..values.len()).collect();
        order.shuffle(&mut Xoshiro256PlusPlus::seed_from_u64(seed));
        order.retain(|index| values[*index].is_none());

        let shares = || self.0.iter().filter_map(|it| Some((&it.value, share(&it.nodes)?)));
        let total: f64 = shares().map(|(_, share)| share).sum();
        let scale = order.len() as f64 / if total >= 1.0 - TOLERANCE { total } else { 1.0 };
        let mut start = 0;
        let mut sum = 0.0;
        for (value, share) in shares() {
            sum += share;
            let end = ((sum * scale).round() as usize).min(order.len());
            order[start..end].iter().for_each(|index| values[*index] = Some(value));
            start = end;
        }
        values
    }

    /// How many of `nodes` nodes each class has, which is the same for every seed.
    pub(crate) fn sizes(&self, nodes: u32) -> Vec<usize> {
        let numbered =
            |(value, class): (usize, &Class<T>)| Class { value, nodes: class.nodes.clone() };
        let numbered = Classes(self.0.iter().enumerate().map(numbered).collect());
        let mut sizes = vec![0; self.0.len()];
        numbered.assign(nodes, 0).into_iter().flatten().for_each(|class| sizes[*class] += 1);
        sizes
    }

    /// The ranges of all classes, sorted.
    fn named(&self) -> NodeRanges {
        let mut named = NodeRanges::new();
        for class in &self.0 {
            if let Chosen::Nodes(ranges) = &class.nodes {
                named.extend(ranges);
            }
        }
        named.sort_unstable();
        named
    }
}

fn share(nodes: &Chosen) -> Option<f64> {
    if let Chosen::Share(share) = nodes { Some(*share) } else { None }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::prelude::*;

    use super::*;

    fn parse(text: &str) -> Result<Classes<char>, ValueError> {
        Classes::parse(text, |name| value::keyword(name, &[("a", 'a'), ("b", 'b'), ("c", 'c')]))
    }

    /// The class of each node, or `-`.
    fn assigned(text: &str, nodes: u32, seed: u64) -> String {
        parse(text).unwrap().assign(nodes, seed).iter().map(|it| *it.unwrap_or(&'-')).collect()
    }

    fn sizes(text: &str, nodes: u32) -> [usize; 4] {
        let all = assigned(text, nodes, 1);
        ['a', 'b', 'c', '-'].map(|class| all.matches(class).count())
    }

    #[test]
    fn classes_get_their_nodes_their_share_or_the_rest() {
        assert_eq!(assigned("a:1-2,5, b:4 ,c", 7, 1), "aacbacc");
        assert_eq!(sizes("a,b,c", 30), [10, 10, 10, 0]);
        assert_eq!(sizes("a:10%,b,c", 100), [10, 45, 45, 0]);
        assert_eq!(sizes("a:1-20,b:25%", 100), [20, 20, 0, 60]);
        assert_eq!(sizes("a:33.33%,b:33.33%,c:33.33%", 30_000), [10_000, 10_000, 10_000, 0]);
    }

    #[test]
    fn assignment_depends_only_on_seed_and_fractions() {
        assert_eq!(assigned("a:30%,b", 50, 1).replace('a', "c"), assigned("c:30%,b", 50, 1));
        assert_ne!(assigned("a:30%,b", 50, 1), assigned("a:30%,b", 50, 2));
    }

    #[test]
    fn contradictions_are_rejected() {
        assert_matches!(parse("a:60%,b:41%"), Err(ValueError::ClassesExceedAll));
        assert_matches!(parse("a:1-5,9,b:7-9"), Err(ValueError::ClassesOverlap(9)));
        assert_matches!(parse(&["a"; CLASSES_MAX + 1].join(",")), Err(ValueError::ClassCount(_)));
        for text in ["", "a,", "a:", ":1", "a,3", "a:10%,3", "a:0", "a:5-1", "d"] {
            assert!(parse(text).is_err(), "{text:?}");
        }
    }

    proptest! {
        #[test]
        fn covers_agrees_with_assign(
            parts in prop::collection::vec(
                prop::sample::select(
                    &["a", "b:1-9", "c:10-40", "a:33.33%", "b:50%", "c:0%", "7", "b:100%", ":", "é"][..],
                ),
                1..5,
            ),
            seed: u64,
        ) {
            if let Ok(classes) = parse(&parts.join(",")) {
                let values = classes.assign(40, seed);
                prop_assert_eq!(values.iter().all(Option::is_some), classes.covers(40));
            }
        }
    }
}

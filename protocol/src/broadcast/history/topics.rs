//! Which topics a block of the history has, so that a replay of other topics need not load it.
//!
//! A block lists its topics. If they are too many, all are cut to the same length, so the list may
//! match a topic that the block lacks, but never misses one. Unlike a Bloom filter, it also answers for
//! any prefix.

use serde::{Deserialize, Serialize};

use super::{Saved, unpack};
use crate::ids::topic::Filter;

/// The most that a list takes in memory. That is a thirty-second of a full block.
const BYTES_MAX: usize = 8 << 10;
/// What a name takes besides its bytes.
const NAME_BYTES: usize = 32;

/// The topics of some messages. Its encoding outlives releases.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockTopics {
    /// Sorted, and without duplicates.
    names: Vec<Box<[u8]>>,
    /// The length to which topics are cut, if they are.
    cut_at: Option<u8>,
}

impl BlockTopics {
    /// Returns the topics of packed messages.
    #[must_use]
    pub fn of(packed: &[u8]) -> Self {
        let mut topics = Self::default();
        let mut last = None;

        for message in unpack(packed).map(|range| Saved::decode(&packed[range])) {
            // A replay must meet damage, and a message that waits for its sender's earlier start.
            let Some(message) = message.filter(|it| it.predecessor().is_none()) else {
                return Self { names: vec![Box::default()], cut_at: Some(0) };
            };
            let (topic, _) = message.content();
            if last.replace(topic) != Some(topic) {
                topics.insert(topic.as_bytes());
            }
        }
        topics
    }

    /// Adds the topics of further messages.
    pub fn add(&mut self, other: &Self) {
        if let Some(length) = other.cut_at {
            self.cut(length);
        }
        other.names.iter().for_each(|name| self.insert(name));
    }

    /// Returns false only if no message matches.
    #[must_use]
    pub fn may_match(&self, filter: Filter<'_>) -> bool {
        let (Filter::Topic(text) | Filter::Prefix(text)) = filter;
        let wanted = self.shortened(text.as_bytes());
        let next = self.names.get(self.names.partition_point(|name| **name < *wanted));
        next.is_some_and(|name| match filter {
            Filter::Topic(_) => **name == *wanted,
            Filter::Prefix(_) => name.starts_with(wanted),
        })
    }

    /// Returns about how much memory it takes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.names.iter().map(|name| NAME_BYTES + name.len()).sum()
    }

    fn shortened<'a>(&self, topic: &'a [u8]) -> &'a [u8] {
        &topic[..self.cut_at.map_or(topic.len(), |length| topic.len().min(length.into()))]
    }

    fn insert(&mut self, topic: &[u8]) {
        let name = self.shortened(topic);
        let Err(index) = self.names.binary_search_by(|other| (**other).cmp(name)) else { return };
        self.names.insert(index, name.into());

        while self.bytes() > BYTES_MAX {
            let longest = self.names.iter().map(|name| name.len()).max().unwrap_or(1);
            self.cut(u8::try_from(longest - 1).unwrap_or(u8::MAX));
        }
    }

    fn cut(&mut self, length: u8) {
        let length = self.cut_at.map_or(length, |earlier| earlier.min(length));
        self.cut_at = Some(length);

        for name in self.names.iter_mut().filter(|name| name.len() > length.into()) {
            *name = name[..length.into()].into();
        }
        self.names.dedup();
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn of(topics: &[String]) -> BlockTopics {
        let mut list = BlockTopics::default();
        topics.iter().for_each(|topic| list.insert(topic.as_bytes()));
        list
    }

    #[test]
    fn many_topics_still_rule_out_another_family() {
        let list = of(&Vec::from_iter((0..5_000).map(|number| format!("logs/{number}"))));
        assert!(list.may_match(Filter::Topic("logs/4999")));
        assert!(!list.may_match(Filter::Topic("orders")) && !list.may_match(Filter::Topic("logs")));
        assert!(!list.may_match(Filter::Prefix("logs/x")));
    }

    proptest! {
        #[test]
        fn misses_no_topic_and_is_exact_until_it_is_cut(
            topics in prop::collection::vec("[abé]{0,9}", 0..500),
            split in any::<prop::sample::Index>(),
            wanted in prop::collection::vec("[abé]{0,9}", 20),
        ) {
            let (first, second) = topics.split_at(split.index(topics.len() + 1));
            let mut list = of(first);
            list.add(&of(second));
            prop_assert!(list.bytes() <= BYTES_MAX);

            for filter in wanted.iter().chain(&topics).flat_map(|it| [Filter::Topic(it), Filter::Prefix(it)]) {
                let has_match = topics.iter().any(|topic| filter.matches(topic));
                prop_assert!(list.may_match(filter) == has_match || (!has_match && list.cut_at.is_some()));
            }
        }
    }
}

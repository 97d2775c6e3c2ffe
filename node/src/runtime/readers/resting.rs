//! The loans that wait for a message of their topics, by topic.
//!
//! The loop does not read them until the node's [`Lookout`] names such a topic, or wakes all.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use gossip_protocol::{Filter, Lookout, Monotonic, Node, Now, Wake};

use super::Loan;

#[derive(Debug, Default)]
pub(super) struct Resting {
    by_topic: BTreeMap<String, Vec<Loan>>,
    by_prefix: BTreeMap<String, Vec<Loan>>,
    /// Includes the length of each key of `by_prefix`.
    prefix_lengths: BTreeSet<usize>,
    len: usize,
    lookout: Lookout,
}

impl Resting {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Loan> {
        self.by_topic.values().chain(self.by_prefix.values()).flatten()
    }

    pub(super) fn deadline(&self) -> Option<Monotonic> {
        (self.len > 0).then(|| self.lookout.deadline())
    }

    /// Takes those of the `awake` loans that may rest. All of them have just been read.
    pub(super) fn admit(&mut self, now: Now, node: &Node, awake: &mut Vec<Loan>) {
        for loan in awake.extract_if(.., |loan| loan.subscription.resting_filter().is_some()) {
            if self.len == 0 {
                self.lookout = Lookout::default();
                node.look_out(now, &mut self.lookout, |_| {});
            }
            if let Some(reader) = loan.reader.upgrade() {
                reader.has_rested.store(true, Ordering::Release);
            }

            let place = match loan.subscription.resting_filter() {
                Some(Filter::Topic(topic)) => self.by_topic.entry(topic.into()),
                Some(Filter::Prefix(prefix)) => {
                    self.prefix_lengths.insert(prefix.len());
                    self.by_prefix.entry(prefix.into())
                }
                None => unreachable!("only a loan with a filter is taken"),
            };
            place.or_default().push(loan);
            self.len += 1;
        }
    }

    /// Moves the loans that may have something to read to `awake`.
    pub(super) fn wake(&mut self, now: Now, node: &Node, awake: &mut Vec<Loan>) {
        if self.len == 0 {
            return;
        }

        let Self { by_topic, by_prefix, prefix_lengths, len, lookout } = self;
        let awake_before = awake.len();
        let wake = node.look_out(now, lookout, |topic| {
            let prefixes = prefix_lengths.iter().filter_map(|length| topic.get(..*length));
            let matching = prefixes.filter_map(|prefix| by_prefix.remove(prefix));
            awake.extend(matching.chain(by_topic.remove(topic)).flatten());
        });
        *len -= awake.len() - awake_before;

        if wake == Wake::All {
            self.wake_all(awake);
        }
    }

    pub(super) fn wake_all(&mut self, awake: &mut Vec<Loan>) {
        let maps = [std::mem::take(&mut self.by_topic), std::mem::take(&mut self.by_prefix)];
        awake.extend(maps.into_iter().flat_map(BTreeMap::into_values).flatten());
        self.prefix_lengths.clear();
        self.len = 0;
    }
}

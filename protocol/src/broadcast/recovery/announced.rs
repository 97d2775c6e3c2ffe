//! Remembers the bare copies that arrived before their messages.
//!
//! Say A streams to B and C, and B's bare copy reaches C before A's payload. C cannot record that copy,
//! because it has no such message yet. When the payload arrives, C sends its own copy to B. B has
//! already sent the copy that would acknowledge it, so C would wait until it probes. Meanwhile, B
//! would seem to lag, and C would pause all senders. So the early copy counts as the acknowledgement.

use crate::broadcast::links::Links;
use crate::ids::MessageId;
use crate::ids::link::LinkId;
use crate::ids::set::{IdRange, IdSet};

/// Beyond this many ranges, a link's announcements are forgotten, and probes settle their messages.
const RANGES_MAX: usize = 1_024;

/// The messages that each neighbour has announced, and that have not arrived since. Usually empty.
#[derive(Debug, Default)]
pub(in crate::broadcast) struct Announced(Vec<(LinkId, IdSet)>);

impl Announced {
    /// Notes a bare copy of an unknown message.
    pub(in crate::broadcast) fn insert(&mut self, links: &Links, link: LinkId, id: MessageId) {
        if let Some((_, ids)) = self.0.iter_mut().find(|(other, _)| *other == link) {
            if ids.ranges() >= RANGES_MAX {
                *ids = IdSet::default();
            }
            ids.insert(id);
        } else {
            self.0.retain(|(other, _)| links.get(*other).is_some());
            self.0.push((link, IdSet::from_iter([IdRange::one(id)])));
        }
    }

    /// Removes and returns the announcements of messages that have just arrived.
    pub(super) fn take(&mut self, arrived: IdRange) -> Vec<(LinkId, IdRange)> {
        let mut taken = Vec::new();
        self.0.retain_mut(|(link, ids)| {
            let first = taken.len();
            taken.extend(ids.ids().common_with(arrived).map(|range| (*link, range)));
            taken[first..].iter().for_each(|(_, range)| ids.remove_range(*range));
            !ids.is_empty()
        });
        taken
    }
}

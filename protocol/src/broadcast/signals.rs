//! What strategies do by themselves: in rounds, and when the strategy of a neighbour tells them something.

use std::collections::{BTreeMap, VecDeque};

use super::Broadcast;
use super::relay::copier::Copier;
use super::store::{Found, Store};
use super::strategy::{Act, Messages, Moment, Partners, Strategy};
use crate::datagram::wire::{ABOUT_MAX, About, Frame, Signal};
use crate::effects::Effects;
use crate::ids::link::Sender;
use crate::ids::{MessageId, NodeId};
use crate::report::{Sent, What};
use crate::time::Monotonic;

/// A word about one message, to be sent together with others of its kind.
pub(super) type Told = (NodeId, Signal, About);

/// So many times as many bytes may be sent because others ask where repair is off.
const ASKED_WITHOUT_REPAIR: usize = 16;

/// The last signals about single messages that a node remembers, in 40 bytes each: some hundred messages of a tree.
const TOLD_LATELY_MAX: usize = 1_024;

/// The last signals about single messages that this node sent, for traces.
#[derive(Debug, Default)]
pub(super) struct ToldLately {
    list: VecDeque<(Monotonic, MessageId, NodeId, What)>,
    /// The time of the newest one that is forgotten.
    forgotten: Option<Monotonic>,
}

impl ToldLately {
    fn note(&mut self, now: Monotonic, to: NodeId, signal: Signal, about: &[About]) {
        let what = match signal {
            Signal::Announce => What::Announcement,
            Signal::Ask => What::Request,
            Signal::Graft => What::Graft,
            Signal::Prune => What::Prune,
            // These say what spreads, not how.
            Signal::Call | Signal::News | Signal::Known | Signal::Answer | Signal::Unwanted => {
                return;
            }
        };
        self.list.extend(about.iter().map(|about| (now, about.id, to, what)));
        let spare = self.list.len().saturating_sub(TOLD_LATELY_MAX);
        self.forgotten = self.list.drain(..spare).next_back().map(|(at, ..)| at).or(self.forgotten);
    }
}

impl Messages for Store {
    fn is_known(&self, id: MessageId) -> bool {
        self.knows(id)
    }

    fn is_held(&self, id: MessageId) -> bool {
        matches!(self.find(id), Found::Held(_))
    }
}

impl Broadcast {
    /// The strategy of a neighbour tells this one's something.
    pub(crate) fn on_signal(
        &mut self,
        fx: &mut Effects,
        from: Sender,
        signal: Signal,
        about: &[About],
    ) {
        // Messages go over links. Who has none here any more may not know that yet.
        let link = self.links.way_to(from);
        if self.links.has(link) {
            // Without repair nothing brings what is left out.
            let more = if fx.config.spreading.repair { 1 } else { ASKED_WITHOUT_REPAIR };
            let most = fx.config.limits.repair_reply_bytes_max.saturating_mul(more);
            self.consult(fx, Some(most), |strategy, moment| {
                strategy.told(moment, link, signal, about)
            });
        }
    }

    /// Has the strategy act by itself where it is time to.
    pub(super) fn act_by_itself(&mut self, fx: &mut Effects) {
        if self.strategy.deadline().is_some_and(|deadline| deadline <= fx.now) {
            self.consult(fx, None, |strategy, moment| strategy.act(moment));
        }
    }

    /// Has the strategy act. Because others ask, it may send so many bytes of copies until the next flush, and one message
    /// more: a member could else make this node send any amount.
    fn consult(
        &mut self,
        fx: &mut Effects,
        asked_max: Option<usize>,
        ask: impl FnOnce(&mut dyn Strategy, Moment<'_>),
    ) {
        let (mut acts, mut signals) = (Vec::new(), Vec::new());
        let moment = Moment {
            now: fx.now(),
            partners: &self.links,
            messages: &self.store,
            rng: &mut fx.rng,
            acts: &mut acts,
            signals: &mut signals,
        };
        ask(&mut *self.strategy, moment);
        for of_message in acts.chunk_by(|(a, _), (b, _)| a == b) {
            if asked_max.is_some_and(|most| self.asked_bytes > most as u64) {
                fx.counters.limit_repair_replies_cut += 1;
                break;
            }
            let before = fx.counters.rumor_bytes_sent;
            self.send_copies(fx, of_message);
            if asked_max.is_some() {
                self.asked_bytes += fx.counters.rumor_bytes_sent - before;
            }
        }
        let node = |link| self.links.node(link);
        for (id, act) in acts {
            if let Act::Tell(link, signal, value) = act {
                self.told.extend(node(link).map(|to| (to, signal, About { id, value })));
            }
        }
        for (link, signal, about) in signals {
            if let Some(to) = node(link) {
                fx.counters.signals_sent += 1;
                self.told_lately.get_or_insert_default().note(fx.now, to, signal, &about);
                fx.send(to, &Frame::Signal { signal, about });
            }
        }
    }

    /// Sends the copies of a message that came earlier.
    fn send_copies(&mut self, fx: &mut Effects, acts: &[(MessageId, Act)]) {
        let Some((id, _)) = acts.first() else { return };
        let copies = acts.iter().map(|(_, act)| *act).filter(|act| !matches!(act, Act::Tell(..)));
        let Found::Held(slot) = self.store.find(*id) else { return };
        let Self { store, links, told, .. } = self;
        let mut first = Vec::new();
        store.update_at(slot, |record| {
            let (rumor, on_links) = record.first_copy();
            let mut copier = Copier::new(&rumor, links);
            copier.carry_out(fx, copies, on_links, told, |link| first.push(link));
            let Copier { sent, bytes, .. } = copier;
            record.copies_sent = record.copies_sent.saturating_add(sent);
            record.bytes_sent += bytes;
            if !first.is_empty() {
                record.copied = fx.now;
            }
        });
        if !first.is_empty() {
            first.sort_unstable();
            self.expect_back(fx, slot, |copies| first.binary_search(&copies.link).is_ok());
        }
        // What is noted of links takes memory.
        self.evict(fx);
    }

    /// Sends the words about single messages, together where they are of one kind. Due before each flush.
    pub(super) fn send_told(&mut self, fx: &mut Effects) {
        self.told.sort_unstable();
        for told in self.told.chunk_by(|a, b| (a.0, a.1) == (b.0, b.1)) {
            for part in told.chunks(ABOUT_MAX) {
                let about: Vec<About> = part.iter().map(|(.., about)| *about).collect();
                fx.counters.signals_sent += 1;
                self.told_lately.get_or_insert_default().note(fx.now, told[0].0, told[0].1, &about);
                fx.send(told[0].0, &Frame::Signal { signal: told[0].1, about });
            }
        }
        self.told.clear();
    }

    /// All that the strategy sent about a message that is held.
    pub(crate) fn sent(&self, id: MessageId) -> Sent {
        let Some(record) = self.store.get(id) else { return Sent::default() };
        let mut sent: BTreeMap<(NodeId, What), u32> = BTreeMap::new();
        let nothing = ToldLately::default();
        let told = self.told_lately.as_deref().unwrap_or(&nothing);
        let mut is_all = told.forgotten.is_none_or(|until| until < record.arrived);
        for copies in record.copies.iter().filter(|copies| copies.sent > 0) {
            // Nobody remembers where links led that are gone.
            let Some(to) = self.links.node(copies.link) else {
                is_all = false;
                continue;
            };
            let bare = u32::from(copies.sent_bare);
            sent.insert((to, What::Text), u32::from(copies.sent) - bare);
            sent.insert((to, What::Bare), bare);
        }
        for (_, _, to, what) in told.list.iter().filter(|(_, about, ..)| *about == id) {
            *sent.entry((*to, *what)).or_default() += 1;
        }
        let partners: &dyn Partners = &self.links;
        let eager = partners.iter().filter(|link| self.strategy.is_eager(id, *link));
        sent.extend(eager.filter_map(|link| Some(((self.links.node(link)?, What::Eager), 1))));
        let list = sent.into_iter().filter(|(_, count)| *count > 0);
        Sent { list: list.map(|((to, what), count)| (to, what, count)).collect(), is_all }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use super::*;
    use crate::report::Holding;
    use crate::testing::table::Table;

    /// The answer of a node about a message: all that it sent.
    fn sent(table: &mut Table, node: u32, id: MessageId) -> Sent {
        match table.node(node).holding(id) {
            Holding::Held(_, sent) => sent,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_node_tells_what_its_strategy_sent_to_whom() {
        let mut table = Table::with(3, &[(1, 2), (1, 3), (2, 3)], |config| {
            Arc::make_mut(&mut config.spreading).strategy = "tree".parse().unwrap();
        });
        let [first, second] = ["apple", "banana"].map(|text| {
            let id = table.send(1, text);
            table.run(Duration::from_secs(1));
            id
        });
        let (one, three) = (NodeId(1), NodeId(3));
        // The copies of 2 and 3 cross. So that link is no part of the tree.
        let told = [(one, What::Eager, 1), (three, What::Text, 1), (three, What::Prune, 1)];
        assert_eq!(sent(&mut table, 2, first), Sent { list: told.into(), is_all: true });
        let told = [(one, What::Eager, 1), (three, What::Announcement, 1)];
        assert_eq!(sent(&mut table, 2, second), Sent { list: told.into(), is_all: true });

        // Of what was long ago, a node knows some, and that it is not all.
        let (now, others) = (table.now().monotonic, vec![About::from(second); TOLD_LATELY_MAX]);
        table.node(2).broadcast.told_lately.get_or_insert_default().note(
            now,
            one,
            Signal::Prune,
            &others,
        );
        let told = [(one, What::Eager, 1), (three, What::Text, 1)];
        assert_eq!(sent(&mut table, 2, first), Sent { list: told.into(), is_all: false });
        table.kill(3);
        table.run(Duration::from_secs(30));
        let told = [(one, What::Eager, 1)];
        assert_eq!(sent(&mut table, 2, first), Sent { list: told.into(), is_all: false });
    }
}

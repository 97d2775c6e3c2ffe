//! Runs the strategy outside the relay path, on its timer and on signals from peers, and executes
//! the actions that it returns.

use std::collections::BTreeMap;

use super::Broadcast;
use super::relay::copier::{Components, Copier};
use super::store::{Found, Store};
use super::strategy::{Act, Messages, Moment, Partners, Strategy};
use crate::datagram::frame::{About, Signal};
use crate::effects::Effects;
use crate::ids::link::Sender;
use crate::ids::{MessageId, NodeId};
use crate::report::{Sent, What};

/// With repair off, the budget for responses to signals is this many times larger.
const BUDGET_FACTOR_WITHOUT_REPAIR: usize = 16;

impl Messages for Store {
    fn is_known(&self, id: MessageId) -> bool {
        self.knows(id) || self.is_arriving(id)
    }

    fn is_held(&self, id: MessageId) -> bool {
        matches!(self.find(id), Found::Held(_))
    }
}

impl Broadcast {
    /// Passes a peer's signal to the strategy.
    pub(crate) fn on_signal(
        &mut self,
        fx: &mut Effects,
        from: Sender,
        signal: Signal,
        about: &[About],
    ) {
        // The sender may not know yet that its link is down.
        let link = self.links.way_to(from);
        if self.links.has(link) {
            // Without repair nothing brings what is left out.
            let more = if fx.config.spreading.repair { 1 } else { BUDGET_FACTOR_WITHOUT_REPAIR };
            let most = fx.config.limits.repair_reply_bytes_max.saturating_mul(more);
            self.run_strategy(fx, Some(most), |strategy, moment| {
                strategy.on_signal(moment, link, signal, about)
            });
        }
    }

    /// Runs the strategy if its deadline has passed.
    pub(super) fn tick_strategy(&mut self, fx: &mut Effects) {
        if self.strategy.deadline().is_some_and(|deadline| deadline <= fx.now) {
            self.run_strategy(fx, None, |strategy, moment| strategy.on_timer(moment));
        }
    }

    /// Calls the strategy and executes its actions. `budget` limits the bytes of copies per flush,
    /// plus one message, so that a peer's signals cannot make this node send without bound.
    fn run_strategy(
        &mut self,
        fx: &mut Effects,
        budget: Option<usize>,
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
            if budget.is_some_and(|most| self.signals.response_bytes > most as u64) {
                fx.counters.limit_repair_replies_cut += 1;
                break;
            }
            let before = fx.counters.rumor_bytes_sent;
            self.send_copies(fx, of_message);
            if budget.is_some() {
                self.signals.response_bytes += fx.counters.rumor_bytes_sent - before;
            }
        }
        let node = |link| self.links.node(link);
        for (id, act) in acts {
            if let Act::Tell(link, signal, value) = act
                && let Some(to) = node(link)
            {
                self.signals.queue(to, signal, About { id, value });
            }
        }
        for (link, signal, about) in signals {
            if let Some(to) = node(link) {
                self.signals.send(fx, to, signal, about);
            }
        }
    }

    /// Sends copies of a stored message.
    fn send_copies(&mut self, fx: &mut Effects, acts: &[(MessageId, Act)]) {
        let Some((id, _)) = acts.first() else { return };
        let copies = acts.iter().map(|(_, act)| *act).filter(|act| !matches!(act, Act::Tell(..)));
        let Found::Held(slot) = self.store.find(*id) else { return };
        let Self { store, links, signals, transport, recovery, .. } = self;
        let mut first = Vec::new();
        store.update_at(slot, |record| {
            let (rumor, on_links) = record.first_copy_mut();
            let components = Components { links, transport, signals, acks: &mut recovery.acks };
            let mut copier = Copier::new(&rumor, components);
            copier.execute(fx, copies, on_links, |link| first.push(link));
            let Copier { sent, bytes, .. } = copier;
            record.copies_sent = record.copies_sent.saturating_add(sent);
            record.bytes_sent += bytes;
            if !first.is_empty() {
                record.copied = fx.now;
            }
        });
        if !first.is_empty() {
            first.sort_unstable();
            self.recovery.probes.on_copies_sent(fx, &self.store, &mut self.links, slot, |copies| {
                first.binary_search(&copies.link).is_ok()
            });
        }
        // What is noted of links takes memory.
        self.evict(fx);
    }

    /// Returns what the strategy sent about a stored message, and to whom.
    pub(crate) fn sent(&self, id: MessageId) -> Sent {
        let Some(record) = self.store.get(id) else { return Sent::default() };
        let mut sent: BTreeMap<(NodeId, What), u32> = BTreeMap::new();
        let mut is_all = self.signals.is_complete_since(record.arrived);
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
        for signal in self.signals.sent_about(id) {
            *sent.entry(signal).or_default() += 1;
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
    use crate::broadcast::signals::HISTORY_MAX;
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
        let node = table.node(2);
        let others = vec![About::from(second); HISTORY_MAX];
        node.broadcast.signals.send(&mut node.fx, NodeId(9), Signal::Prune, others);
        let told = [(one, What::Eager, 1), (three, What::Text, 1)];
        assert_eq!(sent(&mut table, 2, first), Sent { list: told.into(), is_all: false });
        table.kill(3);
        table.run(Duration::from_secs(30));
        let told = [(one, What::Eager, 1)];
        assert_eq!(sent(&mut table, 2, first), Sent { list: told.into(), is_all: false });
    }
}

//! Runs the strategy outside the relay path, on its timer and on signals from peers, and executes
//! the actions that it returns.
//!
//! The *relay path* (`relay`) handles each copy of a message as it arrives. A *signal* is a control
//! message between strategies, such as a request for a message. A strategy's *actions* are the
//! copies and signals that it wants sent.

use std::collections::BTreeMap;

use super::Broadcast;
use super::relay::copier::{Components, Copier};
use crate::broadcast::links::Links;
use crate::broadcast::store::{Lookup, Store};
use crate::broadcast::strategy::{
    Action, Context, Kind, Messages, Output, Partners, Peers, Signal, SignalKind, Strategy,
};
use crate::datagram::extension::CustomSignal;
use crate::datagram::frame::{self, About};
use crate::effects::Effects;
use crate::ids::link::{LinkId, Sender};
use crate::ids::{MessageId, NodeId};
use crate::report::{Sent, What};

/// With repair off, the budget for responses to signals is this many times larger.
const BUDGET_FACTOR_WITHOUT_REPAIR: usize = 16;

/// Why a strategy sends copies of stored messages. Each cause has a budget of bytes per flush, so
/// that neither a peer nor a faulty strategy can make this node send without bound. The budget is
/// checked before each message, so the copies of the last message may exceed it.
#[derive(Clone, Copy, Debug)]
pub(super) enum Cause {
    /// In response to a peer's signal.
    Response,
    /// On the strategy's own initiative, for example from its timer.
    Initiative,
}

impl Messages for Store {
    fn is_known(&self, id: MessageId) -> bool {
        self.knows(id) || self.is_arriving(id)
    }

    fn is_stored(&self, id: MessageId) -> bool {
        matches!(self.find(id), Lookup::Held(_))
    }
}

impl Peers for Links {
    fn peer(&self, link: LinkId) -> Option<NodeId> {
        self.node(link)
    }
}

/// Creates the context for one call of the strategy. `subject` is the message that the call is
/// about, if any.
pub(super) fn context<'a>(
    fx: &'a mut Effects,
    links: &'a Links,
    store: &'a Store,
    subject: Option<MessageId>,
    output: &'a mut Output,
) -> Context<'a> {
    let mut cx = Context::new(fx.config.node, fx.now(), links, store, &mut fx.rng, subject, output);
    cx.rtt = fx.sessions.overall_rtt();
    cx.sessions = Some(&fx.sessions);
    cx.repairs = fx.config.spreading.repair;
    cx
}

impl Broadcast {
    /// Passes a peer's standard signal to the strategy.
    pub(crate) fn on_signal(
        &mut self,
        fx: &mut Effects,
        from: Sender,
        signal: frame::Signal,
        about: &[About],
    ) {
        if let (frame::Signal::Prune, [about]) = (signal, about) {
            self.on_prune(fx, from.node, about.id);
        }
        self.pass_signal(fx, from, &Signal::new(SignalKind(Kind::Standard(signal)), about, &[]));
    }

    /// Passes a peer's custom signal to the strategy, unless the signal belongs to another
    /// strategy.
    pub(crate) fn on_custom_signal(
        &mut self,
        fx: &mut Effects,
        from: Sender,
        custom: &CustomSignal,
    ) {
        if fx.config.spreading.strategy.tag() == Some(custom.strategy) {
            let signal =
                Signal::new(SignalKind::custom(custom.number), &custom.about, &custom.data);
            self.pass_signal(fx, from, &signal);
        }
    }

    fn pass_signal(&mut self, fx: &mut Effects, from: Sender, signal: &Signal<'_>) {
        // Ignore a signal on a link that is down. Its sender may not know of that yet.
        let link = self.links.counting_link(from);
        if self.links.has(link) {
            self.run_strategy(fx, Cause::Response, |it, cx| it.on_signal(cx, link, signal));
        }
    }

    /// Runs the strategy if its deadline has passed.
    pub(super) fn tick_strategy(&mut self, fx: &mut Effects) {
        if self.strategy.deadline().is_some_and(|deadline| deadline <= fx.now) {
            self.run_strategy(fx, Cause::Initiative, |strategy, cx| strategy.on_timer(cx));
            self.strategy.on_timer_ran(fx.now);
        }
    }

    /// Calls the strategy and executes its actions.
    pub(super) fn run_strategy(
        &mut self,
        fx: &mut Effects,
        cause: Cause,
        call: impl FnOnce(&mut dyn Strategy, &mut Context<'_>),
    ) {
        let mut output = Output::default();
        let cx = &mut context(fx, &self.links, &self.store, None, &mut output);
        call(&mut *self.strategy.handlers, cx);
        output.remove_repeats();
        self.execute(fx, cause, &mut output);
    }

    /// Executes the actions in `output`, except those in `output.subject`, which the relay path
    /// executes itself.
    pub(super) fn execute(&mut self, fx: &mut Effects, cause: Cause, output: &mut Output) {
        fx.counters.limit_control_dropped += output.dropped;

        // Send the copies, one message at a time, until the budget is spent.
        for message_actions in output.stored.chunk_by(|(a, _), (b, _)| a == b) {
            let (spent, budget) = self.budget(fx, cause);
            if *spent > budget as u64 {
                fx.counters.limit_repair_replies_cut += 1;
                break;
            }

            let before = fx.counters.rumor_bytes_sent;
            self.send_copies(fx, message_actions);
            let (spent, _) = self.budget(fx, cause);
            *spent += fx.counters.rumor_bytes_sent - before;
        }

        // Signals do not count towards the budget. Those about a single message are queued, and
        // those in `output.frames` get a frame of their own.
        for &(id, action) in &output.stored {
            if let Action::Signal(link, kind, value) = action
                && let Some(to) = self.links.node(link)
            {
                self.signals.queue(fx, to, kind, About { id, value });
            }
        }
        for (link, kind, about, data) in output.frames.drain(..) {
            if let Some(to) = self.links.node(link) {
                self.signals.send(fx, &*self.strategy.handlers, to, kind, about, data);
            }
        }
    }

    /// Returns the bytes spent since the last flush, and the budget for this cause.
    fn budget(&mut self, fx: &Effects, cause: Cause) -> (&mut u64, usize) {
        let limits = &fx.config.limits;
        let signals = &mut self.signals;
        // Without repair, a dropped copy is never recovered.
        let factor = if fx.config.spreading.repair { 1 } else { BUDGET_FACTOR_WITHOUT_REPAIR };
        match cause {
            Cause::Response => {
                (&mut signals.response_bytes, limits.repair_reply_bytes_max.saturating_mul(factor))
            }
            Cause::Initiative => {
                (&mut signals.initiative_bytes, limits.retained_bytes_max.saturating_mul(2))
            }
        }
    }

    /// Sends the copies among `actions`, which must all be about the same stored message.
    fn send_copies(&mut self, fx: &mut Effects, actions: &[(MessageId, Action)]) {
        let Some((id, _)) = actions.first() else { return };
        let copies = actions.iter().map(|(_, it)| *it).filter(|it| matches!(it, Action::Copy(_)));
        let Lookup::Held(slot) = self.store.find(*id) else { return };

        // Add the message's age only if messages can expire. A strategy sends recent messages, so
        // the age is otherwise not worth its bytes.
        let aged_annotation =
            self.retention_age().map(|_| self.store.annotation_at(slot, fx.now).to_vec());

        let Self { store, links, signals, transport, recovery, .. } = self;
        // The links that get their first copy of this message.
        let mut first_links = Vec::new();
        store.update_at(slot, |record| {
            let (mut rumor, on_links) = record.first_copy_mut();
            rumor.annotation = aged_annotation.as_deref().unwrap_or(rumor.annotation);
            let components = Components { links, transport, signals, acks: &mut recovery.acks };
            let on_first = |link| first_links.push(link);
            let stats = Copier::execute(fx, &[rumor], components, copies, on_links, on_first);

            record.copies_sent = record.copies_sent.saturating_add(stats.sent);
            record.bytes_sent += stats.bytes[0];
            if !first_links.is_empty() {
                record.copied = fx.now;
            }
        });

        self.on_first_copies(fx, slot.as_range(), &mut first_links);
        // The per-link state may have grown the store.
        self.evict(fx);
    }

    /// Returns what the strategy sent about a stored message, and to whom, for a trace. The result
    /// also lists the *eager* links, which form the message's tree or mesh. Its `is_all` field says
    /// whether the list is complete.
    pub(crate) fn sent(&self, id: MessageId) -> Sent {
        let Some(record) = self.store.get(id) else { return Sent::default() };
        let mut sent: BTreeMap<(NodeId, What), u32> = BTreeMap::new();
        let mut is_all = self.signals.is_complete_since(record.arrived);

        for copies in record.copies.iter().filter(|copies| copies.sent > 0) {
            // The peer of a link that is down is no longer known.
            let Some(to) = self.links.node(copies.link) else {
                is_all = false;
                continue;
            };
            // `Text` counts the copies with the payload, and `Bare` those without.
            let bare = u32::from(copies.sent_bare);
            sent.insert((to, What::Text), u32::from(copies.sent) - bare);
            sent.insert((to, What::Bare), bare);
        }

        for signal in self.signals.sent_about(id) {
            *sent.entry(signal).or_default() += 1;
        }

        let partners = (0..self.links.count()).map(|index| self.links.at(index));
        let eager = partners.filter(|link| self.strategy.handlers.is_eager(id, *link));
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
    use crate::broadcast::coordinator::signals::HISTORY_MAX;
    use crate::report::Holding;
    use crate::testing::network::TestNetwork;

    /// Returns what a node reports having sent about a message.
    fn sent(network: &mut TestNetwork, node: u32, id: MessageId) -> Sent {
        match network.node(node).holding(id) {
            Holding::Held(_, sent) => sent,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn reports_sent_copies_and_signals() {
        let mut network = TestNetwork::with(3, &[(1, 2), (1, 3), (2, 3)], |config| {
            Arc::make_mut(&mut config.spreading).strategy = "tree".parse().unwrap();
        });
        let [first, second] = ["apple", "banana"].map(|text| {
            let id = network.send(1, text);
            network.run(Duration::from_secs(1));
            id
        });
        let (one, three) = (NodeId(1), NodeId(3));
        // The nodes form a triangle. Nodes 2 and 3 both get the first message from node 1 and relay
        // it to each other. Node 2 thus gets a duplicate, and prunes its link to node 3.
        let expected = [(one, What::Eager, 1), (three, What::Text, 1), (three, What::Prune, 1)];
        assert_eq!(sent(&mut network, 2, first), Sent { list: expected.into(), is_all: true });
        // On the pruned link, the second message is only announced.
        let expected = [(one, What::Eager, 1), (three, What::Announcement, 1)];
        assert_eq!(sent(&mut network, 2, second), Sent { list: expected.into(), is_all: true });

        // Once the signal history overflows, the report is marked as incomplete.
        let node = network.node(2);
        let others = vec![About::from(second); HISTORY_MAX];
        let Broadcast { signals, strategy, .. } = &mut node.broadcast;
        let kind = SignalKind::PRUNE;
        signals.send(&mut node.fx, &*strategy.handlers, NodeId(9), kind, others, Vec::new());
        let expected = [(one, What::Eager, 1), (three, What::Text, 1)];
        assert_eq!(sent(&mut network, 2, first), Sent { list: expected.into(), is_all: false });

        // Copies on a link that has gone down are no longer listed.
        network.kill(3);
        network.run(Duration::from_secs(30));
        let expected = [(one, What::Eager, 1)];
        assert_eq!(sent(&mut network, 2, first), Sent { list: expected.into(), is_all: false });
    }
}

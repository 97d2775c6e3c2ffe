//! Retained values in a simulation, and the invariants on them.
//!
//! A subscriber must read each value exactly as it was sent, and neither the subscriber nor its
//! node may ever go back to an older value. Once the network has converged,
//! [`Simulation::diverging_value`] checks that all nodes have the same values, or know that they
//! lack one which another node really has.
//!
//! A gap must never occur among values.

use std::collections::BTreeMap;

use gossip_protocol::{Item, MessageId, Node, Now, RetainError, StartAt, Subscription, Topic};

use super::allowances::Allowance;
use super::invariants::{Accepted, Sent, Stamp, ValueEffect};
use super::{Life, Simulation};

/// The number of topics over which an application spreads its values. It is small enough that a
/// node can hold all values even under the lowest `id_ranges_max` that a random scenario sets.
const TOPICS: u8 = 5;

/// A subscriber to a node's retained values. It is replaced when the node restarts.
#[derive(Debug, Default)]
pub(super) struct Values {
    subscription: Option<Subscription>,
    /// The stamp of the latest value read on each topic.
    pub(super) read: BTreeMap<Topic, Stamp>,
}

impl Values {
    /// Reads and checks the values that have changed. If `is_audit` is set, also checks that the
    /// node still has every value that was read, or has heard of a newer one.
    pub(super) fn on_step(
        &mut self,
        node: &Node,
        now: Now,
        sent: &BTreeMap<MessageId, Sent>,
        is_audit: bool,
    ) -> Result<(), String> {
        let subscribe = || node.subscribe(None, StartAt::Retained);
        let subscription = self.subscription.get_or_insert_with(subscribe);
        let batches = std::iter::repeat_with(|| node.read(now, subscription).items);
        for item in batches.take_while(|items| !items.is_empty()).flatten() {
            let Item::Message(value) = item else { return Err("read a gap of values".into()) };
            let id = value.id;
            let stamp = (value.stamp.time, value.id);

            let is_as_sent = |it: &Sent| match it.effect.filter(|_| it.topic == value.topic) {
                Some(ValueEffect::Sets) => it.payload.matches(&value.payload),
                Some(ValueEffect::Clears) => value.payload.is_empty(),
                None => false,
            };
            if !sent.get(&id).is_some_and(is_as_sent) {
                return Err(format!("read the value {id}, which was not sent like that"));
            }

            if let Some((_, newer)) = self.read.insert(value.topic, stamp).filter(|it| *it >= stamp)
            {
                return Err(format!("read the value {id} after {newer}"));
            }
        }

        if !is_audit {
            return Ok(());
        }

        let current = current(node, sent);
        let is_replaced = |topic: &Topic, stamp: &Stamp| {
            let mut writes =
                sent.iter().filter(|(_, it)| it.effect.is_some() && it.topic == *topic);
            is_unknown(node, topic) && writes.any(|(id, it)| (it.stamp_time, *id) > *stamp)
        };
        let mut lacking =
            self.read.iter().filter(|(topic, stamp)| current.get(topic) < Some(stamp));
        match lacking.find(|(topic, stamp)| !is_replaced(topic, stamp)) {
            Some((topic, (_, id))) => Err(format!("has lost the value {id} on {topic}")),
            None => Ok(()),
        }
    }
}

/// The stamps of a node's values, including cleared ones.
fn current<'a>(node: &Node, sent: &'a BTreeMap<MessageId, Sent>) -> BTreeMap<&'a Topic, Stamp> {
    let value = |id| {
        let sent = sent.get(&id)?;
        Some((&sent.topic, (sent.stamp_time, id)))
    };
    node.retained_ids().filter_map(value).collect()
}

fn is_unknown(node: &Node, topic: &Topic) -> bool {
    node.unknown_retained("").any(|unknown| unknown == *topic)
}

impl Simulation {
    /// Sets the retained value of a topic from a node. An empty payload clears it.
    ///
    /// # Errors
    ///
    /// Returns [`RetainError`] if the node rejects the message.
    ///
    /// # Panics
    ///
    /// If the node is not up.
    #[doc(hidden)]
    pub fn send_retained(
        &mut self,
        node: u32,
        topic: &Topic,
        payload: &[u8],
    ) -> Result<MessageId, RetainError> {
        let index = node as usize - 1;
        let relays = 1;
        let member = &mut self.members[index];
        assert!(member.life == Life::Up, "node {node} is not up");

        let now = member.now(self.at);
        let node = member.node.as_mut().expect("a node that is up");
        let id = node.send_retained(now, topic, payload, relays)?;

        // The marker of a cleared value has its topic as the payload.
        let (bytes, effect) = match payload {
            [] => (topic.as_str().as_bytes(), ValueEffect::Clears),
            _ => (payload, ValueEffect::Sets),
        };
        let message = Accepted { id, topic, payload: bytes, relays };
        self.checker.accepted(self.at, &self.members[index], message, self.members.len());
        self.checker.on_retained(id, effect);
        self.on_accepted(index, id);

        self.network.draw_hop_times();
        // Flush the node, so that the message goes out.
        self.drive(index, |_, _, _| ());
        Ok(id)
    }

    /// Sets a retained value to `payload`, or clears a value one time in four. The hash of the
    /// payload chooses the action and the topic.
    pub(super) fn send_as_value(&mut self, node: u32, payload: &[u8]) {
        let &[topic, action, ..] = blake3::hash(payload).as_bytes();
        let topic = format!("value/{}", topic % TOPICS).parse().expect("a valid topic");
        // Ignore a refusal, for example at the limit on topics.
        let _ = self.send_retained(node, &topic, if action % 4 == 0 { &[] } else { payload });
    }

    /// Whether a node that `node` can reach has a newer value than the last one that it served.
    fn has_newer_value(&self, node: u32, topic: &Topic) -> bool {
        let served = self.running(node).and_then(|running| running.values.read.get(topic));
        let mut others = self.component(node).into_iter().filter_map(|other| self.node(other));
        others.any(|other| current(other, &self.checker.sent).get(topic) > served)
    }

    /// Describes the first retained value that a node lacks, although it has no newer one and a
    /// neighbour has it. In a connected network, `None` means that all nodes have the same values.
    #[doc(hidden)]
    #[must_use]
    pub(crate) fn diverging_value(&self) -> Option<String> {
        let sent = &self.checker.sent;
        self.alive().filter(|_| self.checker.has_values).find_map(|member| {
            let node = member.node.as_deref()?;
            let own = current(node, sent);
            let neighbours = self.neighbours(member.id.0);
            let neighbour_nodes = neighbours.iter().filter_map(|it| self.node(*it));

            let mut unknown = neighbour_nodes.clone().flat_map(|it| it.unknown_retained(""));
            if let Some(topic) = unknown.find(|it| !own.contains_key(it) && !is_unknown(node, it)) {
                return Some(format!("node {} has not heard of a value on {topic}", member.id));
            }

            let mut named = node.unknown_retained("").filter(|topic| !topic.as_str().is_empty());
            if let Some(topic) = named.find(|topic| {
                !self.has_newer_value(member.id.0, topic) && !self.may_have_refused_value(topic)
            }) {
                return Some(format!(
                    "node {} reports {topic} as unknown, but no node has a newer value",
                    member.id
                ));
            }

            let mut their_values = neighbour_nodes.flat_map(|neighbour| current(neighbour, sent));
            let (topic, (_, id)) = their_values.find(|(topic, stamp @ (_, id))| {
                let is_refused = || sent[id].is_too_large_for(member) && is_unknown(node, topic);
                own.get(topic) < Some(stamp)
                    && !self.allowances.grant(Allowance::TooLarge, is_refused())
            })?;
            Some(format!("node {} lacks the value {id} on {topic}", member.id))
        })
    }
}

//! The messages that a node has accepted, and that wait for their replicas while more are sent.

use std::collections::VecDeque;

use gossip_protocol::{Limits, MessageId, Monotonic};

use super::window::Window;

/// The unconfirmed messages of one stream, and the window that limits them.
#[derive(Debug, Default)]
pub struct Unconfirmed {
    ids: Vec<MessageId>,
    /// What each takes of the node's retention, and when it was accepted.
    records: VecDeque<(usize, Monotonic)>,
    /// What all of them take.
    bytes: usize,
    window: Window,
}

impl Unconfirmed {
    pub(super) fn new(window: Window) -> Self {
        Self { window, ..Self::default() }
    }

    pub(super) fn window(&self) -> &Window {
        &self.window
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns their ids, in order.
    #[must_use]
    pub fn ids(&self) -> &[MessageId] {
        &self.ids
    }

    /// Returns how many payloads of the `next` sizes fit the window and these limits. A lone message
    /// of any size does.
    pub fn room(
        &self,
        messages_max: usize,
        bytes_max: usize,
        next: impl Iterator<Item = usize>,
    ) -> usize {
        let bytes_max = bytes_max.min(self.window.bytes());

        let mut bytes = self.bytes;
        let fitting = next.take(messages_max.saturating_sub(self.ids.len())).take_while(|size| {
            bytes += Limits::record_bytes(*size);
            bytes <= bytes_max
        });
        fitting.count().max(usize::from(self.ids.is_empty()))
    }

    /// Adds messages that the node has accepted, with the sizes of their payloads.
    pub fn extend(
        &mut self,
        now: Monotonic,
        ids: &[MessageId],
        sizes: impl Iterator<Item = usize>,
    ) {
        for (id, bytes) in ids.iter().zip(sizes.map(Limits::record_bytes)) {
            self.ids.push(*id);
            self.records.push_back((bytes, now));
            self.bytes += bytes;
        }
    }

    /// Removes the first `count` messages, which are confirmed, and returns their ids.
    pub fn on_confirmed(&mut self, now: Monotonic, count: usize) -> Vec<MessageId> {
        let accepted_at = self.records.front().map_or(now, |(_, at)| *at);
        let waiting = self.bytes;

        let ids = self.take(count);
        self.window.on_confirmed(waiting - self.bytes, waiting, now.since(accepted_at));
        ids
    }

    /// Removes all messages, and returns their ids.
    pub fn abandon(&mut self) -> Vec<MessageId> {
        self.take(self.ids.len())
    }

    fn take(&mut self, count: usize) -> Vec<MessageId> {
        self.bytes -= self.records.drain(..count).map(|(bytes, _)| bytes).sum::<usize>();
        let rest = self.ids.split_off(count);
        std::mem::replace(&mut self.ids, rest)
    }
}

//! The messages of [`Handle::enqueue`](crate::Handle::enqueue), which wait for the send window
//! without their sender.
//!
//! A message is validated on its way in, and leaves only by being accepted, so none can get lost here.

use std::collections::VecDeque;

use crossbeam_channel::Sender;
use gossip_protocol::{Limits, MessageId, Monotonic, Node, Now, Refused, Topic};

use super::admission::{ADMISSION_TIMEOUT, Admission, Admitted, RELAYS, Refusal};

/// The capacity, unless a sixteenth of the retention is less. A shutdown accepts all of it at once.
const MESSAGES_MAX: usize = 1_024;
const BYTES_MAX: usize = 1 << 20;

pub(crate) struct SendQueue {
    /// The payloads in order, with those that follow each other on one topic in a group.
    groups: VecDeque<(Topic, VecDeque<Vec<u8>>)>,
    bytes: usize,
    /// The messages that have ever been queued, and those of them that the node has accepted.
    queued: u64,
    accepted: u64,
    last_id: Option<MessageId>,
    waiters: Vec<(Wait, Monotonic, Sender<Admitted>)>,
    is_closed: bool,
    messages_max: u64,
    bytes_max: usize,
    payload_bytes_max: usize,
}

/// A caller waits until the node has accepted this many messages, and for a flush has saved them.
#[derive(Clone, Copy)]
pub(crate) struct Wait {
    accepted: u64,
    is_flush: bool,
}

impl SendQueue {
    pub(super) fn new(limits: &Limits) -> Self {
        Self {
            groups: VecDeque::new(),
            bytes: 0,
            queued: 0,
            accepted: 0,
            last_id: None,
            waiters: Vec::new(),
            is_closed: false,
            messages_max: limits.share_messages().clamp(1, MESSAGES_MAX) as u64,
            bytes_max: limits.share_bytes().clamp(1, BYTES_MAX),
            payload_bytes_max: limits.message_bytes_max(),
        }
    }

    /// Queues a message, and returns whether it is the only one.
    pub(crate) fn push(&mut self, topic: &Topic, payload: &[u8]) -> Result<bool, Refused> {
        let bytes = payload.len();
        let bytes_max = self.payload_bytes_max;
        match self.groups.back_mut() {
            _ if self.is_closed => return Err(Refused::Leaving),
            _ if topic.is_reserved() => return Err(Refused::ReservedTopic),
            _ if bytes == 0 => return Err(Refused::Empty),
            _ if bytes > bytes_max => return Err(Refused::TooLong { bytes, bytes_max }),
            _ if self.queued - self.accepted >= self.messages_max
                || self.bytes >= self.bytes_max =>
            {
                return Err(Refused::Full);
            }
            Some((last, payloads)) if last == topic => payloads.push_back(payload.to_vec()),
            _ => self.groups.push_back((topic.clone(), [payload.to_vec()].into())),
        }

        self.bytes += Limits::record_bytes(bytes);
        self.queued += 1;
        Ok(self.queued - self.accepted == 1)
    }

    /// Returns the wait for a quarter of what is queued.
    pub(crate) fn room(&self) -> Wait {
        Wait {
            accepted: self.accepted + (self.queued - self.accepted).div_ceil(4),
            is_flush: false,
        }
    }

    pub(crate) fn flush(&self) -> Wait {
        Wait { accepted: self.queued, is_flush: true }
    }

    /// If the wait takes long, the reply is [`Refusal::WindowClosed`], and a caller that is still there asks again.
    pub(crate) fn add_waiter(&mut self, now: Monotonic, wait: Wait, reply: Sender<Admitted>) {
        self.waiters.push((wait, now + ADMISSION_TIMEOUT, reply));
    }

    pub(super) fn deadline(&self) -> Option<Monotonic> {
        self.waiters.first().map(|(_, until, _)| *until)
    }

    /// Goes ahead of the waiting requests as far as its credit allows. A steady supply of requests
    /// would otherwise leave it no room in the window.
    pub(super) fn take_turn(&mut self, now: Now, node: &mut Node, admission: &mut Admission) {
        if admission.storage_error.is_none() {
            admission.queue_credit -= self.accept(now, node, admission.queue_credit);
        }
    }

    /// Passes messages to the node as its window allows, and leaves the replies with `admission`.
    pub(super) fn serve(&mut self, now: Now, node: &mut Node, admission: &mut Admission) {
        if admission.storage_error.is_none() && !admission.is_blocked {
            self.accept(now, node, usize::MAX);
            admission.is_blocked = self.accepted < self.queued;
        }

        self.waiters.retain(|(wait, until, reply)| {
            // A reply with an id waits for the disk.
            let ids = self.last_id.filter(|_| wait.is_flush);
            let (ids, refusal) = match &admission.storage_error {
                Some(reason) => (ids, Some(Refusal::Storage(reason.clone()))),
                None if wait.accepted <= self.accepted => (ids, None),
                None if *until <= now.monotonic => (None, Some(Refusal::WindowClosed)),
                None => return true,
            };
            admission.done.push((reply.clone(), Admitted { ids: Vec::from_iter(ids), refusal }));
            false
        });
    }

    /// Refuses new messages, and has the node accept the others, so that its handover covers them.
    /// Returns whether there were any.
    pub(super) fn close(&mut self, now: Now, node: &mut Node) -> bool {
        let has_any = self.accepted < self.queued;
        self.is_closed = true;
        self.accept(now, node, usize::MAX);
        has_any
    }

    /// Passes up to `limit` messages to the node, and returns how many it has accepted.
    fn accept(&mut self, now: Now, node: &mut Node, limit: usize) -> usize {
        let mut left = limit;
        while left > 0
            && let Some((topic, payloads)) = self.groups.front_mut()
        {
            let Some((payload, more)) = payloads.as_slices().0.split_first() else {
                self.groups.pop_front();
                continue;
            };
            let more = &more[..more.len().min(left - 1)];

            let sent = if self.is_closed {
                node.send_anyway_on(now, topic, payload, RELAYS).map(|id| (id, 1))
            } else {
                node.send_run(now, topic, (payload, more), RELAYS)
            };
            let Ok((first, count)) = sent else { break };

            left -= count;
            let sizes = payloads.drain(..count).map(|payload| payload.len());
            self.bytes -= sizes.map(Limits::record_bytes).sum::<usize>();
            self.accepted += count as u64;
            self.last_id = Some(MessageId { sequence: first.sequence + count as u64 - 1, ..first });
        }
        limit - left
    }
}

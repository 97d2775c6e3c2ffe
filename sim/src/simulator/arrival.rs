//! The receive path: immediate delivery, or batches from a receive buffer.
//!
//! Node N is at member index N − 1. The *socket loop* is the I/O loop of a real node, which this
//! module imitates. The *eavesdropper* is an optional simulated attacker that replays datagrams.

use std::time::Duration;

use gossip_protocol::{Node, NodeId, inspect};

use super::{Event, Life, Simulation, eavesdropper, log_event, secrecy};
use crate::analysis::misses::Cause;

/// The maximum number of datagrams read between flushes, and so in one burst.
const DRAIN_MAX: usize = 64;

impl Simulation {
    /// Delivers or buffers a datagram. `from` and `to` are member indices.
    pub(super) fn arrive(&mut self, from: u32, to: u32, bytes: &[u8]) {
        let at = self.at;
        log_event(&mut self.trace, at, || {
            let shown = inspect::describe(bytes);
            let hash = blake3::hash(bytes).to_hex();
            format!("{} ➜ {} {shown} {}", from + 1, to + 1, &hash[..16])
        });

        let sender = NodeId(from + 1);
        let receiver = NodeId(to + 1);
        let member = &mut self.members[to as usize];
        match member.life {
            // `drain_after` is how long a node waits after an arrival before it reads its buffer.
            Life::Up if self.drain_after == 0 => self.receive_unbuffered(from, to, bytes),
            Life::Up => {
                member.buffer(at, from, bytes);
                if !member.drain_scheduled {
                    member.drain_scheduled = true;
                    self.queue.schedule(at + self.drain_after, Some(to), Event::Drain);
                }
            }
            Life::Paused => {
                member.buffer(at, from, bytes);
                // The node may never resume and read its buffer. Record a drop now, so that a
                // missed message has a cause in that case.
                self.on_drop(sender, receiver, bytes, Cause::Down);
            }
            Life::Waiting | Life::Crashed | Life::Left => {
                self.on_drop(sender, receiver, bytes, Cause::Down)
            }
        }
    }

    /// Passes one datagram straight to a running node, and checks how the node treats it.
    #[inline]
    fn receive_unbuffered(&mut self, from: u32, to: u32, bytes: &[u8]) {
        let at = self.at;
        let index = to as usize;
        let sender = NodeId(from + 1);
        let receiver = NodeId(to + 1);
        let source = self.addresses.of(sender).into();
        let has_eavesdropper = self.eavesdropper.is_some();
        let requires_encryption = self.checker.requires_encryption(self.members[index].id);

        // Tracked only for an eavesdropper, which checks that no replay is accepted.
        let mut accepted = false;
        let mut clear_text_check = Ok(());
        self.drive(index, |node, now, out| {
            // Take the same path as the socket loop does for a datagram with no backlog behind it.
            let mut receive =
                |node: &mut Node| node.receive_alone(now, source, bytes, out, &mut |_| ());
            if has_eavesdropper {
                accepted = eavesdropper::receive_checked(node, bytes, receive);
            } else {
                receive(node);
            }
            if requires_encryption {
                clear_text_check = secrecy::check_refused(node, bytes);
            }
        });

        if let Err(what) = clear_text_check {
            self.checker.violated(at, receiver, what);
        }
        self.checker.on_receive(at, sender, receiver, bytes);
        if accepted {
            self.report_accepted(index, bytes);
        }

        // A restarted node rejects datagrams from sessions that predate the restart. Record such a
        // datagram as dropped because the node was down.
        let member = &self.members[index];
        let rejected = |node: &Node| !node.last_datagram_was_in_session();
        if member.starts > 1 && member.node.as_deref().is_some_and(rejected) {
            self.on_drop(sender, receiver, bytes, Cause::Down);
        }
    }

    /// Reads the receive buffer in bounded batches, ticking and flushing after each.
    pub(super) fn drain(&mut self, index: usize) {
        self.members[index].drain_scheduled = false;
        while self.members[index].life == Life::Up && !self.members[index].buffer.is_empty() {
            let member = &mut self.members[index];
            let batch: Vec<_> = std::iter::from_fn(|| member.unbuffer()).take(DRAIN_MAX).collect();

            // `accepted` is filled only for an eavesdropper.
            let mut accepted = Vec::new();
            let addresses = self.addresses;
            let has_eavesdropper = self.eavesdropper.is_some();
            let id = member.id;
            let requires_encryption = self.checker.requires_encryption(id);
            let mut clear_text_check = Ok(());
            let at = self.at;
            // These checks need the verdict on each datagram.
            let has_bursts = !has_eavesdropper && !requires_encryption;

            self.drive(index, |node, now, _| {
                for burst in batch.chunk_by(|a, b| has_bursts && (a.0, a.1) == (b.0, b.1)) {
                    let (arrived_at, from, bytes) = &burst[0];
                    let from = addresses.of(NodeId(from + 1)).into();
                    let datagrams: Vec<&[u8]> = burst.iter().map(|(.., it)| &it[..]).collect();
                    node.set_socket_wait(Duration::from_nanos(at - arrived_at));
                    let receive = |node: &mut Node| {
                        node.receive_burst(now, from, &datagrams, &mut Vec::new())
                    };
                    if !has_eavesdropper {
                        receive(node);
                    } else if eavesdropper::receive_checked(node, bytes, receive) {
                        accepted.push(bytes);
                    }
                    if requires_encryption && clear_text_check.is_ok() {
                        clear_text_check = secrecy::check_refused(node, bytes);
                    }
                }
                node.set_socket_wait(Duration::ZERO);
            });

            if let Err(what) = clear_text_check {
                self.checker.violated(self.at, id, what);
            }
            for (_, from, bytes) in &batch {
                self.checker.on_receive(self.at, NodeId(from + 1), self.members[index].id, bytes);
            }
            accepted.into_iter().for_each(|bytes| self.report_accepted(index, bytes));
        }
    }

    /// Tells the eavesdropper that a node accepted a datagram.
    fn report_accepted(&mut self, index: usize, bytes: &[u8]) {
        if let Some(eavesdropper) = &mut self.eavesdropper {
            eavesdropper.on_accepted(self.at, self.members[index].id, bytes, &mut self.checker);
        }
    }
}

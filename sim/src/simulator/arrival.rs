//! The receive path: immediate delivery, or batches from a receive buffer.

use gossip_protocol::{Node, NodeId, inspect};

use super::{Event, Life, Simulation, eavesdropper, log_event, secrecy};
use crate::analysis::misses::Cause;

/// The maximum number of datagrams read between flushes, as in the socket loop.
const DRAIN_MAX: usize = 64;

impl Simulation {
    /// Delivers or buffers a datagram. `from` and `to` are member indices.
    pub(super) fn arrive(&mut self, from: u32, to: u32, bytes: &[u8]) {
        let at = self.at;
        log_event(&mut self.trace, at, || {
            let (shown, hash) = (inspect::describe(bytes), blake3::hash(bytes).to_hex());
            format!("{} ➜ {} {shown} {}", from + 1, to + 1, &hash[..16])
        });
        let ends = (NodeId(from + 1), NodeId(to + 1));
        let member = &mut self.members[to as usize];
        match member.life {
            Life::Up if self.drain_after == 0 => {
                let sender = NodeId(from + 1);
                let from = self.addresses.of(sender).into();
                let mut accepted = false;
                let has_eavesdropper = self.eavesdropper.is_some();
                let (requires_encryption, mut clear_text_check) =
                    (self.checker.requires_encryption(member.id), Ok(()));
                self.drive(to as usize, |node, now, out| {
                    let mut receive =
                        |node: &mut Node| node.receive_alone(now, from, bytes, out, &mut |_| ());
                    if has_eavesdropper {
                        accepted = eavesdropper::receive_checked(node, bytes, receive);
                    } else {
                        receive(node);
                    }
                    if requires_encryption {
                        clear_text_check = secrecy::check_refused(node, bytes);
                    }
                });
                clear_text_check
                    .unwrap_or_else(|what| self.checker.violated(at, NodeId(to + 1), what));
                self.checker.on_receive(at, sender, NodeId(to + 1), bytes);
                if accepted {
                    self.report_accepted(to as usize, bytes);
                }
                // A restarted node rejects datagrams from sessions that predate the restart.
                // Attribute those to the outage.
                let member = &self.members[to as usize];
                let rejected = |node: &Node| !node.last_datagram_was_in_session();
                if member.starts > 1 && member.node.as_deref().is_some_and(rejected) {
                    self.on_drop(ends, bytes, Cause::Down);
                }
            }
            Life::Up => {
                member.buffer(from, bytes);
                if !std::mem::replace(&mut member.drain_scheduled, true) {
                    self.queue.schedule(at + self.drain_after, Some(to), Event::Drain);
                }
            }
            Life::Paused => {
                member.buffer(from, bytes);
                // Record a drop in case the node never resumes and reads its buffer.
                self.on_drop(ends, bytes, Cause::Down);
            }
            Life::Waiting | Life::Crashed | Life::Left => self.on_drop(ends, bytes, Cause::Down),
        }
    }

    /// Reads the receive buffer in bounded batches, ticking and flushing after each.
    pub(super) fn drain(&mut self, index: usize) {
        self.members[index].drain_scheduled = false;
        while self.members[index].life == Life::Up && !self.members[index].buffer.is_empty() {
            let member = &mut self.members[index];
            let batch: Vec<_> = std::iter::from_fn(|| member.unbuffer()).take(DRAIN_MAX).collect();
            let (mut accepted, addresses) = (Vec::new(), self.addresses);
            let has_eavesdropper = self.eavesdropper.is_some();
            let id = member.id;
            let (requires_encryption, mut clear_text_check) =
                (self.checker.requires_encryption(id), Ok(()));
            self.drive(index, |node, now, _| {
                for (from, bytes) in &batch {
                    let from = addresses.of(NodeId(from + 1)).into();
                    let receive = |node: &mut Node| node.receive(now, from, bytes);
                    if !has_eavesdropper {
                        receive(node);
                    } else if eavesdropper::receive_checked(node, bytes, receive) {
                        accepted.push(bytes);
                    }
                    if requires_encryption && clear_text_check.is_ok() {
                        clear_text_check = secrecy::check_refused(node, bytes);
                    }
                }
            });
            clear_text_check.unwrap_or_else(|what| self.checker.violated(self.at, id, what));
            for (from, bytes) in &batch {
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

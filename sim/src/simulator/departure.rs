//! The send path: from a node's output through checks and capture into the network.
//!
//! The *tap* records datagrams for the playground, the *capture* records them as a pcapng file, and
//! the *eavesdropper* records them to replay them later. Each is optional.

use super::pcapng::Capture;
use super::virtual_network::node_at;
use super::{Departure, Simulation, member, nanos};
use crate::analysis::misses::Cause;

impl Simulation {
    /// Hands the datagrams that a node has just flushed to the network.
    pub(super) fn send_datagrams(&mut self, index: usize) {
        let Self { members, out, checker, network, queue, eavesdropper, at: time, .. } = self;
        let from = members[index].id;
        let nodes = members.len() as u32;
        let mut failed_datagrams = Vec::new();

        // If the playground is watching, the node has described each datagram, in order.
        let observed = out.observer.as_mut().map(|it| std::mem::take(&mut it.datagrams));
        let mut observed = observed.into_iter().flatten();
        if let Some(tap) = &mut self.tap {
            tap.active.push(from.0);
        }

        for (to, bytes) in out.datagrams() {
            let description = observed.next();
            let Some(to) = node_at(to) else { continue };
            // Addresses beyond the last node belong to the eavesdropper.
            if to.0 > nodes {
                continue;
            }

            if let Some(eavesdropper) = eavesdropper {
                eavesdropper.record((from.0 - 1, to.0 - 1, bytes.into()));
            }
            checker.on_send(*time, members, index, to, bytes);

            // The datagram's delay, number of copies and corrupted bytes (`changed`), or the cause
            // of its loss.
            let decision = network.carry(*time, from, to, bytes);
            let number = network.traffic.datagrams;
            if let (Some(tap), Some(mut datagram)) = (&mut self.tap, description) {
                let intact = decision.as_ref().ok().filter(|it| it.changed.is_none());
                datagram.delay = intact.map(|it| it.delay);
                tap.departures.push(Departure { number, from, datagram });
            }

            // A script may drop a datagram by its number. This comes after the tap, because the
            // playground shows the datagram as sent normally until the user's action drops it.
            let decision =
                if network.scripted_drops.contains(&number) { Err(Cause::Lost) } else { decision };
            // `paths` is set if each node has a simulated host of its own. The datagram is then
            // split into IP packets, any of which may still be dropped.
            let failure = match &mut self.paths {
                Some(paths) => paths.send(*time, from, to, bytes, &decision, queue),
                None => decision.as_ref().err().copied(),
            };

            let is_corrupt = decision.as_ref().is_ok_and(|it| it.changed.is_some());
            if let Some(cause) = failure.or(is_corrupt.then_some(Cause::Lost)) {
                failed_datagrams.push((to, bytes.to_vec(), cause));
            }
            if let Some(capture) = &mut self.capture {
                let source = self.addresses.of(from);
                let destination = self.addresses.of(to);
                capture.add(member::wall(*time), source, destination, bytes, failure.is_some());
            }

            // On hosts, `paths.send` has already scheduled the packets.
            if self.paths.is_some() {
                continue;
            }
            let Ok(decision) = decision else { continue };
            let bytes = decision.changed.as_deref().unwrap_or(bytes);
            for _ in 0..decision.copies {
                let at = *time + nanos(decision.delay);
                queue.schedule_datagram(at, from.0 - 1, to.0 - 1, bytes);
            }
        }
        out.clear();

        for (to, bytes, cause) in failed_datagrams {
            self.on_drop(from, to, &bytes, cause);
        }
    }

    /// Starts capturing every datagram that nodes send.
    pub fn capture(&mut self) {
        self.capture = Some(Capture::begin());
    }

    /// Returns the next part of the pcapng file: everything captured since the last call.
    pub fn take_captured(&mut self) -> Vec<u8> {
        self.capture.as_mut().map(Capture::take).unwrap_or_default()
    }
}

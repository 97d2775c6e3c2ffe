//! How datagrams leave: from the flush of a node into the network, past everybody who looks at them.

use std::sync::Arc;

use super::pcapng::Capture;
use super::virtual_network::node_at;
use super::{Event, Simulation, member, nanos};

impl Simulation {
    /// Hands the datagrams that a node has just flushed to the network.
    pub(super) fn send_datagrams(&mut self, at: usize) {
        let Self { members, out, checker, network, queue, eavesdropper, at: time, .. } = self;
        let (from, nodes) = (members[at].id, members.len() as u32);
        for (to, bytes) in out.datagrams() {
            let Some(to) = node_at(to) else { continue };
            if let (Some(ears), true) = (eavesdropper.as_mut(), to.0 > nodes) {
                ears.gets(*time, from, to.0 - 1, bytes.len(), checker);
            }
            if to.0 > nodes {
                continue;
            }
            if let Some(ears) = eavesdropper {
                ears.hear((from.0 - 1, to.0 - 1, bytes.into()));
            }
            checker.on_send(*time, members, (at, to), bytes);
            let decided = network.carry(*time, from, to, bytes);
            if let Some(capture) = &mut self.capture {
                capture.add(member::wall(*time), (from, to), bytes, decided.is_none());
            }
            let Some(decided) = decided else { continue };
            let bytes = decided.changed.map_or_else(|| Arc::from(bytes), Arc::from);
            for _ in 0..decided.copies {
                let bytes = Arc::clone(&bytes);
                let event = Event::Datagram { from: from.0 - 1, bytes };
                queue.schedule(*time + nanos(decided.delay), Some(to.0 - 1), event);
            }
        }
        out.clear();
    }

    /// Has all datagrams that nodes hand to the network captured from now on.
    pub fn capture(&mut self) {
        self.capture = Some(Capture::begin());
    }

    /// The datagrams captured since the last call: the next bytes of a pcapng file.
    pub fn take_captured(&mut self) -> Vec<u8> {
        self.capture.as_mut().map(Capture::take).unwrap_or_default()
    }
}

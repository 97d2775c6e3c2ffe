//! Runs a simulation event by event, and records what the nodes send.
//!
//! The playground, the simulator's interactive web page, uses this to animate a run.

use std::time::Duration;

use gossip_protocol::observation::{Datagram, Observer};
use gossip_protocol::{Monotonic, NodeId};

use super::{Simulation, Violation};

/// What happened during one event.
#[derive(Debug, Default)]
pub(crate) struct Tap {
    /// The nodes that ran.
    pub(crate) active: Vec<u32>,
    pub(crate) departures: Vec<Departure>,
    /// Whether the event was a scheduled action, as opposed to an arrival or a timer.
    pub(crate) is_action: bool,
}

/// A datagram that was handed to the network. Its delay includes the latency of the link.
#[derive(Debug)]
pub(crate) struct Departure {
    /// Its position among all datagrams of the run, from 1.
    pub(crate) number: u64,
    pub(crate) from: NodeId,
    pub(crate) datagram: Datagram,
}

impl Simulation {
    /// Converts a reading of a node's clock to the time since the start of the simulation.
    pub(crate) fn elapsed_at(&self, node: u32, time: Monotonic) -> Duration {
        time.since(self.members[node as usize - 1].now(0).monotonic)
    }

    /// Processes the next event, if there is one by `until`. Datagrams are reported only if
    /// `describes` is set, because describing them takes as long as simulating them.
    pub(crate) fn step(&mut self, until: u64, describes: bool) -> Result<Option<Tap>, Violation> {
        let observer: &mut Observer = self.out.observer.get_or_insert_default();
        observer.frame_budget = if describes { usize::MAX } else { 0 };
        self.tap.get_or_insert_default();
        let pending_before = self.pending_actions;
        let events_max = 1;
        let has_reached_until = self.advance(until, events_max)?;
        if has_reached_until {
            return Ok(None);
        }
        let is_action = self.pending_actions < pending_before;
        Ok(self.tap.as_mut().map(|tap| Tap { is_action, ..std::mem::take(&mut **tap) }))
    }
}

//! A *member*: one simulated machine, with its node, clocks and receive buffer.
//!
//! Times of type `u64` are virtual nanoseconds since the start of the simulation.

use std::collections::VecDeque;

use gossip_protocol::{
    Config, FaultRule, Faults, Incarnation, MessageId, Monotonic, Node, NodeId, Now, Outputs, Wall,
};
use rand::Rng;
use rand::rngs::Xoshiro256PlusPlus;

use super::history::History;

/// The wall-clock time at which a simulation starts, 2026-01-01, in nanoseconds since the Unix
/// epoch.
const WALL_START: u64 = 1_767_225_600_000_000_000;
/// The reading of an accurate wall clock at a simulated time.
pub(super) fn wall(at: u64) -> u64 {
    WALL_START + at
}

/// The size of a receive buffer.
const BUFFER_BYTES_MAX: usize = 4 << 20;
/// The kernel's overhead for each datagram in a receive buffer.
const BUFFERED_OVERHEAD_BYTES: usize = 512;

/// The lifecycle state of a simulated node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Life {
    /// Not started yet.
    Waiting,
    /// Running.
    Up,
    /// Suspended, as by SIGSTOP. Its receive buffer keeps filling.
    Paused,
    /// Killed.
    Crashed,
    /// Left gracefully.
    Left,
}

/// A simulated machine. It outlives the nodes that run on it.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) id: NodeId,
    pub(super) life: Life,
    pub(super) node: Option<Box<Node>>,
    /// The last node that died here, as it was then.
    pub(super) dead: Option<Box<Node>>,
    /// Its history on disk, if it keeps one.
    pub(super) history: Option<Box<History>>,
    /// The fault injector for its outgoing datagrams; `None` if it has never had a rule.
    pub(super) faults: Option<Box<Faults>>,
    /// The node number that it runs under. This is `id`, unless the scenario simulates a duplicate
    /// number.
    pub(super) number: NodeId,
    /// Its latest incarnation; 0 before the first start.
    pub(super) incarnation: Incarnation,
    /// The number of times that a node has started on this member.
    pub(super) starts: u32,
    /// The number of incarnations so far. This can exceed `starts`, because a running node may
    /// raise its incarnation.
    pub(super) incarnations: u32,
    /// Whether it has no subscriber, and so emits no message events.
    pub(super) is_silent: bool,
    /// Whether its node passes on the messages of others.
    pub(super) is_relaying: bool,
    /// The longest message that its node accepts, in bytes.
    pub(super) message_bytes_max: usize,
    /// The neighbours that its node starts with.
    pub(super) neighbours: Box<[u32]>,
    /// The seed for the random peer addresses that its node starts with.
    pub(super) sample_seed: u64,
    /// Whether it has begun a graceful shutdown.
    pub(super) leaving: bool,
    /// How far its monotonic clock is ahead of the simulation's, in nanoseconds. As on real hosts,
    /// every member's clock differs.
    pub(super) clock_offset_ns: u64,
    /// The error of its wall clock, in nanoseconds.
    pub(super) wall_error_ns: i64,
    /// When its timer expires; `u64::MAX` if none is armed.
    pub(super) timer_at: u64,
    /// The receive buffer: unread datagrams, each with its arrival time and sender's index.
    pub(super) buffer: VecDeque<(u64, u32, Vec<u8>)>,
    pub(super) buffered_bytes: usize,
    /// Whether an event that reads the receive buffer is already in the queue.
    pub(super) drain_scheduled: bool,
    /// The second of virtual time in which its timer last fired.
    pub(super) tick_second: u64,
    /// The number of ticks in that second, to detect busy loops.
    pub(super) ticks: u32,
}

impl Member {
    /// Creates a member that has not started, with a random seed and clock offset.
    pub(super) fn new(id: NodeId, neighbours: Vec<u32>, rng: &mut Xoshiro256PlusPlus) -> Self {
        Self {
            id,
            life: Life::Waiting,
            node: None,
            dead: None,
            history: None,
            faults: None,
            number: id,
            incarnation: 0,
            starts: 0,
            incarnations: 0,
            is_silent: false,
            is_relaying: true,
            message_bytes_max: usize::MAX,
            neighbours: neighbours.into(),
            sample_seed: rng.next_u64(),
            leaving: false,
            // 48 random bits: up to about three days.
            clock_offset_ns: rng.next_u64() >> 16,
            wall_error_ns: 0,
            timer_at: u64::MAX,
            buffer: VecDeque::new(),
            buffered_bytes: 0,
            drain_scheduled: false,
            tick_second: 0,
            ticks: 0,
        }
    }

    /// Records the node's current incarnation, which it may have raised since its start.
    pub(super) fn note_incarnation(&mut self) {
        let Some(incarnation) = self.node.as_ref().map(|node| node.incarnation()) else { return };
        if incarnation != self.incarnation {
            self.incarnation = incarnation;
            self.incarnations += 1;
        }
    }

    /// This member's clocks at a time of the simulation.
    pub(super) fn now(&self, at: u64) -> Now {
        let wall = wall(at).saturating_add_signed(self.wall_error_ns);
        Now { monotonic: Monotonic(at + self.clock_offset_ns), wall: Wall(wall) }
    }

    /// When its node, its disk or its fault injector must next run, in the simulation's time.
    pub(super) fn due(&self) -> Option<u64> {
        let delayed_datagram_due = self.faults.as_ref().and_then(|faults| faults.deadline());
        let deadline = Monotonic::earliest([self.node.as_ref()?.deadline(), delayed_datagram_due]);
        let deadline = deadline.map(|deadline| deadline.0.saturating_sub(self.clock_offset_ns));
        deadline.into_iter().chain(self.history.as_ref().and_then(|history| history.due())).min()
    }

    /// Sets the fault rules for its outgoing datagrams.
    pub(super) fn set_faults(&mut self, shared: &Config, rules: &[FaultRule]) {
        if rules.is_empty() && self.faults.is_none() {
            return;
        }
        let config = Config { node: self.id, seed: self.sample_seed, ..shared.clone() };
        self.faults.get_or_insert_with(|| Box::new(Faults::new(&config))).set(rules);
    }

    /// Applies the fault rules to the datagrams of a flush. Returns whether any are delayed.
    pub(super) fn apply_faults(&mut self, now: Now, out: &mut Outputs) -> bool {
        let Some(faults) = &mut self.faults else { return false };
        let counts = faults.treat(now.monotonic, out);
        if let Some(node) = &mut self.node {
            node.count_faults(counts);
        }
        faults.holds_any()
    }

    /// Puts a datagram into its receive buffer, if there is room.
    pub(super) fn buffer(&mut self, at: u64, from: u32, bytes: &[u8]) {
        let size = bytes.len() + BUFFERED_OVERHEAD_BYTES;
        if self.buffered_bytes + size <= BUFFER_BYTES_MAX {
            self.buffered_bytes += size;
            self.buffer.push_back((at, from, bytes.to_vec()));
        }
    }

    /// Takes the oldest datagram out of its receive buffer.
    pub(super) fn unbuffer(&mut self) -> Option<(u64, u32, Vec<u8>)> {
        let (at, from, bytes) = self.buffer.pop_front()?;
        self.buffered_bytes -= bytes.len() + BUFFERED_OVERHEAD_BYTES;
        Some((at, from, bytes))
    }

    /// Stops the node, and discards its timer and its buffered and delayed datagrams.
    pub(super) fn end(&mut self, life: Life) {
        self.life = life;
        self.dead = self.node.take();
        self.faults = None;
        self.leaving = false;
        self.timer_at = u64::MAX;
        self.buffer.clear();
        self.buffered_bytes = 0;
    }

    /// Whether the member has a node that stores this message.
    pub(super) fn holds(&self, id: MessageId) -> bool {
        self.node.as_ref().is_some_and(|node| node.holds(id))
    }

    /// Whether the member's node is running or paused.
    pub(super) fn is_alive(&self) -> bool {
        matches!(self.life, Life::Up | Life::Paused)
    }
}

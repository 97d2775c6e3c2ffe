//! All that the machines inside a node may ask for: frames to send, events to tell, counts,
//! random numbers, the time, and the configuration. Nothing else of the outside reaches them.

use std::net::SocketAddr;

use rand::SeedableRng;
use rand::rngs::Xoshiro256PlusPlus;

use crate::config::Config;
use crate::datagram::outbox::{Encoded, FRAME_BYTES_MAX, Outbox, Outputs, is_near};
use crate::datagram::sessions::Sessions;
use crate::datagram::sessions::packing::Packing;
use crate::datagram::wire::{Frame, Rumor};
use crate::ids::set::{self, IdRange};
use crate::ids::{MessageId, NodeId, Origin, PeerAddr};
use crate::report::{Counters, Event};
use crate::time::{Monotonic, Now, Wall, round_trip};

/// The bytes of a frame of ids beside these: its kind and their number.
const IDS_OVERHEAD_BYTES: usize = 4;

/// The state that the machines of a node share.
#[derive(Debug)]
pub(crate) struct Effects {
    /// The time at this call: what drives timers, and what people read.
    pub(crate) now: Monotonic,
    pub(crate) wall: Wall,
    /// Without the peers that the node began with: they are needed only then.
    pub(crate) config: Config,
    pub(crate) rng: Xoshiro256PlusPlus,
    pub(crate) outbox: Outbox,
    pub(crate) sessions: Sessions,
    pub(crate) counters: Counters,
    pub(crate) events: Vec<Event>,
}

/// Memory that a node needs from one flush to the next, and not for longer.
#[derive(Debug, Default)]
pub struct Buffers {
    outbox: Outbox,
    events: Vec<Event>,
}

impl Effects {
    pub(crate) fn new(config: &Config, now: Now) -> Self {
        Self {
            now: now.monotonic,
            wall: now.wall,
            rng: Xoshiro256PlusPlus::seed_from_u64(config.seed),
            config: Config { neighbours: Vec::new(), sample: Vec::new(), ..config.clone() },
            outbox: Outbox::default(),
            sessions: Sessions::new(config, now.monotonic),
            counters: Counters::default(),
            events: Vec::new(),
        }
    }

    /// Says what time it is. Every door into the node does.
    pub(crate) fn set_time(&mut self, now: Now) {
        (self.now, self.wall) = (now.monotonic, now.wall);
    }

    /// What time it is, by both clocks.
    pub(crate) fn now(&self) -> Now {
        Now { monotonic: self.now, wall: self.wall }
    }

    /// This life of this node.
    pub(crate) fn me(&self) -> Origin {
        Origin { node: self.config.node, incarnation: self.config.start.incarnation }
    }

    /// Whether a peer is known to be on this host's loopback, which carries datagrams of any length.
    pub(crate) fn is_near(&self, node: NodeId) -> bool {
        self.sessions.addr_of(node).is_some_and(is_near)
    }

    /// Encodes a rumor as this node passes it on.
    pub(crate) fn encode_onward(&mut self, rumor: &Rumor<'_>) -> Encoded {
        let (frame, was_cut) = self.outbox.encode_onward(rumor, &self.config);
        self.counters.limit_paths_cut += u64::from(was_cut);
        frame
    }

    /// Appends what is to be sent and told to `out`. `addr_of` says where a node is.
    pub(crate) fn flush(
        &mut self,
        addr_of: impl Fn(NodeId) -> Option<SocketAddr>,
        out: &mut Outputs,
    ) {
        out.events.append(&mut self.events);
        let Self { config, now, outbox, sessions, counters, .. } = self;
        sessions.release(*now, outbox);
        // Most flushes find nothing to send.
        if !outbox.is_empty() {
            let in_directory = |node| {
                let at = config.directory.binary_search_by_key(&node, |peer| peer.node).ok()?;
                Some(config.directory[at].addr)
            };
            let addr_of = |node| addr_of(node).or_else(|| in_directory(node));
            Packing { config, now: *now, sessions, out, counters }.pack(outbox, addr_of);
        }
        sessions.flush(out, counters);
    }

    /// Uses this memory, unless something waits for the next flush already.
    pub(crate) fn lend_buffers(&mut self, Buffers { outbox, events }: Buffers) {
        if self.outbox.is_empty() {
            self.outbox = outbox;
        }
        if self.events.is_empty() {
            self.events = events;
        }
    }

    /// Gives back the memory that is kept for the next flush.
    pub(crate) fn take_buffers(&mut self) -> Buffers {
        debug_assert!(self.outbox.is_empty(), "what waits is packed first");
        let (outbox, events) = (&mut self.outbox, &mut self.events);
        Buffers { outbox: std::mem::take(outbox).emptied(), events: std::mem::take(events) }
    }

    /// Sends a control frame to a peer.
    pub(crate) fn send(&mut self, to: NodeId, frame: &Frame<'_>) {
        self.outbox.send(to, None, frame, &mut self.counters);
    }

    /// Sends ids in one control frame, or in several where they would not fit a packet of any path.
    pub(crate) fn send_ids(
        &mut self,
        to: NodeId,
        kind: fn(Vec<IdRange>) -> Frame<'static>,
        mut ids: Vec<IdRange>,
    ) {
        while !ids.is_empty() {
            let rest = ids.split_off(set::fitting(&ids, FRAME_BYTES_MAX - IDS_OVERHEAD_BYTES));
            self.send(to, &kind(ids));
            ids = rest;
        }
    }

    /// Asks a peer about ids, or for them, with a timestamp that times the answer.
    pub(crate) fn send_timed(
        &mut self,
        to: NodeId,
        kind: fn(Vec<IdRange>) -> Frame<'static>,
        ids: Vec<MessageId>,
    ) {
        self.send(to, &Frame::Timestamp(round_trip::timestamp(self.now)));
        self.send_ids(to, kind, set::to_ranges(ids));
    }

    /// Sends a control frame to the address that another frame named, whatever membership knows.
    pub(crate) fn send_to(&mut self, to: PeerAddr, frame: &Frame<'_>) {
        self.outbox.send(to.node, Some(to.addr), frame, &mut self.counters);
    }
}

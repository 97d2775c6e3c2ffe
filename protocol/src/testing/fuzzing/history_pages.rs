//! Feeds a node's fetch with catalogues and pages of messages, valid and damaged, in any order.

use std::time::Duration;

use crate::broadcast::history::{HistorySize, Runs, Saved, pack, unpack};
use crate::broadcast::{Fetched, Presence, Reachability};
use crate::datagram::codec;
use crate::datagram::extension::KEEPS_HISTORY;
use crate::datagram::history::{Catalogue, PageHeader, PageId};
use crate::datagram::transfer::{CHUNK_BYTES, Chunk};
use crate::ids::set::{IdRange, IdSet};
use crate::ids::{MessageId, NodeId, Origin, PeerAddr};
use crate::testing::input::{Input, addr};
use crate::testing::{saved_message, start};
use crate::time::{Monotonic, Now, Wall};
use crate::{Config, Key, Node, Outputs};

const SOURCE: NodeId = NodeId(2);
const STEPS_MAX: u64 = 64;

/// Lets `data` decide what a member sends. The node must save only valid messages that a catalogue has listed.
/// Returns how many it has saved.
pub fn history_pages(data: &[u8]) -> u64 {
    let input = &mut Input(data);
    let mut fetcher = Fetcher::new();

    while !input.0.is_empty() && fetcher.steps < STEPS_MAX {
        match input.below(8) {
            0 => fetcher.now.monotonic = fetcher.now.monotonic + input.duration(),
            1 | 2 => fetcher.receive(0, &page(input, true, catalogue)),
            3..=5 => {
                let is_last = input.flag();
                fetcher.receive(input.below(2).into(), &page(input, is_last, messages));
            }
            _ => fetcher.write(input.flag()),
        }
        fetcher.step();
    }
    fetcher.saved
}

/// Mostly one of a few ids, so that pages hold what was requested.
fn id(input: &mut Input<'_>) -> MessageId {
    match input.below(8) {
        0 => input.message(),
        _ => MessageId::new(3, 1, u64::from(input.below(20)) + 1),
    }
}

fn catalogue(input: &mut Input<'_>) -> Vec<u8> {
    let ranges = input.several(4, |input| {
        let more = if input.flag() { input.below(20).into() } else { input.skewed_u64() };
        (IdRange { more, ..IdRange::one(id(input)) }, input.below(4) == 0)
    });
    codec::encode(&Catalogue { ranges })
}

fn messages(input: &mut Input<'_>) -> Vec<u8> {
    let mut packed = Vec::new();
    for _ in 0..input.below(8) {
        let payload = vec![7; usize::from(input.byte()) * 4];
        let message = saved_message(id(input), Wall(input.skewed_u64()), &payload);
        pack(&mut packed, |to| to.extend(message));
    }
    packed
}

fn page(input: &mut Input<'_>, is_last: bool, body: fn(&mut Input<'_>) -> Vec<u8>) -> Vec<u8> {
    let mut page = codec::encode(&PageHeader { is_last, wall: Wall(input.skewed_u64()) });
    page.extend(body(input));

    let index = input.number() as usize % page.len();
    match input.below(6) {
        0 => page[index] = input.byte(),
        1 => page.truncate(index + 1),
        _ => {}
    }
    page
}

struct Fetcher {
    node: Node,
    now: Now,
    steps: u64,
    /// All ids that anything which decodes as a catalogue has listed.
    listed: IdSet,
    saved: u64,
}

impl Fetcher {
    fn new() -> Self {
        let now = Now { monotonic: Monotonic(1_000_000_000), wall: Wall(1 << 60) };
        let mut node = Node::new(&Config::new(NodeId(1), start(1), Key([7; 32]), 1), now);
        node.keep_history();
        // It then catches up without waiting to be found.
        node.set_ephemeral_port();

        let mut fetcher = Self { node, now, steps: 0, listed: IdSet::default(), saved: 0 };
        fetcher.write(false);
        (0..3).for_each(|_| fetcher.step());
        fetcher
    }

    /// Runs the node's timers. The member answers every probe.
    fn step(&mut self) {
        self.steps += 1;
        self.now.monotonic = self.now.monotonic + Duration::from_millis(100);
        self.node.fx.set_time(self.now);

        let Node { fx, broadcast, .. } = &mut self.node;
        broadcast.tick(fx, false, Some(&OneMember));
        broadcast.on_capabilities(fx, SOURCE, KEEPS_HISTORY);
        self.node.flush(&mut Outputs::default());

        let in_history = self.node.statistics().get("history_messages");
        assert!(in_history <= Some(self.saved));
    }

    /// Delivers a page to the current stream, whose token is one of those that the node can have used.
    fn receive(&mut self, number: u32, page: &[u8]) {
        if let Ok((_, catalogue)) = codec::decode::<(PageHeader, Catalogue)>(page) {
            self.listed.extend(catalogue.ranges.iter().map(|(ids, _)| *ids));
        }

        let Node { fx, broadcast, .. } = &mut self.node;

        for token in (1..=self.steps * 2).rev() {
            let id = PageId { token, number, bytes: page.len() as u32 }.id();
            for (index, bytes) in (0..).zip(page.chunks(CHUNK_BYTES)) {
                let chunk = Chunk { packet: 0, ack_now: false, id, index, bytes };
                broadcast.on_history_chunk(fx, SOURCE, &chunk);
            }
        }
    }

    /// Does what a driver does.
    fn write(&mut self, is_full: bool) {
        let packed = Fetched::pack(self.node.take_fetched(self.now));
        for range in unpack(&packed) {
            let message = Saved::decode(&packed[range]).expect("only valid messages are saved");
            assert!(self.listed.ids().contains(message.rumor.id));
            self.saved += 1;
        }

        self.node.on_history_gained(self.now, Runs::of(&packed).moved_to(self.steps), true);
        let bytes = if is_full { 1_000 } else { 0 };
        let size = HistorySize { bytes, bytes_max: 1_000, configured_bytes_max: 2_000 };
        self.node.report_history_size(size);
        self.node.on_write_ended(0);
    }
}

struct OneMember;

impl Reachability for OneMember {
    fn presence(&self, _: NodeId) -> Presence {
        Presence::Listed
    }

    fn is_current(&self, _: Origin) -> bool {
        true
    }

    fn address(&self, node: NodeId) -> Option<PeerAddr> {
        Some(PeerAddr { node, addr: addr(2) })
    }

    fn unreachable(&self) -> Vec<(NodeId, Monotonic)> {
        Vec::new()
    }

    fn others(&self) -> Vec<NodeId> {
        vec![SOURCE]
    }

    fn has_other_members(&self) -> bool {
        true
    }
}

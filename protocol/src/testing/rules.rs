//! Single rules of the protocol, on one node whose peers the test plays.
//!
//! In a network, repair and heartbeats make up for a rule that is broken, so that it only shows as
//! time or traffic. `scripts/mutants` finds such rules.

use std::ops::RangeInclusive;
use std::time::Duration;

use super::table::{Table, addr};
use crate::datagram::frame::{Beat, Frame, Neighbours, Offer, Page, Rumor, Summary};
use crate::ids::set::{Account, IdRange};
use crate::inspect;
use crate::{Config, Counters, Event, MessageId, Node, NodeId, PeerState, Wall};

/// The receivers of the frames that match.
macro_rules! receivers {
    ($said:expr, $frame:pat) => {
        $said
            .iter()
            .filter(|(_, frame)| matches!(frame, $frame))
            .map(|(to, _)| *to)
            .collect::<Vec<u32>>()
    };
}

mod answering;
mod comparing;
mod fetching;
mod linking;
mod relaying;
mod sending;
mod suspecting;

const MS: Duration = Duration::from_millis(1);
const NOBODY: [u32; 0] = [];
const ANSWER: Frame<'static> = Frame::Answer { on_behalf_of: None };
const PROBE: Frame<'static> = Frame::Probe { on_behalf_of: None };

/// Frames that the node sent, each with its receiver.
type Said = Vec<(u32, Frame<'static>)>;

/// Node 1, which has sessions with nodes 2 to 9.
struct Lone {
    table: Table,
    /// The peers that send heartbeats while time passes.
    beating: Vec<u32>,
}

impl Lone {
    /// Its neighbours have said nothing yet.
    fn started(neighbours: &[u32], change: impl Fn(&mut Config)) -> Self {
        let links: Vec<(u32, u32)> = neighbours.iter().map(|node| (1, *node)).collect();
        let mut table = Table::with(9, &links, |config| {
            config.timing_mut().shuffle_interval = Duration::from_secs(1 << 20);
            change(config);
        });
        for node in 2..=9 {
            table.kill(node);
            table.sealed(1, node, &[PROBE]);
        }
        let mut lone = Self { table, beating: Vec::new() };
        lone.wait(0);
        lone
    }

    /// Its neighbours have joined.
    fn with(neighbours: &[u32], change: impl Fn(&mut Config)) -> Self {
        let mut lone = Self::started(neighbours, change);
        lone.beating = neighbours.to_vec();
        lone.wait(0);
        lone
    }

    fn new(neighbours: &[u32]) -> Self {
        Self::with(neighbours, |_| ())
    }

    fn node(&mut self) -> &mut Node {
        self.table.node(1)
    }

    fn counters(&mut self) -> Counters {
        self.node().counters()
    }

    fn state(&mut self, peer: u32) -> Option<PeerState> {
        self.node().peers().iter().find(|info| info.node.0 == peer).map(|info| info.state)
    }

    /// Its answer to a frame.
    fn hear(&mut self, from: u32, frame: Frame<'_>) -> Said {
        self.table.feed(1, from, &[frame]);
        self.table.flush_all();
        self.said()
    }

    /// Its answer to a copy of a message of node 9.
    fn copy(&mut self, from: u32, sequence: u64, repaired: bool, text: &str) -> Said {
        let (id, path, payload) = (id(sequence), &[9, from as u8], text.as_bytes());
        let rumor = Rumor {
            id,
            sent_at: Wall(1),
            relays: 1,
            repaired,
            hops: 2,
            path,
            payload,
            annotation: &[],
        };
        self.hear(from, Frame::Rumor(rumor))
    }

    /// Has it learn that a round trip to a neighbour takes so long.
    fn learn_round_trip(&mut self, from: u32, millis: u32) {
        let stamp = crate::time::round_trip::timestamp(self.table.now - MS * millis);
        self.hear(from, Frame::Echo(stamp));
    }

    /// All that it sends within so many milliseconds.
    fn wait(&mut self, mut millis: u32) -> Said {
        loop {
            for node in &self.beating {
                self.table.feed(1, *node, &[beat(false, Some(0))]);
            }
            let step = millis.min(500);
            self.table.run(MS * step);
            millis -= step;
            if millis == 0 {
                return self.said();
            }
        }
    }

    fn said(&mut self) -> Said {
        let frames = |(_, to, bytes): (u32, u32, Vec<u8>)| {
            inspect::parse(bytes.leak()).unwrap().1.into_iter().map(move |frame| (to, frame))
        };
        self.table.recorded.replace(Vec::new()).into_iter().flatten().flat_map(frames).collect()
    }
}

fn id(sequence: u64) -> MessageId {
    MessageId::new(9, 1, sequence)
}

fn ids(numbers: RangeInclusive<u64>) -> Vec<IdRange> {
    vec![IdRange { more: numbers.end() - numbers.start(), ..IdRange::one(id(*numbers.start())) }]
}

fn beat(asking: bool, heard: Option<u32>) -> Frame<'static> {
    Frame::Beat(Beat { asking, version: 0, seen: 0, heard })
}

fn links(nodes: &[u32], spare: bool) -> Frame<'static> {
    let list = nodes.iter().copied().map(addr).collect();
    Frame::Neighbours(Neighbours { version: 1, spare, list })
}

/// The summary of a node that knows one message.
fn knows(sequence: u64) -> Summary {
    Summary { account: Account::of(id(sequence)), recent: Vec::new() }
}

fn all_ids() -> Page {
    Page { first: MessageId::new(0, 0, 0), end: None }
}

fn offer(held: Vec<IdRange>) -> Frame<'static> {
    Frame::Offer(Box::new(Offer { summary: knows(1), page: all_ids(), wanting: false, held }))
}

/// The messages that the node asked for, each with the peer that it asked.
fn wanted(said: Said) -> Vec<(u32, u64)> {
    let ranges =
        |(to, frame)| if let Frame::Want(ranges) = frame { Some((to, ranges)) } else { None };
    let mut wanted = Vec::new();
    for (to, ranges) in said.into_iter().filter_map(ranges) {
        let numbers = ranges.into_iter().flat_map(|range| range.first..=range.first + range.more);
        wanted.extend(numbers.map(|number| (to, number)));
    }
    wanted
}

fn spread_by(strategy: &str) -> impl Fn(&mut Config) {
    |config| std::sync::Arc::make_mut(&mut config.spreading).strategy = strategy.parse().unwrap()
}

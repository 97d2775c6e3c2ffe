//! Tests of individual protocol rules, on one node whose peers are played by the test.
//!
//! In a network, repair and heartbeats mask a broken rule, which then shows only as extra delay or
//! traffic.
//!
//! The node under test is node 1, and messages originate at node 9 unless the node sends them
//! itself. Times are in milliseconds. The expected values follow from the default `Timing` and
//! `Limits`, and from the constants of the module that implements the rule.
//!
//! Four frames name message ids: `Have` announces messages or asks whether they arrived, `Got`
//! acknowledges them, `Want` requests them, and `Lacks` says that the sender cannot supply them.

use std::ops::RangeInclusive;
use std::time::Duration;

use super::network::{TestNetwork, addr};
use crate::datagram::frame::{Frame, Heartbeat, Neighbours, Offer, Page, Rumor, Summary};
use crate::ids::set::{Checksum, IdRange};
use crate::inspect;
use crate::{Config, Counters, Event, MessageId, Node, NodeId, PeerState, Wall};

/// The receivers of the frames in a [`Sent`] list that match a pattern.
macro_rules! receivers {
    ($sent:expr, $frame:pat) => {
        $sent
            .iter()
            .filter(|(_, frame)| matches!(frame, $frame))
            .map(|(to, _)| *to)
            .collect::<Vec<u32>>()
    };
}

mod anti_entropy;
mod fetching;
mod flow_control;
mod liveness;
mod overlay;
mod relaying;
mod replies;

const MS: Duration = Duration::from_millis(1);
const NO_PEERS: [u32; 0] = [];
const ANSWER: Frame<'static> = Frame::Answer { on_behalf_of: None };
const PROBE: Frame<'static> = Frame::Probe { on_behalf_of: None };

/// Frames that the node sent, each with its receiver.
type Sent = Vec<(u32, Frame<'static>)>;

/// The node under test, node 1. It has sessions with nodes 2 to 9, which do not run: the test sends
/// their frames.
struct Fixture {
    network: TestNetwork,
    /// The peers that send heartbeats while time passes.
    beating: Vec<u32>,
}

impl Fixture {
    /// A node that has not heard from its neighbours yet.
    fn before_join(neighbours: &[u32], change: impl Fn(&mut Config)) -> Self {
        let links: Vec<(u32, u32)> = neighbours.iter().map(|node| (1, *node)).collect();
        let mut network = TestNetwork::with(9, &links, |config| {
            // So long that no periodic shuffle happens during a test.
            config.timing_mut().shuffle_interval = Duration::from_secs(1 << 20);
            change(config);
        });
        for node in 2..=9 {
            network.kill(node);
            // Sealing a datagram creates the session. The datagram is not delivered.
            network.sealed(1, node, &[PROBE]);
        }
        let mut fixture = Self { network, beating: Vec::new() };
        fixture.wait(0);
        fixture
    }

    /// A node whose neighbours have joined. They send heartbeats whenever the test waits.
    fn with(neighbours: &[u32], change: impl Fn(&mut Config)) -> Self {
        let mut fixture = Self::before_join(neighbours, change);
        fixture.beating = neighbours.to_vec();
        fixture.wait(0);
        fixture
    }

    fn new(neighbours: &[u32]) -> Self {
        Self::with(neighbours, |_| ())
    }

    fn node(&mut self) -> &mut Node {
        self.network.node(1)
    }

    fn counters(&mut self) -> Counters {
        self.node().counters()
    }

    fn state(&mut self, peer: u32) -> Option<PeerState> {
        self.node().peers().iter().find(|info| info.node.0 == peer).map(|info| info.state)
    }

    /// Delivers a frame, and returns what the node sends.
    fn receive(&mut self, from: u32, frame: Frame<'_>) -> Sent {
        self.network.feed(1, from, &[frame]);
        self.network.flush_all();
        self.take_sent()
    }

    /// Delivers a relayed copy of node 9's message `sequence`, and returns what the node sends.
    fn receive_copy(&mut self, from: u32, sequence: u64, text: &str) -> Sent {
        self.receive_rumor(from, sequence, text, false)
    }

    /// Like [`Fixture::receive_copy`], but marks the copy as the reply to a request.
    fn receive_repair(&mut self, from: u32, sequence: u64, text: &str) -> Sent {
        self.receive_rumor(from, sequence, text, true)
    }

    fn receive_rumor(&mut self, from: u32, sequence: u64, text: &str, repaired: bool) -> Sent {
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
        self.receive(from, Frame::Rumor(rumor))
    }

    /// Gives the node an RTT sample for a neighbour, by echoing a timestamp that is `millis` old.
    fn learn_round_trip(&mut self, from: u32, millis: u32) {
        let stamp = crate::time::round_trip::timestamp(self.network.now - MS * millis);
        self.receive(from, Frame::Echo(stamp));
    }

    /// Runs for `millis` milliseconds, and returns what the node sends. The `beating` peers send a
    /// heartbeat at the start, even if `millis` is 0, and then every 500 ms.
    fn wait(&mut self, mut millis: u32) -> Sent {
        loop {
            for node in &self.beating {
                self.network.feed(1, *node, &[heartbeat(Some(0))]);
            }
            let step = millis.min(500);
            self.network.run(MS * step);
            millis -= step;
            if millis == 0 {
                return self.take_sent();
            }
        }
    }

    /// Returns the frames sent since the last call. The datagrams are leaked, so that the frames
    /// can borrow from them for `'static`.
    fn take_sent(&mut self) -> Sent {
        let frames = |(_, to, bytes): (u32, u32, Vec<u8>)| {
            inspect::parse(bytes.leak()).unwrap().1.into_iter().map(move |frame| (to, frame))
        };
        self.network.recorded.replace(Vec::new()).into_iter().flatten().flat_map(frames).collect()
    }
}

/// The id of node 9's message with this sequence number.
fn id(sequence: u64) -> MessageId {
    MessageId::new(9, 1, sequence)
}

/// The ids of a range of node 9's messages.
fn ids(numbers: RangeInclusive<u64>) -> Vec<IdRange> {
    vec![IdRange { more: numbers.end() - numbers.start(), ..IdRange::one(id(*numbers.start())) }]
}

/// A heartbeat whose sender last heard the node under test `heard` milliseconds ago.
fn heartbeat(heard: Option<u32>) -> Frame<'static> {
    Frame::Beat(Heartbeat { asking: false, version: 0, seen: 0, heard })
}

/// A [`heartbeat`] that also requests a link.
fn link_request(heard: Option<u32>) -> Frame<'static> {
    Frame::Beat(Heartbeat { asking: true, version: 0, seen: 0, heard })
}

/// The neighbour list of a peer that needs all its links.
fn neighbour_list(nodes: &[u32]) -> Frame<'static> {
    let list = nodes.iter().copied().map(addr).collect();
    Frame::Neighbours(Neighbours { version: 1, spare: false, list })
}

/// The neighbour list of a peer that has a link to spare.
fn neighbour_list_with_spare(nodes: &[u32]) -> Frame<'static> {
    let list = nodes.iter().copied().map(addr).collect();
    Frame::Neighbours(Neighbours { version: 1, spare: true, list })
}

/// The anti-entropy summary, a checksum of known ids, of a node that knows only this message.
fn summary_of(sequence: u64) -> Summary {
    Summary { checksum: Checksum::of(id(sequence)), recent: Vec::new() }
}

/// The page that covers every id. Anti-entropy compares ids one *page*, or interval, at a time.
fn all_ids() -> Page {
    Page { first: MessageId::new(0, 0, 0), end: None }
}

/// An anti-entropy offer of the messages in `held`, which makes the node request them.
fn offer(held: Vec<IdRange>) -> Frame<'static> {
    Frame::Offer(Box::new(Offer { summary: summary_of(1), page: all_ids(), wanting: false, held }))
}

/// The messages that the node requested: the peer that it asked, and the sequence number.
fn wanted(sent: Sent) -> Vec<(u32, u64)> {
    let ranges =
        |(to, frame)| if let Frame::Want(ranges) = frame { Some((to, ranges)) } else { None };
    let mut wanted = Vec::new();
    for (to, ranges) in sent.into_iter().filter_map(ranges) {
        let numbers = ranges.into_iter().flat_map(|range| range.first..=range.first + range.more);
        wanted.extend(numbers.map(|number| (to, number)));
    }
    wanted
}

/// Returns a configuration change that selects this strategy.
fn spread_by(strategy: &str) -> impl Fn(&mut Config) {
    |config| std::sync::Arc::make_mut(&mut config.spreading).strategy = strategy.parse().unwrap()
}

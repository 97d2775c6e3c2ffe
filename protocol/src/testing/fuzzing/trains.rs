//! The fuzz target for trains: a stream between two hosts, and a network that loses, repeats, reorders
//! and alters its packets.

use std::net::SocketAddr;
use std::time::Duration;

use crate::config::{Config, Encryption, Key, Security};
use crate::datagram::outbox::Outputs;
use crate::datagram::train::Piece;
use crate::ids::{NodeId, PeerAddr, Start};
use crate::node::Node;
use crate::report::Event;
use crate::testing::input::Input;
use crate::time::{Monotonic, Now, Wall};

const SENDER: usize = 0;
const RECEIVER: usize = 1;
const LATENCY: Duration = Duration::from_micros(100);
/// The bytes of a piece that follow its mark and precede its share of the train.
const PLACE_BYTES: usize = 7;
/// The most packets that are kept in flight.
const IN_FLIGHT_MAX: usize = 2_000;
const RECOVERS_WITHIN: Duration = Duration::from_secs(60);

struct Pair {
    nodes: [Node; 2],
    now: Now,
    /// The index of each packet's receiver, and its bytes.
    in_flight: Vec<(usize, Vec<u8>)>,
    /// The payload of each message, until the receiver has delivered it.
    undelivered: Vec<Option<Vec<u8>>>,
}

/// Lets `data` decide what happens to the packets of a stream. Each message must arrive once and
/// intact, the bounds must hold, and no piece without its mark may be kept. Returns the number of trains.
pub fn trains(data: &[u8]) -> u64 {
    let input = &mut Input(data);
    let mut pair = Pair::new();
    while !input.0.is_empty() {
        pair.step(input);
    }

    pair.recover();
    pair.nodes[SENDER].fx.counters.trains_sent
}

fn addr(index: usize) -> SocketAddr {
    ([192, 0, 2, 1 + index as u8], 7_000).into()
}

impl Pair {
    fn new() -> Self {
        let now = Now { monotonic: Monotonic(1_000_000_000), wall: Wall(1) };
        let start = |index: usize| {
            let start = Start { incarnation: 1, nonce: [index as u8; 16] };
            let mut config = Config::new(NodeId(1 + index as u32), start, Key([7; 32]), 1);
            config.neighbours =
                vec![PeerAddr { node: NodeId(2 - index as u32), addr: addr(1 - index) }];

            let mut node = Node::new(&config, now);
            let encryption = Encryption::Required;
            let security = Security { encryption, has_fast_aes: true, ..Security::default() };
            node.secure(&security, [index as u8; 32]).expect("the options are valid");
            node
        };

        let nodes = [SENDER, RECEIVER].map(start);
        let mut pair = Self { nodes, now, in_flight: Vec::new(), undelivered: Vec::new() };
        pair.run(Duration::from_secs(2));
        pair
    }

    fn step(&mut self, input: &mut Input<'_>) {
        let position = usize::from(input.byte()) % self.in_flight.len().max(1);
        match input.byte() {
            0..60 => self.send_burst(input),
            60..110 => self.run(LATENCY * input.byte().into()),
            // Trains resume after this long without a loss.
            110..116 => self.run(Duration::from_secs(31)),
            _ if self.in_flight.is_empty() => {}
            116..126 => _ = self.in_flight.remove(position),
            126..180 => {
                let (to, packet) = self.in_flight.remove(position);
                self.receive(to, &packet);
            }
            180..210 => {
                let (to, packet) = self.in_flight[position].clone();
                self.receive(to, &packet);
            }
            210.. => self.forge(position, input),
        }
    }

    fn send_burst(&mut self, input: &mut Input<'_>) {
        let bytes_max = [1, 100, 1_500, 20_000][usize::from(input.below(4))];
        for _ in 0..usize::from(input.byte()).min(200_000 / bytes_max) {
            let number = self.undelivered.len();
            let payload = vec![number as u8; 1 + number * 7_919 % bytes_max];
            if self.nodes[SENDER].send(self.now, &payload, 1).is_ok() {
                self.undelivered.push(Some(payload));
            }
        }
        self.flush();
    }

    /// Delivers an altered copy of a packet that is still in flight.
    fn forge(&mut self, position: usize, input: &mut Input<'_>) {
        let (to, mut packet) = self.in_flight[position].clone();
        let piece = Piece::read(&packet).map(|piece| piece.part.bytes().len());
        let marked_bytes = piece.map_or(0, |bytes| packet.len() - bytes - PLACE_BYTES);

        let at = usize::from(input.below(40)) % packet.len();
        packet[at] ^= input.byte().max(1);
        if input.below(8) == 0 {
            packet.truncate(input.byte().into());
        }

        let kept_bytes = |node: &Node| node.fx.joiner.as_ref().map_or(0, |joiner| joiner.bytes());
        let drops = |node: &Node| {
            let counters = node.counters().list().into_iter();
            counters.filter(|(name, _)| name.starts_with("dropped_")).map(|(_, n)| n).sum::<u64>()
        };

        let (kept, dropped) = (kept_bytes(&self.nodes[to]), drops(&self.nodes[to]));
        self.receive(to, &packet);
        if at < marked_bytes {
            assert_eq!((kept_bytes(&self.nodes[to]), drops(&self.nodes[to])), (kept, dropped + 1));
        }
    }

    fn receive(&mut self, to: usize, packet: &[u8]) {
        self.nodes[to].receive(self.now, addr(1 - to), packet);
    }

    fn flush(&mut self) {
        let mut out = Outputs::default();
        for (index, node) in self.nodes.iter_mut().enumerate() {
            node.flush(&mut out);
            node.audit().expect("the bounds hold");
            self.in_flight.extend(out.datagrams().map(|(_, bytes)| (1 - index, bytes.to_vec())));

            for event in &out.events {
                if let Event::Delivered { id, payload, .. } = event {
                    let sent = self.undelivered[id.sequence as usize - 1].take();
                    assert!(
                        sent.is_some_and(|sent| sent == payload[..]),
                        "{id} differs, or came twice"
                    );
                }
            }
            out.clear();
        }
        self.in_flight.truncate(IN_FLIGHT_MAX);
    }

    /// Lets time pass on a faultless network.
    fn run(&mut self, time: Duration) {
        let end = self.now.monotonic + time;
        while self.now.monotonic < end {
            self.flush();
            let soon = self.now.monotonic + LATENCY;
            let due = self.nodes.iter().filter_map(Node::deadline).fold(end, Monotonic::min);
            self.now.monotonic = if self.in_flight.is_empty() { due.max(soon) } else { soon };

            for (to, packet) in std::mem::take(&mut self.in_flight) {
                self.receive(to, &packet);
            }
            for node in &mut self.nodes {
                if node.deadline().is_some_and(|due| due <= self.now.monotonic) {
                    node.tick(self.now);
                }
            }
        }
        self.flush();
    }

    fn recover(&mut self) {
        self.run(RECOVERS_WITHIN);
        assert!(self.undelivered.iter().all(Option::is_none), "the stream has stalled");
        assert!(self.nodes[RECEIVER].fx.joiner.is_none(), "unfinished trains time out");
    }
}

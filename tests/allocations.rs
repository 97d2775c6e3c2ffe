//! A duplicate costs no allocation, a new message at most two. Nodes with many links miss the
//! latter by a few per cent, as is said below.
//!
//! A few nodes that are all linked pass messages round; one of them is watched. Memory that grows
//! with the number of messages held is taken in larger and larger pieces, so its share is counted
//! over many messages.

#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a test may panic, and says what it measured"
)]

use std::collections::VecDeque;
use std::net::SocketAddr;

use allocation_counter::measure;
use gossip_protocol::{
    Config, Encryption, Key, Monotonic, Node, NodeId, Now, Outputs, PeerAddr, Security, Wall,
};

/// The node that is watched.
const WATCHED: u32 = 1;
/// The node that messages start at.
const ORIGIN: u32 = 2;

fn addr(node: u32) -> SocketAddr {
    ([127, 0, 0, 1], 7_000 + u16::try_from(node).unwrap()).into()
}

/// All nodes, and the datagrams under way between them.
struct Table {
    nodes: Vec<Node>,
    outputs: Vec<Outputs>,
    under_way: VecDeque<(u32, u32, Vec<u8>)>,
    at: u64,
    relays: u8,
}

/// Allocations at the watched node while it dealt with messages that were new, or not.
#[derive(Debug, Default)]
struct Allocations {
    new: u64,
    duplicates: u64,
    copies: u64,
}

impl Table {
    fn new(nodes: u32, relays: u8, encryption: Encryption) -> Self {
        let node = |number| {
            let mut config = Config::new(
                NodeId(number),
                gossip_protocol::testing::start(1),
                Key([7; 32]),
                number.into(),
            );
            let others = (1..=nodes).filter(|other| *other != number);
            let peer = |other| PeerAddr { node: NodeId(other), addr: addr(other) };
            config.neighbours = others.map(peer).collect();
            let mut node = Node::new(&config, now(1));
            let mut security = Security::default();
            security.encryption = encryption;
            node.secure(&security, [number as u8; 32]).unwrap();
            node.tell_messages(false);
            node
        };
        Self {
            nodes: (1..=nodes).map(node).collect(),
            outputs: (1..=nodes).map(|_| Outputs::default()).collect(),
            under_way: VecDeque::new(),
            at: 1,
            relays,
        }
    }

    /// Puts the datagrams that a node sends under way.
    fn collect(&mut self, from: u32) {
        for (to, bytes) in self.outputs[from as usize - 1].datagrams() {
            let to = u32::from(to.port()) - 7_000;
            self.under_way.push_back((from, to, bytes.to_vec()));
        }
        self.outputs[from as usize - 1].clear();
    }

    /// Sends one message round, and counts.
    fn flood(&mut self, allocations: &mut Allocations) {
        self.at += 10_000;
        let now = now(self.at);
        let origin = &mut self.nodes[ORIGIN as usize - 1];
        origin.send_anyway(now, b"banana", self.relays).unwrap();
        origin.flush(&mut self.outputs[ORIGIN as usize - 1]);
        self.collect(ORIGIN);
        let mut is_new = true;
        while let Some((from, to, bytes)) = self.under_way.pop_front() {
            let node = &mut self.nodes[to as usize - 1];
            let out = &mut self.outputs[to as usize - 1];
            let copies = node.rumors_received();
            let info = measure(|| {
                node.receive_alone(now, addr(from), &bytes, out, &mut |_| ());
                node.flush(out);
            });
            if to == WATCHED {
                allocations.copies += node.rumors_received() - copies;
                *if is_new { &mut allocations.new } else { &mut allocations.duplicates } +=
                    info.count_total;
                is_new = false;
            }
            self.collect(to);
        }
    }

    fn floods(&mut self, messages: u64) -> Allocations {
        let mut allocations = Allocations::default();
        for _ in 0..messages {
            self.flood(&mut allocations);
        }
        allocations
    }
}

fn now(nanos: u64) -> Now {
    Now { monotonic: Monotonic(nanos), wall: Wall(nanos) }
}

/// Once with few messages held, and once with many; `links` is how many neighbours each node has,
/// `new_max` the most allocations for a thousand new messages. The first thousand messages set up
/// congestion control, whose timestamps and echoes count as duplicates.
fn watch(links: u32, relays: u8, held: [u64; 2], new_max: u64) {
    let mut table = Table::new(links + 1, relays, Encryption::Off);
    for held in held {
        let so_far = table.nodes[WATCHED as usize - 1].status().messages;
        table.floods(held - so_far);
        let messages = 1_000;
        let allocations = table.floods(messages);
        let case = format!("{links} links, R = {relays}, {held} messages held: {allocations:?}");
        println!("{case}");
        let copies = u64::from(links) * u64::from(relays) * messages;
        assert_eq!(allocations.copies, copies, "R from each neighbour; {case}");
        assert_eq!(allocations.duplicates, 0, "{case}");
        assert!(allocations.new <= new_max, "{case}");
    }
}

/// The goal is two. A short message with few paths takes none of its own: the count is the growth
/// of the store.
#[test]
fn a_duplicate_allocates_nothing_and_a_new_message_hardly_ever() {
    watch(3, 1, [1_000, 10_000], 100);
}

/// Either the paths do not fit into the record, or the counts of the links do not.
#[test]
fn more_relays_or_a_few_more_neighbours_take_one_allocation() {
    watch(3, 3, [1_000, 4_000], 1_100);
    watch(5, 1, [1_000, 4_000], 1_100);
}

/// The goal is two here as well. Paths and counts make two, and the store's growth comes on top: 2.03
/// to 2.10 were seen.
#[test]
fn with_many_neighbours_the_growth_of_the_store_comes_on_top_of_two() {
    watch(12, 1, [1_000, 2_000], 2_100);
}

#[test]
fn encryption_allocates_nothing_more() {
    let [clear, encrypted] = [Encryption::Off, Encryption::Required].map(|encryption| {
        let mut table = Table::new(4, 1, encryption);
        table.floods(1_000);
        table.floods(1_000)
    });
    println!("clear: {clear:?}, encrypted: {encrypted:?}");
    assert_eq!((encrypted.copies, encrypted.duplicates), (clear.copies, 0));
    assert!(encrypted.new <= clear.new);
}

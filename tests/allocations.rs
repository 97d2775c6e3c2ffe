//! Heap allocations on the receive path. A duplicate copy of a message needs none, and the first
//! copy at most two. Nodes with many links exceed that by a few per cent, because the node's
//! message store also grows.
//!
//! Messages are flooded through a small complete graph, and one node is measured. The store grows
//! in ever larger steps, so its allocations are averaged over many messages.

use std::collections::VecDeque;
use std::net::SocketAddr;

use allocation_counter::measure;
use gossip_protocol::{
    Config, Encryption, Key, Monotonic, Node, NodeId, Now, Outputs, PeerAddr, Security, Wall,
};

/// The node whose allocations are counted.
const MEASURED: u32 = 1;
/// The origin of all messages.
const ORIGIN: u32 = 2;
/// Node N has this port plus N.
const BASE_PORT: u16 = 7_000;

fn addr(node: u32) -> SocketAddr {
    ([127, 0, 0, 1], BASE_PORT + u16::try_from(node).unwrap()).into()
}

/// All nodes, and the datagrams in flight between them. Node N is at index N - 1.
struct Network {
    nodes: Vec<Node>,
    outputs: Vec<Outputs>,
    /// The sender, receiver and bytes of each datagram.
    in_flight: VecDeque<(u32, u32, Vec<u8>)>,
    /// The simulated time.
    now_ns: u64,
    /// How many copies of a message each node sends on each link.
    relays: u8,
}

/// The measured node's allocations for first copies and for duplicates, and the number of copies
/// that it received.
#[derive(Debug, Default)]
struct Allocations {
    new: u64,
    duplicates: u64,
    copies: u64,
}

impl Network {
    fn new(nodes: u32, relays: u8, encryption: Encryption) -> Self {
        let node = |number| {
            let incarnation = 1;
            let mut config = Config::new(
                NodeId(number),
                gossip_protocol::testing::start(incarnation),
                Key([7; 32]),
                number.into(),
            );
            let others = (1..=nodes).filter(|other| *other != number);
            let peer = |other| PeerAddr { node: NodeId(other), addr: addr(other) };
            config.neighbours = others.map(peer).collect();
            let mut node = Node::new(&config, now(1));
            let mut security = Security::default();
            security.encryption = encryption;
            let entropy = [number as u8; 32];
            node.secure(&security, entropy).unwrap();
            // Disable message events, because each one copies the payload.
            node.tell_messages(false);
            node
        };
        Self {
            nodes: (1..=nodes).map(node).collect(),
            outputs: (1..=nodes).map(|_| Outputs::default()).collect(),
            in_flight: VecDeque::new(),
            now_ns: 1,
            relays,
        }
    }

    /// Moves a node's outgoing datagrams into the network.
    fn collect(&mut self, from: u32) {
        for (to, bytes) in self.outputs[from as usize - 1].datagrams() {
            let to = u32::from(to.port()) - u32::from(BASE_PORT);
            self.in_flight.push_back((from, to, bytes.to_vec()));
        }
        self.outputs[from as usize - 1].clear();
    }

    /// Sends one message from the origin, and delivers datagrams until none is left. Adds the
    /// measured node's allocations to `allocations`.
    fn flood(&mut self, allocations: &mut Allocations) {
        self.now_ns += 10_000;
        let now = now(self.now_ns);
        let origin = &mut self.nodes[ORIGIN as usize - 1];
        origin.send_anyway(now, b"banana", self.relays).unwrap();
        origin.flush(&mut self.outputs[ORIGIN as usize - 1]);
        self.collect(ORIGIN);
        let mut is_first_copy = true;
        while let Some((from, to, bytes)) = self.in_flight.pop_front() {
            let node = &mut self.nodes[to as usize - 1];
            let out = &mut self.outputs[to as usize - 1];
            let copies_before = node.rumors_received();
            let measured = measure(|| {
                node.receive_alone(now, addr(from), &bytes, out, &mut |_| ());
                node.flush(out);
            });
            if to == MEASURED {
                allocations.copies += node.rumors_received() - copies_before;
                if is_first_copy {
                    allocations.new += measured.count_total;
                } else {
                    allocations.duplicates += measured.count_total;
                }
                is_first_copy = false;
            }
            self.collect(to);
        }
    }

    fn flood_many(&mut self, messages: u64) -> Allocations {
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

struct Case {
    /// The degree of each node.
    links: u32,
    /// How many copies of a message each node sends on each link. The output calls this R.
    relays: u8,
    /// The numbers of stored messages at which a measurement starts.
    store_sizes: [u64; 2],
    /// The bound on the total allocations for first copies, in each measurement.
    new_max: u64,
}

/// Counts allocations over 1,000 messages at each store size.
///
/// The first 1,000 messages are not measured. During them, the nodes exchange timestamps to set up
/// congestion control, and the allocations for those would be attributed to duplicates.
fn assert_allocations(Case { links, relays, store_sizes, new_max }: Case) {
    let mut network = Network::new(links + 1, relays, Encryption::Off);
    for store_size in store_sizes {
        let stored = network.nodes[MEASURED as usize - 1].status().messages;
        network.flood_many(store_size - stored);
        let messages = 1_000;
        let allocations = network.flood_many(messages);
        let case =
            format!("{links} links, R = {relays}, {store_size} messages held: {allocations:?}");
        println!("{case}");
        let copies = u64::from(links) * u64::from(relays) * messages;
        assert_eq!(allocations.copies, copies, "R from each neighbour; {case}");
        assert_eq!(allocations.duplicates, 0, "{case}");
        assert!(allocations.new <= new_max, "{case}");
    }
}

/// A node stores the path by which each copy of a message arrived. A short message with few paths
/// fits in inline storage, so only the store's growth allocates.
#[test]
#[ignore = "slow"]
fn few_links_rarely_allocate() {
    assert_allocations(Case { links: 3, relays: 1, store_sizes: [1_000, 10_000], new_max: 100 });
}

/// More relays make a message's list of paths outgrow its inline storage. More links do the same to
/// its counts of copies per link. Either takes one allocation per message.
#[test]
#[ignore = "slow"]
fn more_relays_or_links_allocate_once() {
    assert_allocations(Case { links: 3, relays: 3, store_sizes: [1_000, 4_000], new_max: 1_100 });
    assert_allocations(Case { links: 5, relays: 1, store_sizes: [1_000, 4_000], new_max: 1_100 });
}

/// Paths and per-link counts take one allocation each. With the store's growth, the observed mean
/// is 2.03 to 2.10.
#[test]
#[ignore = "slow"]
fn many_links_allocate_about_twice() {
    assert_allocations(Case { links: 12, relays: 1, store_sizes: [1_000, 2_000], new_max: 2_100 });
}

#[test]
#[ignore = "slow"]
fn encryption_adds_no_allocations() {
    let [clear, encrypted] = [Encryption::Off, Encryption::Required].map(|encryption| {
        let (nodes, relays) = (4, 1);
        let mut network = Network::new(nodes, relays, encryption);
        // Warm up, as in `assert_allocations`.
        network.flood_many(1_000);
        network.flood_many(1_000)
    });
    println!("clear: {clear:?}, encrypted: {encrypted:?}");
    assert_eq!((encrypted.copies, encrypted.duplicates), (clear.copies, 0));
    assert!(encrypted.new <= clear.new);
}

//! A complete driver over `std::net::UdpSocket`: the loop that does a node's I/O and reads its
//! clocks.
//!
//! Three nodes run in three threads on loopback. Node 1 sends a message, and the program exits once
//! the others have it. Run it with `cargo run -p gossip-network-protocol --example udp`.

#![expect(clippy::disallowed_methods, clippy::print_stdout, reason = "a driver reads clocks")]

use std::io::ErrorKind;
use std::net::UdpSocket;
use std::sync::mpsc::{Sender, channel};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use gossip_protocol::{
    Config, Event, Key, Monotonic, Node, NodeId, Now, Outputs, PeerAddr, Start, Wall,
    incarnation_at,
};
use rand::TryRng;
use rand::rngs::SysRng;

const NODES: usize = 3;

/// Drives one node until it has the message and its neighbours have acknowledged what it sent them.
/// `message` is `Some` only for the node that broadcasts. Text to print goes to `lines`.
fn run(config: &Config, socket: &UdpSocket, message: Option<&[u8]>, lines: &Sender<String>) {
    let start = Instant::now();
    let now = || Now {
        // The epoch is arbitrary.
        monotonic: Monotonic(start.elapsed().as_nanos() as u64),
        wall: wall_time(),
    };

    let mut node = Node::new(config, now());
    let mut out = Outputs::default();
    let mut buffer = vec![0; 1 << 16];

    if let Some(message) = message {
        // The send window starts open. A real driver retries `Refused::Full` after each datagram
        // and tick.
        let copies_per_link = 1;
        node.send(now(), message, copies_per_link)
            .expect("a short message, and an open send window");
    }

    while !node.has_left(now()) {
        // 1. Wait for a datagram until the next deadline.
        let wait = time_to_wait(&node, now());
        socket.set_read_timeout(Some(wait)).expect("a wait above zero");

        // 2. Pass it to the node, which validates it.
        match socket.recv_from(&mut buffer) {
            Ok((length, from)) => node.receive(now(), from, &buffer[..length]),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {}
            Err(_) => node.count_socket_errors(/* sending */ 0, /* receiving */ 1),
        }

        // 3. Run expired timers.
        if node.deadline().is_some_and(|due| due <= now().monotonic) {
            node.tick(now());
        }

        // 4. Send the output. A failed send counts as ordinary loss.
        node.flush(&mut out);
        for (to, bytes) in out.datagrams() {
            if socket.send_to(bytes, to).is_err() {
                node.count_socket_errors(/* sending */ 1, /* receiving */ 0);
            }
        }

        // 5. Handle events.
        for event in &out.events {
            if let Event::Delivered { payload, hops, .. } = event {
                let text = String::from_utf8_lossy(payload);
                let line = format!("node {} got {text:?} after {hops} hops", config.node);
                lines.send(line).expect("the main thread waits for it");
            }
        }
        out.clear();

        // 6. Leave gracefully, so that neighbours need not wait for a timeout.
        let has_message = node.status().messages > 0;
        if has_message && node.in_flight() == 0 && !node.is_leaving() {
            node.leave(now());
        }
    }
}

fn main() {
    let sockets: Vec<UdpSocket> =
        (0..NODES).map(|_| UdpSocket::bind("127.0.0.1:0").expect("a free port")).collect();
    let (sender, lines) = channel();

    thread::scope(|scope| {
        for (index, socket) in sockets.iter().enumerate() {
            let config = configure(index, &sockets);
            let message = (index == 0).then_some("banana".as_bytes());
            let sender = sender.clone();
            scope.spawn(move || run(&config, socket, message, &sender));
        }

        // The channel closes when the last node has left.
        drop(sender);
        for line in lines {
            println!("{line}");
        }
    });
}

/// Configures the node on `sockets[index]`, with all the others as its neighbours.
fn configure(index: usize, sockets: &[UdpSocket]) -> Config {
    let peer = |index: usize| PeerAddr {
        node: NodeId(index as u32 + 1),
        addr: sockets[index].local_addr().expect("it is bound"),
    };
    // A real network uses a random key, and keeps it secret.
    let key = Key([7; 32]);
    let rng_seed = index as u64;

    let mut config = Config::new(peer(index).node, fresh_start(), key, rng_seed);
    config.neighbours = (0..sockets.len()).filter(|other| *other != index).map(peer).collect();
    config.validate().expect("the defaults are valid");
    config
}

/// Each run of a node needs a higher incarnation and a new nonce.
fn fresh_start() -> Start {
    let incarnation = incarnation_at(wall_time());
    let mut nonce = [0; 16];
    SysRng.try_fill_bytes(&mut nonce).expect("the system has random bytes");
    Start { incarnation, nonce }
}

/// The time until the node's next deadline, as a socket timeout, which must not be zero.
fn time_to_wait(node: &Node, now: Now) -> Duration {
    let wait = node.deadline().map_or(Duration::MAX, |due| due.since(now.monotonic));
    wait.clamp(Duration::from_millis(1), Duration::from_secs(1))
}

fn wall_time() -> Wall {
    let since_epoch = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    Wall(since_epoch.as_nanos() as u64)
}

//! How `parts/libraries.rs` talks to a node of any library.
//!
//! The arguments are a mode, the node's own address, and those of the nodes started before it. Each
//! line of stdin is a payload to broadcast, which begins with its number and a space. On stdout, the
//! node prints `ready`, `NUMBER NANOSECONDS` for each message, and `gap` if its library reports one.

use std::net::SocketAddrV4;
use std::{env, io, thread};

use gossip_node::runtime::clock;
use tokio::sync::mpsc::{Receiver, channel};

/// More than the driver keeps outstanding.
const PAYLOADS_MAX: usize = 1_024;

pub type Outcome = Result<(), Box<dyn std::error::Error>>;

pub struct Args {
    pub mode: String,
    pub addr: SocketAddrV4,
    pub seeds: Vec<SocketAddrV4>,
}

impl Args {
    pub fn parse() -> Self {
        let mut args = env::args().skip(1);
        let mode = args.next().expect("a mode");
        let mut addrs = args.map(|addr| addr.parse().expect("an address"));
        Self { mode, addr: addrs.next().expect("an address"), seeds: addrs.collect() }
    }
}

/// Returns the payloads on stdin. Every library gets them from another thread, in the same way.
pub fn payloads() -> Receiver<String> {
    let (sender, payloads) = channel(PAYLOADS_MAX);
    let read = move || {
        io::stdin().lines().map_while(Result::ok).try_for_each(|line| sender.blocking_send(line))
    };
    thread::Builder::new().name("stdin".into()).spawn(read).expect("a thread");
    payloads
}

pub fn on_message(payload: &[u8]) {
    let now = clock::monotonic();
    let number = payload.split(|byte| *byte == b' ').next().unwrap_or_default();
    println!("{} {}", String::from_utf8_lossy(number), now.0);
}

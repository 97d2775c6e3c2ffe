//! A gossip node on a UDP socket, built on std threads without an async runtime.
//!
//! This crate drives a [`gossip_protocol::Node`] with real sockets and clocks. [`runtime`] runs
//! the node, and [`control`] lets other threads and processes send it requests. Configuration and
//! event types come from the `gossip-network-protocol` crate, which you also need to depend on.
//!
//! # Embedding a node
//!
//! 1. Build a [`Config`](gossip_protocol::Config) and validate it.
//! 2. Call [`Runtime::bind`](runtime::Runtime::bind), then take a subscription and a
//!    [`Stopper`](runtime::Stopper) from the result.
//! 3. Call [`Runtime::run`](runtime::Runtime::run) on a dedicated thread.
//! 4. Send messages and queries through a [`Client`](control::client::Client).
//!
//! ```no_run
//! use std::error::Error;
//! use std::fs::File;
//! use std::io::Read;
//! use std::thread;
//! use std::time::Duration;
//!
//! use gossip_node::control::client::Client;
//! use gossip_node::control::{Request, Token};
//! use gossip_node::runtime::{Options, Runtime, clock};
//! use gossip_protocol::{Config, Event, Key, NodeId, PeerAddr, Start, incarnation_at};
//!
//! fn main() -> Result<(), Box<dyn Error>> {
//!     let key = Key([7; 32]); // In production, load a random secret shared by all nodes.
//!     let mut nonce = [0; 16];
//!     File::open("/dev/urandom")?.read_exact(&mut nonce)?;
//!     let start = Start { incarnation: incarnation_at(clock::now().wall), nonce };
//!     let mut config = Config::new(NodeId(1), start, key, 1);
//!     config.neighbours.push(PeerAddr { node: NodeId(2), addr: "127.0.0.1:7002".parse()? });
//!     config.validate()?;
//!
//!     let listen = "127.0.0.1:7001".parse()?;
//!     let options = Options { config, faults: Vec::new(), listen, confirm_within: None };
//!     let mut runtime = Runtime::bind(options)?;
//!     let (events, stopper) = (runtime.subscribe(), runtime.stopper());
//!     let node = thread::Builder::new().spawn(move || runtime.run(&mut |_, _| {}))?;
//!
//!     // The control port is on loopback TCP, with the same number as the UDP port.
//!     let mut client = Client::connect(listen, &Token::of(&key), Duration::from_secs(5))?;
//!     let response = client.ask(&Request::Send { texts: vec!["hello".into()], relays: 1 })?;
//!     println!("{response:?}");
//!
//!     while let Ok(notification) = events.wait(Duration::from_secs(10)) {
//!         if let Some(Event::Delivered { id, payload, .. }) = notification.event {
//!             println!("{id}: {}", String::from_utf8_lossy(&payload));
//!         }
//!     }
//!     stopper.stop();
//!     Ok(node.join().expect("the node thread panicked")?)
//! }
//! ```
//!
//! # Joining a cluster
//!
//! [`Runtime::bind_in_cluster`](runtime::Runtime::bind_in_cluster) takes
//! [seeds](discovery::Seed) instead of fixed neighbours, and the node picks random neighbours by
//! itself. [`draw_number`](runtime::draw_number) spares you from assigning numbers.
//! [`ClusterClient`](control::cluster::ClusterClient) queries all members through any one of them.
//!
//! # Binary and large messages
//!
//! [`PayloadClient`](control::payloads::PayloadClient) sends any bytes as one message, up to
//! [`Limits::message_bytes_max`](gossip_protocol::Limits::message_bytes_max): 4 MiB by default.
//! Subscribers and [`Client`](control::client::Client) get such payloads whole.
//!
//! # Back-pressure
//!
//! [`Request::Send`](control::Request::Send) blocks while the send window is closed, for up to two
//! seconds. It may accept only some of the messages: [`Response::Sent`](control::Response::Sent)
//! lists their ids, and you resend the rest.
//!
//! A slow neighbour holds senders only when it is about to fall out of retention, and
//! [`Runtime::set_slow_peers`](runtime::Runtime::set_slow_peers) can turn that off.
//! [`PayloadClient::send`](control::payloads::PayloadClient::send) waits for as long as that lasts,
//! whereas `Request::Send` still gets one short message through every two seconds.
//!
//! Receiving applies no back-pressure. A subscriber that falls behind loses events and is given
//! their count. It can still fetch retained messages with
//! [`Request::Messages`](control::Request::Messages).
//!
//! # Monitoring
//!
//! [`Runtime::serve_metrics`](runtime::Runtime::serve_metrics) serves Prometheus metrics and health
//! probes. [`Runtime::run_with_notices`](runtime::Runtime::run_with_notices) reports conditions
//! that are worth logging.
//!
//! The node also emits [`tracing`] events for peer changes, notices, DNS failures and send errors,
//! never with payloads. Most come from the socket loop, so a subscriber must not block.
//!
//! # Shutting down
//!
//! [`Stopper::stop`](runtime::Stopper::stop) makes the node leave gracefully. `run` returns once
//! its messages are acknowledged or the leave timeout expires. Messages are held only in memory.

mod addresses;
pub mod control;
pub mod discovery;
pub mod runtime;

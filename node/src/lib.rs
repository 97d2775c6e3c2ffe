//! Reliable broadcast for your program: a gossip node on a UDP socket and std threads.
//!
//! A message handed to any node reaches all of them. Each sender's messages arrive in order, and
//! any that are lost are reported as a gap.
//!
//! ```no_run
//! use gossip_node::{Builder, Item};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let node = Builder::from_key_file("cluster.key")?.join(["seed:7000"]).spawn()?;
//! node.send("cache", b"user:42")?;
//! for item in node.subscribe("cache")? {
//!     match item {
//!         Item::Message(message) => println!("invalidate {:?}", message.payload),
//!         Item::Gap(gap) => println!("missed {gap}: invalidate everything"),
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! [`Builder`] has the options, and [`Handle`] the operations. The library installs no signal
//! handler and prints nothing. `examples/` has complete programs, each of which starts several nodes
//! in one process: `cargo run -p gossip-network-node --example cache_invalidation`.
//!
//! # Features
//!
//! Only `encryption` is on by default.
//!
//! | Feature | Adds |
//! |---|---|
//! | `async` | `Builder::spawn_async`: futures and streams for any executor |
//! | `encryption` | Encrypted datagrams, which a node requires unless it listens on loopback or has [another mode](Builder::encryption). It needs a C compiler |
//! | `storage` | `Builder::data_dir`: identity and messages survive restarts and crashes |
//! | `control` | `Builder::control_port`, through which the `gossip` program can inspect the node |
//! | `metrics` | `Builder::metrics`: Prometheus metrics and health checks |
//!
//! # Sending
//!
//! A payload is any bytes, from one to [`Limits::message_bytes_max`]: 4 MiB by default.
//! [`Handle::send`] blocks while the network cannot keep up, [`Handle::send_timeout`] and
//! [`Handle::try_send`] give up, and [`Handle::send_all`] is for bursts. A returned id means that
//! this node has the message. [`Handle::send_confirmed`] also waits until other nodes do.
//!
//! For a stream of single messages, use [`Handle::enqueue`], which queues a message without waiting
//! for its id. Sends that follow each other within 0.3 ms share datagrams for up to 2 ms, and a lone
//! one leaves at once. [`Builder::batch`] delays every hop to save more datagrams.
//!
//! The crash of another node can hold a fast stream for about 4 s, so choose timeouts above 5 s.
//!
//! # Receiving
//!
//! A [`Subscription`] reads from the node's store. It includes the node's own
//! messages, and begins with those in memory, in the order of their [`Stamp`]s and marked as
//! [replayed](Message::replayed). After that, messages of different senders may come in a different
//! order on each node. Stamps are the same everywhere, so "highest stamp wins" converges.
//!
//! A subscription that falls behind [spools](Builder::spool_bytes_max) to disk. A [`Gap`] names
//! messages that were evicted before they were read or spooled, or that nobody supplied for one to two
//! [gap timeouts](Builder::gap_timeout). They may have had any topic. A gap
//! [waits](Builder::partition_wait) for up to five minutes while a member that may hold the message is
//! unreachable. A cache would rather have its gap, and should turn that wait off.
//!
//! To continue after your program restarts, save a [`Cursor`] and pass it in [`StartAt::Cursor`].
//! Delivery is then at least once, and ids tell duplicates apart. A new cursor begins with the oldest
//! message in the node's data directory, as [`StartAt::Beginning`] does. A cache needs none of those,
//! and should begin at [`StartAt::Now`].
//!
//! ```no_run
//! # use std::time::Duration;
//! # use gossip_node::{Cursor, Error, Handle, Item, StartAt};
//! # fn handle(_: &Item) {}
//! # fn save(_: &Cursor) {}
//! # fn consume(node: &Handle, mut cursor: Cursor) -> Result<(), Error> {
//! let mut reader = node.reader(Some("orders"), StartAt::Cursor(cursor.clone()))?;
//! while let Some(batch) = reader.read(Duration::from_secs(60)) {
//!     for item in &batch.items {
//!         handle(item);
//!         cursor.advance(item);
//!     }
//!     cursor.extend(batch.skipped);
//!     save(&cursor); // It implements `serde::Serialize`.
//! }
//! # Ok(())
//! # }
//! ```
//!
//! # Named consumers
//!
//! The cluster can keep that position instead, and let one of several workers be active. Another takes
//! over within seconds if that one is lost, on any node. [`Handle::consumers`] shows how far each
//! consumer is behind.
//!
//! ```no_run
//! # use std::time::Duration;
//! # use gossip_node::{Consumer, Error, Handle, Item};
//! # fn charge(_: &Item) {}
//! # fn work(node: &Handle) -> Result<(), Error> {
//! let mut worker = node.consume(Consumer::named("billing").topic("orders"))?;
//! loop {
//!     if let Some(item) = worker.next(Duration::from_secs(60))? {
//!         charge(&item);
//!         worker.commit()?;
//!     }
//! }
//! # }
//! ```
//!
//! # Retained values
//!
//! [`Handle::send_retained`] sets the value of a topic, which every node keeps whatever else it
//! evicts. [`Handle::retained`] lists the values, and [`StartAt::Retained`] follows them.
//! A node that has just started has yet to fetch them, so call [`Handle::wait_caught_up`] first.
//!
//! # Members
//!
//! Every node keeps a table of all [`members`], with the [tags](Builder::tag) that each has set.
//! [`Handle::member_table`] returns it at once, and [`Handle::follow_members`] reports who joins,
//! changes, leaves or fails.
//!
//! # Strategies
//!
//! Messages are flooded by default. [`Builder::spreading`] selects another [`strategy`], which may be
//! one that your program has [registered](strategy::register). All nodes should use the same one.
//!
//! # Shutting down
//!
//! [`Handle::shutdown`] hands over the messages that only this node has, leaves the network and
//! reports any that may be lost. Dropping the last handle does the same, and logs the result.
//!
//! # Logging
//!
//! The node emits [`tracing`] events for peer changes, gaps, DNS failures and disk or send errors,
//! never with payloads. Most come from the socket loop, so a subscriber must not block.
//!
//! # Testing your application
//!
//! A node on port 0 without seed nodes is caught up at once, so this test does not wait. On a fixed
//! port, shorten the [discovery time](Builder::discovery_time) instead.
//!
//! ```
//! # use gossip_node::{Builder, Key};
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let node = Builder::new(Key([1; 32])).listen("127.0.0.1:0".parse()?).spawn()?;
//! node.send_retained("config/colour", "blue")?;
//! assert_eq!(node.retained("config/")?[0].payload, b"blue");
//! # Ok(())
//! # }
//! ```
//!
//! For a cluster in one process, let further nodes join the first one's [`Handle::local_addr`].
//! [`Builder::clock_skew_secs`] shifts a node's clock, and a low [`Limits::messages_max`] provokes
//! gaps. [`Handle::set_faults`] drops or delays what a node sends, so a partition needs a rule on
//! both sides:
//!
//! ```no_run
//! # fn cut(a: &gossip_node::Handle, b: &gossip_node::Handle) -> Result<(), gossip_node::Error> {
//! use gossip_node::protocol::{Effect, FaultRule};
//!
//! // With ranges of node numbers in `to`, the rule would cut off only those nodes.
//! let effect = Effect { loss: 1.0, ..Effect::default() };
//! let cut = FaultRule { from: vec![], to: vec![], effect };
//! a.set_faults(vec![cut.clone()])?;
//! b.set_faults(vec![cut])?;
//!
//! // Heal the partition.
//! a.set_faults(vec![])?;
//! b.set_faults(vec![])?;
//! # Ok(())
//! # }
//! ```
//!
//! # Windows and dependency audits
//!
//! The crate builds only for Unix. If your program also builds for Windows, list the crate under
//! `[target.'cfg(unix)'.dependencies]`, and put its uses under `#[cfg(unix)]`.
//!
//! `cargo deny` and `cargo audit` report RUSTSEC-2025-0141, which says that bincode is unmaintained.
//! This crate pins its version, and one small module bounds every decode. To accept that, add this
//! to your `deny.toml`:
//!
//! ```toml
//! [advisories]
//! ignore = [{ id = "RUSTSEC-2025-0141", reason = "gossip pins bincode, and bounds every decode" }]
//! ```

#[cfg(any(feature = "control", feature = "metrics"))]
#[doc(hidden)]
pub mod access;
mod addresses;
mod backlog;
mod builder;
mod catch_up_goal;
mod confirm_request;
#[doc(hidden)]
pub mod consumers;
#[cfg(feature = "control")]
#[doc(hidden)]
pub mod control;
#[doc(hidden)]
pub mod discovery;
mod error;
#[cfg(feature = "metrics")]
mod exporter;
mod framed_batch;
mod handle;
#[cfg(feature = "metrics")]
#[doc(hidden)]
pub mod http;
mod key;
#[cfg(any(feature = "control", feature = "metrics"))]
mod listener;
mod outlet;
mod payload_pool;
mod payloads;
mod raw_batch;
mod reader;
mod requester;
mod retained;
#[doc(hidden)]
pub mod runtime;
#[doc(hidden)]
pub mod secret_file;
#[doc(hidden)]
pub mod send;
#[doc(hidden)]
pub mod spool;
mod spool_files;
#[cfg(feature = "storage")]
mod storage;
mod subscription;
mod sync;
mod worker;

#[doc(hidden)]
pub use backlog::{Backlog, Unhandled};
#[doc(hidden)]
pub use builder::{Bound, Launch};
pub use builder::{Builder, SpawnError};
pub use consumers::{ConsumerError, ConsumerInfo, Lag, Reset, Topics, WorkerInfo, WorkerState};
pub use error::{Error, StorageFailure};
#[doc(hidden)]
pub use framed_batch::{FramedBatch, ItemView};
/// The sans-IO core, with the types of all further options and reports.
pub use gossip_protocol as protocol;
pub use gossip_protocol::{
    Batch, Connectivity, Cursor, Encryption, EndAt, Gap, Item, Key, Keys, Limits, Message,
    MessageId, NodeId, Refused, RetainError, Stamp, StartAt, members, strategy,
};
pub use handle::Handle;
#[cfg(feature = "async")]
pub use handle::asynchronous::{AsyncHandle, Update};
#[doc(hidden)]
pub use handle::ending::check_end;
#[doc(hidden)]
pub use handle::serving::Lifetime;
#[doc(hidden)]
pub use key::shown_key_path;
pub use key::{read_keys, read_keys_from};
#[doc(hidden)]
pub use outlet::{Offered, Outlet};
#[doc(hidden)]
pub use payload_pool::{PayloadPool, SharedPayload, SharedPayloads};
#[doc(hidden)]
pub use payloads::Payloads;
pub use reader::Reader;
#[doc(hidden)]
pub use requester::{HANG_UP_INTERVAL, Requester, hang_up_interval};
#[doc(hidden)]
pub use retained::SeenValues;
pub use runtime::shutdown::ShutdownError;
#[cfg(feature = "storage")]
pub use storage::StorageError;
pub use subscription::Subscription;
#[cfg(feature = "async")]
pub use worker::AsyncWorker;
pub use worker::{Consumer, Worker};

//! The Rust paths of release 577b404, whose items now live in the library crates.

pub use gossip_node::{control, runtime};
pub use gossip_protocol as protocol;
pub use gossip_protocol::codec;
pub use gossip_sim::analysis::{measurement, metrics, spread};
pub use gossip_sim::{simulator as sim, topology};

//! The `gossip` program: a message handed to any node reaches all of them, over raw UDP.
//!
//! To use gossip in your own code, depend on one of the libraries instead:
//!
//! - [`gossip_node`] runs a node on a socket.
//! - [`gossip_sim`] has topologies, the simulator and the analysis.
//! - [`gossip_protocol`] is the sans-IO node that both drive.
//!
//! To study a broadcast strategy of your own, implement [`strategy::Strategy`] and call
//! [`main_with`]. `docs/study/custom-strategy.md` is the tutorial, and `docs/internals/architecture.md` has
//! the module map.

mod api;
mod cli;
mod experiment;
#[doc(hidden)]
pub mod internals;
mod network;
mod page;
mod picture;
mod platform;
mod settings;

pub use cli::program::main_with;
pub use gossip_protocol::strategy;
pub use gossip_sim::hostile;

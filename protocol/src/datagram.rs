//! The datagram layer: frame encoding, packing into datagrams, and sessions. Nothing here decides
//! what to send. `faults` is not part of a node: a *driver*, the code that connects a node to a
//! real or simulated network, may apply it to the node's output.

pub(crate) mod annotation;
pub(crate) mod batches;
pub mod codec;
pub(crate) mod discovery;
pub(crate) mod extension;
pub(crate) mod faults;
mod filler;
pub(crate) mod frame;
pub(crate) mod header;
pub(crate) mod history;
pub(crate) mod members;
pub(crate) mod observer;
pub(crate) mod outbox;
pub(crate) mod parts;
pub(crate) mod path;
pub(crate) mod purpose;
pub(crate) mod sessions;
pub(crate) mod train;
pub(crate) mod transfer;

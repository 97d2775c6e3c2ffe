//! The data between nodes: frames and their bytes, their way into datagrams, and the sessions that
//! datagrams travel in. Nothing here decides what is sent. `faults` is no part of a node, but a stage that drivers may put behind it.

pub(crate) mod annotation;
pub(crate) mod batches;
pub mod codec;
pub(crate) mod discovery;
pub(crate) mod extension;
pub(crate) mod faults;
pub(crate) mod frame;
pub(crate) mod header;
pub(crate) mod outbox;
pub(crate) mod path;
pub(crate) mod purpose;
pub(crate) mod sessions;
pub(crate) mod transfer;

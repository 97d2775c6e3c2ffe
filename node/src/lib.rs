//! A gossip node on a UDP socket, with its control port and metrics endpoint.

pub mod control;
pub mod runtime;

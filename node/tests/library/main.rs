//! The library's public interface, on real nodes on loopback.

#![expect(clippy::unwrap_used, reason = "a test may panic")]

mod asynchronous;
mod config_map;
mod confirming;
mod consumers;
mod control;
mod harness;
mod key_file;
mod members;
mod options;
mod retained;
mod send_queue;
mod sending;
mod shutdown;
mod strategies;
mod subscriptions;

//! The Wireshark dissector and the capture script: `scripts/gossip.lua`, `scripts/capture`.
//!
//! The dissector is checked against the Rust source, the protocol's own parser, and the reports of
//! running nodes.

mod annotations;
mod bursts;
mod capture;
mod chunks;
mod encryption;
mod examples;
mod mutated;
mod parts;
mod released;
mod source;
mod traffic;
mod tshark;

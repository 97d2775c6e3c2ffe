//! The Wireshark dissector and the capture script: `scripts/gossip.lua`, `scripts/capture`.
//!
//! The dissector's output is compared with the program itself: its source, its parser, and its
//! nodes.

mod annotations;
mod capture;
mod chunks;
mod encryption;
mod examples;
mod mutated;
mod released;
mod source;
mod traffic;
mod tshark;

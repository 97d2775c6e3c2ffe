//! The wire format, its fuzz targets and the Wireshark dissector.

#![expect(clippy::unwrap_used, reason = "a test may panic")]

#[path = "../harness/mod.rs"]
mod harness;

mod dissector;
mod format;
mod fuzz;

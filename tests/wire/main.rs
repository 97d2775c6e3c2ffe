//! The wire format, its fuzz targets and the Wireshark dissector.

#[path = "../harness/mod.rs"]
mod harness;

mod dissector;
mod format;
mod fuzz;

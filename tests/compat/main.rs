//! Programs written against a release keep working, and the files it stored still open.

#![expect(clippy::unwrap_used, reason = "a test may panic")]

#[path = "../harness/mod.rs"]
mod harness;

mod cursor;
mod data_dir;
mod documented;
mod forwarded;
mod http;
mod results;
mod surface;
mod trace;

//! Programs written against a release keep working, and the files it stored still open.

#[path = "../harness/mod.rs"]
mod harness;

mod cursor;
mod data_dir;
mod documented;
mod http;
mod results;
mod surface;
mod trace;

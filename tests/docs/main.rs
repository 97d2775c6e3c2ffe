//! The documentation and the source layout match the program.

#[path = "../harness/mod.rs"]
mod harness;

mod architecture;
mod generated;
mod json_page;
mod limits;
mod metrics;
mod options;
mod recipes;
mod transcripts;

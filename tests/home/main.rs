//! The program on a person's machine: what it understands without being told, and what it says to one who is new to it.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

#[path = "../harness/mod.rs"]
mod harness;

mod context;
mod generated;
mod help;
mod json;
mod json_page;
mod metrics;
mod mistakes;
mod package;
mod recipes;
mod shells;
mod terminal;
mod waits;

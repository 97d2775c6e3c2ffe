//! The command line: help, usage errors, output, JSON, completions and packages.

#[path = "../harness/mod.rs"]
mod harness;

mod advice;
mod context;
mod help;
mod json;
mod mistakes;
mod outputs;
mod package;
mod shells;
mod terminal;
mod usage;

//! Topologies, simulations, experiments, aggregation, their pages, and the benchmark.

#![expect(clippy::unwrap_used, reason = "a test may panic")]

#[path = "../harness/mod.rs"]
mod harness;

mod aggregate;
mod bench;
mod comparison;
mod custom_strategy;
mod experiments;
mod page;
mod simulate;
mod topology;

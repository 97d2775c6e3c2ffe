//! Topologies, simulations, experiments, aggregation, HTML pages, and the benchmark's support code.
//!
//! A backend (`--world`) is where an experiment runs: in the simulator or on node processes. A case
//! is one combination of an experiment's parameter values, and `figures` are its metrics.

#[path = "../harness/mod.rs"]
mod harness;

mod aggregate;
mod bench;
mod comparison;
mod conditions;
mod custom_strategy;
mod defaults;
mod detection;
mod experiments;
mod page;
mod results;
mod settled;
mod simulate;
mod topology;

//! Topologies, a deterministic simulator, and the analysis of how messages spread.

pub mod analysis;
pub mod simulator;
pub mod topology;

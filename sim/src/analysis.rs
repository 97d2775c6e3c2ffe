//! Metrics, theory, and the spread of a message.

pub mod measurement;
pub mod metrics;
pub mod spread;

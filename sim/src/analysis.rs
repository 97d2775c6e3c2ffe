//! Metrics, statistics and theory for broadcasts, simulated or real.
//!
//! | Module | Contents |
//! |---|---|
//! | [`metrics`] | The definitions of coverage, latency, hop count, redundancy and cost |
//! | [`accounting`] | Traffic by purpose, and the rate of idle traffic |
//! | [`misses`] | Why messages did not reach nodes |
//! | [`summary`] | The basic named metrics of a whole run |
//! | [`run_metrics`] | All named metrics, as they appear in tables and files, and their intervals |
//! | [`trace`] | One message in detail, reconstructed from what each node reports |
//! | [`curve`] | Coverage over time, averaged over messages and runs |
//! | [`convergence`] | The error of aggregation estimates |
//! | [`statistics`] | Quantiles and confidence intervals |
//! | [`theory`] | Published predictions, with their sources and conditions |
//!
//! [`summary`], [`trace`] and the simulator's [`Outcome`](crate::simulator::experiment::Outcome)
//! are views of [`metrics`], so a metric means the same in each. Nothing here performs I/O.
//!
//! Some public names differ from the standard terms: a *figure* is a metric, a *law* is a
//! theoretical prediction, a *floor* is a lower bound, and a *share* is a fraction.

pub mod accounting;
pub mod convergence;
pub mod curve;
pub mod metrics;
pub mod misses;
pub mod run_metrics;
pub mod statistics;
pub mod summary;
pub mod theory;
pub mod trace;

//! Metrics, statistics and theory for broadcasts, simulated or real.
//!
//! | Module | Contents |
//! |---|---|
//! | [`summary`] | The mean of a metric, from the outcomes of runs |
//! | [`run_metrics`] | All named metrics, as they appear in tables and files, and their intervals |
//! | [`metrics`] | The definitions of coverage, latency, hop count and redundancy |
//! | [`accounting`] | Traffic by purpose, and the rate of idle traffic |
//! | [`misses`] | Why messages did not reach nodes |
//! | [`statistics`] | Confidence intervals |
//! | [`theory`] | Published predictions, with their sources and conditions |
//!
//! [`run_metrics`] and the simulator's [`Outcome`](crate::simulator::experiment::Outcome) are views
//! of [`metrics`], so a metric means the same in each. Nothing here performs I/O.
//!
//! Some public names differ from the standard terms: a *figure* is a metric, a *law* is a
//! theoretical prediction, and a *share* is a fraction.

pub mod accounting;
#[doc(hidden)]
pub mod convergence;
#[doc(hidden)]
pub mod curve;
pub mod metrics;
pub mod misses;
pub mod run_metrics;
pub mod statistics;
pub mod summary;
pub mod theory;
#[doc(hidden)]
pub mod trace;

//! The experiment engine: scenarios, sweeps, shards and results, on the simulator or on processes.
//!
//! A [`Scenario`] describes a run, except for its seed. Command-line flags and experiment files
//! both produce one. A [`Case`] is a validated scenario with its topology and [`Backend`]. A
//! [`Runner`] executes cases with a range of seeds, and a [`Comparison`] summarizes the runs.
//!
//! An [`ExperimentFile`] expands to one case per combination of its lists. [`batch`] runs it, or
//! one [`Shard`] of it, into a results [`folder`], and merges such folders.
//!
//! Nothing here parses arguments or writes to a terminal. Errors are typed, and progress and
//! cancellation go through an [`Observer`].

pub(crate) mod batch;
mod case;
pub(crate) mod comparison;
mod earlier_meaning;
pub(crate) mod error;
pub(crate) mod expectation;
mod file;
pub(crate) mod folder;
pub(crate) mod gaps;
mod inputs;
pub(crate) mod labels;
mod limits;
pub(crate) mod memory;
pub(crate) mod node_results;
pub(crate) mod notice;
mod observer;
mod processes;
pub(crate) mod replay;
mod runner;
pub(crate) mod scenario;
mod shard;
pub(crate) mod simulator;
pub(crate) mod spreading;
mod stored_conditions;
mod sweep;
mod text;
pub(crate) mod timeline;
pub(crate) mod topology;
pub(crate) mod trace;
pub(crate) mod workload;

pub(crate) use case::{Backend, Case, PlannedRun, Run, Shortfall, VERSION, check_seeds, refusal};
pub(crate) use comparison::Comparison;
pub(crate) use error::Error;
pub(crate) use file::{EXPERIMENT, ExperimentFile, SEEDS_DEFAULT, SEEDS_MAX};
pub(crate) use observer::{Observer, unless_cancelled};
pub(crate) use runner::Runner;
pub(crate) use scenario::Scenario;
pub(crate) use shard::Shard;

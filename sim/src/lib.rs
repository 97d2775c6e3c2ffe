//! Simulate gossip protocols on large networks and compare the results with theory.
//!
//! The simulator runs the same [`gossip_protocol::Node`] as a real process, including its wire
//! format, on a virtual clock in one thread. A run depends only on its inputs and seeds.
//!
//! The repository's `docs/reference/glossary.md` defines terms such as *copy*, *gap* and *member*.
//!
//! # Running an experiment
//!
//! Build a graph with [`topology::build`], describe the conditions in an
//! [`Experiment`](simulator::experiment::Experiment), and summarise the outcome with
//! [`Measured`](analysis::summary::Measured). This example floods a random 3-regular graph with
//! 10 % packet loss, once per seed:
//!
//! ```
//! use gossip_protocol::Effect;
//! use gossip_sim::analysis::summary::{Measured, estimate};
//! use gossip_sim::simulator::experiment::{Experiment, Seeds};
//! use gossip_sim::topology::{self, Kind};
//!
//! let mut runs = Vec::new();
//! for seed in 1..=5 {
//!     let seeds = Seeds::drawn_from(seed);
//!     let (graph, _) = topology::build(Kind::Random { degree: Some(3) }, 100, seeds.graph)?;
//!     let effect = Effect { loss: 0.1, ..Effect::default() };
//!     let experiment = Experiment { seeds, effect, ..Experiment::default() };
//!     let outcome = experiment.run(&graph)?;
//!     runs.push(Measured::of(outcome.into(), &experiment.spreading));
//! }
//!
//! // Repair is on by default, so every node gets the message despite the loss.
//! assert_eq!(estimate(&runs, "coverage").unwrap().mean, 1.0);
//! let copies = estimate(&runs, "copies_per_node").unwrap();
//! println!("{:.2} ± {:.2} copies per node", copies.mean, copies.margin.unwrap());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Common tasks
//!
//! | To | Use |
//! |---|---|
//! | Choose a strategy or disable repair | [`Experiment::spreading`](simulator::experiment::Experiment::spreading) |
//! | Crash nodes or partition the network | [`Incident`](simulator::experiment::Incident) |
//! | Set message sizes, bandwidths, regions or churn | [`Workload`](simulator::experiment::Workload) |
//! | Read a graph from a file | [`topology::file::import`] |
//! | List the available metrics | [`metrics`](analysis::run_metrics::metrics) |
//! | Get costs per message, and intervals | [`RunMetrics`](analysis::run_metrics::RunMetrics), [`Summary`](analysis::run_metrics::Summary) |
//! | Compare a result with a published model | [`analysis::theory::laws`] |
//! | Show progress, stop early or capture packets | [`Running`](simulator::experiment::Running) |
//! | Model an MTU, narrow links and their queues | [`Hosts`](simulator::Hosts) |
//! | Encrypt, or rotate keys | [`set_security`](simulator::Simulation::set_security), [`set_keys`](simulator::Simulation::set_keys) |
//! | Test a strategy under random faults | [`hostile::check`] |
//! | Control nodes step by step | [`Simulation`](simulator::Simulation) |
//!
//! # Reproducibility
//!
//! [`Seeds`](simulator::experiment::Seeds) has separate seeds for the graph, the origins of
//! messages and all other randomness. Use the same seeds for each strategy that you compare, and
//! repeat over several seeds to get a confidence interval.
//!
//! # Limits
//!
//! The network model covers latency, jitter, loss, duplication, corruption, bandwidth and
//! partitions, and on [`Hosts`](simulator::Hosts) also IP fragmentation and shared queues. Nodes
//! take no CPU time, so simulated latencies are those of the links alone.
//!
//! The simulator checks the protocol's invariants as it runs. A
//! [`Violation`](simulator::Violation) is a bug in the protocol, not in your experiment.

#![cfg_attr(not(test), warn(clippy::disallowed_macros, clippy::disallowed_types))]

pub mod analysis;
pub mod hostile;
#[doc(hidden)]
pub mod layout;
#[doc(hidden)]
pub mod playground;
pub mod simulator;
pub mod topology;

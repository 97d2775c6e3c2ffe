//! Clusters on several hosts, each a network namespace.

mod addresses;
mod joining;
mod paths;
mod restarts;
mod service;

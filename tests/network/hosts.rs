//! Clusters on several hosts, each a network namespace.

mod addresses;
mod chaos;
mod encryption;
mod joining;
mod paths;
mod restarts;
mod service;

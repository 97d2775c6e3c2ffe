//! Node processes under packet loss, partitions, kills, pauses, restarts and garbage, and the cost
//! of a network without faults.
//!
//! These tests assert what happens. `tests/sim` bounds how soon, and at what rate.

mod broken_link;
mod cost;
mod crash;
mod garbage;
mod lab;
mod loss;
mod partition;
#[cfg(target_os = "linux")]
mod replay;

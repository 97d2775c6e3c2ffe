//! Access to the host: resource limits, ports, processes and node logs.

use std::thread;
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::Monotonic;

pub(super) mod limits;
pub(super) mod node_log;
pub(super) mod ports;
pub(super) mod process_id;

/// The polling interval for conditions that have no notification.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Polls until the condition holds; returns `false` at the deadline.
fn wait_until(deadline: Monotonic, condition: impl Fn() -> bool) -> bool {
    while !condition() {
        if clock::now().monotonic >= deadline {
            return false;
        }
        thread::park_timeout(POLL_INTERVAL);
    }
    true
}

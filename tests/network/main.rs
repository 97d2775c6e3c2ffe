//! Networks of real processes: starting, messaging, tracing, faults and stopping.

#[path = "../harness/mod.rs"]
mod harness;

mod attach;
mod batching;
mod cluster;
mod commands;
mod confirmed_sends;
mod consistency;
mod consumers;
mod cursors;
mod debug_log;
mod durability;
mod faults;
mod files;
mod follow;
mod forwarded;
mod handlers;
#[cfg(target_os = "linux")]
mod hosts;
#[cfg(target_os = "linux")]
mod idle;
mod keys;
mod launch;
mod launch_join;
mod leaks;
mod load_balancer;
mod members;
mod messages;
mod node_options;
mod plot;
mod polling;
mod retained;
mod service;
mod shared_state;
mod slow_peers;
mod spool;
mod stdin_lines;
mod trace;
mod waits;
mod watch;

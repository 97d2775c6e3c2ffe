//! The commands: one file each, with its arguments and a `run` function.

pub(crate) mod aggregate_network;
pub(crate) mod compare_strategies;
pub(crate) mod fault_lab;
pub(crate) mod get_messages;
pub(crate) mod list_peers;
pub(crate) mod merge_results;
pub(crate) mod networks;
pub(crate) mod new_key;
pub(crate) mod nodes;
pub(crate) mod plot_network;
pub(crate) mod run_experiment;
pub(crate) mod run_node;
pub(crate) mod send_message;
pub(crate) mod simulate;
pub(crate) mod start_network;
pub(crate) mod status;
pub(crate) mod trace_message;
pub(crate) mod wait_message;
pub(crate) mod wait_network;
pub(crate) mod watch_network;

//! Estimates of the memory that a simulated run needs.

use gossip_protocol::{PartnerChoice, StrategyChoice};
use procfs::{Current, Meminfo};

use super::error::Error;
use super::scenario::Scenario;
use super::topology::BuiltTopology;

/// Approximate sizes of a node, of one end of a link, and of one message at one node.
const NODE_BYTES: u64 = 1_200;
const LINK_END_BYTES: u64 = 1_200;
const MESSAGE_BYTES: u64 = 550;
/// Approximate sizes of a session with a peer, and of one message's copy count in it.
const SESSION_BYTES: u64 = 400;
const COPIES_BYTES: u64 = 8;

/// Rejects a run that does not fit in memory, which the kernel would kill without a message.
pub(super) fn check(scenario: &Scenario, topology: &BuiltTopology) -> Result<(), Error> {
    let needed_bytes = needed_bytes(scenario, topology);
    // A trial allocation also hits limits such as `ulimit -v`. `black_box` keeps the compiler
    // from removing it.
    let reserved = std::hint::black_box(Vec::<u8>::new())
        .try_reserve_exact(usize::try_from(needed_bytes).unwrap_or(usize::MAX));
    if needed_bytes <= available_bytes() && reserved.is_ok() {
        return Ok(());
    }
    Err(Error::OutOfMemory { nodes: topology.nodes(), messages: messages(scenario), needed_bytes })
}

/// The approximate memory of one run.
pub(super) fn needed_bytes(scenario: &Scenario, topology: &BuiltTopology) -> u64 {
    let (nodes, messages) = (u64::from(topology.nodes()), messages(scenario));
    let is_flood = scenario.strategy == StrategyChoice::default();
    let sessions = match is_flood && topology.partners == PartnerChoice::Everybody {
        true => nodes * nodes * (SESSION_BYTES + messages * COPIES_BYTES),
        false => 0,
    };
    sessions
        + nodes * (NODE_BYTES + messages * MESSAGE_BYTES)
        + 2 * topology.graph.edge_count() as u64 * LINK_END_BYTES
}

/// Available memory plus free swap, or `u64::MAX` if the kernel does not report them.
pub(super) fn available_bytes() -> u64 {
    let free = |info: Meminfo| Some(info.mem_available? + info.swap_free);
    Meminfo::current().ok().and_then(free).unwrap_or(u64::MAX)
}

fn messages(scenario: &Scenario) -> u64 {
    u64::from(scenario.messages) + u64::from(scenario.warm_up)
}

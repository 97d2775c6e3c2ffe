//! Drops and counts packets with nftables. Use it only inside the bench's own network namespace.

use std::process::Command;

use serde_json::Value;

use crate::gossip_cluster::succeed;
use crate::report::Outcome;

/// Matches all datagrams but the empty ones with which a node wakes its own loop. Those never leave
/// a real host, so they are neither lost nor traffic.
pub(crate) const DATAGRAMS: &str = "udp length > 8";

/// IP packets and their bytes, including the IP header.
#[derive(Clone, Copy)]
pub(crate) struct Count {
    pub(crate) packets: f64,
    pub(crate) bytes: f64,
}

/// Removes all rules and counters, and has the kernel drop a percentage of the datagrams on input.
pub(crate) fn drop_datagrams(percent: u8) -> Outcome<()> {
    nft(&format!(
        "flush ruleset; add table inet bench; \
         add chain inet bench output {{ type filter hook output priority 0; }}; \
         add chain inet bench input {{ type filter hook input priority 0; }}; \
         add rule inet bench input {DATAGRAMS} numgen random mod 100 < {percent} drop"
    ))
    .map(drop)
}

/// Counts the packets that match as they are sent, and so before any are dropped.
pub(crate) fn add_counter(name: &str, matches: &str) -> Outcome<()> {
    nft(&format!("add rule inet bench output {matches} counter comment \"{name}\"")).map(drop)
}

/// Returns the sum of the counters with this name.
pub(crate) fn count(name: &str) -> Outcome<Count> {
    let listing: Value = serde_json::from_slice(&nft("list chain inet bench output")?)?;
    let items = listing["nftables"].as_array().ok_or("nft listed no rules")?;
    let rules = items.iter().map(|item| &item["rule"]).filter(|rule| rule["comment"] == name);
    let steps = rules.filter_map(|rule| rule["expr"].as_array()).flatten();
    let sum = |key: &str| steps.clone().filter_map(|step| step["counter"][key].as_f64()).sum();
    Ok(Count { packets: sum("packets"), bytes: sum("bytes") })
}

fn nft(commands: &str) -> Outcome<Vec<u8>> {
    let json = commands.starts_with("list").then_some("--json");
    succeed(Command::new("nft").args(json).arg(commands))
}

//! The time to all for 1 MB on 8 shaped hosts: the simulator's prediction, against the real time.

use gossip_sim::simulator::Shaper;
use serde_json::Value;

use super::{Round, seconds};
use crate::environment::{REST, Site};
use crate::gossip_cluster::succeed;
use crate::gossip_hosts::Nodes;
use crate::gossip_network;
use crate::load::SEED;
use crate::report::Outcome;
use crate::testbed::{Path, Testbed};

const BYTES: usize = 1_000_000;
const HOSTS: usize = 8;
/// Each node has several sources, and fetches from the first that announces the message.
const MESH: Overlay = Overlay { topology: "random:4", options: "" };
/// Each node has one source.
const TREE: Overlay = Overlay { topology: "tree:2", options: "--overlay fixed" };
/// The one-way latency through two veth pairs and a router, roughly.
const VETH_DELAY_US: u32 = 50;
/// `tbf` needs a burst of at least one packet. The simulator has none.
const BURST_BYTES: u32 = 3_000;
/// The prediction is the mean of this many simulated runs.
const SIMULATED_RUNS: u32 = 10;

/// A topology, and the options that real and simulated nodes both get.
#[derive(Clone, Copy)]
struct Overlay {
    topology: &'static str,
    options: &'static str,
}

/// The uplink and downlink of a host, in Mbit/s.
type Rates = [u64; 2];

/// 20 Mbit/s in both directions.
pub(super) fn equal(site: &Site) -> Outcome<Round> {
    compare(site, MESH, [[20, 20]; HOSTS], 0)
}

/// Every second host has a narrow uplink.
pub(super) fn classes(site: &Site) -> Outcome<Round> {
    compare(site, MESH, alternating(), 0)
}

/// Like [`classes`], without a choice of sources.
pub(super) fn classes_on_tree(site: &Site) -> Outcome<Round> {
    compare(site, TREE, alternating(), 0)
}

/// Like [`equal`], with an RTT of 50 ms.
pub(super) fn long_rtt(site: &Site) -> Outcome<Round> {
    compare(site, MESH, [[20, 20]; HOSTS], 25)
}

fn alternating() -> [Rates; HOSTS] {
    std::array::from_fn(|index| [[40, 40], [5, 20]][index % 2])
}

fn compare(site: &Site, overlay: Overlay, rates: [Rates; HOSTS], delay_ms: u32) -> Outcome<Round> {
    let Some(real) = measure(site, overlay, rates, delay_ms)? else { return Ok(Round::default()) };
    let values = vec![predict(site, overlay, rates, delay_ms)?];
    Ok(Round { values, reference: vec![real], ..Round::default() })
}

fn measure(
    site: &Site,
    overlay: Overlay,
    rates: [Rates; HOSTS],
    delay_ms: u32,
) -> Outcome<Option<f64>> {
    let queue = |megabits: u64| {
        let limit = Shaper::access_link(megabits * 1_000_000).queue_bytes;
        format!("tbf rate {megabits}mbit burst {BURST_BYTES} limit {limit}")
    };
    let testbed = Testbed::star(HOSTS as u8, Path::CLEAN)?;
    for (host, [up, down]) in (1..).zip(rates) {
        testbed.shape_uplink(host, &queue(up))?;
        testbed.shape_downlink(host, &queue(down))?;
    }
    let mut nodes = Nodes::start(site, &testbed, overlay.topology.parse()?, overlay.options)?;
    if delay_ms > 0 {
        let delay = format!("inject-faults --delay {delay_ms}ms");
        nodes.hosts().try_for_each(|host| nodes.run(host, &delay))?;
        site.sleep(2 * REST)?;
    }
    let start = nodes.send_file(BYTES)?;
    Ok(seconds(start, nodes.wait_for(nodes.hosts().skip(1), 1)?))
}

/// Runs `gossip simulate` on the same graph.
fn predict(site: &Site, overlay: Overlay, rates: [Rates; HOSTS], delay_ms: u32) -> Outcome<f64> {
    let [uplink, downlink] = [0, 1].map(|direction| {
        let class = |(node, rates): (u32, Rates)| format!("{}Mbit:{node}", rates[direction]);
        (1..).zip(rates).map(class).collect::<Vec<_>>().join(",")
    });
    let delay_us = delay_ms * 1_000 + VETH_DELAY_US;
    let Overlay { topology, options } = overlay;
    let line = format!(
        "simulate {topology} {options} -n {HOSTS} --graph-seed {SEED} --from 1 --size {BYTES} \
         --uplink {uplink} --downlink {downlink} --delay {delay_us}us --warm-up 0 --seed 1 \
         --seeds {SIMULATED_RUNS} --json"
    );
    let json: Value = serde_json::from_slice(&succeed(&mut gossip_network::command(site, &line))?)?;
    let mean_us = json["figures"]["time_to_100_us"]["mean"].as_f64();
    Ok(mean_us.ok_or("the simulated message did not reach all nodes")? / 1e6)
}

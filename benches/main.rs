//! Benchmarks `gossip` beside NATS and other references.
//!
//! `scripts/bench` builds and runs it, and `benches/README.md` describes each measurement. Absolute
//! times are unreliable on a shared machine, so the two alternate round by round and are compared
//! by ratio. This is a binary rather than a bench target because it measures the release build.
//!
//! The benchmarks are in `parts`. They drive a `gossip_network` or a `bare_network` through the
//! interface in `load`, and add results to a `report`, which `table` prints and `compare` compares.
//! `paths`, `hosts` and `growth` run `gossip_hosts` or a `tcp_flow` on a `testbed` of namespaces.
//! `durable` and `retention` run `embedded` nodes, `serf` and `members` compare with a
//! `serf_cluster`, and `stream` with a `nats_cluster`. `sites` does so across a `wan`. `page` drives
//! a `browser`. `confirmed` compares with a `jetstream_cluster`, through a `counting_client`, and so
//! does `ordinary`, which also counts the requests to a `disk`.
//! `headlines` selects and formats the results for the manual.

mod browser;
mod compare;
mod counting_client;
mod disk;
mod embedded;
mod firewall;
mod gossip_cluster;
mod gossip_hosts;
mod gossip_network;
mod headlines;
mod jetstream_cluster;
mod load;
mod namespace;
mod nats_cluster;
mod options;
mod payloads;
mod report;
mod serf_cluster;
mod table;
mod tcp_flow;
mod testbed;
mod wan;
mod parts {
    pub(super) mod api;
    pub(super) mod cluster;
    pub(super) mod confirmed;
    pub(super) mod costs;
    pub(super) mod datagrams;
    pub(super) mod durable;
    pub(super) mod encryption;
    pub(super) mod growth;
    pub(super) mod hosts;
    pub(super) mod import;
    pub(super) mod latency;
    pub(super) mod libraries;
    pub(super) mod lossy;
    pub(super) mod members;
    pub(super) mod ordinary;
    pub(super) mod page;
    pub(super) mod paths;
    pub(super) mod retention;
    pub(super) mod serf;
    pub(super) mod simulator;
    pub(super) mod sites;
    pub(super) mod stream;
    pub(super) mod throughput;
}
mod bare_network;
mod environment;
mod system;

use std::process::ExitCode;

use clap::Parser;
use environment::Site;
use options::Options;
use parts::{
    api, cluster, confirmed, costs, datagrams, durable, encryption, growth, hosts, import, latency,
    libraries, lossy, members, ordinary, page, paths, retention, serf, simulator, sites, stream,
    throughput,
};
use report::{Outcome, Report};

fn main() -> ExitCode {
    match run(Options::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(mut options: Options) -> Outcome<()> {
    if options.headlines && options.only.is_empty() {
        options.only = headlines::benchmarks();
    }
    let old = options.compare.first().map(|path| Report::read(path)).transpose()?;
    if let (Some(old), Some(new)) = (&old, options.compare.get(1)) {
        table::print(&compare::compare(old, &Report::read(new)?));
        return Ok(());
    }
    let site = Site::new(options)?;
    let (commit, machine) = (system::commit(), system::machine());
    let mut report = Report { version: report::VERSION, commit, machine, figures: Vec::new() };
    if let Some(part) = &site.options.inside {
        let measure = match part.as_str() {
            "api" => api::measure,
            "confirmed" => confirmed::measure,
            "growth" => growth::measure,
            "hosts" => hosts::measure,
            "libraries" => libraries::measure,
            "loss" => lossy::measure,
            "ordinary" => ordinary::measure,
            "paths" => paths::measure,
            "serf" => serf::measure,
            "sites" => sites::measure,
            "stream" => stream::measure,
            _ => retention::measure,
        };
        let done = measure(&site, &mut report);
        return report.write(namespace::INNER_DOCUMENT.as_ref()).and(done);
    }
    gossip_network::stop_leftovers(&site);
    gossip_cluster::stop_leftovers(&site)?;
    let done = measure(&site, &mut report);
    // Figures taken before an interruption are worth having.
    report.write(&site.options.json)?;
    if site.options.headlines {
        eprintln!("{}", table::text(&report));
        table::print(&headlines::markdown(&report));
    } else {
        table::print(&table::text(&report));
    }
    if let Some(old) = old {
        table::print(&compare::compare(&old, &report));
    }
    done
}

fn measure(site: &Site, report: &mut Report) -> Outcome<()> {
    latency::measure(site, report)?;
    throughput::measure(site, report)?;
    hosts::measure(site, report)?;
    confirmed::measure(site, report)?;
    ordinary::measure(site, report)?;
    sites::measure(site, report)?;
    libraries::measure(site, report)?;
    api::measure(site, report)?;
    stream::measure(site, report)?;
    encryption::measure(site, report)?;
    costs::memory(site, report)?;
    costs::start_up(site, report)?;
    costs::command(site, report)?;
    datagrams::measure(site, report)?;
    costs::simulate(site, report)?;
    simulator::star(site, report)?;
    simulator::interrupt(site, report)?;
    costs::vac(site, report)?;
    import::measure(site, report)?;
    page::measure(site, report)?;
    cluster::join(site, report)?;
    cluster::queries(site, report)?;
    cluster::idle(site, report)?;
    growth::measure(site, report)?;
    durable::measure(site, report)?;
    retention::measure(site, report)?;
    lossy::measure(site, report)?;
    serf::measure(site, report)?;
    members::beside_serf(site, report)?;
    members::simulated(site, report)?;
    paths::measure(site, report)
}

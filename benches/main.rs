//! Benchmarks `gossip` beside NATS and other references.
//!
//! `scripts/bench` builds and runs it, and `benches/README.md` describes each measurement. Absolute
//! times are unreliable on a shared machine, so the two alternate round by round and are compared
//! by ratio. This is a binary rather than a bench target because it measures the release build.
//!
//! The benchmarks are in `parts`. They drive a `gossip_network` or a `bare_network` through the
//! interface in `load`, and add results to a `report`, which `table` prints and `compare` compares.
//! Those between hosts run `gossip_hosts` on a `testbed` of namespaces, which a `wan` can split into
//! sites. Their references are a `nats_cluster`, a `jetstream_cluster` or a `tcp_flow`. `durable`
//! and `retention` run `embedded` nodes, `serf` and `members` compare with a `serf_cluster`, and
//! `page` drives a `browser`. `headlines` selects and formats the results for the manual.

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
mod nats_servers;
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
    pub(super) mod growth;
    pub(super) mod hosts;
    pub(super) mod import;
    pub(super) mod interfaces;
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

use std::process::{Command, ExitCode};
use std::time::Duration;

use clap::Parser;
use environment::Site;
use options::Options;
use parts::{
    api, cluster, confirmed, costs, datagrams, durable, growth, hosts, import, interfaces, latency,
    libraries, lossy, members, ordinary, page, paths, retention, serf, simulator, sites,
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
    let (settings, figures) = (settings(&site), Vec::new());
    let mut report = Report { version: report::VERSION, commit, machine, settings, figures };
    if let Some(part) = &site.options.inside {
        let measure = match part.as_str() {
            "api" => api::measure,
            "confirmed" => confirmed::measure,
            "growth" => growth::measure,
            "hosts" => hosts::measure,
            "interfaces" => interfaces::measure,
            "libraries" => libraries::measure,
            "loss" => lossy::measure,
            "ordinary" => ordinary::measure,
            "paths" => paths::measure,
            "serf" => serf::measure,
            "sites" => sites::measure,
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

/// Says how each installed system is run.
fn settings(site: &Site) -> Vec<String> {
    let gossip = system::first_line(Command::new(&site.program).arg("--version"));
    let systems = [
        (
            gossip,
            "default settings, which encrypt between hosts; benches/README.md has the exceptions",
        ),
        (nats_servers::version(), "TLS between the servers, also for JetStream"),
        (serf_cluster::version(), "encrypted with a key, as are our nodes beside it"),
    ];
    systems.into_iter().filter_map(|(version, how)| Some(format!("{}: {how}", version?))).collect()
}

/// A part that fails does not keep the others from being measured.
fn measure(site: &Site, report: &mut Report) -> Outcome<()> {
    let parts = [
        latency::measure,
        throughput::measure,
        hosts::measure,
        confirmed::measure,
        ordinary::measure,
        sites::measure,
        libraries::measure,
        interfaces::measure,
        api::measure,
        costs::memory,
        costs::start_up,
        costs::command,
        datagrams::measure,
        costs::simulate,
        simulator::star,
        simulator::interrupt,
        costs::vac,
        import::measure,
        page::measure,
        cluster::join,
        cluster::queries,
        cluster::idle,
        growth::measure,
        durable::measure,
        retention::measure,
        lossy::measure,
        serf::measure,
        members::beside_serf,
        members::simulated,
        paths::measure,
    ];

    let mut has_failed = false;
    for measure in parts {
        if let Err(error) = measure(site, report) {
            // This ends the run after Ctrl-C.
            site.sleep(Duration::ZERO)?;
            eprintln!("error: {error}");
            has_failed = true;
        }
    }
    if has_failed { Err("some benchmarks failed, see above".into()) } else { Ok(()) }
}

//! Confirmed audit events through the library and through `POST /v1/lines`, beside the pipe.
//!
//! The last of three hosts sends, and needs one replica. For the library, that host's node runs in
//! this process, so `--program` does not replace it.

use std::io::{BufReader, Write};
use std::time::Duration;

use gossip_node::Builder;

use super::api;
use super::costs::timed;
use crate::environment::{REST, Site};
use crate::gossip_hosts::{Nodes, SHORT_DISCOVERY};
use crate::payloads::Payloads;
use crate::report::{MESSAGES_PER_SECOND, Outcome, Report, Rounds};
use crate::testbed::{self, Testbed, address};
use crate::{namespace, system};

const HOSTS: u8 = 3;
const SENDER: u8 = HOSTS;
const BATCH_EVENTS: usize = 500;
/// The first batches fill the default retention, so that all measured ones pay for eviction.
const WARM_UP_BATCHES: usize = 100;
const BATCHES: usize = 200;
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy)]
enum Storage {
    Memory,
    Disk,
}

pub(crate) fn measure(site: &Site, report: &mut Report) -> Outcome<()> {
    for (name, storage) in
        [("interfaces/memory", Storage::Memory), ("interfaces/disk", Storage::Disk)]
    {
        if !site.options.wants_slow(name) {
            continue;
        }
        if site.options.inside.is_none() {
            return namespace::run_inside("interfaces", testbed::PROBE, report);
        }

        eprintln!("{name}");
        let batch = Vec::from_iter(Payloads::AUDIT.generate().into_iter().take(BATCH_EVENTS));
        let trial = Trial { site, testbed: Testbed::bridged(HOSTS)?, storage, batch };
        report.add_rounds(site.options.rounds_or(3, 1), |report| trial.round(name, report))?;
    }
    Ok(())
}

struct Trial<'a> {
    site: &'a Site,
    testbed: Testbed,
    storage: Storage,
    batch: Vec<String>,
}

impl Trial<'_> {
    fn round(&self, name: &str, report: &mut Report) -> Outcome<()> {
        let nodes = self.start(HOSTS)?;
        let pipe = self.pipe(&nodes)?;
        let peak = system::memory_peak(nodes.pids()[0]).ok_or("a node has stopped")?;
        let lines = self.lines()?;
        drop(nodes);
        let library = self.library()?;

        for (interface, rate) in [("lines", lines), ("library", library)] {
            let (ours, pipe) = (vec![vec![rate]], vec![vec![pipe]]);
            report.add(format!("{name}/{interface}"), MESSAGES_PER_SECOND, ours, pipe);
        }
        report.add(format!("{name}/peak"), "MB", vec![vec![peak / 1e6]], Rounds::new());
        Ok(())
    }

    fn start(&self, count: u8) -> Outcome<Nodes<'_>> {
        let api = api::options(self.site)?;
        Nodes::join_first(self.site, &self.testbed, count, SHORT_DISCOVERY, |host| {
            match self.storage {
                Storage::Memory => api.clone(),
                Storage::Disk => format!("{api} --data-dir {host}.data"),
            }
        })
    }

    fn text(&self) -> String {
        self.batch.join("\n") + "\n"
    }

    /// The pipe gets all batches at once, and sends ahead of its confirmations.
    fn pipe(&self, nodes: &Nodes<'_>) -> Outcome<f64> {
        rate(|batches| {
            api::time_pipe(nodes, SENDER, "--replicas 1", self.text().repeat(batches).as_bytes())
        })
    }

    /// Posts each batch when the one before it is confirmed, as a log shipper does.
    fn lines(&self) -> Outcome<f64> {
        let request = api::request("POST /v1/lines?replicas=1&", self.text().as_bytes());
        let mut socket = &api::connect(&self.testbed, SENDER)?;
        let mut responses = BufReader::new(socket);
        rate_in_turn(|| {
            socket.write_all(&request)?;
            api::skip_lines(&mut responses, api::LINES_SENT, 1)
        })
    }

    /// Sends each batch when the one before it is confirmed.
    fn library(&self) -> Outcome<f64> {
        let others = self.start(SENDER - 1)?;
        let builder =
            Builder::new(others.key()?).join([address(1)]).discovery_time(SHORT_DISCOVERY);
        let builder = match self.storage {
            Storage::Memory => builder,
            Storage::Disk => builder.data_dir(others.directory().join("library.data")),
        };
        // The node's threads inherit the network namespace.
        let node = self.testbed.host(SENDER).enter(|| builder.spawn())?;
        node.wait_caught_up(TIMEOUT)?;
        self.site.sleep(REST)?;

        rate_in_turn(|| {
            let mut ids = Vec::new();
            node.send_all("", &self.batch, &mut ids)?;
            Ok(node.confirm_all(&ids, 1, TIMEOUT)?)
        })
    }
}

/// Returns the events a second after a warm-up. `time` sends some batches, and returns its seconds.
fn rate(mut time: impl FnMut(usize) -> Outcome<f64>) -> Outcome<f64> {
    time(WARM_UP_BATCHES)?;
    Ok((BATCHES * BATCH_EVENTS) as f64 / time(BATCHES)?)
}

/// Like [`rate`], where `send` sends one batch.
fn rate_in_turn(mut send: impl FnMut() -> Outcome<()>) -> Outcome<f64> {
    rate(|batches| Ok(timed(|| (0..batches).try_for_each(|_| send()))?.0))
}

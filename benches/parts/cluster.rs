//! Clusters formed by `--join`: the time to form, the time of cluster-wide commands, idle traffic.

use gossip_sim::topology::measure::Figures;
use serde_json::Value;

use super::costs::{QUIET, WINDOW, timed};
use crate::environment::{REST, Site};
use crate::gossip_cluster::{Cluster, succeed};
use crate::report::{Outcome, Report, Rounds};

/// How often each command is timed in a round, each time on another host.
const COMMANDS: u32 = 5;

/// From the first process's start until a survey finds all nodes ready. The notes give the worst
/// overlay of all rounds, measured after it has settled.
pub(crate) fn join(site: &Site, report: &mut Report) -> Outcome<()> {
    for (nodes, name) in site.options.sizes("cluster/join", &[50], &[50]) {
        let (mut times, mut overlays) = (Rounds::new(), Vec::new());
        for _ in 0..site.options.rounds_or(5, 1) {
            let (seconds, cluster) = timed(|| Cluster::form(site, nodes))?;
            times.push(vec![seconds]);
            site.sleep(QUIET)?;
            overlays.push(Figures::of(&cluster.overlay()?));
        }
        report.add(name, "s", times, Rounds::new());
        let all = |of: fn(&Figures) -> f64| overlays.iter().map(of);
        report.note("least degree", all(|it| it.degree_min as f64).fold(f64::NAN, f64::min));
        report.note("greatest degree", all(|it| it.degree_max as f64).fold(f64::NAN, f64::max));
        report.note("diameter", all(|it| it.diameter.into()).fold(f64::NAN, f64::max));
    }
    Ok(())
}

/// The duration of whole `list-members` and `trace-message` processes that cover every node.
pub(crate) fn queries(site: &Site, report: &mut Report) -> Outcome<()> {
    for (nodes, name) in site.options.sizes("cluster/query", &[200], &[50]) {
        let [mut lists, mut traces] = [const { Rounds::new() }; 2];
        for _ in 0..site.options.rounds_or(3, 1) {
            let cluster = Cluster::form(site, nodes)?;
            site.sleep(QUIET)?;
            let sent = json(&cluster, 1, "send-message local banana")?;
            let id = sent["id"].as_str().ok_or_else(|| format!("no message id in {sent}"))?;
            site.sleep(REST)?;
            let [mut list, mut trace] = [const { Vec::new() }; 2];
            for host in (0..COMMANDS).map(|index| 1 + index * nodes / COMMANDS) {
                let (seconds, listed) = timed(|| json(&cluster, host, "list-members"))?;
                check_covers(
                    "list-members",
                    listed["members"].as_array().map(|it| it.len() as u64),
                    nodes,
                )?;
                list.push(1e3 * seconds);
                let (seconds, traced) =
                    timed(|| json(&cluster, host, &format!("trace-message {id}")))?;
                check_covers(
                    "trace-message",
                    traced["traces"][0]["figures"]["coverage"]["have"].as_u64(),
                    nodes,
                )?;
                trace.push(1e3 * seconds);
            }
            lists.push(list);
            traces.push(trace);
        }
        report.add(format!("{name}/list-members"), "ms", lists, Rounds::new());
        report.add(format!("{name}/trace-message"), "ms", traces, Rounds::new());
    }
    Ok(())
}

/// All datagrams of an idle cluster, including seed polls and shuffles, in both directions.
pub(crate) fn idle(site: &Site, report: &mut Report) -> Outcome<()> {
    let window = if site.options.quick { QUIET } else { WINDOW };
    for (nodes, name) in site.options.sizes("cluster/idle", &[50], &[50]) {
        let mut rates = Rounds::new();
        for _ in 0..site.options.rounds_or(2, 1) {
            let cluster = Cluster::form(site, nodes)?;
            site.sleep(2 * QUIET)?;
            let before = cluster.datagrams_sent()?;
            let (seconds, after) =
                timed(|| site.sleep(window).and_then(|()| cluster.datagrams_sent()))?;
            let links = cluster.overlay()?.edge_count() as f64;
            rates.push(vec![(after - before) as f64 / links / seconds]);
        }
        report.add(name, "datagrams/link/s", rates, Rounds::new());
    }
    Ok(())
}

fn json(cluster: &Cluster<'_>, host: u32, line: &str) -> Outcome<Value> {
    Ok(serde_json::from_slice(&succeed(cluster.command(host, line).arg("--json"))?)?)
}

/// A partial view would be quicker, so it is an error rather than a sample.
fn check_covers(command: &str, covered: Option<u64>, nodes: u32) -> Outcome<()> {
    match covered.unwrap_or(0) {
        covered if covered == u64::from(nodes) => Ok(()),
        covered => Err(format!("{command} covered {covered} of {nodes} nodes").into()),
    }
}

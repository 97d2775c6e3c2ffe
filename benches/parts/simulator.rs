//! The simulator's time for a hub, and its reaction to Ctrl-C.

use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use super::costs::timed;
use crate::environment::Site;
use crate::gossip_network;
use crate::load::SEED;
use crate::report::{Outcome, Report, Rounds};

/// The fractions of a whole run's duration at which runs are interrupted.
const INTERRUPTED_AT: [f64; 3] = [0.2, 0.4, 0.6];

/// Measures a star, with `random 3` on as many nodes as the reference.
pub(crate) fn star(site: &Site, report: &mut Report) -> Outcome<()> {
    for (nodes, name) in site.options.sizes("simulate/star", &[1_000, 4_000, 20_000], &[4_000]) {
        let [mut star, mut random] = [const { Rounds::new() }; 2];
        for _ in 0..site.options.rounds_or(5, 1) {
            star.push(vec![duration(site, "star", nodes)?]);
            random.push(vec![duration(site, "random 3", nodes)?]);
        }
        report.add(name, "s", star, random);
    }
    Ok(())
}

/// Measures the time from SIGINT to the exit. Each round gives its slowest reaction.
pub(crate) fn interrupt(site: &Site, report: &mut Report) -> Outcome<()> {
    for (label, topology, usual) in [("star", "star", 20_000), ("random", "random 4", 100_000)] {
        let part = format!("simulate/interrupt/{label}");
        for (nodes, name) in site.options.sizes(&part, &[usual], &[]) {
            let (whole, mut rounds) = (duration(site, topology, nodes)?, Rounds::new());
            for _ in 0..site.options.rounds_or(2, 1) {
                let mut slowest = 0.0f64;
                for fraction in INTERRUPTED_AT {
                    let mut child =
                        simulate(site, topology, nodes).stderr(Stdio::null()).spawn()?;
                    let slept = site.sleep(Duration::from_secs_f64(whole * fraction));
                    kill_process(Pid::from_child(&child), Signal::INT)?;
                    slowest = slowest.max(timed(|| Ok(child.wait()?))?.0);
                    slept?;
                }
                rounds.push(vec![slowest]);
            }
            report.add(name, "s", rounds, Rounds::new());
        }
    }
    Ok(())
}

fn simulate(site: &Site, topology: &str, nodes: u32) -> Command {
    let line = format!("simulate {topology} --num-nodes {nodes} --seed {SEED}");
    let mut command = gossip_network::command(site, &line);
    command.stdout(Stdio::null());
    command
}

/// Returns the duration of one simulation in seconds.
fn duration(site: &Site, topology: &str, nodes: u32) -> Outcome<f64> {
    let mut command = simulate(site, topology, nodes);
    let (seconds, status) = timed(|| Ok(command.status()?))?;
    if status.success() { Ok(seconds) } else { Err(format!("{command:?} failed").into()) }
}

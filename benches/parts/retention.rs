//! Whether memory and disk stay flat while ten times the retained messages pass through a node.
//!
//! Each case has a new process, because an allocator keeps memory that earlier parts have freed.

use gossip_node::{Item, Limits};

use crate::embedded::{Line, TOPIC};
use crate::environment::Site;
use crate::report::{Outcome, Report, Rounds};
use crate::{namespace, system};

const TURNOVERS: usize = 10;
const SAMPLES_PER_TURNOVER: usize = 5;

pub(crate) fn measure(site: &Site, report: &mut Report) -> Outcome<()> {
    for name in ["retention/durable", "retention/stalled"] {
        match &site.options.inside {
            None if site.options.wants(name) => namespace::run_apart(name, report)?,
            Some(part) if part == name => fill(site, name, report)?,
            _ => {}
        }
    }
    Ok(())
}

/// Compares the last turnover of the store with the second, which is the first that evicts.
fn fill(site: &Site, name: &str, report: &mut Report) -> Outcome<()> {
    eprintln!("{name}");
    let is_durable = name.ends_with("durable");
    let (line, retained) =
        (Line::start(site, 1, is_durable.then_some(1))?, Limits::default().messages_max);
    let stalled = (!is_durable).then(|| line.last().subscribe(TOPIC)).transpose()?;
    let [mut memory, mut disk] = [const { Vec::new() }; 2];
    for _ in 0..TURNOVERS * SAMPLES_PER_TURNOVER {
        line.send(retained / SAMPLES_PER_TURNOVER)?;
        memory.push(system::memory(std::process::id()).ok_or("cannot read the memory in use")?);
        disk.push(line.disk()?);
    }
    let mut add = |what: &str, samples: &[f64]| {
        let turnovers: Rounds = samples.chunks(SAMPLES_PER_TURNOVER).map(Vec::from).collect();
        let [last, second] = [TURNOVERS - 1, 1].map(|index| vec![turnovers[index].clone()]);
        report.add(format!("{name}/{what}"), "MB", last, second);
        report.note("peak", samples.iter().copied().fold(0.0, f64::max));
    };
    add("memory", &memory);
    let Some(stalled) = stalled else {
        add("disk", &disk);
        return Ok(());
    };
    line.last().shutdown()?;
    let count = |item| if let Item::Gap(gap) = item { gap.count() } else { 1 };
    match stalled.map(count).sum::<u64>() {
        seen if seen == (TURNOVERS * retained) as u64 => Ok(()),
        seen => Err(format!("the stalled subscriber accounts for {seen} messages").into()),
    }
}

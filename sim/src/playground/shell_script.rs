//! Writes a run as a shell script that repeats it with real processes.
//!
//! Losses and random partners are drawn anew, a single datagram cannot be dropped, and each command
//! takes some milliseconds. If a topology file has latencies, only those apply.

use super::{Error, Run};
use crate::simulator::experiment::script::{self, Operation};

/// How much longer than the simulation the processes get, in milliseconds. Their timers have other
/// phases, so they may wait longer for a heartbeat or a probe.
const MARGIN_MS: u32 = 4_000;

/// Returns the script for a run that is quiet from `until_ms` on.
///
/// It is a subshell with a network of its own, so pasting it changes neither the user's shell nor
/// another network. It has no comments, which an interactive zsh would try to run.
pub(super) fn text(run: &Run, until_ms: u32) -> Result<String, Error> {
    // Building the graph validates the run.
    run.graph()?;

    let mut lines = vec![
        "set -e".into(),
        "export GOSSIP_NETWORK=playground".into(),
        run.command(),
        "trap 'gossip stop-network' EXIT".into(),
        // The run goes on if a paused or crashed node does not answer a command.
        "set +e".into(),
    ];

    // A fault would add to the latencies in a topology file.
    let mut links = run.file.iter().flat_map(|file| &file.particulars.links);
    let injects_delay = links.all(|(_, link)| link.latency.is_none());
    if injects_delay {
        lines.push(format!("gossip inject-faults --delay {}ms", run.delay_ms));
    }

    let all = run.all_nodes();
    let mut now_ms = 0;
    let mut fault_count = 0;
    for step in &run.actions {
        lines.extend((step.at_ms > now_ms).then(|| sleep(step.at_ms - now_ms)));
        now_ms = step.at_ms;
        match &step.operation {
            // Fault 1 is the delay, which stays. Each removal renumbers the later ones.
            Operation::Heal {} if injects_delay => {
                lines.extend((0..fault_count).map(|_| "gossip heal-network 2".into()));
                fault_count = 0;
            }
            Operation::Drop { datagram } => {
                lines.push(format!("echo 'only the simulator can drop datagram {datagram}' >&2"));
            }
            operation @ (Operation::Degrade(_) | Operation::Partition { .. }) => {
                lines.push(operation.command(&all));
                fault_count += 1;
            }
            operation => lines.push(operation.command(&all)),
        }
    }

    lines.push(sleep(until_ms.saturating_sub(now_ms).saturating_add(MARGIN_MS)));
    if script::message_count(&run.actions) > 0 {
        lines.push("gossip trace-message last".into());
    }

    // A terminal acts on pasted control characters, even between quotes.
    let body = lines.join("\n").replace(|c: char| c.is_control() && c != '\n', " ");
    Ok(format!("(\n{body}\n)\n"))
}

fn sleep(milliseconds: u32) -> String {
    format!("sleep {}", f64::from(milliseconds) / 1e3)
}

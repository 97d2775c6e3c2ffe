//! Hints that suggest the next command to new users.

use crate::cli::Command;

/// Returns the hint to show after `command` succeeds, if it has one.
pub(crate) fn after(command: &Command) -> Option<&'static str> {
    Some(match command {
        Command::StartNetwork(args) if !args.is_foreground() => {
            "`gossip send-message 1 banana` sends a message; `gossip status` shows the network's health"
        }
        Command::SendMessage(_) => "`gossip trace-message last` shows how it spreads",
        Command::TraceMessage(args) if !args.draws() => {
            "`gossip trace-message last --html spread.html` writes a page that replays it"
        }
        Command::KillNode(_) => "`gossip start-node` restarts nodes",
        Command::PauseNode(_) => "`gossip resume-node` resumes paused nodes",
        Command::InjectFaults(_) | Command::PartitionNetwork(_) => {
            "`gossip heal-network` removes all faults"
        }
        _ => return None,
    })
}

//! Derives events from changes to the network's history. Nodes cannot report being killed or
//! paused.

use gossip_protocol::Wall;

use crate::api::Happened;
use crate::cli::render::event_line::Line;
use crate::cli::render::faults;
use crate::network::{Matter, Trouble};

/// One line for each incident that began or ended between two snapshots of the history.
pub(super) fn between(before: &[Trouble], now: &[Trouble]) -> Vec<Line> {
    let mut lines = Vec::new();
    for Trouble { matter, from, until } in now.iter().filter(|one| !before.contains(one)) {
        let is_new = !before.iter().any(|old| (old.from, &old.matter) == (*from, matter));
        // Starting a node that no command killed records a past absence, which is not a kill.
        let is_note = matches!(matter, Matter::Down(_)) && until.is_some();
        if is_new && !is_note {
            lines.push(line(*from, matter, true));
        }
        // Killing a paused node does not resume it: the next incident begins at the same instant.
        let is_over =
            |until: &Wall| now.iter().all(|next| next.from != *until || next.until == Some(*until));
        lines.extend(until.filter(is_over).map(|until| line(until, matter, false)));
    }
    lines
}

fn line(at: Wall, matter: &Matter, begins: bool) -> Line {
    let (node, what, words) = match (matter, begins) {
        (Matter::Fault(fault), _) => {
            let text = faults::one(fault);
            let fault = faults::one_json(fault);
            let (what, words) = match begins {
                true => (Happened::FaultInjected { fault }, text),
                false => (Happened::FaultHealed { fault }, format!("healed: {text}")),
            };
            return Line { at, node: None, what, words, cut: None };
        }
        (Matter::Paused(node), true) => (node, Happened::Paused, "is paused"),
        (Matter::Paused(node), false) => (node, Happened::Resumed, "was resumed"),
        (Matter::Down(node), true) => (node, Happened::Killed, "was killed"),
        (Matter::Removed(node), true) => (node, Happened::Removed, "was removed"),
        (Matter::Down(node) | Matter::Removed(node), false) => {
            (node, Happened::Started, "was started")
        }
    };
    Line::new(at, *node, what, words)
}

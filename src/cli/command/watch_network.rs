//! `gossip watch-network`.

use crate::cli::event_stream::{self, Filter};
use crate::cli::render::count;
use crate::cli::{Error, Global, interrupt};
use crate::network::StateDir;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip watch-network
  gossip watch-network --node 1-4 --kind peer,link
  gossip watch-network --message 8.1 --count 16
  gossip watch-network --json | jq -c 'select(.event == \"delivered\") | [.node, .id, .hops]'

One line for each event: a message accepted or delivered (with its hops, and the time since its
sending), a peer suspected, dead, heard from (again) or gone, a link made or given up, a limit hit
for the first time; and what commands do: faults, heals, pauses, kills and starts. Nodes that are
added or started later are watched, too. With --json each line is a document, with all of a long text.

Nodes push what happens, and never wait for subscribers: on a busy machine watching comes last.
Events that come too fast are not shown, and a line says how many they were. Ctrl-C ends it.";

/// Shows events until Ctrl-C, or until there were enough of them.
pub(crate) fn run(global: &Global, args: &Filter) -> Result<(), Error> {
    StateDir::from_env()?.load(&global.network)?;
    event_stream::yield_to_nodes();
    let ready = |followed| {
        let nodes = count(followed, "node");
        format!("watching {nodes} of network {}; Ctrl-C ends it", global.network)
    };
    event_stream::watch(global, &interrupt::watch()?, args, &ready)
}

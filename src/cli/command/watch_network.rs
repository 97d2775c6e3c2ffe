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

Prints one line per event: a message accepted or delivered (with hop count and latency); a gap of
messages that a node gave up on; a peer suspected, dead, alive or gone; a link added or dropped; a
limit reached for the first time; and the faults, heals, pauses, kills and starts caused by
commands. Nodes that start later are watched too. Events are held briefly, so that they appear in
order of time. With --json, each line is a JSON document and long texts are not truncated.

Nodes never wait for a watcher, which runs at low priority. If events arrive too fast, some are
dropped and a line reports how many. To consume messages in order and without loss, use
`gossip follow-messages`. Press Ctrl-C to stop.";

/// Prints events until Ctrl-C or until `--count` is reached.
pub(crate) fn run(global: &Global, args: &Filter) -> Result<(), Error> {
    let args = &args.resolved(global)?;
    StateDir::from_env()?.load(&global.network)?;
    event_stream::yield_to_nodes();
    let ready = |followed| {
        let nodes = count(followed, "node");
        format!("watching {nodes} of network {}; press Ctrl-C to stop", global.network)
    };
    event_stream::watch(global, &interrupt::watch()?, args, &ready)
}

//! `gossip open-network`.

use gossip_sim::playground::NODES_MAX;
use gossip_sim::playground::event::Layout;

use crate::cli::args::network_choice;
use crate::cli::interrupt::{self, Interrupt};
use crate::cli::page_server::{self, PageOptions};
use crate::cli::{Error, Global, event_stream, launched, output, plot};
use crate::network::StateDir;
use crate::page::live::Live;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip open-network
  gossip open-network --no-browser --port 8080

Shows the nodes on this machine in the browser, with the datagrams that they report and the
messages from the last one on. Each action in the page runs the command that it shows, and commands
from a terminal appear in the page.

Slow motion adds a real delay to all links, until this command ends. The page is served on
loopback, and its address contains a secret: whoever has it can control the network. Press Ctrl-C
to stop serving; the network keeps running.";

/// Serves the page until Ctrl-C, or until the network stops.
pub(crate) fn run(global: &Global, options: &PageOptions) -> Result<(), Error> {
    serve(global, options, &interrupt::watch()?)
}

/// Like [`run`], for a command that already catches signals.
pub(crate) fn serve(
    global: &Global,
    options: &PageOptions,
    interrupt: &Interrupt,
) -> Result<(), Error> {
    let state = StateDir::from_env()?;
    let record = state.load(&global.network)?;
    check_size(record.nodes.len())?;
    event_stream::allow_connections(&record, 0)?;

    let scene = plot::scene(&record);
    let nodes = record.nodes.iter().map(|node| node.node.0);
    let layout = Layout::of(scene.ring, &nodes.collect::<Vec<_>>(), &scene.planned, &scene.labels);
    let is_named = global.network != network_choice::DEFAULT;
    let mut live = Live::new(state, &record, is_named, launched::this_program()?, layout);
    // Nodes record from the first poll on, so whatever follows the address is shown.
    live.poll(&interrupt.seen)?;

    let what = format!("network {}", global.network);
    let server = page_server::start(global, options, &what)?;
    output::note("press Ctrl-C to stop serving the page");
    if live.serve(&server, &interrupt.signals, &interrupt.seen)? {
        output::note(&format!("{what} has stopped"));
    }
    Ok(())
}

/// Fails if the page cannot show this many nodes.
pub(crate) fn check_size(nodes: usize) -> Result<(), Error> {
    if nodes <= NODES_MAX as usize {
        return Ok(());
    }
    Err(Error::usage(
        format!("cannot show {nodes} nodes in the page"),
        format!("the limit is {NODES_MAX}"),
        "use fewer nodes, or `gossip trace-message last --html FILE` to replay one message",
    ))
}

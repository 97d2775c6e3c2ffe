//! `gossip set-tags`.

use gossip_node::control::PersistError;
use gossip_protocol::members::{self, Tags};

use crate::api::Change;
use crate::cli::args::node_choice::{self, NodeChoice};
use crate::cli::member_table::{self, answered, tags_text};
use crate::cli::node_changes::changed;
use crate::cli::{Error, Global, output};
use crate::network::StateDir;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip set-tags local zone=b role=db
  gossip set-tags 3 --remove zone
  gossip set-tags local state=drained --persist

Changes the node's tags in one step, and keeps its other tags. A node has at most 256 tags, with 4
KiB of keys and values in all. A restart undoes the change, unless you add --persist. A persisted
change overrides `run-node --tag` for those keys.

--persist needs a data directory. If the write fails, the command exits with 1, but the tags have
changed, and the node keeps trying to save them. A key must not be empty or contain `=`, and
neither keys nor values may contain control characters.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Node on this host: its number, its name, or `local`
    #[arg(value_name = "NODE", value_parser = node_choice::one)]
    node: NodeChoice,
    /// Tags to add or replace
    #[arg(value_name = "KEY=VALUE", value_parser = member_table::tag)]
    #[arg(required_unless_present = "remove")]
    tags: Vec<(String, String)>,
    /// Remove this tag; can be repeated
    #[arg(long, value_name = "KEY", value_parser = key)]
    remove: Vec<String>,
    /// Keep this change across restarts, in the node's data directory
    #[arg(long)]
    persist: bool,
}

fn key(text: &str) -> Result<String, &'static str> {
    if text.contains('=') { Err("expected only the key, without '='") } else { Ok(text.into()) }
}

/// Changes a node's tags, and prints all of them.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let node = args.node.local(global)?;
    let mut client = StateDir::from_env()?.load(&global.network)?.client(node)?;

    let set = args.tags.iter().cloned().collect();
    let what = format!("cannot set the tags of node {node}");
    let answer = if args.persist {
        let answer = client.persist_tags(&set, &args.remove);
        Ok(persisted(&what, answer.map_err(|error| Error::no_answer(node, &error))?)?)
    } else {
        client.update_tags(&set, &args.remove)
    };
    let tags = answered(&what, node, answer)?;

    let text = match tags_text(&tags) {
        text if text.is_empty() => format!("node {node} has no tags\n"),
        text => format!("node {node} has the tags {text}\n"),
    };
    output::answer(global, &changed(global, node, Change::Tagged { tags }), &text)
}

/// Separates the failures that only `--persist` has from the member table's answer.
fn persisted(
    what: &str,
    answer: Result<Tags, PersistError>,
) -> Result<Result<Tags, members::Error>, Error> {
    match answer {
        Ok(tags) => Ok(Ok(tags)),
        Err(PersistError::Table(error)) => Ok(Err(error)),
        Err(PersistError::NoDataDir) => Err(Error::failed(
            what,
            "it has no data directory to keep them in",
            "start it with `run-node --data-dir DIR`, or leave out --persist",
        )),
        Err(PersistError::Unsaved(why)) => Err(Error::failed(
            "the tags have changed, but may not survive a restart",
            why,
            "check the disk, and run the command again",
        )),
    }
}

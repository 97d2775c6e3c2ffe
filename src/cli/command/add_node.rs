//! `gossip add-node`.

use gossip_protocol::{NodeId, PartnerChoice};

use crate::cli::args::node_choice::{self, NodeChoice};
use crate::cli::node_changes::{changed, started_json, started_text};
use crate::cli::render::faults;
use crate::cli::{Error, Global, launched, output};
use crate::network::{Fault, StateDir};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip add-node
  gossip add-node --peers 3,7

The node gets the next number and the next free port, and fetches the messages that the network
stores. Without --peers, it gets the network's average number of neighbours. On a ring, it is
inserted between the last node and the first, and their direct link is removed.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Comma-separated neighbours [default: chosen automatically]
    #[arg(long, value_name = "N,N…", value_delimiter = ',', value_parser = node_choice::one)]
    peers: Vec<NodeChoice>,
}

/// Starts a new node and waits until it responds.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let peers = args.peers.iter().map(|peer| peer.local(global)).collect::<Result<Vec<_>, _>>()?;
    let peers = (!peers.is_empty()).then_some(peers.as_slice());

    let program = launched::this_program()?;
    let state = StateDir::from_env()?;
    let added = state.add_node(&global.network, peers, &program)?;
    output::answer(
        global,
        &changed(global, added.node, started_json(&added)),
        &started_text(&added),
    )?;

    // The node has started, so a failure to reload the record is not an error.
    if let Ok(record) = state.load(&global.network) {
        open_partitions(&record.faults, added.node).iter().for_each(|note| output::note(note));
        if record.settings.spreading.partners == PartnerChoice::Everybody {
            let note = "existing nodes will not select this node as a partner; it receives their \
                messages only through repair";
            output::note(note);
        }
    }
    Ok(())
}

/// A warning for each active partition, because the new node is in none of its groups.
fn open_partitions(faults: &[Fault], node: NodeId) -> Vec<String> {
    let partitions = faults.iter().filter(|fault| matches!(fault, Fault::Partition(_)));
    let note = |fault| {
        format!(
            "node {node} is in no group of the {}: messages may cross the partition through it; \
             to prevent that, run `gossip partition-network` with node {node} in a group",
            faults::one(fault)
        )
    };
    partitions.map(note).collect()
}

#[cfg(test)]
mod tests {
    use gossip_protocol::{Effect, FaultRule};

    use super::*;

    #[test]
    fn warns_if_a_new_node_may_bridge_a_partition() {
        let loss = FaultRule { from: vec![], to: vec![], effect: Effect::default() };
        let partition = Fault::Partition(vec![vec![(1, 4)], vec![(5, 8)]]);
        let notes = open_partitions(&[Fault::Effect(loss), partition], NodeId(9));
        assert_eq!(notes.len(), 1);
        assert!(notes[0].contains("no group of the partition: 1-4 | 5-8: messages may cross"));
    }
}

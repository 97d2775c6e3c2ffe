//! `gossip add-node`.

use gossip_protocol::{NodeId, PartnerChoice};

use crate::cli::node_changes::{changed, started_json, started_text};
use crate::cli::render::fault_text;
use crate::cli::{Error, Global, args, launched, output};
use crate::network::{Fault, StateDir};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip add-node
  gossip add-node --peers 3,7

The node gets the next number and the next free port, and fetches the messages that its network
holds. Told no peers, it is linked to as many as is usual there; on a ring, it is put between the last node and
the first, whose own link goes.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The nodes to link it to, with commas between them; chosen by itself when not given
    #[arg(long, value_name = "N,N…", value_delimiter = ',', value_parser = args::node)]
    peers: Vec<NodeId>,
}

/// Starts a new node, and returns when it answers.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let peers = (!args.peers.is_empty()).then_some(args.peers.as_slice());
    let program = launched::this_program()?;
    let state = StateDir::from_env()?;
    let added = state.add_node(&global.network, peers, &program)?;
    output::answer(
        global,
        &changed(global, added.node, started_json(&added)),
        &started_text(&added),
    )?;
    // The node runs, whether its network's record can be read again or not.
    if let Ok(record) = state.load(&global.network) {
        open_partitions(&record.faults, added.node).iter().for_each(|note| output::note(note));
        if record.settings.spreading.partners == PartnerChoice::Everybody {
            let note = "nodes that run already do not draw this one as a partner: from them it gets messages by repair alone";
            output::note(note);
        }
    }
    Ok(())
}

/// What to say of each partition in force, none of which has a place for a new node.
fn open_partitions(faults: &[Fault], node: NodeId) -> Vec<String> {
    let partitions = faults.iter().filter(|fault| matches!(fault, Fault::Partition(_)));
    let note = |fault| {
        format!(
            "node {node} is in no group of the {}: messages may cross it there; \
             `gossip partition-network` with node {node} in a group prevents that",
            fault_text::one(fault)
        )
    };
    partitions.map(note).collect()
}

#[cfg(test)]
mod tests {
    use gossip_protocol::{Effect, FaultRule};

    use super::*;

    #[test]
    fn a_new_node_that_may_join_the_sides_of_a_partition_is_told_of() {
        let loss = FaultRule { from: vec![], to: vec![], effect: Effect::default() };
        let partition = Fault::Partition(vec![vec![(1, 4)], vec![(5, 8)]]);
        let notes = open_partitions(&[Fault::Effect(loss), partition], NodeId(9));
        assert_eq!(notes.len(), 1);
        assert!(notes[0].contains("no group of the partition: 1-4 | 5-8: messages may cross"));
    }
}

//! Commands about nodes: `add-node` and `set-value`; those that may be about several at once are in `several`.

use gossip_protocol::{NodeId, PartnerChoice};

use super::aggregate_network::{self, node_values};
use crate::api::{Change, NodeChanged};
use crate::cli::render::{fault_text, nodes_text};
use crate::cli::{Error, Global, args, launched, output};
use crate::network::{Fault, NodeRecord, StateDir};

pub(crate) mod several;

pub(crate) const ADD_EXAMPLES: &str = "\
Examples:
  gossip add-node
  gossip add-node --peers 3,7

The node gets the next number and the next free port, and fetches the messages that its network
holds. Told no peers, it is linked to as many as is usual there; on a ring, it is put between the last node and
the first, whose own link goes.";

pub(crate) const START_EXAMPLES: &str = "\
Examples:
  gossip start-node 9
  gossip start-node 4-6

Brings back nodes that were removed, killed or died: with the same number and address, as a new
incarnation with an empty store, which fetches what it missed. Its messages are numbered anew:
9.1@2 is the first message of node 9 after its second start.";

pub(crate) const REMOVE_EXAMPLES: &str = "\
Examples:
  gossip remove-node 9
  gossip remove-node 4-6,9

The node says goodbye to its neighbours, which close ranks, and ends. A node that does not answer
(paused, for instance) is killed, and its neighbours find out by themselves.";

pub(crate) const KILL_EXAMPLES: &str = "\
Examples:
  gossip kill-node 4
  gossip kill-node 4-6

Ends the node's process at once (SIGKILL), as a crash would: its neighbours have to find out by
themselves. `gossip start-node 4` brings it back.";

pub(crate) const PAUSE_EXAMPLES: &str = "\
Examples:
  gossip pause-node 4
  gossip pause-node 1,3

Stops the node's process where it is (SIGSTOP), as if the machine had frozen: after a while the
others take it for dead. `gossip resume-node 4` lets it go on, and catch up.";

pub(crate) const RESUME_EXAMPLES: &str = "\
Examples:
  gossip resume-node 4
  gossip resume-node 1,3

Changes nothing for a node that is not paused.";

pub(crate) const VALUE_EXAMPLES: &str = "\
Examples:
  gossip set-value 3 17.5
  gossip set-value 4 -2e3

`gossip aggregate-network` has all nodes compute figures over their values. At first each is 0, and
a node that is started again forgets its own.";

#[derive(Debug, clap::Args)]
pub(crate) struct ValueArgs {
    /// The number of the node
    #[arg(value_name = "N", value_parser = args::node)]
    node: NodeId,
    /// Its value: a number
    #[arg(value_name = "X", value_parser = aggregate_network::value, allow_negative_numbers = true)]
    value: f64,
}

#[derive(Debug, clap::Args)]
pub(crate) struct AddArgs {
    /// The nodes to link it to, with commas between them; chosen by itself when not given
    #[arg(long, value_name = "N,N…", value_delimiter = ',', value_parser = args::node)]
    peers: Vec<NodeId>,
}

/// Starts a new node, and returns when it answers.
pub(crate) fn add(global: &Global, args: &AddArgs) -> Result<(), Error> {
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

fn changed(global: &Global, node: NodeId, change: Change) -> NodeChanged {
    NodeChanged { network: global.network.clone(), node, change }
}

fn started_json(started: &NodeRecord) -> Change {
    let NodeRecord { addr, incarnation, process, peers, .. } = started.clone();
    Change::Started { addr, pid: process.pid, incarnation, peers }
}

fn started_text(started: &NodeRecord) -> String {
    let NodeRecord { node, addr, incarnation, peers, .. } = started;
    let again = if *incarnation > 1 { " again" } else { "" };
    format!("node {node} runs{again} at {addr}, linked to {}\n", nodes_text(peers))
}

/// Sets what a node brings into aggregations.
pub(crate) fn set_value(global: &Global, args: &ValueArgs) -> Result<(), Error> {
    let ValueArgs { node, value } = args;
    let record = StateDir::from_env()?.load(&global.network)?;
    node_values::set(&record, *node, *value)?;
    let document = changed(global, *node, Change::Valued { value: *value });
    output::answer(global, &document, &format!("node {node} has the value {value}\n"))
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

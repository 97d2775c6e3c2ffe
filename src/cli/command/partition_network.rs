//! `gossip partition-network`.

use gossip_protocol::NodeRanges;

use crate::cli::args::node_choice::{self, NodeSet};
use crate::cli::{Error, Global, faults};
use crate::network::Fault;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip partition-network 1-8 9-16
  gossip partition-network 1-4,9 5-8 10-16

All datagrams between the groups are dropped, in both directions. A node that is in no group can
still reach every node, and so bridges the partition. `gossip heal-network` removes the
partition.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Two or more groups of nodes, such as 1-8 9-16
    #[arg(value_name = "NODES", required = true, num_args = 2.., value_parser = node_choice::set)]
    groups: Vec<NodeSet>,
}

/// Adds a partition.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let groups = args.groups.iter().map(|group| group.local(global));
    let groups = groups.collect::<Result<Vec<NodeRanges>, Error>>()?;
    if let Some(node) = in_two_groups(&groups) {
        return Err(Error::usage(
            "invalid partition",
            format!("node {node} is in more than one group"),
            "put each node in only one group",
        ));
    }
    faults::add(global, Fault::Partition(groups))
}

/// Finds a node that is in more than one group.
fn in_two_groups(groups: &[NodeRanges]) -> Option<u32> {
    let mut ranges: Vec<(u32, u32)> = groups.iter().flatten().copied().collect();
    ranges.sort_unstable();
    ranges.array_windows().find(|[before, after]| after.0 <= before.1).map(|[_, after]| after.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::value;

    #[test]
    fn a_node_is_in_one_group_only() {
        let cut = |groups: &[&str]| {
            let groups: Vec<_> = groups.iter().map(|text| value::nodes(text).unwrap()).collect();
            in_two_groups(&groups)
        };
        assert_eq!(cut(&["1-8", "9-16"]), None);
        assert_eq!(cut(&["1-4,9", "5-8", "10-16"]), None);
        assert_eq!(cut(&["1-8", "8-16"]), Some(8));
        assert_eq!(cut(&["9-16", "1-12"]), Some(9));
        assert_eq!(cut(&["1-16", "3", "20"]), Some(3));
        assert_eq!(cut(&["7", "7"]), Some(7));
    }
}

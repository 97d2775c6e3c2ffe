//! Reads a node's member table, and parses and formats tags.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_node::control::client::{self, TableResult};
use gossip_node::runtime::clock;
use gossip_protocol::members::{self, Cursor, Member, Tags, validate_tags};
use gossip_protocol::{Connectivity, NodeId};

use super::Error;
use super::render::escape;
use crate::network::cluster::Cluster;
use crate::network::{Client, Record};

/// Why a table may be incomplete.
pub(crate) const INCOMPLETE_WHY: &str = "the node is catching up or cut off, or the cluster has \
                                         nodes without a table";

/// The member table of a local node.
#[derive(Debug)]
pub(crate) struct Table {
    pub(crate) node: NodeId,
    pub(crate) members: Vec<Member>,
    pub(crate) is_complete: bool,
}

impl Table {
    /// Reads the table of a local node that answered for `cluster`, preferring a complete one.
    pub(crate) fn of_any(record: &Record, cluster: &Cluster, what: &str) -> Result<Self, Error> {
        /// In a large network whose tables are off, asking every node would take long.
        const ASKED_MAX: usize = 4;
        let local = cluster.members().filter(|member| member.is_local && member.peers.is_some());
        let mut best = None;
        for member in local.take(ASKED_MAX) {
            match Self::read(record, member.node, what) {
                Ok(table) if table.is_complete => return Ok(table),
                read => best = best.filter(Result::is_ok).or(Some(read)),
            }
        }
        let next = "`gossip show-network` shows which nodes are up";
        best.unwrap_or_else(|| Err(Error::failed(what, "no node on this host answered", next)))
    }

    /// Waits until the table's node has caught up or fails to answer, for at most `timeout`.
    pub(crate) fn await_catch_up(&self, record: &Record, timeout: Duration) {
        let Ok(mut client) = record.client(self.node) else { return };
        let deadline = clock::monotonic() + timeout;
        let mut cursor = Cursor::default();
        while !cursor.is_complete && !has_caught_up(&mut client) && clock::monotonic() < deadline {
            let Ok(Ok(page)) = client.member_changes(cursor) else { return };
            cursor = page.cursor;
        }
    }

    fn read(record: &Record, node: NodeId, what: &str) -> Result<Self, Error> {
        let mut client = record.client(node)?;
        let mut cursor = Cursor::default();
        let mut members = BTreeMap::new();
        loop {
            let page = answered(what, node, client.member_changes(cursor))?;
            let has_more = page.has_more;
            cursor = page.cursor;
            page.apply_to(&mut members);
            if !has_more {
                let members = members.into_values().collect();
                return Ok(Self { node, members, is_complete: cursor.is_complete });
            }
        }
    }
}

/// Whether the node has caught up. Its table may still be incomplete, if some nodes keep none.
pub(crate) fn has_caught_up(client: &mut Client) -> bool {
    matches!(client.connectivity(), Ok(Connectivity::CaughtUp))
}

/// Turns a node's answer into its result, or into an error with the headline `what`.
pub(crate) fn answered<T>(
    what: &str,
    node: NodeId,
    answer: Result<TableResult<T>, client::Error>,
) -> Result<T, Error> {
    let result = answer.map_err(|error| Error::no_answer(node, &error))?;
    result.map_err(|error| match error {
        members::Error::Off => Error::failed(
            what,
            format!("node {node} keeps no member table"),
            "start the nodes with `--member-table on`",
        ),
        members::Error::Alive(_) => still_alive(what),
        _ => Error::usage(what, error.to_string(), "correct the tags, or remove some"),
    })
}

pub(crate) fn still_alive(what: &str) -> Error {
    Error::failed(what, "it is alive, or has not been declared failed yet", "stop it, or wait")
}

/// Parses `KEY=VALUE`.
pub(crate) fn tag(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE, such as role=db")?;
    let tag = (key.to_owned(), value.to_owned());
    validate_tags(&[tag.clone()].into()).map(|()| tag).map_err(|error| error.to_string())
}

/// `role=db zone=b`, safe for a terminal.
pub(crate) fn tags_text(tags: &Tags) -> String {
    let pairs: Vec<String> = tags.iter().map(|(key, value)| format!("{key}={value}")).collect();
    escape::text(&pairs.join(" "))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_tag_is_split_at_its_first_equals_sign(text in "[a=, ö\\n]{0,6}") {
            let is_valid = text.find('=').is_some_and(|at| at > 0) && !text.contains('\n');
            let parsed = tag(&text).ok();
            prop_assert!(parsed.iter().all(|(key, _)| !key.contains('=')));
            let joined = parsed.map(|(key, value)| format!("{key}={value}"));
            prop_assert_eq!(joined, is_valid.then_some(text));
        }
    }
}

//! Names the members that the nodes on this host miss.

use std::collections::BTreeMap;

use gossip_protocol::Statistics;

use crate::api;
use crate::cli::render::escape;
use crate::network::Record;
use crate::network::cluster::Observed;

/// The most members that the text names.
const NAMED_MAX: usize = 8;
/// The most nodes that are asked. Those on one host nearly always miss the same members.
const ASKED_MAX: usize = 4;

/// Returns the missing members in order of number.
pub(super) fn survey(
    record: &Record,
    statistics: &[Observed<Statistics>],
) -> Box<[api::MissingMember]> {
    let misses_any = |it: &&Observed<Statistics>| {
        it.answer.as_ref().and_then(|statistics| statistics.get("missing_members")) > Some(0)
    };
    let clients = statistics.iter().filter(misses_any).filter_map(|it| record.client(it.node).ok());
    let members =
        clients.take(ASKED_MAX).flat_map(|mut it| it.missing_members().unwrap_or_default());

    let names = BTreeMap::from_iter(members.map(|member| (member.node, member.name)));
    names.into_iter().map(|(node, name)| api::MissingMember { node, name }).collect()
}

pub(super) fn text(members: &[api::MissingMember]) -> String {
    let label = |api::MissingMember { node, name }: &_| match name {
        Some(name) => format!("node {node} ({})", escape::text(name)),
        None => format!("node {node}"),
    };
    let mut labels = Vec::from_iter(members.iter().take(NAMED_MAX).map(label)).join(", ");
    if let more @ 1.. = members.len().saturating_sub(NAMED_MAX) {
        labels += &format!(" and {more} more, which --json lists");
    }

    match members {
        [] => String::new(),
        _ => format!(
            "  missing       {labels}; run `gossip forget-member` for each that is gone for good\n"
        ),
    }
}

//! The routes for members and tags.
//!
//! The list is that of `list-members`, but comes from the node's own table without a survey. So
//! `ready`, `peer_count` and the times are null.

use std::collections::BTreeMap;
use std::io::Write;
use std::time::Duration;

use gossip_node::http::Request;
use gossip_protocol::NodeId;
use gossip_protocol::members::{Member, State, Tags};
use schemars::JsonSchema;

use super::Api;
use super::query::{Query, body};
use super::reply::{self, Refusal, Reply, Status};
use crate::api;

/// Room for all tags, with every character escaped.
const TAG_BODY_BYTES_MAX: usize = 64 << 10;

/// A JSON merge patch (RFC 7396).
pub(super) type TagChanges = BTreeMap<String, Option<String>>;

/// The tags of a node after a change.
#[derive(JsonSchema)]
#[schemars(rename = "NodeChanged")]
#[expect(
    dead_code,
    reason = "it describes the one form of `api::NodeChanged` that a route returns"
)]
pub(super) struct TagsSet {
    /// The network's name.
    network: String,
    /// The node's number.
    node: NodeId,
    /// All of the node's tags.
    tags: Tags,
}

pub(super) fn get(api: &Api, query: &Query, request: &mut Request) -> Result<Reply, Refusal> {
    if !query.follow {
        return list(api);
    }
    let events = api.node.follow_members()?;
    Reply::stream(request, query.timeout, |to, wait| match events.recv_timeout(wait) {
        Ok(event) => {
            to.write_all(reply::json(&api::MemberEvent::from(event)).as_bytes())?;
            Ok(true)
        }
        Err(error) if error.is_timeout() => Ok(false),
        Err(_) => Err(gossip_node::Error::Stopped.into()),
    })
}

/// Fills the document of `list-members` from the table, without asking the members.
fn list(api: &Api) -> Result<Reply, Refusal> {
    let is_caught_up = api.node.wait_caught_up(Duration::ZERO).is_ok();
    let mut table = api.node.member_table()?;
    let me = api.node.info()?.node;
    table.members.retain(|it| it.state != State::Left);

    let failed = table.members.iter().filter(|it| it.state == State::Failed);
    let unanswered = Vec::from_iter(failed.map(|it| it.node));
    let view = api::ClusterView {
        complete: is_caught_up && table.is_complete && unanswered.is_empty(),
        members: table.members.into_iter().map(|it| member(it, me)).collect(),
        unanswered,
        cut_off: Vec::from_iter((!is_caught_up).then_some(me)),
        truncated: is_caught_up && !table.is_complete,
    };

    let network = api.network.clone();
    let table_complete = Some(table.is_complete);
    Ok(Reply::of(&api::MemberList { network, view, table_complete }))
}

fn member(
    Member { node, name, addr, version, state, tags, .. }: Member,
    me: NodeId,
) -> api::Member {
    let is_alive = state == State::Alive;
    api::Member {
        node,
        name,
        addr,
        state: if is_alive { api::MemberState::Alive } else { api::MemberState::Dead },
        version: is_alive.then_some(version),
        local: node == me,
        ready: None,
        peer_count: None,
        rtt_us: None,
        clock_offset_us: None,
        security: None,
        tags: Some(tags),
    }
}

pub(super) fn set_tags(api: &Api, _: &Query, request: &mut Request) -> Result<Reply, Refusal> {
    let body = body(request, &api.documents, TAG_BODY_BYTES_MAX)?;
    let changes: TagChanges = serde_json::from_slice(body.as_ref()).map_err(|why| {
        Status::BAD_REQUEST.refuse("expected a JSON object of strings and nulls", why)
    })?;
    let node = api.node.info()?.node;
    let remove = changes.keys().cloned().collect();
    let set = changes.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
    let change = api::Change::Tagged { tags: api.node.update_tags(set, remove)? };
    Ok(Reply::of(&api::NodeChanged { network: api.network.clone(), node, change }))
}

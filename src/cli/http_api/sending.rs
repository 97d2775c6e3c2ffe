//! The routes that send messages, and set or clear retained values.

use std::sync::Arc;

use gossip_node::http::{Body, Request};
use gossip_node::runtime::{CATCH_UP_TIMEOUT, UNORDERED_WRITE, clock};
use gossip_node::{Error, Refused, RetainError};

use super::Api;
use super::query::{DEFAULT_TIMEOUT, Query, body};
use super::reply::{Refusal, Reply, Status};
use crate::api;

pub(super) fn send(api: &Api, query: &Query, request: &mut Request) -> Result<Reply, Refusal> {
    // A body that is going to be refused need not wait for the stamp.
    let may_fit =
        request.body_bytes().is_none_or(|bytes| (1..=api.message_bytes_max).contains(&bytes));
    submit(api, query, request, query.retain && may_fit, |request| {
        let body = body(request, &api.uploads, api.message_bytes_max)?;
        if body.as_ref().is_empty() { Err(Error::from(Refused::Empty).into()) } else { Ok(body) }
    })
}

pub(super) fn clear(api: &Api, query: &Query, request: &mut Request) -> Result<Reply, Refusal> {
    submit(api, query, request, true, |_| Ok(Body::default()))
}

/// Waits for the stamp, the send window and any replicas within one timeout. Only the second wait
/// holds the payload, so the others delay no upload.
fn submit(
    api: &Api,
    query: &Query,
    request: &mut Request,
    retains: bool,
    read_payload: impl FnOnce(&mut Request) -> Result<Body, Refusal>,
) -> Result<Reply, Refusal> {
    let topic = query.topics.topic.clone().unwrap_or_default();
    if retains && topic.is_empty() {
        read_payload(request)?;
        return Err(Error::from(RetainError::NoTopic).into());
    }

    let client = request.client();
    let timeout = query.timeout.unwrap_or(if retains { CATCH_UP_TIMEOUT } else { DEFAULT_TIMEOUT });
    let deadline = clock::monotonic() + timeout;
    let must_win = query.replicas.is_some();
    let is_ordered =
        if retains { api.node.wait_for_stamp(&client, must_win, timeout) } else { Ok(true) };
    let left = deadline.since(clock::monotonic());

    // The body has its own timeout. It is read even for a refusal, which keeps the connection open.
    let payload = Arc::new(read_payload(request)?);
    let warning = (!is_ordered?).then_some(UNORDERED_WRITE);
    let deadline = clock::monotonic() + left;

    let was_running = !api.node.is_stopped();
    let id =
        api.node.send_for(&client, topic, payload, retains, left).map_err(|error| match error {
            Error::Stopped if was_running => {
                Status::UNCERTAIN.refuse("the node did not answer", error)
            }
            error => error.into(),
        })?;
    if let Some(warning) = warning {
        tracing::warn!(%id, "{warning}");
    }

    let confirm =
        |wanted| api.node.confirm_for(&client, &[id], wanted, deadline.since(clock::monotonic()));
    let replicas = query.replicas.map(confirm).transpose()?.map(|count| count as u64);
    Ok(Reply::of(&api::MessageSent { id: id.to_string(), replicas, warning }))
}

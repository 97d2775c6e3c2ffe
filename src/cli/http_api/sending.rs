//! The routes that send messages, and set or clear retained values.
//!
//! A write that is still waiting is dropped when its client hangs up, so it cannot replace that
//! client's next value. One that the node has accepted keeps spreading.

use std::iter;

use gossip_node::http::{Body, Request};
use gossip_node::runtime::CATCH_UP_TIMEOUT;
use gossip_node::send::{Retain, SendRequest, Timeout, UNORDERED_WRITE};
use gossip_node::{Error, Payloads, Refused};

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

/// Sends one message. Its body is read only after any wait for the stamp, which so delays no upload.
fn submit(
    api: &Api,
    query: &Query,
    request: &mut Request,
    retains: bool,
    read_payload: impl FnOnce(&mut Request) -> Result<Body, Refusal>,
) -> Result<Reply, Refusal> {
    let retain = if query.replicas.is_some() { Retain::MustWin } else { Retain::MayLose };
    let default_timeout = if retains { CATCH_UP_TIMEOUT } else { DEFAULT_TIMEOUT };
    let message = SendRequest {
        retain: retains.then_some(retain),
        timeout: Timeout::After(query.timeout.unwrap_or(default_timeout)),
        ..query.send_request()
    };

    let client = request.client();
    let mut unreadable = None;
    let mut body =
        iter::once_with(|| read_payload(request).map_err(|refusal| unreadable = Some(refusal)));
    let payloads = body.by_ref().flatten().map(Payloads::one);
    let sent = api.node.submit(message.with(payloads), Some(&client), None);

    // The body is read even for a refusal, which keeps the connection open.
    body.for_each(drop);
    if let Some(refusal) = unreadable {
        return Err(refusal);
    }
    if sent.is_uncertain
        && let Some(error) = sent.error
    {
        return Err(Status::UNCERTAIN.refuse("the node did not answer", error));
    }

    let replicas = query.replicas.map(|_| sent.confirmed.replicas as u64);
    let warning = sent.is_unordered.then_some(UNORDERED_WRITE);
    Ok(Reply::of(&api::MessageSent { id: sent.into_id()?.to_string(), replicas, warning }))
}

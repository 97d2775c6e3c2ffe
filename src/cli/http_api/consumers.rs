//! The routes that list and change named consumers.

use std::time::Duration;

use gossip_node::consumers::Change;
use gossip_node::http::Request;

use super::Api;
use super::query::Query;
use super::reply::{Refusal, Reply, Status};
use crate::api;

pub(super) fn list(api: &Api, _: &Query, _: &mut Request) -> Result<Reply, Refusal> {
    let consumers = api.node.consumers()?.into_iter().map(Into::into).collect();
    let caught_up = api.node.wait_caught_up(Duration::ZERO).is_ok();
    Ok(Reply::of(&api::ConsumerList { node: api.node.info()?.node, caught_up, consumers }))
}

pub(super) fn reset(api: &Api, query: &Query, _: &mut Request) -> Result<Reply, Refusal> {
    change(api, query, Change::Reset(required("to", query.to.clone())?))
}

pub(super) fn skip(api: &Api, query: &Query, _: &mut Request) -> Result<Reply, Refusal> {
    change(api, query, Change::Skip(required("id", query.id)?))
}

pub(super) fn remove(api: &Api, query: &Query, _: &mut Request) -> Result<Reply, Refusal> {
    change(api, query, Change::Remove)
}

fn change(api: &Api, query: &Query, change: Change) -> Result<Reply, Refusal> {
    let name = required("consumer", query.consumer.as_deref())?;
    Ok(Reply::of(&api::ConsumerChanged::new(name, api.node.change_consumer(name, change)?)))
}

fn required<T>(name: &str, value: Option<T>) -> Result<T, Refusal> {
    value.ok_or_else(|| {
        Status::UNPROCESSABLE.refuse("a parameter is missing", format!("'{name}' is required"))
    })
}

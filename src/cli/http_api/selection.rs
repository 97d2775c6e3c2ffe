//! What a read or a stream selects, and its subscription.

use std::time::Duration;

use gossip_node::http::Request;
use gossip_node::runtime::clock;
use gossip_node::{Lifetime, Reader};
use gossip_protocol::StartAt;

use super::query::{Query, body};
use super::reply::{Refusal, Status};
use super::{Api, until};
use crate::cli::args::beginning::Beginning;
use crate::cli::args::topics::Topics;
use crate::cli::follow::cursor_format::{self, ReadState, Since};

/// What a subscription selects, and where it begins.
pub(super) struct Selection {
    pub(super) topics: Topics,
    pub(super) start: StartAt,
    pub(super) since: Option<Since>,
    pub(super) state: ReadState,
}

pub(super) fn selection(
    api: &Api,
    query: &Query,
    request: &mut Request,
) -> Result<Selection, Refusal> {
    let body = body(request, &api.documents, cursor_format::BYTES_MAX)?;
    let body = body.as_ref();
    let from = query.from.unwrap_or_default();
    if from == Beginning::Retained {
        return Err(Status::UNPROCESSABLE.refuse(
            "retained values have no cursor",
            "only GET /v1/messages takes from=retained",
        ));
    }

    if matches!(body.trim_ascii(), b"" | b"null") {
        let uptime_us = u64::try_from(clock::uptime().as_micros()).unwrap_or(0);
        let boot_id = api.boot_id.clone().filter(|_| from == Beginning::Now);
        let since = boot_id.map(|boot_id| Since { boot_id, uptime_us });
        // Only a subscription with a cursor dates it.
        let start = from.cursor().map_or(StartAt::Now, StartAt::Cursor);
        return Ok(Selection {
            topics: query.topics.clone(),
            start,
            since,
            state: ReadState::default(),
        });
    }

    let why = match cursor_format::decode_with(body) {
        Ok(((topics, ..), _)) if query.topics.start().is_some() && topics != query.topics => {
            format!("it follows {topics}, and has skipped all others")
        }
        Ok((_, state))
            if query.consumer.is_some()
                && query.consumer.as_ref() != state.worker.as_ref().map(|it| &it.consumer) =>
        {
            "it is not from a read of this consumer".into()
        }
        Ok(((topics, cursor, since), mut state)) => {
            state.caught_up = state.caught_up.filter(|_| query.connectivity);
            return Ok(Selection { topics, start: StartAt::Cursor(cursor), since, state });
        }
        Err(error) => error.to_string(),
    };
    Err(Status::UNPROCESSABLE.refuse("the body is not a usable cursor", why))
}

pub(super) fn reader(
    api: &Api,
    query: &Query,
    topics: &Topics,
    start: StartAt,
    since: Option<&Since>,
    lifetime: Lifetime,
) -> Result<Reader, Refusal> {
    until::check(query, &start)?;

    // The uptime of another host or boot means nothing here.
    let since = since
        .filter(|since| Some(&since.boot_id) == api.boot_id.as_ref())
        .map(|since| Duration::from_micros(since.uptime_us))
        .filter(|uptime| *uptime <= clock::uptime());
    let is_prefix = topics.topic_prefix.is_some();
    let topic = topics.start().cloned();
    let mut reader = api.node.shared_reader(
        &api.payloads,
        topic,
        is_prefix,
        (start, query.until),
        since,
        lifetime,
    )?;
    if query.connectivity {
        reader.report_connectivity();
    }
    Ok(reader)
}

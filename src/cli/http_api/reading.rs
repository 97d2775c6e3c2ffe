//! The routes that read messages and retained values.
//!
//! Each read is a new subscription. A message that arrives between two reads is therefore marked as
//! replayed, and no unnamed gap reports a sender that the node forgets between them. The cursor
//! carries the connectivity from one read to the next.
//!
//! A listing of values waits for any that is unknown. It fails with 503 at the timeout, or at once if
//! such a value exceeds the node's limits.

use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use gossip_node::http::{Request, Sent, SideDoor};
use gossip_node::runtime::CATCH_UP_TIMEOUT;
use gossip_node::{Error, Lifetime, Offered, Outlet};
use gossip_protocol::{Connectivity, Cursor, Item, StartAt};
use serde_json::json;

use super::page::{Page, Patience, connectivity_line};
use super::query::{DEFAULT_TIMEOUT, Query};
use super::reply::{self, Refusal, Reply, Status};
use super::selection::{Selection, reader, selection};
use super::{Api, pieces, until, working};
use crate::api;
use crate::cli::args::beginning::Beginning;
use crate::cli::follow::cursor_format::{self, ReadState};
use crate::cli::render::escape;
use crate::cli::render::item::value_json;
use crate::cli::values::Lacking;

/// Lets the node's loop write a lone item to a stream, which saves a switch of threads.
#[derive(Debug, Default)]
struct StreamOutlet(SideDoor);

impl Outlet for StreamOutlet {
    fn offer(&self, item: Item) -> Offered {
        match self.0.write(pieces::line(&item)) {
            Sent::All => Offered::Taken,
            Sent::Part => Offered::Begun,
            Sent::Nothing => Offered::Refused(item),
        }
    }
}

pub(super) fn follow(api: &Api, query: &Query, request: &mut Request) -> Result<Reply, Refusal> {
    let start = match query.from {
        None => StartAt::Memory,
        Some(Beginning::Start) => StartAt::Beginning,
        Some(Beginning::Now) => StartAt::Now,
        Some(Beginning::Retained) => StartAt::Retained,
        Some(Beginning::Time(time)) => StartAt::Time(time),
    };
    let mut reader = reader(api, query, &query.topics, start, None, Lifetime::Stream)?;
    if query.until.is_some() {
        return until::stream(request, query.timeout, reader);
    }

    let stream = Arc::new(StreamOutlet::default());
    let outlet: Arc<dyn Outlet> = stream.clone();
    Reply::stream(request, query.timeout, |to, wait| {
        let (read, has_written) =
            to.wait_beside(&stream.0, || reader.read_beside(wait, Some(&outlet)))?;
        let (batch, shared) = read.ok_or(Error::Stopped)?;
        for item in &batch.items {
            pieces::write_line(to, item, &shared)?;
        }
        if let Some(state) = batch.connectivity {
            to.write_all(connectivity_line(state == Connectivity::CaughtUp).as_bytes())?;
        }
        Ok(has_written || !batch.items.is_empty() || batch.connectivity.is_some())
    })
}

pub(super) fn read(api: &Api, query: &Query, request: &mut Request) -> Result<Reply, Refusal> {
    let selection = selection(api, query, request)?;
    // Every read returns a cursor, even if it begins without one.
    until::check(query, &StartAt::Cursor(Cursor::default()))?;
    if let Some(name) = consumer_of(query, &selection)? {
        return working::read(api, query, request, &name, selection);
    }
    let Selection { topics, start, since, state } = selection;

    // Until it has a cursor for "now", a client would lose messages with its connection.
    let timeout = if start == StartAt::Now {
        Duration::ZERO
    } else {
        query.timeout.unwrap_or(DEFAULT_TIMEOUT)
    };
    let cursor =
        if let StartAt::Cursor(saved) = &start { saved.clone() } else { Cursor::default() };
    let mut page = Page::new(cursor, state.caught_up);
    let mut reader = reader(api, query, &topics, start, since.as_ref(), Lifetime::Request)?;

    let patience = Patience::new(timeout);
    loop {
        page.fill(&mut reader, patience.step())?;
        if page.has_news() || patience.step().is_zero() || patience.has_client_left(request) {
            break;
        }
    }
    drop(reader);

    let state = ReadState { caught_up: page.caught_up(), worker: None };
    let cursor = cursor_format::encode_with(&topics, &page.cursor, since.as_ref(), state);
    page.write(query, request, &cursor, None)
}

/// Returns the consumer that a read works for, which its cursor remembers.
fn consumer_of(query: &Query, selection: &Selection) -> Result<Option<String>, Refusal> {
    let posted = selection.state.worker.as_ref().map(|worker| &worker.consumer);
    let name = query.consumer.as_ref().or(posted);
    if name.is_none() && (query.lease.is_some() || query.leave || query.ignore_partitions) {
        let why = "lease, leave and ignore-partitions need a consumer";
        return Err(Status::UNPROCESSABLE.refuse("conflicting parameters", why));
    }
    Ok(name.cloned())
}

pub(super) fn retained(api: &Api, query: &Query, request: &mut Request) -> Result<Reply, Refusal> {
    let node = api.node.info()?.node;
    let timeout = query.timeout.unwrap_or(CATCH_UP_TIMEOUT);
    let unknown = || api.node.unknown_values(query.topics.start().cloned(), true);
    let check = |lacking: Lacking| {
        lacking.check(node, timeout).map_err(|error| Refusal(Status::UNAVAILABLE, Box::new(error)))
    };

    let mut has_waited = false;
    check(Lacking::wait(timeout, || {
        if std::mem::replace(&mut has_waited, true) && request.client().has_left() {
            return Err(Refusal::from(Error::NotCaughtUp));
        }
        let is_caught_up = api.node.wait_caught_up(Duration::ZERO).is_ok();
        let Lacking { is_cut_off, mut unknown } = Lacking::new(is_caught_up, unknown()?);
        // Waiting cannot bring a refused value, but catching up may bring one that replaces it.
        if !is_cut_off && let Some(topic) = unknown.refused.take() {
            unknown.topics = [topic].into();
            check(Lacking { is_cut_off, unknown: unknown.clone() })?;
        }
        Ok(Lacking { is_cut_off, unknown })
    })?)?;

    let empty = api::RetainedList {
        node,
        caught_up: true,
        unknown_topics: Vec::new(),
        retained_values: Vec::new(),
    };
    Reply::in_pieces(request, |to| {
        // The values are the document's last field.
        const END: &str = "]}\n";
        to.write_all(reply::json(&empty).trim_end_matches(END).as_bytes())?;

        let mut last = None;
        loop {
            let (values, shared) =
                api.node.retained_page(&api.payloads, query.topic(), last.clone())?;
            if values.is_empty() {
                break;
            }
            for value in values {
                if last.is_some() {
                    to.write_all(b",")?;
                }
                let json = escape::json(&json!(value_json(&value)));
                let payload = shared.get(&value.stamp).map(AsRef::as_ref);
                pieces::write(to, json.trim_end().as_bytes(), payload)?;
                last = Some(value.topic);
            }
        }

        // A value may have become unknown during the listing.
        check(Lacking { is_cut_off: false, unknown: unknown()? })?;
        Ok(to.write_all(END.as_bytes())?)
    })
}

//! `until=`: reading that has an end.
//!
//! A stream has sent its status long before it knows whether it is complete. So an incomplete one lacks
//! its last chunk, which HTTP clients report as an error.

use std::io::Write;
use std::time::Duration;

use gossip_node::http::Request;
use gossip_node::runtime::clock;
use gossip_node::{Error, HANG_UP_INTERVAL, Reader};
use gossip_protocol::{Connectivity, StartAt};

use super::pieces;
use super::query::Query;
use super::reply::{self, OK, Refusal, Reply, STREAM_HEADERS, Status};
use crate::api::Followed;

/// Refuses an end that does not fit the beginning.
pub(super) fn check(query: &Query, start: &StartAt) -> Result<(), Refusal> {
    let checked = query.until.map_or(Ok(()), |end| gossip_node::check_end(start, end));
    checked.map_err(|why| Status::UNPROCESSABLE.refuse("invalid value for 'until'", why))
}

/// Streams up to the reader's end. It sends no signs of life, because no line may follow them.
pub(super) fn stream(
    request: &mut Request,
    timeout: Option<Duration>,
    mut reader: Reader,
) -> Result<Reply, Refusal> {
    let client = request.client();
    let has_body = request.method != "HEAD";
    request.close_after_response();
    let mut response = request.response(OK, STREAM_HEADERS);
    response.flush()?;

    let incomplete = |why| Status::UNAVAILABLE.refuse("the replay is incomplete", why);
    let deadline = clock::monotonic() + timeout.unwrap_or(Duration::MAX);
    while has_body && !reader.is_complete() {
        let left = deadline.since(clock::monotonic());
        if left.is_zero() {
            return Err(incomplete("the timeout passed before its end"));
        }

        let (batch, shared) =
            reader.read_shared(left.min(HANG_UP_INTERVAL)).ok_or(Error::Stopped)?;
        for item in &batch.items {
            pieces::write_line(&mut response, item, &shared)?;
        }
        if let Some(state) = batch.connectivity {
            let is_caught_up = state == Connectivity::CaughtUp;
            let event = if is_caught_up { Followed::CaughtUp } else { Followed::CutOff };
            response.write_all(reply::json(&event).as_bytes())?;
        }
        response.flush()?;

        if batch.is_last() && !reader.is_complete() {
            return Err(incomplete("it had a gap"));
        }
        if batch.is_empty() && client.has_left() {
            return Err(Error::ClientLeft.into());
        }
    }

    response.finish()?;
    Ok(Reply::Written)
}

//! Reads stored messages from one node, without transferring large payloads.

use gossip_node::control::Excerpt;
use gossip_node::control::{Request, Response, client};
use gossip_protocol::{Holding, MessageId, MessageInfo, MessageQuery};

use super::Client;
use super::query::Reply;

/// A retained message. `info` may hold only the start of its payload.
#[derive(Clone, Debug)]
pub(crate) struct Retained {
    pub(crate) info: MessageInfo,
    /// The length of the whole payload.
    pub(crate) payload_bytes: u64,
}

/// What a node knows about one message id.
#[derive(Clone, Debug)]
pub(crate) struct Lookup {
    pub(crate) holding: Holding,
    /// The length of the whole payload, if the message is retained.
    pub(crate) payload_bytes: Option<u64>,
    /// The message, if it has left memory and the history has it.
    pub(crate) saved: Option<Retained>,
    /// Whether the message has left memory, and the node is too old to look in its history.
    pub(crate) is_history_unknown: bool,
    /// The messages of other incarnations that an unknown id may abbreviate.
    pub(crate) candidates: Vec<MessageId>,
}

/// Fetches all pages of a query, in order of arrival.
pub(crate) fn list(client: &mut Client, mut query: MessageQuery) -> Reply<Vec<Retained>> {
    let mut messages = Vec::new();
    loop {
        let Excerpt { response, payload_bytes, .. } = client.excerpt(Request::Messages(query))?;
        let Response::Messages(page) = response else { return Ok(None) };
        let pairs = page.messages.into_iter().zip(payload_bytes);
        messages.extend(pairs.map(|(info, payload_bytes)| Retained { info, payload_bytes }));
        match page.next {
            // Guard against a cursor that does not advance.
            Some(next) if query.after.is_none_or(|after| next > after) => query.after = Some(next),
            Some(_) => return Ok(None),
            None => return Ok(Some(messages)),
        }
    }
}

/// Looks up one message.
pub(crate) fn look_up(client: &mut Client, id: MessageId) -> Reply<Lookup> {
    let Excerpt { response, payload_bytes, .. } = client.excerpt(Request::Message(id))?;
    let Response::Message(holding) = response else { return Ok(None) };
    let mut candidates = Vec::new();
    if holding == Holding::Unknown && id.origin.incarnation == 1 {
        let request = Request::Numbered { node: id.origin.node, sequence: id.sequence };
        let Response::Ids(ids) = client.ask(&request)? else { return Ok(None) };
        candidates = ids;
    }

    let (saved, is_history_unknown) = match (holding == Holding::Gone).then(|| saved(client, id)) {
        Some(Err(client::Error::Outdated(_))) => (None, true),
        saved => (saved.transpose()?.flatten(), false),
    };
    let payload_bytes = payload_bytes.first().copied();
    Ok(Some(Lookup { holding, payload_bytes, saved, is_history_unknown, candidates }))
}

fn saved(client: &mut Client, id: MessageId) -> Result<Option<Retained>, client::Error> {
    let Some(Excerpt {
        response: Response::Message(Holding::Held(info, _)), payload_bytes, ..
    }) = client.saved_message(id)?
    else {
        return Ok(None);
    };
    Ok(payload_bytes.first().map(|&payload_bytes| Retained { info: *info, payload_bytes }))
}

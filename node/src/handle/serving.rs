//! The calls of a server with many clients, such as the HTTP API. They share payloads, and stop
//! waiting when their [`Requester`] hangs up.

use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::{EndAt, Message, MessageId, StartAt, Topic, UnknownValues};

use super::Handle;
use crate::error::Error;
use crate::payload_pool::{PayloadPool, SharedPayloads};
use crate::payloads::Payloads;
use crate::reader::Reader;
use crate::requester::Requester;
use crate::retained;
use crate::runtime::caller::Caller;
use crate::runtime::readers::StoreReader;
use crate::send::{self, SendRequest, Sent};

/// For how long a server keeps a reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lifetime {
    /// Until its first items.
    Request,
    /// For as long as its client follows.
    Stream,
}

#[doc(hidden)]
impl Handle {
    /// Runs the [send operation](crate::send), and appends the ids to `ids`. A wait ends if `client`
    /// hangs up.
    pub fn submit(
        &self,
        request: SendRequest<impl IntoIterator<Item = Payloads>>,
        client: Option<&Arc<dyn Requester>>,
        ids: Option<&mut Vec<MessageId>>,
    ) -> Sent {
        let queue = &self.shared.queue;
        queue.block(|thread| {
            let caller = client.map_or(thread, |client| Caller::Server(queue, client));
            send::send(caller, &self.shared.streams, request, ids)
        })
    }

    /// Like [`Handle::unknown_retained`], and says which values are on their way.
    pub fn unknown_values(
        &self,
        topic: Option<Topic>,
        is_prefix: bool,
    ) -> Result<UnknownValues, Error> {
        self.inspect(move |node| retained::unknown(node, topic, is_prefix))
    }

    /// Returns a reader for [`Reader::read_shared`], which skips the messages sent before the host
    /// had the uptime `since`. It [spools](Lifetime) only for a stream.
    pub fn shared_reader(
        &self,
        pool: &Arc<PayloadPool>,
        topic: Option<Topic>,
        is_prefix: bool,
        (start, end): (StartAt, Option<EndAt>),
        since: Option<Duration>,
        lifetime: Lifetime,
    ) -> Result<Reader, Error> {
        let queue = &self.shared.queue;
        let mut store =
            queue.block(|caller| StoreReader::new(caller, queue, topic, start, since))?;
        store.pool = Some(Arc::clone(pool));
        store.report_skips_rarely();
        if is_prefix {
            store.match_prefix();
        }
        if let Some(end) = end {
            store.end_at(end);
        }
        if lifetime == Lifetime::Request {
            store.make_brief();
        }
        Ok(queue.block(|caller| Reader::new(caller, store))?)
    }

    /// Returns the part of [`Handle::retained`] that comes next `after` a topic, which is empty at
    /// the end.
    pub fn retained_page(
        &self,
        pool: &Arc<PayloadPool>,
        prefix: &str,
        after: Option<Topic>,
    ) -> Result<(Vec<Message>, SharedPayloads), Error> {
        let pool = Arc::clone(pool);
        let prefix = prefix.to_owned();
        self.inspect(move |node| {
            let mut shared = SharedPayloads::new();
            let page = retained::page_with(node, &prefix, after.as_ref(), |stamp, payload| {
                pool.copy(|id| node.holds(id), stamp, payload, &mut shared)
            });
            (page, shared)
        })
    }
}

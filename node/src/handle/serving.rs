//! The calls of a server with many clients, such as the HTTP API. They share payloads, and fail when
//! their [`Requester`] hangs up.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::{Message, MessageId, StartAt, Topic, UnknownValues};

use super::sending::{BATCH_MESSAGES, Pace};
use super::{Error, Handle};
use crate::catch_up_goal::{Goal, Outcome};
use crate::payload_pool::{PayloadPool, SharedPayloads};
use crate::reader::Reader;
use crate::requester::Requester;
use crate::retained;
use crate::runtime::caller::Caller;
use crate::runtime::catch_up;
use crate::runtime::clock;
use crate::runtime::readers::StoreReader;

/// One of the payloads in a request's body. The loop copies it, because glibc would keep the memory
/// of such copies in the arena of each client's thread.
struct Slice {
    body: Arc<dyn AsRef<[u8]> + Send + Sync>,
    range: Range<usize>,
}

impl AsRef<[u8]> for Slice {
    fn as_ref(&self) -> &[u8] {
        &(*self.body).as_ref()[self.range.clone()]
    }
}

impl From<Slice> for Vec<u8> {
    fn from(slice: Slice) -> Self {
        slice.as_ref().to_vec()
    }
}

/// For how long a server keeps a reader. Not a stable API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lifetime {
    /// Until its first items.
    Request,
    /// For as long as its client follows.
    Stream,
}

impl Handle {
    fn block_for<'a, F: Future>(
        &'a self,
        client: &'a Arc<dyn Requester>,
        operation: impl FnOnce(Caller<'a>) -> F,
    ) -> F::Output {
        self.0.queue.block(|_| operation(Caller::Server(&self.0.queue, client)))
    }

    /// Like [`Handle::unknown_retained`], and says which values are on their way. Not a stable API.
    #[doc(hidden)]
    pub fn unknown_values(&self, prefix: Option<Topic>) -> Result<UnknownValues, Error> {
        Ok(self.0.queue.call(move |runtime| retained::unknown(&runtime.node, prefix, true))?)
    }

    /// Waits as a retained send does, and returns whether the node knows the cluster's highest stamp.
    /// If the value `must_win`, this fails instead of returning `false`. Not a stable API.
    #[doc(hidden)]
    pub fn wait_for_stamp(
        &self,
        client: &Arc<dyn Requester>,
        must_win: bool,
        timeout: Duration,
    ) -> Result<bool, Error> {
        let goal = if must_win { Goal::KnowsStamps } else { Goal::MayRetain };
        let wait = |time| self.block_for(client, |caller| catch_up::wait(caller, goal, time));
        let outcome = match wait(Duration::ZERO)? {
            Outcome::TimedOut if client.has_left() => return Err(Error::NotCaughtUp),
            Outcome::TimedOut => wait(timeout)?,
            outcome => outcome,
        };
        match outcome {
            Outcome::TimedOut if must_win => Err(Error::NotCaughtUp),
            outcome => Ok(outcome == Outcome::Reached),
        }
    }

    /// Like [`Handle::send_timeout`]. If it `retains`, call [`Handle::wait_for_stamp`] first; an empty
    /// payload then clears the value. Not a stable API.
    #[doc(hidden)]
    pub fn send_for(
        &self,
        client: &Arc<dyn Requester>,
        topic: Topic,
        payload: Arc<dyn AsRef<[u8]> + Send + Sync>,
        retains: bool,
        timeout: Duration,
    ) -> Result<MessageId, Error> {
        let until = Some(clock::monotonic() + timeout);
        self.block_for(client, |caller| caller.submit(topic, payload, retains, until))
    }

    /// Like [`Handle::send_all`], for the payloads at these `ranges` of `body`. It passes their ids to
    /// `on_accepted` in parts, and fails with `Refused::Full` at the timeout. Not a stable API.
    #[doc(hidden)]
    pub fn send_all_for(
        &self,
        client: &Arc<dyn Requester>,
        topic: &Topic,
        (body, ranges): (
            Arc<dyn AsRef<[u8]> + Send + Sync>,
            impl Iterator<Item = Range<usize>> + Clone,
        ),
        timeout: Duration,
        on_accepted: impl FnMut(Vec<MessageId>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let slices = ranges.map(|range| Slice { body: Arc::clone(&body), range });
        // A batch of the usual size then takes one commit.
        let pace = Pace { first_batch: BATCH_MESSAGES, until: Some(clock::monotonic() + timeout) };
        self.block_for(client, |it| it.send_all(topic, slices, |slice| slice, pace, on_accepted))
    }

    /// Like [`Handle::confirm_all`], and returns the fewest known replicas. Not a stable API.
    #[doc(hidden)]
    pub fn confirm_for(
        &self,
        client: &Arc<dyn Requester>,
        ids: &[MessageId],
        replicas: usize,
        timeout: Duration,
    ) -> Result<usize, Error> {
        self.block_for(client, |caller| caller.confirm_all(ids, replicas, timeout))
    }

    /// Returns a reader for [`Reader::read_shared`], which skips the messages sent before the host
    /// had the uptime `since`. It [spools](Lifetime) only for a stream. Not a stable API.
    #[doc(hidden)]
    pub fn shared_reader(
        &self,
        pool: &Arc<PayloadPool>,
        topic: Option<Topic>,
        is_prefix: bool,
        start: StartAt,
        since: Option<Duration>,
        lifetime: Lifetime,
    ) -> Result<Reader, Error> {
        let queue = &self.0.queue;
        let mut store =
            queue.block(|caller| StoreReader::new(caller, queue, topic, start, since))?;
        store.pool = Some(Arc::clone(pool));
        if is_prefix {
            store.match_prefix();
        }
        if lifetime == Lifetime::Request {
            store.spool = None;
        }
        Ok(queue.block(|caller| Reader::new(caller, store))?)
    }

    /// Returns the part of [`Handle::retained`] that comes next `after` a topic, which is empty at
    /// the end. Not a stable API.
    #[doc(hidden)]
    pub fn retained_page(
        &self,
        pool: &Arc<PayloadPool>,
        prefix: &str,
        after: Option<Topic>,
    ) -> Result<(Vec<Message>, SharedPayloads), Error> {
        let pool = Arc::clone(pool);
        let prefix = prefix.to_owned();
        Ok(self.0.queue.call(move |runtime| {
            let node = &runtime.node;
            let mut shared = SharedPayloads::new();
            let page = retained::page_with(node, &prefix, after.as_ref(), |stamp, payload| {
                pool.copy(node, stamp, payload, &mut shared)
            });
            (page, shared)
        })?)
    }
}

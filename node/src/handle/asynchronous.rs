//! The handle for async programs.

use std::sync::Arc;
use std::time::Duration;

use futures_channel::oneshot;
use futures_util::future::Shared;
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt};
use gossip_protocol::{
    Batch, Connectivity, Gap, Item, Message, MessageId, StartAt, Survey, members,
};

use super::operations::Operations;
use super::shared::panicked;
use super::{Handle, Selection};
use crate::error::Error;
use crate::reader::Reader;
use crate::runtime::caller::Caller;
use crate::runtime::members::MemberReader;
use crate::runtime::shutdown::ShutdownError;
use crate::worker::{AsyncWorker, Consumer, Worker};

/// A running node whose operations are futures and streams, for any executor; see
/// [`Builder::spawn_async`](crate::Builder::spawn_async). Clones share the node.
///
/// The node stays on its own thread, whose loop also enforces the timeouts of futures. They
/// therefore do not fire while that loop is stalled. A stream has a thread only while it is behind,
/// and its task then reads the spool from disk, one batch at a time.
///
/// Methods that only read or set the node's state are not futures; see [`AsyncHandle::blocking`].
///
/// # Cancellation
///
/// Dropping the future of a stream's `next` loses nothing. Dropping that of `enqueue` or `flush`
/// leaves the call without effect.
///
/// A send whose future is dropped may still be sent, once, within two seconds. Its id is then
/// lost, and a retry may duplicate it. [`AsyncHandle::send_timeout`] gives up without that doubt.
///
/// Dropping the last clone begins the shutdown, but does not wait for it. Await
/// [`AsyncHandle::shutdown`] before the process exits, or the handover is cut short.
#[derive(Clone, Debug)]
pub struct AsyncHandle(Arc<Owner>);

#[derive(Debug)]
struct Owner {
    handle: Handle,
    ended: Shared<oneshot::Receiver<Result<(), ShutdownError>>>,
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.handle.shared.stopper.stop();
    }
}

/// What the subscription of an [`AsyncHandle`] yields. It ends once the node has stopped and all
/// that it stored has been received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Update {
    /// The next message of its sender.
    Message(Message),
    /// Messages that the subscription will not get.
    Gap(Gap),
    /// Whether the node is cut off or has caught up: once at the start, and then at each change.
    /// `CaughtUp` comes after the messages and gaps of the catch-up, while `CutOff` overtakes those
    /// that are spooled.
    Connectivity(Connectivity),
}

impl AsyncHandle {
    /// `handle` must not own the node, so that no drop waits for it. `ended` gets the node's result.
    pub(crate) fn new(handle: Handle, ended: oneshot::Receiver<Result<(), ShutdownError>>) -> Self {
        Self(Arc::new(Owner { handle, ended: ended.shared() }))
    }

    /// Returns the blocking handle, whose clones do not keep the node running. Its methods that only
    /// read or set the node's state, such as [`Handle::set_tags`], block for one turn of its loop.
    #[must_use]
    pub fn blocking(&self) -> &Handle {
        &self.0.handle
    }

    fn caller(&self) -> Caller<'_> {
        Caller::Task(&self.0.handle.shared.queue)
    }

    fn node(&self) -> Operations<'_> {
        Operations { caller: self.caller(), shared: &self.0.handle.shared }
    }

    /// See [`Handle::wait_caught_up`].
    pub async fn wait_caught_up(&self, timeout: Duration) -> Result<(), Error> {
        self.node().wait_caught_up(timeout).await
    }

    /// See [`Handle::send`].
    pub async fn send(&self, topic: &str, payload: impl AsRef<[u8]>) -> Result<MessageId, Error> {
        self.node().send(topic, payload.as_ref(), None).await
    }

    /// See [`Handle::send_timeout`].
    pub async fn send_timeout(
        &self,
        topic: &str,
        payload: impl AsRef<[u8]>,
        timeout: Duration,
    ) -> Result<MessageId, Error> {
        self.node().send(topic, payload.as_ref(), Some(timeout)).await
    }

    /// See [`Handle::try_send`].
    pub async fn try_send(
        &self,
        topic: &str,
        payload: impl AsRef<[u8]>,
    ) -> Result<MessageId, Error> {
        self.send_timeout(topic, payload, Duration::ZERO).await
    }

    /// See [`Handle::send_confirmed`].
    pub async fn send_confirmed(
        &self,
        topic: &str,
        payload: impl AsRef<[u8]>,
        replicas: usize,
        timeout: Duration,
    ) -> Result<MessageId, Error> {
        self.node().send_confirmed(topic, payload.as_ref(), replicas, timeout).await
    }

    /// See [`Handle::confirm`].
    pub async fn confirm(
        &self,
        id: MessageId,
        replicas: usize,
        timeout: Duration,
    ) -> Result<usize, Error> {
        self.node().confirm(&[id], replicas, timeout).await
    }

    /// See [`Handle::confirm_all`].
    pub async fn confirm_all(
        &self,
        ids: &[MessageId],
        replicas: usize,
        timeout: Duration,
    ) -> Result<(), Error> {
        self.node().confirm(ids, replicas, timeout).await.map(drop)
    }

    /// See [`Handle::send_all`]. If the future is dropped, some messages after those in `ids` may
    /// still be sent.
    pub async fn send_all(
        &self,
        topic: &str,
        payloads: &[impl AsRef<[u8]>],
        ids: &mut Vec<MessageId>,
    ) -> Result<(), Error> {
        self.node().send_all(topic, payloads, ids).await
    }

    /// See [`Handle::enqueue`]. If the future is dropped before it completes, nothing is queued.
    pub async fn enqueue(&self, topic: &str, payload: impl AsRef<[u8]>) -> Result<(), Error> {
        self.node().enqueue(topic, payload.as_ref()).await
    }

    /// See [`Handle::flush`].
    pub async fn flush(&self) -> Result<(), Error> {
        self.node().flush().await
    }

    /// See [`Handle::send_retained`].
    pub async fn send_retained(
        &self,
        topic: &str,
        payload: impl AsRef<[u8]>,
    ) -> Result<MessageId, Error> {
        self.node().set_retained(topic, Some(payload.as_ref()), None).await
    }

    /// See [`Handle::send_retained_timeout`].
    pub async fn send_retained_timeout(
        &self,
        topic: &str,
        payload: impl AsRef<[u8]>,
        timeout: Duration,
    ) -> Result<MessageId, Error> {
        self.node().set_retained(topic, Some(payload.as_ref()), Some(timeout)).await
    }

    /// See [`Handle::clear_retained`].
    pub async fn clear_retained(&self, topic: &str) -> Result<MessageId, Error> {
        self.node().set_retained(topic, None, None).await
    }

    /// See [`Handle::clear_retained_timeout`].
    pub async fn clear_retained_timeout(
        &self,
        topic: &str,
        timeout: Duration,
    ) -> Result<MessageId, Error> {
        self.node().set_retained(topic, None, Some(timeout)).await
    }

    /// See [`Handle::subscribe`].
    pub async fn subscribe(&self, topic: &str) -> Result<BoxStream<'static, Update>, Error> {
        self.subscribe_from(Some(topic), StartAt::Memory).await
    }

    /// See [`Handle::subscribe_from`].
    pub async fn subscribe_from(
        &self,
        topic: Option<&str>,
        start: StartAt,
    ) -> Result<BoxStream<'static, Update>, Error> {
        self.batches(topic, start).await.map(updates)
    }

    /// See [`Handle::subscribe_prefix`].
    pub async fn subscribe_prefix(
        &self,
        prefix: &str,
        start: StartAt,
    ) -> Result<BoxStream<'static, Update>, Error> {
        self.reader(Selection::Prefix(prefix), start).await.map(batches).map(updates)
    }

    /// Like [`Handle::reader`], for a consumer that saves a [`Cursor`](crate::Cursor).
    pub async fn batches(
        &self,
        topic: Option<&str>,
        start: StartAt,
    ) -> Result<BoxStream<'static, Batch>, Error> {
        self.reader(Selection::Exact(topic), start).await.map(batches)
    }

    /// See [`Handle::consume`].
    pub async fn consume(&self, consumer: Consumer) -> Result<AsyncWorker, Error> {
        Worker::join(&self.0.handle, self.caller(), consumer).await.map(AsyncWorker)
    }

    async fn reader(&self, topics: Selection<'_>, start: StartAt) -> Result<Reader, Error> {
        self.0.handle.open_reader(self.caller(), topics, start).await
    }

    /// See [`Handle::follow_members`].
    pub async fn follow_members(&self) -> Result<BoxStream<'static, members::Event>, Error> {
        let state =
            (MemberReader::new(self.caller()).await??, Arc::clone(&self.0.handle.shared.queue));
        let pages = stream::unfold(state, |(mut reader, queue)| async {
            Some((reader.read(Caller::Task(&queue)).await?, (reader, queue)))
        });
        Ok(pages.flat_map(stream::iter).fuse().boxed())
    }

    /// See [`Handle::members`].
    pub async fn members(&self) -> Result<Survey, Error> {
        self.node().members().await
    }

    /// See [`Handle::shutdown`]. Once the future has been polled, the node stops in any case.
    pub async fn shutdown(&self) -> Result<(), ShutdownError> {
        self.0.handle.shared.stopper.stop();
        self.wait().await
    }

    /// See [`Handle::wait`].
    pub async fn wait(&self) -> Result<(), ShutdownError> {
        self.0.ended.clone().await.unwrap_or_else(|_| panicked())
    }
}

/// The reader owns the read in progress, so a cancelled `next` leaves it to the next one.
fn batches(mut reader: Reader) -> BoxStream<'static, Batch> {
    reader.report_connectivity();
    stream::poll_fn(move |context| reader.poll_read(context.waker())).fuse().boxed()
}

fn updates(batches: BoxStream<'static, Batch>) -> BoxStream<'static, Update> {
    let unpack = |batch: Batch| {
        let items = batch.items.into_iter().map(|item| match item {
            Item::Message(message) => Update::Message(message),
            Item::Gap(gap) => Update::Gap(gap),
        });
        stream::iter(items.chain(batch.connectivity.map(Update::Connectivity)))
    };
    batches.flat_map(unpack).boxed()
}

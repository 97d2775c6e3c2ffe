//! The handle through which an application uses a running node.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::members::{self, Tags};
use gossip_protocol::{
    DeliveryStatus, FaultRule, Keys, MemberInfo, Message, MessageId, Node, NodeId, SecurityStatus,
    StartAt, Statistics, Status, Survey, Topic,
};

use crate::error::Error;
use crate::reader::Reader;
use crate::retained;
use crate::runtime::caller::Caller;
use crate::runtime::members::MemberReader;
use crate::runtime::readers::StoreReader;
use crate::runtime::shutdown::ShutdownError;
use crate::subscription::Subscription;

#[cfg(feature = "async")]
pub(crate) mod asynchronous;
mod consuming;
pub(crate) mod ending;
mod loop_thread;
#[cfg(feature = "control")]
mod operating;
mod operations;
pub(crate) mod serving;
mod shared;

pub(crate) use loop_thread::LoopThread;
use operations::Operations;
pub(crate) use shared::Running;
use shared::{Owner, Shared};

/// A running node. Clones share it, and it shuts down when the last one is dropped. A subscription
/// alone does not keep it running.
///
/// An id from any of the send methods means that the node has accepted the message, and has synced
/// it to disk if it has a data directory and no commit interval. Pass an empty topic for a message
/// without one.
///
/// The *send window* is how many more messages the node may accept now. It closes while too many
/// are unacknowledged.
#[derive(Clone, Debug)]
pub struct Handle {
    shared: Arc<Shared>,
    /// Keeps the node running. The handles of the node's own servers have none.
    _owner: Option<Arc<Owner>>,
}

/// What a subscription selects.
#[derive(Clone, Copy)]
pub(crate) enum Selection<'a> {
    /// One topic, or with `None` all.
    Exact(Option<&'a str>),
    Prefix(&'a str),
}

impl Handle {
    /// Runs an operation on the current thread.
    fn block<'a, F: Future>(&'a self, operation: impl FnOnce(Operations<'a>) -> F) -> F::Output {
        self.shared.queue.block(|caller| operation(Operations { caller, shared: &self.shared }))
    }

    /// Reads the node's state, on its loop.
    pub(crate) fn inspect<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Node) -> T + Send + 'static,
    ) -> Result<T, Error> {
        Ok(self.shared.queue.call(|runtime| read(&runtime.node))?)
    }

    /// Waits until the node has [caught up](crate::Connectivity::CaughtUp): it has the messages,
    /// retained values and members of its cluster, except for values that it lists as
    /// [unknown](Handle::unknown_retained). It does not catch up while a neighbour holds a value
    /// that exceeds its limits. A new cluster first waits for the
    /// [discovery time](crate::Builder::discovery_time).
    ///
    /// # Errors
    ///
    /// Fails with [`Error::NotCaughtUp`] at the timeout, or if the node has stopped.
    pub fn wait_caught_up(&self, timeout: Duration) -> Result<(), Error> {
        self.block(|node| node.wait_caught_up(timeout))
    }

    /// Broadcasts a message. Blocks while the network cannot keep up, until the node stops.
    ///
    /// # Errors
    ///
    /// Fails if the topic or the payload is invalid, the disk is full or hangs, or the node is
    /// stopping.
    pub fn send(&self, topic: &str, payload: impl AsRef<[u8]>) -> Result<MessageId, Error> {
        self.block(|node| node.send(topic, payload.as_ref(), None))
    }

    /// Like [`Handle::send`], but waits at most `timeout` for the send window.
    ///
    /// # Errors
    ///
    /// The same as [`Handle::send`], and [`Refused::Full`](crate::Refused::Full) at the timeout.
    pub fn send_timeout(
        &self,
        topic: &str,
        payload: impl AsRef<[u8]>,
        timeout: Duration,
    ) -> Result<MessageId, Error> {
        self.block(|node| node.send(topic, payload.as_ref(), Some(timeout)))
    }

    /// Like [`Handle::send`], but does not wait for the send window. It still waits for any
    /// sync.
    ///
    /// # Errors
    ///
    /// The same as [`Handle::send`], and [`Refused::Full`](crate::Refused::Full) if the window is closed.
    pub fn try_send(&self, topic: &str, payload: impl AsRef<[u8]>) -> Result<MessageId, Error> {
        self.send_timeout(topic, payload, Duration::ZERO)
    }

    /// Like [`Handle::send_timeout`], and then waits until `replicas` other nodes hold the message
    /// in memory. While fewer are alive, it waits without sending. All of this takes at most about
    /// `timeout`.
    ///
    /// # Errors
    ///
    /// The same as [`Handle::send_timeout`]. After [`Error::TooFewMembers`] nothing was sent, and
    /// after [`Error::Unconfirmed`] the message may still spread.
    pub fn send_confirmed(
        &self,
        topic: &str,
        payload: impl AsRef<[u8]>,
        replicas: usize,
        timeout: Duration,
    ) -> Result<MessageId, Error> {
        self.block(|node| node.send_confirmed(topic, payload.as_ref(), replicas, timeout))
    }

    /// Waits until `replicas` other nodes hold a message that this node has just sent, such as a
    /// retained one. Returns how many are known to.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::Unconfirmed`] at the timeout, or if the node stops.
    pub fn confirm(
        &self,
        id: MessageId,
        replicas: usize,
        timeout: Duration,
    ) -> Result<usize, Error> {
        let ids = [id];
        self.block(|node| node.confirm(&ids, replicas, timeout))
    }

    /// Like [`Handle::confirm`] for each of `ids`, such as those of [`Handle::send_all`], but they
    /// share their round trips. `timeout` covers all of them.
    ///
    /// Confirm a long stream in parts that are well below the retention, because an evicted message
    /// has no replicas. Other threads may send meanwhile.
    ///
    /// # Errors
    ///
    /// The same as [`Handle::confirm`]. The error names the first of `ids` that is not confirmed.
    pub fn confirm_all(
        &self,
        ids: &[MessageId],
        replicas: usize,
        timeout: Duration,
    ) -> Result<(), Error> {
        self.block(|node| node.confirm(ids, replicas, timeout)).map(drop)
    }

    /// Like [`Handle::send`] for each payload in order, and appends their ids to `ids`. It is much
    /// faster, because the messages share datagrams and syncs.
    ///
    /// # Errors
    ///
    /// The same as [`Handle::send`]. `ids` then has the ids of the messages sent before the
    /// failure.
    pub fn send_all(
        &self,
        topic: &str,
        payloads: &[impl AsRef<[u8]>],
        ids: &mut Vec<MessageId>,
    ) -> Result<(), Error> {
        self.block(|node| node.send_all(topic, payloads, ids))
    }

    /// Queues a message, without waiting for its id. Use it for a stream of single messages.
    ///
    /// Blocks while 1,024 messages or 1 MiB are queued, or a sixteenth of the retention if that is
    /// less. They are sent in order, but the other send methods can overtake them until you
    /// [flush](Handle::flush). When the network is the limit, the queue and those methods take turns.
    ///
    /// The queue is in memory, so a crash loses its messages. Otherwise none is dropped:
    /// [`Handle::shutdown`] hands over or reports all, even if the disk has failed.
    ///
    /// # Errors
    ///
    /// The same as [`Handle::send`], but a disk error only if the queue is full. This message is
    /// then not queued.
    pub fn enqueue(&self, topic: &str, payload: impl AsRef<[u8]>) -> Result<(), Error> {
        self.block(|node| node.enqueue(topic, payload.as_ref()))
    }

    /// Waits until the node has accepted all messages that were [queued](Handle::enqueue) before this
    /// call, and has synced them if it has a data directory and no commit interval.
    ///
    /// # Errors
    ///
    /// Fails if the node has stopped, or the disk is full or hangs. [`StorageFailure::ids`](crate::StorageFailure::ids) then has only
    /// the last message that was relayed. The later ones stay queued, so flush again instead of resending.
    pub fn flush(&self) -> Result<(), Error> {
        self.block(|node| node.flush())
    }

    /// Like [`Handle::send`], and makes the payload the retained value of its topic. Every node
    /// keeps the value with the highest stamp, whatever else it evicts.
    ///
    /// After its start, the node waits up to the [discovery time](crate::Builder::discovery_time) for
    /// the cluster's highest stamp, which delays no other send. Without it, the value is sent with a
    /// warning in the log, because one that was set elsewhere may win. To rule that out, call
    /// [`Handle::wait_caught_up`] first.
    ///
    /// # Errors
    ///
    /// The same as [`Handle::send`], and [`Error::Retain`] if the topic is empty, or the values
    /// would exceed 10,000 topics (by default) or 16 MiB.
    pub fn send_retained(
        &self,
        topic: &str,
        payload: impl AsRef<[u8]>,
    ) -> Result<MessageId, Error> {
        self.block(|node| node.set_retained(topic, Some(payload.as_ref()), None))
    }

    /// Like [`Handle::send_retained`], but waits at most `timeout` for the stamp and the send window.
    ///
    /// # Errors
    ///
    /// The same as [`Handle::send_retained`], and [`Refused::Full`](crate::Refused::Full) if the window stays closed.
    pub fn send_retained_timeout(
        &self,
        topic: &str,
        payload: impl AsRef<[u8]>,
        timeout: Duration,
    ) -> Result<MessageId, Error> {
        self.block(|node| node.set_retained(topic, Some(payload.as_ref()), Some(timeout)))
    }

    /// Leaves a topic without a retained value. Its earlier values stay in the history until they are
    /// evicted, like other messages.
    ///
    /// # Errors
    ///
    /// The same as [`Handle::send_retained`].
    pub fn clear_retained(&self, topic: &str) -> Result<MessageId, Error> {
        self.block(|node| node.set_retained(topic, None, None))
    }

    /// Like [`Handle::clear_retained`], with a timeout.
    ///
    /// # Errors
    ///
    /// The same as [`Handle::send_retained_timeout`].
    pub fn clear_retained_timeout(
        &self,
        topic: &str,
        timeout: Duration,
    ) -> Result<MessageId, Error> {
        self.block(|node| node.set_retained(topic, None, Some(timeout)))
    }

    /// Returns the retained values that this node has on the topics that begin with `prefix`,
    /// ordered by topic. Topics whose value is [unknown](Handle::unknown_retained) are left out.
    ///
    /// Until the node has [caught up](Handle::wait_caught_up), values may be missing or out of date.
    ///
    /// # Errors
    ///
    /// Fails if the node has stopped.
    pub fn retained(&self, prefix: &str) -> Result<Vec<Message>, Error> {
        retained::collect(|after| {
            let prefix = prefix.to_owned();
            self.inspect(move |node| retained::page(node, &prefix, after.as_ref()))
        })
    }

    /// Returns the topics that begin with `prefix` and whose current value this node lacks, in
    /// order. Such a value exceeds the node's limits, or is still in transit after the gap timeout.
    ///
    /// The empty topic comes first if the node has dropped topics that it cannot name. Any topic
    /// without a value may then be one of them.
    ///
    /// Until the node has [caught up](Handle::wait_caught_up), it may lack further values.
    ///
    /// # Errors
    ///
    /// Fails if the node has stopped.
    pub fn unknown_retained(&self, prefix: &str) -> Result<Vec<Topic>, Error> {
        let prefix = prefix.to_owned();
        self.inspect(move |node| node.unknown_retained(&prefix).collect())
    }

    /// Subscribes to a topic, beginning with the messages that the node has [in memory](StartAt::Memory).
    ///
    /// Until the node has [caught up](Handle::wait_caught_up), more history may follow.
    ///
    /// # Errors
    ///
    /// Fails if the topic is invalid or the node has stopped.
    pub fn subscribe(&self, topic: &str) -> Result<Subscription, Error> {
        self.subscribe_from(Some(topic), StartAt::Memory)
    }

    /// Subscribes to one topic, or with `None` to all, beginning at `start`.
    ///
    /// Until the node has [caught up](Handle::wait_caught_up), the first values of
    /// [`StartAt::Retained`] may be out of date, and more history may follow.
    ///
    /// # Errors
    ///
    /// The same as [`Handle::subscribe`].
    pub fn subscribe_from(
        &self,
        topic: Option<&str>,
        start: StartAt,
    ) -> Result<Subscription, Error> {
        Subscription::new(self.reader(topic, start)?).map_err(Error::Thread)
    }

    /// Like [`Handle::subscribe_from`], without a channel. Use it to save a
    /// [`Cursor`](crate::Cursor), because its batches also say what a topic filter has skipped.
    ///
    /// # Errors
    ///
    /// The same as [`Handle::subscribe`].
    pub fn reader(&self, topic: Option<&str>, start: StartAt) -> Result<Reader, Error> {
        self.shared.queue.block(|caller| self.open_reader(caller, Selection::Exact(topic), start))
    }

    /// Like [`Handle::subscribe_from`], for the topics that begin with `prefix`.
    ///
    /// # Errors
    ///
    /// The same as [`Handle::subscribe`].
    pub fn subscribe_prefix(&self, prefix: &str, start: StartAt) -> Result<Subscription, Error> {
        Subscription::new(self.prefix_reader(prefix, start)?).map_err(Error::Thread)
    }

    /// Like [`Handle::reader`], for the topics that begin with `prefix`.
    ///
    /// # Errors
    ///
    /// The same as [`Handle::subscribe`].
    pub fn prefix_reader(&self, prefix: &str, start: StartAt) -> Result<Reader, Error> {
        self.shared.queue.block(|caller| self.open_reader(caller, Selection::Prefix(prefix), start))
    }

    pub(crate) async fn open_reader(
        &self,
        caller: Caller<'_>,
        topics: Selection<'_>,
        start: StartAt,
    ) -> Result<Reader, Error> {
        let topic = match topics {
            Selection::Exact(topic) => topic.map(str::parse).transpose()?,
            Selection::Prefix(prefix) => Some(prefix.parse()?),
        };
        let mut store = StoreReader::new(caller, &self.shared.queue, topic, start, None).await?;
        if matches!(topics, Selection::Prefix(_)) {
            store.match_prefix();
        }
        Ok(Reader::new(caller, store).await?)
    }

    /// Returns a copy of the member table, without asking any other node.
    ///
    /// Until the node has [caught up](Handle::wait_caught_up), members may be missing.
    ///
    /// # Errors
    ///
    /// Fails if the table is off or the node has stopped.
    pub fn member_table(&self) -> Result<members::Table, Error> {
        Ok(self.inspect(Node::member_table)??)
    }

    /// Subscribes to the member table. The live members come first as
    /// [`Joined`](members::EventKind::Joined), including this node, and then the changes.
    ///
    /// Until the node has [caught up](Handle::wait_caught_up), the first members may not be all.
    ///
    /// # Errors
    ///
    /// The same as [`Handle::member_table`].
    pub fn follow_members(&self) -> Result<Subscription<members::Event>, Error> {
        let reader = self.shared.queue.block(MemberReader::new)??;
        Subscription::of_members(Arc::clone(&self.shared.queue), reader).map_err(Error::Thread)
    }

    /// Adds or replaces tags of this node, all at once. They last until the node stops.
    ///
    /// # Errors
    ///
    /// Fails if the tags would be [invalid](members::validate_tags), the member table is off, or
    /// the node has stopped.
    pub fn set_tags(
        &self,
        tags: impl IntoIterator<Item = (impl Into<String>, impl Into<String>)>,
    ) -> Result<(), Error> {
        let tags = tags.into_iter().map(|(key, value)| (key.into(), value.into())).collect();
        self.update_tags(tags, Vec::new()).map(drop)
    }

    /// Removes tags of this node. Keys that it does not have are ignored.
    ///
    /// # Errors
    ///
    /// The same as [`Handle::member_table`].
    pub fn remove_tags(
        &self,
        keys: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<(), Error> {
        self.update_tags(Tags::new(), keys.into_iter().map(Into::into).collect()).map(drop)
    }

    /// Removes and sets tags in one step, and returns all tags of this node.
    ///
    /// # Errors
    ///
    /// The same as [`Handle::set_tags`].
    pub fn update_tags(&self, set: Tags, remove: Vec<String>) -> Result<Tags, Error> {
        Ok(self.shared.queue.call(move |runtime| runtime.update_tags(set, &remove))??)
    }

    /// Removes a member that has failed or left from all tables and surveys. If the member was only
    /// disconnected, it joins again when it reconnects.
    ///
    /// # Errors
    ///
    /// Fails if the member is alive, the table is off, or the node has stopped.
    pub fn forget_member(&self, node: NodeId) -> Result<(), Error> {
        Ok(self.shared.queue.call(move |runtime| runtime.forget_member(node))??)
    }

    /// Asks the cluster for its members. A member that does not reply within three seconds, or eight
    /// RTTs of the farthest neighbour if that is longer, is listed as not answering, and the survey is
    /// then marked incomplete. For a result without waiting, use [`Handle::member_table`].
    ///
    /// Until the node has [caught up](Handle::wait_caught_up), it may reach only part of the cluster.
    ///
    /// # Errors
    ///
    /// Fails if the node has stopped, or is running eight surveys already.
    pub fn members(&self) -> Result<Survey, Error> {
        self.block(Operations::members)
    }

    /// Returns this node's number, name, neighbours and readiness.
    ///
    /// # Errors
    ///
    /// Fails if the node has stopped.
    pub fn info(&self) -> Result<MemberInfo, Error> {
        self.inspect(Node::member_info)
    }

    /// Returns the node's limits and counters.
    ///
    /// # Errors
    ///
    /// Fails if the node has stopped.
    pub fn status(&self) -> Result<Status, Error> {
        self.inspect(Node::status)
    }

    /// Returns all of the node's counters and gauges, by name.
    ///
    /// # Errors
    ///
    /// Fails if the node has stopped.
    pub fn statistics(&self) -> Result<Statistics, Error> {
        self.inspect(Node::statistics)
    }

    /// Returns the counts of gaps and the state of the data directory.
    ///
    /// # Errors
    ///
    /// Fails if the node has stopped.
    pub fn delivery_status(&self) -> Result<DeliveryStatus, Error> {
        self.inspect(Node::delivery_status)
    }

    /// Replaces the network keys: the first is used, and all are accepted. To rotate without
    /// interruption, add the new key on every node, then put it first on every node, and then
    /// remove the old one. The control connections of a removed key end.
    ///
    /// # Errors
    ///
    /// Fails if the node has stopped. A node with a data directory returns [`Error::UnrelatedKeys`]
    /// unless one of its keys stays, so that its messages cannot reach another cluster.
    pub fn set_keys(&self, keys: impl Into<Keys>) -> Result<(), Error> {
        let keys = keys.into();
        let changed = self.shared.queue.call(|runtime| runtime.change_keys(keys))?;
        changed.map_err(|_| Error::UnrelatedKeys)
    }

    /// Returns the fingerprints of the node's keys, and the state of its encryption.
    ///
    /// # Errors
    ///
    /// Fails if the node has stopped.
    pub fn security_status(&self) -> Result<SecurityStatus, Error> {
        self.inspect(Node::security_status)
    }

    /// Replaces the rules by which the node drops or delays its outgoing datagrams, for testing.
    ///
    /// # Errors
    ///
    /// Fails if the node has stopped.
    pub fn set_faults(&self, rules: Vec<FaultRule>) -> Result<(), Error> {
        Ok(self.shared.queue.call(move |runtime| runtime.set_faults(&rules))?)
    }

    /// Returns the bound UDP address, including the assigned port if 0 was requested.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.shared.addr
    }

    /// Returns where this host reaches the [metrics endpoint](crate::Builder::metrics), including
    /// the assigned port if 0 was requested.
    #[cfg(feature = "metrics")]
    #[must_use]
    pub fn metrics_addr(&self) -> Option<SocketAddr> {
        self.shared.metrics_addr.get().copied()
    }

    /// Stops the node for all clones, and waits until it has released its port and data directory.
    /// If the disk hangs, the node stops waiting for it, and the directory stays locked until the
    /// disk responds.
    ///
    /// The node first serves its neighbours and hands over its stored messages, for up to the
    /// [handover timeout](crate::Builder::handover_timeout). Subscriptions end after the messages
    /// that it has stored, except those that still wait for an earlier one of their sender.
    ///
    /// # Errors
    ///
    /// The same as [`Handle::wait`].
    pub fn shutdown(&self) -> Result<(), ShutdownError> {
        self.shared.stopper.stop();
        self.wait()
    }

    /// Blocks until the node has stopped.
    ///
    /// # Errors
    ///
    /// Fails if accepted messages may be lost, or if the node stopped because of an error.
    pub fn wait(&self) -> Result<(), ShutdownError> {
        self.shared.join()
    }
}

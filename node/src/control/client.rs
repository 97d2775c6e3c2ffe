//! The blocking client that makes every control request.

use std::net::{Shutdown, SocketAddr};
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

use crossbeam_channel::after;
use gossip_protocol::members::{self, Changes, Tags};
use gossip_protocol::{
    Connectivity, DeliveryStatus, MESSAGE_BYTES_MAX, Message, MessageId, NodeId, NodeOptions,
    PartitionWait, SecurityStatus, Stamp, Statistics, Topic, TrafficCounters, TransportStatus,
    UnknownValues,
};
use rustix::net::{RecvFlags, recv};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::fields::Fields;
use super::wire::{Call, Excerpt, Reply, Request, Response, VERSION, names};
use super::{Activity, ActivityCursor, PersistError, Token, unix};
use crate::retained;

mod cluster;
mod connection;
mod consumers;
mod error;
mod sending;
mod streams;

use connection::Connection;
pub use consumers::ConsumerResult;
pub use error::Error;
pub use sending::{Accepted, SendError};
pub use streams::{Events, Follower};

/// The shortest timeout for a step of a transfer. The node responds at least every two seconds.
const STEP_TIMEOUT_MIN: Duration = Duration::from_secs(5);
/// How long a download is retried. Within this time the node disconnects any client that has
/// stalled in a download, which makes room for another download.
const DOWNLOAD_WAIT_MAX: Duration = Duration::from_secs(30);

/// The result of a request to the member table.
pub type TableResult<T> = Result<T, members::Error>;

/// A connection to one node, for any request and any payload.
///
/// A request fails on a timeout, an I/O error or a busy node. The node closes a connection that is
/// idle for [`IDLE_TIMEOUT`](super::server::IDLE_TIMEOUT).
#[derive(Debug)]
pub struct Client {
    connection: Connection,
    /// The version of `connection`; `None` if it is closed and the next request reconnects.
    version: Option<u32>,
    token: Token,
    sends: sending::Settings,
}

impl Client {
    /// Connects and authenticates. `timeout` applies to each step and to every later request.
    ///
    /// If the node is busy or closes the connection, this retries until `timeout` expires. That is
    /// safe because no request has been sent yet.
    ///
    /// Both ends prove that they have `token` without sending it. All later traffic is
    /// authenticated but not encrypted. The port may be forwarded.
    pub fn connect(addr: SocketAddr, token: &Token, timeout: Duration) -> Result<Self, Error> {
        let connection = Connection::open(VERSION, addr, *token, timeout)?;
        Ok(Self { connection, version: Some(VERSION), token: *token, sends: Default::default() })
    }

    /// Moves the connection to a Unix socket if the node offers one that this process can reach. That
    /// takes two round trips, and makes a stream of messages cheaper.
    pub fn prefer_unix_socket(&mut self) -> Result<(), Error> {
        let directory: String = match self.ask_named(names::UNIX_SOCKET, &()) {
            // A node without a usable directory answers as if it did not know the request.
            Err(Error::Outdated(_)) => return Ok(()),
            directory => directory?,
        };
        let Connection { stream, timeout, .. } = &mut self.connection;
        unix::join(stream, directory.as_ref(), *timeout).map_err(self.connection.failed())
    }

    /// Whether the node has closed the connection, so that a request cannot reach it.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        let peeked = recv(self, &mut [0], RecvFlags::PEEK | RecvFlags::DONTWAIT);
        matches!(peeked, Ok((0, _)) | Err(rustix::io::Errno::CONNRESET))
    }

    /// Sends a request and waits for its response, in which large payloads are cut.
    pub fn ask(&mut self, request: &Request) -> Result<Response, Error> {
        Ok(self.excerpt(request.clone())?.response)
    }

    /// Like [`Client::ask`], with the whole length of each payload.
    pub fn excerpt(&mut self, request: Request) -> Result<Excerpt, Error> {
        match self.exchange(&Call::Ask(request))? {
            Reply::Excerpt(excerpt) => Ok(excerpt),
            _ => Err(self.connection.unexpected()),
        }
    }

    /// Returns a message's whole payload, or `None` if the node does not retain it. While the node is
    /// handing out four other payloads, this retries for up to 30 seconds.
    pub fn payload(&mut self, id: MessageId) -> Result<Option<Vec<u8>>, Error> {
        self.connection.raise_timeout(STEP_TIMEOUT_MIN)?;
        let deadline = after(DOWNLOAD_WAIT_MAX);
        loop {
            match self.exchange(&Call::Get(id))? {
                Reply::Wait if deadline.try_recv().is_err() => {}
                Reply::Wait => return Err(Error::Busy(self.connection.addr)),
                Reply::NotRetained => return Ok(None),
                Reply::Payload { bytes } if bytes <= MESSAGE_BYTES_MAX as u64 => {
                    return self.connection.read_payload(bytes as usize).map(Some);
                }
                _ => return Err(self.connection.unexpected()),
            }
        }
    }

    /// Returns a message from the node's history, as [`Request::Message`] does from memory.
    pub fn saved_message(&mut self, id: MessageId) -> Result<Option<Excerpt>, Error> {
        self.connection.raise_timeout(STEP_TIMEOUT_MIN)?;
        self.ask_named(names::SAVED_MESSAGE, &Some(id))
    }

    /// Returns the node's gaps and the state of its storage.
    pub fn delivery_status(&mut self) -> Result<DeliveryStatus, Error> {
        match self.exchange(&Call::Delivery)? {
            Reply::Delivery(status) => Ok(status),
            _ => Err(self.connection.unexpected()),
        }
    }

    /// Returns the node's key fingerprints and encryption.
    pub fn security_status(&mut self) -> Result<SecurityStatus, Error> {
        match self.exchange(&Call::Security)? {
            Reply::Security(status) => Ok(status),
            _ => Err(self.connection.unexpected()),
        }
    }

    /// Returns the state of congestion control, large messages and slow peers.
    pub fn transport_status(&mut self) -> Result<TransportStatus, Error> {
        match self.exchange(&Call::Transport)? {
            Reply::Transport(status) => Ok(*status),
            _ => Err(self.connection.unexpected()),
        }
    }

    /// Returns the datagrams that the node has sent, by purpose.
    pub fn traffic(&mut self) -> Result<TrafficCounters, Error> {
        match self.exchange(&Call::Traffic)? {
            Reply::Traffic(traffic) => Ok(traffic),
            _ => Err(self.connection.unexpected()),
        }
    }

    /// Returns the node's counters and gauges.
    pub fn statistics(&mut self) -> Result<Statistics, Error> {
        self.ask_named(names::STATISTICS, &())
    }

    /// Returns the node's options.
    pub fn options(&mut self) -> Result<NodeOptions, Error> {
        self.ask_named(names::OPTIONS, &())
    }

    /// Returns what the node has done since `cursor`.
    pub fn activity(&mut self, cursor: Option<ActivityCursor>) -> Result<Activity, Error> {
        self.ask_named(names::ACTIVITY, &cursor)
    }

    /// Returns whether the node is cut off or has caught up.
    pub fn connectivity(&mut self) -> Result<Connectivity, Error> {
        self.ask_wrapped(names::CONNECTIVITY, &())
    }

    /// Returns what the node is waiting for, if it has not caught up.
    pub fn catch_up_wait(&mut self) -> Result<Option<String>, Error> {
        self.ask_named(names::CATCH_UP_WAIT, &())
    }

    /// Returns the node's long waits through a partition.
    pub fn partition_waits(&mut self) -> Result<Vec<PartitionWait>, Error> {
        self.ask_list(names::PARTITION_WAITS)
    }

    /// Returns the followers that are connected to the node.
    pub fn followers(&mut self) -> Result<Vec<super::FollowerStatus>, Error> {
        self.ask_list(names::FOLLOWERS)
    }

    fn ask_list<T: Default + Serialize + DeserializeOwned>(
        &mut self,
        name: &str,
    ) -> Result<Vec<T>, Error> {
        let list: Vec<Fields> = self.ask_named(name, &())?;
        list.iter().map(|it| it.decode().ok_or_else(|| self.connection.unexpected())).collect()
    }

    /// Returns the highest stamp of the stored messages, if there are any.
    pub fn highest_stamp(&mut self) -> Result<Option<Stamp>, Error> {
        self.ask_named(names::HIGHEST_STAMP, &())
    }

    /// Returns whether the node has learnt the cluster's highest stamp, for which retained sends wait.
    pub fn knows_stamps(&mut self) -> Result<bool, Error> {
        self.ask_named(names::KNOWS_STAMPS, &())
    }

    /// Returns the node's retained values whose topics begin with `prefix`.
    pub fn retained(&mut self, prefix: &str) -> Result<Vec<Message>, Error> {
        retained::collect(|after| self.ask_named(names::RETAINED, &(prefix, after)))
    }

    /// Returns the matching topics whose value the node knows that it lacks. The empty topic stands
    /// for any that are not named.
    pub fn unknown_retained(
        &mut self,
        topic: Option<&Topic>,
        is_prefix: bool,
    ) -> Result<UnknownValues, Error> {
        self.ask_named(names::UNKNOWN_VALUES, &(topic, is_prefix))
    }

    /// Returns the next page of changes to the member table, or an empty page if nothing changes
    /// within a second.
    pub fn member_changes(
        &mut self,
        since: members::Cursor,
    ) -> Result<TableResult<Changes>, Error> {
        self.ask_wrapped(names::MEMBER_CHANGES, &since)
    }

    /// Removes the tags with the keys in `remove`, and then adds or replaces those in `set`.
    /// Returns all tags of the node.
    pub fn update_tags(
        &mut self,
        set: &Tags,
        remove: &[String],
    ) -> Result<TableResult<Tags>, Error> {
        self.ask_wrapped(names::UPDATE_TAGS, &(set, remove))
    }

    /// Like [`Client::update_tags`], but also saves the change in the data directory.
    pub fn persist_tags(
        &mut self,
        set: &Tags,
        remove: &[String],
    ) -> Result<Result<Tags, PersistError>, Error> {
        self.ask_wrapped(names::PERSIST_TAGS, &(set, remove))
    }

    /// Returns the members that have failed or not been heard of since a restart, and have neither left
    /// nor been forgotten.
    pub fn missing_members(&mut self) -> Result<Vec<members::Missing>, Error> {
        self.ask_named(names::MISSING_MEMBERS, &())
    }

    /// See [`Handle::forget_member`](crate::Handle::forget_member).
    pub fn forget_member(&mut self, node: NodeId) -> Result<TableResult<()>, Error> {
        self.ask_wrapped(names::FORGET_MEMBER, &node.0)
    }

    /// Makes a named request, all of which may be repeated.
    fn ask_named<T: Default + Serialize + DeserializeOwned>(
        &mut self,
        name: &str,
        arguments: &impl Serialize,
    ) -> Result<T, Error> {
        let call = Call::Named { name: name.into(), fields: Fields::of(arguments) };
        let reply = match self.exchange(&call) {
            // The connection may only have been idle. If the node has stopped, reconnecting fails.
            Err(Error::Closed(_)) => {
                self.version = None;
                self.exchange(&call)?
            }
            reply => reply?,
        };
        self.decode_named(reply)
    }

    fn decode_named<T: Default + Serialize + DeserializeOwned>(
        &self,
        reply: Reply,
    ) -> Result<T, Error> {
        match reply {
            Reply::Named(Some(fields)) => {
                fields.decode().ok_or_else(|| self.connection.unexpected())
            }
            Reply::Named(None) => Err(Error::Outdated(self.connection.addr)),
            _ => Err(self.connection.unexpected()),
        }
    }

    /// Like [`Client::ask_named`], for a result that is wrapped in `Some`.
    fn ask_wrapped<T: Serialize + DeserializeOwned>(
        &mut self,
        name: &str,
        arguments: &impl Serialize,
    ) -> Result<T, Error> {
        self.ask_named::<Option<T>>(name, arguments)?.ok_or_else(|| self.connection.unexpected())
    }

    fn exchange(&mut self, call: &impl Serialize) -> Result<Reply, Error> {
        self.before_call()?;
        self.connection.write(call)?;
        self.read_reply()
    }

    fn before_call(&mut self) -> Result<(), Error> {
        self.connection(VERSION)?;
        self.announce_member_wait()
    }

    fn read_reply(&mut self) -> Result<Reply, Error> {
        self.skip_announcement_reply()?;
        match self.connection.read()? {
            Reply::Busy => Err(Error::Busy(self.connection.addr)),
            reply => Ok(reply),
        }
    }

    /// Returns a connection with this protocol version. It replaces the previous one, so that a
    /// client never takes more than one of the node's connections.
    fn connection(&mut self, version: u32) -> Result<&mut Connection, Error> {
        if self.version != Some(version) {
            let Connection { ref stream, addr, timeout } = self.connection;
            // The node may have closed it already.
            let _ = stream.socket.shutdown(Shutdown::Both);
            self.version = None;
            self.connection = Connection::open(version, addr, self.token, timeout)?;
            self.version = Some(version);
            self.sends.announcement = sending::Announcement::Due;
        }
        Ok(&mut self.connection)
    }
}

impl AsFd for Client {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.connection.stream.socket.as_fd()
    }
}

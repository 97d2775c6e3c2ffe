//! Turns a connection into a subscription to messages, or into a stream of events.

use std::io::BufReader;
use std::net::SocketAddr;
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, bounded};
use gossip_protocol::{Batch, Cursor, Position, StartAt, Topic, Wall, codec};

use super::connection::Connection;
use super::error::{Error, classify};
use super::{Client, STEP_TIMEOUT_MIN};
use crate::backlog::Unhandled;
use crate::control::channel::Channel;
use crate::control::fields::Fields;
use crate::control::wire::{
    BATCH, Call, Excerpt, FollowOptions, FollowSupport, READ_WAIT, Reply, Request, Response, names,
};
use crate::control::{RESPONSE_BYTES_MAX, frame};
use crate::framed_batch::FramedBatch;

/// The most positions of a cursor in one request.
const POSITIONS_MAX: usize = 16_384;
/// The node finds the second request when it has answered the first, and so need not wake for it.
const ASKED_MAX: usize = 2;
/// The most buffers that wait for a frame.
const SPARES_MAX: usize = 2;

/// A subscription at a node; see [`Client::follow`].
///
/// The node closes the connection after 30 days without a read. Resume with a
/// [`Cursor`] then, as after a restart of the node.
#[derive(Debug)]
pub struct Follower {
    connection: Connection,
    /// The batches that have been asked for, and not read.
    asked: usize,
    support: FollowSupport,
    /// What the node was last told.
    unhandled: Unhandled,
    /// The buffers of dropped batches, so that a fast stream allocates and zeroes no memory for frames.
    spares: Receiver<Vec<u8>>,
    spares_sender: Sender<Vec<u8>>,
}

/// A stream of events from a node, with large payloads cut.
#[derive(Debug)]
pub struct Events {
    stream: BufReader<Channel>,
    addr: SocketAddr,
}

impl Client {
    /// Subscribes to one topic, or to all if `topic` is `None`.
    pub fn follow(
        mut self,
        topic: Option<Topic>,
        start: &StartAt,
        options: FollowOptions,
    ) -> Result<Follower, Error> {
        self.prefer_unix_socket()?;

        let is_retained = *start == StartAt::Retained;
        let options = FollowOptions { is_retained, ..options };
        let support: FollowSupport = self.ask_named(names::FOLLOW_OPTIONS, &options)?;
        if options.end.is_some() && !support.can_end {
            return Err(Error::Outdated(self.connection.addr));
        }

        self.connection.raise_timeout(STEP_TIMEOUT_MIN + options.read_wait() - READ_WAIT)?;
        // No position at all means `StartAt::Memory`.
        let from_start = || vec![Position::of_sent_from(Wall(0))];
        let positions: Vec<Position> = match start {
            StartAt::Beginning => from_start(),
            StartAt::Cursor(cursor) if *cursor == Cursor::default() => from_start(),
            StartAt::Cursor(cursor) => cursor.clone().into(),
            StartAt::Time(time) => vec![Position::of_sent_from(*time)],
            _ => Vec::new(),
        };
        let seeks = positions.chunks(POSITIONS_MAX).map(|part| Call::Seek(part.to_vec()));
        let follow = Call::Follow { topic, from_now: *start == StartAt::Now };
        for call in seeks.chain([follow]) {
            if self.exchange(&call)? != Reply::Proceed {
                return Err(self.connection.unexpected());
            }
        }
        let unhandled = Unhandled::default();
        let (spares_sender, spares) = bounded(SPARES_MAX);
        Ok(Follower {
            connection: self.connection,
            asked: 0,
            support,
            unhandled,
            spares,
            spares_sender,
        })
    }

    /// Subscribes to the node's future events.
    pub fn subscribe(mut self) -> Result<Events, Error> {
        if self.ask(&Request::Subscribe)? != Response::Done {
            return Err(self.connection.unexpected());
        }

        // A paused node may be silent indefinitely.
        let connection = self.connection;
        connection.stream.socket.set_read_timeout(None).map_err(connection.failed())?;
        Ok(Events { stream: BufReader::new(connection.stream), addr: connection.addr })
    }
}

impl Follower {
    /// Returns what the node offers.
    #[must_use]
    pub fn support(&self) -> FollowSupport {
        self.support
    }

    /// Tells the node how many of the items that were read are waiting, if that has changed.
    pub fn report(&mut self, unhandled: Unhandled) {
        if std::mem::replace(&mut self.unhandled, unhandled) != unhandled {
            let call =
                Call::Named { name: names::UNHANDLED.into(), fields: Fields::of(&unhandled) };
            // `read` reports the error.
            let _ = self.connection.write(&call);
        }
    }

    /// Asks for the next batches, which must then be read within seconds. Returns the socket to wait
    /// for, or `None` if [`Follower::read`] can go on at once.
    pub fn ask_ahead(&mut self) -> Option<BorrowedFd<'_>> {
        while self.asked < ASKED_MAX {
            // `read` reports the error, after the batches that have arrived.
            self.connection.write(&Call::Read).ok()?;
            self.asked += 1;
        }
        let socket = &self.connection.stream.socket;
        (!socket.has_buffered()).then(|| socket.as_fd())
    }

    /// Returns the next items. The batch is empty if nothing arrived within [`FollowOptions::read_wait`].
    pub fn read(&mut self) -> Result<Batch, Error> {
        self.read_framed().map(FramedBatch::into_batch)
    }

    /// Like [`Follower::read`], without copying the payloads.
    pub fn read_framed(&mut self) -> Result<FramedBatch, Error> {
        match self.asked.checked_sub(1) {
            Some(later) => self.asked = later,
            None => self.connection.write(&Call::Read)?,
        }

        let mut connectivity = None;
        let mut unknown = None;
        let mut buffer = self.spares.try_recv().unwrap_or_default();
        loop {
            let length = self.connection.read_undecoded(&mut buffer)?.len();
            // A frame that begins with the variant number `BATCH` has its own decoder.
            if buffer[..length].starts_with(&[BATCH]) {
                let framed = FramedBatch::decode(&mut buffer, 1..length, &self.spares_sender);
                let mut framed = framed.ok_or_else(|| self.connection.unexpected())?;
                framed.batch.connectivity = connectivity;
                framed.batch.unknown = unknown;
                return Ok(framed);
            }

            match codec::decode(&buffer[..length]).map_err(|_| self.connection.unexpected())? {
                // These two are not part of a batch's encoding, so each comes in a frame before it.
                Reply::Named(Some(fields)) => match (fields.decode(), fields.decode()) {
                    (Some(Some(state)), _) if connectivity.is_none() => connectivity = Some(state),
                    (Some(None), Some(values)) if unknown.is_none() => unknown = Some(values),
                    _ => return Err(self.connection.unexpected()),
                },
                Reply::Busy => return Err(Error::Busy(self.connection.addr)),
                _ => return Err(self.connection.unexpected()),
            }
        }
    }
}

impl Events {
    /// Blocks, without a timeout, for the next gap, [`Response::Event`], [`Response::Lost`] or
    /// keep-alive [`Response::Done`]. After an error, the stream is unusable.
    pub fn wait(&mut self) -> Result<Excerpt, Error> {
        let reply = frame::read_up_to(&mut self.stream, RESPONSE_BYTES_MAX);
        // The stream has no read timeout, so the duration is only a placeholder.
        match reply.map_err(classify(self.addr, Duration::ZERO))? {
            Reply::Excerpt(excerpt) => Ok(excerpt),
            _ => Err(Error::Rubbish(self.addr)),
        }
    }
}

//! Serves one connection: decodes each request, and makes its call on the node's [`Handle`](crate::Handle).
//!
//! Once its key has been removed, a connection closes at its next request, or at once if it is a
//! stream. A sender could not tell whether such a request had taken effect. So its sends are refused
//! as by a node that is leaving, and it may still ask about earlier ones, before it reconnects.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::Sender;
use gossip_protocol::{
    Cursor, Holding, MessageId, Node, NodeId, Now, PeerAddr, StartAt, Topic, codec, members,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{IDLE_TIMEOUT, PERMIT_TIMEOUT, Port, streams};
use crate::access::Access;
use crate::confirm_request::ConfirmRequest;
use crate::control::channel::Channel;
use crate::control::fields::Fields;
use crate::control::wire::{
    Call, Excerpt, FollowOptions, FollowSupport, MemberWait, Reply, Request, Response, SEND_TEXTS,
    names,
};
use crate::control::{FRAME_BYTES_MAX, RESPONSE_BYTES_MAX, frame, unix};
use crate::error::Error;
use crate::retained;

mod consumers;
mod sending;

/// The most senders in the cursor of a follower.
const CURSOR_SENDERS_MAX: usize = 1_000_000;
/// How long a sender is answered after its key has been removed.
const REVOKED_SENDER_TIMEOUT: Duration = Duration::from_secs(60);

/// What a connection remembers between requests.
struct Session<'a> {
    port: &'a Port,
    access: &'a Access,
    stream: Channel,
    /// Begins with the latest request. A sender's texts stay in it until the loop has accepted them.
    buffer: Arc<Vec<u8>>,
    /// These two are collected for a later `Follow`.
    cursor: Cursor,
    follow_options: FollowOptions,
    retaining: sending::Retaining,
    member_wait: MemberWait,
    /// The ids in the previous response, if that was a storage failure.
    unsaved: Vec<MessageId>,
    /// Held from the first send on, because the next one may already be on its way.
    exit_guard: Option<Arc<Sender<()>>>,
    worker: Option<consumers::Attached>,
}

/// What cuts a request short.
#[derive(Clone)]
enum Exit {
    Reply(Box<Reply>),
    /// The connection has failed or is invalid, or the node has stopped.
    Close,
}

impl From<Reply> for Exit {
    fn from(reply: Reply) -> Self {
        Self::Reply(Box::new(reply))
    }
}

impl From<Error> for Exit {
    fn from(error: Error) -> Self {
        if let Error::Busy = error { Reply::Busy.into() } else { Self::Close }
    }
}

impl From<io::Error> for Exit {
    fn from(_: io::Error) -> Self {
        Self::Close
    }
}

/// Serves requests until the connection closes or sends an invalid frame.
pub(super) fn serve(stream: Channel, access: &Access, port: &Port) -> io::Result<()> {
    let mut session = Session {
        port,
        access,
        stream,
        buffer: Arc::default(),
        cursor: Cursor::default(),
        follow_options: FollowOptions::default(),
        retaining: sending::Retaining::default(),
        member_wait: MemberWait::default(),
        unsaved: Vec::new(),
        exit_guard: None,
        worker: None,
    };

    loop {
        let length = session.read_frame()?;
        match session.on_frame(length) {
            Ok(()) => {}
            Err(Exit::Reply(reply)) => session.write(*reply)?,
            Err(Exit::Close) => return Ok(()),
        }
    }
}

impl Session<'_> {
    /// Reads a request into the buffer, and returns its length.
    fn read_frame(&mut self) -> io::Result<usize> {
        // The loop may not have dropped the previous texts yet.
        let mut buffer = Arc::into_inner(std::mem::take(&mut self.buffer)).unwrap_or_default();
        let length = frame::read_into(&mut self.stream, FRAME_BYTES_MAX, &mut buffer)?.len();
        self.buffer = Arc::new(buffer);
        Ok(length)
    }

    fn on_frame(&mut self, length: usize) -> Result<(), Exit> {
        let bytes = &self.buffer[..length];
        if let Ok((SEND_TEXTS, _)) = codec::decode_number(bytes) {
            let texts = sending::Texts::decode(&self.buffer, length).ok_or(Exit::Close)?;
            self.check_sender()?;
            let reply = self.send_texts(texts)?;
            return Ok(self.write(reply)?);
        }

        let call = codec::decode(bytes).map_err(|_| Exit::Close)?;
        if sending::is_of_sender(&call) {
            self.check_sender()?;
        } else if self.access.revoked_for().is_some() {
            return Err(Exit::Close);
        } else {
            // Only a busy sender has use for a large buffer. An idle one asks for a sign of life.
            self.buffer = Arc::default();
        }
        self.on_call(call)
    }

    /// Fails if the key was removed so long ago that even a sender gets no answer.
    fn check_sender(&self) -> Result<(), Exit> {
        let is_over = self.access.revoked_for().is_some_and(|time| time >= REVOKED_SENDER_TIMEOUT);
        if is_over { Err(Exit::Close) } else { Ok(()) }
    }

    fn on_call(&mut self, call: Call) -> Result<(), Exit> {
        let node = &self.port.node;
        let retain = self.retaining.next.take();

        let reply = match call {
            // `on_frame` handles this one, without copying the texts.
            Call::SendTexts { .. } => return Err(Exit::Close),
            Call::Send { bytes, relays, topic } => {
                let request = self.request(topic, relays, retain);
                self.send_upload(bytes, &request)?
            }
            Call::Check { bytes } => {
                sending::check_length(self.port, bytes).map(|()| Reply::Proceed)?
            }

            Call::Seek(positions) if self.cursor.positions().len() < CURSOR_SENDERS_MAX => {
                self.cursor.extend(positions);
                Reply::Proceed
            }
            Call::Follow { topic, from_now } => return self.follow(topic, from_now),
            // The cursor is too large, or no subscription has begun.
            Call::Seek(_) | Call::Read => return Err(Exit::Close),
            Call::Reserved => return Err(Exit::Close),
            Call::Get(id) => return self.download(id),
            Call::Named { name, .. } if name == names::UNIX_SOCKET => {
                let parent = self.port.socket_dir.as_deref();
                return Ok(unix::offer(&mut self.stream, parent, IDLE_TIMEOUT)?);
            }

            Call::Security => Reply::Security(node.security_status()?),
            Call::Delivery => Reply::Delivery(node.delivery_status()?),
            Call::Transport => Reply::Transport(Box::new(node.inspect(Node::transport_status)?)),
            Call::Traffic => Reply::Traffic(node.inspect(Node::traffic)?),
            Call::Ask(request) => Reply::Excerpt(self.on_request(request)?),
            Call::Named { name, fields } => Reply::Named(Some(self.on_named(&name, &fields)?)),
        };
        Ok(self.write(reply)?)
    }

    fn on_request(&mut self, request: Request) -> Result<Excerpt, Exit> {
        let node = &self.port.node;
        let done = |()| Response::Done;
        let link = |link: fn(&mut Node, Now, &[PeerAddr]), peers: Vec<PeerAddr>| {
            node.change(move |node, now| link(node, now, &peers)).map(done)
        };

        let response = match request {
            // These two are cut on the loop, so that no connection holds a large payload.
            Request::Messages(query) => {
                let page =
                    move |node: &Node| Excerpt::of(Response::Messages(node.messages(&query)));
                return Ok(node.inspect(page)?);
            }
            Request::Message(id) => {
                return Ok(
                    node.inspect(move |node| Excerpt::of(Response::Message(node.holding(id))))?
                );
            }
            Request::Numbered { node: origin, sequence } => {
                Response::Ids(node.inspect(move |node| node.numbered(origin, sequence))?)
            }
            Request::MarkShown(ids) => node.mark_shown(ids).map(done)?,
            Request::Peers => Response::Peers(node.inspect(Node::peers)?),
            Request::Status => Response::Status(Box::new(node.status()?)),
            Request::Subscribe => {
                let _tie = self.access.tie(self.stream.socket.duplicate()?);
                streams::subscribe(&mut self.stream, &node.excerpts()?)?;
                return Err(Exit::Close);
            }

            Request::Confirm => {
                Response::Ready { node: node.confirm_startup()?, pid: std::process::id() }
            }
            Request::Leave => node.leave().map(done)?,
            Request::Stop => node.halt().map(done)?,
            Request::Link(peers) => link(Node::link, peers)?,
            Request::Rewire(peers) => link(Node::rewire, peers)?,
            Request::SetStrategy(strategy) => node.set_strategy(strategy).map(done)?,
            Request::SetFaults(rules) => node.set_faults(rules).map(done)?,
            Request::Faults => Response::Faults(node.faults()?),

            Request::SetValue(value) => {
                node.change(move |node, _| node.set_value(value)).map(done)?
            }
            Request::Aggregate(task) => {
                Response::Aggregating(node.change(move |node, now| node.aggregate(now, task))?)
            }
            Request::Aggregation { id, end } => {
                Response::Aggregation(node.change(move |node, _| {
                    if end {
                        node.end_aggregation(id);
                    }
                    node.aggregation(id)
                })?)
            }
            Request::Reserved => return Err(Exit::Close),
        };
        Ok(Excerpt::of(response))
    }

    fn on_named(&mut self, name: &str, fields: &Fields) -> Result<Fields, Exit> {
        let node = &self.port.node;
        Ok(match name {
            names::STATISTICS => Fields::of(&node.statistics()?),
            names::OPTIONS => Fields::of(&node.inspect(|node| node.options().clone())?),
            names::ACTIVITY => Fields::of(&node.activity(arguments(fields)?)?),
            names::CONNECTIVITY => Fields::of(&Some(node.inspect(Node::connectivity)?)),
            names::CATCH_UP_WAIT => Fields::of(&node.inspect(Node::catch_up_wait)?),
            names::PARTITION_WAITS => {
                let waits = node.inspect(Node::partition_waits)?;
                Fields::of(&Vec::from_iter(waits.iter().map(Fields::of)))
            }

            names::HIGHEST_STAMP => Fields::of(&node.inspect(Node::highest_stamp)?),
            names::SAVED_MESSAGE => {
                let id = arguments::<Option<_>>(fields)?.ok_or(Exit::Close)?;
                let _permit = self.port.downloads.take(PERMIT_TIMEOUT).ok_or(Reply::Busy)?;
                let held = |message| Holding::Held(Box::new(message), Default::default());
                let holding = node.saved_message(id)?.map(held);
                Fields::of(&holding.map(|holding| Excerpt::of(Response::Message(holding))))
            }
            names::FOLLOW_OPTIONS => {
                self.follow_options = arguments(fields)?;
                let has_history = node.inspect(Node::has_history)?;
                Fields::of(&FollowSupport {
                    has_history,
                    reads_by_time: true,
                    measures_lag: true,
                    can_end: true,
                })
            }
            names::FOLLOWERS => {
                Fields::of(&Vec::from_iter(node.followers()?.iter().map(Fields::of)))
            }
            names::CONTINUE_AFTER => {
                let id = arguments::<Option<_>>(fields)?.ok_or(Exit::Close)?;
                Fields::of(&node.change(move |node, _| node.continue_after(id))?)
            }
            names::CONFIRM => {
                let request = Some(arguments(fields)?).filter(ConfirmRequest::is_within_limits);
                Fields::of(&node.confirmed(request.ok_or(Exit::Close)?)?)
            }
            names::UNSAVED => Fields::of(&self.unsaved),
            names::AWAIT_MEMBERS => {
                self.member_wait = arguments(fields)?;
                Fields::of(&())
            }
            names::TOO_FEW_MEMBERS => {
                let wanted = arguments(fields)?;
                Fields::of(&node.inspect(move |node| node.too_few_members(wanted))?)
            }

            names::RETAIN => {
                self.retaining.announce(fields);
                Fields::of(&())
            }
            names::WAS_UNORDERED => Fields::of(&self.retaining.was_unordered),
            names::KNOWS_STAMPS => Fields::of(&node.inspect(Node::knows_stamps)?),
            names::RETAINED => {
                let (prefix, after): (String, Option<Topic>) = arguments(fields)?;
                Fields::of(
                    &node.inspect(move |node| retained::page(node, &prefix, after.as_ref()))?,
                )
            }
            names::UNKNOWN_VALUES => {
                let (topic, is_prefix) = arguments(fields)?;
                Fields::of(&node.unknown_values(topic, is_prefix)?)
            }

            names::MEMBER_CHANGES => Fields::of(&Some(node.member_changes(arguments(fields)?)?)),
            names::UPDATE_TAGS => {
                let (set, remove) = arguments(fields)?;
                table_result(node.update_tags(set, remove))?
            }
            names::PERSIST_TAGS => {
                let (set, remove) = arguments(fields)?;
                Fields::of(&Some(node.persist_tags(set, remove)?))
            }
            names::MISSING_MEMBERS => Fields::of(&node.inspect(Node::missing_members)?),
            names::FORGET_MEMBER => table_result(node.forget_member(NodeId(arguments(fields)?)))?,

            names::CHECK_IN => {
                self.check_in(arguments::<Option<_>>(fields)?.ok_or(Exit::Close)?)?
            }
            names::CONSUMERS => consumers::answer(node.consumers())?,
            names::CHANGE_CONSUMER => {
                let (name, change): (String, _) =
                    arguments::<Option<_>>(fields)?.ok_or(Exit::Close)?;
                consumers::answer_change(node.change_consumer(&name, change))?
            }
            _ => return Err(Reply::Named(None).into()),
        })
    }

    fn follow(&mut self, topic: Option<Topic>, from_now: bool) -> Result<(), Exit> {
        let options = &self.follow_options;
        let start = match std::mem::take(&mut self.cursor) {
            _ if options.is_retained => StartAt::Retained,
            _ if from_now => StartAt::Now,
            cursor if cursor == Cursor::default() => StartAt::Memory,
            cursor => StartAt::Cursor(cursor),
        };

        let reader = self.port.node.store_reader(topic, start, options.since)?;
        let _tie = self.access.tie(self.stream.socket.duplicate()?);
        streams::follow(&mut self.stream, reader, options)?;
        Err(Exit::Close)
    }

    /// Writes a whole payload, while holding a permit for it.
    fn download(&mut self, id: MessageId) -> Result<(), Exit> {
        let _permit = self.port.downloads.take(PERMIT_TIMEOUT).ok_or(Reply::Wait)?;
        let node = &self.port.node;
        let stored = node.inspect(move |node| node.message(id));
        let payload =
            match stored.transpose().or_else(|| node.saved_message(id).transpose()).transpose() {
                Ok(Some(message)) => message.payload,
                Ok(None) => return Err(Reply::NotRetained.into()),
                Err(Error::Busy) => return Err(Reply::Wait.into()),
                Err(error) => return Err(error.into()),
            };

        self.write(Reply::Payload { bytes: payload.len() as u64 })?;
        Ok(self.stream.write_all(&payload)?)
    }

    fn write(&mut self, reply: Reply) -> io::Result<()> {
        self.unsaved = match &reply {
            Reply::StorageFailed(failure) => failure.ids.clone(),
            _ => Vec::new(),
        };
        frame::write_up_to(&mut self.stream, &[reply], RESPONSE_BYTES_MAX)
    }
}

/// Decodes the arguments of a named request. One that the node cannot decode is unknown to it.
fn arguments<T: Default + Serialize + DeserializeOwned>(fields: &Fields) -> Result<T, Exit> {
    fields.decode().ok_or_else(|| Reply::Named(None).into())
}

/// Encodes the result of a change to the member table, whose refusal is an answer too.
fn table_result(result: Result<impl Serialize, Error>) -> Result<Fields, Exit> {
    let result: Result<_, members::Error> = match result {
        Err(Error::Members(error)) => Err(error),
        result => Ok(result?),
    };
    Ok(Fields::of(&Some(result)))
}

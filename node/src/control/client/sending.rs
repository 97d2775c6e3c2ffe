//! Sends messages through a node, and asks for their replicas.
//!
//! The node answers each request after at most a few seconds, with what it has accepted so far. The
//! caller decides whether to keep waiting for the rest.

use std::time::Duration;

use gossip_protocol::{Confirmed, MessageId, Refused, RetainError, Topic, codec};

use super::error::Error;
use super::{Client, STEP_TIMEOUT_MIN};
use crate::confirm_request::ConfirmRequest;
use crate::control::fields::Fields;
use crate::control::wire::{
    Call, EXCERPT_BYTES_MAX, MemberWait, Reply, SEND_TEXTS, StampWait, names,
};
use crate::error::StorageFailure;
use crate::runtime::admission::SEND_TIMEOUT;
use crate::send::Retain;

/// The shortest timeout for a send. It is longer than the node itself waits for the send window and
/// the disk.
const SEND_TIMEOUT_MIN: Duration = Duration::from_secs(SEND_TIMEOUT.as_secs() + 1);
/// Copying a shorter text into its request costs less than another part of a vectored write.
const UNCOPIED_BYTES_MIN: usize = 2 << 10;
/// The most bytes of a text's length.
const LENGTH_BYTES_MAX: usize = 5;

/// The ids of the first few texts, and why the next was refused, if it was. Send the rest again if there
/// is no refusal, or it is [`Refused::Full`].
pub type Accepted = (Vec<MessageId>, Option<Refused>);

/// Why a send failed.
#[derive(Debug, thiserror::Error)]
pub enum SendError {
    /// The message was not sent. [`Refused::Full`] means that the caller stopped waiting.
    #[error(transparent)]
    Refused(#[from] Refused),
    /// The node cannot write to its data directory.
    #[error(transparent)]
    Storage(#[from] StorageFailure),
    /// The connection failed. The message may have been sent.
    #[error(transparent)]
    Control(#[from] Error),
    /// The retained message was not sent, because it has no topic or exceeds a limit.
    #[error(transparent)]
    Retain(#[from] RetainError),
}

/// What applies to all sends of a client.
#[derive(Debug, Default)]
pub(super) struct Settings {
    topic: Topic,
    retain: Option<Retain>,
    stamp_timeout: Option<Duration>,
    member_wait: Option<MemberWait>,
    pub(super) announcement: Announcement,
}

/// Whether the current connection has stated the [`MemberWait`]. That request is written just ahead
/// of another one, so that it costs no round trip.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Announcement {
    #[default]
    Due,
    Written,
    Answered,
}

impl Client {
    /// Sets the topic of all later sends.
    pub fn set_topic(&mut self, topic: Topic) {
        self.sends.topic = topic;
    }

    /// Makes all later sends set retained values. Those that [may lose](Retain::MayLose) wait for the
    /// stamp until `timeout` after the first. The caller must limit the wait of those that must win.
    pub fn set_retain(&mut self, retain: Retain, timeout: Option<Duration>) {
        self.sends.retain = Some(retain);
        self.sends.stamp_timeout = timeout;
    }

    /// Makes the node hold all later sends while fewer than `replicas` other nodes are alive. The
    /// caller must limit that wait. Given its `timeout`, the node asks it no later than that.
    pub fn set_replicas(&mut self, replicas: usize, timeout: Option<Duration>) {
        self.sends.member_wait = Some(MemberWait { replicas, timeout });
        self.sends.announcement = Announcement::Due;
    }

    /// Makes followers get the node's further messages after `id`, which it accepted before a restart.
    pub fn continue_after(&mut self, id: MessageId) -> Result<(), Error> {
        self.ask_named(names::CONTINUE_AFTER, &Some(id))
    }

    /// Returns how many other nodes are alive, if that is known to be fewer than `wanted`.
    pub fn too_few_members(&mut self, wanted: usize) -> Result<Option<usize>, Error> {
        self.ask_named(names::TOO_FEW_MEMBERS, &wanted)
    }

    /// Returns whether this connection has set a value without the cluster's highest stamp.
    pub fn was_unordered(&mut self) -> Result<bool, Error> {
        self.ask_named(names::WAS_UNORDERED, &())
    }

    /// Broadcasts any bytes as one message, and returns its id once the node has accepted it. A
    /// payload above the node's limit is refused before it is transferred.
    ///
    /// This waits for as long as senders are held for a slow peer, and while the node is taking
    /// four other large payloads. `keep_waiting` is called every one or two seconds meanwhile, and
    /// cancels the send by returning `false`.
    pub fn send(
        &mut self,
        payload: &[u8],
        relays: u8,
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<MessageId, SendError> {
        // A short text takes one round trip instead of two.
        let short = Some(payload).filter(|payload| payload.len() <= EXCERPT_BYTES_MAX);
        let Some(text) = short.and_then(|payload| str::from_utf8(payload).ok()) else {
            return self.upload(payload, relays, keep_waiting);
        };

        loop {
            match self.send_texts(&[text], relays)? {
                (ids, _) if !ids.is_empty() => return Ok(ids[0]),
                (_, Some(Refused::Full)) if keep_waiting() => {}
                (_, Some(refused)) => return Err(refused.into()),
                (_, None) => return Err(self.connection.unexpected().into()),
            }
        }
    }

    fn upload(
        &mut self,
        payload: &[u8],
        relays: u8,
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<MessageId, SendError> {
        let topic = self.sends.topic.clone();
        let call = Call::Send { bytes: payload.len() as u64, relays, topic };
        self.write_send(&call)?;

        loop {
            match self.read_reply()? {
                Reply::Wait if keep_waiting() => self.write_send(&call)?,
                Reply::Wait => return Err(Refused::Full.into()),
                Reply::Proceed => self.connection.write_payload(payload)?,
                // The node asks whether to keep waiting, and the reply is a bare `bool`.
                Reply::Held => self.connection.write(&keep_waiting())?,
                Reply::Sent(id) => return Ok(id),
                reply => return Err(self.send_error(reply)),
            }
        }
    }

    /// Broadcasts short texts in order, with at most `relays` copies of each per link.
    ///
    /// A node takes up to 16,384 texts in one call, and syncs its data directory once for them.
    /// Their ids need not be consecutive. The texts must fit
    /// [`FRAME_BYTES_MAX`](crate::control::FRAME_BYTES_MAX) together.
    pub fn send_texts(&mut self, texts: &[&str], relays: u8) -> Result<Accepted, SendError> {
        self.offer_texts(texts, relays)?;
        self.accepted_texts()
    }

    /// The first half of [`Client::send_texts`], for a caller that pipelines its requests.
    pub fn offer_texts(&mut self, texts: &[&str], relays: u8) -> Result<(), Error> {
        self.before_send()?;
        let mut buffer = Vec::new();
        self.connection.write_parts(&encode_texts(texts, relays, &self.sends.topic, &mut buffer))
    }

    /// The second half of [`Client::send_texts`].
    pub fn accepted_texts(&mut self) -> Result<Accepted, SendError> {
        match self.read_reply()? {
            Reply::SentTexts { ids, refused } => Ok((ids, refused)),
            reply => Err(self.send_error(reply)),
        }
    }

    /// Asks whether the node accepts a payload of this length, without sending one. The node counts
    /// a refusal as it would for the message.
    pub fn check_length(&mut self, bytes: u64) -> Result<(), SendError> {
        match self.exchange(&Call::Check { bytes })? {
            Reply::Proceed => Ok(()),
            reply => Err(self.send_error(reply)),
        }
    }

    /// Returns how many of `ids`, from the first on, `wanted` other nodes hold. It waits for the first
    /// for `timeout`, but at most a second.
    pub fn confirmed(
        &mut self,
        ids: &[MessageId],
        wanted: u64,
        timeout: Duration,
    ) -> Result<Confirmed, Error> {
        self.connection.raise_timeout(STEP_TIMEOUT_MIN)?;
        let request = ConfirmRequest::new(ids, wanted.try_into().unwrap_or(usize::MAX), timeout);

        let confirmed: Confirmed = self.ask_named(names::CONFIRM, &request)?;
        if confirmed.messages > ids.len() as u64 {
            return Err(self.connection.unexpected());
        }
        Ok(confirmed)
    }

    fn write_send(&mut self, call: &Call) -> Result<(), Error> {
        self.before_send()?;
        self.connection.write(call)
    }

    fn before_send(&mut self) -> Result<(), Error> {
        self.connection.raise_timeout(SEND_TIMEOUT_MIN)?;

        // The node applies this only to the next request.
        match self.sends.retain {
            Some(Retain::MustWin) => self.ask_named::<()>(names::RETAIN, &true)?,
            Some(Retain::MayLose) => {
                self.ask_named::<()>(
                    names::RETAIN,
                    &StampWait { timeout: self.sends.stamp_timeout },
                )?;
            }
            None => {}
        }
        self.before_call()
    }

    pub(super) fn announce_member_wait(&mut self) -> Result<(), Error> {
        if let (Some(wait), Announcement::Due) = (self.sends.member_wait, self.sends.announcement) {
            let name = names::AWAIT_MEMBERS.into();
            self.connection.write(&Call::Named { name, fields: Fields::of(&wait) })?;
            self.sends.announcement = Announcement::Written;
        }
        Ok(())
    }

    /// Reads the empty reply to the announcement. The send's own reply says how the wait ended.
    pub(super) fn skip_announcement_reply(&mut self) -> Result<(), Error> {
        if self.sends.announcement == Announcement::Written {
            let Reply::Named(_) = self.connection.read()? else {
                return Err(self.connection.unexpected());
            };
            self.sends.announcement = Announcement::Answered;
        }
        Ok(())
    }

    fn send_error(&mut self, reply: Reply) -> SendError {
        match reply {
            Reply::Refused(refused) => refused.into(),
            Reply::NotRetainable(error) => error.into(),
            Reply::StorageFailed(mut failure) => {
                if failure.was_relayed {
                    failure.ids = self.ask_named(names::UNSAVED, &()).unwrap_or_default();
                }
                failure.into()
            }
            _ => self.connection.unexpected().into(),
        }
    }
}

/// Returns the encoding of [`Call::SendTexts`] in parts: the long texts, and all else from `buffer`.
fn encode_texts<'a>(
    texts: &[&'a str],
    relays: u8,
    topic: &Topic,
    buffer: &'a mut Vec<u8>,
) -> Vec<&'a [u8]> {
    let is_copied = |text: &str| text.len() < UNCOPIED_BYTES_MIN;
    let copied_bytes: usize = texts.iter().filter(|it| is_copied(it)).map(|it| it.len()).sum();
    let tail = codec::encode(&(relays, topic));
    buffer.reserve(copied_bytes + (texts.len() + 2) * LENGTH_BYTES_MAX + tail.len());

    // Each long text, with its place in the buffer.
    let mut long = Vec::new();
    codec::encode_into(&(SEND_TEXTS, texts.len()), buffer);
    for text in texts {
        if is_copied(text) {
            codec::encode_into(text, buffer);
        } else {
            codec::encode_into(&text.len(), buffer);
            long.push((buffer.len(), text.as_bytes()));
        }
    }
    buffer.extend(tail);

    let mut parts = Vec::with_capacity(2 * long.len() + 1);
    let mut start = 0;
    for (at, text) in long {
        parts.extend([&buffer[start..at], text]);
        start = at;
    }
    parts.push(&buffer[start..]);
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_encode_like_the_call() {
        let long = UNCOPIED_BYTES_MIN;
        for lengths in [&[][..], &[0, 1, 251], &[long], &[long, long + 1, long - 1, 3, 1 << 16]] {
            let text = |(length, letter): (&usize, char)| letter.to_string().repeat(*length);
            let texts = Vec::from_iter(lengths.iter().zip('a'..).map(text));
            let borrowed = Vec::from_iter(texts.iter().map(String::as_str));
            let topic = "fruit".parse().unwrap();

            let encoded = encode_texts(&borrowed, 3, &topic, &mut Vec::new()).concat();
            assert!(encoded == codec::encode(&Call::SendTexts { texts, relays: 3, topic }));
        }
    }
}

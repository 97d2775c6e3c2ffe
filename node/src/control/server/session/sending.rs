//! Turns a connection's sends into [polled](Timeout::Polled) requests, and their results into replies.

use std::io::Read;
use std::iter;
use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::{Monotonic, Refused, Topic, codec};

use super::{Exit, Session};
use crate::control::channel::Channel;
use crate::control::fields::Fields;
use crate::control::frame;
use crate::control::server::permits::Permit;
use crate::control::server::{IDLE_TIMEOUT, PERMIT_TIMEOUT, Port};
use crate::control::wire::{Call, EXCERPT_BYTES_MAX, MemberWait, Reply, StampWait, names};
use crate::error::Error;
use crate::listener::timed;
use crate::payloads::Payloads;
use crate::runtime::clock;
use crate::send::{Retain, SendRequest, Sent, Timeout};

/// The state of a connection that sets retained values.
#[derive(Default)]
pub(super) struct Retaining {
    /// Applies only to the next request.
    pub(super) next: Option<Retain>,
    /// For how long after `first_sent_at` values wait for the stamp.
    timeout: Option<Duration>,
    first_sent_at: Option<Monotonic>,
    pub(super) was_unordered: bool,
}

impl Retaining {
    /// Notes the arguments of a [`RETAIN`](crate::control::wire::names::RETAIN) request.
    pub(super) fn announce(&mut self, fields: &Fields) {
        let must_win = fields.decode() == Some(true);
        self.next = Some(if must_win { Retain::MustWin } else { Retain::MayLose });
        self.timeout = fields.decode::<StampWait>().unwrap_or_default().timeout;
    }

    fn time_left(&mut self) -> Option<Duration> {
        let timeout = self.timeout?;
        let now = clock::monotonic();
        Some(timeout.saturating_sub(now.since(*self.first_sent_at.get_or_insert(now))))
    }
}

/// A payload from a client, with its permit if it is large.
struct Upload {
    payload: Vec<u8>,
    _permit: Option<Permit>,
}

impl AsRef<[u8]> for Upload {
    fn as_ref(&self) -> &[u8] {
        &self.payload
    }
}

/// A [`Call::SendTexts`] whose texts are still in its frame.
pub(super) struct Texts {
    payloads: Payloads,
    relays: u8,
    topic: Topic,
}

impl Texts {
    /// Decodes the first `length` bytes of `buffer`.
    pub(super) fn decode(buffer: &Arc<Vec<u8>>, length: usize) -> Option<Self> {
        let decoded = codec::decode_prefix::<(u32, Vec<&str>, u8, Topic)>(&buffer[..length]);
        let ((_, texts, relays, topic), _) = decoded.ok().filter(|(_, used)| *used == length)?;

        let range = |text: &str| {
            let start = text.as_ptr().addr() - buffer.as_ptr().addr();
            start..start + text.len()
        };
        let ranges = texts.into_iter().map(range).collect();
        Some(Self { payloads: Payloads::slices(Arc::clone(buffer) as _, ranges), relays, topic })
    }
}

impl Session<'_> {
    /// Begins a send, whose payloads are still to come.
    pub(super) fn request(
        &mut self,
        topic: Topic,
        relays: u8,
        retain: Option<Retain>,
    ) -> SendRequest<()> {
        if self.exit_guard.is_none() {
            self.exit_guard = self.port.exit_guard.upgrade();
        }
        let MemberWait { replicas, timeout: visit_max } = self.member_wait;
        let timeout = Timeout::Polled { stamp_left: self.retaining.time_left(), visit_max };
        SendRequest { relays, retain, replicas, timeout, ..SendRequest::new(topic, ()) }
    }

    pub(super) fn send_texts(&mut self, texts: Texts) -> Result<Reply, Exit> {
        let retain = self.retaining.next.take();
        let request = self.request(texts.topic, texts.relays, retain);

        let mut ids = Vec::new();
        if self.access.revoked_for().is_some() {
            return Ok(Reply::SentTexts { ids, refused: Some(Refused::Leaving) });
        }

        let sent = self.port.node.submit(request.with([texts.payloads]), None, Some(&mut ids));

        let refused = self.refusal(sent)?;
        Ok(Reply::SentTexts { ids, refused })
    }

    /// Reads a payload and sends it. Returns the last reply of the exchange.
    pub(super) fn send_upload(
        &mut self,
        bytes: u64,
        request: &SendRequest<()>,
    ) -> Result<Reply, Exit> {
        let port = self.port;
        check_length(port, bytes)?;

        let mut upload = None;
        loop {
            if self.access.revoked_for().is_some() {
                return Ok(Reply::Refused(Refused::Leaving));
            }

            // A retained value holds no permit while it waits for the stamp.
            let read = || read_upload(&mut self.stream, port, bytes as usize);
            let payloads = iter::once_with(|| upload.get_or_insert_with(read).clone().ok());
            let sent = port.node.submit(request.clone().with(payloads.flatten()), None, None);
            if let Some(Err(exit)) = upload {
                return Err(exit);
            }

            match (sent.ends, self.refusal(sent)?) {
                (Some((id, _)), _) => return Ok(Reply::Sent(id)),
                (_, Some(refused)) if refused != Refused::Full => {
                    return Ok(Reply::Refused(refused));
                }
                _ if upload.is_none() => return Ok(Reply::Wait),
                _ => frame::write(&mut self.stream, &Reply::Held)?,
            }

            // Retry only if the client confirms, so that an interrupted client's message is not sent
            // much later.
            if !frame::read::<bool>(&mut self.stream)? {
                return Ok(Reply::Refused(Refused::Full));
            }
        }
    }

    /// Returns why a send ended early, as far as the replies for accepted messages can say that.
    /// [`Refused::Full`] tells the client to ask again.
    fn refusal(&mut self, sent: Sent) -> Result<Option<Refused>, Exit> {
        if sent.is_unordered && !std::mem::replace(&mut self.retaining.was_unordered, true) {
            tracing::warn!("{}", crate::send::UNORDERED_WRITE);
        }
        match sent.error {
            None => Ok(None),
            Some(Error::Refused(refused)) => Ok(Some(refused)),
            Some(Error::NotCaughtUp) => Ok(Some(Refused::Full)),
            // The client can send them again, to the node's next run.
            Some(Error::Stopped) if !sent.is_uncertain => Ok(Some(Refused::Leaving)),
            // The client offers the rest again, and gets this error then.
            Some(Error::Retain(_)) if sent.count > 0 => Ok(None),
            Some(Error::Retain(error)) => Err(Reply::NotRetainable(error).into()),
            Some(Error::Storage(failure)) => Err(Reply::StorageFailed(failure).into()),
            Some(error) => Err(error.into()),
        }
    }
}

/// Whether `call` is a step of a send, or asks about the outcome of one.
pub(super) fn is_of_sender(call: &Call) -> bool {
    match call {
        Call::SendTexts { .. } | Call::Send { .. } => true,
        Call::Named { name, .. } => {
            let before = [names::RETAIN, names::AWAIT_MEMBERS, names::CONTINUE_AFTER];
            let after = [names::CONFIRM, names::UNSAVED, names::WAS_UNORDERED];
            before.contains(&&**name) || after.contains(&&**name)
        }
        _ => false,
    }
}

/// Fails if the node accepts no payload of this length.
pub(super) fn check_length(port: &Port, bytes: u64) -> Result<(), Exit> {
    let bytes = bytes.try_into().unwrap_or(usize::MAX);
    let bytes_max = port.message_bytes_max;
    if bytes <= bytes_max {
        return Ok(());
    }

    // The node counts the refusal of this dummy. It is never read, so its zeroed pages use no memory.
    port.node.count(move |node, now| drop(node.send_anyway(now, &vec![0; bytes_max + 1], 1)));
    Err(Reply::Refused(Refused::TooLong { bytes, bytes_max }).into())
}

fn read_upload(stream: &mut Channel, port: &Port, bytes: usize) -> Result<Payloads, Exit> {
    let take_permit = || port.uploads.take(PERMIT_TIMEOUT).ok_or_else(|| Exit::from(Reply::Wait));
    let permit = (bytes > EXCERPT_BYTES_MAX).then(take_permit).transpose()?;

    frame::write(stream, &Reply::Proceed)?;
    let mut payload = vec![0; bytes];
    timed(stream, IDLE_TIMEOUT).read_exact(&mut payload)?;
    Ok(Payloads::one(Upload { payload, _permit: permit }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode(frame: &[u8]) -> Option<Texts> {
        // What follows is left over from a longer frame.
        Texts::decode(&Arc::new([frame, b"earlier"].concat()), frame.len())
    }

    #[test]
    fn texts_decode_like_the_call() {
        // More than one part of other requests has.
        let texts = Vec::from_iter((0..5_000).map(|number| "ü".repeat(number % 200)));
        let topic: Topic = "fruit".parse().unwrap();
        let call = Call::SendTexts { texts: texts.clone(), relays: 3, topic: topic.clone() };

        let decoded = decode(&codec::encode(&call)).unwrap();
        assert!(decoded.payloads.iter().eq(texts.iter().map(String::as_bytes)));
        assert_eq!((decoded.relays, decoded.topic), (3, topic));
    }

    #[test]
    fn rejects_what_the_call_rejects() {
        let call =
            Call::SendTexts { texts: vec!["pear".into()], relays: 1, topic: Topic::default() };
        let frame = codec::encode(&call);
        let mut not_text = frame.clone();
        not_text[4] = 0xff;

        for invalid in [&not_text[..], &frame[..frame.len() - 1], &[&frame[..], &[0]].concat()] {
            assert!(codec::decode::<Call>(invalid).is_err() && decode(invalid).is_none());
        }
    }
}

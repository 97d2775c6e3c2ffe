//! The queue of messages waiting for the send window.
//!
//! A node that accepted more than the network can carry would eventually lose messages. The *send
//! window* is how many more messages the node may accept now. It closes while too many are
//! unacknowledged, and opens as neighbours acknowledge them.
//!
//! A client's request is a [`Submission`] of one or more messages. Requests are *admitted*, that
//! is, passed to the node, in FIFO order as the window opens, except that short messages do not
//! wait for large ones. A request that exceeds the window goes to the back of the queue with its
//! remaining messages. A client gets its reply only after admission, which slows the client down to
//! the rate of the network.
//!
//! Senders are *held* while the node is under back-pressure from a slow peer, would evict a message
//! that only it has, or is too far behind its commit interval.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crossbeam_channel::Sender;
use gossip_protocol::{Limits, MessageId, Monotonic, Node, Now, Refused, RetainError, Topic};

#[cfg(any(test, feature = "control"))]
use crate::control::SHORT_BYTES_MAX;
use crate::control::StorageFailure;
use crate::requester::Requester;

/// After a request has waited this long, one of its messages is accepted even if the window is
/// closed, so that a nearly stalled network is slow rather than failing. See [`WaitPolicy`] for the
/// exceptions.
pub(crate) const ADMISSION_TIMEOUT: Duration = Duration::from_secs(2);
/// How long accepted messages wait for the disk. Their sender then gets an error with their ids.
pub(crate) const SAVE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a sender waits for the loop's reply: both timeouts above, and a margin.
pub(crate) const SEND_TIMEOUT: Duration =
    Duration::from_secs(ADMISSION_TIMEOUT.as_secs() + SAVE_TIMEOUT.as_secs() + 1);
/// The most messages taken from one request; the client resends the rest. This bounds the queue and
/// keeps the reply within one frame.
pub(crate) const TEXTS_MAX: usize = 16_384;
/// A node whose sends do not wait for a disk takes at most 1/16 of its retention limits from one request, so that a
/// request does not evict its own messages before the client can ask for their replicas.
pub(super) const RETENTION_DIVISOR: usize = 16;
/// About how many bytes a stored message needs beside its payload.
pub(super) const RECORD_BYTES: usize = 320;
/// The copies of a handle's message that a node may send per link. One is enough for delivery.
pub(crate) const RELAYS: u8 = 1;
/// A partly accepted request stays queued for this long, so that several send windows of messages
/// share one reply and, with storage, one sync.
const LINGER_TIME: Duration = Duration::from_millis(100);

/// The reply to a request: the ids of the accepted messages, and why the next message was refused,
/// if it was. It is an error if the data directory cannot be written.
pub(crate) type Admitted = Result<(Vec<MessageId>, Option<Refused>), StorageFailure>;

/// What happens to a request while the window stays closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WaitPolicy {
    /// For clients of release 0.1.0 (577b404), which treat a refusal as a failure. One message is
    /// accepted after [`ADMISSION_TIMEOUT`]. A short message is accepted even while senders are
    /// held. A large one is not, because a few large messages would evict what the slow peer still
    /// needs. Its request gets a reply with no ids and no refusal.
    #[cfg(any(test, feature = "control"))]
    OldClient,
    /// One message is accepted after [`ADMISSION_TIMEOUT`], unless senders are held. In that case
    /// the request is refused with [`Refused::Full`], and the client retries.
    RefuseIfHeld,
    /// The request is refused with [`Refused::Full`] after this time.
    Timeout(Duration),
}

/// The messages of one request.
pub(crate) struct Submission {
    pub(crate) payloads: VecDeque<Vec<u8>>,
    /// A single payload, used instead of `payloads`. It is shared so that the caller can retry.
    pub(crate) shared: Option<Arc<dyn AsRef<[u8]> + Send + Sync>>,
    pub(crate) topic: Topic,
    /// The maximum copies of each message that a node may send per link.
    pub(crate) relays: u8,
    pub(crate) policy: WaitPolicy,
    /// Present if the messages are sent as retained values. The channel carries the errors that
    /// [`Refused`] has no variant for.
    pub(crate) retain: Option<Sender<RetainError>>,
    /// Set when the loop takes the request. Until then, none of its messages can be accepted.
    pub(crate) is_taken: Arc<AtomicBool>,
    /// If this client may have left when its turn comes, the request gets [`Refused::Full`]. Only
    /// the loop can check that without a race against the client's next request.
    pub(crate) requester: Option<Arc<dyn Requester>>,
}

impl Submission {
    pub(crate) fn new(
        payloads: impl IntoIterator<Item = impl Into<Vec<u8>>>,
        topic: Topic,
        relays: u8,
        policy: WaitPolicy,
    ) -> Self {
        let payloads = payloads.into_iter().take(TEXTS_MAX).map(Into::into).collect();
        Self {
            payloads,
            shared: None,
            topic,
            relays,
            policy,
            retain: None,
            is_taken: Arc::default(),
            requester: None,
        }
    }

    /// Returns the next payload to submit, or `None` if all have been accepted.
    fn first(&self) -> Option<&[u8]> {
        let shared = self.shared.as_deref().map(|shared| shared.as_ref());
        self.payloads.front().map(Vec::as_slice).or(shared)
    }
}

/// A request in the queue.
struct QueuedRequest {
    submission: Submission,
    reply: Sender<Admitted>,
    /// The messages accepted so far.
    ids: Vec<MessageId>,
    /// When the request stops waiting for the send window.
    until: Monotonic,
    /// Whether the statistics have already counted this request as delayed.
    is_counted_as_delayed: bool,
    /// Whether it has stayed in the queue for a turn of the loop.
    has_waited: bool,
}

impl QueuedRequest {
    /// Submits up to `count` messages as the send window allows, and at least one. Returns any
    /// refusal.
    fn accept(&mut self, now: Now, node: &mut Node, count: usize) -> Option<Refused> {
        let requester = self.submission.requester.as_ref();
        if requester.is_some_and(|client| client.may_have_left(self.has_waited)) {
            return Some(Refused::Full);
        }

        let mut is_first_iteration = true;
        let end = self.ids.len() + count;
        while let Some(payload) = self.submission.first().filter(|_| self.ids.len() < end) {
            let Submission { payloads, topic, relays, retain, .. } = &self.submission;
            let is_first = std::mem::take(&mut is_first_iteration);

            // On success, `sent` is the first id and the number of messages accepted.
            let sent = if let Some(errors) = retain {
                if !is_first && node.send_window_for(now, payload.len()) == 0 {
                    return None;
                }
                match node.send_retained(now, topic, payload, *relays) {
                    Ok(id) => Ok((id, 1)),
                    Err(RetainError::Refused(refused)) => Err(refused),
                    Err(error) => {
                        // The client may have hung up.
                        let _ = errors.try_send(error);
                        // This refusal only ends the request. `Caller::admit_as` replaces it
                        // when it finds the error.
                        return Some(Refused::Full);
                    }
                }
            } else if is_first {
                // The first message bypasses the send window.
                node.send_anyway_on(now, topic, payload, *relays).map(|id| (id, 1))
            } else {
                // Offer the following payloads too, so that the node can accept several at once.
                let (contiguous, _) = payloads.as_slices();
                let more = contiguous
                    .get(1..contiguous.len().min(end - self.ids.len()))
                    .unwrap_or_default();
                node.send_run(now, topic, (payload, more), *relays)
            };
            let (first, count) = match sent {
                Ok(run) => run,
                // The window has closed. That does not count as a refusal, because the rest can be
                // sent later.
                Err(Refused::Full) => return None,
                Err(why) => return Some(why),
            };

            let sequences = (0..count as u64).map(|n| first.sequence + n);
            self.ids.extend(sequences.map(|sequence| MessageId { sequence, ..first }));
            self.submission.payloads.drain(..count.min(self.submission.payloads.len()));
            self.submission.shared = None;
        }
        None
    }

    /// Applies the [`WaitPolicy`] after a timeout with the window closed. Returns any refusal.
    fn expire(&mut self, now: Now, node: &mut Node) -> Option<Refused> {
        match self.submission.policy {
            // The request has made progress, so the client can resend the rest.
            _ if !self.ids.is_empty() => None,
            WaitPolicy::Timeout(_) => Some(Refused::Full),
            _ if !node.transport_status().senders_held => self.accept(now, node, 1),
            WaitPolicy::RefuseIfHeld => Some(Refused::Full),
            #[cfg(any(test, feature = "control"))]
            WaitPolicy::OldClient => {
                let is_large =
                    self.submission.first().is_some_and(|payload| payload.len() > SHORT_BYTES_MAX);
                if is_large { None } else { self.accept(now, node, 1) }
            }
        }
    }

    /// Counts this request as delayed in the node's statistics, at most once.
    fn count_delay(&mut self, node: &mut Node) {
        if !self.is_counted_as_delayed {
            self.is_counted_as_delayed = true;
            node.count_held_up();
        }
    }

    fn has_timed_out(&self, now: Now) -> bool {
        self.until <= now.monotonic
    }
}

/// What becomes of a request after its turn.
enum Turn {
    /// It keeps its place, and waits for the send window.
    Waits,
    /// It was partly accepted, and stays queued with its remaining messages; see [`LINGER_TIME`].
    Lingers,
    /// It gets its reply, with the reason why its next message was refused, if it was.
    Done(Option<Refused>),
}

/// The waiting requests, and the replies to those that are done.
pub(super) struct Admission {
    /// The most messages and bytes taken from one request; see [`RETENTION_DIVISOR`].
    messages_max: usize,
    bytes_max: usize,
    waiting: VecDeque<QueuedRequest>,
    /// The replies that the loop has yet to send, each with its channel.
    pub(super) done: Vec<(Sender<Admitted>, Admitted)>,
    /// Whether the node has a data directory and no commit interval.
    pub(super) waits_for_disk: bool,
    /// The data directory's error. While it is set, all requests fail.
    pub(super) storage_error: Option<String>,
    /// Whether the shutdown has begun. All requests are then refused.
    pub(super) is_leaving: bool,
    /// Whether a request or the send queue waits for the window in this turn of the loop.
    pub(super) is_blocked: bool,
    /// How many messages of the send queue may go ahead of the requests: one for each that those
    /// have sent, up to a quarter of the window.
    pub(super) queue_credit: usize,
}

impl std::fmt::Debug for Admission {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Admission").field("waiting", &self.waiting.len()).finish_non_exhaustive()
    }
}

impl Admission {
    pub(super) fn new(limits: &Limits) -> Self {
        Self {
            messages_max: limits.messages_max / RETENTION_DIVISOR,
            bytes_max: limits.retained_bytes_max / RETENTION_DIVISOR,
            waiting: VecDeque::new(),
            done: Vec::new(),
            waits_for_disk: false,
            storage_error: None,
            is_leaving: false,
            is_blocked: false,
            queue_credit: 0,
        }
    }

    /// Enqueues a request, truncated to the most messages that can be accepted.
    pub(super) fn put(
        &mut self,
        now: Monotonic,
        mut submission: Submission,
        reply: Sender<Admitted>,
    ) {
        submission.is_taken.store(true, Ordering::SeqCst);

        if !self.waits_for_disk {
            let mut bytes = 0;
            let fitting =
                submission.payloads.iter().take(self.messages_max).take_while(|payload| {
                    bytes += RECORD_BYTES + payload.len();
                    bytes <= self.bytes_max
                });
            submission.payloads.truncate(fitting.count().max(1));
            submission.payloads.shrink_to_fit();
        }

        let until = match submission.policy {
            WaitPolicy::Timeout(timeout) => now + timeout,
            _ => now + ADMISSION_TIMEOUT,
        };
        self.waiting.push_back(QueuedRequest {
            submission,
            reply,
            ids: Vec::new(),
            until,
            is_counted_as_delayed: false,
            has_waited: false,
        });
    }

    /// When the next request times out.
    pub(super) fn deadline(&self) -> Option<Monotonic> {
        self.waiting.iter().map(|request| request.until).min()
    }

    /// Admits as many requests as the send window allows, and moves their replies to `done`.
    pub(super) fn admit_waiting(&mut self, now: Now, node: &mut Node) {
        self.is_blocked = false;

        let mut index = 0;
        while index < self.waiting.len() {
            match self.take_turn(now, node, index) {
                Turn::Waits => index += 1,
                // Let the other requests go first, so that a stream does not delay them.
                Turn::Lingers => self.waiting.make_contiguous()[index..].rotate_left(1),
                Turn::Done(refused) => self.finish(index, refused),
            }
        }

        for request in &mut self.waiting {
            request.has_waited = true;
        }
    }

    /// Admits the request at `index`, unless it has to fail or wait.
    fn take_turn(&mut self, now: Now, node: &mut Node, index: usize) -> Turn {
        if self.is_leaving || node.is_leaving() {
            return Turn::Done(Some(Refused::Leaving));
        }
        if self.storage_error.is_some() {
            // `finish` puts the error in the reply.
            return Turn::Done(None);
        }

        // Once a request has to wait, all later ones wait too, except those that have timed out.
        let request = &mut self.waiting[index];
        let may_wait = !request.has_timed_out(now);
        if self.is_blocked && may_wait {
            return Turn::Waits;
        }

        // Wait until the whole request fits or a quarter of the window is free, because fewer,
        // larger replies are cheaper.
        let next_bytes = request.submission.first().map_or(0, <[u8]>::len);
        let window = node.send_window_for(now, next_bytes);
        let needed = request.submission.payloads.len().min(node.send_window_size() / 4).max(1);
        if window < needed && may_wait {
            request.count_delay(node);
            // Later requests may overtake only if this message waits because of its size: the
            // window is closed for it, but open for a message of one byte.
            let may_overtake = window == 0 && node.send_window_for(now, 1) > 0;
            self.is_blocked = !may_overtake;
            return Turn::Waits;
        }

        self.admit(now, node, index, window)
    }

    /// Passes up to `window` messages of the request at `index` to the node. If the window is
    /// closed, the request's [`WaitPolicy`] decides.
    fn admit(&mut self, now: Now, node: &mut Node, index: usize, window: usize) -> Turn {
        let request = &mut self.waiting[index];
        debug_assert!(window > 0 || request.has_timed_out(now), "the request should still wait");

        let accepted_before = request.ids.len();
        let refused = match window {
            0 => request.expire(now, node),
            _ => request.accept(now, node, window),
        };
        let credit = self.queue_credit + request.ids.len() - accepted_before;
        self.queue_credit = credit.min(node.send_window_size().div_ceil(4));

        // If all links are slow, the window stays open for thousands of messages, and such a burst
        // would only fill their queues. Reply instead, unless that costs a sync.
        let Some(next) = request.submission.first() else { return Turn::Done(refused) };
        let lingers = self.waits_for_disk || node.send_window_for(now, next.len()) == 0;
        if !lingers || refused.is_some() || request.has_timed_out(now) {
            return Turn::Done(refused);
        }

        if accepted_before == 0 {
            request.until = request.until.min(now.monotonic + LINGER_TIME);
        }
        Turn::Lingers
    }

    /// Removes the request at `index`, and adds its reply to `done`.
    fn finish(&mut self, index: usize, refused: Option<Refused>) {
        let Some(QueuedRequest { reply, ids, .. }) = self.waiting.remove(index) else { return };
        let admitted = match &self.storage_error {
            Some(reason) => Err(StorageFailure::new(reason.clone(), ids)),
            None => Ok((ids, refused)),
        };
        self.done.push((reply, admitted));
    }
}

#[cfg(test)]
mod tests {
    use crossbeam_channel::{Receiver, bounded};
    use gossip_protocol::{Config, Key, NodeId, Outputs, PeerAddr, Refused, Wall};

    use super::*;

    fn at(millis: u64) -> Now {
        Now { monotonic: Monotonic(millis * 1_000_000), wall: Wall(millis * 1_000_000) }
    }

    /// A node with a send window of four messages, whose neighbour never acknowledges.
    fn node() -> Node {
        linked_nodes(|_| {}).0
    }

    /// The queue for `node`. It takes four messages from a request.
    fn admission() -> Admission {
        Admission { messages_max: 4, ..Admission::new(&Limits::default()) }
    }

    /// Like `node`, with further limits changed, and with the neighbour.
    fn linked_nodes(change: impl FnOnce(&mut Limits)) -> (Node, Node) {
        let mut config =
            Config::new(NodeId(1), gossip_protocol::testing::start(1), Key([1; 32]), 1);
        config.limits_mut().in_flight_max = 4;
        // A slow link's send window is a sixteenth of this limit.
        config.limits_mut().messages_max = 64;
        change(config.limits_mut());
        let addr = ([127, 0, 0, 1], 7002).into();
        config.neighbours = vec![PeerAddr { node: NodeId(2), addr }];
        let mut node = Node::new(&config, at(0));
        let mut config =
            Config::new(NodeId(2), gossip_protocol::testing::start(1), Key([1; 32]), 2);
        let addr = ([127, 0, 0, 1], 7001).into();
        config.neighbours = vec![PeerAddr { node: NodeId(1), addr }];
        let mut neighbour = Node::new(&config, at(0));
        exchange(&mut node, &mut neighbour);
        (node, neighbour)
    }

    /// Passes datagrams both ways, which establishes the link and acknowledges messages.
    fn exchange(node: &mut Node, neighbour: &mut Node) {
        let mut out = Outputs::default();
        let mut pass = |from: &mut Node, port: u16, to: &mut Node| {
            from.tick(at(0));
            from.flush(&mut out);
            for (_, bytes) in out.datagrams() {
                to.receive(at(0), ([127, 0, 0, 1], port).into(), bytes);
            }
            out.clear();
        };
        // Four round trips are enough for the handshake.
        for _ in 0..4 {
            pass(neighbour, 7002, node);
            pass(node, 7001, neighbour);
        }
        assert_eq!(node.peers()[0].state, gossip_protocol::PeerState::Alive);
    }

    /// Queues a request, and returns the channel of its reply.
    fn put(
        admission: &mut Admission,
        texts: &[&str],
        policy: WaitPolicy,
        now: Now,
    ) -> Receiver<Admitted> {
        let (reply, answer) = bounded(1);
        let texts = Submission::new(texts.iter().copied(), Topic::default(), 1, policy);
        admission.put(now.monotonic, texts, reply);
        answer
    }

    /// Like `put`, for `count` short texts from an old client.
    fn put_short(admission: &mut Admission, count: usize, now: Now) -> Receiver<Admitted> {
        put(admission, &vec!["banana"; count], WaitPolicy::OldClient, now)
    }

    fn admit_and_reply(admission: &mut Admission, node: &mut Node, now: Now) {
        admission.admit_waiting(now, node);
        for (reply, admitted) in admission.done.drain(..) {
            // The client may have hung up.
            let _ = reply.try_send(admitted);
        }
    }

    /// How many messages were accepted, or `None` if there is no reply yet. Panics on a refusal.
    fn accepted(answer: &Receiver<Admitted>) -> Option<usize> {
        match answer.try_recv() {
            Ok(Ok((ids, None))) => Some(ids.len()),
            Ok(other) => panic!("{other:?}"),
            Err(_) => None,
        }
    }

    /// The first request fills the window and the second waits. Two later requests with timeouts of
    /// 0 and 50 ms are refused on time, although they are not at the front of the queue.
    #[test]
    fn timeout_applies_behind_other_requests() {
        let (mut node, mut admission) = (node(), admission());
        drop(put_short(&mut admission, 4, at(1)));
        let no_timeout = put_short(&mut admission, 1, at(1));
        let [at_once, timed] = [0, 50].map(|millis| {
            let policy = WaitPolicy::Timeout(Duration::from_millis(millis));
            put(&mut admission, &["pear"], policy, at(1))
        });
        let full = Ok(Ok((Vec::new(), Some(Refused::Full))));
        admit_and_reply(&mut admission, &mut node, at(1));
        assert_eq!((at_once.try_recv(), accepted(&timed)), (full.clone(), None));
        assert_eq!(admission.deadline(), Some(at(51).monotonic));
        admit_and_reply(&mut admission, &mut node, at(51));
        assert_eq!((timed.try_recv(), accepted(&no_timeout)), (full, None));
        assert_eq!(node.status().counters.accepted, 4);
    }

    #[test]
    fn send_queue_and_requests_take_turns() {
        let (mut node, mut neighbour) = linked_nodes(|_| {});
        let mut admission = admission();
        let mut queue = super::super::send_queue::SendQueue::new(&Limits::default());
        let topic: Topic = "queued".parse().unwrap();
        for _ in 0..100 {
            drop(put_short(&mut admission, 4, at(0)));
            queue.push(&topic, b"pear").unwrap();
        }

        for _ in 0..10 {
            queue.take_turn(at(0), &mut node, &mut admission);
            admission.admit_waiting(at(0), &mut node);
            queue.serve(at(0), &mut node, &mut admission);
            exchange(&mut node, &mut neighbour);
        }

        let accepted = node.status().counters.accepted;
        let ids = (1..=accepted).flat_map(|sequence| node.numbered(NodeId(1), sequence));
        let queued = ids.filter(|id| node.topic(*id).as_ref() == Some(&topic)).count() as u64;
        assert!(queued >= 9 && queued <= accepted / 2, "{queued} of {accepted}");
    }

    #[test]
    fn request_is_dropped_if_its_client_leaves_while_it_waits() {
        struct Gone;
        impl Requester for Gone {
            fn has_left(&self) -> bool {
                true
            }

            fn may_have_left(&self, has_waited: bool) -> bool {
                has_waited
            }
        }
        let (mut node, mut neighbour) = linked_nodes(|_| {});
        let mut admission = admission();
        let (reply, answers) = bounded(5);
        for _ in 0..5 {
            let mut submission =
                Submission::new(["pear"], Topic::default(), 1, WaitPolicy::RefuseIfHeld);
            submission.requester = Some(Arc::new(Gone));
            admission.put(at(0).monotonic, submission, reply.clone());
        }
        admit_and_reply(&mut admission, &mut node, at(0));
        exchange(&mut node, &mut neighbour);
        admit_and_reply(&mut admission, &mut node, at(0));
        assert_eq!(answers.try_iter().last(), Some(Ok((Vec::new(), Some(Refused::Full)))));
        assert_eq!(node.status().counters.accepted, 4);
    }

    /// Only 4 of 10 messages fit the window. The reply waits for `LINGER_TIME`, in case the window
    /// opens again.
    #[test]
    fn request_waits_for_more_windows() {
        let (mut node, mut admission) = (node(), Admission::new(&Limits::default()));
        let answer = put_short(&mut admission, 10, at(1));
        admit_and_reply(&mut admission, &mut node, at(1));
        assert_eq!(accepted(&answer), None);
        admit_and_reply(&mut admission, &mut node, at(101));
        assert_eq!(accepted(&answer), Some(4));
    }

    /// Ten messages need three windows of four. A later request gets into the second.
    #[test]
    fn long_request_takes_turns_with_others() {
        let (mut node, mut neighbour) = linked_nodes(|_| {});
        let mut admission = Admission::new(&Limits::default());
        let long = put_short(&mut admission, 10, at(0));
        let short = put_short(&mut admission, 1, at(0));
        let mut next_window = || {
            admit_and_reply(&mut admission, &mut node, at(0));
            exchange(&mut node, &mut neighbour);
            (accepted(&long), accepted(&short))
        };
        assert_eq!(next_window(), (None, None));
        assert_eq!(next_window(), (None, Some(1)));
        assert_eq!(next_window(), (Some(10), None));
    }

    /// Without neighbours, the window never closes.
    #[test]
    fn open_window_limits_a_burst_unless_durable() {
        let config = Config::new(NodeId(1), gossip_protocol::testing::start(1), Key([1; 32]), 1);
        for waits_for_disk in [false, true] {
            let mut node = Node::new(&config, at(0));
            let mut admission = Admission { waits_for_disk, ..Admission::new(&config.limits) };
            let expected = if waits_for_disk { 1_000 } else { node.send_window(at(1)) };
            let answer = put_short(&mut admission, 1_000, at(1));
            admit_and_reply(&mut admission, &mut node, at(1));
            assert_eq!(accepted(&answer), Some(expected));
        }
    }

    #[test]
    fn leaving_returns_the_ids_accepted_so_far() {
        let (mut node, mut admission) = (node(), Admission::new(&Limits::default()));
        let answer = put_short(&mut admission, 10, at(1));
        admit_and_reply(&mut admission, &mut node, at(1));
        node.leave(at(2));
        admit_and_reply(&mut admission, &mut node, at(2));
        let (ids, refused) = answer.try_recv().unwrap().unwrap();
        assert_eq!((ids.len(), refused), (4, Some(Refused::Leaving)));
    }

    #[test]
    fn nothing_is_accepted_while_the_disk_fails() {
        let storage_error = Some("full".to_owned());
        let (mut node, mut admission) = (node(), Admission { storage_error, ..admission() });
        let answer = put_short(&mut admission, 1, at(1));
        admit_and_reply(&mut admission, &mut node, at(1));
        assert!(answer.try_recv().unwrap().is_err_and(|failure| !failure.was_relayed));
        assert_eq!(node.status().counters.accepted, 0);
    }

    /// The first request fills the window. The second waits until `ADMISSION_TIMEOUT`, and counts
    /// as one delayed request however often admission is attempted.
    #[test]
    fn excess_messages_wait_and_are_counted_once() {
        let (mut node, mut admission) = (node(), admission());
        let first = put_short(&mut admission, 10, at(1));
        let second = put_short(&mut admission, 1, at(1));
        admit_and_reply(&mut admission, &mut node, at(1));
        assert_eq!((accepted(&first), accepted(&second)), (Some(4), None));
        admit_and_reply(&mut admission, &mut node, at(2));
        assert_eq!(accepted(&second), None);
        assert_eq!(node.status().counters.limit_in_flight_held_up, 1);
        assert_eq!(admission.deadline(), Some(at(2_001).monotonic));
    }

    #[test]
    fn accepts_one_message_after_the_timeout() {
        let (mut node, mut admission) = (node(), admission());
        let first = put_short(&mut admission, 4, at(1));
        let second = put_short(&mut admission, 3, at(1));
        admit_and_reply(&mut admission, &mut node, at(1));
        assert_eq!((accepted(&first), accepted(&second)), (Some(4), None));
        admit_and_reply(&mut admission, &mut node, at(2_001));
        assert_eq!(accepted(&second), Some(1));
        assert_eq!(admission.deadline(), None);
    }

    /// Three requests time out while senders are held. The current client is refused. Of the old
    /// clients, the one with a large text gets an empty reply, and the other has one text accepted.
    #[test]
    fn back_pressure_admits_only_short_texts_of_old_clients() {
        let (mut node, mut admission) = (node(), admission());
        // Twenty unacknowledged messages are enough to make the neighbour a slow peer.
        for _ in 0..20 {
            node.send_anyway(at(1), b"apple", 1).unwrap();
        }
        let refusable = put(&mut admission, &["banana"], WaitPolicy::RefuseIfHeld, at(1));
        let text = "x".repeat(SHORT_BYTES_MAX + 1);
        let large = put(&mut admission, &[&text], WaitPolicy::OldClient, at(1));
        let short = put_short(&mut admission, 2, at(1));
        admit_and_reply(&mut admission, &mut node, at(2_001));
        let full = Ok((Vec::new(), Some(Refused::Full)));
        assert_eq!(refusable.try_recv().unwrap(), full);
        assert_eq!((accepted(&large), accepted(&short)), (Some(0), Some(1)));
    }

    /// The empty text is refused, so "pear" before it is accepted and "plum" after it is not.
    #[test]
    fn invalid_text_ends_its_request() {
        let (mut node, mut admission) = (node(), admission());
        let answer = put_short(&mut admission, 1, at(1));
        let several = put(&mut admission, &["pear", "", "plum"], WaitPolicy::OldClient, at(1));
        admit_and_reply(&mut admission, &mut node, at(1));
        assert_eq!(accepted(&answer), Some(1));
        let several = several.try_recv().unwrap();
        assert!(matches!(several, Ok((ids, Some(_))) if ids.len() == 1));
    }

    #[test]
    fn truncates_long_requests() {
        let kept = |messages_max, retained_bytes_max| {
            let mut limits = Limits::default();
            (limits.messages_max, limits.retained_bytes_max) = (messages_max, retained_bytes_max);
            let mut admission = Admission::new(&limits);
            drop(put_short(&mut admission, 100_000, at(1)));
            let payloads = &admission.waiting[0].submission.payloads;
            assert_eq!(payloads.capacity(), payloads.len());
            payloads.len()
        };
        assert_eq!(kept(64, usize::MAX), 4);
        assert_eq!(kept(usize::MAX, 16_000), 3);
        assert_eq!(kept(1, 1), 1);
        assert_eq!(kept(usize::MAX, usize::MAX), TEXTS_MAX);
    }

    /// The message limit allows four messages, but the first already exceeds the limit of one byte.
    #[test]
    fn byte_limit_narrows_the_window() {
        let (mut node, mut admission) =
            (linked_nodes(|limits| limits.retained_bytes_max = 1).0, admission());
        let first = put_short(&mut admission, 4, at(1));
        admit_and_reply(&mut admission, &mut node, at(1));
        admit_and_reply(&mut admission, &mut node, at(101));
        assert_eq!(accepted(&first), Some(1));
    }

    #[test]
    fn serves_clients_in_order_despite_a_disconnect() {
        let (mut node, mut admission) = (node(), admission());
        let first = put_short(&mut admission, 4, at(1));
        drop(put_short(&mut admission, 1, at(2)));
        let third = put_short(&mut admission, 2, at(3));
        admit_and_reply(&mut admission, &mut node, at(4));
        assert_eq!((accepted(&first), accepted(&third)), (Some(4), None));
        // The disconnected client's request times out first, and the third a millisecond later.
        admit_and_reply(&mut admission, &mut node, at(2_002));
        assert_eq!((admission.waiting.len(), accepted(&third)), (1, None));
        admit_and_reply(&mut admission, &mut node, at(2_003));
        assert_eq!((admission.waiting.len(), accepted(&third)), (0, Some(1)));
    }

    /// An empty text is refused only when its request reaches the node, here at its timeout.
    #[test]
    fn queued_invalid_text_is_refused_in_order() {
        let (mut node, mut admission) = (node(), admission());
        drop(put_short(&mut admission, 4, at(1)));
        let bad = put(&mut admission, &[""], WaitPolicy::OldClient, at(1));
        let last = put_short(&mut admission, 1, at(1_000));
        admit_and_reply(&mut admission, &mut node, at(1));
        assert!(bad.try_recv().is_err());
        admit_and_reply(&mut admission, &mut node, at(2_001));
        let refused = Ok((Vec::new(), Some(Refused::Empty)));
        assert_eq!(bad.try_recv().unwrap(), refused);
        assert_eq!(accepted(&last), None);
    }

    #[test]
    fn leaving_refuses_queued_requests() {
        let (mut node, mut admission) = (node(), admission());
        drop(put_short(&mut admission, 4, at(1)));
        admit_and_reply(&mut admission, &mut node, at(1));
        let several = put_short(&mut admission, 2, at(2));
        let single = put_short(&mut admission, 1, at(2));
        node.leave(at(3));
        admit_and_reply(&mut admission, &mut node, at(3));
        let refused = Ok((Vec::new(), Some(Refused::Leaving)));
        assert_eq!(several.try_recv().unwrap(), refused);
        assert_eq!(single.try_recv().unwrap(), refused);
        assert_eq!(admission.deadline(), None);
    }
}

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

use crate::payloads::Payloads;
use crate::requester::Requester;

/// After a request has waited this long, one of its messages is accepted even if the window is
/// closed, so that a nearly stalled network is slow rather than failing. See [`WaitPolicy`] for the
/// exceptions.
pub(crate) const ADMISSION_TIMEOUT: Duration = Duration::from_secs(2);
/// How long accepted messages wait for the disk. Their sender then gets an error with their ids.
pub(super) const SAVE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a sender waits for the loop's reply: both timeouts above, and a margin.
pub(crate) const SEND_TIMEOUT: Duration =
    Duration::from_secs(ADMISSION_TIMEOUT.as_secs() + SAVE_TIMEOUT.as_secs() + 1);
/// The most messages taken from one request; the client resends the rest. This bounds the queue and
/// keeps the reply within one frame.
const MESSAGES_MAX: usize = 16_384;
/// The copies of a handle's message that a node may send per link. One is enough for delivery.
pub(crate) const RELAYS: u8 = 1;
/// A partly accepted request stays queued for this long, so that several send windows of messages
/// share one reply and, with storage, one sync.
const LINGER_TIME: Duration = Duration::from_millis(100);

/// The reply to a request.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Admitted {
    /// The accepted messages, which are the first of the request.
    pub(crate) ids: Vec<MessageId>,
    pub(crate) refusal: Option<Refusal>,
}

/// Why a request ended early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The send window stayed closed for as long as the [`WaitPolicy`] allows.
    WindowClosed,
    /// Only so many other nodes were alive; see [`Submission::replicas_min`].
    TooFewMembers { alive: usize },
    /// The request has waited, and its client may have hung up meanwhile.
    ClientInDoubt,
    /// The next message is invalid, or the node is leaving.
    Refused(Refused),
    /// The next message cannot be a retained value.
    NotRetainable(RetainError),
    /// The data directory failed for this reason, so none of the accepted messages is saved.
    Storage(String),
}

/// What happens to a request while the window stays closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WaitPolicy {
    /// One message is accepted after [`ADMISSION_TIMEOUT`], unless senders are held. In that case
    /// the request is refused, and the client retries.
    RefuseIfHeld,
    /// The request is refused after this time.
    Timeout(Duration),
}

/// The messages of one request.
pub(crate) struct Submission {
    pub(crate) payloads: Payloads,
    pub(crate) topic: Topic,
    /// The maximum copies of each message that a node may send per link.
    pub(crate) relays: u8,
    /// Whether the messages are sent as retained values.
    pub(crate) retains: bool,
    /// The request waits until this many other nodes are alive, and delays no other meanwhile.
    pub(crate) replicas_min: usize,
    pub(crate) policy: WaitPolicy,
    /// Set when the loop takes the request. Until then, none of its messages can be accepted.
    pub(crate) is_taken: Arc<AtomicBool>,
    /// The request ends if this client may have left when its turn comes. Only the loop can check
    /// that without a race against the client's next request.
    pub(crate) requester: Option<Arc<dyn Requester>>,
}

#[cfg(test)]
impl Submission {
    pub(super) fn of(texts: &[&str], policy: WaitPolicy) -> Self {
        Self {
            payloads: Payloads::many(texts.iter().copied()),
            topic: Topic::default(),
            relays: RELAYS,
            retains: false,
            replicas_min: 0,
            policy,
            is_taken: Arc::default(),
            requester: None,
        }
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
    fn accept(&mut self, now: Now, node: &mut Node, count: usize) -> Option<Refusal> {
        let requester = self.submission.requester.as_ref();
        if requester.is_some_and(|client| client.may_have_left(self.has_waited)) {
            return Some(Refusal::ClientInDoubt);
        }

        let before = self.ids.len();
        let result = self.send(now, node, count);
        self.submission.payloads.advance(self.ids.len() - before);

        match result {
            // If the window has closed, the rest can be sent later.
            Ok(()) | Err(RetainError::Refused(Refused::Full)) => None,
            Err(RetainError::Refused(refused)) => Some(Refusal::Refused(refused)),
            Err(error) => Some(Refusal::NotRetainable(error)),
        }
    }

    /// Passes up to `count` messages to the node, and adds their ids. The first bypasses the window.
    fn send(&mut self, now: Now, node: &mut Node, count: usize) -> Result<(), RetainError> {
        let Submission { ref payloads, ref topic, relays, retains, .. } = self.submission;
        let Some(first) = payloads.first() else { return Ok(()) };
        if topic.is_reserved() {
            return Err(Refused::ReservedTopic.into());
        }

        if retains {
            self.ids.push(node.send_retained(now, topic, first, relays)?);
            for payload in payloads.iter().take(count).skip(1) {
                if node.send_window_for(now, payload.len()) == 0 {
                    break;
                }
                self.ids.push(node.send_retained(now, topic, payload, relays)?);
            }
            return Ok(());
        }

        self.ids.push(node.send_anyway_on(now, topic, first, relays)?);
        let later = Vec::from_iter(payloads.iter().take(count).skip(1));
        let mut rest = &later[..];
        while let Some((payload, more)) = rest.split_first() {
            // The node accepts several payloads at once if it can.
            let (id, accepted) = node.send_run(now, topic, (payload, more), relays)?;
            let sequences = id.sequence..id.sequence + accepted as u64;
            self.ids.extend(sequences.map(|sequence| MessageId { sequence, ..id }));
            rest = &rest[accepted..];
        }
        Ok(())
    }

    /// Applies the [`WaitPolicy`] after a timeout with the window closed. Returns any refusal.
    fn expire(&mut self, now: Now, node: &mut Node) -> Option<Refusal> {
        match self.submission.policy {
            // The request has made progress, so the client can resend the rest.
            _ if !self.ids.is_empty() => None,
            WaitPolicy::RefuseIfHeld if !node.transport_status().senders_held => {
                self.accept(now, node, 1)
            }
            _ => Some(Refusal::WindowClosed),
        }
    }

    /// Returns how many other nodes are alive, while the request has to wait for more.
    fn too_few_members(&self, node: &Node) -> Option<usize> {
        // A request that is partly accepted ends with its ids, so that they can be confirmed.
        self.ids.is_empty().then(|| node.too_few_members(self.submission.replicas_min)).flatten()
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
    Done(Option<Refusal>),
}

/// The waiting requests, and the replies to those that are done.
pub(super) struct Admission {
    /// The most messages and bytes taken from one request, unless sends wait for a disk. More might
    /// evict each other before the client can ask for their replicas.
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
            messages_max: limits.share_messages(),
            bytes_max: limits.share_bytes(),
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

        submission.payloads.truncate(MESSAGES_MAX);
        if !self.waits_for_disk {
            let mut bytes = 0;
            let fitting =
                submission.payloads.iter().take(self.messages_max).take_while(|payload| {
                    bytes += Limits::record_bytes(payload.len());
                    bytes <= self.bytes_max
                });
            let count = fitting.count().max(1);
            submission.payloads.truncate(count);
        }

        let until = match submission.policy {
            WaitPolicy::Timeout(timeout) => now + timeout,
            WaitPolicy::RefuseIfHeld => now + ADMISSION_TIMEOUT,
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
                Turn::Done(refusal) => self.finish(index, refusal),
            }
        }

        for request in &mut self.waiting {
            request.has_waited = true;
        }
    }

    /// Admits the request at `index`, unless it has to fail or wait.
    fn take_turn(&mut self, now: Now, node: &mut Node, index: usize) -> Turn {
        if self.is_leaving || node.is_leaving() {
            return Turn::Done(Some(Refusal::Refused(Refused::Leaving)));
        }
        if self.storage_error.is_some() {
            // `finish` puts the error in the reply.
            return Turn::Done(None);
        }

        let request = &mut self.waiting[index];
        let may_wait = !request.has_timed_out(now);
        if let Some(alive) = request.too_few_members(node) {
            return if may_wait {
                Turn::Waits
            } else {
                Turn::Done(Some(Refusal::TooFewMembers { alive }))
            };
        }

        // Once a request has to wait, all later ones wait too, except those that have timed out.
        if self.is_blocked && may_wait {
            return Turn::Waits;
        }

        // Wait until the whole request fits or a quarter of the window is free, because fewer,
        // larger replies are cheaper.
        let next_bytes = request.submission.payloads.first().map_or(0, <[u8]>::len);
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
        let refusal = match window {
            0 => request.expire(now, node),
            _ => request.accept(now, node, window),
        };
        let credit = self.queue_credit + request.ids.len() - accepted_before;
        self.queue_credit = credit.min(node.send_window_size().div_ceil(4));

        // If all links are slow, the window stays open for thousands of messages, and such a burst
        // would only fill their queues. Reply instead, unless that costs a sync.
        let Some(next) = request.submission.payloads.first() else { return Turn::Done(refusal) };
        let lingers = self.waits_for_disk || node.send_window_for(now, next.len()) == 0;
        if !lingers || refusal.is_some() || request.has_timed_out(now) {
            return Turn::Done(refusal);
        }

        if accepted_before == 0 {
            request.until = request.until.min(now.monotonic + LINGER_TIME);
        }
        Turn::Lingers
    }

    /// Removes the request at `index`, and adds its reply to `done`.
    fn finish(&mut self, index: usize, refusal: Option<Refusal>) {
        let Some(QueuedRequest { reply, ids, .. }) = self.waiting.remove(index) else { return };
        let refusal = self.storage_error.clone().map(Refusal::Storage).or(refusal);
        self.done.push((reply, Admitted { ids, refusal }));
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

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
        admission.put(now.monotonic, Submission::of(texts, policy), reply);
        answer
    }

    /// Like `put`, for `count` short texts.
    fn put_short(admission: &mut Admission, count: usize, now: Now) -> Receiver<Admitted> {
        put(admission, &vec!["banana"; count], WaitPolicy::RefuseIfHeld, now)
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
            Ok(Admitted { ids, refusal: None }) => Some(ids.len()),
            Ok(other) => panic!("{other:?}"),
            Err(_) => None,
        }
    }

    /// The refusal of a request of which nothing was accepted.
    fn refusal(answer: &Receiver<Admitted>) -> Refusal {
        let Admitted { ids, refusal } = answer.try_recv().unwrap();
        assert_eq!(ids, []);
        refusal.unwrap()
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
        admit_and_reply(&mut admission, &mut node, at(1));
        assert_eq!((refusal(&at_once), accepted(&timed)), (Refusal::WindowClosed, None));
        assert_eq!(admission.deadline(), Some(at(51).monotonic));
        admit_and_reply(&mut admission, &mut node, at(51));
        assert_eq!((refusal(&timed), accepted(&no_timeout)), (Refusal::WindowClosed, None));
        assert_eq!(node.status().counters.accepted, 4);
    }

    #[test]
    fn request_that_waits_for_members_delays_no_other() {
        let config = Config::new(NodeId(1), gossip_protocol::testing::start(1), Key([1; 32]), 1);
        let (mut node, mut admission) = (Node::new(&config, at(0)), admission());
        let [too_many, enough] = [1, 0].map(|replicas_min| {
            let (reply, answer) = bounded(1);
            let submission =
                Submission::of(&["pear"], WaitPolicy::Timeout(Duration::from_millis(50)));
            admission.put(at(1).monotonic, Submission { replicas_min, ..submission }, reply);
            answer
        });

        admit_and_reply(&mut admission, &mut node, at(1));
        assert_eq!((accepted(&too_many), accepted(&enough)), (None, Some(1)));
        admit_and_reply(&mut admission, &mut node, at(51));
        assert_eq!(refusal(&too_many), Refusal::TooFewMembers { alive: 0 });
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
            let mut submission = Submission::of(&["pear"], WaitPolicy::RefuseIfHeld);
            submission.requester = Some(Arc::new(Gone));
            admission.put(at(0).monotonic, submission, reply.clone());
        }
        admit_and_reply(&mut admission, &mut node, at(0));
        exchange(&mut node, &mut neighbour);
        admit_and_reply(&mut admission, &mut node, at(0));
        let dropped = Admitted { ids: Vec::new(), refusal: Some(Refusal::ClientInDoubt) };
        assert_eq!(answers.try_iter().last(), Some(dropped));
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
        let Admitted { ids, refusal } = answer.try_recv().unwrap();
        assert_eq!((ids.len(), refusal), (4, Some(Refusal::Refused(Refused::Leaving))));
    }

    #[test]
    fn nothing_is_accepted_while_the_disk_fails() {
        let storage_error = Some("full".to_owned());
        let (mut node, mut admission) = (node(), Admission { storage_error, ..admission() });
        let answer = put_short(&mut admission, 1, at(1));
        admit_and_reply(&mut admission, &mut node, at(1));
        assert_eq!(refusal(&answer), Refusal::Storage("full".into()));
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

    #[test]
    fn back_pressure_admits_nothing_after_the_timeout() {
        let (mut node, mut admission) = (node(), admission());
        // Twenty unacknowledged messages are enough to make the neighbour a slow peer.
        for _ in 0..20 {
            node.send_anyway(at(1), b"apple", 1).unwrap();
        }
        let held = put_short(&mut admission, 1, at(1));
        admit_and_reply(&mut admission, &mut node, at(2_001));
        assert_eq!(refusal(&held), Refusal::WindowClosed);
    }

    /// The empty text is refused, so "pear" before it is accepted and "plum" after it is not.
    #[test]
    fn invalid_text_ends_its_request() {
        let (mut node, mut admission) = (node(), admission());
        let answer = put_short(&mut admission, 1, at(1));
        let several = put(&mut admission, &["pear", "", "plum"], WaitPolicy::RefuseIfHeld, at(1));
        admit_and_reply(&mut admission, &mut node, at(1));
        assert_eq!(accepted(&answer), Some(1));
        let several = several.try_recv().unwrap();
        assert_matches!(several, Admitted { ids, refusal: Some(_) } if ids.len() == 1);
    }

    #[test]
    fn truncates_long_requests() {
        let kept = |messages_max, retained_bytes_max| {
            let mut limits = Limits::default();
            (limits.messages_max, limits.retained_bytes_max) = (messages_max, retained_bytes_max);
            let mut admission = Admission::new(&limits);
            drop(put_short(&mut admission, 100_000, at(1)));
            admission.waiting[0].submission.payloads.len()
        };
        assert_eq!(kept(64, usize::MAX), 4);
        assert_eq!(kept(usize::MAX, 16_000), 3);
        assert_eq!(kept(1, 1), 1);
        assert_eq!(kept(usize::MAX, usize::MAX), MESSAGES_MAX);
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
        let bad = put(&mut admission, &[""], WaitPolicy::RefuseIfHeld, at(1));
        let last = put_short(&mut admission, 1, at(1_000));
        admit_and_reply(&mut admission, &mut node, at(1));
        assert!(bad.try_recv().is_err());
        admit_and_reply(&mut admission, &mut node, at(2_001));
        assert_eq!(refusal(&bad), Refusal::Refused(Refused::Empty));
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
        assert_eq!(refusal(&several), Refusal::Refused(Refused::Leaving));
        assert_eq!(refusal(&single), Refusal::Refused(Refused::Leaving));
        assert_eq!(admission.deadline(), None);
    }
}

//! The queue of messages waiting for the send window.
//!
//! A node that accepted more than the network can carry would eventually lose messages. Requests
//! are therefore admitted in FIFO order as the window opens, except that short messages do not wait
//! for large ones. A client gets its reply only then, which slows it down.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::Sender;
use gossip_protocol::{Monotonic, Node, Now, Refused};

use crate::control::Response;
use crate::control::payloads::EXCERPT_BYTES_MAX;
use crate::control::server::Upload;

/// After this wait, one message is accepted even if the window is closed, so that a nearly stalled
/// network is slow rather than failing. While senders are held for a slow peer, the request is
/// answered without accepting anything; see [`Texts::while_held`].
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(2);
/// The most messages taken from one request; the client resends the rest. This bounds the queue and
/// keeps the reply within one frame.
pub(super) const TEXTS_MAX: usize = 1_024;

/// The messages of one request, and the channel for its reply.
#[derive(Debug)]
pub(super) struct Texts {
    texts: Vec<String>,
    /// The only message, if there are no texts.
    upload: Option<Arc<Upload>>,
    relays: u8,
    reply: Sender<Response>,
    since: Monotonic,
    held_up: bool,
    /// Whether the client waits and retries after [`Refused::Full`].
    is_holdable: bool,
}

impl Texts {
    pub(super) fn new(
        texts: Vec<String>,
        relays: u8,
        reply: Sender<Response>,
        now: Monotonic,
    ) -> Self {
        Self { texts, upload: None, relays, reply, since: now, held_up: false, is_holdable: false }
    }

    pub(super) fn of_upload(
        upload: Arc<Upload>,
        relays: u8,
        reply: Sender<Response>,
        now: Monotonic,
    ) -> Self {
        Self { upload: Some(upload), ..Self::new(Vec::new(), relays, reply, now).holdable() }
    }

    /// Marks a request whose client waits and retries after [`Refused::Full`].
    pub(super) fn holdable(self) -> Self {
        Self { is_holdable: true, ..self }
    }

    /// The length of the first message.
    fn first_bytes(&self) -> usize {
        let upload = self.upload.as_ref().map(|upload| upload.payload.len());
        self.texts.first().map(String::len).or(upload).unwrap_or(0)
    }

    /// The response that holds this sender for a slow peer.
    ///
    /// Clients of release 577b404 fail unless a short message is accepted in time, so they still
    /// get one through per timeout. A few large ones would evict what the peer needs.
    fn while_held(&self) -> Option<Response> {
        let is_large = self.texts.first().is_some_and(|text| text.len() > EXCERPT_BYTES_MAX);
        let refused = self.is_holdable.then_some(Refused::Full);
        (self.is_holdable || is_large).then_some(Response::Sent { ids: Vec::new(), refused })
    }

    /// Submits as many messages as the send window allows, and at least one.
    fn accept(&self, now: Now, node: &mut Node) -> Response {
        let (mut ids, mut refused) = (Vec::new(), None);
        let upload = self.upload.iter().map(|upload| &upload.payload[..]);
        for payload in self.texts.iter().map(String::as_bytes).chain(upload) {
            let sent = if ids.is_empty() {
                node.send_anyway(now, payload, self.relays)
            } else {
                node.send(now, payload, self.relays)
            };
            match sent {
                Ok(id) => ids.push(id),
                Err(why) => {
                    refused = Some(why).filter(|why| *why != Refused::Full);
                    break;
                }
            }
        }
        Response::Sent { ids, refused }
    }
}

/// The waiting requests.
#[derive(Debug, Default)]
pub(super) struct Admission(VecDeque<Texts>);

impl Admission {
    /// Enqueues a request, truncated to the maximum send window.
    pub(super) fn put(&mut self, mut texts: Texts, node: &Node) {
        texts.texts.truncate(node.send_window_max().clamp(1, TEXTS_MAX));
        texts.texts.shrink_to_fit();
        self.0.push_back(texts);
    }

    /// When the oldest request times out.
    pub(super) fn deadline(&self) -> Option<Monotonic> {
        self.0.front().map(|texts| texts.since + ADMISSION_TIMEOUT)
    }

    /// Admits as many requests as the send window allows, and appends their responses to `replies`.
    pub(super) fn open(
        &mut self,
        now: Now,
        node: &mut Node,
        replies: &mut Vec<(Sender<Response>, Response)>,
    ) {
        // The requests before this index are large ones that wait, which short ones may overtake.
        let mut at = 0;
        while let Some(first) = self.0.get_mut(at) {
            let window = node.send_window_for(now, first.first_bytes());
            // Wait for room for a batch: fewer, larger replies are cheaper.
            let enough = first.texts.len().min(node.send_window_size() / 4).max(1);
            // A leaving node refuses immediately.
            let may_wait = !node.is_leaving();
            if may_wait && window < enough && now.monotonic.since(first.since) < ADMISSION_TIMEOUT {
                if !std::mem::replace(&mut first.held_up, true) {
                    node.count_held_up();
                }
                if window > 0 || node.send_window_for(now, 1) == 0 {
                    return;
                }
                at += 1;
                continue;
            }
            if let Some(texts) = self.0.remove(at) {
                let is_held = may_wait && window == 0 && node.transport_status().senders_held;
                let held = texts.while_held().filter(|_| is_held);
                let response = held.unwrap_or_else(|| texts.accept(now, node));
                replies.push((texts.reply, response));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crossbeam_channel::{Receiver, bounded};
    use gossip_protocol::{Config, Key, Limits, NodeId, Outputs, PeerAddr, Refused, Wall};

    use super::*;

    fn at(millis: u64) -> Now {
        Now { monotonic: Monotonic(millis * 1_000_000), wall: Wall(millis * 1_000_000) }
    }

    /// A node with a neighbour that takes four messages at a time, and never answers.
    fn node() -> Node {
        node_with(|_| {})
    }

    /// As that one, with other limits changed.
    fn node_with(change: impl FnOnce(&mut Limits)) -> Node {
        let mut config =
            Config::new(NodeId(1), gossip_protocol::testing::start(1), Key([1; 32]), 1);
        config.limits_mut().in_flight_max = 4;
        // A link that counts as slow takes a sixteenth of this.
        config.limits_mut().messages_max = 64;
        change(config.limits_mut());
        let addr = ([127, 0, 0, 1], 7002).into();
        config.neighbours = vec![PeerAddr { node: NodeId(2), addr }];
        let mut node = Node::new(&config, at(0));
        hear_from_neighbour(&mut node);
        node
    }

    /// The two exchange datagrams until the link is alive.
    fn hear_from_neighbour(node: &mut Node) {
        let mut config =
            Config::new(NodeId(2), gossip_protocol::testing::start(1), Key([1; 32]), 2);
        let addr = ([127, 0, 0, 1], 7001).into();
        config.neighbours = vec![PeerAddr { node: NodeId(1), addr }];
        let mut neighbour = Node::new(&config, at(0));
        let mut out = Outputs::default();
        let mut pass = |from: &mut Node, port: u16, to: &mut Node| {
            from.tick(at(0));
            from.flush(&mut out);
            for (_, bytes) in out.datagrams() {
                to.receive(at(0), ([127, 0, 0, 1], port).into(), bytes);
            }
            out.clear();
        };
        for _ in 0..4 {
            pass(&mut neighbour, 7002, node);
            pass(node, 7001, &mut neighbour);
        }
        assert_eq!(node.peers()[0].state, gossip_protocol::PeerState::Alive);
    }

    fn submit(
        admission: &mut Admission,
        node: &Node,
        texts: usize,
        now: Now,
    ) -> Receiver<Response> {
        let (reply, answer) = bounded(1);
        admission.put(texts_of(texts, reply, now), node);
        answer
    }

    fn texts_of(texts: usize, reply: Sender<Response>, now: Now) -> Texts {
        Texts::new(vec!["banana".into(); texts], 1, reply, now.monotonic)
    }

    fn open(admission: &mut Admission, node: &mut Node, now: Now) {
        let mut replies = Vec::new();
        admission.open(now, node, &mut replies);
        for (reply, response) in replies {
            // The client may have hung up.
            let _ = reply.try_send(response);
        }
    }

    fn accepted(answer: &Receiver<Response>) -> Option<usize> {
        match answer.try_recv() {
            Ok(Response::Sent { ids, refused: None }) => Some(ids.len()),
            Ok(other) => panic!("{other:?}"),
            Err(_) => None,
        }
    }

    #[test]
    fn texts_beyond_the_send_window_wait_and_are_counted_once() {
        let (mut node, mut admission) = (node(), Admission::default());
        let first = submit(&mut admission, &node, 10, at(1));
        let second = submit(&mut admission, &node, 1, at(1));
        open(&mut admission, &mut node, at(1));
        assert_eq!((accepted(&first), accepted(&second)), (Some(4), None));
        open(&mut admission, &mut node, at(2));
        assert_eq!(accepted(&second), None);
        assert_eq!(node.status().counters.limit_in_flight_held_up, 1);
        assert_eq!(admission.deadline(), Some(at(2_001).monotonic));
    }

    #[test]
    fn a_client_that_waits_for_long_is_answered_all_the_same() {
        let (mut node, mut admission) = (node(), Admission::default());
        let first = submit(&mut admission, &node, 4, at(1));
        let second = submit(&mut admission, &node, 3, at(1));
        open(&mut admission, &mut node, at(1));
        assert_eq!((accepted(&first), accepted(&second)), (Some(4), None));
        open(&mut admission, &mut node, at(2_001));
        assert_eq!(accepted(&second), Some(1));
        assert_eq!(admission.deadline(), None);
    }

    #[test]
    fn while_senders_are_held_only_a_short_text_of_an_older_client_gets_in() {
        let (mut node, mut admission) = (node(), Admission::default());
        for _ in 0..20 {
            node.send_anyway(at(1), b"apple", 1).unwrap();
        }
        let [(reply, holdable), (other, large)] = [bounded(1), bounded(1)];
        admission.put(texts_of(1, reply, at(1)).holdable(), &node);
        let texts = vec!["x".repeat(EXCERPT_BYTES_MAX + 1)];
        admission.put(Texts::new(texts, 1, other, at(1).monotonic), &node);
        let short = submit(&mut admission, &node, 2, at(1));
        open(&mut admission, &mut node, at(2_001));
        let full = Response::Sent { ids: Vec::new(), refused: Some(Refused::Full) };
        assert_eq!(holdable.try_recv().unwrap(), full);
        assert_eq!((accepted(&large), accepted(&short)), (Some(0), Some(1)));
    }

    #[test]
    fn a_bad_text_ends_its_request_and_those_before_it_are_accepted() {
        let (mut node, mut admission) = (node(), Admission::default());
        let answer = submit(&mut admission, &node, 1, at(1));
        let (reply, row) = bounded(1);
        let texts = ["pear", "", "plum"].map(String::from).to_vec();
        admission.put(Texts::new(texts, 1, reply, at(1).monotonic), &node);
        open(&mut admission, &mut node, at(1));
        assert_eq!(accepted(&answer), Some(1));
        let row = row.try_recv().unwrap();
        assert!(matches!(row, Response::Sent { ids, refused: Some(_) } if ids.len() == 1));
    }

    #[test]
    fn no_more_texts_wait_than_the_send_window_is_ever_wide() {
        let (mut node, mut admission) = (node(), Admission::default());
        drop(submit(&mut admission, &node, 1_000_000, at(1)));
        assert_eq!((admission.0[0].texts.len(), admission.0[0].texts.capacity()), (4, 4));
        let mut config =
            Config::new(NodeId(1), gossip_protocol::testing::start(1), Key([1; 32]), 1);
        config.limits_mut().in_flight_max = usize::MAX;
        config.limits_mut().messages_max = usize::MAX;
        node = Node::new(&config, at(0));
        let answer = submit(&mut admission, &node, 100_000, at(1));
        open(&mut admission, &mut node, at(1));
        assert_eq!(accepted(&answer), Some(TEXTS_MAX));
    }

    #[test]
    fn few_bytes_in_flight_let_in_few_texts() {
        let (mut node, mut admission) =
            (node_with(|limits| limits.retained_bytes_max = 1), Admission::default());
        let first = submit(&mut admission, &node, 4, at(1));
        open(&mut admission, &mut node, at(1));
        assert_eq!(accepted(&first), Some(1));
    }

    #[test]
    fn several_clients_are_served_in_turn_and_one_that_hung_up_holds_up_nobody() {
        let (mut node, mut admission) = (node(), Admission::default());
        let first = submit(&mut admission, &node, 4, at(1));
        drop(submit(&mut admission, &node, 1, at(2)));
        let third = submit(&mut admission, &node, 2, at(3));
        open(&mut admission, &mut node, at(4));
        assert_eq!((accepted(&first), accepted(&third)), (Some(4), None));
        open(&mut admission, &mut node, at(2_002));
        assert_eq!((admission.0.len(), accepted(&third)), (1, None));
        open(&mut admission, &mut node, at(2_003));
        assert_eq!((admission.0.len(), accepted(&third)), (0, Some(1)));
    }

    #[test]
    fn a_bad_text_behind_a_closed_send_window_is_refused_in_its_turn() {
        let (mut node, mut admission) = (node(), Admission::default());
        drop(submit(&mut admission, &node, 4, at(1)));
        let (reply, bad) = bounded(1);
        admission.put(Texts::new(vec![String::new()], 1, reply, at(1).monotonic), &node);
        let last = submit(&mut admission, &node, 1, at(1_000));
        open(&mut admission, &mut node, at(1));
        assert!(bad.try_recv().is_err());
        open(&mut admission, &mut node, at(2_001));
        let refused = Response::Sent { ids: Vec::new(), refused: Some(Refused::Empty) };
        assert_eq!(bad.try_recv().unwrap(), refused);
        assert_eq!(accepted(&last), None);
    }

    #[test]
    fn a_node_that_leaves_refuses_at_once_what_waits() {
        let (mut node, mut admission) = (node(), Admission::default());
        drop(submit(&mut admission, &node, 4, at(1)));
        open(&mut admission, &mut node, at(1));
        let row = submit(&mut admission, &node, 2, at(2));
        let alone = submit(&mut admission, &node, 1, at(2));
        node.leave(at(3));
        open(&mut admission, &mut node, at(3));
        let refused = Response::Sent { ids: Vec::new(), refused: Some(Refused::Leaving) };
        assert_eq!(row.try_recv().unwrap(), refused);
        assert_eq!(alone.try_recv().unwrap(), refused);
        assert_eq!(admission.deadline(), None);
    }
}

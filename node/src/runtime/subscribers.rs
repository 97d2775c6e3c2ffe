//! Event subscriptions. A slow subscriber loses events, which are counted; it never slows the node.
//!
//! Each subscription is a bounded queue with two ends. The socket loop holds the [`Subscriber`] and
//! writes to it, and the consumer's thread reads from the [`Events`].

use std::borrow::Cow;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, TrySendError, bounded};
use gossip_protocol::{Event, Gap, Monotonic, Wall};

/// A longer payload is called *large*. Excerpts are cut to this length.
pub(crate) const SHORT_BYTES_MAX: usize = gossip_protocol::Query::PAYLOAD_BYTES_MAX;
/// The capacity of a subscriber's queue in events.
const EVENTS_MAX: usize = 4_096;
/// The queue's approximate capacity in bytes: first for short payloads, and second for large ones
/// (above [`SHORT_BYTES_MAX`]). They are counted separately, so that one large message does not
/// displace the events after it.
const BYTES_MAX: [usize; 2] = [4 << 20, 32 << 20];
/// How long a stopping node waits for subscribers to process their last events.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);

/// What a subscriber is told: an event or a gap, a count of dropped events, or both.
#[derive(Debug)]
pub struct Notification {
    /// When it occurred, by the node's wall clock.
    pub at: Wall,
    /// The event, unless this reports a gap or only dropped events.
    pub event: Option<Event>,
    /// The length of the event's payload before any truncation.
    pub full_bytes: usize,
    /// A range of messages that the node has missed.
    pub gap: Option<Gap>,
    /// The number of events dropped since the previous notification.
    pub lost: u64,
}

/// The socket loop's end of one subscription.
#[derive(Debug)]
pub(super) struct Subscriber {
    channel: Sender<Notification>,
    queued_bytes: Arc<QueuedBytes>,
    /// Whether large payloads are truncated to [`SHORT_BYTES_MAX`].
    truncates: bool,
    /// The events dropped since the last notification that was queued.
    lost: u64,
    /// Whether the [`Events`] has been dropped.
    is_gone: bool,
    /// Dropping the subscriber disconnects this channel, which ends [`Events::pause`] early.
    _closed: Sender<Infallible>,
    /// Disconnects when the [`Events`] is dropped, which shows that its thread has finished.
    done: Receiver<Infallible>,
}

/// The receiving end of [`Runtime::subscribe`](super::Runtime::subscribe).
#[derive(Debug)]
pub struct Events {
    channel: Receiver<Notification>,
    queued_bytes: Arc<QueuedBytes>,
    /// The other end of `Subscriber::_closed`.
    #[cfg_attr(not(feature = "control"), allow(dead_code, reason = "for the control port"))]
    closed: Receiver<Infallible>,
    /// The other end of `Subscriber::done`.
    _done: Sender<Infallible>,
}

/// The queued bytes of short and of large payloads.
type QueuedBytes = [AtomicUsize; 2];

/// The index into [`QueuedBytes`] and [`BYTES_MAX`] for a payload of this length.
fn size_class(bytes: usize) -> usize {
    usize::from(bytes > SHORT_BYTES_MAX)
}

impl Events {
    /// Waits up to `timeout` for the next notification.
    ///
    /// # Errors
    ///
    /// Fails on timeout, or if the node has stopped and the queue is empty.
    pub fn wait(&self, timeout: Duration) -> Result<Notification, RecvTimeoutError> {
        self.channel.recv_timeout(timeout).inspect(|notification| self.on_dequeued(notification))
    }

    /// Returns the next notification without blocking, if there is one.
    #[must_use]
    pub fn take(&self) -> Option<Notification> {
        self.channel.try_recv().ok().inspect(|notification| self.on_dequeued(notification))
    }

    /// Sleeps for `time`, or until the node stops.
    #[cfg(any(test, feature = "control"))]
    pub(crate) fn pause(&self, time: Duration) {
        let _ = self.closed.recv_timeout(time);
    }

    fn on_dequeued(&self, notification: &Notification) {
        let bytes = notification.payload_bytes();
        self.queued_bytes[size_class(bytes)].fetch_sub(bytes, Ordering::Relaxed);
    }
}

impl Notification {
    pub(crate) fn payload_bytes(&self) -> usize {
        self.event.as_ref().map_or(0, |event| event.payload().len())
    }
}

impl Subscriber {
    /// Creates the sending and the receiving end of a subscription.
    pub(super) fn new() -> (Self, Events) {
        // The extra slot is for the final count of dropped events.
        let (sender, receiver) = bounded(EVENTS_MAX + 1);
        let queued_bytes = Arc::default();
        let (_closed, closed) = bounded(0);
        let (_done, done) = bounded(0);

        let events =
            Events { channel: receiver, queued_bytes: Arc::clone(&queued_bytes), closed, _done };
        (
            Self {
                channel: sender,
                queued_bytes,
                truncates: false,
                lost: 0,
                is_gone: false,
                _closed,
                done,
            },
            events,
        )
    }

    /// Like [`Subscriber::new`], with payloads truncated to [`SHORT_BYTES_MAX`].
    #[cfg(any(test, feature = "control"))]
    pub(super) fn of_excerpts() -> (Self, Events) {
        let (subscriber, events) = Self::new();
        (Self { truncates: true, ..subscriber }, events)
    }

    /// Queues an event or a gap, along with the count of dropped events. With neither, queues only
    /// the count. Detects a disconnected receiver.
    fn notify(&mut self, at: Wall, event: Option<Cow<'_, Event>>, gap: Option<Gap>) {
        let full_bytes = event.as_ref().map_or(0, |event| event.payload().len());
        let is_truncated = self.truncates && full_bytes > SHORT_BYTES_MAX;
        let event =
            event.map(|event| if is_truncated { truncated(&event) } else { event.into_owned() });
        let notification = Notification { at, event, full_bytes, gap, lost: self.lost };

        let bytes = notification.payload_bytes();
        let queued_bytes = &self.queued_bytes[size_class(bytes)];
        // `fetch_add` returns the previous total, so the payload that crosses the limit still fits.
        let has_room =
            queued_bytes.fetch_add(bytes, Ordering::Relaxed) <= BYTES_MAX[size_class(bytes)];
        let sent = if has_room && self.channel.len() < EVENTS_MAX {
            self.channel.try_send(notification)
        } else {
            Err(TrySendError::Full(notification))
        };

        match sent {
            Ok(()) => {
                self.lost = 0;
                return;
            }
            Err(TrySendError::Full(notification)) => {
                // A notification that only reports the count is not itself a lost event.
                self.lost += u64::from(notification.event.is_some() || gap.is_some());
            }
            Err(TrySendError::Disconnected(_)) => self.is_gone = true,
        }

        // Nothing was queued, so undo the addition above.
        queued_bytes.fetch_sub(bytes, Ordering::Relaxed);
    }
}

/// Copies an event with only the start of its large payload.
fn truncated(event: &Event) -> Event {
    let payload = event.payload()[..SHORT_BYTES_MAX].to_vec();
    match *event {
        Event::Accepted { id, .. } => Event::Accepted { id, payload },
        Event::Delivered { id, from, hops, latency_us, .. } => {
            Event::Delivered { id, payload, from, hops, latency_us }
        }
        _ => event.clone(),
    }
}

/// All subscribers.
#[derive(Debug, Default)]
pub(super) struct Subscribers(Vec<Subscriber>);

impl Subscribers {
    /// Adds a subscriber for all future events.
    pub(super) fn add(&mut self, subscriber: Subscriber) {
        self.0.push(subscriber);
    }

    /// Disconnects all subscribers and waits briefly for them to write their last events.
    pub(super) fn finish(self, at: Wall, clock: impl Fn() -> Monotonic) {
        let until = clock() + DRAIN_TIMEOUT;
        for Subscriber { channel, lost, .. } in self.0.iter().filter(|it| it.lost > 0) {
            let notification =
                Notification { at, event: None, full_bytes: 0, gap: None, lost: *lost };
            let _ = channel.try_send(notification);
        }
        // Collecting drops every subscriber, which disconnects it. Do that before waiting for any
        // of them, because it wakes the threads that are sleeping between batches.
        let done_channels: Vec<Receiver<Infallible>> =
            self.0.into_iter().map(|subscriber| subscriber.done).collect();
        for done in done_channels {
            let _ = done.recv_timeout(until.since(clock()));
        }
    }

    /// Whether there are no subscribers.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn notify_gap(&mut self, at: Wall, gap: Gap) {
        for subscriber in &mut self.0 {
            subscriber.notify(at, None, Some(gap));
        }
    }

    /// Drains `events` to all subscribers. If there are no events, reports pending drop counts.
    pub(super) fn notify(&mut self, at: Wall, events: &mut Vec<Event>) {
        if self.0.is_empty() {
            return;
        }

        if events.is_empty() {
            for subscriber in self.0.iter_mut().filter(|subscriber| subscriber.lost > 0) {
                subscriber.notify(at, None, None);
            }
        }
        for event in events.drain(..) {
            // The last subscriber, usually the only one, needs no clone.
            let Some((last, others)) = self.0.split_last_mut() else { break };
            for other in others {
                other.notify(at, Some(Cow::Borrowed(&event)), None);
            }
            last.notify(at, Some(Cow::Owned(event)), None);
        }

        self.0.retain(|subscriber| !subscriber.is_gone);
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use gossip_protocol::{MessageId, NodeId};

    use super::*;
    use crate::runtime::clock;

    fn dead() -> Event {
        Event::PeerDead { node: NodeId(1) }
    }

    #[test]
    fn slow_subscriber_gets_count_of_dropped_events() {
        let mut subscribers = Subscribers::default();
        let (subscriber, events) = Subscriber::new();
        subscribers.add(subscriber);
        let mut burst: Vec<Event> = (0..EVENTS_MAX + 3).map(|_| dead()).collect();
        subscribers.notify(Wall(1), &mut burst);
        let drain = || std::iter::from_fn(|| events.take());
        assert_eq!(drain().filter(|notification| notification.lost == 0).count(), EVENTS_MAX);

        // The next event carries the count.
        subscribers.notify(Wall(2), &mut vec![dead()]);
        assert_eq!(events.take().map(|notification| notification.lost), Some(3));

        // A subscriber that has gone is removed.
        drop(events);
        subscribers.notify(Wall(3), &mut vec![dead()]);
        assert!(subscribers.is_empty());
    }

    #[test]
    fn drop_count_is_reported_without_further_events() {
        let mut subscribers = Subscribers::default();
        let (subscriber, events) = Subscriber::new();
        subscribers.add(subscriber);
        subscribers.notify(Wall(1), &mut (0..EVENTS_MAX + 5).map(|_| dead()).collect());
        subscribers.notify(Wall(2), &mut Vec::new());
        while events.take().is_some_and(|notification| notification.event.is_some()) {}
        assert!(events.take().is_none(), "the queue had no room for the count");
        subscribers.notify(Wall(3), &mut Vec::new());
        let notification = events.take().unwrap();
        assert_eq!((notification.event, notification.lost), (None, 5));
        subscribers.notify(Wall(4), &mut Vec::new());
        assert!(events.take().is_none());
    }

    #[test]
    fn final_drop_count_follows_queued_events() {
        let mut subscribers = Subscribers::default();
        let (subscriber, events) = Subscriber::new();
        subscribers.add(subscriber);
        subscribers.notify(Wall(1), &mut (0..EVENTS_MAX + 5).map(|_| dead()).collect());
        subscribers.finish(Wall(2), || Monotonic(0));
        let all: Vec<Notification> = std::iter::from_fn(|| events.take()).collect();
        assert_eq!(all.len(), EVENTS_MAX + 1);
        assert_eq!(
            all.last().map(|notification| (notification.event.is_none(), notification.lost)),
            Some((true, 5))
        );
    }

    #[test]
    fn queue_limits_payload_bytes() {
        let mut subscribers = Subscribers::default();
        let (subscriber, events) = Subscriber::new();
        subscribers.add(subscriber);
        let id = MessageId::new(1, 1, 1);
        // A payload is queued until the limit (4 MiB or 32 MiB) is exceeded, so one extra fits.
        for (bytes, fitting) in [(64 << 10, 65), (1 << 20, 33)] {
            let long = || Event::Accepted { id, payload: vec![0; bytes] };
            subscribers.notify(Wall(1), &mut (0..100).map(|_| long()).collect());
            assert_eq!(std::iter::from_fn(|| events.take()).count(), fitting);
            subscribers.notify(Wall(2), &mut vec![long()]);
            assert_eq!(events.take().unwrap().lost, 100 - fitting as u64);
        }
    }

    /// Two messages of the maximum size are followed by an event without a payload. All three must
    /// be queued, whether the subscriber gets whole or truncated payloads.
    #[test]
    fn the_largest_messages_displace_no_other_event() {
        let mut subscribers = Subscribers::default();
        let [whole, cut] = [Subscriber::new(), Subscriber::of_excerpts()].map(|(one, events)| {
            subscribers.add(one);
            events
        });
        let (id, bytes) = (MessageId::new(1, 1, 1), gossip_protocol::MESSAGE_BYTES_MAX);
        let large = || Event::Accepted { id, payload: vec![0; bytes] };
        subscribers.notify(Wall(1), &mut vec![large(), large(), dead()]);
        for (events, kept) in [(whole, bytes), (cut, SHORT_BYTES_MAX)] {
            let all = std::iter::from_fn(|| events.take());
            let lengths: Vec<_> = all.map(|it| (it.payload_bytes(), it.full_bytes)).collect();
            assert_eq!(lengths, [(kept, bytes), (kept, bytes), (0, 0)]);
        }
    }

    /// The consumer pauses for an hour with one event queued. `finish` must end that pause, and
    /// return only after the consumer has handled the event.
    #[test]
    fn shutdown_wakes_subscriber_and_waits_for_it() {
        let mut subscribers = Subscribers::default();
        let (subscriber, events) = Subscriber::new();
        subscribers.add(subscriber);
        subscribers.notify(Wall(1), &mut vec![dead()]);
        let (written, reader) = bounded(8);
        let (begun, began) = bounded(0);
        std::thread::scope(|scope| {
            scope.spawn(move || {
                begun.send(()).unwrap();
                events.pause(Duration::from_secs(3_600));
                while let Some(notification) = events.take() {
                    written.send(notification.event).unwrap();
                }
                drop(events);
            });
            began.recv().unwrap();
            // The first reading sets the deadline, and later ones are a minute earlier. The
            // consumer therefore does not have to be scheduled within `DRAIN_TIMEOUT`.
            let now = Cell::new(Monotonic(0) + Duration::from_secs(60));
            subscribers.finish(Wall(2), || now.replace(Monotonic(0)));
            assert_eq!(reader.try_iter().collect::<Vec<_>>(), [Some(dead())]);
        });
    }

    /// The consumer neither reads nor disconnects, so `finish` must give up after `DRAIN_TIMEOUT`.
    #[test]
    fn hung_subscriber_does_not_block_shutdown() {
        let mut subscribers = Subscribers::default();
        let (subscriber, events) = Subscriber::new();
        subscribers.add(subscriber);
        subscribers.notify(Wall(1), &mut vec![dead()]);
        let start = clock::monotonic();
        subscribers.finish(Wall(2), || Monotonic(0));
        assert!(clock::monotonic().since(start) >= DRAIN_TIMEOUT);
        assert!(events.take().is_some());
    }
}

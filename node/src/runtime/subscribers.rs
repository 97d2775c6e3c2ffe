//! Event subscriptions. A slow subscriber loses events, which are counted; it never slows the node.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, TrySendError, bounded};
use gossip_protocol::{Event, Monotonic, Wall};

/// The capacity of a subscriber's queue, in events and approximate payload bytes.
const EVENTS_MAX: usize = 4_096;
const TEXT_BYTES_MAX: usize = 4 << 20;
/// How long a stopping node waits for subscribers to write their last events.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);

/// A notification for a subscriber.
#[derive(Debug)]
pub struct Told {
    /// When it occurred, by the node's wall clock.
    pub at: Wall,
    /// The event, or `None` if this only reports dropped events.
    pub event: Option<Event>,
    /// The number of events dropped since the previous notification.
    pub lost: u64,
}

/// One subscriber.
#[derive(Debug)]
pub(super) struct Subscriber {
    channel: Sender<Told>,
    /// The queued payload bytes.
    waiting: Arc<AtomicUsize>,
    lost: u64,
    is_gone: bool,
    /// Closed when this subscriber is gone.
    _over: Sender<Infallible>,
    /// Closed when the receiver is dropped, after it has written everything.
    done: Receiver<Infallible>,
}

/// The receiving end of [`Runtime::subscribe`](super::Runtime::subscribe).
#[derive(Debug)]
pub struct Events {
    channel: Receiver<Told>,
    waiting: Arc<AtomicUsize>,
    over: Receiver<Infallible>,
    _done: Sender<Infallible>,
}

impl Events {
    /// Waits up to `timeout` for the next notification.
    ///
    /// # Errors
    ///
    /// Fails on timeout, or if the node has stopped and the queue is empty.
    pub fn wait(&self, timeout: Duration) -> Result<Told, RecvTimeoutError> {
        self.channel.recv_timeout(timeout).map(|notification| self.on_dequeued(notification))
    }

    /// Returns the next notification without blocking, if there is one.
    #[must_use]
    pub fn take(&self) -> Option<Told> {
        self.channel.try_recv().ok().map(|notification| self.on_dequeued(notification))
    }

    /// Sleeps for `time`, or until the node stops.
    pub(super) fn pause(&self, time: Duration) {
        let _ = self.over.recv_timeout(time);
    }

    fn on_dequeued(&self, notification: Told) -> Told {
        self.waiting.fetch_sub(notification.text_bytes(), Ordering::Relaxed);
        notification
    }
}

impl Told {
    pub(super) fn text_bytes(&self) -> usize {
        self.event.as_ref().map_or(0, |event| event.payload().len())
    }
}

impl Subscriber {
    /// A subscriber, and where its events arrive.
    pub(super) fn new() -> (Self, Events) {
        // The extra slot is for the final count of dropped events.
        let (sender, receiver) = bounded(EVENTS_MAX + 1);
        let waiting = Arc::new(AtomicUsize::new(0));
        let (_over, over) = bounded(0);
        let (_done, done) = bounded(0);
        let events = Events { channel: receiver, waiting: Arc::clone(&waiting), over, _done };
        (Self { channel: sender, waiting, lost: 0, is_gone: false, _over, done }, events)
    }

    /// Queues an event, or only the count of dropped ones. Detects a disconnected receiver.
    fn notify(&mut self, at: Wall, event: Option<Event>) {
        let notification = Told { at, event, lost: self.lost };
        let bytes = notification.text_bytes();
        let waiting = self.waiting.fetch_add(bytes, Ordering::Relaxed);
        let sent = match waiting {
            0..=TEXT_BYTES_MAX if self.channel.len() < EVENTS_MAX => {
                self.channel.try_send(notification)
            }
            _ => Err(TrySendError::Full(notification)),
        };
        match sent {
            Ok(()) => return self.lost = 0,
            Err(TrySendError::Full(notification)) => {
                self.lost += u64::from(notification.event.is_some());
            }
            Err(TrySendError::Disconnected(_)) => self.is_gone = true,
        }
        self.waiting.fetch_sub(bytes, Ordering::Relaxed);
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
        for Subscriber { channel, lost, .. } in self.0.iter().filter(|one| one.lost > 0) {
            let _ = channel.try_send(Told { at, event: None, lost: *lost });
        }
        // Disconnect all before waiting for any, since that ends their pauses.
        let ends: Vec<Receiver<Infallible>> = self.0.into_iter().map(|one| one.done).collect();
        for end in ends {
            let _ = end.recv_timeout(until.since(clock()));
        }
    }

    /// Whether nobody listens.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Drains `events` to all subscribers. If there are no events, reports pending drop counts.
    pub(super) fn notify(&mut self, at: Wall, events: &mut Vec<Event>) {
        if self.0.is_empty() {
            return;
        }
        if events.is_empty() {
            for subscriber in self.0.iter_mut().filter(|subscriber| subscriber.lost > 0) {
                subscriber.notify(at, None);
            }
        }
        for event in events.drain(..) {
            // The last subscriber, usually the only one, needs no clone.
            let Some((last, others)) = self.0.split_last_mut() else { break };
            for other in others {
                other.notify(at, Some(event.clone()));
            }
            last.notify(at, Some(event));
        }
        self.0.retain(|subscriber| !subscriber.is_gone);
    }
}

#[cfg(test)]
mod tests {
    use gossip_protocol::{MessageId, NodeId};

    use super::*;

    fn dead() -> Event {
        Event::PeerDead { node: NodeId(1) }
    }

    #[test]
    fn a_slow_subscriber_loses_events_and_is_told_how_many() {
        let mut subscribers = Subscribers::default();
        let (subscriber, events) = Subscriber::new();
        subscribers.add(subscriber);
        let mut burst: Vec<Event> = (0..EVENTS_MAX + 3).map(|_| dead()).collect();
        subscribers.notify(Wall(1), &mut burst);
        let drain = || std::iter::from_fn(|| events.take());
        assert_eq!(drain().filter(|notification| notification.lost == 0).count(), EVENTS_MAX);
        subscribers.notify(Wall(2), &mut vec![dead()]);
        assert_eq!(events.take().map(|notification| notification.lost), Some(3));
        drop(events);
        subscribers.notify(Wall(3), &mut vec![dead()]);
        assert!(subscribers.is_empty());
    }

    #[test]
    fn what_was_lost_last_is_told_once_it_is_quiet() {
        let mut subscribers = Subscribers::default();
        let (subscriber, events) = Subscriber::new();
        subscribers.add(subscriber);
        subscribers.notify(Wall(1), &mut (0..EVENTS_MAX + 5).map(|_| dead()).collect());
        subscribers.notify(Wall(2), &mut Vec::new());
        while events.take().is_some_and(|notification| notification.event.is_some()) {}
        assert!(events.take().is_none(), "the channel was too full to tell it");
        subscribers.notify(Wall(3), &mut Vec::new());
        let notification = events.take().unwrap();
        assert_eq!((notification.event, notification.lost), (None, 5));
        subscribers.notify(Wall(4), &mut Vec::new());
        assert!(events.take().is_none());
    }

    #[test]
    fn what_was_lost_when_the_node_ends_is_told_behind_all_that_waits() {
        let mut subscribers = Subscribers::default();
        let (subscriber, events) = Subscriber::new();
        subscribers.add(subscriber);
        subscribers.notify(Wall(1), &mut (0..EVENTS_MAX + 5).map(|_| dead()).collect());
        subscribers.finish(Wall(2), || Monotonic(0));
        let all: Vec<Told> = std::iter::from_fn(|| events.take()).collect();
        assert_eq!(all.len(), EVENTS_MAX + 1);
        assert_eq!(
            all.last().map(|notification| (notification.event.is_none(), notification.lost)),
            Some((true, 5))
        );
    }

    #[test]
    fn long_texts_are_limited_by_their_bytes() {
        let mut subscribers = Subscribers::default();
        let (subscriber, events) = Subscriber::new();
        subscribers.add(subscriber);
        let id = MessageId::new(1, 1, 1);
        let long = || Event::Accepted { id, payload: vec![b'x'; 1 << 20] };
        subscribers.notify(Wall(1), &mut (0..100).map(|_| long()).collect());
        let count = std::iter::from_fn(|| events.take()).count();
        assert!((4..=6).contains(&count), "{count}");
        subscribers.notify(Wall(2), &mut vec![long()]);
        assert_eq!(events.take().unwrap().lost, 100 - count as u64);
    }

    #[test]
    fn a_pause_ends_with_the_node_which_waits_until_all_is_written() {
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
            subscribers.finish(Wall(2), || Monotonic(0));
            assert_eq!(reader.try_iter().collect::<Vec<_>>(), [Some(dead())]);
        });
    }

    #[test]
    fn one_that_hangs_does_not_keep_a_node_from_ending() {
        let mut subscribers = Subscribers::default();
        let (subscriber, events) = Subscriber::new();
        subscribers.add(subscriber);
        subscribers.notify(Wall(1), &mut vec![dead()]);
        subscribers.finish(Wall(2), || Monotonic(0));
        assert!(events.take().is_some());
    }
}

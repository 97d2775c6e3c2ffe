//! A subscription as a channel.
//!
//! Each subscription has a thread that fetches batches from the socket loop and forwards their
//! items to a bounded channel. The loop puts a lone item there itself, if the channel is empty.
//! Nothing is ever sent on the `alive` channel: it disconnects when the
//! [`Subscription`] is dropped, which ends the thread.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::ops::Deref;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, TryRecvError, bounded, select};
use gossip_protocol::Item;
use gossip_protocol::members::Event;

use crate::outlet::Outlet;
use crate::reader::Reader;
use crate::runtime::command_queue::CommandQueue;
use crate::runtime::members::MemberReader;
use crate::sync::receive;

/// The capacity of the channel: two batches. With less, a batch takes several thread switches, and
/// on a busy machine the subscription falls behind the node.
const ITEMS_MAX: usize = 1_024;
/// No further batch is fetched while the payloads in the channel exceed this.
const BYTES_MAX: usize = 4 << 20;
/// While the channel is above `BYTES_MAX`, the thread polls it at an interval that doubles from the
/// minimum to the maximum. Polling is needed because a channel signals only that it has room for an
/// item.
const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(64);
/// How often an idle subscription checks whether it has been dropped.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The messages of a topic and the gaps among them; see
/// [`Handle::subscribe`](crate::Handle::subscribe).
///
/// It is an iterator, and dereferences to a channel for `recv_timeout` and
/// [`crossbeam_channel::select!`]. Both end once the node has stopped and all that it stored has
/// been received.
///
/// A subscription that is not read never slows the node. Its channel holds at most 1,024 items or
/// about 4 MiB, and the rest waits in a [spool](crate::Builder::spool_bytes_max), and beyond that in
/// the node's history. A gap takes the place of any that fit in neither.
///
/// A `Subscription<members::Event>` from [`Handle::follow_members`](crate::Handle::follow_members)
/// holds one copy of the member table. If it is not read for a while, it first yields the events
/// that it had already fetched, and then the net change since. It ends when the node stops.
#[derive(Debug)]
pub struct Subscription<T = Item> {
    items: Receiver<T>,
    /// Its thread ends when this is dropped.
    _alive: Sender<Infallible>,
}

impl<T: Send + 'static> Subscription<T> {
    fn spawn(
        capacity: usize,
        forward: impl FnOnce(&Sender<T>, &Receiver<Infallible>) + Send + 'static,
    ) -> io::Result<Self> {
        let (sender, items) = bounded(capacity);
        let (_alive, alive) = bounded(0);
        thread::Builder::new()
            .name("subscription".into())
            .spawn(move || forward(&sender, &alive))?;
        Ok(Self { items, _alive })
    }
}

impl Subscription {
    pub(crate) fn new(reader: Reader) -> io::Result<Self> {
        Self::spawn(ITEMS_MAX, |items, alive| forward(reader, items, alive))
    }
}

impl Subscription<Event> {
    pub(crate) fn of_members(queue: Arc<CommandQueue>, reader: MemberReader) -> io::Result<Self> {
        // Without a buffer, changes are fetched only as fast as events are read.
        Self::spawn(0, move |events, alive| forward_members(&queue, reader, events, alive))
    }
}

/// Like [`forward`], for member events.
fn forward_members(
    queue: &CommandQueue,
    mut reader: MemberReader,
    events: &Sender<Event>,
    alive: &Receiver<Infallible>,
) {
    while alive.try_recv() == Err(TryRecvError::Empty)
        && let Some(page) = queue.block(|caller| reader.read(caller))
    {
        for event in page {
            select! {
                send(events, event) -> sent => if sent.is_err() { return },
                recv(alive) -> _ => return,
            }
        }
    }
}

/// Moves items from `reader` to the channel, until the node stops or the subscription is dropped.
fn forward(mut reader: Reader, items: &Sender<Item>, alive: &Receiver<Infallible>) {
    let mut queued = Queued::default();
    let outlet: Arc<dyn Outlet> = Arc::new(items.clone());
    while queued.wait_for_room(items, alive)
        && let Some((batch, _)) = reader.read_beside(IDLE_CHECK_INTERVAL, Some(&outlet))
    {
        for item in batch.items {
            queued.push(&item);
            // Try a plain send first, because `select!` costs several times as much.
            let Err(refused) = items.try_send(item) else { continue };
            select! {
                send(items, refused.into_inner()) -> sent => if sent.is_err() { return },
                recv(alive) -> _ => return,
            }
        }
    }
}

/// The payload sizes of the items in the channel, oldest first, and their sum.
#[derive(Default)]
struct Queued {
    sizes: VecDeque<usize>,
    bytes: usize,
}

impl Queued {
    fn push(&mut self, item: &Item) {
        let size = if let Item::Message(message) = item { message.payload.len() } else { 0 };
        self.sizes.push_back(size);
        self.bytes += size;
    }

    /// Waits until the channel is within [`BYTES_MAX`]. Returns false if the subscription has
    /// been dropped.
    fn wait_for_room(&mut self, items: &Sender<Item>, alive: &Receiver<Infallible>) -> bool {
        let mut pause = PAUSE_MIN;
        loop {
            // Forget the items that the consumer has taken out of the channel. The oldest one there
            // may be from the loop, and is not listed.
            let received = self.sizes.len().saturating_sub(items.len());
            self.bytes -= self.sizes.drain(..received).sum::<usize>();
            if self.bytes <= BYTES_MAX {
                return alive.try_recv() == Err(TryRecvError::Empty);
            }
            if alive.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
                return false;
            }
            pause = (2 * pause).min(PAUSE_MAX);
        }
    }
}

impl<T> Deref for Subscription<T> {
    type Target = Receiver<T>;

    fn deref(&self) -> &Receiver<T> {
        &self.items
    }
}

impl<T> Iterator for Subscription<T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        receive(&self.items, Duration::MAX).ok()
    }
}

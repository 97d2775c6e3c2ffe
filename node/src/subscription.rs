//! A subscription as a channel.

use std::convert::Infallible;
use std::io;
use std::ops::Deref;
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, TryRecvError, bounded, select};
use gossip_protocol::Item;

use crate::runtime::readers::Reader;

/// The capacity of the channel, which only has to spare a thread switch per item.
const ITEMS_MAX: usize = 64;
/// How often an idle subscription checks whether it has been dropped.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The messages of a topic and the gaps among them; see [`Handle::subscribe`](crate::Handle::subscribe).
///
/// It is an iterator, and dereferences to a channel for `recv_timeout` and
/// [`crossbeam_channel::select!`]. Both end once the node has stopped and all that it stored has
/// been received.
///
/// A subscription that is not read holds one batch and 64 more items, and never slows the node. If
/// the node evicts messages before they are read, a gap takes their place.
#[derive(Debug)]
pub struct Subscription {
    items: Receiver<Item>,
    /// Its thread ends when this is dropped.
    _alive: Sender<Infallible>,
}

impl Subscription {
    pub(crate) fn new(reader: Reader) -> io::Result<Self> {
        let ((sender, items), (_alive, alive)) = (bounded(ITEMS_MAX), bounded(0));
        let forward = move || forward(reader, &sender, &alive);
        thread::Builder::new().name("subscription".into()).spawn(forward)?;
        Ok(Self { items, _alive })
    }
}

fn forward(mut reader: Reader, items: &Sender<Item>, alive: &Receiver<Infallible>) {
    while alive.try_recv() == Err(TryRecvError::Empty)
        && let Some(batch) = reader.read(IDLE_CHECK_INTERVAL)
    {
        for item in batch.items {
            select! {
                send(items, item) -> sent => if sent.is_err() { return },
                recv(alive) -> _ => return,
            }
        }
    }
}

impl Deref for Subscription {
    type Target = Receiver<Item>;

    fn deref(&self) -> &Receiver<Item> {
        &self.items
    }
}

impl Iterator for Subscription {
    type Item = Item;

    fn next(&mut self) -> Option<Item> {
        self.items.recv().ok()
    }
}

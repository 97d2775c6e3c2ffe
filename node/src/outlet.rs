//! Where the loop can put a lone item itself, so that the thread of its reader sleeps on.

use crossbeam_channel::Sender;
use gossip_protocol::Item;

/// The destination to which a reader would forward its items. Not a stable API.
pub trait Outlet: std::fmt::Debug + Send + Sync {
    /// Takes an item, if that needs no wait and overtakes no other.
    fn offer(&self, item: Item) -> Offered;

    /// Returns how many items it holds for the consumer.
    fn backlog(&self) -> usize {
        0
    }
}

/// What an [`Outlet`] has done with an item.
#[derive(Debug)]
pub enum Offered {
    /// It has passed the item on.
    Taken,
    /// The reader's thread has to pass on the rest.
    Begun,
    /// The item goes to the reader.
    Refused(Item),
}

impl Outlet for Sender<Item> {
    fn offer(&self, item: Item) -> Offered {
        if !self.is_empty() {
            return Offered::Refused(item);
        }
        self.try_send(item).map_or_else(|it| Offered::Refused(it.into_inner()), |()| Offered::Taken)
    }

    fn backlog(&self) -> usize {
        self.len()
    }
}

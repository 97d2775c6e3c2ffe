//! A replicated map in which the write with the highest stamp wins.
//!
//! A node without gaps gets every write, so it needs nothing else. A node with a gap asks the
//! others for the entries that it lacks. One request is not enough: the missed write may be in a
//! partition, or still on its way to the nodes that answer. So it keeps asking, with exponential
//! backoff.

use std::collections::BTreeMap;
use std::time::Duration;

use crossbeam_channel::{after, never, select};
use gossip_node::{Error, Handle, Item, Message, Stamp, Subscription};
use serde::{Deserialize, Serialize};

const TOPIC: &str = "config";
/// The interval between requests doubles from the minimum to the maximum.
const ASK_INTERVAL_MIN: Duration = Duration::from_millis(250);
const ASK_INTERVAL_MAX: Duration = Duration::from_secs(300);

#[derive(Serialize, Deserialize)]
enum Update {
    /// A write. Its stamp is that of the message.
    Set { key: String, value: String },
    /// A request for entries that are newer than these.
    Ask(BTreeMap<String, Stamp>),
    /// An answer. Entries keep their stamps, or an old value could overwrite a newer one.
    Entries(Vec<(String, Stamp, String)>),
}

pub(crate) struct ConfigMap {
    node: Handle,
    updates: Subscription,
    entries: BTreeMap<String, (Stamp, String)>,
    ask_timer: crossbeam_channel::Receiver<std::time::Instant>,
    /// The current delay between requests, or `Duration::MAX` before the first gap.
    ask_interval: Duration,
}

impl ConfigMap {
    pub(crate) fn new(node: Handle) -> Result<Self, Error> {
        let (updates, entries) = (node.subscribe(TOPIC)?, BTreeMap::new());
        Ok(Self { node, updates, entries, ask_timer: never(), ask_interval: Duration::MAX })
    }

    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.entries.get(key).map(|(_, value)| value.as_str())
    }

    /// Broadcasts a write. It takes effect here as it does elsewhere, in [`Self::poll`].
    pub(crate) fn set(&self, key: &str, value: &str) -> Result<(), Error> {
        self.send(&Update::Set { key: key.into(), value: value.into() })
    }

    /// Handles updates until there has been none for `idle`.
    pub(crate) fn poll(&mut self, idle: Duration) -> Result<(), Error> {
        loop {
            select! {
                recv(self.updates) -> item => match item.map_err(|_| Error::Stopped)? {
                    Item::Message(message) => self.on_message(&message)?,
                    // Restart the backoff, unless that would postpone a request that is due soon.
                    Item::Gap(_) if self.ask_interval > ASK_INTERVAL_MIN => {
                        self.ask_after(ASK_INTERVAL_MIN);
                    }
                    Item::Gap(_) => {}
                },
                recv(self.ask_timer) -> _ => {
                    self.ask_after((2 * self.ask_interval).min(ASK_INTERVAL_MAX));
                    let stamps = self.entries.iter().map(|(key, (stamp, _))| (key.clone(), *stamp));
                    self.send(&Update::Ask(stamps.collect()))?;
                }
                default(idle) => return Ok(()),
            }
        }
    }

    fn on_message(&mut self, message: &Message) -> Result<(), Error> {
        match serde_json::from_slice(&message.payload) {
            Ok(Update::Set { key, value }) => self.merge((key, message.stamp, value)),
            Ok(Update::Entries(entries)) => entries.into_iter().for_each(|it| self.merge(it)),
            Ok(Update::Ask(theirs)) if !message.replayed => {
                let mut newer = Vec::new();
                for (key, (stamp, value)) in &self.entries {
                    if theirs.get(key).is_none_or(|their_stamp| their_stamp < stamp) {
                        newer.push((key.clone(), *stamp, value.clone()));
                    }
                }
                if !newer.is_empty() {
                    self.send(&Update::Entries(newer))?;
                }
            }
            // An old request, or a message from another program.
            _ => {}
        }
        Ok(())
    }

    fn merge(&mut self, (key, stamp, value): (String, Stamp, String)) {
        if self.entries.get(&key).is_none_or(|(current, _)| *current < stamp) {
            self.entries.insert(key, (stamp, value));
        }
    }

    fn ask_after(&mut self, interval: Duration) {
        (self.ask_timer, self.ask_interval) = (after(interval), interval);
    }

    fn send(&self, update: &Update) -> Result<(), Error> {
        let payload = serde_json::to_vec(update).expect("all keys are strings");
        self.node.send(TOPIC, payload).map(drop)
    }
}

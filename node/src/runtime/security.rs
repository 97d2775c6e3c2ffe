//! A running node's encryption and keys, and the reloading of its key file.

use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;

use crossbeam_channel::{Receiver, unbounded};
use gossip_protocol::{Key, Keys, Node, Now, Security};

use super::{Error, Runtime};
use crate::key::{random, read_opened};
use crate::secret_file::{self, Watcher};

/// The bytes of stack to erase after passing the seed of ephemeral keys to [`Node::secure`], which
/// erases the deeper stack frames itself.
const SEED_STACK_BYTES: usize = 8 << 10;

type KeyWatcher = Box<dyn FnMut(&Keys) + Send>;

/// New keys were refused, because the data directory would belong to another cluster.
#[derive(Debug, thiserror::Error)]
#[error(
    "the new keys include none of the data directory's; rotate the key in three steps, or restart \
     the node with an empty directory or adopt this one"
)]
pub(crate) struct UnrelatedKeysError;

/// The security settings, kept so that they can be applied again if the node is rebuilt after a
/// number collision.
#[derive(Default)]
pub(super) struct SecurityState {
    security: Security,
    keys: Option<Keys>,
    /// See [`Runtime::watch_keys`].
    watchers: Vec<KeyWatcher>,
    /// The reloading thread ends when this is dropped.
    reloading: Option<Watcher>,
}

impl SecurityState {
    /// Gives `node` these settings and keys, and a fresh seed for its ephemeral keys.
    pub(super) fn apply(&self, now: Now, node: &mut Node) -> io::Result<()> {
        let seeded = self.seed(node);
        // Erase the seed from the stack, because every ephemeral key of the node can be derived
        // from it.
        zeroize::zeroize_stack::<SEED_STACK_BYTES>();
        seeded?;
        if let Some(keys) = &self.keys {
            node.set_keys(now, keys);
        }
        Ok(())
    }

    /// Passes the settings and a random seed to `node`. This function is never inlined, so that its
    /// copies of the seed are in the part of the stack that [`Self::apply`] erases.
    #[inline(never)]
    fn seed(&self, node: &mut Node) -> io::Result<()> {
        let secured = node.secure(&self.security, random()?);
        secured.map_err(|error| io::Error::new(ErrorKind::InvalidInput, error))
    }
}

impl Runtime {
    /// Sets the node's encryption and cluster label.
    pub(crate) fn secure(&mut self, security: Security) -> Result<(), Error> {
        self.security_state.security = security;
        let applied = self.security_state.apply(self.clock.now(), &mut self.node);
        applied.map_err(|error| Error::Io("secure the node", error))
    }

    /// Replaces the keys of a running node, unless a start would refuse its data directory with them.
    pub(crate) fn change_keys(&mut self, keys: Keys) -> Result<(), UnrelatedKeysError> {
        #[cfg(feature = "storage")]
        if let Some(journal) = &mut self.journal {
            let label = self.security_state.security.label.as_deref();
            journal.change_keys(crate::storage::fingerprints(&keys, label))?;
        }
        self.set_keys(keys);
        Ok(())
    }

    /// Sets the network keys; see [`Node::set_keys`]. Once the node runs, use [`Self::change_keys`].
    pub(crate) fn set_keys(&mut self, keys: Keys) {
        self.node.set_keys(self.clock.now(), &keys);
        self.security_state.watchers.iter_mut().for_each(|watcher| watcher(&keys));
        if let Some(cluster) = &mut self.cluster {
            cluster.config.key = *keys.first();
        }

        if self.security_state.keys.as_ref().is_some_and(|before| *before != keys) {
            let fingerprints: Vec<_> =
                keys.iter().map(|key| key.fingerprint().to_string()).collect();
            tracing::info!(fingerprints = %fingerprints.join(","), "changed the keys; the first is in use");
        }
        self.security_state.keys = Some(keys);
    }

    /// Calls `watcher` with the keys, now and whenever they are set. It must not block.
    pub(crate) fn watch_keys(&mut self, mut watcher: impl FnMut(&Keys) + Send + 'static) {
        self.security_state.keys.iter().for_each(&mut watcher);
        self.security_state.watchers.push(Box::new(watcher));
    }

    /// Returns a channel that gets the key in use whenever it changes. It disconnects when the node
    /// stops.
    pub fn key_changes(&mut self) -> Receiver<Key> {
        let (sender, changes) = unbounded();
        let mut in_use = None;
        self.watch_keys(move |keys| {
            let fingerprint = keys.first().fingerprint();
            if in_use.replace(fingerprint.clone()).is_some_and(|before| before != fingerprint) {
                // The receiver may have been dropped.
                let _ = sender.send(*keys.first());
            }
        });
        changes
    }

    /// See [`Builder::watch_key_file`](crate::Builder::watch_key_file).
    pub(crate) fn watch_key_file(&mut self, path: &Path) -> Result<(), Error> {
        let queue = Arc::downgrade(&self.queue);
        let apply = move |found| {
            let change = |runtime: &mut Self| runtime.on_key_file_changed(found);
            queue.upgrade().is_some_and(|queue| queue.submit(change).is_ok())
        };

        let keys = self.security_state.keys.clone();
        let watched = secret_file::watch("keys", path, keys, read_opened, apply);
        self.security_state.reloading =
            watched.map_err(|error| Error::Io("watch the key file", error))?;
        Ok(())
    }

    fn on_key_file_changed(&mut self, found: Result<Keys, String>) {
        let changed =
            found.and_then(|keys| self.change_keys(keys).map_err(|error| error.to_string()));
        if let Err(error) = changed {
            tracing::error!("{error}; the keys from before stay in force");
            self.node.report_key_error(error);
        }
    }
}

//! A running node's encryption and keys, and the thread that reloads its key file.

use std::convert::Infallible;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::{Arc, Weak};
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded, unbounded};
use gossip_protocol::{Key, Keys, Node, Now, Security};

use super::command_queue::CommandQueue;
use super::{Error, Runtime};
use crate::key::{is_special, random, reread_keys};

/// How often the key file is read. Comparing its content, rather than watching its inode, also
/// follows a symbolic link that is swapped.
const RELOAD_INTERVAL: Duration = Duration::from_millis(500);
/// The bytes of stack to erase after passing the seed of ephemeral keys to [`Node::secure`], which
/// erases the deeper stack frames itself.
const SEED_STACK_BYTES: usize = 8 << 10;

type KeyWatcher = Box<dyn FnMut(&Keys) + Send>;

/// The security settings, kept so that they can be applied again if the node is rebuilt after a
/// number collision.
#[derive(Default)]
pub(super) struct SecurityState {
    security: Security,
    keys: Option<Keys>,
    /// See [`Runtime::watch_keys`].
    watchers: Vec<KeyWatcher>,
    /// The reloading thread ends when this is dropped.
    reloading: Option<Sender<Infallible>>,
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

    /// Replaces the network keys; see [`Node::set_keys`].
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
        if is_special(path) {
            return Ok(());
        }
        let io = |error| Error::Io("watch the key file", error);
        let path = std::path::absolute(path).map_err(io)?;
        let keys = self.security_state.keys.clone();
        let queue = Arc::downgrade(&self.queue);
        let (reloading, stopped) = bounded(0);
        let reload = move || reload(&path, keys, &queue, &stopped);
        thread::Builder::new().name("keys".into()).spawn(reload).map_err(io)?;
        self.security_state.reloading = Some(reloading);
        Ok(())
    }
}

/// The thread that polls the key file. `keys` are those that the node has at first.
fn reload(
    path: &Path,
    keys: Option<Keys>,
    queue: &Weak<CommandQueue>,
    stopped: &Receiver<Infallible>,
) {
    // Both hold keys or a read error: `applied` is what the node was last given, and `last_read` is
    // what the previous poll found.
    let mut applied = keys.map(Ok);
    let mut last_read = None;
    while stopped.recv_timeout(RELOAD_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        let read = reread_keys(path).map_err(|error| error.to_string());
        // A file that is being written may look valid with a key missing, so act only after two
        // consecutive reads agree.
        let is_stable = last_read.as_ref() == Some(&read);
        last_read = Some(read.clone());
        if !is_stable || applied.as_ref() == Some(&read) {
            continue;
        }

        let Some(queue) = queue.upgrade() else { return };
        let change = read.clone();
        let submitted = queue.submit(|runtime| match change {
            Ok(keys) => runtime.set_keys(keys),
            Err(error) => {
                tracing::error!("{error}; the keys from before stay in force");
                runtime.node.report_key_error(error);
            }
        });
        if submitted.is_ok() {
            applied = Some(read);
        }
    }
}

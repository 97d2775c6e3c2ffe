//! Ends the access of a client whose secret has been removed. Not a stable API.
//!
//! The control port and the program's HTTP API share this. A connection that reads is *tied* to its
//! secret, and is shut down with it, however long its thread is blocked. One that sends is not, so
//! that its client still learns what was sent.

use std::os::fd::AsFd;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use gossip_protocol::Monotonic;
use rustix::net::{Shutdown, shutdown};

use crate::runtime::clock;
use crate::sync::lock;

type Socket = dyn AsFd + Send + Sync;

/// The secrets that are in force.
#[derive(Debug)]
pub struct Secrets<T>(Mutex<Vec<(T, Access)>>);

/// What one secret grants, until it is removed.
#[derive(Clone, Debug, Default)]
pub struct Access(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    revoked_at: Option<Monotonic>,
    tied: Vec<Weak<Socket>>,
}

/// Keeps a connection tied until it is dropped.
#[must_use]
pub struct Tie {
    _socket: Arc<Socket>,
}

impl<T> Default for Secrets<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Copy + PartialEq> Secrets<T> {
    /// Puts these secrets in force, and revokes all others. It does not block.
    pub fn replace(&self, secrets: &[T]) {
        let mut current = lock(&self.0);
        current.extract_if(.., |(secret, _)| !secrets.contains(secret)).for_each(|(_, access)| {
            access.revoke();
        });

        for secret in secrets {
            if current.iter().all(|(known, _)| known != secret) {
                current.push((*secret, Access::default()));
            }
        }
    }

    /// Returns the secrets.
    pub fn list(&self) -> Vec<T> {
        lock(&self.0).iter().map(|(secret, _)| *secret).collect()
    }

    /// Returns what `secret` grants, if it is in force.
    pub fn access(&self, secret: &T) -> Option<Access> {
        lock(&self.0).iter().find(|(known, _)| known == secret).map(|(_, access)| access.clone())
    }
}

impl Access {
    /// Returns how long ago the secret was removed, if it was.
    #[must_use]
    pub fn revoked_for(&self) -> Option<Duration> {
        lock(&self.0).revoked_at.map(|at| clock::monotonic().since(at))
    }

    /// Shuts `socket` down when the secret is removed, or at once if that has happened.
    pub fn tie(&self, socket: impl AsFd + Send + Sync + 'static) -> Tie {
        let socket: Arc<Socket> = Arc::new(socket);
        let mut state = lock(&self.0);
        if state.revoked_at.is_some() {
            close(&*socket);
        }

        state.tied.retain(|tied| tied.strong_count() > 0);
        state.tied.push(Arc::downgrade(&socket));
        Tie { _socket: socket }
    }

    fn revoke(&self) {
        let mut state = lock(&self.0);
        state.revoked_at = Some(clock::monotonic());
        state.tied.drain(..).filter_map(|tied| tied.upgrade()).for_each(|socket| close(&*socket));
    }
}

fn close(socket: &Socket) {
    // This fails only if the client has hung up.
    let _ = shutdown(socket, Shutdown::Both);
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::net::UnixStream;

    use super::*;

    #[test]
    fn closes_only_what_is_tied_to_a_removed_secret() {
        let secrets = Secrets::default();
        secrets.replace(&["old", "new"]);
        let [old, new] = ["old", "new"].map(|secret| secrets.access(&secret).unwrap());
        let pairs = [(); 4].map(|()| UnixStream::pair().unwrap());
        let tie = |access: &Access, index: usize| access.tie(pairs[index].0.try_clone().unwrap());

        let _ties = [tie(&old, 0), tie(&new, 1)];
        drop(tie(&old, 2));
        secrets.replace(&["new"]);
        // A secret that returns gives nothing back to those who had it before.
        secrets.replace(&["old", "new"]);
        let _late = tie(&old, 3);

        let is_open = pairs.each_ref().map(|(near, _)| { near }.write(b"x").is_ok());
        assert_eq!(is_open, [false, true, true, false]);
        assert_eq!([old, new].map(|access| access.revoked_for().is_some()), [true, false]);
    }
}
